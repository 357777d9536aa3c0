//! The rows of tables: reading, locking, and writing with indexes and constraints.
//!
//! | lock | shared | exclusive |
//! |---|---|---|
//! | table | changing or locking rows | DDL |
//! | row | `FOR SHARE` | changing the row, `FOR UPDATE` |
//! | key of a unique index | referring to it by a foreign key | inserting or removing it |
//!
//! Constraints are checked after locking and against the latest rows, whatever the statement's snapshot.
//! docs/internals/sql-regions.md says in which partitions the locks are.

mod attempt;
mod build;
mod bulk;
mod checks;
mod children;
mod foreign_key;
mod key;
mod partitions;
mod reader;
mod rules;
mod scanned_keys;
mod stale;
mod task;
mod unique;
mod violation;
mod writer;

use std::sync::Arc;

use lc_sql_syntax::ast;
use lc_sql_txn::{LockMode, LockName, LockWait, Partition, Partitions, Snapshot, StorageId, Transaction};
use lc_sql_types::{Result, bail};

pub(crate) use attempt::{Attempt, batched, is_local, local, readable, request_rerun, rerunnable};
pub(crate) use build::{build_index, has_label, rebuild_index, rewrite, validate_constraint, validate_not_null};
pub(crate) use checks::{Deferred, DeferredMark, check_deferred, set_constraints};
pub(crate) use children::child_partitions;
pub(crate) use foreign_key::can_refer;
pub(crate) use key::index_range;
pub(crate) use partitions::{nearest, require_readable, require_unrestricted};
pub(crate) use reader::{Reader, fetch, likely_partition};
pub(crate) use rules::{Rules, RulesCache, bind_default, rules};
pub(crate) use stale::must_invalidate;
pub(crate) use task::run_task;
pub(crate) use unique::{is_wide, key_partition, may_be_random};
pub(crate) use writer::{Random, Writer};

use crate::context::Context;
use crate::schema::{Oid, Schema, Table};

/// The hidden key of a row. An update keeps it, unless the row moves to another partition.
pub(crate) type RowId = u64;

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

/// Checks for interrupts at every 32nd row of a loop, because each check reads the clock.
pub(crate) fn check_interrupts_at(cx: &Context, row: u64) -> Result<()> {
    if row.is_multiple_of(32) { cx.check_interrupts() } else { Ok(()) }
}

/// Locks a table in one more partition. Requests a rerun if it is no longer as in the schema `known`.
pub(crate) fn enter(cx: &mut Context, known: &Schema, table: Oid, partition: Partition) -> Result<Arc<Schema>> {
    cx.txn.lock_in(partition, LockName::Object(table), LockMode::Shared, LockWait::Wait)?;
    let latest = locked_schema(cx)?;
    if is_unchanged(known, &latest, table) { Ok(latest) } else { Err(request_rerun(cx)) }
}

fn is_unchanged(known: &Schema, latest: &Schema, table: Oid) -> bool {
    known.table(table).map(Arc::as_ptr) == latest.table(table).map(Arc::as_ptr)
}

/// For a statement that cannot be planned again.
pub(crate) fn require_same_table(known: &Schema, latest: &Schema, table: Oid) -> Result<()> {
    if !is_unchanged(known, latest, table) {
        bail!(SERIALIZATION_FAILURE, "could not serialize access due to a concurrent change of the table's definition");
    }
    Ok(())
}

/// About how many keys a table or index has in some readable partitions.
pub(crate) fn row_count(txn: &Transaction, storage: StorageId, partitions: Partitions) -> Result<u64> {
    partitions.iter().map(|partition| txn.count(storage.in_partition(partition))).sum()
}

pub(crate) fn row_storage(table: &Table, id: RowId) -> StorageId {
    table.storage.in_partition(Partition::of_row(id))
}

/// A schema that is up to date for the objects that the transaction has locked.
pub(crate) fn locked_schema(cx: &mut Context) -> Result<Arc<Schema>> {
    cx.session.schemas.since_last_lock(cx.txn, &cx.snapshot)
}

pub(crate) fn lock_row(
    txn: &Transaction,
    snapshot: &Snapshot,
    table: &Table,
    id: RowId,
    mode: LockMode,
    wait: ast::LockWait,
) -> Result<RowLock> {
    let (storage, key) = (row_storage(table, id), id.to_be_bytes());
    let blocking = if wait == ast::LockWait::Block { LockWait::Wait } else { LockWait::NoWait };
    if !txn.lock(LockName::key(storage, &key), mode, blocking)? {
        if wait == ast::LockWait::NoWait {
            bail!(LOCK_NOT_AVAILABLE, "could not obtain lock on row in relation \"{}\"", table.name);
        }
        Ok(RowLock::Skipped)
    } else if txn.has_written(snapshot, storage, &key) {
        Ok(RowLock::Written)
    } else if txn.has_changed(snapshot, storage, &key)? {
        Ok(RowLock::Changed)
    } else {
        Ok(RowLock::Locked)
    }
}
