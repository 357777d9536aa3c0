//! What a backup records about its cluster, and what a restored node reports about its backup.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// Orders the states of a cluster's definitions (tables, users and routing), across shards and restores.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Edition {
    /// Rises when shard 0, or a cluster without shards, is restored. 0: unknown.
    pub generation: u64,
    /// The version of that shard's catalogue.
    pub version: u64,
}

/// The cluster of a backup. With shards it describes the node's shard.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Provenance {
    /// The short id of the cluster, followed by those of the clusters from which it was restored.
    pub clusters: Vec<String>,
    /// The edition of the backup's tables and users.
    pub edition: Edition,
    /// The regions, without remote ones.
    pub regions: BTreeSet<String>,
    /// The number of nodes, without remote ones. 0: unknown.
    pub nodes: usize,
    /// The highest incarnation of each node id, if it is above 0. A replica that has written nothing is in no version
    /// vector, but it may own a share of a quota.
    pub incarnations: BTreeMap<u16, u16>,
    /// The entries that failovers have discarded in some table.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub discarded: BTreeSet<DiscardedEntries>,
}

/// A replica, its last entry that a failover has kept, and the last one that it has discarded.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct DiscardedEntries(pub u16, pub u64, pub u64);

impl DiscardedEntries {
    /// Whether a replica's entry is one of these.
    pub fn include(&self, replica: u16, seq: u64) -> bool {
        let DiscardedEntries(discarded, after, upto) = *self;
        replica == discarded && after < seq && seq <= upto
    }
}

/// A restored node's description of its backup.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Origin {
    /// The node and its restored writes.
    pub writes: RestoredWrites,
    /// The node's region. The catalogue may not know the node yet.
    pub region: String,
    /// The regions whose backups may have more writes.
    pub awaited: BTreeSet<String>,
    /// The edition of the restored tables and users.
    pub edition: Edition,
    /// The edition at the time of the records, if the users and restrictions are from a later one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records_edition: Option<Edition>,
    /// See [`Provenance::clusters`]; empty if the backup does not record them.
    pub clusters: Vec<String>,
    /// Whether the old cluster had other shards.
    pub is_shard: bool,
    /// Each replica's last restored write that was not known to be committed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub uncommitted: BTreeMap<u16, u64>,
    /// See [`Provenance::discarded`]. The restored records have none of these writes.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub discarded: BTreeSet<DiscardedEntries>,
    /// For a backup that has tables with a home but does not list its failovers: its placement version, which every
    /// failover raises.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub placement_version: Option<u64>,
    /// This part of the report has all of the backup's tables with these names, and the tables that enclose them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table_names: Option<NameRange>,
    /// The ids of the latest erasures that the restored records obey, at most [`Origin::ERASURES_MAX`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub erasures: BTreeSet<u64>,
}

impl Origin {
    /// Twice as many as a catalogue remembers. They take 21 KiB of a command.
    pub const ERASURES_MAX: usize = 1024;

    /// Whether this part of the report would list a table if the backup had it.
    pub(crate) fn covers(&self, table: &str) -> bool {
        let range = self.table_names.as_ref();
        // A part repeats the tables that may enclose its first one.
        let is_reached = |it: &NameRange| it.from.as_str() <= table || it.from.starts_with(table);
        range.is_some_and(|it| is_reached(it) && it.until.as_deref().is_none_or(|until| table < until))
    }

    /// The first table of the report's next part.
    pub(crate) fn next_table(&self) -> Option<&str> {
        self.table_names.as_ref()?.until.as_deref()
    }
}

/// A range of table names. The default has all names.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NameRange {
    /// The first name in the range.
    pub from: String,
    /// The first name after the range.
    pub until: Option<String>,
}

/// The writes of the old cluster that a node has.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestoredWrites {
    /// The node's id.
    pub node: u16,
    /// The last sequence number of each replica.
    pub vector: BTreeMap<u16, u64>,
}
