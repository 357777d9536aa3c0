//! Transactions over several primaries: lock the keys at their primaries, then write one entry.
//!
//! ```text
//! coordinator                          participant
//!     │── lock request ─────────────────────►│ appends a lock entry
//!     │◄───────────────────── entry, grant ──│
//!     │ once the lock entry is committed,    │
//!     │ runs the commands as one entry       │
//!     │── entry, release ───────────────────►│ appends an unlock entry once that entry is applied and committed
//!     │ replies once the entry is committed  │
//! ```
//!
//! Transactions and lock requests are forwarded writes, so they are retried, relayed and follow a failover like any
//! other. A node sends such requests to itself too. `docs/internals/transactions.md` gives the reasons for each rule.

pub(super) mod across;
mod checks;
mod conflicts;
mod coordinator;
mod participant;
mod queue;
mod serving;

use std::collections::{BTreeMap, BTreeSet};

use lc_policy::{Table, Tables};
use lc_repl::Time;
use serde::Serialize;

use super::routes::Route;
use crate::Outgoing;
use crate::member::Member;
use across::{Across, calls, decisions};
use coordinator::Coordinator;
pub(super) use participant::Outcome;
use participant::Participant;
use queue::LockQueue;

/// This node's part in transactions over several primaries.
#[derive(Default)]
pub(super) struct Transactions {
    queue: LockQueue,
    coordinator: Coordinator,
    participant: Participant,
    across: Across,
    counters: TransactionCounters,
    waits_by_table: BTreeMap<String, TableLocks>,
    /// A monotonic time, and the uncorrected Unix ms at that time.
    clock: (Time, u64),
}

/// The transactions over several primaries and the lock waits of one node, since it started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
pub struct TransactionCounters {
    /// Transactions and strong reads that this node has coordinated and executed.
    pub executed: u64,
    /// Attempts that were aborted and retried, mostly because of a conflict with an older transaction.
    pub retries: u64,
    /// Requests that had to wait for a lock here.
    pub lock_waits: u64,
    /// The sum of their waits, ms.
    pub lock_wait_ms: u64,
    /// Requests that were refused because they did not get their locks in time.
    pub lock_timeouts: u64,
    /// Attempts whose locks this node released because their coordinator had been replaced, or had forgotten them.
    pub orphans_released: u64,
    /// Keys that are locked at this primary now.
    pub locked_keys: u64,
    /// Requests that wait for locks now.
    pub waiting: u64,
    /// The age of the oldest lock at this primary, ms; 0 without locks.
    pub oldest_lock_ms: u64,
}

/// The locks of one table at this node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TableLocks {
    /// Keys that are locked now.
    pub locked_keys: u64,
    /// Requests for keys of the table that had to wait for a lock.
    pub waits: u64,
    /// The sum of their waits, ms.
    pub wait_ms: u64,
}

impl Transactions {
    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.coordinator.is_idle() && self.participant.is_idle() && self.across.is_idle()
    }

    fn wall_ms(&self, now: Time) -> u64 {
        self.clock.1 + now.saturating_sub(self.clock.0).as_millis() as u64
    }

    fn count_lock_wait(&mut self, tables: &Tables, keys: &[&[u8]], waited: Time) {
        let Transactions { counters, waits_by_table, .. } = self;
        let waited_ms = waited.as_millis() as u64;
        counters.lock_waits += 1;
        counters.lock_wait_ms += waited_ms;
        waits_by_table.retain(|name, _| tables.named(name).is_some());
        for name in keys.iter().map(|key| &tables.of_key(key).name).collect::<BTreeSet<_>>() {
            let of_table = waits_by_table.entry(name.clone()).or_default();
            of_table.waits += 1;
            of_table.wait_ms += waited_ms;
        }
    }
}

impl Member {
    /// The counters of transactions over several primaries.
    pub fn transaction_counters(&self) -> TransactionCounters {
        let Transactions { queue, participant, counters, clock, .. } = &self.exchange.forwarding.transactions;
        let age_ms = |since: Time| clock.0.saturating_sub(since).as_millis() as u64;
        TransactionCounters {
            locked_keys: participant.keys().count() as u64,
            waiting: queue.len() as u64,
            oldest_lock_ms: participant.oldest_since().map_or(0, age_ms),
            ..*counters
        }
    }

    /// The locks and lock waits of one table at this node.
    pub fn table_locks(&self, table: &Table) -> TableLocks {
        let Transactions { participant, waits_by_table, .. } = &self.exchange.forwarding.transactions;
        let waits = waits_by_table.get(&table.name).copied().unwrap_or_default();
        TableLocks { locked_keys: participant.key_count_of(table) as u64, ..waits }
    }

    /// The periodic work: timeouts, orphaned locks, and waits that no event ends.
    pub(super) fn tick_transactions(&mut self, now: Time, wall_ms: u64, out: &mut Vec<Outgoing>) {
        let transactions = &mut self.exchange.forwarding.transactions;
        transactions.clock = (now, wall_ms);
        transactions.queue.wake_for_tick(now);
        self.find_inherited_locks(now);
        self.query_coordinators(now, out);
        decisions::tick(self, wall_ms);
        calls::tick(self, now);
    }

    /// Advances transactions, and handles the frames in `out` that this node has sent to itself. Every entry point that
    /// can send a forwarding frame ends with this call.
    pub(in crate::member) fn advance_transactions(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        let me = self.settings.node;
        while !self.exchange.forwarding.transactions.is_idle()
            || calls::has_news(self)
            || out.iter().any(|frame| frame.to == me)
        {
            let moment = (now, self.exchange.forwarding.transactions.wall_ms(now));
            calls::advance(self, moment, out);
            self.collect_grants(now);
            self.unlock_released(moment);
            self.serve_lock_queue(moment, out);
            self.end_committed(now, out);
            decisions::advance(self, now);
            calls::flush(self, now, out);
            let own: Vec<Outgoing> = out.extract_if(.., |frame| frame.to == me).collect();
            if own.is_empty()
                && !self.exchange.forwarding.transactions.coordinator.has_uncollected_grants(&self.exchange.requests)
                && !calls::has_news(self)
            {
                return;
            }
            for Outgoing { frame, .. } in own {
                // This node has just encoded the frame.
                let _ = self.on_relayed(moment, Route::direct(me), frame, out);
            }
        }
    }

    fn counts(&mut self) -> &mut TransactionCounters {
        &mut self.exchange.forwarding.transactions.counters
    }
}
