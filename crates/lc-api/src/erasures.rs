//! `/v1/erasures` and `/v1/erased-keys`: erasure of keys from every node, and the list that restores need.

use serde::{Deserialize, Serialize};

/// The body of `POST /v1/erasures`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewErasure {
    /// The whole keys, with their tables' prefixes.
    pub keys: Vec<Key>,
    /// Whether nodes purge their files at once, instead of within a day.
    #[serde(default)]
    pub purge_now: bool,
}

/// A key.
pub type Key = crate::values::ByteString;

/// The response of `GET /v1/erasures`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Erasures {
    /// The unfinished erasures and the latest finished ones, oldest first.
    pub erasures: Vec<Erasure>,
}

/// The progress of one erasure.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Erasure {
    /// 16 hexadecimal digits.
    pub id: String,
    /// `deleting`, `deleted` (the purge is not due yet), `purging`, `purged` or `failed`.
    #[cfg_attr(test, schemars(extend("enum" = ["deleting", "deleted", "purging", "purged", "failed"])))]
    pub state: String,
    /// The tables of its keys.
    pub tables: Vec<String>,
    /// The number of keys; 0 in the purge of narrowed placements.
    pub keys: u32,
    /// When it was requested, Unix ms.
    pub requested_ms: u64,
    /// When nodes purge at the latest, Unix ms.
    pub purge_due_ms: u64,
    /// When the last node had purged, or it failed, Unix ms.
    pub ended_ms: Option<u64>,
    /// How many of the keys had a record at the request. Only the response to that request has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub found: Option<u32>,
    /// The regions that have never stored its tables, so that their backups cannot have the keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub never_in: Vec<String>,
    /// Every node, by id.
    pub nodes: Vec<NodeProgress>,
}

/// One node's part in an erasure.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeProgress {
    /// The node's shard, if the cluster has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
    /// The node's id.
    pub node: u16,
    /// Its region.
    pub region: String,
    /// A state of an erasure, or `waiting` (for other nodes), `unreachable`, `exempt` (absent and not awaited) or
    /// `removed` (before it had purged).
    pub state: String,
    /// What delays the node; often empty.
    pub why: String,
}

impl NodeProgress {
    /// Whether this is a remote node that has not reported yet. Released nodes say so only in `why`.
    pub fn awaits_remote_report(&self) -> bool {
        self.why == AWAITS_REMOTE
    }
}

/// The fixed value of [`NodeProgress::why`] for a remote node that has not reported yet.
pub const AWAITS_REMOTE: &str = "for the report of this remote region";

/// The response of `GET /v1/erased-keys`, and the content of `erasures.json`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ErasureList {
    /// One item for each erasure and table.
    pub erased: Vec<ErasedKeys>,
    /// With `for`: the tables of that region whose lists this node does not store.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_stored: Vec<String>,
}

/// The keys of one table that one erasure has removed.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ErasedKeys {
    /// The erasure's id.
    pub id: String,
    /// The table.
    pub table: String,
    /// When the erasure was requested, Unix ms.
    pub requested_ms: u64,
    /// When a node first had no record of these keys left, Unix ms.
    pub deleted_ms: Option<u64>,
    /// A hash of each key, as 32 hexadecimal digits.
    pub hashes: Vec<String>,
}

impl ErasureList {
    /// Adds the items of another list. A list never loses an item.
    pub fn merge(&mut self, other: ErasureList) {
        self.erased.extend(other.erased);
        // Of two items for the same keys, the first stays: the one with the earliest `deleted_ms`.
        self.erased.sort_by_cached_key(|it| (it.id.clone(), it.table.clone(), it.deleted_ms.unwrap_or(u64::MAX)));
        self.erased.dedup_by(|next, kept| next.id == kept.id && next.table == kept.table);
    }
}
