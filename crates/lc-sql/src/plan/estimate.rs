//! Estimates of row counts and costs.

use std::sync::Arc;

use lc_sql_txn::{Partitions, StorageId};
use lc_sql_types::{Result, Type, TypeKind};

use super::node::{Estimate, Scan, SortKey};
use super::selectivity::{Estimator, Spread};
use super::{Planner, Program};
use crate::access::{self, Privileges};
use crate::context::Context;
use crate::expr::{Expr, Op};
use crate::statistics::Statistics;
use crate::table::{readable, row_count};

/// Smaller tables are planned as if they had this size, so a plan for an empty table uses its indexes. They are not sampled.
pub(super) const TABLE_ROWS_MIN: f64 = 250.0;
/// Further leaves of one scan are planned with the statistics of the last sampled one.
const SAMPLED_LEAVES_MAX: usize = 32;
/// A plan is made again when a table has grown or shrunk by this factor.
const DRIFT_MAX: f64 = 4.0;
/// The guess for the rows of a function or a stored CTE.
pub(super) const UNKNOWN_ROWS: f64 = 50.0;
/// The guess for the rows with one key of an index, for the length of an array, and for `LIMIT $1`.
pub(super) const FEW: f64 = 10.0;
/// Costs per row, relative to a sequential scan.
pub(super) const FETCH_COST: f64 = 3.5;
pub(super) const ENTRY_COST: f64 = 1.1;
pub(super) const SEEK_COST: f64 = 15.0;
pub(super) const SORT_COST: f64 = 3.0;
pub(super) const HASH_COST: f64 = 2.0;

/// What the parent of a node will do with its rows.
#[derive(Clone, Default)]
pub(super) struct Goal {
    pub order: Vec<SortKey>,
    pub limit: Option<f64>,
}

impl Goal {
    /// The share of this many rows that will be read.
    pub fn fraction(&self, rows: f64) -> f64 {
        self.limit.map_or(1.0, |limit| (limit / rows.max(1.0)).min(1.0))
    }

    /// The goal for rows that are sorted by the first keys only. All that tie with the last wanted row are read.
    pub fn prefix(&self, keys: usize, rows: f64, estimator: &Estimator) -> Goal {
        let order = self.order[..keys].to_vec();
        let ties =
            if keys < self.order.len() { rows / estimator.groups(order.iter().map(|key| &key.expr)) } else { 0.0 };
        Goal { order, limit: self.limit.map(|limit| limit + ties) }
    }

    /// The cost of sorting this many rows, which are in the order of the first keys.
    pub fn sort_cost(&self, sorted: usize, rows: f64) -> f64 {
        match sorted {
            _ if sorted == self.order.len() => 0.0,
            0 => rows * SORT_COST,
            _ => rows * SORT_COST / 2.0,
        }
    }

    /// The cost of reaching the goal from a node.
    pub fn cost(&self, Estimate { rows, cost, sorted }: Estimate, estimator: &Estimator) -> f64 {
        (cost + self.sort_cost(sorted, rows)) * self.prefix(sorted, rows, estimator).fraction(rows)
    }
}

pub(super) fn table_rows(cx: &mut Context, storage: StorageId, partitions: Partitions) -> Result<f64> {
    Ok((row_count(cx.txn, storage, readable(cx, partitions)?)? as f64).max(TABLE_ROWS_MIN))
}

/// Cheap conditions are tested first, as in PostgreSQL. Applications rely on that to guard casts that can fail.
pub(super) fn evaluation_cost(expr: &Expr) -> usize {
    let own = match &expr.op {
        Op::Once(_) => return 0,
        Op::Subquery { .. } if !expr.args.is_empty() => 1000,
        Op::Cast { cast, .. } if cast.from.is_string() != cast.to.is_string() => 2,
        Op::Stored(_) => 100,
        Op::Cast { .. } | Op::Call(_) | Op::Routine(_) | Op::Compare(_) | Op::Quantified(..) | Op::Member => 1,
        _ => 0,
    };
    own + expr.args.iter().map(evaluation_cost).sum::<usize>()
}

impl Program {
    /// True while the tables have roughly the sizes and the statistics that the plan was made for.
    pub fn fits(&self, cx: &mut Context) -> Result<bool> {
        for (storage, (partitions, planned)) in &self.sizes {
            if !(planned / DRIFT_MAX..planned * DRIFT_MAX).contains(&table_rows(cx, *storage, *partitions)?) {
                return Ok(false);
            }
        }
        Ok(self.statistics.iter().all(|used| used.upgrade().is_some_and(|it| it.is_recent(cx))))
    }
}

impl Planner<'_, '_> {
    /// Guesses from the indexes, for the columns that have no statistics.
    pub(super) fn note_spreads(&mut self, scan: &Scan, rows: f64) {
        for index in scan.table.indexes.iter().filter(|index| index.is_ordered()) {
            let Some((column, ty)) = index.keys.first().and_then(|key| Some((key.column()?, key.ty))) else { continue };
            let unique = index.unique && index.keys.len() == 1 && index.predicate.is_none();
            if unique || ty.kind() != TypeKind::Enum && ty != Type::BOOL {
                let spread = self.estimator.spreads.entry(scan.first + scan.table.position(column));
                let spread = spread.or_insert(Spread { distinct: rows / FEW, unique, values: None });
                if unique {
                    (spread.distinct, spread.unique) = (rows, true);
                }
            }
        }
    }

    pub(super) fn note_statistics(&mut self, scan: &Scan) -> Result<()> {
        // The leaves of a partitioned table share its slots, so each replaces the estimates of the previous one.
        let is_new = !self.sampled.contains(&(scan.first, scan.table.oid));
        let is_late = self.sampled.range((scan.first, 0)..(scan.first + 1, 0)).count() >= SAMPLED_LEAVES_MAX;
        if if is_new { is_late } else { scan.table.partition_of.is_none() } {
            return Ok(());
        }
        self.sampled.insert((scan.first, scan.table.oid));
        let partitions = readable(self.cx, scan.table.partitions)?;
        if self.is_explained && is_new {
            crate::statistics::forget(self.cx, Some(&scan.table));
        }
        let statistics = Statistics::of(self.cx, &scan.table, partitions)?;
        self.program.statistics.extend(is_new.then(|| Arc::downgrade(&statistics)));
        // An estimate for a value would tell whether rows have it that a policy or a view hides.
        let is_open = scan.policy.is_empty()
            && (!self.is_explained || access::holds(self.cx, scan.table.oid, Privileges::SELECT));
        for (slot, values) in (scan.first..).zip(&statistics.columns) {
            self.estimator.spreads.insert(
                slot,
                Spread { distinct: values.distinct, unique: false, values: is_open.then(|| values.clone()) },
            );
        }
        Ok(())
    }
}
