//! The views of regions and localities, which `SHOW REGIONS`, `SHOW TABLES` and the like read.

use std::collections::BTreeSet;

use lc_sql_syntax::quote_ident;
use lc_sql_types::{FIRST_USER_OID, Result};

use super::scan::{Rows, array};
use super::sizes;
use crate::schema::{Locality, REGION_COLUMN, Regions, Relation, Survival, Table};

pub(super) fn database(rows: &mut Rows) -> Result<()> {
    let own = rows.cx.schema.regions();
    let goal = own.and_then(|own| own.survival).map(|goal| match goal {
        Survival::Zone => "zone",
        Survival::Region => "region",
    });
    row! { rows;
        database: rows.database(), primary_region: own.map(|own| &*own.primary),
        regions: array(own.iter().flat_map(|own| &own.regions).map(|region| &*region.name)), survival_goal: goal,
    }
    Ok(())
}

/// A region of the database that has left the cluster has no list of zones.
pub(super) fn regions(rows: &mut Rows) -> Result<()> {
    let own = rows.cx.schema.regions();
    let of_cluster = rows.cx.session.host.cluster().map(|cluster| cluster.regions()).unwrap_or_default();
    let names = own.iter().flat_map(|own| &own.regions).map(|it| &*it.name);
    for name in BTreeSet::from_iter(names.chain(of_cluster.iter().map(|it| &*it.name))) {
        let partition = own.and_then(|own| own.partition_of(name));
        row! { rows;
            region: name, zones: of_cluster.iter().find(|it| it.name == name).map(|it| array(it.zones.clone())),
            in_database: partition.is_some(), primary: own.is_some_and(|own| own.primary == name),
            super_region: own.and_then(|own| own.super_region_of(partition?)).map(|it| &*it.name),
        }
    }
    Ok(())
}

pub(super) fn super_regions(rows: &mut Rows) -> Result<()> {
    for it in rows.cx.schema.regions().into_iter().flat_map(|own| &own.super_regions) {
        row! { rows; database_name: rows.database(), super_region_name: &*it.name, regions: array(it.regions.clone()) }
    }
    Ok(())
}

pub(super) fn table(rows: &mut Rows, relation: Relation) -> Result<()> {
    let (kind, table) = match relation {
        Relation::Table(table) => ("table", Some(table)),
        Relation::View(view) if view.oid >= FIRST_USER_OID => ("view", None),
        Relation::Sequence(_) => ("sequence", None),
        Relation::View(_) | Relation::Index(..) | Relation::Composite(_) => return Ok(()),
    };
    let placed = rows.cx.schema.regions().zip(table);
    let homes = placed.map(|(own, table)| BTreeSet::from_iter(table.partitions.iter().map(|it| own.home_of(it))));
    row! { rows;
        schema_name: rows.namespace(relation.namespace()), table_name: relation.name(), type: kind,
        owner: rows.cx.session.owner_of(relation.header()),
        estimated_row_count: table.map(|table| sizes::row_count(rows.cx, table)).transpose()?,
        locality: placed.map(|(_, table)| locality(table)), home_regions: homes.map(array),
        regions: placed.and_then(|(own, table)| placement(own, table)).map(array),
    }
    Ok(())
}

/// The only regions that may store rows of the table. `None` if some rows are not restricted.
fn placement<'a>(regions: &'a Regions, table: &Table) -> Option<BTreeSet<&'a str>> {
    let lists = table.partitions.iter().map(|partition| regions.placement_of(partition)).collect::<Option<Vec<_>>>()?;
    Some(lists.into_iter().flatten().map(String::as_str).collect())
}

/// As it is written after `SET LOCALITY`, except for a zone configuration.
fn locality(table: &Table) -> String {
    match &table.locality {
        Locality::Primary => "REGIONAL BY TABLE IN PRIMARY REGION".to_owned(),
        Locality::Global => "GLOBAL".to_owned(),
        Locality::Region(region) => format!("REGIONAL BY TABLE IN {}", quote_ident(region)),
        Locality::ByRow(column) => match &*table.column(*column).name {
            REGION_COLUMN => "REGIONAL BY ROW".to_owned(),
            name => format!("REGIONAL BY ROW AS {}", quote_ident(name)),
        },
        Locality::Zone(_) => "CONFIGURE ZONE".to_owned(),
    }
}
