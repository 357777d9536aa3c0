//! The way of a local write: decided over the records, appended to the journal, made durable by a sync job.

use bytes::Bytes;
use lc_core::{Dot, Fault, Hlc, HlcClock, VersionVector, limits};
use lc_crdt::{Entry, Stamp};
use lc_db::{Part, Reply, Txn, WatchStamp};
use lc_journal::{Journal, Position, SyncDone, SyncJob};
use lc_policy::Tables;
use lc_repl::{Input, Time};

use super::slices::key_set::Keys;
use super::{Member, Outgoing};
use crate::unsynced::Unsynced;
use crate::{Error, LongWrite};

/// The journal, and what the next own entry needs.
pub(super) struct WritePath {
    pub(super) journal: Journal,
    pub(super) clock: HlcClock,
    pub(super) unsynced: Unsynced,
    /// The sequence number of the last own entry.
    pub(super) last_seq: u64,
    /// The sequence number of the next own entry: numbers that a crash may have lost are skipped.
    pub(super) next_seq: u64,
    /// The last own entry as encoded; kept for its buffer.
    pub(super) scratch: Vec<u8>,
    /// The part of a write in several entries that is decided now; `None`: a whole write, or its first part.
    pub(super) part: Option<Part>,
    /// Every own entry since it was last asked for, where a checker listens.
    pub(super) heard: Option<Vec<(Dot, Bytes)>>,
    /// The version at which a table's primary began to change, and the last own entry that may have changed the table.
    pub(super) fence: Option<(u64, u64)>,
    /// The entries that were applied when `fence` was set.
    pub(super) applied_at_fence: VersionVector,
    pub(super) traffic: super::traffic::ByTable,
    /// Set where some writes are followed through all regions.
    pub(super) tracing: Option<Box<super::traced::Tracing>>,
}

impl Member {
    /// Runs a write as one entry. The position, if any, must be durable before the reply leaves. An error leaves
    /// nothing behind.
    pub fn write(
        &mut self,
        wall_ms: u64,
        seed: u64,
        run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, lc_db::Error>,
    ) -> (Result<Reply, lc_db::Error>, Option<Position>) {
        // A command that decides not to write has still read rows. Waiting for all rows is simpler than knowing which.
        let seen = self.write_path.unsynced.wait_for(&[]);
        match self.decide(wall_ms, seed, run) {
            Ok((reply, Some(end))) => (Ok(reply), Some(end)),
            Ok((reply, None)) => (Ok(reply), seen),
            // An error such as WRONGTYPE says something about the rows too.
            Err(error) => {
                let outcome = Err(error);
                let seen = seen.filter(|_| crate::Dependency::applies_to(&outcome));
                (outcome, seen)
            }
        }
    }

    /// Like [`Member::write`], but answers `None` without writing if a watched key has changed.
    pub fn write_if_unchanged(
        &mut self,
        wall_ms: u64,
        seed: u64,
        watched: &[(Bytes, WatchStamp)],
        run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, lc_db::Error>,
    ) -> (Result<Option<Reply>, lc_db::Error>, Option<Position>) {
        watched.iter().for_each(|(key, _)| self.records.note_touched(|touched, tables| touched.key(tables, key)));
        if !self.is_unchanged(wall_ms, watched) {
            return (Ok(None), self.write_path.unsynced.wait_for(&[]));
        }
        let (outcome, wait) = self.write(wall_ms, seed, run);
        (outcome.map(Some), wait)
    }

    /// Whether none of these watched keys has changed here.
    pub fn is_unchanged(&self, wall_ms: u64, watched: &[(Bytes, WatchStamp)]) -> bool {
        let now_ms = self.clocks.right(wall_ms);
        watched.iter().all(|(key, since)| {
            self.records.watches.unchanged(key, *since, now_ms) && !self.records.locked.has_any(Keys::One(key))
        })
    }

