//! A transaction's locks, and its waits for them.

use std::time::Duration;

use lc_sql_types::{Error, Result, SqlState};
use parking_lot::MutexGuard;

use super::Transaction;
use super::held_locks::Held;
use crate::database::Primary;
use crate::locks::{Claim, LockTable, Requested, RowLock, WaitState, deadlock};
use crate::peers::Lock;
use crate::{Fault, Format, LockMode, LockName, LockWait, Partition, Partitions, StorageId};

/// When a wait ends without the lock, apart from interrupts and deadlocks.
#[derive(Clone, Copy, Default)]
pub(super) struct WaitLimit<'a> {
    pub timeout: Option<Duration>,
    /// Whether the coordinator has stopped waiting for this participant.
    pub is_abandoned: Option<&'a dyn Fn() -> bool>,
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
            self.locks.borrow_mut().add(partition, lock);
            self.limit_lock_memory()?;
        }
        Ok(requested != Requested::Refused)
    }

    /// Call this after a grant.
    #[inline]
    pub(super) fn limit_lock_memory(&self) -> Result<()> {
        let is_due = self.spill.get().is_some_and(|spill| self.locks.borrow().new_bytes > spill.memory_bytes);
        if is_due { self.spill_locks() } else { Ok(()) }
    }

    /// Moves the locks on rows to files. Other sessions can use the lock table while these are written.
    #[cold]
    fn spill_locks(&self) -> Result<()> {
        self.locks.borrow_mut().new_bytes = 0;
        let Some(spill) = self.usable_spill()? else { return Ok(()) };
        let held = &mut *self.locks.borrow_mut();
        held.forget_remote_rows();
        for primary in self.primaries.borrow().iter() {
            let is_moved = |it: &Held| it.partition == primary.term.0 && it.lock.0.row().is_some();
            let locks: Vec<RowLock<'_>> = held
                .listed
                .iter()
                .filter(|it| is_moved(it))
                .map(|it| (&it.lock.0, it.lock.1, it.number as u64))
                .collect();
            if !locks.is_empty() {
                let mut spilled = primary.locks.lock().spilled_by(self.owner);
                spilled.add(&locks, spill, &*self.waiter)?;
                // The files of merged runs are closed without the table's mutex.
                let _replaced = primary.locks.lock().spill(self.owner, spilled, &locks);
                held.memory_bytes -= locks.iter().map(|(name, ..)| name.memory_bytes()).sum::<usize>();
                held.spilled |= primary.term.0;
                held.listed.retain(|it| !is_moved(it));
            }
        }
        Ok(())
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
        let kept = self.locks.borrow().next;
        self.share_now(name).map(|()| self.release_locks(kept))
    }

    /// Waits for the transactions that have locked an object in these partitions, except to read it. Later ones are
    /// neither awaited nor kept waiting. It needs format level 15.
    pub fn wait_for_holders(&self, partitions: Partitions, oid: u32) -> Result<()> {
        for partition in partitions.iter() {
            let kept = self.locks.borrow().next;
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

    /// Releases the transaction's locks from a number on.
    pub(super) fn release_locks(&self, kept: usize) {
        let mut held = self.locks.borrow_mut();
        if kept >= held.next {
            return;
        }
        let first = held.listed.partition_point(|it| it.number < kept);
        let (mut released, spilled) = (held.listed.split_off(first), held.spilled);
        held.listed.shrink_to(2 * first + 64);
        (held.next, held.new_bytes) = (kept, if kept == 0 { 0 } else { held.new_bytes });
        let mut remote: Partitions =
            held.remote.iter_mut().filter_map(|(at, it)| it.truncate(kept).then_some(*at)).collect();
        released.retain(|Held { partition, lock, .. }| {
            let is_remote = held.remote.get_mut(partition).is_some_and(|it| it.listed.remove(lock));
            remote |= if is_remote { (*partition).into() } else { Partitions::NONE };
            !is_remote
        });
        drop(held);
        for primary in spilled.iter().filter_map(|partition| self.joined(partition)) {
            if !primary.release_spilled(self.owner, kept as u64) {
                let held = &mut *self.locks.borrow_mut();
                held.spilled = held.spilled - primary.term.0;
            }
        }
        released.iter().for_each(|held| self.give_up(held.partition, &held.lock, false));
        // A link that is closed has released them already.
        remote.iter().for_each(|partition| _ = self.send_release(partition));
        self.locks.borrow_mut().remote.retain(|_, held| held.count() > 0);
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
        let is_too_large = || self.locks.borrow().memory_bytes > SESSION_BYTES_MIN;
        if table.memory_bytes() > TABLE_BYTES_MAX && is_too_large() {
            MutexGuard::unlocked(&mut table, || self.spill_locks())?;
            if is_too_large() {
                return Err(Error::new(SqlState::OUT_OF_MEMORY, "out of memory for locks; lock fewer rows at a time"));
            }
        }
        let follows_uncommitted = match (table.request(name, claim)?, limit) {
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
/// About 700,000 row locks in the memory of one partition.
const TABLE_BYTES_MAX: usize = 128 << 20;
/// A session gets this much even if others have filled the table.
const SESSION_BYTES_MIN: usize = 256 << 10;
/// How often a waiting session looks for an interrupt, or the end of the term.
const CHECK_EVERY: Duration = Duration::from_millis(50);
