//! Replies by request, in bounded memory. No I/O and no clock.
//!
//! A fill has an entry from the moment it is sent. An invalidation removes that entry, so the reply that arrives later
//! is not stored. Eviction is second chance (CLOCK): a hit only sets a flag.

use std::collections::VecDeque;

use bytes::Bytes;
use foldhash::fast::RandomState;
use hashbrown::{HashMap, HashSet};

/// `V` is a reply, or the handle of a fill.
pub(crate) struct Cache<V> {
    entries: HashMap<Bytes, Entry<V>, RandomState>,
    /// The requests that read each key.
    requests: HashMap<Bytes, HashSet<Bytes, RandomState>, RandomState>,
    /// Requests with the ids of their entries, oldest first. Removed entries are skipped.
    order: VecDeque<(Bytes, u64)>,
    order_bytes: usize,
    last_id: u64,
    bytes: usize,
    bytes_max: usize,
    evictions: u64,
}

struct Entry<V> {
    id: u64,
    keys: Vec<Bytes>,
    value: V,
    bytes: usize,
    was_used: bool,
}

impl<V> Cache<V> {
    pub(crate) fn new(bytes_max: usize) -> Cache<V> {
        let (entries, requests, order) = Default::default();
        Cache { entries, requests, order, order_bytes: 0, last_id: 0, bytes: 0, bytes_max, evictions: 0 }
    }

    pub(crate) fn get(&mut self, request: &[u8]) -> Option<&V> {
        let entry = self.entries.get_mut(request)?;
        entry.was_used = true;
        Some(&entry.value)
    }

    /// Adds or replaces the entry of a request that reads `keys`. Returns its id for [`Cache::complete`].
    pub(crate) fn begin(&mut self, request: Bytes, keys: Vec<Bytes>, value: V) -> u64 {
        self.remove(&request);
        self.last_id += 1;
        let key_bytes: usize = keys.iter().map(|key| key.len() + KEY_OVERHEAD_BYTES).sum();
        let bytes = ENTRY_OVERHEAD_BYTES + request.len() + key_bytes;
        for key in &keys {
            self.requests.entry(key.clone()).or_default().insert(request.clone());
        }
        self.order_bytes += request.len() + SLOT_BYTES;
        self.order.push_back((request.clone(), self.last_id));
        self.entries.insert(request, Entry { id: self.last_id, keys, value, bytes, was_used: false });
        self.bytes += bytes;
        self.make_space();
        self.last_id
    }

    /// Ends a fill, unless its entry was removed meanwhile. `store` gets its keys, and returns the value to keep with
    /// its size.
    pub(crate) fn complete(&mut self, request: &[u8], id: u64, store: impl FnOnce(&[Bytes]) -> Option<(V, usize)>) {
        let Some(entry) = self.entries.get_mut(request).filter(|entry| entry.id == id) else { return };
        match store(&entry.keys).filter(|(_, bytes)| *bytes <= self.bytes_max / LARGEST_SHARE) {
            None => self.remove(request),
            Some((value, bytes)) => {
                entry.value = value;
                entry.bytes += bytes;
                self.bytes += bytes;
                self.make_space();
            }
        }
    }

    /// Removes all replies and fills that read a key.
    pub(crate) fn invalidate(&mut self, key: &[u8]) {
        self.requests.remove(key).into_iter().flatten().for_each(|request| self.remove(&request));
    }

    /// Removes the entries for whose keys and value `is_unwanted` returns true.
    pub(crate) fn remove_if(&mut self, is_unwanted: impl Fn(&[Bytes], &V) -> bool) {
        let unwanted = self.entries.iter().filter(|(_, entry)| is_unwanted(&entry.keys, &entry.value));
        let unwanted: Vec<Bytes> = unwanted.map(|(request, _)| request.clone()).collect();
        unwanted.iter().for_each(|request| self.remove(request));
    }

    pub(crate) fn clear(&mut self) {
        *self = Cache { last_id: self.last_id, evictions: self.evictions, ..Cache::new(self.bytes_max) };
    }

    /// The numbers of entries, of their bytes, and of evictions.
    pub(crate) fn counts(&self) -> (usize, usize, u64) {
        (self.entries.len(), self.bytes, self.evictions)
    }

    fn remove(&mut self, request: &[u8]) {
        let Some(entry) = self.entries.remove(request) else { return };
        self.bytes -= entry.bytes;
        for key in &entry.keys {
            if self.requests.get_mut(key).is_some_and(|requests| requests.remove(request) && requests.is_empty()) {
                self.requests.remove(key);
            }
        }
    }

    fn make_space(&mut self) {
        while self.bytes > self.bytes_max
            && let Some((request, id)) = self.order.pop_front()
        {
            let entry = self.entries.get_mut(&request).filter(|entry| entry.id == id);
            match entry.map(|entry| std::mem::take(&mut entry.was_used)) {
                Some(true) => {
                    self.order.push_back((request, id));
                    continue;
                }
                Some(false) => {
                    self.remove(&request);
                    self.evictions += 1;
                }
                None => {}
            }
            self.order_bytes -= request.len() + SLOT_BYTES;
        }
        // Invalidated entries leave their slots behind.
        if self.order_bytes > self.bytes {
            self.order.retain(|(request, id)| self.entries.get(request).is_some_and(|entry| entry.id == *id));
            self.order_bytes = self.order.iter().map(|(request, _)| request.len() + SLOT_BYTES).sum();
        }
    }
}

const ENTRY_OVERHEAD_BYTES: usize = 256;
const KEY_OVERHEAD_BYTES: usize = 256;
const SLOT_BYTES: usize = 64;
/// A reply may take this fraction of the cache.
const LARGEST_SHARE: usize = 8;

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::Cache;

    fn begin(cache: &mut Cache<u8>, request: &str, keys: &[&str]) -> u64 {
        let bytes = |text: &str| Bytes::from(text.to_owned());
        cache.begin(bytes(request), keys.iter().map(|key| bytes(key)).collect(), 0)
    }

    #[test]
    fn an_invalidation_that_overtakes_a_fill_cancels_it() {
        let mut cache = Cache::new(1 << 20);
        let first = begin(&mut cache, "mget a b", &["a", "b"]);
        cache.invalidate(b"b");
        let second = begin(&mut cache, "mget a b", &["a", "b"]);
        cache.complete(b"mget a b", first, |_| Some((1, 10)));
        assert_eq!(cache.get(b"mget a b"), Some(&0));
        cache.complete(b"mget a b", second, |_| Some((2, 10)));
        assert_eq!(cache.get(b"mget a b"), Some(&2));
        cache.invalidate(b"a");
        assert!(cache.counts() == (0, 0, 0) && cache.requests.is_empty());
    }

    #[test]
    fn a_scan_does_not_evict_an_entry_that_is_in_use() {
        let mut cache = Cache::new(20_000);
        begin(&mut cache, "get hot", &["hot"]);
        for number in 0..1000 {
            assert!(cache.get(b"get hot").is_some());
            let request = format!("get {number}");
            let id = begin(&mut cache, &request, &[&number.to_string()]);
            cache.complete(request.as_bytes(), id, |_| Some((1, 500)));
            assert!(cache.counts().1 <= 20_000);
        }
        assert!(cache.counts().2 > 900 && cache.requests.len() == cache.entries.len());
    }

    #[test]
    fn a_key_that_keeps_changing_uses_no_more_memory() {
        let mut cache = Cache::new(1 << 20);
        for _ in 0..1000 {
            begin(&mut cache, "get a", &["a"]);
            cache.invalidate(b"a");
        }
        assert!(cache.order.len() < 20);
    }
}
