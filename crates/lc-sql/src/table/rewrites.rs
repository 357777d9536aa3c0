//! Repeats the rewrites of a table for rows that come from an earlier backup, after a partition has lost all its disks.

use lc_sql_txn::{Direction, Format, KeyRange, Partition, Partitions, Scan, Snapshot, StorageId};
use lc_sql_types::{Result, SqlState};

use super::task::{Work, in_partitions};
use crate::context::Context;
use crate::schema::{Column, ColumnId, Rewrite, Table};

/// Limits the size of a descriptor: a table of 20 columns keeps its last 250 rewrites.
const RECORDED_COLUMNS_MAX: usize = 5000;

/// Records in `table` that its rows were copied from `old`.
pub(super) fn record(cx: &Context, old: &Table, table: &mut Table, changes: Vec<(ColumnId, String)>) -> Result<()> {
    let is_restricted = |partition| cx.schema.regions().is_some_and(|it| it.placement_of(partition).is_some());
    if old.locality != table.locality || !table.partitions.iter().any(is_restricted) {
        table.rewrites.clear();
    } else if cx.txn.format()? >= Format::Level15 {
        table
            .rewrites
            .drain(..table.rewrites.len().saturating_sub(RECORDED_COLUMNS_MAX / table.columns.len().max(1) - 1));
        let (before, after) = (old.columns.clone(), table.columns.clone());
        table.rewrites.push(Rewrite { from: old.storage, before, after, changes }.into());
    }
    Ok(())
}

/// Adds the rows that the table's earlier maps have in the `lost` partitions. True if some could not be converted.
/// The caller has locked the table, and must rebuild its indexes.
pub(crate) fn redo_rewrites(cx: &mut Context, table: &mut Table, lost: Partitions) -> Result<bool> {
    let (current, lost) = (table.clone(), among(table, lost));
    let version =
        |storage: StorageId, columns: &[Column]| Table { storage, columns: columns.to_vec(), ..current.clone() };
    // The maps with rows that the next rewrite has missed.
    let (mut sources, mut has_skipped) = (Vec::new(), false);
    for Rewrite { from, before, after, changes } in current.rewrites.iter().map(|it| &**it) {
        if in_partitions(cx, &version(*from, before), lost, &Work::FindRow)? {
            sources.push(*from);
        }
        if !sources.is_empty() {
            let into = cx.txn.create_storage()?;
            let work = Work::Redo { into: version(into, after), changes: changes.clone() };
            for source in std::mem::replace(&mut sources, vec![into]) {
                for partition in lost.iter() {
                    has_skipped |= in_partitions(cx, &version(source, before), partition.into(), &work)?;
                }
                cx.txn.drop_storage(source)?;
            }
        }
    }
    let Some(&found) = sources.first() else { return Ok(false) };
    table.storage = cx.txn.create_storage()?;
    let work = Work::Rewrite { into: table.clone(), changes: Vec::new() };
    for (source, partitions) in [(found, lost), (current.storage, current.partitions)] {
        in_partitions(cx, &version(source, &current.columns), partitions, &work)?;
        cx.txn.drop_storage(source)?;
    }
    record(cx, &current, table, Vec::new()).map(|()| has_skipped)
}

/// Whether one of the columns has a null in the `lost` partitions.
pub(crate) fn has_null(cx: &mut Context, table: &Table, lost: Partitions, columns: &[ColumnId]) -> Result<bool> {
    match in_partitions(cx, table, among(table, lost), &Work::NotNull(columns.to_vec())) {
        Err(error) if error.state == SqlState::NOT_NULL_VIOLATION => Ok(true),
        checked => checked,
    }
}

fn among(table: &Table, partitions: Partitions) -> Partitions {
    table.partitions.iter().filter(|it| partitions.contains(*it)).collect()
}

pub(super) fn has_row(cx: &Context, table: &Table, partition: Partition) -> Result<bool> {
    let storage = table.storage.in_partition(partition);
    Ok(Scan::new(&Snapshot::latest(), storage, KeyRange::all(), Direction::Forward).next(cx.txn)?.is_some())
}
