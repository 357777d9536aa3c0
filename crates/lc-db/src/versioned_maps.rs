//! The maps of SQL databases as they were at a committed version. A [`View`](crate::View) of a member offers them.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::RowError;

/// The databases of a node. `table` is the name of a partition's table, and a key is a [`lc_policy::SqlKey`] in it.
pub trait VersionedMaps {
    /// The versions of a partition.
    fn versions(&self, table: &str) -> Result<Versions<'_>, MapError>;

    /// The state after the entries up to this number, or the latest committed one if that is later.
    fn pin(&self, table: &str, number: u64) -> Result<PinnedVersion<'_>, MapError>;

    /// Whether this node has the primary's lease or a read lease for a key.
    fn has_lease(&self, key: &[u8]) -> bool;

    /// Whether the disk has only its reserve left.
    fn is_short_of_space(&self) -> bool;

    /// Whether an applied entry, or an earlier one of its replica, is missing from the latest version.
    fn is_pending(&self, table: &str, dot: Dot) -> Result<bool, MapError>;

    /// The id of the next map that has elements.
    fn map_after(&self, table: &str, id: u64) -> Result<Option<u64>, MapError>;

    /// Whether this node may execute the writes of a key, and no other node may.
    fn is_sole_writer(&self, key: &[u8]) -> bool;

    /// The value of an element.
    fn element(&self, map: MapAt<'_>, name: &[u8]) -> Result<Option<Bytes>, MapError>;

    /// Visits names and values until `visit` returns false, or until writers have waited long enough. Returns the edge
    /// between the visited names and the rest, unless the range is exhausted.
    fn elements(
        &self,
        map: MapAt<'_>,
        names: Names<'_>,
        down: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<Option<Vec<u8>>, MapError>;

    /// Whether an entry after that version has changed one of these elements.
    fn has_later_change(&self, map: MapAt<'_>, names: Names<'_>) -> Result<bool, MapError>;

    /// The number of a map's elements, with uncommitted changes.
    fn element_count(&self, key: &[u8]) -> Result<u64, MapError>;
}

/// The first name of a range, and the name after it if there is one.
pub type Names<'a> = (&'a [u8], Option<&'a [u8]>);

/// One map at one version.
#[derive(Clone, Copy)]
pub struct MapAt<'a> {
    /// The partition's table.
    pub table: &'a str,
    /// The map's key.
    pub key: &'a [u8],
    /// The state to read.
    pub version: MapVersion,
    /// Whether the read has got [`MapError::Behind`] already. Later entries cannot concern its locks.
    pub has_waited: bool,
}

/// Chooses a version of a map.
#[derive(Clone, Copy)]
pub enum MapVersion {
    /// One that the reader keeps readable. `u64::MAX` includes uncommitted entries.
    Exactly(u64),
    /// This one, or the latest committed one if that is later. It waits for [`Versions::anchored`].
    AtLeast(u64),
}

/// A version that may not be committed yet.
pub struct PinnedVersion<'a> {
    /// Its last entry.
    pub number: u64,
    /// Its last entry that has changed the descriptors.
    pub schema: u64,
    /// A clone of this keeps it readable.
    pub pin: &'a Arc<()>,
}

/// A node numbers the entries of all partitions as it applies them. A version is a partition's state after one of its entries.
pub struct Versions<'a> {
    /// The last entry.
    pub applied: u64,
    /// All entries up to this one are committed, and completely applied.
    pub committed: u64,
    /// The entry `committed`, unless it was applied before the numbering began.
    pub committed_dot: Option<Dot>,
    /// The oldest version that is kept readable.
    pub oldest: u64,
    /// The last change of the descriptors that is committed, or that counts as `anchored`.
    pub schema: u64,
    /// The last entry with an anchor whose locks may be released before this partition knows of its commit.
    pub anchored: u64,
    /// Whether all uncommitted entries are this node's own changes of rows, without an anchor, and completely applied.
    pub has_plain_tail: bool,
    /// The last entry that a client may have seen on another node, before this one knows of its commit.
    pub shown_elsewhere: u64,
    /// Grows whenever another node has written, or may have been the primary. A write reads it under the node's lock.
    pub term: &'a Arc<AtomicU64>,
    /// A committed version after which no entry has written [`lc_policy::SqlKey::OVERLAY_STATE`], or else `u64::MAX`.
    pub overlay_changed: &'a Arc<AtomicU64>,
}

/// Why a version cannot be read.
#[derive(Clone, PartialEq, Debug, thiserror::Error)]
pub enum MapError {
    /// The node does not know the table, or does not store it.
    #[error("this node does not store the database")]
    NoDatabase,
    /// The rows are incomplete, or it is not known yet whether they are committed.
    #[error("this node is still catching up with the database")]
    NotReady,
    /// The read must wait for the commit of the entry with this number.
    #[error("the outcome of a transaction over several regions is not known yet")]
    Behind(u64),
    /// Rows have changed in a way that keeps no earlier values.
    #[error("the snapshot's rows were replaced by a failover, a state transfer or a change of the table")]
    Replaced,
    /// The earlier values took too much memory or disk space.
    #[error("snapshot too old: too many rows have changed since it was taken")]
    TooOld,
    /// The rows cannot be read.
    #[error(transparent)]
    Rows(#[from] RowError),
}
