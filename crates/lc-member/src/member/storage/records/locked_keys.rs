//! The keys whose rows are incomplete, so that no command may read or write them yet.

use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use lc_crdt::Op;

use crate::member::slices::key_set::{KeySet, Keys};
use crate::unsynced::key_hash;

#[derive(Clone, Default)]
pub(crate) struct LockedKeys {
    /// The entries of the backlog are numbered in order. These are the last one that was added and the last one that
    /// was applied.
    added: u64,
    applied: u64,
    /// The last entry that changes each key, by the key's hash.
    last_of_key: HashMap<u64, u64, FixedState>,
    /// The last entry that changes all keys.
    last_of_all: u64,
    /// The keys that the unfinished writes of several entries have changed, with the number of each write.
    unfinished: Vec<(u64, Arc<KeySet>)>,
}

impl LockedKeys {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.added == self.applied && self.unfinished.is_empty()
    }

    pub(crate) fn has_any(&self, keys: Keys<'_>) -> bool {
        !self.is_empty() && (self.is_in_backlog(keys) || self.unfinished.iter().any(|(_, set)| set.has_any(keys)))
    }

    /// Whether an entry of the backlog may change any of these keys.
    pub(crate) fn is_in_backlog(&self, keys: Keys<'_>) -> bool {
        match keys {
            Keys::One(key) => self.has_hash(key_hash(key)),
            Keys::Databases(_) => self.added > self.applied,
        }
    }

    fn has_hash(&self, hash: u64) -> bool {
        self.last_of_all > self.applied || self.last_of_key.get(&hash).is_some_and(|last| *last > self.applied)
    }

    pub(crate) fn overlaps(&self, keys: &KeySet) -> bool {
        let is_in_backlog = || keys.whole_databases() != 0 || keys.hashes().any(|hash| self.has_hash(hash));
        self.added > self.applied && is_in_backlog() || self.unfinished.iter().any(|(_, set)| set.overlaps(keys))
    }

    /// Locks the keys of an entry that joins the backlog.
    pub(crate) fn entry_added(&mut self, ops: &[Op]) {
        self.added += 1;
        for keys in Keys::of_ops(ops) {
            match keys {
                Keys::One(key) => drop(self.last_of_key.insert(key_hash(key), self.added)),
                Keys::Databases(_) => self.last_of_all = self.added,
            }
        }
    }

    /// Unlocks the keys of the backlog's first entry, unless later entries change them.
    pub(crate) fn entry_applied(&mut self) {
        self.applied += 1;
        if self.applied == self.added {
            self.last_of_key = HashMap::default();
        }
    }

    /// Locks these keys until [`LockedKeys::write_ended`].
    pub(crate) fn part_added<'a>(&mut self, write: u64, keys: impl IntoIterator<Item = Keys<'a>>) {
        if !self.unfinished.iter().any(|(id, _)| *id == write) {
            self.unfinished.push((write, Arc::default()));
        }
        let Some((_, set)) = self.unfinished.iter_mut().find(|(id, _)| *id == write) else { return };
        let set = Arc::make_mut(set);
        keys.into_iter().for_each(|keys| _ = set.insert(keys));
    }

    pub(crate) fn write_ended(&mut self, write: u64) {
        self.unfinished.retain(|(id, _)| *id != write);
    }
}
