//! The syntax tree of a function's body, and what follows from it without running it.

use std::collections::BTreeSet;
use std::sync::Arc;

use lc_sql_syntax::ast::plpgsql::Code;
use lc_sql_syntax::{parse_plpgsql, parse_sql_function};
use lc_sql_types::{Result, Type, Volatility};

use crate::context::Context;
use crate::memory::Reservation;
use crate::routine::Routine;
use crate::schema::{Body, Function, Header, Parameter, Schema};
use crate::state::State;

/// They follow `found` in a trigger's function.
pub(crate) const TRIGGER_VARIABLES: [(&str, Type); 12] = [
    ("new", Type::RECORD),
    ("old", Type::RECORD),
    ("tg_name", Type::NAME),
    ("tg_when", Type::TEXT),
    ("tg_level", Type::TEXT),
    ("tg_op", Type::TEXT),
    ("tg_relid", Type::OID),
    ("tg_relname", Type::NAME),
    ("tg_table_name", Type::NAME),
    ("tg_table_schema", Type::NAME),
    ("tg_nargs", Type::INT4),
    ("tg_argv", Type::TEXT.array()),
];

/// Where a function must run, including the functions that it may call.
#[derive(Default)]
pub(crate) struct Needs {
    pub main: bool,
    pub opens_cursor: bool,
}

impl Function {
    pub(crate) fn effective_volatility(&self) -> Volatility {
        let is_inlined = self.has_immutable_body && self.settings.is_empty() && !self.is_definer;
        if is_inlined { Volatility::Immutable } else { self.volatility }
    }

    pub(crate) fn is_plpgsql(&self) -> bool {
        matches!(self.body, Body::Plpgsql(_))
    }

    /// The parameters that are the first variables. In PL/pgSQL, `found` follows them.
    pub(crate) fn variables(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|it| it.mode.is_input() || self.is_plpgsql())
    }

    pub(crate) fn code(&self, session: &State) -> Result<Arc<Code>> {
        if let Some(code) = self.parsed.0.get() {
            return Ok(code.clone());
        }
        let mut names = Vec::from_iter(self.variables().map(|it| &*it.name));
        names.extend(self.is_plpgsql().then_some("found"));
        names.extend(TRIGGER_VARIABLES.iter().map(|it| it.0).filter(|_| self.result.ty == Type::TRIGGER));
        let (count, mut memory) = (names.len(), Reservation::new(session.memory()));
        let names = Vec::from_iter(names.into_iter().zip(0..).filter(|(name, _)| !name.is_empty()));
        let reserve = &mut |bytes| session.check_interrupts().and_then(|()| memory.grow(bytes));
        let code = match &self.body {
            Body::Plpgsql(text) => parse_plpgsql(text, &self.name, &names, count, reserve),
            Body::Sql(text) => parse_sql_function(text, &self.name, &names, count, reserve),
            Body::Query(query) => parse_sql_function(&query.sql, &self.name, &names, count, reserve),
            Body::Aggregate(it) => {
                let text = format!("{}; {}", it.transition.sql, it.finish.as_ref().map_or("SELECT $1", |it| &it.sql));
                parse_sql_function(&text, "", &[], count + 1, reserve)
            }
        };
        let code = code.map_err(|mut error| {
            // The position is in the body, not in the client's statement.
            let line =
                |text: &str| Some(text.chars().take(error.position? as usize).filter(|it| *it == '\n').count() + 1);
            let line = if let Body::Plpgsql(text) = &self.body { line(text) } else { None };
            error.position = None;
            match line {
                Some(line) => error
                    .called_from(format_args!("compilation of PL/pgSQL function \"{}\" near line {line}", self.name)),
                None => error,
            }
        })?;
        Ok(self.parsed.0.get_or_init(|| Arc::new(code)).clone())
    }
}

/// The function that a `DO` runs.
pub(crate) fn anonymous(cx: &Context, body: &str) -> Result<Arc<Function>> {
    let function =
        Function::procedure(Header::without_grants(0, 0, "inline_code_block", ""), Body::Plpgsql(body.to_owned()));
    function.code(cx.session).map(|_| Arc::new(function))
}

/// Visits the bodies of a function, of those that it names, and of the triggers of the tables that they name.
fn each_reached(schema: &Schema, session: &State, function: &Arc<Function>, mut visit: impl FnMut(&Code)) {
    let (mut pending, mut seen) = (vec![function], BTreeSet::from([function.oid]));
    while let Some(function) = pending.pop() {
        // A body that does not parse fails when it is called.
        let Ok(code) = function.code(session) else { continue };
        visit(&code);
        for name in &code.tables {
            let called = name.strip_suffix("()").into_iter().flat_map(|name| schema.functions_named(name));
            let tables = schema.relations_named(name).filter_map(|it| schema.object(it.oid()));
            let fired = tables.flat_map(|it| it.triggers()).filter_map(|it| schema.function(it.function));
            pending.extend(called.chain(fired).filter(|it| seen.insert(it.oid)));
        }
    }
}

pub(crate) fn needs_of(cx: &Context, function: &Arc<Function>) -> Needs {
    let mut needs = Needs::default();
    each_reached(&cx.schema, cx.session, function, |code| {
        let mut routines = code.tables.iter().filter_map(|it| it.strip_suffix("()")).flat_map(Routine::named);
        needs.main |= code.may_change_schema || routines.any(|(routine, _)| routine.needs_main);
        needs.opens_cursor |= code.opens_cursor;
    });
    needs
}

/// The bare names of the relations that a call can reach without `EXECUTE`.
pub(crate) fn tables_of(schema: &Schema, session: &State, function: &Arc<Function>) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    each_reached(schema, session, function, |code| names.extend(code.tables.iter().cloned()));
    names
}
