//! State transfer: fetching records from another region when their entries are no longer available, when a table is
//! added to this region, and when records must be repaired. `lc_repl::ranges` has the protocol, and
//! `crate::member::state_transfer::ranges` applies it to rows. This file chooses when a transfer begins and which
//! records it may touch, and delays its effects until a flush has made the records durable.

pub(crate) mod claims;
pub(crate) mod departed;
pub(crate) mod newcomer;
pub(crate) mod ranges;
pub(crate) mod repair;
pub(crate) mod returning;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{NodeId, ReplicaId, VersionVector, limits, wire::Reader};
use lc_crdt::{Entry, Op, Rows};
use lc_db::Beyond;
use lc_policy::Tables;
use lc_repl::ranges::{CatchUpSettings, MerkleTree, Mode, RangeAnswer, RangeMessage};
use lc_repl::{Input, JournalState, Lacks, Replicator, Time};

use super::slices::batches::Received;
use super::split::is_paused;
use super::storage::disk_repair::is_fetching_missing;
use super::storage::records::{ADOPTED_ROW, Records};
use super::{Member, Outgoing};
use crate::log::sends_after;
use crate::placement::Alone;
use crate::settings::{Peer, Settings};
use crate::wire;
use departed::{Departed, is_everybody_there};
use newcomer::Newcomer;
use ranges::{Do, Here, Purpose, Ranges};
use repair::Repairs;
use returning::Returning;

/// The state of a member's state transfers.
pub(super) struct StateTransfer {
    pub(super) ranges: Ranges,
    /// For each origin, the sequence number up to which entries were never in this journal, because records were
    /// transferred instead.
    pub(super) adopted: VersionVector,
    /// Effects that wait for a flush, and whether that flush has begun.
    waiting: Vec<(AfterFlush, bool)>,
    flushed: Vec<AfterFlush>,
    /// Answers that wait for an earlier one, the backlog, a flush or rows from a bucket, with their senders and sizes.
    postponed: VecDeque<(NodeId, RangeMessage, usize)>,
    /// Tables that arrived here, and the version of their placement.
    arrived: BTreeMap<String, u64>,
    /// The placement version of the table that is being transferred.
    version: u64,
    /// Whether peers are asked not to send entries, because all data is transferred as records.
    paused: bool,
    stranded_since: Option<Time>,
    looked_at: Option<Time>,
    turns: u64,
    /// When the current transfer began.
    began: Time,
    /// When the comparison found which records must be transferred.
    pub(super) comes_since: Option<Time>,
    now: Time,
    /// Removed nodes whose entries may still be available from other nodes.
    pub(super) departed: Departed,
    /// Repairs of rows that differ from a peer's.
    pub(super) repairs: Repairs,
    /// Set until a new node of a region with others has its first records.
    pub(super) newcomer: Option<Newcomer>,
    /// Set until a restarted node has the writes that it missed.
    pub(super) returning: Option<Returning>,
}

/// An effect that transferred records have once they are durable.
#[derive(Clone, PartialEq, Debug)]
enum AfterFlush {
    /// The applied vector rises to this one.
    Adopt(VersionVector),
    /// Writes may be executed on the merged rows.
    Merged,
    /// Records that were lost on this disk have been restored.
    DiskRepaired,
    /// This table is complete here for this version of its placement. An empty name means that a repair has replaced
    /// the differing records.
    Filled { table: String, version: u64 },
}

/// A state transfer in progress, as operators see it.
#[derive(Clone, PartialEq, Debug)]
pub struct StateTransferView {
    /// The peer that sends the records.
    pub from: Option<NodeId>,
    /// The table that is transferred; `None`: all tables.
    pub table: Option<String>,
    /// Whether this is a catch-up, because the missing entries are no longer available.
    pub catches_up: bool,
    /// Whether nothing is replaced, and records are only compared.
    pub only_compares: bool,
    /// Whether the transfer restores records that became unreadable here.
    pub is_disk_repair: bool,
    /// When the transfer began.
    pub began: Time,
    /// When the comparison found which records must be transferred.
    pub comes_since: Option<Time>,
    /// Bytes of records received.
    pub bytes: u64,
    /// Ranges that are left; each may be large or small.
    pub left: usize,
    /// The fraction of the local records that the scan has read so far, from 0 to 1; `None` while there is no scan.
    pub share_looked: Option<f64>,
    /// The fraction of the records that remains to be transferred; `None` until the comparison has finished.
    pub share_left: Option<f64>,
}

impl StateTransfer {
    /// Reads the state from the store. `new` is true if nothing was ever applied here.
    pub(super) fn open(
        records: &Records,
        me: ReplicaId,
        new: bool,
        bytes_per_second: u64,
    ) -> Result<StateTransfer, crate::Error> {
        let mut ranges = Ranges::open(records, me.node(), bytes_per_second)?;
        ranges.is_remote = records.is_remote;
        ranges.set_placement(records, records.tables.placement_version());
        let adopted = match records.get(ADOPTED_ROW)? {
            Some(bytes) => adopted_in(bytes)
                .map_err(|source| crate::Error::Malformed { what: "state transfer metadata", source })?,
            None => VersionVector::new(),
        };
        // Cells that were merged before a crash are in the store, so the doubtful ones can be rewritten.
        let flushed = vec![AfterFlush::Merged];
        Ok(StateTransfer {
            ranges,
            adopted,
            waiting: Vec::new(),
            flushed,
            postponed: VecDeque::new(),
            arrived: BTreeMap::new(),
            version: 0,
            paused: new,
            stranded_since: None,
            looked_at: None,
            turns: 0,
            began: Time::ZERO,
            comes_since: None,
            now: Time::ZERO,
            departed: Departed::default(),
            repairs: Repairs::default(),
            newcomer: None,
            returning: None,
        })
    }

