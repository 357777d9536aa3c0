//! What an archive records beside the rows and entries. docs/formats/archive.md describes the fields.

use std::collections::BTreeMap;

use lc_catalogue::{Access, Provenance, Setup};
use lc_core::{ReplicaId, VersionVector};
use lc_member::BackupMoment;
use lc_policy::{DiscardedRange, Homes};
use serde::{Deserialize, Serialize};

use crate::{Found, TableList};

/// A version vector: the last sequence number of each replica.
pub type Vector = BTreeMap<u16, u64>;

/// The state of the records after some entry.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The applied entries.
    pub vector: Vector,
    /// The digest in hexadecimal and the number of keys; `None` if unknown, or if the archive lacks some of the rows.
    pub digest: Option<(String, u64)>,
    /// The highest timestamp in the records.
    pub hlc: u64,
    /// Each replica's last write that was not known to be committed.
    #[serde(default, skip_serializing_if = "Vector::is_empty")]
    pub uncommitted: Vector,
}

/// While this stays the same, a snapshot and the later journal entries give the node's records.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Continuity {
    /// The number of the data directory.
    pub instance: u64,
    /// The number of state transfers and repairs so far.
    pub transfers: u64,
    /// The catalogue version of the last split, which removes rows without an entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split: Option<u64>,
    /// The number of the node's shard, if the cluster has had several and has reached level 14.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
    /// The region in which the archive is stored.
    pub location: String,
    /// The tables that the archive lacks, because of their placements.
    pub left_out: Vec<String>,
    /// Those of them that have hash tags, and so more keys.
    pub tagged: Vec<String>,
    /// Those of them that the node receives.
    pub received: Vec<String>,
}

/// The writes that failovers have discarded.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Discards {
    /// For each table: the replica, its last valid write, and its last discarded write.
    pub ranges: BTreeMap<String, Vec<(u16, u64, u64)>>,
    /// For each table, how many of its first ranges are from before it had hash tags.
    pub untagged: BTreeMap<String, usize>,
}

/// The parts of the catalogue that a restore needs.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Definitions {
    /// The tables, as in a backup's manifest.
    pub tables: TableList,
    /// The discarded writes.
    pub discards: Discards,
    /// The format level of the records.
    pub level: u32,
    /// The users and the audit log's settings.
    #[serde(default, skip_serializing_if = "Access::is_empty")]
    pub access: Access,
    /// The services, DNS records and reports; empty below level 14.
    #[serde(default, skip_serializing_if = "Setup::is_empty")]
    pub setup: Setup,
    /// Whether the cluster's replica ids have the [legacy numbering](lc_core::Numbering::Legacy).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub legacy_numbering: bool,
    /// The cluster; absent below level 14.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provenance: Option<Provenance>,
    /// The number of the shard's nodes in each region; empty without [`Continuity::shard`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub nodes: BTreeMap<String, usize>,
}

impl Definitions {
    /// The parts that a [plan](crate::plan()) begins with.
    pub fn found(&self) -> Found<'_> {
        Found { tables: &self.tables, access: &self.access, setup: &self.setup }
    }

    /// Whether these differ from `other` at most in their version, which every change of the catalogue raises.
    pub fn is_equivalent(&self, other: &Definitions) -> bool {
        let without_version = |definitions: &Definitions| {
            let mut definitions = definitions.clone();
            definitions.provenance.iter_mut().for_each(|provenance| provenance.edition.version = 0);
            definitions
        };
        without_version(self) == without_version(other)
    }
}

impl Checkpoint {
    /// The checkpoint at a moment of a node.
    pub fn of(moment: &BackupMoment, has_digest: bool) -> Checkpoint {
        Checkpoint {
            vector: stored(&moment.vector),
            uncommitted: stored(&moment.uncommitted),
            digest: has_digest.then(|| (format!("{:032x}", moment.digest), moment.keys)),
            hlc: moment.hlc.0,
        }
    }
}

impl Discards {
    /// Those that the tables know of.
    pub fn of(homes: &Homes) -> Discards {
        let stored = |range: &DiscardedRange| (range.replica.0, range.after, range.upto);
        let ranges = homes.discards.iter().map(|(table, ranges)| (table.clone(), ranges.iter().map(stored).collect()));
        Discards { ranges: ranges.collect(), untagged: homes.untagged_discards.clone() }
    }

    /// Whether rows at `vector`, from a node that knew only of the discards `known`, may contain discarded writes.
    pub fn may_be_in(&self, vector: &Vector, known: &Discards) -> bool {
        self.ranges.iter().any(|(table, ranges)| {
            let is_new = |range: &&(u16, u64, u64)| known.ranges.get(table).is_none_or(|known| !known.contains(range));
            ranges.iter().filter(is_new).any(|(replica, after, _)| vector.get(replica).is_some_and(|seq| seq > after))
        })
    }

    pub(crate) fn homes(&self) -> Homes {
        let range =
            |&(replica, after, upto): &(u16, u64, u64)| DiscardedRange { replica: ReplicaId(replica), after, upto };
        let discards = self.ranges.iter().map(|(table, ranges)| (table.clone(), ranges.iter().map(range).collect()));
        Homes { discards: discards.collect(), untagged_discards: self.untagged.clone(), ..Homes::default() }
    }
}

/// A version vector as archives store it.
pub fn stored(vector: &VersionVector) -> Vector {
    vector.iter().map(|(replica, seq)| (replica.0, seq)).collect()
}

/// The reverse of [`stored`].
pub fn vector_of(vector: &Vector) -> VersionVector {
    vector.iter().filter(|(_, seq)| **seq > 0).map(|(replica, seq)| (ReplicaId(*replica), *seq)).collect()
}
