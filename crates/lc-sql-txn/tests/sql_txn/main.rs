//! Transactions over the storage in memory.

mod commits;
mod large;
mod locks;
mod partitions;
mod reads;
mod schema_changes;
mod serial_order;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use lc_sql_txn::{
    Database, Direction, Freshness, KeyRange, MemoryFiles, MemoryStorage, Scan, Snapshot, Spill, StorageId,
    Transaction, Waiter,
};
use lc_sql_types::{Result, bail};

/// One database with one committed map.
struct World {
    database: Arc<Database>,
    storage: MemoryStorage,
    waiter: Arc<Polling>,
    map: StorageId,
}

impl World {
    fn new() -> World {
        let (database, storage, waiter) = Default::default();
        let mut world = World { database, storage, waiter, map: StorageId::SCHEMA };
        let session = world.session(0);
        world.map = session.create_storage().unwrap();
        session.commit(None).unwrap();
        world
    }

    fn session(&self, number: u32) -> Transaction {
        Transaction::new(self.database.clone(), Box::new(self.storage.clone()), self.waiter.clone(), number)
    }
}

/// Makes a few rows behave like millions.
fn with_spill(session: Transaction, memory_bytes: usize) -> Transaction {
    session.set_spill(Spill { files: Arc::new(MemoryFiles), memory_bytes });
    session
}

/// Its time passes only when a session parks.
#[derive(Default)]
struct Polling {
    now_ms: AtomicU64,
    wakeups: AtomicU64,
    is_cancelled: AtomicBool,
}

impl Waiter for Polling {
    fn now(&self) -> Duration {
        Duration::from_millis(self.now_ms.load(Ordering::SeqCst))
    }

    fn park(&self, limit: Duration) {
        self.now_ms.fetch_add(limit.as_millis() as u64, Ordering::SeqCst);
        std::thread::yield_now();
    }

    fn unpark(&self) {
        self.wakeups.fetch_add(1, Ordering::SeqCst);
    }

    fn check_interrupt(&self) -> Result<()> {
        if self.is_cancelled.load(Ordering::SeqCst) {
            bail!(QUERY_CANCELED, "cancelled");
        }
        Ok(())
    }
}

fn snapshot(session: &Transaction) -> Snapshot {
    session.snapshot(Freshness::Strong).unwrap()
}

fn drain(session: &Transaction, mut scan: Scan) -> Vec<(Vec<u8>, Vec<u8>)> {
    std::iter::from_fn(|| scan.next(session).unwrap().map(|(key, value)| (key.to_vec(), value.to_vec()))).collect()
}

fn row_count(session: &Transaction, snapshot: &Snapshot, map: StorageId) -> usize {
    drain(session, Scan::new(snapshot, map, KeyRange::all(), Direction::Forward)).len()
}

fn code<T>(outcome: Result<T>) -> &'static str {
    outcome.map_or_else(|error| error.state.known_code().unwrap(), |_| "ok")
}
