//! Binds expressions over one row of a table: defaults, checks, index keys and generated columns.

use lc_sql_syntax::ast;
use lc_sql_types::{Result, Type, Volatility, bail};

use super::Binder;
use super::scope::Range;
use crate::context::Context;
use crate::expr::{Clause, Op, RowExpr, StoredBinder};
use crate::plan::simplify;
use crate::schema::Table;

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
}

impl StoredBinder for Context<'_> {
    fn bind_stored(
        &mut self,
        expr: &ast::Expr,
        table: Option<&Table>,
        clause: Clause,
        target: Option<(Type, i32)>,
    ) -> Result<RowExpr> {
        RowExpr::bind_with(Binder { is_stored: true, ..Binder::new(self, &[], false) }, expr, table, clause, target)
    }
}
