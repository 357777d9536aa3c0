//! `ORDER BY` and `LIMIT`.

use std::cmp::Ordering;
use std::mem;

use lc_sql_types::{Result, Value, bail};

use super::spill::Sorter;
use super::{Inputs, Machine};
use crate::expr::Expr;
use crate::plan::node::{Limit, Sort, SortKey};
use crate::rows::{Rows, load};

/// The rows that are sorted between two checks for interrupts.
const RUN_ROWS: usize = 1 << 16;
/// A batch of presorted rows ends at the first change of their keys after this many.
const BATCH_ROWS_MIN: usize = 32;

#[inline]
pub(super) fn compare(keys: &[SortKey], a: &[Value], b: &[Value]) -> Ordering {
    keys.iter()
        .zip(a.iter().zip(b))
        .map(|(key, (a, b))| key.order.compare(a, b))
        .find(|order| order.is_ne())
        .unwrap_or(Ordering::Equal)
}

/// The positions of the rows in a stable order.
pub(super) fn sorted(rows: &Rows, m: &Machine, compare: impl Fn(&[Value], &[Value]) -> Ordering) -> Result<Vec<u32>> {
    let mut order: Vec<_> = (0..rows.len() as u32).collect();
    // Each later pass finds sorted runs, and only merges them.
    let mut run = RUN_ROWS;
    loop {
        for part in order.chunks_mut(run) {
            m.cx.check_interrupts()?;
            part.sort_by(|a, b| compare(rows.get(*a as usize), rows.get(*b as usize)));
        }
        if run >= order.len() {
            return Ok(order);
        }
        run *= 4;
    }
}

#[derive(Default)]
pub(super) struct SortState {
    /// The keys, then the saved slots. With a presorted input, it has one batch of rows at a time.
    sorter: Sorter,
    /// The saved slots of the first row of the next batch.
    ahead: Option<Vec<Value>>,
}

impl SortState {
    pub fn next(&mut self, sort: &Sort, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        if inputs.starting {
            self.ahead = None;
        }
        if inputs.starting || self.ahead.is_some() && self.sorter.current().is_none() {
            self.fill(sort, inputs, m)?;
        }
        let Some(row) = self.sorter.current() else {
            self.sorter.clear(m);
            return Ok(false);
        };
        load(row, &sort.saved, &mut m.vars.slots);
        self.sorter.advance(|a: &[Value], b: &[Value]| compare(&sort.keys, a, b)).map(|()| true)
    }

    /// For a top-n, the buffer is cut back to the best n when it has twice as many. The n-th then rejects later rows.
    fn fill(&mut self, sort: &Sort, inputs: &mut Inputs, m: &mut Machine) -> Result<()> {
        let mut key = Vec::new();
        m.eval_into(&sort.top, &mut key)?;
        let counts = key.iter().map(|count| if let Value::Int(count) = count { *count as usize } else { usize::MAX });
        let top = counts.reduce(usize::saturating_add).unwrap_or(usize::MAX).max(1);
        let (by_keys, mut is_cut) = (|a: &[Value], b: &[Value]| compare(&sort.keys, a, b), false);
        self.sorter.clear(m);
        // This also gives the input its slots back as it left them.
        let mut has_row = self.ahead.take().map(|row| m.restore(&sort.saved, &row)).is_some();
        let (mut count, mut last) = (0, Vec::new());
        while mem::take(&mut has_row) || inputs.next(0, m)? {
            m.eval_into(sort.keys.iter().map(|key| &key.expr), &mut key)?;
            count += 1;
            if sort.presorted > 0 && count == top.min(BATCH_ROWS_MIN) {
                last = key[..sort.presorted].to_vec();
            } else if !key.starts_with(&last) {
                self.ahead = Some(sort.saved.iter().map(|slot| m.vars.slots[*slot].clone()).collect());
                break;
            }
            if is_cut && !self.sorter.has_spilled() && by_keys(&key, self.sorter.rows.get(top - 1)).is_ge() {
                continue;
            }
            self.sorter.push(&key, &sort.saved, by_keys, m)?;
            let rows = &mut self.sorter.rows;
            if rows.len() / 2 >= top.max(16) {
                let mut best = Rows::default();
                sorted(rows, m, by_keys)?[..top]
                    .iter()
                    .try_for_each(|row| best.push(rows.get(*row as usize), &[], m))?;
                rows.clear(m);
                (*rows, is_cut) = (best, true);
            }
        }
        self.sorter.finish(by_keys, m)
    }
}

#[derive(Default)]
pub(super) struct LimitState {
    remaining: i64,
    /// With `WITH TIES`, the keys of the last row within the limit.
    last: Vec<Value>,
}

fn count(expr: &Option<Expr>, m: &mut Machine) -> Result<Option<i64>> {
    let Some(expr) = expr else { return Ok(None) };
    m.eval(expr)?.non_null().map(Value::as_int).transpose()
}

impl LimitState {
    pub fn next(&mut self, limit: &Limit, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        if inputs.starting {
            let mut offset = count(&limit.offset, m)?.unwrap_or(0);
            self.remaining = count(&limit.count, m)?.unwrap_or(i64::MAX);
            match (offset, self.remaining) {
                (..0, _) => bail!(INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE, "OFFSET must not be negative"),
                (_, ..0) => bail!(INVALID_ROW_COUNT_IN_LIMIT_CLAUSE, "LIMIT must not be negative"),
                (_, 0) => return Ok(false),
                _ => {}
            }
            if let Some(locked) = m.vars.locked_rows.as_ref().filter(|_| inputs.nodes[0].lock_steps() > 0) {
                // The rows of earlier runs count.
                let earlier = locked.kept.len() as i64;
                (offset, self.remaining) = (offset - earlier, (self.remaining - (earlier - offset).max(0)).max(0));
            }
            while offset > 0 && inputs.next(0, m)? {
                offset -= 1;
            }
        }
        if self.remaining == 0 && limit.ties.is_empty() || !inputs.next(0, m)? {
            return Ok(false);
        }
        if self.remaining > 0 {
            self.remaining -= 1;
            return m.eval_into(&limit.ties, &mut self.last).map(|()| true);
        }
        limit.ties.iter().zip(&self.last).try_fold(true, |is_tie, (key, last)| Ok(is_tie && m.eval(key)? == *last))
    }
}
