//! A transaction's writes before its commit.
//!
//! Each write has a position. A snapshot or a savepoint is the position of the next write: it includes the earlier ones.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use crate::{Change, KeyRange, Partitions, StorageId};

/// Row ids and most index keys need no allocation.
pub(crate) type Key = SmallVec<[u8; 24]>;

#[derive(Default)]
pub(crate) struct Buffer {
    maps: BTreeMap<StorageId, MapBuffer>,
    /// Never decreases, not even between transactions.
    position: u64,
    size: Size,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Size {
    /// The last write of each key, which is what a commit stores.
    pub commit_bytes: usize,
    /// All writes.
    pub memory_bytes: usize,
}

/// The writes to one map; at least one.
#[derive(Default)]
pub(crate) struct MapBuffer {
    /// The index in `log` of each key's last write.
    latest: BTreeMap<Key, usize>,
    log: Vec<Logged>,
    bytes: Vec<u8>,
    commit_bytes: usize,
}

struct Logged {
    position: u64,
    /// Where the key begins, the value begins, and the value ends.
    offsets: [usize; 3],
    is_removal: bool,
    overhead_bytes: u8,
    /// The write of the same key that this one replaces.
    previous: Option<usize>,
}

impl Logged {
    fn commit_bytes(&self) -> usize {
        self.offsets[2] - self.offsets[0] + usize::from(self.overhead_bytes)
    }

    fn memory_bytes(&self) -> usize {
        self.commit_bytes() + size_of::<Logged>() + size_of::<Key>()
    }
}

impl Buffer {
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// Uses up a position, so that an event is ordered among the writes.
    pub(crate) fn advance(&mut self) -> u64 {
        self.position += 1;
        self.position - 1
    }

    pub(crate) fn size(&self) -> Size {
        self.size
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.maps.is_empty()
    }

    pub(crate) fn map(&self, storage: StorageId) -> Option<&MapBuffer> {
        self.maps.get(&storage)
    }

    pub(crate) fn storages(&self) -> impl Iterator<Item = StorageId> {
        self.maps.keys().copied()
    }

    pub(crate) fn partitions(&self) -> Partitions {
        self.storages().map(StorageId::partition).collect()
    }

    /// The maps of one table or index in all partitions.
    pub(crate) fn maps_of(&self, id: StorageId) -> impl Iterator<Item = (StorageId, &MapBuffer)> {
        let next = |id: &StorageId| self.maps.range(StorageId(id.partition().row(u64::MAX))..).next().map(|it| *it.0);
        let ids = std::iter::successors(self.maps.keys().next().copied(), next);
        ids.map(move |first| id.in_partition(first.partition())).filter_map(|id| Some((id, self.maps.get(&id)?)))
    }

    /// Takes the writes to one table or index.
    pub(crate) fn take_maps_of(&mut self, id: StorageId) -> Vec<(StorageId, MapBuffer)> {
        let ids: Vec<StorageId> = self.maps_of(id).map(|(id, _)| id).collect();
        ids.into_iter().filter_map(|id| Some((id, self.take(id)?))).collect()
    }

    pub(crate) fn write(&mut self, Change { storage, key, value }: Change<'_>) {
        let position = self.advance();
        let map = self.maps.entry(storage).or_default();
        let start = map.bytes.len();
        map.bytes.extend_from_slice(key);
        map.bytes.extend_from_slice(value.unwrap_or_default());
        let previous = map.latest.insert(Key::from_slice(key), map.log.len());
        let offsets = [start, start + key.len(), map.bytes.len()];
        // Previous values are packed, with only a length each.
        let overhead_bytes = if storage.base() == StorageId::PREVIOUS { 4 } else { CHANGE_OVERHEAD_BYTES };
        let logged = Logged { position, offsets, overhead_bytes, is_removal: value.is_none(), previous };
        let replaced = previous.map_or(0, |at| map.log[at].commit_bytes());
        for total in [&mut self.size.commit_bytes, &mut map.commit_bytes] {
            *total = *total + logged.commit_bytes() - replaced;
        }
        self.size.memory_bytes += logged.memory_bytes();
        map.log.push(logged);
    }

