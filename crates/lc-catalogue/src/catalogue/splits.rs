//! Splits a shard: checks that both halves can keep every table's dials, collects the nodes' reports, and computes the
//! catalogue of each half.
//!
//! Any other change calls a running split off. A node that has missed the last reports can therefore compute the same
//! halves as all others, from nothing but the news that the split was committed.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Level, NodeId, ReplicaId, Slot};
use lc_policy::{Shard, SlotChange, SplitPause, Writers};

use super::sharding::refused;
use super::{Catalogue, Done};
use crate::{Change, Command, Outcome, Refused, Split, SplitChange};

impl Catalogue {
    /// The running split.
    pub fn split(&self) -> Option<&Split> {
        self.splits.running.as_ref()
    }

    /// Whether this catalogue descends from the split that began at `version`.
    pub fn has_split(&self, version: u64) -> bool {
        self.splits.completed.contains_key(&version)
    }

    /// The version of the split that put a node into another shard.
    pub fn split_away(&self, node: NodeId) -> Option<u64> {
        self.splits.completed.iter().find(|(_, nodes)| nodes.contains(&node.0)).map(|(version, _)| *version)
    }

    /// The nodes that form the new shard by default: in each region, the half that joined last.
    pub fn newer_half(&self) -> BTreeSet<u16> {
        let of_region = |region: &String| {
            let mut nodes: Vec<_> = self.active_nodes().filter(|node| node.region == *region).collect();
            nodes.sort_by_key(|node| (node.joined_ms, node.id));
            nodes.split_off(nodes.len().div_ceil(2))
        };
        self.regions.keys().flat_map(of_region).map(|node| node.id.0).collect()
    }

    /// The catalogue with which `node` continues once the running split is committed; `None` if no split is running.
    pub fn half_of(&self, node: NodeId) -> Option<Catalogue> {
        let split = self.split()?;
        let leaves = split.nodes.contains(&node.0);
        let (mut half, other) = (self.divided(split, leaves), self.divided(split, !leaves));
        half.sharding.as_mut()?.others.insert(other.shard()?.number, other.shard_for_others()?);
        Some(half)
    }

    /// The split that would begin now.
    ///
    /// # Errors
    /// Why the shard cannot be split now, or not into these nodes and the others.
    pub fn plan_split(&self, nodes: &BTreeSet<u16>, at_ms: u64) -> Result<Split, Refused> {
        let shard = self.shard().ok_or_else(|| refused("shards are not enabled; run `lightcone shard enable`"))?;
        let (lower, upper) = shard.slots.split(shard.slots.count() / 2);
        if lower.is_empty() {
            return Err(refused("the shard has fewer than two slots, and cannot be split"));
        }
        self.check_division(nodes)?;
        if let Some(what) = self.unfinished_change() {
            return Err(refused(format!("{what}; nothing was changed, split the shard afterwards")));
        }
        let split = Split {
            version: self.version + 1,
            at_ms,
            kept: Shard { slots: lower, ..shard },
            new: Shard { number: self.new_shard_number(&shard)?, slots: upper },
            nodes: nodes.clone(),
            stopped: BTreeSet::new(),
            cut: BTreeMap::new(),
            confirmed: BTreeMap::new(),
            is_committed: false,
        };
        self.check_dials_in(&self.divided(&split, false), "remaining")?;
        self.check_dials_in(&self.divided(&split, true), "new")?;
        Ok(split)
    }

    pub(super) fn shown_splits(&self) -> lc_policy::Splits {
        let pause = |split: &Split| {
            let cut = split.cut.iter().map(|(replica, seq)| (ReplicaId(*replica), *seq));
            SplitPause { version: split.version, cut: self.have_all_stopped(split).then(|| cut.collect()) }
        };
        let last_version = self.splits.completed.keys().next_back().copied().unwrap_or(0);
        let heirs = self.splits.heirs.iter().map(|(gone, heir)| (ReplicaId(*gone), ReplicaId(*heir))).collect();
        lc_policy::Splits {
            pause: self.split().map(pause),
            last_version,
            heirs,
            slot_changes: self.splits.slot_changes.clone(),
        }
    }

