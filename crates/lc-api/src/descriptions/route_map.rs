//! The JSON of `lc-route`'s types, which nodes and gateways use directly. Only the descriptions need this copy.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The cluster as one node sees it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RouteMap {
    /// A hash of everything but the lags and the regions' round trips.
    pub version: u64,
    /// The version of the catalogue that the map was made from.
    pub catalogue_version: u64,
    /// The region of this node.
    pub region: String,
    /// Whether this node hears fewer than half of the regions.
    pub isolated: bool,
    /// All regions, by name.
    pub regions: BTreeMap<String, RegionRoute>,
    /// The declared services, by name.
    pub services: BTreeMap<String, Service>,
    /// All tables, by name.
    pub tables: BTreeMap<String, TableRoute>,
    /// The round trips that clients have reported.
    pub latencies: Latencies,
    /// The operator's DNS records.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub records: Vec<DnsRecord>,
}

/// One region in the route map.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RegionRoute {
    /// Its location, if it is configured.
    pub location: Option<Location>,
    /// Its jurisdictions.
    pub jurisdictions: Vec<String>,
    /// `healthy`, `degraded`, `draining` or `down`.
    pub health: String,
    /// Why the region is not healthy; empty if it is.
    pub why: String,
    /// Whether the region is drained, even if it is also down.
    pub drained: bool,
    /// The age of the oldest write that the region may lack; null if unknown.
    pub lag_ms: Option<u64>,
    /// The round trip from this node, while it has a link to this other region.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rtt_ms: Option<u32>,
    /// From 0 to 100.
    pub weight: u32,
    /// The region's nodes.
    pub nodes: Vec<NodeRoute>,
    /// The health of the services that run in the region.
    pub services: BTreeMap<String, ServiceHealth>,
}

/// A point on Earth.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Location {
    /// Degrees north.
    pub latitude: f64,
    /// Degrees east.
    pub longitude: f64,
}

/// One node, and the addresses at which clients reach it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeRoute {
    /// The node's id.
    pub id: u16,
    /// Whether the node is reachable and serves clients.
    pub up: bool,
    /// The Redis listener as `HOST:PORT`, once the node has reported it.
    pub resp: Option<String>,
    /// The HTTP listener as `HOST:PORT`, once the node has reported it.
    pub http: Option<String>,
    /// The zone of which the node is a name server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dns_zone: Option<String>,
}

/// The health of one service in one region.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServiceHealth {
    /// `healthy`, `degraded`, `draining` or `down`.
    pub health: String,
    /// Why the service is not healthy here; empty if it is.
    pub why: String,
    /// The endpoints that fail their probe.
    pub failing: Vec<String>,
    /// From 0 to 100. It is lower while traffic returns after failed probes.
    pub weight: u32,
}

/// The placement and the primaries of one table.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TableRoute {
    /// The regions that hold the table; null if it is placed everywhere.
    pub regions: Option<Vec<String>>,
    /// As in the `writers` dial.
    pub writers: String,
    /// For each home, the region that has its primary now.
    pub primaries: BTreeMap<String, String>,
    /// Whether keys such as `{table}:1` belong to the table.
    pub hash_tags: bool,
}

/// The response of `GET /v1/services`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Services {
    /// The declared services, by name.
    pub services: BTreeMap<String, Service>,
}

/// The declaration of a service.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Service {
    /// The name that the DNS server answers for.
    pub dns_name: Option<String>,
    /// How regions of equal health are ordered.
    #[cfg_attr(test, schemars(extend("enum" = ["nearest", "latency", "weighted", "failover"])))]
    pub policy: String,
    /// The addresses (`IP:PORT`) that users connect to, by region.
    pub endpoints: BTreeMap<String, Vec<String>>,
    /// The addresses (`HOST:PORT`) at which gateways reach each other, by region.
    pub gateways: BTreeMap<String, Vec<String>>,
    /// The order of the `failover` policy.
    pub order: Vec<String>,
    /// Weights from 0 to 100, by region.
    pub weights: BTreeMap<String, u32>,
    /// The regions and jurisdictions that may serve users. Empty means all.
    pub within: Vec<String>,
    /// Clients that go to a fixed region while it is healthy.
    pub rules: Vec<Rule>,
    /// For a region, the percentages of its clients that other regions take when it fails.
    pub lost_to: BTreeMap<String, BTreeMap<String, u32>>,
    /// `/PATH`, `:PORT/PATH`, `https://HOST/PATH`, `http://HOST/PATH` or `tcp`.
    pub probe: Option<String>,
    /// A region whose routing lag is greater is degraded.
    pub lag_ms_max: u64,
    /// The TTL of DNS answers.
    pub ttl_s: u32,
}

/// Sends some clients to one region.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Rule {
    /// A country code or a network.
    pub from: String,
    /// Their region.
    pub region: String,
}

/// Median round trips in ms, by client network and region.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Latencies(pub BTreeMap<String, BTreeMap<String, u32>>);

/// The operator's DNS records.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DnsRecords {
    /// The records, in order.
    pub records: Vec<DnsRecord>,
}

/// One value of a name.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DnsRecord {
    /// The full name.
    pub name: String,
    /// The record's type.
    #[serde(rename = "type")]
    #[cfg_attr(test, schemars(extend("enum" = ["TXT", "CAA", "MX", "CNAME"])))]
    pub kind: String,
    /// As in a zone file, but without quotes.
    pub value: String,
    /// Default: 300.
    #[serde(default)]
    #[cfg_attr(test, schemars(range(min = 1, max = 86400)))]
    pub ttl_s: u32,
    /// When a challenge is removed. Only in responses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_ms: Option<u64>,
}
