//! Chooses the timeline that has the wanted cluster, region, time and slots.

use std::collections::BTreeSet;

use lc_node::Shard;

use super::fullest::fullest;
use super::timeline_slots::{Fit, Slots};
use crate::Error;
use crate::archive::listing::{self, Restorable, Timeline};
use crate::archive::store::Store;
use crate::output::utc::utc;

/// What the operator asked for.
pub struct Wanted<'a> {
    /// The cluster's name or folder.
    pub cluster: Option<&'a str>,
    /// The region whose nodes' timelines may be used.
    pub region: &'a str,
    /// A part of the timeline's folder, such as `us-east.2`.
    pub timeline: Option<&'a str>,
    /// Whether a plan for all shards has named the timeline, whose log may then end before the time.
    pub is_planned: bool,
    /// The node's shard.
    pub shard: Shard,
    /// Writes from this time on are left out, Unix ms; `None` restores everything.
    pub before_ms: Option<u64>,
}

/// The timeline to restore.
pub struct Choice {
    /// The timeline.
    pub found: Restorable,
    /// When the last timeline of its cluster ends in this region, Unix ms.
    pub cluster_until_ms: u64,
    /// Whether other shards write to the same folder, as they do below format level 14.
    pub is_folder_shared: bool,
}

struct Candidate {
    found: Restorable,
    slots: Slots,
}

impl Wanted<'_> {
    fn is_in(&self, found: &Restorable) -> bool {
        self.before_ms.is_none_or(|ms| found.includes(ms))
            || self.is_planned && self.timeline == Some(found.timeline.key("").as_str())
    }

    /// A lost shard's archive may end before or after a move that the other shards know otherwise.
    fn is_successor_of(&self, last: &Shard) -> bool {
        self.before_ms.is_none() && !self.shard.slots.is_all() && self.shard.number == last.number
    }

    fn names(&self, timeline: &Timeline) -> bool {
        let folder = format!("/{}/", timeline.key(""));
        self.timeline.is_some_and(|name| folder.contains(&format!("/{}/", name.trim_matches('/'))))
    }
}

/// Refuses a choice that would leave the node with other slots than it claims.
pub async fn choose(store: &Store, timelines: &[Timeline], wanted: &Wanted<'_>) -> Result<Choice, Error> {
    let of_region = of_region(store.url(), timelines, wanted)?;
    let mut all = Vec::new();
    for mut found in listing::restorable(store, &of_region).await? {
        let replaced_ms = found.timeline.replaced_ms.take();
        let slots = if wanted.is_in(&found) {
            Slots::read(store, &found, wanted.before_ms).await?
        } else {
            Slots::listed(&found, wanted.before_ms)
        };
        // An unnamed shard may be another one than its supposed successor, and the operator may want the old writes.
        let is_exempt = matches!(slots, Slots::Sampled { .. }) || wanted.names(&found.timeline);
        found.timeline.replaced_ms = replaced_ms.filter(|_| !is_exempt);
        all.push(Candidate { found, slots });
    }
    let chosen = best(store.url(), &all, wanted)?;
    if wanted.before_ms.is_none() && chosen.found.timeline.replaced_ms.is_some() {
        refuse_replaced(store, timelines, &chosen.found.timeline).await?;
    }
    let is_allowed = |it: &&Candidate| {
        let fits = it.found.timeline.shard.is_some() || it.slots.fit(&wanted.shard) != Fit::No;
        fits && (wanted.timeline.is_none() || wanted.names(&it.found.timeline))
    };
    // Release 7458f05 puts all shards into one folder, and slots are sampled only if a timeline includes the time.
    let is_comparable = chosen.found.timeline.shard.is_some() || wanted.shard.slots.is_all();
    let others = all.iter().filter(is_allowed).filter(|it| is_comparable || wanted.is_in(&it.found));
    let others = Vec::from_iter(others.map(|it| &it.found));
    let found = fullest(store, &chosen.found, others, wanted.before_ms).await?.clone();
    let of_cluster = || all.iter().filter(|it| it.found.timeline.cluster == chosen.found.timeline.cluster);
    let is_other_half = |it: &Candidate| it.slots.is_unnamed_half() && it.slots.fit(&wanted.shard) == Fit::No;
    Ok(Choice {
        found,
        cluster_until_ms: of_cluster().map(|it| it.found.end_ms()).max().unwrap_or(0),
        is_folder_shared: chosen.slots.is_unnamed_half()
            && (wanted.timeline.is_some() || of_cluster().any(is_other_half)),
    })
}

