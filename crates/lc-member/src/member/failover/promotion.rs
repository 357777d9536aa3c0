//! Deciding for a region: this node's lease on its own place, and its part in taking the place of a node that is lost.
//!
//! ```text
//! a lost node -> its promises run out -> sealed here -> sealed by enough others -> another node takes its place -> the round is over
//!                                           └──── it is heard again ────────────────────────────────────────────────┘
//! ```
//!
//! The catalogue records each of these steps ([`FailoverStep`]), and tells this node what others have done.

use std::collections::BTreeMap;

use lc_core::{Level, NodeId, ReplicaId};
use lc_policy::{Round, Votes};
use lc_repl::{Message, Time};

use super::fencing::Seals;
use super::handovers::Handovers;
use super::leases::{LeasePulse, Leases};
use super::write_health::WriteHealth;
use crate::member::{Member, Outgoing};
use crate::{Readiness, wire};

/// Places that may change, as this node knows them.
pub(crate) struct Places {
    pub(crate) leases: Leases,
    pub(crate) health: WriteHealth,
    pub(crate) handovers: Handovers,
    seals: Seals,
    /// The latest time that this node was told.
    now: Time,
    /// For each round that has enough seals, since when.
    enough_since: BTreeMap<(NodeId, u64), Time>,
    /// For each sealed node that is heard, since when.
    back_since: BTreeMap<NodeId, Time>,
    /// Nodes whose pulses were not taken when this was last looked at.
    refused: Vec<NodeId>,
}

/// A step that this node wants the catalogue to record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FailoverStep {
    /// This node takes no more entries of another one.
    Seal {
        /// The other node.
        of: NodeId,
        /// The round.
        round: u64,
        /// The replica that it is.
        replica: ReplicaId,
        /// Its last entry that is here.
        last: u64,
        /// The version of the catalogue that this node knows.
        version: u64,
    },
    /// Enough nodes have sealed another one: its place is to be taken.
    TakeOver {
        /// The other node.
        of: NodeId,
        /// The round.
        round: u64,
    },
    /// A sealed node is heard again, and nobody has taken its place.
    Reopen {
        /// The sealed node.
        of: NodeId,
        /// The round.
        round: u64,
    },
}

impl Places {
    pub(crate) fn new(random: u64, seals: Seals) -> Places {
        let leases = Leases::of_process(random.max(1));
        let (enough_since, back_since) = (BTreeMap::new(), BTreeMap::new());
        let (health, handovers) = (WriteHealth::default(), Handovers::default());
        Places { leases, health, handovers, seals, now: Time::ZERO, enough_since, back_since, refused: Vec::new() }
    }
}

impl Member {
    /// Tells the member the time before it decides something: a lease ends by itself.
    pub(crate) fn note_time(&mut self, now: Time) {
        self.places.now = self.places.now.max(now);
        self.exchange.answered.begins(now);
    }

    /// The last time that the member was told.
    pub(crate) fn last_time(&self) -> Time {
        self.places.now
    }

    /// Whether nobody can have taken this node's place.
    pub(crate) fn holds_lease(&self) -> bool {
        self.places.leases.holds(self.places.now)
    }

    /// Whether this node holds its lease; `None`: no table needs one.
    pub fn lease(&self) -> Option<bool> {
        self.tables.needs_leases().then(|| self.holds_lease())
    }

    /// Whether entries of a node are not taken now.
    pub(crate) fn is_sealed(&self, node: NodeId) -> bool {
        // An older copy of the catalogue may not show yet that the round is over, and then the seal stays.
        self.places.seals.round_of(node).is_some_and(|round| round >= self.tables.homes().round_of(node))
    }

    /// Whether this node makes the other one no promises: it has sealed it, or an operator wants it replaced.
    fn refuses(&self, node: NodeId) -> bool {
        self.is_sealed(node) || self.tables.homes().rounds.get(&node).is_some_and(|round| round.is_asked)
    }

