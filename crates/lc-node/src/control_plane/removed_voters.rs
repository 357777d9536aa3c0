//! Nodes that the catalogue has removed, and that still vote in its Raft group.
//!
//! The leader changes the voters after the removal, and that change needs a majority of the old voters too. With one of
//! two nodes removed, it needs the removed node. So such a node keeps its links, for Raft frames only, until it has
//! lost its vote.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::Catalogue;
use lc_net::LinkEvent;

use super::bootstrap::is_awaited;
use super::relay;
use crate::Node;
use crate::peers::Tag;

/// The removed nodes among `voters`, except for `me`. The nodes of another shard have their own group.
pub(super) fn among<'a>(
    catalogue: &'a Catalogue,
    voters: &'a BTreeSet<u16>,
    me: u16,
) -> impl Iterator<Item = &'a lc_catalogue::Node> {
    let removed = catalogue.nodes().filter(move |node| !node.is_active() && node.id.0 != me);
    removed.filter(move |node| voters.contains(&node.id.0) && catalogue.split_away(node.id).is_none())
}

/// Whether an event must be dropped, because it comes from a removed voter and is not for the Raft group.
pub(crate) fn is_ignored(node: &Node, event: &LinkEvent) -> bool {
    let peer = match event {
        LinkEvent::Frame { peer, frame, .. } if !Tag::of(frame).is_some_and(Tag::is_raft) => peer,
        LinkEvent::Up { peer, .. } => peer,
        _ => return false,
    };
    node.known.read().removed_voters.iter().any(|removed| removed.node_id == *peer)
}

/// Ends the links of removed nodes once they have lost their vote, and frees a group of two whose other vote is gone.
/// Runs until the node stops.
pub(super) async fn watch(node: Arc<Node>) {
    let (control_plane, me) = (&node.control_plane, node.config.node_id);
    let mut deadline = node.now() + GONE_AFTER;
    while !node.is_stopping() {
        let (catalogue, voters) = (control_plane.catalogue(), control_plane.status().voters);
        let removed: Vec<u16> = among(&catalogue, &voters, me).map(|removed| removed.id.0).collect();
        if !node.known().removed_voters.iter().map(|peer| &peer.node_id).eq(&removed) {
            control_plane.publish.send_modify(|_| {});
        }
        let is_confirmed = control_plane.has_place(&catalogue) && !control_plane.is_doubtful();
        let is_stuck = is_confirmed
            && !control_plane.removal.is_known()
            && is_last_of_two(&catalogue, &voters, me)
            && !removed.iter().any(|other| relay::is_reachable(&node, *other));
        if !is_stuck {
            deadline = node.now() + GONE_AFTER;
        } else if node.now() >= deadline {
            tracing::warn!(
                ?voters,
                "the other voter was removed or reinitialized; this node continues the control plane alone"
            );
            if let Err(error) = control_plane.reinitialize().await {
                tracing::error!(%error, "cannot reinitialize the control plane; will retry");
            }
            deadline = node.now() + GONE_AFTER;
        }
        match removed.is_empty() {
            true => node.activity.next_poll(node.now(), REST).await,
            false => node.next_tick(POLL).await,
        }
    }
}

/// Whether `me` shares the vote with one node that was removed, or was reinitialized and so must not vote any more. Each
/// of two voters has every committed change, so `me` can reinitialize the group without an operator.
fn is_last_of_two(catalogue: &Catalogue, voters: &BTreeSet<u16>, me: u16) -> bool {
    let is_reinitialized = |voter: &u16| *voter != me && is_awaited(catalogue, *voter);
    let is_other_gone = among(catalogue, voters, me).next().is_some() || voters.iter().any(is_reinitialized);
    voters.len() == 2 && voters.contains(&me) && is_other_gone
}

impl Node {
    /// Waits until these removed nodes neither vote nor lead, so that they can be stopped. Returns those that still
    /// vote after a timeout. Safe to cancel.
    pub(crate) async fn wait_for_end_of_votes(&self, nodes: &[u16]) -> Vec<u16> {
        let deadline = self.now() + CHANGE_TIMEOUT;
        // A removed node may not hear of the change itself. The other nodes refuse its links afterwards.
        while !self.control_plane.removal.was_reported() {
            let status = self.control_plane.status();
            let voting: Vec<u16> = nodes.iter().copied().filter(|node| status.voters.contains(node)).collect();
            let leads = status.leader.is_some_and(|leader| nodes.contains(&leader));
            if voting.is_empty() && !leads || self.now() >= deadline {
                return voting;
            }
            tokio::time::sleep(POLL).await;
        }
        Vec::new()
    }

    /// For operators: a removed node that still votes, and the way out if it is lost.
    pub(super) fn removed_voter_warning(&self) -> Option<String> {
        let known = self.known();
        let removed = known.removed_voters.first()?;
        let command = match self.control_plane.catalogue().region(&removed.region) {
            Some(_) => format!("remove-node {}", removed.node_id),
            None => format!("remove {}", removed.region),
        };
        Some(format!(
            "node {} was removed but still votes, so keep it running; if it is lost and tables cannot be changed, run \
             `lightcone region {command} --without-majority`",
            removed.node_id
        ))
    }
}

/// Longer than it takes to connect to a node that is running.
const GONE_AFTER: Duration = Duration::from_secs(10);
/// Two commits between continents, and an election.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);
const REST: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use lc_catalogue::{Catalogue, Change, Command};
    use lc_core::NodeId;

    use super::{among, is_last_of_two};
    use crate::control_plane::voters::tests::{apply, cluster};

    /// Nodes 1 to 3, after the removal of some.
    fn without(removed: &[u16]) -> Catalogue {
        let mut catalogue = cluster(&[1, 2, 3].map(|node| (node, "oslo")));
        removed.iter().for_each(|node| apply(&mut catalogue, Change::RemoveNode { node: NodeId(*node) }));
        catalogue
    }

    #[test]
    fn a_removed_node_keeps_its_links_only_while_it_votes() {
        let (catalogue, voters) = (without(&[2, 3]), [1, 2].into());
        let seen_by = |me| among(&catalogue, &voters, me).map(|node| node.id.0).collect::<Vec<_>>();
        assert_eq!([seen_by(1), seen_by(2)], [vec![2], vec![]]);
    }

    #[test]
    fn only_a_last_node_that_has_every_commit_continues_alone() {
        assert!(is_last_of_two(&without(&[2, 3]), &[1, 2].into(), 1));
        assert!(!is_last_of_two(&without(&[2, 3]), &[1, 2, 3].into(), 1), "the removed nodes are a majority");
        assert!(!is_last_of_two(&without(&[2, 3]), &[2, 3].into(), 1), "it does not vote");
        assert!(!is_last_of_two(&without(&[3]), &[1, 2].into(), 1), "node 2 may return");
        assert!(!is_last_of_two(&without(&[2, 3]), &[1, 2].into(), 2), "it was removed itself");
        let (mut catalogue, change) = (without(&[3]), Change::RenewNode { node: NodeId(2), replaces: 0 });
        catalogue.apply(&Command { at_ms: 2, actor: "ann".to_owned(), change }).expect("a valid change");
        assert_eq!([1, 2].map(|me| is_last_of_two(&catalogue, &[1, 2].into(), me)), [true, false]);
    }
}
