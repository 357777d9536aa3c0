//! The `FROM` clause, and the columns that it makes visible.
//!
//! A few rare forms fail with 0A000, and stored.rs then prints the view.

use std::collections::BTreeSet;
use std::mem;

use lc_sql_syntax::ast::{Alias, ExprKind, FromFunction, FromItem, Join, JoinCondition, JoinKind, TableRef};
use lc_sql_syntax::quote_ident;
use lc_sql_types::{Error, FIRST_USER_OID, Result, Type};

use super::expr::has_column;
use super::query::Output;
use super::{Form, Printer, Term, UNRESOLVED, identifiers, list, parenthesized_if, shared_type, when};
use crate::callable::Callable;
use crate::schema::{Column, Relation};
use crate::system::{names, relations};

/// Each column under the name that the stored text uses. Its term has the current name.
pub(super) type Columns = Vec<(String, Term)>;

#[derive(Default)]
pub(super) struct Scope {
    ranges: Vec<Range>,
    /// The number of ranges that have been printed, and so have their columns.
    printed: usize,
    /// The columns that `*` and unqualified names refer to.
    pub columns: Columns,
    pub ctes: Vec<(String, Columns)>,
    /// The name and column names of the recursive CTE that is being printed.
    pub recursive: Option<(String, Vec<String>)>,
}

/// A table, subquery or function in `FROM`.
struct Range {
    name: String,
    /// Differs from the names in all surrounding queries.
    shown: String,
    columns: Columns,
}

pub(super) fn column_term(column: &Column) -> Term {
    Term {
        typmod: column.typmod,
        hidden: column.hidden,
        ..Term::new(quote_ident(&column.name), column.ty, Form::Column(column.name.clone()))
    }
}

/// The columns as their reader sees them, with new names for the first ones.
pub(super) fn renamed(columns: Columns, names: &[String]) -> Columns {
    let mut names = names.iter().peekable();
    let columns =
        columns.into_iter().map(|(name, term)| (names.next_if(|_| !term.hidden).cloned().unwrap_or(name), term));
    columns
        .map(|(name, term)| (name.clone(), Term { text: quote_ident(&name).into(), form: Form::Column(name), ..term }))
        .collect()
}

fn named<'a>(columns: &'a Columns, name: &str) -> Option<&'a Term> {
    columns.iter().find(|column| column.0 == name).map(|column| &column.1)
}

