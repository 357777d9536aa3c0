//! Reads all records in short steps, for admin actions that count or check them.

use bytes::Bytes;
use lc_crdt::{Head, RowKind, key_of_row};
use lc_policy::KeyClass;

use super::Member;
use crate::Error;
use crate::member::storage::records::DEAD_ROWS_AT_ONCE;

impl Member {
    /// Visits a limited number of rows, from `from` on, and returns the row at which to continue. Each row is passed as
    /// its key, its size in bytes, and whether it is the head of a record that clients can see. Rows of collections'
    /// elements are visited only `with_elements`.
    pub fn census(
        &self,
        wall_ms: u64,
        with_elements: bool,
        from: Option<&[u8]>,
        visit: &mut dyn FnMut(&[u8], usize, bool),
    ) -> Result<Option<Vec<u8>>, Error> {
        let now_ms = self.right_ms(wall_ms);
        let is_record = |key: &[u8], value: &Bytes| {
            KeyClass::of(key).is_user_data()
                && Head::decode(value.clone()).is_ok_and(|head| head.exists() && !head.expired(now_ms))
        };
        let first: &[u8] = if with_elements { b"e" } else { b"h" };
        let (mut rows, mut bytes, mut next) = (0, 0, None);
        let range = from.unwrap_or(first)..crate::shares::LAST_ROW;
        let stopped_at =
            self.records.table.visit_within(range, false, &mut { DEAD_ROWS_AT_ONCE }, &mut |row, value| {
                if rows == STEP_ROWS || bytes >= STEP_BYTES {
                    next = Some(row.to_vec());
                    return false;
                }
                (rows, bytes) = (rows + 1, bytes + value.len());
                if let Some(key) = key_of_row(row) {
                    visit(key, row.len() + value.len(), RowKind::of(row) == RowKind::Head && is_record(key, value));
                }
                true
            })?;
        Ok(next.or(stopped_at.map(Vec::from)))
    }
}

/// A step holds the member's read lock for about a millisecond.
const STEP_ROWS: usize = 2000;
const STEP_BYTES: usize = 4 * 1024 * 1024;
