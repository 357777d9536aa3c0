//! The names that an expression can see.

use std::mem;
use std::sync::Arc;

use lc_sql_syntax::ast;
use lc_sql_types::{Error, Result, Type, Value, bail, error};

use super::cte::Cte;
use super::{Binder, Output, SystemValue};
use crate::access::Privileges;
use crate::expr::{Clause, Expr, Fields, Op, Slot};
use crate::plan::node::{AggregateCall, Window};
use crate::schema::{Oid, Table};

/// The hidden columns of PostgreSQL's tables.
pub(super) const SYSTEM_COLUMNS: [&str; 6] = ["ctid", "tableoid", "xmin", "xmax", "cmin", "cmax"];

/// The tables and row id slots that `FOR UPDATE` would lock, or the construct that forbids it.
pub(super) type Lockable = Result<Vec<(Arc<Table>, Slot, Option<Expr>)>, &'static str>;

/// The state of one query while it is bound.
#[derive(Default)]
pub(super) struct Level {
    /// The columns of enclosing queries have lower slots.
    pub first_slot: Slot,
    pub clause: Clause,
    pub ctes: Vec<Cte>,
    pub ranges: Vec<Range>,
    /// The number of ranges that are out of scope, for a join condition or a subquery without `LATERAL`.
    pub hidden: usize,
    pub aggregates: Vec<(Slot, AggregateCall)>,
    /// The calls of `GROUPING`.
    pub groupings: Vec<(Slot, Vec<Expr>)>,
    pub named_windows: Vec<(String, ast::Window)>,
    pub windows: Vec<Window>,
    /// With `GROUP BY` or `DISTINCT`, the subqueries so far, so that repetitions become equal expressions.
    pub subqueries: Option<Vec<(ast::Query, Expr)>>,
}

/// An item of `FROM`.
pub(super) struct Range {
    /// Empty for a join without an alias.
    pub name: String,
    /// The namespace that can qualify `name`.
    pub namespace: Option<String>,
    /// The user's table or view.
    pub relation: Option<Oid>,
    pub columns: Vec<Output>,
    /// The columns of the table or view as it is now, if an alias or a view's text has other names or fewer columns.
    pub row: Option<Vec<Output>>,
    /// The columns need a qualifier, because a join lists them again.
    pub qualified_only: bool,
    /// In scope, but a lateral reference to it is an error.
    pub forbidden: bool,
    /// The name stands for the only column instead of a record.
    pub scalar: bool,
    /// A slot that is NULL when an outer join has found no row.
    pub marker: Option<Slot>,
    pub primary_key: Vec<Slot>,
    /// `ctid` and the like. Only their names select them.
    pub system: Vec<(&'static str, Expr)>,
    pub lockable: Lockable,
}

impl Range {
    pub fn new(name: &str, columns: Vec<Output>) -> Range {
        Range {
            name: name.to_owned(),
            namespace: None,
            relation: None,
            columns,
            row: None,
            qualified_only: false,
            forbidden: false,
            scalar: false,
            marker: None,
            primary_key: vec![],
            system: vec![],
            lockable: Ok(vec![]),
        }
    }

    pub fn aliased(mut self, alias: Option<&ast::Alias>) -> Result<Range> {
        if let Some(alias) = alias {
            if self.relation.is_some() && !alias.columns.is_empty() {
                self.row.get_or_insert_with(|| self.columns.clone());
            }
            rename(&mut self.columns, &alias.columns, "table", &alias.name)?;
            (self.name, self.namespace) = (alias.name.clone(), None);
        }
        Ok(self)
    }

    fn visible(&self) -> impl Iterator<Item = &Output> {
        self.columns.iter().filter(|column| !column.is_hidden)
    }

    pub fn row_columns(&self) -> &[Output] {
        self.row.as_ref().unwrap_or(&self.columns)
    }

