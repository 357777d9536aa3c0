//! `/v1/overview` and `/v1/figures`: the whole cluster at a glance, and its recent history.

use serde::{Deserialize, Serialize};

use crate::alarms::Alarm;

/// The cluster, as far as one node knows it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Overview {
    /// The cluster's name.
    pub cluster: String,
    /// The region of this node.
    pub region: String,
    /// The id of this node.
    pub node: u16,
    /// Its release.
    pub version: String,
    /// Its time, Unix ms.
    pub now_ms: u64,
    /// Whether this is a dev cluster, in which links can be partitioned and nodes killed.
    pub dev_world: bool,
    /// The number of keys on this node.
    pub keys: u64,
    /// The number of its clients.
    pub clients: usize,
    /// The caller's permissions.
    #[cfg_attr(test, schemars(extend("enum" = ["full", "read"])))]
    pub access: String,
    /// The regions that have active nodes.
    pub regions: Vec<SeenRegion>,
    /// Every link, from each of its ends.
    pub links: Vec<Link>,
    /// The rates of this node.
    pub rates: Rates,
    /// The active alarms, the most severe first.
    pub alarms: Vec<Alarm>,
}

/// A region, as one node sees it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SeenRegion {
    /// Its name.
    pub name: String,
    /// Degrees north, if they are known.
    pub latitude: Option<f64>,
    /// Degrees east, if they are known.
    pub longitude: Option<f64>,
    /// Its jurisdictions, sorted.
    #[serde(default)]
    pub jurisdictions: Vec<String>,
    /// `active` or `never started`.
    pub state: String,
    /// Whether one of its nodes is reachable.
    pub reachable: bool,
    /// Its active nodes.
    pub nodes: Vec<SeenNode>,
}

/// A node, as another node sees it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SeenNode {
    /// Its id.
    pub node: u16,
    /// Its zone; null while it is not known.
    pub zone: Option<String>,
    /// Whether it is reachable.
    pub reachable: bool,
    /// Whether it accepts writes; null if unknown.
    pub takes_writes: Option<bool>,
    /// Its problem; empty if it has none.
    pub trouble: String,
    /// The age of its last report; null if there was none.
    pub reported_ms_ago: Option<u64>,
    /// Its use of the machine; absent while it is unreachable, and for nodes of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,
}

/// What a node uses of its machine. A value is null if it is unknown.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Resources {
    /// Processor time in the last seconds, in percent of one core.
    pub processor_percent: Option<u64>,
    /// Resident memory.
    pub memory_bytes: Option<u64>,
    /// The memory of its machine or container.
    pub machine_memory_bytes: Option<u64>,
    /// Its records and its journal.
    pub disk_bytes: u64,
    /// Free space where its data directory is.
    pub disk_free_bytes: Option<u64>,
}

/// A link from one node to another, as measured by the first node.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Link {
    /// The first node's region.
    pub from: String,
    /// The other node's region.
    pub to: String,
    /// The first node's id.
    pub from_node: u16,
    /// The other node's id.
    pub to_node: u16,
    /// Whether the first node hears the other.
    pub up: bool,
    /// The measured round trip.
    pub rtt_ms: Option<f64>,
    /// The round trip of light in fibre.
    pub floor_ms: Option<f64>,
    /// The maximum age of the other node's writes that the first node lacks.
    pub lag_ms: Option<u64>,
    /// The first node's writes that the other has not confirmed.
    pub unconfirmed: u64,
    /// The bytes sent since the first node started.
    pub sent_bytes: u64,
    /// The age of these measurements.
    pub reported_ms_ago: u64,
}

/// The rates of one node. A rate is null until it has been measured.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Rates {
    /// Clients' commands.
    pub commands_per_s: Option<u64>,
    /// Writes that the node executed.
    pub writes_per_s: Option<u64>,
    /// Conflicts.
    pub conflicts_per_s: Option<u64>,
    /// Bytes sent to other regions.
    pub wan_bytes_per_s: Option<u64>,
}

/// The response of `GET /v1/figures`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Figures {
    /// The time between two values.
    pub step_ms: u64,
    /// The time of the last value, Unix ms.
    pub end_ms: u64,
    /// The series.
    pub figures: Vec<Figure>,
}

/// One series of measurements.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Figure {
    /// What is measured.
    pub name: String,
    /// The unit of the values.
    pub unit: String,
    /// The peer that the series is about, if any.
    pub labels: Labels,
    /// The values, oldest first; null where none was measured.
    pub values: Vec<Option<f64>>,
}

/// The peer that a series is about.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Labels {
    /// Its region.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Its id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<u16>,
}
