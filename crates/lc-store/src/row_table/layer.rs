//! One layer of changes that the store does not have yet: rows, tombstones, and removed ranges.
//!
//! Rows and tombstones are found by hash. Only rows are in the ordered index, so a scan never steps over this layer's
//! tombstones. The removed ranges are older than all rows of the layer: they hide older layers and the store.

use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use smallvec::SmallVec;

use super::order::{self, Order};
use super::packed::Packed;
use super::prefetch::{stage, touch_rows};
use super::slots::{Slot, Slots};
use super::{KeyRange, RangeId};

pub(super) struct Layer {
    hasher: FixedState,
    /// In parts, because a hash table grows all at once: 35 ms for a million rows.
    index: [HashTable<Indexed>; INDEX_PARTS],
    slots: Slots,
    order: Order,
    pub removed: Vec<(RangeId, KeyRange)>,
    tombstones: usize,
    /// Empty, or a bit for the hash of each tombstone. A scan asks about every stored row, and the index is too large to stay cached.
    tombstone_bits: Vec<u64>,
    bytes: usize,
}

/// The number of a slot. With the hash beside it, the index grows without reading any row.
#[derive(Clone, Copy)]
struct Indexed {
    hash: u32,
    slot: u32,
}

/// The index takes a row's position from the low bits of a hash, and its tag from the top seven.
pub(super) fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

/// The part of the index, from bits that [`spread`] leaves unused.
fn part_of(hash: u32) -> usize {
    (hash >> 20) as usize % INDEX_PARTS
}

const TOMBSTONE_WORDS: usize = 2048;

fn tombstone_bit(hash: u32) -> (usize, u64) {
    (hash as usize / 64 % TOMBSTONE_WORDS, 1 << (hash % 64))
}

/// The hash of a row's key. It is the same in every layer and in the cache, so a lookup hashes once.
pub(super) fn key_hash(hasher: &FixedState, key: &[u8]) -> u64 {
    hasher.hash_one(key)
}

/// The facts that the writer knows about a row; see [`Slot`].
#[derive(Clone, Copy, Default)]
pub(super) struct Hints {
    pub is_new: bool,
    pub skips_cache: bool,
}

impl Layer {
    pub(super) fn new(hasher: FixedState) -> Layer {
        let (index, slots, order) = Default::default();
        Layer { hasher, index, slots, order, removed: Vec::new(), tombstones: 0, tombstone_bits: Vec::new(), bytes: 0 }
    }

    /// `None`: older layers determine the row. `Some(None)`: this layer has removed it.
    pub(super) fn get(&self, hash: u64, key: &[u8]) -> Option<Option<&Packed>> {
        match self.find(hash, key) {
            Some(row) => Some((!row.is_tombstone()).then_some(row)),
            None => self.removed.iter().any(|(_, range)| (&*range.start..&*range.end).contains(&key)).then_some(None),
        }
    }

    pub(super) fn has_tombstone(&self, key: &[u8]) -> bool {
        self.tombstones > 0 && {
            let hash = key_hash(&self.hasher, key);
            let (word, bit) = tombstone_bit(hash as u32);
            self.tombstone_bits[word] & bit != 0 && self.find(hash, key).is_some_and(Packed::is_tombstone)
        }
    }

    fn find(&self, hash: u64, key: &[u8]) -> Option<&Packed> {
        let hash = hash as u32;
        let is_it = |found: &Indexed| found.hash == hash && self.slots.key(found.slot) == key;
        self.index[part_of(hash)].find(spread(hash), is_it).map(|found| &self.slots.get(found.slot).row)
    }

    /// Loads the memory that lookups of these hashes will read.
    pub(super) fn prefetch(&self, hashes: &[u64]) {
        if self.bytes == 0 {
            return;
        }
        let probes = stage(hashes, |hash| Some(self.index[part_of(*hash as u32)].iter_hash(spread(*hash as u32))));
        let numbers = stage(probes.into_iter().flatten(), |mut probe| probe.next().map(|found| found.slot));
        touch_rows(numbers.into_iter().flatten().map(|number| &self.slots.get(number).row));
    }

