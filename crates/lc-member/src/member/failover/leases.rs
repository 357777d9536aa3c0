//! Leases: how a primary knows that no failover has replaced it, and how the other nodes agree that it has failed.
//!
//! Nodes send each other a lease heartbeat every 100 ms, which echoes the send time of the last heartbeat accepted from
//! the other side. A node that accepts a heartbeat promises not to help replace its sender for 1012 ms. The sender
//! relies on that promise for 1000 ms from the earlier moment at which it sent the heartbeat. So its lease expires
//! before the promises do, provided that clock rates differ by at most 1 %; clocks are never compared with each other.
//! [`Votes`] defines how many grants make a lease.
//!
//! A node *suspects* a peer whose heartbeats it has not accepted for 550 ms, and says so in its own. It fences the peer
//! when its own promise expires, if a majority suspects the peer by then. The failover still needs the fences of a
//! majority, so suspicion only saves the wait for each other's heartbeats.
//!
//! In:    lease heartbeats, the time of this node.
//! Out:   lease heartbeats to send; whether this node holds its lease; which nodes may be replaced.
//! Never: the catalogue, records.

use std::collections::BTreeMap;

use lc_core::{NodeId, NodeSet};
use lc_policy::Votes;
use lc_repl::{Time, is_due};

use crate::Readiness;

/// A lease heartbeat from one node to another.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LeaseHeartbeat {
    /// The random number of the sending process, and the send time by its own clock in ns.
    pub sent: (u64, u64),
    /// `sent` of the last heartbeat that the sender accepted from the receiver. `None` if it promises the receiver nothing.
    pub taken: Option<(u64, u64)>,
    /// The receiver's failover round, as the sender knows it.
    pub round: u64,
    /// The nodes that the sender does not suspect.
    pub stands_by: NodeSet,
    /// True if the sender requests a lease. It does not if it has given the lease up, or if it reaches too few nodes to
    /// learn that it was replaced.
    pub hears_most: bool,
    /// The sender's ability to execute writes.
    pub readiness: Readiness,
    /// True if one long operation blocks the sender, so that its answers will be late.
    pub is_blocked: bool,
}

/// The promises of other nodes to this node, and its promises to them.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    process: u64,
    /// When this process began to send heartbeats. That counts as a promise to every node: an earlier process may have
    /// made promises, and other nodes start a little later.
    began: Time,
    last_sent: Option<Time>,
    /// `stands_by` of the last heartbeats.
    announced: NodeSet,
    /// When this process continued after a pause of its own.
    resumed: Option<Time>,
    me: u16,
    votes: Votes,
    peers: BTreeMap<NodeId, Peer>,
    /// The state that this node announces, and whether it has given up its lease.
    readiness: Readiness,
    resigns: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Peer {
    /// True if this node does not count the peer's grants.
    is_excluded: bool,
    /// True if this node has no lease without the peer's grant.
    is_required: bool,
    heard: Option<Time>,
    /// The last heartbeat accepted from the peer: its `sent`, and when it arrived.
    taken: Option<((u64, u64), Time)>,
    /// The send time of the last heartbeat that the peer accepted from this node.
    granted: Option<Time>,
    /// When this node began to accept the peer's heartbeats again.
    taken_again: Time,
    stands_by: NodeSet,
    asks: bool,
    readiness: Readiness,
    /// The peer's process, and the time since which it has been ready without a break.
    ready_since: Option<(u64, Time)>,
}

impl Peer {
    fn is_heard(&self, now: Time) -> bool {
        self.heard.is_some_and(|at| now.saturating_sub(at) < HEARD_WITHIN)
    }
}

impl Leases {
    pub(crate) fn of_process(random: u64) -> Leases {
        Leases { process: random, ..Leases::default() }
    }

    /// Sets this node, the other nodes and the votes of all of them.
    pub(crate) fn set_peers(&mut self, me: NodeId, peers: impl Iterator<Item = NodeId>, votes: Votes) {
        let mut before = std::mem::take(&mut self.peers);
        self.peers = peers.map(|node| (node, before.remove(&node).unwrap_or_default())).collect();
        (self.me, self.votes) = (me.0, votes);
    }

