//! Aggregation by hashing. Groups are returned in the order in which they first appear. A sorted input is aggregated in parts.
//!
//! Once the groups fill their share of the memory, the rows of further groups are sorted by key, and aggregated afterwards.
//! Likewise, once the accumulators of a call have grown too much, its further rows are sorted by group.

use std::cmp::Ordering;

use lc_sql_types::{Accumulator, Body, Error, Result, Sorted, Type, Value};

use super::row_set::RowSet;
use super::sort::compare;
use super::spill::{SeenRows, Sorter};
use super::{Inputs, Machine};
use crate::expr::Callee;
use crate::plan::node::{Aggregate, AggregateCall};
use crate::rows::{Rows, Space, Spool};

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

    /// See [`Accumulator::remove`].
    pub fn remove(&mut self, callee: &Callee, result: Type, args: &[Value], m: &Machine) -> Result<bool> {
        Ok(callee.function.strict && args.iter().any(Value::is_null)
            || self.accumulator.remove(&m.call(callee, result), args)?)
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
    /// With `DISTINCT`, the rows so far: the arguments, the sort keys and the group. Its key is the current row.
    seen: SeenRows,
    /// With an order, the same rows. Without one, those that came after the memory was full.
    ordered: Sorter,
    /// What the accumulators have taken since their first rows.
    grown_bytes: usize,
    is_full: bool,
}

fn by_group(call: &AggregateCall) -> impl Fn(&[Value], &[Value]) -> Ordering + Copy {
    let width = call.args.len();
    move |a, b| a.last().cmp(&b.last()).then_with(|| compare(&call.order, &a[width..], &b[width..]))
}

impl CallState {
    /// Computes the current row. False if the filter rejects it.
    #[inline]
    fn evaluate(&mut self, call: &AggregateCall, m: &mut Machine) -> Result<bool> {
        if !m.holds(call.filter.as_slice())? {
            return Ok(false);
        }
        self.seen.recent.set_key(call.args.iter().chain(call.order.iter().map(|key| &key.expr)), m).map(|()| true)
    }

    /// Adds the current row to a group.
    #[inline]
    fn add(&mut self, call: &AggregateCall, group: usize, m: &mut Machine) -> Result<()> {
        let is_sorted = self.is_full || !call.order.is_empty();
        if call.distinct || is_sorted {
            self.seen.recent.key.push(Value::Int(group as i64));
            let is_new = !call.distinct || self.seen.insert(m)?.1;
            if is_new && is_sorted {
                self.ordered.push(&self.seen.recent.key, &[], by_group(call), m)?;
            }
            self.seen.recent.key.pop();
            if !is_new || is_sorted {
                return Ok(());
            }
        }
        let running = &mut self.running[group];
        let bytes_before = running.bytes;
        running.add(&call.callee, call.result, &self.seen.recent.key, m)?;
        if running.bytes > bytes_before && bytes_before > 0 {
            self.grown_bytes += running.bytes - bytes_before;
            self.is_full = self.running.len() > 1 && m.should_spill(self.grown_bytes);
        }
        Ok(())
    }

    fn visit_ordered(
        &mut self,
        call: &AggregateCall,
        group: usize,
        m: &mut Machine,
        mut visit: impl FnMut(&[Value], &mut Machine) -> Result<()>,
    ) -> Result<()> {
        if group == 0 {
            self.ordered.finish(by_group(call), m)?;
        }
        while let Some(row) = self.ordered.current().filter(|row| row.last() == Some(&Value::Int(group as i64))) {
            m.tick()?;
            visit(&row[..call.args.len()], m)?;
            self.ordered.advance(by_group(call))?;
        }
        Ok(())
    }

