//! The names of an archive's objects, and the listing of what it holds.
//!
//! A *timeline* is an unbroken log of one node's journal, with snapshots from which the log can be replayed. A node
//! starts another timeline whenever its rows change in another way than by journal entries.

use lc_node::{Shard, SlotSet};

use super::objects::checksum;
use super::store::Store;
use crate::Error;

/// The object at the root that marks an archive.
pub const MARKER: &str = "lightcone-archive";

/// A timeline's folder.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Timeline {
    /// The cluster's name and the start of its id: `shop.1a2b3c4d`.
    pub cluster: String,
    /// The node's shard. `None` in a cluster without other shards, and for every timeline below format level 14.
    pub shard: Option<ShardFolder>,
    /// The node's region.
    pub region: String,
    /// The node's id.
    pub node: u16,
    /// When the timeline began, Unix ms.
    pub began_ms: u64,
    /// When its shard was restored on other nodes or split, Unix ms. A node that is unaware of that continues its log,
    /// but lacks the later writes. Only [`timelines_of`] sets this.
    pub replaced_ms: Option<u64>,
}

/// The folder of a shard's nodes. Node ids repeat between shards.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ShardFolder {
    /// The shard's number.
    pub number: u16,
    /// When the shard was founded or restored, Unix ms.
    pub generation: u64,
    /// The catalogue version of its last split, or 0.
    pub split: u64,
}

/// The name of a log segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Segment {
    /// Counts from 0. It is repeated if an upload succeeded although it seemed to fail.
    pub number: u64,
    /// The log up to this segment has every entry that the node had at this time, Unix ms.
    pub until_ms: u64,
}

/// The name of a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Snapshot {
    /// The rows contain only writes from before this time, Unix ms.
    pub from_ms: u64,
    /// The first log segment that may have entries which the rows lack.
    pub first_segment: u64,
}

/// A timeline that can be restored.
#[derive(Clone, Debug)]
pub struct Restorable {
    /// The timeline.
    pub timeline: Timeline,
    /// Its snapshots, oldest first; at least one.
    pub snapshots: Vec<Snapshot>,
    /// Its last log segment.
    pub last: Segment,
    /// In a shard's folder, the shard's slots with the time from which it had them, oldest first.
    pub slots: Vec<(u64, SlotSet)>,
}

impl Restorable {
    /// The earliest time to which it can be restored, Unix ms.
    pub fn start_ms(&self) -> u64 {
        self.snapshots[0].from_ms
    }

    /// The latest time to which it can be restored, Unix ms.
    pub fn end_ms(&self) -> u64 {
        self.timeline.replaced_ms.map_or(u64::MAX, |ms| ms.saturating_sub(1)).min(self.last.until_ms)
    }

    /// Whether it can be restored to this time.
    pub fn includes(&self, ms: u64) -> bool {
        (self.start_ms()..=self.end_ms()).contains(&ms)
    }

    /// The shard as it was at a time, or else at the end. `None` outside a shard's folder.
    pub fn shard_at(&self, ms: Option<u64>) -> Option<Shard> {
        let (_, slots) = self.slots.iter().rfind(|(from_ms, _)| ms.is_none_or(|ms| *from_ms <= ms))?;
        Some(Shard { number: self.timeline.shard?.number, slots: slots.clone() })
    }
}

impl Timeline {
    /// The time from which this timeline's folder replaces that of `old`, if it does. Shard 0 replaces a whole cluster.
    pub fn replaces_from(&self, old: &Timeline) -> Option<u64> {
        let new = self.shard.filter(|_| self.cluster == old.cluster && self.shard > old.shard)?;
        let is_restored = old.shard.is_some_and(|old| old.generation < new.generation);
        let from_ms = if is_restored { new.generation } else { self.began_ms };
        (new.number == old.shard.map_or(0, |old| old.number)).then_some(from_ms)
    }

    /// The folder of the whole timeline, or the key of something in it.
    pub fn key(&self, rest: &str) -> String {
        format!("{}/{:013}/{rest}", self.node_folder(), self.began_ms).trim_end_matches('/').to_owned()
    }

    /// The key of a log segment.
    pub fn segment_key(&self, segment: Segment) -> String {
        self.key(&format!("log/{}", segment.name()))
    }

