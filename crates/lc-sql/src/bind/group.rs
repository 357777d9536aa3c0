//! `GROUP BY`: makes the expressions above the aggregation read its keys instead of its input.

use std::mem;

use lc_sql_types::{Result, Type, Value, error};

use super::Binder;
use super::collation::{equality_of, nondeterministic};
use crate::expr::{Expr, Op, Slot, Slots};
use crate::plan::node::{Aggregate, Node, Step};

impl Binder<'_, '_> {
    /// Aggregates `input`, and rewrites the expressions `above`. Each key has its position among them, and `sets` has
    /// positions in `keys`.
    pub(super) fn group(
        &mut self,
        input: Node,
        keys: Vec<(usize, Expr)>,
        sets: Option<&Vec<Vec<usize>>>,
        mut above: Vec<&mut Expr>,
    ) -> Result<Node> {
        let mut aggregate = Aggregate::default();
        let (mut positions, mut targets) = (Vec::new(), Vec::new());
        for (target, key) in keys {
            self.cx.check_interrupts()?;
            // Two equal columns of the select list are two keys, because a grouping set can have only one of them.
            let earlier = targets.iter().position(|other| *other == target);
            positions.push(earlier.unwrap_or(targets.len()));
            if earlier.is_none() {
                let slot = self.slot_for(&key).0;
                (above[target].op, above[target].args) = (Op::Slot(slot), vec![]);
                match equality_of(key.collation)? {
                    equality if equality.is_deterministic() => aggregate.keys.push((slot, key)),
                    _ if sets.is_some() => return Err(nondeterministic("grouping sets")),
                    equality => {
                        aggregate.keys.push((self.allocate(1), key.clone().sort_key(equality)));
                        aggregate.dependents.push((slot, key));
                    }
                }
                targets.push(target);
            }
        }
        aggregate.sets = sets.map(|sets| {
            (self.allocate(1), sets.iter().map(|set| set.iter().map(|key| positions[*key]).collect()).collect())
        });
        let (mut calls, ungrouped) = (mem::take(&mut self.level.aggregates), input.defined());
        for expr in above.into_iter().chain(calls.iter_mut().flat_map(|(_, call)| &mut call.direct)) {
            self.cx.check_interrupts()?;
            self.regroup(expr, &mut aggregate, &ungrouped)?;
        }
        aggregate.calls = calls;
        let groupings = self
            .level
            .groupings
            .iter()
            .map(|(slot, args)| Ok((*slot, grouping(args, &aggregate)?)))
            .collect::<Result<_>>()?;
        let input = self.project_sets(input, aggregate.keys.iter_mut().map(|(_, key)| key).collect())?;
        Ok(input.then(Step::Aggregate(Box::new(aggregate))).map(groupings))
    }

    fn regroup(&mut self, expr: &mut Expr, aggregate: &mut Aggregate, ungrouped: &Slots) -> Result<()> {
        if let Some((slot, _)) = aggregate.keys.iter().chain(&aggregate.dependents).find(|(_, key)| key == expr) {
            (expr.op, expr.args) = (Op::Slot(*slot), vec![]);
        } else if let Some(slot) = expr.as_slot().filter(|slot| ungrouped.contains(slot)) {
            self.check_dependent(slot, aggregate).map_err(|error| error.at(expr.pos))?;
            aggregate.dependents.push(self.extract(expr));
        }
        let mut variable = expr.args.iter_mut().filter(|arg| arg.as_constant().is_none());
        variable.try_for_each(|arg| self.regroup(arg, aggregate, ungrouped))
    }

    /// A column may be read without being a key if every grouping set contains the primary key of its table.
    fn check_dependent(&mut self, slot: Slot, aggregate: &Aggregate) -> Result<()> {
        let is_key = |slot: &Slot| {
            let position = aggregate.keys.iter().position(|(_, key)| key.without_sort_key().as_slot() == Some(*slot));
            position.is_some_and(|key| aggregate.sets.iter().flat_map(|(_, sets)| sets).all(|set| set.contains(&key)))
        };
        let mut name = String::new();
        for range in self.level.ranges.iter().rev() {
            let column =
                range.columns.iter().chain(range.row_columns()).find(|column| column.expr.as_slot() == Some(slot));
            if column.is_some() || range.marker == Some(slot) {
                if !range.primary_key.is_empty() && range.primary_key.iter().all(is_key) {
                    self.dependencies.primary_keys.extend(range.relation.filter(|_| self.views.is_empty()));
                    return Ok(());
                }
                name = format!("{}.{}", range.name, column.map_or("*", |column| &column.name));
            }
        }
        Err(error!(
            GROUPING_ERROR,
            "column \"{name}\" must appear in the GROUP BY clause or be used in an aggregate function"
        ))
    }
}

/// `GROUPING(args)`, as a lookup by the number of the row's grouping set.
fn grouping(args: &[Expr], aggregate: &Aggregate) -> Result<Expr> {
    let position = |arg: &Expr| {
        let found = aggregate.keys.iter().position(|(_, key)| key == arg);
        found.ok_or_else(|| error!(GROUPING_ERROR, "arguments to GROUPING must be grouping expressions").at(arg.pos))
    };
    let keys = args.iter().map(position).collect::<Result<Vec<_>>>()?;
    let Some((slot, sets)) = &aggregate.sets else { return Ok(Expr::constant(0, Type::INT4)) };
    let mask =
        |set: &Vec<usize>| Value::Int(keys.iter().fold(0, |mask, key| mask << 1 | i64::from(!set.contains(key))));
    let masks = Expr::constant(Value::array_from(0, sets.iter().map(mask).collect()), Type::INT4.array());
    Ok(Expr::new(Op::Element, vec![masks, Expr::slot(*slot, Type::INT4)], Type::INT4))
}
