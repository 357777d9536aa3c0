//! A backup of this region, read piece by piece: a snapshot of the rows, then the journal up to one moment.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_api::backup_reads::{Backup, BackupEnd, BackupOver, Moment};
use lc_backup::stored;
use lc_core::{Numbering, ReplicaId, VersionVector};
use lc_env::{Random, RealRandom};
use lc_journal::Position;
use lc_member::{BackupMoment, backup, frozen_rows, staleness_of_transactions};
use lc_store::Frozen;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::Refusal;
use crate::{Node, control_plane, task};

/// The one backup that is under way, if any.
#[derive(Default)]
pub(crate) struct Backups {
    running: Mutex<Option<Arc<Running>>>,
}

struct Running {
    id: String,
    /// The frozen rows of a full backup; `None` in an incremental one.
    rows: Option<Arc<dyn Frozen>>,
    /// The state that the backup's entries build on.
    begin: BackupMoment,
    /// Journal position of the first entry.
    position: Position,
    /// The version of the catalogue whose placements determined which rows are here.
    placement_version: u64,
    /// As they were before the rows were flushed.
    unlogged: UnloggedChanges,
    /// The slots that the client expects here, if it backs up all shards together.
    slots: Option<String>,
    state: Mutex<State>,
}

/// Counts the changes of rows that have no entry in the journal. A backup that spans one could not be restored.
#[derive(PartialEq)]
struct UnloggedChanges {
    transfers: u64,
    rows_removed: u64,
}

impl UnloggedChanges {
    fn of(member: &lc_member::Member) -> Result<UnloggedChanges, Refusal> {
        let transfers = member.transfers_begun().map_err(again)?;
        Ok(UnloggedChanges { transfers, rows_removed: member.snapshot().counters.rows_removed_elsewhere })
    }

    /// `None` while such a change is in progress.
    fn when_settled(member: &lc_member::Member) -> Result<Option<UnloggedChanges>, Refusal> {
        member.is_fit_for_snapshot().map_err(again)?.then(|| UnloggedChanges::of(member)).transpose()
    }
}

#[derive(Default)]
struct State {
    /// The end of the backup, once [`Node::end_backup`] has fixed it.
    end: Option<BackupMoment>,
    /// When a request for this backup last came.
    asked: Duration,
}

impl Node {
    /// Begins a backup: `body` is a `NewBackup`. With `after`, the backup has only the entries above it, if the
    /// journal still has all of them. It has every write that was acknowledged before this call, unless `allow_stale` is
    /// set. If the future is dropped half-way, no backup has begun.
    pub async fn begin_backup(&self, body: &Value) -> Result<Value, Refusal> {
        let after = wanted(body)?;
        let slots =
            serde_json::from_value(body["slots"].clone()).map_err(|_| Refusal::invalid("slots: must be text"))?;
        let allows_stale = body["allow_stale"] == true;
        let stale = self.catch_up_for_backup(if allows_stale { STALE_WAIT_MAX } else { CATCH_UP_MAX }).await?;
        if let Some(stale) = stale.as_ref().filter(|_| !allows_stale) {
            return Err(Refusal::unavailable(format!(
                "this node is {stale}, so the backup could lack acknowledged writes; no backup was created. Back up \
                 another region, or retry once this one has caught up. If the others are lost, pass --allow-stale"
            )));
        }
        self.refuse_another_backup()?;
        let unlogged = self.flush_settled().await?;
        let (running, why_full) = self.prepare_backup(after, unlogged, slots)?;
        let told = Backup { stale, ..self.told(&running, why_full.as_deref()) };
        *self.backups.running.lock() = Some(Arc::new(running));
        Ok(told.into())
    }

    /// Rows above `after`, as records; none at the end.
    pub async fn backup_rows(&self, id: &str, after: Bytes) -> Result<Bytes, Refusal> {
        let running = self.running(id)?;
        let Some(rows) = running.rows.clone() else { return Ok(Bytes::new()) };
        let read = task::spawn_blocking(move || frozen_rows(rows.as_ref(), &after, PIECE_BYTES)).await;
        let found = read.map_err(Refusal::unavailable)?;
        found.map(Bytes::from).map_err(again)
    }

