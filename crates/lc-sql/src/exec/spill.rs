//! Rows that do not fit into memory.
//!
//! | type | has | used for |
//! |---|---|---|
//! | [`Sorter`] | rows in a given order | sorts, groups, and the table of a hash join |
//! | [`Spool`] | rows by their number | windows, CTEs, cursors |
//! | [`SeenRows`] | distinct rows | `DISTINCT`, set operations |
//!
//! Each begins in memory, and writes [`Run`]s once [`Machine::should_spill`] says so.

mod run;
mod seen;
mod sorter;
mod spool;

pub(super) use run::{Run, RunReader};
pub(super) use seen::SeenRows;
pub(super) use sorter::{Sorter, by_hash};
pub(crate) use spool::{Spool, StoredRows};

use super::Machine;

/// Smaller files would save little memory.
const SPILLED_BYTES_MIN: usize = 128 << 10;

impl Machine<'_, '_> {
    /// An operator may keep half as much as the pool has left. So the first gets a third, and later ones get less.
    #[inline]
    pub(super) fn should_spill(&self, bytes: usize) -> bool {
        bytes >= SPILLED_BYTES_MIN
            && bytes > self.cx.session.memory().free_bytes() / 2
            && self.cx.session.files().is_some()
    }
}
