//! When the backlog refuses entries, so that it stays within the memory limits, and does not delay a flush or a state
//! transfer for ever.

use lc_crdt::Entry;
use lc_repl::Time;

use super::Slices;
use crate::Settings;
use crate::member::{Health, Member};

/// Work that needs rows which match the applied vector.
#[derive(Clone, Copy)]
pub(in crate::member) enum Delayed {
    Flush,
    /// A step of a state transfer.
    Transfer,
}

/// Since when such work has been waiting for the backlog.
#[derive(Default)]
pub(super) struct Delays {
    flush_since: Option<Time>,
    transfer_since: Option<Time>,
}

impl Slices {
    pub(super) fn is_backlog_full(&self, settings: &Settings) -> bool {
        self.backlog.bytes() > settings.replication.inbox_bytes / 2
    }

    pub(super) fn is_flush_waiting(&self, health: &Health) -> bool {
        self.delays.flush_since.is_some() && health.writable().is_ok()
    }
}

impl Member {
    /// Whether an entry of another node has to be sent again later, because the backlog must shrink first.
    pub(in crate::member) fn backlog_refuses(&self, entry: &Entry) -> bool {
        let is_large = self.settings.slices.is_some_and(|slices| entry.ops.len() as u64 > slices.entry_rows_max);
        let is_slow = || is_large || self.records.is_entry_cold(entry);
        if self.slices.is_backlog_full(&self.settings) {
            return is_slow() || self.follows_backlog(entry);
        }
        self.is_backlog_overdue() && is_slow() || self.would_queue_too_many_rows(entry, is_large)
    }

    /// Whether the entries that the backlog has refused should be requested again now.
    pub(super) fn backlog_wants_entries(&self) -> bool {
        let is_refusing = || {
            self.slices.is_backlog_full(&self.settings) || self.is_backlog_overdue() || self.has_too_many_queued_rows()
        };
        !self.has_backlog() || self.slices.backlog.is_in_long_removal() && !is_refusing()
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
        self.must_peers_wait_after(self.slices.backlog.bytes() + self.replicator.inbox_bytes())
    }

    /// Whether work that is due has to wait for the backlog. Work that is not due any more does not wait.
    pub(in crate::member) fn backlog_delays(&mut self, work: Delayed, is_due: bool) -> bool {
        let (now, waits) = (self.failover.last_time(), is_due && !self.slices.backlog.is_empty());
        let since = match work {
            Delayed::Flush => &mut self.slices.delays.flush_since,
            Delayed::Transfer => &mut self.slices.delays.transfer_since,
        };
        *since = waits.then(|| since.unwrap_or(now));
        waits
    }

    /// Whether no more large entries are accepted, so that a stream of them cannot delay flushes or a state transfer
    /// for ever. Refusing them would not end a long removal, and would stop replication meanwhile.
    pub(super) fn is_backlog_overdue(&self) -> bool {
        let Delays { flush_since, transfer_since } = self.slices.delays;
        let has_waited =
            |since: Option<Time>, max| since.is_some_and(|at| self.failover.last_time().saturating_sub(at) >= max);
        let is_late = has_waited(transfer_since, TRANSFER_WAIT_MAX)
            || self.slices.is_flush_waiting(&self.health) && has_waited(flush_since, FLUSH_WAIT_MAX);
        is_late && !self.slices.backlog.is_in_long_removal()
            || self.slices.is_flush_waiting(&self.health) && self.is_flush_behind()
    }
}

/// Longer than the largest entry takes.
const FLUSH_WAIT_MAX: Time = Time::from_secs(3);
/// A transfer treats a request that takes twice as long as a sign of congestion.
const TRANSFER_WAIT_MAX: Time = Time::from_millis(500);
