//! Fields of hashes, members of sets, scores, and parts of JSON documents. In a request, `B` stands for a
//! [`SentValue`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::values::{ByteString, NamedValues, Number, SentValue};

/// A page of a hash's fields.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Fields {
    /// The fields with their values.
    pub fields: NamedValues,
    /// Where the next page starts; null after the last.
    pub next: Option<String>,
}

/// The fields to set, with their values.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(extend("minProperties" = 1)))]
pub struct NewFields<B = SentValue>(pub BTreeMap<String, B>);

/// The result of setting several fields.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AddedCount {
    /// The number of fields that are new.
    pub added: u64,
}

/// One field of a hash.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Field {
    /// Its name.
    pub field: ByteString,
    /// Its value.
    pub value: ByteString,
}

/// A new value of a field.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewField<B = SentValue> {
    /// The value.
    pub value: B,
}

/// The result of setting one element.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Added {
    /// Whether the element is new.
    pub added: bool,
}

/// A page of a set's members.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Members {
    /// The members.
    pub members: Vec<ByteString>,
    /// Where the next page starts; null after the last.
    pub next: Option<String>,
}

/// Whether a set has a member.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Member {
    /// The member.
    pub member: ByteString,
    /// Whether it is in the set.
    pub present: bool,
}

/// A range of a sorted set.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Scores {
    /// The members, in the requested order.
    pub scores: Vec<Score>,
}

/// A member of a sorted set.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Score {
    /// The member.
    pub member: ByteString,
    /// Its score.
    pub score: Number,
}

/// A new score of a member.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewScore<N = Number> {
    /// The score.
    pub score: N,
}

/// Any JSON value.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Json(pub Value);

/// One result for each match of the path. Null for a match of another type.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct JsonResults(pub Vec<Option<serde_json::Number>>);
