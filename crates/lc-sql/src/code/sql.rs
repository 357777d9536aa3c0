//! The SQL inside stored code: its plans, its snapshots, and its rows.

use std::rc::Rc;
use std::sync::Arc;

use lc_sql_syntax::ast::plpgsql::{Scope, Source, Sql, Target};
use lc_sql_syntax::ast::{Ddl, Statement};
use lc_sql_txn::Snapshot;
use lc_sql_types::{Call, Error, Fields, Result, Type, Value, Volatility, bail};

use super::compiled::Site;
use super::frame::{Frame, Typed, convert, fields_of};
use super::nested;
use crate::exec::Machine;
use crate::expr::{Expr, Op};
use crate::schema::{Declared, clip};
use crate::state::{Attempt, Names, StoredRows, Variable};
use crate::statement::{Command, Execution, Plan};

/// The most of a statement that the context of an error shows.
const SHOWN_BYTES_MAX: usize = 2000;

/// Receives the rows of a statement, until it returns false.
pub(super) type Sink<'s, 'a, 'c> = &'s mut dyn FnMut(&mut Frame<'a, 'c>, &Fields, &[Value]) -> Result<bool>;

/// What a statement has done.
#[derive(Default)]
pub(super) struct Done {
    /// `None` for a statement without a plan.
    pub plan: Option<Arc<Plan>>,
    pub fields: Option<Fields>,
    pub count: u64,
}

/// The rows of a statement that has ended.
#[derive(Default)]
pub(super) struct Collected {
    pub done: Done,
    pub rows: StoredRows,
}

fn in_statement(mut error: Error, kind: &str, text: &str) -> Error {
    error.position = None;
    error.called_from(format_args!("SQL {kind} \"{}\"", clip(text, SHOWN_BYTES_MAX)))
}

/// Whether the literals of a statement can become part of the schema, or of the users.
fn stores_its_text(statement: &Statement) -> bool {
    let Statement::Ddl(ddl) = statement else { return matches!(statement, Statement::Access(_)) };
    match &**ddl {
        Ddl::Drop { .. } | Ddl::Truncate { .. } | Ddl::Refresh { .. } | Ddl::Reindex { .. } => false,
        Ddl::CreateTableAs(create) => create.is_view,
        _ => true,
    }
}

impl<'a, 'c> Frame<'a, 'c> {
    fn is_volatile(&self) -> bool {
        self.call.function.effective_volatility() == Volatility::Volatile
    }

    /// The names that a statement sees, and the present types of all variables.
    fn names(&self, scope: Option<Scope>) -> (Arc<Names>, Vec<Type>) {
        let (code, mut names) =
            (&self.compiled.code, Names { conflict: self.compiled.code.conflict, ..Names::default() });
        if let Some(firing) = self.firing {
            let tables = [&firing.trigger.old_table, &firing.trigger.new_table].map(Clone::clone);
            names.transitions = (tables, firing.table.columns.clone());
            names.table_oids = firing.table_oids().into();
        }
        let Some(scope) = scope else { return (Arc::new(names), Vec::new()) };
        names.variables = code
            .visible(scope)
            .map(|it| Variable { label: it.label.clone(), name: it.name.clone(), slot: it.variable })
            .collect();
        let shapes = (0..self.compiled.variables.len()).map(|variable| (variable, self.shape(variable)));
        let types = shapes.map(|(variable, (ty, fields))| {
            names.fields.extend(fields.map(|fields| (variable, fields)));
            ty
        });
        let types = types.collect();
        (Arc::new(names), types)
    }

