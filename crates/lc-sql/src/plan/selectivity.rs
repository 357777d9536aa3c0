//! The share of rows for which conditions hold. It comes from statistics where there are any, and otherwise from guesses.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_sql_syntax::ast::IsTest;
use lc_sql_types::{Comparison, Type, TypeKind, Value};

use super::estimate::FEW;
use crate::expr::{Expr, Op, Slot};
use crate::statistics::Distribution;

/// The guesses for a range with one bound, and with two.
const OPEN_RANGE: f64 = 0.25;
const CLOSED_RANGE: f64 = 0.01;
/// A sample cannot show that no row matches.
const SHARE_MIN: f64 = 1e-5;

/// How the values of a slot are distributed.
#[derive(Clone)]
pub(super) struct Spread {
    pub distinct: f64,
    pub unique: bool,
    pub values: Option<Arc<Distribution>>,
}

#[derive(Default)]
pub(super) struct Estimator {
    pub spreads: BTreeMap<Slot, Spread>,
    /// Likely values of expressions such as `$1` and `now()`. No result may depend on them.
    pub values: Vec<(Expr, Value)>,
}

/// The limit of a comparison, and whether it is excluded.
type Limit<'e> = Option<(&'e Expr, bool)>;

impl Estimator {
    fn known(&self, expr: &Expr) -> Option<&Spread> {
        self.spreads.get(&expr.without_sort_key().as_slot()?)
    }

    pub fn distribution(&self, expr: &Expr) -> Option<&Distribution> {
        self.known(expr)?.values.as_deref()
    }

    pub fn value<'e>(&'e self, expr: &'e Expr) -> Option<&'e Value> {
        let expr = expr.without_sort_key();
        expr.as_constant().or_else(|| self.values.iter().find(|(known, _)| known == expr).map(|(_, value)| value))
    }

    pub fn spread(&self, expr: &Expr) -> Spread {
        let distinct = if expr.ty == Type::BOOL || expr.ty.kind() == TypeKind::Enum { 4.0 } else { 20.0 };
        self.known(expr).cloned().unwrap_or(Spread { distinct, unique: false, values: None })
    }

    /// Gives new slots the distributions of the slots that they repeat.
    pub fn inherit(&mut self, definitions: &[(Slot, Expr)]) {
        for (slot, value) in definitions {
            self.spreads.extend(self.known(value).cloned().map(|spread| (*slot, spread)));
        }
    }