    /// Writes a row, or removes it.
    pub(super) fn put(&mut self, key: &[u8], value: Option<&[u8]>, hints: Hints) {
        let hash = key_hash(&self.hasher, key) as u32;
        let slots = &mut self.slots;
        let is_it = |found: &Indexed| found.hash == hash && slots.key(found.slot) == key;
        let (number, was_ordered) =
            match self.index[part_of(hash)].entry(spread(hash), is_it, |found| spread(found.hash)) {
                Entry::Vacant(vacant) => {
                    let slot =
                        slots.insert(Slot { row: Packed::new(key, value), is_new: hints.is_new, skips_cache: false });
                    vacant.insert(Indexed { hash, slot });
                    (slot, false)
                }
                Entry::Occupied(found) => {
                    let number = found.get().slot;
                    let slot = slots.get_mut(number);
                    let was_ordered = !slot.row.is_tombstone();
                    self.bytes -= cost(&slot.row);
                    self.tombstones -= usize::from(!was_ordered);
                    if value.is_none() && slot.is_new {
                        found.remove();
                        self.order.remove(key, number);
                        return slots.remove(number);
                    }
                    slot.row.set_value(value);
                    (number, was_ordered)
                }
            };
        let slot = slots.get_mut(number);
        slot.skips_cache = hints.skips_cache;
        self.bytes += cost(&slot.row);
        if value.is_none() {
            let (word, bit) = tombstone_bit(hash);
            self.tombstone_bits.resize(TOMBSTONE_WORDS, 0);
            self.tombstone_bits[word] |= bit;
            self.tombstones += 1;
        }
        match (was_ordered, value.is_some()) {
            (false, true) => self.order.insert(key, number),
            (true, false) => self.order.remove(key, number),
            _ => {}
        }
    }

    /// The memory that the layer takes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes + self.removed.iter().map(|(_, range)| range.start.len() + range.end.len()).sum::<usize>()
    }

    /// The number of rows and tombstones.
    pub(super) fn len(&self) -> usize {
        self.index.iter().map(HashTable::len).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0 && self.removed.is_empty()
    }

    /// The keys of the tombstones, unordered.
    pub(super) fn tombstones(&self) -> impl Iterator<Item = &[u8]> {
        let rows = self.slots.all().map(|slot| &slot.row);
        rows.filter(|row| row.is_tombstone()).map(Packed::key).take(self.tombstones)
    }

    /// The rows from `from` up to but without `to`, ascending or `down`. `from` must be below `to`.
    pub(super) fn range(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> Range<'_> {
        let rows = self.order.rows(&self.slots, from, to, down);
        let far_end = if down { Some(from) } else { to }.map(SmallVec::from);
        Range { slots: &self.slots, rows, far_end, down, near: [None; NEAR_ROWS], next: 0, fetched: 0, at_once: 1 }
    }
}

/// The memory that a row takes, with its slot and its entries in both indexes.
fn cost(row: &Packed) -> usize {
    row.memory_bytes() + order::cost(row.key()) + size_of::<Slot>() + 2 * size_of::<Indexed>()
}

/// Neighbours in key order lie anywhere in memory, and each costs a cache miss. So several rows ahead are read
/// together, and the processor loads them in parallel.
pub(super) struct Range<'a> {
    slots: &'a Slots,
    rows: order::Rows<'a>,
    far_end: Option<SmallVec<u8, 48>>,
    down: bool,
    near: [Option<&'a Slot>; NEAR_ROWS],
    /// The next of the rows that were fetched last.
    next: usize,
    fetched: usize,
    /// How many rows the next fetch takes: few at first, because most scans are short.
    at_once: usize,
}

impl<'a> Iterator for Range<'a> {
    type Item = &'a Slot;

    fn next(&mut self) -> Option<&'a Slot> {
        if self.next == self.fetched {
            self.fetch();
        }
        let row = self.near[..self.fetched].get(self.next).copied()??;
        if self.far_end.as_ref().is_some_and(|end| (row.row.key() < end.as_slice()) == self.down) {
            return None;
        }
        self.next += 1;
        Some(row)
    }
}

impl Range<'_> {
    fn fetch(&mut self) {
        (self.next, self.fetched) = (0, 0);
        for near in &mut self.near[..self.at_once] {
            let Some(row) = self.rows.next() else { break };
            *near = Some(self.slots.get(row));
            self.fetched += 1;
        }
        self.at_once = (self.at_once * 2).min(NEAR_ROWS);
        if self.fetched > 1 {
            touch_rows(self.near[..self.fetched].iter().flatten().map(|slot| &slot.row));
        }
    }
}

const NEAR_ROWS: usize = super::PREFETCH_ROWS;
const INDEX_PARTS: usize = 32;
