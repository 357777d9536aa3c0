//! The entry point of every write on this node: of clients, other nodes, admin requests and background passes.

use bytes::Bytes;
use lc_core::{Dot, Hlc, HlcClock};
use lc_crdt::{Entry, RowError, Stamp};
use lc_db::{Error, Reply, Txn, WatchStamp};
use lc_journal::Position;
use lc_store::RowFetch;

use super::long_write::{Attempts, LongWrite};
use crate::{Dependency, Member, Wait};

pub(super) type Run<'a> = dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error> + 'a;

/// The conditions under which [`Member::run_write`] runs a write.
pub struct Write<'a> {
    wall_ms: u64,
    seed: u64,
    deferral: Deferral<'a>,
    watched: &'a [(Bytes, WatchStamp)],
    /// False for commands that only read.
    pub(crate) takes_locks: bool,
    /// Gives the timestamp, except on a snapshot.
    pub(crate) stamp: fn(&mut HlcClock, u64) -> Hlc,
}

enum Deferral<'a> {
    SnapshotOrWait(&'a mut Attempts),
    Wait,
    Never,
}

impl<'a> Write<'a> {
    /// A write of any size. It continues on a snapshot if it exceeds the budget. Each retry gets the same `attempts`.
    #[inline]
    pub fn deferrable(wall_ms: u64, seed: u64, attempts: &'a mut Attempts) -> Write<'a> {
        Write { deferral: Deferral::SnapshotOrWait(attempts), ..Write::immediate(wall_ms, seed) }
    }

    /// A write of one entry whose caller has limited its work, and can repeat it once rows have come from a bucket.
    pub fn bounded(wall_ms: u64, seed: u64) -> Write<'a> {
        Write { deferral: Deferral::Wait, ..Write::immediate(wall_ms, seed) }
    }

    /// A write that must not be deferred. It holds the member to its end, even while rows come from a bucket.
    #[inline]
    pub fn immediate(wall_ms: u64, seed: u64) -> Write<'a> {
        Write { wall_ms, seed, deferral: Deferral::Never, watched: &[], takes_locks: true, stamp: HlcClock::next }
    }

    /// Nothing is written if one of these keys has changed.
    #[inline]
    pub fn watching(self, watched: &'a [(Bytes, WatchStamp)]) -> Write<'a> {
        Write { watched, ..self }
    }
}

/// How far a write has come.
#[must_use = "a long write keeps its keys locked until it is ended"]
pub enum Written {
    /// Its reply, or `None` if a watched key has changed. The position must be durable before the reply is sent.
    Done(Result<Option<Reply>, Error>, Option<Position>),
    /// It has to run on this snapshot, without the member.
    Long(Box<LongWrite>),
    /// It has changed nothing, and can run again after this wait.
    Wait(Wait),
}

impl Written {
    /// The outcome for a caller that does not wait. Panics for a snapshot, which only [`Write::deferrable`] gets.
    pub fn result(self) -> Result<Reply, Error> {
        match self {
            Written::Done(outcome, _) => outcome.map(|reply| reply.unwrap_or(Reply::NilArray)),
            Written::Long(_) => unreachable!("the caller of a deferrable write runs its snapshot"),
            Written::Wait(Wait::BucketRows(_)) => Err(RowError::Cold.into()),
            Written::Wait(_) => Err(RowError::Locked.into()),
        }
    }

    /// Like [`Written::result`], with the position that must be durable.
    pub fn result_and_position(self) -> (Result<Reply, Error>, Option<Position>) {
        let position = if let Written::Done(_, position) = self { position } else { None };
        (self.result(), position)
    }
}

impl Member {
    /// Runs a write, takes a snapshot for it, or says what it has to wait for.
    pub fn run_write(&mut self, mut write: Write<'_>, run: &mut Run<'_>) -> Written {
        // A command that chooses not to write has still read rows. Waiting for all rows is simpler than knowing which.
        let (seen, mut fetches) = (self.write_path.unsynced.wait_for(&[]), Vec::new());
        if !write.watched.is_empty() && !self.observe_watched(write.wall_ms, write.watched) {
            return Written::Done(Ok(None), seen);
        }
        let outcome = match &write.deferral {
            Deferral::SnapshotOrWait(attempts) if attempts.is_long() => Err(RowError::OverBudget.into()),
            Deferral::SnapshotOrWait(_) => self.within_budget(&write, &mut fetches, run),
            Deferral::Wait => self.execute_entry(&write, Some(&mut fetches), run),
            Deferral::Never => self.execute_parts(&write, run),
        };
        match outcome {
            Ok((reply, end)) => Written::Done(Ok(Some(reply)), end.or(seen)),
            Err(error)
                if error.is_over_budget()
                    && let Deferral::SnapshotOrWait(attempts) = &mut write.deferral =>
            {
                attempts.expect_long();
                let mut begun = self.begin_long_write((write.wall_ms, write.seed), attempts, write.takes_locks);
                if begun.is_none() {
                    let run_blocking = self.settings.run_blocking;
                    run_blocking(&mut || {
                        begun = Some(self.run_write(Write { deferral: Deferral::Never, ..write }, run))
                    });
                }
                begun.expect("run_blocking calls its argument")
            }
            Err(error) if error.is_locked() && fetches.is_empty() => Written::Wait(Wait::LockedKey),
            Err(error) if error.is_locked() => Written::Wait(Wait::BucketRows(fetches)),
            Err(error) => {
                // An error such as WRONGTYPE says something about the rows too.
                let outcome = Err(error);
                let seen = seen.filter(|_| Dependency::applies_to(&outcome));
                Written::Done(outcome, seen)
            }
        }
    }

