//! The timeline that a node is writing.

use std::sync::Arc;

use lc_backup::{Checkpoint, Continuity, Definitions, Vector};
use lc_node::archive::State;
use lc_node::{Node, Position, SlotSet};
use lc_policy::SlotMoves;

use super::erasures::Erasures;
use super::refused;
use super::snapshots::Snapshots;
use crate::Error;
use crate::archive::listing::{self, Segment, ShardFolder, Timeline};
use crate::archive::objects::SegmentHeader;
use crate::archive::store::Store;
use crate::server::config::ArchiveTarget;

/// The end of a timeline's log. It advances only after an upload has succeeded, so every failure can be retried.
pub struct Log {
    store: Store,
    timeline: Timeline,
    continuity: Continuity,
    /// The number of the next segment.
    next: u64,
    /// The time in the name of the last segment, Unix ms.
    until_ms: u64,
    /// When entries were last uploaded, Unix ms.
    entries_ms: u64,
    /// The archived entries, and the journal position after them.
    vector: Vector,
    position: Position,
    tables: Option<Uploaded>,
    /// The shard's last archived slots, with the time from which it has them.
    slots: Option<(u64, SlotSet)>,
    /// The last empty segment that was not due, with its time.
    skipped: Option<(u64, SegmentHeader)>,
    snapshots: Snapshots,
    erasures: Erasures,
}

/// The table definitions that were uploaded last.
struct Uploaded {
    definitions: Definitions,
    /// The catalogue version in their name.
    version: u64,
    /// The latest catalogue version that is known to have the same definitions.
    same_until: u64,
}

/// The outcome of [`Log::append`].
#[derive(PartialEq, Eq)]
pub enum Appended {
    /// The archive has every entry.
    All,
    /// The journal lacks some entries, so this timeline cannot continue.
    EntriesGone,
}

impl Log {
    /// Begins a timeline at the moment of `state`.
    pub async fn begin(node: &Node, store: &Store, state: &State) -> Result<Log, Error> {
        node.set_archived(state.position);
        if !state.is_fit_for_snapshot {
            return Err(Error::Asked("waiting for a state transfer, a repair or a rollback to finish".to_owned()));
        }
        let mut timeline = timeline_of(node, state);
        // The newest timeline must sort last, even after the clock went back.
        let last = timeline.siblings(store).await?.pop();
        timeline.began_ms = last.map_or(0, |last| last.began_ms + 1).max(state.at_ms);
        listing::mark(store).await?;
        Ok(Log::at(store, timeline, state, (state.checkpoint.vector.clone(), state.position)))
    }

    /// Continues the node's last timeline, if the journal can.
    pub async fn resume(node: &Node, store: &Store, state: &State) -> Result<Option<Log>, Error> {
        let Some(timeline) = timeline_of(node, state).siblings(store).await?.pop() else { return Ok(None) };
        let Some(found) = timeline.restorable(store).await? else { return Ok(None) };
        let header = match store.read::<SegmentHeader>(&timeline.segment_key(found.last)).await {
            Ok((header, _)) if header.continuity == state.continuity => header,
            Err(error @ Error::Key(lc_keys::Error::Unavailable { .. })) => return Err(error),
            // A segment that is corrupt, or whose key is gone, ends its timeline.
            Ok(_) | Err(Error::Usage(_) | Error::Key(_)) => return Ok(None),
            Err(error) => return Err(error),
        };
        let Some(position) = node.journal_after(&header.end.vector) else { return Ok(None) };
        let log = Log::at(store, timeline, state, (header.end.vector, position));
        let snapshots = Snapshots::after(found.snapshots.last().map(|newest| newest.from_ms));
        let (next, slots) = (found.last.number + 1, found.slots.last().cloned());
        Ok(Some(Log { next, until_ms: found.last.until_ms, snapshots, slots, ..log })
            .filter(|it| it.continues_to(state)))
    }

