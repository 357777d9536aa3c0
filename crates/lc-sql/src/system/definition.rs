//! The definitions of defaults, indexes and constraints, in PostgreSQL's words. Drivers parse this text.

use std::sync::Arc;

use lc_sql_syntax::ast::{ExprKind, Literal};
use lc_sql_syntax::{parse_expr, quote_ident};
use lc_sql_types::{Error, Result, Type, bail};

use super::deparse::{self, direction, identifiers, when};
use super::{names, relations};
use crate::context::Context;
use crate::schema::{
    Action, Column, ColumnId, Constraint, ConstraintKind, Expression, ForeignKey, Index, IndexKey, KeySource, Object,
    Oid, Relation, Table,
};

/// A `pg_node_tree`, which clients only pass to `pg_get_expr`. Here it is the SQL of a row of expressions.
pub(super) fn tree<'a>(expressions: impl IntoIterator<Item = &'a Expression>) -> Option<String> {
    let texts = Vec::from_iter(expressions.into_iter().map(|expression| &*expression.sql));
    (!texts.is_empty()).then(|| format!("ROW({})", texts.join(", ")))
}

/// A default that is only a string has the type of its column.
pub(super) fn default_tree(cx: &Context, column: &Column) -> Result<Option<String>> {
    let Some(default) = column.expression() else { return Ok(None) };
    let ExprKind::Literal(Literal::String(_) | Literal::Null) = parse_expr(&default.sql)?.kind else {
        return Ok(tree([default]));
    };
    let typmod = if column.ty == Type::INTERVAL { column.typmod } else { -1 };
    Ok(Some(format!("ROW({}::{})", default.sql, names::type_name(cx, column.ty, Some(typmod)))))
}

pub(super) fn print_tree(cx: &Context, tree: &str, table: Oid, pretty: bool) -> Result<String> {
    if let Some(printed) =
        super::members::print_policy(cx, tree, table, pretty).or_else(|| super::partitioning::print_bound(cx, tree))
    {
        return printed;
    }
    let ExprKind::Row(exprs) = parse_expr(tree)?.kind else {
        bail!(INVALID_PARAMETER_VALUE, "input is not an expression")
    };
    let columns = cx.schema.table(table).map_or(&[][..], |table| &table.columns);
    let texts = exprs.iter().map(|expr| deparse::expression(cx, expr, columns, pretty));
    Ok(texts.collect::<Result<Vec<_>>>()?.join(", "))
}

/// The code in `pg_constraint`, and the keywords.
pub(super) fn action(action: Action) -> (&'static str, &'static str) {
    match action {
        Action::Check => ("a", "NO ACTION"),
        Action::Restrict => ("r", "RESTRICT"),
        Action::Cascade => ("c", "CASCADE"),
        Action::SetNull => ("n", "SET NULL"),
        Action::SetDefault => ("d", "SET DEFAULT"),
    }
}

pub(super) fn parent<'a>(cx: &'a Context, key: &ForeignKey) -> Result<&'a Arc<Table>> {
    cx.schema.table(key.parent).ok_or_else(|| Error::internal("a foreign key refers to a missing table"))
}

fn column_names(table: &Table, ids: &[ColumnId]) -> String {
    identifiers(ids.iter().map(|&id| &table.column(id).name))
}

fn include(table: &Table, index: &Index) -> String {
    if index.include.is_empty() { String::new() } else { format!(" INCLUDE ({})", column_names(table, &index.include)) }
}

/// For a table or a domain.
pub(super) fn constraint_with_oid(cx: &Context, oid: Oid, pretty: bool) -> Result<Option<String>> {
    let Some(Object::Domain(domain)) = cx.schema.owner_of_part(oid).and_then(|owner| cx.schema.object(owner)) else {
        return cx.schema.constraint(oid).map(|(table, it)| constraint(cx, table, it, pretty)).transpose();
    };
    let Some(Constraint { kind: ConstraintKind::Check(check), validated, .. }) =
        domain.checks.iter().find(|it| it.oid == oid)
    else {
        return Ok(None);
    };
    let condition = deparse::domain_condition(cx, &parse_expr(&check.sql)?, &domain.value, pretty)?;
    Ok(Some(format!("CHECK ({condition}){}", when(!validated, " NOT VALID"))))
}

