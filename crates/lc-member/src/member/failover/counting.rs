//! This node's part in changing which nodes count as copies, and the refusal while a needed copy is unreachable.
//!
//! A stopping node asks not to count. A primary suspends a peer for which its writes wait in vain. A node that does not
//! count asks to return once it lags little, and each primary confirms that the node has its earlier writes.
//! docs/internals/copies.md has the rules.

use std::collections::BTreeMap;

use lc_core::{NodeId, ReplicaId, VersionVector};
use lc_policy::{Ack, CountStep, Table, Tables};
use lc_repl::{PeerView, Time};

use super::handovers::STOP_ANNOUNCED_WITHIN;
use super::leases::Leases;
use super::promotion::FailoverState;
use crate::member::Member;
use crate::member::ack_waiters::is_whole_at;
use crate::{Peer, Readiness, Settings};

/// The entries by which this node judges who has caught up.
#[derive(Debug, Default)]
pub(crate) struct Counting {
    /// While this node does not count: the entries that its peers had at a recent time.
    own_goal: Option<(Time, VersionVector)>,
    /// For each return, by node and version: the entries that may have been committed without that node.
    goals: BTreeMap<(NodeId, u64), VersionVector>,
    /// The last own entry at two times, the earlier time first. A peer that lacks the earlier entry lags.
    marks: [(Time, u64); 2],
}

/// What the steps follow from.
struct Sight<'a> {
    now: Time,
    settings: &'a Settings,
    tables: &'a Tables,
    me: ReplicaId,
    readiness: Readiness,
    /// The applied entries, with this node's own.
    applied: VersionVector,
    /// The peers that have a link.
    views: BTreeMap<NodeId, PeerView>,
    /// The tables of which this node is a primary.
    own_tables: Vec<&'a Table>,
    /// True if this node has all writes of the earlier primaries of these tables.
    is_complete: bool,
}

impl Settings {
    /// The peers without which no write to a table with a home is committed.
    fn awaited_peers<'a>(&'a self, tables: &'a Tables, table: &'a Table) -> impl Iterator<Item = &'a Peer> {
        let is_in_sync = table.policy.ack == Ack::InSync;
        let holders = self.peers.iter().filter(|peer| table.policy.placement.holds(&peer.region));
        holders.filter(move |peer| tables.homes().awaits(peer.node, is_in_sync))
    }
}

impl FailoverState {
    /// A peer that every commit of a table needs, if it is unreachable and no majority can suspend it. The peer may be
    /// about to continue alone, so a primary then executes neither writes nor strong reads.
    pub(crate) fn missing_copy<'a>(
        &self,
        settings: &'a Settings,
        tables: &'a Tables,
        table: &'a Table,
    ) -> Option<&'a Peer> {
        if table.policy.ack != Ack::InSync {
            return None;
        }
        let (leases, now) = (self.leases.lock(), self.last_time());
        let works = |node: NodeId| leases.has_worked_within(now, node, SILENCE_MAX);
        let missing = settings.awaited_peers(tables, table).find(|peer| !works(peer.node));
        missing.filter(|_| !leases.is_majority_with(works))
    }

    /// The error's text for a table that has had a [missing copy](FailoverState::missing_copy) for a while.
    pub(crate) fn why_no_copy(&self, settings: &Settings, tables: &Tables, table: &Table) -> Option<String> {
        let Peer { node, region, .. } = self.missing_copy(settings, tables, table)?;
        let (leases, now) = (self.leases.lock(), self.last_time());
        let has_lasted = leases.hears(now, *node) || leases.has_lost_majority(now, None);
        let remedy = match tables.homes().counts(settings.node, Ack::InSync) {
            true => "start that node, or run `lightcone region continue-alone` if it has failed",
            false => "start that node, because this node may lack commits and cannot take over",
        };
        has_lasted.then(|| format!("node {} in {region} must store each write, and is unavailable; {remedy}", node.0))
    }
}

