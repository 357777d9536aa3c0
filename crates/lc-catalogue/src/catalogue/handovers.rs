//! Handovers, temporary primaries and failback.
//!
//! A handover moves tables from a live primary to other nodes in two steps. After the first step the primary executes no more writes of these tables. The second
//! step names the primary's last entry, which becomes part of each table's floor. So a handover discards no write, and needs no node but the primary.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Level, NodeId};
use lc_policy::{Cause, Failback, Handover, Home, Homes, Move, Policy, PrimaryStep, TemporaryPrimary, Writers};

use super::{Catalogue, Done};
use crate::placements::Placed;
use crate::{Command, Node, Outcome, Refused};

impl Catalogue {
    /// Applies a step that a node proposes about itself. A step that is out of date has no effect.
    pub(super) fn primary_step(&mut self, command: &Command, step: &PrimaryStep) -> Result<Done, Refused> {
        let changed = self.level() >= Level::HANDOVER
            && match step {
                PrimaryStep::Report(report) => self.note_report(report),
                PrimaryStep::BeginHandover { from, moves } => self.begin_handover(*from, moves),
                PrimaryStep::FinishHandover { from, version, last } => {
                    self.finish_handover(command, *from, *version, *last)?
                }
                PrimaryStep::Count(step) => self.count_step(step)?,
                PrimaryStep::Release { from, version, last } => self.release(*from, *version, last),
                PrimaryStep::CancelHandover { from, version } => self.take_handover(*from, *version).is_some(),
            };
        Ok(Done { changed, outcome: Outcome::Noted })
    }

    fn begin_handover(&mut self, from: u16, moves: &[Move]) -> bool {
        let homes = self.homes();
        let moves: Vec<Move> = moves.iter().filter(|it| self.ends_of(&homes, from, it).is_some()).cloned().collect();
        if moves.is_empty() || self.primaries.handovers.contains_key(&from) {
            return false;
        }
        self.primaries.handovers.insert(from, Handover { version: self.version + 1, moves });
        true
    }

    fn take_handover(&mut self, from: u16, version: u64) -> Option<Handover> {
        self.primaries.handovers.get(&from).filter(|handover| handover.version == version)?;
        self.primaries.handovers.remove(&from)
    }

    fn finish_handover(
        &mut self,
        command: &Command,
        from: u16,
        version: u64,
        last: (u16, u64),
    ) -> Result<bool, Refused> {
        // The history may have no space for a table's next version, so the changes are made on a copy.
        let mut after = self.clone();
        let Some(handover) = after.take_handover(from, version) else { return Ok(false) };
        for step in &handover.moves {
            let homes = after.homes();
            let Some((old, new)) = after.ends_of(&homes, from, step) else { continue };
            let (old, new, table) = (old.clone(), new.clone(), step.table.as_str());
            let is_usual = homes.nodes.get(&old.region) == Some(&old.id)
                && after.homes_of(&homes, table).contains(&(old.region.clone(), old.region.clone()));
            let note = match step.cause {
                Cause::Stop => format!("{} handed over to {} before it stopped", old.region, new.region),
                Cause::Fault => format!("{} could not write and handed over to {}", old.region, new.region),
                Cause::Failback => format!("failback from {} to {}", old.region, new.region),
            };
            after.reassign(command, table, (&old, &new), step.cause == Cause::Failback, &note)?;
            if step.cause == Cause::Stop && is_usual {
                after.primaries.stopped.entry(table.to_owned()).or_default().insert(old.region);
            }
            let floor = after.primaries.floors.entry(table.to_owned()).or_default();
            floor.retain(|(replica, _)| *replica != last.0);
            floor.push(last);
        }
        after.forget_returned();
        *self = after;
        Ok(true)
    }

    /// The present and the next primary of a move, if the move is valid now.
    fn ends_of(&self, homes: &Homes, from: u16, step: &Move) -> Option<(&Node, &Node)> {
        let (old, new) = (self.active(NodeId(from)).ok()?, self.active(NodeId(step.to)).ok()?);
        let (table, policy) = (step.table.as_str(), self.history(&step.table)?.policy()?);
        let has_keys = |(home, region): &(String, String)| {
            *region == old.region && (step.cause != Cause::Failback || *home == new.region)
        };
        let is_valid = old.id != new.id
            && !self.primaries.moving.contains_key(table)
            && homes.is_primary(table, policy, &old.region, old.id)
            && self.homes_of(homes, table).iter().any(has_keys)
            && policy.placement.holds(&new.region)
            && homes.counts(new.id, policy.ack)
            && (old.region == new.region || homes.may_become_primary(table, policy, &new.region, new.id));
        is_valid.then_some((old, new))
    }

