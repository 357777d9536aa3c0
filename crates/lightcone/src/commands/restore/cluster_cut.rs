//! Finds a time to which all shards can be restored without dividing a transaction.
//!
//! The steps of a transaction have rising timestamps, so any time would do if every archive had all entries from
//! before it. An archive may lack some, and a pass over the logs finds the entries that rely on those.

use std::collections::BTreeMap;

use futures_util::StreamExt;
use lc_backup::{Vector, stored, vector_of};
use lc_node::archive::{Reached, Survey};
use lc_node::backup::{Item, items};
use serde::{Deserialize, Serialize};

use super::from_archive::{CLOCK_SKEW_MS, download};
use super::fullest::fullest;
use crate::Error;
use crate::archive::listing::Restorable;
use crate::archive::objects::SegmentHeader;
use crate::archive::periods::{Layout, layout_at};
use crate::archive::store::Store;
use crate::output::utc::utc;

/// A state of all shards in which every reference between them holds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterCut {
    /// Writes from this time on are left out, Unix ms.
    pub before_ms: u64,
    /// No other region's archive has more writes from before this time.
    pub complete_ms: u64,
    /// For each shard, the fields of [`Reached`].
    shards: BTreeMap<u16, (u64, u64, Vector)>,
}

impl ClusterCut {
    /// The latest such state up to a time, with its shards. `timelines` are those of one cluster and region.
    pub async fn find<'a>(
        store: &Store,
        timelines: &'a [Restorable],
        mut before_ms: u64,
    ) -> Result<(ClusterCut, Layout<'a>), Error> {
        loop {
            let mut layout = layout_at(timelines, before_ms).ok_or_else(|| {
                Error::Usage(format!(
                    "the archive has only part of a transaction of {} UTC, and does not cover that time; pass \
                     --source-region with another region, or an earlier --to-time",
                    utc(before_ms)
                ))
            })?;
            let mut complete_ms = before_ms;
            for (_, found) in &mut layout {
                *found = fullest(store, found, timelines.iter().collect(), Some(before_ms)).await?;
                complete_ms = complete_ms.min(complete_until(store, found, before_ms).await?);
            }
            let (mut cut, mut referring) = (ClusterCut { before_ms, complete_ms, shards: BTreeMap::new() }, Vec::new());
            for (shard, found) in &layout {
                let (survey, version) = survey(store, found, (complete_ms, before_ms), BTreeMap::new()).await?;
                let generation = found.timeline.shard.map_or(0, |folder| folder.generation);
                cut.shards.insert(shard.number, (generation, version, stored(&survey.vector)));
                referring.extend(survey.has_references.then_some(found));
            }
            for found in referring {
                let (survey, _) = survey(store, found, (complete_ms, before_ms), cut.reached()).await?;
                before_ms = survey.unmet.first().map_or(before_ms, |(ms, _)| *ms);
            }
            if before_ms == cut.before_ms {
                return Ok((cut, layout));
            }
        }
    }

    /// The state of each shard.
    pub fn reached(&self) -> BTreeMap<u16, Reached> {
        let reached = |&(generation, version, ref vector): &(u64, u64, Vector)| Reached {
            generation,
            version,
            vector: vector_of(vector),
        };
        self.shards.iter().map(|(number, it)| (*number, reached(it))).collect()
    }

    /// Whether all entries in a shard's snapshot are known to belong to this state.
    pub fn includes(&self, shard: u16, snapshot_ms: u64, vector: &Vector) -> bool {
        snapshot_ms <= self.complete_ms
            || self.shards.get(&shard).is_some_and(|it| vector_of(&it.2).covers_all(&vector_of(vector)))
    }
}

/// A time before which the timeline has the writes of all nodes, judging by its segments soon after `ms`; else 0.
pub async fn complete_until(store: &Store, found: &Restorable, ms: u64) -> Result<u64, Error> {
    let first = found.snapshots.iter().rfind(|it| it.from_ms <= ms).map_or(0, |it| it.first_segment);
    let segments = found.timeline.segments(store, first).await?;
    for segment in segments.iter().rev().filter(|it| it.until_ms <= ms + CLOCK_SKEW_MS).take(HEADERS_MAX) {
        if let Ok((SegmentHeader { complete_ms: Some(ms), .. }, _)) =
            store.read(&found.timeline.segment_key(*segment)).await
        {
            return Ok(ms);
        }
    }
    Ok(0)
}

/// Checks the entries between two times against `shards`. Also returns the latest catalogue version that it has seen.
pub async fn survey(
    store: &Store,
    found: &Restorable,
    (from_ms, before_ms): (u64, u64),
    shards: BTreeMap<u16, Reached>,
) -> Result<(Survey, u64), Error> {
    // The parts of a large upload have the time of the upload before it, so that one is read too.
    let all = found.timeline.segments(store, 0).await?;
    let earlier_ms = all.iter().rfind(|it| it.until_ms + CLOCK_SKEW_MS < from_ms).map_or(0, |it| it.until_ms);
    let segments = &all[all.partition_point(|it| it.until_ms < earlier_ms)..];
    let mut downloads = std::pin::pin!(download::<SegmentHeader>(
        store,
        segments.iter().map(|it| found.timeline.segment_key(*it)).collect()
    ));
    let (mut survey, mut version, mut complete_ms) = (Survey::new(Some(before_ms), shards), 0, None);
    for (at, segment) in segments.iter().enumerate() {
        let follows = at == 0 || segment.number <= segments[at - 1].number + 1;
        let gap = || {
            Error::Usage(format!("{}/{} lacks segment {}", store.url(), found.timeline.key("log"), segment.number - 1))
        };
        let (header, records) = match downloads.next().await.filter(|_| follows).unwrap_or_else(|| Err(gap())) {
            Err(Error::Usage(_)) if complete_ms >= Some(before_ms) => break,
            read => read?,
        };
        if at == 0 {
            survey.vector = vector_of(&header.begin);
        }
        if !items(&records, 0)
            .all(|item| matches!(item, Ok(Item::Entry(_, entry)) if survey.entry(entry.clone()).is_ok()))
        {
            return Err(Error::Usage(format!(
                "{}/{} has invalid records",
                store.url(),
                found.timeline.segment_key(*segment)
            )));
        }
        (version, complete_ms) = (version.max(header.known_version), complete_ms.max(header.complete_ms));
        if complete_ms >= Some(before_ms.saturating_add(CLOCK_SKEW_MS)) {
            break;
        }
    }
    Ok((survey, version))
}

/// Some segments do not say how complete they are. If this many in a row do not, a node was unreachable.
const HEADERS_MAX: usize = 8;
