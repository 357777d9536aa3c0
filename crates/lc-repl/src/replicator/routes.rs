//! The way of entries where a region has several nodes: each entry crosses to another region once, and is passed on there.
//!
//! A replica streams its own entries to its neighbours, which are the other nodes of its region, and to one node of each
//! other region. That node passes them on to its neighbours as soon as they are durable. A neighbour that still lacks
//! them after a while asks (relay.rs), so a wrong choice here costs time and bytes, never an entry.

use lc_core::{NodeId, ReplicaId};

use super::{LEASE, Replicator};
use crate::Time;
use crate::peer::Peer;
use crate::stream::Stream;

/// The nodes that share a region. As long as nothing is known of them, every node counts as a region of its own.
#[derive(Debug, Default)]
pub(super) struct Routes {
    neighbours: Vec<NodeId>,
    others: Vec<Vec<NodeId>>,
}

impl Routes {
    pub(super) fn is_neighbour(&self, node: NodeId) -> bool {
        self.neighbours.contains(&node)
    }

    /// Whether another node shows that the region of `node` can be reached: one of that region, and any node if it is this region.
    pub(super) fn is_witness(&self, node: NodeId, other: NodeId) -> bool {
        self.is_neighbour(node) || self.others.iter().any(|region| region.contains(&node) && region.contains(&other))
    }

    /// Whether entries between this region and that of `node` go by way of one node of several.
    pub(super) fn is_shared(&self, node: NodeId) -> bool {
        let has_neighbours = |region: &Vec<NodeId>| region.len() > 1 && region.contains(&node);
        !self.is_neighbour(node) && (!self.neighbours.is_empty() || self.others.iter().any(has_neighbours))
    }

    /// Whether messages reach a peer. A late message of an earlier connection can greet a peer whose link is down; a region
    /// with one node then waits for the usual timeout.
    fn is_reached(&self, peer: &Peer) -> bool {
        peer.greeted && (peer.up || self.neighbours.is_empty())
    }

    /// Whether a peer hears at once that entries have become durable here. A node of another region that sends nothing
    /// here waits for the heartbeat.
    pub(super) fn tells_at_once(&self, now: Time, node: NodeId, peer: &Peer) -> bool {
        !self.is_shared(node) || peer.entries_at.is_some_and(|at| now.saturating_sub(at) < LEASE)
    }

    /// Whether a peer is told now that entries have become durable here, although no client waits for that. Such a report
    /// only moves the sender's window. At small writes, one every 10 ms would be a tenth of the bytes between regions.
    pub(super) fn acknowledges(&self, now: Time, node: NodeId, peer: &Peer) -> bool {
        let is_due = !self.is_shared(node) || now.saturating_sub(peer.acknowledged_at) >= ACKNOWLEDGED_EVERY;
        is_due && self.tells_at_once(now, node, peer)
    }
}

impl<P> Replicator<P> {
    /// Sets the other nodes of this region, and the nodes of each other region. Entries go to one node of a region only if
    /// all of its nodes pass them on.
    pub fn set_regions(&mut self, neighbours: Vec<NodeId>, others: Vec<Vec<NodeId>>) {
        self.routes = Routes { neighbours, others };
    }

    /// Streams own entries to each neighbour, and to one node of each other region.
    pub(super) fn choose_receivers(&mut self, now: Time) {
        let (me, peers) = (self.me, &mut self.peers);
        for region in self.routes.neighbours.chunks(1).chain(self.routes.others.iter().map(Vec::as_slice)) {
            let fit = |&node: &NodeId| Some((unfitness(me, node, peers.get(&node)?)?, node));
            let chosen = region.iter().filter_map(fit).min().map(|(_, node)| node);
            for node in region {
                let Some(peer) = peers.get_mut(node).filter(|peer| peer.greeted) else { continue };
                if Some(*node) == chosen {
                    let has = peer.reception.has;
                    peer.streams.entry(me).or_insert_with(|| Stream::new(has, None, now)).until = None;
                } else if is_standing(me, peer) {
                    peer.streams.remove(&me);
                }
            }
        }
    }

    /// Passes an origin's entries on to the neighbours for as long as more of them come from another region.
    pub(super) fn forward(&mut self, now: Time, from: NodeId, origin: ReplicaId) {
        if self.routes.is_neighbour(from) || origin == self.me {
            return;
        }
        if self.is_remote(from) {
            // A remote node sends to one node only, and the next writes here depend on its entries.
            let others = self.counted().filter(|(to, _)| **to != origin.node());
            let others: Vec<(NodeId, u64)> = others.map(|(to, peer)| (*to, peer.have.get(origin))).collect();
            return others.into_iter().for_each(|(to, has)| self.relay(now, to, origin, has));
        }
        for at in 0..self.routes.neighbours.len() {
            let to = self.routes.neighbours[at];
            let has = self.peers.get(&to).map_or(0, |peer| peer.have.get(origin));
            if to != origin.node() {
                self.relay(now, to, origin, has);
            }
        }
    }

