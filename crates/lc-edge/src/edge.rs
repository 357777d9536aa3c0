//! A running edge: its listener, and the state that its connections share.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use lc_db::Credential;
use lc_env::{Clock, RealClock};
use parking_lot::Mutex;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

use crate::feed::{self, State};
use crate::upstream::Stream;
use crate::write_behind::WriteBehind;
use crate::{Error, Settings, client};

/// An edge that is bound to its address.
pub struct Listener {
    socket: TcpListener,
    edge: Arc<Edge>,
}

pub(crate) struct Edge {
    pub settings: Settings,
    /// The client name of the feed, by which nodes list their edges.
    pub name: String,
    pub password: Option<Credential>,
    /// Slows down the guessing of `password`. The node does that for named users.
    pub throttle: Mutex<lc_db::Throttle>,
    pub state: Mutex<State>,
    /// Tells the feed that it has requests to send.
    pub has_requests: Notify,
    pub link: watch::Sender<Link>,
    pub write_behind: Option<WriteBehind>,
    pub forwarded: AtomicU64,
    pub stale: AtomicU64,
    clock: RealClock,
}

/// The node that the edge uses.
#[derive(Clone, Copy, Default)]
pub(crate) struct Link {
    /// Its position in the settings; `None` while no node is reachable.
    pub node: Option<usize>,
    /// How often a node was lost. A planned move to another node does not count.
    pub losses: u64,
    pub lost_at_ms: i64,
}

impl Listener {
    /// Opens the write-behind queue and the socket.
    pub async fn open(settings: Settings) -> Result<Listener, Error> {
        let write_behind = settings.write_behind.as_ref().map(WriteBehind::open).transpose()?;
        let address = settings.listen;
        let socket = TcpListener::bind(address).await.map_err(|source| Error::Listen { address, source })?;
        let edge = Edge {
            name: format!("lightcone-edge/{}@{}", env!("CARGO_PKG_VERSION"), socket.local_addr().unwrap_or(address)),
            password: settings.password.clone().map(Credential::new),
            throttle: Mutex::default(),
            state: Mutex::new(State::new(settings.cache_bytes)),
            has_requests: Notify::new(),
            link: watch::Sender::default(),
            write_behind,
            forwarded: AtomicU64::new(0),
            stale: AtomicU64::new(0),
            clock: RealClock::new(),
            settings,
        };
        Ok(Listener { socket, edge: Arc::new(edge) })
    }

    /// The address for clients.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Serves clients until the future is dropped. Returns only if the nodes refuse the edge at its start.
    pub async fn serve(self) -> Error {
        let (mut tasks, mut last_id) = (JoinSet::new(), 0);
        let mut feed = tasks_of(&self.edge);
        loop {
            tokio::select! {
                Some(ended) = feed.join_next() => return ended.unwrap_or_else(|error| Error::Refused(error.to_string())),
                Some(_) = tasks.join_next() => {}
                accepted = self.socket.accept() => match accepted {
                    Ok((stream, _)) if tasks.len() >= CLIENTS_MAX => {
                        let _ = stream.try_write(b"-ERR max number of clients reached\r\n");
                    }
                    Ok((stream, _)) => {
                        last_id += 1;
                        self.spawn_client(&mut tasks, stream, last_id);
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a connection");
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                },
            }
        }
    }

    /// Not async, so that the task is compiled, and optimised, with this crate instead of its caller.
    fn spawn_client(&self, tasks: &mut JoinSet<io::Result<()>>, tcp: TcpStream, id: u64) {
        tasks.spawn(serve_client(self.edge.clone(), tcp, id));
    }
}

fn tasks_of(edge: &Arc<Edge>) -> JoinSet<Error> {
    let (mut tasks, edge) = (JoinSet::new(), edge.clone());
    tasks.spawn(feed::run(edge.clone()));
    tasks.spawn(async move {
        if let Some(queue) = &edge.write_behind {
            tokio::join!(queue.sync(), queue.replay(&edge));
        }
        std::future::pending().await
    });
    tasks
}

async fn serve_client(edge: Arc<Edge>, tcp: TcpStream, id: u64) -> io::Result<()> {
    tcp.set_nodelay(true)?;
    // A client that has vanished would otherwise keep its connection for ever.
    SockRef::from(&tcp).set_tcp_keepalive(&TcpKeepalive::new().with_time(Duration::from_secs(300)))?;
    let address = tcp.peer_addr()?.ip();
    let stream: Box<dyn Stream> = match &edge.settings.tls {
        None => Box::new(tcp),
        Some(tls) => Box::new(tokio::time::timeout(HANDSHAKE_TIMEOUT, tls.accept(tcp)).await??),
    };
    client::serve(&edge, stream, id, address).await
}

impl Edge {
    /// Monotonic time. It is signed, because data can be older than the process.
    pub(crate) fn now_ms(&self) -> i64 {
        self.clock.monotonic().as_millis() as i64
    }

    /// The node to use, and the count of losses so far. Waits only if the last node was lost a moment ago.
    pub(crate) async fn connected(&self) -> Option<(usize, u64)> {
        let mut links = self.link.subscribe();
        let left_ms = links.borrow().lost_at_ms + RECONNECT_WAIT_MS - self.now_ms();
        let wait = links.wait_for(|link| link.node.is_some());
        let link = *tokio::time::timeout(Duration::from_millis(left_ms.max(0) as u64), wait).await.ok()?.ok()?;
        Some((link.node?, link.losses))
    }

    /// Resolves once the count of losses differs from `losses`.
    pub(crate) async fn lost(&self, losses: u64) {
        let _ = self.link.subscribe().wait_for(|link| link.losses != losses).await;
    }

    /// The text of `INFO edge`. A field whose value is unknown is left out.
    pub(crate) fn info(&self) -> String {
        let (node, state) = (self.link.borrow().node, self.state.lock());
        let (entries, bytes, evictions) = state.cache.counts();
        let mut lines = vec![
            "# Edge".to_owned(),
            format!("mode:{}", if self.settings.ttl.is_some() { "ttl" } else { "invalidation" }),
            format!("upstream_connected:{}", u8::from(node.is_some())),
        ];
        lines.extend(node.map(|node| format!("upstream_address:{}", self.settings.nodes[node])));
        lines.extend(state.node.as_ref().map(|node| format!("upstream_region:{}", node.region)));
        lines.extend(state.complete_at_ms.map(|at_ms| format!("age_ms:{}", self.now_ms() - at_ms)));
        let mut counts = vec![
            ("hits", state.hits),
            ("misses", state.misses),
            ("fills", state.fills),
            ("invalidations", state.invalidations),
            ("flushes", state.flushes),
            ("evictions", evictions),
            ("cache_entries", entries as u64),
            ("cache_bytes", bytes as u64),
            ("forwarded", self.forwarded.load(Ordering::Relaxed)),
            ("stale", self.stale.load(Ordering::Relaxed)),
        ];
        drop(state);
        counts.extend(self.write_behind.iter().flat_map(WriteBehind::counts));
        lines.extend(counts.iter().map(|(name, count)| format!("{name}:{count}")));
        lines.join("\r\n") + "\r\n"
    }
}

const CLIENTS_MAX: usize = 10_000;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Requests wait this long after the loss of a node, and after the start, so that a quick reconnect fails none.
const RECONNECT_WAIT_MS: i64 = 2000;
