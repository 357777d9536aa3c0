//! Gives older rows their entries in an index that writers already maintain, in short transactions.
//!
//! A batch never waits while it holds locks, so a writer waits for one batch at most. The rows that are not free
//! are left for a later batch, which waits only for the first of them.

use std::sync::Arc;
use std::time::Duration;

use lc_sql_syntax::ast;
use lc_sql_txn::{LockMode, LockName, LockWait, Partition, Snapshot};
use lc_sql_types::{Result, SqlState, Value, error};

use super::build::duplicate;
use super::key::{EntryKey, row_id};
use super::task::{self, Task};
use super::{Reader, RowId, RowLock, fetch, is_local, lock_row, locked_schema, readable, row_lock, rules};
use crate::context::Context;
use crate::schema::encoding::{self, Stored, records};
use crate::schema::{IndexPhase, Oid, Relation, Table};

const BATCH_ROWS: u64 = 4096;
const BATCH_BYTES: usize = 1 << 20;

/// How long a task waits for a row. Its coordinator then has a chance to cancel it.
const TASK_LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// The position in one partition.
#[derive(Clone)]
pub(crate) struct Backfill {
    /// The next row to read; `None` after the last.
    next: Option<RowId>,
    skipped: Vec<RowId>,
    pub rows_done: u64,
}

records! { Backfill { next skipped rows_done } }

impl Backfill {
    pub fn new(partition: Partition) -> Backfill {
        Backfill { next: Some(partition.row(0)), skipped: Vec::new(), rows_done: 0 }
    }

    /// Does the work of one transaction, which the caller commits. At another primary, a task does both.
    pub fn advance(&mut self, cx: &mut Context, index: Oid, partition: Partition) -> Result<()> {
        if is_local(cx, partition)? && readable(cx, partition.into())?.contains(partition) {
            return self.advance_here(cx, index, partition);
        }
        *self = encoding::decode(&task::send(cx, partition, Task::Backfill { index, position: self.clone() })?)?;
        Ok(())
    }

    /// Answers that task with the next position.
    pub(super) fn run_task(self, cx: &mut Context, index: Oid, partition: Partition) -> Result<Vec<u8>> {
        let mut next = self.clone();
        cx.txn.set_lock_timeout(Some(TASK_LOCK_TIMEOUT));
        let outcome = next.advance_here(cx, index, partition).and_then(|()| cx.txn.commit(None));
        cx.txn.set_lock_timeout(None);
        cx.txn.rollback();
        match outcome {
            Err(error) if error.state == SqlState::LOCK_NOT_AVAILABLE => Ok(encoding::encode(&self)),
            outcome => outcome.map(|()| encoding::encode(&next)),
        }
    }

    fn advance_here(&mut self, cx: &mut Context, oid: Oid, partition: Partition) -> Result<()> {
        let changed = || error!(SERIALIZATION_FAILURE, "a table has changed while its index was being built");
        let Some(Relation::Index(table, _)) = cx.schema.relation(oid) else { return Err(changed()) };
        let table_oid = table.oid;
        cx.txn.lock_in(partition, LockName::Object(table_oid), LockMode::RowExclusive, LockWait::Wait)?;
        cx.schema = locked_schema(cx)?;
        let table = cx.schema.table(table_oid).cloned().ok_or_else(changed)?;
        let at = table
            .indexes
            .iter()
            .position(|it| it.oid == oid && it.phase > IndexPhase::DeleteOnly)
            .ok_or_else(changed)?;
        let index = &table.indexes[at];
        if index.is_invalid {
            // A writer has found that its rules have changed. The background repair builds it.
            (self.next, self.skipped) = (None, Vec::new());
        } else if !rules(cx, &table)?.indexes[at].is_usable {
            return Err(error!(FEATURE_NOT_SUPPORTED, "index \"{}\" was begun by another release", index.name));
        }
        crate::stored::as_owner(cx, &table, |cx| self.step(cx, &table, at))
    }

    pub fn is_complete(&self) -> bool {
        self.next.is_none() && self.skipped.is_empty()
    }