    /// Records the last own entry before a table's primary changes. From now on the member executes no write of that table.
    pub(super) fn fence(&mut self, next: &Tables) {
        let changing =
            next.preparing().filter(|preparing| preparing.primary_changes).map(|preparing| preparing.version);
        if self.write_path.fence.map(|(version, _)| version) != changing {
            self.write_path.fence = changing.map(|version| (version, self.write_path.last_seq));
            self.write_path.applied_at_fence.clone_from(self.replicator.applied());
        }
    }

    /// The last own entry that may have changed the table whose primary is changing, once that entry is durable.
    pub fn decided_before(&self, version: u64) -> Option<Dot> {
        let (_, seq) = self.write_path.fence.filter(|(fenced, _)| *fenced == version)?;
        let leaves = |table: &str| self.tables.preparing().is_some_and(|preparing| preparing.table.name == table);
        let is_final = self.replicator.durable().get(self.me) >= seq && self.may_record_last(seq, leaves);
        is_final.then_some(Dot::new(self.me, seq))
    }

    /// The last write decided here.
    pub fn last_dot(&self) -> Dot {
        Dot::new(self.me, self.write_path.last_seq)
    }

    /// Bytes of the last write's entry.
    pub fn last_entry_bytes(&self) -> usize {
        self.write_path.scratch.len()
    }

