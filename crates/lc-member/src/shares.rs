//! Digests of tables that not every region has, so that two regions can compare the rows that both may have; and the walk over all rows that computes
//! these digests and finds the rows that must not be here any more.

use std::sync::Arc;

use bytes::Bytes;
use lc_crdt::{Digest, RowRange, key_of_row};
use lc_policy::{Table, Tables};
use lc_store::RangeId;

/// One node's digests of such tables. Empty and idle where every table is everywhere.
pub(crate) struct Shares {
    region: String,
    sums: Vec<(Arc<Table>, Digest)>,
    walk: Walk,
    /// Removed ranges whose rows are still in a digest, each with its index in `sums`.
    pending: Vec<(RangeId, usize)>,
}

/// How far the rows have been walked over. Rows before the place are in the digests, rows behind it are not.
#[derive(PartialEq, Eq, Debug)]
enum Walk {
    Done,
    At(Vec<u8>),
}

impl Shares {
    /// For a node in this region with these tables; if any of them is restricted, the walk begins.
    pub(crate) fn new(region: &str, tables: &Tables) -> Shares {
        let walk = if tables.restricted().is_empty() { Walk::Done } else { Walk::At(FIRST_ROW.to_vec()) };
        let sums = tables.restricted().iter().map(|table| (table.clone(), Digest::default())).collect();
        Shares { region: region.to_owned(), sums, walk, pending: Vec::new() }
    }

    /// Forgets the digests, and walks over all rows again.
    pub(crate) fn restart(&mut self) {
        if !self.sums.is_empty() {
            self.walk_all();
        }
    }

    /// Like [`Shares::restart`], even if no table is restricted.
    pub(crate) fn walk_all(&mut self) {
        self.sums.iter_mut().for_each(|(_, sum)| *sum = Digest::default());
        self.pending.clear();
        self.walk = Walk::At(FIRST_ROW.to_vec());
    }

    /// Whether the digests are those of `tables`.
    pub(crate) fn are_of(&self, tables: &Tables) -> bool {
        let same = |(mine, _): &(Arc<Table>, Digest), table: &Arc<Table>| {
            mine.name == table.name
                && mine.policy.placement == table.policy.placement
                && mine.target == table.target
                && mine.policy.hash_tags == table.policy.hash_tags
        };
        self.sums.len() == tables.restricted().len()
            && self.sums.iter().zip(tables.restricted()).all(|(mine, table)| same(mine, table))
    }

    /// Accounts for a row that changes.
    pub(crate) fn replace(&mut self, tables: &Tables, row: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) {
        if self.sums.is_empty() || matches!(&self.walk, Walk::At(place) if row >= place.as_slice()) {
            return;
        }
        self.add(tables, row, old, new);
    }

    /// Accounts for a removed range of one key's rows, which lies entirely before or after the walk's position.
    pub(crate) fn range_removed(&mut self, tables: &Tables, id: RangeId, range: &RowRange) {
        if self.walk_from().is_none_or(|place| range.start.as_slice() < place) {
            self.pending.extend(self.index_of(tables, &range.start).map(|index| (id, index)));
        }
    }

    /// Takes the digest of a removed range's rows, which a flush has computed.
    pub(crate) fn settle(&mut self, id: RangeId, sum: u128) {
        for (_, index) in self.pending.extract_if(.., |(pending, _)| *pending == id) {
            self.sums[index].1.0 = self.sums[index].1.0.wrapping_sub(sum);
        }
    }

    fn add(&mut self, tables: &Tables, row: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) {
        if let Some(index) = self.index_of(tables, row) {
            self.sums[index].1.replace(row, old, new);
        }
    }

    /// The index of the digest that includes a row.
    fn index_of(&self, tables: &Tables, row: &[u8]) -> Option<usize> {
        // Rows that must not be here are about to be removed, and are in no digest.
        let key = key_of_row(row).filter(|key| is_of_shard(tables, key))?;
        let table = Some(tables.of_key(key)).filter(|table| table.receives(&self.region))?;
        self.sums.iter().position(|(other, _)| other.name == table.name)
    }

    /// The row from which the walk goes on; `None`: it has seen every row.
    pub(crate) fn walk_from(&self) -> Option<&[u8]> {
        match &self.walk {
            Walk::Done => None,
            Walk::At(place) => Some(place),
        }
    }

    /// Takes rows into the digests. The walk has then come to the row `next`, or else to its end. Returns the rows that must
    /// not be here.
    pub(crate) fn walked(
        &mut self,
        tables: &Tables,
        rows: Vec<(Bytes, Bytes)>,
        next: Option<Vec<u8>>,
    ) -> Vec<(Bytes, Bytes)> {
        self.walk = next.map_or(Walk::Done, Walk::At);
        let (held, astray): (Vec<_>, Vec<_>) = rows
            .into_iter()
            .partition(|(row, _)| key_of_row(row).is_none_or(|key| belongs_in(tables, &self.region, key)));
        for (row, value) in held {
            self.add(tables, &row, None, Some(&value));
        }
        astray
    }

    /// The digest of the rows that another region holds, too, given the digest of all rows; `None`: not known yet. A table that is still arriving in one of
    /// the two regions is not held there yet.
    pub(crate) fn with(&self, all: Digest, region: &str) -> Option<u128> {
        if self.walk != Walk::Done {
            return None;
        }
        let both_hold = |table: &Table| table.is_held_in(region) && table.is_held_in(&self.region);
        let apart = self.sums.iter().filter(|(table, _)| !both_hold(table)).map(|(_, sum)| sum.0);
        Some(apart.fold(all.0, u128::wrapping_sub))
    }

    /// The digests, to be put back when a write is undone.
    pub(crate) fn sums(&self) -> Vec<Digest> {
        self.sums.iter().map(|(_, sum)| *sum).collect()
    }

    /// Puts back what [`Shares::sums`] gave; nothing may have been walked since.
    pub(crate) fn put_back(&mut self, sums: &[Digest]) {
        for ((_, sum), before) in self.sums.iter_mut().zip(sums) {
            *sum = *before;
        }
    }
}

/// Whether this shard's nodes in a region may store a key.
pub(crate) fn belongs_in(tables: &Tables, region: &str, key: &[u8]) -> bool {
    tables.may_receive(region, key) && is_of_shard(tables, key)
}

/// False for the keys that a split has given away.
pub(crate) fn is_of_shard(tables: &Tables, key: &[u8]) -> bool {
    tables.half().is_none_or(|shard| shard.owns(key))
}

/// The first element. Elements stand before heads, and no other rows count.
const FIRST_ROW: &[u8] = b"e";
/// Behind the last head.
pub(crate) const LAST_ROW: &[u8] = b"i";
