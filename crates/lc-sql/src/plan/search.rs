//! Finds the conditions that an index can serve.

use std::ops::{Bound, RangeInclusive};

use lc_sql_syntax::ast::IsTest;
use lc_sql_types::{Collation, Comparison, Terms, Type, Value, like_prefix, regex_prefix};

use super::node::{PatternKind, Probe, Scan};
use super::regions::generated_region;
use crate::expr::{Expr, Op, Slot};
use crate::table::Rules;

impl PatternKind {
    /// The text with which all matches start.
    pub fn prefix(self, pattern: &str) -> String {
        match self {
            PatternKind::Like => like_prefix(pattern),
            PatternKind::Regex => regex_prefix(pattern),
        }
    }
}

/// The conditions on the rows of one scan.
pub(super) struct Search {
    /// The given ones, then those that follow from them.
    pub conditions: Vec<Expr>,
    own: RangeInclusive<Slot>,
}

impl Expr {
    /// The subject and the pattern of `LIKE` or `~`.
    pub(super) fn as_pattern(&self) -> Option<(PatternKind, &Expr, &Expr)> {
        let (Op::Call(callee), [subject, pattern]) = (&self.op, &self.args[..]) else { return None };
        match (callee.function.signature.name, callee.types[0]) {
            ("~~", Type::TEXT | Type::NAME) => Some((PatternKind::Like, subject, pattern)),
            ("~", Type::TEXT | Type::NAME) => Some((PatternKind::Regex, subject, pattern)),
            _ => None,
        }
    }
}

impl Search {
    pub fn new(conditions: Vec<Expr>, own: RangeInclusive<Slot>) -> Search {
        let mut search = Search { conditions, own };
        let derived = Vec::from_iter(search.conditions.iter().flat_map(|condition| search.without_cast(condition)));
        search.conditions.extend(derived);
        search
    }

    /// Bounds for a value that a comparison converts to another type. They may admit a few more rows.
    fn without_cast(&self, condition: &Expr) -> Vec<Expr> {
        let bounds = condition.comparisons().find_map(|(converted, comparison, limit)| {
            let Op::Cast { cast, .. } = converted.op else { return None };
            (cast.has_source_bounds()
                && self.is_fixed(limit)
                && !self.is_fixed(converted)
                && !converted.is_volatile()
                && !limit.is_volatile())
            .then(|| {
                let sides =
                    [(Comparison::Ge, Comparison::Gt, false), (Comparison::Le, Comparison::Lt, true)].into_iter();
                sides.filter(move |(weak, strict, _)| [*weak, *strict, Comparison::Eq].contains(&comparison)).map(
                    move |(weak, _, is_upper)| {
                        let bound = Expr::new(Op::SourceBound { cast, is_upper }, vec![limit.clone()], cast.from);
                        Expr::boolean(Op::Compare(weak), vec![converted.args[0].clone(), bound])
                    },
                )
            })
        });
        bounds.into_iter().flatten().collect()
    }

    /// The conditions, with each restriction only once.
    pub fn independent(&self) -> impl Iterator<Item = &Expr> {
        self.conditions.iter().filter(|condition| self.without_cast(condition).is_empty())
    }

    pub fn not_null(&self, key: &Expr) -> Option<usize> {
        let test = key.clone().null_test(true);
        self.conditions.iter().position(|condition| *condition == test && !key.ty.is_row() && !key.ty.is_pseudo())
    }

    /// True if the value is known before the scan starts.
    pub fn is_fixed(&self, expr: &Expr) -> bool {
        !expr.reads(&|slot| self.own.contains(&slot)) && !expr.varies()
    }

    /// The first condition from which `read` gets something, by its position.
    fn find<T>(&self, read: impl Fn(&Expr) -> Option<T>) -> Option<(usize, T)> {
        self.conditions.iter().enumerate().find_map(|(index, condition)| Some((index, read(condition)?)))
    }

    pub fn compared(&self, key: &Expr, wanted: Comparison) -> Option<(usize, Expr)> {
        self.find(|condition| {
            let found = condition
                .comparisons()
                .find(|(left, comparison, right)| *comparison == wanted && *left == key && self.is_fixed(right));
            found.map(|(_, _, value)| value.clone())
        })
    }

