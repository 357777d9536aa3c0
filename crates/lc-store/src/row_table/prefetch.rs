//! Loads the memory of several rows at once.
//!
//! A lookup in a large table misses the processor's caches three or four times in a row. The lookups of different keys do
//! not depend on each other, so the processor overlaps them if nothing else comes between.

use super::RowTable;
use super::layer::key_hash;
use super::packed::Packed;
use crate::Store;

/// About as many loads as a processor keeps in flight.
pub const PREFETCH_ROWS: usize = 16;

impl<S: Store + ?Sized> RowTable<S> {
    /// Makes the next lookups of the first [`PREFETCH_ROWS`] keys faster. It reads nothing from the store.
    pub fn prefetch(&self, keys: &[&[u8]]) {
        let hashes: [Option<u64>; PREFETCH_ROWS] =
            std::array::from_fn(|at| keys.get(at).map(|key| key_hash(&self.hasher, key)));
        // Taking a lock waits for all earlier loads, so the locks come first.
        let shards = hashes.map(|hash| self.cache.try_lock_shard(hash?));
        let rows: [Option<&Packed>; PREFETCH_ROWS] = std::array::from_fn(|at| {
            let (hash, shard) = hashes[at].zip(shards[at].as_ref())?;
            self.active.row_with_hash(hash).or_else(|| shard.row_with_hash(hash))
        });
        let of_rows = rows.iter().flatten().fold(0, |all, row| all ^ row.touch());
        std::hint::black_box(of_rows);
    }

    /// Makes the next insertions of these keys faster.
    pub fn prefetch_order(&self, keys: &[&[u8]]) {
        std::hint::black_box(keys.iter().fold(0, |all, key| all ^ self.active.touch_order(key)));
    }
}
