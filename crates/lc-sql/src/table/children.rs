//! Foreign keys from the parent's side: checks and cascades for the children of a removed key.

use std::collections::BTreeMap;

use lc_sql_syntax::ast::Event;
use lc_sql_txn::{Isolation, LockMode, LockName, LockWait, Partition, Partitions, Snapshot, StorageId};
use lc_sql_types::{Error, Result, Value, error};

use super::foreign_key::{Link, Links, leading_keys};
use super::partitions::{restriction, within};
use super::routed::ColumnOrder;
use super::{Reader, RowId, Writer, fetch, readable, row_lock, row_storage, rules, task, violation};
use crate::access;
use crate::context::Context;
use crate::schema::{Action, ForeignKey, IndexKey, Oid, Schema, Table};
use crate::state::{Queue, Removal, Use};

/// Limits the size of a task.
const TASK_KEYS_MAX: usize = 1000;

/// Why a key must have no children.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Obstacle {
    Removed,
    MovedTo(Partition),
    Cascade,
}

/// The keys whose children may be in partitions that the session cannot read, by constraint.
#[derive(Default)]
pub(super) struct Unseen(BTreeMap<(Oid, Partition, Obstacle), Vec<Vec<Value>>>);

/// The partitions that may have children of a row in the partition `parent`.
pub(crate) fn child_partitions(schema: &Schema, child: &Table, key: &ForeignKey, parent: Partition) -> Partitions {
    let regions = child.region_column().zip(schema.table(key.parent).and_then(|it| it.region_column()));
    if key.columns.iter().zip(&key.parent_columns).any(|(from, to)| regions == Some((*from, *to))) {
        parent.into()
    } else {
        within(schema, child.partitions, parent)
    }
}

/// Answers a task with the position of the first key that has a child. The coordinator has locked the keys.
pub(super) fn find_children_in(
    cx: &mut Context,
    partition: Partition,
    constraint: Oid,
    keys: &[Vec<Value>],
) -> Result<Option<usize>> {
    let link = Link::open(cx, constraint)?.ok_or_else(|| Error::internal("a locked foreign key is missing"))?;
    for (at, key) in keys.iter().enumerate() {
        if key.len() != link.key.columns.len() {
            return Err(Error::internal("a task's key does not fit its constraint"));
        }
        let mut reader = link.children(cx, partition.into(), key)?;
        if link.next_child(cx, &mut reader, key)?.is_some() {
            return Ok(Some(at));
        }
    }
    Ok(None)
}

impl Removal {
    pub fn action(&self, key: &ForeignKey) -> Action {
        match (self.kept_in, &self.new) {
            (Some(_), _) => Action::Check,
            (None, Some(_)) => key.on_update,
            (None, None) => key.on_delete,
        }
    }

    /// The partitions whose children lose their parent.
    fn partitions(&self, link: &Link) -> Partitions {
        let all = child_partitions(&link.schema, &link.child, &link.key, self.from);
        self.kept_in.map_or(all, |to| all - within(&link.schema, all, to))
    }
}

impl Unseen {
    /// Asks the primaries of those partitions.
    pub fn require_none(self, cx: &mut Context) -> Result<()> {
        for ((constraint, partition, obstacle), keys) in self.0 {
            for keys in keys.chunks(TASK_KEYS_MAX) {
                if let Some(at) = task::find_children(cx, partition, constraint, keys)? {
                    let found = Link::open(cx, constraint)?.zip(keys.get(at));
                    let (link, key) = found.ok_or_else(|| Error::internal("a task has found an unknown key"))?;
                    return Err(link.refusal(cx, key, partition, obstacle));
                }
            }
        }
        Ok(())
    }
}