    /// Sets the peers whose grants do not count.
    pub(crate) fn exclude(&mut self, is_excluded: impl Fn(NodeId) -> bool) {
        self.peers.iter_mut().for_each(|(node, peer)| peer.is_excluded = is_excluded(*node));
    }

    /// Sets the peers without whose grants this node has no lease.
    pub(crate) fn require(&mut self, is_required: impl Fn(NodeId) -> bool) {
        self.peers.iter_mut().for_each(|(node, peer)| peer.is_required = is_required(*node));
    }

    /// Sets the state that the next heartbeats announce. A node that resigns requests no lease, so the promises to it expire.
    pub(crate) fn announce(&mut self, readiness: Readiness, resigns: bool) {
        (self.readiness, self.resigns) = (readiness, resigns);
    }

    fn is_lease_quorum(&self, counts: impl Fn(&Peer) -> bool) -> bool {
        let grants = |node: NodeId| self.peers.get(&node).is_some_and(|peer| !peer.is_excluded && counts(peer));
        !self.resigns
            && self.votes.is_lease_quorum(NodeId(self.me), grants)
            && self.peers.values().all(|peer| !peer.is_required || counts(peer))
    }

    /// Whether this node holds its lease, so that no failover can have replaced it.
    pub(crate) fn holds(&self, now: Time) -> bool {
        self.is_lease_quorum(|peer| peer.granted.is_some_and(|sent| now + MARGIN < sent + LEASE))
    }

    /// True if this node and the reachable peers that satisfy `counts` have a majority of the votes.
    pub(crate) fn hears_majority(&self, now: Time, counts: impl Fn(NodeId) -> bool) -> bool {
        self.is_majority_with(|node| self.hears(now, node) && counts(node))
    }

    /// True if this node and the peers that satisfy `counts` have a majority of the votes.
    pub(crate) fn is_majority_with(&self, counts: impl Fn(NodeId) -> bool) -> bool {
        self.votes.is_majority(|node| node.0 == self.me || counts(node))
    }

    /// True if a heartbeat of a peer has arrived within `limit`, and did not report that its disk is down.
    pub(crate) fn has_worked_within(&self, now: Time, node: NodeId, limit: Time) -> bool {
        let peer = self.peers.get(&node).filter(|peer| !peer.readiness.is_disk_down());
        peer.and_then(|peer| peer.heard).is_some_and(|at| now.saturating_sub(at) < limit)
    }

    /// True if this node has run without a pause for so long that the silence of a peer is not its own fault.
    pub(crate) fn has_listened_for(&self, now: Time, time: Time) -> bool {
        let is_running = self.last_sent.is_some_and(|last| now < last + OWN_PAUSE);
        is_running && now >= self.began.max(self.resumed.unwrap_or_default()) + time
    }

    /// True if a majority has been silent for a while, and no node within reach grants `primary` its lease.
    pub(crate) fn has_lost_majority(&self, now: Time, primary: Option<NodeId>) -> bool {
        // After a pause of its own, this node has yet to read the heartbeats that have queued up.
        let is_running = self.last_sent.is_some_and(|last| now < last + OWN_PAUSE);
        let is_live = |peer: &Peer| now < peer.heard.unwrap_or_default().max(self.began) + MAJORITY_LOST_AFTER;
        let is_granted = |node: NodeId| {
            !self.suspects(now, node) || self.peers.keys().any(|peer| self.opinion(now, *peer, node) == Some(false))
        };
        is_running
            && !self.votes.is_majority(|node| node.0 == self.me || self.peers.get(&node).is_some_and(is_live))
            && !primary.is_some_and(is_granted)
    }