    /// Whether no range of the store is ahead of the applied vector, and that vector is not about to rise by a flush.
    pub(super) fn is_even(&self) -> bool {
        !self.ranges.is_uneven() && self.adopting().is_none()
    }

    /// The applied vector after the current flush has succeeded.
    fn adopting(&self) -> Option<&VersionVector> {
        self.waiting.iter().map(|(after, _)| after).chain(&self.flushed).find_map(|after| match after {
            AfterFlush::Adopt(applied) => Some(applied),
            _ => None,
        })
    }

    /// The applied vector to be written with the store's rows. It includes what that very flush makes durable.
    pub(super) fn standing(&self, applied: &VersionVector) -> VersionVector {
        let mut standing = applied.clone();
        if let Some(adopting) = self.adopting() {
            standing.merge(adopting);
        }
        standing
    }

    /// Whether other replicas' entries must wait. They would be lost if they were applied after records were received,
    /// but before the applied vector has risen to include those records.
    pub(super) fn takes_no_entries(&self) -> bool {
        self.adopting().is_some()
    }

    pub(super) fn wants_flush(&self) -> bool {
        self.waiting.iter().any(|(_, begun)| !begun)
    }

    pub(super) fn flush_begins(&mut self) {
        self.waiting.iter_mut().for_each(|(_, begun)| *begun = true);
    }

    pub(super) fn flush_succeeded(&mut self) {
        self.flushed.extend(self.waiting.extract_if(.., |(_, begun)| *begun).map(|(after, _)| after));
    }

    fn then(&mut self, after: AfterFlush) {
        self.waiting.push((after, false));
    }

    /// The placement versions by which a table has arrived, or will have arrived once its records are durable.
    fn versions_of<'a>(&'a mut self, name: &'a str) -> impl Iterator<Item = &'a mut u64> {
        let waiting = self.waiting.iter_mut().map(|(after, _)| after).chain(&mut self.flushed);
        let soon = waiting.filter_map(move |after| match after {
            AfterFlush::Filled { table, version } if table == name => Some(version),
            _ => None,
        });
        self.arrived.get_mut(name).into_iter().chain(soon)
    }

    fn is_merging(&self) -> bool {
        self.waiting.iter().any(|(after, _)| *after == AfterFlush::Merged) || self.flushed.contains(&AfterFlush::Merged)
    }

    /// Whether records are only being compared with a peer's.
    pub(super) fn is_comparing(&self) -> bool {
        self.ranges.progress().is_some_and(|(purpose, _)| *purpose == Purpose::Compare)
    }

    /// Draws a random number that identifies a comparison, or the requests of this process.
    fn draw(&mut self, seed: u64, now: Time) -> u64 {
        self.turns += 1;
        let mixed = (seed ^ self.turns.rotate_left(32)).wrapping_add(now.as_nanos() as u64);
        let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb)
    }

    /// Refuses writes while merged records are not durable yet.
    pub(super) fn check_merges_durable(&self) -> Result<(), lc_db::Error> {
        if self.waiting.is_empty() || !self.is_merging() {
            return Ok(());
        }
        Err(lc_db::Error::Unavailable(
            "this region was disconnected for a long time and is merging its records with another region's; retry shortly"
                .to_owned(),
        ))
    }
}

impl Records {
    /// Whether the records of these keys were rolled back after a failover, and have not been fetched from another region yet.
    fn are_rolled_back<K: AsRef<[u8]>>(&self, keys: &[K]) -> bool {
        self.rolled_back && keys.iter().any(|key| self.missing.has(key.as_ref()))
    }
}

impl Settings {
    /// The given peers that store every table that this region receives, in the same order. If there are none, no
    /// region can supply all records.
    pub(super) fn holders_of_all(&self, tables: &Tables, peers: &[NodeId]) -> Vec<NodeId> {
        let here = &self.region;
        peers.iter().copied().filter(|&node| tables.can_refill(self.region_of(tables, node), here)).collect()
    }

    /// Whether no other region, reachable or not, stores every table that this region receives.
    pub(super) fn has_something_alone(&self, tables: &Tables) -> bool {
        let peers: Vec<NodeId> = self.peers.iter().map(|peer| peer.node).collect();
        !peers.is_empty() && self.holders_of_all(tables, &peers).is_empty()
    }
}

impl Member {
    /// Whether a state transfer is in progress, or transferred records are waiting for their flush.
    pub fn is_transferring(&self) -> bool {
        self.state_transfer.ranges.progress().is_some()
            || !self.state_transfer.waiting.is_empty()
            || !self.state_transfer.flushed.is_empty()
    }

