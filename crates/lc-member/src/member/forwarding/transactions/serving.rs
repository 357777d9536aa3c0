//! A request's way through the lock queue: when it must wait, and how its wait ends.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_db::{Arrival, Error, ForwardedWrite, LockMode, Reply};
use lc_policy::{Shard, Tables};
use lc_repl::Time;

use super::queue::{Keys, Next, Waiter};
use crate::Outgoing;
use crate::member::Member;
use crate::member::commit::{AwaitedWrites, UNCOMMITTED};
use crate::member::forwarding::primary::{Executed, Origin};
use crate::member::forwarding::primary_lookup::{Executor, is_paused_for};
use crate::member::forwarding::sender::{COORDINATED_KEYS_MAX, FAILOVER_TIME, request_bytes};
use crate::wire::WriteRequest;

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
        // A coordinator may have acknowledged its write of any locked key, and this node has it once the key is unlocked.
        if write.is_barrier() && write.anchor.is_none() {
            return self.locked_keys_beside(write).into_iter().map(|key| (key, LockMode::Shared)).collect();
        }
        let is_large = write.commands.shared_keys().is_some_and(|keys| keys.len() > COORDINATED_KEYS_MAX);
        if !is_large || write.anchor.is_some() {
            let mut modes = write.lock_modes();
            // The reply is stored beside this key, and a retry must not look for it before it has arrived.
            if write.spans_shards() && write.id.is_some() && !write.is_read() {
                let key = lc_db::reply_key(&self.tables, &write.commands.keys());
                modes.extend(key.map(|key| (Bytes::copy_from_slice(key), LockMode::Exclusive)));
            }
            return modes;
        }
        let mode = if write.is_read() { LockMode::Shared } else { LockMode::Exclusive };
        let locked = write.keys().into_iter().filter(|key| self.check_unlocked(&[key], mode).is_err());
        locked.map(|key| (Bytes::copy_from_slice(key), mode)).collect()
    }

    /// The keys that are locked here in the tables of a write that holds no locks. If it waited for only one of them,
    /// transactions on the others could starve it.
    pub(in crate::member::forwarding) fn locked_keys_beside(&self, write: &ForwardedWrite) -> Vec<Bytes> {
        if write.anchor.is_some() || write.lock.is_some() || write.across.is_some() {
            return Vec::new();
        }
        let samples = write.sample_keys(&self.tables);
        let tables: BTreeSet<&String> = samples.iter().map(|key| &self.tables.of_key(key).name).collect();
        let is_locked = |key: &&Bytes| {
            tables.contains(&self.tables.of_key(key).name) && self.check_unlocked(&[key], LockMode::Exclusive).is_err()
        };
        self.exchange.forwarding.transactions.participant.keys().filter(is_locked).cloned().collect()
    }

    /// Adds a request to the lock queue, which [`Member::advance_transactions`] serves. It also waits for the locks on
    /// `undeclared` keys, and for the `awaited` writes.
    pub(in crate::member::forwarding) fn enqueue(
        &mut self,
        (now, wall_ms): (Time, u64),
        (origin, request): (Origin, &WriteRequest),
        (undeclared, awaited): (Vec<Bytes>, Option<AwaitedWrites>),
        out: &mut Vec<Outgoing>,
    ) {
        let bytes = request_bytes(&request.write) + undeclared.iter().map(Bytes::len).sum::<usize>() + WAITER_BYTES;
        let mut keys = self.awaited_keys(&request.write);
        keys.extend(undeclared.into_iter().map(|key| (key, LockMode::Exclusive)));
        if !self.exchange.forwarding.transactions.queue.has_space_for(bytes) {
            return self.exchange.forwarding.primary.refuse(
                &self.settings,
                &self.tables,
                &origin,
                request,
                "too many commands are waiting for locks",
                out,
            );
        }
        // A write can meet further uncommitted writes each time it runs, and its waits add up.
        let waited = Time::from_millis(if awaited.is_some() { request.asked_ms } else { 0 });
        let deadline = now + queue_timeout(&self.tables, &keys).saturating_sub(waited);
        let serial = self.exchange.forwarding.transactions.queue.next_serial();
        // Node ids repeat between shards, and two requests of the same age could wait for each other.
        let serial =
            self.tables.shard().map_or(serial, |it| serial * u64::from(Shard::COUNT_MAX) + u64::from(it.number));
        let here = Arrival { ms: self.clocks.right(wall_ms), node: self.settings.node, serial };
        let position = (request.write.lock.as_ref().map_or(here, |lock| lock.holder.arrival), serial);
        self.exchange.forwarding.primary.set_queued(&origin, request.attempt);
        let waiter = Waiter {
            position,
            origin,
            request: request.clone(),
            keys,
            attempt: None,
            awaited,
            not_before: now,
            since: now,
            deadline,
            blocked_since: None,
            is_cancelled: false,
            bytes,
        };
        let queue = &mut self.exchange.forwarding.transactions.queue;
        queue.put(waiter, false, false);
        queue.wake(position);
    }

    /// Advances the woken waiters, oldest first.
    pub(super) fn serve_lock_queue(&mut self, (now, wall_ms): (Time, u64), out: &mut Vec<Outgoing>) {
        while let Some((mut waiter, had_reserved)) = self.exchange.forwarding.transactions.queue.take_woken() {
            let next = self.next_of(now, &mut waiter, out);
            let is_blocked = matches!(next, Next::Blocked);
            let stays = matches!(next, Next::Wait | Next::Blocked)
                && !waiter.is_too_late(&self.exchange.forwarding.transactions.queue, now);
            let reserves = stays && waiter.reserves_keys(&self.tables, now, is_blocked);
            if is_blocked {
                waiter.blocked_since.get_or_insert(now);
            }
            if is_blocked && reserves {
                self.wound_younger_holders(now, &waiter, out);
            }
            let queue = &mut self.exchange.forwarding.transactions.queue;
            if had_reserved && !reserves {
                // Lock requests may have waited only because this waiter was older.
                waiter.keys.keys().for_each(|key| queue.wake_key(key));
            }
            match stays {
                true => queue.put(waiter, reserves, is_blocked),
                false => self.dequeue((now, wall_ms), waiter, next, out),
            }
        }
    }

    fn next_of(&mut self, now: Time, waiter: &mut Waiter, out: &mut Vec<Outgoing>) -> Next {
        let Some(attempt) = self.exchange.forwarding.primary.queued_attempt(&mut waiter.origin) else {
            // The sender has given up.
            return Next::Refuse;
        };
        waiter.request.attempt = attempt;
        if waiter.is_cancelled {
            return Next::Abort;
        }
        let write = &waiter.request.write;
        // The sender waits out a pause, and does not count it towards the timeout.
        if !matches!(self.executor_of(&write.routing_keys(&self.tables)), Ok(Executor::Here))
            || is_paused_for(&self.tables, write)
        {
            return Next::Refuse;
        }
        if waiter.awaited.as_ref().is_some_and(|awaited| !self.are_final(awaited)) {
            return Next::Blocked;
        }
        waiter.awaited = None;
        if write.anchor.is_some() {
            return self.coordinate(now, waiter, out);
        }
        match &write.lock {
            Some(lock) => self.next_of_lock_request(waiter, lock),
            None if waiter.keys.iter().all(|(key, mode)| self.check_unlocked(&[key], *mode).is_ok()) => Next::Execute,
            None => Next::Blocked,
        }
    }

    /// Executes or refuses a waiter. One that is still waiting has timed out.
    fn dequeue(&mut self, (now, wall_ms): (Time, u64), mut waiter: Waiter, next: Next, out: &mut Vec<Outgoing>) {
        if let Some(since) = waiter.blocked_since {
            self.exchange.forwarding.transactions.count_lock_wait(
                &self.tables,
                &waiter.request.write.sample_keys(&self.tables),
                now.saturating_sub(since),
            );
        }
        if matches!(next, Next::Execute) {
            waiter.request.asked_ms += now.saturating_sub(waiter.since).as_millis() as u64;
            match waiter.attempt.take() {
                Some(attempt) => self.commit((now, wall_ms), waiter, attempt, out),
                None => {
                    waiter.request.write.lock.iter().for_each(|lock| {
                        self.exchange.forwarding.transactions.participant.track_locks(
                            &self.tables,
                            &self.replicator,
                            now,
                            lock,
                        )
                    });
                    self.execute_request((now, wall_ms), waiter.origin, &waiter.request, out);
                }
            }
            return;
        }
        self.abort_attempt(now, &mut waiter, out);
        let reply = match next {
            Next::Abort => Reply::Nil,
            // An earlier primary may have executed a retried request, so this node cannot say that it was not.
            Next::Fail(error) if self.exchange.forwarding.primary.is_first_recipient(&waiter.request) => {
                Reply::Error(error)
            }
            Next::Wait | Next::Blocked if self.exchange.forwarding.primary.is_first_recipient(&waiter.request) => {
                self.counts().lock_timeouts += u64::from(waiter.awaited.is_none());
                Reply::Error(Error::NoHome(match waiter.awaited {
                    Some(_) => UNCOMMITTED.to_owned(),
                    None => format!(
                        "the command did not get its locks within {} ms, because other transactions hold them or a \
                            primary is unreachable; it was not executed, retry",
                        now.saturating_sub(waiter.since).as_millis()
                    ),
                }))
            }
            _ => {
                return self.exchange.forwarding.primary.refuse(
                    &self.settings,
                    &self.tables,
                    &waiter.origin,
                    &waiter.request,
                    "the command did not get its locks",
                    out,
                );
            }
        };
        self.exchange.forwarding.primary.finish(waiter.origin, Executed::without_write(reply));
        self.send_outcomes(out);
    }
}

/// The memory of a waiter beside its commands.
const WAITER_BYTES: usize = 1024;

fn queue_timeout(tables: &Tables, keys: &Keys) -> Time {
    let of_key = |key: &[u8]| {
        let policy = &tables.of_key(key).policy;
        // The coordinator of a lock's holder may have failed.
        Time::from_millis(policy.ack_timeout_ms) + if policy.failover.is_auto() { FAILOVER_TIME } else { Time::ZERO }
    };
    keys.keys().map(|key| of_key(key)).max().unwrap_or_else(|| of_key(b""))
}