/// Fails if any region can restore the shard that has replaced this timeline's.
async fn refuse_replaced(store: &Store, timelines: &[Timeline], old: &Timeline) -> Result<(), Error> {
    let successors = Vec::from_iter(timelines.iter().filter(|it| it.replaces_from(old).is_some()).cloned());
    let Some(new) = listing::restorable(store, &successors).await?.pop() else { return Ok(()) };
    Err(Error::Usage(format!(
        "nothing was restored, because the shard's later writes are in {}; restore that timeline, or give them up \
         with --source-timeline {}",
        new.timeline.key(""),
        old.key("")
    )))
}

/// The timelines of the wanted cluster and region. Another region's may contain tables that must not come here, so it
/// is never chosen automatically.
pub fn of_region(url: &str, timelines: &[Timeline], wanted: &Wanted<'_>) -> Result<Vec<Timeline>, Error> {
    let is_named = |timeline: &&Timeline| {
        wanted.cluster.is_none_or(|name| timeline.cluster == name || timeline.cluster.starts_with(&format!("{name}.")))
    };
    let of_cluster: Vec<&Timeline> = timelines.iter().filter(is_named).collect();
    if let Some(name) = wanted.cluster.filter(|_| of_cluster.is_empty()) {
        let known = listed(timelines.iter().map(|timeline| timeline.cluster.clone()));
        return Err(Error::Usage(format!("{url} has no cluster {name}; it has: {known}")));
    }
    let of_region: Vec<Timeline> =
        of_cluster.iter().filter(|it| it.region == wanted.region).map(|it| (*it).clone()).collect();
    let region = wanted.region;
    if of_region.is_empty() && !of_cluster.is_empty() {
        let known = listed(of_cluster.iter().map(|timeline| timeline.region.clone()));
        return Err(Error::Usage(format!(
            "{url} has no archive of {region}; pass --source-region with one of: {known}"
        )));
    }
    if let Some(name) = wanted.timeline.filter(|_| !of_region.iter().any(|it| wanted.names(it))) {
        let known = listed(of_region.iter().map(|timeline| timeline.key("")));
        return Err(Error::Usage(format!("{url} has no timeline {name} of {region}; it has: {known}")));
    }
    Ok(of_region)
}

