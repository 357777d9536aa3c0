//! The coordinator: the primary of a transaction's anchor key. It requests the locks, writes the entry, and tells the
//! participants when they may unlock.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Dot, NodeId, VersionVector};
use lc_crdt::RowError;
use lc_db::across::Foreign;
use lc_db::{AttemptId, Error, ForwardedWrite, LockHolder, LockMode, LockRequest, Reply, supports_locks};
use lc_policy::{Ack, Primary, Tables, Writers};
use lc_repl::Time;

use super::Transactions;
use super::across::attempt::ForeignLocks;
use super::across::{is_draining, owns};
use super::conflicts::uses_wound_wait;
use super::queue::{Keys, Next, Position, Waiter};
use crate::member::commit::CommitState;
use crate::member::forwarding::Forwarding;
use crate::member::reads::requests::Requests;
use crate::member::{Member, Settled, Ticket};
use crate::wire::Forwarding as Message;
use crate::{Label, Outgoing};

#[derive(Default)]
pub(super) struct Coordinator {
    last_number: u64,
    /// The attempts that may still commit, or whose entries are not committed yet.
    running: BTreeSet<AttemptId>,
    /// The unanswered lock requests, with their transactions.
    requests: BTreeMap<Ticket, Position>,
    /// The lock entries whose commit wakes a transaction.
    uncommitted_grants: Vec<(Position, (String, Dot))>,
    /// For each anchor table, the attempts that end when an entry of this node is committed, in the order of the entries.
    uncommitted: BTreeMap<String, VecDeque<(Dot, Release)>>,
    /// The attempt that is being executed, and the keys that it has locked.
    committing: Option<(AttemptId, Keys)>,
    /// What that attempt has of other shards.
    foreign: Option<Arc<Foreign>>,
    /// The attempts whose commands run on a snapshot. They keep their locks meanwhile.
    long: BTreeMap<AttemptId, (Waiter, Attempt)>,
}

/// One attempt of a transaction.
pub(super) struct Attempt {
    pub id: AttemptId,
    /// The catalogue version at its start.
    started_at: u64,
    /// The keys that it locks: all with a home, except this node's in the anchor's table.
    locked: Keys,
    participants: BTreeSet<NodeId>,
    /// The unanswered lock requests, each with the tables of its keys.
    unanswered: BTreeMap<Ticket, BTreeSet<String>>,
    /// The lock entries, which must be committed in these tables before the attempt executes.
    grants: Vec<(String, Dot)>,
    /// The catalogue version of the latest failover that a participant knew of.
    failover_version: u64,
    granted_at: Time,
    is_aborted: bool,
    /// True if an older request waits for one of its locks.
    pub is_wounded: bool,
    /// Set if it is a transaction across shards.
    pub foreign: Option<ForeignLocks>,
}

/// The participants of an attempt, and the entries that they must apply before they unlock.
struct Release {
    attempt: AttemptId,
    to: BTreeSet<NodeId>,
    covers: VersionVector,
}

impl Coordinator {
    pub(super) fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    pub(super) fn is_running(&self, attempt: AttemptId) -> bool {
        self.running.contains(&attempt)
    }

    pub(super) fn committing(&self) -> Option<&Keys> {
        self.committing.as_ref().map(|(_, locked)| locked)
    }

    pub(super) fn has_uncollected_grants(&self, requests: &Requests) -> bool {
        requests.has_settled(|ticket| self.requests.contains_key(&ticket))
    }
}

impl Transactions {
    /// What the attempt that is being executed has of other shards.
    pub(in crate::member::forwarding) fn executing_foreign(&self) -> Option<Arc<Foreign>> {
        self.coordinator.foreign.clone()
    }
}

/// Whether the anchor of a transaction across shards cannot have decision records here any more.
fn has_lost_anchor(tables: &Tables, write: &ForwardedWrite) -> bool {
    let is_lost = |anchor: &[u8]| {
        !owns(tables, anchor) || is_draining(tables, anchor) || tables.primary(anchor) == Ok(Primary::Anybody)
    };
    write.spans_shards() && write.anchor.as_deref().is_none_or(is_lost)
}

