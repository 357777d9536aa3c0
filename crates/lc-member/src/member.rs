//! The member itself: owns journal, records, clock and replication, and keeps their order.
//!
//! Order of a local write: execute and apply in memory, append to the journal, make durable, only then answer and ship.
//! Order of a peer's entry: apply in causal order, append, make durable, only then acknowledge.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Level, NodeId, ReplicaId, VersionVector};
use lc_db::WatchStamp;
use lc_env::Disk;
use lc_journal::Position;
use lc_policy::Tables;
use lc_repl::{Arrival, Input, LinkBacklog, Message, Output, Replicator, Time};
use lc_store::{PREFETCH_ROWS, Store};

use crate::ledger::Ledger;
use crate::log::{Cursors, JournalLog};
use crate::outline::Outlines;
use crate::placement::{self, Alone};
use crate::settings::{Peer, Settings};
use crate::unsynced::key_hash;
use crate::{Error, FrameError, Identity, Label, Outgoing, wire};
use blocking::waiters::Waiters;
use forwarding::recent_writes::RecentWrites;
use split::{is_at_cut, is_beyond_cut};
use storage::records::Records;

mod ack_waiters;
pub(crate) mod archiving;
mod backup;
pub(crate) mod blocking;
pub mod bundles;
mod census;
pub mod changes;
pub(crate) mod clock_watch;
mod clocks;
pub(crate) mod cloning;
pub(crate) mod commit;
mod conflicts;
mod erasure;
pub(crate) mod eviction;
mod expiry;
pub(crate) mod failover;
pub(crate) mod forwarding;
mod incarnation;
mod notices;
mod opening;
pub(crate) mod pace;
mod passes;
mod quotas;
pub(crate) mod reads;
mod remote;
mod residency;
pub(crate) mod restoring;
pub mod shard_messages;
pub(crate) mod slices;
pub mod slot_moves;
mod split;
mod stamps;
mod state_transfer;
mod status;
pub(crate) mod storage;
mod traced;
mod traffic;
pub(crate) mod versions;
mod write_path;

pub use backup::{BackupMoment, frozen_rows};
pub use blocking::popped_twice::PoppedTwice;
pub use clock_watch::PeerClock;
pub use conflicts::{Collapse, Conflicts};
pub use erasure::{Redaction, SqlRemains};
pub use failover::promotion::FailoverStep;
pub use failover::rpo::{Unreplicated, UnreplicatedRequest, UnreplicatedSearch, UnreplicatedTable};
pub use reads::requests::{Delivered, Settled, Ticket};
pub use restoring::{Elsewhere, Restoring};
pub use stamps::{AheadStamp, AheadStamps};
pub use state_transfer::StateTransferView;
pub use state_transfer::repair::{Differences, Divergence, Repair, RepairRefused, RepairState};
pub use status::{Counters, Health, Snapshot};
pub use storage::disk::DiskSpace;
pub use storage::disk_repair::DiskRepairView;
pub use storage::retention::{JournalView, Kept};
pub use traced::Traced;
pub use traffic::Traffic;

use ack_waiters::AckWaiters;
use clocks::Clocks;
use failover::promotion::FailoverState;
use failover::rollback::Rollback;
use forwarding::Forwarding;
use forwarding::reply_cache::ReplyCache;
use reads::answers::Answers;
use reads::requests::Requests;
use slices::batches::{EntryBatch, Received};
use slices::key_set::first_of_each_key;
use state_transfer::StateTransfer;
use storage::disk_repair::DiskRepair;
use storage::flush::Flushes;
use storage::retention::{Retention, RetentionInputs};
use write_path::{RECORD_OVERHEAD_BYTES, WritePath};

/// One living member. Its own writes, its exchange with other regions, state transfer and upkeep each have a part of their own; the fields beside
/// them are read by all of these.
pub struct Member {
    settings: Settings,
    identity: Identity,
    me: ReplicaId,
    tables: Arc<Tables>,
    records: Records,
    ledger: Ledger,
    replicator: Replicator<Received>,
    cursors: Cursors,
    outlines: Arc<Outlines>,
    clocks: Clocks,
    health: Health,
    counters: Counters,
    disk: Arc<dyn Disk>,
    /// Whether an entry that replication counts as applied is not in the rows, or only in part.
    broken: bool,
    write_path: WritePath,
    slices: slices::Slices,
    exchange: Exchange,
    state_transfer: StateTransfer,
    failover: FailoverState,
    commits: commit::Commits,
    upkeep: Upkeep,
    /// The keys to which writes are refused, because they are being erased.
    erasing: lc_db::erasure::KeyHashes,
    foreign_rows: split::ForeignRows,
    passes: passes::Passes,
    blocked_writes: remote::blocked::BlockedWrites,
    outdated: remote::outdated::Outdated,
}

