//! [`Storage`] over a node's request path. Every operation declares the key that stands for its whole partition.

mod pacing;
mod versions;
mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lc_core::wire::Reader;
use lc_core::{Dot, Level, VersionVector};
use lc_crdt::RowError;
use lc_db::{MapAt, MapError, MapVersion, Operation, RecordAccess, VersionedMaps};
use lc_policy::{Ack, Placement, Primary, Read, SqlKey, sql_partition, sql_partition_table};
use lc_sql_txn::{
    At, Direction, Fault, Format, KeyRange, Page, Partition, Partitions, Place, PrimaryFault, Storage, StorageId, Term,
    Version, Wanted, Write,
};
use lc_sql_types::error;

use self::pacing::Pacing;
use crate::faults::{refused, unreadable};
use crate::{Driver, Release};

/// One session's access to one database on this node.
pub struct NodeStorage {
    driver: Box<dyn Driver>,
    database: String,
    client_region: Option<String>,
    /// With the version of the catalogue that has them.
    partitions: Option<(u64, Partitions)>,
    /// By the partition's number, up to the highest one that was used.
    tables: Vec<Arc<Table>>,
    /// The keys of recently used maps.
    keys: BTreeMap<StorageId, Arc<[u8]>>,
    /// [`lc_db::Versions::term`], as of the last [`Storage::term`].
    terms: BTreeMap<Partition, Arc<AtomicU64>>,
    /// [`lc_db::Versions::overlay_changed`], by the partition's number.
    overlay_changes: Vec<Option<Arc<AtomicU64>>>,
    pacing: Pacing,
}

/// A partition's table.
struct Table {
    name: String,
    /// [`SqlKey::Database`].
    key: Vec<u8>,
}

impl NodeStorage {
    /// The driver's caller needs read access to the keys of the database's tables, and write access for writes.
    pub fn new(driver: Box<dyn Driver>, database: &str) -> NodeStorage {
        let (tables, keys, terms) = Default::default();
        NodeStorage {
            driver,
            database: database.to_owned(),
            client_region: None,
            partitions: None,
            tables,
            keys,
            terms,
            overlay_changes: Vec::new(),
            pacing: Pacing::new(),
        }
    }

    /// Refuses to read the rows that this region may not have.
    pub fn for_client(self, region: &str) -> NodeStorage {
        NodeStorage { client_region: Some(region.to_owned()), ..self }
    }

    /// The last entry that this node's snapshots include; `None` if it has seen no commit since it has caught up.
    pub fn last_commit(&mut self, partition: Partition) -> Result<Option<Dot>, Fault> {
        self.versions(partition, Read::Eventual, |versions| versions.committed_dot)
    }

    /// Waits until this node's snapshots include another node's [`NodeStorage::last_commit`].
    pub fn wait_for(&mut self, partition: Partition, commit: Dot) -> Result<(), Fault> {
        self.wait_for_applied(0, &[(commit.replica, commit.seq)].into_iter().collect())?;
        self.wait_for_entry(partition, commit, CATCH_UP_TIMEOUT)
    }

    /// A vector covers the entries that its node knows to be discarded, so this node must know of the same failovers.
    fn wait_for_applied(&mut self, placement_version: u64, vector: &VersionVector) -> Result<(), Fault> {
        self.poll(CATCH_UP_TIMEOUT, |storage| {
            storage.inspect(|node| {
                (node.tables().placement_version() >= placement_version && node.has_applied(vector)).then_some(())
            })
        })
    }

    /// Waits until an applied entry is part of the latest version, unless it was discarded.
    fn wait_for_entry(&mut self, partition: Partition, dot: Dot, timeout: Duration) -> Result<(), Fault> {
        self.poll(timeout, |storage| Ok((!storage.is_pending(partition, dot)?).then_some(())))
    }

    fn is_pending(&mut self, partition: Partition, dot: Dot) -> Result<bool, Fault> {
        self.read(partition, Read::Eventual, |maps, table| maps.is_pending(&table.name, dot))
    }

