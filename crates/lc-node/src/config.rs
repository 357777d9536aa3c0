//! A node's configuration at start. The binary parses it and checks its bounds.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use lc_core::NodeId;
use lc_net::Address;

/// A node's configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// 1 to [`NodeId::MAX`], unique in the shard.
    pub node_id: u16,
    /// The region this node stands in.
    pub region: String,
    /// Name of the cluster.
    pub cluster: String,
    /// Where journal and records live; used by one process at a time.
    pub data_dir: PathBuf,
    /// The link to other nodes.
    pub link: LinkConfig,
    /// The other nodes.
    pub peers: Vec<Peer>,
    /// Set if this node is the node of a remote region.
    pub remote: Option<RemoteConfig>,
    /// The shard that a new cluster becomes, and where other shards are.
    pub shard: crate::ShardConfig,
    /// Memory available to this process and its neighbours, bytes; `None`: unknown. Only reported.
    pub memory_there_is_bytes: Option<u64>,
    /// The part of that memory from which this node derives its bounds, bytes.
    pub memory_bytes: u64,
    /// Files of the record store that stay open.
    pub table_files_max: usize,
    /// Clean rows kept in memory, bytes.
    pub cache_bytes: usize,
    /// Changed rows in memory above which they are written to the store, bytes.
    pub dirty_bytes_max: usize,
    /// Size of a journal segment, bytes.
    pub journal_segment_bytes: u64,
    /// Clients' writes are refused while less than this is free on the disk, bytes.
    pub disk_reserve_bytes: u64,
    /// Whether the journal is ever truncated. A region that joins later starts without the dropped entries.
    pub journal_truncate: bool,
    /// How much journal is kept for nodes that lack it, bytes.
    pub journal_retain_bytes: u64,
    /// How long journal is kept for nodes that lack it, seconds.
    pub journal_retain_s: u64,
    /// How long journal is kept for consumers of change feeds, seconds.
    pub changes_retain_s: u64,
    /// CPU time after which a script is stopped. It holds for the whole process.
    pub script_time: Duration,
    /// Rows scrubbed per second: read again and compared with what was written; 0: none.
    pub recount_rows_per_second: u64,
    /// Limit for bytes of records per second that are sent to, or taken from, other nodes during catch-up; 0: no limit.
    pub catch_up_bytes_per_second: u64,
    /// How much may wait for the disk, and for how long.
    pub queues: Queues,
    /// Size limits for clients' requests and replies.
    pub bounds: lc_db::Bounds,
    /// Settings of the listeners, as `CONFIG GET` shows them.
    pub shown: Vec<(String, String)>,
    /// Shared memory for clients' large requests and replies, beyond the buffer that each connection has of its own, bytes.
    pub client_buffers_bytes_max: usize,
    /// Connections at once.
    pub clients_max: usize,
    /// Whether clients in cluster mode are answered from the start; `CONFIG SET` changes it while the node runs.
    pub cluster_enabled: bool,
    /// Which changes of keys are told to subscribers, from the start; `CONFIG SET` changes it while the node runs.
    pub notices: lc_db::Notices,
    /// The credential that clients must present with `AUTH`; `None`: no password.
    pub password: Option<lc_db::Credential>,
    /// Whether Redis and SQL clients must present a certificate.
    pub requires_client_certificate: bool,
    /// A stamp further ahead than this is refused, ms.
    pub max_offset_ms: u64,
    /// Which writes are followed through all regions; `None`: none.
    pub traces: Option<crate::TraceConfig>,
    /// Whether links may be shaped (development only).
    pub emulation: bool,
    /// Shapes of links from the first packet on: (peer, shape); development only.
    pub shapes: Vec<(u16, lc_net::LinkShape)>,
    /// The authority's own key, PEM: nodes that have it can admit new ones.
    pub authority_key_file: Option<PathBuf>,
    /// Where the region stands, degrees north; there if and only if the longitude is.
    pub latitude: Option<f64>,
    /// Where the region stands, degrees east.
    pub longitude: Option<f64>,
    /// The jurisdictions that the region belongs to, such as `eu`.
    pub jurisdictions: Vec<String>,
    /// The dials of `default` and of new key tables, if this node founds a cluster.
    pub key_tables: lc_policy::Keys,
    /// The zone this node stands in; empty: a zone of its own.
    pub zone: String,
    /// Whether this node belongs to an existing cluster; otherwise it founds one with its peers. With the file [`BEGINS_CLUSTER`](crate::BEGINS_CLUSTER) in
    /// its data directory it founds one in any case.
    pub joined: bool,
    /// The operator says that nobody has written with another copy of the data directory since this one was made. Holds for one start
    /// only, so it is not a setting.
    pub only_copy: bool,
    /// The operator accepts the loss of the writes that only this node's previous data directory had. Also for one start.
    pub gives_up_lost_writes: bool,
    /// Whether the node has continuous backup, for which the journal keeps entries until [`crate::Node::set_archived`].
    pub has_archive: bool,
    /// The location of the records; `None`: the data directory.
    pub bucket: Option<lc_bucket::Bucket>,
    /// The data keys, if the data directory is encrypted.
    pub keys: Option<std::sync::Arc<dyn lc_env::encryption::Keys>>,
}

