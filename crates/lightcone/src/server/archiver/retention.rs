//! Deletes the parts of an archive that are older than its retention period.

use lc_backup::Continuity;
use lc_node::archive::State;
use tokio::task::JoinHandle;

use crate::Error;
use crate::archive::listing::{self, Snapshot, Timeline};
use crate::archive::objects::SegmentHeader;
use crate::archive::periods::covered_periods;
use crate::archive::store::Store;

/// Prunes once for each snapshot, and again after a failure. Dropping it cancels the pruning.
#[derive(Default)]
pub struct Retention {
    task: Option<JoinHandle<Result<(), Error>>>,
    /// The horizon of the latest attempt, Unix ms.
    horizon_ms: Option<u64>,
    /// When the last attempt failed, and why.
    failure: Option<(u64, String)>,
}

impl Retention {
    /// Whether objects are being deleted.
    pub fn is_running(&self) -> bool {
        self.task.is_some()
    }

    /// When the last attempt failed, Unix ms, and why; `None` if it succeeded.
    pub fn failure(&self) -> Option<&(u64, String)> {
        self.failure.as_ref()
    }

    /// Takes the result of a finished attempt, and starts one if it is due. Never waits.
    pub async fn tend(&mut self, store: &Store, timeline: &Timeline, state: &State, horizon_ms: u64) {
        let now_ms = state.at_ms;
        if let Some(task) = self.task.take_if(|task| task.is_finished()) {
            let outcome = task.await.unwrap_or_else(|error| Err(Error::Asked(error.to_string())));
            if let (Err(error), None) = (&outcome, &self.failure) {
                tracing::warn!(%error, "cannot delete old parts of the archive; will retry");
            }
            self.failure = outcome.err().map(|error| (now_ms, error.to_string()));
        }
        let is_retry_due = self.failure.as_ref().is_some_and(|(at_ms, _)| at_ms + RETRY_MS <= now_ms);
        if self.task.is_none() && (is_retry_due || self.horizon_ms != Some(horizon_ms)) {
            let (store, timeline, state) = (store.clone(), timeline.clone(), state.clone());
            self.horizon_ms = Some(horizon_ms);
            self.task = Some(tokio::spawn(async move {
                prune(&store, (&timeline, &state.continuity), horizon_ms).await?;
                prune_former_shards(&store, &timeline, &state, horizon_ms).await
            }));
        }
    }
}

impl Drop for Retention {
    fn drop(&mut self) {
        self.task.iter().for_each(JoinHandle::abort);
    }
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
            timeline.delete(store).await?;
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

/// Deletes this region's timelines of replaced and removed shards that end before `horizon_ms`. Their nodes are gone.
async fn prune_former_shards(store: &Store, current: &Timeline, state: &State, horizon_ms: u64) -> Result<(), Error> {
    if current.shard.is_none() {
        return Ok(());
    }
    let (mut expired, mut present) = (Vec::new(), Vec::new());
    let mut timelines = listing::timelines_of(store, &current.cluster).await?;
    timelines.retain(|it| it.region == current.region);
    for timeline in timelines {
        if timeline.replaced_ms.is_none() && !timeline.shard.is_some_and(|it| state.is_removed_shard(it.number)) {
            present.extend(Some(timeline).filter(|it| it.shard.is_some()));
        } else if timeline.segments(store, 0).await?.last().map_or(timeline.began_ms, |it| it.until_ms) < horizon_ms {
            expired.push(timeline);
        }
    }
    // Until the present shards are all archived, the old timelines may be the only copy of some slots.
    if !expired.is_empty() && !covered_periods(&listing::restorable(store, &present).await?).is_empty() {
        for timeline in expired {
            timeline.delete(store).await?;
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
pub(super) async fn delete_orphaned_rows(store: &Store, timeline: &Timeline) -> Result<(), Error> {
    let complete: Vec<String> = timeline.snapshots(store).await?.into_iter().map(Snapshot::name).collect();
    for name in store.folders(&timeline.key("rows")).await?.iter().filter(|name| !complete.contains(name)) {
        store.delete_folder(&timeline.key(&format!("rows/{name}"))).await?;
    }
    Ok(())
}

/// Each attempt may list the whole log.
const RETRY_MS: u64 = 600_000;