/// Commands and writes that wait for other regions, and what other regions ask this one.
#[derive(Default)]
struct Exchange {
    requests: Requests,
    ack_waiters: AckWaiters,
    answers: Answers,
    forwarding: Forwarding,
    /// Clients that wait for elements.
    waiters: Waiters,
    /// The last writes of keys that have a primary.
    recently: RecentWrites,
    answered: ReplyCache,
    mailbox: shard_messages::Mailbox,
    notifier: notices::Notifier,
    popped_twice: std::collections::BTreeMap<String, PoppedTwice>,
}

/// Work on the disk that no client waits for.
#[derive(Default)]
struct Upkeep {
    disk_repair: DiskRepair,
    space: DiskSpace,
    flushes: Flushes,
    rollback: Rollback,
    remote: storage::remote_rows::RemoteRows,
    /// When losses were last removed from the conflict ledger because of their age, Unix ms.
    evicted_ms: u64,
}

/// Makes a removed node refuse its clients' reads and all writes. It can still be backed up.
pub fn retire(member: &mut Member, why: String) {
    member.health.refuse_writes(why);
    member.health.is_removed = true;
}

impl Settings {
    /// The name of a node's region, or a phrase that says that it is unknown.
    pub(crate) fn region_of<'a>(&'a self, tables: &'a Tables, node: NodeId) -> &'a str {
        if node == self.node {
            return &self.region;
        }
        if let Some(remote) = tables.remotes().get(&node) {
            return &remote.region;
        }
        self.peers.iter().find(|peer| peer.node == node).map_or("an unknown region", |peer| &peer.region)
    }

    /// How many regions these nodes are in.
    pub(crate) fn region_count_of(&self, tables: &Tables, nodes: &[NodeId]) -> usize {
        nodes.iter().map(|&node| self.region_of(tables, node)).collect::<std::collections::BTreeSet<_>>().len()
    }
}

impl Member {
    /// Opens a data directory: takes its rows as they stand, and applies what the journal has beyond them.
    pub fn open(settings: Settings, disk: Arc<dyn Disk>, store: Arc<dyn Store>) -> Result<Member, Error> {
        opening::open(settings, disk, store)
    }

    /// Refuses to show rows to clients as `has_records` does, or if a node that came back still lacks the writes that it missed.
    pub fn readable(&self) -> Result<(), lc_db::Error> {
        self.has_records()?;
        self.caught_up()
    }

    /// Refuses clients of a node that came back and still lacks the writes that it missed, or those of another backup.
    pub(crate) fn caught_up(&self) -> Result<(), lc_db::Error> {
        self.health.caught_up().and_then(|()| self.check_merged()).map_err(lc_db::Error::Unavailable)
    }

    /// Fails while this node lacks writes that another node has restored.
    fn check_merged(&self) -> Result<(), String> {
        let missing = self.tables.homes().unmerged.iter().find(|(writes, _)| !self.has_applied(writes));
        missing.map_or(Ok(()), |(_, why)| Err(why.clone()))
    }

    /// Refuses to show rows if an entry that counts as applied is not in them, or if a new node's first records are still on their way. Other nodes know which
    /// writes this one has, so they may be shown rows that lack some.
    fn has_records(&self) -> Result<(), lc_db::Error> {
        let readable = if self.broken { self.health.writable() } else { self.health.complete() };
        readable.map_err(lc_db::Error::Unavailable)
    }

