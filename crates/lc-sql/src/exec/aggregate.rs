//! Aggregation by hashing. Groups are returned in the order in which they first appear.

use lc_sql_types::{Accumulator, Body, Error, Result, Type, Value};

use super::rows::RowSet;
use super::sort::{compare, sorted};
use super::{Inputs, Machine, Rows};
use crate::plan::Callee;
use crate::plan::node::{Aggregate, AggregateCall};

/// An accumulator whose memory is counted.
pub(super) struct Running {
    accumulator: Box<dyn Accumulator>,
    bytes: usize,
}

impl Running {
    pub fn new(callee: &Callee, m: &mut Machine) -> Result<Running> {
        let Body::Aggregate(start) = callee.function.body else {
            return Err(Error::internal("a function is not an aggregate"));
        };
        let accumulator = start();
        m.memory().grow(size_of::<Running>() + size_of_val(&*accumulator))?;
        Ok(Running { accumulator, bytes: 0 })
    }

    #[inline]
    pub fn add(&mut self, callee: &Callee, result: Type, args: &[Value], m: &mut Machine) -> Result<()> {
        if callee.function.strict && args.iter().any(Value::is_null) {
            return Ok(());
        }
        self.accumulator.add(&m.call(callee, result), args)?;
        let bytes = self.accumulator.memory_bytes();
        if bytes > self.bytes {
            m.memory().grow(bytes - self.bytes)?;
            self.bytes = bytes;
        }
        Ok(())
    }

    pub fn value(&self, callee: &Callee, result: Type, m: &Machine) -> Result<Value> {
        self.accumulator.finish(&m.call(callee, result))
    }

    pub fn release(self, m: &mut Machine) {
        m.memory().shrink(size_of::<Running>() + size_of_val(&*self.accumulator) + self.bytes);
    }
}

/// One call's state for all groups.
#[derive(Default)]
struct CallState {
    /// For a call without an order, each group's accumulator.
    running: Vec<Running>,
    /// With `DISTINCT` or an order, the rows: the arguments, the sort keys and the group.
    stored: RowSet,
    /// The stored rows that have not been used yet, by group and keys, last first.
    order: Vec<u32>,
}

impl CallState {
    #[inline]
    fn add(&mut self, call: &AggregateCall, groups: &[usize], m: &mut Machine) -> Result<()> {
        if !m.holds(call.filter.as_slice())? {
            return Ok(());
        }
        self.stored.set_key(call.args.iter().chain(call.order.iter().map(|key| &key.expr)), m)?;
        for &group in groups {
            if call.distinct || !call.order.is_empty() {
                self.stored.key.push(Value::Int(group as i64));
                let is_new = if call.distinct {
                    self.stored.insert(m)?.1
                } else {
                    self.stored.rows.push(&self.stored.key, &[], m).map(|()| true)?
                };
                self.stored.key.pop();
                if !is_new || !call.order.is_empty() {
                    continue;
                }
            }
            self.running[group].add(&call.callee, call.result, &self.stored.key, m)?;
        }
        Ok(())
    }

    fn value(&mut self, call: &AggregateCall, group: usize, m: &mut Machine) -> Result<Value> {
        if call.order.is_empty() {
            return self.running[group].value(&call.callee, call.result, m);
        }
        let (stored, width) = (&self.stored.rows, call.args.len());
        if group == 0 {
            self.order = sorted(stored, m, |a, b| {
                a.last().cmp(&b.last()).then_with(|| compare(&call.order, &a[width..], &b[width..]))
            })?;
            self.order.reverse();
        }
        let is_own = |row: &mut u32| stored.get(*row as usize).last() == Some(&Value::Int(group as i64));
        let rows = std::iter::from_fn(|| self.order.pop_if(is_own)).map(|row| &stored.get(row as usize)[..width]);
        if let Body::OrderedSet(body) = call.callee.function.body {
            let (values, mut direct): (Vec<_>, _) =
                (rows.filter_map(|args| args[0].non_null()).cloned().collect(), Vec::new());
            m.eval_into(&call.direct, &mut direct)?;
            return if direct.iter().any(Value::is_null) {
                Ok(Value::Null)
            } else {
                body(&m.call(&call.callee, call.result), &direct, &values)
            };
        }
        let mut running = Running::new(&call.callee, m)?;
        for args in rows {
            m.tick()?;
            running.add(&call.callee, call.result, args, m)?;
        }
        let value = running.value(&call.callee, call.result, m);
        running.release(m);
        value
    }
}

