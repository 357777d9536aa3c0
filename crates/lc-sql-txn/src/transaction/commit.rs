//! The commit, and the question whether one has happened.

use std::sync::Arc;

use bytes::Bytes;
use lc_sql_types::Result;

use super::writes::NewStorage;
use super::{Isolation, Scan, Snapshot, Transaction};
use crate::fault::not_serializable;
use crate::read_set::Footprint;
use crate::state::{self, CommitRecord};
use crate::{
    Change, CommitId, Direction, Fault, Freshness, KeyRange, LockMode, LockWait, Partition, Partitions, StorageId,
    Wanted, Write,
};

impl Transaction {
    /// Ends the transaction, even if this fails. If it has written, the id and the reply are stored with its writes.
    pub fn commit(&self, id: Option<(CommitId, &[u8])>) -> Result<()> {
        let outcome = self.acquire_deferred().and_then(|has_changed| match self.has_writes() {
            _ if has_changed => Err(not_serializable("concurrent update")),
            true => self.commit_writes(id),
            false if self.has_locks() => {
                self.confirm().and_then(|()| self.check_locks()).and_then(|()| self.commit_reads())
            }
            false => self.confirm().and_then(|()| self.commit_reads()),
        });
        self.rollback();
        outcome
    }

    fn commit_writes(&self, id: Option<(CommitId, &[u8])>) -> Result<()> {
        if self.progress.borrow().created.values().any(|new| new.is_incomplete) {
            return Err(not_serializable("a failed write"));
        }
        self.progress.borrow_mut().savepoints.clear();
        self.number_notifications()?;
        self.progress.borrow_mut().created.values_mut().for_each(NewStorage::forget_readers);
        let (written, size) = (self.buffer.borrow().partitions(), self.buffer.borrow().size());
        let bytes_max = self.spill.get().map_or(usize::MAX, |spill| spill.memory_bytes).min(FILL_BEFORE_COMMIT_BYTES);
        // A small commit is applied at once, and needs fewer before-images. New maps of other partitions must not
        // depend on the main one, which may be stored in more regions.
        if size.commit_bytes > bytes_max
            || !Partitions::MAIN.contains(written)
            || !self.buffer.borrow().spilled().is_empty()
        {
            self.fill()?;
        }
        if let Some((id, reply)) = id {
            self.record_commit(id, reply, written)?;
        }
        self.update_markers();
        let staged = self.stage()?;
        self.pack_previous();
        let reads = std::mem::take(&mut self.progress.borrow_mut().reads);
        let footprint = Arc::new(Footprint { reads, writes: self.buffer.borrow_mut().take_all() });
        let outcome = self.write_entry(&footprint, staged);
        if self.isolation() == Isolation::Serializable {
            self.end_serializable_commit(outcome.is_ok() || self.progress.borrow().is_committed);
        }
        let mut progress = self.progress.borrow_mut();
        if outcome.is_err() && !progress.is_committed {
            return outcome;
        }
        progress.created.clear();
        progress.uncommitted = None;
        self.is_writer.set(true);
        self.unfolded.set(staged);
        // If this fails, the next primary finds the markers.
        if !progress.dropped.is_empty()
            && let Some(main) = self.joined(Partition::MAIN)
            && let Ok(version) = self.storage.borrow_mut().version(Wanted::new(Partitions::NONE, Freshness::Local))
        {
            progress.dropped.iter().for_each(|&(id, _)| main.add_garbage(id, version.number(Partition::MAIN)));
        }
        outcome
    }

