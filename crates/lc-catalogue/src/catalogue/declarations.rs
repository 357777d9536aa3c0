//! Declaring, altering and dropping tables, and their kept versions.

use lc_core::Level;
use lc_policy::{DEFAULT_TABLE, Drain, Placement, Policy, Topology, Writers};

use super::{Catalogue, Done, databases};
use crate::placements::{Placed, check_dropped};
use crate::{Alteration, Change, Command, Outcome, Refused, TableHistory, Version, dials, limits, names};

/// The conditions of an alteration.
pub(super) struct Terms<'a> {
    pub expect_version: Option<u64>,
    pub collapse: bool,
    pub note: &'a str,
}

impl Catalogue {
    /// The change of merge rule by `command` that would hide concurrent values, so that they have to be collapsed with it; `None`: no value is hidden.
    /// Includes keys that move from `default` to their table when it is declared, and back when it is dropped.
    pub fn drain_of(&self, command: &Command) -> Option<Drain> {
        let policy_of = |name: &str| self.history(name).and_then(TableHistory::policy);
        let default = policy_of(DEFAULT_TABLE)?;
        match &command.change {
            Change::CreateTable { name, policy, .. } if policy_of(name).is_none() => {
                dials::drain(&self.enclosing(name).1.policy, policy)
            }
            Change::AlterTable { name, alteration, .. } => {
                let policy = policy_of(name)?;
                let before = if self.tagged_by(&command.change).is_some() { default } else { policy };
                dials::drain(before, &dials::altered(policy, alteration))
            }
            Change::DropTable { name, .. } => dials::drain(policy_of(name)?, &self.enclosing(name).1.policy),
            _ => None,
        }
    }

    /// Checks the requested dials against the distances between regions. Only the proposer does so.
    pub(super) fn check_distances(&self, command: &Command) -> Result<(), Refused> {
        match &command.change {
            Change::CreateTable { name, policy, .. } => self.created(name, policy).check(name, &self.topology()),
            Change::AlterTable { name, alteration, .. } => {
                let (_, old) = self.declared_table(name)?;
                self.altered(&old, alteration).check(name, &self.topology())
            }
            _ => Ok(()),
        }
    }

    /// The placement of a table that is declared with these dials. Its keys may have been in its parent or in `default`, so the table is placed like that table until
    /// other regions have arrived.
    pub(super) fn created(&self, name: &str, policy: &Policy) -> Placed {
        Placed::between(&self.enclosing(name).1.policy.placement, self.with_homes(policy), &self.regions)
    }

    /// The placement of a table after an alteration. The requested dials are compared with the table's current placement and with its target.
    pub(super) fn altered(&self, old: &Placed, alteration: &Alteration) -> Placed {
        let wanted = self.with_homes(&dials::altered(&old.wanted(), alteration));
        Placed::between(&old.policy.placement, wanted, &self.regions)
    }

    pub(super) fn placeless(&self) -> Topology {
        dials::placeless_topology_of(&self.regions, &self.nodes, self.level())
    }

    pub(super) fn create_table(
        &mut self,
        command: &Command,
        name: &str,
        policy: &Policy,
        note: &str,
    ) -> Result<Done, Refused> {
        databases::check_no_database(name, "CREATE DATABASE")?;
        names::check_table(name)?;
        self.declare(command, name, policy, note)
    }

    /// Declares a table whose name has been checked.
    pub(super) fn declare(
        &mut self,
        command: &Command,
        name: &str,
        policy: &Policy,
        note: &str,
    ) -> Result<Done, Refused> {
        if let Some(table) = self.history(name)
            && let Some(known) = table.placed()
        {
            return if table.latest().is_of(command) && known.wanted() == self.with_homes(policy) {
                Ok(Done::unchanged(declared(table)))
            } else {
                Err(Refused::TableExists { table: name.to_owned(), version: table.version() })
            };
        }
        if self.declared().count() >= limits::TABLES_MAX {
            let right = format!("at most {} tables can be declared; drop a table first", limits::TABLES_MAX);
            return Err(Refused::Full { what: format!("table {name:?}"), right });
        }
        let new = self.created(name, policy);
        self.check_not_widened(name, &self.enclosing(name).1.policy.placement, &new)?;
        self.check_homes(name, &new.policy)?;
        self.check_following(name, &new.policy)?;
        new.check(name, &self.placeless())?;
        self.check_residency(name, &new)?;
        self.record(command, name, Some(new), note)?;
        Ok(Done::changed(declared(&self.tables[name])))
    }

