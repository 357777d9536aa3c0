//! Why no certificate was obtained.

use std::fmt::Display;
use std::path::Path;

/// An error of this crate, as a text for the operator.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub(crate) String);

impl Error {
    pub(crate) fn file(path: &Path, cause: impl Display) -> Error {
        Error(format!("{}: {cause}", path.display()))
    }
}

impl From<instant_acme::Error> for Error {
    fn from(error: instant_acme::Error) -> Error {
        Error(format!("the certificate authority: {error}"))
    }
}
