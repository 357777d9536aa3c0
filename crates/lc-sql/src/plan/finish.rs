//! The last passes: caching of repeated work, and removal of values that nothing reads.

use std::mem;

use lc_sql_syntax::ast::{Quantifier, SetOperator};
use lc_sql_types::Comparison;

use super::Planner;
use super::estimate::evaluation_cost;
use super::join::take_hash_keys;
use super::lookups::with_lookups;
use super::node::{Change, Combine, Node, Step, Subplan};
use crate::expr::{Expr, LOOKUP_TERMS_MIN, Op, Slot, Slots};

/// True if the value is the same throughout an execution.
fn is_invariant(expr: &Expr) -> bool {
    expr.find(&|part| matches!(part.op, Op::Slot(_) | Op::Operand)).is_none() && !expr.varies()
}

/// Answers a filter's equalities with outer values from a hash table, if the rows are otherwise the same in each run.
/// So a correlated subquery or a nested loop takes linear time even without an index.
fn hash_repeated_filter(node: &mut Node) {
    let is_keyed = matches!(&node.step, Step::System(scan) if scan.key.is_some());
    if is_keyed || !node.filter.iter().flat_map(Expr::equalities).any(|(a, b)| a.reads(&|_| true) && b.reads(&|_| true))
    {
        return;
    }
    let own = node.defined();
    let is_outer = |slot| !own.contains(&slot);
    let mut correlated: Vec<_> = node.filter.extract_if(.., |condition| condition.reads(&is_outer)).collect();
    if node.free().is_empty() && !node.is_volatile() {
        let mut hash = take_hash_keys(&mut correlated, &own, &is_outer);
        hash.lazy = true;
        if !hash.keys.is_empty() {
            *node = mem::take(node).then(Step::Hash(hash));
        }
    }
    node.filter.extend(correlated);
    node.filter.sort_by_cached_key(evaluation_cost);
}

impl Planner<'_, '_> {
    pub(super) fn add_caches(&mut self, subplan: &mut Subplan) {
        subplan.each_expr(&mut |expr| self.sort_lists(expr));
        self.cache_conditions(&mut subplan.node);
    }

    fn once(&mut self, expr: Expr) -> Expr {
        let ty = expr.ty;
        self.program.caches += 1;
        Expr::new(Op::Once(self.program.caches - 1), vec![expr], ty)
    }

    /// Turns `IN` and `NOT IN` with a fixed list or subquery, and long lists of `OR` terms, into a binary search.
    fn sort_lists(&mut self, expr: &mut Expr) {
        if matches!(expr.op, Op::Once(_)) {
            return;
        }
        if expr.op == Op::Or && expr.args.len() >= LOOKUP_TERMS_MIN {
            *expr = Expr::connect(Op::Or, with_lookups(mem::take(&mut expr.args)));
        }
        expr.args.iter_mut().for_each(|arg| self.sort_lists(arg));
        if matches!(expr.op, Op::Sorted | Op::SortedRows) && is_invariant(expr) {
            *expr = self.once(mem::take(expr));
        }
        let Op::Quantified(callee, quantifier) = &expr.op else { return };
        let negated = *quantifier == Quantifier::All;
        if callee.function.comparison() == Some(if negated { Comparison::Ne } else { Comparison::Eq })
            && is_invariant(&expr.args[1])
        {
            let (ty, array) = (expr.args[1].ty, expr.args.split_off(1));
            let args = vec![expr.args.remove(0), self.once(Expr::new(Op::Sorted, array, ty))];
            *expr = Expr::boolean(Op::Member, args).negated_if(negated);
        }
    }

    fn cache_conditions(&mut self, node: &mut Node) {
        node.inputs.iter_mut().for_each(|input| self.cache_conditions(input));
        let joining = if let Step::Join(join) = &mut node.step { &mut join.condition[..] } else { &mut [] };
        for condition in node.filter.iter_mut().chain(joining) {
            condition.replace(&mut |part| match part.op {
                Op::Constant(_) | Op::Parameter(_) | Op::Once(_) => Some(part.clone()),
                _ => is_invariant(part).then(|| self.once(part.clone())),
            });
        }
        hash_repeated_filter(node);
    }
}

/// Drops unread values, and tells scans which columns to decode and other steps which slots to store.
pub(super) fn prune(subplan: &mut Subplan) {
    let mut needed = Slots::new();
    subplan.outputs.iter().for_each(|output| output.add_slots(&mut needed));
    prune_node(&mut subplan.node, &mut needed);
}

/// `needed` has the slots that are read after the node has returned a row. Those that it reads itself are added.
fn prune_node(node: &mut Node, needed: &mut Slots) {
    node.filter.iter().for_each(|condition| condition.add_slots(needed));
    let among = |needed: &Slots, input: &Node| -> Vec<Slot> { input.defined().intersection(needed).copied().collect() };
    match &mut node.step {
        Step::Scan(scan) => {
            scan.policy.iter().for_each(|condition| condition.add_slots(needed));
            scan.needed = (scan.first..scan.row_id()).map(|slot| needed.contains(&slot)).collect();
            (0..scan.paths.len()).for_each(|at| scan.paths[at].covering = scan.covering(scan.paths[at].index));
        }
        Step::Map(values) => values.retain(|(slot, value)| needed.contains(slot) || value.is_volatile()),
        Step::Join(join) => {
            join.nullable =
                [0, 1].map(|side| if join.keeps[1 - side] { among(needed, &node.inputs[side]) } else { vec![] });
        }
        Step::Hash(hash) => {
            let mut read = node.inputs[0].free();
            hash.keys.iter().for_each(|key| key.add_slots(&mut read));
            hash.depends = read.difference(&node.inputs[0].defined()).copied().collect();
            hash.saved = among(needed, &node.inputs[0]);
        }
        Step::Aggregate(aggregate) => {
            aggregate
                .calls
                .retain_mut(|(slot, call)| needed.contains(slot) || call.exprs().any(|expr| expr.is_volatile()));
        }
        Step::Window(window) => {
            window.exprs().iter().for_each(|expr| expr.add_slots(needed));
            window.saved = among(needed, &node.inputs[0]);
        }
        Step::Combine(Combine { op: SetOperator::Union, all: true, recursion: None, slots, sources, order }) => {
            order.iter().for_each(|key| key.expr.add_slots(needed));
            for at in (0..slots.len()).rev() {
                if !needed.contains(&slots[at]) && !sources.iter().any(|source| source[at].is_volatile()) {
                    slots.remove(at);
                    sources.iter_mut().for_each(|source| _ = source.remove(at));
                }
            }
        }
        Step::Sort(sort) => sort.saved = among(needed, &node.inputs[0]),
        Step::Lock(locks) => needed.extend(locks.iter().map(|lock| lock.row_id)),
        Step::Modify(modify) if modify.change != Change::Insert => {
            needed.extend(modify.first..=modify.first + modify.table.columns.len())
        }
        _ => {}
    }
    node.step.exprs().iter().for_each(|expr| expr.add_slots(needed));
    // The inner side of a join can read the outer side.
    node.inputs.iter_mut().rev().for_each(|input| prune_node(input, needed));
    if matches!(&node.step, Step::Map(values) if values.is_empty()) {
        let mut input = node.inputs.remove(0);
        input.filter.append(&mut node.filter);
        *node = input;
    }
}
