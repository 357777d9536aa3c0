//! Why a gateway cannot start.

/// An error of this crate. Each text names the problem and the next step.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A setting is invalid, or does not match the cluster.
    #[error("{0}")]
    Invalid(String),
    /// No node sent a route map.
    #[error("{0}")]
    Unreachable(String),
}
