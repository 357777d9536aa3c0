//! A snapshot of a node's state, for operators and their tools.

use std::collections::BTreeMap;

use lc_core::{NodeId, VersionVector};
use lc_member::{Kept, Snapshot, TransactionCounters};
use lc_repl::{Alarm, PeerView};
use serde::Serialize;

use crate::Node;
use crate::monitoring::memory::{MemoryStatus, PressureStatus};

mod filling;
mod primaries;

pub use filling::{DivergenceStatus, FillingStatus, RepairStatus};
pub use primaries::TemporaryPrimaryStatus;
pub(crate) use primaries::temporary_primaries;

/// A node's state at one moment.
#[derive(Clone, Debug, Serialize)]
pub struct Status {
    /// Name of the cluster.
    pub cluster: String,
    /// The region that the node stands in.
    pub region: String,
    /// The zone that the node stands in.
    pub zone: String,
    /// The node's id.
    pub node_id: u16,
    /// The replica that executes writes here.
    pub replica: String,
    /// Seconds since start.
    pub uptime_s: u64,
    /// Whether the node takes writes.
    pub takes_writes: bool,
    /// Why it takes no writes; empty if it does.
    pub trouble: String,
    /// For each replica, the highest sequence applied here.
    pub applied: BTreeMap<String, u64>,
    /// The same as text.
    pub applied_text: String,
    /// For each replica, the highest sequence durable here.
    pub durable: BTreeMap<String, u64>,
    /// Digest of all records at `applied`, hexadecimal. Nodes with equal vectors must have equal digests.
    pub digest: String,
    /// True for a moment after a large deletion, while `digest` still includes the deleted rows and cannot be compared.
    pub digest_pending: bool,
    /// Number of keys.
    pub keys: u64,
    /// The SQL databases of its shard. Their rows are not among the keys.
    pub databases: Vec<String>,
    /// Expired keys that are not removed yet.
    pub keys_ended: u64,
    /// The node's hybrid logical clock, Unix ms and count.
    pub hlc: String,
    /// Entries of other replicas that wait for their dependencies, bytes.
    pub inbox_bytes: usize,
    /// Changed rows in memory, bytes.
    pub dirty_bytes: usize,
    /// Journal on disk, bytes.
    pub journal_bytes: u64,
    /// The kept part of the journal, and the reason for keeping it.
    pub journal: JournalStatus,
    /// Records on disk, bytes.
    pub store_bytes: u64,
    /// Set if the records are in a bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bucket: Option<crate::BucketStatus>,
    /// Disk space, and corruption.
    pub disk: DiskStatus,
    /// Clients connected.
    pub clients: usize,
    /// Memory by purpose.
    pub memory: MemoryStatus,
    /// Requests and clients that bounds had to stop, since start.
    pub pressure: PressureStatus,
    /// Other counters since start.
    pub counters: CounterStatus,
    /// The other nodes.
    pub peers: Vec<PeerStatus>,
    /// Upper bound for the age of writes that this region lacks from any other, ms; null: unknown.
    pub staleness_ms: Option<u64>,
    /// The consensus group that keeps the catalogue.
    pub control_plane: ControlPlaneStatus,
    /// Refused link connections.
    pub links_refused: LinksRefused,
    /// This node's clock.
    pub clock: ClockStatus,
    /// The state of this node as primary of tables with a home; null: no table needs this node to know.
    pub homes: Option<HomesStatus>,
    /// The running state transfer; null: none.
    pub filling: Option<FillingStatus>,
    /// Regions that have applied the same writes and have other records.
    pub diverged: Vec<DivergenceStatus>,
    /// The running repair, or the last one since start; null: there was none.
    pub repair: Option<RepairStatus>,
}

/// A node's clock, as judged by the clocks of its peers.
#[derive(Clone, Debug, Serialize)]
pub struct ClockStatus {
    /// Why no write gets a stamp from this clock at the moment; empty if the clock is fine.
    pub trouble: String,
    /// How often the clock was too far from those of the peers, since start.
    pub apart_count: u64,
    /// How far the latest stamp that was given or seen is ahead of the time, ms.
    pub stamps_ahead_ms: u64,
}

