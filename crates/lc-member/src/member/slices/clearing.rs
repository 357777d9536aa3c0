//! Applies a `FLUSHALL` in slices, where bulk removal cannot apply it in constant time.
//!
//! A clear has the effect of deleting each key, and deleting a key twice with the same stamp changes nothing. So the
//! backlog walks over the keys, and deletes any key ahead of its turn when a command or another entry needs it. That key
//! is unlocked at once, and no client waits for the whole walk.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use lc_crdt::{ElementReset, Entry, KeyResets, Op, RowError, SlicedDeletion, keys_slice};

use crate::member::Member;
use crate::member::state_transfer::ranges::Ranges;
use crate::member::storage::disk_repair::{apply_ops_readable, clear_marks_all_missing};
use crate::member::storage::records::Records;

/// The progress of one clear.
#[derive(Default)]
pub(super) struct Clearing {
    /// The index of the op in its entry.
    pub index: usize,
    /// Whether the clear has turned out to need several slices.
    pub is_walking: bool,
    resets: KeyResets,
    /// The keys that were read and are not deleted yet, behind the large ones that commands wait for.
    keys: VecDeque<Bytes>,
    /// The row from which to read more keys; empty at the start.
    next_row: Vec<u8>,
    has_read_all: bool,
    /// The deletion of a large key. That key stays locked meanwhile.
    current: Option<(Op, Box<SlicedDeletion>)>,
    /// The large keys that have been deleted, and the keys of entries that have overtaken the clear.
    done: BTreeSet<Bytes>,
}

impl Clearing {
    pub(super) fn of_op(index: usize) -> Clearing {
        Clearing { index, ..Clearing::default() }
    }

    /// Keeps the walk away from keys that are deleted already, and that another entry changes in slices.
    pub(super) fn skip(&mut self, keys: &[&Bytes]) {
        self.done.extend(keys.iter().map(|key| Bytes::copy_from_slice(key)));
    }

    fn resets_in<'a>(&self, entry: &'a Entry) -> &'a [ElementReset] {
        match &entry.ops[self.index] {
            Op::Clear { resets } => resets,
            _ => &[],
        }
    }

    /// The op that has the clear's effect on one key.
    fn deletion(&self, entry: &Entry, key: &Bytes) -> Op {
        Op::Delete { key: key.clone(), resets: self.resets.of(self.resets_in(entry), key) }
    }

    /// Whether the next step of a clear needs rows from a bucket. Starts fetching them, and those of the next keys.
    pub(super) fn is_cold(&self, records: &Records, entry: &Entry, slice_rows: u64) -> bool {
        if let Some((op, progress)) = &self.current {
            return records.is_op_cold(&entry.stamp(), op, Some(progress), slice_rows);
        }
        let mut deletions = self.keys.iter().map(|key| self.deletion(entry, key));
        let Some(next) = deletions.next() else {
            return !self.has_read_all && records.are_keys_cold(&self.next_row, KEYS_AT_ONCE);
        };
        let is_cold = records.is_op_cold(&entry.stamp(), &next, None, slice_rows);
        if is_cold {
            let later: Vec<Op> = deletions.collect();
            records.prefetch_ops(later.iter().map(|op| (entry, op)));
        }
        is_cold
    }

    fn read_keys(&mut self, records: &mut Records, ranges: &Ranges, entry: &Entry) -> Result<(u64, bool), RowError> {
        // The keys whose records are being fetched are deleted too.
        records.filling = true;
        let read = match self.has_read_all {
            true => Ok((Vec::new(), None)),
            false => keys_slice(records, &self.next_row, KEYS_AT_ONCE),
        };
        records.filling = false;
        let Some((keys, next_row)) = read.ok().filter(|_| !clear_marks_all_missing(records, ranges)) else {
            // The op itself handles rows that cannot be read.
            apply_ops_readable(records, ranges, entry, std::slice::from_ref(&entry.ops[self.index]))?;
            return Ok((1, true));
        };
        self.keys.extend(keys);
        (self.has_read_all, self.next_row) = (next_row.is_none(), next_row.unwrap_or_default());
        Ok((KEYS_AT_ONCE / 4, self.has_read_all && self.keys.is_empty()))
    }
}

impl Member {
    /// Takes the next step of a clear. Returns the rows that the step is worth, and whether the clear is complete.
    pub(super) fn continue_clear(
        &mut self,
        entry: &Entry,
        clearing: &mut Clearing,
        slice_rows: u64,
    ) -> Result<(u64, bool), RowError> {
        let count = (slice_rows as usize).saturating_mul(INDEXED_PER_ROW);
        let indexed = clearing.resets.extend(clearing.resets_in(entry), count);
        if indexed > 0 {
            return Ok((indexed.div_ceil(INDEXED_PER_ROW) as u64, false));
        }
        let (op, mut progress) = if let Some((op, progress)) = clearing.current.take() {
            (op, Some(progress))
        } else if let Some(key) = clearing.keys.pop_front() {
            // Commands may be changing a key that was unlocked.
            if clearing.done.contains(&key) || self.records.locked.is_cleared(&key) {
                return Ok((1, false));
            }
            (clearing.deletion(entry, &key), None)
        } else {
            return clearing.read_keys(&mut self.records, &self.state_transfer.ranges, entry);
        };
        let was_large = progress.is_some();
        let rows = self.continue_op(entry, &op, &mut progress, slice_rows)?;
        if let Some(progress) = progress {
            clearing.current = Some((op, progress));
        } else if let Some(key) = op.key() {
            clearing.done.extend(was_large.then(|| key.clone()));
            self.records.locked.key_deleted(key);
        }
        Ok((rows, false))
    }

    /// Applies one clear of the backlog to one key ahead of its turn. Returns the rows that this was worth, and whether
    /// it was done: a large key is only moved to the front of the walk, and any key waits for its rows from a bucket.
    pub(super) fn clear_key(
        &mut self,
        entry: &Entry,
        clearing: &mut Clearing,
        key: &Bytes,
    ) -> Result<(u64, bool), RowError> {
        let is_current = clearing.current.as_ref().is_some_and(|(op, _)| op.key() == Some(key));
        if is_current || clearing.done.contains(key) {
            return Ok((1, !is_current));
        }
        let searched = (clearing.resets.unindexed(clearing.resets_in(entry)) / COMPARISONS_PER_ROW) as u64;
        let op = clearing.deletion(entry, key);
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
        if is_large && !clearing.keys.contains(key) {
            clearing.keys.push_front(key.clone());
        }
        applied.map(|()| (rows + searched, !is_large))
    }
}

const KEYS_AT_ONCE: u64 = 64;
/// So many resets are indexed, or compared with a key, in the time that changing one row takes.
const INDEXED_PER_ROW: usize = 32;
const COMPARISONS_PER_ROW: usize = 512;
