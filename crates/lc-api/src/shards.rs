//! `/v1/shards`: the shards of a cluster, as one node sees them.

use serde::{Deserialize, Serialize};

/// The response of `GET /v1/shards` and `POST /v1/shards`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Shards {
    /// The shard of the responding node; `None` while shards are not enabled.
    pub own: Option<u16>,
    /// The region of the responding node.
    pub region: String,
    /// The known shards, by number.
    pub shards: Vec<Shard>,
    /// What needs an operator, in words.
    pub problems: Vec<String>,
}

/// One shard. A value is `None` if no node of the shard responds.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Shard {
    /// Its number.
    pub shard: u16,
    /// Its slots, such as `0-8191`.
    pub slots: String,
    /// The number of keys on one of its nodes.
    pub keys: Option<u64>,
    /// The release that this node runs.
    pub release: Option<String>,
    /// The shard's format level.
    pub level: Option<u32>,
    /// Its nodes in all regions.
    pub nodes: Vec<ShardNode>,
}

/// A node of a shard.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShardNode {
    /// Its id within the shard.
    pub node: u16,
    /// Its region.
    pub region: String,
    /// Its link address.
    pub address: String,
    /// Whether it responds; `None` if the responding node does not poll it.
    pub up: Option<bool>,
}
