//! Builds and traverses trees of operators.

use std::ops::Bound;

use lc_sql_types::{KeyOrder, Type};

use super::node::{
    AggregateCall, Combine, Edge, Estimate, Join, Limit, Node, Probe, Scan, Sort, SortKey, Step, Subplan, Window,
};
use crate::expr::{Expr, Slot, Slots};

impl Scan {
    pub fn region(&self) -> Option<Slot> {
        self.table.region_column().map(|column| self.first + self.table.position(column))
    }

    pub fn row_id(&self) -> Slot {
        self.first + self.table.columns.len()
    }

    /// The positions of the columns of an index's first keys, if they include all that are needed.
    pub fn covering(&self, index: usize) -> Option<Vec<usize>> {
        let columns = self.table.indexes[index].keys.iter().map_while(|key| key.stored_column());
        let mut positions = Vec::from_iter(columns.map(|column| self.table.position(column)));
        positions.truncate(positions.iter().rposition(|position| self.needed[*position]).map_or(0, |last| last + 1));
        let is_complete =
            (0..self.needed.len()).all(|position| !self.needed[position] || positions.contains(&position));
        (is_complete && self.table.indexes[index].is_ordered()).then_some(positions)
    }
}

impl Probe {
    fn expr(&mut self) -> Option<&mut Expr> {
        if let Probe::One(expr) | Probe::Any(expr) = self { Some(expr) } else { None }
    }
}

impl SortKey {
    pub fn ascending(expr: &Expr) -> SortKey {
        SortKey { expr: expr.clone(), order: KeyOrder::default() }
    }
}

impl AggregateCall {
    /// The expressions that are evaluated for each input row.
    pub fn exprs(&mut self) -> impl Iterator<Item = &mut Expr> {
        self.args.iter_mut().chain(sort_exprs(&mut self.order)).chain(&mut self.filter)
    }
}

impl Combine {
    /// The columns, as one input computes them.
    pub fn definitions(&self, input: usize) -> Vec<(Slot, Expr)> {
        self.slots.iter().copied().zip(self.sources[input].iter().cloned()).collect()
    }
}

impl Window {
    pub fn exprs(&mut self) -> Vec<&mut Expr> {
        let mut all: Vec<_> = self.partition.iter_mut().chain(sort_exprs(&mut self.order)).collect();
        for (_, call) in &mut self.calls {
            all.extend(call.args.iter_mut().chain(&mut call.filter));
            for edge in &mut call.frame.edges {
                if let Edge::Offset { offset, target, .. } = edge {
                    all.extend([offset].into_iter().chain(target.as_deref_mut()));
                }
            }
        }
        all
    }
}

fn sort_exprs(keys: &mut [SortKey]) -> impl Iterator<Item = &mut Expr> {
    keys.iter_mut().map(|key| &mut key.expr)
}

fn assigned(values: &mut [(usize, Expr)]) -> impl Iterator<Item = &mut Expr> {
    values.iter_mut().map(|(_, value)| value)
}

impl Step {
    pub fn exprs(&mut self) -> Vec<&mut Expr> {
        let mut all = Vec::new();
        match self {
            Step::Unit => {}
            Step::Lock(locks) => all.extend(locks.iter_mut().flat_map(|lock| &mut lock.leaf)),
            Step::Values { rows, .. } => all.extend(rows.iter_mut().flatten()),
            Step::Combine(Combine { sources, order, .. }) => {
                all.extend(sources.iter_mut().flatten().chain(sort_exprs(order)))
            }
            Step::Scan(scan) => {
                all.extend(scan.regions.iter_mut().chain(&mut scan.policy));
                for path in &mut scan.paths {
                    all.extend(path.equal.iter_mut().filter_map(Probe::expr));
                    all.extend(path.pattern.as_mut().map(|(_, pattern)| pattern));
                    all.extend(path.terms.iter_mut().map(|it| &mut it.operand));
                    for bound in [&mut path.low, &mut path.high] {
                        if let Bound::Included(expr) | Bound::Excluded(expr) = bound {
                            all.push(expr);
                        }
                    }
                }
            }
            Step::System(scan) => {
                all.extend(scan.key.as_mut().and_then(|(_, probe)| probe.expr()));
                all.extend(scan.namespace.as_mut());
            }
            Step::Cte { args: list, .. }
            | Step::Gate(list)
            | Step::Distinct(list)
            | Step::Join(Join { condition: list, .. }) => all.extend(list),
            Step::WorkTable { round, .. } => all.push(round),
            Step::Functions(functions) => all.extend(functions.calls.iter_mut().map(|(call, _)| call)),
            Step::Map(values) => all.extend(assigned(values)),
            Step::Hash(hash) => all.extend(hash.keys.iter_mut().chain(&mut hash.probes)),
            Step::Aggregate(aggregate) => {
                all.extend(assigned(&mut aggregate.keys).chain(assigned(&mut aggregate.dependents)));
                all.extend(&mut aggregate.presorted);
                for (_, AggregateCall { args, direct, order, filter, .. }) in &mut aggregate.calls {
                    all.extend(args.iter_mut().chain(direct).chain(sort_exprs(order)).chain(filter));
                }
            }
            Step::Window(window) => all = window.exprs(),
            Step::Sort(sort) => all.extend(sort_exprs(&mut sort.keys).chain(&mut sort.top)),
            Step::Limit(limit) => all.extend(limit.ties.iter_mut().chain(&mut limit.count).chain(&mut limit.offset)),
            Step::Modify(modify) => {
                all.extend(assigned(&mut modify.values));
                all.extend(modify.checks.iter_mut().flat_map(|check| &mut check.condition));
                for clause in &mut modify.clauses {
                    all.extend(assigned(&mut clause.values).chain(&mut clause.condition));
                }
                if let Some(conflict) = &mut modify.conflict {
                    all.extend(assigned(&mut conflict.values).chain(&mut conflict.filter));
                }
            }
        }
        all
    }

