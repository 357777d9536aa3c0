//! Turns expressions and queries into stored text whose meaning depends on no setting, and keeps the names in that
//! text up to date.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_sql_syntax::ast::{Alias, Call, Expr, ExprKind, Literal, Name, Query, TableRef, TypeName};
use lc_sql_syntax::visit::{Visitor, relations, walk_expr};
use lc_sql_syntax::{parse_expr, parse_query};
use lc_sql_txn::LockMode;
use lc_sql_types::{EnumLabel, Environment, Error, Fields, Moment, Result, Style, Type, TypeKind, Value, Zone, bail};

use super::{lookup, without_position};
use crate::bind::{find_collation, resolve_declared, resolve_type};
use crate::context::Context;
use crate::expr::{Clause, Dependencies, RowExpr};
use crate::schema::{Body, ColumnDefault, ConstraintKind, Expression, KeySource, Object, Oid, Schema, Table, View};
pub(super) use crate::system::namespace_name;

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
            let id = table.and_then(|table| Some(table.columns[table.find_column(path.last()?)?].id));
            // A trigger's condition keeps `old` and `new`, and may read whole rows.
            if clause != Clause::Trigger {
                path.drain(..path.len().saturating_sub(1));
            }
            columns.extend((id.is_some() || clause != Clause::Trigger).then_some(id));
        });
        unqualify.expr(&mut expr);
        let columns = columns.into_iter().collect::<Option<_>>();
        let columns = columns.ok_or_else(|| Error::unsupported("a whole-row reference in a table's definition"))?;
        let objects = qualify(cx, &cx.schema, Known::Bound(&bound.dependencies), |names| names.expr(&mut expr))?;
        let sql = expr.to_string();
        // Text that exceeds a limit of the parser would make the table unusable.
        parse_expr(&sql).map_err(without_position)?;
        Ok(((Expression { sql, columns, objects: objects.clone() }, bound), objects))
    })
}

/// The text of an expression that is used once, and that another session may evaluate.
pub(super) fn qualified(cx: &Context, expr: &Expr, bound: &RowExpr) -> Result<String> {
    let mut expr = expr.clone();
    qualify(cx, &cx.schema, Known::Bound(&bound.dependencies), |names| names.expr(&mut expr))?;
    Ok(expr.to_string())
}

/// The text of a view's query, which was bound with these dependencies.
pub(super) fn store_query(cx: &Context, query: &Query, dependencies: &Dependencies) -> Result<Expression> {
    let mut query = query.clone();
    let objects = qualify(cx, &cx.schema, Known::Bound(dependencies), |names| names.view(&mut query))?;
    let sql = query.to_string();
    parse_query(&sql).map_err(without_position)?;
    Ok(Expression { sql, columns: Vec::new(), objects })
}

/// Replaces the names of `cx.schema` in an object's text with those that the same objects and labels have in `new`.
pub(super) fn follow_renames(cx: &Context, new: &Schema, object: &mut Object) -> Result<()> {
    for stored in queries_mut(object) {
        let mut query = parse_query(&stored.sql)?;
        qualify(cx, new, Known::Stored(&stored.objects), |names| names.view(&mut query))?;
        stored.sql = query.to_string();
    }
    for expression in expressions_mut(object).into_iter().filter(|expression| !expression.objects.is_empty()) {
        let mut expr = parse_expr(&expression.sql)?;
        qualify(cx, new, Known::Stored(&expression.objects), |names| names.expr(&mut expr))?;
        expression.sql = expr.to_string();
    }
    Ok(())
}

pub(super) fn rename_column(object: &mut Object, from: &str, to: &str) -> Result<()> {
    for expression in expressions_mut(object) {
        let mut expr = parse_expr(&expression.sql)?;
        let rename = |path: &mut Vec<String>| {
            path.last_mut().into_iter().filter(|name| *name == from).for_each(|name| to.clone_into(name))
        };
        EachColumn(rename).expr(&mut expr);
        expression.sql = expr.to_string();
    }
    Ok(())
}

