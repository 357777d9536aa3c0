//! The operations of stranded writes: those that only a removed region has, and those that a replay leaves out.

use serde::{Deserialize, Serialize};

use crate::values::ByteString;

/// One effect of a write. Its fields depend on `operation`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "StrandedOperation"))]
pub struct Operation {
    /// Such as `set`, `increment`, `remove`, `remove several`, `delete`, `expire`, `clear`, `append`, `remove_range`,
    /// `update` or `command`.
    pub operation: String,
    /// The full key; absent for `clear`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<ByteString>,
    /// The record's type, such as `string`, `hash` or `ReJSON-RL`.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The field, member or JSON path; null for a string.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "crate::present")]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub field: Option<Option<ByteString>>,
    /// The value that was set: text for a score, null for a member of a set.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "crate::present")]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub value: Option<Option<ByteString>>,
    /// The amount of the increment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// When the key expires, Unix ms; null if it has no expiry.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "crate::present")]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub expires_ms: Option<Option<u64>>,
    /// For `command`: its name and arguments.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub words: Option<Vec<ByteString>>,
    /// In a replay: the key belongs to another shard.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_other_shard: bool,
    /// In a replay: the key has another type now.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_other_type: bool,
    /// In a replay: the write is a part of a copy or a renaming.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub part_of_copy: bool,
}

/// A page of `GET /v1/stranded`: the writes that only this region has.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "StrandedWrites"))]
pub struct UnreplicatedOperations {
    /// Their operations, in journal order.
    pub writes: Vec<UnreplicatedOperation>,
    /// Where the next page starts; null after the last.
    pub next: Option<String>,
    /// False if the journal no longer contains all of these writes. A backup has the records.
    pub complete: bool,
}

/// An operation that no other region is known to have.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "StrandedWrite"))]
pub struct UnreplicatedOperation {
    /// What it did.
    #[serde(flatten)]
    pub effect: Operation,
    /// The key's table.
    pub table: Option<String>,
    /// The operation as a readable command.
    pub command: Option<String>,
    /// When the write was executed, Unix ms.
    pub decided_ms: u64,
    /// The write's id: replica and sequence number. All operations of one write share it.
    pub dot: String,
    /// `no`: every region that should have the write has reported that it does not.
    #[cfg_attr(test, schemars(extend("enum" = ["no", "unknown"])))]
    pub elsewhere: String,
}

/// The body of `POST /v1/stranded-writes/{table}/{id}/replay`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Replay {
    /// Replaces later values, too.
    #[serde(default)]
    pub over: bool,
    /// Replays nothing, and reports in `left_out` what would be skipped. The response has `checked`.
    #[serde(default)]
    pub check: bool,
    /// The caller replays all writes in their order, so the node need not look for earlier ones.
    #[serde(default)]
    pub in_order: bool,
}

/// The response to a replay.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Replayed {
    /// The write's id.
    pub id: String,
    /// The table's name.
    pub table: String,
    /// What was done.
    #[serde(flatten)]
    pub result: ReplayResult,
}

/// The result of a replay.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReplayResult {
    /// How many commands were run.
    pub replayed: usize,
    /// The operations that cannot be replayed, for example because their values were set again later. If there is one,
    /// the write stays on the list, and no part of it was applied unless the response has an `error`.
    pub left_out: Vec<Operation>,
    /// Nothing was replayed, because the request had `check`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub checked: bool,
    /// Nothing was replayed, because the client has already repeated the write.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub retried: bool,
    /// `earlier write` if nothing was replayed, because an earlier stranded write appends to the same key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_back: Option<String>,
    /// The error of a command that failed while others were applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The response of `DELETE /v1/stranded-writes/{table}/{id}`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Dropped {
    /// The write's id.
    pub id: String,
    /// The table's name.
    pub table: String,
}
