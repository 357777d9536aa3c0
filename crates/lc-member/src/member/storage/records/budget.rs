//! The work that a write may still do while it holds the member.

use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::Relaxed;

use lc_crdt::RowError;

/// An atomic only because readers share the rows. They never have a budget, so they do not change it.
pub(crate) struct Budget(AtomicI64);

impl Default for Budget {
    fn default() -> Budget {
        Budget(AtomicI64::new(UNLIMITED))
    }
}

impl Budget {
    pub(crate) const SCANNED_ROW_COST: i64 = 3;
    pub(crate) const DEAD_ROW_COST: i64 = 6;
    pub(crate) const LOOKUP_COST: i64 = 3;
    pub(crate) const CHANGE_COST: i64 = 3;
    /// For each unit of [`lc_crdt::size_cost`]. A value that is not cached is copied into new memory, which is slow.
    pub(crate) const SIZE_COST: i64 = 6;

    pub(crate) fn set(&mut self, work: Option<u32>) {
        *self.0.get_mut() = work.map_or(UNLIMITED, i64::from);
    }

    pub(crate) fn is_limited(&self) -> bool {
        self.0.load(Relaxed) != UNLIMITED
    }

    /// Whether some work was not covered. A command may have turned the error into another one.
    pub(crate) fn is_exceeded(&self) -> bool {
        self.0.load(Relaxed) < 0
    }

    /// The fewest removed rows that a scan cannot step over without exceeding the budget.
    pub(crate) fn dead_rows_left(&self) -> u64 {
        (self.0.load(Relaxed).max(0) / Budget::DEAD_ROW_COST + 1) as u64
    }

    /// Returns whether the budget has covered the cost.
    #[inline]
    pub(crate) fn spend(&self, cost: i64) -> bool {
        let left = self.0.load(Relaxed);
        if left != UNLIMITED {
            self.0.store(left - cost, Relaxed);
        }
        left >= cost
    }

    #[inline]
    pub(crate) fn check(&self, cost: i64) -> Result<(), RowError> {
        if self.spend(cost) { Ok(()) } else { Err(RowError::OverBudget) }
    }
}

const UNLIMITED: i64 = i64::MAX;
