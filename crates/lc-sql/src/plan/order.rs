//! Uses the order that rows already have, so that a limit can end a query early.

use lc_sql_syntax::ast::{FrameUnit, SetOperator};
use lc_sql_types::{Collation, Comparison, KeyOrder, Result, Type};

use super::Planner;
use super::choose::substituted;
use super::estimate::{FEW, Goal};
use super::node::{Aggregate, Combine, Edge, Estimate, Node, SortKey, Step, Window, WindowCall, WindowFunction};
use crate::expr::{Expr, Op, Slots};

impl Goal {
    /// The first keys, as far as they can be expressed for the input of a step.
    pub fn translated(&self, translate: impl Fn(&Expr) -> Option<Expr>) -> Goal {
        let order = Vec::from_iter(
            self.order.iter().map_while(|key| Some(SortKey { expr: translate(&key.expr)?, order: key.order })),
        );
        Goal { limit: self.limit.filter(|_| order.is_empty() == self.order.is_empty()), order }
    }

    fn shared_keys(&self, keys: &[SortKey]) -> usize {
        self.order.iter().zip(keys).take_while(|(wanted, key)| wanted == key).count()
    }
}

impl WindowCall {
    /// How many rows after the current one and its peers the call can read.
    fn lookahead(&self) -> Option<usize> {
        let steps = |expr: &Expr| usize::try_from(expr.as_constant()?.as_int().ok()?).ok();
        match (&self.function, &self.frame.edges) {
            (WindowFunction::RowNumber | WindowFunction::Rank | WindowFunction::DenseRank, _) => Some(0),
            (WindowFunction::PercentRank | WindowFunction::CumeDist | WindowFunction::Ntile, _) => None,
            (WindowFunction::Lag | WindowFunction::Lead, _) => self.args.get(1).map_or(Some(1), steps),
            (_, [Edge::Unbounded | Edge::Current, Edge::Current]) => Some(0),
            _ if self.frame.unit != FrameUnit::Rows => None,
            (_, [_, Edge::Unbounded]) => None,
            (_, [_, Edge::Current]) => Some(0),
            (_, [_, Edge::Offset { offset, .. }]) => steps(offset),
        }
    }
}

impl Window {
    /// None if a row's values need its whole partition.
    pub fn lookahead(&self) -> Option<usize> {
        self.calls.iter().try_fold(0, |most, (_, call)| Some(call.lookahead()?.max(most)))
    }
}

/// The limit that a condition such as `row_number <= 20` puts on a window.
pub(super) fn last_row_number(node: &Node, conditions: &[Expr]) -> Option<Expr> {
    let Step::Window(window) = &node.step else { return None };
    let is_number = |expr: &Expr| {
        window
            .calls
            .iter()
            .any(|(slot, call)| expr.as_slot() == Some(*slot) && call.function == WindowFunction::RowNumber)
    };
    let (_, _, last) = conditions.iter().flat_map(Expr::comparisons).find(|(subject, comparison, last)| {
        is_number(subject)
            && matches!(comparison, Comparison::Lt | Comparison::Le | Comparison::Eq)
            && !last.reads(&|_| true)
            && !last.is_volatile()
    })?;
    let count =
        Expr::new(Op::Greatest(Collation::DEFAULT), vec![last.clone(), Expr::constant(0, Type::INT8)], Type::INT8);
    (window.partition.is_empty() && node.lock_steps() == 0).then_some(count)
}

/// The number of the goal's keys in whose order a planned node returns its rows. Tells the step what it can rely on.
pub(super) fn use_order(node: &mut Node, goal: &Goal, below: &Goal) -> usize {
    let sorted = node.inputs.first().map_or(0, |input| input.estimate.sorted);
    match &mut node.step {
        Step::Sort(sort) => {
            sort.presorted = sorted;
            return goal.shared_keys(&sort.keys);
        }
        Step::Aggregate(aggregate) => {
            aggregate.presorted = below.order[..sorted].iter().map(|key| key.expr.clone()).collect()
        }
        Step::Combine(combine) => return combine.order.len(),
        _ => {}
    }
    sorted
}

