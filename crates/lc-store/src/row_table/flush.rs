//! A flush: the sealed layers become one commit of the store, on any thread and without the table.
//!
//! The flush also does the work that removing a range has deferred. It reads the removed rows, adds up their checksums,
//! and writes a tombstone for each one that the store has. Both are streamed, so their memory use is constant.

use std::sync::Arc;

use foldhash::fast::FixedState;

use bytes::Bytes;

use super::cache::Cache;
use super::layer::{Hints, Layer, key_hash};
use super::merge::{Base, Bounds, Found, Merge};
use super::{KeyRange, PREFETCH_ROWS, RangeId};
use crate::store::is_span;
use crate::{ChangeIter, Error, Gap, RowChange, Sink, Store};

/// Work that is done with a store instead of a flush.
pub type Work<S> = Box<dyn FnOnce(&S) + Send>;

/// For each removed range, the wrapping sum of the checksums of the rows that it held.
pub type RangeSums = Vec<(RangeId, u128)>;

/// The rows that the table's owner adds to a commit. They may depend on the contents of the removed ranges.
pub trait Trailer: Send + Sync {
    /// The checksum of a removed row.
    fn checksum(&self, key: &[u8], value: &[u8]) -> u128;

    /// The rows to add. They must have the same keys for any sums.
    fn rows(&self, sums: &RangeSums) -> Vec<RowChange>;
}

impl Trailer for Vec<RowChange> {
    fn checksum(&self, _key: &[u8], _value: &[u8]) -> u128 {
        0
    }

    fn rows(&self, _sums: &RangeSums) -> Vec<RowChange> {
        self.clone()
    }
}

/// The changes of one commit.
pub(super) struct Batch {
    /// Oldest first.
    pub layers: Vec<Arc<Layer>>,
    pub trailer: Box<dyn Trailer>,
    /// The ranges of the store that are known to be unreadable, in order.
    pub unreadable: Vec<Gap>,
}

/// A store without its unreadable ranges. Scans are ascending.
struct Readable<'a, S: ?Sized> {
    store: &'a S,
    unreadable: &'a [Gap],
}

impl<S: Store + ?Sized> Base for Readable<'_, S> {
    fn changes(&self, from: &[u8], to: Option<&[u8]>, _down: bool) -> ChangeIter<'_> {
        let clip = |(start, end): (Bytes, Option<Bytes>)| {
            let end = end.into_iter().chain(to.map(Bytes::copy_from_slice)).min();
            Some((start.max(Bytes::copy_from_slice(from)), end)).filter(|(start, end)| is_span(start, end.as_deref()))
        };
        let ranges: Vec<_> = Gap::between(self.unreadable).into_iter().filter_map(clip).collect();
        let rows = ranges.into_iter().flat_map(|(start, end)| self.store.scan(&start, end.as_deref()));
        Box::new(rows.map(|row| row.map(|(key, value)| (key, Some(value)))))
    }
}

/// A flush to run on any thread. Hand its [`FlushDone`] back to the table; if the job is dropped instead, no other can
/// begin.
#[must_use = "nothing is written until it is run and finished"]
pub struct FlushJob<S: ?Sized> {
    pub(super) store: Arc<S>,
    pub(super) cache: Arc<Cache>,
    pub(super) hasher: FixedState,
    pub(super) batch: Arc<Batch>,
    /// Work that is done instead of a flush, and about how many bytes it reads or writes.
    pub(super) instead: Option<(usize, Work<S>)>,
}

impl<S: Store + ?Sized> FlushJob<S> {
    /// Bytes of rows that the job writes.
    pub fn bytes(&self) -> usize {
        let of_layers = || self.batch.layers.iter().map(|layer| layer.bytes()).sum();
        self.instead.as_ref().map_or_else(of_layers, |(bytes, _)| *bytes)
    }

    /// Does not try the flush, for the reason `why`, such as a disk that is known to be too full for it.
    pub fn put_off(self, why: Error) -> FlushDone {
        FlushDone { batch: self.batch, outcome: if self.instead.is_some() { Ok(Vec::new()) } else { Err(why) } }
    }

    /// Commits the rows. Blocks for about a second for each 100 MB, and for each million rows in removed ranges.
    pub fn run(mut self) -> FlushDone {
        let outcome = match self.instead.take() {
            Some((_, work)) => {
                work(&self.store);
                Ok(Vec::new())
            }
            None => self.commit(),
        };
        FlushDone { batch: self.batch, outcome }
    }

    fn commit(&self) -> Result<RangeSums, Error> {
        let sums = self.sum_removed()?;
        let mut layers = self.batch.layers.clone();
        if !sums.is_empty() {
            let mut last = Layer::new(self.hasher.clone());
            for (key, value) in self.batch.trailer.rows(&sums) {
                last.put(&key, value.as_deref(), Hints::default());
            }
            layers.push(Arc::new(last));
        }
        self.store.commit_with(&mut |sink| self.write(&layers, sink))?;
        Ok(sums)
    }

