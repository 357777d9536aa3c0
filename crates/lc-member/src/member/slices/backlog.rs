//! Entries that are in the journal and count as applied, but whose ops have not all changed the rows yet.
//!
//! The backlog is applied a slice at a time. Its keys are locked, so no command sees a part of an entry. Ops on
//! different keys commute, so an entry waits only for the earlier ones with which it shares a key. The slices go by
//! turns to the oldest entry and to the smallest one. No flush begins while there is a backlog, so a restart replays
//! its entries from the journal. State transfer pauses too.
//!
//! An entry whose rows are being fetched from a bucket waits here as well.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use lc_crdt::{Entry, Op, RowError, Rows, SlicedDeletion, rows_changed_by};
use lc_repl::Time;

use super::Slices;
use super::batches::Received;
use super::clearing::Clearing;
use super::key_set::{EntryKeys, Keys, first_of_each_key};
use super::schedule::Schedule;
use crate::Settings;
use crate::member::storage::disk_repair::{apply_ops_readable, change_readable, is_applied_to_missing};
use crate::member::storage::records::Records;
use crate::member::storage::records::locked_keys::EntryLock;
use crate::member::storage::remote_rows::PREFETCHED_MAX;
use crate::member::{Member, versions};

#[derive(Default)]
pub(super) struct Backlog {
    entries: Schedule<Pending>,
    /// The numbers of the entries that have a clear.
    with_clears: Vec<u64>,
    /// The encoded size of all entries.
    bytes: usize,
    /// Whether the smallest entry gets the next slice.
    is_turn_of_smallest: bool,
    /// Whether the oldest entry waits for rows from a bucket.
    is_cold: bool,
    /// The size of all values that were read before the entries that have just arrived.
    size_read_before: u64,
    /// The rows that the deletions among these entries are worth, beyond one for each op.
    rows_deleted: u64,
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn contains(&self, number: u64) -> bool {
        self.entries.contains(number)
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the oldest entry is at an op that takes many slices, and perhaps seconds.
    pub(super) fn is_in_long_removal(&self) -> bool {
        self.entries.iter().next().is_some_and(|oldest| oldest.deletion.is_some() || oldest.walk().is_some())
    }
}

/// How far an entry was applied when it arrived.
#[derive(Default)]
pub(in crate::member) struct Applied {
    pub is_complete: bool,
    ops: usize,
    /// The keys that had expired when these ops deleted them.
    pub expired: Vec<Bytes>,
}

struct Pending {
    /// Shared with a state transfer.
    entry: Arc<Entry>,
    bytes: usize,
    lock: EntryLock,
    /// Its ops, and the rows that its large deletions have been worth so far.
    size: u64,
    /// The index of the first op that is not applied.
    next: usize,
    /// Set while that op is a deletion that takes several slices.
    deletion: Option<Box<SlicedDeletion>>,
    /// The clears that are not applied, the last one first.
    clears: Vec<Clearing>,
    /// The ops whose keyspace notifications are sent next, once they are applied: all ops, unless the keys are many.
    part: Range<usize>,
    /// The keys that had expired when these ops deleted them.
    expired: Vec<Bytes>,
}

impl Pending {
    fn ops_left(&self) -> impl Iterator<Item = (&Entry, &Op)> {
        self.entry.ops[self.next..].iter().map(|op| (&*self.entry, op))
    }

    /// The next op, if it is a clear that takes several slices.
    fn walk(&self) -> Option<&Clearing> {
        self.clears.last().filter(|clearing| clearing.is_walking)
    }

    /// The entry with only the ops of the current part.
    fn part_entry(&self) -> Cow<'_, Entry> {
        let Entry { dot, prev_seq, hlc, deps, ops } = &*self.entry;
        if self.part.len() == ops.len() {
            return Cow::Borrowed(&self.entry);
        }
        // The anchor tells when the notifications may be sent.
        let anchor = ops.first().filter(|_| self.part.start > 0 && self.entry.anchor().is_some());
        let ops = anchor.into_iter().chain(&ops[self.part.clone()]).cloned().collect();
        Cow::Owned(Entry { dot: *dot, prev_seq: *prev_seq, hlc: *hlc, deps: deps.clone(), ops })
    }
}

impl Slices {
    /// Call before a batch of other nodes' entries.
    pub(in crate::member) fn begin_arrivals(&mut self, records: &Records) {
        (self.backlog.size_read_before, self.backlog.rows_deleted) = (records.size_read(), 0);
    }

