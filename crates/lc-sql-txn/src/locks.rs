//! Shared and exclusive locks with fair queues. A deadlock is found by the request that would complete it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use lc_sql_types::{Error, Result, SqlState};
use smallvec::SmallVec;

use crate::{Partition, StorageId};

/// How one session's thread waits.
pub trait Waiter: Send + Sync {
    /// The monotonic time.
    fn now(&self) -> Duration;

    /// Blocks the session until [`Waiter::unpark`] is called, or for `limit`. It may return early.
    fn park(&self, limit: Duration);

    /// Ends the session's current or next [`Waiter::park`]. Other threads call it, and it must not block.
    fn unpark(&self);

    /// Fails if the statement was cancelled or has timed out, or if its client is gone.
    fn check_interrupt(&self) -> Result<()>;
}

/// What is locked.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum LockName {
    /// A table or another object, by its oid.
    Object(u32),
    /// A key of a map, whether it exists or not.
    Key(StorageId, SmallVec<[u8; 24]>),
    /// A lock whose meaning the application defines.
    Advisory {
        /// One 64-bit number, or two of 32 bits.
        key: i64,
        /// Whether it was given as two numbers.
        is_pair: bool,
    },
}

impl LockName {
    /// The lock of a key.
    pub fn key(storage: StorageId, key: &[u8]) -> LockName {
        LockName::Key(storage, SmallVec::from_slice(key))
    }

    /// The partition in which it is locked, unless the request names one.
    pub(crate) fn partition(&self) -> Partition {
        if let LockName::Key(storage, _) = self { storage.partition() } else { Partition::MAIN }
    }

    /// The lock's entry in the table, and its name in its holder's list.
    pub(crate) fn memory_bytes(&self) -> usize {
        let spilled = if let LockName::Key(_, key) = self { key.len() } else { 0 };
        2 * (size_of::<LockName>() + spilled) + size_of::<Lock>()
    }
}

/// Whether other sessions can hold a lock at the same time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum LockMode {
    /// They can share it.
    Shared,
    /// They cannot.
    Exclusive,
}

/// What a request does if the lock is taken.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LockWait {
    /// It joins the queue.
    Wait,
    /// It gives up.
    NoWait,
}

/// A lock that is held or awaited.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct LockInfo {
    /// What is locked.
    pub name: LockName,
    /// How.
    pub mode: LockMode,
    /// By whom.
    pub session: u32,
    /// False while the session waits.
    pub is_granted: bool,
}

/// A session. Sessions of different nodes may have the same number, so `id` tells them apart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Owner {
    pub id: u64,
    pub session: u32,
}

/// One way in which a session holds a lock. It can have several at once.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Claim {
    pub owner: Owner,
    pub mode: LockMode,
    pub outlasts_transaction: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Requested {
    AlreadyHeld,
    Granted,
    Queued,
    Refused,
}

#[derive(Default)]
struct Lock {
    holders: SmallVec<[Claim; 1]>,
    queue: VecDeque<Claim>,
}

impl Lock {
    fn conflicts(&self, claim: Claim) -> impl Iterator<Item = &Claim> {
        let excludes = move |holder: &Claim| holder.mode == LockMode::Exclusive || claim.mode == LockMode::Exclusive;
        self.holders.iter().filter(move |holder| holder.owner != claim.owner && excludes(holder))
    }

    fn admits(&self, claim: Claim, applied: &BTreeSet<Owner>) -> bool {
        self.conflicts(claim).all(|holder| !holder.outlasts_transaction && applied.contains(&holder.owner))
    }

    fn grant_queued(&mut self, applied: &BTreeSet<Owner>, waiting: &mut BTreeMap<Owner, Waiting>) {
        while let Some(&next) = self.queue.front().filter(|&&next| self.admits(next, applied)) {
            self.queue.pop_front();
            self.holders.push(next);
            waiting.remove(&next.owner).inspect(|waiting| waiting.waiter.unpark());
        }
    }
}

struct Waiting {
    name: LockName,
    claim: Claim,
    waiter: Arc<dyn Waiter>,
}

#[derive(Default)]
pub(crate) struct LockTable {
    locks: HashMap<LockName, Lock, foldhash::fast::RandomState>,
    waiting: BTreeMap<Owner, Waiting>,
    /// The transactions whose entry is applied. They keep their locks until it is committed, but block nobody.
    applied: BTreeSet<Owner>,
    memory_bytes: usize,
}

