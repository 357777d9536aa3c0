//! `POST /v1/transactions`: comparisons, then one of two lists of commands, atomically.
//!
//! `B` stands for bytes: a string, a number or `{"base64": ...}`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Comparisons, then one of two lists of commands.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Transaction<B = Value> {
    /// The conditions, all of which must hold for `then`.
    #[serde(default = "Vec::<Comparison<B>>::new")]
    pub compare: Vec<Comparison<B>>,
    /// Commands, each as its name and arguments.
    #[serde(default = "Vec::<Vec<B>>::new")]
    pub then: Vec<Vec<B>>,
    /// The commands that run if a condition does not hold.
    #[serde(default = "Vec::<Vec<B>>::new", rename = "else")]
    pub otherwise: Vec<Vec<B>>,
}

/// A condition on a key or field. It has exactly one of the members after `field`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Comparison<B = Value> {
    /// The full key, as commands name it.
    pub key: B,
    /// A field of the hash at `key`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<B>,
    /// Whether the key or field exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exists: Option<bool>,
    /// The value has exactly these bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub equals: Option<B>,
    /// The value is missing, or has other bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_equals: Option<B>,
    /// The value is a number below this. A missing value counts as 0, here and in the next three.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub less_than: Option<B>,
    /// The value is a number up to this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_most: Option<B>,
    /// The value is a number above this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub greater_than: Option<B>,
    /// The value is a number from this on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_least: Option<B>,
    /// The string has this context, so it was not written since it was read; `-` if the key must not exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
}

/// The result of a transaction.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TransactionResult {
    /// True if `then` ran, false if `else` ran.
    pub succeeded: bool,
    /// The reply of each command that ran.
    pub replies: Vec<Value>,
}
