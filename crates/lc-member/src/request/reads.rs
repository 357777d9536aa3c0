//! A request's reads: briefly on the shared member, otherwise on a snapshot. The result waits for the writes that it saw.

use std::ops::ControlFlow;

use bytes::Bytes;
use lc_crdt::RowError;
use lc_db::{AckRequirement, Beyond, Error, Reply, Source, View};
use lc_repl::Time;

use super::bucket_rows::{Next, Part};
use super::{Answer, Request, Runtime};
use crate::member::slices::reads::{Deferral, Read, ReadStep, Reader, Reading};
use crate::{CommitState, LongRead, Member, Ticket};

/// A read's outcome, or the snapshot on which it has to run.
type Progress = ControlFlow<Result<Reply, Error>, LongRead>;

impl<T> Request<T> {
    /// Answers [`lc_db::RecordAccess::read`].
    pub fn read(
        &mut self,
        runtime: &mut impl Runtime<Ticket = T>,
        keys: &[&[u8]],
        run: &mut Reading<'_>,
    ) -> Result<Reply, Error> {
        self.hold = None;
        let moment = runtime.moment();
        let brief = self.read_briefly(&runtime.member(), moment, keys, run);
        match brief {
            Some(outcome) if self.read_dependency.is_empty() => self.wait_if_locked(outcome),
            brief => self.read_exclusively(runtime, run, |request, member, now, run| {
                let progress = brief.map_or_else(|| request.read_again(member, moment, keys, run), Progress::Break);
                (progress, request.wait_for_commit(member, now))
            }),
        }
    }

    /// Answers [`lc_db::RecordAccess::read_latest`].
    pub fn read_latest(
        &mut self,
        runtime: &mut impl Runtime<Ticket = T>,
        keys: &[&[u8]],
        ack_requirement: Option<AckRequirement>,
        run: &mut Reading<'_>,
    ) -> Result<Reply, Error> {
        self.hold = None;
        let moment = runtime.moment();
        self.read_exclusively(runtime, run, |request, member, now, run| {
            member.note_time(now);
            let is_leased = member.holds_read_lease(keys);
            if !is_leased && let Err(error) = member.check_latest(keys) {
                return (Progress::Break(Err(error)), None);
            }
            let brief = request.read_briefly(member, moment, keys, run);
            let progress = brief.map_or_else(|| request.read_again(member, moment, keys, run), Progress::Break);
            let Some(lacking) = ack_requirement.filter(|ack| !is_leased && member.lacks_copies(keys, ack)) else {
                return (progress, request.wait_for_commit(member, now));
            };
            request.holds_read = true;
            let seen = (std::mem::take(&mut request.read_dependency), member.last_dot());
            (progress, member.hold_reply(now, seen, Some(lacking)))
        })
    }

    /// Answers [`lc_db::Engine::key_state`].
    pub fn key_state(&mut self, runtime: &mut impl Runtime<Ticket = T>, key: &[u8]) -> Result<u128, Error> {
        self.wait_for_rows(|| runtime.member().fetch_quorum_rows(&[Bytes::copy_from_slice(key)]))?;
        let ((wall_ms, _), is_large) = (runtime.moment(), runtime.member().is_large(key));
        let mut state = 0;
        let run = &mut |view: &View<'_>| view.key_state(key).map(|found| state = found).map(|()| Reply::Nil);
        let snapshot = |member: &mut Member| {
            member.read(wall_ms, 0, &[key], &mut |_| Ok(Reply::Nil)).0.ok()?;
            member.long_read((wall_ms, 0), &[key])
        };
        let outcome = match is_large.then(|| runtime.exclusive(|member, _, _| (snapshot(member), None)).0).flatten() {
            Some(snapshot) => runtime.blocking(|_| snapshot.run(run)),
            None => runtime.member().read(wall_ms, 0, &[key], run).0,
        };
        self.wait_if_locked(outcome.map(|_| state))
    }

    /// Answers [`lc_db::RecordAccess::list_only`].
    pub fn list_only(&mut self, pattern: Option<&[u8]>) {
        self.listed = pattern.map(<[u8]>::to_vec);
    }

