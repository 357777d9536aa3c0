//! A request's writes: within the budget on the member, otherwise on a snapshot. The result waits for its acknowledgements.

use bytes::Bytes;
use lc_db::{AckRequirement, Error, Message, Reply, Txn, WatchStamp};
use lc_journal::Position;
use lc_policy::{Ack, Copies};
use lc_repl::Time;

use super::bucket_rows::{Next, Part};
use super::{Last, Request, Runtime, Wait};
use crate::{Begun, Dependency, Member, Ticket};

type Write<'a> = dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error> + 'a;
/// `None`: a watched key has changed.
type Written = Result<Option<Reply>, Error>;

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
        run: &mut Write<'_>,
    ) -> Written {
        self.hold = None;
        if self.attempts.is_none() && !self.is_long {
            let mut fetches = Vec::new();
            let outcome = self.commit(runtime, false, |member, (wall_ms, seed)| {
                let written = member.within_budget(|member| member.write_if_unchanged(wall_ms, seed, watched, run));
                if written.0.as_ref().is_err_and(Error::is_locked) {
                    fetches = member.take_fetches();
                }
                written
            });
            match self.bucket.as_mut().map_or(Next::Done, |rows| rows.after(Part::Write, fetches)) {
                Next::Done if !outcome.as_ref().is_err_and(Error::is_over_budget) => {
                    return self.wait_if_locked(outcome);
                }
                Next::Done | Next::Snapshot => {}
                Next::Fail(error) => return self.wait_if_locked(Err(error)),
            }
        }
        let outcome = runtime.blocking(|runtime| self.write_long(runtime, watched, run));
        let outcome = self.wait_if_locked(outcome);
        if outcome != Err(Error::Later) {
            self.attempts = None;
        }
        outcome
    }

    /// Runs to the end even if the client disconnects meanwhile.
    #[cold]
    fn write_long(
        &mut self,
        runtime: &mut impl Runtime<Ticket = T>,
        watched: &[(Bytes, WatchStamp)],
        run: &mut Write<'_>,
    ) -> Written {
        loop {
            let (moment, attempts) = (runtime.moment(), self.attempts.get_or_insert_default());
            let mut write = match runtime.take_snapshot(|member| member.begin_long_write(moment, attempts, true)) {
                Begun::Long(write) => write,
                Begun::Wait => return Err(self.wait_for_key()),
                Begun::Refused(error) => return Err(error),
                Begun::Blocking => {
                    return self.commit(runtime, false, |member, (wall_ms, seed)| {
                        member.write_if_unchanged(wall_ms, seed, watched, run)
                    });
                }
            };
            write.run(run);
            while runtime.commit_part(&mut write) {
                write.run(run);
            }
            let outcome = self
                .commit(runtime, true, |member, (wall_ms, _)| member.commit_long_write(wall_ms, &mut write, watched));
            runtime.end_long_write(&write);
            if !outcome.as_ref().is_err_and(Error::is_locked) {
                return outcome;
            }
            self.attempts = Some(Box::new(write.take_attempts()));
        }
    }

    /// Appends a write to the journal, or waits for space there.
    fn commit(
        &mut self,
        runtime: &mut impl Runtime<Ticket = T>,
        may_overtake: bool,
        run: impl FnOnce(&mut Member, (u64, u64)) -> (Written, Option<Position>),
    ) -> Written {
        let moment = runtime.moment();
        let (outcome, hold) = runtime
            .commit((self.place, may_overtake), |member, now| self.execute(member, now, |member| run(member, moment)));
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
        run: impl FnOnce(&mut Member) -> (Written, Option<Position>),
    ) -> (Written, Option<Ticket>) {
        if let Err(error) = member.caught_up() {
            return (Err(error), None);
        }
        member.note_time(now);
        let before = member.last_dot();
        let ((outcome, position), touched) = member.observe(run);
        let runs_again = |it: &Error| it.is_over_budget() || it.is_locked() || matches!(it, Error::JournalFull { .. });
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
