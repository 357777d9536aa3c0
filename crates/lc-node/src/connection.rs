//! A client's connection to the node.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use lc_core::{Dot, NodeId, VersionVector};
use lc_db::{
    AckRequirement, Again, Engine, Error, Host, ReadRequirement, Receipt, Reply, Session, Turn, Txn, View, WatchStamp,
};
use lc_member::{LongRead, Member, Request};
use lc_policy::Tables;
use tokio::sync::watch;

use crate::clients::{Client, NOT_UNBLOCKED, WITH_ERROR};
use crate::durable::Durable;
use crate::line::Line;
use crate::tracking::as_writer;
use crate::waiting::{Awaited, Hold};
use crate::write_queue::Slot;
use crate::{ClientExcess, ClientInfo, Node, Wait};

mod cold_reads;
mod long_commands;
mod serving;

use cold_reads::{ColdReads, Next, Part};

/// An `lc_db::Engine` on a node: takes the lock and does the waiting. [`Request`] decides what a command needs and when it runs again. Dropping
/// the connection unregisters the client.
pub struct Connection {
    pub(crate) node: Arc<Node>,
    client: Arc<Client>,
    request: Request,
    /// The demand on other regions that the current command waits for.
    pending: Option<Awaited>,
    /// Set while the current command is a write for which the journal has no room yet.
    slot: Option<Box<Slot>>,
    hold: Option<Hold>,
    /// Writes that were forwarded before their turn, in order.
    ahead: VecDeque<Awaited>,
    /// The client's place among those that wait for elements.
    line: Option<Line>,
    long: long_commands::LongCommand,
    cold: ColdReads,
    serving: serving::Serving,
    /// The journal bytes of the writes whose replies have not been sent yet.
    written_bytes: u64,
    /// When the requests began to be executed whose replies have not been sent yet.
    began: Duration,
    /// The last sampled write among those requests.
    sampled_write: Option<Dot>,
    /// Present once the client has used other shards.
    pub(crate) forwarder: Option<Box<crate::shards::Forwarder>>,
    /// For a request of the HTTP API, whether its caller has shown the node's token.
    pub(crate) http: Option<bool>,
}

impl Connection {
    pub(crate) fn new(node: Arc<Node>, client: ClientInfo) -> Connection {
        let client = node.clients.enter(client, node.wall_ms());
        let request = Request::new(node.config.queues.journal_wait);
        Connection {
            began: node.now(),
            written_bytes: 0,
            sampled_write: None,
            forwarder: None,
            http: None,
            node,
            client,
            request,
            pending: None,
            slot: None,
            hold: None,
            ahead: VecDeque::new(),
            line: None,
            long: long_commands::LongCommand::default(),
            cold: ColdReads::default(),
            serving: serving::Serving::default(),
        }
    }

    /// The connection's number on this node.
    pub fn id(&self) -> u64 {
        self.client.id
    }

    /// The journal position that must be durable before the replies made so far may leave.
    pub fn take_wait(&mut self) -> Option<Wait> {
        self.request.take_wait()
    }

    /// Like [`Node::durable`]. While flushes are behind, it takes longer the more this client has written.
    pub async fn durable(&mut self, wait: Wait) -> Result<(), Error> {
        self.node.durable_after(wait, std::mem::take(&mut self.written_bytes)).await
    }

    /// The acknowledgements of other regions that the reply of the last command waits for.
    pub fn take_hold(&mut self) -> Option<Hold> {
        self.hold.take()
    }

    /// Returns once enough regions have the write, or with the error that its client must get instead. Safe to drop: the write stays, but nobody is
    /// told about it.
    pub async fn held(&mut self, hold: Hold) -> Result<(), Error> {
        let outcome = self.request.held(hold.0.settled().await);
        outcome.inspect_err(|error| self.node.observation.monitoring.count_error(error))
    }

