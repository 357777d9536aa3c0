//! Entries that are in the journal and count as applied, but whose ops have not all changed the rows yet.
//!
//! The backlog is applied in order, a slice at a time. Its keys are locked, so no command sees a part of an entry. Ops
//! on different keys commute, so other entries overtake the backlog unless they share a key with it. No flush begins
//! while there is a backlog, so a restart replays its entries from the journal. State transfer pauses too.
//!
//! An entry whose rows are being fetched from a bucket waits here as well.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use lc_crdt::{Entry, Op, RowError, Rows, remove_slice, rows_changed_by};
use lc_repl::Time;

use super::batches::Received;
use super::clearing::Clearing;
use super::key_set::{EntryKeys, Keys};
use crate::member::Member;
use crate::member::storage::disk_repair::apply_ops_readable;
use crate::member::storage::remote_rows::PREFETCHED_MAX;

#[derive(Default)]
pub(super) struct Backlog {
    entries: VecDeque<Pending>,
    /// Their encoded size.
    bytes: usize,
    /// How many of them are this node's.
    own: usize,
    /// Since when a flush has been waiting for the backlog.
    flush_waits_since: Option<Time>,
    /// Since when a state transfer has been waiting for it.
    transfer_waits_since: Option<Time>,
    /// Whether the next op waits for rows from a bucket.
    is_cold: bool,
}

/// Work that needs rows which match the applied vector.
#[derive(Clone, Copy)]
pub(in crate::member) enum Delayed {
    Flush,
    /// A step of a state transfer.
    Transfer,
}

struct Pending {
    /// Shared with a state transfer.
    entry: Arc<Entry>,
    bytes: usize,
    /// The index of the first op that is not applied.
    next: usize,
    /// Set while that op is a deletion that takes several slices: the row at which it continues.
    cursor: Option<Vec<u8>>,
    /// Set while that op is a clear that takes several slices.
    clearing: Option<Box<Clearing>>,
    /// The indexes of the entry's clears.
    clears: Vec<usize>,
    /// The ops whose keyspace notifications are sent next, once they are applied: all ops, unless the keys are many.
    part: Range<usize>,
    /// The keys that had expired when these ops deleted them; `None` until their first slice.
    expired: Option<Vec<Bytes>>,
}

