//! One session's transactions: their state, savepoints, and their ties to primaries.

mod commit;
mod counters;
mod deadlocks;
mod held_locks;
mod large_commit;
mod locking;
mod notifications;
mod participant;
mod previous;
mod read_locks;
mod reads;
mod remote;
mod remote_locks;
mod scan;
mod schema_changes;
mod serializable;
mod session_locks;
mod snapshots;
mod two_phase;
mod upkeep;
mod writes;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_sql_types::{Error, Result, SqlState, error};

use crate::buffer::Buffer;
use crate::database::Primary;
use crate::fault::not_serializable;
use crate::locks::Owner;
use crate::read_set::ReadSet;
use crate::state::StateKey;
use crate::store::Store;
use crate::{
    Database, Fault, Format, Partition, Partitions, Place, PrimaryFault, Spill, Storage, StorageId, Version, Waiter,
    Write,
};
use held_locks::HeldLocks;
use read_locks::ReadLocks;
use remote::Links;
use remote_locks::Deferred;
use session_locks::SessionLocks;
use writes::NewStorage;

pub(crate) use counters::Counter;
pub use counters::Sequence;
pub use participant::Served;
pub use read_locks::ReadLock;
pub use scan::Scan;
pub use schema_changes::SchemaCommit;
pub(crate) use schema_changes::SchemaWriters;
pub use snapshots::{SchemaVersion, Snapshot};

/// What a transaction sees of concurrent ones.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Isolation {
    /// Each statement has a new snapshot.
    #[default]
    ReadCommitted,
    /// All statements have one snapshot, and locking a row that has changed since fails.
    RepeatableRead,
    /// In addition, a commit fails unless the serializable transactions have the outcome of some serial order.
    Serializable,
}

/// A point to which a transaction can return.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Savepoint {
    position: u64,
    locks: usize,
    read_locks: usize,
}

/// A session's current transaction. The next one begins when this one is committed or rolled back.
pub struct Transaction {
    database: Arc<Database>,
    storage: RefCell<Store>,
    spill: OnceCell<Spill>,
    /// The partitions in which the last commit has left an overlay.
    unfolded: Cell<Partitions>,
    waiter: Arc<dyn Waiter>,
    owner: Owner,
    lock_timeout: Cell<Option<Duration>>,
    /// The highest that the session has seen.
    known_format: Cell<Format>,
    fault: Cell<Option<PrimaryFault>>,
    /// Whether a write of this session has succeeded. Others may lack the right to delete garbage.
    is_writer: Cell<bool>,
    home: Cell<Partition>,
    /// See [`Transaction::allow_other_home`].
    has_other_home: Cell<bool>,
    missing: Cell<Partitions>,
    /// The partitions of the last transaction that failed because its snapshot lacked some of them.
    retry_partitions: Cell<Partitions>,
    /// Those on this node, from their first lock or write until the transaction has ended. The main one stays while the
    /// session has locks.
    primaries: RefCell<Vec<Arc<Primary>>>,
    links: RefCell<Links>,
    locks: RefCell<HeldLocks>,
    read_locks: RefCell<ReadLocks>,
    session_locks: RefCell<SessionLocks>,
    buffer: RefCell<Buffer>,
    progress: RefCell<Progress>,
}

