//! Bounded counters and rate limits, by escrow: every replica owns a share of the units, and uses only that share.
//!
//! A quota is a key with elements of [`lc_crdt::Kind::Quota`]. Each replica writes one element, its account, whose
//! totals only grow. A replica that lacks entries of others therefore sees too small a share for itself, never too
//! large a one. Units move when their owner adds them to its total of transfers to another replica.
//!
//! In a table with a home, one account has all shares, and the primary writes it. Every answer is exact then. That account
//! inherits the nodes' shares when a table gets a home, and the last primary inherits it when the table loses its home.
//!
//! `account.rs` has the stored bytes, `book.rs` the arithmetic of shares, and `allocation.rs` the choice of transfers;
//! these are pure. `counter.rs` and `rate_limit.rs` connect them to a transaction, through `stored.rs`.

mod account;
mod allocation;
mod book;
mod context;
pub(crate) mod counter;
pub(crate) mod rate_limit;
mod shortage;
mod stored;
pub(crate) mod summary;
#[cfg(test)]
mod tests;

pub use context::{Holder, QuotaContext};
pub use shortage::Shortage;

use crate::{Error, Txn};
use stored::Stored;

/// The most units that a command may name, and that a counter may get in its lifetime. JSON represents it exactly.
pub const UNITS_MAX: u64 = 1_000_000_000_000_000;

/// A quota's background work on this node: asks for the `refused` units, confirms a write-off, transfers units to
/// nodes that run short, and removes accounts that have outlived their counter. Writes nothing if nothing is due.
pub fn rebalance(txn: &mut Txn<'_>, key: &[u8], refused: Option<Shortage>) -> Result<(), Error> {
    if stored::has_home(txn.tables(), key) {
        return Ok(());
    }
    let stored = Stored::for_write(txn, key)?;
    let is_rate_limit = stored.is_rate_limit() || refused.is_some_and(|it| it.rule.is_some());
    match (stored.definitions.is_empty(), is_rate_limit) {
        (false, _) => counter::rebalance(txn, key, stored, refused),
        (true, true) => rate_limit::rebalance(txn, key, stored, refused),
        (true, false) if stored.accounts.is_empty() => Ok(()),
        (true, false) => txn.delete(key).map(drop),
    }
}

/// The error for a command that would duplicate a quota's shares.
pub(crate) fn not_copyable() -> Error {
    Error::caller(
        "the key holds a quota, which cannot be copied, renamed or dumped, because its shares would exist twice",
    )
}
