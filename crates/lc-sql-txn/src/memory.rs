//! A database in memory, for tests and fuzzing. Each key has a list of its versions.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::RwLock;

use crate::{
    At, Change, Direction, Fault, Format, KeyRange, Page, Partition, Partitions, Place, PrimaryFault, Storage,
    StorageId, TemporaryFile, TemporaryFiles, Term, Version, Wanted, Write,
};

/// A [`Storage`] with every possible partition. Its clones share their rows.
#[derive(Clone, Default)]
pub struct MemoryStorage(Arc<RwLock<Maps>>, Elsewhere);

/// The partitions whose primary is another node.
type Elsewhere = Partitions;

/// A key's values, each with the number of its write, in order.
type Values = Vec<(u64, Option<Bytes>)>;

#[derive(Default)]
struct Maps {
    maps: BTreeMap<StorageId, BTreeMap<Vec<u8>, Values>>,
    term: u64,
    format: Format,
    is_short_of_space: bool,
    /// How many more requests for each partition's term fail.
    refusals: BTreeMap<Partition, u32>,
    number: u64,
    schema: u64,
    descriptors_read: AtomicUsize,
    overlay_changed: u64,
    pin: Arc<()>,
    /// The earlier versions that may be in use.
    pins: VecDeque<(u64, Weak<()>)>,
    /// The writes that have left something to delete once no earlier version is in use.
    overwritten: VecDeque<(u64, StorageId, Vec<u8>)>,
}

impl MemoryStorage {
    /// An empty database whose primaries are all on this node.
    pub fn new() -> MemoryStorage {
        MemoryStorage::default()
    }

    /// The same rows, on a node that is the primary of only these partitions.
    pub fn primary_of(&self, partitions: Partitions) -> MemoryStorage {
        MemoryStorage(self.0.clone(), Partitions::ALL - partitions)
    }

    /// Stands for a cluster of that level.
    pub fn set_format(&self, format: Format) {
        self.0.write().format = format;
    }

    /// Sets the result of [`Storage::is_short_of_space`]. Writes are accepted all the same.
    pub fn set_short_of_space(&self, is_short: bool) {
        self.0.write().is_short_of_space = is_short;
    }

    /// The number of descriptors that were read since the last call.
    pub fn take_descriptors_read(&self) -> usize {
        self.0.read().descriptors_read.swap(0, Ordering::Relaxed)
    }

    /// Begins a new term, as a failover does.
    pub fn fail_over(&self) {
        self.0.write().term += 1;
    }

    /// Refuses the next requests for a partition's term, as a new primary does.
    pub fn delay_term(&self, partition: Partition, requests: u32) {
        self.0.write().refusals.insert(partition, requests);
    }
}

impl Maps {
    fn oldest(&mut self) -> u64 {
        while self.pins.front().is_some_and(|(_, pin)| pin.strong_count() == 0) {
            self.pins.pop_front();
        }
        self.pins.front().map_or(self.number, |&(number, _)| number)
    }

    fn apply(&mut self, changes: &[Change<'_>]) {
        self.pins.push_back((self.number, Arc::downgrade(&std::mem::take(&mut self.pin))));
        self.number += 1;
        for &Change { storage, key, value } in changes {
            let values = self.maps.entry(storage).or_default().entry(key.to_vec()).or_default();
            values.push((self.number, value.map(Bytes::copy_from_slice)));
            if values.len() > 1 || value.is_none() {
                self.overwritten.push_back((self.number, storage, key.to_vec()));
            }
            if storage == StorageId::SCHEMA {
                self.schema = self.number;
            } else if storage.base() == StorageId::OVERLAY_STATE {
                self.overlay_changed = self.number;
            }
        }
        let oldest = self.oldest();
        let unused = self.overwritten.partition_point(|&(number, ..)| number <= oldest);
        for (number, storage, key) in self.overwritten.drain(..unused) {
            let Some(map) = self.maps.get_mut(&storage) else { continue };
            let Some(values) = map.get_mut(&key) else { continue };
            values.retain(|(written, value)| *written > number || *written == number && value.is_some());
            if values.is_empty() {
                map.remove(&key);
            }
        }
    }

    fn count_reads(&self, storage: StorageId, keys: usize) {
        if storage == StorageId::SCHEMA {
            self.descriptors_read.fetch_add(keys, Ordering::Relaxed);
        }
    }

    fn range(&self, storage: StorageId, range: &KeyRange) -> impl DoubleEndedIterator<Item = (&Vec<u8>, &Values)> {
        self.maps.get(&storage).map(|map| map.range::<[u8], _>(range.bounds())).unwrap_or_default()
    }
}

fn visible(values: &Values, at: At) -> Option<&Bytes> {
    let limit = if let At::Version(number) = at { number } else { u64::MAX };
    values.iter().rfind(|(written, _)| *written <= limit)?.1.as_ref()
}

impl Storage for MemoryStorage {
    fn partitions(&mut self) -> Result<Partitions, Fault> {
        Ok(Partitions::ALL)
    }

