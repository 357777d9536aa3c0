//! The transactions of `CREATE INDEX CONCURRENTLY` and `REINDEX CONCURRENTLY`. None of them keeps writers waiting.
//!
//! An index passes through its [phases](IndexPhase), and after each change the session waits for the transactions that
//! may know only the previous one. So writers are at most one phase apart:
//!
//! | phases | why the entries stay right |
//! |---|---|
//! | none, `DeleteOnly` | nobody adds one |
//! | `DeleteOnly`, `WriteOnly` | everybody removes them, so none outlives its row |
//! | `WriteOnly`, `Ready` | everybody adds them, and the backfill has added the rest |

use lc_sql_syntax::ast::{CreateIndex, Name, ObjectKind, ReindexScope};
use lc_sql_txn::{Format, LockMode, LockName, Partitions, StorageId};
use lc_sql_types::{Result, bail, error};

use super::{index, lookup, names, save};
use crate::context::Context;
use crate::schema::{Index, IndexPhase, Oid, Relation, Table, is_temporary};
use crate::state::IndexProgress;
use crate::table::{Backfill, is_wide, record_versions, require_unique_across_partitions, row_count, rules};

const MODE: LockMode = LockMode::ShareUpdateExclusive;
/// A smaller table keeps its writers waiting only for milliseconds.
const ONLINE_REPAIR_ROWS: u64 = 4096;
const COPY_SUFFIX: &str = "ccnew";

/// How `CREATE INDEX CONCURRENTLY` continues.
pub(crate) enum Begun {
    /// This index is to be built.
    Index(Oid),
    Exists,
    /// See [`is_possible`].
    Offline,
}

/// Nodes of an earlier release do not know the phases, and nobody else writes a temporary table.
fn is_possible(cx: &Context, table: &Table) -> Result<bool> {
    Ok(cx.txn.format()? >= Format::Level15 && !is_temporary(&cx.schema, table.namespace))
}

/// Whether the repair of an index is worth several transactions.
pub(crate) fn should_repair_online(cx: &mut Context, oid: Oid) -> Result<bool> {
    lookup::refresh(cx)?;
    let Ok((table, at)) = find(cx, oid) else { return Ok(false) };
    let is_unusable = table.indexes[at].is_ready() && !rules(cx, &table)?.indexes[at].is_usable;
    // Children that check an invalid index by scanning lock no key, so they must be kept out.
    let is_referenced = cx
        .schema
        .references_to_rows(table.oid)
        .any(|(_, _, key)| cx.schema.part_in(&table, (key.parent, key.parent_index)) == Some(oid));
    let is_large = row_count(cx.txn, table.storage, table.partitions)? >= ONLINE_REPAIR_ROWS;
    Ok(is_possible(cx, &table)? && is_large && !is_referenced && is_unusable)
}

/// The copies that interrupted rebuilds of an index have left.
pub(crate) fn unfinished_copies(cx: &mut Context, oid: Oid) -> Result<Vec<Oid>> {
    let (table, at) = open(cx, oid, MODE)?;
    let index = &table.indexes[at];
    let is_copy = |it: &&Index| !it.is_ready() && it.name.contains(COPY_SUFFIX) && it.keys == index.keys;
    Ok(table.indexes.iter().filter(is_copy).filter(|_| index.is_ready()).map(|copy| copy.oid).collect())
}

/// Adds the index. An unfinished one with the same definition is continued instead, so that a request that is repeated
/// after a failover succeeds.
pub(crate) fn begin(cx: &mut Context, create: &CreateIndex) -> Result<Begun> {
    lookup::refresh(cx)?;
    let table = lookup::open_table(cx, &create.table, MODE)?;
    if table.is_partitioned() {
        return Err(error!(
            FEATURE_NOT_SUPPORTED,
            "cannot create index on partitioned table \"{}\" concurrently", table.name
        )
        .with_hint("Create it ON ONLY the table, build one on each partition, and attach those."));
    } else if !is_possible(cx, &table)? {
        return Ok(Begun::Offline);
    }
    let index = index::define(cx, &table, create)?;
    let is_same = |old: &&Index| {
        let Index { oid, storage, phase, .. } = **old;
        let (name, versions) = (create.name.clone().unwrap_or_else(|| old.name.clone()), old.versions.clone());
        !old.is_ready()
            && !old.name.contains(COPY_SUFFIX)
            && **old == Index { oid, storage, phase, name, versions, ..index.clone() }
    };
    if let Some(old) = table.indexes.iter().find(is_same) {
        return Ok(Begun::Index(old.oid));
    } else if !index::claim_name(cx, &table, create)? {
        return Ok(Begun::Exists);
    }
    let name = create.name.clone().map_or_else(|| index::generate_name(cx, &table, &index, "idx"), Ok)?;
    add(cx, table, Index { name, ..index }).map(Begun::Index)
}

