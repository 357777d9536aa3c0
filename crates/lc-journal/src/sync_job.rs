//! One write and one sync, done without holding the journal.

use std::sync::Arc;

use bytes::Bytes;
use lc_env::Disk;
use lc_env::encryption::Keys;

use crate::encryption::encrypt_write;
use crate::segment::{Failed, Segment};

/// Entries that wait to become durable. Run the job on any thread and hand its [`SyncDone`] back to the journal.
///
/// A job that is dropped instead leaves the journal waiting for ever: nothing becomes durable any more.
#[must_use = "nothing becomes durable until it is run and finished"]
pub struct SyncJob {
    pub(crate) start: u64,
    pub(crate) bytes: Vec<u8>,
    pub(crate) segment: Segment,
    /// Set if the segment is full, so that a new one must be begun first.
    pub(crate) rotate: Option<Arc<dyn Disk>>,
    /// The data keys, and the number of the one that encrypts this write.
    pub(crate) key: Option<(Arc<dyn Keys>, u32)>,
    pub(crate) segment_bytes: u64,
}

/// The outcome of a [`SyncJob`], for [`crate::Journal::finish_sync`].
#[must_use = "nothing is acknowledged until the journal knows"]
pub struct SyncDone {
    pub(crate) start: u64,
    pub(crate) outcome: Outcome,
}

pub(crate) enum Outcome {
    Durable {
        segment: Segment,
        write: Bytes,
        /// The buffer, to be filled again.
        buffer: Vec<u8>,
    },
    /// The job is to be run again, at the same position: no other may come between.
    Again {
        job: SyncJob,
        why: lc_env::Error,
    },
    Failed(lc_env::Error),
}

impl SyncJob {
    /// Bytes that the job writes.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Writes and syncs, blocking; about one device flush. A failed sync is final: nobody knows which bytes are on the disk then. If the disk was full before
    /// the sync, or the system lacked a resource, [`crate::Journal::begin_sync`] gives the job again, which overwrites the bytes that it had left behind.
    pub fn run(mut self) -> SyncDone {
        let start = self.start;
        let plaintext = self.key.as_ref().map(|(keys, key)| {
            let plaintext = Bytes::copy_from_slice(&self.bytes);
            encrypt_write(keys.new_cipher(*key).as_ref(), start, &mut self.bytes);
            plaintext
        });
        let outcome = match self.write() {
            Ok(segment) if self.bytes.capacity() > SPARE_BYTES_MAX => {
                Outcome::Durable { segment, write: plaintext.unwrap_or_else(|| self.bytes.into()), buffer: Vec::new() }
            }
            Ok(segment) => {
                let write = plaintext.unwrap_or_else(|| Bytes::copy_from_slice(&self.bytes));
                self.bytes.clear();
                Outcome::Durable { segment, write, buffer: self.bytes }
            }
            Err(Failed::ForNow(why)) => {
                plaintext.inspect(|plaintext| self.bytes.copy_from_slice(plaintext));
                Outcome::Again { job: self, why }
            }
            Err(Failed::ForGood(error)) => Outcome::Failed(error),
        };
        SyncDone { start, outcome }
    }

    fn write(&mut self) -> Result<Segment, Failed> {
        if let Some(disk) = &self.rotate {
            // Gives back the zeros that were never used; if a crash comes first, recovery knows zeros.
            self.segment.file().truncate(self.segment.offset(self.start))?;
            self.segment = Segment::create(disk.as_ref(), self.start)?;
            self.rotate = None;
        }
        self.make_space()?;
        let segment = &mut self.segment;
        segment.file().write_at(segment.offset(self.start), &self.bytes)?;
        segment.file().sync().map_err(Failed::ForGood)?;
        segment.end = self.start + self.bytes.len() as u64;
        segment.file_bytes = segment.file_bytes.max(segment.offset(segment.end));
        Ok(self.segment.clone())
    }

    /// Keeps zeros written ahead of the records: a sync that changes no metadata costs about half of a sync that does.
    fn make_space(&mut self) -> Result<(), Failed> {
        let segment = &mut self.segment;
        let needed = segment.offset(self.start) + self.bytes.len() as u64;
        if needed <= segment.file_bytes {
            return Ok(());
        }
        // A large write waits for its own bytes; writing as many zeros first would cost more than the metadata does.
        if self.bytes.len() >= LARGE_WRITE_BYTES {
            return Ok(());
        }
        let space = (needed + SPACE_STEP_BYTES).min(segment.offset(segment.first + self.segment_bytes)).max(needed);
        match segment.file().preallocate(space) {
            Ok(()) => segment.file_bytes = space,
            // The last bytes of a disk are for records, not for zeros.
            Err(error) if error.is_full() => segment.file_bytes = segment.file().len()?,
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}

/// A larger buffer is not filled again, so its bytes need no copy.
const SPARE_BYTES_MAX: usize = 4 << 20;

/// One sync in about four thousand entries of 250 bytes also writes these zeros, about a millisecond.
const SPACE_STEP_BYTES: u64 = 1024 * 1024;
/// A write from this size on, of about five hundred entries of 250 bytes, gets no zeros ahead.
const LARGE_WRITE_BYTES: usize = 128 * 1024;
