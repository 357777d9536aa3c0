//! What the sessions of one database share on one node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::deadlock::Wait;
use crate::history::History;
use crate::locks::{Claim, LockTable, Owner};
use crate::peers::{Encoding, Lock};
use crate::state::{self, StateKey};
use crate::transaction::{Counter, SchemaWriters};
use crate::{
    At, Direction, Fault, Freshness, KeyRange, LockInfo, LockMode, LockName, Page, Partition, Partitions, PrimaryFault,
    Storage, StorageId, Term, WaitInfo, Waiter, Wanted, Write,
};

/// The locks and counters of one database. A node has exactly one for each database that its sessions use.
#[derive(Default)]
pub struct Database {
    primaries: Mutex<BTreeMap<Partition, Arc<Primary>>>,
    /// Blocks of sequences from the main partition's primary, each with the record of the sequence's last move.
    pub(crate) borrowed: Mutex<BTreeMap<StorageId, (Counter, Option<Bytes>)>>,
    sessions: AtomicU64,
    /// For each session that holds locks for a transaction on another node, that transaction's session.
    pub(crate) coordinators: Mutex<BTreeMap<Owner, Owner>>,
    /// The number of transactions that have asked for a table without any readers.
    pub(crate) excluding_readers: AtomicUsize,
    /// The versions that open transactions have exported, by their ids.
    pub(crate) exported: Mutex<BTreeMap<String, std::sync::Weak<crate::Version>>>,
}

/// The memory of a partition's primary. It is replaced as a whole, which aborts its transactions, when the term changes
/// or the outcome of a write is unknown.
pub(crate) struct Primary {
    pub term: Term,
    has_ended: AtomicBool,
    running_writes: AtomicUsize,
    pub locks: Mutex<LockTable>,
    pub counters: Mutex<BTreeMap<StateKey, Counter>>,
    /// Only the main partition has any.
    pub garbage: Mutex<Vec<Garbage>>,
    /// By the id of their attempt.
    pub prepared: Mutex<BTreeMap<Bytes, Prepared>>,
    pub history: Mutex<History>,
    pub schema_writers: Mutex<SchemaWriters>,
}

/// A table or index to delete.
pub(crate) struct Garbage {
    pub id: StorageId,
    /// The first version that does not need it.
    pub unused_from: u64,
    pub cleared: Partitions,
}

/// Locks that stay until their transaction's outcome is final, whatever becomes of its session.
pub(crate) struct Prepared {
    pub owner: Owner,
    pub locks: Vec<Lock>,
    pub wall_ms: u64,
}

impl Database {
    /// It has no locks yet.
    pub fn new() -> Database {
        Database::default()
    }

    /// The locks that are held or awaited, by name.
    pub fn locks(&self) -> Vec<LockInfo> {
        let mut locks: Vec<_> = self.all_active().flat_map(|primary| primary.locks.lock().list()).collect();
        locks.sort_unstable();
        locks.dedup();
        locks
    }

    /// The sessions that wait on this node.
    pub fn waits(&self) -> Vec<WaitInfo> {
        let info = |wait: Wait| WaitInfo {
            session: wait.waiter.session,
            began_ms: wait.id.began_ms,
            blockers: wait.blockers().map(|blocker| blocker.session).collect(),
        };
        self.all_active().flat_map(|primary| primary.locks.lock().waits()).map(info).collect()
    }

    /// The waits in a partition, with each participant replaced by its coordinator.
    pub(crate) fn waits_in(&self, primary: &Primary) -> Vec<Wait> {
        let mut waits = primary.locks.lock().waits();
        let coordinators = self.coordinators.lock();
        for Wait { waiter, holders, ahead, .. } in &mut waits {
            for owner in holders.iter_mut().chain(ahead).chain([waiter]) {
                *owner = coordinators.get(owner).copied().unwrap_or(*owner);
            }
        }
        waits
    }

    pub(crate) fn all_active(&self) -> impl Iterator<Item = Arc<Primary>> + use<> {
        self.primaries.lock().clone().into_values().filter(|primary| !primary.has_ended())
    }

    pub(crate) fn new_owner(&self, session: u32) -> Owner {
        Owner { id: self.sessions.fetch_add(1, Ordering::Relaxed), session }
    }

    pub(crate) fn active(&self, partition: Partition) -> Option<Arc<Primary>> {
        self.primaries.lock().get(&partition).cloned().filter(|primary| !primary.has_ended())
    }

