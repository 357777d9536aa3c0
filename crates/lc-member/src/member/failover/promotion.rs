//! Promotion: this node's lease as a primary, and its part in the failover of another node.
//!
//! ```text
//! a failed node -> its lease expires  -> fenced here -> fenced by enough others -> a successor is promoted      -> the round is over
//!                                           └──── it is reachable again ────────────────────────────────────────────┘
//! ```
//!
//! The catalogue records each of these steps ([`FailoverStep`]), and shows this node the steps of the other nodes.

use std::collections::BTreeMap;

use lc_core::{Level, NodeId, ReplicaId};
use lc_policy::{Round, Tables, Votes};
use lc_repl::{Message, Replicator, Time};

use super::counting::Counting;
use super::fencing::Fences;
use super::handovers::Handovers;
use super::heartbeats::{Heartbeats, Progress, Terms};
use super::leases::{LeaseHeartbeat, Leases};
use super::moves::Moves;
use super::write_health::WriteHealth;
use super::write_origins::WriteOrigins;
use crate::member::slices::batches::Received;
use crate::member::{Member, Outgoing};
use crate::{Readiness, Settings};

/// This node's failover state.
pub(crate) struct FailoverState {
    pub(crate) leases: Heartbeats,
    pub(crate) health: WriteHealth,
    pub(crate) handovers: Handovers,
    pub(crate) moves: Moves,
    pub(crate) counting: Counting,
    pub(crate) write_origins: WriteOrigins,
    fences: Fences,
    /// The latest time that was passed to the member.
    now: Time,
    /// When each round reached enough fences.
    enough_since: BTreeMap<(NodeId, u64), Time>,
    /// When each fenced node became reachable again.
    back_since: BTreeMap<NodeId, Time>,
    /// Since when the other nodes have accepted the heartbeats of each fenced node.
    vouched_since: BTreeMap<NodeId, Time>,
    /// True while a primary has just fallen silent.
    is_alert: bool,
    /// Nodes whose heartbeats were refused at the last check.
    refused: Vec<NodeId>,
}

/// A step that this node wants the catalogue to record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FailoverStep {
    /// This node accepts no more entries from another node.
    Fence {
        /// The other node.
        of: NodeId,
        /// The round.
        round: u64,
        /// The other node's replica id.
        replica: ReplicaId,
        /// The last of its entries that this node has.
        last: u64,
        /// The version of the catalogue that this node knows.
        version: u64,
        /// The nodes whose fences are worth waiting for. The last of them promotes the successor.
        live: Vec<u16>,
    },
    /// Enough nodes have fenced another node, so a successor is to be promoted.
    Promotion {
        /// The other node.
        of: NodeId,
        /// The round.
        round: u64,
    },
    /// A fenced node is reachable again, and has not been replaced.
    Reopen {
        /// The fenced node.
        of: NodeId,
        /// The round.
        round: u64,
    },
}

impl FailoverState {
    pub(crate) fn new(random: u64, fences: Fences, progress: Progress) -> FailoverState {
        let leases = Heartbeats::new(random.max(1), progress);
        let (enough_since, back_since) = (BTreeMap::new(), BTreeMap::new());
        let (health, handovers) = (WriteHealth::default(), Handovers::default());
        FailoverState {
            leases,
            health,
            handovers,
            fences,
            now: Time::ZERO,
            enough_since,
            back_since,
            moves: Moves::default(),
            counting: Counting::default(),
            write_origins: WriteOrigins::new(),
            vouched_since: BTreeMap::new(),
            is_alert: false,
            refused: Vec::new(),
        }
    }

    /// Whether this node has fenced a node, and so refuses its entries.
    pub(crate) fn is_fenced(&self, tables: &Tables, node: NodeId) -> bool {
        // An older copy of the catalogue may not show yet that the round is over, and then the fence stays.
        self.fences.round_of(node).is_some_and(|round| round >= tables.homes().round_of(node))
    }

