//! The gateways and edges that use this node.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use lc_api::proxies::{Edge, Gateway, Introduction, Proxies, parse_edge_name};

use super::Client;
use crate::Node;

impl Node {
    /// Records a gateway's poll of the route map. Only the nodes of its own region list a gateway, because other
    /// regions may see it under another address.
    pub fn note_gateway(&self, gateway: Introduction, host: IpAddr) {
        if gateway.region == self.config.region {
            self.clients.gateways.lock().note(self.now(), gateway, host);
        }
    }

    /// The gateways and edges of this node.
    pub fn proxies(&self) -> Proxies {
        let gateways = self.clients.gateways.lock().list(self.now());
        let edges = self.clients.all().iter().filter_map(|client| self.as_edge(client)).take(LISTED_MAX).collect();
        Proxies { gateways, edges, silent_nodes: Vec::new() }
    }

    fn as_edge(&self, client: &Client) -> Option<Edge> {
        let described = client.described.lock();
        let (version, listen) = parse_edge_name(described.strip_prefix("name=")?.split(' ').next()?)?;
        Some(Edge {
            host: client.address().parse::<SocketAddr>().ok()?.ip().to_canonical().to_string(),
            listen: listen.to_string(),
            since_ms: client.since_ms,
            node: self.config.node_id,
            region: self.config.region.clone(),
            version: version.to_owned(),
        })
    }
}

/// The last poll of each gateway, by its host and its listener.
#[derive(Default)]
pub(super) struct Gateways(BTreeMap<(IpAddr, SocketAddr), (Duration, Introduction)>);

impl Gateways {
    fn note(&mut self, now: Duration, gateway: Introduction, host: IpAddr) {
        self.0.insert((host.to_canonical(), gateway.listen), (now, gateway));
        if self.0.len() > LISTED_MAX
            && let Some(oldest) = self.0.iter().min_by_key(|(_, (at, _))| *at).map(|(key, _)| *key)
        {
            self.0.remove(&oldest);
        }
    }

    fn list(&self, now: Duration) -> Vec<Gateway> {
        let recent = self.0.iter().filter(|(_, (at, _))| now.saturating_sub(*at) < LISTED_FOR);
        let listed = recent.map(|((host, listen), (at, gateway))| Gateway {
            service: gateway.service.clone(),
            region: gateway.region.clone(),
            host: host.to_string(),
            listen: listen.to_string(),
            seen_ms_ago: now.saturating_sub(*at).as_millis() as u64,
            version: gateway.version.clone(),
        });
        listed.collect()
    }
}

/// Of each kind. An introduction has at most 256 bytes, so a list stays below 100 kB.
const LISTED_MAX: usize = 250;
/// A gateway that has stopped stays in the list for this long, so that an operator can see that it is missing.
const LISTED_FOR: Duration = Duration::from_secs(600);

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr, SocketAddr};
    use std::time::Duration;

    use lc_api::proxies::Introduction;

    use super::{Gateways, LISTED_FOR, LISTED_MAX};

    const HOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    fn gateway(port: u16) -> Introduction {
        let listen = SocketAddr::new(HOST, port);
        Introduction { version: "1".to_owned(), listen, service: "shop".to_owned(), region: "oslo".to_owned() }
    }

    #[test]
    fn a_gateway_is_listed_once_until_it_has_been_silent_for_long() {
        let (mut gateways, second) = (Gateways::default(), Duration::from_secs(1));
        gateways.note(Duration::ZERO, gateway(80), HOST);
        gateways.note(second, gateway(80), HOST);
        let ages: Vec<u64> = gateways.list(second * 3).iter().map(|it| it.seen_ms_ago).collect();
        assert_eq!(ages, [2000]);
        assert!(gateways.list(second + LISTED_FOR).is_empty());
    }

    #[test]
    fn a_full_list_drops_the_gateway_that_has_been_silent_longest() {
        let mut gateways = Gateways::default();
        for port in 0..=LISTED_MAX as u16 {
            gateways.note(Duration::from_millis(port.into()), gateway(port), HOST);
        }
        let listed = gateways.list(Duration::from_secs(1));
        assert_eq!((listed.len(), listed[0].listen.as_str()), (LISTED_MAX, "127.0.0.1:1"));
    }
}