    /// Refuses every change of a catalogue whose split is committed.
    pub(super) fn check_not_divided(&self, command: &Command) -> Result<(), Refused> {
        let is_divided = self.split().is_some_and(|split| split.is_committed);
        if is_divided && self.clone().carry_out(command)?.changed { Err(Refused::Splitting) } else { Ok(()) }
    }

    /// Calls the running split off after any other change.
    pub(super) fn end_split_after(&mut self, change: &Change) {
        if !matches!(change, Change::Split(_)) {
            self.splits.running = None;
        }
    }

    pub(super) fn change_split(&mut self, command: &Command, change: &SplitChange) -> Result<Done, Refused> {
        let (SplitChange::Stopped { version, .. }
        | SplitChange::Confirmed { version, .. }
        | SplitChange::CallOff { version }) = change
        else {
            return self.begin_split(command, change);
        };
        let Some(mut split) = self.split().filter(|split| split.version == *version && !split.is_committed).cloned()
        else {
            return Ok(Done::unchanged(Outcome::Noted));
        };
        let is_active = |node: &u16| self.node(NodeId(*node)).is_some_and(crate::Node::is_active);
        match change {
            SplitChange::Stopped { node, has, .. } if is_active(node) && !split.stopped.contains(node) => {
                split.stopped.insert(*node);
                for (replica, seq) in has {
                    let last = split.cut.entry(*replica).or_default();
                    *last = (*last).max(*seq);
                }
            }
            SplitChange::Confirmed { node, digest, .. } if is_active(node) && self.have_all_stopped(&split) => {
                self.check_digest(&split, *node, *digest)?;
                split.confirmed.insert(*node, *digest);
                split.is_committed = split.confirmed.len() == split.stopped.len();
            }
            _ => {}
        }
        let after = (!matches!(change, SplitChange::CallOff { .. })).then_some(split);
        let changed = after != self.splits.running;
        self.splits.running = after;
        Ok(Done { changed, outcome: Outcome::Noted })
    }

    fn begin_split(&mut self, command: &Command, change: &SplitChange) -> Result<Done, Refused> {
        let SplitChange::Begin { shard, nodes } = change else { return Ok(Done::unchanged(Outcome::Noted)) };
        match self.split() {
            Some(split) if (split.at_ms, &split.nodes) == (command.at_ms, nodes) => {
                return Ok(Done::unchanged(Outcome::Prepared { version: split.version }));
            }
            Some(_) => return Err(Refused::Splitting),
            None if self.shard().is_some_and(|own| own != *shard) => {
                return Err(refused("the shard was split meanwhile; see `lightcone shard list`"));
            }
            None => {}
        }
        let split = self.plan_split(nodes, command.at_ms)?;
        let outcome = Outcome::Prepared { version: split.version };
        self.splits.running = Some(split);
        Ok(Done::changed(outcome))
    }

    fn have_all_stopped(&self, split: &Split) -> bool {
        self.active_nodes().all(|node| split.stopped.contains(&node.id.0))
    }

    /// Nodes that store the same tables must have the same rows: afterwards the halves cannot repair each other.
    fn check_digest(&self, split: &Split, node: u16, digest: u64) -> Result<(), Refused> {
        let tables = self.tables();
        let withheld = |node: u16| {
            let region = self.node(NodeId(node)).map_or("", |node| node.region.as_str());
            tables.withheld_from(region).map(|table| table.name.clone()).collect::<Vec<_>>()
        };
        match split.confirmed.iter().find(|(other, its)| **its != digest && withheld(**other) == withheld(node)) {
            Some((other, _)) => Err(refused(format!("nodes {other} and {node} have different records"))),
            None => Ok(()),
        }
    }

