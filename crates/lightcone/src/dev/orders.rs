//! The messages between `lightcone fault` and a dev world.

use serde::{Deserialize, Serialize};

/// An order to create or remove faults. A region's name stands for all its nodes; `eu-west/2` names one of several.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "order", rename_all = "snake_case", deny_unknown_fields)]
pub enum Order {
    /// Cut two regions or nodes from each other, or one from all others. The nodes of one region stay together.
    Cut {
        /// One region or node.
        a: String,
        /// The other; none: all others.
        b: Option<String>,
    },
    /// Undo cuts, slowness and loss.
    Heal {
        /// One region or node; none: all links.
        a: Option<String>,
        /// The other; none: all others.
        b: Option<String>,
    },
    /// Set the round trip between two regions or nodes.
    Slow {
        /// One region or node.
        a: String,
        /// The other.
        b: String,
        /// Round trip, ms.
        rtt_ms: f64,
    },
    /// Lose datagrams between two regions or nodes, each way.
    Loss {
        /// One region or node.
        a: String,
        /// The other.
        b: String,
        /// The share of lost datagrams, 0 to 100.
        percent: f64,
    },
    /// SIGKILL the processes of a region, or one of them.
    Kill {
        /// The region or node.
        region: String,
    },
    /// Start the processes of a region that do not run, or one of them; the answer comes once the nodes are healthy.
    Start {
        /// The region or node.
        region: String,
    },
}

/// The result of an order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Done {
    /// The result in one sentence.
    pub done: String,
}

/// The current state of a dev world.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct WorldView {
    /// The nodes by region, in the order of the regions.
    pub regions: Vec<RegionView>,
    /// All pairs of nodes.
    pub links: Vec<LinkView>,
}

/// A node's process.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct RegionView {
    /// The region.
    pub region: String,
    /// The node's number within its region, from 1; left out where each region has one node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<u16>,
    /// The node's shard; left out in a cluster without shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
    /// The node's zone; left out likewise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The place from which the region's distances are measured.
    pub place: String,
    /// The node's id.
    pub node_id: u16,
    /// `running`, `killed` or `ended`.
    pub process: String,
    /// The process id while the process runs.
    pub pid: Option<u32>,
    /// Port of the RESP listener.
    pub resp_port: u16,
    /// Port of the HTTP listener.
    pub http_port: u16,
    /// Port of the SQL listener; left out without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sql_port: Option<u16>,
    /// The directory with the node's data, certificates and log.
    pub directory: String,
}

/// A link between two nodes.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct LinkView {
    /// The region at one end.
    pub a: String,
    /// The node's number there; left out where each region has one node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub a_node: Option<u16>,
    /// The region at the other end.
    pub b: String,
    /// The node's number there; left out likewise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub b_node: Option<u16>,
    /// The shard of both nodes; left out in a cluster without shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
    /// The current round trip, ms.
    pub rtt_ms: f64,
    /// The round trip without faults, ms.
    pub usual_rtt_ms: f64,
    /// The round trip of light in fibre over this distance, ms.
    pub floor_ms: f64,
    /// Probability that a datagram is lost, percent.
    pub loss_percent: f64,
    /// Whether the link is cut.
    pub cut: bool,
}

impl RegionView {
    /// The name by which orders call the node.
    pub fn name(&self) -> String {
        node_name(&self.region, self.shard, self.node)
    }
}

impl LinkView {
    /// The names of the nodes at both ends.
    pub fn ends(&self) -> [String; 2] {
        [node_name(&self.a, self.shard, self.a_node), node_name(&self.b, self.shard, self.b_node)]
    }
}

/// A node's name: its region, its shard if there are several, and its number if the shard has several nodes there.
pub fn node_name(region: &str, shard: Option<u16>, number: Option<u16>) -> String {
    let name = shard.map_or_else(|| region.to_owned(), |shard| format!("{region}/s{shard}"));
    number.map_or_else(|| name.clone(), |number| format!("{name}/{number}"))
}
