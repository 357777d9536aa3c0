//! Subqueries in expressions. Each becomes a subplan whose arguments are its outer references.

use lc_sql_syntax::ast::{self, ExprKind, Quantifier};
use lc_sql_types::{Comparison, Result, Type, error};

use super::Binder;
use super::collation::take_equality;
use super::expr::{array_of, stacked_if};
use crate::expr::{Clause, Expr, Op};
use crate::plan::node::{Node, Subplan, Usage};

fn check_width(found: usize, expected: usize, pos: u32) -> Result<()> {
    if found == expected {
        return Ok(());
    }
    Err(error!(SYNTAX_ERROR, "subquery has too {} columns", if found > expected { "many" } else { "few" }).at(pos))
}

impl Binder<'_, '_> {
    /// Gives the subplan slots of its own for its outer references, and returns those references.
    pub(super) fn close(&mut self, subplan: &mut Subplan) -> Vec<Expr> {
        let defined = subplan.node.defined();
        let (mut inputs, mut args) = (Vec::new(), Vec::<Expr>::new());
        subplan.each_expr(&mut |expr| {
            expr.replace(&mut |part| {
                part.as_slot().filter(|slot| !defined.contains(slot))?;
                let index = args.iter().position(|arg| arg == part).unwrap_or(args.len());
                if index == args.len() {
                    inputs.push(self.slot_for(part).0);
                    args.push(part.clone());
                }
                Some(Expr::slot(inputs[index], part.ty).with_collation(part.collation))
            });
        });
        subplan.inputs = inputs;
        args
    }

    pub(super) fn add_subplan(&mut self, usage: Usage, node: Node, outputs: Vec<Expr>, ty: Type) -> Expr {
        let mut subplan = Subplan { usage, node, inputs: vec![], outputs };
        let op = Op::Subquery { id: self.subplans.len(), volatile: subplan.is_volatile() };
        let args = self.close(&mut subplan);
        let collation = Expr::common_collation(&subplan.outputs).weakened();
        self.subplans.push(subplan);
        Expr::new(op, args, ty).with_collation(collation)
    }

    pub(super) fn inner_query(&mut self, query: &ast::Query, pos: u32) -> Result<(Node, Vec<Expr>)> {
        if self.outer.is_empty() {
            return Err(error!(FEATURE_NOT_SUPPORTED, "cannot use subquery in {}", self.level.clause.name()).at(pos));
        }
        let (operators, relation) = (self.operators, self.query(query)?);
        if self.level.clause == Clause::Values && self.outer.len() == 1 {
            // The rows of a long INSERT run one after the other, so their subqueries do not add up on the stack.
            self.operators = operators;
        }
        Ok((relation.node, relation.columns.into_iter().map(|column| column.expr).collect()))
    }

    /// Returns the earlier expression for the same query, if equality matters at this level.
    fn shared(&mut self, query: &ast::Query, expr: Expr) -> Expr {
        // The planner may merge the subquery of a condition into a join, and then nothing else may use it.
        let is_scalar = matches!(expr.op, Op::Subquery { id, .. } if self.subplans[id].usage == Usage::Scalar);
        let can_share = is_scalar || !matches!(self.level.clause, Clause::Where | Clause::Having);
        let Some(earlier) = self.level.subqueries.as_mut().filter(|_| can_share) else { return expr };
        let usage = |expr: &Expr| {
            if let Op::Subquery { id, volatile: false } = expr.op { Some(self.subplans[id].usage) } else { None }
        };
        let is_same = |other: &Expr| other.ty == expr.ty && usage(other).is_some() && usage(other) == usage(&expr);
        if let Some((_, other)) = earlier.iter().find(|(text, other)| is_same(other) && text == query) {
            return other.clone();
        }
        earlier.push((query.clone(), expr.clone()));
        expr
    }