    /// Gives the leases the nodes of the cluster, and the peers that this node has excluded.
    pub(crate) fn tell_leases(&mut self) {
        let (me, peers) = (self.settings.node, &self.settings.peers);
        let nodes = peers.iter().map(|peer| (peer.node, peer.region.as_str()));
        let votes = Votes::of(nodes.chain([(me, self.settings.region.as_str())]));
        self.places.leases.set_peers(me, peers.iter().map(|peer| peer.node), votes);
        self.places.leases.exclude(|peer| self.tables.homes().excludes(me, peer));
    }

    /// Covers the fences that an earlier process has written.
    fn pin_fences(&mut self) {
        self.places.refused.iter().for_each(|node| self.places.seals.pin(*node, self.replicator.applied()));
    }

    /// Keeps a message from acknowledging entries that came after its receiver was fenced.
    pub(crate) fn limit_acknowledgement(&self, to: NodeId, message: &mut Message) {
        if let Message::Hello { durable, .. } | Message::Have { durable, .. } = message
            && self.is_sealed(to)
        {
            *durable = self.places.seals.acknowledged_to(to, durable);
        }
    }

    /// Sends pulses when they are due, and seals nodes that are lost. Call often.
    pub(crate) fn tick_failover(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        self.note_time(now);
        let tables = self.tables.clone();
        let homes = tables.homes();
        if !self.tables.needs_leases() && homes.rounds.values().all(|round| !round.is_asked) {
            return;
        }
        let refused: Vec<NodeId> =
            self.settings.peers.iter().map(|peer| peer.node).filter(|&node| self.refuses(node)).collect();
        for node in std::mem::replace(&mut self.places.refused, refused.clone()) {
            if !refused.contains(&node) {
                self.places.leases.takes_again(now, node);
            }
        }
        self.pin_fences();
        let (readiness, resigns) = (self.readiness(), self.has_given_up_lease());
        let announces = tables.level() >= Level::HANDOVER;
        self.places.leases.announce(if announces { readiness } else { Readiness::Unknown }, resigns);
        // A node of an earlier release would end the failover of a primary that it still hears.
        if announces || !resigns {
            let pulses = self.places.leases.pulses(now, |node| homes.round_of(node), |node| refused.contains(&node));
            out.extend(pulses.into_iter().map(|(to, pulse)| Outgoing::metadata(to, wire::encode_lease(&pulse))));
        }
        // A seal is written while the member is locked, so a stalled disk would stop the whole node.
        if matches!(readiness, Readiness::DiskStalled | Readiness::Stopping) {
            return;
        }
        for peer in self.settings.peers.clone() {
            let node = peer.node;
            let asked = homes.rounds.get(&node).is_some_and(|round| round.is_asked);
            let is_lost = homes.replaceable.contains(&node)
                && self.places.leases.is_lost(now, node, |peer| homes.excludes(node, peer));
            let may_seal = !self.places.leases.stands_by(now, node) && !self.is_sealed(node);
            if may_seal && (is_lost || asked) {
                let sealed = self.places.seals.seal(self.disk.as_ref(), node, homes.round_of(node));
                // Entries that wait for others must not be applied any more either: the report of the seal does not name them.
                self.replicator.retain_waiting(|(entry, _)| entry.dot.replica.node() != node);
                if let Err(error) = sealed {
                    // Without the note this node must not take part. The others may be enough.
                    self.health.strand(Some("it cannot record on disk that it has fenced a failed node"));
                    let _ = error;
                }
                self.places.seals.pin(node, self.replicator.applied());
            }
        }
    }

    pub(crate) fn on_lease(&mut self, now: Time, from: NodeId, pulse: &LeasePulse) {
        self.note_time(now);
        let round = self.tables.homes().round_of(self.settings.node);
        let refuses = self.refuses(from);
        self.places.leases.heard(now, from, pulse, round, refuses);
    }

    /// Whether a node was heard lately, as far as nodes tell each other that. A node whose disk is down answers no write, and so counts as silent.
    pub(crate) fn is_heard(&self, now: Time, node: NodeId) -> bool {
        !self.tables.needs_leases() || self.places.leases.readiness_of(now, node).is_some_and(|it| !it.is_disk_down())
    }

    /// The state that a peer announces; `None` if nodes send no pulses now, or the peer was not heard lately.
    pub fn readiness_of(&self, now: Time, node: NodeId) -> Option<Readiness> {
        self.places.leases.readiness_of(now, node).filter(|_| self.tables.needs_leases())
    }

