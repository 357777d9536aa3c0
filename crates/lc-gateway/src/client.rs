//! A client's connection, and the life of each of its requests until the last byte of the response.

use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Frame, Incoming, SizeHint};
use hyper::header::HeaderValue;
use hyper::{Request, Response};
use lc_env::Clock;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit};

use crate::access_log::Entry;
use crate::body::Body;
use crate::cookies::LastRead;
use crate::proxy::Proxy;
use crate::refusal::Refusal;
use crate::shares::Share;

/// A client's connection. It counts for the limits for as long as it is open, also as a WebSocket.
pub(crate) struct Client {
    pub proxy: Arc<Proxy>,
    pub address: IpAddr,
    /// The address as text.
    pub address_header: HeaderValue,
    pub is_tls: bool,
    pub cookies: Mutex<LastRead>,
    /// Asks an HTTP/2 connection to close when its requests have ended.
    pub close: Notify,
    activity: Mutex<Activity>,
    /// Dropped before the permit, so that the next connection finds a free place.
    _share: Option<Share>,
    _permit: OwnedSemaphorePermit,
}

struct Activity {
    /// The requests that do not wait for the client to read their response.
    active: u32,
    /// When the client last got a part of a response.
    since: Duration,
}

/// A request, from its head until its response has ended or its client has left.
pub(crate) struct Running {
    pub client: Arc<Client>,
    /// Its place among the running requests.
    pub share: Option<Share>,
    is_active: bool,
    delays_drain: bool,
    entry: Option<Box<Entry>>,
}

/// The body of a response to a client.
pub(crate) struct Reply {
    body: Body,
    running: Running,
}

impl Client {
    /// `None` if this address already has its share of the connections.
    pub(crate) fn admit(
        proxy: Arc<Proxy>,
        address: IpAddr,
        is_tls: bool,
        permit: OwnedSemaphorePermit,
    ) -> Option<Client> {
        let share = match proxy.settings.is_behind_proxy {
            true => None,
            false => Some(proxy.connections.take(address)?),
        };
        Some(Client {
            address,
            address_header: HeaderValue::try_from(address.to_string()).ok()?,
            is_tls,
            cookies: Mutex::default(),
            close: Notify::new(),
            activity: Mutex::new(Activity { active: 0, since: proxy.clock.monotonic() }),
            _share: share,
            _permit: permit,
            proxy,
        })
    }

    /// For how long the client has neither sent a request nor read a response that was ready.
    pub(crate) fn idle_time(&self) -> Duration {
        let activity = self.activity.lock();
        if activity.active > 0 { Duration::ZERO } else { self.proxy.clock.monotonic().saturating_sub(activity.since) }
    }

    /// Responds to one request. Cancelling abandons it, although the application may already have received it.
    pub(crate) async fn handle(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<Reply>, Infallible> {
        let proxy = &self.proxy;
        let mut running = Running::new(self.clone(), &request);
        let response = proxy.respond(request, &mut running).await.unwrap_or_else(|refusal| {
            proxy.metrics.refused[refusal as usize].add(1);
            refusal.response()
        });
        if let Some(entry) = &mut running.entry {
            entry.on_response(&response);
        }
        running.set_active(false);
        Ok(response.map(|body| Reply { body, running }))
    }
}

impl Running {
    fn new(client: Arc<Client>, request: &Request<Incoming>) -> Running {
        let clock = &client.proxy.clock;
        let begin = || Box::new(Entry::new(request, client.address, clock.wall_ms(), clock.monotonic()));
        let entry = client.proxy.access_log.is_some().then(begin);
        let mut running = Running { client, share: None, is_active: false, delays_drain: false, entry };
        running.set_active(true);
        running
    }

    /// Takes a place for the user with this address, who may be behind a proxy.
    pub(crate) fn admit(&mut self, address: IpAddr) -> Result<(), Refusal> {
        if let Some(entry) = &mut self.entry {
            entry.client = address;
        }
        self.share = Some(self.client.proxy.requests.take(address).ok_or(Refusal::TooManyRequests)?);
        Ok(())
    }

    /// Sets whether a drain of this region waits for the request.
    pub(crate) fn set_delays_drain(&mut self, delays: bool) {
        let running = &self.client.proxy.outcomes.running;
        match (std::mem::replace(&mut self.delays_drain, delays), delays) {
            (false, true) => _ = running.fetch_add(1, Ordering::Relaxed),
            (true, false) => _ = running.fetch_sub(1, Ordering::Relaxed),
            _ => {}
        }
    }

    fn set_active(&mut self, is_active: bool) {
        let mut activity = self.client.activity.lock();
        activity.active = activity.active + u32::from(is_active) - u32::from(self.is_active);
        if !is_active {
            activity.since = self.client.proxy.clock.monotonic();
        }
        self.is_active = is_active;
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.is_active {
            self.set_active(false);
        }
        self.set_delays_drain(false);
        if let (Some(entry), Some(log)) = (self.entry.take(), &self.client.proxy.access_log) {
            log.add(*entry, self.client.proxy.clock.monotonic());
        }
    }
}

impl hyper::body::Body for Reply {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let Reply { body, running } = self.get_mut();
        let polled = Pin::new(body).poll_frame(context);
        running.set_active(polled.is_pending());
        match (&mut running.entry, &polled) {
            (Some(entry), Poll::Ready(Some(Ok(frame)))) => entry.bytes += frame.data_ref().map_or(0, Bytes::len) as u64,
            (Some(entry), Poll::Ready(Some(Err(_)))) => entry.error = Some(Refusal::BadResponse.code().to_owned()),
            _ => {}
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
