//! Forwards a request to the gateway of another region.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hyper::Response;
use lc_route::RouteMap;
use parking_lot::Mutex;

use super::inbound::Inbound;
use super::{Outcome, Proxy};
use crate::body::Body;
use crate::cluster::View;
use crate::destination::{Destination, Failure, GivesUp, Outbound};
use crate::refusal::Refusal;
use crate::{Address, headers, hop};

/// The gateways that this one has sent requests to.
#[derive(Default)]
pub(super) struct Peers {
    by_address: Mutex<HashMap<Address, Arc<Destination>>>,
    next: AtomicUsize,
}

impl Peers {
    pub(super) fn all(&self) -> Vec<Arc<Destination>> {
        self.by_address.lock().values().cloned().collect()
    }
}

impl Proxy {
    /// The address of a declared gateway that could only be reached without TLS, which is not allowed.
    pub(crate) fn unprotected_peer(&self, map: &RouteMap) -> Option<Address> {
        let others = map.regions.keys().filter(|region| **region != self.settings.region);
        others.flat_map(|region| self.peer_addresses(map, region)).find(|address| !self.is_protected(address))
    }

    pub(super) async fn forward(
        &self,
        inbound: &mut Inbound,
        region: &str,
        view: &View,
        gives_up: GivesUp<'_>,
    ) -> Outcome {
        let mut peers: Vec<Arc<Destination>> =
            self.peer_addresses(&view.map, region).into_iter().map(|address| self.peer(address, &view.map)).collect();
        Destination::order(&mut peers, self.peers.next.fetch_add(1, Ordering::Relaxed));
        let response = self.send_to_any(&peers, region, inbound, gives_up).await?;
        self.metrics.forwarded.add(1);
        Ok(response)
    }

    pub(super) async fn send_to_peer(
        &self,
        peer: &Arc<Destination>,
        region: &str,
        outbound: &mut Outbound,
        gives_up: GivesUp<'_>,
    ) -> Result<Response<Body>, Failure> {
        if !self.is_protected(&peer.address) {
            return Err(Failure::new(Refusal::Unavailable, "pass --peer-authority or --plaintext-peers"));
        }
        let hop = hop::sign(&self.signer, (&outbound.method, &outbound.uri), region, self.now_s());
        let hop = hop.ok_or_else(|| Failure::new(Refusal::Unavailable, "the region's name is not a valid header"))?;
        outbound.headers.insert(headers::HOP, hop);
        let limit = self.settings.response_timeout + self.settings.session_wait + PEER_ALLOWANCE;
        let sent = peer.send(outbound, limit, gives_up).await;
        outbound.headers.remove(headers::HOP);
        let response = sent?;
        match Refusal::of_response(response.headers()) {
            Some(refusal) => Err(Failure::new(refusal, format!("the gateway responded with {}", refusal.code()))),
            None => Ok(response),
        }
    }

    /// A region's declared gateways, or else the endpoints that its users connect to.
    fn peer_addresses(&self, map: &RouteMap, region: &str) -> Vec<Address> {
        let Some(service) = map.services.get(&self.settings.service) else { return Vec::new() };
        match service.gateways.get(region) {
            Some(declared) => declared.iter().filter_map(|address| address.parse().ok()).collect(),
            // The endpoints of a service that declares none are the database's own.
            None if service.endpoints.is_empty() => Vec::new(),
            None => {
                let endpoints = map.endpoints(Some(&self.settings.service), region).into_iter();
                endpoints.map(|it| Address { host: it.ip().to_string(), port: it.port() }).collect()
            }
        }
    }

    fn is_protected(&self, address: &Address) -> bool {
        self.settings.peer_tls.is_some() || self.settings.allows_plaintext_peers || address.is_loopback()
    }

    fn peer(&self, address: Address, map: &RouteMap) -> Arc<Destination> {
        let mut peers = self.peers.by_address.lock();
        if peers.len() > PEERS_MAX {
            peers.clear();
        }
        let create = |address: &Address| {
            // A gateway that is declared by its IP address has the certificate that users see.
            let service = map.services.get(&self.settings.service);
            let name = address.ip().and_then(|_| service?.dns_name.clone()).unwrap_or_else(|| address.host.clone());
            let tls = self.settings.peer_tls.clone().map(|tls| (tls, name));
            let idle_max = IDLE_MAX.min(self.settings.idle_timeout / 2);
            Destination::new(address.clone(), tls, self.settings.connect_timeout, idle_max)
        };
        peers.entry(address).or_insert_with_key(create).clone()
    }
}

/// Half of a gateway's default idle timeout.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// For the round trip and the other gateway's session token, so that its own timeout comes first.
const PEER_ALLOWANCE: Duration = Duration::from_secs(2);
/// Addresses that are no longer declared are forgotten at this number.
const PEERS_MAX: usize = 1024;
