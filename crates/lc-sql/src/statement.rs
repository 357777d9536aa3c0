//! A query or a change of rows, from its syntax tree to its results.
//!
//! A [`Plan`] is made once and shared. An [`Execution`] runs it with the values of its parameters.

mod describe;
mod execution;
mod explain;
mod read_locks;
mod route;
mod variants;

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use lc_sql_syntax::ast::{AsOf, Query, Statement};
use lc_sql_types::{Error, Result, Type, Volatility};

pub(crate) use execution::Execution;
use explain::Explain;
pub(crate) use read_locks::lock_for_reading;
pub(crate) use route::{Route, freshness_of};
use variants::Variants;

use crate::access::Privileges;
use crate::bind::{Binder, Output};
use crate::context::Context;
use crate::expr::{Dependencies, Derivation, Expr, Op};
use crate::plan::node::{Step, Subplan, Usage};
use crate::plan::{Hints, Program};
use crate::policy::Choice;
use crate::schema::{ColumnId, Oid, Schema, with_sources};
use crate::state::{Attempt, Names, ResultColumn, RunningPlan};
use crate::table::{must_invalidate, rules};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Select,
    Insert,
    Update,
    Delete,
    Merge,
    Call,
    Do,
    Notify,
    Set,
    Explain,
}

impl Command {
    fn of(statement: &Statement) -> Command {
        match statement {
            Statement::Insert(_) => Command::Insert,
            Statement::Update(_) => Command::Update,
            Statement::Delete(_) => Command::Delete,
            Statement::Merge(_) => Command::Merge,
            Statement::Call(_) => Command::Call,
            Statement::Do(_) => Command::Do,
            Statement::ImportSnapshot(_) => Command::Set,
            Statement::Notify { .. } => Command::Notify,
            Statement::Explain { .. } => Command::Explain,
            _ => Command::Select,
        }
    }
}

pub(crate) struct Plan {
    pub command: Command,
    pub parameters: Vec<Type>,
    /// None if the statement returns no rows.
    pub columns: Option<Vec<ResultColumn>>,
    /// Those of the columns of a query.
    pub collations: Vec<Derivation>,
    pub dependencies: Dependencies,
    /// The tables that the statement changes.
    pub writes: BTreeSet<Oid>,
    /// The statement has `FOR UPDATE` or `FOR SHARE`.
    pub locks: bool,
    pub needs_primary: bool,
    pub needs_main: bool,
    pub as_of: Option<AsOf>,
    accesses: BTreeSet<(Oid, Privileges)>,
    view_accesses: BTreeSet<(Oid, Oid, Privileges)>,
    column_accesses: BTreeSet<(Oid, Privileges, ColumnId)>,
    policies: Vec<Choice>,
    /// It calls a function with side effects.
    calls_volatile: bool,
    /// It calls stored functions, or fires triggers.
    pub runs_code: bool,
    /// In stored code: the variables that it reads, and those that get the outputs of a `CALL`.
    pub variables: BTreeSet<usize>,
    pub outputs: Vec<Option<usize>>,
    names: Option<Arc<Names>>,
    program: Program,
    explain: Option<Explain>,
    schema: Weak<Schema>,
    /// The tables in which an execution changes or locks rows.
    locked_tables: BTreeSet<Oid>,
    /// The statement, if an execution can take another snapshot and find another schema there.
    source: Option<Statement>,
    /// Set if other plans may suit some values of the parameters better.
    variants: Option<Box<Variants>>,
}

impl From<&Output> for ResultColumn {
    fn from(Output { name, expr, origin, .. }: &Output) -> ResultColumn {
        let (table, attribute) = origin.unwrap_or_default();
        ResultColumn { name: name.clone(), ty: expr.ty, typmod: expr.typmod, table, attribute: attribute as i16 }
    }
}

