//! Starts a gateway, and accepts its connections.

use std::convert::Infallible;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use lc_net::PublicTls;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::body::Body;
use crate::client::Client;
use crate::proxy::Proxy;
use crate::{Error, Settings, connection};

/// A gateway that has its route map.
pub struct Gateway {
    pub(crate) proxy: Arc<Proxy>,
    permits: Arc<Semaphore>,
    /// Dropped with the gateway, which ends the tasks.
    pub(crate) background: JoinSet<()>,
}

impl Gateway {
    /// Fetches the route map, and checks the settings against it. Safe to cancel.
    ///
    /// # Errors
    /// A setting is invalid, the cluster lacks the service or the region, or no node responds.
    pub async fn start(settings: Settings) -> Result<Gateway, Error> {
        let permits = Arc::new(Semaphore::new(settings.connections_max as usize));
        let (proxy, mut background) = (Arc::new(Proxy::new(settings)?), JoinSet::new());
        for node in 0..proxy.settings.nodes.len() {
            background.spawn(proxy.cluster.clone().follow(node));
        }
        background.spawn(proxy.outcomes.clone().report(proxy.cluster.clone(), proxy.settings.region.clone()));
        if let Some(log) = &proxy.access_log {
            background.spawn(log.clone().run());
        }
        let gateway = Gateway { proxy, permits, background };
        // A service that was just declared takes a moment to reach this region.
        for _ in 0..START_ATTEMPTS {
            if gateway.proxy.cluster.has_polled_all() && gateway.check().is_ok() {
                break;
            }
            sleep(START_PAUSE).await;
        }
        gateway.check()?;
        for failure in gateway.proxy.cluster.failures() {
            tracing::warn!(failure, "a node does not respond");
        }
        Ok(gateway)
    }

    fn check(&self) -> Result<(), Error> {
        let (Settings { service, region, .. }, view) = (&self.proxy.settings, self.proxy.cluster.view());
        let failures = self.proxy.cluster.failures();
        if view.map.regions.is_empty() {
            let text = format!("no node sent a route map; check --at and --token-file\n{}", failures.join("\n"));
            return Err(Error::Unreachable(text));
        }
        let problem = if !view.map.regions.contains_key(region) {
            let regions: Vec<&str> = view.map.regions.keys().map(String::as_str).collect();
            format!("--region {region}: the cluster has no such region; its regions are {}", regions.join(", "))
        } else if !view.map.services.contains_key(service) {
            format!("--service {service}: no such service; declare it with `lightcone route create {service}`")
        } else if view.local_node.is_none() && failures.is_empty() {
            format!("--at names no node of {region}; add the URL of a node in this region")
        } else if let Some(peer) = self.proxy.unprotected_peer(&view.map) {
            format!(
                "requests to the gateway at {peer} would not be encrypted; pass --peer-authority FILE, or \
                 --plaintext-peers in a private network"
            )
        } else {
            return Ok(());
        };
        Err(Error::Invalid(problem))
    }

    /// Serves `GET /metrics` on this listener for as long as the gateway exists.
    pub fn serve_metrics(&mut self, listener: TcpListener) {
        let (proxy, permits) = (self.proxy.clone(), self.permits.clone());
        self.background.spawn(async move {
            let respond = |request: Request<_>| {
                let connections = u64::from(proxy.settings.connections_max) - permits.available_permits() as u64;
                let mut response = Response::new(Body::Full(proxy.metrics(connections).into()));
                response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4"));
                if request.uri().path() != "/metrics" {
                    response = Response::new(Body::Full("The metrics are at /metrics.\n".into()));
                    *response.status_mut() = StatusCode::NOT_FOUND;
                }
                std::future::ready(Ok::<_, Infallible>(response))
            };
            // One scrape at a time is enough, and needs no further limit.
            loop {
                let stream = TokioIo::new(accept(&listener).await.0);
                let scrape = http1::Builder::new().keep_alive(false).serve_connection(stream, service_fn(respond));
                let _ = timeout(SCRAPE_MAX, scrape).await;
            }
        });
    }

    /// Serves until `stop` resolves, and then lets running requests finish. Cancelling stops only the listener.
    pub async fn serve(self, listener: TcpListener, tls: Option<PublicTls>, stop: impl Future<Output = ()>) {
        let (stopping, mut stop) = (watch::Sender::new(()), pin!(stop));
        loop {
            // At the limit, new connections wait in the listener's backlog.
            let next = async { (accept(&listener).await, self.permits.clone().acquire_owned().await) };
            let ((stream, address), permit) = tokio::select! {
                next = next => next,
                () = &mut stop => break,
            };
            let Ok(permit) = permit else { break };
            if let Some(client) = self.admit(address.ip().to_canonical(), tls.is_some(), permit) {
                connection::spawn(client, stream, tls.clone(), stopping.subscribe());
            }
        }
        drop(listener);
        stopping.send_replace(());
        if timeout(STOP_MAX, self.permits.acquire_many(self.proxy.settings.connections_max)).await.is_err() {
            tracing::warn!("closing connections that are still in use");
        }
        if let Some(log) = self.proxy.access_log.clone() {
            let _ = timeout(STOP_MAX, log.flush()).await;
        }
    }

    fn admit(&self, address: IpAddr, is_tls: bool, permit: OwnedSemaphorePermit) -> Option<Client> {
        let client = Client::admit(self.proxy.clone(), address, is_tls, permit);
        self.proxy.metrics.connections_refused.add(client.is_none().into());
        client
    }
}

pub(crate) async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                // Without the option, the connection is only slower.
                let _ = stream.set_nodelay(true);
                return (stream, address);
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep(ACCEPT_RETRY).await;
            }
        }
    }
}

/// Three seconds in all.
const START_ATTEMPTS: usize = 60;
const START_PAUSE: Duration = Duration::from_millis(50);
const STOP_MAX: Duration = Duration::from_secs(10);
const SCRAPE_MAX: Duration = Duration::from_secs(2);
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
