//! The names that a statement in stored code sees besides its columns. Each variable is a parameter of the plan.

use lc_sql_syntax::ast::plpgsql::Conflict;
use lc_sql_syntax::ast::{IsTest, Name, VariableType};
use lc_sql_types::{Result, SqlState, Type, Value, bail, error};

use super::scope::{Range, SYSTEM_COLUMNS};
use super::{Binder, Output, resolve_declared};
use crate::context::Context;
use crate::expr::{Expr, Op};
use crate::plan::node::{Functions, Node, Step};
use crate::schema::{Column, Declared, find_column};
use crate::state::{Names, Variable};

impl Binder<'_, '_> {
    fn visible_names(&self) -> Option<&Names> {
        self.names.as_deref().filter(|_| self.views.is_empty())
    }

    pub(super) fn variable_in_slot(&mut self, slot: usize) -> Result<Expr> {
        self.effects.variables.insert(slot);
        Ok(Expr::new(Op::Parameter(slot), vec![], self.parameters[slot]))
    }

    /// The variable with which a dotted name begins, and the rest of that name.
    fn find_variable<'n>(&self, names: &'n [String]) -> Option<(usize, &'n [String])> {
        self.visible_names()?.variables.iter().find_map(|Variable { label, name, slot }| match names {
            [first, second, rest @ ..] if first == label && second == name => Some((*slot, rest)),
            [first, rest @ ..] if first == name && (rest.is_empty() || self.parameters[*slot].is_row()) => {
                Some((*slot, rest))
            }
            _ => None,
        })
    }

    /// The variable or field that a name means, given the outcome of the search for a column.
    pub(super) fn variable_instead(
        &mut self,
        names: &[String],
        found: &Result<Option<Output>>,
    ) -> Result<Option<Expr>> {
        let Some((slot, rest @ ([] | [_]))) = self.find_variable(names) else { return Ok(None) };
        let is_column = match found {
            Ok(column) => column.is_some() || names.len() == 1 && self.find_range(names).is_ok(),
            Err(error) => error.state != SqlState::UNDEFINED_TABLE,
        };
        let (variable, conflict) = (self.variable_in_slot(slot)?, self.visible_names().map(|it| it.conflict));
        let value = match rest {
            [field] => self.field_of_variable(variable, &names[names.len() - 2], field),
            _ => Ok(variable),
        };
        match conflict {
            _ if is_column && value.is_err() => Ok(None),
            Some(Conflict::UseColumn) if is_column => Ok(None),
            Some(Conflict::Error) if is_column => {
                Err(error!(AMBIGUOUS_COLUMN, "column reference \"{}\" is ambiguous", names.join("."))
                    .with_detail("It could refer to either a PL/pgSQL variable or a table column."))
            }
            _ => value.map(Some),
        }
    }

    fn field_of_variable(&mut self, record: Expr, name: &str, field: &str) -> Result<Expr> {
        if let (Op::Parameter(slot), "tableoid") = (&record.op, field)
            && let Some(&table) = self.visible_names().and_then(|names| names.table_oids.get(slot))
        {
            // `IS NULL` would also hold for a row of NULLs.
            let is_absent = Expr::boolean(Op::Is { test: IsTest::Unknown, negated: false }, vec![record]);
            let (null, table) = (Expr::constant(Value::Null, Type::OID), Expr::constant(table, Type::OID));
            return Ok(Expr::new(Op::Case, vec![is_absent, null, table], Type::OID));
        }
        match self.fields_of(&record) {
            None => Err(error!(OBJECT_NOT_IN_PREREQUISITE_STATE, "record \"{name}\" is not assigned yet")
                .with_detail("The tuple structure of a not-yet-assigned record is indeterminate.")),
            Some(fields) if fields.iter().any(|it| it.0 == field) => self.field(record, field),
            Some(_) if matches!(name, "old" | "new") && SYSTEM_COLUMNS.contains(&field) => {
                bail!(FEATURE_NOT_SUPPORTED, "system column \"{field}\" of a trigger's row is not supported")
            }
            Some(_) => bail!(UNDEFINED_COLUMN, "record \"{name}\" has no field \"{field}\""),
        }
    }

    /// The record of `name.*`, unless a table has that name.
    pub(super) fn variable_for_range(&mut self, names: &[String]) -> Result<Option<Expr>> {
        match self.find_variable(names).filter(|(slot, rest)| rest.is_empty() && self.parameters[*slot].is_row()) {
            Some((slot, _)) if self.find_range(names).is_err() => self.variable_in_slot(slot).map(Some),
            _ => Ok(None),
        }
    }

    pub(super) fn transition_table(&mut self, name: &str) -> Option<(Node, Range)> {
        let (names, columns) = &self.visible_names()?.transitions;
        let (side, columns) = (names.iter().position(|it| it.as_deref() == Some(name))?, columns.clone());
        let first = self.allocate(columns.len());
        let output = |(column, slot): (&Column, usize)| Output {
            is_hidden: column.hidden,
            ..Output::new(&column.name, Expr::slot(slot, column.ty).with_typmod(column.typmod))
        };
        let calls = vec![(
            Expr::new(Op::Transition(side == 1), vec![], Type::RECORD),
            (first..first + columns.len()).collect(),
        )];
        let node = Node::default().then(Step::Functions(Functions { calls, ordinality: None }));
        Some((node, Range::new(name, columns.iter().zip(first..).map(output).collect())))
    }
}

/// `known` finds the variables for `%TYPE`.
pub(crate) fn resolve_variable_type(
    cx: &Context,
    ty: &VariableType,
    known: impl Fn(&[String]) -> Option<Declared>,
) -> Result<Declared> {
    let names = match ty {
        VariableType::Named(name) => return resolve_declared(cx, name),
        VariableType::Of(names) => names,
    };
    let of_column = || {
        let (schema, table, column) = match &names[..] {
            [table, column] => (None, table, column),
            [.., schema, table, column] => (Some(&**schema), table, column),
            _ => return Err(error!(SYNTAX_ERROR, "\"{}\" is not a known variable", names.join("."))),
        };
        let oid = crate::lookup::find_relation(cx, &Name::new(schema, table)).map(|it| it.oid());
        let system = crate::catalog::table(schema.unwrap_or("pg_catalog"), table).map(|it| it.described_columns());
        let columns =
            system.map_or_else(|| oid.map(|oid| cx.schema.object(oid).map_or(&[][..], |it| it.columns())), Ok)?;
        find_column(table, columns, column).map(|at| columns[at].declared())
    };
    known(names).map_or_else(of_column, Ok)
}
