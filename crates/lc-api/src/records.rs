//! `/v1/tables/{table}/records`: whole records. In a request, `B` stands for a [`SentValue`].

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::values::{ByteString, Number, SentValue};

/// A page of keys.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Keys {
    /// The keys within the table.
    pub keys: Vec<ByteString>,
    /// Where the next page starts; null after the last.
    pub next: Option<String>,
}

/// A record of any type.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Record {
    /// The key within the table.
    pub key: ByteString,
    /// The record's type.
    #[serde(rename = "type")]
    #[cfg_attr(test, schemars(extend("enum" = ["string", "hash", "list", "set", "zset", "stream", "ReJSON-RL"])))]
    pub kind: String,
    /// A string's value; a JSON document's text; a hash's fields; a list's elements; a set's members; a sorted set's
    /// members with scores; a stream's entries, each with `id` and `fields`, a list of pairs.
    pub value: Value,
    /// With `limit` or `cursor`: the number of elements in the whole collection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub length: Option<u64>,
    /// Where the next page starts; null after the last.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "crate::present")]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub next: Option<Option<String>>,
    /// For a string: the value to send in If-Match to replace exactly the version that was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
    /// For a string with several concurrent values: all of those values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub siblings: Option<Vec<Sibling>>,
    /// Milliseconds until the record expires; null if it has no expiry.
    pub ttl_ms: Option<u64>,
}

/// One of several concurrent values.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Sibling {
    /// The value.
    pub value: ByteString,
    /// The id of its write.
    pub dot: String,
    /// When it was written, Unix ms.
    pub time_ms: u64,
}

/// An entry in the value of a stream.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StreamEntry {
    /// The entry's id.
    pub id: String,
    /// Names with their values.
    pub fields: Vec<(ByteString, ByteString)>,
}

/// A new value of a string.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewValue<B = SentValue> {
    /// The value.
    pub value: B,
    /// The record expires after this many milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 1)))]
    pub ttl_ms: Option<u64>,
}

/// A string that was written.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Written {
    /// The key within the table.
    pub key: ByteString,
    /// The value to send in If-Match to replace this version. Null if a concurrent value exists: read the record first.
    pub context: Option<String>,
}

/// The value that replaces concurrent values.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Resolution<B = SentValue> {
    /// The context from the read of those values.
    pub context: String,
    /// The new value.
    pub value: B,
}

/// The result of a resolution.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Resolved {
    /// The key and its new context.
    #[serde(flatten)]
    pub written: Written,
    /// The number of concurrent values that remain. Above 1, there was a concurrent write: read and resolve again.
    pub values: u64,
}

/// The result of a deletion.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Removed {
    /// Whether there was something to remove.
    pub removed: bool,
}

/// An increment.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Increment {
    /// The amount. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<Number>,
}

/// The result of an increment.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Sum {
    /// The new value.
    pub value: Number,
    /// The same number as text. Programs that keep every number as a float, as JavaScript does, round `value` beyond
    /// 2^53.
    pub text: String,
}

/// A record's expiry.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Expiry {
    /// Milliseconds until the record expires.
    pub ttl_ms: u64,
}
