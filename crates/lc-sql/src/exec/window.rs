//! Window functions, computed for one stored partition at a time. It is read only as far as the calls look ahead.

use std::ops::Range;

use lc_sql_syntax::ast::{FrameExclusion, FrameUnit};
use lc_sql_types::{Error, Numeric, Result, SqlState, Value, bail};

use super::aggregate::Running;
use super::{Inputs, Machine};
use crate::expr::{Callee, Expr};
use crate::plan::node::{Edge, Frame, Window, WindowCall, WindowFunction};
use crate::rows::Spool;

/// The rows that are read beyond those that the current row needs.
const BATCH_ROWS: usize = 16;

#[derive(Default)]
pub(super) struct State {
    /// The partition keys, the sort keys and the saved slots. The first row of the next partition may follow.
    rows: Spool,
    /// The first row of each group of peers, then the length of the partition once it is complete.
    peers: Spool,
    len: usize,
    is_complete: bool,
    /// The keys of the last row so far.
    last_keys: Vec<Value>,
    lookahead: Option<usize>,
    /// The rows of the current group.
    own_peers: Range<usize>,
    row: usize,
    group: usize,
    calls: Vec<CallState>,
}

#[derive(Default)]
struct CallState {
    /// For each row, the arguments and the result of the filter.
    args: Spool,
    /// An aggregate over some rows, and its value.
    running: Option<(Running, Range<usize>, Option<Value>)>,
}

/// The current row within its partition.
struct Place<'a> {
    window: &'a Window,
    rows: &'a Spool,
    peers: &'a Spool,
    own_peers: Range<usize>,
    len: usize,
    row: usize,
    group: usize,
}

impl State {
    pub fn next(&mut self, window: &Window, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        self.row += 1;
        if (inputs.starting || self.row == self.len) && !self.next_partition(window, inputs, m)? {
            return Ok(false);
        }
        let begins_group = self.row == self.own_peers.end;
        self.group += usize::from(begins_group && self.row > 0);
        if !self.is_complete && !self.has_enough(0) {
            self.rows.load(self.len - 1, &window.saved, &mut m.vars.slots)?;
            let has_row = inputs.next(0, m)?;
            self.read(window, has_row, inputs, m)?;
        }
        if begins_group {
            self.own_peers = self.row..first_row(&self.peers, self.group + 1)?;
        }
        self.rows.load(self.row, &window.saved, &mut m.vars.slots)?;
        let place = Place {
            window,
            rows: &self.rows,
            peers: &self.peers,
            own_peers: self.own_peers.clone(),
            len: self.len,
            row: self.row,
            group: self.group,
        };
        for ((slot, call), state) in window.calls.iter().zip(&mut self.calls) {
            m.vars.slots[*slot] = state.value(call, &place, m)?;
        }
        Ok(true)
    }

    fn next_partition(&mut self, window: &Window, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        // Loading the row that was read ahead also gives the input its slots back as it left them.
        let has_row = if inputs.starting {
            self.lookahead = window.lookahead();
            inputs.next(0, m)?
        } else {
            self.rows.load(self.row, &window.saved, &mut m.vars.slots)?
        };
        self.rows.clear(m);
        self.peers.clear(m);
        self.calls.resize_with(window.calls.len(), CallState::default);
        for call in &mut self.calls {
            call.args.clear(m);
            call.running.take().into_iter().for_each(|(running, ..)| running.release(m));
        }
        (self.row, self.group, self.len, self.own_peers, self.is_complete) = (0, 0, 0, 0..0, false);
        self.read(window, has_row, inputs, m).map(|()| has_row)
    }

    /// Whether the current row's peers have ended, and the rows that it looks at and some more have been read.
    fn has_enough(&self, more: usize) -> bool {
        self.peers.len() > self.group + 1
            && self.lookahead.is_some_and(|rows| self.len - self.row > rows.saturating_add(more + 1))
    }

    /// Stores rows of the partition, beginning with that in the input's slots.
    fn read(&mut self, window: &Window, mut has_row: bool, inputs: &mut Inputs, m: &mut Machine) -> Result<()> {
        let mut values = Vec::new();
        while has_row {
            m.eval_into(window.partition.iter().chain(window.order.iter().map(|key| &key.expr)), &mut values)?;
            self.rows.push(&values, &window.saved, m)?;
            if self.len > 0 && !self.last_keys.starts_with(&values[..window.partition.len()]) {
                break;
            } else if self.len == 0 || self.last_keys != values {
                self.peers.push(&[Value::Int(self.len as i64)], &[], m)?;
                std::mem::swap(&mut self.last_keys, &mut values);
            }
            for ((_, call), state) in window.calls.iter().zip(&mut self.calls) {
                let counts = m.holds(call.filter.as_slice())?;
                m.eval_into(call.args.iter().filter(|_| counts), &mut values)?;
                values.resize(call.args.len() + call.filter.iter().len(), Value::Bool(counts));
                if !values.is_empty() {
                    state.args.push(&values, &[], m)?;
                }
            }
            self.len += 1;
            if self.has_enough(BATCH_ROWS) {
                return Ok(());
            }
            has_row = inputs.next(0, m)?;
        }
        self.is_complete = true;
        self.peers.push(&[Value::Int(self.len as i64)], &[], m)
    }
}