/// The state of this node as primary of tables with a home, where another region takes the place of a lost one.
#[derive(Clone, Debug, Serialize)]
pub struct HomesStatus {
    /// Whether this node may execute writes: it holds its lease.
    pub may_decide: bool,
    /// Regions, with their nodes, whose place is being taken, because most regions do not hear them.
    pub lost: Vec<String>,
    /// Times that another region took the place of a table's home.
    pub take_overs: u64,
    /// Writes that were given back at this node since its start, because another one had replaced the primary that executed them.
    pub writes_stranded: u64,
    /// Nodes that stand in for the usual primary of a home.
    pub temporary_primaries: Vec<TemporaryPrimaryStatus>,
    /// The failed peers that this node no longer counts, so that a failover of this node need not wait for them.
    pub excluded: Vec<u16>,
    /// Transactions over several primaries, and their locks.
    pub transactions: TransactionCounters,
}

/// Link connections refused since start: strangers, wrong certificates, second processes of a node.
#[derive(Clone, Debug, Default, Serialize)]
pub struct LinksRefused {
    /// Number of refused connections.
    pub count: u64,
    /// Source and reason of the last refusal.
    pub last: Option<String>,
}

/// The kept part of the journal, and the reason for keeping it.
#[derive(Clone, Debug, Serialize)]
pub struct JournalStatus {
    /// Bytes dropped since the data directory was made, because every node has them.
    pub dropped_bytes: u64,
    /// Bytes of journal whose entries are not in the records on disk yet; a restart replays them.
    pub unflushed_bytes: u64,
    /// Age of the oldest kept entry, seconds; null: unknown.
    pub oldest_s: Option<u64>,
    /// Why the oldest segment is kept; null: it is also the newest segment, or is about to be dropped.
    pub kept_for: Option<String>,
}

/// Disk space, and corruption.
#[derive(Clone, Debug, Serialize)]
pub struct DiskStatus {
    /// Bytes that may still be written where the data directory lies; null: unknown.
    pub free_bytes: Option<u64>,
    /// Clients' writes are refused while less than this is free, bytes.
    pub reserve_bytes: u64,
    /// Why clients' writes are refused; null: they are not. Removals may still be accepted.
    pub refuses: Option<String>,
    /// The error or stall because of which the disk takes no writes; null: there is none.
    pub failure: Option<String>,
    /// Writes refused because the disk was short of space, since start.
    pub writes_refused: u64,
    /// Reads of records that found corrupt bytes, since start.
    pub corrupt_reads: u64,
    /// Parts of the journal that were unreadable at the start, and reads for other nodes that failed since.
    pub journal_read_errors: u64,
    /// The repair of unreadable records; null: all records can be read.
    pub mending: Option<DiskRepairStatus>,
    /// Key ranges that could not be read, since start.
    pub unreadable_stretches: u64,
    /// How often the record store was rebuilt from its readable part, since start.
    pub rebuilds: u64,
    /// Files of the record store that could not be opened at the start. They stay in `records-aside` until no record is missing.
    pub put_aside: Vec<PutAside>,
    /// Number of files put aside since start.
    pub files_put_aside: u64,
    /// Bytes of files put aside since start.
    pub bytes_put_aside: u64,
    /// Lost keys that were restored from another region, since start.
    pub mended_keys: u64,
    /// Bytes of records that other regions sent to replace lost ones.
    pub mended_bytes: u64,
}

/// A file, or a whole store, that could not be opened and was put aside.
#[derive(Clone, Debug, Serialize)]
pub struct PutAside {
    /// The file's name in `records-aside`.
    pub name: String,
    /// The file's size.
    pub bytes: u64,
}

/// Repair of unreadable records. Commands on them are refused with `CORRUPT`; everything else is served.
#[derive(Clone, Debug, Serialize)]
pub struct DiskRepairStatus {
    /// The current step, in words.
    pub doing: &'static str,
    /// Keys that are lost here until another region has sent them; 0 until their number is known.
    pub keys: u64,
    /// Key ranges whose content is unknown.
    pub stretches: usize,
    /// The obstacle to the repair; null: none.
    pub trouble: Option<String>,
}

