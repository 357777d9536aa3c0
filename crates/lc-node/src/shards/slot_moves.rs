//! Starts and aborts a move of slots away from this shard, and proposes the member's steps of every move.

use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Change, Command};
use lc_core::Level;
use lc_policy::{MovePhase, MoveStep, SlotMove, SlotSet};

use super::discovery::{next_move_step, poll_missing, why_incomplete};
use crate::Node;
use crate::admin::Refusal;

/// Makes the checks of [`start`], and changes nothing.
pub(crate) async fn check(node: &Node, to: u16, slots: &SlotSet) -> Result<(), Refusal> {
    poll_missing(node).await;
    let catalogue = node.control_plane.catalogue();
    let (id, pause_ms_max) = (catalogue.slot_moves().next_id(node.right_ms()), SlotMove::PAUSE_MS_DEFAULT);
    let change = Change::SlotMove(MoveStep::Begin { id, to, slots: slots.clone(), pause_ms_max });
    catalogue.preview(&Command { at_ms: id, actor: node.actor(), change }).map_err(Refusal::of_catalogue)?;
    let unreachable = why_incomplete(node);
    let map = node.shards.map.read();
    // Every shard must be able to read the hints that result.
    let of_shard = |&number: &u16| match map.nodes(number).find_map(|it| map.live(number, it)) {
        _ if Some(number) == map.own => None,
        None => Some(format!("shard {number} is unreachable")),
        Some(it) if Level(it.level) < Level::LIFECYCLE => Some(format!("shard {number} has not been upgraded")),
        Some(it) => it.copy_trouble.as_ref().map(|why| format!("shard {number} lacks the cluster's tables ({why})")),
    };
    let why = unreachable.or_else(|| map.shards.keys().find_map(of_shard));
    why.map_or(Ok(()), |why| Err(Refusal::unavailable(format!("{why}; no slot was moved"))))
}

/// Begins a move and returns its id. If the future is dropped, the move may still begin.
pub(crate) async fn start(node: &Node, to: u16, slots: SlotSet, pause_ms_max: u64) -> Result<u64, Refusal> {
    check(node, to, &slots).await?;
    let id = node.control_plane.catalogue().slot_moves().next_id(node.right_ms());
    propose(node, MoveStep::Begin { id, to, slots, pause_ms_max }).await.map(|()| id)
}

/// Aborts the running move, unless it is committed. If the future is dropped, it may still be aborted.
pub(crate) async fn abort(node: &Node) -> Result<(), Refusal> {
    let Some(id) = node.control_plane.catalogue().slot_moves().running.as_ref().map(|it| it.id) else { return Ok(()) };
    propose(node, MoveStep::Abort { id, why: "an operator has aborted the move".to_owned() }).await
}

/// Takes part in every move until the node stops.
pub(super) async fn follow(node: Arc<Node>) {
    let mut logged = None;
    while !node.is_stopping() {
        let catalogue = node.control_plane.catalogue();
        let moves = catalogue.slot_moves();
        if let Some(it) = moves.latest().filter(|it| logged.replace((it.id, it.phase)) != Some((it.id, it.phase))) {
            let SlotMove { id, peer, slots, phase, outcome, .. } = it;
            tracing::info!(id, other_shard = peer, %slots, ?phase, ?outcome, "move of slots");
            node.activity.stir(node.now());
        }
        let is_due = |step: &MoveStep| match step {
            MoveStep::Report(report) if report.phase == MovePhase::Committed => moves
                .running
                .as_ref()
                .is_some_and(|it| it.is_committed() && crate::archive::is_archived(&node, it.at_ms)),
            _ => true,
        };
        let step = next_move_step(&node);
        if let Some(step) = step.filter(is_due).filter(|_| node.control_plane.has_place(&catalogue))
            && let Err(refusal) = propose(&node, step).await
        {
            tracing::warn!(%refusal, "cannot record this node's step of the move of slots; retrying");
            tokio::time::sleep(REST).await;
        }
        if moves.running.is_some() {
            tokio::time::sleep(POLL).await;
        } else {
            tokio::time::sleep(REST).await;
        }
    }
}

async fn propose(node: &Node, step: MoveStep) -> Result<(), Refusal> {
    let answer = node.control_plane.propose(node.right_ms(), node.actor(), Change::SlotMove(step)).await?;
    node.control_plane.wait_for(answer.version).await;
    Ok(())
}

const POLL: Duration = Duration::from_millis(5);
const REST: Duration = Duration::from_millis(200);
