//! What the sessions of one database share on one node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::locks::{LockTable, Owner};
use crate::read_set::Footprint;
use crate::state::{self, StateKey};
use crate::transaction::Counter;
use crate::{
    At, Direction, Fault, Freshness, KeyRange, LockInfo, Page, PrimaryFault, Storage, StorageId, Term, Waiter, Write,
};

/// The locks and counters of one database. A node has exactly one for each database that its sessions use.
#[derive(Default)]
pub struct Database {
    primary: Mutex<Option<Arc<Primary>>>,
    sessions: AtomicU64,
}

/// The memory of a primary. It is replaced as a whole, which aborts its transactions, when the term changes or the
/// outcome of a write is unknown.
pub(crate) struct Primary {
    pub term: Term,
    has_ended: AtomicBool,
    running_writes: AtomicUsize,
    pub locks: Mutex<LockTable>,
    pub counters: Mutex<BTreeMap<StateKey, Counter>>,
    /// Maps to delete, each with the first version that does not need it.
    pub garbage: Mutex<Vec<(StorageId, u64)>>,
    /// The serializable transactions between their validation and their commit.
    pub committing: Mutex<Vec<Arc<Footprint>>>,
}

impl Database {
    /// It has no locks yet.
    pub fn new() -> Database {
        Database::default()
    }

    /// The locks that are held or awaited, by name.
    pub fn locks(&self) -> Vec<LockInfo> {
        let mut locks = self.active().map(|primary| primary.locks.lock().list()).unwrap_or_default();
        locks.sort_unstable();
        locks.dedup();
        locks
    }

    pub(crate) fn new_owner(&self, session: u32) -> Owner {
        Owner { id: self.sessions.fetch_add(1, Ordering::Relaxed), session }
    }

    pub(crate) fn active(&self) -> Option<Arc<Primary>> {
        self.primary.lock().clone().filter(|primary| !primary.has_ended())
    }

    /// The primary of the current term. A new one begins once all writes of earlier ones are committed or discarded,
    /// because it does not have the locks that protected them.
    pub(crate) fn primary(&self, storage: &mut dyn Storage, waiter: &dyn Waiter) -> Result<Arc<Primary>, Fault> {
        loop {
            let previous = self.primary.lock().clone();
            let term = storage.term()?;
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
            storage.settle()?;
            let next = Primary::new(term, stored_garbage(storage)?);
            let mut current = self.primary.lock();
            if current.as_ref().map(Arc::as_ptr) == previous.as_ref().map(Arc::as_ptr) {
                *current = Some(Arc::new(next));
            }
        }
    }
}

impl Primary {
    fn new(term: Term, garbage: Vec<(StorageId, u64)>) -> Primary {
        Primary {
            term,
            has_ended: AtomicBool::new(false),
            running_writes: AtomicUsize::new(0),
            locks: Mutex::default(),
            counters: Mutex::default(),
            garbage: Mutex::new(garbage),
            committing: Mutex::default(),
        }
    }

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

    /// Deletes the maps that were dropped or abandoned, unless a snapshot may still read them.
    pub(crate) fn collect(&self, storage: &mut dyn Storage) -> Result<(), Fault> {
        if self.garbage.lock().is_empty() {
            return Ok(());
        }
        let oldest = storage.oldest_version()?;
        let mut due: Vec<_> = self.garbage.lock().extract_if(.., |(_, version)| *version <= oldest).collect();
        while let Some(&(id, _)) = due.last() {
            let keys = [state::GARBAGE, state::SEQUENCE].map(|tag| state::key(tag, id.0));
            let removals = [state::change(&keys[0], None), state::change(&keys[1], None)];
            self.write(storage, Write::Clear(id))
                .and_then(|()| self.write(storage, Write::Note(&removals)))
                .inspect_err(|_| self.garbage.lock().append(&mut due))?;
            self.counters.lock().remove(&keys[1]);
            due.pop();
        }
        Ok(())
    }
}

/// No transaction outlives its primary, so a new primary may delete every map that has a marker.
fn stored_garbage(storage: &mut dyn Storage) -> Result<Vec<(StorageId, u64)>, Fault> {
    let version = storage.version(Freshness::Local)?;
    let (mut range, mut page, mut garbage) = (KeyRange::prefix(&[state::GARBAGE]), Page::default(), Vec::new());
    while !range.is_empty() {
        page.reset(256);
        storage.scan(At::Version(version.number), StorageId::STATE, &range, Direction::Forward, &mut page)?;
        for (key, _) in page.rows() {
            garbage.push((StorageId(state::number_of(key)?), version.number));
        }
        range.advance(page.edge.take(), Direction::Forward);
    }
    Ok(garbage)
}
