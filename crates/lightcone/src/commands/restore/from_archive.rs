//! Point-in-time restore: loads a snapshot from an archive, and replays the log after it up to a time.

use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use lc_node::Draft;
use lc_node::archive::{Definitions, Discards, Vector};
use lc_node::backup::{Item, items};
use serde::de::DeserializeOwned;

use crate::Error;
use crate::archive::listing::{self, Restorable, Segment, Snapshot, Timeline};
use crate::archive::objects::{SegmentHeader, SnapshotHeader};
use crate::archive::store::Store;
use crate::output::utc::utc;

/// What the operator asked for.
pub struct Wanted<'a> {
    /// The cluster's name or folder.
    pub cluster: Option<&'a str>,
    /// The region whose nodes' timelines may be used.
    pub region: &'a str,
    /// Writes from this time on are left out, Unix ms; `None` restores everything.
    pub before_ms: Option<u64>,
}

/// The objects that a restore needs.
pub struct Plan {
    store: Store,
    /// The timeline to restore.
    pub timeline: Timeline,
    snapshot: (Snapshot, SnapshotHeader),
    segments: Vec<Segment>,
    before_ms: Option<u64>,
    /// The time to which the plan restores, Unix ms.
    pub time_ms: u64,
    /// The tables at that time, with the latest discards and users that any node of the cluster has archived.
    pub definitions: Definitions,
    /// The region in which the archive is stored.
    pub location: String,
}

impl Plan {
    /// Chooses the timeline and the snapshot, and checks that no segment up to the time is missing.
    pub async fn make(store: Store, timelines: &[Timeline], wanted: &Wanted<'_>) -> Result<Plan, Error> {
        let of_region = candidates(store.url(), timelines, wanted)?;
        let found = choose(store.url(), listing::restorable(&store, &of_region).await?, wanted)?;
        let time_ms = wanted.before_ms.unwrap_or(found.last.until_ms);
        let latest = latest_definitions(&store, timelines, &found.timeline).await?;
        let (discards, access) = latest.map(|latest| (latest.discards, latest.access)).unwrap_or_default();
        let snapshot = snapshot_for(&store, &found, time_ms, &discards).await?;
        let segments = found.timeline.segments(&store, snapshot.0.first_segment).await?;
        let at_time = match wanted.before_ms {
            Some(_) => segments.iter().position(|segment| segment.until_ms >= time_ms),
            None => segments.iter().rposition(|segment| *segment == found.last),
        };
        let at_time = at_time.ok_or_else(|| Error::Asked("the archive was pruned meanwhile; retry".to_owned()))?;
        let (header, _) = store.read::<SegmentHeader>(&found.timeline.segment_key(segments[at_time])).await?;
        let (definitions, _) = store.read(&found.timeline.tables_key(header.catalogue_version)).await?;
        let needed = if wanted.before_ms.is_some() { segments.len() } else { at_time + 1 };
        Ok(Plan {
            store,
            timeline: found.timeline,
            snapshot,
            segments: segments[..needed].to_vec(),
            before_ms: wanted.before_ms,
            time_ms,
            definitions: Definitions { discards, access, ..definitions },
            location: header.continuity.location,
        })
    }

    /// Fills the draft. Returns the time before which it has the writes of all nodes, if that is known.
    pub async fn fill(&self, draft: &mut Draft) -> Result<Option<u64>, Error> {
        let (snapshot, header) = &self.snapshot;
        draft.stop_at(self.before_ms, &self.definitions)?;
        let keys = (0..header.parts).map(|part| self.timeline.part_key(*snapshot, part));
        let mut parts = std::pin::pin!(self.download::<()>(keys));
        while let Some(part) = parts.next().await {
            take(draft, &part?.1, true)?;
        }
        draft.snapshot_end(&header.checkpoint)?;
        self.replay(draft).await
    }

