//! Materialized views: tables that only `REFRESH` writes. A refresh fills new storage, so it never blocks a reader.

use std::sync::Arc;

use lc_sql_syntax::ast::{CreateTableAs, Name, ObjectKind, Statement};
use lc_sql_txn::{Freshness, LockMode};
use lc_sql_types::{Result, bail};

use super::{column, create_table, locality, lookup, names, save, view};
use crate::context::Context;
use crate::schema::{Index, Locality, Materialized, Oid, Table, View, is_temporary};
use crate::statement::{Execution, Plan};

/// Returns the number of rows, if the query was run.
pub(super) fn create(cx: &mut Context, create: &CreateTableAs) -> Result<Option<u64>> {
    let (plan, query) = view::store_query(cx, &create.query)?;
    let Some(header) = names::new_relation(cx, &create.name, false, create.if_not_exists)? else { return Ok(None) };
    let read = plan.dependencies.relations.iter().filter_map(|oid| cx.schema.object(*oid)).map(|it| it.header());
    if create.on_commit.is_some() || read.chain([&header]).any(|it| is_temporary(&cx.schema, it.namespace)) {
        bail!(FEATURE_NOT_SUPPORTED, "materialized views must not use temporary tables or views");
    }
    let (mut table, sources) =
        (create_table::empty(cx, header.clone(), &create.options)?, view::sources(&cx.schema, &plan));
    for column in column::of_query(cx, &plan, &create.columns)? {
        column::push_like(&mut table, &column)?;
    }
    locality::assign_default(cx, &mut table)?;
    let (oid, (columns, options, triggers)) = (header.oid, Default::default());
    let view = Arc::new(View { header, columns, query, sources, options, triggers });
    save(cx, Table { materialized: Some(Materialized { view, is_populated: false }), ..table })?;
    create.with_data.then(|| fill(cx, oid)).transpose()
}

pub(super) fn refresh(cx: &mut Context, name: &Name, concurrently: bool, with_data: bool) -> Result<()> {
    let mode = if concurrently { LockMode::Exclusive } else { LockMode::AccessExclusive };
    let oid = lookup::open(cx, ObjectKind::MaterializedView, name, mode)?;
    let is_key = |index: &Index| index.unique && index.is_ready() && index.expressions().next().is_none();
    let Some((table, materialized)) = cx.schema.table(oid).and_then(|it| Some((it, it.materialized.as_ref()?))) else {
        bail!(FEATURE_NOT_SUPPORTED, "\"{}\" is not a materialized view", name.name);
    };
    match concurrently {
        true if !materialized.is_populated => {
            bail!(FEATURE_NOT_SUPPORTED, "CONCURRENTLY cannot be used when the materialized view is not populated")
        }
        true if !with_data => bail!(SYNTAX_ERROR, "CONCURRENTLY and WITH NO DATA options cannot be used together"),
        true if !table.indexes.iter().any(is_key) => {
            bail!(
                OBJECT_NOT_IN_PREREQUISITE_STATE,
                "cannot refresh materialized view \"{name}\" concurrently without a unique index"
            )
        }
        _ if with_data => fill(cx, oid).map(drop),
        _ => clear(cx, oid, false).map(drop),
    }
}

fn clear(cx: &mut Context, oid: Oid, is_populated: bool) -> Result<Table> {
    let mut table = lookup::table(cx, oid)?;
    table.materialized.iter_mut().for_each(|it| it.is_populated = is_populated);
    super::drop::empty_table(cx, table)
}

fn fill(cx: &mut Context, oid: Oid) -> Result<u64> {
    let table = lookup::table(cx, oid)?;
    crate::stored::as_owner(cx, &table, |cx| run_query(cx, oid))
}

fn run_query(cx: &mut Context, oid: Oid) -> Result<u64> {
    // The rows must not be older than those of a refresh for which this one has waited.
    cx.snapshot = cx.txn.snapshot(Freshness::Strong)?;
    cx.schema = cx.session.schemas.load(cx.txn, &cx.snapshot)?;
    let plan = Plan::prepare(cx, &Statement::ViewQuery(oid), &[], false)?;
    let execution = Execution::start(cx, &plan, Vec::new())?;
    let table = clear(cx, oid, true)?;
    create_table::insert_all(cx, execution, table)
}

/// Every change of a table passes this check.
pub(super) fn check(table: &Table) -> Result<()> {
    let has_parts = !(table.constraints.is_empty() && table.triggers.is_empty() && table.security.policies.is_empty());
    if table.materialized.is_some() && (has_parts || !matches!(table.locality, Locality::Primary | Locality::Region(_)))
    {
        bail!(WRONG_OBJECT_TYPE, "\"{}\" is a materialized view", table.name);
    }
    Ok(())
}
