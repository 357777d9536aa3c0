//! Expressions over one row of a table: defaults, checks, index keys and generated columns.

use std::collections::BTreeSet;

use lc_sql_syntax::ast;
use lc_sql_types::{Result, Type, Value, Volatility};

use super::{Clause, Evaluator, Expr, Op, Slot};
use crate::context::Context;
use crate::schema::{ColumnId, Oid, Table};

#[derive(Clone, Debug)]
pub(crate) struct RowExpr {
    pub written: Expr,
    pub simplified: Expr,
    pub dependencies: Dependencies,
}

/// The objects that a text names itself, without those that its views name.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dependencies {
    pub relations: BTreeSet<Oid>,
    pub columns: BTreeSet<(Oid, ColumnId)>,
    /// The tables whose primary key lets the query read columns that it does not group by.
    pub primary_keys: BTreeSet<Oid>,
    /// The calls of users' functions, each with its position and the function or its extension.
    pub calls: Vec<(u32, Oid)>,
    /// Those whose functions and operators it uses.
    pub extensions: BTreeSet<Oid>,
    /// The string literals that became values of other types, with their positions.
    pub literals: Vec<(u32, Type, Value)>,
}

/// Binds the text in a descriptor, on which the search path has no effect. `bind/row.rs` implements it.
pub(crate) trait StoredBinder {
    /// With a `target` type and modifier, the result is converted as by an assignment.
    fn bind_stored(
        &mut self,
        expr: &ast::Expr,
        table: Option<&Table>,
        clause: Clause,
        target: Option<(Type, i32)>,
    ) -> Result<RowExpr>;
}

impl RowExpr {
    /// `row` is in the order of the table's columns.
    pub fn eval(&self, cx: &mut Context, row: &[Value]) -> Result<Value> {
        cx.evaluate(&self.simplified, row)
    }

    /// The tree as it was written, with all casts.
    pub fn expr(&self) -> &Expr {
        &self.written
    }

    /// The tree in the form in which the planner sees conditions.
    pub fn simplified(&self) -> &Expr {
        &self.simplified
    }

    /// That form, for a row whose columns are in the slots from `first` on.
    pub fn over_slots(&self, first: Slot) -> Expr {
        let mut expr = self.simplified.clone();
        expr.replace(&mut |part| {
            if let Op::Column(at) = part.op { Some(Expr::slot(first + at, part.ty)) } else { None }
        });
        expr
    }

    pub fn ty(&self) -> Type {
        self.written.ty
    }

    pub fn volatility(&self) -> Volatility {
        self.written.volatility()
    }
}