    pub(super) fn alter_table(
        &mut self,
        command: &Command,
        name: &str,
        alteration: &Alteration,
        terms: &Terms<'_>,
    ) -> Result<Done, Refused> {
        let (table, old) = self.declared_table(name)?;
        let new = self.altered(&old, alteration);
        if table.latest().is_of(command) && new == old {
            return Ok(Done::unchanged(declared(table)));
        }
        check_version(table, terms)?;
        if new == old {
            return Ok(Done::unchanged(declared(table)));
        }
        databases::check_sql_dials(name, &new.wanted())?;
        self.check_hash_tags(name, &old, &new)?;
        let before = if old.policy.hash_tags == new.policy.hash_tags { old } else { self.default_placed() };
        self.check_not_widened(name, &before.policy.placement, &new)?;
        if let Some(drain) = dials::drain(&before.policy, &new.policy).filter(|_| !terms.collapse) {
            return Err(Refused::NeedsCollapse { table: name.to_owned(), from: drain.from, to: drain.to });
        }
        self.check_homes(name, &new.policy)?;
        self.check_following(name, &new.policy)?;
        new.check(name, &self.placeless())?;
        self.check_residency(name, &new)?;
        self.record(command, name, Some(new), terms.note)?;
        Ok(Done::changed(declared(&self.tables[name])))
    }

    pub(super) fn drop_table(&mut self, command: &Command, name: &str, terms: &Terms<'_>) -> Result<Done, Refused> {
        databases::check_no_database(name, "DROP DATABASE")?;
        if name == DEFAULT_TABLE {
            return Err(Refused::DefaultStays { table: name.to_owned() });
        }
        if let Some(table) = self.history(name)
            && table.policy().is_none()
            && table.latest().is_of(command)
        {
            return Ok(Done::unchanged(dropped(table)));
        }
        let (table, placed) = self.declared_table(name)?;
        check_version(table, terms)?;
        self.check_residency_of_drop(name, &placed.policy)?;
        self.check_not_widened(name, &placed.policy.placement, &self.enclosing(name).1)?;
        check_dropped(name, self.enclosing(name), &placed, &self.regions)?;
        let outcome = Outcome::Dropped { table: name.to_owned(), version: table.version() + 1 };
        let keeps_floor = self.level() >= Level::SAFE_DEFAULTS;
        if keeps_floor {
            self.check_same_primaries(name)?;
        }
        self.record(command, name, None, terms.note)?;
        if keeps_floor {
            self.bequeath_floor(name);
        }
        Ok(Done::changed(outcome))
    }

    /// The change that gives a table the home of the table that gets its keys, if only that is missing for a drop. There
    /// is none for a heir with `writers=any`, because the keys would silently lose their guarantees.
    pub fn move_before_drop(&self, name: &str) -> Option<Change> {
        let (table, old) = self.declared_table(name).ok().filter(|_| name != DEFAULT_TABLE)?;
        let heir = self.enclosing(name).1.policy;
        if heir.writers == Writers::Any || heir.writers == old.policy.writers {
            return None;
        }
        let Policy { merge, placement, hash_tags, cache, residency, .. } = old.policy;
        let alteration = Alteration::Replace(Policy { merge, placement, hash_tags, cache, residency, ..heir });
        let (name, note) = (name.to_owned(), "to be dropped".to_owned());
        let drop = Change::DropTable { name: name.clone(), expect_version: None, note: String::new() };
        let moved =
            Change::AlterTable { name, alteration, expect_version: Some(table.version()), collapse: false, note };
        let mut after = self.clone();
        let mut succeeds = |change: &Change| {
            after.carry_out(&Command { at_ms: 0, actor: String::new(), change: change.clone() }).is_ok()
        };
        (succeeds(&moved) && succeeds(&drop)).then_some(moved)
    }

    /// Records a table's new version. Old versions are dropped to free space; the dials in force never are.
    pub(super) fn record(
        &mut self,
        command: &Command,
        name: &str,
        placed: Option<Placed>,
        note: &str,
    ) -> Result<(), Refused> {
        names::check_text("note", note, limits::NOTE_BYTES_MAX)?;
        let version = self.next_version(command, name, placed, note);
        if version.policy.is_some() {
            self.check_capacity(name, version.bytes())?;
        }
        self.push_version(name, version);
        Ok(())
    }

    /// The version that `command` gives a table. Without `placed`, it drops the table.
    pub(super) fn next_version(&self, command: &Command, name: &str, placed: Option<Placed>, note: &str) -> Version {
        let catalogue_version = self.version + 1;
        let before = self.history(name);
        // Only a restore drops a table that is not placed like its enclosing table yet.
        let enclosing =
            (placed.is_none() && matches!(command.change, Change::Restore(_))).then(|| self.enclosing(name).1);
        let placement_version = placement_version(before, placed.as_ref().or(enclosing.as_ref()), catalogue_version);
        let (policy, target) = placed.map(|placed| (placed.policy, placed.target)).unzip();
        Version {
            version: before.map_or(self.forgotten_version, TableHistory::version) + 1,
            catalogue_version,
            placement_version,
            policy,
            target: target.flatten(),
            at_ms: command.at_ms,
            actor: command.actor.clone(),
            note: note.to_owned(),
        }
    }

