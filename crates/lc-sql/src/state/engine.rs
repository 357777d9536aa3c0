//! What the sessions of one node share.

use std::sync::Arc;

use lc_sql_txn::Spill;
use parking_lot::Mutex;

use super::Process;
use crate::memory::MemoryPool;
use crate::opaque::Opaque;
use crate::schema::SchemaCache;

/// The memory and the list of a node's sessions.
pub struct Engine {
    pub(crate) memory: Arc<MemoryPool>,
    pub(crate) spill: Option<Spill>,
    processes: Mutex<Vec<Arc<Process>>>,
}

impl Engine {
    /// All statements together may use `memory_bytes` for sorting, hashing and stored rows.
    pub fn new(memory_bytes: usize) -> Engine {
        Engine { memory: Arc::new(MemoryPool::new(memory_bytes)), spill: None, processes: Mutex::default() }
    }

    /// Lets statements and transactions keep rows in files, instead of failing for lack of memory.
    #[must_use]
    pub fn with_spill(self, spill: Spill) -> Engine {
        Engine { spill: Some(spill), ..self }
    }

    pub(crate) fn files(&self) -> Option<&dyn lc_sql_txn::TemporaryFiles> {
        self.spill.as_ref().map(|spill| &*spill.files)
    }

    /// The sessions on this node, including those that other nodes forward to it.
    pub fn processes(&self) -> Vec<Arc<Process>> {
        self.processes.lock().clone()
    }

    /// The databases that have sessions on this node. Only those can have locks here.
    pub(crate) fn databases(&self) -> Vec<Arc<Database>> {
        let mut all: Vec<_> = self.processes().iter().filter_map(|process| process.locks.upgrade()).collect();
        all.sort_by_key(|database| database.oid);
        all.dedup_by_key(|database| database.oid);
        all
    }

    /// Serves a client's cancel request. A wrong secret is ignored.
    pub fn cancel(&self, pid: u32, secret: u32) {
        self.processes().iter().filter(|it| (it.pid, it.secret) == (pid, secret)).for_each(|it| it.cancel());
    }

    pub(crate) fn add(&self, process: &Arc<Process>) {
        self.processes.lock().push(process.clone());
    }

    pub(crate) fn remove(&self, process: &Arc<Process>) {
        self.processes.lock().retain(|other| !Arc::ptr_eq(other, process));
    }
}

/// One database on one node: its locks, counters, decoded schema and statistics.
pub struct Database {
    pub(crate) name: String,
    pub(crate) oid: u32,
    pub(crate) txn: Arc<lc_sql_txn::Database>,
    pub(crate) schemas: Arc<SchemaCache>,
    /// `statistics.rs` has their type.
    pub(crate) statistics: Opaque,
}

impl Database {
    /// A database that was dropped and created again needs a new instance.
    pub fn new(name: &str, oid: u32) -> Database {
        Database {
            name: name.to_owned(),
            oid,
            txn: Arc::new(lc_sql_txn::Database::new()),
            schemas: Arc::default(),
            statistics: Default::default(),
        }
    }
}
