//! [`Storage`] over a node's request path. Every operation declares the key that stands for the whole database.

mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::RowError;
use lc_db::{MapAt, MapError, Operation, VersionedMaps, Versions};
use lc_policy::{REGIONS_FOR_FAILOVER, Read, SqlKey, sql_table};
use lc_sql_txn::{
    At, Direction, Fault, Freshness, KeyRange, Page, PrimaryFault, Storage, StorageId, Term, Version, Write,
};

use crate::faults::{refused, unreadable};
use crate::{Driver, Release};

/// One session's access to one database on this node.
pub struct NodeStorage {
    link: Link,
    table: String,
    /// The keys of recently used maps.
    keys: BTreeMap<StorageId, Vec<u8>>,
    /// [`Versions::term`], as of the last [`Storage::term`].
    term: Arc<AtomicU64>,
    /// The size of the entries whose commit this session has not awaited.
    bytes_in_flight: usize,
}

struct Link {
    driver: Box<dyn Driver>,
    /// [`SqlKey::Database`].
    key: Vec<u8>,
}

impl Link {
    /// A version has only durable and committed writes, so the result waits for nothing.
    fn read<T>(
        &mut self,
        freshness: Freshness,
        mut run: impl FnMut(&dyn VersionedMaps, &[u8]) -> Result<T, MapError>,
    ) -> Result<T, Fault> {
        let (operation, mut result) = (Operation { name: OPERATION, keys: &[&self.key] }, None);
        for _ in 0..READ_ATTEMPTS {
            let outcome = self.driver.perform(Release::Skip, &mut |caller, engine| {
                caller.overrides.read =
                    Some(if freshness == Freshness::Strong { Read::Strong } else { Read::Eventual });
                result = caller.read(engine, operation, |view| match view.maps().map(|maps| run(maps, &self.key)) {
                    Some(Err(MapError::Rows(error))) => Err(error.into()),
                    outcome => Ok(outcome),
                })?;
                Ok(())
            });
            outcome.map_err(|error| refused(&error))?;
            if let Some(result) = result.take() {
                return result.map_err(unreadable);
            }
        }
        Err(refused(&RowError::Unreachable.into()))
    }
}

impl NodeStorage {
    /// The driver's caller needs read access to the keys of the database's table, and write access for writes.
    pub fn new(driver: Box<dyn Driver>, database: &str) -> NodeStorage {
        let table = sql_table(database);
        let link = Link { driver, key: SqlKey::Database.in_table(&table) };
        NodeStorage { link, table, keys: BTreeMap::new(), term: Arc::default(), bytes_in_flight: 0 }
    }

    /// The last entry that this node's snapshots include; `None` if it has seen no commit since it has caught up.
    pub fn last_commit(&mut self) -> Result<Option<Dot>, Fault> {
        self.versions(Freshness::Local, |versions| versions.committed_dot)
    }

    /// Waits until this node's snapshots include another node's [`NodeStorage::last_commit`].
    pub fn wait_for(&mut self, commit: Dot) -> Result<(), Fault> {
        let vector = [(commit.replica, commit.seq)].into_iter().collect();
        self.poll(CATCH_UP_TIMEOUT, |storage| {
            let mut is_applied = false;
            let outcome = storage.link.driver.perform(Release::Skip, &mut |_, engine| {
                is_applied = engine.has_applied(&vector);
                Ok(())
            });
            outcome.map(|()| is_applied.then_some(())).map_err(|error| refused(&error))
        })?;
        self.wait_for_entry(commit, CATCH_UP_TIMEOUT)
    }

    /// Waits until an applied entry is part of the latest version, unless it was discarded.
    fn wait_for_entry(&mut self, dot: Dot, timeout: Duration) -> Result<(), Fault> {
        self.poll(timeout, |NodeStorage { link, table, .. }| {
            link.read(Freshness::Local, |maps, _| Ok((!maps.is_pending(table, dot)?).then_some(())))
        })
    }

