//! The restore of a cluster with shards: the plan that its first node makes, and the part of each spare.
//! `docs/internals/shard-restores.md` gives the reasons.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use lc_backup::{TableList, Vector, declare, stored, vector_of};
use lc_catalogue::RestorePlan;
use lc_core::Dot;
use lc_env::{Clock, RealClock};
use lc_node::archive::Reached;
use lc_node::growth::standby::Divided;
use lc_node::{Draft, Shard};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::cluster_cut::{ClusterCut, complete_until, survey};
use super::from_archive::Selection;
use super::timeline_choice::{Wanted, choose, of_region};
use super::{awaited_regions, is_first_node, restore_archive, wishes};
use crate::Error;
use crate::archive::listing::{self, Restorable, Timeline};
use crate::archive::objects::SegmentHeader;
use crate::archive::periods::{Layout, covered_periods, layout_at, text};
use crate::archive::store::Store;
use crate::cli::RestoreOptions;
use crate::output::utc::utc;
use crate::server::config;

/// [`RestorePlan::details`] of a whole cluster.
#[derive(Serialize, Deserialize)]
struct Details {
    options: RestoreOptions,
    cut: ClusterCut,
    /// The regions that the first node's archive has. The others use their own.
    archived: BTreeSet<String>,
    /// Each shard's folder and timeline in the first region.
    timelines: BTreeMap<u16, (String, String)>,
}

/// A node's part in the restore of shards.
#[derive(Default)]
pub struct Part {
    /// The state that all shards are restored to.
    pub cut: Option<ClusterCut>,
    /// The plan that the node follows, or has made.
    pub plan: Option<RestorePlan>,
    /// The node's shard and timeline, if it has made the plan.
    pub first: Option<(Shard, String)>,
}

/// Restores a spare by a [`RestorePlan`], or leaves it empty if it may copy its records from other nodes.
/// If the future is dropped, the next call begins again.
pub async fn on_spare(config: &Path, order: &Value) -> Result<(), Error> {
    let invalid = |error| Error::Usage(format!("the plan of the restore is invalid: {error}"));
    let plan = RestorePlan::deserialize(order).map_err(invalid)?;
    let node = config::load(config)?.node;
    if Draft::is_finished(&node.data_dir) {
        return Ok(());
    }
    let number = node.shard.founds.as_ref().map_or(0, |shard| shard.number);
    let (mut options, mut cut) = (RestoreOptions::default(), None);
    if let Some(mut details) = Option::<Details>::deserialize(&plan.details).map_err(invalid)? {
        let (folder, timeline) = details.timelines.remove(&number).unzip();
        (options, cut) = (RestoreOptions { source_timeline: timeline, ..details.options }, Some(details.cut));
        if plan.regions.first() != Some(&node.region) {
            (options.source_timeline, options.source_region, options.in_place_of) = (folder, None, None);
            options.from.take_if(|_| !details.archived.contains(&node.region));
        }
    }
    (options.config, options.source_cluster) = (config.to_owned(), Some(plan.cluster.clone()));
    let is_source = plan.regions.iter().take(plan.sources).any(|region| *region == node.region);
    match restore_archive(&options, Some(Part { cut, plan: Some(plan), first: None })).await {
        Err(Error::Usage(why)) if !is_source => tracing::warn!(why, "this node copies its records from other regions"),
        report => report?.lines().for_each(|line| tracing::info!("{line}")),
    }
    Ok(())
}

/// Why a spare that inherits this `[archive]` could not restore the plan's shard. Blocks the thread.
pub fn missing_archive(config: &Path, archive: Option<&Value>, plan: &RestorePlan) -> Option<String> {
    let search = async { tokio::time::timeout(SEARCH_MAX, find_archive(config, archive, plan)).await };
    tokio::runtime::Handle::current().block_on(search).ok()?.err().map(|error| error.to_string())
}