    /// `fields` are those of [`Range::row_columns`].
    fn whole_row(&self, fields: Fields) -> Expr {
        if self.scalar {
            return self.columns[0].expr.clone();
        }
        let values = self.row_columns().iter().filter(|column| !column.is_hidden).map(|column| column.expr.clone());
        let ty = self.relation.map_or(Type::RECORD, Type::composite);
        let row = Expr::new(Op::Row(fields), values.collect(), ty);
        let Some(marker) = self.marker else { return row };
        Expr::new(Op::Case, vec![Expr::slot(marker, Type::BOOL), row, Expr::constant(Value::Null, ty)], ty)
    }

    fn permitted(&self) -> Result<&Range> {
        if self.forbidden {
            bail!(INVALID_COLUMN_REFERENCE, "invalid reference to FROM-clause entry for table \"{}\"", self.name);
        }
        Ok(self)
    }
}

fn visible_fields(columns: &[Output]) -> Fields {
    columns.iter().filter(|column| !column.is_hidden).map(|column| (column.name.clone(), column.expr.ty)).collect()
}

pub(super) fn rename(columns: &mut [Output], names: &[String], kind: &str, name: &str) -> Result<()> {
    let (available, specified) = (columns.iter().filter(|column| !column.is_hidden).count(), names.len());
    if specified > available {
        bail!(
            INVALID_COLUMN_REFERENCE,
            "{kind} \"{name}\" has {available} columns available but {specified} columns specified"
        );
    }
    columns
        .iter_mut()
        .filter(|column| !column.is_hidden)
        .zip(names)
        .for_each(|(column, name)| column.name.clone_from(name));
    Ok(())
}

/// The only column with this name.
fn find_column<'a>(ranges: impl Iterator<Item = &'a Range>, name: &str) -> Result<Option<Output>> {
    let columns = ranges.flat_map(|range| range.columns.iter().map(move |column| (range, column)));
    let mut found = columns.filter(|(_, column)| column.name == name);
    let Some((range, column)) = found.next() else { return Ok(None) };
    if found.next().is_some() {
        bail!(AMBIGUOUS_COLUMN, "column reference \"{name}\" is ambiguous");
    }
    range.permitted().map(|_| Some(column.clone()))
}

impl Level {
    /// The ranges whose columns need no qualifier.
    pub fn open_ranges(&self) -> impl Iterator<Item = &Range> {
        self.ranges[self.hidden..].iter().filter(|range| !range.qualified_only)
    }

    pub fn find_aggregate<'a>(&self, expr: &'a Expr) -> Option<&'a Expr> {
        let slots = || self.aggregates.iter().map(|call| call.0).chain(self.groupings.iter().map(|call| call.0));
        expr.find(&|part| part.as_slot().is_some_and(|slot| slots().any(|other| other == slot)))
    }

    pub fn find_window_call<'a>(&self, expr: &'a Expr) -> Option<&'a Expr> {
        expr.find(&|part| {
            self.windows.iter().flat_map(|window| &window.calls).any(|call| part.as_slot() == Some(call.0))
        })
    }

    pub fn add_range(&mut self, range: Range) -> Result<()> {
        let apart = |other: &Range| matches!((&range.namespace, &other.namespace), (Some(a), Some(b)) if a != b);
        if !range.name.is_empty() && self.ranges.iter().any(|other| other.name == range.name && !apart(other)) {
            bail!(DUPLICATE_ALIAS, "table name \"{}\" specified more than once", range.name);
        }
        self.ranges.push(range);
        Ok(())
    }
}

impl Binder<'_, '_> {
    /// Innermost first.
    pub(super) fn levels(&self) -> impl Iterator<Item = &Level> {
        [&self.level].into_iter().chain(self.outer.iter().rev())
    }

    /// The level that is this many queries further out.
    pub(super) fn level_at(&mut self, distance: usize) -> &mut Level {
        let index = self.outer.len() - distance;
        self.outer.get_mut(index).unwrap_or(&mut self.level)
    }

