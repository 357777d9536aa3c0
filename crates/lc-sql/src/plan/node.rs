//! The tree of operators. The binder builds it in the order of the text, and the planner rearranges it.
//!
//! Operators pass no rows to each other. Each sets the slots that it defines, and any expression above it, or on the
//! inner side of a join with it, reads them in place.

use std::ops::Bound;
use std::sync::Arc;

use lc_sql_syntax::ast::{FrameExclusion, FrameUnit, LockWait, SetOperator};
use lc_sql_txn::LockMode;
use lc_sql_types::{KeyOrder, Type};

use super::expr::{Callee, Expr, Slot, Slots};
use crate::schema::Table;
use crate::system::SystemTable;

#[derive(Clone, Default)]
pub(crate) struct Node {
    pub step: Step,
    pub inputs: Vec<Node>,
    /// Conditions on the rows that the step returns.
    pub filter: Vec<Expr>,
    pub estimate: Estimate,
}

/// The planner's expectation for one run of a node.
#[derive(Clone, Copy, Default)]
pub(crate) struct Estimate {
    pub rows: f64,
    /// The unit is one row of a sequential scan.
    pub cost: f64,
    /// The rows are certain to have the order that the parent asked for.
    pub ordered: bool,
}

#[derive(Clone, Default)]
pub(crate) enum Step {
    /// One row without columns.
    #[default]
    Unit,
    Values {
        slots: Vec<Slot>,
        rows: Vec<Vec<Expr>>,
    },
    Scan(Box<Scan>),
    System(Box<SystemScan>),
    /// Reads the rows of a subplan, which are computed once for the same arguments.
    Cte {
        id: usize,
        name: String,
        args: Vec<Expr>,
        slots: Vec<Slot>,
    },
    /// Reads the rows of a recursion's previous round. It depends on `round`, so no cache outlives a round.
    WorkTable {
        id: usize,
        round: Expr,
        slots: Vec<Slot>,
    },
    Functions(Functions),
    Map(Vec<(Slot, Expr)>),
    Join(Join),
    Hash(Box<Hash>),
    Aggregate(Box<Aggregate>),
    Window(Box<Window>),
    Sort(Sort),
    /// Keeps the first row for each key.
    Distinct(Vec<Expr>),
    Limit(Box<Limit>),
    Combine(Combine),
    Lock(Vec<RowLock>),
    Modify(Box<Modify>),
}

#[derive(Clone)]
pub(crate) struct Scan {
    pub table: Arc<Table>,
    pub alias: String,
    /// The slot of the first column. The other columns follow, and then the row id.
    pub first: Slot,
    pub needed: Vec<bool>,
    /// Empty for a sequential scan. The rows of several paths are united.
    pub paths: Vec<IndexPath>,
}

#[derive(Clone)]
pub(crate) struct IndexPath {
    /// The position in the table's indexes.
    pub index: usize,
    /// The values of the first keys. The bounds apply to the next key.
    pub equal: Vec<Probe>,
    pub low: Bound<Expr>,
    pub high: Bound<Expr>,
    /// A `LIKE` or `~` pattern in place of the bounds.
    pub pattern: Option<(PatternKind, Expr)>,
    pub backward: bool,
    /// The conditions that the path implements, for `EXPLAIN`.
    pub conditions: Vec<Expr>,
}

#[derive(Clone, Copy)]
pub(crate) enum PatternKind {
    Like,
    Regex,
}

/// The values to look up in one key.
#[derive(Clone)]
pub(crate) enum Probe {
    Null,
    One(Expr),
    /// The elements of an array.
    Any(Expr),
}

#[derive(Clone)]
pub(crate) struct SystemScan {
    pub table: &'static SystemTable,
    pub alias: String,
    pub first: Slot,
    pub key: Option<(usize, Probe)>,
}

/// Runs functions side by side for each input row, until all have ended.
#[derive(Clone)]
pub(crate) struct Functions {
    pub calls: Vec<(Expr, Vec<Slot>)>,
    pub ordinality: Option<Slot>,
}

