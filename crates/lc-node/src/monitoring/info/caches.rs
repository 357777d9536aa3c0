//! `INFO caches`, and the limit that `INFO` and `CONFIG GET` report as `maxmemory`.

use lc_policy::Cache;

use crate::Node;

impl Node {
    /// Redis' limit applies to all keys, so it corresponds to the dial of the default table.
    pub(crate) fn default_cache(&self) -> Cache {
        self.tables().of_key(b"").policy.cache
    }

    /// One line for each cache table. Its size is left out while its keys are being counted.
    pub(crate) fn cache_lines(&self) -> String {
        let line = |(number, cache): (usize, lc_member::CacheSize)| {
            let (policy, limit) = (cache.rule.redis_policy(), cache.rule.bytes_max().unwrap_or(0));
            let size = cache.size.map(|(keys, bytes)| format!(",keys={keys},bytes={bytes}")).unwrap_or_default();
            format!("cache{number}:table={},policy={policy},bytes_max={limit}{size}\r\n", cache.table)
        };
        self.member.read().cache_sizes().into_iter().enumerate().map(line).collect()
    }
}
