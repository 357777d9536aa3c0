//! The sources of rows: tables, system tables and functions.

use std::ops::Bound;

use lc_sql_txn::{Direction, Partition, Partitions};
use lc_sql_types::{Body, Error, Result, Value};
use smallvec::SmallVec;

use super::eval::sorted_set;
use super::row_set::RowSet;
use super::{Inputs, Machine};
use crate::access;
use crate::expr::{Expr, Op};
use crate::plan::node::{Functions, IndexPath, Probe, Scan, SystemScan, TermLookup};
use crate::rows::Rows;
use crate::schema::Index;
use crate::state::{Target, Use};
use crate::stored::Interpreter;
use crate::table::{
    Reader, TermSearch, index_range, likely_partition, readable, request_rerun, require_readable, row_storage,
};

/// The values to look up in one key, in ascending order.
type Choices = SmallVec<Value, 1>;

fn choices(probe: &Probe, m: &mut Machine) -> Result<Choices> {
    let mut values = match probe {
        Probe::Null => return Ok(Choices::from([Value::Null])),
        Probe::One(value) => Choices::from([m.eval(value)?]),
        Probe::Any(array) => {
            if let Value::Array(array) = m.eval(array)? {
                sorted_set(&array).into()
            } else {
                Choices::new()
            }
        }
    };
    values.retain(|value| !value.is_null());
    Ok(values)
}

/// The low and the high bound of a path. None if no row can match.
fn bounds(path: &IndexPath, m: &mut Machine) -> Result<Option<[Bound<Value>; 2]>> {
    if let Some((kind, pattern)) = &path.pattern {
        let Value::Text(pattern) = m.eval(pattern)? else { return Ok(None) };
        let prefix = kind.prefix(&pattern);
        let after = prefix
            .char_indices()
            .rev()
            .find_map(|(at, last)| Some(format!("{}{}", &prefix[..at], (last..=char::MAX).nth(1)?)));
        return Ok(Some([
            Bound::Included(prefix.into()),
            after.map_or(Bound::Unbounded, |after| Bound::Excluded(after.into())),
        ]));
    }
    let mut bounds = [Bound::Unbounded, Bound::Unbounded];
    for (bound, planned) in bounds.iter_mut().zip([&path.low, &path.high]) {
        if let Bound::Included(expr) | Bound::Excluded(expr) = planned {
            match m.eval(expr)? {
                Value::Null => return Ok(None),
                value => *bound = planned.as_ref().map(|_| value),
            }
        }
    }
    Ok(Some(bounds))
}

#[derive(Default)]
pub(super) struct TableState {
    reader: Option<Reader>,
    lookups: Lookups,
    /// The ids of the returned rows, if several paths can find the same row.
    seen: Option<Box<RowSet>>,
    /// Where the current row is stored.
    partition: Partitions,
    /// Set if the scan finds the rows that its statement changes.
    target: Option<Target>,
}

/// Steps through the paths of a scan, and through the combinations of each path's choices.
#[derive(Default)]
struct Lookups {
    started_paths: usize,
    choices: SmallVec<Choices, 2>,
    combinations: std::ops::Range<usize>,
    /// The partitions that may have rows, but are not in the snapshot.
    unread: Partitions,
    /// If there are any, the current unique key until its row is found.
    unfound: Option<Vec<Value>>,
    /// Set while the current path is that of an inverted index.
    terms: Option<Box<TermSearch>>,
}

/// Fails, either to run again with more partitions or because the session may not read them.
fn widen<T>(scan: &Scan, partitions: Partitions, m: &mut Machine) -> Result<T> {
    require_readable(m.cx, &scan.table, partitions)?;
    m.cx.session.attempt.missing |= partitions;
    Err(request_rerun(m.cx))
}

impl Lookups {
    /// False if the index cannot exclude any row.
    fn start_path(&mut self, index: &Index, path: &IndexPath, partitions: Partitions, m: &mut Machine) -> Result<bool> {
        self.terms = None;
        if index.is_inverted() {
            let mut conditions = Vec::new();
            for TermLookup { key, terms, operator, operand } in &path.terms {
                let query = terms.lookup(operator, &m.eval(operand)?, m.cx)?;
                conditions.extend((!query.matches_all()).then_some((*key, query)));
            }
            self.terms = (!conditions.is_empty())
                .then(|| TermSearch::new(m.cx, m.snapshot, index, partitions, conditions).into());
            return Ok(self.terms.is_some());
        }
        self.choices.clear();
        for (probe, key) in path.equal.iter().zip(&index.keys) {
            let mut values = choices(probe, m)?;
            if key.order.is_linguistic() {
                values.sort_by_cached_key(|value| key.order.sort_key(value));
            }
            self.choices.push(values);
        }
        self.combinations = 0..self.choices.iter().map(Choices::len).product();
        Ok(true)
    }

