//! Expressions over one row of a table: defaults, checks, index keys and generated columns.

use lc_sql_syntax::ast;
use lc_sql_types::{Result, Type, Value, Volatility, bail};

use super::scope::Range;
use super::{Binder, Clause, Dependencies};
use crate::context::Context;
use crate::exec::evaluate;
use crate::plan::{Expr, Op, Slot, simplify};
use crate::schema::Table;

#[derive(Clone, Debug)]
pub(crate) struct RowExpr {
    written: Expr,
    simplified: Expr,
    pub dependencies: Dependencies,
}

impl RowExpr {
    /// With a `target` type and modifier, the result is converted as by an assignment.
    pub fn bind(
        cx: &mut Context,
        expr: &ast::Expr,
        table: Option<&Table>,
        clause: Clause,
        target: Option<(Type, i32)>,
    ) -> Result<RowExpr> {
        RowExpr::bind_with(Binder::new(cx, &[], false), expr, table, clause, target)
    }

    /// Like [`RowExpr::bind`], for text from a descriptor. The search path has no effect on it.
    pub fn bind_stored(
        cx: &mut Context,
        expr: &ast::Expr,
        table: Option<&Table>,
        clause: Clause,
        target: Option<(Type, i32)>,
    ) -> Result<RowExpr> {
        RowExpr::bind_with(Binder { is_stored: true, ..Binder::new(cx, &[], false) }, expr, table, clause, target)
    }

    fn bind_with(
        mut binder: Binder,
        expr: &ast::Expr,
        table: Option<&Table>,
        clause: Clause,
        target: Option<(Type, i32)>,
    ) -> Result<RowExpr> {
        binder.level.clause = clause;
        if let (Some(table), Clause::Trigger) = (table, clause) {
            for (name, first) in [("old", 0), ("new", table.columns.len())] {
                let range = binder.stored_range(table, table.columns.iter().zip((first..).map(Op::Column)));
                binder.level.add_range(Range { name: name.to_owned(), namespace: None, ..range })?;
            }
            binder.dependencies.relations.clear();
        } else if let Some(table) = table {
            let range = binder.stored_range(table, table.columns.iter().zip((0..).map(Op::Column)));
            binder.level.add_range(range)?;
            binder.dependencies.relations.clear();
        }
        let mut written = binder.expr(expr)?;
        match (clause, target) {
            (Clause::Check, _) => written = binder.require(written, Type::BOOL, "CHECK")?,
            (Clause::Trigger, _) => written = binder.require(written, Type::BOOL, "WHEN")?,
            (Clause::IndexPredicate | Clause::Where, _) => written = binder.require(written, Type::BOOL, "WHERE")?,
            (Clause::Argument, Some(target)) => written = binder.assign(written, target, None)?,
            (_, Some(target)) => {
                // A mismatch is an error of the column's definition, without a position in the expression.
                let pos = if written.ty == Type::UNKNOWN { written.pos } else { 0 };
                written = binder.assign(written.at(pos), target, None)?;
            }
            (_, None) => binder.settle(&mut written)?,
        }
        if matches!(clause, Clause::IndexKey | Clause::IndexPredicate | Clause::Generated)
            && written.volatility() != Volatility::Immutable
        {
            bail!(INVALID_OBJECT_DEFINITION, "functions in {} must be marked IMMUTABLE", clause.name());
        }
        let mut simplified = written.clone();
        // A constant part that fails remains, and fails when it is evaluated.
        _ = simplify(binder.cx, &mut simplified);
        Ok(RowExpr { written, simplified, dependencies: binder.dependencies })
    }

    /// `row` is in the order of the table's columns.
    pub fn eval(&self, cx: &mut Context, row: &[Value]) -> Result<Value> {
        evaluate(cx, &self.simplified, row)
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