    /// The reply that a write would have if it stays within the budget. Its changes are undone.
    pub fn dry_run(&mut self, wall_ms: u64, run: &mut Run<'_>) -> Result<Reply, Error> {
        let mut reply = Reply::Nil;
        let undone = self.within_budget(&Write::bounded(wall_ms, 0), &mut Vec::new(), &mut |txn| {
            reply = run(txn)?;
            Err(Error::Later)
        });
        undone.err().filter(|error| *error != Error::Later).map_or(Ok(reply), Err)
    }

    /// Whether these keys are unchanged. The reply depends on them either way.
    pub(super) fn observe_watched(&self, wall_ms: u64, watched: &[(Bytes, WatchStamp)]) -> bool {
        self.records.note_touched(|touched, tables| watched.iter().for_each(|(key, _)| touched.key(tables, key)));
        self.is_unchanged(wall_ms, watched)
    }

    /// A write that exceeds the budget, or needs several entries, is undone and fails with [`RowError::OverBudget`].
    #[inline]
    fn within_budget(
        &mut self,
        write: &Write<'_>,
        fetches: &mut Vec<RowFetch>,
        run: &mut Run<'_>,
    ) -> Result<(Reply, Option<Position>), Error> {
        let Some(slices) = self.settings.slices else { return self.execute_parts(write, run) };
        self.records.budget.set(Some(slices.write_budget));
        let outcome = self.execute_entry(write, Some(fetches), run);
        self.records.budget.set(None);
        outcome
    }

    /// Executes all entries of a write, with nothing between them.
    fn execute_parts(&mut self, write: &Write<'_>, run: &mut Run<'_>) -> Result<(Reply, Option<Position>), Error> {
        loop {
            let mut next = None;
            let outcome = self.execute_entry(write, None, &mut |txn| run(txn).inspect(|_| next = txn.next_part()));
            let part = std::mem::replace(&mut self.write_path.part, next.filter(|_| outcome.is_ok()));
            if self.write_path.part.is_none() {
                return match outcome {
                    // After a locked key the command runs again from its start.
                    Err(error) if part.is_some() && !error.is_locked() => Err(LongWrite::interrupted(&error)),
                    outcome => outcome,
                };
            }
        }
    }

    /// Executes one entry. With `fetches`, the write may be deferred: it does not wait for a bucket, and must be
    /// complete with this entry.
    fn execute_entry(
        &mut self,
        write: &Write<'_>,
        mut fetches: Option<&mut Vec<RowFetch>>,
        run: &mut Run<'_>,
    ) -> Result<(Reply, Option<Position>), Error> {
        self.check_may_write()?;
        let dot = Dot::new(self.me, self.write_path.next_seq);
        let wall_ms = self.clocks.right(write.wall_ms);
        let hlc = (write.stamp)(&mut self.write_path.clock, wall_ms);
        let even = self.state_transfer.is_even();
        let mut deps = self.of_others(self.replicator.applied());
        for attempt in 0.. {
            self.records.begin();
            self.records.set_writer(self.has_exact_rows().then_some(dot));
            let stamp = Stamp { dot, hlc, deps: &deps };
            let part = self.write_path.part;
            let must_not_wait = self.records.is_remote && fetches.is_some();
            let stores_events = self.exchange.notifier.stores_events(&self.settings, &self.tables);
            let has_notices = stores_events || self.exchange.notifier.notices().tell_anything();
            let checks_sources = part.is_none() && self.commits.has_unguarded_writes();
            let txn =
                Txn::new(&mut self.records, stamp, wall_ms, write.seed).under(&self.tables).with_events(has_notices);
            let mut txn = txn.in_region(&self.settings.region).with_quotas(self.passes.quotas.context()).resume(part);
            if checks_sources {
                txn.record_key_uses();
            }
            let (mut outcome, started) = lc_store::without_waiting_if(must_not_wait, || run(&mut txn));
            if !started.is_empty()
                && let Some(fetches) = &mut fetches
            {
                (outcome, **fetches) = (Err(RowError::Cold.into()), started);
            }
            if stores_events && outcome.is_ok() {
                txn.store_events();
            }
            let (next, events, uses, ops) = (txn.next_part(), txn.take_events(), txn.take_key_uses(), txn.into_ops());
            let is_over_budget =
                self.records.budget.is_exceeded() || next.is_some() && fetches.is_some() && outcome.is_ok();
            let outcome = if is_over_budget { Err(RowError::OverBudget.into()) } else { outcome };
            // The member's own reads of rows are not part of the command's work.
            self.records.budget.set(None);
            let reply = outcome.inspect_err(|_| self.records.undo())?;
            if ops.is_empty() {
                self.records.keep();
                return Ok((reply, None));
            }
            // The claim depends on the keys that the write touches, and these are only known once it is executed.
            let claims = (!even).then(|| self.state_transfer.claims(&self.replicator, self.me));
            if let Some(claim) = claims.and_then(|claims| claims.instead_of(&deps, &ops, attempt)) {
                self.records.undo();
                deps = claim;
                continue;
            }
            let checked = self.check_ops(&ops);
            let checked =
                checked.and_then(|()| self.upkeep.space.check_space_for(&mut self.counters, &ops, (part, next)));
            let checked = checked.and_then(|()| uses.map_or(Ok(()), |uses| self.check_sources(&ops, &uses)));
            if let Err(error) = checked.and_then(|()| self.slices.check_write_locks(None, &ops)) {
                self.records.undo();
                return Err(error);
            }
            let entry = Entry { dot, prev_seq: self.write_path.last_seq, hlc, deps, ops };
            self.exchange.notifier.events = events;
            let appended = self.append_own(&entry);
            self.exchange.notifier.events = None;
            return appended.map(|end| (reply, Some(end)));
        }
        unreachable!("the last attempt claims the least of all and is kept")
    }
}
