//! The path of a request.
//!
//! 1. `inbound.rs` checks the request, cleans its headers, and reads its cookies and its key.
//! 2. This file ranks the regions, and tries them in order for as long as a retry is safe.
//! 3. `local.rs` serves it in this region, with read-your-writes. `peers.rs` forwards it to another region's gateway.
//! 4. Both use `attempts.rs`, which has the rules for circuit breakers and retries.

mod attempts;
mod inbound;
mod local;
mod peers;

use std::sync::Arc;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HOST, HeaderValue, LOCATION, SET_COOKIE, USER_AGENT};
use hyper::upgrade::OnUpgrade;
use hyper::{Request, Response, StatusCode, Version};
use hyper_util::rt::TokioIo;
use lc_env::{Clock, RealClock};
use lc_route::{Choice, Health, Probe, Reason, rank};

use self::attempts::Pass;
use self::inbound::Inbound;
use self::local::Application;
use self::peers::Peers;
use crate::access_log::AccessLog;
use crate::body::Body;
use crate::client::{Client, Running};
use crate::cluster::{Cluster, View};
use crate::cookies::{Cookies, Session};
use crate::metrics::{Gauges, Metrics};
use crate::refusal::Refusal;
use crate::reports::Outcomes;
use crate::retry_budget::RetryBudget;
use crate::shares::{Share, Shares};
use crate::signer::Signer;
use crate::{Error, Redirect, Settings, headers};

/// The state that all requests share.
pub(crate) struct Proxy {
    pub settings: Settings,
    pub cluster: Arc<Cluster>,
    pub outcomes: Arc<Outcomes>,
    pub access_log: Option<Arc<AccessLog>>,
    pub connections: Shares,
    pub requests: Shares,
    pub metrics: Metrics,
    pub clock: RealClock,
    signer: Signer,
    cookies: Cookies,
    application: Application,
    peers: Peers,
    retry_budget: RetryBudget,
}

type Outcome = Result<Response<Body>, Refusal>;

