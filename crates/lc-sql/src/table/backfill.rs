//! Gives older rows their entries in an index that writers already maintain, in short transactions.
//!
//! A batch never waits while it holds locks, so a writer waits for one batch at most. A row that is not free is left
//! for a transaction of its own.

use std::sync::Arc;

use lc_sql_syntax::ast;
use lc_sql_txn::{LockMode, LockName, LockWait, Partition, Snapshot};
use lc_sql_types::{Result, Value};

use super::build::duplicate;
use super::key::{EntryKey, row_id};
use super::{Reader, RowId, RowLock, fetch, lock_row, row_lock, rules};
use crate::context::Context;
use crate::schema::Table;

const BATCH_ROWS: u64 = 4096;
const BATCH_BYTES: usize = 1 << 20;

/// The position in one partition.
pub(crate) struct Backfill {
    /// The next row to read; `None` after the last.
    next: Option<RowId>,
    skipped: Vec<RowId>,
    pub rows_done: u64,
    key: EntryKey,
}

impl Backfill {
    pub fn new(partition: Partition) -> Backfill {
        Backfill { next: Some(partition.row(0)), skipped: Vec::new(), rows_done: 0, key: EntryKey::default() }
    }

    pub fn is_complete(&self) -> bool {
        self.next.is_none() && self.skipped.is_empty()
    }

    /// The work of one transaction, which has locked the table as a writer. `at` is the index's position.
    pub fn step(&mut self, cx: &mut Context, table: &Arc<Table>, at: usize) -> Result<()> {
        if let Some(id) = self.skipped.pop() {
            return self.wait_for_row(cx, table, at, id);
        }
        let Some(first) = self.next.take() else { return Ok(()) };
        let (snapshot, index) = (cx.txn.current_in(Partition::of_row(first).into())?, &table.indexes[at]);
        let needed = Vec::from_iter(table.columns.iter().map(|column| index.columns().any(|id| id == column.id)));
        let (mut reader, mut row, mut bytes) = (Reader::new(table, &needed), vec![Value::Null; needed.len()], 0);
        reader.scan_from(&snapshot, first);
        while let Some(id) = reader.next(cx.txn, &mut row)? {
            let is_locked =
                lock_row(cx, &snapshot, table, id, LockMode::FOR_SHARE, ast::LockWait::SkipLocked)? == RowLock::Locked;
            if !(is_locked && self.add_entry(cx, table, at, id, &row)?) {
                self.skipped.push(id);
            }
            (self.rows_done, bytes) = (self.rows_done + 1, bytes + self.key.bytes.len());
            if self.rows_done.is_multiple_of(BATCH_ROWS) || bytes > BATCH_BYTES {
                self.next = Some(id + 1);
                break;
            }
        }
        Ok(())
    }

    fn wait_for_row(&mut self, cx: &mut Context, table: &Arc<Table>, at: usize, id: RowId) -> Result<()> {
        let start = cx.txn.savepoint();
        loop {
            row_lock::acquire(cx.txn, &cx.schema, table, id, LockMode::FOR_SHARE, LockWait::Wait)?;
            let Some(row) = fetch(cx.txn, &Snapshot::latest(), table, id)? else { return Ok(()) };
            if self.add_entry(cx, table, at, id, &row)? {
                return Ok(());
            }
            // The holder of the key may be about to change this row.
            cx.txn.rollback_to(start);
            let storage = table.indexes[at].storage.in_partition(Partition::of_row(id));
            cx.txn.wait_for_writer(LockName::key(storage, self.key.unique().unwrap_or_default()))?;
            cx.check_interrupts()?;
        }
    }

    /// For a locked row. False if another transaction has locked its unique key.
    fn add_entry(&mut self, cx: &mut Context, table: &Arc<Table>, at: usize, id: RowId, row: &[Value]) -> Result<bool> {
        let (index, rules) = (&table.indexes[at], &rules(cx, table)?.indexes[at]);
        let storage = index.storage.in_partition(Partition::of_row(id));
        self.key.set(cx, index, rules, id, row)?;
        if let Some(key) = self.key.unique().filter(|_| !index.deferrable) {
            if !cx.txn.lock(LockName::key(storage, key), LockMode::Exclusive, LockWait::NoWait)? {
                return Ok(false);
            } else if let Some(owner) = cx.txn.get(&Snapshot::latest(), storage, key)? {
                return if row_id(&owner)? == id { Ok(true) } else { Err(duplicate(cx, table, index, rules, id)?) };
            }
        }
        if self.key.bytes.is_empty() {
            Ok(true)
        } else {
            cx.txn.put(storage, &self.key.bytes, &id.to_be_bytes()).map(|()| true)
        }
    }
}
