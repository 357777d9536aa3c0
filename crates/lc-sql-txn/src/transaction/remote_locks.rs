//! Locks on other nodes, and a statement's batch of them.

use std::collections::{BTreeMap, BTreeSet};

use lc_sql_types::{Result, bail};

use super::Transaction;
use super::locking::SPANNING_TIMEOUT;
use crate::peers::{Encoding, Lock, Request};
use crate::read_set::ReadSet;
use crate::{Fault, KeyRange, LockMode, LockName, LockWait, Partition, Partitions, StorageId, Version};

type Batch = BTreeMap<Partition, BTreeSet<Lock>>;

/// The requests that a statement has collected, and what it has read as if they were granted.
#[derive(Default)]
pub(super) struct Deferred {
    /// The number of locks that the transaction had before the statement.
    earlier_locks: usize,
    batch: Batch,
    /// The version of the schema when the first request was collected.
    schema: u64,
    memory_bytes: usize,
    checks: ReadSet,
    /// For each partition of the checks, a version that precedes them.
    since: BTreeMap<Partition, Version>,
}

impl Transaction {
    /// Collects the following requests that would wait on other nodes, until [`Transaction::acquire_deferred`].
    pub fn defer_locks(&self) {
        let earlier_locks = self.locks.borrow().transaction.len();
        self.progress.borrow_mut().deferred.get_or_insert_with(|| Deferred { earlier_locks, ..Deferred::default() });
    }