    fn value(&mut self, call: &AggregateCall, group: usize, m: &mut Machine) -> Result<Value> {
        if call.order.is_empty() && !self.is_full {
            return self.running[group].value(&call.callee, call.result, m);
        }
        if let Body::OrderedSet(body) = call.callee.function.body {
            let (mut values, mut direct) = (Spool::default(), Vec::new());
            self.visit_ordered(call, group, m, |args, m| {
                if args[0].is_null() { Ok(()) } else { values.push(&args[..1], &[], m) }
            })?;
            m.eval_into(&call.direct, &mut direct)?;
            let sorted = Sorted { count: values.len(), get: &|at| values.with(at, |row| row[0].clone()) };
            let is_null = direct.iter().any(Value::is_null);
            let value =
                if is_null { Ok(Value::Null) } else { body(&m.call(&call.callee, call.result), &direct, sorted) };
            values.clear(m);
            return value;
        }
        let mut running = Running::new(&call.callee, m)?;
        if self.is_full {
            std::mem::swap(&mut running, &mut self.running[group]);
        }
        self.visit_ordered(call, group, m, |args, m| running.add(&call.callee, call.result, args, m))?;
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
    /// Set once the memory has no space for further groups. Each row has a key as in `groups`, the dependents, and for
    /// each call whether it counts, and its values.
    deferred: Option<Box<Sorter>>,
    /// The input's slots hold a row whose presorted keys have ended the current groups.
    has_row: bool,
}

/// The deferred groups that are aggregated at a time.
const DEFERRED_GROUPS_MAX: usize = 256;

fn by_key(aggregate: &Aggregate) -> impl Fn(&[Value], &[Value]) -> Ordering + Copy + use<> {
    let width = key_width(aggregate);
    move |a, b| a[..width].cmp(&b[..width])
}

fn key_width(aggregate: &Aggregate) -> usize {
    aggregate.keys.len() + usize::from(aggregate.sets.is_some())
}

impl State {
    pub fn next(&mut self, aggregate: &Aggregate, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        if inputs.starting {
            self.clear(m);
            self.deferred.take().iter_mut().for_each(|sorter| sorter.clear(m));
            self.calls.resize_with(aggregate.calls.len(), CallState::default);
            self.has_row = false;
            self.fill(aggregate, inputs, m)?;
        }
        if self.position == self.groups.rows.len() {
            self.clear(m);
            if !self.fill_deferred(aggregate, m)? {
                if !self.has_row {
                    return Ok(false);
                }
                self.fill(aggregate, inputs, m)?;
            }
        }
        let group = self.position;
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
            call.seen.clear(m);
            call.ordered.clear(m);
            (call.grown_bytes, call.is_full) = (0, false);
            std::mem::take(&mut call.running).into_iter().for_each(|running| running.release(m));
        }
    }

    fn fill(&mut self, aggregate: &Aggregate, inputs: &mut Inputs, m: &mut Machine) -> Result<()> {
        let (mut keys, mut groups, mut others) = (vec![Value::Null; aggregate.keys.len()], Vec::new(), Vec::new());
        let (is_total, mut bytes_before) = (key_width(aggregate) == 0, None);
        if is_total {
            groups.extend(self.group(aggregate, &mut others, m)?);
        }
        let (mut presorted, mut first) = (Vec::new(), None);
        while std::mem::take(&mut self.has_row) || inputs.next(0, m)? {
            if !aggregate.presorted.is_empty() {
                m.eval_into(&aggregate.presorted, &mut presorted)?;
                self.has_row = *first.get_or_insert_with(|| presorted.clone()) != presorted;
                if self.has_row {
                    break;
                }
            }
            let (exprs, count) = (aggregate.keys.iter().map(|(_, key)| key), self.groups.rows.len());
            if let Some((_, sets)) = &aggregate.sets {
                m.eval_into(exprs, &mut keys)?;
                groups.clear();
                for set in sets.iter().enumerate() {
                    self.set_key_in_set(set, &keys, m)?;
                    groups.extend(self.group(aggregate, &mut others, m)?);
                }
            } else if !is_total {
                self.groups.set_key(exprs, m)?;
                groups.clear();
                groups.extend(self.group(aggregate, &mut others, m)?);
            }
            self.add(aggregate, &groups, &mut others, m)?;
            if self.groups.rows.len() > count {
                // The inputs have taken most of their memory before their first row.
                let used = m.memory().used();
                let bytes = used.saturating_sub(*bytes_before.get_or_insert(used));
                self.deferred = m.should_spill(bytes).then(Box::default);
            }
        }
        // A set without keys has its group even without rows.
        for set in aggregate.sets.iter().flat_map(|(_, sets)| sets).enumerate().filter(|(_, set)| set.is_empty()) {
            self.set_key_in_set(set, &keys, m)?;
            self.group(aggregate, &mut others, m)?;
        }
        self.deferred.as_mut().map_or(Ok(()), |sorter| sorter.finish(by_key(aggregate), m))
    }

