//! `REINDEX` in one transaction. It keeps writers out until its transaction ends. Readers continue.
//!
//! It takes `Exclusive`, because the checks of foreign keys, which hold only `RowShare`, read the old entries.

use lc_sql_syntax::ast::{Name, ObjectKind, ReindexScope};
use lc_sql_txn::LockMode;
use lc_sql_types::{Result, bail, error};

use super::{locality, lookup, save};
use crate::context::Context;
use crate::schema::{ForeignKey, Index, IndexPhase, Oid, Relation, Table, is_temporary};
use crate::table::{rebuild_index, rules};

pub(super) fn reindex(cx: &mut Context, scope: ReindexScope, name: &Name) -> Result<()> {
    // System tables have no indexes.
    let is_system = lookup::is_system_relation(name.schema.as_deref().unwrap_or("pg_catalog"), &name.name);
    match scope {
        ReindexScope::Index => {
            let oid = lookup::open(cx, ObjectKind::Index, name, LockMode::Exclusive)?;
            lookup::require_kind(&cx.schema, oid, ObjectKind::Index)?;
            rebuild_one(cx, oid)
        }
        ReindexScope::Table if is_system => Ok(()),
        ReindexScope::Table => {
            let table = lookup::open_table(cx, name, LockMode::Exclusive)?;
            if table.indexes.is_empty() {
                cx.session.notice(error!(SUCCESSFUL_COMPLETION, "table \"{}\" has no indexes to reindex", table.name));
            }
            let partitions = super::partitioning::lock_tree(cx, table.oid, LockMode::Exclusive)?;
            [table.oid].into_iter().chain(partitions).try_for_each(|oid| rebuild(cx, oid, Index::is_ready))
        }
        ReindexScope::Schema if lookup::SYSTEM_NAMESPACES.contains(&&*name.name) => Ok(()),
        ReindexScope::Schema => {
            let namespace = lookup::find_namespace(cx, &name.name)?;
            super::rights::require_ownership(cx, namespace)?;
            rebuild_tables(cx, |_, table| table.namespace == namespace)
        }
        ReindexScope::Database | ReindexScope::System if name.name != cx.session.database.name => {
            bail!(FEATURE_NOT_SUPPORTED, "can only reindex the currently open database")
        }
        ReindexScope::Database => {
            cx.session.require_owner()?;
            rebuild_tables(cx, |cx, table| !is_temporary(&cx.schema, table.namespace))
        }
        ReindexScope::System => Ok(()),
    }
}

/// Rebuilds an index, unless it was dropped or has become usable before its table is locked.
pub(crate) fn repair_index(cx: &mut Context, oid: Oid) -> Result<()> {
    lookup::refresh(cx)?;
    lookup::with_locks(cx, LockMode::Exclusive, |_| Ok(((), vec![oid])))?;
    let schema = cx.schema.clone();
    let Some(Relation::Index(table, _)) = schema.relation(oid) else { return Ok(()) };
    if table.indexes.iter().zip(&rules(cx, table)?.indexes).any(|(index, rules)| index.oid == oid && rules.is_usable) {
        return Ok(());
    }
    rebuild_one(cx, oid)
}

fn rebuild_tables(cx: &mut Context, is_wanted: impl Fn(&Context, &Table) -> bool) -> Result<()> {
    let tables = lookup::with_locks(cx, LockMode::Exclusive, |cx| {
        let tables = cx.schema.tables().filter(|table| !table.indexes.is_empty() && is_wanted(cx, table));
        let oids: Vec<_> = tables.map(|table| table.oid).collect();
        Ok((oids.clone(), oids))
    })?;
    tables.into_iter().try_for_each(|table| rebuild(cx, table, Index::is_ready))
}

fn rebuild_one(cx: &mut Context, index: Oid) -> Result<()> {
    let table = lookup::object(cx, index)?.header().oid;
    for oid in [table].into_iter().chain(super::partitioning::lock_tree(cx, table, LockMode::Exclusive)?) {
        let own = cx.schema.part_in(&lookup::table(cx, oid)?, (table, index));
        rebuild(cx, oid, |it| Some(it.oid) == own)?;
    }
    Ok(())
}

/// Rebuilds some indexes of a locked table.
fn rebuild(cx: &mut Context, oid: Oid, is_wanted: impl Fn(&Index) -> bool) -> Result<()> {
    let mut table = lookup::table(cx, oid)?;
    let is_referenced = |(_, _, key): (_, _, &ForeignKey)| {
        cx.schema
            .part_in(&table, (key.parent, key.parent_index))
            .and_then(|oid| table.index(oid))
            .is_some_and(&is_wanted)
    };
    if cx.schema.regions().is_some() && cx.schema.references_to_rows(oid).any(is_referenced) {
        locality::lock_with_relatives(cx, &[oid])?;
    }
    lookup::require_no_deferred_checks(cx, "REINDEX", oid)?;
    for at in 0..table.indexes.len() {
        if is_wanted(&table.indexes[at]) {
            table.indexes[at].phase = IndexPhase::Ready;
            rebuild_index(cx, &mut table, at)?;
        }
    }
    save(cx, table)
}