    /// Checks that each half has a node in every region.
    fn check_division(&self, nodes: &BTreeSet<u16>) -> Result<(), Refused> {
        if let Some(node) = nodes.iter().find(|id| !self.node(NodeId(**id)).is_some_and(crate::Node::is_active)) {
            return Err(refused(format!("this shard has no node {node}; see `lightcone region list`")));
        }
        for region in self.regions.keys() {
            let here = || self.active_nodes().filter(|node| node.region == *region);
            let (all, leaving) = (here().count(), here().filter(|node| nodes.contains(&node.id.0)).count());
            let why = match leaving {
                _ if all == 1 => format!("has only one; add another with `lightcone region invite {region}`"),
                0 => "would have none in the new shard".to_owned(),
                _ if leaving == all => "would have none in the remaining shard".to_owned(),
                _ => continue,
            };
            return Err(refused(format!("each shard needs a node in every region, and {region} {why}")));
        }
        Ok(())
    }

    /// A change that involves all present nodes.
    pub(super) fn unfinished_change(&self) -> Option<String> {
        if let Some(node) = self.active_nodes().find(|node| node.instance.is_none()) {
            return Some(format!("node {} has not started yet", node.id.0));
        }
        if let Some(node) = self.primaries.uncounted.keys().next() {
            return Some(format!("node {node} has not caught up yet"));
        }
        let primaries = &self.primaries;
        let fails_over = self.active_nodes().any(|node| self.is_being_fenced(node.id));
        // Both halves inherit a purge, which may not be due for a day, and takes hours in a large bucket.
        let is_erasing =
            |it: &crate::Erasure| it.keeps_slots() || it.ended_ms.is_none() && self.level() < Level::LIFECYCLE;
        let changes = [
            (self.preparation.is_some() || self.declared().any(|it| it.target().is_some()), "a table is being moved"),
            (!primaries.handovers.is_empty() || !primaries.moving.is_empty(), "a table's primary is changing"),
            (self.slot_moves.running.is_some(), "slots are being moved"),
            (fails_over, "a failover is in progress"),
            (self.erasures.iter().any(is_erasing), "an erasure is in progress"),
            (!self.waiting_tables().is_empty(), "a restored table waits for its regions"),
        ];
        changes.into_iter().find(|(is_running, _)| *is_running).map(|(_, what)| what.to_owned())
    }

    fn check_dials_in(&self, half: &Catalogue, which: &str) -> Result<(), Refused> {
        let (before, after) = (self.placeless(), half.placeless());
        for (name, policy) in half.declared().filter_map(|table| Some((table.name(), table.policy()?))) {
            let wanted = usize::from(policy.ack.zones());
            let loses_zones = |region: &&String| {
                let zones = |topology: &lc_policy::Topology| topology.region(region).map_or(0, |it| it.zone_count());
                policy.placement.holds(region) && zones(&before) >= wanted && zones(&after) < wanted
            };
            let too_few = self.regions.keys().find(loses_zones);
            let too_few = too_few.map(|region| format!("ack={}: {region} would have too few zones", policy.ack));
            let refusal = policy.check(&before).ok().and_then(|()| policy.check(&after).err());
            if let Some(why) = too_few.or(refusal.map(|refusal| refusal.to_string())) {
                return Err(refused(format!("the {which} shard could not keep the dials of table {name}: {why}")));
            }
        }
        Ok(())
    }