    /// The counters since the member opened; a snapshot has a copy.
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Goes by these tables from the next command on.
    pub fn set_tables(&mut self, tables: Arc<Tables>) {
        self.records.set_tables(&self.settings.region, tables.clone());
        self.exchange.ack_waiters.reevaluate_holds(&self.settings, &self.tables, &tables);
        self.write_path.fence(&self.replicator, &tables);
        self.exchange.forwarding.set_tables(&self.tables, &tables);
        let before = std::mem::replace(&mut self.tables, tables);
        self.passes.retention.look_again();
        self.departed_changed();
        self.report_placement();
        self.tell_regions();
        self.update_lease_peers();
        self.placements_changed(&before);
        self.follow_split(&before);
        slot_moves::follow_tables(self, &before);
        if self.tables.version != before.version && !self.tables.restricted().is_empty() {
            // The keys of a blocked command may have left this region, or that of its client.
            split::rerun_waiting_commands(self);
        }
        self.update_guards(&before);
        self.exchange.ack_waiters.fail_discarded(&self.tables, self.me, &mut self.exchange.requests);
        self.skip_discarded_seqs();
        self.roll_back_discarded();
        versions::advance(self);
    }

    /// Sets the other nodes of the cluster, and the nodes that left it. Entries of any other node are refused.
    pub fn set_peers(&mut self, peers: Vec<Peer>, left: Vec<NodeId>) {
        for gone in self.settings.peers.iter().filter(|peer| !peers.iter().any(|other| other.node == peer.node)) {
            self.replicator.forget(gone.node);
            self.state_transfer.repairs.forget(gone.node);
            self.health.agreed(gone.node);
        }
        self.settings.peers = peers;
        self.settings.left = left;
        self.update_quota_holders();
        self.update_guards(&self.tables.clone());
        let alone = Alone::of_node(&self.tables, &self.settings);
        self.state_transfer.ranges.set_alone(alone);
        self.departed_changed();
        self.report_placement();
        self.tell_regions();
        self.update_lease_peers();
    }

    /// Tells the replicator which nodes share a region, so that entries cross to each region once. Nodes of releases before that level would not pass them
    /// on, so until then each node counts as a region of its own.
    fn tell_regions(&mut self) {
        let mut regions: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
        self.settings.peers.iter().for_each(|peer| regions.entry(&peer.region).or_default().push(peer.node));
        let neighbours = regions.remove(self.settings.region.as_str()).unwrap_or_default();
        if self.tables.level() >= Level::ZONES {
            let remote = self.settings.remote_nodes(&self.tables).map(|node| vec![node]);
            let others = regions.into_values().chain(remote).collect();
            self.replicator.set_regions(neighbours, others);
        } else {
            self.replicator.set_regions(Vec::new(), self.settings.peers.iter().map(|peer| vec![peer.node]).collect());
        }
        self.follow_remotes();
    }

    /// The name of a node's region, or a phrase that says that it is unknown.
    pub(crate) fn region_of(&self, node: NodeId) -> &str {
        self.settings.region_of(&self.tables, node)
    }

    /// Whether a node is or was one of the cluster; entries of this node's own earlier incarnations come from peers.
    fn knows(&self, node: NodeId) -> bool {
        node == self.settings.node
            || self.settings.peers.iter().any(|peer| peer.node == node)
            || self.settings.left.contains(&node)
            || self.tables.remotes().contains_key(&node)
            // Nodes of the cluster from whose backup this one was restored.
            || self.replicator.applied().iter().any(|(replica, _)| replica.node() == node)
    }

    /// Takes no more writes, for this reason.
    pub fn refuse_writes(&mut self, why: String) {
        self.health.refuse_writes(why);
    }

    /// Refuses writes until it is called with `None`; peers' entries are still applied.
    pub fn wait_with_writes(&mut self, why: Option<String>) {
        self.health.wait(why);
        self.look_at_departed();
    }

    /// Answers no read either, until the present wait of [`Member::wait_with_writes`] ends.
    pub fn wait_with_reads(&mut self) {
        self.health.wait_with_reads();
    }

    /// Refuses clients and executes no write until it is called with `None`; requests of other nodes are still served.
    pub fn refuse_clients(&mut self, why: Option<String>) {
        self.health.refuses_clients = why;
    }

    /// Tells how many commands of clients were carried out since the last tick; call before [`Member::tick`]. The more, the more slowly other
    /// regions get records from here, so that clients hardly notice.
    pub fn set_commands(&mut self, commands: u64) {
        self.state_transfer.ranges.set_commands(commands);
    }

    /// Whether everything in `vector` is applied here.
    pub fn has_applied(&self, vector: &VersionVector) -> bool {
        self.replicator.applied().covers_all(vector)
    }

    /// The vector of everything that a session may have seen here and, by `seen`, elsewhere; and the position that must be durable before it is told.
    pub fn session_vector(&self, seen: &VersionVector) -> (VersionVector, Option<Position>) {
        let mut vector = self.shown();
        vector.merge(seen);
        (vector, self.write_path.unsynced.wait_for(&[]))
    }

