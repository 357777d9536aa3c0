//! Continuous backup: uploads the node's journal to its archive every second, and a snapshot of its rows every day.
//!
//! Clients never wait for the archive. While it is unreachable, the journal keeps the entries that it lacks, within the
//! limits of journal retention. If they are gone by the time it returns, a new timeline begins.

mod erasures;
mod log;
mod reading;
mod retention;
mod snapshots;

use std::sync::Arc;
use std::time::Duration;

use lc_api::backups::ArchiveStatus;
use lc_node::archive::{State, TimelineEnd, set_archived_slots};
use lc_node::{Node, Sample};
use parking_lot::Mutex;
use tokio::sync::Notify;

use self::log::{Appended, Log};
use super::config::ArchiveTarget;
use super::metrics::{ARCHIVE_FAILURES, ARCHIVE_LAG};
use crate::Error;

/// A node's continuous backup.
pub struct Archiver {
    node: Arc<Node>,
    target: ArchiveTarget,
    started_ms: u64,
    progress: Mutex<Progress>,
    stop: Notify,
    stopped: Notify,
}

#[derive(Default)]
struct Progress {
    /// The archive can restore everything that the node had at this time, Unix ms.
    archived_ms: Option<u64>,
    /// `RESTORE` needs an upload at this time or later, even if the node is idle.
    awaited_ms: Option<u64>,
    snapshot_ms: Option<u64>,
    left_out: Vec<String>,
    error: Option<String>,
    /// When the last deletion of old objects failed, Unix ms, and why.
    prune_failure: Option<(u64, String)>,
    failures: u64,
}

impl Archiver {
    /// Starts to archive the node.
    pub fn start(node: Arc<Node>, target: ArchiveTarget) -> Arc<Archiver> {
        set_archived_slots(&node, 0);
        reading::remove_files(&node);
        let (started_ms, progress) = (node.right_ms(), Mutex::default());
        let archiver =
            Arc::new(Archiver { node, target, started_ms, progress, stop: Notify::new(), stopped: Notify::new() });
        tokio::spawn(archiver.clone().run());
        archiver
    }

    /// Uploads the last entries of a node that is stopping, unless that takes too long.
    pub async fn finish(&self) {
        self.stop.notify_one();
        if tokio::time::timeout(FINISH_TIMEOUT, self.stopped.notified()).await.is_err() {
            tracing::warn!("the archive lacks the last writes; the next start uploads them");
        }
    }

    /// The current state.
    pub fn status(&self) -> ArchiveStatus {
        let now_ms = self.node.right_ms();
        let progress = self.progress.lock();
        ArchiveStatus {
            url: self.target.store.url().to_owned(),
            lag_ms: progress.archived_ms.map(|archived_ms| now_ms.saturating_sub(archived_ms)),
            snapshot_ms: progress.snapshot_ms,
            left_out: progress.left_out.clone(),
            error: progress.error.clone(),
        }
    }

    /// The input of the alarm.
    pub fn reading(&self) -> lc_watch::Archive {
        let ArchiveStatus { url, lag_ms, snapshot_ms, error, .. } = self.status();
        let now_ms = self.node.right_ms();
        let due_ms = snapshot_ms.map(|snapshot_ms| snapshot_ms + self.target.snapshot_interval_ms);
        lc_watch::Archive {
            url,
            lag_ms,
            running_ms: now_ms.saturating_sub(self.started_ms),
            lag_alarm_ms: self.target.lag_alarm_ms,
            is_snapshot_overdue: due_ms.is_some_and(|due_ms| now_ms > due_ms) && error.is_some(),
            error,
            prune_error: self.progress.lock().prune_failure.clone().map(|(_, why)| why),
        }
    }

    /// The metrics.
    pub fn samples(&self) -> Vec<Sample> {
        let lag = self.status().lag_ms.map(|lag_ms| ARCHIVE_LAG.sample(&[], lag_ms as f64 / 1000.0));
        let failures = ARCHIVE_FAILURES.sample(&[], self.progress.lock().failures as f64);
        lag.into_iter().chain([failures]).collect()
    }

    async fn run(self: Arc<Archiver>) {
        let mut every = tokio::time::interval(Duration::from_millis(self.target.interval_ms));
        every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut log = None;
        loop {
            let is_last = tokio::select! {
                _ = every.tick() => false,
                () = self.stop.notified() => true,
            };
            let outcome = self.step(&mut log, is_last).await;
            self.report(outcome.err().map(|error| error.to_string()));
            if is_last {
                drop(log);
                return self.stopped.notify_one();
            }
        }
    }

    /// Brings the archive up to this moment.
    async fn step(&self, slot: &mut Option<Log>, is_last: bool) -> Result<(), Error> {
        let state = self.node.archive_state(&self.target.location).map_err(refused);
        if let Some(end) = TimelineEnd::state(&self.node)
            && let Some(log) = slot.as_mut().filter(|log| !state.as_ref().is_ok_and(|state| log.continues_to(state)))
        {
            log.complete(&self.node, &end).await?;
        }
        let state = state?;
        if slot.take_if(|log| !log.continues_to(&state)).is_some() {
            tracing::info!("records were transferred or a placement has changed; the archive begins a new timeline");
        }
        let log = match slot {
            Some(log) => log,
            None => slot.insert(self.open(&state).await?),
        };
        let is_awaited = self.progress.lock().awaited_ms.is_some();
        if log.append(&self.node, &state, is_last || is_awaited).await? == Appended::EntriesGone {
            *slot = Some(Log::begin(&self.node, &self.target.store, &state).await?);
            return Err(Error::Asked(
                "the journal no longer has all entries that the archive lacks; a new timeline begins".to_owned(),
            ));
        }
        let outcome = log.tend_snapshots(&self.node, &self.target, &state).await;
        let outcome = outcome.and(log.upload_erasures(&self.node, &self.target).await);
        let mut progress = self.progress.lock();
        progress.awaited_ms.take_if(|awaited_ms| is_awaited && *awaited_ms <= state.at_ms);
        (progress.snapshot_ms, progress.left_out) = (log.snapshot_ms(), state.continuity.left_out);
        let prune_failure = log.prune_failure();
        progress.failures += u64::from(prune_failure.is_some() && prune_failure != progress.prune_failure);
        progress.prune_failure = prune_failure;
        if log.is_restorable() {
            progress.archived_ms = Some(state.at_ms);
            set_archived_slots(&self.node, log.slots_ms());
        }
        outcome
    }

    async fn open(&self, state: &State) -> Result<Log, Error> {
        TimelineEnd::follow(&self.node, state);
        match Log::resume(&self.node, &self.target.store, state).await? {
            Some(log) => Ok(log),
            None => Log::begin(&self.node, &self.target.store, state).await,
        }
    }

    fn report(&self, error: Option<String>) {
        let has_joined = self.node.archive_state(&self.target.location).is_ok();
        let mut progress = self.progress.lock();
        match (&progress.error, &error) {
            (None, Some(error)) if has_joined => tracing::warn!(error, "continuous backup failed, and is retried"),
            (Some(_), None) => tracing::info!(url = self.target.store.url(), "continuous backup is running"),
            _ => {}
        }
        progress.failures += u64::from(error.is_some() && has_joined);
        progress.error = error;
    }
}

fn refused(refusal: lc_node::admin::Refusal) -> Error {
    Error::Asked(refusal.to_string())
}

const FINISH_TIMEOUT: Duration = Duration::from_secs(3);
