//! A node's numbers at one moment, as far as alarms and charts need them.

use std::collections::BTreeMap;

/// A SQL database, as this node sees it.
#[derive(Clone, Debug, Default)]
pub struct SqlDatabase {
    /// Its name.
    pub name: String,
    /// The longest present wait for a lock.
    pub lock_wait_ms: u64,
    /// The age of the oldest open transaction.
    pub transaction_ms: u64,
    /// The statements that have failed within a minute, apart from conflicts and violated constraints.
    pub failures: u64,
    /// A partition's table, what it could survive, and the options of `table alter` for that.
    pub weakness: Option<(String, &'static str, &'static str)>,
}

/// A node's numbers at one moment.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// Wall time, Unix ms.
    pub now_ms: u64,
    /// Seconds since the node started.
    pub uptime_s: u64,
    /// The other nodes.
    pub peers: Vec<Peer>,
    /// Commands since start.
    pub commands: u64,
    /// The latencies of commands since start: upper bounds in seconds, with the commands up to each.
    pub latency_buckets: Vec<(f64, u64)>,
    /// Writes committed here since start.
    pub writes: u64,
    /// Writes since start that failed without their client's fault.
    pub writes_failed: u64,
    /// Writes since start that lost against a concurrent one.
    pub conflicts: u64,
    /// Bytes sent to other regions since start.
    pub wan_sent_bytes: u64,
    /// Keys that exist.
    pub keys: u64,
    /// Connected clients.
    pub clients: u64,
    /// Memory of the process, bytes; `None`: unknown.
    pub resident_bytes: Option<u64>,
    /// Bytes that may still be written to the disk; `None`: unknown.
    pub disk_free_bytes: Option<u64>,
    /// Writes are refused while less is free, bytes.
    pub disk_reserve_bytes: u64,
    /// Why writes are refused for lack of disk space; `None`: they are not.
    pub disk_refuses: Option<String>,
    /// Why the clock is not trusted; empty: it is.
    pub clock_trouble: String,
    /// Broken invariants noticed since start.
    pub invariants_broken: u64,
    /// Why lost records do not come back; `None`: none are missing, or they come.
    pub damage: Option<String>,
    /// Regions that have applied the same writes and have other records.
    pub differing: Vec<String>,
    /// Certificates with the days until they end.
    pub certificates: Vec<Certificate>,
    /// Changed files that cannot be used, with the reason.
    pub files_not_taken: Vec<(String, String)>,
    /// Tables with too few regions or zones in reach.
    pub shortfalls: Vec<Shortfall>,
    /// Tables with a budget.
    pub budgets: Vec<Budget>,
    /// Elements of lists that were given out twice, by table.
    pub popped_twice: Vec<PoppedTwice>,
    /// Tables whose merge function has failed, each with how it last failed and when, Unix ms.
    pub merge_failures: Vec<(String, &'static str, u64)>,
    /// The age of the oldest erasure that has yet to delete its keys, ms.
    pub deleting_ms: u64,
    /// SQL indexes that cannot be rebuilt: the database, the index and the cause.
    pub invalid_indexes: Vec<(String, String, String)>,
    /// SQL databases.
    pub databases: Vec<SqlDatabase>,
    /// A restored table that has no primary yet, and the condition that it waits for.
    pub waiting_table: Option<(String, String)>,
    /// Whether a leader of the control plane is known.
    pub has_leader: bool,
    /// The warning about a removed node that still votes.
    pub removed_voter: Option<String>,
    /// The warning that another node continues with a control plane of its own.
    pub two_clusters: Option<String>,
    /// The data directory.
    pub data_dir: String,
    /// The error or stall because of which the disk takes no writes.
    pub disk_failure: Option<String>,
    /// The outage of the bucket that has the node's records.
    pub bucket_outage: Option<String>,
    /// The reason why the node refuses writes; `None`: it takes them.
    pub refuses_writes: Option<String>,
    /// Peers that report a disk that takes no writes.
    pub broken_disks: Vec<BrokenDisk>,
    /// Nodes that stand in for the usual primary of a home.
    pub temporary_primaries: Vec<TemporaryPrimary>,
    /// Nodes that do not count as copies.
    pub uncounted_nodes: Vec<UncountedNode>,
    /// The number of listed stranded writes, for each table that has some.
    pub stranded_writes: BTreeMap<String, u64>,
    /// The age of the oldest lock of a transaction at this node, ms.
    pub oldest_lock_ms: u64,
    /// Continuous backup, if the node has it.
    pub archive: Option<crate::Archive>,
    /// Rollbacks of canaries, and failing probes.
    pub routing: crate::RoutingProblems,
    /// Connections refused at the connection limit since start.
    pub clients_refused: u64,
    /// Failed sign-ins since start.
    pub sign_ins_failed: u64,
    /// For every table, the writes that have lost a conflict.
    pub conflicts_by_table: BTreeMap<String, u64>,
    /// This node's values of the settings that should be equal on all nodes.
    pub settings: BTreeMap<String, String>,
    /// What the peers that responded to the last query reported.
    pub peer_states: Vec<PeerState>,
    /// Webhooks that are being retried, with the last error.
    pub failing_webhooks: Vec<(String, String)>,
    /// The configured limits.
    pub thresholds: Thresholds,
}

