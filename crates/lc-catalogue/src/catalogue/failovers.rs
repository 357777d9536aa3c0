//! Failover from an unreachable primary.
//!
//! Each of the other nodes *fences* the failed primary: it accepts none of its entries from then on, and reports the
//! last one that it has. Once enough nodes have done so, one of them is promoted, and continues from the latest entry
//! that any of them has. The failed node's later writes are discarded in every region, and that node lists them as
//! stranded when it returns.
//!
//! Fences belong to a round. A round ends with a promotion, or when the node is reachable again before one, and its
//! fences end with it.
//!
//! One entry can change several tables. Those that [fail over together](Policy::fails_over_with) therefore get the same
//! floor in the same round.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Level, NodeId, ReplicaId};
use lc_policy::{Absence, Ack, DiscardedRange, Home, Policy, Round, Writers};
use serde::{Deserialize, Serialize};

use super::{Catalogue, Done};
use crate::{Command, FencedAt, Node, Outcome, Promotion, Refused, names};

/// An attempt to replace a primary.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Attempt {
    round: u64,
    /// Whether an operator has asked for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    asked: bool,
    /// For each node that has fenced the primary, the entries that it had.
    #[serde(rename = "seals")]
    fences: BTreeMap<u16, FencedAt>,
}

impl Attempt {
    pub(super) fn forget(&mut self, node: u16) {
        self.fences.remove(&node);
    }
}

/// Discarded writes: their origin replica, its last valid write, and its last discarded write.
pub(super) type StoredRange = (u16, u64, u64);

/// How many sequence numbers are discarded after the last valid one: more than a node can use, even with many crashes,
/// before it learns of the failover. Its next writes come after them, so a node that does not know the current primary
/// can still tell that they are valid.
const DISCARDED_SEQS: u64 = 1 << 40;

impl Catalogue {
    /// An operator requests a failover: the other nodes fence this node, even if it is reachable.
    pub(super) fn depose(&mut self, of: NodeId) -> Result<Done, Refused> {
        self.active(of)?;
        let attempt = self.primaries.attempts.entry(of.0).or_default();
        let changed = !std::mem::replace(&mut attempt.asked, true);
        Ok(Done { changed, outcome: Outcome::Round { round: attempt.round } })
    }

    /// A node has fenced another one. Has no effect in another round, or if the other one was reinitialized.
    pub(super) fn fence(&mut self, node: NodeId, of: NodeId, round: u64, has: FencedAt) -> Done {
        let is_of = self.active(of).is_ok_and(|of| ReplicaId::new(of.id, of.incarnation).0 == has.last.0);
        // An older copy of the catalogue may not show that the node has lost its own place.
        let knows = has.version >= self.primaries.taken_at;
        let is_valid = node != of && is_of && knows && self.active(node).is_ok();
        let attempt = self.primaries.attempts.get(&of.0).cloned().unwrap_or_default();
        let outcome = Outcome::Round { round: attempt.round };
        if !is_valid || attempt.round != round || attempt.fences.contains_key(&node.0) {
            return Done { changed: false, outcome };
        }
        self.primaries.attempts.entry(of.0).or_default().fences.insert(node.0, has);
        Done { changed: true, outcome }
    }

    /// Promotes the successors if all `live` nodes have fenced a node, which saves a round of consensus. An operator
    /// who has requested the failover chooses the successor.
    pub(super) fn promote_if_all_fenced(
        &mut self,
        command: &Command,
        (of, round): (NodeId, u64),
        live: &[u16],
    ) -> Option<Done> {
        let attempt = self.primaries.attempts.get(&of.0).filter(|attempt| !attempt.asked)?;
        if live.is_empty() || !live.iter().all(|node| attempt.fences.contains_key(node)) {
            return None;
        }
        let order = Promotion { of, round, table: None, to: None, accept_loss: false };
        self.promote(command, &order).ok().filter(|done| done.changed)
    }

    /// True if a failover of this node has begun.
    pub(super) fn is_being_fenced(&self, node: NodeId) -> bool {
        self.primaries.attempts.get(&node.0).is_some_and(|attempt| attempt.asked || !attempt.fences.is_empty())
    }

    /// The fenced node is reachable again, and stays the primary.
    pub(super) fn reopen(&mut self, of: NodeId, round: u64) -> Done {
        // The nodes keep their fences until the round ends, even if none of the fences was recorded.
        if round == 0 && self.level() >= Level::CONSENSUS && self.active(of).is_ok() {
            self.primaries.attempts.entry(of.0).or_default();
        }
        let attempt = self.primaries.attempts.get_mut(&of.0).filter(|attempt| attempt.round == round);
        let changed = attempt.is_some_and(|attempt| {
            *attempt = Attempt { round: round + 1, ..Attempt::default() };
            true
        });
        Done { changed, outcome: Outcome::Round { round: self.primaries.attempts.get(&of.0).map_or(0, |it| it.round) } }
    }