    /// The state transfer in progress, if there is one.
    pub fn filling(&self) -> Option<StateTransferView> {
        let view = self.state_transfer.ranges.view()?;
        let purpose = view.purpose;
        let table = match purpose {
            Purpose::Fill(table) if !table.is_empty() => Some(String::from_utf8_lossy(table).into_owned()),
            _ => None,
        };
        Some(StateTransferView {
            from: view.from,
            table,
            catches_up: *purpose == Purpose::CatchUp,
            only_compares: *purpose == Purpose::Compare,
            is_disk_repair: matches!(purpose, Purpose::RepairDisk(_)),
            began: self.state_transfer.began,
            comes_since: self.state_transfer.comes_since,
            bytes: view.progress.bytes,
            left: view.progress.left,
            share_looked: view.looked,
            share_left: view.left,
        })
    }

    /// Tables that are complete on this node while the catalogue still lists its region as one where they arrive, with the version of
    /// their placement.
    pub fn arrived(&self) -> Vec<(String, u64)> {
        let arriving = self.tables.arriving_in(&self.settings.region);
        let here =
            arriving.filter(|table| self.state_transfer.arrived.get(&table.name) == Some(&table.placement_version));
        here.map(|table| (table.name.clone(), table.placement_version)).collect()
    }

    /// A vector without this replica's own entries, on which an entry depends implicitly.
    pub(super) fn of_others(&self, vector: &VersionVector) -> VersionVector {
        vector.iter().filter(|&(replica, seq)| replica != self.me && seq > 0).collect()
    }

    /// The version vector of the rows of these keys, if it is the same for all of them. Quorum reads need it to join rows.
    pub(super) fn covered_of<K: AsRef<[u8]>>(&self, keys: &[K]) -> Option<VersionVector> {
        if self.records.are_rolled_back(keys) || self.records.are_locked(keys) {
            return None;
        }
        let applied = self.state_transfer.standing(self.replicator.applied());
        self.state_transfer.ranges.even_over(keys, &applied)
    }

    /// How far the rows of these keys are ahead of the applied vector; `None`: they are not.
    pub(crate) fn beyond<K: AsRef<[u8]>>(&self, keys: &[K]) -> Option<Beyond> {
        if !self.state_transfer.ranges.is_uneven() && !self.records.are_rolled_back(keys) {
            return None;
        }
        match self.covered_of(keys) {
            None => Some(Beyond::Uneven),
            Some(covered) => (!self.replicator.applied().covers_all(&covered)).then_some(Beyond::Even(covered)),
        }
    }

    /// Whether the rows of all these keys include everything in `seen` and have the same vector. Without keys, whether
    /// `seen` is applied.
    pub(super) fn has_had<K: AsRef<[u8]>>(&self, keys: &[K], seen: &VersionVector) -> bool {
        match self.beyond(keys) {
            None => self.replicator.applied().covers_all(seen),
            Some(Beyond::Even(covered)) => covered.covers_all(seen),
            Some(Beyond::Uneven) => false,
        }
    }

    /// The vector of everything that a reader here may have seen.
    pub(super) fn shown(&self) -> VersionVector {
        self.state_transfer.ranges.seen(&self.state_transfer.standing(self.replicator.applied()))
    }

    /// Reports to peers where this journal's entries begin, and whether they should send any.
    pub(crate) fn report_journal(&mut self, now: Time) {
        let (journal, applied) = (&self.write_path.journal, self.replicator.applied());
        let begins_after = sends_after(journal, &self.state_transfer.adopted, &self.tables, applied);
        let (paused, is_read_only) = (self.state_transfer.paused, self.is_read_only());
        self.replicator.set_journal(now, JournalState { begins_after, paused, is_read_only });
    }

    /// Handles a peer's message about records.
    pub(super) fn on_ranges(
        &mut self,
        now: Time,
        wall_ms: u64,
        from: NodeId,
        (message, bytes): (RangeMessage, usize),
        out: &mut Vec<Outgoing>,
    ) {
        if let RangeMessage::Answer { answer: RangeAnswer::Rows(rows), .. } = &message
            && let Err(ahead) = self.write_path.clock.observe(rows.hlc, wall_ms, self.settings.max_offset_ms)
        {
            // Drop the message, like an entry with a future timestamp. The records are requested again later.
            self.counters.entries_from_the_future += 1;
            self.health.clock_ahead(ReplicaId::new(from, 0), ahead.ahead_ms);
            return;
        }
        if let RangeMessage::Answer { answer: RangeAnswer::Rows(rows), .. } = &message
            && self.commits.note_unguarded_writes(rows.uncommitted.clone()).is_err()
        {
            return self.carry_out(vec![Do::Refuse { from }], Ok(()), out);
        }
        // A request is only queued, and reads no rows yet.
        let is_request = matches!(message, RangeMessage::Ask(_) | RangeMessage::SumsAsk(_));
        if is_request || !self.has_backlog() && !self.has_transfer_slice() && !self.must_postpone(&message) {
            return self.hear_ranges(now, from, message, out);
        }
        let postponed = &mut self.state_transfer.postponed;
        if postponed.iter().map(|(.., bytes)| bytes).sum::<usize>() + bytes <= POSTPONED_BYTES_MAX {
            postponed.push_back((from, message, bytes.max(POSTPONED_BYTES_MIN)));
        }
    }

    /// Whether [`Member::continue_transfer`] has work. Answers that may wait for a bucket are left to the ticks.
    pub fn has_transfer_slice(&self) -> bool {
        let StateTransfer { ranges, postponed, .. } = &self.state_transfer;
        (ranges.is_installing() || !postponed.is_empty() && !self.records.is_remote)
            && !self.broken
            && !self.has_backlog()
            && !self.upkeep.disk_repair.is_rebuilding()
            && !self.must_peers_wait_for_flush()
    }

