//! `POST /v1/commands`: one Redis command, in any region.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::values::{Receipt, SentValue};

/// A command.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CommandOrder<B = SentValue> {
    /// Its name and arguments.
    pub words: Vec<B>,
    /// Default: this node's region.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// A session's token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
    /// As for records, such as `regions(2)`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ack: Option<String>,
    /// As for records, such as `strong`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read: Option<String>,
}

/// A command's reply.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CommandDone {
    /// The region that ran the command.
    pub region: String,
    /// What that region has responded.
    #[serde(flatten)]
    pub outcome: CommandOutcome,
}

/// A command's reply, as one node sends it to another.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CommandOutcome {
    /// Bytes as in `Value`, maps as lists of pairs, an error as `{"error": text}`.
    pub reply: Value,
    /// The guarantees that the command received; null or absent if it was refused.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "crate::present")]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub receipt: Option<Option<Receipt>>,
    /// The session's new token.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "crate::present")]
    #[cfg_attr(test, schemars(extend("nullable" = true)))]
    pub session: Option<Option<String>>,
}
