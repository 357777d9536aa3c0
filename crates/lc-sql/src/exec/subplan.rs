//! Runs subqueries and CTEs, and keeps each result until its arguments change.

use std::mem;

use lc_sql_types::{Result, Value, bail, identical};
use smallvec::SmallVec;

use super::eval::{has_null, may_equal};
use super::spill::SeenRows;
use super::{Cursor, Machine};
use crate::expr::{Expr, Op, Slot};
use crate::plan::node::Usage;
use crate::rows::Spool;

#[derive(Default)]
pub(crate) struct State {
    pub cursor: Cursor,
    /// The result of a subquery.
    value: Value,
    /// The rows of a CTE so far.
    rows: Spool,
    /// The rows of the previous round of a recursive CTE.
    pub(super) work: Spool,
    members: Option<Box<Members>>,
}

/// The values of a subquery on the right of `IN`.
#[derive(Default)]
struct Members {
    values: SeenRows,
    has_value: bool,
    has_null: bool,
    /// For `(a, b) IN`, the distinct rows without a NULL, and those with one.
    rows: [Spool; 2],
}

impl Machine<'_, '_> {
    /// Passes the arguments. Starts a new run and returns true, unless the current one has the same arguments.
    fn enter(&mut self, id: usize, args: &[Expr], always: bool) -> Result<bool> {
        let mut is_new = always || self.vars.subplans[id].cursor.runs == 0;
        for (slot, arg) in self.subplans[id].inputs.iter().zip(args) {
            let value = self.eval(arg)?;
            is_new = is_new || !identical(&value, &self.vars.slots[*slot]);
            self.vars.slots[*slot] = value;
        }
        if is_new {
            self.vars.subplans[id].cursor.restart();
            self.with_rows(id, Spool::clear);
        }
        Ok(is_new)
    }

    fn with_rows<T>(&mut self, id: usize, change: impl FnOnce(&mut Spool, &mut Self) -> T) -> T {
        let mut rows = mem::take(&mut self.vars.subplans[id].rows);
        let result = change(&mut rows, self);
        self.vars.subplans[id].rows = rows;
        result
    }

    fn pull(&mut self, id: usize) -> Result<bool> {
        let mut cursor = mem::take(&mut self.vars.subplans[id].cursor);
        let found = cursor.next(&self.subplans[id].node, self);
        self.vars.subplans[id].cursor = cursor;
        found
    }

    pub(super) fn subquery(&mut self, id: usize, args: &[Expr], always: bool) -> Result<Value> {
        let subplan = &self.subplans[id];
        // A run for `is_member` leaves no array.
        let is_missing = subplan.usage == Usage::Array && self.vars.subplans[id].value.is_null();
        if self.enter(id, args, always || is_missing)? {
            let mut items = SmallVec::<Value, 1>::new();
            while subplan.usage != Usage::Exists && self.pull(id)? {
                if subplan.usage == Usage::Scalar && !items.is_empty() {
                    bail!(CARDINALITY_VIOLATION, "more than one row returned by a subquery used as an expression");
                }
                let item = self.eval(&subplan.outputs[0])?;
                self.with_rows(id, |rows, m| rows.charge(item.memory_bytes(), m))?;
                items.push(item);
            }
            self.vars.subplans[id].value = match subplan.usage {
                Usage::Exists => Value::Bool(self.pull(id)?),
                Usage::Scalar => items.pop().into(),
                _ => Value::array(items.into_vec()),
            };
        }
        Ok(self.vars.subplans[id].value.clone())
    }

    /// The subquery, if any, from which the list of an [`Op::Member`] or [`Op::RowMember`] is sorted once.
    pub(super) fn listed_subquery<'e>(&self, list: &'e Expr) -> Option<(usize, &'e [Expr])> {
        let sorted =
            list.args.first().filter(|it| matches!((&list.op, &it.op), (Op::Once(_), Op::Sorted | Op::SortedRows)))?;
        let id = sorted.args[0].subplan().filter(|id| self.subplans[*id].usage == Usage::Array)?;
        Some((id, &sorted.args[0].args))
    }

    /// `value IN (subquery)`, where the subquery's arguments never change.
    pub(super) fn is_member(
        &mut self,
        (value, is_row): (Value, bool),
        id: usize,
        args: &[Expr],
    ) -> Result<Option<bool>> {
        let mut members = self.vars.subplans[id].members.take().map_or_else(|| self.members(id, args, is_row), Ok)?;
        let is_partial = is_row && has_null(&value);
        members.values.recent.key.splice(.., [value]);
        let (found, value) = (!is_partial && members.values.find()?.is_some(), &members.values.recent.key[0]);
        let mut is_unknown = members.has_null || value.is_null() && members.has_value;
        for rows in members.rows.iter().skip(usize::from(!is_partial)) {
            for at in 0..rows.len() {
                if found || is_unknown {
                    break;
                }
                self.tick()?;
                is_unknown = rows.with(at, |other| may_equal(value, &other[0]))??;
            }
        }
        self.vars.subplans[id].members = Some(members);
        Ok((found || !is_unknown).then_some(found))
    }

    fn members(&mut self, id: usize, args: &[Expr], are_rows: bool) -> Result<Box<Members>> {
        let mut members = Box::<Members>::default();
        self.enter(id, args, true)?;
        while self.pull(id)? {
            members.values.recent.set_key(&self.subplans[id].outputs, self)?;
            if members.values.recent.key[0].is_null() {
                members.has_null = true;
                continue;
            }
            members.has_value = true;
            if members.values.insert(self)?.1 && are_rows {
                let row = &members.values.recent.key;
                members.rows[usize::from(has_null(&row[0]))].push(row, &[], self)?;
            }
        }
        Ok(members)
    }

    /// Rows are computed when the first reader reaches them, so a limit ends an endless recursion.
    pub(super) fn read_cte(&mut self, id: usize, args: &[Expr], position: usize, slots: &[Slot]) -> Result<bool> {
        if position == 0 {
            self.enter(id, args, false)?;
        }
        if position == self.vars.subplans[id].rows.len() && self.pull(id)? {
            self.assign(slots.iter().zip(&self.subplans[id].outputs))?;
            return self.with_rows(id, |rows, m| rows.push(&[], slots, m)).map(|()| true);
        }
        self.vars.subplans[id].rows.load(position, slots, &mut self.vars.slots)
    }

    /// Completes the CTEs that change rows.
    pub fn finish_writes(&mut self) -> Result<()> {
        for id in (0..self.subplans.len()).rev() {
            while self.subplans[id].usage == Usage::Write && self.pull(id)? {}
        }
        Ok(())
    }

    /// Runs the checks and cascades of all changes.
    pub fn check_writes(&mut self) -> Result<()> {
        mem::take(&mut self.vars.writers).iter_mut().try_for_each(|writer| writer.finish(self.cx))?;
        crate::table::fire_after_statement(self.cx)
    }
}
