//! Draws rows evenly from a table of any size, with a bounded number of reads.
//!
//! All tables of a database share one sequence of row ids, so those of one table have gaps of any length. The sampler keeps
//! splitting the range of ids that seems to have the most rows, and takes the first row of each range.

use std::collections::BinaryHeap;
use std::time::Duration;

use lc_sql_txn::{KeyRange, Partitions, Scan, StorageId};
use lc_sql_types::{Result, Value, encode_value};

use crate::context::Context;
use crate::schema::Table;
use crate::table::{RowId, decode_complete, row_id};

const ROWS: usize = 1000;
const READS_MAX: usize = 4 * ROWS;
/// Each read takes this many rows, to see how dense their ids are.
const ROWS_PER_READ: usize = 8;
/// A statement waits for the sample, and the rows may be in a bucket.
const TIME_MAX: Duration = Duration::from_millis(500);
/// Larger values are counted as distinct, and not kept.
const VALUE_BYTES_MAX: usize = 256;

/// The sampled values of one column.
#[derive(Clone, Default)]
pub(super) struct Column {
    pub rows: usize,
    pub nulls: usize,
    /// The others, unless they are large.
    pub values: Vec<Value>,
    pub stored_bytes: usize,
}

/// A range of ids whose first row is in the sample. The order of the fields makes the fullest range the greatest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Range {
    rows: u64,
    first: RowId,
    last: RowId,
    /// The typical distance between two ids.
    step: u64,
    storage: StorageId,
}

struct Sampler<'a, 'c> {
    cx: &'a Context<'c>,
    table: &'a Table,

    columns: Vec<Column>,
    ranges: BinaryHeap<Range>,
    taken: usize,
}

pub(super) fn columns(cx: &Context, table: &Table, partitions: Partitions) -> Result<Vec<Column>> {
    let (columns, deadline) = (vec![Column::default(); table.columns.len()], cx.session.now() + TIME_MAX);
    let mut sampler = Sampler { cx, table, columns, ranges: BinaryHeap::new(), taken: 0 };
    for partition in partitions.iter() {
        sampler.read(table.storage.in_partition(partition), 0, RowId::MAX)?;
    }
    for read in 0..READS_MAX as u64 {
        cx.check_interrupts()?;
        let Some(range) = sampler.ranges.pop().filter(|_| sampler.taken < ROWS && cx.session.now() < deadline) else {
            break;
        };
        // Exact halves would fall into step with periodic values.
        let (width, scattered) = (range.last - range.first, read.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 8);
        let middle = range.first + width / 3 + scattered % (width / 3 + 1);
        let step = sampler.read(range.storage, middle + 1, range.last)?.min(range.step);
        sampler.keep(Range { last: middle, step, ..range });
    }
    Ok(sampler.columns)
}

impl Sampler<'_, '_> {
    /// Takes the first row of a range, if there is one. Returns the distance between the ids there.
    fn read(&mut self, storage: StorageId, first: RowId, last: RowId) -> Result<u64> {
        let range = KeyRange {
            start: first.to_be_bytes().into(),
            end: last.checked_add(1).map(|end| end.to_be_bytes().into()),
        };
        let (mut scan, mut ids) = (Scan::of_sample(storage, range), Vec::new());
        while ids.len() < ROWS_PER_READ
            && let Some((key, stored)) = scan.next(self.cx.txn)?
        {
            if ids.is_empty() {
                self.take(stored)?;
            }
            ids.push(row_id(key)?);
        }
        let mut steps = Vec::from_iter(ids.windows(2).map(|pair| pair[1] - pair[0]));
        steps.sort_unstable();
        let step = steps.get(steps.len() / 2).copied().unwrap_or(u64::MAX);
        if let [first, .., seen] = ids[..] {
            self.keep(Range {
                rows: 0,
                first,
                last: if ids.len() < ROWS_PER_READ { seen } else { last },
                step,
                storage,
            });
        }
        Ok(step)
    }

    fn take(&mut self, stored: &[u8]) -> Result<()> {
        let mut encoded = Vec::new();
        for (column, value) in self.columns.iter_mut().zip(decode_complete(self.table, stored)?) {
            column.rows += 1;
            if value.is_null() {
                column.nulls += 1;
                continue;
            }
            encoded.clear();
            encode_value(&value, &mut encoded);
            column.stored_bytes += encoded.len();
            column.values.extend((encoded.len() <= VALUE_BYTES_MAX).then_some(value));
        }
        self.taken += 1;
        Ok(())
    }

    fn keep(&mut self, range: Range) {
        let width = range.last - range.first;
        self.ranges.extend((width > 0).then_some(Range { rows: width / range.step.min(width).max(1), ..range }));
    }
}
