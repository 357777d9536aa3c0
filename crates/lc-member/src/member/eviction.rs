//! Keeps cache tables within their size limits. An eviction is a replicated deletion: see [`Txn::evict`].
//!
//! In a table with a home, each key's primary evicts it. In any other table, the holder with the lowest id that is
//! heard from evicts for all, because several nodes would each remove the whole excess.

use std::collections::BTreeMap;

use lc_core::NodeId;
use lc_crdt::{Cell, Head, Kind, RowError, Rows, element_prefix, head_of, head_row, head_span};
use lc_db::{Error, Reply, Txn, View};
use lc_policy::{Cache, Table, Writers};
use lc_repl::Time;

use super::Member;
use super::slices::jobs::Task;
use super::slices::long_write::{Attempts, Begun, LongWrite};
use super::storage::records::Records;
use super::storage::records::cache_index::{CacheIndex, Measurement, Victims};
use crate::member::storage::records::DEAD_ROWS_AT_ONCE;
use crate::wire::{self, CacheReport};
use crate::{Label, Outgoing};

#[derive(Default)]
pub(super) struct Eviction {
    reported_at: Time,
    /// For each cache table, when a holder with a lower id last reported, or the table was first seen.
    deferred_at: BTreeMap<String, Time>,
    /// Whether a long write is evicting.
    is_running: bool,
    evicted_keys: u64,
}

/// The state of a cache table at one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CacheSize {
    /// The table's name.
    pub table: String,
    /// Its `cache` dial.
    pub rule: Cache,
    /// Its live keys and their bytes; `None` while they are being counted.
    pub size: Option<(u64, u64)>,
}

impl Member {
    /// The cache tables that this node holds.
    pub fn cache_sizes(&self) -> Vec<CacheSize> {
        let Some(index) = &self.records.cache_index else { return Vec::new() };
        let sizes = index.caches.iter().map(|(table, cache)| {
            let cache = cache.lock();
            let size = index.search_from.is_none().then(|| (cache.key_count() as u64, cache.bytes));
            CacheSize { table: table.clone(), rule: cache.rule, size }
        });
        sizes.collect()
    }

    /// The number of keys that this node has evicted since it started.
    pub fn evicted_keys(&self) -> u64 {
        self.upkeep.eviction.evicted_keys
    }

    /// Measures changed keys and reports accesses. Evicts only if `may_write`, because a tick makes at most one entry.
    pub(super) fn tick_caches(&mut self, (now, wall_ms): (Time, u64), may_write: bool, out: &mut Vec<Outgoing>) {
        if self.records.cache_index.is_none() {
            return;
        }
        let now_ms = self.clocks.right(wall_ms);
        lc_store::without_waiting(|| {
            self.records.search_cached_keys();
            self.records.measure_cached_keys(now_ms);
        });
        if self.health.executes_writes().is_ok() {
            self.report_accesses(now, out);
            if may_write && !self.upkeep.eviction.is_running {
                let keys = self.victims(now, now_ms);
                self.evict(wall_ms, keys);
            }
        }
    }

    /// Whether the index is behind, so that ticks should not slow down.
    pub(super) fn has_cache_work(&self) -> bool {
        let is_behind =
            |it: &CacheIndex| it.search_from.is_some() || it.caches.values().any(|it| !it.lock().is_measured());
        self.records.cache_index.as_ref().is_some_and(is_behind)
    }

    fn report_accesses(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        let Some(index) = &self.records.cache_index else { return };
        if now.saturating_sub(self.upkeep.eviction.reported_at) < REPORT_EVERY {
            return;
        }
        self.upkeep.eviction.reported_at = now;
        self.upkeep.eviction.deferred_at.retain(|table, _| index.caches.contains_key(table));
        for table in self.tables.iter() {
            let Some(cache) = index.caches.get(&table.name) else { continue };
            let (keys, frequencies) = cache.lock().take_accesses();
            let frame = wire::encode_cache(&CacheReport { table: table.name.clone(), keys, frequencies });
            let is_other = |peer: &&crate::Peer| peer.node != self.settings.node && table.is_held_in(&peer.region);
            for peer in self.settings.peers.iter().filter(is_other) {
                out.push(Outgoing { to: peer.node, frame: frame.clone(), label: Label::filtered_by(&self.tables) });
            }
        }
    }

