//! The requests that wait for locks at this primary, oldest first.
//!
//! Deadlocks are prevented by wait-die: a request that may hold locks elsewhere waits only for younger holders, and is
//! aborted otherwise. Its transaction keeps its arrival time for the next attempt, and so becomes the oldest in the end.
//! A request that holds no locks waits for anyone.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_db::{Arrival, AttemptId, Error, ForwardedWrite, LockMode, Reply};
use lc_repl::Time;

use super::coordinator::Attempt;
use crate::Outgoing;
use crate::member::Member;
use crate::member::forwarding::primary::{Executed, Origin};
use crate::member::forwarding::primary_lookup::Executor;
use crate::member::forwarding::sender::{COORDINATED_KEYS_MAX, FAILOVER_TIME, request_bytes};
use crate::member::slices::long_write::Attempts;
use crate::wire::WriteRequest;

/// A request's position in the queue.
pub(super) type Position = (Arrival, u64);
pub(super) type Keys = BTreeMap<Bytes, LockMode>;

#[derive(Default)]
pub(super) struct LockQueue {
    waiters: BTreeMap<Position, Waiter>,
    /// For each key, the waiters that are blocked and need it.
    blocked: BTreeMap<Bytes, BTreeMap<Position, LockMode>>,
    /// The waiters that may be able to go on.
    woken: BTreeSet<Position>,
    bytes: usize,
    serial: u64,
}

/// A write, strong read, transaction or lock request.
pub(super) struct Waiter {
    pub position: Position,
    pub origin: Origin,
    pub request: WriteRequest,
    pub keys: Keys,
    /// Set while this node coordinates an attempt of the request.
    pub attempt: Option<Attempt>,
    /// What its earlier runs on a snapshot have found out.
    long_attempts: Option<Attempts>,
    /// When the next attempt may start.
    pub not_before: Time,
    since: Time,
    deadline: Time,
    /// When it was first blocked.
    blocked_since: Option<Time>,
    bytes: usize,
}

/// The next step of a waiter.
pub(super) enum Next {
    /// It waits for a message or a tick.
    Wait,
    /// It waits for locks.
    Blocked,
    Execute,
    /// It must not wait for an older transaction.
    Abort,
    /// This node cannot execute it.
    Refuse,
}

impl LockQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.waiters.len()
    }

    pub(super) fn get_mut(&mut self, position: Position) -> Option<&mut Waiter> {
        self.waiters.get_mut(&position)
    }

    pub(super) fn wake(&mut self, position: Position) {
        self.woken.insert(position);
    }

    pub(super) fn wake_all(&mut self) {
        self.woken.extend(self.waiters.keys());
    }

    /// Wakes the waiters that need a key.
    pub(super) fn wake_key(&mut self, key: &[u8]) {
        self.woken.extend(self.blocked.get(key).into_iter().flat_map(BTreeMap::keys));
    }

    /// Takes the oldest woken waiter out of the queue, and says whether it was blocked.
    fn take_woken(&mut self) -> Option<(Waiter, bool)> {
        let waiter = std::iter::from_fn(|| self.woken.pop_first()).find_map(|at| self.waiters.remove(&at))?;
        let mut was_blocked = false;
        for key in waiter.keys.keys() {
            let Some(blocked) = self.blocked.get_mut(key) else { continue };
            was_blocked |= blocked.remove(&waiter.position).is_some();
            if blocked.is_empty() {
                self.blocked.remove(key);
            }
        }
        self.bytes -= waiter.bytes;
        Some((waiter, was_blocked))
    }

    fn put(&mut self, waiter: Waiter, is_blocked: bool) {
        for (key, mode) in waiter.keys.iter().filter(|_| is_blocked) {
            self.blocked.entry(key.clone()).or_default().insert(waiter.position, *mode);
        }
        self.bytes += waiter.bytes;
        self.waiters.insert(waiter.position, waiter);
    }

    /// Whether an older waiter needs a key in a conflicting mode. A new lock would make it wait even longer.
    fn is_wanted_before(&self, position: Position, key: &[u8], mode: LockMode) -> bool {
        let blocked = self.blocked.get(key);
        blocked.is_some_and(|blocked| blocked.range(..position).any(|(_, wanted)| wanted.conflicts_with(mode)))
    }
}

