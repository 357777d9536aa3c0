//! Chooses the slots that move. Pure logic.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use lc_core::Slot;
use lc_policy::SlotSet;

/// The slots of each shard.
pub(super) type Layout = BTreeMap<u16, SlotSet>;
/// Source, target and slots.
pub(super) type Transfer = (u16, u16, SlotSet);

/// The bytes of each slot.
pub(super) type Weights = Vec<u64>;

/// Gives all shards the same number of slots if that also balances their bytes, as it does for keys without hash tags.
/// Otherwise it balances the bytes: a SQL database or a large tag is in one slot.
pub(super) fn rebalance(layout: &Layout, weights: &[u64]) -> Vec<Transfer> {
    let weight = |slot: u16| weights.get(usize::from(slot)).copied().unwrap_or(0);
    let bytes_of = |slots: &SlotSet| slots.iter().map(weight).sum::<u64>();
    let mean = layout.values().map(bytes_of).sum::<u64>() / layout.len().max(1) as u64;
    let (tolerance, by_count) = (mean / 10 + NEGLIGIBLE_BYTES, equalize(layout));
    let heaviest = |layout: &Layout| layout.values().map(bytes_of).max().unwrap_or(0);
    if heaviest(&after(layout.clone(), &by_count)) <= mean + tolerance {
        return by_count;
    }
    let (mut even, mut givers) = (layout.clone(), Vec::from_iter(layout.keys().copied()));
    for _ in 0..4 * layout.len() {
        let Some((from, most)) = givers.iter().map(|it| (*it, bytes_of(&even[it]))).max_by_key(|it| it.1) else {
            break;
        };
        let Some((to, least)) = even.iter().map(|(it, slots)| (*it, bytes_of(slots))).min_by_key(|it| it.1) else {
            break;
        };
        let bytes = most.saturating_sub(mean).min(mean.saturating_sub(least));
        let slots = slots_of_size(&even[&from], &weight, bytes, mean / 100);
        let is_better = bytes_of(&slots) > tolerance / 2 && bytes_of(&slots) + tolerance / 2 < most - least;
        match most > mean + tolerance && is_better && slots != even[&from] {
            true => even = after(even, &[(from, to, slots)]),
            false => givers.retain(|giver| *giver != from),
        }
    }
    // A second rebalance would do this.
    let also_by_count = after(even.clone(), &equalize(&even));
    let even = if heaviest(&also_by_count) <= mean + tolerance { also_by_count } else { even };
    let pairs = layout.iter().flat_map(|old| even.iter().filter(move |new| new.0 != old.0).map(move |new| (old, new)));
    let transfers = pairs.map(|((from, old), (to, new))| (*from, *to, old.intersection(new)));
    transfers.filter(|(.., slots)| !slots.is_empty()).collect()
}

/// Slots of about `bytes`: the largest that fit of those above `large`, and then neighbouring ones.
fn slots_of_size(owned: &SlotSet, weight: &dyn Fn(u16) -> u64, bytes: u64, large: u64) -> SlotSet {
    let (mut big, small): (Vec<u16>, Vec<u16>) = owned.iter().partition(|slot| weight(*slot) > large);
    big.sort_by_key(|slot| Reverse(weight(*slot)));
    let small = if small.iter().map(|slot| weight(*slot)).sum::<u64>() > large { small } else { Vec::new() };
    let mut sum = 0;
    let mut fits = |slot: &u16| {
        let is_closer = sum + weight(*slot) / 2 < bytes;
        sum += if is_closer { weight(*slot) } else { 0 };
        is_closer
    };
    big.retain(&mut fits);
    big.extend(small.into_iter().take_while(fits));
    big.into_iter().collect()
}

fn after(mut layout: Layout, transfers: &[Transfer]) -> Layout {
    for (from, to, slots) in transfers {
        debug_assert!(layout[from].includes(slots));
        layout.extend([(*from, layout[from].without(slots)), (*to, layout[to].union(slots))]);
    }
    layout
}

/// The fewest slots after whose move the shards differ by at most one slot.
fn equalize(layout: &Layout) -> Vec<Transfer> {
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

/// Shards that differ by less are not worth a move.
const NEGLIGIBLE_BYTES: u64 = 1 << 20;
const PART_BYTES: u64 = 1 << 30;

#[cfg(test)]
mod tests {
    use lc_policy::SlotSet;

    use super::{Layout, after, empty, equalize, next_part, rebalance};

    fn layout(sizes: &[u16]) -> Layout {
        let mut all = 0..;
        (0..)
            .zip(sizes.iter().map(|size| all.by_ref().take((*size).into()).collect::<Vec<u16>>().into_iter().collect()))
            .collect()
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
    fn a_rebalance_weighs_bytes_and_then_leaves_the_layout_alone() {
        const MIB: u64 = 1 << 20;
        for (per_slot, large, expected_mib) in [
            (0, &[(1, 100), (2, 100), (3, 100), (4, 100)][..], [200, 200]),
            (MIB / 64, &[(1, 128)], [192, 192]),
            (0, &[(1, 500), (9000, 10)], [500, 10]),
            (0, &[(1, 500), (2, 100)], [500, 100]),
            (MIB, &[], [8192, 8192]),
        ] {
            let (before, mut weights) = (layout(&[8192, 8192]), vec![per_slot; 16_384]);
            large.iter().for_each(|(slot, mib)| weights[*slot] += mib * MIB);
            let even = after(before.clone(), &rebalance(&before, &weights));
            let mib =
                |slots: &SlotSet| (slots.iter().map(|slot| weights[usize::from(slot)]).sum::<u64>() + MIB / 2) / MIB;
            let mut found = Vec::from_iter(even.values().map(mib));
            found.sort_by_key(|mib| std::cmp::Reverse(*mib));
            assert_eq!(found, expected_mib, "{large:?}");
            assert_eq!(rebalance(&even, &weights), [], "{large:?}");
        }
        let uneven = layout(&[4096, 8192, 4096]);
        assert_eq!(rebalance(&uneven, &[1000; 16_384]), equalize(&uneven));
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
