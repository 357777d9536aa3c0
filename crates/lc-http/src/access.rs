//! The rights of a caller, and the address of a request, for the log of changes.

use std::net::SocketAddr;

use axum::http::Method;

/// The rights that a request's credential gives.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Access {
    /// Everything.
    #[default]
    Full,
    /// To look.
    Read,
}

/// The address of a request's client.
#[derive(Clone, Copy, Debug)]
pub struct Caller(pub SocketAddr);

/// The user whose password a request has shown.
#[derive(Clone, Debug)]
pub(crate) struct SignedIn(pub String);

impl Access {
    /// Whether a request may pass.
    pub(crate) fn allows(self, method: &Method, path: &str) -> bool {
        self == Access::Full || method == Method::GET || method == Method::HEAD || CHANGE_NOTHING.contains(&path)
    }

    /// The name in the API.
    pub fn name(self) -> &'static str {
        match self {
            Access::Full => "full",
            Access::Read => "read",
        }
    }
}

/// Paths whose `POST` changes nothing. A gateway faces the internet, and should not need the full token for them.
/// Reported activity delays a drain, but so does a read.
pub(crate) const CHANGE_NOTHING: [&str; 3] = ["/v1/sessions", "/v1/sessions/wait", "/v1/routes/activity"];
