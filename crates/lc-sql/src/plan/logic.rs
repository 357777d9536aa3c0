//! Reasoning about expressions: constant folding, implication, and the effect of NULL.

use std::mem;

use lc_sql_syntax::ast::{IsTest, Quantifier};
use lc_sql_types::{Comparison, Environment, Result, Type, Value, Volatility};

use crate::context::Context;
use crate::expr::{Evaluator, Expr, Op};

/// A folded constant may be this much larger than its arguments. A plan's memory is not counted while it is cached.
const GROWTH_BYTES_MAX: usize = 256;

/// Folds constants, drops casts that change nothing, and normalizes Boolean forms.
///
/// Fails with the error of a constant part that is evaluated unconditionally. The expression stays valid.
pub(crate) fn simplify(cx: &mut Context, expr: &mut Expr) -> Result<()> {
    let dominant = matches!(expr.op, Op::And | Op::Or).then(|| Value::Bool(expr.op == Op::Or));
    for index in 0..expr.args.len() {
        let outcome = simplify(cx, &mut expr.args[index]);
        if index == 0 || !matches!(expr.op, Op::Case | Op::Coalesce) {
            outcome?;
        }
        if dominant.is_some() && expr.args[index].as_constant() == dominant.as_ref() {
            *expr = expr.args.swap_remove(index);
            return Ok(());
        }
    }
    normalize(expr);
    let is_leaf = expr.args.is_empty() && !matches!(expr.op, Op::And | Op::Or | Op::Array);
    // The rows of `RowMember` mix types, so `EXPLAIN` could not print them as constants.
    // An index scan needs the value inside a sort key. Stored code runs only when a statement does.
    if is_leaf
        || expr.ty == Type::ANYARRAY
        || matches!(expr.op, Op::SortKey(_) | Op::Stored(_) | Op::Conform { .. })
        || expr.returns_set()
        // A cached plan can outlast the upgrade that changes these results.
        || expr.is_text_hash() && cx.has_md5_hashes()?
    {
        return Ok(());
    }
    if is_strict(expr) && expr.args.iter().any(|arg| arg.as_constant().is_some_and(Value::is_null)) {
        (expr.op, expr.args) = (Op::Constant(Value::Null), vec![]);
    } else if expr.op.volatility() == Volatility::Immutable
        && let Some(bytes) =
            expr.args.iter().map(|arg| arg.as_constant().map(Value::memory_bytes)).sum::<Option<usize>>()
    {
        let value = cx.evaluate(expr, &[])?;
        if value.memory_bytes() <= bytes + GROWTH_BYTES_MAX {
            (expr.op, expr.args) = (Op::Constant(value), vec![]);
        }
    }
    Ok(())
}

fn normalize(expr: &mut Expr) {
    match (&expr.op, &mut expr.args[..]) {
        // The type of a call stays as it is, because the function is told its result type.
        (Op::Cast { cast, .. }, [arg]) if cast.is_noop() && arg.as_constant().is_none() => *expr = mem::take(arg),
        (Op::Compare(Comparison::Eq), [arg, Expr { op: Op::Constant(Value::Bool(wanted)), .. }]) => {
            *expr = mem::take(arg).negated_if(!*wanted)
        }
        (Op::Not, [Expr { op: Op::Not, args, .. }]) => *expr = args.remove(0),
        (Op::And | Op::Or, _) => {
            let terms = mem::take(&mut expr.args)
                .into_iter()
                .flat_map(|arg| if arg.op == expr.op { arg.args } else { vec![arg] });
            let terms = terms.filter(|term| !matches!(term.op, Op::Constant(Value::Bool(_)))).collect();
            *expr = Expr::connect(expr.op.clone(), terms);
            factor_out(expr);
        }
        _ => {}
    }
}

/// Turns `(a AND b) OR (a AND c)` into `a AND (b OR c)`, so that an index or a hash join can use `a`.
fn factor_out(expr: &mut Expr) {
    let (Op::Or, [first, others @ ..]) = (&expr.op, &expr.args[..]) else { return };
    let is_common = |term: &&Expr| others.iter().all(|other| other.terms().contains(term)) && !term.is_volatile();
    let mut common = Vec::from_iter(first.terms().iter().filter(is_common).cloned());
    if common.is_empty() {
        return;
    }
    let rest =
        |alternative: &Expr| Vec::from_iter(alternative.terms().iter().filter(|term| !common.contains(term)).cloned());
    let rests = Vec::from_iter(expr.args.iter().map(rest));
    if !rests.iter().any(Vec::is_empty) {
        common.push(Expr::connect(Op::Or, rests.into_iter().map(|terms| Expr::connect(Op::And, terms)).collect()));
    }
    *expr = Expr::connect(Op::And, common);
}