    /// Installs a slice of the records that have arrived. Ticks do that too, but more slowly.
    pub fn continue_transfer(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        if !self.has_transfer_slice() {
            return;
        }
        if self.state_transfer.ranges.is_installing() {
            let mut todo = Vec::new();
            let outcome = self.lend(|ranges, here| ranges.continue_installing(here, &mut todo));
            self.carry_out(todo, outcome, out);
        } else {
            self.hear_postponed(now, out);
        }
    }

    fn hear_postponed(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        let Some((from, message, bytes)) = self.state_transfer.postponed.pop_front() else { return };
        match self.must_postpone(&message) {
            true => self.state_transfer.postponed.push_back((from, message, bytes)),
            false => self.hear_ranges(now, from, message, out),
        }
    }

    /// Whether an answer has to wait for an earlier one, for a flush, or for rows from a bucket.
    fn must_postpone(&mut self, message: &RangeMessage) -> bool {
        self.state_transfer.ranges.is_installing()
            || self.must_peers_wait_for_flush()
            || self.records.is_remote && self.lend(|ranges, here| ranges.is_message_cold(&*here.rows, message))
    }

    fn hear_ranges(&mut self, now: Time, from: NodeId, message: RangeMessage, out: &mut Vec<Outgoing>) {
        let mut todo = Vec::new();
        let outcome = self.lend(|ranges, here| ranges.hear(now, from, message, here, &mut todo));
        self.carry_out(todo, outcome, out);
    }

    /// Reads and installs some records. That needs rows which reflect the applied vector, so it waits for the backlog.
    fn tick_ranges(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        let is_due = !self.state_transfer.ranges.is_idle() || !self.state_transfer.postponed.is_empty();
        if self.backlog_delays(super::slices::Delayed::Transfer, is_due) || !is_due {
            return;
        }
        self.settle_contexts();
        let is_left_to_ticks = self.records.is_remote || self.settings.slices.is_none();
        let answers_max = if is_left_to_ticks { POSTPONED_AT_ONCE } else { 1 };
        for _ in 0..answers_max.min(self.state_transfer.postponed.len()) {
            if !self.state_transfer.ranges.is_installing() {
                self.hear_postponed(now, out);
            }
        }
        let mut todo = Vec::new();
        let outcome = self.lend(|ranges, here| ranges.tick(now, here, &mut todo));
        self.carry_out(todo, outcome, out);
    }

    /// Advances state transfer by a tick: flushed records take effect, gaps are detected, and requests are sent and answered.
    pub(super) fn fill(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        self.after_flush(now, out);
        if self.upkeep.disk_repair.is_rebuilding() && self.state_transfer.ranges.progress().is_some() {
            self.state_transfer.ranges.interrupted(&self.records);
        }
        if self.state_transfer.looked_at.is_none_or(|at| now.saturating_sub(at) >= LOOK_EVERY || now < at) {
            self.state_transfer.looked_at = Some(now);
            self.state_transfer.now = now;
            self.look_at_departed();
            self.look_at_progress(now);
            self.look_at_newcomer(now);
            self.look_at_missed(now);
            self.look_for_gaps(now);
        }
        self.tick_ranges(now, out);
        self.note_conflicts();
    }

    /// Forgets the range versions that the applied vector covers by now. The entries of the backlog still need them.
    pub(super) fn settle_contexts(&mut self) {
        if self.state_transfer.ranges.is_uneven()
            && !self.has_backlog()
            && let Err(error) = self.state_transfer.ranges.settle(&mut self.records, self.replicator.applied())
        {
            self.transfer_failed(&error.to_string());
        }
    }

    /// Tables have changed. A transfer in progress restarts with the new placements. Waiting entries that lack parts
    /// which this region must now store are dropped, and will be sent again.
    pub(super) fn placements_changed(&mut self, before: &Tables) {
        let (tables, region) = (&self.tables, &self.settings.region);
        // An arrival here stays valid where only another region's arrival has given the placement a new version.
        for table in tables.arriving_in(region) {
            let Some(old) = before.named(&table.name).filter(|old| old.is_arriving_in(region)) else { continue };
            for version in self.state_transfer.versions_of(&table.name) {
                if *version == old.placement_version {
                    *version = table.placement_version;
                }
            }
        }
        self.replicator
            .retain_waiting(|waiting: &Received| crate::placement::is_understood(&waiting.entry, tables, region));
        self.state_transfer.ranges.set_alone(Alone::of_node(tables, &self.settings));
        let version = tables.placement_version();
        if before.placement_version() != version {
            self.exchange.answers.placements_changed();
        }
        if self.state_transfer.ranges.set_placement(&self.records, version) == Some(Purpose::Fill(Bytes::new())) {
            self.state_transfer
                .end_repair(Err("a placement changed during the repair; start the repair again".to_owned()));
        }
    }

