//! A session's storage. Local reads wait for the commits that this node has reported, and a primary waits for its lease.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_core::{Dot, ReplicaId};
use lc_sql_storage::NodeStorage;
use lc_sql_txn::{
    At, Direction, Fault, Format, Freshness, KeyRange, Page, Partition, Partitions, Place, PrimaryFault, Storage,
    StorageId, Term, Version, Wanted, Write,
};
use parking_lot::Mutex;

use crate::SqlServer;

/// A primary that is without its lease for longer has probably been replaced.
const LEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// The commits in one database that this node has reported to its clients, and that its snapshots may lack.
#[derive(Default)]
pub(crate) struct Reported(Mutex<BTreeMap<(Partition, ReplicaId), u64>>);

impl Reported {
    pub fn add(&self, home: Partition, commit: Dot) {
        self.0.lock().entry((home, commit.replica)).and_modify(|seq| *seq = commit.seq.max(*seq)).or_insert(commit.seq);
    }
}

/// Storage whose local snapshots include the reported commits. If those are late, the read is forwarded.
pub(crate) struct SessionStorage {
    pub inner: NodeStorage,
    pub server: Arc<SqlServer>,
    pub database: String,
    pub reported: Arc<Reported>,
}

impl SessionStorage {
    /// Repeats an access that the primary itself refuses, so that a late lease fails no open transaction.
    fn retried<T>(
        &mut self,
        partitions: Partitions,
        mut access: impl FnMut(&mut NodeStorage) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let SessionStorage { inner, server, database, .. } = self;
        let is_final = |outcome: &Result<T, Fault>| {
            !matches!(outcome, Err(Fault { primary: Some(PrimaryFault::NotPrimary), .. }))
                || partitions.only().and_then(|it| server.node.primary_of(database, it.0)) != Some(server.node_id())
        };
        let mut outcome = access(inner);
        if !is_final(&outcome) {
            server.wait_until(LEASE_TIMEOUT, || {
                outcome = access(inner);
                is_final(&outcome)
            });
        }
        outcome
    }
}

impl Storage for SessionStorage {
    fn version(&mut self, wanted: Wanted) -> Result<Version, Fault> {
        let may_lag = wanted.freshness != Freshness::Strong && !wanted.partitions.is_empty();
        let awaited = if may_lag { self.reported.0.lock().clone() } else { BTreeMap::new() };
        for ((home, replica), seq) in awaited {
            if !self.server.node.may_be_lost(&self.database, home.0, Dot::new(replica, seq))
                && self.place(home)?.is_readable
            {
                self.inner.wait_for(home, Dot::new(replica, seq))?;
            }
            self.reported.0.lock().retain(|key, last| (*key, *last) != ((home, replica), seq));
        }
        self.retried(wanted.partitions, |inner| inner.version(wanted))
    }

    fn partitions(&mut self) -> Result<Partitions, Fault> {
        self.inner.partitions()
    }

    fn format(&mut self) -> Result<Format, Fault> {
        self.inner.format()
    }

    fn is_short_of_space(&mut self) -> Result<bool, Fault> {
        self.inner.is_short_of_space()
    }

    fn place(&mut self, partition: Partition) -> Result<Place, Fault> {
        self.inner.place(partition)
    }

    fn term(&mut self, partition: Partition) -> Result<Term, Fault> {
        self.inner.term(partition)
    }

    fn settle(&mut self, partition: Partition, number: Option<u64>) -> Result<(), Fault> {
        self.inner.settle(partition, number)
    }

    fn own_applied(&mut self, partition: Partition) -> Result<Option<u64>, Fault> {
        self.inner.own_applied(partition)
    }

    fn position(&mut self) -> Result<Bytes, Fault> {
        self.inner.position()
    }

    fn await_position(&mut self, position: &Bytes) -> Result<(), Fault> {
        self.inner.await_position(position)
    }

    fn oldest_version(&mut self) -> Result<u64, Fault> {
        self.inner.oldest_version()
    }

    fn overlay_changed(&mut self, partition: Partition) -> Result<Option<u64>, Fault> {
        self.inner.overlay_changed(partition)
    }

    fn get(&mut self, at: At, storage: StorageId, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.inner.get(at, storage, key)
    }

    fn scan(
        &mut self,
        at: At,
        storage: StorageId,
        range: &KeyRange,
        direction: Direction,
        page: &mut Page,
    ) -> Result<(), Fault> {
        self.inner.scan(at, storage, range, direction, page)
    }

    fn count(&mut self, storage: StorageId) -> Result<u64, Fault> {
        self.inner.count(storage)
    }

    fn has_changed(&mut self, since: u64, storage: StorageId, range: &KeyRange) -> Result<bool, Fault> {
        self.inner.has_changed(since, storage, range)
    }

    fn write(&mut self, term: Term, write: Write<'_>) -> Result<(), Fault> {
        self.retried(term.0.into(), |inner| inner.write(term, write))
    }

    fn wall_ms(&self) -> u64 {
        self.inner.wall_ms()
    }
}
