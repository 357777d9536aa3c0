//! What a node gives to continuous backup: its journal entries and snapshots of its rows, without the data that the
//! archive's location must not have. The caller stores them.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_backup::{Checkpoint, Continuity, Definitions, Discards, TableList, Vector, vector_of};
use lc_catalogue::Catalogue;
use lc_core::{Level, NodeId, Numbering};
use lc_db::Ownership;
use lc_journal::{Position, ReadJob};
use lc_member::backup::{Item, items, put_entry, put_row};
use lc_member::{ArchiveMoment, Member, entry_for_archive, frozen_rows, is_row_for_archive};
pub use lc_member::{Reached, Survey, slot_of_row};
use lc_policy::{SlotSet, Tables};
use lc_store::Frozen;
use parking_lot::Mutex;

use crate::admin::Refusal;
use crate::{Node, task};

/// A node at one moment, as its archive sees it.
#[derive(Clone)]
pub struct State {
    /// The cluster's short id.
    pub cluster_id: String,
    /// The moment, Unix ms.
    pub at_ms: u64,
    /// The node has the writes of all nodes from before this time; `None` if that is unknown.
    pub complete_ms: Option<u64>,
    /// The records at that moment.
    pub checkpoint: Checkpoint,
    /// The end of the journal at that moment.
    pub position: Position,
    /// See [`Continuity`].
    pub continuity: Continuity,
    /// False during a state transfer, a repair or a rollback.
    pub is_fit_for_snapshot: bool,
    tables: Arc<Tables>,
    /// At least as new as `tables`.
    catalogue: Arc<Catalogue>,
    level: u32,
    /// The moment by the monotonic clock.
    at: Duration,
}

/// The node's last state that belongs to its archive's current timeline. The archiver notices the end of a timeline only
/// afterwards, and needs this state to complete the log.
#[derive(Default)]
pub struct TimelineEnd(Mutex<Option<State>>);

impl TimelineEnd {
    /// Follows the timeline that has `state`, instead of the previous one.
    pub fn follow(node: &Node, state: &State) {
        ArchiveMoment::forget_transfers(&mut node.member.write());
        *node.timeline_end.0.lock() = Some(state.clone());
    }

    /// The state just before the event that has ended the timeline, or else the present one. It has no digest.
    pub fn state(node: &Node) -> Option<State> {
        TimelineEnd::advance(node, node.control_plane.catalogue());
        node.timeline_end.0.lock().clone()
    }

    /// Must run before each change of the member's tables, with the catalogue from before that change.
    pub(crate) fn advance(node: &Node, catalogue: Arc<Catalogue>) {
        let mut end = node.timeline_end.0.lock();
        let Some(end) = end.as_mut() else { return };
        let member = node.member.read();
        if let Ok(moment) = ArchiveMoment::before_transfers(&member, node.now())
            && moment.at > end.at
            && let Ok(state) = State::of(node, &member, &moment, catalogue, &end.continuity.location)
            && (&state.continuity, &state.cluster_id) == (&end.continuity, &end.cluster_id)
        {
            *end = state;
        }
    }
}

/// Consecutive journal entries.
pub struct Entries {
    /// The entries, as records of a backup.
    pub records: Vec<u8>,
    /// The version vector after them.
    pub vector: Vector,
    /// The journal position after them.
    pub next: Position,
}

/// The rows of a node at one moment. The store keeps their old versions while this exists.
pub struct Snapshot {
    /// The node at a moment after the rows were frozen.
    pub state: State,
    /// The state of the rows.
    pub checkpoint: Checkpoint,
    frozen: Arc<dyn Frozen>,
    after: Bytes,
}

impl Node {
    /// The node's state for an archive that is stored in the region `location`.
    pub fn archive_state(&self, location: &str) -> Result<State, Refusal> {
        self.state_of(&self.member.read(), location)
    }

    /// The journal position from which all entries after `vector` can be read; `None` if some are gone.
    pub fn journal_after(&self, vector: &Vector) -> Option<Position> {
        self.member.read().journal_after(&vector_of(vector))
    }

    /// Lets the node delete the journal before `position`, as far as the archive is concerned.
    pub fn set_archived(&self, position: Position) {
        self.member.write().keep_journal_for_archive(position);
    }

    /// Reads the next entries after `vector`, from the position `from` up to at most the moment of `state`. Returns
    /// once that moment is durable. `None` if the journal no longer has the entries. Safe to drop.
    pub async fn archive_entries(
        &self,
        state: &State,
        from: Position,
        vector: &Vector,
    ) -> Result<Option<Entries>, Refusal> {
        let mut entries = Entries { records: Vec::new(), vector: vector.clone(), next: from };
        if self.member.read().durable() < state.position {
            self.wakeup.urgent();
            self.durable(state.position).await.map_err(Refusal::unavailable)?;
        }
        if from >= state.position {
            return Ok(Some(entries));
        }
        let (job, state) = (self.member.read().prepare_backup_read(from, ENTRIES_BYTES), state.clone());
        let read = task::spawn_blocking(move || entries.read(job?, &state).map(|()| entries));
        match read.await.map_err(Refusal::unavailable)? {
            Ok(entries) => Ok(Some(entries)),
            Err(lc_member::Error::Journal(lc_journal::Error::Gone { .. } | lc_journal::Error::Corrupt { .. })) => {
                Ok(None)
            }
            Err(error) => Err(Refusal::unavailable(error)),
        }
    }

