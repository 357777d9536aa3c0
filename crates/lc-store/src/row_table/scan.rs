//! A scan of the table: the active layer's rows, merged with the visible rows below it. It skips known gaps and records
//! new ones, so its cost depends on the rows that exist and not on those that were removed. The first scan of a gap has to
//! step over its rows, and can be limited.

use std::cmp::Ordering;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use super::gaps::{DEAD_ROWS_MIN, Gaps};
use super::layer::{Layer, Range};
use super::merge::{Base, Bounds, Found, Merge};
use super::slots::Slot;
use super::small_ranges::{Collected, Lookup, Rows, SmallRanges};
use crate::Error;
use crate::store::key_after;

/// The parts of a table that a scan reads.
#[derive(Clone, Copy)]
pub(super) struct Stack<'a> {
    pub active: &'a Layer,
    pub sealed: &'a [Arc<Layer>],
    pub base: &'a dyn Base,
    pub gaps: &'a Mutex<Gaps>,
    pub small_ranges: &'a Mutex<SmallRanges>,
}

impl<S: crate::Store + ?Sized> super::RowTable<S> {
    /// The rows of a range that are in the active layer. `from` must be below `to`.
    pub fn recent(&self, from: &[u8], to: &[u8]) -> Vec<(Vec<u8>, Bytes)> {
        let rows = self.active.range(from, Some(to), false);
        rows.map(|slot| Found::Layer(slot).show(|key, value| (key.to_vec(), value.clone()))).collect()
    }
}

pub(super) struct Scan<'a> {
    active: Range<'a>,
    /// `None` until it is needed: many scans end after one row.
    next_active: Option<Option<&'a Slot>>,
    below: Below<'a>,
    next_below: Option<Found<'a>>,
}

impl<'a> Scan<'a> {
    /// `from` must be below `to`.
    pub(super) fn new(stack: Stack<'a>, from: &[u8], to: Option<&[u8]>, down: bool) -> Scan<'a> {
        Scan {
            active: stack.active.range(from, to, down),
            next_active: None,
            below: Below::new(stack, from, to, down),
            next_below: None,
        }
    }

    /// Makes the scan end early once it has stepped over this many removed rows.
    pub(super) fn limit(&mut self, dead_rows_max: u64) {
        self.below.dead_rows_left = dead_rows_max;
    }

    /// How many more removed rows the scan may step over.
    pub(super) fn dead_rows_left(&self) -> u64 {
        self.below.dead_rows_left
    }

    /// The edge between the rows that were scanned and the rest, if the limit has ended the scan.
    pub(super) fn stopped_at(&self) -> Option<Bytes> {
        self.below.stopped_at.clone()
    }
}

impl<'a> Iterator for Scan<'a> {
    type Item = Result<Found<'a>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.next_below.is_none() {
            match self.below.next() {
                Ok(row) => self.next_below = row,
                Err(error) => {
                    self.next_active = Some(None);
                    return Some(Err(error));
                }
            }
        }
        let Some(active) = *self.next_active.get_or_insert_with(|| self.active.next()) else {
            return self.next_below.take().map(Ok);
        };
        if self.below.stopped_at.as_ref().is_some_and(|edge| (active.row.key() < edge.as_ref()) == self.below.down) {
            return None;
        }
        let older_first = if self.below.down { Ordering::Greater } else { Ordering::Less };
        match self.next_below.as_ref().map(|below| below.key().cmp(active.row.key())) {
            Some(order) if order == older_first => return self.next_below.take().map(Ok),
            Some(Ordering::Equal) => self.next_below = None,
            _ => {}
        }
        self.next_active = None;
        Some(Ok(Found::Layer(active)))
    }
}

/// The rows below the active layer that it has not removed.
struct Below<'a> {
    stack: Stack<'a>,
    down: bool,
    /// The range from the last seek to the end of the scan. Unused if the scan needs no seek.
    bounds: Bounds,
    /// `None` once the scan has ended.
    rows: Option<Merge<'a>>,
    /// The last visible key since that seek; empty if there was none.
    last: Vec<u8>,
    dead_rows_left: u64,
    stopped_at: Option<Bytes>,
    /// The rows of a small range that is known, and the index of the next one. They replace `rows`.
    known: Option<(Rows, usize)>,
    /// Set while the rows are collected for later scans.
    collected: Option<Collected>,
}