/// The transactions that a restore of the plan's lost shard would divide. Blocks the thread.
pub fn divided_by(
    config: &Path,
    archive: Option<&Value>,
    plan: &RestorePlan,
    archived: Vector,
) -> Result<Divided, Error> {
    tokio::runtime::Handle::current().block_on(async {
        let (store, timelines, found) = find_archive(config, archive, plan).await?;
        let Some(lost) = found.first() else { return Ok(Divided::default()) };
        let (last, _): (SegmentHeader, _) = store.read(&lost.timeline.segment_key(lost.last)).await?;
        let mut vector = vector_of(&archived);
        vector.merge(&vector_of(&last.end.vector));
        let (archived, complete_ms) = (stored(&vector), complete_until(&store, lost, lost.last.until_ms).await?);
        let is_covered = wait_for_other_archives(&store, &timelines, &lost.timeline, complete_ms).await?;
        let divided = divided_transactions(&store, &timelines, &lost.timeline, (&archived, complete_ms)).await?;
        if divided.is_empty() && !is_covered {
            return Err(Error::Asked("the archive of another shard is behind".to_owned()));
        }
        let [from, to] =
            [divided.first(), divided.last()].map(|entry| entry.map(|(ms, ..)| utc(*ms)).unwrap_or_default());
        Ok(Divided { archived, count: divided.len(), period: (from, to) })
    })
}

/// A shard may have been lost a moment ago, so the others may not have uploaded their parts of its last transactions.
/// False if one that has archived since `from_ms` does not reach the present in time.
async fn wait_for_other_archives(
    store: &Store,
    timelines: &[Timeline],
    lost: &Timeline,
    from_ms: u64,
) -> Result<bool, Error> {
    let clock = RealClock::new();
    let now_ms = clock.wall_ms();
    let number = |timeline: &Timeline| timeline.shard.map(|folder| folder.number);
    let is_other =
        |it: &&Timeline| (&it.cluster, &it.region) == (&lost.cluster, &lost.region) && number(it) != number(lost);
    loop {
        let mut ends = BTreeMap::new();
        for timeline in timelines.iter().filter(is_other) {
            let end_ms = timeline.restorable(store).await?.map_or(0, |found| found.last.until_ms);
            ends.entry(number(timeline)).and_modify(|ms: &mut u64| *ms = end_ms.max(*ms)).or_insert(end_ms);
        }
        let is_covered = ends.iter().all(|(shard, ms)| shard.is_none() || !(from_ms..now_ms).contains(ms));
        if is_covered || clock.monotonic() >= UPLOAD_WAIT_MAX {
            return Ok(is_covered);
        }
        tokio::time::sleep(UPLOAD_WAIT_MAX / 25).await;
    }
}

/// The archive, its timelines, and that of each of the plan's shards.
async fn find_archive(
    file: &Path,
    inherited: Option<&Value>,
    plan: &RestorePlan,
) -> Result<(Store, Vec<Timeline>, Vec<Restorable>), Error> {
    let role = inherited.map(|archive| toml::to_string(&serde_json::json!({ "archive": archive }))).transpose();
    let role = role.map_err(|error| Error::Usage(error.to_string()))?.unwrap_or_default();
    let config::Config { node, archive, encryption, .. } = config::load_with_role(file, &role)?;
    let providers = crate::commands::keys::providers(encryption.as_ref(), &[])?;
    let (store, timelines) = crate::commands::archive::open(None, &archive, providers).await?;
    let mut found = Vec::new();
    for shard in &plan.shards {
        let (cluster, shard) = (Some(plan.cluster.as_str()), shard.clone());
        let wanted =
            Wanted { cluster, region: &node.region, timeline: None, is_planned: false, shard, before_ms: None };
        found.push(choose(&store, &timelines, &wanted).await?.found);
    }
    Ok((store, timelines, found))
}

