//! Point-in-time restore: loads a snapshot from an archive, and replays the log after it up to a time.

use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use lc_backup::{Definitions, Discards, Latest, Replay, Source, Vector};
use lc_node::Shard;
use lc_node::backup::{Item, items};
use serde::de::DeserializeOwned;

use super::cluster_cut::ClusterCut;
use super::latest;
use super::timeline_choice::{Wanted, choose};
use crate::Error;
use crate::archive::listing::{Restorable, Segment, Snapshot, Timeline};
use crate::archive::objects::{SegmentHeader, SnapshotHeader};
use crate::archive::store::Store;
use crate::output::utc::utc;

/// The objects that a restore needs.
pub struct Selection {
    store: Store,
    /// The timeline to restore.
    pub timeline: Timeline,
    /// Its shard at the time, if the archive records that.
    pub shard: Option<Shard>,
    snapshot: (Snapshot, SnapshotHeader),
    segments: Vec<Segment>,
    before_ms: Option<u64>,
    /// The time to which it restores, Unix ms.
    pub time_ms: u64,
    /// The tables and users at that time, with the latest discards that any node of the shard has archived.
    pub definitions: Definitions,
    /// The time of those definitions, if they changed during an outage of the archive that includes `time_ms`.
    pub late_definitions_ms: Option<u64>,
    /// The latest tables and users.
    pub latest: Latest,
    /// The archives that may have later ones, but cannot be read.
    pub unreadable: latest::Unreadable,
    /// The region in which the archive is stored.
    location: String,
}

impl Selection {
    /// Chooses the timeline and the snapshot, and checks that no segment up to the time is missing.
    pub async fn make(
        store: Store,
        timelines: &[Timeline],
        wanted: &Wanted<'_>,
        cut: Option<&ClusterCut>,
    ) -> Result<Selection, Error> {
        let choice = choose(&store, timelines, wanted).await?;
        let found = &choice.found;
        let time_ms = wanted.before_ms.unwrap_or(found.last.until_ms);
        let mut unreadable = Vec::new();
        let of_shard = latest::of_shard(&store, timelines, &choice, &mut unreadable).await?;
        let discards = of_shard.as_ref().map(|latest| latest.discards.clone()).unwrap_or_default();
        let snapshot = snapshot_for(&store, found, time_ms, &discards, cut).await?;
        let segments = found.timeline.segments(&store, snapshot.0.first_segment).await?;
        let at_time = match wanted.before_ms.filter(|ms| *ms <= found.last.until_ms) {
            Some(_) => segments.iter().position(|segment| segment.until_ms >= time_ms),
            None => segments.iter().rposition(|segment| *segment == found.last),
        };
        let at_time = at_time.ok_or_else(|| Error::Asked("the archive was pruned meanwhile; retry".to_owned()))?;
        let (header, _) = store.read::<SegmentHeader>(&found.timeline.segment_key(segments[at_time])).await?;
        let (mut definitions, _) =
            store.read::<Definitions>(&found.timeline.tables_key(header.catalogue_version)).await?;
        let of_shard = of_shard.unwrap_or_else(|| definitions.clone());
        let latest =
            latest::of_archive(&store, timelines, &choice, of_shard, wanted.before_ms.is_some(), &mut unreadable).await;
        let late_ms = Some(segments[at_time].until_ms).filter(|until_ms| *until_ms > time_ms + UPLOAD_DELAY_MS_MAX);
        let (mut late_definitions_ms, mut at_start) = (None, None);
        // The replay reports a segment that cannot be read.
        if let Some(previous) = segments[..at_time].last().filter(|_| wanted.before_ms.is_some())
            && let Ok((earlier, _)) = store.read::<SegmentHeader>(&found.timeline.segment_key(*previous)).await
            && earlier.catalogue_version != header.catalogue_version
        {
            late_definitions_ms = late_ms;
            at_start = Some(store.read(&found.timeline.tables_key(earlier.catalogue_version)).await?.0);
        }
        if let Some(before_ms) = wanted.before_ms {
            lc_backup::rewind(&mut definitions, at_start.as_ref(), before_ms);
        }
        let needed = if wanted.before_ms.is_some() { segments.len() } else { at_time + 1 };
        Ok(Selection {
            store,
            timeline: found.timeline.clone(),
            shard: found.shard_at(wanted.before_ms),
            snapshot,
            segments: segments[..needed].to_vec(),
            before_ms: wanted.before_ms,
            time_ms,
            definitions: Definitions { discards, ..definitions },
            late_definitions_ms,
            latest,
            unreadable,
            location: header.continuity.location,
        })
    }

