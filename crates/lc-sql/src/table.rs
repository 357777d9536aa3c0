//! The rows of tables: reading, locking, and writing with indexes and constraints.
//!
//! | lock | shared | exclusive |
//! |---|---|---|
//! | table | changing or locking rows | DDL |
//! | row | `FOR SHARE` | changing the row, `FOR UPDATE` |
//! | key of a unique index | referring to it by a foreign key | inserting or removing it |
//!
//! Constraints are checked after locking and against the latest rows, whatever the statement's snapshot.

mod build;
mod checks;
mod foreign_key;
mod key;
mod reader;
mod rules;
mod violation;
mod writer;

use std::sync::Arc;

use lc_sql_syntax::ast;
use lc_sql_txn::{LockMode, LockName, LockWait, Snapshot, Transaction};
use lc_sql_types::{Result, bail};

pub(crate) use build::{build_index, rewrite, validate_constraint, validate_not_null};
pub(crate) use checks::{Deferred, DeferredMark, check_deferred, set_constraints};
pub(crate) use foreign_key::can_refer;
pub(crate) use key::index_range;
pub(crate) use reader::{Reader, fetch};
pub(crate) use rules::{Rules, RulesCache, bind_default, rules};
pub(crate) use writer::Writer;

use crate::context::Context;
use crate::schema::{Oid, Schema, Table};

/// The hidden key of a row. An update keeps it.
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

/// Keeps DDL away from a table until the transaction ends. The returned schema may lack the table.
pub(crate) fn lock_table(cx: &mut Context, table: Oid) -> Result<Arc<Schema>> {
    cx.txn.lock(LockName::Object(table), LockMode::Shared, LockWait::Wait)?;
    locked_schema(cx)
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
    let key = id.to_be_bytes();
    let blocking = if wait == ast::LockWait::Block { LockWait::Wait } else { LockWait::NoWait };
    if !txn.lock(LockName::key(table.storage, &key), mode, blocking)? {
        if wait == ast::LockWait::NoWait {
            bail!(LOCK_NOT_AVAILABLE, "could not obtain lock on row in relation \"{}\"", table.name);
        }
        Ok(RowLock::Skipped)
    } else if txn.has_written(snapshot, table.storage, &key) {
        Ok(RowLock::Written)
    } else if txn.has_changed(snapshot, table.storage, &key)? {
        Ok(RowLock::Changed)
    } else {
        Ok(RowLock::Locked)
    }
}
