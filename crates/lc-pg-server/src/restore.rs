//! Restored records as SQL sees them: for `RESTORE`, and for the erased rows that every restore leaves out.

use std::any::Any;
use std::collections::BTreeSet;
use std::pin::Pin;
use std::time::Duration;

use lc_api::erasures::ErasureList;
use lc_backup::{Definitions, Erased, Latest, Replay, Source, Wanted};
use lc_catalogue::DatabaseState;
use lc_db::erasure::hash_of_row;
use lc_env::{RealClock, RealRandom};
use lc_pg::{MemoryServer, Server, Startup};
use lc_policy::{Placement, SqlKey, sql_database, sql_partition, sql_partition_table, sql_table};
use lc_sql::{DatabaseInfo, MapEdit, Past, Restrictions};
use lc_sql_txn::{Change, OverlayBlock, Partition, Partitions, StorageId, StoredMaps, Visit, is_overlay_committed};
use lc_sql_types::{Error, Result, bail, error};

use crate::SqlServer;

const POLL: Duration = Duration::from_millis(100);
/// For the expressions of one row.
const MEMORY_BYTES: usize = 256 << 20;

/// A node's continuous backup.
pub trait Archive: Send + Sync {
    /// Reads one database at a time in Unix ms. The future blocks its thread, and is safe to drop.
    fn read<'a>(
        &'a self,
        database: &'a str,
        time_ms: u64,
    ) -> Pin<Box<dyn Future<Output = Result<Archived, String>> + 'a>>;
}

/// One database, restored to temporary files.
pub struct Archived {
    /// Its records, with the erased rows.
    pub replay: Replay,
    /// Where they come from.
    pub source: Source,
    /// The definitions at that time.
    pub definitions: Definitions,
    /// The definitions now.
    pub latest: Latest,
    /// All known erasures.
    pub erasures: ErasureList,
    /// Whether the archive is known to have the writes of all nodes.
    pub is_complete: bool,
    /// Removes the files when it is dropped, which must be after `replay`.
    pub files: Box<dyn Any>,
}

/// One database in restored records.
struct Maps<'a>(&'a Replay, &'a str);

impl StoredMaps for Maps<'_> {
    fn for_each(&self, storage: StorageId, visit: &mut Visit<'_>) -> Result<()> {
        let mut outcome = Ok(());
        let read = self.0.restoring.each_in_map(&map_key(self.1, storage), &[], &mut |key, value| {
            outcome = visit(key, value);
            outcome.is_ok()
        });
        read.map_err(unreadable).and(outcome)
    }
}

struct OwnedMaps(Archived, String);

impl StoredMaps for OwnedMaps {
    fn for_each(&self, storage: StorageId, visit: &mut Visit<'_>) -> Result<()> {
        Maps(&self.0.replay, &self.1).for_each(storage, visit)
    }
}

fn map_key(database: &str, storage: StorageId) -> Vec<u8> {
    SqlKey::Map(storage.base().0).in_table(&sql_partition_table(database, storage.partition().0))
}

fn unreadable(why: impl std::fmt::Display) -> Error {
    error!(OBJECT_NOT_IN_PREREQUISITE_STATE, "cannot restore: {why}")
}

/// Completes the large commits of a database, as its primaries would, so that its maps have the restored state.
fn fold_overlays(replay: &mut Replay, database: &str) -> Result<()> {
    for partition in Partitions::ALL.iter() {
        let mut is_committed = false;
        Maps(replay, database).for_each(StorageId::OVERLAY_STATE.in_partition(partition), &mut |_, record| {
            is_overlay_committed(record).map(|it| is_committed = it)
        })?;
        let (blocks, mut name) = (map_key(database, StorageId::OVERLAY.in_partition(partition)), Vec::new());
        while let Some((next, block)) = next_block(replay, &blocks, &name)?.filter(|_| is_committed) {
            name = next;
            for Change { storage, key, value } in OverlayBlock::decode(partition, &name, &block)?.folded() {
                let value = value.map(|value| (value, (&blocks[..], &name[..])));
                replay.restoring.edit_map((&map_key(database, storage), key), value).map_err(unreadable)?;
            }
            replay.restoring.edit_map((&blocks, &name), None).map_err(unreadable)?;
        }
    }
    Ok(())
}

fn next_block(replay: &Replay, key: &[u8], from: &[u8]) -> Result<Option<(Vec<u8>, Vec<u8>)>> {
    let mut next = None;
    let read = replay.restoring.each_in_map(key, from, &mut |name, value| {
        next = Some((name.to_vec(), value.to_vec()));
        false
    });
    read.map(|()| next).map_err(unreadable)
}

