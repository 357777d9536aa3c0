//! What a cursor with `FOR UPDATE` remembers, so that it can continue on a new snapshot without repeating a row.

use std::collections::BTreeSet;

use lc_sql_types::Result;

use crate::memory::Reservation;
use crate::table::RowId;

/// The rows of the locking step, each known by the ids of its locked rows.
pub(crate) struct LockedRows {
    /// Those that the client has got or skipped.
    pub(super) kept: BTreeSet<Vec<RowId>>,
    /// Those of the present fetch.
    new: Vec<Vec<RowId>>,
    memory: Reservation,
}

impl LockedRows {
    pub fn new(memory: Reservation) -> LockedRows {
        LockedRows { kept: BTreeSet::new(), new: Vec::new(), memory }
    }

    /// The fetch has succeeded.
    pub fn keep(&mut self) {
        self.kept.extend(self.new.drain(..));
    }

    /// The fetch will run again.
    pub fn undo(&mut self) {
        self.memory.shrink(self.new.drain(..).map(|ids| bytes_of(&ids)).sum());
    }

    pub(super) fn add(&mut self, ids: Vec<RowId>) -> Result<()> {
        self.memory.grow(bytes_of(&ids)).map(|()| self.new.push(ids))
    }
}

fn bytes_of(ids: &[RowId]) -> usize {
    2 * size_of::<Vec<RowId>>() + size_of_val(ids)
}
