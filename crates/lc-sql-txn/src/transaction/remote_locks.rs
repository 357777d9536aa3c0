//! Locks on other nodes, and a statement's batch of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lc_sql_types::{Result, bail};

use super::Transaction;
use super::held_locks::{Held, RemoteLocks};
use super::locking::SPANNING_TIMEOUT;
use crate::peers::{Encoding, Lock, Request};
use crate::read_set::ReadSet;
use crate::{Fault, KeyRange, LockMode, LockName, LockWait, Partition, Partitions, StorageId, Version};

/// A lock, and the partition in which it is requested.
pub(super) type Placed = (Partition, Lock);

/// The requests that a statement has collected, and what it has read as if they were granted.
#[derive(Default)]
pub(super) struct Deferred {
    /// The number of locks that the transaction had before the statement.
    earlier_locks: usize,
    /// In the statement's order, each with the number of locks that the transaction had at that time.
    batch: Vec<(usize, Placed)>,
    collected: BTreeSet<Placed>,
    /// The version of the schema when the first request was collected.
    schema: u64,
    memory_bytes: usize,
    /// Whether an earlier batch of the statement has found that it must run again.
    is_outdated: bool,
    checks: ReadSet,
    /// For each partition of the checks, a version that precedes them.
    since: BTreeMap<Partition, Version>,
}

impl Transaction {
    /// Collects the following requests that would wait on other nodes, until [`Transaction::acquire_deferred`].
    pub fn defer_locks(&self) {
        let earlier_locks = self.locks.borrow().next;
        self.progress.borrow_mut().deferred.get_or_insert_with(|| Deferred { earlier_locks, ..Deferred::default() });
    }

    /// Takes the collected locks. True if the statement must run again, because what it has checked may have changed.
    pub fn acquire_deferred(&self) -> Result<bool> {
        let deferred = self.progress.borrow_mut().deferred.take();
        let Some(deferred) = deferred else { return Ok(false) };
        let is_outdated = deferred.is_outdated;
        Ok(!deferred.batch.is_empty() && self.acquire_batch(deferred)? || is_outdated)
    }

