//! `/v1/sessions`: session tokens for programs that do not read records themselves, such as gateways.

use serde::{Deserialize, Serialize};

/// The response to `POST /v1/sessions`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NewSession {
    /// The session token.
    pub session: String,
}

/// The body of `POST /v1/sessions/wait`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SessionWait {
    /// The session token.
    pub session: String,
    /// How long to wait. The default is one second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

/// The response to `POST /v1/sessions/wait`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SessionWaited {
    /// Whether every node of the region has the token's writes.
    pub covered: bool,
}
