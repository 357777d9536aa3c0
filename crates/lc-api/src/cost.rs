//! `/v1/cost`: the traffic that a node has sent to other regions.

use serde::{Deserialize, Serialize};

/// The response of `GET /v1/cost`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Cost {
    /// The node's region.
    pub region: String,
    /// The node's id.
    pub node: u16,
    /// The time of the response, Unix ms.
    pub now_ms: u64,
    /// When the node started, Unix ms. `links` counts from then.
    pub links_since_ms: u64,
    /// Traffic to each node of another region.
    pub links: Vec<LinkTraffic>,
    /// The calendar month (UTC) that `tables` covers, such as `2026-12`.
    pub month: String,
    /// Traffic of each table.
    pub tables: Vec<TableTraffic>,
}

/// The traffic to one node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LinkTraffic {
    /// The receiver's region.
    pub to: String,
    /// The receiver's id.
    pub node: u16,
    /// Bytes on the wire, after compression.
    pub bytes: u64,
}

/// The traffic of one table.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TableTraffic {
    /// The table's name.
    pub table: String,
    /// Writes that this node executed.
    pub writes: u64,
    /// An estimate, before compression.
    pub bytes: u64,
    /// The table's budget, if it has one.
    pub budget_bytes_per_month: Option<u64>,
}
