//! Starts and aborts a move of slots away from this shard. The duty `SlotMoves` proposes its steps.

use std::time::Duration;

use lc_catalogue::{Catalogue, Change, Command};
use lc_core::Level;
use lc_policy::{MoveStep, SlotMove, SlotSet};

use super::discovery::{poll_missing, why_incomplete};
use crate::Node;
use crate::admin::Refusal;

/// Makes the checks of [`start`], and changes nothing.
pub(crate) async fn check(node: &Node, to: u16, slots: &SlotSet) -> Result<(), Refusal> {
    poll_missing(node).await;
    // The leader stores a new shard a moment after the nodes have found it.
    let is_stored = || node.control_plane.catalogue().sharding().is_none_or(|it| it.others.contains_key(&to));
    let deadline = node.now() + STORING_MAX;
    while !is_stored() && to != node.shard_number() && node.now() < deadline {
        tokio::time::sleep(STORING_MAX / 100).await;
    }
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

/// Aborts the running move. A committed one stops waiting for the archives. If the future is dropped, it may still be aborted.
pub(crate) async fn abort(node: &Node) -> Result<(), Refusal> {
    let Some(id) = node.control_plane.catalogue().slot_moves().running.as_ref().map(|it| it.id) else { return Ok(()) };
    propose(node, MoveStep::Abort { id, why: SlotMove::CANCELLED.to_owned() }).await
}

/// Logs each phase of a move once.
pub(crate) fn log_slot_move(before: &Catalogue, after: &Catalogue) {
    let known = before.slot_moves().latest().map(|it| (it.id, it.phase));
    if let Some(it) = after.slot_moves().latest().filter(|it| known != Some((it.id, it.phase))) {
        let SlotMove { id, peer, slots, phase, outcome, .. } = it;
        tracing::info!(id, other_shard = peer, %slots, ?phase, ?outcome, "move of slots");
    }
}

async fn propose(node: &Node, step: MoveStep) -> Result<(), Refusal> {
    let answer = node.control_plane.propose(node.right_ms(), node.actor(), Change::SlotMove(step)).await?;
    node.control_plane.wait_for(answer.version).await;
    Ok(())
}

const STORING_MAX: Duration = Duration::from_secs(3);