    /// The key of a snapshot's manifest.
    pub fn snapshot_key(&self, snapshot: Snapshot) -> String {
        self.key(&format!("snapshots/{}", snapshot.name()))
    }

    /// The key of a part of a snapshot's rows.
    pub fn part_key(&self, snapshot: Snapshot, part: u64) -> String {
        self.key(&format!("rows/{}/{part:08}", snapshot.name()))
    }

    /// The key of the table definitions at a version of the catalogue.
    pub fn tables_key(&self, version: u64) -> String {
        self.key(&format!("tables/{version:020}"))
    }

    /// All timelines of the same node, oldest first.
    pub async fn siblings(&self, store: &Store) -> Result<Vec<Timeline>, Error> {
        let names = store.folders(&self.node_folder()).await?;
        Ok(names.iter().filter_map(|name| Some(Timeline { began_ms: name.parse().ok()?, ..self.clone() })).collect())
    }

    /// The timelines with this region and node id in all folders of the cluster, oldest first. Those in other folders
    /// may belong to another shard's node.
    pub async fn namesakes(&self, store: &Store) -> Result<Vec<Timeline>, Error> {
        let mut timelines = Vec::new();
        for shard in shard_folders(store, &self.cluster).await? {
            timelines.extend(Timeline { shard, ..self.clone() }.siblings(store).await?);
        }
        timelines.sort_by_key(|timeline| timeline.began_ms);
        Ok(timelines)
    }

    /// Records that the shard has these slots from a time on. That counts once the log has reached `segment`.
    pub async fn write_slots(
        &self,
        store: &Store,
        (from_ms, slots): &(u64, SlotSet),
        segment: u64,
    ) -> Result<(), Error> {
        let (key, text) = (self.key(&format!("slots/{from_ms:013}-{segment:012}")), slots.to_string());
        store.put(&key, [text.as_bytes(), &checksum(&key, text.as_bytes())].concat()).await
    }

    /// The slots are not encrypted, so that a listing needs no other region's key.
    async fn slots(&self, store: &Store, last: Segment) -> Result<Vec<(u64, SlotSet)>, Error> {
        let names = if self.shard.is_some() { store.objects(&self.key("slots"), "").await? } else { Vec::new() };
        let mut history = Vec::new();
        for name in names {
            let Some((from_ms, _)) = numbers(&name).filter(|(_, segment)| *segment <= last.number) else { continue };
            let key = self.key(&format!("slots/{name}"));
            let bytes = store.get(&key).await?.unwrap_or_default();
            let text = bytes.split_last_chunk().filter(|(text, sum)| checksum(&key, text) == **sum);
            let slots = text.and_then(|(text, _)| std::str::from_utf8(text).ok()?.parse().ok());
            history.push((from_ms, slots.ok_or_else(|| Error::Usage(format!("{}/{key} is corrupt", store.url())))?));
        }
        Ok(history)
    }

    /// The folder that has the nodes of this timeline's shard, or of its cluster.
    pub fn shard_folder(&self) -> String {
        folder_of(&self.cluster, self.shard)
    }

    /// The complete snapshots, oldest first.
    pub async fn snapshots(&self, store: &Store) -> Result<Vec<Snapshot>, Error> {
        let names = store.objects(&self.key("snapshots"), "").await?;
        let numbers = names.iter().filter_map(|name| numbers(name));
        Ok(numbers.map(|(from_ms, first_segment)| Snapshot { from_ms, first_segment }).collect())
    }

    /// The log segments from the number `first` on.
    pub async fn segments(&self, store: &Store, first: u64) -> Result<Vec<Segment>, Error> {
        let names = store.objects(&self.key("log"), &format!("{first:012}")).await?;
        let numbers = names.iter().filter_map(|name| numbers(name));
        Ok(numbers.map(|(number, until_ms)| Segment { number, until_ms }).collect())
    }

    /// The latest catalogue version for which there are table definitions.
    pub async fn catalogue_version(&self, store: &Store) -> Result<Option<u64>, Error> {
        Ok(store.objects(&self.key("tables"), "").await?.iter().filter_map(|name| name.parse().ok()).max())
    }

