//! Values, errors and receipts, which many routes share.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Bytes: a string where they are UTF-8, base64 where they are not.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Value"))]
#[serde(untagged)]
pub enum ByteString {
    /// Bytes that are valid UTF-8.
    Text(String),
    /// Any bytes.
    Bytes {
        /// In the standard alphabet, with padding.
        #[cfg_attr(test, schemars(extend("contentEncoding" = "base64")))]
        base64: String,
    },
}

/// Bytes, or a number, which is stored as its digits.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum SentValue {
    /// Text or base64.
    Bytes(ByteString),
    /// A number.
    Number(serde_json::Number),
}

/// Values by name; a list of pairs if a name is not UTF-8.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum NamedValues {
    /// All names are UTF-8.
    Named(BTreeMap<String, ByteString>),
    /// Names with their values.
    Pairs(Vec<[ByteString; 2]>),
}

/// A number. It is a string for `inf` and `-inf`, which JSON cannot represent, and for a sum with more digits than a
/// float holds.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum Number {
    /// An integer or a float.
    Plain(serde_json::Number),
    /// Its digits, `inf` or `-inf`.
    Text(String),
}

/// A JSON object whose fields this crate does not describe.
pub type Object = Map<String, Value>;

/// An error response.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Problem {
    /// A short description, the same for each code.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// A stable error code for programs to match on.
    pub code: String,
    /// A human-readable explanation, which may change.
    pub detail: String,
    /// The record's current context, if a precondition failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
}

/// The guarantees that a request received.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Receipt {
    /// The acknowledgement level that the write reached before the response; empty for a read.
    pub level: String,
    /// Where the read was served; empty for a write.
    pub read: String,
    /// The maximum staleness of the result; null if unknown.
    pub staleness_ms: Option<u64>,
    /// For a write that another region executed: its name.
    #[serde(
        rename = "decided-by",
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "crate::present"
    )]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub decided_by: Option<Option<String>>,
    /// The regions that took part.
    pub regions: Vec<String>,
    /// The bytes sent between regions before the response.
    pub wan_bytes: u64,
    /// The fallback that was used instead of the requested level.
    pub fallback: Option<String>,
    /// The time spent waiting for other regions, or for the session's writes.
    pub waited_ms: u64,
}