    /// The latest time that was passed to the member.
    pub(crate) fn last_time(&self) -> Time {
        self.now
    }

    /// Whether this node holds its lease, so that no failover can have replaced it.
    pub(crate) fn holds_lease(&self) -> bool {
        self.leases.holds(self.now)
    }

    /// Whether this node refuses to grant a node its lease: it has fenced the node, or an operator has requested a failover.
    fn refuses(&self, tables: &Tables, node: NodeId) -> bool {
        self.is_fenced(tables, node) || tables.homes().rounds.get(&node).is_some_and(|round| round.is_asked)
    }

    /// Covers the fences that an earlier process has written.
    fn pin_fences(&mut self, replicator: &Replicator<Received>) {
        self.refused.iter().for_each(|node| self.fences.pin(*node, replicator.applied()));
    }

    /// Keeps a message from acknowledging entries that came after its receiver was fenced.
    pub(crate) fn limit_acknowledgement(&self, tables: &Tables, to: NodeId, message: &mut Message) {
        if let Message::Hello { durable, .. } | Message::Have { durable, .. } = message
            && self.is_fenced(tables, to)
        {
            *durable = self.fences.acknowledged_to(to, durable);
        }
    }

    /// Whether a node sent a lease heartbeat recently, or nodes exchange none. A node whose disk is down answers no
    /// write, and so counts as silent.
    pub(crate) fn is_heard(&self, settings: &Settings, tables: &Tables, now: Time, node: NodeId) -> bool {
        !tables.needs_leases()
            || settings.as_remote(tables).is_some()
            || self.leases.lock().readiness_of(now, node).is_some_and(|it| !it.is_disk_down())
    }

    /// Whether a primary seems to have failed, so that it would not answer a request now.
    pub(crate) fn seems_lost(&self, settings: &Settings, tables: &Tables, now: Time, node: NodeId) -> bool {
        tables.homes().replaceable.contains(&node)
            && !self.is_heard(settings, tables, now, node)
            && !self.leases.lock().asks(now, node)
    }

    /// How long the other nodes have kept a fenced node from being replaced. This node may have no link to it, and
    /// must then lift its fence to get the node's entries through them.
    fn vouched_for(&mut self, tables: &Tables, now: Time, of: NodeId) -> Time {
        if !self.leases.lock().is_vouched_for(now, of, |peer| tables.homes().excludes(of, peer)) {
            self.vouched_since.remove(&of);
            return Time::ZERO;
        }
        now.saturating_sub(*self.vouched_since.entry(of).or_insert(now))
    }

    /// True if a peer has given up its lease because it cannot write.
    fn has_resigned(&self, now: Time, node: NodeId) -> bool {
        let has_fault = self.leases.lock().readiness_of(now, node).is_some_and(|it| it.fault().is_some());
        has_fault && !self.leases.lock().asks(now, node)
    }

    /// Whether to propose the promotion: all live nodes have reported their fences, so none can have more entries, or
    /// enough have for a while. The nodes propose in turn.
    fn is_time_to_promote(
        &mut self,
        settings: &Settings,
        tables: &Tables,
        now: Time,
        of: NodeId,
        round: &Round,
    ) -> bool {
        let since = *self.enough_since.entry((of, round.number)).or_insert(now);
        self.enough_since.retain(|(node, number), _| *node != of || *number == round.number);
        let rank = round.fenced.iter().position(|node| *node == settings.node).unwrap_or(0) as u32;
        let lives = |node: NodeId| node != of && self.is_heard(settings, tables, now, node);
        let all = settings.peers.iter().all(|peer| !lives(peer.node) || round.fenced.contains(&peer.node));
        let timeout = if all { Time::ZERO } else { LATE_FENCES };
        now.saturating_sub(since) >= timeout + TURN * rank
    }
}