    /// The origin of some entries, if it can be reached.
    pub(super) fn direct(&self, origin: ReplicaId) -> Option<&Peer> {
        let peer = self.peers.get(&origin.node())?;
        (self.routes.is_reached(peer) && peer.replica == Some(origin)).then_some(peer)
    }

    /// How long an origin's entries may be missing before another node is asked for them: about two round trips, and no
    /// time at all when the link to the origin is known to be down.
    pub(super) fn timeout(&self, origin: ReplicaId) -> Time {
        if let Some(peer) = self.direct(origin) {
            let rtt = if peer.is_remote { Time::ZERO } else { peer.rtt };
            return (rtt * 2).max(self.settings.hedge_after_min);
        }
        // A neighbour may have a link to the origin. If none has, one node of the region is to ask another region, and to
        // pass on what it gets.
        let reached = |node: &NodeId| Some((*node, self.peers.get(node).filter(|peer| self.routes.is_reached(peer))?));
        let reached: Vec<(NodeId, &Peer)> = self.routes.neighbours.iter().filter_map(reached).collect();
        let turn = |node: NodeId| preference(origin.node(), node);
        let is_first = reached.iter().all(|(node, _)| turn(self.me.node()) < turn(*node));
        let passes_on = reached.iter().all(|(_, peer)| peer.streams.contains_key(&origin));
        self.settings.hedge_after_min * (u32::from(!is_first) + u32::from(!passes_on))
    }

    /// The peers that can be asked for an origin's entries after `after`, in the order in which they are asked.
    pub(super) fn able_to_send(&self, now: Time, origin: ReplicaId, after: u64) -> Vec<NodeId> {
        let has = |(_, peer): &(&NodeId, &Peer)| self.routes.is_reached(peer) && peer.have.get(origin) > after;
        let is_near = self.counted().any(|it| has(&it));
        let able = self.peers.iter().filter(has).filter(|(_, peer)| !(is_near && peer.is_remote));
        if self.routes.neighbours.is_empty() {
            // The origin sends them anyway.
            return able.map(|(&node, _)| node).filter(|&node| node != origin.node()).collect();
        }
        let place = |node: NodeId, peer: &Peer| match self.routes.is_neighbour(node) {
            true if node == origin.node() => None,
            true if peer.journal.as_ref().is_none_or(|journal| journal.begins_after.get(origin) <= after) => Some(0),
            // The origin may send them to another node of this region, which does not pass them on.
            false if node == origin.node() => {
                let silent_for = now.saturating_sub(peer.heard_at.unwrap_or_default());
                (silent_for < peer.rtt + self.settings.heartbeat * 3).then_some(1)
            }
            _ => Some(2),
        };
        let mut able: Vec<(u8, NodeId)> = able.filter_map(|(&node, peer)| Some((place(node, peer)?, node))).collect();
        able.sort_unstable();
        able.into_iter().map(|(_, node)| node).collect()
    }

    /// Whether a node that was asked for an origin's entries is expected to send them at once: a neighbour, or the origin.
    pub(super) fn answers_soon(&self, node: NodeId, origin: ReplicaId) -> bool {
        !self.routes.neighbours.is_empty() && (self.routes.is_neighbour(node) || node == origin.node())
    }
}

/// Orders the nodes of a region by how well each can receive this replica's entries for all of them, the best first; `None`:
/// not at all. While none of them has caught up, the one that is being sent entries keeps its place.
fn unfitness(me: ReplicaId, node: NodeId, peer: &Peer) -> Option<(bool, u8, bool, u16)> {
    let paused = peer.journal.as_ref().is_some_and(|journal| journal.paused);
    let trouble = peer.reception.trouble();
    (peer.up && peer.greeted)
        .then(|| (paused, trouble, trouble > 0 && !is_standing(me, peer), preference(me.node(), node)))
}

fn is_standing(me: ReplicaId, peer: &Peer) -> bool {
    peer.streams.get(&me).is_some_and(|stream| stream.until.is_none())
}

/// The lower, the rather a node receives the entries of `origin` for its region. The order of the nodes differs from origin to
/// origin, so that they share the load.
fn preference(origin: NodeId, node: NodeId) -> u16 {
    origin.0 ^ node.0
}

/// The window of a stream holds what a fast link carries in a much longer time.
const ACKNOWLEDGED_EVERY: Time = Time::from_millis(50);