    pub(super) fn on_cache_report(&mut self, (now, wall_ms): (Time, u64), peer: NodeId, report: CacheReport) {
        let Some(cache) = self.records.cache_index.as_ref().and_then(|it| it.caches.get(&report.table)) else { return };
        cache.lock().add_accesses(report.keys.into_iter().zip(report.frequencies), self.clocks.right(wall_ms));
        if peer < self.settings.node {
            self.upkeep.eviction.deferred_at.insert(report.table, now);
        }
    }

    fn is_evictor(&mut self, table: &Table, now: Time) -> bool {
        let is_before = |peer: &crate::Peer| peer.node < self.settings.node && table.is_held_in(&peer.region);
        if table.policy.writers != Writers::Any || !self.settings.peers.iter().any(is_before) {
            return true;
        }
        now.saturating_sub(*self.upkeep.eviction.deferred_at.entry(table.name.clone()).or_insert(now))
            >= TAKE_OVER_AFTER
    }

    fn victims(&mut self, now: Time, now_ms: u64) -> Victims {
        let (tables, mut keys) = (self.tables.clone(), Victims::default());
        for table in tables.iter().filter(|table| table.policy.cache != Cache::Off) {
            if self.is_evictor(table, now)
                && let Some(cache) = self.records.cache_index.as_ref().and_then(|index| index.caches.get(&table.name))
            {
                // The checks read rows, which may report an access, so they run without the table's lock.
                keys = cache.lock().victims(now_ms);
                for keys in [&mut keys.expired, &mut keys.live] {
                    keys.retain(|key| self.executes_writes(key) && !self.is_write_locked(key));
                }
            }
            // One entry has one table, because tables can fail over separately.
            if !keys.is_empty() {
                break;
            }
        }
        keys
    }

    fn evict(&mut self, wall_ms: u64, mut keys: Victims) {
        if keys.is_empty() {
            return;
        }
        let mut outcome = self.within_budget(|member| member.decide(wall_ms, 0, &mut |txn| keys.run(txn)));
        if outcome.as_ref().is_err_and(Error::is_over_budget) {
            match self.begin_long_write((wall_ms, 0), &Attempts::default(), true) {
                Begun::Long(write) => {
                    self.upkeep.eviction.is_running = true;
                    return self.add_long_job(write, Box::new(keys));
                }
                Begun::Blocking => outcome = self.decide(wall_ms, 0, &mut |txn| keys.run(txn)),
                Begun::Wait | Begun::Refused(_) => {}
            }
        }
        // After a refusal, a later tick chooses again.
        if outcome.is_ok() {
            self.record_evictions(&keys);
        }
    }

    fn record_evictions(&mut self, keys: &Victims) {
        self.counters.keys_expired += keys.expired.len() as u64;
        self.upkeep.eviction.evicted_keys += keys.live.len() as u64;
        self.notify(self.notices().of_evicted(&keys.live));
    }
}

impl Task for Victims {
    fn run(&mut self, txn: &mut Txn<'_>) -> Result<Reply, Error> {
        self.expired.iter().chain(&self.live).try_for_each(|key| txn.evict(key).map(drop)).map(|()| Reply::OK)
    }

    fn finish(
        self: Box<Self>,
        member: &mut Member,
        (_, wall_ms): (Time, u64),
        mut write: Box<LongWrite>,
        _out: &mut Vec<Outgoing>,
    ) -> Option<Box<LongWrite>> {
        if member.commit_long_write(wall_ms, &mut write, &[]).0.is_ok() {
            member.record_evictions(&self);
        }
        member.end_long_write(&write);
        member.upkeep.eviction.is_running = false;
        Some(write)
    }
}