pub(super) fn constraint(cx: &Context, table: &Table, constraint: &Constraint, pretty: bool) -> Result<String> {
    let columns = column_names(table, &relations::constraint_columns(table, constraint));
    let index = constraint.index().and_then(|oid| table.index(oid));
    let mut text = match &constraint.kind {
        ConstraintKind::Check(check) => {
            format!("CHECK ({})", deparse::expression(cx, &parse_expr(&check.sql)?, &table.columns, pretty)?)
        }
        ConstraintKind::PrimaryKey { .. } => format!("PRIMARY KEY ({columns})"),
        ConstraintKind::Unique { .. } => {
            format!("UNIQUE {}({columns})", when(index.is_some_and(|it| it.nulls_not_distinct), "NULLS NOT DISTINCT "))
        }
        ConstraintKind::Exclusion { .. } => {
            let index = index.ok_or_else(|| Error::internal("a constraint has no index"))?;
            let keys = full_keys(cx, table, index, pretty)?.into_iter().zip(index.keys.iter().zip(&index.exclusion));
            let keys = keys
                .map(|(text, (key, symbol))| format!("{text} WITH {}", names::operator_name(cx, symbol, &[key.ty; 2])));
            format!("EXCLUDE USING {} ({})", index.method.name(), Vec::from_iter(keys).join(", "))
        }
        ConstraintKind::ForeignKey(key) => {
            let parent = parent(cx, key)?;
            let (name, referenced) =
                (names::relation_name(cx, Relation::Table(parent)), column_names(parent, &key.parent_columns));
            let mut text = format!("FOREIGN KEY ({columns}) REFERENCES {name}({referenced})");
            text += when(key.match_full, " MATCH FULL");
            for (event, effect) in [("UPDATE", key.on_update), ("DELETE", key.on_delete)] {
                text += when(effect != Action::Check, &format!(" ON {event} {}", action(effect).1));
            }
            text
        }
    };
    text.extend(index.map(|index| include(table, index)));
    if let Some(index) = index.filter(|index| !index.exclusion.is_empty()) {
        text += &storage_options(index);
        text.extend(predicate(cx, table, index, pretty)?.map(|it| format!(" WHERE ({it})")));
    }
    text += when(constraint.deferrable, " DEFERRABLE");
    text += when(constraint.initially_deferred, " INITIALLY DEFERRED");
    Ok(text + when(!constraint.validated, " NOT VALID"))
}

/// The whole statement if `column` is 0, otherwise only that column of the index.
pub(super) fn index(cx: &Context, oid: Oid, column: i64, pretty: bool) -> Result<Option<String>> {
    let Some(Relation::Index(table, index)) = cx.schema.relation(oid) else { return Ok(None) };
    if column != 0 {
        let keys =
            index.keys.iter().map(|key| index_key(cx, table, &key.source, pretty)).collect::<Result<Vec<_>>>()?;
        let mut all = keys.into_iter().chain(index.include.iter().map(|&id| column_names(table, &[id])));
        return Ok(Some(usize::try_from(column - 1).ok().and_then(|position| all.nth(position)).unwrap_or_default()));
    }
    let mut text = format!(
        "CREATE {}INDEX {} ON {}{} USING {} ({}){}{}",
        when(index.unique, "UNIQUE "),
        quote_ident(&index.name),
        when(table.is_partitioned(), "ONLY "),
        if pretty {
            names::relation_name(cx, Relation::Table(table))
        } else {
            names::qualified(cx, table.namespace, &table.name)
        },
        index.method.name(),
        full_keys(cx, table, index, pretty)?.join(", "),
        include(table, index),
        when(index.nulls_not_distinct, " NULLS NOT DISTINCT"),
    );
    text += &storage_options(index);
    text.extend(predicate(cx, table, index, pretty)?.map(|it| format!(" WHERE {it}")));
    Ok(Some(text))
}

/// Each key with its collation, operator class and direction.
fn full_keys(cx: &Context, table: &Table, index: &Index, pretty: bool) -> Result<Vec<String>> {
    let full = |key: &IndexKey| {
        let mut text = collated_key(cx, table, key, pretty)?;
        let prefix =
            names::extension_prefix(cx, index.class_of(key).and_then(|class| class.extension)).unwrap_or_default();
        text.extend(key.class.iter().map(|class| format!(" {prefix}{class}")));
        Ok(text + direction(key.descending, key.nulls_first))
    };
    index.keys.iter().map(full).collect()
}

pub(super) fn collated_key(cx: &Context, table: &Table, key: &IndexKey, pretty: bool) -> Result<String> {
    let collation = key.names_collation.then(|| format!(" COLLATE {}", names::collation_name(cx, key.collation)));
    Ok(index_key(cx, table, &key.source, pretty)? + collation.as_deref().unwrap_or_default())
}

fn storage_options(index: &Index) -> String {
    let options = index.options.iter().map(|option| match option.split_once('=') {
        Some((name, value)) if quote_ident(value) != value => format!("{name}={}", Literal::String(value.to_owned())),
        _ => option.clone(),
    });
    when(!index.options.is_empty(), &format!(" WITH ({})", Vec::from_iter(options).join(", "))).to_owned()
}

fn predicate(cx: &Context, table: &Table, index: &Index, pretty: bool) -> Result<Option<String>> {
    index
        .predicate
        .as_ref()
        .map(|it| deparse::expression(cx, &parse_expr(&it.sql)?, &table.columns, pretty))
        .transpose()
}

fn index_key(cx: &Context, table: &Table, source: &KeySource, pretty: bool) -> Result<String> {
    use ExprKind::{Call, Coalesce, Greatest, Least, NullIf};
    let expr = match source {
        KeySource::Column(id) => return Ok(column_names(table, &[*id])),
        KeySource::Expression(expression) => parse_expr(&expression.sql)?,
    };
    let text = deparse::expression(cx, &expr, &table.columns, pretty)?;
    Ok(if matches!(expr.kind, Call(_) | Coalesce(_) | Greatest(_) | Least(_) | NullIf(..)) {
        text
    } else {
        format!("({text})")
    })
}
