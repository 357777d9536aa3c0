//! What a partitioned table and its partitions may not have, and may not change.

use lc_sql_syntax::ast::{self, AlterAction, ColumnAction};
use lc_sql_types::{Error, Result, bail, error};

use crate::context::Context;
use crate::schema::{Column, ColumnId, ConstraintKind, Index, IndexKey, Oid, Table};

/// Every stored table passes this.
pub(in crate::ddl) fn check(table: &Table) -> Result<()> {
    let has_transitions =
        table.triggers.iter().any(|it| it.for_each_row && it.old_table.as_ref().or(it.new_table.as_ref()).is_some());
    if has_transitions && (table.is_partitioned() || table.partition_of.is_some()) {
        return Err(Error::unsupported("a row trigger with transition tables on a partitioned table or a partition"));
    }
    let Some(partitioning) = &table.partitioning else { return Ok(()) };
    let has = |index: &Index, key: &IndexKey| {
        key.column().is_some()
            && index.keys.iter().any(|own| own.source == key.source && own.collation == key.collation)
    };
    if table.indexes.iter().any(|index| !index.exclusion.is_empty()) {
        bail!(FEATURE_NOT_SUPPORTED, "exclusion constraints are not supported on partitioned tables");
    } else if table.indexes.iter().any(|index| index.unique && !partitioning.keys.iter().all(|key| has(index, key))) {
        bail!(FEATURE_NOT_SUPPORTED, "unique constraint on partitioned table must include all partitioning columns");
    } else if table.foreign_keys().any(|(constraint, _)| !constraint.validated) {
        bail!(WRONG_OBJECT_TYPE, "cannot add NOT VALID foreign key on partitioned table \"{}\"", table.name);
    }
    Ok(())
}

/// Refuses to drop a column of the partition key, or to change its type.
pub(in crate::ddl) fn require_other_column(table: &Table, id: ColumnId) -> Result<()> {
    if table.partitioning.iter().any(|it| it.columns().any(|key| key == id)) {
        let (column, table) = (&table.column(id).name, &table.name);
        bail!(INVALID_TABLE_DEFINITION, "column \"{column}\" is part of the partition key of relation \"{table}\"");
    }
    Ok(())
}

/// Refuses to drop or rename a trigger or an index that a partition has inherited.
pub(in crate::ddl) fn require_own(cx: &Context, part: Oid, name: &str) -> Result<()> {
    let table = cx.schema.owner_of_part(part).and_then(|oid| cx.schema.table(oid));
    match table.filter(|it| it.inherited_from(part).is_some()).and_then(|it| cx.schema.table(it.parent()?)) {
        Some(parent) => Err(error!(DEPENDENT_OBJECTS_STILL_EXIST, "table \"{}\" requires \"{name}\"", parent.name)
            .with_hint("Change the partitioned table instead.")),
        None => Ok(()),
    }
}

/// Refuses an action that would make a table differ from its parent, or with `ONLY` from its partitions.
pub(in crate::ddl) fn require_alterable(
    cx: &Context,
    table: &Table,
    is_only: bool,
    action: &AlterAction,
) -> Result<()> {
    use ast::ConstraintKind::{Check, ForeignKey};
    let (is_partition, has_partitions) =
        (table.partition_of.is_some(), cx.schema.partitions_of(table.oid).next().is_some());
    let is_shared = is_partition || is_only && has_partitions;
    let is_inherited =
        |name: &str| table.find_constraint(name).is_some_and(|it| table.inherited_from(it.oid).is_some());
    let is_refused = match action {
        AlterAction::AddColumn { column, if_not_exists: true, .. }
            if table.find_column(&column.name.name).is_some() =>
        {
            false
        }
        AlterAction::AddColumn { .. } if is_partition => bail!(WRONG_OBJECT_TYPE, "cannot add column to a partition"),
        AlterAction::AddColumn { column, .. } => has_partitions && (is_only || column.identity.is_some()),
        AlterAction::DropColumn { name, .. } | AlterAction::RenameColumn { from: name, .. } => {
            is_shared && table.find_column(name).is_some()
        }
        AlterAction::AlterColumn { action: ColumnAction::SetType { .. }, .. } => is_shared,
        AlterAction::AlterColumn {
            action: ColumnAction::DropExpression { .. } | ColumnAction::SetHidden(_), ..
        } => is_shared,
        AlterAction::AlterColumn { action: ColumnAction::SetNotNull(false), .. } => is_only && has_partitions,
        AlterAction::AddConstraint(ast::Constraint { kind: Check(_) | ForeignKey(_), .. })
        | AlterAction::ValidateConstraint(_)
        | AlterAction::SetLocality(_)
        | AlterAction::ConfigureZone(_) => is_only && has_partitions,
        AlterAction::DropConstraint { name, .. } | AlterAction::AlterConstraint { name, .. } => is_inherited(name),
        AlterAction::RenameConstraint { from, .. } => {
            let is_check = table.find_constraint(from).is_some_and(|it| matches!(it.kind, ConstraintKind::Check(_)));
            is_check && (is_inherited(from) || is_only && has_partitions)
        }
        _ => false,
    };
    if is_refused {
        let error =
            error!(INVALID_TABLE_DEFINITION, "this change of table \"{}\" must apply to all partitions", table.name);
        return Err(error.with_hint("Alter the partitioned table, without ONLY."));
    }
    Ok(())
}

