//! What transactions need from the place where a database's rows are.

use std::any::Any;
use std::sync::Arc;

use bytes::Bytes;

use crate::{Direction, Fault, KeyRange, Page};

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
}

/// How new a snapshot must be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Freshness {
    /// It includes every acknowledged commit.
    Strong,
    /// It includes the commits that this node knows of.
    Local,
}

/// A committed state of the whole database. It stays readable while a clone of it exists, unless memory runs short.
#[derive(Clone, Debug)]
pub struct Version {
    /// Grows with each write. It has a meaning only in this process.
    pub number: u64,
    /// Grows with each write to [`StorageId::SCHEMA`].
    pub schema: u64,
    /// Tells the storage that the version is in use.
    pub pin: Arc<dyn Any + Send + Sync>,
}

/// The state that a read sees.
#[derive(Clone, Copy, Debug)]
pub enum At {
    /// The version with this number, which the reader holds.
    Version(u64),
    /// The latest committed version.
    Committed,
    /// Every write so far, committed or not. Only for maps that no other transaction writes.
    Applied,
}

/// A period in which this node is the database's only writer. A later one has a higher number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Term(pub u64);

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

/// A write. A crash or failover that loses one also loses all later ones.
#[derive(Clone, Copy, Debug)]
pub enum Write<'a> {
    /// Atomic. It returns once it is committed, and new snapshots include it.
    Commit(&'a [Change<'a>]),
    /// Atomic, but it need not wait for its commit.
    Note(&'a [Change<'a>]),
    /// Changes maps that no earlier version will be asked for. It need not be atomic or wait for its commit.
    Fill(&'a [Change<'a>]),
    /// Empties a map that no earlier version will be asked for. It need not wait for its commit.
    Clear(StorageId),
}

/// One session's access to one database. Every method may block.
pub trait Storage {
    /// The current term. Fails with [`crate::PrimaryFault::NotPrimary`] unless this node is the active primary.
    fn term(&mut self) -> Result<Term, Fault>;

    /// Waits until every write that this node has applied is committed.
    fn settle(&mut self) -> Result<(), Fault>;

    /// The latest committed version.
    fn version(&mut self, freshness: Freshness) -> Result<Version, Fault>;

    /// The number of the oldest version that is in use, or of the latest one.
    fn oldest_version(&mut self) -> Result<u64, Fault>;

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

    /// About how many keys a map has.
    fn count(&mut self, storage: StorageId) -> Result<u64, Fault>;

    /// Whether a write after that version, committed or not, has changed a key in the range.
    fn has_changed(&mut self, since: u64, storage: StorageId, range: &KeyRange) -> Result<bool, Fault>;

    /// Writes, if `term` is still the current one. After any fault but [`crate::PrimaryFault::OutcomeUnknown`], an
    /// atomic write has changed nothing.
    fn write(&mut self, term: Term, write: Write<'_>) -> Result<(), Fault>;

    /// Unix milliseconds.
    fn wall_ms(&self) -> u64;
}
