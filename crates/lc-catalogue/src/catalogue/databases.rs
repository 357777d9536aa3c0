//! Creates, changes and drops SQL databases, and refuses the changes of tables that would break them.

use std::collections::BTreeMap;

use lc_core::Level;
use lc_policy::{
    LastEntries, Placement, Policy, SlotMove, SqlKey, sql_database, sql_partition, sql_partition_table, sql_table,
};

use super::{Catalogue, Done};
use crate::DatabaseState::{Dropped, Emptied, Open};
use crate::{Command, Database, DatabaseChange, Outcome, Refused, limits, names};

impl Catalogue {
    /// The databases that have a table, by name. Some may be dropped.
    pub fn databases(&self) -> impl Iterator<Item = (&str, Database)> {
        let names = self.declared().filter_map(|table| sql_partition(table.name())).filter(|(_, number)| *number == 0);
        names.filter_map(|(name, _)| Some((name, self.database(name)?)))
    }

    /// The numbers of a database's partitions, including the main one.
    pub fn partitions_of_database(&self, name: &str) -> impl Iterator<Item = u8> {
        let all = self.declared().filter_map(|table| sql_partition(table.name()));
        all.filter_map(move |(database, number)| (database == name).then_some(number))
    }

    /// A database exists only in the shard that owns the slot of its table's name.
    pub(super) fn is_of_other_shard(&self, table: &str) -> bool {
        let key = sql_database(table).map(|name| SqlKey::Database.in_table(&sql_table(name)));
        self.shard().zip(key).is_some_and(|(shard, key)| !shard.owns(&key))
    }

    /// Call before the tables of other shards' databases are removed.
    pub(super) fn record_departures(&mut self) {
        let mut departed = std::mem::take(&mut self.slot_moves.departed);
        for (name, _) in self.declared().filter_map(|table| sql_partition(table.name())).filter(|it| it.1 == 0) {
            let former = departed.entry(name.to_owned()).or_default();
            // A return that was aborted early has not sealed the old entries.
            let mut placements = self.restricted_partitions(name);
            placements.append(&mut former.placements);
            (former.oid, former.placements) = (self.description(name).oid, placements);
        }
        departed.retain(|name, _| self.is_of_other_shard(&sql_table(name)));
        self.slot_moves.departed = departed;
    }

    /// Lifts the old placements in returning slots, whose databases may have been dropped or replaced meanwhile.
    pub(super) fn seal_departures(&mut self, import: &SlotMove) {
        let mut lifted = BTreeMap::new();
        for (name, former) in &mut self.slot_moves.departed {
            if import.has(sql_table(name).as_bytes()) {
                lifted.append(&mut former.placements);
            }
        }
        if !lifted.is_empty() {
            self.seal(&import.cut);
        }
    }

    /// Returns whether any of the entries was not sealed yet.
    fn seal(&mut self, entries: &LastEntries) -> bool {
        let mut new = entries.clone();
        new.retain(|replica, seq| *seq > self.sealed.get(replica).copied().unwrap_or(0));
        self.sealed.extend(&new);
        !new.is_empty()
    }

    /// The oid of a database that this shard has, or had before a split or a move.
    pub fn last_database_oid(&self, name: &str) -> Option<u32> {
        let declared = self.declared_table(&sql_table(name)).is_ok().then(|| self.description(name).oid);
        declared.or_else(|| Some(self.slot_moves.departed.get(name)?.oid))
    }

    /// After a split, removes the databases of the other half.
    pub(super) fn forget_other_databases(&mut self) {
        self.record_departures();
        for name in self.tables.keys().filter(|name| self.is_of_other_shard(name)).cloned().collect::<Vec<_>>() {
            self.versions_bytes -= self.tables.remove(&name).map_or(0, |table| table.bytes());
            self.primaries.before_consensus.remove(&name);
            self.set_floor(&name, Vec::new());
            self.databases.retain(|database, _| sql_table(database) != name);
        }
    }

    /// The database of this name, if it has a table and this shard owns its slot.
    pub fn database(&self, name: &str) -> Option<Database> {
        self.history(&sql_table(name))
            .filter(|it| !name.contains(':') && !self.is_of_other_shard(it.name()))?
            .policy()?;
        Some(self.description(name))
    }

