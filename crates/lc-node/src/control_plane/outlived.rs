//! The peers that this node has seen fail. Only those cannot have continued alone since they last had a link with it.
//!
//! A node that has been down knows nothing of that time. The list is stored, so that a survivor may be restarted.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use lc_core::NodeId;
use lc_policy::Ack;

use crate::{Node, run_blocking};

impl Node {
    /// The unreachable peers that failed while this node was running.
    pub(crate) fn outlived_peers(&self) -> BTreeSet<u16> {
        self.outlived_besides(stored(self))
    }

    fn outlived_besides(&self, earlier: BTreeSet<u16>) -> BTreeSet<u16> {
        let met = self.links.stats().into_iter().filter(|link| link.connects > 0).map(|link| link.node_id);
        met.chain(earlier).filter(|peer| !self.is_linked(NodeId(*peer))).collect()
    }
}

/// An unreadable file counts as an empty one, which allows nothing.
fn stored(node: &Node) -> BTreeSet<u16> {
    node.control_plane.disk.read(FILE).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
}

/// Keeps the file up to date until the node stops. A failed write is repeated.
pub(super) async fn record(node: Arc<Node>) {
    let mut known = stored(&node);
    while !node.is_stopping() {
        if !known.is_empty() || node.tables().iter().any(|table| table.policy.ack == Ack::InSync) {
            let peers = node.outlived_besides(known.clone());
            let store = || node.control_plane.disk.write_atomic(FILE, serde_json::json!(peers).to_string().as_bytes());
            if peers != known && !node.is_stopping() && run_blocking(store).is_ok() {
                known = peers;
            }
        }
        node.activity.next_poll(node.now(), PAUSE).await;
    }
}

const FILE: &str = "outlived";
const PAUSE: Duration = Duration::from_secs(1);
