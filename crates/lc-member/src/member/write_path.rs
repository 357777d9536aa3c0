//! The way of a local write's entry: checked, appended to the journal, made durable by a sync job.

use bytes::Bytes;
use lc_core::{Dot, Fault, HlcClock, ReplicaId, VersionVector, limits};
use lc_crdt::Entry;
use lc_db::{Part, WatchStamp};
use lc_journal::{Journal, Position, SyncDone, SyncJob};
use lc_policy::Tables;
use lc_repl::{Input, Replicator, Time};

use super::erasure::check_not_erasing;
use super::residency::check_slots;
use super::slices::batches::Received;
use super::slices::key_set::Keys;
use super::split::check_not_paused;
use super::{Member, Outgoing, versions};
use crate::unsynced::Unsynced;
use crate::{Error, Settings};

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
    /// The part of a write in several entries that is executed now; `None`: a whole write, or its first part.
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

impl WritePath {
    /// Records the last own entry before a table's primary changes. From now on the member executes no write of that table.
    pub(super) fn fence(&mut self, replicator: &Replicator<Received>, next: &Tables) {
        let changing =
            next.preparing().filter(|preparing| preparing.primary_changes).map(|preparing| preparing.version);
        if self.fence.map(|(version, _)| version) != changing {
            self.fence = changing.map(|version| (version, self.last_seq));
            self.applied_at_fence.clone_from(replicator.applied());
        }
    }

    /// Whether an own entry of so many bytes may wait for the next sync.
    pub(super) fn has_space_for_pending(&self, settings: &Settings, bytes: usize) -> bool {
        let pending = self.journal.pending_bytes();
        pending == 0 || pending + bytes + RECORD_OVERHEAD_BYTES <= settings.journal.pending_bytes_max
    }

    /// The limit for local writes is checked here: the journal itself leaves space for what replication must append.
    fn append_within_bound(
        &mut self,
        settings: &Settings,
        me: ReplicaId,
        dot: Dot,
    ) -> Result<Position, lc_journal::Error> {
        if self.part.is_some() {
            // The first part is appended already, and the size of the whole write was checked before it.
            return self.journal.append_beyond(me.0, dot.seq, &self.scratch);
        }
        if !self.has_space_for_pending(settings, self.scratch.len()) {
            return Err(lc_journal::Error::Full { pending_bytes_max: settings.journal.pending_bytes_max });
        }
        self.journal.append(me.0, dot.seq, &self.scratch)
    }
}

impl Member {
    /// Whether none of these watched keys has changed here.
    pub fn is_unchanged(&self, wall_ms: u64, watched: &[(Bytes, WatchStamp)]) -> bool {
        let now_ms = self.clocks.right(wall_ms);
        watched.iter().all(|(key, since)| {
            self.records.watches.unchanged(key, *since, now_ms) && !self.records.locked.has_any(Keys::One(key))
        })
    }

    /// The last own entry that may have changed the table whose primary is changing, once that entry is durable.
    pub fn executed_before(&self, version: u64) -> Option<Dot> {
        let (_, seq) = self.write_path.fence.filter(|(fenced, _)| *fenced == version)?;
        let leaves = |table: &str| self.tables.preparing().is_some_and(|preparing| preparing.table.name == table);
        let is_final = self.replicator.durable().get(self.me) >= seq && self.may_record_last(seq, leaves);
        (is_final && super::forwarding::allows_table_change(self)).then_some(Dot::new(self.me, seq))
    }

    /// The last write executed here.
    pub fn last_dot(&self) -> Dot {
        Dot::new(self.me, self.write_path.last_seq)
    }

    /// The conditions for any write.
    pub(super) fn check_may_write(&mut self) -> Result<(), lc_db::Error> {
        self.health.may_execute().map_err(lc_db::Error::Unavailable)?;
        check_not_paused(&self.tables)?;
        self.state_transfer.check_merges_durable()?;
        self.upkeep.space.check_space(&mut self.counters)?;
        self.upkeep.rollback.check_skipped()
    }

    /// The conditions on the keys that a write has changed. A long write passes only one op for each key. The lease
    /// is checked again, because the write may have taken seconds.
    pub(super) fn check_ops(&self, ops: &[lc_crdt::Op]) -> Result<(), lc_db::Error> {
        if Entry::is_marked_as_slot_move(ops) {
            return super::slot_moves::check_marked_ops(&self.settings, &self.tables, ops);
        }
        super::slot_moves::check_ops(self, ops)?;
        check_not_erasing(&self.erasing, ops)?;
        check_slots(&self.tables, ops.iter().filter_map(|op| op.key().map(AsRef::as_ref)))?;
        self.settings.check_residency(&self.tables, ops).and_then(|()| self.check_primary(ops))
    }

    /// Appends an executed write's entry, or undoes what it changed.
    pub(super) fn append_own(&mut self, entry: &Entry) -> Result<Position, lc_db::Error> {
        let expired = self.exchange.notifier.expired_before_own(&self.records, entry);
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
            false => self.write_path.append_within_bound(&self.settings, self.me, entry.dot).map_err(not_appended),
        };
        if let Err(error) = appended {
            self.records.undo();
            return Err(error);
        }
        let end = self.write_path.journal.appended();
        self.write_path.unsynced.appended(end, entry.dot);
        self.records.add_own_version(entry, samples);
        let changed = self.records.keep();
        self.write_path.unsynced.changed(end, changed);
        for key in changed {
            match key {
                Some(key) => self.exchange.waiters.changed(*key),
                None => self.exchange.waiters.call_all(),
            }
            // Removing an expired key changes nothing that a client can watch: the expiry itself changed the key's state.
            if self.tables.has_primaries() && !self.exchange.notifier.removes_ended {
                match key {
                    Some(key) => self.exchange.recently.changed(*key, entry.dot),
                    None => self.exchange.recently.changed_all(entry.dot),
                }
            }
        }
        self.commits.note_uncommitted(&self.tables, self.me, entry, samples);
        self.exchange.call_waiters();
        self.note_conflicts();
        if let Some(heard) = &mut self.write_path.heard {
            heard.push((entry.dot, Bytes::copy_from_slice(&self.write_path.scratch)));
        }
        self.write_path.last_seq = entry.dot.seq;
        self.write_path.next_seq = entry.dot.seq + 1;
        self.counters.entries_decided += 1;
        self.counters.entry_bytes_decided += bytes as u64;
        self.write_path.traffic.note(&self.tables, &entry.ops, bytes);
        self.failover.count_own_write(&self.settings, &self.tables, samples, self.exchange.notifier.removes_ended);
        self.write_path.note_traced(entry.dot, entry.hlc, bytes);
        self.replicator.note_executed(entry.dot);
        Ok(end)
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
                self.upkeep.space.note_journal_error(None);
                self.report_placement();
                self.replicate(now, Input::Durable { durable: vector }, out);
                self.release_answers(durable, out);
                if self.commits.is_idle() {
                    versions::advance(self);
                } else {
                    self.advance_all(now, out);
                }
                self.advance_transactions(now, out);
                Ok(durable)
            }
            Err(error) => {
                let error = Error::from(error);
                match error.fault() {
                    Fault::Unavailable => self.upkeep.space.note_journal_error(Some(&error)),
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

    /// Bytes of the last write's entry.
    pub fn last_entry_bytes(&self) -> usize {
        self.write_path.scratch.len()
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
