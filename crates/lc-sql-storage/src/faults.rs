//! The SQL errors for the refusals of a node.

use lc_core::Fault as Class;
use lc_crdt::RowError;
use lc_db::{Error, MapError};
use lc_sql_txn::{Fault, PrimaryFault};
use lc_sql_types::SqlState;

/// The fault of an operation that has changed nothing.
pub(crate) fn refused(error: &Error) -> Fault {
    let state = match error {
        Error::NoAuth | Error::NoPerm(_) => SqlState::INSUFFICIENT_PRIVILEGE,
        Error::TooLarge { .. } => SqlState::PROGRAM_LIMIT_EXCEEDED,
        Error::DiskFull(_) => SqlState::DISK_FULL,
        Error::NotYet(_) => SqlState::FEATURE_NOT_SUPPORTED,
        Error::Rows(RowError::Corrupt(_)) => SqlState::DATA_CORRUPTED,
        Error::Rows(RowError::Unreachable) => SqlState::IO_ERROR,
        Error::Elsewhere { .. } | Error::Moved(_) => return Fault::of_primary(PrimaryFault::NotPrimary, error),
        _ if error.fault() == Class::Caller => SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
        _ => return Fault::of_primary(PrimaryFault::NotPrimary, error),
    };
    lc_sql_types::Error::new(state, error.to_string()).into()
}

pub(crate) fn unreadable(error: MapError) -> Fault {
    let state = match error {
        MapError::NoDatabase | MapError::NotReady | MapError::Behind(_) => {
            return Fault::of_primary(PrimaryFault::NotPrimary, error);
        }
        MapError::Rows(error) => return refused(&error.into()),
        MapError::Replaced => SqlState::SERIALIZATION_FAILURE,
        MapError::TooOld => SqlState::SNAPSHOT_TOO_OLD,
    };
    lc_sql_types::Error::new(state, error.to_string()).into()
}