    async fn replay(&self, draft: &mut Draft) -> Result<Option<u64>, Error> {
        let (snapshot, header) = &self.snapshot;
        let keys = self.segments.iter().map(|segment| self.timeline.segment_key(*segment));
        let mut downloads = std::pin::pin!(self.download::<SegmentHeader>(keys).zip(stream::iter(&self.segments)));
        let (mut next, mut read, mut complete_ms) = (snapshot.first_segment, header.checkpoint.vector.clone(), None);
        while let Some((download, segment)) = downloads.next().await {
            let follows = |(header, _): &(SegmentHeader, Bytes)| segment.number <= next && covers(&read, &header.begin);
            let gap =
                || Error::Usage(format!("{}/{} lacks segment {next}", self.store.url(), self.timeline.key("log")));
            let (header, records) = match download.and_then(|found| Some(found).filter(follows).ok_or_else(gap)) {
                Ok(found) => found,
                Err(Error::Usage(_)) if self.is_reached_by(complete_ms, 0) => break,
                Err(Error::Usage(why)) if complete_ms >= Some(snapshot.from_ms) => {
                    let intact = utc(complete_ms.unwrap_or_default());
                    return Err(Error::Usage(format!("{why}; the log is intact for --to-time '{intact}'")));
                }
                Err(error) => return Err(error),
            };
            take(draft, &records, false)?;
            draft.segment_end(&header.end)?;
            for (replica, seq) in header.end.vector {
                read.entry(replica).and_modify(|last| *last = seq.max(*last)).or_insert(seq);
            }
            (next, complete_ms) = (segment.number + 1, complete_ms.max(header.complete_ms));
            // A write from before the time can arrive from another region long after it.
            if self.is_reached_by(complete_ms, CLOCK_SKEW_MS) {
                break;
            }
        }
        Ok(complete_ms)
    }

    fn is_reached_by(&self, complete_ms: Option<u64>, margin_ms: u64) -> bool {
        self.before_ms.is_some_and(|before_ms| complete_ms >= Some(before_ms.saturating_add(margin_ms)))
    }

    /// Reads objects in order, several at a time. They are tasks, so that they continue while the draft is written.
    fn download<H: DeserializeOwned + Send + 'static>(
        &self,
        keys: impl Iterator<Item = String>,
    ) -> impl Stream<Item = Result<(H, Bytes), Error>> {
        let tasks = stream::iter(keys).map(|key| {
            let store = self.store.clone();
            tokio::spawn(async move { store.read(&key).await })
        });
        tasks.buffered(DOWNLOADS_MAX).map(|done| done.unwrap_or_else(|error| Err(Error::Asked(error.to_string()))))
    }
}

fn take(draft: &mut Draft, records: &Bytes, are_rows: bool) -> Result<(), Error> {
    for item in items(records, 0) {
        match item {
            Ok(Item::Row(key, value)) if are_rows => draft.row(&key, &value)?,
            Ok(Item::Entry(_, entry)) if !are_rows => draft.entry(entry)?,
            _ => return Err(Error::Usage("an object of the archive has invalid records".to_owned())),
        }
    }
    Ok(())
}

fn covers(vector: &Vector, other: &Vector) -> bool {
    other.iter().all(|(replica, seq)| vector.get(replica).unwrap_or(&0) >= seq)
}

/// The timelines of the wanted cluster and region. Another region's may contain tables that must not come here, so it
/// is never chosen automatically.
fn candidates(url: &str, timelines: &[Timeline], wanted: &Wanted<'_>) -> Result<Vec<Timeline>, Error> {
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
    if of_region.is_empty() && !of_cluster.is_empty() {
        let known = listed(of_cluster.iter().map(|timeline| timeline.region.clone()));
        let region = wanted.region;
        return Err(Error::Usage(format!(
            "{url} has no archive of {region}; pass --source-region with one of: {known}"
        )));
    }
    Ok(of_region)
}

/// The timeline that includes the time and goes on for longest.
fn choose(url: &str, all: Vec<Restorable>, wanted: &Wanted<'_>) -> Result<Restorable, Error> {
    let includes =
        |it: &&Restorable| wanted.before_ms.is_none_or(|ms| (it.start_ms()..=it.last.until_ms).contains(&ms));
    let Some(best) = all.iter().filter(includes).max_by_key(|found| found.last.until_ms) else {
        let ranges = listed(all.iter().map(|it| format!("{} to {}", utc(it.start_ms()), utc(it.last.until_ms))));
        return Err(Error::Usage(match wanted.before_ms.filter(|_| !all.is_empty()) {
            Some(ms) => format!("{} UTC is outside the archive of {}, which covers {ranges}", utc(ms), wanted.region),
            None => format!("{url} has no complete snapshot of {}", wanted.region),
        }));
    };
    if all.iter().filter(includes).any(|other| other.timeline.cluster != best.timeline.cluster) {
        let clusters = listed(all.iter().filter(includes).map(|found| found.timeline.cluster.clone()));
        return Err(Error::Usage(format!("{url} has several clusters; pass --source-cluster with one of: {clusters}")));
    }
    Ok(best.clone())
}