    /// Fixes the end of the backup at the current state of the records. Returns once everything up to there is durable.
    pub async fn end_backup(&self, id: &str) -> Result<Value, Refusal> {
        let running = self.running(id)?;
        let end = self.fix_end(&running).await?;
        self.wakeup.urgent();
        self.durable(end.position).await.map_err(Refusal::unavailable)?;
        // Read after the last entry was committed, so no entry needs a higher level.
        let level = Some(control_plane::of_records(self).0);
        let legacy_numbering = Numbering::of_process() == Numbering::Legacy;
        Ok(BackupEnd { end: Moment { level, legacy_numbering, ..moment(&end) } }.into())
    }

    /// Entries from position `from` up to the end, as records; empty once the end is reached.
    pub async fn backup_entries(&self, id: &str, from: u64) -> Result<Bytes, Refusal> {
        let running = self.running(id)?;
        let end = running.state.lock().end.clone();
        let end =
            end.ok_or_else(|| Refusal::invalid("request the backup's end position first: POST /v1/backups/{id}/end"))?;
        let mut from = Position(from).max(running.position);
        let mut out = Vec::new();
        // A range of the journal may hold no wanted entry, so go on until one is found.
        while out.is_empty() && from < end.position {
            let job = self.member.read().prepare_backup_read(from, PIECE_BYTES).map_err(again)?;
            let (covered, upto) = (running.begin.vector.clone(), end.position);
            let read = task::spawn_blocking(move || read_range(job, &covered, upto)).await;
            let (found, next) = read.map_err(Refusal::unavailable)?.map_err(again)?;
            if next <= from {
                break;
            }
            (out, from) = (found, next);
        }
        Ok(out.into())
    }

    /// Ends the backup and releases its snapshot.
    pub fn finish_backup(&self, id: &str) -> Result<Value, Refusal> {
        self.running(id)?;
        *self.backups.running.lock() = None;
        Ok(BackupOver { id: id.to_owned() }.into())
    }

    /// Ends a backup for which no request has come for a while: frozen rows use disk space.
    pub(crate) fn forget_idle_backup(&self) {
        let now = self.now();
        let mut running = self.backups.running.lock();
        if running.as_ref().is_some_and(|running| now.saturating_sub(running.state.lock().asked) > IDLE_MAX) {
            tracing::warn!("aborted a backup because its client stopped reading it");
            *running = None;
        }
    }

