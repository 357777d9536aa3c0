//! Checks a request, and prepares it for its destinations.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body as _, Incoming};
use hyper::header::{HOST, HeaderValue};
use hyper::upgrade::OnUpgrade;
use hyper::{Method, Request, Uri};

use super::{Client, Proxy};
use crate::body::Body;
use crate::cookies::Presented;
use crate::destination::Outbound;
use crate::refusal::Refusal;
use crate::{headers, hop};

/// An accepted request.
pub(super) struct Inbound {
    pub outbound: Outbound,
    /// Whether another gateway has forwarded it.
    pub is_forwarded: bool,
    /// The user's address.
    pub address: IpAddr,
    /// Whether the user's connection has TLS.
    pub is_https: bool,
    pub cookies: Presented,
    pub key: Option<Vec<u8>>,
    /// The client's side of a WebSocket.
    pub upgrade: Option<OnUpgrade>,
    /// The time of arrival, in Unix seconds.
    pub now_s: u64,
}

impl Proxy {
    pub(super) async fn receive(&self, mut request: Request<Incoming>, client: &Client) -> Result<Inbound, Refusal> {
        let upgrade = headers::is_websocket(request.headers()).then(|| hyper::upgrade::on(&mut request));
        let (head, body) = request.into_parts();
        let (method, mut headers, now_s) = (head.method, head.headers, self.now_s());
        // The host of an absolute URL never selects a destination.
        let target = head.uri.path_and_query().filter(|it| it.path().starts_with('/') && method != Method::CONNECT);
        let uri = Uri::from(target.ok_or(Refusal::BadRequest)?.clone());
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
        let address = trusts_forwarded.then(|| headers::forwarded_for(&headers)).flatten().unwrap_or(client.address);
        headers::add_forwarded(&mut headers, &client.address_header, client.is_tls);
        match head.uri.authority().and_then(|it| HeaderValue::from_str(it.as_str().rsplit('@').next()?).ok()) {
            Some(host) => drop(headers.insert(HOST, host)),
            // HTTP/1.0 does not require the header, but the destination gets HTTP/1.1.
            None => _ = headers.entry(HOST).or_insert(HeaderValue::from_static("localhost")),
        }
        if upgrade.is_some() {
            headers::add_websocket(&mut headers);
        }
        let cookies = self.cookies.read(&self.signer, &headers, now_s);
        self.metrics.invalid_cookies.add(cookies.invalid);
        let key = self.settings.keys.iter().find_map(|template| template.key(&uri, &headers));
        let (is_safe, is_https) = (method.is_safe(), headers::is_https(&headers));
        // A body that must not pass through this region stays unread until the request is known to be served here.
        let may_buffer = is_safe || self.settings.redirect.is_none();
        let body = Some(read_body(body, may_buffer, self.settings.response_timeout).await?);
        let outbound = Outbound { method, uri, headers, body, is_safe };
        Ok(Inbound { outbound, is_forwarded: hop.is_some(), address, is_https, cookies, key, upgrade, now_s })
    }
}

/// Keeps a small body in memory, so that a request which another gateway refuses can go to the next region.
async fn read_body(body: Incoming, may_buffer: bool, limit: Duration) -> Result<Body, Refusal> {
    match body.size_hint().exact() {
        Some(0) => Ok(Body::Full(Bytes::new())),
        Some(1..=BUFFERED_BYTES_MAX) if may_buffer => {
            let collected = tokio::time::timeout(limit, body.collect()).await.ok().and_then(Result::ok);
            Ok(Body::Full(collected.ok_or(Refusal::BadRequest)?.to_bytes()))
        }
        _ => Ok(Body::Upload(body, Arc::default())),
    }
}

const BUFFERED_BYTES_MAX: u64 = 64 * 1024;