    /// Refuses a vector that no session of this cluster can have seen.
    pub fn check_session(&self, vector: &VersionVector) -> Result<(), lc_db::Error> {
        let own = self.write_path.last_seq;
        for (replica, seq) in vector.iter() {
            if replica.node() != self.settings.node && !self.knows(replica.node()) {
                return Err(lc_db::Error::Token(format!(
                    "it names node {}, which is not in this cluster",
                    replica.node().0
                )));
            }
            if replica == self.me && seq > own {
                return Err(lc_db::Error::Token(format!(
                    "it refers to write {seq} of {}, which has executed only {own} writes",
                    self.settings.region
                )));
            }
        }
        Ok(())
    }

    /// Starts watching a key.
    pub fn watch(&mut self, wall_ms: u64, key: &[u8]) -> WatchStamp {
        let now_ms = self.clocks.right(wall_ms);
        self.records.watch(key, now_ms)
    }

    /// Stops watching; once for each [`Member::watch`].
    pub fn unwatch(&mut self, key: &[u8]) {
        self.records.watches.unwatch(key);
    }

    /// A link to a peer came up.
    pub fn link_up(&mut self, now: Time, peer: NodeId, rtt: Time, out: &mut Vec<Outgoing>) {
        if self.settings.left.contains(&peer) {
            return;
        }
        self.replicate(now, Input::Up { peer, rtt }, out);
    }

    /// A link to a peer went down.
    pub fn link_down(&mut self, now: Time, peer: NodeId) {
        self.replicate(now, Input::Down { peer }, &mut Vec::new());
        self.exchange.forwarding.link_down(peer);
    }

    /// Takes the state of a link whose bandwidth delays frames. Call it before each tick.
    pub fn link_has_backlog(&mut self, now: Time, backlog: LinkBacklog) {
        if backlog.is_noticeable() {
            self.replicator.note_backlog(now, backlog);
            self.failover.leases.note_slow_link(now, backlog.peer);
        }
    }

    /// A frame came from a peer. An error means that the link should be closed; nothing of the frame was used.
    pub fn frame(
        &mut self,
        now: Time,
        wall_ms: u64,
        peer: NodeId,
        frame: Bytes,
        out: &mut Vec<Outgoing>,
    ) -> Result<(), FrameError> {
        let bytes = frame.len();
        self.decoded_frame((now, wall_ms), peer, (wire::decode(frame)?, bytes), out)
    }

    /// Like [`Member::frame`], for a frame of so many bytes that was decoded without holding the member.
    pub fn decoded_frame(
        &mut self,
        (now, wall_ms): (Time, u64),
        peer: NodeId,
        (frame, bytes): (wire::Frame, usize),
        out: &mut Vec<Outgoing>,
    ) -> Result<(), FrameError> {
        // A broken member must not answer peers either: its rows lack entries that count as applied. A node that left is ignored, because its writes
        // were settled without it.
        if self.broken || self.settings.left.contains(&peer) {
            return Ok(());
        }
        match frame {
            wire::Frame::Lease(_) | wire::Frame::Cache(_) | wire::Frame::Commit(_) | wire::Frame::Shard(_)
                if self.tables.remotes().contains_key(&peer) => {}
            wire::Frame::Control(message) => {
                self.replicate(now, Input::Message { peer, message }, out);
                self.release_holds(now);
                self.advance_all(now, out);
            }
            wire::Frame::Entries { entries, urgent } => {
                self.entries(now, wall_ms, peer, EntryBatch::decode(entries, urgent)?, out);
            }
            wire::Frame::Lease(heartbeat) => self.on_lease(now, peer, &heartbeat),
            wire::Frame::Cache(report) => self.on_cache_report((now, wall_ms), peer, report),
            wire::Frame::Commit(report) => self.on_commit_report(now, peer, report, out),
            // The sender may have completed a split, and have removed or written records since.
            wire::Frame::Ranges(_) if is_at_cut(&self.tables, &self.replicator) => {}
            wire::Frame::Ranges(message) => {
                let latest_ms = self.clocks.latest(wall_ms);
                self.on_ranges(now, latest_ms, peer, (message, bytes), out);
            }
            wire::Frame::Ask { id, ask } => self.on_ask(now, wall_ms, peer, id, &ask, out),
            wire::Frame::Forwarding(message) => self.on_forwarding((now, wall_ms), peer, message, out)?,
            wire::Frame::Shard(envelope) => shard_messages::on_frame(self, (now, wall_ms), envelope, out),
            wire::Frame::UnknownAsk { id, kind } => Member::refuse_unknown(peer, id, kind, out),
            wire::Frame::Answer { id, answer } => self.on_answer(now, peer, id, answer, bytes, out),
        }
        self.advance_transactions(now, out);
        Ok(())
    }

