//! Adapters between a node and its two doors.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use lc_db::{Engine, Reply, Session};
use lc_http::{BoxFuture, Inside, KeysRequest, LinkEmulation, Problem, WatchRequest};
use lc_net::{DoorStream, DoorTls, LinkShape};
use lc_node::{ClientExcess, ClientInfo, Connection, Node, Sample, Wait};
use lc_resp::{Client, Connect, Ends, Excess, Secure};
use serde_json::Value;
use tokio::net::TcpStream;

use super::alarms;
use super::alarms::Watcher;
use super::archiver::Archiver;
use super::encryption::{self, Encryption};
use super::reload::Reloads;
use super::traces::SpanCounts;
use crate::client::http::Target;

/// Connects each client of the RESP door to the node.
pub struct Clients(pub Arc<Node>, pub lc_db::ClientKind);

impl Connect for Clients {
    type Client = NodeClient;

    fn connect(&self, ends: Ends) -> NodeClient {
        let connection = self.0.connect(ClientInfo {
            address: ends.address.to_string(),
            local_address: ends.local_address,
            descriptor: Some(ends.descriptor),
        });
        NodeClient { connection, kind: self.1 }
    }

    fn refused(&self, _address: SocketAddr) {
        self.0.client_refused();
    }
}

/// One client of the RESP door.
pub struct NodeClient {
    connection: Connection,
    kind: lc_db::ClientKind,
}

impl Client for NodeClient {
    type Wait = Wait;

    fn id(&self) -> u64 {
        self.connection.id()
    }

    fn engine(&mut self) -> &mut dyn Engine {
        &mut self.connection
    }

    fn execute(&mut self, session: &mut Session, words: &[&[u8]], may_defer: bool) -> Option<Reply> {
        self.connection.serve(session, words, may_defer)
    }

    async fn deferred_reply(&mut self, session: &mut Session) -> Reply {
        self.connection.deferred_reply(session).await
    }

    fn kind(&self) -> lc_db::ClientKind {
        self.kind
    }

    fn take_wait(&mut self) -> Option<Wait> {
        self.connection.take_wait()
    }

    async fn durable(&mut self, wait: Wait) -> Result<(), lc_db::Error> {
        self.connection.durable(wait).await
    }

    type Hold = lc_node::Hold;

    fn take_hold(&mut self) -> Option<Self::Hold> {
        self.connection.take_hold()
    }

    async fn held(&mut self, hold: Self::Hold) -> Result<(), lc_db::Error> {
        self.connection.held(hold).await
    }

    async fn settle(&mut self) {
        self.connection.settle().await;
    }

    fn cancel(&mut self) {
        self.connection.cancel();
    }

    fn killed(&self) -> bool {
        self.connection.killed()
    }

    fn kill_signal(&self) -> impl Future<Output = ()> + Send + 'static {
        self.connection.kill_signal()
    }

    fn describe(&mut self, session: &Session) {
        self.connection.describe(session);
    }

    fn run_blocking(run: impl FnOnce()) {
        lc_node::run_blocking(run);
    }

    fn is_turn_over(&self) -> bool {
        self.connection.is_turn_over()
    }

    fn count_commands(&mut self, commands: u64) {
        self.connection.count_commands(commands);
    }

    fn worked(&mut self, session: &mut Session) {
        self.connection.worked(session);
    }

    fn prefetch(&mut self, keys: &mut dyn Iterator<Item = &[u8]>) {
        self.connection.prefetch(keys);
    }

    fn begins(&mut self, session: &mut Session) {
        self.connection.begins(session);
    }

    fn answered(&mut self, session: &mut Session) {
        self.connection.answered(session);
    }

    fn count_bytes(&mut self, read: u64, written: u64) {
        self.connection.count_bytes(read, written);
    }

    fn count_buffers(&mut self, before: usize, after: usize) {
        self.connection.count_buffers(before, after);
    }

    fn has_messages(&self) -> impl Future<Output = ()> + Send {
        self.connection.has_messages()
    }

    fn next_message(&mut self) -> Option<Reply> {
        self.connection.next_message()
    }

    fn exceeded(&mut self, what: Excess) {
        self.connection.exceeded(match what {
            Excess::Unread => ClientExcess::Unread,
            Excess::Unfinished => ClientExcess::Unfinished,
            Excess::NoRoomToRead => ClientExcess::NoRoomToRead,
            Excess::NoRoomToReply => ClientExcess::NoRoomToReply,
        });
    }
}