    /// Whether the entries that have just arrived have deleted or read so much that their other ops have to wait.
    fn are_arrivals_over_budget(&self, settings: &Settings, records: &Records) -> bool {
        let Backlog { size_read_before, rows_deleted, .. } = self.backlog;
        let work = rows_deleted + records.size_read() - size_read_before;
        settings.slices.is_some_and(|slices| work > slices.entry_rows_max)
    }
}

impl Member {
    /// Whether some entries that count as applied are not in the rows yet.
    pub fn has_backlog(&self) -> bool {
        !self.slices.backlog.is_empty() && !self.broken
    }

    /// Applies a slice of the backlog. Returns the entries that are complete now. They take a while to drop, so drop
    /// them without holding the member.
    pub fn apply_slice(&mut self) -> Vec<Arc<Entry>> {
        let was_cold = std::mem::take(&mut self.slices.backlog.is_cold);
        let complete = self.apply_backlog(self.settings.slices.map_or(u64::MAX, |slices| slices.slice_rows));
        if self.slices.backlog.is_cold && !(was_cold && complete.is_empty()) {
            let ops = self.slices.backlog.entries.iter().flat_map(Pending::ops_left);
            self.records.prefetch_ops(ops.take(PREFETCHED_MAX));
        }
        complete
    }

    /// Applies the whole backlog, for work that needs all rows and cannot wait.
    pub fn finish_backlog(&mut self) {
        self.apply_backlog(u64::MAX);
    }

    /// Applies an entry of another node, as far as that takes little time. The rest goes to [`Member::add_to_backlog`].
    pub(in crate::member) fn apply_at_once(&mut self, now: Time, entry: &Entry) -> Result<Applied, RowError> {
        if self.goes_to_backlog(entry) {
            return Ok(Applied::default());
        }
        let (mut expired, mut count, mut outcome) = (Vec::new(), 0, Ok(()));
        self.records.look_for_popped_twice(&self.state_transfer);
        self.records.set_writer(self.has_exact_rows().then_some(entry.dot));
        for op in &entry.ops {
            expired.extend(self.exchange.notifier.expired_key(&self.records, entry, op));
            outcome =
                apply_ops_readable(&mut self.records, &self.state_transfer.ranges, entry, std::slice::from_ref(op));
            count += 1;
            // An entry does not show how large the values are that it replaces.
            if outcome.is_err() || self.slices.are_arrivals_over_budget(&self.settings, &self.records) {
                break;
            }
        }
        self.records.set_writer(None);
        self.count_popped_twice(entry);
        self.exchange.waiters.note_fresh(&self.tables, now, &entry.ops[..count]);
        self.passes.quotas.context().note_ops(&entry.ops[..count]);
        outcome.map(|()| Applied { is_complete: count == entry.ops.len(), ops: count, expired })
    }

    /// Whether an entry is large, has to follow an entry of the backlog, or needs rows from a bucket.
    fn goes_to_backlog(&mut self, entry: &Entry) -> bool {
        let Some(rows_max) = self.settings.slices.map(|slices| slices.entry_rows_max) else { return false };
        if entry.ops.len() as u64 > rows_max
            || self.slices.are_arrivals_over_budget(&self.settings, &self.records)
            || self.records.is_entry_cold(entry)
        {
            return true;
        }
        if self.records.locked.has_clear() {
            entry.ops.iter().filter_map(Op::key).for_each(|key| _ = self.clear_early(key));
        }
        if self.follows_backlog(entry) {
            return true;
        }
        self.records.set_writer(self.has_exact_rows().then_some(entry.dot));
        let mut rows = 0;
        let is_large = entry.ops.iter().any(|op| {
            let of_op = self.size_of_op(entry, op).0;
            rows += of_op;
            self.slices.backlog.rows_deleted += of_op - 1;
            rows > rows_max || self.slices.are_arrivals_over_budget(&self.settings, &self.records)
        });
        self.records.set_writer(None);
        is_large
    }

    /// About how many rows an op changes one by one, and whether that takes several slices. It does if its size
    /// depends on rows that have to come from a bucket.
    pub(super) fn size_of_op(&mut self, entry: &Entry, op: &Op) -> (u64, bool) {
        let Some(rows_max) = self.settings.slices.map(|slices| slices.entry_rows_max) else { return (1, false) };
        let rows = self.known_size_of_op(entry, op, rows_max).unwrap_or(rows_max + 1);
        (rows, rows > rows_max)
    }

