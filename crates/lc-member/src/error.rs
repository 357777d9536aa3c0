//! Why a member cannot start or go on.

use lc_core::Fault;
use lc_crdt::RowError;

/// Nearly every one of these stops the node; its data stays as it is.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The disk reported an error.
    #[error("{doing}: {source}")]
    Disk {
        /// The operation that failed.
        doing: &'static str,
        /// The disk's error.
        source: lc_env::Error,
    },
    /// The journal cannot be read or written.
    #[error("journal: {0}")]
    Journal(#[from] lc_journal::Error),
    /// The record store cannot be read or written.
    #[error("record store: {0}")]
    Store(#[from] lc_store::Error),
    /// Data is corrupt, and this node has no other copy of it.
    #[error(
        "{source}: {what} cannot be read, and the data that is missing from it exists only in other regions. Move the \
            data directory away, start the node with an empty one, and reinitialize it with `lightcone region \
            reinitialize-node`. In a single-region cluster, restore a backup"
    )]
    Corrupt {
        /// The part that cannot be read.
        what: &'static str,
        /// The error that reading it gave.
        source: Box<Error>,
    },
    /// Rows do not decode.
    #[error("{0}")]
    Rows(#[from] RowError),
    /// Bytes in this node's own files do not mean what they should.
    #[error("{what} in the data directory: {source}")]
    Malformed {
        /// Which bytes.
        what: &'static str,
        /// How they are wrong.
        source: lc_core::wire::Malformed,
    },
    /// A backup cannot be made into a data directory.
    #[error("{why}")]
    Backup {
        /// Why.
        why: String,
    },
    /// The data directory belongs to another node or cluster.
    #[error(
        "the data directory belongs to {found}, but the configuration says {expected}; use another data_dir or correct node_id and cluster"
    )]
    Identity {
        /// The node and cluster that it belongs to.
        found: String,
        /// The node and cluster that were started.
        expected: String,
    },
    /// Another release wrote the data directory.
    #[error(
        "{file} in the data directory has format {found:?}; this release reads {known}: start the release that wrote it, or restore a backup"
    )]
    Format {
        /// The file that says so.
        file: &'static str,
        /// The format that it names.
        found: String,
        /// The format that this release reads.
        known: u32,
    },
    /// The journal does not have the position up to which the store has applied it.
    #[error("the journal covers positions {first} to {end}, but the record store is at position {applied}")]
    JournalTooShort {
        /// Where the journal begins.
        first: u64,
        /// Where it ends.
        end: u64,
        /// Where the records end.
        applied: u64,
    },
}

impl Error {
    /// The record store does not open. Says what to do if the cause is corruption.
    pub fn of_store(error: lc_store::Error) -> Error {
        Error::from(error).of("the record store")
    }

    /// Says what to do if the cause is corruption of `what`.
    pub(crate) fn of(self, what: &'static str) -> Error {
        let is_corrupt = matches!(
            self,
            Error::JournalTooShort { .. }
                | Error::Journal(lc_journal::Error::Corrupt { .. } | lc_journal::Error::Gap { .. })
                | Error::Store(lc_store::Error::Corrupt { .. })
        );
        if is_corrupt { Error::Corrupt { what, source: Box::new(self) } } else { self }
    }

    /// As [`Error::of`], for an error that does not say whether data is corrupt.
    pub(crate) fn of_rows(self, records: &crate::member::storage::records::Records, what: &'static str) -> Error {
        let is_corrupt = records.table.store().corrupt_reads() > 0;
        if is_corrupt { Error::Corrupt { what, source: Box::new(self) } } else { self }
    }

    /// Whether the disk is full.
    pub fn is_full(&self) -> bool {
        matches!(self, Error::Journal(lc_journal::Error::NoSpace { .. }) | Error::Store(lc_store::Error::Full { .. }))
    }

    /// The kind of this error. A caller waits for space on a full disk, or for another resource that the system lacks; otherwise it can only stop and look.
    pub fn fault(&self) -> Fault {
        match self {
            Error::Journal(lc_journal::Error::NoSpace { .. } | lc_journal::Error::Waits { .. })
            | Error::Store(lc_store::Error::Full { .. } | lc_store::Error::Passing { .. }) => Fault::Unavailable,
            _ => Fault::Stop,
        }
    }
}