    fn at(store: &Store, timeline: Timeline, state: &State, (vector, position): (Vector, Position)) -> Log {
        Log {
            store: store.clone(),
            timeline,
            continuity: state.continuity.clone(),
            next: 0,
            until_ms: 0,
            entries_ms: state.at_ms,
            vector,
            position,
            tables: None,
            slots: None,
            skipped: None,
            snapshots: Snapshots::after(None),
            erasures: Erasures::default(),
        }
    }

    /// Whether journal entries alone lead from this log to `state`.
    pub fn continues_to(&self, state: &State) -> bool {
        self.continuity == state.continuity
            && self.timeline.cluster.ends_with(&state.cluster_id)
            && self.new_slots(state).is_some()
    }

    /// The changes of slots that the archive lacks; `None` if the catalogue may have forgotten some.
    fn new_slots(&self, state: &State) -> Option<Vec<(u64, SlotSet)>> {
        let mut history = state.slot_history();
        let Some(last) = &self.slots else { return Some(history) };
        let next = history.iter().rposition(|it| it == last).map(|at| at + 1);
        Some(history.split_off(next.or((history.len() < SlotMoves::HISTORY_MAX).then_some(0))?))
    }

    /// The time of the last archived change of slots, Unix ms.
    pub fn slots_ms(&self) -> u64 {
        self.slots.as_ref().map_or(0, |(from_ms, _)| *from_ms)
    }

    /// Whether the log has reached a complete snapshot.
    pub fn is_restorable(&self) -> bool {
        self.snapshots.first_ms().is_some_and(|from_ms| from_ms <= self.until_ms)
    }

    /// The time of the newest snapshot.
    pub fn snapshot_ms(&self) -> Option<u64> {
        self.snapshots.newest_ms()
    }

    /// When the last deletion of old objects failed, Unix ms, and why; `None` if it succeeded.
    pub fn prune_failure(&self) -> Option<(u64, String)> {
        self.snapshots.retention().failure().cloned()
    }

    /// Takes the result of a finished snapshot, and starts the next one if it is due.
    pub async fn tend_snapshots(
        &mut self,
        node: &Arc<Node>,
        target: &ArchiveTarget,
        state: &State,
    ) -> Result<(), Error> {
        self.snapshots.tend(node, target, (&self.timeline, self.next), state).await
    }

    /// Uploads the list of erased keys if it has changed.
    pub async fn upload_erasures(&mut self, node: &Node, target: &ArchiveTarget) -> Result<(), Error> {
        self.erasures.upload(node, target, &self.timeline).await
    }

    /// Uploads the entries up to the moment of `state`. An idle node uploads an empty segment now and then, and always
    /// if `is_forced`, as proof that it had no writes.
    pub async fn append(&mut self, node: &Node, state: &State, is_forced: bool) -> Result<Appended, Error> {
        let catalogue_version = self.upload_tables(state).await?;
        let mut slots = self.new_slots(state).unwrap_or_default();
        let idle_ms = if self.timeline.shard.is_some() { SHARD_IDLE_MS } else { IDLE_MS };
        let is_due = is_forced
            || !slots.is_empty()
            || self.vector != state.checkpoint.vector
            || self.until_ms < self.entries_ms + SETTLE_MS
            || self.until_ms + idle_ms <= state.at_ms
            || self.snapshot_ms().is_some_and(|from_ms| self.until_ms < from_ms);
        if !is_due {
            let end = Checkpoint { vector: self.vector.clone(), ..Checkpoint::default() };
            self.skipped = Some((state.at_ms.max(self.until_ms), self.header(end, None, catalogue_version)));
            return Ok(Appended::All);
        }
        self.date_earlier_definitions(catalogue_version).await?;
        loop {
            let entries = node.archive_entries(state, self.position, &self.vector).await.map_err(refused)?;
            let Some(entries) = entries else { return Ok(Appended::EntriesGone) };
            let is_last = entries.next >= state.position;
            if is_last && entries.vector != state.checkpoint.vector || !is_last && entries.next <= self.position {
                return Ok(Appended::EntriesGone);
            }
            let (until_ms, complete_ms, end) = match is_last {
                true => (state.at_ms.max(self.until_ms), state.complete_ms, state.checkpoint.clone()),
                false => (self.until_ms, None, Checkpoint { vector: entries.vector.clone(), ..Checkpoint::default() }),
            };
            for change in slots.iter().filter(|_| is_last) {
                self.timeline.write_slots(&self.store, change, self.next).await?;
            }
            let header = self.header(end, complete_ms, catalogue_version);
            let key = self.timeline.segment_key(Segment { number: self.next, until_ms });
            self.store.write(&key, &header, entries.records).await?;
            if entries.vector != self.vector {
                self.entries_ms = state.at_ms;
            }
            (self.next, self.until_ms) = (self.next + 1, until_ms);
            (self.vector, self.position) = (entries.vector, entries.next);
            node.set_archived(self.position);
            if is_last {
                self.slots = slots.pop().or(self.slots.take());
                return Ok(Appended::All);
            }
        }
    }

