//! What SERIALIZABLE adds to one snapshot for all statements: the checks at the commit.

use std::sync::Arc;
use std::time::Duration;

use lc_sql_types::{Error, Result};

use super::{Isolation, Transaction};
use crate::database::Primary;
use crate::fault::not_serializable;
use crate::history::Overlap;
use crate::read_set::Footprint;
use crate::{Freshness, KeyRange, LockMode, Partition, Partitions, StorageId, Version, Wanted, state};

impl Transaction {
    /// Promises that the transaction only reads. A deferrable one waits for a snapshot with which it cannot fail.
    pub fn set_read_only(&self, is_deferrable: bool) {
        let progress = &mut *self.progress.borrow_mut();
        (progress.is_read_only, progress.is_deferrable) = (true, is_deferrable);
    }

    /// A strong version for a serializable transaction.
    pub(super) fn serializable_version(&self, partitions: Partitions) -> Result<Version> {
        let here: Vec<_> = (partitions - Partition::GLOBAL).iter().filter_map(|it| self.primary_here(it)).collect();
        if !self.progress.borrow().is_deferrable {
            return self.announced_version(partitions, &here);
        }
        if partitions.len() > 1 {
            // Such a snapshot itself keeps the running writers from being backdated, so they must end before it.
            self.announce(&here, || ());
            self.await_earlier_writers(&here)?;
        }
        loop {
            let version = self.announced_version(partitions, &here)?;
            self.await_earlier_writers(&here)?;
            if here.iter().all(|primary| primary.history.lock().protect(self.owner)) {
                return Ok(version);
            }
            here.iter().for_each(|primary| primary.history.lock().end(self.owner));
            self.pause()?;
        }
    }

    /// Waits for the writers that could be backdated before this reader. One with locks does not wait, because those
    /// writers may be waiting for it. They then fail instead of being backdated.
    fn await_earlier_writers(&self, primaries: &[Arc<Primary>]) -> Result<()> {
        let has_locks = self.has_session_locks() || self.has_locks() || self.read_locks.borrow().len() > 0;
        let is_unsafe = |it: &Arc<Primary>| !it.has_ended() && it.history.lock().has_earlier_writer(self.owner);
        while !has_locks && primaries.iter().any(is_unsafe) {
            self.pause()?;
        }
        Ok(())
    }

    fn pause(&self) -> Result<()> {
        self.waiter.park(Duration::from_millis(10));
        self.waiter.check_interrupt()
    }

    /// The primary of each partition learns of this reader, either from its history or from its validation lock.
    /// Nobody is backdated in the global partition.
    fn announced_version(&self, partitions: Partitions, here: &[Arc<Primary>]) -> Result<Version> {
        let needs_no_lock = |only| only == Partition::GLOBAL || !here.is_empty() || !self.has_localities();
        self.announce(here, || match partitions.only().is_some_and(needs_no_lock) {
            true => self.strong_version(partitions),
            false => self.exclude_writers(partitions),
        })
    }

    /// Records in these histories when a snapshot is taken.
    fn announce<T>(&self, primaries: &[Arc<Primary>], take_snapshot: impl FnOnce() -> T) -> T {
        for primary in primaries {
            let progress = &mut *self.progress.borrow_mut();
            primary.history.lock().begin(self.owner, progress.is_read_only);
            if !progress.histories.iter().any(|known| Arc::ptr_eq(known, primary)) {
                progress.histories.push(primary.clone());
            }
        }
        let snapshot = take_snapshot();
        primaries.iter().for_each(|primary| primary.history.lock().took_snapshot(self.owner));
        snapshot
    }

    /// A version from a moment at which no serializable transaction was committing in these partitions.
    fn exclude_writers(&self, partitions: Partitions) -> Result<Version> {
        let earlier_locks = self.locks.borrow().next;
        let version = self.lock_for_validation(partitions, Partitions::NONE).and_then(|()| {
            let checked = partitions.iter().filter(|&partition| !self.has_remote_locks(partition)).collect();
            let wanted = Wanted { checked, ..Wanted::new(partitions, Freshness::Strong) };
            let version = self.access(|storage| storage.version(wanted))?;
            self.check_locks().map(|()| version)
        });
        self.release_locks(earlier_locks);
        version
    }

