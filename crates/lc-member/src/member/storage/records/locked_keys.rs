//! The keys whose rows are incomplete, so that no command may read or write them yet.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::FixedState;
use hashbrown::{HashMap, HashSet};
use parking_lot::Mutex;

use crate::member::slices::key_set::{EntryKeys, KeySet, Keys};
use crate::unsynced::key_hash;

#[derive(Clone, Default)]
pub(crate) struct LockedKeys {
    /// The entries of the backlog are numbered in order. This is the last number.
    added: u64,
    /// How many of them are not applied.
    entries: usize,
    /// The last entry that changes each key, by the key's hash. In parts, because a hash table grows all at once.
    last_of_key: [HashMap<u64, u64, FixedState>; PARTS],
    /// The last entry that changes all keys.
    last_of_all: Option<u64>,
    /// The keys to which all clears of the backlog have been applied ahead of their turn.
    cleared: Arc<HashSet<Bytes, FixedState>>,
    cleared_bytes: usize,
    /// The hashes of the wanted keys that could not be cleared at once.
    clearing: Vec<u64>,
    /// The keys that commands have found locked by a clear alone. Readers of snapshots add to the same list.
    wanted: Arc<Mutex<Vec<Bytes>>>,
    /// The keys that the unfinished writes of several entries have changed, with the number of each write.
    unfinished: Vec<(u64, Arc<KeySet>)>,
}

/// The keys that an entry of the backlog has locked.
pub(crate) struct EntryLock {
    pub number: u64,
    hashes: Vec<u64>,
}

