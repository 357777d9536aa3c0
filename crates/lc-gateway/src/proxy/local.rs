//! Serves a request with this region's application.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hyper::header::HeaderValue;

use super::inbound::Inbound;
use super::{Outcome, Proxy, set_cookie};
use crate::cookies::{Session, TOKEN_BYTES_MAX};
use crate::destination::{Destination, Outbound};
use crate::refusal::Refusal;
use crate::sessions::{Coverage, Sessions, take_token};
use crate::{Error, SessionMode, Settings, headers};

/// The application in this region.
pub(super) struct Application {
    pub upstreams: Vec<Arc<Destination>>,
    /// A request that arrives with this marker has already been on its way to the application.
    pub loop_marker: HeaderValue,
    region: HeaderValue,
    next_upstream: AtomicUsize,
    sessions: Sessions,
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
        })
    }
}

impl Proxy {
    /// A node's probe tests this region's application, so it is never forwarded, and it passes an open breaker.
    pub(super) async fn serve_probe(&self, inbound: &mut Inbound) -> Outcome {
        self.send_to_application(&mut inbound.outbound, true).await
    }

    pub(super) async fn serve_locally(&self, inbound: &mut Inbound) -> Outcome {
        let coverage = self.await_session(&inbound.cookies.session).await;
        if coverage == Coverage::Behind && self.settings.sessions == SessionMode::Strict {
            return Err(Refusal::SessionBehind);
        }
        let lost = (coverage != Coverage::Covered).then(|| (headers::SESSION_LOST, HeaderValue::from_static("1")));
        inbound.outbound.headers.extend(lost.clone());
        let outcome = self.send_to_application(&mut inbound.outbound, false).await;
        self.outcomes.count(match &outcome {
            Ok(response) => response.status().is_server_error(),
            Err(refusal) => refusal.is_destination_failure(),
        });
        let mut response = outcome?;
        let has_written = !inbound.outbound.is_safe && self.settings.sessions != SessionMode::Off;
        if has_written || lost.is_some() {
            let token = take_token(&self.cluster).await.filter(|token| token.len() <= TOKEN_BYTES_MAX);
            if has_written || token.is_some() {
                self.metrics.sessions_pinned.add(token.is_none().into());
                let region = &self.settings.region;
                set_cookie(
                    &mut response,
                    self.cookies.session(&self.signer, region, token.as_deref(), inbound.is_https),
                );
            }
        }
        self.metrics.sessions_lost.add(lost.is_some().into());
        response.headers_mut().extend(lost);
        self.metrics.local.add(1);
        Ok(response)
    }

    async fn await_session(&self, session: &Session) -> Coverage {
        match session {
            _ if self.settings.sessions == SessionMode::Off => Coverage::Covered,
            Session::None => Coverage::Covered,
            Session::Pinned(region) if *region == self.settings.region => Coverage::Covered,
            Session::Pinned(_) => Coverage::Behind,
            Session::Invalid => Coverage::Unknown,
            Session::Token(token) => {
                self.application.sessions.wait(&self.cluster, token, self.settings.session_wait).await
            }
        }
    }

    /// Tries the upstreams in rotation.
    async fn send_to_application(&self, outbound: &mut Outbound, is_probe: bool) -> Outcome {
        let Application { upstreams, loop_marker, region, next_upstream, .. } = &self.application;
        outbound.headers.append(headers::LOOP, loop_marker.clone());
        outbound.headers.insert(headers::REGION, region.clone());
        let (first, mut refusal) = (next_upstream.fetch_add(1, Ordering::Relaxed), Refusal::Unavailable);
        let rotation = upstreams.iter().cycle().skip(first % upstreams.len().max(1)).take(upstreams.len());
        for upstream in rotation {
            if !is_probe && !upstream.admits() {
                continue;
            }
            let sent = upstream.send(outbound, self.settings.response_timeout).await;
            upstream.record(sent.as_ref().err());
            match sent {
                // The upstream is a gateway, whose code would be removed below.
                Ok(response) if Refusal::of_response(response.headers()) == Some(Refusal::Loop) => {
                    return Ok(Refusal::Loop.response());
                }
                Ok(mut response) => {
                    headers::remove_reserved(response.headers_mut(), true);
                    response.headers_mut().insert(headers::REGION, region.clone());
                    return Ok(response);
                }
                Err(failure) if outbound.may_retry(failure.refusal) => refusal = failure.refusal,
                Err(failure) => return Err(failure.refusal),
            }
            self.metrics.retries.add(1);
        }
        // The request may go to another region next, whose gateway would take the marker for a loop.
        headers::remove_line(&mut outbound.headers, &headers::LOOP, loop_marker);
        Err(refusal)
    }
}

/// Application servers close idle connections early: Gunicorn after 2 s.
const IDLE_MAX: Duration = Duration::from_secs(1);
