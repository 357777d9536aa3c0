//! Queries as a whole, `VALUES` and set operations.

use lc_sql_syntax::ast::{self, QueryBody, SetOperator};
use lc_sql_types::{Result, Type, error};

use super::collation::{for_equality, nondeterministic};
use super::scope::Range;
use super::select::Targets;
use super::{Binder, Output, Relation};
use crate::expr::{Clause, Expr, Slot};
use crate::plan::node::{Combine, Node, Step};

pub(super) fn check_row_length(row: &[ast::Expr], length: usize, expected: usize) -> Result<()> {
    if length == expected {
        return Ok(());
    }
    Err(error!(SYNTAX_ERROR, "VALUES lists must all be the same length")
        .at(row.first().map_or(0, |first| first.start().0)))
}

/// True if clauses follow the body of the query.
pub(super) fn has_tail(query: &ast::Query) -> bool {
    !query.order_by.is_empty() || query.limit.is_some() || query.offset.is_some() || !query.locking.is_empty()
}

impl Binder<'_, '_> {
    pub fn query(&mut self, query: &ast::Query) -> Result<Relation> {
        let mut relation = self.open_query(query)?;
        relation.columns.iter_mut().try_for_each(|column| self.settle(&mut column.expr))?;
        Ok(relation)
    }

    /// Leaves the types of literals and parameters in the select list to the caller.
    pub(super) fn open_query(&mut self, query: &ast::Query) -> Result<Relation> {
        self.in_level(&query.with, |binder| {
            let body = match &query.body {
                QueryBody::Select(select) => return binder.select(select, query),
                QueryBody::Values(rows) => binder.values(rows)?,
                QueryBody::SetOperation { op, all, left, right } => {
                    let sides = [binder.open_query(left)?, binder.open_query(right)?];
                    binder.combine(*op, *all, sides, None)?
                }
            };
            binder.tail(body, query)
        })
    }

    /// Applies the clauses that follow `VALUES` or a set operation.
    pub(super) fn tail(&mut self, body: Relation, query: &ast::Query) -> Result<Relation> {
        let is_values = matches!(query.body, QueryBody::Values(_));
        self.level.add_range(Range::new("", body.columns.clone()))?;
        let mut targets = Targets::new(body.columns);
        self.order_by(&mut targets, &query.order_by, if is_values { Clause::Values } else { Clause::Select })?;
        if let Some(hidden) = targets.columns.get(targets.visible).filter(|_| !is_values) {
            let error = error!(FEATURE_NOT_SUPPORTED, "invalid UNION/INTERSECT/EXCEPT ORDER BY clause");
            return Err(error.with_detail("Only result column names can be used.").at(hidden.expr.pos));
        }
        let obstacle = if is_values { query.locking.first().map(|_| "VALUES") } else { Some("UNION/INTERSECT/EXCEPT") };
        self.conclude(body.node, targets, query, obstacle)
    }

    fn values(&mut self, written: &[Vec<ast::Expr>]) -> Result<Relation> {
        let mut rows = Vec::new();
        for (index, row) in written.iter().enumerate() {
            rows.push(self.in_clause(Clause::Values, |binder| binder.expanded(row))?);
            check_row_length(row, rows[index].len(), rows[0].len())?;
        }
        let (mut slots, mut columns) = (Vec::new(), Vec::new());
        for index in 0..rows.first().map_or(0, Vec::len) {
            let (_, typmod) = self.unify(rows.iter_mut().map(|row| &mut row[index]).collect(), "VALUES")?;
            let (slot, reader) = self.slot_for(&rows[0][index]);
            let reader = reader.with_collation(Expr::common_collation(rows.iter().map(|row| &row[index])));
            slots.push(slot);
            columns.push(Output::new(format!("column{}", index + 1), reader.with_typmod(typmod).at(0)));
        }
        Ok(Relation::new(Node::new(Step::Values { slots, rows }, vec![]), columns))
    }

    pub(super) fn combine(
        &mut self,
        op: SetOperator,
        all: bool,
        [mut left, mut right]: [Relation; 2],
        recursion: Option<(usize, Slot)>,
    ) -> Result<Relation> {
        let construct = format!("{op:?}").to_uppercase();
        if left.columns.len() != right.columns.len() {
            let pos = right.columns.first().map_or(0, |column| column.expr.pos);
            return Err(error!(SYNTAX_ERROR, "each {construct} query must have the same number of columns").at(pos));
        }
        let (mut combine, mut columns) =
            (Combine { op, all, slots: vec![], sources: vec![], recursion, order: vec![] }, Vec::new());
        for (a, b) in left.columns.iter_mut().zip(&mut right.columns) {
            let first_type = a.expr.ty;
            let (ty, typmod) = self.unify(vec![&mut a.expr, &mut b.expr], &construct)?;
            let (slot, mut reader) =
                self.slot_for(if ty == first_type || ty == Type::TEXT { &a.expr } else { &b.expr });
            reader.collation = a.expr.collation.merge(b.expr.collation);
            if op != SetOperator::Union || !all {
                self.comparable(&mut reader, "equality")?;
            }
            combine.slots.push(slot);
            columns.push(Output::new(&a.name, reader.with_typmod(typmod)));
        }
        let keys = columns.iter().filter(|_| op != SetOperator::Union || !all).map(|it| for_equality(it.expr.clone()));
        let keys =
            Some(keys.collect::<Result<Vec<_>>>()?).filter(|keys| keys.iter().any(|key| key.as_slot().is_none()));
        if keys.is_some() && (op != SetOperator::Union || recursion.is_some()) {
            return Err(nondeterministic(format_args!("this {construct}")));
        }
        combine.all |= keys.is_some();
        let mut inputs = Vec::new();
        for Relation { node, columns, .. } in [left, right] {
            let source: Vec<_> = columns.into_iter().map(|column| column.expr).collect();
            match node.step {
                Step::Combine(inner) if node.filter.is_empty() && absorbs(&combine, &inner, &source) => {
                    combine.sources.extend(inner.sources);
                    inputs.extend(node.inputs);
                }
                _ => {
                    combine.sources.push(source);
                    inputs.push(node);
                }
            }
        }
        let node = Node::new(Step::Combine(combine), inputs);
        Ok(Relation::new(
            match keys {
                Some(keys) => node.then(Step::Distinct(keys)),
                None => node,
            },
            columns,
        ))
    }
}

/// True if the inputs of `inner`, which `outer` reads as `source`, can be inputs of `outer` instead.
fn absorbs(outer: &Combine, inner: &Combine, source: &[Expr]) -> bool {
    [outer, inner].iter().all(|union| union.op == SetOperator::Union && union.recursion.is_none())
        && (inner.all || !outer.all)
        && source.iter().map(Expr::as_slot).eq(inner.slots.iter().copied().map(Some))
}