    /// `None`: rows are being fetched from a bucket.
    fn known_size_of_op(&mut self, entry: &Entry, op: &Op, rows_max: u64) -> Option<u64> {
        self.records.filling =
            matches!(op, Op::Clear { .. }) || is_applied_to_missing(&self.records, &self.state_transfer.ranges, op);
        let (rows, fetches) = lc_store::without_waiting_if(self.records.is_remote, || {
            rows_changed_by(&mut self.records, &entry.stamp(), op, rows_max)
        });
        self.records.filling = false;
        // Applying the op reports rows that cannot be read.
        fetches.is_empty().then(|| rows.unwrap_or(1))
    }

    pub(super) fn follows_backlog(&self, entry: &Entry) -> bool {
        self.has_backlog() && Keys::of_ops(&entry.ops).any(|keys| self.records.locked.is_in_backlog(keys))
    }

    /// Takes an entry that has been appended to the journal.
    pub(in crate::member) fn add_to_backlog(&mut self, Received { entry, bytes, summary }: Received, applied: Applied) {
        let keys = summary.map_or_else(|| EntryKeys::of(&entry.ops), |summary| summary.keys);
        self.add_to_backlog_with(keys, (entry, bytes.len()), applied);
    }

    /// The same, for an entry whose keys are known already. Returns its number in the backlog.
    pub(super) fn add_to_backlog_with(
        &mut self,
        keys: EntryKeys,
        (entry, bytes): (Entry, usize),
        Applied { ops: next, expired, .. }: Applied,
    ) -> u64 {
        let entry = Arc::new(entry);
        self.records.histories.set_in_backlog(entry.dot, true);
        self.state_transfer.ranges.applied(&entry, bytes);
        let overtakes_clears = self.overtake_clears(&entry, &keys);
        let earlier = self.records.locked.entries_before(&keys, overtakes_clears);
        let clears: Vec<Clearing> =
            keys.clears.iter().rev().filter(|index| **index >= next).map(|index| Clearing::of_op(*index)).collect();
        // The notifications of so many keys would overflow their queue.
        let has_many_keys = keys.hashes.len() as u64 > 4 * self.settings.slices.unwrap_or_default().entry_rows_max;
        let lock = self.records.locked.entry_added(keys);
        let is_in_parts = self.exchange.notifier.notices().tell_anything() && has_many_keys;
        let part = if is_in_parts { part_from(&self.settings, &entry.ops, 0) } else { 0..entry.ops.len() };
        let (backlog, number, size) = (&mut self.slices.backlog, lock.number, entry.ops.len() as u64);
        backlog.bytes += bytes;
        backlog.with_clears.extend((!clears.is_empty()).then_some(number));
        let pending = Pending { entry, bytes, lock, size, next, deletion: None, clears, part, expired };
        backlog.entries.add(number, pending, size, earlier.as_ref());
        number
    }

    /// Applies the backlog's clears to the keys of an entry, if they are few. Returns whether that is complete.
    fn overtake_clears(&mut self, entry: &Entry, keys: &EntryKeys) -> bool {
        if !self.records.locked.has_clear() || keys.hashes.len() > OVERTAKING_KEYS_MAX || !keys.clears.is_empty() {
            return false;
        }
        let keys: Vec<&Bytes> = first_of_each_key(&entry.ops).filter_map(Op::key).collect();
        let ignored_locks = std::mem::replace(&mut self.records.ignores_locks, true);
        keys.iter().for_each(|key| _ = self.clear_early(key));
        self.records.ignores_locks = ignored_locks;
        let is_complete = keys.iter().all(|key| self.records.locked.is_cleared(key));
        if is_complete {
            self.for_each_clear(|_, _, clearing| clearing.skip(&keys));
        }
        is_complete
    }

    fn apply_backlog(&mut self, rows_max: u64) -> Vec<Arc<Entry>> {
        let (mut left, mut complete) = (rows_max, Vec::new());
        let ignored_locks = std::mem::replace(&mut self.records.ignores_locks, true);
        // The backlog itself gets half of the slice or more.
        while left > rows_max / 2
            && let Some(key) = self.records.locked.take_wanted()
        {
            left = left.saturating_sub(self.clear_early(&key)).max(1);
            self.slices.unlocks += 1;
        }
        self.slices.backlog.is_turn_of_smallest ^= true;
        let mut is_of_smallest = self.slices.backlog.is_turn_of_smallest;
        while left > 0 && !self.broken {
            let entries = &mut self.slices.backlog.entries;
            let Some(number) = (if is_of_smallest { entries.smallest() } else { entries.oldest() }) else { break };
            let is_oldest = entries.oldest() == Some(number);
            let Some(mut pending) = entries.take(number) else { break };
            let is_cold = self.apply_part(&mut pending, &mut left, rows_max).unwrap_or_else(|error| {
                self.fail_backlog(&pending.entry, &error);
                false
            });
            if pending.next == pending.entry.ops.len() && !self.broken {
                complete.push(self.finish_entry(pending));
                continue;
            }
            let size = pending.size;
            self.slices.backlog.entries.put_back(number, pending, size);
            if is_cold && is_oldest {
                self.slices.backlog.is_cold = true;
                break;
            }
            is_of_smallest &= !is_cold;
        }
        self.records.ignores_locks = ignored_locks;
        complete
    }

