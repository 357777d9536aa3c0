//! One run of a plan, with its table locks and the reruns of READ COMMITTED.

use std::sync::Arc;

use lc_sql_txn::{Freshness, Isolation, LockMode, LockName, LockWait, Snapshot};
use lc_sql_types::{Result, Value, bail};

use super::{Command, Plan};
use crate::context::Context;
use crate::exec::{Cursor, Machine, Rows, Variables};
use crate::table::{lock_table, locked_schema};

/// A plain query computes each row when it is asked for. Any other statement completes in `start`, because a rerun
/// could not take rows back from the client.
pub(crate) struct Execution {
    plan: Arc<Plan>,
    snapshot: Snapshot,
    vars: Variables,
    cursor: Cursor,
    row: Vec<Value>,
    /// The rows of a completed statement, and the number of those returned.
    completed: Option<(Rows, usize)>,
}

impl Execution {
    /// A statement that writes or locks may move the context on to a newer snapshot and schema.
    pub fn start(cx: &mut Context, plan: &Arc<Plan>, mut parameters: Vec<Value>) -> Result<Execution> {
        let (mut plan, mut is_rerun) = (plan.clone(), false);
        loop {
            if !plan.locked_tables.is_empty() {
                cx.session.check_writable(match plan.command {
                    Command::Insert => "INSERT",
                    Command::Update => "UPDATE",
                    Command::Delete => "DELETE",
                    _ => "a statement that changes or locks rows",
                })?;
                plan = lock_tables(cx, plan, is_rerun)?;
            }
            if let Some(error) = &plan.program.failure {
                return Err(error.clone());
            }
            plan.program.storages.iter().try_for_each(|storage| cx.txn.will_read(&cx.snapshot, *storage))?;
            let vars =
                Variables::new(&plan.program, parameters, plan.explain.as_ref().is_some_and(|explain| explain.timing));
            let mut execution = Execution {
                plan,
                snapshot: cx.snapshot.clone(),
                vars,
                cursor: Cursor::default(),
                row: vec![],
                completed: None,
            };
            if execution.plan.locked_tables.is_empty() && execution.plan.explain.is_none() {
                return Ok(execution);
            }
            match execution.complete(cx) {
                Err(_) if execution.vars.must_rerun => cx.txn.undo_statement(&execution.snapshot)?,
                outcome => return outcome.map(|()| execution),
            }
            cx.check_interrupts()?;
            (plan, parameters, is_rerun) = (execution.plan, execution.vars.parameters, true);
        }
    }

    fn complete(&mut self, cx: &mut Context) -> Result<()> {
        let Plan { program, explain, columns, .. } = &*self.plan;
        let started = explain.as_ref().map(|_| cx.session.now()).unwrap_or_default();
        let m =
            &mut Machine { cx, snapshot: &self.snapshot, subplans: &program.subplans, vars: &mut self.vars, row: &[] };
        let (rows, _) = self.completed.insert(Default::default());
        if explain.as_ref().is_none_or(|explain| explain.analyze) {
            while self.cursor.next(&program.main.node, m)? {
                m.eval_into(&program.main.outputs, &mut self.row)?;
                if columns.is_some() && explain.is_none() {
                    rows.push(&self.row, &[], m)?;
                }
            }
            m.finish_writes()?;
        }
        let Some(explain) = explain else { return Ok(()) };
        let lines = explain.lines(&program.main, &self.cursor, m, m.cx.session.now().saturating_sub(started))?;
        lines.into_iter().try_for_each(|line| rows.push(&[line.into()], &[], m))
    }

    pub fn next(&mut self, cx: &mut Context) -> Result<Option<&[Value]>> {
        if let Some((rows, returned)) = &mut self.completed {
            *returned += 1;
            return Ok((*returned <= rows.len()).then(|| rows.get(*returned - 1)));
        }
        let program = &self.plan.program;
        let m =
            &mut Machine { cx, snapshot: &self.snapshot, subplans: &program.subplans, vars: &mut self.vars, row: &[] };
        if !self.cursor.next(&program.main.node, m)? {
            return Ok(None);
        }
        m.eval_into(&program.main.outputs, &mut self.row)?;
        Ok(Some(&self.row))
    }

    /// The rows that the statement has changed, or that the query has computed so far.
    pub fn count(&self) -> u64 {
        self.cursor.rows
    }
}

/// Locks the plan's tables against DDL. Returns a plan for the tables as they are then.
fn lock_tables(cx: &mut Context, mut plan: Arc<Plan>, mut is_stale: bool) -> Result<Arc<Plan>> {
    loop {
        for &table in &plan.locked_tables {
            if !cx.txn.lock(LockName::Object(table), LockMode::Shared, LockWait::NoWait)? {
                // The statement must see what the holder of the lock commits.
                lock_table(cx, table)?;
                is_stale = true;
            }
        }
        let latest = locked_schema(cx)?;
        if is_stale || !plan.is_for(&latest) {
            cx.snapshot = cx.txn.snapshot(Freshness::Strong)?;
            cx.schema = cx.session.schemas.load(cx.txn, &cx.snapshot)?;
        }
        if let Some(source) = plan.source.as_ref().filter(|_| !plan.is_for(&cx.schema)) {
            let old = plan.clone();
            plan = Plan::prepare(cx, source, &old.parameters, false)?;
            if !plan.columns.iter().flatten().map(|it| it.ty).eq(old.columns.iter().flatten().map(|it| it.ty)) {
                bail!(FEATURE_NOT_SUPPORTED, "cached plan must not change result type");
            } else if plan.locked_tables != old.locked_tables {
                continue;
            }
        }
        if cx.txn.isolation() != Isolation::ReadCommitted {
            if plan
                .locked_tables
                .iter()
                .any(|oid| cx.schema.table(*oid).map(Arc::as_ptr) != latest.table(*oid).map(Arc::as_ptr))
            {
                bail!(
                    SERIALIZATION_FAILURE,
                    "could not serialize access due to a concurrent change of the table's definition"
                );
            }
            cx.schema = latest;
        }
        return Ok(plan);
    }
}
