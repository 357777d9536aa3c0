//! The primary's side: a forwarded write is executed at most once, and answered when it is durable and acknowledged.
//!
//! The sender retries until it is answered, so the primary caches its replies until the sender confirms that they have
//! arrived. Replies are also stored in the entries, where the primary finds them after a restart, and its successor
//! after a failover. If a node cannot tell whether a write was executed, it answers "unknown" and does not execute the
//! write.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Level, NodeId, VersionVector};
use lc_db::across::{Facts, Foreign, Step};
use lc_db::{AckRequirement, Again, Error, ForwardedWrite, Lookups, Message, Reply, ReplyLimits, Txn};
use lc_journal::Position;
use lc_policy::Tables;
use lc_repl::{Input, Replicator, Time};

use super::blocked::Blocked;
use super::large_replies::{LargeReplies, Piece};
use super::primary_lookup::Executor;
use super::recent_writes::RecentWrites;
use super::routes::Route;
use super::transactions::across::{owns, serving};
use super::unstored_replies::UnstoredReplies;
use crate::member::commit::dependency_on_locks;
use crate::member::commit::touched::Touched;
use crate::member::slices::batches::Received;
use crate::member::{Member, Settled, Ticket};
use crate::unsynced::key_hash;
use crate::wire::{self, Answer, ForwardOutcome, Forwarding, Intent, Target, WriteRequest};
use crate::{Attempts, Label, LongWrite, MAX_FRAME_BYTES, Outgoing, Settings, Write, Written};

mod long_requests;

/// The writes that this node executes for other nodes.
#[derive(Default)]
pub(super) struct Primary {
    /// A random number that identifies this process; never 0.
    process: u64,
    senders: BTreeMap<(NodeId, u64), SenderState>,
    unanswered: Vec<(Origin, Executed)>,
    pub(super) blocked: Blocked,
    pub(super) large_replies: LargeReplies,
    long: long_requests::LongRequests,
    /// Messages that the current forwarded script has published.
    messages: Vec<Message>,
    /// The keys that the current forwarded write has looked up.
    lookups: Lookups,
    /// Nodes to which `process` has been sent.
    pub(super) introduced: BTreeSet<NodeId>,
}

/// The requests of one process of another node.
#[derive(Default)]
struct SenderState {
    settled_below: u64,
    requests: BTreeMap<u64, State>,
    unstored: UnstoredReplies,
    last_heard: Time,
}

/// The state of a request that may arrive again.
enum State {
    /// Not executed, up to this attempt. These attempts are ignored from now on: the sender may have turned to another node.
    Refused(u32),
    /// In the lock queue, with its latest attempt and that attempt's route.
    Queued(u32, Route),
    /// Executed or blocked; the answer will follow.
    Accepted,
    /// The answer, and for a nil the catalogue version at which it was given.
    Answered(Bytes, Option<u64>),
}

/// A request, and the route for its answer.
#[derive(Clone)]
pub(super) struct Origin {
    pub route: Route,
    /// The sending process.
    pub asker: u64,
    pub id: u64,
    label: Label,
    /// What the request's earlier runs on this node have found out.
    attempts: Attempts,
}

/// The version vector that names one entry.
fn only(dot: lc_core::Dot) -> VersionVector {
    [(dot.replica, dot.seq)].into_iter().collect()
}

