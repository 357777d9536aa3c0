//! Sets of keys that can include whole databases.

use foldhash::fast::FixedState;
use hashbrown::HashSet;
use lc_crdt::{Op, RowKind, key_of_row, key_runs};

use crate::unsynced::key_hash;

/// A key, or all keys of some databases.
#[derive(Clone, Copy)]
pub(crate) enum Keys<'a> {
    One(&'a [u8]),
    /// One bit for each database.
    Databases(u16),
}

impl<'a> Keys<'a> {
    pub(crate) const ALL: Keys<'static> = Keys::Databases(u16::MAX);

    /// The keys that a scan from this row may visit. Commands read a key's head before its index rows, so these do not
    /// count.
    pub(crate) fn of_scan(from: &'a [u8]) -> Option<Keys<'a>> {
        match RowKind::of(from) {
            RowKind::Head => Some(Keys::ALL),
            RowKind::Element => Some(key_of_row(from).map_or(Keys::ALL, Keys::One)),
            RowKind::Index | RowKind::Other => None,
        }
    }

    /// The keys that ops change. A key appears once for each run of ops on it.
    pub(crate) fn of_ops(ops: &'a [Op]) -> impl Iterator<Item = Keys<'a>> {
        first_of_each_key(ops).filter_map(|op| match op {
            Op::Clear { .. } => Some(Keys::ALL),
            op => op.key().map(|key| Keys::One(key)),
        })
    }
}

/// The ops without those that have the same key as the op before.
pub(crate) fn first_of_each_key(ops: &[Op]) -> impl Iterator<Item = &Op> {
    key_runs(ops).map(|run| &run[0])
}

/// The first op on each key, and the ops without a key. Checks that depend only on keys need no others.
pub(crate) fn sample_ops(ops: &[Op]) -> Vec<Op> {
    let mut seen = HashSet::with_hasher(FixedState::default());
    first_of_each_key(ops).filter(|op| op.key().is_none_or(|key| seen.insert(key))).cloned().collect()
}

/// The keys that an entry changes.
pub(crate) struct EntryKeys {
    /// Sorted.
    pub hashes: Vec<u64>,
    /// The indexes of the ops that change all keys.
    pub clears: Vec<usize>,
}

impl EntryKeys {
    pub(crate) fn of(ops: &[Op]) -> EntryKeys {
        let mut hashes: Vec<u64> = first_of_each_key(ops).filter_map(|op| Some(key_hash(op.key()?))).collect();
        hashes.sort_unstable();
        hashes.dedup();
        let clears = (0..ops.len()).filter(|index| matches!(ops[*index], Op::Clear { .. })).collect();
        EntryKeys { hashes, clears }
    }
}

/// Keys by their hashes. A collision only makes a command wait for another key.
#[derive(Clone, Default)]
pub(crate) struct KeySet {
    hashes: HashSet<u64, FixedState>,
    /// The databases that are included as a whole.
    whole: u16,
    /// The databases of which any key is included.
    any: u16,
}

impl KeySet {
    /// Returns whether the set has grown.
    pub(crate) fn insert(&mut self, keys: Keys<'_>) -> bool {
        match keys {
            Keys::One(key) => {
                let database = database_bit(key);
                self.any |= database;
                self.whole & database == 0 && self.hashes.insert(key_hash(key))
            }
            Keys::Databases(databases) => {
                let has_grown = databases & !self.whole != 0;
                (self.whole, self.any) = (self.whole | databases, self.any | databases);
                has_grown
            }
        }
    }

    /// Whether any of these keys is included.
    pub(crate) fn has_any(&self, keys: Keys<'_>) -> bool {
        match keys {
            Keys::One(key) => self.whole & database_bit(key) != 0 || self.hashes.contains(&key_hash(key)),
            Keys::Databases(databases) => self.any & databases != 0,
        }
    }

    pub(crate) fn overlaps(&self, other: &KeySet) -> bool {
        self.whole & other.any != 0 || other.whole & self.any != 0 || !self.hashes.is_disjoint(&other.hashes)
    }

    pub(crate) fn whole_databases(&self) -> u16 {
        self.whole
    }

    /// The keys that are included one by one.
    pub(crate) fn hashes(&self) -> impl ExactSizeIterator<Item = u64> {
        self.hashes.iter().copied()
    }
}

fn database_bit(key: &[u8]) -> u16 {
    1 << lc_db::Txn::database_of(key)
}
