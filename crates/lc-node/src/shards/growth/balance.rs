//! Chooses the slots that move. Pure logic.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use lc_core::Slot;
use lc_policy::SlotSet;

/// The slots of each shard.
pub(super) type Layout = BTreeMap<u16, SlotSet>;
/// Source, target and slots.
pub(super) type Transfer = (u16, u16, SlotSet);

/// The fewest slots after whose move the shards differ by at most one slot.
pub(super) fn equalize(layout: &Layout) -> Vec<Transfer> {
    let mut shards: Vec<_> = layout.iter().collect();
    shards.sort_by_key(|(_, slots)| Reverse(slots.count()));
    let (count, mut surplus, mut needs) = (shards.len() as u16, Layout::new(), BTreeMap::new());
    for (rank, (number, slots)) in (0..).zip(shards) {
        let share = Slot::COUNT / count + u16::from(rank < Slot::COUNT % count);
        surplus.insert(*number, slots.split(slots.count().min(share)).1);
        needs.insert(*number, share.saturating_sub(slots.count()));
    }
    pair(surplus, needs)
}

/// Gives all slots of one shard to the others, the smallest first.
pub(super) fn empty(layout: &Layout, leaving: u16) -> Vec<Transfer> {
    let (surplus, others): (Layout, Layout) = layout.clone().into_iter().partition(|(number, _)| *number == leaving);
    let mut sizes: Vec<(u16, u16)> = others.iter().map(|(number, slots)| (slots.count(), *number)).collect();
    for _ in surplus.values().flat_map(SlotSet::iter) {
        sizes.iter_mut().min().into_iter().for_each(|(size, _)| *size += 1);
    }
    pair(surplus, sizes.into_iter().map(|(size, number)| (number, size - others[&number].count())).collect())
}

fn pair(surplus: Layout, mut needs: BTreeMap<u16, u16>) -> Vec<Transfer> {
    let mut transfers = Vec::new();
    for (from, mut rest) in surplus {
        for (to, need) in &mut needs {
            let slots;
            (slots, rest) = rest.split(rest.count().min(*need));
            *need -= slots.count();
            transfers.extend((!slots.is_empty()).then_some((from, *to, slots)));
        }
    }
    transfers
}

/// The slots of the next move: about 1 GiB, if the `owned` slots of the source share its `bytes` evenly.
pub(super) fn next_part(left: &SlotSet, owned: u16, bytes: u64) -> SlotSet {
    let count = (u64::from(owned) * PART_BYTES / bytes.max(1)).max(1).min(left.count().into());
    left.split(count as u16).0
}

const PART_BYTES: u64 = 1 << 30;

#[cfg(test)]
mod tests {
    use lc_policy::SlotSet;

    use super::{Layout, Transfer, empty, equalize, next_part};

    fn layout(sizes: &[u16]) -> Layout {
        let mut all = 0..;
        (0..)
            .zip(sizes.iter().map(|size| all.by_ref().take((*size).into()).collect::<Vec<u16>>().into_iter().collect()))
            .collect()
    }

    fn after(mut layout: Layout, transfers: &[Transfer]) -> Layout {
        for (from, to, slots) in transfers {
            assert!(layout[from].includes(slots));
            layout.extend([(*from, layout[from].without(slots)), (*to, layout[to].union(slots))]);
        }
        layout
    }

    fn sizes(layout: &Layout) -> Vec<u16> {
        layout.values().map(SlotSet::count).collect()
    }

    #[test]
    fn a_rebalance_moves_only_the_surplus() {
        for (before, moved) in [(&[4096, 8192, 4096][..], 2730), (&[1, 0, 8000, 8383], 8191), (&[16_384], 0)] {
            let transfers = equalize(&layout(before));
            assert_eq!(transfers.iter().map(|(.., slots)| slots.count()).sum::<u16>(), moved);
            let even = after(layout(before), &transfers);
            assert!(sizes(&even).iter().all(|size| size - 16_384 / before.len() as u16 <= 1));
            assert_eq!(equalize(&even), []);
        }
    }

    #[test]
    fn the_slots_of_a_removed_shard_go_to_the_smallest_shards() {
        let before = layout(&[1000, 10_000, 3384, 2000]);
        assert_eq!(sizes(&after(before.clone(), &empty(&before, 2))), [3192, 10_000, 0, 3192]);
    }

    #[test]
    fn a_large_shard_moves_in_parts_of_at_least_one_slot() {
        let left = SlotSet::all().split(4096).0;
        assert_eq!([0, 64 << 30, u64::MAX].map(|bytes| next_part(&left, 8192, bytes).count()), [4096, 128, 1]);
    }
}