impl Printer<'_> {
    /// Gives the outermost expression a table, which its text calls `name`, with the columns' names in that text.
    pub(super) fn add_table(&mut self, name: &str, shown: &str, columns: Vec<(String, &Column)>) {
        let qualified =
            |it: &Column| Term { text: format!("{}.{}", quote_ident(shown), quote_ident(&it.name)), ..column_term(it) };
        let own = columns.iter().map(|(name, it)| (name.clone(), qualified(it))).collect();
        self.scope.ranges.push(Range { name: name.to_owned(), shown: shown.to_owned(), columns: own });
        self.scope.columns = columns.into_iter().map(|(name, it)| (name, qualified(it))).collect();
        (self.scope.printed, self.has_bare_columns) = (1, true);
    }

    /// From the innermost.
    fn scopes(&self) -> impl Iterator<Item = &Scope> {
        [&self.scope].into_iter().chain(self.outer.iter().rev())
    }

    fn range(&self, parts: &[String]) -> Result<&Range> {
        let found = self
            .scopes()
            .map(|scope| {
                Vec::from_iter(scope.ranges[..scope.printed].iter().filter(|range| Some(&range.name) == parts.last()))
            })
            .find(|found| !found.is_empty());
        match found.as_deref() {
            Some(&[range]) => Ok(range),
            _ => Err(Error::unsupported(format_args!("printing \"{}\" without its table", parts.join(".")))),
        }
    }

    pub(super) fn column(&self, parts: &[String]) -> Result<Term> {
        let found = match parts {
            [name] => self.scopes().find_map(|scope| named(&scope.columns, name)),
            [table @ .., name] => named(&self.range(table)?.columns, name),
            [] => None,
        };
        let Some(term) = found else { return self.whole_row(parts) };
        let text = match &term.form {
            Form::Column(name) if self.has_bare_columns && self.outer.is_empty() => quote_ident(name).into(),
            _ => term.text.clone(),
        };
        Ok(Term { text, hidden: false, ..term.clone() })
    }

    pub(super) fn whole_row(&self, parts: &[String]) -> Result<Term> {
        let range = self.range(parts)?;
        if range.columns.iter().any(|(_, term)| term.hidden) {
            return Err(Error::unsupported("printing a whole row with hidden columns"));
        }
        Ok(Term::new(format!("{}.*", quote_ident(&range.shown)), Type::RECORD, Form::Closed))
    }

    pub(super) fn star(&self, parts: &[String]) -> Result<Columns> {
        let all = if parts.is_empty() { &self.scope.columns } else { &self.range(parts)?.columns };
        Ok(all.iter().filter(|(_, term)| !term.hidden).cloned().collect())
    }

    /// A query names all its ranges before its subqueries name theirs.
    pub(super) fn choose_names(&mut self, item: &FromItem) {
        let name: &str = match item {
            FromItem::Join(join) => {
                return [&join.left, &join.right].into_iter().for_each(|side| self.choose_names(side));
            }
            FromItem::Table(table) => table.alias.as_ref().map_or(&table.name.name, |alias| &alias.name),
            FromItem::Subquery { alias, .. } => &alias.name,
            FromItem::Function(function) => {
                function.alias.as_ref().map_or(function.calls[0].column_name(), |it| &it.name)
            }
        };
        let taken = BTreeSet::from_iter(self.scopes().flat_map(|scope| &scope.ranges).map(|range| &range.shown));
        let mut choices = [name.to_owned()].into_iter().chain((1..).map(|number| format!("{name}_{number}")));
        let shown = choices.find(|choice| !taken.contains(choice)).unwrap_or_default();
        self.scope.ranges.push(Range { name: name.to_owned(), shown, columns: Vec::new() });
    }

    pub(super) fn source(&mut self, item: &FromItem) -> Result<String> {
        match item {
            FromItem::Table(table) => self.table(table),
            FromItem::Function(function) => self.function(function),
            FromItem::Join(join) => self.join(join),
            FromItem::Subquery { query, lateral, alias } => {
                let hidden =
                    (!lateral).then(|| (mem::take(&mut self.scope.printed), mem::take(&mut self.scope.columns)));
                let (text, columns) = self.query(query, Output::NAMED)?;
                if let Some(siblings) = hidden {
                    (self.scope.printed, self.scope.columns) = siblings;
                }
                Ok(format!(
                    "{}({text}) {}",
                    when(*lateral, "LATERAL "),
                    self.expose(renamed(columns, &[]), Some(alias), false)?
                ))
            }
        }
    }

    /// Makes the columns of the next range visible. Returns its alias.
    fn expose(&mut self, mut columns: Columns, alias: Option<&Alias>, lists_columns: bool) -> Result<String> {
        let range = &mut self.scope.ranges[self.scope.printed];
        let (prefix, names) = (quote_ident(&range.shown), alias.map_or(&[][..], |alias| &alias.columns));
        let mut text = prefix.to_string();
        if lists_columns || !names.is_empty() {
            columns = renamed(columns, names);
            text += &format!("({})", identifiers(columns.iter().map(|(name, _)| name)));
        }
        if BTreeSet::from_iter(columns.iter().map(|(name, _)| name)).len() < columns.len() {
            return Err(Error::unsupported("printing columns with equal names"));
        }
        columns.iter_mut().for_each(|(_, term)| term.text = format!("{prefix}.{}", term.text));
        self.memory.grow(4 * size_of_val(&columns[..]))?;
        self.scope.columns.extend_from_slice(&columns);
        range.columns = columns;
        self.scope.printed += 1;
        Ok(text)
    }

    fn table(&mut self, table: &TableRef) -> Result<String> {
        let own_name = quote_ident(&table.name.name);
        let cte = self.scopes().flat_map(|scope| scope.ctes.iter().rev()).find(|cte| cte.0 == table.name.name);
        let (name, columns) = match cte {
            Some((_, columns)) if table.name.schema.is_none() => (own_name.to_string(), columns.clone()),
            _ => {
                let relation =
                    names::relation_named(self.cx, &table.name).map_err(|_| Error::unsupported("a later CTE"))?;
                let view = self
                    .view
                    .filter(|_| relation.oid() >= FIRST_USER_OID && !matches!(relation, Relation::Sequence(_)));
                let columns = relations::columns(relation)?;
                let columns = columns.iter().filter_map(|column| {
                    let name = view.map_or(Some(&*column.name), |view| view.source_name(relation.oid(), column.id))?;
                    Some((name.to_owned(), column_term(column)))
                });
                (
                    super::when(table.name.is_only, "ONLY ").to_owned() + &names::relation_name(self.cx, relation),
                    columns.collect(),
                )
            }
        };
        let alias = self.expose(columns, table.alias.as_ref(), false)?;
        Ok(if alias == own_name { name } else { format!("{name} {alias}") })
    }

    fn function(&mut self, function: &FromFunction) -> Result<String> {
        if !function.column_types.is_empty() {
            return Err(Error::unsupported("printing a column definition list"));
        }
        let (calls, mut columns) = (self.exprs(&function.calls)?, Vec::new());
        for (call, term) in function.calls.iter().zip(&calls) {
            let alias = function.alias.as_ref().filter(|_| calls.len() == 1);
            let first = Callable::named(call.column_name()).next().map(|(_, signature)| signature);
            match first.filter(|_| matches!(call.kind, ExprKind::Call(_))) {
                Some(signature) if !signature.columns.is_empty() => columns.extend(signature.columns.iter().copied()),
                _ => columns.push((alias.map_or(call.column_name(), |alias| &alias.name), term.ty)),
            }
        }
        columns.extend(function.ordinality.then_some(("ordinality", Type::INT8)));
        let term = |ty: Type| Term::new("", if ty.is_pseudo() { UNRESOLVED } else { ty }, Form::Closed);
        let columns = columns.into_iter().map(|(name, ty)| (name.to_owned(), term(ty))).collect();
        let lateral = function.lateral || (self.scope.printed > 0 && function.calls.iter().any(has_column));
        let calls = if calls.len() == 1 { list(&calls) } else { format!("ROWS FROM({})", list(&calls)) };
        let alias = self.expose(columns, function.alias.as_ref(), true)?;
        Ok(format!("{}{calls}{} {alias}", when(lateral, "LATERAL "), when(function.ordinality, " WITH ORDINALITY")))
    }

    fn join(&mut self, join: &Join) -> Result<String> {
        if join.alias.is_some() {
            return Err(Error::unsupported("printing the alias of a join"));
        }
        let (start, left) = (self.scope.columns.len(), self.source(&join.left)?);
        let (middle, right) = (self.scope.columns.len(), self.source(&join.right)?);
        // The condition sees only the two sides.
        let earlier = Vec::from_iter(self.scope.columns.drain(..start));
        let condition = match &join.condition {
            JoinCondition::Cross => String::new(),
            JoinCondition::On(condition) => {
                format!(" ON {}", parenthesized_if(!self.pretty, &self.expr(condition)?.text))
            }
            JoinCondition::Using(names) => self.merge(join.kind, middle - start, Some(names))?,
            JoinCondition::Natural => self.merge(join.kind, middle - start, None)?,
        };
        self.scope.columns.splice(..0, earlier);
        let right = parenthesized_if(self.pretty && matches!(join.right, FromItem::Join(_)), &right);
        let text =
            format!("{left}{}{}{} {right}{condition}", self.line(-3), when(condition.is_empty(), "CROSS "), join.kind);
        Ok(parenthesized_if(!self.pretty, &text))
    }

    /// Merges the named columns of both sides, or all that they share. Returns the join's condition.
    fn merge(&mut self, kind: JoinKind, left_width: usize, names: Option<&[String]>) -> Result<String> {
        let (right, left) = (self.scope.columns.split_off(left_width), mem::take(&mut self.scope.columns));
        let is_shared =
            |name: &&String| [&left, &right].iter().all(|side| named(side, name).is_some_and(|it| !it.hidden));
        let shared = Vec::from_iter(left.iter().map(|(name, _)| name).filter(is_shared).cloned());
        let names = names.unwrap_or(&shared);
        for name in names {
            let form = Form::Column(name.clone());
            let sides = named(&left, name).zip(named(&right, name)).filter(|(a, b)| a.form == form && b.form == form);
            let (a, b) = sides.ok_or_else(|| Error::unsupported("printing USING with a renamed column"))?;
            let term = match kind {
                JoinKind::Inner | JoinKind::Left if a.ty == shared_type([a, b]) => a.clone(),
                JoinKind::Inner | JoinKind::Right if b.ty == shared_type([a, b]) => b.clone(),
                _ => Term::new(quote_ident(name), shared_type([a, b]), form),
            };
            self.scope.columns.push((name.clone(), Term { hidden: false, ..term }));
        }
        self.scope.columns.extend(left.into_iter().chain(right).filter(|(name, _)| !names.contains(name)));
        Ok(if names.is_empty() { " ON TRUE".to_owned() } else { format!(" USING ({})", identifiers(names)) })
    }
}