    fn after_flush(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        let mut flushed = std::mem::take(&mut self.state_transfer.flushed);
        // The applied vector rises first, because writes over merged records claim to have seen what these contain.
        flushed.sort_by_key(|after| !matches!(after, AfterFlush::Adopt(_)));
        flushed.dedup();
        for after in flushed {
            match after {
                AfterFlush::Adopt(applied) => {
                    self.counters.catch_ups += 1;
                    self.state_transfer.paused = false;
                    self.report_journal(now);
                    self.replicate(now, Input::Adopted { applied }, out);
                }
                AfterFlush::Merged if !self.may_settle() => self.state_transfer.flushed.push(AfterFlush::Merged),
                AfterFlush::Merged => self.settle_doubtful(),
                AfterFlush::DiskRepaired => {}
                AfterFlush::Filled { table, .. } if table.is_empty() => self.on_repaired(),
                AfterFlush::Filled { table, version } => {
                    self.state_transfer.arrived.insert(table, version);
                }
            }
        }
    }

    /// Whether a merged cell may be rewritten now. Its record must not be lost or locked, and as for any write, this
    /// node's identity and clock must be trusted and the disk must have space. Otherwise the cell waits, because no
    /// client will retry it.
    fn may_settle(&self) -> bool {
        let fits = self.write_path.has_space_for_pending(&self.settings, limits::ENTRY_BYTES_MAX);
        fits && self.records.missing.is_empty()
            && !self.has_locked_keys()
            && self.health.executes_writes().is_ok()
            && !self.upkeep.space.is_used_up()
    }

    /// Rewrites one merged cell whose rows do not show which increments were reset. Handles one cell per tick.
    fn settle_doubtful(&mut self) {
        if is_paused(&self.tables) {
            return;
        }
        let standing = self.state_transfer.standing(self.replicator.applied());
        match self.state_transfer.ranges.settling(&mut self.records, &standing) {
            Ok(Some((deps, op))) => {
                // There may be more such cells.
                self.state_transfer.flushed.push(AfterFlush::Merged);
                let held = |key: &Bytes| self.tables.may_hold(&self.settings.region, key);
                if !op.key().is_none_or(held) {
                    // A region that stores the table has this cell too, and rewrites it.
                    return;
                }
                if let Err(error) = self.execute_op(deps, op) {
                    self.transfer_failed(&error.to_string());
                }
            }
            Ok(None) => {}
            Err(error) => self.transfer_failed(&error.to_string()),
        }
    }

    fn look_for_gaps(&mut self, now: Time) {
        let busy = !self.state_transfer.waiting.is_empty()
            || !self.health.may_be_filled()
            || self.upkeep.disk_repair.is_rebuilding();
        if busy || self.state_transfer.looks_for_neighbour(&self.settings, &self.replicator, now) {
            return;
        }
        self.close_departed(now);
        let lacks = self.replicator.lacks();
        let mut sources = self.settings.holders_of_all(&self.tables, &lacks.sources);
        if lacks.stranded && sources.is_empty() {
            sources = self.holders_of_the_rest(&lacks.sources);
            if let Some(dot) = self.first_unaccepted_loss().filter(|_| {
                self.settings.has_something_alone(&self.tables) && is_everybody_there(&self.settings, &self.replicator)
            }) {
                self.health.report_lost_write(&self.settings, &self.tables, dot);
            }
        }
        let waits = lacks.stranded || !self.records.missing.is_empty();
        let is_far_behind = self.is_far_behind(now, &lacks, !sources.is_empty());
        self.report_unavailable_writes(now, sources.is_empty());
        if waits && self.state_transfer.is_comparing() || is_far_behind {
            // A comparison or a table's transfer can wait: its remaining records may be replaced by then, and the
            // records that it has received may depend on entries that never arrive.
            self.state_transfer.ranges.abort_fill();
        }
        if self.state_transfer.ranges.progress().is_some() {
            if self.state_transfer.ranges.is_catching_up() {
                // A peer that has none of the missing entries may still have records that a crash lost here. Otherwise
                // it is skipped: the transfer would bring nothing, and the next one would choose the same peer.
                let all = sources.is_empty() || self.state_transfer.ranges.is_torn();
                let mut others = if all {
                    self.settings.holders_of_all(&self.tables, &self.replicator.sources())
                } else {
                    Vec::new()
                };
                if all && others.is_empty() {
                    others = self.holders_of_the_rest(&self.replicator.sources());
                }
                let others = others.into_iter().filter(|node| !sources.contains(node));
                self.state_transfer.ranges.set_sources(sources.iter().copied().chain(others).collect());
            } else if is_fetching_missing(&self.state_transfer.ranges) {
                // The first sources may themselves be waiting for this node's records, while other sources have become reachable.
                let sources = self.sources_of_missing();
                if !sources.is_empty() {
                    self.state_transfer.ranges.set_sources(sources);
                }
            }
            return;
        }
        if self.state_transfer.ranges.unfinished() {
            let sources = self.settings.holders_of_all(&self.tables, &self.replicator.sources());
            if !sources.is_empty() {
                self.begin_filling(now, Purpose::CatchUp, sources);
            } else if !lacks.stranded && self.settings.has_something_alone(&self.tables) {
                let applied = self.replicator.applied().clone();
                self.leave_to_journal(&applied);
            } else if is_far_behind {
                let sources = self.holders_of_the_rest(&self.replicator.sources());
                self.begin_filling(now, Purpose::CatchUp, sources);
            }
        } else if is_far_behind {
            self.begin_filling(now, Purpose::CatchUp, sources);
        } else if self.state_transfer.is_even() && !self.fetch_missing(now) {
            self.receive_tables(now);
            if self.state_transfer.ranges.progress().is_none() {
                self.compare_diverged(now);
            }
        }
    }

