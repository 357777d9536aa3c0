//! A transaction's locks, and its waits for them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lc_sql_types::{Error, Result, SqlState};
use parking_lot::MutexGuard;

use super::Transaction;
use crate::database::Primary;
use crate::locks::{Claim, LockTable, Requested, WaitState, deadlock};
use crate::peers::Lock;
use crate::{Fault, Format, LockMode, LockName, LockWait, Partition, Partitions, StorageId};

#[derive(Default)]
pub(super) struct HeldLocks {
    /// In the order in which they were granted.
    pub transaction: Vec<(Partition, Lock)>,
    /// Those of them that are on other nodes; no set is empty.
    pub remote: BTreeMap<Partition, BTreeSet<Lock>>,
    pub object_grants: u64,
    memory_bytes: usize,
}

/// When a wait ends without the lock, apart from interrupts and deadlocks.
#[derive(Clone, Copy, Default)]
pub(super) struct WaitLimit<'a> {
    pub timeout: Option<Duration>,
    /// Whether the coordinator has stopped waiting for this participant.
    pub is_abandoned: Option<&'a dyn Fn() -> bool>,
}

impl HeldLocks {
    pub(super) fn partitions(&self) -> Partitions {
        self.transaction.iter().map(|(partition, _)| *partition).collect()
    }

    pub(super) fn add_remote(&mut self, partition: Partition, locks: Vec<Lock>) {
        self.object_grants += u64::from(locks.iter().any(|(name, _)| matches!(name, LockName::Object(_))));
        self.remote.entry(partition).or_default().extend(locks.iter().cloned());
        self.transaction.extend(locks.into_iter().map(|lock| (partition, lock)));
    }

    /// Forgets the transaction's locks in a partition, without releasing them.
    pub(super) fn take_partition(&mut self, partition: Partition) -> Vec<Lock> {
        let locks: Vec<Lock> = self.transaction.extract_if(.., |it| it.0 == partition).map(|(_, lock)| lock).collect();
        if self.remote.remove(&partition).is_none() {
            self.memory_bytes -= locks.iter().map(|(name, _)| name.memory_bytes()).sum::<usize>();
        }
        locks
    }
}

impl Transaction {
    /// Limits each later wait for a lock.
    pub fn set_lock_timeout(&self, timeout: Option<Duration>) {
        self.lock_timeout.set(timeout);
    }

    /// Takes a lock until the transaction ends. False if it is not free, and the request does not wait.
    pub fn lock(&self, name: LockName, mode: LockMode, wait: LockWait) -> Result<bool> {
        self.lock_in(name.partition(), name, mode, wait)
    }

    /// Takes a lock in this partition. Locks of the same name in other partitions are independent of it.
    pub fn lock_in(&self, partition: Partition, name: LockName, mode: LockMode, wait: LockWait) -> Result<bool> {
        if matches!(&name, LockName::Key(id, _) if self.progress.borrow().created.contains_key(&id.base())) {
            return Ok(true);
        }
        let mode = self.usable_mode(&name, mode)?;
        match self.local(partition)? {
            Some(_) => self.lock_local(partition, name, mode, wait),
            None => self.lock_remote(partition, (name, mode), wait),
        }
    }

    /// Locks one key of a map in several partitions. While it waits in one, it holds none of the others, so their
    /// holders can go on as they could if there were only one lock.
    pub fn lock_key_in_all(
        &self,
        partitions: Partitions,
        (storage, key): (StorageId, &[u8]),
        mode: LockMode,
        wait: LockWait,
    ) -> Result<bool> {
        let name = |partition| LockName::key(storage.in_partition(partition), key);
        if let Some(only) = partitions.only() {
            return self.lock(name(only), mode, wait);
        } else if self.progress.borrow().created.contains_key(&storage.base()) {
            return Ok(true);
        }
        let (mut now, mut collected) = (Vec::new(), Vec::new());
        for partition in partitions.iter() {
            let is_deferred = wait == LockWait::Wait && self.progress.borrow().deferred.is_some();
            let list = if is_deferred && self.local(partition)?.is_none() { &mut collected } else { &mut now };
            list.push((partition, (name(partition), self.usable_mode(&name(partition), mode)?)));
        }
        if !self.try_locks(&now)? {
            if wait == LockWait::NoWait {
                return Ok(false);
            }
            self.wait_for_each_alone(&now)?;
        }
        collected.into_iter().try_for_each(|(partition, lock)| self.lock_remote(partition, lock, wait).map(drop))?;
        Ok(true)
    }