impl Pending {
    fn ops_left(&self) -> impl Iterator<Item = (&Entry, &Op)> {
        self.entry.ops[self.next..].iter().map(|op| (&*self.entry, op))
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

impl Member {
    /// Whether some entries that count as applied are not in the rows yet.
    pub fn has_backlog(&self) -> bool {
        !self.slices.backlog.entries.is_empty() && !self.broken
    }

    pub(super) fn has_own_backlog(&self) -> bool {
        self.slices.backlog.own > 0 && !self.broken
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
    pub(crate) fn finish_backlog(&mut self) {
        self.apply_backlog(u64::MAX);
    }

    /// Whether an entry of another node goes to the backlog, because it is large, has to follow an entry there, or
    /// needs rows from a bucket.
    pub(in crate::member) fn goes_to_backlog(&mut self, entry: &Entry) -> bool {
        let Some(rows_max) = self.settings.slices.map(|slices| slices.entry_rows_max) else { return false };
        if entry.ops.len() as u64 > rows_max || self.records.is_entry_cold(entry) {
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
            rows += self.size_of_op(entry, op).0;
            rows > rows_max
        });
        self.records.set_writer(None);
        is_large
    }

    /// About how many rows an op changes one by one, and whether that takes several slices.
    pub(super) fn size_of_op(&mut self, entry: &Entry, op: &Op) -> (u64, bool) {
        let Some(rows_max) = self.settings.slices.map(|slices| slices.entry_rows_max) else { return (1, false) };
        // A clear also deletes the keys whose records are being fetched.
        self.records.filling = matches!(op, Op::Clear { .. });
        // Applying the op reports rows that cannot be read.
        let rows = rows_changed_by(&mut self.records, &entry.stamp(), op, rows_max).unwrap_or(1);
        self.records.filling = false;
        (rows, rows > rows_max)
    }

    /// Whether an entry of another node has to be sent again later, because the backlog must shrink first.
    pub(in crate::member) fn backlog_refuses(&self, entry: &Entry) -> bool {
        let is_large = self.settings.slices.is_some_and(|slices| entry.ops.len() as u64 > slices.entry_rows_max);
        let is_slow = || is_large || self.records.is_entry_cold(entry);
        if self.is_backlog_full() {
            return is_slow() || self.follows_backlog(entry);
        }
        self.is_backlog_overdue() && is_slow() || self.would_queue_too_many_rows(entry, is_large)
    }

    /// No flush runs until the backlog is empty, and the inbox can fill the backlog at once. So the rows of both count
    /// as unflushed.
    fn would_queue_too_many_rows(&self, entry: &Entry, is_large: bool) -> bool {
        // The entry that the inbox waits for must not be refused because of the inbox.
        let is_queued =
            self.has_backlog() || is_large && entry.prev_seq > self.replicator.applied().get(entry.dot.replica);
        is_queued && self.has_too_many_queued_rows() && (is_large || self.follows_backlog(entry))
    }

    fn has_too_many_queued_rows(&self) -> bool {
        self.must_peers_wait_after(self.slices.backlog.bytes + self.replicator.inbox_bytes())
    }

    /// Takes an entry that has been appended to the journal.
    pub(in crate::member) fn add_to_backlog(&mut self, Received { entry, bytes, keys, .. }: Received) {
        let keys = keys.map_or_else(|| EntryKeys::of(&entry.ops), |keys| *keys);
        self.add_to_backlog_with(keys, entry, bytes.len());
    }

    /// The same, for an entry whose keys are known already.
    pub(super) fn add_to_backlog_with(&mut self, EntryKeys { hashes, clears }: EntryKeys, entry: Entry, bytes: usize) {
        let entry = Arc::new(entry);
        self.state_transfer.ranges.applied(&entry, bytes);
        self.records.locked.entry_added(hashes, !clears.is_empty());
        let is_in_parts = self.notices().tell_anything() && self.has_many_keys(&entry.ops);
        let part = if is_in_parts { self.part_from(&entry.ops, 0) } else { 0..entry.ops.len() };
        let backlog = &mut self.slices.backlog;
        backlog.bytes += bytes;
        backlog.own += usize::from(entry.dot.replica.node() == self.settings.node);
        let pending = Pending { entry, bytes, next: 0, cursor: None, clearing: None, clears, part, expired: None };
        backlog.entries.push_back(pending);
    }

    /// About a slice of ops. It ends between two keys, so that a change of one key is announced once.
    fn part_from(&self, ops: &[Op], start: usize) -> Range<usize> {
        let length = self.settings.slices.unwrap_or_default().slice_rows.max(1) as usize;
        start..(start + length..ops.len()).find(|at| ops[*at].key() != ops[at - 1].key()).unwrap_or(ops.len())
    }

    /// Whether work that is due has to wait for the backlog. Work that is not due any more does not wait.
    pub(in crate::member) fn backlog_delays(&mut self, work: Delayed, is_due: bool) -> bool {
        let (now, backlog) = (self.last_time(), &mut self.slices.backlog);
        let waits = is_due && !backlog.entries.is_empty();
        let since = match work {
            Delayed::Flush => &mut backlog.flush_waits_since,
            Delayed::Transfer => &mut backlog.transfer_waits_since,
        };
        *since = waits.then(|| since.unwrap_or(now));
        waits
    }

    pub(super) fn is_backlog_full(&self) -> bool {
        self.slices.backlog.bytes > self.settings.replication.inbox_bytes / 2
    }

    /// Whether no more large entries are accepted, so that a stream of them cannot delay flushes or a state transfer
    /// for ever.
    pub(super) fn is_backlog_overdue(&self) -> bool {
        let Backlog { flush_waits_since, transfer_waits_since, .. } = self.slices.backlog;
        let has_waited = |since: Option<Time>, max| since.is_some_and(|at| self.last_time().saturating_sub(at) >= max);
        let is_late = has_waited(transfer_waits_since, TRANSFER_WAIT_MAX)
            || self.is_flush_waiting() && has_waited(flush_waits_since, FLUSH_WAIT_MAX);
        is_late && !self.is_in_long_removal() || self.is_flush_waiting() && self.is_flush_behind()
    }

    /// Whether the current op removes many rows one by one. That can take many seconds; refusing entries would not
    /// shorten it, and would stop replication.
    fn is_in_long_removal(&self) -> bool {
        self.slices.backlog.entries.front().is_some_and(|first| first.cursor.is_some())
    }

    /// Whether the entries that the backlog has refused should be requested again now.
    pub(super) fn backlog_wants_entries(&self) -> bool {
        let is_refusing = || self.is_backlog_full() || self.is_backlog_overdue() || self.has_too_many_queued_rows();
        !self.has_backlog() || self.is_in_long_removal() && !is_refusing()
    }

    pub(super) fn is_flush_waiting(&self) -> bool {
        self.slices.backlog.flush_waits_since.is_some() && self.health.writable().is_ok()
    }

    fn follows_backlog(&self, entry: &Entry) -> bool {
        self.has_backlog() && Keys::of_ops(&entry.ops).any(|keys| self.records.locked.is_in_backlog(keys))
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
        while left > 0
            && !self.broken
            && let Some(mut pending) = self.slices.backlog.entries.pop_front()
        {
            if let Err(error) = self.apply_pending(&mut pending, &mut left, rows_max) {
                self.fail_backlog(&pending.entry, &error);
            }
            if self.broken || pending.next < pending.part.end {
                self.slices.backlog.entries.push_front(pending);
                break;
            }
            let expired = pending.expired.take().unwrap_or_default();
            self.note_notices(&pending.part_entry(), &expired);
            if pending.next < pending.entry.ops.len() {
                pending.part = self.part_from(&pending.entry.ops, pending.next);
                self.slices.backlog.entries.push_front(pending);
                continue;
            }
            self.records.locked.entry_applied();
            self.slices.backlog.bytes -= pending.bytes;
            self.slices.backlog.own -= usize::from(pending.entry.dot.replica.node() == self.settings.node);
            self.slices.unlocks += 1;
            complete.push(pending.entry);
        }
        self.records.ignores_locks = ignored_locks;
        complete
    }

    /// Applies the next ops of an entry, until `left` is used up.
    fn apply_pending(&mut self, pending: &mut Pending, left: &mut u64, slice_rows: u64) -> Result<(), RowError> {
        let must_not_wait = self.records.is_remote && slice_rows < u64::MAX;
        if pending.expired.is_none() {
            let (expired, fetches) =
                lc_store::without_waiting_if(must_not_wait, || self.ended_before(&pending.part_entry()));
            if !fetches.is_empty() {
                self.slices.backlog.is_cold = true;
                return Ok(());
            }
            pending.expired = Some(expired);
        }
        let is_own = pending.entry.dot.replica == self.me;
        if !is_own {
            self.look_for_popped_twice();
        }
        let (first, mut outcome) = (pending.next, Ok(()));
        self.records.set_writer(self.has_exact_rows().then_some(pending.entry.dot));
        while *left > 0 && outcome.is_ok() && pending.next < pending.part.end {
            if must_not_wait && self.is_next_op_cold(pending, slice_rows) {
                self.slices.backlog.is_cold = true;
                break;
            }
            outcome = self.continue_next_op(pending, slice_rows).map(|(rows, is_done)| {
                *left = left.saturating_sub(rows);
                pending.next += usize::from(is_done);
            });
        }
        self.records.set_writer(None);
        if !is_own {
            self.count_popped_twice(&pending.entry);
            self.note_fresh(self.last_time(), &pending.entry.ops[first..pending.next]);
            self.quotas.context().note_ops(&pending.entry.ops[first..pending.next]);
        }
        self.note_conflicts();
        outcome
    }

    /// Whether the next step of an entry needs rows from a bucket. Starts fetching them.
    fn is_next_op_cold(&self, pending: &Pending, slice_rows: u64) -> bool {
        let (entry, cursor) = (&*pending.entry, pending.cursor.as_deref());
        match (&entry.ops[pending.next], &pending.clearing) {
            (Op::Clear { resets }, Some(clearing)) => {
                self.is_clear_cold((entry, resets), (clearing, cursor), slice_rows)
            }
            (op, _) => self.records.is_op_cold(&entry.stamp(), op, cursor, slice_rows),
        }
    }

    fn fail_backlog(&mut self, entry: &Entry, error: &RowError) {
        self.broken = true;
        self.health.fail(format!("apply {}: {error}", entry.dot));
        self.slices.unlocks += 1;
    }

    /// Applies the backlog's clears to a key that nothing else locks, and unlocks it. Returns the rows that this was
    /// worth.
    fn clear_early(&mut self, key: &Bytes) -> u64 {
        if !self.records.locked.awaits_only_clear(key) || self.broken {
            return 0;
        }
        let (entries, mut total, mut is_cleared) = (std::mem::take(&mut self.slices.backlog.entries), 0, true);
        for pending in &entries {
            for &index in pending.clears.iter().filter(|index| **index >= pending.next) {
                let Op::Clear { resets } = &pending.entry.ops[index] else { continue };
                let clearing = pending.clearing.as_deref().filter(|_| index == pending.next);
                let (rows, is_done) = self.clear_key((&pending.entry, resets), clearing, key).unwrap_or_else(|error| {
                    self.fail_backlog(&pending.entry, &error);
                    (0, false)
                });
                (total, is_cleared) = (total + rows, is_cleared && is_done);
            }
        }
        self.slices.backlog.entries = entries;
        if is_cleared {
            self.records.locked.key_cleared(key);
        }
        total
    }

    /// Takes the next step of an entry's next op. Returns the rows that the step is worth, and whether the op is done.
    fn continue_next_op(&mut self, pending: &mut Pending, slice_rows: u64) -> Result<(u64, bool), RowError> {
        let Pending { entry, next, cursor, clearing, .. } = pending;
        let op = &entry.ops[*next];
        let Op::Clear { resets } = op else { return self.continue_op(entry, op, cursor, slice_rows) };
        if clearing.is_none() && self.size_of_op(entry, op).1 {
            *clearing = Some(Box::default());
        }
        let Some(progress) = clearing else { return self.continue_op(entry, op, cursor, u64::MAX) };
        let (rows, is_done) = self.continue_clear((entry, op, resets), (progress, cursor), slice_rows)?;
        if is_done {
            *clearing = None;
        }
        Ok((rows, is_done))
    }

    /// Like [`Member::continue_next_op`], for an op on one key. A deletion that would take longer than a slice first
    /// removes its elements over several slices; `cursor` is set meanwhile.
    pub(super) fn continue_op(
        &mut self,
        entry: &Entry,
        op: &Op,
        cursor: &mut Option<Vec<u8>>,
        slice_rows: u64,
    ) -> Result<(u64, bool), RowError> {
        let is_deletion = matches!(op, Op::Delete { .. } | Op::RemoveSpan { .. });
        let may_split =
            is_deletion && slice_rows < u64::MAX && op.key().is_some_and(|key| !self.records.missing.has(key));
        let (rows, is_large) = match cursor {
            _ if !may_split => (1, false),
            Some(_) => (slice_rows, true),
            None => self.size_of_op(entry, op),
        };
        let (from, ranges) = (cursor.take().unwrap_or_default(), &self.state_transfer.ranges);
        if is_large {
            let remove = &mut |rows: &mut dyn Rows, removal: &Op| ranges.apply_op(rows, entry, removal);
            // After an error the op is applied as a whole, which handles rows that cannot be read.
            *cursor =
                remove_slice(&mut self.records, (&entry.stamp(), op), (&from, slice_rows), remove).unwrap_or_default();
        }
        if cursor.is_none() {
            apply_ops_readable(&mut self.records, ranges, entry, std::slice::from_ref(op))?;
        }
        Ok((if is_large { slice_rows } else { rows }, cursor.is_none()))
    }
}

/// Longer than the largest entry takes.
const FLUSH_WAIT_MAX: Time = Time::from_secs(3);
/// A transfer treats a request that takes twice as long as a sign of congestion.
const TRANSFER_WAIT_MAX: Time = Time::from_millis(500);