/// Runs the second input for each row of the first. In a hash join, the second input is a [`Hash`].
#[derive(Clone)]
pub(crate) struct Join {
    pub condition: Vec<Expr>,
    /// For each input, whether its rows without a match are returned.
    pub keeps: [bool; 2],
    /// For each input, the slots that are NULL when it has no match.
    pub nullable: [Vec<Slot>; 2],
}

/// Stores its input, and returns in each run the rows whose `keys` equal the `probes`.
#[derive(Clone, Default)]
pub(crate) struct Hash {
    pub keys: Vec<Expr>,
    pub probes: Vec<Expr>,
    /// The first runs filter the input instead, because there may be no more.
    pub lazy: bool,
    /// The input is stored again when one of these slots has changed.
    pub depends: Vec<Slot>,
    pub saved: Vec<Slot>,
}

#[derive(Clone, Default)]
pub(crate) struct Aggregate {
    pub keys: Vec<(Slot, Expr)>,
    /// Values that the keys determine. They are taken from the first row of each group.
    pub dependents: Vec<(Slot, Expr)>,
    pub calls: Vec<(Slot, AggregateCall)>,
    /// The slot for the number of a row's grouping set, and each set's positions in `keys`.
    pub sets: Option<(Slot, Vec<Vec<usize>>)>,
}

#[derive(Clone, PartialEq)]
pub(crate) struct AggregateCall {
    pub callee: Callee,
    pub result: Type,
    pub args: Vec<Expr>,
    /// The arguments before `WITHIN GROUP`, which are evaluated once per group.
    pub direct: Vec<Expr>,
    pub distinct: bool,
    pub order: Vec<SortKey>,
    pub filter: Option<Expr>,
}

/// Its input is sorted by `partition`, then by `order`.
#[derive(Clone)]
pub(crate) struct Window {
    pub partition: Vec<Expr>,
    pub order: Vec<SortKey>,
    pub calls: Vec<(Slot, WindowCall)>,
    pub saved: Vec<Slot>,
}

#[derive(Clone, PartialEq)]
pub(crate) struct WindowCall {
    pub function: WindowFunction,
    pub result: Type,
    pub args: Vec<Expr>,
    pub filter: Option<Expr>,
    pub frame: Frame,
}

#[derive(Clone, PartialEq)]
pub(crate) enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile,
    Lag,
    Lead,
    FirstValue,
    LastValue,
    NthValue,
    Aggregate(Callee),
}

#[derive(Clone, PartialEq)]
pub(crate) struct Frame {
    pub unit: FrameUnit,
    /// The start and the end.
    pub edges: [Edge; 2],
    pub exclusion: FrameExclusion,
}

#[derive(Clone, PartialEq)]
pub(crate) enum Edge {
    Unbounded,
    Current,
    /// With `RANGE`, `target` is the sort key plus or minus the offset.
    Offset {
        offset: Expr,
        preceding: bool,
        target: Option<Box<Expr>>,
    },
}

#[derive(Clone, PartialEq)]
pub(crate) struct SortKey {
    pub expr: Expr,
    pub order: KeyOrder,
}

#[derive(Clone)]
pub(crate) struct Sort {
    pub keys: Vec<SortKey>,
    /// If not empty, their sum is the most rows that will be read.
    pub top: Vec<Expr>,
    pub saved: Vec<Slot>,
}

#[derive(Clone)]
pub(crate) struct Limit {
    pub count: Option<Expr>,
    pub offset: Option<Expr>,
    /// The sort keys of `WITH TIES`.
    pub ties: Vec<Expr>,
}

/// A set operation. A union can have more than two inputs.
#[derive(Clone)]
pub(crate) struct Combine {
    pub op: SetOperator,
    pub all: bool,
    pub slots: Vec<Slot>,
    /// The columns of each input.
    pub sources: Vec<Vec<Expr>>,
    /// For a recursive union, its subplan and the slot that counts its rounds.
    pub recursion: Option<(usize, Slot)>,
}

#[derive(Clone)]
pub(crate) struct RowLock {
    pub table: Arc<Table>,
    pub row_id: Slot,
    pub mode: LockMode,
    pub wait: LockWait,
}

