//! Positions in lists: from 0 on at the left, from -1 on at the right.

use std::ops::Range;

/// The positions from `start` to `stop`, both included, of a list of this length.
pub(crate) fn range(start: i64, stop: i64, length: u64) -> Range<u64> {
    let length = length as i64;
    let from_left = |position: i64| if position < 0 { position.saturating_add(length) } else { position };
    let (first, last) = (from_left(start).max(0), from_left(stop).min(length - 1));
    if first > last { 0..0 } else { first as u64..last as u64 + 1 }
}

/// One position; `None`: there is no such element.
pub(crate) fn position(index: i64, length: u64) -> Option<u64> {
    let from_left = if index < 0 { index.checked_add(length as i64)? } else { index };
    u64::try_from(from_left).ok().filter(|&position| position < length)
}

#[cfg(test)]
mod tests {
    use super::{position, range};

    #[test]
    fn both_ends_count() {
        assert_eq!([range(0, -1, 5), range(-3, 9, 5), range(1, 2, 5)], [0..5, 2..5, 1..3]);
        assert_eq!([range(3, 1, 5), range(5, 9, 5), range(0, -9, 5), range(0, -1, 0)], [0..0, 0..0, 0..0, 0..0]);
        assert_eq!(range(i64::MIN, i64::MAX, 5), 0..5);
        assert_eq!([position(0, 2), position(-2, 2), position(2, 2), position(-3, 2)], [Some(0), Some(0), None, None]);
        assert_eq!(position(i64::MIN, 2), None);
    }
}