    /// Waits for the writes that other nodes had acknowledged before this call. After the timeout it returns how far
    /// this node is behind.
    async fn catch_up_for_backup(&self, timeout: Duration) -> Result<Option<String>, Refusal> {
        let (asked, all_keys) = (self.now(), &[] as &[&[u8]]);
        loop {
            {
                let (member, now) = (self.member.read(), self.now());
                refuse_while_filled(&member)?;
                let waited = now.saturating_sub(asked);
                if member.staleness_of_keys(now, all_keys).is_some_and(|age| age <= waited) {
                    return Ok(None);
                } else if waited >= timeout {
                    return Ok(Some(member.stale_sources(now, all_keys, waited)));
                }
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    fn refuse_another_backup(&self) -> Result<(), Refusal> {
        let now = self.now();
        let running = self.backups.running.lock();
        let busy = running.as_ref().filter(|running| now.saturating_sub(running.state.lock().asked) < BUSY);
        busy.map_or(Ok(()), |running| {
            Err(Refusal::conflict(format!("backup {} is in progress; only one backup can run at a time", running.id)))
        })
    }

    /// Flushes all changed rows. Rows may have been removed without an entry in the journal, so the store must be up to date.
    pub(crate) async fn flush_for_backup(&self) -> Result<(), Refusal> {
        self.member.write().ask_flush();
        let start = self.now();
        while !self.member.read().is_flushed_as_asked() {
            if self.now().saturating_sub(start) > FLUSH_MAX || self.is_stopping() {
                return Err(Refusal::unavailable("timed out flushing the record store"));
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(())
    }

    /// Repeats the flush if rows have changed meanwhile without an entry, because the store may then lack that change.
    async fn flush_settled(&self) -> Result<UnloggedChanges, Refusal> {
        let mut until = None;
        loop {
            let before = UnloggedChanges::when_settled(&self.member.read())?;
            self.flush_for_backup().await?;
            let after = {
                let member = self.member.read();
                refuse_while_filled(&member)?;
                member.placement_settled().ok_or_else(moving)?;
                UnloggedChanges::when_settled(&member)?
            };
            match before.filter(|before| Some(before) == after.as_ref()) {
                Some(unlogged) => return Ok(unlogged),
                None if self.now() > *until.get_or_insert(self.now() + SETTLE_WAIT_MAX) => return Err(repaired()),
                None => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    }

    fn prepare_backup(
        &self,
        after: Option<(VersionVector, u64)>,
        unlogged: UnloggedChanges,
        slots: Option<String>,
    ) -> Result<(Running, Option<String>), Refusal> {
        let member = self.member.read();
        refuse_while_filled(&member)?;
        let placement_version = member.placement_settled().ok_or_else(moving)?;
        let increment = after.map(|(vector, version)| {
            if version != placement_version {
                return Err("a placement has changed, or a failover has happened, since the previous backup".to_owned());
            }
            if self.has_purged_since(&vector) {
                return Err("erased keys have been purged since the previous backup".to_owned());
            }
            let lost = || "the journal no longer has all entries since the previous backup".to_owned();
            member.journal_after(&vector).map(|position| (vector, position)).ok_or_else(lost)
        });
        let (rows, begin, position, why_full) = match increment {
            Some(Ok((vector, position))) => (None, BackupMoment { vector, ..BackupMoment::default() }, position, None),
            other => {
                let (rows, begin) = member.freeze().map_err(again)?;
                let position = begin.position;
                (Some(rows), begin, position, other.and_then(Result::err))
            }
        };
        let state = Mutex::new(State { end: None, asked: self.now() });
        let id = format!("{:016x}", RealRandom.u64());
        Ok((Running { id, rows, begin, position, placement_version, unlogged, slots, state }, why_full))
    }

    /// A restore checks the digest of the end, so this waits for a moment at which the digest is not pending.
    /// The other shards' snapshots may rely on any transaction from before this call, so it also waits for those.
    async fn fix_end(&self, running: &Running) -> Result<BackupMoment, Refusal> {
        let (asked, mut is_behind) = (self.now(), running.slots.is_some());
        while self.now() < asked + END_WAIT_MAX {
            let now = self.now();
            is_behind =
                is_behind && staleness_of_transactions(&self.member.read(), now).is_none_or(|age| asked + age > now);
            {
                let mut state = running.state.lock();
                if state.end.is_none() && !is_behind {
                    state.end = self.end_moment(running)?;
                }
                if let Some(end) = &state.end {
                    return Ok(end.clone());
                }
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Err(Refusal::unavailable(match is_behind {
            true => {
                "this node lags behind a primary, so the backup could divide transactions; retry, or use another region"
            }
            false => "the node is still applying large writes or deletions; retry the backup",
        }))
    }

    fn end_moment(&self, running: &Running) -> Result<Option<BackupMoment>, Refusal> {
        let member = self.member.read();
        refuse_while_filled(&member)?;
        if member.placement_settled() != Some(running.placement_version) {
            return Err(moving());
        }
        if running.slots.is_some() && running.slots != self.tables().shard().map(|shard| shard.slots.to_string()) {
            return Err(Refusal::conflict("slots have moved during the backup"));
        }
        if UnloggedChanges::of(&member)? != running.unlogged {
            return Err(repaired());
        }
        Ok((!member.is_digest_pending()).then(|| member.backup_moment()))
    }

    fn running(&self, id: &str) -> Result<Arc<Running>, Refusal> {
        let running = self.backups.running.lock().clone().filter(|running| running.id == id);
        let running = running
            .ok_or_else(|| Refusal::not_found("no such backup: it has finished or timed out; start a new backup"))?;
        running.state.lock().asked = self.now();
        Ok(running)
    }

    fn told(&self, running: &Running, why_full: Option<&str>) -> Backup {
        let catalogue = self.control_plane.catalogue();
        let lc_catalogue::BackupParts { access, setup, provenance } = catalogue.backup_parts();
        Backup {
            id: running.id.clone(),
            cluster: self.config.cluster.clone(),
            region: self.config.region.clone(),
            node: self.config.node_id,
            kind: if running.rows.is_some() { "full" } else { "increment" }.to_owned(),
            why_full: why_full.map(str::to_owned),
            stale: None,
            begin: moment(&running.begin),
            placement_version: running.placement_version,
            tables: json!(lc_backup::TableList::of(&self.tables())),
            store_bytes: self.store.approximate_bytes(),
            has_erasures: !self.erasure_lists(&self.config.region).is_ok_and(|lists| lists.is_empty()),
            provenance: provenance.map(|provenance| json!(provenance)),
            access: (!access.is_empty()).then(|| json!(access)),
            setup: (!setup.is_empty()).then(|| json!(setup)),
        }
    }
}

/// Records of a range of the journal, without entries that are covered or come after `upto`, and the position of the next range.
fn read_range(
    job: lc_journal::ReadJob,
    covered: &VersionVector,
    upto: Position,
) -> Result<(Vec<u8>, Position), lc_member::Error> {
    let mut out = Vec::new();
    let next = job.run(|record| {
        if record.position >= upto {
            return std::ops::ControlFlow::Break(());
        }
        if record.seq > covered.get(ReplicaId(record.replica)) {
            backup::put_entry(&mut out, record.next.0, &record.payload);
        }
        std::ops::ControlFlow::Continue(())
    })?;
    Ok((out, next))
}

fn wanted(body: &Value) -> Result<Option<(VersionVector, u64)>, Refusal> {
    let Some(after) = body.get("after").filter(|after| !after.is_null()) else { return Ok(None) };
    let wrong = || {
        Refusal::invalid(
            "after: must be an object that maps replicas to sequence numbers, as returned at the end of a backup",
        )
    };
    let mut vector = VersionVector::new();
    for (replica, seq) in after.as_object().ok_or_else(wrong)? {
        let replica = replica.parse().map_err(|_| wrong())?;
        vector.raise(ReplicaId(replica), seq.as_u64().filter(|seq| *seq > 0).ok_or_else(wrong)?);
    }
    let version = body.get("placement_version").and_then(Value::as_u64);
    Ok(Some((vector, version.ok_or_else(|| Refusal::invalid("placement_version: required when after is given"))?)))
}

fn moment(moment: &BackupMoment) -> Moment {
    Moment {
        vector: stored(&moment.vector),
        uncommitted: stored(&moment.uncommitted),
        digest: format!("{:032x}", moment.digest),
        keys: moment.keys,
        hlc: moment.hlc.0,
        level: None,
        legacy_numbering: false,
    }
}

/// The backup has to begin again: its journal was truncated, or the store was opened again.
fn again(error: lc_member::Error) -> Refusal {
    match error {
        lc_member::Error::Journal(lc_journal::Error::Gone { .. }) => {
            Refusal::conflict("the journal was truncated during the backup; start a new backup")
        }
        error => Refusal::unavailable(format!("{error}; start a new backup")),
    }
}

fn refuse_while_filled(member: &lc_member::Member) -> Result<(), Refusal> {
    match member.is_being_filled().map_err(again)? || !member.has_rolled_back() {
        false => Ok(()),
        true => Err(Refusal::conflict(
            "this region is catching up by state transfer; retry when the transfer is complete, or back up \
             another region",
        )),
    }
}

fn repaired() -> Refusal {
    let why =
        "a state transfer, a repair or a clean-up has changed this node's records during the backup; retry shortly";
    Refusal::conflict(why)
}

fn moving() -> Refusal {
    Refusal::conflict(
        "a table's placement has just changed, or this node has just started, and it is still checking its rows \
         against the placements; retry shortly",
    )
}

/// Approximate size of one answer.
const PIECE_BYTES: usize = 4 << 20;
/// A backup with a request within this time is still being taken.
const BUSY: Duration = Duration::from_secs(60);
const IDLE_MAX: Duration = Duration::from_secs(120);
/// Long enough for a failover, and half of the CLI's timeout.
const CATCH_UP_MAX: Duration = Duration::from_secs(15);
/// A healthy node needs a heartbeat and a round trip.
const STALE_WAIT_MAX: Duration = Duration::from_secs(2);
const END_WAIT_MAX: Duration = Duration::from_secs(20);
const SETTLE_WAIT_MAX: Duration = Duration::from_secs(5);
const FLUSH_MAX: Duration = Duration::from_secs(50);
