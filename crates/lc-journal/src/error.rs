//! Errors of the journal, and what a caller can do about them.

use lc_core::Fault;

use crate::Position;

/// Why the journal could not do something.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The disk failed while opening, reading or truncating.
    #[error(transparent)]
    Disk(#[from] lc_env::Error),
    /// Bytes that were durable are not what was written.
    #[error("journal segment {file}: corrupt data at offset {offset}")]
    Corrupt {
        /// The segment's file.
        file: String,
        /// Byte offset in the file.
        offset: u64,
    },
    /// A segment is missing between two others, or the journal does not begin where it should.
    #[error(
        "journal segment {file} begins at {found}, expected {expected}; a segment is missing or belongs to another \
        journal"
    )]
    Gap {
        /// The segment's file.
        file: String,
        /// The position that it begins at.
        found: Position,
        /// The position that the segment before it ends at.
        expected: Position,
    },
    /// A segment in a format of another release.
    #[error("journal segment {file} has format {version}; this release reads format 1")]
    Version {
        /// The segment's file.
        file: String,
        /// The format that the segment says it has.
        version: u32,
    },
    /// Too much waits to become durable; sync first.
    #[error("{pending_bytes_max} bytes are already waiting for the journal's disk")]
    Full {
        /// The bound, in bytes.
        pending_bytes_max: usize,
    },
    /// The payload is larger than an entry may be.
    #[error("an entry of {bytes} bytes; at most {bytes_max} are allowed")]
    TooLarge {
        /// The entry's size.
        bytes: usize,
        /// The bound.
        bytes_max: usize,
    },
    /// An earlier write or sync failed. The entries in it may be lost, and nothing can be appended until the node restarts.
    #[error("the journal stopped: {why}")]
    Stopped {
        /// The error of that write or sync.
        why: String,
    },
    /// The disk is full. Nothing is lost or done: the next [`crate::SyncJob`] tries to write the waiting entries again.
    #[error("no disk space for the journal: {why}")]
    NoSpace {
        /// The disk's error.
        why: String,
    },
    /// The system lacked a resource for the moment, such as file descriptors; the disk is well. As with [`Error::NoSpace`], nothing is lost or
    /// done.
    #[error("the journal is temporarily blocked: {why}")]
    Waits {
        /// The system's error.
        why: String,
    },
    /// The position was truncated away.
    #[error("journal position {asked} has been truncated; the journal begins at {first}")]
    Gone {
        /// The position that was asked for.
        asked: Position,
        /// Where the journal begins.
        first: Position,
    },
    /// The position is not one where a record begins, or not durable yet.
    #[error("journal position {asked} is not the start of a durable record")]
    NotARecord {
        /// The position that was asked for.
        asked: Position,
    },
    /// A job is still out: it has not come back to the journal.
    #[error("a sync or a truncation of the journal is in progress")]
    Busy,
}

impl Error {
    /// The kind of this error, which tells a caller how to go on.
    pub fn fault(&self) -> Fault {
        match self {
            Error::Full { .. } | Error::Busy => Fault::Retry,
            Error::TooLarge { .. } => Fault::Caller,
            Error::Gone { .. } | Error::NoSpace { .. } | Error::Waits { .. } => Fault::Unavailable,
            Error::Disk(error) if error.is_worth_waiting() => Fault::Unavailable,
            Error::Disk(_)
            | Error::Corrupt { .. }
            | Error::Gap { .. }
            | Error::Version { .. }
            | Error::Stopped { .. }
            | Error::NotARecord { .. } => Fault::Stop,
        }
    }
}
