//! Runs a duty of `lc-duty`: waits, proposes its changes, and retries. Each duty has its own task, so that none delays
//! a failover.

mod log;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Change, SplitChange};
use lc_core::NodeId;
use lc_duty::{Due, Duty, Outcome, Pause, Situation};
use lc_policy::{MovePhase, MoveStep};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::control_plane::relay;
use crate::{Node, task};

/// Performs a duty until the node stops.
pub(crate) fn start(node: &Arc<Node>, duty: Box<dyn Duty>) {
    task::spawn_until_stop(node, perform(node.clone(), duty));
}

/// Safe to cancel; a proposal that is on its way may still take effect.
pub(crate) async fn perform(node: Arc<Node>, mut duty: Box<dyn Duty>) -> Infallible {
    let mut followed = node.control_plane.followed();
    loop {
        followed.mark_unchanged();
        let Due { mut changes, pause } = look(&node, &mut *duty);
        changes.retain(|change| is_admitted(&node, change));
        let mut outcomes = Vec::new();
        for group in changes.chunks(duty.at_once()) {
            let proposals = group.iter().map(|change| task::boxed(propose(node.clone(), change.clone())));
            for (change, outcome) in JoinSet::from_iter(proposals).join_all().await {
                duty.on_outcome(node.now(), &change, outcome);
                outcomes.push(outcome);
            }
        }
        if outcomes.contains(&Outcome::Failed) {
            sleep(duty.retry_after()).await;
        } else if outcomes.contains(&Outcome::Changed) {
            continue;
        }
        match pause {
            Pause::Fixed(time) => sleep(time).await,
            Pause::WhileBusy(time) => node.activity.next_poll(node.now(), time).await,
            Pause::UntilChange => node.next_tick_or(PAUSE_MAX, followed.changed()).await,
        }
    }
}

fn look(node: &Node, duty: &mut dyn Duty) -> Due {
    let (catalogue, tables) = (node.control_plane.catalogue(), node.tables());
    let mut situation = Situation {
        now: node.now(),
        wall_ms: node.right_ms(),
        node: NodeId(node.config.node_id),
        region: &node.config.region,
        catalogue: &catalogue,
        tables: &tables,
    };
    duty.prepare(&situation);
    let mut member = node.member.write();
    // The lock may have taken long, and the member has seen later times meanwhile.
    situation.now = node.now();
    duty.next(&situation, &mut member)
}

/// The conditions that depend on this node's links, archive and data directory, which no duty sees.
fn is_admitted(node: &Node, change: &Change) -> bool {
    let catalogue = node.control_plane.catalogue();
    let has_place = || node.control_plane.has_place(&catalogue);
    match change {
        // A lost leader would be asked in vain for a second.
        Change::Fence { .. } | Change::Promotion(_) | Change::Reopen { .. } => !is_leader_lost(node),
        Change::SlotMove(MoveStep::Report(report)) if report.phase == MovePhase::Committed => {
            let running = catalogue.slot_moves().running.as_ref();
            running.is_some_and(|it| {
                it.is_committed() && (it.skips_archives || crate::archive::is_archived(node, it.at_ms))
            }) && has_place()
        }
        Change::Split(SplitChange::CallOff { .. }) => true,
        Change::SlotMove(_) | Change::Split(_) => has_place(),
        _ => true,
    }
}

fn is_leader_lost(node: &Node) -> bool {
    let status = node.control_plane.group().status();
    let Some(leader) = status.leader.filter(|leader| *leader != status.me) else { return false };
    let is_relayed = relay::is_used_for(node, leader);
    let (member, now, leader) = (node.member.read(), node.now(), NodeId(leader));
    // The path to a leader that has failed lasts until the relay's next health report.
    member.silent_for(now, leader) >= Some(LEADER_LOST) && (!is_relayed || member.is_suspected(now, leader))
}

async fn propose(node: Arc<Node>, change: Change) -> (Change, Outcome) {
    log::proposal(&node, &change);
    let answer = match change {
        // Other nodes may have to get ready for new dials first.
        Change::AlterTable { .. } => node.propose(change.clone()).await,
        _ => node.change_catalogue(change.clone()).await,
    };
    let outcome = match answer {
        Ok(answer) if answer.changed => {
            log::effect(&node, &change, &answer.outcome);
            Outcome::Changed
        }
        Ok(_) => Outcome::Unchanged,
        Err(refusal) => {
            log::failure(&change, &refusal);
            Outcome::Failed
        }
    };
    (change, outcome)
}

/// Covers a cause in the member that changes no catalogue.
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// A leader that has been silent for this long is unreachable.
const LEADER_LOST: Duration = Duration::from_millis(500);
