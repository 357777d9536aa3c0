//! Buffered writes, and new maps. No other transaction can see a new map, so it can be filled before the commit.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use lc_sql_types::Result;

use super::Transaction;
use super::participant::borrowed;
use super::snapshots::Moment;
use crate::buffer::MapBuffer;
use crate::fault::over_limit;
use crate::peers::{OwnedChange, Request};
use crate::{Change, KEY_BYTES_MAX, KeyRange, Partition, Partitions, StorageId, Write, state};

/// The maps of a table or index that the transaction has created.
#[derive(Default)]
pub(super) struct NewStorage {
    pub created_at: u64,
    /// Whether it is stored as garbage, so that it is deleted unless the commit removes that marker.
    pub has_marker: bool,
    /// Set if writes have left the buffer without reaching the map. The transaction must not commit with it.
    pub is_incomplete: bool,
    /// The positions of the first and the last write that have left the buffer.
    filled: Option<(u64, u64)>,
    /// The partitions in which tasks may have stored rows.
    pub filled_elsewhere: Partitions,
    /// The snapshots that have read it. Stored rows have no positions, so later writes stay in the buffer for them.
    readers: Vec<Weak<Moment>>,
}

impl NewStorage {
    /// The coordinator's maps, as a task sees them.
    pub(super) fn stored(created_at: u64) -> NewStorage {
        let filled = Some((created_at, created_at));
        NewStorage { created_at, has_marker: true, filled, ..NewStorage::default() }
    }

