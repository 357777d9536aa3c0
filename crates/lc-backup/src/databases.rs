//! Which SQL databases existed at the restored time. The restored cluster deletes what is left of the others.

use std::collections::BTreeSet;

use lc_catalogue::{Created, DatabaseState, Setup, limits};
use lc_policy::{Placement, Policy, Shard, SqlKey, sql_partition_table, sql_table};

use crate::{Definitions, Error, Latest, TableList};

/// One node dates a new table, and another may stamp its commit.
const CLOCKS_APART_MS: u64 = 1000;

/// A segment's definitions are from its end, and `earlier` are from its start. Undoes later drops and moves.
pub fn rewind(definitions: &mut Definitions, earlier: Option<&Definitions>, time_ms: u64) {
    for (name, database) in definitions.setup.databases.iter_mut().filter(|(name, _)| !name.contains(':')) {
        database.relocations.moved_ms.values_mut().for_each(|ms| *ms = time_ms.saturating_sub(1).min(*ms));
        let Some(dropped_ms) = database.dropped_ms else { continue };
        let is_successor = database.state == DatabaseState::Open;
        if is_successor && database.created_ms < time_ms {
            continue;
        }
        // The tables are needed to read the rows, and also to delete them.
        if let Some(earlier) = earlier
            && let Some(before) = earlier.setup.databases.get(name).filter(|it| is_successor || it.oid == database.oid)
        {
            definitions.tables.copy_database(name, &earlier.tables);
            *database = before.clone();
        }
        let existed = database.created_ms < time_ms && time_ms <= dropped_ms;
        database.state = if existed { DatabaseState::Open } else { DatabaseState::Dropped };
    }
}

/// Whether a shard has the slot of a database.
pub fn is_in_shard(shard: &Shard, database: &str) -> bool {
    shard.owns(&SqlKey::Database.in_table(&sql_table(database.split(':').next().unwrap_or(database))))
}

/// The latest setup with the restored databases. Those that still exist have their latest owner and settings.
pub(crate) fn latest_setup(restored: &Setup, latest: &Setup) -> Setup {
    let mut databases = restored.databases.clone();
    for (name, database) in &mut databases {
        if let Some(later) = latest.databases.get(name).filter(|later| later.state == DatabaseState::Open) {
            (database.owner, database.settings) = (later.owner.clone(), later.settings.clone());
        }
    }
    Setup { databases, ..latest.clone() }
}

/// Refuses to lift a restriction that the `declared` tables cannot keep: to take a table back out of a restricted
/// partition, or to widen a partition of a dropped database.
pub(crate) fn check_restrictions(
    restored: &Setup,
    declared: &TableList,
    latest: &Latest,
    &crate::Wanted { time_ms, only, sql_table_created_ms, .. }: &crate::Wanted<'_>,
) -> Result<(), Error> {
    let all = Created::By(time_ms.map_or(u64::MAX, |ms| ms.saturating_add(CLOCKS_APART_MS)));
    let tables = sql_table_created_ms.map_or(all, Created::At);
    let known = &latest.setup.databases;
    let remembered =
        BTreeSet::from_iter(known.values().filter(|it| !it.relocations.last_placements.is_empty()).map(|it| it.oid))
            .len();
    let is_wanted = |name: &str| only.is_empty() || only.iter().any(|it| lc_policy::sql_database(it) == Some(name));
    for (name, then) in
        restored.databases.iter().filter(|(name, it)| it.state == DatabaseState::Open && is_wanted(name))
    {
        let refuse = |why: String| Err(Error::LiftsRestriction(why));
        let now = known.get(&format!("{name}:{}", then.oid)).or(known.get(name).filter(|it| it.oid == then.oid));
        let Some(now) = now else {
            if remembered >= limits::DELETED_DATABASES_MAX {
                return refuse(format!("database {name} was dropped, and its last placements are no longer known"));
            }
            continue;
        };
        for number in 0..limits::SQL_PARTITIONS_MAX {
            let (table, relocations) = (sql_partition_table(name, number), &now.relocations);
            let placement = match now.state {
                DatabaseState::Open => latest.tables.named(&table).map(|it| it.policy.placement.clone()),
                _ => relocations.last_placements.get(&number).cloned(),
            };
            let Some(placement) = placement.filter(|it| *it != Placement::Everywhere) else { continue };
            if relocations.has_moved(number, &then.relocations, tables, latest.is_after_records) {
                return refuse(format!("a table of database {name} was moved into a restricted placement later"));
            }
            let policy = declared.named(&table).map(|it| &it.policy);
            if policy.is_some_and(|it| Policy { placement, ..it.clone() }.restricts_more_than(it)) {
                return refuse(format!("database {name} was restricted later, and then dropped"));
            }
        }
    }
    Ok(())
}
