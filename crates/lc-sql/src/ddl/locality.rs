//! `LOCALITY` and `SET LOCALITY`.

use std::sync::Arc;

use lc_sql_syntax::{ast, parse_expr};
use lc_sql_txn::{LockMode, LockName, Partition, Partitions};
use lc_sql_types::{Error, Result, Type, Value, bail, error};

use super::{column, lookup, placement, save, text};
use crate::access;
use crate::context::Context;
use crate::schema::{
    ColumnId, Locality, Oid, REGION_COLUMN, REGION_TYPE, REGIONS, Regions, Table, find_column, is_temporary,
};
use crate::table::{rebuild_index, rewrite};

/// The most tables that a notice names.
const NAMED_TABLES_MAX: usize = 200;

pub(super) fn regions(cx: &Context) -> Result<Arc<Regions>> {
    cx.schema.regions().cloned().ok_or_else(|| {
        error!(OBJECT_NOT_IN_PREREQUISITE_STATE, "database \"{}\" has no primary region", cx.session.database.name)
            .with_hint("Run ALTER DATABASE ... SET PRIMARY REGION first.")
    })
}

pub(super) fn partition_of(regions: &Regions, region: &str) -> Result<Partition> {
    regions.partition_of(region).ok_or_else(|| error!(UNDEFINED_OBJECT, "region \"{region}\" is not in the database"))
}

pub(super) fn partitions(regions: &Regions, locality: &Locality) -> Result<Partitions> {
    let partition = match locality {
        Locality::ByRow(_) => return Ok(regions.regional_partitions()),
        Locality::Primary => Partition::MAIN,
        Locality::Global => Partition::GLOBAL,
        Locality::Region(region) => partition_of(regions, region)?,
        Locality::Zone(zone) => {
            let found = regions.zones.iter().find(|(known, _)| known == zone);
            found.ok_or_else(|| Error::internal("a zone configuration has no partition"))?.1
        }
    };
    Ok(partition.into())
}

/// Locks the regions. That comes before the locks of tables, as in `ALTER DATABASE`.
pub(super) fn lock_regions(cx: &mut Context, mode: LockMode) -> Result<Arc<Regions>> {
    lookup::with_locks(cx, mode, |cx| Ok((regions(cx)?, vec![REGIONS])))
}

/// The checks of a foreign key depend on the partitions and indexes of the other table, which they do not lock.
pub(super) fn lock_with_relatives(cx: &mut Context, tables: &[Oid]) -> Result<()> {
    lookup::with_locks(cx, LockMode::Exclusive, |cx| {
        let mut all = tables.to_vec();
        for table in tables.iter().filter_map(|oid| cx.schema.table(*oid)) {
            all.extend(
                table.foreign_keys().flat_map(|(_, key)| cx.schema.with_partitions(key.parent)).map(|it| it.oid),
            );
            all.extend(cx.schema.references_to_rows(table.oid).map(|(child, ..)| child.oid));
        }
        Ok(((), all))
    })
}

/// Adds the region column to the table if that is needed.
pub(super) fn resolve(cx: &mut Context, table: &mut Table, given: &ast::Locality) -> Result<Locality> {
    let regions = lock_regions(cx, LockMode::AccessShare)?;
    let name = match given {
        ast::Locality::Global => return Ok(Locality::Global),
        ast::Locality::RegionalByTable(region) => {
            return Ok(region.clone().map_or_else(|| regions.primary_locality(), Locality::Region));
        }
        ast::Locality::RegionalByRow(None) if table.find_column(REGION_COLUMN).is_none() => {
            return add_region_column(cx, table, &regions).map(Locality::ByRow);
        }
        ast::Locality::RegionalByRow(name) => name.as_deref().unwrap_or(REGION_COLUMN),
    };
    let column = &table.columns[find_column(&table.name, &table.columns, name)?];
    if column.ty != Type::enumeration(regions.enum_type) || !column.not_null {
        bail!(INVALID_TABLE_DEFINITION, "region column \"{name}\" must have type {REGION_TYPE} and be NOT NULL");
    }
    Ok(Locality::ByRow(column.id))
}

/// Existing rows keep their home region.
fn add_region_column(cx: &mut Context, table: &mut Table, regions: &Regions) -> Result<ColumnId> {
    let ty = Type::enumeration(regions.enum_type);
    let at = column::push(table, REGION_COLUMN, ty.into(), true)?;
    let mut default = parse_expr("default_to_database_primary_region(gateway_region())")?;
    text::add_cast(&cx.schema, &mut default, ty);
    table.columns[at].default = column::default(cx, &table.columns[at], Some(&default))?;
    table.columns[at].hidden = true;
    let home = regions.home_of(table.partitions.first().unwrap_or(Partition::MAIN));
    table.columns[at].missing = Value::from(i64::from(partition_of(regions, home)?.0));
    Ok(table.last_column)
}

