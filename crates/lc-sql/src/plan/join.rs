//! The order and the methods of joins.
//!
//! From each promising first leaf of the [`Graph`], the search adds the cheapest connected leaf until none is left. The
//! right side of a left join waits for the leaves that its `ON` reads.

use std::collections::BTreeSet;
use std::mem;

use lc_sql_types::{Result, Type};

use super::Planner;
use super::estimate::{Goal, HASH_COST};
use super::join_graph::{Graph, reduce_outer_join};
use super::node::{Estimate, Hash, Node, Step};
use super::regions::distance_cost;
use crate::expr::{Expr, Slot, Slots};

/// The number of first leaves that are tried, times the number of leaves.
const SEARCH_STEPS_MAX: usize = 100;
/// The cost of testing a pair of stored rows.
const PAIR_COST: f64 = 0.3;

#[derive(Clone, Copy, PartialEq)]
enum Method {
    Loop,
    HashLeaf,
    /// Stores the rows so far and scans the leaf, which loses their order.
    HashEarlier,
}

/// A join of some of the leaves.
#[derive(Default)]
struct Partial {
    first: usize,
    additions: Vec<Addition>,
    placed: BTreeSet<usize>,
    estimate: Estimate,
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

impl Graph {
    fn start(&self, first: usize, estimate: Estimate) -> Partial {
        let estimate = Estimate { cost: estimate.cost + self.leaves[first].distance, ..estimate };
        Partial { first, additions: vec![], placed: [first].into(), estimate }
    }

    fn build(mut self, mut tree: Node, Partial { first, additions, .. }: Partial) -> Node {
        let rows = Vec::from_iter(additions.iter().map(|addition| addition.estimate.rows));
        let is_fewest = |own: f64, from: usize| rows[from..].iter().all(|later| own <= *later);
        let mut costly = mem::take(&mut self.leaves[first].costly);
        for (at, Addition { leaf, method, joining, filter, estimate }) in additions.into_iter().enumerate() {
            let (mut leaf, conditions) = (mem::take(&mut self.leaves[leaf]), self.exprs(&joining).cloned().collect());
            if is_fewest(tree.estimate.rows, at) {
                tree.filter.append(&mut costly);
            }
            if method != Method::Loop && is_fewest(leaf.plain.estimate.rows, at) {
                leaf.plain.filter.append(&mut leaf.costly);
            }
            costly.append(&mut leaf.costly);
            tree = match (method, leaf.probed.remove(&joining)) {
                (Method::Loop, Some(probed)) => tree.join(probed, [leaf.optional, false], vec![]),
                (Method::Loop, None) => tree.join(leaf.plain, [leaf.optional, false], conditions),
                (Method::HashLeaf, _) => hash_join(tree, leaf.plain, [leaf.optional, false], conditions),
                (Method::HashEarlier, _) => hash_join(leaf.plain, tree, [false, leaf.optional], conditions),
            };
            (tree.filter, tree.estimate) = (self.exprs(&filter).cloned().collect(), estimate);
        }
        tree.filter.append(&mut costly);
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
            return self.full_join(node.inputs, on, conditions);
        }
        let mut graph = Graph::default();
        graph.add_conditions(conditions, None);
        graph.flatten(node);
        if let Some(regions) = self.cx.schema.regions() {
            graph.derive_regions(Type::enumeration(regions.enum_type));
        }
        graph.derive_alternatives();
        graph.derive_equalities();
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

    fn full_join(&mut self, inputs: Vec<Node>, on: Vec<Expr>, filter: Vec<Expr>) -> Result<Node> {
        let mut sides =
            inputs.into_iter().map(|input| self.choose(input, vec![], &Goal::default())).collect::<Result<Vec<_>>>()?;
        sides.sort_by(|a, b| b.estimate.rows.total_cmp(&a.estimate.rows));
        let (larger, smaller) = (sides.remove(0), sides.remove(0));
        let rows = larger.estimate.rows + smaller.estimate.rows;
        let estimate =
            Estimate { rows, cost: larger.estimate.cost + smaller.estimate.cost + rows * HASH_COST, sorted: 0 };
        Ok(Node { filter, estimate, ..hash_join(larger, smaller, [true; 2], on) })
    }

