//! Dropping the oldest segments: first a note is written of where the journal begins from now on and which records came before that, then the files
//! are removed. A crash in between leaves files that the next start removes.

use std::sync::Arc;

use lc_env::Disk;

use crate::Position;
use crate::format::{BEGINNING_FILE, Beginning, Highest};

/// A whole segment that can be dropped together with everything before it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Span {
    /// Where its first record begins.
    pub first: Position,
    /// Where its last record ends.
    pub end: Position,
    /// For each replica the highest sequence number of all records before `end`, long dropped ones too.
    pub upto: Arc<Highest>,
}

/// Segments to drop. Run the job on any thread and hand its [`TruncateDone`] back; if it is dropped instead, the journal never truncates again.
#[must_use = "nothing is dropped until it is run and finished"]
pub struct TruncateJob {
    pub(crate) disk: Arc<dyn Disk>,
    /// The position from which on the journal could be read before this job.
    pub(crate) readable_from: u64,
    pub(crate) beginning: Beginning,
    pub(crate) files: Vec<String>,
}

/// The outcome of a [`TruncateJob`], for [`crate::Journal::finish_truncate`].
#[must_use = "the journal has to know"]
pub struct TruncateDone {
    pub(crate) beginning: Beginning,
    /// The position from which on the journal could be read before, if it still can.
    pub(crate) untouched: Option<u64>,
    pub(crate) outcome: Result<(), lc_env::Error>,
}

impl TruncateJob {
    /// Drops the segments, blocking; some directory changes and a small file. An error leaves a journal that is whole, and the next attempt goes on
    /// where this one stopped.
    pub fn run(self) -> TruncateDone {
        let noted = self.note();
        let untouched = noted.is_err().then_some(self.readable_from);
        let outcome = noted.and_then(|()| self.drop_files());
        TruncateDone { beginning: self.beginning, untouched, outcome }
    }

    fn drop_files(&self) -> Result<(), lc_env::Error> {
        remove_all(self.disk.as_ref(), &self.files)?;
        // The next note is written over these zeros. Without them it only needs some space.
        let _ = self.disk.open(DRAFT_FILE).and_then(|draft| draft.preallocate(DRAFT_BYTES));
        Ok(())
    }

    /// Replaces the note. The last truncation left space for the new one, so that a full disk can drop segments, too.
    fn note(&self) -> Result<(), lc_env::Error> {
        let (draft, bytes) = (self.disk.open(DRAFT_FILE)?, self.beginning.encode());
        draft.write_at(0, &bytes)?;
        draft.truncate(bytes.len() as u64)?;
        draft.sync()?;
        self.disk.rename(DRAFT_FILE, BEGINNING_FILE)?;
        self.disk.sync_dir()
    }
}

/// Removes files that nobody needs; some may be gone already.
pub(crate) fn remove_all(disk: &dyn Disk, files: &[String]) -> Result<(), lc_env::Error> {
    for file in files {
        match disk.remove(file) {
            Err(error) if !error.is_missing() => return Err(error),
            _ => {}
        }
    }
    if files.is_empty() { Ok(()) } else { disk.sync_dir() }
}

const DRAFT_FILE: &str = "journal-beginning.draft";
/// Enough for a note of a few hundred replicas.
const DRAFT_BYTES: u64 = 4096;
