//! Adjacent inner and left joins, flattened into leaves and the conditions between them.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use lc_sql_types::{Comparison, Type};

use super::logic::{rejects_null, weakened};
use super::node::{Node, Step};
use super::regions::is_known_early;
use super::selectivity::Estimator;
use crate::expr::{Expr, Op, Slot, Slots};

/// No conditions are derived once a join has this many conditions.
const CONDITIONS_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Leaf {
    /// The unplanned tree, with the conditions that read no other leaf.
    pub bound: Option<Node>,
    /// Its plan, and its plans with join conditions pushed into it.
    pub plain: Node,
    pub probed: BTreeMap<Vec<usize>, Node>,
    pub defined: Slots,
    /// The leaves that must come earlier.
    pub after: BTreeSet<usize>,
    /// The conditions that may become testable when this leaf is added.
    pub conditions: Vec<usize>,
    /// Its conditions with correlated subqueries. They are tested where the join has the fewest rows.
    pub costly: Vec<Expr>,
    /// The right side of a left join.
    pub optional: bool,
    pub lateral: bool,
    pub volatile: bool,
    /// The cost of reading all regions, if `plain` does.
    pub distance: f64,
}

pub(super) struct Condition {
    pub expr: Expr,
    pub leaves: BTreeSet<usize>,
    /// The optional leaf in whose `ON` the condition is.
    pub on: Option<usize>,
    /// What follows from it for single leaves. Their estimates already include that.
    pub derived: Vec<Expr>,
    /// Equalities of columns that are all equal to each other have the same number.
    pub class: Option<usize>,
}

#[derive(Default)]
pub(super) struct Graph {
    pub leaves: Vec<Leaf>,
    pub conditions: Vec<Condition>,
    pub owners: BTreeMap<Slot, usize>,
}

/// An outer join need not keep the rows that a later condition rejects for their NULLs.
pub(super) fn reduce_outer_join<'e>(node: &mut Node, conditions: impl Iterator<Item = &'e Expr> + Clone) {
    let Step::Join(join) = &mut node.step else { return };
    for (keeps, other) in join.keeps.iter_mut().zip(node.inputs.iter().rev()).filter(|(keeps, _)| **keeps) {
        let nullable = other.defined();
        let is_null = |part: &Expr| part.as_slot().is_some_and(|slot| nullable.contains(&slot));
        *keeps = !conditions.clone().any(|condition| rejects_null(condition, &is_null));
    }
}

impl Graph {
    pub fn add_conditions(&mut self, exprs: Vec<Expr>, on: Option<usize>) {
        self.conditions.extend(exprs.into_iter().flat_map(Expr::conjuncts).map(|expr| Condition {
            expr,
            leaves: BTreeSet::new(),
            on,
            derived: vec![],
            class: None,
        }));
    }

    fn add_leaf(&mut self, node: Node, optional: bool) {
        let defined = node.defined();
        self.owners.extend(defined.iter().map(|slot| (*slot, self.leaves.len())));
        self.leaves.push(Leaf { plain: node, defined, optional, ..Leaf::default() });
    }

    pub fn flatten(&mut self, mut node: Node) {
        if !matches!(node.step, Step::Join(_)) || node.filter.iter().any(Expr::is_volatile) {
            return self.add_leaf(node, false);
        }
        self.add_conditions(mem::take(&mut node.filter), None);
        reduce_outer_join(&mut node, self.conditions.iter().filter(|it| it.on.is_none()).map(|it| &it.expr));
        let (keeps, on) = match &mut node.step {
            Step::Join(join) if join.keeps != [true; 2] => (join.keeps, mem::take(&mut join.condition)),
            _ => return self.add_leaf(node, false),
        };
        if keeps == [false; 2] {
            self.add_conditions(on, None);
            node.inputs.into_iter().for_each(|input| self.flatten(input));
        } else {
            self.flatten(node.inputs.remove(usize::from(keeps[1])));
            self.add_conditions(on, Some(self.leaves.len()));
            self.add_leaf(node.inputs.remove(0), true);
        }
    }

    pub fn leaves_of(&self, expr: &Expr) -> BTreeSet<usize> {
        let mut leaves = BTreeSet::new();
        expr.visit(&mut |part| leaves.extend(part.as_slot().and_then(|slot| self.owners.get(&slot))));
        leaves
    }

    /// From `a.region = b.region` and a condition on `a.region`, derives the same condition on `b.region`.
    pub fn derive_regions(&mut self, region: Type) {
        let mut next = 0;
        while let Some(source) = self.conditions.get(next).filter(|_| self.conditions.len() < CONDITIONS_MAX) {
            let derive = |on: Option<usize>, (a, b): (&Expr, &Expr)| {
                let slot = a.as_slot().filter(|_| a.ty == region)?;
                let (from, to) = (*self.owners.get(&slot)?, *self.owners.get(&b.as_slot()?)?);
                // The `ON` of a left join restricts only its right side.
                let applies = from != to && source.on.is_none_or(|on| on == from) && on.is_none_or(|on| on == to);
                (applies && source.expr.reads(&|it| it == slot) && is_known_early(&source.expr, Some(slot))).then(
                    || {
                        let mut expr = source.expr.clone();
                        expr.substitute(&[(slot, b.clone())]);
                        (expr, on)
                    },
                )
            };
            let all =
                self.conditions.iter().flat_map(|it| it.expr.equalities().filter_map(|sides| derive(it.on, sides)));
            for (expr, on) in all.collect::<Vec<_>>() {
                if !self.conditions.iter().any(|known| known.on == on && known.expr == expr) {
                    self.add_conditions(vec![expr], on);
                }
            }
            next += 1;
        }
    }

