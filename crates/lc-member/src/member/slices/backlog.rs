//! Entries that are in the journal and count as applied, but whose ops have not all changed the rows yet.
//!
//! The backlog is applied in order, a slice at a time. Its keys are locked, so no command sees a part of an entry. Ops
//! on different keys commute, so other entries overtake the backlog unless they share a key with it. No flush begins
//! while there is a backlog, so a restart replays its entries from the journal. State transfer pauses too.

use std::collections::VecDeque;

use bytes::Bytes;
use lc_crdt::{Entry, Op, RowError, remove_slice, rows_changed_by};
use lc_repl::Time;

use super::key_set::Keys;
use crate::member::Member;
use crate::member::storage::disk_repair::apply_ops_readable;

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
}

struct Pending {
    entry: Entry,
    bytes: usize,
    /// The index of the first op that is not applied.
    next: usize,
    /// Set while that op is a deletion that takes several slices: the row at which it continues.
    cursor: Option<Vec<u8>>,
    /// The keys that had expired when the entry deleted them; `None` until its first slice.
    expired: Option<Vec<Bytes>>,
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
    pub fn apply_slice(&mut self) -> Vec<Entry> {
        self.apply_backlog(self.settings.slices.map_or(u64::MAX, |slices| slices.slice_rows))
    }

    /// Applies the whole backlog, for work that needs all rows and cannot wait.
    pub(crate) fn finish_backlog(&mut self) {
        self.apply_backlog(u64::MAX);
    }

    /// Whether an entry of another node goes to the backlog, because it is large or has to follow an entry there.
    pub(in crate::member) fn goes_to_backlog(&mut self, entry: &Entry) -> bool {
        let Some(rows_max) = self.settings.slices.map(|slices| slices.entry_rows_max) else { return false };
        if self.follows_backlog(entry) {
            return true;
        }
        self.records.set_writer(self.has_exact_rows().then_some(entry.dot));
        let mut rows = 0;
        let is_large = entry.ops.iter().any(|op| {
            // Applying the op reports rows that cannot be read.
            rows += rows_changed_by(&mut self.records, &entry.stamp(), op, rows_max).unwrap_or(1);
            rows > rows_max
        });
        self.records.set_writer(None);
        is_large
    }

    /// Whether an entry of another node has to be sent again later, because the backlog must shrink first.
    pub(in crate::member) fn backlog_refuses(&self, entry: &Entry) -> bool {
        let is_large = || self.settings.slices.is_some_and(|slices| entry.ops.len() as u64 > slices.entry_rows_max);
        (self.is_backlog_full() || self.is_backlog_overdue()) && is_large()
            || self.is_backlog_full() && self.follows_backlog(entry)
    }

    /// Takes an entry that has been appended to the journal.
    pub(in crate::member) fn add_to_backlog(&mut self, entry: Entry, bytes: usize) {
        self.records.locked.entry_added(&entry.ops);
        let backlog = &mut self.slices.backlog;
        backlog.bytes += bytes;
        backlog.own += usize::from(entry.dot.replica.node() == self.settings.node);
        backlog.entries.push_back(Pending { entry, bytes, next: 0, cursor: None, expired: None });
    }

    /// Whether a flush that is due has to wait. A flush that is not due any more does not wait.
    pub(in crate::member) fn backlog_delays_flush(&mut self, is_due: bool) -> bool {
        let (now, backlog) = (self.last_time(), &mut self.slices.backlog);
        let waits = is_due && !backlog.entries.is_empty();
        backlog.flush_waits_since = waits.then(|| backlog.flush_waits_since.unwrap_or(now));
        waits
    }

    /// Whether a step of a state transfer that is due has to wait.
    pub(in crate::member) fn backlog_delays_transfer(&mut self, is_due: bool) -> bool {
        let (now, backlog) = (self.last_time(), &mut self.slices.backlog);
        let waits = is_due && !backlog.entries.is_empty();
        backlog.transfer_waits_since = waits.then(|| backlog.transfer_waits_since.unwrap_or(now));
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
        has_waited(transfer_waits_since, TRANSFER_WAIT_MAX)
            || self.is_flush_waiting() && (has_waited(flush_waits_since, FLUSH_WAIT_MAX) || self.is_flush_behind())
    }

