//! Turns expressions and queries into stored text whose meaning depends on no setting, and keeps the names in that
//! text up to date.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_sql_syntax::ast::{Alias, Expr, ExprKind, Literal, Name, Query, TableRef, TypeName};
use lc_sql_syntax::visit::{Visitor, relations, walk_expr};
use lc_sql_syntax::{parse_expr, parse_query};
use lc_sql_txn::LockMode;
use lc_sql_types::{EnumLabel, Environment, Error, Moment, Result, Style, Type, TypeKind, Value, Zone, bail};

use super::lookup::{self, enum_of};
use super::without_position;
use crate::bind::{Clause, Dependencies, RowExpr, resolve_type};
use crate::context::Context;
use crate::schema::{ColumnDefault, ConstraintKind, Expression, KeySource, Object, Oid, Schema, Table};

/// Checks an expression over a table's row, and locks the objects that it names. Also returns it bound.
pub(super) fn store(
    cx: &mut Context,
    expr: &Expr,
    table: Option<&Table>,
    clause: Clause,
    target: Option<(Type, i32)>,
) -> Result<(Expression, RowExpr)> {
    lookup::with_locks(cx, LockMode::AccessShare, |cx| {
        let bound = RowExpr::bind(cx, expr, table, clause, target)?;
        let (mut expr, mut columns) = (expr.clone(), BTreeSet::new());
        let mut unqualify = EachColumn(|path: &mut Vec<String>| {
            path.drain(..path.len().saturating_sub(1));
            columns.insert(table.and_then(|table| Some(table.columns[table.find_column(path.first()?)?].id)));
        });
        unqualify.expr(&mut expr);
        let columns = columns.into_iter().collect::<Option<_>>();
        let columns = columns.ok_or_else(|| Error::unsupported("a whole-row reference in a table's definition"))?;
        let objects = qualify(cx, &cx.schema, Some(&bound.dependencies), |names| names.expr(&mut expr))?;
        let sql = expr.to_string();
        // Text that exceeds a limit of the parser would make the table unusable.
        parse_expr(&sql).map_err(without_position)?;
        Ok(((Expression { sql, columns, objects: objects.clone() }, bound), objects))
    })
}

/// The text of a view's query, which was bound with these dependencies.
pub(super) fn store_query(cx: &Context, query: &Query, dependencies: &Dependencies) -> Result<Expression> {
    let mut query = query.clone();
    let objects = qualify(cx, &cx.schema, Some(dependencies), |names| names.view(&mut query))?;
    let sql = query.to_string();
    parse_query(&sql).map_err(without_position)?;
    Ok(Expression { sql, columns: Vec::new(), objects })
}

/// Replaces the names of `cx.schema` in an object's text with those that the same objects and labels have in `new`.
pub(super) fn follow_renames(cx: &Context, new: &Schema, object: &mut Object) -> Result<()> {
    if let Object::View(view) = object {
        let mut query = parse_query(&view.query.sql)?;
        qualify(cx, new, None, |names| names.view(&mut query))?;
        Arc::make_mut(view).query.sql = query.to_string();
    }
    for expression in expressions_mut(object).into_iter().filter(|expression| !expression.objects.is_empty()) {
        let mut expr = parse_expr(&expression.sql)?;
        qualify(cx, new, None, |names| names.expr(&mut expr))?;
        expression.sql = expr.to_string();
    }
    Ok(())
}

pub(super) fn rename_column(object: &mut Object, from: &str, to: &str) -> Result<()> {
    for expression in expressions_mut(object) {
        let mut expr = parse_expr(&expression.sql)?;
        let rename =
            |path: &mut Vec<String>| path.iter_mut().filter(|name| *name == from).for_each(|name| to.clone_into(name));
        EachColumn(rename).expr(&mut expr);
        expression.sql = expr.to_string();
    }
    Ok(())
}