    /// False during an upgrade from format level 14, which has only a shared and an exclusive mode. The answer is the
    /// same for a whole transaction.
    pub fn has_all_lock_modes(&self) -> Result<bool> {
        let fixed = self.progress.borrow().lock_format;
        let format = fixed.map_or_else(|| self.format(), Ok)?;
        self.progress.borrow_mut().lock_format = Some(format);
        Ok(format >= Format::Level15)
    }

    pub(super) fn usable_mode(&self, name: &LockName, mode: LockMode) -> Result<LockMode> {
        Ok(if self.has_all_lock_modes()? { mode } else { mode.at_level_14(name) })
    }

    pub(super) fn lock_local(
        &self,
        partition: Partition,
        name: LockName,
        mode: LockMode,
        wait: LockWait,
    ) -> Result<bool> {
        self.lock_within(partition, (name, mode), self.limit_of(wait))
    }

    /// Without a limit, the request does not wait.
    pub(super) fn lock_within(&self, partition: Partition, lock: Lock, limit: Option<WaitLimit<'_>>) -> Result<bool> {
        let requested = self.acquire(partition, &lock.0, self.claim(lock.1, false), limit)?;
        if requested == Requested::Granted {
            self.locks.borrow_mut().transaction.push((partition, lock));
        }
        Ok(requested != Requested::Refused)
    }