    /// Returns once the last command can be executed again: the answers or the journal room it waited for are there, or cannot be had. If the future
    /// is dropped, the next call goes on waiting for another node's answer.
    pub async fn settle(&mut self) {
        self.client.is_in_request.store(true, Ordering::Relaxed);
        if self.serving.is_waiting() {
            return Box::pin(self.end_of_delay()).await;
        }
        if let Some(forwarder) = self.forwarder.as_mut().filter(|forwarder| forwarder.is_waiting()) {
            return Box::pin(forwarder.settle()).await;
        }
        if self.pending.is_none() && self.cold.is_waiting() {
            return self.cold.wait().await;
        }
        if self.pending.is_none() && self.long.is_waiting() {
            return self.long.wait().await;
        }
        if self.pending.is_none()
            && let Some(slot) = &mut self.slot
        {
            slot.wait(self.request.journal_wait_left(self.node.now()).unwrap_or_default()).await;
        }
        if let Some(awaited) = &mut self.pending {
            self.request.settled(awaited.outcome().await);
            self.pending = None;
        } else if let Some(line) = self.line.as_mut().filter(|line| line.is_waiting()) {
            let unblocked = self.client.unblock.notified();
            tokio::select! {
                () = line.turn() => {}
                () = unblocked => {}
            }
        }
    }

    /// The client has disconnected while its blocking command waits at another node: tells that node to pop nothing for it.
    pub fn cancel(&mut self) {
        let mut frames = Vec::new();
        let mut member = self.node.member.write();
        self.request.cancel(&mut member, self.node.now(), &mut frames);
        self.node.deliver_settled(&mut member);
        self.node.send(frames);
    }

    /// Resolves once there are messages for the client.
    pub async fn has_messages(&self) {
        self.client.inbox.has_messages().await;
    }

    /// Takes the oldest message for the client.
    pub fn next_message(&self) -> Option<Reply> {
        self.client.inbox.take()
    }

    /// Whether `CLIENT KILL` asked this connection to end.
    pub fn killed(&self) -> bool {
        self.client.killed.load(Ordering::Relaxed)
    }

