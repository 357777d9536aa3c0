//! A session's locks, and its waits for them.

use std::collections::BTreeMap;
use std::time::Duration;

use lc_sql_types::{Error, Result, SqlState};

use super::Transaction;
use crate::database::Primary;
use crate::locks::{Claim, Requested};
use crate::{Fault, LockMode, LockName, LockWait};

#[derive(Default)]
pub(super) struct HeldLocks {
    /// In the order in which they were granted.
    transaction: Vec<(LockName, LockMode)>,
    /// With the number of times that each was taken.
    session: BTreeMap<(LockName, LockMode), u64>,
    object_grants: u64,
    memory_bytes: usize,
}

impl HeldLocks {
    pub(super) fn transaction_count(&self) -> usize {
        self.transaction.len()
    }
}

impl Transaction {
    /// Limits each later wait for a lock.
    pub fn set_lock_timeout(&self, timeout: Option<Duration>) {
        self.lock_timeout.set(timeout);
    }

    /// Takes a lock until the transaction ends. False if it is not free, and the request does not wait.
    pub fn lock(&self, name: LockName, mode: LockMode, wait: LockWait) -> Result<bool> {
        if matches!(&name, LockName::Key(storage, _) if self.progress.borrow().created.contains_key(storage)) {
            return Ok(true);
        }
        let requested = self.acquire(&name, self.claim(mode, false), wait, self.lock_timeout.get())?;
        if requested == Requested::Granted {
            self.locks.borrow_mut().transaction.push((name, mode));
        }
        Ok(requested != Requested::Refused)
    }

    /// How many locks on objects the session has ever been granted.
    pub fn object_grants(&self) -> u64 {
        self.locks.borrow().object_grants
    }

    /// Waits until no other transaction holds a lock exclusively, and does not keep it.
    pub fn wait_for_writer(&self, name: LockName) -> Result<()> {
        let kept = self.locks.borrow().transaction.len();
        self.lock(name, LockMode::Shared, LockWait::Wait).map(|_| self.release_locks(kept))
    }

    /// Takes a lock until it has been unlocked as often as it was taken.
    pub fn lock_for_session(&self, name: LockName, mode: LockMode, wait: LockWait) -> Result<bool> {
        let is_held = self.acquire(&name, self.claim(mode, true), wait, self.lock_timeout.get())? != Requested::Refused;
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
            1 => self.give_up([lock], true),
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
        self.give_up(locks.into_keys(), true);
    }

    /// Whether the session has taken locks that it has not released. They may have ended with their primary.
    pub fn has_session_locks(&self) -> bool {
        !self.locks.borrow().session.is_empty()
    }

    /// Runs something that takes no other lock, while it has this one to itself.
    pub(super) fn exclusively<T>(&self, name: LockName, run: impl FnOnce() -> Result<T>) -> Result<T> {
        self.acquire(&name, self.claim(LockMode::Exclusive, true), LockWait::Wait, None)?;
        let outcome = run();
        self.give_up([(name, LockMode::Exclusive)], true);
        outcome
    }

    /// Releases all but the transaction's first locks.
    pub(super) fn release_locks(&self, kept: usize) {
        if kept < self.locks.borrow().transaction.len() {
            let released = self.locks.borrow_mut().transaction.split_off(kept);
            self.locks.borrow_mut().transaction.shrink_to(2 * kept + 64);
            self.give_up(released, false);
        }
    }

    fn give_up(&self, locks: impl IntoIterator<Item = (LockName, LockMode)>, outlasts_transaction: bool) {
        let Some(primary) = self.primary.borrow().clone() else { return };
        for (name, mode) in locks {
            primary.locks.lock().release(&name, self.claim(mode, outlasts_transaction));
            self.locks.borrow_mut().memory_bytes -= name.memory_bytes();
        }
    }

    fn claim(&self, mode: LockMode, outlasts_transaction: bool) -> Claim {
        Claim { owner: self.owner, mode, outlasts_transaction }
    }

    fn acquire(&self, name: &LockName, claim: Claim, wait: LockWait, timeout: Option<Duration>) -> Result<Requested> {
        let primary = self.join()?;
        let mut table = primary.locks.lock();
        if table.memory_bytes() > TABLE_BYTES_MAX && self.locks.borrow().memory_bytes > SESSION_BYTES_MIN {
            return Err(Error::new(SqlState::OUT_OF_MEMORY, "out of memory for locks; lock fewer rows at a time"));
        }
        let requested = table.request(name, claim, (wait == LockWait::Wait).then_some(&self.waiter))?;
        drop(table);
        match requested {
            Requested::AlreadyHeld | Requested::Refused => return Ok(requested),
            Requested::Granted => {}
            Requested::Queued => {
                self.await_grant(&primary, timeout).inspect_err(|_| primary.locks.lock().release(name, claim))?;
            }
        }
        // The previous holder may have left a write with an unknown outcome.
        if primary.has_ended() {
            primary.locks.lock().release(name, claim);
            return Err(self.report(Fault::lost()));
        }
        self.locks.borrow_mut().object_grants += u64::from(matches!(name, LockName::Object(_)));
        self.locks.borrow_mut().memory_bytes += name.memory_bytes();
        Ok(Requested::Granted)
    }

    fn await_grant(&self, primary: &Primary, timeout: Option<Duration>) -> Result<()> {
        let deadline = timeout.map(|timeout| self.waiter.now().saturating_add(timeout));
        loop {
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

/// About 700,000 row locks in one database.
const TABLE_BYTES_MAX: usize = 128 << 20;
/// A session gets this much even if others have filled the table.
const SESSION_BYTES_MIN: usize = 256 << 10;
/// How often a waiting session looks for an interrupt, or the end of the term.
const CHECK_EVERY: Duration = Duration::from_millis(50);
