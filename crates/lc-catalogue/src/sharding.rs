//! The catalogue's state about shards: this shard's slots, and what it knows of the other shards.

use std::collections::BTreeMap;

use lc_policy::{Shard, SlotSet};
use serde::{Deserialize, Serialize};

/// Present once shards are enabled.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sharding {
    /// This shard. Only this catalogue determines which slots it owns.
    pub shard: Shard,
    /// The other shards by number. This is a hint for finding them after a restart, and may be outdated.
    pub others: BTreeMap<u16, OtherShard>,
    /// What this shard has copied from shard 0.
    #[serde(default)]
    pub copied: Copied,
    /// The [generation](crate::Catalogue::generation) of each other shard that was restored. Earlier ones are refused.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub generations: BTreeMap<u16, u64>,
}

/// Another shard, as it was last seen.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OtherShard {
    /// The version of its catalogue at that time. A higher version replaces a lower one.
    pub version: u64,
    /// Its slots.
    pub slots: SlotSet,
    /// See [`lc_policy::SlotMoves::epoch`]; `None` for 0, which release 7458f05 can read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<std::num::NonZeroU64>,
    /// Its active nodes.
    pub nodes: Vec<ShardNode>,
}

/// A node of a shard.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShardNode {
    /// Its id, which is unique only within its shard.
    pub id: u16,
    /// Its region.
    pub region: String,
    /// Its link address, `host:port`. Other shards connect to the same port number over TCP.
    pub address: String,
}

/// The latest copy of shard 0's definitions. In shard 0 it marks that the other shards' copies have been adopted.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Copied {
    /// See [`Edition::generation`](crate::Edition::generation).
    #[serde(rename = "founded_ms")]
    pub generation: u64,
    /// The version of shard 0's catalogue.
    pub version: u64,
    /// A checksum of each table's home in shard 0. A home is copied only when it changes there, so that the copy does
    /// not undo a failover of this shard.
    pub homes: BTreeMap<String, u32>,
    /// See [`Catalogue::common_id`](crate::Catalogue::common_id). From level 14 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
}

/// A change of [`Sharding`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum ShardChange {
    /// Makes the cluster this shard. Refused if it is another one already.
    Enable(Shard),
    /// Stores the hint about another shard.
    Learn(u16, OtherShard),
    /// Records the number, the generation and the hint of a restored shard, and settles a move with its predecessor.
    Restored(u16, u64, OtherShard),
    /// Records a copy of shard 0's definitions.
    Copied(Copied),
    /// Replaces the users, the roles and the audit log's settings with those of shard 0.
    Access(crate::Access),
    /// Replaces the keys of session tokens with those of shard 0.
    SessionKeys(crate::SessionKeys),
}