    /// Starts the reader on the next range. False if there is none.
    fn open_next(&mut self, scan: &Scan, reader: &mut Reader, m: &mut Machine) -> Result<bool> {
        if let Some(key) = self.unfound.take() {
            let index = &scan.table.indexes[scan.paths[self.started_paths - 1].index];
            let others = readable(m.cx, self.unread)?;
            let likely = likely_partition(m.cx.txn, index, others, &key)?.map_or(others, Partitions::from);
            return widen(scan, if likely.is_empty() { self.unread } else { likely }, m);
        }
        loop {
            m.tick()?;
            if let Some(id) = self.terms.as_mut().map_or(Ok(None), |search| search.next(m.cx))? {
                reader.scan_row(m.snapshot, id);
                return Ok(true);
            }
            let Some(mut combination) = self.combinations.next() else {
                let Some(path) = scan.paths.get(self.started_paths) else { return Ok(false) };
                self.started_paths += 1;
                if !self.start_path(&scan.table.indexes[path.index], path, reader.partitions(), m)? {
                    reader.scan(m.snapshot);
                    return Ok(true);
                }
                continue;
            };
            let path = &scan.paths[self.started_paths - 1];
            let index = &scan.table.indexes[path.index];
            let mut equal = SmallVec::<Value, 4>::new();
            for (choices, key) in self.choices.iter().zip(&index.keys).rev() {
                let rank = combination % choices.len();
                combination /= choices.len();
                equal.push(
                    choices[if key.descending == path.backward { rank } else { choices.len() - 1 - rank }].clone(),
                );
            }
            equal.reverse();
            let is_bounded = path.skips_nulls || path.pattern.is_some();
            match bounds(path, m)? {
                None => continue,
                Some(_) if !is_bounded && !path.backward => reader.lookup(m.snapshot, index, &equal),
                Some([low, high]) => {
                    let direction = if path.backward { Direction::Backward } else { Direction::Forward };
                    reader.scan_index(
                        m.snapshot,
                        index,
                        index_range(index, &equal, is_bounded.then_some([low.as_ref(), high.as_ref()])),
                        direction,
                    );
                }
            }
            self.unfound = (!self.unread.is_empty()).then(|| equal.to_vec());
            return Ok(true);
        }
    }
}

impl TableState {
    /// Notes that the values of the current row can reach other rows.
    #[inline]
    pub fn note_row(&self, m: &Machine) {
        m.cx.session.reads.add_rows(self.partition, self.target);
    }

    pub fn next(&mut self, scan: &Scan, starting: bool, m: &mut Machine) -> Result<bool> {
        let reader = self.reader.get_or_insert_with(|| Reader::new(&scan.table, &scan.needed));
        if starting {
            if scan.table.materialized.as_ref().is_some_and(|it| !it.is_populated) {
                return Err(lc_sql_types::error!(
                    OBJECT_NOT_IN_PREREQUISITE_STATE,
                    "materialized view \"{}\" has not been populated",
                    scan.table.name
                )
                .with_hint("Use the REFRESH MATERIALIZED VIEW command."));
            }
            (self.lookups.started_paths, self.lookups.combinations, self.lookups.terms) = (0, 0..0, None);
            let wanted = m.scanned_partitions(scan, false)?;
            let read = wanted & m.snapshot.partitions();
            (self.lookups.unread, self.lookups.unfound) = (wanted - read, None);
            if read != wanted && !scan.is_lookup {
                return widen(scan, wanted - read, m);
            }
            access::note(m.cx, &scan.table, read, Use::Read);
            self.target = m.vars.targets.iter().find(|it| it.0 == scan.first_of_named).map(|it| it.1);
            reader.within(read);
            if scan.paths.len() > 1 {
                self.seen.get_or_insert_default().clear(m);
            }
            if scan.paths.is_empty() {
                reader.scan(m.snapshot);
            } else if !self.lookups.open_next(scan, reader, m)? {
                return Ok(false);
            }
        }
        loop {
            let path = scan.paths.get(self.lookups.started_paths.wrapping_sub(1));
            let covering = path.and_then(|path| Some((&scan.table.indexes[path.index], path.covering.as_deref()?)));
            while let Some(id) =
                reader.next_through(m.cx.txn, &mut m.vars.slots[scan.first..scan.row_id()], covering)?
            {
                m.vars.slots[scan.row_id()] = Value::Int(id as i64);
                self.partition = Partition::of_row(id).into();
                if m.vars.exposes_rejected_rows {
                    m.cx.session.reads.add_rows(self.partition, self.target);
                }
                if self.lookups.unfound.take().is_some() && m.vars.checks_moves {
                    let others = readable(m.cx, self.lookups.unread)?;
                    if !others.is_empty() && m.cx.txn.may_have_moved(row_storage(&scan.table, id), &id.to_be_bytes())? {
                        return widen(scan, others, m);
                    }
                }
                if !m.holds(&scan.policy)? {
                    m.tick()?;
                    continue;
                }
                let Some(seen) = &mut self.seen else { return Ok(true) };
                seen.key.clear();
                seen.key.push(Value::Int(id as i64));
                if seen.insert(m)?.1 {
                    return Ok(true);
                }
                m.tick()?;
            }
            if !self.lookups.open_next(scan, reader, m)? {
                return Ok(false);
            }
        }
    }
}

