//! The size and the use of each key in a cache table. The index is kept in memory, and is rebuilt after a start.
//!
//! A write only marks its key, and the key is measured a tick later. So undone writes need no special handling.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use lc_crdt::{Digest, KeyUsage, LastUse};
use lc_policy::{Cache, KeyClass, Tables};
use parking_lot::Mutex;

/// Exists only while this node holds a cache table.
pub(crate) struct CacheIndex {
    tables: Arc<Tables>,
    /// By table name. Readers share the member, so each table has a lock.
    pub caches: BTreeMap<String, Mutex<CacheTable>>,
    /// The first head row that the search for existing keys has not seen; `None` once it has seen all.
    pub search_from: Option<Vec<u8>>,
}

#[derive(Default)]
pub(crate) struct CacheTable {
    pub rule: Cache,
    /// The sum of the measured sizes of the live keys.
    pub bytes: u64,
    /// By hash, so that neighbours are a random sample.
    keys: BTreeMap<u64, Usage>,
    /// The expiry times and hashes of the measured keys that have an expiry.
    expiring: BTreeSet<(u64, u64)>,
    /// Keys that have expired and are still stored, as they are while a region is down.
    expired: BTreeMap<u64, Usage>,
    expired_bytes: u64,
    /// The hash at which the next choice of expired keys begins. Some may belong to another primary.
    expired_from: u64,
    unmeasured: VecDeque<u64>,
    unreported: VecDeque<u64>,
    /// The hash at which the next sample begins.
    sample_from: u64,
    accesses: u64,
}

struct Usage {
    key: Bytes,
    bytes: u64,
    /// Unix ms; 0 until the key is used or measured.
    used_ms: u64,
    /// The time in `expiring`, if the key is listed there.
    expires_ms: u64,
    /// Grows with the logarithm of the number of accesses, and falls by one for each idle minute.
    frequency: u8,
    is_unmeasured: bool,
    is_unreported: bool,
}

/// A key's size, and the times of its last write and its expiry.
pub(crate) struct Measurement {
    pub bytes: u64,
    pub written_ms: u64,
    pub expires_ms: Option<u64>,
    /// Set if that write was an import from another shard.
    pub imported: Option<LastUse>,
}

/// The keys that one entry removes from a table.
#[derive(Default)]
pub(crate) struct Victims {
    pub expired: Vec<Bytes>,
    pub live: Vec<Bytes>,
}

impl Victims {
    pub(crate) fn is_empty(&self) -> bool {
        self.expired.is_empty() && self.live.is_empty()
    }
}

impl CacheIndex {
    /// The index for the cache tables that a region holds. It keeps what the `previous` one knows of them.
    pub(crate) fn of(tables: &Arc<Tables>, region: &str, previous: Option<CacheIndex>) -> Option<CacheIndex> {
        let layout = |tables: &Tables| {
            let of_table = |table: &Arc<lc_policy::Table>| (table.name.clone(), table.policy.hash_tags);
            tables.iter().map(of_table).collect::<Vec<_>>()
        };
        // A new table may take keys from another one. All keys are measured again then, which sorts them.
        let has_moved = previous.as_ref().is_none_or(|index| layout(&index.tables) != layout(tables));
        let (mut known, mut search_from) = previous.map(|index| (index.caches, index.search_from)).unwrap_or_default();
        let mut caches = BTreeMap::new();
        for table in tables.iter().filter(|table| table.policy.cache != Cache::Off && table.is_held_in(region)) {
            if has_moved || !known.contains_key(&table.name) {
                search_from = Some(lc_crdt::head_span(0).0);
            }
            let mut cache = known.remove(&table.name).unwrap_or_default();
            cache.get_mut().rule = table.policy.cache;
            if has_moved {
                cache.get_mut().mark_all();
            }
            caches.insert(table.name.clone(), cache);
        }
        (!caches.is_empty()).then(|| CacheIndex { tables: tables.clone(), caches, search_from })
    }

    /// The cache table of a client's key.
    pub(crate) fn cache_of(&self, key: &[u8]) -> Option<&Mutex<CacheTable>> {
        self.caches.get(&self.tables.of_key(key).name).filter(|_| KeyClass::of(key).is_evicted())
    }

    /// A row of this key has changed.
    pub(crate) fn changed(&self, key: &[u8]) {
        if let Some(cache) = self.cache_of(key) {
            cache.lock().mark(key);
        }
    }

    /// Rows have changed without notice, so the index starts again.
    pub(crate) fn reset(&mut self) {
        for cache in self.caches.values_mut().map(Mutex::get_mut) {
            *cache = CacheTable { rule: cache.rule, ..CacheTable::default() };
        }
        self.search_from = Some(lc_crdt::head_span(0).0);
    }
}

