//! A limit on the rows that a read may visit while it holds the node's lock.

use std::cell::{Cell, RefCell};

use bytes::Bytes;
use lc_crdt::{Merge, RowError, Rows, size_cost};

use super::View;
use crate::{Error, Reply, glob};

impl View<'_> {
    /// Runs a read, and stops it once it has visited so many rows that other clients would notice. Returns `None` then,
    /// and the caller runs the read again on a snapshot.
    pub fn read_briefly(&self, run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>) -> Option<Result<Reply, Error>> {
        let rows = Budgeted { rows: self.rows, left: Cell::new(BUDGET), last_large_row: RefCell::default() };
        let outcome = run(&View { rows: &rows, beyond: self.beyond.clone(), ..self.leaving_out(self.unlisted) });
        (rows.left.get() > 0 && !outcome.as_ref().is_err_and(Error::is_over_budget)).then_some(outcome)
    }

    /// Counts work other than on rows against the budget, before it is done.
    pub(crate) fn charge(&self, lookups: usize) -> Result<(), RowError> {
        let is_covered = lookups == 0 || self.rows.charge(u32::try_from(lookups).unwrap_or(u32::MAX));
        if is_covered { Ok(()) } else { Err(RowError::OverBudget) }
    }

    /// Whether a key or a field matches a client's pattern. The cost grows with the product of both lengths.
    pub(crate) fn matches(&self, pattern: &[u8], name: &[u8]) -> bool {
        self.charge(pattern.len() * name.len() / MATCH_STEPS_PER_LOOKUP).is_ok() && glob::matches(pattern, name)
    }

    /// Call before a merge rule checks or merges so many bytes.
    pub(crate) fn charge_parsing(&self, merge: &Merge, bytes: usize) -> Result<(), RowError> {
        self.charge(if merge.parses_values() { bytes / PARSED_BYTES_PER_LOOKUP } else { 0 })
    }

    /// Whether a long command is stopped, and repeated on a snapshot.
    pub(crate) fn has_budget(&self) -> bool {
        self.rows.has_budget()
    }
}

struct Budgeted<'a> {
    rows: &'a dyn Rows,
    left: Cell<u32>,
    /// Commands read a head several times, and its size counts once.
    last_large_row: RefCell<Vec<u8>>,
}

impl Budgeted<'_> {
    /// Returns whether any budget is left afterwards.
    fn spend(&self, cost: u32) -> bool {
        self.left.set(self.left.get().saturating_sub(cost));
        self.left.get() > 0
    }

    fn check(&self, cost: u32) -> Result<(), RowError> {
        if self.spend(cost) { Ok(()) } else { Err(RowError::OverBudget) }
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
        let mut visit =
            |row: &[u8], value: &Bytes| self.spend(1 + size_cost(value) as u32 * SIZE_COST) && visit(row, value);
        self.rows.scan_within(range, down, &mut left, &mut visit)?;
        self.check(LOOKUP_COST + DEAD_ROW_COST * (allowed - left as u32))
    }
}

impl Rows for Budgeted<'_> {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        self.check(LOOKUP_COST)?;
        let value = self.rows.get(row)?;
        let cost = value.as_deref().map_or(0, size_cost) as u32 * SIZE_COST;
        if cost > 0 && self.last_large_row.replace(row.to_vec()) != row {
            self.spend(cost);
        }
        Ok(value)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.visit(from..to, false, visit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.visit(from..to, true, visit)
    }

    fn recent(&self, from: &[u8], to: &[u8]) -> Vec<(Vec<u8>, Bytes)> {
        let mut rows = self.rows.recent(from, to);
        rows.retain(|(_, value)| self.spend(1 + size_cost(value) as u32 * SIZE_COST));
        rows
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

    fn charge(&self, lookups: u32) -> bool {
        self.spend(lookups.saturating_mul(LOOKUP_COST))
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
/// For each unit of [`size_cost`]. A value that is not cached is copied into new memory, which is slow.
const SIZE_COST: u32 = 4;
/// A few microseconds in the worst case, which usual patterns are far from.
const MATCH_STEPS_PER_LOOKUP: usize = 2048;
/// About a microsecond for JSON with many short values.
const PARSED_BYTES_PER_LOOKUP: usize = 32;

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn large_values_and_costly_patterns_count_against_the_budget() {
        let (mut paris, value, name) = (Replica::new(1), "v".repeat(1 << 20), "a".repeat(8000));
        (0..30).for_each(|_| _ = paris.run(&format!("RPUSH list {value}")));
        paris.run(&format!("HSET {name} {name} 1"));
        paris.run(&format!("XADD stream 1-1{}", " f v".repeat(200_000)));
        paris.run("XADD stream 2-1 f v");
        let is_brief = |line: &str| {
            let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            super::View::new(&paris.rows, 0, 0).read_briefly(&mut |view| crate::read_command(&words, view)).is_some()
        };
        assert!(is_brief("LRANGE list 0 2") && !is_brief("LPOS list absent"));
        assert!(is_brief("XRANGE stream 2 +") && !is_brief("XRANGE stream - +"));
        for command in ["KEYS".to_owned(), "SCAN 0 MATCH".to_owned(), format!("HSCAN {name} 0 MATCH")] {
            assert!(is_brief(&format!("{command} *ab")) && !is_brief(&format!("{command} *{}b", &name[..4000])));
        }
    }

    #[test]
    fn merging_large_documents_counts_against_the_budget() {
        let tables = crate::testing::merging(&[("t", "union")]);
        let [mut paris, mut tokyo] = [1, 2].map(|id| Replica::new(id).under(tables.clone()));
        for (replica, element) in [(&mut paris, 2), (&mut tokyo, 3)] {
            replica.run(&format!("SET t:small [{element}]"));
            replica.run(&format!("SET t:large [{}{element}]", "1,".repeat(100_000)));
        }
        let is_brief = |replica: &Replica, key: &str| {
            let view = super::View::new(&replica.rows, 0, 0).under(&tables);
            view.read_briefly(&mut |view| crate::read_command(&[b"STRLEN", key.as_bytes()], view)).is_some()
        };
        assert!(is_brief(&paris, "t:large"), "a single value is not parsed");
        paris.pull(&tokyo);
        assert!(is_brief(&paris, "t:small") && !is_brief(&paris, "t:large"));
    }
}
