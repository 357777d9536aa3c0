//! The number of keys with an expiry, and their average expiry time. They are counted once after each start, a range at
//! a time, and updated by every write.

use bytes::Bytes;
use lc_crdt::{expiry_of, expiry_row, expiry_span};

use super::Records;
use super::databases::ByDatabase;

/// Rows of the expiry index, up to a cursor.
#[derive(Clone, Debug)]
pub(crate) struct Ends {
    /// The number of rows before the cursor.
    keys: u64,
    /// The sum of their expiry times.
    sum_ms: u128,
    /// The first row that was not counted yet; `None` if all were.
    place: Option<Vec<u8>>,
}

impl Default for Ends {
    fn default() -> Ends {
        Ends { keys: 0, sum_ms: 0, place: Some(expiry_row(0, b"")) }
    }
}

impl Ends {
    /// Accounts for an added or removed index row. Rows after the cursor are counted when the cursor reaches them.
    pub(crate) fn replace(&mut self, row: &[u8], was: bool, is: bool) {
        if self.place.as_ref().is_some_and(|place| row >= place.as_slice()) {
            return;
        }
        let end_ms = u128::from(expiry_of(row).0);
        match (was, is) {
            (false, true) => (self.keys, self.sum_ms) = (self.keys + 1, self.sum_ms + end_ms),
            (true, false) => {
                (self.keys, self.sum_ms) = (self.keys.saturating_sub(1), self.sum_ms.saturating_sub(end_ms));
            }
            _ => {}
        }
    }

    /// The number of keys and their average expiry time in Unix ms; `None` until all were counted.
    pub(crate) fn known(&self) -> Option<(u64, u64)> {
        let average = self.sum_ms.checked_div(u128::from(self.keys)).unwrap_or(0);
        self.place.is_none().then_some((self.keys, u64::try_from(average).unwrap_or(u64::MAX)))
    }

    /// Both sums, to be restored when a write is undone.
    pub(super) fn sums(&self) -> (u64, u128) {
        (self.keys, self.sum_ms)
    }

    /// Restores the result of [`Ends::sums`]. The cursor must not have moved since.
    pub(super) fn put_back(&mut self, (keys, sum_ms): (u64, u128)) {
        (self.keys, self.sum_ms) = (keys, sum_ms);
    }
}

impl Records {
    /// Continues counting, for at most `rows_max` rows.
    pub(crate) fn count_ends(&mut self, rows_max: usize) {
        let Some(place) = self.ends.place.clone() else { return };
        let (mut looked, mut next) = (self.ends.sums(), None);
        let (mut left, mut found) = (rows_max, ByDatabase::default());
        let scanned = self.scan_briefly(&place, &expiry_span(u64::MAX).1, &mut |row: &[u8], _: &Bytes| {
            if left == 0 {
                next = Some(row.to_vec());
                return false;
            }
            left -= 1;
            found.count_expiry(row, true);
            looked = (looked.0 + 1, looked.1 + u128::from(expiry_of(row).0));
            true
        });
        // Unreadable rows are counted once they can be read again.
        if let Ok(stopped_at) = scanned {
            self.ends = Ends { keys: looked.0, sum_ms: looked.1, place: next.or(stopped_at) };
            self.databases.add(&found);
        }
    }
}
