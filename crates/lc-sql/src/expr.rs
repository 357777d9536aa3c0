//! Typed expressions. The binder makes them, the planner rewrites them, and the executor evaluates them.

mod clause;
mod derivation;
mod router;
mod row;

use std::collections::BTreeSet;
use std::sync::Arc;

use lc_sql_syntax::ast::{IsTest, Quantifier};
use lc_sql_types::{Body, Cast, Collation, Comparison, Function, Result, Type, Value, Volatility, identical};

pub(crate) use clause::Clause;
pub(crate) use derivation::Derivation;
pub(crate) use router::{Level, Router};
pub(crate) use row::{Dependencies, RowExpr, StoredBinder};

use crate::routine::Routine;
use crate::schema::{Declared, Pruning};
use crate::stored::StoredCall;

/// The number of a variable. Each column of each scan, and each computed value, has its own within a statement.
pub(crate) type Slot = usize;
pub(crate) type Slots = BTreeSet<Slot>;

pub(crate) use lc_sql_types::Fields;

/// From this many alternatives on, an `OR` of equalities becomes a binary search.
pub(crate) const LOOKUP_TERMS_MIN: usize = 8;

#[derive(Clone, Debug)]
pub(crate) struct Expr {
    pub op: Op,
    pub args: Vec<Expr>,
    pub ty: Type,
    pub typmod: i32,
    /// Only the binder reads it. An operation that depends on a collation names it itself.
    pub collation: Derivation,
    /// The leftmost position in the statement's text, or 0.
    pub pos: u32,
}

/// What an expression does with its arguments.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Op {
    Constant(Value),
    /// `$1` is 0.
    Parameter(usize),
    Slot(Slot),
    /// A position in the row that a `RowExpr` is given.
    Column(usize),
    /// A function or an operator.
    Call(Callee),
    Routine(&'static Routine),
    Stored(Arc<StoredCall>),
    /// The old rows, or with true the new ones, of the statement whose trigger is running.
    Transition(bool),
    /// Checks the constraints of a domain or composite type.
    Conform {
        declared: Declared,
        explicit: bool,
    },
    /// An operator that follows the order of `Value`.
    Compare(Comparison),
    /// A value that compares as the argument does in a linguistic collation. It is only ever compared.
    SortKey(Collation),
    Cast {
        cast: Cast,
        explicit: bool,
    },
    /// See [`Cast::source_bound`].
    SourceBound {
        cast: Cast,
        is_upper: bool,
    },
    /// Applies the expression's type modifier.
    Typmod {
        explicit: bool,
    },
    And,
    Or,
    Not,
    Is {
        test: IsTest,
        negated: bool,
    },
    /// `IS DISTINCT FROM`, with its equality operator.
    Distinct(Callee),
    NullIf(Callee),
    /// Compares a value with the elements of an array.
    Quantified(Callee, Quantifier),
    /// Pairs of a condition and a result, then the `ELSE` result.
    Case,
    /// Evaluates the second argument with the first as its `Operand`, as in `CASE x WHEN`.
    Let,
    Operand,
    Coalesce,
    Greatest(Collation),
    Least(Collation),
    Array,
    /// Makes the arrays in an array its first dimension.
    Stack,
    Row(Fields),
    Field(usize),
    /// A record, and the new value of this field.
    SetField(usize),
    /// An array or `jsonb`, then its subscripts.
    Element,
    /// An array, and two bounds for each dimension.
    Slice,
    /// An array or `jsonb`, its subscripts, then the new element.
    SetElement,
    /// Turns a JSON object into a record. A second argument has the fields that the object lacks.
    JsonRecord(Fields),
    /// Calls a function with the elements of the last argument in its place.
    Variadic(Callee),
    /// The arguments are the values of the subplan's `inputs`.
    Subquery {
        id: usize,
        volatile: bool,
    },
    /// Evaluates its argument once per execution, and keeps the result under this number.
    Once(usize),
    /// Sorts an array for `Member`.
    Sorted,
    /// `= ANY` by binary search. The rows of a subquery are hashed instead, so that they can spill.
    Member,
    /// The same for `(a, b) IN (query)`. Each row is an array, and those that contain a NULL sort last.
    SortedRows,
    RowMember,
    /// The oid of the leaf that has a row. See [`Router::leaf_expr`].
    Leaf(Arc<Router>),
    /// False if the values of conditions exclude a partition.
    MayMatch(Arc<Pruning>),
    /// `xmin` of the row with an id. The target of a change has it as of now, and not as of the statement's snapshot.
    /// For a partitioned table, a second argument is the leaf.
    RowVersion {
        storage: lc_sql_txn::StorageId,
        is_latest: bool,
    },
}