    fn readable(&self) -> Readable<'_, S> {
        Readable { store: &self.store, unreadable: &self.batch.unreadable }
    }

    fn sum_removed(&self) -> Result<RangeSums, Error> {
        let Batch { layers, trailer, .. } = self.batch.as_ref();
        let readable = self.readable();
        let mut sums = Vec::new();
        for (index, layer) in layers.iter().enumerate() {
            for (id, range) in &layer.removed {
                let bounds = Bounds::new(&range.start, Some(&range.end));
                let mut rows = Merge::new(Some(&readable), &layers[..index], None, &bounds, false).visible();
                let add = |sum: u128, row: Result<Found<'_>, Error>| {
                    row.map(|row| sum.wrapping_add(trailer.checksum(row.key(), row.value())))
                };
                sums.push((*id, rows.try_fold(0, add)?));
            }
        }
        Ok(sums)
    }

    /// Writes rows and tombstones in key order, and brings the cache up to date. No reader asks the cache for these
    /// keys until the commit has succeeded, because the layers answer first.
    fn write(&self, layers: &[Arc<Layer>], sink: &mut Sink<'_>) -> Result<(), Error> {
        let mut rows = Merge::new(None, layers, None, &Bounds::new(&[], None), false).visible().flatten().peekable();
        let mut to_cache = Vec::with_capacity(PREFETCH_ROWS);
        let mut write_through = |removed: Option<&[u8]>| {
            let mut is_replaced = false;
            while let Some(row) = rows.next_if(|row| removed.is_none_or(|removed| row.key() <= removed)) {
                is_replaced = Some(row.key()) == removed;
                sink(row.key(), Some(row.value()))?;
                let hash = key_hash(&self.hasher, row.key());
                match row {
                    Found::Layer(slot) if !slot.skips_cache => to_cache.push((hash, &slot.row)),
                    _ => self.cache.forget(hash, row.key()),
                }
                if to_cache.len() == PREFETCH_ROWS {
                    self.cache.put_all(&to_cache);
                    to_cache.clear();
                }
            }
            let Some(key) = removed.filter(|_| !is_replaced) else { return Ok(()) };
            self.cache.forget(key_hash(&self.hasher, key), key);
            sink(key, None)
        };
        let mut tombstones: Vec<&[u8]> = layers.iter().flat_map(|layer| layer.tombstones()).collect();
        tombstones.sort_unstable();
        tombstones.dedup();
        let mut tombstones = tombstones.into_iter().peekable();
        let readable = self.readable();
        for range in union_of_removed(layers) {
            for stored in readable.changes(&range.start, Some(&range.end), false) {
                let (stored, _) = stored?;
                while let Some(key) = tombstones.next_if(|key| *key < stored.as_ref()) {
                    write_through(Some(key))?;
                }
                tombstones.next_if_eq(&stored.as_ref());
                write_through(Some(&stored))?;
            }
        }
        tombstones.try_for_each(|key| write_through(Some(key)))?;
        write_through(None)?;
        self.cache.put_all(&to_cache);
        Ok(())
    }
}

/// The removed ranges of all layers, ascending and without overlaps.
fn union_of_removed(layers: &[Arc<Layer>]) -> Vec<KeyRange> {
    let mut ranges: Vec<KeyRange> =
        layers.iter().flat_map(|layer| &layer.removed).map(|(_, range)| range.clone()).collect();
    ranges.sort_by(|one, other| one.start.cmp(&other.start));
    ranges.dedup_by(|next, kept| {
        let overlaps = next.start <= kept.end;
        if overlaps && next.end > kept.end {
            kept.end = next.end.clone();
        }
        overlaps
    });
    ranges
}

/// The outcome of a [`FlushJob`], for [`super::RowTable::finish_flush`].
#[must_use = "the rows stay in memory until the table knows"]
pub struct FlushDone {
    pub(super) batch: Arc<Batch>,
    pub(super) outcome: Result<RangeSums, Error>,
}

impl FlushDone {
    /// Whether the flush has failed because a removed range has unreadable rows. It has written nothing then.
    pub fn has_met_corruption(&self) -> bool {
        let has_ranges = self.batch.layers.iter().any(|layer| !layer.removed.is_empty());
        has_ranges && matches!(self.outcome, Err(Error::Corrupt { doing: "scan rows", .. }))
    }
}

/// Rows that are in the store now. Dropping this frees their memory.
pub struct Flushed {
    pub(super) _batch: Arc<Batch>,
    /// The sums of the ranges that the flush has removed from the store.
    pub sums: RangeSums,
}