    /// The heartbeats that are due. `round_of` gives a node's failover round, and `is_fenced` whether this node has fenced it.
    pub(crate) fn heartbeats(
        &mut self,
        now: Time,
        round_of: impl Fn(NodeId) -> u64,
        is_fenced: impl Fn(NodeId) -> bool,
    ) -> Vec<(NodeId, LeaseHeartbeat)> {
        let pause = self.last_sent.map(|last| now.saturating_sub(last));
        if pause.is_none_or(|pause| pause > PROMISE) {
            self.began = now;
        }
        if pause.is_some_and(|pause| pause > OWN_PAUSE) {
            self.resumed = Some(now);
        }
        let stands_by = NodeSet::from_parts(0, self.peers.keys().copied().filter(|node| !self.suspects(now, *node)));
        // A new suspicion is announced at once.
        if self.last_sent.is_some_and(|last| !is_due(last, now, EVERY)) && self.announced.is_subset(&stands_by) {
            return Vec::new();
        }
        (self.last_sent, self.announced) = (Some(now), stands_by);
        let (hears_most, readiness) = (self.is_lease_quorum(|peer| peer.is_heard(now)), self.readiness);
        let heartbeat = |(&node, peer): (&NodeId, &Peer)| {
            let taken = peer.taken.filter(|_| !is_fenced(node)).map(|(sent, _)| sent);
            let sent = (self.process, now.as_nanos() as u64);
            (
                node,
                LeaseHeartbeat {
                    sent,
                    taken,
                    round: round_of(node),
                    stands_by,
                    hears_most,
                    readiness,
                    is_blocked: false,
                },
            )
        };
        self.peers.iter().map(heartbeat).collect()
    }

    /// Handles a heartbeat. `round` is this node's own failover round, and `is_fenced` is true if this node has fenced
    /// the sender.
    pub(crate) fn heard(&mut self, now: Time, from: NodeId, heartbeat: &LeaseHeartbeat, round: u64, is_fenced: bool) {
        let process = self.process;
        let Some(peer) = self.peers.get_mut(&from) else { return };
        let is_unbroken = peer.heard.is_some_and(|at| now.saturating_sub(at) < LEASE);
        let since = peer.ready_since.filter(|(process, _)| is_unbroken && *process == heartbeat.sent.0);
        let is_ready = heartbeat.readiness == Readiness::Ready && heartbeat.hears_most;
        peer.ready_since = is_ready.then(|| since.unwrap_or((heartbeat.sent.0, now)));
        (peer.heard, peer.stands_by) = (Some(now), heartbeat.stands_by);
        (peer.asks, peer.readiness) = (heartbeat.hears_most, heartbeat.readiness);
        if heartbeat.hears_most && !is_fenced {
            peer.taken = Some((heartbeat.sent, now));
        }
        // A sender that knows a later round may know that this node has been replaced.
        if let Some((by, sent_ns)) = heartbeat.taken
            && by == process
            && heartbeat.round <= round
        {
            peer.granted = peer.granted.max(Some(Time::from_nanos(sent_ns).min(now)));
        }
    }

