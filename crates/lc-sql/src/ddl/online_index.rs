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
use lc_sql_txn::{Format, LockMode, LockName, Partition};
use lc_sql_types::{Result, error};

use super::{index, is_temporary, lookup, names, save};
use crate::context::Context;
use crate::schema::{Index, IndexPhase, Oid, Relation, Table};
use crate::session::IndexProgress;
use crate::table::{Backfill, is_local, record_versions, rules};

const MODE: LockMode = LockMode::ShareUpdateExclusive;
const COPY_SUFFIX: &str = "ccnew";

/// How `CREATE INDEX CONCURRENTLY` continues.
pub(crate) enum Begun {
    /// This index is to be built.
    Index(Oid),
    Exists,
    /// See [`is_possible`].
    Offline,
}

/// The backfill locks rows one by one, which is fast only at their primary.
fn is_possible(cx: &mut Context, table: &Table) -> Result<bool> {
    let Some(partition) = table.partitions.only() else { return Ok(false) };
    Ok(cx.txn.format()? >= Format::Level15 && !is_temporary(&cx.schema, table.namespace) && is_local(cx, partition)?)
}

/// Adds the index. An unfinished one with the same definition is continued instead, so that a request that is repeated
/// after a failover succeeds.
pub(crate) fn begin(cx: &mut Context, create: &CreateIndex) -> Result<Begun> {
    lookup::refresh(cx)?;
    let table = lookup::open_table(cx, &create.table, MODE)?;
    if !is_possible(cx, &table)? {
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
    let mut indexes = Vec::new();
    for table in tables.iter().filter(|table| !table.indexes.is_empty()) {
        if !is_possible(cx, table)? {
            return Ok(None);
        }
        indexes
            .extend(table.indexes.iter().filter(|it| only.map_or(it.is_ready(), |oid| oid == it.oid)).map(|it| it.oid));
    }
    Ok(Some(indexes).filter(|all| !all.is_empty()))
}

/// Adds a second index like this one, and returns its oid. `None` if the index is itself unfinished.
pub(crate) fn add_copy(cx: &mut Context, oid: Oid) -> Result<Option<Oid>> {
    let (table, at) = open(cx, oid, MODE)?;
    let index = table.indexes[at].clone();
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

/// One transaction of the backfill. True if that is complete.
pub(crate) fn fill(cx: &mut Context, oid: Oid, backfill: &mut Option<(Partition, Backfill)>) -> Result<bool> {
    open(cx, oid, LockMode::RowExclusive)?;
    let (table, at) = find(cx, oid)?;
    let index = &table.indexes[at];
    let partition = table.partitions.only().filter(|now| backfill.as_ref().is_none_or(|(before, _)| before == now));
    let Some(partition) = partition.filter(|_| index.phase > IndexPhase::DeleteOnly) else {
        return Err(error!(
            SERIALIZATION_FAILURE,
            "table \"{}\" has changed while its index was being built", table.name
        ));
    };
    let table =
        crate::table::enter(cx, &cx.schema.clone(), table.oid, partition, LockMode::RowExclusive).map(|_| &table)?;
    if index.is_invalid {
        // A writer has found that its rules have changed. The background repair builds it.
        return Ok(true);
    } else if !rules(cx, table)?.indexes[at].is_usable {
        return Err(error!(FEATURE_NOT_SUPPORTED, "index \"{}\" was begun by another release", index.name));
    }
    let (_, backfill) = backfill.get_or_insert_with(|| (partition, Backfill::new(partition)));
    let total = cx.txn.count(table.storage.in_partition(partition))?;
    let progress = IndexProgress::new(table, index, "building index: scanning table", total);
    cx.session.show_progress(&IndexProgress { rows_done: backfill.rows_done, ..progress });
    backfill.step(cx, table, at).map(|()| backfill.is_complete())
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