impl Settings {
    /// The votes of this node and its peers.
    pub(crate) fn votes(&self, tables: &Tables) -> Votes {
        let nodes = self.peers.iter().map(|peer| (peer.node, peer.region.as_str()));
        Votes::of(nodes.chain([(self.node, self.region.as_str())]).filter(|(node, _)| tables.homes().votes(*node)))
    }

    fn uses_leases(&self, tables: &Tables) -> bool {
        let is_asked = tables.homes().rounds.values().any(|round| round.is_asked);
        (tables.needs_leases() || is_asked) && self.as_remote(tables).is_none()
    }
}

impl Member {
    /// Sets the current time. Call this before executing a write, because a lease expires without any event.
    pub(crate) fn note_time(&mut self, now: Time) {
        self.failover.now = self.failover.now.max(now);
        self.exchange.answered.begins(now);
    }

    /// Whether this node holds its lease; `None`: no table needs one.
    pub fn lease(&self) -> Option<bool> {
        (self.tables.needs_leases() && self.settings.as_remote(&self.tables).is_none())
            .then(|| self.failover.holds_lease())
    }

    /// Updates the leases with the nodes of the cluster, and the peers that this node has excluded.
    pub(crate) fn update_lease_peers(&mut self) {
        let (me, peers) = (self.settings.node, &self.settings.peers);
        let votes = self.settings.votes(&self.tables);
        self.failover.leases.lock().set_peers(me, peers.iter().map(|peer| peer.node), votes);
        self.failover.leases.lock().exclude(|peer| self.tables.homes().excludes(me, peer));
        self.failover.leases.lock().require(|peer| self.tables.homes().is_about_to_vote(peer));
        self.publish_terms();
    }

    /// The leases of this member, for the thread that keeps them while the member is blocked.
    pub fn heartbeats(&self) -> Heartbeats {
        self.failover.leases.clone()
    }

    /// Tells the heartbeats the rounds and the fences. Call whenever these may have changed, before the member is unlocked.
    fn publish_terms(&self) {
        let (homes, peers) = (self.tables.homes(), || self.settings.peers.iter().map(|peer| peer.node));
        let announces = self.tables.level() >= Level::HANDOVER;
        self.failover.leases.publish(Terms {
            round: homes.round_of(self.settings.node),
            rounds: peers().map(|node| (node, homes.round_of(node))).collect(),
            refused: peers().filter(|node| self.failover.refuses(&self.tables, *node)).collect(),
            // A node of an earlier release would cancel the failover of a primary that still sends it heartbeats.
            sends: self.settings.uses_leases(&self.tables) && (announces || !self.has_given_up_lease()),
            listens: !self.broken,
            reports_blocking: announces,
        });
    }

    /// Extends the timeouts of waiting requests by the time in which this node, or the peer that they wait for, was blocked.
    pub(crate) fn extend_timeouts(&mut self) {
        let Some(delays) = self.failover.leases.take_delays() else { return };
        self.exchange.ack_waiters.delay(delays.own);
        self.commits.delay(delays.own);
        self.exchange.requests.delay(&delays);
        self.exchange.forwarding.delay(&delays);
    }

