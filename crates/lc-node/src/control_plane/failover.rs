//! Proposes this node's steps in the failover of another node to the catalogue.

use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Change, FencedAt, Outcome, Promotion};
use lc_core::NodeId;
use lc_member::FailoverStep;

use crate::{Node, task};

/// Checks until the node stops. A step is proposed again while the catalogue does not show it.
pub(super) async fn follow(node: Arc<Node>) {
    let mut published = node.control_plane.published.clone();
    task::spawn(super::elections::watch(node.clone()));
    while !node.is_stopping() {
        let tables = node.tables();
        if !tables.needs_leases() && tables.homes().rounds.values().all(|round| !round.is_asked) {
            // Nothing is to be taken until the catalogue changes.
            node.next_tick_or(REST, published.changed()).await;
            continue;
        }
        let (steps, is_near) = {
            let mut member = node.member.write();
            (member.failover_steps(node.now()), member.is_primary_changing())
        };
        for step in steps {
            // A lost leader would be asked in vain for a second.
            if !is_leader_lost(&node) {
                propose(&node, step).await;
            }
        }
        node.activity.next_poll(node.now(), if is_near { PAUSE_IN_FAILOVER } else { PAUSE }).await;
    }
}

fn is_leader_lost(node: &Node) -> bool {
    let status = node.control_plane.group().status();
    let Some(leader) = status.leader.filter(|leader| *leader != status.me) else { return false };
    let is_relayed = super::relay::is_used_for(node, leader);
    let (member, now, leader) = (node.member.read(), node.now(), NodeId(leader));
    // The path to a leader that has failed lasts until the relay's next health report.
    member.silent_for(now, leader) >= Some(LEADER_LOST) && (!is_relayed || member.is_suspected(now, leader))
}

async fn propose(node: &Node, step: FailoverStep) {
    let me = NodeId(node.config.node_id);
    let change = match step.clone() {
        FailoverStep::Fence { of, round, replica, last, version, live } => {
            tracing::warn!(
                region = node.region_of(of.0),
                node = of.0,
                "a majority considers this primary failed; fencing it until the failover is complete"
            );
            let has = FencedAt { last: (replica.0, last), version };
            Change::Fence { node: me, of, round, has, live }
        }
        FailoverStep::Promotion { of, round } => {
            Change::Promotion(Promotion { of, round, table: None, to: None, accept_loss: false })
        }
        FailoverStep::Reopen { of, round } => Change::Reopen { of, round },
    };
    match node.change_catalogue(change).await {
        Ok(answer) => match (step, answer.outcome) {
            (FailoverStep::Promotion { of, .. } | FailoverStep::Fence { of, .. }, Outcome::Promoted { tables })
                if answer.changed =>
            {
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
        },
        Err(refusal) => tracing::debug!(%refusal, ?step, "not committed to the catalogue yet"),
    }
}

/// Short beside the second after which a node counts as lost.
const PAUSE: Duration = Duration::from_millis(20);
const PAUSE_IN_FAILOVER: Duration = Duration::from_millis(4);
/// A leader that has been silent for this long is unreachable.
const LEADER_LOST: Duration = Duration::from_millis(500);
const REST: Duration = Duration::from_millis(500);
