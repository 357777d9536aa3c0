//! Foreign keys: finding a row's parent, and acting on the children of a removed key.
//!
//! A child locks its parent's index key in shared mode, and removing that key needs the exclusive lock. So the
//! remover sees every child that was checked against the key.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use lc_sql_txn::{Isolation, LockMode, LockName, LockWait, Snapshot, StorageId};
use lc_sql_types::{Cast, Coercion, Error, Result, Type, Value, can_cast, error};

use super::checks::Queue;
use super::key::encode_prefix;
use super::{Reader, RowId, Writer, fetch, lock_table, locked_schema, rules, violation};
use crate::context::Context;
use crate::schema::{Action, ColumnId, Constraint, ConstraintKind, ForeignKey, Index, Oid, Schema, Table};

/// After this many locks on keys, a statement tries to lock the parent table instead, to bound its memory.
const KEY_LOCKS_MAX: usize = 50_000;

/// The foreign keys that a statement has used.
#[derive(Default)]
pub(super) struct Links(BTreeMap<Oid, Option<Link>>);

/// A foreign key whose two tables are locked.
pub(super) struct Link {
    schema: Arc<Schema>,
    pub child: Arc<Table>,
    parent: Arc<Table>,
    name: String,
    key: ForeignKey,
    /// The position of the referenced index among the parent's indexes.
    index: usize,
    /// From each child column to the type of its parent column, if the values differ.
    casts: Vec<Option<Cast>>,
    key_locks: usize,
    /// True if nobody else can change the parent table, which makes locks on its keys unnecessary.
    pub owns_parent: bool,
}

/// True if a column of type `child` can refer to one of type `parent`.
pub(crate) fn can_refer(child: Type, parent: Type) -> bool {
    have_same_values(child, parent) || !child.is_array() && can_cast(child, parent, Coercion::Implicit)
}

fn have_same_values(a: Type, b: Type) -> bool {
    let is_float = |ty| matches!(ty, Type::FLOAT4 | Type::FLOAT8);
    a == b || a.is_integer() && b.is_integer() || is_float(a) && is_float(b)
}

pub(super) fn values_of(table: &Table, columns: &[ColumnId], row: &[Value]) -> Vec<Value> {
    columns.iter().map(|column| row[table.position(*column)].clone()).collect()
}

/// For each leading key of an index that is one of `columns`, its position among them.
fn leading_keys(index: &Index, columns: &[ColumnId]) -> impl Iterator<Item = usize> {
    index.keys.iter().map_while(|key| columns.iter().position(|column| key.column() == Some(*column)))
}

impl Links {
    /// None if the constraint was dropped.
    pub fn open(&mut self, cx: &mut Context, constraint: Oid) -> Result<Option<&mut Link>> {
        Ok(match self.0.entry(constraint) {
            Entry::Occupied(entry) => entry.into_mut().as_mut(),
            Entry::Vacant(entry) => entry.insert(Link::open(cx, constraint)?).as_mut(),
        })
    }
}

impl Link {
    pub fn open(cx: &mut Context, constraint: Oid) -> Result<Option<Self>> {
        let before = locked_schema(cx)?;
        let Some((child, Constraint { kind: ConstraintKind::ForeignKey(key), .. })) = before.constraint(constraint)
        else {
            return Ok(None);
        };
        cx.txn.lock(LockName::Object(child.oid), LockMode::Shared, LockWait::Wait)?;
        let schema = lock_table(cx, key.parent)?;
        let Some(((child, constraint), parent)) = schema.constraint(constraint).zip(schema.table(key.parent)) else {
            return Ok(None);
        };
        let casts = key.columns.iter().zip(&key.parent_columns).map(|(from, to)| {
            let (from, to) = (child.column(*from).ty, parent.column(*to).ty);
            if have_same_values(from, to) { None } else { Cast::find(from, to).filter(|cast| !cast.is_noop()) }
        });
        let index = parent.indexes.iter().position(|index| index.oid == key.parent_index);
        Ok(Some(Self {
            schema: schema.clone(),
            child: child.clone(),
            parent: parent.clone(),
            name: constraint.name.clone(),
            key: key.clone(),
            index: index.ok_or_else(|| Error::internal("the index of a foreign key is missing"))?,
            casts: casts.collect(),
            key_locks: 0,
            owns_parent: false,
        }))
    }

