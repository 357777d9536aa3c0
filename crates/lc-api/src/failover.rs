//! Manual failover, and `/v1/rpo`: the writes that a failure would lose.

use serde::{Deserialize, Serialize};

use crate::values::ByteString;

/// The body of `POST /v1/tables/{table}/take-over`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TakeOver {
    /// The region to fail over to.
    pub to: String,
    /// The failed region, if the table has several home regions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Accepts that even writes that other regions had acknowledged may be lost.
    #[serde(default)]
    pub accept_loss: bool,
}

/// A finished failover.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TakenOver {
    /// The table's name.
    pub table: String,
    /// The region that now executes the table's writes.
    pub home: String,
    /// The failed region.
    pub instead_of: String,
    /// As in the request.
    pub accept_loss: bool,
}

/// The response of `GET /v1/rpo`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Rpo {
    /// The requested region, or all.
    pub regions: Vec<RegionRpo>,
}

/// The writes that would be lost with a region.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RegionRpo {
    /// The region's name.
    pub region: String,
    /// False if the region does not respond. The other fields then show its last report.
    pub known: bool,
    /// The time of the region's last report, Unix ms; null if there was none.
    pub said_ms: Option<u64>,
    /// The time now, Unix ms.
    pub now_ms: u64,
    /// The number of writes; null if it is unknown.
    pub writes: Option<u64>,
    /// When the oldest of these writes was executed, Unix ms.
    pub oldest_ms: Option<u64>,
    /// The tables that have such writes.
    pub tables: Vec<TableRpo>,
}

/// The writes of one table that would be lost with a region.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TableRpo {
    /// The table's name.
    pub table: String,
    /// The number of writes; null if it is unknown.
    pub writes: Option<u64>,
    /// No other region has the table, so all of it would be lost.
    pub whole_table: bool,
    /// Whether the count was stopped early, so that there may be more.
    pub at_least: bool,
    /// When the oldest of these writes was executed, Unix ms.
    pub oldest_ms: Option<u64>,
    /// The number of their keys.
    pub keys: u64,
    /// The keys, if the request asked for them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub names: Option<Vec<ByteString>>,
}