/// The state that ends with each transaction.
#[derive(Default)]
struct Progress {
    isolation: Isolation,
    is_read_only: bool,
    /// Whether it was tied to a node that was not the primary of its home.
    is_at_replica: bool,
    is_deferrable: bool,
    /// The primaries whose history has this serializable transaction.
    histories: Vec<Arc<Primary>>,
    /// The format of its locks, from the first one on.
    lock_format: Option<Format>,
    /// The only version that is read above READ COMMITTED.
    version: Option<Version>,
    exported: Vec<Arc<Version>>,
    reads: ReadSet,
    /// The partitions whose term this transaction has checked.
    joined: Partitions,
    /// The partitions whose primary was found to be another node.
    remote: Partitions,
    /// The partitions that it may write to.
    writable: Partitions,
    deferred: Option<Deferred>,
    /// The number of an entry that reads include, although it may not be committed yet.
    uncommitted: Option<(Partition, u64)>,
    /// Set if it serves another node: the number of its locks before the current request.
    participant_locks: Option<usize>,
    is_committed: bool,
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
            storage: RefCell::new(Store::new(storage)),
            spill: OnceCell::new(),
            unfolded: Cell::default(),
            waiter,
            lock_timeout: Cell::new(None),
            known_format: Cell::new(Format::Level14),
            fault: Cell::new(None),
            is_writer: Cell::new(false),
            home: Cell::default(),
            has_other_home: Cell::default(),
            missing: Cell::default(),
            retry_partitions: Cell::default(),
            primaries: RefCell::default(),
            links: RefCell::default(),
            locks: RefCell::default(),
            read_locks: RefCell::default(),
            session_locks: RefCell::default(),
            buffer: RefCell::default(),
            progress: RefCell::default(),
        }
    }

    /// Lifts the limits on the size of the session's transactions, from format level 15 on.
    pub fn set_spill(&self, spill: Spill) {
        _ = self.spill.set(spill);
    }

    /// Whether the changes and locks that exceed the memory go to disk.
    pub fn can_spill(&self) -> Result<bool> {
        self.usable_spill().map(|spill| spill.is_some())
    }

    fn usable_spill(&self) -> Result<Option<&Spill>> {
        Ok(if self.spill.get().is_some() && self.has_all_lock_modes()? { self.spill.get() } else { None })
    }

    /// Call this before the transaction's first snapshot.
    pub fn set_isolation(&self, isolation: Isolation) {
        self.progress.borrow_mut().isolation = isolation;
    }

    /// The level of the current transaction.
    pub fn isolation(&self) -> Isolation {
        self.progress.borrow().isolation
    }

    /// Chooses the partition whose primary this node must be to write. It stores the records of the session's commits.
    pub fn set_home(&self, home: Partition) {
        self.home.set(home);
        self.has_other_home.set(false);
    }

    /// If the home is lossy at the commit, a retry would choose another one. The commit then fails with 40001.
    pub fn allow_other_home(&self) {
        self.has_other_home.set(true);
    }

    /// Ties a read-only transaction to this node, which need not be a primary. A retry would run here too.
    pub fn stay_here(&self) {
        let is_at_replica = !self.is_primary();
        self.progress.borrow_mut().is_at_replica = is_at_replica;
    }

    /// The main partition, until another one is chosen.
    pub fn home(&self) -> Partition {
        self.home.get()
    }

    /// Whether this node is the active primary of the home partition at this moment.
    pub fn is_primary(&self) -> bool {
        !matches!(self.storage.borrow_mut().term(self.home()), Err(Fault { primary: Some(_), .. }))
    }

    /// The partitions that exist.
    pub fn partitions(&self) -> Result<Partitions> {
        self.access(|storage| storage.partitions())
    }

    /// What may be stored, and sent to other nodes.
    pub fn format(&self) -> Result<Format> {
        if self.known_format.get() < Format::Level16 {
            self.known_format.set(self.access(|storage| storage.format())?);
        }
        Ok(self.known_format.get())
    }

    /// Refuses a feature whose encoding some node may not read yet.
    pub fn require_format(&self, format: Format, feature: &str) -> Result<()> {
        if self.format()? >= format {
            return Ok(());
        }
        let level = if format == Format::Level16 { 16 } else { 15 };
        Err(error!(FEATURE_NOT_SUPPORTED, "{feature} needs format level {level}")
            .with_hint("Complete the upgrade of all nodes; the level then rises by itself."))
    }

    fn has_localities(&self) -> bool {
        self.storage.borrow_mut().partitions().is_ok_and(|all| all.len() > 1)
    }

    /// Where a partition is.
    pub fn place(&self, partition: Partition) -> Result<Place> {
        self.access(|storage| storage.place(partition))
    }

    /// The partitions that reads have not found in their snapshots since the last call.
    pub fn take_missing(&self) -> Partitions {
        self.missing.take()
    }

    /// Whether a commit that has failed may still take effect.
    pub fn is_outcome_unknown(&self) -> bool {
        self.fault.get() == Some(PrimaryFault::OutcomeUnknown)
    }

    /// Whether an error has said something about the primary. The statement must then end with that error.
    pub fn has_primary_fault(&self) -> bool {
        self.fault.get().is_some()
    }

    /// Takes what the errors since the last call have said about the primary.
    pub fn take_primary_fault(&self) -> Option<PrimaryFault> {
        self.fault.take()
    }

    /// Marks the present writes and locks.
    pub fn savepoint(&self) -> Savepoint {
        let position = self.buffer.borrow_mut().advance();
        self.progress.borrow_mut().savepoints.push(position);
        Savepoint { position, locks: self.locks.borrow().next, read_locks: self.read_locks.borrow().len() }
    }

    /// Undoes the later writes, and releases the later locks and savepoints.
    pub fn rollback_to(&self, savepoint: Savepoint) {
        self.forget_savepoints(savepoint.position + 1);
        self.undo(savepoint.position);
        self.release_locks(savepoint.locks);
        self.release_read_locks(savepoint.read_locks);
    }

    /// Forgets this savepoint and the later ones.
    pub fn release(&self, savepoint: Savepoint) {
        self.forget_savepoints(savepoint.position);
    }

    fn forget_savepoints(&self, from: u64) {
        let savepoints = &mut self.progress.borrow_mut().savepoints;
        savepoints.truncate(savepoints.partition_point(|&position| position < from));
    }

    /// Undoes the writes since a snapshot, but keeps the transaction's locks, so that the statement can run again.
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
            if !is_kept && new.has_marker {
                self.joined(Partition::MAIN).inspect(|main| main.add_garbage(id, 0));
            }
            is_kept
        });
        (progress.bytes_after_fill, progress.deferred) = (0, None);
    }

    /// Ends the transaction without its writes.
    pub fn rollback(&self) {
        let uncommitted = self.progress.borrow().uncommitted;
        self.end();
        if let Some((partition, number)) = uncommitted {
            // The client has seen row counts that depend on these entries, and its next transaction must not precede them.
            _ = self.storage.borrow_mut().settle(partition, Some(number));
        }
        if self.is_writer.get() {
            self.collect(false);
        }
    }

    fn end(&self) {
        self.buffer.borrow_mut().take_all();
        self.undo(0);
        self.release_locks(0);
        self.end_read_locks();
        self.progress.take().histories.iter().for_each(|primary| primary.history.lock().end(self.owner));
        self.primaries.borrow_mut().retain(|primary| primary.term.0 == Partition::MAIN && self.has_session_locks());
    }

    fn joined(&self, partition: Partition) -> Option<Arc<Primary>> {
        self.primaries.borrow().iter().find(|primary| primary.term.0 == partition).cloned()
    }

    /// A partition's primary, if it is this node and ready. The transaction does not depend on it.
    fn primary_here(&self, partition: Partition) -> Option<Arc<Primary>> {
        self.database.primary(partition, &mut **self.storage.borrow_mut(), &*self.waiter).ok()
    }

    /// Ties the transaction to the current primary of a partition, which must be this node.
    fn join(&self, partition: Partition) -> Result<Arc<Primary>> {
        if !self.progress.borrow().joined.contains(partition) {
            let current = self.access(|storage| self.database.primary(partition, &mut **storage, &*self.waiter))?;
            if partition != Partition::MAIN || !self.has_session_locks() {
                self.primaries.borrow_mut().retain(|primary| primary.term.0 != partition);
                self.primaries.borrow_mut().push(current);
            }
            self.progress.borrow_mut().joined |= partition;
        }
        self.joined(partition).filter(|primary| !primary.has_ended()).ok_or_else(|| self.report(Fault::lost()))
    }

    /// Joins a partition's primary; `None` if requests for it go to another node.
    fn local(&self, partition: Partition) -> Result<Option<Arc<Primary>>> {
        if self.progress.borrow().remote.contains(partition) {
            return Ok(None);
        }
        let (fault, was_joined) = (self.fault.get(), self.joined(partition).is_some());
        match self.join(partition) {
            Err(_) if !was_joined && self.has_localities() && !self.place(partition)?.is_primary => {
                self.fault.set(fault);
                self.progress.borrow_mut().remote |= partition;
                Ok(None)
            }
            // A new primary is not ready at once. Without a fault, nothing would repeat the statement.
            Err(error)
                if !was_joined && self.fault.get().is_none() && error.state == SqlState::SERIALIZATION_FAILURE =>
            {
                self.through_failover(|| self.storage.borrow_mut().term(partition))?;
                self.join(partition).map(Some)
            }
            outcome => outcome.map(Some),
        }
    }

    /// Joins the main partition's primary, for what cannot be requested from another node.
    fn join_main(&self) -> Result<Arc<Primary>> {
        if self.home() == Partition::MAIN && !self.progress.borrow().is_at_replica {
            // With such locks, the primary has left this node since the transaction was sent here. A retry follows it.
            let has_left = self.has_remote_locks(Partition::MAIN);
            return if has_left { Err(self.report(Fault::lost())) } else { self.join(Partition::MAIN) };
        }
        self.local(Partition::MAIN)?.ok_or_else(|| {
            error!(
                FEATURE_NOT_SUPPORTED,
                "this statement needs the primary region, but its transaction runs in another"
            )
            .with_hint("Close any WITH HOLD cursors, and begin a transaction with this statement. Or connect to the primary region.")
        })
    }

    /// Fails if the transaction or the session has locks of a term on this node that is over.
    fn check_term(&self) -> Result<()> {
        for primary in self.primaries.borrow().iter() {
            if self.access(|storage| storage.term(primary.term.0))? != primary.term {
                primary.end();
            }
            if primary.has_ended() {
                return Err(self.report(Fault::lost()));
            }
        }
        Ok(())
    }

    /// Waits for the commit of a joined partition's entries. None is discarded while the term lasts.
    fn await_commits(&self, partition: Partition, number: Option<u64>) -> Result<()> {
        self.access(|storage| storage.settle(partition, number)).and_then(|()| self.check_term())
    }

    /// A write that is not the transaction's commit. Whatever becomes of it, the transaction is not committed.
    fn write_early(&self, partition: Partition, write: Write<'_>) -> Result<()> {
        let primary = self.join(partition)?;
        self.access(|storage| match primary.write(&mut **storage, write) {
            Err(Fault { primary: Some(PrimaryFault::OutcomeUnknown), .. }) => Err(Fault::lost()),
            outcome => outcome.inspect(|()| self.is_writer.set(true)),
        })
    }

    fn access<T>(&self, run: impl FnOnce(&mut Store) -> std::result::Result<T, Fault>) -> Result<T> {
        let outcome = run(&mut self.storage.borrow_mut());
        outcome.map_err(|fault| self.report(fault))
    }

    fn report(&self, fault: Fault) -> Error {
        let primaries = self.primaries.borrow();
        let is_current = |primary: &Arc<Primary>| {
            !primary.has_ended()
                && self.storage.borrow_mut().term(primary.term.0).is_ok_and(|term| term == primary.term)
        };
        match fault.primary {
            None => {}
            Some(PrimaryFault::NotPrimary) if primaries.is_empty() => self.fault.set(fault.primary),
            // An overloaded primary refuses a request, but still has the session's locks.
            Some(PrimaryFault::NotPrimary) if primaries.iter().all(is_current) => {}
            Some(PrimaryFault::NotPrimary) => self.fault.set(Some(PrimaryFault::Lost)),
            other => self.fault.set(other),
        }
        fault.error
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        self.end_all_attempts();
        self.release_session_locks(|_| true);
        if std::thread::panicking() {
            self.end()
        } else {
            self.rollback()
        }
        self.database.coordinators.lock().remove(&self.owner);
    }
}