/// The consensus group that keeps the catalogue, as this node knows it. Tables are served without it.
#[derive(Clone, Debug, Serialize)]
pub struct ControlPlaneStatus {
    /// The leader's region; null while no leader is known.
    pub leader: Option<String>,
    /// Regions of the voting nodes.
    pub voters: Vec<String>,
    /// Ids of the voting nodes.
    pub voter_nodes: Vec<u16>,
    /// The catalogue's version on this node.
    pub catalogue_version: u64,
    /// The format level that every node reads, as a link protocol version. A node of an earlier release keeps it at that release's version.
    pub level: u32,
    /// Why the group stopped on this node; empty if it runs.
    pub trouble: String,
    /// Set while a removed node still votes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

macro_rules! shown_counters {
    ($($name:ident),*) => {
        /// Counters since start.
        #[derive(Clone, Debug, Serialize)]
        #[allow(missing_docs, reason = "named as in lc_member::Counters, which documents them")]
        pub struct CounterStatus {
            $(pub $name: u64,)*
        }

        fn counters(all: &lc_member::Counters) -> CounterStatus {
            CounterStatus { $($name: all.$name,)* }
        }
    };
}

shown_counters! {
    entries_decided, entry_bytes_decided, entries_applied, entries_replayed, entries_from_the_future,
    entries_of_strangers, entries_put_off, entries_incomplete, journal_cut_bytes, keys_expired, keys_removed_early,
    syncs, flushes, alarms, conflicts, laggards_helped, catch_ups, merges, repairs, repaired_stretches, divergences,
    recounts, recounts_differed
}

/// Another node, as seen from here.
#[derive(Clone, Debug, Serialize)]
pub struct PeerStatus {
    /// The node's id.
    pub node_id: u16,
    /// Its region.
    pub region: String,
    /// Its zone; null while it is not known.
    pub zone: Option<String>,
    /// Its link address.
    pub address: String,
    /// Whether the link is up and the node has reported its version vector.
    pub up: bool,
    /// The newest link protocol version that both nodes speak; 0: the node was not heard since this one started.
    pub link_version: u32,
    /// Round trip, ms; null while unknown.
    pub rtt_ms: Option<f64>,
    /// Milliseconds since the node was last heard; null if never.
    pub silent_ms: Option<u64>,
    /// For each replica, the highest sequence durable there, as last reported.
    pub have: BTreeMap<String, u64>,
    /// Upper bound for the age of that node's writes that are missing here, ms; null: unknown.
    pub staleness_ms: Option<u64>,
    /// Entries committed here that the node has not confirmed. They would be lost if this region vanished now and only that node were left.
    pub unconfirmed_entries: u64,
    /// Bytes sent to the node, UDP payload.
    pub wire_sent_bytes: u64,
    /// Bytes received from the node, UDP payload.
    pub wire_received_bytes: u64,
    /// Bytes of frames sent to the node, before compression.
    pub sent_raw_bytes: u64,
    /// Bytes of frames sent to the node, after compression.
    pub sent_compressed_bytes: u64,
    /// Lost packets to the node.
    pub lost_packets: u64,
    /// Bytes queued for sending to the node.
    pub queued_bytes: usize,
    /// The node's clock minus this node's, ms; null while unknown.
    pub clock_offset_ms: Option<i64>,
    /// Error bound of `clock_offset_ms`, ms.
    pub clock_error_ms: Option<u64>,
    /// Bytes received from the node and not yet handled.
    pub unread_bytes: usize,
    /// Whether the records were equal at the last comparison at equal version vectors; null: not compared yet.
    pub agrees: Option<bool>,
    /// Why the link is down, if known.
    pub last_error: Option<String>,
    /// The fault of the node's disk, if it reports one. Nodes report this only while some table has a home.
    pub disk_fault: Option<&'static str>,
}

impl Node {
    /// Whether commands that only read are answered; the error says why not.
    pub fn serves_reads(&self) -> Result<(), String> {
        self.control_plane.removal.check().and(self.member.read().readable()).map_err(|error| error.to_string())?;
        self.bucket_outage().map_or(Ok(()), Err)
    }