    /// Sends lease heartbeats when they are due, and fences failed nodes. Call often.
    pub(crate) fn tick_failover(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        self.note_time(now);
        self.extend_timeouts();
        self.tick_moves(now, out);
        self.failover.is_alert = false;
        let tables = self.tables.clone();
        let homes = tables.homes();
        if !self.settings.uses_leases(&self.tables) {
            return self.failover.leases.tick(now, out);
        }
        let refused: Vec<NodeId> = self
            .settings
            .peers
            .iter()
            .map(|peer| peer.node)
            .filter(|&node| self.failover.refuses(&self.tables, node))
            .collect();
        for node in std::mem::replace(&mut self.failover.refused, refused.clone()) {
            if !refused.contains(&node) {
                self.failover.leases.lock().takes_again(now, node);
            }
        }
        self.failover.pin_fences(&self.replicator);
        let (readiness, resigns) = (self.readiness(), self.has_given_up_lease());
        let announces = tables.level() >= Level::HANDOVER;
        self.failover.leases.lock().announce(if announces { readiness } else { Readiness::Unknown }, resigns);
        self.publish_terms();
        self.failover.leases.tick(now, out);
        let has_fallen_silent = |node: &NodeId| self.silent_for(now, *node).is_some_and(|it| ALERT.contains(&it));
        self.failover.is_alert = homes.replaceable.iter().any(has_fallen_silent);
        // A fence is written while the member is locked, so a stalled disk would stop the whole node.
        if matches!(readiness, Readiness::DiskStalled | Readiness::Stopping) {
            return;
        }
        for peer in self.settings.peers.clone() {
            let node = peer.node;
            let asked = homes.rounds.get(&node).is_some_and(|round| round.is_asked);
            let is_lost = |leases: &Leases| {
                homes.replaceable.contains(&node) && leases.is_lost(now, node, |peer| homes.excludes(node, peer))
            };
            if !self.failover.is_fenced(&self.tables, node)
                && self.failover.leases.begin_fence(now, node, |leases| asked || is_lost(leases))
            {
                let fenced = self.failover.fences.fence(self.disk.as_ref(), node, homes.round_of(node));
                // Entries that wait for their dependencies must not be applied either, because the fence's report does
                // not include them.
                self.replicator.retain_waiting(|waiting| waiting.entry.dot.replica.node() != node);
                if let Err(error) = fenced {
                    // Without a durable fence this node must not take part in the failover. The other nodes may be enough.
                    self.health.stranded = Some("it cannot record on disk that it has fenced a failed node");
                    let _ = error;
                }
                self.failover.fences.pin(node, self.replicator.applied());
            }
        }
    }

    pub(crate) fn on_lease(&mut self, now: Time, from: NodeId, heartbeat: &LeaseHeartbeat) {
        self.note_time(now);
        self.failover.leases.heard(now, from, heartbeat);
    }

    /// The state that a peer announces; `None` if lease heartbeats are off, or the peer has sent none recently.
    pub fn readiness_of(&self, now: Time, node: NodeId) -> Option<Readiness> {
        self.failover.leases.lock().readiness_of(now, node).filter(|_| self.tables.needs_leases())
    }

    /// How long a node has sent no lease heartbeat; `None` if they are off, or it never sent one.
    pub fn silent_for(&self, now: Time, node: NodeId) -> Option<Time> {
        self.failover.leases.lock().silent_for(now, node).filter(|_| self.tables.needs_leases())
    }

    /// True if a majority that includes this node has missed a node's heartbeats for a while.
    pub fn is_suspected(&self, now: Time, node: NodeId) -> bool {
        self.failover.leases.lock().is_suspected(now, node, |_| false)
    }

    /// True if a majority suspects a primary with automatic failover.
    pub fn expects_failover(&self, now: Time) -> bool {
        self.tables.homes().replaceable.iter().any(|node| *node != self.settings.node && self.is_suspected(now, *node))
    }

    /// True while a failover or a move is near, so that every tick counts.
    pub fn is_primary_changing(&self) -> bool {
        self.failover.is_alert || !self.tables.homes().moving.is_empty()
    }

