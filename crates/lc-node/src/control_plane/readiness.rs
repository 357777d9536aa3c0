//! Reports to the catalogue that this node is ready for a table's new placement.

use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Catalogue, Change};
use lc_core::NodeId;

use crate::Node;

/// Checks until the node stops. A failed proposal is repeated.
pub(super) async fn tell(node: Arc<Node>) {
    let mut published = node.control_plane.published.clone();
    while !node.is_stopping() {
        let catalogue = published.borrow_and_update().clone();
        let Some(preparing) = catalogue.tables().preparing().map(|preparing| preparing.version) else {
            // No table is being prepared until the catalogue changes.
            node.next_tick_or(REST, published.changed()).await;
            continue;
        };
        if let Some(change) = word(&node, &catalogue, preparing)
            && let Err(refusal) = node.control_plane.propose(node.right_ms(), node.actor(), change).await
        {
            tracing::debug!(%refusal, "cannot report yet that this node is ready for a placement change");
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// This node's proposal about a preparation, if it has one now.
fn word(node: &Node, catalogue: &Catalogue, version: u64) -> Option<Change> {
    if catalogue.forsaken(node.right_ms()).is_some() {
        return Some(Change::CallOff { version });
    }
    let me = NodeId(node.config.node_id);
    let is_awaited = catalogue.awaited(version)?.contains(&me);
    let member = node.member.read();
    if !is_awaited || member.is_ready_for() != Some(version) {
        return None;
    }
    let primary_changes = catalogue.tables().preparing().is_some_and(|preparing| preparing.primary_changes);
    // The next primary must know the last entry that this node has executed, and the last ones that it has taken
    // from remote nodes. Its own entry comes last, because that report makes it ready.
    let decided = primary_changes.then(|| {
        let own = member.executed_before(version)?;
        Some(member.remote_entries_before_fence()?.into_iter().find(|dot| !catalogue.is_reported(*dot)).unwrap_or(own))
    });
    match decided {
        Some(None) => None,
        decided => {
            Some(Change::Ready { node: me, version, decided: decided.flatten().map(|dot| (dot.replica.0, dot.seq)) })
        }
    }
}

/// Interval between checks whether this node has become ready.
const PAUSE: Duration = Duration::from_millis(20);
const REST: Duration = Duration::from_millis(500);
