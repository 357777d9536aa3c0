//! The locks of rows.
//!
//! A row is locked in its own partition. The exception is a new child of a table with one partition, such as a global
//! one. It locks its parent `FOR KEY SHARE` in the child's partition, so that an insert needs no other region. The only
//! mode that conflicts with that, `FOR UPDATE`, is therefore taken in every partition that may have children.

use lc_sql_syntax::ast;
use lc_sql_txn::{Isolation, LockMode, LockWait, Partition, Partitions, Snapshot, Transaction};
use lc_sql_types::{Result, Value, bail, identical};

use super::{RowId, child_partitions, fetch, row_storage};
use crate::context::Context;
use crate::schema::{Schema, Table};

/// The outcome of locking a row that a snapshot has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowLock {
    Locked,
    /// Another transaction holds the lock, and the statement has `SKIP LOCKED`.
    Skipped,
    /// Another transaction has changed the row, so the statement must run again on a new snapshot.
    Changed,
    /// This statement has changed the row already.
    Written,
}

pub(crate) fn lock_row(
    cx: &Context,
    snapshot: &Snapshot,
    table: &Table,
    id: RowId,
    mode: LockMode,
    wait: ast::LockWait,
) -> Result<RowLock> {
    let (txn, storage, key) = (cx.txn, row_storage(table, id), id.to_be_bytes());
    let blocking = if wait == ast::LockWait::Block { LockWait::Wait } else { LockWait::NoWait };
    if !acquire(txn, &cx.schema, table, id, mode, blocking)? {
        if wait == ast::LockWait::NoWait {
            bail!(LOCK_NOT_AVAILABLE, "could not obtain lock on row in relation \"{}\"", table.name);
        }
        Ok(RowLock::Skipped)
    } else if txn.has_written(snapshot, storage, &key)? {
        Ok(RowLock::Written)
    } else if mode == LockMode::FOR_KEY_SHARE && has_kept_keys(txn, snapshot, table, id)? {
        Ok(RowLock::Locked)
    } else if txn.has_changed(snapshot, storage, &key)? {
        Ok(RowLock::Changed)
    } else {
        Ok(RowLock::Locked)
    }
}

/// Fails if stored code has changed a row that its statement is about to change.
pub(crate) fn require_unchanged(cx: &Context, snapshot: &Snapshot, table: &Table, id: RowId) -> Result<()> {
    if cx.txn.has_written(snapshot, row_storage(table, id), &id.to_be_bytes())? {
        let message = "tuple to be changed was already modified by an operation triggered by the current command";
        return Err(lc_sql_types::error!(TRIGGERED_DATA_CHANGE_VIOLATION, "{message}").with_hint(
            "Consider using an AFTER trigger instead of a BEFORE trigger to propagate changes to other rows.",
        ));
    }
    Ok(())
}

/// Where a new child locks its parent. A row with a region mostly has its children there, and `FOR UPDATE` must stay local.
pub(super) fn key_share_partition(parent: &Table, id: RowId, child: Partition) -> Partition {
    if parent.region_column().is_some() { Partition::of_row(id) } else { child }
}

/// False if the row is not free, and the request does not wait.
pub(super) fn acquire(
    txn: &Transaction,
    schema: &Schema,
    table: &Table,
    id: RowId,
    mode: LockMode,
    wait: LockWait,
) -> Result<bool> {
    let own = Partition::of_row(id);
    let mut partitions = Partitions::from(own);
    let is_locked_elsewhere = schema.regions().is_some() && table.region_column().is_none();
    if mode == LockMode::FOR_UPDATE && is_locked_elsewhere && txn.has_all_lock_modes()? {
        for (child, _, key) in schema.references_to_rows(table.oid) {
            partitions |= child_partitions(schema, child, key, own);
        }
    }
    txn.lock_key_in_all(partitions, (table.storage, &id.to_be_bytes()), mode, wait)
}

/// The lock that an update needs. A key is a column to which a foreign key could refer. The region counts as one,
/// because a row that moves gets another id.
pub(crate) fn update_mode(table: &Table, old: &[Value], new: &[Value]) -> LockMode {
    let unique = table.indexes.iter().filter(|index| index.unique && index.expressions().next().is_none());
    let keys = unique.flat_map(|index| index.keys.iter().filter_map(|key| key.column()));
    let mut positions = keys.chain(table.region_column()).map(|column| table.position(column));
    if positions.all(|at| identical(&old[at], &new[at])) { LockMode::FOR_NO_KEY_UPDATE } else { LockMode::FOR_UPDATE }
}

/// Whether a transaction with one snapshot may ignore the changes of a row since then.
fn has_kept_keys(txn: &Transaction, snapshot: &Snapshot, table: &Table, id: RowId) -> Result<bool> {
    if txn.isolation() == Isolation::ReadCommitted {
        return Ok(false);
    }
    let versions = fetch(txn, snapshot, table, id)?.zip(fetch(txn, &Snapshot::latest(), table, id)?);
    Ok(versions.is_some_and(|(old, new)| update_mode(table, &old, &new) == LockMode::FOR_NO_KEY_UPDATE))
}