impl Proxy {
    pub(crate) fn new(settings: Settings) -> Result<Proxy, Error> {
        Ok(Proxy {
            cluster: Arc::new(Cluster::new(&settings)?),
            signer: Signer::new(&settings.service, &settings.secrets)?,
            cookies: Cookies::new(&settings.service, &settings.cookies),
            application: Application::new(&settings)?,
            access_log: settings.access_log.as_deref().map(AccessLog::open).transpose()?,
            connections: Shares::new(settings.connections_max),
            requests: Shares::new(settings.connections_max),
            retry_budget: RetryBudget::default(),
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
        let has_local_node = self.cluster.view().local_node.is_some();
        let log_lines_dropped = self.access_log.as_ref().map_or(0, |log| log.lines_dropped.get());
        self.metrics.text(Gauges { connections, has_local_node, log_lines_dropped, breakers })
    }

    /// Responds to one request. Cancelling abandons it, although the application may already have received it.
    pub(crate) async fn respond(&self, request: Request<Incoming>, running: &mut Running) -> Outcome {
        let is_http2 = request.version() == Version::HTTP_2;
        let mut inbound = self.receive(request, &running.client)?;
        running.admit(inbound.address)?;
        self.retry_budget.on_request();
        let is_probe = self.is_probe(&inbound);
        running.set_delays_drain(!is_probe);
        // A body that must not pass through this region stays unread until the request is known to be served here.
        if self.redirect_for(&inbound).is_none() {
            inbound.read_ahead(self.settings.response_timeout).await?;
        }
        let view = self.cluster.view();
        let mut response = match is_probe {
            true => self.serve_probe(&mut inbound).await?,
            false => self.route(&mut inbound, &view).await?,
        };
        headers::remove_hop_by_hop(response.headers_mut());
        if headers::is_event_stream(response.headers()) {
            running.set_delays_drain(false);
        }
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            let of_client = inbound.upgrade.ok_or(Refusal::OutcomeUnknown)?;
            let counted = (running.client.clone(), running.share.take());
            tokio::spawn(tunnel(of_client, hyper::upgrade::on(&mut response), counted));
            headers::add_websocket(response.headers_mut());
        } else if view.map.regions.get(&self.settings.region).is_some_and(|own| own.drained) {
            // A client resolves the name again when it reconnects, and so leaves the drained region.
            if is_http2 {
                running.client.close.notify_one();
            } else {
                response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            }
        }
        *response.version_mut() = Version::HTTP_11;
        Ok(response)
    }

    fn is_probe(&self, inbound: &Inbound) -> bool {
        let outbound = &inbound.outbound;
        if !outbound.is_safe || outbound.headers.get(USER_AGENT).is_none_or(|agent| agent != PROBE_AGENT) {
            return false;
        }
        let (view, target) = (self.cluster.view(), outbound.uri.path_and_query().map(|target| target.as_str()));
        let declared = view.map.services.get(&self.settings.service).and_then(|service| service.probe.as_deref());
        matches!(declared.map(str::parse::<Probe>), Some(Ok(Probe::Http { path, .. })) if target == Some(path.as_str()))
    }

    async fn route(&self, inbound: &mut Inbound, view: &View) -> Outcome {
        let (service, here) = (&self.settings.service, self.settings.region.as_str());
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
        let mut choices = rank(&view.map, &request).map_err(|_| Refusal::UnknownService)?.choices;
        let first = choices.first().ok_or(Refusal::ForbiddenRegion)?;
        let redirect = self.redirect_for(inbound);
        match redirect {
            // The sender knows more regions that it can try.
            _ if inbound.is_forwarded && view.local_node.is_none() => return Err(Refusal::Unavailable),
            Some(redirect) if !inbound.is_forwarded => {
                // A request that names this region is not redirected again, even if the gateways' maps differ.
                let host = inbound.outbound.headers.get(HOST).map_or(&[][..], HeaderValue::as_bytes);
                if first.region != here && !redirect.names(here, host) {
                    return self.redirect(redirect, first.region, inbound);
                }
            }
            _ => {}
        }
        if inbound.is_forwarded || redirect.is_some() {
            choices.retain(|choice| choice.region == here);
            if choices.is_empty() {
                return Err(Refusal::ForbiddenRegion);
            }
            inbound.read_ahead(self.settings.response_timeout).await?;
        }
        self.try_in_order(inbound, &choices, view).await
    }

    async fn try_in_order(&self, inbound: &mut Inbound, choices: &[Choice<'_>], view: &View) -> Outcome {
        let mut reported = Refusal::Unavailable;
        for pass in [Pass::Admitted, Pass::Postponed] {
            inbound.attempts.pass = pass;
            for (at, choice) in choices.iter().enumerate() {
                if !inbound.attempts.includes(choice.region) {
                    continue;
                }
                let gives_up = || pass == Pass::Admitted && self.has_failed(choice.region, &choices[at + 1..]);
                let outcome = match choice.region == self.settings.region {
                    true => self.serve_locally(inbound, &gives_up).await,
                    false => Box::pin(self.forward(inbound, choice.region, view, &gives_up)).await,
                };
                match outcome {
                    Ok(mut response) => {
                        set_cookie(&mut response, self.affinity_cookie(inbound, choice));
                        return Ok(response);
                    }
                    Err(refusal) if inbound.outbound.may_retry(refusal) => reported = reported.or_more_telling(refusal),
                    Err(refusal) => return Err(refusal),
                }
            }
        }
        Err(reported)
    }

    /// Whether the service is down in this region now, and one of the alternatives is in a better state.
    fn has_failed(&self, region: &str, alternatives: &[Choice<'_>]) -> bool {
        let view = self.cluster.view();
        // A dead region is worse than a living one whose probes fail.
        let badness = |region: &str| match view.map.regions.get(region) {
            Some(route) if route.health != Health::Down => {
                u8::from(route.health_of(Some(self.settings.service.as_str())).0 == Health::Down)
            }
            _ => 2,
        };
        // An isolated node shows all other regions as down, which says nothing about their gateways.
        !view.map.isolated && alternatives.iter().any(|other| badness(other.region) < badness(region))
    }

    fn affinity_cookie(&self, inbound: &Inbound, served: &Choice<'_>) -> Option<HeaderValue> {
        let current = inbound.cookies.affinity.as_deref();
        // One key's primary or placement says nothing about the user's other requests.
        let is_for_key = served.reason == Reason::Primary || inbound.key.is_some() && current.is_some();
        let lifetime_s = self.settings.affinity.as_secs();
        let was_chosen_elsewhere = inbound.is_forwarded || self.redirect_for(inbound).is_some();
        if lifetime_s == 0 || is_for_key || was_chosen_elsewhere || current == Some(served.region) {
            return None;
        }
        self.cookies.affinity(&self.signer, served.region, (inbound.now_s, lifetime_s), inbound.is_https)
    }

    fn redirect_for(&self, inbound: &Inbound) -> Option<&Redirect> {
        self.settings.redirect.as_ref().filter(|_| !inbound.outbound.is_safe)
    }

    fn redirect(&self, redirect: &Redirect, region: &str, inbound: &Inbound) -> Outcome {
        // A path need not be ASCII.
        let location =
            HeaderValue::from_bytes(format!("{}{}", redirect.origin(region), inbound.outbound.uri).as_bytes());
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
async fn tunnel(of_client: OnUpgrade, of_server: OnUpgrade, _counted: (Arc<Client>, Option<Share>)) {
    if let Ok((client, server)) = tokio::try_join!(of_client, of_server) {
        // An error ends the tunnel as a close does.
        let _ = tokio::io::copy_bidirectional(&mut TokioIo::new(client), &mut TokioIo::new(server)).await;
    }
}

const PROBE_AGENT: &str = "lightcone-probe";
