//! The expressions of domains, triggers, policies and parameters, which name their inputs in ways of their own.

use lc_sql_syntax::ast::{Expr, ExprKind};
use lc_sql_syntax::visit::{Visitor, walk_expr};
use lc_sql_syntax::{parse_query, quote_ident};
use lc_sql_types::{Result, SqlState, Type};

use super::source::column_term;
use super::{Form, Printer, Term, finish};
use crate::bind::parts_of_policy;
use crate::context::Context;
use crate::schema::{Column, Table, View};

pub(crate) fn value_of_type(cx: &Context, expr: &Expr, ty: Type) -> Result<String> {
    let mut printer = Printer::new(cx, None, false);
    printer.expr(expr).map(|term| finish(&printer.settle(term, ty).text))
}

pub(crate) fn domain_condition(cx: &Context, expr: &Expr, value: &Column, pretty: bool) -> Result<String> {
    let mut printer = Printer::new(cx, None, pretty);
    printer.scope.columns = vec![(value.name.clone(), Term { text: "VALUE".to_owned(), ..column_term(value) })];
    Ok(finish(&printer.expr(expr)?.text))
}

/// Turns `old.a` into one name.
struct JoinPaths;

impl Visitor for JoinPaths {
    fn expr(&mut self, expr: &mut Expr) {
        match &expr.kind {
            ExprKind::Column(path) | ExprKind::Star(path) => expr.kind = ExprKind::Column(vec![path.join(".")]),
            _ => walk_expr(self, expr),
        }
    }
}

pub(crate) fn trigger_condition(cx: &Context, mut expr: Expr, columns: &[Column], pretty: bool) -> Result<String> {
    let mut printer = Printer::new(cx, None, pretty);
    for row in ["old", "new"] {
        let field = |it: &Column| {
            (format!("{row}.{}", it.name), Term { text: format!("{row}.{}", quote_ident(&it.name)), ..column_term(it) })
        };
        printer.scope.columns.extend(columns.iter().map(field));
        printer.scope.columns.push((row.to_owned(), Term::new(format!("{row}.*"), Type::RECORD, Form::Closed)));
    }
    JoinPaths.expr(&mut expr);
    Ok(finish(&printer.expr(&expr)?.text))
}

/// As in PostgreSQL, only a subquery names the table before its columns.
pub(crate) fn policy_condition(cx: &Context, table: &Table, stored: &View, pretty: bool) -> Result<String> {
    let (query, mut printer) = (parse_query(&stored.query.sql)?, Printer::new(cx, Some(stored), pretty));
    let (condition, written) = parts_of_policy(&query)?;
    let known = table.columns.iter().filter_map(|it| Some((stored.source_name(table.oid, it.id)?.to_owned(), it)));
    printer.add_table(written.alias.as_ref().map_or(&table.name, |it| &it.name), &table.name, known.collect());
    match printer.expr(condition) {
        Err(error) if error.state == SqlState::FEATURE_NOT_SUPPORTED => Ok(format!("({condition})")),
        printed => printed.map(|term| finish(&term.text)),
    }
}
