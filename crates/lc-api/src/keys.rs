//! `/v1/keys`: encryption at rest on one node.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The response of `GET /v1/keys` and `POST /v1/keys/rotate`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct KeyStatus {
    /// The node's id.
    pub node: u16,
    /// The node's region.
    pub region: String,
    /// `off`; `encrypting` while plaintext is left; `rotating` while data under an earlier key is left; `encrypted`.
    #[cfg_attr(test, schemars(extend("enum" = ["off", "encrypting", "rotating", "encrypted"])))]
    pub state: String,
    /// `file`, `transit` or `aws-kms`.
    pub provider: Option<String>,
    /// The name or fingerprint of the region key that protects the data keys.
    pub region_key: Option<String>,
    /// Its version, if the provider reveals it.
    pub region_key_version: Option<u32>,
    /// When the data keys were last wrapped, Unix ms.
    pub rotated_ms: Option<u64>,
    /// The size of the records, the journal and the catalogue that are not encrypted.
    pub plaintext_bytes: u64,
    /// The current data key, and the earlier ones that still protect data.
    pub data_keys: Vec<DataKey>,
}

/// A data key, and the size of the files that it protects.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DataKey {
    /// Its number, from 1.
    pub id: u32,
    /// When it was created, Unix ms.
    pub created_ms: u64,
    /// Whether it encrypts new data.
    pub current: bool,
    /// The record store, with the conflict ledger and stranded writes.
    pub records_bytes: u64,
    /// The journal.
    pub journal_bytes: u64,
    /// The Raft log and the catalogue's snapshot.
    pub catalogue_bytes: u64,
}

/// The body of `POST /v1/keys/rotate`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "KeyRotation"))]
#[serde(deny_unknown_fields)]
pub struct Rotation {
    /// Whether a new data key is created, with which all data is encrypted again.
    #[serde(default)]
    pub data: bool,
}

/// The response of `POST /v1/keys/backup`.
// It has no `Debug`, because it contains a secret.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BackupKey {
    /// A new key, in hexadecimal. The node does not keep it.
    pub key: String,
    /// The same key, encrypted with the region key.
    #[cfg_attr(test, schemars(with = "crate::values::Object"))]
    pub wrapped: Value,
}
