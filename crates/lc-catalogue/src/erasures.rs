//! The progress of erasures. The catalogue reaches every region, so it has neither the keys nor their hashes.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Dot, Level};
use lc_policy::{Placement, sql_database};
use serde::{Deserialize, Serialize};

/// One request to erase keys, or without keys the purge of narrowed placements and deleted SQL rows.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Erasure {
    /// A random number.
    pub id: u64,
    /// The tables whose lists have the keys.
    pub tables: BTreeSet<String>,
    /// The number of keys.
    pub keys: u32,
    /// When it was requested, Unix ms.
    pub requested_ms: u64,
    /// When nodes purge at the latest, Unix ms.
    pub purge_due_ms: u64,
    /// The current stage.
    pub stage: ErasureStage,
    /// The writes that a node must have applied before it starts the stage: replicas and sequence numbers.
    pub after: Vec<(u16, u64)>,
    /// The nodes that have finished the stage, each with its last write.
    pub done: BTreeMap<u16, (u16, u64)>,
    /// The cluster's nodes at the request.
    pub nodes: BTreeSet<u16>,
    /// When it completed or failed, Unix ms.
    pub ended_ms: Option<u64>,
    /// The nodes that were absent and had never stored the tables. They purge once the erasure is complete.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub excused: BTreeSet<u16>,
    /// Set in the purge of narrowed placements: it covers their changes up to this version of the catalogue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub narrowed_upto: Option<u64>,
    /// Set in a purge that a narrower placement or SQL's `ERASE` has begun, at level 16. It covers only its own tables.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_automatic: bool,
    /// The shards that were removed before it was complete, each with its nodes' regions by id. Shard 0 records them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub removed_shards: BTreeMap<u16, BTreeMap<u16, String>>,
}

/// The stages of an erasure. Each starts when every node has finished the previous one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ErasureStage {
    /// Nodes start to refuse writes to the keys.
    Fencing,
    /// Nodes receive all earlier writes, and delete what these have left.
    Deleting,
    /// The keys accept writes again. Nodes remove the old values from their files.
    Purging,
    /// No node has the old values.
    Complete,
    /// The list of the keys was lost.
    Failed,
}

/// A change of erasures.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum ErasureChange {
    /// Starts an erasure whose keys are in the tables' lists.
    Begin {
        /// Its id.
        id: u64,
        /// The tables.
        tables: BTreeSet<String>,
        /// The number of keys.
        keys: u32,
        /// The write that has listed the keys.
        listed: (u16, u64),
        /// Whether nodes purge as soon as they can.
        purge_now: bool,
    },
    /// A node has finished a stage. Proposed by the node itself.
    Done {
        /// The node.
        node: u16,
        /// The stage.
        stage: ErasureStage,
        /// The erasures.
        ids: BTreeSet<u64>,
        /// The node's last write, which is durable there.
        last: (u16, u64),
    },
    /// A node that holds a table does not find the erasure in its list.
    Fail {
        /// The erasure.
        id: u64,
    },
    /// Makes the purge of every unfinished erasure due.
    PurgeNow,
    /// Stops waiting for absent nodes, unless they may have the erased values.
    Excuse {
        /// The erasures.
        ids: BTreeSet<u64>,
        /// The absent nodes.
        nodes: BTreeSet<u16>,
    },
    /// Starts a purge without keys, if a placement has been narrowed since the last one, or there is a SQL database.
    PurgeNarrowed {
        /// Its id.
        id: u64,
    },
    /// Makes a restored shard accept only backups that obey another shard's erasures. Refused if an accepted one does not.
    Require(RequiredErasures),
    /// Records the removal of a shard in the erasures that are unfinished here or there.
    RemoveShard {
        /// The shard.
        shard: u16,
        /// Its nodes' regions by id.
        nodes: BTreeMap<u16, String>,
        /// The erasures that are unfinished there.
        ids: BTreeSet<u64>,
    },
}

/// The erasures that another shard knows in one table.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RequiredErasures {
    /// The table.
    pub table: String,
    /// Its placement in that shard. Other regions do not know these erasures.
    pub placement: Placement,
    /// The erasures.
    pub ids: BTreeSet<u64>,
}

impl ErasureChange {
    /// The level of a cluster whose members can all read the change.
    pub(crate) fn level(&self) -> Level {
        match self {
            ErasureChange::Excuse { .. }
            | ErasureChange::PurgeNarrowed { .. }
            | ErasureChange::Require(_)
            | ErasureChange::RemoveShard { .. } => Level::LIFECYCLE,
            _ => Level::CONSENSUS,
        }
    }
}

impl Erasure {
    /// Whether the lists of its tables have keys for it, which a restore must leave out.
    pub fn is_listed(&self) -> bool {
        self.keys > 0 && self.stage != ErasureStage::Failed
    }

    /// Whether writes to its keys are refused.
    pub fn is_fenced(&self) -> bool {
        matches!(self.stage, ErasureStage::Fencing | ErasureStage::Deleting)
    }

    /// Whether it is an automatic purge whose present stage waits until the purge is due.
    ///
    /// With key tables, the first stage runs at once. It finds the stored replies from before the narrowing, which the
    /// second stage empties when no retry needs them any more.
    pub fn is_postponed(&self, now_ms: u64) -> bool {
        let has_keys = || self.tables.iter().any(|table| sql_database(table).is_none());
        self.is_automatic && !self.is_due(now_ms) && (self.stage != ErasureStage::Fencing || !has_keys())
    }

    /// Whether splits and moves of slots must wait for it. An automatic purge has no keys that they could miss.
    pub fn keeps_slots(&self) -> bool {
        self.is_fenced() && !self.is_automatic
    }

    /// Whether a write is newer than the last one that its replica has reported in the previous stage.
    pub fn precedes(&self, write: Dot) -> bool {
        self.after.iter().any(|&(replica, seq)| write.replica.0 == replica && write.seq > seq)
    }

    /// Whether its purge is due. A clock that is behind does not delay a purge that was requested at once.
    pub fn is_due(&self, now_ms: u64) -> bool {
        self.ended_ms.is_some() || self.purge_due_ms <= now_ms.max(self.requested_ms)
    }

    /// An upper bound of its encoded size, with a report of every node.
    pub(crate) fn bytes_max(&self) -> usize {
        let removed: usize = self.removed_shards.values().flat_map(BTreeMap::values).map(|it| it.len() + 40).sum();
        220 + 20 * usize::from(self.is_automatic)
            + removed
            + 48 * self.nodes.len()
            + self.tables.iter().map(|table| table.len() + 3).sum::<usize>()
    }
}
