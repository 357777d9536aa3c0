//! The writer of a partitioned table. It passes each row to the writer of its leaf, and locks a leaf at its first row.

use std::borrow::Cow;
use std::mem;
use std::sync::Arc;

use lc_sql_txn::{LockMode, Partition, Snapshot};
use lc_sql_types::{Error, Result, Value, error};

use super::{Arbiters, Random, RowId, Writer, enter};
use crate::context::Context;
use crate::expr::Router;
use crate::schema::{ColumnId, Oid, Table};

pub(super) struct Leaf {
    writer: Writer,
    order: ColumnOrder,
}

/// Converts rows between two tables of one tree.
pub(super) struct ColumnOrder(Option<Vec<usize>>);

impl ColumnOrder {
    pub fn new(from: &Table, to: &Table) -> ColumnOrder {
        ColumnOrder(to.positions_in(from))
    }

    pub fn convert<'a>(&self, row: &'a [Value]) -> Cow<'a, [Value]> {
        self.0.as_ref().map_or(Cow::Borrowed(row), |positions| positions.iter().map(|at| row[*at].clone()).collect())
    }

    /// Lets `work` read and change a row in the other table's order.
    fn lend<T>(&self, row: &mut [Value], work: impl FnOnce(&mut [Value]) -> T) -> T {
        let Some(positions) = &self.0 else { return work(row) };
        let mut converted = Vec::from_iter(positions.iter().map(|at| mem::take(&mut row[*at])));
        let outcome = work(&mut converted);
        positions.iter().zip(converted).for_each(|(at, value)| row[*at] = value);
        outcome
    }
}

impl Writer {
    /// `None` unless the table is partitioned.
    #[inline]
    pub(super) fn routing(&self) -> Option<Arc<Router>> {
        self.router.as_ref().filter(|_| self.table.is_partitioned()).cloned()
    }

    /// The leaf that stores an existing row of a partitioned table.
    #[inline]
    pub fn leaf_of(&self, cx: &mut Context, row: &[Value]) -> Result<Option<Arc<Table>>> {
        self.routing().map(|router| router.route(cx, row).cloned()).transpose()
    }

    fn open_leaf(&self, cx: &mut Context, table: &Arc<Table>) -> Result<Leaf> {
        let schema = match self.schema.regions() {
            Some(_) => self.schema.clone(),
            None => enter(cx, &self.schema, table.oid, Partition::MAIN, LockMode::RowExclusive)?,
        };
        let mut writer = Writer::unrouted(cx, schema, table)?;
        let own = |ids: &[ColumnId]| Vec::from_iter(ids.iter().map(|id| table.id_of(&self.table, *id)));
        (writer.named, writer.erases, writer.assigned) = (Some(self.table.oid), self.erases, own(&self.assigned));
        writer.target = self.target;
        if table.triggers.is_empty() {
            writer.random = Random { inserted: own(&self.random.inserted), updated: own(&self.random.updated) };
        }
        Ok(Leaf { writer, order: ColumnOrder::new(&self.table, table) })
    }

    /// All leaves share one queue, so that checks and triggers run in the order of the rows.
    fn in_leaf<T>(
        &mut self,
        cx: &mut Context,
        table: &Arc<Table>,
        work: impl FnOnce(&mut Context, &mut Writer, &ColumnOrder) -> Result<T>,
    ) -> Result<T> {
        if !self.leaves.contains_key(&table.oid) {
            let leaf = self.open_leaf(cx, table)?;
            self.leaves.insert(table.oid, leaf);
        }
        let Leaf { writer, order } = self.leaves.get_mut(&table.oid).expect("just opened");
        mem::swap(&mut self.queue, &mut writer.queue);
        let outcome = work(cx, writer, order);
        mem::swap(&mut self.queue, &mut writer.queue);
        outcome
    }

    fn fire_in_leaf(
        &mut self,
        cx: &mut Context,
        leaf: &Arc<Table>,
        old: Option<&[Value]>,
        new: Option<&mut [Value]>,
    ) -> Result<bool> {
        if leaf.triggers.is_empty() {
            return Ok(true);
        }
        self.in_leaf(cx, leaf, |cx, writer, order| {
            let old = old.map(|row| order.convert(row));
            match new {
                Some(new) => order.lend(new, |new| writer.before_row(cx, old.as_deref(), Some(new))),
                None => writer.before_row(cx, old.as_deref(), None),
            }
        })
    }

