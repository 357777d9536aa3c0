//! Merges subplans into their users, so that conditions and the join order can reach into them.

use std::mem;

use lc_sql_types::{Comparison, Value};

use super::Planner;
use super::node::{Node, Step, Subplan, Usage};
use crate::expr::{Expr, Op, Slots};

/// An `IN` or `EXISTS` whose rows are tied to the outer query only by equalities.
struct SemiJoin {
    /// The subquery without its conditions on outer values.
    inner: Node,
    /// The inner and the outer side of each equality.
    pairs: Vec<(Expr, Expr)>,
    /// The conditions that read only outer values.
    guards: Vec<Expr>,
}

impl Planner<'_, '_> {
    pub(super) fn merge(&mut self, node: &mut Node) {
        if let Step::Cte { id, args, slots, .. } = &node.step
            && self.program.subplans[*id].usage == Usage::Inline
        {
            let (input, outputs) = mem::take(&mut self.program.subplans[*id]).apply(args);
            (node.step, node.inputs) = (Step::Map(slots.iter().copied().zip(outputs).collect()), vec![input]);
        }
        node.inputs.iter_mut().for_each(|input| self.merge(input));
        let mut filter = Vec::new();
        for condition in mem::take(&mut node.filter) {
            let Some(SemiJoin { mut inner, mut pairs, guards }) = self.semi_join(&condition) else {
                filter.push(condition);
                continue;
            };
            filter.extend(guards);
            // A semi-join is an inner join with the distinct keys, and so either side can come first.
            self.merge(&mut inner);
            let mut values = Vec::new();
            for (key, _) in &mut pairs {
                let slot = self.program.slots;
                self.program.slots += 1;
                values.push((slot, mem::replace(key, Expr::slot(slot, key.ty))));
            }
            let inner = inner.map(values).then(Step::Distinct(pairs.iter().map(|(key, _)| key.clone()).collect()));
            let equalities =
                pairs.into_iter().map(|(key, probe)| Expr::boolean(Op::Compare(Comparison::Eq), vec![probe, key]));
            *node = mem::take(node).join(inner, [false; 2], equalities.collect());
        }
        node.filter = filter;
    }

    fn semi_join(&mut self, condition: &Expr) -> Option<SemiJoin> {
        let (member, call) = match (&condition.op, &condition.args[..]) {
            (Op::RowMember, [row, sorted]) => (Some(row), &sorted.args[0]),
            _ => condition.as_membership().map_or((None, condition), |(member, array)| (Some(member), array)),
        };
        let id = call.subplan()?;
        let subplan = &self.program.subplans[id];
        let has_effects =
            member.is_some_and(Expr::is_volatile) || subplan.outputs.iter().chain(&call.args).any(Expr::is_volatile);
        let is_trivial = subplan.node.defined().is_empty();
        if subplan.usage != if member.is_some() { Usage::Array } else { Usage::Exists } || has_effects || is_trivial {
            return None;
        }
        let (mut copy, inputs) = (subplan.clone(), subplan.inputs.iter().copied().collect::<Slots>());
        let mut pairs = Vec::new();
        match member.zip(copy.outputs.pop()) {
            Some((row, keys)) if condition.op == Op::RowMember => {
                pairs.extend(keys.args.into_iter().zip(row.args.clone()))
            }
            Some((member, key)) => pairs.push((key, member.clone())),
            None => skip_limit(&mut copy.node),
        }
        let definitions: Vec<_> = copy.inputs.iter().copied().zip(call.args.iter().cloned()).collect();
        let mut guards = Vec::new();
        for mut tie in copy.node.filter.extract_if(.., |term| term.reads_any(&inputs) && !term.is_volatile()) {
            if !tie.reads(&|slot| !inputs.contains(&slot)) && !tie.has_subquery() {
                tie.substitute(&definitions);
                guards.push(tie);
                continue;
            }
            let (key, probe) = tie
                .equalities()
                .find(|(key, probe)| !key.reads_any(&inputs) && !probe.reads(&|slot| !inputs.contains(&slot)))?;
            let mut probe = probe.clone();
            probe.substitute(&definitions);
            pairs.push((key.clone(), probe));
        }
        if pairs.is_empty() || pairs.iter().any(|(key, _)| key.reads_any(&inputs)) || !copy.node.free().is_empty() {
            return None;
        }
        self.program.subplans[id] = Subplan::default();
        Some(SemiJoin { inner: copy.node, pairs, guards })
    }
}

/// Removes the `LIMIT 1` that ORMs put into `EXISTS`.
fn skip_limit(node: &mut Node) {
    if let Step::Limit(limit) = &node.step
        && limit.offset.is_none()
        && let Some(Expr { op: Op::Cast { .. }, args, .. }) = &limit.count
        && matches!(args[0].op, Op::Constant(Value::Int(1..)))
    {
        *node = node.inputs.remove(0);
    }
}