#[derive(Default)]
pub(super) struct State {
    /// The keys, then the number of the grouping set if there are any.
    groups: RowSet,
    dependents: Rows,
    calls: Vec<CallState>,
    position: usize,
}

impl State {
    pub fn next(&mut self, aggregate: &Aggregate, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        if inputs.starting {
            self.clear(m);
            self.calls.resize_with(aggregate.calls.len(), CallState::default);
            self.fill(aggregate, inputs, m)?;
        }
        let group = self.position;
        if group == self.groups.rows.len() {
            self.clear(m);
            return Ok(false);
        }
        self.position += 1;
        let slots = aggregate
            .keys
            .iter()
            .map(|key| key.0)
            .chain(aggregate.sets.iter().map(|sets| sets.0))
            .chain(aggregate.dependents.iter().map(|value| value.0));
        slots
            .zip(self.groups.rows.get(group).iter().chain(self.dependents.get(group)))
            .for_each(|(slot, value)| m.vars.slots[slot] = value.clone());
        for ((slot, call), state) in aggregate.calls.iter().zip(&mut self.calls) {
            m.vars.slots[*slot] = state.value(call, group, m)?;
        }
        Ok(true)
    }

    fn clear(&mut self, m: &mut Machine) {
        self.position = 0;
        self.groups.clear(m);
        self.dependents.clear(m);
        for call in &mut self.calls {
            call.stored.clear(m);
            std::mem::take(&mut call.running).into_iter().for_each(|running| running.release(m));
        }
    }

    fn fill(&mut self, aggregate: &Aggregate, inputs: &mut Inputs, m: &mut Machine) -> Result<()> {
        let (mut keys, mut groups) = (vec![Value::Null; aggregate.keys.len()], Vec::new());
        let is_total = aggregate.keys.is_empty() && aggregate.sets.is_none();
        if is_total {
            groups.push(self.group(aggregate, m)?);
        }
        while inputs.next(0, m)? {
            let exprs = aggregate.keys.iter().map(|(_, key)| key);
            if let Some((_, sets)) = &aggregate.sets {
                m.eval_into(exprs, &mut keys)?;
                groups.clear();
                for set in sets.iter().enumerate() {
                    groups.push(self.group_in_set(aggregate, set, &keys, m)?);
                }
            } else if !is_total {
                self.groups.set_key(exprs, m)?;
                groups.clear();
                groups.push(self.group(aggregate, m)?);
            }
            for ((_, call), state) in aggregate.calls.iter().zip(&mut self.calls) {
                state.add(call, &groups, m)?;
            }
        }
        // A set without keys has its group even without rows.
        let mut totals = aggregate.sets.iter().flat_map(|(_, sets)| sets).enumerate().filter(|(_, set)| set.is_empty());
        totals.try_for_each(|set| self.group_in_set(aggregate, set, &keys, m).map(drop))
    }

    fn group_in_set(
        &mut self,
        aggregate: &Aggregate,
        (number, set): (usize, &Vec<usize>),
        keys: &[Value],
        m: &mut Machine,
    ) -> Result<usize> {
        m.tick()?;
        self.groups.key.clear();
        self.groups.key.resize(keys.len(), Value::Null);
        set.iter().for_each(|key| self.groups.key[*key] = keys[*key].clone());
        self.groups.key.push(Value::Int(number as i64));
        self.group(aggregate, m)
    }

    /// Finds or creates the group of the current key.
    #[inline]
    fn group(&mut self, aggregate: &Aggregate, m: &mut Machine) -> Result<usize> {
        let (group, is_new) = self.groups.insert(m)?;
        if is_new {
            if !aggregate.dependents.is_empty() {
                self.groups.set_key(aggregate.dependents.iter().map(|(_, value)| value), m)?;
                self.dependents.push(&self.groups.key, &[], m)?;
            }
            for ((_, call), state) in
                aggregate.calls.iter().zip(&mut self.calls).filter(|((_, call), _)| call.order.is_empty())
            {
                state.running.push(Running::new(&call.callee, m)?);
            }
        }
        Ok(group)
    }
}
