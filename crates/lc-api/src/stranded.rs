//! `/v1/stranded-writes`: the writes that failovers discarded.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The response of `GET /v1/stranded-writes`: one page.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "WritesOfLostHomes"))]
pub struct StrandedWrites {
    /// The writes, oldest first.
    pub writes: Vec<StrandedWrite>,
    /// `after` for the next page; `None` on the last page. An older node sends the whole list at once.
    pub next: Option<String>,
    /// The tables that this region cannot list. An older node does not report them.
    #[serde(default)]
    pub tables_elsewhere: Vec<TableElsewhere>,
}

/// A write that a failover discarded.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "WriteOfLostHome"))]
pub struct StrandedWrite {
    /// Identifies the write within its table.
    pub id: String,
    /// The table's name.
    pub table: String,
    /// When the primary executed the write, Unix ms.
    pub decided_ms: u64,
    /// The write's effects, in the format of `GET /v1/stranded`. Their fields depend on the operation.
    #[cfg_attr(test, schemars(with = "Vec<crate::stranded_operations::Operation>"))]
    pub operations: Vec<Value>,
    /// The write as readable commands. Long arguments are truncated. Absent from an unpaged list above 2 MiB, and
    /// from an older node's response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commands: Option<Vec<String>>,
    /// Fields that a newer node sent, which `--json` must keep.
    #[serde(flatten)]
    #[cfg_attr(test, schemars(skip))]
    pub unknown: Map<String, Value>,
}

/// A table that has had a failover, and whose placement excludes this region.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TableElsewhere {
    /// The table's name.
    pub table: String,
    /// The regions that can list the table's stranded writes.
    pub regions: Vec<String>,
    /// Fields that a newer node sent, which `--json` must keep.
    #[serde(flatten)]
    #[cfg_attr(test, schemars(skip))]
    pub unknown: Map<String, Value>,
}