    /// The steps that the catalogue should record now. A step is returned until the catalogue shows it.
    pub fn failover_steps(&mut self, now: Time) -> Vec<FailoverStep> {
        self.note_time(now);
        let (rounds, mut steps) = (self.tables.homes().rounds.clone(), Vec::new());
        let peers: Vec<NodeId> = self.settings.peers.iter().map(|peer| peer.node).collect();
        for of in peers {
            let round = rounds.get(&of).cloned().unwrap_or_default();
            if self.failover.fences.round_of(of) != Some(round.number) {
                self.failover.back_since.remove(&of);
                self.failover.vouched_since.remove(&of);
                continue;
            }
            if !round.fenced.contains(&self.settings.node) {
                steps.extend(self.fence_step(now, of, &round));
            } else if round.is_enough && self.failover.is_time_to_promote(&self.settings, &self.tables, now, of, &round)
            {
                steps.push(FailoverStep::Promotion { of, round: round.number });
            }
            // An operator's request expires whether or not the node requests a lease.
            let back =
                self.failover.leases.lock().hears(now, of) && (round.is_asked || !self.failover.has_resigned(now, of));
            let since = *self.failover.back_since.entry(of).or_insert(now);
            if !back {
                self.failover.back_since.remove(&of);
            } else if now.saturating_sub(since) >= if round.is_asked { ASKED_FOR } else { BACK_FOR } {
                steps.push(FailoverStep::Reopen { of, round: round.number });
                continue;
            }
            if !round.is_asked && self.failover.vouched_for(&self.tables, now, of) >= VOUCHED_FOR {
                steps.push(FailoverStep::Reopen { of, round: round.number });
            }
        }
        steps
    }

    /// The report of a fence, once all entries that it covers are durable. A node that lacks records fetches them
    /// first. Otherwise a new primary could write a record that no other region has, and if that primary failed too, no
    /// node would have the record without its discarded writes.
    fn fence_step(&self, now: Time, of: NodeId, round: &Round) -> Option<FailoverStep> {
        // A node that asks for its lease again was only paused. Below level 13, the catalogue can end the first round only
        // once it has recorded a fence.
        let can_reopen = self.tables.level() >= Level::CONSENSUS || round.number > 0 || !round.fenced.is_empty();
        let is_back = can_reopen && self.failover.leases.lock().asks(now, of);
        if !round.is_asked && (!self.records.missing.is_empty() || is_back) {
            return None;
        }
        // This node's last entries are recorded first: the writes of its successor that a fence keeps may depend on them.
        if self.tables.homes().moving.values().any(|it| it.from == self.settings.node.0 && it.to == Some(of.0)) {
            return None;
        }
        // Any node that has reported its fence can be chosen as the successor, unless the catalogue knows that it cannot write.
        let is_eligible = match self.tables.level() >= Level::HANDOVER {
            true => self.is_health_recorded(),
            false => !self.readiness().is_disk_down(),
        };
        if !is_eligible {
            return None;
        }
        let replica = self.tables.homes().replica_of(of);
        let last = self.replicator.applied().get(replica);
        // The report names only the present incarnation. Without an entry of it, nothing makes the successor wait for earlier ones.
        if last == 0 && self.replicator.lacks_any(|origin| origin.node() == of && origin != replica) {
            return None;
        }
        let live = self
            .settings
            .peers
            .iter()
            .map(|peer| peer.node)
            .filter(|node| *node != of && self.failover.is_heard(&self.settings, &self.tables, now, *node));
        let live = live.chain([self.settings.node]).map(|node| node.0);
        (self.replicator.durable().get(replica) >= last).then_some(FailoverStep::Fence {
            of,
            round: round.number,
            replica,
            last,
            version: self.tables.version,
            live: if self.tables.level() >= Level::CONSENSUS { live.collect() } else { Vec::new() },
        })
    }
}

/// How long to wait for the fences of the remaining live nodes once there are enough.
const LATE_FENCES: Time = Time::from_millis(300);
/// The next node proposes the promotion after this delay, if the previous node has not.
const TURN: Time = Time::from_millis(150);
/// A fenced node that is reachable again for this long stays the primary.
const BACK_FOR: Time = Time::from_millis(200);
/// Longer than the promises that a node makes to every peer when it starts.
const VOUCHED_FOR: Time = Time::from_secs(2);
/// The silence of a primary during which its failover is expected.
const ALERT: std::ops::Range<Time> = Time::from_millis(400)..Time::from_secs(3);
/// The delay for a node that is reachable again, if an operator requested the failover and then abandoned it.
const ASKED_FOR: Time = Time::from_secs(15);