    pub(super) fn forget_readers(&mut self) {
        self.readers.clear();
    }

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
        if change.storage == StorageId::SCHEMA {
            self.join_main()?;
        } else if !self.progress.borrow().writable.contains(change.storage.partition()) {
            self.join(self.home())?;
            if !self.is_new(change.storage) {
                self.check_writable(change.storage.partition().into())?;
            }
        }
        self.buffer.borrow_mut().write(change);
        let memory_bytes = self.buffer.borrow().size().memory_bytes;
        let step = self.spill.get().map_or(FILL_BYTES, |spill| spill.memory_bytes / 2);
        if memory_bytes > self.progress.borrow().bytes_after_fill + step || self.is_too_large() {
            self.free_memory()?;
        }
        Ok(())
    }

    #[cold]
    fn free_memory(&self) -> Result<()> {
        self.fill()?;
        let (spill, memory_bytes) = (self.usable_spill()?, self.buffer.borrow().size().memory_bytes);
        if let Some(spill) = spill.filter(|spill| memory_bytes > spill.memory_bytes) {
            self.buffer.borrow_mut().spill(spill, &*self.waiter)?;
            self.progress.borrow_mut().bytes_after_fill = self.buffer.borrow().size().memory_bytes;
        }
        if !self.is_too_large() {
            return Ok(());
        }
        let (what, hint) = match spill {
            Some(_) => ("definitions and names of erased rows", "Split it into smaller ones."),
            None => ("rows and index entries", "Split it, or complete the upgrade of all nodes to format level 15."),
        };
        let (stored, kept) = (COMMIT_BYTES_MAX >> 20, MEMORY_BYTES_MAX >> 20);
        let limit = format!("{stored} MiB of {what}, or {kept} MiB with the values that it has overwritten itself");
        Err(over_limit(format!("the transaction changes more than {limit}")).with_hint(hint))
    }

    /// A commit is stored on this node, so it can change only the partitions that the session may read.
    pub(super) fn check_writable(&self, partitions: Partitions) -> Result<()> {
        let unchecked = partitions - self.progress.borrow().writable - Partition::MAIN;
        for partition in unchecked.iter() {
            self.place(partition).and_then(|place| if place.is_readable { Ok(()) } else { Err(place.refusal()) })?;
        }
        self.progress.borrow_mut().writable |= partitions;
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
        Ok(self.has_space(bytes) || self.can_spill()? || self.fill().map(|()| self.has_space(bytes))?)
    }

    /// What the buffered writes to a table or index add to the commit.
    pub fn commit_bytes(&self, storage: StorageId) -> usize {
        self.buffer.borrow().maps_of(storage).map(|(_, map)| map.commit_bytes()).sum()
    }

    /// Whether a commit would change anything.
    pub fn has_writes(&self) -> bool {
        let progress = self.progress.borrow();
        !self.buffer.borrow().is_empty() || !progress.created.is_empty() || !progress.dropped.is_empty()
    }

    /// A new, empty map in every partition.
    pub fn create_storage(&self) -> Result<StorageId> {
        let (id, created_at) = (self.next_storage_id()?, self.buffer.borrow_mut().advance());
        let new = NewStorage { created_at, ..NewStorage::default() };
        self.progress.borrow_mut().created.insert(id, new);
        Ok(id)
    }

    /// Deletes a map in every partition after the commit, once no snapshot needs it.
    pub fn drop_storage(&self, storage: StorageId) -> Result<()> {
        self.join_main()?;
        self.progress.borrow_mut().dropped.push((storage.base(), self.buffer.borrow_mut().advance()));
        Ok(())
    }

    /// Whether the map was created since the last savepoint, so that any amount can be written to it.
    pub fn is_new(&self, storage: StorageId) -> bool {
        let progress = self.progress.borrow();
        progress.created.get(&storage.base()).is_some_and(|new| progress.savepoints.last() < Some(&new.created_at))
    }

    /// The older maps that the transaction has written, if it has also changed the schema.
    pub fn written_beside_ddl(&self) -> Vec<StorageId> {
        let (buffer, progress) = (self.buffer.borrow(), self.progress.borrow());
        if buffer.map(StorageId::SCHEMA).is_none() {
            return Vec::new();
        }
        buffer.storages().filter(|storage| !progress.created.contains_key(&storage.base())).collect()
    }

    /// Moves the writes to new maps from the buffer to the storage.
    pub(super) fn fill(&self) -> Result<()> {
        let new: Vec<StorageId> = self.progress.borrow().created.keys().copied().collect();
        for id in new.into_iter().filter(|&id| self.is_new(id)) {
            let span = |one: (u64, u64), other: (u64, u64)| (one.0.min(other.0), one.1.max(other.1));
            let positions = self.buffer.borrow().maps_of(id).map(|(_, map)| map.positions()).reduce(span);
            let Some((first, last)) = positions else { continue };
            let filled = (self.progress.borrow().created[&id].filled.map_or(first, |(first, _)| first), last);
            if !self.progress.borrow().created[&id].can_fill(filled) {
                continue;
            }
            self.mark_if_new(id)?;
            self.progress.borrow_mut().created.entry(id).and_modify(|new| new.filled = Some(filled));
            let maps = self.buffer.borrow_mut().take_maps_of(id);
            maps.iter().try_for_each(|(id, map)| self.fill_map(*id, map)).inspect_err(|_| {
                _ = self.progress.borrow_mut().created.entry(id).and_modify(|new| new.is_incomplete = true)
            })?;
        }
        self.progress.borrow_mut().bytes_after_fill = self.buffer.borrow().size().memory_bytes;
        Ok(())
    }

    fn fill_map(&self, storage: StorageId, map: &MapBuffer) -> Result<()> {
        let partition = storage.partition();
        if self.progress.borrow().participant_locks.is_some() && partition != self.home() {
            return Err(over_limit("this change of a restricted table cannot follow a savepoint; commit first"));
        }
        self.share_now(state::writer_lock(partition))?;
        let is_local = self.local(partition)?.is_some();
        if is_local && map.spilled.is_empty() {
            return self.write_early(partition, Write::Fill(&map.changes(storage).collect::<Vec<_>>()));
        }
        let write = |changes: Vec<OwnedChange>| match is_local {
            true => self.write_early(partition, Write::Fill(&borrowed(&changes).collect::<Vec<_>>())),
            false => {
                self.call(partition, &Request::Fill { changes }).map(drop).map_err(|it| self.report_participant(it))
            }
        };
        let (mut part, mut bytes) = (Vec::new(), 0);
        map.each_change(&KeyRange::all(), |key, value| {
            if bytes >= FILL_BYTES {
                bytes = self.waiter.check_interrupt().and_then(|()| write(std::mem::take(&mut part))).map(|()| 0)?;
            }
            bytes += key.len() + value.map_or(0, <[u8]>::len);
            part.push(owned(Change { storage, key, value }));
            Ok(true)
        })?;
        write(part)
    }

    /// Runs a task at a partition's primary. It can read and fill this transaction's new maps. After DDL it sees the
    /// other writes too, as far as their placement allows.
    pub fn run_task(&self, partition: Partition, task: impl Into<Bytes>) -> Result<Vec<u8>> {
        let created: Vec<StorageId> = self.progress.borrow().created.keys().copied().collect();
        if !created.is_empty() {
            self.fill()?;
            let written = self.buffer.borrow().partitions();
            self.check_writable(written & partition)?;
            self.share_now(state::writer_lock(partition))?;
        }
        for &id in &created {
            self.mark_if_new(id)?;
            // Reads of that partition must be refused from now on, instead of finding the map empty.
            self.progress.borrow_mut().created.entry(id).and_modify(|new| new.filled_elsewhere |= partition);
        }
        let (buffer, place, mut changes, mut bytes) = (self.buffer.borrow(), self.place(partition)?, Vec::new(), 0);
        for storage in buffer.storages().filter(|_| buffer.map(StorageId::SCHEMA).is_some()) {
            let mut add = |key: &[u8], value: Option<&[u8]>| {
                changes.push(owned(Change { storage, key, value }));
                bytes += key.len() + value.map_or(0, <[u8]>::len) + 16;
                Ok(bytes <= COMMIT_BYTES_MAX)
            };
            if place.is_within(&self.place(storage.partition())?)
                && let Some(map) = buffer.map(storage)
                && !map.each_change(&KeyRange::all(), &mut add)?
            {
                let message =
                    "a change of a restricted table in another region cannot follow this many changes of rows";
                return Err(over_limit(message).with_hint("Commit those changes first."));
            }
        }
        let request = Request::Task { task: task.into(), changes, created, position: self.access(|it| it.position())? };
        self.through_failover(|| self.call(partition, &request)).map(Vec::from)
    }

    /// Call this before anything of a map is stored ahead of the commit.
    pub(super) fn mark_if_new(&self, id: StorageId) -> Result<()> {
        if self.progress.borrow().created.get(&id).is_some_and(|new| !new.has_marker) {
            let key = state::key(state::GARBAGE, id.0);
            let marker = [state::change(Partition::MAIN, &key, Some(state::MARKER))];
            // A failover of the main partition must not leave rows without a marker in another one.
            let write = if self.has_localities() { Write::Commit(&marker) } else { Write::Note(&marker) };
            self.write_early(Partition::MAIN, write)?;
            self.progress.borrow_mut().created.entry(id).and_modify(|new| new.has_marker = true);
        }
        Ok(())
    }
}

fn owned(Change { storage, key, value }: Change<'_>) -> OwnedChange {
    (storage, (Bytes::copy_from_slice(key), value.map(Bytes::copy_from_slice)))
}

const VALUE_BYTES_MAX: usize = 8 << 20;
/// A commit is one entry of the journal, apart from its overlays.
const COMMIT_BYTES_MAX: usize = 12 << 20;
/// With the values that were overwritten, which snapshots and savepoints may need.
const MEMORY_BYTES_MAX: usize = 96 << 20;
/// New maps are filled whenever the buffer has grown by this much.
const FILL_BYTES: usize = 4 << 20;
