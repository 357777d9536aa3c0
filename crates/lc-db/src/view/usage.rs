//! The size of a key's rows.

use lc_crdt::{Kind, element_of, element_prefix, head_row, past, score_row};

use super::View;
use crate::Error;

impl View<'_> {
    /// The bytes of a key's rows; `None` if it does not exist. Beyond `samples` elements of a kind, it is an estimate.
    pub(crate) fn stored_bytes(&self, key: &[u8], samples: u64) -> Result<Option<u64>, Error> {
        let Some(head) = self.head(key)? else { return Ok(None) };
        let row = head_row(key);
        let mut total = (row.len() + self.rows.get(&row)?.map_or(0, |value| value.len())) as u64;
        let index_bytes = score_row(key, 0.0, b"").len();
        for kind in Kind::COLLECTIONS.into_iter().filter(|&kind| head.length(kind) > 0) {
            let (prefix, mut count, mut bytes) = (element_prefix(key, kind), 0, 0);
            self.rows.scan(&prefix, &past(&prefix), &mut |row, value| {
                let indexed =
                    if kind == Kind::Sorted { index_bytes + element_of(row, prefix.len()).1.len() } else { 0 };
                (count, bytes) = (count + 1, bytes + (row.len() + value.len() + indexed) as u128);
                count < samples
            })?;
            total += (bytes * u128::from(head.length(kind).max(count)) / u128::from(count.max(1))) as u64;
        }
        Ok(Some(total))
    }
}