/// The part of a node that the operator restores. A cluster's first node without a section `[shard]` plans for all.
pub async fn part_of(
    node: &lc_node::Config,
    options: &RestoreOptions,
    (store, timelines): (&Store, &[Timeline]),
    wanted: &Wanted<'_>,
) -> Result<Part, Error> {
    let is_planner = node.shard.founds.is_none() && is_first_node(node) && wanted.timeline.is_none();
    let near = of_region(store.url(), timelines, wanted)?;
    if near.iter().all(|it| it.shard.is_none()) || !is_planner && wanted.before_ms.is_none() {
        return Ok(Part::default());
    }
    let mut near = listing::restorable(store, &near).await?;
    let mut periods = covered_periods(&near);
    let known = text(&periods);
    periods.retain(|it| wanted.before_ms.is_none_or(|ms| (it.start_ms..=it.end_ms).contains(&ms)));
    let Some(last) = periods.last() else {
        let why = format!("{} does not cover all shards at that time", store.url());
        if is_planner {
            return Err(Error::Usage(format!("nothing was restored, because {why}\n{}", known.trim_end())));
        }
        eprintln!("warning: {why}, so transactions across shards are not checked");
        return Ok(Part::default());
    };
    if periods[0].cluster != last.cluster {
        // In release 7458f05, shards that were founded separately look like clusters. The node's slots tell them apart.
        if !is_planner {
            return Ok(Part::default());
        }
        return Err(Error::Usage(format!(
            "{} has several clusters; pass --source-cluster with one of them\n{}",
            store.url(),
            known.trim_end()
        )));
    }
    near.retain(|it| it.timeline.cluster == last.cluster);
    let mut before_ms = wanted.before_ms.unwrap_or(last.end_ms);
    if wanted.before_ms.is_none() && near.iter().any(|it| it.end_ms() > before_ms + END_SPREAD_MS_MAX) {
        return Err(Error::Usage(format!(
            "nothing was restored: the archives of some shards end long before others; to give up the later \
             writes of all shards, pass --to-time '{}'",
            utc(before_ms)
        )));
    }
    let of_cluster = Vec::from_iter(timelines.iter().filter(|it| it.cluster == last.cluster && is_planner).cloned());
    let all = listing::restorable(store, &of_cluster).await?;
    if wanted.before_ms.is_none() {
        // Other regions stop uploading a moment earlier or later, and may have tables that this one lacks.
        let ends: BTreeMap<_, _> = covered_periods(&all).into_iter().map(|it| (it.region, it.end_ms)).collect();
        let earliest_ms = before_ms.saturating_sub(REGION_SPREAD_MS_MAX).max(last.start_ms);
        before_ms = ends.into_values().filter(|ms| *ms >= earliest_ms).fold(before_ms, u64::min);
    }
    if layout_at(&near, before_ms).is_none_or(|layout| layout.len() == 1) {
        return Ok(Part::default());
    }
    let (cut, layout) = ClusterCut::find(store, &near, before_ms).await?;
    if let Some((shard, _)) = layout.iter().find(|(_, found)| found.timeline.began_ms > cut.complete_ms) {
        eprintln!(
            "warning: the log of shard {} begins while a node was unreachable, so its earlier transactions across \
             shards are not checked",
            shard.number
        );
    }
    if !is_planner {
        return Ok(Part { cut: Some(cut), ..Part::default() });
    }
    let plan = Planner { node, options, store, timelines, all: &all, cut: &cut }.plan(&layout).await?;
    Ok(Part { cut: Some(cut), plan: Some(plan), first: Some((layout[0].0.clone(), layout[0].1.timeline.key(""))) })
}

struct Planner<'a> {
    node: &'a lc_node::Config,
    options: &'a RestoreOptions,
    store: &'a Store,
    timelines: &'a [Timeline],
    /// The cluster's timelines in all regions.
    all: &'a [Restorable],
    cut: &'a ClusterCut,
}