    /// Resolves once [`Connection::killed`] does; lives apart from the connection, so that a door can wait for both.
    pub fn kill_signal(&self) -> impl Future<Output = ()> + Send + 'static {
        let client = self.client.clone();
        async move { client.kill.notified().await }
    }

    /// Stores the session's details for `CLIENT LIST`.
    pub fn describe(&mut self, session: &Session) {
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        *self.client.described.lock() = format!(
            "name={} resp={} lib-name={} lib-ver={}",
            text(&session.name),
            session.protocol.max(2),
            text(&session.library.0),
            text(&session.library.1),
        );
    }

    /// Ends a batch of commands, and stores their details for `CLIENT LIST` and `INFO`.
    pub fn worked(&mut self, session: &mut Session) {
        self.serving.busy = Duration::ZERO;
        self.client.worked(session, self.node.wall_ms());
        session.recheck_access(self.node.as_ref());
        self.node.audit.collect(session);
        self.node.clients.count_lookups(std::mem::take(&mut session.lookups));
    }

    /// See [`Member::prefetch`].
    pub fn prefetch(&self, keys: &mut dyn Iterator<Item = &[u8]>) {
        self.node.member.read().prefetch(keys);
    }

    /// Requests begin to be executed.
    pub fn begins(&mut self, session: &mut Session) {
        self.client.is_in_request.store(true, Ordering::Relaxed);
        self.node.watchdog.arm();
        self.began = self.node.now();
        if let Some(traces) = &self.node.config.traces {
            session.tally.enable_tracing(traces.one_in, || self.node.random_id());
        }
    }

    /// The replies of these requests have been sent; the next ones begin now.
    pub fn answered(&mut self, session: &mut Session) {
        self.client.is_in_request.store(false, Ordering::Relaxed);
        let now = self.node.now();
        let took = now.saturating_sub(std::mem::replace(&mut self.began, now));
        if self.node.config.traces.is_some() {
            self.node.trace_commands(&mut session.tally, took, self.sampled_write.take());
        }
        self.node.latencies.note(&mut session.tally, took, || self.node.tables());
    }

    /// Bytes that came from the client, and went to it.
    pub fn count_bytes(&self, read: u64, written: u64) {
        self.node.clients.read_bytes.fetch_add(read, Ordering::Relaxed);
        self.node.clients.written_bytes.fetch_add(written, Ordering::Relaxed);
    }

    /// The client's share of the room for large requests and replies changed from `before` to `after` bytes.
    pub fn count_buffers(&self, before: usize, after: usize) {
        let bytes = &self.node.clients.buffer_bytes;
        bytes.fetch_add(after as u64, Ordering::Relaxed);
        bytes.fetch_sub(before as u64, Ordering::Relaxed);
    }

    /// A bound had to stop the client.
    pub fn exceeded(&self, what: ClientExcess) {
        self.node.client_exceeded(what);
    }

    /// Commands carried out, for metrics.
    pub fn count_commands(&self, commands: u64) {
        self.node.clients.commands.fetch_add(commands, Ordering::Relaxed);
    }

    /// Runs a read under the node's shared lock, or on a snapshot if it is long.
    fn read_here(&mut self, keys: &[&[u8]], run: &mut Read<'_>) -> Result<Reply, Error> {
        let moment = (self.node.wall_ms(), self.node.seed());
        if self.request.reads_merged() {
            return self.request.read(&self.node.member.read(), moment, keys, run);
        }
        let mut is_long = false;
        let (member, cold) = (self.node.member.read(), self.node.config.bucket.is_some().then_some(&mut self.cold));
        let outcome = self.request.read(
            &member,
            moment,
            keys,
            &mut briefly(run, (self.long.has_many_words(), &mut is_long), cold),
        );
        if self.cold.is_waiting() {
            member.fetch_heads(keys);
        }
        drop(member);
        if !is_long {
            return outcome;
        }
        let again = self.request.read_again(&mut self.node.member.write(), moment, keys, run);
        finish_long_read(again, run)
    }

    /// Runs a write under the node's lock.
    fn decide<T>(
        &mut self,
        run: impl FnOnce(&mut Member, u64, u64) -> (Result<T, Error>, Option<Wait>),
    ) -> Result<T, Error> {
        // Dropped before the lock is taken, because giving up a wait takes the lock too.
        self.hold = None;
        if self.slot.is_none() && self.node.write_queue.waiting() > 0 {
            // Earlier writers go first.
            let pending_bytes_max = self.node.config.queues.journal_pending_bytes_max;
            return Err(self.join_wait_queue(&Error::JournalFull { pending_bytes_max }, None));
        }
        self.decide_now(run)
    }

    /// Like [`Connection::decide`], ahead of the writers that wait for room in the journal.
    fn decide_now<T>(
        &mut self,
        run: impl FnOnce(&mut Member, u64, u64) -> (Result<T, Error>, Option<Wait>),
    ) -> Result<T, Error> {
        let (wall_ms, seed) = (self.node.wall_ms(), self.node.seed());
        let mut member = self.node.member.write();
        let (now, before, appended) = (self.node.now(), member.last_dot(), member.appended());
        member.begin_waking(self.client.id, self.line.as_ref().map(Line::ticket));
        let outcome = self
            .request
            .write(&mut member, now, |member| as_writer(member, self.client.id, |member| run(member, wall_ms, seed)));
        if member.end_waking() {
            self.serving.yields_until = Some(now + serving::YIELD_MAX);
        }
        if let Err(full @ Error::JournalFull { .. }) = outcome {
            // Subscribed with the member locked, so that no sync can end unnoticed.
            let synced = self.node.durable.subscribe();
            drop(member);
            self.node.wakeup.urgent();
            return Err(self.join_wait_queue(&full, Some(synced)));
        }
        self.slot = None;
        if member.last_dot() != before {
            self.serving.last_write = Some(member.last_dot());
            self.written_bytes += member.appended().0.saturating_sub(appended.0);
        }
        // Registered with the member locked: no acknowledgement can settle the ticket before its waiter exists.
        let hold = self.request.take_hold();
        self.hold = hold.map(|ticket| Hold(self.node.waiting.enter(&self.node, ticket)));
        self.sampled_write = self.node.note_traced(&mut member, Some(self.began));
        if member.has_settled() {
            // The write brought what other clients wait for.
            self.node.deliver_settled(&mut member);
        }
        drop(member);
        self.node.activity.stir(now);
        outcome
    }

    #[cold]
    fn join_wait_queue(&mut self, full: &Error, synced: Option<watch::Receiver<Durable>>) -> Error {
        let line = self.node.write_queue.clone();
        let mut verdict = self.request.wait_for_journal(self.node.now(), full);
        if verdict == Error::Later && self.slot.is_none() {
            self.slot = line.enter().map(Box::new);
        }
        match self.slot.as_mut() {
            Some(slot) if verdict == Error::Later => slot.synced = synced,
            _ => {
                self.slot = None;
                verdict = self.request.refuse_write(full);
                line.refused.fetch_add(1, Ordering::Relaxed);
            }
        }
        verdict
    }
}