    pub(super) fn is_flush_waiting(&self) -> bool {
        self.slices.backlog.flush_waits_since.is_some() && self.health.writable().is_ok()
    }

    /// Clients' replies wait at twice `dirty_bytes_max`, so long writes pause well below that.
    pub(super) fn is_flush_behind(&self) -> bool {
        self.dirty_bytes() > self.settings.dirty_bytes_max / 2 * 3
    }

    fn follows_backlog(&self, entry: &Entry) -> bool {
        self.has_backlog() && Keys::of_ops(&entry.ops).any(|keys| self.records.locked.is_in_backlog(keys))
    }

    fn apply_backlog(&mut self, rows_max: u64) -> Vec<Entry> {
        let (mut left, mut complete) = (rows_max, Vec::new());
        let ignored_locks = std::mem::replace(&mut self.records.ignores_locks, true);
        while left > 0
            && !self.broken
            && let Some(mut pending) = self.slices.backlog.entries.pop_front()
        {
            if let Err(error) = self.apply_pending(&mut pending, &mut left, rows_max) {
                self.broken = true;
                self.health.fail(format!("apply {}: {error}", pending.entry.dot));
                self.slices.unlocks += 1;
            }
            if self.broken || pending.next < pending.entry.ops.len() {
                self.slices.backlog.entries.push_front(pending);
                break;
            }
            self.note_notices(&pending.entry, &pending.expired.unwrap_or_default());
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
        pending.expired.get_or_insert_with(|| self.ended_before(&pending.entry));
        let is_own = pending.entry.dot.replica == self.me;
        if !is_own {
            self.look_for_popped_twice();
        }
        let (first, mut outcome) = (pending.next, Ok(()));
        self.records.set_writer(self.has_exact_rows().then_some(pending.entry.dot));
        while *left > 0 && outcome.is_ok() && pending.next < pending.entry.ops.len() {
            let (rows, is_ready) = self.prepare_next_op(pending, slice_rows);
            *left = left.saturating_sub(rows);
            if is_ready {
                let op = &pending.entry.ops[pending.next..=pending.next];
                outcome = apply_ops_readable(&mut self.records, &self.state_transfer.ranges, &pending.entry, op);
                pending.next += 1;
            }
        }
        self.records.set_writer(None);
        if !is_own {
            self.count_popped_twice(&pending.entry);
            self.note_fresh(self.last_time(), &pending.entry.ops[first..pending.next]);
        }
        self.note_conflicts();
        outcome
    }

    /// Returns the rows that the next op takes in this slice, and whether it can be applied now. A deletion that would
    /// take longer than a slice first removes its elements over several slices.
    fn prepare_next_op(&mut self, pending: &mut Pending, slice_rows: u64) -> (u64, bool) {
        let (op, stamp) = (&pending.entry.ops[pending.next], pending.entry.stamp());
        let is_deletion = matches!(op, Op::Delete { .. } | Op::RemoveSpan { .. });
        let applies_fully = |key: &Bytes| {
            !self.records.missing.has(key) && self.state_transfer.ranges.applies_fully(&pending.entry, key)
        };
        let may_split = is_deletion && slice_rows < u64::MAX && op.key().is_some_and(applies_fully);
        let Some(slices) = self.settings.slices.filter(|_| may_split) else {
            pending.cursor = None;
            return (1, true);
        };
        let from = match pending.cursor.take() {
            Some(cursor) => cursor,
            None => match rows_changed_by(&mut self.records, &stamp, op, slices.entry_rows_max) {
                Ok(rows) if rows > slices.entry_rows_max => Vec::new(),
                rows => return (rows.unwrap_or(1), true),
            },
        };
        // After an error the op is applied as a whole, which handles rows that cannot be read.
        pending.cursor = remove_slice(&mut self.records, &stamp, op, &from, slice_rows).unwrap_or_default();
        (slice_rows, pending.cursor.is_none())
    }
}

/// Longer than the largest entry takes.
const FLUSH_WAIT_MAX: Time = Time::from_secs(3);
/// A transfer treats a request that takes twice as long as a sign of congestion.
const TRANSFER_WAIT_MAX: Time = Time::from_millis(500);
