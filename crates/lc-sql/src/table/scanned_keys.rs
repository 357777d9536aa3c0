//! Enforces an invalid unique index by scanning its table.
//!
//! A writer first takes a lock that stands for all keys of the index, and so sees the rows of every earlier writer.
//! One scan at the end of a statement checks all of its new keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_sql_txn::{LockMode, LockName, LockWait, Partition, Partitions, Snapshot};
use lc_sql_types::{Result, Value};

use super::attempt::unbatched;
use super::key::EntryKey;
use super::rules::IndexRules;
use super::{
    Reader, RowId, check_interrupts_at, fetch, is_wide, locked_schema, require_readable, row_storage, rules, violation,
};
use crate::access;
use crate::context::Context;
use crate::schema::{Index, Oid, Relation, Table};
use crate::state::Use;

/// An invalid unique index.
pub(super) struct ScannedIndex<'a> {
    pub table: &'a Arc<Table>,
    pub index: &'a Index,
    pub rules: &'a IndexRules,
}

/// By index, the rows to which a statement has given new keys.
#[derive(Default)]
pub(super) struct NewKeys(BTreeMap<Oid, Vec<RowId>>);

impl NewKeys {
    pub fn add(&mut self, index: Oid, row: RowId) {
        self.0.entry(index).or_default().push(row);
    }

    pub fn require_unique(self, cx: &mut Context) -> Result<()> {
        for (oid, rows) in self.0 {
            let schema = locked_schema(cx)?;
            let Some(Relation::Index(table, index)) = schema.relation(oid) else { continue };
            let all = rules(cx, table)?;
            for (_, rules) in table.indexes.iter().zip(&all.indexes).filter(|(it, _)| it.oid == oid) {
                ScannedIndex { table, index, rules }.require_unique(cx, &rows)?;
            }
        }
        Ok(())
    }
}

impl ScannedIndex<'_> {
    /// The row that has the key of a new row in `partition`. Without one, no other transaction can add the key.
    pub fn find_owner(
        &self,
        cx: &mut Context,
        partition: Partition,
        key: &[u8],
        lock_row: bool,
    ) -> Result<Option<RowId>> {
        let partitions = self.lock(cx, partition.into())?;
        let mut locked = None;
        loop {
            let owner = self.find(cx, partitions, |_, other| other == key)?;
            let Some(id) = owner.filter(|_| lock_row && owner != locked) else { return Ok(owner) };
            // The row may lose the key during the wait.
            let row = LockName::key(row_storage(self.table, id), &id.to_be_bytes());
            unbatched(cx, |cx| cx.txn.lock(row, LockMode::FOR_NO_KEY_UPDATE, LockWait::Wait))?;
            locked = owner;
        }
    }

    fn require_unique(&self, cx: &mut Context, rows: &[RowId]) -> Result<()> {
        let partitions = self.lock(cx, rows.iter().map(|id| Partition::of_row(*id)).collect())?;
        let (mut owners, mut key, mut memory) = (BTreeMap::new(), EntryKey::default(), cx.reserve());
        for (&id, count) in rows.iter().zip(0..) {
            check_interrupts_at(cx, count)?;
            let Some(row) = fetch(cx.txn, &Snapshot::latest(), self.table, id)? else { continue };
            key.set(cx, self.index, self.rules, id, &row)?;
            memory.grow(key.bytes.len() + 2 * size_of::<(Vec<u8>, RowId)>())?;
            owners.extend(key.unique().map(|key| (key.to_vec(), id)));
        }
        if !owners.is_empty()
            && let Some(id) = self.find(cx, partitions, |id, key| owners.get(key).is_some_and(|owner| *owner != id))?
            && let Some(row) = fetch(cx.txn, &Snapshot::latest(), self.table, id)?
        {
            return Err(violation::unique(cx, self.table, self.index, self.rules, &row)?);
        }
        Ok(())
    }

    /// Locks and returns the partitions that may have the keys of rows in `own`.
    fn lock(&self, cx: &mut Context, own: Partitions) -> Result<Partitions> {
        let partitions = if is_wide(self.table, self.index, &[]) { self.table.partitions } else { own };
        require_readable(cx, self.table, partitions)?;
        access::note(cx, self.table, partitions, Use::Read);
        for partition in partitions.iter() {
            let all_keys = LockName::key(self.index.storage.in_partition(partition), &[]);
            unbatched(cx, |cx| cx.txn.lock(all_keys, LockMode::Exclusive, LockWait::Wait))?;
        }
        Ok(partitions)
    }

    /// The first of the latest rows whose unique key passes a test.
    fn find(
        &self,
        cx: &mut Context,
        partitions: Partitions,
        test: impl Fn(RowId, &[u8]) -> bool,
    ) -> Result<Option<RowId>> {
        let needed: Vec<_> = self.table.columns.iter().map(|it| self.index.columns().any(|id| id == it.id)).collect();
        let (mut reader, mut row) = (Reader::new(self.table, &needed), vec![Value::Null; needed.len()]);
        reader.within(partitions);
        reader.scan(&cx.txn.current_in(partitions)?);
        let (mut key, mut count) = (EntryKey::default(), 0);
        while let Some(id) = reader.next(cx.txn, &mut row)? {
            count += 1;
            check_interrupts_at(cx, count)?;
            key.set(cx, self.index, self.rules, id, &row)?;
            if key.unique().is_some_and(|key| test(id, key)) {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }
}
