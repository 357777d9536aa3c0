//! A request's writes: within the budget on the member, otherwise on a snapshot. The result waits for its acknowledgements.

use bytes::Bytes;
use lc_crdt::RowError;
use lc_db::{AckRequirement, Error, Message, Reply, Txn, WatchStamp};
use lc_journal::Position;
use lc_policy::{Ack, Copies};
use lc_repl::Time;

use super::bucket_rows::{Next, Part};
use super::{Last, Request, Runtime, Wait};
use crate::{Attempts, Dependency, LongWrite, Member, Ticket, Write, Written};

type Run<'a> = dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error> + 'a;
/// `None`: a watched key has changed.
type Outcome = Result<Option<Reply>, Error>;

impl<T> Request<T> {
    /// Sets the acknowledgements that the next write waits for.
    pub fn ack_requirement(&mut self, ack_requirement: AckRequirement) {
        self.ack_requirement = Some(ack_requirement);
    }

    /// Answers [`lc_db::Engine::write_if_unchanged`].
    pub fn write(
        &mut self,
        runtime: &mut impl Runtime<Ticket = T>,
        watched: &[(Bytes, WatchStamp)],
        run: &mut Run<'_>,
    ) -> Outcome {
        self.hold = None;
        if self.is_long {
            self.attempts.expect_long();
        }
        let mut is_retry = false;
        loop {
            let outcome = match runtime.begin_write(is_retry, |runtime| self.begin_write(runtime, watched, run)) {
                Written::Done(outcome, _) => outcome,
                Written::Long(write) => match runtime.blocking(|it| self.write_long(it, write, watched, run)) {
                    Err(error) if error.is_locked() => {
                        is_retry = true;
                        continue;
                    }
                    outcome => outcome,
                },
                Written::Wait(Wait::BucketRows(fetches)) if let Some(rows) = &mut self.bucket => {
                    if let Next::Fail(error) = rows.after(Part::Write, fetches) {
                        return self.wait_if_locked(Err(error));
                    }
                    self.attempts.expect_long();
                    continue;
                }
                Written::Wait(_) => Err(self.wait_for_key()),
            };
            if let Some(rows) = &mut self.bucket {
                rows.after(Part::Write, Vec::new());
            }
            if self.attempts.is_long() && outcome != Err(Error::Later) {
                self.attempts = Attempts::default();
            }
            return outcome;
        }
    }

    /// Calls [`Member::run_write`]. The conditions of a complete write stay in the request.
    #[inline]
    fn begin_write(
        &mut self,
        runtime: &mut impl Runtime<Ticket = T>,
        watched: &[(Bytes, WatchStamp)],
        run: &mut Run<'_>,
    ) -> Written {
        let mut deferred = None;
        let outcome = self.commit(runtime, false, |member, (wall_ms, seed), attempts| {
            match member.run_write(Write::deferrable(wall_ms, seed, attempts).watching(watched), run) {
                Written::Done(outcome, position) => return (outcome, position),
                written => deferred = Some(written),
            }
            (Err(RowError::Locked.into()), None)
        });
        deferred.unwrap_or(Written::Done(outcome, None))
    }

    /// Runs to the end even if the client disconnects meanwhile.
    #[cold]
    fn write_long(
        &mut self,
        runtime: &mut impl Runtime<Ticket = T>,
        mut write: Box<LongWrite>,
        watched: &[(Bytes, WatchStamp)],
        run: &mut Run<'_>,
    ) -> Outcome {
        write.run_parts(run, |write| runtime.commit_part(write));
        let outcome = self
            .commit(runtime, true, |member, (wall_ms, _), _| member.commit_long_write(wall_ms, &mut write, watched));
        runtime.end_long_write(&write);
        if outcome.as_ref().is_err_and(Error::is_locked) {
            self.attempts = write.take_attempts();
        }
        outcome
    }

    /// Appends a write to the journal, or waits for space there.
    fn commit(
        &mut self,
        runtime: &mut impl Runtime<Ticket = T>,
        may_overtake: bool,
        run: impl FnOnce(&mut Member, (u64, u64), &mut Attempts) -> (Outcome, Option<Position>),
    ) -> Outcome {
        let moment = runtime.moment();
        let (outcome, hold) = runtime.commit((self.place, may_overtake), |member, now| {
            self.execute(member, now, |member, attempts| run(member, moment, attempts))
        });
        self.hold = hold;
        if let Err(full @ Error::JournalFull { .. }) = &outcome {
            return Err(self.wait_for_journal(runtime, full));
        }
        outcome
    }

    /// Runs a write. The ticket settles once it is acknowledged, and the writes that it saw are committed.
    fn execute(
        &mut self,
        member: &mut Member,
        now: Time,
        run: impl FnOnce(&mut Member, &mut Attempts) -> (Outcome, Option<Position>),
    ) -> (Outcome, Option<Ticket>) {
        if let Err(error) = member.caught_up() {
            return (Err(error), None);
        }
        member.note_time(now);
        let before = member.last_dot();
        let ((outcome, position), touched) = member.observe(|member| run(member, &mut self.attempts));
        let runs_again = |it: &Error| it.is_locked() || matches!(it, Error::JournalFull { .. });
        if outcome.as_ref().is_err_and(runs_again) {
            return (outcome, None);
        }
        let (required, wrote) = (self.ack_requirement.take(), outcome.is_ok() && member.last_dot() != before);
        self.last = Last {
            delivered: std::mem::take(&mut self.answer).delivered_here(),
            wrote,
            ack: required.as_ref().map_or(Ack::Local, |required| required.ack),
            promised: required.as_ref().map_or(Copies::ONE, |required| required.copies),
            sent_bytes: if wrote { member.last_entry_bytes() as u64 * member.peer_count() as u64 } else { 0 },
        };
        // A retry gets the reply of an earlier write, which must have the copies as well.
        let lacking = required.filter(|it| wrote || outcome.is_ok() && it.has_id && !member.has_copies(it));
        self.write_dependency =
            if Dependency::applies_to(&outcome) { member.dependency_of(&touched) } else { Dependency::default() };
        (self.journal_deadline, self.holds_read, self.durable) = (None, !wrote, self.durable.max(position));
        (outcome, member.hold_reply(now, (self.write_dependency.clone(), before), lacking))
    }

    #[cold]
    fn wait_for_journal(&mut self, runtime: &mut impl Runtime<Ticket = T>, full: &Error) -> Error {
        let now = runtime.now();
        let deadline = *self.journal_deadline.get_or_insert(now + self.journal_wait);
        if runtime.queues_for_journal(now < deadline) {
            return self.suspend(Wait::JournalSpace(deadline));
        }
        self.refused();
        let waited_ms = self.journal_wait.as_millis();
        Error::Unavailable(format!("{full}; the write was not applied after waiting {waited_ms} ms, retry"))
    }

    /// Whether the messages of the last write must go to [`Request::publish_later`].
    pub fn wrote_uncommitted(&self) -> bool {
        !self.write_dependency.is_empty()
    }

    /// Publishes a message of the last write once that write, and everything that it saw, is committed.
    pub fn publish_later(&self, member: &mut Member, message: Message) {
        member.publish_after(&self.write_dependency, vec![message]);
    }
}
