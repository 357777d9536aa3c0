//! The errors of a disk.

use std::io;

use rustix::io::Errno;

/// This crate's result type.
pub type Result<T> = std::result::Result<T, Error>;

/// The reason why a disk operation failed. All errors but [`Error::InUse`], [`Error::Full`] and [`Error::Passing`] (of
/// any operation but a sync) mean that the data can no longer be trusted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The operating system refused.
    #[error("{doing} {file}: {source}")]
    Io {
        /// The operation that failed, as a verb.
        doing: &'static str,
        /// The file or directory.
        file: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// No space left; nothing that was written before is harmed.
    #[error("{doing} {file}: the disk is full")]
    Full {
        /// The operation that failed, as a verb.
        doing: &'static str,
        /// The file.
        file: String,
    },
    /// The operating system lacked something for the moment, such as file descriptors or memory, which other programs may have taken. The
    /// disk is well, and nothing that was written before is harmed.
    #[error("{doing} {file}: {source}; the operation will be retried")]
    Passing {
        /// The operation that failed, as a verb.
        doing: &'static str,
        /// The file or directory.
        file: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Another process works in this directory.
    #[error("{dir} is in use by another process; each node needs its own data directory")]
    InUse {
        /// The directory.
        dir: String,
    },
    /// A handle from before a simulated crash.
    #[error("{file}: this handle is from before the crash")]
    Crashed {
        /// The file of the handle.
        file: String,
    },
}

impl Error {
    pub(crate) fn io(doing: &'static str, file: impl Into<String>, source: io::Error) -> Error {
        let file = file.into();
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Error::Full { doing, file },
            _ if is_passing(&source) => Error::Passing { doing, file, source },
            _ => Error::Io { doing, file, source },
        }
    }

    /// Whether the file does not exist.
    pub fn is_missing(&self) -> bool {
        matches!(self, Error::Io { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }

    /// Whether waiting for free space may help. After a failed sync it never does.
    pub fn is_full(&self) -> bool {
        matches!(self, Error::Full { .. })
    }

    /// Whether the same operation may succeed later, and waiting loses no data. After a failed sync it never does.
    pub fn is_worth_waiting(&self) -> bool {
        matches!(self, Error::Full { .. } | Error::Passing { .. })
    }
}

/// Whether only the operating system failed, and only for the moment: a call was interrupted, or no file descriptor,
/// buffer or memory was left. The device reported no error.
pub fn is_passing(error: &io::Error) -> bool {
    let passing = [Errno::INTR, Errno::AGAIN, Errno::NOMEM, Errno::NOBUFS, Errno::MFILE, Errno::NFILE];
    Errno::from_io_error(error).is_some_and(|errno| passing.contains(&errno))
}

#[cfg(test)]
mod tests {
    use std::io;

    use rustix::io::Errno;

    use super::Error;

    #[test]
    fn what_the_system_lacks_for_a_moment_is_no_broken_disk() {
        let said = |errno: Errno| Error::io("open", "journal", io::Error::from(errno));
        assert!(matches!(said(Errno::MFILE), Error::Passing { .. }) && said(Errno::NFILE).is_worth_waiting());
        assert!(matches!(said(Errno::NOSPC), Error::Full { .. }) && said(Errno::DQUOT).is_worth_waiting());
        for final_one in [Errno::IO, Errno::ROFS, Errno::NOENT, Errno::ACCESS, Errno::STALE] {
            assert!(!said(final_one).is_worth_waiting(), "{final_one}");
        }
    }
}
