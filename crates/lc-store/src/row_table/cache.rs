//! Clean rows in memory, limited in bytes: rows that were read, and rows that were just flushed. Eviction follows the
//! CLOCK algorithm. A small table remembers recent misses, because a write looks a new key up several times.
//!
//! Readers never wait for the cache. A flush has a low priority, and may be descheduled while it holds a shard.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bytes::Bytes;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use parking_lot::RwLock;

use super::layer::spread;
use super::packed::Packed;
use super::prefetch::{PREFETCH_ROWS, stage, touch_rows};

/// Shards, so that two readers seldom meet; each has its own share of the bytes.
pub(super) struct Cache {
    shards: Box<[RwLock<Shard>]>,
    shard_bytes_max: usize,
    /// The sum over all shards, so that a status request takes none of their locks.
    bytes: AtomicUsize,
}

impl Cache {
    pub(super) fn new(bytes_max: usize) -> Cache {
        let count = (bytes_max / SHARD_BYTES).next_power_of_two().clamp(SHARDS, SHARDS_MAX);
        let shards = (0..count).map(|_| RwLock::new(Shard::default())).collect();
        Cache { shards, shard_bytes_max: bytes_max / count, bytes: AtomicUsize::new(0) }
    }

    /// The row as the cache knows it: `None` if it does not, `Some(None)` if the row is absent.
    pub(super) fn get(&self, hash: u64, key: &[u8]) -> Option<Option<Bytes>> {
        try_briefly(|| self.shard(hash).try_read())?.get(hash as u32, key)
    }

    /// Remembers a row that was read from the store, unless its shard is in use.
    pub(super) fn offer(&self, hash: u64, row: Packed) {
        if let Some(mut shard) = try_briefly(|| self.shard(hash).try_write()) {
            self.change(&mut shard, |shard| shard.put(hash as u32, row, self.shard_bytes_max));
        }
    }

    /// Remembers up to [`PREFETCH_ROWS`] rows that a flush writes.
    pub(super) fn put_all(&self, rows: &[(u64, &Packed)]) {
        let hashes: [u64; PREFETCH_ROWS] = std::array::from_fn(|at| rows.get(at).map_or(0, |(hash, _)| *hash));
        self.prefetch(&hashes[..rows.len()]);
        rows.iter().for_each(|(hash, row)| self.put(*hash, Packed::clone(row)));
    }

    fn put(&self, hash: u64, row: Packed) {
        self.change(&mut self.shard(hash).write(), |shard| shard.put(hash as u32, row, self.shard_bytes_max));
    }

    /// Remembers for a short while that the store lacks a row.
    pub(super) fn put_absent(&self, hash: u64, key: &[u8]) {
        if key.len() <= ABSENT_KEY_BYTES_MAX
            && let Some(mut shard) = try_briefly(|| self.shard(hash).try_write())
        {
            shard.absent.resize_with(ABSENT_KEYS, Vec::new);
            key.clone_into(&mut shard.absent[hash as usize % ABSENT_KEYS]);
        }
    }

