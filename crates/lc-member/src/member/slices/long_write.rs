//! A write that runs on a snapshot, without the member.
//!
//! ```text
//! run_write ─► run ─► commit_part ─► run ─► ... ─► commit_long_write ─► end_long_write
//! ```
//!
//! The entry has the timestamp and the dependencies of the snapshot, so entries that arrive meanwhile are concurrent
//! with it. Local writes continue, so it gets its sequence number only when it is committed.

use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Dot, Fault, Hlc, VersionVector};
use lc_crdt::{ElementReset, Entry, Op, Reset, RowError, Rows, Stamp};
use lc_db::{AttemptId, Error, Part, Reply, Txn, WatchStamp};
use lc_journal::Position;
use lc_policy::Tables;
use lc_repl::Time;

use super::backlog::Applied;
use super::encoded_ops::EncodedOps;
use super::key_set::{EntryKeys, KeySet, Keys, sample_ops};
use super::overlay::Overlay;
use crate::member::Member;
use crate::member::erasure::check_not_erasing;
use crate::member::state_transfer::claims::Claims;
use crate::{Outlines, Wait, Written};

/// A long write between [`Member::run_write`] and [`Member::end_long_write`].
#[must_use = "its keys stay locked until it is ended"]
pub struct LongWrite {
    id: u64,
    takes_locks: bool,
    stores_events: bool,
    rows: Overlay,
    tables: Arc<Tables>,
    outlines: Arc<Outlines>,
    region: String,
    quotas: Arc<lc_db::quotas::QuotaContext>,
    /// The dot under which it runs. Its ops are renumbered when they are committed.
    dot: Dot,
    hlc: Hlc,
    deps: VersionVector,
    /// Set if the snapshot was taken during a state transfer, when the dependencies depend on the keys.
    claims: Option<Claims<'static>>,
    /// The transaction over several primaries whose locks it needs.
    pub(crate) attempt: Option<AttemptId>,
    now_ms: u64,
    seed: u64,
    /// `Records::misses` at the snapshot.
    misses: u64,
    /// The part that runs or has run last; `None`: the first.
    part: Option<Part>,
    outcome: Result<Executed, Error>,
    /// The number in the backlog of its last entry.
    last_entry: Option<u64>,
    /// How often it had to be repeated before.
    conflicts: u32,
    /// Whether `SCRIPT KILL` has stopped one of its scripts. The write must not start again, here or on another node.
    pub(crate) was_killed: bool,
}

/// The result of running one part.
struct Executed {
    reply: Reply,
    ops: Vec<Op>,
    /// One op for each key, for the checks that depend only on keys.
    samples: Vec<Op>,
    keys: EntryKeys,
    encoded: EncodedOps,
    next: Option<Part>,
}

/// What the earlier attempts of a write have found out.
#[derive(Clone, Default)]
pub struct Attempts {
    is_long: bool,
    /// The keys that they have used. The next attempt locks them before it takes its snapshot.
    keys: KeySet,
    conflicts: u32,
}

impl Attempts {
    /// Whether the next attempt starts on a snapshot.
    #[inline]
    pub fn is_long(&self) -> bool {
        self.is_long
    }

    /// Skips the attempt within the budget, because it would be wasted.
    pub(crate) fn expect_long(&mut self) {
        self.is_long = true;
    }

    /// For a first attempt that locks these keys before it takes its snapshot, so that no local write makes it repeat.
    pub(crate) fn locking(keys: &[&[u8]]) -> Attempts {
        let mut attempts = Attempts::default();
        keys.iter().for_each(|key| _ = attempts.keys.insert(Keys::One(key)));
        attempts
    }
}

impl LongWrite {
    /// Runs one part after another, for as long as `commit` returns true.
    pub fn run_parts(&mut self, run: &mut super::writes::Run<'_>, mut commit: impl FnMut(&mut LongWrite) -> bool) {
        self.run(run);
        while commit(self) {
            self.run(run);
        }
    }

