//! `PARTITION BY`, `PARTITION OF`, `ATTACH PARTITION` and `DETACH PARTITION`.

mod bound;
mod inherit;
pub(super) mod rehash;
mod rules;

use lc_sql_syntax::ast::{self, ColumnDef, ExprKind, IndexElement, Name, ObjectKind, Strategy};
use lc_sql_txn::LockMode;
use lc_sql_types::{Environment, Error, Result, Type, bail, can_partition_by_hash, error};

pub(super) use inherit::propagate;
pub(super) use rules::{check, require_alterable, require_like_parent, require_other_column, require_own};

use super::{column, index, locality, lookup, rights, save};
use crate::context::Context;
use crate::expr::Clause;
use crate::schema::{
    Bounds, Expression, Locality, Method, Oid, PartitionOf, Partitioning, Relation, Table, is_temporary,
};
use crate::table::{bind_stored, calls_text_hash, has_misplaced_row, validate_constraint};

const LEVELS_MAX: usize = 32;

/// Locks a table and all partitions below it. Returns these partitions, each after its parent.
pub(super) fn lock_tree(cx: &mut Context, table: Oid, mode: LockMode) -> Result<Vec<Oid>> {
    lookup::with_locks(cx, mode, |cx| {
        let below = Vec::from_iter(cx.schema.with_partitions(table).iter().skip(1).map(|it| it.oid));
        Ok((below.clone(), below))
    })
}

/// Writers lock a parent before its partitions, so `DROP` does too.
pub(super) fn lock_parent_of(cx: &mut Context, name: &Name) -> Result<()> {
    lookup::with_locks(cx, LockMode::AccessExclusive, |cx| {
        let found =
            lookup::find(cx, ObjectKind::Table, name).ok().filter(|oid| rights::require_removal(cx, *oid).is_ok());
        Ok(((), Vec::from_iter(found.and_then(|oid| cx.schema.table(oid)?.parent()))))
    })
}

pub(super) fn define(
    cx: &mut Context,
    table: &Table,
    strategy: Strategy,
    elements: &[IndexElement],
) -> Result<Partitioning> {
    if strategy == Strategy::List && elements.len() > 1 {
        bail!(INVALID_OBJECT_DEFINITION, "cannot use \"list\" partition strategy with more than one column");
    } else if elements.len() > index::COLUMNS_MAX {
        bail!(TOO_MANY_COLUMNS, "cannot partition using more than {} columns", index::COLUMNS_MAX);
    }
    let key = |element: &IndexElement| {
        let pos = if matches!(element.expr.kind, ExprKind::Column(_)) { element.expr.pos.0 } else { 0 };
        index::key(cx, table, Method::BTree, element).map_err(|error| error.at(pos))
    };
    let keys = elements.iter().map(key).collect::<Result<_>>()?;
    let mut partitioning = Partitioning { strategy, keys, has_postgresql_hashes: false };
    let bind = |key: &Expression| bind_stored(cx, &key.sql, Some(table), Clause::IndexKey, None);
    let bound = partitioning.expressions().map(bind).collect::<Result<Vec<_>>>()?;
    partitioning.has_postgresql_hashes =
        bound.iter().any(|key| calls_text_hash(&cx.schema, key.expr())) && !cx.has_md5_hashes()?;
    if partitioning.expressions().any(|it| it.columns.is_empty()) {
        bail!(INVALID_OBJECT_DEFINITION, "cannot use constant expression as partition key");
    } else if partitioning.columns().any(|id| table.column(id).is_generated()) {
        let error = error!(INVALID_OBJECT_DEFINITION, "cannot use generated column in partition key");
        return Err(error.at(elements[0].expr.pos.0));
    }
    // A restore can give these values other numbers.
    let regions = cx.schema.regions().map(|regions| Type::enumeration(regions.enum_type));
    for key in &partitioning.keys {
        let has_hash = can_partition_by_hash(key.ty) && key.order.is_deterministic() && Some(key.ty) != regions;
        if key.ty.base().is_reg() || strategy == Strategy::Hash && !has_hash {
            let what = if key.order.is_deterministic() { "" } else { " with a nondeterministic collation" };
            return Err(Error::unsupported(format_args!("this partition key of type {}{what}", key.ty.display(cx))));
        }
    }
    Ok(partitioning)
}

