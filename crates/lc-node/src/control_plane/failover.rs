//! This node's part in taking the place of one that decides and is lost: what the member wants to be recorded is proposed to the catalogue.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_catalogue::{Change, FencedAt, Outcome, Promotion};
use lc_core::NodeId;
use lc_member::FailoverStep;

use crate::Node;

/// Checks until the node stops. A step is proposed again while the catalogue does not show it.
pub(super) async fn follow(node: Arc<Node>) {
    let mut published = node.control_plane.published.clone();
    tokio::spawn(elect(node.clone()));
    while !node.stopping.load(Ordering::Relaxed) {
        let tables = node.tables();
        if !tables.needs_leases() && tables.homes().rounds.values().all(|round| !round.is_asked) {
            // Nothing is to be taken until the catalogue changes.
            let _ = tokio::time::timeout(REST, published.changed()).await;
            continue;
        }
        let steps = node.member.write().failover_steps(node.now());
        for step in steps {
            // A lost leader would be asked in vain for a second.
            if !is_leader_lost(&node) {
                propose(&node, step).await;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Calls an election as soon as the control plane's leader is lost: nobody can take a lost home's place before there is another one.
async fn elect(node: Arc<Node>) {
    let mut again_at = Duration::ZERO;
    while !node.stopping.load(Ordering::Relaxed) {
        tokio::time::sleep(if node.tables().needs_leases() { LOOK_FOR_LEADER } else { REST }).await;
        let (group, now) = (node.control_plane.group(), node.now());
        let status = group.status();
        let Some(leader) = status.leader.filter(|leader| *leader != status.me) else { continue };
        let silent_for = |voter: u16| node.member.read().silent_for(now, NodeId(voter));
        let Some(silence) = silent_for(leader).filter(|silence| *silence >= LEADER_LOST) else { continue };
        let lives = |voter: &&u16| silent_for(**voter).is_some_and(|silence| silence < LEADER_LOST);
        // Two that stand at once would split the votes.
        let before = status.voters.iter().take_while(|voter| **voter < status.me).filter(lives).count() as u32;
        if now >= again_at && silence >= LEADER_LOST + TURN * before {
            again_at = now + TURN;
            if let Err(error) = group.elect_soon().await {
                tracing::debug!(%error, "cannot start an election");
            }
        }
    }
}

fn is_leader_lost(node: &Node) -> bool {
    let status = node.control_plane.group().status();
    let silence = |leader: u16| node.member.read().silent_for(node.now(), NodeId(leader));
    status.leader.filter(|leader| *leader != status.me).and_then(silence).is_some_and(|silence| silence >= LEADER_LOST)
}

async fn propose(node: &Node, step: FailoverStep) {
    let me = NodeId(node.config.node_id);
    let change = match step {
        FailoverStep::Fence { of, round, replica, last, version } => {
            tracing::warn!(
                region = node.region_of(of.0),
                node = of.0,
                "a majority considers this primary failed; fencing it until the failover is complete"
            );
            let has = FencedAt { last: (replica.0, last), version };
            Change::Fence { node: me, of, round, has }
        }
        FailoverStep::Promotion { of, round } => {
            Change::Promotion(Promotion { of, round, table: None, to: None, accept_loss: false })
        }
        FailoverStep::Reopen { of, round } => Change::Reopen { of, round },
    };
    match node.control_plane.propose(node.right_ms(), node.actor(), change).await {
        Ok(answer) => {
            node.control_plane.wait_for(answer.version).await;
            match (step, answer.outcome) {
                (FailoverStep::Promotion { of, .. }, Outcome::Promoted { tables }) if answer.changed => {
                    tracing::warn!(
                        lost = node.region_of(of.0),
                        tables = tables.join(", "),
                        "failover complete: these tables have a new primary"
                    );
                }
                (FailoverStep::Reopen { of, .. }, _) if answer.changed => {
                    tracing::info!(
                        region = node.region_of(of.0),
                        node = of.0,
                        "the primary is reachable again; failover cancelled"
                    );
                }
                _ => {}
            }
        }
        Err(refusal) => tracing::debug!(%refusal, ?step, "not committed to the catalogue yet"),
    }
}

/// Short beside the second after which a node counts as lost.
const PAUSE: Duration = Duration::from_millis(20);
const LOOK_FOR_LEADER: Duration = Duration::from_millis(20);
/// The group's own bound for the silence of a leader.
const LEADER_LOST: Duration = Duration::from_millis(1000);
/// Longer than the largest round trip: an election that is called again begins anew.
const TURN: Duration = Duration::from_millis(400);
const REST: Duration = Duration::from_millis(500);
