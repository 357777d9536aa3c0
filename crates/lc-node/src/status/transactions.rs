//! Transactions over several primaries and their locks, for operators.

use lc_member::TransactionCounters;
use serde::Serialize;

/// Transactions over several primaries at this node. Counts begin at the node's start.
#[derive(Clone, Debug, Serialize)]
pub struct TransactionsStatus {
    /// Transactions and strong reads that this node has coordinated and executed.
    pub executed: u64,
    /// Attempts that were aborted and retried.
    pub retries: u64,
    /// Requests that had to wait for a lock.
    pub lock_waits: u64,
    /// The sum of their waits, ms.
    pub lock_wait_ms: u64,
    /// Requests that did not get their locks in time.
    pub lock_timeouts: u64,
    /// Attempts whose locks were released because their coordinator had been replaced.
    pub orphans_released: u64,
    /// Keys that are locked now.
    pub locked_keys: u64,
    /// Requests that wait for locks now.
    pub waiting: u64,
    /// The age of the oldest lock, ms; 0 without locks.
    pub oldest_lock_ms: u64,
}

impl From<TransactionCounters> for TransactionsStatus {
    fn from(counters: TransactionCounters) -> TransactionsStatus {
        TransactionsStatus {
            executed: counters.executed,
            retries: counters.retries,
            lock_waits: counters.lock_waits,
            lock_wait_ms: counters.lock_wait_ms,
            lock_timeouts: counters.lock_timeouts,
            orphans_released: counters.orphans_released,
            locked_keys: counters.locked_keys,
            waiting: counters.waiting,
            oldest_lock_ms: counters.oldest_lock_ms,
        }
    }
}
