//! Applies a `FLUSHALL` in slices, where bulk removal cannot apply it in constant time.
//!
//! A clear has the effect of deleting each key, and deleting a key twice with the same stamp changes nothing. So the
//! backlog walks over the keys, and deletes any key ahead of its turn when a command or another entry needs it. That key
//! is unlocked at once, and no client waits for the whole walk.

use std::collections::VecDeque;

use bytes::Bytes;
use foldhash::fast::FixedState;
use hashbrown::HashMap;
use lc_crdt::{ElementReset, Entry, Op, RowError, keys_slice};

use crate::member::Member;
use crate::member::storage::disk_repair::{apply_ops_readable, clear_marks_all_missing};
use crate::unsynced::key_hash;

/// The progress of one clear.
#[derive(Default)]
pub(super) struct Clearing {
    resets: ResetIndex,
    /// The keys that were read and are not deleted yet.
    keys: VecDeque<Bytes>,
    /// The row from which to read more keys; empty at the start.
    next_row: Vec<u8>,
    has_read_all: bool,
}

/// Finds the resets of one key among those of a clear. It is built in slices, because a clear has a reset for each
/// counter.
#[derive(Default)]
struct ResetIndex {
    /// The position of each key's last indexed reset, by the key's hash.
    last: HashMap<u64, u32, FixedState>,
    /// For each indexed reset, the previous one with the same hash.
    previous: Vec<Option<u32>>,
}

impl ResetIndex {
    /// Indexes up to `count` more resets, and returns how many.
    fn extend(&mut self, all: &[ElementReset], count: usize) -> usize {
        let first = self.previous.len();
        self.last.reserve(all.len() - first);
        for (position, reset) in all.iter().enumerate().skip(first).take(count) {
            self.previous.push(self.last.insert(key_hash(&reset.at.key), position as u32));
        }
        self.previous.len() - first
    }

    /// The op that has the clear's effect on one key, and the rows that the search is worth.
    fn deletion(&self, all: &[ElementReset], key: &Bytes) -> (Op, u64) {
        let indexed = std::iter::successors(self.last.get(&key_hash(key)).copied(), |at| self.previous[*at as usize]);
        let rest = &all[self.previous.len()..];
        let resets = indexed.map(|at| &all[at as usize]).chain(rest).filter(|reset| reset.at.key == key);
        (Op::Delete { key: key.clone(), resets: resets.cloned().collect() }, (rest.len() / COMPARISONS_PER_ROW) as u64)
    }
}

impl Member {
    /// Takes the next step of a clear. `cursor` is the position within a large key. Returns the rows that the step is
    /// worth, and whether the clear is complete.
    pub(super) fn continue_clear(
        &mut self,
        (entry, op, resets): (&Entry, &Op, &[ElementReset]),
        (clearing, cursor): (&mut Clearing, &mut Option<Vec<u8>>),
        slice_rows: u64,
    ) -> Result<(u64, bool), RowError> {
        let indexed = clearing.resets.extend(resets, (slice_rows as usize).saturating_mul(INDEXED_PER_ROW));
        if indexed > 0 {
            return Ok((indexed.div_ceil(INDEXED_PER_ROW) as u64, false));
        }
        if let Some(key) = clearing.keys.front() {
            let (rows, is_done) =
                self.continue_op(entry, &clearing.resets.deletion(resets, key).0, cursor, slice_rows)?;
            if is_done {
                clearing.keys.pop_front();
            }
            return Ok((rows, false));
        }
        if clear_marks_all_missing(&self.records, &self.state_transfer.ranges) || self.read_keys(clearing).is_err() {
            // The op itself handles rows that cannot be read.
            apply_ops_readable(&mut self.records, &self.state_transfer.ranges, entry, std::slice::from_ref(op))?;
            return Ok((1, true));
        }
        Ok((KEYS_AT_ONCE / 4, clearing.has_read_all && clearing.keys.is_empty()))
    }

    /// Whether the next step of a clear needs rows from a bucket. Starts fetching them, and those of the next keys.
    pub(super) fn is_clear_cold(
        &self,
        (entry, resets): (&Entry, &[ElementReset]),
        (clearing, cursor): (&Clearing, Option<&[u8]>),
        slice_rows: u64,
    ) -> bool {
        let mut deletions = clearing.keys.iter().map(|key| clearing.resets.deletion(resets, key).0);
        let Some(next) = deletions.next() else {
            return !clearing.has_read_all && self.records.are_keys_cold(&clearing.next_row, KEYS_AT_ONCE);
        };
        let is_cold = self.records.is_op_cold(&entry.stamp(), &next, cursor, slice_rows);
        if is_cold {
            let later: Vec<Op> = deletions.collect();
            self.records.prefetch_ops(later.iter().map(|op| (entry, op)));
        }
        is_cold
    }

    fn read_keys(&mut self, clearing: &mut Clearing) -> Result<(), RowError> {
        if !clearing.has_read_all {
            // The keys whose records are being fetched are deleted too.
            self.records.filling = true;
            let read = keys_slice(&self.records, &clearing.next_row, KEYS_AT_ONCE);
            self.records.filling = false;
            let (keys, next_row) = read?;
            clearing.keys.extend(keys);
            (clearing.has_read_all, clearing.next_row) = (next_row.is_none(), next_row.unwrap_or_default());
        }
        Ok(())
    }

    /// Applies one clear of the backlog to one key ahead of its turn. Returns the rows that this was worth, and whether
    /// it was done: a large key has to wait for its turn, and any key for its rows from a bucket.
    pub(super) fn clear_key(
        &mut self,
        (entry, resets): (&Entry, &[ElementReset]),
        clearing: Option<&Clearing>,
        key: &Bytes,
    ) -> Result<(u64, bool), RowError> {
        let (op, searched) = clearing.map_or(&ResetIndex::default(), |clearing| &clearing.resets).deletion(resets, key);
        if self.records.is_remote && self.records.is_op_cold(&entry.stamp(), &op, None, 0) {
            return Ok((1 + searched, false));
        }
        self.records.set_writer(self.has_exact_rows().then_some(entry.dot));
        let (rows, is_large) = self.size_of_op(entry, &op);
        let applied = match is_large {
            true => Ok(()),
            false => apply_ops_readable(&mut self.records, &self.state_transfer.ranges, entry, &[op]),
        };
        self.records.set_writer(None);
        applied.map(|()| (rows + searched, !is_large))
    }
}

const KEYS_AT_ONCE: u64 = 64;
/// So many resets are indexed, or compared with a key, in the time that changing one row takes.
const INDEXED_PER_ROW: usize = 32;
const COMPARISONS_PER_ROW: usize = 512;
