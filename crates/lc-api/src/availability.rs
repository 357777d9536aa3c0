//! `/v1/availability`: successful and failed commands of each table, on all nodes.

use serde::{Deserialize, Serialize};

/// The response of `GET /v1/availability`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Availability {
    /// The start of the counted time, Unix ms.
    pub since_ms: u64,
    /// Its end, Unix ms.
    pub now_ms: u64,
    /// Every node of the cluster.
    pub nodes: Vec<CountedNode>,
    /// The sums over the nodes that responded.
    pub tables: Vec<TableOutcomes>,
}

/// A node whose commands are counted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CountedNode {
    /// The node's id.
    pub node: u16,
    /// The node's region.
    pub region: String,
    /// The start of its counts, Unix ms; `None` if it did not respond, so that its commands are missing.
    pub since_ms: Option<u64>,
}

/// The commands of one table, without those that were refused because of a client's error.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TableOutcomes {
    /// The table's name.
    pub table: String,
    /// Commands that succeeded.
    pub succeeded: u64,
    /// Commands that failed through no fault of the client.
    pub failed: u64,
}
