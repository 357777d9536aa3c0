//! Inserts, updates and deletes rows together with their index entries.

use std::sync::Arc;

use lc_sql_txn::{
    Direction, KEY_BYTES_MAX, KeyRange, LockMode, LockName, LockWait, Scan, Snapshot, StorageId, Transaction,
};
use lc_sql_types::{Result, Value, bail, encode_row, error};

use super::build::move_to_new_storage;
use super::checks::{self, Check, CheckKind, Queue};
use super::foreign_key::{Links, values_of};
use super::key::{EntryKey, row_id};
use super::{RowId, Rules, fetch, rules, violation};
use crate::context::Context;
use crate::plan::identical;
use crate::schema::{Schema, Table};

/// A load into an empty table moves to new storage once its rows have this size, or this number.
const BULK_BYTES: usize = 256 << 10;
const BULK_ROWS: usize = 4096;

/// The part of a commit that a load leaves for descriptors and the commit's own records.
const SPARE_BYTES: usize = 64 << 10;

/// Changes one table for one statement. The caller has locked the table, and the rows that it updates or deletes.
pub(crate) struct Writer {
    table: Arc<Table>,
    /// Read after the table was locked, so it has all foreign keys that refer to the table.
    schema: Arc<Schema>,
    rules: Arc<Rules>,
    links: Links,
    /// The checks and cascades that wait for the end of the statement.
    pub(super) queue: Queue,
    bulk: Bulk,
    key: EntryKey,
    old_key: EntryKey,
    encoded: Vec<u8>,
}

enum Bulk {
    No,
    /// The table has other rows or other writers, so it moves only if the commit cannot take the load.
    AtLimit,
    Allowed {
        rows: usize,
        bytes: usize,
    },
    /// Nobody else writes to the table. A key above the greatest one of its index needs no check for duplicates.
    Active {
        greatest: Vec<Vec<u8>>,
    },
}

impl Writer {
    /// The context's schema must have been read after the table was locked.
    pub fn new(cx: &mut Context, table: &Arc<Table>) -> Result<Self> {
        Self::in_schema(cx, cx.schema.clone(), table)
    }

    pub(super) fn in_schema(cx: &mut Context, schema: Arc<Schema>, table: &Arc<Table>) -> Result<Self> {
        Ok(Self {
            table: table.clone(),
            schema,
            rules: rules(cx, table)?,
            links: Links::default(),
            queue: Queue::default(),
            bulk: Bulk::No,
            key: EntryKey::default(),
            old_key: EntryKey::default(),
            encoded: Vec::new(),
        })
    }

    /// Promises that the statement changes nothing except by this writer's inserts.
    pub fn allow_bulk(&mut self) {
        self.bulk = Bulk::Allowed { rows: 0, bytes: 0 };
    }

    pub fn insert(&mut self, cx: &mut Context, row: &mut [Value]) -> Result<RowId> {
        self.rules.complete(cx, &self.table, row)?;
        let id = cx.txn.next_row_id()?;
        encode(&self.table, row, &mut self.encoded);
        if self.must_move(cx.txn)? {
            cx.txn.lock(LockName::Object(self.table.oid), LockMode::Exclusive, LockWait::Wait)?;
            self.move_table(cx)?;
            self.bulk = self.active_bulk(cx)?;
        }
        cx.txn.put(self.table.storage, &id.to_be_bytes(), &self.encoded)?;
        for at in 0..self.table.indexes.len() {
            self.key.set(cx, &self.table.indexes[at], &self.rules.indexes[at], id, row)?;
            self.add_entry(cx, at, id, row)?;
        }
        self.check_parents(cx, id, None, row)?;
        if let Bulk::Allowed { rows, bytes } = self.bulk {
            let (rows, bytes) = (rows + 1, bytes + self.encoded.len());
            let is_large = rows >= BULK_ROWS || bytes >= BULK_BYTES && rows > 1;
            self.bulk = if is_large { self.start_bulk(cx, rows)? } else { Bulk::Allowed { rows, bytes } };
        }
        Ok(id)
    }

    pub fn update(&mut self, cx: &mut Context, id: RowId, old: &[Value], new: &mut [Value]) -> Result<()> {
        self.rules.complete(cx, &self.table, new)?;
        cx.txn.put(self.table.storage, &id.to_be_bytes(), encode(&self.table, new, &mut self.encoded))?;
        for at in 0..self.table.indexes.len() {
            let (index, rules) = (&self.table.indexes[at], &self.rules.indexes[at]);
            self.old_key.set(cx, index, rules, id, old)?;
            self.key.set(cx, index, rules, id, new)?;
            if self.key != self.old_key {
                remove_entry(cx.txn, index.storage, &self.old_key)?;
                self.add_entry(cx, at, id, new)?;
            }
        }
        self.queue_children(cx, old, Some(new))?;
        self.check_parents(cx, id, Some(old), new)
    }

