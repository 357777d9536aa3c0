//! Plans a tree from the top: conditions and the wanted order move down as far as they stay correct.

use std::mem;

use lc_sql_syntax::ast::SetOperator;
use lc_sql_types::{Result, Value, bail};

use super::Planner;
use super::estimate::{FEW, Goal, HASH_COST, SORT_COST, UNKNOWN_ROWS, evaluation_cost};
use super::node::{Combine, Estimate, Node, Step};
use super::order::{last_row_number, use_order};
use crate::expr::{Expr, Op, Slot, Slots};

/// Substitution stops at this size, because each level of subqueries can multiply it.
const SUBSTITUTED_SIZE_MAX: usize = 1000;

/// The expression with slots replaced by their definitions, unless that repeats side effects or expensive work.
pub(super) fn substituted(expr: &Expr, definitions: &[(Slot, Expr)]) -> Option<Expr> {
    let is_cheap = |value: &Expr| {
        !value.is_volatile()
            && !value.has_subquery()
            && (value.args.is_empty() || value.size() * expr.size() <= SUBSTITUTED_SIZE_MAX)
    };
    if definitions.iter().any(|(slot, value)| expr.reads(&|read| read == *slot) && !is_cheap(value)) {
        return None;
    }
    let mut expr = expr.clone();
    expr.substitute(definitions);
    Some(expr)
}

/// True if the expression reads the `own` slots only through the keys.
fn is_function_of(expr: &Expr, keys: &[Expr], own: &Slots) -> bool {
    keys.contains(expr)
        || !expr.as_slot().is_some_and(|slot| own.contains(&slot))
            && expr.args.iter().all(|arg| is_function_of(arg, keys, own))
}

/// True if the condition only compares slots. It cannot fail for them, nor tell `1.0` from `1.00`.
fn only_compares(condition: &Expr) -> bool {
    let compares = matches!(condition.op, Op::Compare(_) | Op::Is { .. } | Op::And | Op::Or | Op::Not)
        || condition.as_membership().is_some();
    condition.as_slot().is_some() || !condition.reads(&|_| true) || compares && condition.args.iter().all(only_compares)
}

/// Removes the conditions that can be tested once, before the node runs.
fn take_gate(conditions: &mut Vec<Expr>, node: &Node) -> Vec<Expr> {
    if conditions.is_empty() || matches!(node.step, Step::Unit) {
        return vec![];
    }
    let own = node.defined();
    let is_fixed = |it: &mut Expr| !it.reads_any(&own) && !it.varies() && it.as_constant().is_none();
    let mut gate: Vec<_> = conditions.extract_if(.., is_fixed).collect();
    gate.sort_by_cached_key(evaluation_cost);
    gate
}

/// A condition for each input, which together have the effect of `condition` on the node's rows.
fn push_down(node: &Node, condition: &Expr) -> Option<Vec<Expr>> {
    let through_keys = |keys| is_function_of(condition, keys, &node.defined()).then(|| condition.clone());
    let pushed = match &node.step {
        _ if condition.is_volatile() => None,
        Step::Sort(_) | Step::Lock(_) | Step::Functions(_) => Some(condition.clone()),
        Step::Map(values) => substituted(condition, values),
        Step::Aggregate(aggregate) if aggregate.sets.is_none() && !aggregate.keys.is_empty() => {
            substituted(condition, &aggregate.keys)
        }
        Step::Window(window) => through_keys(&window.partition),
        Step::Distinct(keys) => through_keys(keys),
        Step::Combine(Combine { op: SetOperator::Except, .. }) if !only_compares(condition) => None,
        Step::Combine(combine)
            if combine.recursion.is_none() && condition.size() * combine.sources.len() <= 20 * SUBSTITUTED_SIZE_MAX =>
        {
            return (0..combine.sources.len())
                .map(|input| substituted(condition, &combine.definitions(input)))
                .collect();
        }
        _ => None,
    }?;
    let mut own = Slots::new();
    node.step.add_defined(&mut own);
    (!pushed.reads_any(&own)).then(|| vec![pushed])
}

/// True if an outer join in the tree can set the slot to NULL.
fn is_nullable(node: &Node, slot: Slot) -> bool {
    node.inputs.iter().enumerate().any(|(side, input)| match &node.step {
        Step::Join(join) if join.keeps[1 - side] => input.defined().contains(&slot),
        _ => is_nullable(input, slot),
    })
}

impl Planner<'_, '_> {
    /// Plans a node whose rows must also pass the conditions that were `pushed` from above.
    pub(super) fn choose(&mut self, mut node: Node, pushed: Vec<Expr>, goal: &Goal) -> Result<Node> {
        self.cx.check_interrupts()?;
        let mut conditions: Vec<_> = mem::take(&mut node.filter).into_iter().flat_map(Expr::conjuncts).collect();
        let gate = take_gate(&mut conditions, &node);
        conditions.extend(pushed.into_iter().flat_map(Expr::conjuncts));
        if conditions.extract_if(.., |it| matches!(it.op, Op::Constant(Value::Null | Value::Bool(false)))).count() > 0 {
            let empty = self.choose(node, conditions, &Goal::default())?.limit(0);
            return Ok(Node { estimate: Estimate { rows: 0.0, cost: 0.0, sorted: goal.order.len() }, ..empty });
        }
        conditions.sort_by_cached_key(evaluation_cost);
        if let Some(count) = last_row_number(&node, &conditions) {
            node = node.limit_to(count);
        }
        let planned = match node.step {
            Step::Scan(scan) if scan.table.is_partitioned() => self.partitioned_scan(&scan, conditions, goal),
            Step::Scan(scan) => self.scan(scan, conditions, goal),
            Step::System(scan) => Ok(self.system_scan(scan, conditions)),
            Step::Join(_) => self.joins(node, conditions, goal),
            _ => self.pass_through(node, conditions, goal),
        }?;
        Ok(if gate.is_empty() { planned } else { planned.then(Step::Gate(gate)) })
    }