    /// Whether a state transfer is needed: the missing entries are unavailable, or so many that replaying them would take longer.
    fn is_far_behind(&mut self, now: Time, lacks: &Lacks, able: bool) -> bool {
        if !lacks.stranded {
            self.state_transfer.stranded_since = None;
        }
        if self.state_transfer.paused {
            // A node without any data has asked its peers not to send entries until it knows how many there are.
            let heard = self.replicator.peers().any(|(_, peer)| peer.up);
            if able && (lacks.stranded || lacks.entries > BY_JOURNAL_MAX) {
                return true;
            }
            if heard {
                self.state_transfer.paused = false;
                self.report_journal(now);
            }
            return false;
        }
        let since = *self.state_transfer.stranded_since.get_or_insert(now);
        able && lacks.stranded && now.saturating_sub(since) >= STRANDED_FOR
    }

    /// Reports missing writes that no reachable region can supply, once that has lasted longer than a restart.
    fn report_unavailable_writes(&mut self, now: Time, nobody_can: bool) {
        let lasts = self.state_transfer.stranded_since.is_some_and(|since| now.saturating_sub(since) >= STRANDED_TOLD);
        let awaits_rollback = self.records.rolled_back && self.upkeep.disk_repair.has_lacked_source(now, STRANDED_TOLD);
        self.health.stranded = (nobody_can && lasts || awaits_rollback).then_some(STRANDED_TEXT);
    }

    /// Begins to transfer the first table that arrives in this region and is not here yet.
    fn receive_tables(&mut self, now: Time) {
        let (tables, region) = (self.tables.clone(), self.settings.region.clone());
        // Rows outside this region's placements are still being deleted, and the transfer would mistake them for current records.
        if self.records.shares.walk_from().is_some() {
            return;
        }
        let missing = tables
            .arriving_in(&region)
            .find(|table| self.state_transfer.arrived.get(&table.name) != Some(&table.placement_version));
        let Some(table) = missing else { return };
        let peers = self.replicator.sources().into_iter();
        let sources: Vec<NodeId> = peers.filter(|&node| table.is_held_in(self.region_of(node))).collect();
        if !sources.is_empty() {
            self.state_transfer.version = table.placement_version;
            self.begin_filling(now, Purpose::Fill(table.name.clone().into()), sources);
        }
    }

    /// The fallback sources if every region is reachable but none stores all of those tables: the `peers` that store
    /// all tables except those that only this region receives. A region that stored more has failed, and its records of
    /// these tables are lost.
    fn holders_of_the_rest(&self, peers: &[NodeId]) -> Vec<NodeId> {
        let here = &self.settings.region;
        if !self.settings.has_something_alone(&self.tables)
            || !is_everybody_there(&self.settings, &self.replicator)
            || self.first_unaccepted_loss().is_some()
        {
            return Vec::new();
        }
        let mut more = VersionVector::new();
        self.replicator.peers().for_each(|(_, peer)| more.merge(&peer.have));
        if self.replicator.applied().covers_all(&forgotten(&self.replicator, &self.tables, &self.settings, &more)) {
            // A transfer would bring nothing that the entries do not.
            return Vec::new();
        }
        let alone = Alone::of(&self.tables, here, self.settings.regions());
        peers.iter().copied().filter(|&node| alone.can_refill_others(self.region_of(node), here)).collect()
    }

    /// Ends a transfer that no region can continue under the current placements, if the missing entries are available instead.
    pub(super) fn leave_to_journal(&mut self, applied: &VersionVector) {
        self.finish_backlog();
        if let Err(error) = self.state_transfer.ranges.leave_to_journal(&mut self.records, applied) {
            self.transfer_failed(&error.to_string());
        }
    }

    pub(super) fn begin_filling(&mut self, now: Time, purpose: Purpose, sources: Vec<NodeId>) {
        if purpose != Purpose::Compare {
            self.count_transfer(now);
        }
        let seed = self.settings.table.hash_seed;
        let (random, salt) = (self.state_transfer.draw(seed, now), self.state_transfer.draw(seed, now));
        (self.state_transfer.began, self.state_transfer.comes_since) = (now, None);
        // The maps of SQL databases are not counted. They are large, so few should share a leaf of the tree.
        let may_have_maps = !self.records.histories.is_empty() && self.records.digest.0 != 0;
        let keys = self.records.keys.max(if may_have_maps { 1 << 14 } else { 0 });
        let empty = keys == 0;
        let mode = if empty || matches!(purpose, Purpose::RepairDisk(_)) {
            Mode::Whole
        } else {
            Mode::Differences { salt, bits: MerkleTree::bits_for(keys) }
        };
        if purpose == Purpose::CatchUp {
            self.state_transfer.paused = empty;
            self.report_journal(now);
        }
        let bytes_per_second = self.settings.replication.catch_up_bytes_per_second;
        let settings = CatchUpSettings {
            bytes_per_second,
            round_trip: self.settings.remote_round_trip(&self.tables),
            ..CatchUpSettings::default()
        };
        let begun = self.lend(|ranges, here| ranges.begin(here, purpose, settings, sources, mode, random));
        if let Err(error) = begun {
            self.transfer_failed(&error.to_string());
        }
    }

