//! A member's settings, and the nodes beside it.

use std::sync::Arc;

use lc_core::NodeId;
use lc_policy::Tables;

/// The settings that a member is given once.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Name of the cluster; a data directory belongs to one.
    pub cluster: String,
    /// This node.
    pub node: NodeId,
    /// The region it stands in.
    pub region: String,
    /// The zone it stands in, as the catalogue names it.
    pub zone: String,
    /// The other nodes, whose entries are taken.
    pub peers: Vec<Peer>,
    /// Nodes that are not part of the cluster any more: their writes still count, and may still come from others.
    pub left: Vec<NodeId>,
    /// Whether this reinitialized node goes on without the writes that only its lost data directory had.
    pub gives_up_lost_writes: bool,
    /// The tables as they were known last; [`crate::Member::set_tables`] replaces them.
    pub tables: Arc<Tables>,
    /// A stamp further ahead than this is refused, ms.
    pub max_offset_ms: u64,
    /// Changed rows in memory above which they are written to the store.
    pub dirty_bytes_max: usize,
    /// A deletion of at least this many rows takes effect at once, and the next flush frees them.
    pub bulk_removal_rows_min: u64,
    /// SQL snapshots that need more before-images than this get a snapshot of the store instead.
    pub images_before_freeze_bytes: usize,
    /// `None`: every write and every entry is applied in one step. Otherwise the caller has to wait for locked keys,
    /// apply slices and run jobs, as `lc-node` does.
    pub slices: Option<crate::SliceSettings>,
    /// Runs a long command for which the store has no snapshot. A node first moves its other tasks off the thread.
    pub run_blocking: fn(&mut dyn FnMut()),
    /// The row table's own settings.
    pub table: lc_store::TableOptions,
    /// How much of the disk is left alone, and how much the journal may have.
    pub disk: DiskBounds,
    /// The journal's own settings.
    pub journal: lc_journal::Options,
    /// Replication's own settings.
    pub replication: lc_repl::Settings,
}

impl Settings {
    /// Settings of a node alone, with defaults for everything else.
    pub fn new(cluster: &str, node: NodeId, region: &str) -> Settings {
        Settings {
            cluster: cluster.to_owned(),
            node,
            region: region.to_owned(),
            zone: format!("node {}", node.0),
            peers: Vec::new(),
            left: Vec::new(),
            gives_up_lost_writes: false,
            tables: Arc::default(),
            max_offset_ms: 60_000,
            dirty_bytes_max: 256 << 20,
            bulk_removal_rows_min: BULK_REMOVAL_ROWS_MIN,
            images_before_freeze_bytes: 16 << 20,
            slices: None,
            run_blocking: |run| run(),
            table: lc_store::TableOptions::default(),
            disk: DiskBounds::default(),
            journal: lc_journal::Options::default(),
            replication: lc_repl::Settings::default(),
        }
    }

    /// The region of every node, this one's too.
    pub(crate) fn regions(&self) -> impl Iterator<Item = &str> {
        self.peers.iter().map(|peer| peer.region.as_str()).chain([self.region.as_str()])
    }
}

/// The default of [`Settings::bulk_removal_rows_min`]. Removing this many rows one by one takes a few milliseconds.
pub const BULK_REMOVAL_ROWS_MIN: u64 = 4096;

/// Another node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Peer {
    /// The node.
    pub node: NodeId,
    /// The region it stands in.
    pub region: String,
    /// The zone it stands in; `None`: not known yet, so it counts in no zone.
    pub zone: Option<String>,
}

/// How much of the disk a member leaves alone, and how much of it the journal may have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskBounds {
    /// Clients' writes are refused while less than this is free, bytes; 0: until nothing is.
    pub reserve_bytes: u64,
    /// Whether anything is dropped from the journal. A region that joins later cannot get dropped entries.
    pub journal_truncate: bool,
    /// How much journal is kept for peers that lack it, bytes.
    pub journal_retain_bytes: u64,
    /// How long journal is kept for peers that lack it, ms.
    pub journal_retain_ms: u64,
    /// How long journal is kept for consumers of change feeds, ms.
    pub changes_retain_ms: u64,
    /// How many rows scrubbing reads in a second; 0: none.
    pub recount_rows_per_second: u64,
}

impl Default for DiskBounds {
    fn default() -> DiskBounds {
        let day_ms = 24 * 60 * 60 * 1000;
        DiskBounds {
            reserve_bytes: 0,
            journal_truncate: true,
            journal_retain_bytes: 4 << 30,
            journal_retain_ms: 7 * day_ms,
            changes_retain_ms: day_ms / 24,
            recount_rows_per_second: 2000,
        }
    }
}
