//! Divides a received range into parts that are installed one at a time.

use bytes::Bytes;
use lc_core::Span;

use super::SpanRows;
use super::walk::{Seen, ends_behind, meets, walk};
use crate::Rows;
use crate::place::{key_of_place, key_span, place_of};
use crate::row::{head_of, size_cost};

impl SpanRows {
    /// The beginning of `span` that has about `cells_max` cells or fewer, both in these records and in `rows`, and the
    /// larger of the two counts. The part is never empty, and ends inside a key only if it begins with that key.
    pub fn first_part(
        &self,
        rows: &dyn Rows,
        span: &Span,
        wanted: &dyn Fn(&[u8]) -> bool,
        cells_max: usize,
    ) -> (Span, usize) {
        let (mut own_left, mut sent_left) = (cells_max, cells_max);
        // The installation replaces a row that does not decode, and reports one that cannot be read.
        let mut size = 0;
        let mut fits = |cell: Seen<'_>| {
            let is_full = size >= cells_max;
            size += size_cost(cell.bytes) as usize;
            Ok(!is_full)
        };
        let own_end = walk(rows, span, wanted, &mut own_left, &mut fits).ok().flatten();
        let end = own_end.into_iter().chain(self.end_after(span, &mut sent_left)).min().map(|end| {
            let key_start = key_span(&key_of_place(&end).1).from;
            if key_start > span.from { key_start } else { end }
        });
        let part = Span { from: span.from.clone(), to: end.unwrap_or_else(|| span.to.clone()) };
        (part, cells_max - own_left.min(sent_left) + size)
    }

    /// Counts the cells of these records in a range, and returns the position of the first one beyond `left`.
    fn end_after(&self, span: &Span, left: &mut usize) -> Option<Bytes> {
        let is_before = |row: &Bytes| !ends_behind(&span.from, head_of(row), &row[1..]);
        let keys = &self.keys[self.keys.partition_point(|(row, _)| is_before(row))..];
        let is_inside = |place: &[u8]| place > span.from.as_ref() && span.ends_after(place);
        for (row, sent) in keys.iter().take_while(|(row, _)| meets(span, row)) {
            let key = head_of(row);
            if *left == 0 && is_inside(&key_span(key).from) {
                return Some(key_span(key).from);
            }
            *left = left.saturating_sub(1);
            let place = |(kind, field, _): &(_, Bytes, Bytes)| place_of(key, *kind, field);
            let first = sent.elements.partition_point(|element| place(element).as_slice() < span.from.as_ref());
            let count = sent.elements[first..].partition_point(|element| span.ends_after(&place(element)));
            let end = sent.elements[first..first + count].get((*left).max(1)).map(place);
            *left = left.saturating_sub(count);
            if let Some(end) = end.filter(|end| is_inside(end)) {
                return Some(end.into());
            }
        }
        None
    }
}
