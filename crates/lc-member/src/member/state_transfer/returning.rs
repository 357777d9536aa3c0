//! A node that restarts with its data in a region with other nodes. Clients may be routed to any node of a region, so
//! this node serves none until it has the writes that its neighbours had at first contact. The wait has a timeout,
//! because the neighbours may be down too.

use std::collections::BTreeSet;

use lc_core::{NodeId, VersionVector};
use lc_repl::Time;

use crate::member::{Member, StateTransferView};

/// The progress that a restarted node must make before it serves clients.
#[derive(Debug, Default)]
pub(crate) struct Returning {
    /// The neighbours that have been contacted, and the entries that they had then.
    heard: BTreeSet<NodeId>,
    goal: VersionVector,
    /// The last sign of progress, and its time; `None` before the first check.
    sign: Option<(Sign, Time)>,
}

/// As long as this changes, missing writes are on their way.
#[derive(PartialEq, Debug)]
struct Sign {
    heard: usize,
    missing: u64,
    transfer: Option<StateTransferView>,
}

impl Member {
    /// Serves no client until this node has the writes that it missed while it was down, or no node sends them. Has no
    /// effect on a node that is alone in its region, or that awaits its first records.
    pub fn await_missed(&mut self) {
        let has_neighbour = self.settings.peers.iter().any(|peer| peer.region == self.settings.region);
        let awaits = has_neighbour && self.state_transfer.newcomer.is_none();
        self.await_with(awaits.then(Returning::default));
    }

    fn await_with(&mut self, returning: Option<Returning>) {
        self.health.awaits_missed = returning.is_some();
        self.state_transfer.returning = returning;
    }

    /// Starts serving clients once a restarted node has the writes that it missed.
    pub(crate) fn look_at_missed(&mut self, now: Time) {
        let Some(mut returning) = self.state_transfer.returning.take() else { return };
        let awaits = self.lacks_missed(&mut returning, now);
        self.await_with(awaits.then_some(returning));
    }

    fn lacks_missed(&self, returning: &mut Returning, now: Time) -> bool {
        let is_neighbour = |node: NodeId| self.region_of(node) == self.settings.region;
        let mut is_heard = false;
        for (node, peer) in self.replicator.peers().filter(|(node, peer)| peer.up && is_neighbour(*node)) {
            is_heard = true;
            if returning.heard.insert(node) {
                returning.goal.merge(&peer.have);
            }
        }
        // If only other nodes have some of this node's writes, its data directory is outdated, and it refuses writes anyway.
        let lacked = returning.goal.iter().filter(|&(origin, _)| origin != self.me);
        let missing = lacked.map(|(origin, seq)| seq.saturating_sub(self.replicator.applied().get(origin))).sum();
        if is_heard && missing == 0 {
            return false;
        }
        let sign = Sign { heard: returning.heard.len(), missing, transfer: self.filling() };
        let since = match returning.sign.take() {
            Some((last, at)) if last == sign => at,
            _ => now,
        };
        returning.sign = Some((sign, since));
        now.saturating_sub(since) < if is_heard { COMES_WITHIN } else { NEIGHBOUR_LINKS_WITHIN }
    }
}

/// A link that a crash broke times out after 0.9 s, and only then does the neighbour accept a new one.
const NEIGHBOUR_LINKS_WITHIN: Time = Time::from_secs(2);
/// Longer than a state transfer pauses while its records are flushed.
const COMES_WITHIN: Time = Time::from_secs(10);