    /// `None` if the timeline has no snapshot that its log has reached.
    pub async fn restorable(&self, store: &Store) -> Result<Option<Restorable>, Error> {
        let mut snapshots = self.snapshots(store).await?;
        let Some(newest) = snapshots.last() else { return Ok(None) };
        let segments = self.segments(store, newest.first_segment.saturating_sub(1)).await?;
        let Some(&last) = segments.last() else { return Ok(None) };
        snapshots.retain(|snapshot| snapshot.from_ms <= last.until_ms && snapshot.first_segment <= last.number);
        let slots = self.slots(store, last).await?;
        Ok((!snapshots.is_empty()).then(|| Restorable { timeline: self.clone(), snapshots, last, slots }))
    }

    /// Manifests go first, so that an interrupted deletion leaves nothing that looks restorable.
    pub async fn delete(&self, store: &Store) -> Result<(), Error> {
        store.delete_folder(&self.key("snapshots")).await?;
        store.delete_folder(&self.key("")).await
    }

    fn node_folder(&self) -> String {
        format!("{}/{}.{}", self.shard_folder(), self.region, self.node)
    }
}

impl Segment {
    /// The object's name in the folder `log`.
    pub fn name(self) -> String {
        format!("{:012}-{:013}", self.number, self.until_ms)
    }
}

impl Snapshot {
    /// The name of the manifest in the folder `snapshots`, and of the parts' folder in `rows`.
    pub fn name(self) -> String {
        format!("{:013}-{:012}", self.from_ms, self.first_segment)
    }
}

/// Every timeline in the archive, by cluster, shard, node and age.
pub async fn timelines(store: &Store) -> Result<Vec<Timeline>, Error> {
    let mut timelines: Vec<Timeline> = Vec::new();
    for cluster in store.folders("").await?.into_iter().filter(|name| name.contains('.')) {
        timelines.extend(timelines_of(store, &cluster).await?);
    }
    Ok(timelines)
}

/// The timelines in one cluster's folder.
pub async fn timelines_of(store: &Store, cluster: &str) -> Result<Vec<Timeline>, Error> {
    let mut timelines: Vec<Timeline> = Vec::new();
    for shard in shard_folders(store, cluster).await? {
        for name in store.folders(&folder_of(cluster, shard)).await? {
            let Some((region, Ok(node))) = name.rsplit_once('.').map(|(region, id)| (region, id.parse())) else {
                continue;
            };
            let (cluster, region) = (cluster.to_owned(), region.to_owned());
            let of_node = Timeline { cluster, shard, region, node, began_ms: 0, replaced_ms: None };
            timelines.extend(of_node.siblings(store).await?);
        }
    }
    let replaced_ms = |old: &Timeline| timelines.iter().filter_map(|new| new.replaces_from(old)).min();
    Ok(timelines.iter().map(|it| Timeline { replaced_ms: replaced_ms(it), ..it.clone() }).collect())
}

/// The folders of a cluster that can have nodes: its own, followed by those of its shards.
async fn shard_folders(store: &Store, cluster: &str) -> Result<Vec<Option<ShardFolder>>, Error> {
    let parse = |name: &String| {
        let (number, rest) = name.strip_prefix("shard-")?.split_once('.')?;
        let (generation, split) = numbers(rest)?;
        Some(ShardFolder { number: number.parse().ok()?, generation, split })
    };
    Ok([None].into_iter().chain(store.folders(cluster).await?.iter().filter_map(parse).map(Some)).collect())
}

fn folder_of(cluster: &str, shard: Option<ShardFolder>) -> String {
    match shard {
        Some(ShardFolder { number, generation, split }) => format!("{cluster}/shard-{number}.{generation}-{split}"),
        None => cluster.to_owned(),
    }
}

/// Creates the object that marks the archive, unless it exists.
pub async fn mark(store: &Store) -> Result<(), Error> {
    if store.get(MARKER).await?.is_none() { store.put(MARKER, MARKER_TEXT.into()).await } else { Ok(()) }
}

/// Those of the timelines that can be restored.
pub async fn restorable(store: &Store, timelines: &[Timeline]) -> Result<Vec<Restorable>, Error> {
    let mut found = Vec::new();
    for timeline in timelines {
        found.extend(timeline.restorable(store).await?);
    }
    Ok(found)
}

fn numbers(name: &str) -> Option<(u64, u64)> {
    let (first, second) = name.split_once('-')?;
    Some((first.parse().ok()?, second.parse().ok()?))
}

const MARKER_TEXT: &str = "This is a Lightcone archive. `lightcone restore-points` lists what it can restore.\n";