    pub fn delete(&mut self, cx: &mut Context, id: RowId, old: &[Value]) -> Result<()> {
        cx.txn.remove(self.table.storage, &id.to_be_bytes())?;
        for (index, rules) in self.table.indexes.iter().zip(&self.rules.indexes) {
            self.old_key.set(cx, index, rules, id, old)?;
            remove_entry(cx.txn, index.storage, &self.old_key)?;
        }
        self.queue_children(cx, old, None)
    }

    /// Runs the checks and cascades of the statement, after all of its own changes.
    pub fn finish(&mut self, cx: &mut Context) -> Result<()> {
        checks::end_statement(cx, std::mem::take(&mut self.queue))
    }

    /// The row with which `row` conflicts in one of the indexes at the positions `arbiters`. Without a conflict, the
    /// keys stay locked, so that an insert succeeds. Only `for_update` locks the row and returns its values.
    pub fn find_conflict(
        &mut self,
        cx: &mut Context,
        row: &mut [Value],
        arbiters: &[usize],
        snapshot: &Snapshot,
        for_update: bool,
    ) -> Result<Option<(RowId, Vec<Value>)>> {
        self.rules.complete(cx, &self.table, row)?;
        for &at in arbiters {
            let index = &self.table.indexes[at];
            if index.deferrable {
                let message =
                    "ON CONFLICT does not support deferrable unique constraints/exclusion constraints as arbiters";
                return Err(error!(OBJECT_NOT_IN_PREREQUISITE_STATE, "{message}").with_constraint(&index.name));
            }
            self.key.set(cx, index, &self.rules.indexes[at], 0, row)?;
            let Some(key) = self.key.unique() else { continue };
            let Some(id) = self.find_owner(cx, index.storage, key, for_update)? else { continue };
            // Above READ COMMITTED, this fails for a row that the snapshot does not see.
            if !cx.txn.is_new(self.table.storage) {
                cx.txn.has_changed(snapshot, self.table.storage, &id.to_be_bytes())?;
            }
            if !for_update {
                return Ok(Some((id, Vec::new())));
            }
            // The statement's inserts into new storage may have left the write buffer.
            let (storage, key) = (self.table.storage, id.to_be_bytes());
            if cx.txn.has_written(snapshot, storage, &key)
                || cx.txn.is_new(storage) && cx.txn.get(snapshot, storage, &key)?.is_none()
            {
                bail!(CARDINALITY_VIOLATION, "ON CONFLICT DO UPDATE command cannot affect row a second time");
            }
            return Ok(fetch(cx.txn, &Snapshot::latest(), &self.table, id)?.map(|row| (id, row)));
        }
        Ok(None)
    }

    /// The row that has a unique key. Only a free key is locked, so that the row's children are not blocked.
    fn find_owner(&self, cx: &mut Context, index: StorageId, key: &[u8], lock_row: bool) -> Result<Option<RowId>> {
        cx.txn.wait_for_writer(LockName::key(index, key))?;
        let mut owner = cx.txn.get(&Snapshot::latest(), index, key)?;
        while owner.is_none() || lock_row {
            cx.check_interrupts()?;
            let name =
                owner.as_ref().map_or_else(|| LockName::key(index, key), |id| LockName::key(self.table.storage, id));
            cx.txn.lock(name, LockMode::Exclusive, LockWait::Wait)?;
            let before = std::mem::replace(&mut owner, cx.txn.get(&Snapshot::latest(), index, key)?);
            if owner == before {
                break;
            }
        }
        owner.map(|id| row_id(&id)).transpose()
    }

    /// Adds `self.key` to the index at position `at`.
    fn add_entry(&mut self, cx: &mut Context, at: usize, id: RowId, row: &[Value]) -> Result<()> {
        let index = &self.table.indexes[at];
        if self.key.bytes.is_empty() {
            return Ok(());
        }
        match (self.key.unique(), &mut self.bulk) {
            (None, _) => {}
            (Some(key), Bulk::Active { greatest }) if *key > *greatest[at] => key.clone_into(&mut greatest[at]),
            (Some(key), _) if index.deferrable => {
                cx.txn.lock(LockName::key(index.storage, key), LockMode::Exclusive, LockWait::Wait)?;
                if has_more_than(cx.txn, index.storage, key, 0)?
                    && let Some(constraint) = self.table.constraint_of(index.oid)
                {
                    self.queue.push(cx, Check { constraint: constraint.oid, kind: CheckKind::Unique(id) })?;
                }
            }
            (Some(key), _) => {
                let exists = if cx.txn.lock(LockName::key(index.storage, key), LockMode::Exclusive, LockWait::NoWait)? {
                    cx.txn.get(&Snapshot::latest(), index.storage, key)?.is_some()
                } else {
                    self.find_owner(cx, index.storage, key, false)?.is_some()
                };
                if exists {
                    return Err(violation::unique(cx, &self.table, index, &self.rules.indexes[at], row)?);
                }
            }
        }
        cx.txn.put(index.storage, &self.key.bytes, &id.to_be_bytes())
    }