    fn write_entry(&self, footprint: &Arc<Footprint>, staged: Partitions) -> Result<()> {
        let (changes, written) = (footprint.writes.changes(staged), footprint.writes.partitions());
        let progress = self.progress.borrow();
        let is_ddl = footprint.writes.map(StorageId::SCHEMA).is_some()
            || !progress.created.is_empty()
            || !progress.dropped.is_empty();
        let followed = progress.uncommitted;
        drop(progress);
        self.check_writable(written)?;
        let anchor = self.choose_anchor(written, is_ddl)?;
        // Every holder of a read lease applies a write to the global partition, and so all that precedes it.
        let involved = if is_ddl { written | (self.partitions()? & Partition::GLOBAL) } else { written };
        let (primary, unlocked) = (self.join(anchor)?, involved - anchor - self.locks.borrow().partitions());
        if self.has_remote_locks(anchor) {
            return Err(self.report(Fault::lost()));
        }
        unlocked.iter().try_for_each(|partition| self.share_now(state::writer_lock(partition)))?;
        if self.isolation() == Isolation::Serializable {
            self.validate(footprint, is_ddl)?;
        }
        // Only now, because the validation would take these folds for changes.
        self.fold_before(&footprint.writes, staged)?;
        let others = self.locks.borrow().partitions() - anchor;
        if !others.is_empty() || followed.is_some_and(|(partition, _)| partition != anchor) {
            self.confirm()?;
            let silent = self.commit_anchored(anchor, &changes, if is_ddl { others } else { written - anchor })?;
            return super::two_phase::require_confirmed(silent & written);
        } else if is_ddl || self.isolation() != Isolation::ReadCommitted || !staged.is_empty() {
            let write = |all: &[Change<'_>]| primary.write(&mut **self.storage.borrow_mut(), Write::Commit(all));
            return self.write_with_schema_list(&primary, &changes, write).map_err(|fault| self.report(fault));
        }
        let pass_locks_on = || primary.locks.lock().begin_commit_wait(self.owner);
        let outcome = self.access(|storage| primary.write(&mut **storage, Write::Announced(&changes, &pass_locks_on)));
        self.release_locks(0);
        primary.locks.lock().end_commit_wait(self.owner);
        outcome
    }

    /// New maps stop being garbage with the commit, and dropped ones become garbage.
    fn update_markers(&self) {
        let (progress, mut buffer) = (self.progress.borrow(), self.buffer.borrow_mut());
        for (id, _) in progress.created.iter().filter(|(_, new)| new.has_marker) {
            buffer.write(state::change(Partition::MAIN, &state::key(state::GARBAGE, id.0), None));
        }
        for &(id, _) in &progress.dropped {
            buffer.take_maps_of(id);
            buffer.write(state::change(Partition::MAIN, &state::key(state::GARBAGE, id.0), Some(state::MARKER)));
        }
    }

    /// The number and the reply of the last commit of the id's session. The answer is final: from now on, no commit
    /// of that session up to this id can succeed. One without a reply may have failed. Call it between transactions.
    pub fn outcome(&self, id: CommitId) -> Result<Option<(u64, Bytes)>> {
        let fence = || {
            let mut record = self.lock_record(&id.key())?;
            record.fence = record.fence.max(id.number.saturating_add(1));
            self.write_record(&id.key(), &mut record);
            let writes = self.buffer.borrow_mut().take_all();
            self.write_early(self.home(), Write::Commit(&writes.changes(Partitions::NONE))).map(|()| record.last)
        };
        let outcome = fence().and_then(|last| {
            // The commit of an earlier request is finished, so its session need not wait for other partitions.
            if last.as_ref().is_some_and(|it| id.number.saturating_sub(it.0) < CommitId::PER_REQUEST) {
                self.finish_for_predecessor()?;
            }
            Ok(last)
        });
        self.rollback();
        outcome
    }

    fn record_commit(&self, id: CommitId, reply: &[u8], written: Partitions) -> Result<()> {
        let key = id.key();
        let mut record = self.lock_record(&key)?;
        if id.number < record.fence {
            return Err(self.report(Fault::lost()));
        }
        // A lossy partition shares no entry with another one. So the record goes first, and only says "perhaps".
        if let Some(only) = written.only().filter(|&only| only != self.home())
            && self.place(only)?.is_lossy
            && !self.place(self.home())?.is_lossy
        {
            (record.last, record.written_ms) = (Some((id.number, Bytes::new())), self.storage.borrow().wall_ms());
            let value = record.encode();
            return self.write_early(self.home(), Write::Commit(&[state::change(self.home(), &key, Some(&value))]));
        }
        record.last = Some((id.number, Bytes::copy_from_slice(reply)));
        self.write_record(&key, &mut record);
        Ok(())
    }

    fn lock_record(&self, key: &[u8]) -> Result<CommitRecord> {
        self.lock_local(self.home(), state::lock(self.home(), key), LockMode::Exclusive, LockWait::Wait)?;
        self.record(key)?.map_or_else(|| self.expire_records_after(key).map(|()| CommitRecord::default()), Ok)
    }

    fn record(&self, key: &[u8]) -> Result<Option<CommitRecord>> {
        self.get(&Snapshot::latest(), StorageId::STATE.in_partition(self.home()), key)?
            .map(CommitRecord::decode)
            .transpose()
    }

    fn write_record(&self, key: &[u8], record: &mut CommitRecord) {
        record.written_ms = self.storage.borrow().wall_ms();
        self.buffer.borrow_mut().write(state::change(self.home(), key, Some(&record.encode())));
    }

    /// Keys are random, so each new record examines a sample of the others. That keeps the expired ones a minority.
    fn expire_records_after(&self, key: &[u8]) -> Result<()> {
        let range = KeyRange { start: key.to_vec(), ..KeyRange::prefix(&[state::COMMIT]) };
        let mut scan =
            Scan::new(&Snapshot::latest(), StorageId::STATE.in_partition(self.home()), range, Direction::Forward);
        let cutoff_ms = self.storage.borrow().wall_ms().saturating_sub(RECORD_KEPT_MS);
        for _ in 0..RECORDS_SAMPLED {
            let Some((key, _)) = scan.next(self)? else { break };
            let has_expired = || self.record(key).map(|found| found.is_some_and(|found| found.written_ms < cutoff_ms));
            let lock =
                || self.lock_local(self.home(), state::lock(self.home(), key), LockMode::Exclusive, LockWait::NoWait);
            if has_expired()? && lock()? && has_expired()? {
                self.buffer.borrow_mut().write(state::change(self.home(), key, None));
            }
        }
        Ok(())
    }
}

const FILL_BEFORE_COMMIT_BYTES: usize = 64 << 10;
const RECORD_KEPT_MS: u64 = 3_600_000;
const RECORDS_SAMPLED: usize = 8;
