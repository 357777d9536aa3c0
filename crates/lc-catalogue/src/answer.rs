//! The answer to a command.

use lc_core::NodeId;
use serde::{Deserialize, Serialize};

use crate::ClusterId;

/// A command that was accepted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Answer {
    /// The version of the catalogue from which on the requested state holds.
    pub version: u64,
    /// Whether the catalogue changed. A request for a state that holds already changes nothing.
    pub changed: bool,
    /// The result of the change.
    pub outcome: Outcome,
}

/// The result of a change, by its kind.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Outcome {
    /// The cluster was founded.
    Founded {
        /// The cluster's random id.
        cluster_id: ClusterId,
    },
    /// The node is registered.
    Registered {
        /// The node's id.
        #[serde(with = "crate::node_id")]
        node: NodeId,
    },
    /// The table is declared, with these dials.
    Declared {
        /// The table's name.
        table: String,
        /// The table's version.
        version: u64,
    },
    /// The table is not declared any more.
    Dropped {
        /// The table's name.
        table: String,
        /// The table's version that records the end.
        version: u64,
    },
    /// The node's data may be reinitialized.
    Renewed {
        /// The node's id.
        #[serde(with = "crate::node_id")]
        node: NodeId,
        /// The node's incarnation from then on.
        incarnation: u16,
    },
    /// A preparation began, advanced or ended.
    Prepared {
        /// The catalogue's version at which the preparation was requested.
        version: u64,
    },
    /// A node was invited.
    Invited {
        /// The id that the node will have.
        #[serde(with = "crate::node_id")]
        node: NodeId,
        /// The node's region.
        region: String,
        /// When the invitation expires, Unix ms.
        expires_ms: u64,
    },
    /// The node was admitted.
    Joined {
        /// The node's id.
        #[serde(with = "crate::node_id")]
        node: NodeId,
        /// The node's region.
        region: String,
    },
    /// The invitation does not hold any more.
    Revoked {
        /// The id that was reserved for the invited node.
        #[serde(with = "crate::node_id")]
        node: NodeId,
        /// The region that the node was invited to.
        region: String,
    },
    /// These nodes were removed from the cluster.
    Removed {
        /// The nodes' ids.
        #[serde(with = "crate::node_id::list")]
        nodes: Vec<NodeId>,
    },
    /// A failover is in progress or has ended.
    Round {
        /// The node's present round.
        round: u64,
    },
    /// Other nodes have replaced a primary.
    #[serde(rename = "TakenOver")]
    Promoted {
        /// The tables that failed over to them.
        tables: Vec<String>,
    },
    /// A step that a node proposed about itself was applied, or was out of date.
    Noted,
    /// The format level was raised.
    Level {
        /// The cluster's level.
        level: u32,
    },
    /// A new key signs session tokens.
    Rotated {
        /// The key's id.
        key_id: u64,
    },
}
