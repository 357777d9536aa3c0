//! Where a snapshot's scans have found the first stored row.
//!
//! The store steps over all its tombstones to find that row, even if the scan then ends within the layers above. A write
//! in several parts resumes its scan for each part, and would step over the same tombstones each time.

use std::ops::Range;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::RowIter;

/// For each end of an ascending scan, a range without stored rows. The rows are frozen, so a range stays valid.
#[derive(Default)]
pub(super) struct FirstRows(Mutex<Vec<(Bytes, Range<Bytes>)>>);

impl FirstRows {
    /// The stored rows from `from` up to but without `to`. `scan` reads them from a key up to `to`.
    pub(super) fn scan<'a>(&self, from: &[u8], to: &[u8], scan: impl FnOnce(&[u8]) -> RowIter<'a>) -> RowIter<'a> {
        match self.known(from, to) {
            Some(first) if first == to => Box::new(std::iter::empty()),
            Some(first) => scan(&first),
            None => {
                let mut rows = scan(from).peekable();
                match rows.peek() {
                    Some(Ok((first, _))) => self.record(from..first, to),
                    Some(Err(_)) => {}
                    None => self.record(from..to, to),
                }
                Box::new(rows)
            }
        }
    }

    fn known(&self, from: &[u8], to: &[u8]) -> Option<Bytes> {
        let ranges = self.0.lock();
        let (_, empty) = ranges.iter().find(|(end, _)| end == to)?;
        (&*empty.start..&*empty.end).contains(&from).then(|| empty.end.clone())
    }

    fn record(&self, empty: Range<&[u8]>, to: &[u8]) {
        let mut ranges = self.0.lock();
        ranges.retain(|(end, _)| end != to);
        if ranges.len() < RANGES_MAX {
            let copy = Bytes::copy_from_slice;
            ranges.push((copy(to), copy(empty.start)..copy(empty.end)));
        }
    }
}

/// The scan that a write resumes is among its first ones.
const RANGES_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use super::{Bytes, FirstRows};

    #[test]
    fn a_resumed_scan_skips_the_range_without_rows() {
        let first_rows = FirstRows::default();
        // Returns where the store was read from, and the keys.
        let scan = |from: u8, to: u8| {
            let mut start = None;
            let rows = first_rows.scan(&[from], &[to], |from| {
                start = Some(from[0]);
                let keys = (from[0]..to).filter(|key| [5, 50].contains(key));
                Box::new(keys.map(|key| Ok((Bytes::from(vec![key]), Bytes::new()))))
            });
            (start, rows.map(|row| row.unwrap().0[0]).collect::<Vec<_>>())
        };
        assert_eq!(scan(10, 90), (Some(10), vec![50]));
        assert_eq!(scan(20, 40), (Some(20), vec![]));
        assert_eq!(scan(20, 90), (Some(50), vec![50]));
        assert_eq!(scan(51, 90), (Some(51), vec![]));
        assert_eq!(scan(60, 90), (None, vec![]));
        assert_eq!(scan(0, 90), (Some(0), vec![5, 50]));
    }
}
