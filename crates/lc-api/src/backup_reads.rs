//! `/v1/backups`: a backup that a client reads piece by piece.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The body of `POST /v1/backups`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NewBackup {
    /// The version vector at the end of an earlier backup. Only entries that it does not cover are included.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<BTreeMap<String, u64>>"))]
    pub after: Option<BTreeMap<u16, u64>>,
    /// The placement version of that earlier backup. Required with `after`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub placement_version: Option<u64>,
    /// This shard's slots, if all shards are backed up together. The end point then waits for all committed
    /// transactions, and is refused if the slots differ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slots: Option<String>,
    /// Begin even if the node cannot catch up with the other regions. Otherwise the request then fails.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_stale: bool,
}

/// A backup that has begun.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Backup {
    /// The id to use in further requests for this backup.
    pub id: String,
    /// The cluster's name.
    pub cluster: String,
    /// The node's region.
    pub region: String,
    /// The node's id.
    pub node: u16,
    /// Whether it has all records.
    #[cfg_attr(test, schemars(extend("enum" = ["full", "increment"])))]
    pub kind: String,
    /// Why the backup is full although an incremental backup was requested.
    pub why_full: Option<String>,
    /// With `allow_stale`: how far the node is behind, if the backup may lack acknowledged writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale: Option<String>,
    /// The records before the first entry.
    pub begin: Moment,
    /// The version of the placements that determine which records are here.
    pub placement_version: u64,
    /// The tables, as a restore reads them.
    #[cfg_attr(test, schemars(with = "Vec<crate::values::Object>"))]
    pub tables: Value,
    /// The approximate size of the data.
    pub store_bytes: u64,
    /// Whether a restore needs the list of erased keys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_erasures: bool,
    /// `services`, DNS `records` and the definitions of `reports`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<crate::values::Object>"))]
    pub setup: Option<Value>,
    /// The users and roles, and the settings of the audit log.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<crate::values::Object>"))]
    pub access: Option<Value>,
    /// The cluster's regions and the age of its definitions, from which a restore knows what to wait for.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<crate::values::Object>"))]
    pub provenance: Option<Value>,
}

/// The state of the records at one position of the journal.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Moment {
    /// The applied writes: a sequence number for each replica.
    #[cfg_attr(test, schemars(with = "BTreeMap<String, u64>"))]
    pub vector: BTreeMap<u16, u64>,
    /// The writes that were not committed yet.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(test, schemars(with = "BTreeMap<String, u64>"))]
    pub uncommitted: BTreeMap<u16, u64>,
    /// The digest of the records, as 32 hexadecimal digits.
    pub digest: String,
    /// The number of keys.
    pub keys: u64,
    /// The node's hybrid logical clock.
    pub hlc: u64,
    /// At the end: the format level that the entries need.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<u32>,
    /// At the end: whether replicas are numbered as in early releases.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub legacy_numbering: bool,
}

/// The response of `POST /v1/backups/{backup}/end`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BackupEnd {
    /// The records after the last entry.
    pub end: Moment,
}

/// The response of `DELETE /v1/backups/{backup}`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BackupOver {
    /// The backup's id.
    pub id: String,
}
