//! The requests that wait at this primary for locks, or for the commit of a transaction, oldest first.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_db::{Arrival, AttemptId, LockMode};
use lc_repl::Time;

use super::coordinator::Attempt;
use crate::member::commit::AwaitedWrites;
use crate::member::forwarding::pacing::pass_interval;
use crate::member::forwarding::primary::Origin;
use crate::unsynced::key_hash;
use crate::wire::WriteRequest;

/// A request's position in the queue.
pub(super) type Position = (Arrival, u64);
pub(super) type Keys = BTreeMap<Bytes, LockMode>;

#[derive(Default)]
pub(super) struct LockQueue {
    waiters: BTreeMap<Position, Waiter>,
    /// For each key, the waiters that have reserved it.
    reserved: BTreeMap<Bytes, BTreeMap<Position, Reservation>>,
    /// The lock requests of each attempt, and the transactions whose attempts this node coordinates.
    by_attempt: BTreeSet<(AttemptId, Position)>,
    /// The hashes of the keys for whose commit waiters wait.
    awaited: BTreeSet<(u64, Position)>,
    /// The waiters that may be able to go on.
    woken: BTreeSet<Position>,
    next_full_pass: Time,
    last_unlock: Option<Time>,
    bytes: usize,
    serial: u64,
}

#[derive(Clone, Copy)]
struct Reservation {
    mode: LockMode,
    is_blocked: bool,
    takes_locks: bool,
}

/// A write, strong read, transaction or lock request.
pub(super) struct Waiter {
    pub position: Position,
    pub origin: Origin,
    pub request: WriteRequest,
    pub keys: Keys,
    /// Set while this node coordinates an attempt of the request.
    pub attempt: Option<Attempt>,
    /// Set until the uncommitted writes that it has met in `writers=any` keys are final.
    pub awaited: Option<AwaitedWrites>,
    /// When the next attempt may start.
    pub not_before: Time,
    pub since: Time,
    pub deadline: Time,
    /// When it was first blocked.
    pub blocked_since: Option<Time>,
    /// True if it is a lock request whose attempt has ended.
    pub is_cancelled: bool,
    pub bytes: usize,
}

/// The next step of a waiter.
pub(super) enum Next {
    /// It waits for a message or a tick.
    Wait,
    /// It waits for locks, or for a commit.
    Blocked,
    Execute,
    /// Its attempt must end.
    Abort,
    /// This node cannot execute it.
    Refuse,
    /// Another shard refuses it, and would refuse every attempt.
    Fail(lc_db::Error),
}

impl Waiter {
    /// Whether it is a transaction over several primaries, or a lock request of one.
    pub(super) fn takes_locks(&self) -> bool {
        self.request.write.anchor.is_some() || self.request.write.lock.is_some()
    }

    fn attempt_id(&self) -> Option<AttemptId> {
        let requested = self.request.write.lock.as_ref().map(|lock| lock.holder.attempt);
        requested.or(self.attempt.as_ref().map(|attempt| attempt.id))
    }

    fn awaited_keys(&self) -> impl Iterator<Item = (u64, Position)> {
        self.awaited.iter().flat_map(|awaited| &awaited.own_keys).map(|hash| (*hash, self.position))
    }
}

