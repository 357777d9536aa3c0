//! Applies a deletion in slices, where bulk removal cannot apply it in constant time.
//!
//! For each kind of element, it first searches for the rows that the write has not seen. Reading a row is about ten
//! times faster than removing it, so if these are few, it removes the others in bulk. Then it visits the rows that are
//! left. The result is that of [`crate::apply_op`], provided that nothing else changes the key meanwhile.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::apply::StoredHead;
use crate::bulk::{self, Collection, RowRange, UNSEEN_ROWS_MAX};
use crate::deletion::{Elements, delete_string, removed_range, shorten};
use crate::late;
use crate::resets::{CellResets, Resets};
use crate::row::{element_of, element_prefix, size_cost};
use crate::slicing::scan_slice;
use crate::{Kind, Op, RowError, Rows, Stamp};

/// The progress of an [`Op::Delete`] or an [`Op::RemoveSpan`].
#[derive(Default)]
pub struct SlicedDeletion {
    resets: CellResets,
    position: Position,
    search: Search,
}

/// The arguments of one slice.
pub struct DeletionSlice<'a> {
    /// The stamp of the op's entry.
    pub stamp: &'a Stamp<'a>,
    /// The same op for all slices.
    pub op: &'a Op,
    /// Whether the op applies to a cell. See [`crate::apply_outside`].
    pub open: &'a dyn Fn(Kind, &[u8]) -> bool,
    /// About the rows that the slice may remove one by one.
    pub rows_max: u64,
}

#[derive(Clone, Default)]
struct Position {
    /// An index into [`Kind::COLLECTIONS`]. The string follows them.
    kind: usize,
    /// The row at which this kind continues; `None` before its first slice.
    from: Option<Vec<u8>>,
    is_searching: bool,
}

/// What a search has found so far.
#[derive(Default)]
struct Search {
    count: u64,
    /// The rows that the write may not remove, and their cost.
    unseen: BTreeMap<Vec<u8>, Bytes>,
    unseen_cost: u64,
}

impl SlicedDeletion {
    /// Applies the next slice, and returns whether the op is complete.
    pub fn advance(&mut self, rows: &mut dyn Rows, slice: &DeletionSlice<'_>) -> Result<bool, RowError> {
        let (key, resets) = match slice.op {
            Op::Delete { key, resets } => (key, resets.as_slice()),
            Op::RemoveSpan { key, .. } => (key, [].as_slice()),
            _ => return Err(RowError::Corrupt("only a deletion can be applied in slices".to_owned())),
        };
        if self.resets.extend(resets, slice.rows_max.saturating_mul(RESETS_PER_ROW) as usize) > 0 {
            return Ok(false);
        }
        let resets = Resets::indexed(resets, &self.resets);
        self.position.advance(rows, slice, (key, &resets), &mut self.search)
    }

    /// Reads the rows that the next slice will read. The rows must ignore changes.
    pub fn read_ahead(&self, rows: &mut dyn Rows, slice: &DeletionSlice<'_>) -> Result<(), RowError> {
        let Some(key) = slice.op.key() else { return Ok(()) };
        let mut position = self.position.clone();
        position.advance(rows, slice, (key, &Resets::new(&[])), &mut Search::default())?;
        match removed_range(slice.op, Kind::Stream).filter(|_| self.position.is_searching && !position.is_searching) {
            Some(range) => late::plan_removal(rows, key, &range).map(drop),
            None => Ok(()),
        }
    }
}

impl Position {
    fn advance(
        &mut self,
        rows: &mut dyn Rows,
        slice: &DeletionSlice<'_>,
        (key, resets): (&Bytes, &Resets<'_>),
        search: &mut Search,
    ) -> Result<bool, RowError> {
        let stored = StoredHead::read(rows, key)?;
        while let Some(&kind) = Kind::COLLECTIONS.get(self.kind) {
            let length = stored.head.length(kind);
            let Some(range) = removed_range(slice.op, kind).filter(|_| length > 0 || self.from.is_some()) else {
                self.kind += 1;
                continue;
            };
            if self.from.is_none() {
                self.is_searching = rows.bulk().is_some_and(|bulk| length >= bulk.rows_min());
            }
            let rest = self.from.take().unwrap_or_else(|| range.start.clone())..range.end.clone();
            let elements = Elements { stamp: slice.stamp, key, kind, length, resets, open: slice.open };
            if !self.is_searching {
                self.from = remove_each(rows, &elements, &rest, slice.rows_max)?;
                self.kind += usize::from(self.from.is_none());
                return Ok(false);
            }
            self.from = search.advance(rows, &elements, &rest, slice.rows_max.saturating_mul(SEARCHED_PER_ROW))?;
            if self.from.is_none() || search.has_failed() {
                (self.from, self.is_searching) = (Some(range.start.clone()), false);
                std::mem::take(search).remove_seen(rows, &Collection { key, kind, length, rows: range })?;
            }
            return Ok(false);
        }
        rows.touched(Some(key));
        if matches!(slice.op, Op::Delete { .. }) && stored.is_stored() && (slice.open)(Kind::String, b"") {
            stored.change(rows, key, |head| delete_string(head, slice.stamp, key, resets));
        }
        Ok(true)
    }
}

impl Search {
    /// Searches the beginning of a range. Returns the row at which to continue.
    fn advance(
        &mut self,
        rows: &dyn Rows,
        elements: &Elements<'_>,
        range: &RowRange,
        rows_max: u64,
    ) -> Result<Option<Vec<u8>>, RowError> {
        let prefix = element_prefix(elements.key, elements.kind).len();
        scan_slice(rows, range, rows_max, &mut |row, value| {
            self.count += 1;
            if !elements.is_seen(element_of(row, prefix).1, value) {
                // A copy, because the value may be a slice of a large buffer.
                self.unseen.insert(row.to_vec(), Bytes::copy_from_slice(value));
                self.unseen_cost += 1 + size_cost(value);
            }
        })
    }

    fn has_failed(&self) -> bool {
        self.unseen_cost > UNSEEN_ROWS_MAX as u64
    }

    /// Removes the rows that the write has seen in bulk, if that is possible and worth it.
    fn remove_seen(self, rows: &mut dyn Rows, collection: &Collection<'_>) -> Result<(), RowError> {
        let seen = self.count - self.unseen.len() as u64;
        if !self.has_failed()
            && rows.bulk().is_some_and(|bulk| seen >= bulk.rows_min())
            && bulk::remove_all_but(rows, collection, self.unseen)?
        {
            shorten(rows, collection.key, collection.kind, seen)?;
        }
        Ok(())
    }
}

/// Applies the deletion to the first elements of a range. Returns the row at which to continue.
fn remove_each(
    rows: &mut dyn Rows,
    elements: &Elements<'_>,
    range: &RowRange,
    rows_max: u64,
) -> Result<Option<Vec<u8>>, RowError> {
    let mut found = Vec::new();
    let next = scan_slice(rows, range, rows_max, &mut |row, value| found.push((row.to_vec(), value.clone())))?;
    let removed = elements.remove_these(rows, found)?;
    if removed > 0 {
        shorten(rows, elements.key, elements.kind, removed)?;
        // The store learns from a scan that it can skip these rows. Otherwise a later op would step over all of them.
        rows.scan(&range.start, next.as_ref().unwrap_or(&range.end), &mut |_, _| true)?;
    }
    Ok(next)
}

/// So many rows are searched, and so many resets indexed, in the time that removing one row takes.
const SEARCHED_PER_ROW: u64 = 8;
const RESETS_PER_ROW: u64 = 32;

#[cfg(test)]
mod tests;