    /// Forgets a row, or its absence.
    pub(super) fn forget(&self, hash: u64, key: &[u8]) {
        self.change(&mut self.shard(hash).write(), |shard| shard.forget(hash as u32, key));
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    fn change(&self, shard: &mut Shard, change: impl FnOnce(&mut Shard)) {
        let before = shard.bytes;
        change(shard);
        if shard.bytes != before {
            self.bytes.fetch_add(shard.bytes.wrapping_sub(before), Ordering::Relaxed);
        }
    }

    /// Loads the memory that lookups of these hashes will read. It skips the shards that a writer has.
    pub(super) fn prefetch(&self, hashes: &[u64]) {
        // Taking a lock waits for all earlier loads, so the locks come first. One shard may be held several times.
        let shards = stage(hashes, |hash| Some((self.shard(*hash).try_read_recursive()?, spread(*hash as u32))));
        let probes = stage(shards.iter().flatten(), |(shard, hash)| Some(shard.slots.iter_hash(*hash)));
        touch_rows(probes.into_iter().flatten().filter_map(|mut probe| probe.next()).map(|slot| &slot.row));
    }

    fn shard(&self, hash: u64) -> &RwLock<Shard> {
        // The table inside uses the low half of the hash.
        &self.shards[(hash >> 40) as usize & (self.shards.len() - 1)]
    }
}

/// Tries for a few microseconds, which is longer than a running thread holds a shard.
#[inline]
fn try_briefly<G>(try_lock: impl Fn() -> Option<G>) -> Option<G> {
    (0..LOCK_TRIES).find_map(|_| {
        try_lock().or_else(|| {
            std::hint::spin_loop();
            None
        })
    })
}

#[derive(Default)]
struct Shard {
    slots: HashTable<Slot>,
    /// The next bucket that eviction looks at.
    hand: usize,
    bytes: usize,
    /// Keys that the store lacks, each at the position of its hash.
    absent: Vec<Vec<u8>>,
}

struct Slot {
    row: Packed,
    hash: u32,
    read: AtomicBool,
}

impl Slot {
    fn is(&self, hash: u32, key: &[u8]) -> bool {
        self.hash == hash && self.row.key() == key
    }
}

/// The memory that a row takes. A hash table is between a half and seven eighths full.
fn cost(row: &Packed) -> usize {
    row.memory_bytes() + 2 * size_of::<Slot>()
}

impl Shard {
    fn get(&self, hash: u32, key: &[u8]) -> Option<Option<Bytes>> {
        let Some(slot) = self.slots.find(spread(hash), |slot| slot.is(hash, key)) else {
            return self.absent.get(hash as usize % ABSENT_KEYS).is_some_and(|absent| absent == key).then_some(None);
        };
        // Written only when it changes, so that readers of a hot row do not take its cache line from each other.
        if !slot.read.load(Ordering::Relaxed) {
            slot.read.store(true, Ordering::Relaxed);
        }
        Some(slot.row.shared_value())
    }

    fn put(&mut self, hash: u32, row: Packed, bytes_max: usize) {
        if cost(&row) > bytes_max {
            return self.forget(hash, row.key());
        }
        self.forget_absent(hash);
        // Evicting comes first, because the new row has not had its chance to be read yet.
        while self.bytes + cost(&row) > bytes_max {
            self.evict();
        }
        self.bytes += cost(&row);
        match self.slots.entry(spread(hash), |slot| slot.is(hash, row.key()), |slot| spread(slot.hash)) {
            Entry::Occupied(mut found) => self.bytes -= cost(&std::mem::replace(&mut found.get_mut().row, row)),
            Entry::Vacant(vacant) => drop(vacant.insert(Slot { row, hash, read: AtomicBool::new(false) })),
        }
    }

    fn forget(&mut self, hash: u32, key: &[u8]) {
        self.forget_absent(hash);
        if let Ok(found) = self.slots.find_entry(spread(hash), |slot| slot.is(hash, key)) {
            self.bytes -= cost(&found.remove().0.row);
        }
    }

    fn forget_absent(&mut self, hash: u32) {
        self.absent.get_mut(hash as usize % ABSENT_KEYS).into_iter().for_each(Vec::clear);
    }

    /// Removes the next row that was not read since the hand last passed it.
    fn evict(&mut self) {
        loop {
            // The number of buckets is a power of two, so an odd stride visits them all. Evicting neighbours would
            // empty one part of the table and crowd the rest.
            self.hand = self.hand.wrapping_add(HAND_STRIDE) & (self.slots.num_buckets() - 1);
            if let Ok(mut found) = self.slots.get_bucket_entry(self.hand)
                && !std::mem::take(found.get_mut().read.get_mut())
            {
                self.bytes -= cost(&found.remove().0.row);
                return;
            }
        }
    }
}

/// At least this many shards, and more in a large cache: a thread that makes a shard grow waits while its rows are moved, 3 ms at this size.
const SHARDS: usize = 32;
const SHARD_BYTES: usize = 16 << 20;
const SHARDS_MAX: usize = 1 << 16;
const LOCK_TRIES: usize = 100;
const HAND_STRIDE: usize = 0x9e37_79b1;
/// Absent keys in each shard.
const ABSENT_KEYS: usize = 64;
const ABSENT_KEY_BYTES_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use std::hash::BuildHasher;

