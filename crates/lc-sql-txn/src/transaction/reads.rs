//! Reads of single keys, and the record of what was read.

use bytes::Bytes;
use lc_sql_types::{Result, bail};

use super::{Isolation, Snapshot, Transaction};
use crate::fault::not_serializable;
use crate::{At, KeyRange, StorageId, Version, state};

impl Transaction {
    /// The value of a key.
    pub fn get(&self, snapshot: &Snapshot, storage: StorageId, key: &[u8]) -> Result<Option<Bytes>> {
        let source = self.source(snapshot, storage)?;
        if let Some(own) = self.buffer.borrow().get(storage, key, snapshot.position())? {
            return Ok(own);
        }
        let Some(at) = source else { return Ok(None) };
        self.note_read(snapshot, at, storage, &|| KeyRange::key(key))?;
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
        if self.buffer.borrow().get(storage, key, snapshot.position())?.is_some() {
            return Ok(false);
        }
        self.note_read(snapshot, At::Version(since), storage, &|| KeyRange::key(key))?;
        let version =
            snapshot.0.as_ref().map(|it| &it.version).filter(|it| it.partitions.contains(storage.partition()));
        self.note_check(version, storage, &|| KeyRange::key(key))?;
        match self.access(|stored| stored.has_changed(since, storage, &KeyRange::key(key)))? {
            true if self.isolation() != Isolation::ReadCommitted => Err(not_serializable("concurrent update")),
            has_changed => Ok(has_changed),
        }
    }

    /// Whether this transaction has written a key since the snapshot. In a new map, the answer is complete only if the
    /// snapshot has read that map before the write.
    pub fn has_written(&self, snapshot: &Snapshot, storage: StorageId, key: &[u8]) -> Result<bool> {
        self.buffer.borrow().is_written_since(storage, key, snapshot.position())
    }

    /// Whether the transaction has one snapshot for all statements, and others have changed a map since.
    pub fn is_outdated(&self, storage: StorageId) -> Result<bool> {
        let (progress, partition) = (self.progress.borrow(), storage.partition());
        let version = progress.version.as_ref().filter(|version| version.partitions.contains(partition));
        let Some(version) = version.filter(|_| !progress.created.contains_key(&storage.base())) else {
            return Ok(false);
        };
        let since = version.number(partition);
        self.access(|stored| stored.has_changed(since, storage, &KeyRange::all()))
    }

    /// Keeps a new map readable for a snapshot, however much is written before its first read.
    pub fn will_read(&self, snapshot: &Snapshot, storage: StorageId) -> Result<()> {
        let created = &mut self.progress.borrow_mut().created;
        created.get_mut(&storage.base()).map_or(Ok(()), |new| new.read(snapshot.0.as_ref()).map(drop))
    }

    /// Where a snapshot finds the rows that are not in the buffer; `None` if there are none.
    pub(super) fn source(&self, snapshot: &Snapshot, storage: StorageId) -> Result<Option<At>> {
        let (progress, partition) = (&mut *self.progress.borrow_mut(), storage.partition());
        if let Some(new) = progress.created.get_mut(&storage.base()) {
            return Ok(
                (new.read(snapshot.0.as_ref())? || new.filled_elsewhere.contains(partition)).then_some(At::Applied)
            );
        }
        let version = match (&snapshot.0, progress.uncommitted) {
            (None, Some((followed, number))) if followed == partition => return Ok(Some(At::AtLeast(number))),
            (None, _) => return Ok(Some(At::Committed)),
            (Some(moment), _) if moment.is_current || storage == StorageId::SCHEMA => &moment.version,
            // A cursor continues at the version that has replaced its own.
            (Some(moment), _) => progress.version.as_ref().unwrap_or(&moment.version),
        };
        if !version.partitions.contains(partition) && storage != StorageId::SCHEMA {
            self.missing.set(self.missing.get() | partition);
            bail!(SERIALIZATION_FAILURE, "the statement needs rows of a region that its snapshot does not include");
        }
        Ok(Some(At::Version(version.number(partition))))
    }

    /// Call this before a read of [`Snapshot::latest`].
    pub(super) fn note_read(
        &self,
        snapshot: &Snapshot,
        at: At,
        id: StorageId,
        range: &dyn Fn() -> KeyRange,
    ) -> Result<()> {
        match &snapshot.0 {
            // Locks protect descriptors and new maps.
            _ if id == StorageId::SCHEMA || matches!(at, At::Applied) => {}
            None => self.note_check(None, id, range)?,
            Some(moment) if moment.is_current => self.note_check(Some(&moment.version), id, range)?,
            Some(_) if self.isolation() == Isolation::ReadCommitted => {}
            Some(_) => self.progress.borrow_mut().reads.add(id, range(), READ_SET_BYTES_MAX),
        }
        Ok(())
    }

    /// Whether a later write has changed or dropped anything that was read at a version.
    pub(super) fn has_stale_reads<'a>(
        &self,
        reads: impl Iterator<Item = (StorageId, &'a KeyRange)>,
        version: &Version,
    ) -> Result<bool> {
        let has_changed = |id: StorageId, range: &KeyRange| {
            self.access(|storage| storage.has_changed(version.number(id.partition()), id, range))
        };
        let mut previous = None;
        for (id, range) in reads {
            let was_dropped =
                || has_changed(StorageId::STATE, &KeyRange::key(&state::key(state::GARBAGE, id.base().0)));
            if has_changed(id, range)? || previous.replace(id) != Some(id) && was_dropped()? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

const READ_SET_BYTES_MAX: usize = 512 << 10;
