//! Gives partitions the columns, indexes, constraints and row triggers of their parent.
//!
//! A statement changes only the parent, and then calls [`propagate`], which compares each partition with it. Drops need
//! nothing here, because the parts of a partition depend on those of the parent.

use lc_sql_syntax::ast::ObjectKind;
use lc_sql_txn::LockMode;
use lc_sql_types::{Result, bail};

use super::lock_tree;
use crate::context::Context;
use crate::ddl::{column, constraint, create_table, index, lookup, member, names, rights, save};
use crate::expr::Clause;
use crate::schema::{
    ColumnDefault, ColumnId, Constraint, ConstraintKind, Expression, ForeignKey, Index, Oid, Table, Trigger,
};
use crate::table::{bind_stored, validate_constraint, validate_not_null};

/// Passes on the changes of a table since `before`. Its partitions must be locked.
pub(in crate::ddl) fn propagate(cx: &mut Context, before: &Table) -> Result<()> {
    let partitions = Vec::from_iter(cx.schema.partitions_of(before.oid).map(|it| it.oid));
    for other in cx.schema.partitions_of(before.oid).filter(|it| it.owner != before.owner) {
        rights::require_ownership(cx, other.oid)?;
    }
    partitions.into_iter().try_for_each(|oid| follow_parent(cx, oid, Some(before)))
}

/// Without an `earlier` version of the parent, the table has just become its partition.
pub(super) fn follow_parent(cx: &mut Context, oid: Oid, earlier: Option<&Table>) -> Result<()> {
    let before = lookup::table(cx, oid)?;
    let parent = &lookup::table(cx, before.parent().unwrap_or(oid))?;
    follow_columns(cx, parent, before.clone())?;
    // An older index that the partition lacks was created with `ONLY`.
    for index in parent.indexes.iter().filter(|index| earlier.is_none_or(|it| it.index(index.oid).is_none())) {
        follow_index(cx, (parent, index), lookup::table(cx, oid)?)?;
    }
    for constraint in parent.constraints.iter().filter(|it| it.index().is_none()) {
        follow_constraint(cx, (parent, constraint), lookup::table(cx, oid)?)?;
    }
    let mut table = lookup::table(cx, oid)?;
    for trigger in parent.triggers.iter().filter(|it| it.for_each_row) {
        let keeps_mode =
            earlier.iter().flat_map(|it| &it.triggers).any(|it| (it.oid, it.mode) == (trigger.oid, trigger.mode));
        follow_trigger(cx, (parent, trigger), &mut table, keeps_mode)?;
    }
    if earlier.is_some_and(|it| it.skips_foreign_keys != parent.skips_foreign_keys) {
        table.skips_foreign_keys = parent.skips_foreign_keys;
    }
    save_changed(cx, table)?;
    propagate(cx, &before)
}

fn save_changed(cx: &mut Context, table: Table) -> Result<()> {
    if cx.schema.table(table.oid).is_some_and(|old| **old == table) { Ok(()) } else { save(cx, table) }
}

fn link(table: &mut Table, own: Oid, of_parent: Oid) {
    if table.inherited_from(own).is_none() {
        table.partition_of.iter_mut().for_each(|it| it.inherited.push((own, of_parent)));
    }
}

fn ids_in(table: &Table, parent: &Table, ids: &[ColumnId]) -> Vec<ColumnId> {
    ids.iter().map(|id| table.id_of(parent, *id)).collect()
}

fn expression_in(table: &Table, parent: &Table, expression: &Expression) -> Expression {
    let mut columns = ids_in(table, parent, &expression.columns);
    columns.sort_unstable();
    Expression { columns, ..expression.clone() }
}