    fn finish_entry(&mut self, Pending { entry, bytes, lock, .. }: Pending) -> Arc<Entry> {
        let backlog = &mut self.slices.backlog;
        backlog.entries.finish(lock.number);
        backlog.with_clears.retain(|number| *number != lock.number);
        backlog.bytes -= bytes;
        self.records.locked.entry_applied(lock);
        self.records.histories.set_in_backlog(entry.dot, false);
        versions::advance(self);
        self.slices.unlocks += 1;
        entry
    }

    /// Applies the next ops of an entry's current part, until `left` is used up. Returns whether it has stopped because
    /// it needs rows from a bucket.
    fn apply_part(&mut self, pending: &mut Pending, left: &mut u64, slice_rows: u64) -> Result<bool, RowError> {
        let must_not_wait = self.records.is_remote && slice_rows < u64::MAX;
        let is_own = pending.entry.dot.replica == self.me;
        if !is_own {
            self.records.look_for_popped_twice(&self.state_transfer);
        }
        let (first, mut outcome) = (pending.next, Ok(false));
        self.records.set_writer(self.has_exact_rows().then_some(pending.entry.dot));
        self.records.histories.set_writer(Some(pending.entry.dot));
        while *left > 0 && outcome == Ok(false) && pending.next < pending.part.end {
            let size_read = self.records.size_read();
            outcome = match must_not_wait && self.is_next_op_cold(pending, slice_rows) {
                true => Ok(true),
                false => self.continue_next_op(pending, slice_rows).map(|rows| {
                    // Without a limit, `left` has to last for the whole backlog.
                    if slice_rows < u64::MAX {
                        *left = left.saturating_sub(rows.max(self.records.size_read() - size_read));
                    }
                    false
                }),
            };
        }
        self.records.set_writer(None);
        self.records.histories.set_writer(None);
        if !is_own {
            self.count_popped_twice(&pending.entry);
            self.exchange.waiters.note_fresh(
                &self.tables,
                self.failover.last_time(),
                &pending.entry.ops[first..pending.next],
            );
            self.passes.quotas.context().note_ops(&pending.entry.ops[first..pending.next]);
        }
        self.note_conflicts();
        if outcome.is_ok() && pending.next == pending.part.end {
            let expired = std::mem::take(&mut pending.expired);
            self.note_notices(&pending.part_entry(), &expired);
            pending.part = part_from(&self.settings, &pending.entry.ops, pending.next);
        }
        outcome
    }

    /// Whether the next step of an entry needs rows from a bucket. Starts fetching them.
    fn is_next_op_cold(&mut self, pending: &Pending, slice_rows: u64) -> bool {
        let (entry, deletion) = (&*pending.entry, pending.deletion.as_deref());
        if let Some(clearing) = pending.walk() {
            return clearing.is_cold(&self.records, entry, slice_rows);
        }
        let (op, rows_max) = (&entry.ops[pending.next], self.settings.slices.unwrap_or_default().entry_rows_max);
        // With an unknown size, a clear would go key by key although a bulk removal is possible.
        self.records.is_op_cold(&entry.stamp(), op, deletion, slice_rows)
            || matches!(op, Op::Clear { .. }) && self.known_size_of_op(entry, op, rows_max).is_none()
    }

    fn fail_backlog(&mut self, entry: &Entry, error: &RowError) {
        self.broken = true;
        self.health.fail(format!("apply {}: {error}", entry.dot));
        self.slices.unlocks += 1;
    }