impl Planner<'_> {
    /// Also makes the checks of every shard's restore, so that a refusal comes before anything has changed.
    async fn plan(&self, layout: &Layout<'_>) -> Result<RestorePlan, Error> {
        let Planner { node, options, cut, .. } = *self;
        let (own, first) = (options.in_place_of.as_ref().unwrap_or(&node.region), &layout[0].1.timeline);
        let (mut sources, mut counts, mut timelines) = (vec![own.clone()], BTreeMap::new(), BTreeMap::new());
        let mut locks = Vec::new();
        for (shard, found) in layout {
            let (key, before_ms) = (found.timeline.key(""), Some(cut.before_ms));
            let wanted = Wanted {
                cluster: Some(&first.cluster),
                region: &first.region,
                timeline: Some(&key),
                is_planned: true,
                shard: shard.clone(),
                before_ms,
            };
            let plan = Selection::make(self.store.clone(), self.timelines, &wanted, Some(cut)).await?;
            let nodes = &plan.definitions.nodes;
            if shard.number == 0 {
                let regions = awaited_regions(node, &options.wait_for, &plan.latest.provenance.regions)?;
                counts.extend(regions.into_iter().chain([own.clone()]).map(|region| (region, usize::MAX)));
            }
            // A shard that was about to be split had twice its nodes.
            counts.iter_mut().for_each(|(region, count)| *count = nodes.get(region).map_or(1, |it| *it.min(count)));
            let declared = declare(plan.definitions.found(), &wishes(node, options, Some(shard)), &plan.latest)?;
            self.add_sources(layout, &declared.tables, &counts, &mut sources)?;
            let is_left_out = |region: &&String| !counts.contains_key(*region);
            let left_out = Vec::from_iter(plan.latest.provenance.regions.iter().filter(is_left_out));
            locks.extend(self.locks_in(found, &declared.tables, &left_out).await?);
            timelines.insert(shard.number, (found.timeline.shard_folder(), key));
        }
        refuse_open_locks(locks, cut.before_ms)?;
        let renamed = |region: &String| if region == own { node.region.clone() } else { region.clone() };
        let regions = counts.iter().flat_map(|(region, count)| vec![renamed(region); *count]).collect();
        let shards = layout.iter().map(|(shard, _)| shard.clone()).collect();
        let plan = RestorePlan::new(first.cluster.clone(), shards, sources.iter().map(renamed).collect(), regions);
        let archived = self.all.iter().map(|it| it.timeline.region.clone()).collect();
        let details = Details { options: for_spares(options), cut: cut.clone(), archived, timelines };
        let details = serde_json::to_value(details).map_err(|error| Error::Usage(error.to_string()))?;
        Ok(RestorePlan { details, ..plan })
    }

    /// The periods before the cut in which transactions across shards had locked keys whose homes are left out.
    async fn locks_in(
        &self,
        found: &Restorable,
        tables: &TableList,
        left_out: &[&String],
    ) -> Result<Vec<Locked>, Error> {
        if left_out.is_empty() {
            return Ok(Vec::new());
        }
        let (period, tables) = ((self.cut.complete_ms, self.cut.before_ms), tables.in_force());
        let of_lock = |(key, from_ms, until_ms): (&[u8], u64, u64)| {
            let home = lc_node::home_of_lock(&tables, key)?;
            let region = left_out.iter().find(|region| region.as_bytes() == home)?;
            Some(Locked { region: (*region).clone(), from_ms, until_ms })
        };
        Ok(survey(self.store, found, period, BTreeMap::new()).await?.0.locks().filter_map(of_lock).collect())
    }

    /// Adds regions until each of a shard's tables is stored in one of `sources`.
    fn add_sources(
        &self,
        layout: &Layout<'_>,
        tables: &TableList,
        regions: &BTreeMap<String, usize>,
        sources: &mut Vec<String>,
    ) -> Result<(), Error> {
        let ms = self.cut.before_ms;
        let covers = |region: &&String| {
            let present = self.all.iter().filter(|it| it.timeline.region == **region && it.includes(ms));
            let shards = Vec::from_iter(present.filter_map(|it| it.shard_at(Some(ms))));
            layout.iter().all(|(shard, _)| shards.contains(shard))
        };
        let has_own_archive = |region: &&String| self.all.iter().all(|it| it.timeline.region != **region);
        for (name, placement) in tables.iter().map(|table| (&table.name, &table.policy.placement)) {
            let holders = || regions.keys().filter(|region| placement.holds(region));
            let is_needed = holders().next().is_some() && !self.options.may_leave_out.iter().any(|it| it == name);
            if is_needed && !holders().any(|region| sources.contains(region)) {
                sources.push(holders().find(covers).or(holders().find(has_own_archive)).cloned().ok_or_else(|| {
                    Error::Usage(format!(
                        "nothing was restored: table {name} is placed in {placement}, and no archive there has \
                         all shards at {} UTC; choose another --to-time, or pass --may-leave-out {name}",
                        utc(ms)
                    ))
                })?);
            }
        }
        Ok(())
    }
}

