//! Guesses of row counts and costs. The only facts are the sizes of tables and their indexes.

use lc_sql_syntax::ast::IsTest;
use lc_sql_txn::{Partitions, StorageId};
use lc_sql_types::{Comparison, Result, Type, TypeKind, Value};

use super::node::{Estimate, Scan, SortKey};
use super::{Expr, Op, Planner, Program};
use crate::context::Context;
use crate::table::{readable, row_count};

/// Smaller tables are planned as if they had this size, so a plan for an empty table uses its indexes.
const TABLE_ROWS_MIN: f64 = 250.0;

/// A plan is made again when a table has grown or shrunk by this factor.
const DRIFT_MAX: f64 = 4.0;

/// The guess for the rows of a function or a stored CTE.
pub(super) const UNKNOWN_ROWS: f64 = 50.0;

/// The guess for the rows with one key of an index, for the length of an array, and for `LIMIT $1`.
pub(super) const FEW: f64 = 10.0;

/// Costs per row, relative to a sequential scan.
pub(super) const FETCH_COST: f64 = 3.5;
pub(super) const SEEK_COST: f64 = 15.0;
pub(super) const SORT_COST: f64 = 3.0;
pub(super) const HASH_COST: f64 = 2.0;

/// How the values of a column are distributed.
#[derive(Clone, Copy)]
pub(super) struct Spread {
    pub distinct: f64,
    pub unique: bool,
}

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

    /// The cost of reaching the goal from a node.
    pub fn cost(&self, estimate: Estimate) -> f64 {
        if estimate.ordered {
            estimate.cost * self.fraction(estimate.rows)
        } else {
            estimate.cost + estimate.rows * SORT_COST
        }
    }
}

pub(super) fn table_rows(cx: &mut Context, storage: StorageId, partitions: Partitions) -> Result<f64> {
    Ok((row_count(cx.txn, storage, readable(cx, partitions)?)? as f64).max(TABLE_ROWS_MIN))
}

pub(super) fn array_length(array: &Expr) -> f64 {
    match &array.op {
        Op::Constant(Value::Array(array)) => array.items.len() as f64,
        Op::Array => array.args.len() as f64,
        _ => FEW,
    }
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
    /// True while the tables have roughly the sizes that the plan was made for.
    pub fn fits(&self, cx: &mut Context) -> Result<bool> {
        for (storage, (partitions, planned)) in &self.sizes {
            if !(planned / DRIFT_MAX..planned * DRIFT_MAX).contains(&table_rows(cx, *storage, *partitions)?) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl Planner<'_, '_> {
    pub(super) fn note_spreads(&mut self, scan: &Scan, rows: f64) {
        for index in &scan.table.indexes {
            let Some(column) = index.keys.first().and_then(|key| key.column()) else { continue };
            let unique = index.unique && index.keys.len() == 1 && index.predicate.is_none();
            let slot = scan.first + scan.table.position(column);
            if unique
                || !self.spreads.contains_key(&slot)
                    && index.keys[0].ty.kind() != TypeKind::Enum
                    && index.keys[0].ty != Type::BOOL
            {
                self.spreads.insert(slot, Spread { distinct: if unique { rows } else { rows / FEW }, unique });
            }
        }
    }

    pub(super) fn spread(&self, expr: &Expr) -> Spread {
        let guess = Spread {
            distinct: if expr.ty == Type::BOOL || expr.ty.kind() == TypeKind::Enum { 4.0 } else { 20.0 },
            unique: false,
        };
        expr.as_slot().and_then(|slot| self.spreads.get(&slot)).copied().unwrap_or(guess)
    }

    /// The share of rows for which all conditions hold.
    pub(super) fn selectivity<'e>(&self, conditions: impl IntoIterator<Item = &'e Expr>) -> f64 {
        conditions.into_iter().map(|condition| self.share(condition)).product()
    }

    fn share(&self, condition: &Expr) -> f64 {
        if let Some((member, array)) = condition.as_membership() {
            return (array_length(array) / self.spread(member).distinct).min(0.5);
        }
        match (&condition.op, &condition.args[..]) {
            (Op::Compare(Comparison::Eq), [left, right]) => {
                let (a, b) = (self.spread(left), self.spread(right));
                1.0 / if (a.unique, a.distinct) > (b.unique, b.distinct) { a.distinct } else { b.distinct }
            }
            (Op::Compare(Comparison::Ne) | Op::Is { test: IsTest::Null, negated: true }, _) => 0.9,
            (Op::Is { test: IsTest::Null, .. } | Op::Call(_), _) => 0.1,
            (Op::Compare(_), _) => 0.25,
            (Op::And, terms) => self.selectivity(terms),
            (Op::Or, terms) => 1.0 - terms.iter().map(|term| 1.0 - self.share(term)).product::<f64>(),
            _ => 0.5,
        }
    }
}