    pub fn single(&self, key: &Expr) -> Option<(usize, Probe)> {
        self.compared(key, Comparison::Eq).map(|(index, value)| (index, Probe::One(value))).or_else(|| {
            self.find(|condition| match (&condition.op, &condition.args[..]) {
                _ if condition == key && !key.is_volatile() => Some(Probe::One(Expr::constant(true, Type::BOOL))),
                (Op::Not, [operand]) if operand == key => Some(Probe::One(Expr::constant(false, Type::BOOL))),
                (Op::Is { test: IsTest::Null, negated: false }, [operand]) if operand == key && !key.ty.is_row() => {
                    Some(Probe::Null)
                }
                _ => None,
            })
        })
    }

    pub fn probe(&self, key: &Expr) -> Option<(usize, Probe)> {
        let list = |condition: &Expr| {
            let (_, array) =
                condition.as_membership().filter(|(member, array)| *member == key && self.is_fixed(array))?;
            Some(Probe::Any(array.clone()))
        };
        self.single(key).or_else(|| self.find(list))
    }

    pub fn bound(&self, key: &Expr, strict: Comparison, weak: Comparison, used: &mut Vec<usize>) -> Bound<Expr> {
        let excluded = self.compared(key, strict).map(|(index, value)| (index, Bound::Excluded(value)));
        let found = excluded.or_else(|| self.compared(key, weak).map(|(index, value)| (index, Bound::Included(value))));
        used.extend(found.as_ref().map(|(index, _)| index));
        found.map_or(Bound::Unbounded, |(_, bound)| bound.map(|value| value.without_sort_key().clone()))
    }

    /// The conditions on a key that its terms serve, each with its operator and its other operand.
    pub fn served_by<'s>(
        &'s self,
        key: &'s Expr,
        terms: Terms,
    ) -> impl Iterator<Item = (&'s Expr, &'static str, &'s Expr)> {
        self.conditions.iter().filter_map(move |condition| {
            let (symbol, collation, [left, right]) = (match &condition.op {
                Op::Call(callee) => (callee.function.signature.name, callee.collation, &condition.args[..]),
                Op::Compare(Comparison::Eq) => ("=", Collation::DEFAULT, &condition.args[..]),
                _ => return None,
            }) else {
                return None;
            };
            let operand = if left == key { right } else { (right == key).then_some(left)? };
            let operator = terms.serves(symbol, left == key, operand.ty, collation.letters())?;
            self.is_fixed(operand).then_some((condition, operator, operand))
        })
    }

    /// The conditions that select partitions.
    pub fn regions(&self, scan: &Scan, rules: &Rules) -> Vec<Expr> {
        let Some(region) = scan.region() else { return vec![] };
        let column = |position: usize| Expr::slot(scan.first + position, scan.table.columns[position].ty);
        let fixed = |position| self.compared(&column(position), Comparison::Eq).map(|(_, value)| value);
        let generated = generated_region(&scan.table, rules, fixed)
            .filter(|value| !value.has_subquery())
            .map(|value| Expr::boolean(Op::Compare(Comparison::Eq), vec![column(region - scan.first), value]));
        let selects = |condition: &&Expr| {
            condition.reads(&|slot| slot == region)
                && !condition.reads(&|slot| slot != region && self.own.contains(&slot))
                && condition.find(&|part| part.subplan().is_some() && !part.args.is_empty()).is_none()
                && !condition.is_volatile()
        };
        self.conditions.iter().filter(selects).cloned().chain(generated).collect()
    }

    pub fn pattern(&self, key: &Expr) -> Option<(usize, (PatternKind, Expr))> {
        self.find(|condition| {
            let (kind, subject, pattern) = condition.as_pattern()?;
            let is_open = matches!(&pattern.op, Op::Constant(Value::Text(text)) if kind.prefix(text).is_empty());
            (subject == key && self.is_fixed(pattern) && !is_open).then(|| (kind, pattern.clone()))
        })
    }
}
