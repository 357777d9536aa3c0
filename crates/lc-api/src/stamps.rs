//! `/v1/stamps`: values whose timestamps lie in the future.

use serde::{Deserialize, Serialize};

use crate::values::{ByteString, SentValue};

/// A page of such values.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Stamps {
    /// The values.
    pub stamps: Vec<Stamp>,
    /// Where the next page starts; null after the last.
    pub next: Option<String>,
    /// This node's current time, Unix ms.
    pub now_ms: u64,
    /// How far the latest timestamp seen by this node is ahead. Ordinary writes get later timestamps.
    pub node_ahead_ms: u64,
}

/// A value whose timestamp lies in the future.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Stamp {
    /// The table's name.
    pub table: String,
    /// The full key.
    pub key: ByteString,
    /// The record's type, such as `string`, `hash` or `ReJSON-RL`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The field or member; null for a string.
    pub field: Option<ByteString>,
    /// The timestamp: Unix ms and a counter within that millisecond.
    pub stamp: String,
    /// The timestamp in Unix ms.
    pub at_ms: u64,
    /// How far ahead of this node's clock.
    pub ahead_ms: u64,
    /// The write's id.
    pub dot: String,
    /// The replica that made the write.
    pub replica: String,
    /// The region of that replica.
    pub region: String,
}

/// The keys to write again with a current timestamp.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RewriteStamps<B = SentValue> {
    /// The full keys.
    pub keys: Vec<B>,
    /// Only values whose timestamp is more than this far ahead. Default: 1000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ahead_ms: Option<u64>,
}

/// The result of a rewrite.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RewrittenStamps {
    /// The number of values rewritten.
    pub rewritten: u64,
    /// The keys with such values that could not be rewritten.
    pub hidden: Vec<ByteString>,
    /// How far the latest timestamp seen by this node is ahead.
    pub node_ahead_ms: u64,
}
