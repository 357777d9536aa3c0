//! The partitions that a scan reads, and those that a statement is expected to use.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_sql_txn::{Partitions, Snapshot};
use lc_sql_types::{Result, Value};

use super::{Machine, Variables};
use crate::context::Context;
use crate::expr::Expr;
use crate::plan::Program;
use crate::plan::node::{Change, Scan};
use crate::plan::regions::{TableUse, Write, is_known_early};
use crate::schema::{Oid, Table};
use crate::table::{likely_partition, nearest, readable};

/// Computed from a plan and its parameters, before the statement has a snapshot.
#[derive(Default)]
pub(crate) struct Footprint {
    /// The partitions that the first attempt reads, and all that the scans can need.
    pub first: Partitions,
    pub possible: Partitions,
    /// Where the rows of each table are expected to be written or locked.
    pub locked: BTreeMap<Oid, Partitions>,
    /// The partitions that the scans need whatever the rows are.
    pub certain: Vec<(Arc<Table>, Partitions)>,
}

impl Footprint {
    /// With `locates`, the local replicas are asked where the rows with known keys are.
    pub fn of(cx: &mut Context, program: &Program, parameters: &[Value], locates: bool) -> Result<Footprint> {
        let vars = &mut Variables::new(program, parameters.to_vec(), false);
        let m = &mut Machine { cx, snapshot: &Snapshot::latest(), subplans: &[], vars, row: &[] };
        let mut footprint = Footprint::default();
        for used in &program.uses {
            match used {
                TableUse::Read { scan, is_locked } => {
                    let possible = m.scanned_partitions(scan, true)?;
                    let first = if scan.is_narrowed_late() {
                        m.first_partitions(scan, possible, locates)?
                    } else {
                        footprint.certain.push((scan.table.clone(), possible));
                        possible
                    };
                    footprint.first |= first;
                    footprint.possible |= possible;
                    if *is_locked {
                        *footprint.locked.entry(scan.table.oid).or_default() |= first;
                    }
                }
                TableUse::Write(write) => {
                    *footprint.locked.entry(write.table.oid).or_default() |= m.written_partitions(write)?
                }
            }
        }
        if program.prunes && footprint.first.is_empty() {
            footprint.first = Partitions::MAIN;
        }
        Ok(footprint)
    }

    pub fn all_locked(&self) -> Partitions {
        self.locked.values().fold(Partitions::NONE, |all, it| all | *it)
    }
}

impl Machine<'_, '_> {
    /// The partitions whose region passes the scan's conditions. With `is_early`, other rows are not known yet.
    pub fn scanned_partitions(&mut self, scan: &Scan, is_early: bool) -> Result<Partitions> {
        let mut partitions = scan.table.partitions;
        for condition in scan.regions.iter().filter(|it| !is_early || is_known_early(it, scan.region())) {
            for partition in partitions.iter() {
                scan.region().into_iter().for_each(|region| self.vars.slots[region] = Value::Int(partition.0.into()));
                if matches!(self.predict(condition)?, Some(Value::Bool(false) | Value::Null)) {
                    partitions = partitions - partition;
                }
            }
        }
        Ok(partitions)
    }

    /// `None` for a data exception, which only the evaluation for a real row may raise. A subquery cannot run again.
    fn predict(&mut self, expr: &Expr) -> Result<Option<Value>> {
        match self.eval(expr) {
            Err(error) if error.state.code().starts_with("22") && !expr.has_subquery() => Ok(None),
            outcome => outcome.map(Some),
        }
    }

    fn first_partitions(&mut self, scan: &Scan, possible: Partitions, locates: bool) -> Result<Partitions> {
        let near = nearest(self.cx, possible)?.map_or(possible, Partitions::from);
        if locates
            && possible.len() > 1
            && let Some((index, key)) = scan.only_key()
            && let Some(values) = key.iter().map(|value| self.predict(value)).collect::<Result<Option<Vec<_>>>>()?
        {
            for candidates in [near, possible - near] {
                let candidates = readable(self.cx, candidates)?;
                if let Some(found) = likely_partition(self.cx.txn, &scan.table.indexes[index], candidates, &values)? {
                    return Ok(found.into());
                }
            }
        }
        Ok(near)
    }

    fn written_partitions(&mut self, Write { table, change, regions, .. }: &Write) -> Result<Partitions> {
        let mut partitions = Partitions::NONE;
        for region in regions {
            let Some(value) = self.predict(region)? else { continue };
            let leaf = value.as_int().ok().and_then(|oid| self.cx.schema.table(oid as Oid));
            match leaf.filter(|_| table.is_partitioned()).map(|leaf| leaf.partitions) {
                Some(candidates) => partitions |= Partitions::from_iter(nearest(self.cx, candidates)?),
                None if table.is_partitioned() => {}
                None => partitions |= Partitions::from_iter(table.partition_of(&value).ok()),
            }
        }
        if partitions.is_empty() && *change == Change::Insert {
            let candidates = self.cx.schema.placed_in(table);
            let fallback = table.partitions.first().filter(|_| table.is_partitioned());
            return Ok(nearest(self.cx, candidates)?.or(fallback).into_iter().collect());
        }
        Ok(partitions)
    }
}
