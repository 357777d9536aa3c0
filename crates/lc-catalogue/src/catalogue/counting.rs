//! Which nodes count as copies: how a node stops counting, and how it counts again.
//!
//! A node that counts has every commit of the tables with `ack=in-sync` that its region stores. It counts again in two
//! steps. First the primaries learn that it is returning, and commit nothing more without it. Then each of them confirms
//! that the node has its earlier writes.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Level, NodeId};
use lc_policy::{Absence, Ack, CountStep, Homes, Policy, Topology, Uncounted};

use super::Catalogue;
use crate::{Node, Refused, TableHistory, dials};

impl Catalogue {
    /// The record of a node that does not count as a copy.
    pub fn uncounted(&self, node: NodeId) -> Option<&Uncounted> {
        self.primaries.uncounted.get(&node.0)
    }

    /// True if a node votes on leases, failovers and the catalogue.
    pub fn has_vote(&self, node: NodeId) -> bool {
        self.uncounted(node).is_none_or(|it| it.votes)
    }

    /// When a joining node last began to count, Unix ms; 0: never.
    pub fn filled_ms(&self) -> u64 {
        self.primaries.filled_ms
    }

    /// The regions without the nodes that have never had the data; `None` if there is no such node.
    pub(super) fn filled_regions(&self) -> Option<Vec<lc_policy::Region>> {
        let is_growing = self.primaries.uncounted.values().any(|it| it.reason == Absence::Joining);
        is_growing.then(|| self.topology_for(Ack::Majority).regions)
    }

    /// The cluster without the nodes that are no copies of a table with a home and this `ack`.
    pub fn topology_for(&self, ack: Ack) -> Topology {
        let (mut regions, mut nodes, homes) = (self.regions.clone(), self.nodes.clone(), self.homes());
        nodes.retain(|_, node| node.is_active() && homes.counts(node.id, ack));
        regions.retain(|name, _| nodes.values().any(|node| node.region == *name));
        dials::topology_of(&regions, &nodes, self.level())
    }