    /// A snapshot of the node's state.
    pub fn status(&self) -> Status {
        let snapshot = self.member.read().snapshot();
        let links = self.links.stats();
        let known = self.known();
        let peers = known.peers.iter().map(|peer| {
            let view = snapshot.peers.iter().find(|(node, _)| *node == NodeId(peer.node_id)).map(|(_, view)| view);
            let link = links.iter().find(|stats| stats.node_id == peer.node_id);
            self.peer_status(peer, view, link, &snapshot)
        });
        let (filling, diverged, repair) = self.of_records();
        let trouble = trouble(&snapshot, &diverged).or_else(|| self.bucket_outage());
        let trouble = trouble.or_else(|| self.two_clusters());
        // Read before the other fields: they read the member, too, and a writer waiting between two nested reads would deadlock both.
        let staleness = self.member.read().staleness(self.now());
        let homes = self.homes_status(&snapshot);
        Status {
            peers: peers.collect(),
            staleness_ms: staleness.map(|staleness| staleness.as_millis() as u64),
            control_plane: self.control_plane_status(),
            links_refused: self.links_refused(),
            clock: self.clock_status(&snapshot),
            homes,
            filling,
            diverged,
            repair,
            cluster: self.config.cluster.clone(),
            region: self.config.region.clone(),
            zone: self.config.zone_name(),
            node_id: self.config.node_id,
            replica: snapshot.replica.to_string(),
            uptime_s: self.now().as_secs(),
            takes_writes: snapshot.health.executes_writes().is_ok() && snapshot.space.refuses().is_none(),
            trouble: trouble.unwrap_or_default(),
            applied: named(&snapshot.applied),
            applied_text: snapshot.applied.to_string(),
            durable: named(&snapshot.durable),
            digest: format!("{:032x}", snapshot.digest),
            digest_pending: snapshot.digest_pending,
            keys: snapshot.keys,
            databases: open_databases(&self.control_plane.catalogue()),
            keys_ended: snapshot.keys_ended,
            hlc: snapshot.hlc.to_string(),
            inbox_bytes: snapshot.inbox_bytes,
            dirty_bytes: snapshot.dirty_bytes,
            journal_bytes: snapshot.journal_bytes,
            journal: self.journal_status(&snapshot),
            disk: self.disk_status(&snapshot),
            store_bytes: self.store.approximate_bytes(),
            bucket: self.bucket_status(),
            clients: self.clients.count(),
            memory: self.memory_status(&snapshot, &links),
            pressure: self.pressure_status(),
            counters: counters(&snapshot.counters),
        }
    }

    pub(crate) fn of_records(&self) -> (Option<FillingStatus>, Vec<DivergenceStatus>, Option<RepairStatus>) {
        let member = self.member.read();
        (
            member.filling().map(|view| self.filling_status(&view)),
            member.diverged().map(|divergence| self.divergence_status(divergence)).collect(),
            member.repair().map(|repair| self.repair_status(repair)),
        )
    }

    fn links_refused(&self) -> LinksRefused {
        let refusals = self.links.get().map(|wired| wired.links.refusals()).unwrap_or_default();
        LinksRefused { count: refusals.count, last: refusals.last }
    }

    fn homes_status(&self, snapshot: &Snapshot) -> Option<HomesStatus> {
        let (tables, may_decide) = (self.tables(), self.member.read().lease()?);
        let homes = tables.homes();
        let lost = homes.rounds.iter().filter(|(_, round)| !round.fenced.is_empty());
        let excluded = homes.witnesses.get(&NodeId(self.config.node_id)).into_iter().flat_map(|own| &own.excluded);
        let transactions = self.member.read().transaction_counters();
        Some(HomesStatus {
            transactions,
            may_decide,
            lost: lost.map(|(node, _)| format!("{} (node {})", self.region_of(node.0), node.0)).collect(),
            take_overs: homes.discards.values().map(|discards| discards.len() as u64).sum(),
            writes_stranded: snapshot.counters.writes_stranded,
            temporary_primaries: temporary_primaries(&tables, None),
            excluded: excluded.filter(|(_, excluded)| excluded.last.is_some()).map(|(node, _)| *node).collect(),
        })
    }