    fn description(&self, name: &str) -> Database {
        // A restore can bring a table without its description.
        self.databases.get(name).cloned().unwrap_or_else(|| {
            let hash = name.bytes().fold(0, |hash: u32, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
            new_database(hash >> 2 | 1 << 30, lc_acl::DEFAULT_USER)
        })
    }

    pub(super) fn change_database(
        &mut self,
        command: &Command,
        name: &str,
        oid: u32,
        change: &DatabaseChange,
    ) -> Result<Done, Refused> {
        let before = self.database(name);
        let after = match (change, before.clone().filter(|known| known.oid == oid)) {
            (DatabaseChange::Create { owner, policy, settings }, None) => {
                check_settings_size(settings)?;
                names::check_text("owner", owner, limits::ACTOR_BYTES_MAX)?;
                if before.as_ref().is_none_or(|known| known.state != Emptied) {
                    self.declare_database(command, name, policy)?;
                }
                let (created_ms, dropped_ms, settings) = (command.at_ms, self.free_name(name), settings.clone());
                Some(Database { created_ms, dropped_ms, settings, ..new_database(oid, owner) })
            }
            (DatabaseChange::AddPartition { number, policy }, Some(known)) if known.state == Open => {
                return self.add_partition(command, name, *number, policy);
            }
            (DatabaseChange::PartitionDeleted(number @ 1..), Some(known))
                if known.state != Open && self.partitions_of_database(name).any(|it| it == *number) =>
            {
                return self.drop_sql_table(command, &sql_partition_table(name, *number));
            }
            (DatabaseChange::PurgeLater, Some(_)) => return self.purge_later(name, command.at_ms),
            (DatabaseChange::Seal(entries), Some(_)) => {
                return Ok(Done { changed: self.seal(entries), outcome: Outcome::Noted });
            }
            (DatabaseChange::MoveBegins(numbers), Some(known)) if known.state == Open => {
                Some(self.with_move(name, known, numbers, None))
            }
            (DatabaseChange::DatedMoveBegins(numbers, created_ms), Some(known)) if known.state == Open => {
                Some(self.with_move(name, known, numbers, Some(*created_ms)))
            }
            (DatabaseChange::MovesEnded(count), Some(mut known)) if known.relocations.begun == *count => {
                known.relocations.close(command.at_ms);
                Some(known)
            }
            (DatabaseChange::Settings(settings), Some(known)) => {
                check_settings_size(settings)?;
                Some(Database { settings: settings.clone(), ..known })
            }
            (DatabaseChange::Owner(owner), Some(known)) => {
                names::check_text("owner", owner, limits::ACTOR_BYTES_MAX)?;
                Some(Database { owner: owner.clone(), ..known })
            }
            (DatabaseChange::Settings(_) | DatabaseChange::AddPartition { .. }, _) => {
                return Err(Refused::NoSuchTable { table: names::shown(&sql_table(name)) });
            }
            (DatabaseChange::Drop, Some(known)) if known.state == Open => Some(self.as_dropped(name, known, command)),
            (DatabaseChange::Deleted { everywhere }, Some(known))
                if known.state != Open && self.partitions_of_database(name).count() == 1 =>
            {
                (!everywhere).then_some(Database { state: Emptied, ..known })
            }
            // A repeated or late command.
            _ => before.clone(),
        };
        if let (DatabaseChange::Settings(_), Some(restored)) = (change, &mut self.restored) {
            restored.has_own_setup |= after != before;
        }
        if after == before { Ok(Done::unchanged(Outcome::Noted)) } else { self.store_database(command, name, after) }
    }

    /// `None` removes the database's table.
    fn store_database(&mut self, command: &Command, name: &str, database: Option<Database>) -> Result<Done, Refused> {
        match database {
            Some(database) => _ = self.databases.insert(name.to_owned(), database),
            None => {
                self.drop_sql_table(command, &sql_table(name))?;
                self.forget_oldest_deleted();
            }
        }
        Ok(Done::changed(Outcome::Noted))
    }

    fn restricted_partitions(&self, name: &str) -> BTreeMap<u8, Placement> {
        let restricted = self.partitions_of_database(name).filter_map(|number| {
            let placement = &self.history(&sql_partition_table(name, number))?.policy()?.placement;
            (*placement != Placement::Everywhere).then(|| (number, placement.clone()))
        });
        restricted.collect()
    }

    fn with_move(&self, name: &str, mut database: Database, numbers: &[u8], created_ms: Option<u64>) -> Database {
        let moved = self.partitions_of_database(name).filter(|it| numbers.contains(it));
        moved.for_each(|number| database.relocations.begin(number, created_ms));
        database.relocations.begun += 1;
        database
    }

    fn as_dropped(&self, name: &str, mut database: Database, command: &Command) -> Database {
        database.relocations.last_placements = self.restricted_partitions(name);
        database.relocations.close(command.at_ms);
        Database { state: Dropped, dropped_ms: Some(command.at_ms), ..database }
    }

    /// Keeps the restrictions of the last database of this name as `NAME:OID`. Returns the time of its drop.
    fn free_name(&mut self, name: &str) -> Option<u64> {
        let last = self.databases.get(name)?.clone();
        if !last.relocations.last_placements.is_empty() {
            self.databases.insert(format!("{name}:{}", last.oid), last.clone());
            self.forget_oldest_deleted();
        }
        last.dropped_ms
    }

    /// Databases with restrictions are counted separately, so that the others do not displace them.
    fn forget_oldest_deleted(&mut self) {
        let deleted = self.databases.iter().filter(|(name, it)| it.state != Open && self.database(name).is_none());
        let mut deleted: Vec<_> = deleted
            .map(|(name, it)| (it.relocations.last_placements.is_empty(), it.dropped_ms, name.clone()))
            .collect();
        deleted.sort_unstable();
        for class in deleted.chunk_by(|a, b| a.0 == b.0) {
            class.iter().rev().skip(limits::DELETED_DATABASES_MAX).for_each(|it| _ = self.databases.remove(&it.2));
        }
    }

    fn drop_sql_table(&mut self, command: &Command, table: &str) -> Result<Done, Refused> {
        self.record(command, table, None, "")?;
        self.set_floor(table, Vec::new());
        Ok(Done::changed(Outcome::Noted))
    }

    fn add_partition(&mut self, command: &Command, name: &str, number: u8, policy: &Policy) -> Result<Done, Refused> {
        let table = sql_partition_table(name, number);
        if number >= limits::SQL_PARTITIONS_MAX {
            return Err(Refused::bounds("replication group", number, format!("below {}", limits::SQL_PARTITIONS_MAX)));
        } else if self.declared_table(&table).is_ok() {
            return Ok(Done::unchanged(Outcome::Noted));
        }
        names::check_any_table(&table)?;
        // A restricted placement needs a preparation.
        check_sql_dials(&sql_table(name), policy)?;
        self.declare(command, &table, policy, "")?;
        self.set_floor(&table, Vec::new());
        Ok(Done::changed(Outcome::Noted))
    }

    fn declare_database(&mut self, command: &Command, name: &str, policy: &Policy) -> Result<(), Refused> {
        let table = &sql_table(name);
        names::check_database(name, table)?;
        if let Ok((known, _)) = self.declared_table(table) {
            return Err(Refused::TableExists { table: table.to_owned(), version: known.version() });
        } else if self.level() < Level::LIFECYCLE {
            return Err(refused(table, "SQL needs every node to run a release that supports it"));
        } else if self.is_of_other_shard(table) {
            return Err(refused(table, "this SQL database belongs to another shard"));
        } else if self.databases().count() >= limits::DATABASES_MAX {
            let right = format!("a cluster has at most {} databases", limits::DATABASES_MAX);
            return Err(Refused::Full { what: format!("table {table:?}"), right });
        }
        check_sql_dials(table, policy)?;
        self.declare(command, table, policy, "")?;
        self.set_floor(table, Vec::new());
        Ok(())
    }
}

/// Refuses dials that a database's table cannot have. Every region stores the main and the global partition.
pub fn check_sql_dials(table: &str, policy: &Policy) -> Result<(), Refused> {
    let Some((_, number)) = sql_partition(table) else { return Ok(()) };
    let mut policy = policy.clone();
    if number > 1 {
        (policy.placement, policy.residency.within) = (Placement::Everywhere, None);
    }
    match policy.unfit_for_sql() {
        Some(dial) => Err(refused(table, &format!("a SQL database cannot have {dial}={}", policy.setting(dial)))),
        None => Ok(()),
    }
}

/// Refuses to create or drop a database's table other than by this statement.
pub(super) fn check_no_database(table: &str, statement: &str) -> Result<(), Refused> {
    if sql_partition(table).is_some_and(|(_, number)| number > 1) {
        let why = format!(
            "this names a partition of a SQL database, which stays until DROP DATABASE; if no SQL table uses it, \
             `lightcone table alter {table} --failover manual --ack local` makes it need only one node"
        );
        return Err(refused(table, &why));
    }
    sql_database(table).map_or(Ok(()), |_| Err(refused(table, &format!("this names a SQL database; use {statement}"))))
}

fn check_settings_size(settings: &impl serde::Serialize) -> Result<(), Refused> {
    let bytes = serde_json::to_vec(settings).map_or(usize::MAX, |json| json.len());
    if bytes > limits::DATABASE_SETTINGS_BYTES_MAX {
        let right = format!("at most {} bytes", limits::DATABASE_SETTINGS_BYTES_MAX);
        return Err(Refused::bounds("size of a database's settings", bytes, right));
    }
    Ok(())
}

fn new_database(oid: u32, owner: &str) -> Database {
    let (settings, relocations) = Default::default();
    Database { oid, owner: owner.to_owned(), settings, state: Open, created_ms: 0, dropped_ms: None, relocations }
}

fn refused(table: &str, why: &str) -> Refused {
    Refused::Policy { table: names::shown(table), why: why.to_owned(), not_yet: false }
}

#[cfg(test)]
mod tests {
    use lc_core::{Level, NodeId};
    use lc_policy::Policy;

