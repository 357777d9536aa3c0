//! A backend for tests, whose loads finish when the test says so.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use super::{Load, RemoteBackend, Start};
use crate::store::key_after;
use crate::{Error, Frozen, MemoryStore, RowChange, RowIter, Store};

/// Rows in memory that pretend to be across a network. Clones share their state.
#[derive(Clone)]
pub struct DelayedBackend {
    rows: MemoryStore,
    /// Each load has read its rows when it started, so a commit can outdate them.
    loads: Arc<Mutex<Vec<Load>>>,
}

impl DelayedBackend {
    /// A backend with these rows.
    pub fn new(rows: MemoryStore) -> DelayedBackend {
        DelayedBackend { rows, loads: Arc::default() }
    }

    /// Finishes all loads that have started.
    pub fn finish_loads(&self) {
        let loads = std::mem::take(&mut *self.loads.lock());
        loads.into_iter().for_each(|load| load.finish(Ok(())));
    }
}

impl RemoteBackend for DelayedBackend {
    fn get_from_memory(&self, _key: &[u8]) -> Option<Result<Option<Bytes>, Error>> {
        None
    }

    fn start(&self, mut load: Load) {
        let rows = match load.start() {
            Start::Row(key) => self.rows.scan(key, Some(&key_after(key))),
            Start::From(from) => self.rows.scan(from, None),
            Start::Below(to) => self.rows.scan_back(&[], to.as_deref()),
        };
        rows.flatten().all(|(key, value)| load.push(&key, &value));
        self.loads.lock().push(load);
    }

    fn hurry(&self) {
        self.finish_loads();
    }
}

impl Store for DelayedBackend {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.rows.get(key)
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        self.rows.scan(from, to)
    }

    fn scan_back(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        self.rows.scan_back(from, to)
    }

    fn commit(&self, rows: &mut dyn Iterator<Item = &RowChange>) -> Result<(), Error> {
        self.rows.commit(rows)
    }

    fn approximate_bytes(&self) -> u64 {
        self.rows.approximate_bytes()
    }

    fn freeze(&self) -> Result<Arc<dyn Frozen>, Error> {
        self.rows.freeze()
    }
}