    /// True if a child row needs no parent, or if its parent exists and is now locked.
    pub fn has_parent(&mut self, cx: &mut Context, row: &[Value], wait: LockWait) -> Result<bool> {
        let values = self.parent_values(cx, row)?;
        if values.iter().any(Value::is_null) {
            return Ok(!self.key.match_full || values.iter().all(Value::is_null));
        }
        let (storage, key) = (self.parent.indexes[self.index].storage, self.parent_key(&values));
        let exists = || Ok(cx.txn.get(&Snapshot::latest(), storage, &key)?.is_some());
        if self.owns_parent {
            return exists();
        }
        // A missing key is not locked: that would wait for its uncommitted insert, or block a later one.
        if !exists()? || !cx.txn.lock(LockName::key(storage, &key), LockMode::Shared, wait)? {
            return Ok(false);
        }
        self.key_locks += 1;
        if self.key_locks.is_multiple_of(KEY_LOCKS_MAX) && cx.txn.count(storage)? > KEY_LOCKS_MAX as u64 {
            self.owns_parent = cx.txn.lock(LockName::Object(self.parent.oid), LockMode::Exclusive, LockWait::NoWait)?;
        }
        exists()
    }

    pub fn require_parent(&mut self, cx: &mut Context, row: &[Value]) -> Result<()> {
        if self.has_parent(cx, row, LockWait::Wait)? {
            return Ok(());
        }
        let values = values_of(&self.child, &self.key.columns, row);
        let detail = if values.iter().any(Value::is_null) {
            "MATCH FULL does not allow mixing of null and nonnull key values.".to_owned()
        } else {
            let key = violation::column_key(cx, &self.child, &self.key.columns, &values);
            format!("{key} is not present in table \"{}\".", self.parent.name)
        };
        let (child, name) = (&self.child.name, &self.name);
        let error = error!(
            FOREIGN_KEY_VIOLATION,
            "insert or update on table \"{child}\" violates foreign key constraint \"{name}\""
        );
        Err(violation::in_table(cx, &self.child, error.with_constraint(name).with_detail(detail)))
    }

    /// Applies the action for a parent key that was deleted, or changed to `new`. Its consequences join `queue`.
    pub fn act(&self, cx: &mut Context, old: &[Value], new: Option<&[Value]>, queue: &mut Queue) -> Result<()> {
        let action = if new.is_some() { self.key.on_update } else { self.key.on_delete };
        if !matches!(action, Action::Check | Action::Restrict) {
            let mut writer = Writer::in_schema(cx, self.schema.clone(), &self.child)?;
            writer.queue = std::mem::take(queue);
            self.for_each_child(cx, old, LockMode::Exclusive, &mut |cx, id, row| {
                if action == Action::Cascade && new.is_none() {
                    return writer.delete(cx, id, row);
                }
                let mut changed = self.changed_child(cx, action, new, row)?;
                writer.update(cx, id, row, &mut changed)
            })?;
            *queue = writer.queue;
        }
        let storage = self.parent.indexes[self.index].storage;
        match action {
            Action::Cascade | Action::SetNull => Ok(()),
            Action::Check | Action::SetDefault
                if cx.txn.get(&Snapshot::latest(), storage, &self.parent_key(old))?.is_some() =>
            {
                Ok(())
            }
            _ => self.for_each_child(cx, old, LockMode::Shared, &mut |cx, _, _| Err(self.still_referenced(cx, old))),
        }
    }

