//! Refuses the uses of `xmin` and `ctid` that rely on PostgreSQL's transaction ids and pages.
//!
//! A row's `xmin` only changes with each update, and its `ctid` is an id that says nothing about its place. A query for
//! the rows above some `xmin`, or on some page, would silently miss rows. The binder therefore follows these values
//! through casts and subqueries.

use lc_sql_types::{Comparison, Error, Result, Value, error};

use super::Binder;
use crate::expr::{Expr, Op};

/// The system column from which a value comes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SystemValue {
    /// `xmin`.
    RowVersion,
    /// `ctid`.
    RowId,
}

/// The first `ctid` of PostgreSQL's last page. No table reaches it.
const END_OF_PAGES: i64 = (u32::MAX as i64) << 16;

impl SystemValue {
    pub fn misuse(self) -> Error {
        match self {
            SystemValue::RowVersion => error!(FEATURE_NOT_SUPPORTED, "xmin has no order, and is no transaction id")
                .with_hint(
                    "Compare it with = or <>. To find changed rows, use the change feed or a column of your own.",
                ),
            SystemValue::RowId => error!(FEATURE_NOT_SUPPORTED, "ctid does not name a page").with_hint(
                "Compare it with = or with another row's ctid. To work in batches, use ranges of the primary key.",
            ),
        }
    }
}

/// Whether `ctid COMPARISON limit` holds for every row of every table in PostgreSQL. Parallel readers begin with such a range.
fn is_unbounded(comparison: Comparison, limit: &Expr) -> bool {
    matches!(
        (comparison, limit.as_constant()),
        (Comparison::Gt, Some(Value::Int(0)))
            | (Comparison::Ge, Some(Value::Int(0 | 1)))
            | (Comparison::Lt | Comparison::Le, Some(Value::Int(END_OF_PAGES..)))
    )
}

fn is_transaction_id(expr: &Expr) -> bool {
    matches!(expr.op, Op::Routine(routine) if routine.name.starts_with("txid_") || routine.name.contains("_xact_id"))
}

impl Binder<'_, '_> {
    pub(super) fn system_value(&self, expr: &Expr) -> Option<SystemValue> {
        let of_arguments = || expr.args.iter().find_map(|arg| self.system_value(arg));
        match &expr.op {
            Op::RowVersion { .. } => Some(SystemValue::RowVersion),
            Op::Slot(slot) => self.system_values.get(slot).copied(),
            Op::Subquery { id, .. } => self.system_value(self.subplans[*id].outputs.first()?),
            Op::Cast { .. } | Op::Typmod { .. } | Op::SortKey(_) | Op::Coalesce | Op::Greatest(_) | Op::Least(_) => {
                of_arguments()
            }
            Op::Call(callee) if matches!(callee.function.signature.name, "min" | "max") => of_arguments(),
            _ => None,
        }
    }

    /// For a key of `ORDER BY`, and the argument of `min` and its kin.
    pub(super) fn check_sorting(&self, key: &Expr) -> Result<()> {
        match self.system_value(key) {
            Some(value @ SystemValue::RowVersion) => Err(value.misuse().at(key.pos)),
            _ => Ok(()),
        }
    }

    /// Checks a bound operator, and returns what stands for it.
    pub(super) fn checked_operator(&self, symbol: &str, call: Expr, pos: u32) -> Result<Expr> {
        let values = [0, 1].map(|at| self.system_value(call.args.get(at)?));
        let is_equality = matches!(symbol, "=" | "<>");
        if values.contains(&Some(SystemValue::RowVersion)) {
            let is_sound = symbol == "||" || is_equality && call.find(&is_transaction_id).is_none();
            return if is_sound { Ok(call) } else { Err(SystemValue::RowVersion.misuse().at(pos)) };
        }
        let bound = call.comparisons().find(|(id, _, limit)| {
            !is_equality && self.system_value(id).is_some() && self.system_value(limit).is_none()
        });
        match bound {
            None => Ok(call),
            Some((id, comparison, limit)) if is_unbounded(comparison, limit) => {
                Ok(Expr::boolean(Op::Compare(Comparison::Eq), vec![id.clone(), id.clone()]))
            }
            Some(_) => Err(SystemValue::RowId.misuse().at(pos)),
        }
    }
}
