//! The clauses of a query. Inside a query the indentation is 8 deeper, and keywords are outdented from there.

use std::mem;

use lc_sql_syntax::ast::{
    Distinct, Expr, ExprKind, Literal, OrderBy, Query, QueryBody, Select, SetOperator, Statement, With,
};
use lc_sql_syntax::quote_ident;
use lc_sql_types::{Error, Result, Type};

use super::source::{Columns, renamed};
use super::{BREAK, Form, Printer, Term, direction, identifiers, parenthesized_if, shared_type, when};

/// What the surroundings of a query determine about its columns.
#[derive(Clone, Copy, Default)]
pub(super) struct Output<'a> {
    /// Replace the query's own names.
    pub names: &'a [String],
    /// Whether the surroundings use the names.
    pub is_named: bool,
    /// For literals without a type, which are otherwise text.
    pub types: Option<&'a [Type]>,
}

impl Output<'_> {
    pub const NAMED: Output<'static> = Output { names: &[], is_named: true, types: None };
}

impl Printer<'_> {
    pub(super) fn query(&mut self, query: &Query, output: Output) -> Result<(String, Columns)> {
        self.outer.push(mem::take(&mut self.scope));
        if let QueryBody::Select(select) = &query.body {
            select.from.iter().for_each(|item| self.choose_names(item));
        }
        let mut text = query.with.as_ref().map_or(Ok(String::new()), |with| self.indented(8, |p| p.with(with)))?;
        let (body, columns) = match &query.body {
            QueryBody::Select(select) => self.indented(8, |p| p.select(select, output))?,
            QueryBody::Values(rows) => self.values(rows)?,
            QueryBody::SetOperation { op, all, left, right } => self.set_operation((*op, *all), left, right, output)?,
        };
        text += &body;
        text += &self.indented(8, |p| p.tail(query, &columns))?;
        self.scope = self.outer.pop().unwrap_or_default();
        Ok((text, columns))
    }

    fn with(&mut self, with: &With) -> Result<String> {
        let mut parts = Vec::new();
        for cte in &with.ctes {
            let Statement::Query(query) = &cte.statement else { return Err(Error::unsupported("a change in a view")) };
            // The first branch determines the columns that the second reads.
            self.scope.recursive = with.recursive.then(|| (cte.name.name.clone(), cte.columns.clone()));
            let (text, columns) = self.query(query, Output::NAMED)?;
            self.scope.recursive = None;
            self.scope.ctes.push((cte.name.name.clone(), renamed(columns, &cte.columns)));
            let names = parenthesized_if(!cte.columns.is_empty(), &identifiers(&cte.columns));
            let hint = cte.materialized.map_or("", |yes| if yes { "MATERIALIZED " } else { "NOT MATERIALIZED " });
            parts.push(format!(
                "{}{names} AS {hint}({line}{text}{line})",
                quote_ident(&cte.name.name),
                line = self.line(0)
            ));
        }
        Ok(format!(" WITH {}{}{}", when(with.recursive, "RECURSIVE "), parts.join(", "), self.line(-8)))
    }

    fn set_operation(
        &mut self,
        kind: (SetOperator, bool),
        left: &Query,
        right: &Query,
        output: Output,
    ) -> Result<(String, Columns)> {
        // The type of a literal depends on the other branches. Unless it is known, it is left out.
        let output = Output { types: output.types.or(Some(&[])), ..output };
        let (left, columns) = self.branch(left, Some(kind), output)?;
        if let Some(scope) = self.outer.last_mut()
            && let Some((name, names)) = scope.recursive.take()
        {
            scope.ctes.push((name, renamed(columns.clone(), &names)));
        }
        let (right, others) = self.branch(right, None, Output { is_named: false, ..output })?;
        let separator = if right.starts_with(&format!("({BREAK}")) { " ".to_owned() } else { self.line(0) };
        let before = if left.ends_with(&(self.line(0) + ")")) { " ".to_owned() } else { self.line(0) };
        let columns = columns.into_iter().zip(others).zip(1..).map(|(((name, left), (_, right)), number): (_, u32)| {
            (name, Term::new(number.to_string(), shared_type([&left, &right]), Form::Constant))
        });
        Ok((format!("{left}{before}{}{}{separator}{right}", kind.0, when(kind.1, " ALL")), columns.collect()))
    }

    /// One side of a set operation. An operation of the `chained` kind needs no parentheses.
    fn branch(
        &mut self,
        query: &Query,
        chained: Option<(SetOperator, bool)>,
        output: Output,
    ) -> Result<(String, Columns)> {
        let has_clauses =
            query.with.is_some() || !query.order_by.is_empty() || query.limit.is_some() || query.offset.is_some();
        if !has_clauses && matches!(query.body, QueryBody::SetOperation { op, all, .. } if chained != Some((op, all))) {
            let (text, columns) = self.indented(8, |p| p.query(query, output))?;
            return Ok((format!("({}{text}{})", self.line(8), self.line(0)), columns));
        }
        self.query(query, output).map(|(text, columns)| (parenthesized_if(has_clauses, &text), columns))
    }

    fn values(&mut self, rows: &[Vec<Expr>]) -> Result<(String, Columns)> {
        let rows = rows.iter().map(|row| self.exprs(row)).collect::<Result<Vec<_>>>()?;
        let types = Vec::from_iter((0..rows[0].len()).map(|i| shared_type(rows.iter().filter_map(|row| row.get(i)))));
        let rows = rows.into_iter().map(|row| {
            let cells = row.into_iter().zip(&types).map(|(term, &ty)| self.settle(term, ty).text);
            format!("({})", Vec::from_iter(cells).join(","))
        });
        let text = format!(" VALUES {}", Vec::from_iter(rows).join(", "));
        let names = (1..).map(|number| format!("column{number}"));
        self.scope.columns = names
            .zip(types)
            .map(|(name, ty)| (name.clone(), Term::new(&name, ty, Form::Column(name.clone()))))
            .collect();
        Ok((text, self.scope.columns.clone()))
    }

    fn select(&mut self, select: &Select, output: Output) -> Result<(String, Columns)> {
        let from = select.from.iter().map(|item| self.source(item)).collect::<Result<Vec<_>>>()?;
        let columns = self.items(select, output.types)?;
        let mut text = match &select.distinct {
            Distinct::No => " SELECT".to_owned(),
            Distinct::Rows => " SELECT DISTINCT".to_owned(),
            Distinct::On(keys) => format!(" SELECT DISTINCT ON ({})", self.keys(keys, &columns)?.join(", ")),
        };
        for (i, (name, term)) in columns.iter().enumerate() {
            text += if i == 0 { " " } else { "," };
            text += when(i > 0 && !term.text.starts_with(BREAK), &self.line(-4));
            text += &term.text;
            let name = output.names.get(i).unwrap_or(name);
            let needs_name =
                if let Form::Column(own) = &term.form { own != name } else { output.is_named || name != "?column?" };
            text += when(needs_name, &format!(" AS {}", quote_ident(name)));
        }
        if !from.is_empty() {
            text += &format!("{}FROM {}", self.line(-5), from.join(&format!(",{}", self.line(-4))));
        }
        text += &self.clause(-6, "WHERE", &select.filter)?;
        text += &self.group_by(select, &columns)?;
        text += &self.clause(-7, "HAVING", &select.having)?;
        for (i, (name, window)) in select.windows.iter().enumerate() {
            let start = if i == 0 { self.line(-6) + "WINDOW" } else { ",".to_owned() };
            text += &format!("{start} {} AS {}", quote_ident(name), self.window(window)?);
        }
        Ok((text, columns))
    }

    fn items(&mut self, select: &Select, types: Option<&[Type]>) -> Result<Columns> {
        let mut columns = Vec::new();
        for item in &select.items {
            match &item.expr.kind {
                ExprKind::Star(parts) => columns.extend(self.star(parts)?),
                ExprKind::Field { field: None, .. } => return Err(Error::unsupported("the fields of a record")),
                _ => {
                    let ty =
                        types.map_or(Type::TEXT, |types| types.get(columns.len()).copied().unwrap_or(Type::UNKNOWN));
                    let term = self.expr(&item.expr)?;
                    if term.text.ends_with(".*") {
                        return Err(Error::unsupported("a whole row as a column"));
                    }
                    let name = item.alias.as_deref().unwrap_or(item.expr.column_name());
                    columns.push((name.to_owned(), self.settle(term, ty)));
                }
            }
        }
        Ok(columns)
    }

    fn clause(&mut self, offset: isize, keyword: &str, expr: &Option<Expr>) -> Result<String> {
        let Some(expr) = expr else { return Ok(String::new()) };
        Ok(format!("{}{keyword} {}", self.line(offset), self.expr(expr)?.text))
    }

    fn group_by(&mut self, select: &Select, columns: &[(String, Term)]) -> Result<String> {
        // Here an input column hides an output column of the same name.
        let mut outputs = columns.to_vec();
        for (name, _) in outputs.iter_mut().filter(|(name, _)| self.scope.columns.iter().any(|input| input.0 == *name))
        {
            name.clear();
        }
        let keys = self.keys(&select.group_by, &outputs)?;
        let text = match &select.grouping_sets {
            None if keys.is_empty() => return Ok(String::new()),
            None => keys.join(", "),
            Some(sets) => {
                self.memory.grow(sets.iter().flatten().map(|&key| keys[key].len()).sum())?;
                let sets = sets.iter().map(|set| Vec::from_iter(set.iter().map(|&key| &*keys[key])).join(", "));
                format!("GROUPING SETS (({}))", Vec::from_iter(sets).join("), ("))
            }
        };
        Ok(format!("{}GROUP BY {text}", self.line(-6)))
    }

    fn tail(&mut self, query: &Query, columns: &[(String, Term)]) -> Result<String> {
        let mut text = String::new();
        if !query.order_by.is_empty() {
            text = self.line(-6) + &self.order_by(&query.order_by, columns)?;
        }
        text += &self.clause(-7, "OFFSET", &query.offset)?;
        text += &match &query.limit {
            Some(limit) if query.with_ties => {
                format!("{}FETCH FIRST ({}) ROWS WITH TIES", self.line(-7), self.expr(limit)?.text)
            }
            limit => self.clause(-7, "LIMIT", limit)?,
        };
        text.extend(query.locking.iter().map(|locking| format!("{}{locking}", self.line(-7))));
        Ok(text)
    }

    pub(super) fn order_by(&mut self, keys: &[OrderBy], outputs: &[(String, Term)]) -> Result<String> {
        let keys =
            keys.iter().map(|key| Ok(self.key(&key.expr, outputs)? + direction(key.descending, key.nulls_first)));
        Ok(format!("ORDER BY {}", keys.collect::<Result<Vec<_>>>()?.join(", ")))
    }

    pub(super) fn keys(&mut self, keys: &[Expr], outputs: &[(String, Term)]) -> Result<Vec<String>> {
        keys.iter().map(|key| self.key(key, outputs)).collect()
    }

    /// The name or number of an output column is replaced with its expression.
    fn key(&mut self, key: &Expr, outputs: &[(String, Term)]) -> Result<String> {
        let output = outputs.iter().zip(1..).find(|((name, _), number)| match &key.kind {
            ExprKind::Literal(Literal::Integer(wanted)) => wanted == number,
            ExprKind::Column(parts) => matches!(&parts[..], [wanted] if wanted == name),
            _ => false,
        });
        let term = match output {
            Some(((_, Term { form: Form::Constant | Form::Untyped(_), .. }), number)) => return Ok(number.to_string()),
            Some(((_, term), _)) => self.repeat(term)?,
            None => self.expr(key)?,
        };
        let is_plain = matches!(term.form, Form::Column(_) | Form::Constant);
        Ok(parenthesized_if(term.form == Form::Call || (self.pretty && !is_plain), &term.text))
    }
}