    /// Flushes and freezes the rows. Safe to drop.
    pub async fn archive_snapshot(&self, location: &str) -> Result<Snapshot, Refusal> {
        let before = self.archive_state(location)?;
        self.audit(lc_audit::Event::new(
            "export",
            format!("copy all records and later writes to an archive in {location}"),
        ));
        self.flush_for_backup().await?;
        let member = self.member.read();
        let state = self.state_of(&member, location)?;
        // The flush must have begun and ended with rows that the journal explains.
        if !before.is_fit_for_snapshot || !state.is_fit_for_snapshot || before.continuity != state.continuity {
            return Err(Refusal::unavailable("a state transfer or a repair is changing this node's records"));
        }
        let (frozen, moment) = member.freeze().map_err(Refusal::unavailable)?;
        let checkpoint = Checkpoint::of(&moment, !state.is_filtered(&self.config.region));
        Ok(Snapshot { state, checkpoint, frozen, after: Bytes::new() })
    }

    fn state_of(&self, member: &Member, location: &str) -> Result<State, Refusal> {
        let moment = ArchiveMoment::of(member, self.now()).map_err(Refusal::unavailable)?;
        let state = State::of(self, member, &moment, self.control_plane.catalogue(), location)?;
        let is_fit_for_snapshot = member.is_fit_for_snapshot().map_err(Refusal::unavailable)?;
        let has_digest = is_fit_for_snapshot && !member.is_digest_pending() && state.continuity.received.is_empty();
        Ok(State { checkpoint: Checkpoint::of(&moment.records, has_digest), is_fit_for_snapshot, ..state })
    }
}

/// Whether the node's archive, if it has one, has its shard's change of slots at this time and all entries before it.
pub(crate) fn is_archived(node: &Node, at_ms: u64) -> bool {
    node.shards.archived_slots_ms.lock().is_none_or(|archived_ms| archived_ms >= at_ms)
}

/// Notes the time of the last change of slots that the node's archive can restore; 0 if there is none yet.
pub fn set_archived_slots(node: &Node, at_ms: u64) {
    *node.shards.archived_slots_ms.lock() = Some(at_ms);
}

impl State {
    /// The state for a log segment. It says nothing of the rows, which may have changed since `moment`.
    fn of(
        node: &Node,
        member: &Member,
        moment: &ArchiveMoment,
        catalogue: Arc<Catalogue>,
        location: &str,
    ) -> Result<State, Refusal> {
        let (tables, known, region) = (node.tables(), node.known(), &node.config.region);
        let has_joined = node.control_plane.has_place(&catalogue) && !node.control_plane.restored.is_pending();
        // Until the catalogue names a new shard, its records would pass for those of a whole cluster.
        let is_shard = node.config.shard.founds.is_some() || catalogue.is_restored_shard();
        let knows_slots = !is_shard || tables.shard().is_some() && node.shards.ownership() != Ownership::Starting;
        let cluster = catalogue.common_id().filter(|_| has_joined && knows_slots && tables.version > 0);
        let has_had_others =
            tables.shard().is_some_and(|it| !it.slots.is_all() || !tables.slot_moves().history.is_empty());
        let cluster = cluster.ok_or_else(|| Refusal::unavailable("this node has not joined its cluster yet"))?;
        let left_out = tables.restricted().iter().filter(|it| !it.is_held_in(region) || !it.is_held_in(location));
        let names = |keep: &dyn Fn(&lc_policy::Table) -> bool| -> Vec<String> {
            left_out.clone().filter(|table| keep(table)).map(|table| table.name.clone()).collect()
        };
        let continuity = Continuity {
            instance: node.control_plane.instance(),
            transfers: moment.transfers,
            split: Some(tables.splits().last_version).filter(|version| *version > 0),
            shard: tables.shard().map(|it| it.number).filter(|_| has_had_others && tables.level() >= Level::LIFECYCLE),
            location: location.to_owned(),
            left_out: names(&|_| true),
            tagged: names(&|table| table.policy.hash_tags),
            received: names(&|table| table.receives(region)),
        };
        let now_ms = member.right_ms(node.wall_ms());
        let at_ms = now_ms.saturating_sub(node.now().saturating_sub(moment.at).as_millis() as u64);
        let mut ages = known.peers.iter().map(|peer| moment.staleness.get(&NodeId(peer.node_id)));
        let staleness = ages.try_fold(Duration::ZERO, |worst, age| Some(worst.max(*age?)));
        let staleness_ms = staleness.map(|staleness| staleness.as_millis() as u64 + CLOCK_MARGIN_MS);
        Ok(State {
            cluster_id: cluster,
            at_ms,
            complete_ms: staleness_ms.map(|staleness_ms| at_ms.saturating_sub(staleness_ms)),
            checkpoint: Checkpoint::of(&moment.records, false),
            position: moment.records.position,
            continuity,
            is_fit_for_snapshot: false,
            level: catalogue.level().max(member.identity().level).0,
            tables,
            catalogue,
            at: moment.at,
        })
    }

