//! The splits of a shard, as the data path sees them.

use std::collections::BTreeMap;

use lc_core::{ReplicaId, VersionVector};
use serde::{Deserialize, Serialize};

use crate::SlotSet;

/// The running split of a node's shard, and its last one.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Splits {
    /// While this is set, the node executes no writes.
    pub pause: Option<SplitPause>,
    /// The catalogue version at which the last completed split began; 0: the shard was never split.
    pub last_version: u64,
    /// Each replica that a split has put into another shard, and the replica that has inherited its shares of quotas.
    pub heirs: Vec<(ReplicaId, ReplicaId)>,
    /// The last splits and moves of this shard's slots, oldest first.
    pub slot_changes: Vec<SlotChange>,
}

impl Splits {
    /// Why the shard `own` lacks a slot; `None` if it has no record of that.
    pub fn departure(&self, own: u16, slot: u16) -> Option<Departure> {
        let was_split_off = self.slot_changes.first().is_some_and(|first| first.is_split && first.to == own);
        match self.slot_changes.iter().rfind(|change| change.slots.contains(slot)) {
            Some(change) if change.is_split => Some(Departure::Split),
            Some(_) => Some(Departure::Move),
            None => was_split_off.then_some(Departure::Split),
        }
    }
}

/// How a shard has lost a slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Departure {
    /// In a split. The other half has a copy of every key that has no slot.
    Split,
    /// In a move, which takes only the slot's records along.
    Move,
}

/// Slots that have entered or left a shard. Change feeds follow their keys by these records.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SlotChange {
    /// The version of this shard's catalogue that recorded it.
    pub version: u64,
    /// The slots.
    pub slots: SlotSet,
    /// The shard that got them, which is this one if they have entered.
    pub to: u16,
    /// Whether a split has created that shard.
    pub is_split: bool,
    /// A version vector of this shard that all its nodes had. It covers all clients' writes to slots that have left,
    /// and none that were made after slots had entered.
    pub cut: BTreeMap<u16, u64>,
}

impl SlotChange {
    /// A shard remembers this many.
    pub const KEPT_MAX: usize = 256;
}

/// A split whose outcome is not in force on this node yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SplitPause {
    /// The catalogue version at which the split began.
    pub version: u64,
    /// All entries from before the split; `None` until every node has stopped.
    pub cut: Option<VersionVector>,
}

#[cfg(test)]
mod tests {
    use super::{Departure, SlotChange, Splits};

    #[test]
    fn the_last_change_of_a_slot_says_how_it_has_left() {
        let change = |(slots, to, is_split): (&str, u16, bool)| {
            let slots = slots.parse().expect("slots");
            SlotChange { version: 1, slots, to, is_split, cut: [].into() }
        };
        let of =
            |changes: &[_]| Splits { slot_changes: changes.iter().copied().map(change).collect(), ..Splits::default() };
        let old = of(&[("0-19", 2, false), ("10-19", 0, false), ("10-99", 1, true)]);
        assert_eq!(
            [0, 10, 100].map(|slot| old.departure(0, slot)),
            [Some(Departure::Move), Some(Departure::Split), None]
        );
        let new = of(&[("10-99", 1, true), ("90-99", 2, false)]);
        assert_eq!([0, 90].map(|slot| new.departure(1, slot)), [Some(Departure::Split), Some(Departure::Move)]);
    }
}