    /// Runs the write, or its next part.
    pub fn run(&mut self, run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>) {
        let (heads, mut attempt) = (self.rows.take_heads(), 0);
        let (outcome, next, ops) = loop {
            self.rows.restart(&heads);
            let stamp = Stamp { dot: self.dot, hlc: self.hlc, deps: &self.deps };
            let txn = Txn::new(&mut self.rows, stamp, self.now_ms, self.seed).under(&self.tables);
            let txn = txn.with_events(self.stores_events);
            let mut txn = txn.in_region(&self.region).with_quotas(&self.quotas).resume(self.part);
            let (outcome, was_killed) = lc_db::observe_kills(|| run(&mut txn));
            self.was_killed |= was_killed;
            if outcome.is_ok() {
                txn.store_events();
            }
            let (next, ops) = (txn.next_part(), txn.into_ops());
            let claims = self.claims.as_ref().filter(|_| outcome.is_ok() && !ops.is_empty());
            match claims.and_then(|claims| claims.instead_of(&self.deps, &ops, attempt)) {
                Some(_) if self.was_killed => break (Err(Error::script_killed()), None, Vec::new()),
                Some(claim) => (self.deps, attempt) = (claim, attempt + 1),
                None => break (outcome, next, ops),
            }
        };
        if next.is_none() {
            // Freeing the rows takes tens of milliseconds. After the commit, it would take a core from the journal.
            self.rows.restart(&Default::default());
        }
        // A command that changes nothing has read one moment, whatever has happened since.
        let is_outdated = self.rows.is_outdated.get() && outcome.is_ok() && !ops.is_empty();
        self.outcome = match self.rows.must_wait.get() || is_outdated {
            true => Err(RowError::Locked.into()),
            false => outcome.map(|reply| self.executed(reply, ops, next)),
        };
    }

    /// Does the part of the commit's work that needs no member.
    fn executed(&self, reply: Reply, mut ops: Vec<Op>, next: Option<Part>) -> Executed {
        let (samples, keys) = (sample_ops(&ops), EntryKeys::of(&ops));
        let encoded = EncodedOps::of(&mut ops, self.dot);
        if encoded.is_final() {
            self.outlines.prepare(&encoded.bytes, &self.tables);
        }
        Executed { reply, ops, samples, keys, encoded, next }
    }

    /// Whether the part that has run is not the last one. It goes to [`Member::commit_part`] then.
    pub fn has_next_part(&self) -> bool {
        self.outcome.as_ref().is_ok_and(|executed| executed.next.is_some())
    }

    /// Whether some of its entries have been committed.
    pub(crate) fn is_partly_committed(&self) -> bool {
        self.part.is_some()
    }

    /// The error for a write that has failed after some of its entries were committed.
    pub(crate) fn interrupted(cause: &Error) -> Error {
        let cause = match cause {
            Error::NoHome(_) => "the primary has changed, or has lost its lease".to_owned(),
            cause if cause.is_locked() => "its records have changed or are being transferred".to_owned(),
            cause => cause.code().to_owned(),
        };
        Error::Unknown(format!(
            "a write of several entries was interrupted ({cause}): it may have been applied in part"
        ))
    }

    /// The state for another attempt, after this one has met a locked or changed key.
    pub fn take_attempts(&mut self) -> Attempts {
        let conflicts = self.conflicts + u32::from(!self.rows.must_wait.get());
        let mut keys = self.rows.take_used();
        if conflicts >= CONFLICTS_BEFORE_LOCKING_ALL {
            keys.insert(Keys::ALL);
        }
        Attempts { is_long: true, keys, conflicts }
    }
}

impl Member {
    /// Takes the snapshot for a write that has exceeded its budget. A command that only reads needs no locks.
    /// `None`: the store cannot flush, and so provides no more snapshots.
    pub(super) fn begin_long_write(
        &mut self,
        (wall_ms, seed): (u64, u64),
        attempts: &Attempts,
        takes_locks: bool,
    ) -> Option<Written> {
        if attempts.conflicts >= CONFLICTS_MAX {
            let why = format!(
                "this long write was started {CONFLICTS_MAX} times, but tables or primaries kept changing; it was not \
                 applied, retry"
            );
            return Some(Written::Done(Err(Error::Unavailable(why)), None));
        }
        if self.must_wait_to_begin(attempts) {
            return Some(Written::Wait(Wait::Snapshot));
        }
        let table = &mut self.records.table;
        let Some(snapshot) = table.can_add_layer().then(|| table.snapshot().ok()).flatten() else {
            // A blocking write of several entries must not meet a locked key after its first entry.
            return (self.slices.running > 0).then_some(Written::Wait(Wait::Snapshot));
        };
        self.slices.last_id += 1;
        let id = self.slices.last_id;
        if takes_locks && !self.slices.locks.begin(id, &attempts.keys) {
            return Some(Written::Wait(Wait::Snapshot));
        }
        self.slices.running += 1;
        self.slices.locking += usize::from(takes_locks);
        let locks = takes_locks.then(|| (self.slices.locks.clone(), id));
        let now_ms = self.clocks.right(wall_ms);
        let mut rows =
            Overlay::new((snapshot, &self.records), self.settings.table.hash_seed, locks, attempts.keys.clone());
        *rows.observed.get_mut() = self.commits.new_touched();
        Some(Written::Long(Box::new(LongWrite {
            id,
            takes_locks,
            stores_events: self.exchange.notifier.stores_events(&self.settings, &self.tables),
            rows,
            tables: self.tables.clone(),
            outlines: self.outlines.clone(),
            region: self.settings.region.clone(),
            quotas: self.passes.quotas.context().clone(),
            dot: Dot::new(self.me, self.write_path.next_seq),
            hlc: self.write_path.clock.next(now_ms),
            deps: self.of_others(self.replicator.applied()),
            claims: (takes_locks && !self.state_transfer.is_even())
                .then(|| self.state_transfer.claims(&self.replicator, self.me).into_owned()),
            attempt: None,
            now_ms,
            seed,
            misses: self.records.misses,
            part: None,
            last_entry: None,
            outcome: Err(RowError::Locked.into()),
            conflicts: attempts.conflicts,
            was_killed: false,
        })))
    }

