//! Moves events and totals from memory to the log's files.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_api::audit::{Access, Flow, Refusal};
use lc_audit::{Content, Event, Log, LogId, fingerprint};
use lc_core::NodeId;
use lc_env::{Disk, RealDisk};

use super::{FINGERPRINT_BYTES, KEYS_BYTES_MAX, Totals};
use crate::{Node, task};

/// Writes the log and rereads the denied users, until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let (mut totals_at, mut prune_at) = (node.now() + TOTALS_EVERY, node.now() + TOTALS_EVERY);
    while !node.is_stopping() {
        node.next_tick(TICK).await;
        if node.access.epoch.load(Ordering::Relaxed) == 0 && node.audit.events.lock().waiting.is_empty() {
            continue;
        }
        let (is_due, prunes) = (node.now() >= totals_at, node.now() >= prune_at);
        let writer = node.clone();
        let written = task::spawn_blocking(move || {
            writer.refresh_access();
            let has_many_keys = writer.audit.totals.lock().keys_bytes > KEYS_BYTES_MAX / 4;
            writer.write_audit(is_due || has_many_keys || !writer.audit.is_on());
            if prunes {
                writer.prune_audit();
            }
        });
        let _ = written.await;
        if prunes {
            prune_at = node.now() + PRUNE_EVERY;
        }
        if is_due {
            totals_at = node.now() + TOTALS_EVERY;
            node.witness_peers().await;
        }
    }
}

impl Node {
    /// The log's directory, if the node has ever written one.
    pub(super) fn audit_disk(&self) -> Result<Option<Arc<dyn Disk>>, lc_env::Error> {
        let directory = self.config.data_dir.join(DIRECTORY);
        Ok(if directory.is_dir() { Some(Arc::new(RealDisk::open(directory)?)) } else { None })
    }

    pub(super) fn log_id(&self, node: u16) -> LogId {
        LogId { node, incarnation: self.control_plane.catalogue().node(NodeId(node)).map_or(0, |it| it.incarnation) }
    }

    /// Runs `act` on the log, which it opens if necessary. Blocks.
    pub(super) fn with_log<T>(&self, act: impl FnOnce(&mut Log) -> Result<T, lc_env::Error>) -> Option<T> {
        let mut slot = self.audit.log.lock();
        let outcome = match slot.take() {
            Some(log) => Ok(log),
            None if self.audit.is_closed.load(Ordering::SeqCst) => return None,
            None => RealDisk::open(self.config.data_dir.join(DIRECTORY)).and_then(|disk| {
                Log::open(Arc::new(disk), self.log_id(self.config.node_id), &self.config.region, self.wall_ms())
            }),
        };
        let outcome = outcome.and_then(|log| act(slot.insert(log)));
        let failure = outcome.as_ref().err().map(ToString::to_string);
        if let (Some(error), None) = (&failure, std::mem::replace(&mut *self.audit.failure.lock(), failure.clone())) {
            tracing::error!(%error, "cannot write the audit log; records wait in memory");
        }
        outcome.ok()
    }

    /// Writes the waiting events, and the totals if asked. Blocks.
    pub(super) fn write_audit(&self, with_totals: bool) {
        self.audit.add(lc_db::SCRIPT_ACCESS.take());
        if with_totals {
            let totals = std::mem::take(&mut *self.audit.totals.lock());
            self.queue_totals(totals);
        }
        if self.audit.events.lock().waiting.is_empty() {
            return;
        }
        self.with_log(|log| {
            let (mut records, bytes, lost) = {
                let events = self.audit.events.lock();
                (events.waiting.clone(), events.bytes, events.lost)
            };
            let (count, now_ms) = (records.len(), self.wall_ms());
            let gap = Event::new("gap", format!("{lost} records were lost, because the disk did not keep up"));
            records.extend((lost > 0).then_some((now_ms, Content::Event(gap))));
            log.append(now_ms, &records)?;
            let mut events = self.audit.events.lock();
            events.waiting.drain(..count);
            (events.bytes, events.lost) = (events.bytes - bytes, events.lost - lost);
            Ok(())
        });
    }

    fn queue_totals(&self, totals: Totals) {
        let (catalogue, now_ms, region) =
            (self.control_plane.catalogue(), self.wall_ms(), || self.config.region.clone());
        let Some(settings) = &catalogue.access().audit else { return };
        let mut flows = Vec::new();
        for (route, (frames, bytes)) in totals.flows {
            let table = if route.table.is_empty() { "*".to_owned() } else { route.table };
            let (to, reason, crosses_border) = (route.to.to_string(), route.reason.to_owned(), route.crosses_border);
            flows.push(Flow { from: region(), to, table, reason, crosses_border, frames, bytes });
        }
        if !flows.is_empty() {
            let bytes = flows.len() * ROW_BYTES;
            self.audit.push(now_ms, Content::Flows { flows }, bytes);
        }
        for ((user, table), ([reads, writes, refused], keys)) in totals.access {
            let mut keys: Vec<String> = keys.iter().map(|key| fingerprint(settings.secret.bytes(), key)).collect();
            // The order of the keys would tell something about them.
            keys.sort_unstable();
            let (access, bytes) =
                (Access { region: region(), user, table, reads, writes, refused }, keys.len() * FINGERPRINT_BYTES);
            self.audit.push(now_ms, Content::Access { access, keys }, ROW_BYTES + bytes);
        }
        for ((user, action, code), count) in totals.refusals {
            let refusal = Refusal { region: region(), user, action, code: code.to_owned(), count };
            self.audit.push(now_ms, Content::Refusal(refusal), ROW_BYTES);
        }
        if totals.keys_lost > 0 {
            let detail = format!("{} accesses were counted without their keys, for lack of memory", totals.keys_lost);
            self.audit.push_event(now_ms, Event::new("gap", detail));
        }
    }

    fn prune_audit(&self) {
        if let Some(settings) = self.control_plane.catalogue().access().active_audit() {
            let now_ms = self.wall_ms();
            self.with_log(|log| log.prune(now_ms, now_ms.saturating_sub(u64::from(settings.retain_days) * DAY_MS)));
        }
    }

    /// Writes what is left, and marks the log as complete. Blocks.
    pub(crate) fn close_audit(&self) {
        self.write_audit(true);
        self.audit.is_closed.store(true, Ordering::SeqCst);
        let is_complete = self.audit.events.lock().waiting.is_empty();
        if let Some(Err(error)) = self.audit.log.lock().take().filter(|_| is_complete).map(Log::close) {
            tracing::error!(%error, "the audit log was not closed cleanly");
        }
    }

    /// Opens the log at the start if it is on, so that even a crash before the first record leaves a marked gap. Blocks.
    pub(crate) fn open_audit(&self) {
        if self.audit.is_on() {
            self.with_log(|_| Ok(()));
        }
    }
}

const DIRECTORY: &str = "audit";
const TICK: Duration = Duration::from_millis(500);
const TOTALS_EVERY: Duration = Duration::from_secs(60);
const PRUNE_EVERY: Duration = Duration::from_secs(3600);
const DAY_MS: u64 = 86_400_000;
/// The memory of one row of totals, roughly.
const ROW_BYTES: usize = 256;
