//! The catalogs and definitions of partitioned tables.

use lc_sql_syntax::ast::{Literal, Strategy};
use lc_sql_types::{Result, Type, Value};

use super::deparse::when;
use super::scan::{Rows, vector};
use super::{built_in, definition, names, types};
use crate::context::Context;
use crate::schema::{Bound, Bounds, Edge, IndexKey, Method, Oid, Partitioning, Relation, Schema, Table};

/// Begins the `pg_node_tree` of a bound. The partition's oid follows.
const BOUND_TREE: &str = "bound ";

/// The table or index of which this one is a partition.
pub(super) fn parent(relation: Relation) -> Option<Oid> {
    match relation {
        Relation::Table(table) => table.parent(),
        Relation::Index(table, index) => table.inherited_from(index.oid),
        _ => None,
    }
}

pub(super) fn has_partitions(schema: &Schema, relation: Relation) -> bool {
    schema
        .partitions_of(relation.header().oid)
        .any(|it| !matches!(relation, Relation::Index(_, index) if it.part_for(index.oid).is_none()))
}

pub(super) fn inherits(rows: &mut Rows, relation: Relation) -> Result<()> {
    if let Some(parent) = parent(relation) {
        row! { rows; inhrelid: relation.oid(), inhparent: parent, inhseqno: 1 }
    }
    Ok(())
}

pub(super) fn partitioned_table(rows: &mut Rows, table: &Table) -> Result<()> {
    let Some(it) = &table.partitioning else { return Ok(()) };
    let method = if it.strategy == Strategy::Hash { Method::Hash } else { Method::BTree };
    row! { rows;
        partrelid: table.oid, partstrat: ["r", "l", "h"][it.strategy as usize], partnatts: it.keys.len() as i16,
        partdefid: Bounds::of(&rows.cx.schema, table.oid, it).default().unwrap_or(0),
        partattrs: vector(it.keys.iter().map(|key| i32::from(key.column().unwrap_or(0)))),
        partclass: vector(it.keys.iter().map(|key| built_in::ordered_class(key, method))),
        partcollation: vector(it.keys.iter().map(|key| types::collation(key.ty, key.collation))),
        partexprs: definition::tree(it.expressions()),
    }
    Ok(())
}

/// `pg_get_partkeydef`.
pub(super) fn key_definition(cx: &Context, oid: Oid) -> Result<Option<String>> {
    let Some((table, it)) = cx.schema.table(oid).and_then(|it| Some((it, it.partitioning.as_ref()?))) else {
        return Ok(None);
    };
    let text = |key: &IndexKey| {
        let class = key.class.as_ref().map(|class| format!(" {class}")).unwrap_or_default();
        Ok(definition::collated_key(cx, table, key, false)? + &class)
    };
    let keys = it.keys.iter().map(text).collect::<Result<Vec<_>>>()?;
    Ok(Some(format!("{} ({})", format!("{:?}", it.strategy).to_uppercase(), keys.join(", "))))
}

pub(super) fn bound_tree(table: &Table) -> Option<String> {
    table.parent().map(|_| format!("{BOUND_TREE}{}", table.oid))
}

/// A partition's parent, its key, and the partition's bound.
fn bound_of(schema: &Schema, oid: Oid) -> Option<(&Table, &Partitioning, &Bound)> {
    let of = schema.table(oid)?.partition_of.as_ref()?;
    schema.table(of.parent).and_then(|parent| Some((&**parent, parent.partitioning.as_ref()?, &of.bound)))
}

fn constant(cx: &Context, value: &Value, ty: Type) -> Result<String> {
    let Some(text) = value.non_null().map(|value| value.to_text(ty, cx)).transpose()? else {
        return Ok("NULL".to_owned());
    };
    let is_number = text.starts_with(|first: char| first.is_ascii_digit());
    Ok(match ty {
        Type::BOOL => value.as_bool()?.to_string(),
        Type::INT4 if is_number => text,
        Type::NUMERIC if is_number && text.contains('.') => text,
        _ => Literal::String(text).to_string(),
    })
}