/// Puts TLS below RESP.
pub struct OverTls(pub DoorTls);

impl Secure for OverTls {
    type Stream = DoorStream;

    async fn secure(&self, stream: TcpStream) -> io::Result<DoorStream> {
        self.0.accept(stream).await
    }

    fn server_name(stream: &DoorStream) -> Option<&str> {
        stream.get_ref().1.server_name()
    }
}

/// The node's state and links, for the HTTP door.
pub struct Operated {
    pub node: Arc<Node>,
    pub reloads: Reloads,
    pub watcher: Arc<Watcher>,
    /// `None` without continuous backup.
    pub archiver: Option<Arc<Archiver>>,
    /// `None` without encryption at rest.
    pub encryption: Option<Encryption>,
    /// `None` while tracing is off.
    pub spans: Option<Arc<SpanCounts>>,
    /// `None` without a name server.
    pub dns: Option<super::dns::Dns>,
    /// The dev world that the node belongs to.
    pub world: Option<Target>,
}

impl Inside for Operated {
    fn left_unread(&self) {
        self.node.client_exceeded(ClientExcess::HttpUnread);
    }

    fn health(&self) -> Result<(), String> {
        let status = self.node.status();
        if status.takes_writes { Ok(()) } else { Err(status.trouble) }
    }

    fn serves_reads(&self) -> Result<(), String> {
        self.node.serves_reads()
    }

    fn status(&self) -> Value {
        let status = serde_json::to_value(self.node.status()).and_then(|mut status| {
            status["files"] = serde_json::to_value(self.reloads.status())?;
            status["archive"] = serde_json::to_value(self.archiver.as_deref().map(Archiver::status))?;
            Ok(status)
        });
        status.unwrap_or_else(|error| serde_json::json!({ "error": error.to_string() }))
    }

    fn samples(&self) -> Vec<Sample> {
        let spans = self.spans.as_deref().map(SpanCounts::samples).unwrap_or_default();
        let archive = self.archiver.as_deref().map(Archiver::samples).unwrap_or_default();
        let dns = self.dns.as_ref().map(super::dns::Dns::samples).unwrap_or_default();
        [self.node.metrics(), self.reloads.samples(), self.watcher.samples(), spans, archive, dns].concat()
    }

    fn watch(&self, request: WatchRequest) -> BoxFuture<'_, Result<Value, Problem>> {
        Box::pin(alarms::answer(self, request))
    }

    fn keys(&self, request: KeysRequest) -> BoxFuture<'_, Result<Value, Problem>> {
        Box::pin(encryption::answer(self.node.config(), self.encryption.as_ref(), request))
    }

    fn emulation_allowed(&self) -> bool {
        self.node.config().emulation
    }

    fn emulate(&self, link: &LinkEmulation) -> Result<(), Problem> {
        self.node.shape_link(link.peer, shape(link)).map_err(|error| Problem::invalid(error.to_string()))
    }
}

/// The shape of a link. The door has checked the bounds, so no duration overflows.
fn shape(link: &LinkEmulation) -> LinkShape {
    LinkShape {
        one_way: Duration::from_secs_f64(link.one_way_ms / 1000.0),
        jitter: Duration::from_secs_f64(link.jitter_ms / 1000.0),
        loss_percent: link.loss_percent,
        bandwidth_bytes_per_s: link.bandwidth_bytes_per_s,
        cut: link.cut,
    }
}