pub(super) fn open_parent(cx: &mut Context, name: &Name) -> Result<Table> {
    if cx.schema.regions().is_some() {
        locality::lock_regions(cx, LockMode::AccessShare)?;
    }
    let parent = lookup::open_table(cx, name, LockMode::AccessExclusive)?;
    require_partitioned(&parent)?;
    Ok(parent)
}

fn require_partitioned(table: &Table) -> Result<&Partitioning> {
    table
        .partitioning
        .as_ref()
        .ok_or_else(|| error!(INVALID_OBJECT_DEFINITION, "\"{}\" is not partitioned", table.name))
}

/// Gives a new partition the columns and the locality of its parent. `given` adds defaults and `NOT NULL`.
pub(super) fn copy_parent(cx: &mut Context, table: &mut Table, parent: &Table, given: &[ColumnDef]) -> Result<()> {
    inherit::push_columns(table, parent)?;
    for definition in given {
        let Some(at) = table.find_column(&definition.name.name) else {
            bail!(UNDEFINED_COLUMN, "column \"{}\" does not exist", definition.name.name);
        };
        if definition.identity.is_some() || definition.generated.is_some() || definition.collation.is_some() {
            return Err(Error::unsupported("an identity, a generation or a collation for a column of a partition"));
        } else if definition.default.is_some() && !table.columns[at].is_generated() {
            table.columns[at].default = column::default(cx, &table.columns[at], definition.default.as_ref())?;
        }
        table.columns[at].not_null |= definition.not_null;
    }
    Ok(())
}

pub(super) fn copy_locality(cx: &Context, table: &mut Table, parent: &Table) -> Result<()> {
    match &parent.locality {
        Locality::Primary => Ok(()),
        Locality::ByRow(id) => locality::assign(cx, table, Locality::ByRow(table.id_of(parent, *id))),
        other => locality::assign(cx, table, other.clone()),
    }
}

/// `ATTACH PARTITION`.
pub(super) fn attach(cx: &mut Context, parent: &Table, name: &Name, bound: &ast::PartitionBound) -> Result<()> {
    require_partitioned(parent)?;
    let oid = lookup::open(cx, ObjectKind::Table, name, LockMode::AccessExclusive)?;
    lookup::require_kind(&cx.schema, oid, ObjectKind::Table)?;
    lock_tree(cx, oid, LockMode::AccessExclusive)?;
    let table = lookup::table(cx, oid)?;
    if table.partition_of.is_some() {
        bail!(WRONG_OBJECT_TYPE, "\"{}\" is already a partition", table.name);
    } else if cx.schema.with_ancestors(parent.oid).any(|it| it.oid == oid) {
        bail!(DUPLICATE_TABLE, "circular inheritance not allowed");
    }
    rules::require_checks(&table, parent)?;
    add(cx, parent, oid, bound)
}

/// Makes a locked table a partition, and checks the rows that this concerns.
pub(super) fn add(cx: &mut Context, parent: &Table, oid: Oid, given: &ast::PartitionBound) -> Result<()> {
    let (mut table, partitioning) = (lookup::table(cx, oid)?, require_partitioned(parent)?);
    if is_temporary(&cx.schema, table.namespace) != is_temporary(&cx.schema, parent.namespace) {
        bail!(WRONG_OBJECT_TYPE, "a table and its partition must both be temporary, or both be permanent");
    }
    let height = cx.schema.with_partitions(oid).last().map_or(1, |it| cx.schema.with_ancestors(it.oid).count());
    if height + cx.schema.with_ancestors(parent.oid).count() > LEVELS_MAX {
        bail!(PROGRAM_LIMIT_EXCEEDED, "partitions can be nested at most {LEVELS_MAX} levels deep");
    }
    require_like_parent(cx, &table, parent)?;
    require_idle_tree(cx, parent.oid)?;
    let bounds = Bounds::of(&cx.schema, parent.oid, partitioning);
    let bound = bound::resolve(cx, (parent, partitioning, &bounds), &table.name, given)?;
    if let Some(default) = bounds.default() {
        lookup::with_locks(cx, LockMode::AccessExclusive, |_| Ok(((), vec![default])))?;
        lock_tree(cx, default, LockMode::AccessExclusive)?;
    }
    table.partition_of = Some(PartitionOf { parent: parent.oid, bound, inherited: Vec::new() });
    save(cx, table)?;
    if let Some(name) = leaf_with_misplaced_row(cx, oid)? {
        bail!(CHECK_VIOLATION, "partition constraint of relation \"{name}\" is violated by some row");
    } else if let Some(name) = bounds.default().map_or(Ok(None), |default| leaf_with_misplaced_row(cx, default))? {
        bail!(
            CHECK_VIOLATION,
            "updated partition constraint for default partition \"{name}\" would be violated by some row"
        );
    }
    inherit::follow_parent(cx, oid, None)
}