/// Fails unless a table has the columns of `parent`, and keeps its rows within the parent's placement.
pub(in crate::ddl) fn require_like_parent(cx: &Context, table: &Table, parent: &Table) -> Result<()> {
    let name = &table.name;
    if let Some(extra) = table.columns.iter().find(|it| parent.find_column(&it.name).is_none()) {
        let (column, parent) = (&extra.name, &parent.name);
        bail!(DATATYPE_MISMATCH, "table \"{name}\" contains column \"{column}\" not found in parent \"{parent}\"");
    }
    for model in &parent.columns {
        let (column, own) = (&model.name, table.find_column(&model.name).map(|at| &table.columns[at]));
        match own {
            None => bail!(DATATYPE_MISMATCH, "child table is missing column \"{column}\""),
            Some(own) if generation(own) != generation(model) => {
                bail!(DATATYPE_MISMATCH, "column \"{column}\" in child table has a conflicting generation expression")
            }
            Some(own) if (own.declared(), own.hidden) != (model.declared(), model.hidden) => {
                bail!(DATATYPE_MISMATCH, "child table \"{name}\" has different type for column \"{column}\"")
            }
            Some(own) if own.collation != model.collation => {
                bail!(COLLATION_MISMATCH, "child table \"{name}\" has different collation for column \"{column}\"")
            }
            Some(own) if model.not_null && !own.not_null => {
                bail!(DATATYPE_MISMATCH, "column \"{column}\" in child table must be marked NOT NULL")
            }
            Some(_) => {}
        }
    }
    let Some(regions) = cx.schema.regions() else { return Ok(()) };
    let is_placed = match parent.region_column() {
        Some(id) => table.region_column() == Some(table.id_of(parent, id)),
        None => parent.partitions.iter().all(|outer| {
            cx.schema
                .with_partitions(table.oid)
                .iter()
                .all(|it| it.partitions.iter().all(|inner| regions.is_within(inner, outer)))
        }),
    };
    if !is_placed {
        let error = error!(
            INVALID_TABLE_DEFINITION,
            "partition \"{name}\" must have a locality within that of \"{}\"", parent.name
        );
        return Err(error.with_detail(
            "Partitions stay in a restricted parent's placement, and follow a parent that is REGIONAL BY ROW.",
        ));
    }
    Ok(())
}

fn generation(column: &Column) -> Option<&str> {
    column.expression().filter(|_| column.is_generated()).map(|it| it.sql.as_str())
}

/// A table that is attached must have the parent's checks already.
pub(super) fn require_checks(table: &Table, parent: &Table) -> Result<()> {
    let mut checks = parent.constraints.iter().filter(|it| matches!(it.kind, ConstraintKind::Check(_)));
    match checks.find(|it| table.find_constraint(&it.name).is_none()) {
        Some(check) => bail!(DATATYPE_MISMATCH, "child table is missing constraint \"{}\"", check.name),
        None => Ok(()),
    }
}
