//! Distinct rows in memory, found by their hash.

use std::hash::BuildHasher;

use foldhash::fast::RandomState;
use hashbrown::HashTable;
use lc_sql_types::{Result, Value};

use super::Machine;
use crate::expr::Expr;
use crate::rows::Rows;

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