/// All expressions of an object except a view's query.
pub(super) fn expressions_mut(object: &mut Object) -> Vec<&mut Expression> {
    let Object::Table(table) = object else { return Vec::new() };
    let (table, mut all) = (Arc::make_mut(table), Vec::new());
    for column in &mut table.columns {
        if let ColumnDefault::Expression(expression) | ColumnDefault::Generated(expression) = &mut column.default {
            all.push(expression);
        }
    }
    for constraint in &mut table.constraints {
        if let ConstraintKind::Check(expression) = &mut constraint.kind {
            all.push(expression);
        }
    }
    for index in &mut table.indexes {
        all.extend(&mut index.predicate);
        for key in &mut index.keys {
            if let KeySource::Expression(expression) = &mut key.source {
                all.push(expression);
            }
        }
    }
    all
}

/// The name of a relation or enum, with its namespace.
pub(super) fn qualified_name(schema: &Schema, oid: Oid) -> Option<Name> {
    let (namespace, name) = match schema.relation(oid) {
        Some(relation) => (relation.namespace(), relation.name()),
        None => schema.enum_type(oid).map(|it| (it.namespace, &*it.name))?,
    };
    Some(Name::new(Some(&schema.namespace(namespace)?.name), name))
}

pub(super) fn add_cast(schema: &Schema, expr: &mut Expr, ty: Type) {
    let name = qualified_name(schema, ty.base().oid()).unwrap_or_else(|| Name::new(Some("pg_catalog"), ty.name()));
    let ty = Box::new(TypeName { name, modifiers: Vec::new(), array: ty.is_array() });
    expr.kind = ExprKind::Cast { operand: Box::new(expr.clone()), ty };
}

struct EachColumn<F>(F);

impl<F: FnMut(&mut Vec<String>)> Visitor for EachColumn<F> {
    fn expr(&mut self, expr: &mut Expr) {
        match &mut expr.kind {
            ExprKind::Column(path) => self.0(path),
            ExprKind::Star(_) => self.0(&mut Vec::new()),
            _ => walk_expr(self, expr),
        }
    }
}

/// Runs a [`Qualifier`], and returns the objects that the tree names.
fn qualify(
    cx: &Context,
    new: &Schema,
    bound: Option<&Dependencies>,
    visit: impl FnOnce(&mut Qualifier),
) -> Result<Vec<Oid>> {
    let literals = bound.iter().flat_map(|bound| &bound.literals).map(|(at, ty, _)| (*at, *ty));
    let literals = literals.filter(|(at, ty)| *at > 0 && has_unstable_text(*ty)).collect();
    let mut qualifier = Qualifier { cx, new, literals, objects: BTreeSet::new(), outcome: Ok(()) };
    visit(&mut qualifier);
    qualifier.outcome.map(|()| qualifier.objects.into_iter().collect())
}

/// True if the meaning of a literal can depend on the schema, the settings or the time.
fn has_unstable_text(ty: Type) -> bool {
    ty.base().kind() == TypeKind::Enum || ty.base().is_reg() || ty.base().category() == 'D'
}

/// Reads names and literals as `cx` does, and writes them in full as they are in `new`.
struct Qualifier<'a> {
    cx: &'a Context<'a>,
    new: &'a Schema,
    /// By position, the types that the binder gave to literals.
    literals: BTreeMap<u32, Type>,
    objects: BTreeSet<Oid>,
    outcome: Result<()>,
}

