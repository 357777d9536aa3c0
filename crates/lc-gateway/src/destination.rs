//! One HTTP server that the gateway sends requests to, with its pool of connections and its circuit breaker.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use hyper::body::Body as _;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::{HeaderMap, Method, Request, Response, Uri};
use hyper_util::rt::TokioIo;
use lc_env::{Clock, RealClock};
use lc_net::VisitorTls;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::body::{Body, Progress};
use crate::breaker::Breaker;
use crate::refusal::Refusal;
use crate::socket::Socket;
use crate::{Address, headers};

/// An instance of the application, another gateway, or a node.
pub(crate) struct Destination {
    pub address: Address,
    /// With the name that the certificate must have.
    tls: Option<(VisitorTls, String)>,
    connect_timeout: Duration,
    /// Shorter than the server's own idle timeout, so that a request does not race with the server's close.
    idle_max: Duration,
    /// With the time of their last use, the latest last.
    idle: Mutex<Vec<(SendRequest<Body>, Duration)>>,
    breaker: Mutex<Breaker>,
    /// Whether the last request has failed, so that the log has only the first of a series.
    has_failed: AtomicBool,
    /// The requests that wait for the head of their response.
    waiting: AtomicUsize,
    clock: RealClock,
}

/// Tells whether a request that can be repeated should stop waiting, because it has a better destination now.
pub(crate) type GivesUp<'a> = &'a (dyn Fn() -> bool + Sync);

/// The [`GivesUp`] of a request that has no other destination.
pub(crate) fn never() -> bool {
    false
}

/// Counts a request as waiting until it is dropped.
struct Waiting<'a>(&'a AtomicUsize);

/// A request that may be sent more than once.
pub(crate) struct Outbound {
    pub method: Method,
    pub uri: Uri,
    pub headers: HeaderMap,
    /// `None` once the request cannot be sent again.
    pub body: Option<Body>,
    /// Whether repeating the request does no harm.
    pub is_safe: bool,
}

/// Why a request has no response.
pub(crate) struct Failure {
    pub refusal: Refusal,
    /// For the log.
    pub cause: String,
}

/// A connection that carries a response.
pub(crate) struct Lease {
    sender: SendRequest<Body>,
    destination: Arc<Destination>,
}

impl Outbound {
    /// The one rule for all retries. A timeout is never retried, because that would add load to a slow application.
    pub(crate) fn may_retry(&self, refusal: Refusal) -> bool {
        self.body.is_some() && (refusal.is_undelivered() || self.is_safe && refusal == Refusal::OutcomeUnknown)
    }

    fn request(&mut self) -> Option<Request<Body>> {
        let mut request = Request::new(match &self.body {
            Some(Body::Full(bytes)) => Body::Full(bytes.clone()),
            _ => self.body.take()?,
        });
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = self.uri.clone();
        *request.headers_mut() = self.headers.clone();
        let length = request.body().size_hint().exact();
        headers::set_framing(request.headers_mut(), length);
        Some(request)
    }
}

