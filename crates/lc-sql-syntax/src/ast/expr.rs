//! Expressions and type names.

use super::{Name, Pos, Query, QueryBody};

/// An expression. `pos` is that of its operator or keyword; [`Expr::start`] gives the leftmost position.
#[derive(Clone, Debug, PartialEq)]
pub struct Expr {
    pub kind: ExprKind,
    pub pos: Pos,
}

/// The forms of an expression. Other syntax becomes operators, or calls of functions in `pg_catalog`:
///
/// | text | tree |
/// |---|---|
/// | `a [NOT] LIKE b`, `ILIKE`; `ESCAPE e` | `~~`, `!~~`, `~~*`, `!~~*`; `like_escape(b, e)` |
/// | `a [NOT] SIMILAR TO b [ESCAPE e]` | `~` or `!~` with `similar_to_escape(b [, e])` |
/// | `a != b`, `OPERATOR(pg_catalog.~)` | `<>`, `~` |
/// | `a [NOT] IN (query)` | `[NOT] a = ANY (query)` |
/// | `EXTRACT(f FROM a)`, `a AT TIME ZONE z` | `extract('f', a)`, `timezone(z, a)` |
/// | `POSITION(a IN b)`, `TRIM(a FROM b)` | `position(b, a)`; `btrim(b, a)`, `ltrim`, `rtrim` |
/// | `SUBSTRING`, `OVERLAY`, `OVERLAPS`, `GROUPING` | calls of that name |
/// | `DATE '2020-01-01'` | a cast |
#[derive(Clone, Debug, PartialEq)]
pub enum ExprKind {
    Literal(Literal),
    /// `$1` is 1.
    Parameter(u32),
    /// `a`, `t.a`, `s.t.a`. It may also name a whole row.
    Column(Vec<String>),
    /// `*` or `t.*`, with the names before the star.
    Star(Vec<String>),
    Default,
    /// `current_date`, `current_timestamp(3)`, `current_user` and the like; `name` is the keyword in lower case.
    ValueFunction {
        name: &'static str,
        precision: Option<u32>,
    },
    Unary {
        op: String,
        operand: Box<Expr>,
    },
    Binary {
        op: String,
        left: Box<Expr>,
        right: Box<Expr>,
    },
    And(Vec<Expr>),
    Or(Vec<Expr>),
    Not(Box<Expr>),
    Is {
        operand: Box<Expr>,
        test: IsTest,
        negated: bool,
    },
    IsDistinct {
        left: Box<Expr>,
        right: Box<Expr>,
        negated: bool,
    },
    Between {
        operand: Box<Expr>,
        low: Box<Expr>,
        high: Box<Expr>,
        negated: bool,
        symmetric: bool,
    },
    InList {
        operand: Box<Expr>,
        list: Vec<Expr>,
        negated: bool,
    },
    /// `left op ANY (array)`.
    Quantified {
        op: String,
        quantifier: Quantifier,
        left: Box<Expr>,
        array: Box<Expr>,
    },
    /// `left op ANY (query)`.
    QuantifiedQuery {
        op: String,
        quantifier: Quantifier,
        left: Box<Expr>,
        query: Box<Query>,
    },
    Exists(Box<Query>),
    Subquery(Box<Query>),
    /// `ARRAY(query)`.
    ArrayQuery(Box<Query>),
    Array(Vec<Expr>),
    /// `ROW(a, b)` or `(a, b)`.
    Row(Vec<Expr>),
    Case {
        operand: Option<Box<Expr>>,
        branches: Vec<(Expr, Expr)>,
        otherwise: Option<Box<Expr>>,
    },
    Coalesce(Vec<Expr>),
    Greatest(Vec<Expr>),
    Least(Vec<Expr>),
    NullIf(Box<Expr>, Box<Expr>),
    Cast {
        operand: Box<Expr>,
        ty: Box<TypeName>,
    },
    Collate {
        operand: Box<Expr>,
        collation: Box<Name>,
    },
    Call(Box<Call>),
    /// `a[1][2:3]`.
    Subscript {
        operand: Box<Expr>,
        subscripts: Vec<Subscript>,
    },
    /// `(a).field`, or `(a).*` without a field.
    Field {
        operand: Box<Expr>,
        field: Option<String>,
    },
}