impl<'a> Below<'a> {
    fn new(stack: Stack<'a>, from: &[u8], to: Option<&[u8]>, down: bool) -> Below<'a> {
        let (bounds, last) = (Bounds { from: Bytes::new(), to: None }, Vec::new());
        let (rows, stopped_at, known, collected) = (None, None, None, None);
        let mut below =
            Below { stack, down, bounds, rows, last, dead_rows_left: u64::MAX, stopped_at, known, collected };
        let start = if down { to } else { Some(from) };
        let past_gap = start.and_then(|start| stack.gaps.lock().skip(start, down));
        let is_far_end = |edge: &[u8]| if down { edge <= from } else { to.is_some_and(|to| edge >= to) };
        if past_gap.as_deref().is_some_and(is_far_end) {
            return below;
        }
        match to.filter(|_| !down).map_or(Lookup::Unwanted, |to| stack.small_ranges.lock().look_up(from, to)) {
            Lookup::Known(rows) => below.known = Some((rows, 0)),
            Lookup::Wanted(collected) => below.collected = Some(collected),
            Lookup::Unwanted => {}
        }
        if below.known.is_none() {
            below.bounds = Bounds::new(from, to);
            below.seek(past_gap);
        }
        below
    }

    /// Continues the scan at this edge of its range; `None`: at the current one.
    fn seek(&mut self, edge: Option<Bytes>) {
        match edge {
            Some(edge) if self.down => self.bounds.to = Some(edge),
            Some(edge) => self.bounds.from = edge,
            None => {}
        }
        self.last.clear();
        let Stack { active, sealed, base, .. } = self.stack;
        self.rows =
            self.bounds.has_keys().then(|| Merge::new(Some(base), sealed, Some(active), &self.bounds, self.down));
    }

    fn next(&mut self) -> Result<Option<Found<'a>>, Error> {
        if let Some((rows, next)) = &mut self.known {
            let mut rest = rows[*next..].iter().inspect(|_| *next += 1);
            let row = rest.find(|(key, _)| !self.stack.active.has_tombstone(key));
            return Ok(row.map(|(key, value)| Found::Stored(key.clone(), Some(value.clone()))));
        }
        let row = self.next_merged();
        match (self.collected.take(), &row) {
            (Some(collected), Ok(Some(row))) => self.collected = collected.with(row.key(), row.value()),
            (Some(collected), Ok(None)) if self.stopped_at.is_none() => {
                self.stack.small_ranges.lock().insert(collected)
            }
            _ => {}
        }
        row
    }

    fn next_merged(&mut self) -> Result<Option<Found<'a>>, Error> {
        let mut dead_rows = 0;
        while let Some(rows) = &mut self.rows {
            let Some((row, is_visible)) = rows.next().transpose().inspect_err(|_| self.rows = None)? else {
                // An empty range is recorded too: the next scan of it does not have to open the store.
                if dead_rows >= DEAD_ROWS_MIN || self.last.is_empty() {
                    self.record(None, dead_rows);
                }
                self.rows = None;
                break;
            };
            if is_visible && !self.stack.active.has_tombstone(row.key()) {
                if dead_rows >= DEAD_ROWS_MIN {
                    self.record(Some(row.key()), dead_rows);
                }
                self.last.clear();
                self.last.extend_from_slice(row.key());
                return Ok(Some(row));
            }
            dead_rows += 1;
            self.dead_rows_left = self.dead_rows_left.saturating_sub(1);
            if self.dead_rows_left == 0 {
                self.stop(self.edge_past(row.key()), dead_rows);
            } else if dead_rows % DEAD_ROWS_MIN == 0 {
                // A long run of removed rows may lead into a known gap.
                let past_gap = self.stack.gaps.lock().skip(row.key(), self.down);
                if past_gap.is_some() {
                    let edge = self.edge_past(row.key());
                    self.record_to(&edge, std::mem::take(&mut dead_rows));
                    self.seek(past_gap);
                }
            }
        }
        Ok(None)
    }

    fn edge_past(&self, key: &[u8]) -> Bytes {
        if self.down { Bytes::copy_from_slice(key) } else { key_after(key) }
    }

    /// Ends the scan within a gap, and leaves the rest of its range to [`super::RowTable::extend_gaps`].
    #[cold]
    fn stop(&mut self, edge: Bytes, dead_rows: u64) {
        self.record_to(&edge, dead_rows);
        let rest = match self.down {
            true => Bounds { from: self.bounds.from.clone(), to: Some(edge.clone()) },
            false => Bounds { from: edge.clone(), to: self.bounds.to.clone() },
        };
        self.stack.gaps.lock().unfinished = Some((rest, self.down));
        (self.rows, self.stopped_at) = (None, Some(edge));
    }

    /// Records the gap from the last visible row to the next one, or to the end of the scan.
    fn record(&self, next: Option<&[u8]>, dead_rows: u64) {
        match (next, self.down) {
            (Some(next), false) => self.record_to(next, dead_rows),
            (Some(next), true) => self.record_to(&key_after(next), dead_rows),
            (None, false) => self.bounds.to.iter().for_each(|to| self.record_to(to, dead_rows)),
            (None, true) => self.record_to(&self.bounds.from, dead_rows),
        }
    }

    fn record_to(&self, edge: &[u8], dead_rows: u64) {
        let mut gaps = self.stack.gaps.lock();
        match (self.last.is_empty(), self.down) {
            (true, false) => gaps.record(&self.bounds.from, edge, dead_rows),
            (false, false) => gaps.record(&key_after(&self.last), edge, dead_rows),
            (true, true) => self.bounds.to.iter().for_each(|to| gaps.record(edge, to, dead_rows)),
            (false, true) => gaps.record(edge, &self.last, dead_rows),
        }
    }
}