fn add(cx: &mut Context, mut table: Table, mut index: Index) -> Result<Oid> {
    let oid = cx.txn.next_oid()?;
    (index.oid, index.storage, index.phase) = (oid, cx.txn.create_storage()?, IndexPhase::DeleteOnly);
    record_versions(cx, &table, &mut index)?;
    table.indexes.push(index);
    publish(cx, table).map(|()| oid)
}

/// The commit reaches every partition in which it has a lock. So later holders of the table's lock see it.
fn publish(cx: &mut Context, table: Table) -> Result<()> {
    let partitions = lookup::lock_partitions(&cx.schema, table.oid, LockMode::Exclusive);
    cx.txn.lock_in_all(partitions, LockName::Object(table.oid), MODE)?;
    save(cx, table)
}

/// The indexes of a `REINDEX`; `None` unless all can be rebuilt online.
pub(crate) fn select(cx: &mut Context, scope: ReindexScope, name: &Name) -> Result<Option<Vec<Oid>>> {
    lookup::refresh(cx)?;
    let schema = cx.schema.clone();
    let is_system = lookup::is_system_relation(name.schema.as_deref().unwrap_or("pg_catalog"), &name.name);
    let (tables, only): (Vec<Table>, _) = match scope {
        ReindexScope::Index => {
            let oid = lookup::open(cx, ObjectKind::Index, name, MODE)?;
            lookup::require_kind(&cx.schema, oid, ObjectKind::Index)?;
            (vec![open(cx, oid, MODE)?.0], Some(oid))
        }
        ReindexScope::Table if !is_system => (vec![lookup::open_table(cx, name, MODE)?], None),
        ReindexScope::Schema if !lookup::SYSTEM_NAMESPACES.contains(&&*name.name) => {
            let namespace = lookup::find_namespace(cx, &name.name)?;
            super::rights::require_ownership(cx, namespace)?;
            (schema.tables().filter(|it| it.namespace == namespace).map(|it| Table::clone(it)).collect(), None)
        }
        ReindexScope::Database if name.name == cx.session.database.name => {
            cx.session.require_owner()?;
            (
                schema.tables().filter(|it| !is_temporary(&schema, it.namespace)).map(|it| Table::clone(it)).collect(),
                None,
            )
        }
        _ => return Ok(None),
    };
    let (mut indexes, schema) = (Vec::new(), cx.schema.clone());
    for named in &tables {
        let mut all = schema.with_partitions(named.oid);
        all.truncate(if matches!(scope, ReindexScope::Index | ReindexScope::Table) { usize::MAX } else { 1 });
        for table in all.into_iter().filter(|table| !table.indexes.is_empty() && !table.is_partitioned()) {
            if !is_possible(cx, table)? {
                return Ok(None);
            }
            let is_wanted = |it: &&Index| {
                only.map_or(it.is_ready() && it.exclusion.is_empty(), |oid| {
                    schema.part_in(table, (named.oid, oid)) == Some(it.oid)
                })
            };
            indexes.extend(table.indexes.iter().filter(is_wanted).map(|it| it.oid));
        }
    }
    Ok(Some(indexes).filter(|all| !all.is_empty()))
}

/// Adds a second index like this one, and returns its oid. `None` if the index is itself unfinished.
pub(crate) fn add_copy(cx: &mut Context, oid: Oid) -> Result<Option<Oid>> {
    let (table, at) = open(cx, oid, MODE)?;
    let index = table.indexes[at].clone();
    if !index.exclusion.is_empty() {
        bail!(FEATURE_NOT_SUPPORTED, "concurrent index creation for exclusion constraints is not supported");
    }
    if !index.is_ready() {
        return Ok(None);
    }
    let mut named = table.clone();
    named.header.name.clone_from(&index.name);
    let name = names::for_relation(cx, &named, "", COPY_SUFFIX)?;
    add(cx, table, Index { name, comment: None, ..index }).map(Some)
}

/// Locks an index's table, and returns it with the index's position.
fn open(cx: &mut Context, oid: Oid, mode: LockMode) -> Result<(Table, usize)> {
    lookup::refresh(cx)?;
    lookup::with_locks(cx, mode, |_| Ok(((), vec![oid])))?;
    find(cx, oid).map(|(table, at)| (Table::clone(&table), at))
}