    /// The transaction has locked the table as a writer. `at` is the index's position.
    fn step(&mut self, cx: &mut Context, table: &Arc<Table>, at: usize) -> Result<()> {
        if let Some(id) = self.skipped.pop() {
            wait_for_row(cx, table, at, id)?;
            return self.retry_skipped(cx, table, at);
        }
        let Some(first) = self.next.take() else { return Ok(()) };
        let (snapshot, index) = (cx.txn.current_in(Partition::of_row(first).into())?, &table.indexes[at]);
        let needed = Vec::from_iter(table.columns.iter().map(|column| index.columns().any(|id| id == column.id)));
        let (mut reader, mut row, mut bytes) = (Reader::new(table, &needed), vec![Value::Null; needed.len()], 0);
        let mut key = EntryKey::default();
        reader.scan_from(&snapshot, first);
        while let Some(id) = reader.next(cx.txn, &mut row)? {
            let is_locked =
                lock_row(cx, &snapshot, table, id, LockMode::FOR_SHARE, ast::LockWait::SkipLocked)? == RowLock::Locked;
            if !(is_locked && add_entry(cx, table, at, (id, &row), &mut key)?) {
                self.skipped.push(id);
            }
            (self.rows_done, bytes) = (self.rows_done + 1, bytes + key.all().map(<[u8]>::len).sum::<usize>());
            if self.rows_done.is_multiple_of(BATCH_ROWS) || bytes > BATCH_BYTES {
                self.next = Some(id + 1);
                break;
            }
        }
        Ok(())
    }

    /// Adds the skipped rows that are free now. One transaction has often locked all of them.
    fn retry_skipped(&mut self, cx: &mut Context, table: &Arc<Table>, at: usize) -> Result<()> {
        let (mut key, mut bytes) = (EntryKey::default(), 0);
        for id in std::mem::take(&mut self.skipped) {
            let is_done = bytes <= BATCH_BYTES
                && row_lock::acquire(cx.txn, &cx.schema, table, id, LockMode::FOR_SHARE, LockWait::NoWait)?
                && match fetch(cx.txn, &Snapshot::latest(), table, id)? {
                    Some(row) => add_entry(cx, table, at, (id, &row), &mut key)?,
                    None => true,
                };
            if is_done {
                bytes += key.all().map(<[u8]>::len).sum::<usize>();
            } else {
                self.skipped.push(id);
            }
        }
        Ok(())
    }
}

fn wait_for_row(cx: &mut Context, table: &Arc<Table>, at: usize, id: RowId) -> Result<()> {
    let (start, mut key) = (cx.txn.savepoint(), EntryKey::default());
    loop {
        row_lock::acquire(cx.txn, &cx.schema, table, id, LockMode::FOR_SHARE, LockWait::Wait)?;
        let Some(row) = fetch(cx.txn, &Snapshot::latest(), table, id)? else { return Ok(()) };
        if add_entry(cx, table, at, (id, &row), &mut key)? {
            return Ok(());
        }
        // The holder of the key may be about to change this row.
        cx.txn.rollback_to(start);
        let storage = table.indexes[at].storage.in_partition(Partition::of_row(id));
        cx.txn.wait_for_writer(LockName::key(storage, key.unique().unwrap_or_default()))?;
        cx.check_interrupts()?;
    }
}

/// For a locked row. False if another transaction has locked its unique key.
fn add_entry(
    cx: &mut Context,
    table: &Arc<Table>,
    at: usize,
    (id, row): (RowId, &[Value]),
    key: &mut EntryKey,
) -> Result<bool> {
    let (index, rules) = (&table.indexes[at], &rules(cx, table)?.indexes[at]);
    let storage = index.storage.in_partition(Partition::of_row(id));
    key.set(cx, index, rules, id, row)?;
    if let Some(key) = key.unique().filter(|_| !index.deferrable) {
        if !cx.txn.lock(LockName::key(storage, key), LockMode::Exclusive, LockWait::NoWait)? {
            return Ok(false);
        } else if let Some(owner) = cx.txn.get(&Snapshot::latest(), storage, key)? {
            return if row_id(&owner)? == id { Ok(true) } else { Err(duplicate(cx, table, index, rules, id)?) };
        }
    }
    key.all().try_for_each(|key| cx.txn.put(storage, key, &id.to_be_bytes())).map(|()| true)
}
