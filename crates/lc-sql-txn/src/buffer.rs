//! A transaction's writes before its commit.
//!
//! Each write has a position. A snapshot or a savepoint is the position of the next write: it includes the earlier ones.
//! A map's latest writes are in memory, and its older ones may be in temporary files.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use lc_sql_types::Result;
use smallvec::SmallVec;

use crate::range::ChangePage;
use crate::spill::{Entry, Runs};
use crate::{Change, Direction, KeyRange, Partition, Partitions, Spill, StorageId, Waiter};

/// Row ids and most index keys need no allocation.
pub(crate) type Key = SmallVec<u8, 24>;

#[derive(Default)]
pub(crate) struct Buffer {
    maps: BTreeMap<StorageId, MapBuffer>,
    /// Never decreases, not even between transactions.
    position: u64,
    size: Size,
}

/// Of the writes that are in memory.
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
    size: Size,
    /// The writes before those of `log`.
    pub spilled: Runs,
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
        let previous = map.latest.insert(Key::from(key), map.log.len());
        let offsets = [start, start + key.len(), map.bytes.len()];
        // Previous values are packed, with only a length each.
        let overhead_bytes = if storage.base() == StorageId::PREVIOUS { 4 } else { CHANGE_OVERHEAD_BYTES };
        let logged = Logged { position, offsets, overhead_bytes, is_removal: value.is_none(), previous };
        let replaced = previous.map_or(0, |at| map.log[at].commit_bytes());
        for size in [&mut self.size, &mut map.size] {
            size.commit_bytes = size.commit_bytes + logged.commit_bytes() - replaced;
            size.memory_bytes += logged.memory_bytes();
        }
        map.log.push(logged);
    }

    /// Undoes the writes from a position on.
    pub(crate) fn undo(&mut self, position: u64) {
        self.maps.retain(|_, map| {
            while let Some(logged) = map.log.pop_if(|logged| logged.position >= position) {
                let key = &map.bytes[logged.offsets[0]..logged.offsets[1]];
                match logged.previous {
                    Some(previous) => map.latest.insert(Key::from(key), previous),
                    None => map.latest.remove(key),
                };
                map.bytes.truncate(logged.offsets[0]);
                let restored = logged.previous.map_or(0, |at| map.log[at].commit_bytes());
                for size in [&mut self.size, &mut map.size] {
                    size.commit_bytes = size.commit_bytes + restored - logged.commit_bytes();
                    size.memory_bytes -= logged.memory_bytes();
                }
            }
            map.spilled.truncate(position);
            !map.log.is_empty() || !map.spilled.is_empty()
        });
    }

    pub(crate) fn take(&mut self, storage: StorageId) -> Option<MapBuffer> {
        let map = self.maps.remove(&storage)?;
        self.size.commit_bytes -= map.size.commit_bytes;
        self.size.memory_bytes -= map.size.memory_bytes;
        Some(map)
    }

    /// Moves the writes of the largest maps to files, until most of the memory is free.
    pub(crate) fn spill(&mut self, spill: &Spill, waiter: &dyn Waiter) -> Result<()> {
        let mut maps = Vec::from_iter(self.maps.iter_mut().filter(|(id, _)| id.can_spill()).map(|(_, map)| map));
        maps.sort_by_key(|map| map.size.memory_bytes);
        while self.size.memory_bytes > spill.memory_bytes / 4
            && let Some(map) = maps.pop()
        {
            let mut spilled = std::mem::take(&mut map.spilled);
            if let Err(error) = spilled.add(spill, map.log.len(), map.entries()) {
                map.spilled = spilled;
                return Err(error);
            }
            self.size.commit_bytes -= map.size.commit_bytes;
            self.size.memory_bytes -= map.size.memory_bytes;
            *map = MapBuffer { spilled, ..MapBuffer::default() };
            map.spilled.compact(spill, waiter)?;
        }
        Ok(())
    }

    /// The partitions that have writes in files.
    pub(crate) fn spilled(&self) -> Partitions {
        self.maps.iter().filter(|(_, map)| !map.spilled.is_empty()).map(|(id, _)| id.partition()).collect()
    }

    /// The maps of a partition that can go to an overlay, in order.
    pub(crate) fn large_maps_in(&self, partition: Partition) -> impl Iterator<Item = (StorageId, &MapBuffer)> {
        self.maps
            .iter()
            .filter(move |(id, _)| id.partition() == partition && id.can_stage())
            .map(|(id, map)| (*id, map))
    }

    /// A key's last write before a position. The inner `None` is a removal.
    #[inline]
    pub(crate) fn get(&self, storage: StorageId, key: &[u8], position: u64) -> Result<Option<Option<Bytes>>> {
        let Some(map) = self.maps.get(&storage) else { return Ok(None) };
        let recent = map.latest.get(key).and_then(|&latest| map.visible(latest, position));
        let mut found = recent.map(|value| value.map(Bytes::copy_from_slice));
        if found.is_none() {
            map.spilled.find(key, position, |entry| {
                found = Some(entry.value.map(Bytes::copy_from_slice));
                false
            })?;
        }
        Ok(found)
    }

    pub(crate) fn is_written_since(&self, storage: StorageId, key: &[u8], position: u64) -> Result<bool> {
        let Some(map) = self.maps.get(&storage) else { return Ok(false) };
        let mut last = map.latest.get(key).map(|&at| map.log[at].position);
        if last.is_none() && map.spilled.positions().is_some_and(|(_, last)| last >= position) {
            map.spilled.find(key, u64::MAX, |entry| {
                last = Some(entry.position);
                false
            })?;
        }
        Ok(last >= Some(position))
    }

    /// Takes all writes.
    pub(crate) fn take_all(&mut self) -> Buffer {
        std::mem::replace(self, Buffer { position: self.position, ..Buffer::default() })
    }

    /// The last write of each key, by map and key. It leaves out the rows and index entries of the `staged` partitions.
    pub(crate) fn changes(&self, staged: Partitions) -> Vec<Change<'_>> {
        let maps = self.maps.iter().filter(|(id, _)| !(id.is_of_rows() && staged.contains(id.partition())));
        maps.flat_map(|(&storage, map)| map.changes(storage)).collect()
    }
}

