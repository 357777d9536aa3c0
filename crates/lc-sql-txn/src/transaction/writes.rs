//! Buffered writes, and new maps. No other transaction can see a new map, so it can be filled before the commit.

use std::sync::{Arc, Weak};

use lc_sql_types::Result;

use super::Transaction;
use super::reads::Moment;
use crate::fault::over_limit;
use crate::{Change, KEY_BYTES_MAX, StorageId, Write, state};

/// A map that the transaction has created.
pub(super) struct NewStorage {
    pub created_at: u64,
    /// Whether it is stored as garbage, so that it is deleted unless the commit removes that marker.
    pub has_marker: bool,
    /// Set if writes have left the buffer without reaching the map. The transaction must not commit with it.
    pub is_incomplete: bool,
    /// The positions of the first and the last write that have left the buffer.
    filled: Option<(u64, u64)>,
    /// The snapshots that have read it. Stored rows have no positions, so later writes stay in the buffer for them.
    readers: Vec<Weak<Moment>>,
}

impl NewStorage {
    /// Notes a read, and returns whether it sees the stored rows.
    pub(super) fn read(&mut self, moment: Option<&Arc<Moment>>) -> Result<bool> {
        let Some(moment) = moment else { return Ok(self.filled.is_some()) };
        if !self.readers.iter().any(|reader| reader.as_ptr() == Arc::as_ptr(moment)) {
            self.readers.retain(|reader| reader.strong_count() > 0);
            self.readers.push(Arc::downgrade(moment));
        }
        match self.filled {
            Some((_, last)) if last < moment.position => Ok(true),
            Some((first, _)) if first < moment.position => Err(over_limit(
                "too many rows were written to a new table since this statement or cursor began; commit them first",
            )),
            _ => Ok(false),
        }
    }

    pub(super) fn can_undo(&self, position: u64) -> bool {
        position <= self.created_at || self.filled.is_none_or(|(_, last)| last < position)
    }

    /// Whether every reader sees all or none of the writes from `first` to `last`.
    fn can_fill(&self, (first, last): (u64, u64)) -> bool {
        let mut readers = self.readers.iter().filter_map(Weak::upgrade);
        readers.all(|reader| reader.position <= first || reader.position > last)
    }
}

impl Transaction {
    /// Sets a key's value. The caller holds whatever lock protects the key.
    pub fn put(&self, storage: StorageId, key: &[u8], value: &[u8]) -> Result<()> {
        self.write(Change { storage, key, value: Some(value) })
    }

    /// Removes a key, if it exists.
    pub fn remove(&self, storage: StorageId, key: &[u8]) -> Result<()> {
        self.write(Change { storage, key, value: None })
    }

    fn write(&self, change: Change<'_>) -> Result<()> {
        let value_bytes = change.value.map_or(0, <[u8]>::len);
        for (what, bytes, max) in
            [("index row", change.key.len(), KEY_BYTES_MAX), ("row", value_bytes, VALUE_BYTES_MAX)]
        {
            if bytes > max {
                return Err(over_limit(format!("{what} size {bytes} exceeds maximum {max}")));
            }
        }
        if !self.progress.borrow().has_joined {
            self.join()?;
        }
        self.buffer.borrow_mut().write(change);
        let memory_bytes = self.buffer.borrow().size().memory_bytes;
        if memory_bytes > self.progress.borrow().bytes_after_fill + FILL_BYTES || self.is_too_large() {
            self.fill()?;
            if self.is_too_large() {
                return Err(over_limit(format!(
                    "the transaction changes more than {} MiB of rows and index entries, or {} MiB with the \
                     values that it has overwritten itself; split it into smaller ones",
                    COMMIT_BYTES_MAX >> 20,
                    MEMORY_BYTES_MAX >> 20
                )));
            }
        }
        Ok(())
    }

    fn is_too_large(&self) -> bool {
        !self.has_space(0) || self.buffer.borrow().size().memory_bytes > MEMORY_BYTES_MAX
    }

