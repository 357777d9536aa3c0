//! Checks a request, and prepares it for its destinations.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::header::{HOST, TRAILER};
use hyper::upgrade::OnUpgrade;
use hyper::{Method, Request, Uri, Version};

use super::Proxy;
use super::attempts::Attempts;
use crate::body::Body;
use crate::client::Client;
use crate::cookies::Presented;
use crate::destination::Outbound;
use crate::refusal::Refusal;
use crate::{headers, hop};

/// An accepted request.
pub(super) struct Inbound {
    pub outbound: Outbound,
    pub attempts: Attempts,
    /// Whether another gateway has forwarded it.
    pub is_forwarded: bool,
    /// The user's address.
    pub address: IpAddr,
    /// Whether the user's connection has TLS.
    pub is_https: bool,
    pub cookies: Arc<Presented>,
    pub key: Option<Vec<u8>>,
    /// The client's side of a WebSocket.
    pub upgrade: Option<OnUpgrade>,
    /// The time of arrival, in Unix seconds.
    pub now_s: u64,
}

impl Inbound {
    /// Reads the start of the body, unless trailers follow it: a body in memory has none.
    pub(super) async fn read_ahead(&mut self, pause_max: Duration) -> Result<(), Refusal> {
        let Some(body) = &mut self.outbound.body else { return Ok(()) };
        if matches!(body, Body::Upload(_)) && !self.outbound.headers.contains_key(TRAILER) {
            Box::pin(body.read_ahead(pause_max)).await?;
        }
        Ok(())
    }
}

impl Proxy {
    pub(super) fn receive(&self, mut request: Request<Incoming>, client: &Client) -> Result<Inbound, Refusal> {
        let upgrade = headers::is_websocket(request.headers()).then(|| hyper::upgrade::on(&mut request));
        let (head, body) = request.into_parts();
        let (method, mut headers, now_s) = (head.method, head.headers, self.now_s());
        // The host of an absolute URL never selects a destination.
        let target = head.uri.path_and_query().filter(|it| it.path().starts_with('/') && method != Method::CONNECT);
        let uri = Uri::from(target.ok_or(Refusal::BadRequest)?.clone());
        let host = headers::host(&headers, &head.uri, head.version).ok_or(Refusal::BadRequest)?;
        if !headers::has_plain_framing(&headers) {
            return Err(Refusal::BadRequest);
        }
        if headers::has_item(&headers, &headers::LOOP, self.application.loop_marker.as_bytes()) {
            return Err(Refusal::Loop);
        }
        let hop = headers.remove(headers::HOP);
        if let Some(hop) = &hop {
            hop::verify(&self.signer, hop, (&method, &uri), &self.settings.region, now_s)?;
        }
        headers::remove_hop_by_hop(&mut headers);
        let trusts_forwarded = hop.is_some() || self.settings.is_behind_proxy;
        headers::remove_reserved(&mut headers, trusts_forwarded);
        let address = trusts_forwarded.then(|| headers::forwarded_for(&headers, self.settings.proxy_addresses));
        let address = address.flatten().unwrap_or(client.address);
        headers::add_forwarded(&mut headers, &client.address_header, client.is_tls);
        headers::add_via(&mut headers, head.version);
        headers.insert(HOST, host);
        if head.version == Version::HTTP_2 {
            headers::join_cookies(&mut headers);
        }
        if upgrade.is_some() {
            headers::add_websocket(&mut headers);
        }
        let cookies = self.cookies.read(&self.signer, &headers, now_s, &mut client.cookies.lock());
        self.metrics.invalid_cookies.add(cookies.invalid);
        let key = self.settings.keys.iter().find_map(|template| template.key(&uri, &headers));
        let (is_safe, is_https) = (method.is_safe(), headers::is_https(&headers));
        let outbound = Outbound { method, uri, headers, body: Some(Body::upload(body)), is_safe };
        let (attempts, is_forwarded) = (Attempts::default(), hop.is_some());
        Ok(Inbound { outbound, attempts, is_forwarded, address, is_https, cookies, key, upgrade, now_s })
    }
}
