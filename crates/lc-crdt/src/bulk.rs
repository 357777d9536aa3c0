//! Bulk removal: deletes a large collection, a long range of it, or all keys, without visiting every row.
//!
//! A deletion removes only the values that its writer saw. Rows that it may not have seen are few: concurrent writes
//! have changed them. So the whole range of rows is removed at once, those rows are put back, and the ordinary deletion
//! then visits only them. The result is the same as if it had visited every row.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;

use crate::head::write_head;
use crate::late::{self, NoteRemoval};
use crate::resets::Resets;
use crate::row::{element_key_kind, element_of, element_prefix, head_row, past, score_row, score_span, size_cost};
use crate::slicing::cost_of_scan;
use crate::{Cell, Head, Kind, RowError, Rows, Stamp, key_of_row};

/// A range of row keys.
pub type RowRange = Range<Vec<u8>>;

/// Rows that can remove a range in constant time.
pub trait BulkRows {
    /// The fewest rows that are worth a bulk removal.
    fn rows_min(&self) -> u64;

    /// The heads and elements in `range` that were changed by writes which `stamp` did not see, and perhaps others.
    /// `None` if that is not known any more, or if they are many.
    fn unseen_rows(&self, stamp: &Stamp<'_>, range: &RowRange) -> Option<BTreeSet<Vec<u8>>>;

    /// Removes these ranges of elements and of their index rows.
    fn remove_ranges(&mut self, ranges: Vec<RowRange>);

    /// Removes every key: these ranges hold all heads, elements and index rows.
    fn remove_all(&mut self, ranges: Vec<RowRange>) -> Result<(), RowError>;
}

/// The elements of one kind under one key, or a range of them.
pub(crate) struct Collection<'a> {
    pub key: &'a [u8],
    pub kind: Kind,
    /// The number of elements of this kind, in the range or not.
    pub length: u64,
    pub rows: RowRange,
}

/// Removes the elements that the write certainly saw, if there are many. Returns how many it removed.
pub(crate) fn remove_elements(
    rows: &mut dyn Rows,
    stamp: &Stamp<'_>,
    resets: &Resets<'_>,
    collection: &Collection<'_>,
) -> Result<u64, RowError> {
    let Collection { key, kind, length, rows: range } = collection;
    let Some(rows_min) = rows.bulk().map(|bulk| bulk.rows_min()).filter(|rows_min| length >= rows_min) else {
        return Ok(0);
    };
    let count = count_rows(rows, &element_prefix(key, *kind), range, *length)?;
    let unseen = if count >= rows_min { unseen_rows(rows, stamp, resets, range) } else { None };
    let Some(unseen) = unseen else { return Ok(0) };
    let kept = read_all(rows, unseen)?;
    let removed = count.saturating_sub(kept.len() as u64);
    Ok(if remove_all_but(rows, collection, kept)? { removed } else { 0 })
}

/// Removes a range of elements at once, except for the `kept` rows. The length in the head is left to the caller.
/// False if nothing was removed, because the range is in the middle of a stream with many late entries.
pub(crate) fn remove_all_but(
    rows: &mut dyn Rows,
    Collection { key, kind, rows: range, .. }: &Collection<'_>,
    kept: BTreeMap<Vec<u8>, Bytes>,
) -> Result<bool, RowError> {
    let (mut ranges, mut notes) = (vec![range.clone()], Vec::new());
    if *kind == Kind::Sorted {
        let (from, to) = score_span(key);
        ranges.push(from..to);
    } else if *kind == Kind::Stream {
        let prefix = element_prefix(key, Kind::Stream);
        match late::plan_removal(rows, key, range)? {
            None => return Ok(false),
            Some(NoteRemoval::Only(ids)) => {
                let mut removed = ids.iter().filter(|id| !kept.contains_key(&[&prefix, &id[..]].concat()));
                removed.try_for_each(|id| late::gone(rows, key, id))?;
            }
            Some(NoteRemoval::AllBut(ids)) => {
                for id in ids.iter().map(Vec::as_slice).chain(kept.keys().map(|row| &row[prefix.len()..])) {
                    notes.extend(late::notes_of(rows, key, id)?);
                }
                ranges.push(late::all_notes(key));
            }
        }
    }
    let Some(bulk) = rows.bulk() else { return Err(lost_bulk()) };
    bulk.remove_ranges(ranges);
    notes.into_iter().for_each(|(row, value)| rows.replace(row, None, Some(value)));
    kept.into_iter().try_for_each(|(row, value)| put_back(rows, row, value).map(drop))?;
    Ok(true)
}