    /// Installs a range of a full bundle.
    pub(super) fn install_range(
        &mut self,
        span: &lc_core::Span,
        vector: &VersionVector,
        rows: &lc_crdt::SpanRows,
        out: &mut Vec<Outgoing>,
    ) {
        let (tables, region, mut todo) = (self.tables.clone(), self.settings.region.clone(), Vec::new());
        let replaced = self.take_replaced_tables(span, vector);
        let is_replaced = |key: &[u8]| {
            let table = tables.home_table_of(key).filter(|_| tables.may_receive(&region, key));
            table.is_some_and(|table| replaced.contains(&table.name))
        };
        let settles = |key: &[u8]| tables.may_receive(&region, key) && !is_replaced(key);
        let incoming = lc_crdt::Incoming { span, vector, rows, same: &Default::default(), settles: &settles };
        if span.from.is_empty() {
            self.upkeep.disk_repair.count_misses(&self.records);
        }
        let outcome = self.lend(|ranges, here| {
            if !replaced.is_empty() {
                lc_crdt::install(here.rows, &lc_crdt::Incoming { settles: &is_replaced, ..incoming }, &[])?;
            }
            ranges.install_unasked(&incoming, here, &mut todo)
        });
        if span.to.is_empty() && outcome.is_ok() && !self.records.missing.is_empty() {
            todo.push(Do::DiskRepaired { spans: self.records.missing.spans().to_vec(), bytes: 0 });
        }
        self.carry_out(todo, outcome, out);
    }