    /// Takes the collected locks. True if the statement must run again, because what it has checked may have changed.
    pub fn acquire_deferred(&self) -> Result<bool> {
        let deferred = self.progress.borrow_mut().deferred.take();
        let Some(deferred) = deferred.filter(|deferred| !deferred.batch.is_empty()) else { return Ok(false) };
        self.confirm()?;
        if !self.lock_batch(deferred.batch, deferred.earlier_locks)?
            || self.current_version(Partitions::NONE)?.schema != deferred.schema
        {
            return Ok(true);
        }
        for (id, range) in deferred.checks.ranges() {
            let since = deferred.since[&id.partition()].number(id.partition());
            if self.access(|storage| storage.has_changed(since, id, range))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Takes a lock in each of these partitions, and waits for them.
    pub fn lock_in_all(&self, partitions: Partitions, name: LockName, mode: LockMode) -> Result<()> {
        if partitions.len() <= 1 || self.progress.borrow().deferred.is_some() {
            return partitions.iter().try_for_each(|it| self.lock_in(it, name.clone(), mode, LockWait::Wait).map(drop));
        }
        let earlier_locks = self.locks.borrow().transaction.len();
        self.lock_batch(partitions.iter().map(|it| (it, [(name.clone(), mode)].into())).collect(), earlier_locks)
            .map(drop)
    }

    /// Tries all locks at once. If one is taken, gives up all but the earlier ones, waits for them in the order of their
    /// partitions, and returns false. So two statements do not deadlock over the locks that are nearest to each.
    pub(super) fn lock_batch(&self, mut batch: Batch, earlier_locks: usize) -> Result<bool> {
        if self.through_failover(|| self.request_locks(&batch, LockWait::NoWait))? {
            return Ok(true);
        }
        for (partition, lock) in &self.locks.borrow().transaction[earlier_locks..] {
            batch.entry(*partition).or_default().insert(lock.clone());
        }
        self.release_locks(earlier_locks);
        for of_partition in batch.into_iter().map(|entry| Batch::from([entry])) {
            self.through_failover(|| self.request_locks(&of_partition, LockWait::Wait))?;
        }
        Ok(false)
    }

    pub(super) fn lock_remote(&self, partition: Partition, lock: Lock, wait: LockWait) -> Result<bool> {
        if self.locks.borrow().remote.get(&partition).is_some_and(|held| held.contains(&lock)) {
            return Ok(true);
        }
        let is_first = self.progress.borrow().deferred.as_ref().is_some_and(|deferred| deferred.batch.is_empty());
        let schema = is_first.then(|| self.current_version(Partitions::NONE)).transpose()?.map(|it| it.schema);
        if let Some(deferred) = self.progress.borrow_mut().deferred.as_mut().filter(|_| wait == LockWait::Wait) {
            deferred.schema = schema.unwrap_or(deferred.schema);
            let (bytes, is_object) = (lock.0.memory_bytes(), matches!(lock.0, LockName::Object(_)));
            if deferred.batch.entry(partition).or_default().insert(lock) {
                deferred.memory_bytes += bytes;
                // The statement then rereads the schema, which covers the changes before `deferred.schema`.
                self.locks.borrow_mut().object_grants += u64::from(is_object);
            }
            if deferred.memory_bytes > DEFERRED_BYTES_MAX {
                bail!(OUT_OF_MEMORY, "out of memory for locks in other regions; lock fewer rows at a time");
            }
            return Ok(true);
        }
        let batch = Batch::from([(partition, [lock].into())]);
        self.through_failover(|| self.request_locks(&batch, wait))
    }

    /// Asks all primaries in parallel. False if one of them has refused; the others' locks are held then.
    pub(super) fn request_locks(&self, batch: &Batch, wait: LockWait) -> Result<bool, Fault> {
        let timeout = self.lock_timeout.get().unwrap_or(SPANNING_TIMEOUT).min(SPANNING_TIMEOUT);
        let timeout_ms = (wait == LockWait::Wait).then_some(timeout.as_millis() as u64);
        let (mut sent, mut is_granted) = (Vec::new(), true);
        let mut outcome = batch.iter().try_for_each(|(&partition, locks)| {
            if self.local(partition)?.is_some() {
                for (name, mode) in locks {
                    is_granted = is_granted && self.lock_local(partition, name.clone(), *mode, wait)?;
                }
                return Ok(());
            }
            let (held, none) = (self.locks.borrow(), BTreeSet::new());
            let locks: Vec<Lock> = locks.difference(held.remote.get(&partition).unwrap_or(&none)).cloned().collect();
            if !locks.is_empty() {
                self.send(partition, &Request::Lock { locks: locks.clone(), timeout_ms })?;
                sent.push((partition, locks));
            }
            Ok(())
        });
        for (partition, locks) in sent {
            outcome = outcome.and_then(|()| {
                match bool::decode(self.receive_and_catch_up(partition)?)? {
                    true => self.locks.borrow_mut().add_remote(partition, locks),
                    false => is_granted = false,
                }
                Ok(())
            });
            match outcome {
                Ok(()) => {}
                Err(_) if self.has_remote_locks(partition) => _ = self.send_release(partition),
                // The participant may still be waiting, and the next request must not queue behind it.
                Err(_) => self.close_link(partition),
            }
        }
        outcome.map(|()| is_granted)
    }

    /// Makes a participant release whatever this transaction does not list as held.
    pub(super) fn send_release(&self, partition: Partition) -> Result<(), Fault> {
        let kept = self.locks.borrow().remote.get(&partition).map_or(0, BTreeSet::len) as u64;
        self.send(partition, &Request::Release { kept })
    }

    /// Fails unless all locks have been held until now.
    pub(super) fn check_locks(&self) -> Result<()> {
        self.check_term()?;
        let remote: Partitions = self.locks.borrow().remote.keys().copied().collect();
        let sent = remote.iter().try_for_each(|partition| self.send_release(partition));
        let checked = sent.and_then(|()| remote.iter().try_for_each(|partition| self.receive(partition).map(drop)));
        checked.map_err(|fault| self.report_participant(fault))
    }

    pub(super) fn has_remote_locks(&self, partition: Partition) -> bool {
        self.locks.borrow().remote.contains_key(&partition)
    }

    /// Notes a read that a collected lock may have to protect. `version` is that of the read, if it has one; otherwise
    /// call this first.
    pub(super) fn note_check(
        &self,
        version: Option<&Version>,
        id: StorageId,
        range: &dyn Fn() -> KeyRange,
    ) -> Result<()> {
        let partition = id.partition();
        let known = match &self.progress.borrow().deferred {
            Some(it) if !it.batch.is_empty() => it.since.get(&partition).map(|since| since.number(partition)),
            _ => return Ok(()),
        };
        let older = match version {
            Some(version) => known.is_none_or(|known| version.number(partition) < known).then(|| version.clone()),
            None => known.is_none().then(|| self.current_version(partition.into())).transpose()?,
        };
        if let Some(deferred) = &mut self.progress.borrow_mut().deferred {
            deferred.since.extend(older.map(|version| (partition, version)));
            deferred.checks.add(id, range(), DEFERRED_BYTES_MAX);
        }
        Ok(())
    }
}

/// About 150,000 locks, which fit into one request and one prepared record.
const DEFERRED_BYTES_MAX: usize = 32 << 20;