    /// Binds a query of its own, after its CTEs.
    pub(super) fn in_level<T>(
        &mut self,
        with: &Option<ast::With>,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.outer.push(mem::replace(&mut self.level, Level { first_slot: self.slots, ..Level::default() }));
        let bound = self.nested(|binder| {
            with.iter().try_for_each(|with| binder.with(with))?;
            bind(binder)
        })?;
        self.level = self.outer.pop().unwrap_or_default();
        Ok(bound)
    }

    pub(super) fn in_clause<T>(&mut self, clause: Clause, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let previous = mem::replace(&mut self.level.clause, clause);
        let bound = bind(self);
        self.level.clause = previous;
        bound
    }

    /// Binds with the first `count` ranges out of scope.
    pub(super) fn hiding<T>(&mut self, count: usize, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.level.hidden = count;
        let bound = bind(self)?;
        self.level.hidden = 0;
        Ok(bound)
    }

    pub(super) fn find_range(&self, names: &[String]) -> Result<&Range> {
        let (namespace, name) = match names {
            [name] => (None, name),
            [namespace, name] => (Some(namespace), name),
            [database, namespace, name] if *database == self.cx.session.database.name => (Some(namespace), name),
            [_, _, _] => return Err(Error::unsupported("a reference to another database")),
            _ => bail!(SYNTAX_ERROR, "improper qualified name (too many dotted names): {}", names.join(".")),
        };
        let is_named =
            |range: &&Range| range.name == *name && (namespace.is_none() || range.namespace.as_ref() == namespace);
        for level in self.levels() {
            let mut found = level.ranges[level.hidden..].iter().filter(is_named);
            match (found.next(), found.next()) {
                (Some(range), None) => return range.permitted(),
                (Some(_), Some(_)) => bail!(AMBIGUOUS_ALIAS, "table reference \"{name}\" is ambiguous"),
                _ => {}
            }
        }
        if self.levels().flat_map(|level| &level.ranges).any(|range| range.name == *name) {
            bail!(UNDEFINED_TABLE, "invalid reference to FROM-clause entry for table \"{name}\"");
        }
        bail!(UNDEFINED_TABLE, "missing FROM-clause entry for table \"{name}\"")
    }

    /// A column, or else the whole row of a range.
    pub(super) fn column(&mut self, names: &[String], pos: u32) -> Result<Output> {
        if self.level.clause == Clause::Default {
            return Err(error!(FEATURE_NOT_SUPPORTED, "cannot use column reference in DEFAULT expression").at(pos));
        }
        let found = match names {
            [] => Ok(None),
            [name] => self.levels().find_map(|level| find_column(level.open_ranges(), name).transpose()).transpose(),
            [range @ .., name] => self.find_range(range).and_then(|range| find_column([range].into_iter(), name)),
        };
        if let Some(variable) = self.variable_instead(names, &found).map_err(|error| error.at(pos))? {
            return Ok(Output::new(names.last().map_or("", |name| name), variable.at(pos)));
        }
        match (found.map_err(|error| error.at(pos))?, names) {
            (Some(column), _) => self.refer(column, pos),
            (None, [name]) if self.find_range(names).is_ok() => Ok(Output::new(name, self.whole_row(names, pos)?)),
            (None, [range @ .., name]) if SYSTEM_COLUMNS.contains(&name.as_str()) => {
                self.system_column(range, name).map_err(|error| error.at(pos))
            }
            (None, [name]) => Err(error!(UNDEFINED_COLUMN, "column \"{name}\" does not exist").at(pos)),
            (None, _) => Err(error!(UNDEFINED_COLUMN, "column {} does not exist", names.join(".")).at(pos)),
        }
    }

