//! Serves a request with this region's application.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hyper::header::HeaderValue;
use tokio::time::timeout;

use super::attempts::Pass;
use super::inbound::Inbound;
use super::{Outcome, Proxy, set_cookie};
use crate::body::Body;
use crate::cookies::{Session, TOKEN_BYTES_MAX};
use crate::destination::{CHECK_INTERVAL, Destination, GivesUp, never};
use crate::refusal::Refusal;
use crate::sessions::{Coverage, Sessions, take_token};
use crate::shares::{Share, Shares};
use crate::{Error, SessionMode, Settings, headers};

/// The application in this region.
pub(super) struct Application {
    pub upstreams: Vec<Arc<Destination>>,
    /// A request that arrives with this marker has already been on its way to the application.
    pub loop_marker: HeaderValue,
    region: HeaderValue,
    next_upstream: AtomicUsize,
    sessions: Sessions,
    /// A slow upload occupies a worker of the application.
    uploads: Shares,
    /// So does every other request, until its client has read the response.
    workers: Option<Shares>,
}

impl Application {
    pub(super) fn new(settings: &Settings) -> Result<Application, Error> {
        let header = |text: String| {
            HeaderValue::try_from(&text).map_err(|_| Error::Invalid(format!("{text:?} has a control character")))
        };
        let upstream = |address| Destination::new(address, None, settings.connect_timeout, IDLE_MAX);
        Ok(Application {
            upstreams: settings.upstreams.iter().cloned().map(upstream).collect(),
            loop_marker: header(format!("lightcone-{}", settings.service))?,
            region: header(settings.region.clone())?,
            next_upstream: AtomicUsize::new(0),
            sessions: Sessions::default(),
            uploads: Shares::new(settings.uploads_max),
            workers: settings.workers.map(Shares::new),
        })
    }
}

impl Proxy {
    /// A node's probe tests this region's application, so it is never forwarded, and it passes an open breaker.
    pub(super) async fn serve_probe(&self, inbound: &mut Inbound) -> Outcome {
        inbound.attempts.pass = Pass::All;
        Box::pin(self.send_to_application(inbound, &never)).await
    }

    pub(super) async fn serve_locally(&self, inbound: &mut Inbound, gives_up: GivesUp<'_>) -> Outcome {
        let coverage = self.await_session(&inbound.cookies.session).await;
        if coverage == Coverage::Behind && self.settings.sessions == SessionMode::Strict {
            return Err(Refusal::SessionBehind);
        }
        let worker = match &self.application.workers {
            Some(workers) => Some(Box::pin(self.wait_for_worker(workers, inbound.address, gives_up)).await?),
            None => None,
        };
        let is_lost = coverage != Coverage::Covered;
        if is_lost {
            inbound.outbound.headers.insert(headers::SESSION_LOST, HeaderValue::from_static("1"));
        }
        let outcome = self.send_to_application(inbound, gives_up).await;
        if is_lost {
            inbound.outbound.headers.remove(headers::SESSION_LOST);
        }
        self.outcomes.count(match &outcome {
            Ok(response) => response.status().is_server_error(),
            Err(refusal) => refusal.is_server_failure(),
        });
        let mut response = outcome?;
        if let Body::Download(download) = response.body_mut() {
            download.worker = worker;
        }
        let has_written = headers::take_write_mark(response.headers_mut()) || !inbound.outbound.is_safe;
        // A lost session is replaced even without a new token, or each of the user's requests would wait again.
        if is_lost || has_written && self.settings.sessions != SessionMode::Off {
            let token = take_token(&self.cluster).await.filter(|token| token.len() <= TOKEN_BYTES_MAX);
            self.metrics.sessions_pinned.add(u64::from(has_written && token.is_none()));
            let cookie = self.cookies.session(&self.signer, &self.settings.region, token.as_deref(), inbound.is_https);
            set_cookie(&mut response, cookie);
        }
        if is_lost {
            self.metrics.sessions_lost.add(1);
            response.headers_mut().insert(headers::SESSION_LOST, HeaderValue::from_static("1"));
        }
        self.metrics.local.add(1);
        Ok(response)
    }

    async fn wait_for_worker(&self, workers: &Shares, client: IpAddr, gives_up: GivesUp<'_>) -> Result<Share, Refusal> {
        let (mut granted, mut left) = (workers.request(client), self.settings.response_timeout);
        while !left.is_zero() {
            if let Ok(worker) = timeout(left.min(CHECK_INTERVAL), &mut granted).await {
                return worker.map_err(|_| Refusal::Unavailable);
            }
            if gives_up() {
                return Err(Refusal::Unavailable);
            }
            left = left.saturating_sub(CHECK_INTERVAL);
        }
        Err(Refusal::TooManyRequests)
    }

    async fn await_session(&self, session: &Session) -> Coverage {
        match session {
            _ if self.settings.sessions == SessionMode::Off => Coverage::Covered,
            Session::None => Coverage::Covered,
            Session::Pinned(region) if *region == self.settings.region => Coverage::Covered,
            Session::Pinned(region) if self.cluster.view().map.regions.contains_key(region) => Coverage::Behind,
            Session::Pinned(_) | Session::Invalid => Coverage::Unknown,
            Session::Token(token) => {
                self.application.sessions.wait(&self.cluster, token, self.settings.session_wait).await
            }
        }
    }

    async fn send_to_application(&self, inbound: &mut Inbound, gives_up: GivesUp<'_>) -> Outcome {
        let Application { upstreams, loop_marker, region, next_upstream, uploads, .. } = &self.application;
        if let Some(Body::Upload(upload)) = &mut inbound.outbound.body
            && upload.share.is_none()
        {
            upload.share = Some(uploads.take(inbound.address).ok_or(Refusal::TooManyRequests)?);
        }
        inbound.outbound.headers.append(headers::LOOP, loop_marker.clone());
        inbound.outbound.headers.insert(headers::REGION, region.clone());
        let mut upstreams = Cow::Borrowed(upstreams.as_slice());
        if upstreams.len() > 1 {
            Destination::order(upstreams.to_mut(), next_upstream.fetch_add(1, Ordering::Relaxed));
        }
        match self.send_to_any(&upstreams, &self.settings.region, inbound, gives_up).await {
            // The upstream is a gateway, whose code would be removed below.
            Ok(response) if Refusal::of_response(response.headers()) == Some(Refusal::Loop) => {
                Ok(Refusal::Loop.response())
            }
            Ok(mut response) => {
                headers::remove_reserved(response.headers_mut(), true);
                response.headers_mut().insert(headers::REGION, region.clone());
                Ok(response)
            }
            Err(refusal) => {
                // The request may go to another region next, whose gateway would take the marker for a loop.
                headers::remove_line(&mut inbound.outbound.headers, &headers::LOOP, loop_marker);
                Err(refusal)
            }
        }
    }
}

/// Application servers close idle connections early: Gunicorn after 2 s.
const IDLE_MAX: Duration = Duration::from_secs(1);
