//! Lets erasures continue without the absent nodes that cannot have the erased values.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Catalogue, Erasure, ErasureChange};
use lc_core::{Level, NodeId};

use super::RETRY;
use crate::Node;

pub(super) async fn follow(node: Arc<Node>) {
    // A node that has just started has heard nobody yet.
    tokio::time::sleep(SILENCE_MAX).await;
    while node.config.remote.is_none() && node.wait_for_erasures().await {
        let Some(excuse) = next_excuse(&node, &node.control_plane.catalogue()) else { continue };
        if let Err(refusal) = node.change_erasures(excuse).await {
            tracing::debug!(%refusal, "cannot excuse absent nodes from an erasure; will retry");
            tokio::time::sleep(RETRY).await;
        }
    }
}

/// The nodes that this one has not heard lately, which includes every remote region without a link.
pub(super) fn absent_nodes(node: &Node, catalogue: &Catalogue) -> Vec<NodeId> {
    let (member, now) = (node.member.read(), node.now());
    let heard_at = |id: NodeId| member.peer_view(id).filter(|peer| peer.up).and_then(|peer| peer.heard_at);
    let others = catalogue.storing_nodes().map(|it| it.id).filter(|id| id.0 != node.config.node_id);
    others.filter(|id| heard_at(*id).is_none_or(|at| now.saturating_sub(at) > SILENCE_MAX)).collect()
}

fn next_excuse(node: &Node, catalogue: &Catalogue) -> Option<ErasureChange> {
    let nodes: BTreeSet<u16> = absent_nodes(node, catalogue).into_iter().map(|id| id.0).collect();
    let is_running = |it: &&Erasure| it.ended_ms.is_none() && (it.is_fenced() || it.is_due(node.right_ms()));
    let may_excuse = |it: &&Erasure| nodes.iter().any(|id| !it.excused.contains(id) && catalogue.may_excuse(it, *id));
    let ids: BTreeSet<u64> =
        catalogue.erasures().iter().filter(is_running).filter(may_excuse).map(|it| it.id).collect();
    (catalogue.level() >= Level::LIFECYCLE && !ids.is_empty()).then_some(ErasureChange::Excuse { ids, nodes })
}

/// Thirty heartbeats of an idle node, and well below the 10 s after which `lightcone erase` stops waiting.
const SILENCE_MAX: Duration = Duration::from_secs(3);
