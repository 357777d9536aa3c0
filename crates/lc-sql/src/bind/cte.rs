//! Common table expressions.

use std::mem;

use lc_sql_syntax::ast::{self, QueryBody, SetOperator};
use lc_sql_types::{Error, Result, Type, bail, error};

use super::query::has_tail;
use super::scope::rename;
use super::{Binder, Output, Relation};
use crate::expr::{Clause, Expr, Slot};
use crate::plan::node::{Node, Step, Subplan, Usage};

#[derive(Clone)]
pub(super) struct Cte {
    name: String,
    /// Its subplan.
    id: usize,
    columns: Vec<Output>,
    state: State,
}

#[derive(Clone)]
enum State {
    /// Its own query is being bound, in a place that cannot refer to it.
    Pending,
    /// The recursive term is being bound. `reference` is the position at which it has referred to the CTE.
    Recursing {
        round: Slot,
        reference: Option<u32>,
    },
    Bound {
        args: Vec<Expr>,
        height: usize,
        can_inline: bool,
    },
}

/// The construct above the work table that would make the recursion's result depend on how rows are split into rounds.
fn recursion_obstacle(node: &Node, cte: usize, above: Option<&'static str>) -> Option<&'static str> {
    if matches!(node.step, Step::WorkTable { id, .. } if id == cte) {
        return above;
    }
    node.inputs.iter().enumerate().find_map(|(side, input)| {
        let here = match &node.step {
            Step::Join(join) if join.keeps[1 - side] => Some("an outer join"),
            Step::Aggregate(aggregate) if !aggregate.calls.is_empty() => Some("an aggregation"),
            Step::Combine(combine) if combine.op == SetOperator::Except && side == 1 => Some("EXCEPT"),
            _ => above,
        };
        recursion_obstacle(input, cte, here)
    })
}

impl Binder<'_, '_> {
    pub(super) fn with(&mut self, with: &ast::With) -> Result<()> {
        for (index, cte) in with.ctes.iter().enumerate() {
            self.count_operator()?;
            let (name, pos, id) = (&cte.name.name, cte.name.pos.0, self.subplans.len());
            let writes = !matches!(cte.statement, ast::Statement::Query(_));
            if self.level.ctes.iter().any(|other| other.name == *name) {
                return Err(error!(DUPLICATE_ALIAS, "WITH query name \"{name}\" specified more than once").at(pos));
            } else if writes && self.outer.len() > 1 {
                return Err(Error::unsupported("a data-modifying statement in WITH below the top level").at(pos));
            }
            self.subplans.push(Subplan::default());
            if with.recursive {
                let pending =
                    |cte: &ast::Cte| Cte { name: cte.name.name.clone(), id, columns: vec![], state: State::Pending };
                self.level.ctes.extend(with.ctes[index..].iter().map(pending));
            }
            let deepest = mem::replace(&mut self.deepest, self.depth);
            let Relation { node, mut columns, .. } = match &cte.statement {
                ast::Statement::Query(query) if with.recursive => self.recursive_query(cte, index, query)?,
                statement => self.statement(statement)?,
            };
            let height = self.deepest - self.depth;
            self.deepest = self.deepest.max(deepest);
            rename(&mut columns, &cte.columns, "WITH query", name).map_err(|error| error.at(pos))?;
            let outputs = columns.iter_mut().map(|column| self.extract(&mut column.expr).1).collect();
            let mut subplan =
                Subplan { usage: if writes { Usage::Write } else { Usage::Unused }, node, inputs: vec![], outputs };
            let is_recursive = matches!(&subplan.node.step, Step::Combine(combine) if combine.recursion.is_some());
            let can_inline = cte.materialized != Some(true) && !is_recursive && !subplan.is_volatile();
            let state = State::Bound { args: self.close(&mut subplan), height, can_inline };
            self.subplans[id] = subplan;
            self.level.ctes.truncate(index);
            self.level.ctes.push(Cte { name: name.clone(), id, columns, state });
        }
        Ok(())
    }

    /// Binds a query of `WITH RECURSIVE`, which may or may not refer to itself.
    fn recursive_query(&mut self, cte: &ast::Cte, index: usize, query: &ast::Query) -> Result<Relation> {
        let QueryBody::SetOperation { op: op @ SetOperator::Union, all, left, right } = &query.body else {
            return self.query(query);
        };
        let name = &cte.name.name;
        self.in_level(&query.with, |binder| {
            let (left, round) = (binder.query(left)?, binder.allocate(1));
            let entry = &mut binder.level_at(1).ctes[index];
            (entry.columns, entry.state) = (left.columns.clone(), State::Recursing { round, reference: None });
            rename(&mut entry.columns, &cte.columns, "WITH query", name).map_err(|error| error.at(cte.name.pos.0))?;
            let right = binder.open_query(right)?;
            let entry = binder.level_at(1).ctes[index].clone();
            let State::Recursing { reference: Some(pos), .. } = entry.state else {
                return binder.combine(*op, *all, [left, right], None).and_then(|body| binder.tail(body, query));
            };
            if let Some(obstacle) = recursion_obstacle(&right.node, entry.id, None) {
                return Err(error!(
                    INVALID_RECURSION,
                    "recursive reference to query \"{name}\" must not appear within {obstacle}"
                )
                .at(pos));
            } else if has_tail(query) {
                let clause =
                    query.order_by.first().map(|key| &key.expr).or(query.offset.as_ref()).or(query.limit.as_ref());
                return Err(Error::unsupported("ORDER BY, LIMIT or FOR UPDATE in a recursive query")
                    .at(clause.map_or(0, |expr| expr.start().0)));
            }
            let union = binder.combine(*op, *all, [left, right], Some((entry.id, round)))?;
            for ((Output { expr: first, .. }, Output { expr: overall, .. }), number) in
                entry.columns.iter().zip(&union.columns).zip(1..)
            {
                if (first.ty, first.typmod) != (overall.ty, overall.typmod) {
                    let types =
                        format!("{} in non-recursive term but type {}", first.ty.format(first.typmod), overall.ty);
                    return Err(error!(
                        DATATYPE_MISMATCH,
                        "recursive query \"{name}\" column {number} has type {types} overall"
                    )
                    .at(first.pos));
                }
            }
            Ok(union)
        })
    }

    /// Reads the CTE with this name, if there is one.
    pub(super) fn read_cte(&mut self, name: &str, pos: u32) -> Result<Option<Relation>> {
        let found = self
            .levels()
            .enumerate()
            .find_map(|(distance, level)| Some((distance, level.ctes.iter().position(|cte| cte.name == name)?)));
        let Some((distance, index)) = found else { return Ok(None) };
        let Cte { name, id, mut columns, state } = self.level_at(distance).ctes[index].clone();
        let slots = columns.iter_mut().map(|column| self.extract(&mut column.expr).0).collect();
        let step = match state {
            State::Pending if self.level_at(distance).ctes[..index].iter().any(|earlier| earlier.id == id) => {
                return Err(Error::unsupported("a reference to a later WITH query"));
            }
            State::Pending => bail!(
                INVALID_RECURSION,
                "recursive reference to query \"{name}\" must be in the second term of a UNION"
            ),
            State::Recursing { reference: Some(_), .. } => {
                bail!(INVALID_RECURSION, "recursive reference to query \"{name}\" must not appear more than once")
            }
            State::Recursing { .. } if self.levels().take(distance).any(|level| level.clause != Clause::From) => {
                bail!(INVALID_RECURSION, "recursive reference to query \"{name}\" must not appear within a subquery")
            }
            State::Recursing { round, .. } => {
                self.level_at(distance).ctes[index].state = State::Recursing { round, reference: Some(pos) };
                Step::WorkTable { id, round: Expr::slot(round, Type::INT8), slots }
            }
            State::Bound { args, height, can_inline } => {
                self.reach(height)?;
                self.subplans[id].usage = match self.subplans[id].usage {
                    Usage::Write if columns.is_empty() => {
                        bail!(FEATURE_NOT_SUPPORTED, "WITH query \"{name}\" does not have a RETURNING clause")
                    }
                    Usage::Write => Usage::Write,
                    Usage::Unused if can_inline => Usage::Inline,
                    _ => Usage::Rows,
                };
                Step::Cte { id, name, args, slots }
            }
        };
        Ok(Some(Relation::new(Node::new(step, vec![]), columns)))
    }
}