    /// Adds the input's row to these groups, and defers it for the `others`, which begin with their keys and dependents.
    #[inline]
    fn add(
        &mut self,
        aggregate: &Aggregate,
        groups: &[usize],
        others: &mut Vec<Vec<Value>>,
        m: &mut Machine,
    ) -> Result<()> {
        for ((_, call), state) in aggregate.calls.iter().zip(&mut self.calls) {
            let counts = state.evaluate(call, m)?;
            groups.iter().filter(|_| counts).try_for_each(|group| state.add(call, *group, m))?;
            for row in others.iter_mut() {
                let values =
                    state.seen.recent.key.iter().filter(|_| counts).cloned().chain(std::iter::repeat(Value::Null));
                row.extend([Value::Bool(counts)].into_iter().chain(values.take(call.args.len() + call.order.len())));
            }
        }
        let Some(sorter) = &mut self.deferred else { return Ok(()) };
        others.drain(..).try_for_each(|row| sorter.push(&row, &[], by_key(aggregate), m))
    }

    /// Aggregates the next deferred groups. False if there are none.
    fn fill_deferred(&mut self, aggregate: &Aggregate, m: &mut Machine) -> Result<bool> {
        let Some(mut sorter) = self.deferred.take() else { return Ok(false) };
        // Clearing a large table would take longer than a batch.
        self.groups = RowSet::default();
        let bytes_before = m.memory().used();
        while let Some(row) = sorter.current() {
            m.tick()?;
            let (key, rest) = row.split_at(key_width(aggregate));
            let (dependents, mut rest) = rest.split_at(aggregate.dependents.len());
            key.clone_into(&mut self.groups.key);
            let bytes = m.memory().used().saturating_sub(bytes_before);
            if (self.groups.rows.len() == DEFERRED_GROUPS_MAX || m.should_spill(bytes)) && self.groups.find().is_none()
            {
                self.deferred = Some(sorter);
                return Ok(true);
            }
            let (group, is_new) = self.groups.insert(m)?;
            if is_new {
                self.begin_group(aggregate, dependents, m)?;
            }
            for ((_, call), state) in aggregate.calls.iter().zip(&mut self.calls) {
                let own;
                (own, rest) = rest.split_at(1 + call.args.len() + call.order.len());
                if own[0].as_bool()? {
                    own[1..].clone_into(&mut state.seen.recent.key);
                    state.add(call, group, m)?;
                }
            }
            sorter.advance(by_key(aggregate))?;
        }
        sorter.clear(m);
        Ok(self.groups.rows.len() > 0)
    }

    fn set_key_in_set(&mut self, (number, set): (usize, &Vec<usize>), keys: &[Value], m: &mut Machine) -> Result<()> {
        self.groups.key.clear();
        self.groups.key.resize(keys.len(), Value::Null);
        set.iter().for_each(|key| self.groups.key[*key] = keys[*key].clone());
        self.groups.key.push(Value::Int(number as i64));
        m.tick()
    }

    /// Finds or creates the group of the current key, or else adds it to the `others`.
    #[inline]
    fn group(&mut self, aggregate: &Aggregate, others: &mut Vec<Vec<Value>>, m: &mut Machine) -> Result<Option<usize>> {
        if let Some(group) = self.groups.find() {
            return Ok(Some(group));
        }
        let mut dependents = Vec::new();
        m.eval_into(aggregate.dependents.iter().map(|(_, value)| value), &mut dependents)?;
        if self.deferred.is_some() {
            others.push([&self.groups.key[..], &dependents].concat());
            return Ok(None);
        }
        let group = self.groups.insert(m)?.0;
        self.begin_group(aggregate, &dependents, m).map(|()| Some(group))
    }

    fn begin_group(&mut self, aggregate: &Aggregate, dependents: &[Value], m: &mut Machine) -> Result<()> {
        if !dependents.is_empty() {
            self.dependents.push(dependents, &[], m)?;
        }
        for ((_, call), state) in
            aggregate.calls.iter().zip(&mut self.calls).filter(|((_, call), _)| call.order.is_empty())
        {
            state.running.push(Running::new(&call.callee, m)?);
        }
        Ok(())
    }
}