impl Links {
    /// Locks a removed key wherever it may have children. None if the constraint was dropped.
    pub fn open_removal(&mut self, cx: &mut Context, constraint: Oid, removal: &Removal) -> Result<Option<&Link>> {
        let only_checks = |action| matches!(action, Action::Check | Action::Restrict);
        let mode = |key: &ForeignKey| match only_checks(key.on_update) && only_checks(key.on_delete) {
            true => LockMode::RowShare,
            false => LockMode::RowExclusive,
        };
        let Some(link) = self.open(cx, constraint, mode, |link| removal.partitions(link))? else { return Ok(None) };
        for partition in (removal.partitions(link) - removal.from).iter() {
            let leaf = if link.parent.is_partitioned() { link.to_leaf(cx, partition, &removal.old)? } else { None };
            let link = leaf.as_ref().unwrap_or(link);
            let name = LockName::key(link.index.in_partition(partition), &link.parent_key(&removal.old));
            cx.txn.lock(name, LockMode::Exclusive, LockWait::Wait)?;
        }
        Ok(Some(link))
    }
}

impl Link {
    /// Applies the action for a removed key. Its consequences join `queue`.
    pub fn act(&self, cx: &mut Context, removal: &Removal, queue: &mut Queue, unseen: &mut Unseen) -> Result<()> {
        let (old, new, action) = (&removal.old[..], removal.new.as_deref(), removal.action(&self.key));
        let mut partitions = removal.partitions(self);
        access::note(cx, &self.child, partitions, Use::Read);
        let visible = readable(cx, partitions)?;
        let mut ask_later = |partitions: Partitions, obstacle| {
            for partition in (partitions - visible).iter() {
                unseen.0.entry((self.oid, partition, obstacle)).or_default().push(old.to_vec());
            }
        };
        if !matches!(action, Action::Check | Action::Restrict) {
            // The change may move a row to another partition of the table that has declared the key.
            let table = self.schema.declaring(&self.child, self.oid);
            let (mut writer, order) =
                (Writer::in_schema(cx, self.schema.clone(), table)?, ColumnOrder::new(&self.child, table));
            (writer.queue, writer.erases) = (std::mem::take(queue), removal.erases);
            let deletes = action == Action::Cascade && new.is_none();
            let mode = if deletes { LockMode::FOR_UPDATE } else { LockMode::FOR_NO_KEY_UPDATE };
            let assigned = self.key.columns.iter().map(|id| table.position_of(&self.child, *id));
            writer.begin(cx, if deletes { Event::Delete } else { Event::Update }, assigned)?;
            self.for_each_child(cx, visible, old, mode, &mut |cx, id, row| {
                let changed = (!deletes).then(|| self.changed_child(cx, action, new, row)).transpose()?;
                let (row, mut changed) = (&*order.convert(row), changed.map(|it| order.convert(&it).into_owned()));
                let before = (!self.child.triggers.is_empty()).then(|| cx.txn.refreshed(&cx.snapshot));
                if !writer.before_row(cx, Some(row), changed.as_deref_mut())? {
                    return Ok(());
                }
                before.iter().try_for_each(|before| row_lock::require_unchanged(cx, before, &self.child, id))?;
                match changed {
                    Some(mut changed) => writer.update(cx, id, row, &mut changed).map(drop),
                    None => writer.delete(cx, id, row),
                }
            })?;
            *queue = writer.queue;
            ask_later(std::mem::replace(&mut partitions, visible), Obstacle::Cascade);
        }
        let successor = match action {
            Action::Cascade | Action::SetNull => return Ok(()),
            Action::Check | Action::SetDefault => self.locate_parent(cx, removal.from, old)?,
            Action::Restrict => None,
        };
        let orphaned = successor.map_or(partitions, |parent| partitions - within(&self.schema, partitions, parent));
        let obstacle = successor.map_or(Obstacle::Removed, Obstacle::MovedTo);
        ask_later(orphaned, obstacle);
        self.for_each_child(cx, orphaned & visible, old, LockMode::FOR_KEY_SHARE, &mut |cx, id, _| {
            Err(self.refusal(cx, old, Partition::of_row(id), obstacle))
        })
    }

