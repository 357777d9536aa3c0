//! One session's transactions: their state, savepoints, and their tie to a primary.

mod commit;
mod counters;
mod locking;
mod reads;
mod scan;
mod writes;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_sql_types::{Error, Result};

use crate::buffer::Buffer;
use crate::database::Primary;
use crate::fault::not_serializable;
use crate::locks::Owner;
use crate::read_set::ReadSet;
use crate::state::StateKey;
use crate::{Database, Fault, PrimaryFault, Storage, StorageId, Version, Waiter, Write};
use locking::HeldLocks;
use writes::NewStorage;

pub(crate) use counters::Counter;
pub use counters::Sequence;
pub use reads::{SchemaVersion, Snapshot};
pub use scan::Scan;

/// What a transaction sees of concurrent ones.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Isolation {
    /// Each statement has a new snapshot.
    #[default]
    ReadCommitted,
    /// All statements have one snapshot, and locking a row that has changed since fails.
    RepeatableRead,
    /// In addition, a transaction that writes fails if anything that it has read has changed.
    Serializable,
}

/// A point to which a transaction can return.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Savepoint {
    position: u64,
    locks: usize,
}

/// A session's current transaction. The next one begins when this one is committed or rolled back.
pub struct Transaction {
    database: Arc<Database>,
    storage: RefCell<Box<dyn Storage>>,
    waiter: Arc<dyn Waiter>,
    owner: Owner,
    lock_timeout: Cell<Option<Duration>>,
    fault: Cell<Option<PrimaryFault>>,
    /// Whether a write of this session has succeeded. Others may lack the right to delete garbage.
    is_writer: Cell<bool>,
    /// Set from the first lock or write until the transaction has ended, and the session has no locks.
    primary: RefCell<Option<Arc<Primary>>>,
    locks: RefCell<HeldLocks>,
    buffer: RefCell<Buffer>,
    progress: RefCell<Progress>,
}

/// The state that ends with each transaction.
#[derive(Default)]
struct Progress {
    isolation: Isolation,
    /// The only version that is read above READ COMMITTED.
    version: Option<Version>,
    reads: ReadSet,
    /// Whether this transaction has checked the term of `Transaction::primary`.
    has_joined: bool,
    /// Their positions, in order.
    savepoints: Vec<u64>,
    created: BTreeMap<StorageId, NewStorage>,
    /// Each with the position of its drop.
    dropped: Vec<(StorageId, u64)>,
    /// The size of the last block that this transaction has reserved of each sequence.
    blocks: BTreeMap<StateKey, u64>,
    /// The buffer's memory after the last attempt to write new maps early.
    bytes_after_fill: usize,
}

impl Transaction {
    /// `session` is the number under which [`Database::locks`] lists its locks.
    pub fn new(database: Arc<Database>, storage: Box<dyn Storage>, waiter: Arc<dyn Waiter>, session: u32) -> Self {
        Transaction {
            owner: database.new_owner(session),
            database,
            storage: RefCell::new(storage),
            waiter,
            lock_timeout: Cell::new(None),
            fault: Cell::new(None),
            is_writer: Cell::new(false),
            primary: RefCell::default(),
            locks: RefCell::default(),
            buffer: RefCell::default(),
            progress: RefCell::default(),
        }
    }

    /// Call this before the transaction's first snapshot.
    pub fn set_isolation(&self, isolation: Isolation) {
        self.progress.borrow_mut().isolation = isolation;
    }

    /// The level of the current transaction.
    pub fn isolation(&self) -> Isolation {
        self.progress.borrow().isolation
    }

    /// Whether this node is the database's active primary at this moment.
    pub fn is_primary(&self) -> bool {
        !matches!(self.storage.borrow_mut().term(), Err(Fault { primary: Some(_), .. }))
    }

    /// Takes what the errors since the last call have said about the primary.
    pub fn take_primary_fault(&self) -> Option<PrimaryFault> {
        self.fault.take()
    }

    /// Marks the present writes and locks.
    pub fn savepoint(&self) -> Savepoint {
        let position = self.buffer.borrow_mut().advance();
        self.progress.borrow_mut().savepoints.push(position);
        Savepoint { position, locks: self.locks.borrow().transaction_count() }
    }

    /// Undoes the later writes, and releases the later locks and savepoints.
    pub fn rollback_to(&self, savepoint: Savepoint) {
        self.forget_savepoints(savepoint.position + 1);
        self.undo(savepoint.position);
        self.release_locks(savepoint.locks);
    }

