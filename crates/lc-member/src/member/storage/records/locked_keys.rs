//! The keys whose rows are incomplete, so that no command may read or write them yet.

use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::FixedState;
use hashbrown::{HashMap, HashSet};
use parking_lot::Mutex;

use crate::member::slices::key_set::{KeySet, Keys};
use crate::unsynced::key_hash;

#[derive(Clone, Default)]
pub(crate) struct LockedKeys {
    /// The entries of the backlog are numbered in order. These are the last one that was added and the last one that
    /// was applied.
    added: u64,
    applied: u64,
    /// The last entry that changes each key, by the key's hash. In parts, because a hash table grows all at once.
    last_of_key: [HashMap<u64, u64, FixedState>; PARTS],
    /// The entries with too many keys for that map, each with its sorted hashes. Sorting is several times faster.
    large: Vec<(u64, Arc<Vec<u64>>)>,
    /// The last entry that changes all keys.
    last_of_all: u64,
    /// The keys to which all clears of the backlog have been applied ahead of their turn.
    cleared: Arc<HashSet<Bytes, FixedState>>,
    cleared_bytes: usize,
    /// The keys that commands have found locked by a clear alone. Readers of snapshots add to the same list.
    wanted: Arc<Mutex<Vec<Bytes>>>,
    /// The keys that the unfinished writes of several entries have changed, with the number of each write.
    unfinished: Vec<(u64, Arc<KeySet>)>,
}

impl LockedKeys {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.added == self.applied && self.unfinished.is_empty()
    }

    /// Whether any of these keys is locked. A key that only a clear locks is cleared next.
    pub(crate) fn has_any(&self, keys: Keys<'_>) -> bool {
        !self.is_empty() && self.is_locked(keys)
    }

    fn is_locked(&self, keys: Keys<'_>) -> bool {
        if let Keys::One(key) = keys
            && self.awaits_only_clear(key)
            && let mut wanted = self.wanted.lock()
            && wanted.len() < WANTED_MAX
        {
            wanted.push(Bytes::copy_from_slice(key));
        }
        self.is_in_backlog(keys) || self.unfinished.iter().any(|(_, set)| set.has_any(keys))
    }

    /// Whether an entry of the backlog may change any of these keys.
    pub(crate) fn is_in_backlog(&self, keys: Keys<'_>) -> bool {
        match keys {
            Keys::One(key) => self.is_named(key_hash(key)) || self.awaits_clear(key),
            Keys::Databases(_) => self.added > self.applied,
        }
    }

    /// Whether an entry of the backlog has an op on the key with this hash.
    fn is_named(&self, hash: u64) -> bool {
        self.last_of_key[hash as usize % PARTS].get(&hash).is_some_and(|last| *last > self.applied)
            || self.large.iter().any(|(_, hashes)| hashes.binary_search(&hash).is_ok())
    }

    pub(crate) fn has_clear(&self) -> bool {
        self.last_of_all > self.applied
    }

    fn awaits_clear(&self, key: &[u8]) -> bool {
        self.has_clear() && !self.cleared.contains(key)
    }

    /// Whether applying the backlog's clears to a key would unlock it.
    pub(crate) fn awaits_only_clear(&self, key: &[u8]) -> bool {
        self.awaits_clear(key) && !self.is_named(key_hash(key))
    }

    /// Takes a key that a command waits for.
    pub(crate) fn take_wanted(&self) -> Option<Bytes> {
        self.wanted.lock().pop()
    }

    /// Unlocks a key to which all clears have been applied.
    pub(crate) fn key_cleared(&mut self, key: &[u8]) {
        if self.cleared_bytes > CLEARED_BYTES_MAX {
            // These keys are cleared again when they are next used.
            (self.cleared, self.cleared_bytes) = Default::default();
        }
        self.cleared_bytes += key.len() + size_of::<Bytes>();
        Arc::make_mut(&mut self.cleared).insert(Bytes::copy_from_slice(key));
    }

    pub(crate) fn overlaps(&self, keys: &KeySet) -> bool {
        let is_in_backlog =
            || keys.whole_databases() != 0 || keys.hashes().any(|hash| self.has_clear() || self.is_named(hash));
        self.added > self.applied && is_in_backlog() || self.unfinished.iter().any(|(_, set)| set.overlaps(keys))
    }

    /// Locks the keys of an entry that joins the backlog. Their hashes must be sorted.
    pub(crate) fn entry_added(&mut self, hashes: Vec<u64>, has_clear: bool) {
        self.added += 1;
        if has_clear {
            (self.last_of_all, self.cleared, self.cleared_bytes) = (self.added, Arc::default(), 0);
        }
        if hashes.len() < LARGE_KEYS_MIN {
            hashes.into_iter().for_each(|hash| _ = self.last_of_key[hash as usize % PARTS].insert(hash, self.added));
        } else {
            self.large.push((self.added, Arc::new(hashes)));
        }
    }

    /// Unlocks the keys of the backlog's first entry, unless later entries change them.
    pub(crate) fn entry_applied(&mut self) {
        self.applied += 1;
        self.large.retain(|(entry, _)| *entry > self.applied);
        if self.applied == self.last_of_all {
            (self.cleared, self.cleared_bytes, self.wanted) = Default::default();
        }
        if self.applied == self.added {
            self.last_of_key = Default::default();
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

const PARTS: usize = 32;
const LARGE_KEYS_MIN: usize = 16_384;
const CLEARED_BYTES_MAX: usize = 2 << 20;
/// At most 4 MiB. Further commands ask again when they are next woken.
const WANTED_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use lc_crdt::Op;

    use super::{Keys, LARGE_KEYS_MIN, LockedKeys};
    use crate::member::slices::key_set::EntryKeys;

    #[test]
    fn a_key_stays_locked_until_its_last_entry_is_applied() {
        let delete = |n: usize| Op::Delete { key: n.to_string().into(), resets: Vec::new() };
        let mut locked = LockedKeys::default();
        locked.entry_added(EntryKeys::of(&(1..=LARGE_KEYS_MIN).map(delete).collect::<Vec<_>>()).hashes, false);
        locked.entry_added(EntryKeys::of(&[delete(2)]).hashes, false);
        let of = |locked: &LockedKeys| [b"0", b"1", b"2"].map(|key| locked.has_any(Keys::One(key)));
        assert_eq!(of(&locked), [false, true, true]);
        locked.entry_applied();
        assert_eq!(of(&locked), [false, false, true]);
    }
}