impl KeyUsage for CacheIndex {
    fn accessed(&self, key: &[u8], now_ms: u64) {
        // The node's own checks read at time 0.
        if let Some(cache) = self.cache_of(key).filter(|_| now_ms > 0) {
            cache.lock().access(hash_of(key), now_ms);
        }
    }

    fn of_key(&self, key: &[u8], now_ms: u64) -> Option<(u64, u8)> {
        let cache = self.cache_of(key)?.lock();
        let usage = cache.keys.get(&hash_of(key)).filter(|usage| usage.used_ms > 0);
        Some(usage.map_or((0, FIRST_FREQUENCY), |usage| (usage.used_ms, usage.frequency_at(now_ms))))
    }
}

impl Usage {
    fn frequency_at(&self, now_ms: u64) -> u8 {
        let idle_ms = if self.used_ms == 0 { 0 } else { now_ms.saturating_sub(self.used_ms) };
        self.frequency.saturating_sub((idle_ms / DECAY_MS).min(255) as u8)
    }

    fn use_at(&mut self, now_ms: u64) {
        (self.frequency, self.used_ms) = (self.frequency_at(now_ms), self.used_ms.max(now_ms));
    }
}

impl CacheTable {
    pub(crate) fn key_count(&self) -> usize {
        self.keys.len()
    }

    fn mark(&mut self, key: &[u8]) {
        let hash = hash_of(key);
        self.expired_bytes -= self.expired.remove(&hash).map_or(0, |usage| usage.bytes);
        let usage = self.keys.entry(hash).or_insert_with(|| Usage {
            key: Bytes::copy_from_slice(key),
            bytes: 0,
            used_ms: 0,
            expires_ms: 0,
            frequency: FIRST_FREQUENCY,
            is_unmeasured: false,
            is_unreported: false,
        });
        if !std::mem::replace(&mut usage.is_unmeasured, true) {
            self.expiring.remove(&(usage.expires_ms, hash));
            self.unmeasured.push_back(hash);
        }
    }

    fn mark_all(&mut self) {
        self.expired.values_mut().for_each(|usage| usage.bytes = 0);
        self.keys.append(&mut self.expired);
        (self.expiring, self.expired_bytes) = (BTreeSet::new(), 0);
        self.keys.values_mut().for_each(|usage| usage.is_unmeasured = true);
        self.unmeasured = self.keys.keys().copied().collect();
    }

    pub(crate) fn is_measured(&self) -> bool {
        self.unmeasured.is_empty()
    }

    /// The key that has waited longest for [`CacheTable::measured`].
    pub(crate) fn next_unmeasured(&self) -> Option<Bytes> {
        self.unmeasured.front().and_then(|hash| self.keys.get(hash)).map(|usage| usage.key.clone())
    }

    /// Records the size of that key; `None` if it no longer exists in this table.
    pub(crate) fn measured(&mut self, measurement: Option<Measurement>) {
        let Some(hash) = self.unmeasured.pop_front() else { return };
        let Some(usage) = self.keys.get_mut(&hash) else { return };
        self.bytes -= usage.bytes;
        match measurement {
            Some(Measurement { bytes, written_ms, expires_ms, imported }) => {
                (usage.bytes, usage.is_unmeasured) = (bytes, false);
                match imported.filter(|_| usage.used_ms <= written_ms) {
                    Some(imported) => (usage.used_ms, usage.frequency) = (imported.at_ms, imported.frequency),
                    None => usage.use_at(written_ms),
                }
                self.bytes += bytes;
                if let Some(expires_ms) = expires_ms {
                    usage.expires_ms = expires_ms;
                    self.expiring.insert((expires_ms, hash));
                }
            }
            None => _ = self.keys.remove(&hash),
        }
    }

    /// Moves that key to the end of the queue.
    pub(crate) fn postpone(&mut self) {
        self.unmeasured.rotate_left(self.unmeasured.len().min(1));
    }

    fn access(&mut self, hash: u64, now_ms: u64) {
        let Some(usage) = self.keys.get_mut(&hash) else { return };
        usage.use_at(now_ms);
        self.accesses += 1;
        // As in Redis, the counter grows with the probability 1 / (10 * steps + 1). The draw is a hash, for the simulator.
        let steps = u64::from(usage.frequency.saturating_sub(FIRST_FREQUENCY));
        if Digest::salted(self.accesses, b"", &hash.to_le_bytes()).is_multiple_of(10 * steps + 1) {
            usage.frequency = usage.frequency.saturating_add(1);
        }
        if self.unreported.len() < UNREPORTED_MAX && !std::mem::replace(&mut usage.is_unreported, true) {
            self.unreported.push_back(hash);
        }
    }

