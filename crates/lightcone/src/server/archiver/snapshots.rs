//! Uploads snapshots beside the log.

use std::sync::Arc;

use lc_backup::Continuity;
use lc_core::Hlc;
use lc_node::Node;
use lc_node::archive::State;
use tokio::task::JoinHandle;

use super::refused;
use super::retention::{Retention, delete_orphaned_rows};
use crate::Error;
use crate::archive::listing::{Snapshot, Timeline};
use crate::archive::objects::SnapshotHeader;
use crate::archive::store::Store;
use crate::server::config::ArchiveTarget;

/// The snapshots of the timeline that is being written. Dropping it cancels an upload.
pub struct Snapshots {
    /// The times of the first and the newest snapshot that this process knows, Unix ms.
    taken_ms: Option<(u64, u64)>,
    upload: Option<JoinHandle<Result<u64, Error>>>,
    /// When the last upload failed, and why.
    failure: Option<(u64, String)>,
    retention: Retention,
}

impl Snapshots {
    /// For a timeline whose newest snapshot has this time.
    pub fn after(newest_ms: Option<u64>) -> Snapshots {
        Snapshots { taken_ms: newest_ms.zip(newest_ms), upload: None, failure: None, retention: Retention::default() }
    }

    /// The time of a snapshot that is no later than any other one that this process has taken.
    pub fn first_ms(&self) -> Option<u64> {
        self.taken_ms.map(|(first, _)| first)
    }

    /// The time of the newest snapshot.
    pub fn newest_ms(&self) -> Option<u64> {
        self.taken_ms.map(|(_, newest)| newest)
    }

    /// The deletion of older snapshots and their log.
    pub fn retention(&self) -> &Retention {
        &self.retention
    }

    /// Takes the result of a finished upload, and starts one if it is due. `first_segment` is the number of the log's
    /// next segment. Fails from a failed upload until the next successful one.
    pub async fn tend(
        &mut self,
        node: &Arc<Node>,
        target: &ArchiveTarget,
        (timeline, first_segment): (&Timeline, u64),
        state: &State,
    ) -> Result<(), Error> {
        let (continuity, now_ms) = (&state.continuity, state.at_ms);
        if let Some(upload) = self.upload.take_if(|upload| upload.is_finished()) {
            match upload.await.unwrap_or_else(|error| Err(Error::Asked(error.to_string()))) {
                Ok(from_ms) => {
                    (self.taken_ms, self.failure) = (Some((self.first_ms().unwrap_or(from_ms), from_ms)), None)
                }
                Err(error) => self.failure = Some((now_ms, format!("snapshot: {error}"))),
            }
        }
        // Pruning and uploading take turns, because the rows of an unfinished snapshot look orphaned.
        if let Some(newest_ms) = self.newest_ms().filter(|_| self.upload.is_none()) {
            let horizon_ms = newest_ms.saturating_sub(target.retain_ms);
            self.retention.tend(&target.store, timeline, state, horizon_ms).await;
        }
        let is_due = self.newest_ms().is_none_or(|newest_ms| newest_ms + target.snapshot_interval_ms <= now_ms);
        let has_rested = self.failure.as_ref().is_none_or(|(at_ms, _)| at_ms + RETRY_MS <= now_ms);
        if self.upload.is_none() && !self.retention.is_running() && is_due && has_rested {
            let (node, target, timeline, continuity) =
                (node.clone(), target.clone(), timeline.clone(), continuity.clone());
            self.upload = Some(tokio::spawn(async move {
                upload(&node, &target.store, (&timeline, &continuity, first_segment)).await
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
    // A bucket that refuses deletions must still get snapshots. Pruning deletes these rows later, or raises the alarm.
    if let Err(error) = delete_orphaned_rows(store, timeline).await {
        tracing::debug!(%error, "cannot delete the rows of an interrupted snapshot");
    }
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

/// Each attempt flushes the store and reads its rows.
const RETRY_MS: u64 = 5000;
