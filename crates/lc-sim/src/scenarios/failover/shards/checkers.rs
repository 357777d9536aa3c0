//! One owner for each slot at all times, and the state of the cluster after its faults have ended.

use std::collections::BTreeSet;
use std::time::Duration;

use lc_crdt::{RowKind, head_of};
use lc_policy::{KeyClass, SlotSet, slot_of};

use super::Cluster;
use crate::scenarios::failover::FailoverScenario;
use crate::scenarios::failover::control::FAR;

impl Cluster {
    /// No nodes of two shards may serve the same slot, however outdated their catalogues are.
    pub(super) fn check_owners(&mut self) {
        let mut taken = SlotSet::default();
        for shard in &mut self.shards {
            let served = shard.places.iter().map(|place| &place.machine.tables).filter_map(|tables| {
                let uncertain = tables.slot_moves().uncertain().cloned().unwrap_or_default();
                Some(tables.shard()?.slots.without(&uncertain))
            });
            let served = served.fold(SlotSet::default(), |all, slots| all.union(&slots));
            if served.overlaps(&taken) {
                shard.sim.violation("owners", format!("two shards serve slots {}", served.intersection(&taken)));
            }
            taken = taken.union(&served);
        }
    }

    /// Moves end, every key can be written, the bank has its total, and neither protocol leaves anything behind.
    pub(super) fn check_recovery(&mut self) {
        if !self.settle() {
            return;
        }
        let owned = self.shards.iter().filter_map(|shard| shard.control.last().shard());
        let unowned = owned.fold(SlotSet::all(), |left, shard| left.without(&shard.slots));
        if !unowned.is_empty() {
            return self.shards[0].sim.violation("owners", format!("no shard owns slots {unowned}"));
        }
        let (first, keys) = self.in_shard(0, FailoverScenario::used_lists);
        for key in keys {
            self.in_shard(self.owner_of(&key).unwrap_or(0), |shard| shard.send_last_append(key));
        }
        let audits = |cluster: &Cluster| cluster.shards.iter().map(|shard| shard.report.audits).sum::<u64>();
        let before = audits(self);
        self.in_each(|shard| shard.send_audit(shard.holders_of(FAR)[0], false));
        if !self.settle() {
            return;
        }
        if audits(self) == before {
            self.shards[0].sim.violation("bank", "a healthy cluster cannot read the accounts".to_owned());
        }
        self.in_shard(0, |shard| shard.check_appended(first));
        self.in_each(|shard| {
            shard.check_lock_rows();
            shard.check_equal();
            shard.check_active_writes();
        });
    }

    /// Returns whether all shards come to rest in time, without a move, a lock, a decision record or a foreign key.
    fn settle(&mut self) -> bool {
        let (end, mut last) = (self.now + SETTLE_MAX, None);
        while self.now < end {
            (0..QUIET_STEPS).for_each(|_| self.step());
            let vectors = self.shards.iter().map(|shard| shard.settled().filter(|_| leftovers(shard).is_empty()));
            let vectors: Option<Vec<_>> = vectors.collect();
            if vectors.is_some() && vectors == last {
                return true;
            }
            last = vectors;
        }
        self.in_each(|shard| match leftovers(shard) {
            left if left.is_empty() => shard.sim.violation("progress", shard.standings()),
            left => shard.sim.violation("leftovers", format!("{left:?}")),
        });
        false
    }
}

fn leftovers(shard: &FailoverScenario) -> BTreeSet<String> {
    let tables = shard.control.last();
    let mut left: BTreeSet<String> = tables.slot_moves().running.iter().map(|it| format!("{it:?}")).collect();
    let is_left = |key: &[u8]| match KeyClass::of(key) {
        KeyClass::Record | KeyClass::ForwardedReply => tables.shard().is_some_and(|shard| !shard.owns(key)),
        class => class == KeyClass::Locks || slot_of(key).is_some(),
    };
    for member in shard.places.iter().filter_map(|place| place.machine.member.as_ref()) {
        let read = member.each_row(&mut |row, _| {
            if RowKind::of(row) == RowKind::Head && is_left(head_of(row)) {
                left.insert(String::from_utf8_lossy(head_of(row)).into_owned());
            }
        });
        left.extend(read.err().map(|error| error.to_string()));
    }
    left
}

const SETTLE_MAX: Duration = Duration::from_secs(60);
/// Longer than a lease takes to be granted.
const QUIET_STEPS: usize = 40;
