//! The coordinator: the primary of a transaction's anchor key. It requests the locks, writes the entry, and tells the
//! participants when they may unlock.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::{NodeId, VersionVector};
use lc_db::{AttemptId, ForwardedWrite, LockHolder, LockMode, LockRequest, Reply, supports_locks, table_ack};
use lc_policy::{Primary, Writers};
use lc_repl::Time;

use super::queue::{Keys, Next, Position, Waiter};
use crate::member::{Member, Settled, Ticket};
use crate::wire::Forwarding as Message;
use crate::{Label, Outgoing};

#[derive(Default)]
pub(super) struct Coordinator {
    last_number: u64,
    /// The attempts that may still commit, or whose entries wait for acknowledgements.
    running: BTreeSet<AttemptId>,
    /// The unanswered lock requests, with their transactions.
    requests: BTreeMap<Ticket, Position>,
    releases: BTreeMap<Ticket, Release>,
    /// The attempt that is being executed, and the keys that it has locked.
    committing: Option<(AttemptId, Keys)>,
}

/// One attempt of a transaction.
pub(super) struct Attempt {
    id: AttemptId,
    /// The catalogue version at its start.
    started_at: u64,
    /// The keys that it locks: all with a home, except this node's in the anchor's table.
    locked: Keys,
    participants: BTreeSet<NodeId>,
    unanswered: BTreeSet<Ticket>,
    /// The catalogue version of the latest failover that a participant knew of.
    failover_version: u64,
    granted_at: Time,
    is_aborted: bool,
}

/// A release that waits until this node's entries up to `covers` cannot be discarded.
struct Release {
    attempt: AttemptId,
    to: BTreeSet<NodeId>,
    covers: VersionVector,
    until: Time,
}

impl Coordinator {
    pub(super) fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    pub(super) fn committing(&self) -> Option<&Keys> {
        self.committing.as_ref().map(|(_, locked)| locked)
    }

    /// Drops releases whose acknowledgements have not come. The participants will query again.
    pub(super) fn expire(&mut self, now: Time) {
        for (_, release) in self.releases.extract_if(.., |_, release| now >= release.until) {
            self.running.remove(&release.attempt);
        }
    }

    fn owns(&self, ticket: Ticket) -> bool {
        self.requests.contains_key(&ticket) || self.releases.contains_key(&ticket)
    }
}

impl Member {
    /// The attempt that is being executed.
    pub(in crate::member::forwarding) fn executing_attempt(&self) -> Option<&AttemptId> {
        self.exchange.forwarding.transactions.coordinator.committing.as_ref().map(|(attempt, _)| attempt)
    }

    fn coordinator(&mut self) -> &mut Coordinator {
        &mut self.exchange.forwarding.transactions.coordinator
    }

    /// Advances a transaction of which this node is the coordinator.
    pub(super) fn coordinate(&mut self, now: Time, waiter: &mut Waiter, out: &mut Vec<Outgoing>) -> Next {
        if waiter.attempt.is_none() {
            match self.may_start(now, waiter) {
                Next::Execute => self.start_attempt(now, waiter, out),
                next => return next,
            }
        }
        match waiter.attempt.as_ref().map(|attempt| self.may_commit(now, waiter, attempt)) {
            Some(Next::Abort) | None => {
                self.abort_attempt(now, waiter, out);
                self.counts().retries += 1;
                waiter.not_before = now + RETRY_PAUSE;
                Next::Wait
            }
            Some(next) => next,
        }
    }

    /// An attempt starts when its local keys are free, because it would only block others until then.
    fn may_start(&self, now: Time, waiter: &Waiter) -> Next {
        let mut next = if now < waiter.not_before { Next::Wait } else { Next::Execute };
        for (key, mode) in &waiter.keys {
            let table = self.tables.of_key(key);
            match self.tables.primary(key) {
                Err(_) => return Next::Refuse,
                _ if table.policy.writers != Writers::Any && !supports_locks(&self.tables, table) => {
                    return Next::Refuse;
                }
                Ok(Primary::Changing) => return Next::Wait,
                Ok(Primary::Node(node, _)) if node == self.settings.node => {
                    if self.check_unlocked(&[key], *mode).is_err() {
                        next = Next::Blocked;
                    }
                }
                Ok(_) => {}
            }
        }
        next
    }