#[derive(Default)]
pub(super) struct SystemState {
    rows: std::vec::IntoIter<Vec<Value>>,
    memory: Rows,
}

impl SystemState {
    pub fn next(&mut self, scan: &SystemScan, starting: bool, m: &mut Machine) -> Result<bool> {
        if starting {
            let mut rows = Vec::new();
            match &scan.key {
                None => rows = scan.table.rows(m.cx, None, None)?,
                Some((position, probe)) => {
                    let namespace = scan.namespace.as_ref().map(|name| m.eval(name)).transpose()?;
                    let namespace = namespace.as_ref().and_then(|name| name.as_str().ok());
                    for value in choices(probe, m)? {
                        m.tick()?;
                        rows.extend(scan.table.rows(m.cx, Some((*position, &value)), namespace)?);
                    }
                }
            }
            self.memory.clear(m);
            self.memory.charge(rows.iter().flatten().map(Value::memory_bytes).sum(), m)?;
            self.rows = rows.into_iter();
        }
        let Some(row) = self.rows.next() else { return Ok(false) };
        m.vars.slots[scan.first..][..scan.table.columns.len()]
            .iter_mut()
            .zip(row)
            .for_each(|(slot, value)| *slot = value);
        Ok(true)
    }
}

#[derive(Default)]
pub(super) struct FunctionState {
    /// The remaining rows of each call for the current input row.
    results: Vec<std::iter::Fuse<CallRows>>,
    ordinal: i64,
}

type CallRows = Box<dyn Iterator<Item = Result<Vec<Value>>>>;

/// The columns of a function become a record if there is only one slot for them.
fn start_call(call: &Expr, slots: usize, m: &mut Machine) -> Result<CallRows> {
    match &call.op {
        Op::Stored(stored) if call.returns_set() => {
            let mut args = Vec::new();
            m.eval_into(&call.args, &mut args)?;
            let mut result = m.cx.call_for_rows(stored, &args)?;
            return Ok(Box::new((0..result.rows.len()).map(move |at| result.rows.get(at).map(<[_]>::to_vec))));
        }
        &Op::Transition(is_new) => {
            let statement =
                m.cx.session.code.statement.clone().ok_or_else(|| Error::internal("no trigger is running"))?;
            let (side, count) = (usize::from(is_new), statement.rows[usize::from(is_new)].borrow().rows.len());
            return Ok(Box::new((0..count).map(move |at| statement.rows[side].borrow().rows.with(at, <[_]>::to_vec))));
        }
        _ => {}
    }
    if let Op::Call(callee) = &call.op
        && let Body::Set(body) = callee.function.body
    {
        let mut args = Vec::new();
        m.eval_into(&call.args, &mut args)?;
        if callee.function.strict && args.iter().any(Value::is_null) {
            return Ok(Box::new(std::iter::empty()));
        }
        let rows = body(&m.call(callee, call.ty), &args)?;
        if callee.function.signature.columns.len() <= slots {
            return Ok(rows);
        }
        let fields = callee.fields();
        return Ok(Box::new(rows.map(move |row| Ok(vec![Value::record(fields.clone(), row?)?]))));
    }
    Ok(Box::new(std::iter::once(Ok(vec![m.eval(call)?]))))
}

impl FunctionState {
    pub fn next(&mut self, functions: &Functions, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        if inputs.starting {
            self.results.clear();
        }
        loop {
            let mut found = false;
            for (rows, (_, slots)) in self.results.iter_mut().zip(&functions.calls) {
                let row = rows.next().transpose()?;
                found |= row.is_some();
                match row {
                    Some(row) => m.restore(slots, &row),
                    None => m.clear(slots),
                }
            }
            if found {
                self.ordinal += 1;
                m.restore(functions.ordinality.as_slice(), &[Value::Int(self.ordinal)]);
                return Ok(true);
            } else if !inputs.next(0, m)? {
                return Ok(false);
            }
            self.results = functions
                .calls
                .iter()
                .map(|(call, slots)| Ok(start_call(call, slots.len(), m)?.fuse()))
                .collect::<Result<_>>()?;
            self.ordinal = 0;
        }
    }
}
