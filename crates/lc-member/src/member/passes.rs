//! The background passes. Each owns its state, and takes one short step per tick.

use super::Member;
use super::eviction::Eviction;
use super::expiry::Expiring;
use super::quotas::Quotas;
use super::slot_moves::Mover;
use super::storage::retention::Retention;
use super::storage::scrub::Scrub;

#[derive(Default)]
pub(crate) struct Passes {
    pub(super) retention: Retention,
    pub(super) expiry: Expiring,
    pub(super) quotas: Quotas,
    pub(super) eviction: Eviction,
    pub(super) scrub: Scrub,
    pub(super) mover: Mover,
}

impl Passes {
    /// Whether a pass needs the next tick soon. A new pass does not compile until it is listed here.
    pub(super) fn has_work(&self) -> bool {
        // Retention completes its check in one step.
        let Passes { retention: _, expiry, quotas, eviction, mover, scrub } = self;
        expiry.has_work() || quotas.has_work() || eviction.has_work() || mover.has_work() || scrub.has_work()
    }
}

impl Member {
    /// Whether this node may write a key of its own accord now, without waiting for a long write.
    pub fn may_write_in_background(&self, key: &[u8]) -> bool {
        self.executes_writes(key) && !self.slices.is_write_locked(key)
    }
}