fn first_row(peers: &Spool, group: usize) -> Result<usize> {
    Ok(peers.with(group, |row| row[0].as_int())?? as usize)
}

fn is_nan(value: &Value) -> bool {
    match value {
        Value::Float(number) => number.is_nan(),
        Value::Numeric(number) => number.to_f64().is_nan(),
        _ => false,
    }
}

fn frame_offset(offset: &Expr, m: &mut Machine) -> Result<Value> {
    let offset = m.eval(offset)?;
    let is_valid = match &offset {
        Value::Int(number) => *number >= 0,
        Value::Float(number) => *number >= 0.0,
        Value::Numeric(number) => *number >= Numeric::from(0) && !number.to_f64().is_nan(),
        Value::Interval(interval) => interval.span() >= 0,
        _ => bail!(NULL_VALUE_NOT_ALLOWED, "frame offset must not be null"),
    };
    if !is_valid {
        bail!(INVALID_PRECEDING_OR_FOLLOWING_SIZE, "frame offset must not be negative");
    }
    Ok(offset)
}

impl Place<'_> {
    /// The first row of the frame if `end` is 0, and the row after its last if `end` is 1.
    fn edge(&self, frame: &Frame, end: usize, m: &mut Machine) -> Result<usize> {
        let steps = match &frame.edges[end] {
            Edge::Unbounded => return Ok(self.len * end),
            Edge::Current => 0,
            Edge::Offset { offset, preceding, target: None } => {
                frame_offset(offset, m)?.as_int()? * if *preceding { -1 } else { 1 }
            }
            Edge::Offset { offset, preceding, target: Some(target) } => {
                frame_offset(offset, m)?;
                return self.range_edge(target, *preceding, end, m);
            }
        };
        let moved = |from: usize, last: usize| (from + end).saturating_add_signed(steps as isize).min(last);
        Ok(if frame.unit == FrameUnit::Rows {
            moved(self.row, self.len)
        } else {
            first_row(self.peers, moved(self.group, self.peers.len() - 1))?
        })
    }

    fn range_edge(&self, target: &Expr, preceding: bool, end: usize, m: &mut Machine) -> Result<usize> {
        // A target that overflows lies beyond all keys but NULL.
        let target = match m.eval(target) {
            Err(error)
                if matches!(error.state, SqlState::NUMERIC_VALUE_OUT_OF_RANGE | SqlState::DATETIME_FIELD_OVERFLOW) =>
            {
                None
            }
            outcome => Some(outcome?),
        };
        let order = self.window.order[0].order;
        let key_of = |row: usize| self.rows.with(row, |row| row[self.window.partition.len()].clone());
        // Infinity minus infinity: every number is within that distance.
        let spans_all = target.as_ref().is_some_and(is_nan) && !is_nan(&key_of(self.row)?);
        let is_before = |key: &Value| match (key, &target) {
            (key, Some(_)) if spans_all && !key.is_null() && !is_nan(key) => end == 1,
            (key, Some(_)) if spans_all && is_nan(key) => order.descending,
            (key, Some(target)) => order.compare(key, target).is_lt() || end == 1 && key == target,
            (Value::Null, None) => order.nulls_first,
            (_, None) => !preceding,
        };
        // The search begins at the current group and doubles its steps, because distant rows may be in a file.
        let is_group_before = |group: usize| Ok::<_, Error>(is_before(&key_of(first_row(self.peers, group)?)?));
        let (mut low, mut high, mut probe, mut step) = (0, self.peers.len() - 1, self.group, 1);
        while low < high {
            let next = if is_group_before(probe)? {
                low = probe + 1;
                probe + step
            } else {
                high = probe;
                probe.wrapping_sub(step)
            };
            (probe, step) =
                if step > 0 && (low..high).contains(&next) { (next, step * 2) } else { (low.midpoint(high), 0) };
        }
        first_row(self.peers, low)
    }

    /// The rows of the frame: those before the excluded ones, the current row if it stays, and those after them.
    fn frame(&self, frame: &Frame, m: &mut Machine) -> Result<[Range<usize>; 3]> {
        let start = self.edge(frame, 0, m)?;
        let end = self.edge(frame, 1, m)?.max(start);
        let excluded = match frame.exclusion {
            FrameExclusion::NoOthers => end..end,
            FrameExclusion::CurrentRow => self.row..self.row + 1,
            FrameExclusion::Group | FrameExclusion::Ties => self.own_peers.clone(),
        };
        let kept = self.row..self.row + usize::from(frame.exclusion == FrameExclusion::Ties);
        Ok([start..excluded.start, kept, excluded.end..end]
            .map(|part| part.start.clamp(start, end)..part.end.clamp(start, end)))
    }

    /// The first buckets have one row more than the others.
    fn bucket(&self, buckets: usize) -> usize {
        let (size, larger) = (self.len / buckets, self.len % buckets);
        if self.row < larger * (size + 1) { self.row / (size + 1) } else { (self.row - larger) / size }
    }
}

