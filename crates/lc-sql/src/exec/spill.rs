//! Rows that do not fit into memory.
//!
//! | type | has | used for |
//! |---|---|---|
//! | [`Sorter`] | rows in a given order | sorts, groups, and the table of a hash join |
//! | [`Spool`](crate::rows::Spool) | rows by their number | windows, CTEs, cursors |
//! | [`SeenRows`] | distinct rows | `DISTINCT`, set operations |
//!
//! Each begins in memory, and writes [`Run`](crate::rows::Run)s once [`Space::should_spill`] says so.

mod seen;
mod sorter;

pub(super) use seen::SeenRows;
pub(super) use sorter::{Sorter, by_hash};

use lc_sql_txn::TemporaryFiles;
use lc_sql_types::Value;

use super::Machine;
use crate::memory::Reservation;
use crate::rows::Space;

impl Space for Machine<'_, '_> {
    #[inline]
    fn memory(&mut self) -> &mut Reservation {
        self.vars.memory.get_or_insert_with(|| self.cx.reserve())
    }

    #[inline]
    fn free_bytes(&self) -> usize {
        self.cx.session.memory().free_bytes()
    }

    fn files(&self) -> Option<&dyn TemporaryFiles> {
        self.cx.session.engine.files()
    }

    #[inline]
    fn slots(&self) -> &[Value] {
        &self.vars.slots
    }
}
