//! The commit over several partitions. docs/internals/sql-regions.md numbers its rules.

use std::time::Duration;

use bytes::Bytes;
use lc_sql_types::{Result, bail};

use super::Transaction;
use crate::database::{Prepared, records};
use crate::fault::over_limit;
use crate::peers::{Encoding, Lock, Request};
use crate::{At, StorageId, Wanted, Write};
use crate::{Change, Fault, Freshness, LockMode, LockName, LockWait, Partition, Partitions, PrimaryFault};

impl Transaction {
    /// A partition of this node whose regions all store the whole entry. Otherwise a failover could keep half of it.
    pub(super) fn choose_anchor(&self, written: Partitions, is_ddl: bool) -> Result<Partition> {
        let progress = self.progress.borrow();
        // Only the main partition's term keeps new maps from being deleted as garbage.
        let here = if is_ddl { Partitions::MAIN } else { (progress.joined - progress.remote) | self.home() };
        if let Some(only) = written.only().filter(|&only| here.contains(only)) {
            return Ok(only);
        }
        let places = written.iter().map(|partition| self.place(partition)).collect::<Result<Vec<_>>>()?;
        let mut is_lossy = places.iter().any(|place| place.is_lossy);
        let unused = if is_ddl { Partitions::NONE } else { self.partitions()? - here - progress.remote };
        // Only an entry of the global partition waits for the holders of its read leases.
        for candidate in [here & written & Partition::GLOBAL, here & written, here - written, unused]
            .into_iter()
            .flat_map(Partitions::iter)
        {
            let anchor = self.place(candidate)?;
            if unused.contains(candidate) && !anchor.is_primary {
                continue;
            }
            if places.iter().all(|place| anchor.is_within(place) && !anchor.is_lossy && !place.is_lossy) {
                return Ok(candidate);
            }
            is_lossy |= anchor.is_lossy;
        }
        // For example, a second node has joined the region of a partition with `ack=local`. A retry chooses another home.
        if self.has_other_home.get() && self.place(self.home())?.is_lossy {
            bail!(SERIALIZATION_FAILURE, "the transaction's coordinator can no longer commit it; it can be retried");
        }
        let rule = match is_lossy {
            true => "ack=local, so a failover could discard a part of it",
            false if is_ddl => "a restricted placement, and it also changes the schema",
            false => "a placement that does not include all regions of its coordinator",
        };
        bail!(FEATURE_NOT_SUPPORTED, "the transaction cannot span primaries: some of its rows have {rule}; split it")
    }

