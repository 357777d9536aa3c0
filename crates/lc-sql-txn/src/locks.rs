//! The locks of one partition, with fair queues. A deadlock within it is found by the request that would complete it.

mod spilled;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use lc_sql_types::{Error, Result, SqlState};
use smallvec::SmallVec;

use crate::deadlock::{Wait, WaitGraph, WaitId};
use crate::{LockMode, Partition, StorageId};
pub(crate) use spilled::RowLock;
use spilled::Spilled;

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
    Key(StorageId, SmallVec<u8, 24>),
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
        LockName::Key(storage, SmallVec::from(key))
    }

    /// A lock that the transactions hold which have an object locked at the time of its request, except to read it.
    pub(crate) fn holders_of(partition: Partition, oid: u32) -> LockName {
        LockName::key(StorageId::STATE.in_partition(partition), &[&[HOLDERS][..], &oid.to_be_bytes()].concat())
    }

    /// The reverse of `LockName::holders_of`.
    pub fn awaited_object(&self) -> Option<u32> {
        let LockName::Key(id, key) = self else { return None };
        let oid = key.strip_prefix(&[HOLDERS]).filter(|_| id.base() == StorageId::STATE)?;
        oid.try_into().ok().map(u32::from_be_bytes)
    }

    /// In a prepared record, it stands for the locks on all keys of a map.
    pub(crate) fn all_keys_of(storage: StorageId) -> LockName {
        let state = StorageId::STATE.in_partition(storage.partition());
        LockName::key(state, &[&[ALL_KEYS][..], &storage.0.to_be_bytes()].concat())
    }

    /// The reverse of [`LockName::all_keys_of`].
    pub(crate) fn locked_map(&self) -> Option<StorageId> {
        let LockName::Key(id, key) = self else { return None };
        let map = key.strip_prefix(&[ALL_KEYS]).filter(|_| id.base() == StorageId::STATE)?;
        map.try_into().ok().map(|map| StorageId(u64::from_be_bytes(map)))
    }

    /// The map and the key, if it locks a row or an index entry.
    pub(crate) fn row(&self) -> Option<(StorageId, &[u8])> {
        if let LockName::Key(id, key) = self { id.is_of_rows().then_some((*id, key)) } else { None }
    }

    /// The partition in which it is locked, unless the request names one.
    pub(crate) fn partition(&self) -> Partition {
        if let LockName::Key(storage, _) = self { storage.partition() } else { Partition::MAIN }
    }

    /// As in PostgreSQL, a request for a row is granted at once unless a holder conflicts with it.
    fn skips_queue(&self) -> bool {
        matches!(self, LockName::Key(id, _) if id.base() != StorageId::STATE)
    }

    /// The lock's entry in the table, and its name in its holder's list.
    pub(crate) fn memory_bytes(&self) -> usize {
        let spilled = if let LockName::Key(_, key) = self { key.len() } else { 0 };
        2 * (size_of::<LockName>() + spilled) + size_of::<Lock>()
    }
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

/// A session's wait for a lock.
#[derive(Clone, Debug)]
pub struct WaitInfo {
    /// The waiting session.
    pub session: u32,
    /// Unix ms.
    pub began_ms: u64,
    /// The holders and the earlier requests that keep it waiting.
    pub blockers: BTreeSet<u32>,
}

/// A session. Sessions of different nodes may have the same number, so `id` tells them apart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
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
    Refused,
}

/// What has become of a queued request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WaitState {
    Waiting,
    Granted,
    /// It is the victim of a deadlock over several partitions, and must be released.
    Deadlocked,
}

#[derive(Default)]
struct Lock {
    holders: SmallVec<Claim, 1>,
    queue: VecDeque<Queued>,
}

#[derive(Clone, Copy)]
struct Queued {
    claim: Claim,
    /// It waits only for the holders, because its place in the queue has closed a cycle.
    is_out_of_turn: bool,
}

impl Lock {
    fn conflicts(&self, claim: Claim) -> impl Iterator<Item = &Claim> {
        self.holders.iter().filter(move |holder| holder.owner != claim.owner && holder.mode.conflicts_with(claim.mode))
    }

    fn admits(&self, claim: Claim, applied: &BTreeSet<Owner>) -> bool {
        self.conflicts(claim).all(|holder| !holder.outlasts_transaction && applied.contains(&holder.owner))
    }

    /// A holder goes before the requests that wait for it anyway.
    fn place_in_queue(&self, owner: Owner) -> usize {
        let own = self.holders.iter().filter(|holder| holder.owner == owner);
        let excluded = own.fold(0, |modes, holder| modes | holder.mode.conflicts());
        self.queue.iter().position(|queued| queued.claim.mode.bit() & excluded != 0).unwrap_or(self.queue.len())
    }

