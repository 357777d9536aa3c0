//! `/v1/conflicts`: the conflict ledger.

use serde::{Deserialize, Serialize};

use crate::values::ByteString;

/// A page of the ledger.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Conflicts {
    /// The conflicts, oldest first.
    pub conflicts: Vec<Conflict>,
    /// Where the next page starts; null after the last.
    pub next: Option<String>,
}

/// Both writes, with their dots, values and timestamps, the merge rule, and the gap between the clocks.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Conflict {
    /// The conflict's id.
    pub id: String,
    /// `after` for the conflicts that follow this one.
    pub cursor: String,
    /// The table's name.
    pub table: String,
    /// The full key.
    pub key: ByteString,
    /// The record's type.
    pub kind: String,
    /// The field, member or JSON path; null for a string.
    pub field: Option<ByteString>,
    /// The merge rule that chose the winner.
    pub rule: String,
    /// The difference between the two timestamps.
    pub clock_gap_ms: i64,
    /// When this node recorded the conflict, Unix ms.
    pub noted_ms: u64,
    /// The write whose value was kept.
    pub winner: Side,
    /// The write whose value was replaced.
    pub loser: Side,
}

/// One write of a conflict.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Side {
    /// The write's id.
    pub dot: String,
    /// The region that made it.
    pub region: String,
    /// The replica that made it.
    pub replica: String,
    /// Its timestamp, Unix ms.
    pub at_ms: u64,
    /// Its value, or the start of it.
    pub value: ByteString,
    /// The size of the whole value.
    pub value_bytes: usize,
    /// Whether the ledger has the whole value, so that it can be restored.
    pub whole: bool,
}

/// The response of `POST /v1/conflicts/{id}/restore`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RestoredConflict {
    /// The conflict's id.
    pub id: String,
    /// The full key.
    pub key: ByteString,
    /// The field, member or JSON path; null for a string.
    pub field: Option<ByteString>,
}

/// The response of `GET /v1/conflicts/ID/current`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CurrentValue {
    /// The record's type; null if it does not exist.
    pub kind: Option<String>,
    /// The value that a restore would replace, or the start of it. For JSON, the whole document.
    pub value: Option<ByteString>,
    /// Whether `value` is complete.
    pub whole: bool,
    /// Identifies this value, for the parameter `over` of a restore.
    pub context: String,
}
