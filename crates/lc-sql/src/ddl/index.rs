//! `CREATE INDEX`.

use lc_sql_syntax::ast::{CreateIndex, Expr, ExprKind, IndexElement, Literal, ObjectKind};
use lc_sql_syntax::parse_expr;
use lc_sql_txn::LockMode;
use lc_sql_types::{Collation, Environment, Result, Terms, Type, TypeKind, bail, error};

use super::{collation, lookup, names, options, partitioning, save, text, without_position};
use crate::context::Context;
use crate::expr::Clause;
use crate::schema::operator_class::{CLASSES, Class};
use crate::schema::{Column, ColumnId, Expression, Index, IndexKey, IndexPhase, KeySource, Method, Table};
use crate::table::build_index;

pub(super) const COLUMNS_MAX: usize = 32;

pub(super) fn create(cx: &mut Context, create: &CreateIndex) -> Result<()> {
    let mut table = lookup::open_for_index(cx, &create.table)?;
    let before = table.clone();
    let mut index = define(cx, &table, create)?;
    if !claim_name(cx, &table, create)? {
        return Ok(());
    }
    (index.oid, index.storage) = (cx.txn.next_oid()?, cx.txn.create_storage()?);
    attach(cx, &mut table, index, create.name.as_deref(), "idx")?;
    save(cx, table)?;
    if create.table.is_only { Ok(()) } else { partitioning::propagate(cx, &before) }
}

/// False if the index exists, and the statement has `IF NOT EXISTS`.
pub(super) fn claim_name(cx: &mut Context, table: &Table, create: &CreateIndex) -> Result<bool> {
    let claim =
        |name: &String| names::claim_unless_exists(cx, ObjectKind::Index, table.namespace, name, create.if_not_exists);
    create.name.as_ref().map_or(Ok(true), claim)
}

/// The index of a statement, without an oid, a name and storage.
pub(super) fn define(cx: &mut Context, table: &Table, create: &CreateIndex) -> Result<Index> {
    let method = method(create)?;
    let predicate = create.predicate.as_ref().map(|expr| predicate(cx, table, expr)).transpose()?;
    let keys = create.elements.iter().map(|element| key(cx, table, method, element)).collect::<Result<_>>()?;
    let include = create.include.iter().map(|name| Ok(column(table, name)?.id)).collect::<Result<_>>()?;
    let (unique, nulls_not_distinct, options) =
        (create.unique, create.nulls_not_distinct, options::new(&create.options)?);
    Ok(with_layout(Index { predicate, unique, nulls_not_distinct, method, options, ..plain(keys, include)? }))
}

fn method(create: &CreateIndex) -> Result<Method> {
    let name = create.method.as_deref().unwrap_or("btree");
    let Some(method) = Method::ALL.into_iter().find(|it| it.name() == name) else {
        bail!(UNDEFINED_OBJECT, "access method \"{name}\" does not exist");
    };
    let missing = match method {
        Method::BTree => return Ok(method),
        _ if create.unique => "unique indexes",
        Method::Hash | Method::Gin | Method::Brin if !create.include.is_empty() => "included columns",
        Method::Hash | Method::SpGist if create.elements.len() > 1 => "multicolumn indexes",
        _ if create.elements.iter().any(|it| it.descending || it.nulls_first) => "a sort order",
        _ => return Ok(method),
    };
    bail!(FEATURE_NOT_SUPPORTED, "access method \"{name}\" does not support {missing}")
}

/// An ordered index serves more operators than an inverted one, but limits the size of its values.
pub(super) fn with_layout(mut index: Index) -> Index {
    let is_small = |ty: Type| ty.subtype().unwrap_or(ty).length() > 0 || matches!(ty, Type::INET | Type::CIDR);
    let terms = Vec::from_iter(index.keys.iter().map(|key| index.class_of(key).map(|class| class.terms)));
    let fits_order = index.keys.iter().zip(&terms).all(|(key, terms)| *terms == Some(Terms::Whole) && is_small(key.ty));
    let is_ordered = fits_order || !index.exclusion.is_empty();
    index.keys.iter_mut().zip(terms).for_each(|(key, terms)| key.terms = terms.filter(|_| !is_ordered));
    index
}

/// A plain index without a name and without entries.
pub(super) fn new(cx: &Context, keys: Vec<IndexKey>, include: Vec<ColumnId>) -> Result<Index> {
    let index = plain(keys, include)?;
    Ok(Index { oid: cx.txn.next_oid()?, storage: cx.txn.create_storage()?, ..index })
}

