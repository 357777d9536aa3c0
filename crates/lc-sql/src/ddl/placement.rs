//! The rules that keep constraints from sending restricted values to other regions.

use lc_sql_txn::Partition;
use lc_sql_types::{Result, error};

use crate::context::Context;
use crate::schema::{Oid, REGION_TYPE, Regions, Schema, Table};
use crate::table::validate_constraint;

/// Every statement that changes the schema ends with this check.
pub(super) fn check_definitions(schema: &Schema) -> Result<()> {
    let Some(regions) = schema.regions() else { return Ok(()) };
    for table in schema.tables() {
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
    for child in schema.tables() {
        for (constraint, key) in child.foreign_keys() {
            let is_affected = |parent: &&std::sync::Arc<Table>| {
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
