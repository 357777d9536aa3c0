//! The checks that every write and strong read passes: is a key locked, and does the running transaction hold its lock?

use std::collections::BTreeSet;

use lc_core::Level;
use lc_db::{Error, ForwardedWrite, KeyList, LockMode, View, anchors, supports_locks};
use lc_policy::KeyClass;

use crate::member::Member;
use crate::member::forwarding::Forwarding;

impl Forwarding {
    /// Whether the transaction being executed may use a key in this mode, whichever node is the key's primary.
    pub(in crate::member::forwarding) fn is_locked_for_commit(&self, key: &[u8], mode: LockMode) -> bool {
        let commit = self.transactions.coordinator.committing();
        // A stored reply is beside one of the transaction's keys.
        commit.is_some_and(|locked| {
            locked.get(key).is_some_and(|held| *held >= mode) || !KeyClass::of(key).is_client_data()
        })
    }

    /// Whether the write being executed is a transaction over several primaries.
    pub(crate) fn is_committing(&self) -> bool {
        self.transactions.coordinator.committing().is_some()
    }
}

impl Member {
    /// A view for reading locks.
    pub(super) fn lock_view(&self) -> View<'_> {
        View::new(&self.records, 0, 0).under(&self.tables).in_attempt(self.exchange.forwarding.executing_attempt())
    }

    /// Fails if a transaction, other than the one being executed, has locked one of these keys against this use.
    pub(crate) fn check_unlocked(&self, keys: &[&[u8]], mode: LockMode) -> Result<(), Error> {
        self.lock_view().check_unlocked(keys, mode)
    }

    /// The samples of a list, and its keys that a transaction has locked. A request that waits is checked at every
    /// tick, so the few locks are listed instead of looked up for each of its keys.
    pub(crate) fn keys_to_check<'k>(&self, keys: &'k KeyList) -> Vec<&'k [u8]> {
        let samples = keys.samples(&self.tables);
        if !self.records.may_have_locks || !keys.is_sampled() {
            return samples;
        }
        let locks = samples.iter().map(|key| self.lock_view().locks_of(self.tables.of_key(key)));
        let Ok(locks) = locks.collect::<Result<Vec<_>, _>>() else { return keys.slices().collect() };
        let locked: BTreeSet<&[u8]> = locks.iter().flatten().map(|(key, _)| key.as_ref()).collect();
        samples.into_iter().chain(keys.slices().filter(|key| locked.contains(key))).collect()
    }

    /// Whether a write of this node's own client goes through the lock queue, although this node is its primary.
    pub(in crate::member::forwarding) fn needs_lock_queue(&self, write: &ForwardedWrite, is_in_doubt: bool) -> bool {
        // A connection gets only one try at a write that a failed primary may have executed, and a transaction could lock
        // one of its keys just before.
        let may_be_locked = |key: &&[u8]| supports_locks(&self.tables, self.tables.of_key(key));
        write.across.is_some() || is_in_doubt && self.tables.level() >= Level::CONSENSUS && write.sample_keys(&self.tables).iter().any(may_be_locked)
            // A script or `SORT` may have met a lock on a key that it has not declared. Its connection would retry without
            // a pause, also for a lock that another primary has granted.
            || self.records.may_have_locks && self.tables.level() >= Level::CONSENSUS
            // The write may have met a key of an uncommitted transaction.
            || self.commits.has_unguarded_writes()
            || self.must_queue(write)
    }

    /// The anchor, if a write needs a coordinator: a key of the narrowest table, and of the nearest primary.
    pub(in crate::member::forwarding) fn choose_anchor(&self, write: &ForwardedWrite) -> Option<bytes::Bytes> {
        if write.spans_shards() {
            return super::across::choose_anchor(self, write);
        }
        if !write.needs_coordinator(&self.tables) || write.is_blocking() {
            return None;
        }
        let keys = write.keys();
        let best = anchors(&self.tables, &keys).min_by_key(|anchor| {
            let is_remote = (anchor.node != self.settings.node, anchor.region != self.settings.region);
            (anchor.regions, is_remote, self.replicator.rtt(anchor.node).unwrap_or_default())
        });
        best.map(|anchor| bytes::Bytes::copy_from_slice(anchor.key))
    }
}