    /// Lends this member's records to the sending and the receiving side of the protocol.
    fn lend<T>(&mut self, run: impl FnOnce(&mut Ranges, &mut Here<'_>) -> T) -> T {
        let Member { state_transfer, records, replicator, write_path, tables, settings, .. } = self;
        let adopted = &state_transfer.adopted;
        // The adopted vector counts while its flush is still in progress, because the rows already include it.
        let standing = state_transfer.adopting().map(|_| state_transfer.standing(replicator.applied()));
        let applied = standing.as_ref().unwrap_or(replicator.applied());
        let strands =
            |theirs: &VersionVector| !theirs.covers_all(&sends_after(&write_path.journal, adopted, tables, applied));
        let shares = |peer: NodeId, table: &[u8], key: &[u8]| {
            crate::shares::is_of_shard(tables, key) && may_share(tables, settings, peer, table, key)
        };
        let missing = records.missing.clone();
        let has_all = |peer: &Peer| tables.can_refill(&peer.region, &settings.region);
        let counts = |covered: VersionVector| {
            if settings.peers.iter().any(has_all) {
                return covered;
            }
            forgotten(replicator, tables, settings, &covered)
        };
        // In this mode missing keys read as if they were absent. Received records replace them, and a scan counts their ranges as different.
        records.filling = true;
        let (missing, rows): (_, &mut dyn Rows) = (&missing, records);
        let (shares, strands, counts) = (&shares, &strands, &counts);
        let (hlc, slice_cells) = (write_path.clock.last(), settings.slices.map(|slices| slices.transfer_cells()));
        let mut here = Here { rows, applied, hlc, shares, missing, strands, counts, slice_cells };
        let done = run(&mut state_transfer.ranges, &mut here);
        self.records.filling = false;
        done
    }

    fn carry_out(&mut self, todo: Vec<Do>, outcome: Result<(), lc_crdt::RowError>, out: &mut Vec<Outgoing>) {
        for what in todo {
            match what {
                Do::Send { to, message } => self.send_ranges(to, message, out),
                Do::Merged => {
                    self.counters.merges += 1;
                    self.state_transfer.then(AfterFlush::Merged);
                }
                Do::Caught(applied) => self.caught(applied),
                Do::Filled { table, bytes } => {
                    if table.is_empty() {
                        self.state_transfer.on_replaced(bytes);
                    }
                    let table = String::from_utf8_lossy(&table).into_owned();
                    self.state_transfer.then(AfterFlush::Filled { table, version: self.state_transfer.version });
                }
                // Lost records always differ, which says nothing about the peer.
                Do::Differed(_) if !self.records.missing.is_empty() => {}
                Do::Differed(differed) => self.state_transfer.on_differed(&self.tables, &differed),
                Do::DiskRepaired { spans, bytes } => {
                    self.finish_disk_repair(&spans, bytes);
                    self.state_transfer.then(AfterFlush::DiskRepaired);
                }
                Do::Compared { with } => self.state_transfer.on_compared(with),
                Do::Unreadable { to, why } => {
                    let why = format!("cannot read the records that {} requested: {why}", self.region_of(to));
                    self.counters.alarms += u64::from(self.health.note_corruption(why));
                }
                Do::Refuse { from } => {
                    let why = format!("the records that {} sent are malformed", self.region_of(from));
                    self.counters.alarms += u64::from(self.health.damage(why));
                }
            }
        }
        if let Err(error) = outcome {
            self.transfer_failed(&error.to_string());
        }
    }

    /// All records have arrived. Records where the journal's entries will begin, in a row that is part of the same flush.
    pub(super) fn caught(&mut self, applied: VersionVector) {
        let more = applied.iter().filter(|&(replica, seq)| seq > self.replicator.applied().get(replica));
        let more: Vec<(ReplicaId, u64)> = more.collect();
        self.exchange.answered.skipped(self.failover.last_time());
        self.count_departed(&more);
        more.into_iter().for_each(|(replica, seq)| self.state_transfer.adopted.raise(replica, seq));
        let bytes = adopted_bytes(&self.state_transfer.adopted);
        match self.records.get(ADOPTED_ROW) {
            Ok(old) => self.records.replace(ADOPTED_ROW.to_vec(), old.as_ref(), Some(bytes)),
            Err(error) => return self.transfer_failed(&error.to_string()),
        }
        self.state_transfer.then(AfterFlush::Adopt(applied));
    }

    /// Records and hashes reflect everything that is applied, so all of it must be durable before they are sent.
    fn send_ranges(&mut self, to: NodeId, mut message: RangeMessage, out: &mut Vec<Outgoing>) {
        if let RangeMessage::Answer { answer: RangeAnswer::Rows(rows), .. } = &mut message {
            rows.uncommitted = self.commits.unguarded_writes_for(&self.settings, &self.tables, to);
        }
        let frame =
            Outgoing { to, frame: wire::encode_ranges(&message), label: crate::Label::filtered_by(&self.tables) };
        let speaks =
            matches!(message, RangeMessage::Answer { answer: RangeAnswer::Rows(_), .. } | RangeMessage::Sums(_));
        let appended = self.write_path.journal.appended();
        if speaks && appended > self.write_path.journal.durable() {
            self.exchange.answers.when_durable(appended, frame);
        } else {
            out.push(frame);
        }
    }

    fn transfer_failed(&mut self, why: &str) {
        if self.upkeep.disk_repair.met_corruption(&self.records) {
            self.state_transfer.ranges.interrupted(&self.records);
            return;
        }
        self.broken = true;
        self.health.fail(format!("state transfer: {why}"));
    }

    /// Executes a write of this one op with these dependencies, on the current rows.
    fn execute_op(&mut self, deps: VersionVector, op: Op) -> Result<(), lc_db::Error> {
        let dot = lc_core::Dot::new(self.me, self.write_path.next_seq);
        let hlc = self.write_path.clock.next(0);
        let deps = self.of_others(&deps);
        self.records.begin();
        let entry = Entry { dot, prev_seq: self.write_path.last_seq, hlc, deps, ops: vec![op] };
        if let Err(error) = lc_crdt::apply(&mut self.records, &entry) {
            self.records.undo();
            return Err(error.into());
        }
        self.append_own(&entry).map(|_| ())
    }
}

/// For each origin in `beyond`, the sequence number up to which no journal has the entries with all parts that this
/// region needs. Tables that only this region stores do not count.
fn forgotten(
    replicator: &Replicator<Received>,
    tables: &Arc<Tables>,
    settings: &Settings,
    beyond: &VersionVector,
) -> VersionVector {
    let alone = Alone::of(tables, &settings.region, settings.regions());
    let able = |peer: &&Peer| alone.can_refill_others(&peer.region, &settings.region);
    let able: Vec<NodeId> = settings.peers.iter().filter(able).map(|peer| peer.node).collect();
    replicator.forgotten(beyond, &|node| able.contains(&node))
}

fn may_share(tables: &Tables, settings: &Settings, peer: NodeId, table: &[u8], key: &[u8]) -> bool {
    if table.is_empty() && tables.restricted().is_empty() {
        return true;
    }
    let of_key = tables.of_key(key);
    let region = settings.peers.iter().find(|other: &&Peer| other.node == peer).map_or("", |peer| peer.region.as_str());
    (table.is_empty() || of_key.name.as_bytes() == table)
        && of_key.receives(&settings.region)
        && of_key.receives(region)
}

pub(super) fn adopted_bytes(adopted: &VersionVector) -> Bytes {
    let mut bytes = vec![ADOPTED_VERSION];
    adopted.encode(&mut bytes);
    bytes.into()
}

fn adopted_in(bytes: Bytes) -> Result<VersionVector, lc_core::wire::Malformed> {
    let mut reader = Reader::new(bytes);
    reader.version(ADOPTED_VERSION, "version of state transfer metadata")?;
    let adopted = VersionVector::decode(&mut reader)?;
    reader.end("state transfer metadata")?;
    Ok(adopted)
}

const ADOPTED_VERSION: u8 = 1;
/// Further answers are dropped, and requested again.
const POSTPONED_BYTES_MAX: usize = 32 << 20;
/// A smaller answer counts as this much, which limits their number.
const POSTPONED_BYTES_MIN: usize = 32 << 10;
/// Postponed messages that one tick handles, if [`Member::continue_transfer`] does not.
const POSTPONED_AT_ONCE: usize = 4;
/// How often a member checks whether it needs a state transfer.
const LOOK_EVERY: Time = Time::from_millis(50);
/// How long the missing entries must have been unavailable: longer than a new link needs to report its peer's entries.
const STRANDED_FOR: Time = Time::from_secs(2);
/// The problem is reported to the operator after this long.
const STRANDED_TOLD: Time = Time::from_secs(60);
const STRANDED_TEXT: &str = "this region lacks writes that other regions have, and no reachable region stores all of \
    its tables, so it cannot catch up until such a region returns; if that region has failed permanently, remove it \
    (lightcone region remove)";
/// A node without any data replays up to this many entries from journals. For more, a state transfer is faster.
const BY_JOURNAL_MAX: u64 = 4096;