    /// Uploads the rest of a timeline that has ended at `end`, as far as the journal still has it.
    pub async fn complete(&mut self, node: &Node, end: &State) -> Result<(), Error> {
        if self.until_ms < end.at_ms && self.continues_to(end) {
            self.append(node, end, true).await?;
        }
        Ok(())
    }

    fn header(&self, end: Checkpoint, complete_ms: Option<u64>, catalogue_version: u64) -> SegmentHeader {
        let (begin, continuity) = (self.vector.clone(), self.continuity.clone());
        let known_version = self.tables.as_ref().map_or(0, |uploaded| uploaded.same_until);
        SegmentHeader { begin, end, complete_ms, catalogue_version, known_version, continuity }
    }

    /// A restore takes the definitions of the first segment at or after its time. So if they change while the node is
    /// idle, the skipped segment must show how long the earlier ones held.
    async fn date_earlier_definitions(&mut self, catalogue_version: u64) -> Result<(), Error> {
        if let Some((until_ms, header)) = &self.skipped
            && header.catalogue_version != catalogue_version
        {
            let key = self.timeline.segment_key(Segment { number: self.next, until_ms: *until_ms });
            self.store.write(&key, header, Vec::new()).await?;
            (self.next, self.until_ms) = (self.next + 1, *until_ms);
        }
        self.skipped = None;
        Ok(())
    }

    /// Uploads the table definitions if they have changed. Returns the version in their name.
    async fn upload_tables(&mut self, state: &State) -> Result<u64, Error> {
        let version = state.catalogue_version();
        if let Some(uploaded) = self.tables.as_ref().filter(|uploaded| uploaded.same_until == version) {
            return Ok(uploaded.version);
        }
        let definitions = state.definitions();
        if let Some(uploaded) = self.tables.as_mut().filter(|uploaded| uploaded.definitions.is_equivalent(&definitions))
        {
            uploaded.same_until = version;
            return Ok(uploaded.version);
        }
        self.store.write(&self.timeline.tables_key(version), &definitions, Vec::new()).await?;
        self.tables = Some(Uploaded { definitions, version, same_until: version });
        // The next segment dates the change.
        self.entries_ms = state.at_ms;
        Ok(version)
    }
}

fn timeline_of(node: &Node, state: &State) -> Timeline {
    let config = node.config();
    // A restored cluster often has the name and the archive of the old one.
    let cluster = format!("{}.{}", config.cluster, state.cluster_id);
    let (generation, split) = (state.generation(), state.continuity.split.unwrap_or(0));
    let shard = state.continuity.shard.map(|number| ShardFolder { number, generation, split });
    let region = config.region.clone();
    Timeline { cluster, shard, region, node: config.node_id, began_ms: state.at_ms, replaced_ms: None }
}

/// The interval of empty segments.
const IDLE_MS: u64 = 10_000;
/// All shards are restored to one time, so an idle one would hold back the last writes of the others.
const SHARD_IDLE_MS: u64 = 500;
/// Empty segments continue for this long after a write, until they prove that no earlier write is still on its way.
const SETTLE_MS: u64 = 3000;
