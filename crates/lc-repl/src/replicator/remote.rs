//! Remote peers. They send and receive entries, but [`Replicator::peers`] and the lists of sources leave them out, so
//! nothing waits for them. A node without a link is known only from reports.

use std::collections::BTreeMap;

use lc_core::{NodeId, ReplicaId, VersionVector};

use super::Replicator;
use super::step::Alarm;
use crate::peer::{Peer, PeerView};
use crate::watermarks::Watermark;

/// A replica's statement about itself, which bundles and other nodes pass on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Report {
    /// The replica, and the moment up to which keys have expired there.
    pub watermark: Watermark,
    /// Entries that the replica had durably by then.
    pub durable: VersionVector,
}

impl<P> Replicator<P> {
    /// Sets the remote peers, and forgets earlier ones. `round_trip` is zero unless this node is remote itself.
    pub fn set_remote(&mut self, nodes: &[NodeId], round_trip: crate::Time) {
        self.round_trip = round_trip;
        self.peers.retain(|node, peer| !peer.is_remote || nodes.contains(node));
        nodes.iter().for_each(|node| self.peers.entry(*node).or_default().is_remote = true);
    }

    /// Sends a remote peer no entries of these origins beyond these sequence numbers.
    pub fn set_limits(&mut self, node: NodeId, limits: BTreeMap<ReplicaId, u64>) {
        self.peers.entry(node).and_modify(|peer| peer.limits = limits);
    }

    /// One peer, remote or not.
    pub fn peer(&self, node: NodeId) -> Option<PeerView> {
        self.peers.get(&node).map(Peer::view)
    }

    /// This replica's report, then the latest one of each peer.
    pub fn reports(&self) -> Vec<Report> {
        let own = Report { watermark: self.watermark, durable: self.durable.clone() };
        let of_peers = self.watermarks.reports().filter(|it| self.peers.contains_key(&it.watermark.origin.node()));
        std::iter::once(own).chain(of_peers).collect()
    }

    /// Takes a peer's report, which may be old or repeated. Returns an alarm if the peer has entries of this replica
    /// that are missing here.
    pub fn take_report(&mut self, report: &Report) -> Option<Alarm> {
        let origin = report.watermark.origin;
        // A link carries newer reports.
        let peer = Some(self.peers.entry(origin.node()).or_default()).filter(|peer| !peer.greeted)?;
        peer.have.merge(&report.durable);
        self.watermarks.reported(report, &self.applied);
        let (theirs, ours) = (report.durable.get(self.me), self.applied.get(self.me));
        (theirs > ours).then_some(Alarm::StaleData { peer: origin.node(), theirs, ours })
    }

    /// The peers that are not remote.
    pub(super) fn counted(&self) -> impl Iterator<Item = (&NodeId, &Peer)> {
        self.peers.iter().filter(|(_, peer)| !peer.is_remote)
    }

    pub(super) fn is_remote(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.is_remote)
    }
}