    /// Keeps other serializable transactions from committing changes to these partitions.
    fn lock_for_validation(&self, used: Partitions, written: Partitions) -> Result<()> {
        let is_shared = |partition| partition == Partition::GLOBAL && !written.contains(partition);
        let lock = |it| (state::validation_lock(it), if is_shared(it) { LockMode::Share } else { LockMode::Exclusive });
        self.lock_batch(&used.iter().map(|it| (it, lock(it))).collect::<Vec<_>>())
    }

    /// Finds a writer's place in the serial order: at its commit if its reads are still current, or else at its snapshot.
    pub(super) fn validate(&self, footprint: &Arc<Footprint>, is_ddl: bool) -> Result<()> {
        let used = footprint.reads.partitions() | footprint.writes.partitions();
        let overlap = if let Some(partition) = used.only().filter(|&partition| partition != Partition::GLOBAL)
            && let Some(primary) = self.local(partition)?
        {
            self.share_now(state::validation_lock(partition))?;
            primary.history.lock().begin_commit(self.owner, footprint)
        } else {
            self.lock_for_validation(used, footprint.writes.partitions()).map(|()| Overlap::None)?
        };
        let version = self.progress.borrow().version.clone();
        let is_valid = match (overlap, &version) {
            (Overlap::Conflict, _) => false,
            (_, None) => true,
            (Overlap::None, Some(version)) if !self.has_stale_reads(footprint.reads.ranges(), version)? => true,
            (_, Some(version)) => !is_ddl && self.backdate(footprint, version)?,
        };
        if is_valid { Ok(()) } else { Err(dependencies()) }
    }

    /// Only the primary of the written rows knows who has read them, so they must all be in one partition of this node.
    fn backdate(&self, footprint: &Arc<Footprint>, version: &Version) -> Result<bool> {
        let maps = || footprint.writes.storages().filter(|id| id.is_of_rows());
        let written = maps().map(StorageId::partition).collect::<Partitions>().only();
        let Some(partition) = written.filter(|&it| version.partitions.contains(it)) else { return Ok(false) };
        // At format level 14, readers on other nodes do not announce themselves.
        let (Some(primary), true) = (self.local(partition)?, self.has_all_lock_modes()?) else { return Ok(false) };
        let since = version.number(partition);
        for (id, map) in maps().filter_map(|id| Some((id, footprint.writes.map(id)?))) {
            let has_changed = |key: &[u8]| self.access(|storage| storage.has_changed(since, id, &KeyRange::key(key)));
            if !map.each_change(&KeyRange::all(), |key, _| Ok(!has_changed(key)?))? {
                return Ok(false);
            }
        }
        Ok(primary.history.lock().backdate(self.owner, footprint))
    }

    pub(super) fn end_serializable_commit(&self, is_committed: bool) {
        self.primaries.borrow().iter().for_each(|primary| primary.history.lock().end_commit(self.owner, is_committed));
    }

    /// The commit of a transaction without writes.
    pub(super) fn commit_reads(&self) -> Result<()> {
        let progress = self.progress.borrow();
        let mut histories = progress.histories.iter().map(|primary| primary.history.lock());
        if histories.all(|mut it| it.commit_reads(self.owner, &progress.reads)) { Ok(()) } else { Err(dependencies()) }
    }

    /// Call this before reporting a duplicate of a key that a concurrent transaction has inserted. If the choice of the
    /// key may rest on an outdated read of these maps, a retry can succeed, so this fails with 40001.
    pub fn check_duplicate(&self, maps: &[StorageId], index: StorageId, key: &KeyRange) -> Result<()> {
        let progress = self.progress.borrow();
        let Some(version) = progress.version.as_ref().filter(|_| progress.isolation == Isolation::Serializable) else {
            return Ok(());
        };
        let entries = version.partitions.iter().map(|partition| (index.in_partition(partition), key));
        let reads = progress.reads.ranges().filter(|(id, _)| maps.contains(&id.base()));
        if self.has_stale_reads(entries, version)? && self.has_stale_reads(reads, version)? {
            return Err(dependencies());
        }
        Ok(())
    }
}

fn dependencies() -> Error {
    not_serializable("read/write dependencies among transactions")
}
