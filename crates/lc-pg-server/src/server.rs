//! The state that a node's sessions share, and the task that looks after them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use lc_env::{Clock, RealClock};
use lc_node::{Node, SqlNode};
use lc_sql::Engine;
use lc_sql_txn::Spill;
use tokio::runtime::Handle;

use crate::channel::Channels;
use crate::deletion::Deletion;
use crate::index_repair::IndexRepair;
use crate::listeners::Listeners;
use crate::maintenance::Maintenance;
use crate::monitor::Statistics;
use crate::problems::Problems;
use crate::query::RecentIds;
use crate::restore::Archive;
use crate::sessions::Sessions;
use crate::temporary_files::NodeFiles;
use crate::threads::{Origin, Threads};

const TICK: Duration = Duration::from_millis(300);
const POLL: Duration = Duration::from_millis(10);
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// The section `[sql]` of a node's configuration.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The listener's address, if the node has one.
    pub listen: Option<SocketAddr>,
    /// The limit for this node's own clients.
    pub connections_max: usize,
    /// The memory of all running statements.
    pub memory_bytes_max: usize,
    /// The size of all their temporary files.
    pub temporary_bytes_max: u64,
    /// A silent client is probed after this time, and disconnected after twice as long.
    pub keepalive: Option<Duration>,
    /// Statements that take this long are logged.
    pub slow_statement: Option<Duration>,
    /// Whether the HTTP API requires a token for administration.
    pub has_admin_token: bool,
}

/// The server's metrics.
pub struct Counts {
    /// The open sessions of this node's clients.
    pub client_sessions: usize,
    /// The open sessions that other nodes forward to this one.
    pub forwarded_sessions: usize,
    /// Connections that exceeded the limit.
    pub refused: u64,
    /// Requests that were sent to a primary.
    pub forwarded_requests: u64,
    /// Sessions that a panic has ended.
    pub panics: u64,
    /// The size of the statements' temporary files.
    pub temporary_bytes: u64,
}

/// The SQL sessions of one node.
pub struct SqlServer {
    pub(crate) node: SqlNode,
    pub(crate) settings: Settings,
    pub(crate) archive: Option<Arc<dyn Archive>>,
    pub(crate) runtime: Handle,
    pub(crate) clock: RealClock,
    /// Microseconds since 1970.
    pub(crate) start_micros: i64,
    pub(crate) engine: Arc<Engine>,
    pub(crate) sessions: Sessions,
    pub(crate) channels: Channels,
    pub(crate) threads: Threads,
    pub(crate) deletion: Deletion,
    pub(crate) listeners: Listeners,
    pub(crate) maintenance: Maintenance,
    pub(crate) index_repair: IndexRepair,
    pub(crate) problems: Problems,
    pub(crate) statistics: Statistics,
    pub(crate) query_ids: RecentIds,
    pub(crate) refused: AtomicU64,
    pub(crate) forwarded_requests: AtomicU64,
    files: NodeFiles,
    is_stopping: AtomicBool,
}

impl SqlServer {
    /// Begins to serve the other nodes. Call it on the node's runtime.
    pub fn start(node: Arc<Node>, settings: Settings, archive: Option<Arc<dyn Archive>>) -> Arc<SqlServer> {
        let node = SqlNode(node);
        let (disk, reserve_bytes) = node.disk();
        let files = NodeFiles::new(disk, settings.temporary_bytes_max, reserve_bytes);
        let server = Arc::new(SqlServer {
            node,
            files: files.clone(),
            settings,
            archive,
            runtime: Handle::current(),
            clock: RealClock::new(),
            start_micros: RealClock::new().wall_micros() as i64,
            engine: Arc::new(Engine::new(settings.memory_bytes_max).with_spill(Spill::to(Arc::new(files)))),
            sessions: Sessions::default(),
            channels: Channels::default(),
            threads: Threads::default(),
            deletion: Deletion::default(),
            listeners: Listeners::default(),
            maintenance: Maintenance::default(),
            index_repair: IndexRepair::default(),
            problems: Problems::default(),
            statistics: Statistics::default(),
            query_ids: RecentIds::default(),
            refused: AtomicU64::new(0),
            forwarded_requests: AtomicU64::new(0),
            is_stopping: AtomicBool::new(false),
        });
        let weak = Arc::downgrade(&server);
        server.node.receive_with(move |peer, frame| {
            if let Some(server) = weak.upgrade() {
                crate::channel::on_frame(&server, peer, frame);
            }
        });
        let weak = Arc::downgrade(&server);
        server.node.accept_streams_with(move |stream| {
            if let Some(server) = weak.upgrade() {
                crate::shards::accept(&server, stream);
            }
        });
        lc_node::changes::decode_sql_with(&server.node.0, crate::feed::decode_tables);
        tokio::spawn(server.clone().supervise());
        server
    }

    /// Ends all sessions, and gives them a moment to tell their clients. Safe to cancel.
    pub async fn stop(&self) {
        self.is_stopping.store(true, SeqCst);
        let deadline = self.now() + STOP_TIMEOUT;
        while self.threads.are_running() && self.now() < deadline {
            self.engine.processes().iter().for_each(|process| process.terminate());
            tokio::time::sleep(POLL).await;
        }
    }

    /// The metrics at this moment.
    pub fn counts(&self) -> Counts {
        Counts {
            client_sessions: self.sessions.count(|it| it.origin() == Origin::Client),
            forwarded_sessions: self.sessions.count(|it| it.origin() == Origin::Peer),
            refused: self.refused.load(Relaxed),
            forwarded_requests: self.forwarded_requests.load(Relaxed),
            temporary_bytes: self.files.bytes(),
            panics: self.threads.panics.load(Relaxed),
        }
    }

    /// In a cluster without databases, only a change of the catalogue wakes this task.
    async fn supervise(self: Arc<Self>) {
        let mut version = self.node.version();
        while !self.is_stopping() {
            crate::sessions::review(&self);
            crate::channel::probe(&self);
            crate::deletion::resume(&self);
            crate::maintenance::review(&self);
            crate::index_repair::review(&self);
            let is_used = self.threads.are_running() || self.node.catalogue().databases().next().is_some();
            tokio::select! {
                _ = version.changed() => {}
                () = tokio::time::sleep(TICK), if is_used => {}
            }
        }
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(SeqCst)
    }

    pub(crate) fn now(&self) -> Duration {
        self.clock.monotonic()
    }

    pub(crate) fn node_id(&self) -> u16 {
        self.node.0.config().node_id
    }

    pub(crate) fn region(&self) -> &str {
        &self.node.0.config().region
    }

    /// Blocks until a condition holds. False after the timeout, or when the node stops.
    pub(crate) fn wait_until(&self, timeout: Duration, mut holds: impl FnMut() -> bool) -> bool {
        let deadline = self.now() + timeout;
        while !holds() {
            if self.now() >= deadline || self.is_stopping() {
                return false;
            }
            lc_env::pause(POLL);
        }
        true
    }
}
