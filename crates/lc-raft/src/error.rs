//! Errors of a group.

use lc_core::Fault;

/// The reason why a group did not carry out a request.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Settings that contradict each other.
    #[error("invalid Raft settings: {why}")]
    Settings {
        /// The contradiction.
        why: String,
    },
    /// No leader was found. Nothing was proposed.
    #[error("no leader known after {waited_ms} ms; nothing was proposed")]
    NoLeader {
        /// The time waited.
        waited_ms: u64,
    },
    /// The leader does not reach a majority. Nothing was proposed.
    #[error("no majority of members responded within {waited_ms} ms; nothing was proposed")]
    NoQuorum {
        /// The time waited.
        waited_ms: u64,
    },
    /// The request was proposed, but it is unknown whether it was or will be committed. Read before trying again.
    #[error("the leader was lost or did not confirm within {waited_ms} ms; the change may still be committed")]
    OutcomeUnknown {
        /// The time waited.
        waited_ms: u64,
    },
    /// The command is larger than the bound.
    #[error("a command has {bytes} bytes; the limit is {bytes_max}")]
    TooLarge {
        /// The command's size.
        bytes: usize,
        /// The bound.
        bytes_max: usize,
    },
    /// Too many proposals wait for a decision, or the log could not be shortened.
    #[error("the Raft group is full: {why}")]
    Full {
        /// The bound that was reached.
        why: String,
    },
    /// The group will not carry out this request, now or later.
    #[error("refused by the Raft group: {why}")]
    Refused {
        /// The reason.
        why: String,
    },
    /// The group stopped on this member, on purpose or because its disk failed. The member has to be restarted.
    #[error("the Raft group stopped on this node: {why}")]
    Stopped {
        /// The cause.
        why: String,
    },
    /// The disk failed while starting.
    #[error(transparent)]
    Disk(#[from] lc_env::Error),
    /// The log cannot be opened.
    #[error("Raft log (files named raft-…): {0}")]
    Journal(#[from] lc_journal::Error),
    /// The bytes on disk are corrupt.
    #[error("corrupt: {what}")]
    Corrupt {
        /// The expected content.
        what: String,
    },
}

impl Error {
    /// The caller's options.
    pub fn fault(&self) -> Fault {
        match self {
            Error::Full { .. } => Fault::Retry,
            Error::NoLeader { .. } | Error::NoQuorum { .. } | Error::OutcomeUnknown { .. } => Fault::Unavailable,
            Error::TooLarge { .. } | Error::Refused { .. } | Error::Settings { .. } => Fault::Caller,
            Error::Stopped { .. } | Error::Disk(_) | Error::Journal(_) | Error::Corrupt { .. } => Fault::Stop,
        }
    }
}
