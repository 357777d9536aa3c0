//! Errors, and what they say about the primary.

use lc_sql_types::{Error, SqlState};

/// A failure that concerns the place where a transaction runs, and not its statements.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PrimaryFault {
    /// This node cannot serve the request now. Nothing was done, so the request can be forwarded or repeated.
    NotPrimary,
    /// The transaction and the session's locks have ended with their primary. The transaction is not committed.
    Lost,
    /// The commit may or may not survive. [`crate::Transaction::outcome`] finds out.
    OutcomeUnknown,
}

/// A failure of a [`crate::Storage`].
#[derive(Debug)]
pub struct Fault {
    /// Set if it concerns the primary.
    pub primary: Option<PrimaryFault>,
    /// What the client is told.
    pub error: Error,
}

impl Fault {
    /// A fault of the primary, with its cause.
    pub fn of_primary(fault: PrimaryFault, cause: impl std::fmt::Display) -> Fault {
        let (state, message) = match fault {
            PrimaryFault::NotPrimary | PrimaryFault::Lost => {
                (SqlState::SERIALIZATION_FAILURE, "the transaction was not committed, and can be retried")
            }
            PrimaryFault::OutcomeUnknown => {
                (SqlState::TRANSACTION_RESOLUTION_UNKNOWN, "the transaction may or may not have been committed")
            }
        };
        Fault { primary: Some(fault), error: Error::new(state, format!("{message}: {cause}")) }
    }

    /// The term has ended.
    pub fn lost() -> Fault {
        Fault::of_primary(PrimaryFault::Lost, "the database's primary has changed or was interrupted")
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        Fault { primary: None, error }
    }
}

pub(crate) fn not_serializable(cause: &str) -> Error {
    Error::new(SqlState::SERIALIZATION_FAILURE, format!("could not serialize access due to {cause}"))
}

pub(crate) fn over_limit(message: impl Into<String>) -> Error {
    Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message.into())
}
