//! Uploads snapshots beside the log, and deletes what is older than the archive's retention.

use std::sync::Arc;

use lc_core::Hlc;
use lc_node::Node;
use lc_node::archive::Continuity;
use tokio::task::JoinHandle;

use super::refused;
use crate::Error;
use crate::archive::listing::{Snapshot, Timeline};
use crate::archive::objects::{SegmentHeader, SnapshotHeader};
use crate::archive::store::Store;
use crate::server::config::ArchiveTarget;

/// The snapshots of the timeline that is being written. Dropping it cancels an upload.
pub struct Snapshots {
    /// The times of the first and the newest snapshot that this process knows, Unix ms.
    taken_ms: Option<(u64, u64)>,
    upload: Option<JoinHandle<Result<u64, Error>>>,
    /// When the last upload failed, and why.
    failure: Option<(u64, String)>,
}

impl Snapshots {
    /// For a timeline whose newest snapshot has this time.
    pub fn after(newest_ms: Option<u64>) -> Snapshots {
        Snapshots { taken_ms: newest_ms.zip(newest_ms), upload: None, failure: None }
    }

    /// The time of a snapshot that is no later than any other one that this process has taken.
    pub fn first_ms(&self) -> Option<u64> {
        self.taken_ms.map(|(first, _)| first)
    }

    /// The time of the newest snapshot.
    pub fn newest_ms(&self) -> Option<u64> {
        self.taken_ms.map(|(_, newest)| newest)
    }

    /// Takes the result of a finished upload, and starts one if it is due. `first_segment` is the number of the log's
    /// next segment. Fails from a failed upload until the next successful one.
    pub async fn tend(
        &mut self,
        node: &Arc<Node>,
        target: &ArchiveTarget,
        (timeline, continuity, first_segment): (&Timeline, &Continuity, u64),
        now_ms: u64,
    ) -> Result<(), Error> {
        if let Some(upload) = self.upload.take_if(|upload| upload.is_finished()) {
            match upload.await.unwrap_or_else(|error| Err(Error::Asked(error.to_string()))) {
                Ok(from_ms) => {
                    (self.taken_ms, self.failure) = (Some((self.first_ms().unwrap_or(from_ms), from_ms)), None)
                }
                Err(error) => self.failure = Some((now_ms, format!("snapshot: {error}"))),
            }
        }
        let is_due = self.newest_ms().is_none_or(|newest_ms| newest_ms + target.snapshot_interval_ms <= now_ms);
        let has_rested = self.failure.as_ref().is_none_or(|(at_ms, _)| at_ms + RETRY_MS <= now_ms);
        if self.upload.is_none() && is_due && has_rested {
            let (node, target, timeline, continuity) =
                (node.clone(), target.clone(), timeline.clone(), continuity.clone());
            self.upload = Some(tokio::spawn(async move {
                let from_ms = upload(&node, &target.store, (&timeline, &continuity, first_segment)).await?;
                let horizon_ms = from_ms.saturating_sub(target.retain_ms);
                if let Err(error) = prune(&target.store, (&timeline, &continuity), horizon_ms).await {
                    tracing::warn!(%error, "cannot delete old parts of the archive; retrying after the next snapshot");
                }
                Ok(from_ms)
            }));
        }
        self.failure.as_ref().map_or(Ok(()), |(_, why)| Err(Error::Asked(why.clone())))
    }
}

impl Drop for Snapshots {
    fn drop(&mut self) {
        self.upload.iter().for_each(JoinHandle::abort);
    }
}

/// Returns the snapshot's time.
async fn upload(
    node: &Node,
    store: &Store,
    (timeline, continuity, first_segment): (&Timeline, &Continuity, u64),
) -> Result<u64, Error> {
    delete_orphaned_rows(store, timeline).await?;
    let mut rows = node.archive_snapshot(&continuity.location).await.map_err(refused)?;
    if rows.state.continuity != *continuity {
        return Err(Error::Asked("a state transfer or a change of placement has interrupted it".to_owned()));
    }
    let snapshot = Snapshot { from_ms: rows.state.at_ms.max(Hlc(rows.checkpoint.hlc).ms() + 1), first_segment };
    let mut parts = 0;
    while let Some(records) = rows.next_rows().await.map_err(refused)? {
        store.write(&timeline.part_key(snapshot, parts), &(), records).await?;
        parts += 1;
    }
    let header = SnapshotHeader { discards: rows.state.definitions().discards, checkpoint: rows.checkpoint, parts };
    store.write(&timeline.snapshot_key(snapshot), &header, Vec::new()).await?;
    tracing::info!(parts, "the archive has a new snapshot");
    Ok(snapshot.from_ms)
}

/// Deletes everything of this node that no restore to `horizon_ms` or later needs. Manifests go first, so that an
/// interrupted deletion leaves nothing that looks restorable.
async fn prune(store: &Store, (current, continuity): (&Timeline, &Continuity), horizon_ms: u64) -> Result<(), Error> {
    let mut has_base = false;
    for timeline in current.namesakes(store).await?.iter().rev().filter(|it| it.began_ms <= current.began_ms) {
        // Below format level 14, the shards of a split share one folder.
        let has_own_folder = timeline.shard == current.shard && (current.shard.is_some() || continuity.split.is_none());
        if !has_own_folder && !is_written_by(store, timeline, continuity.instance).await? {
            continue;
        }
        let snapshots = timeline.snapshots(store).await?;
        let base = snapshots.iter().rposition(|snapshot| snapshot.from_ms <= horizon_ms);
        if has_base || snapshots.is_empty() {
            store.delete_folder(&timeline.key("snapshots")).await?;
            store.delete_folder(&timeline.key("")).await?;
        } else if let Some(base) = base {
            has_base = true;
            let older: Vec<String> = snapshots[..base].iter().map(|snapshot| snapshot.name()).collect();
            store.delete(&timeline.key("snapshots"), &older).await?;
            delete_orphaned_rows(store, timeline).await?;
            // The segment before the snapshot's first one stays, so that the log is never empty.
            let segments = timeline.segments(store, 0).await?.into_iter();
            let older = segments.filter(|segment| segment.number + 1 < snapshots[base].first_segment);
            store.delete(&timeline.key("log"), &older.map(|segment| segment.name()).collect::<Vec<_>>()).await?;
        }
    }
    Ok(())
}

/// Whether the data directory with this number has written the timeline. False if its last segment is unreadable.
async fn is_written_by(store: &Store, timeline: &Timeline, instance: u64) -> Result<bool, Error> {
    let Some(last) = timeline.segments(store, 0).await?.pop() else { return Ok(false) };
    match store.read::<SegmentHeader>(&timeline.segment_key(last)).await {
        Ok((header, _)) => Ok(header.continuity.instance == instance),
        Err(Error::Usage(_) | Error::Key(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Deletes the rows of snapshots that were interrupted or deleted.
async fn delete_orphaned_rows(store: &Store, timeline: &Timeline) -> Result<(), Error> {
    let complete: Vec<String> = timeline.snapshots(store).await?.into_iter().map(Snapshot::name).collect();
    for name in store.folders(&timeline.key("rows")).await?.iter().filter(|name| !complete.contains(name)) {
        store.delete_folder(&timeline.key(&format!("rows/{name}"))).await?;
    }
    Ok(())
}

/// Each attempt flushes the store and reads its rows.
const RETRY_MS: u64 = 5000;
