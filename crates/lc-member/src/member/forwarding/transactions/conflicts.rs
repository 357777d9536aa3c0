//! Which of several conflicting requests goes first, and which of them give up.
//!
//! Deadlocks are prevented by wound-wait. Every request waits for older ones. It also waits for a younger holder, but
//! *wounds* it: that attempt is aborted unless it needs no further lock. Its transaction keeps its arrival time, and so
//! becomes the oldest in the end. All primaries queue a backlog in the same order, so each lock passes straight to the next
//! transaction, and nothing is aborted.
//!
//! Below format level 14 no node sends wounds, and wait-die applies: a request that may hold locks elsewhere is aborted
//! instead of waiting for an older one.

use lc_core::Level;
use lc_db::LockRequest;
use lc_policy::Tables;
use lc_repl::Time;

use super::queue::{LockQueue, Next, Waiter};
use crate::Outgoing;
use crate::member::Member;

impl Waiter {
    /// Whether younger lock requests must wait for a waiter. A coordinator does not lock its own keys, so it reserves
    /// them while its attempt collects the other locks.
    pub(super) fn reserves_keys(&self, tables: &Tables, now: Time, is_blocked: bool) -> bool {
        let is_coordinated = self.attempt.is_some() || now < self.not_before;
        self.awaited.is_none() && (is_blocked || is_coordinated && uses_wound_wait(tables))
    }

    /// Whether a waiter times out. In an overloaded queue every transaction would reach the head just before its deadline,
    /// and time out with some of its locks. So those that are still far from the head give up early.
    pub(super) fn is_too_late(&self, queue: &LockQueue, now: Time) -> bool {
        let is_far = || {
            let mut keys = self.keys.iter();
            keys.any(|(key, mode)| queue.has_transactions_before(self.position.0, (&key[..], *mode), AHEAD_MAX))
        };
        // A queue that stands still waits for a failover, and is not overloaded.
        now >= self.deadline
            || now + FINAL_PHASE >= self.deadline
                && self.takes_locks()
                && queue.has_moved_within(now, FINAL_PHASE / 2)
                && is_far()
    }
}

impl Member {
    pub(super) fn next_of_lock_request(&self, waiter: &Waiter, request: &LockRequest) -> Next {
        let (queue, view) = (&self.exchange.forwarding.transactions.queue, self.lock_view());
        let (attempt, arrival, mut next) = (request.holder.attempt, waiter.position.0, Next::Execute);
        for (key, mode) in &waiter.keys {
            let Ok(lock) = view.lock_on(key) else { return Next::Wait };
            if lock.as_ref().is_some_and(|lock| lock.is_held_by(attempt)) {
                continue;
            }
            // If it waited, its attempt's other locks could keep the slots from moving.
            if super::across::is_draining(&self.tables, key) {
                return Next::Abort;
            }
            let holders = lock.filter(|lock| !lock.admits(*mode, attempt)).map(|lock| lock.holders).unwrap_or_default();
            let has_older =
                queue.is_wanted_before(arrival, key, *mode) || holders.iter().any(|holder| holder.arrival < arrival);
            if has_older && !request.is_sole && !uses_wound_wait(&self.tables) {
                return Next::Abort;
            }
            if has_older || !holders.is_empty() {
                next = Next::Blocked;
            }
        }
        next
    }

    /// Wounds the younger holders of the locks that block a waiter. A waiter without locks does so too, because lock
    /// requests wait for it.
    pub(super) fn wound_younger_holders(&mut self, now: Time, waiter: &Waiter, out: &mut Vec<Outgoing>) {
        if !uses_wound_wait(&self.tables) {
            return;
        }
        let mut has_news = false;
        for (key, mode) in &waiter.keys {
            let lock = self.lock_view().lock_on(key).ok().flatten().filter(|lock| !lock.has_space_for(*mode));
            for holder in lock.iter().flat_map(|lock| &lock.holders).filter(|it| it.arrival > waiter.position.0) {
                has_news |= self.exchange.forwarding.transactions.participant.wound(holder.attempt);
            }
        }
        if has_news {
            self.query_coordinators(now, out);
        }
    }
}

/// Enough for the holder, [`AHEAD_MAX`] waiters and the transaction itself, at 500 ms each.
const FINAL_PHASE: Time = Time::from_secs(2);
const AHEAD_MAX: usize = 2;

pub(super) fn uses_wound_wait(tables: &Tables) -> bool {
    tables.level() >= Level::LIFECYCLE
}