    /// Like [`Catalogue::record`], for a change that the catalogue makes by itself, and that no limit may refuse.
    pub(super) fn push_version(&mut self, name: &str, version: Version) {
        let has_tags = |policy: Option<&Policy>| policy.is_some_and(|policy| policy.hash_tags);
        let gains_tags =
            has_tags(version.policy.as_ref()) && !has_tags(self.history(name).and_then(TableHistory::policy));
        if version.placement_version == version.catalogue_version || version.policy.is_none() {
            self.forget_preparation_of(name);
        }
        if !version.policy.as_ref().is_some_and(|policy| policy.consensus) {
            self.primaries.before_consensus.remove(name);
        }
        self.versions_bytes += version.bytes();
        match self.tables.get_mut(name) {
            Some(table) => table.push(version),
            None => {
                self.tables.insert(name.to_owned(), TableHistory::new(name, version));
            }
        }
        if self.tables[name].is_over_full() {
            self.forget_oldest_of(name);
        }
        if self.versions_bytes > limits::VERSIONS_BYTES_MAX {
            self.make_space();
        }
        if gains_tags {
            self.exempt_tagged_keys_from_discards(name);
        }
        self.forget_arrivals();
    }

    pub(super) fn default_placed(&self) -> Placed {
        let default = self.history(DEFAULT_TABLE).and_then(TableHistory::placed);
        default.expect("declared with the cluster's beginning, and never dropped")
    }

    pub(super) fn declared_table(&self, name: &str) -> Result<(&TableHistory, Placed), Refused> {
        let table = self.history(name).and_then(|table| Some((table, table.placed()?)));
        table.ok_or_else(|| Refused::NoSuchTable { table: names::shown(name) })
    }

    /// Checks that the dials in force of all tables fit in the catalogue, with `bytes` for this table's new ones.
    fn check_capacity(&self, name: &str, bytes: usize) -> Result<(), Refused> {
        if self.versions_bytes + bytes <= limits::VERSIONS_BYTES_MAX {
            return Ok(());
        }
        let others = self.declared().filter(|table| table.name() != name);
        let in_force: usize = others.map(|table| table.latest().bytes()).sum();
        if in_force + bytes <= limits::VERSIONS_BYTES_MAX {
            return Ok(());
        }
        let right = format!(
            "the current dials use {in_force} of {} bytes; drop tables, or shorten their rules",
            limits::VERSIONS_BYTES_MAX
        );
        Err(Refused::Full { what: format!("the dials of table {name:?}"), right })
    }

    /// Drops the oldest versions that are not in force. Frees a sixteenth of the capacity at once, so that the following changes need not do it again.
    fn make_space(&mut self) {
        let enough = limits::VERSIONS_BYTES_MAX - limits::VERSIONS_BYTES_MAX / 16;
        while self.versions_bytes > enough
            && let Some(oldest) = self.oldest_spare()
        {
            self.forget_oldest_of(&oldest);
        }
    }

    /// The table with the oldest version that is not in force.
    fn oldest_spare(&self) -> Option<String> {
        let spare = self.tables.values().filter_map(|table| Some((table.oldest_spare()?.catalogue_version, table)));
        spare.min_by_key(|(catalogue_version, _)| *catalogue_version).map(|(_, table)| table.name().to_owned())
    }

    fn forget_oldest_of(&mut self, name: &str) {
        let table = self.tables.get_mut(name).expect("only known tables have versions to forget");
        let oldest = table.oldest_spare().expect("dials in force are never forgotten").bytes();
        self.versions_bytes -= oldest;
        if !table.forget_oldest() {
            // Some client may still hold the last version as `expect_version`, so its number is not used again.
            self.forgotten_version = self.forgotten_version.max(table.version());
            self.tables.remove(name);
        }
    }
}

fn check_version(table: &TableHistory, terms: &Terms<'_>) -> Result<(), Refused> {
    match terms.expect_version {
        Some(expected) if expected != table.version() => {
            Err(Refused::TableChanged { table: table.name().to_owned(), expected, version: table.version() })
        }
        _ => Ok(()),
    }
}

/// The version of the catalogue at which the table's placement or target last changed, if `placed` is its next state.
fn placement_version(before: Option<&TableHistory>, placed: Option<&Placed>, now: u64) -> u64 {
    let last = before.map_or(0, |before| before.latest().placement_version);
    // Dropped: its keys stay in the same regions, so the placement does not change.
    let Some(placed) = placed else { return last };
    match before.and_then(TableHistory::placed) {
        // Tagged keys come from `default`.
        Some(old)
            if old.policy.hash_tags != placed.policy.hash_tags && old.policy.placement != Placement::Everywhere =>
        {
            now
        }
        Some(old) if old.policy.placement == placed.policy.placement && old.target == placed.target => last,
        Some(_) => now,
        // Declared without restriction: there was no earlier restriction either.
        None if placed.policy.placement == Placement::Everywhere => last,
        None => now,
    }
}

pub(super) fn declared(table: &TableHistory) -> Outcome {
    Outcome::Declared { table: table.name().to_owned(), version: table.version() }
}

fn dropped(table: &TableHistory) -> Outcome {
    Outcome::Dropped { table: table.name().to_owned(), version: table.version() }
}

#[cfg(test)]
mod tests;
