//! The route map: everything that the routing decision depends on. `GET /v1/routes` serves it as JSON.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};

use lc_policy::{DEFAULT_TABLE, partition_of, table_of, tagged_table_of};
use serde::{Deserialize, Serialize};

use crate::{FULL_WEIGHT, Location, Network, Record, Service, TableRoute};

/// Median round trips in ms, by client network and region.
pub type Latencies = BTreeMap<Network, BTreeMap<String, u32>>;

/// The cluster as one node sees it. Readers ignore fields that they do not know.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RouteMap {
    /// Differs whenever anything but a `lag_ms` or an `rtt_ms` differs. It is a hash, so compare it only for equality.
    pub version: u64,
    /// The version of the catalogue that the map was made from.
    pub catalogue_version: u64,
    /// The region of the node that made the map.
    pub region: String,
    /// True if that node hears no majority of the regions. Regions that it shows as down may then be healthy.
    pub isolated: bool,
    /// All regions, by name.
    pub regions: BTreeMap<String, RegionRoute>,
    /// The declared services, by name.
    pub services: BTreeMap<String, Service>,
    /// All tables, including `default`, by name.
    pub tables: BTreeMap<String, TableRoute>,
    /// The round trips that clients have reported.
    pub latencies: Latencies,
    /// The operator's DNS records, in order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub records: Vec<Record>,
}

/// How fit a region is for traffic, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// The region serves reads and writes, and is up to date.
    #[default]
    Healthy,
    /// The region answers, but it is isolated, lags, or refuses writes.
    Degraded,
    /// An operator is moving traffic away from the region.
    Draining,
    /// The region does not answer.
    Down,
}

/// One region.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct RegionRoute {
    /// Where the region is, if its nodes are configured with a location.
    pub location: Option<Location>,
    /// The region's jurisdictions.
    pub jurisdictions: Vec<String>,
    /// The health of the database in this region.
    pub health: Health,
    /// Why the region is not healthy. Empty if it is.
    pub why: String,
    /// Whether the region is drained, even if it is also down.
    pub drained: bool,
    /// The routing lag: the age of the oldest write that the region may lack, counting only origins that a majority of
    /// regions hears. `None` if it is unknown.
    pub lag_ms: Option<u64>,
    /// The round trip from the node that made the map, while it has a link to this other region.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rtt_ms: Option<u32>,
    /// From 0 to 100. An operator or a canary sets it.
    pub weight: u32,
    /// The region's nodes.
    pub nodes: Vec<NodeRoute>,
    /// The health of each service in this region. A service that is missing here has the region's health.
    pub services: BTreeMap<String, ServiceHealth>,
}

/// One node, and the addresses at which clients reach it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeRoute {
    /// The node's id.
    pub id: u16,
    /// Whether the node is reachable and serves clients.
    pub up: bool,
    /// The Redis listener as `host:port`, once the node has reported it.
    pub resp: Option<String>,
    /// The HTTP listener as `host:port`, once the node has reported it.
    pub http: Option<String>,
    /// The zone of which the node is a name server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dns_zone: Option<String>,
}

/// The health of one service in one region.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceHealth {
    /// Combines the region's health, the service's lag limit and its probes.
    pub health: Health,
    /// Why the service is not healthy here. Empty if it is.
    pub why: String,
    /// The endpoints that fail their probe.
    pub failing: Vec<SocketAddr>,
    /// From 0 to 100. It is lower while traffic returns after failed probes.
    pub weight: u32,
}

impl Default for RegionRoute {
    fn default() -> RegionRoute {
        RegionRoute {
            location: None,
            jurisdictions: Vec::new(),
            health: Health::Healthy,
            why: String::new(),
            drained: false,
            lag_ms: None,
            rtt_ms: None,
            weight: FULL_WEIGHT,
            nodes: Vec::new(),
            services: BTreeMap::new(),
        }
    }
}

impl Default for ServiceHealth {
    fn default() -> ServiceHealth {
        ServiceHealth { health: Health::Healthy, why: String::new(), failing: Vec::new(), weight: FULL_WEIGHT }
    }
}

impl RegionRoute {
    /// The health of a service here, or of the database if `service` is `None`, and the reason for it.
    pub fn health_of(&self, service: Option<&str>) -> (Health, &str) {
        match service.and_then(|service| self.services.get(service)) {
            Some(service) => (service.health, &service.why),
            None => (self.health, &self.why),
        }
    }
}

impl RouteMap {
    /// The name and the description of the table that `key` belongs to.
    pub fn table_of(&self, key: &[u8]) -> Option<(&str, &TableRoute)> {
        let named = |name: &[u8]| self.tables.get_key_value(str::from_utf8(name).ok()?);
        let tagged = || named(tagged_table_of(key)?).filter(|(_, table)| table.hash_tags);
        let partition = partition_of(key).and_then(|name| named(&name));
        let found = partition
            .or_else(|| named(table_of(key)))
            .or_else(tagged)
            .or_else(|| self.tables.get_key_value(DEFAULT_TABLE));
        found.map(|(name, table)| (name.as_str(), table))
    }

    /// The region of the primary of `key`, if the key has one.
    pub fn primary_of(&self, key: &[u8]) -> Option<&str> {
        self.table_of(key)?.1.primary(key)
    }

    /// The addresses to give to clients of a service in a region: the working ones, or all if none works.
    ///
    /// For the database (`None`), and for a service without endpoints, these are the nodes' Redis listeners. Listeners
    /// that are known only by a host name are left out.
    pub fn endpoints(&self, service: Option<&str>, region: &str) -> Vec<SocketAddr> {
        let Some(state) = self.regions.get(region) else { return Vec::new() };
        let declared = service.and_then(|name| self.services.get(name)).filter(|it| !it.endpoints.is_empty());
        let all: Vec<(SocketAddr, bool)> = match declared {
            Some(declared) => {
                let probed = service.and_then(|name| state.services.get(name));
                let works = |address: &SocketAddr| probed.is_none_or(|probed| !probed.failing.contains(address));
                declared.endpoints.get(region).into_iter().flatten().map(|it| (*it, works(it))).collect()
            }
            None => state.nodes.iter().filter_map(|node| Some((node.resp.as_ref()?.parse().ok()?, node.up))).collect(),
        };
        let none_works = all.iter().all(|(_, works)| !works);
        all.into_iter().filter(|(_, works)| *works || none_works).map(|(address, _)| address).collect()
    }

    /// The reported round trips of the smallest network that contains `address`.
    pub(crate) fn latencies_of(&self, address: IpAddr) -> Option<&BTreeMap<String, u32>> {
        (0..=Network::of_client(address).prefix())
            .rev()
            .find_map(|bits| self.latencies.get(&Network::new(address, bits)))
    }
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Health::Healthy => "healthy",
            Health::Degraded => "degraded",
            Health::Draining => "draining",
            Health::Down => "down",
        })
    }
}