    fn start_attempt(&mut self, now: Time, waiter: &mut Waiter, out: &mut Vec<Outgoing>) {
        let tables = self.tables.clone();
        let anchor = tables.of_key(waiter.request.write.anchor.as_deref().unwrap_or_default());
        let mut groups: BTreeMap<NodeId, Vec<(Bytes, LockMode)>> = BTreeMap::new();
        for (key, mode) in &waiter.keys {
            // Another table of this node can fail over before the anchor's, so its successor needs a lock as well.
            if let Ok(Primary::Node(node, _)) = tables.primary(key)
                && (node != self.settings.node || tables.of_key(key).name != anchor.name)
            {
                groups.entry(node).or_default().push((key.clone(), *mode));
            }
        }
        self.coordinator().last_number += 1;
        let (node, number) = (self.settings.node, self.coordinator().last_number);
        let id = AttemptId { node, process: self.exchange.requests.begin(), number };
        let holder = LockHolder {
            attempt: id,
            arrival: waiter.position.0,
            anchor: anchor.name.clone(),
            version: tables.version,
        };
        let mut attempt = Attempt {
            id,
            started_at: tables.version,
            locked: groups.values().flatten().cloned().collect(),
            participants: groups.keys().copied().collect(),
            unanswered: BTreeSet::new(),
            failover_version: 0,
            granted_at: now,
            is_aborted: false,
        };
        for keys in groups.into_values() {
            let lock = LockRequest { holder: holder.clone(), keys, is_sole: attempt.participants.len() == 1 };
            let write = ForwardedWrite { lock: Some(Box::new(lock)), ..ForwardedWrite::default() };
            let ticket = self.forward(now, (write, anchor.policy.ack_timeout_ms), None, out);
            self.coordinator().requests.insert(ticket, waiter.position);
            attempt.unanswered.insert(ticket);
        }
        self.coordinator().running.insert(id);
        waiter.attempt = Some(attempt);
    }

    pub(super) fn has_uncollected_grants(&self) -> bool {
        self.exchange.requests.has_settled(|ticket| self.exchange.forwarding.transactions.coordinator.owns(ticket))
    }

    /// Takes the answers to lock requests, and sends the releases whose entries have their acknowledgements.
    pub(super) fn collect_grants(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        let coordinator = &self.exchange.forwarding.transactions.coordinator;
        for (ticket, settled) in self.exchange.requests.take_all(|ticket| coordinator.owns(ticket)) {
            if let Some(release) = self.coordinator().releases.remove(&ticket) {
                self.coordinator().running.remove(&release.attempt);
                if matches!(settled, Settled::Held(_)) {
                    self.send_release(now, release.attempt, &release.to, release.covers, out);
                }
            }
            let Some(position) = self.coordinator().requests.remove(&ticket) else { continue };
            let queue = &mut self.exchange.forwarding.transactions.queue;
            queue.wake(position);
            let Some(attempt) = queue.get_mut(position).and_then(|waiter| waiter.attempt.as_mut()) else { continue };
            attempt.unanswered.remove(&ticket);
            match settled {
                Settled::Answered(Reply::Int(version), delivered) => {
                    attempt.failover_version = attempt.failover_version.max(version as u64);
                    attempt.participants.extend(delivered.regions);
                    attempt.granted_at = now;
                }
                _ => attempt.is_aborted = true,
            }
        }
    }

    fn may_commit(&self, now: Time, waiter: &Waiter, attempt: &Attempt) -> Next {
        // A participant unlocks without this node once the anchor's table has had another primary.
        let anchor = waiter.request.write.routing_keys();
        if attempt.is_aborted || !self.exchange.forwarding.terms.is_current(&self.tables, &anchor, attempt.started_at) {
            return Next::Abort;
        }
        if !attempt.unanswered.is_empty() {
            return Next::Wait;
        }
        if !self.has_locked_records(attempt) {
            return if now < attempt.granted_at + RECORDS_TIMEOUT { Next::Wait } else { Next::Abort };
        }
        let (view, mut next) = (self.lock_view(), Next::Execute);
        for (key, mode) in &waiter.keys {
            match self.tables.primary(key) {
                Ok(Primary::Node(..)) if attempt.locked.contains_key(key) => continue,
                Ok(Primary::Node(node, _)) if node == self.settings.node => {}
                Ok(Primary::Anybody) => continue,
                _ => return Next::Abort,
            }
            let Ok(lock) = view.lock_on(key) else { return Next::Abort };
            let Some(lock) = lock.filter(|lock| lock.blocks(*mode, None)) else { continue };
            if lock.holders.iter().any(|holder| holder.arrival < waiter.position.0) {
                return Next::Abort;
            }
            next = Next::Blocked;
        }
        next
    }

    /// Whether this node has the latest value of every locked key. A lock entry follows every earlier write of its keys
    /// in causal order, so it is enough to see the lock, without writes that a failover has discarded.
    fn has_locked_records(&self, attempt: &Attempt) -> bool {
        let (view, keys) = (self.lock_view(), attempt.locked.keys().collect::<Vec<_>>());
        let is_held = |key: &&Bytes| matches!(view.lock_on(key), Ok(Some(lock)) if lock.is_held_by(attempt.id));
        keys.is_empty()
            || self.tables.placement_version() >= attempt.failover_version
                && self.has_rolled_back()
                && self.state_transfer.is_even()
                && keys.iter().all(|key| is_held(key) && !self.awaits_record(key))
    }

