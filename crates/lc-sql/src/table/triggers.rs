//! When triggers fire. A writer fires those before a change at once, and queues those after it with its checks.

use std::rc::Rc;
use std::sync::Arc;

use lc_sql_syntax::ast::{Event, Timing, TriggerMode};
use lc_sql_txn::{Partition, Partitions};
use lc_sql_types::{Result, Value, identical};

use super::{Writer, locked_schema, rules};
use crate::context::Context;
use crate::schema::{ColumnId, Object, Oid, SUPPRESS_REDUNDANT_UPDATES, Table, Trigger};
use crate::state::{Check, CheckKind, RowEvent, StatementEvent};
use crate::stored::{Firing, Interpreter};

fn event_of<T, U>(old: &Option<T>, new: &Option<U>) -> Event {
    match (old, new) {
        (None, _) => Event::Insert,
        (_, None) => Event::Delete,
        _ => Event::Update,
    }
}

/// A trigger's `OLD` and `NEW` lack these columns, so they are equal even if the row moves to another region.
fn changes_hidden_column(table: &Table, old: Option<&[Value]>, new: Option<&[Value]>) -> bool {
    let pairs = old.into_iter().flatten().zip(new.into_iter().flatten());
    pairs.zip(&table.columns).any(|((old, new), column)| column.hidden && !identical(old, new))
}

impl Trigger {
    fn applies(
        &self,
        cx: &Context,
        (timing, event, for_each_row): (Timing, Event, bool),
        assigned: &[ColumnId],
    ) -> bool {
        let own_mode = if cx.session.settings.is_replica { TriggerMode::Replica } else { TriggerMode::Origin };
        (self.timing, self.for_each_row) == (timing, for_each_row)
            && self.events.contains(&event)
            && (self.mode == own_mode || self.mode == TriggerMode::Always)
            && (event != Event::Update
                || self.columns.is_empty()
                || self.columns.iter().any(|it| assigned.contains(it)))
    }
}

impl Writer {
    /// Announces a kind of change, and fires its `BEFORE` triggers for the statement unless that has happened.
    pub fn begin(&mut self, cx: &mut Context, event: Event, assigned: impl Iterator<Item = usize>) -> Result<()> {
        if cx.session.code.is_running() && event != Event::Insert {
            cx.session.code.count_change(self.schema.root_of(self.table.oid));
        }
        if self.table.triggers.is_empty() && !self.table.is_partitioned() {
            return Ok(());
        } else if event == Event::Update {
            self.assigned = assigned.map(|at| self.table.columns[at].id).collect();
            let follows = |it: &&crate::schema::Column| {
                it.expression()
                    .is_some_and(|from| it.is_generated() && from.columns.iter().any(|id| self.assigned.contains(id)))
            };
            self.assigned.extend(Vec::from_iter(self.table.columns.iter().filter(follows).map(|it| it.id)));
        }
        if let Some(known) = statement_event(cx, self.table.oid, event) {
            let mut all = known.assigned.borrow_mut();
            let added = Vec::from_iter(self.assigned.iter().filter(|id| !all.contains(id)));
            all.extend(added);
            return Ok(());
        }
        let (table, assigned, (rows, partitions)) =
            (self.table.clone(), self.assigned.clone().into(), Default::default());
        let event = Rc::new(StatementEvent { table, event, assigned, rows, partitions });
        cx.session.attempt.events.push(event.clone());
        event.fire(cx, Timing::Before)
    }

    /// Fires the `BEFORE` or `INSTEAD OF` triggers of a row. They can change the new row. False if one has skipped it.
    #[inline]
    pub fn before_row(&mut self, cx: &mut Context, old: Option<&[Value]>, new: Option<&mut [Value]>) -> Result<bool> {
        match self.routing() {
            Some(router) => self.before_routed_row(cx, &router, old, new),
            None if self.table.triggers.is_empty() => Ok(true),
            None => self.fire_before_row(cx, old, new),
        }
    }

    fn fire_before_row(&self, cx: &mut Context, old: Option<&[Value]>, mut new: Option<&mut [Value]>) -> Result<bool> {
        let (table, event) = (&*self.table, event_of(&old, &new));
        let timing = if table.partitions.is_empty() { Timing::InsteadOf } else { Timing::Before };
        for (at, trigger) in table.triggers.iter().enumerate() {
            if !trigger.applies(cx, (timing, event, true), &self.assigned)
                || !self.meets_condition(cx, at, old, new.as_deref())?
                || trigger.function == SUPPRESS_REDUNDANT_UPDATES && changes_hidden_column(table, old, new.as_deref())
            {
                continue;
            }
            let stored = old.into_iter().chain(new.as_deref()).filter(|_| timing == Timing::Before);
            let own: Partitions = stored.filter_map(|row| table.partition_of_row(row).ok()).collect();
            // The row is not stored yet, so it may have the values of any row that the statement has read.
            let partitions = own | cx.session.reads.rows().besides(self.target.filter(|_| timing == Timing::Before));
            let firing = Firing { table, trigger, event, old, new: new.as_deref(), partitions, statement: None };
            let Value::Record(returned) = cx.fire(&firing)? else { return Ok(false) };
            let places = new.iter_mut().flat_map(|row| row.iter_mut().zip(&table.columns)).filter(|it| !it.1.hidden);
            places.zip(&returned.values).for_each(|((place, _), value)| place.clone_from(value));
        }
        Ok(true)
    }