impl Failure {
    pub(crate) fn new(refusal: Refusal, cause: impl ToString) -> Failure {
        Failure { refusal, cause: cause.to_string() }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Lease {
    pub(crate) fn release(self) {
        let mut idle = self.destination.idle.lock();
        if idle.len() < IDLE_CONNECTIONS_MAX {
            idle.push((self.sender, self.destination.clock.monotonic()));
        }
    }
}

impl Destination {
    pub(crate) fn new(
        address: Address,
        tls: Option<(VisitorTls, String)>,
        connect_timeout: Duration,
        idle_max: Duration,
    ) -> Arc<Destination> {
        let (idle, breaker, clock) = (Mutex::default(), Mutex::default(), RealClock::new());
        let (has_failed, waiting) = (AtomicBool::new(false), AtomicUsize::new(0));
        Arc::new(Destination { address, tls, connect_timeout, idle_max, idle, breaker, has_failed, waiting, clock })
    }

    /// Puts those first for which the fewest requests wait, so that one that hangs is avoided. Equal ones rotate.
    pub(crate) fn order(destinations: &mut [Arc<Destination>], turn: usize) {
        let first = turn % destinations.len().max(1);
        destinations.rotate_left(first);
        destinations.sort_by_cached_key(|it| it.waiting.load(Ordering::Relaxed));
    }

    /// Whether the circuit breaker lets a request pass now.
    pub(crate) fn admits(&self) -> bool {
        let mut breaker = self.breaker.lock();
        !breaker.is_open() || breaker.admit(self.clock.monotonic())
    }

    pub(crate) fn is_open(&self) -> bool {
        self.breaker.lock().is_open()
    }

    /// Reports the outcome of a request. The breaker counts only failures to reach the application, because a single
    /// request can cause any other failure.
    pub(crate) fn record(&self, failure: Option<&Failure>) {
        let mut breaker = self.breaker.lock();
        let was_open = breaker.is_open();
        match failure {
            Some(Failure { refusal: Refusal::Unavailable, .. }) => breaker.on_failure(self.clock.monotonic()),
            _ => breaker.on_success(),
        }
        let is_open = breaker.is_open();
        drop(breaker);
        let has_failed = failure.is_some_and(|it| {
            it.refusal.is_server_failure()
                || matches!(it.refusal, Refusal::BadHop | Refusal::Loop | Refusal::UnknownService)
        });
        let had_failed = self.has_failed.swap(has_failed, Ordering::Relaxed);
        match failure {
            Some(Failure { cause, .. }) if is_open && !was_open => {
                tracing::warn!(address = %self.address, cause, "opened the circuit breaker");
            }
            Some(Failure { cause, .. }) if has_failed && !had_failed => {
                tracing::warn!(address = %self.address, cause, "a request failed");
            }
            _ if was_open && !is_open => tracing::info!(address = %self.address, "closed the circuit breaker"),
            _ => {}
        }
    }

    /// Sends the request and waits for the head of the response. Cancelling closes the connection.
    pub(crate) async fn send(
        self: &Arc<Self>,
        outbound: &mut Outbound,
        limit: Duration,
        gives_up: GivesUp<'_>,
    ) -> Result<Response<Body>, Failure> {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = Waiting(&self.waiting);
        while let Some(mut sender) = self.take_idle() {
            if sender.ready().await.is_err() {
                continue;
            }
            match self.exchange(sender, outbound, limit, gives_up).await {
                // The server may have closed an idle connection, so a new one gets a try.
                Err(failure) if outbound.may_retry(failure.refusal) && !gives_up() => break,
                outcome => return outcome,
            }
        }
        // Boxed, because the state of a TLS handshake would make the future of every request large.
        let connected = timeout(self.connect_timeout, Box::pin(self.connect())).await;
        let connected = connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        let sender =
            connected.map_err(|error| Failure::new(Refusal::Unavailable, format!("cannot connect: {error}")))?;
        self.exchange(sender, outbound, limit, gives_up).await
    }

    fn take_idle(&self) -> Option<SendRequest<Body>> {
        let mut idle = self.idle.lock();
        let (sender, since) = idle.pop()?;
        if self.clock.monotonic().saturating_sub(since) > self.idle_max {
            idle.clear();
            return None;
        }
        Some(sender)
    }

    async fn exchange(
        self: &Arc<Self>,
        mut sender: SendRequest<Body>,
        outbound: &mut Outbound,
        limit: Duration,
        gives_up: GivesUp<'_>,
    ) -> Result<Response<Body>, Failure> {
        let request = outbound.request().ok_or_else(|| Failure::new(Refusal::OutcomeUnknown, "the body was sent"))?;
        let upload = match request.body() {
            Body::Upload(upload) => Some(upload.progress.clone()),
            _ => None,
        };
        let mut pending = pin!(sender.try_send_request(request));
        let mut left = limit;
        let outcome = loop {
            if let Ok(outcome) = timeout(left.min(CHECK_INTERVAL), &mut pending).await {
                break outcome;
            }
            let has_moved = upload.as_ref().is_some_and(|it| it.has_moved.swap(false, Ordering::Relaxed));
            left = if has_moved { limit } else { left.saturating_sub(CHECK_INTERVAL) };
            if outbound.may_retry(Refusal::OutcomeUnknown) && gives_up() {
                return Err(Failure::new(Refusal::OutcomeUnknown, "the region is down"));
            }
            if left.is_zero() {
                return Err(timed_out(upload.as_deref()));
            }
        };
        match outcome {
            Ok(response) if !headers::has_plain_framing(response.headers()) => {
                Err(Failure::new(Refusal::BadResponse, "the response has an unsupported transfer coding"))
            }
            Ok(response) => {
                // A server may respond before an upload has ended, and that connection is not free yet.
                let lease = upload.is_none().then(|| Lease { sender, destination: self.clone() });
                Ok(response.map(|body| Body::download(body, lease)))
            }
            Err(mut error) => Err(match (error.take_message(), error.into_error()) {
                (Some(unsent), error) => {
                    outbound.body = Some(unsent.into_body());
                    Failure::new(Refusal::Unavailable, error)
                }
                (None, error) if error.is_user() && upload.is_some() => Failure::new(Refusal::BadRequest, error),
                (None, error) if error.is_parse() => Failure::new(Refusal::BadResponse, error),
                (None, error) => Failure::new(Refusal::OutcomeUnknown, error),
            }),
        }
    }

    async fn connect(&self) -> io::Result<SendRequest<Body>> {
        let stream = TcpStream::connect((self.address.host.as_str(), self.address.port)).await?;
        stream.set_nodelay(true)?;
        match &self.tls {
            Some((tls, name)) => handshake(tls.connect(name, stream).await?).await,
            None => handshake(Socket::of_server(stream)).await,
        }
    }
}

/// Blames the side that a request has waited for.
fn timed_out(upload: Option<&Progress>) -> Failure {
    match upload.is_some_and(|progress| progress.waits_for_client.load(Ordering::Relaxed)) {
        true => Failure::new(Refusal::BadRequest, "the client stopped sending"),
        false => Failure::new(Refusal::Timeout, "no response in time"),
    }
}

async fn handshake(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> io::Result<SendRequest<Body>> {
    let handshake =
        http1::Builder::new().max_buf_size(BUFFER_BYTES_MAX).max_headers(HEADERS_MAX).handshake(TokioIo::new(stream));
    let (sender, connection) = handshake.await.map_err(io::Error::other)?;
    // The request or its body reports any error of the connection.
    tokio::spawn(connection.with_upgrades());
    Ok(sender)
}

/// The buffer of one direction of a connection, which also limits the head of a message.
pub(crate) const BUFFER_BYTES_MAX: usize = 64 * 1024;
/// Of a response. Browsers keep 180 cookies for a domain.
const HEADERS_MAX: usize = 256;
/// How often a waiting request asks whether to give up.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const IDLE_CONNECTIONS_MAX: usize = 256;
