//! Prints stored expressions and views as PostgreSQL does: with its parentheses, line breaks and implicit casts.
//!
//! Migration tools compare this text. The binder's result has lost the shape of the source, so the printer works on the
//! syntax tree and resolves the overloads again. Where it does not know a type, it adds no casts.

mod call;
mod conditions;
mod expr;
mod query;
mod source;
mod stars;
mod stored;

use lc_sql_syntax::ast::{Expr, Literal};
use lc_sql_syntax::{parse_query_within, quote_ident};
use lc_sql_types::{Result, SqlState, Type, Value, common_type};

use super::names;
use crate::context::Context;
use crate::memory::Reservation;
use crate::schema::{Column, Oid, Relation, View};
pub(super) use conditions::{domain_condition, policy_condition, trigger_condition, value_of_type};
use source::{Scope, column_term};

/// Stands for a line break until the spaces before it are removed. SQL text cannot contain it.
const BREAK: char = '\0';
/// The type of an expression that the printer cannot resolve.
const UNRESOLVED: Type = Type::ANY;

struct Printer<'a> {
    cx: &'a Context<'a>,
    view: Option<&'a View>,
    /// Leaves out the parentheses that are plainly not needed.
    pretty: bool,
    /// Outside subqueries, columns are printed without their table.
    has_bare_columns: bool,
    indent: usize,
    /// The current query's, and those of the queries around it.
    scope: Scope,
    outer: Vec<Scope>,
    /// The text can be much longer than its source, because `BETWEEN` and `IN` repeat their operand.
    memory: Reservation,
}

/// A printed expression.
#[derive(Clone)]
struct Term {
    text: String,
    ty: Type,
    typmod: i32,
    form: Form,
    /// A column that `*` leaves out.
    hidden: bool,
}

/// Determines where a term needs parentheses.
#[derive(Clone, PartialEq)]
enum Form {
    /// A string or NULL that has no type yet.
    Untyped(Option<String>),
    /// With its name.
    Column(String),
    Constant,
    Call,
    /// Any other form that never needs them.
    Closed,
    /// With 1 for a sum, 2 for a product, and 0 for other operators and tests.
    Operator(u8),
    /// `AND` or `NOT`.
    And,
    Or,
    /// A form that needs them inside any operator.
    Open,
}

impl Term {
    fn new(text: impl Into<String>, ty: Type, form: Form) -> Term {
        Term { text: text.into(), ty, typmod: -1, form, hidden: false }
    }

    fn is_closed(&self) -> bool {
        !matches!(self.form, Form::Operator(_) | Form::And | Form::Or | Form::Open)
    }
}

pub(super) fn expression(cx: &Context, expr: &Expr, columns: &[Column], pretty: bool) -> Result<String> {
    let mut printer = Printer::new(cx, None, pretty);
    printer.scope.columns = columns.iter().map(|column| (column.name.clone(), column_term(column))).collect();
    Ok(finish(&printer.expr(expr)?.text))
}

/// None if the oid is not that of a user's view.
pub(super) fn view(cx: &Context, oid: Oid, pretty: bool) -> Result<Option<String>> {
    let view = &match cx.schema.relation(oid) {
        Some(Relation::View(view)) => Some(view.clone()),
        _ => cx.schema.table(oid).and_then(|table| table.as_view()),
    };
    let Some(view) = view else { return Ok(None) };
    let names = Vec::from_iter(view.columns.iter().map(|column| column.name.clone()));
    let types = Vec::from_iter(view.columns.iter().map(|column| column.ty));
    let output = query::Output { names: &names, is_named: true, types: Some(&types) };
    let mut printer = Printer::new(cx, Some(view), pretty);
    let query = parse_query_within(&view.query.sql, &mut |bytes| printer.memory.grow(bytes))?;
    match printer.query(&query, output) {
        Ok((text, _)) => Ok(Some(finish(&text) + ";")),
        Err(error) if error.state == SqlState::FEATURE_NOT_SUPPORTED => stored::definition(cx, view, query).map(Some),
        Err(error) => Err(error),
    }
}

fn finish(text: &str) -> String {
    Vec::from_iter(text.split(BREAK).map(|line| line.trim_end_matches(' '))).join("\n")
}

pub(super) fn when(condition: bool, text: &str) -> &str {
    if condition { text } else { "" }
}

pub(super) fn identifiers<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    Vec::from_iter(names.into_iter().map(|name| quote_ident(name))).join(", ")
}

pub(super) fn direction(descending: bool, nulls_first: bool) -> &'static str {
    match (descending, nulls_first) {
        (false, false) => "",
        (false, true) => " NULLS FIRST",
        (true, true) => " DESC",
        (true, false) => " DESC NULLS LAST",
    }
}