    /// Promotes successors of a fenced node, for every table that allows it or for the one that an operator names.
    pub(super) fn promote(&mut self, command: &Command, take: &Promotion) -> Result<Done, Refused> {
        let attempt = self.primaries.attempts.get(&take.of.0).filter(|attempt| attempt.round == take.round).cloned();
        let unchanged = Done::unchanged(Outcome::Promoted { tables: Vec::new() });
        let Some(attempt) = attempt else { return Ok(unchanged) };
        let lost = self.active(take.of)?.clone();
        let mut tables = Vec::new();
        match &take.table {
            None => tables.extend(self.ready_for_failover(&lost, &attempt).into_iter().map(str::to_owned)),
            Some(name) => {
                let refused = |why: String| Refused::Policy { table: names::shown(name), why, not_yet: false };
                let (_, placed) = self.declared_table(name)?;
                if !self.primary_tables_of(&lost).any(|(table, _)| table == name) {
                    return Err(refused(format!(
                        "node {} in {} is not a primary of this table",
                        lost.id.0, lost.region
                    )));
                }
                if take.accept_loss && placed.policy.consensus {
                    return Err(refused(format!(
                        "a consensus table never discards an acknowledged write; to accept that loss, first run \
                            `lightcone table alter {name} --writers home`"
                    )));
                }
                if let Some(why) = self.why_not_enough(&lost, &attempt, (name, &placed.policy), take.accept_loss) {
                    return Err(refused(why));
                }
                if let Some(why) = self.why_companion_waits(&lost, &attempt, name).filter(|_| !take.accept_loss) {
                    return Err(refused(why));
                }
                tables.push(name.clone());
            }
        }
        let mut after = self.clone();
        let mut taken = Vec::new();
        for table in tables {
            if after.give_place(command, &table, &lost, &attempt, take)? {
                taken.push(table);
            }
        }
        if taken.is_empty() {
            return match (&take.table, &take.to) {
                (Some(table), Some(to)) => Err(Refused::Policy {
                    table: names::shown(table),
                    why: format!(
                        "{to} cannot become the home: it has no node that stores the table, accepts writes and has fenced node {}",
                        lost.id.0
                    ),
                    not_yet: false,
                }),
                _ => Ok(unchanged),
            };
        }
        // The failed node stays the primary of these, until a later round finds a successor.
        for (table, policy) in self.companions(&lost, &taken).into_iter().filter(|_| !take.accept_loss) {
            after.forget_preparation_of(table);
            after.discard_after(table, &lost, &attempt, self.last_held(&attempt, policy));
        }
        after.primaries.attempts.insert(lost.id.0, Attempt { round: attempt.round + 1, ..Attempt::default() });
        after.primaries.taken_at = after.version + 1;
        after.primaries.handovers.remove(&lost.id.0);
        after.forget_returned();
        *self = after;
        Ok(Done::changed(Outcome::Promoted { tables: taken }))
    }

    /// The tables with automatic failover for which the fences are enough, as they are for their companions.
    fn ready_for_failover<'a>(&'a self, lost: &'a Node, attempt: &Attempt) -> Vec<&'a str> {
        let is_asked = |policy: &Policy| policy.ack == Ack::InSync && self.is_left_behind(lost.id);
        let automatic =
            self.primary_tables_of(lost).filter(|(_, policy)| policy.failover.is_auto() || is_asked(policy));
        let (ready, waiting): (Vec<_>, Vec<_>) =
            automatic.partition(|table| self.why_not_enough(lost, attempt, *table, false).is_none());
        let must_wait = |policy: &Policy| waiting.iter().any(|(_, other)| self.are_companions(policy, other));
        ready.into_iter().filter(|(_, policy)| !must_wait(policy)).map(|(name, _)| name).collect()
    }

