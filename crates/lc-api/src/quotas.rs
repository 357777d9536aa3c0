//! Bounded counters and rate limits.

use serde::{Deserialize, Serialize};

/// Units of a bounded counter.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Units {
    /// Their number.
    pub units: u64,
}

/// A reservation of units.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Reservation {
    /// By default 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub units: Option<u64>,
    /// How long to wait for units from other nodes: 0, the default, to 30000 ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_ms: Option<u64>,
}

/// A counter after a change.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UnitsLeft {
    /// The units that are left, as far as this node knows.
    pub available: i64,
}

/// The result of creating a counter.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QuotaCreated {
    /// False if the counter existed.
    pub created: bool,
}

/// A bounded counter.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Quota {
    /// All units that were created or added.
    pub total: i64,
    /// The units that were reserved.
    pub reserved: i64,
    /// The units that are left.
    pub available: i64,
    /// The units in the shares of nodes that cannot use them now; null if unknown.
    pub frozen: Option<i64>,
    /// The units of shares that were written off.
    pub written_off: i64,
    /// The written-off units that their nodes had already reserved.
    pub used_after_write_off: i64,
    /// The share of each node.
    pub shares: Vec<Share>,
}

/// The units that one node may reserve by itself.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Share {
    /// The node's id; 0 for the only share of a table with a home, which its primary uses.
    pub node: u16,
    /// How many times the node's data has been reinitialized.
    pub incarnation: u64,
    /// The node's region, if it is known.
    pub region: Option<String>,
    /// The size of the share.
    pub units: i64,
    /// The node's state, as seen from this node.
    #[cfg_attr(test, schemars(extend("enum" = ["home", "local", "reachable", "unreachable", "read_only", "retired", "unknown"])))]
    pub state: String,
}

/// The shares to write off.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct WriteOff {
    /// The region whose unreachable nodes lose their shares.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Write off the shares of removed and reinitialized nodes instead.
    #[serde(default)]
    pub retired: bool,
}

/// The result of a write-off.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WrittenOff {
    /// The number of units.
    pub written_off: i64,
}

/// A request against a rate limit.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RateLimit {
    /// The units that one window allows.
    pub limit: u64,
    /// The length of a window.
    pub window_ms: u64,
    /// By default 1. With 0, nothing is taken.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub units: Option<u64>,
    /// How long to wait for units from other nodes: 0, the default, to 30000 ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_ms: Option<u64>,
}

/// The verdict of a rate limit.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RateVerdict {
    /// Whether the units were taken.
    pub allowed: bool,
    /// The units that are left in this window.
    pub remaining: i64,
    /// When a refused request may succeed.
    pub retry_after_ms: u64,
    /// When the next window begins.
    pub reset_after_ms: u64,
    /// Why the request was allowed or refused.
    #[cfg_attr(test, schemars(extend("enum" = ["allowed", "exhausted", "noshare"])))]
    pub reason: String,
}