/// Changes a row for each input row, and leaves its new values in the table's slots.
#[derive(Clone)]
pub(crate) struct Modify {
    pub table: Arc<Table>,
    pub first: Slot,
    pub change: Change,
    /// New values by position.
    pub values: Vec<(usize, Expr)>,
    pub conflict: Option<Conflict>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Change {
    Insert,
    Update,
    Delete,
}

#[derive(Clone)]
pub(crate) struct Conflict {
    /// Positions in the table's indexes.
    pub arbiters: Vec<usize>,
    /// The first slot of the proposed row.
    pub excluded: Slot,
    /// Empty for `DO NOTHING`.
    pub values: Vec<(usize, Expr)>,
    pub filter: Vec<Expr>,
}

/// A query as a function of its `inputs`. It reads no other slots of its surroundings.
#[derive(Clone, Default)]
pub(crate) struct Subplan {
    pub usage: Usage,
    pub node: Node,
    pub inputs: Vec<Slot>,
    pub outputs: Vec<Expr>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Usage {
    /// Not referred to, or merged into its user.
    #[default]
    Unused,
    Scalar,
    Exists,
    Array,
    /// The statement itself, or a CTE that is stored.
    Rows,
    /// A CTE that is planned as a part of its only reader.
    Inline,
    /// A CTE that changes rows, and runs to its end even without a reader.
    Write,
}

impl Scan {
    pub fn row_id(&self) -> Slot {
        self.first + self.table.columns.len()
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
            Step::Unit | Step::Lock(_) => {}
            Step::Values { rows, .. } | Step::Combine(Combine { sources: rows, .. }) => {
                all.extend(rows.iter_mut().flatten())
            }
            Step::Scan(scan) => {
                for path in &mut scan.paths {
                    all.extend(path.equal.iter_mut().filter_map(Probe::expr));
                    all.extend(path.pattern.as_mut().map(|(_, pattern)| pattern));
                    for bound in [&mut path.low, &mut path.high] {
                        if let Bound::Included(expr) | Bound::Excluded(expr) = bound {
                            all.push(expr);
                        }
                    }
                }
            }
            Step::System(scan) => all.extend(scan.key.as_mut().and_then(|(_, probe)| probe.expr())),
            Step::Cte { args: list, .. } | Step::Distinct(list) | Step::Join(Join { condition: list, .. }) => {
                all.extend(list)
            }
            Step::WorkTable { round, .. } => all.push(round),
            Step::Functions(functions) => all.extend(functions.calls.iter_mut().map(|(call, _)| call)),
            Step::Map(values) => all.extend(assigned(values)),
            Step::Hash(hash) => all.extend(hash.keys.iter_mut().chain(&mut hash.probes)),
            Step::Aggregate(aggregate) => {
                all.extend(assigned(&mut aggregate.keys).chain(assigned(&mut aggregate.dependents)));
                for (_, AggregateCall { args, direct, order, filter, .. }) in &mut aggregate.calls {
                    all.extend(args.iter_mut().chain(direct).chain(sort_exprs(order)).chain(filter));
                }
            }
            Step::Window(window) => all = window.exprs(),
            Step::Sort(sort) => all.extend(sort_exprs(&mut sort.keys).chain(&mut sort.top)),
            Step::Limit(limit) => all.extend(limit.ties.iter_mut().chain(&mut limit.count).chain(&mut limit.offset)),
            Step::Modify(modify) => {
                all.extend(assigned(&mut modify.values));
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
                for first in modify.conflict.iter().map(|conflict| conflict.excluded).chain([modify.first]) {
                    all.extend(first..=first + modify.table.columns.len());
                }
            }
            Step::Unit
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
        if keys.is_empty() { self } else { self.then(Step::Sort(Sort { keys, top: vec![], saved: vec![] })) }
    }

    pub fn limit(self, count: i64) -> Node {
        self.then(Step::Limit(Box::new(Limit {
            count: Some(Expr::constant(count, Type::INT8)),
            offset: None,
            ties: vec![],
        })))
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
