//! `/v1/audit`: settings, records and reports of the audit log.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The body of `PUT /v1/audit`, and the response to it and to `GET /v1/audit`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AuditSettings {
    /// Whether the nodes write the log.
    pub enabled: bool,
    /// How long records are kept: 1 to 36500; at first 400. In a request, `None` keeps the present value.
    #[serde(default)]
    pub retain_days: Option<u32>,
    /// Whether records of access have the fingerprints of their keys. In a request, `None` keeps the present value.
    #[serde(default)]
    pub keys: Option<bool>,
}

/// The response to `GET /v1/audit/report`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AuditReport"))]
pub struct Report {
    /// Whether the log is being written now; `None` in a report from files.
    pub enabled: Option<bool>,
    /// The start of the period, Unix ms.
    pub from_ms: u64,
    /// The end of the period, which is not part of it.
    pub to_ms: u64,
    /// The verification of each node's whole log. The lists below lack the records of unreachable nodes.
    pub nodes: Vec<NodeLog>,
    /// Clients' data that nodes sent to other regions.
    pub flows: Vec<Flow>,
    /// Commands on restricted tables.
    pub access: Vec<Access>,
    /// Refused commands and sign-ins.
    pub refusals: Vec<Refusal>,
    /// Changes and other events, oldest first.
    pub changes: Vec<Change>,
    /// The number of further events, for which the report has no space.
    pub changes_omitted: u64,
    /// The regions whose logs are not part of the report, because they are remote from the node that made it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub regions_omitted: Vec<String>,
}

/// The verification of one node's log.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeLog {
    /// The node's id.
    pub node: u16,
    /// The node's region.
    pub region: String,
    /// `verified`, `damaged` or `unreachable`.
    pub status: String,
    /// The number of records; `None` if the node is unreachable.
    pub records: Option<u64>,
    /// The number and the hash of the last record, as `NUMBER:HASH`.
    pub head: Option<String>,
    /// The other nodes that hold a hash of this log.
    pub witnesses: Vec<u16>,
    /// What is wrong with the log.
    pub problems: Vec<String>,
}

/// The frames of one kind from one region to another.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Flow {
    /// The sending region.
    pub from: String,
    /// The receiving region.
    pub to: String,
    /// A restricted table, or `*` for all data that is not listed by table.
    pub table: String,
    /// `replication`, `transfer`, `request` or `fetch`.
    pub reason: String,
    /// Whether the two regions have no jurisdiction in common.
    pub crosses_border: bool,
    /// The number of frames.
    pub frames: u64,
    /// Their size before compression.
    pub bytes: u64,
}

/// The commands of one user on one table in one region.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AuditAccess"))]
pub struct Access {
    /// The region of the node.
    pub region: String,
    /// The user; `(operator)` for the node's tokens.
    pub user: String,
    /// The table; `*` for commands without keys, such as `SCAN`.
    pub table: String,
    /// Keys named by commands that read.
    pub reads: u64,
    /// Keys named by commands that write.
    pub writes: u64,
    /// Keys named by refused commands.
    pub refused: u64,
}

/// Refusals of one kind.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AuditRefusal"))]
pub struct Refusal {
    /// The region of the node.
    pub region: String,
    /// The user; `(unknown)` for a name that no user has.
    pub user: String,
    /// The command, or the method and route.
    pub action: String,
    /// `NOPERM`, `ELSEWHERE` or `WRONGPASS`.
    pub code: String,
    /// How often.
    pub count: u64,
}

/// A change of policy, or another event.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AuditChange"))]
pub struct Change {
    /// When it happened, Unix ms.
    pub at_ms: u64,
    /// The region of the node that recorded it.
    pub region: String,
    /// Such as `policy`, `request` or `gap`.
    pub kind: String,
    /// The user or node that caused it.
    pub user: String,
    /// What happened.
    pub detail: String,
    /// For a change of the catalogue, its version afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
}

/// The body of `POST /v1/audit/search`. It is a body, so that no proxy logs the key.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AuditSearch"))]
#[serde(deny_unknown_fields, default)]
pub struct Search {
    /// Only records after this number: `next` of the previous page.
    pub after: u64,
    /// Only records from this time on, Unix ms.
    pub from_ms: u64,
    /// Only records before this time.
    pub to_ms: Option<u64>,
    /// Only records of this user.
    pub user: Option<String>,
    /// Only records with the fingerprint of this key.
    pub key: Option<String>,
}

/// A page of one node's records.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "AuditRecords"))]
pub struct Records {
    /// The records, as in docs/formats/audit-log.md.
    #[cfg_attr(test, schemars(with = "Vec<crate::values::Object>"))]
    pub records: Vec<Value>,
    /// The `after` of the next page; `None` on the last page.
    pub next: Option<u64>,
}