    /// Whether a long write is certain to get [`Wait::Snapshot`].
    pub(crate) fn must_wait_to_begin(&self, attempts: &Attempts) -> bool {
        self.slices.running >= RUNNING_MAX
            || self.slices.is_backlog_full(&self.settings)
            || self.is_backlog_overdue()
            || self.snapshots_wait_for_flush()
            || self.records.locked.overlaps(&attempts.keys)
            || self.slices.locks.overlaps(&attempts.keys)
    }

    /// Whether no snapshot can be taken until a flush has merged the row table's layers, and that flush can run.
    pub fn snapshots_wait_for_flush(&self) -> bool {
        !self.records.table.can_add_layer() && self.can_flush()
    }

    /// Commits a part that is not the last one. Returns whether the next part should run; otherwise
    /// [`Member::commit_long_write`] reports the error.
    pub fn commit_part(&mut self, now: Time, write: &mut LongWrite) -> bool {
        self.note_time(now);
        let next = write.outcome.as_ref().ok().and_then(|executed| executed.next);
        match self.commit_within(now, write.attempt, |member| member.commit_executed(write)) {
            Ok(_) => (write.part, write.hlc) = (next, Hlc(write.hlc.0 + 1)),
            Err(error) => {
                write.outcome = Err(error);
                return false;
            }
        }
        true
    }

    /// Whether the next part of a long write can be committed without piling up changed rows in memory.
    pub fn can_commit_part(&self, write: &LongWrite) -> bool {
        let is_applied = self.broken || write.last_entry.is_none_or(|number| !self.slices.backlog.contains(number));
        is_applied && !self.is_flush_behind() && !self.slices.is_flush_waiting(&self.health)
    }

    /// Commits a long write, or its last part. The result is that of [`Written::Done`]. After an error for
    /// which [`Error::is_locked`] holds, the write can be tried again with [`LongWrite::take_attempts`].
    pub fn commit_long_write(
        &mut self,
        wall_ms: u64,
        write: &mut LongWrite,
        watched: &[(Bytes, WatchStamp)],
    ) -> (Result<Option<Reply>, Error>, Option<Position>) {
        let seen = self.write_path.unsynced.wait_for(&[]);
        self.records.note_touched(|touched, _| {
            let observed = write.rows.observed.borrow();
            touched.is_all |= observed.is_all;
            touched.keys.extend(observed.keys.iter().cloned());
        });
        if !self.observe_watched(wall_ms, watched) {
            return (Ok(None), seen);
        }
        match self.commit_executed(write) {
            Ok((reply, end)) => (Ok(Some(reply)), end.or(seen)),
            Err(error) if write.is_partly_committed() => (Err(LongWrite::interrupted(&error)), None),
            Err(_) if write.was_killed => (Err(Error::script_killed()), None),
            // An error such as WRONGTYPE says something about the rows too.
            Err(error) if error.fault() == Fault::Caller => (Err(error), seen),
            Err(error) => (Err(error), None),
        }
    }

    /// Commits and ends a long write that watches no keys.
    pub fn finish_long_write(&mut self, wall_ms: u64, write: &mut LongWrite) -> Written {
        let (outcome, position) = self.commit_long_write(wall_ms, write, &[]);
        self.end_long_write(write);
        match outcome {
            Err(error) if error.is_locked() => Written::Wait(Wait::Snapshot),
            outcome => Written::Done(outcome, position),
        }
    }

