//! Queries, and the statements that change rows.

use super::{AsOf, Expr, Ident, IndexElement, Name, OrderBy, Pos, Statement, Subscript, TypeName, Window};

/// A query. Clauses around parentheses are merged: `(SELECT 1 LIMIT 1) FOR UPDATE` is one `Query`.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    pub with: Option<With>,
    pub body: QueryBody,
    pub order_by: Vec<OrderBy>,
    /// `LIMIT ALL` is `LIMIT NULL`.
    pub limit: Option<Expr>,
    pub with_ties: bool,
    pub offset: Option<Expr>,
    pub locking: Vec<Locking>,
    /// Only the outermost query of a statement has it, wherever it was written.
    pub as_of: Option<AsOf>,
}

impl Query {
    /// A query without clauses around its body.
    pub fn new(body: QueryBody) -> Query {
        let (order_by, locking) = (Vec::new(), Vec::new());
        Query { with: None, body, order_by, limit: None, with_ties: false, offset: None, locking, as_of: None }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum QueryBody {
    /// Also `TABLE t`.
    Select(Box<Select>),
    Values(Vec<Vec<Expr>>),
    SetOperation {
        op: SetOperator,
        all: bool,
        left: Box<Query>,
        right: Box<Query>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetOperator {
    Union,
    Intersect,
    Except,
}

#[derive(Clone, Debug, PartialEq)]
pub struct With {
    pub recursive: bool,
    pub ctes: Vec<Cte>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Cte {
    pub name: Ident,
    pub columns: Vec<String>,
    pub materialized: Option<bool>,
    /// A query, `INSERT`, `UPDATE` or `DELETE`.
    pub statement: Statement,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Select {
    pub distinct: Distinct,
    pub items: Vec<SelectItem>,
    pub from: Vec<FromItem>,
    pub filter: Option<Expr>,
    pub group_by: Vec<Expr>,
    /// `ROLLUP`, `CUBE` and `GROUPING SETS`, as indexes into `group_by`.
    pub grouping_sets: Option<Vec<Vec<usize>>>,
    pub having: Option<Expr>,
    pub windows: Vec<(String, Window)>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub enum Distinct {
    #[default]
    No,
    Rows,
    On(Vec<Expr>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct SelectItem {
    pub expr: Expr,
    pub alias: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum FromItem {
    Table(TableRef),
    Subquery { query: Box<Query>, lateral: bool, alias: Alias },
    Function(Box<FromFunction>),
    Join(Box<Join>),
}

/// A table, view or CTE.
#[derive(Clone, Debug, PartialEq)]
pub struct TableRef {
    pub name: Name,
    pub alias: Option<Alias>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Alias {
    pub name: String,
    pub columns: Vec<String>,
}

/// Functions in `FROM`, which may refer to earlier items with or without `LATERAL`.
#[derive(Clone, Debug, PartialEq)]
pub struct FromFunction {
    /// Several for `ROWS FROM (f(), g())`, and for `unnest(a, b)`, which becomes one call for each argument.
    pub calls: Vec<Expr>,
    pub lateral: bool,
    pub ordinality: bool,
    pub alias: Option<Alias>,
    /// The types of the alias's columns in `AS t(a int, b text)`, otherwise empty.
    pub column_types: Vec<TypeName>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Join {
    pub kind: JoinKind,
    pub left: FromItem,
    pub right: FromItem,
    pub condition: JoinCondition,
    pub alias: Option<Alias>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
}

#[derive(Clone, Debug, PartialEq)]
pub enum JoinCondition {
    Cross,
    Natural,
    On(Expr),
    Using(Vec<String>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Locking {
    pub strength: LockStrength,
    pub of: Vec<Ident>,
    pub wait: LockWait,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockStrength {
    KeyShare,
    Share,
    NoKeyUpdate,
    Update,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockWait {
    Block,
    SkipLocked,
    NoWait,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Insert {
    pub with: Option<With>,
    pub table: TableRef,
    pub columns: Vec<Ident>,
    pub overriding: Option<Overriding>,
    /// `None` is `DEFAULT VALUES`.
    pub source: Option<Box<Query>>,
    pub on_conflict: Option<OnConflict>,
    pub returning: Vec<SelectItem>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overriding {
    System,
    User,
}

#[derive(Clone, Debug, PartialEq)]
pub struct OnConflict {
    pub target: Option<ConflictTarget>,
    pub action: ConflictAction,
    pub pos: Pos,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ConflictTarget {
    Index { elements: Vec<IndexElement>, predicate: Option<Expr> },
    Constraint(String),
}

#[derive(Clone, Debug, PartialEq)]
pub enum ConflictAction {
    Nothing,
    Update { assignments: Vec<Assignment>, filter: Option<Expr> },
}

#[derive(Clone, Debug, PartialEq)]
pub enum Assignment {
    /// `a = 1`. `(a, b) = (1, 2)` becomes two of these.
    Value(Target, Expr),
    /// `(a, b) = ROW(v.*)`, whose number of values only the binder knows.
    Row(Vec<Target>, Vec<Expr>),
    /// `(a, b) = (query)`.
    Query(Vec<Target>, Box<Query>),
}

/// The column, or the part of it, that `SET` assigns.
#[derive(Clone, Debug, PartialEq)]
pub struct Target {
    pub column: Ident,
    /// `SET column.field`.
    pub field: Option<String>,
    pub subscripts: Vec<Subscript>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Update {
    pub with: Option<With>,
    pub table: TableRef,
    pub assignments: Vec<Assignment>,
    pub from: Vec<FromItem>,
    pub filter: Option<Expr>,
    pub returning: Vec<SelectItem>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Delete {
    /// `ERASE`: no restore brings the rows back.
    pub erases: bool,
    pub with: Option<With>,
    pub table: TableRef,
    pub using: Vec<FromItem>,
    pub filter: Option<Expr>,
    pub returning: Vec<SelectItem>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Merge {
    pub with: Option<With>,
    pub table: TableRef,
    pub source: FromItem,
    pub condition: Expr,
    pub clauses: Vec<MergeWhen>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct MergeWhen {
    pub is_matched: bool,
    pub condition: Option<Expr>,
    pub action: MergeAction,
}

#[derive(Clone, Debug, PartialEq)]
pub enum MergeAction {
    Nothing,
    /// Its table is that of the statement, and its source is one row.
    Insert(Box<Insert>),
    Update(Vec<Assignment>),
    Delete,
}
