//! Invariants that must hold when a world has settled, one file for each.

mod acknowledged;
mod acks;
mod answers;
mod causal_order;
mod collapsed;
mod convergence;
pub(crate) mod isolation;
mod ledger;
mod machine_loss;
mod quorum;
mod readings;
mod reference;
mod renewals;
pub mod serializability;
mod sessions;
mod staleness;
mod stamps;
mod unaltered;

use crate::history::History;
use crate::region::Region;
use crate::report::Violation;

pub(crate) use reference::{claims, unpredictable_keys};
pub(crate) use unaltered::check_one as altered_entry;

pub(crate) fn check_all(regions: &[Region], history: &History) -> Vec<Violation> {
    let checkers = [
        convergence::check,
        acknowledged::check,
        causal_order::check,
        stamps::check,
        reference::check,
        sessions::check,
        staleness::check,
        quorum::check,
        acks::check,
        machine_loss::check,
        ledger::check,
        readings::check,
        collapsed::check,
        answers::check,
        unaltered::check,
        renewals::check,
    ];
    checkers.into_iter().flat_map(|check| check(regions, history)).collect()
}