fn plain(keys: Vec<IndexKey>, include: Vec<ColumnId>) -> Result<Index> {
    if keys.len() + include.len() > COLUMNS_MAX {
        bail!(TOO_MANY_COLUMNS, "cannot use more than {COLUMNS_MAX} columns in an index");
    }
    Ok(Index {
        oid: 0,
        name: String::new(),
        storage: lc_sql_txn::StorageId(u64::MAX),
        keys,
        include,
        predicate: None,
        unique: false,
        nulls_not_distinct: false,
        deferrable: false,
        method: Method::BTree,
        exclusion: Vec::new(),
        options: Vec::new(),
        comment: None,
        versions: Vec::new(),
        is_invalid: false,
        phase: IndexPhase::Ready,
    })
}

/// Gives an index a claimed name, or generates one with `suffix`. Then builds it and adds it to the table.
pub(super) fn attach<'a>(
    cx: &mut Context,
    table: &'a mut Table,
    mut index: Index,
    name: Option<&str>,
    suffix: &str,
) -> Result<&'a Index> {
    index.name = name.map_or_else(|| generate_name(cx, table, &index, suffix), |name| Ok(name.to_owned()))?;
    build_index(cx, table, &mut index)?;
    table.indexes.push(index);
    Ok(&table.indexes[table.indexes.len() - 1])
}

pub(super) fn generate_name(cx: &mut Context, table: &Table, index: &Index, suffix: &str) -> Result<String> {
    let columns = if suffix == "pkey" { String::new() } else { column_names(table, index)?.join("_") };
    names::for_relation(cx, table, &columns, suffix)
}

/// Distinct names for the columns of an index.
fn column_names(table: &Table, index: &Index) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for source in
        index.keys.iter().map(|key| key.source.clone()).chain(index.include.iter().copied().map(KeySource::Column))
    {
        let base = match source {
            KeySource::Column(id) => table.column(id).name.clone(),
            KeySource::Expression(expression) => parse_expr(&expression.sql)?.column_name().replace("?column?", "expr"),
        };
        let numbered = (1..).map(|number| format!("{base}{number}"));
        names.extend([base.clone()].into_iter().chain(numbered).find(|name| !names.contains(name)));
    }
    Ok(names)
}

fn column<'a>(table: &'a Table, name: &str) -> Result<&'a Column> {
    table
        .find_column(name)
        .map(|at| &table.columns[at])
        .ok_or_else(|| error!(UNDEFINED_COLUMN, "column \"{name}\" does not exist"))
}

fn predicate(cx: &mut Context, table: &Table, expr: &Expr) -> Result<Expression> {
    Ok(text::store(cx, expr, Some(table), Clause::IndexPredicate, None)?.0)
}

/// An ascending key with the collation of its source, and without an order.
fn plain_key(cx: &mut Context, table: &Table, expr: &Expr) -> Result<IndexKey> {
    if let ExprKind::Column(path) = &expr.kind
        && let [name] = &path[..]
    {
        return column(table, name).map(|column| new_key(KeySource::Column(column.id), column.ty, column.collation));
    }
    let (expression, bound) = text::store(cx, expr, Some(table), Clause::IndexKey, None)?;
    let source = match (&expr.kind, &expression.columns[..]) {
        (ExprKind::Column(_), [id]) => KeySource::Column(*id),
        _ => KeySource::Expression(expression),
    };
    Ok(new_key(source, bound.ty(), collation::inherited(cx, bound.expr().collation)?))
}

fn new_key(source: KeySource, ty: Type, collation: Collation) -> IndexKey {
    let (descending, nulls_first, names_collation, order) = (false, false, false, Collation::DEFAULT);
    IndexKey { source, ty, descending, nulls_first, class: None, collation, names_collation, order, terms: None }
}

/// Completes a key with the collation and the operator class that its definition names.
fn ordered(
    cx: &mut Context,
    mut key: IndexKey,
    method: Method,
    named: Option<Collation>,
    operators: Option<&str>,
) -> Result<IndexKey> {
    key.class =
        if method.has_classes() { other_class(cx, method, key.ty, operators) } else { class(cx, key.ty, operators) }?;
    if let Some(named) = named.filter(|named| *named != key.collation && Collation::applies_to(key.ty)) {
        (key.collation, key.names_collation) = (named, true);
    }
    if !key.collation.is_deterministic() && key.class.as_ref().is_some_and(|class| class.ends_with("_pattern_ops")) {
        bail!(FEATURE_NOT_SUPPORTED, "nondeterministic collations are not supported for this operator class");
    }
    if Collation::orders(key.ty) && !key.class.as_ref().is_some_and(|class| class.ends_with("_pattern_ops")) {
        key.order = key.collation.or(Collation::of_type(key.ty)).or(cx.session.settings.collation).for_order();
    }
    Ok(key)
}