    /// The cache of outlines, for the checks of outgoing frames.
    pub fn outlines(&self) -> Arc<Outlines> {
        self.outlines.clone()
    }

    /// Whether a peer waits to hear that its entries are durable here.
    pub fn is_hurried(&self) -> bool {
        self.replicator.is_hurried() || self.exchange.forwarding.waits_for_journal()
    }

    /// Refuses, without a trace, entries from the future and from strangers: they are sent again.
    fn arrivals(
        &mut self,
        from: NodeId,
        (now, wall_ms): (Time, u64),
        entries: Vec<Received>,
    ) -> Vec<Arrival<Received>> {
        let space = self.settings.journal.pending_bytes_max.saturating_sub(self.write_path.journal.pending_bytes());
        let (mut arrivals, mut taken, mut waits) = (Vec::with_capacity(entries.len()), 0, false);
        let is_full = self.refuses_all_entries();
        let mut entries = entries.into_iter();
        while let Some(mut received) = entries.next() {
            let Received { entry, bytes, .. } = &received;
            taken += bytes.len() + RECORD_OVERHEAD_BYTES;
            let origin = entry.dot.replica.node();
            if !self.knows(origin) {
                self.counters.entries_of_strangers += 1;
                continue;
            }
            if is_full || taken > space || self.backlog_refuses(entry) {
                self.note_dropped(now, from, std::iter::once(received).chain(entries).map(|it| it.entry));
                self.counters.entries_put_off += 1;
                break;
            }
            if self.state_transfer.takes_no_entries()
                || self.failover.is_fenced(&self.tables, origin)
                || self.blocks_remote_entry(from, entry)
                || is_beyond_cut(&self.tables, entry.dot)
                || self.health.writable().is_err()
            {
                self.counters.entries_put_off += 1;
                break;
            }
            let latest_ms = self.clocks.latest(wall_ms);
            if let Err(ahead) = self.write_path.clock.observe(entry.time(), latest_ms, self.settings.max_offset_ms)
                && !self.replicator.applied().covers(entry.dot)
            {
                self.counters.entries_from_the_future += 1;
                self.health.clock_ahead(entry.dot.replica, ahead.ahead_ms);
                break;
            }
            if !self.settings.is_understood(&self.tables, entry) {
                match self.all_there_is(from, entry, bytes.len()) {
                    Some(all) => received.replace(placement::encoded(all)),
                    None if self.state_transfer.departed.may_have_lost_parts(&self.settings) => waits = true,
                    None => {
                        self.counters.entries_put_off += 1;
                        break;
                    }
                }
            }
            if waits {
                // The following entries are still examined, to note how much of each the sender has.
                self.counters.entries_put_off += 1;
                continue;
            }
            if origin == from && !self.strand_late_ops(wall_ms, &mut received) {
                self.counters.entries_put_off += 1;
                break;
            }
            let Received { entry, bytes, .. } = &received;
            arrivals.push(Arrival {
                dot: entry.dot,
                prev_seq: entry.prev_seq,
                deps: entry.deps.clone(),
                bytes: bytes.len(),
                payload: received,
            });
        }
        arrivals
    }

