//! Why a restore does not happen.

/// A refusal, or a failure of the records.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The backup's content is wrong, or from a later release.
    #[error("{0}")]
    Invalid(String),
    /// The operator's options do not fit the backup.
    #[error("{0}")]
    Refused(String),
    /// The restore would lift a restriction that was made later.
    #[error("{0}")]
    LiftsRestriction(String),
    /// The records cannot be written, or differ from their source.
    #[error(transparent)]
    Records(#[from] lc_member::Error),
}
