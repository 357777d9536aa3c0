//! The path of a request.
//!
//! 1. `inbound.rs` checks the request, cleans its headers, and reads its cookies and its key.
//! 2. This file ranks the regions, and tries them in order for as long as a retry is safe.
//! 3. `local.rs` serves it in this region, with read-your-writes. `peers.rs` forwards it to another region's gateway.

mod inbound;
mod local;
mod peers;

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HOST, HeaderValue, LOCATION, SET_COOKIE, USER_AGENT};
use hyper::upgrade::OnUpgrade;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use lc_env::{Clock, RealClock};
use lc_route::{Choice, Reason, rank};
use tokio::sync::OwnedSemaphorePermit;

use self::inbound::Inbound;
use self::local::Application;
use self::peers::Peers;
use crate::body::Body;
use crate::cluster::{Cluster, View};
use crate::cookies::{Cookies, Session};
use crate::metrics::{Gauges, Metrics};
use crate::refusal::Refusal;
use crate::reports::Outcomes;
use crate::signer::Signer;
use crate::{Error, Redirect, Settings, headers};

/// The state that all requests share.
pub(crate) struct Proxy {
    pub settings: Settings,
    pub cluster: Arc<Cluster>,
    pub outcomes: Arc<Outcomes>,
    signer: Signer,
    cookies: Cookies,
    application: Application,
    peers: Peers,
    metrics: Metrics,
    clock: RealClock,
}

/// A client's connection.
pub(crate) struct Client {
    pub address: IpAddr,
    /// The address as text.
    pub address_header: HeaderValue,
    pub is_tls: bool,
    /// Counts the connection for as long as it is open, also as a WebSocket.
    pub _permit: OwnedSemaphorePermit,
}

type Outcome = Result<Response<Body>, Refusal>;

impl Proxy {
    pub(crate) fn new(settings: Settings) -> Result<Proxy, Error> {
        Ok(Proxy {
            cluster: Arc::new(Cluster::new(&settings)?),
            signer: Signer::new(&settings.service, &settings.secrets)?,
            cookies: Cookies::new(&settings.service, settings.cookie_domain.as_deref()),
            application: Application::new(&settings)?,
            outcomes: Arc::default(),
            peers: Peers::default(),
            metrics: Metrics::default(),
            clock: RealClock::new(),
            settings,
        })
    }

    pub(crate) fn metrics(&self, connections: u64) -> String {
        let destinations = self.application.upstreams.iter().cloned().chain(self.peers.all());
        let breakers = destinations.map(|it| (it.address.to_string(), it.is_open())).collect();
        self.metrics.text(Gauges { connections, has_local_node: self.cluster.view().local_node.is_some(), breakers })
    }

    /// Responds to one request. Cancelling abandons it, although the application may already have received it.
    pub(crate) async fn handle(&self, request: Request<Incoming>, client: &Arc<Client>) -> Response<Body> {
        self.respond(request, client).await.unwrap_or_else(|refusal| {
            self.metrics.refused[refusal as usize].add(1);
            refusal.response()
        })
    }

    async fn respond(&self, request: Request<Incoming>, client: &Arc<Client>) -> Outcome {
        let mut inbound = self.receive(request, client).await?;
        let view = self.cluster.view();
        let mut response = self.route(&mut inbound, &view).await?;
        headers::remove_hop_by_hop(response.headers_mut());
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            let of_client = inbound.upgrade.ok_or(Refusal::OutcomeUnknown)?;
            tokio::spawn(tunnel(of_client, hyper::upgrade::on(&mut response), client.clone()));
            headers::add_websocket(response.headers_mut());
        } else if view.map.regions.get(&self.settings.region).is_some_and(|own| own.drained) {
            // A client resolves the name again when it reconnects, and so leaves the drained region.
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        *response.version_mut() = hyper::Version::HTTP_11;
        Ok(response)
    }