    /// Time passed. [`crate::Pace`] says when to call this again.
    pub fn tick(&mut self, now: Time, wall_ms: u64, out: &mut Vec<Outgoing>) {
        // Peers judge this node's clock by the time that it shows. Everything done here goes by the corrected time.
        let (hlc, digests) = (self.write_path.clock.last(), self.digests());
        self.replicator.set_ended(self.clocks.ended_ms());
        self.tick_slices();
        self.tick_remote_rows();
        self.note_standing(now);
        self.limit_remote_streams();
        self.replicate(now, Input::Tick { hlc, wall_ms, digests }, out);
        self.apply_ready_entries(now, out);
        self.request_dropped_entries(now, out);
        self.look_at_write_health(now);
        self.tick_failover(now, out);
        self.roll_back_discarded();
        let right_ms = self.judge_clock(now, wall_ms);
        self.records.invalidate_expired(right_ms);
        self.expire_holds(now);
        self.exchange.tick_wait_queues(&mut self.records, now);
        self.tick_forwarding(now, wall_ms, out);
        self.resume_parked((now, wall_ms), out);
        self.advance_all(now, out);
        self.advance_transactions(now, out);
        self.look_at_disk(now);
        let Member { settings, tables, records, replicator, .. } = self;
        let (journal, is_disk_low) = (&self.write_path.journal, self.upkeep.space.is_low());
        let inputs = RetentionInputs { settings, tables, records, replicator, journal, is_disk_low };
        self.passes.retention.step(now, right_ms, &inputs);
        let executed = self.counters.entries_decided;
        self.check_for_corruption(now);
        self.fill(now, out);
        self.note_stranded(wall_ms);
        slot_moves::tick(self, (now, wall_ms), out);
        // The passes over all keys pause while some cannot be read.
        let is_unlocked = self.records.locked.is_empty();
        if self.counters.entries_decided == executed && is_unlocked {
            self.remove_expired(now, wall_ms);
        }
        self.update_quota_holders();
        if self.counters.entries_decided == executed {
            self.rebalance_quotas(wall_ms);
        }
        self.tick_caches((now, wall_ms), self.counters.entries_decided == executed, out);
        self.forget_old_conflicts(right_ms);
        if self.has_exact_rows() {
            self.records.enable_bulk_removal(self.settings.bulk_removal_rows_min, self.replicator.applied());
        }
        // Both read all rows, and during disk repair some are missing.
        if !self.upkeep.disk_repair.is_rebuilding() && self.records.missing.is_empty() && self.records.locked.is_empty()
        {
            self.walk_placements();
            self.records.search_increments();
            let Member { passes, settings, records, health, counters, .. } = self;
            if !self.broken
                && let Some(outcome) = passes.scrub.step(now, settings, records, health, counters)
            {
                self.state_transfer.end_repair(outcome);
            }
        }
    }

    /// Whether anything is under way that goes on with the next ticks.
    pub fn has_work(&self) -> bool {
        let waits = self.pending_requests() > 0 || !self.exchange.ack_waiters.by_need.is_empty();
        let waits = waits || self.commits.has_waiting_replies() || self.upkeep.remote.has_losses();
        let waits = waits
            || self.replicator.has_ready()
            || self.has_slice_ticks()
            || self.exchange.forwarding.has_long_requests();
        let gives_out = !self.exchange.waiters.fresh.is_empty();
        let goes_through_rows = self.records.shares.walk_from().is_some() || self.records.is_searching_increments();
        let waits = waits || self.is_primary_changing() || self.exchange.forwarding.has_work();
        // The source of a transfer scans and answers in its ticks.
        let transfers = self.is_transferring() || !self.state_transfer.ranges.is_idle();
        waits
            || gives_out
            || goes_through_rows
            || transfers
            || self.upkeep.disk_repair.is_rebuilding()
            || self.passes.has_work()
    }

    /// Runs one step of replication, and carries out its outputs.
    fn replicate(&mut self, now: Time, input: Input<Received>, out: &mut Vec<Outgoing>) {
        let mut outputs = Vec::new();
        let log = JournalLog {
            journal: &self.write_path.journal,
            cursors: &self.cursors,
            outlines: &self.outlines,
            tables: &self.tables,
            peers: &self.settings.peers,
            here: &self.settings.region,
            left: &self.settings.left,
            may_have_lost_parts: self.state_transfer.departed.may_have_lost_parts(&self.settings),
            adopted: &self.state_transfer.adopted,
        };
        let adopts_records = matches!(input, Input::Adopted { .. });
        self.replicator.step(now, input, &log, &mut outputs);
        if adopts_records {
            self.note_records_without_entries();
        }
        // The rows lack entries that count as applied: whatever this member told others of them would be wrong.
        if self.broken {
            return;
        }
        self.slices.begin_arrivals(&self.records);
        let mut last: Option<(Message, Bytes)> = None;
        let (count, mut outputs) = (outputs.len(), outputs.into_iter());
        while let Some(output) = outputs.next() {
            if (count - outputs.len()) % PREFETCH_ROWS == 1 && outputs.len() > 0 && first_key(&output).is_some() {
                self.prefetch(&mut [&output].into_iter().chain(outputs.as_slice()).map_while(first_key));
            }
            match output {
                Output::Send { .. } if self.is_unconfirmed_clone() => {}
                Output::Send { to, mut message } => {
                    self.failover.limit_acknowledgement(&self.tables, to, &mut message);
                    let label =
                        if matches!(message, Message::Entries { .. }) { Label::Entries } else { Label::Metadata };
                    out.push(Outgoing { to, frame: encoded_once(message, &mut last), label });
                }
                Output::Apply(arrival) => self.apply_arrival(now, arrival.payload),
                Output::Alarm(alarm) => self.on_alarm(alarm),
                Output::Agreed { peer } => self.state_transfer.on_agreed(&mut self.health, peer),
                Output::Clock { peer, wall_ms, way_max } => self.clocks.heard(now, peer, wall_ms, way_max),
            }
        }
        self.settle_contexts();
        if let Some((why, at)) = self.cursors.take_trouble() {
            self.counters.journal_read_errors += 1;
            self.counters.alarms += u64::from(self.health.damage(why));
            self.pass_over_damage(now, at);
        }
    }