/// A constant. A minus sign before a number is part of it.
#[derive(Clone, Debug, PartialEq)]
pub enum Literal {
    Null,
    Bool(bool),
    /// An `int4` if it fits, otherwise an `int8`.
    Integer(i64),
    /// Any other number, as written.
    Numeric(String),
    String(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IsTest {
    Null,
    True,
    False,
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quantifier {
    Any,
    All,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Subscript {
    Index(Expr),
    Slice(Option<Expr>, Option<Expr>),
}

/// A call of a function, an aggregate or a window function.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Call {
    pub name: Name,
    pub args: Vec<Expr>,
    /// The names of the last arguments, as in `make_interval(1, days => 2)`.
    pub arg_names: Vec<String>,
    /// `count(*)`.
    pub star: bool,
    pub distinct: bool,
    /// The last argument is marked `VARIADIC`.
    pub variadic: bool,
    pub order_by: Vec<OrderBy>,
    /// `order_by` was written in `WITHIN GROUP`.
    pub within_group: bool,
    pub filter: Option<Expr>,
    pub over: Option<Window>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct OrderBy {
    pub expr: Expr,
    pub descending: bool,
    /// Equals `descending` unless the text says otherwise.
    pub nulls_first: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Window {
    /// The named window that this one extends.
    pub base: Option<String>,
    /// `OVER name` without parentheses, which also takes the frame of `base`.
    pub bare: bool,
    pub partition_by: Vec<Expr>,
    pub order_by: Vec<OrderBy>,
    pub frame: Option<Box<Frame>>,
    pub pos: Pos,
}

/// A window frame. The parser has checked the order of its bounds.
#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    pub unit: FrameUnit,
    pub start: FrameBound,
    pub end: FrameBound,
    pub exclusion: FrameExclusion,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameUnit {
    Rows,
    Range,
    Groups,
}

#[derive(Clone, Debug, PartialEq)]
pub enum FrameBound {
    UnboundedPreceding,
    Preceding(Expr),
    CurrentRow,
    Following(Expr),
    UnboundedFollowing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameExclusion {
    NoOthers,
    CurrentRow,
    Group,
    Ties,
}

/// A type. SQL's spellings have their internal names: `integer` is `pg_catalog.int4`, and `char` is
/// `pg_catalog.bpchar(1)`. The modifiers of an `interval` are PostgreSQL's field mask and then the precision.
#[derive(Clone, Debug, PartialEq)]
pub struct TypeName {
    pub name: Name,
    pub modifiers: Vec<i32>,
    pub array: bool,
}

impl Expr {
    /// An expression without a position.
    pub fn new(kind: ExprKind) -> Expr {
        Expr { kind, pos: Pos(0) }
    }

    /// The leftmost position, which errors about the expression as a whole report.
    pub fn start(&self) -> Pos {
        let first = match &self.kind {
            ExprKind::Binary { left, .. }
            | ExprKind::IsDistinct { left, .. }
            | ExprKind::Quantified { left, .. }
            | ExprKind::QuantifiedQuery { left, .. } => Some(&**left),
            ExprKind::Not(operand)
            | ExprKind::Is { operand, .. }
            | ExprKind::Between { operand, .. }
            | ExprKind::InList { operand, .. }
            | ExprKind::Cast { operand, .. }
            | ExprKind::Collate { operand, .. }
            | ExprKind::Subscript { operand, .. }
            | ExprKind::Field { operand, .. } => Some(&**operand),
            ExprKind::And(list) | ExprKind::Or(list) => list.first(),
            ExprKind::Call(call) => call.args.first(),
            _ => None,
        };
        first.map(Expr::start).filter(|start| (1..self.pos.0).contains(&start.0)).unwrap_or(self.pos)
    }

    /// The name of the output column, if the expression has no alias.
    pub fn column_name(&self) -> &str {
        self.own_name().unwrap_or_else(|| match &self.kind {
            // A bit string is a cast that begins where its operand does.
            ExprKind::Cast { ty, operand } if ty.name.name == "bit" && operand.pos.0 == self.pos.0 => "?column?",
            ExprKind::Cast { ty, .. } => &ty.name.name,
            ExprKind::Case { .. } => "case",
            ExprKind::Collate { operand, .. } | ExprKind::Subscript { operand, .. } => operand.column_name(),
            _ => "?column?",
        })
    }

    /// A name that is kept through a cast or `CASE`.
    fn own_name(&self) -> Option<&str> {
        Some(match &self.kind {
            ExprKind::Column(parts) | ExprKind::Star(parts) => parts.last()?,
            ExprKind::Field { field: Some(field), .. } => field,
            ExprKind::Call(call) => &call.name.name,
            ExprKind::ValueFunction { name, .. } => name,
            ExprKind::Cast { operand, .. }
            | ExprKind::Collate { operand, .. }
            | ExprKind::Subscript { operand, .. }
            | ExprKind::Case { otherwise: Some(operand), .. } => operand.own_name()?,
            ExprKind::Subquery(query) => first_column_name(query)?,
            ExprKind::Exists(_) => "exists",
            ExprKind::Array(_) | ExprKind::ArrayQuery(_) => "array",
            ExprKind::Row(_) => "row",
            ExprKind::Coalesce(_) => "coalesce",
            ExprKind::Greatest(_) => "greatest",
            ExprKind::Least(_) => "least",
            ExprKind::NullIf(..) => "nullif",
            _ => return None,
        })
    }
}

fn first_column_name(query: &Query) -> Option<&str> {
    match &query.body {
        QueryBody::Select(select) => {
            select.items.first().map(|item| item.alias.as_deref().unwrap_or_else(|| item.expr.column_name()))
        }
        QueryBody::Values(_) => Some("column1"),
        QueryBody::SetOperation { left, .. } => first_column_name(left),
    }
}

/// The schema of `OPERATOR(schema.symbol)`, unless it is `pg_catalog`, and the symbol. An operator's symbol and operands
/// identify it, so the binder only checks the schema.
pub fn split_operator(op: &str) -> (Option<&str>, &str) {
    op.rsplit_once('.').map_or((None, op), |(schema, symbol)| (Some(schema), symbol))
}