impl MapBuffer {
    /// For each key in a range, its last write before a position, if that is in memory.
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

    /// The writes that are in memory, by key and position.
    fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.latest.iter().flat_map(|(key, &latest)| {
            let writes: SmallVec<usize, 2> = std::iter::successors(Some(latest), |&at| self.log[at].previous).collect();
            writes.into_iter().rev().map(|at| {
                let Logged { position, offsets: [_, start, end], is_removal, .. } = self.log[at];
                Entry { key, position, value: (!is_removal).then(|| &self.bytes[start..end]) }
            })
        })
    }

    /// The last write of each key of a map that has not been spilled.
    pub(crate) fn changes(&self, storage: StorageId) -> impl Iterator<Item = Change<'_>> {
        assert!(self.spilled.is_empty(), "only `each_change` reads spilled writes");
        self.range(&KeyRange::all(), u64::MAX).map(move |(key, value)| Change { storage, key, value })
    }

    /// Visits the last write of each key in a range, in order, until `visit` returns false. Returns whether it has not.
    pub(crate) fn each_change(
        &self,
        range: &KeyRange,
        mut visit: impl FnMut(&[u8], Option<&[u8]>) -> Result<bool>,
    ) -> Result<bool> {
        let (mut recent, mut remaining) = (self.range(range, u64::MAX).peekable(), range.clone());
        let mut page = ChangePage::default();
        while !remaining.is_empty() && !self.spilled.is_empty() {
            page.reset((page.rows_max() * 4).clamp(1, PAGE_ROWS));
            self.spilled.read(&remaining, Direction::Forward, u64::MAX, &mut page)?;
            for spilled in page.changes() {
                while let Some((key, value)) = recent.next_if(|(key, _)| *key < spilled.0) {
                    if !visit(key, value)? {
                        return Ok(false);
                    }
                }
                let (key, value) = recent.next_if(|(key, _)| *key == spilled.0).unwrap_or(spilled);
                if !visit(key, value)? {
                    return Ok(false);
                }
            }
            remaining.advance(page.edge().map(<[u8]>::to_vec), Direction::Forward);
        }
        recent.try_fold(true, |wants_more, (key, value)| Ok(wants_more && visit(key, value)?))
    }

    /// Whether a key in the range was written. An unreadable file counts as a write.
    pub(crate) fn has_write_in(&self, range: &KeyRange) -> bool {
        self.range(range, u64::MAX).next().is_some() || self.each_change(range, |_, _| Ok(false)) != Ok(true)
    }

    /// The position of the last write before this one.
    pub(crate) fn last_before(&self, position: u64) -> Option<u64> {
        self.log[..self.log.partition_point(|logged| logged.position < position)].last().map(|logged| logged.position)
    }

    /// The position and the key of each write in memory that has one of these positions.
    pub(crate) fn keys_in(&self, positions: Range<u64>) -> impl Iterator<Item = (u64, &[u8])> {
        let first = self.log.partition_point(|logged| logged.position < positions.start);
        let writes = self.log[first..].iter().take_while(move |logged| logged.position < positions.end);
        writes.map(|logged| (logged.position, &self.bytes[logged.offsets[0]..logged.offsets[1]]))
    }

    /// The positions of the first and the last write.
    pub(crate) fn positions(&self) -> (u64, u64) {
        let recent = self.log.first().zip(self.log.last()).map(|(first, last)| (first.position, last.position));
        match (self.spilled.positions(), recent) {
            (Some((first, _)), Some((_, last))) => (first, last),
            (spilled, recent) => spilled.or(recent).expect("the map has a write"),
        }
    }

    pub(crate) fn commit_bytes(&self) -> usize {
        self.size.commit_bytes
    }

    /// A key may count once for each of its spilled writes.
    pub(crate) fn key_count(&self) -> usize {
        self.latest.len() + self.spilled.len()
    }
}

/// About what the name of the map and the lengths add to a stored change.
const CHANGE_OVERHEAD_BYTES: u8 = 32;
const PAGE_ROWS: usize = 1024;