impl LockedKeys {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.entries == 0 && self.unfinished.is_empty()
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
            Keys::Databases(_) => self.entries > 0,
        }
    }

    /// Whether an entry of the backlog has an op on the key with this hash.
    fn is_named(&self, hash: u64) -> bool {
        self.last_of_key[hash as usize % PARTS].contains_key(&hash)
    }

    pub(crate) fn has_clear(&self) -> bool {
        self.last_of_all.is_some()
    }

    fn awaits_clear(&self, key: &[u8]) -> bool {
        self.has_clear() && !self.is_cleared(key)
    }

    /// Whether all clears of the backlog have been applied to a key ahead of their turn.
    pub(crate) fn is_cleared(&self, key: &[u8]) -> bool {
        self.cleared.contains(key)
    }

    /// Whether applying the backlog's clears to a key would unlock it.
    pub(crate) fn awaits_only_clear(&self, key: &[u8]) -> bool {
        self.awaits_clear(key) && !self.is_named(key_hash(key))
    }

    /// Takes a key that a command waits for.
    pub(crate) fn take_wanted(&self) -> Option<Bytes> {
        self.wanted.lock().pop()
    }

    /// Makes long writes wait for a key that cannot be cleared at once.
    pub(crate) fn key_not_cleared(&mut self, key: &[u8]) {
        if self.clearing.len() < WANTED_MAX && !self.clearing.contains(&key_hash(key)) {
            self.clearing.push(key_hash(key));
        }
    }

    /// Asks for such a key again, because one clear has deleted it.
    pub(crate) fn key_deleted(&mut self, key: &[u8]) {
        if self.clearing.extract_if(.., |hash| *hash == key_hash(key)).count() > 0 {
            self.wanted.lock().push(Bytes::copy_from_slice(key));
        }
    }

    /// Unlocks a key to which all clears have been applied.
    pub(crate) fn key_cleared(&mut self, key: &[u8]) {
        self.clearing.retain(|hash| *hash != key_hash(key));
        if self.cleared_bytes > CLEARED_BYTES_MAX {
            // These keys are cleared again when they are next used.
            (self.cleared, self.cleared_bytes) = Default::default();
        }
        self.cleared_bytes += key.len() + size_of::<Bytes>();
        Arc::make_mut(&mut self.cleared).insert(Bytes::copy_from_slice(key));
    }

    /// Whether a long write should not begin, because it would meet locked keys. It may begin during a clear, which
    /// unlocks the keys that it meets; but each one costs it an attempt, and so a snapshot.
    pub(crate) fn overlaps(&self, keys: &KeySet) -> bool {
        let awaits_clear = self.has_clear() && keys.hashes().len() > CLEARING_ATTEMPTS_MAX;
        let is_locked = |hash| self.is_named(hash) || self.has_clear() && self.clearing.contains(&hash);
        let is_in_backlog = || keys.whole_databases() != 0 || awaits_clear || keys.hashes().any(is_locked);
        self.entries > 0 && is_in_backlog() || self.unfinished.iter().any(|(_, set)| set.overlaps(keys))
    }

    /// The entries that a new one has to follow: the last one on each of its keys, and the last clear unless it
    /// overtakes that. `None`: all, because it has a clear itself.
    pub(crate) fn entries_before(&self, keys: &EntryKeys, overtakes_clears: bool) -> Option<BTreeSet<u64>> {
        let of_keys = keys.hashes.iter().filter_map(|hash| self.last_of_key[*hash as usize % PARTS].get(hash));
        keys.clears.is_empty().then(|| of_keys.copied().chain(self.last_of_all.filter(|_| !overtakes_clears)).collect())
    }

    /// Locks the keys of an entry that joins the backlog.
    pub(crate) fn entry_added(&mut self, EntryKeys { hashes, clears }: EntryKeys) -> EntryLock {
        (self.added, self.entries) = (self.added + 1, self.entries + 1);
        if !clears.is_empty() {
            (self.last_of_all, self.cleared, self.cleared_bytes) = (Some(self.added), Arc::default(), 0);
        }
        hashes.iter().for_each(|&hash| _ = self.last_of_key[hash as usize % PARTS].insert(hash, self.added));
        EntryLock { number: self.added, hashes }
    }

    /// Unlocks the keys of an entry, unless later entries change them. Those that it follows must be applied.
    pub(crate) fn entry_applied(&mut self, EntryLock { number, hashes }: EntryLock) {
        self.entries -= 1;
        if self.last_of_all == Some(number) {
            (self.last_of_all, self.cleared, self.cleared_bytes, self.clearing, self.wanted) = Default::default();
        }
        if self.entries == 0 {
            self.last_of_key = Default::default();
            return;
        }
        for hash in hashes {
            let part = &mut self.last_of_key[hash as usize % PARTS];
            if part.get(&hash) == Some(&number) {
                part.remove(&hash);
            }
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
const CLEARING_ATTEMPTS_MAX: usize = 8;
const CLEARED_BYTES_MAX: usize = 2 << 20;
/// At most 4 MiB. Further commands ask again when they are next woken.
const WANTED_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use lc_crdt::Op;

    use super::{Keys, LockedKeys};
    use crate::member::slices::key_set::EntryKeys;

    fn keys(numbers: impl IntoIterator<Item = usize>) -> EntryKeys {
        let delete = |number: usize| Op::Delete { key: number.to_string().into(), resets: Vec::new() };
        EntryKeys::of(&numbers.into_iter().map(delete).collect::<Vec<_>>())
    }

    #[test]
    fn a_key_stays_locked_until_its_last_entry_is_applied() {
        let mut locked = LockedKeys::default();
        let [many, one, other, _last] =
            [keys(1..=100), keys([2]), keys([0]), keys([2])].map(|keys| locked.entry_added(keys));
        let of = |locked: &LockedKeys| [b"0", b"1", b"2"].map(|key| locked.has_any(Keys::One(key)));
        assert_eq!(of(&locked), [true, true, true]);
        locked.entry_applied(other);
        assert_eq!(of(&locked), [false, true, true]);
        [many, one].into_iter().for_each(|lock| locked.entry_applied(lock));
        assert_eq!(of(&locked), [false, false, true]);
    }

    #[test]
    fn an_entry_follows_those_with_which_it_shares_a_key() {
        let mut locked = LockedKeys::default();
        let _locks = [keys(10..100_000), keys([1]), keys([2]), keys([2])].map(|keys| locked.entry_added(keys));
        let before = |keys| locked.entries_before(&keys, false).map(Vec::from_iter);
        assert_eq!(before(keys([0])), Some(vec![]));
        assert_eq!(before(keys([2, 10])), Some(vec![1, 4]));
        assert_eq!(before(keys((100_000..120_000).chain([1]))), Some(vec![2]));
        assert_eq!(before(EntryKeys::of(&[Op::Clear { resets: Vec::new() }])), None);
    }
}
