//! The tree of operators. The binder builds it in the order of the text, and the planner rearranges it.
//!
//! Operators pass no rows to each other. Each sets the slots that it defines, and any expression above it, or on the
//! inner side of a join with it, reads them in place.

use std::ops::Bound;
use std::sync::Arc;

use lc_sql_syntax::ast::{FrameExclusion, FrameUnit, LockWait, SetOperator};
use lc_sql_txn::LockMode;
use lc_sql_types::{KeyOrder, Type};

use crate::catalog::SystemTable;
use crate::expr::{Callee, Expr, Slot};
use crate::schema::Table;
use crate::table::{Arbiters, Random};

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
    /// The rows are certain to be in the order of this many of the keys that the parent asked for.
    pub sorted: usize,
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
    /// Runs its input only if the conditions hold. They read none of its slots, and may guard a cast in it.
    Gate(Vec<Expr>),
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
    /// That slot in the table that the statement names. It differs for a leaf that has another order of columns.
    pub first_of_named: Slot,
    pub needed: Vec<bool>,
    /// Empty for a sequential scan. The rows of several paths are united.
    pub paths: Vec<IndexPath>,
    /// The paths read only complete unique keys, so a hit in one partition is the whole result for its key.
    pub is_lookup: bool,
    /// Conditions that read no column but the region. The rows of a region that fails one are not read.
    pub regions: Vec<Expr>,
    /// Row-level security. No other expression sees a row that fails these conditions.
    pub policy: Vec<Expr>,
    /// `ONLY`.
    pub is_only: bool,
}

#[derive(Clone)]
pub(crate) struct IndexPath {
    /// The position in the table's indexes.
    pub index: usize,
    /// The values of the first keys. The bounds apply to the next key.
    pub equal: Vec<Probe>,
    pub low: Bound<Expr>,
    pub high: Bound<Expr>,
    /// The next key is not NULL, even without bounds.
    pub skips_nulls: bool,
    /// A `LIKE` or `~` pattern in place of the bounds.
    pub pattern: Option<(PatternKind, Expr)>,
    pub backward: bool,
    /// The positions of the first keys' columns, if no other column is needed. Then no row is fetched.
    pub covering: Option<Vec<usize>>,
    /// For an inverted index, in place of all of the above. The rows that it finds are tested again.
    pub terms: Vec<TermLookup>,
    /// The conditions that the path implements, for `EXPLAIN`.
    pub conditions: Vec<Expr>,
}

/// `key operator operand`.
#[derive(Clone)]
pub(crate) struct TermLookup {
    pub key: usize,
    pub terms: lc_sql_types::Terms,
    pub operator: &'static str,
    pub operand: Expr,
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
    /// If the key is a relation's name, the name of its namespace. The filter has that condition too.
    pub namespace: Option<Expr>,
}

/// Runs functions side by side for each input row, until all have ended.
#[derive(Clone)]
pub(crate) struct Functions {
    pub calls: Vec<(Expr, Vec<Slot>)>,
    pub ordinality: Option<Slot>,
}

/// Runs the second input for each row of the first. In a hash join, the second input is a [`struct@Hash`].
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
    /// Keys by which the input is sorted. The groups so far are complete when one of them changes.
    pub presorted: Vec<Expr>,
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
    /// The input is sorted by this many of the keys.
    pub presorted: usize,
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
    /// If not empty, the inputs of a `UNION ALL` have this order, and are merged.
    pub order: Vec<SortKey>,
}

#[derive(Clone)]
pub(crate) struct RowLock {
    pub table: Arc<Table>,
    pub row_id: Slot,
    /// For a partitioned table, the leaf of the row.
    pub leaf: Option<Expr>,
    pub mode: LockMode,
    pub wait: LockWait,
}

/// Changes a row for each input row, and leaves its new values in the table's slots. A table without partitions
/// stands for a view, whose triggers make the changes.
#[derive(Clone)]
pub(crate) struct Modify {
    pub table: Arc<Table>,
    pub first: Slot,
    pub change: Change,
    /// New values by position.
    pub values: Vec<(usize, Expr)>,
    pub conflict: Option<Conflict>,
    pub random: Random,
    pub erases: bool,
    /// Whether the statement has `RETURNING`.
    pub returns_rows: bool,
    /// The `WHEN` clauses of a `MERGE`.
    pub clauses: Vec<MergeClause>,
    pub checks: Vec<RowCheck>,
    /// `xmax`, which tells whether an upsert has updated its row.
    pub updated: Slot,
}

#[derive(Clone)]
pub(crate) struct MergeClause {
    pub is_matched: bool,
    pub condition: Vec<Expr>,
    /// `None` is `DO NOTHING`.
    pub change: Option<Change>,
    pub values: Vec<(usize, Expr)>,
}

/// A condition on the row in the table's slots, from a policy or a view's `CHECK OPTION`.
#[derive(Clone)]
pub(crate) struct RowCheck {
    pub change: Change,
    pub moment: CheckMoment,
    pub condition: Vec<Expr>,
    pub violation: lc_sql_types::Error,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CheckMoment {
    /// An upsert or a merge has found the old row.
    Found,
    /// Triggers have had their say on the new row.
    Proposed,
    Stored,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Change {
    Insert,
    Update,
    Delete,
    Merge,
}

#[derive(Clone)]
pub(crate) struct Conflict {
    pub arbiters: Arbiters,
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
