//! Writes that are applied but not yet durable: their entries, and the keys that they changed.
//!
//! A reader that saw a value which a crash could still take away must not be answered before the value is durable.

use std::collections::VecDeque;

use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use lc_core::{Dot, VersionVector};
use lc_journal::Position;

use foldhash::fast::FixedState;

#[derive(Default)]
pub(crate) struct Unsynced {
    entries: VecDeque<(Position, Dot)>,
    keys: HashMap<u64, Position, FixedState>,
    /// The changes in `keys`, oldest first.
    changes: VecDeque<(Position, u64)>,
    /// The newest local entry that is not durable.
    newest: Option<Position>,
    /// The newest such entry that changed every key.
    everything: Option<Position>,
}

impl Unsynced {
    /// An entry was appended; it is durable once the journal is durable up to `end`.
    pub(crate) fn appended(&mut self, end: Position, dot: Dot) {
        self.entries.push_back((end, dot));
    }

    /// A local entry that ends at `end` changed these keys.
    pub(crate) fn changed(&mut self, end: Position, keys: &[Option<u64>]) {
        self.newest = Some(end);
        for key in keys {
            match key {
                Some(hash) => {
                    if self.keys.insert(*hash, end) != Some(end) {
                        self.changes.push_back((end, *hash));
                    }
                }
                None => self.everything = Some(end),
            }
        }
    }

    /// The position that must be durable before a reader of these keys is answered; no keys: a reader of everything.
    pub(crate) fn wait_for(&self, keys: &[&[u8]]) -> Option<Position> {
        if self.newest.is_none() || keys.is_empty() {
            return self.newest;
        }
        let of_keys = keys.iter().filter_map(|key| self.keys.get(&key_hash(key)).copied()).max();
        of_keys.max(self.everything)
    }

    /// The journal is durable up to `durable`; returns the vector of entries that became durable by that.
    pub(crate) fn synced(&mut self, durable: Position) -> VersionVector {
        let mut vector = VersionVector::new();
        while let Some(&(end, dot)) = self.entries.front() {
            if end > durable {
                break;
            }
            vector.raise(dot.replica, dot.seq);
            self.entries.pop_front();
        }
        let synced = self.changes.partition_point(|(end, _)| *end <= durable);
        for (end, hash) in self.changes.drain(..synced) {
            if let Entry::Occupied(last) = self.keys.entry(hash)
                && *last.get() == end
            {
                last.remove();
            }
        }
        // One large write must not keep its memory.
        self.keys.shrink_to(KEYS_KEPT.max(2 * self.keys.len()));
        self.changes.shrink_to(KEYS_KEPT.max(2 * self.changes.len()));
        self.newest = self.newest.filter(|end| *end > durable);
        self.everything = self.everything.filter(|end| *end > durable);
        vector
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }
}

/// More keys than usually wait for one sync.
const KEYS_KEPT: usize = 4096;

/// A key's hash. A collision only makes a reader wait for a write to another key. Lists of uncommitted writes are stored
/// and sent with these hashes, so the function must not change.
pub(crate) fn key_hash(key: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(key)
}
