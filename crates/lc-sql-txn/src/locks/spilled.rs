//! The locks on rows that a large transaction keeps in files.
//!
//! Every request for a row looks there too. A spilled lock returns to the table when somebody has to wait for it, so
//! queues and the search for deadlocks need not know about files.

use std::collections::BTreeMap;

use lc_sql_types::Result;

use super::{Claim, LockName, LockTable, Owner, Requested};
use crate::spill::{Entry, Runs};
use crate::{LockMode, Spill, StorageId, Waiter};

/// A lock for which [`LockName::row`] has a result, with its number in its transaction.
pub(crate) type RowLock<'a> = (&'a LockName, LockMode, u64);

/// The spilled locks of one owner.
#[derive(Default)]
pub(super) struct Spilled {
    files: SpilledLocks,
    /// Those that are in the table too, with their numbers.
    restored: Vec<(LockName, LockMode, u64)>,
    /// The maps whose locks are not known since a failover, so that all their keys count as locked.
    whole_maps: Vec<StorageId>,
}

/// By map. An entry's position is the lock's number, and its value the mode.
#[derive(Clone, Default)]
pub(crate) struct SpilledLocks(BTreeMap<StorageId, Runs>);

impl SpilledLocks {
    pub fn add(&mut self, locks: &[RowLock<'_>], spill: &Spill, waiter: &dyn Waiter) -> Result<()> {
        let rows = locks.iter().filter_map(|&(name, mode, number)| Some((name.row()?, number, [mode as u8])));
        let mut rows = Vec::from_iter(rows);
        rows.sort_unstable();
        for of_map in rows.chunk_by(|one, next| one.0.0 == next.0.0) {
            let entries =
                of_map.iter().map(|((_, key), number, mode)| Entry { key, position: *number, value: Some(mode) });
            let runs = self.0.entry(of_map[0].0.0).or_default();
            runs.add(spill, of_map.len(), entries).and_then(|()| runs.compact(spill, waiter))?;
        }
        Ok(())
    }
}

impl Spilled {
    pub fn lock_all_keys(&mut self, storage: StorageId) {
        self.whole_maps.push(storage);
    }

    /// Visits the mode and the number of each lock with this name.
    fn find(&self, name: &LockName, mut visit: impl FnMut(LockMode, u64)) -> Result<()> {
        let Some((storage, key)) = name.row() else { return Ok(()) };
        if self.whole_maps.contains(&storage) {
            visit(LockMode::AccessExclusive, 0);
        }
        let Some(runs) = self.files.0.get(&storage) else { return Ok(()) };
        runs.find(key, u64::MAX, |Entry { position, value, .. }| {
            LockMode::ALL.into_iter().filter(|mode| value == Some(&[*mode as u8])).for_each(|it| visit(it, position));
            true
        })
    }
}

impl LockTable {
    /// The answer to a request, if spilled locks determine it.
    #[cold]
    pub(super) fn check_spilled(&self, name: &LockName, claim: Claim) -> Result<Option<Requested>> {
        let (mut is_held, mut has_conflict) = (false, false);
        for (&owner, spilled) in &self.spilled {
            spilled.find(name, |mode, _| {
                is_held |= owner == claim.owner && mode == claim.mode;
                has_conflict |= owner != claim.owner && mode.conflicts_with(claim.mode);
            })?;
        }
        is_held |= has_conflict && self.locks.get(name).is_some_and(|lock| lock.holders.contains(&claim));
        Ok(if is_held { Some(Requested::AlreadyHeld) } else { has_conflict.then_some(Requested::Refused) })
    }

    /// Puts the spilled holders of a lock into the table.
    pub(super) fn restore_holders(&mut self, name: &LockName) -> Result<()> {
        let mut found = Vec::new();
        for (&owner, spilled) in &self.spilled {
            spilled.find(name, |mode, number| found.push((owner, mode, number)))?;
        }
        for (owner, mode, number) in found {
            if self.add_holder(name, claim(owner, mode)) {
                self.spilled.entry(owner).or_default().restored.push((name.clone(), mode, number));
            }
        }
        Ok(())
    }

    /// A copy, to which the owner can add without the table.
    pub(crate) fn spilled_by(&self, owner: Owner) -> SpilledLocks {
        self.spilled.get(&owner).map(|spilled| spilled.files.clone()).unwrap_or_default()
    }

    /// Replaces an owner's files with ones that also have these locks, and returns the former.
    pub(crate) fn spill(&mut self, owner: Owner, files: SpilledLocks, locks: &[RowLock<'_>]) -> SpilledLocks {
        let spilled = self.spilled.entry(owner).or_default();
        for &(name, mode, number) in locks {
            let Some(lock) = self.locks.get_mut(name) else { continue };
            if !lock.queue.is_empty() {
                spilled.restored.push((name.clone(), mode, number));
                continue;
            }
            lock.holders.retain(|holder| *holder != claim(owner, mode));
            if lock.holders.is_empty() {
                self.locks.remove(name);
                self.memory_bytes -= name.memory_bytes();
            }
        }
        std::mem::replace(&mut spilled.files, files)
    }

    /// Releases an owner's spilled locks from a number on, and returns whether it has others.
    pub(crate) fn release_spilled(&mut self, owner: Owner, kept: u64) -> bool {
        let Some(mut spilled) = self.spilled.remove(&owner) else { return false };
        for (name, mode, _) in spilled.restored.extract_if(.., |(.., number)| *number >= kept) {
            self.release(&name, claim(owner, mode));
        }
        spilled.files.0.values_mut().for_each(|runs| runs.truncate(kept));
        spilled.files.0.retain(|_, runs| !runs.is_empty());
        let has_others = !spilled.files.0.is_empty();
        self.spilled.extend(has_others.then_some((owner, spilled)));
        has_others
    }

    /// Gives an owner's spilled locks to another one, and returns their maps.
    pub(crate) fn transfer_spilled(&mut self, from: Owner, to: Owner) -> Vec<StorageId> {
        let Some(spilled) = self.spilled.remove(&from) else { return Vec::new() };
        spilled.restored.iter().for_each(|(name, mode, _)| self.transfer(name, claim(from, *mode), to));
        self.spilled.entry(to).or_insert(spilled).files.0.keys().copied().collect()
    }
}

fn claim(owner: Owner, mode: LockMode) -> Claim {
    Claim { owner, mode, outlasts_transaction: false }
}