/// A primary that was cut off may never have learned of its failover, so every node's archive is consulted. Users are
/// the latest too: going back in time must not undo a revocation. Another region's archive may be encrypted with a key
/// that this region lacks, and is then left out with a warning.
async fn latest_definitions(
    store: &Store,
    timelines: &[Timeline],
    own: &Timeline,
) -> Result<Option<Definitions>, Error> {
    let mut latest = Vec::new();
    for timeline in timelines.iter().filter(|timeline| timeline.cluster == own.cluster) {
        latest.extend(timeline.catalogue_version(store).await?.map(|version| (version, timeline)));
    }
    latest.sort_by_key(|(version, timeline)| (*version, timeline.region == own.region));
    for (version, timeline) in latest.into_iter().rev() {
        match store.read(&timeline.tables_key(version)).await {
            Err(error @ Error::Key(_)) if timeline.region != own.region => eprintln!(
                "warning: the archive of {} has a later catalogue, whose failovers and users are ignored: {error}; \
                 pass its key with --key-config if you have it",
                timeline.region
            ),
            read => return Ok(Some(read?.0)),
        }
    }
    Ok(None)
}

/// The newest snapshot from before the time that contains no discarded write.
async fn snapshot_for(
    store: &Store,
    found: &Restorable,
    time_ms: u64,
    discards: &Discards,
) -> Result<(Snapshot, SnapshotHeader), Error> {
    for snapshot in found.snapshots.iter().rev().filter(|snapshot| snapshot.from_ms <= time_ms) {
        let (header, _) = store.read::<SnapshotHeader>(&found.timeline.snapshot_key(*snapshot)).await?;
        if !discards.may_be_in(&header.checkpoint.vector, &header.discards) {
            return Ok((*snapshot, header));
        }
    }
    Err(Error::Usage(format!(
        "the snapshots of {} from before that time may contain writes that a failover discarded; pass \
         --source-region with another region",
        found.timeline.region
    )))
}

fn listed(names: impl Iterator<Item = String>) -> String {
    names.collect::<std::collections::BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(", ")
}

/// The log is read this much further than the time, for the writes of a node whose clock was behind.
const CLOCK_SKEW_MS: u64 = 60_000;
/// Each download holds up to about 20 MiB.
const DOWNLOADS_MAX: usize = 8;

#[cfg(test)]
mod tests {
    use super::{Wanted, choose};
    use crate::archive::listing::{Restorable, Segment, Snapshot, Timeline};

    fn found(cluster: &str, node: u16, from_ms: u64, until_ms: u64) -> Restorable {
        Restorable {
            timeline: Timeline { cluster: cluster.to_owned(), region: "oslo".to_owned(), node, began_ms: from_ms },
            snapshots: vec![Snapshot { from_ms, first_segment: 1 }],
            last: Segment { number: 9, until_ms },
        }
    }

    fn chosen(all: &[Restorable], before_ms: Option<u64>) -> Result<(u16, u64), String> {
        let chosen = choose("url", all.to_vec(), &Wanted { cluster: None, region: "oslo", before_ms });
        chosen.map(|it| (it.timeline.node, it.timeline.began_ms)).map_err(|error| error.to_string())
    }

    #[test]
    fn a_neighbour_covers_a_gap_and_a_time_in_no_timeline_is_refused() {
        let all = [found("a.1", 1, 10, 20), found("a.1", 1, 40, 90), found("a.1", 2, 15, 30)];
        let times = [Some(10), Some(18), Some(30), Some(90), None];
        assert_eq!(times.map(|time| chosen(&all, time)), [(1, 10), (2, 15), (2, 15), (1, 40), (1, 40)].map(Ok));
        for outside in [9, 35, 91] {
            assert!(chosen(&all, Some(outside)).is_err_and(|why| why.contains("is outside the archive of oslo")));
        }
    }

    #[test]
    fn the_time_or_the_operator_must_tell_a_restored_cluster_from_its_source() {
        let all = [found("a.1", 1, 10, 20), found("a.2", 1, 50, 60)];
        assert_eq!(chosen(&all, Some(15)), Ok((1, 10)));
        assert!(chosen(&all, None).is_err_and(|why| why.ends_with("--source-cluster with one of: a.1, a.2")));
    }
}
