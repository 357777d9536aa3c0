//! The commit, and the question whether one has happened.

use std::sync::Arc;

use bytes::Bytes;
use lc_sql_types::Result;

use super::{Isolation, Scan, Snapshot, Transaction};
use crate::database::Primary;
use crate::fault::not_serializable;
use crate::read_set::Footprint;
use crate::state::{self, CommitRecord};
use crate::{CommitId, Direction, Fault, Freshness, KeyRange, LockMode, LockName, LockWait, StorageId, Write};

impl Transaction {
    /// Ends the transaction, even if this fails. If it has written, the id and the reply are stored with its writes.
    pub fn commit(&self, id: Option<(CommitId, &[u8])>) -> Result<()> {
        let has_locks = self.locks.borrow().transaction_count() > 0;
        let outcome = match self.has_writes() {
            true => self.commit_writes(id),
            false if has_locks => self.check_term(),
            false => Ok(()),
        };
        self.rollback();
        outcome
    }

    fn commit_writes(&self, id: Option<(CommitId, &[u8])>) -> Result<()> {
        let primary = self.join()?;
        if self.progress.borrow().created.values().any(|new| new.is_incomplete) {
            return Err(not_serializable("a failed write"));
        }
        self.progress.borrow_mut().savepoints.clear();
        // A small commit is applied at once, and needs fewer before-images.
        if self.buffer.borrow().size().commit_bytes > FILL_BEFORE_COMMIT_BYTES {
            self.fill()?;
        }
        if let Some((id, reply)) = id {
            self.record_commit(id, reply)?;
        }
        self.update_markers();
        let reads = std::mem::take(&mut self.progress.borrow_mut().reads);
        let footprint = Arc::new(Footprint { reads, writes: self.buffer.borrow_mut().take_all() });
        let write = || self.access(|storage| primary.write(storage, Write::Commit(&footprint.writes.changes())));
        if self.isolation() == Isolation::Serializable {
            let outcome = self.validate(&primary, &footprint).and_then(|()| write());
            primary.committing.lock().retain(|other| !Arc::ptr_eq(other, &footprint));
            outcome?;
        } else {
            write()?;
        }
        let mut progress = self.progress.borrow_mut();
        progress.created.clear();
        self.is_writer.set(true);
        // If this fails, the next primary finds the markers.
        if !progress.dropped.is_empty()
            && let Ok(version) = self.storage.borrow_mut().version(Freshness::Local)
        {
            primary.garbage.lock().extend(progress.dropped.iter().map(|&(id, _)| (id, version.number)));
        }
        Ok(())
    }

    /// New maps stop being garbage with the commit, and dropped ones become garbage.
    fn update_markers(&self) {
        let (progress, mut buffer) = (self.progress.borrow(), self.buffer.borrow_mut());
        for (id, _) in progress.created.iter().filter(|(_, new)| new.has_marker) {
            buffer.write(state::change(&state::key(state::GARBAGE, id.0), None));
        }
        for &(id, _) in &progress.dropped {
            buffer.take(id);
            buffer.write(state::change(&state::key(state::GARBAGE, id.0), Some(state::MARKER)));
        }
    }

    /// Checks that the reads are still current. Concurrent commits are applied in any order, so they must be
    /// independent in both directions.
    fn validate(&self, primary: &Primary, footprint: &Arc<Footprint>) -> Result<()> {
        let conflict = || Err(not_serializable("read/write dependencies among transactions"));
        let mut committing = primary.committing.lock();
        if committing.iter().any(|other| footprint.reads_writes_of(other) || other.reads_writes_of(footprint)) {
            return conflict();
        }
        committing.push(footprint.clone());
        drop(committing);
        let Some(since) = self.progress.borrow().version.as_ref().map(|version| version.number) else { return Ok(()) };
        let mut previous = None;
        for (id, range) in footprint.reads.ranges() {
            let has_changed = |id, range: &KeyRange| self.access(|storage| storage.has_changed(since, id, range));
            let was_dropped = || has_changed(StorageId::STATE, &KeyRange::key(&state::key(state::GARBAGE, id.0)));
            if has_changed(id, range)? || previous.replace(id) != Some(id) && was_dropped()? {
                return conflict();
            }
        }
        Ok(())
    }

    /// The number and the reply of the last commit of the id's session. The answer is final: from now on, no commit
    /// of that session up to this id can succeed. Call it between transactions.
    pub fn outcome(&self, id: CommitId) -> Result<Option<(u64, Bytes)>> {
        let fence = || {
            let mut record = self.lock_record(&id.key())?;
            record.fence = record.fence.max(id.number.saturating_add(1));
            self.write_record(&id.key(), &mut record);
            let writes = self.buffer.borrow_mut().take_all();
            self.write_early(Write::Commit(&writes.changes())).map(|()| record.last)
        };
        let outcome = fence();
        self.rollback();
        outcome
    }

    fn record_commit(&self, id: CommitId, reply: &[u8]) -> Result<()> {
        let key = id.key();
        let mut record = self.lock_record(&key)?;
        if id.number < record.fence {
            return Err(self.report(Fault::lost()));
        }
        record.last = Some((id.number, Bytes::copy_from_slice(reply)));
        self.write_record(&key, &mut record);
        Ok(())
    }

    fn lock_record(&self, key: &[u8]) -> Result<CommitRecord> {
        self.lock(LockName::key(StorageId::STATE, key), LockMode::Exclusive, LockWait::Wait)?;
        self.record(key)?.map_or_else(|| self.expire_records_after(key).map(|()| CommitRecord::default()), Ok)
    }

    fn record(&self, key: &[u8]) -> Result<Option<CommitRecord>> {
        self.get(&Snapshot::latest(), StorageId::STATE, key)?.map(CommitRecord::decode).transpose()
    }

    fn write_record(&self, key: &[u8], record: &mut CommitRecord) {
        record.written_ms = self.storage.borrow().wall_ms();
        self.buffer.borrow_mut().write(state::change(key, Some(&record.encode())));
    }

    /// Keys are random, so each new record examines a sample of the others. That keeps the expired ones a minority.
    fn expire_records_after(&self, key: &[u8]) -> Result<()> {
        let range = KeyRange { start: key.to_vec(), ..KeyRange::prefix(&[state::COMMIT]) };
        let mut scan = Scan::new(&Snapshot::latest(), StorageId::STATE, range, Direction::Forward);
        let cutoff_ms = self.storage.borrow().wall_ms().saturating_sub(RECORD_KEPT_MS);
        for _ in 0..RECORDS_SAMPLED {
            let Some((key, _)) = scan.next(self)? else { break };
            let has_expired = || self.record(key).map(|found| found.is_some_and(|found| found.written_ms < cutoff_ms));
            let lock = || self.lock(LockName::key(StorageId::STATE, key), LockMode::Exclusive, LockWait::NoWait);
            if has_expired()? && lock()? && has_expired()? {
                self.buffer.borrow_mut().write(state::change(key, None));
            }
        }
        Ok(())
    }
}

const FILL_BEFORE_COMMIT_BYTES: usize = 64 << 10;
const RECORD_KEPT_MS: u64 = 3_600_000;
const RECORDS_SAMPLED: usize = 8;