/// Removes the erased rows of all databases, and returns their number.
pub fn leave_out_erased_rows(replay: &mut Replay, erased: &Erased) -> Result<u64, String> {
    let lists = erased.unfinished.iter().filter(|list| list.hashes.iter().any(|hash| erased.keys.contains(hash)));
    let databases: BTreeSet<&str> = lists.filter_map(|list| sql_database(&list.table)).collect();
    let leave_out = |database| {
        let failed =
            |error: Error| format!("cannot leave out the erased rows of database {database}: {}", error.message);
        leave_out_of(replay, database, erased).map_err(failed)
    };
    databases.into_iter().map(leave_out).sum()
}

fn leave_out_of(replay: &mut Replay, database: &str, erased: &Erased) -> Result<u64> {
    fold_overlays(replay, database)?;
    let (user, settings) = (lc_acl::DEFAULT_USER.to_owned(), Vec::new());
    let startup = Startup { user, database: "postgres".to_owned(), settings, is_encrypted: false };
    let (mut session, _) = MemoryServer::new(RealClock::new(), RealRandom, MEMORY_BYTES).open(startup)?;
    let is_listed = |name: &[u8]| erased.keys.contains(&hash_of_row(database, name));
    let erasure = session.erased_rows(&Maps(replay, database), &is_listed)?;
    for MapEdit { storage, key, value, row } in &erasure.edits {
        let [map, rows] = [*storage, row.0].map(|storage| map_key(database, storage));
        let value = value.as_deref().map(|value| (value, (&rows[..], &row.1[..])));
        replay.restoring.edit_map((&map, key), value).map_err(unreadable)?;
    }
    Ok(erasure.rows)
}

/// See [`lc_sql::Host::past`].
pub(crate) fn past(server: &SqlServer, name: &str, time_ms: u64, check: &dyn Fn() -> Result<()>) -> Result<Past> {
    let Some(archive) = &server.archive else {
        let error = unreadable(format_args!("node {} in {} has no archive", server.node_id(), server.region()));
        return Err(error.with_hint("RESTORE reads the continuous backup, which the section [archive] turns on."));
    };
    let watch = async {
        while check().is_ok() {
            tokio::time::sleep(POLL).await;
        }
    };
    let mut archived = server.runtime.block_on(async {
        tokio::select! {
            read = archive.read(name, time_ms) => read.map_err(unreadable),
            () = watch => Err(check().err().unwrap_or_else(|| unreadable("it was interrupted"))),
        }
    })?;
    let database = describe(&archived, name)?;
    let tables = archived.replay.tables.clone();
    let erased = archived.replay.apply_erasures(&archived.erasures, &tables, false).map_err(unreadable)?;
    leave_out_erased_rows(&mut archived.replay, &erased).map_err(unreadable)?;
    fold_overlays(&mut archived.replay, name)?;
    let partitions =
        tables.iter().filter_map(|table| Some((sql_partition(&table.name).filter(|it| it.0 == name)?.1, table)));
    let stored: Partitions =
        partitions.filter(|(_, table)| archived.source.has(table)).map(|it| Partition(it.0)).collect();
    let (only, definitions, latest) = ([sql_table(name)], archived.definitions.clone(), archived.latest.clone());
    let later_restriction = move |sql_table_created_ms| {
        let wanted = Wanted { time_ms: Some(time_ms), only: &only, sql_table_created_ms, ..Wanted::default() };
        lc_backup::declare(definitions.found(), &wanted, &latest).err().map(|why| why.to_string())
    };
    Ok(Past {
        stored,
        restrictions: restrictions(&archived, &database),
        later_restriction: Box::new(later_restriction),
        is_complete: archived.is_complete,
        maps: Box::new(OwnedMaps(archived, name.to_owned())),
        database,
        time_ms,
    })
}

/// The database has its settings of that time, which include its locale, and its latest owner.
fn describe(Archived { definitions, latest, .. }: &Archived, name: &str) -> Result<DatabaseInfo> {
    let Some(then) = definitions.setup.databases.get(name).filter(|it| it.state == DatabaseState::Open) else {
        bail!(INVALID_CATALOG_NAME, "database \"{name}\" did not exist at that time");
    };
    let owner = latest.setup.databases.get(name).filter(|now| now.oid == then.oid).unwrap_or(then).owner.clone();
    Ok(DatabaseInfo { oid: then.oid, name: name.to_owned(), owner, settings: then.settings.clone() })
}

/// The regions that both the earlier and the latest placement of each partition allow.
fn restrictions(Archived { definitions, latest, .. }: &Archived, database: &DatabaseInfo) -> Restrictions {
    let is_same = latest.setup.databases.get(&database.name).is_some_and(|now| now.oid == database.oid);
    let mut allowed = Restrictions::new();
    for table in definitions.tables.iter().chain(latest.tables.iter().filter(|_| is_same)) {
        if let Some((_, number)) = sql_partition(&table.name).filter(|(name, _)| *name == database.name)
            && let Placement::Regions(regions) = &table.policy.placement
        {
            let known = allowed.entry(Partition(number)).or_insert_with(|| regions.clone());
            known.retain(|region| regions.contains(region));
        }
    }
    allowed
}