    /// From `(a.x = 1 AND b.y = 2) OR (a.x = 3 AND b.y = 4)`, derives `a.x = 1 OR a.x = 3`, and the same for `b`.
    pub fn derive_alternatives(&mut self) {
        for at in 0..self.conditions.len() {
            let Condition { expr, on, .. } = &self.conditions[at];
            let leaves = if expr.op == Op::Or && !expr.is_volatile() { self.leaves_of(expr) } else { continue };
            let restricted =
                leaves.iter().filter(|leaf| leaves.len() > 1 && *on == self.leaves[**leaf].optional.then_some(**leaf));
            let of_leaf =
                |leaf: &usize| weakened(expr, &|part| !part.has_subquery() && self.leaves_of(part) == [*leaf].into());
            let derived = Vec::from_iter(restricted.filter_map(of_leaf));
            self.add_conditions(derived.clone(), *on);
            self.conditions[at].derived = derived;
        }
    }

    /// From `a.x = b.x` and `b.x = c.x`, derives `a.x = c.x`, so that any two of the leaves can be joined first.
    pub fn derive_equalities(&mut self) {
        let leaf_of = |side: &Expr| self.owners.get(&side.as_slot()?).copied().filter(|it| !self.leaves[*it].optional);
        let mut pairs = Vec::new();
        for (at, condition) in self.conditions.iter().enumerate().take(CONDITIONS_MAX).filter(|it| it.1.on.is_none()) {
            let Some((a, b)) = condition.expr.equalities().next() else { continue };
            let leaves = leaf_of(a).zip(leaf_of(b)).filter(|(left, right)| left != right);
            pairs.extend(leaves.map(|(left, right)| (at, [(left, a.clone()), (right, b.clone())])));
        }
        while let Some((class, first)) = pairs.pop() {
            let (mut members, mut given) = (Vec::from(first), vec![class]);
            while let Some(next) = pairs.iter().position(|(_, sides)| sides.iter().any(|it| members.contains(it))) {
                let (at, sides) = pairs.remove(next);
                members.extend(sides.into_iter().find(|it| !members.contains(it)));
                given.push(at);
            }
            // Two columns of one leaf must both be compared, so their conditions are not interchangeable.
            if BTreeSet::from_iter(members.iter().map(|it| it.0)).len() < members.len() {
                continue;
            }
            let all = members.iter().enumerate().flat_map(|(at, a)| members[..at].iter().map(move |b| (&a.1, &b.1)));
            for (a, b) in all {
                let is_given = given.iter().any(|at| self.conditions[*at].expr.equalities().any(|it| it == (a, b)));
                if !is_given && self.conditions.len() < CONDITIONS_MAX {
                    given.push(self.conditions.len());
                    self.add_conditions(
                        vec![Expr::boolean(Op::Compare(Comparison::Eq), vec![a.clone(), b.clone()])],
                        None,
                    );
                }
            }
            given.into_iter().for_each(|at| self.conditions[at].class = Some(class));
        }
    }

    /// The share of pairs for which joining conditions hold.
    pub fn selectivity(&self, conditions: &[usize], estimator: &Estimator) -> f64 {
        let share_of = |it: &Condition| estimator.selectivity([&it.expr]) / estimator.selectivity(&it.derived);
        let mut all = Vec::from_iter(conditions.iter().map(|at| &self.conditions[*at]).map(|it| (share_of(it), it)));
        // Of a class, the weakest equality counts: the earlier joins have left only the values of its smallest column.
        all.sort_by(|a, b| b.0.total_cmp(&a.0));
        let (mut shares, mut classes) = (BTreeMap::new(), BTreeSet::new());
        for (share, condition) in all.into_iter().filter(|(_, it)| it.class.is_none_or(|class| classes.insert(class))) {
            // Conditions between the same leaves are mostly the columns of one key, and so far from independent.
            let least = shares.entry(&condition.leaves).or_insert(1.0);
            *least = share.min(*least);
        }
        shares.values().product()
    }

    /// Attaches the conditions to their leaves. Returns the volatile ones, which are tested on the complete rows.
    pub fn distribute(&mut self) -> Vec<Expr> {
        let mut last = Vec::new();
        for Condition { expr, on, derived, class, .. } in mem::take(&mut self.conditions) {
            let mut leaves = self.leaves_of(&expr);
            leaves.extend(on);
            let only = &mut self.leaves[leaves.first().copied().unwrap_or(0)];
            if expr.varies() && on.is_none() {
                last.push(expr);
            } else if leaves.len() <= 1 && only.optional == on.is_some() && !expr.varies() {
                let is_costly = !only.optional && expr.is_correlated(&|slot| only.defined.contains(&slot));
                if is_costly { &mut only.costly } else { &mut only.plain.filter }.push(expr);
            } else {
                for &leaf in leaves.iter().filter(|leaf| on.is_none_or(|on| on == **leaf)) {
                    self.leaves[leaf].conditions.push(self.conditions.len());
                    self.leaves[leaf].after.extend(leaves.iter().filter(|other| on.is_some() && **other != leaf));
                }
                self.conditions.push(Condition { expr, leaves, on, derived, class });
            }
        }
        last
    }

    pub fn exprs(&self, conditions: &[usize]) -> impl Iterator<Item = &Expr> {
        conditions.iter().map(|index| &self.conditions[*index].expr)
    }
}
