//! The order and the methods of joins.
//!
//! Adjacent inner and left joins are flattened into leaves and conditions. From each promising first leaf, the search
//! adds the cheapest connected leaf until none is left. The right side of a left join waits for the leaves that its
//! `ON` reads.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use lc_sql_types::{Result, Type};

use super::estimate::{Goal, HASH_COST, SORT_COST};
use super::logic::rejects_null;
use super::node::{Estimate, Hash, Node, Step};
use super::regions::{distance_cost, is_known_early};
use super::{Expr, Planner, Slot, Slots};

/// The number of first leaves that are tried, times the number of leaves.
const SEARCH_STEPS_MAX: usize = 100;

/// Conditions on regions are no longer derived once a join has this many conditions.
const CONDITIONS_MAX: usize = 256;

/// The cost of testing a pair of stored rows.
const PAIR_COST: f64 = 0.3;

#[derive(Default)]
struct Leaf {
    /// The unplanned tree, with the conditions that read no other leaf.
    bound: Option<Node>,
    /// Its plan, and its plans with join conditions pushed into it.
    plain: Node,
    probed: BTreeMap<Vec<usize>, Node>,
    defined: Slots,
    /// The leaves that must come earlier.
    after: BTreeSet<usize>,
    /// The conditions that may become testable when this leaf is added.
    conditions: Vec<usize>,
    /// The right side of a left join.
    optional: bool,
    lateral: bool,
    volatile: bool,
    /// The cost of reading all regions, if `plain` does.
    distance: f64,
}

struct Condition {
    expr: Expr,
    leaves: BTreeSet<usize>,
    /// The optional leaf in whose `ON` the condition is.
    on: Option<usize>,
}

#[derive(Default)]
struct Graph {
    leaves: Vec<Leaf>,
    conditions: Vec<Condition>,
    owners: BTreeMap<Slot, usize>,
}

#[derive(Clone, Copy, PartialEq)]
enum Method {
    Loop,
    HashLeaf,
    /// Stores the rows so far and scans the leaf, which loses their order.
    HashEarlier,
}

/// The addition of one leaf.
struct Addition {
    leaf: usize,
    method: Method,
    joining: Vec<usize>,
    /// Conditions on the result of a left join.
    filter: Vec<usize>,
    estimate: Estimate,
}

/// The inner and the outer side of an equality that a hash table can answer.
pub(super) fn hash_sides<'e>(
    condition: &'e Expr,
    inner: &Slots,
    is_outer: &dyn Fn(Slot) -> bool,
) -> Option<(&'e Expr, &'e Expr)> {
    let fits = |(key, probe): &(&Expr, &Expr)| {
        key.reads_any(inner) && !key.reads(is_outer) && probe.reads(is_outer) && !probe.reads_any(inner)
    };
    condition.equalities().find(fits).filter(|_| !condition.is_volatile())
}

/// Moves the equalities between the two sides from the conditions into a hash table.
pub(super) fn take_hash_keys(conditions: &mut Vec<Expr>, inner: &Slots, is_outer: &dyn Fn(Slot) -> bool) -> Box<Hash> {
    let mut hash = Box::<Hash>::default();
    conditions.retain(|condition| {
        let Some((key, probe)) = hash_sides(condition, inner, is_outer) else { return true };
        hash.keys.push(key.clone());
        hash.probes.push(probe.clone());
        false
    });
    hash
}

fn hash_join(outer: Node, inner: Node, keeps: [bool; 2], mut conditions: Vec<Expr>) -> Node {
    let outer_slots = outer.defined();
    let hash = take_hash_keys(&mut conditions, &inner.defined(), &|slot| outer_slots.contains(&slot));
    outer.join(inner.then(Step::Hash(hash)), keeps, conditions)
}