impl Counting {
    fn steps(&mut self, sight: &Sight<'_>, leases: &Leases) -> Vec<CountStep> {
        if sight.now.saturating_sub(self.marks[1].0) >= LAG_MAX {
            self.marks = [self.marks[1], (sight.now, sight.applied.get(sight.me))];
        }
        let mut steps = self.confirmations(sight);
        steps.extend(self.suspensions(sight, leases));
        steps.extend(self.own_return(sight));
        steps
    }

    /// Asks to return once this node has applied in a short time all entries that its peers had.
    fn own_return(&mut self, sight: &Sight<'_>) -> Option<CountStep> {
        let (homes, node, goal) = (sight.tables.homes(), sight.settings.node, self.own_goal.take());
        let record = homes.uncounted.get(&node).filter(|it| !it.is_returning && sight.readiness == Readiness::Ready)?;
        let is_linked = |peer: &NodeId| *peer == node || sight.views.contains_key(peer);
        let filled = || sight.settings.peers.iter().map(|peer| peer.node).filter(|peer| !homes.is_joining(*peer));
        let has_source = filled().next().is_none() || filled().any(|peer| is_linked(&peer));
        if !has_source || !homes.confirmers.get(&node).into_iter().flatten().all(is_linked) {
            return None;
        }
        match goal {
            Some((at, goal)) if sight.now.saturating_sub(at) <= CAUGHT_UP_WITHIN => {
                let has_caught_up = sight.applied.covers_all(&goal);
                self.own_goal = Some((at, goal));
                has_caught_up.then_some(CountStep::BeginReturn { node: node.0, since: record.since })
            }
            _ => {
                let mut goal = VersionVector::new();
                sight.views.values().for_each(|view| goal.merge(&view.have));
                self.own_goal = Some((sight.now, goal.iter().filter(|(replica, _)| *replica != sight.me).collect()));
                None
            }
        }
    }

    /// Confirms each return whose node has the entries that were applied here when this primary began to wait for it.
    fn confirmations(&mut self, sight: &Sight<'_>) -> Vec<CountStep> {
        let (homes, me, mut before) = (sight.tables.homes(), sight.settings.node, std::mem::take(&mut self.goals));
        let is_asked = |node: NodeId| homes.confirmers.get(&node).is_some_and(|primaries| primaries.contains(&me));
        let returns = homes.uncounted.iter().filter(|(node, it)| it.is_returning && is_asked(**node));
        let mut steps = Vec::new();
        for (&node, record) in returns.filter(|_| sight.is_complete) {
            let goal = before.remove(&(node, record.since)).unwrap_or_else(|| sight.applied.clone());
            let has_all = |view: &PeerView| {
                let has = |(replica, seq)| replica == homes.replica_of(node) || view.have.get(replica) >= seq;
                // The vector of an earlier data directory, or of a node that knows other failovers, proves nothing.
                view.replica == Some(homes.replica_of(node))
                    && view.placement >= sight.tables.placement_version()
                    && is_whole_at(sight.tables, view)
                    && goal.iter().all(has)
            };
            if node == me || sight.views.get(&node).is_some_and(has_all) {
                steps.push(CountStep::Confirm { node: node.0, by: me.0, since: record.since });
            }
            self.goals.insert((node, record.since), goal);
        }
        steps
    }

    /// Suspends the peers that keep this primary from committing or from holding its lease, if the others are a majority.
    fn suspensions(&self, sight: &Sight<'_>, leases: &Leases) -> Vec<CountStep> {
        let Sight { now, settings, tables, .. } = *sight;
        let lags = |node: NodeId| sight.views.get(&node).is_none_or(|it| it.have.get(sight.me) < self.marks[0].1);
        let works = |node: NodeId| leases.has_worked_within(now, node, SILENCE_MAX) && !lags(node);
        let is_needed = |peer: &&Peer| {
            let awaits = |table: &&Table| settings.awaited_peers(tables, table).any(|it| it.node == peer.node);
            let holds_up_lease = tables.homes().is_about_to_vote(peer.node) && !sight.own_tables.is_empty();
            holds_up_lease || sight.own_tables.iter().any(awaits)
        };
        let failed = settings.peers.iter().filter(|peer| !works(peer.node)).filter(is_needed);
        let step = |peer: &Peer| CountStep::Suspend { node: peer.node.0, by: settings.node.0, version: tables.version };
        let may_judge = leases.has_listened_for(now, SILENCE_MAX) && sight.readiness.fault().is_none();
        if may_judge && leases.is_majority_with(works) { failed.map(step).collect() } else { Vec::new() }
    }
}

