//! The splits of a shard, as the data path sees them.

use std::collections::BTreeMap;

use lc_core::{ReplicaId, VersionVector};
use serde::{Deserialize, Serialize};

use crate::SlotSet;

/// The running split of a node's shard, and its last one.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Splits {
    /// While this is set, the node executes no writes.
    pub pause: Option<SplitPause>,
    /// The catalogue version at which the last completed split began; 0: the shard was never split.
    pub last_version: u64,
    /// Each replica that a split has put into another shard, and the replica that has inherited its shares of quotas.
    pub heirs: Vec<(ReplicaId, ReplicaId)>,
    /// The last splits and moves of this shard's slots, oldest first.
    pub slot_changes: Vec<SlotChange>,
}

/// Slots that have entered or left a shard. Change feeds follow their keys by these records.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SlotChange {
    /// The version of this shard's catalogue that recorded it.
    pub version: u64,
    /// The slots.
    pub slots: SlotSet,
    /// The shard that got them, which is this one if they have entered.
    pub to: u16,
    /// Whether a split has created that shard.
    pub is_split: bool,
    /// A version vector of this shard that all its nodes had. It covers all clients' writes to slots that have left,
    /// and none that were made after slots had entered.
    pub cut: BTreeMap<u16, u64>,
}

impl SlotChange {
    /// A shard remembers this many.
    pub const KEPT_MAX: usize = 256;
}

/// A split whose outcome is not in force on this node yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SplitPause {
    /// The catalogue version at which the split began.
    pub version: u64,
    /// All entries from before the split; `None` until every node has stopped.
    pub cut: Option<VersionVector>,
}