    /// Rules 2 to 5. The client waits for the partitions in `awaited`; returns those that have not answered.
    pub(super) fn commit_anchored(
        &self,
        anchor: Partition,
        changes: &[Change<'_>],
        awaited: Partitions,
    ) -> Result<Partitions> {
        let (primary, others) = (self.join(anchor)?, self.locks.borrow().partitions() - anchor);
        let (unique, wall_ms) = (self.database.new_owner(self.owner.session), self.storage.borrow().wall_ms());
        let id = [&[anchor.0][..], &wall_ms.to_be_bytes(), &unique.session.to_be_bytes(), &unique.id.to_be_bytes()];
        let attempt = Bytes::from(id.concat());
        self.lock_local(anchor, attempt_lock(&attempt).1, LockMode::Exclusive, LockWait::Wait)?;
        if let Err(fault) = self.prepare_all(others, &attempt) {
            self.release_locks(0);
            others.iter().for_each(|partition| _ = self.start_finish(partition, &attempt, false));
            return Err(self.report_participant(fault));
        }
        let outcome = self.write_with_schema_list(&primary, changes, |changes| {
            // This removes nothing, but makes the entry a write of the anchor's table.
            let changes = [&[record(anchor, &attempt, None)], changes].concat();
            primary.write(&mut **self.storage.borrow_mut(), Write::Anchored(&changes))
        });
        let mut silent = Partitions::NONE;
        if !matches!(outcome, Err(Fault { primary: Some(PrimaryFault::OutcomeUnknown), .. })) {
            self.progress.borrow_mut().is_committed = outcome.is_ok();
            self.release_locks(0);
            silent = self.finish_all(others, &attempt, if outcome.is_ok() { awaited } else { Partitions::NONE });
        }
        outcome.map(|()| silent).map_err(|fault| self.report(fault))
    }

    fn prepare_all(&self, partitions: Partitions, attempt: &Bytes) -> Result<(), Fault> {
        let remote: Partitions = partitions.iter().filter(|&partition| self.has_remote_locks(partition)).collect();
        remote.iter().try_for_each(|partition| self.send(partition, &Request::Prepare { attempt: attempt.clone() }))?;
        (partitions - remote).iter().try_for_each(|partition| self.prepare(partition, attempt))?;
        (partitions - remote).iter().try_for_each(|partition| self.await_commits(partition, None))?;
        remote.iter().try_for_each(|partition| {
            let (position, _) = self.receive(partition)?;
            self.locks.borrow_mut().take_partition(partition);
            // Every node that has the entry must have the record too.
            self.storage.borrow_mut().await_position(&position)
        })
    }

    /// Hands the locks in a partition of this node over to a record, without waiting for its commit.
    pub(super) fn prepare(&self, partition: Partition, attempt: &Bytes) -> Result<()> {
        let (primary, owner) = (self.join(partition)?, self.database.new_owner(self.owner.session));
        let mut locks = self.locks.borrow_mut().take_partition(partition);
        locks.iter().for_each(|(name, mode)| primary.locks.lock().transfer(name, self.claim(*mode, false), owner));
        // The record cannot list spilled locks, so a new primary locks their whole maps until the outcome is known.
        let maps = primary.locks.lock().transfer_spilled(self.owner, owner);
        locks.extend(maps.into_iter().map(|id| (LockName::all_keys_of(id), LockMode::AccessExclusive)));
        let (value, wall_ms) = (locks.encode(), self.storage.borrow().wall_ms());
        let outcome = match value.len() {
            ..RECORD_BYTES_MAX => self.write_early(partition, Write::Note(&[record(partition, attempt, Some(&value))])),
            _ => Err(over_limit("the transaction holds too many locks in several regions; split it into smaller ones")),
        };
        primary.prepared.lock().insert(attempt.clone(), Prepared { owner, locks, wall_ms });
        outcome
    }

    /// Returns the awaited participants that were not reached. They recover by rule 6.
    fn finish_all(&self, partitions: Partitions, attempt: &Bytes, mut awaited: Partitions) -> Partitions {
        let started: Vec<_> =
            partitions.iter().map(|it| (it, self.start_finish(it, attempt, awaited.contains(it)))).collect();
        for (partition, started) in started.into_iter().filter(move |&(partition, _)| awaited.contains(partition)) {
            let mut started = Some(started);
            let finished = self.through_failover(|| {
                let is_local = started.take().unwrap_or_else(|| self.start_finish(partition, attempt, true));
                let outcome = is_local.and_then(|is_local| self.await_finish(partition, is_local));
                outcome.map_err(|fault| Fault { primary: Some(PrimaryFault::NotPrimary), ..fault })
            });
            awaited = if finished.is_ok() { awaited - partition } else { awaited };
        }
        self.fault.take();
        awaited
    }

    /// Rule 5 for a commit whose coordinator has failed: the primaries that may not have it apply what this node has.
    pub(super) fn finish_for_predecessor(&self) -> Result<()> {
        let is_empty = |partition| self.count(StorageId::PREPARED.in_partition(partition)) == Ok(0);
        // A removal counts once it is committed. The session cannot have written a partition that it may not read.
        let has_records = |&partition: &Partition| {
            let is_settled = || self.storage.borrow_mut().settle(partition, None).is_ok();
            self.place(partition).is_ok_and(|place| place.is_readable)
                && !(is_empty(partition) && is_settled() && is_empty(partition))
        };
        let others = (self.partitions()? - self.home()).iter().filter(has_records).collect();
        require_confirmed(self.finish_all(others, &Bytes::new(), others))
    }

    fn await_finish(&self, partition: Partition, is_local: bool) -> Result<(), Fault> {
        if !is_local {
            return self.receive_and_catch_up(partition).map(drop);
        }
        let mut storage = self.storage.borrow_mut();
        storage.settle(partition, None).and_then(|()| storage.term(partition).map(drop))
    }

    /// Whether a row that a snapshot shows may have moved to another partition, and changed there.
    pub fn may_have_moved(&self, storage: StorageId, key: &[u8]) -> Result<bool> {
        let (partition, row) = (storage.partition(), LockName::key(storage, key));
        if self.buffer.borrow().is_written_since(storage, key, 0)? {
            return Ok(false);
        }
        let prepared = StorageId::PREPARED.in_partition(partition);
        if self.count(prepared)? > 0 {
            for (_, record) in self.access(|stored| records(&mut **stored, At::Applied, prepared, &[]))? {
                let covers_row = |name: &LockName| *name == row || name.locked_map() == Some(storage);
                if Vec::<Lock>::decode(record)?
                    .iter()
                    .any(|(name, mode)| covers_row(name) && *mode >= LockMode::Exclusive)
                {
                    return Ok(true);
                }
            }
        }
        Ok(self.access(|stored| stored.get(At::Applied, storage, key))?.is_none())
    }

    /// Returns whether the partition's primary is this node.
    fn start_finish(&self, partition: Partition, attempt: &Bytes, is_awaited: bool) -> Result<bool, Fault> {
        if self.place(partition)?.is_primary {
            return self.finish(partition, attempt).map(|()| true);
        }
        let position = self.storage.borrow_mut().position()?;
        self.send(partition, &Request::Finish { attempt: attempt.clone(), position, is_awaited }).map(|()| false)
    }

    /// Releases prepared locks. The record's removal precedes whatever their next holders write.
    pub(super) fn finish(&self, partition: Partition, attempt: &Bytes) -> Result<(), Fault> {
        let storage = &mut **self.storage.borrow_mut();
        let primary = self.database.primary(partition, storage, &*self.waiter)?;
        primary.write(storage, Write::Note(&[record(partition, attempt, None)]))?;
        primary.release_prepared(attempt);
        Ok(())
    }

    /// Rule 6, for a partition of this node.
    pub(super) fn recover(&self, partition: Partition) -> Result<()> {
        let (primary, now_ms) = (self.join(partition)?, self.storage.borrow().wall_ms());
        let is_old = |prepared: &Prepared| Duration::from_millis(prepared.wall_ms.abs_diff(now_ms)) > RECOVER_AFTER;
        let old: Vec<Bytes> =
            primary.prepared.lock().iter().filter(|(_, it)| is_old(it)).map(|(id, _)| id.clone()).collect();
        let mut unreachable = Partitions::NONE;
        for attempt in old {
            let (anchor, name) = attempt_lock(&attempt);
            match (!unreachable.contains(anchor)).then(|| self.has_ended(anchor, name)) {
                Some(Ok(true)) => self.finish(partition, &attempt).map_err(|fault| self.report(fault))?,
                Some(Err(_)) => unreachable |= anchor,
                _ => {}
            }
            self.release_locks(0);
        }
        Ok(())
    }

    fn has_ended(&self, anchor: Partition, attempt: LockName) -> Result<bool, Fault> {
        if !self.partitions()?.contains(anchor) {
            return Ok(true);
        }
        let is_free = self.request_locks(&[(anchor, (attempt, LockMode::Share))], LockWait::NoWait)?;
        if self.local(anchor)?.is_some() {
            self.storage.borrow_mut().version(Wanted::new(anchor.into(), Freshness::Strong))?;
            self.check_term()?;
        }
        Ok(is_free)
    }
}

/// A strong read in a `silent` partition could still miss the commit, so the client must not be told of a success.
pub(super) fn require_confirmed(silent: Partitions) -> Result<()> {
    if !silent.is_empty() {
        let why = "the transaction was committed, but one of its regions has not confirmed that it has the changes";
        bail!(TRANSACTION_RESOLUTION_UNKNOWN, "{why}");
    }
    Ok(())
}

/// The anchor of an attempt, and the lock that its coordinator holds there.
fn attempt_lock(attempt: &[u8]) -> (Partition, LockName) {
    let anchor = Partition(attempt.first().map_or(0, |number| number % Partition::COUNT));
    (anchor, LockName::key(StorageId::PREPARED.in_partition(anchor), attempt))
}

fn record<'a>(partition: Partition, attempt: &'a [u8], value: Option<&'a [u8]>) -> Change<'a> {
    Change { storage: StorageId::PREPARED.in_partition(partition), key: attempt, value }
}

const RECORD_BYTES_MAX: usize = 8 << 20;
/// Asking earlier would be safe, but a commit usually ends before this.
const RECOVER_AFTER: Duration = Duration::from_secs(1);
