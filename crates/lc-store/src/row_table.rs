//! A node's rows: recent changes in layers in memory, the rest in a store, and one flush at a time between them.
//!
//! Writes go to the active layer. A flush, a snapshot or the removal of a range seals that layer and starts a new one.
//! A lookup tries the layers from the newest to the oldest, then the cache of clean rows, then the store. The first
//! answer is right, because rows only move downwards, and a flush updates the cache before its layers are dropped.

mod cache;
mod first_rows;
mod flush;
mod gaps;
mod layer;
mod merge;
mod order;
mod packed;
mod prefetch;
mod scan;
mod slots;
mod small_ranges;
mod snapshot;
mod tree_key;

use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::FixedState;
use lc_core::Fault;
use parking_lot::Mutex;

use crate::store::is_span;
use crate::{ChangeIter, Error, Gap, RowIter, Store};
use cache::Cache;
use flush::Batch;
pub use flush::{FlushDone, FlushJob, Flushed, RangeSums, Trailer, Work};
use gaps::Gaps;
use layer::{Hints, Layer, key_hash};
use merge::Base;
use packed::Packed;
pub use prefetch::PREFETCH_ROWS;
use scan::{Scan, Stack};
use small_ranges::SmallRanges;
pub use snapshot::Snapshot;

/// The keys from `start` up to but without `end`.
pub type KeyRange = std::ops::Range<Bytes>;

/// The identity of a removed range within its table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RangeId(u64);

/// Settings of a [`RowTable`].
#[derive(Clone, Debug)]
pub struct TableOptions {
    /// Limit of the cache of clean rows, in bytes. No memory is reserved before it is used.
    pub cache_bytes: usize,
    /// Seed of the hash tables. It is random on a real node, so that clients cannot choose keys that collide.
    pub hash_seed: u64,
}

impl Default for TableOptions {
    fn default() -> TableOptions {
        TableOptions { cache_bytes: 64 << 20, hash_seed: 0 }
    }
}

/// Rows over a store. Readers share the table. Its owner excludes them while it changes rows, or begins or finishes a
/// flush, but not while the flush runs.
pub struct RowTable<S: ?Sized> {
    store: Arc<S>,
    cache: Arc<Cache>,
    cache_bytes: usize,
    hasher: FixedState,
    active: Layer,
    /// Oldest first.
    sealed: Vec<Arc<Layer>>,
    /// The flush under way. Its layers are the first of `sealed`.
    flushing: Option<Arc<Batch>>,
    gaps: Mutex<Gaps>,
    small_ranges: Mutex<SmallRanges>,
    ranges_removed: u64,
    /// Row changes since the last flush began.
    changes: u64,
    /// Whether the last flush found the disk full, and has to be repeated.
    again: bool,
    failed: Option<Error>,
    /// See [`RowTable::set_unreadable`].
    unreadable: Vec<Gap>,
}

impl<S: Store + ?Sized> RowTable<S> {
    /// The rows in `store`, none of them changed yet.
    pub fn new(store: Arc<S>, options: &TableOptions) -> RowTable<S> {
        let hasher = FixedState::with_seed(options.hash_seed);
        RowTable {
            store,
            cache: Arc::new(Cache::new(options.cache_bytes)),
            cache_bytes: options.cache_bytes,
            active: Layer::new(hasher.clone()),
            hasher,
            sealed: Vec::new(),
            flushing: None,
            gaps: Mutex::default(),
            small_ranges: Mutex::default(),
            ranges_removed: 0,
            changes: 0,
            again: false,
            failed: None,
            unreadable: Vec::new(),
        }
    }

