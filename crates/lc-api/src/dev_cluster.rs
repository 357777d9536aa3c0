//! The nodes and links of a dev cluster, and the emulation of distance.

use serde::{Deserialize, Serialize};

use crate::values::Object;

/// The current state of a dev cluster.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct World {
    /// The nodes, in the order of their regions.
    pub regions: Vec<WorldNode>,
    /// All pairs of nodes.
    pub links: Vec<WorldLink>,
}

/// A node's process.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WorldNode {
    /// The region.
    pub region: String,
    /// The node's number within its region, from 1; absent where each region has one node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<u16>,
    /// The node's shard; absent in a cluster without shards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
    /// The node's zone, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The place from which the region's distances are measured.
    pub place: String,
    /// The node's id.
    pub node_id: u16,
    /// The state of the process.
    #[cfg_attr(test, schemars(extend("enum" = ["running", "killed", "ended"])))]
    pub process: String,
    /// The process id while the process runs.
    pub pid: Option<u32>,
    /// The port of the RESP listener.
    pub resp_port: u16,
    /// The port of the HTTP listener.
    pub http_port: u16,
    /// The port of the SQL listener, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sql_port: Option<u16>,
    /// The directory with the node's data, certificates and log.
    pub directory: String,
}

/// A link between two nodes.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WorldLink {
    /// The region at one end.
    pub a: String,
    /// The node's number there; absent where each region has one node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub a_node: Option<u16>,
    /// The region at the other end.
    pub b: String,
    /// The node's number there; absent likewise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub b_node: Option<u16>,
    /// The shard of both nodes; absent in a cluster without shards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
    /// The current round trip.
    pub rtt_ms: f64,
    /// The round trip without faults.
    pub usual_rtt_ms: f64,
    /// The round trip of light in fibre over this distance.
    pub floor_ms: f64,
    /// The probability that a datagram is lost.
    pub loss_percent: f64,
    /// Whether the link is cut.
    pub cut: bool,
}

/// An order to create or remove faults, such as `{"order": "cut", "a": "eu-west"}`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WorldOrder(pub Object);

/// The result of an order.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WorldDone {
    /// The result in one sentence.
    pub done: String,
}

/// The body of `POST /emulation`. Each link's properties replace its previous ones.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Emulation {
    /// One item for each listed peer; other peers keep their properties.
    pub links: Vec<LinkEmulation>,
}

/// The emulated properties of the path from this node to one peer.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LinkEmulation {
    /// The peer's node id.
    pub peer: u16,
    /// The delay that is added to each datagram.
    #[serde(default)]
    #[cfg_attr(test, schemars(range(min = 0, max = 60000)))]
    pub one_way_ms: f64,
    /// The upper bound of an additional random delay.
    #[serde(default)]
    #[cfg_attr(test, schemars(range(min = 0, max = 60000)))]
    pub jitter_ms: f64,
    /// The probability that a datagram is lost.
    #[serde(default)]
    #[cfg_attr(test, schemars(range(min = 0, max = 100)))]
    pub loss_percent: f64,
    /// The line's bandwidth; null if it is unlimited.
    #[cfg_attr(test, schemars(range(min = 1000)))]
    pub bandwidth_bytes_per_s: Option<u64>,
    /// Whether nothing gets through.
    #[serde(default)]
    pub cut: bool,
}
