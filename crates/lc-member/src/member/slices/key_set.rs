//! Sets of keys that can include whole databases.

use bytes::Bytes;
use foldhash::fast::FixedState;
use hashbrown::HashSet;
use lc_crdt::{Op, RowKind, key_of_row};
use lc_policy::Tables;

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
    let mut last: Option<&Bytes> = None;
    ops.iter().filter(move |op| op.key().is_none() || std::mem::replace(&mut last, op.key()) != op.key())
}

/// One op for each table and primary, the stored reply, and the ops without a key.
pub(crate) fn sample_ops(ops: &[Op], tables: &Tables) -> Vec<Op> {
    let mut is_sample = tables.sample_filter();
    let samples = first_of_each_key(ops)
        .filter(|op| matches!(op, Op::Answered { .. }) || op.key().is_none_or(|key| is_sample(key)));
    samples.cloned().collect()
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
        let (mut hashes, mut clears, mut last) = (Vec::new(), Vec::new(), None);
        for (index, op) in ops.iter().enumerate() {
            match op.key() {
                Some(key) if last.replace(key) != Some(key) => hashes.push(key_hash(key)),
                None if matches!(op, Op::Clear { .. }) => clears.push(index),
                _ => {}
            }
        }
        hashes.sort_unstable();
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

    /// Whether any of these hashes is included by itself. Whole databases do not count.
    pub(crate) fn has_any_hash(&self, hashes: &[u64]) -> bool {
        hashes.iter().any(|hash| self.hashes.contains(hash))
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

pub(super) fn database_bit(key: &[u8]) -> u16 {
    1 << lc_db::Txn::database_of(key)
}