/// A statement would start again, and so call its function again, if that changed the bounds that the statement uses.
fn require_idle_tree(cx: &Context, parent: Oid) -> Result<()> {
    if cx.session.code.plans.is_empty() {
        return Ok(());
    }
    let mut tree = cx.schema.with_partitions(parent).into_iter().filter_map(|it| cx.schema.object(it.oid));
    tree.try_for_each(|table| super::require_idle(cx, table))
}

fn leaf_with_misplaced_row(cx: &mut Context, table: Oid) -> Result<Option<String>> {
    for leaf in cx.schema.clone().with_partitions(table).into_iter().filter(|it| !it.is_partitioned()) {
        lookup::require_no_deferred_checks(cx, "ALTER TABLE", leaf.oid)?;
        if has_misplaced_row(cx, leaf)? {
            return Ok(Some(leaf.name.clone()));
        }
    }
    Ok(None)
}

/// `DETACH PARTITION`. The table keeps the indexes and constraints that it has inherited, but not the triggers.
pub(super) fn detach(cx: &mut Context, parent: &Table, name: &Name) -> Result<()> {
    require_partitioned(parent)?;
    let oid = lookup::with_locks(cx, LockMode::AccessExclusive, |cx| {
        let oid = lookup::find(cx, ObjectKind::Table, name)?;
        if cx.schema.table(oid).and_then(|it| it.parent()) != Some(parent.oid) {
            bail!(UNDEFINED_TABLE, "relation \"{}\" is not a partition of relation \"{}\"", name.name, parent.name);
        }
        // Writers and foreign keys rely on the lock of any ancestor.
        let related = cx.schema.with_ancestors(parent.oid).chain(cx.schema.with_partitions(oid));
        Ok((oid, related.map(|it| it.oid).collect()))
    })?;
    require_idle_tree(cx, parent.oid)?;
    let table = lookup::table(cx, oid)?;
    let triggers = table.triggers.iter().filter(|it| table.inherited_from(it.oid).is_some());
    let triggers = Vec::from_iter(triggers.map(|it| super::dependency::Item::part_of(&table, it.oid)));
    lookup::require_no_deferred_checks(cx, "ALTER TABLE", oid)?;
    super::drop::drop_items(cx, &triggers, false)?;
    save(cx, Table { partition_of: None, ..lookup::table(cx, oid)? })?;
    for (child, constraint, _) in cx.schema.clone().references_to_rows(parent.oid).filter(|it| it.1.validated) {
        validate_constraint(cx, child, constraint)?;
    }
    Ok(())
}

/// `ALTER INDEX ... ATTACH PARTITION`.
pub(super) fn attach_index(cx: &mut Context, parent: &Table, index: Oid, name: &Name) -> Result<()> {
    let Some(index) = parent.index(index).filter(|_| parent.is_partitioned()) else {
        bail!(WRONG_OBJECT_TYPE, "ATTACH PARTITION needs the index of a partitioned table");
    };
    let oid = lookup::open(cx, ObjectKind::Index, name, LockMode::AccessExclusive)?;
    let Some(Relation::Index(table, own)) = cx.schema.relation(oid) else {
        bail!(WRONG_OBJECT_TYPE, "\"{}\" is not an index", name.name);
    };
    let (mut table, own) = (Table::clone(table), own.clone());
    let refusal = format!("cannot attach index \"{}\" as a partition of index \"{}\"", own.name, index.name);
    if table.part_for(index.oid) == Some(oid) {
        return Ok(());
    } else if table.parent() != Some(parent.oid) || table.part_for(index.oid).or(table.inherited_from(oid)).is_some() {
        bail!(OBJECT_NOT_IN_PREREQUISITE_STATE, "{refusal}");
    } else if !inherit::fits(cx, (parent, index), (&table, &own))? {
        return Err(error!(INVALID_OBJECT_DEFINITION, "{refusal}").with_detail("The index definitions do not match."));
    }
    inherit::link_index(&mut table, oid, (parent, index));
    save(cx, table)
}