    fn grant_queued(&mut self, applied: &BTreeSet<Owner>, waiting: &mut BTreeMap<Owner, Waiting>) {
        let (mut at, mut excluded) = (0, 0);
        while let Some(&Queued { claim, is_out_of_turn }) = self.queue.get(at) {
            if (is_out_of_turn || claim.mode.bit() & excluded == 0) && self.admits(claim, applied) {
                self.queue.remove(at);
                self.holders.push(claim);
                waiting.remove(&claim.owner).inspect(|waiting| waiting.waiter.unpark());
            } else {
                (at, excluded) = (at + 1, excluded | claim.mode.conflicts());
            }
        }
    }

    /// The earlier requests that hold one back. The list ends with one that waits for all the remaining ones too.
    fn ahead_of(&self, at: usize) -> Vec<Owner> {
        let (Queued { claim, is_out_of_turn }, mut ahead) = (self.queue[at], Vec::new());
        for earlier in
            self.queue.range(..at).rev().filter(|it| !is_out_of_turn && it.claim.mode.conflicts_with(claim.mode))
        {
            ahead.push(earlier.claim.owner);
            if !earlier.is_out_of_turn && claim.mode.conflicts() & !earlier.claim.mode.conflicts() == 0 {
                break;
            }
        }
        ahead
    }
}

struct Waiting {
    name: LockName,
    id: WaitId,
    is_victim: bool,
    waiter: Arc<dyn Waiter>,
}

#[derive(Default)]
pub(crate) struct LockTable {
    locks: HashMap<LockName, Lock, foldhash::fast::RandomState>,
    waiting: BTreeMap<Owner, Waiting>,
    wait_count: u64,
    /// The transactions whose entry is applied. They keep their locks until it is committed, but block nobody.
    applied: BTreeSet<Owner>,
    /// The names from `LockName::holders_of` that exist.
    awaited_objects: Vec<LockName>,
    /// The locks on rows that large transactions keep in files.
    spilled: BTreeMap<Owner, Spilled>,
    memory_bytes: usize,
}

impl LockTable {
    /// Grants a lock if it is free.
    #[inline]
    pub(crate) fn request(&mut self, name: &LockName, claim: Claim) -> Result<Requested> {
        let answer = if self.spilled.is_empty() { None } else { self.check_spilled(name, claim)? };
        Ok(answer.unwrap_or_else(|| self.request_in_memory(name, claim)))
    }

    /// Takes a lock of a prepared record.
    pub(crate) fn inherit(&mut self, name: &LockName, claim: Claim) {
        match name.locked_map() {
            Some(storage) => self.spilled.entry(claim.owner).or_default().lock_all_keys(storage),
            None => _ = self.request_in_memory(name, claim),
        }
    }

    fn request_in_memory(&mut self, name: &LockName, claim: Claim) -> Requested {
        if let Some(oid) = name.awaited_object() {
            self.copy_holders(oid, name);
        }
        let Some(lock) = self.locks.get_mut(name) else {
            self.memory_bytes += name.memory_bytes();
            self.locks.insert(name.clone(), Lock { holders: [claim].into(), queue: VecDeque::new() });
            return Requested::Granted;
        };
        if lock.holders.contains(&claim) {
            return Requested::AlreadyHeld;
        }
        let mut ahead = lock.queue.range(..lock.place_in_queue(claim.owner));
        let is_behind = !name.skips_queue() && ahead.any(|it| it.claim.mode.conflicts_with(claim.mode));
        if is_behind || !lock.admits(claim, &self.applied) {
            return Requested::Refused;
        }
        lock.holders.push(claim);
        Requested::Granted
    }

    /// The copies end with their originals.
    #[cold]
    fn copy_holders(&mut self, oid: u32, name: &LockName) {
        let holders = self.locks.get(&LockName::Object(oid)).into_iter().flat_map(|lock| &lock.holders);
        let claims = Vec::from_iter(holders.filter(|it| it.mode.conflicts_with(LockMode::Exclusive)).copied());
        claims.into_iter().for_each(|claim| _ = self.add_holder(name, claim));
        if self.locks.contains_key(name) && !self.awaited_objects.contains(name) {
            self.awaited_objects.push(name.clone());
        }
    }

    /// Records a claim that is valid already. False if the table has it.
    fn add_holder(&mut self, name: &LockName, claim: Claim) -> bool {
        if !self.locks.contains_key(name) {
            self.memory_bytes += name.memory_bytes();
        }
        let holders = &mut self.locks.entry(name.clone()).or_default().holders;
        let is_new = !holders.contains(&claim);
        holders.extend(is_new.then_some(claim));
        is_new
    }

    fn copy_of(&self, name: &LockName) -> Option<LockName> {
        self.awaited_objects
            .iter()
            .find(|it| it.awaited_object().is_some_and(|oid| *name == LockName::Object(oid)))
            .cloned()
    }