    fn has_space(&self, bytes: usize) -> bool {
        let excess = (self.buffer.borrow().size().commit_bytes + bytes).saturating_sub(COMMIT_BYTES_MAX);
        excess == 0 || excess <= self.progress.borrow().dropped.iter().map(|&(id, _)| self.commit_bytes(id)).sum()
    }

    /// Whether the commit can take this many more bytes. Fills new maps if that is necessary.
    pub fn make_space(&self, bytes: usize) -> Result<bool> {
        Ok(self.has_space(bytes) || self.fill().map(|()| self.has_space(bytes))?)
    }

    /// What the buffered writes to a map add to the commit.
    pub fn commit_bytes(&self, storage: StorageId) -> usize {
        self.buffer.borrow().map(storage).map_or(0, |map| map.commit_bytes())
    }

    /// Whether a commit would change anything.
    pub fn has_writes(&self) -> bool {
        let progress = self.progress.borrow();
        !self.buffer.borrow().is_empty() || !progress.created.is_empty() || !progress.dropped.is_empty()
    }

    /// A new, empty map.
    pub fn create_storage(&self) -> Result<StorageId> {
        let (id, created_at) = (self.next_storage_id()?, self.buffer.borrow_mut().advance());
        let new = NewStorage { created_at, has_marker: false, is_incomplete: false, filled: None, readers: Vec::new() };
        self.progress.borrow_mut().created.insert(id, new);
        Ok(id)
    }

    /// Deletes a map after the commit, once no snapshot needs it.
    pub fn drop_storage(&self, storage: StorageId) -> Result<()> {
        self.join()?;
        self.progress.borrow_mut().dropped.push((storage, self.buffer.borrow_mut().advance()));
        Ok(())
    }

    /// Whether the map was created since the last savepoint, so that any amount can be written to it.
    pub fn is_new(&self, storage: StorageId) -> bool {
        let progress = self.progress.borrow();
        progress.created.get(&storage).is_some_and(|new| progress.savepoints.last() < Some(&new.created_at))
    }

    /// Moves the writes to new maps from the buffer to the storage.
    pub(super) fn fill(&self) -> Result<()> {
        let new: Vec<StorageId> = self.progress.borrow().created.keys().copied().collect();
        for id in new.into_iter().filter(|&id| self.is_new(id)) {
            let Some((first, last)) = self.buffer.borrow().map(id).map(|map| map.positions()) else { continue };
            let filled = (self.progress.borrow().created[&id].filled.map_or(first, |(first, _)| first), last);
            if !self.progress.borrow().created[&id].can_fill(filled) {
                continue;
            }
            self.mark_if_new(id)?;
            self.progress.borrow_mut().created.entry(id).and_modify(|new| new.filled = Some(filled));
            let map = self.buffer.borrow_mut().take(id).unwrap_or_default();
            self.write_early(Write::Fill(&map.changes(id).collect::<Vec<_>>())).inspect_err(|_| {
                _ = self.progress.borrow_mut().created.entry(id).and_modify(|new| new.is_incomplete = true)
            })?;
        }
        self.progress.borrow_mut().bytes_after_fill = self.buffer.borrow().size().memory_bytes;
        Ok(())
    }

    /// Call this before anything of a map is stored ahead of the commit.
    pub(super) fn mark_if_new(&self, id: StorageId) -> Result<()> {
        if self.progress.borrow().created.get(&id).is_some_and(|new| !new.has_marker) {
            let key = state::key(state::GARBAGE, id.0);
            self.write_early(Write::Note(&[state::change(&key, Some(state::MARKER))]))?;
            self.progress.borrow_mut().created.entry(id).and_modify(|new| new.has_marker = true);
        }
        Ok(())
    }
}

const VALUE_BYTES_MAX: usize = 8 << 20;
/// A commit is one entry of the journal.
const COMMIT_BYTES_MAX: usize = 12 << 20;
/// With the values that were overwritten, which snapshots and savepoints may need.
const MEMORY_BYTES_MAX: usize = 96 << 20;
/// New maps are filled whenever the buffer has grown by this much.
const FILL_BYTES: usize = 4 << 20;