    /// The primary of the current term. A new one begins once all writes of earlier ones are committed or discarded,
    /// because it does not have the locks that protected them.
    pub(crate) fn primary(
        &self,
        partition: Partition,
        storage: &mut dyn Storage,
        waiter: &dyn Waiter,
    ) -> Result<Arc<Primary>, Fault> {
        loop {
            let previous = self.primaries.lock().get(&partition).cloned();
            let term = storage.term(partition)?;
            if let Some(previous) = &previous {
                if previous.term == term && !previous.has_ended() {
                    return Ok(previous.clone());
                }
                previous.end();
                if previous.running_writes.load(Ordering::SeqCst) > 0 {
                    waiter.check_interrupt()?;
                    waiter.park(Duration::from_millis(5));
                    continue;
                }
            }
            storage.settle(partition, None)?;
            let next = self.load_primary(term, storage)?;
            let mut primaries = self.primaries.lock();
            if primaries.get(&partition).map(Arc::as_ptr) == previous.as_ref().map(Arc::as_ptr) {
                primaries.insert(partition, Arc::new(next));
            }
        }
    }

    fn load_primary(&self, term: Term, storage: &mut dyn Storage) -> Result<Primary, Fault> {
        let primary = Primary {
            term,
            has_ended: AtomicBool::new(false),
            running_writes: AtomicUsize::new(0),
            locks: Mutex::default(),
            counters: Mutex::default(),
            garbage: Mutex::default(),
            prepared: Mutex::default(),
            history: Mutex::default(),
            schema_writers: Mutex::default(),
        };
        // A transaction with new maps is anchored in the main partition, and so does not outlive its primary.
        for (key, _) in records(storage, At::Committed, StorageId::STATE.in_partition(term.0), &[state::GARBAGE])? {
            let latest = storage.version(Wanted::new(Partitions::NONE, Freshness::Local))?;
            primary.add_garbage(StorageId(state::number_of(&key)?), latest.number(Partition::MAIN));
        }
        for (attempt, value) in records(storage, At::Committed, StorageId::PREPARED.in_partition(term.0), &[])? {
            let (owner, locks) = (self.new_owner(0), Vec::<Lock>::decode(value)?);
            for (name, mode) in &locks {
                primary.locks.lock().inherit(name, Claim { owner, mode: *mode, outlasts_transaction: false });
            }
            primary.prepared.lock().insert(attempt, Prepared { owner, locks, wall_ms: 0 });
        }
        Ok(primary)
    }
}

impl Primary {
    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::SeqCst)
    }

    pub(crate) fn end(&self) {
        self.has_ended.store(true, Ordering::SeqCst);
    }

    pub(crate) fn write(&self, storage: &mut dyn Storage, write: Write<'_>) -> Result<(), Fault> {
        // Counted first: either this write sees the end, or the next primary sees this write.
        self.running_writes.fetch_add(1, Ordering::SeqCst);
        let outcome = if self.has_ended() { Err(Fault::lost()) } else { storage.write(self.term, write) };
        if let Err(Fault { primary: Some(PrimaryFault::OutcomeUnknown | PrimaryFault::Lost), .. }) = outcome {
            self.end();
        }
        self.running_writes.fetch_sub(1, Ordering::SeqCst);
        outcome
    }

    pub(crate) fn add_garbage(&self, id: StorageId, unused_from: u64) {
        self.garbage.lock().push(Garbage { id, unused_from, cleared: Partitions::NONE });
    }

    pub(crate) fn release(&self, name: &LockName, claim: Claim) {
        // A serializable transaction of several partitions, or of another node, has taken a snapshot or has committed.
        if claim.mode == LockMode::Exclusive && *name == state::validation_lock(self.term.0) {
            self.history.lock().note_unknown_reader(claim.owner);
        }
        self.locks.lock().release(name, claim);
    }

    /// Releases an owner's spilled locks from a number on, and returns whether it has others.
    pub(crate) fn release_spilled(&self, owner: Owner, kept: u64) -> bool {
        // This copy closes the files without the table's mutex.
        let _files = self.locks.lock().spilled_by(owner);
        self.locks.lock().release_spilled(owner, kept)
    }

    pub(crate) fn release_prepared(&self, attempt: &[u8]) {
        let Some(Prepared { owner, locks, .. }) = self.prepared.lock().remove(attempt) else { return };
        self.release_spilled(owner, 0);
        for (name, mode) in locks {
            self.release(&name, Claim { owner, mode, outlasts_transaction: false });
        }
    }
}

pub(crate) fn records(
    storage: &mut dyn Storage,
    at: At,
    id: StorageId,
    prefix: &[u8],
) -> Result<Vec<(Bytes, Bytes)>, Fault> {
    let (mut range, mut page, mut records) = (KeyRange::prefix(prefix), Page::default(), Vec::new());
    while !range.is_empty() {
        page.reset(256);
        storage.scan(at, id, &range, Direction::Forward, &mut page)?;
        records.extend(page.rows().map(|(key, value)| (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value))));
        range.advance(page.edge.take(), Direction::Forward);
    }
    Ok(records)
}
