//! The listener: accepts a bounded number of connections, and speaks HTTP/1.1 on each.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use lc_db::Credential;
use lc_net::ListenerTls;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::access::Caller;
use crate::admission::Tokens;
use crate::asked::Behind;
use crate::body_memory::BodyMemory;
use crate::keep_alive::{HEAD_MAX, KeepAlive, Turns};
use crate::route::Api;
use crate::router::router;
use crate::stall_limit::{StallLimited, is_unread};
use crate::{Database, Error, Inside};

/// The settings of a listener.
#[derive(Clone)]
pub struct Settings {
    /// The token that every request except `/health` must present; `None`: no token.
    pub token: Option<String>,
    /// A second token, which is good for looking only; `None`: none.
    pub read_token: Option<String>,
    /// A third token, which is valid only for `/metrics`; `None`: none.
    pub metrics_token: Option<String>,
    /// Bound for concurrent connections, at least 1. Further ones wait until another ends.
    pub connections_max: usize,
    /// Memory for request and response bodies in transit, together, bytes.
    pub bodies_bytes_max: usize,
    /// Time limit for a client to read the next MiB of its response, or the rest of it; `None`: none.
    pub stall_timeout: Option<Duration>,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            token: None,
            read_token: None,
            metrics_token: None,
            connections_max: CONNECTIONS_MAX,
            bodies_bytes_max: BODIES_BYTES_MAX,
            stall_timeout: Some(STALL_MAX),
        }
    }
}

/// A listening listener.
pub struct Listener {
    api: &'static Api,
    listener: TcpListener,
    settings: Settings,
    tokens: Tokens,
    database: Option<Arc<dyn Database>>,
    tls: Option<ListenerTls>,
}

impl Listener {
    /// Starts to listen. Connections wait in the backlog until [`Listener::serve`] runs.
    pub async fn open(api: &'static Api, address: SocketAddr, settings: Settings) -> Result<Listener, Error> {
        let listener = TcpListener::bind(address).await.map_err(|source| Error::Listen { address, source })?;
        let tokens = [&settings.token, &settings.read_token, &settings.metrics_token];
        let [full, read, metrics] = tokens.map(|token| token.clone().map(Credential::new));
        Ok(Listener {
            api,
            listener,
            settings,
            tokens: Tokens { full, read, metrics, generated: None },
            database: None,
            tls: None,
        })
    }

    /// The address on which the listener listens.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// The token that requests must present. It can be replaced while the listener is open.
    pub fn token(&self) -> Option<Credential> {
        self.tokens.full.clone()
    }

    /// The token that is good for looking only. It can be replaced likewise.
    pub fn read_token(&self) -> Option<Credential> {
        self.tokens.read.clone()
    }

    /// The token that is valid only for `/metrics`. It can be replaced likewise.
    pub fn metrics_token(&self) -> Option<Credential> {
        self.tokens.metrics.clone()
    }

    /// Adds the routes for records, tables and regions. Without a database, only the node's state can be read.
    pub fn with_database(self, database: Arc<dyn Database>) -> Listener {
        Listener { database: Some(database), ..self }
    }

    /// Accepts this token with all rights, if no token is configured.
    pub fn with_generated_token(mut self, token: Option<String>) -> Listener {
        self.tokens.generated = token.map(Credential::new);
        self
    }

    /// Requires TLS on every connection, unless `tls` is `None`.
    pub fn with_tls(self, tls: Option<ListenerTls>) -> Listener {
        Listener { tls, ..self }
    }

    /// Serves until `stop` resolves, then ends every connection. Dropping the future does the same.
    pub async fn serve(self, inside: Arc<dyn Inside>, stop: impl Future<Output = ()>) {
        let settings = self.settings;
        let told = inside.clone();
        let body_memory = BodyMemory::new(settings.bodies_bytes_max);
        let behind = Behind { inside, database: self.database, body_memory, api: self.api };
        let router = router(behind, &self.tokens);
        let stall_limit = StallLimit { limit: settings.stall_timeout, told: Some(told) };
        let connections_max = settings.connections_max.max(1);
        Served { listener: self.listener, tls: self.tls, connections_max, router, stall_limit }.until(stop).await;
    }
}

/// A server without a listener, for connections opened elsewhere, such as in-memory ones.
pub struct InMemoryEndpoint {
    router: Router,
}

impl InMemoryEndpoint {
    /// Takes the services behind the server, and the token that every request except `/health` must present.
    pub fn new(
        api: &'static Api,
        inside: Arc<dyn Inside>,
        database: Option<Arc<dyn Database>>,
        token: Option<&str>,
    ) -> InMemoryEndpoint {
        let behind = Behind { inside, database, body_memory: BodyMemory::new(BODIES_BYTES_MAX), api };
        let full = token.map(|token| Credential::new(token.to_owned()));
        InMemoryEndpoint { router: router(behind, &Tokens { full, ..Tokens::default() }) }
    }