    /// Releases the locks of a long write, whatever its outcome. The keys that it has changed stay locked until its
    /// last entry is applied. The write takes a while to drop, so drop it without holding the member.
    pub fn end_long_write(&mut self, write: &LongWrite) {
        self.slices.locks.end(write.id);
        self.records.locked.write_ended(write.id);
        self.slices.running -= 1;
        self.slices.locking -= usize::from(write.takes_locks);
        self.slices.unlocks += 1;
    }

    fn commit_executed(&mut self, write: &mut LongWrite) -> Result<(Reply, Option<Position>), Error> {
        // A failover may have discarded writes that the snapshot has, or other nodes may have been the primary
        // meanwhile. Later parts rely on the check of the lease at each part.
        if write.part.is_none() && write.tables.version != self.tables.version || self.records.misses != write.misses {
            return Err(RowError::Locked.into());
        }
        // The ops stay in `write` after a refusal, so that they are dropped without the member.
        let executed = write.outcome.as_ref().map_err(Error::clone)?;
        if !executed.ops.is_empty() {
            self.check_may_write()?;
            if write.dot.replica != self.me || self.slices.locks.is_overtaken(write.id) {
                return Err(RowError::Locked.into());
            }
            self.check_ops(&executed.samples)?;
            check_not_erasing(&self.erasing, &executed.ops)?;
            if write.part.is_none() {
                self.check_sources_among(&executed.ops, &write.rows.observed.borrow(), &Default::default())?;
            }
            self.upkeep.space.check_space_for(&mut self.counters, &executed.ops, (write.part, executed.next))?;
            self.slices.check_write_locks(Some(write.id), &executed.ops)?;
        }
        let Executed { reply, mut ops, samples, keys, encoded, next } =
            std::mem::replace(&mut write.outcome, Err(RowError::Locked.into()))?;
        if ops.is_empty() {
            return Ok((reply, None));
        }
        let dot = Dot::new(self.me, self.write_path.next_seq);
        encoded.renumber(&mut ops, write.dot, dot.seq);
        if let Some(&first) = keys.clears.first() {
            self.reset_later_increments(write.id, &mut ops[first])?;
        }
        let entry = Entry { dot, prev_seq: self.write_path.last_seq, hlc: write.hlc, deps: write.deps.clone(), ops };
        self.write_path.clock.recover(entry.hlc);
        self.records.begin();
        Keys::of_ops(&samples)
            .for_each(|keys| self.records.touched(if let Keys::One(key) = keys { Some(key) } else { None }));
        self.write_path.part = write.part;
        let scratch = &mut self.write_path.scratch;
        scratch.clear();
        entry.encode_header(scratch);
        encoded.finish(&entry.ops, scratch);
        let appended = self.append_encoded(&entry, &samples);
        self.write_path.part = None;
        let end = appended?;
        if next.is_some() {
            let databases = Keys::Databases(write.rows.locked_databases());
            self.records.locked.part_added(write.id, [databases].into_iter().chain(Keys::of_ops(&samples)));
        }
        let encoded = (entry, self.write_path.scratch.len());
        write.last_entry = Some(self.add_to_backlog_with(keys, encoded, Applied::default()));
        Ok((reply, Some(end)))
    }

    /// A `FLUSHALL` locks no key while it looks for increments, and removes all that this node has written before its
    /// entry. So it also has to name the counters that were incremented since its snapshot.
    fn reset_later_increments(&self, id: u64, clear: &mut Op) -> Result<(), Error> {
        let Op::Clear { resets } = clear else { return Ok(()) };
        let incremented = self.slices.locks.take_incremented(id).ok_or(RowError::Locked)?;
        let (replica, seq) = (self.me, self.write_path.last_seq);
        resets.extend(
            incremented.into_iter().map(|(at, total)| ElementReset { at, reset: Reset { replica, seq, total } }),
        );
        Ok(())
    }
}

/// Each long write takes a thread, and memory for its ops. Further ones wait.
const RUNNING_MAX: usize = 8;
/// A script may use other keys each time. After this many conflicts it locks all keys against writes.
const CONFLICTS_BEFORE_LOCKING_ALL: u32 = 3;
/// After this many, it fails. No local write can cause the later ones.
const CONFLICTS_MAX: u32 = 8;
