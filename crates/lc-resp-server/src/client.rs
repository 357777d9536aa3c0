//! Adapts a node's connection to the interface of `lc-resp`.

use std::net::SocketAddr;
use std::sync::Arc;

use lc_db::{Engine, Reply, Session, Words};
use lc_node::{ClientExcess, ClientInfo, Connection, Hold, Node};
use lc_resp::{Client, Connect, Ends, Excess, Executed};

/// Connects each client of a listener to the node.
pub(crate) struct Clients(pub Arc<Node>, pub lc_db::ClientKind);

impl Connect for Clients {
    type Client = NodeClient;

    fn connect(&self, ends: Ends) -> NodeClient {
        let connection = self.0.connect(ClientInfo {
            address: ends.address.to_string(),
            local_address: ends.local_address,
            descriptor: Some(ends.descriptor),
            is_of_cluster_listener: self.1 == lc_db::ClientKind::Cluster,
        });
        NodeClient { connection, kind: self.1 }
    }

    fn refused(&self, _address: SocketAddr) {
        self.0.client_refused();
    }
}

/// One Redis client.
pub(crate) struct NodeClient {
    connection: Connection,
    kind: lc_db::ClientKind,
}

impl Client for NodeClient {
    type Hold = Hold;

    fn id(&self) -> u64 {
        self.connection.id()
    }

    fn engine(&mut self) -> &mut dyn Engine {
        &mut self.connection
    }

    #[inline]
    fn execute(&mut self, session: &mut Session, words: &[&[u8]], may_defer: bool) -> Executed<Hold> {
        let Some(unreleased) = self.connection.serve(session, words, may_defer) else { return Executed::Waits };
        match unreleased.into_buffered() {
            (Some(reply), hold) => Executed::Reply(reply, hold),
            (None, _) => Executed::Deferred,
        }
    }

    async fn deferred_reply(&mut self, session: &mut Session) -> Reply {
        self.connection.deferred_reply(session).await
    }

    fn kind(&self) -> lc_db::ClientKind {
        self.kind
    }

    fn sync(&mut self) -> impl Future<Output = Result<(), lc_db::Error>> + Send {
        self.connection.sync()
    }

    async fn held(&mut self, hold: Self::Hold) -> Result<(), lc_db::Error> {
        self.connection.held(hold).await
    }

    async fn wait(&mut self) {
        self.connection.wait().await;
    }

    fn yields_to_woken(&self) -> bool {
        self.connection.yields_to_woken()
    }

    async fn put_back(&mut self, session: &mut Session, words: Words) {
        self.connection.put_back(session, &words).await;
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
            Excess::NoSpaceToRead => ClientExcess::NoSpaceToRead,
            Excess::NoSpaceToReply => ClientExcess::NoSpaceToReply,
        });
    }
}