impl LockTable {
    /// Without a waiter, the request is never queued.
    pub(crate) fn request(
        &mut self,
        name: &LockName,
        claim: Claim,
        waiter: Option<&Arc<dyn Waiter>>,
    ) -> Result<Requested> {
        let Some(lock) = self.locks.get_mut(name) else {
            self.memory_bytes += name.memory_bytes();
            self.locks.insert(name.clone(), Lock { holders: [claim].into(), queue: VecDeque::new() });
            return Ok(Requested::Granted);
        };
        if lock.holders.contains(&claim) {
            return Ok(Requested::AlreadyHeld);
        }
        // A holder goes first, because the queue waits for it anyway.
        let is_holder = lock.holders.iter().any(|holder| holder.owner == claim.owner);
        if lock.admits(claim, &self.applied) && (is_holder || lock.queue.is_empty()) {
            lock.holders.push(claim);
            return Ok(Requested::Granted);
        }
        let Some(waiter) = waiter else { return Ok(Requested::Refused) };
        lock.queue.insert(if is_holder { 0 } else { lock.queue.len() }, claim);
        self.waiting.insert(claim.owner, Waiting { name: name.clone(), claim, waiter: waiter.clone() });
        while let Some(cycle) = self.cycle_through(claim.owner) {
            if !cycle.into_iter().any(|owner| self.grant_out_of_turn(owner)) {
                self.release(name, claim);
                return Err(Error::new(SqlState::DEADLOCK_DETECTED, "deadlock detected"));
            }
        }
        Ok(Requested::Queued)
    }

    /// Passes a transaction's locks on, because its entry is applied.
    pub(crate) fn begin_commit_wait(&mut self, owner: Owner) {
        self.applied.insert(owner);
        let awaited: BTreeSet<LockName> = self.waiting.values().map(|waiting| waiting.name.clone()).collect();
        for name in awaited {
            self.locks.get_mut(&name).into_iter().for_each(|lock| lock.grant_queued(&self.applied, &mut self.waiting));
        }
    }

    /// Call this once that transaction has released its locks.
    pub(crate) fn end_commit_wait(&mut self, owner: Owner) {
        self.applied.remove(&owner);
    }

    /// Whether a granted claim has passed a holder that still waits for its commit.
    pub(crate) fn follows_uncommitted(&self, name: &LockName, claim: Claim) -> bool {
        !self.applied.is_empty() && self.locks.get(name).is_some_and(|lock| lock.conflicts(claim).next().is_some())
    }

    /// Gives a transaction's claims of a lock to another owner.
    pub(crate) fn transfer(&mut self, name: &LockName, from: Owner, to: Owner) {
        let holders = self.locks.get_mut(name).into_iter().flat_map(|lock| &mut lock.holders);
        holders
            .filter(|holder| holder.owner == from && !holder.outlasts_transaction)
            .for_each(|holder| holder.owner = to);
    }

    pub(crate) fn is_waiting(&self, owner: Owner) -> bool {
        self.waiting.contains_key(&owner)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// Gives up a claim that is granted or queued, and wakes the sessions that get the lock.
    pub(crate) fn release(&mut self, name: &LockName, claim: Claim) {
        let Some(lock) = self.locks.get_mut(name) else { return };
        lock.holders.retain(|holder| *holder != claim);
        if self.waiting.remove(&claim.owner).is_some() {
            lock.queue.retain(|queued| *queued != claim);
        }
        lock.grant_queued(&self.applied, &mut self.waiting);
        if lock.holders.is_empty() {
            self.locks.remove(name);
            self.memory_bytes -= name.memory_bytes();
            if self.locks.capacity() > CAPACITY_KEPT.max(self.locks.len() * 16) {
                self.locks.shrink_to(self.locks.len() * 2);
            }
        }
    }

    /// A waiter depends on all other holders of its lock: directly, or through the waiters ahead of it.
    fn cycle_through(&self, start: Owner) -> Option<Vec<Owner>> {
        let (mut reached_from, mut pending) = (BTreeMap::new(), vec![start]);
        while let Some(owner) = pending.pop() {
            let Some(waiting) = self.waiting.get(&owner) else { continue };
            for holder in self.locks[&waiting.name].holders.iter().filter(|holder| holder.owner != owner) {
                if holder.owner == start {
                    return Some(std::iter::successors(Some(owner), |at| reached_from.get(at).copied()).collect());
                }
                reached_from.entry(holder.owner).or_insert_with(|| {
                    pending.push(holder.owner);
                    owner
                });
            }
        }
        None
    }

    /// Grants a request that only the queue holds back. This breaks a cycle without aborting a transaction.
    fn grant_out_of_turn(&mut self, owner: Owner) -> bool {
        let Waiting { name, claim, waiter } = &self.waiting[&owner];
        let Some(lock) = self.locks.get_mut(name).filter(|lock| lock.admits(*claim, &self.applied)) else {
            return false;
        };
        lock.queue.retain(|queued| queued != claim);
        lock.holders.push(*claim);
        waiter.unpark();
        self.waiting.remove(&owner);
        true
    }

    /// In no particular order.
    pub(crate) fn list(&self) -> Vec<LockInfo> {
        let mut listed = Vec::new();
        for (name, lock) in &self.locks {
            let info = |claim: &Claim, is_granted| LockInfo {
                name: name.clone(),
                mode: claim.mode,
                session: claim.owner.session,
                is_granted,
            };
            listed.extend(lock.holders.iter().map(|claim| info(claim, true)));
            listed.extend(lock.queue.iter().map(|claim| info(claim, false)));
        }
        listed
    }
}

/// A larger table returns its memory when it becomes sparse.
const CAPACITY_KEPT: usize = 4096;