    fn clock_status(&self, snapshot: &Snapshot) -> ClockStatus {
        ClockStatus {
            trouble: snapshot.health.clock_apart().unwrap_or_default().to_owned(),
            apart_count: snapshot.counters.clock_apart,
            stamps_ahead_ms: snapshot.hlc.ms().saturating_sub(self.member.read().right_ms(self.wall_ms())),
        }
    }

    fn journal_status(&self, snapshot: &Snapshot) -> JournalStatus {
        let journal = &snapshot.journal;
        let kept_for = journal.kept.map(|kept| match kept {
            Kept::Newcomers => "all nodes (journal_truncate is off)".to_owned(),
            Kept::Unflushed => "records that are not flushed yet".to_owned(),
            Kept::Unarchived => "the archive".to_owned(),
            Kept::ChangeFeeds => "consumers of change feeds".to_owned(),
            Kept::Peer { node, origin, has, needs } => {
                let region = self.region_of(node.0);
                format!("{region} (node {}), which has {origin} up to {has} and needs {needs}", node.0)
            }
        });
        JournalStatus {
            dropped_bytes: journal.dropped_bytes,
            unflushed_bytes: journal.unflushed_bytes,
            oldest_s: journal.oldest_ms.map(|executed_ms| self.wall_ms().saturating_sub(executed_ms) / 1000),
            kept_for,
        }
    }

    fn put_aside(&self) -> Vec<PutAside> {
        let member = self.member.read();
        member.put_aside().iter().map(|(name, bytes)| PutAside { name: name.clone(), bytes: *bytes }).collect()
    }

    fn disk_status(&self, snapshot: &Snapshot) -> DiskStatus {
        // Read outside the expression below, which holds the member's read lock to its end: a writer waiting between two nested reads would deadlock both.
        let put_aside = self.put_aside();
        DiskStatus {
            free_bytes: snapshot.space.free_bytes,
            reserve_bytes: self.config.disk_reserve_bytes,
            refuses: snapshot.space.refuses(),
            failure: match (snapshot.health.disk_failure(), snapshot.space.stalled) {
                (Some(error), _) => Some(error.to_owned()),
                (None, stalled) => stalled.map(|operation| format!("{operation} has not finished for several seconds")),
            },
            writes_refused: snapshot.counters.writes_without_space,
            corrupt_reads: self.store.corrupt_reads(),
            journal_read_errors: snapshot.counters.journal_read_errors,
            mending: self.member.read().disk_repair_view().map(|view| DiskRepairStatus {
                doing: view.doing,
                keys: view.keys,
                stretches: view.ranges,
                trouble: view.trouble,
            }),
            unreadable_stretches: snapshot.counters.unreadable_stretches,
            rebuilds: snapshot.counters.rebuilds,
            put_aside,
            files_put_aside: snapshot.counters.files_put_aside,
            bytes_put_aside: snapshot.counters.bytes_put_aside,
            mended_keys: snapshot.counters.mended_keys,
            mended_bytes: snapshot.counters.mended_bytes,
        }
    }

