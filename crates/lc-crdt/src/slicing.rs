//! Applying a deletion in slices, where bulk removal cannot apply it in constant time.

use bytes::Bytes;

use crate::apply::StoredHead;
use crate::bulk::{RowRange, all_records, count_rows_within};
use crate::cell::plain_at;
use crate::row::{element_key_kind, element_of, element_prefix, head_of, head_span, past, score_span};
use crate::{Address, Kind, Op, RowError, RowKind, Rows, Stamp};

/// About how many rows applying an op would change one by one, or step over because they were removed before. A result above `rows_max` may be far too high.
pub fn rows_changed_by(rows: &mut dyn Rows, stamp: &Stamp<'_>, op: &Op, rows_max: u64) -> Result<u64, RowError> {
    let key = match op {
        Op::Delete { key, .. } | Op::RemoveSpan { key, .. } => key,
        Op::Clear { .. } => return rows_changed_by_clear(rows, stamp, rows_max),
        _ => return Ok(1),
    };
    let head = StoredHead::read(rows, key)?.head;
    let mut total = 1;
    for kind in Kind::COLLECTIONS.into_iter().filter(|kind| head.length(*kind) > 0) {
        let Some(range) = removed_range(op, kind) else { continue };
        let length = head.length(kind);
        if length < rows_max {
            let mut dead_rows_left = rows_max;
            for range in [range].into_iter().chain(index_range(op, kind)) {
                rows.scan_within(&range.start..&range.end, false, &mut dead_rows_left, &mut |_, _| true)?;
            }
            total += length + rows_max - dead_rows_left;
            continue;
        }
        // A bulk removal has to count the rows too, but that is much faster than changing them.
        let counted = count_rows_within(rows, &element_prefix(key, kind), &range, length, rows_max * READS_PER_CHANGE)?;
        let is_in_bulk = counted
            .zip(rows.bulk())
            .is_some_and(|(count, bulk)| count >= bulk.rows_min() && bulk.unseen_rows(stamp, &range).is_some());
        // A bulk removal adds a layer to the row table, so only a few fit into one slice.
        total += if is_in_bulk { rows_max / 8 } else { counted.unwrap_or(length) };
    }
    Ok(total)
}

fn rows_changed_by_clear(rows: &mut dyn Rows, stamp: &Stamp<'_>, rows_max: u64) -> Result<u64, RowError> {
    let (records, mut count, mut dead_rows_left) = (all_records(), 0, rows_max + 1);
    rows.scan_within(&records.start..&records.end, false, &mut dead_rows_left, &mut |_, _| {
        count += 1;
        count <= rows_max
    })?;
    let one_by_one = count + rows_max + 1 - dead_rows_left;
    let bulk = rows.bulk().filter(|bulk| count >= bulk.rows_min() || dead_rows_left == 0);
    // A bulk removal writes each unseen row back, and then visits it.
    Ok(bulk
        .and_then(|bulk| bulk.unseen_rows(stamp, &records))
        .map_or(one_by_one, |unseen| 2 * unseen.len() as u64)
        .max(1))
}

/// Up to `keys_max` keys in the order of their heads, from the row `from` on. Also returns the row at which to continue;
/// `None` after the last key.
pub fn keys_slice(rows: &dyn Rows, from: &[u8], keys_max: u64) -> Result<(Vec<Bytes>, Option<Vec<u8>>), RowError> {
    let (first, end) = head_span(0);
    let (mut keys, mut next, mut dead_rows_left) = (Vec::new(), None, keys_max);
    let stopped_at = rows.scan_within(from.max(&first)..&end, false, &mut dead_rows_left, &mut |row, _| {
        match (keys.len() as u64) < keys_max {
            true => keys.push(Bytes::copy_from_slice(head_of(row))),
            false => next = Some(row.to_vec()),
        }
        next.is_none()
    })?;
    Ok((keys, next.or(stopped_at.map(Vec::from))))
}

/// Applies an op that removes one element.
pub type RemoveElement<'a> = dyn FnMut(&mut dyn Rows, &Op) -> Result<(), RowError> + 'a;

/// Does a part of the work of a deletion: visits up to `rows_max` elements from the row `from` on, and removes the plain
/// values that the deletion saw. Returns the row at which to continue; `None` once all were visited. The caller then
/// applies the op as usual, which gives the same rows as without any slices.
pub fn remove_slice(
    rows: &mut dyn Rows,
    (stamp, op): (&Stamp<'_>, &Op),
    (from, rows_max): (&[u8], u64),
    remove: &mut RemoveElement<'_>,
) -> Result<Option<Vec<u8>>, RowError> {
    let mut ranges: Vec<RowRange> = Kind::COLLECTIONS.into_iter().filter_map(|kind| removed_range(op, kind)).collect();
    ranges.extend(index_range(op, Kind::Sorted));
    let (mut left, mut dead_rows_left) = (rows_max, rows_max);
    for range in ranges.iter().filter(|range| from < range.end.as_slice()) {
        let (start, mut next, mut seen) = (from.max(&range.start), None, Vec::new());
        let stopped_at = rows.scan_within(start..&range.end, false, &mut dead_rows_left, &mut |row, value| {
            if left == 0 {
                next = Some(row.to_vec());
                return false;
            }
            left -= 1;
            let is_seen = || plain_at(value).is_ok_and(|plain| plain.is_some_and(|(dot, _)| stamp.saw(dot)));
            if RowKind::of(row) == RowKind::Element && is_seen() {
                seen.extend(address_of_element(row));
            }
            true
        })?;
        let next = next.or(stopped_at.map(Vec::from));
        if !seen.is_empty() {
            seen.into_iter().try_for_each(|at| remove(rows, &Op::Remove { at, resets: Vec::new() }))?;
            // The store learns from a scan that it can skip these rows. Otherwise the op would step over all of them at once.
            rows.scan(start, next.as_ref().unwrap_or(&range.end), &mut |_, _| true)?;
        }
        if next.is_some() {
            return Ok(next);
        }
    }
    Ok(None)
}

/// The rows of the index by score that an op scans when it removes elements of this kind.
fn index_range(op: &Op, kind: Kind) -> Option<RowRange> {
    let (Op::Delete { key, .. }, Kind::Sorted) = (op, kind) else { return None };
    Some(score_span(key)).map(|(from, to)| from..to)
}

/// The rows of the elements of one kind that an op may remove.
fn removed_range(op: &Op, of_kind: Kind) -> Option<RowRange> {
    match op {
        Op::Delete { key, .. } => {
            let prefix = element_prefix(key, of_kind);
            Some(prefix.clone()..past(&prefix))
        }
        Op::RemoveSpan { key, kind, from, to } if *kind == of_kind => {
            let prefix = element_prefix(key, of_kind);
            Some([&prefix, from.as_ref()].concat()..[&prefix, to.as_ref()].concat())
        }
        _ => None,
    }
}

fn address_of_element(row: &[u8]) -> Option<Address> {
    let (key, Some(kind)) = element_key_kind(row)? else { return None };
    let field = element_of(row, element_prefix(key, kind).len()).1;
    Some(Address { key: Bytes::copy_from_slice(key), kind, field: Bytes::copy_from_slice(field) })
}

/// Scanning this many rows on each side of a range takes about as long as changing one.
const READS_PER_CHANGE: u64 = 2;