    /// The other tables of a primary that fail over together with one of these.
    fn companions<'a>(&'a self, lost: &'a Node, tables: &[String]) -> Vec<(&'a str, &'a Policy)> {
        let (named, mut others): (Vec<_>, Vec<_>) =
            self.primary_tables_of(lost).partition(|(name, _)| tables.iter().any(|table| table == name));
        others.retain(|(_, policy)| named.iter().any(|(_, other)| self.are_companions(policy, other)));
        others
    }

    fn are_companions(&self, one: &Policy, other: &Policy) -> bool {
        self.level() >= Level::CONSENSUS && one.fails_over_with(other)
    }

    fn why_companion_waits(&self, lost: &Node, attempt: &Attempt, table: &str) -> Option<String> {
        self.companions(lost, &[table.to_owned()]).into_iter().find_map(|(name, policy)| {
            let why = self.why_not_enough(lost, attempt, (name, policy), false)?;
            Some(format!("a transaction may also have changed table {name}, which cannot fail over yet: {why}"))
        })
    }

    /// The failed node's last entry on the nodes that store a table and have fenced it.
    fn last_held(&self, attempt: &Attempt, policy: &Policy) -> u64 {
        let holds = |id: u16| self.active(NodeId(id)).is_ok_and(|node| policy.placement.holds(&node.region));
        attempt.fences.iter().filter(|(id, _)| holds(**id)).map(|(_, has)| has.last.1).max().unwrap_or(0)
    }

    /// Promotes the best of the nodes that have fenced the failed primary. Returns whether there is one.
    fn give_place(
        &mut self,
        command: &Command,
        table: &str,
        lost: &Node,
        attempt: &Attempt,
        take: &Promotion,
    ) -> Result<bool, Refused> {
        let (_, placed) = self.declared_table(table)?;
        let to = take.to.as_deref();
        let holders: Vec<(&Node, FencedAt)> = attempt
            .fences
            .iter()
            .filter_map(|(id, has)| Some((self.active(NodeId(*id)).ok()?, *has)))
            .filter(|(node, _)| placed.policy.placement.holds(&node.region))
            .collect();
        let homes = self.homes();
        let is_primary =
            |node: &Node| homes.node_in(table, &node.region).is_some_and(|(_, primary)| primary == node.id);
        let rank = |(node, has): &(&Node, FencedAt)| {
            let successors = placed.policy.failover.successors();
            let named = successors.iter().position(|name| *name == node.region).unwrap_or(successors.len());
            // A neighbour of the lost node keeps the decision in its region.
            (
                node.region != lost.region,
                named,
                Reverse(has.last.1),
                node.region != lost.region && !is_primary(node),
                node.id,
            )
        };
        // A region has one primary for each table. Any of its nodes will do while the region has no keys of the table.
        let may_succeed = |node: &Node| match self.level() >= Level::HANDOVER {
            true => homes.may_become_primary(table, &placed.policy, &node.region, node.id),
            false => is_primary(node),
        };
        let able = holders.iter().filter(|(node, _)| node.region == lost.region || may_succeed(node));
        let able = able.filter(|(node, _)| self.can_write(node.id));
        let able = able.filter(|(node, _)| take.accept_loss || homes.counts(node.id, placed.policy.ack));
        let able = able.filter(|(node, _)| to.is_none_or(|to| node.region == to));
        if homes.is_primary(table, &placed.policy, &lost.region, lost.id) {
            let Some((heir, _)) = able.min_by_key(|holder| rank(holder)) else { return Ok(false) };
            let heir = (*heir).clone();
            let note = format!("{} was made the primary after {} failed", heir.region, lost.region);
            self.reassign(command, table, (lost, &heir), false, &note)?;
            self.discard_after(table, lost, attempt, self.last_held(attempt, &placed.policy));
            return Ok(true);
        }
        // The table has moved already, and lacks only the failed node's last entry.
        let is_home = |to: &str| matches!(&placed.policy.writers, Writers::Home(home) if home.named() == [to]);
        let last = holders.iter().map(|(_, has)| has.last.1).max().filter(|_| to.is_none_or(is_home));
        Ok(last.map(|last| self.discard_after(table, lost, attempt, last)).is_some())
    }

    /// Makes `last` the failed node's last entry that counts for a table.
    fn discard_after(&mut self, table: &str, lost: &Node, attempt: &Attempt, last: u64) {
        self.fail_over_move(table, lost.id, attempt.fences.keys().copied());
        let replica = ReplicaId::new(lost.id, lost.incarnation).0;
        let floor = self.primaries.floors.entry(table.to_owned()).or_default();
        floor.retain(|(other, _)| *other != replica);
        floor.push((replica, last));
        // The node may have skipped discarded sequence numbers before, for any table.
        let of_lost = self.primaries.discards.values().flatten().filter(|(other, ..)| *other == replica);
        let passed = of_lost.map(|(.., upto)| *upto).max().unwrap_or(0);
        let discards = self.primaries.discards.entry(table.to_owned()).or_default();
        discards.push((replica, last, last.max(passed) + DISCARDED_SEQS));
    }

    /// Why the fences are too few to prove that the failed primary's lease has expired; `None` if they are enough.
    fn why_no_quorum(&self, lost: &Node, attempt: &Attempt, table: &str) -> Option<String> {
        let fenced = |node: NodeId| attempt.fences.contains_key(&node.0);
        if self.level() >= Level::HANDOVER {
            // An operator has answered for a primary that was left behind.
            let is_known = |node: NodeId| self.is_left_behind(lost.id) || self.is_known_to(lost.id, table, node);
            let fences =
                |node: NodeId| (fenced(node) || self.excluded_after(lost.id, node).is_some()) && is_known(node);
            let (agreed, nodes, id) = (attempt.fences.len(), self.active_nodes().count(), lost.id.0);
            let why = || {
                format!("only {agreed} of {nodes} nodes have agreed that node {id} has failed, which is not a majority")
            };
            return (!self.votes().is_majority(fences)).then(why);
        }
        // A primary of an earlier release holds its lease with any one node in each of most regions.
        let all_of = |region: &&String| self.active_nodes().all(|node| node.region != **region || fenced(node.id));
        let (whole, regions, id) = (self.regions.keys().filter(all_of).count(), self.regions.len(), lost.id.0);
        (whole <= regions / 2).then(|| {
            format!(
                "only {whole} of {regions} regions have agreed that node {id} has failed, and a majority is required"
            )
        })
    }

    /// Why the fences are too few for a failover of a table; `None` if they are enough.
    fn why_not_enough(
        &self,
        lost: &Node,
        attempt: &Attempt,
        (table, policy): (&str, &Policy),
        accept_loss: bool,
    ) -> Option<String> {
        let is_held = |(replica, seq): (u16, u64)| {
            let holds = |id: &u16| self.node(NodeId(*id)).is_some_and(|node| policy.placement.holds(&node.region));
            seq == 0 || attempt.fences.iter().any(|(id, has)| holds(id) && has.last >= (replica, seq))
        };
        // An excluded node has acknowledged nothing that counts beyond the entry at which it was excluded.
        let fenced = |node: &Node| {
            attempt.fences.contains_key(&node.id.0) || self.excluded_after(lost.id, node.id).is_some_and(is_held)
        };
        let all_of = |region: &str| self.filled_nodes_in(region).all(fenced);
        let whole: BTreeSet<&String> = self.regions.keys().filter(|region| all_of(region)).collect();
        let missing = || {
            let nodes = self.active_nodes().filter(|node| !fenced(node) && node.id != lost.id);
            nodes.map(|node| format!("node {} in {}", node.id.0, node.region)).collect::<Vec<_>>().join(", ")
        };
        if let Some(why) = self.why_no_quorum(lost, attempt, table) {
            return Some(format!("{why}; missing: {}", missing()));
        }
        if accept_loss {
            return None;
        }
        let mut witnesses = self.move_from(table, lost.id).into_iter().flat_map(|moving| &moving.witnesses);
        if let Some(node) = witnesses.find(|node| !attempt.fences.contains_key(node)) {
            return Some(format!("the table was moving, and node {node} may have later writes but has not agreed"));
        }
        if policy.ack == Ack::InSync {
            return self.why_no_copy(attempt, policy);
        }
        let holds = |region: &&String| policy.placement.holds(region) && self.filled_nodes_in(region).next().is_some();
        let holders: Vec<&String> = self.regions.keys().filter(holds).collect();
        // Every set of regions that may have acknowledged a write includes one that has fenced the primary.
        let acks = policy.ack.needed(holders.len());
        let needed = (holders.len() + 1).saturating_sub(acks);
        let has = holders.iter().filter(|region| whole.contains(*region)).count();
        if acks > 1 && has < needed {
            return Some(format!(
                "with ack={} an acknowledged write may be in none of the {has} regions that have agreed; {needed} are \
                    needed to be sure; missing: {}",
                policy.ack,
                missing()
            ));
        }
        self.lacks_zones(lost, attempt, &fenced, policy.ack).then(|| {
            format!(
                "with ack={} an acknowledged write may be in another zone of {}; missing: {}",
                policy.ack,
                lost.region,
                missing()
            )
        })
    }

    /// With `ack=in-sync` each node that counts has every commit, so the fence of one of them is enough.
    fn why_no_copy(&self, attempt: &Attempt, policy: &Policy) -> Option<String> {
        let is_copy = |node: &Node| policy.placement.holds(&node.region) && self.uncounted(node.id).is_none();
        let has_copy = self.active_nodes().any(|node| is_copy(node) && attempt.fences.contains_key(&node.id.0));
        (!has_copy).then(|| "every node that has agreed may lack commits; see `lightcone region list`".to_owned())
    }

    /// The nodes of a region, without those that have never had the data.
    fn filled_nodes_in<'a>(&'a self, region: &'a str) -> impl Iterator<Item = &'a Node> {
        let is_joining = |node: &Node| self.uncounted(node.id).is_some_and(|it| it.reason == Absence::Joining);
        self.active_nodes().filter(move |node| node.region == region && !is_joining(node))
    }

    /// Whether a write acknowledged by zones of the failed node's region may be in none of the zones that have fenced
    /// it. If no zone has, the whole region has failed.
    fn lacks_zones(&self, lost: &Node, attempt: &Attempt, fenced: &dyn Fn(&Node) -> bool, ack: Ack) -> bool {
        let mut zones: BTreeMap<Option<String>, bool> = BTreeMap::new();
        for node in self.filled_nodes_in(&lost.region) {
            *zones.entry(node.zone_name()).or_insert(true) &= fenced(node);
        }
        let has = zones.values().filter(|whole| **whole).count();
        let is_neighbour = |id: &u16| self.node(NodeId(*id)).is_some_and(|node| node.region == lost.region);
        let survives = if self.level() >= Level::HANDOVER { attempt.fences.keys().any(is_neighbour) } else { has > 0 };
        survives && ack.zones() > 1 && has < (zones.len() + 1).saturating_sub(usize::from(ack.zones()))
    }

    /// The tables for which a node is a primary, with their dials.
    pub(super) fn primary_tables_of<'a>(&'a self, node: &'a Node) -> impl Iterator<Item = (&'a str, &'a Policy)> {
        let homes = self.homes();
        let is_primary = move |table: &str, policy: &Policy| {
            let Writers::Home(home) = &policy.writers else { return false };
            let heirs = homes.heirs.get(table);
            let names: Vec<&String> = match home {
                Home::Segment(_) => self.regions.keys().collect(),
                home => home.named().iter().collect(),
            };
            let is_primary_for = |name: &String| {
                let region = heirs.and_then(|heirs| heirs.get(name)).unwrap_or(name);
                homes.node_in(table, region).is_some_and(|(_, primary)| primary == node.id)
            };
            names.into_iter().any(is_primary_for) || self.move_from(table, node.id).is_some()
        };
        self.declared().filter_map(move |table| {
            let policy = table.policy()?;
            is_primary(table.name(), policy).then_some((table.name(), policy))
        })
    }

    /// The nodes whose place another one takes by itself when they are lost.
    pub(super) fn replaceable(&self) -> BTreeSet<NodeId> {
        let is_auto = |policy: &Policy| policy.failover.is_auto();
        if !self.declared().filter_map(crate::TableHistory::policy).any(is_auto) {
            return BTreeSet::new();
        }
        let is_primary = |node: &&Node| self.primary_tables_of(node).any(|(_, policy)| is_auto(policy));
        self.active_nodes().filter(is_primary).map(|node| node.id).collect()
    }

    /// The attempts in the form that the data path uses.
    pub(super) fn rounds(&self) -> BTreeMap<NodeId, Round> {
        let shown = |(&of, attempt): (&u16, &Attempt)| {
            let lost = self.active(NodeId(of)).ok()?;
            let is_enough = !attempt.fences.is_empty() && !self.ready_for_failover(lost, attempt).is_empty();
            let fenced = attempt.fences.keys().map(|id| NodeId(*id)).collect();
            Some((lost.id, Round { number: attempt.round, is_asked: attempt.asked, fenced, is_enough }))
        };
        self.primaries.attempts.iter().filter_map(shown).collect()
    }

    /// The discarded writes in the form that the data path uses.
    pub(super) fn discards(&self) -> BTreeMap<String, Vec<DiscardedRange>> {
        let discard =
            |&(replica, after, upto): &StoredRange| DiscardedRange { replica: ReplicaId(replica), after, upto };
        let discards = self.primaries.discards.iter();
        discards.map(|(table, discards)| (table.clone(), discards.iter().map(discard).collect())).collect()
    }

    pub(super) fn active(&self, id: NodeId) -> Result<&Node, Refused> {
        self.node(id).filter(|node| node.is_active()).ok_or(Refused::NoSuchNode { node: id.0 })
    }
}

#[cfg(test)]
pub(super) mod tests;