    /// The most combinations that these keys can have.
    pub fn groups<'e>(&self, keys: impl IntoIterator<Item = &'e Expr>) -> f64 {
        keys.into_iter().map(|key| self.spread(key).distinct).product()
    }

    pub fn array_length(&self, array: &Expr) -> f64 {
        match (self.value(array), &array.op) {
            (Some(Value::Array(array)), _) => array.items.len() as f64,
            (_, Op::Array) => array.args.len() as f64,
            _ => FEW,
        }
    }

    /// The share of rows for which all conditions hold. The bounds of one column form a range; all else is independent.
    pub fn selectivity<'e>(&self, conditions: impl IntoIterator<Item = &'e Expr>) -> f64 {
        let (mut share, mut ranges) = (1.0, Vec::<(&Expr, [Limit; 2])>::new());
        for condition in conditions {
            let is_bound = |(subject, comparison, _): &(&Expr, _, _)| {
                !matches!(comparison, Comparison::Eq | Comparison::Ne) && self.known(subject).is_some()
            };
            let Some((subject, comparison, limit)) = condition.comparisons().find(is_bound) else {
                share *= self.share(condition);
                continue;
            };
            let at = ranges.iter().position(|range| range.0 == subject).unwrap_or(ranges.len());
            ranges.resize(ranges.len().max(at + 1), (subject, [None; 2]));
            let is_upper = matches!(comparison, Comparison::Lt | Comparison::Le);
            ranges[at].1[usize::from(is_upper)] = Some((limit, matches!(comparison, Comparison::Lt | Comparison::Gt)));
        }
        ranges.into_iter().fold(share, |share, (subject, limits)| share * self.range_share(subject, limits))
    }

    fn range_share(&self, subject: &Expr, [low, high]: [Limit; 2]) -> f64 {
        let measured = self.distribution(subject).and_then(|values| {
            let below = |limit: &Expr, or_equal| Some(values.share_below(self.value(limit)?.non_null()?, or_equal));
            let start = low.map_or(Some(0.0), |(limit, is_excluded)| below(limit, is_excluded))?;
            let end = high.map_or(Some(1.0 - values.nulls), |(limit, is_excluded)| below(limit, !is_excluded))?;
            Some((end - start).max(1.0 / values.distinct.max(1.0 / CLOSED_RANGE)))
        });
        measured.unwrap_or(if low.and(high).is_some() { CLOSED_RANGE } else { OPEN_RANGE })
    }

    fn equality_share(&self, left: &Expr, right: &Expr) -> f64 {
        for (subject, other) in [(left, right), (right, left)] {
            if let Some(values) = self.distribution(subject).filter(|_| self.known(other).is_none()) {
                return self
                    .value(other)
                    .map_or((1.0 - values.nulls) / values.distinct, |value| values.share_equal(value));
            }
        }
        let (a, b) = (self.spread(left), self.spread(right));
        let present = |spread: &Spread| spread.values.as_ref().map_or(1.0, |values| 1.0 - values.nulls);
        present(&a) * present(&b)
            / if (a.unique, a.distinct) > (b.unique, b.distinct) { a.distinct } else { b.distinct }
    }

    fn share(&self, condition: &Expr) -> f64 {
        self.measured_share(condition).map(|share| share.clamp(SHARE_MIN, 1.0)).unwrap_or_else(|| {
            if let Some((member, array)) = condition.as_membership() {
                return (self.array_length(array) / self.spread(member).distinct).min(0.5);
            }
            match (&condition.op, &condition.args[..]) {
                (Op::Compare(Comparison::Eq), [left, right]) => self.equality_share(left, right).max(1e-9),
                (Op::Compare(Comparison::Ne) | Op::Is { test: IsTest::Null, negated: true }, _) => 0.9,
                (Op::Call(callee), _) if callee.function.signature.name.starts_with('!') => 0.9,
                (Op::Is { test: IsTest::Null, .. } | Op::Call(_), _) => 0.1,
                (Op::Not, [term]) => (1.0 - self.selectivity([term])).max(SHARE_MIN),
                (Op::Compare(_), _) => OPEN_RANGE,
                (Op::And, terms) => self.selectivity(terms),
                (Op::Or, terms) => 1.0 - terms.iter().map(|term| 1.0 - self.selectivity([term])).product::<f64>(),
                _ => 0.5,
            }
        })
    }

    /// For the tests of one column other than `=` and ranges.
    fn measured_share(&self, condition: &Expr) -> Option<f64> {
        let values = self.distribution(condition.args.first().unwrap_or(condition))?;
        let (present, of_truth) = (1.0 - values.nulls, |truth| values.share_equal(&Value::Bool(truth)));
        if let Some((_, array)) = condition.as_membership() {
            return Some(self.value(array)?.as_array().ok()?.items.iter().map(|item| values.share_equal(item)).sum());
        } else if let Some((kind, _, pattern)) = condition.as_pattern() {
            let prefix = Some(kind.prefix(self.value(pattern)?.as_str().ok()?)).filter(|prefix| !prefix.is_empty())?;
            let below = |limit: String| values.share_below(&limit.into(), false);
            return Some((below(format!("{prefix}{}", char::MAX)) - below(prefix)).max(CLOSED_RANGE / FEW));
        }
        Some(match (&condition.op, &condition.args[..]) {
            (Op::Slot(_), _) => of_truth(true),
            (Op::Not, _) => of_truth(false),
            (Op::Compare(Comparison::Ne), [_, other]) => present - values.share_equal(self.value(other)?),
            (Op::Is { test, negated }, _) => {
                let share = if let IsTest::True | IsTest::False = test {
                    of_truth(*test == IsTest::True)
                } else {
                    values.nulls
                };
                if *negated { 1.0 - share } else { share }
            }
            _ => return None,
        })
    }
}
