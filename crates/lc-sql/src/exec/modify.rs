//! Locks and changes rows.

use lc_sql_syntax::ast::LockWait;
use lc_sql_txn::{Format, LockMode, Partition};
use lc_sql_types::{Result, Value};

use super::{Inputs, Machine};
use crate::plan::node::{self, Change, Conflict, Modify, Usage};
use crate::plan::{Expr, Slot};
use crate::schema::Table;
use crate::table::{RowId, RowLock, Writer, enter, lock_row, request_rerun, update_mode};

/// Locks the table in a row's partition, and returns the row's id.
fn enter_row(table: &Table, row_id: Slot, mode: LockMode, m: &mut Machine) -> Result<RowId> {
    let id = m.vars.slots[row_id].as_int()? as RowId;
    let partition = Partition::of_row(id);
    if m.cx.schema.regions().is_some() && m.vars.entered.insert((table.oid, partition)) {
        enter(m.cx, &m.cx.schema.clone(), table.oid, partition, mode)?;
    }
    Ok(id)
}

pub(super) fn next_locked(locks: &[node::RowLock], inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
    'rows: while inputs.next(0, m)? {
        let mut ids = Vec::new();
        if let Some(locked) = &m.vars.locked_rows {
            ids = locks.iter().map(|it| Ok(m.vars.slots[it.row_id].as_int()? as RowId)).collect::<Result<_>>()?;
            if locked.kept.contains(&ids) {
                continue;
            }
        }
        for wanted in locks {
            let id = enter_row(&wanted.table, wanted.row_id, LockMode::RowShare, m)?;
            match lock_row(m.cx, m.snapshot, &wanted.table, id, wanted.mode, wanted.wait)? {
                RowLock::Locked => {}
                RowLock::Skipped | RowLock::Written => continue 'rows,
                RowLock::Changed => return Err(request_rerun(m.cx)),
            }
        }
        return m.vars.locked_rows.as_mut().map_or(Ok(()), |locked| locked.add(ids)).map(|()| true);
    }
    Ok(false)
}

#[derive(Default)]
pub(super) struct State {
    /// The position among the execution's writers.
    writer: usize,
    new: Vec<Value>,
}

impl State {
    pub fn next(&mut self, modify: &Modify, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        if inputs.starting {
            let mut writer = Writer::new(m.cx, &modify.table)?;
            (writer.random, writer.erases) = (modify.random.clone(), modify.erases);
            if modify.erases {
                m.cx.txn.require_format(Format::Level15, "ERASE")?;
            }
            let only_inserts = modify.change == Change::Insert
                && modify.conflict.as_ref().is_none_or(|conflict| conflict.values.is_empty());
            if only_inserts && m.subplans.iter().all(|subplan| subplan.usage != Usage::Write) {
                writer.allow_bulk();
            }
            self.writer = m.vars.writers.len();
            m.vars.writers.push(writer);
        }
        let row = modify.first..modify.first + modify.table.columns.len();
        let mut is_stale = false;
        while inputs.next(0, m)? {
            if modify.change == Change::Insert {
                if self.insert(modify, m)? {
                    return Ok(true);
                }
                continue;
            }
            let id = enter_row(&modify.table, row.end, LockMode::RowExclusive, m)?;
            let mode = match modify.change {
                Change::Update if is_stale => LockMode::FOR_NO_KEY_UPDATE,
                Change::Update => {
                    self.compute(modify, &modify.values, m)?;
                    update_mode(&modify.table, &m.vars.slots[row.clone()], &self.new)
                }
                _ => LockMode::FOR_UPDATE,
            };
            match lock_row(m.cx, m.snapshot, &modify.table, id, mode, LockWait::Block)? {
                // The remaining rows are still locked, so that none of them can cause another rerun.
                RowLock::Changed => is_stale = true,
                RowLock::Locked if !is_stale && modify.change == Change::Update => return self.update(modify, id, m),
                RowLock::Locked if !is_stale => {
                    return m.vars.writers[self.writer].delete(m.cx, id, &m.vars.slots[row]).map(|()| true);
                }
                _ => {}
            }
        }
        if is_stale { Err(request_rerun(m.cx)) } else { Ok(false) }
    }

    /// False if a conflict has left the table as it was.
    fn insert(&mut self, modify: &Modify, m: &mut Machine) -> Result<bool> {
        m.eval_into(modify.values.iter().map(|(_, value)| value), &mut self.new)?;
        let (writer, width) = (&mut m.vars.writers[self.writer], self.new.len());
        if let Some(Conflict { arbiters, excluded, values, filter }) = &modify.conflict
            && let Some((id, mut existing)) =
                writer.find_conflict(m.cx, &mut self.new, arbiters, m.snapshot, !values.is_empty())?
        {
            if values.is_empty() {
                return Ok(false);
            }
            m.vars.slots[modify.first..][..width].swap_with_slice(&mut existing);
            m.vars.slots[*excluded..][..width].swap_with_slice(&mut self.new);
            return Ok(m.holds(filter)? && self.compute(modify, values, m).and_then(|()| self.update(modify, id, m))?);
        }
        writer.insert(m.cx, &mut self.new)?;
        m.vars.slots[modify.first..][..width].swap_with_slice(&mut self.new);
        Ok(true)
    }

    /// Computes the new values of the row that is in the table's slots.
    fn compute(&mut self, modify: &Modify, values: &[(usize, Expr)], m: &mut Machine) -> Result<()> {
        m.vars.slots[modify.first..][..modify.table.columns.len()].clone_into(&mut self.new);
        for (position, value) in values {
            self.new[*position] = m.eval(value)?;
        }
        Ok(())
    }

    /// Stores those values.
    fn update(&mut self, modify: &Modify, id: RowId, m: &mut Machine) -> Result<bool> {
        let row = modify.first..modify.first + modify.table.columns.len();
        m.vars.writers[self.writer].update(m.cx, id, &m.vars.slots[row.clone()], &mut self.new)?;
        m.vars.slots[row].swap_with_slice(&mut self.new);
        Ok(true)
    }
}
