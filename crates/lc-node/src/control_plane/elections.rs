//! Replaces a failed leader of the catalogue early, because no failover can be recorded without one.
//!
//! The lease heartbeats show the failure about half a second before the primary's lease expires, and the election runs
//! meanwhile. A majority must miss the leader, so one bad link causes no election. The voters stand in turn.

use std::sync::Arc;
use std::time::Duration;

use lc_core::NodeId;
use lc_member::Member;
use lc_raft::Status;

use crate::Node;

/// Runs until the node stops.
pub(super) async fn watch(node: Arc<Node>) {
    // The term whose leader has failed, and when this node stands.
    let mut planned: Option<(u64, Duration)> = None;
    while !node.is_stopping() {
        node.activity.next_poll(node.now(), if node.tables().needs_leases() { PAUSE } else { REST }).await;
        let (group, now) = (node.control_plane.group(), node.now());
        let status = group.status();
        let Some(rank) = rank_as_candidate(&node.member.read(), now, &status) else {
            planned = None;
            continue;
        };
        planned = planned.filter(|(term, _)| *term == status.term).or(Some((status.term, now + TURN * rank)));
        if planned.is_some_and(|(_, at)| now >= at) {
            planned = Some((status.term, now + TURN));
            tracing::info!(leader = status.leader, "the control plane's leader is unreachable; starting an election");
            if let Err(error) = group.replace_leader(rank > 0).await {
                tracing::debug!(%error, "cannot start an election");
            }
        }
    }
}

/// How many reachable voters stand before this node; `None` unless the leader has failed.
fn rank_as_candidate(member: &Member, now: Duration, status: &Status) -> Option<u32> {
    let leader = NodeId(status.leader.filter(|leader| *leader != status.me && status.is_voter)?);
    // An election can make a change of the catalogue fail, so it is early only if a failover is about to need it.
    let is_due = member.silent_for(now, leader)? >= LEADER_LOST || member.expects_failover(now);
    if !is_due || !member.is_suspected(now, leader) {
        return None;
    }
    let is_before = |voter: &&u16| **voter < status.me && member.readiness_of(now, NodeId(**voter)).is_some();
    Some(status.voters.iter().filter(is_before).count() as u32)
}

const PAUSE: Duration = Duration::from_millis(20);
const REST: Duration = Duration::from_millis(500);
/// The group's own limit for the silence of a leader.
const LEADER_LOST: Duration = Duration::from_millis(1000);
/// Within this time the previous candidate has noticed the failure too, and its request has arrived.
const TURN: Duration = Duration::from_millis(500);
