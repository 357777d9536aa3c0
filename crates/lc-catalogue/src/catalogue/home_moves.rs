//! Direct moves: one change names the new primary, and the previous primary hands over when it learns of it.
//!
//! The previous primary executes writes until then. It sends its last entry to the new primary, which begins at once,
//! and records that entry here afterwards. So writes pause only for a message between the two nodes.
//!
//! Until the entry is recorded, the catalogue does not know whether the new primary has begun. A failover of the
//! previous primary must therefore hear every node that may have built on its writes: the move's witnesses.

use std::collections::BTreeSet;

use lc_core::{Level, NodeId};
use lc_policy::{Home, Moving, Policy, Writers};

use super::preparations::not_prepared_for;
use super::{Catalogue, Done};
use crate::placements::Placed;
use crate::{Change, Command, Refused};

impl Catalogue {
    /// Applies all of these alterations or none. The outcome is that of the first one.
    pub(super) fn move_homes(&mut self, command: &Command, changes: &[Change]) -> Result<Done, Refused> {
        let mut after = self.clone();
        let mut all: Option<Done> = None;
        for change in changes {
            let done = after.move_home(&Command { change: change.clone(), ..command.clone() })?;
            let changed = done.changed;
            all.get_or_insert(done).changed |= changed;
        }
        *self = after;
        all.ok_or_else(|| Refused::Malformed { why: "a move without a table".to_owned() })
    }

    fn move_home(&mut self, command: &Command) -> Result<Done, Refused> {
        let Change::AlterTable { name, alteration, .. } = &command.change else {
            return Err(Refused::Malformed { why: "a move that alters no table".to_owned() });
        };
        let (_, old) = self.declared_table(name)?;
        let ends = self.ends_of_move(name, &old, self.altered(&old, alteration));
        let (from, to) =
            ends.filter(|_| alteration.names_writers()).ok_or_else(|| not_prepared_for(&command.change))?;
        let gives_back = self.gives_back(&command.change);
        let done = self.carry_out(command)?;
        self.primaries.seats.remove(name);
        self.primaries.declared.remove(name);
        self.primaries.stopped.remove(name);
        if from != to {
            let witnesses = BTreeSet::from([to.0]);
            let moving = Moving { version: self.version + 1, from: from.0, to: Some(to.0), witnesses };
            self.primaries.moving.insert(name.clone(), moving);
        }
        Ok(Done { changed: done.changed || gives_back || from != to, ..done })
    }

    /// The present and the next primary, if a table can move directly: from one region to another, with no other
    /// dial changing, and while nothing else changes its primary.
    fn ends_of_move(&self, table: &str, old: &Placed, new: Placed) -> Option<(NodeId, NodeId)> {
        let region_of = |placed: &Placed| match &placed.policy.writers {
            Writers::Home(Home::Region(region)) if old.policy.placement.holds(region) => Some(region.clone()),
            _ => None,
        };
        let homes = self.homes();
        let (_, from) = homes.node_in(table, &region_of(old)?)?;
        let to = *homes.nodes.get(&region_of(&new)?)?;
        let unmoved = Placed { policy: Policy { writers: old.policy.writers.clone(), ..new.policy }, ..new };
        let mut handed_over = self.primaries.handovers.values().flat_map(|handover| &handover.moves);
        let is_free = self.preparation.is_none()
            && !self.primaries.moving.contains_key(table)
            && !handed_over.any(|step| step.table == table)
            && !self.is_being_fenced(from)
            && !self.is_being_fenced(to);
        (self.level() >= Level::CONSENSUS && unmoved == *old && is_free && self.can_write(to)).then_some((from, to))
    }

    /// Ends the moves that began at `version`: the previous primary's last entries become part of the tables' floors.
    pub(super) fn release(&mut self, from: u16, version: u64, last: &[(u16, u64)]) -> bool {
        let released =
            self.primaries.moving.iter().filter(|(_, moving)| (moving.from, moving.version) == (from, version));
        let tables: Vec<String> = released.map(|(table, _)| table.clone()).collect();
        for table in &tables {
            self.primaries.moving.remove(table);
            let floor = self.primaries.floors.entry(table.clone()).or_default();
            floor.retain(|(replica, _)| last.iter().all(|(own, _)| own != replica));
            floor.extend(last);
        }
        !tables.is_empty()
    }

    /// The unfinished move of a table away from this node.
    pub(super) fn move_from(&self, table: &str, node: NodeId) -> Option<&Moving> {
        self.primaries.moving.get(table).filter(|moving| moving.from == node.0)
    }

    /// Updates a table's move after the failover of `lost`, which the nodes in `fenced` have fenced.
    pub(super) fn fail_over_move(&mut self, table: &str, lost: NodeId, fenced: impl Iterator<Item = u16>) {
        if self.move_from(table, lost).is_some() {
            self.primaries.moving.remove(table);
        } else if let Some(moving) = self.primaries.moving.get_mut(table) {
            // The writes of the new primary that are kept are on these nodes, with the entries that they depend on.
            moving.to = None;
            moving.witnesses.extend(fenced);
            moving.witnesses.retain(|node| *node != lost.0 && *node != moving.from);
        }
    }
}

#[cfg(test)]
mod tests;
