//! Errors of the commands, with the next step where there is one. `lightcone` turns them into exit codes.

use std::io;

/// A failed command.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A plan cannot be read, or names a region that nobody knows.
    #[error(transparent)]
    Plan(#[from] lc_plan::Error),
    /// Certificates cannot be used.
    #[error(transparent)]
    Certificates(#[from] lc_net::Error),
    /// An operation with a file failed.
    #[error("{what}: {source}")]
    System {
        /// The operation that failed, as a verb phrase.
        what: String,
        /// The cause.
        source: io::Error,
    },
    /// A request to a node failed.
    #[error("{0}")]
    Asked(String),
    /// A node answered with a problem document.
    #[error("{text}")]
    Refused {
        /// The problem's stable code.
        code: String,
        /// The node's message, and the next step.
        text: String,
    },
    /// The command line is invalid.
    #[error("{0}")]
    Usage(String),
}

impl Error {
    /// Adds the failed operation to an error of the operating system.
    pub fn system(what: impl Into<String>) -> impl FnOnce(io::Error) -> Error {
        let what = what.into();
        move |source| Error::System { what, source }
    }

    /// Whether a node refused the request with this problem code.
    pub fn has_code(&self, wanted: &str) -> bool {
        matches!(self, Error::Refused { code, .. } if code == wanted)
    }
}
