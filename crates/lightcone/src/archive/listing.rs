//! The names of an archive's objects, and the listing of what it holds.
//!
//! A *timeline* is an unbroken log of one node's journal, with snapshots from which the log can be replayed. A node
//! starts another timeline whenever its rows change in another way than by journal entries.

use lc_node::Shard;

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
}

/// The folder of a shard's nodes. Node ids repeat between shards.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShardFolder {
    /// The shard's number, and the slots of all timelines in the folder.
    pub shard: Shard,
    /// Rises whenever the shard gets other slots: the catalogue version of its last split, or 0.
    pub generation: u64,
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
}

impl Restorable {
    /// The earliest time to which it can be restored, Unix ms.
    pub fn start_ms(&self) -> u64 {
        self.snapshots[0].from_ms
    }
}

impl Timeline {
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

    /// Creates the objects that mark the archive and name the shard's slots, unless they exist.
    pub async fn mark(&self, store: &Store) -> Result<(), Error> {
        let slots =
            self.shard.as_ref().map(|it| (format!("{}/{SLOTS}", self.shard_folder()), format!("{}\n", it.shard.slots)));
        for (key, text) in [(MARKER.to_owned(), MARKER_TEXT.to_owned())].into_iter().chain(slots) {
            if store.get(&key).await?.is_none() {
                store.put(&key, text.into_bytes()).await?;
            }
        }
        Ok(())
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
        Ok((!snapshots.is_empty()).then(|| Restorable { timeline: self.clone(), snapshots, last }))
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
    let mut timelines = Vec::new();
    for cluster in store.folders("").await?.into_iter().filter(|name| name.contains('.')) {
        for shard in shard_folders(store, &cluster).await? {
            // A shard's folder looks like a node's, but has no timelines.
            for name in store.folders(&folder_of(&cluster, shard)).await? {
                let Some((region, Ok(node))) = name.rsplit_once('.').map(|(region, id)| (region, id.parse())) else {
                    continue;
                };
                let of_node =
                    Timeline { cluster: cluster.clone(), shard, region: region.to_owned(), node, began_ms: 0 };
                timelines.extend(of_node.siblings(store).await?);
            }
        }
    }
    Ok(timelines)
}

/// The folders of a cluster that can have nodes: its own, followed by those of its shards.
async fn shard_folders(store: &Store, cluster: &str) -> Result<Vec<Option<ShardFolder>>, Error> {
    let mut folders = vec![None];
    for name in store.folders(cluster).await? {
        let parts = name.strip_prefix("shard-").and_then(|rest| rest.split_once('.'));
        let Some((Ok(number), Ok(generation))) = parts.map(|(number, rest)| (number.parse(), rest.parse())) else {
            continue;
        };
        // A region may be called `shard-1` too.
        let key = format!("{cluster}/{name}/{SLOTS}");
        let Some(text) = store.get(&key).await? else { continue };
        let slots = String::from_utf8_lossy(&text).trim().parse();
        let slots = slots.map_err(|why: String| Error::Usage(format!("{}/{key} is corrupt: {why}", store.url())))?;
        folders.push(Some(ShardFolder { shard: Shard { number, slots }, generation }));
    }
    Ok(folders)
}

fn folder_of(cluster: &str, shard: Option<ShardFolder>) -> String {
    match shard {
        Some(ShardFolder { shard, generation }) => format!("{cluster}/shard-{}.{generation}", shard.number),
        None => cluster.to_owned(),
    }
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

/// The object in a shard's folder that has its slots as text. It is not encrypted, so that a listing needs no key.
const SLOTS: &str = "slots";
const MARKER_TEXT: &str = "This is a Lightcone archive. `lightcone restore-points` lists what it can restore.\n";
