//! Waiting, in bounded simulated time, for a cluster to converge after its faults have ended.

use std::time::Duration;

use lc_core::VersionVector;
use lc_member::Member;

use super::{EventLoop, Scenario, ms};
use crate::settings::node;

/// Runs a scenario until a condition holds.
pub(crate) trait Settling: Scenario {
    /// Runs events and tests `condition` twice per simulated second; returns whether it held within `limit`.
    fn run_until(&mut self, limit: Duration, mut condition: impl FnMut(&Self) -> bool) -> bool {
        let end = self.harness().now + limit;
        while self.harness().now < end {
            self.advance_to(self.harness().now + POLL_EVERY);
            if condition(self) {
                return true;
            }
        }
        false
    }

    /// The version vector of all nodes that are not lost, if they are running, have the same entries durably, and have
    /// answered every call.
    fn converged(&self) -> Option<VersionVector> {
        if !self.harness().calls.iter().all(Vec::is_empty) {
            return None;
        }
        let mut vectors = remaining(self).map(|index| {
            let member = self.machine(index).member.as_ref().filter(|member| !member.has_locked_keys())?;
            let snapshot = member.snapshot();
            (snapshot.applied == snapshot.durable).then_some(snapshot.applied)
        });
        let first = vectors.next()??;
        vectors.all(|vector| vector.as_ref() == Some(&first)).then_some(first)
    }

    /// Entries also travel through third nodes, so a cluster can converge before all its links are up. The nodes are
    /// asked, because the network keeps the connection of a killed process until its peer notices.
    fn are_all_linked(&self) -> bool {
        remaining(self).all(|index| {
            let peers = self.machine(index).member.as_ref().map(|member| member.snapshot().peers).unwrap_or_default();
            let is_up = |other: usize| peers.iter().any(|(peer, view)| *peer == node(other) && view.up);
            remaining(self).all(|other| other == index || is_up(other))
        })
    }

    /// True if some node is receiving a state transfer.
    fn is_transferring(&self) -> bool {
        remaining(self).any(|index| self.machine(index).member.as_ref().is_some_and(Member::is_transferring))
    }

    /// The state of each node, for the message of a violation.
    fn node_states(&self) -> String {
        let state = |index: usize| {
            let machine = self.machine(index);
            let Some(member) = &machine.member else { return format!("{index} is down") };
            let (snapshot, calls) = (member.snapshot(), self.harness().calls[index].len());
            let transfer = member.filling().map(|view| format!(", receiving {view:?}")).unwrap_or_default();
            format!(
                "{index} has tables of version {}, lease {:?}, applied {}, durable {}, {calls} calls waiting{transfer}",
                machine.tables.version,
                member.lease(),
                snapshot.applied,
                snapshot.durable
            )
        };
        remaining(self).map(state).collect::<Vec<_>>().join("; ")
    }
}

impl<S: Scenario> Settling for S {}

/// The nodes that are not permanently lost.
fn remaining(scenario: &impl Scenario) -> impl Iterator<Item = usize> {
    (0..scenario.harness().layout.node_count()).filter(|&index| !scenario.machine(index).lost)
}

const POLL_EVERY: Duration = ms(500);