    /// Planning must not disturb the attempt of the calling statement.
    fn planning<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::take(&mut self.cx.session.attempt);
        let outcome = work(self);
        self.cx.session.attempt = outer;
        outcome
    }

    #[inline]
    fn is_valid(&self, site: &Site) -> bool {
        let path = &self.cx.session.settings.search_path;
        site.plan.is_for(&self.cx.schema)
            && (Arc::ptr_eq(&site.search_path, path) || site.search_path == *path)
            && site.shapes.iter().all(|(variable, ty, fields)| {
                let now = self.shape(*variable);
                now.0 == *ty
                    && (now.1.as_ref().zip(fields.as_ref()).is_some_and(|(a, b)| Arc::ptr_eq(a, b)) || now.1 == *fields)
            })
    }

    pub fn plan(&mut self, sql: &Sql) -> Result<Arc<Plan>> {
        let known = self.compiled.sites[sql.id].borrow().clone().filter(|site| self.is_valid(site));
        self.planning(|frame| {
            if let Some(site) = known
                && site.plan.is_current(&mut frame.cx)?
            {
                return Ok(site.plan.clone());
            }
            let (names, types) = frame.names(Some(sql.scope));
            let plan = Plan::prepare_with(&mut frame.cx, &sql.statement, &types, false, Some(names))?;
            let changing = plan
                .variables
                .iter()
                .filter(|it| matches!(frame.compiled.variables[**it].ty, Type::RECORD | Type::ANY));
            let shapes =
                changing.map(|it| (*it, frame.shape(*it))).map(|(it, (ty, fields))| (it, ty, fields)).collect();
            let (search_path, is_expression) =
                (frame.cx.session.settings.search_path.clone(), plan.as_expression().is_some());
            frame.compiled.sites[sql.id].replace(Some(Rc::new(Site {
                plan: plan.clone(),
                search_path,
                shapes,
                is_expression,
            })));
            Ok(plan)
        })
    }

    /// The value of an expression. One that reads no table needs no statement of its own.
    #[inline]
    pub fn evaluate(&mut self, sql: &Sql) -> Result<Typed> {
        self.evaluate_simple(sql)?.map_or_else(|| self.evaluate_query(sql), Ok)
    }

    #[inline]
    pub fn evaluate_simple(&mut self, sql: &Sql) -> Result<Option<Typed>> {
        let mut site = self.compiled.sites[sql.id].borrow().clone();
        if site.as_ref().is_none_or(|site| site.is_expression && !self.is_valid(site)) {
            self.plan(sql).map_err(|error| in_statement(error, "expression", &sql.text))?;
            site.clone_from(&self.compiled.sites[sql.id].borrow());
        }
        let Some(expr) = site.as_ref().filter(|site| site.is_expression).and_then(|site| site.plan.only_output())
        else {
            return Ok(None);
        };
        self.compute(expr).map(|value| Some((value, expr.ty)))
    }

    #[inline]
    fn compute(&mut self, expr: &Expr) -> Result<Value> {
        Machine { cx: &mut self.cx, snapshot: &Snapshot::latest(), subplans: &[], vars: &mut self.vars, row: &[] }
            .eval(expr)
    }

    /// Runs `a := a || x` and `a := array_append(a, x)` without copying `a`. False for any other assignment.
    #[inline]
    pub fn append_in_place(&mut self, &Target { variable, ref path }: &Target, sql: &Sql) -> Result<bool> {
        let declared = self.compiled.variables[variable];
        let upper = match &self.vars.parameters[variable] {
            Value::Array(array) if !array.items.is_empty() && array.inner.is_empty() && path.is_empty() => {
                array.upper()
            }
            _ => return Ok(false),
        };
        let site =
            self.compiled.sites[sql.id].borrow().clone().filter(|site| site.is_expression && self.is_valid(site));
        let Some(Expr { op: Op::Call(callee), args, ty, .. }) = site.as_ref().and_then(|site| site.plan.only_output())
        else {
            return Ok(false);
        };
        let is_append = matches!(callee.function.signature.name, "||" | "array_append" | "array_cat");
        if !is_append || args[0].op != Op::Parameter(variable) || *ty != declared.ty || declared.domain.is_some() {
            return Ok(false);
        }
        let items = match self.compute(&args[1])? {
            item if !callee.types[1].is_array() => vec![item],
            Value::Array(more) if more.inner.is_empty() => more.items.clone(),
            Value::Null => Vec::new(),
            other => {
                // An array of several dimensions needs the general rules.
                let call = Call { env: &self.cx, types: &callee.types, result: *ty, collation: callee.collation };
                let whole = callee.function.call(&call, &[self.vars.parameters[variable].clone(), other])?;
                return self.set(variable, (whole, *ty)).map(|()| true);
            }
        };
        let element = Declared { ty: ty.base(), ..declared };
        let items: Vec<_> =
            items.into_iter().map(|item| convert(&mut self.cx, (item, element.ty), element)).collect::<Result<_>>()?;
        items
            .into_iter()
            .zip(upper + 1..)
            .try_for_each(|(item, at)| self.set_element(variable, &[Value::Int(at)], item))?;
        Ok(true)
    }

    fn evaluate_query(&mut self, sql: &Sql) -> Result<Typed> {
        let mut value = None;
        let done = self.run_static(sql, &mut |_, _, row| match value.replace(row.first().cloned().into()) {
            Some(_) => bail!(CARDINALITY_VIOLATION, "query returned more than one row"),
            None => Ok(true),
        })?;
        match done.fields.as_deref().unwrap_or_default() {
            [(_, ty)] => Ok((value.unwrap_or_default(), *ty)),
            all => bail!(SYNTAX_ERROR, "query returned {} columns", all.len()),
        }
    }

    pub fn evaluate_as(&mut self, sql: &Sql, ty: Type) -> Result<Value> {
        self.evaluate(sql).and_then(|value| convert(&mut self.cx, value, ty.into()))
    }

    pub fn run_source(&mut self, source: &Source, sink: Sink<'_, 'a, 'c>) -> Result<Done> {
        let (text, arguments) = match source {
            Source::Static(sql) => return self.run_static(sql, sink),
            Source::Dynamic(text, arguments) => (self.evaluate_as(text, Type::TEXT)?, arguments),
        };
        let Value::Text(text) = text else { bail!(NULL_VALUE_NOT_ALLOWED, "query string argument of EXECUTE is null") };
        let (values, types): (Vec<_>, Vec<_>) = arguments.iter().map(|it| self.evaluate(it)).collect::<Result<_>>()?;
        let mut run = || {
            let ((script, _memory), names, mut done) =
                (crate::parse::script(self.cx.session, &text)?, self.names(None).0, Done::default());
            for ((statement, _), number) in script.statements.iter().zip(1..) {
                if stores_its_text(statement) {
                    crate::table::require_nothing_restricted(&self.cx)?;
                }
                let plan =
                    |frame: &mut Self| Plan::prepare_with(&mut frame.cx, statement, &types, false, Some(names.clone()));
                let variables = |_: &Self| (names.clone(), types.clone());
                let is_last = number == script.statements.len();
                done =
                    self.run_statement(statement, (plan, variables), values.clone(), &mut |frame, fields, row| {
                        Ok(!is_last || sink(frame, fields, row)?)
                    })?;
            }
            Ok(done)
        };
        run().map_err(|error| in_statement(error, "statement", &text))
    }

    pub fn run_static(&mut self, sql: &Sql, sink: Sink<'_, 'a, 'c>) -> Result<Done> {
        let values = self.vars.parameters.clone();
        let outcome = self.run_statement(
            &sql.statement,
            (|frame: &mut Self| frame.plan(sql), |frame: &Self| frame.names(Some(sql.scope))),
            values,
            sink,
        );
        outcome.map_err(|error| {
            if self.call.function.is_plpgsql() { in_statement(error, "statement", &sql.text) } else { error }
        })
    }

    /// Runs a statement to its end, for code that runs other statements between the rows.
    pub fn collect(&mut self, source: &Source) -> Result<Collected> {
        let mut rows = StoredRows::default();
        let done =
            self.run_source(source, &mut |frame, _, row| rows.push(&frame.cx.session.engine, row).map(|()| true))?;
        if done.fields.is_none() {
            bail!(INVALID_CURSOR_DEFINITION, "cannot open a statement that returns no rows as a cursor");
        }
        Ok(Collected { done, rows })
    }

    /// Runs work that has attempts of its own.
    pub fn nested<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let outer = Attempt::suspend(&mut self.cx)?;
        let outcome = work(self);
        outer.resume(&mut self.cx);
        outcome
    }

    fn run_statement(
        &mut self,
        statement: &Statement,
        (plan, variables): (impl Fn(&mut Self) -> Result<Arc<Plan>>, impl Fn(&Self) -> (Arc<Names>, Vec<Type>)),
        values: Vec<Value>,
        sink: Sink<'_, 'a, 'c>,
    ) -> Result<Done> {
        self.nested(|frame| {
            let done = if crate::parse::has_plan(statement) {
                frame.run_planned(plan, values, sink)?
            } else if !frame.is_volatile() {
                bail!(
                    FEATURE_NOT_SUPPORTED,
                    "a statement other than a query is not allowed in a non-volatile function"
                );
            } else {
                let is_query = matches!(statement, Statement::Ddl(ddl) if matches!(**ddl, Ddl::CreateTableAs(_)));
                frame.cx.session.code.ddl_variables =
                    is_query.then(|| variables(frame)).map(|(names, types)| (names, types, values));
                let count = nested::run_nested(&mut frame.cx, statement);
                frame.cx.session.code.ddl_variables = None;
                Done { count: count?, ..Done::default() }
            };
            if frame.is_volatile() && done.plan.as_ref().is_none_or(|plan| plan.runs_code) {
                // The next expression must know the objects that the statement has made.
                nested::renew(&mut frame.cx, false)?;
            }
            Ok(done)
        })
    }

    fn run_planned(
        &mut self,
        plan: impl Fn(&mut Self) -> Result<Arc<Plan>>,
        values: Vec<Value>,
        sink: Sink<'_, 'a, 'c>,
    ) -> Result<Done> {
        let plan = loop {
            if self.is_volatile() {
                nested::renew(&mut self.cx, false)?;
            }
            let plan = plan(self)?;
            if !self.is_volatile() && (plan.locks || !plan.writes.is_empty()) {
                bail!(FEATURE_NOT_SUPPORTED, "{} is not allowed in a non-volatile function", plan.description());
            } else if !self.is_volatile() || !nested::lock_for_nested_reading(&self.cx, &plan)? {
                break plan.for_values(&mut self.cx, &values)?;
            }
        };
        let (fields, outer) =
            (plan.columns.as_deref().map(fields_of), (self.cx.snapshot.clone(), self.cx.schema.clone()));
        let mut execution = Execution::start(&mut self.cx, &plan, values)?;
        let mut count = 0;
        while let Some(row) = execution.next(&mut self.cx)? {
            count += 1;
            if !sink(self, fields.as_ref().unwrap_or(&Fields::default()), row)? {
                break;
            }
        }
        // With regions, the statement has taken a snapshot of its own.
        (self.cx.snapshot, self.cx.schema) = outer;
        let is_query = matches!(plan.command, Command::Select | Command::Explain);
        Ok(Done { count: if is_query { count } else { execution.count() }, plan: Some(plan), fields })
    }
}