    /// Starts to accept a node's heartbeats again. This counts as accepting one, or the node would seem to have failed
    /// before its next heartbeat can arrive.
    pub(crate) fn takes_again(&mut self, now: Time, node: NodeId) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.taken_again = now;
        }
    }

    /// Whether a heartbeat from a node arrived recently.
    pub(crate) fn hears(&self, now: Time, node: NodeId) -> bool {
        self.readiness_of(now, node).is_some()
    }

    /// The state that a peer announces; `None` without a recent heartbeat.
    pub(crate) fn readiness_of(&self, now: Time, node: NodeId) -> Option<Readiness> {
        self.peers.get(&node).filter(|peer| peer.is_heard(now)).map(|peer| peer.readiness)
    }

    /// How long a peer has been ready to become a primary; `None` if it is not ready.
    pub(crate) fn ready_for(&self, now: Time, node: NodeId) -> Option<Time> {
        let (_, since) = self.peers.get(&node).filter(|peer| peer.is_heard(now))?.ready_since?;
        Some(now.saturating_sub(since))
    }

    /// True if a peer requested a lease in a recent heartbeat.
    pub(crate) fn asks(&self, now: Time, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.is_heard(now) && peer.asks)
    }

    /// How long a node has been silent; `None` if it never sent a heartbeat.
    pub(crate) fn silent_for(&self, now: Time, node: NodeId) -> Option<Time> {
        self.peers.get(&node)?.heard.map(|at| now.saturating_sub(at))
    }

    /// Whether this node has an unexpired promise to another node.
    pub(crate) fn stands_by(&self, now: Time, node: NodeId) -> bool {
        now < self.promised_at(node) + PROMISE
    }

    /// How long this node has accepted no heartbeat of a peer.
    pub(crate) fn unpromised_for(&self, now: Time, node: NodeId) -> Time {
        now.saturating_sub(self.promised_at(node))
    }

    fn promised_at(&self, node: NodeId) -> Time {
        let taken = |peer: &Peer| peer.taken.map_or(peer.taken_again, |(_, at)| at.max(peer.taken_again));
        self.peers.get(&node).map(taken).unwrap_or_default().max(self.began)
    }

    /// True if this node has accepted no heartbeat of a peer for a while. After a pause of its own it first reads the
    /// heartbeats that have queued up: an overloaded machine may have paused the peer as well.
    pub(crate) fn suspects(&self, now: Time, node: NodeId) -> bool {
        let silence = self.unpromised_for(now, node);
        let has_just_resumed = self.resumed.is_some_and(|at| now < at + AFTER_OWN_PAUSE);
        silence >= if has_just_resumed { SILENCE_MAX } else { SUSPECTED_AFTER }
    }

    /// True if a majority that includes this node suspects a node. One bad link is not enough for that. Peers that the
    /// node has excluded count as agreeing.
    pub(crate) fn is_suspected(&self, now: Time, node: NodeId, is_excluded: impl Fn(NodeId) -> bool) -> bool {
        let agrees =
            |other: NodeId| other.0 == self.me || is_excluded(other) || self.opinion(now, other, node) == Some(true);
        self.suspects(now, node) && self.votes.is_majority(|other| other != node && agrees(other))
    }

    /// True if this node's promise to a node has expired, and a majority suspects that node.
    pub(crate) fn is_lost(&self, now: Time, node: NodeId, is_excluded: impl Fn(NodeId) -> bool) -> bool {
        !self.stands_by(now, node) && self.is_suspected(now, node, is_excluded)
    }

    /// True if so many peers accept a node's heartbeats that no majority can fence it.
    pub(crate) fn is_vouched_for(&self, now: Time, node: NodeId, is_excluded: impl Fn(NodeId) -> bool) -> bool {
        let vouches = |other: NodeId| !is_excluded(other) && self.opinion(now, other, node) == Some(false);
        !self.votes.is_majority(|other| other != node && !vouches(other))
    }

    /// Whether `peer` suspects `node`; `None` without a recent heartbeat from `peer`.
    fn opinion(&self, now: Time, peer: NodeId, node: NodeId) -> Option<bool> {
        let peer = self.peers.get(&peer).filter(|peer| peer.is_heard(now))?;
        Some(!peer.stands_by.contains(node))
    }
}

/// The interval between lease heartbeats.
const EVERY: Time = Time::from_millis(100);
/// A granted lease lasts this long after the heartbeat was sent.
const LEASE: Time = Time::from_millis(1000);
/// A promise lasts this long after the heartbeat arrived, by the receiver's clock.
const PROMISE: Time = Time::from_millis(1012);
/// A write or a read that begins under a lease has ended within this time.
const MARGIN: Time = Time::from_millis(50);
const HEARD_WITHIN: Time = Time::from_millis(500);
/// Early enough for the catalogue to elect a leader before the promises expire.
const SUSPECTED_AFTER: Time = Time::from_millis(550);
/// Twice the lease, so that writes wait out a short interruption.
const MAJORITY_LOST_AFTER: Time = Time::from_secs(2);
/// A longer gap between this node's own heartbeats is a pause of the process.
const OWN_PAUSE: Time = Time::from_millis(400);
/// A peer that was paused too needs a round trip to ask for its lease again.
const AFTER_OWN_PAUSE: Time = Time::from_millis(500);
/// Pauses that keep coming must not prevent a failover.
const SILENCE_MAX: Time = Time::from_secs(3);

