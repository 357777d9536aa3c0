//! Remote regions, as the data path sees them. docs/internals/remote-regions.md explains the design.

use std::collections::BTreeMap;

use lc_core::NodeId;

/// The nodes of remote regions. Each such region has one node, which stores the tables that are placed everywhere.
pub type Remotes = BTreeMap<NodeId, RemoteNode>;

/// The node of a remote region.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RemoteNode {
    /// The node's region.
    pub region: String,
    /// The one-way delay of its links, ms; `None`: it has no links, and replicates only through bundles.
    pub delay_ms: Option<u64>,
    /// How long journals keep entries that the node has not confirmed, ms.
    pub absence_max_ms: u64,
}
