//! Creates, changes and drops SQL databases, and refuses the changes of tables that would break them.

use std::collections::BTreeMap;

use lc_core::Level;
use lc_policy::{Policy, sql_database, sql_table};

use super::{Catalogue, Done};
use crate::DatabaseState::{Dropped, Emptied, Open};
use crate::{Command, Database, DatabaseChange, Outcome, Refused, limits, names};

impl Catalogue {
    /// The databases that have a table, by name. Some may be dropped.
    pub fn databases(&self) -> impl Iterator<Item = (&str, Database)> {
        let names = self.declared().filter_map(|table| sql_database(table.name()));
        names.filter_map(|name| Some((name, self.database(name)?)))
    }

    /// The database of this name, if it has a table.
    pub fn database(&self, name: &str) -> Option<Database> {
        self.history(&sql_table(name))?.policy()?;
        // A restore can bring a table without its description.
        Some(self.databases.get(name).cloned().unwrap_or_else(|| {
            let hash = name.bytes().fold(0, |hash: u32, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
            new_database(hash >> 2 | 1 << 30, lc_acl::DEFAULT_USER)
        }))
    }

    pub(super) fn change_database(
        &mut self,
        command: &Command,
        name: &str,
        oid: u32,
        change: &DatabaseChange,
    ) -> Result<Done, Refused> {
        let (table, before) = (sql_table(name), self.database(name));
        let after = match (change, before.clone().filter(|known| known.oid == oid)) {
            (DatabaseChange::Create { owner, policy }, None) => {
                names::check_text("owner", owner, limits::ACTOR_BYTES_MAX)?;
                if before.as_ref().is_none_or(|known| known.state != Emptied) {
                    self.declare_database(command, &table, policy)?;
                }
                Some(new_database(oid, owner))
            }
            (DatabaseChange::Settings(settings), Some(known)) => {
                let bytes = serde_json::to_vec(settings).map_or(usize::MAX, |json| json.len());
                if bytes > limits::DATABASE_SETTINGS_BYTES_MAX {
                    let right = format!("at most {} bytes", limits::DATABASE_SETTINGS_BYTES_MAX);
                    return Err(Refused::bounds("size of a database's settings", bytes, right));
                }
                Some(Database { settings: settings.clone(), ..known })
            }
            (DatabaseChange::Settings(_), None) => return Err(Refused::NoSuchTable { table: names::shown(&table) }),
            (DatabaseChange::Drop, Some(known)) if known.state == Open => Some(Database { state: Dropped, ..known }),
            (DatabaseChange::Deleted { everywhere }, Some(known)) if known.state != Open => {
                (!everywhere).then_some(Database { state: Emptied, ..known })
            }
            // A repeated or late command.
            _ => before.clone(),
        };
        if let (DatabaseChange::Settings(_), Some(restored)) = (change, &mut self.restored) {
            restored.has_own_setup |= after != before;
        }
        match after {
            _ if after == before => return Ok(Done::unchanged(Outcome::Noted)),
            Some(database) => _ = self.databases.insert(name.to_owned(), database),
            None => {
                self.record(command, &table, None, "")?;
                self.set_floor(&table, Vec::new());
                self.databases.remove(name);
            }
        }
        Ok(Done::changed(Outcome::Noted))
    }

    fn declare_database(&mut self, command: &Command, table: &str, policy: &Policy) -> Result<(), Refused> {
        names::check_any_table(table)?;
        if let Ok((known, _)) = self.declared_table(table) {
            return Err(Refused::TableExists { table: table.to_owned(), version: known.version() });
        } else if self.level() < Level::LIFECYCLE {
            return Err(refused(table, "SQL needs every node to run a release that supports it"));
        } else if self.sharding.is_some() {
            return Err(refused(table, "a cluster with shards cannot have SQL databases"));
        } else if self.databases().count() >= limits::DATABASES_MAX {
            let right = format!("a cluster has at most {} databases", limits::DATABASES_MAX);
            return Err(Refused::Full { what: format!("table {table:?}"), right });
        }
        check_dials(table, policy)?;
        self.declare(command, table, policy, "")?;
        self.set_floor(table, Vec::new());
        Ok(())
    }
}

/// Refuses dials that a database's table cannot have.
pub(super) fn check_dials(table: &str, policy: &Policy) -> Result<(), Refused> {
    match sql_database(table).and_then(|_| policy.unfit_for_sql()) {
        Some(dial) => Err(refused(table, &format!("a SQL database cannot have {dial}={}", policy.setting(dial)))),
        None => Ok(()),
    }
}

/// Refuses to create or drop a database's table other than by this statement.
pub(super) fn check_no_database(table: &str, statement: &str) -> Result<(), Refused> {
    sql_database(table).map_or(Ok(()), |_| Err(refused(table, &format!("this names a SQL database; use {statement}"))))
}

fn new_database(oid: u32, owner: &str) -> Database {
    Database { oid, owner: owner.to_owned(), settings: BTreeMap::new(), state: Open }
}

fn refused(table: &str, why: &str) -> Refused {
    Refused::Policy { table: names::shown(table), why: why.to_owned(), not_yet: false }
}

#[cfg(test)]
mod tests {
    use lc_core::{Level, NodeId};
    use lc_policy::Policy;

    use crate::DatabaseChange::{Create, Deleted, Drop};
    use crate::DatabaseState::{Dropped, Emptied, Open};
    use crate::catalogue::testing::{apply, three_regions};
    use crate::{Catalogue, Change};

    #[test]
    fn a_name_is_free_once_its_rows_are_deleted_and_late_commands_spare_the_next_database() {
        let policy = Box::new(Policy::from_words([("writers", "consensus(oslo)")]).unwrap());
        let (create, mut catalogue) = (Create { owner: "ann".to_owned(), policy }, three_regions());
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
            (2, Drop, true, Some((2, Dropped))),
            (1, Deleted { everywhere: true }, true, Some((2, Dropped))),
            (2, Deleted { everywhere: true }, true, None),
        ] {
            assert_eq!(apply(&mut catalogue, 22, of_shop(oid, change)).is_ok(), is_accepted);
            assert_eq!(catalogue.database("Shop").map(|it| (it.oid, it.state)), expected);
            assert_eq!(Catalogue::restore(&catalogue.snapshot()).as_ref(), Ok(&catalogue));
        }
    }
}
