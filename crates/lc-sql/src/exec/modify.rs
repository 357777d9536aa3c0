//! Locks and changes rows.

use std::ops::Range;

use lc_sql_syntax::ast::{Event, LockWait};
use lc_sql_txn::{Format, LockMode, Partition};
use lc_sql_types::{Result, Value, bail};

use super::{Inputs, Machine};
use crate::expr::{Expr, Op, Slot};
use crate::plan::node::{self, Change, CheckMoment, Conflict, Modify, Usage};
use crate::schema::{Oid, Table};
use crate::table::{RowId, RowLock, Writer, enter, lock_row, request_rerun, require_unchanged, update_mode};

/// Locks the table in a row's partition, and returns the row's id.
fn enter_row(table: &Table, row_id: Slot, mode: LockMode, m: &mut Machine) -> Result<RowId> {
    let id = m.vars.slots[row_id].as_int()? as RowId;
    let partition = Partition::of_row(id);
    if (m.cx.schema.regions().is_some() || table.partition_of.is_some())
        && m.vars.entered.insert((table.oid, partition))
    {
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
            let table = match &wanted.leaf {
                Some(leaf @ Expr { op: Op::Leaf(router), .. }) => &router.leaves[&(m.eval(leaf)?.as_int()? as Oid)],
                _ => &wanted.table,
            };
            let id = enter_row(table, wanted.row_id, LockMode::RowShare, m)?;
            match lock_row(m.cx, m.snapshot, table, id, wanted.mode, wanted.wait)? {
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
    /// A row has changed since the snapshot. The remaining ones are still locked, so that none causes another rerun.
    is_stale: bool,
    /// The changes that stored code had made to the table when the statement began.
    nested_changes: u64,
    /// They are counted for a whole tree of partitions.
    root: Oid,
}

impl Change {
    fn event(self) -> Option<Event> {
        match self {
            Change::Insert => Some(Event::Insert),
            Change::Update => Some(Event::Update),
            Change::Delete => Some(Event::Delete),
            Change::Merge => None,
        }
    }
}

impl Modify {
    fn row(&self) -> Range<Slot> {
        self.first..self.first + self.table.columns.len()
    }

    fn is_of_view(&self) -> bool {
        self.table.partitions.is_empty()
    }

    #[inline]
    fn check(&self, change: Change, moment: CheckMoment, m: &mut Machine) -> Result<()> {
        for check in self.checks.iter().filter(|check| (check.change, check.moment) == (change, moment)) {
            if !m.holds(&check.condition)? {
                return Err(check.violation.clone());
            }
        }
        Ok(())
    }
}

impl State {
    fn start(&mut self, modify: &Modify, m: &mut Machine) -> Result<()> {
        let mut writer = Writer::new(m.cx, &modify.table)?;
        (writer.erases, writer.is_upsert) = (modify.erases, modify.conflict.is_some());
        let target = m.cx.session.reads.new_target();
        writer.target = Some(target);
        m.vars.targets.push((modify.first, target));
        if modify.table.triggers.is_empty() {
            writer.random = modify.random.clone();
        }
        if modify.erases {
            m.cx.txn.require_format(Format::Level15, "ERASE")?;
        }
        let upsert = modify.conflict.iter().filter(|it| !it.values.is_empty()).map(|it| (Change::Update, &it.values));
        let only_inserts = modify.change == Change::Insert && upsert.clone().next().is_none();
        if only_inserts && m.cx.session.code.plans.is_empty() && m.subplans.iter().all(|it| it.usage != Usage::Write) {
            writer.allow_bulk();
        }
        let merged = modify.clauses.iter().filter_map(|clause| Some((clause.change?, &clause.values)));
        let all = [(modify.change, &modify.values)].into_iter().chain(upsert).chain(merged);
        for event in [Event::Insert, Event::Update, Event::Delete] {
            let mut own = all.clone().filter(|(change, _)| change.event() == Some(event)).peekable();
            if own.peek().is_some() {
                writer.begin(m.cx, event, own.flat_map(|(_, values)| values.iter().map(|(position, _)| *position)))?;
            }
        }
        self.root = modify.table.parent().map_or(modify.table.oid, |parent| m.cx.schema.root_of(parent));
        (self.writer, self.nested_changes) = (m.vars.writers.len(), m.cx.session.code.changes_of(self.root));
        m.vars.writers.push(writer);
        Ok(())
    }

    pub fn next(&mut self, modify: &Modify, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        if inputs.starting {
            self.start(modify, m)?;
        }
        while inputs.next(0, m)? {
            let is_changed = match modify.change {
                Change::Insert => self.insert(modify, &modify.values, m)?,
                Change::Merge => self.merge(modify, m)?,
                change => self.change_found(modify, change, &modify.values, m)?,
            };
            if is_changed {
                if modify.returns_rows && !modify.is_of_view() {
                    self.note_row(m.vars.slots[modify.row().end].as_int()? as RowId, m);
                }
                return Ok(true);
            }
        }
        if self.is_stale { Err(request_rerun(m.cx)) } else { Ok(false) }
    }

    /// Notes a row of the table that no scan has found.
    fn note_row(&self, id: RowId, m: &Machine) {
        m.cx.session.reads.add_rows(Partition::of_row(id), m.vars.writers[self.writer].target);
    }

    fn merge(&mut self, modify: &Modify, m: &mut Machine) -> Result<bool> {
        let is_matched = !m.vars.slots[modify.row().end].is_null();
        for clause in modify.clauses.iter().filter(|clause| clause.is_matched == is_matched) {
            if m.holds(&clause.condition)? {
                return match clause.change {
                    None => Ok(false),
                    Some(Change::Insert) => Ok(!self.is_stale && self.insert(modify, &clause.values, m)?),
                    Some(change) => {
                        modify.check(change, CheckMoment::Found, m)?;
                        self.change_found(modify, change, &clause.values, m)
                    }
                };
            }
        }
        Ok(false)
    }

    /// Updates or deletes the row that is in the table's slots.
    fn change_found(
        &mut self,
        modify: &Modify,
        change: Change,
        values: &[(usize, Expr)],
        m: &mut Machine,
    ) -> Result<bool> {
        let mut id = 0;
        if change == Change::Update && !self.is_stale {
            self.compute(modify, values, m)?;
        }
        if !modify.is_of_view() {
            let leaf = m.vars.writers[self.writer].leaf_of(m.cx, &m.vars.slots[modify.row()])?;
            let table = leaf.as_ref().unwrap_or(&modify.table);
            id = enter_row(table, modify.row().end, LockMode::RowExclusive, m)?;
            let mode = match change {
                Change::Update if self.is_stale => LockMode::FOR_NO_KEY_UPDATE,
                Change::Update => update_mode(&modify.table, &m.vars.slots[modify.row()], &self.new),
                _ => LockMode::FOR_UPDATE,
            };
            match lock_row(m.cx, m.snapshot, table, id, mode, LockWait::Block)? {
                RowLock::Changed => self.is_stale = true,
                RowLock::Written if modify.change == Change::Merge => {
                    bail!(CARDINALITY_VIOLATION, "MERGE command cannot affect row a second time")
                }
                RowLock::Written | RowLock::Skipped => return self.require_unchanged(modify, id, m).map(|()| false),
                RowLock::Locked => {}
            }
        }
        if self.is_stale || change == Change::Update {
            return Ok(!self.is_stale && self.update(modify, id, m)?);
        } else if !m.vars.writers[self.writer].before_row(m.cx, Some(&m.vars.slots[modify.row()]), None)? {
            return Ok(false);
        } else if !modify.is_of_view() {
            self.require_unchanged(modify, id, m)?;
            m.vars.writers[self.writer].delete(m.cx, id, &m.vars.slots[modify.row()])?;
        }
        Ok(true)
    }

    /// A join can find a row twice, and that is no error.
    fn require_unchanged(&self, modify: &Modify, id: RowId, m: &mut Machine) -> Result<()> {
        if m.cx.session.code.changes_of(self.root) == self.nested_changes {
            return Ok(());
        }
        let leaf = m.vars.writers[self.writer].leaf_of(m.cx, &m.vars.slots[modify.row()])?;
        require_unchanged(m.cx, m.snapshot, leaf.as_ref().unwrap_or(&modify.table), id)
    }

    /// False if a trigger or a conflict has left the table as it was.
    fn insert(&mut self, modify: &Modify, values: &[(usize, Expr)], m: &mut Machine) -> Result<bool> {
        m.eval_into(values.iter().map(|(_, value)| value), &mut self.new)?;
        if !m.vars.writers[self.writer].before_row(m.cx, None, Some(&mut self.new))? {
            return Ok(false);
        }
        self.check_proposed(modify, Change::Insert, m)?;
        let (writer, row) = (&mut m.vars.writers[self.writer], modify.row());
        if let Some(Conflict { arbiters, excluded, values, filter }) = &modify.conflict
            && let Some((id, mut existing)) =
                writer.find_conflict(m.cx, &mut self.new, arbiters, m.snapshot, !values.is_empty())?
        {
            if values.is_empty() {
                return Ok(false);
            }
            self.note_row(id, m);
            m.vars.slots[row.clone()].swap_with_slice(&mut existing);
            m.vars.slots[*excluded..][..row.len()].swap_with_slice(&mut self.new);
            (m.vars.slots[row.end], m.vars.slots[modify.updated]) = (Value::Int(id as i64), Value::Int(1));
            // The filter must not see a row that a policy hides.
            modify.check(Change::Update, CheckMoment::Found, m)?;
            return Ok(m.holds(filter)? && self.compute(modify, values, m).and_then(|()| self.update(modify, id, m))?);
        }
        if !modify.is_of_view() {
            m.vars.slots[row.end] = Value::Int(writer.insert(m.cx, &mut self.new)? as i64);
        }
        m.vars.slots[modify.updated] = Value::Int(0);
        m.vars.slots[row].swap_with_slice(&mut self.new);
        modify.check(Change::Insert, CheckMoment::Stored, m).map(|()| true)
    }

    #[inline]
    fn check_proposed(&mut self, modify: &Modify, change: Change, m: &mut Machine) -> Result<()> {
        if !modify.checks.is_empty() {
            m.vars.writers[self.writer].generate(m.cx, &mut self.new)?;
            m.vars.slots[modify.row()].swap_with_slice(&mut self.new);
            modify.check(change, CheckMoment::Proposed, m)?;
            m.vars.slots[modify.row()].swap_with_slice(&mut self.new);
        }
        Ok(())
    }

    /// Computes the new values of the row that is in the table's slots.
    fn compute(&mut self, modify: &Modify, values: &[(usize, Expr)], m: &mut Machine) -> Result<()> {
        m.vars.slots[modify.row()].clone_into(&mut self.new);
        for (position, value) in values {
            self.new[*position] = m.eval(value)?;
        }
        Ok(())
    }

    /// Stores those values, unless a trigger skips the row.
    fn update(&mut self, modify: &Modify, id: RowId, m: &mut Machine) -> Result<bool> {
        if !m.vars.writers[self.writer].before_row(m.cx, Some(&m.vars.slots[modify.row()]), Some(&mut self.new))? {
            return Ok(false);
        }
        self.check_proposed(modify, Change::Update, m)?;
        if !modify.is_of_view() {
            self.require_unchanged(modify, id, m)?;
            let id = m.vars.writers[self.writer].update(m.cx, id, &m.vars.slots[modify.row()], &mut self.new)?;
            m.vars.slots[modify.row().end] = Value::Int(id as i64);
        }
        m.vars.slots[modify.row()].swap_with_slice(&mut self.new);
        modify.check(Change::Update, CheckMoment::Stored, m).map(|()| true)
    }
}
