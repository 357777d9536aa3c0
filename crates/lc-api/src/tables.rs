//! `/v1/tables`: listing, declaring, changing and dropping tables.

use serde::{Deserialize, Serialize};

use crate::merge_functions::MergePreview;
use crate::policy::{Dials, Explanation, Placement, Policy};

/// The response of `GET /v1/tables`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Tables {
    /// Every table.
    pub tables: Vec<ListedTable>,
}

/// A table's name, version and dials.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedTable {
    /// The table's name.
    pub name: String,
    /// The version of its dials.
    pub version: u64,
    /// The table's dials. The placement is the current one.
    pub policy: Policy,
    /// The target of a placement change in progress; null if there is none.
    pub target: Option<Placement>,
    /// Regions that are receiving the table's records. Until the transfer ends, they refuse requests for the table and
    /// count towards no quorum.
    #[serde(default)]
    pub arriving: Vec<String>,
    /// Regions that will delete their copy once the arriving regions have the records.
    #[serde(default)]
    pub leaving: Vec<String>,
    /// Nodes that stand in for the usual primary of a home. Absent in the response to a change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub temporary_primaries: Option<Vec<TemporaryPrimary>>,
}

/// Name, version and dials. The response for a single table also has an explanation and measurements.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Table {
    /// The name, version and dials.
    #[serde(flatten)]
    pub listed: ListedTable,
    /// Regions that never receive the table's data.
    pub not_held_in: Vec<String>,
    /// The guarantees and costs of the dials.
    pub explanation: Explanation,
    /// Measurements of this node.
    pub measured: Measured,
    /// With `rehome=auto`: the trend of the table's writes, and its last automatic move.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehoming: Option<String>,
    /// What a change has done, or would do.
    #[serde(flatten)]
    pub effects: Effects,
}

/// The effects of a change to a table, or of its dry run.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Effects {
    /// In a dry run: whether the dials or the primaries would change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub would_change: Option<bool>,
    /// What a change of merge would collapse.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub would_collapse: Option<Collapse>,
    /// In a dry run of a merge function: its results.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub would_merge: Option<MergePreview>,
    /// Regions that would delete their copy immediately.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub would_remove_copies_in: Option<Vec<String>>,
    /// False if the table already had these dials and primaries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed: Option<bool>,
    /// The number of keys whose concurrent values were collapsed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub collapsed_keys: Option<u64>,
    /// Regions that are now deleting their copy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub removes_copies_in: Option<Vec<String>>,
    /// The guarantees of a single Redis that the table gives up by this request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gives_up: Option<Vec<String>>,
    /// The temporary primaries that this change has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_temporary_primaries: Option<Vec<TemporaryPrimary>>,
}

/// What a change of the merge rule reduces to one value.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Collapse {
    /// The affected keys.
    pub keys: u64,
    /// Their extra concurrent values.
    pub values: u64,
    /// Their increments.
    pub increments: u64,
    /// The affected collections.
    pub collections: u64,
}

/// Measurements of a table. A value is null if it is unknown.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Measured {
    /// The writes of this region that no other region holds.
    pub unheld_writes: Option<u64>,
    /// The age of the oldest of these writes.
    pub unheld_ms: Option<u64>,
    /// Whether the count was stopped early, so that there may be more.
    #[serde(default)]
    pub unheld_at_least: bool,
    /// The mean size of a write between regions.
    pub entry_bytes: Option<u64>,
    /// The interval of heartbeats between regions.
    pub heartbeat_ms: Option<u64>,
    /// In a table with a home: the keys that are locked on this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub locked_keys: Option<u64>,
    /// In a table with a home: how often a write has waited for a lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock_waits: Option<u64>,
    /// In a table with a home: the time of all those waits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock_wait_ms: Option<u64>,
}

/// A node that executes the writes of a home region in place of the region's usual primary.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TemporaryPrimary {
    /// The table's name.
    pub table: String,
    /// The home region, as it was declared.
    pub home: String,
    /// The usual primary of the home region.
    pub home_node: u16,
    /// The temporary primary's region.
    pub region: String,
    /// The temporary primary.
    pub node: u16,
    /// True if the table returns to the usual primary without an operator.
    pub returns: bool,
    /// The home to name in order to return the table.
    pub move_to: String,
}

/// The response of `DELETE /v1/tables/{table}`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DroppedTable {
    /// The table's name.
    pub name: String,
    /// The version of its dials.
    pub version: u64,
}

/// The body of `POST /v1/tables`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NewTable {
    /// The table's name.
    pub name: String,
    /// Dials to start from: see GET /v1/presets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preset: Option<String>,
    /// A note for the table's history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Confirms that concurrent values may be collapsed into one value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub collapse: Option<bool>,
    /// The table's keys come from a backup and were written under these dials, so they are left unchanged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored: Option<bool>,
    /// The dials that differ from the preset or the default.
    #[serde(flatten)]
    pub dials: Dials,
}

/// The body of `PATCH /v1/tables/{table}`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TableChange {
    /// Dials to start from: see GET /v1/presets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preset: Option<String>,
    /// A note for the table's history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Other tables that move to the same home region at the same moment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub with: Option<Vec<String>>,
    /// Apply the change only if the policy has this version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expect_version: Option<u64>,
    /// Confirms that concurrent values may be collapsed into one value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub collapse: Option<bool>,
    /// The dials to change.
    #[serde(flatten)]
    pub dials: Dials,
}

/// The response of `GET /v1/tables/{table}/history`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct History {
    /// The table's name.
    pub name: String,
    /// The number of oldest versions that are no longer kept.
    pub forgotten: u64,
    /// The versions, oldest first.
    pub history: Vec<Version>,
}

/// One version of a table's dials.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Version {
    /// Its number.
    pub version: u64,
    /// When it was made, Unix ms.
    pub at_ms: u64,
    /// Who made it.
    pub by: String,
    /// The note that came with the change.
    pub note: String,
    /// The dials; null if the table was dropped.
    pub policy: Option<Policy>,
    /// The target of a placement change that was in progress.
    pub target: Option<Placement>,
    /// Whether the table was dropped.
    pub dropped: bool,
}