/// The views that an object is or contains.
pub(super) fn views_mut(object: &mut Object) -> Vec<&mut View> {
    let (policies, materialized) = match object {
        Object::View(view) => return vec![Arc::make_mut(view)],
        Object::Table(table) => {
            let table = Arc::make_mut(table);
            (&mut table.security.policies, &mut table.materialized)
        }
        _ => return Vec::new(),
    };
    let conditions = policies.iter_mut().flat_map(|it| it.using.iter_mut().chain(&mut it.check));
    conditions.chain(materialized.iter_mut().map(|it| &mut it.view)).map(Arc::make_mut).collect()
}

/// The texts of an object that are whole queries.
pub(super) fn queries_mut(object: &mut Object) -> Vec<&mut Expression> {
    match object {
        Object::Function(function) => match &mut Arc::make_mut(function).body {
            Body::Query(query) => vec![query],
            Body::Aggregate(it) => it.finish.iter_mut().chain([&mut it.transition]).collect(),
            Body::Sql(_) | Body::Plpgsql(_) => Vec::new(),
        },
        other => views_mut(other).into_iter().map(|view| &mut view.query).collect(),
    }
}

/// The other texts of an object.
pub(super) fn expressions_mut(object: &mut Object) -> Vec<&mut Expression> {
    let mut keys = Vec::new();
    let (columns, constraints, indexes, triggers): (&mut [_], &mut [_], &mut [_], &mut [_]) = match object {
        Object::Table(table) => {
            let table = Arc::make_mut(table);
            keys.extend(table.partitioning.iter_mut().flat_map(|it| &mut it.keys));
            (&mut table.columns, &mut table.constraints, &mut table.indexes, &mut table.triggers)
        }
        Object::Domain(domain) => {
            let domain = Arc::make_mut(domain);
            (std::slice::from_mut(&mut domain.value), &mut domain.checks, &mut [], &mut [])
        }
        Object::Function(it) => {
            return Arc::make_mut(it).parameters.iter_mut().flat_map(|it| &mut it.default).collect();
        }
        _ => return Vec::new(),
    };
    let mut all = Vec::from_iter(triggers.iter_mut().flat_map(|it| &mut it.condition));
    for column in columns {
        if let ColumnDefault::Expression(expression) | ColumnDefault::Generated(expression) = &mut column.default {
            all.push(expression);
        }
    }
    for constraint in constraints {
        if let ConstraintKind::Check(expression) = &mut constraint.kind {
            all.push(expression);
        }
    }
    for index in indexes {
        all.extend(&mut index.predicate);
        keys.extend(&mut index.keys);
    }
    for key in keys {
        if let KeySource::Expression(expression) = &mut key.source {
            all.push(expression);
        }
    }
    all
}

/// The name of an object or index, with its namespace.
pub(super) fn qualified_name(schema: &Schema, oid: Oid) -> Option<Name> {
    let (namespace, name) = match schema.relation(oid) {
        Some(relation) => (relation.namespace(), relation.name()),
        None => schema.object(oid).map(Object::header).map(|it| (it.namespace, &*it.name))?,
    };
    Some(Name::new(Some(namespace_name(schema, namespace)?), name))
}

/// The name of a user's or an extension's type, with its namespace.
fn qualified_type(schema: &Schema, ty: Type) -> Option<Name> {
    let (namespace, name) = schema.name_of_type(ty)?;
    Some(Name::new(Some(namespace_name(schema, namespace)?), name))
}