/// The limits of the alarms that have a setting. 0 turns an alarm off.
#[derive(Clone, Copy, Debug, Default)]
pub struct Thresholds {
    /// Writes of one table that may lose a conflict within a minute.
    pub conflicts_per_minute: u64,
    /// The share of its packets that a link may lose.
    pub packet_loss_percent: f64,
}

/// A peer's report about itself.
#[derive(Clone, Debug, Default)]
pub struct PeerState {
    /// The peer's id.
    pub node: u16,
    /// The peer's region.
    pub region: String,
    /// Why it refuses writes; `None`: it takes them.
    pub refuses_writes: Option<String>,
    /// Its values of the settings that should be equal on all nodes.
    pub settings: BTreeMap<String, String>,
}

/// A peer whose disk takes no writes.
#[derive(Clone, Debug, Default)]
pub struct BrokenDisk {
    /// The peer's id.
    pub node: u16,
    /// The peer's region.
    pub region: String,
    /// The fault, in words.
    pub fault: String,
}

/// A node that does not count as a copy.
#[derive(Clone, Debug, Default)]
pub struct UncountedNode {
    /// Its id.
    pub node: u16,
    /// True if it has never had the data.
    pub is_joining: bool,
    /// A sentence that names the node and the reason.
    pub text: String,
}

/// A node that executes the writes of a home region in place of the region's usual primary.
#[derive(Clone, Debug, Default)]
pub struct TemporaryPrimary {
    /// The table's name.
    pub table: String,
    /// The home region.
    pub home: String,
    /// The usual primary.
    pub home_node: u16,
    /// The temporary primary's region.
    pub region: String,
    /// The temporary primary.
    pub node: u16,
    /// True if the table returns without an operator.
    pub returns: bool,
    /// The argument of `lightcone home move --to` that returns the table.
    pub move_to: String,
}

/// Another node, as seen from here.
#[derive(Clone, Debug, Default)]
pub struct Peer {
    /// Its id.
    pub node: u16,
    /// Its region.
    pub region: String,
    /// Whether it stands in this node's own region.
    pub is_neighbour: bool,
    /// Whether it can be reached.
    pub is_up: bool,
    /// Upper bound for the age of its writes that are missing here, ms; `None`: unknown.
    pub lag_ms: Option<u64>,
    /// The time since its last message, ms; `None`: it has sent none.
    pub silent_ms: Option<u64>,
    /// Packets sent to it since start.
    pub sent_packets: u64,
    /// How many of those were lost.
    pub lost_packets: u64,
}

/// A table's elements of lists that two nodes have popped at once.
#[derive(Clone, Debug, Default)]
pub struct PoppedTwice {
    /// The table's name.
    pub table: String,
    /// How many since start.
    pub elements: u64,
    /// When the last one was popped, Unix ms.
    pub last_ms: u64,
}

/// A certificate.
#[derive(Clone, Debug, Default)]
pub struct Certificate {
    /// The name for operators.
    pub name: String,
    /// Days until it ends; negative afterwards.
    pub days_left: f64,
}

/// A table whose dials ask for more than is in reach.
#[derive(Clone, Debug, Default)]
pub struct Shortfall {
    /// The table.
    pub table: String,
    /// The dial with its value, and what is in reach.
    pub text: String,
}

/// A table's bytes in this calendar month, and the bound for them.
#[derive(Clone, Debug, Default)]
pub struct Budget {
    /// The table.
    pub table: String,
    /// Bytes that this node has sent for it, estimated.
    pub sent_bytes: u64,
    /// The bound.
    pub budget_bytes: u64,
}
