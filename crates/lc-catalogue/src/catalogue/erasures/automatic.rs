//! Begins a purge whenever a node may no longer store data that it may have stored, and after SQL's `ERASE`.
//!
//! The command that narrows a placement also adds the purge, so no crash can come between them.

use std::collections::BTreeSet;

use lc_core::Level;
use lc_policy::{Placement, sql_database, sql_partition_table};

use super::past_placements::places_in;
use super::{PURGE_WITHIN_MS, fit};
use crate::catalogue::Done;
use crate::{Catalogue, Change, Command, DatabaseChange, Erasure, ErasureStage, Outcome, Refused, TableHistory};

/// Until the purge is due, further changes join it, change feeds read the journal, and clients finish their retries.
const DELAY_MS: u64 = 20_000;
/// A commit relies only on a purge that is due at least this much later.
const COMMIT_MS: u64 = 60_000;

impl Catalogue {
    /// The tables to purge if a command ends the move of a SQL table into a partition that some node does not store.
    /// Call before the command is carried out.
    pub(in crate::catalogue) fn narrowed_by_moves(&self, change: &Change) -> BTreeSet<String> {
        let Change::Database { name, change: DatabaseChange::MovesEnded(_), .. } = change else {
            return BTreeSet::new();
        };
        let open = self.database(name).into_iter().flat_map(|it| it.relocations.open);
        let placement_of = |number| Some(&self.history(&sql_partition_table(name, number))?.policy()?.placement);
        let excludes_node = |placement: &Placement| self.storing_nodes().any(|node| !placement.holds(&node.region));
        if open.filter_map(placement_of).any(excludes_node) { self.tables_of_database(name) } else { BTreeSet::new() }
    }

    /// Call after a command has made the present version, with the result of [`Catalogue::narrowed_by_moves`].
    pub(in crate::catalogue) fn purge_after(&mut self, command: &Command, mut tables: BTreeSet<String>) {
        // A restore leaves out the tables that its region may not store.
        if self.level() < Level::SAFE_DEFAULTS || matches!(command.change, Change::Restore(_)) {
            return;
        }
        for table in
            self.declared().filter(|table| self.has_just_left_a_node(table) || self.has_just_withdrawn_copies(table))
        {
            match sql_database(table.name()) {
                // The rows may have been in any other partition before, and the replies of commits may quote them.
                Some(database) => tables.extend(self.tables_of_database(database)),
                None => _ = tables.insert(table.name().to_owned()),
            }
        }
        if tables.is_empty() {
            return;
        }
        // The new id makes the nodes start again, and keeps their late reports from counting.
        let due_ms = command.at_ms.saturating_add(DELAY_MS);
        let replaced =
            self.erasures.extract_if(.., |it| it.is_automatic && it.is_fenced() && it.purge_due_ms <= due_ms);
        tables.extend(replaced.flat_map(|erasure| erasure.tables));
        let purge = self.automatic_purge(tables, command.at_ms, due_ms);
        self.erasures.push(purge);
        // The placement has changed already, so a full list must take this purge too. The next one replaces it.
        _ = fit(&mut self.erasures, command.at_ms);
    }

    /// Whether a later purge covers the rows that a transaction of this database erases now.
    pub fn has_later_purge(&self, database: &str, now_ms: u64) -> bool {
        let tables = self.tables_of_database(database);
        self.erasures.iter().any(|it| begins_later(it, now_ms) && it.tables.is_superset(&tables))
    }

    /// Makes sure of [`Catalogue::has_later_purge`]. One purge serves the erased rows of a day, in all databases.
    pub(in crate::catalogue) fn purge_later(&mut self, database: &str, at_ms: u64) -> Result<Done, Refused> {
        if self.level() < Level::SAFE_DEFAULTS {
            return Err(Refused::bounds("format level", self.level().0, "this purge needs every node to be upgraded"));
        } else if self.has_later_purge(database, at_ms) {
            return Ok(Done::unchanged(Outcome::Noted));
        }
        let (tables, mut after) = (self.tables_of_database(database), self.erasures.clone());
        match after.iter_mut().find(|it| begins_later(it, at_ms)) {
            Some(purge) => purge.tables.extend(tables),
            None => after.push(self.automatic_purge(tables, at_ms, at_ms.saturating_add(PURGE_WITHIN_MS))),
        }
        fit(&mut after, at_ms)?;
        self.erasures = after;
        Ok(Done::changed(Outcome::Noted))
    }

    fn automatic_purge(&self, tables: BTreeSet<String>, at_ms: u64, purge_due_ms: u64) -> Erasure {
        // The time keeps apart the ids of different shards, whose lists are merged for the status.
        let new = self.new_erasure(at_ms.rotate_left(20) ^ self.version, tables, at_ms);
        Erasure { purge_due_ms, narrowed_upto: Some(self.version), is_automatic: true, ..new }
    }

    /// Whether the present version has ended global copies that a node outside the table's placement may have.
    fn has_just_withdrawn_copies(&self, table: &TableHistory) -> bool {
        let latest = table.latest();
        if latest.catalogue_version != self.version {
            return false;
        }
        let previous = table.versions().filter(|it| it.catalogue_version < self.version).last();
        let Some((old, new)) = previous.and_then(|it| it.policy.as_ref()).zip(latest.policy.as_ref()) else {
            return false;
        };
        let (old, new) = (&old.residency, &new.residency);
        let has_fewer_keys = old.allows_any_keys && !new.allows_any_keys;
        old.global_fields.iter().any(|field| has_fewer_keys || !new.global_fields.contains(field))
            && self.storing_nodes().any(|node| !places_in(latest, &node.region))
    }

    /// Whether the present version has taken a table's keys from the region of some node.
    fn has_just_left_a_node(&self, table: &TableHistory) -> bool {
        let latest = table.latest();
        if latest.placement_version != self.version {
            return false;
        }
        let previous = table.versions().filter(|it| it.catalogue_version < self.version).last();
        let was_stored_in = |region: &str| match previous.filter(|it| it.policy.is_some()) {
            Some(previous) => places_in(previous, region),
            // The keys of a new table have belonged to its parent, or to `default`.
            None => {
                let (_, enclosing) = self.enclosing(table.name());
                enclosing.policy.placement.holds(region) || enclosing.target.is_some_and(|it| it.holds(region))
            }
        };
        self.storing_nodes().any(|node| !places_in(latest, &node.region) && was_stored_in(&node.region))
    }

    fn tables_of_database(&self, database: &str) -> BTreeSet<String> {
        self.partitions_of_database(database).map(|number| sql_partition_table(database, number)).collect()
    }
}

/// Whether no node looks for the last writes of a purge before a commit that begins now has ended.
fn begins_later(erasure: &Erasure, now_ms: u64) -> bool {
    erasure.stage == ErasureStage::Fencing && erasure.is_postponed(now_ms.saturating_add(COMMIT_MS))
}