    fn acquire_batch(&self, deferred: Deferred) -> Result<bool> {
        self.confirm()?;
        let collected: Vec<Placed> = deferred.batch.iter().map(|(_, lock)| lock.clone()).collect();
        if !self.try_locks(&collected)? {
            // The statement must not hold a lock while it waits for one that it has asked for earlier.
            let all = self.with_granted(deferred.batch, deferred.earlier_locks);
            self.release_locks(deferred.earlier_locks);
            return self.wait_in_order(&all).map(|()| true);
        } else if self.current_version(Partitions::NONE)?.schema != deferred.schema {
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
        let mode = self.usable_mode(&name, mode)?;
        self.lock_batch(&partitions.iter().map(|it| (it, (name.clone(), mode))).collect::<Vec<_>>())
    }

    /// Takes locks in their order, with one round trip if all are free.
    pub(super) fn lock_batch(&self, locks: &[Placed]) -> Result<()> {
        if self.try_locks(locks)? { Ok(()) } else { self.wait_in_order(locks) }
    }

    /// Takes all of the locks or none, without waiting.
    pub(super) fn try_locks(&self, locks: &[Placed]) -> Result<bool> {
        let earlier_locks = self.locks.borrow().next;
        let is_granted = self.through_failover(|| self.request_locks(locks, LockWait::NoWait))?;
        if !is_granted {
            self.release_locks(earlier_locks);
        }
        Ok(is_granted)
    }

    /// Halves the list until it can wait in one partition, so that the free parts take few round trips.
    fn wait_in_order(&self, locks: &[Placed]) -> Result<()> {
        if locks.iter().all(|(partition, _)| *partition == locks[0].0) {
            return self.through_failover(|| self.request_locks(locks, LockWait::Wait)).map(drop);
        }
        let mut boundaries = (1..locks.len()).filter(|&at| !is_same_key(&locks[at - 1], &locks[at]));
        let middle = boundaries.clone().find(|&at| at >= locks.len() / 2).or_else(|| boundaries.next_back());
        let Some((first, second)) = middle.map(|at| locks.split_at(at)) else { return self.wait_for_each_alone(locks) };
        self.lock_batch(first).and_then(|()| self.lock_batch(second))
    }

    /// Waits for one lock at a time while it holds none of the others, until those are free too.
    pub(super) fn wait_for_each_alone(&self, locks: &[Placed]) -> Result<()> {
        let earlier_locks = self.locks.borrow().next;
        for lock in locks.chunks(1).cycle() {
            self.through_failover(|| self.request_locks(lock, LockWait::Wait))?;
            if self.try_locks(locks)? {
                break;
            }
            self.release_locks(earlier_locks);
            self.waiter.check_interrupt()?;
        }
        Ok(())
    }

    /// Merges collected requests with the locks that the statement was granted at once.
    fn with_granted(&self, batch: Vec<(usize, Placed)>, earlier_locks: usize) -> Vec<Placed> {
        let held = self.locks.borrow();
        let (mut granted, mut all) =
            (held.listed.iter().skip_while(|it| it.number < earlier_locks).peekable(), Vec::new());
        let placed = |it: &Held| (it.partition, it.lock.clone());
        for (position, lock) in batch {
            all.extend(std::iter::from_fn(|| granted.next_if(|it| it.number < position)).map(placed));
            all.push(lock);
        }
        all.extend(granted.map(placed));
        all
    }

    pub(super) fn lock_remote(&self, partition: Partition, lock: Lock, wait: LockWait) -> Result<bool> {
        if self.locks.borrow().has_remote(partition, &lock) {
            return Ok(true);
        } else if wait == LockWait::NoWait || self.progress.borrow().deferred.is_none() {
            let locks = [(partition, lock)];
            return self.through_failover(|| self.request_locks(&locks, wait));
        }
        let bytes = self.collect_lock((partition, lock))?;
        if self.spill.get().is_some_and(|spill| bytes > spill.memory_bytes) && self.can_spill()? {
            // An outdated statement goes on, so that it has all its locks when it runs again.
            let is_outdated = self.acquire_deferred()?;
            let earlier_locks = self.locks.borrow().next;
            self.progress.borrow_mut().deferred = Some(Deferred { earlier_locks, is_outdated, ..Deferred::default() });
        } else if bytes > DEFERRED_BYTES_MAX {
            bail!(OUT_OF_MEMORY, "out of memory for locks in other regions; lock fewer rows at a time");
        }
        Ok(true)
    }

    /// Adds a request to the batch, and returns the batch's size.
    fn collect_lock(&self, placed: Placed) -> Result<usize> {
        let is_first = self.progress.borrow().deferred.as_ref().is_some_and(|deferred| deferred.batch.is_empty());
        let schema = is_first.then(|| self.current_version(Partitions::NONE)).transpose()?.map(|it| it.schema);
        let Some(deferred) = &mut self.progress.borrow_mut().deferred else { return Ok(0) };
        deferred.schema = schema.unwrap_or(deferred.schema);
        if deferred.collected.insert(placed.clone()) {
            let (held, name) = (&mut *self.locks.borrow_mut(), &placed.1.0);
            deferred.memory_bytes += name.memory_bytes();
            // The statement then rereads the schema, which covers the changes before `deferred.schema`.
            held.object_grants += u64::from(matches!(name, LockName::Object(_)));
            deferred.batch.push((held.next, placed));
        }
        Ok(deferred.memory_bytes)
    }

    /// Asks all primaries in parallel. False if one of them has refused; the others' locks are held then.
    pub(super) fn request_locks(&self, locks: &[Placed], wait: LockWait) -> Result<bool, Fault> {
        let (mut sent, mut is_granted) = (Vec::new(), true);
        let mut outcome = locks.iter().map(|it| it.0).collect::<Partitions>().iter().try_for_each(|partition| {
            let locks = locks.iter().filter(|it| it.0 == partition).map(|(_, lock)| lock);
            if self.local(partition)?.is_some() {
                for (name, mode) in locks {
                    is_granted = is_granted && self.lock_local(partition, name.clone(), *mode, wait)?;
                }
                return Ok(());
            }
            // Both nodes count the locks, so none that is listed may be requested twice.
            let is_held = |lock| self.locks.borrow().has_remote(partition, lock);
            let mut seen = BTreeSet::new();
            let locks: Vec<Lock> = locks.filter(|&lock| !is_held(lock) && seen.insert(lock)).cloned().collect();
            if !locks.is_empty() {
                self.send(partition, &self.lock_request(locks.clone(), wait)?)?;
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
                // The participant may still be waiting. Both the release and the end of the link stop that.
                Err(_) => self.close_link(partition),
            }
        }
        outcome.and_then(|()| self.limit_lock_memory().map_err(Fault::from)).map(|()| is_granted)
    }

    fn lock_request(&self, locks: Vec<Lock>, wait: LockWait) -> Result<Request> {
        let timeout_ms = |limit: Duration| {
            let timeout = self.lock_timeout.get().map_or(limit, |timeout| timeout.min(limit));
            (wait == LockWait::Wait).then_some(timeout.as_millis() as u64)
        };
        Ok(match self.has_all_lock_modes()? {
            true => Request::LockFor { coordinator: self.owner, locks, timeout_ms: timeout_ms(NO_TIMEOUT) },
            false => Request::Lock { locks, timeout_ms: timeout_ms(SPANNING_TIMEOUT) },
        })
    }

    /// Makes a participant release whatever this transaction does not list as held.
    pub(super) fn send_release(&self, partition: Partition) -> Result<(), Fault> {
        let kept = self.locks.borrow().remote.get(&partition).map_or(0, RemoteLocks::count) as u64;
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

/// Whether two locks come from one call of [`Transaction::lock_key_in_all`]. The locks of this crate's own records have
/// equal keys too, but keep their places in the queues.
fn is_same_key((_, (first, first_mode)): &Placed, (_, (second, second_mode)): &Placed) -> bool {
    let (LockName::Key(a, first), LockName::Key(b, second)) = (first, second) else { return false };
    (a.base(), first, first_mode) == (b.base(), second, second_mode) && a.base() != StorageId::STATE
}

const NO_TIMEOUT: Duration = Duration::from_millis(u64::MAX);
/// Without spilling: about 150,000 locks, which fit into one request and one prepared record.
const DEFERRED_BYTES_MAX: usize = 32 << 20;
