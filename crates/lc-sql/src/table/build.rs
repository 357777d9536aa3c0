//! Work on all rows of a table under its exclusive lock: new indexes, rewrites and validation.

use std::sync::Arc;

use lc_sql_txn::{Direction, KeyRange, Scan, Snapshot, Transaction};
use lc_sql_types::{Error, Result, Value, bail, error};

use super::foreign_key::Link;
use super::key::{EntryKey, encode_prefix, row_id};
use super::rules::{IndexRules, bind};
use super::writer::{encode, has_more_than};
use super::{Reader, RowId, check_interrupts_at, fetch, violation};
use crate::bind::{Clause, RowExpr};
use crate::context::Context;
use crate::schema::{Column, ColumnId, Constraint, ConstraintKind, Index, Table};

/// The entries of a new index are sorted in batches of up to this size. Storage takes sorted keys faster, and only
/// the unique keys of later batches must be looked up.
const BATCH_BYTES_MAX: usize = 64 << 20;

/// New storage has no older versions, so it must not get rows that the transaction's snapshot does not show.
fn require_unchanged(txn: &Transaction, table: &Table) -> Result<()> {
    if txn.is_outdated(table.storage)? {
        bail!(SERIALIZATION_FAILURE, "could not serialize access due to concurrent update of table \"{}\"", table.name);
    }
    Ok(())
}

fn for_each_row(
    cx: &mut Context,
    table: &Table,
    columns: &[ColumnId],
    mut visit: impl FnMut(&mut Context, RowId, &[Value]) -> Result<()>,
) -> Result<()> {
    let needed: Vec<_> = table.columns.iter().map(|column| columns.contains(&column.id)).collect();
    let (mut reader, mut row) = (Reader::new(&Arc::new(table.clone()), &needed), vec![Value::Null; needed.len()]);
    reader.scan(&Snapshot::latest());
    for count in 0.. {
        let Some(id) = reader.next(cx.txn, &mut row)? else { break };
        check_interrupts_at(cx, count)?;
        visit(cx, id, &row)?;
    }
    Ok(())
}

/// Fills the empty storage of an index.
pub(crate) fn build_index(cx: &mut Context, table: &Table, index: &Index) -> Result<()> {
    require_unchanged(cx.txn, table)?;
    let batch_bytes = BATCH_BYTES_MAX.min(cx.session.memory().free_bytes() / 2);
    let rules = IndexRules::bind(cx, table, index)?;
    let mut batch = Batch { table, index, rules: &rules, keys: Vec::new(), entries: Vec::new(), greatest: Vec::new() };
    let (mut key, mut memory) = (EntryKey::default(), cx.reserve());
    for_each_row(cx, table, &index.columns().collect::<Vec<_>>(), |cx, id, row| {
        key.set(cx, index, &rules, id, row)?;
        if !key.bytes.is_empty() {
            memory.grow(key.bytes.len() + size_of::<RowId>() + size_of::<Entry>())?;
            batch.push(&key, id);
        }
        if batch.keys.len() + size_of_val(&batch.entries[..]) >= batch_bytes {
            batch.write(cx)?;
            memory = cx.reserve();
        }
        Ok(())
    })?;
    batch.write(cx)
}

struct Batch<'a> {
    table: &'a Table,
    index: &'a Index,
    rules: &'a IndexRules,
    /// Each is followed by its row id.
    keys: Vec<u8>,
    entries: Vec<Entry>,
    /// The greatest unique key written so far. A key above it cannot be a duplicate.
    greatest: Vec<u8>,
}

struct Entry {
    /// The key's first bytes, which settle most comparisons.
    prefix: u128,
    start: u32,
    end: usize,
    is_unique: bool,
}

impl Batch<'_> {
    fn push(&mut self, key: &EntryKey, id: RowId) {
        let (mut prefix, start) = ([0; size_of::<u128>()], self.keys.len() as u32);
        prefix.iter_mut().zip(&key.bytes).for_each(|(to, from)| *to = *from);
        self.keys.extend(&key.bytes);
        let (prefix, is_unique) = (u128::from_be_bytes(prefix), key.unique().is_some());
        self.entries.push(Entry { prefix, start, end: self.keys.len(), is_unique });
        self.keys.extend(id.to_be_bytes());
    }

    fn write(&mut self, cx: &mut Context) -> Result<()> {
        let key_of = |entry: &Entry| &self.keys[entry.start as usize..entry.end];
        self.entries.sort_unstable_by(|a, b| a.prefix.cmp(&b.prefix).then_with(|| key_of(a).cmp(key_of(b))));
        let suffix = if self.index.deferrable { size_of::<RowId>() } else { 0 };
        for (entry, count) in self.entries.iter().zip(0..) {
            check_interrupts_at(cx, count)?;
            let (key, id) = (key_of(entry), &self.keys[entry.end..][..size_of::<RowId>()]);
            let unique = if entry.is_unique { &key[..key.len() - suffix] } else { &[] };
            if *unique > *self.greatest {
                unique.clone_into(&mut self.greatest);
            } else if !unique.is_empty() && self.contains(cx, unique)? {
                return Err(self.duplicate(cx, row_id(id)?)?);
            }
            cx.txn.put(self.index.storage, key, id)?;
        }
        self.keys.clear();
        self.entries.clear();
        Ok(())
    }

    fn contains(&self, cx: &Context, unique: &[u8]) -> Result<bool> {
        if self.index.deferrable {
            has_more_than(cx.txn, self.index.storage, unique, 0)
        } else {
            Ok(cx.txn.get(&Snapshot::latest(), self.index.storage, unique)?.is_some())
        }
    }

    fn duplicate(&self, cx: &mut Context, id: RowId) -> Result<Error> {
        let row = fetch(cx.txn, &Snapshot::latest(), self.table, id)?;
        let row = row.ok_or_else(|| Error::internal("a row of a locked table is missing"))?;
        let key = violation::index_key(cx, self.table, self.index, self.rules, &row)?;
        let error = error!(UNIQUE_VIOLATION, "could not create unique index \"{}\"", self.index.name);
        let error = error.with_constraint(&self.index.name).with_detail(format!("{key} is duplicated."));
        Ok(violation::in_table(cx, self.table, error))
    }
}

