//! The functions that name a region, and the keys that are unique in all regions without a check.

use lc_sql_types::{Result, Type, Value, bail};

use super::Binder;
use crate::context::Context;
use crate::expr::{Expr, Op};
use crate::plan::node::{Node, Step};
use crate::routine::Routine;
use crate::schema::{ColumnId, Table};

const OR_PRIMARY: &str = "default_to_database_primary_region";

pub(crate) static ROUTINES: &[Routine] = &[Routine::new(OR_PRIMARY, &[Type::TEXT], Type::TEXT, or_primary)];

fn or_primary(cx: &mut Context, args: &[Value]) -> Result<Value> {
    let Some(regions) = cx.schema.regions() else {
        bail!(OBJECT_NOT_IN_PREREQUISITE_STATE, "database \"{}\" has no primary region", cx.session.database.name);
    };
    Ok(Value::text(regions.or_primary(args[0].as_str()?)))
}

/// The columns that get a new random UUID for each row of the input. Any other step could repeat one.
pub(super) fn random_columns(table: &Table, values: &[(usize, Expr)], input: &Node) -> Vec<ColumnId> {
    let is_random = |value: &Expr| match (&input.step, value.as_slot()) {
        (Step::Values { slots, rows }, Some(slot)) => {
            slots.iter().position(|it| *it == slot).is_some_and(|at| rows.iter().all(|row| row[at].is_random_uuid()))
        }
        _ => value.is_random_uuid(),
    };
    values.iter().filter(|(_, value)| is_random(value)).map(|(position, _)| table.columns[*position].id).collect()
}

impl Binder<'_, '_> {
    /// The functions that name a region return text, but need no cast where a region is `wanted`.
    pub(super) fn as_region(&mut self, expr: Expr, wanted: Type) -> Result<Expr> {
        if matches!(expr.op, Op::Routine(Routine { name: "gateway_region" | OR_PRIMARY, .. }))
            && self.cx.schema.regions().is_some_and(|regions| regions.enum_type == wanted.oid())
        {
            return self.cast(expr, (wanted, -1), 0);
        }
        Ok(expr)
    }
}
