//! A new node in a region with other nodes, or a reinitialized node. Clients may be routed to any node of a region, so
//! this node serves none until it has the records that existed when it joined.

use lc_core::VersionVector;
use lc_repl::{Replicator, Time};

use super::StateTransfer;
use crate::Settings;
use crate::member::Member;
use crate::member::slices::batches::Received;

/// The progress that a new node must make before it serves clients.
#[derive(Clone, Debug, Default)]
pub(crate) struct Newcomer {
    /// Whether the cluster has confirmed this node's membership. Before that, it may have unknown neighbours.
    is_placed: bool,
    /// When this node learned its neighbours.
    placed_at: Option<Time>,
    /// The entries that the nearest complete peer had at first contact.
    goal: Option<VersionVector>,
    /// Since when all reachable peers have been empty, as in a cluster without any writes.
    nothing_since: Option<Time>,
}

impl StateTransfer {
    /// Whether this new node should delay a transfer from another region, because a neighbour may be about to connect.
    pub(crate) fn looks_for_neighbour(
        &self,
        settings: &Settings,
        replicator: &Replicator<Received>,
        now: Time,
    ) -> bool {
        let Some(newcomer) = &self.newcomer else { return false };
        let sources = replicator.sources();
        let mut neighbours = settings.peers.iter().filter(|peer| peer.region == settings.region).peekable();
        let is_alone = neighbours.peek().is_none();
        let is_heard = neighbours.any(|peer| sources.contains(&peer.node));
        match newcomer.placed_at {
            None => true,
            Some(at) => !is_alone && !is_heard && now.saturating_sub(at) < NEIGHBOUR_LINKS_WITHIN,
        }
    }
}

impl Member {
    /// Serves no client until [`Member::confirm_membership`]. Has no effect on a node that was complete before.
    pub fn await_membership(&mut self) {
        if self.is_empty() {
            self.await_as(Some(Newcomer::default()));
        }
    }

    /// Like [`Member::await_membership`], for a node whose records are a clone, and so lack the latest writes.
    pub fn await_after_clone(&mut self) {
        self.await_as(Some(Newcomer::default()));
    }

    /// The cluster has confirmed this node's membership, and all its peers are known. Ends the effect of
    /// [`Member::await_membership`], if any, and waits for the records instead.
    pub fn confirm_membership(&mut self) {
        if self.state_transfer.newcomer.as_ref().is_some_and(|newcomer| !newcomer.is_placed) {
            self.await_records();
        }
    }

    /// Serves no client until this node has the records of the region's other nodes, or those that it had before it was
    /// reinitialized. Has no effect on a new node that is alone in its region, or that was complete before.
    pub fn await_records(&mut self) {
        let peers = &self.settings.peers;
        let has_neighbour = peers.iter().any(|peer| peer.region == self.settings.region);
        let had_records = self.incarnation() > 0 && !peers.is_empty();
        // Some entries may have come since this node began to wait.
        let is_empty = self.state_transfer.newcomer.is_some() || self.is_empty();
        let awaits = is_empty && (has_neighbour || had_records);
        let newcomer = self.state_transfer.newcomer.take().unwrap_or_default();
        self.await_as(awaits.then_some(Newcomer { is_placed: true, ..newcomer }));
    }

    fn await_as(&mut self, newcomer: Option<Newcomer>) {
        self.health.awaits_records = newcomer.is_some();
        self.state_transfer.newcomer = newcomer;
    }

    /// Whether the first records are still to come.
    fn is_empty(&self) -> bool {
        // During the first transfer the applied vector may grow for some replicas, and this node executes no writes.
        let has_records = !self.replicator.applied().is_empty() && !self.state_transfer.ranges.unfinished();
        !has_records && self.write_path.last_seq == 0
    }

    /// Starts serving clients once a new node has the records that existed when it joined.
    pub(crate) fn look_at_newcomer(&mut self, now: Time) {
        let Some(mut newcomer) = self.state_transfer.newcomer.take() else { return };
        newcomer.goal = newcomer.goal.take().or_else(|| had_by_nearest(&self.replicator));
        if newcomer.is_placed {
            newcomer.placed_at.get_or_insert(now);
        }
        let is_complete = newcomer.is_placed && self.is_complete(&mut newcomer, now);
        self.await_as((!is_complete).then_some(newcomer));
    }

    fn is_complete(&self, newcomer: &mut Newcomer, now: Time) -> bool {
        if let Some(goal) = &newcomer.goal {
            // After a transfer all records of the sender are here, even if it also had entries that still wait for others there.
            let transferred = self.counters.catch_ups > 0 && !self.is_transferring();
            return transferred || self.replicator.applied().covers_all(goal);
        }
        if self.replicator.sources().is_empty() {
            newcomer.nothing_since = None;
            return false;
        }
        now.saturating_sub(*newcomer.nothing_since.get_or_insert(now)) >= NOTHING_FOR
    }
}

/// Longer than two nodes of a region need to connect once one of them has learned of the other.
const NEIGHBOUR_LINKS_WITHIN: Time = Time::from_secs(1);
/// Longer than the nearest and the farthest nodes of a region need to connect to a new node.
const NOTHING_FOR: Time = Time::from_secs(2);

/// The entries of the nearest peer that has any. A peer without entries may be new as well.
fn had_by_nearest(replicator: &Replicator<Received>) -> Option<VersionVector> {
    let have = |node| replicator.peers().find(|(other, _)| *other == node).map(|(_, peer)| peer.have);
    replicator.sources().into_iter().filter_map(have).find(|have| !have.is_empty())
}
