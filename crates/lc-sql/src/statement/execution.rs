//! One run of a plan: its snapshot, its table locks, and its reruns.

mod on_demand;

use std::sync::Arc;

use lc_sql_txn::{Freshness, Isolation, LockMode, LockName, LockWait, Partition, Partitions, Snapshot};
use lc_sql_types::{Result, Value, bail};

use super::{Command, Plan};
use crate::access;
use crate::context::Context;
use crate::exec::{Cursor, Footprint, Machine, Variables};
use crate::rows::Spool;
use crate::schema::{ColumnId, Oid};
use crate::state::Attempt;
use crate::table::{
    batched, local, locked_schema, readable, request_rerun, require_fitting_table, require_readable, rerunnable,
};

/// A query that may need more partitions holds back this much of its result. Then it runs again with all of them.
const HELD_BYTES_MAX: usize = 16 << 20;

/// A query computes each row when it is asked for. A statement that may have to run again completes in `start`,
/// because it could not take rows back from the client.
pub(crate) struct Execution {
    plan: Arc<Plan>,
    snapshot: Snapshot,
    vars: Variables,
    cursor: Cursor,
    row: Vec<Value>,
    /// The rows that `start` has computed, and the number of those returned.
    held: Spool,
    returned: usize,
    is_complete: bool,
    /// Set if rows are locked only as they are fetched.
    on_demand: Option<Start>,
    /// Where the rows are that it has read. A cursor's sort hands them to its functions in later statements.
    read: Partitions,
}

/// What the attempts of a statement hand on to each other.
struct Start {
    plan: Arc<Plan>,
    freshness: Freshness,
    /// The context's snapshot will not do.
    is_stale: bool,
    /// The partitions that earlier attempts have missed.
    missed: Partitions,
    /// All that the scans can need.
    possible: Partitions,
}

impl Plan {
    /// The relations that it names, except those in which it changes or locks rows.
    pub fn only_read(&self) -> impl Iterator<Item = Oid> {
        self.accesses.iter().map(|(oid, _)| *oid).filter(|oid| !self.locked_tables.contains(oid))
    }

    /// What an error calls a statement that changes or locks rows.
    pub fn description(&self) -> &'static str {
        match self.command {
            Command::Insert => "INSERT",
            Command::Update => "UPDATE",
            Command::Delete => "DELETE",
            Command::Merge => "MERGE",
            _ => "a statement that changes or locks rows",
        }
    }
}

impl Execution {
    /// May move the context on to a newer snapshot and schema.
    pub fn start(cx: &mut Context, plan: &Arc<Plan>, mut parameters: Vec<Value>) -> Result<Execution> {
        let read_before = cx.session.reads.rows();
        let mut start = Start::new(cx, plan)?;
        let expected = plan.explain.as_ref().filter(|_| cx.schema.regions().is_some());
        let expected = expected.map(|_| plan.expected_distance(cx, &parameters)).transpose()?;
        let began = plan.explain.as_ref().map(|_| (cx.session.now(), cx.txn.round_trips()));
        let (deferred, notices) = (cx.session.deferred.mark(), cx.session.notice_count());
        loop {
            start.prepare(cx, &parameters)?;
            let mut execution = Execution::new(cx, start.plan.clone(), parameters)?;
            execution.vars.checks_moves = start.freshness == Freshness::Strong
                && plan.locked_tables.is_empty()
                && cx.txn.isolation() == Isolation::ReadCommitted;
            let unread = start.possible - cx.snapshot.partitions();
            cx.txn.begin_attempt();
            let outcome = rerunnable(cx, |cx| execution.in_use(cx, |it, cx| it.run_ahead(cx, unread)));
            cx.txn.end_attempt(!matches!(outcome, Ok(None)));
            if outcome?.is_some() {
                if let Some((explain, began)) = plan.explain.as_ref().zip(began) {
                    let (plan, cursor, rows, m) = &mut execution.parts(cx);
                    let lines = explain.lines(&plan.program, cursor, m, began, expected)?;
                    lines.into_iter().try_for_each(|line| rows.push(&[line.into()], &[], m))?;
                }
                execution.read = cx.session.reads.rows().all();
                return Ok(execution);
            }
            cx.session.deferred.rollback_to(&deferred);
            cx.session.truncate_notices(notices);
            cx.session.reads.replace_rows(read_before);
            start.undo(cx, &execution.snapshot, unread)?;
            parameters = execution.vars.parameters;
        }
    }

