//! Snapshots, and reads of single keys.

use std::sync::Arc;

use bytes::Bytes;
use lc_sql_types::Result;

use super::{Isolation, Transaction};
use crate::fault::not_serializable;
use crate::{At, Freshness, KeyRange, StorageId, Version};

/// A committed version, and the transaction's own writes up to one moment.
#[derive(Clone, Debug)]
pub struct Snapshot(Option<Arc<Moment>>);

#[derive(Debug)]
pub(super) struct Moment {
    version: Version,
    pub position: u64,
}

impl Snapshot {
    /// Whatever is committed at the time of each read, and all own writes.
    pub const fn latest() -> Snapshot {
        Snapshot(None)
    }

    pub(super) fn position(&self) -> u64 {
        self.0.as_ref().map_or(u64::MAX, |moment| moment.position)
    }
}

/// Identifies the contents of [`StorageId::SCHEMA`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct SchemaVersion {
    /// Grows with each committed change.
    pub committed: u64,
    /// Identifies the session's own uncommitted changes; 0 if there are none.
    pub own: u64,
}

impl Transaction {
    /// The snapshot for a statement. It does not show the writes that follow.
    pub fn snapshot(&self, freshness: Freshness) -> Result<Snapshot> {
        self.check_term()?;
        if let Some(version) = self.progress.borrow().version.clone() {
            return Ok(self.snapshot_of(version));
        }
        let version = self.access(|storage| storage.version(freshness))?;
        if self.isolation() != Isolation::ReadCommitted {
            self.progress.borrow_mut().version = Some(version.clone());
        }
        Ok(self.snapshot_of(version))
    }

    /// A snapshot of the latest version on this node, whatever the isolation level.
    pub fn current(&self) -> Result<Snapshot> {
        Ok(self.snapshot_of(self.access(|storage| storage.version(Freshness::Local))?))
    }

    /// The same committed version, with all own writes so far.
    pub fn refreshed(&self, snapshot: &Snapshot) -> Snapshot {
        snapshot.0.as_ref().map_or(Snapshot::latest(), |moment| self.snapshot_of(moment.version.clone()))
    }

    fn snapshot_of(&self, version: Version) -> Snapshot {
        Snapshot(Some(Arc::new(Moment { version, position: self.buffer.borrow().position() })))
    }

    /// Two snapshots with equal versions show the same descriptors.
    pub fn schema_version(&self, snapshot: &Snapshot) -> Result<SchemaVersion> {
        let Some(moment) = &snapshot.0 else { return self.schema_version(&self.current()?) };
        let last = self.buffer.borrow().map(StorageId::SCHEMA).and_then(|map| map.last_before(moment.position));
        Ok(SchemaVersion { committed: moment.version.schema, own: last.map_or(0, |position| position + 1) })
    }

    /// The value of a key.
    pub fn get(&self, snapshot: &Snapshot, storage: StorageId, key: &[u8]) -> Result<Option<Bytes>> {
        let source = self.source(snapshot, storage)?;
        if let Some(own) = self.buffer.borrow().map(storage).and_then(|map| map.get(key, snapshot.position())) {
            return Ok(own.map(Bytes::copy_from_slice));
        }
        let Some(at) = source else { return Ok(None) };
        self.note_read(at, storage, || KeyRange::key(key));
        self.access(|stored| stored.get(at, storage, key))
    }

    /// About how many keys a map has. It takes constant time.
    pub fn count(&self, storage: StorageId) -> Result<u64> {
        let own = self.buffer.borrow().map(storage).map_or(0, |map| map.key_count() as u64);
        Ok(self.access(|stored| stored.count(storage))?.max(own))
    }

    /// Whether another transaction has changed a key since the snapshot. Lock the key first. Above READ COMMITTED, a
    /// change is an error.
    pub fn has_changed(&self, snapshot: &Snapshot, storage: StorageId, key: &[u8]) -> Result<bool> {
        let Some(At::Version(since)) = self.source(snapshot, storage)? else { return Ok(false) };
        // The snapshot shows the transaction's own value, whatever others wrote before it took the lock.
        if self.buffer.borrow().map(storage).is_some_and(|map| map.get(key, snapshot.position()).is_some()) {
            return Ok(false);
        }
        self.note_read(At::Version(since), storage, || KeyRange::key(key));
        match self.access(|stored| stored.has_changed(since, storage, &KeyRange::key(key)))? {
            true if self.isolation() != Isolation::ReadCommitted => Err(not_serializable("concurrent update")),
            has_changed => Ok(has_changed),
        }
    }

    /// Whether this transaction has written a key since the snapshot. In a new map, the answer is complete only if the
    /// snapshot has read that map before the write.
    pub fn has_written(&self, snapshot: &Snapshot, storage: StorageId, key: &[u8]) -> bool {
        self.buffer.borrow().map(storage).is_some_and(|map| map.is_written_since(key, snapshot.position()))
    }

    /// Whether the transaction has one snapshot for all statements, and others have changed a map since.
    pub fn is_outdated(&self, storage: StorageId) -> Result<bool> {
        let since = self.progress.borrow().version.as_ref().map(|version| version.number);
        let Some(since) = since.filter(|_| !self.progress.borrow().created.contains_key(&storage)) else {
            return Ok(false);
        };
        self.access(|stored| stored.has_changed(since, storage, &KeyRange::all()))
    }

    /// Keeps a new map readable for a snapshot, however much is written before its first read.
    pub fn will_read(&self, snapshot: &Snapshot, storage: StorageId) -> Result<()> {
        self.source(snapshot, storage).map(drop)
    }

    /// Where a snapshot finds the rows that are not in the buffer; `None` if there are none.
    pub(super) fn source(&self, snapshot: &Snapshot, storage: StorageId) -> Result<Option<At>> {
        match self.progress.borrow_mut().created.get_mut(&storage) {
            Some(new) => Ok(new.read(snapshot.0.as_ref())?.then_some(At::Applied)),
            None => Ok(Some(snapshot.0.as_ref().map_or(At::Committed, |moment| At::Version(moment.version.number)))),
        }
    }

    pub(super) fn note_read(&self, at: At, storage: StorageId, range: impl FnOnce() -> KeyRange) {
        let mut progress = self.progress.borrow_mut();
        // Locks protect descriptors, and whatever is read at a later version than the transaction's.
        if progress.isolation == Isolation::Serializable
            && storage != StorageId::SCHEMA
            && matches!((at, &progress.version), (At::Version(number), Some(version)) if number == version.number)
        {
            progress.reads.add(storage, range());
        }
    }
}