/// Removes the keys and elements that the write certainly saw, if there are many.
pub(crate) fn remove_keys(rows: &mut dyn Rows, stamp: &Stamp<'_>, resets: &Resets<'_>) -> Result<(), RowError> {
    let Some(rows_min) = rows.bulk().map(|bulk| bulk.rows_min()) else { return Ok(()) };
    let records = all_records();
    // Removed rows count too, because the ordinary deletion would have to step over them.
    let (cost, dead_rows) = cost_of_scan(rows, &records, rows_min)?;
    let is_large = (cost - dead_rows).max(dead_rows) >= rows_min;
    let unseen = if is_large { unseen_rows(rows, stamp, resets, &records) } else { None };
    let Some(unseen) = unseen else { return Ok(()) };
    let mut keys: BTreeMap<Vec<u8>, KeptKey> = BTreeMap::new();
    for (row, value) in read_all(rows, unseen)? {
        let key = key_of_row(&row).unwrap_or_default().to_vec();
        let kept = keys.entry(key.clone()).or_default();
        if let Some((_, Some(kind))) = element_key_kind(&row).filter(|_| row.starts_with(b"e")) {
            if kind == Kind::Stream {
                kept.notes.extend(late::notes_of(rows, &key, element_of(&row, element_prefix(&key, kind).len()).1)?);
            }
            kept.elements.push((row, value));
        }
    }
    for (key, kept) in &mut keys {
        kept.head = rows.get(&head_row(key))?.map(Head::decode).transpose()?.unwrap_or_default();
    }
    let Some(bulk) = rows.bulk() else { return Err(lost_bulk()) };
    bulk.remove_all(ROW_TAGS.iter().map(|&tag| vec![tag]..vec![tag + 1]).collect())?;
    keys.into_iter().try_for_each(|(key, kept)| kept.put_back(rows, &key))
}

/// The rows of all elements and heads.
pub(crate) fn all_records() -> RowRange {
    b"e".to_vec()..b"i".to_vec()
}

/// The rows of a key that the removal of all keys has to put back.
#[derive(Default)]
struct KeptKey {
    head: Head,
    elements: Vec<(Vec<u8>, Bytes)>,
    /// The arrival order of its stream entries.
    notes: Vec<(Vec<u8>, Bytes)>,
}

impl KeptKey {
    fn put_back(mut self, rows: &mut dyn Rows, key: &[u8]) -> Result<(), RowError> {
        self.head.lengths = Default::default();
        for (row, value) in self.elements {
            self.head.count(put_back(rows, row, value)?, false, true);
        }
        self.notes.into_iter().for_each(|(row, value)| rows.replace(row, None, Some(value)));
        write_head(rows, key, None, None, &self.head);
        Ok(())
    }
}

/// The rows that the ordinary deletion has to visit. They include cells with a reset that the write may not apply.
fn unseen_rows(
    rows: &mut dyn Rows,
    stamp: &Stamp<'_>,
    resets: &Resets<'_>,
    range: &RowRange,
) -> Option<BTreeSet<Vec<u8>>> {
    let mut unseen = rows.bulk()?.unseen_rows(stamp, range)?;
    unseen.extend(resets.unseen_rows(stamp).filter(|row| range.contains(row)));
    Some(unseen)
}

fn read_all(rows: &dyn Rows, keys: BTreeSet<Vec<u8>>) -> Result<BTreeMap<Vec<u8>, Bytes>, RowError> {
    keys.into_iter().filter_map(|row| rows.get(&row).map(|value| value.map(|value| (row, value))).transpose()).collect()
}

