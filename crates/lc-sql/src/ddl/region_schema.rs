//! Stores a database's regions, and updates the enum and the tables that depend on them.

use std::sync::Arc;

use lc_sql_syntax::ast::{Name, ObjectKind};
use lc_sql_txn::LockMode;
use lc_sql_types::{EnumLabel, Error, Result, Type, Value, bail, error};

use super::{enum_type, locality, lookup, names, namespace, placement, rename, save};
use crate::context::Context;
use crate::schema::{Enum, Locality, Oid, REGION_TYPE, Region, Regions, Schema, Table};
use crate::table::has_label;

/// Returns the enum's namespace.
pub(super) fn claim_type_name(cx: &mut Context) -> Result<Oid> {
    let namespace = namespace::for_new(cx, &Name::new(Some("public"), REGION_TYPE), false)?;
    names::claim(cx, ObjectKind::Type, namespace, REGION_TYPE).map(|()| namespace)
}

/// Refuses `ALTER` and `DROP` of the enum.
pub(super) fn require_other_type(schema: &Schema, oid: Oid) -> Result<()> {
    if schema.regions().is_some_and(|regions| regions.enum_type == oid) {
        let error = error!(DEPENDENT_OBJECTS_STILL_EXIST, "type {REGION_TYPE} belongs to the database's regions");
        return Err(error.with_hint("Use ALTER DATABASE ... ADD REGION or DROP REGION."));
    }
    Ok(())
}

pub(super) fn store(cx: &mut Context, old: Option<&Regions>, mut new: Regions) -> Result<()> {
    let Some(old) = old else {
        let namespace = claim_type_name(cx)?;
        let header = enum_type::header(cx, namespace, REGION_TYPE)?;
        new.enum_type = header.oid;
        save(cx, with_labels(cx, &Enum { header, labels: Arc::default(), label_oids: Vec::new() }, &new)?)?;
        return save(cx, new);
    };
    let has_other_regions = old.regional_partitions() != new.regional_partitions();
    let is_moved = |table: &Table| table.partitions.iter().any(|it| old.placement_of(it) != new.placement_of(it));
    let is_affected = |table: &&Arc<Table>| has_other_regions && table.region_column().is_some() || is_moved(table);
    // The lock on the regions keeps localities from changing.
    let tables: Vec<_> = cx.schema.tables().filter(is_affected).map(|table| table.oid).collect();
    locality::lock_with_relatives(cx, &tables)?;
    if has_other_regions {
        change_labels(cx, old, &new)?;
    }
    save(cx, new.clone())?;
    let tables: Vec<_> = tables.iter().filter_map(|oid| cx.schema.table(*oid).cloned()).collect();
    for table in &tables {
        save(cx, Table { partitions: locality::partitions(&new, &table.locality)?, ..Table::clone(table) })?;
    }
    placement::check_definitions(&cx.schema)?;
    let moved: Vec<_> = tables.iter().filter(|table| is_moved(table)).map(|table| table.oid).collect();
    placement::check_references(cx, &moved)
}

fn change_labels(cx: &mut Context, old: &Regions, new: &Regions) -> Result<()> {
    lookup::with_locks(cx, LockMode::AccessExclusive, |_| Ok(((), vec![new.enum_type])))?;
    let before = cx.schema.enum_type(new.enum_type).ok_or_else(|| Error::internal("the enum of regions is missing"))?;
    let after = with_labels(cx, before, new)?;
    let Some(dropped) = old.regions.iter().find(|it| new.partition_of(&it.name).is_none()) else {
        return save(cx, after);
    };
    require_unused(cx, Type::enumeration(new.enum_type), dropped)?;
    // This fails if stored text has the label.
    rename::save_renamed(cx, after.into())
}

/// A label's rank is the number of its region's partition.
fn with_labels(cx: &Context, old: &Enum, regions: &Regions) -> Result<Enum> {
    let label = |it: &Region| EnumLabel { rank: it.partition.0.into(), label: it.name.clone() };
    let mut labels: Vec<_> = regions.regions.iter().map(label).collect();
    labels.sort_by_key(|label| label.rank);
    let oid = |label: &EnumLabel| match old.labels.iter().position(|it| it.label == label.label) {
        Some(at) => Ok(old.label_oids[at]),
        None => cx.txn.next_oid(),
    };
    let label_oids = labels.iter().map(oid).collect::<Result<_>>()?;
    Ok(Enum { header: old.header.clone(), labels: labels.into(), label_oids })
}

fn require_unused(cx: &mut Context, ty: Type, Region { name, partition }: &Region) -> Result<()> {
    let has_type = |table: &&Arc<Table>| table.columns.iter().any(|column| column.ty.base() == ty);
    lookup::with_locks(cx, LockMode::Exclusive, |cx| {
        Ok(((), cx.schema.tables().filter(has_type).map(|table| table.oid).collect()))
    })?;
    let schema = cx.schema.clone();
    let has_bound = |table: &Table| {
        let keys = table
            .parent()
            .and_then(|parent| schema.table(parent)?.partitioning.as_ref())
            .map_or(&[][..], |it| &it.keys);
        let is_label =
            |(key, value): (usize, &mut Value)| keys[key].ty == ty && *value == Value::from(i64::from(partition.0));
        table.partition_of.clone().is_some_and(|mut it| it.bound.values_mut().into_iter().any(is_label))
    };
    for table in schema.tables() {
        let is_named = match &table.locality {
            Locality::Region(region) => region == name,
            Locality::Zone(zone) => zone.regions.iter().flatten().chain([&zone.home]).any(|region| region == name),
            Locality::Primary | Locality::Global | Locality::ByRow(_) => false,
        };
        let why = match is_named {
            true => "is placed there",
            false if has_bound(table) => "has it in its bounds",
            false if has_type(&table) && has_label(cx, table, ty, *partition)? => "has rows with it",
            false => continue,
        };
        bail!(DEPENDENT_OBJECTS_STILL_EXIST, "cannot drop region \"{name}\" because table \"{}\" {why}", table.name);
    }
    Ok(())
}
