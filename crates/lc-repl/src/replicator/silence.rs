//! Silent and removed nodes: when reads go on without them.

use lc_core::{NodeId, ReplicaId};

use super::Replicator;
use crate::Time;
use crate::freshness::SILENT_FOR;

impl<P> Replicator<P> {
    /// Whether a node has been silent for long, a `witness` is heard that has not heard it either, and no other node has more
    /// of its entries than this one. Only the silent node itself may then have writes that are missing here.
    pub fn is_done_without(&self, now: Time, node: NodeId, witness: impl Fn(NodeId) -> bool) -> bool {
        // When the node comes back, the others may get its last writes before they tell that they have heard it.
        self.is_silent(now, node, witness) && (!self.is_told_more(node) || self.freshness.was_absent(now, node))
    }

    /// How old what is here of a node's writes may be for a read. Unlike [`Replicator::staleness`] this leaves out the writes
    /// with which the node came back after reads had gone on without it. Its later writes count.
    pub fn staleness_of_counting(&self, now: Time, node: NodeId) -> Option<Time> {
        self.freshness.counts_until(self.freshness.latest(node)?).map(|at| now.saturating_sub(at))
    }

    /// Notes the nodes without which reads go on now.
    pub(super) fn note_absent(&mut self, now: Time) {
        let is_absent = |node: &NodeId| {
            self.is_silent(now, *node, |other| self.routes.is_witness(*node, other)) && !self.is_told_more(*node)
        };
        let absent: Vec<NodeId> = self.peers.keys().copied().filter(is_absent).collect();
        absent.into_iter().for_each(|node| self.freshness.note_absent(now, node));
    }

    /// Whether another node has more of a node's entries than this one.
    fn is_told_more(&self, node: NodeId) -> bool {
        let more = |(origin, seq): (ReplicaId, u64)| origin.node() == node && seq > self.applied.get(origin);
        self.counted().any(|(other, peer)| *other != node && peer.have.iter().any(more))
    }

    fn is_silent(&self, now: Time, node: NodeId, witness: impl Fn(NodeId) -> bool) -> bool {
        let age = |at: Option<Time>| now.saturating_sub(at.or(self.began).unwrap_or(now));
        // Every heartbeat passes on what its sender knows of the node, so the newest claim is that of the witnesses, too.
        if age(self.freshness.latest(node).and_then(|replica| self.freshness.heard_until(replica))) < SILENT_FOR {
            return false;
        }
        let is_heard = |at: Time| now.saturating_sub(at) < HEARD_WITHIN;
        let mut others = self.counted().filter(|(other, _)| **other != node);
        others.any(|(&other, peer)| witness(other) && peer.greeted && peer.beat_at.is_some_and(is_heard))
    }

    /// How long ago this replica last had all that the peers have of replicas that commit nothing more: those of removed
    /// nodes, and those as which present nodes committed before they lost their data. Zero if nothing of them is missing
    /// here; `None`: unknown.
    ///
    /// No heartbeat of such a replica comes any more. Its last writes count once a peer has them, because the peer's own
    /// heartbeats tell of them. Writes that no peer has are lost, or come back with the node.
    pub fn staleness_of_departed(&self, now: Time, is_present: impl Fn(NodeId) -> bool) -> Option<Time> {
        let is_writer = |origin: ReplicaId| {
            let is_latest = || self.freshness.latest(origin.node()).is_none_or(|latest| origin >= latest);
            origin == self.me || is_present(origin.node()) && is_latest()
        };
        let told =
            self.counted().flat_map(|(_, peer)| peer.have.iter()).filter(|(origin, _)| !self.is_remote(origin.node()));
        let mut missing = told.filter(|&(origin, seq)| seq > self.applied.get(origin) && !is_writer(origin));
        missing.try_fold(Time::ZERO, |worst, (origin, _)| {
            let complete_until = self.freshness.complete_until(origin)?;
            Some(worst.max(now.saturating_sub(complete_until)))
        })
    }
}
/// Several heartbeats, and a round trip around the world.
const HEARD_WITHIN: Time = Time::from_secs(1);
