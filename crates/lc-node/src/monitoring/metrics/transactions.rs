//! The metrics of transactions over several primaries.

use lc_member::TransactionCounters;

use super::{Metric, Section, Severity, counter, gauge};
use crate::monitoring::status::Status;

/// They exist while a table has a home.
pub(super) const METRICS: &[Metric] = &[
    counter(
        Section::Homes,
        "lightcone_transactions_coordinated_total",
        "Transactions and strong reads over several primaries that this node executed as coordinator.",
        |_, status| of(status, |it| it.executed),
    ),
    counter(
        Section::Homes,
        "lightcone_transaction_retries_total",
        "Attempts that this coordinator aborted and retried, mostly after a conflict. Clients do not see them.",
        |_, status| of(status, |it| it.retries),
    ),
    counter(
        Section::Homes,
        "lightcone_lock_waits_total",
        "Requests that waited for a lock at this primary.",
        |_, status| of(status, |it| it.lock_waits),
    ),
    counter(
        Section::Homes,
        "lightcone_lock_wait_seconds_total",
        "Time that requests waited for locks at this primary.",
        |_, status| of(status, |it| it.lock_wait_ms).map(|ms| ms / 1000.0),
    ),
    counter(
        Section::Homes,
        "lightcone_lock_timeouts_total",
        "Requests that were refused because they did not get their locks in time.",
        |_, status| of(status, |it| it.lock_timeouts),
    ),
    counter(
        Section::Homes,
        "lightcone_lock_orphans_released_total",
        "Transactions whose locks this primary released after their coordinator was replaced.",
        |_, status| of(status, |it| it.orphans_released),
    ),
    gauge(
        Section::Homes,
        "lightcone_locked_keys",
        "Keys that transactions have locked at this primary.",
        |_, status| of(status, |it| it.locked_keys),
    ),
    gauge(Section::Homes, "lightcone_lock_waiters", "Requests that wait for locks at this primary.", |_, status| {
        of(status, |it| it.waiting)
    }),
    gauge(
        Section::Homes,
        "lightcone_oldest_lock_seconds",
        "Age of the oldest lock at this primary; 0 without locks.",
        |_, status| of(status, |it| it.oldest_lock_ms).map(|ms| ms / 1000.0),
    )
    .alert_rule(
        "LocksHeld",
        Severity::Warning,
        "{} > 10",
        "0m",
        "has keys that stay locked: check that the other primaries are reachable",
    ),
];

fn of(status: &Status, number: fn(&TransactionCounters) -> u64) -> Option<f64> {
    status.homes.as_ref().map(|homes| number(&homes.transactions) as f64)
}