    fn new(cx: &Context, plan: Arc<Plan>, parameters: Vec<Value>) -> Result<Execution> {
        if let Some(error) = &plan.program.failure {
            return Err(error.clone());
        }
        plan.program.storages.iter().try_for_each(|storage| cx.txn.will_read(&cx.snapshot, *storage))?;
        let mut vars = Variables::new(&plan.program, parameters, plan.explain.as_ref().is_some_and(|it| it.timing));
        // Stored code can catch an error that quotes a rejected row.
        vars.exposes_rejected_rows = plan.runs_code || plan.calls_volatile || cx.session.code.is_running();
        let (snapshot, (cursor, row, held, on_demand, read)) = (cx.snapshot.clone(), Default::default());
        Ok(Execution { plan, snapshot, vars, cursor, row, held, returned: 0, is_complete: false, on_demand, read })
    }

    fn parts<'a, 'c>(
        &'a mut self,
        cx: &'a mut Context<'c>,
    ) -> (&'a Plan, &'a mut Cursor, &'a mut Spool, Machine<'a, 'c>) {
        let Execution { plan, snapshot, vars, cursor, held, .. } = self;
        (plan, cursor, held, Machine { cx, snapshot, subplans: &plan.program.subplans, vars, row: &[] })
    }

    /// Lets the stored code that the statement runs see which tables it must not alter.
    #[inline]
    fn in_use<T>(&mut self, cx: &mut Context, work: impl FnOnce(&mut Self, &mut Context) -> T) -> T {
        if !self.plan.runs_code {
            return work(self, cx);
        }
        cx.session.code.plans.push(self.plan.clone());
        let outcome = work(self, cx);
        cx.session.code.plans.pop();
        outcome
    }

    /// Does the work that must precede the first row. The scans may turn out to need the `unread` partitions.
    fn run_ahead(&mut self, cx: &mut Context, unread: Partitions) -> Result<()> {
        if !self.plan.locked_tables.is_empty() || self.plan.columns.is_none() {
            batched(cx, |cx| self.hold_rows(cx, |_| true).and_then(|()| self.parts(cx).3.finish_writes()))?;
            return self.parts(cx).3.check_writes();
        }
        self.is_complete = !self.plan.runs();
        if !unread.is_empty() || self.plan.explain.is_some() {
            self.hold_rows(cx, |held| held.bytes() < HELD_BYTES_MAX)?;
            if !self.is_complete && !readable(cx, unread)?.is_empty() {
                cx.session.attempt.missing |= unread;
                return Err(request_rerun(cx));
            }
        }
        Ok(())
    }

    fn hold_rows(&mut self, cx: &mut Context, wants_more: impl Fn(&Spool) -> bool) -> Result<()> {
        let mut row = Vec::new();
        while wants_more(&self.held) && self.compute(cx, &mut row)? {
            let (plan, _, held, m) = &mut self.parts(cx);
            if plan.columns.is_some() && plan.explain.is_none() {
                held.push(&row, &[], m)?;
            }
        }
        Ok(())
    }

    /// False after the last row.
    #[inline]
    fn compute(&mut self, cx: &mut Context, row: &mut Vec<Value>) -> Result<bool> {
        if !self.is_complete {
            let (plan, cursor, _, m) = &mut self.parts(cx);
            if cursor.next(&plan.program.main.node, m)? {
                return m.eval_into(&plan.program.main.outputs, row).map(|()| true);
            }
        }
        self.is_complete = true;
        Ok(false)
    }

    pub fn next(&mut self, cx: &mut Context) -> Result<Option<&[Value]>> {
        if self.on_demand.is_some() && self.returned == self.held.len() {
            self.lock_ahead(cx, usize::MAX)?;
        }
        if self.returned < self.held.len() {
            self.returned += 1;
            return self.held.get(self.returned - 1).map(Some);
        }
        let mut row = std::mem::take(&mut self.row);
        if !cx.session.code.is_running() {
            cx.session.reads.add_rows(self.read, None);
        }
        let is_found = self.in_use(cx, |it, cx| it.compute(cx, &mut row))?;
        self.read = cx.session.reads.rows().all();
        self.row = row;
        Ok(is_found.then_some(&self.row))
    }

    /// The rows that the statement has changed, or that the query has computed so far.
    pub fn count(&self) -> u64 {
        self.cursor.rows
    }
}

impl Start {
    fn new(cx: &mut Context, plan: &Arc<Plan>) -> Result<Start> {
        plan.locked_tables.iter().try_for_each(|table| cx.check_read_write(plan.description(), *table))?;
        let (freshness, is_stale, none) = (plan.freshness(cx)?, plan.as_of.is_some(), Partitions::NONE);
        Ok(Start { plan: plan.clone(), freshness, is_stale, missed: none, possible: none })
    }