impl CallState {
    fn value(&mut self, call: &WindowCall, place: &Place, m: &mut Machine) -> Result<Value> {
        let ordinal = |index: usize| Value::Int(index as i64 + 1);
        let argument = |at: usize| self.args.with(place.row, |args| args.get(at).cloned());
        let at = |row: usize| self.args.with(row, |args| args[0].clone());
        Ok(match &call.function {
            WindowFunction::RowNumber => ordinal(place.row),
            WindowFunction::Rank => ordinal(place.own_peers.start),
            WindowFunction::DenseRank => ordinal(place.group),
            WindowFunction::PercentRank => Value::Float(place.own_peers.start as f64 / (place.len - 1).max(1) as f64),
            WindowFunction::CumeDist => Value::Float(place.own_peers.end as f64 / place.len as f64),
            WindowFunction::Ntile => match at(0)? {
                Value::Int(buckets @ 1..) => ordinal(place.bucket(buckets as usize)),
                Value::Null => Value::Null,
                _ => bail!(INVALID_ARGUMENT_FOR_NTILE, "argument of ntile must be greater than zero"),
            },
            WindowFunction::Lag | WindowFunction::Lead => {
                let Value::Int(steps) = argument(1)?.unwrap_or(Value::Int(1)) else { return Ok(Value::Null) };
                let row = place
                    .row
                    .checked_add_signed(if call.function == WindowFunction::Lag { -steps } else { steps } as isize);
                row.filter(|row| *row < place.len).map_or_else(|| argument(2).map(Value::from), at)?
            }
            WindowFunction::LastValue => {
                place.frame(&call.frame, m)?.into_iter().flatten().next_back().map(at).transpose()?.into()
            }
            WindowFunction::FirstValue | WindowFunction::NthValue => match argument(1)?.unwrap_or(Value::Int(1)) {
                Value::Int(number @ 1..) => place
                    .frame(&call.frame, m)?
                    .into_iter()
                    .flatten()
                    .nth(number as usize - 1)
                    .map(at)
                    .transpose()?
                    .into(),
                Value::Null => Value::Null,
                _ => bail!(INVALID_ARGUMENT_FOR_NTH_VALUE, "argument of nth_value must be greater than zero"),
            },
            WindowFunction::Aggregate(callee) => self.aggregate(call, callee, place.frame(&call.frame, m)?, m)?,
        })
    }

    /// Calls `visit` with a row's arguments, unless the filter rejects it.
    fn visit(args: &Spool, call: &WindowCall, row: usize, mut visit: impl FnMut(&[Value]) -> Result<()>) -> Result<()> {
        // A call without arguments and filter has no stored rows.
        if args.len() == 0 {
            return visit(&[]);
        }
        args.with(row, |row| match row.split_at(call.args.len()) {
            (_, [Value::Bool(false)]) => Ok(()),
            (args, _) => visit(args),
        })?
    }

    /// Continues the previous row's aggregate if the frame has moved forward, and the aggregate can drop the rows that left it.
    fn aggregate(
        &mut self,
        call: &WindowCall,
        callee: &Callee,
        [first, second, third]: [Range<usize>; 3],
        m: &mut Machine,
    ) -> Result<Value> {
        let mut continues = call.frame.exclusion == FrameExclusion::NoOthers;
        if let Some((running, old, value)) = &mut self.running {
            continues &= (old.start..=old.end).contains(&first.start) && old.end <= first.end;
            while continues && old.start < first.start {
                CallState::visit(&self.args, call, old.start, |args| {
                    running.remove(callee, call.result, args, m).map(|can| (continues, *value) = (can, None))
                })?;
                old.start += 1;
            }
        }
        if let Some((stale, ..)) = self.running.take_if(|_| !continues) {
            stale.release(m);
        }
        let (running, covered, value) = match &mut self.running {
            Some(running) => running,
            none => none.insert((Running::new(callee, m)?, first.start..first.start, None)),
        };
        for row in (covered.end..first.end).chain(second).chain(third) {
            m.tick()?;
            CallState::visit(&self.args, call, row, |args| {
                running.add(callee, call.result, args, m).map(|()| *value = None)
            })?;
        }
        *covered = first;
        match value {
            Some(value) => Ok(value.clone()),
            None => Ok(value.insert(running.value(callee, call.result, m)?).clone()),
        }
    }
}