    fn table(&mut self, partition: Partition) -> Arc<Table> {
        for number in self.tables.len() as u8..=partition.0 {
            let name = sql_partition_table(&self.database, number);
            self.tables.push(Arc::new(Table { key: SqlKey::Database.in_table(&name), name }));
        }
        self.tables[usize::from(partition.0)].clone()
    }

    /// Looks at the node without reading rows.
    fn inspect<T>(&mut self, look: impl Fn(&dyn RecordAccess) -> T) -> Result<T, Fault> {
        let mut result = None;
        let outcome = self.driver.perform(Release::Skip, &mut |_, engine| {
            result = Some(look(engine));
            Ok(())
        });
        outcome.map(|()| result.expect("the work has run")).map_err(|error| refused(&error))
    }

    /// The transaction awaits the commit of whatever it reads, so the result waits for nothing.
    fn read<T>(
        &mut self,
        partition: Partition,
        level: Read,
        mut run: impl FnMut(&dyn VersionedMaps, &Table) -> Result<T, MapError>,
    ) -> Result<T, Fault> {
        let table = self.table(partition);
        let (operation, mut result) = (Operation { name: OPERATION, keys: &[&table.key] }, None);
        for _ in 0..READ_ATTEMPTS {
            let outcome = self.driver.perform(Release::Skip, &mut |caller, engine| {
                caller.overrides.read = Some(level);
                result = caller.read(engine, operation, |view| match view.maps().map(|maps| run(maps, &table)) {
                    Some(Err(MapError::Rows(error))) => Err(error.into()),
                    outcome => Ok(outcome),
                })?;
                Ok(())
            });
            // Once the database has left this shard, a refusal is about the default table's policy.
            if outcome.is_err() && self.inspect(|node| node.tables().named(&table.name).is_none())? {
                return Err(unreadable(MapError::NoDatabase));
            }
            outcome.map_err(|error| refused(&error))?;
            if let Some(result) = result.take() {
                return result.map_err(unreadable);
            }
        }
        Err(refused(&RowError::Unreachable.into()))
    }

    fn is_readable(&mut self, partition: Partition) -> Result<bool, Fault> {
        let (table, client) = (self.table(partition), self.client_region.take());
        let is_readable = self.inspect(|node| {
            let tables = node.tables();
            client.as_deref().into_iter().chain([node.region()]).all(|region| tables.may_hold(region, &table.key))
        });
        self.client_region = client;
        is_readable
    }

    /// The main partition is stored everywhere.
    fn check_readable(&mut self, partition: Partition) -> Result<(), Fault> {
        if partition == Partition::MAIN || self.is_readable(partition)? {
            return Ok(());
        }
        Err(self.place(partition)?.refusal().into())
    }

    /// The first attempt nearly always succeeds, so polling keeps these waits out of the write path.
    fn poll<T>(
        &mut self,
        timeout: Duration,
        mut attempt: impl FnMut(&mut NodeStorage) -> Result<Option<T>, Fault>,
    ) -> Result<T, Fault> {
        let mut waited = Duration::ZERO;
        while waited < timeout {
            if let Some(result) = attempt(self)? {
                return Ok(result);
            }
            let pause = (waited / 32).clamp(Duration::from_millis(1), Duration::from_millis(20));
            self.driver.pause(pause);
            waited += pause;
        }
        Err(unreadable(MapError::NotReady))
    }

