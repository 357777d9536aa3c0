//! Loads the heads of the next few commands or entries into the processor's caches, all at once.

use lc_crdt::put_head_row;
use lc_store::PREFETCH_ROWS;

use crate::member::Member;

impl Member {
    /// Prepares for the use of the first [`PREFETCH_ROWS`] keys. Heads that are in a bucket are fetched.
    pub fn prefetch(&self, keys: &mut dyn Iterator<Item = &[u8]>) {
        if self.records.keys < KEYS_MIN && !self.records.is_remote {
            return;
        }
        let (mut bytes, mut ends) = (Vec::with_capacity(PREFETCH_ROWS * 64), [0; PREFETCH_ROWS + 1]);
        let mut count = 0;
        for key in keys.take(PREFETCH_ROWS).filter(|key| key.len() <= KEY_BYTES_MAX) {
            put_head_row(key, &mut bytes);
            count += 1;
            ends[count] = bytes.len();
        }
        let rows: [&[u8]; PREFETCH_ROWS] =
            std::array::from_fn(|at| bytes.get(ends[at]..ends[at + 1]).unwrap_or_default());
        self.records.table.prefetch(&rows[..count]);
        if self.records.is_remote {
            lc_store::prefetching(|| rows[..count].iter().for_each(|row| drop(self.records.table.get(row))));
        }
    }
}

/// Fewer keys stay in the processor's caches anyway.
const KEYS_MIN: u64 = 20_000;
/// Hashing a longer key twice costs more than the prefetch saves.
const KEY_BYTES_MAX: usize = 256;
