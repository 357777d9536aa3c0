//! Where a statement is best run, and the round trips that it takes there.

use std::collections::BTreeSet;

use lc_sql_syntax::ast::AsOf;
use lc_sql_txn::{Freshness, Isolation, Partition, Partitions};
use lc_sql_types::{Error, Result, Value};

use super::Plan;
use crate::context::Context;
use crate::exec::Footprint;
use crate::plan::node::Change;
use crate::plan::regions::{TableUse, Write};
use crate::schema::Schema;
use crate::table::{child_partitions, key_partition, nearest};

pub(crate) struct Route {
    /// A partition that the statement writes or locks, or the only one other than the global one that a query reads.
    pub home: Option<Partition>,
}

/// For `EXPLAIN`. The commit is not included.
pub(super) struct Distance {
    pub regions: Vec<String>,
    pub round_trips: u64,
}

pub(crate) fn freshness_of(as_of: AsOf) -> Result<Freshness> {
    match as_of {
        AsOf::FollowerRead => Ok(Freshness::Local),
        AsOf::MaxStaleness(limit) => Ok(Freshness::Bounded(limit)),
        // A node keeps no old versions for this, so it could answer only with the present rows.
        AsOf::Ago(_) => Err(Error::unsupported("AS OF SYSTEM TIME with a time in the past")
            .with_hint("For a local read, use with_max_staleness('10s'). For earlier rows, use RESTORE TABLE.")),
    }
}

/// The configured homes of partitions, in order.
pub(super) fn home_regions(schema: &Schema, partitions: Partitions) -> Vec<String> {
    let Some(regions) = schema.regions() else { return vec![] };
    let name = |partition| if partition == Partition::GLOBAL { "global" } else { regions.home_of(partition) };
    partitions.iter().map(name).collect::<BTreeSet<_>>().into_iter().map(str::to_owned).collect()
}

fn primary_region(cx: &Context, partition: Partition) -> Result<String> {
    let configured = || cx.schema.regions().map(|regions| regions.home_of(partition).to_owned());
    Ok(cx.txn.place(partition)?.primary_region.or_else(configured).unwrap_or_default())
}

/// Whether the statement runs outside the client's region.
pub(super) fn is_forwarded(cx: &Context) -> Result<bool> {
    Ok(cx.txn.is_primary() && *primary_region(cx, cx.txn.home())? != *cx.session.region)
}

fn best_home(cx: &mut Context, footprint: &Footprint) -> Result<Option<Partition>> {
    let locked = footprint.all_locked();
    Ok(nearest(cx, locked)?.or(locked.first()).or((footprint.first - Partition::GLOBAL).only()))
}

/// The partitions in which a write locks keys for its constraints.
fn constraint_locks(schema: &Schema, write: &Write, written: Partitions) -> Partitions {
    let mut all: Partitions =
        key_partition(schema, &write.table).filter(|_| write.locks_wide_key).into_iter().collect();
    for (child, _, key) in schema.references_to(write.table.oid) {
        let is_assigned = key.parent_columns.iter().any(|id| write.assigned.contains(&write.table.position(*id)));
        if write.change == Change::Delete || write.change == Change::Update && is_assigned {
            written.iter().for_each(|parent| all |= child_partitions(schema, child, key, parent));
        }
    }
    all
}

impl Plan {
    pub fn route(&self, cx: &mut Context, parameters: &[Value]) -> Result<Route> {
        if !self.runs() {
            return Ok(Route { home: None });
        }
        let footprint = Footprint::of(cx, &self.program, parameters, !self.locked_tables.is_empty())?;
        Ok(Route { home: best_home(cx, &footprint)? })
    }

    pub(super) fn freshness(&self, cx: &mut Context) -> Result<Freshness> {
        match self.as_of {
            Some(_) if cx.txn.isolation() != Isolation::ReadCommitted || cx.txn.has_writes() => {
                Err(Error::unsupported("AS OF SYSTEM TIME on a statement above READ COMMITTED or after a write")
                    .with_hint("Use BEGIN AS OF SYSTEM TIME."))
            }
            Some(as_of) => freshness_of(as_of),
            None if self.locked_tables.is_empty() => Ok(cx.session.freshness),
            None => Ok(Freshness::Strong),
        }
    }

    /// Expects that the statement is a transaction of its own, that its lookups succeed, and that nothing cascades.
    pub(super) fn expected_distance(&self, cx: &mut Context, parameters: &[Value]) -> Result<Distance> {
        let footprint = Footprint::of(cx, &self.program, parameters, true)?;
        let (gateway, mut locked, mut checked) =
            (cx.session.region.to_string(), footprint.all_locked(), Partitions::NONE);
        let home = best_home(cx, &footprint)?.filter(|_| !locked.is_empty());
        let coordinator = home.map_or(Ok(gateway.clone()), |home| primary_region(cx, home))?;
        for used in &self.program.uses {
            if let TableUse::Write(write) = used {
                locked |= constraint_locks(&cx.schema, write, footprint.locked[&write.table.oid]);
                checked |= if write.catches_up { write.table.partitions } else { Partitions::NONE };
            }
        }
        let is_strong = home.is_some() || self.as_of.is_none() && cx.session.freshness == Freshness::Strong;
        let read = if is_strong { footprint.first - Partition::GLOBAL } else { Partitions::NONE };
        let (mut round_trips, mut regions) = (u64::from(coordinator != gateway), BTreeSet::from([coordinator.clone()]));
        for step in [read, checked, locked] {
            let asked = step.iter().map(|partition| primary_region(cx, partition)).collect::<Result<Vec<_>>>()?;
            round_trips += u64::from(asked.iter().any(|region| *region != coordinator));
            regions.extend(asked);
        }
        Ok(Distance { regions: regions.into_iter().collect(), round_trips })
    }
}
