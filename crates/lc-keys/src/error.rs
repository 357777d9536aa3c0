//! Why a key is not available. No error contains a secret.

/// A key cannot be created, unwrapped or stored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The key service does not answer, or cannot work at the moment.
    #[error("the key service is unavailable for {key}: {why}")]
    Unavailable {
        /// The region key and where it is kept.
        key: String,
        /// The cause.
        why: String,
    },
    /// The key service refuses, because of the credentials or the key.
    #[error("the key service refused {key}: {why}")]
    Refused {
        /// The region key and where it is kept.
        key: String,
        /// The service's answer.
        why: String,
    },
    /// The configured key is not the one that protects the data.
    #[error("wrong key: the data is protected by {needed}, but the configuration has {configured}")]
    WrongKey {
        /// The region key that is needed.
        needed: String,
        /// The region key in the configuration.
        configured: String,
    },
    /// A file with a key, a credential or a certificate cannot be used.
    #[error("{file}: {why}")]
    File {
        /// Its path.
        file: String,
        /// The defect.
        why: String,
    },
    /// The file `keys` cannot be read or written.
    #[error(transparent)]
    Disk(#[from] lc_env::Error),
}

impl Error {
    pub(crate) fn file(path: &std::path::Path, why: impl std::fmt::Display) -> Error {
        Error::File { file: path.display().to_string(), why: why.to_string() }
    }
}