    /// Makes `new` the primary of the keys that `old` has in a table. A failback moves only the keys whose declared home is the region of `new`.
    pub(super) fn reassign(
        &mut self,
        command: &Command,
        table: &str,
        (old, new): (&Node, &Node),
        is_failback: bool,
        note: &str,
    ) -> Result<(), Refused> {
        let (_, placed) = self.declared_table(table)?;
        let Writers::Home(home) = &placed.policy.writers else { return Ok(()) };
        // A planned move has to begin again: the nodes reported their last writes before this.
        self.forget_preparation_of(table);
        match home {
            _ if old.region == new.region => {}
            Home::Segment(_) if is_failback => self.primaries.disinherit(table, &new.region),
            Home::Segment(_) => self.primaries.inherit(table, &old.region, &new.region),
            home => {
                let declared = self.primaries.declared.get(table).cloned().unwrap_or_else(|| home.named().to_vec());
                let moves = |place: usize| !is_failback || declared.get(place) == Some(&new.region);
                let writers = Writers::Home(home.partly_inherited(&old.region, &new.region, moves));
                let policy = Policy { writers, ..placed.policy.clone() };
                self.record(command, table, Some(Placed { policy, ..placed }), note)?;
                if self.level() >= Level::HANDOVER {
                    self.primaries.declared.insert(table.to_owned(), declared);
                }
            }
        }
        if self.homes().node_in(table, &new.region).is_none_or(|(_, primary)| primary != new.id) {
            self.primaries.seats.entry(table.to_owned()).or_default().insert(new.region.clone(), new.id.0);
        }
        Ok(())
    }

    /// The declared home regions of a table, each with the region that executes its writes now.
    fn homes_of(&self, homes: &Homes, table: &str) -> BTreeSet<(String, String)> {
        let policy = self.history(table).and_then(crate::TableHistory::policy);
        match policy.map(|policy| (&policy.writers, &policy.placement)) {
            Some((Writers::Home(Home::Segment(_)), placement)) => {
                let heirs = homes.heirs.get(table);
                let held = self.regions.keys().filter(|region| placement.holds(region)).map(|it| (it, it));
                let own = held.filter(|(region, _)| heirs.is_none_or(|heirs| !heirs.contains_key(*region)));
                own.chain(heirs.into_iter().flatten()).map(|(home, region)| (home.clone(), region.clone())).collect()
            }
            Some((Writers::Home(home), _)) => {
                let declared = self.primaries.declared.get(table).map_or(home.named(), Vec::as_slice);
                declared.iter().cloned().zip(home.named().iter().cloned()).collect()
            }
            _ => BTreeSet::new(),
        }
    }

    /// The temporary primaries of one table. A home region that has left the cluster or the table's placement has none.
    pub(super) fn temporary_of(&self, homes: &Homes, table: &str) -> Vec<TemporaryPrimary> {
        let Some(policy) = self.history(table).and_then(crate::TableHistory::policy) else { return Vec::new() };
        let temporary = |(home, region): (String, String)| {
            let home_node = *homes.nodes.get(&home).filter(|_| policy.placement.holds(&home))?;
            let (_, node) = homes.node_in(table, &region).filter(|(_, node)| *node != home_node)?;
            let after_stop = self.primaries.stopped.get(table).is_some_and(|stopped| stopped.contains(&home));
            let returns = self.level() >= Level::HANDOVER && (after_stop || policy.failback == Failback::Auto);
            Some(TemporaryPrimary { table: table.to_owned(), home, home_node, region, node, after_stop, returns })
        };
        self.homes_of(homes, table).into_iter().filter_map(temporary).collect()
    }

    /// The temporary primaries of all tables.
    pub(super) fn temporary(&self, homes: &Homes) -> Vec<TemporaryPrimary> {
        self.declared().flat_map(|table| self.temporary_of(homes, table.name())).collect()
    }

    /// Drops the notes about homes that have their usual primary again, or that have left the cluster.
    pub(super) fn forget_returned(&mut self) {
        let homes = self.homes();
        let mut stopped: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for temporary in self.temporary(&homes).into_iter().filter(|temporary| temporary.after_stop) {
            stopped.entry(temporary.table).or_default().insert(temporary.home);
        }
        self.primaries.stopped = stopped;
        let (tables, regions) = (&self.tables, &self.regions);
        self.primaries.declared.retain(|table, declared| {
            let writers = tables.get(table).and_then(crate::TableHistory::policy).map(|policy| &policy.writers);
            let Some(Writers::Home(home)) = writers else { return false };
            for (name, now) in declared.iter_mut().zip(home.named()).filter(|(name, _)| !regions.contains_key(*name)) {
                name.clone_from(now);
            }
            declared != home.named()
        });
    }
}

#[cfg(test)]
mod tests;
