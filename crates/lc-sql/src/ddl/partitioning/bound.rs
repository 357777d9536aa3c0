//! Evaluates `FOR VALUES`, and checks it against the other partitions.

use lc_sql_syntax::ast::{BoundValues, Expr, ExprKind, PartitionBound, Strategy};
use lc_sql_types::{Result, Value, bail, error};

use crate::context::Context;
use crate::expr::{Clause, RowExpr};
use crate::schema::{Bound, Bounds, Edge, IndexKey, Partitioning, Table};

pub(super) fn resolve(
    cx: &mut Context,
    (parent, partitioning, others): (&Table, &Partitioning, &Bounds),
    name: &str,
    PartitionBound { values: given, pos }: &PartitionBound,
) -> Result<Bound> {
    let keys = &partitioning.keys;
    let bound = match (partitioning.strategy, given) {
        (Strategy::Hash, BoundValues::Default) => {
            bail!(INVALID_TABLE_DEFINITION, "a hash-partitioned table may not have a default partition")
        }
        (_, BoundValues::Default) => Bound::Default,
        (Strategy::Hash, &BoundValues::Hash { modulus, remainder }) => hash(others, modulus, remainder)?,
        (Strategy::Range, BoundValues::Range { from, to }) => {
            Bound::Range { from: edges(cx, parent, keys, from)?, to: edges(cx, parent, keys, to)? }
        }
        (Strategy::List, BoundValues::List(exprs)) => {
            let mut values = exprs.iter().map(|it| value(cx, parent, &keys[0], it)).collect::<Result<Vec<_>>>()?;
            let mut seen = std::collections::BTreeSet::new();
            values.retain(|value| seen.insert(value.clone()));
            Bound::List(values)
        }
        (strategy, _) => {
            let strategy = format!("{strategy:?}").to_lowercase();
            let error = error!(INVALID_TABLE_DEFINITION, "invalid bound specification for a {strategy} partition");
            return Err(error.at(pos.0));
        }
    };
    let comparable = others.comparable_bound(&bound);
    let problem = match (others.overlapping(&comparable).and_then(|oid| cx.schema.table(oid)), comparable) {
        (_, Bound::Range { from, to }) if from >= to => format!("empty range bound specified for partition \"{name}\""),
        (Some(other), Bound::Default) => {
            format!("partition \"{name}\" conflicts with existing default partition \"{}\"", other.name)
        }
        (Some(other), _) => format!("partition \"{name}\" would overlap partition \"{}\"", other.name),
        (None, _) => return Ok(bound),
    };
    let first = match given {
        BoundValues::List(exprs) | BoundValues::Range { from: exprs, .. } => exprs.first(),
        _ => None,
    };
    Err(error!(INVALID_OBJECT_DEFINITION, "{problem}").at(first.map_or(*pos, |it| it.pos).0))
}

fn value(cx: &mut Context, parent: &Table, key: &IndexKey, expr: &Expr) -> Result<Value> {
    let typmod = key.column().map_or(-1, |id| parent.column(id).typmod);
    let bound = RowExpr::bind(cx, expr, None, Clause::Default, Some((key.ty, typmod)))?;
    crate::ddl::column::evaluate(cx, &bound)
}

fn edges(cx: &mut Context, parent: &Table, keys: &[IndexKey], exprs: &[Expr]) -> Result<Vec<Edge>> {
    if exprs.len() != keys.len() {
        bail!(INVALID_TABLE_DEFINITION, "FROM and TO must specify exactly one value per partitioning column");
    }
    let mut edges = Vec::<Edge>::new();
    for (key, expr) in keys.iter().zip(exprs) {
        let edge = match &expr.kind {
            ExprKind::Column(path) if *path == ["minvalue"] => Edge::Min,
            ExprKind::Column(path) if *path == ["maxvalue"] => Edge::Max,
            _ => Edge::At(value(cx, parent, key, expr)?),
        };
        if edge == Edge::At(Value::Null) {
            bail!(INVALID_OBJECT_DEFINITION, "cannot specify NULL in range bound");
        } else if edges.last().is_some_and(|last| !matches!(last, Edge::At(_)) && *last != edge) {
            bail!(DATATYPE_MISMATCH, "every bound following MINVALUE or MAXVALUE must be the same");
        }
        edges.push(edge);
    }
    Ok(edges)
}

fn hash(others: &Bounds, modulus: i64, remainder: i64) -> Result<Bound> {
    if !(1..=i32::MAX.into()).contains(&modulus) {
        bail!(INVALID_TABLE_DEFINITION, "modulus for hash partition must be an integer value greater than zero");
    } else if !(0..modulus).contains(&remainder) {
        bail!(INVALID_TABLE_DEFINITION, "remainder for hash partition must be less than modulus");
    }
    let (own, remainder) = (modulus as u32, remainder as u32);
    let fits = |bound: &Bound| matches!(*bound, Bound::Hash { modulus, .. } if modulus.max(own).is_multiple_of(modulus.min(own)));
    if !others.parts.iter().all(|(_, bound)| fits(bound)) {
        bail!(INVALID_OBJECT_DEFINITION, "every hash partition modulus must be a factor of the next larger modulus");
    }
    Ok(Bound::Hash { modulus: own, remainder })
}
