//! Stored rows, counted against the memory limit. A row takes no allocation of its own.

mod run;
mod spool;

use std::mem;

use lc_sql_txn::TemporaryFiles;
use lc_sql_types::{Result, Value};

pub(crate) use run::{Run, RunReader};
pub(crate) use spool::Spool;

use crate::memory::Reservation;

/// Smaller files would save little memory.
const SPILLED_BYTES_MIN: usize = 128 << 10;

/// Covers the hash buckets, links and sort positions that operators keep beside a row.
const ROW_OVERHEAD_BYTES: usize = 16;

/// The memory and the files in which rows are kept.
pub(crate) trait Space {
    /// The reservation that counts the rows.
    fn memory(&mut self) -> &mut Reservation;
    /// What the node's memory for queries has left.
    fn free_bytes(&self) -> usize;
    /// `None` if the node has no temporary files.
    fn files(&self) -> Option<&dyn TemporaryFiles>;
    /// The variables of the execution, which a row can save.
    fn slots(&self) -> &[Value];

    /// An operator may keep half as much as the pool has left. So the first gets a third, and later ones get less.
    #[inline]
    fn should_spill(&self, bytes: usize) -> bool {
        bytes >= SPILLED_BYTES_MIN && bytes > self.free_bytes() / 2 && self.files().is_some()
    }
}

/// Rows of one width.
#[derive(Default)]
pub(crate) struct Rows {
    values: Vec<Value>,
    width: usize,
    len: usize,
    bytes: usize,
}

impl Rows {
    /// Their memory is not counted.
    pub fn of(rows: Vec<Vec<Value>>) -> Rows {
        Rows { width: rows.first().map_or(0, Vec::len), len: rows.len(), values: rows.concat(), bytes: 0 }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    #[inline]
    pub fn get(&self, index: usize) -> &[Value] {
        &self.values[index * self.width..][..self.width]
    }

    /// Adds a row of the values, followed by those of the `saved` slots.
    pub fn push(&mut self, values: &[Value], saved: &[usize], m: &mut impl Space) -> Result<()> {
        self.values.extend(values.iter().chain(saved.iter().map(|slot| &m.slots()[*slot])).cloned());
        (self.width, self.len) = (values.len() + saved.len(), self.len + 1);
        self.charge(ROW_OVERHEAD_BYTES + self.get(self.len - 1).iter().map(Value::memory_bytes).sum::<usize>(), m)
    }

    /// Counts other memory that lives as long as the rows.
    pub fn charge(&mut self, bytes: usize, m: &mut impl Space) -> Result<()> {
        m.memory().grow(bytes)?;
        self.bytes += bytes;
        Ok(())
    }

    /// Copies the last values of a row into slots. False if there is no such row.
    #[inline]
    pub fn load(&self, index: usize, saved: &[usize], slots: &mut [Value]) -> bool {
        if index < self.len {
            load(self.get(index), saved, slots);
        }
        index < self.len
    }

    pub fn clear(&mut self, m: &mut impl Space) {
        if self.bytes > 0 {
            m.memory().shrink(mem::take(&mut self.bytes));
        }
        self.values.clear();
        self.values.shrink_to(256);
        self.len = 0;
    }
}

/// Copies the last values of a row into slots.
#[inline]
pub(crate) fn load(row: &[Value], saved: &[usize], slots: &mut [Value]) {
    saved.iter().zip(&row[row.len() - saved.len()..]).for_each(|(slot, value)| slots[*slot] = value.clone());
}