    /// The hashes and counters of the keys that were used here since the last call.
    pub(crate) fn take_accesses(&mut self) -> (Vec<u64>, Vec<u8>) {
        let keys = &mut self.keys;
        let report = |hash| {
            let usage = keys.get_mut(&hash)?;
            usage.is_unreported = false;
            Some((hash, usage.frequency))
        };
        self.unreported.drain(..).filter_map(report).unzip()
    }

    /// Records another node's accesses. A key counts as much as in the region that uses it most.
    pub(crate) fn add_accesses(&mut self, accesses: impl Iterator<Item = (u64, u8)>, now_ms: u64) {
        for (hash, frequency) in accesses.take(UNREPORTED_MAX) {
            if let Some(usage) = self.keys.get_mut(&hash) {
                usage.use_at(now_ms);
                usage.frequency = usage.frequency.max(frequency);
            }
        }
    }

    /// Stops counting the next keys that have expired.
    pub(crate) fn expire(&mut self, now_ms: u64) {
        for _ in 0..SAMPLE_MAX {
            let Some(next @ (_, hash)) = self.next_expired(now_ms) else { return };
            self.expiring.remove(&next);
            if let Some(usage) = self.keys.remove(&hash) {
                self.bytes -= usage.bytes;
                self.expired_bytes += usage.bytes;
                self.expired.insert(hash, usage);
            }
        }
    }

    fn next_expired(&self, now_ms: u64) -> Option<(u64, u64)> {
        self.expiring.first().copied().filter(|&(at_ms, _)| at_ms <= now_ms)
    }

    /// The next keys to remove. Expired keys may stay in the space that the live ones leave.
    pub(crate) fn victims(&mut self, now_ms: u64) -> Victims {
        let mut excess = (self.bytes + self.expired_bytes).saturating_sub(self.rule.bytes_max().unwrap_or(u64::MAX));
        let around = self.expired.range(self.expired_from..).chain(self.expired.range(..self.expired_from));
        let mut expired = Vec::new();
        for (hash, usage) in around.take(SAMPLE_MAX / VICTIM_SHARE) {
            if excess == 0 {
                break;
            }
            (self.expired_from, excess) = (hash.wrapping_add(1), excess.saturating_sub(usage.bytes));
            expired.push(usage.key.clone());
        }
        let live = if self.next_expired(now_ms).is_none() { self.least_used(now_ms) } else { Vec::new() };
        Victims { expired, live }
    }

    /// The least used keys of a sample, enough to return the live keys to the limit.
    fn least_used(&mut self, now_ms: u64) -> Vec<Bytes> {
        let excess = self.bytes.saturating_sub(self.rule.bytes_max().unwrap_or(u64::MAX));
        if excess == 0 {
            return Vec::new();
        }
        let needed = excess / (self.bytes / self.keys.len().max(1) as u64).max(1);
        let size = (needed as usize).saturating_mul(SAMPLED_PER_VICTIM).clamp(SAMPLE_MIN, SAMPLE_MAX);
        let around = self.keys.range(self.sample_from..).chain(self.keys.range(..self.sample_from));
        let (mut sample, mut sampled) = (Vec::new(), 0usize);
        for (hash, usage) in around.take(size) {
            (self.sample_from, sampled) = (hash.wrapping_add(1), sampled + 1);
            if !usage.is_unmeasured {
                sample.push(usage);
            }
        }
        let is_lfu = matches!(self.rule, Cache::Lfu(_));
        sample.sort_by_key(|usage| (if is_lfu { usage.frequency_at(now_ms) } else { 0 }, usage.used_ms));
        let mut left = excess;
        let is_needed = |usage: &&Usage| {
            let before = left;
            left = left.saturating_sub(usage.bytes);
            before > 0
        };
        let least_used = sample.into_iter().take((sampled / VICTIM_SHARE).max(1)).take_while(is_needed);
        least_used.map(|usage| usage.key.clone()).collect()
    }
}

fn hash_of(key: &[u8]) -> u64 {
    Digest::salted(0, b"", key)
}

/// As in Redis: a new key outlives those that have been idle for some minutes.
const FIRST_FREQUENCY: u8 = 5;
const DECAY_MS: u64 = 60_000;
/// Limits a report to 144 KiB. Further keys are reported at their next access.
const UNREPORTED_MAX: usize = 16_384;
const SAMPLED_PER_VICTIM: usize = 32;
const SAMPLE_MIN: usize = 256;
const SAMPLE_MAX: usize = 16_384;
/// At most one in this many sampled keys is evicted.
const VICTIM_SHARE: usize = 8;