/// The strongest condition that follows from `condition` and consists of its parts that pass the test.
pub(super) fn weakened(condition: &Expr, test: &dyn Fn(&Expr) -> bool) -> Option<Expr> {
    let parts = condition.args.iter().map(|part| weakened(part, test));
    match condition.op {
        _ if test(condition) => Some(condition.clone()),
        Op::Or => Some(Expr::connect(Op::Or, parts.collect::<Option<_>>()?)),
        Op::And => Some(Vec::from_iter(parts.flatten()))
            .filter(|terms| !terms.is_empty())
            .map(|terms| Expr::connect(Op::And, terms)),
        _ => None,
    }
}

/// True if any NULL argument makes the result NULL.
fn is_strict(expr: &Expr) -> bool {
    match &expr.op {
        Op::Call(callee) => callee.function.strict,
        Op::Routine(routine) => routine.strict,
        op => {
            matches!(op, Op::Compare(_) | Op::SortKey(_) | Op::Cast { .. } | Op::Typmod { .. } | Op::Not | Op::Field(_))
        }
    }
}

fn yields_null(expr: &Expr, is_null: &dyn Fn(&Expr) -> bool) -> bool {
    is_null(expr) || is_strict(expr) && expr.args.iter().any(|arg| yields_null(arg, is_null))
}

/// True if the condition cannot hold when the parts that pass the test are NULL.
pub(super) fn rejects_null(condition: &Expr, is_null: &dyn Fn(&Expr) -> bool) -> bool {
    match &condition.op {
        Op::And => condition.args.iter().any(|term| rejects_null(term, is_null)),
        Op::Or => condition.args.iter().all(|term| rejects_null(term, is_null)),
        Op::Is { test, negated } => {
            *negated == matches!(test, IsTest::Null | IsTest::Unknown) && yields_null(&condition.args[0], is_null)
        }
        Op::Quantified(callee, Quantifier::Any) => callee.function.strict && yields_null(&condition.args[0], is_null),
        _ => yields_null(condition, is_null),
    }
}

/// True if `claim` is certain to hold where all `known` conditions do.
pub(super) fn implies(known: &[Expr], claim: &Expr) -> bool {
    known.contains(claim)
        || match claim.op {
            Op::And => claim.args.iter().all(|term| implies(known, term)),
            Op::Or => claim.args.iter().any(|term| implies(known, term)),
            Op::Is { test: IsTest::Null, negated: true }
                if !claim.args[0].ty.is_pseudo() && !claim.args[0].ty.is_row() =>
            {
                known.iter().any(|fact| rejects_null(fact, &|part| *part == claim.args[0]))
            }
            _ => known.iter().flat_map(Expr::comparisons).any(|(subject, comparison, limit)| {
                limit.as_constant().is_some_and(|limit| follows(subject, comparison, limit, claim))
            }),
        }
}

/// True if `claim` follows from the comparison of `subject` with a constant.
fn follows(subject: &Expr, known: Comparison, limit: &Value, claim: &Expr) -> bool {
    if let Some((member, Expr { op: Op::Constant(Value::Array(list)), .. })) = claim.as_membership() {
        return member == subject && known == Comparison::Eq && list.items.contains(limit);
    }
    claim.comparisons().filter(|sides| sides.0 == subject).any(|(_, claimed, other)| {
        let Some(order) = other.as_constant().and_then(Value::non_null).map(|other| limit.cmp(other)) else {
            return false;
        };
        match (known, claimed) {
            (Comparison::Gt, Comparison::Gt) => order.is_ge(),
            (Comparison::Lt, Comparison::Lt) => order.is_le(),
            (Comparison::Eq, _)
            | (Comparison::Gt | Comparison::Ge, Comparison::Gt | Comparison::Ge)
            | (Comparison::Lt | Comparison::Le, Comparison::Lt | Comparison::Le) => claimed.holds(order),
            _ => false,
        }
    })
}