    /// A table that would get a primary which may lack its commits, if `after` followed this catalogue.
    pub fn incomplete_heir<'a>(&self, after: &'a Catalogue) -> Option<(&'a str, &'a Node)> {
        let homes = self.homes();
        after.active_nodes().find_map(|node| {
            let is_new = |table: &str| !self.primary_tables_of(node).any(|(own, _)| own == table);
            let mut tables = after.primary_tables_of(node);
            let (table, _) = tables.find(|(table, policy)| !homes.counts(node.id, policy.ack) && is_new(table))?;
            Some((table, node))
        })
    }

    /// Applies a step; returns whether anything changed.
    pub(super) fn count_step(&mut self, step: &CountStep) -> Result<bool, Refused> {
        if self.level() < Level::SAFE_DEFAULTS {
            return Ok(false);
        }
        Ok(match *step {
            CountStep::Stop { node } => self.may_stop(NodeId(node)) && self.stop_counting(node, Absence::Stopped),
            CountStep::Suspend { node, by, version } => {
                self.may_suspend(NodeId(node), NodeId(by), version) && self.stop_counting(node, Absence::Failed)
            }
            CountStep::LeaveBehind { ref nodes, by } => self.leave_behind(nodes, NodeId(by))?,
            CountStep::BeginReturn { node, since } => {
                let next = self.version + 1;
                let record = self.primaries.uncounted.get_mut(&node).filter(|it| it.since == since && !it.is_returning);
                record.map(|record| (record.is_returning, record.since) = (true, next)).is_some()
            }
            CountStep::Confirm { node, by, since } => {
                let record = self.primaries.uncounted.get_mut(&node).filter(|it| it.since == since && it.is_returning);
                record.is_some_and(|record| record.confirmed.insert(by))
            }
        })
    }

    /// Records that a node does not count, or ends its return; returns whether anything changed. One of two voters
    /// loses its vote, because the other one would have no majority without it.
    pub(super) fn stop_counting(&mut self, node: u16, reason: Absence) -> bool {
        let before = self.uncounted(NodeId(node)).cloned();
        if self.level() < Level::SAFE_DEFAULTS || self.peers_of(NodeId(node)).next().is_none() {
            return false;
        }
        let other_voters = self.peers_of(NodeId(node)).filter(|peer| self.has_vote(peer.id)).count();
        let votes = match reason {
            Absence::Joining | Absence::LeftBehind => false,
            Absence::Stopped | Absence::Reinitialized => self.has_vote(NodeId(node)) && other_voters != 1,
            Absence::Failed => self.has_vote(NodeId(node)),
        };
        let keeps_reason = |it: &&Uncounted| it.reason == Absence::Joining || reason == Absence::Failed;
        let reason = before.as_ref().filter(keeps_reason).map_or(reason, |it| it.reason);
        if before.is_some_and(|it| !it.is_returning && (it.reason, it.votes) == (reason, votes)) {
            return false;
        }
        let since = self.version + 1;
        let record = Uncounted { reason, votes, since, is_returning: false, confirmed: BTreeSet::new() };
        self.primaries.uncounted.insert(node, record);
        true
    }

    /// False while the node is the primary of a table that another copy could take over.
    fn may_stop(&self, node: NodeId) -> bool {
        let Ok(node) = self.active(node) else { return false };
        let has_heir = |policy: &Policy| {
            self.peers_of(node.id).any(|peer| self.uncounted(peer.id).is_none() && policy.placement.holds(&peer.region))
        };
        !self.primary_tables_of(node).any(|(_, policy)| policy.ack == Ack::InSync && has_heir(policy))
    }

    /// A primary that is being replaced, or that has an outdated catalogue, must not suspend its successor.
    fn may_suspend(&self, node: NodeId, by: NodeId, version: u64) -> bool {
        let changed_at = self.uncounted(node).map_or(0, |it| it.since).max(self.primaries.taken_at);
        self.active(node).is_ok() && self.active(by).is_ok() && !self.is_being_fenced(by) && version >= changed_at
    }

    /// Why the other nodes must not continue without these; `None` if they have every commit.
    pub fn why_not_without(&self, nodes: &BTreeSet<u16>, by: NodeId) -> Option<String> {
        let lacks = |node: &Node| {
            let words = self.uncounted(node.id)?.reason.words();
            Some(format!("node {} in {} may lack commits: it {words}", node.id.0, node.region))
        };
        if !self.has_vote(by) {
            return lacks(self.node(by)?);
        }
        let primaries = self.active_nodes().filter(|node| nodes.contains(&node.id.0));
        let mut in_sync = primaries.flat_map(|node| self.primary_tables_of(node)).filter(|it| it.1.ack == Ack::InSync);
        in_sync.find_map(|(_, policy)| {
            let remain = || self.active_nodes().filter(|it| !nodes.contains(&it.id.0));
            let holders = || remain().filter(|node| policy.placement.holds(&node.region));
            holders().find_map(lacks).filter(|_| holders().all(|node| self.uncounted(node.id).is_some()))
        })
    }

    /// The remaining nodes get all votes, and fence each of these nodes that is the primary of a table with `ack=in-sync`.
    fn leave_behind(&mut self, nodes: &BTreeSet<u16>, by: NodeId) -> Result<bool, Refused> {
        nodes.iter().chain([&by.0]).try_for_each(|node| self.active(NodeId(*node)).map(drop))?;
        let is_own = || nodes.contains(&by.0).then(|| "a node cannot continue without itself".to_owned());
        if let Some(why) = is_own().or_else(|| self.why_not_without(nodes, by)) {
            return Err(Refused::Malformed { why });
        }
        let mut changed = false;
        for &node in nodes {
            changed |= self.stop_counting(node, Absence::LeftBehind);
            let lost = self.active(NodeId(node))?;
            if self.primary_tables_of(lost).any(|(_, policy)| policy.ack == Ack::InSync) {
                changed |= self.depose(NodeId(node))?.changed;
            }
        }
        Ok(changed)
    }

    /// True if an operator has let the other nodes continue without this one.
    pub(super) fn is_left_behind(&self, node: NodeId) -> bool {
        self.uncounted(node).is_some_and(|it| it.reason == Absence::LeftBehind)
    }

    /// For each node that does not count, the primaries whose confirmation its return needs. A node that gets a vote
    /// changes the leases of all primaries.
    pub(super) fn confirmers(&self) -> BTreeMap<NodeId, BTreeSet<NodeId>> {
        let of_node = |(&id, record): (&u16, &Uncounted)| {
            let region = &self.node(NodeId(id))?.region;
            let concerns =
                |policy: &Policy| !record.votes || policy.ack == Ack::InSync && policy.placement.holds(region);
            let confirms = |node: &&Node| self.primary_tables_of(node).any(|(_, policy)| concerns(policy));
            let missing = self.active_nodes().filter(|node| !record.confirmed.contains(&node.id.0)).filter(confirms);
            Some((NodeId(id), missing.map(|node| node.id).collect()))
        };
        self.primaries.uncounted.iter().filter_map(of_node).collect()
    }

    /// The state on which confirmations rest, while a node is returning.
    pub(super) fn return_premises(&self) -> Option<(Homes, Vec<u64>)> {
        self.primaries.uncounted.values().any(|it| it.is_returning).then(|| self.primaries_and_dials())
    }

    fn primaries_and_dials(&self) -> (Homes, Vec<u64>) {
        let homes = Homes { uncounted: BTreeMap::new(), ..self.homes() };
        (homes, self.declared().map(TableHistory::version).collect())
    }

    /// Runs after every change. A node counts again once all primaries have confirmed. If a primary has changed, all
    /// confirm again, because the successor has inherited writes that its earlier confirmation did not cover.
    pub(super) fn follow_returns(&mut self, premises: Option<(Homes, Vec<u64>)>, at_ms: u64) {
        if premises.is_some_and(|before| before != self.primaries_and_dials()) {
            for record in self.primaries.uncounted.values_mut().filter(|it| it.is_returning) {
                (record.since, record.confirmed) = (self.version + 1, BTreeSet::new());
            }
        }
        let confirmers = self.confirmers();
        let is_confirmed = |node: u16| confirmers.get(&NodeId(node)).is_some_and(BTreeSet::is_empty);
        let counted =
            self.primaries.uncounted.extract_if(.., |node, record| record.is_returning && is_confirmed(*node));
        if counted.filter(|(_, record)| record.reason == Absence::Joining).count() > 0 {
            self.primaries.filled_ms = at_ms;
        }
    }
}

#[cfg(test)]
mod tests;
