//! The keys that a command has really read, whether it has declared them or not.
//!
//! Every access to a key reads its head row, because the head says whether the key has expired. Every listing of keys
//! scans the head rows or asks for their number.

use std::cell::RefCell;
use std::sync::Arc;

use bytes::Bytes;
use lc_crdt::{RangeCounts, RowError, RowKind, Rows, head_of};
use lc_policy::{KeyClass, Table, Tables, Writers};

use crate::member::storage::records::Records;
use crate::unsynced::key_hash;

/// The keys that a command has read.
#[derive(Default)]
pub(crate) struct Touched {
    /// Each key's table and hash. Without a hash: any key of the table.
    pub keys: Vec<(Arc<Table>, Option<u64>)>,
    /// True if the command may have read any key of any table.
    pub is_all: bool,
    /// True if keys of `writers=any` tables are recorded too.
    pub includes_unguarded: bool,
}

impl Touched {
    /// Adds these keys; no keys stand for all.
    pub(crate) fn with(mut self, tables: &Tables, keys: &[&[u8]]) -> Touched {
        self.is_all |= keys.is_empty();
        keys.iter().for_each(|key| self.key(tables, key));
        self
    }

    /// All keys of the same tables.
    pub(crate) fn whole_tables(mut self) -> Touched {
        self.keys.iter_mut().for_each(|(_, key)| *key = None);
        self
    }

    pub(crate) fn key(&mut self, tables: &Tables, key: &[u8]) {
        let table = tables.of_key(key);
        if self.is_all || table.policy.writers == Writers::Any && !self.includes_unguarded {
            return;
        }
        let hash = Some(key_hash(key));
        // Commands look for locks, but no reply shows them.
        if self.keys.last().is_none_or(|(_, last)| *last != hash) && !KeyClass::test(key, KeyClass::is_table_state) {
            self.keys.push((table.clone(), hash));
            self.is_all = self.keys.len() > KEYS_MAX;
        }
    }

    pub(crate) fn row(&mut self, tables: &Tables, row: &[u8]) {
        if RowKind::of(row) == RowKind::Head {
            self.key(tables, head_of(row));
        }
    }

    /// A scan that begins at this row.
    pub(crate) fn scan(&mut self, from: &[u8]) {
        self.is_all |= RowKind::of(from) == RowKind::Head;
    }
}

/// The records as one reader sees them. Readers share the records, so each has its own list of keys.
pub(crate) struct ObservedRows<'a> {
    pub records: &'a Records,
    pub touched: RefCell<Touched>,
}

impl Rows for ObservedRows<'_> {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        self.touched.borrow_mut().row(&self.records.tables, row);
        self.records.get(row)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.touched.borrow_mut().scan(from);
        self.records.scan(from, to, visit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.touched.borrow_mut().scan(from);
        self.records.scan_back(from, to, visit)
    }

    fn scan_within(
        &self,
        range: std::ops::Range<&[u8]>,
        down: bool,
        dead_rows_left: &mut u64,
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<Option<Bytes>, RowError> {
        self.touched.borrow_mut().scan(range.start);
        self.records.scan_within(range, down, dead_rows_left, visit)
    }

    fn key_usage(&self) -> Option<&dyn lc_crdt::KeyUsage> {
        self.records.key_usage()
    }

    fn range_counts(&self) -> Option<&RangeCounts> {
        self.records.range_counts()
    }

    fn may_have_locks(&self) -> bool {
        self.records.may_have_locks()
    }

    fn key_counts(&self) -> Option<[u64; 16]> {
        self.touched.borrow_mut().is_all = true;
        self.records.key_counts()
    }

    fn replace(&mut self, _row: Vec<u8>, _old: Option<&Bytes>, _new: Option<Bytes>) {
        unreachable!("a view holds its rows by shared reference")
    }

    fn touched(&mut self, _key: Option<&[u8]>) {}
}

/// A command that reads more keys counts as reading all.
const KEYS_MAX: usize = 65_536;
