//! Brings indexes and constraints into line with a restricted partition that has lost all its disks.
//!
//! Its rows then come from a backup, while the schema and the other partitions are current. So it lacks the entries of
//! later indexes, and its rows may violate later constraints, or have lost their parents or children. If a
//! table was rewritten after the backup, they are in an earlier map.

use lc_sql_txn::{LockMode, LockName, Partition, Partitions};
use lc_sql_types::Result;

use super::{locality, lookup, save};
use crate::context::Context;
use crate::schema::{Constraint, ConstraintKind, Oid, REGIONS, Regions, Table};
use crate::table::{has_null, invalidate, redo_rewrites, validate_constraint};

/// Makes the indexes of these partitions invalid, unless that was done for the same losses. Returns the constraints
/// and the tables that are still to be checked.
pub(crate) fn distrust(cx: &mut Context, losses: &[(Partition, u32)]) -> Result<Vec<Oid>> {
    let Some(regions) = cx.schema.regions().cloned() else { return Ok(Vec::new()) };
    let new: Partitions = losses.iter().filter(|loss| !regions.losses.contains(loss)).map(|loss| loss.0).collect();
    if new.is_empty() {
        return Ok(regions.unchecked.clone());
    }
    // While a partition does not serve yet, this fails before any writer has to wait.
    let lost: Partitions = new.iter().filter(|it| regions.partitions().contains(*it)).collect();
    cx.txn.lock_in_all(lost, LockName::Object(REGIONS), LockMode::AccessShare)?;
    let mut regions = Regions::clone(&*locality::lock_regions(cx, LockMode::Exclusive)?);
    let is_affected = |table: &Table| table.partitions.iter().any(|it| lost.contains(it));
    let tables = Vec::from_iter(cx.schema.tables().filter(|table| is_affected(table)).map(|table| table.oid));
    locality::lock_with_relatives(cx, &tables)?;
    for oid in tables {
        let Some(mut table) = cx.schema.table(oid).map(|table| Table::clone(table)) else { continue };
        let own = table.constraints.iter().filter(|it| it.validated && it.index().is_none());
        let referring =
            cx.schema.references_to_rows(oid).map(|(_, constraint, _)| constraint).filter(|it| it.validated);
        regions.unchecked.extend(own.chain(referring).map(|constraint| constraint.oid));
        regions.unchecked.push(oid);
        table.indexes.iter_mut().try_for_each(|index| invalidate(cx.txn, index))?;
        save(cx, table)?;
    }
    regions.unchecked.sort_unstable();
    regions.unchecked.dedup();
    regions.losses.retain(|loss| !new.contains(loss.0));
    regions.losses.extend(losses.iter().filter(|loss| new.contains(loss.0)));
    let unchecked = regions.unchecked.clone();
    save(cx, regions).map(|()| unchecked)
}

/// Brings back the rows that a table's earlier maps have, and checks its `NOT NULL` columns. Returns what the operator
/// must know.
fn recover_rows(cx: &mut Context, oid: Oid) -> Result<Vec<String>> {
    locality::lock_with_relatives(cx, &[oid])?;
    let lost = cx.schema.regions().iter().flat_map(|it| &it.losses).map(|loss| loss.0).collect();
    let Some(mut table) = cx.schema.table(oid).map(|table| Table::clone(table)) else { return Ok(Vec::new()) };
    let (storage, mut faults) = (table.storage, Vec::new());
    if redo_rewrites(cx, &mut table, lost)? {
        faults.push(format!("some rows of {} do not fit its later definition, and are left out", table.name));
    }
    if table.storage != storage {
        table.indexes.iter_mut().try_for_each(|index| invalidate(cx.txn, index))?;
    }
    let required = Vec::from_iter(table.columns.iter().filter(|it| it.not_null).map(|it| it.id));
    let nullable = if has_null(cx, &table, lost, &required)? { required } else { Vec::new() };
    for id in nullable {
        if has_null(cx, &table, lost, &[id])? {
            let at = table.position(id);
            table.columns[at].not_null = false;
            faults.push(format!(
                "column {} of {} has nulls, and is no longer NOT NULL",
                table.columns[at].name, table.name
            ));
        }
    }
    save(cx, table).map(|()| faults)
}

/// Fails if a row violates the constraint. For a table, see [`recover_rows`].
pub(crate) fn check(cx: &mut Context, oid: Oid) -> Result<Vec<String>> {
    lookup::refresh(cx)?;
    if cx.schema.table(oid).is_some() {
        return recover_rows(cx, oid);
    }
    let found = lookup::with_locks(cx, LockMode::RowShare, |cx| {
        let found = find(cx, oid);
        let parent = found.as_ref().and_then(|(_, constraint)| match &constraint.kind {
            ConstraintKind::ForeignKey(key) => Some(key.parent),
            _ => None,
        });
        let oids = found.iter().map(|(table, _)| table.oid).chain(parent).collect();
        Ok((found, oids))
    })?;
    found.map_or(Ok(()), |(table, constraint)| validate_constraint(cx, &table, &constraint)).map(|()| Vec::new())
}

/// Records the outcome of [`check`]. A violated constraint is `NOT VALID` from now on. Returns what has failed.
pub(crate) fn finish(cx: &mut Context, oid: Oid, is_violated: bool) -> Result<Option<String>> {
    let mut regions = Regions::clone(&*locality::lock_regions(cx, LockMode::Exclusive)?);
    regions.unchecked.retain(|it| *it != oid);
    save(cx, regions)?;
    if let Some(table) = cx.schema.table(oid).filter(|_| is_violated) {
        return Ok(Some(format!("a rewrite of {} cannot be repeated, so the backup's rows are missing", table.name)));
    }
    let violated = lookup::with_locks(cx, LockMode::ShareUpdateExclusive, |cx| {
        let found = find(cx, oid).filter(|_| is_violated);
        let oids = found.iter().map(|(table, _)| table.oid).collect();
        Ok((found, oids))
    })?;
    let Some((mut table, constraint)) = violated else { return Ok(None) };
    table.constraints.iter_mut().filter(|it| it.oid == oid).for_each(|it| it.validated = false);
    let name = format!("rows violate {} of {}, which is now NOT VALID", constraint.name, table.name);
    save(cx, table).map(|()| Some(name))
}

fn find(cx: &Context, oid: Oid) -> Option<(Table, Constraint)> {
    cx.schema.tables().find_map(|table| {
        let constraint = table.constraints.iter().find(|it| it.oid == oid)?;
        Some((Table::clone(table), constraint.clone()))
    })
}
