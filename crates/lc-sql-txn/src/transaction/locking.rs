//! A session's locks, and its waits for them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lc_sql_types::{Error, Result, SqlState};

use super::Transaction;
use crate::database::Primary;
use crate::locks::{Claim, Requested};
use crate::peers::Lock;
use crate::{Fault, LockMode, LockName, LockWait, Partition, Partitions};

#[derive(Default)]
pub(super) struct HeldLocks {
    /// In the order in which they were granted.
    pub transaction: Vec<(Partition, Lock)>,
    /// Those of them that are on other nodes; no set is empty.
    pub remote: BTreeMap<Partition, BTreeSet<Lock>>,
    /// With the number of times that each was taken.
    session: BTreeMap<Lock, u64>,
    pub object_grants: u64,
    memory_bytes: usize,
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
        match self.local(partition)? {
            Some(_) => self.lock_local(partition, name, mode, wait),
            None => self.lock_remote(partition, (name, mode), wait),
        }
    }

    pub(super) fn lock_local(
        &self,
        partition: Partition,
        name: LockName,
        mode: LockMode,
        wait: LockWait,
    ) -> Result<bool> {
        let requested = self.acquire(partition, &name, self.claim(mode, false), wait, self.lock_timeout.get())?;
        if requested == Requested::Granted {
            self.locks.borrow_mut().transaction.push((partition, (name, mode)));
        }
        Ok(requested != Requested::Refused)
    }

    /// Takes a shared lock at once, even while others are collected.
    pub(super) fn share_now(&self, name: LockName) -> Result<()> {
        let deferred = self.progress.borrow_mut().deferred.take();
        let outcome = self.lock(name, LockMode::Shared, LockWait::Wait);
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

    /// Takes a lock until it has been unlocked as often as it was taken.
    pub fn lock_for_session(&self, name: LockName, mode: LockMode, wait: LockWait) -> Result<bool> {
        self.join_main()?;
        let requested = self.acquire(Partition::MAIN, &name, self.claim(mode, true), wait, self.lock_timeout.get())?;
        let is_held = requested != Requested::Refused;
        if is_held {
            *self.locks.borrow_mut().session.entry((name, mode)).or_default() += 1;
        }
        Ok(is_held)
    }

    /// False if the session does not hold that lock.
    pub fn unlock_for_session(&self, name: &LockName, mode: LockMode) -> bool {
        let lock = (name.clone(), mode);
        let Some(count) = self.locks.borrow_mut().session.remove(&lock) else { return false };
        match count {
            1 => self.give_up(Partition::MAIN, &lock, true),
            _ => _ = self.locks.borrow_mut().session.insert(lock, count - 1),
        }
        true
    }

    /// Releases the session's advisory locks.
    pub fn unlock_all_for_session(&self) {
        self.release_session_locks(|name| matches!(name, LockName::Advisory { .. }));
    }

    pub(super) fn release_session_locks(&self, is_released: fn(&LockName) -> bool) {
        let all = std::mem::take(&mut self.locks.borrow_mut().session);
        let (locks, kept) = all.into_iter().partition(|((name, _), _)| is_released(name));
        self.locks.borrow_mut().session = kept;
        locks.keys().for_each(|lock| self.give_up(Partition::MAIN, lock, true));
    }

    /// Whether the session has taken locks that it has not released. They may have ended with their primary.
    pub fn has_session_locks(&self) -> bool {
        !self.locks.borrow().session.is_empty()
    }

    /// Whether the session has taken locks whose primary has ended.
    pub fn has_lost_session_locks(&self) -> bool {
        let is_current =
            |main: &Primary| self.storage.borrow_mut().term(main.term.0).is_ok_and(|term| term == main.term);
        self.has_session_locks()
            && self.joined(Partition::MAIN).is_none_or(|main| main.has_ended() || !is_current(&main))
    }

    /// Runs something that takes no other lock, while it has this one to itself.
    pub(super) fn exclusively<T>(&self, name: LockName, run: impl FnOnce() -> Result<T>) -> Result<T> {
        self.acquire(name.partition(), &name, self.claim(LockMode::Exclusive, true), LockWait::Wait, None)?;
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

    fn give_up(&self, partition: Partition, (name, mode): &Lock, outlasts_transaction: bool) {
        if let Some(primary) = self.joined(partition) {
            primary.locks.lock().release(name, self.claim(*mode, outlasts_transaction));
            self.locks.borrow_mut().memory_bytes -= name.memory_bytes();
        }
    }

    fn claim(&self, mode: LockMode, outlasts_transaction: bool) -> Claim {
        Claim { owner: self.owner, mode, outlasts_transaction }
    }

    fn acquire(
        &self,
        partition: Partition,
        name: &LockName,
        claim: Claim,
        wait: LockWait,
        timeout: Option<Duration>,
    ) -> Result<Requested> {
        let primary = self.join(partition)?;
        let mut table = primary.locks.lock();
        if table.memory_bytes() > TABLE_BYTES_MAX && self.locks.borrow().memory_bytes > SESSION_BYTES_MIN {
            return Err(Error::new(SqlState::OUT_OF_MEMORY, "out of memory for locks; lock fewer rows at a time"));
        }
        let requested = table.request(name, claim, (wait == LockWait::Wait).then_some(&self.waiter))?;
        let follows_uncommitted = requested == Requested::Granted && table.follows_uncommitted(name, claim);
        drop(table);
        let granted = match requested {
            Requested::AlreadyHeld | Requested::Refused => return Ok(requested),
            Requested::Granted => Ok(follows_uncommitted),
            Requested::Queued => {
                self.await_grant(&primary, timeout).map(|()| primary.locks.lock().follows_uncommitted(name, claim))
            }
        };
        match granted {
            // The previous holder may have left a write with an unknown outcome.
            Ok(_) if primary.has_ended() => Err(self.report(Fault::lost())),
            Ok(true) => self.follow_uncommitted(partition),
            outcome => outcome.map(drop),
        }
        .inspect_err(|_| primary.locks.lock().release(name, claim))?;
        self.locks.borrow_mut().object_grants += u64::from(matches!(name, LockName::Object(_)));
        self.locks.borrow_mut().memory_bytes += name.memory_bytes();
        Ok(Requested::Granted)
    }

    fn await_grant(&self, primary: &Primary, timeout: Option<Duration>) -> Result<()> {
        let deadline = timeout.map(|timeout| self.waiter.now().saturating_add(timeout));
        let spanning_deadline = self.spans_partitions(primary.term.0).then(|| self.waiter.now() + SPANNING_TIMEOUT);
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
            if !primary.locks.lock().is_waiting(self.owner) {
                return Ok(());
            }
            self.waiter.check_interrupt()?;
            self.check_term()?;
        }
    }
}

/// Nobody sees a cycle through several partitions, so a wait that may be part of one ends after this.
pub(super) const SPANNING_TIMEOUT: Duration = Duration::from_secs(5);
/// About 700,000 row locks in one partition.
const TABLE_BYTES_MAX: usize = 128 << 20;
/// A session gets this much even if others have filled the table.
const SESSION_BYTES_MIN: usize = 256 << 10;
/// How often a waiting session looks for an interrupt, or the end of the term.
const CHECK_EVERY: Duration = Duration::from_millis(50);