    fn read_map<T>(
        &mut self,
        at: At,
        storage: StorageId,
        mut run: impl FnMut(&dyn VersionedMaps, MapAt<'_>) -> Result<T, MapError>,
    ) -> Result<T, Fault> {
        if self.keys.len() > KEYS_KEPT {
            self.keys.clear();
        }
        let partition = storage.partition();
        if storage.base() > StorageId::PREPARED {
            self.check_readable(partition)?;
        }
        let table = self.table(partition);
        let key = self.keys.entry(storage).or_insert_with(|| map_key(storage, &table.name).into()).clone();
        let version = match at {
            At::Version(number) => MapVersion::Exactly(number),
            At::Committed => MapVersion::AtLeast(0),
            At::AtLeast(number) => MapVersion::AtLeast(number),
            At::Applied => MapVersion::Exactly(u64::MAX),
        };
        let mut map = MapAt { table: &table.name, key: &key, version, has_waited: false };
        loop {
            let outcome = self.read(partition, Read::Eventual, |maps, _| match run(maps, map) {
                Err(MapError::Behind(number)) => Ok(Err(number)),
                outcome => outcome.map(Ok),
            })?;
            match outcome {
                Ok(result) => return Ok(result),
                Err(number) => self.wait_for_number(partition, number, true)?,
            }
            map.has_waited = true;
        }
    }
}

fn map_key(storage: StorageId, table: &str) -> Vec<u8> {
    SqlKey::Map(storage.base().0).in_table(table)
}

impl Storage for NodeStorage {
    fn partitions(&mut self) -> Result<Partitions, Fault> {
        let tables = self.inspect(|node| node.tables())?;
        if let Some((_, partitions)) = self.partitions.filter(|&(version, _)| version == tables.version) {
            return Ok(partitions);
        }
        let own =
            tables.iter().filter_map(|table| sql_partition(&table.name)).filter(|(name, _)| *name == self.database);
        let partitions = own.map(|(_, number)| Partition(number)).chain([Partition::MAIN]).collect();
        Ok(self.partitions.insert((tables.version, partitions)).1)
    }

    fn is_short_of_space(&mut self) -> Result<bool, Fault> {
        self.read(Partition::MAIN, Read::Eventual, |maps, _| Ok(maps.is_short_of_space()))
    }

    fn format(&mut self) -> Result<Format, Fault> {
        let level = self.inspect(|node| node.tables().level())?;
        Ok(match level {
            _ if level >= Level::SAFE_DEFAULTS => Format::Level16,
            _ if level >= Level::APPLICATIONS => Format::Level15,
            _ => Format::Level14,
        })
    }

    fn place(&mut self, partition: Partition) -> Result<Place, Fault> {
        let Table { name, key } = &*self.table(partition);
        let found = self.inspect(|node| {
            let tables = node.tables();
            let table = tables.named(name)?;
            let assigned = tables.primary(key);
            let primary = if let Ok(Primary::Node(_, region)) = assigned { Some(region) } else { None };
            let regions =
                if let Placement::Regions(names) = &table.policy.placement { Some(names.clone()) } else { None };
            let has_one_node = regions.as_ref().map_or(node.region_count(), Vec::len) == 1 && !node.has_neighbours();
            let place = Place {
                is_near: primary == Some(node.region()),
                is_lossy: table.policy.ack == Ack::Local && !has_one_node,
                primary_region: primary.map(str::to_owned),
                is_readable: table.is_held_in(node.region()),
                regions,
                ..Place::default()
            };
            Some((place, assigned.is_ok()))
        })?;
        let (mut place, has_primary) = found.ok_or_else(|| unreadable(MapError::NoDatabase))?;
        if place.is_readable {
            // A restored partition may refuse reads until it gets a primary.
            if has_primary {
                (place.is_primary, place.has_lease) = self
                    .read(partition, Read::Eventual, |maps, _| Ok((maps.is_sole_writer(key), maps.has_lease(key))))?;
            }
            place.is_readable = self.is_readable(partition)?;
        }
        Ok(place)
    }

    fn term(&mut self, partition: Partition) -> Result<Term, Fault> {
        let current = self.read(partition, Read::Eventual, |maps, table| {
            let term = maps.versions(&table.name)?.term;
            Ok(maps.is_sole_writer(&table.key).then(|| (term.load(Ordering::Relaxed), term.clone())))
        })?;
        let (number, term) = current
            .ok_or_else(|| Fault::of_primary(PrimaryFault::NotPrimary, "this node is not the active primary"))?;
        self.terms.insert(partition, term);
        Ok(Term(partition, number))
    }

    fn settle(&mut self, partition: Partition, number: Option<u64>) -> Result<(), Fault> {
        let number =
            number.map_or_else(|| self.versions(partition, Read::Eventual, |versions| versions.applied), Ok)?;
        self.wait_for_number(partition, number, false)
    }

    fn own_applied(&mut self, partition: Partition) -> Result<Option<u64>, Fault> {
        self.versions(partition, Read::Eventual, |versions| versions.has_plain_tail.then_some(versions.applied))
    }