/// Whether a request begins, or has run on a snapshot.
enum Stage<'a> {
    Start(&'a mut Attempts),
    Commit(&'a mut LongWrite, Execution),
}

/// The outcome of a write, with the conditions under which it may be sent.
pub(super) struct Executed {
    pub reply: Reply,
    entry: VersionVector,
    wait: Option<Position>,
    pub ticket: Option<Ticket>,
    held_by: u16,
    lookups: Lookups,
}

/// What the commands of a forwarded write need beside the request, and their results beside the reply.
struct Execution {
    seed: u64,
    /// The key under which the reply is stored, if every node can read that.
    mark: Option<Bytes>,
    /// Set for a request of a pipeline.
    unstored: Option<UnstoredReplies>,
    attempt: Option<lc_db::AttemptId>,
    foreign: Option<Arc<Foreign>>,
    facts: Facts,
    /// The memory reserved for a large reply.
    free_bytes: usize,
    messages: Vec<Message>,
    lookups: Lookups,
    /// The size of the reply, if it is too large for the reply cache.
    large_bytes: Option<usize>,
}

impl Execution {
    fn run(&mut self, txn: &mut Txn<'_>, request: &WriteRequest, again: Option<&Again>) -> Result<Reply, Error> {
        txn.set_attempt(self.attempt);
        // This reads every element of the watched keys, so it counts towards the write's budget.
        let is_outdated = self.foreign.as_ref().is_some_and(|foreign| foreign.get().is_outdated);
        if needs_watch_check(again) && (is_outdated || !request.write.is_unchanged(&txn.view())?) {
            return Ok(Reply::NilArray);
        }
        let reply = match request.write.step() {
            Some(step) => step.run(txn, self.facts)?,
            None => request.write.answer_with(txn, (self.mark.as_deref(), again), self.foreign.as_deref())?,
        };
        if let Some(unstored) = self.unstored.as_ref().filter(|_| txn.op_count() > 0 && txn.next_part().is_none()) {
            unstored.before(request.after).try_for_each(|(mark, reply)| txn.note_earlier_answer(mark, reply))?;
        }
        let in_parts = request.write.reply_limits.map_or(0, ReplyLimits::encoded_bytes_max);
        let bytes = reply.encoded_bytes(in_parts.max(PAYLOAD_BYTES_MAX))?;
        // A sender of an earlier release never reports that a reply has arrived.
        self.large_bytes = (bytes > CACHED_BYTES_MAX && request.target.is_some()).then_some(bytes);
        if self.large_bytes.is_some_and(|bytes| bytes > self.free_bytes) {
            return Err(Error::NoHome("the primary is busy delivering other large replies".to_owned()));
        }
        self.messages = txn.take_messages();
        // The further entries of a large copy look up nothing more.
        if self.lookups == Lookups::default() {
            self.lookups = txn.lookups();
        }
        Ok(reply)
    }
}

/// A transaction that the previous primary executed has changed the watched keys itself.
fn needs_watch_check(again: Option<&Again>) -> bool {
    again.is_none_or(|again| again.reply.is_none())
}

/// An earlier attempt may have been executed, and its reply is lost.
struct UnknownOutcome;

impl Origin {
    pub(super) fn request_id(&self) -> (NodeId, u64, u64) {
        (self.route.node, self.asker, self.id)
    }
}

impl Executed {
    /// The reply of a command that has written nothing.
    pub(super) fn without_write(reply: Reply) -> Executed {
        Executed {
            reply,
            entry: VersionVector::new(),
            wait: None,
            ticket: None,
            held_by: 0,
            lookups: Lookups::default(),
        }
    }
}

impl Primary {
    pub(super) fn of_process(random: u64) -> Primary {
        Primary { process: random.max(1), ..Primary::default() }
    }

    pub(super) fn waits_for_journal(&self) -> bool {
        self.unanswered.iter().any(|(_, executed)| executed.wait.is_some())
    }

    /// Queues an answer for [`Member::send_outcomes`].
    pub(super) fn finish(&mut self, origin: Origin, executed: Executed) {
        self.set_state(&origin, State::Accepted);
        self.unanswered.push((origin, executed));
    }

    pub(super) fn set_queued(&mut self, origin: &Origin, attempt: u32) {
        self.set_state(origin, State::Queued(attempt, origin.route));
    }

    /// The latest attempt of a request in the lock queue, whose route is put into `origin`. `None`: its sender has settled it.
    pub(super) fn queued_attempt(&self, origin: &mut Origin) -> Option<u32> {
        let sender = self.senders.get(&(origin.route.node, origin.asker))?;
        let State::Queued(attempt, route) = sender.requests.get(&origin.id)? else { return None };
        origin.route = *route;
        Some(*attempt)
    }

    /// Whether no other primary or process has received a request.
    pub(super) fn is_first_recipient(&self, request: &WriteRequest) -> bool {
        request.repeated_to.is_none_or(|process| process == self.process)
    }

    pub(super) fn process(&self) -> u64 {
        self.process
    }

    /// The request is running on a snapshot or is parked, and is handled like a new one afterwards.
    fn forget_state(&mut self, origin: &Origin) {
        if let Some(sender) = self.senders.get_mut(&(origin.route.node, origin.asker)) {
            sender.requests.remove(&origin.id);
        }
    }

    fn set_state(&mut self, origin: &Origin, state: State) {
        if let Some(sender) = self.senders.get_mut(&(origin.route.node, origin.asker)) {
            sender.requests.insert(origin.id, state);
        }
    }

    /// Keeps the reply to a request that has written nothing, for the next write of its pipeline.
    fn keep_unstored(&mut self, origin: &Origin, after: Option<u64>, mark: Bytes, reply: Bytes) {
        if let Some(sender) = self.senders.get_mut(&(origin.route.node, origin.asker)) {
            sender.unstored.insert(origin.id, after, mark, reply);
        }
    }

    /// The state of a request's sender, without the requests that it has settled.
    fn sender(&mut self, now: Time, node: NodeId, request: &WriteRequest) -> &SenderState {
        if !self.senders.contains_key(&(node, request.asker)) {
            let of_node = || self.senders.range((node, 0)..=(node, u64::MAX));
            if of_node().count() >= PROCESSES_MAX
                && let Some((&oldest, _)) = of_node().min_by_key(|(_, sender)| sender.last_heard)
            {
                self.senders.remove(&oldest);
            }
        }
        let sender = self.senders.entry((node, request.asker)).or_default();
        (sender.settled_below, sender.last_heard) = (sender.settled_below.max(request.settled_below), now);
        sender.requests = sender.requests.split_off(&sender.settled_below);
        sender.unstored.forget_below(sender.settled_below);
        sender
    }

    fn frame(&self, id: u64, outcome: ForwardOutcome) -> Bytes {
        wire::encode_answer(id, &Answer::ForwardOutcome { by: self.process, outcome })
    }

    /// Sends this process's number to each reachable node, which must include it in its requests.
    pub(super) fn introduce(&mut self, tables: &Tables, replicator: &Replicator<Received>, out: &mut Vec<Outgoing>) {
        if !tables.has_primaries() {
            return;
        }
        for (to, _) in replicator.peers().filter(|(node, _)| replicator.is_up(*node)) {
            if self.introduced.insert(to) {
                let outcome = ForwardOutcome::NotHere { why: String::new(), attempt: 0 };
                out.push(Outgoing::metadata(to, self.frame(NO_REQUEST, outcome)));
            }
        }
    }

    pub(super) fn send_identity(
        &self,
        settings: &Settings,
        tables: &Tables,
        to: Route,
        probed: Option<Time>,
        out: &mut Vec<Outgoing>,
    ) {
        let target = Target { process: self.process, version: tables.version };
        to.send_message(settings, tables, &Forwarding::Identity { target, probed }, out);
    }

    fn answer_again(
        &mut self,
        settings: &Settings,
        tables: &Tables,
        now: Time,
        origin: Origin,
        cached: Bytes,
        out: &mut Vec<Outgoing>,
    ) {
        let large = &mut self.large_replies;
        let request = origin.request_id();
        if !large.has(request) {
            origin.route.send_frame(settings, tables, cached, origin.label, out);
        } else if let Some(piece) = large.resend(now, request) {
            send_large(settings, tables, origin, piece, out);
        }
    }

    /// Tells the sender that its write was not executed, so that it may send it again, here or elsewhere.
    pub(super) fn refuse(
        &mut self,
        settings: &Settings,
        tables: &Tables,
        origin: &Origin,
        request: &WriteRequest,
        why: &str,
        out: &mut Vec<Outgoing>,
    ) {
        // The reason may name a key.
        let may_explain =
            settings.check_receiver(tables, origin.route.node, &request.write.sample_keys(tables)).is_ok();
        let (why, label) = if may_explain { (why, origin.label.clone()) } else { ("", Label::Metadata) };
        let (primary, attempt) = (self, request.attempt);
        primary.set_state(origin, State::Refused(attempt));
        // An earlier process may have executed the write, so this process cannot report it as not executed. Without an
        // answer the sender retries.
        if !request.is_lost && !primary.is_first_recipient(request) {
            return;
        }
        let frame = primary.frame(origin.id, ForwardOutcome::NotHere { why: why.to_owned(), attempt });
        origin.route.send_frame(settings, tables, frame, label, out);
    }
}

impl super::Forwarding {
    /// Drops the nil that a blocking command got in an earlier term, because another primary may have popped an element
    /// for it since. Other answers stay: only this cache knows that this process has executed their writes.
    fn forget_outdated_answer(&mut self, tables: &Tables, from: NodeId, id: u64, request: &WriteRequest) {
        if request.is_lost
            && let Some(sender) = self.primary.senders.get_mut(&(from, request.asker))
            && let Some(State::Answered(_, Some(version))) = sender.requests.get(&id)
            && request.write.is_blocking()
            && let Some(target) = request.target.filter(|target| target.version > *version)
            && let keys = request.write.routing_keys(tables)
            && !self.terms.is_current(tables, &keys, *version)
            && self.terms.is_current(tables, &keys, target.version)
        {
            sender.requests.remove(&id);
        }
    }

    /// Refuses a request that was sent in an earlier term, and returns false then.
    fn check_term(
        &mut self,
        settings: &Settings,
        tables: &Tables,
        origin: &Origin,
        request: &WriteRequest,
        out: &mut Vec<Outgoing>,
    ) -> bool {
        let (terms, keys) = (&self.terms, request.write.routing_keys(tables));
        let is_current = request.target.is_none_or(|target| terms.is_current(tables, &keys, target.version));
        if !is_current {
            self.primary.send_identity(settings, tables, origin.route, None, out);
            self.primary.refuse(
                settings,
                tables,
                origin,
                request,
                "the primary has changed since the write was sent",
                out,
            );
        }
        is_current
    }
}

impl Settings {
    /// The copies that a forwarded write needs in a cluster of this size.
    fn ack_requirement_of(&self, tables: &Tables, write: &ForwardedWrite) -> Result<Option<AckRequirement>, Error> {
        let nodes: Vec<NodeId> = self.peers.iter().map(|peer| peer.node).chain([self.node]).collect();
        write.ack_requirement(tables, self.region_count_of(tables, &nodes), &self.region, self.zone_count_of(&nodes))
    }
}

impl Member {
    /// Handles an attempt of a forwarded write that came over the sender's own link.
    pub(in crate::member) fn on_forwarded(
        &mut self,
        moment: (Time, u64),
        (from, id): (NodeId, u64),
        request: &WriteRequest,
        out: &mut Vec<Outgoing>,
    ) {
        self.on_request(moment, (Route::direct(from), id), request, Attempts::default(), out);
    }

    pub(super) fn on_request(
        &mut self,
        (now, wall_ms): (Time, u64),
        (route, id): (Route, u64),
        request: &WriteRequest,
        attempts: Attempts,
        out: &mut Vec<Outgoing>,
    ) {
        self.note_time(now);
        if self.exchange.forwarding.primary.waits_for_long_request(route, id, request)
            || self.defer(now, route, id, request)
        {
            return;
        }
        self.exchange.forwarding.forget_outdated_answer(&self.tables, route.node, id, request);
        let primary = &mut self.exchange.forwarding.primary;
        if request.target.is_some_and(|target| target.process != primary.process) {
            // An earlier process may have executed another copy of this attempt. The sender's retry will be marked as such.
            return self.exchange.forwarding.primary.send_identity(&self.settings, &self.tables, route, None, out);
        }
        let origin = Origin { route, asker: request.asker, id, label: Label::of_write(&request.write), attempts };
        let sender = primary.sender(now, route.node, request);
        let is_accepted = |id| matches!(sender.requests.get(&id), Some(State::Accepted | State::Answered(..)));
        let is_in_order = request.after.is_none_or(is_accepted);
        match sender.requests.get(&id) {
            _ if id < sender.settled_below => {}
            Some(State::Answered(frame, _)) => {
                let cached = frame.clone();
                self.exchange.forwarding.primary.answer_again(&self.settings, &self.tables, now, origin, cached, out);
            }
            Some(State::Accepted) => self.on_blocked_again((now, wall_ms), origin, request, out),
            Some(State::Refused(attempt) | State::Queued(attempt, _)) if request.attempt <= *attempt => {}
            Some(State::Queued(..)) => primary.set_queued(&origin, request.attempt),
            Some(State::Refused(_)) | None => self.accept((now, wall_ms), origin, (request, is_in_order), out),
        }
    }

    /// Executes a request that this process has not executed, or refuses it.
    fn accept(
        &mut self,
        (now, wall_ms): (Time, u64),
        origin: Origin,
        (request, is_in_order): (&WriteRequest, bool),
        out: &mut Vec<Outgoing>,
    ) {
        if !is_in_order {
            self.exchange.forwarding.primary.refuse(
                &self.settings,
                &self.tables,
                &origin,
                request,
                "the connection's previous write has not been executed",
                out,
            );
        } else if !self.must_queue(&request.write) {
            self.execute_request((now, wall_ms), origin, request, out);
        } else if self.exchange.forwarding.check_term(&self.settings, &self.tables, &origin, request, out) {
            self.enqueue((now, wall_ms), (origin, request), (Vec::new(), None), out);
        }
    }

    /// Executes a request that is in order and needs no further locks, or refuses it.
    pub(super) fn execute_request(
        &mut self,
        (now, wall_ms): (Time, u64),
        mut origin: Origin,
        request: &WriteRequest,
        out: &mut Vec<Outgoing>,
    ) {
        if !self.exchange.forwarding.check_term(&self.settings, &self.tables, &origin, request, out) {
            return;
        }
        let (earlier, fetches) = lc_store::without_waiting_if(self.records.is_remote, || {
            let mark = self.mark_of_request(request, origin.id);
            let is_ready = matches!(self.executor_of(&request.write.routing_keys(&self.tables)), Ok(Executor::Here))
                && !self.records.awaits_record(&self.settings, &mark);
            is_ready.then(|| self.earlier_outcome((now, wall_ms), request, mark))
        });
        let Some(earlier) = earlier.filter(|_| fetches.is_empty()) else {
            return self.exchange.forwarding.primary.refuse(
                &self.settings,
                &self.tables,
                &origin,
                request,
                "this node is not ready to be the primary",
                out,
            );
        };
        let Ok(again) = earlier else {
            let frame = self.exchange.forwarding.primary.frame(origin.id, ForwardOutcome::Unknown);
            return origin.route.send_frame(&self.settings, &self.tables, frame, Label::Metadata, out);
        };
        // A client that has been blocked for a while may be gone by now, so its command pops only after a confirmation.
        let must_confirm = request.write.has_waited && request.target.is_some();
        let was_executed = again.as_ref().is_some_and(|again| again.reply.is_some());
        // Forgets the refusal of another write.
        self.commits.take_awaited_writes();
        let outcome = match !was_executed && (must_confirm || request.intent == Intent::Cancel) {
            true => Some(Ok(Executed::without_write(Reply::NilArray))),
            false => {
                let attempts = std::mem::take(&mut origin.attempts);
                self.execute_or_continue_later((now, wall_ms), &origin, (request, again.as_ref()), attempts)
            }
        };
        let Some(outcome) = outcome else { return };
        match outcome {
            Ok(executed)
                if request.intent != Intent::Cancel
                    && let Some(wait) = request.write.waits(&executed.reply) =>
            {
                self.exchange.forwarding.primary.set_state(&origin, State::Accepted);
                self.block(now, origin, (request, again), wait);
            }
            Ok(executed) => {
                self.exchange.forwarding.primary.finish(origin, executed);
                self.send_outcomes(out);
            }
            // A script or a flush may have met a lock on a key that it has not declared.
            Err(why) => match (self.commits.take_awaited_writes(), self.locked_keys_beside(&request.write)) {
                (None, locked) if locked.is_empty() => self.exchange.forwarding.primary.refuse(
                    &self.settings,
                    &self.tables,
                    &origin,
                    request,
                    &why.to_string(),
                    out,
                ),
                (None, locked) => self.enqueue((now, wall_ms), (origin, request), (locked, None), out),
                (awaited, _) => self.enqueue((now, wall_ms), (origin, request), (Vec::new(), awaited), out),
            },
        }
    }

    /// The key under which the reply is stored. Only an earlier attempt can have chosen another key than a sample.
    fn mark_of_request(&self, request: &WriteRequest, id: u64) -> Bytes {
        let is_first = self.exchange.forwarding.primary.is_first_recipient(request);
        let keys = match &request.write {
            write if write.spans_shards() => write.routing_keys(&self.tables),
            write if is_first => write.sample_keys(&self.tables),
            write => write.keys(),
        };
        self.exchange.answered.mark_of(&self.tables, &self.records, &keys, request.asker, id)
    }

    /// The outcome of a request at an earlier primary, or at an earlier process of this node. `None` if neither received it.
    fn earlier_outcome(
        &self,
        (now, wall_ms): (Time, u64),
        request: &WriteRequest,
        mark: Bytes,
    ) -> Result<Option<Again>, UnknownOutcome> {
        if self.exchange.forwarding.primary.is_first_recipient(request) {
            return Ok(None);
        }
        // The age that the sender reports excludes the network delay of this attempt. A skewed clock can only make the
        // age larger.
        let now_ms = self.clocks.right(wall_ms);
        let by_clocks = if request.first_sent_ms == 0 { 0 } else { now_ms.saturating_sub(request.first_sent_ms) };
        let age_ms = request.asked_ms.max(by_clocks);
        let known = match request.is_lost {
            true => self.exchange.answered.again(
                &self.tables,
                &self.records,
                now.saturating_sub(Time::from_millis(age_ms)),
                request.is_noted,
                mark,
            ),
            false => {
                self.exchange.answered.again_here(&self.tables, &self.records, now_ms, age_ms, request.is_noted, mark)
            }
        };
        if known.is_none() && !request.write.is_repeatable() { Err(UnknownOutcome) } else { Ok(known) }
    }

    /// `None`: the request continues on a snapshot.
    ///
    /// # Errors
    /// The write was not executed, and may be executed later or elsewhere.
    fn execute(
        &mut self,
        (now, wall_ms): (Time, u64),
        origin: &Origin,
        (request, again): (&WriteRequest, Option<&Again>),
        stage: Stage<'_>,
    ) -> Result<Option<Executed>, Error> {
        let write = &request.write;
        let mut keys = write.keys();
        if write.spans_shards() {
            keys.retain(|key| owns(&self.tables, key));
            keys.extend(write.anchor.as_deref());
        }
        self.note_time(now);
        if let Some(step) = write.step() {
            serving::begin(self, wall_ms, step)?;
        } else if write.is_read() {
            self.check_latest(&keys)?;
        } else if write.lock.is_none() {
            // Not for a lock request, which meets its own locks when it is repeated.
            self.check_is_primary(now, &keys)?;
        }
        self.settings.check_receiver(&self.tables, origin.route.node, &keys)?;
        self.health.answers_clients().and_then(|()| self.check_merged()).map_err(Error::NoHome)?;
        let ack_requirement = match self.settings.ack_requirement_of(&self.tables, write) {
            Ok(ack_requirement) => ack_requirement,
            Err(error) => return Ok(Some(Executed::without_write(Reply::Error(error)))),
        };
        let before = self.last_dot();
        let (outcome, touched) = self.observe(|member| {
            if needs_watch_check(again) && has_written_watched(&member.tables, &member.exchange.recently, request) {
                let watched = write.watched_here(Some(&member.tables));
                watched.for_each(|(key, ..)| member.records.note_touched(|it, tables| it.key(tables, key)));
                return Ok(Some((Reply::NilArray, member.write_path.unsynced.wait_for(&keys))));
            }
            member.run_forwarded((now, wall_ms), origin, (request, again), stage)
        });
        let (Some((reply, wait)), dot) = (outcome?, self.last_dot()) else { return Ok(None) };
        if let Some(step) = write.step() {
            serving::end(self, now, step, &reply);
        } else if write.lock.is_some() {
            // The coordinator waits for the commit of this entry itself, which saves a round trip.
            self.replicate(now, Input::Hurry { seq: dot.seq }, &mut Vec::new());
            return Ok(Some(Executed { entry: only(dot), wait, ..Executed::without_write(reply) }));
        }
        let mut dependency = self.dependency_of(&touched);
        if let Some(step) = write.step() {
            dependency.merge(dependency_on_locks(self, step.key(), dot != before));
        }
        let messages = std::mem::take(&mut self.exchange.forwarding.primary.messages);
        self.publish_after(&dependency, messages);
        let lookups = std::mem::take(&mut self.exchange.forwarding.primary.lookups);
        // A request may ask for more copies of the data that it reads, or of the write that it repeats, than the table does.
        let shows_earlier = write.id.is_some() || write.is_repeatable() || again.is_some();
        let ack_requirement =
            ack_requirement.filter(|ack| dot != before || shows_earlier && self.lacks_copies(&keys, ack));
        let ticket = self.hold_reply(now, (dependency, before), ack_requirement);
        if dot == before {
            if self.tables.level() >= Level::SAFE_DEFAULTS && write.across.is_none() {
                let (mark, stored) =
                    (self.mark_of_request(request, origin.id), write.stored_reply(&self.tables, &reply));
                self.exchange.forwarding.primary.keep_unstored(origin, request.after, mark, stored);
            }
            let entry = self.entries_behind_reply(write, &touched);
            return Ok(Some(Executed { entry, wait, ticket, lookups, ..Executed::without_write(reply) }));
        }
        self.failover.count_forwarded_write(&self.settings, &self.tables, origin.route.node, &origin.label);
        Ok(Some(Executed { reply, entry: only(dot), wait, ticket, held_by: 1, lookups }))
    }

    /// For a request that has written nothing: the entries that its sender must apply before it replies, so that the
    /// connection's next read is not older than the rows behind this reply.
    fn entries_behind_reply(&self, write: &ForwardedWrite, touched: &Touched) -> VersionVector {
        match write.step() {
            Some(step) => serving::last_entries(self, step),
            None if write.is_barrier() => self.replicator.applied().clone(),
            None if write.is_read() => VersionVector::new(),
            None => self.last_writes_of(touched),
        }
    }

    fn execution_of(&self, origin: &Origin, request: &WriteRequest) -> Execution {
        let is_noted = request.is_noted || self.tables.level() >= Level::ANSWERS;
        let primary = &self.exchange.forwarding.primary;
        let sender = primary.senders.get(&(origin.route.node, origin.asker));
        Execution {
            seed: origin.id ^ primary.process,
            mark: is_noted.then(|| self.mark_of_request(request, origin.id)),
            unstored: request.after.and(sender).map(|sender| sender.unstored.clone()),
            attempt: self.exchange.forwarding.executing_attempt().copied(),
            foreign: self.exchange.forwarding.transactions.executing_foreign(),
            facts: request.write.step().map(|step| serving::facts(self, step)).unwrap_or_default(),
            free_bytes: primary.large_replies.free_bytes(),
            messages: Vec::new(),
            lookups: Lookups::default(),
            large_bytes: None,
        }
    }

    /// Runs the write's commands as one entry, and rolls them back if their reply cannot be delivered.
    fn run_forwarded(
        &mut self,
        (now, wall_ms): (Time, u64),
        origin: &Origin,
        (request, again): (&WriteRequest, Option<&Again>),
        stage: Stage<'_>,
    ) -> Result<Option<(Reply, Option<Position>)>, Error> {
        let (written, execution) = match stage {
            Stage::Start(attempts) => {
                let mut execution = self.execution_of(origin, request);
                let mut write = match request.write.step() {
                    // A long write is checked against the member's rows, in which the key is still locked.
                    Some(Step::Finish { .. }) => Write::bounded(wall_ms, execution.seed),
                    // It reads none of its keys, so on a snapshot it would overwrite a lock that is granted meanwhile.
                    None if request.write.lock.is_some() => Write::bounded(wall_ms, execution.seed),
                    _ => Write::deferrable(wall_ms, execution.seed, attempts),
                };
                write.takes_locks = !request.write.is_read();
                (self.run_write(write, &mut |txn| execution.run(txn, request, again)), execution)
            }
            Stage::Commit(write, execution) => {
                let (outcome, position) = self.commit_long_write(wall_ms, write, &[]);
                (Written::Done(outcome, position), execution)
            }
        };
        if let Written::Long(write) = written {
            self.start_long_request(write, origin, (request, again));
            return Ok(None);
        }
        let (outcome, wait) = written.result_and_position();
        let primary = &mut self.exchange.forwarding.primary;
        match outcome {
            Ok(reply) => {
                primary.messages.extend(execution.messages);
                primary.lookups = execution.lookups;
                if let Some(bytes) = execution.large_bytes {
                    primary.large_replies.reserve(now, origin.request_id(), bytes);
                }
                Ok(Some((reply, wait)))
            }
            Err(error @ (Error::JournalFull { .. } | Error::NoHome(_))) => Err(error),
            // A script accessed an undeclared key whose record is still being fetched.
            Err(error @ Error::Rows(_)) if self.records.awaits_records(&self.settings) => Err(error),
            Err(error) if error.is_locked() => Err(error),
            Err(error) => Ok(Some((Reply::Error(error), wait))),
        }
    }

    /// Collects the executed writes that enough nodes have acknowledged, or whose acknowledgements have timed out.
    pub(in crate::member) fn collect_acknowledgements(&mut self, out: &mut Vec<Outgoing>) {
        let mut settled = false;
        for (_, executed) in &mut self.exchange.forwarding.primary.unanswered {
            match executed.ticket.and_then(|ticket| self.exchange.requests.take(ticket)) {
                None => continue,
                Some(Settled::Held(delivered)) => executed.held_by = delivered.copies as u16,
                Some(Settled::NotHeld(error, delivered)) => {
                    (executed.reply, executed.held_by) = (Reply::Error(error), delivered.copies as u16);
                }
                Some(Settled::Failed(error)) => executed.reply = Reply::Error(error),
                Some(_) => {}
            }
            (executed.ticket, settled) = (None, true);
        }
        if settled {
            self.send_outcomes(out);
        }
    }

    /// Sends the outcomes of writes that are durable and acknowledged.
    pub(in crate::member) fn send_outcomes(&mut self, out: &mut Vec<Outgoing>) {
        let (durable, now) = (self.write_path.journal.durable(), self.failover.last_time());
        let is_ready = |(_, executed): &mut (Origin, Executed)| {
            executed.ticket.is_none() && executed.wait.is_none_or(|wait| wait <= durable)
        };
        let ready: Vec<_> = self.exchange.forwarding.primary.unanswered.extract_if(.., is_ready).collect();
        for (origin, Executed { reply, entry, held_by, lookups, .. }) in ready {
            let primary = &mut self.exchange.forwarding.primary;
            let nil_at = matches!(reply, Reply::Nil | Reply::NilArray).then_some(self.tables.version);
            let frame = primary.frame(origin.id, ForwardOutcome::Reply { reply, entry, held_by, lookups });
            let request = origin.request_id();
            let is_small = frame.len() <= CACHED_BYTES_MAX + ENVELOPE_BYTES_MAX;
            let cached = if is_small { frame.clone() } else { primary.frame(origin.id, ForwardOutcome::Unknown) };
            primary.set_state(&origin, State::Answered(cached, nil_at));
            if is_small {
                primary.large_replies.release(request);
            }
            match primary.large_replies.keep(now, request, (primary.process, &origin.label), &frame) {
                Some(piece) => send_large(&self.settings, &self.tables, origin, piece, out),
                // The reservation has expired while the write waited for its copies.
                None if frame.len() > MAX_FRAME_BYTES => {
                    let unknown = primary.frame(origin.id, ForwardOutcome::Unknown);
                    origin.route.send_frame(&self.settings, &self.tables, unknown, Label::Metadata, out);
                }
                None => origin.route.send_frame(&self.settings, &self.tables, frame, origin.label, out),
            }
        }
    }
}

/// Lower than every request number.
const NO_REQUEST: u64 = 0;
/// How many processes of one node the reply cache tells apart.
const PROCESSES_MAX: usize = 4;
/// The largest reply in the reply cache.
pub(super) const CACHED_BYTES_MAX: usize = 64 << 10;
/// An upper bound for the bytes that an answer adds to its reply.
const ENVELOPE_BYTES_MAX: usize = 256;
/// The largest forwarded write, and the largest reply in a single frame. The rest of a frame is for version vectors and a relay's header.
pub(super) const PAYLOAD_BYTES_MAX: usize = MAX_FRAME_BYTES - (128 << 10);

fn send_large(settings: &Settings, tables: &Tables, origin: Origin, piece: Piece, out: &mut Vec<Outgoing>) {
    let announcement = Forwarding::LargeReply { id: origin.id, bytes: piece.frame.len() as u64 };
    origin.route.send_message(settings, tables, &announcement, out);
    origin.route.send_frame(settings, tables, piece.frame, piece.label, out);
}

/// Whether a watched key has been written since `WATCH`, even if it has its old value again.
fn has_written_watched(tables: &Tables, recently: &RecentWrites, request: &WriteRequest) -> bool {
    let mut watched = request.write.watched_here(Some(tables));
    // A sender of an earlier release does not report which writes it has seen. Any other may have seen none.
    let is_reported = |seen: &VersionVector| tables.level() >= Level::LIFECYCLE || !seen.is_empty();
    watched.any(|(key, _, seen)| is_reported(seen) && recently.is_changed(key_hash(key), seen))
}
