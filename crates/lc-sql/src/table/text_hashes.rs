//! What depends on the results of `hashtext`, which are MD5's below format level 16, and PostgreSQL's from then on.
//!
//! Indexes record them like other [rules](super::stale). A partitioned table keeps placing its rows by the old results,
//! and is not pruned, until `session/index_repair.rs` has moved its rows. So its queries are right at every moment.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_sql_txn::Snapshot;
use lc_sql_types::{Error, Result};

use super::build::for_each_row;
use super::routed::ColumnOrder;
use super::{RowId, Writer, check_interrupts_at, fetch, require_readable, router};
use crate::context::Context;
use crate::expr::{Expr, Op};
use crate::schema::{Body, Function, Schema, Table};

/// Whether an expression may call `hashtext`, also through stored functions.
pub(crate) fn calls_text_hash(schema: &Schema, expr: &Expr) -> bool {
    let is_hash = |part: &Expr| match &part.op {
        Op::Stored(call) => mentions_text_hash(schema, &call.function),
        _ => part.is_text_hash(),
    };
    expr.find(&is_hash).is_some()
}

/// A body may choose its callees while it runs, so every function whose name it contains counts as called.
fn mentions_text_hash(schema: &Schema, function: &Function) -> bool {
    let (mut pending, mut seen) = (vec![function], BTreeSet::from([function.oid]));
    while let Some(function) = pending.pop() {
        let text = match &function.body {
            Body::Sql(text) | Body::Plpgsql(text) => text.to_lowercase(),
            Body::Query(query) => query.sql.to_lowercase(),
            Body::Aggregate(_) => continue,
        };
        if text.contains("hashtext") {
            return true;
        }
        let functions = schema.functions().map(|it| &**it);
        pending.extend(functions.filter(|it| text.contains(&it.name.to_lowercase()) && seen.insert(it.oid)));
    }
    false
}

/// Moves each row of a locked tree into the leaf that its keys choose now. The rows keep their values, so no trigger fires.
pub(crate) fn move_misplaced_rows(cx: &mut Context, root: &Arc<Table>) -> Result<()> {
    let schema = cx.schema.clone();
    let tree = router(cx, &schema, root)?.ok_or_else(|| Error::internal("a partitioned table has no router"))?;
    for leaf in tree.leaves.values() {
        let (to_root, mut from) = (ColumnOrder::new(leaf, root), writer_without_triggers(cx, root, leaf)?);
        let mut writers = BTreeMap::new();
        for (id, count) in misplaced_rows(cx, leaf)?.into_iter().zip(0..) {
            check_interrupts_at(cx, count)?;
            let row = fetch(cx.txn, &Snapshot::latest(), leaf, id)?;
            let row = row.ok_or_else(|| Error::internal("a row of a locked table is missing"))?;
            let target = tree.route(cx, &to_root.convert(&row))?;
            let to = match writers.entry(target.oid) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(writer_without_triggers(cx, root, target)?),
            };
            from.move_out(cx, id, &row, &row)?;
            to.insert_as(cx, ColumnOrder::new(leaf, target).convert(&row).to_mut(), Some(id))?;
        }
        writers.values_mut().chain([&mut from]).try_for_each(|writer| writer.finish(cx))?;
    }
    Ok(())
}

fn misplaced_rows(cx: &mut Context, leaf: &Arc<Table>) -> Result<Vec<RowId>> {
    require_readable(cx, leaf, leaf.partitions)?;
    let bounds = router(cx, &cx.schema.clone(), leaf)?.ok_or_else(|| Error::internal("a partition has no bounds"))?;
    let (columns, mut found) = (Vec::from_iter(leaf.columns.iter().map(|column| column.id)), Vec::new());
    for partition in leaf.partitions.iter() {
        for_each_row(cx, leaf, partition, &columns, |cx, id, row| {
            found.extend((!bounds.admits(cx, row)?).then_some(id));
            Ok(())
        })?;
    }
    Ok(found)
}

fn writer_without_triggers(cx: &mut Context, root: &Table, leaf: &Arc<Table>) -> Result<Writer> {
    let mut writer = Writer::unrouted(cx, cx.schema.clone(), leaf)?;
    writer.named = Some(root.oid);
    Arc::make_mut(&mut writer.table).triggers.clear();
    Ok(writer)
}