/// Appends the parent's columns that a table lacks. As in PostgreSQL 15, a partition has no identity.
pub(super) fn push_columns(table: &mut Table, parent: &Table) -> Result<()> {
    let (first, mut models) = (table.columns.len(), Vec::from_iter(&parent.columns));
    models.retain(|model| table.find_column(&model.name).is_none());
    models.iter().try_for_each(|model| column::push_like(table, model).map(drop))?;
    for (model, at) in models.into_iter().zip(first..) {
        table.columns[at].hidden = model.hidden;
        table.columns[at].default = match &model.default {
            ColumnDefault::Null | ColumnDefault::Identity { .. } => ColumnDefault::Null,
            ColumnDefault::Expression(it) => ColumnDefault::Expression(it.clone()),
            ColumnDefault::Generated(it) => ColumnDefault::Generated(expression_in(table, parent, it)),
        };
    }
    Ok(())
}

fn follow_columns(cx: &mut Context, parent: &Table, mut table: Table) -> Result<()> {
    while let Some(missing) = parent.columns.iter().position(|it| table.find_column(&it.name).is_none()) {
        lookup::require_no_deferred_checks(cx, "ALTER TABLE", table.oid)?;
        // A rewrite can fill only one new column.
        let earlier = parent
            .columns
            .iter()
            .enumerate()
            .filter(|(at, it)| *at <= missing || table.find_column(&it.name).is_some());
        let model = Table { columns: earlier.map(|(_, column)| column.clone()).collect(), ..parent.clone() };
        push_columns(&mut table, &model)?;
        column::fill_last(cx, table.clone())?;
        table = lookup::table(cx, table.oid)?;
    }
    let required = parent.columns.iter().filter(|it| it.not_null).map(|it| table.id_of(parent, it.id));
    let nullable = Vec::from_iter(required.filter(|id| !table.column(*id).not_null));
    validate_not_null(cx, &table, &nullable)?;
    table.columns.iter_mut().for_each(|column| column.not_null |= nullable.contains(&column.id));
    save_changed(cx, table)
}

/// Whether a partition's index can stand for one of the parent.
pub(super) fn fits(
    cx: &mut Context,
    (parent, index): (&Table, &Index),
    (table, own): (&Table, &Index),
) -> Result<bool> {
    let wanted = index::rebind(cx, parent, index, table)?;
    let flags = |it: &Index| (it.unique, it.nulls_not_distinct, it.deferrable, it.method, it.exclusion.is_empty());
    Ok((&wanted.keys, &wanted.include, &wanted.predicate) == (&own.keys, &own.include, &own.predicate)
        && flags(&wanted) == flags(own)
        && own.is_ready()
        && (parent.constraint_of(index.oid).is_none() || table.constraint_of(own.oid).is_some()))
}

pub(super) fn link_index(table: &mut Table, own: Oid, (parent, index): (&Table, &Index)) {
    link(table, own, index.oid);
    if let Some((own, of_parent)) = table.constraint_of(own).map(|it| it.oid).zip(parent.constraint_of(index.oid)) {
        link(table, own, of_parent.oid);
    }
}

fn follow_index(cx: &mut Context, of_parent: (&Table, &Index), mut table: Table) -> Result<()> {
    let mut found = None;
    for own in table.indexes.iter().filter(|it| table.inherited_from(it.oid).is_none()) {
        if found.is_none() && cx.schema.is_complete(&table, own.oid) && fits(cx, of_parent, (&table, own))? {
            found = Some(own.oid);
        }
    }
    let own = found.map_or_else(|| create_table::copy_index(cx, of_parent, &mut table, false), Ok)?;
    link_index(&mut table, own, of_parent);
    save(cx, table)
}