impl Qualifier<'_> {
    fn view(&mut self, query: &mut Query) {
        self.query(query);
        relations(query, |table| self.relation(table));
    }

    fn relation(&mut self, table: &mut TableRef) {
        let oid = lookup::find_relation(self.cx, &table.name).ok().map(|relation| relation.oid());
        if let Some(name) = oid.and_then(|oid| qualified_name(self.new, oid)) {
            if name.name != table.name.name {
                table.alias.get_or_insert_with(|| Alias { name: table.name.name.clone(), columns: Vec::new() });
            }
            table.name = name;
            self.objects.extend(oid);
        } else if table.name.schema.is_none() {
            let has_table = |namespace: &&str| lookup::is_system_relation(namespace, &table.name.name);
            table.name.schema = lookup::SYSTEM_NAMESPACES.into_iter().find(has_table).map(str::to_owned);
        }
    }

    fn literal(&mut self, text: &mut String, ty: &TypeName) -> Result<()> {
        let (ty, _) = resolve_type(self.cx, ty)?;
        if !has_unstable_text(ty) {
            return Ok(());
        }
        let value = Value::from_text(text, ty, self.cx)?;
        let items = value.as_array().map_or(std::slice::from_ref(&value), |array| &array.items);
        if let Some(new) = self.new.enum_type(ty.base().oid())
            && items
                .iter()
                .filter_map(|item| item.as_int().ok())
                .any(|rank| new.labels.iter().all(|it| it.rank != rank))
        {
            bail!(DEPENDENT_OBJECTS_STILL_EXIST, "the definition of a table or view has the value '{text}'");
        }
        if ty.base().is_reg() {
            let oids = items.iter().filter_map(|item| Some(item.as_int().ok()? as Oid));
            self.objects
                .extend(oids.filter(|oid| self.new.object(*oid).is_some() || self.new.relation(*oid).is_some()));
        }
        *text = value.to_text(ty, self)?;
        Ok(())
    }

    /// Removes the namespace from `namespace.relation.column` if that name changes. The relation keeps its alias.
    fn column_prefix(&self, path: &mut Vec<String>, columns: usize) {
        if let [.., namespace, name] = &path[..path.len() - columns]
            && let Some(relation) = self.cx.schema.find_relation(&[], Some(namespace), name)
            && qualified_name(self.new, relation.oid()) != Some(Name::new(Some(namespace), name))
        {
            path.drain(..path.len() - columns - 1);
        }
    }
}

impl Visitor for Qualifier<'_> {
    fn expr(&mut self, expr: &mut Expr) {
        if let (ExprKind::Literal(Literal::String(_)), Some(ty)) = (&expr.kind, self.literals.get(&expr.pos.0)) {
            add_cast(self.new, expr, *ty);
        }
        match &mut expr.kind {
            ExprKind::Cast { operand, ty } => {
                if let ExprKind::Literal(Literal::String(text)) = &mut operand.kind {
                    if let Err(error) = self.literal(text, ty) {
                        self.outcome = Err(error);
                    }
                    return self.type_name(ty);
                }
            }
            ExprKind::Column(path) => self.column_prefix(path, 1),
            ExprKind::Star(path) => self.column_prefix(path, 0),
            _ => {}
        }
        walk_expr(self, expr);
    }

    fn type_name(&mut self, name: &mut TypeName) {
        if let Ok((ty, _)) = resolve_type(self.cx, name)
            && let Some(qualified) = qualified_name(self.new, ty.base().oid())
        {
            (name.name, name.array) = (qualified, ty.is_array());
            self.objects.extend(enum_of(ty));
        }
    }
}

/// The environment in which literals are written.
impl Environment for Qualifier<'_> {
    fn time_zone(&self) -> Zone {
        Zone::utc()
    }

    fn style(&self) -> Style {
        Style::default()
    }

    fn unix_micros(&self, moment: Moment) -> i64 {
        self.cx.unix_micros(moment)
    }

    fn random(&self) -> u64 {
        self.cx.random()
    }

    fn check_interrupt(&self) -> Result<()> {
        self.cx.check_interrupt()
    }

    fn enum_labels(&self, oid: u32) -> Result<Arc<[EnumLabel]>> {
        self.new.enum_type(oid).map_or_else(|| self.cx.enum_labels(oid), |it| Ok(it.labels.clone()))
    }

    fn object_oid(&self, ty: Type, name: &str) -> Result<u32> {
        self.cx.object_oid(ty, name)
    }

    fn object_name(&self, ty: Type, oid: u32) -> Result<Option<String>> {
        let name = qualified_name(self.new, oid).or_else(|| Some(Name::new(None, &self.new.namespace(oid)?.name)));
        name.map_or_else(|| self.cx.object_name(ty, oid), |name| Ok(Some(name.to_string())))
    }
}
