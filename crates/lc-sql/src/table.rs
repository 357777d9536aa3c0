//! The rows of tables: reading, locking, and writing with indexes and constraints.
//!
//! For the `UPDATE` in [`exec`](crate::exec), the writer's `update` (`writer.rs`) gets the locked row's id, its old values
//! `(7, 10)` and its new values `(7, 8)`:
//!
//! 1. `place` completes the new row, checks `amount >= 0`, and determines its partition. That must be within the
//!    placement of the rows that the statement has read (`copies.rs`).
//! 2. The encoded row goes into the transaction's buffer, under its id.
//! 3. The writer compares the old and the new key of each index. The key 7 of `stock_pkey` stays, so its entry does too.
//!    `SET id = 8` would remove that entry, and `add_entry` would lock the key 8, check that it is free, and add it.
//! 4. `queue_children` and `check_parents` see to the foreign keys, and `after_row` queues the `AFTER` triggers.
//!
//! Nothing is stored yet: `lc-sql-txn` writes the buffer at the commit.
//!
//! Tables and rows are locked in PostgreSQL's modes (`row_lock.rs`). The key of a unique index is locked in shared mode
//! by a row that refers to it, and exclusively to insert or remove it.
//!
//! Constraints are checked after locking and against the latest rows, whatever the statement's snapshot.
//! docs/internals/sql-regions.md says in which partitions the locks are.

mod attempt;
mod backfill;
mod beside_ddl;
mod build;
mod bulk;
mod checks;
mod children;
mod copies;
mod domain;
mod erasure;
mod exclusion;
mod foreign_key;
mod inverted;
mod key;
mod partitions;
mod reader;
mod restored;
mod rewrites;
mod routed;
mod router;
mod row_lock;
mod row_version;
mod rules;
mod scanned_keys;
mod stale;
mod task;
mod text_hashes;
mod triggers;
mod unique;
mod violation;
mod writer;

use std::sync::Arc;

use lc_sql_txn::{LockMode, LockName, LockWait, Partition, Partitions, StorageId, Transaction};
use lc_sql_types::{Result, bail};

pub(crate) use attempt::{batched, is_local, local, readable, request_rerun, rerunnable, still_recovering};
pub(crate) use backfill::Backfill;
pub(crate) use beside_ddl::move_restricted_tables;
pub(crate) use build::{
    build_index, has_label, has_misplaced_row, rebuild_index, record_versions, require_unique_across_partitions,
    rewrite, validate_constraint, validate_not_null,
};
pub(crate) use checks::{check_deferred, set_constraints};
pub(crate) use children::child_partitions;
pub(crate) use copies::require_nothing_restricted;
pub(crate) use domain::conform;
pub(crate) use erasure::leave_out_erased;
pub use erasure::{MapEdit, RowErasure};
pub(crate) use foreign_key::can_refer;
pub(crate) use inverted::TermSearch;
pub(crate) use key::{index_range, row_id};
pub(crate) use partitions::{nearest, require_readable};
pub(crate) use reader::{Reader, decode_complete, fetch, likely_partition};
pub(crate) use restored::{RowCopy, copy_partition};
pub(crate) use rewrites::{has_null, redo_rewrites};
pub(crate) use router::router;
pub(crate) use row_lock::{RowLock, lock_row, require_unchanged, update_mode};
pub(crate) use row_version::row_version;
pub(crate) use rules::{Rules, bind as bind_stored, bind_default, rules};
pub(crate) use stale::{format_of, invalidate, may_need_repair, must_invalidate};
pub(crate) use task::run_task;
pub(crate) use text_hashes::{calls_text_hash, move_misplaced_rows};
pub(crate) use triggers::{fire_after_statement, fire_for_statement};
pub(crate) use unique::{is_wide, key_partition, may_be_random};
pub(crate) use writer::{Arbiters, Random, Writer};

use crate::context::Context;
pub(crate) use crate::schema::RowId;
use crate::schema::{Index, Oid, Schema, Table};

/// Checks for interrupts at every 32nd row of a loop, because each check reads the clock.
pub(crate) fn check_interrupts_at(cx: &Context, row: u64) -> Result<()> {
    if row.is_multiple_of(32) { cx.check_interrupts() } else { Ok(()) }
}

/// Locks a table in one more partition. Requests a rerun if it is no longer as in the schema `known`.
pub(crate) fn enter(
    cx: &mut Context,
    known: &Schema,
    table: Oid,
    partition: Partition,
    mode: LockMode,
) -> Result<Arc<Schema>> {
    cx.txn.lock_in(partition, LockName::Object(table), mode, LockWait::Wait)?;
    let latest = locked_schema(cx)?;
    if is_unchanged(known, &latest, table) { Ok(latest) } else { Err(request_rerun(cx)) }
}

fn is_unchanged(known: &Schema, latest: &Schema, table: Oid) -> bool {
    match (known.table(table), latest.table(table)) {
        _ if !known.has_same_bounds(latest, table) => false,
        (Some(known), Some(latest)) => Arc::ptr_eq(known, latest) || known.for_writers() == latest.for_writers(),
        (known, latest) => known.is_none() && latest.is_none(),
    }
}

/// For a writer that cannot start again.
fn require_same_table(known: &Schema, latest: &Schema, table: Oid) -> Result<()> {
    if !is_unchanged(known, latest, table) {
        bail!(SERIALIZATION_FAILURE, "could not serialize access due to a concurrent change of the table's definition");
    }
    Ok(())
}

/// For a statement that was planned with the schema of an old snapshot. Its writers take the latest table, so that
/// table may have more indexes, and indexes in later phases, unless they are unique and ready.
pub(crate) fn require_fitting_table(known: &Schema, latest: &Schema, table: Oid) -> Result<()> {
    known.partitions_of(table).try_for_each(|partition| require_fitting_table(known, latest, partition.oid))?;
    if let Some((old, new)) = known.table(table).zip(latest.table(table)).filter(|(old, new)| !Arc::ptr_eq(old, new))
        && new.indexes.len() >= old.indexes.len()
        && known.has_same_bounds(latest, table)
    {
        let (mut new, is_optional) = (new.for_writers(), |index: &Index| !index.is_constraining() || !index.is_ready());
        let pairs = new.indexes.iter_mut().zip(&old.indexes);
        pairs.filter(|(index, _)| is_optional(index)).for_each(|(index, old)| index.phase = old.phase);
        if new.indexes.drain(old.indexes.len()..).all(|index| is_optional(&index)) && new == old.for_writers() {
            return Ok(());
        }
    }
    require_same_table(known, latest, table)
}

impl Table {
    /// A copy without the parts that DDL can change while others write the table.
    pub fn for_writers(&self) -> Table {
        let mut table = self.clone();
        (table.header.comment, table.options) = (None, Vec::new());
        table.columns.iter_mut().for_each(|it| it.comment = None);
        table.indexes.iter_mut().for_each(|it| (it.comment, it.options) = (None, Vec::new()));
        table.triggers.iter_mut().for_each(|it| it.comment = None);
        table.security.policies.iter_mut().for_each(|it| it.comment = None);
        table.constraints.iter_mut().for_each(|it| (it.comment, it.validated) = (None, false));
        table
    }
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