impl LockQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.waiters.len()
    }

    pub(super) fn has_space_for(&self, bytes: usize) -> bool {
        self.bytes + bytes <= BYTES_MAX
    }

    pub(super) fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    pub(super) fn get_mut(&mut self, position: Position) -> Option<&mut Waiter> {
        self.waiters.get_mut(&position)
    }

    pub(super) fn wake(&mut self, position: Position) {
        self.woken.insert(position);
    }

    /// Wakes the oldest small waiters, and now and then all. A long queue must not slow down the transactions at its head.
    pub(super) fn wake_for_tick(&mut self, now: Time) {
        if now >= self.next_full_pass {
            let keys = self.waiters.values().map(|it| it.keys.len()).sum();
            self.next_full_pass = now + pass_interval(FULL_PASS_INTERVAL, keys);
            self.woken.extend(self.waiters.keys());
        } else {
            let oldest = self.waiters.values().take(WOKEN_BY_EACH_TICK);
            self.woken.extend(oldest.filter(|it| it.keys.len() <= SMALL_WAITER_KEYS).map(|it| it.position));
        }
    }

    /// Wakes the blocked waiters that need a key.
    pub(super) fn wake_key(&mut self, key: &[u8]) {
        let waiters = self.reserved.get(key).into_iter().flatten();
        self.woken.extend(waiters.filter(|(_, reservation)| reservation.is_blocked).map(|(position, _)| *position));
    }

    pub(super) fn on_unlock(&mut self, now: Time, key: &[u8]) {
        self.last_unlock = Some(now);
        self.wake_key(key);
    }

    /// Whether a lock was released here within this time.
    pub(super) fn has_moved_within(&self, now: Time, time: Time) -> bool {
        self.last_unlock.is_some_and(|at| now < at + time)
    }

    /// Ends the lock requests of an attempt that has ended.
    pub(super) fn cancel_lock_requests(&mut self, attempt: AttemptId) {
        self.change_waiters_of(attempt, |waiter| waiter.is_cancelled = waiter.request.write.lock.is_some());
    }

    /// Notes that an older request waits for a lock of an attempt that this node coordinates.
    pub(super) fn wound(&mut self, attempt: AttemptId) {
        self.change_waiters_of(attempt, |waiter| waiter.attempt.iter_mut().for_each(|it| it.is_wounded = true));
    }

    fn change_waiters_of(&mut self, attempt: AttemptId, change: impl Fn(&mut Waiter)) {
        let found = self.by_attempt.range((attempt, FIRST)..).take_while(|(other, _)| *other == attempt);
        for (_, position) in found {
            self.waiters.get_mut(position).into_iter().for_each(&change);
            self.woken.insert(*position);
        }
    }

    /// Takes the oldest woken waiter out of the queue, and says whether it had reserved its keys.
    pub(super) fn take_woken(&mut self) -> Option<(Waiter, bool)> {
        let waiter = std::iter::from_fn(|| self.woken.pop_first()).find_map(|at| self.waiters.remove(&at))?;
        let mut had_reserved = false;
        for key in waiter.keys.keys() {
            let Some(reserved) = self.reserved.get_mut(key) else { continue };
            had_reserved |= reserved.remove(&waiter.position).is_some();
            if reserved.is_empty() {
                self.reserved.remove(key);
            }
        }
        if let Some(attempt) = waiter.attempt_id() {
            self.by_attempt.remove(&(attempt, waiter.position));
        }
        waiter.awaited_keys().for_each(|awaited| _ = self.awaited.remove(&awaited));
        self.bytes -= waiter.bytes;
        Some((waiter, had_reserved))
    }

    /// Adds a waiter. If it `reserves` its keys, younger lock requests for them wait.
    pub(super) fn put(&mut self, waiter: Waiter, reserves: bool, is_blocked: bool) {
        for (key, mode) in waiter.keys.iter().filter(|_| reserves) {
            let reservation = Reservation { mode: *mode, is_blocked, takes_locks: waiter.takes_locks() };
            self.reserved.entry(key.clone()).or_default().insert(waiter.position, reservation);
        }
        self.by_attempt.extend(waiter.attempt_id().map(|attempt| (attempt, waiter.position)));
        self.awaited.extend(waiter.awaited_keys());
        self.bytes += waiter.bytes;
        self.waiters.insert(waiter.position, waiter);
    }

    /// The reservations of a key by older requests that conflict with this mode.
    fn older(&self, arrival: Arrival, key: &[u8], mode: LockMode) -> impl Iterator<Item = &Reservation> + use<'_> {
        let older = self.reserved.get(key).into_iter().flat_map(move |reserved| reserved.range(..(arrival, 0)));
        older.map(|(_, reservation)| reservation).filter(move |reservation| reservation.mode.conflicts_with(mode))
    }

    /// Whether an older request needs a key in a conflicting mode. A new lock would make it wait even longer.
    pub(super) fn is_wanted_before(&self, arrival: Arrival, key: &[u8], mode: LockMode) -> bool {
        self.older(arrival, key, mode).next().is_some()
    }

    /// Whether more than `count` older transactions will get a key first.
    pub(super) fn has_transactions_before(
        &self,
        arrival: Arrival,
        (key, mode): (&[u8], LockMode),
        count: usize,
    ) -> bool {
        self.older(arrival, key, mode).filter(|reservation| reservation.takes_locks).nth(count).is_some()
    }

    /// Whether a write waits for the commit of this node's transactions on a `writers=any` key.
    pub(super) fn is_commit_awaited(&self, key: &[u8]) -> bool {
        let is_awaited = |hash| self.awaited.range((hash, FIRST)..).next().is_some_and(|(other, _)| *other == hash);
        !self.awaited.is_empty() && is_awaited(key_hash(key))
    }
}

const FIRST: Position = (Arrival { ms: 0, node: lc_core::NodeId(0), serial: 0 }, 0);
const WOKEN_BY_EACH_TICK: usize = 16;
const SMALL_WAITER_KEYS: usize = 256;
const FULL_PASS_INTERVAL: Time = Time::from_millis(50);
const BYTES_MAX: usize = 64 << 20;