    /// A row that moves to another leaf also fires the triggers of a deletion and of an insert.
    pub(super) fn before_routed_row(
        &mut self,
        cx: &mut Context,
        router: &Router,
        old: Option<&[Value]>,
        mut new: Option<&mut [Value]>,
    ) -> Result<bool> {
        let from = old.map(|old| router.route(cx, old)).transpose()?;
        if let Some(from) = from
            && !self.fire_in_leaf(cx, from, old, new.as_deref_mut())?
        {
            return Ok(false);
        }
        let Some(new) = new else { return Ok(true) };
        let to = self.destination(cx, router, from.map(|it| it.oid), new)?;
        match from {
            Some(from) if from.oid == to.oid => return Ok(true),
            Some(from) if !self.fire_in_leaf(cx, from, old, None)? => return Ok(false),
            _ if to.triggers.is_empty() => return Ok(true),
            _ => {}
        }
        let is_kept = self.fire_in_leaf(cx, to, None, Some(new))?;
        if !is_kept && from.is_some() {
            return Err(Error::unsupported("a trigger that skips the insert of a row from another partition"));
        } else if is_kept && router.find(cx, new)?.is_none_or(|leaf| leaf.oid != to.oid) {
            return Err(Error::unsupported("moving row to another partition during a BEFORE FOR EACH ROW trigger"));
        }
        Ok(is_kept)
    }

    fn destination<'r>(
        &self,
        cx: &mut Context,
        router: &'r Router,
        from: Option<Oid>,
        new: &[Value],
    ) -> Result<&'r Arc<Table>> {
        if self.is_upsert && from.is_some() && router.find(cx, new)?.map(|leaf| leaf.oid) != from {
            return Err(error!(FEATURE_NOT_SUPPORTED, "invalid ON UPDATE specification")
                .with_detail("The result tuple would appear in a different partition than the original tuple."));
        }
        router.route(cx, new)
    }

    pub(super) fn insert_routed(&mut self, cx: &mut Context, router: &Router, row: &mut [Value]) -> Result<RowId> {
        let leaf = router.route(cx, row)?;
        let id = self.in_leaf(cx, leaf, |cx, writer, order| order.lend(row, |row| writer.insert(cx, row)))?;
        self.after_row(cx, Partition::of_row(id), None, Some(row)).map(|()| id)
    }

    pub(super) fn update_routed(
        &mut self,
        cx: &mut Context,
        router: &Router,
        (id, old): (RowId, &[Value]),
        new: &mut [Value],
    ) -> Result<RowId> {
        let from = router.route(cx, old)?;
        let to = self.destination(cx, router, Some(from.oid), new)?;
        let id = if from.oid == to.oid {
            self.in_leaf(cx, to, |cx, writer, order| {
                order.lend(new, |new| writer.update(cx, id, &order.convert(old), new))
            })?
        } else {
            self.generate(cx, new)?;
            self.in_leaf(cx, from, |cx, writer, order| {
                writer.move_out(cx, id, &order.convert(old), &order.convert(new))
            })?;
            self.in_leaf(cx, to, |cx, writer, order| order.lend(new, |new| writer.insert_as(cx, new, Some(id))))?
        };
        self.after_row(cx, Partition::of_row(id), Some(old), Some(new)).map(|()| id)
    }

    pub(super) fn delete_routed(&mut self, cx: &mut Context, router: &Router, id: RowId, old: &[Value]) -> Result<()> {
        let leaf = router.route(cx, old)?;
        self.in_leaf(cx, leaf, |cx, writer, order| writer.delete(cx, id, &order.convert(old)))?;
        self.after_row(cx, Partition::of_row(id), Some(old), None)
    }

    pub(super) fn find_routed_conflict(
        &mut self,
        cx: &mut Context,
        router: &Router,
        row: &mut [Value],
        (arbiters, snapshot, for_update): (&Arbiters, &Snapshot, bool),
    ) -> Result<Option<(RowId, Vec<Value>)>> {
        let leaf = router.route(cx, row)?;
        let in_leaf = |at: &usize| {
            let own = self.schema.part_in(leaf, (self.table.oid, self.table.indexes[*at].oid));
            leaf.indexes.iter().position(|index| Some(index.oid) == own).ok_or_else(|| {
                error!(INVALID_COLUMN_REFERENCE, "partition \"{}\" has no index for ON CONFLICT", leaf.name)
            })
        };
        let arbiters = match arbiters {
            Arbiters::All => Arbiters::All,
            Arbiters::Named(named) => Arbiters::Named(named.iter().map(in_leaf).collect::<Result<_>>()?),
        };
        let found = self.in_leaf(cx, leaf, |cx, writer, order| {
            order.lend(row, |row| writer.find_conflict(cx, row, &arbiters, snapshot, for_update))
        })?;
        let back = |row: Vec<Value>| {
            if for_update { ColumnOrder::new(leaf, &self.table).convert(&row).into_owned() } else { row }
        };
        Ok(found.map(|(id, row)| (id, back(row))))
    }
}