    /// How long a node has sent no pulse; `None`: nodes send none now, or it never sent one.
    pub fn silent_for(&self, now: Time, node: NodeId) -> Option<Time> {
        self.places.leases.silent_for(now, node).filter(|_| self.tables.needs_leases())
    }

    /// Whether a node that decides seems to be lost: what is asked of it now would not be answered.
    pub(crate) fn seems_lost(&self, now: Time, node: NodeId) -> bool {
        self.tables.homes().replaceable.contains(&node)
            && !self.is_heard(now, node)
            && !self.places.leases.asks(now, node)
    }

    /// The steps that the catalogue should record now; asked for until it shows them.
    pub fn failover_steps(&mut self, now: Time) -> Vec<FailoverStep> {
        self.note_time(now);
        let (rounds, mut steps) = (self.tables.homes().rounds.clone(), Vec::new());
        let peers: Vec<NodeId> = self.settings.peers.iter().map(|peer| peer.node).collect();
        for of in peers {
            let round = rounds.get(&of).cloned().unwrap_or_default();
            if self.places.seals.round_of(of) != Some(round.number) {
                self.places.back_since.remove(&of);
                continue;
            }
            if !round.sealed.contains(&self.settings.node) {
                steps.extend(self.seal_step(of, &round));
            } else if round.is_enough && self.is_time_to_take(now, of, &round) {
                steps.push(FailoverStep::TakeOver { of, round: round.number });
            }
            // An operator's request lapses whatever the node asks for.
            let back = self.places.leases.hears(now, of) && (round.is_asked || !self.has_resigned(now, of));
            let since = *self.places.back_since.entry(of).or_insert(now);
            if !back {
                self.places.back_since.remove(&of);
            } else if now.saturating_sub(since) >= if round.is_asked { ASKED_FOR } else { BACK_FOR } {
                steps.push(FailoverStep::Reopen { of, round: round.number });
            }
        }
        steps
    }

    /// True if a peer has given up its lease because it cannot write.
    fn has_resigned(&self, now: Time, node: NodeId) -> bool {
        let has_fault = self.places.leases.readiness_of(now, node).is_some_and(|it| it.fault().is_some());
        has_fault && !self.places.leases.asks(now, node)
    }

    /// The report of a seal, once everything is durable that it names. A node that lacks records gets them from the others first: a home that decides while no other
    /// region has a record would leave nobody who knows it without the writes that do not count once that home is lost.
    fn seal_step(&self, of: NodeId, round: &Round) -> Option<FailoverStep> {
        if !self.records.missing.is_empty() && !round.is_asked {
            return None;
        }
        // Any node that has sealed can be chosen as the successor, unless the catalogue knows that it cannot write.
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
        (self.replicator.durable().get(replica) >= last).then_some(FailoverStep::Seal {
            of,
            round: round.number,
            replica,
            last,
            version: self.tables.version,
        })
    }

    /// Whether all nodes that live have sealed, or enough have for a while: then no living one can have more. The first of them speaks first.
    fn is_time_to_take(&mut self, now: Time, of: NodeId, round: &Round) -> bool {
        let since = *self.places.enough_since.entry((of, round.number)).or_insert(now);
        self.places.enough_since.retain(|(node, number), _| *node != of || *number == round.number);
        let rank = round.sealed.iter().position(|node| *node == self.settings.node).unwrap_or(0) as u32;
        let lives = |node: NodeId| node != of && self.is_heard(now, node);
        let all = self.settings.peers.iter().all(|peer| !lives(peer.node) || round.sealed.contains(&peer.node));
        let patience = if all { Time::ZERO } else { LATE_SEALS };
        now.saturating_sub(since) >= patience + TURN * rank
    }
}

/// How long the seals of nodes that live are waited for once there are enough.
const LATE_SEALS: Time = Time::from_millis(300);
/// The next one proposes a take-over after this, if the first has not.
const TURN: Time = Time::from_millis(150);
/// A sealed node that is heard for so long keeps its place.
const BACK_FOR: Time = Time::from_millis(200);
/// The same where an operator wants it replaced, and has given that up.
const ASKED_FOR: Time = Time::from_secs(15);