impl Member {
    /// The steps that the catalogue should record about which nodes count.
    pub(super) fn count_steps(&mut self, now: Time) -> Vec<CountStep> {
        let tables = self.tables.clone();
        if tables.homes().uncounted.is_empty() && tables.iter().all(|table| table.policy.ack != Ack::InSync) {
            return Vec::new();
        }
        let mut counting = std::mem::take(&mut self.failover.counting);
        let mut applied = self.replicator.applied().clone();
        applied.raise(self.me, self.write_path.last_seq);
        let own_tables: Vec<&Table> = self.primary_tables().chain(self.released_tables()).map(|it| &**it).collect();
        let has_floor = |table: &&Table| {
            let has = |(replica, seq): (ReplicaId, u64)| {
                applied.get(replica) >= seq || self.settings.left.contains(&replica.node())
            };
            tables.homes().floors.get(&table.name).is_none_or(|floor| floor.iter().all(has))
        };
        let is_whole = !self.health.is_unconfirmed() && self.health.complete().is_ok() && self.has_rolled_back();
        let lacks_of_removed = !self.settings.left.is_empty() && self.replicator.lacks_of(&self.settings.left);
        let is_complete = is_whole && !lacks_of_removed && own_tables.iter().all(has_floor);
        let views = self.replicator.peers().filter(|(_, view)| view.up).collect();
        let (settings, me, readiness) =
            (&self.settings, self.me, if is_whole { self.readiness() } else { Readiness::Busy });
        let sight = Sight { now, settings, tables: &tables, me, readiness, applied, views, own_tables, is_complete };
        let mut steps = counting.steps(&sight, &self.failover.leases.lock());
        let is_announced = self.failover.health.stopping_for(now) >= Some(STOP_ANNOUNCED_WITHIN);
        if is_announced && self.is_needed_while_stopping(now) && !self.has_tables_to_hand_over(now) {
            steps.push(CountStep::Stop { node: self.settings.node.0 });
        }
        self.failover.counting = counting;
        steps
    }

    /// True if this node is stopping, and the writes of a peer that keeps running would wait for it.
    pub fn is_needed_while_stopping(&self, now: Time) -> bool {
        let (homes, me) = (self.tables.homes(), self.settings.node);
        let is_held = |table: &Table| table.policy.ack == Ack::InSync && table.is_held_in(&self.settings.region);
        let is_awaited = homes.is_about_to_vote(me) || homes.awaits(me, self.tables.iter().any(|table| is_held(table)));
        let leases = self.failover.leases.lock();
        let stays = |peer: &Peer| {
            let readiness = leases.readiness_of(now, peer.node).filter(|_| homes.counts(peer.node, Ack::InSync));
            readiness.is_some_and(|it| it != Readiness::Stopping && !it.is_disk_down())
        };
        self.failover.health.stopping_for(now).is_some()
            && is_awaited
            && self.settings.peers.iter().any(stays)
            && leases.hears_majority(now, |_| true)
    }

    /// Why a table with `ack=in-sync` takes no writes until an unreachable node returns or an operator acts.
    pub fn why_no_copy(&self, table: &str) -> Option<String> {
        self.failover.why_no_copy(&self.settings, &self.tables, self.tables.named(table)?)
    }
}

/// As long as a lease.
const SILENCE_MAX: Time = Time::from_secs(1);
/// Writes wait for a returning node for at most about this long.
const CAUGHT_UP_WITHIN: Time = Time::from_secs(1);
/// A peer that lacks an entry for one to two times this long is suspended.
const LAG_MAX: Time = Time::from_secs(4);