    /// A shard with 1/N of all slots adds N to its own number. Shards that split at the same time therefore choose
    /// different numbers. Any other shard takes the lowest free number; reservations with shard 0 keep that unique.
    fn new_shard_number(&self, shard: &Shard) -> Result<u16, Refused> {
        let preferred = shard.number + (Slot::COUNT + shard.slots.count() / 2) / shard.slots.count();
        let is_free = |number: &u16| {
            (1..Shard::COUNT_MAX).contains(number)
                && *number != shard.number
                && !self.growth.removed.contains(number)
                && self.sharding().is_some_and(|sharding| !sharding.others.contains_key(number))
        };
        let (is_reserved, all) = (self.level() >= Level::LIFECYCLE, 0..Shard::COUNT_MAX);
        let preferred = (!is_reserved || shard.slots.count().is_power_of_two()).then_some(preferred);
        let mut numbers = preferred.into_iter().chain(all.clone().filter(|_| is_reserved)).chain(all.rev());
        numbers.find(is_free).ok_or_else(|| refused(format!("a cluster has at most {} shards", Shard::COUNT_MAX)))
    }

    /// Gives the quota shares of a node of the other half, and those that it has inherited, to a node of its region.
    /// Only the present incarnations count: the cut has all their sales, and may lack those of earlier ones.
    fn name_heir(&mut self, gone: NodeId) {
        let replica = |node: &crate::Node| ReplicaId::new(node.id, node.incarnation).0;
        let Some(gone) = self.node(gone) else { return };
        let Some(heir) = self.active_nodes().find(|node| node.region == gone.region).map(replica) else { return };
        let gone = replica(gone);
        self.splits.heirs.values_mut().filter(|earlier| **earlier == gone).for_each(|earlier| *earlier = heir);
        self.splits.heirs.insert(gone, heir);
    }

    /// One half, without its hint about the other half. It must not depend on `stopped` or `confirmed`.
    fn divided(&self, split: &Split, leaves: bool) -> Catalogue {
        let mut half = self.clone();
        let active: BTreeSet<u16> = self.active_nodes().map(|node| node.id.0).collect();
        let gone: BTreeSet<u16> = active.iter().copied().filter(|id| split.nodes.contains(id) != leaves).collect();
        gone.iter().for_each(|node| half.retire(NodeId(*node), split.at_ms));
        if self.level() >= Level::LIFECYCLE {
            gone.iter().for_each(|node| half.name_heir(NodeId(*node)));
            if leaves {
                half.splits.slot_changes.clear();
            }
            let Shard { number: to, slots } = split.new.clone();
            half.splits.record(SlotChange {
                version: split.version,
                slots,
                to,
                is_split: true,
                cut: split.cut.clone(),
            });
        }
        half.slot_moves.history.clear();
        half.slot_moves.ended.retain(|_, _| !leaves);
        half.splits.running = None;
        half.splits.completed.insert(split.version, gone);
        half.version = split.version + REPORTS_MAX - 1;
        let change = Change::Split(SplitChange::Begin { shard: split.kept.clone(), nodes: split.nodes.clone() });
        half.fit_after_split(&Command { at_ms: split.at_ms, actor: "(split)".to_owned(), change });
        half.version += 1;
        half.sharding.iter_mut().for_each(|it| it.shard = if leaves { &split.new } else { &split.kept }.clone());
        if leaves {
            half.growth = self.growth.for_new_shard();
            half.invitations.retain(|_, invitation| invitation.used.is_some());
        }
        // A half may have other primaries. They start from the cut, as after a planned move.
        let has_home = |table: &&crate::TableHistory| table.policy().is_some_and(|it| it.writers != Writers::Any);
        for table in self.declared().filter(has_home) {
            let old = half.primaries.floors.entry(table.name().to_owned()).or_default();
            let present = self.active_nodes().map(|node| ReplicaId::new(node.id, node.incarnation).0);
            let replicas: BTreeSet<u16> = old.iter().map(|(replica, _)| *replica).chain(present).collect();
            *old = replicas.into_iter().map(|it| (it, split.cut.get(&it).copied().unwrap_or(0))).collect();
        }
        half.forget_other_databases();
        half
    }
}

/// More than the versions that the reports of one split can take: two for each node.
const REPORTS_MAX: u64 = 4 * crate::limits::ACTIVE_NODES_MAX as u64;

#[cfg(test)]
mod tests;