    fn position(&mut self) -> Result<Bytes, Fault> {
        self.inspect(|node| {
            let mut vector = Vec::new();
            node.applied().encode(&mut vector);
            [&node.tables().placement_version().to_be_bytes(), &vector[..]].concat().into()
        })
    }

    fn await_position(&mut self, position: &Bytes) -> Result<(), Fault> {
        let decoded = position.first_chunk().and_then(|version| {
            let vector = VersionVector::decode(&mut Reader::new(position.slice(version.len()..)));
            Some((u64::from_be_bytes(*version), vector.ok()?))
        });
        let (version, vector) =
            decoded.ok_or_else(|| error!(PROTOCOL_VIOLATION, "another node has sent an invalid position"))?;
        self.wait_for_applied(version, &vector)
    }

    fn version(&mut self, wanted: Wanted) -> Result<Version, Fault> {
        wanted.partitions.iter().try_for_each(|partition| self.check_readable(partition))?;
        self.consistent_version(wanted).or_else(|fault| self.version_without_lease(wanted).ok_or(fault))
    }

    fn oldest_version(&mut self) -> Result<u64, Fault> {
        self.versions(Partition::MAIN, Read::Eventual, |versions| versions.oldest)
    }

    fn overlay_changed(&mut self, partition: Partition) -> Result<Option<u64>, Fault> {
        let number = |shared: &AtomicU64| Some(shared.load(Ordering::Relaxed)).filter(|number| *number != u64::MAX);
        let slot = usize::from(partition.0);
        if let Some(known) = self.overlay_changes.get(slot).and_then(|shared| number(shared.as_ref()?)) {
            return Ok(Some(known));
        }
        // The partition may have a new history.
        self.check_readable(partition)?;
        let shared = self.versions(partition, Read::Eventual, |versions| versions.overlay_changed.clone())?;
        self.overlay_changes.resize(self.overlay_changes.len().max(slot + 1), None);
        Ok(number(self.overlay_changes[slot].insert(shared)))
    }

    fn get(&mut self, at: At, storage: StorageId, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.read_map(at, storage, |maps, map| maps.element(map, key))
    }

    fn scan(
        &mut self,
        at: At,
        storage: StorageId,
        range: &KeyRange,
        direction: Direction,
        page: &mut Page,
    ) -> Result<(), Fault> {
        let (names, down) = ((&*range.start, range.end.as_deref()), direction == Direction::Backward);
        self.read_map(at, storage, |maps, map| {
            page.reset(page.rows_max());
            page.edge = maps.elements(map, names, down, &mut |key, value| page.push(key, value))?;
            Ok(())
        })
    }

    fn count(&mut self, storage: StorageId) -> Result<u64, Fault> {
        if storage.partition() != Partition::MAIN && !self.is_readable(storage.partition())? {
            return Ok(0);
        }
        self.read_map(At::Applied, storage, |maps, map| maps.element_count(map.key))
    }

    fn has_changed(&mut self, since: u64, storage: StorageId, range: &KeyRange) -> Result<bool, Fault> {
        let names = (&*range.start, range.end.as_deref());
        self.read_map(At::Version(since), storage, |maps, map| maps.has_later_change(map, names))
    }

    fn write(&mut self, term: Term, write: Write<'_>) -> Result<(), Fault> {
        match write {
            Write::Commit(changes) => self.change(term, Release::Await, changes, &|| ()),
            Write::Announced(changes, when_applied) => self.change(term, Release::Await, changes, when_applied),
            Write::Anchored(changes) => self.change_anchored(term, changes),
            Write::Note(changes) => self.note(term, changes),
            Write::Fill(changes) => self.fill(term, changes),
            Write::Clear(storage) => self.clear(term, Release::Skip, storage),
        }
    }

    fn wall_ms(&self) -> u64 {
        self.driver.wall_ms()
    }
}

/// The name in refusals and in the audit log.
const OPERATION: &str = "sql";
const KEYS_KEPT: usize = 256;
/// After several fetches from a bucket, a read is moved to a snapshot of the rows. That has no versions, so the read
/// begins again.
const READ_ATTEMPTS: usize = 64;
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