    /// Most parents exist already, and locking them at once keeps the queue short. Other rows are checked later.
    fn check_parents(&mut self, cx: &mut Context, id: RowId, old: Option<&[Value]>, new: &[Value]) -> Result<()> {
        for (constraint, key) in self.table.foreign_keys() {
            let mut positions = key.columns.iter().map(|column| self.table.position(*column));
            if positions.all(|at| old.map_or(new[at].is_null(), |old| old[at] == new[at])) {
                continue;
            }
            if let Some(link) = self.links.open(cx, constraint.oid)?
                && !link.has_parent(cx, new, LockWait::NoWait)?
            {
                self.queue.push(cx, Check { constraint: constraint.oid, kind: CheckKind::Child(id) })?;
            }
        }
        Ok(())
    }

    fn queue_children(&mut self, cx: &mut Context, old: &[Value], new: Option<&[Value]>) -> Result<()> {
        for (_, constraint, key) in self.schema.references_to(self.table.oid) {
            let mut positions = key.parent_columns.iter().map(|column| self.table.position(*column));
            if positions.clone().any(|at| old[at].is_null())
                || new.is_some_and(|new| positions.all(|at| identical(&old[at], &new[at])))
            {
                continue;
            }
            let values = |row| values_of(&self.table, &key.parent_columns, row);
            let kind = CheckKind::Parent { old: values(old), new: new.map(values) };
            self.queue.push(cx, Check { constraint: constraint.oid, kind })?;
        }
        Ok(())
    }

    /// Moves the table to new storage, whose size is not limited, if it holds only the `inserted` rows and nobody
    /// else writes to it.
    fn start_bulk(&mut self, cx: &mut Context, inserted: usize) -> Result<Bulk> {
        if !self.storages().all(|storage| cx.txn.is_new(storage)) {
            if has_more_than(cx.txn, self.table.storage, &[], inserted)?
                || !cx.txn.lock(LockName::Object(self.table.oid), LockMode::Exclusive, LockWait::NoWait)?
                || cx.txn.is_outdated(self.table.storage)?
            {
                return Ok(Bulk::AtLimit);
            }
            self.move_table(cx)?;
        }
        self.active_bulk(cx)
    }

    /// True if the encoded row may not fit into the commit, and moving the table would make space.
    fn must_move(&self, txn: &Transaction) -> Result<bool> {
        Ok(!matches!(self.bulk, Bulk::No)
            && !txn.make_space(self.encoded.len() + self.table.indexes.len() * KEY_BYTES_MAX + SPARE_BYTES)?
            && self.storages().map(|storage| txn.commit_bytes(storage)).sum::<usize>() >= BULK_BYTES)
    }

    fn storages(&self) -> impl Iterator<Item = StorageId> {
        self.table.indexes.iter().map(|index| index.storage).chain([self.table.storage])
    }

    fn move_table(&mut self, cx: &mut Context) -> Result<()> {
        let mut table = Table::clone(&self.table);
        move_to_new_storage(cx.txn, &mut table)?;
        self.table = Arc::new(table.clone());
        self.links = Links::default();
        cx.session.schemas.write(cx.txn, &mut self.schema, table.oid, Some(table.into()))
    }

    fn active_bulk(&self, cx: &Context) -> Result<Bulk> {
        let greatest = self.table.indexes.iter().map(|index| {
            let mut scan = Scan::new(&Snapshot::latest(), index.storage, KeyRange::all(), Direction::Backward);
            Ok(scan.next(cx.txn)?.map(|(key, _)| key.to_vec()).unwrap_or_default())
        });
        Ok(Bulk::Active { greatest: greatest.collect::<Result<_>>()? })
    }
}

pub(super) fn encode<'a>(table: &Table, row: &[Value], buffer: &'a mut Vec<u8>) -> &'a [u8] {
    buffer.clear();
    encode_row(table.columns.iter().map(|column| u32::from(column.id)).zip(row), buffer);
    buffer
}

fn remove_entry(txn: &Transaction, index: StorageId, key: &EntryKey) -> Result<()> {
    if let Some(unique) = key.unique() {
        txn.lock(LockName::key(index, unique), LockMode::Exclusive, LockWait::Wait)?;
    }
    if key.bytes.is_empty() { Ok(()) } else { txn.remove(index, &key.bytes) }
}

/// True if more than `count` of the latest keys have a prefix.
pub(super) fn has_more_than(txn: &Transaction, storage: StorageId, prefix: &[u8], count: usize) -> Result<bool> {
    let mut scan = Scan::new(&Snapshot::latest(), storage, KeyRange::prefix(prefix), Direction::Forward);
    for _ in 0..=count {
        if scan.next(txn)?.is_none() {
            return Ok(false);
        }
    }
    Ok(true)
}