/// Places a new table whose statement names no locality. It stays in the super region of the primary region.
pub(super) fn assign_default(cx: &mut Context, table: &mut Table) -> Result<()> {
    if cx.schema.regions().is_none() {
        return Ok(());
    }
    // With the lock, a concurrent `ADD SUPER REGION` either applies to the table, or names it.
    let regions = lock_regions(cx, LockMode::AccessShare)?;
    let Some(placement) = regions.placement_of_primary() else { return Ok(()) };
    // A client outside could not use its own temporary table, and has no restricted values to put into it.
    if is_temporary(&cx.schema, table.namespace) && placement.iter().all(|region| **region != *cx.session.region) {
        return Ok(());
    }
    assign(cx, table, regions.primary_locality())
}

/// Names the tables that every region still stores, if the primary region is in a super region.
pub(crate) fn notice_unrestricted_tables(cx: &mut Context) {
    let Some(regions) = cx.schema.regions().filter(|it| it.placement_of_primary().is_some()) else { return };
    let is_everywhere = |table: &&Arc<Table>| {
        !is_temporary(&cx.schema, table.namespace)
            && table.partitions.iter().all(|it| regions.placement_of(it).is_none())
    };
    let mut names: Vec<_> =
        cx.schema.tables().filter(is_everywhere).map(|it| access::qualified(&cx.schema, it)).collect();
    if names.is_empty() {
        return;
    }
    names.sort_unstable();
    if names.len() > NAMED_TABLES_MAX {
        let others = names.drain(NAMED_TABLES_MAX..).len();
        names.push(format!("and {others} more, which SHOW TABLES lists"));
    }
    let notice = error!(SUCCESSFUL_COMPLETION, "these tables are still stored in every region: {}", names.join(", "));
    cx.session.notice(notice.with_hint(
        "ALTER TABLE ... SET LOCALITY REGIONAL BY TABLE IN PRIMARY REGION restricts a table. Create a materialized \
         view again. New tables are restricted.",
    ));
}

/// Changes only the descriptor, and locks the table in its new partitions.
pub(super) fn assign(cx: &Context, table: &mut Table, locality: Locality) -> Result<()> {
    let regions = regions(cx)?;
    let is_in_primary = locality == Locality::Primary || locality == regions.primary_locality();
    if !is_in_primary && is_temporary(&cx.schema, table.namespace) {
        return Err(Error::unsupported("a temporary table outside the primary region"));
    }
    (table.partitions, table.locality) = (partitions(&regions, &locality)?, locality);
    cx.txn.lock_in_all(table.partitions, LockName::Object(table.oid), LockMode::Exclusive)
}

pub(super) fn set(cx: &mut Context, mut table: Table, given: &ast::Locality) -> Result<()> {
    cx.session.require_admin("SET LOCALITY")?;
    let (previous, last_column) = (table.region_column(), table.last_column);
    let locality = resolve(cx, &mut table, given)?;
    // A new region column takes over the values of the previous one.
    let copied = previous
        .filter(|_| table.last_column != last_column)
        .map(|id| (table.columns.len() - 1, lc_sql_syntax::quote_ident(&table.column(id).name).to_string()));
    relocate(cx, &table, locality, copied.as_slice())
}

/// Moves the rows of a locked table. They get other ids, so all indexes are built again.
pub(super) fn relocate(cx: &mut Context, old: &Table, locality: Locality, changes: &[(usize, String)]) -> Result<()> {
    if locality == old.locality {
        return Ok(());
    }
    lock_with_relatives(cx, &[old.oid])?;
    let mut table = old.clone();
    assign(cx, &mut table, locality)?;
    save(cx, table.clone())?;
    placement::check_changed(&cx.schema, &[table.oid].into())?;
    cx.session.moved_into |= table.partitions - Partition::MAIN - Partition::GLOBAL;
    cx.session.moved_tables.insert(table.created_ms);
    rewrite(cx, old, &mut table, changes)?;
    (0..table.indexes.len()).try_for_each(|at| rebuild_index(cx, &mut table, at))?;
    save(cx, table)?;
    placement::check_references(cx, &[old.oid])
}

/// Refuses to drop the region column, to change its type, or to let it be NULL.
pub(super) fn require_other_column(table: &Table, id: ColumnId) -> Result<()> {
    if table.region_column() != Some(id) {
        return Ok(());
    }
    let (column, table) = (&table.column(id).name, &table.name);
    let error = error!(INVALID_TABLE_DEFINITION, "column \"{column}\" is the region column of table \"{table}\"");
    Err(error.with_hint("Change the table's locality first."))
}
