//! The replicated log and the vote, in memory and in a journal. One sync covers many appends.

mod record;
mod state;
mod store;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::{Arc, Weak};

use lc_core::Fault;
use lc_env::Disk;
use lc_journal::{Options, Position, SyncDone};
use openraft::storage::IOFlushed;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use crate::type_config::Types;
use crate::watched::Sender;
use crate::{DiskWork, Error};
use state::State;

/// A handle on the log; clones refer to the same log.
#[derive(Clone)]
pub(crate) struct Log {
    shared: Arc<Shared>,
}

struct Shared {
    state: Mutex<State>,
    work: DiskWork,
    /// Signals that records wait for a sync.
    wake: Arc<Notify>,
    progress: Sender<Progress>,
    flusher: Mutex<Option<JoinHandle<()>>>,
}

/// The progress of the disk.
#[derive(Clone, Default)]
struct Progress {
    /// The journal is durable up to this position.
    durable: u64,
    /// Entries up to this index are committed, and that fact is durable.
    committed: Option<u64>,
    stopped: Option<Arc<str>>,
    closed: bool,
}

/// Decodes and encodes a record, for [`crate::fuzzing`].
#[cfg(feature = "fuzzing")]
pub(crate) fn record_again(bytes: &[u8]) -> Option<Vec<u8>> {
    record::Record::decode(bytes).ok().map(|record| record.encode())
}

/// Reads a whole log, for [`crate::fuzzing`].
#[cfg(feature = "fuzzing")]
pub(crate) fn read_whole(disk: Arc<dyn Disk>) -> Result<(), Error> {
    State::open(disk, Options::default()).map(|_| ())
}

impl Log {
    /// Opens the log in `disk`, a directory of its own, and starts the task that syncs it. The task ends with the last handle.
    pub(crate) async fn open(disk: Arc<dyn Disk>, work: DiskWork, segment_bytes: u64) -> Result<Log, Error> {
        // Nothing is read back while the log is in use, and the callers of append bound the bytes that wait.
        let options = Options { segment_bytes, tail_bytes: 0, pending_bytes_max: usize::MAX };
        let is_encrypted = disk.keys().is_some();
        let opened = work.run(move || State::open(disk, options)).await;
        let state = opened.map_err(|error| Error::Stopped { why: error.to_string() })??;
        let committed = state.committed.map(|id| id.index);
        let progress = Progress { durable: state.journal.durable().0, committed, ..Progress::default() };
        let wake = Arc::new(Notify::new());
        let shared = Arc::new(Shared {
            state: Mutex::new(state),
            work,
            wake: Arc::clone(&wake),
            progress: Sender::new(progress),
            flusher: Mutex::new(None),
        });
        *shared.flusher.lock() = Some(tokio::spawn(flush(Arc::downgrade(&shared), wake, is_encrypted)));
        Ok(Log { shared })
    }

    /// Bytes of kept entries.
    pub(crate) fn entry_bytes(&self) -> u64 {
        self.shared.state.lock().entry_bytes
    }

    /// Why the disk stopped, if it did.
    pub(crate) fn stopped(&self) -> Option<String> {
        self.shared.progress.borrow().stopped.as_ref().map(|why| why.to_string())
    }

    /// Returns once a restart would know that `index` is committed; an error if the disk failed.
    pub(crate) async fn committed_is_durable(&self, index: u64) -> io::Result<()> {
        self.wait(|progress| progress.committed >= Some(index)).await
    }

    /// Syncs waiting records and marks a clean end. The log cannot be used afterwards.
    pub(crate) async fn close(&self) {
        self.shared.progress.modify(|progress| progress.closed = true);
        self.shared.wake.notify_one();
        let flusher = self.shared.flusher.lock().take();
        if let Some(flusher) = flusher {
            let _ = flusher.await;
        }
        let shared = Arc::clone(&self.shared);
        let closed = self.shared.work.run(move || shared.state.lock().journal.close_clean()).await;
        if let Ok(Err(error)) = closed {
            tracing::warn!(%error, "the Raft log was not closed cleanly");
        }
    }

    /// Returns once everything appended so far is durable.
    pub(crate) async fn all_durable(&self) -> io::Result<()> {
        let appended = self.shared.state.lock().journal.appended().0;
        self.durable(appended).await
    }

    /// Starts a new segment. Returns the end of the durable records, and an index that no entry in the older segments
    /// exceeds.
    pub(crate) async fn end_segment(&self) -> io::Result<(Position, Option<u64>)> {
        let end = self.change(State::end_segment)?;
        self.all_durable().await?;
        Ok((end, self.shared.state.lock().last().map(|id| id.index)))
    }