pub(super) fn key(cx: &mut Context, table: &Table, method: Method, element: &IndexElement) -> Result<IndexKey> {
    let (descending, nulls_first) = (element.descending, element.nulls_first);
    let key = IndexKey { descending, nulls_first, ..plain_key(cx, table, &element.expr)? };
    let named = collation::written(cx, element.collation.as_ref(), key.ty).map_err(without_position)?;
    let options = element
        .class_options
        .iter()
        .map(|it| format!("{}={}", it.name, Literal::String(it.value.clone().unwrap_or_default())));
    let options = Some(Vec::from_iter(options).join(", ")).filter(|it| !it.is_empty()).map(|it| format!(" ({it})"));
    let class = element.operator_class.as_ref().map(|it| it.name.clone() + options.as_deref().unwrap_or_default());
    ordered(cx, key, method, element.collation.as_ref().map(|_| named), class.as_deref())
}

pub(super) fn column_key(cx: &mut Context, column: &Column) -> Result<IndexKey> {
    ordered(cx, new_key(KeySource::Column(column.id), column.ty, column.collation), Method::BTree, None, None)
}

/// Like [`class`], for the other access methods. `written` may end with parameters, which have no effect.
fn other_class(cx: &mut Context, method: Method, ty: Type, written: Option<&str>) -> Result<Option<String>> {
    let (name, exists) =
        (written.and_then(|it| it.split(' ').next()), |it: &&Class| it.extension.is_none_or(|it| cx.has_extension(it)));
    let (method_name, type_name) = (method.name(), ty.display(cx));
    let class = match (Class::find(method, ty, name).filter(exists), name) {
        (Some(class), _) => class,
        (None, None) => bail!(
            UNDEFINED_OBJECT,
            "data type {type_name} has no default operator class for access method \"{method_name}\""
        ),
        (None, Some(name)) if CLASSES.iter().filter(exists).any(|it| it.method == method && it.name == name) => {
            bail!(DATATYPE_MISMATCH, "operator class \"{name}\" does not accept data type {type_name}")
        }
        (None, Some(name)) => {
            bail!(UNDEFINED_OBJECT, "operator class \"{name}\" does not exist for access method \"{method_name}\"")
        }
    };
    lookup::with_locks(cx, LockMode::AccessShare, |cx| {
        Ok(((), Vec::from_iter(class.extension.and_then(|it| Some(cx.schema.extension(it)?.oid)))))
    })?;
    Ok(written.filter(|it| !class.is_default || it.contains(' ')).map(str::to_owned))
}

/// Checks an operator class. None is the type's default.
fn class(cx: &Context, ty: Type, name: Option<&str>) -> Result<Option<String>> {
    if !ty.is_ordered() || ty.is_pseudo() {
        bail!(UNDEFINED_OBJECT, "data type {ty} has no default operator class for access method \"btree\"");
    }
    let Some(name) = name else { return Ok(None) };
    let is_text = matches!(ty, Type::TEXT | Type::VARCHAR);
    let (accepts, is_default) = match name.strip_suffix("_ops").unwrap_or_default() {
        "text_pattern" | "varchar_pattern" | "varchar" => (is_text, false),
        "bpchar_pattern" => (ty == Type::BPCHAR, false),
        "text" => (is_text, true),
        "array" => (ty.is_array(), true),
        "range" => (ty.subtype().is_some(), true),
        "enum" => (ty.kind() == TypeKind::Enum, true),
        other => match Type::from_name(other) {
            Some(named) => (named == ty, true),
            None => bail!(UNDEFINED_OBJECT, "operator class \"{name}\" does not exist for access method \"btree\""),
        },
    };
    if !accepts {
        bail!(DATATYPE_MISMATCH, "operator class \"{name}\" does not accept data type {}", ty.display(cx));
    }
    Ok((!is_default).then(|| name.to_owned()))
}

/// The same index for a table whose columns have the same names, but other ids or types.
pub(super) fn rebind(cx: &mut Context, from: &Table, index: &Index, to: &Table) -> Result<Index> {
    let mut index = index.clone();
    for key in &mut index.keys {
        let expr = match &key.source {
            KeySource::Column(id) => Expr::new(ExprKind::Column(vec![from.column(*id).name.clone()])),
            KeySource::Expression(expression) => parse_expr(&expression.sql)?,
        };
        let plain = IndexKey { descending: key.descending, nulls_first: key.nulls_first, ..plain_key(cx, to, &expr)? };
        *key = ordered(cx, plain, index.method, key.names_collation.then_some(key.collation), key.class.as_deref())?;
    }
    for id in &mut index.include {
        *id = column(to, &from.column(*id).name)?.id;
    }
    if let Some(old) = &mut index.predicate {
        *old = predicate(cx, to, &parse_expr(&old.sql)?)?;
    }
    Ok(with_layout(index))
}
