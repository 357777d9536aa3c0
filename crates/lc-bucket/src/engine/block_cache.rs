//! SlateDB's blocks in memory. Filters and indexes have a limit of their own, so that data blocks cannot displace them.

use std::cell::Cell;
use std::hash::{BuildHasher, RandomState};

use async_trait::async_trait;
use lru::LruCache;
use parking_lot::Mutex;
use slatedb::Error;
use slatedb::db_cache::{CacheFetch, CacheLoader, CachedEntry, CachedKey, DbCache, SplitCache};

thread_local! {
    static MAY_LOAD: Cell<bool> = const { Cell::new(true) };
}

/// While `poll` runs, a read that misses the cache stays pending and starts no I/O.
pub(super) fn without_loading<T>(poll: impl FnOnce() -> T) -> T {
    MAY_LOAD.set(false);
    let outcome = poll();
    MAY_LOAD.set(true);
    outcome
}

/// One cache for data blocks, and one for filters and indexes.
pub(super) fn split(data_bytes: usize, metadata_bytes: usize) -> SplitCache {
    let cache = |bytes_max, gates: usize| -> Option<std::sync::Arc<dyn DbCache>> {
        let (entries, gates) = (Mutex::new((LruCache::unbounded(), 0)), (0..gates).map(|_| Gate::new(())).collect());
        Some(std::sync::Arc::new(BlockCache { entries, bytes_max, gates, hasher: RandomState::new() }))
    };
    SplitCache::new().with_block_cache(cache(data_bytes, 0)).with_meta_cache(cache(metadata_bytes, 256))
}

type Gate = tokio::sync::Mutex<()>;

struct BlockCache {
    /// The entries, and their size.
    entries: Mutex<(LruCache<CachedKey, CachedEntry>, usize)>,
    bytes_max: usize,
    /// Loads of the same key take turns here. An index has megabytes, and all reads need it at once after a start.
    gates: Vec<Gate>,
    hasher: RandomState,
}

impl BlockCache {
    fn get(&self, key: &CachedKey) -> Option<CachedEntry> {
        self.entries.lock().0.get(key).cloned()
    }

    async fn fetch(&self, key: CachedKey, loader: CacheLoader) -> Result<CacheFetch, Error> {
        if let Some(entry) = self.get(&key) {
            return Ok(CacheFetch::hit(entry));
        }
        if !MAY_LOAD.get() {
            return std::future::pending().await;
        }
        let _turn = match (self.hasher.hash_one(&key) as usize).checked_rem(self.gates.len()) {
            Some(gate) => Some(self.gates[gate].lock().await),
            None => None,
        };
        if let Some(entry) = self.get(&key) {
            return Ok(CacheFetch::hit(entry));
        }
        let entry = loader().await?;
        self.insert(key, entry.clone()).await;
        Ok(CacheFetch::miss(entry))
    }
}

#[async_trait]
impl DbCache for BlockCache {
    async fn get_block(&self, key: &CachedKey) -> Result<Option<CachedEntry>, Error> {
        Ok(self.get(key))
    }

    async fn get_index(&self, key: &CachedKey) -> Result<Option<CachedEntry>, Error> {
        Ok(self.get(key))
    }

    async fn get_filter(&self, key: &CachedKey) -> Result<Option<CachedEntry>, Error> {
        Ok(self.get(key))
    }

    async fn get_stats(&self, key: &CachedKey) -> Result<Option<CachedEntry>, Error> {
        Ok(self.get(key))
    }

    async fn insert(&self, key: CachedKey, entry: CachedEntry) {
        let (entries, bytes) = &mut *self.entries.lock();
        *bytes += cost(&entry);
        *bytes -= entries.put(key, entry).as_ref().map_or(0, cost);
        while *bytes > self.bytes_max
            && let Some((_, evicted)) = entries.pop_lru()
        {
            *bytes -= cost(&evicted);
        }
    }

    async fn remove(&self, key: &CachedKey) {
        let (entries, bytes) = &mut *self.entries.lock();
        *bytes -= entries.pop(key).as_ref().map_or(0, cost);
    }

    fn entry_count(&self) -> u64 {
        self.entries.lock().0.len() as u64
    }

    async fn fetch_block(&self, key: CachedKey, loader: CacheLoader) -> Result<CacheFetch, Error> {
        self.fetch(key, loader).await
    }

    async fn fetch_index(&self, key: CachedKey, loader: CacheLoader) -> Result<CacheFetch, Error> {
        self.fetch(key, loader).await
    }

    async fn fetch_filter(&self, key: CachedKey, loader: CacheLoader) -> Result<CacheFetch, Error> {
        self.fetch(key, loader).await
    }
}

fn cost(entry: &CachedEntry) -> usize {
    entry.size() + 256
}
