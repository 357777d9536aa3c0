//! `expired` events for keys whose removal is overdue.
//!
//! A key is removed only once no region can have extended it, so a region that is down holds up every removal. Readers
//! see the key as gone all the same, and subscribers are told after [`GRACE_MS`].

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_crdt::{Entry, Head, Op, Rows, expiry_of, expiry_span, head_row};

use crate::member::Member;
use crate::unsynced::key_hash;

#[derive(Default)]
pub(super) struct Overdue {
    /// The first row of the expiry index that was not examined yet.
    next_row: Vec<u8>,
    /// The hashes of the keys that were announced and have not changed since.
    announced: BTreeSet<u64>,
}

impl Overdue {
    /// The hashes of the entry's keys that were announced, so that their removal is not announced again.
    pub(super) fn take_announced(&mut self, entry: &Entry) -> BTreeSet<u64> {
        if self.announced.is_empty() {
            return BTreeSet::new();
        }
        let hashes = entry.ops.iter().filter_map(Op::key).map(|key| key_hash(key));
        hashes.filter(|hash| self.announced.remove(hash)).collect()
    }
}

impl Member {
    /// Announces the next keys that expired more than [`GRACE_MS`] ago.
    pub(in crate::member) fn announce_overdue(&mut self, now_ms: u64) {
        let notifier = &mut self.exchange.notifier;
        if !notifier.notices.tell_expired() || self.records.ended.keys == 0 {
            notifier.overdue = Overdue::default();
            return;
        }
        let (first, to) = expiry_span(now_ms.saturating_sub(GRACE_MS));
        let from = notifier.overdue.next_row.clone().max(first);
        // Further keys are announced when they are removed.
        if from >= to || notifier.overdue.announced.len() >= ANNOUNCED_MAX {
            return;
        }
        let (mut keys, mut next_row, mut left) = (Vec::new(), to.clone(), EXAMINED_AT_ONCE);
        let mut examine = |row: &[u8], _: &Bytes| {
            let (end_ms, key) = expiry_of(row);
            if left == 0 {
                next_row = row.to_vec();
                return false;
            }
            let stored = self.records.get(&head_row(key)).ok().flatten();
            left = left.saturating_sub(1 + stored.as_deref().map_or(0, lc_crdt::size_cost) as usize);
            let head = stored.and_then(|row| Head::decode(row).ok());
            let has_expired = |head: Head| head.exists() && head.expires_ms() == Some(end_ms) && !head.is_hidden();
            keys.extend(head.is_some_and(has_expired).then(|| Bytes::copy_from_slice(key)));
            true
        };
        let (scanned, fetches) = lc_store::without_waiting(|| self.records.scan(&from, &to, &mut examine));
        if scanned.is_err() || !fetches.is_empty() {
            return;
        }
        let notifier = &mut self.exchange.notifier;
        notifier.overdue.next_row = next_row;
        keys.retain(|key| notifier.overdue.announced.insert(key_hash(key)));
        // One key that waits for a commit must not hold up those of other tables.
        for key in keys {
            let messages = self.exchange.notifier.notices.of_expired(&key);
            self.notify_after(self.dependency_on(&[&key]), messages);
        }
    }
}

/// Longer than a removal takes while all regions are up. A renewal that was made in time has arrived by then.
const GRACE_MS: u64 = 3000;
const EXAMINED_AT_ONCE: usize = 1024;
/// About 20 MB.
const ANNOUNCED_MAX: usize = 1 << 20;