    fn meets_condition(
        &self,
        cx: &mut Context,
        at: usize,
        old: Option<&[Value]>,
        new: Option<&[Value]>,
    ) -> Result<bool> {
        let Some(condition) = &self.rules.conditions[at] else { return Ok(true) };
        // A condition reads only the rows that its events have.
        let row = [old.or(new).unwrap_or_default(), new.unwrap_or_default()].concat();
        Ok(condition.eval(cx, &row)? == Value::Bool(true))
    }

    /// Queues the `AFTER` triggers of a row that has been stored, and adds it to the transition tables.
    pub(super) fn after_row(
        &mut self,
        cx: &mut Context,
        partition: Partition,
        old: Option<&[Value]>,
        new: Option<&[Value]>,
    ) -> Result<()> {
        let (event, mut is_kept) = (event_of(&old, &new), [false; 2]);
        for (at, trigger) in self.table.triggers.iter().enumerate() {
            if trigger.events.contains(&event) {
                is_kept = [is_kept[0] || trigger.old_table.is_some(), is_kept[1] || trigger.new_table.is_some()];
            }
            // Each leaf has its own copy of a trigger for rows.
            if !self.table.is_partitioned()
                && trigger.applies(cx, (Timing::After, event, true), &self.assigned)
                && self.meets_condition(cx, at, old, new)?
            {
                let row = RowEvent { old: old.map(<[_]>::to_vec), new: new.map(<[_]>::to_vec), partition };
                self.queue
                    .push(&cx.session.engine, Check { constraint: trigger.oid, kind: CheckKind::Trigger(row) })?;
            }
        }
        for (side, row) in [old, new].into_iter().enumerate().filter(|(side, _)| is_kept[*side]) {
            if let Some((statement, row)) = statement_event(cx, self.table.oid, event).zip(row) {
                *statement.partitions.borrow_mut() |= partition;
                statement.rows[side].borrow_mut().push(&cx.session.engine, row)?;
            }
        }
        Ok(())
    }
}

fn statement_event(cx: &Context, table: Oid, event: Event) -> Option<Rc<StatementEvent>> {
    cx.session.attempt.events.iter().find(|it| (it.table.oid, it.event) == (table, event)).cloned()
}

impl StatementEvent {
    fn fire(self: &Rc<Self>, cx: &mut Context, timing: Timing) -> Result<()> {
        let (table, event, rules) = (&*self.table, self.event, rules(cx, &self.table)?);
        for (trigger, condition) in table.triggers.iter().zip(&rules.conditions) {
            if trigger.applies(cx, (timing, event, false), &self.assigned.borrow())
                && condition.as_ref().map_or(Ok(Value::Bool(true)), |it| it.eval(cx, &[]))? == Value::Bool(true)
            {
                let (partitions, statement) = (*self.partitions.borrow(), Some(self.clone()));
                cx.fire(&Firing { table, trigger, event, old: None, new: None, partitions, statement })?;
            }
        }
        Ok(())
    }
}

/// Does nothing if the trigger has been dropped.
pub(super) fn fire_after_row(
    cx: &mut Context,
    trigger: Oid,
    RowEvent { old, new, partition }: &RowEvent,
) -> Result<()> {
    let (schema, event) = (locked_schema(cx)?, event_of(old, new));
    let Some((Object::Table(table), trigger)) = schema.trigger(trigger) else { return Ok(()) };
    let statement = statement_event(cx, table.oid, event);
    let partitions = statement
        .as_ref()
        .map(|it| *it.partitions.borrow())
        .filter(|_| trigger.old_table.is_some() || trigger.new_table.is_some());
    let (old, new, partitions) = (old.as_deref(), new.as_deref(), partitions.unwrap_or_default() | *partition);
    cx.fire(&Firing { table, trigger, event, old, new, partitions, statement }).map(drop)
}

/// Ends a statement, after the checks and cascades of all its writers.
pub(crate) fn fire_after_statement(cx: &mut Context) -> Result<()> {
    std::mem::take(&mut cx.session.attempt.events).iter().rev().try_for_each(|event| event.fire(cx, Timing::After))
}

/// For a statement without a writer.
pub(crate) fn fire_for_statement(cx: &mut Context, table: &Arc<Table>, timing: Timing, event: Event) -> Result<()> {
    let (assigned, rows, partitions) = Default::default();
    Rc::new(StatementEvent { table: table.clone(), event, assigned, rows, partitions }).fire(cx, timing)
}
