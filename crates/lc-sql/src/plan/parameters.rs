//! Plans for particular values of the parameters.
//!
//! A plan notes which of its estimates depend on parameters. Values that change one by about an order of magnitude, or that
//! settle an alternative of an `OR`, get another plan. Values with the same [`Signature`] share it.

use lc_sql_types::{Comparison, Result, Value, Volatility};

use super::estimate::FEW;
use super::selectivity::{Estimator, Spread};
use super::{Planner, Program};
use crate::context::Context;
use crate::expr::{Evaluator, Expr, Op, Slot};

/// Estimates that differ by less than this factor lead to the same plan.
const STEP: f64 = 8.0;
/// They are searched one by one. Further ones stay unknown.
const VALUES_MAX: usize = 100;

pub(super) enum Dependence {
    /// A condition such as `$1 IS NULL` in an `OR`. A plan for its value is wrong for the other one.
    Switch(Expr),
    /// A limit or an offset, or an array.
    Count(Expr),
    /// The conditions on one column of a table with this many rows, and the share that they have without values.
    Share { slot: Slot, spread: Spread, conditions: Vec<Expr>, rows: f64, assumed: f64 },
}

/// For each dependence, the value of its switch, or the steps from the assumed estimate.
#[derive(PartialEq)]
pub(crate) struct Signature(Vec<Value>);

/// The values for which a plan is made.
#[derive(Default)]
pub(crate) struct Hints {
    parameters: Vec<Value>,
    switches: Vec<(Expr, Value)>,
}

/// Whether it can be evaluated before the statement runs, cheaply and without effects.
fn is_computable(expr: &Expr, has_parameters: bool) -> bool {
    let is_late = |part: &Expr| match part.op {
        Op::Parameter(_) => !has_parameters,
        Op::Constant(_) | Op::Call(_) | Op::Cast { .. } | Op::SourceBound { .. } | Op::Typmod { .. } | Op::Array => {
            false
        }
        Op::Compare(_) | Op::Is { .. } | Op::And | Op::Or | Op::Not | Op::Coalesce | Op::Greatest(_) | Op::Least(_) => {
            false
        }
        _ => true,
    };
    expr.find(&is_late).is_none() && !expr.is_volatile()
}

/// None after an error other than an interrupt. The execution raises it if it needs the value.
fn computed(cx: &mut Context, expr: &Expr, parameters: &[Value]) -> Result<Option<Value>> {
    if let Op::Parameter(at) = expr.op {
        return Ok(parameters.get(at).cloned());
    }
    cx.evaluate_with(expr, parameters)
        .map(Some)
        .or_else(|error| if error.state.code().starts_with("57") { Err(error) } else { Ok(None) })
}

impl Estimator {
    fn note_value(&mut self, cx: &mut Context, expr: &Expr, parameters: &[Value]) -> Result<()> {
        let expr = expr.without_sort_key();
        if self.values.len() < VALUES_MAX && self.value(expr).is_none() && is_computable(expr, !parameters.is_empty()) {
            self.values.extend(computed(cx, expr, parameters)?.map(|value| (expr.clone(), value)));
        }
        Ok(())
    }
}

fn steps(actual: f64, assumed: f64) -> Value {
    Value::Int((actual.max(FEW) / assumed.max(FEW)).log(STEP).round() as i64)
}

impl Program {
    pub fn depends_on_values(&self) -> bool {
        !self.dependences.is_empty()
    }

    /// None if the plan itself suits these values.
    pub fn signature(&self, cx: &mut Context, parameters: &[Value]) -> Result<Option<Signature>> {
        let mut signature = Vec::with_capacity(self.dependences.len());
        for dependence in &self.dependences {
            signature.push(match dependence {
                // Any other result keeps its condition.
                Dependence::Switch(switch) => computed(cx, switch, parameters)?.unwrap_or(Value::Int(0)),
                Dependence::Count(count) => match computed(cx, count, parameters)? {
                    Some(Value::Int(count)) => steps(count as f64, FEW),
                    Some(Value::Array(array)) => steps(array.items.len() as f64, FEW),
                    _ => Value::Int(0),
                },
                Dependence::Share { slot, spread, conditions, rows, assumed } => {
                    let mut estimator = Estimator { spreads: [(*slot, spread.clone())].into(), values: vec![] };
                    conditions
                        .iter()
                        .flat_map(|it| &it.args)
                        .try_for_each(|arg| estimator.note_value(cx, arg, parameters))?;
                    steps(rows * estimator.selectivity(conditions), rows * assumed)
                }
            });
        }
        Ok(signature.iter().any(|part| !matches!(part, Value::Int(0))).then_some(Signature(signature)))
    }

