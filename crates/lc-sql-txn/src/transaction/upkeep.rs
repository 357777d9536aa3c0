//! The work that no client waits for: ending deadlocks, recovering the locks of failed coordinators, folding overlays,
//! and deleting garbage and expired notifications.

use lc_sql_types::Result;

use super::Transaction;
use crate::database::Garbage;
use crate::peers::{Encoding, Request};
use crate::{Fault, LockMode, LockWait, Partition, Partitions, StorageId, Write, state};

impl Transaction {
    /// Does the pending work of this node's primaries, between transactions. The next call repeats whatever fails.
    /// True if it has stopped early, so that deadlocks need not wait for the end of a long fold.
    pub fn maintain(&self) -> bool {
        self.maintain_locks();
        let mut has_more = false;
        for partition in self.partitions().unwrap_or_default().iter() {
            if self.place(partition).is_ok_and(|place| place.is_primary) {
                has_more |= self.maintain_overlay(partition) == Ok(true);
                self.end();
                _ = self.expire_notifications(partition);
                self.end();
            }
        }
        self.collect(true);
        has_more
    }

    /// The part of [`Transaction::maintain`] that deletes no map.
    pub fn maintain_locks(&self) {
        self.end_deadlocks();
        for partition in self.partitions().unwrap_or_default().iter() {
            if self.place(partition).is_ok_and(|place| place.is_primary) {
                _ = self.recover(partition);
                self.end();
            } else if let Some(former) = self.database.active(partition).filter(|it| !it.prepared.lock().is_empty()) {
                // The next primary reads the records, also if it is this node again.
                former.end();
            }
        }
    }

    /// Deletes the maps that were dropped or abandoned, unless a snapshot may still read them. In a database with
    /// several partitions that takes round trips, which a client does not wait for.
    pub(super) fn collect(&self, may_wait: bool) {
        let Some(main) = self.database.active(Partition::MAIN).filter(|it| !it.garbage.lock().is_empty()) else {
            return;
        };
        let (fault, oldest) = (self.fault.get(), self.storage.borrow_mut().oldest_version());
        if let (Ok(all), Ok(oldest)) = (self.partitions(), oldest)
            && (may_wait || all == Partitions::MAIN || !self.has_peers())
        {
            // A failover may have discarded the drops of an earlier term.
            let is_current = self.join(Partition::MAIN).is_ok_and(|current| current.term == main.term);
            let mut due: Vec<Garbage> =
                main.garbage.lock().extract_if(.., |it| is_current && it.unused_from <= oldest).collect();
            for partition in all.iter() {
                let maps: Vec<_> = due.iter().filter(|it| !it.cleared.contains(partition)).map(|it| it.id).collect();
                if !maps.is_empty() && self.clear_at_primary(partition, maps).unwrap_or(false) {
                    due.iter_mut().for_each(|garbage| garbage.cleared |= partition);
                }
            }
            due.retain(|garbage| !garbage.cleared.contains(all) || self.remove_records(garbage.id).is_err());
            main.garbage.lock().append(&mut due);
            self.end();
        }
        self.fault.set(fault);
    }

    fn clear_at_primary(&self, partition: Partition, maps: Vec<StorageId>) -> Result<bool, Fault> {
        if self.local(partition)?.is_some() {
            return Ok(self.clear(partition, &maps)?);
        }
        let position = self.storage.borrow_mut().position()?;
        self.send(partition, &Request::Clear { maps, position })?;
        Ok(bool::decode(self.receive(partition)?.1)?)
    }

    /// False while a transaction may still fill one of the maps, although the main partition has aborted it.
    pub(super) fn clear(&self, partition: Partition, maps: &[StorageId]) -> Result<bool> {
        let (earlier, is_main) = (self.locks.borrow().next, partition == Partition::MAIN);
        if !is_main
            && !self.lock_local(partition, state::writer_lock(partition), LockMode::Exclusive, LockWait::NoWait)?
        {
            return Ok(false);
        }
        self.release_locks(earlier);
        for storage in maps.iter().map(|id| id.in_partition(partition)) {
            self.discard_blocks(storage)?;
            self.write_early(partition, Write::Clear(storage))?;
        }
        // The marker is in the main partition, so only there does a failover keep it with the rows.
        if is_main { Ok(true) } else { self.await_commits(partition, None).map(|()| true) }
    }

    /// Whether a snapshot on this node has an earlier schema than the latest one.
    pub(super) fn has_outdated_snapshots(&self) -> Result<bool> {
        Ok(self.current_version(Partitions::NONE)?.schema > self.access(|storage| storage.oldest_version())?)
    }

    fn remove_records(&self, id: StorageId) -> Result<()> {
        let keys = [state::SEQUENCE, state::SEQUENCE_MOVE, state::GARBAGE].map(|tag| state::key(tag, id.0));
        let removals = keys.each_ref().map(|key| state::change(Partition::MAIN, key, None));
        self.write_early(Partition::MAIN, Write::Note(&removals))?;
        self.join(Partition::MAIN).map(|main| _ = main.counters.lock().remove(&keys[0]))
    }
}
