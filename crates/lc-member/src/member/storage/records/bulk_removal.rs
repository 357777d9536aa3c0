//! Bulk removal of rows, and its effect on the digests.
//!
//! The row table removes a range at once, and the next flush reads its rows to free them. Only then is their share of the
//! digest known. Until that flush has finished, the digest is *pending*, and is not compared with anything.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::{Dot, VersionVector};
use lc_crdt::{BulkRows, Digest, RangeCounts, RowError, RowKind, RowRange, Rows, Stamp, head_row};
use lc_store::{RangeId, RangeSums, RowChange, Trailer};

use super::plain_collections::PlainCollections;
use super::recent_rows::RecentRows;
use super::{Records, Standing};

/// The state that bulk removal needs.
pub(super) struct BulkRemoval {
    rows_min: u64,
    /// The entry that is being applied, if the rows reflect exactly the applied entries.
    writer: Option<Dot>,
    /// The recent heads and the recent elements; `None` since a row was written that neither log has. They are apart
    /// so that many writes of strings do not displace the elements.
    recent: Option<[RecentRows; 2]>,
    /// Set for a deletion that finds the unseen rows by itself, and so needs neither of these.
    is_allowed: bool,
    /// The removed ranges that no flush has finished yet.
    pending: Vec<RangeId>,
}

impl Default for BulkRemoval {
    fn default() -> BulkRemoval {
        BulkRemoval { rows_min: u64::MAX, writer: None, recent: None, is_allowed: false, pending: Vec::new() }
    }
}

impl BulkRemoval {
    /// Records that a head or an element was written.
    pub(super) fn written(&mut self, kind: RowKind, row: &[u8]) {
        match (&mut self.recent, self.writer) {
            (Some(recent), Some(dot)) => recent[usize::from(kind == RowKind::Element)].record(dot, row),
            (recent, _) => *recent = None,
        }
    }
}

impl Records {
    /// Allows bulk removal from now on. The rows must reflect exactly the `applied` entries.
    pub(crate) fn enable_bulk_removal(&mut self, rows_min: u64, applied: &VersionVector) {
        self.bulk.rows_min = rows_min;
        self.bulk.recent.get_or_insert_with(|| [RecentRows::after(applied), RecentRows::after(applied)]);
    }

    /// Names the entry whose ops change the rows next. `None` for any other change, and for an entry while the rows may
    /// reflect more or less than the applied entries.
    pub(crate) fn set_writer(&mut self, writer: Option<Dot>) {
        self.bulk.writer = writer;
    }

    /// Allows bulk removal of this many rows or more for a slice of a [`lc_crdt::SlicedDeletion`]; `None` afterwards.
    pub(crate) fn allow_bulk_removal(&mut self, rows_min: Option<u64>) {
        self.bulk.is_allowed = rows_min.is_some();
        self.bulk.rows_min = rows_min.unwrap_or(self.bulk.rows_min);
    }

    pub(super) fn can_remove_in_bulk(&self) -> bool {
        let knows_unseen_rows = self.bulk.writer.is_some() && self.bulk.recent.is_some() && self.missing.is_empty();
        (knows_unseen_rows || self.bulk.is_allowed) && self.table.can_add_layer()
    }

    /// Whether the digests still include rows that were removed in bulk.
    pub(crate) fn is_digest_pending(&self) -> bool {
        !self.bulk.pending.is_empty()
    }

    /// Takes the rows that a flush has freed out of the digests.
    pub(crate) fn settle_digests(&mut self, sums: &RangeSums) {
        for &(id, sum) in sums {
            self.bulk.pending.retain(|pending| *pending != id);
            self.digest.0 = self.digest.0.wrapping_sub(sum);
            self.shares.settle(id, sum);
            self.scrub_pass.iter_mut().for_each(|pass| pass.settle(id, sum));
        }
    }

