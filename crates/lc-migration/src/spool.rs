//! A queue of bytes on disk. It holds the replication stream while a snapshot is copied, because the source disconnects
//! a replica that reads too slowly.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// The file has no name, so it disappears with the process.
pub(super) struct Spool {
    file: File,
    read: u64,
    written: u64,
}

impl Spool {
    pub(super) fn new(file: File) -> Spool {
        Spool { file, read: 0, written: 0 }
    }

    pub(super) fn push(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, self.written).map_err(failure)?;
        self.written += bytes.len() as u64;
        Ok(())
    }

    /// Moves the oldest bytes to the end of a buffer. False if there are none.
    pub(super) fn pop_into(&mut self, buffer: &mut Vec<u8>) -> io::Result<bool> {
        let (start, count) = (buffer.len(), (self.written - self.read).min(READ_BYTES));
        buffer.resize(start + count as usize, 0);
        self.file.read_exact_at(&mut buffer[start..], self.read).map_err(failure)?;
        self.read += count;
        if self.read == self.written && self.written >= READ_BYTES {
            self.file.set_len(0).map_err(failure)?;
            (self.read, self.written) = (0, 0);
        }
        Ok(count > 0)
    }
}

pub(super) fn failure(error: io::Error) -> io::Error {
    super::fatal(format!("the spool file: {error}; choose another directory with --spool"))
}

const READ_BYTES: u64 = 1 << 20;