    /// Undoes the writes from a position on.
    pub(crate) fn undo(&mut self, position: u64) {
        self.maps.retain(|_, map| {
            while let Some(logged) = map.log.pop_if(|logged| logged.position >= position) {
                let key = &map.bytes[logged.offsets[0]..logged.offsets[1]];
                match logged.previous {
                    Some(previous) => map.latest.insert(Key::from_slice(key), previous),
                    None => map.latest.remove(key),
                };
                map.bytes.truncate(logged.offsets[0]);
                let restored = logged.previous.map_or(0, |at| map.log[at].commit_bytes());
                for total in [&mut self.size.commit_bytes, &mut map.commit_bytes] {
                    *total = *total + restored - logged.commit_bytes();
                }
                self.size.memory_bytes -= logged.memory_bytes();
            }
            !map.log.is_empty()
        });
    }

    pub(crate) fn take(&mut self, storage: StorageId) -> Option<MapBuffer> {
        let map = self.maps.remove(&storage)?;
        self.size.commit_bytes -= map.commit_bytes;
        self.size.memory_bytes -= map.log.iter().map(Logged::memory_bytes).sum::<usize>();
        Some(map)
    }

    /// Takes all writes.
    pub(crate) fn take_all(&mut self) -> Buffer {
        std::mem::replace(self, Buffer { position: self.position, ..Buffer::default() })
    }

    /// The last write of each key, by map and key.
    pub(crate) fn changes(&self) -> Vec<Change<'_>> {
        self.maps.iter().flat_map(|(&storage, map)| map.changes(storage)).collect()
    }
}

impl MapBuffer {
    /// A key's last write before a position. The inner `None` is a removal.
    pub(crate) fn get(&self, key: &[u8], position: u64) -> Option<Option<&[u8]>> {
        self.visible(*self.latest.get(key)?, position)
    }

    /// [`MapBuffer::get`] for each key in a range that has such a write.
    pub(crate) fn range<'a>(
        &'a self,
        range: &KeyRange,
        position: u64,
    ) -> impl DoubleEndedIterator<Item = (&'a [u8], Option<&'a [u8]>)> + use<'a> {
        let keys = self.latest.range::<[u8], _>(range.bounds());
        keys.filter_map(move |(key, &at)| Some((key.as_slice(), self.visible(at, position)?)))
    }

    fn visible(&self, latest: usize, position: u64) -> Option<Option<&[u8]>> {
        let mut logged = &self.log[latest];
        while logged.position >= position {
            logged = &self.log[logged.previous?];
        }
        Some((!logged.is_removal).then(|| &self.bytes[logged.offsets[1]..logged.offsets[2]]))
    }

    pub(crate) fn changes(&self, storage: StorageId) -> impl Iterator<Item = Change<'_>> {
        self.range(&KeyRange::all(), u64::MAX).map(move |(key, value)| Change { storage, key, value })
    }

    pub(crate) fn is_written_since(&self, key: &[u8], position: u64) -> bool {
        self.latest.get(key).is_some_and(|&at| self.log[at].position >= position)
    }

    /// The position of the last write before this one.
    pub(crate) fn last_before(&self, position: u64) -> Option<u64> {
        self.log[..self.log.partition_point(|logged| logged.position < position)].last().map(|logged| logged.position)
    }

    /// The positions of the first and the last write.
    pub(crate) fn positions(&self) -> (u64, u64) {
        (self.log[0].position, self.log[self.log.len() - 1].position)
    }

    pub(crate) fn commit_bytes(&self) -> usize {
        self.commit_bytes
    }

    pub(crate) fn key_count(&self) -> usize {
        self.latest.len()
    }
}

/// About what the name of the map and the lengths add to a stored change.
const CHANGE_OVERHEAD_BYTES: u8 = 32;
