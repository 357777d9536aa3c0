//! Forwards a request to the gateway of another region.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hyper::Response;
use lc_route::{Health, RouteMap};
use parking_lot::Mutex;

use super::inbound::Inbound;
use super::{Outcome, Proxy};
use crate::body::Body;
use crate::cluster::View;
use crate::destination::{Destination, Failure, Outbound};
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

    pub(super) async fn forward(&self, inbound: &mut Inbound, region: &str, view: &View) -> Outcome {
        let mut addresses = self.peer_addresses(&view.map, region);
        let first = self.peers.next.fetch_add(1, Ordering::Relaxed) % addresses.len().max(1);
        addresses.rotate_left(first);
        let (outbound, mut refusal) = (&mut inbound.outbound, Refusal::Unavailable);
        for address in addresses {
            let peer = self.peer(address, &view.map);
            if !peer.admits() {
                continue;
            }
            let hop = hop::sign(&self.signer, (&outbound.method, &outbound.uri), region, self.now_s());
            outbound.headers.insert(headers::HOP, hop.ok_or(Refusal::Unavailable)?);
            // A safe request does not wait for a region that has gone silent. An unsafe one may still succeed there.
            // An isolated node shows all other regions as down, which says nothing about their gateways.
            let has_failed = |view: &View| {
                !view.map.isolated && view.map.regions.get(region).is_none_or(|it| it.health == Health::Down)
            };
            let may_abandon = outbound.is_safe && !has_failed(&self.cluster.view());
            let sent = tokio::select! {
                sent = self.send_to_peer(&peer, outbound) => sent,
                () = self.cluster.wait_for(has_failed), if may_abandon => {
                    Err(Failure::new(Refusal::OutcomeUnknown, "the region is down"))
                }
            };
            outbound.headers.remove(headers::HOP);
            peer.record(sent.as_ref().err());
            match sent {
                Ok(response) => {
                    self.metrics.forwarded.add(1);
                    return Ok(response);
                }
                Err(failure) if outbound.may_retry(failure.refusal) => refusal = failure.refusal,
                Err(failure) => return Err(failure.refusal),
            }
            self.metrics.retries.add(1);
        }
        Err(refusal)
    }

    async fn send_to_peer(&self, peer: &Arc<Destination>, outbound: &mut Outbound) -> Result<Response<Body>, Failure> {
        if !self.is_protected(&peer.address) {
            return Err(Failure::new(Refusal::Unavailable, "pass --peer-authority or --plaintext-peers"));
        }
        let limit = self.settings.response_timeout + self.settings.session_wait + PEER_ALLOWANCE;
        let response = peer.send(outbound, limit).await?;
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
            Destination::new(address.clone(), tls, self.settings.connect_timeout, IDLE_MAX)
        };
        peers.entry(address).or_insert_with_key(create).clone()
    }
}

/// Half of a gateway's idle timeout.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// For the round trip and the other gateway's session token, so that its own timeout comes first.
const PEER_ALLOWANCE: Duration = Duration::from_secs(2);
/// Addresses that are no longer declared are forgotten at this number.
const PEERS_MAX: usize = 1024;