    fn system_column(&mut self, qualifier: &[String], name: &str) -> Result<Output> {
        let tables = |level: &'_ Level| level.ranges[level.hidden..].iter().filter(|it| !it.system.is_empty()).count();
        let ranges = match (qualifier, self.levels().find(|level| tables(level) > 0)) {
            ([], level) => {
                level.iter().flat_map(|it| &it.ranges[it.hidden..]).filter(|it| !it.system.is_empty()).collect()
            }
            _ => vec![self.find_range(qualifier)?],
        };
        let (relation, found) = match ranges[..] {
            [range] if !range.system.is_empty() => {
                (range.relation, range.system.iter().find(|it| it.0 == name).cloned())
            }
            [] | [_] => bail!(UNDEFINED_COLUMN, "column \"{name}\" does not exist"),
            _ => bail!(AMBIGUOUS_COLUMN, "column reference \"{name}\" is ambiguous"),
        };
        // No grant can name column 0, so this needs the privilege on the whole table.
        relation.into_iter().for_each(|relation| self.need_column((relation, 0), Privileges::SELECT));
        let (_, expr) = found.ok_or_else(|| Error::unsupported(format!("system column \"{name}\" in this place")))?;
        self.system_values.extend(expr.as_slot().filter(|_| name == "ctid").map(|slot| (slot, SystemValue::RowId)));
        Ok(Output::new(name, expr))
    }

    pub(super) fn whole_row(&mut self, names: &[String], pos: u32) -> Result<Expr> {
        if let Some(variable) = self.variable_for_range(names)? {
            return Ok(variable);
        }
        let range = self.find_range(names).map_err(|error| error.at(pos))?;
        let origins = Vec::from_iter(range.row_columns().iter().filter(|it| !it.is_hidden).filter_map(|it| it.origin));
        let (relation, fields) = (range.relation, visible_fields(range.row_columns()));
        let row = range.whole_row(fields.clone());
        if range.row.is_some() {
            let written = visible_fields(&range.columns);
            self.written_fields.push((fields, written));
        }
        relation.into_iter().for_each(|relation| self.need(relation, Privileges::SELECT));
        origins
            .into_iter()
            .filter(|_| relation.is_some())
            .for_each(|origin| self.need_column(origin, Privileges::SELECT));
        Ok(self.refer(Output::new("", row), pos)?.expr)
    }

    /// The columns of `*` or `t.*`.
    pub(super) fn star(&mut self, names: &[String], pos: u32) -> Result<Vec<Output>> {
        if let Some(variable) = self.variable_for_range(names)? {
            let (record, fields) = self.with_fields(variable)?;
            let field = |(index, (name, ty)): (usize, &(String, Type))| {
                Output::new(name, self.field_at(record.clone(), index, *ty))
            };
            return Ok(fields.iter().enumerate().map(field).collect());
        }
        let ranges: Vec<_> = match names {
            [] => self.level.open_ranges().collect(),
            _ => vec![self.find_range(names).map_err(|error| error.at(pos))?],
        };
        if ranges.is_empty() {
            return Err(error!(SYNTAX_ERROR, "SELECT * with no tables specified is not valid").at(pos));
        }
        let columns: Vec<_> = ranges.iter().flat_map(|range| range.visible().cloned()).collect();
        columns.into_iter().map(|column| self.refer(column, pos)).collect()
    }

    /// Records the use of a column.
    pub(super) fn refer(&mut self, mut column: Output, pos: u32) -> Result<Output> {
        fn place(expr: &mut Expr, pos: u32) {
            expr.pos = pos;
            expr.args.iter_mut().for_each(|arg| place(arg, pos));
        }
        place(&mut column.expr, pos);
        column.expr.collation = column.expr.collation.weakened();
        self.charge(column.expr.size())?;
        if let Some(dependencies) = self.own_dependencies() {
            dependencies.columns.extend(column.origin);
        }
        column.origin.into_iter().for_each(|origin| self.need_column(origin, Privileges::SELECT));
        Ok(Output { is_hidden: false, ..column })
    }
}