    /// Queues a request that has just been refused, unless it completes a deadlock.
    pub(crate) fn enqueue(
        &mut self,
        name: &LockName,
        claim: Claim,
        waiter: Arc<dyn Waiter>,
        now_ms: u64,
    ) -> Result<()> {
        self.restore_holders(name)?;
        let lock = self.locks.get_mut(name).ok_or_else(|| Error::internal("a refused lock has no holder"))?;
        lock.queue.insert(lock.place_in_queue(claim.owner), Queued { claim, is_out_of_turn: false });
        self.wait_count += 1;
        let id = WaitId { began_ms: now_ms, number: self.wait_count };
        self.waiting.insert(claim.owner, Waiting { name: name.clone(), id, is_victim: false, waiter });
        while self.may_be_in_cycle(claim.owner) {
            let graph = WaitGraph::new(self.waits());
            if graph.is_deadlocked(claim.owner) {
                self.release(name, claim);
                return Err(deadlock());
            }
            let Some(stuck) = graph.stuck_in_queue().next() else { break };
            self.pass_queue(stuck.id);
        }
        Ok(())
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

    /// Gives a claim to another owner.
    pub(crate) fn transfer(&mut self, name: &LockName, claim: Claim, to: Owner) {
        self.copy_of(name).inspect(|copy| self.transfer(copy, claim, to));
        let holders = self.locks.get_mut(name).into_iter().flat_map(|lock| &mut lock.holders);
        holders.filter(|holder| **holder == claim).for_each(|holder| holder.owner = to);
    }

    pub(crate) fn wait_state(&self, owner: Owner) -> WaitState {
        match self.waiting.get(&owner) {
            None => WaitState::Granted,
            Some(waiting) if waiting.is_victim => WaitState::Deadlocked,
            Some(_) => WaitState::Waiting,
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// Gives up a claim that is granted or queued, and wakes the sessions that get the lock.
    pub(crate) fn release(&mut self, name: &LockName, claim: Claim) {
        let Some(lock) = self.locks.get_mut(name) else { return };
        lock.holders.retain(|holder| *holder != claim);
        if self.waiting.remove(&claim.owner).is_some() {
            lock.queue.retain(|queued| queued.claim != claim);
        }
        lock.grant_queued(&self.applied, &mut self.waiting);
        if lock.holders.is_empty() {
            self.locks.remove(name);
            self.awaited_objects.retain(|it| it != name);
            self.memory_bytes -= name.memory_bytes();
            if self.locks.capacity() > CAPACITY_KEPT.max(self.locks.len() * 16) {
                self.locks.shrink_to(self.locks.len() * 2);
            }
        }
        self.copy_of(name).inspect(|copy| self.release(copy, claim));
    }

    /// A quick test, as if each waiter depended on all other holders of its lock. A long queue adds nothing to its cost.
    fn may_be_in_cycle(&self, start: Owner) -> bool {
        let (mut reached, mut pending) = (BTreeSet::new(), vec![start]);
        while let Some(owner) = pending.pop() {
            let Some(waiting) = self.waiting.get(&owner) else { continue };
            for holder in self.locks[&waiting.name].holders.iter().filter(|holder| holder.owner != owner) {
                if holder.owner == start {
                    return true;
                }
                pending.extend(reached.insert(holder.owner).then_some(holder.owner));
            }
        }
        false
    }

    /// Who waits for whom, apart from victims that are about to leave.
    pub(crate) fn waits(&self) -> Vec<Wait> {
        let awaited: BTreeSet<&LockName> = self.waiting.values().map(|waiting| &waiting.name).collect();
        let mut waits = Vec::new();
        for lock in awaited.into_iter().map(|name| &self.locks[name]) {
            for (at, &Queued { claim, .. }) in lock.queue.iter().enumerate() {
                let Some(waiting) = self.waiting.get(&claim.owner).filter(|it| !it.is_victim) else { continue };
                let holders = lock.conflicts(claim).map(|holder| holder.owner).collect();
                waits.push(Wait { id: waiting.id, waiter: claim.owner, holders, ahead: lock.ahead_of(at) });
            }
        }
        waits
    }

    /// Lets a request ignore the earlier ones in its queue, if it still waits.
    pub(crate) fn pass_queue(&mut self, id: WaitId) {
        let Some((&owner, waiting)) = self.waiting.iter().find(|(_, waiting)| waiting.id == id) else { return };
        let Some(lock) = self.locks.get_mut(&waiting.name) else { return };
        lock.queue.iter_mut().filter(|queued| queued.claim.owner == owner).for_each(|it| it.is_out_of_turn = true);
        lock.grant_queued(&self.applied, &mut self.waiting);
    }

    /// Makes a request fail as the victim of a deadlock, if it still waits.
    pub(crate) fn abort_wait(&mut self, id: WaitId) {
        if let Some(waiting) = self.waiting.values_mut().find(|waiting| waiting.id == id) {
            waiting.is_victim = true;
            waiting.waiter.unpark();
        }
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
            listed.extend(lock.queue.iter().map(|queued| info(&queued.claim, false)));
        }
        listed
    }
}

pub(crate) fn deadlock() -> Error {
    Error::new(SqlState::DEADLOCK_DETECTED, "deadlock detected")
}

/// The first byte of the names from `LockName::holders_of`.
const HOLDERS: u8 = b'h';
/// The same for [`LockName::all_keys_of`].
const ALL_KEYS: u8 = b'k';
/// A larger table returns its memory when it becomes sparse.
const CAPACITY_KEPT: usize = 4096;
