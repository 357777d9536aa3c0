//! The hashes of each slot's keys, so that a move of few slots need not scan all keys.
//!
//! Heads are ordered by their keys' hashes, not by slots. One scan builds this index for the first such move, and the
//! following moves reuse it. It is in memory, takes four bytes for each key, and is dropped when no slot has moved for a while.
//! It never forgets a hash, so a write that is undone needs no handling.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use lc_core::Slot;
use lc_crdt::{RowError, head_of, head_span};
use lc_policy::{SlotMove, SlotSet, slot_of};
use lc_repl::Time;

use crate::member::storage::records::Records;

pub(crate) struct SlotIndex {
    slots: Vec<Hashes>,
    /// The first head that the scan has not reached; `None` once it is complete.
    unscanned: Option<Vec<u8>>,
    /// The number of keys that were created since the scan began.
    created: u64,
    used_at: Time,
}

#[derive(Default)]
struct Hashes {
    /// Ascending.
    scanned: Vec<u32>,
    created: BTreeSet<u32>,
}

impl Hashes {
    fn first_from(&self, hash: u32) -> Option<u32> {
        let scanned = self.scanned.get(self.scanned.partition_point(|other| *other < hash));
        scanned.into_iter().chain(self.created.range(hash..).next()).min().copied()
    }
}

impl SlotIndex {
    /// Records a new head row.
    #[cold]
    pub(crate) fn head_created(&mut self, row: &[u8]) {
        if let Some(slot) = slot_of(head_of(row)) {
            self.created += u64::from(self.slots[usize::from(slot)].created.insert(hash_of(row)));
        }
    }

    /// The lowest hashes from this one on that may have keys in these slots; `None` until the scan is complete.
    pub(super) fn hashes(&self, slots: &SlotSet, from: u32, count: usize) -> Option<Vec<u32>> {
        self.unscanned.is_none().then_some(())?;
        let next = |slot: u16, from: u32| Some(Reverse((self.slots[usize::from(slot)].first_from(from)?, slot)));
        let (mut heap, mut hashes): (BinaryHeap<_>, _) =
            (slots.iter().filter_map(|it| next(it, from)).collect(), vec![]);
        while hashes.len() < count
            && let Some(Reverse((hash, slot))) = heap.pop()
        {
            hashes.extend(Some(hash).filter(|hash| hashes.last() != Some(hash)));
            heap.extend(hash.checked_add(1).and_then(|from| next(slot, from)));
        }
        Some(hashes)
    }
}

/// The hash in a head row, or in a bound of such rows.
pub(super) fn hash_of(row: &[u8]) -> u32 {
    row.get(1..).and_then(<[u8]>::first_chunk).map_or(0, |bytes| u32::from_be_bytes(*bytes))
}

/// Creates the index for a move that needs it, continues its scan, or drops it.
pub(super) fn maintain(records: &mut Records, now: Time, running: Option<&SlotMove>) {
    let owned = records.tables.shard().map_or(0, |shard| shard.slots.count());
    let is_needed = running.is_some_and(|it| it.is_source && it.slots.count() <= owned / SPARSE_BELOW);
    let keys = records.keys;
    records
        .slot_index
        .take_if(|it| running.is_none() && (now >= it.used_at + KEPT_FOR || it.created > keys.max(1 << 16)));
    if is_needed && running.is_some_and(|it| it.outcome.is_none()) {
        let slots = || (0..Slot::COUNT).map(|_| Hashes::default()).collect();
        let new = || Box::new(SlotIndex { slots: slots(), unscanned: Some(head_span(0).0), created: 0, used_at: now });
        records.slot_index.get_or_insert_with(new).used_at = now;
    }
    if let Some(mut index) = records.slot_index.take_if(|it| it.unscanned.is_some() && running.is_some()) {
        // Rows that cannot be read now are read in a later tick.
        let _ = scan(records, &mut index);
        records.slot_index = Some(index);
    }
}

fn scan(records: &Records, index: &mut SlotIndex) -> Result<(), RowError> {
    let (from, mut found, mut cost, mut next) = (index.unscanned.as_deref().unwrap_or_default(), Vec::new(), 0, None);
    let (stopped_at, fetches) = lc_store::without_waiting(|| {
        records.scan_briefly(from, &head_span(0).1, &mut |row, head| {
            next = (cost >= SCANNED_MAX).then(|| row.to_vec());
            cost += 1 + lc_crdt::size_cost(head);
            found.extend(slot_of(head_of(row)).filter(|_| next.is_none()).map(|slot| (slot, hash_of(row))));
            next.is_none()
        })
    });
    let stopped_at = if fetches.is_empty() { stopped_at? } else { return Err(RowError::Cold) };
    found.into_iter().for_each(|(slot, hash)| index.slots[usize::from(slot)].scanned.push(hash));
    index.unscanned = next.or(stopped_at);
    Ok(())
}

/// A lookup costs about as much as scanning this many heads, so a move of a larger share of the slots scans them all.
const SPARSE_BELOW: u16 = 8;
/// Longer than an operator takes between two moves.
const KEPT_FOR: Time = Time::from_secs(600);
/// One tick's part of the scan takes a few milliseconds.
const SCANNED_MAX: u64 = 16_384;