#[cfg(test)]
mod tests {
    use lc_core::NodeId;
    use lc_policy::Votes;
    use lc_repl::Time;

    use super::Leases;
    use crate::Readiness;

    const MS: fn(u64) -> Time = Time::from_millis;

    /// Nodes 1 to 3 in regions of their own.
    fn three() -> Vec<Leases> {
        let all = [1, 2, 3].map(NodeId);
        let leases = |me: &NodeId| {
            let mut leases = Leases::of_process(u64::from(me.0) + 100);
            let votes = Votes::of(all.into_iter().zip(["a", "b", "c"]));
            leases.set_peers(*me, all.into_iter().filter(|node| node != me), votes);
            leases
        };
        all.iter().map(leases).collect()
    }

    /// Advances time in steps of 100 ms, and drops the heartbeats of the nodes in `cut`.
    fn run(nodes: &mut [Leases], from_ms: u64, to_ms: u64, cut: &[u16], round: u64) {
        for at in (from_ms..to_ms).step_by(100) {
            for index in 0..nodes.len() {
                let me = index as u16 + 1;
                for (to, heartbeat) in
                    nodes[index].heartbeats(MS(at), |node| if node.0 == 1 { round } else { 0 }, |_| false)
                {
                    if !cut.contains(&me) && !cut.contains(&to.0) {
                        nodes[usize::from(to.0) - 1].heard(MS(at + 40), NodeId(me), &heartbeat, 0, false);
                    }
                }
            }
        }
    }

    #[test]
    fn a_partitioned_node_loses_its_lease_before_the_others_agree_that_it_has_failed() {
        let mut nodes = three();
        assert!(!nodes[0].holds(MS(0)), "nobody has promised anything yet");
        run(&mut nodes, 0, 1000, &[], 0);
        assert!(nodes.iter().all(|node| node.holds(MS(1000))));
        run(&mut nodes, 1000, 1800, &[1], 0);
        assert!(nodes[0].holds(MS(1700)) && !nodes[1].is_lost(MS(1700), NodeId(1), |_| false));
        run(&mut nodes, 1800, 2200, &[1], 0);
        assert!(!nodes[0].holds(MS(1900)));
        assert!(nodes[1].is_lost(MS(2200), NodeId(1), |_| false) && nodes[2].is_lost(MS(2200), NodeId(1), |_| false));
        assert!(nodes[1].holds(MS(2200)) && !nodes[1].is_lost(MS(2200), NodeId(3), |_| false));
        assert!(!nodes[0].is_lost(MS(2200), NodeId(2), |_| false), "the one that is cut off is no majority");
    }

    #[test]
    fn a_failed_node_is_lost_at_the_moment_when_the_promise_expires() {
        let mut nodes = three();
        run(&mut nodes, 0, 1000, &[], 0);
        run(&mut nodes, 1000, 1700, &[1], 0);
        assert!(nodes[1].is_suspected(MS(1700), NodeId(1), |_| false) && nodes[0].holds(MS(1700)));
        // The last heartbeat arrived at 940 ms. No heartbeat after 1640 ms is needed.
        assert!(!nodes[1].is_lost(MS(1951), NodeId(1), |_| false) && nodes[1].is_lost(MS(1952), NodeId(1), |_| false));
        assert!(!nodes[1].is_vouched_for(MS(1952), NodeId(1), |_| false));
    }

    #[test]
    fn nodes_that_were_paused_themselves_give_a_silent_node_more_time() {
        let mut nodes = three();
        run(&mut nodes, 0, 1000, &[], 0);
        run(&mut nodes, 1800, 2200, &[1], 0);
        assert!(!nodes[1].stands_by(MS(2200), NodeId(1)) && !nodes[1].is_lost(MS(2200), NodeId(1), |_| false));
        run(&mut nodes, 2200, 2500, &[1], 0);
        assert!(nodes[1].is_lost(MS(2500), NodeId(1), |_| false));
    }