    fn pass_through(&mut self, mut node: Node, conditions: Vec<Expr>, goal: &Goal) -> Result<Node> {
        let mut pushed = vec![Vec::new(); node.inputs.len()];
        for condition in conditions {
            match push_down(&node, &condition) {
                Some(parts) => pushed.iter_mut().zip(parts).for_each(|(list, part)| list.push(part)),
                None => node.filter.push(condition),
            }
        }
        if let Step::Distinct(keys) = &node.step {
            // If every key is fixed, there is at most one row. This ends a semi-join at its first match.
            let own = node.defined();
            if keys
                .iter()
                .all(|key| pushed[0].iter().flat_map(Expr::equalities).any(|(a, b)| a == key && !b.reads_any(&own)))
            {
                node.step = Node::default().limit(1).step;
            }
        }
        let goals =
            (0..node.inputs.len()).map(|input| self.input_goal(&node.step, input, goal)).collect::<Result<Vec<_>>>()?;
        for ((mut input, pushed), below) in mem::take(&mut node.inputs).into_iter().zip(pushed).zip(&goals) {
            let shortcut =
                if let Step::Aggregate(aggregate) = &node.step { self.extremes(aggregate, &mut input)? } else { None };
            let plain = self.choose(input, pushed, below)?;
            node.inputs.push(shortcut.filter(|shortcut| shortcut.estimate.cost < plain.estimate.cost).unwrap_or(plain));
        }
        if let Step::Combine(combine) = &mut node.step {
            Planner::merge_inputs(combine, &mut node.inputs, goal, &goals);
        }
        let below = goals.into_iter().next().unwrap_or_default();
        node.estimate = self.estimate(&node, &below);
        node.estimate.sorted = use_order(&mut node, goal, &below);
        self.complete_step(node)
    }

    /// Adapts a step to its planned inputs.
    fn complete_step(&mut self, mut node: Node) -> Result<Node> {
        match (&node.step, &mut node.inputs[..]) {
            (Step::Sort(sort), [input]) if sort.presorted == sort.keys.len() => {
                input.filter.append(&mut node.filter);
                input.estimate.sorted = node.estimate.sorted;
                return Ok(mem::take(input));
            }
            (Step::Limit(limit), [Node { step: Step::Sort(sort), filter, .. }])
                if limit.count.is_some() && limit.ties.is_empty() && filter.is_empty() =>
            {
                let top: Vec<_> = limit.count.iter().chain(&limit.offset).cloned().collect();
                if !top.iter().any(Expr::is_volatile) {
                    sort.top = top;
                }
            }
            (Step::Lock(locks), [input]) if locks.iter().any(|lock| is_nullable(input, lock.row_id)) => {
                bail!(FEATURE_NOT_SUPPORTED, "FOR UPDATE cannot be applied to the nullable side of an outer join")
            }
            (Step::Map(values), _) => self.estimator.inherit(values),
            (Step::Aggregate(aggregate), _) => self.estimator.inherit(&aggregate.keys),
            _ => {}
        }
        Ok(node)
    }

    fn estimate(&self, node: &Node, below: &Goal) -> Estimate {
        let (rows, cost) = node
            .inputs
            .iter()
            .fold((0.0, 0.0), |sum, input| (sum.0 + input.estimate.rows, sum.1 + input.estimate.cost));
        let (rows, cost) = match &node.step {
            Step::Unit => (1.0, 0.0),
            Step::Values { rows, .. } => (rows.len() as f64, rows.len() as f64),
            Step::Cte { .. } => (UNKNOWN_ROWS, UNKNOWN_ROWS),
            Step::WorkTable { .. } => (1.0, 1.0),
            Step::Functions(_) => (rows * UNKNOWN_ROWS, cost + rows * UNKNOWN_ROWS),
            Step::Aggregate(aggregate) => {
                let groups: f64 = self.estimator.groups(aggregate.keys.iter().map(|(_, key)| key));
                (groups.min(rows), cost + rows * HASH_COST)
            }
            Step::Distinct(keys) => (self.estimator.groups(keys).max(rows / FEW).min(rows), cost + rows * HASH_COST),
            Step::Window(_) => (rows, cost + rows * HASH_COST),
            Step::Sort(_) => (rows, cost + rows * SORT_COST),
            Step::Limit(_) => {
                // Only a scan is certain to stop early, and an index scan has to seek first.
                let stops = matches!(&node.inputs[0].step, Step::Scan(_)) && node.inputs[0].filter.len() <= 1;
                (rows * below.fraction(rows), if stops { (cost * below.fraction(rows) + FEW).min(cost) } else { cost })
            }
            _ => (rows, cost),
        };
        Estimate { rows: (rows * self.estimator.selectivity(&node.filter)).max(1.0), cost, sorted: 0 }
    }
}
