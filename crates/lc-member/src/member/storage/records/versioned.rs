//! The rows as the histories of SQL databases use them.

use std::ops::Range;

use bytes::Bytes;
use lc_crdt::{Entry, Head, Kind, Op, RowError, RowKind, head_row, key_of_row};
use lc_policy::SqlKey;

use super::{DEAD_ROWS_AT_ONCE, Records, unread};
use crate::member::versions::Origin;

impl Records {
    /// Called for every element while the node has a SQL database.
    #[inline]
    pub(super) fn map_element_changed(&mut self, row: &[u8], old: Option<&Bytes>, is_removed: bool) {
        if !self.undoable {
            self.histories.element_changed(row, old);
        }
        if is_removed && key_of_row(row).and_then(SqlKey::parse).is_some() {
            self.removed_map_bytes += old.map_or(0, |old| row.len() + old.len()) as u64;
        }
    }

    /// Estimates the size of a map from its first element, before it is removed in bulk.
    pub(super) fn count_removed_map(&mut self, rows: Range<&[u8]>) {
        let Some(key) = key_of_row(rows.start).filter(|key| SqlKey::parse(key).is_some()) else { return };
        let head = self.get_unlocked(&head_row(key)).ok().flatten().and_then(|head| Head::decode(head).ok());
        let mut first_bytes = 0;
        _ = self.scan_unlocked(rows, false, &mut |row, cell| {
            first_bytes = (row.len() + cell.len()) as u64;
            false
        });
        let bytes = head.map_or(0, |head| head.length(Kind::Map)).saturating_mul(first_bytes);
        self.removed_map_bytes = self.removed_map_bytes.wrapping_add(bytes);
    }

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
