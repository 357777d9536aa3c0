//! A connection's writes that exceed their budget, and its commands that meet a locked key.

use std::time::Duration;

use bytes::Bytes;
use lc_db::{Error, Reply, Txn, WatchStamp};
use lc_member::{Attempts, Begun};
use tokio::sync::watch;

use super::{Connection, Next, Part};

/// The state of the current command between its executions.
#[derive(Default)]
pub(super) struct LongCommand {
    /// Set once the command is known to be a long write.
    attempts: Option<Box<Attempts>>,
    /// Whether it has so many words that a first attempt under the lock would be wasted.
    has_many_words: bool,
    /// Set while it waits for keys to be unlocked.
    unlocked: Option<watch::Receiver<()>>,
}

impl LongCommand {
    #[inline]
    pub(super) fn note_words(&mut self, count: usize) {
        self.has_many_words = count > SHORT_WORDS_MAX;
    }

    #[inline]
    pub(super) fn has_many_words(&self) -> bool {
        self.has_many_words
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.unlocked.is_some()
    }

    /// Returns once the command should be executed again. If the future is dropped, the next call goes on waiting.
    pub(super) async fn wait(&mut self) {
        if let Some(unlocked) = &mut self.unlocked {
            // A long write also waits for flushes and for room in the backlog, which nothing signals.
            let _ = tokio::time::timeout(RETRY_AFTER, unlocked.changed()).await;
        }
        self.unlocked = None;
    }
}

type Write<'a> = dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error> + 'a;

impl Connection {
    /// Runs a write under the node's lock, or on a snapshot if it turns out to be long.
    pub(super) fn write_of_any_length(
        &mut self,
        watched: &[(Bytes, WatchStamp)],
        run: &mut Write<'_>,
    ) -> Result<Option<Reply>, Error> {
        if self.long.attempts.is_none() && !self.long.has_many_words {
            let mut fetches = Vec::new();
            let outcome = self.decide(|member, wall_ms, seed| {
                let written = member.within_budget(|member| member.write_if_unchanged(wall_ms, seed, watched, run));
                if written.0.as_ref().is_err_and(Error::is_locked) {
                    fetches = member.take_fetches();
                }
                written
            });
            match self.cold.after(Part::Write, fetches) {
                Next::Done if !outcome.as_ref().is_err_and(Error::is_over_budget) => {
                    return self.wait_if_locked(outcome);
                }
                Next::Done | Next::Snapshot => {}
                Next::Fail(error) => {
                    // The next write must not inherit this one's requirements.
                    self.request.waits_for_key();
                    self.slot = None;
                    return self.wait_if_locked(Err(error));
                }
            }
        }
        let outcome = crate::run_blocking(|| self.write_long(watched, run));
        let outcome = self.wait_if_locked(outcome);
        if outcome != Err(Error::Later) {
            self.long.attempts = None;
        }
        outcome
    }

    /// Makes a command that has met a locked key wait, and run again.
    #[inline]
    pub(super) fn wait_if_locked<T>(&mut self, outcome: Result<T, Error>) -> Result<T, Error> {
        if outcome.as_ref().is_err_and(Error::is_locked) { Err(self.wait_for_unlock()) } else { outcome }
    }

    #[cold]
    fn wait_for_unlock(&mut self) -> Error {
        (self.hold, self.slot) = (None, None);
        self.request.waits_for_key();
        if self.cold.is_waiting() {
            return Error::Later;
        }
        let mut unlocked = self.node.slices.unlocked.subscribe();
        let member = self.node.member.read();
        if !member.has_locked_keys() && !member.snapshots_wait_for_flush() && self.long.attempts.is_none() {
            // The key was unlocked before the subscription.
            unlocked.mark_changed();
        }
        self.long.unlocked = Some(unlocked);
        Error::Later
    }

    /// Runs to the end even if the client disconnects meanwhile.
    #[cold]
    fn write_long(&mut self, watched: &[(Bytes, WatchStamp)], run: &mut Write<'_>) -> Result<Option<Reply>, Error> {
        let node = self.node.clone();
        // Dropped before the lock is taken, because giving up a wait takes the lock too. Other writers must not queue
        // behind this one for room in the journal.
        (self.hold, self.slot) = (None, None);
        loop {
            let attempts = self.long.attempts.get_or_insert_default();
            let begun = node.member.write().begin_long_write((node.wall_ms(), node.seed()), attempts, true);
            let mut write = match begun {
                Begun::Long(write) => write,
                Begun::Wait => return Err(self.wait_for_unlock()),
                Begun::Refused(error) => return Err(error),
                Begun::Blocking => {
                    return self.decide(|member, wall_ms, seed| member.write_if_unchanged(wall_ms, seed, watched, run));
                }
            };
            write.run(run);
            while node.commit_part(&mut write) {
                write.run(run);
            }
            let outcome = self.decide_now(|member, wall_ms, _| member.commit_long_write(wall_ms, &mut write, watched));
            let mut member = node.member.write();
            member.end_long_write(&write);
            node.release_after_slice(member);
            if !outcome.as_ref().is_err_and(Error::is_locked) {
                return outcome;
            }
            self.long.attempts = Some(Box::new(write.take_attempts()));
        }
    }
}

const SHORT_WORDS_MAX: usize = 32_768;
const RETRY_AFTER: Duration = Duration::from_millis(100);
