//! `/v1/shards/growth` and `/v1/shards/operations`: spares, and the operations that add, rebalance and remove shards.

use serde::{Deserialize, Serialize};

/// The response of `GET /v1/shards/growth`, and of the changes of its parts.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Growth {
    /// `manual` or `auto`.
    #[cfg_attr(test, schemars(extend("enum" = ["manual", "auto"])))]
    pub balance: String,
    /// The spares, in the order in which they joined.
    pub spares: Vec<Spare>,
    /// The running operation, or else the last one.
    pub operation: Option<Operation>,
    /// A few operations before that one, the newest first.
    pub earlier: Vec<Operation>,
}

/// A machine that waits to become a node of a shard.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Spare {
    /// Its link address.
    pub address: String,
    /// Its region.
    pub region: String,
    /// Its zone, if it is idle and has a named one.
    pub zone: Option<String>,
    /// `idle`, `assigned` or `unreachable`.
    pub state: String,
    /// Why it is unreachable or cannot start.
    pub trouble: Option<String>,
}

/// The body of `PATCH /v1/shards/growth`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GrowthSettings {
    /// `manual` or `auto`.
    #[cfg_attr(test, schemars(extend("enum" = ["manual", "auto"])))]
    pub balance: String,
}

/// The body of `POST /v1/shards/operations`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "NewShardOperation"))]
#[serde(deny_unknown_fields, tag = "kind", rename_all = "lowercase")]
pub enum NewOperation {
    /// Turns spares into a shard.
    Add {},
    /// Moves slots to a shard.
    Move {
        /// The slots, such as `0-99,200-299`.
        slots: String,
        /// The shard.
        to: u16,
        /// The limit for each pause of the moving slots.
        max_pause_ms: Option<u64>,
    },
    /// Gives all shards the same number of slots.
    Rebalance {
        /// The limit for each pause of the moving slots.
        max_pause_ms: Option<u64>,
    },
    /// Restores a shard whose nodes are gone for good, from the archive onto spares.
    Restore {
        /// The shard.
        shard: u16,
        /// The regions whose archives must have it. Default: those in which shard 0 archives.
        #[serde(default)]
        source_regions: Vec<String>,
        /// Whether transactions across shards may lose their part in this shard.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        allow_partial_transactions: bool,
    },
    /// Moves a shard's slots to the other shards, and removes it.
    Remove {
        /// The shard.
        shard: u16,
        /// Whether its conflicts and stranded writes may be lost.
        #[serde(default)]
        discard: bool,
        /// The limit for each pause of the moving slots.
        max_pause_ms: Option<u64>,
    },
}

/// An operation on shards.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ShardOperation"))]
pub struct Operation {
    /// Counts from 1.
    pub id: u64,
    /// The command, such as `add`.
    pub kind: String,
    /// `running`, `cancelling`, `done`, `failed` or `cancelled`; `planned` in a dry run.
    pub state: String,
    /// Unix ms.
    pub started_ms: u64,
    /// Unix ms.
    pub ended_ms: Option<u64>,
    /// All steps in order.
    pub steps: Vec<Step>,
    /// The number of completed steps.
    pub steps_done: usize,
    /// What the present step is doing or waiting for, or why it has failed.
    pub progress: String,
    /// Consequences for applications.
    pub warnings: Vec<String>,
}

/// A step of an operation on shards.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ShardStep"))]
pub struct Step {
    /// The step in words.
    pub text: String,
    /// The shard that loses slots, or is removed.
    pub from: Option<u16>,
    /// The shard that gets slots.
    pub to: Option<u16>,
    /// Those slots.
    pub slots: Option<String>,
}
