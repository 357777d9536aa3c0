//! The rules that keep constraints from sending restricted values to other regions.

use std::collections::BTreeSet;
use std::sync::Arc;

use lc_sql_txn::Partition;
use lc_sql_types::{Result, error};

use crate::context::Context;
use crate::schema::{Oid, REGION_TYPE, REGIONS, Regions, Schema, Table};
use crate::table::validate_constraint;

/// Every statement that changes the schema ends with this check of the objects that it has written.
pub(super) fn check_changed(schema: &Schema, changed: &BTreeSet<Oid>) -> Result<()> {
    match schema.regions() {
        None => Ok(()),
        Some(_) if changed.contains(&REGIONS) => check_definitions(schema),
        Some(regions) => check_tables(schema, regions, with_children(schema, changed)),
    }
}

/// Checks all tables, after a change of the regions.
pub(super) fn check_definitions(schema: &Schema) -> Result<()> {
    schema.regions().map_or(Ok(()), |regions| check_tables(schema, regions, schema.tables()))
}

/// The tables among some objects, and those whose foreign keys refer to their rows.
fn with_children<'a>(schema: &'a Schema, oids: &BTreeSet<Oid>) -> impl Iterator<Item = &'a Arc<Table>> {
    let children = oids.iter().flat_map(|oid| schema.references_to_rows(*oid)).map(|(child, ..)| child.oid);
    BTreeSet::from_iter(children.chain(oids.iter().copied())).into_iter().filter_map(|oid| schema.table(oid))
}

fn check_tables<'a>(schema: &Schema, regions: &Regions, tables: impl Iterator<Item = &'a Arc<Table>>) -> Result<()> {
    for table in tables {
        check_unique_keys(regions, table)?;
        for (constraint, key) in table.foreign_keys() {
            let Some(parent) = schema.table(key.parent).filter(|it| !it.is_partitioned() && !table.is_partitioned())
            else {
                continue;
            };
            if !pairs(table, parent).any(|(child, parent)| regions.is_within(child, parent)) {
                let (name, rule) =
                    (&constraint.name, "a restricted row can be referenced only from within its placement");
                let detail = format!(
                    "Every row of table \"{}\" is stored in a region that may not store table \"{}\".",
                    table.name, parent.name
                );
                let error = error!(INVALID_FOREIGN_KEY, "foreign key constraint \"{name}\" can never hold: {rule}");
                return Err(error.with_detail(detail).with_hint("Restrict the referencing table first."));
            }
        }
    }
    Ok(())
}

fn check_unique_keys(regions: &Regions, table: &Table) -> Result<()> {
    if let Some(index) = table.indexes.iter().find(|index| !index.exclusion.is_empty() && !table.is_key_local(index)) {
        let what = format!("exclusion constraint \"{}\" across the regions of a table", index.name);
        return Err(lc_sql_types::Error::unsupported(what).with_hint("Add the region column to it, WITH =."));
    }
    let Some(super_region) = table.partitions.iter().find_map(|it| regions.super_region_of(it)) else { return Ok(()) };
    let mut shared = table.indexes.iter().filter(|index| index.unique && !table.is_key_local(index));
    let Some(index) = shared.find(|index| table.random_columns(index).next().is_none()) else { return Ok(()) };
    let rule = "needs the region column, or a column that defaults to gen_random_uuid()";
    let detail = format!(
        "Table \"{}\" is REGIONAL BY ROW, and checking the index would send its keys out of super region \"{}\".",
        table.name, super_region.name
    );
    let hint = format!("Add the table's column of type {REGION_TYPE} to the key.");
    let error = error!(INVALID_TABLE_DEFINITION, "unique index \"{}\" on restricted rows {rule}", index.name);
    Err(error.with_detail(detail).with_hint(hint))
}

/// Checks the rows of the foreign keys from and to tables that were placed elsewhere. Both sides must be locked.
///
/// That includes `NOT VALID` keys: the removal of a parent would not find children outside its placement.
pub(super) fn check_references(cx: &mut Context, moved: &[Oid]) -> Result<()> {
    let schema = cx.schema.clone();
    let Some(regions) = schema.regions() else { return Ok(()) };
    for child in with_children(&schema, &moved.iter().copied().collect()) {
        for (constraint, key) in child.foreign_keys() {
            let is_affected = |parent: &&Arc<Table>| {
                (moved.contains(&child.oid) || moved.contains(&parent.oid))
                    && pairs(child, parent).any(|(child, parent)| !regions.is_within(child, parent))
            };
            if schema.with_partitions(key.parent).iter().any(is_affected) {
                validate_constraint(cx, child, constraint)?;
            }
        }
    }
    Ok(())
}

fn pairs(child: &Table, parent: &Table) -> impl Iterator<Item = (Partition, Partition)> {
    child.partitions.iter().flat_map(|child| parent.partitions.iter().map(move |parent| (child, parent)))
}
