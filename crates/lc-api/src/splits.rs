//! `/v1/shards/split`: divides a shard's slots and nodes in two.

use serde::{Deserialize, Serialize};

/// The body of `POST /v1/shards/split`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewSplit {
    /// The nodes of the new shard. If empty, the newer half of each region's nodes.
    #[serde(default)]
    pub nodes: Vec<u16>,
    /// Whether to check the split without making it.
    #[serde(default)]
    pub dry_run: bool,
}

/// The response of `POST /v1/shards/split`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SplitResult {
    /// Whether nothing was changed.
    pub dry_run: bool,
    /// The shard that was split, with the lower half of its slots.
    pub kept: ShardHalf,
    /// The new shard.
    pub new: ShardHalf,
    /// How long the answering node executed no writes; `None` in a dry run.
    pub paused_ms: Option<u64>,
}

/// One of the two shards after a split.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShardHalf {
    /// The shard's number.
    pub number: u16,
    /// Its slots, such as `0-8191`.
    pub slots: String,
    /// The ids of its nodes.
    pub nodes: Vec<u16>,
}
