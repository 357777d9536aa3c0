//! `/v1/sessions`: session tokens for programs that do not read records themselves, such as gateways.

use serde::{Deserialize, Serialize};

/// The response to `POST /v1/sessions`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Session"))]
pub struct NewSession {
    /// The session token.
    pub session: String,
}

/// A new key for signing session tokens.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SessionKey {
    /// The new key's sequence number among the cluster's keys: 1, 2, 3 and so on.
    pub key_id: u64,
}

/// The body of `POST /v1/sessions/wait`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SessionWait {
    /// The session token.
    pub session: String,
    /// How long to wait: 1,000 by default, and at most 30,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

/// The response to `POST /v1/sessions/wait`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SessionWaited {
    /// Whether every node of the region has the token's writes.
    pub covered: bool,
}
