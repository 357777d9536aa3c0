//! A limit on the rows that a read may visit while it holds the node's lock.

use std::cell::Cell;

use bytes::Bytes;
use lc_crdt::{RowError, Rows};

use super::View;
use crate::{Error, Reply};

impl View<'_> {
    /// Runs a read, and stops it once it has visited so many rows that other clients would notice. Returns `None` then,
    /// and the caller runs the read again on a snapshot.
    pub fn read_briefly(&self, run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>) -> Option<Result<Reply, Error>> {
        let rows = Budgeted { rows: self.rows, left: Cell::new(BUDGET) };
        let outcome = run(&View { rows: &rows, beyond: self.beyond.clone(), ..self.leaving_out(self.unlisted) });
        (rows.left.get() > 0 && !outcome.as_ref().is_err_and(Error::is_over_budget)).then_some(outcome)
    }

    /// Whether a long command is stopped, and repeated on a snapshot.
    pub(crate) fn has_budget(&self) -> bool {
        self.rows.has_budget()
    }
}

struct Budgeted<'a> {
    rows: &'a dyn Rows,
    left: Cell<u32>,
}

impl Budgeted<'_> {
    /// Returns whether any budget is left afterwards.
    fn spend(&self, cost: u32) -> bool {
        self.left.set(self.left.get().saturating_sub(cost));
        self.left.get() > 0
    }

    fn check(&self, cost: u32) -> Result<(), RowError> {
        if self.spend(cost) { Ok(()) } else { Err(RowError::over_budget()) }
    }

    fn visit(
        &self,
        range: std::ops::Range<&[u8]>,
        down: bool,
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<(), RowError> {
        // A scan that stops at this limit has used up the budget.
        let allowed = self.left.get() / DEAD_ROW_COST + 1;
        let mut left = u64::from(allowed);
        self.rows.scan_within(range, down, &mut left, &mut |row, value| self.spend(1) && visit(row, value))?;
        self.check(LOOKUP_COST + DEAD_ROW_COST * (allowed - left as u32))
    }
}

impl Rows for Budgeted<'_> {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        self.check(LOOKUP_COST)?;
        self.rows.get(row)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.visit(from..to, false, visit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.visit(from..to, true, visit)
    }

    fn key_usage(&self) -> Option<&dyn lc_crdt::KeyUsage> {
        self.rows.key_usage()
    }

    fn range_counts(&self) -> Option<&lc_crdt::RangeCounts> {
        self.rows.range_counts()
    }

    fn key_counts(&self) -> Option<[u64; 16]> {
        self.rows.key_counts()
    }

    fn has_budget(&self) -> bool {
        true
    }

    fn charge(&self, lookups: u32) {
        self.spend(lookups * LOOKUP_COST);
    }

    fn replace(&mut self, _row: Vec<u8>, _old: Option<&Bytes>, _new: Option<Bytes>) {
        unreachable!("a view holds its rows by shared reference")
    }

    fn touched(&mut self, _key: Option<&[u8]>) {}
}

/// In scanned rows: about 10 ms. A lower limit would take snapshots often, and each one brings the next flush nearer.
const BUDGET: u32 = 20_000;
/// A lookup or a seek costs as much as scanning this many rows.
const LOOKUP_COST: u32 = 4;
/// A removed row has a tombstone and an older version.
const DEAD_ROW_COST: u32 = 2;