/// A key's home, and the times of the entries that have locked and unlocked it.
struct Locked {
    region: String,
    from_ms: u64,
    until_ms: u64,
}

/// Only the primary in a key's home can finish its transaction and unlock it.
fn refuse_open_locks(mut locks: Vec<Locked>, before_ms: u64) -> Result<(), Error> {
    let is_open = |lock: &Locked, ms: u64| lock.from_ms < ms && ms <= lock.until_ms;
    let Some(region) = locks.iter().find(|lock| is_open(lock, before_ms)).map(|it| it.region.clone()) else {
        return Ok(());
    };
    locks.sort_by_key(|lock| std::cmp::Reverse(lock.until_ms));
    let free_ms = locks.iter().fold(before_ms, |ms, lock| if is_open(lock, ms) { lock.from_ms } else { ms });
    Err(Error::Usage(format!(
        "nothing was restored: at {} UTC, transactions across shards had locked keys whose home is {region}, and they \
         would stay locked without that region; add {region} to --wait-for, or pass --to-time '{}'",
        utc(before_ms),
        utc(free_ms)
    )))
}

/// Spares run in other directories.
fn for_spares(options: &RestoreOptions) -> RestoreOptions {
    let mut options = RestoreOptions { new_cluster: false, json: false, ..options.clone() };
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    options.erasures.iter_mut().chain(&mut options.key_config).for_each(|path| *path = absolute(path));
    if let Some(directory) = options.from.as_mut().filter(|from| !from.contains("://")) {
        *directory = absolute(Path::new(directory)).display().to_string();
    }
    options
}

/// After the restore of one shard to `vector`, the times, shards and dots of the entries that rely on its lost ones.
pub async fn divided_transactions(
    store: &Store,
    timelines: &[Timeline],
    lost: &Timeline,
    (vector, complete_ms): (&Vector, u64),
) -> Result<BTreeSet<(u64, u16, Dot)>, Error> {
    let Some(own) = lost.shard else { return Ok(BTreeSet::new()) };
    let reached = Reached { generation: own.generation, version: u64::MAX, vector: vector_of(vector) };
    let mut divided = BTreeSet::new();
    for timeline in timelines.iter().filter(|it| (&it.cluster, &it.region) == (&lost.cluster, &lost.region)) {
        let Some(folder) = timeline.shard.filter(|folder| folder.number != own.number) else { continue };
        let Some(found) = timeline.restorable(store).await?.filter(|it| it.last.until_ms >= complete_ms) else {
            continue;
        };
        let (survey, _) =
            survey(store, &found, (complete_ms, u64::MAX), [(own.number, reached.clone())].into()).await?;
        divided.extend(survey.unmet.into_iter().map(|(ms, dot)| (ms, folder.number, dot)));
    }
    Ok(divided)
}

const UPLOAD_WAIT_MAX: Duration = Duration::from_secs(5);
/// Without `--to-time`, a restore gives up at most this much of a shard's archive because another one ends earlier.
const END_SPREAD_MS_MAX: u64 = 60_000;
/// An archive that takes longer to search is not refused.
const SEARCH_MAX: Duration = Duration::from_secs(5);
/// Three uploads at the default interval.
const REGION_SPREAD_MS_MAX: u64 = 3000;
