//! The locks that outlast a transaction.

use std::collections::BTreeMap;

use lc_sql_types::Result;

use super::Transaction;
use crate::database::Primary;
use crate::locks::Requested;
use crate::peers::Lock;
use crate::{LockMode, LockName, LockWait, Partition};

#[derive(Default)]
pub(super) struct SessionLocks {
    /// The number of times that each was taken; never 0.
    counts: BTreeMap<Lock, u64>,
    /// For each nested statement that may run again: the earlier counts that it has changed. All these locks stay held meanwhile.
    before: Vec<BTreeMap<Lock, u64>>,
}

impl Transaction {
    /// Takes a lock until it has been unlocked as often as it was taken.
    pub fn lock_for_session(&self, name: LockName, mode: LockMode, wait: LockWait) -> Result<bool> {
        self.join_main()?;
        let requested = self.acquire(Partition::MAIN, &name, self.claim(mode, true), self.limit_of(wait))?;
        let is_held = requested != Requested::Refused;
        if is_held {
            let lock = (name, mode);
            self.set_session_count(&lock, self.session_count(&lock) + 1);
        }
        Ok(is_held)
    }

    /// False if the session does not hold that lock.
    pub fn unlock_for_session(&self, name: &LockName, mode: LockMode) -> bool {
        let lock = (name.clone(), mode);
        self.session_count(&lock).checked_sub(1).map(|count| self.set_session_count(&lock, count)).is_some()
    }

    /// Releases the session's advisory locks.
    pub fn unlock_all_for_session(&self) {
        self.release_session_locks(|name| matches!(name, LockName::Advisory { .. }));
    }

    pub(super) fn release_session_locks(&self, is_released: fn(&LockName) -> bool) {
        let locks: Vec<Lock> = self.session_locks.borrow().counts.keys().cloned().collect();
        locks.iter().filter(|(name, _)| is_released(name)).for_each(|lock| self.set_session_count(lock, 0));
    }

    /// Call this before a run of a statement that may have to run again, and [`Transaction::end_attempt`] after it.
    pub fn begin_attempt(&self) {
        self.session_locks.borrow_mut().before.push(BTreeMap::new());
    }

    /// Keeps or undoes what the run has done to the session's locks.
    pub fn end_attempt(&self, is_kept: bool) {
        let before = self.session_locks.borrow_mut().before.pop();
        for (lock, earlier) in before.unwrap_or_default() {
            if let Some(outer) = self.session_locks.borrow_mut().before.last_mut() {
                outer.entry(lock.clone()).or_insert(earlier);
            }
            self.set_session_count(&lock, if is_kept { self.session_count(&lock) } else { earlier });
        }
    }

    pub(super) fn end_all_attempts(&self) {
        while !self.session_locks.borrow().before.is_empty() {
            self.end_attempt(true);
        }
    }

    /// Whether the session has taken locks that it has not released. They may have ended with their primary.
    pub fn has_session_locks(&self) -> bool {
        !self.session_locks.borrow().counts.is_empty()
    }

    /// Whether the session has taken locks whose primary has ended.
    pub fn has_lost_session_locks(&self) -> bool {
        let is_current =
            |main: &Primary| self.storage.borrow_mut().term(main.term.0).is_ok_and(|term| term == main.term);
        self.has_session_locks()
            && self.joined(Partition::MAIN).is_none_or(|main| main.has_ended() || !is_current(&main))
    }

    fn session_count(&self, lock: &Lock) -> u64 {
        self.session_locks.borrow().counts.get(lock).copied().unwrap_or(0)
    }

    /// For a lock that is held.
    fn set_session_count(&self, lock: &Lock, count: u64) {
        let SessionLocks { counts, before } = &mut *self.session_locks.borrow_mut();
        let earlier = if count == 0 { counts.remove(lock) } else { counts.insert(lock.clone(), count) };
        match before.last_mut() {
            Some(before) => _ = before.entry(lock.clone()).or_insert(earlier.unwrap_or(0)),
            None if count == 0 => self.give_up(Partition::MAIN, lock, true),
            None => {}
        }
    }
}
