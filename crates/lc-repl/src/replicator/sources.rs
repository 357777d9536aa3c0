//! The entries of peers, as far as they have reported them, and the peers that can send the entries missing here. Nothing here sends a message.

use lc_core::{Dot, NodeId, ReplicaId, VersionVector};

use super::Replicator;
use super::relay::Gap;
use crate::Time;
use crate::message::JournalState;
use crate::peer::Peer;

/// Entries that others have and this replica lacks.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Lacks {
    /// The approximate number of entries.
    pub entries: u64,
    /// Some of the entries are not in the journal of any reachable peer any more.
    pub stranded: bool,
    /// Reachable peers that have some of the entries and can send records by ranges. Peers with entries that no journal
    /// has come first, the nearest first; peers that are catching up themselves come last.
    pub sources: Vec<NodeId>,
}

/// A peer's last report on an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Told {
    /// The peer does not have the entry.
    Lacks,
    /// The peer has the entry, or had it when it reported.
    Has,
    /// The peer's journal has dropped the entry; the peer has only records in place of it.
    HasRecords,
}

impl<P> Replicator<P> {
    /// Reachable nodes that have reported everything in `wanted` as durable, the nearest first.
    pub fn nodes_with(&self, wanted: &VersionVector) -> Vec<NodeId> {
        self.nearest().into_iter().filter(|node| self.peers[node].have.covers_all(wanted)).collect()
    }

    /// Reachable nodes, the nearest first.
    pub fn nearest(&self) -> Vec<NodeId> {
        let mut nodes: Vec<(Time, NodeId)> =
            self.counted().filter(|(_, peer)| peer.up).map(|(&node, peer)| (peer.rtt, node)).collect();
        nodes.sort();
        nodes.into_iter().map(|(_, node)| node).collect()
    }

    /// The entries that reachable peers have reported and this replica lacks. Entries that only unreachable peers have
    /// are left out: they arrive later, from those peers or by way of others.
    pub fn lacks(&self) -> Lacks {
        let mut best = VersionVector::new();
        let in_reach = |peer: &&Peer| peer.up && peer.greeted && !peer.is_remote;
        self.peers.values().filter(in_reach).for_each(|peer| best.merge(&peer.have));
        let mut lacks = Lacks::default();
        for (origin, seq) in best.iter().filter(|&(origin, _)| origin != self.me) {
            let applied_seq = self.applied.get(origin);
            lacks.entries += seq.saturating_sub(applied_seq);
            lacks.stranded |= seq > applied_seq && !self.is_sendable(origin, applied_seq);
        }
        let more =
            |peer: &Peer| peer.have.iter().any(|(origin, seq)| origin != self.me && seq > self.applied.get(origin));
        // Entries that are still in journals arrive by themselves, perhaps only after the others.
        let strands = |peer: &Peer| {
            let lacked = peer.have.iter().filter(|&(origin, seq)| origin != self.me && seq > self.applied.get(origin));
            lacked.into_iter().any(|(origin, _)| !self.is_sendable(origin, self.applied.get(origin)))
        };
        lacks.sources = self.sources_that(more, strands);
        lacks.stranded &= !lacks.sources.is_empty();
        lacks
    }

    /// Reachable peers that can send records by ranges, the nearest first; peers that are catching up themselves last.
    pub fn sources(&self) -> Vec<NodeId> {
        self.sources_that(|_| true, |_| true)
    }

    pub(super) fn sources_that(&self, able: impl Fn(&Peer) -> bool, first: impl Fn(&Peer) -> bool) -> Vec<NodeId> {
        let able = self.counted().filter(|(_, peer)| peer.up && peer.greeted && able(peer));
        let mut sources: Vec<(bool, bool, Time, NodeId)> = able
            .filter_map(|(&node, peer)| Some((peer.journal.as_ref()?.paused, !first(peer), peer.rtt, node)))
            .collect();
        sources.sort();
        sources.into_iter().map(|(.., node)| node).collect()
    }

    /// Whether a reachable peer has the origin's entries after `after` in its journal.
    pub(super) fn is_sendable(&self, origin: ReplicaId, after: u64) -> bool {
        // A journal may hold an entry without the parts that were withheld from its region when the entry arrived.
        let silent = |gap: &Gap| gap.at_seq == after && gap.silent > self.peers.len();
        if self.gaps.get(&origin).is_some_and(silent) || self.is_left_in_parts(origin, after) {
            return false;
        }
        self.peers
            .values()
            .filter(|peer| peer.up && peer.greeted && !peer.is_remote && peer.have.get(origin) > after)
            .any(|peer| peer.journal.as_ref().is_none_or(|journal| journal.begins_after.get(origin) <= after))
    }

    /// For each origin in `beyond`, the last sequence that no reachable journal has any more with all parts that this
    /// replica should have. Besides the origin itself, only the nodes that are `able` can have complete entries.
    pub fn forgotten(&self, beyond: &VersionVector, able: &dyn Fn(NodeId) -> bool) -> VersionVector {
        let upto = |(origin, seq): (ReplicaId, u64)| {
            let applied_seq = self.applied.get(origin);
            let sends = |node: NodeId, peer: &Peer| {
                peer.up && peer.greeted && peer.have.get(origin) > applied_seq && (node == origin.node() || able(node))
            };
            let peers = self.peers.iter().filter(|(node, peer)| sends(**node, peer));
            let begins = peers.filter_map(|(_, peer)| Some(peer.journal.as_ref()?.begins_after.get(origin))).min();
            let begins = begins.filter(|_| !self.is_left_in_parts(origin, applied_seq));
            (origin, begins.unwrap_or(seq).min(seq).max(applied_seq))
        };
        beyond.iter().map(upto).collect()
    }

    /// A peer's last report on an entry; `None` if the peer followed an older placement version than `placement` at that time.
    pub fn told_of(&self, node: NodeId, dot: Dot, placement: u64) -> Option<Told> {
        // A peer that was not heard since this node started has reported nothing.
        let peer = self.peers.get(&node).filter(|peer| peer.replica.is_some() && peer.placement >= placement)?;
        let forgot = |journal: &JournalState| journal.begins_after.covers(dot);
        Some(match peer.have.covers(dot) {
            // The peer's report is older than the peer's own entry.
            false if peer.replica == Some(dot.replica) => return None,
            false => Told::Lacks,
            true if peer.journal.as_ref().is_some_and(forgot) => Told::HasRecords,
            true => Told::Has,
        })
    }
}
