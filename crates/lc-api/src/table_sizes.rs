//! `/v1/table-sizes`: the records of each table on one node.

use serde::{Deserialize, Serialize};

/// The response of `GET /v1/table-sizes`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TableSizes {
    /// When the last count ended, Unix ms; `None` until the first count ends.
    pub counted_ms: Option<u64>,
    /// Whether a count is running.
    pub counting: bool,
    /// The tables that this region stores, as of the last count.
    pub tables: Vec<TableSize>,
}

/// The size of one table.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TableSize {
    /// The table's name.
    pub table: String,
    /// The number of keys.
    pub records: u64,
    /// Keys, values and their metadata, before compression and without indexes.
    pub bytes: u64,
}