    /// Undoes the bulk removals of the current write, and the row changes after the first of them.
    pub(super) fn undo_bulk_removals(&mut self) {
        let Some(&(rows, pending)) = self.undo.bulk_removals.first() else { return };
        self.undo.rows.truncate(rows);
        self.range_counts = RangeCounts::default();
        // The background passes continue: a deletion that is refused again and again must not keep them from ending.
        let nothing_freed = self.bulk.pending[pending..].iter().map(|&id| (id, 0)).collect();
        self.settle_digests(&nothing_freed);
        self.undo.bulk_removals.drain(..).for_each(|_| self.table.restore_ranges());
    }

    /// Restarts the two passes that sum rows in the background.
    fn restart_passes(&mut self) {
        self.shares.restart();
        self.undo.shares.clear();
        self.scrub_pass = None;
    }

    fn remove_from_table(&mut self, ranges: &[RowRange]) -> Vec<RangeId> {
        if self.undoable {
            self.undo.bulk_removals.push((self.undo.rows.len(), self.bulk.pending.len()));
        }
        ranges.iter().for_each(|range| self.range_counts.forget_range(&range.start, &range.end));
        let ranges = ranges.iter().map(|range| range.start.clone().into()..range.end.clone().into());
        let ids = self.table.remove_ranges(ranges.collect());
        self.bulk.pending.extend(&ids);
        ids
    }
}

impl BulkRows for Records {
    fn rows_min(&self) -> u64 {
        self.bulk.rows_min
    }

    fn unseen_rows(&self, stamp: &Stamp<'_>, range: &RowRange) -> Option<BTreeSet<Vec<u8>>> {
        let [heads, elements] = self.bulk.recent.as_ref()?;
        let mut rows = elements.unseen(stamp, range)?;
        if RowKind::of(&range.end) != RowKind::Element {
            rows.extend(heads.unseen(stamp, range)?);
        }
        Some(rows)
    }

    fn remove_ranges(&mut self, mut ranges: Vec<RowRange>) {
        if !self.histories.is_empty() && !self.is_remote {
            ranges.iter().for_each(|range| self.count_removed_map(&range.start..&range.end));
        }
        // A background pass has summed only the rows before its position, so no range may span such a position.
        let positions = self.scrub_pass.iter().map(|pass| pass.place()).chain(self.shares.walk_from());
        for position in positions.map(<[u8]>::to_vec) {
            if let Some(range) = ranges.iter_mut().find(|range| range.start < position && position < range.end) {
                let rest = position.clone()..std::mem::replace(&mut range.end, position);
                ranges.push(rest);
            }
        }
        for (id, range) in self.remove_from_table(&ranges).into_iter().zip(&ranges) {
            self.shares.range_removed(&self.tables, id, range);
            self.moving.iter_mut().for_each(|moving| moving.range_removed(&self.tables, &range.start));
            self.scrub_pass.iter_mut().for_each(|pass| pass.range_removed(id, range));
        }
    }

    fn remove_all(&mut self, ranges: Vec<RowRange>) -> Result<(), RowError> {
        for row in self.watches.keys().map(|key| head_row(key)).collect::<Vec<_>>() {
            let old = self.get(&row)?;
            self.tell_watchers(&row, old.as_ref(), None);
        }
        self.remove_from_table(&ranges);
        self.invalidate_all();
        self.cache_index.iter_mut().for_each(super::CacheIndex::reset);
        (self.keys, self.ended.keys) = (0, 0);
        self.ends.put_back((0, 0));
        self.databases.clear();
        self.plain_collections = PlainCollections::default();
        self.restart_passes();
        Ok(())
    }
}

/// A flush stores the digest without the rows that it frees.
impl Trailer for Standing {
    fn checksum(&self, key: &[u8], value: &[u8]) -> u128 {
        let mut digest = Digest::default();
        if matches!(RowKind::of(key), RowKind::Head | RowKind::Element) {
            digest.replace(key, None, Some(value));
        }
        digest.0
    }

    fn rows(&self, sums: &RangeSums) -> Vec<RowChange> {
        let digest = Digest(sums.iter().fold(self.digest.0, |digest, (_, sum)| digest.wrapping_sub(*sum)));
        vec![(Bytes::from_static(super::STANDING_ROW), Some(Standing { digest, ..self.clone() }.encode()))]
    }
}