    fn versions<T>(&mut self, freshness: Freshness, read: impl Fn(Versions<'_>) -> T) -> Result<T, Fault> {
        self.link.read(freshness, |maps, _| maps.versions(&self.table).map(&read))
    }

    /// The latest version, once it includes the entry that `needed` names now.
    fn version_with(&mut self, freshness: Freshness, needed: fn(&Versions<'_>) -> u64) -> Result<Version, Fault> {
        let mut target = None;
        self.poll(CATCH_UP_TIMEOUT, |storage| {
            let (needed, version) = storage.versions(freshness, |versions| {
                let version =
                    Version { number: versions.committed, schema: versions.schema, pin: versions.pin.clone() };
                (needed(&versions), version)
            })?;
            Ok((version.number >= *target.get_or_insert(needed)).then_some(version))
        })
    }

    /// Of two regions, neither is a majority, so the primary loses its lease with the other one. If its failover is manual
    /// it still executes writes. Every SQL write needs a snapshot, so it gives those too.
    fn version_without_lease(&mut self) -> Option<Version> {
        let mut regions = REGIONS_FOR_FAILOVER;
        let count = self.link.driver.perform(Release::Skip, &mut |_, engine| {
            regions = engine.region_count();
            Ok(())
        });
        let term = (count.is_ok() && regions < REGIONS_FOR_FAILOVER).then(|| self.term())?.ok()?;
        let version = self.version_with(Freshness::Local, |versions| versions.shown_elsewhere).ok()?;
        (self.term().ok()? == term).then_some(version)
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
            let pause = (waited / 8).clamp(Duration::from_millis(1), Duration::from_millis(20));
            self.link.driver.pause(pause);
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
        let key = self.keys.entry(storage).or_insert_with(|| SqlKey::Map(storage.0).in_table(&self.table));
        let version = match at {
            At::Version(number) => Some(number),
            At::Committed => None,
            At::Applied => Some(u64::MAX),
        };
        self.link.read(Freshness::Local, |maps, _| run(maps, MapAt { table: &self.table, key, version }))
    }
}

impl Storage for NodeStorage {
    fn term(&mut self) -> Result<Term, Fault> {
        let term = self.link.read(Freshness::Local, |maps, key| {
            let term = maps.versions(&self.table)?.term;
            if !Arc::ptr_eq(term, &self.term) {
                self.term = term.clone();
            }
            Ok(maps.is_sole_writer(key).then(|| Term(term.load(Ordering::Relaxed))))
        })?;
        term.ok_or_else(|| {
            Fault::of_primary(PrimaryFault::NotPrimary, "this node is not the database's active primary")
        })
    }

    fn settle(&mut self) -> Result<(), Fault> {
        self.version_with(Freshness::Local, |versions| versions.applied).map(drop)
    }

    fn version(&mut self, freshness: Freshness) -> Result<Version, Fault> {
        match freshness {
            Freshness::Strong => self
                .version_with(freshness, |versions| versions.shown_elsewhere)
                .or_else(|fault| self.version_without_lease().ok_or(fault)),
            Freshness::Local => self.version_with(freshness, |_| 0),
        }
    }

    fn oldest_version(&mut self) -> Result<u64, Fault> {
        self.versions(Freshness::Local, |versions| versions.oldest)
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
        self.read_map(At::Applied, storage, |maps, map| maps.element_count(map.key))
    }

    fn has_changed(&mut self, since: u64, storage: StorageId, range: &KeyRange) -> Result<bool, Fault> {
        let names = (&*range.start, range.end.as_deref());
        self.read_map(At::Version(since), storage, |maps, map| maps.has_later_change(map, names))
    }

    fn write(&mut self, term: Term, write: Write<'_>) -> Result<(), Fault> {
        match write {
            Write::Commit(changes) => self.change(term, Release::Await, changes),
            Write::Note(changes) => self.change(term, Release::Skip, changes),
            Write::Fill(changes) => self.fill(term, changes),
            Write::Clear(storage) => self.clear(term, Release::Skip, storage),
        }
    }

    fn wall_ms(&self) -> u64 {
        self.link.driver.wall_ms()
    }
}

/// The name in refusals and in the audit log.
const OPERATION: &str = "sql";
const KEYS_KEPT: usize = 256;
/// After several fetches from a bucket, a read is moved to a snapshot of the rows. That has no versions, so the read
/// begins again.
const READ_ATTEMPTS: usize = 64;
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
