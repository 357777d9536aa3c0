//! What transactions need from the place where a database's rows are.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::{Direction, Fault, KeyRange, Page, Partition, Partitions, Place};

/// The longest key of a map.
pub const KEY_BYTES_MAX: usize = 8192;

/// The name of one ordered map, such as the rows of a table or the entries of an index. It is never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct StorageId(pub u64);

impl StorageId {
    /// The descriptors of the database's objects.
    pub const SCHEMA: StorageId = StorageId(0);
    /// This crate's own records: see state.rs.
    pub(crate) const STATE: StorageId = StorageId(1);
    /// The locks of the transactions that a partition has prepared.
    pub const PREPARED: StorageId = StorageId(2);
    /// Takes the names of erased rows. A node lists their hashes where restores find them, and leaves the map empty.
    pub const ERASED: StorageId = StorageId(4);
    /// The changes of a large commit, until they are folded into their maps.
    pub const OVERLAY: StorageId = StorageId(5);
    /// One record, which says whether those changes are committed.
    pub const OVERLAY_STATE: StorageId = StorageId(6);
    /// The queue of `NOTIFY`.
    pub(crate) const NOTIFICATIONS: StorageId = StorageId(7);

    /// Whether it has the rows of a table or the entries of an index.
    pub(crate) fn is_of_rows(self) -> bool {
        self.base().0 >= 16
    }

    /// Whether its writes may go to an overlay. Those of other maps are always in the commit's entry.
    pub(crate) fn can_stage(self) -> bool {
        self.is_of_rows() || self.base() == StorageId::PREVIOUS
    }

    /// Whether its writes may go to temporary files.
    pub(crate) fn can_spill(self) -> bool {
        self.can_stage() || self.base() == StorageId::NOTIFICATIONS
    }
}

/// How new a snapshot must be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Freshness {
    /// It includes every acknowledged commit.
    Strong,
    /// It includes the commits that this node knows of.
    Local,
    /// It includes the commits that were acknowledged this long ago.
    Bounded(Duration),
}

/// A request for a [`Version`].
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    /// The partitions whose rows will be read.
    pub partitions: Partitions,
    /// Except with [`Freshness::Local`], the version includes their applied entries that have an anchor.
    pub freshness: Freshness,
    /// Those for which this node must prove the freshness.
    pub checked: Partitions,
    /// A result of [`Storage::own_applied`], or 0. The version includes that entry, even if it is not committed.
    pub at_least: u64,
}

impl Wanted {
    /// A committed version, with this freshness in all of its partitions.
    pub fn new(partitions: Partitions, freshness: Freshness) -> Wanted {
        Wanted { partitions, freshness, checked: partitions, at_least: 0 }
    }
}

/// A consistent state of some partitions and the schema. It stays readable while a clone of it exists, unless memory
/// runs short.
#[derive(Clone, Debug)]
pub struct Version {
    /// The partitions whose rows it has.
    pub partitions: Partitions,
    /// The number of the last write to [`StorageId::SCHEMA`].
    pub schema: u64,
    /// For the main partition, and then for each other one in order.
    pub pins: SmallVec<Pinned, 2>,
}

/// The number of a partition's last write, and a handle that keeps that state. Numbers grow, and have a meaning only in
/// this process.
pub type Pinned = (u64, Arc<()>);

impl Version {
    /// Its number in the main partition, or in one of its own.
    pub fn number(&self, partition: Partition) -> u64 {
        let lower = Partitions(Partitions::from(partition).0 - 1);
        self.pins[((self.partitions | Partition::MAIN) & lower).len()].0
    }
}

/// The state that a read sees.
#[derive(Clone, Copy, Debug)]
pub enum At {
    /// The version with this number, which the reader holds.
    Version(u64),
    /// The latest committed version, once it has the applied entries with an anchor.
    Committed,
    /// A result of [`Storage::own_applied`], or the latest committed version if that is later.
    AtLeast(u64),
    /// Every write so far, committed or not. Only for maps that no other transaction writes.
    Applied,
}

/// A period in which this node is a partition's primary. A later one has a higher number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Term(pub Partition, pub u64);

/// The new state of one key.
#[derive(Clone, Copy, Debug)]
pub struct Change<'a> {
    /// The map.
    pub storage: StorageId,
    /// The key.
    pub key: &'a [u8],
    /// `None` removes the key.
    pub value: Option<&'a [u8]>,
}

