//! The ranges that a transaction has read, and must find unchanged later.

use std::collections::{BTreeMap, BTreeSet};

use crate::buffer::Buffer;
use crate::{KeyRange, Partitions, StorageId};

#[derive(Default)]
pub(crate) struct ReadSet {
    ranges: BTreeMap<StorageId, BTreeSet<KeyRange>>,
    bytes: usize,
}

impl ReadSet {
    /// Beyond the limit, a further read counts as reading its whole map.
    pub(crate) fn add(&mut self, storage: StorageId, range: KeyRange, bytes_max: usize) {
        let (ranges, bytes) = (self.ranges.entry(storage).or_default(), bytes_of(&range));
        if !ranges.contains(&KeyRange::all()) && ranges.insert(range) {
            self.bytes += bytes;
            if self.bytes > bytes_max {
                self.bytes -= ranges.iter().map(bytes_of).sum::<usize>();
                *ranges = BTreeSet::from([KeyRange::all()]);
            }
        }
    }

    pub(crate) fn partitions(&self) -> Partitions {
        self.ranges.keys().map(|id| id.partition()).collect()
    }

    pub(crate) fn ranges(&self) -> impl Iterator<Item = (StorageId, &KeyRange)> {
        self.ranges.iter().flat_map(|(&storage, ranges)| ranges.iter().map(move |range| (storage, range)))
    }

    pub(crate) fn includes_writes_of(&self, writer: &Footprint) -> bool {
        let ranges = |id| self.ranges.get(&id).into_iter().flatten();
        writer.writes.storages().any(|id| ranges(id).any(|range| writer.writes_to(id, range)))
    }
}

/// The reads and writes of a transaction that is committing.
pub(crate) struct Footprint {
    pub reads: ReadSet,
    pub writes: Buffer,
}

impl Footprint {
    pub(crate) fn writes_to(&self, storage: StorageId, range: &KeyRange) -> bool {
        self.writes.map(storage).is_some_and(|map| map.has_write_in(range))
    }
}

pub(crate) fn bytes_of(range: &KeyRange) -> usize {
    size_of::<KeyRange>() + range.start.len() + range.end.as_ref().map_or(0, Vec::len)
}
