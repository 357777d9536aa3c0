//! A client's connection to the node.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use lc_db::{Reply, Session};
use lc_member::Request;

use crate::request::clients::Client;
use crate::request::waiting::Awaited;
use crate::{ClientExcess, ClientInfo, Node};

mod driver;
mod engine;
mod runtime;
mod serving;
#[cfg(test)]
pub(crate) mod tests;

pub use driver::Unreleased;
pub(super) use driver::wait_for_rows;
use runtime::NodeRuntime;

/// Runs the operations of one client, whatever its protocol. Start at [`Connection::step`]. Dropping the connection
/// unregisters the client.
pub struct Connection {
    pub(crate) node: Arc<Node>,
    pub(crate) client: Arc<Client>,
    pub(crate) request: Request<Awaited>,
    runtime: NodeRuntime,
    driver: driver::Driver,
    serving: serving::Serving,
    /// Present once the client has used other shards.
    pub(crate) forwarder: Option<Box<crate::shards::Forwarder>>,
    /// For a request of the HTTP API, whether its caller has shown the node's token.
    pub(crate) http: Option<bool>,
}

impl Connection {
    pub(crate) fn new(node: Arc<Node>, client: ClientInfo) -> Connection {
        let client = node.clients.enter(client, node.wall_ms());
        Connection {
            request: Request::new(node.config.queues.journal_wait, node.store.remote_stats().is_some()),
            runtime: NodeRuntime::new(node.clone(), client.id),
            driver: driver::Driver::default(),
            serving: serving::Serving::default(),
            forwarder: None,
            http: None,
            node,
            client,
        }
    }

    /// The connection's number on this node.
    pub fn id(&self) -> u64 {
        self.client.id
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

    /// Resolves once [`Connection::killed`] does. It does not borrow the connection, so a listener can wait for both.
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
        // A removed node gets no more writes or messages, so the client would wait for ever.
        session.closing |= self.client.is_passive() && self.node.control_plane.removal.is_known();
        self.node.audit.collect(&mut session.caller);
        session.lookups.add(self.request.take_forwarded_lookups());
        self.node.clients.count_lookups(std::mem::take(&mut session.lookups));
    }

    /// See [`lc_member::Member::prefetch`].
    pub fn prefetch(&self, keys: &mut dyn Iterator<Item = &[u8]>) {
        self.node.member.read().prefetch(keys);
    }

    /// Requests begin to be executed.
    pub fn begins(&mut self, session: &mut Session) {
        self.client.is_in_request.store(true, Ordering::Relaxed);
        self.node.watchdog.arm();
        self.runtime.began = self.node.now();
        if let Some(traces) = &self.node.config.traces {
            session.tally.enable_tracing(traces.one_in, || self.node.random_id());
        }
    }

    /// The replies of these requests have been sent; the next ones begin now.
    pub fn answered(&mut self, session: &mut Session) {
        self.client.is_in_request.store(false, Ordering::Relaxed);
        let now = self.node.now();
        let took = now.saturating_sub(std::mem::replace(&mut self.runtime.began, now));
        if self.node.config.traces.is_some() {
            self.node.trace_commands(&mut session.tally, took, self.runtime.sampled_write.take());
        }
        self.node.latencies.note(&mut session.tally, took, || self.node.tables());
    }

    /// Bytes that came from the client, and went to it.
    pub fn count_bytes(&self, read: u64, written: u64) {
        self.node.clients.read_bytes.fetch_add(read, Ordering::Relaxed);
        self.node.clients.written_bytes.fetch_add(written, Ordering::Relaxed);
    }

    /// The client's share of the memory for large requests and replies changed from `before` to `after` bytes.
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
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.request.leave_wait_queue(&mut self.runtime);
        self.node.clients.leave(self.client.id);
        self.node.remove_tracking_client(self.client.id, lc_db::Tracker::disconnected);
    }
}