    /// Serves one client until either side ends the connection. Dropping the future ends it as well.
    pub async fn serve<S>(&self, stream: S)
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let crowded = Arc::new(AtomicBool::new(false));
        serve_connection(Box::new(stream), None, self.router.clone(), StallLimit::usual(), crowded).await;
    }
}

/// Serves any router to a few programs at a time, with this server's time limit for a request's head.
pub async fn serve_router(listener: TcpListener, router: Router, stop: impl Future<Output = ()>) {
    Served { listener, tls: None, connections_max: OPERATORS_MAX, router, stall_limit: StallLimit::usual() }
        .until(stop)
        .await;
}

/// A connection over TCP, over TLS or in memory. One boxed type means that hyper's server is compiled once.
trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// Time limit for clients that do not read their responses, and the node to be told when one reaches it.
#[derive(Clone)]
struct StallLimit {
    limit: Option<Duration>,
    told: Option<Arc<dyn Inside>>,
}

impl StallLimit {
    fn usual() -> StallLimit {
        StallLimit { limit: Some(STALL_MAX), told: None }
    }
}

/// A listener and the router behind it.
struct Served {
    listener: TcpListener,
    tls: Option<ListenerTls>,
    connections_max: usize,
    router: Router,
    stall_limit: StallLimit,
}

impl Served {
    async fn until(self, stop: impl Future<Output = ()>) {
        let mut tasks = JoinSet::new();
        let crowded = Arc::new(AtomicBool::new(false));
        tokio::pin!(stop);
        loop {
            let body_memory = tasks.len() < self.connections_max;
            crowded.store(!body_memory, Ordering::SeqCst);
            tokio::select! {
                biased;
                () = &mut stop => break,
                // Connections beyond the bound wait in the backlog until another ends. While they do, idle connections are closed soon.
                accepted = self.listener.accept(), if body_memory => match accepted {
                    Ok((stream, address)) => self.spawn(&mut tasks, stream, Caller(address), crowded.clone()),
                    Err(error) if is_of_one_connection(&error) => {}
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept an HTTP connection");
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                    }
                },
                Some(ended) = tasks.join_next() => {
                    if let Err(panicked) = ended {
                        tracing::error!(error = %panicked, "an HTTP connection's task failed");
                    }
                }
            }
        }
        tasks.shutdown().await;
    }

    /// Neither async nor generic, so that the task is compiled, and optimised, with this crate instead of its caller.
    fn spawn(&self, tasks: &mut JoinSet<()>, tcp: TcpStream, caller: Caller, crowded: Arc<AtomicBool>) {
        let (tls, router, stall_limit) = (self.tls.clone(), self.router.clone(), self.stall_limit.clone());
        tasks.spawn(async move {
            let stream: Box<dyn Stream> = match tls {
                None => Box::new(tcp),
                Some(tls) => match tokio::time::timeout(HEAD_MAX, tls.accept(tcp)).await {
                    Ok(Ok(stream)) => Box::new(stream),
                    _ => return,
                },
            };
            serve_connection(stream, Some(caller), router, stall_limit, crowded).await;
        });
    }
}

/// Whether the error concerns only the connection that was to be accepted, so that the next one can be accepted at once.
fn is_of_one_connection(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset | io::ErrorKind::Interrupted
    )
}

async fn serve_connection(
    stream: Box<dyn Stream>,
    caller: Option<Caller>,
    router: Router,
    stall_limit: StallLimit,
    crowded: Arc<AtomicBool>,
) {
    let turns = Turns::default();
    let stream = KeepAlive::new(StallLimited::new(stream, stall_limit.limit), turns.clone(), crowded);
    let router = TowerToHyperService::new(router);
    let service = service_fn(|mut request: hyper::Request<_>| {
        turns.next();
        request.extensions_mut().insert(caller);
        let (answering, turns) = (router.call(request), turns.clone());
        async move {
            let answer = answering.await;
            turns.next();
            answer
        }
    });
    let serving = http1::Builder::new()
        // `KeepAlive` sets the time limits for reading.
        .header_read_timeout(None)
        // A client may close its sending side and still wait for the response.
        .half_close(true)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), service);
    if let Err(error) = serving.await {
        if is_unread(&error) {
            tracing::info!(reason = %error, "disconnected an HTTP client that is not reading its response");
            stall_limit.told.iter().for_each(|inside| inside.left_unread());
        }
        tracing::debug!(%error, "an HTTP connection ended early");
    }
}

/// Default limit of concurrent connections, the same as for the RESP listener.
const CONNECTIONS_MAX: usize = 10_000;
/// Bound for concurrent connections where only operators connect.
const OPERATORS_MAX: usize = 256;
/// Default memory for bodies in transit, in both directions together: 16 of the largest.
const BODIES_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Default time limit for a client to read the next MiB of its response.
const STALL_MAX: Duration = Duration::from_secs(60);
/// Bound for the size of a request's head.
const HEAD_BYTES_MAX: usize = 64 * 1024;
/// Pause after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