/// The settings of a remote node.
#[derive(Clone, Debug)]
pub struct RemoteConfig {
    /// The one-way delay of its links; `None`: it has no links.
    pub delay: Option<Duration>,
    /// The file with the key of its bundles, in base64.
    pub key_file: PathBuf,
}

/// How much may wait, and how long.
#[derive(Clone, Debug)]
pub struct Queues {
    /// Own writes in the journal that are not durable yet, bytes.
    pub journal_pending_bytes_max: usize,
    /// How long a write waits for space there before it is refused; zero: not at all.
    pub journal_wait: Duration,
    /// Newest journal kept in memory for peers, bytes.
    pub journal_tail_bytes: usize,
    /// Entries of other replicas that wait for their dependencies, bytes.
    pub inbox_bytes_max: usize,
}

/// A node's link address and its identity for other nodes.
#[derive(Clone, Debug)]
pub struct LinkConfig {
    /// UDP address.
    pub listen: SocketAddr,
    /// The address at which other nodes reach this one, if it differs from `listen`.
    pub advertise: Option<Address>,
    /// The node's certificate, PEM.
    pub certificate_file: PathBuf,
    /// Its key, PEM.
    pub key_file: PathBuf,
    /// The authority that all nodes' certificates come from, PEM.
    pub authority_file: PathBuf,
    /// After a flush, wait this long for more before the next one, microseconds: fewer packets against latency.
    pub coalesce_us: u64,
    /// Frames that wait to be sent to one peer, bytes.
    pub queue_bytes_max: usize,
    /// Frames of one peer that were received and not yet handled, bytes.
    pub unread_bytes_max: usize,
}

impl Config {
    /// This node's zone, as the catalogue names it.
    pub(crate) fn zone_name(&self) -> String {
        lc_catalogue::zone_name(NodeId(self.node_id), &self.zone)
    }
}

impl LinkConfig {
    /// The address at which other nodes reach this one.
    pub fn advertised(&self) -> Address {
        self.advertise.clone().unwrap_or(Address::Ip(self.listen))
    }
}

/// Another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its id.
    pub node_id: u16,
    /// Its region.
    pub region: String,
    /// Its zone, as the catalogue names it; `None`: not known yet.
    pub zone: Option<String>,
    /// Addresses to dial, the likeliest first; if empty, the peer has to dial.
    pub addresses: Vec<Address>,
}

impl Peer {
    /// The peer as the links need it.
    pub(crate) fn link_address(&self) -> lc_net::PeerAddress {
        lc_net::PeerAddress { node_id: self.node_id, region: self.region.clone(), addresses: self.addresses.clone() }
    }

    /// The address to report: the linked one if it is in the list, otherwise the first.
    pub(crate) fn address(&self, linked_to: Option<SocketAddr>) -> String {
        let linked = self.addresses.iter().find(|address| linked_to.is_some() && address.ip() == linked_to);
        linked.or(self.addresses.first()).map_or_else(|| "unknown".to_owned(), Address::to_string)
    }
}