    /// Adds the slots that the step itself sets.
    pub fn add_defined(&self, all: &mut Slots) {
        match self {
            Step::Values { slots, .. } | Step::Cte { slots, .. } | Step::WorkTable { slots, .. } => all.extend(slots),
            Step::Scan(scan) => all.extend(scan.first..=scan.row_id()),
            Step::System(scan) => all.extend(scan.first..scan.first + scan.table.columns.len()),
            Step::Functions(functions) => {
                all.extend(functions.calls.iter().flat_map(|call| &call.1).chain(&functions.ordinality))
            }
            Step::Map(values) => all.extend(values.iter().map(|value| value.0)),
            Step::Aggregate(aggregate) => {
                all.extend(aggregate.keys.iter().chain(&aggregate.dependents).map(|key| key.0));
                all.extend(aggregate.calls.iter().map(|call| call.0).chain(aggregate.sets.iter().map(|sets| sets.0)));
            }
            Step::Window(window) => all.extend(window.calls.iter().map(|call| call.0)),
            Step::Combine(combine) => {
                all.extend(combine.slots.iter().chain(combine.recursion.iter().map(|(_, round)| round)))
            }
            Step::Modify(modify) => {
                all.insert(modify.updated);
                for first in modify.conflict.iter().map(|conflict| conflict.excluded).chain([modify.first]) {
                    all.extend(first..=first + modify.table.columns.len());
                }
            }
            Step::Unit
            | Step::Gate(_)
            | Step::Join(_)
            | Step::Hash(_)
            | Step::Sort(_)
            | Step::Distinct(_)
            | Step::Limit(_)
            | Step::Lock(_) => {}
        }
    }
}

impl Node {
    pub fn new(step: Step, inputs: Vec<Node>) -> Node {
        Node { step, inputs, filter: vec![], estimate: Estimate::default() }
    }

    /// Makes the node the input of another step.
    pub fn then(self, step: Step) -> Node {
        Node { estimate: self.estimate, ..Node::new(step, vec![self]) }
    }

    pub fn map(self, values: Vec<(Slot, Expr)>) -> Node {
        if values.is_empty() { self } else { self.then(Step::Map(values)) }
    }

    pub fn sort(self, keys: Vec<SortKey>) -> Node {
        if keys.is_empty() {
            self
        } else {
            self.then(Step::Sort(Sort { keys, presorted: 0, top: vec![], saved: vec![] }))
        }
    }

    pub fn limit(self, count: i64) -> Node {
        self.limit_to(Expr::constant(count, Type::INT8))
    }

    pub fn limit_to(self, count: Expr) -> Node {
        self.then(Step::Limit(Box::new(Limit { count: Some(count), offset: None, ties: vec![] })))
    }

    pub fn join(self, inner: Node, keeps: [bool; 2], condition: Vec<Expr>) -> Node {
        Node::new(Step::Join(Join { condition, keeps, nullable: Default::default() }), vec![self, inner])
    }

    pub fn visit(&self, visitor: &mut dyn FnMut(&Node)) {
        visitor(self);
        self.inputs.iter().for_each(|input| input.visit(visitor));
    }

    /// Visits the expressions of the whole tree.
    pub fn each_expr(&mut self, visitor: &mut dyn FnMut(&mut Expr)) {
        self.step.exprs().into_iter().chain(&mut self.filter).for_each(&mut *visitor);
        self.inputs.iter_mut().for_each(|input| input.each_expr(visitor));
    }

    /// The slots that the tree sets.
    pub fn defined(&self) -> Slots {
        let mut slots = Slots::new();
        self.visit(&mut |node| node.step.add_defined(&mut slots));
        slots
    }

    /// The slots that the tree reads but does not set.
    pub fn free(&mut self) -> Slots {
        let mut read = Slots::new();
        self.each_expr(&mut |expr| expr.add_slots(&mut read));
        &read - &self.defined()
    }

    /// The number of steps that lock rows.
    pub fn lock_steps(&self) -> usize {
        usize::from(matches!(self.step, Step::Lock(_))) + self.inputs.iter().map(Node::lock_steps).sum::<usize>()
    }

    /// True if a second run may have other rows or further effects.
    pub fn is_volatile(&mut self) -> bool {
        let mut volatile = false;
        self.visit(&mut |node| volatile |= matches!(node.step, Step::Lock(_) | Step::Modify(_)));
        self.each_expr(&mut |expr| volatile |= expr.is_volatile());
        volatile
    }
}

impl Subplan {
    pub fn each_expr(&mut self, visitor: &mut dyn FnMut(&mut Expr)) {
        self.node.each_expr(visitor);
        self.outputs.iter_mut().for_each(visitor);
    }

    pub fn is_volatile(&mut self) -> bool {
        self.node.is_volatile() || self.outputs.iter().any(Expr::is_volatile)
    }

    /// Replaces the inputs by the arguments of a call.
    pub fn apply(mut self, args: &[Expr]) -> (Node, Vec<Expr>) {
        let definitions: Vec<_> = self.inputs.iter().copied().zip(args.iter().cloned()).collect();
        self.each_expr(&mut |expr| expr.substitute(&definitions));
        (self.node, self.outputs)
    }
}
