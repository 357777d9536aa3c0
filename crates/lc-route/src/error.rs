//! Why a request cannot be ranked, or a service cannot be declared.

/// An error of this crate.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Error {
    /// The map has no service of this name.
    #[error("unknown service {0:?}; `lightcone route list` shows the services")]
    UnknownService(String),
    /// A value or a combination of values is invalid. The text names the value and says what is expected.
    #[error("{0}")]
    Invalid(String),
}