    fn peer_status(
        &self,
        peer: &crate::Peer,
        view: Option<&PeerView>,
        link: Option<&lc_net::PeerStats>,
        snapshot: &Snapshot,
    ) -> PeerStatus {
        let silent = view.and_then(|view| view.heard_at).map(|at| self.now().saturating_sub(at).as_millis() as u64);
        let confirmed = view.map_or(0, |view| view.have.get(snapshot.replica));
        let clock = snapshot.clocks.iter().find(|clock| clock.node == NodeId(peer.node_id));
        let own = snapshot.applied.get(snapshot.replica);
        let (staleness, unconfirmed_entries, readiness) = {
            let member = self.member.read();
            let staleness = member.staleness_of(self.now(), NodeId(peer.node_id));
            (
                staleness,
                member.identity().writes_between(confirmed, own),
                member.readiness_of(self.now(), NodeId(peer.node_id)),
            )
        };
        PeerStatus {
            node_id: peer.node_id,
            region: peer.region.clone(),
            zone: peer.zone.clone(),
            address: peer.address(link.and_then(|link| link.linked_to)),
            up: view.is_some_and(|view| view.up),
            link_version: link.map_or(0, |link| link.version),
            rtt_ms: link.and_then(|link| link.rtt).map(|rtt| rtt.as_secs_f64() * 1000.0),
            silent_ms: silent,
            staleness_ms: staleness.map(|staleness| staleness.as_millis() as u64),
            have: view.map(|view| named(&view.have)).unwrap_or_default(),
            agrees: view.and_then(|view| view.agrees),
            unconfirmed_entries,
            wire_sent_bytes: link.map_or(0, |link| link.wire_sent_bytes),
            wire_received_bytes: link.map_or(0, |link| link.wire_received_bytes),
            sent_raw_bytes: link.map_or(0, |link| link.sent_raw_bytes),
            sent_compressed_bytes: link.map_or(0, |link| link.sent_compressed_bytes),
            lost_packets: link.map_or(0, |link| link.lost_packets),
            queued_bytes: link.map_or(0, |link| link.queued_bytes),
            clock_offset_ms: clock.map(|clock| clock.offset_ms),
            clock_error_ms: clock.map(|clock| clock.error_ms),
            unread_bytes: link.map_or(0, |link| link.unread_bytes),
            last_error: link.and_then(|link| link.last_error.clone()),
            disk_fault: readiness.filter(|readiness| readiness.is_disk_down()).and_then(lc_member::Readiness::fault),
        }
    }
}

/// Why a node that accepts writes cannot execute all of them.
pub fn write_obstacle(node: &Node) -> Option<String> {
    let tables = node.tables();
    let has_transactions = || tables.iter().any(|table| table.policy.writers != lc_policy::Writers::Any);
    let is_emptied = tables.shard().is_some_and(|shard| shard.slots.is_empty()) && has_transactions();
    let why = "this node's shard has no slots, so it cannot coordinate transactions across shards";
    node.bucket_outage().or_else(|| is_emptied.then(|| why.to_owned()))
}

/// The problem that an operator should know first.
fn trouble(snapshot: &Snapshot, diverged: &[DivergenceStatus]) -> Option<String> {
    let health = &snapshot.health;
    let damage = || {
        health.journal_damage().map(|why| format!("this node cannot read a part of its journal for other nodes: {why}"))
    };
    let other = |alarm: &&Alarm| !matches!(alarm, Alarm::Diverged { .. });
    let alarm = || health.last_alarm().filter(other).map(|alarm| format!("{alarm:?}"));
    let corruption = || health.corruption().map(str::to_owned);
    let diverged = || diverged.first().map(DivergenceStatus::text);
    let failed =
        health.disk_failure().map(|error| format!("this node rejects writes because its disk has failed: {error}"));
    let stopped = failed.or_else(|| health.executes_writes().err()).or_else(|| snapshot.space.refuses());
    let stranded = || health.stranded().map(str::to_owned);
    stopped.or_else(alarm).or_else(corruption).or_else(diverged).or_else(damage).or_else(stranded)
}

fn named(vector: &VersionVector) -> BTreeMap<String, u64> {
    vector.iter().map(|(replica, seq)| (replica.to_string(), seq)).collect()
}

fn open_databases(catalogue: &lc_catalogue::Catalogue) -> Vec<String> {
    let open = catalogue.databases().filter(|(_, database)| database.state == lc_catalogue::DatabaseState::Open);
    open.map(|(name, _)| name.to_owned()).collect()
}