    fn search(&mut self, mut graph: Graph, goal: &Goal) -> Result<Node> {
        let leaves = &graph.leaves;
        let mut starts: Vec<_> =
            (0..leaves.len()).filter(|leaf| !leaves[*leaf].optional && !leaves[*leaf].lateral).collect();
        starts.sort_by(|a, b| leaves[*a].plain.estimate.rows.total_cmp(&leaves[*b].plain.estimate.rows));
        let own_keys = |leaf: &usize| {
            goal.order.iter().take_while(|key| graph.leaves_of(&key.expr).iter().all(|other| other == leaf)).count()
        };
        let streams = starts.iter().rev().map(|leaf| (*leaf, own_keys(leaf))).max_by_key(|(_, keys)| *keys);
        let streams = streams.filter(|(_, keys)| *keys > 0 || goal.order.is_empty() && goal.limit.is_some());
        starts.truncate((SEARCH_STEPS_MAX / leaves.len()).max(1));

        let starts = Vec::from_iter(starts.into_iter().map(|leaf| graph.start(leaf, leaves[leaf].plain.estimate)));
        let plans =
            starts.into_iter().map(|start| self.complete(&mut graph, start, false)).collect::<Result<Vec<_>>>()?;
        let cheapest = plans.into_iter().min_by(|a, b| a.estimate.cost.total_cmp(&b.estimate.cost)).unwrap_or_default();
        let best = cheapest.estimate;
        // A first leaf in the wanted order saves the sort, and under a limit only a part of it is joined.
        if let Some((start, keys)) = streams
            && let Some(bound) = graph.leaves[start].bound.as_mut().and_then(|bound| self.duplicate(bound))
        {
            let all_rows = graph.leaves[start].plain.estimate.rows;
            let limit = Some((all_rows * goal.prefix(keys, best.rows, &self.estimator).fraction(best.rows)).max(1.0));
            let node = self.choose(bound, vec![], &Goal { order: goal.order[..keys].to_vec(), limit })?;
            let sorted = node.estimate.sorted;
            if sorted > 0 || keys == 0 {
                let fraction = goal.prefix(sorted, best.rows, &self.estimator).fraction(best.rows);
                let part =
                    Estimate { rows: (all_rows * fraction).max(1.0), cost: node.estimate.cost * fraction, sorted };
                let start = graph.start(start, part);
                let tried = self.complete(&mut graph, start, true)?;
                if tried.estimate.cost + goal.sort_cost(sorted, tried.estimate.rows)
                    < best.cost + goal.sort_cost(0, best.rows)
                {
                    return Ok(graph.build(node, tried));
                }
            }
        }
        let node = mem::take(&mut graph.leaves[cheapest.first].plain);
        Ok(graph.build(node, cheapest))
    }

    /// Adds the missing leaves one by one. A leaf without a condition comes as late as possible.
    fn complete(&mut self, graph: &mut Graph, mut plan: Partial, in_order: bool) -> Result<Partial> {
        loop {
            self.cx.check_interrupts()?;
            let mut candidates = Vec::new();
            for leaf in 0..graph.leaves.len() {
                if !plan.placed.contains(&leaf) && graph.leaves[leaf].after.is_subset(&plan.placed) {
                    let addition = self.addition(graph, leaf, &plan.placed, plan.estimate, in_order)?;
                    let is_product = addition.joining.is_empty() && !graph.leaves[leaf].lateral;
                    candidates.push((
                        is_product,
                        addition.estimate.cost + addition.estimate.rows * HASH_COST,
                        addition,
                    ));
                }
            }
            let best = candidates.into_iter().min_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
            let Some((.., addition)) = best else { return Ok(plan) };
            plan.estimate = addition.estimate;
            plan.placed.insert(addition.leaf);
            plan.additions.push(addition);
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
        let share = graph.selectivity(&joining, &self.estimator);
        let matches = (inner.rows * share).max(if leaf.optional { 1.0 } else { 0.0 });
        let rows = (outer.rows * matches * self.estimator.selectivity(graph.exprs(&filter))).clamp(1.0, 1e30);
        Ok(Addition {
            leaf: index,
            method,
            joining,
            filter,
            estimate: Estimate { rows, cost: outer.cost + cost, ..outer },
        })
    }
}