/// Writes an element and its index row, and returns its kind.
fn put_back(rows: &mut dyn Rows, row: Vec<u8>, value: Bytes) -> Result<Kind, RowError> {
    let Some((key, Some(kind))) = element_key_kind(&row) else {
        return Err(RowError::Corrupt("an element's row key is malformed".to_owned()));
    };
    if kind == Kind::Sorted
        && let Some(score) = Cell::decode(value.clone())?.score()
    {
        let member = element_of(&row, element_prefix(key, kind).len()).1;
        rows.replace(score_row(key, score, member), None, Some(Bytes::new()));
    }
    rows.replace(row, None, Some(value));
    Ok(kind)
}

/// Counts the rows in `range`, given that `length` rows begin with `prefix`. It counts inside and outside of the range
/// by turns, so the smaller side determines the cost.
pub fn count_rows(rows: &dyn Rows, prefix: &[u8], range: &RowRange, length: u64) -> Result<u64, RowError> {
    Ok(count_rows_within(rows, prefix, range, length, u64::MAX)?.unwrap_or(length))
}

/// Like [`count_rows`], but returns `None` if both sides have more than about `rows_max` rows, or one has as many
/// removed ones, or values that cost as much.
pub(crate) fn count_rows_within(
    rows: &dyn Rows,
    prefix: &[u8],
    range: &RowRange,
    length: u64,
    rows_max: u64,
) -> Result<Option<u64>, RowError> {
    let mut inside = Counter::over([range.clone()], rows_max);
    let mut outside = Counter::over([prefix.to_vec()..range.start.clone(), range.end.clone()..past(prefix)], rows_max);
    if outside.left.is_empty() && length > COUNTED_AT_ONCE {
        return Ok(Some(length));
    }
    while inside.count < rows_max && !inside.is_exhausted() && !outside.is_exhausted() {
        if inside.advance(rows, COUNTED_AT_ONCE.min(rows_max))? {
            return Ok(Some(inside.count));
        }
        if outside.advance(rows, COUNTED_AT_ONCE.min(rows_max))? {
            return Ok(Some(length.saturating_sub(outside.count)));
        }
    }
    Ok(None)
}

/// Counts the rows of several ranges, in steps.
struct Counter {
    left: Vec<RowRange>,
    count: u64,
    dead_rows_left: u64,
    size_left: u64,
}

impl Counter {
    fn over(ranges: impl IntoIterator<Item = RowRange>, rows_max: u64) -> Counter {
        let left = ranges.into_iter().filter(|range| range.start < range.end).collect();
        Counter { left, count: 0, dead_rows_left: rows_max, size_left: rows_max }
    }

    fn is_exhausted(&self) -> bool {
        self.dead_rows_left == 0 || self.size_left == 0
    }

    /// Counts up to `more` rows. Returns whether all are counted.
    fn advance(&mut self, rows: &dyn Rows, more: u64) -> Result<bool, RowError> {
        let limit = self.count + more;
        while let Some(range) = self.left.pop() {
            let stopped_at =
                rows.scan_within(&range.start..&range.end, false, &mut self.dead_rows_left, &mut |row, value| {
                    if self.count == limit || self.size_left == 0 {
                        self.left.push(row.to_vec()..range.end.clone());
                        return false;
                    }
                    (self.count, self.size_left) = (self.count + 1, self.size_left.saturating_sub(size_cost(value)));
                    true
                })?;
            self.left.extend(stopped_at.map(|edge| edge.to_vec()..range.end));
            if self.count == limit || self.is_exhausted() {
                break;
            }
        }
        Ok(self.left.is_empty())
    }
}

fn lost_bulk() -> RowError {
    RowError::Corrupt("bulk removal became unavailable during a deletion".to_owned())
}

/// The first bytes of elements, heads, arrival notes, and the indexes by expiry and by score.
const ROW_TAGS: &[u8] = b"ehtxz";
/// A bulk removal writes this many rows back in one step, which takes about 15 ms.
pub const UNSEEN_ROWS_MAX: usize = 2048;
const COUNTED_AT_ONCE: u64 = 512;
