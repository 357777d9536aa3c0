//! Finds the increments of one cell or one key among all those that a deletion names.

use std::cell::OnceCell;
use std::collections::HashMap;

use bytes::Bytes;
use lc_core::Dot;

use crate::row::{element_row, hash32, head_row};
use crate::{Address, ElementReset, Kind, Reset, Stamp};

/// The increments that a deletion saw, of many cells.
pub(crate) struct Resets<'a> {
    all: &'a [ElementReset],
    index: Option<&'a CellResets>,
    /// Built instead once there have been several lookups. After a bulk removal there are hardly any.
    own_index: OnceCell<CellResets>,
    lookups: std::cell::Cell<u32>,
}

impl<'a> Resets<'a> {
    pub(crate) fn new(all: &'a [ElementReset]) -> Resets<'a> {
        Resets { all, index: None, own_index: OnceCell::new(), lookups: 0.into() }
    }

    pub(crate) fn indexed(all: &'a [ElementReset], index: &'a CellResets) -> Resets<'a> {
        Resets { index: Some(index), lookups: UNINDEXED_LOOKUPS_MAX.into(), ..Resets::new(all) }
    }

    /// The rows of cells with a reset that `stamp` does not cover. The deletion leaves their increments.
    pub(crate) fn unseen_rows(&self, stamp: &Stamp<'_>) -> impl Iterator<Item = Vec<u8>> {
        let unseen = self.all.iter().filter(|cell| !stamp.saw(Dot::new(cell.reset.replica, cell.reset.seq)));
        unseen.map(|ElementReset { at, .. }| match at.kind {
            Kind::String => head_row(&at.key),
            kind => element_row(&at.key, kind, &at.field),
        })
    }

    pub(crate) fn of(&self, at: &Address) -> Vec<Reset> {
        let is_rare = self.lookups.replace(self.lookups.get().saturating_add(1)) < UNINDEXED_LOOKUPS_MAX;
        if is_rare || self.all.is_empty() {
            return self.all.iter().filter(|cell| cell.at == *at).map(|cell| cell.reset).collect();
        }
        let build = || {
            let mut index = CellResets::default();
            index.extend(self.all, usize::MAX);
            index
        };
        let index = self.index.unwrap_or_else(|| self.own_index.get_or_init(build));
        index.0.candidates(self.all, hash_of_cell(at)).filter(|cell| cell.at == *at).map(|cell| cell.reset).collect()
    }
}

/// An index of a deletion's resets by cell.
#[derive(Default)]
pub(crate) struct CellResets(Index);

impl CellResets {
    /// Indexes up to `count` more resets, and returns how many.
    pub(crate) fn extend(&mut self, all: &[ElementReset], count: usize) -> usize {
        self.0.extend(all, count, hash_of_cell)
    }
}

/// An index of a clear's resets by key. It is built in slices, because a clear has a reset for each counter.
#[derive(Default)]
pub struct KeyResets(Index);

impl KeyResets {
    /// Indexes up to `count` more resets, and returns how many.
    pub fn extend(&mut self, all: &[ElementReset], count: usize) -> usize {
        self.0.extend(all, count, |at| hash(&at.key))
    }

    /// The number of resets that [`KeyResets::of`] has to compare with each key.
    pub fn unindexed(&self, all: &[ElementReset]) -> usize {
        all.len() - self.0.previous.len()
    }

    /// The resets of a key, in their order.
    pub fn of(&self, all: &[ElementReset], key: &Bytes) -> Vec<ElementReset> {
        self.0.candidates(all, hash(key)).filter(|cell| cell.at.key == key).cloned().collect()
    }
}

/// Chains of positions with the same hash, over the first resets.
#[derive(Default)]
struct Index {
    last: HashMap<u32, u32>,
    previous: Vec<Option<u32>>,
}

impl Index {
    fn extend(&mut self, all: &[ElementReset], count: usize, hash: fn(&Address) -> u32) -> usize {
        let first = self.previous.len();
        self.last.reserve(all.len() - first);
        for (position, cell) in all.iter().enumerate().skip(first).take(count) {
            self.previous.push(self.last.insert(hash(&cell.at), position as u32));
        }
        self.previous.len() - first
    }

    /// The resets with this hash and those that are not indexed yet, in their order.
    fn candidates<'a>(&self, all: &'a [ElementReset], hash: u32) -> impl Iterator<Item = &'a ElementReset> {
        let chain = std::iter::successors(self.last.get(&hash).copied(), |at| self.previous[*at as usize]);
        let indexed: Vec<&ElementReset> = chain.map(|at| &all[at as usize]).collect();
        indexed.into_iter().rev().chain(&all[self.previous.len()..])
    }
}

fn hash(bytes: &[u8]) -> u32 {
    u32::from_be_bytes(hash32(bytes))
}

fn hash_of_cell(at: &Address) -> u32 {
    hash(&at.key).rotate_left(16) ^ hash(&at.field)
}

const UNINDEXED_LOOKUPS_MAX: u32 = 4;