impl Attempt {
    /// The nodes that were asked for locks, and their successors.
    fn all_participants(&self, tables: &Tables) -> BTreeSet<NodeId> {
        let primaries = self.locked.keys().filter_map(|key| match tables.primary(key) {
            Ok(Primary::Node(node, _)) => Some(node),
            _ => None,
        });
        primaries.chain(self.participants.iter().copied()).collect()
    }
}

impl Forwarding {
    /// The attempt that is being executed.
    pub(in crate::member::forwarding) fn executing_attempt(&self) -> Option<&AttemptId> {
        self.transactions.coordinator.committing.as_ref().map(|(attempt, _)| attempt)
    }
}

impl Member {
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

    /// Under wait-die an attempt starts only when its local keys are free, because it would be aborted otherwise.
    fn may_start(&self, now: Time, waiter: &Waiter) -> Next {
        if has_lost_anchor(&self.tables, &waiter.request.write) {
            return Next::Refuse;
        }
        let mut next = if now < waiter.not_before { Next::Wait } else { Next::Execute };
        for (key, mode) in &waiter.keys {
            let table = self.tables.of_key(key);
            match self.tables.primary(key) {
                Err(_) => return Next::Refuse,
                _ if table.policy.writers != Writers::Any && !supports_locks(&self.tables, table) => {
                    return Next::Refuse;
                }
                Ok(Primary::Changing) => return Next::Wait,
                Ok(Primary::Node(node, _)) if node == self.settings.node && !uses_wound_wait(&self.tables) => {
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
        let spans_shards = waiter.request.write.spans_shards();
        for (key, mode) in waiter.keys.iter().filter(|(key, _)| !spans_shards || owns(&self.tables, key)) {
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
            foreign: None,
        };
        let mut attempt = Attempt {
            id,
            started_at: tables.version,
            locked: groups.values().flatten().cloned().collect(),
            participants: groups.keys().copied().collect(),
            unanswered: BTreeMap::new(),
            grants: Vec::new(),
            failover_version: 0,
            granted_at: now,
            is_aborted: false,
            is_wounded: false,
            foreign: spans_shards.then(|| ForeignLocks::request(self, now, waiter, &holder)),
        };
        for keys in groups.into_values() {
            let names = keys.iter().map(|(key, _)| tables.of_key(key).name.clone()).collect();
            let lock = LockRequest { holder: holder.clone(), keys, is_sole: attempt.participants.len() == 1 };
            let write = ForwardedWrite { lock: Some(Box::new(lock)), ..ForwardedWrite::default() };
            let ticket = self.forward(now, (write, anchor.policy.ack_timeout_ms), None, out);
            self.coordinator().requests.insert(ticket, waiter.position);
            attempt.unanswered.insert(ticket, names);
        }
        self.coordinator().running.insert(id);
        waiter.attempt = Some(attempt);
    }

    /// Takes the answers to lock requests, and wakes the transactions whose lock entries have been committed.
    pub(super) fn collect_grants(&mut self, now: Time) {
        let coordinator = &self.exchange.forwarding.transactions.coordinator;
        for (ticket, settled) in self.exchange.requests.take_all(|ticket| coordinator.requests.contains_key(&ticket)) {
            let Some(position) = self.coordinator().requests.remove(&ticket) else { continue };
            let Transactions { queue, coordinator, .. } = &mut self.exchange.forwarding.transactions;
            queue.wake(position);
            let Some(Waiter { attempt: Some(attempt), deadline, .. }) = queue.get_mut(position) else { continue };
            let tables = attempt.unanswered.remove(&ticket).unwrap_or_default();
            match settled {
                Settled::Answered(Reply::Int(version), delivered) => {
                    attempt.failover_version = attempt.failover_version.max(version as u64);
                    attempt.participants.extend(delivered.regions);
                    attempt.granted_at = now;
                    for (replica, seq) in delivered.seen.iter() {
                        let grants = tables.iter().map(|table| (table.clone(), Dot::new(replica, seq)));
                        attempt.grants.extend(grants.clone());
                        coordinator.uncommitted_grants.extend(grants.map(|grant| (position, grant)));
                    }
                }
                // The participant has found that the lock would come too late.
                Settled::Answered(Reply::Error(Error::NoHome(_)), _) => (attempt.is_aborted, *deadline) = (true, now),
                _ => attempt.is_aborted = true,
            }
        }
        let mut grants = std::mem::take(&mut self.coordinator().uncommitted_grants);
        grants.retain(|(position, (table, dot))| {
            let is_pending = self.commit_state(table, *dot) == CommitState::Pending;
            let queue = &mut self.exchange.forwarding.transactions.queue;
            if !is_pending {
                queue.wake(*position);
            }
            is_pending && queue.get_mut(*position).is_some()
        });
        self.coordinator().uncommitted_grants = grants;
    }

    fn may_commit(&self, now: Time, waiter: &Waiter, attempt: &Attempt) -> Next {
        // A participant unlocks without this node once the anchor's table has had another primary.
        let anchor = waiter.request.write.routing_keys(&self.tables);
        if attempt.is_aborted || !self.exchange.forwarding.terms.is_current(&self.tables, &anchor, attempt.started_at) {
            return Next::Abort;
        }
        let mut is_asking = !attempt.unanswered.is_empty();
        if let Some(foreign) = &attempt.foreign {
            let has_moved = |key: &Bytes| owns(&self.tables, key) == foreign.keys.contains_key(key);
            if foreign.failure.is_some()
                || has_lost_anchor(&self.tables, &waiter.request.write)
                || waiter.keys.keys().any(has_moved)
            {
                return foreign.failure.clone().flatten().map_or(Next::Abort, Next::Fail);
            }
            is_asking |= !foreign.unanswered.is_empty();
        }
        let has_grant = |state| attempt.grants.iter().any(|(table, dot)| self.commit_state(table, *dot) == state);
        if has_grant(CommitState::Discarded) || attempt.is_wounded && is_asking {
            return Next::Abort;
        }
        if is_asking || has_grant(CommitState::Pending) {
            return Next::Wait;
        }
        if !self.has_locked_records(attempt) {
            return if now < attempt.granted_at + RECORDS_TIMEOUT { Next::Wait } else { Next::Abort };
        }
        match self.may_use_own_keys(waiter, attempt) {
            Next::Blocked if attempt.is_wounded => Next::Abort,
            next => next,
        }
    }

    /// Checks the keys that an attempt has not locked.
    fn may_use_own_keys(&self, waiter: &Waiter, attempt: &Attempt) -> Next {
        let (queue, view) = (&self.exchange.forwarding.transactions.queue, self.lock_view());
        let mut next = Next::Execute;
        for (key, mode) in waiter.keys.iter().filter(|(key, _)| attempt.foreign.is_none() || owns(&self.tables, key)) {
            match self.tables.primary(key) {
                Ok(Primary::Node(..)) if attempt.locked.contains_key(key) => continue,
                Ok(Primary::Node(node, _)) if node == self.settings.node => {}
                Ok(Primary::Anybody) => {
                    if *mode == LockMode::Exclusive && queue.is_commit_awaited(key) {
                        next = Next::Blocked;
                    }
                    continue;
                }
                _ => return Next::Abort,
            }
            let Ok(lock) = view.lock_on(key) else { return Next::Abort };
            let Some(lock) = lock.filter(|lock| lock.blocks(*mode, None)) else { continue };
            if !uses_wound_wait(&self.tables) && lock.holders.iter().any(|holder| holder.arrival < waiter.position.0) {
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
                && keys.iter().all(|key| is_held(key) && !self.records.awaits_record(&self.settings, key))
    }

    /// Executes a transaction whose attempt has all its locks.
    pub(super) fn commit(
        &mut self,
        (now, wall_ms): (Time, u64),
        waiter: Waiter,
        mut attempt: Attempt,
        out: &mut Vec<Outgoing>,
    ) {
        let before = self.last_dot();
        self.with_locks_of(&mut attempt, |member| {
            member.execute_request((now, wall_ms), waiter.origin.clone(), &waiter.request, out);
        });
        if self.exchange.forwarding.primary.is_long_request(&waiter.origin) {
            self.coordinator().long.insert(attempt.id, (waiter, attempt));
        } else {
            self.finish_attempt(now, (waiter, attempt), self.last_dot() != before, out);
        }
    }

    /// Lets `run` use the keys that an attempt has locked at other primaries.
    fn with_locks_of<T>(&mut self, attempt: &mut Attempt, run: impl FnOnce(&mut Member) -> T) -> T {
        self.coordinator().committing = Some((attempt.id, std::mem::take(&mut attempt.locked)));
        self.coordinator().foreign = attempt.foreign.as_ref().map(|foreign| foreign.rows.clone());
        let outcome = run(self);
        self.coordinator().foreign = None;
        attempt.locked = self.coordinator().committing.take().map(|(_, locked)| locked).unwrap_or_default();
        outcome
    }

    /// Commits an entry of a long write. If the write belongs to an attempt, the conditions for executing that attempt
    /// must still hold; otherwise the error is one for which [`Error::is_locked`] holds.
    pub(in crate::member) fn commit_within<T>(
        &mut self,
        now: Time,
        attempt: Option<AttemptId>,
        commit: impl FnOnce(&mut Member) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let Some(id) = attempt else { return commit(self) };
        let (waiter, mut attempt) = self.coordinator().long.remove(&id).ok_or(RowError::Locked)?;
        let outcome = match self.may_commit(now, &waiter, &attempt) {
            Next::Execute => self.with_locks_of(&mut attempt, commit),
            _ => Err(RowError::Locked.into()),
        };
        self.coordinator().long.insert(id, (waiter, attempt));
        outcome
    }

    /// Releases the locks of an attempt whose long write has ended.
    pub(in crate::member::forwarding) fn finish_long_attempt(
        &mut self,
        now: Time,
        attempt: Option<AttemptId>,
        has_written: bool,
        out: &mut Vec<Outgoing>,
    ) {
        if let Some((waiter, attempt)) = attempt.and_then(|id| self.coordinator().long.remove(&id)) {
            self.finish_attempt(now, (waiter, attempt), has_written, out);
        }
    }

    /// Releases the locks of an attempt that has run: at once, or when its entry is committed. One that has lacked rows
    /// of other shards keeps its locks, and waits for those rows.
    fn finish_attempt(
        &mut self,
        now: Time,
        (mut waiter, mut attempt): (Waiter, Attempt),
        has_written: bool,
        out: &mut Vec<Outgoing>,
    ) {
        if let Some(foreign) = &mut attempt.foreign {
            if foreign.lacks_rows() && self.exchange.forwarding.primary.unpark(&waiter.origin) {
                foreign.fetch(self, now, waiter.position);
                (waiter.attempt, waiter.since, waiter.blocked_since) = (Some(attempt), now, None);
                return self.exchange.forwarding.transactions.queue.put(waiter, true, false);
            }
            foreign.finish(self, has_written);
        }
        match self.exchange.forwarding.primary.is_parked_request(&waiter.origin) {
            true => self.counts().retries += 1,
            false => self.counts().executed += 1,
        }
        let (last, to) = (self.last_dot(), attempt.all_participants(&self.tables));
        let anchor = waiter.request.write.anchor.as_deref().unwrap_or_default();
        // A read may have seen writes that the holders of read leases do not show yet.
        let awaits_commit = has_written
            || self.tables.of_key(anchor).policy.ack == Ack::Leases
                && self.state_of(&self.dependency_on_tables(&[anchor])) == CommitState::Pending;
        if !awaits_commit || to.is_empty() {
            return self.end_attempt(now, Release { attempt: attempt.id, to, covers: VersionVector::new() }, out);
        }
        // A participant often knows of the commit first, and need not wait for the final release then.
        let covers = [(last.replica, last.seq)].into_iter().collect();
        self.send_release(now, Release { attempt: attempt.id, to: to.clone(), covers }, true, out);
        let anchor = self.tables.of_key(anchor).name.clone();
        self.end_when_committed(attempt.id, &anchor, to);
    }

    /// Ends the current attempt of a waiter, if it has one, without a write.
    pub(super) fn abort_attempt(&mut self, now: Time, waiter: &mut Waiter, out: &mut Vec<Outgoing>) {
        let Some(attempt) = waiter.attempt.take() else { return };
        for ticket in attempt.unanswered.keys() {
            self.coordinator().requests.remove(ticket);
            self.exchange.forwarding.forget(*ticket);
        }
        attempt.foreign.iter().for_each(|foreign| foreign.abort(self, now));
        let to = attempt.all_participants(&self.tables);
        self.end_attempt(now, Release { attempt: attempt.id, to, covers: VersionVector::new() }, out);
    }

    /// A participant asks whether it still has to keep an attempt's locks. It gets no answer while it has to.
    pub(in crate::member::forwarding) fn on_lock_query(
        &mut self,
        from: NodeId,
        (process, number): (u64, u64),
        anchor: &str,
        is_wounded: bool,
    ) {
        let attempt = AttemptId { node: self.settings.node, process, number };
        if is_wounded {
            self.exchange.forwarding.transactions.queue.wound(attempt);
        }
        // A node that has lost its data does not know its last entry.
        let knows_last = !self.health.is_unconfirmed() && self.health.complete().is_ok();
        if knows_last && self.coordinator().running.insert(attempt) {
            self.end_when_committed(attempt, anchor, BTreeSet::from([from]));
        }
    }

    /// Ends an attempt once this node's last entry is committed by the rule of the anchor's table, or discarded.
    fn end_when_committed(&mut self, attempt: AttemptId, anchor: &str, to: BTreeSet<NodeId>) {
        let covers = self.replicator.applied().iter().filter(|(replica, _)| replica.node() == attempt.node).collect();
        let (last, release) = (self.last_dot(), Release { attempt, to, covers });
        self.coordinator().uncommitted.entry(anchor.to_owned()).or_default().push_back((last, release));
    }

    /// Ends the attempts whose entries have been committed or discarded.
    pub(super) fn end_committed(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        let mut by_anchor = std::mem::take(&mut self.coordinator().uncommitted);
        by_anchor.retain(|anchor, entries| {
            let ended = entries.iter().take_while(|(last, _)| self.commit_state(anchor, *last) != CommitState::Pending);
            let ended = ended.count();
            for (last, mut release) in entries.drain(..ended) {
                // A discarded entry may never become durable, and a participant would wait for it for ever.
                if self.commit_state(anchor, last) == CommitState::Discarded {
                    let durable = self.replicator.durable();
                    release.covers =
                        release.covers.iter().map(|(replica, seq)| (replica, seq.min(durable.get(replica)))).collect();
                }
                self.end_attempt(now, release, out);
            }
            !entries.is_empty()
        });
        self.coordinator().uncommitted = by_anchor;
    }

    /// A release that is lost is sent again when the participant queries.
    fn send_release(&self, now: Time, release: Release, is_pending: bool, out: &mut Vec<Outgoing>) {
        let Release { attempt: AttemptId { process, number, .. }, to, covers } = release;
        let failover_version = self.tables.placement_version();
        let message = Message::LockRelease { process, number, covers, failover_version, is_pending };
        for (route, _) in to.iter().filter_map(|node| self.route_to(now, *node, &Label::Metadata)) {
            route.send_message(&self.settings, &self.tables, &message, out);
        }
    }

    /// Ends an attempt whose entry, if it has one, cannot be discarded any more or is known to be discarded.
    fn end_attempt(&mut self, now: Time, release: Release, out: &mut Vec<Outgoing>) {
        self.coordinator().running.remove(&release.attempt);
        self.send_release(now, release, false, out);
    }
}

/// The pause before the next attempt.
const RETRY_PAUSE: Time = Time::from_millis(5);
/// An attempt is aborted if its lock entries are not visible this long after the last grant.
const RECORDS_TIMEOUT: Time = Time::from_secs(1);