type Read<'a> = dyn FnMut(&View<'_>) -> Result<Reply, Error> + 'a;

/// Wraps a read so that it stops and sets `is_long` before it holds the lock for too long. With `cold`, it does not wait
/// for a bucket either. A command that `has_many_words` is long without running.
fn briefly<'a>(
    run: &'a mut Read<'_>,
    (has_many_words, is_long): (bool, &'a mut bool),
    mut cold: Option<&'a mut ColdReads>,
) -> impl FnMut(&View<'_>) -> Result<Reply, Error> + 'a {
    move |view| {
        if has_many_words {
            *is_long = true;
            return Ok(Reply::Nil);
        }
        let (outcome, fetches) = lc_store::without_waiting_if(cold.is_some(), || view.read_briefly(run));
        let outcome = match cold.as_mut().map(|cold| cold.after(Part::Read, fetches)) {
            None | Some(Next::Done) => outcome,
            Some(Next::Fail(error)) => Some(Err(error)),
            Some(Next::Snapshot) => None,
        };
        *is_long = outcome.is_none();
        outcome.unwrap_or(Ok(Reply::Nil))
    }
}

/// Registers the wait of a read's reply, if it has to wait.
fn hold_read(node: &Arc<Node>, member: &mut Member, request: &mut Request) -> Option<Hold> {
    request.hold_read(member, node.now());
    let hold = Hold(node.waiting.enter(node, request.take_hold()?));
    if member.has_settled() {
        node.deliver_settled(member);
    }
    Some(hold)
}

/// Runs a long read on its snapshot.
#[cold]
fn finish_long_read(again: ControlFlow<Result<Reply, Error>, LongRead>, run: &mut Read<'_>) -> Result<Reply, Error> {
    match again {
        ControlFlow::Break(outcome) => outcome,
        ControlFlow::Continue(read) => crate::run_blocking(|| read.run(run)),
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.node.clients.leave(self.client.id);
        self.node.remove_tracking_client(self.client.id, lc_db::Tracker::disconnected);
    }
}

impl Engine for Connection {
    fn host(&self) -> &dyn Host {
        self.node.as_ref()
    }

    fn read(&mut self, keys: &[&[u8]], run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>) -> Result<Reply, Error> {
        self.hold = None;
        let outcome = self.read_here(keys, run);
        if self.request.saw_uncommitted() {
            let mut member = self.node.member.write();
            self.hold = hold_read(&self.node, &mut member, &mut self.request);
        }
        self.wait_if_locked(outcome)
    }

    fn publish(&mut self, message: lc_db::Message) -> usize {
        if !self.request.wrote_uncommitted() {
            return self.node.publish_message(&message);
        }
        let receivers = self.node.receiver_count(&message);
        self.request.publish_later(&mut self.node.member.write(), message);
        receivers
    }

    fn read_latest(
        &mut self,
        keys: &[&[u8]],
        ack_requirement: Option<AckRequirement>,
        run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>,
    ) -> Result<Reply, Error> {
        // Dropped before the lock is taken, because giving up a wait takes the lock too.
        self.hold = None;
        let moment = (self.node.wall_ms(), self.node.seed());
        let mut member = self.node.member.write();
        let (now, mut is_long) = (self.node.now(), false);
        let outcome = self.request.read_latest(
            &mut member,
            now,
            moment,
            (keys, ack_requirement),
            &mut briefly(
                run,
                (self.long.has_many_words(), &mut is_long),
                self.node.config.bucket.is_some().then_some(&mut self.cold),
            ),
        );
        let again = match is_long {
            true => self.request.read_again(&mut member, moment, keys, run),
            false => ControlFlow::Break(outcome),
        };
        self.hold = hold_read(&self.node, &mut member, &mut self.request);
        drop(member);
        let outcome = finish_long_read(again, run);
        self.wait_if_locked(outcome)
    }

    fn list_only(&mut self, pattern: Option<&[u8]>) {
        self.request.list_only(pattern);
    }

    fn check_primary(&mut self, keys: &[&[u8]]) -> Result<(), Error> {
        let now = self.node.now();
        self.node.member.write().check_is_primary(now, keys)
    }

    fn write(&mut self, run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>) -> Result<Reply, Error> {
        self.write_of_any_length(&[], run).map(|reply| reply.unwrap_or(Reply::Nil))
    }

    fn write_if_unchanged(
        &mut self,
        watched: &[(Bytes, WatchStamp)],
        run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>,
    ) -> Result<Option<Reply>, Error> {
        self.write_of_any_length(watched, run)
    }

    fn watch(&mut self, key: &[u8]) -> WatchStamp {
        if self.node.config.bucket.is_some() {
            self.fetch_head(key);
        }
        lc_store::without_waiting(|| self.node.member.write().watch(self.node.wall_ms(), key)).0
    }

    fn unwatch(&mut self, keys: &[(Bytes, WatchStamp)]) {
        if keys.is_empty() {
            return;
        }
        let mut member = self.node.member.write();
        keys.iter().for_each(|(key, _)| member.unwatch(key));
    }

    fn all_plain(&self) -> bool {
        self.node.plain.load(Ordering::Relaxed)
    }

    fn tables(&self) -> Arc<Tables> {
        self.node.tables()
    }

    fn region_count(&self) -> usize {
        self.node.region_count()
    }

    fn has_neighbours(&self) -> bool {
        self.node.has_neighbours()
    }

    fn zone_count(&self) -> usize {
        self.node.zone_count()
    }

    fn node(&self) -> NodeId {
        NodeId(self.node.config.node_id)
    }

    fn is_unchanged(&mut self, watched: &[(Bytes, WatchStamp)]) -> bool {
        self.node.member.read().is_unchanged(self.node.wall_ms(), watched)
    }

    fn key_state(&mut self, key: &[u8]) -> Result<u128, Error> {
        if self.node.config.bucket.is_some() {
            let fetches = self.node.member.read().fetch_quorum_rows(&[Bytes::copy_from_slice(key)]);
            self.wait_for_rows(fetches)?;
        }
        let (member, wall_ms) = (&self.node.member, self.node.wall_ms());
        let is_large = member.read().has_many_elements(&[key]);
        let snapshot = is_large.then(|| member.write().snapshot_for_key_state(wall_ms, key)).flatten();
        let state = match snapshot {
            Some(snapshot) => crate::run_blocking(|| snapshot.key_state(key)),
            None => member.read().key_state(wall_ms, key),
        };
        self.wait_if_locked(state)
    }

    fn applied(&self) -> VersionVector {
        self.node.member.read().session_vector(&VersionVector::new()).0
    }

    fn region(&self) -> &str {
        &self.node.config.region
    }

    fn require(&mut self, requirement: ReadRequirement) -> Result<Option<Reply>, Error> {
        // Dropped before the lock is taken, because giving up a wait takes the lock too.
        (self.pending, self.hold) = (None, None);
        if requirement.quorum.is_some() && self.node.config.bucket.is_some() && !self.request.is_settled() {
            let fetches = self.node.member.read().fetch_quorum_rows(&requirement.keys);
            self.wait_for_rows(fetches)?;
        }
        let (node, pending, slot) = (&self.node, &mut self.pending, &mut self.slot);
        self.request.require(requirement, |requirement| {
            if let Some(fetch) = requirement.fetch {
                return Some(pending.insert(node.start_fetch(*fetch)).ticket());
            }
            let mut frames = Vec::new();
            let mut member = node.member.write();
            let ticket = member.require(node.now(), requirement, &mut frames)?;
            *pending = Some(node.waiting.enter(node, ticket));
            if let Some(slot) = slot {
                slot.step_back();
            }
            node.deliver_settled(&mut member);
            node.send(frames);
            if member.is_hurried() && member.wants_sync() {
                // The write went through this node's own lock queue.
                node.wakeup.urgent();
            }
            node.activity.stir(node.now());
            Some(ticket)
        })
    }

    fn again(&self) -> Option<Again> {
        self.request.again()
    }

    fn forward_ahead(&mut self, requirement: ReadRequirement) -> bool {
        if self.ahead.len() >= AHEAD_MAX {
            return false;
        }
        let (node, mut frames) = (&self.node, Vec::new());
        let mut member = node.member.write();
        let ticket = self.request.forward_ahead(&mut member, node.now(), requirement, &mut frames);
        self.ahead.extend(ticket.map(|ticket| node.waiting.enter(node, ticket)));
        node.deliver_settled(&mut member);
        node.send(frames);
        ticket.is_some()
    }

    fn next_ahead(&mut self) -> Result<Option<Reply>, Error> {
        let (pending, ahead) = (&mut self.pending, &mut self.ahead);
        self.request.require(ReadRequirement::default(), |_| {
            let awaited = ahead.pop_front()?;
            let ticket = awaited.ticket();
            *pending = Some(awaited);
            Some(ticket)
        })
    }

    fn is_free(&mut self, keys: &[&[u8]]) -> bool {
        self.node.member.write().is_free(self.line.as_ref().map(Line::ticket), keys)
    }

    fn join_wait_queue(&mut self, keys: &[&[u8]], left_ms: Option<u64>, takes: bool) -> Result<Turn, Error> {
        if self.is_unblocked()? {
            return Ok(Turn::Over);
        }
        let waits = Line::stand(&mut self.line, &self.node, keys, (left_ms, takes));
        Ok(if waits { Turn::Later } else { Turn::Again })
    }

    fn is_in_line(&self) -> bool {
        self.line.is_some()
    }

    fn is_unblocked(&mut self) -> Result<bool, Error> {
        match self.client.unblocked.swap(NOT_UNBLOCKED, Ordering::Relaxed) {
            NOT_UNBLOCKED => Ok(false),
            WITH_ERROR => Err(Error::Raised("UNBLOCKED client unblocked via CLIENT UNBLOCK".to_owned())),
            _ => Ok(true),
        }
    }

    fn leave_wait_queue(&mut self) {
        self.line = None;
        self.client.is_blocked.store(false, Ordering::Relaxed);
        self.client.unblocked.store(NOT_UNBLOCKED, Ordering::Relaxed);
    }

    fn has_applied(&self, vector: &VersionVector) -> bool {
        self.node.member.read().has_applied(vector)
    }

    fn ack_requirement(&mut self, ack_requirement: AckRequirement) {
        self.request.ack_requirement(ack_requirement);
    }

    fn take_seen(&mut self) -> VersionVector {
        let seen = self.request.take_seen();
        self.serving.seen.merge(&seen);
        seen
    }

    fn receipt(&mut self) -> Receipt {
        if let Some(receipt) = self.forwarder.as_mut().and_then(|forwarder| forwarder.receipt.take()) {
            return receipt;
        }
        let node = &self.node;
        let staleness = |keys: &[&[u8]]| node.member.read().staleness_of_keys(node.now(), keys);
        self.request.receipt(&node.config.region, |other| node.region_of(other.0), staleness)
    }

    fn refused(&mut self) {
        self.request.refused();
        self.long = long_commands::LongCommand::default();
        self.cold = ColdReads::default();
    }

    fn session_token(&mut self, seen: &VersionVector) -> Result<String, Error> {
        let (vector, wait) = self.node.member.read().session_vector(seen);
        // The token must not name a write that a crash could still take away.
        self.request.must_wait(wait);
        let mut parts = self.forwarder.as_ref().map(|forwarder| forwarder.seen().clone()).unwrap_or_default();
        parts.entry(self.node.shard_number()).or_default().merge(&vector);
        self.node.seal_parts(&parts)
    }

    fn open_token(&mut self, token: &[u8]) -> Result<VersionVector, Error> {
        let parts = self.node.open_parts(token)?;
        let vector = parts.get(&self.node.shard_number()).cloned().unwrap_or_default();
        self.node.member.read().check_session(&vector)?;
        if self.node.has_other_shards() {
            self.forwarder().resume(parts);
        }
        Ok(vector)
    }
}

/// How many writes of one pipeline are forwarded before the first one is answered.
const AHEAD_MAX: usize = 1024;