/// Evaluates an expression that has no slots or subqueries. `exec.rs` implements it.
pub(crate) trait Evaluator {
    /// For an expression without parameters. `row` has the values of [`Op::Column`].
    fn evaluate(&mut self, expr: &Expr, row: &[Value]) -> Result<Value>;
    /// The same with parameters in place of a row.
    fn evaluate_with(&mut self, expr: &Expr, parameters: &[Value]) -> Result<Value>;
}

/// A function with the actual types of its arguments.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Callee {
    pub function: &'static Function,
    pub types: Vec<Type>,
    pub collation: Collation,
}

/// Equal expressions compute the same value.
impl PartialEq for Expr {
    fn eq(&self, other: &Expr) -> bool {
        match (&self.op, &other.op) {
            (Op::Slot(a), Op::Slot(b)) => a == b,
            (Op::Constant(a), Op::Constant(b)) => self.ty == other.ty && identical(a, b),
            (Op::Cast { cast: a, .. }, Op::Cast { cast: b, .. }) => a == b && self.args == other.args,
            (a, b) => a == b && (self.ty, self.typmod) == (other.ty, other.typmod) && self.args == other.args,
        }
    }
}

impl Default for Expr {
    fn default() -> Expr {
        Expr::constant(Value::Null, Type::UNKNOWN)
    }
}

impl Expr {
    pub fn new(op: Op, args: Vec<Expr>, ty: Type) -> Expr {
        let collation = match Expr::common_collation(&args) {
            _ if !Collation::applies_to(ty) => Derivation::Default,
            Derivation::Default => Derivation::of_column(Collation::DEFAULT, ty),
            inherited => inherited,
        };
        Expr { op, pos: args.first().map_or(0, |first| first.pos), args, ty, typmod: -1, collation }
    }