/// Copies the rows to new storage, and sets the columns at some positions to expressions over the old row.
/// Rows keep their ids, so the indexes of other columns stay valid.
pub(crate) fn rewrite(cx: &mut Context, table: &mut Table, changes: &[(usize, RowExpr)]) -> Result<()> {
    require_unchanged(cx.txn, table)?;
    let old = table.clone();
    table.storage = cx.txn.create_storage()?;
    table.columns.iter_mut().for_each(|column| column.missing = Value::Null);
    let (mut new, mut buffer) = (Vec::new(), Vec::new());
    for_each_row(cx, &old, &old.columns.iter().map(|column| column.id).collect::<Vec<_>>(), |cx, id, row| {
        row.clone_into(&mut new);
        for (position, value) in changes {
            new[*position] = value.eval(cx, row)?;
            if table.columns[*position].not_null && new[*position].is_null() {
                return Err(contains_null(cx, table, &table.columns[*position]));
            }
        }
        cx.txn.put(table.storage, &id.to_be_bytes(), encode(table, &new, &mut buffer))
    })?;
    cx.txn.drop_storage(old.storage)
}

/// Copies the rows and index entries to new storage as they are.
pub(super) fn move_to_new_storage(txn: &Transaction, table: &mut Table) -> Result<()> {
    require_unchanged(txn, table)?;
    // Dropping comes first, so that the writes to the old storage no longer count towards the commit's limit.
    table.storages_mut().try_for_each(|storage| txn.drop_storage(*storage))?;
    for storage in table.storages_mut() {
        let mut scan = Scan::new(&Snapshot::latest(), *storage, KeyRange::all(), Direction::Forward);
        *storage = txn.create_storage()?;
        while let Some((key, value)) = scan.next(txn)? {
            txn.put(*storage, key, value)?;
        }
    }
    Ok(())
}

/// Fails if a row has NULL in one of the columns.
pub(crate) fn validate_not_null(cx: &mut Context, table: &Table, columns: &[ColumnId]) -> Result<()> {
    if columns.is_empty() {
        return Ok(());
    }
    if let [id] = *columns
        && let Some(index) = table.indexes.iter().find(|it| it.predicate.is_none() && it.keys[0].column() == Some(id))
    {
        let mut null = Vec::new();
        encode_prefix(index, [&Value::Null], &mut null);
        let has_null = has_more_than(cx.txn, index.storage, &null, 0)?;
        return if has_null { Err(contains_null(cx, table, table.column(id))) } else { Ok(()) };
    }
    for_each_row(cx, table, columns, |cx, _, row| match columns.iter().find(|id| row[table.position(**id)].is_null()) {
        Some(id) => Err(contains_null(cx, table, table.column(*id))),
        None => Ok(()),
    })
}

fn contains_null(cx: &Context, table: &Table, column: &Column) -> Error {
    let error =
        error!(NOT_NULL_VIOLATION, "column \"{}\" of relation \"{}\" contains null values", column.name, table.name);
    violation::in_table(cx, table, error.with_column(&column.name))
}

/// Fails if a row violates a stored check or foreign key. The parent table must be locked exclusively too.
pub(crate) fn validate_constraint(cx: &mut Context, table: &Table, constraint: &Constraint) -> Result<()> {
    match &constraint.kind {
        ConstraintKind::Check(expression) => {
            let check = bind(cx, &expression.sql, Some(table), Clause::Check, None)?;
            for_each_row(cx, table, &expression.columns, |cx, _, row| {
                if !matches!(check.eval(cx, row)?, Value::Bool(false)) {
                    return Ok(());
                }
                let (name, relation) = (&constraint.name, &table.name);
                let error = error!(
                    CHECK_VIOLATION,
                    "check constraint \"{name}\" of relation \"{relation}\" is violated by some row"
                );
                Err(violation::in_table(cx, table, error.with_constraint(name)))
            })
        }
        ConstraintKind::ForeignKey(key) => {
            let mut link =
                Link::open(cx, constraint.oid)?.ok_or_else(|| Error::internal("a foreign key is missing"))?;
            link.owns_parent = true;
            for_each_row(cx, table, &key.columns, |cx, _, row| link.require_parent(cx, row))
        }
        ConstraintKind::PrimaryKey { .. } | ConstraintKind::Unique { .. } => Ok(()),
    }
}