    /// Where the records come from.
    pub fn source(&self) -> Source {
        Source { region: self.timeline.region.clone(), location: self.location.clone() }
    }

    /// Fills the records. Returns the time before which it has the writes of all nodes, if that is known.
    pub async fn fill(&self, replay: &mut Replay, cut: Option<&ClusterCut>) -> Result<Option<u64>, Error> {
        let (snapshot, header) = &self.snapshot;
        replay.stop_at(self.before_ms, &self.definitions)?;
        replay.stay_within(cut.map(ClusterCut::reached).unwrap_or_default());
        let keys = (0..header.parts).map(|part| self.timeline.part_key(*snapshot, part)).collect();
        let mut parts = std::pin::pin!(download::<()>(&self.store, keys));
        while let Some(part) = parts.next().await {
            take(replay, &part?.1, true)?;
            tokio::task::yield_now().await;
        }
        replay.snapshot_end(&header.checkpoint)?;
        self.apply_log(replay).await
    }

    async fn apply_log(&self, replay: &mut Replay) -> Result<Option<u64>, Error> {
        let (snapshot, header) = &self.snapshot;
        let keys = self.segments.iter().map(|segment| self.timeline.segment_key(*segment)).collect();
        let mut downloads =
            std::pin::pin!(download::<SegmentHeader>(&self.store, keys).zip(stream::iter(&self.segments)));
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
            take(replay, &records, false)?;
            replay.segment_end(&header.end)?;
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
}

/// Reads objects in order, several at a time. They are tasks, so that they continue while the records are written.
pub fn download<H: DeserializeOwned + Send + 'static>(
    store: &Store,
    keys: Vec<String>,
) -> impl Stream<Item = Result<(H, Bytes), Error>> {
    let tasks = stream::iter(keys).map(|key| {
        let store = store.clone();
        tokio::spawn(async move { store.read(&key).await })
    });
    tasks.buffered(DOWNLOADS_MAX).map(|done| done.unwrap_or_else(|error| Err(Error::Asked(error.to_string()))))
}

fn take(replay: &mut Replay, records: &Bytes, are_rows: bool) -> Result<(), Error> {
    for item in items(records, 0) {
        match item {
            Ok(Item::Row(key, value)) if are_rows => replay.row(&key, &value)?,
            Ok(Item::Entry(_, entry)) if !are_rows => replay.entry(entry)?,
            _ => return Err(Error::Usage("an object of the archive has invalid records".to_owned())),
        }
    }
    Ok(())
}

fn covers(vector: &Vector, other: &Vector) -> bool {
    other.iter().all(|(replica, seq)| vector.get(replica).unwrap_or(&0) >= seq)
}

/// The newest snapshot from before the time that contains no discarded write.
async fn snapshot_for(
    store: &Store,
    found: &Restorable,
    time_ms: u64,
    discards: &Discards,
    cut: Option<&ClusterCut>,
) -> Result<(Snapshot, SnapshotHeader), Error> {
    for snapshot in found.snapshots.iter().rev().filter(|snapshot| snapshot.from_ms <= time_ms) {
        let (header, _) = store.read::<SnapshotHeader>(&found.timeline.snapshot_key(*snapshot)).await?;
        let is_in_cut = cut
            .zip(found.timeline.shard)
            .is_none_or(|(cut, shard)| cut.includes(shard.number, snapshot.from_ms, &header.checkpoint.vector));
        if is_in_cut && !discards.may_be_in(&header.checkpoint.vector, &header.discards) {
            return Ok((*snapshot, header));
        }
    }
    Err(Error::Usage(format!(
        "the snapshots of {} from before that time may contain writes that a failover discarded, or parts of \
         transactions across shards; pass --source-region with another region",
        found.timeline.region
    )))
}

/// The log is read this much further than the time, for the writes of a node whose clock was behind.
pub const CLOCK_SKEW_MS: u64 = 60_000;
/// Twice the default interval of uploads.
const UPLOAD_DELAY_MS_MAX: u64 = 2000;
/// Each download holds up to about 20 MiB.
const DOWNLOADS_MAX: usize = 8;