    /// Visits the clears that are not applied yet, in their order.
    fn for_each_clear(&mut self, mut visit: impl FnMut(&mut Member, &Entry, &mut Clearing)) {
        for number in self.slices.backlog.with_clears.clone() {
            let Some(mut pending) = self.slices.backlog.entries.take(number) else { continue };
            pending.clears.iter_mut().rev().for_each(|clearing| visit(self, &pending.entry, clearing));
            let size = pending.size;
            self.slices.backlog.entries.put_back(number, pending, size);
        }
    }

    /// Applies the backlog's clears to a key that nothing else locks, and unlocks it. Returns the rows that this was
    /// worth.
    fn clear_early(&mut self, key: &Bytes) -> u64 {
        if !self.records.locked.awaits_only_clear(key) || self.broken {
            return 0;
        }
        let (mut total, mut is_cleared) = (0, true);
        self.for_each_clear(|member, entry, clearing| {
            // A later clear must not change a key that an earlier one is deleting in slices.
            if is_cleared {
                let (rows, is_done) = member.clear_key(entry, clearing, key).unwrap_or_else(|error| {
                    member.fail_backlog(entry, &error);
                    (0, false)
                });
                (total, is_cleared) = (total + rows, is_done);
            }
        });
        match is_cleared {
            true => self.records.locked.key_cleared(key),
            false => self.records.locked.key_not_cleared(key),
        }
        total
    }

    /// Takes the next step of an entry's next op. Returns the rows that the step is worth.
    fn continue_next_op(&mut self, pending: &mut Pending, slice_rows: u64) -> Result<u64, RowError> {
        let Pending { entry, next, deletion, clears, size, expired, .. } = pending;
        let op = &entry.ops[*next];
        if deletion.is_none() {
            expired.extend(self.exchange.notifier.expired_key(&self.records, entry, op));
        }
        let (rows, is_done) = match clears.last_mut().filter(|clearing| clearing.index == *next) {
            None => (self.continue_op(entry, op, deletion, slice_rows)?, deletion.is_none()),
            Some(clearing) => {
                clearing.is_walking = clearing.is_walking || self.size_of_op(entry, op).1;
                match clearing.is_walking {
                    true => self.continue_clear(entry, clearing, slice_rows)?,
                    false => (self.continue_op(entry, op, deletion, slice_rows)?, true),
                }
            }
        };
        if is_done {
            clears.pop_if(|clearing| clearing.index == *next);
            *next += 1;
        } else {
            *size = size.saturating_add(rows);
        }
        Ok(rows)
    }

    /// Like [`Member::continue_next_op`], for an op on one key. A deletion that would take longer than a slice is
    /// applied in several; `deletion` is set until it is complete.
    pub(super) fn continue_op(
        &mut self,
        entry: &Entry,
        op: &Op,
        deletion: &mut Option<Box<SlicedDeletion>>,
        slice_rows: u64,
    ) -> Result<u64, RowError> {
        let Some(progress) = deletion else {
            let is_deletion = matches!(op, Op::Delete { .. } | Op::RemoveSpan { .. });
            let (rows, is_large) = if is_deletion { self.size_of_op(entry, op) } else { (1, false) };
            if is_large {
                *deletion = Some(Box::default());
                return Ok(slice_rows);
            }
            apply_ops_readable(&mut self.records, &self.state_transfer.ranges, entry, std::slice::from_ref(op))?;
            return Ok(rows);
        };
        // A store is rebuilt from rows whose digest is exact.
        self.records.allow_bulk_removal(
            (!self.upkeep.disk_repair.is_rebuilding()).then_some(self.settings.bulk_removal_rows_min),
        );
        let (ranges, slice_rows) = (&self.state_transfer.ranges, slice_rows.min(DELETED_ROWS_MAX));
        let advance = |rows: &mut dyn Rows| ranges.advance_deletion(rows, (entry, op), progress, slice_rows);
        let is_done = change_readable(&mut self.records, ranges, op, advance);
        self.records.allow_bulk_removal(None);
        if is_done? != Some(false) {
            *deletion = None;
        }
        Ok(slice_rows)
    }
}

/// An entry with more keys waits for the clears before it.
const OVERTAKING_KEYS_MAX: usize = 128;
/// A step of a deletion keeps its rows in memory.
const DELETED_ROWS_MAX: u64 = 4096;

/// About a slice of ops. It ends between two keys, so that a change of one key is announced once.
fn part_from(settings: &Settings, ops: &[Op], start: usize) -> Range<usize> {
    let length = settings.slices.unwrap_or_default().slice_rows.max(1) as usize;
    start..(start + length..ops.len()).find(|at| ops[*at].key() != ops[at - 1].key()).unwrap_or(ops.len())
}
