//! The sockets of a name server.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use lc_env::{Clock, RealClock};
use lc_route::RouteMap;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::rate_limit::{RateLimit, Verdict};
use crate::zone::{Context, Transport};
use crate::{Error, GeoDatabase, Zone};

/// The bound UDP and TCP sockets.
pub struct Listener {
    udp: std::net::UdpSocket,
    tcp: std::net::TcpListener,
}

/// A name server for one zone.
pub struct NameServer {
    /// The zone.
    pub zone: Zone,
    /// Without a database, every client's location is unknown.
    pub geo: Option<Arc<GeoDatabase>>,
    /// The current route map.
    pub routes: watch::Receiver<Arc<RouteMap>>,
    /// The limit of UDP responses per second to one /24 or /48. 0 means no limit.
    pub udp_per_second_max: u64,
    /// The server's metrics.
    pub counts: Arc<Counts>,
}

/// Counts queries.
#[derive(Default)]
pub struct Counts {
    results: [AtomicU64; RESULTS.len()],
    unlocated: AtomicU64,
}

impl Counts {
    /// The number of queries with each result.
    pub fn results(&self) -> impl Iterator<Item = (&'static str, u64)> {
        RESULTS.into_iter().zip(self.results.iter().map(|count| count.load(Ordering::Relaxed)))
    }

    /// The number of address queries whose client had no known location.
    pub fn unlocated(&self) -> u64 {
        self.unlocated.load(Ordering::Relaxed)
    }

    fn add(&self, result: &str) {
        if let Some(index) = RESULTS.iter().position(|known| *known == result) {
            self.results[index].fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Listener {
    /// Binds both sockets.
    ///
    /// # Errors
    /// The address is in use or not available.
    pub fn bind(address: SocketAddr) -> Result<Listener, Error> {
        let bind = || {
            let (udp, tcp) = (std::net::UdpSocket::bind(address)?, std::net::TcpListener::bind(address)?);
            udp.set_nonblocking(true)?;
            tcp.set_nonblocking(true)?;
            Ok(Listener { udp, tcp })
        };
        bind().map_err(|source| Error::Listen { address, source })
    }
}

impl NameServer {
    /// Serves until the process ends, on a thread of its own. A busy node then does not delay DNS answers, and a flood
    /// of queries takes at most one core.
    ///
    /// # Errors
    /// The system has no resources for another runtime.
    pub fn start(self, listener: Listener) -> io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let entered = runtime.enter();
        let (udp, tcp) = (UdpSocket::from_std(listener.udp)?, TcpListener::from_std(listener.tcp)?);
        drop(entered);
        let server = Arc::new(self);
        lc_env::spawn_thread("dns", move || {
            runtime.block_on(async {
                tokio::spawn(server.clone().serve_tcp(tcp));
                tokio::spawn(server.clone().reload_geo_database());
                server.serve_udp(udp).await;
            });
        });
        Ok(())
    }

    async fn serve_udp(&self, socket: UdpSocket) {
        let (mut limit, clock) = (RateLimit::new(self.udp_per_second_max), RealClock::new());
        let mut buffer = [0; QUERY_BYTES_MAX];
        loop {
            let Ok((length, source)) = socket.recv_from(&mut buffer).await else { continue };
            let transport = match limit.admit(source.ip(), clock.monotonic()) {
                Verdict::Answer => Transport::Udp,
                Verdict::Truncate => Transport::LimitedUdp,
                Verdict::Drop => {
                    self.counts.add("rate_limited");
                    continue;
                }
            };
            if let Some(response) = self.respond(&buffer[..length], source.ip(), transport) {
                // A resolver retries if the response is lost.
                let _ = socket.send_to(&response, source).await;
            }
        }
    }

    async fn serve_tcp(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        let mut oldest_first = std::collections::VecDeque::new();
        loop {
            let Ok((stream, source)) = listener.accept().await else {
                tokio::time::sleep(ACCEPT_RETRY).await;
                continue;
            };
            let server = self.clone();
            oldest_first.push_back(connections.spawn(async move { server.converse(stream, source.ip()).await }));
            while connections.try_join_next().is_some() {}
            oldest_first.retain(|connection| !connection.is_finished());
            // Closing the oldest connection, not the newest, keeps idle clients from locking resolvers out.
            if oldest_first.len() > CONNECTIONS_MAX
                && let Some(oldest) = oldest_first.pop_front()
            {
                oldest.abort();
            }
        }
    }

    /// Answers the queries of one connection until it fails or is idle for too long.
    async fn converse(&self, mut stream: TcpStream, source: IpAddr) -> Option<()> {
        stream.set_nodelay(true).ok()?;
        let mut buffer = [0; QUERY_BYTES_MAX];
        loop {
            let exchange = async {
                let query = buffer.get_mut(..usize::from(stream.read_u16().await.ok()?))?;
                stream.read_exact(query).await.ok()?;
                let response = self.respond(query, source, Transport::Tcp)?;
                let length = u16::try_from(response.len()).ok()?.to_be_bytes();
                stream.write_all(&[&length[..], &response].concat()).await.ok()
            };
            timeout(IDLE_MAX, exchange).await.ok()??;
        }
    }

    fn respond(&self, query: &[u8], source: IpAddr, transport: Transport) -> Option<Vec<u8>> {
        let map = self.routes.borrow().clone();
        let locate = |address| {
            let place = self.geo.as_ref().map(|geo| geo.locate(address)).unwrap_or_default();
            self.counts.unlocated.fetch_add(u64::from(place.location.is_none()), Ordering::Relaxed);
            place
        };
        let response = self.zone.respond(query, &Context { map: &map, locate: &locate, source, transport });
        self.counts.add(match response.as_ref().map(|(_, code)| code) {
            _ if transport == Transport::LimitedUdp => "rate_limited",
            Some(ResponseCode::NoError) => "answered",
            Some(ResponseCode::NXDomain) => "no_such_name",
            Some(ResponseCode::Refused) => "refused",
            Some(ResponseCode::ServFail) => "not_ready",
            _ => "invalid",
        });
        response.map(|(bytes, _)| bytes)
    }

    async fn reload_geo_database(self: Arc<Self>) {
        while let Some(geo) = self.geo.clone() {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            match tokio::task::spawn_blocking(move || geo.reload()).await {
                Ok(Ok(true)) => tracing::info!("reloaded the geo database"),
                Ok(Err(error)) => tracing::error!(%error, "the previous geo database is still in use"),
                Ok(Ok(false)) | Err(_) => {}
            }
        }
    }
}

const RESULTS: [&str; 6] = ["answered", "no_such_name", "refused", "invalid", "not_ready", "rate_limited"];
/// A query with the longest name and all usual options is much smaller.
const QUERY_BYTES_MAX: usize = 2048;
/// Few enough for the open files that a node keeps in reserve.
const CONNECTIONS_MAX: usize = 32;
const IDLE_MAX: Duration = Duration::from_secs(5);
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);
