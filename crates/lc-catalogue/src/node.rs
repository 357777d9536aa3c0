//! Nodes: processes in a region, each with its data directory.

use lc_core::NodeId;
use serde::{Deserialize, Serialize};

/// A node. Its id is never reused, even after its removal.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    /// The node's id.
    #[serde(with = "crate::node_id")]
    pub id: NodeId,
    /// The node's region.
    pub region: String,
    /// The address at which other nodes reach the node, `host:port` (UDP).
    pub address: String,
    /// Random number of the node's data directory; `None`: the node has not registered yet, so the first directory that does gets the id.
    pub instance: Option<u64>,
    /// How often the node's data was reinitialized. If a data directory was lost, or is older than writes that it had acknowledged, none of its
    /// dots may be used again.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub incarnation: u16,
    /// The node's zone; empty: a zone of its own; `None`: the node has not named it yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// When the node joined, Unix ms.
    pub joined_ms: u64,
    /// Whether the node is still part of the cluster.
    pub state: NodeState,
    /// Set if the node's region is a remote one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote: Option<Remote>,
}

/// The settings of a remote region.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Remote {
    /// The one-way delay of its links, ms; `None`: it has no links.
    pub delay_ms: Option<u64>,
    /// How long journals keep entries that it has not confirmed, ms.
    pub absence_max_ms: u64,
    /// The key that encrypts its bundles, in both directions.
    pub key: crate::Secret,
}

impl Remote {
    /// Beyond this delay a handshake takes more than a minute, and bundles work better.
    pub const DELAY_MS_MAX: u64 = 10_000;
}

impl Node {
    /// Whether the node is part of the cluster.
    pub fn is_active(&self) -> bool {
        self.state == NodeState::Active
    }

    /// Whether the node has ever started: at its first start it writes the number of its data directory into the catalogue.
    pub fn has_started(&self) -> bool {
        self.instance.is_some() || self.incarnation > 0
    }

    /// The node's zone by name; `None`: not known yet, so the node counts in no zone.
    pub fn zone_name(&self) -> Option<String> {
        self.zone.as_ref().map(|zone| zone_name(self.id, zone))
    }
}

/// The name of a node's zone: a node that names none has a zone of its own.
pub fn zone_name(node: NodeId, zone: &str) -> String {
    if zone.is_empty() { format!("node {}", node.0) } else { zone.to_owned() }
}

/// Omits incarnation 0 from snapshots, so that the first release can read them.
#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde gives a reference")]
pub(crate) fn is_zero(incarnation: &u16) -> bool {
    *incarnation == 0
}

/// Whether a node is part of the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum NodeState {
    /// The node is part of the cluster, even if it cannot be reached.
    Active,
    /// The node was removed at this time, Unix ms. Its id is never reused, because its writes remain in journals and vectors.
    Left(u64),
}