    use crate::DatabaseChange::{AddPartition, Create, Deleted, Drop, PartitionDeleted};
    use crate::DatabaseState::{Dropped, Emptied, Open};
    use crate::catalogue::testing::{apply, three_regions};
    use crate::{Catalogue, Change};

    #[test]
    fn a_name_is_free_once_its_rows_are_deleted_and_late_commands_spare_the_next_database() {
        let policy = Box::new(Policy::from_words([("writers", "consensus(oslo)")]).unwrap());
        let add = |number| AddPartition { number, policy: policy.clone() };
        let (create, mut catalogue) =
            (Create { owner: "ann".to_owned(), policy: policy.clone(), settings: [].into() }, three_regions());
        let of_shop = |oid, change| Change::Database { name: "Shop".to_owned(), oid, change };
        apply(&mut catalogue, 20, of_shop(1, create.clone())).expect_err("the level is too low");
        let level = Change::Level { level: Level::LIFECYCLE.0, nodes: [1, 2, 3].map(NodeId).to_vec() };
        apply(&mut catalogue, 21, level).unwrap();
        for (oid, change, is_accepted, expected) in [
            (1, create.clone(), true, Some((1, Open))),
            (1, create.clone(), true, Some((1, Open))),
            (1, Deleted { everywhere: true }, true, Some((1, Open))),
            (1, Drop, true, Some((1, Dropped))),
            (2, create.clone(), false, Some((1, Dropped))),
            (1, Deleted { everywhere: false }, true, Some((1, Emptied))),
            (2, create, true, Some((2, Open))),
            (1, Drop, true, Some((2, Open))),
            (1, add(2), false, Some((2, Open))),
            (2, add(64), false, Some((2, Open))),
            (2, add(2), true, Some((2, Open))),
            (2, PartitionDeleted(2), true, Some((2, Open))),
            (2, Drop, true, Some((2, Dropped))),
            (2, add(3), false, Some((2, Dropped))),
            (2, Deleted { everywhere: true }, true, Some((2, Dropped))),
            (2, PartitionDeleted(2), true, Some((2, Dropped))),
            (1, Deleted { everywhere: true }, true, Some((2, Dropped))),
            (2, Deleted { everywhere: true }, true, None),
        ] {
            assert_eq!(apply(&mut catalogue, 22, of_shop(oid, change)).is_ok(), is_accepted);
            assert_eq!(catalogue.database("Shop").map(|it| (it.oid, it.state)), expected);
            assert_eq!(Catalogue::restore(&catalogue.snapshot()).as_ref(), Ok(&catalogue));
        }
    }
}
