//! Which SQL databases existed at the restored time. The restored cluster deletes what is left of the others.

use lc_catalogue::{DatabaseState, Setup};
use lc_node::archive::Definitions;
use serde_json::Value;

/// A segment's definitions are from its end, and `earlier` are from its start. Undoes the drops after `time_ms`.
pub fn rewind(definitions: &mut Definitions, earlier: Option<&Definitions>, time_ms: u64) {
    for (name, database) in &mut definitions.setup.databases {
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