/// Whether writing these tables changes the schema, which only the main primary can do.
fn invalidates_index(cx: &mut Context, tables: &BTreeSet<Oid>) -> Result<bool> {
    let schema = cx.schema.clone();
    for table in tables.iter().filter(|_| schema.regions().is_some()).flat_map(|oid| schema.with_partitions(*oid)) {
        if must_invalidate(table, &*rules(cx, table)?) {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Plan {
    /// Infers the parameter types that are `declared` as unknown. With `more_parameters`, the list can be incomplete.
    pub fn prepare(
        cx: &mut Context,
        statement: &Statement,
        declared: &[Type],
        more_parameters: bool,
    ) -> Result<Arc<Plan>> {
        Plan::prepare_with(cx, statement, declared, more_parameters, None)
    }

    /// Like [`Plan::prepare`]. In stored code, the parameters are variables that have `names`.
    pub fn prepare_with(
        cx: &mut Context,
        statement: &Statement,
        declared: &[Type],
        more_parameters: bool,
        names: Option<Arc<Names>>,
    ) -> Result<Arc<Plan>> {
        let mut plan = Plan::new(cx, statement, (declared, more_parameters), names, &Hints::default())?;
        plan.variants = plan.program.depends_on_values().then(|| Box::new(Variants::new(statement)));
        Ok(Arc::new(plan))
    }

    fn new(
        cx: &mut Context,
        statement: &Statement,
        (declared, more_parameters): (&[Type], bool),
        names: Option<Arc<Names>>,
        hints: &Hints,
    ) -> Result<Plan> {
        let (explain, subject) = match statement {
            Statement::Explain { options, statement } => (Some(Explain::new(options)?), &**statement),
            _ => (None, statement),
        };
        let command = Command::of(statement);
        cx.session.attempt = Attempt::default();
        let mut binder = Binder::new(cx, declared, more_parameters);
        binder.names.clone_from(&names);
        let relation = binder.statement(subject)?;
        binder.check_parameters()?;
        let Binder { parameters, slots, subplans, dependencies, effects, .. } = binder;

        let columns = match &explain {
            Some(explain) => vec![explain.column()],
            None => relation.columns.iter().map(ResultColumn::from).collect(),
        };
        let collations = relation.columns.iter().map(|column| column.expr.collation).collect();
        let outputs = relation.columns.into_iter().map(|column| column.expr).collect();
        let main = Subplan { usage: Usage::Rows, node: relation.node, inputs: vec![], outputs };
        let runs = explain.as_ref().is_none_or(|explain| explain.analyze);
        let locked_tables = if runs { &effects.writes | &effects.locks } else { BTreeSet::new() };
        let (as_of, needs_primary) = (statement.as_of(), effects.calls_primary || !locked_tables.is_empty());
        if as_of.is_some() && needs_primary {
            return Err(Error::unsupported("AS OF SYSTEM TIME in a statement that writes or locks"));
        }
        let needs_main = effects.calls_main || runs && invalidates_index(cx, &effects.writes)?;
        let takes_snapshot = !locked_tables.is_empty() || as_of.is_some() || cx.schema.regions().is_some();
        Ok(Plan {
            command,
            parameters,
            columns: (command == Command::Select || !columns.is_empty()).then_some(columns),
            collations,
            dependencies,
            writes: effects.writes,
            locks: !effects.locks.is_empty(),
            needs_primary,
            needs_main,
            as_of,
            accesses: effects.accesses,
            view_accesses: effects.view_accesses,
            calls_volatile: effects.calls_volatile,
            column_accesses: effects.column_accesses,
            policies: effects.policies,
            runs_code: effects.runs_code,
            variables: effects.variables,
            outputs: effects.outputs,
            names,
            program: Program::plan(cx, main, (subplans, slots), hints, explain.is_some())?,
            explain,
            schema: Arc::downgrade(&cx.schema),
            source: takes_snapshot.then(|| statement.clone()),
            locked_tables,
            variants: None,
        })
    }

    /// The plan of a query without parameters.
    pub fn of_query(cx: &mut Context, query: &Query) -> Result<Arc<Plan>> {
        Plan::prepare(cx, &Statement::Query(Box::new(query.clone())), &[], false)
    }

    /// False if the schema has changed, or a table has changed so much that another plan may be better.
    pub fn is_current(&self, cx: &mut Context) -> Result<bool> {
        cx.session.attempt = Attempt::default();
        Ok(self.is_for(&cx.schema) && self.has_current_policies(cx) && self.program.fits(cx)?)
    }

    fn has_current_policies(&self, cx: &Context) -> bool {
        self.policies.iter().all(|choice| choice.is_current(cx))
    }

    /// The only value of a query that needs no snapshot, and so no execution.
    pub fn as_expression(&self) -> Option<&Expr> {
        let Program { main, subplans, slots: 0, caches: 0, failure: None, .. } = &self.program else { return None };
        let ([value], Step::Unit, true) =
            (&main.outputs[..], &main.node.step, main.node.filter.is_empty() && subplans.is_empty())
        else {
            return None;
        };
        let reads_tables = |part: &Expr| matches!(&part.op, Op::Stored(call) if call.function.effective_volatility() != Volatility::Immutable);
        value.find(&reads_tables).is_none().then_some(value)
    }

    #[inline]
    pub fn only_output(&self) -> Option<&Expr> {
        self.program.main.outputs.first()
    }

    /// False for `EXPLAIN` without `ANALYZE`.
    fn runs(&self) -> bool {
        self.explain.as_ref().is_none_or(|explain| explain.analyze)
    }

    pub fn is_for(&self, schema: &Arc<Schema>) -> bool {
        self.schema.as_ptr() == Arc::as_ptr(schema)
    }
}

impl RunningPlan for Plan {
    fn uses(&self, schema: &Schema, relation: Oid) -> bool {
        self.accesses.iter().any(|(oid, _)| with_sources(schema, *oid).contains(&relation))
    }
}