    #[test]
    fn a_node_that_resigns_counts_as_failed_but_still_grants_leases() {
        let mut nodes = three();
        run(&mut nodes, 0, 1000, &[], 0);
        nodes[0].announce(Readiness::DiskFailed, true);
        assert!(!nodes[0].holds(MS(1000)));
        run(&mut nodes, 1000, 2300, &[], 0);
        assert!(nodes[1].is_lost(MS(2300), NodeId(1), |_| false) && !nodes[1].asks(MS(2300), NodeId(1)));
        assert_eq!(nodes[1].readiness_of(MS(2300), NodeId(1)), Some(Readiness::DiskFailed));
        run(&mut nodes, 2300, 4000, &[3], 0);
        assert!(nodes[1].holds(MS(4000)));
    }

    #[test]
    fn only_a_node_that_has_been_isolated_for_two_seconds_has_lost_its_majority() {
        let mut nodes = three();
        run(&mut nodes, 0, 1000, &[], 0);
        run(&mut nodes, 1000, 2500, &[1], 0);
        assert!(!nodes[0].has_lost_majority(MS(2500), None));
        run(&mut nodes, 2500, 3100, &[1], 0);
        assert!(nodes[0].has_lost_majority(MS(3100), None) && nodes[0].has_lost_majority(MS(3100), Some(NodeId(2))));
        assert!(!nodes[1].has_lost_majority(MS(3100), Some(NodeId(1))));
        assert!(!nodes[1].has_lost_majority(MS(9000), None), "it was paused itself");
    }

    #[test]
    fn the_grant_of_an_excluded_peer_does_not_count() {
        let mut nodes = three();
        run(&mut nodes, 0, 1000, &[3], 0);
        assert!(nodes[0].holds(MS(1000)));
        nodes[0].exclude(|node| node == NodeId(2));
        assert!(!nodes[0].holds(MS(1000)));
    }

    #[test]
    fn a_promise_from_before_a_start_is_kept() {
        let mut nodes = three();
        run(&mut nodes, 0, 1000, &[], 0);
        let mut reinitialized = three().remove(1);
        reinitialized.heartbeats(MS(1000), |_| 0, |_| false);
        assert!(reinitialized.stands_by(MS(2000), NodeId(1)) && !reinitialized.stands_by(MS(2013), NodeId(1)));
    }

    #[test]
    fn a_node_that_is_back_has_time_to_send_a_heartbeat() {
        let mut nodes = three();
        run(&mut nodes, 0, 1000, &[], 0);
        run(&mut nodes, 1000, 3000, &[1], 0);
        assert!(nodes[1].is_lost(MS(3000), NodeId(1), |_| false));
        nodes[1].takes_again(MS(3000), NodeId(1));
        assert!(!nodes[1].is_lost(MS(3000), NodeId(1), |_| false));
        assert!(nodes[1].stands_by(MS(4011), NodeId(1)) && !nodes[1].stands_by(MS(4012), NodeId(1)));
    }

    #[test]
    fn nodes_that_know_a_later_round_grant_nothing() {
        let mut nodes = three();
        run(&mut nodes, 0, 3000, &[], 1);
        assert!(!nodes[0].holds(MS(3000)), "it has not heard yet that it was replaced");
        assert!(nodes[1].holds(MS(3000)));
    }

    #[test]
    fn a_node_that_can_send_but_not_receive_is_replaced() {
        let mut nodes = three();
        run(&mut nodes, 0, 1000, &[], 0);
        for at in (1000..3000).step_by(100) {
            for index in 0..3 {
                for (to, heartbeat) in
                    nodes[index].heartbeats(MS(at), |_| 0, |_| false).into_iter().filter(|(to, _)| to.0 != 1)
                {
                    nodes[usize::from(to.0) - 1].heard(MS(at + 40), NodeId(index as u16 + 1), &heartbeat, 0, false);
                }
            }
        }
        assert!(!nodes[0].holds(MS(3000)) && nodes[1].is_lost(MS(3000), NodeId(1), |_| false));
    }
}