/// `None` unless the tree is that of a bound.
pub(super) fn print_bound(cx: &Context, tree: &str) -> Option<Result<String>> {
    let (_, Partitioning { keys, .. }, bound) = bound_of(&cx.schema, tree.strip_prefix(BOUND_TREE)?.parse().ok()?)?;
    let edges = |edges: &[Edge]| {
        let texts = edges.iter().zip(keys).map(|(edge, key)| match edge {
            Edge::Min => Ok("MINVALUE".to_owned()),
            Edge::At(value) => constant(cx, value, key.ty),
            Edge::Max => Ok("MAXVALUE".to_owned()),
        });
        texts.collect::<Result<Vec<_>>>().map(|texts| texts.join(", "))
    };
    Some(match bound {
        Bound::Default => Ok("DEFAULT".to_owned()),
        Bound::List(values) => {
            let texts = values.iter().map(|value| constant(cx, value, keys[0].ty)).collect::<Result<Vec<_>>>();
            texts.map(|texts| format!("FOR VALUES IN ({})", texts.join(", ")))
        }
        Bound::Range { from, to } => {
            edges(from).and_then(|from| Ok(format!("FOR VALUES FROM ({from}) TO ({})", edges(to)?)))
        }
        Bound::Hash { modulus, remainder } => Ok(format!("FOR VALUES WITH (modulus {modulus}, remainder {remainder})")),
    })
}

fn connect(word: &str, terms: Vec<String>) -> String {
    if terms.len() == 1 { terms.concat() } else { format!("({})", terms.join(word)) }
}

/// `pg_get_partition_constraintdef`.
pub(super) fn constraint_definition(cx: &Context, oid: Oid) -> Result<Option<String>> {
    let mut terms = Vec::new();
    for (parent, partitioning, bound) in cx.schema.with_ancestors(oid).filter_map(|it| bound_of(&cx.schema, it.oid)) {
        terms.splice(..0, conditions(cx, (parent, partitioning), bound)?);
    }
    Ok((!terms.is_empty()).then(|| connect(" AND ", terms)))
}

/// The terms of the condition that a bound stands for.
fn conditions(cx: &Context, (parent, it): (&Table, &Partitioning), bound: &Bound) -> Result<Vec<String>> {
    let keys =
        it.keys.iter().map(|key| definition::collated_key(cx, parent, key, false)).collect::<Result<Vec<_>>>()?;
    let typed = |value: &Value, at: usize| {
        let text = constant(cx, value, it.keys[at].ty)?;
        Ok(format!(
            "{text}{}",
            when(text.ends_with('\''), &format!("::{}", names::type_name(cx, it.keys[at].ty, None)))
        ))
    };
    let mut terms = Vec::from_iter(keys.iter().map(|key| format!("({key} IS NOT NULL)")));
    match bound {
        Bound::Default => {
            let others = cx.schema.partitions_of(parent.oid).filter_map(|it| it.partition_of.as_ref());
            let others =
                others.filter(|it| it.bound != Bound::Default).map(|of| conditions(cx, (parent, it), &of.bound));
            let others = others.map(|terms| Ok(connect(" AND ", terms?))).collect::<Result<Vec<_>>>()?;
            terms = Vec::from_iter((!others.is_empty()).then(|| format!("(NOT {})", connect(" OR ", others))));
        }
        Bound::List(values) => {
            let texts = values.iter().filter_map(Value::non_null).map(|it| typed(it, 0)).collect::<Result<Vec<_>>>()?;
            let any = if texts.len() == 1 { texts.concat() } else { format!("ANY (ARRAY[{}])", texts.join(", ")) };
            terms.extend((!texts.is_empty()).then(|| format!("({} = {any})", keys[0])));
            if values.iter().any(Value::is_null) {
                terms[0] = format!("({} IS NULL)", keys[0]);
                terms = vec![connect(" OR ", terms)];
            }
        }
        Bound::Range { from, to } => {
            for (edges, symbols) in [(from, [">=", ">"]), (to, ["<", "<="])] {
                let values = edges
                    .iter()
                    .enumerate()
                    .map_while(|(at, edge)| if let Edge::At(it) = edge { Some(typed(it, at)) } else { None });
                let values = values.collect::<Result<Vec<_>>>()?;
                let (symbol, keys) = (symbols[usize::from(edges.contains(&Edge::Max))], keys[..values.len()].to_vec());
                terms.extend(
                    (!keys.is_empty()).then(|| format!("({} {symbol} {})", connect(", ", keys), connect(", ", values))),
                );
            }
        }
        Bound::Hash { modulus, remainder } => {
            terms = vec![format!(
                "satisfies_hash_partition('{}'::oid, {modulus}, {remainder}, {})",
                parent.oid,
                keys.join(", ")
            )]
        }
    }
    Ok(terms)
}