    /// Decides a write; one that needs several entries gets them one after another, with nothing between them.
    pub(super) fn decide(
        &mut self,
        wall_ms: u64,
        seed: u64,
        run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, lc_db::Error>,
    ) -> Result<(Reply, Option<Position>), lc_db::Error> {
        loop {
            let (mut next, has_budget) = (None, self.records.budget.is_limited());
            let outcome = self.execute_stamped(HlcClock::next, wall_ms, seed, &mut |txn| {
                let reply = run(txn)?;
                next = txn.next_part();
                // A budget must not run out after the first entry.
                if next.is_some() && has_budget { Err(lc_crdt::RowError::OverBudget.into()) } else { Ok(reply) }
            });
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

    pub(super) fn execute_stamped(
        &mut self,
        stamp: fn(&mut HlcClock, u64) -> Hlc,
        wall_ms: u64,
        seed: u64,
        run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, lc_db::Error>,
    ) -> Result<(Reply, Option<Position>), lc_db::Error> {
        self.upkeep.remote.of_write.clear();
        self.check_may_write()?;
        let dot = Dot::new(self.me, self.write_path.next_seq);
        let wall_ms = self.clocks.right(wall_ms);
        let hlc = stamp(&mut self.write_path.clock, wall_ms);
        let even = self.state_transfer.is_even();
        let mut deps = self.of_others(self.replicator.applied());
        for attempt in 0.. {
            self.records.begin();
            self.records.set_writer(self.has_exact_rows().then_some(dot));
            let stamp = Stamp { dot, hlc, deps: &deps };
            let part = self.write_path.part;
            let must_not_wait =
                self.records.is_remote && (self.records.budget.is_limited() || self.upkeep.remote.can_repeat);
            let has_notices = self.notices().tell_anything();
            let checks_sources = part.is_none() && self.has_unguarded_writes();
            let txn = Txn::new(&mut self.records, stamp, wall_ms, seed).under(&self.tables).with_events(has_notices);
            let mut txn = txn.in_region(&self.settings.region).with_quotas(self.quotas.context()).resume(part);
            if checks_sources {
                txn.record_key_uses();
            }
            let (mut outcome, fetches) = lc_store::without_waiting_if(must_not_wait, || run(&mut txn));
            if !fetches.is_empty() {
                (outcome, self.upkeep.remote.of_write) = (Err(lc_crdt::RowError::Cold.into()), fetches);
            }
            let (next, events, uses, ops) = (txn.next_part(), txn.take_events(), txn.take_key_uses(), txn.into_ops());
            let is_over_budget = self.records.budget.is_exceeded();
            let outcome = if is_over_budget { Err(lc_crdt::RowError::OverBudget.into()) } else { outcome };
            // The member's own reads of rows are not part of the command's work.
            self.records.budget.set(None);
            let reply = match outcome {
                Err(error) => {
                    self.records.undo();
                    return Err(error);
                }
                Ok(reply) if ops.is_empty() => {
                    self.records.keep();
                    return Ok((reply, None));
                }
                Ok(reply) => reply,
            };
            // The claim depends on the keys that the write touches, and these are only known once it is decided.
            if !even && let Some(claim) = self.claims().instead_of(&deps, &ops, attempt) {
                self.records.undo();
                deps = claim;
                continue;
            }
            let checked = self.check_ops(&ops).and_then(|()| self.check_space_for(&ops, (part, next)));
            let checked = checked.and_then(|()| uses.map_or(Ok(()), |uses| self.check_sources(&ops, &uses)));
            if let Err(error) = checked.and_then(|()| self.check_write_locks(None, &ops)) {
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

    /// The conditions for any write.
    pub(super) fn check_may_write(&mut self) -> Result<(), lc_db::Error> {
        self.health.may_execute().map_err(lc_db::Error::Unavailable)?;
        self.check_not_paused()?;
        self.check_merges_durable()?;
        self.check_space()?;
        self.upkeep.rollback.check_skipped()
    }

    /// The conditions on the keys that a write has changed. A long write passes only one op for each key. The lease
    /// is checked again, because the write may have taken seconds.
    pub(super) fn check_ops(&self, ops: &[lc_crdt::Op]) -> Result<(), lc_db::Error> {
        self.check_not_erasing(ops)?;
        self.check_slots(ops.iter().filter_map(|op| op.key().map(AsRef::as_ref)))?;
        self.check_residency(ops).and_then(|()| self.check_primary(ops))
    }

    /// Appends a decided entry, or undoes what it changed.
    pub(super) fn append_own(&mut self, entry: &Entry) -> Result<Position, lc_db::Error> {
        let expired = self.expired_before_own(entry);
        let end = self.append_entry(entry)?;
        self.note_notices(entry, &expired);
        Ok(end)
    }

    /// Like [`Member::append_own`], but the rows need not have the entry yet.
    pub(super) fn append_entry(&mut self, entry: &Entry) -> Result<Position, lc_db::Error> {
        self.write_path.scratch.clear();
        entry.encode(&mut self.write_path.scratch);
        let end = self.append_encoded(entry, &entry.ops)?;
        self.state_transfer.ranges.applied(entry, self.write_path.scratch.len());
        Ok(end)
    }

    /// Appends an entry whose bytes are in `scratch`. The caller reports it to a state transfer. `samples` has an op
    /// for each key.
    pub(super) fn append_encoded(&mut self, entry: &Entry, samples: &[lc_crdt::Op]) -> Result<Position, lc_db::Error> {
        let bytes = self.write_path.scratch.len();
        let appended = match bytes > limits::ENTRY_BYTES_MAX {
            true => Err(lc_db::Error::TooLarge { what: "transaction", bytes, max: limits::ENTRY_BYTES_MAX }),
            false => self.append_within_bound(entry.dot).map_err(not_appended),
        };
        if let Err(error) = appended {
            self.records.undo();
            return Err(error);
        }
        let end = self.write_path.journal.appended();
        self.write_path.unsynced.appended(end, entry.dot);
        let changed = self.records.keep();
        self.write_path.unsynced.changed(end, changed);
        for key in changed {
            match key {
                Some(key) => self.exchange.waiters.changed(*key),
                None => self.exchange.waiters.call_all(),
            }
            if self.tables.has_primaries() {
                match key {
                    Some(key) => self.exchange.recently.changed(*key, entry.dot),
                    None => self.exchange.recently.changed_all(entry.dot),
                }
            }
        }
        self.note_uncommitted(entry, samples);
        self.call_waiters();
        self.note_conflicts();
        if let Some(heard) = &mut self.write_path.heard {
            heard.push((entry.dot, Bytes::copy_from_slice(&self.write_path.scratch)));
        }
        self.write_path.last_seq = entry.dot.seq;
        self.write_path.next_seq = entry.dot.seq + 1;
        self.counters.entries_decided += 1;
        self.counters.entry_bytes_decided += bytes as u64;
        self.write_path.traffic.note(&self.tables, &entry.ops, bytes);
        self.count_own_write(samples, self.exchange.notifier.removes_ended);
        self.note_traced(entry.dot, entry.hlc, bytes);
        self.replicator.decided(entry.dot);
        Ok(end)
    }

    /// The bound of own writes is checked here: the journal itself leaves room for what replication must append.
    fn append_within_bound(&mut self, dot: Dot) -> Result<Position, lc_journal::Error> {
        if self.write_path.part.is_some() {
            // The first part is appended already, and the size of the whole write was checked before it.
            return self.write_path.journal.append_beyond(self.me.0, dot.seq, &self.write_path.scratch);
        }
        if !self.has_room_for_pending(self.write_path.scratch.len()) {
            return Err(lc_journal::Error::Full { pending_bytes_max: self.settings.journal.pending_bytes_max });
        }
        self.write_path.journal.append(self.me.0, dot.seq, &self.write_path.scratch)
    }

    /// Whether an own entry of so many bytes may wait for the next sync.
    pub(super) fn has_room_for_pending(&self, bytes: usize) -> bool {
        let pending = self.write_path.journal.pending_bytes();
        pending == 0 || pending + bytes + RECORD_OVERHEAD_BYTES <= self.settings.journal.pending_bytes_max
    }

    /// Whether anything waits for [`Member::begin_sync`].
    pub fn wants_sync(&self) -> bool {
        self.write_path.journal.appended() > self.write_path.journal.durable()
    }

    /// Takes all that was appended, to be made durable without holding the member. `None` if there is nothing or a
    /// job is out already.
    pub fn begin_sync(&mut self) -> Option<SyncJob> {
        self.write_path.journal.begin_sync()
    }

    /// Takes the outcome of a sync job. When the disk is full, or the system lacks something else, (`Fault::Unavailable`) nothing is lost, and
    /// [`Member::begin_sync`] gives the job again. Any other error is final: the member takes no more writes.
    pub fn finish_sync(&mut self, now: Time, done: SyncDone, out: &mut Vec<Outgoing>) -> Result<Position, Error> {
        match self.write_path.journal.finish_sync(done) {
            Ok(durable) => {
                let vector = self.write_path.unsynced.synced(durable);
                self.counters.syncs += 1;
                self.journal_waits(None);
                self.report_placement();
                self.replicate(now, Input::Durable { durable: vector }, out);
                self.release_answers(durable, out);
                if !self.commits.is_idle() {
                    self.advance_all(now, out);
                }
                self.advance_transactions(now, out);
                Ok(durable)
            }
            Err(error) => {
                let error = Error::from(error);
                match error.fault() {
                    Fault::Unavailable => self.journal_waits(Some(&error)),
                    _ => self.health.fail(error.to_string()),
                }
                Err(error)
            }
        }
    }

    /// Where the journal ends.
    pub fn appended(&self) -> Position {
        self.write_path.journal.appended()
    }

    /// The position up to which the journal is durable.
    pub fn durable(&self) -> Position {
        self.write_path.journal.durable()
    }

    /// Marks the journal as closed in order. Call when everything is synced and flushed; nothing may follow.
    pub fn close(&mut self) -> Result<(), Error> {
        self.health.fail("the node is stopping".to_owned());
        Ok(self.write_path.journal.close_clean()?)
    }
}

/// Tells a write that may be tried again once the disk has caught up from one that will never be taken.
fn not_appended(error: lc_journal::Error) -> lc_db::Error {
    match error {
        lc_journal::Error::Full { pending_bytes_max } => lc_db::Error::JournalFull { pending_bytes_max },
        error => lc_db::Error::Unavailable(error.to_string()),
    }
}

/// More than a journal record adds to an entry.
pub(super) const RECORD_OVERHEAD_BYTES: usize = 64;