    fn changed_child(
        &self,
        cx: &mut Context,
        action: Action,
        new: Option<&[Value]>,
        row: &[Value],
    ) -> Result<Vec<Value>> {
        // A partition's own defaults do not count for a constraint of its parent.
        let declaring = self.schema.declaring(&self.child, self.oid);
        let (rules, mut row) = (rules(cx, declaring)?, row.to_vec());
        for (at, id) in self.key.columns.iter().enumerate() {
            let (position, column) = (self.child.position(*id), self.child.column(*id));
            row[position] = match (action, new, &rules.defaults[declaring.position_of(&self.child, *id)]) {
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

    /// A reader for `next_child`.
    fn children(&self, cx: &Context, partitions: Partitions, parent: &[Value]) -> Result<Reader> {
        let (table, columns) = (&self.child, &self.key.columns);
        let needed: Vec<_> = table.columns.iter().map(|column| columns.contains(&column.id)).collect();
        let (mut reader, snapshot) = (Reader::new(table, &needed), cx.txn.current_in(partitions)?);
        reader.within(partitions);
        let lookups =
            table.indexes.iter().filter(|index| index.predicate.is_none() && index.is_ordered()).map(|index| {
                let is_usable = |(at, key): &(usize, &IndexKey)| {
                    self.casts[*at].is_none() && key.order.for_equality() == self.collation(*at)
                };
                let usable = leading_keys(index, columns).zip(&index.keys).take_while(is_usable).map(|(at, _)| at);
                (index, usable.map(|at| parent[at].clone()).collect::<Vec<_>>())
            });
        match lookups.max_by_key(|(_, equal)| equal.len()) {
            Some((index, equal)) if !equal.is_empty() => reader.lookup(&snapshot, index, &equal),
            _ => reader.scan(&snapshot),
        }
        Ok(reader)
    }

    fn next_child(&self, cx: &Context, reader: &mut Reader, parent: &[Value]) -> Result<Option<RowId>> {
        let mut row = vec![Value::Null; self.child.columns.len()];
        while let Some(id) = reader.next(cx.txn, &mut row)? {
            cx.check_interrupts()?;
            if self.refers_to(cx, &row, parent)? {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// Locks and visits the latest version of each row that refers to a parent key.
    fn for_each_child(
        &self,
        cx: &mut Context,
        partitions: Partitions,
        parent: &[Value],
        mode: LockMode,
        visit: &mut impl FnMut(&mut Context, RowId, &[Value]) -> Result<()>,
    ) -> Result<()> {
        let (table, mut reader) = (&self.child, self.children(cx, partitions, parent)?);
        while let Some(id) = self.next_child(cx, &mut reader, parent)? {
            let storage = row_storage(table, id);
            row_lock::acquire(cx.txn, &self.schema, table, id, mode, LockWait::Wait)?;
            if mode != LockMode::FOR_KEY_SHARE
                && cx.txn.isolation() != Isolation::ReadCommitted
                && !cx.txn.is_new(storage)
            {
                // These fail if the snapshot shows another version of the table or the row.
                cx.txn.has_changed(&cx.snapshot, StorageId::SCHEMA, &table.oid.to_be_bytes())?;
                cx.txn.has_changed(&cx.snapshot, storage, &id.to_be_bytes())?;
            }
            if let Some(row) = fetch(cx.txn, &Snapshot::latest(), table, id)?
                && self.refers_to(cx, &row, parent)?
            {
                visit(cx, id, &row)?;
            }
        }
        Ok(())
    }

    fn refusal(&self, cx: &Context, values: &[Value], child: Partition, obstacle: Obstacle) -> Error {
        match obstacle {
            Obstacle::Removed => self.still_referenced(cx, values),
            Obstacle::MovedTo(parent) => self.misplaced(parent),
            Obstacle::Cascade => {
                let (name, table, rule) = (&self.name, &self.child.name, restriction(&self.schema, child));
                error!(INSUFFICIENT_PRIVILEGE, "foreign key \"{name}\" cannot change table \"{table}\" here: {rule}")
                    .with_constraint(name)
                    .with_hint("Connect to one of those regions, and change or delete the referencing rows first.")
            }
        }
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