pub(super) fn add_cast(schema: &Schema, expr: &mut Expr, ty: Type) {
    let name = qualified_type(schema, ty).unwrap_or_else(|| Name::new(Some("pg_catalog"), ty.name()));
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

/// What tells the functions that a text calls.
#[derive(Clone, Copy)]
enum Known<'a> {
    /// It is new, and has just been bound.
    Bound(&'a Dependencies),
    /// It is stored with these objects.
    Stored(&'a [Oid]),
}

/// Runs a [`Qualifier`], and returns the objects that the tree names.
fn qualify(cx: &Context, new: &Schema, known: Known, visit: impl FnOnce(&mut Qualifier)) -> Result<Vec<Oid>> {
    let bound = if let Known::Bound(it) = known { Some(it) } else { None };
    let literals = bound.iter().flat_map(|bound| &bound.literals).map(|(at, ty, _)| (*at, *ty));
    let literals = literals.filter(|(at, ty)| *at > 0 && has_unstable_text(*ty)).collect();
    let mut qualifier = Qualifier {
        cx,
        new,
        known,
        literals,
        objects: bound.map(|it| it.extensions.clone()).unwrap_or_default(),
        outcome: Ok(()),
    };
    visit(&mut qualifier);
    qualifier.outcome.map(|()| qualifier.objects.into_iter().collect())
}

/// True if the meaning of a literal can depend on the schema, the settings or the time.
fn has_unstable_text(ty: Type) -> bool {
    ty.base().kind() == TypeKind::Enum
        || ty.base().is_reg()
        || ty.base().subtype().unwrap_or(ty.base()).category() == 'D'
}

/// Reads names and literals as `cx` does, and writes them in full as they are in `new`.
struct Qualifier<'a> {
    cx: &'a Context<'a>,
    new: &'a Schema,
    known: Known<'a>,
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
            table.name = Name { is_only: table.name.is_only, ..name };
            self.objects.extend(oid);
        } else if table.name.schema.is_none() {
            let has_table = |namespace: &&str| lookup::is_system_relation(namespace, &table.name.name);
            table.name.schema = lookup::SYSTEM_NAMESPACES.into_iter().find(has_table).map(str::to_owned);
        }
    }

    fn call(&mut self, Call { name, .. }: &mut Call) {
        let (old, new) = (&*self.cx.schema, self.new);
        let of_extension = |extension: &str| {
            lc_sql_types::functions_named(&name.name).iter().any(|it| it.extension == Some(extension))
        };
        let is_called = |oid: &&Oid| {
            let fits = match old.object(**oid) {
                Some(Object::Function(it)) => it.name == name.name,
                Some(Object::Extension(it)) => of_extension(&it.name),
                _ => false,
            };
            fits && qualified_name(old, **oid).is_some_and(|it| it.schema == name.schema)
        };
        let called = match self.known {
            Known::Bound(bound) => {
                Vec::from_iter(bound.calls.iter().filter(|it| it.0 == name.pos.0 && it.0 > 0).map(|it| it.1))
            }
            Known::Stored(objects) => Vec::from_iter(objects.iter().filter(is_called).copied()),
        };
        let new_name = |oid: &Oid| {
            let found = qualified_name(new, *oid)?;
            Some((found.schema, if new.function(*oid).is_some() { found.name } else { name.name.clone() }))
        };
        let mut names = BTreeSet::from_iter(called.iter().filter_map(new_name));
        if names.len() > 1 {
            self.outcome = Err(Error::unsupported("renaming one of several overloads that one definition calls"));
        } else if let Some(found) = names.pop_first() {
            (name.schema, name.name) = found;
            self.objects.extend(called);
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
            ExprKind::Call(call) => self.call(call),
            ExprKind::Collate { collation, .. } => {
                let oid = find_collation(self.cx, collation).ok().and_then(|it| it.object());
                oid.and_then(|oid| qualified_name(self.new, oid)).into_iter().for_each(|name| **collation = name);
                self.objects.extend(oid);
            }
            ExprKind::Column(path) => self.column_prefix(path, 1),
            ExprKind::Star(path) => self.column_prefix(path, 0),
            _ => {}
        }
        walk_expr(self, expr);
    }

    fn type_name(&mut self, name: &mut TypeName) {
        if let Ok(ty) = resolve_declared(self.cx, name).map(|it| it.named())
            && let Some(oid) = lookup::definition_of(&self.cx.schema, ty)
            && let Some(qualified) = qualified_type(self.new, ty)
        {
            (name.name, name.array) = (qualified, ty.is_array());
            self.objects.insert(oid);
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

    fn fields(&self, ty: Type) -> Result<Fields> {
        self.cx.fields(ty)
    }

    fn object_oid(&self, ty: Type, name: &str) -> Result<u32> {
        self.cx.object_oid(ty, name)
    }

    fn object_name(&self, ty: Type, oid: u32) -> Result<Option<String>> {
        if ty == Type::REGPROCEDURE {
            return self.cx.object_name(ty, oid);
        }
        let name = qualified_name(self.new, oid).or_else(|| Some(Name::new(None, &self.new.namespace(oid)?.name)));
        name.map_or_else(|| self.cx.object_name(ty, oid), |name| Ok(Some(name.to_string())))
    }
}