    /// Whether the records before `end` are deleted. If not, and the entries up to `last` are purged, begins that.
    pub(crate) fn drop_segments(&self, end: Position, last: u64) -> io::Result<bool> {
        self.change(|state| state.drop_segments(end, last))
    }

    async fn durable(&self, position: u64) -> io::Result<()> {
        self.wait(|progress| progress.durable >= position).await
    }

    async fn wait(&self, enough: impl Fn(&Progress) -> bool) -> io::Result<()> {
        let outcome = |progress: &Progress| match &progress.stopped {
            Some(why) => Some(Err(io::Error::other(why.to_string()))),
            None => enough(progress).then_some(Ok(())),
        };
        let found = self.shared.progress.receiver().find(outcome).await;
        found.unwrap_or_else(|closed| Err(io::Error::other(closed)))
    }

    /// Changes the log, and wakes the task that writes the change to disk.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        let result = change(&mut self.shared.state.lock());
        self.shared.wake.notify_one();
        result
    }
}

impl Shared {
    /// Writes records until none wait.
    async fn flush_all(self: &Arc<Shared>) {
        loop {
            let Some(job) = self.state.lock().journal.begin_sync() else { return };
            let Ok(done) = self.work.run(move || job.run()).await else {
                self.stop("the task that syncs the log panicked");
                return;
            };
            if !self.synced(done) {
                // The disk is full, or the system lacks another resource. The same records are written again later.
                tokio::time::sleep(SPACE_CHECK_INTERVAL).await;
            }
            self.drop_old_segments().await;
            let copied = self.state.lock().copy_under_current_key();
            if let Err(error) = copied {
                tracing::warn!(%error, "cannot encrypt the Raft log with the current key");
            }
        }
    }

    /// Records the outcome of a write; false if the disk could not take it at the moment.
    fn synced(&self, done: SyncDone) -> bool {
        let mut state = self.state.lock();
        match state.journal.finish_sync(done) {
            Ok(durable) => {
                let (callbacks, committed) = state.take_durable(durable.0);
                drop(state);
                self.progress.modify(|progress| {
                    progress.durable = durable.0;
                    progress.committed = progress.committed.max(committed);
                });
                complete(callbacks, || Ok(()));
                true
            }
            Err(error) if error.fault() == Fault::Unavailable => {
                tracing::warn!(%error, "the Raft log is waiting for the disk");
                false
            }
            Err(error) => {
                drop(state);
                self.stop(&error.to_string());
                true
            }
        }
    }

    /// The disk failed: reports an error to all waiting appends.
    fn stop(&self, why: &str) {
        tracing::error!(why, "the Raft log failed");
        let callbacks = self.state.lock().take_all(why);
        self.progress.modify(|progress| progress.stopped = Some(why.into()));
        complete(callbacks, || Err(io::Error::other(why.to_owned())));
    }

    async fn drop_old_segments(self: &Arc<Shared>) {
        let Some(before) = self.state.lock().take_droppable() else { return };
        let shared = Arc::clone(self);
        // Blocks appends for two directory changes per segment, which happens once in many thousand entries.
        let dropped = self.work.run(move || shared.state.lock().journal.truncate_before(before)).await;
        if let Ok(Err(error)) = dropped {
            // An old segment that stays does no harm, and the next truncation removes it too.
            tracing::warn!(%error, "cannot delete the old Raft log yet");
        }
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // The flusher wakes, finds no handle left, and ends.
        self.wake.notify_one();
    }
}

async fn flush(shared: Weak<Shared>, wake: Arc<Notify>, is_encrypted: bool) {
    loop {
        if is_encrypted {
            // Nothing else announces a new data key.
            let _ = tokio::time::timeout(KEY_POLL, wake.notified()).await;
        } else {
            wake.notified().await;
        }
        let Some(shared) = shared.upgrade() else { return };
        shared.flush_all().await;
        let ended = { shared.progress.borrow().closed };
        if ended {
            return;
        }
    }
}

fn complete(callbacks: Vec<IOFlushed<Types>>, outcome: impl Fn() -> io::Result<()>) {
    for callback in callbacks {
        callback.io_completed(outcome());
    }
}

/// Interval between attempts to write to a full disk.
const SPACE_CHECK_INTERVAL: std::time::Duration = std::time::Duration::from_millis(500);
const KEY_POLL: std::time::Duration = std::time::Duration::from_secs(1);