/// An outer join need not keep the rows that a later condition rejects for their NULLs.
fn reduce_outer_join<'e>(node: &mut Node, conditions: impl Iterator<Item = &'e Expr> + Clone) {
    let Step::Join(join) = &mut node.step else { return };
    for (keeps, other) in join.keeps.iter_mut().zip(node.inputs.iter().rev()).filter(|(keeps, _)| **keeps) {
        let nullable = other.defined();
        let is_null = |part: &Expr| part.as_slot().is_some_and(|slot| nullable.contains(&slot));
        *keeps = !conditions.clone().any(|condition| rejects_null(condition, &is_null));
    }
}

impl Graph {
    fn add_conditions(&mut self, exprs: Vec<Expr>, on: Option<usize>) {
        self.conditions.extend(exprs.into_iter().flat_map(Expr::conjuncts).map(|expr| Condition {
            expr,
            leaves: BTreeSet::new(),
            on,
        }));
    }

    fn add_leaf(&mut self, node: Node, optional: bool) {
        let defined = node.defined();
        self.owners.extend(defined.iter().map(|slot| (*slot, self.leaves.len())));
        self.leaves.push(Leaf { plain: node, defined, optional, ..Leaf::default() });
    }

    fn flatten(&mut self, mut node: Node) {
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

    fn leaves_of(&self, expr: &Expr) -> BTreeSet<usize> {
        let mut leaves = BTreeSet::new();
        expr.visit(&mut |part| leaves.extend(part.as_slot().and_then(|slot| self.owners.get(&slot))));
        leaves
    }

    /// From `a.region = b.region` and a condition on `a.region`, derives the same condition on `b.region`.
    fn derive_regions(&mut self, region: Type) {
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

    /// Attaches the conditions to their leaves. Returns the volatile ones, which are tested on the complete rows.
    fn distribute(&mut self) -> Vec<Expr> {
        let mut last = Vec::new();
        for Condition { expr, on, .. } in mem::take(&mut self.conditions) {
            let mut leaves = self.leaves_of(&expr);
            leaves.extend(on);
            let only = &mut self.leaves[leaves.first().copied().unwrap_or(0)];
            if expr.varies() && on.is_none() {
                last.push(expr);
            } else if leaves.len() <= 1 && only.optional == on.is_some() && !expr.varies() {
                only.plain.filter.push(expr);
            } else {
                for &leaf in leaves.iter().filter(|leaf| on.is_none_or(|on| on == **leaf)) {
                    self.leaves[leaf].conditions.push(self.conditions.len());
                    self.leaves[leaf].after.extend(leaves.iter().filter(|other| on.is_some() && **other != leaf));
                }
                self.conditions.push(Condition { expr, leaves, on });
            }
        }
        last
    }

    fn exprs(&self, conditions: &[usize]) -> impl Iterator<Item = &Expr> {
        conditions.iter().map(|index| &self.conditions[*index].expr)
    }

    fn build(mut self, mut tree: Node, additions: Vec<Addition>) -> Node {
        for Addition { leaf, method, joining, filter, estimate } in additions {
            let (mut leaf, conditions) = (mem::take(&mut self.leaves[leaf]), self.exprs(&joining).cloned().collect());
            tree = match (method, leaf.probed.remove(&joining)) {
                (Method::Loop, Some(probed)) => tree.join(probed, [leaf.optional, false], vec![]),
                (Method::Loop, None) => tree.join(leaf.plain, [leaf.optional, false], conditions),
                (Method::HashLeaf, _) => hash_join(tree, leaf.plain, [leaf.optional, false], conditions),
                (Method::HashEarlier, _) => hash_join(leaf.plain, tree, [false, leaf.optional], conditions),
            };
            (tree.filter, tree.estimate) = (self.exprs(&filter).cloned().collect(), estimate);
        }
        tree
    }
}

impl Planner<'_, '_> {
    pub(super) fn joins(&mut self, mut node: Node, conditions: Vec<Expr>, goal: &Goal) -> Result<Node> {
        reduce_outer_join(&mut node, conditions.iter());
        if let Step::Join(join) = &mut node.step
            && join.keeps == [true; 2]
        {
            let on = mem::take(&mut join.condition);
            return self.full_join(node.inputs, on, conditions, goal);
        }
        let mut graph = Graph::default();
        graph.add_conditions(conditions, None);
        graph.flatten(node);
        if let Some(regions) = self.cx.schema.regions() {
            graph.derive_regions(Type::enumeration(regions.enum_type));
        }
        let last = graph.distribute();
        for leaf in &mut graph.leaves {
            let sources: Vec<_> = leaf.plain.free().iter().filter_map(|slot| graph.owners.get(slot)).collect();
            (leaf.lateral, leaf.volatile) = (!sources.is_empty(), leaf.plain.is_volatile());
            leaf.after.extend(sources);
            leaf.bound = self.duplicate(&mut leaf.plain);
            leaf.plain = self.choose(mem::take(&mut leaf.plain), vec![], &Goal::default())?;
            leaf.distance = distance_cost(&leaf.plain);
        }
        let mut tree = self.search(graph, goal)?;
        tree.filter.extend(last);
        Ok(tree)
    }

    fn full_join(&mut self, inputs: Vec<Node>, on: Vec<Expr>, filter: Vec<Expr>, goal: &Goal) -> Result<Node> {
        let mut sides =
            inputs.into_iter().map(|input| self.choose(input, vec![], &Goal::default())).collect::<Result<Vec<_>>>()?;
        sides.sort_by(|a, b| b.estimate.rows.total_cmp(&a.estimate.rows));
        let (larger, smaller) = (sides.remove(0), sides.remove(0));
        let rows = larger.estimate.rows + smaller.estimate.rows;
        let estimate = Estimate {
            rows,
            cost: larger.estimate.cost + smaller.estimate.cost + rows * HASH_COST,
            ordered: goal.order.is_empty(),
        };
        Ok(Node { filter, estimate, ..hash_join(larger, smaller, [true; 2], on) })
    }

    fn search(&mut self, mut graph: Graph, goal: &Goal) -> Result<Node> {
        let leaves = &graph.leaves;
        let mut starts: Vec<_> =
            (0..leaves.len()).filter(|leaf| !leaves[*leaf].optional && !leaves[*leaf].lateral).collect();
        starts.sort_by(|a, b| leaves[*a].plain.estimate.rows.total_cmp(&leaves[*b].plain.estimate.rows));
        let sorted: BTreeSet<_> = goal.order.iter().flat_map(|key| graph.leaves_of(&key.expr)).collect();
        let streams = starts.iter().copied().find(|leaf| sorted.iter().all(|other| other == leaf));
        starts.truncate((SEARCH_STEPS_MAX / leaves.len()).max(1));

        let (mut first, mut additions, mut best) = (0, Vec::new(), Estimate::default());
        for start in starts {
            let estimate = Estimate { ordered: goal.order.is_empty(), ..graph.leaves[start].plain.estimate };
            let (tried, total) = self.complete(&mut graph, start, estimate, false)?;
            if additions.is_empty() || total.cost < best.cost {
                (first, additions, best) = (start, tried, total);
            }
        }
        // A first leaf in the wanted order saves the sort, and under a limit only a part of it is joined.
        if let Some(start) = streams.filter(|_| goal.limit.is_some() || !goal.order.is_empty())
            && let Some(bound) = graph.leaves[start].bound.as_mut().and_then(|bound| self.duplicate(bound))
        {
            let fraction = goal.fraction(best.rows);
            let rows = (graph.leaves[start].plain.estimate.rows * fraction).max(1.0);
            let node = self.choose(bound, vec![], &Goal { order: goal.order.clone(), limit: Some(rows) })?;
            let (tried, total) = self.complete(
                &mut graph,
                start,
                Estimate { rows, cost: node.estimate.cost * fraction, ..node.estimate },
                true,
            )?;
            if total.ordered && total.cost < best.cost + if best.ordered { 0.0 } else { best.rows * SORT_COST } {
                return Ok(graph.build(node, tried));
            }
        }
        let node = mem::take(&mut graph.leaves[first].plain);
        Ok(graph.build(node, additions))
    }

    /// Adds all other leaves to the first, greedily.
    fn complete(
        &mut self,
        graph: &mut Graph,
        first: usize,
        mut estimate: Estimate,
        in_order: bool,
    ) -> Result<(Vec<Addition>, Estimate)> {
        estimate.cost += graph.leaves[first].distance;
        let (mut placed, mut additions) = (BTreeSet::from([first]), Vec::new());
        loop {
            self.cx.check_interrupts()?;
            let mut best: Option<((bool, f64), Addition)> = None;
            for leaf in 0..graph.leaves.len() {
                if !placed.contains(&leaf) && graph.leaves[leaf].after.is_subset(&placed) {
                    let addition = self.addition(graph, leaf, &placed, estimate, in_order)?;
                    let is_product = addition.joining.is_empty() && !graph.leaves[leaf].lateral;
                    let rank = (is_product, addition.estimate.cost + addition.estimate.rows * HASH_COST);
                    best = best.filter(|(other, _)| *other <= rank).or(Some((rank, addition)));
                }
            }
            let Some((_, addition)) = best else { return Ok((additions, estimate)) };
            placed.insert(addition.leaf);
            estimate = addition.estimate;
            additions.push(addition);
        }
    }

    fn addition(
        &mut self,
        graph: &mut Graph,
        index: usize,
        placed: &BTreeSet<usize>,
        outer: Estimate,
        in_order: bool,
    ) -> Result<Addition> {
        let leaf = &graph.leaves[index];
        let testable = leaf
            .conditions
            .iter()
            .filter(|it| graph.conditions[**it].leaves.iter().all(|other| *other == index || placed.contains(other)));
        let (joining, filter): (Vec<usize>, Vec<usize>) =
            testable.partition(|it| !leaf.optional || graph.conditions[**it].on.is_some());
        if !joining.is_empty()
            && !leaf.volatile
            && !leaf.probed.contains_key(&joining)
            && let Some(bound) = graph.leaves[index].bound.as_mut().and_then(|bound| self.duplicate(bound))
        {
            let probed = self.choose(bound, graph.exprs(&joining).cloned().collect(), &Goal::default())?;
            graph.leaves[index].probed.insert(joining.clone(), probed);
        }
        let (leaf, inner) = (&graph.leaves[index], graph.leaves[index].plain.estimate);
        let is_outer = |slot| graph.owners.get(&slot).is_some_and(|owner| *owner != index);
        let has_keys = graph.exprs(&joining).any(|condition| hash_sides(condition, &leaf.defined, &is_outer).is_some());
        let probe_cost = if has_keys { 1.0 } else { inner.rows * PAIR_COST };
        let inner = Estimate { cost: inner.cost + leaf.distance, ..inner };
        let methods = [
            (
                Method::Loop,
                leaf.lateral || !leaf.volatile,
                outer.rows * leaf.probed.get(&joining).unwrap_or(&leaf.plain).estimate.cost
                    + leaf.probed.get(&joining).filter(|_| leaf.distance > 0.0).map_or(leaf.distance, distance_cost),
            ),
            (Method::HashLeaf, !leaf.lateral, inner.cost + inner.rows * HASH_COST + outer.rows * probe_cost),
            (
                Method::HashEarlier,
                !leaf.lateral && has_keys && !in_order,
                inner.cost + inner.rows + outer.rows * HASH_COST,
            ),
        ];
        let (method, _, cost) =
            methods.into_iter().filter(|method| method.1).min_by(|a, b| a.2.total_cmp(&b.2)).unwrap_or(methods[0]);
        // The conditions of a join are mostly the columns of one key, and so far from independent.
        let share = graph.exprs(&joining).map(|condition| self.selectivity([condition])).fold(1.0, f64::min);
        let matches = (inner.rows * share).max(if leaf.optional { 1.0 } else { 0.0 });
        let rows = (outer.rows * matches * self.selectivity(graph.exprs(&filter))).clamp(1.0, 1e30);
        Ok(Addition {
            leaf: index,
            method,
            joining,
            filter,
            estimate: Estimate { rows, cost: outer.cost + cost, ..outer },
        })
    }
}