    /// Forgets this savepoint and the later ones.
    pub fn release(&self, savepoint: Savepoint) {
        self.forget_savepoints(savepoint.position);
    }

    fn forget_savepoints(&self, from: u64) {
        let savepoints = &mut self.progress.borrow_mut().savepoints;
        savepoints.truncate(savepoints.partition_point(|&position| position < from));
    }

    /// Undoes the writes since a snapshot, but keeps the locks, so that the statement can run again.
    pub fn undo_statement(&self, snapshot: &Snapshot) -> Result<()> {
        if !self.progress.borrow().created.values().all(|new| new.can_undo(snapshot.position())) {
            return Err(not_serializable("concurrent update"));
        }
        self.undo(snapshot.position());
        Ok(())
    }

    fn undo(&self, position: u64) {
        self.buffer.borrow_mut().undo(position);
        let mut progress = self.progress.borrow_mut();
        progress.dropped.retain(|&(_, dropped_at)| dropped_at < position);
        progress.created.retain(|&id, new| {
            let is_kept = new.created_at < position;
            if let Some(primary) = self.primary.borrow().as_ref().filter(|_| !is_kept && new.has_marker) {
                primary.garbage.lock().push((id, 0));
            }
            is_kept
        });
        progress.bytes_after_fill = 0;
    }

    /// Ends the transaction without its writes.
    pub fn rollback(&self) {
        self.end();
        if self.is_writer.get()
            && let Some(primary) = self.database.active()
        {
            // After a failure the maps stay listed, and the end of a later transaction deletes them.
            _ = primary.collect(&mut **self.storage.borrow_mut());
        }
    }

    fn end(&self) {
        self.buffer.borrow_mut().take_all();
        self.undo(0);
        self.progress.take();
        self.release_locks(0);
        if !self.has_session_locks() {
            self.primary.take();
        }
    }

    /// Ties the transaction to the current primary.
    fn join(&self) -> Result<Arc<Primary>> {
        if !self.progress.borrow().has_joined {
            let current = self.access(|storage| self.database.primary(storage, &*self.waiter))?;
            if !self.has_session_locks() {
                self.primary.replace(Some(current));
            }
            self.progress.borrow_mut().has_joined = true;
        }
        let primary = self.primary.borrow().clone();
        primary.filter(|primary| !primary.has_ended()).ok_or_else(|| self.report(Fault::lost()))
    }

    /// Fails if the transaction or the session has locks of a term that is over.
    fn check_term(&self) -> Result<()> {
        let primary = self.primary.borrow();
        let Some(primary) = primary.as_ref() else { return Ok(()) };
        if self.access(|storage| storage.term())? != primary.term {
            primary.end();
        }
        if primary.has_ended() { Err(self.report(Fault::lost())) } else { Ok(()) }
    }

    /// A write that is not the transaction's commit. Whatever becomes of it, the transaction is not committed.
    fn write_early(&self, write: Write<'_>) -> Result<()> {
        let primary = self.join()?;
        self.access(|storage| match primary.write(storage, write) {
            Err(Fault { primary: Some(PrimaryFault::OutcomeUnknown), .. }) => Err(Fault::lost()),
            outcome => outcome.inspect(|()| self.is_writer.set(true)),
        })
    }

    fn access<T>(&self, run: impl FnOnce(&mut dyn Storage) -> std::result::Result<T, Fault>) -> Result<T> {
        let outcome = run(&mut **self.storage.borrow_mut());
        outcome.map_err(|fault| self.report(fault))
    }

    fn report(&self, fault: Fault) -> Error {
        let is_current = |term| self.storage.borrow_mut().term().is_ok_and(|current| current == term);
        match (fault.primary, &*self.primary.borrow()) {
            (None, _) => {}
            // An overloaded primary refuses a request, but still has the session's locks.
            (Some(PrimaryFault::NotPrimary), Some(primary)) if !primary.has_ended() && is_current(primary.term) => {}
            (Some(PrimaryFault::NotPrimary), Some(_)) => self.fault.set(Some(PrimaryFault::Lost)),
            (other, _) => self.fault.set(other),
        }
        fault.error
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        self.release_session_locks(|_| true);
        if std::thread::panicking() { self.end() } else { self.rollback() }
    }
}
