//! Reads and writes of records for admin requests and background tasks. If the rows are in a bucket, or a long
//! write has locked them, they block on the driver's wait without the node's lock, and run again.

use std::time::Duration;

use lc_crdt::RowError;
use lc_db::{Caller, Error, Operation, Reply, Txn};
use lc_journal::Position;
use lc_member::{Attempts, Member, Wait, Write, Written};

use super::connection::wait_for_rows;
use crate::Node;
use crate::blocking::block_on;

impl Node {
    /// Runs `read`, which may be repeated. After a timeout its last, failed result is returned.
    pub(crate) fn read_records<T: Outcome>(&self, mut read: impl FnMut(&Member) -> T) -> T {
        self.until_available(|| match lc_store::without_waiting(|| read(&self.member.read())) {
            (outcome, fetches) if !fetches.is_empty() => (outcome, Some(Wait::BucketRows(fetches))),
            (outcome, _) if outcome.is_locked() => (outcome, Some(Wait::LockedKey)),
            (outcome, _) => (outcome, None),
        })
    }

    /// The same for maintenance writes of any size, which wait for no other node. The position must be durable before
    /// the outcome is reported.
    pub(crate) fn write_records(
        &self,
        caller: Caller,
        operation: Operation<'_>,
        mut run: impl FnMut(&mut Txn<'_>) -> Result<Reply, Error>,
    ) -> Result<(Reply, Option<Position>), Error> {
        let mut attempts = Attempts::default();
        self.retry_write(caller, operation, || {
            let write = Write::deferrable(self.wall_ms(), self.seed(), &mut attempts);
            let written = self.member.write().run_write(write, &mut run);
            let Written::Long(mut write) = written else { return written };
            crate::run_blocking(|| write.run_parts(&mut run, |write| self.commit_part(write)));
            let mut member = self.member.write();
            let written = member.finish_long_write(self.wall_ms(), &mut write);
            self.release_after_slice(member);
            attempts = write.take_attempts();
            written
        })
    }

    /// Checks and audits a maintenance write, and repeats it for as long as it has to wait.
    pub(crate) fn retry_write(
        &self,
        mut caller: Caller,
        operation: Operation<'_>,
        mut write: impl FnMut() -> Written,
    ) -> Result<(Reply, Option<Position>), Error> {
        let outcome = caller.maintain(self, operation, || {
            let (outcome, position) = self.until_available(|| match write() {
                Written::Wait(wait @ Wait::BucketRows(_)) => ((Err(RowError::Cold.into()), None), Some(wait)),
                Written::Wait(wait) => ((Err(RowError::Locked.into()), None), Some(wait)),
                written => (written.result_and_position(), None),
            });
            Ok((outcome?, position))
        });
        self.audit.collect(&mut caller);
        outcome
    }

    /// One step of [`Member::census`], which visits each row once.
    pub(crate) fn census_step(
        &self,
        with_elements: bool,
        from: Option<&[u8]>,
        visit: &mut dyn FnMut(&[u8], usize, bool),
    ) -> Result<Option<Vec<u8>>, lc_member::Error> {
        if self.config.bucket.is_some() {
            self.read_records(|member| member.census(self.wall_ms(), with_elements, from, &mut |_, _, _| {}))?;
        }
        self.member.read().census(self.wall_ms(), with_elements, from, visit)
    }

    fn until_available<T>(&self, mut run: impl FnMut() -> (T, Option<Wait>)) -> T {
        let mut began = None;
        loop {
            let mut unlocked = self.slices.unlocked.subscribe();
            let (outcome, wait) = run();
            let Some(mut wait) = wait else { return outcome };
            let (now, is_fetch) = (self.now(), matches!(wait, Wait::BucketRows(_)));
            let deadline = *began.get_or_insert(now) + if is_fetch { FETCH_TIMEOUT } else { LOCK_TIMEOUT };
            if now >= deadline || self.is_stopping() {
                return outcome;
            }
            let until = if is_fetch { deadline } else { now + UNLOCK_WAIT_MAX };
            block_on(wait_for_rows(&mut wait, Some(&mut unlocked)), || until.saturating_sub(self.now()));
        }
    }
}

/// The result of an access to records.
pub(crate) trait Outcome {
    /// Whether the access has met a locked key, and has changed nothing.
    fn is_locked(&self) -> bool;
}

impl<T> Outcome for Result<T, Error> {
    fn is_locked(&self) -> bool {
        self.as_ref().is_err_and(Error::is_locked)
    }
}

impl<T> Outcome for Result<T, lc_member::Error> {
    fn is_locked(&self) -> bool {
        matches!(self, Err(lc_member::Error::Rows(error)) if error.is_locked())
    }
}

/// A result with the position that must be durable.
impl<T: Outcome, P> Outcome for (T, P) {
    fn is_locked(&self) -> bool {
        self.0.is_locked()
    }
}

const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
/// Nothing signals the node's stop, or the end of a flush that a snapshot waits for.
const UNLOCK_WAIT_MAX: Duration = Duration::from_millis(500);