    /// See [`Catalogue::generation`].
    pub fn generation(&self) -> u64 {
        self.catalogue.generation()
    }

    /// Whether this shard was removed from the cluster.
    pub fn is_removed_shard(&self, number: u16) -> bool {
        self.catalogue.growth().removed.contains(&number)
    }

    /// The shard's latest slots, each with the time from which it has them, oldest first.
    pub fn slot_history(&self) -> Vec<(u64, SlotSet)> {
        match self.tables.shard().filter(|_| self.continuity.shard.is_some()) {
            Some(shard) if self.tables.slot_moves().history.is_empty() => vec![(0, shard.slots.clone())],
            _ => self.tables.slot_moves().history.clone(),
        }
    }

    /// The version of the catalogue.
    pub fn catalogue_version(&self) -> u64 {
        self.tables.version
    }

    /// The tables and discarded writes at this moment.
    pub fn definitions(&self) -> Definitions {
        let (tables, discards) = (TableList::of(&self.tables), Discards::of(self.tables.homes()));
        let lc_catalogue::BackupParts { access, setup, provenance } = self.catalogue.backup_parts();
        let legacy_numbering = Numbering::of_process() == Numbering::Legacy;
        let provenance = provenance.filter(|_| self.tables.level() >= Level::LIFECYCLE);
        let mut nodes = BTreeMap::new();
        for node in self.catalogue.active_nodes().filter(|_| self.continuity.shard.is_some()) {
            *nodes.entry(node.region.clone()).or_default() += 1;
        }
        Definitions { nodes, tables, discards, level: self.level, access, setup, legacy_numbering, provenance }
    }

    /// Whether a node in `region` has rows that the archive must not have.
    fn is_filtered(&self, region: &str) -> bool {
        self.tables.not_received_in(&self.continuity.location).any(|table| table.receives(region))
    }
}

impl Entries {
    fn read(&mut self, job: ReadJob, state: &State) -> Result<(), lc_member::Error> {
        let mut outcome = Ok(());
        let next = job.run(|record| {
            if record.position >= state.position {
                return ControlFlow::Break(());
            }
            if self.vector.get(&record.replica).is_none_or(|last| *last < record.seq) {
                self.vector.insert(record.replica, record.seq);
                outcome = entry_for_archive(record.payload, &state.tables, &state.continuity.location)
                    .map(|entry| put_entry(&mut self.records, record.next.0, &entry));
            }
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        self.next = next.min(state.position);
        outcome.map_err(|source| lc_member::Error::Malformed { what: "journal entry", source })
    }
}

impl Snapshot {
    /// The next rows as records of a backup, about 4 MiB of them; `None` after the last row. If the future is dropped,
    /// the next call returns the same rows.
    pub async fn next_rows(&mut self) -> Result<Option<Vec<u8>>, Refusal> {
        let (frozen, after, state) = (self.frozen.clone(), self.after.clone(), self.state.clone());
        let is_filtered = self.checkpoint.digest.is_none();
        let read = task::spawn_blocking(move || {
            let (all, location) = (frozen_rows(frozen.as_ref(), &after, ROWS_BYTES)?, &state.continuity.location);
            let (mut kept, mut last) = (Vec::with_capacity(all.len()), None);
            for item in items(&all.into(), 0) {
                let Ok(Item::Row(key, value)) = item else { unreachable!("frozen_rows writes only rows") };
                if !is_filtered || is_row_for_archive(&key, &state.tables, location) {
                    put_row(&mut kept, &key, &value);
                }
                last = Some(key);
            }
            Ok::<_, lc_member::Error>(last.map(|last| (kept, last)))
        });
        let Some((rows, last)) = read.await.map_err(Refusal::unavailable)?.map_err(Refusal::unavailable)? else {
            return Ok(None);
        };
        self.after = last;
        Ok(Some(rows))
    }
}

/// Another node's clock may be a little behind, and so may be the timestamps of its later writes.
const CLOCK_MARGIN_MS: u64 = 250;
const ENTRIES_BYTES: usize = 8 << 20;
const ROWS_BYTES: usize = 4 << 20;
