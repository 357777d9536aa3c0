//! Stored rows, counted against the memory limit. A row takes no allocation of its own.

use std::hash::BuildHasher;
use std::mem;

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use lc_sql_types::{Result, Value};

use super::Machine;
use crate::plan::{Expr, Slot};

/// Covers the hash buckets, links and sort positions that operators keep beside a row.
const ROW_OVERHEAD_BYTES: usize = 16;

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
    pub(super) fn of(rows: Vec<Vec<Value>>) -> Rows {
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
    pub fn push(&mut self, values: &[Value], saved: &[Slot], m: &mut Machine) -> Result<()> {
        self.values.extend(values.iter().chain(saved.iter().map(|slot| &m.vars.slots[*slot])).cloned());
        (self.width, self.len) = (values.len() + saved.len(), self.len + 1);
        self.charge(ROW_OVERHEAD_BYTES + self.get(self.len - 1).iter().map(Value::memory_bytes).sum::<usize>(), m)
    }

    /// Counts other memory that lives as long as the rows.
    pub(super) fn charge(&mut self, bytes: usize, m: &mut Machine) -> Result<()> {
        m.memory().grow(bytes)?;
        self.bytes += bytes;
        Ok(())
    }

    /// Copies the last values of a row into slots. False if there is no such row.
    #[inline]
    pub(super) fn load(&self, index: usize, saved: &[Slot], slots: &mut [Value]) -> bool {
        if index < self.len {
            load(self.get(index), saved, slots);
        }
        index < self.len
    }

    pub fn clear(&mut self, m: &mut Machine) {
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
pub(super) fn load(row: &[Value], saved: &[Slot], slots: &mut [Value]) {
    saved.iter().zip(&row[row.len() - saved.len()..]).for_each(|(slot, value)| slots[*slot] = value.clone());
}

/// Distinct rows, numbered in the order of their insertion.
#[derive(Default)]
pub(crate) struct RowSet {
    pub rows: Rows,
    /// The row to find or insert.
    pub key: Vec<Value>,
    table: HashTable<u32>,
    hasher: RandomState,
}

impl RowSet {
    #[inline]
    pub fn set_key<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>, m: &mut Machine) -> Result<()> {
        m.eval_into(exprs, &mut self.key)
    }

    #[inline]
    pub fn find(&self) -> Option<usize> {
        let found =
            self.table.find(self.hasher.hash_one(&self.key[..]), |index| self.rows.get(*index as usize) == self.key);
        found.map(|index| *index as usize)
    }

    pub fn hash_of(&self, row: &[Value]) -> i64 {
        self.hasher.hash_one(row).cast_signed()
    }

    /// The number of the key, and whether it is new.
    pub fn insert(&mut self, m: &mut Machine) -> Result<(usize, bool)> {
        if let Some(index) = self.find() {
            return Ok((index, false));
        }
        let index = self.rows.len() as u32;
        self.rows.push(&self.key, &[], m)?;
        let hash = |index: &u32| self.hasher.hash_one(self.rows.get(*index as usize));
        self.table.insert_unique(hash(&index), index, hash);
        Ok((index as usize, true))
    }

    pub fn clear(&mut self, m: &mut Machine) {
        self.rows.clear(m);
        self.table.clear();
    }
}