    fn changed_child(
        &self,
        cx: &mut Context,
        action: Action,
        new: Option<&[Value]>,
        row: &[Value],
    ) -> Result<Vec<Value>> {
        let (rules, mut row) = (rules(cx, &self.child)?, row.to_vec());
        for (at, id) in self.key.columns.iter().enumerate() {
            let (position, column) = (self.child.position(*id), self.child.column(*id));
            row[position] = match (action, new, &rules.defaults[position]) {
                (Action::Cascade, Some(new), _) => {
                    let from = self.parent.column(self.key.parent_columns[at]).ty;
                    new[at].clone().cast(from, column.ty, cx)?.apply_typmod(column.ty, column.typmod, false)?
                }
                (Action::SetDefault, _, Some(default)) => default.eval(cx, &[])?,
                _ => Value::Null,
            };
        }
        Ok(row)
    }

    /// Locks and visits the latest version of each row that refers to a parent key.
    fn for_each_child(
        &self,
        cx: &mut Context,
        parent: &[Value],
        mode: LockMode,
        visit: &mut impl FnMut(&mut Context, RowId, &[Value]) -> Result<()>,
    ) -> Result<()> {
        let (table, columns) = (&self.child, &self.key.columns);
        let needed: Vec<_> = table.columns.iter().map(|column| columns.contains(&column.id)).collect();
        let (mut reader, snapshot) = (Reader::new(table, &needed), cx.txn.current()?);
        let lookups = table.indexes.iter().filter(|index| index.predicate.is_none()).map(|index| {
            let usable = leading_keys(index, columns).take_while(|at| self.casts[*at].is_none());
            (index, usable.map(|at| parent[at].clone()).collect::<Vec<_>>())
        });
        match lookups.max_by_key(|(_, equal)| equal.len()) {
            Some((index, equal)) if !equal.is_empty() => reader.lookup(&snapshot, index, &equal),
            _ => reader.scan(&snapshot),
        }
        let mut row = vec![Value::Null; needed.len()];
        while let Some(id) = reader.next(cx.txn, &mut row)? {
            cx.check_interrupts()?;
            if self.parent_values(cx, &row)? != parent {
                continue;
            }
            cx.txn.lock(LockName::key(table.storage, &id.to_be_bytes()), mode, LockWait::Wait)?;
            if mode == LockMode::Exclusive
                && cx.txn.isolation() != Isolation::ReadCommitted
                && !cx.txn.is_new(table.storage)
            {
                // These fail if the snapshot shows another version of the table or the row.
                cx.txn.has_changed(&cx.snapshot, StorageId::SCHEMA, &table.oid.to_be_bytes())?;
                cx.txn.has_changed(&cx.snapshot, table.storage, &id.to_be_bytes())?;
            }
            if let Some(row) = fetch(cx.txn, &Snapshot::latest(), table, id)?
                && self.parent_values(cx, &row)? == parent
            {
                visit(cx, id, &row)?;
            }
        }
        Ok(())
    }

    /// The values that the parent of a child row must have.
    fn parent_values(&self, cx: &Context, row: &[Value]) -> Result<Vec<Value>> {
        let mut values = values_of(&self.child, &self.key.columns, row);
        for (value, cast) in values.iter_mut().zip(&self.casts) {
            if let Some(cast) = cast {
                *value = cast.apply(std::mem::take(value), cx)?;
            }
        }
        Ok(values)
    }

    fn parent_key(&self, values: &[Value]) -> Vec<u8> {
        let (index, mut key) = (&self.parent.indexes[self.index], Vec::new());
        encode_prefix(index, leading_keys(index, &self.key.parent_columns).map(|at| &values[at]), &mut key);
        key
    }

    fn still_referenced(&self, cx: &Context, values: &[Value]) -> Error {
        let (parent, child, name) = (&self.parent.name, &self.child.name, &self.name);
        let key = violation::column_key(cx, &self.parent, &self.key.parent_columns, values);
        let error = error!(
            FOREIGN_KEY_VIOLATION,
            "update or delete on table \"{parent}\" violates foreign key constraint \"{name}\" on table \"{child}\""
        );
        let error =
            error.with_constraint(name).with_detail(format!("{key} is still referenced from table \"{child}\"."));
        violation::in_table(cx, &self.child, error)
    }
}