/// A write. A crash or failover that loses one also loses all later ones of its partition.
#[derive(Clone, Copy)]
pub enum Write<'a> {
    /// Atomic. It returns once it is committed, and new snapshots include it.
    Commit(&'a [Change<'a>]),
    /// A commit that may call the function as soon as it is applied.
    Announced(&'a [Change<'a>], &'a dyn Fn()),
    /// A commit that may also change other partitions. They have prepared its locks.
    Anchored(&'a [Change<'a>]),
    /// Atomic, but it need not wait for its commit.
    Note(&'a [Change<'a>]),
    /// Changes maps that no earlier version will be asked for. It need not be atomic or wait for its commit.
    Fill(&'a [Change<'a>]),
    /// Empties a map that no earlier version will be asked for. It need not wait for its commit.
    Clear(StorageId),
}

/// The encodings that every node of the cluster reads. It never falls. docs/formats/versions.md lists them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Format {
    /// Those of commit 76bd8ea, whose nodes may still be in the cluster.
    Level14,
    /// Also those of format level 15.
    Level15,
    /// Also those of format level 16.
    #[default]
    Level16,
}

/// One session's access to one database. Every method may block.
pub trait Storage {
    /// The partitions that exist.
    fn partitions(&mut self) -> Result<Partitions, Fault>;

    /// What may be stored, and sent to other nodes.
    fn format(&mut self) -> Result<Format, Fault>;

    /// Where one of them is.
    fn place(&mut self, partition: Partition) -> Result<Place, Fault>;

    /// The current term. Fails with [`crate::PrimaryFault::NotPrimary`] unless this node is the active primary.
    fn term(&mut self, partition: Partition) -> Result<Term, Fault>;

    /// Waits until the writes up to a number, or else all applied ones, are committed or discarded.
    fn settle(&mut self, partition: Partition, number: Option<u64>) -> Result<(), Fault>;

    /// The number of the last applied write, if all uncommitted ones are this node's ordinary changes of rows.
    fn own_applied(&mut self, partition: Partition) -> Result<Option<u64>, Fault>;

    /// Names everything that this node has applied, for another node.
    fn position(&mut self) -> Result<Bytes, Fault>;

    /// Waits until this node has applied as much.
    fn await_position(&mut self, position: &Bytes) -> Result<(), Fault>;

    /// The latest version.
    fn version(&mut self, wanted: Wanted) -> Result<Version, Fault>;

    /// The main partition's number in the oldest version that is in use, or in the latest one.
    fn oldest_version(&mut self) -> Result<u64, Fault>;

    /// A committed version after which no write has changed [`StorageId::OVERLAY_STATE`]; `None` until the last such
    /// write is committed. Every read of rows asks for it, so it must be quick.
    fn overlay_changed(&mut self, partition: Partition) -> Result<Option<u64>, Fault>;

    /// The value of a key.
    fn get(&mut self, at: At, storage: StorageId, key: &[u8]) -> Result<Option<Bytes>, Fault>;

    /// Adds the first rows of a range, which is not empty, to an empty page. If it stops before the range's end, it
    /// sets [`Page::edge`].
    fn scan(
        &mut self,
        at: At,
        storage: StorageId,
        range: &KeyRange,
        direction: Direction,
        page: &mut Page,
    ) -> Result<(), Fault>;

    /// About how many keys a map has; 0 if it is not readable.
    fn count(&mut self, storage: StorageId) -> Result<u64, Fault>;

    /// Whether a write after that version, committed or not, has changed a key in the range.
    fn has_changed(&mut self, since: u64, storage: StorageId, range: &KeyRange) -> Result<bool, Fault>;

    /// Writes, if `term` is still the current one. After any fault but [`crate::PrimaryFault::OutcomeUnknown`], an
    /// atomic write has changed nothing.
    fn write(&mut self, term: Term, write: Write<'_>) -> Result<(), Fault>;

    /// Whether the disk has only its reserve left, so that only deletions and folds are accepted.
    fn is_short_of_space(&mut self) -> Result<bool, Fault>;

    /// Unix milliseconds.
    fn wall_ms(&self) -> u64;
}