    /// Runs a read within its budget, and without waiting for a bucket. `None`: it is long.
    #[inline]
    fn read_briefly(
        &mut self,
        member: &Member,
        moment: (u64, u64),
        keys: &[&[u8]],
        run: &mut Reading<'_>,
    ) -> Option<Result<Reply, Error>> {
        self.last.wrote = false;
        self.read_keys.set(if member.all_plain() { &[] } else { keys });
        let is_plain = matches!(self.answer, Answer::None) && self.last.delivered.is_none();
        if !is_plain && let Some(outcome) = self.read_merged(member, moment, keys, run) {
            return Some(outcome);
        }
        if self.is_long {
            return None;
        }
        let reader = Reader::Client(&mut self.read_dependency);
        let (step, position) = member.run_read(Read { moment, keys, reader, deferral: Deferral::SnapshotOrWait }, run);
        self.durable = self.durable.max(position);
        let (outcome, fetches) = match step {
            ReadStep::Done(outcome) => (Some(outcome), Vec::new()),
            ReadStep::Long => (None, Vec::new()),
            ReadStep::Wait(fetches) => (None, fetches),
        };
        match self.bucket.as_mut().map(|rows| rows.after(Part::Read, fetches)) {
            None | Some(Next::Done | Next::Snapshot) => outcome,
            Some(Next::Fail(error)) => Some(Err(error)),
        }
    }

    /// Takes the answer of other regions, and runs the read over their records if they have sent any.
    #[cold]
    fn read_merged(
        &mut self,
        member: &Member,
        moment: (u64, u64),
        keys: &[&[u8]],
        run: &mut Reading<'_>,
    ) -> Option<Result<Reply, Error>> {
        // The caller unwinds this read, and then takes the answer for which it has waited. Otherwise it would ask again.
        if matches!(self.answer, Answer::Settled(_)) && member.beyond(keys) == Some(Beyond::Uneven) {
            return None;
        }
        let answer = std::mem::take(&mut self.answer);
        let Answer::Merged(merged, delivered) = answer else {
            self.last.delivered = answer.delivered_here();
            return None;
        };
        self.seen = delivered.seen.clone();
        self.last.delivered = Some(Box::new((Source::Quorum(delivered.copies), delivered)));
        self.read_dependency = member.dependency_on(keys);
        let read = Read { moment, keys, reader: Reader::Quorum(&merged), deferral: Deferral::Never };
        let (step, position) = member.run_read(read, run);
        self.durable = self.durable.max(position);
        Some(step.result())
    }

    /// Runs the part of a read that changes the member, and then the part on a snapshot if there is one.
    #[inline(never)]
    fn read_exclusively(
        &mut self,
        runtime: &mut impl Runtime<Ticket = T>,
        run: &mut Reading<'_>,
        begin: impl FnOnce(&mut Self, &mut Member, Time, &mut Reading<'_>) -> (Progress, Option<Ticket>),
    ) -> Result<Reply, Error> {
        let (progress, hold) = runtime.exclusive(|member, now, _| begin(self, member, now, run));
        self.hold = hold;
        self.wait_if_locked(match progress {
            Progress::Break(outcome) => outcome,
            Progress::Continue(snapshot) => runtime.blocking(|_| snapshot.run(run)),
        })
    }

    /// Takes the snapshot for a long read. If the store provides none, it runs the read on the member.
    #[cold]
    fn read_again(
        &mut self,
        member: &mut Member,
        moment: (u64, u64),
        keys: &[&[u8]],
        run: &mut Reading<'_>,
    ) -> Progress {
        if member.snapshots_wait_for_flush() {
            return Progress::Break(Err(RowError::Locked.into()));
        }
        let snapshot = member.long_read(moment, keys);
        let read = Read { moment, keys, reader: Reader::Client(&mut self.read_dependency), deferral: Deferral::Wait };
        let (step, position) =
            member.run_read(read, &mut |view| if snapshot.is_some() { Ok(Reply::Nil) } else { run(view) });
        let outcome = step.result();
        self.durable = self.durable.max(position);
        let Some(snapshot) = snapshot.filter(|_| outcome.is_ok()) else { return Progress::Break(outcome) };
        self.read_dependency.merge(member.dependency_on_tables(keys));
        Progress::Continue(snapshot)
    }

    /// A ticket that settles once the writes that the read saw are committed; `None` if they are.
    fn wait_for_commit(&mut self, member: &mut Member, now: Time) -> Option<Ticket> {
        let mut dependency = std::mem::take(&mut self.read_dependency);
        if let Some(pattern) = self.listed.as_deref().filter(|_| member.state_of(&dependency) == CommitState::Pending) {
            dependency = member.dependency_on_tables(&[pattern]);
        }
        member.wait_for_commit(now, dependency)
    }
}
