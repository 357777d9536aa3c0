//! The splits of a shard, as the data path sees them.

use lc_core::{ReplicaId, VersionVector};

/// The running split of a node's shard, and its last one.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Splits {
    /// While this is set, the node executes no writes.
    pub pause: Option<SplitPause>,
    /// The catalogue version at which the last completed split began; 0: the shard was never split.
    pub last_version: u64,
    /// Each replica that a split has put into another shard, and the replica that has inherited its shares of quotas.
    pub heirs: Vec<(ReplicaId, ReplicaId)>,
}

/// A split whose outcome is not in force on this node yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SplitPause {
    /// The catalogue version at which the split began.
    pub version: u64,
    /// All entries from before the split; `None` until every node has stopped.
    pub cut: Option<VersionVector>,
}