    /// Takes back an attempt that began at this snapshot, and notes what the next one needs.
    fn undo(&mut self, cx: &mut Context, before: &Snapshot, unread: Partitions) -> Result<()> {
        cx.txn.undo_statement(before)?;
        // The second miss is the last one.
        let missing = cx.session.attempt.missing;
        self.missed |= if self.missed.is_empty() || missing.is_empty() { missing } else { missing | unread };
        self.is_stale = true;
        cx.check_interrupts()
    }

    /// Locks the tables against DDL, takes a snapshot, and makes the plan fit the snapshot's schema.
    fn prepare(&mut self, cx: &mut Context, parameters: &[Value]) -> Result<()> {
        let mut is_replanned = false;
        loop {
            cx.session.attempt = Attempt::default();
            let plan = self.plan.clone();
            for &(oid, privilege) in &plan.accesses {
                let columns = plan.column_accesses.range((oid, privilege, 0)..=(oid, privilege, ColumnId::MAX));
                access::require_columns(cx, oid, privilege, columns.map(|(.., column)| *column))?;
            }
            if !plan.has_current_policies(cx) {
                bail!(FEATURE_NOT_SUPPORTED, "the role has changed since this statement was bound to its parameters");
            }
            plan.view_accesses.iter().try_for_each(|&(view, oid, any)| access::require_for_view(cx, view, oid, any))?;
            let Some(source) = plan.source.as_ref().filter(|_| plan.runs()) else { return Ok(()) };
            let partitions = self.lock_tables(cx, parameters)?;
            let latest = (!plan.locked_tables.is_empty()).then(|| locked_schema(cx)).transpose()?;
            if self.is_stale || latest.as_ref().is_some_and(|latest| !plan.is_for(latest)) {
                let before = std::mem::replace(&mut cx.snapshot, cx.txn.snapshot_in(partitions, self.freshness)?);
                // An old version of the schema is not cached, so loading it again would outdate the plan again.
                if !is_replanned || cx.txn.schema_version(&before)? != cx.txn.schema_version(&cx.snapshot)? {
                    cx.schema = cx.session.schemas.load(cx.txn, &cx.snapshot)?;
                }
            }
            if plan.is_for(&cx.schema) {
                if let Some(latest) = latest.filter(|_| cx.txn.isolation() != Isolation::ReadCommitted) {
                    plan.locked_tables.iter().try_for_each(|oid| require_fitting_table(&cx.schema, &latest, *oid))?;
                    cx.schema = latest;
                }
                return Ok(());
            }
            cx.check_interrupts()?;
            (self.plan, is_replanned) =
                (Plan::prepare_with(cx, source, &plan.parameters, false, plan.names.clone())?, true);
            if !self.plan.columns.iter().flatten().map(|it| it.ty).eq(plan.columns.iter().flatten().map(|it| it.ty)) {
                bail!(FEATURE_NOT_SUPPORTED, "cached plan must not change result type");
            }
        }
    }

    /// Returns the partitions for the snapshot. The locks of other primaries are left to the statement's batch.
    fn lock_tables(&mut self, cx: &mut Context, parameters: &[Value]) -> Result<Partitions> {
        let plan = self.plan.clone();
        if cx.schema.regions().is_none() {
            plan.locked_tables.iter().try_for_each(|table| self.lock_table(cx, *table, Partition::MAIN))?;
            return Ok(Partitions::MAIN);
        }
        let footprint = Footprint::of(cx, &plan.program, parameters, false)?;
        footprint.certain.iter().try_for_each(|(table, partitions)| require_readable(cx, table, *partitions))?;
        for (table, partitions) in &footprint.locked {
            local(cx, *partitions)?.iter().try_for_each(|partition| self.lock_table(cx, *table, partition))?;
        }
        (self.possible, self.is_stale) = (footprint.possible, true);
        // A query must not repeat its side effects.
        let runs_once = plan.calls_volatile && plan.locked_tables.is_empty();
        let read = self.missed | if runs_once { footprint.possible } else { footprint.first };
        readable(cx, if cx.txn.isolation() == Isolation::ReadCommitted { read } else { read | footprint.all_locked() })
    }

    fn lock_table(&mut self, cx: &Context, table: Oid, partition: Partition) -> Result<()> {
        let is_written = self.plan.writes.contains(&table)
            || cx.schema.with_ancestors(table).any(|it| self.plan.writes.contains(&it.oid));
        let mode = if is_written { LockMode::RowExclusive } else { LockMode::RowShare };
        let lock = |wait| cx.txn.lock_in(partition, LockName::Object(table), mode, wait);
        if !lock(LockWait::NoWait)? {
            // The statement must see what the holder of the lock commits.
            self.is_stale |= lock(LockWait::Wait)?;
        }
        Ok(())
    }
}