impl Records {
    /// Continues the search for the keys that existed before the index did.
    fn search_cached_keys(&mut self) {
        let Some(index) = &self.cache_index else { return };
        let Some(from) = &index.search_from else { return };
        let (mut left, mut next) = (ROWS_PER_TICK, None);
        let scanned =
            self.table.visit_within(from..&head_span(0).1, false, &mut { DEAD_ROWS_AT_ONCE }, &mut |row, value| {
                index.changed(head_of(row));
                left = left.saturating_sub(1 + lc_crdt::size_cost(value) as usize);
                next = Some(row.to_vec());
                left > 0
            });
        if let Some(index) = &mut self.cache_index {
            match scanned {
                Ok(stopped_at) if left > 0 => index.search_from = stopped_at.map(Vec::from),
                _ => index.search_from = next.or(index.search_from.take()),
            }
        }
    }

    fn measure_cached_keys(&self, now_ms: u64) {
        let Some(index) = &self.cache_index else { return };
        for cache in index.caches.values() {
            let (mut table, mut rows, size_read) = (cache.lock(), 0, self.size_read());
            while rows + ((self.size_read() - size_read) as usize) < ROWS_PER_TICK
                && let Some(key) = table.next_unmeasured()
            {
                let is_own = index.cache_of(&key).is_some_and(|own| std::ptr::eq(own, cache));
                rows += 1;
                match if is_own { self.measure(&key, now_ms, &mut rows) } else { Ok(None) } {
                    Ok(size) => {
                        table.measured(size.map(|it| Measurement { written_ms: it.written_ms.min(now_ms), ..it }))
                    }
                    // The key is locked, missing or on its way from a bucket.
                    Err(_) => {
                        table.postpone();
                        rows += ROWS_PER_TICK / 64;
                    }
                }
            }
            table.expire(now_ms);
        }
    }

    /// The bytes of a key's rows. A large collection is estimated from its first elements.
    fn measure(&self, key: &[u8], now_ms: u64, rows: &mut usize) -> Result<Option<Measurement>, Error> {
        let Some(stored) = self.get(&head_row(key))? else { return Ok(None) };
        let written_ms = |cell: &Cell| cell.winner().map_or(0, |sibling| sibling.hlc.ms());
        let (mut bytes, head) =
            ((key.len() + stored.len()) as u64 + KEY_OVERHEAD_BYTES, Head::decode(stored).map_err(RowError::from)?);
        // The destination of an unfinished copy may not be deleted, so as a victim it would fail every eviction.
        if head.is_hidden() && head.expired(now_ms) {
            return Ok(None);
        }
        let mut latest_ms = written_ms(&head.string);
        for kind in Kind::COLLECTIONS.into_iter().filter(|&kind| head.length(kind) > 0) {
            let prefix = element_prefix(key, kind);
            let end = [&prefix[..prefix.len() - 1], &[kind as u8 + 1]].concat();
            let (mut count, mut sum) = (0, 0);
            self.scan(&prefix, &end, &mut |row, value| {
                (count, sum) = (count + 1, sum + (row.len() + value.len()) as u64);
                latest_ms = latest_ms.max(Cell::decode(value.clone()).map_or(0, |cell| written_ms(&cell)));
                count < SAMPLED_ELEMENTS && sum < SAMPLED_BYTES
            })?;
            *rows += count as usize + 4;
            bytes += sum.saturating_mul(head.length(kind)) / count.max(1);
        }
        let emptied_ms = View::new(self, 0, 0).last_field_expiry(key, &head)?;
        let expires_ms = head.expires_ms().into_iter().chain(emptied_ms).min();
        Ok(head.exists().then_some(Measurement { bytes, written_ms: latest_ms, expires_ms }))
    }
}

const REPORT_EVERY: Time = Time::from_millis(200);
/// A node evicts once no holder with a lower id has reported for this long.
const TAKE_OVER_AFTER: Time = Time::from_secs(3);
/// A few milliseconds of work.
const ROWS_PER_TICK: usize = 8192;
const SAMPLED_ELEMENTS: u64 = 64;
const SAMPLED_BYTES: u64 = 4 << 20;
/// A key's share of the index, so that the limit bounds the index too.
const KEY_OVERHEAD_BYTES: u64 = 128;