    pub(super) fn limit_of(&self, wait: LockWait) -> Option<WaitLimit<'static>> {
        (wait == LockWait::Wait).then(|| WaitLimit { timeout: self.lock_timeout.get(), is_abandoned: None })
    }

    /// Takes a shared lock at once, even while others are collected.
    pub(super) fn share_now(&self, name: LockName) -> Result<()> {
        let deferred = self.progress.borrow_mut().deferred.take();
        let outcome = self.lock(name, LockMode::Share, LockWait::Wait);
        self.progress.borrow_mut().deferred = deferred;
        outcome.map(drop)
    }

    /// Whether the transaction may hold locks outside this partition.
    pub(super) fn spans_partitions(&self, partition: Partition) -> bool {
        let progress = self.progress.borrow();
        let is_elsewhere = |partitions: Partitions| !(partitions - partition).is_empty();
        progress.participant_locks.is_some()
            || partition != Partition::MAIN && self.has_session_locks()
            || is_elsewhere(progress.joined | progress.remote) && is_elsewhere(self.locks.borrow().partitions())
    }

    /// How many locks on objects the session has ever been granted, or has collected.
    pub fn object_grants(&self) -> u64 {
        self.locks.borrow().object_grants
    }

    /// Waits until no other transaction holds a lock exclusively, and does not keep it.
    pub fn wait_for_writer(&self, name: LockName) -> Result<()> {
        let kept = self.locks.borrow().transaction.len();
        self.share_now(name).map(|()| self.release_locks(kept))
    }

    /// Waits for the transactions that have locked an object in these partitions, except to read it. Later ones are
    /// neither awaited nor kept waiting. It needs format level 15.
    pub fn wait_for_holders(&self, partitions: Partitions, oid: u32) -> Result<()> {
        for partition in partitions.iter() {
            let kept = self.locks.borrow().transaction.len();
            self.lock(LockName::holders_of(partition, oid), LockMode::AccessExclusive, LockWait::Wait)?;
            self.release_locks(kept);
        }
        Ok(())
    }

    /// Runs something that takes no other lock, while it has this one to itself.
    pub(super) fn exclusively<T>(&self, name: LockName, run: impl FnOnce() -> Result<T>) -> Result<T> {
        self.acquire(name.partition(), &name, self.claim(LockMode::Exclusive, true), Some(WaitLimit::default()))?;
        let outcome = run();
        self.give_up(name.partition(), &(name, LockMode::Exclusive), true);
        outcome
    }

    /// Releases all but the transaction's first locks.
    pub(super) fn release_locks(&self, kept: usize) {
        if kept < self.locks.borrow().transaction.len() {
            let released = self.locks.borrow_mut().transaction.split_off(kept);
            self.locks.borrow_mut().transaction.shrink_to(2 * kept + 64);
            let mut remote = Partitions::NONE;
            for (partition, lock) in released {
                let was_remote = self.locks.borrow_mut().remote.get_mut(&partition).is_some_and(|it| it.remove(&lock));
                if was_remote { remote |= partition } else { self.give_up(partition, &lock, false) }
            }
            // A link that is closed has released them already.
            remote.iter().for_each(|partition| _ = self.send_release(partition));
            self.locks.borrow_mut().remote.retain(|_, held| !held.is_empty());
        }
    }

    pub(super) fn give_up(&self, partition: Partition, (name, mode): &Lock, outlasts_transaction: bool) {
        if let Some(primary) = self.joined(partition) {
            primary.release(name, self.claim(*mode, outlasts_transaction));
            self.locks.borrow_mut().memory_bytes -= name.memory_bytes();
        }
    }

    pub(super) fn claim(&self, mode: LockMode, outlasts_transaction: bool) -> Claim {
        Claim { owner: self.owner, mode, outlasts_transaction }
    }

    pub(super) fn acquire(
        &self,
        partition: Partition,
        name: &LockName,
        claim: Claim,
        limit: Option<WaitLimit<'_>>,
    ) -> Result<Requested> {
        let primary = self.join(partition)?;
        let mut table = primary.locks.lock();
        if table.memory_bytes() > TABLE_BYTES_MAX && self.locks.borrow().memory_bytes > SESSION_BYTES_MIN {
            return Err(Error::new(SqlState::OUT_OF_MEMORY, "out of memory for locks; lock fewer rows at a time"));
        }
        let follows_uncommitted = match (table.request(name, claim), limit) {
            (Requested::Granted, _) => table.follows_uncommitted(name, claim),
            (Requested::Refused, Some(limit)) => self.await_grant(&primary, &mut table, name, claim, limit)?,
            (requested, _) => return Ok(requested),
        };
        drop(table);
        match follows_uncommitted {
            // The previous holder may have left a write with an unknown outcome.
            _ if primary.has_ended() => Err(self.report(Fault::lost())),
            true => self.follow_uncommitted(partition),
            false => Ok(()),
        }
        .inspect_err(|_| primary.release(name, claim))?;
        self.locks.borrow_mut().object_grants += u64::from(matches!(name, LockName::Object(_)));
        self.locks.borrow_mut().memory_bytes += name.memory_bytes();
        Ok(Requested::Granted)
    }

    /// Queues a refused request, and waits for it. Returns whether it has passed a holder whose commit is not complete.
    pub(super) fn await_grant(
        &self,
        primary: &Primary,
        table: &mut MutexGuard<'_, LockTable>,
        name: &LockName,
        claim: Claim,
        limit: WaitLimit<'_>,
    ) -> Result<bool> {
        table.enqueue(name, claim, self.waiter.clone(), self.storage.borrow().wall_ms())?;
        MutexGuard::unlocked(table, || self.park_until_granted(primary, limit))
            .inspect_err(|_| table.release(name, claim))?;
        Ok(table.follows_uncommitted(name, claim))
    }

    fn park_until_granted(&self, primary: &Primary, WaitLimit { timeout, is_abandoned }: WaitLimit<'_>) -> Result<()> {
        let deadline = timeout.map(|timeout| self.waiter.now().saturating_add(timeout));
        let is_undetected = !self.has_all_lock_modes()? && self.spans_partitions(primary.term.0);
        let spanning_deadline = is_undetected.then(|| self.waiter.now() + SPANNING_TIMEOUT);
        loop {
            if spanning_deadline.is_some_and(|deadline| deadline <= self.waiter.now()) {
                let message = format!("deadlock assumed after waiting {SPANNING_TIMEOUT:?} for a lock across regions");
                return Err(Error::new(SqlState::DEADLOCK_DETECTED, message));
            }
            let left = deadline.map_or(CHECK_EVERY, |deadline| deadline.saturating_sub(self.waiter.now()));
            if left.is_zero() {
                return Err(Error::new(SqlState::LOCK_NOT_AVAILABLE, "canceling statement due to lock timeout"));
            }
            self.waiter.park(left.min(CHECK_EVERY));
            match primary.locks.lock().wait_state(self.owner) {
                WaitState::Granted => return Ok(()),
                WaitState::Deadlocked => return Err(deadlock()),
                WaitState::Waiting => {}
            }
            self.waiter.check_interrupt()?;
            self.check_term()?;
            if primary.has_ended() {
                return Err(self.report(Fault::lost()));
            } else if is_abandoned.is_some_and(|is_abandoned| is_abandoned()) {
                return Err(Error::new(SqlState::QUERY_CANCELED, "the coordinator has stopped waiting for the lock"));
            }
        }
    }
}

/// At format level 14 nobody sees a cycle through several partitions, so a wait that may be part of one ends after this.
pub(super) const SPANNING_TIMEOUT: Duration = Duration::from_secs(5);
/// About 700,000 row locks in one partition.
const TABLE_BYTES_MAX: usize = 128 << 20;
/// A session gets this much even if others have filled the table.
const SESSION_BYTES_MIN: usize = 256 << 10;
/// How often a waiting session looks for an interrupt, or the end of the term.
const CHECK_EVERY: Duration = Duration::from_millis(50);
