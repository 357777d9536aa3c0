//! `DISTINCT`, set operations and recursion.

use std::mem;

use lc_sql_syntax::ast::SetOperator;
use lc_sql_types::{Result, Value};

use super::sort::compare;
use super::spill::SeenRows;
use super::{Inputs, Machine};
use crate::expr::Expr;
use crate::plan::node::Combine;
use crate::rows::Spool;

pub(super) fn next_distinct(seen: &mut SeenRows, keys: &[Expr], inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
    if inputs.starting {
        seen.clear(m);
    }
    while inputs.next(0, m)? {
        seen.recent.set_key(keys, m)?;
        if seen.insert(m)?.1 {
            return Ok(true);
        }
    }
    Ok(false)
}

#[derive(Default)]
pub(super) struct State {
    input: usize,
    seen: SeenRows,
    /// For `INTERSECT` and `EXCEPT`, the copies of each row in the second input that have not been paired yet.
    counts: Vec<u32>,
    /// The rows of the current round of a recursion, and the number of rounds in all runs.
    produced: Spool,
    rounds: i64,
    /// For a merge, the next row of each input that has one: its sort keys, then its columns. The least is last.
    heads: Vec<(usize, Vec<Value>)>,
}

impl State {
    pub fn next(&mut self, combine: &Combine, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        if !combine.order.is_empty() {
            return self.next_merged(combine, inputs, m);
        } else if inputs.starting {
            self.start(combine, inputs, m)?;
        }
        loop {
            while inputs.next(self.input, m)? {
                self.seen.recent.set_key(&combine.sources[self.input], m)?;
                if self.admits(combine, m)? {
                    m.restore(&combine.slots, &self.seen.recent.key);
                    if combine.recursion.is_some() {
                        self.produced.push(&self.seen.recent.key, &[], m)?;
                    }
                    return Ok(true);
                }
            }
            match combine.recursion {
                Some((cte, round)) if self.produced.len() > 0 => {
                    mem::swap(&mut self.produced, &mut m.vars.subplans[cte].work);
                    self.produced.clear(m);
                    (self.input, self.rounds) = (1, self.rounds + 1);
                    m.vars.slots[round] = Value::Int(self.rounds);
                    inputs.cursors[1].restart();
                }
                None if combine.op == SetOperator::Union && self.input + 1 < combine.sources.len() => self.input += 1,
                _ => return Ok(false),
            }
        }
    }

    fn next_merged(&mut self, combine: &Combine, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        if inputs.starting {
            self.heads.clear();
        }
        for input in if inputs.starting { 0..combine.sources.len() } else { self.input..self.input + 1 } {
            if inputs.next(input, m)? {
                let mut row = Vec::new();
                m.assign(combine.slots.iter().zip(&combine.sources[input]))?;
                m.eval_into(combine.order.iter().map(|key| &key.expr), &mut row)?;
                row.extend(combine.slots.iter().map(|slot| m.vars.slots[*slot].clone()));
                let at = self.heads.partition_point(|(other, head)| {
                    compare(&combine.order, head, &row).then(other.cmp(&input)).is_gt()
                });
                self.heads.insert(at, (input, row));
            }
        }
        let Some((input, row)) = self.heads.pop() else { return Ok(false) };
        self.input = input;
        m.restore(&combine.slots, &row[combine.order.len()..]);
        Ok(true)
    }

    fn start(&mut self, combine: &Combine, inputs: &mut Inputs, m: &mut Machine) -> Result<()> {
        self.input = 0;
        self.seen.clear(m);
        self.counts.clear();
        self.produced.clear(m);
        while combine.op != SetOperator::Union && inputs.next(1, m)? {
            self.seen.recent.set_key(&combine.sources[1], m)?;
            match self.seen.insert(m)? {
                (_, true) => self.counts.push(1),
                (row, false) => self.counts[row] += u32::from(combine.all),
            }
        }
        Ok(())
    }

    /// Whether the current row belongs to the result.
    fn admits(&mut self, combine: &Combine, m: &mut Machine) -> Result<bool> {
        Ok(match (combine.op, combine.all) {
            (SetOperator::Union, true) => true,
            (SetOperator::Union | SetOperator::Except, false) => self.seen.insert(m)?.1,
            (op, _) => {
                let partner =
                    self.seen.find()?.filter(|row| self.counts[*row] > 0).inspect(|row| self.counts[*row] -= 1);
                partner.is_some() == (op == SetOperator::Intersect)
            }
        })
    }
}