    pub(super) fn subquery(&mut self, query: &ast::Query, usage: Usage, pos: u32) -> Result<Expr> {
        let (node, outputs) = self.inner_query(query, pos)?;
        let expr = match (usage, &outputs[..]) {
            (Usage::Exists, _) => self.add_subplan(usage, node, vec![], Type::BOOL),
            (Usage::Array, &[Expr { ty, typmod, .. }]) => {
                stacked_if(ty.is_array(), self.add_subplan(usage, node, outputs, array_of(ty)?).with_typmod(typmod))
            }
            (_, &[Expr { ty, typmod, .. }]) => self.add_subplan(usage, node, outputs, ty).with_typmod(typmod),
            _ => return Err(error!(SYNTAX_ERROR, "subquery must return only one column").at(pos)),
        };
        Ok(self.shared(query, expr))
    }

    /// `a = ANY (query)` is `a = ANY (ARRAY(query))`.
    pub(super) fn quantified_query(
        &mut self,
        symbol: &str,
        quantifier: Quantifier,
        left: &ast::Expr,
        query: &ast::Query,
        pos: u32,
    ) -> Result<Expr> {
        if let ExprKind::Row(fields) = &left.kind {
            return self.row_subquery(symbol, fields, query, Some(quantifier), pos);
        }
        let (node, outputs) = self.inner_query(query, pos)?;
        let left = self.expr(left)?;
        check_width(outputs.len(), 1, pos)?;
        let column = Expr::default().with_collation(outputs[0].collation.weakened());
        let operands = [self.copy(&left)?, column];
        let mut callee = self.predicate(symbol, [left.ty, outputs[0].ty], &operands, pos)?;
        let equality = take_equality(&mut callee);
        let outputs =
            self.convert_all(outputs, &callee.types[1..])?.into_iter().map(|it| it.sort_key(equality)).collect();
        let array = self.add_subplan(Usage::Array, node, outputs, callee.types[1].array());
        let args = vec![
            self.convert(left, callee.types[0])?.sort_key(equality),
            if equality.is_deterministic() { self.shared(query, array) } else { array },
        ];
        Ok(Expr::boolean(Op::Quantified(callee, quantifier), args))
    }

    /// Except for `IN`, the comparison of a row moves into the subquery: `(a, b) < ANY (SELECT x, y ...)` is
    /// `true = ANY (ARRAY(SELECT (a, b) < (x, y) ...))`.
    pub(super) fn row_subquery(
        &mut self,
        symbol: &str,
        fields: &[ast::Expr],
        query: &ast::Query,
        quantifier: Option<Quantifier>,
        pos: u32,
    ) -> Result<Expr> {
        let (node, outputs) = self.inner_query(query, pos)?;
        let mut fields = self.expanded(fields)?;
        check_width(outputs.len(), fields.len(), pos)?;
        let operands: Vec<_> =
            fields.iter_mut().filter(|field| field.ty != Type::UNKNOWN).map(|field| self.extract(field)).collect();
        let test = vec![self.compare_rows(symbol, fields, outputs, pos)?];
        let terms = test[0].clone().conjuncts();
        if quantifier == Some(Quantifier::Any) && terms.iter().all(|term| term.op == Op::Compare(Comparison::Eq)) {
            let [mut row, output] = [0, 1].map(|side| {
                Expr::new(Op::Array, terms.iter().map(|term| term.args[side].clone()).collect(), Type::ANYARRAY)
            });
            row.substitute(&operands);
            let rows = self.add_subplan(Usage::Array, node, vec![output], Type::ANYARRAY);
            return Ok(Expr::boolean(Op::RowMember, vec![row, Expr::new(Op::SortedRows, vec![rows], Type::ANYARRAY)]));
        }
        let (usage, ty) =
            if quantifier.is_some() { (Usage::Array, Type::BOOL.array()) } else { (Usage::Scalar, Type::BOOL) };
        let mut results = self.add_subplan(usage, node, test, ty);
        results.substitute(&operands);
        match quantifier {
            Some(quantifier) => self.quantified("=", quantifier, [Expr::constant(true, Type::BOOL), results], pos),
            None => Ok(results),
        }
    }
}
