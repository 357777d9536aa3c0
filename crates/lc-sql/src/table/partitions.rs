//! The partition of a row, the one that is nearest to a client, and the refusals that placement causes.

use lc_sql_txn::{Partition, Partitions};
use lc_sql_types::{Error, Result, Value, error};

use super::{is_local, readable};
use crate::access;
use crate::context::Context;
use crate::schema::{Schema, Table};
use crate::state::Use;

impl Table {
    /// The rank of a region's label is the number of its partition.
    pub fn partition_of(&self, region: &Value) -> Result<Partition> {
        let rank = region.as_int()?;
        let found = self.partitions.iter().find(|partition| i64::from(partition.0) == rank);
        found.ok_or_else(|| error!(INVALID_PARAMETER_VALUE, "a region of table \"{}\" was dropped", self.name))
    }

    pub fn partition_of_row(&self, row: &[Value]) -> Result<Partition> {
        match self.region_column() {
            Some(column) => self.partition_of(&row[self.position(column)]),
            None => Ok(self.partitions.first().unwrap_or(Partition::MAIN)),
        }
    }
}

/// The candidate that most likely has the client's rows, or else is the cheapest to read.
pub(crate) fn nearest(cx: &mut Context, candidates: Partitions) -> Result<Option<Partition>> {
    let Some(regions) = cx.schema.regions().filter(|_| candidates.len() > 1) else { return Ok(candidates.first()) };
    let gateway = regions.partition_of(regions.or_primary(&cx.session.region)).filter(|it| candidates.contains(*it));
    for partition in gateway.into_iter().chain([cx.txn.home()]) {
        if candidates.contains(partition) && is_local(cx, partition)? {
            return Ok(Some(partition));
        }
    }
    Ok(gateway)
}

/// Whether the values of partition `outer` may be stored in partition `inner`.
pub(super) fn is_within(schema: &Schema, inner: Partition, outer: Partition) -> bool {
    inner == outer || schema.regions().is_none_or(|regions| regions.is_within(inner, outer))
}

/// The candidates that may store the values of a partition.
pub(super) fn within(schema: &Schema, candidates: Partitions, outer: Partition) -> Partitions {
    candidates.iter().filter(|inner| is_within(schema, *inner, outer)).collect()
}

/// Names the rule that restricts a partition, as a clause of a message.
pub(crate) fn restriction(schema: &Schema, partition: Partition) -> String {
    let Some((regions, placement)) = schema.regions().and_then(|it| Some((it, it.placement_of(partition)?))) else {
        return "the placement of a replication group excludes this region".to_owned();
    };
    let (home, placement) = (regions.home_of(partition), placement.join(", "));
    match regions.super_region_of(partition) {
        Some(rule) => {
            format!("the placement of super region \"{}\" keeps the rows of {home} in {placement}", rule.name)
        }
        None if regions.enforced.contains_key(&partition) => {
            format!("the placement of an unfinished or restored super region keeps the rows of {home} in {placement}")
        }
        None => format!("the placement of CONFIGURE ZONE keeps the rows in {placement}"),
    }
}

pub(crate) fn require_readable(cx: &mut Context, table: &Table, partitions: Partitions) -> Result<()> {
    (partitions - readable(cx, partitions)?).first().map_or(Ok(()), |partition| Err(unreadable(cx, table, partition)))
}

fn unreadable(cx: &Context, table: &Table, partition: Partition) -> Error {
    access::note(cx, table, partition.into(), Use::Refused);
    let condition = table.region_column().map(|id| format!(", or add a condition on \"{}\"", table.column(id).name));
    let (name, rule) = (&table.name, restriction(&cx.schema, partition));
    error!(INSUFFICIENT_PRIVILEGE, "the statement needs rows of table \"{name}\" that it may not access here: {rule}")
        .with_hint(format!("Connect to one of those regions{}.", condition.unwrap_or_default()))
}

/// The refusal to move rows out of a partition that the statement may not read.
pub(super) fn immovable(schema: &Schema, table: &Table, partition: Partition) -> Error {
    let outside =
        schema.regions().filter(|it| it.placement_of(partition).is_some_and(|all| !all.contains(&it.primary)));
    let who =
        outside.map_or("the client or the main primary".into(), |it| format!("the primary region \"{}\"", it.primary));
    let rule = format!("restricted rows can be moved only from within their placement, and {who} is outside it");
    error!(INSUFFICIENT_PRIVILEGE, "cannot change the locality of table \"{}\": {rule}", table.name)
        .with_hint("Connect to a region of the placement, and choose one with ALTER DATABASE ... SET PRIMARY REGION.")
}