    fn apply_arrival(&mut self, now: Time, mut kept: Received) {
        // Entries after a failed one must not reach the journal either: the next start would take the failed one for applied.
        if self.broken {
            return;
        }
        self.remove_unwanted_ops(&mut kept);
        let (entry, bytes, samples) = (&kept.entry, &kept.bytes, kept.samples());
        // A long write of this node may have locked a key. The entry is concurrent with that write, and does not wait.
        self.records.ignores_locks = true;
        versions::begin_arrival(self, entry, samples);
        // Replication counts it as applied from here on, so a failure must stop this member for good.
        let applied = self.apply_at_once(now, entry).map_err(|error| error.to_string());
        self.records.histories.set_writer(None);
        if self.tables.has_primaries() {
            self.slices.overtake_long_writes(&self.settings, &self.tables, samples);
            let keys = first_of_each_key(samples).filter_map(lc_crdt::Op::key);
            keys.for_each(|key| self.exchange.recently.changed(key_hash(key), entry.dot));
            let now = self.failover.last_time();
            self.exchange.answered.applied(now, entry);
        }
        self.commits.note_uncommitted(&self.tables, self.me, entry, samples);
        if let Some(applied) = applied.as_ref().ok().filter(|applied| applied.is_complete) {
            self.note_notices(entry, &applied.expired);
            self.state_transfer.ranges.applied(entry, bytes.len());
        }
        self.records.ignores_locks = false;
        self.note_conflicts();
        let appended = applied.and_then(|applied| {
            let end = self.write_path.journal.append(entry.dot.replica.0, entry.dot.seq, bytes);
            end.map(|_| applied).map_err(|error| error.to_string())
        });
        match appended {
            Ok(applied) => {
                self.write_path.unsynced.appended(self.write_path.journal.appended(), entry.dot);
                self.counters.entries_applied += 1;
                self.write_path.note_traced(entry.dot, entry.hlc, bytes.len());
                if !applied.is_complete {
                    // The entry may lock keys before its rows show that.
                    self.records.may_have_locks = true;
                    self.add_to_backlog(kept, applied);
                }
            }
            Err(error) => {
                self.broken = true;
                self.health.fail(format!("apply {}: {error}", entry.dot));
            }
        }
    }

    /// How many other nodes there are.
    pub fn peer_count(&self) -> usize {
        self.settings.peers.len()
    }
}

/// The first key of an entry that is to be applied, for [`Member::prefetch`].
fn first_key(output: &Output<Received>) -> Option<&[u8]> {
    let Output::Apply(arrival) = output else { return None };
    arrival.payload.entry.ops.first()?.key().map(AsRef::as_ref)
}

/// A batch that goes to several peers is encoded once.
fn encoded_once(message: Message, last: &mut Option<(Message, Bytes)>) -> Bytes {
    match last {
        Some((Message::Entries { entries: before, urgent: hurried }, frame)) if matches!(&message, Message::Entries { entries, urgent } if urgent == hurried && Arc::ptr_eq(before, entries)) => {
            frame.clone()
        }
        _ => {
            let frame = wire::encode(&message);
            *last = Some((message, frame.clone()));
            frame
        }
    }
}