    /// Executes a transaction whose attempt has all its locks.
    pub(super) fn commit(
        &mut self,
        (now, wall_ms): (Time, u64),
        waiter: Waiter,
        attempt: Attempt,
        out: &mut Vec<Outgoing>,
    ) {
        let (before, to) = (self.last_dot(), self.participants_of(&attempt));
        self.coordinator().committing = Some((attempt.id, attempt.locked));
        self.execute_request((now, wall_ms), waiter.origin, &waiter.request, out);
        self.coordinator().committing = None;
        self.counts().executed += 1;
        if self.last_dot() == before || to.is_empty() {
            self.coordinator().running.remove(&attempt.id);
            return self.send_release(now, attempt.id, &to, VersionVector::new(), out);
        }
        let anchor = self.tables.of_key(waiter.request.write.anchor.as_deref().unwrap_or_default()).name.clone();
        self.release_when_committed(now, attempt.id, &anchor, to, out);
    }

    /// Ends the current attempt of a waiter, if it has one, without a write.
    pub(super) fn abort_attempt(&mut self, now: Time, waiter: &mut Waiter, out: &mut Vec<Outgoing>) {
        let Some(attempt) = waiter.attempt.take() else { return };
        for ticket in &attempt.unanswered {
            self.coordinator().requests.remove(ticket);
            self.exchange.forwarding.forget(*ticket);
        }
        self.coordinator().running.remove(&attempt.id);
        self.send_release(now, attempt.id, &self.participants_of(&attempt), VersionVector::new(), out);
    }

    /// The nodes that were asked for locks, and their successors.
    fn participants_of(&self, attempt: &Attempt) -> BTreeSet<NodeId> {
        let primaries = attempt.locked.keys().filter_map(|key| match self.tables.primary(key) {
            Ok(Primary::Node(node, _)) => Some(node),
            _ => None,
        });
        primaries.chain(attempt.participants.iter().copied()).collect()
    }

    /// A participant asks whether it still has to keep an attempt's locks. It gets no answer while it has to.
    pub(in crate::member::forwarding) fn on_lock_query(
        &mut self,
        now: Time,
        from: NodeId,
        (process, number): (u64, u64),
        anchor: &str,
        out: &mut Vec<Outgoing>,
    ) {
        let attempt = AttemptId { node: self.settings.node, process, number };
        // A node that has lost its data does not know its last entry.
        let knows_last = !self.health.is_unconfirmed() && self.health.complete().is_ok();
        if knows_last && self.coordinator().running.insert(attempt) {
            self.release_when_committed(now, attempt, anchor, BTreeSet::from([from]), out);
        }
    }

    /// Releases an attempt's locks once this node's last entry has the acknowledgements that the anchor's table requires.
    /// If that entry is discarded instead, other nodes acknowledge it only after this node has learned of the failover.
    fn release_when_committed(
        &mut self,
        now: Time,
        attempt: AttemptId,
        anchor: &str,
        to: BTreeSet<NodeId>,
        out: &mut Vec<Outgoing>,
    ) {
        let covers = self.replicator.applied().iter().filter(|(replica, _)| replica.node() == attempt.node).collect();
        let ack = table_ack(&self.tables, anchor, &self.settings.region);
        let is_discarded = self.tables.is_op_discarded(Some(anchor), b"", self.last_dot());
        let Some(ack) = ack.filter(|ack| !is_discarded && !self.has_copies(ack)) else {
            self.coordinator().running.remove(&attempt);
            return self.send_release(now, attempt, &to, covers, out);
        };
        let until = now + Time::from_millis(ack.timeout_ms) * 2;
        let ticket = self.hold(now, self.last_dot(), ack);
        self.coordinator().releases.insert(ticket, Release { attempt, to, covers, until });
    }

    /// A release that is lost is sent again when the participant queries.
    fn send_release(
        &self,
        now: Time,
        attempt: AttemptId,
        to: &BTreeSet<NodeId>,
        covers: VersionVector,
        out: &mut Vec<Outgoing>,
    ) {
        let failover_version = self.tables.placement_version();
        let message =
            Message::LockRelease { process: attempt.process, number: attempt.number, covers, failover_version };
        for (route, _) in to.iter().filter_map(|node| self.route_to(now, *node, &Label::Metadata)) {
            self.send_message(route, &message, out);
        }
    }
}

/// The pause before the next attempt.
const RETRY_PAUSE: Time = Time::from_millis(5);
/// An attempt is aborted if its lock entries are not visible this long after the last grant.
const RECORDS_TIMEOUT: Time = Time::from_secs(1);
