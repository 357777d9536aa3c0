//! The periods in which a region's timelines cover every slot, and the shards that they show at a time.

use std::collections::{BTreeMap, BTreeSet};

use lc_node::{Shard, SlotSet};
use serde::Serialize;

use crate::archive::listing::Restorable;
use crate::output::utc::utc;

/// Times to which all shards of a cluster can be restored from the timelines of one region.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Period {
    /// The cluster's folder.
    pub cluster: String,
    /// The region.
    pub region: String,
    /// The first time, Unix ms.
    pub start_ms: u64,
    /// The last time, Unix ms.
    pub end_ms: u64,
}

/// Shard 0 and the shards that have slots, each with its timeline.
pub type Layout<'a> = Vec<(Shard, &'a Restorable)>;

/// The shards at a time, from timelines of one cluster and region. `None` unless they have every slot once, which
/// includes that both sides of a move agree on it.
pub fn layout_at<'a>(timelines: impl IntoIterator<Item = &'a Restorable>, ms: u64) -> Option<Layout<'a>> {
    let mut present: Vec<&Restorable> = timelines.into_iter().collect();
    // A node that is cut off continues to archive, with the slots from before the moves that it has missed.
    let moved_ms = |it: &Restorable| it.slots.iter().map(|(from_ms, _)| *from_ms).rfind(|from_ms| *from_ms <= ms);
    present.sort_by_key(|it| moved_ms(it));
    let last_moves: BTreeMap<_, _> = present.iter().map(|it| (it.timeline.shard, moved_ms(it))).collect();
    present.retain(|it| it.includes(ms) && moved_ms(it) == last_moves[&it.timeline.shard]);
    // The last one of each shard wins.
    present.sort_by_key(|it| (it.timeline.shard, it.slots.last().map(|(from_ms, _)| *from_ms), it.last.until_ms));
    let shards = present.into_iter().filter_map(|it| it.shard_at(Some(ms)).map(|shard| (shard.number, (shard, it))));
    let mut shards: BTreeMap<_, _> = shards.collect();
    shards.retain(|number, (shard, _)| *number == 0 || !shard.slots.is_empty());
    let mut slots = shards.values().map(|(shard, _)| &shard.slots);
    let all = slots.try_fold(SlotSet::default(), |all, slots| (!all.overlaps(slots)).then(|| all.union(slots)))?;
    (all.is_all() && shards.contains_key(&0)).then(|| shards.into_values().collect())
}

/// The periods by cluster, region and time. A timeline outside a shard's folder must have all slots.
pub fn covered_periods(timelines: &[Restorable]) -> Vec<Period> {
    let mut places = BTreeMap::<_, Vec<&Restorable>>::new();
    timelines.iter().for_each(|it| places.entry((&it.timeline.cluster, &it.timeline.region)).or_default().push(it));
    let mut periods: Vec<Period> = Vec::new();
    for ((cluster, region), timelines) in places {
        let changes = timelines
            .iter()
            .flat_map(|it| it.slots.iter().map(|it| it.0).chain([it.start_ms(), it.end_ms().saturating_add(1)]));
        let (changes, first) = (Vec::from_iter(changes.collect::<BTreeSet<u64>>()), periods.len());
        let is_whole = |ms| timelines.iter().any(|it| it.timeline.shard.is_none() && it.includes(ms));
        for pair in
            changes.windows(2).filter(|it| is_whole(it[0]) || layout_at(timelines.iter().copied(), it[0]).is_some())
        {
            let (start_ms, end_ms) = (pair[0], pair[1] - 1);
            match periods[first..].last_mut() {
                Some(last) if last.end_ms + 1 == start_ms => last.end_ms = end_ms,
                _ => periods.push(Period { cluster: cluster.clone(), region: region.clone(), start_ms, end_ms }),
            }
        }
    }
    periods
}

/// One line for each period.
pub fn text(periods: &[Period]) -> String {
    let line = |Period { cluster, region, start_ms, end_ms }: &Period| {
        format!("all shards of {cluster} can be restored in {region} from {} until {}\n", utc(*start_ms), utc(*end_ms))
    };
    match periods {
        [] => "at no time does this archive have all slots; the other shards may use other archives\n".to_owned(),
        _ => periods.iter().map(line).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::covered_periods;
    use crate::archive::listing::{Restorable, Segment, ShardFolder, Snapshot, Timeline};

    fn found(number: Option<u16>, (from_ms, until_ms): (u64, u64), slots: &[(u64, &str)]) -> Restorable {
        let shard = number.map(|number| ShardFolder { number, generation: 1, split: 1 });
        let (cluster, region) = ("a.1".to_owned(), "oslo".to_owned());
        Restorable {
            timeline: Timeline { cluster, shard, region, node: 1, began_ms: from_ms, replaced_ms: None },
            snapshots: vec![Snapshot { from_ms, first_segment: 1 }],
            last: Segment { number: 9, until_ms },
            slots: slots.iter().map(|(ms, slots)| (*ms, slots.parse().unwrap_or_default())).collect(),
        }
    }

    #[test]
    fn a_node_that_has_missed_a_split_or_a_move_extends_no_period() {
        let lower = found(Some(0), (30, 60), &[(0, "0-16383"), (50, "0-8191")]);
        let upper = found(Some(1), (30, 60), &[(0, ""), (50, "8192-16383")]);
        let mut whole = found(None, (10, 90), &[]);
        assert_eq!(upper.timeline.replaces_from(&whole.timeline), None);
        whole.timeline.replaced_ms = lower.timeline.replaces_from(&whole.timeline);
        let all = covered_periods(&[whole, lower, upper, found(Some(0), (30, 90), &[(0, "0-16383")])]);
        assert_eq!(Vec::from_iter(all.iter().map(|it| (it.start_ms, it.end_ms))), [(10, 60)]);
    }

    #[test]
    fn a_split_leaves_a_gap_and_a_move_only_while_its_sides_disagree() {
        let periods = |upper: &[(u64, &str)]| {
            let lower = found(Some(0), (32, 90), &[(0, "0-8191"), (50, "0-16383")]);
            let all = covered_periods(&[found(None, (10, 30), &[]), lower, found(Some(1), (35, 60), upper)]);
            Vec::from_iter(all.iter().map(|it| (it.start_ms, it.end_ms)))
        };
        assert_eq!(periods(&[(0, "8192-16383"), (50, "")]), [(10, 30), (35, 90)]);
        assert_eq!(periods(&[(0, "8192-16383")]), [(10, 30), (35, 49), (61, 90)]);
    }
}
