//! Remembers which keys of a snapshot need no further comparison, in a fixed amount of memory.
//!
//! A node returns a key several times faster right after its write than later from its disk. So each key is compared
//! at once, and again only if the source has written it since, or the node has lost it.

use std::hash::{BuildHasher, RandomState};

use super::Key;

/// Keys share slots by their hashes. A slot is the sum of an even hash of each key that was equal, minus that of each
/// key that a later scan of the node has found. Its lowest bit says that one of its keys has changed.
pub(super) struct ReadBack {
    slots: Vec<u32>,
    hasher: RandomState,
}

impl ReadBack {
    pub(super) fn new() -> ReadBack {
        ReadBack { slots: vec![0; SLOTS], hasher: RandomState::new() }
    }

    fn place(&self, key: &Key) -> (usize, u32) {
        let hash = self.hasher.hash_one(key);
        (hash as usize % SLOTS, (hash >> 32) as u32 & !1)
    }

    pub(super) fn was_equal(&mut self, key: &Key) {
        let (slot, hash) = self.place(key);
        self.slots[slot] = self.slots[slot].wrapping_add(hash);
    }

    pub(super) fn still_exists(&mut self, key: &Key) {
        let (slot, hash) = self.place(key);
        self.slots[slot] = self.slots[slot].wrapping_sub(hash);
    }

    pub(super) fn may_differ(&mut self, key: &Key) {
        let (slot, _) = self.place(key);
        self.slots[slot] |= 1;
    }

    /// Valid after the scan of the node.
    pub(super) fn covers(&self, key: &Key) -> bool {
        self.slots[self.place(key).0] == 0
    }
}

/// 8 MiB. With 100,000 changed keys, 5 % of the others are compared again needlessly.
const SLOTS: usize = 1 << 21;

#[cfg(test)]
mod tests {
    use super::{Key, ReadBack};

    #[test]
    fn a_lost_or_changed_key_is_not_covered() {
        let (mut keys, key) = (ReadBack::new(), Key { database: 0, name: b"a".to_vec() });
        let covered = [ReadBack::was_equal, ReadBack::still_exists, ReadBack::may_differ].map(|step| {
            step(&mut keys, &key);
            keys.covers(&key)
        });
        assert_eq!(covered, [false, true, false]);
    }
}