fn parenthesized_if(needed: bool, text: &str) -> String {
    if needed { format!("({text})") } else { text.to_owned() }
}

fn list(terms: &[Term]) -> String {
    Vec::from_iter(terms.iter().map(|term| &*term.text)).join(", ")
}

fn shared_type<'a>(terms: impl IntoIterator<Item = &'a Term>) -> Type {
    let types = Vec::from_iter(terms.into_iter().map(|term| term.ty));
    if types.contains(&UNRESOLVED) { UNRESOLVED } else { common_type(&types).unwrap_or(UNRESOLVED) }
}

impl<'a> Printer<'a> {
    fn new(cx: &'a Context, view: Option<&'a View>, pretty: bool) -> Self {
        Printer {
            cx,
            view,
            pretty,
            has_bare_columns: false,
            indent: 0,
            scope: Scope::default(),
            outer: Vec::new(),
            memory: cx.reserve(),
        }
    }

    /// Begins a line, some columns from the current indentation.
    fn line(&self, offset: isize) -> String {
        format!("{BREAK}{}", " ".repeat(self.indent.saturating_add_signed(offset).min(80)))
    }

    fn indented<T>(&mut self, columns: usize, print: impl FnOnce(&mut Self) -> T) -> T {
        self.indent += columns;
        let printed = print(self);
        self.indent -= columns;
        printed
    }

    /// Copies a term that the text repeats.
    fn repeat(&mut self, term: &Term) -> Result<Term> {
        self.memory.grow(size_of::<Term>() + 4 * term.text.len())?;
        Ok(term.clone())
    }

    /// An operator with its operands.
    fn compound(&self, text: String, ty: Type, form: Form) -> Term {
        Term::new(parenthesized_if(!self.pretty, &text), ty, form)
    }

    fn operand(&self, term: &Term) -> String {
        parenthesized_if(self.pretty && !term.is_closed(), &term.text)
    }

    fn constant(&self, text: Option<&str>, ty: Type, typmod: i32) -> Term {
        let normal = |text: &str| {
            // Only an interval's modifier affects how its text is read.
            let value = Value::from_text_with(text, ty, if ty == Type::INTERVAL { typmod } else { -1 }, self.cx);
            value.and_then(|value| value.to_text(ty, self.cx)).unwrap_or_else(|_| text.to_owned())
        };
        let (text, is_evident) = match (text.map(normal), ty) {
            (None, _) => ("NULL".to_owned(), false),
            (Some(text), Type::BOOL) => ((text == "t").to_string(), true),
            (Some(text), Type::INT4) if !text.starts_with('-') => (text, true),
            (Some(text), Type::NUMERIC) if !text.starts_with('-') && text.contains('.') => (text, typmod < 0),
            (Some(text), _) => (Literal::String(text).to_string(), false),
        };
        let text = if is_evident { text } else { format!("{text}::{}", names::type_name(self.cx, ty, Some(typmod))) };
        Term { typmod, ..Term::new(text, ty, Form::Constant) }
    }

    fn cast(&self, term: Term, ty: Type, typmod: i32) -> Term {
        let operand = match &term.form {
            _ if (term.ty, term.typmod) == (ty, typmod) => return term,
            Form::Untyped(text) => return self.constant(text.as_deref(), ty, typmod),
            Form::Constant if term.ty == ty && !term.text.contains("::") => term.text.clone(),
            _ => parenthesized_if(!self.pretty || !term.is_closed(), &term.text),
        };
        let by_text = term.ty.is_string() || ty.is_string() || ty.is_array();
        let form = if !by_text {
            Form::Call
        } else if term.is_closed() {
            Form::Closed
        } else {
            Form::Open
        };
        Term { typmod, ..Term::new(format!("{operand}::{}", names::type_name(self.cx, ty, Some(typmod))), ty, form) }
    }

    /// Shows an implicit cast.
    fn coerce(&self, term: Term, ty: Type) -> Term {
        if term.ty == ty || term.ty == UNRESOLVED || ty.is_pseudo() { term } else { self.cast(term, ty, -1) }
    }

    fn coerce_all(&self, terms: Vec<Term>, ty: Type) -> Vec<Term> {
        terms.into_iter().map(|term| self.coerce(term, ty)).collect()
    }

    /// Gives a type to a literal without one, and hides any other implicit cast.
    fn settle(&self, term: Term, ty: Type) -> Term {
        if term.ty == Type::UNKNOWN { self.coerce(term, ty) } else { term }
    }
}