    /// The value of a row.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let hash = key_hash(&self.hasher, key);
        let sealed = || self.sealed.iter().rev().find_map(|layer| layer.get(hash, key));
        if let Some(row) = self.active.get(hash, key).or_else(sealed) {
            return Ok(row.and_then(Packed::shared_value));
        }
        if let Some(known) = self.cache.get(hash, key) {
            return Ok(known);
        }
        let stored = self.store.get(key)?;
        // This row cannot have changed meanwhile: a write needs the table to itself, and a flush holds other rows.
        match &stored {
            Some(value) => self.cache.offer(hash, Packed::new(key, Some(value))),
            None => self.cache.put_absent(hash, key),
        }
        Ok(stored)
    }

    /// Writes a row, or removes it.
    pub fn put(&mut self, key: impl AsRef<[u8]>, value: Option<Bytes>) {
        self.put_slice(key.as_ref(), value.as_deref());
    }

    /// Like [`RowTable::put`], for a borrowed value.
    pub fn put_slice(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.change(key, value, Hints::default());
    }

    /// Writes a row that the caller knows to be absent. If it is removed before the next flush, it leaves no trace.
    pub fn insert(&mut self, key: &[u8], value: &[u8]) {
        self.change(key, Some(value), Hints { is_new: true, skips_cache: false });
    }

    /// Like [`RowTable::put`], for a row of a bulk transfer. It is not cached after its flush, so it displaces no row
    /// that clients read.
    pub fn put_uncached(&mut self, key: &[u8], value: Option<&[u8]>) {
        self.change(key, value, Hints { is_new: false, skips_cache: true });
    }

    fn change(&mut self, key: &[u8], value: Option<&[u8]>, hints: Hints) {
        self.changes += 1;
        self.active.put(key, value, hints);
    }

    /// Removes all rows in these ranges at once, however many there are. The next flush frees them, and reports a sum
    /// under each returned id. The ranges must not be empty or overlap.
    pub fn remove_ranges(&mut self, ranges: Vec<KeyRange>) -> Vec<RangeId> {
        self.seal();
        for range in ranges {
            self.ranges_removed += 1;
            self.active.removed.push((RangeId(self.ranges_removed), range));
        }
        self.active.removed.iter().map(|(id, _)| *id).collect()
    }

    /// Undoes the last [`RowTable::remove_ranges`] and all changes since then.
    ///
    /// # Panics
    /// If a flush has begun or a snapshot was taken since then.
    pub fn restore_ranges(&mut self) {
        let before = self.sealed.pop().and_then(Arc::into_inner).filter(|_| !self.active.removed.is_empty());
        self.active = before.expect("the ranges were removed by the last change of the layers");
        self.forget_scans();
    }

    /// Whether a snapshot may be taken or ranges removed. Each adds a layer that slows reads down until it is flushed.
    pub fn can_add_layer(&self) -> bool {
        self.sealed.len() < LAYERS_MAX
    }

    /// The rows as they are now, to be read without the table.
    ///
    /// # Errors
    /// The store cannot provide a snapshot.
    pub fn snapshot(&mut self) -> Result<Snapshot, Error> {
        // The store may or may not have a running flush's commit yet. The flush's layers hide the difference.
        let stored = self.store.freeze()?;
        if !self.active.is_empty() {
            self.seal();
        }
        Ok(Snapshot {
            first_rows: first_rows::FirstRows::default(),
            layers: self.sealed.clone(),
            stored,
            hasher: self.hasher.clone(),
            gaps: self.gaps.get_mut().large(),
        })
    }

    fn forget_scans(&mut self) {
        (self.gaps, self.small_ranges) = Default::default();
    }

    fn seal(&mut self) {
        self.small_ranges = Mutex::default();
        let layer = std::mem::replace(&mut self.active, Layer::new(self.hasher.clone()));
        let gaps = self.gaps.get_mut();
        // The flush will turn the rows of these ranges into tombstones, which no scan has counted.
        layer.removed.iter().for_each(|(_, range)| gaps.record(&range.start, &range.end, REMOVED_RANGE_ROWS));
        gaps.exclude(&layer);
        self.sealed.push(Arc::new(layer));
    }

    /// Rows from `from` on, up to but without `to`, first to last.
    pub fn scan<'a>(&'a self, from: &[u8], to: Option<&[u8]>) -> RowIter<'a> {
        self.owned_rows(from, to, false)
    }

    /// The same rows, last to first.
    pub fn scan_back<'a>(&'a self, from: &[u8], to: Option<&[u8]>) -> RowIter<'a> {
        self.owned_rows(from, to, true)
    }

    fn owned_rows<'a>(&'a self, from: &[u8], to: Option<&[u8]>, down: bool) -> RowIter<'a> {
        let rows = self.rows(from, to, down).into_iter().flatten();
        Box::new(rows.map(|row| Ok(row?.show(|key, value| (Bytes::copy_from_slice(key), value.clone())))))
    }

    /// Shows the rows from `from` up to but without `to`, ascending or `down`, until `visit` returns false. Faster than
    /// [`RowTable::scan`], because it copies no key.
    ///
    /// # Errors
    /// The first row that cannot be read; those before it were shown.
    pub fn visit(
        &self,
        from: &[u8],
        to: &[u8],
        down: bool,
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<(), Error> {
        self.visit_within(from..to, down, &mut { u64::MAX }, visit).map(drop)
    }

    /// Like [`RowTable::visit`], but steps over at most `dead_rows_left` removed rows that no earlier scan has recorded as a
    /// gap, and subtracts their number. If that ends the scan, returns the edge between the visited rows and the rest.
    ///
    /// # Errors
    /// As [`RowTable::visit`].
    pub fn visit_within(
        &self,
        range: std::ops::Range<&[u8]>,
        down: bool,
        dead_rows_left: &mut u64,
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<Option<Bytes>, Error> {
        let Some(mut rows) = self.rows(range.start, Some(range.end), down) else { return Ok(None) };
        rows.limit(*dead_rows_left);
        let mut wants_more = true;
        while wants_more && let Some(row) = rows.next() {
            wants_more = row?.show(&mut *visit);
        }
        *dead_rows_left = rows.dead_rows_left();
        Ok(rows.stopped_at().filter(|_| wants_more))
    }

    /// Whether [`RowTable::extend_gaps`] has work.
    pub fn has_unfinished_gap(&self) -> bool {
        self.gaps.lock().unfinished.is_some()
    }

    /// Continues the last scan that has reached its limit, for up to `rows_max` removed rows, so that later scans can skip
    /// them. It gives up where most rows exist.
    pub fn extend_gaps(&mut self, rows_max: u64) {
        let Some((bounds, down)) = self.gaps.get_mut().unfinished.take() else { return };
        let Some(mut rows) = self.rows(&bounds.from, bounds.to.as_deref(), down) else { return };
        rows.limit(rows_max);
        // The commands that read an unreadable row report it.
        rows.take(rows_max as usize).for_each(drop);
    }

    fn rows(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> Option<Scan<'_>> {
        let RowTable { active, sealed, store: base, gaps, small_ranges, .. } = self;
        let stack = Stack { active, sealed, base, gaps, small_ranges };
        is_span(from, to).then(|| Scan::new(stack, from, to, down))
    }

    /// The memory of the changes since the last flush began.
    pub fn dirty_bytes(&self) -> usize {
        self.active.bytes() + self.waiting_layers().iter().map(|layer| layer.bytes()).sum::<usize>()
    }

    /// The number of row changes since the last flush began. A restart has to repeat them.
    pub fn dirty_changes(&self) -> u64 {
        self.changes
    }

    /// Whether enough layers have piled up that reads would gain from a flush.
    pub fn has_many_layers(&self) -> bool {
        self.waiting_layers().len() >= LAYERS_MAX / 4
    }

    /// The memory of the changes that are being flushed.
    pub fn flushing_bytes(&self) -> usize {
        self.flushing.iter().flat_map(|batch| &batch.layers).map(|layer| layer.bytes()).sum()
    }

    /// The memory of the cached clean rows.
    pub fn cached_bytes(&self) -> usize {
        self.cache.bytes()
    }

    /// The store underneath.
    pub fn store(&self) -> &Arc<S> {
        &self.store
    }

    /// The sealed layers that no flush has taken yet.
    fn waiting_layers(&self) -> &[Arc<Layer>] {
        &self.sealed[self.flushing.as_ref().map_or(0, |batch| batch.layers.len())..]
    }

    /// Takes all changes and the trailer's rows, to be committed together without holding the table. Returns `None` if a
    /// flush is under way or one failed, or if there is nothing to write. After a flush that found the disk full, it
    /// returns the same changes again and ignores `trailer`: see [`RowTable::flushes_again`].
    pub fn begin_flush(&mut self, trailer: impl Trailer + 'static) -> Option<FlushJob<S>> {
        if std::mem::take(&mut self.again) {
            return self.job();
        }
        if self.flushing.is_some() || self.failed.is_some() {
            return None;
        }
        for (key, value) in trailer.rows(&Vec::new()) {
            self.put(key, value);
        }
        if !self.active.is_empty() {
            self.seal();
        }
        self.changes = 0;
        let batch =
            Batch { layers: self.sealed.clone(), trailer: Box::new(trailer), unreadable: self.unreadable.clone() };
        self.flushing = (!batch.layers.is_empty()).then(|| Arc::new(batch));
        self.job()
    }

    /// A job that uses the store while nothing is flushed; run it and finish it like a flush. It reads or writes about
    /// `bytes`. Returns `None` if a flush is under way or one failed. A job that is put off is not run, and that is no
    /// error.
    pub fn begin_work(&mut self, bytes: usize, work: Work<S>) -> Option<FlushJob<S>> {
        if self.flushing.is_some() || self.failed.is_some() {
            return None;
        }
        self.flushing =
            Some(Arc::new(Batch { layers: Vec::new(), trailer: Box::new(Vec::new()), unreadable: Vec::new() }));
        self.job().map(|job| FlushJob { instead: Some((bytes, work)), ..job })
    }

    /// Empties the cache, because the store may hold other rows than it did.
    pub fn forget_clean(&mut self) {
        self.forget_scans();
        self.cache = Arc::new(Cache::new(self.cache_bytes));
    }

    /// Makes flushes skip these ranges of the store, which must be in order, when they free removed rows. The rows in them
    /// stay in the store and are missing from the sums, so the owner must distrust them and rebuild the store.
    pub fn set_unreadable(&mut self, unreadable: Vec<Gap>) {
        self.unreadable = unreadable;
    }

    /// The keys of the unflushed rows and tombstones within a gap of the store.
    pub fn unflushed_in<'a>(&'a self, gap: &'a Gap) -> impl Iterator<Item = &'a [u8]> {
        let (from, to) = (&*gap.from, gap.to.as_deref());
        let layers = self.sealed.iter().map(Arc::as_ref).chain([&self.active]).filter(move |_| is_span(from, to));
        layers.flat_map(move |layer| layer.range(from, to, false)).map(|slot| slot.row.key())
    }

    /// Takes the outcome of a flush that [has met corruption](FlushDone::has_met_corruption). The next flush includes
    /// its changes, and work with the store may begin before that.
    pub fn abandon_flush(&mut self, done: FlushDone) -> Flushed {
        self.flushing = None;
        Flushed { _batch: done.batch, sums: Vec::new() }
    }

    /// Whether the next [`RowTable::begin_flush`] repeats the last one.
    pub fn flushes_again(&self) -> bool {
        self.again
    }

    /// Takes the outcome of a flush. Drop the result after releasing the table: freeing a large flush takes tens of
    /// milliseconds.
    ///
    /// # Errors
    /// The commit's error. The rows stay readable. After [`Error::Full`] or [`Error::Passing`] they are flushed again.
    /// After any other error no flush begins any more, because only reopening the store shows whether it has the rows.
    ///
    /// # Panics
    /// If `done` is not of the flush that is under way.
    pub fn finish_flush(&mut self, done: FlushDone) -> Result<Flushed, Error> {
        let ours = self.flushing.as_ref().is_some_and(|batch| Arc::ptr_eq(batch, &done.batch));
        assert!(ours, "this flush is not the one under way");
        let sums = done.outcome.inspect_err(|error| match error.fault() {
            Fault::Unavailable => self.again = true,
            _ => self.failed = Some(error.clone()),
        })?;
        self.sealed.drain(..done.batch.layers.len());
        self.flushing = None;
        Ok(Flushed { _batch: done.batch, sums })
    }

    fn job(&self) -> Option<FlushJob<S>> {
        let (store, cache, hasher) = (Arc::clone(&self.store), Arc::clone(&self.cache), self.hasher.clone());
        self.flushing.clone().map(|batch| FlushJob { store, cache, hasher, batch, instead: None })
    }
}

impl<S: Store + ?Sized> Base for Arc<S> {
    fn changes(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> ChangeIter<'_> {
        self.scan_with_tombstones(from, to, down)
    }
}

const LAYERS_MAX: usize = 64;
/// The assumed number of rows in a removed range.
const REMOVED_RANGE_ROWS: u64 = 100_000;