impl Member {
    /// Whether a request must pass the lock queue before it is executed.
    pub(in crate::member::forwarding) fn must_queue(&self, write: &ForwardedWrite) -> bool {
        let is_locked = |(key, mode): (Bytes, LockMode)| self.check_unlocked(&[&key], mode).is_err();
        write.anchor.is_some()
            || write.lock.is_some()
            || self.records.may_have_locks && self.awaited_keys(write).into_iter().any(is_locked)
    }

    /// The keys for which a request waits in the queue. One with very many keys waits only for those that are locked now,
    /// and is queued again if it then meets another lock.
    fn awaited_keys(&self, write: &ForwardedWrite) -> Keys {
        let is_large = write.commands.shared_keys().is_some_and(|keys| keys.len() > COORDINATED_KEYS_MAX);
        if !is_large || write.anchor.is_some() {
            return write.lock_modes();
        }
        let mode = if write.is_read() { LockMode::Shared } else { LockMode::Exclusive };
        let locked =
            self.write_keys_to_check(write).into_iter().filter(|key| self.check_unlocked(&[key], mode).is_err());
        locked.map(|key| (Bytes::copy_from_slice(key), mode)).collect()
    }

    /// The keys that are locked here in the tables of a write that holds no locks. If it waited for only one of them,
    /// transactions on the others could starve it.
    pub(in crate::member::forwarding) fn locked_keys_beside(&self, write: &ForwardedWrite) -> Vec<Bytes> {
        if write.anchor.is_some() || write.lock.is_some() {
            return Vec::new();
        }
        let samples = write.sample_keys(&self.tables);
        let tables: BTreeSet<&String> = samples.iter().map(|key| &self.tables.of_key(key).name).collect();
        let is_locked = |key: &&Bytes| {
            tables.contains(&self.tables.of_key(key).name) && self.check_unlocked(&[key], LockMode::Exclusive).is_err()
        };
        self.exchange.forwarding.transactions.participant.keys().filter(is_locked).cloned().collect()
    }

    /// Adds a request to the lock queue, which [`Member::advance_transactions`] serves. It also waits for the `undeclared` keys.
    pub(in crate::member::forwarding) fn enqueue(
        &mut self,
        (now, wall_ms): (Time, u64),
        origin: Origin,
        (request, undeclared): (&WriteRequest, Vec<Bytes>),
        out: &mut Vec<Outgoing>,
    ) {
        let bytes = request_bytes(&request.write) + undeclared.iter().map(Bytes::len).sum::<usize>() + WAITER_BYTES;
        let mut keys = self.awaited_keys(&request.write);
        keys.extend(undeclared.into_iter().map(|key| (key, LockMode::Exclusive)));
        if self.exchange.forwarding.transactions.queue.bytes + bytes > BYTES_MAX {
            return self.refuse(&origin, request, "too many commands are waiting for locks", out);
        }
        let timeout_ms = keys.keys().map(|key| self.tables.of_key(key).policy.ack_timeout_ms).max().unwrap_or(0);
        // The holder's coordinator may have failed.
        let deadline = now + Time::from_millis(timeout_ms) + FAILOVER_TIME;
        let queue = &mut self.exchange.forwarding.transactions.queue;
        queue.serial += 1;
        let here = Arrival { ms: self.clocks.right(wall_ms), node: self.settings.node, serial: queue.serial };
        let position = (request.write.lock.as_ref().map_or(here, |lock| lock.holder.arrival), queue.serial);
        self.exchange.forwarding.primary.set_queued(&origin, request.attempt);
        let (request, attempt, blocked_since) = (request.clone(), None, None);
        let waiter = Waiter {
            position,
            origin,
            request,
            keys,
            attempt,
            long_attempts: self.exchange.forwarding.primary.long.attempts.take(),
            not_before: now,
            since: now,
            deadline,
            blocked_since,
            bytes,
        };
        let queue = &mut self.exchange.forwarding.transactions.queue;
        queue.put(waiter, false);
        queue.wake(position);
    }