/// Of the timelines with the node's slots, the one that includes the time and goes on for longest.
fn best<'a>(url: &str, all: &'a [Candidate], wanted: &Wanted<'_>) -> Result<&'a Candidate, Error> {
    let allowed = all.iter().filter(|it| wanted.timeline.is_none() || wanted.names(&it.found.timeline));
    // The operator's word overrides a sample, but not a record.
    let fit = |it: &Candidate| match it.slots {
        Slots::Sampled { .. } if wanted.timeline.is_some() => Fit::Yes,
        Slots::Recorded(ref last) if it.found.timeline.shard.is_some() && wanted.is_successor_of(last) => Fit::Yes,
        _ => it.slots.fit(&wanted.shard),
    };
    let (fitting, others): (Vec<&Candidate>, Vec<&Candidate>) = allowed.partition(|it| fit(it) != Fit::No);
    let at_time = |list: &[&'a Candidate]| -> Vec<&'a Candidate> {
        list.iter().copied().filter(|it| wanted.is_in(&it.found)).collect()
    };
    let (in_time, others) = (at_time(&fitting), at_time(&others));
    let Some(best) = in_time.iter().copied().max_by_key(|it| (it.found.timeline.shard, it.found.last.until_ms)) else {
        return Err(if others.is_empty() { outside(url, &fitting, wanted) } else { other_slots(url, &others, wanted) });
    };
    let Restorable { timeline, last, .. } = &best.found;
    if in_time.iter().any(|other| other.found.timeline.cluster != timeline.cluster) {
        let clusters = listed(in_time.iter().map(|it| it.found.timeline.cluster.clone()));
        return Err(Error::Usage(format!("{url} has several clusters; pass --source-cluster with one of: {clusters}")));
    }
    // Without a time, the operator expects the latest writes, and a split has moved those to other timelines.
    let is_later = |other: &&Candidate| {
        let Restorable { timeline: its, last: end, .. } = &other.found;
        let follows =
            its.cluster == timeline.cluster && its.began_ms > timeline.began_ms && end.until_ms > last.until_ms;
        wanted.before_ms.is_none()
            && follows
            && its.shard.zip(timeline.shard).is_none_or(|(its, own)| its.split > own.split)
            && other.slots.overlaps(&wanted.shard.slots)
    };
    let later: Vec<&Candidate> = others.into_iter().filter(is_later).collect();
    if !later.is_empty() {
        return Err(other_slots(url, &later, wanted));
    }
    let is_rival = |other: &&Candidate| other.slots.is_unnamed_half() && other.found.timeline.node != timeline.node;
    if fit(best) == Fit::Maybe && best.slots.is_unnamed_half() && in_time.iter().any(is_rival) {
        let names = listed(in_time.iter().map(|it| it.found.timeline.key("")));
        return Err(Error::Usage(format!(
            "{url} does not record its shards, and has too few keys to tell them apart; pass --source-timeline with \
             one of: {names}"
        )));
    }
    Ok(best)
}

fn outside(url: &str, fitting: &[&Candidate], wanted: &Wanted<'_>) -> Error {
    let range = |it: &&Candidate| format!("{} to {}", utc(it.found.start_ms()), utc(it.found.end_ms()));
    let (ranges, region) = (listed(fitting.iter().map(range)), wanted.region);
    Error::Usage(match wanted.before_ms.filter(|_| !fitting.is_empty()) {
        Some(ms) => format!("{} UTC is outside the archive of {region}, which covers {ranges}", utc(ms)),
        None => format!("{url} has no complete snapshot of {region} with {}", Slots::Recorded(wanted.shard.clone())),
    })
}

fn other_slots(url: &str, found: &[&Candidate], wanted: &Wanted<'_>) -> Error {
    let line = |it: &&Candidate| format!("\n  {}: {}", it.found.timeline.key(""), it.slots);
    let is_sampled = found.iter().any(|it| matches!(it.slots, Slots::Sampled { .. }));
    let of_sample = if is_sampled { "; to override a sample of keys, pass --source-timeline" } else { "" };
    Error::Usage(format!(
        "nothing was restored, because this node is configured for {}, and {url} has other slots at that time:{}\n\
         restore each shard to its own nodes, whose section [shard] has its number and slots, or pass a --to-time at \
         which the shards were different{of_sample}",
        Slots::Recorded(wanted.shard.clone()),
        found.iter().map(line).collect::<String>()
    ))
}

fn listed(names: impl Iterator<Item = String>) -> String {
    names.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use lc_node::Shard;

    use super::{Candidate, Slots, Wanted, best};
    use crate::archive::listing::{Restorable, Segment, Snapshot, Timeline};

    fn whole() -> Wanted<'static> {
        Wanted {
            cluster: None,
            region: "oslo",
            timeline: None,
            is_planned: false,
            shard: Shard::whole(),
            before_ms: None,
        }
    }

    fn found(cluster: &str, node: u16, from_ms: u64, until_ms: u64) -> Candidate {
        let (cluster, region) = (cluster.to_owned(), "oslo".to_owned());
        let found = Restorable {
            timeline: Timeline { cluster, shard: None, region, node, began_ms: from_ms, replaced_ms: None },
            snapshots: vec![Snapshot { from_ms, first_segment: 1 }],
            last: Segment { number: 9, until_ms },
            slots: Vec::new(),
        };
        Candidate { found, slots: Slots::Recorded(Shard::whole()) }
    }

    fn chosen(all: &[Candidate], wanted: &Wanted<'_>) -> Result<(u16, u64), String> {
        let chosen = best("url", all, wanted).map(|it| &it.found.timeline);
        chosen.map(|timeline| (timeline.node, timeline.began_ms)).map_err(|error| error.to_string())
    }

    fn at(all: &[Candidate], before_ms: Option<u64>) -> Result<(u16, u64), String> {
        chosen(all, &Wanted { before_ms, ..whole() })
    }

    fn halves() -> [Shard; 2] {
        [(0, "0-8191"), (1, "8192-16383")].map(|(number, slots)| Shard { number, slots: slots.parse().expect("valid") })
    }

    #[test]
    fn a_neighbour_covers_a_gap_and_a_time_in_no_timeline_is_refused() {
        let all = [found("a.1", 1, 10, 20), found("a.1", 1, 40, 90), found("a.1", 2, 15, 30)];
        let times = [Some(10), Some(18), Some(30), Some(90), None];
        assert_eq!(times.map(|time| at(&all, time)), [(1, 10), (2, 15), (2, 15), (1, 40), (1, 40)].map(Ok));
        for outside in [9, 35, 91] {
            assert!(at(&all, Some(outside)).is_err_and(|why| why.contains("is outside the archive of oslo")));
        }
    }

    #[test]
    fn the_time_or_the_operator_must_tell_a_restored_cluster_from_its_source() {
        let all = [found("a.1", 1, 10, 20), found("a.2", 1, 50, 60)];
        assert_eq!(at(&all, Some(15)), Ok((1, 10)));
        assert!(at(&all, None).is_err_and(|why| why.ends_with("--source-cluster with one of: a.1, a.2")));
    }

    #[test]
    fn a_node_gets_a_timeline_with_its_own_slots_or_none() {
        let half = |node: u16, shard| Candidate { slots: Slots::Recorded(shard), ..found("a.1", node, 30, 90) };
        let all = [found("a.1", 1, 10, 20), half(1, halves()[0].clone()), half(2, halves()[1].clone())];
        assert_eq!(halves().map(|shard| chosen(&all, &Wanted { shard, ..whole() })), [Ok((1, 30)), Ok((2, 30))]);
        assert_eq!(at(&all, Some(15)), Ok((1, 10)));
        for time in [Some(50), None] {
            assert!(at(&all, time).is_err_and(|why| why.contains(r#"number = 1, slots = "8192-16383""#)));
        }
        let too_early = Wanted { shard: halves()[0].clone(), before_ms: Some(15), ..whole() };
        assert!(chosen(&all, &too_early).is_err_and(|why| why.contains("all slots")));
    }

    #[test]
    fn the_operator_must_name_a_half_that_its_keys_do_not_identify() {
        let slots = Slots::Sampled { is_split: true, sample: [].into() };
        let all = [1, 2].map(|node| Candidate { slots: slots.clone(), ..found("a.1", node, 30, 90) });
        let wanted = Wanted { shard: halves()[0].clone(), ..whole() };
        assert!(chosen(&all, &wanted).is_err_and(|why| why.contains("pass --source-timeline")));
        assert_eq!(chosen(&all, &Wanted { timeline: Some("oslo.1"), ..wanted }), Ok((1, 30)));
    }
}
