//! Keeps cache tables within their size limits. An eviction is a replicated deletion: see [`Txn::evict`].
//!
//! In a table with a home, each key's primary evicts it. In any other table, the holder with the lowest id that is
//! heard from evicts for all, because several nodes would each remove the whole excess.

use std::collections::BTreeMap;

use lc_core::NodeId;
use lc_crdt::{Cell, Head, Kind, RowError, Rows, element_prefix, head_of, head_row, head_span};
use lc_db::{Error, Txn, View};
use lc_policy::{Cache, Table, Tables, Writers};
use lc_repl::Time;

use super::Member;
use super::passes::Passes;
use super::slices::jobs::Removal;
use super::storage::records::Records;
use super::storage::records::cache_index::{CacheIndex, Measurement, Victims};
use crate::member::storage::records::DEAD_ROWS_AT_ONCE;
use crate::wire::{self, CacheReport};
use crate::{Label, Outgoing, Settings};

#[derive(Default)]
pub(super) struct Eviction {
    reported_at: Time,
    /// For each cache table, when a holder with a lower id last reported, or the table was first seen.
    deferred_at: BTreeMap<String, Time>,
    /// Whether a long write is evicting.
    is_running: bool,
    /// Whether the last step has left keys that the index has not measured.
    is_behind: bool,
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

impl Eviction {
    pub(super) fn has_work(&self) -> bool {
        self.is_behind
    }

    /// Continues building the index, and measures changed keys.
    fn measure(&mut self, records: &mut Records, now_ms: u64) {
        if records.cache_index.is_some() {
            lc_store::without_waiting(|| {
                records.search_cached_keys();
                records.measure_cached_keys(now_ms);
            });
        }
        let is_behind =
            |it: &CacheIndex| it.search_from.is_some() || it.caches.values().any(|it| !it.lock().is_measured());
        self.is_behind = records.cache_index.as_ref().is_some_and(is_behind);
    }

    fn report_accesses(
        &mut self,
        now: Time,
        index: &CacheIndex,
        settings: &Settings,
        tables: &Tables,
        out: &mut Vec<Outgoing>,
    ) {
        if now.saturating_sub(self.reported_at) < REPORT_EVERY {
            return;
        }
        self.reported_at = now;
        self.deferred_at.retain(|table, _| index.caches.contains_key(table));
        for table in tables.iter() {
            let Some(cache) = index.caches.get(&table.name) else { continue };
            let (keys, frequencies) = cache.lock().take_accesses();
            let frame = wire::encode_cache(&CacheReport { table: table.name.clone(), keys, frequencies });
            let is_other = |peer: &&crate::Peer| peer.node != settings.node && table.is_held_in(&peer.region);
            for peer in settings.peers.iter().filter(is_other) {
                out.push(Outgoing { to: peer.node, frame: frame.clone(), label: Label::filtered_by(tables) });
            }
        }
    }

    fn is_evictor(&mut self, settings: &Settings, table: &Table, now: Time) -> bool {
        let is_before = |peer: &crate::Peer| peer.node < settings.node && table.is_held_in(&peer.region);
        if table.policy.writers != Writers::Any || !settings.peers.iter().any(is_before) {
            return true;
        }
        now.saturating_sub(*self.deferred_at.entry(table.name.clone()).or_insert(now)) >= TAKE_OVER_AFTER
    }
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
        self.passes.eviction.evicted_keys
    }

    /// Measures changed keys and reports accesses. Evicts only if `may_write`, because a tick makes at most one entry.
    pub(super) fn tick_caches(&mut self, (now, wall_ms): (Time, u64), may_write: bool, out: &mut Vec<Outgoing>) {
        let (now_ms, eviction) = (self.clocks.right(wall_ms), &mut self.passes.eviction);
        eviction.measure(&mut self.records, now_ms);
        let Some(index) = self.records.cache_index.as_ref().filter(|_| self.health.executes_writes().is_ok()) else {
            return;
        };
        eviction.report_accesses(now, index, &self.settings, &self.tables, out);
        if may_write
            && !eviction.is_running
            && let Some(keys) = self.victims(now, now_ms)
        {
            self.remove_in_background(wall_ms, keys);
        }
    }

    pub(super) fn on_cache_report(&mut self, (now, wall_ms): (Time, u64), peer: NodeId, report: CacheReport) {
        let Some(cache) = self.records.cache_index.as_ref().and_then(|it| it.caches.get(&report.table)) else { return };
        cache.lock().add_accesses(report.keys.into_iter().zip(report.frequencies), self.clocks.right(wall_ms));
        if peer < self.settings.node {
            self.passes.eviction.deferred_at.insert(report.table, now);
        }
    }

    /// The next keys to evict. They are of one table, because tables can fail over separately.
    fn victims(&mut self, now: Time, now_ms: u64) -> Option<Victims> {
        for table in self.tables.iter().filter(|table| table.policy.cache != Cache::Off) {
            if self.passes.eviction.is_evictor(&self.settings, table, now)
                && let Some(cache) = self.records.cache_index.as_ref()?.caches.get(&table.name)
            {
                // The checks read rows, which may report an access, so they run without the table's lock.
                let mut keys = cache.lock().victims(now_ms);
                for keys in [&mut keys.expired, &mut keys.live] {
                    keys.retain(|key| self.may_write_in_background(key));
                }
                if !keys.is_empty() {
                    return Some(keys);
                }
            }
        }
        None
    }
}

impl Removal for Victims {
    fn remove(&self, txn: &mut Txn<'_>) -> Result<(), Error> {
        self.expired.iter().chain(&self.live).try_for_each(|key| txn.evict(key).map(drop))
    }

    fn committed(&self, member: &mut Member) {
        member.counters.keys_expired += self.expired.len() as u64;
        member.passes.eviction.evicted_keys += self.live.len() as u64;
        member.exchange.notifier.notify(member.exchange.notifier.notices().of_evicted(&self.live));
    }

    fn set_running(passes: &mut Passes, is_running: bool) {
        passes.eviction.is_running = is_running;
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
        let import = head.imported_use().filter(|(_, import)| import.hlc.ms() >= latest_ms);
        let (imported, written_ms) = (import.map(|it| it.0), import.map_or(latest_ms, |it| it.1.hlc.ms()));
        Ok(head.exists().then_some(Measurement { bytes, written_ms, expires_ms, imported }))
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
