//! Loads the memory of several rows at once.
//!
//! A lookup in a large table misses the processor's caches three or four times in a row. The lookups of different keys do
//! not depend on each other, so the processor overlaps them, unless a branch depends on a load. A prefetch therefore runs in
//! stages: each stage makes one load for every key, and branches only on what the previous stage has loaded.

use std::hint::black_box;

use super::RowTable;
use super::layer::key_hash;
use super::packed::Packed;
use crate::Store;

/// About as many loads as a processor keeps in flight.
pub const PREFETCH_ROWS: usize = 16;

impl<S: Store + ?Sized> RowTable<S> {
    /// Makes the next lookups of the first [`PREFETCH_ROWS`] keys faster. It reads nothing from the store.
    pub fn prefetch(&self, keys: &[&[u8]]) {
        let hashes: [u64; PREFETCH_ROWS] =
            std::array::from_fn(|at| keys.get(at).map_or(0, |key| key_hash(&self.hasher, key)));
        let hashes = &hashes[..keys.len().min(PREFETCH_ROWS)];
        self.cache.prefetch(hashes);
        self.sealed.last().into_iter().for_each(|layer| layer.prefetch(hashes));
        self.active.prefetch(hashes);
    }
}

/// Runs `load` for the first [`PREFETCH_ROWS`] inputs, before any of the results is used.
#[inline]
pub(super) fn stage<I, T>(
    inputs: impl IntoIterator<Item = I>,
    mut load: impl FnMut(I) -> Option<T>,
) -> [Option<T>; PREFETCH_ROWS] {
    let mut loaded = [const { None }; PREFETCH_ROWS];
    loaded.iter_mut().zip(inputs).for_each(|(result, input)| *result = load(input));
    black_box(&mut loaded);
    loaded
}

/// The last two stages: the addresses of these rows, and then their bytes.
#[inline]
pub(super) fn touch_rows<'a>(rows: impl Iterator<Item = &'a Packed>) {
    let rows = stage(rows, |row| Some(row.bytes()));
    black_box(rows.iter().flatten().fold(0, |all, bytes| all ^ touch(bytes)));
}

/// Reads a byte of each of a row's first cache lines, so that the processor loads them.
#[inline]
fn touch(bytes: &[u8]) -> u8 {
    let last = bytes.len().saturating_sub(1);
    [0, 64, 128, 192, 256].iter().fold(0, |all, at| all ^ bytes.get(last.min(*at)).unwrap_or(&0))
}
