//! Errors of the store, and what a caller can do about them.

use lc_core::Fault;

/// Why the store could not do something.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The engine or the disk under it failed.
    #[error("{doing}: {why}")]
    Engine {
        /// The operation, as a verb phrase.
        doing: &'static str,
        /// The engine's message.
        why: String,
    },
    /// The disk is full. Whether the rows were written does not matter: the same commit can be retried once there is space.
    #[error("{doing}: the disk is full")]
    Full {
        /// The operation, as a verb phrase.
        doing: &'static str,
    },
    /// The system lacked something for the moment, such as file descriptors; the medium is well. As with [`Error::Full`], the same commit is right
    /// again.
    #[error("{doing}: {why}; will retry")]
    Passing {
        /// The operation, as a verb phrase.
        doing: &'static str,
        /// The system's message.
        why: String,
    },
    /// Stored bytes are corrupt. Other rows can still be read.
    #[error("{doing}: the stored data is corrupt ({why})")]
    Corrupt {
        /// The operation, as a verb phrase.
        doing: &'static str,
        /// The engine's message.
        why: String,
    },
    /// The rows are not in memory, and are being fetched. Only within [`without_waiting`](crate::without_waiting).
    #[error("the rows are being fetched from the bucket")]
    Cold,
    /// The rows are in a bucket that has not answered in time.
    #[error("the bucket does not respond; will retry")]
    Unreachable,
    /// A row key that no engine takes; no row of its batch was written.
    #[error("a row key of {bytes} bytes; 1 to {} are allowed", crate::ROW_KEY_BYTES_MAX)]
    KeyLength {
        /// The key's length.
        bytes: usize,
    },
    /// Rows came in the wrong order; none of their batch was written.
    #[error("rows must come in ascending order of their keys, each once")]
    Order,
}

impl Error {
    /// The kind of this error, which tells a caller how to go on.
    pub fn fault(&self) -> Fault {
        match self {
            Error::Full { .. } | Error::Passing { .. } | Error::Cold | Error::Unreachable => Fault::Unavailable,
            Error::Engine { .. } | Error::Corrupt { .. } | Error::KeyLength { .. } | Error::Order => Fault::Stop,
        }
    }
}
