//! This node's steps in the failover of another node.

use std::time::Duration;

use lc_catalogue::{Change, FencedAt, Promotion};
use lc_core::NodeId;
use lc_member::{FailoverStep, Member};

use crate::{Due, Duty, Pause, Situation};

/// Fences a failed primary, and then promotes its successor or reopens it.
pub struct Failovers;

impl Duty for Failovers {
    fn next(&mut self, &Situation { now, node, tables, .. }: &Situation<'_>, member: &mut Member) -> Due {
        if !tables.needs_leases() && tables.homes().rounds.values().all(|round| !round.is_asked) {
            return Due::new([], Pause::UntilChange);
        }
        let changes = member.failover_steps(now).into_iter().map(|step| change(node, step));
        Due::new(changes, Pause::WhileBusy(if member.is_primary_changing() { PAUSE_IN_FAILOVER } else { PAUSE }))
    }
}

fn change(node: NodeId, step: FailoverStep) -> Change {
    match step {
        FailoverStep::Fence { of, round, replica, last, version, live } => {
            Change::Fence { node, of, round, has: FencedAt { last: (replica.0, last), version }, live }
        }
        FailoverStep::Promotion { of, round } => {
            Change::Promotion(Promotion { of, round, table: None, to: None, accept_loss: false })
        }
        FailoverStep::Reopen { of, round } => Change::Reopen { of, round },
    }
}

/// Short beside the second after which a node counts as lost.
const PAUSE: Duration = Duration::from_millis(20);
const PAUSE_IN_FAILOVER: Duration = Duration::from_millis(4);
