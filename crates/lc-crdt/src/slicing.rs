//! Estimates the work of an op, so that a large one can be applied in slices.

use bytes::Bytes;

use crate::apply::StoredHead;
use crate::bulk::{RowRange, all_records, count_rows_within};
use crate::deletion::removed_range;
use crate::late;
use crate::row::{element_prefix, head_of, head_span, score_span, size_cost};
use crate::{Kind, Op, RowError, Rows, Stamp};

/// About how many rows applying an op would change one by one, or step over because they were removed before. A large
/// row counts [as several](size_cost). A result above `rows_max` may be far too high.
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
        if length >= rows_max {
            // A bulk removal has to count the rows too, but that is much faster than changing them.
            let prefix = element_prefix(key, kind);
            let Some(count) = count_rows_within(rows, &prefix, &range, length, rows_max * READS_PER_CHANGE)? else {
                return Ok(total + length);
            };
            let is_in_bulk =
                rows.bulk().is_some_and(|bulk| count >= bulk.rows_min() && bulk.unseen_rows(stamp, &range).is_some())
                    && (kind != Kind::Stream || late::plan_removal(rows, key, &range)?.is_some());
            if is_in_bulk || count > rows_max || count < SCANNED_AGAIN_FROM {
                // A bulk removal adds a layer to the row table, so only a few fit into one slice.
                total += if is_in_bulk { rows_max / 8 } else { count };
                continue;
            }
        }
        total += cost_of_scan(rows, &range, rows_max)?.0;
        if matches!((op, kind), (Op::Delete { .. }, Kind::Sorted)) {
            let (from, to) = score_span(key);
            total += cost_of_scan(rows, &(from..to), rows_max)?.1;
        }
    }
    Ok(total)
}

fn rows_changed_by_clear(rows: &mut dyn Rows, stamp: &Stamp<'_>, rows_max: u64) -> Result<u64, RowError> {
    let records = all_records();
    let (one_by_one, dead_rows) = cost_of_scan(rows, &records, rows_max + 1)?;
    let bulk = rows.bulk().filter(|bulk| (one_by_one - dead_rows).max(dead_rows) >= bulk.rows_min());
    // A bulk removal writes each unseen row back, and then visits it.
    Ok(bulk
        .and_then(|bulk| bulk.unseen_rows(stamp, &records))
        .map_or(one_by_one, |unseen| 2 * unseen.len() as u64)
        .max(1))
}

/// The cost of a range's rows including the removed ones, and the number of these. The scan ends once the existing or
/// the removed rows have reached `rows_max`.
pub(crate) fn cost_of_scan(rows: &dyn Rows, range: &RowRange, rows_max: u64) -> Result<(u64, u64), RowError> {
    let (mut cost, mut dead_rows_left) = (0, rows_max);
    rows.scan_within(&range.start..&range.end, false, &mut dead_rows_left, &mut |_, value| {
        cost += 1 + size_cost(value);
        cost < rows_max
    })?;
    let dead_rows = rows_max - dead_rows_left;
    Ok((cost + dead_rows, dead_rows))
}

/// Visits the first rows of a range, up to a cost of about `rows_max`. Returns the row at which to continue.
pub(crate) fn scan_slice(
    rows: &dyn Rows,
    range: &RowRange,
    rows_max: u64,
    visit: &mut dyn FnMut(&[u8], &Bytes),
) -> Result<Option<Vec<u8>>, RowError> {
    let (mut left, mut next) = (rows_max, None);
    let stopped_at = rows.scan_within(&range.start..&range.end, false, &mut { rows_max }, &mut |row, value| {
        visit(row, value);
        left = left.saturating_sub(1 + size_cost(value));
        next = (left == 0).then(|| [row, &[0]].concat());
        left > 0
    })?;
    Ok(next.or(stopped_at.map(Vec::from)))
}

/// About `keys_max` keys in the order of their heads, from the row `from` on. Also returns the row at which to continue;
/// `None` after the last key.
pub fn keys_slice(rows: &dyn Rows, from: &[u8], keys_max: u64) -> Result<(Vec<Bytes>, Option<Vec<u8>>), RowError> {
    let ((first, end), mut keys) = (head_span(0), Vec::new());
    let heads = from.max(&first).to_vec()..end;
    let next = scan_slice(rows, &heads, keys_max, &mut |row, _| keys.push(Bytes::copy_from_slice(head_of(row))))?;
    Ok((keys, next))
}

/// Scanning this many rows on each side of a range takes about as long as changing one.
const READS_PER_CHANGE: u64 = 2;
/// The count of so many rows may not have read them, so their size is unknown.
const SCANNED_AGAIN_FROM: u64 = 64;