    fn is_short_of_space(&mut self) -> Result<bool, Fault> {
        Ok(self.0.read().is_short_of_space)
    }

    fn format(&mut self) -> Result<Format, Fault> {
        Ok(self.0.read().format)
    }

    fn place(&mut self, partition: Partition) -> Result<Place, Fault> {
        let is_primary = !self.1.contains(partition);
        Ok(Place { is_primary, has_lease: is_primary, is_readable: true, is_near: true, ..Place::default() })
    }

    fn term(&mut self, partition: Partition) -> Result<Term, Fault> {
        if self.1.contains(partition) {
            return Err(Fault::of_primary(PrimaryFault::NotPrimary, "its primary is another node"));
        }
        if let Some(left) = self.0.write().refusals.get_mut(&partition).filter(|left| **left > 0) {
            *left -= 1;
            return Err(Fault::of_primary(PrimaryFault::NotPrimary, "its primary is not ready"));
        }
        Ok(Term(partition, self.0.read().term))
    }

    fn settle(&mut self, _: Partition, _: Option<u64>) -> Result<(), Fault> {
        Ok(())
    }

    fn own_applied(&mut self, _: Partition) -> Result<Option<u64>, Fault> {
        Ok(Some(self.0.read().number))
    }

    fn position(&mut self) -> Result<Bytes, Fault> {
        Ok(Bytes::new())
    }

    fn await_position(&mut self, _: &Bytes) -> Result<(), Fault> {
        Ok(())
    }

    fn version(&mut self, Wanted { partitions, .. }: Wanted) -> Result<Version, Fault> {
        let maps = self.0.read();
        let pins = (partitions | Partition::MAIN).iter().map(|_| (maps.number, maps.pin.clone())).collect();
        Ok(Version { partitions, schema: maps.schema, pins })
    }

    fn oldest_version(&mut self) -> Result<u64, Fault> {
        Ok(self.0.write().oldest())
    }

    fn overlay_changed(&mut self, _: Partition) -> Result<Option<u64>, Fault> {
        Ok(Some(self.0.read().overlay_changed))
    }

    fn get(&mut self, at: At, storage: StorageId, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let maps = self.0.read();
        maps.count_reads(storage, 1);
        Ok(maps.maps.get(&storage).and_then(|map| visible(map.get(key)?, at).cloned()))
    }

    fn scan(
        &mut self,
        at: At,
        storage: StorageId,
        range: &KeyRange,
        direction: Direction,
        page: &mut Page,
    ) -> Result<(), Fault> {
        let maps = self.0.read();
        for (key, values) in direction.order(maps.range(storage, range)) {
            if visible(values, at).is_some_and(|value| !page.push(key, value)) {
                page.stop_after(key, direction);
                break;
            }
        }
        maps.count_reads(storage, page.len());
        Ok(())
    }

    fn count(&mut self, storage: StorageId) -> Result<u64, Fault> {
        Ok(self.0.read().maps.get(&storage).map_or(0, |map| map.len() as u64))
    }

    fn has_changed(&mut self, since: u64, storage: StorageId, range: &KeyRange) -> Result<bool, Fault> {
        Ok(self.0.read().range(storage, range).any(|(_, values)| values.last().is_some_and(|last| last.0 > since)))
    }

    fn write(&mut self, term: Term, write: Write<'_>) -> Result<(), Fault> {
        let mut maps = self.0.write();
        match write {
            _ if term.1 != maps.term => return Err(Fault::lost()),
            Write::Commit(changes)
            | Write::Announced(changes, _)
            | Write::Anchored(changes)
            | Write::Note(changes)
            | Write::Fill(changes) => maps.apply(changes),
            Write::Clear(storage) => _ = maps.maps.remove(&storage),
        }
        Ok(())
    }

    /// It has no clock, so each write counts as a millisecond.
    fn wall_ms(&self) -> u64 {
        self.0.read().number
    }
}

/// [`TemporaryFiles`] in memory.
pub struct MemoryFiles;

impl TemporaryFiles for MemoryFiles {
    fn create(&self) -> lc_sql_types::Result<Box<dyn TemporaryFile>> {
        Ok(Box::new(Vec::<Vec<u8>>::new()))
    }
}

impl TemporaryFile for Vec<Vec<u8>> {
    fn append(&mut self, block: &[u8]) -> lc_sql_types::Result<()> {
        self.push(block.to_vec());
        Ok(())
    }

    fn read(&self, number: usize, into: &mut Vec<u8>) -> lc_sql_types::Result<()> {
        into.clone_from(&self[number]);
        Ok(())
    }
}