    use super::{Bytes, Cache, Packed, SHARDS};

    fn hash(key: &[u8]) -> u64 {
        foldhash::fast::FixedState::with_seed(1).hash_one(key)
    }

    fn key(number: u32) -> Bytes {
        Bytes::copy_from_slice(&number.to_be_bytes())
    }

    fn put(cache: &Cache, number: u32, value: Option<&'static [u8]>) {
        match value {
            Some(_) => cache.put(hash(&key(number)), Packed::new(&key(number), value)),
            None => cache.put_absent(hash(&key(number)), &key(number)),
        }
    }

    fn get(cache: &Cache, number: u32) -> Option<Option<Bytes>> {
        cache.get(hash(&key(number)), &key(number))
    }

    #[test]
    fn it_never_holds_more_than_its_bound_and_keeps_what_is_read() {
        let cache = Cache::new(SHARDS * 2000);
        put(&cache, 0, Some(b"hot"));
        for number in 1..20_000 {
            put(&cache, number, Some(b"0123456789"));
            assert!(get(&cache, 0).is_some(), "read all the time, yet gone after {number}");
        }
        assert!(get(&cache, 19_999).is_some(), "the newest is there");
        assert!(cache.bytes() <= SHARDS * 2000 && cache.bytes() > SHARDS * 1000, "{}", cache.bytes());
        let held = (0..20_000).filter(|number| get(&cache, *number).is_some()).count();
        assert!(held < 1000, "{held}");
    }

    #[test]
    fn a_reader_does_without_a_shard_that_a_flush_holds() {
        let (cache, hash) = (Cache::new(1 << 20), hash(&key(1)));
        put(&cache, 1, Some(b"old"));
        let (bytes, held) = (cache.bytes(), cache.shard(hash).write());
        assert_eq!((get(&cache, 1), cache.bytes()), (None, bytes));
        cache.offer(hash, Packed::new(&key(1), Some(b"offered")));
        put(&cache, 1, None);
        drop(held);
        assert_eq!(get(&cache, 1), Some(Some(Bytes::from_static(b"old"))));
    }

    #[test]
    fn a_large_cache_has_more_shards_and_no_larger_ones() {
        for (bytes_max, shards) in [(1 << 20, 32), (512 << 20, 32), (4 << 30, 256), (100 << 30, 8192)] {
            let cache = Cache::new(bytes_max);
            assert_eq!((cache.shards.len(), cache.shard_bytes_max), (shards, bytes_max / shards));
            put(&cache, 7, Some(b"there"));
            assert!(get(&cache, 7).is_some());
        }
    }

    #[test]
    fn absence_is_remembered_and_a_later_value_replaces_it() {
        let cache = Cache::new(1 << 20);
        put(&cache, 1, None);
        assert_eq!(get(&cache, 1), Some(None));
        put(&cache, 1, Some(b"there"));
        assert_eq!(get(&cache, 1), Some(Some(Bytes::from_static(b"there"))));
        assert_eq!(get(&cache, 2), None);
    }

    #[test]
    fn a_row_larger_than_a_share_is_not_kept_and_pushes_nothing_out() {
        let cache = Cache::new(SHARDS * 1000);
        put(&cache, 1, Some(b"small"));
        cache.put(hash(&key(2)), Packed::new(&key(2), Some(&[0; 5000])));
        assert_eq!((get(&cache, 2), get(&cache, 1).is_some()), (None, true));
    }

    #[test]
    fn a_row_that_grows_beyond_its_share_goes() {
        let cache = Cache::new(SHARDS * 1000);
        put(&cache, 1, Some(b"small"));
        cache.put(hash(&key(1)), Packed::new(&key(1), Some(&[0; 5000])));
        assert_eq!((get(&cache, 1), cache.bytes()), (None, 0));
    }
}