impl Planner<'_, '_> {
    /// What a step will do with the rows of one of its inputs.
    pub(super) fn input_goal(&mut self, step: &Step, input: usize, goal: &Goal) -> Result<Goal> {
        Ok(match step {
            Step::Lock(_) | Step::Distinct(_) => goal.clone(),
            Step::Map(values) => goal.translated(|key| substituted(key, values)),
            Step::Sort(sort) => {
                let streams = goal.order.is_empty() || goal.shared_keys(&sort.keys) > 0;
                Goal { order: sort.keys.clone(), limit: goal.limit.filter(|_| streams) }
            }
            Step::Limit(limit) => {
                let [count, offset] =
                    [&limit.count, &limit.offset].map(|it| it.as_ref().map(|it| self.likely_count(it)).transpose());
                let offset = offset?.flatten().unwrap_or(0.0);
                Goal { order: vec![], limit: count?.flatten().map(|count| count.max(1.0) + offset) }
            }
            Step::Window(window) if !window.partition.is_empty() || !window.order.is_empty() => {
                let own = Slots::from_iter(window.calls.iter().map(|(slot, _)| *slot));
                let goal = goal.translated(|key| (!key.reads_any(&own)).then(|| key.clone()));
                Goal {
                    limit: goal.limit.filter(|_| !window.partition.is_empty() || window.lookahead().is_some()),
                    ..goal
                }
            }
            Step::Aggregate(aggregate)
                if aggregate.sets.is_none() && goal.limit.is_some() && !goal.order.is_empty() =>
            {
                // A function of a key could tell the rows of one group apart, as `::text` does with 1.0 and 1.00.
                let is_key =
                    |key: &Expr| aggregate.keys.iter().any(|(slot, _)| key.without_sort_key().as_slot() == Some(*slot));
                let goal = goal.translated(|key| substituted(key, &aggregate.keys).filter(|_| is_key(key)));
                Goal { limit: goal.limit.map(|groups| groups * FEW), ..goal }
            }
            Step::Combine(combine @ Combine { op: SetOperator::Union, all: true, recursion: None, .. })
                if goal.limit.is_some() =>
            {
                let definitions = combine.definitions(input);
                goal.translated(|key| substituted(key, &definitions).filter(|key| !key.is_volatile()))
            }
            _ => Goal::default(),
        })
    }

    /// Merges the planned inputs of a `UNION ALL` if one of them has some of the wanted order. The others are sorted.
    pub(super) fn merge_inputs(combine: &mut Combine, inputs: &mut [Node], goal: &Goal, goals: &[Goal]) {
        let keys = goals.iter().map(|it| it.order.len()).min().unwrap_or(0);
        if keys == 0 || inputs.iter().all(|input| input.estimate.sorted == 0) {
            return;
        }
        combine.order = goal.order[..keys].to_vec();
        for (input, goal) in inputs.iter_mut().zip(goals).filter(|(input, _)| input.estimate.sorted < keys) {
            *input = std::mem::take(input).sort(goal.order[..keys].to_vec());
            use_order(input, goal, goal);
        }
    }

    /// For `min` and `max` alone, an input with one row for each call, taken from the end of an index.
    pub(super) fn extremes(&mut self, aggregate: &Aggregate, input: &mut Node) -> Result<Option<Node>> {
        if !aggregate.keys.is_empty()
            || aggregate.calls.is_empty()
            || !matches!(input.step, Step::Scan(_) | Step::Map(_) | Step::Combine(_))
            || input.is_volatile()
        {
            return Ok(None);
        }
        let (mut ends, mut cost) = (Vec::new(), 0.0);
        for (_, call) in &aggregate.calls {
            let (name @ ("min" | "max"), [arg], None) =
                (call.callee.function.signature.name, &call.args[..], &call.filter)
            else {
                return Ok(None);
            };
            let Some(scan) = self.duplicate(input).filter(|_| !arg.is_volatile()) else { return Ok(None) };
            let order = KeyOrder { descending: name == "max", nulls_first: false };
            let expr = arg.clone().sort_key(call.callee.collation);
            let goal = Goal { order: vec![SortKey { expr, order }], limit: Some(1.0) };
            let end = self.choose(scan, vec![arg.clone().null_test(true)], &goal)?;
            if end.estimate.sorted == 0 {
                return Ok(None);
            }
            cost += goal.cost(end.estimate, &self.estimator);
            ends.push(end.limit(1));
        }
        let union = Combine {
            op: SetOperator::Union,
            all: true,
            slots: vec![],
            sources: vec![vec![]; ends.len()],
            recursion: None,
            order: vec![],
        };
        Ok(Some(Node {
            estimate: Estimate { rows: ends.len() as f64, cost, sorted: 0 },
            ..Node::new(Step::Combine(union), ends)
        }))
    }
}