    async fn route(&self, inbound: &mut Inbound, view: &View) -> Outcome {
        let (service, here) = (&self.settings.service, self.settings.region.as_str());
        let declared = view.map.services.get(service).ok_or(Refusal::UnknownService)?;
        let target = inbound.outbound.uri.path_and_query().map(|target| target.as_str());
        let is_from_node = || inbound.outbound.headers.get(USER_AGENT).is_some_and(|agent| agent == PROBE_AGENT);
        if target == declared.probe.as_deref() && inbound.outbound.is_safe && is_from_node() {
            return self.serve_probe(inbound).await;
        }
        let pinned = match &inbound.cookies.session {
            Session::Pinned(region) => Some(region.as_str()),
            _ => None,
        };
        let request = lc_route::Request {
            service: Some(service),
            address: Some(inbound.address),
            near: Some(here),
            key: inbound.key.as_deref(),
            write: !inbound.outbound.is_safe,
            affinity: pinned.or(inbound.cookies.affinity.as_deref()),
            ..lc_route::Request::default()
        };
        let choices = rank(&view.map, &request).map_err(|_| Refusal::UnknownService)?.choices;
        let first = choices.first().ok_or(Refusal::ForbiddenRegion)?;
        match self.settings.redirect.as_ref().filter(|_| !inbound.outbound.is_safe) {
            // The sender knows more regions that it can try.
            _ if inbound.is_forwarded && view.local_node.is_none() => return Err(Refusal::Unavailable),
            _ if inbound.is_forwarded => {}
            None => return self.try_in_order(inbound, &choices, view).await,
            Some(redirect) => {
                // A request that names this region is not redirected again, even if the gateways' maps differ.
                let host = inbound.outbound.headers.get(HOST).map_or(&[][..], HeaderValue::as_bytes);
                if first.region != here && !redirect.names(here, host) {
                    return self.redirect(redirect, first.region, inbound);
                }
            }
        }
        match choices.iter().any(|choice| choice.region == here) {
            true => self.serve_locally(inbound).await,
            false => Err(Refusal::ForbiddenRegion),
        }
    }

    async fn try_in_order(&self, inbound: &mut Inbound, choices: &[Choice<'_>], view: &View) -> Outcome {
        let mut reported = Refusal::Unavailable;
        for choice in choices {
            let outcome = match choice.region == self.settings.region {
                true => self.serve_locally(inbound).await,
                false => Box::pin(self.forward(inbound, choice.region, view)).await,
            };
            match outcome {
                Ok(mut response) => {
                    set_cookie(&mut response, self.affinity_cookie(inbound, choice));
                    return Ok(response);
                }
                Err(refusal) if !inbound.outbound.may_retry(refusal) => return Err(refusal),
                // Any other refusal says more about the problem.
                Err(Refusal::Unavailable) => {}
                Err(refusal) => reported = refusal,
            }
        }
        Err(reported)
    }

    fn affinity_cookie(&self, inbound: &Inbound, served: &Choice<'_>) -> Option<HeaderValue> {
        let current = inbound.cookies.affinity.as_deref();
        // One key's primary or placement says nothing about the user's other requests.
        let is_for_key = served.reason == Reason::Primary || inbound.key.is_some() && current.is_some();
        let lifetime_s = self.settings.affinity.as_secs();
        if lifetime_s == 0 || is_for_key || current == Some(served.region) {
            return None;
        }
        self.cookies.affinity(&self.signer, served.region, (inbound.now_s, lifetime_s), inbound.is_https)
    }

    fn redirect(&self, redirect: &Redirect, region: &str, inbound: &Inbound) -> Outcome {
        let location = HeaderValue::try_from(format!("{}{}", redirect.origin(region), inbound.outbound.uri));
        let mut response = Response::new(Body::Full(Bytes::new()));
        *response.status_mut() = StatusCode::TEMPORARY_REDIRECT;
        response.headers_mut().insert(LOCATION, location.map_err(|_| Refusal::BadRequest)?);
        self.metrics.redirected.add(1);
        Ok(response)
    }

    fn now_s(&self) -> u64 {
        self.clock.wall_ms() / 1000
    }
}

/// Adds a cookie beside those of the application.
fn set_cookie(response: &mut Response<Body>, cookie: Option<HeaderValue>) {
    if let Some(cookie) = cookie {
        response.headers_mut().append(SET_COOKIE, cookie);
    }
}

/// Copies the bytes of a WebSocket in both directions until it closes.
async fn tunnel(of_client: OnUpgrade, of_server: OnUpgrade, _client: Arc<Client>) {
    if let Ok((client, server)) = tokio::try_join!(of_client, of_server) {
        // An error ends the tunnel as a close does.
        let _ = tokio::io::copy_bidirectional(&mut TokioIo::new(client), &mut TokioIo::new(server)).await;
    }
}

const PROBE_AGENT: &str = "lightcone-probe";
