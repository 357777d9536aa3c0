//! Which SQL databases existed at the restored time. The restored cluster deletes what is left of the others.

use lc_catalogue::{DatabaseState, Setup};
use lc_node::archive::Definitions;
use lc_policy::{Placement, Policy, sql_partition_table, sql_table};
use serde::Deserialize;
use serde_json::Value;

use super::latest::Latest;
use crate::Error;

/// A segment's definitions are from its end, and `earlier` are from its start. Undoes later drops and moves.
pub fn rewind(definitions: &mut Definitions, earlier: Option<&Definitions>, time_ms: u64) {
    for (name, database) in &mut definitions.setup.databases {
        database.moved_ms.values_mut().for_each(|ms| *ms = time_ms.saturating_sub(1).min(*ms));
        let Some(dropped_ms) = database.dropped_ms else { continue };
        let is_successor = database.state == DatabaseState::Open;
        if is_successor && database.created_ms < time_ms {
            continue;
        }
        // The tables are needed to read the rows, and also to delete them.
        if let Some((earlier, tables)) = earlier.zip(definitions.tables.as_array_mut())
            && let Some(before) = earlier.setup.databases.get(name).filter(|it| is_successor || it.oid == database.oid)
        {
            let is_own = |table: &Value| table["name"].as_str().and_then(lc_policy::sql_database) == Some(name);
            for table in earlier.tables.as_array().into_iter().flatten().filter(|table| is_own(table)) {
                match tables.binary_search_by(|known| known["name"].as_str().cmp(&table["name"].as_str())) {
                    Ok(at) => tables[at] = table.clone(),
                    Err(at) => tables.insert(at, table.clone()),
                }
            }
            *database = before.clone();
        }
        let existed = database.created_ms < time_ms && time_ms <= dropped_ms;
        database.state = if existed { DatabaseState::Open } else { DatabaseState::Dropped };
    }
}

/// The latest setup with the restored databases. Those that still exist have their latest owner and settings.
pub fn latest_setup(restored: &Setup, latest: &Setup) -> Setup {
    let mut databases = restored.databases.clone();
    for (name, database) in &mut databases {
        if let Some(later) = latest.databases.get(name).filter(|later| later.state == DatabaseState::Open) {
            (database.owner, database.settings) = (later.owner.clone(), later.settings.clone());
        }
    }
    Setup { databases, ..latest.clone() }
}

/// Refuses to take a table back out of a restricted partition. No dial could keep its rows in their placement.
pub fn check_moves(restored: &Setup, latest: &Latest, only: &[String]) -> Result<(), Error> {
    let is_restricted = |name: String| {
        let table = latest.tables.as_array().into_iter().flatten().find(|table| table["name"] == name);
        table
            .is_some_and(|it| !Policy::deserialize(&it["policy"]).is_ok_and(|it| it.placement == Placement::Everywhere))
    };
    for (name, then) in restored.databases.iter().filter(|(_, it)| it.state == DatabaseState::Open) {
        let Some(now) = latest.setup.databases.get(name).filter(|now| now.oid == then.oid) else { continue };
        let mut later = now.moved_ms.iter().filter(|(number, ms)| then.moved_ms.get(number) < Some(ms));
        if (only.is_empty() || only.contains(&sql_table(name)))
            && later.any(|(number, _)| is_restricted(sql_partition_table(name, *number)))
        {
            return Err(Error::Asked(format!(
                "a table of database {name} was moved into a restricted placement later, and this restore would undo \
                 that; restore a later state, or pass --roll-back restrictions"
            )));
        }
    }
    Ok(())
}
