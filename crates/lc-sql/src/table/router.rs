//! Finds the partition of a row, and checks that a row belongs to the partition that a statement names.

use std::sync::Arc;

use lc_sql_syntax::quote_ident;
use lc_sql_types::{Error, Result, Type, Value, error};

use super::{calls_text_hash, rules, violation};
use crate::context::Context;
use crate::expr::{Clause, Expr, Level, Op, Router, RowExpr};
use crate::schema::{Bounds, KeySource, Schema, Table};

/// `None` for a table that neither has nor is a partition.
pub(crate) fn router(cx: &mut Context, schema: &Schema, table: &Table) -> Result<Option<Arc<Router>>> {
    if !table.is_partitioned() && table.partition_of.is_none() {
        return Ok(None);
    } else if let Some(router) = rules::cache(schema).routers.read().get(&table.oid) {
        return Ok(Some(router.clone()));
    }
    let table = schema.table(table.oid).ok_or_else(|| Error::internal("a partitioned table is missing"))?;
    let (above, levels, leaves, columns) = Default::default();
    let mut router = Router { table: table.clone(), above, levels, leaves, columns };
    for (partition, parent) in schema.with_ancestors(table.oid).zip(schema.with_ancestors(table.oid).skip(1)) {
        router.above.extend(Level::bind(cx, schema, parent, table)?.map(|level| (level, partition.oid)));
    }
    for member in schema.with_partitions(table.oid) {
        let columns = member.partitioning.iter().flat_map(|it| it.columns());
        router.columns.extend(columns.map(|id| table.position_of(member, id)));
        match Level::bind(cx, schema, member, table)? {
            Some(level) => _ = router.levels.insert(member.oid, level),
            None => _ = router.leaves.insert(member.oid, member.clone()),
        }
    }
    Ok(Some(rules::cache(schema).routers.write().entry(table.oid).or_insert(router.into()).clone()))
}

impl Level {
    fn bind(cx: &mut Context, schema: &Schema, table: &Arc<Table>, over: &Table) -> Result<Option<Level>> {
        let Some(partitioning) = &table.partitioning else { return Ok(None) };
        let keys = partitioning.keys.iter().map(|it| key_text(table, &it.source));
        let keys = keys.map(|sql| rules::bind(cx, &sql, Some(over), Clause::IndexKey, None));
        let keys: Vec<RowExpr> = keys.collect::<Result<_>>()?;
        let has_md5_hashes =
            !partitioning.has_postgresql_hashes && keys.iter().any(|key| calls_text_hash(schema, key.expr()));
        Ok(Some(Level {
            table: table.clone(),
            keys,
            bounds: Bounds::of(schema, table.oid, partitioning),
            has_md5_hashes,
        }))
    }

    fn key(&self, cx: &mut Context, row: &[Value]) -> Result<Vec<Value>> {
        let outer = std::mem::replace(&mut cx.session.code.routes_by_md5, self.has_md5_hashes);
        let mut value = |key: &RowExpr| {
            if let Op::Column(at) = key.simplified().op { Ok(row[at].clone()) } else { key.eval(cx, row) }
        };
        let key = self.keys.iter().map(&mut value).collect();
        cx.session.code.routes_by_md5 = outer;
        key
    }

    fn without_partition(&self, cx: &mut Context, row: &[Value]) -> Result<Error> {
        let (table, values) = (&self.table, self.key(cx, row)?);
        let names = table.partitioning.iter().flat_map(|it| &it.keys).map(|key| key_text(table, &key.source));
        let texts = values.iter().zip(&self.keys).map(|(value, key)| violation::text(cx, value, key.ty()));
        let (names, texts) = (Vec::from_iter(names).join(", "), Vec::from_iter(texts).join(", "));
        let error = error!(CHECK_VIOLATION, "no partition of relation \"{}\" found for row", table.name);
        let detail = format!("Partition key of the failing row contains ({names}) = ({texts}).");
        Ok(violation::in_table(cx, table, error.with_detail(detail)))
    }
}

fn key_text(table: &Table, source: &KeySource) -> String {
    match source {
        KeySource::Column(id) => quote_ident(&table.column(*id).name).to_string(),
        KeySource::Expression(expression) => expression.sql.clone(),
    }
}

impl Router {
    /// Whether a row is within the table's own bounds.
    pub fn admits(&self, cx: &mut Context, row: &[Value]) -> Result<bool> {
        for (level, partition) in &self.above {
            if level.bounds.find(&level.key(cx, row)?)? != Some(*partition) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn check(&self, cx: &mut Context, row: &[Value]) -> Result<()> {
        if self.admits(cx, row)? {
            return Ok(());
        }
        let error =
            error!(CHECK_VIOLATION, "new row for relation \"{}\" violates partition constraint", self.table.name);
        Err(violation::with_row(cx, &self.table, row, error))
    }

    /// The leaf for a row, or else the level that has no partition for it.
    fn descend(&self, cx: &mut Context, row: &[Value]) -> Result<std::result::Result<&Arc<Table>, &Level>> {
        let mut oid = self.table.oid;
        while let Some(level) = self.levels.get(&oid) {
            let Some(partition) = level.bounds.find(&level.key(cx, row)?)? else { return Ok(Err(level)) };
            oid = partition;
        }
        Ok(Ok(&self.leaves[&oid]))
    }

    pub(super) fn find(&self, cx: &mut Context, row: &[Value]) -> Result<Option<&Arc<Table>>> {
        self.descend(cx, row).map(|found| found.ok())
    }

    pub(super) fn route(&self, cx: &mut Context, row: &[Value]) -> Result<&Arc<Table>> {
        self.check(cx, row)?;
        self.descend(cx, row)?.or_else(|level| Err(level.without_partition(cx, row)?))
    }

    /// The oid of a row's leaf, if `column` has all that it depends on. It is NULL if `row_id` is.
    pub fn leaf_expr(self: &Arc<Self>, row_id: Expr, column: impl Fn(usize) -> Option<Expr>) -> Option<Expr> {
        let args = [Some(row_id)].into_iter().chain(self.columns.iter().copied().map(column));
        Some(Expr::new(Op::Leaf(self.clone()), args.collect::<Option<_>>()?, Type::OID))
    }

    /// Computes such an expression.
    pub fn leaf_oid(&self, cx: &mut Context, args: &[Value]) -> Result<Value> {
        let Some((_, values)) = args.split_first().filter(|(id, _)| !id.is_null()) else { return Ok(Value::Null) };
        let mut row = vec![Value::Null; self.table.columns.len()];
        self.columns.iter().zip(values).for_each(|(at, value)| row[*at].clone_from(value));
        Ok(self.find(cx, &row)?.map(|leaf| leaf.oid).into())
    }
}