    /// Advances the woken waiters, oldest first.
    pub(super) fn serve_lock_queue(&mut self, (now, wall_ms): (Time, u64), out: &mut Vec<Outgoing>) {
        while let Some((mut waiter, was_blocked)) = self.exchange.forwarding.transactions.queue.take_woken() {
            let next = self.next_of(now, &mut waiter, out);
            let is_blocked = matches!(next, Next::Blocked);
            if is_blocked {
                waiter.blocked_since.get_or_insert(now);
            } else if was_blocked {
                // Lock requests may have waited only because this waiter was older.
                let queue = &mut self.exchange.forwarding.transactions.queue;
                waiter.keys.keys().for_each(|key| queue.wake_key(key));
            }
            match next {
                Next::Wait | Next::Blocked if now < waiter.deadline => {
                    self.exchange.forwarding.transactions.queue.put(waiter, is_blocked);
                }
                next => self.dequeue((now, wall_ms), waiter, next, out),
            }
        }
    }

    fn next_of(&mut self, now: Time, waiter: &mut Waiter, out: &mut Vec<Outgoing>) -> Next {
        let Some(attempt) = self.exchange.forwarding.primary.queued_attempt(&mut waiter.origin) else {
            // The sender has given up.
            return Next::Refuse;
        };
        waiter.request.attempt = attempt;
        let write = &waiter.request.write;
        if !matches!(self.executor_of(&write.routing_keys(&self.tables)), Ok(Executor::Here)) {
            return Next::Refuse;
        }
        if write.anchor.is_some() {
            return self.coordinate(now, waiter, out);
        }
        match &write.lock {
            Some(lock) => self.next_of_lock_request(waiter, lock.holder.attempt, lock.is_sole),
            None if waiter.keys.iter().all(|(key, mode)| self.check_unlocked(&[key], *mode).is_ok()) => Next::Execute,
            None => Next::Blocked,
        }
    }

    fn next_of_lock_request(&self, waiter: &Waiter, attempt: AttemptId, is_sole: bool) -> Next {
        let (queue, view) = (&self.exchange.forwarding.transactions.queue, self.lock_view());
        let mut next = Next::Execute;
        for (key, mode) in &waiter.keys {
            let Ok(lock) = view.lock_on(key) else { return Next::Wait };
            if lock.as_ref().is_some_and(|lock| lock.is_held_by(attempt)) {
                continue;
            }
            let holders = lock.filter(|lock| !lock.admits(*mode, attempt)).map(|lock| lock.holders).unwrap_or_default();
            let has_older = queue.is_wanted_before(waiter.position, key, *mode)
                || holders.iter().any(|holder| holder.arrival < waiter.position.0);
            if has_older && !is_sole {
                return Next::Abort;
            }
            if has_older || !holders.is_empty() {
                next = Next::Blocked;
            }
        }
        next
    }

    /// Executes or refuses a waiter. One that is still waiting has timed out.
    fn dequeue(&mut self, (now, wall_ms): (Time, u64), mut waiter: Waiter, next: Next, out: &mut Vec<Outgoing>) {
        if let Some(since) = waiter.blocked_since {
            self.count_lock_wait(&waiter.request.write.sample_keys(&self.tables), now.saturating_sub(since));
        }
        if matches!(next, Next::Execute) {
            waiter.request.asked_ms += now.saturating_sub(waiter.since).as_millis() as u64;
            self.exchange.forwarding.primary.long.attempts = waiter.long_attempts.take();
            match waiter.attempt.take() {
                Some(attempt) => self.commit((now, wall_ms), waiter, attempt, out),
                None => {
                    waiter.request.write.lock.iter().for_each(|lock| self.track_locks(now, lock));
                    self.execute_request((now, wall_ms), waiter.origin, &waiter.request, out);
                }
            }
            self.exchange.forwarding.primary.long.attempts = None;
            return;
        }
        self.abort_attempt(now, &mut waiter, out);
        let reply = match next {
            Next::Abort => Reply::Nil,
            // An earlier primary may have executed a retried request, so this node cannot say that it was not.
            Next::Wait | Next::Blocked if self.exchange.forwarding.primary.is_first_recipient(&waiter.request) => {
                self.counts().lock_timeouts += 1;
                Reply::Error(Error::NoHome(format!(
                    "the command did not get its locks within {} ms, because another transaction holds them or a \
                        primary is unreachable; it was not executed, retry",
                    now.saturating_sub(waiter.since).as_millis()
                )))
            }
            _ => return self.refuse(&waiter.origin, &waiter.request, "the command did not get its locks", out),
        };
        self.exchange.forwarding.primary.finish(waiter.origin, Executed::without_write(reply));
        self.send_outcomes(out);
    }
}

/// The memory of a waiter beside its commands.
const WAITER_BYTES: usize = 1024;
const BYTES_MAX: usize = 64 << 20;
