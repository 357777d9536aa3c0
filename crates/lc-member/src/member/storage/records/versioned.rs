//! The rows as the histories of SQL databases use them.

use std::ops::Range;

use bytes::Bytes;
use lc_crdt::{Entry, Op, RowError, RowKind};

use super::{DEAD_ROWS_AT_ONCE, Records, unread};
use crate::member::versions::Origin;

impl Records {
    /// Takes the images of an own entry from the undo log, so that a write which is undone leaves none.
    #[inline]
    pub(crate) fn add_own_version(&mut self, entry: &Entry, samples: &[Op]) {
        if self.histories.is_empty() {
            return;
        }
        self.histories.begin_entry(entry, samples, Origin::Own);
        for (row, old) in self.undo.rows.iter().filter(|(row, _)| RowKind::of(row) == RowKind::Element) {
            self.histories.element_changed(row, old.as_ref());
        }
        self.histories.set_writer(None);
    }

    /// Reads a row even if an entry of the backlog has changed its key in part. The images hide that entry.
    pub(crate) fn get_unlocked(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        if !self.missing.is_empty() && self.missing.has_row(row) {
            return Err(self.why_missing());
        }
        self.table.get(row).map_err(|error| unread(error, self.why_unreadable()))
    }

    /// The same for a range. Returns an edge if the scan has stepped over too many removed rows.
    pub(crate) fn scan_unlocked(
        &self,
        rows: Range<&[u8]>,
        down: bool,
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<Option<Bytes>, RowError> {
        if !self.missing.is_empty() && self.missing.hides(rows.clone()) {
            return Err(self.why_missing());
        }
        let edge = self.table.visit_within(rows, down, &mut { DEAD_ROWS_AT_ONCE }, visit);
        edge.map_err(|error| unread(error, self.why_unreadable()))
    }
}