    pub fn common_collation<'e>(exprs: impl IntoIterator<Item = &'e Expr>) -> Derivation {
        exprs.into_iter().map(|expr| expr.collation).fold(Derivation::Default, Derivation::merge)
    }

    pub fn with_collation(self, collation: Derivation) -> Expr {
        Expr { collation, ..self }
    }

    /// An expression whose values have the order that this one's have in the collation.
    pub fn sort_key(self, collation: Collation) -> Expr {
        let ty = self.ty;
        if collation.is_linguistic() && self.op != Op::SortKey(collation) {
            Expr::new(Op::SortKey(collation), vec![self], ty)
        } else {
            self
        }
    }

    /// The reverse of [`Expr::sort_key`].
    pub fn without_sort_key(&self) -> &Expr {
        if let Op::SortKey(_) = self.op { &self.args[0] } else { self }
    }

    pub fn constant(value: impl Into<Value>, ty: Type) -> Expr {
        Expr::new(Op::Constant(value.into()), vec![], ty)
    }

    pub fn slot(slot: Slot, ty: Type) -> Expr {
        Expr::new(Op::Slot(slot), vec![], ty)
    }

    pub fn boolean(op: Op, args: Vec<Expr>) -> Expr {
        Expr::new(op, args, Type::BOOL)
    }

    /// `AND` or `OR` of any number of terms.
    pub fn connect(op: Op, mut terms: Vec<Expr>) -> Expr {
        if terms.len() == 1 { terms.remove(0) } else { Expr::boolean(op, terms) }
    }

    pub fn null_test(self, negated: bool) -> Expr {
        Expr::boolean(Op::Is { test: IsTest::Null, negated }, vec![self])
    }

    pub fn negated_if(self, negated: bool) -> Expr {
        if negated { Expr::boolean(Op::Not, vec![self]) } else { self }
    }

    pub fn with_typmod(self, typmod: i32) -> Expr {
        Expr { typmod, ..self }
    }

    pub fn at(self, pos: u32) -> Expr {
        Expr { pos, ..self }
    }

    pub fn as_slot(&self) -> Option<Slot> {
        if let Op::Slot(slot) = self.op { Some(slot) } else { None }
    }

    pub fn subplan(&self) -> Option<usize> {
        if let Op::Subquery { id, .. } = self.op { Some(id) } else { None }
    }

    pub fn as_constant(&self) -> Option<&Value> {
        if let Op::Constant(value) = &self.op { Some(value) } else { None }
    }

    /// A comparison as written, and with its sides exchanged. Nothing for other expressions.
    pub fn comparisons(&self) -> impl Iterator<Item = (&Expr, Comparison, &Expr)> {
        let both = if let (Op::Compare(comparison), [left, right]) = (&self.op, &self.args[..]) {
            let mirrored = match comparison {
                Comparison::Lt => Comparison::Gt,
                Comparison::Le => Comparison::Ge,
                Comparison::Gt => Comparison::Lt,
                Comparison::Ge => Comparison::Le,
                symmetric => *symmetric,
            };
            Some([(left, *comparison, right), (right, mirrored, left)])
        } else {
            None
        };
        both.into_iter().flatten()
    }

    /// The sides of an equality, in both orders.
    pub fn equalities(&self) -> impl Iterator<Item = (&Expr, &Expr)> {
        self.comparisons().filter(|sides| sides.1 == Comparison::Eq).map(|(left, _, right)| (left, right))
    }

    /// The sides of `value = ANY (array)`.
    pub fn as_membership(&self) -> Option<(&Expr, &Expr)> {
        let Op::Quantified(callee, Quantifier::Any) = &self.op else { return None };
        (callee.function.comparison() == Some(Comparison::Eq)).then(|| (&self.args[0], &self.args[1]))
    }

    /// The terms of a simplified conjunction, or else the expression itself.
    pub fn terms(&self) -> &[Expr] {
        if self.op == Op::And { &self.args } else { std::slice::from_ref(self) }
    }

    /// The terms of a conjunction, without those that are always true.
    pub fn conjuncts(self) -> Vec<Expr> {
        match self.op {
            Op::And => self.args.into_iter().flat_map(Expr::conjuncts).collect(),
            Op::Constant(Value::Bool(true)) => vec![],
            _ => vec![self],
        }
    }

    /// The first part, outermost first, that passes the test.
    pub fn find(&self, test: &dyn Fn(&Expr) -> bool) -> Option<&Expr> {
        if test(self) { Some(self) } else { self.args.iter().find_map(|arg| arg.find(test)) }
    }

    pub fn visit(&self, visitor: &mut dyn FnMut(&Expr)) {
        visitor(self);
        self.args.iter().for_each(|arg| arg.visit(visitor));
    }

    /// Replaces the outermost parts for which there is a replacement.
    pub fn replace(&mut self, replacement: &mut dyn FnMut(&Expr) -> Option<Expr>) {
        match replacement(self) {
            Some(new) => *self = new,
            None => self.args.iter_mut().for_each(|arg| arg.replace(replacement)),
        }
    }

    /// Replaces slots by their definitions.
    pub fn substitute(&mut self, definitions: &[(Slot, Expr)]) {
        self.replace(&mut |part| {
            let slot = part.as_slot()?;
            definitions.iter().find(|definition| definition.0 == slot).map(|definition| definition.1.clone())
        });
    }

    pub fn size(&self) -> usize {
        1 + self.args.iter().map(Expr::size).sum::<usize>()
    }

    pub fn height(&self) -> usize {
        1 + self.args.iter().map(Expr::height).max().unwrap_or(0)
    }

    pub fn add_slots(&self, slots: &mut Slots) {
        self.visit(&mut |part| slots.extend(part.as_slot()));
    }

    /// True if the expression reads a slot that passes the test.
    pub fn reads(&self, test: &dyn Fn(Slot) -> bool) -> bool {
        self.find(&|part| part.as_slot().is_some_and(test)).is_some()
    }

    pub fn reads_any(&self, slots: &Slots) -> bool {
        self.reads(&|slot| slots.contains(&slot))
    }

    pub fn has_parameter(&self) -> bool {
        self.find(&|part| matches!(part.op, Op::Parameter(_))).is_some()
    }

    /// True if a subquery runs again for each row, because it reads one of these slots.
    pub fn is_correlated(&self, test: &dyn Fn(Slot) -> bool) -> bool {
        self.find(&|part| part.subplan().is_some() && part.reads(test)).is_some()
    }

    pub fn has_subquery(&self) -> bool {
        self.find(&|part| matches!(part.op, Op::Subquery { .. })).is_some()
    }

    /// True for the call of a set-returning function.
    pub fn returns_set(&self) -> bool {
        match &self.op {
            Op::Call(callee) => matches!(callee.function.body, Body::Set(_)),
            Op::Stored(call) => call.function.returns_set,
            op => matches!(op, Op::Transition(_)),
        }
    }

    pub fn calls_stored_code(&self) -> bool {
        self.find(&|part| matches!(part.op, Op::Stored(_))).is_some()
    }

    /// True for a call of `hashtext` or `hashtextextended`.
    pub fn is_text_hash(&self) -> bool {
        matches!(&self.op, Op::Call(callee) if callee.function.signature.name.starts_with("hashtext"))
    }

    pub fn is_random_uuid(&self) -> bool {
        matches!(&self.op, Op::Call(callee) if callee.function.signature.name == "gen_random_uuid")
    }

    pub fn volatility(&self) -> Volatility {
        self.args.iter().map(Expr::volatility).fold(self.op.volatility(), Ord::max)
    }

    /// True if two evaluations for the same row can differ. Even a volatile subquery runs once if it has no arguments.
    pub fn varies(&self) -> bool {
        self.find(&|part| {
            part.op.volatility() == Volatility::Volatile && (part.subplan().is_none() || !part.args.is_empty())
        })
        .is_some()
    }

    pub fn is_volatile(&self) -> bool {
        self.volatility() == Volatility::Volatile
    }
}

impl Op {
    pub fn volatility(&self) -> Volatility {
        match self {
            Op::Call(callee)
            | Op::Variadic(callee)
            | Op::Distinct(callee)
            | Op::NullIf(callee)
            | Op::Quantified(callee, _) => callee.function.volatility,
            Op::Routine(routine) => routine.volatility,
            Op::Stored(call) => call.function.effective_volatility(),
            Op::Cast { cast, .. } | Op::SourceBound { cast, .. } => cast.volatility(),
            Op::Subquery { volatile: true, .. } => Volatility::Volatile,
            Op::Subquery { .. } | Op::JsonRecord(_) | Op::Transition(_) => Volatility::Stable,
            _ => Volatility::Immutable,
        }
    }
}

impl Callee {
    /// The `OUT` columns. A polymorphic one has the element type of the first argument.
    pub fn fields(&self) -> Fields {
        let element = self.types.first().and_then(|array| array.element());
        let columns = self.function.signature.columns.iter();
        columns.map(|&(name, ty)| (name.to_owned(), element.filter(|_| ty == Type::ANYELEMENT).unwrap_or(ty))).collect()
    }
}
