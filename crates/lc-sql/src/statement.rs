//! A query or a change of rows, from its syntax tree to its results.
//!
//! A [`Plan`] is made once and shared. An [`Execution`] runs it with the values of its parameters.

mod describe;
mod execution;
mod explain;
mod route;

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use lc_sql_syntax::ast::{AsOf, Query, Statement};
use lc_sql_types::{Error, Result, Type};

pub(crate) use execution::Execution;
use explain::Explain;
pub(crate) use route::{Route, freshness_of};

use crate::access::Privileges;
use crate::bind::{Binder, Dependencies, Output};
use crate::context::Context;
use crate::plan::node::{Subplan, Usage};
use crate::plan::{Derivation, Program};
use crate::schema::{Oid, Schema};
use crate::table::{Attempt, must_invalidate, rules};

/// The description of a column of a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultColumn {
    /// The name that the client sees.
    pub name: String,
    /// The type of the values.
    pub ty: Type,
    /// PostgreSQL's type modifier, or -1.
    pub typmod: i32,
    /// The oid of the table or view whose column this one repeats, or 0.
    pub table: u32,
    /// The number of that column, or 0.
    pub attribute: i16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Select,
    Insert,
    Update,
    Delete,
    Explain,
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
    /// It calls a function with side effects.
    calls_volatile: bool,
    program: Program,
    explain: Option<Explain>,
    schema: Weak<Schema>,
    /// The tables in which an execution changes or locks rows.
    locked_tables: BTreeSet<Oid>,
    /// The statement, if an execution can take another snapshot and find another schema there.
    source: Option<Statement>,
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
    for table in tables.iter().filter_map(|oid| schema.table(*oid)).filter(|_| schema.regions().is_some()) {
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
        let (explain, subject) = match statement {
            Statement::Explain { options, statement } => (Some(Explain::new(options)?), &**statement),
            _ => (None, statement),
        };
        let command = match statement {
            Statement::Insert(_) => Command::Insert,
            Statement::Update(_) => Command::Update,
            Statement::Delete(_) => Command::Delete,
            Statement::Explain { .. } => Command::Explain,
            _ => Command::Select,
        };
        cx.session.attempt = Attempt::default();
        let mut binder = Binder::new(cx, declared, more_parameters);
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
        Ok(Arc::new(Plan {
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
            program: Program::plan(cx, main, subplans, slots)?,
            explain,
            schema: Arc::downgrade(&cx.schema),
            source: takes_snapshot.then(|| statement.clone()),
            locked_tables,
        }))
    }

    /// The plan of a query without parameters.
    pub fn of_query(cx: &mut Context, query: &Query) -> Result<Arc<Plan>> {
        Plan::prepare(cx, &Statement::Query(Box::new(query.clone())), &[], false)
    }

    /// False if the schema has changed, or the size of a table has changed so much that another plan may be better.
    pub fn is_current(&self, cx: &mut Context) -> Result<bool> {
        cx.session.attempt = Attempt::default();
        Ok(self.is_for(&cx.schema) && self.program.fits(cx)?)
    }

    /// False for `EXPLAIN` without `ANALYZE`.
    fn runs(&self) -> bool {
        self.explain.as_ref().is_none_or(|explain| explain.analyze)
    }

    fn is_for(&self, schema: &Arc<Schema>) -> bool {
        self.schema.as_ptr() == Arc::as_ptr(schema)
    }
}