    pub fn hints(&self, Signature(signature): &Signature, parameters: &[Value]) -> Hints {
        let switches = self.dependences.iter().zip(signature).filter_map(|pair| match pair {
            (Dependence::Switch(switch), value @ (Value::Null | Value::Bool(_))) => {
                Some((switch.clone(), value.clone()))
            }
            _ => None,
        });
        Hints { parameters: parameters.to_vec(), switches: switches.collect() }
    }
}

impl Planner<'_, '_> {
    /// Notes the switches in an expression, and replaces those whose values are given.
    pub(super) fn settle_switches(&mut self, expr: &mut Expr) {
        let has_switches = expr.op == Op::Or && expr.reads(&|_| true);
        for arg in &mut expr.args {
            if !(has_switches
                && arg.has_parameter()
                && is_computable(arg, true)
                && arg.volatility() == Volatility::Immutable)
            {
                self.settle_switches(arg);
            } else if let Some((_, value)) = self.hints.switches.iter().find(|(switch, _)| switch == arg) {
                *arg = Expr::constant(value.clone(), arg.ty);
            } else {
                self.program.dependences.push(Dependence::Switch(arg.clone()));
            }
        }
    }

    /// The likely value of a limit or an offset.
    pub(super) fn likely_count(&mut self, count: &Expr) -> Result<Option<f64>> {
        self.note_count(count)?;
        Ok(self.estimator.value(count).map_or(Some(FEW), |value| Some(value.as_int().ok()?.max(0) as f64)))
    }

    fn note_count(&mut self, count: &Expr) -> Result<()> {
        let is_noted =
            self.program.dependences.iter().any(|it| matches!(it, Dependence::Count(known) if known == count));
        if !is_noted && count.has_parameter() && is_computable(count, true) {
            self.program.dependences.push(Dependence::Count(count.clone()));
        }
        self.estimator.note_value(self.cx, count, &self.hints.parameters)
    }

    /// Computes the values with which conditions compare the columns of a table with this many rows.
    pub(super) fn note_values(&mut self, conditions: &[Expr], rows: f64) -> Result<()> {
        let mut tests = Vec::<(Slot, Vec<Expr>)>::new();
        for condition in conditions {
            if matches!(condition.op, Op::And | Op::Or) {
                self.note_values(&condition.args, rows)?;
                continue;
            }
            let [left, right] = &condition.args[..] else { continue };
            let mut sides = [(left, right), (right, left)].into_iter();
            let Some((slot, other, values)) =
                sides.find_map(|(a, b)| Some((a.without_sort_key().as_slot()?, b, self.estimator.distribution(a)?)))
            else {
                continue;
            };
            let is_even = values.common.is_empty();
            if is_even && condition.as_membership().is_some() {
                if other.op != Op::Array {
                    self.note_count(other)?;
                }
            } else if !(is_even && matches!(condition.op, Op::Compare(Comparison::Eq | Comparison::Ne)))
                && is_computable(other.without_sort_key(), true)
            {
                match tests.iter_mut().find(|(known, _)| *known == slot) {
                    Some((_, list)) => list.push(condition.clone()),
                    None => tests.push((slot, vec![condition.clone()])),
                }
            }
            self.estimator.note_value(self.cx, other, &self.hints.parameters)?;
        }
        for (slot, conditions) in tests.into_iter().filter(|(_, conditions)| conditions.iter().any(Expr::has_parameter))
        {
            let is_known =
                |it: &Dependence| matches!(it, Dependence::Share { conditions: known, .. } if *known == conditions);
            if !self.program.dependences.iter().any(is_known) {
                let (spread, assumed) =
                    (self.estimator.spreads[&slot].clone(), self.estimator.selectivity(&conditions));
                self.program.dependences.push(Dependence::Share { slot, spread, conditions, rows, assumed });
            }
        }
        Ok(())
    }
}