/// A check or foreign key of the table that can stand for `wanted`.
fn equivalent(cx: &mut Context, table: &Table, wanted: &Constraint) -> Result<Option<usize>> {
    let mut free = table.constraints.iter().enumerate().filter(|(_, it)| table.inherited_from(it.oid).is_none());
    let ConstraintKind::Check(check) = &wanted.kind else {
        let flags = |it: &Constraint| (it.deferrable, it.initially_deferred);
        return Ok(free.find(|(_, it)| it.kind == wanted.kind && flags(it) == flags(wanted)).map(|(at, _)| at));
    };
    let Some((at, own)) = free.find(|(_, it)| it.name == wanted.name) else { return Ok(None) };
    let mut bind = |sql| bind_stored(cx, sql, Some(table), Clause::Check, None);
    match &own.kind {
        ConstraintKind::Check(it) if bind(&it.sql)?.simplified() == bind(&check.sql)?.simplified() => Ok(Some(at)),
        _ => bail!(
            DATATYPE_MISMATCH,
            "child table \"{}\" has different definition for constraint \"{}\"",
            table.name,
            own.name
        ),
    }
}

fn follow_constraint(cx: &mut Context, (parent, model): (&Table, &Constraint), mut table: Table) -> Result<()> {
    let kind = match &model.kind {
        ConstraintKind::Check(check) => ConstraintKind::Check(expression_in(&table, parent, check)),
        ConstraintKind::ForeignKey(key) => {
            ConstraintKind::ForeignKey(ForeignKey { columns: ids_in(&table, parent, &key.columns), ..key.clone() })
        }
        _ => return Ok(()),
    };
    let mut wanted = Constraint { kind, validated: false, comment: None, ..model.clone() };
    let linked = table.constraints.iter().position(|it| table.inherited_from(it.oid) == Some(model.oid));
    let at =
        linked.map_or_else(|| equivalent(cx, &table, &wanted), |at| Ok(Some(at)))?.unwrap_or(table.constraints.len());
    if at == table.constraints.len() {
        if let ConstraintKind::ForeignKey(key) = &wanted.kind {
            lookup::with_locks(cx, LockMode::ShareRowExclusive, |_| Ok(((), vec![key.parent])))?;
            lock_tree(cx, key.parent, LockMode::ShareRowExclusive)?;
            if table.find_constraint(&wanted.name).is_some() {
                wanted.name = names::for_constraint(&cx.schema, &table, "", "fkey");
            }
        }
        constraint::require_free_name(&table, &wanted.name)?;
        table.constraints.push(Constraint { oid: cx.txn.next_oid()?, ..wanted });
    } else if matches!(model.kind, ConstraintKind::Check(_)) && table.constraints[at].name != model.name {
        constraint::require_free_name(&table, &model.name)?;
        table.constraints[at].name.clone_from(&model.name);
    }
    let own = &mut table.constraints[at];
    let is_unchecked = model.validated && !own.validated;
    (own.deferrable, own.initially_deferred) = (model.deferrable, model.initially_deferred);
    own.validated |= model.validated;
    let own = own.clone();
    link(&mut table, own.oid, model.oid);
    save_changed(cx, table.clone())?;
    if is_unchecked { validate_constraint(cx, &table, &own) } else { Ok(()) }
}

fn follow_trigger(
    cx: &Context,
    (parent, model): (&Table, &Trigger),
    table: &mut Table,
    keeps_mode: bool,
) -> Result<()> {
    let own = table.part_for(model.oid);
    let old = table.triggers.extract_if(.., |it| Some(it.oid) == own).next();
    let trigger = Trigger {
        oid: own.map_or_else(|| cx.txn.next_oid(), Ok)?,
        columns: ids_in(table, parent, &model.columns),
        condition: model.condition.as_ref().map(|it| expression_in(table, parent, it)),
        mode: old.as_ref().filter(|_| keeps_mode).map_or(model.mode, |old| old.mode),
        comment: old.and_then(|old| old.comment),
        ..model.clone()
    };
    link(table, trigger.oid, model.oid);
    match table.triggers.binary_search_by(|it| it.name.cmp(&model.name)) {
        Ok(_) => return Err(member::duplicate(ObjectKind::Trigger, &model.name, &table.name)),
        Err(at) => table.triggers.insert(at, trigger),
    }
    Ok(())
}
