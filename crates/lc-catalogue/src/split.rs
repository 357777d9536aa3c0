//! The catalogue's state about splits of its shard. docs/internals/split.md has the protocol.

use std::collections::{BTreeMap, BTreeSet};

use lc_policy::{Shard, SlotChange};
use serde::{Deserialize, Serialize};

/// The running split, and the completed ones.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Splits {
    pub running: Option<Split>,
    /// For the version of each completed split, the nodes that it put into the other shard.
    pub completed: BTreeMap<u64, BTreeSet<u16>>,
    /// For each replica that a split has put into another shard, the replica that has inherited its shares of quotas.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub heirs: BTreeMap<u16, u16>,
    /// The last splits and moves of this shard's slots, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slot_changes: Vec<SlotChange>,
}

impl Splits {
    pub(crate) fn record(&mut self, change: SlotChange) {
        self.slot_changes.push(change);
        self.slot_changes.drain(..self.slot_changes.len().saturating_sub(SlotChange::KEPT_MAX));
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Splits::default()
    }
}

/// A split that has begun.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Split {
    /// The catalogue version at which it began.
    pub version: u64,
    /// When it was requested, Unix ms.
    pub at_ms: u64,
    /// The shard afterwards, with the lower half of the slots.
    pub kept: Shard,
    /// The new shard, with the upper half.
    pub new: Shard,
    /// The nodes of the new shard.
    pub nodes: BTreeSet<u16>,
    /// The nodes that have stopped executing writes.
    pub stopped: BTreeSet<u16>,
    /// For each replica, the last entry that any stopped node has.
    pub cut: BTreeMap<u16, u64>,
    /// The nodes that have exactly the entries of the cut, each with the low bits of its digest.
    pub confirmed: BTreeMap<u16, u64>,
    /// Set by the last confirmation. The catalogue never changes again: each half continues from its own copy.
    pub is_committed: bool,
}

/// A step of a split.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum SplitChange {
    /// Makes every node stop executing writes.
    Begin {
        /// The shard as the proposer knows it, so that a retry cannot split it twice.
        shard: Shard,
        /// The nodes of the new shard.
        nodes: BTreeSet<u16>,
    },
    /// A node has stopped, and its own entries are durable.
    Stopped {
        /// The split's version.
        version: u64,
        /// The node.
        node: u16,
        /// Its durable version vector.
        has: Vec<(u16, u64)>,
    },
    /// A node has exactly the entries of the cut, durably.
    Confirmed {
        /// The split's version.
        version: u64,
        /// The node.
        node: u16,
        /// The low bits of the digest of all its rows.
        digest: u64,
    },
    /// Ends the attempt, unless it is committed.
    CallOff {
        /// The split's version.
        version: u64,
    },
}