fn find(cx: &Context, oid: Oid) -> Result<(std::sync::Arc<Table>, usize)> {
    let found = match cx.schema.relation(oid) {
        Some(Relation::Index(table, _)) => {
            table.indexes.iter().position(|it| it.oid == oid).map(|at| (table.clone(), at))
        }
        _ => None,
    };
    found.ok_or_else(|| error!(UNDEFINED_OBJECT, "the index was dropped while it was being built"))
}

/// Changes the phase of an index, unless it is ready.
pub(crate) fn set_phase(cx: &mut Context, oid: Oid, phase: IndexPhase) -> Result<()> {
    let (mut table, at) = open(cx, oid, MODE)?;
    if table.indexes[at].is_ready() {
        return Ok(());
    }
    table.indexes[at].phase = phase;
    publish(cx, table)
}

/// Waits for the transactions that may not know the index's present phase.
pub(crate) fn wait_for_writers(cx: &mut Context, oid: Oid) -> Result<()> {
    lookup::refresh(cx)?;
    let (table, at) = find(cx, oid)?;
    cx.session.show_progress(&IndexProgress::new(&table, &table.indexes[at], "waiting for writers before build", 0));
    cx.txn.wait_for_holders(lookup::lock_partitions(&cx.schema, table.oid, LockMode::Exclusive), table.oid)
}

/// How far the backfill is.
#[derive(Default)]
pub(crate) struct Filling {
    /// The table's map and partitions. A change of these gives its rows other ids.
    rows: Option<(StorageId, Partitions)>,
    done: Partitions,
    rows_done: u64,
    current: Option<Backfill>,
}

/// One transaction of the backfill. True if that is complete.
pub(crate) fn fill(cx: &mut Context, oid: Oid, filling: &mut Filling) -> Result<bool> {
    lookup::refresh(cx)?;
    let (table, at) = find(cx, oid)?;
    if filling.rows.replace((table.storage, table.partitions)).is_some_and(|it| it != (table.storage, table.partitions))
    {
        bail!(SERIALIZATION_FAILURE, "table \"{}\" has changed while its index was being built", table.name);
    }
    let Some(partition) = (table.partitions - filling.done).first() else { return Ok(true) };
    let backfill = filling.current.get_or_insert_with(|| Backfill::new(partition));
    let total = row_count(cx.txn, table.storage, table.partitions)?;
    let progress = IndexProgress::new(&table, &table.indexes[at], "building index: scanning table", total);
    cx.session.show_progress(&IndexProgress { rows_done: filling.rows_done + backfill.rows_done, ..progress });
    backfill.advance(cx, oid, partition)?;
    if let Some(complete) = filling.current.take_if(|it| it.is_complete()) {
        (filling.done, filling.rows_done) = (filling.done | partition, filling.rows_done + complete.rows_done);
    }
    Ok(false)
}

/// Whether the backfill may have missed duplicates, because it compares keys only within a partition.
pub(crate) fn needs_comparison(cx: &mut Context, oid: Oid) -> Result<bool> {
    lookup::refresh(cx)?;
    find(cx, oid).map(|(table, at)| is_wide(&table, &table.indexes[at], &[]))
}

/// Call this once all writers see the entries of the backfill.
pub(crate) fn compare(cx: &mut Context, oid: Oid) -> Result<()> {
    let (table, at) = open(cx, oid, MODE)?;
    cx.session.show_progress(&IndexProgress::new(&table, &table.indexes[at], "index validation: scanning index", 0));
    require_unique_across_partitions(cx, &table, &table.indexes[at])
}

/// Gives an index the entries of its complete copy, and the copy the old ones.
pub(crate) fn swap(cx: &mut Context, oid: Oid, copy: Oid) -> Result<()> {
    let (mut table, at) = open(cx, oid, MODE)?;
    let (old, other) = (table.indexes[at].clone(), find(cx, copy)?.1);
    for (to, from) in [(at, table.indexes[other].clone()), (other, old)] {
        let index = &mut table.indexes[to];
        (index.storage, index.versions, index.is_invalid) = (from.storage, from.versions, from.is_invalid);
    }
    publish(cx, table)
}

/// Drops an index to which no writer adds entries any more.
pub(crate) fn remove(cx: &mut Context, oid: Oid) -> Result<()> {
    let (mut table, at) = open(cx, oid, MODE)?;
    cx.txn.drop_storage(table.indexes.remove(at).storage)?;
    publish(cx, table)
}
