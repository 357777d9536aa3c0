//! A query that locks its rows only as the client fetches them, as PostgreSQL's cursors do.
//!
//! Each fetch is an attempt of its own. If it finds a row changed, the query starts again on a new snapshot, and passes
//! over the rows that the client has got. Nobody else can have changed those, because they are locked.

use std::mem;
use std::sync::Arc;

use lc_sql_types::{Result, Value, bail};

use super::{Execution, Start};
use crate::context::Context;
use crate::exec::LockedRows;
use crate::plan::node::{Node, RowLock, Step};
use crate::schema::Oid;
use crate::state::Attempt;
use crate::statement::Plan;
use crate::table::{batched, rerunnable};

impl Plan {
    /// Whether each row of the result comes straight from the only step that locks rows.
    fn can_lock_on_demand(&self) -> bool {
        let (main, subplans) = (&self.program.main.node, &self.program.subplans);
        if !self.locks || !self.writes.is_empty() || self.explain.is_some() || self.runs_code {
            return false;
        }
        let (mut node, mut has_limit) = (main, false);
        while node.filter.is_empty() {
            match &node.step {
                Step::Map(_) => {}
                Step::Limit(limit) if limit.ties.is_empty() && !has_limit => has_limit = true,
                Step::Lock(locks) => {
                    let is_only = subplans.iter().all(|subplan| subplan.node.lock_steps() == 0);
                    return is_only && has_only_locked_rows(&node.inputs[0], locks);
                }
                _ => break,
            }
            node = &node.inputs[0];
        }
        false
    }
}

/// Whether the ids of the locked rows tell the node's rows apart.
fn has_only_locked_rows(node: &Node, locks: &[RowLock]) -> bool {
    match &node.step {
        Step::Scan(scan) => locks.iter().any(|lock| lock.row_id == scan.row_id()),
        Step::Map(_) | Step::Gate(_) | Step::Sort(_) | Step::Join(_) | Step::Hash(_) => {
            node.inputs.iter().all(|input| has_only_locked_rows(input, locks))
        }
        _ => false,
    }
}

impl Execution {
    /// Like [`Execution::start`], for a client that may not fetch all rows.
    pub fn open(cx: &mut Context, plan: &Arc<Plan>, parameters: Vec<Value>) -> Result<Execution> {
        if !plan.can_lock_on_demand() {
            return Execution::start(cx, plan, parameters);
        }
        let mut start = Start::new(cx, plan)?;
        start.prepare(cx, &parameters)?;
        if !start.plan.can_lock_on_demand() {
            return Execution::start(cx, &start.plan, parameters);
        }
        let mut execution = Execution::new(cx, start.plan.clone(), parameters)?;
        (execution.vars.locked_rows, execution.on_demand) = (Some(LockedRows::new(cx.reserve())), Some(start));
        Ok(execution)
    }

    /// Locks the next rows with one request to each other primary. The caller must then take them all.
    pub fn lock_ahead(&mut self, cx: &mut Context, count: usize) -> Result<()> {
        let Some(mut start) = self.on_demand.take_if(|_| !self.is_complete) else { return Ok(()) };
        cx.session.attempt = Attempt::default();
        let (.., held, m) = &mut self.parts(cx);
        held.clear(m);
        // A rollback to a savepoint may have released the table's locks in other partitions.
        m.vars.entered.clear();
        self.returned = 0;
        loop {
            let (before, unread) = (cx.txn.refreshed(&self.snapshot), start.possible - self.snapshot.partitions());
            cx.txn.begin_attempt();
            let outcome = rerunnable(cx, |cx| batched(cx, |cx| self.hold_rows(cx, |held| held.len() < count)));
            cx.txn.end_attempt(!matches!(outcome, Ok(None)));
            if outcome?.is_some() {
                self.vars.locked_rows.iter_mut().for_each(LockedRows::keep);
                self.on_demand = Some(start);
                return Ok(());
            }
            start.undo(cx, &before, unread)?;
            self.restart(cx, &mut start)?;
        }
    }

    /// The new snapshot shows the same own writes as the first one.
    fn restart(&mut self, cx: &mut Context, start: &mut Start) -> Result<()> {
        let (parameters, mut locked_rows) = (mem::take(&mut self.vars.parameters), self.vars.locked_rows.take());
        let known = cx.schema.clone();
        start.prepare(cx, &parameters)?;
        // The transaction's own DDL has left rows and index entries that the snapshot will not show.
        let has_ddl = cx.txn.schema_version(&cx.snapshot)?.own != cx.txn.schema_version(&self.snapshot)?.own;
        let is_changed = |(oid, _): &(Oid, _)| known.table(*oid) != cx.schema.table(*oid);
        if has_ddl && self.plan.accesses.iter().any(is_changed) || !start.plan.can_lock_on_demand() {
            bail!(
                OBJECT_IN_USE,
                "the cursor cannot continue, because its transaction has altered a table that it reads"
            );
        }
        cx.snapshot = cx.txn.with_writes_of(&cx.snapshot, &self.snapshot);
        locked_rows.iter_mut().for_each(LockedRows::undo);
        *self = Execution::new(cx, start.plan.clone(), parameters)?;
        self.vars.locked_rows = locked_rows;
        Ok(())
    }
}
