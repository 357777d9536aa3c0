//! Deletion of a key with all its elements: one pass over the elements, and one write of the head.

use std::cell::OnceCell;
use std::collections::HashSet;
use std::ops::Range;

use bytes::Bytes;
use lc_core::Dot;

use crate::apply::{StoredHead, change_cell};
use crate::bulk::{self, Collection};
use crate::cell::{plain_at, plain_score};
use crate::late::gone;
use crate::row::{element_of, element_prefix, element_row, head_of, head_row, head_span, past, score_row, score_span};
use crate::{Address, Cell, ElementReset, Kind, Reset, RowError, Rows, Stamp};

/// The increments that a deletion saw, of many cells.
pub(crate) struct Resets<'a> {
    all: &'a [ElementReset],
    /// The indexes of `all`, sorted by cell once there have been several lookups. After a bulk removal there are hardly any.
    sorted: OnceCell<Vec<usize>>,
    lookups: std::cell::Cell<u32>,
}

impl<'a> Resets<'a> {
    pub(crate) fn new(resets: &'a [ElementReset]) -> Resets<'a> {
        Resets { all: resets, sorted: OnceCell::new(), lookups: 0.into() }
    }

    /// The rows of cells with a reset that `stamp` does not cover. The deletion leaves their increments.
    pub(crate) fn unseen_rows(&self, stamp: &Stamp<'_>) -> impl Iterator<Item = Vec<u8>> {
        let unseen = self.all.iter().filter(|cell| !stamp.saw(Dot::new(cell.reset.replica, cell.reset.seq)));
        unseen.map(|ElementReset { at, .. }| match at.kind {
            Kind::String => head_row(&at.key),
            kind => element_row(&at.key, kind, &at.field),
        })
    }

    fn of(&self, at: &Address) -> Vec<Reset> {
        if self.lookups.replace(self.lookups.get().saturating_add(1)) < UNSORTED_LOOKUPS_MAX {
            return self.all.iter().filter(|element| element.at == *at).map(|element| element.reset).collect();
        }
        let sorted = self.sorted.get_or_init(|| {
            let mut sorted: Vec<usize> = (0..self.all.len()).collect();
            sorted.sort_by_key(|&index| &self.all[index].at);
            sorted
        });
        let first = sorted.partition_point(|&index| self.all[index].at < *at);
        let from_first = sorted[first..].iter().map(|&index| &self.all[index]);
        from_first.take_while(|element| element.at == *at).map(|element| element.reset).collect()
    }
}

/// Removes the values of a key that a write saw, from the cells that are `open`. A string, a counter and the expiry are
/// in the cell of [`Kind::String`], whose field is empty.
pub(crate) fn delete(
    rows: &mut dyn Rows,
    stamp: &Stamp<'_>,
    key: &Bytes,
    resets: &Resets<'_>,
    open: &dyn Fn(Kind, &[u8]) -> bool,
) -> Result<(), RowError> {
    let stored = StoredHead::read(rows, key)?;
    if !stored.is_stored() {
        return Ok(());
    }
    let mut removed = [0; Kind::COLLECTIONS.len()];
    for (kind, removed) in Kind::COLLECTIONS.into_iter().zip(&mut removed) {
        let length = stored.head.length(kind);
        if length > 0 {
            *removed = Elements { stamp, key, kind, length, resets, open }.remove(rows, &Names::All)?;
        }
    }
    stored.change(rows, key, |head| {
        for (length, removed) in head.lengths.iter_mut().zip(removed) {
            // The length can be too small only after a disk kept just one of the two rows; see `Head::count`.
            *length = length.saturating_sub(removed);
        }
        if !open(Kind::String, b"") {
            return Vec::new();
        }
        head.forget_expiry(stamp);
        head.string.remove(stamp, &resets.of(&Address::string(key.clone())))
    });
    Ok(())
}

/// Removes the elements of an ordered kind that a write saw, whose names are in `names` and whose cells are `open`.
pub(crate) fn remove_span(
    rows: &mut dyn Rows,
    stamp: &Stamp<'_>,
    (key, kind): (&Bytes, Kind),
    names: Range<&Bytes>,
    open: &dyn Fn(Kind, &[u8]) -> bool,
) -> Result<(), RowError> {
    let stored = StoredHead::read(rows, key)?;
    if stored.head.length(kind) == 0 {
        return Ok(());
    }
    let elements = Elements { stamp, key, kind, length: stored.head.length(kind), resets: &Resets::new(&[]), open };
    let removed = elements.remove(rows, &Names::Within(names))?;
    stored.change(rows, key, |head| {
        let length = &mut head.lengths[kind as usize - 1];
        *length = length.saturating_sub(removed);
        Vec::new()
    });
    Ok(())
}

/// The keys whose hash is at least `from`, up to the first one for which `wanted` is false.
pub(crate) fn keys(rows: &dyn Rows, from: u32, wanted: &dyn Fn(&[u8]) -> bool) -> Result<Vec<Bytes>, RowError> {
    let (from, to) = head_span(from);
    let mut keys = Vec::new();
    rows.scan(&from, &to, &mut |row, _| {
        let key = head_of(row);
        let is_wanted = wanted(key);
        if is_wanted {
            keys.push(Bytes::copy_from_slice(key));
        }
        is_wanted
    })?;
    Ok(keys)
}

/// The names of the elements that may be removed.
enum Names<'a> {
    All,
    /// Those of an ordered kind between two others.
    Within(Range<&'a Bytes>),
}

/// The elements of one kind under a key.
struct Elements<'a> {
    stamp: &'a Stamp<'a>,
    key: &'a Bytes,
    kind: Kind,
    length: u64,
    resets: &'a Resets<'a>,
    open: &'a dyn Fn(Kind, &[u8]) -> bool,
}

impl Elements<'_> {
    /// Removes the elements that the write saw. Returns how many are gone.
    fn remove(&self, rows: &mut dyn Rows, names: &Names<'_>) -> Result<u64, RowError> {
        let prefix = element_prefix(self.key, self.kind);
        let (from, to) = match names {
            Names::All => (prefix.clone(), past(&prefix)),
            Names::Within(names) => ([&prefix, names.start.as_ref()].concat(), [&prefix, names.end.as_ref()].concat()),
        };
        let collection = Collection { key: self.key, kind: self.kind, length: self.length, rows: from..to };
        let removed_in_bulk = bulk::remove_elements(rows, self.stamp, self.resets, &collection)?;
        let (mut removed, mut scores) = (0, HashSet::new());
        each_row(rows, &collection.rows.start, &collection.rows.end, &mut |rows, row, value| {
            match self.remove_one(rows, prefix.len(), row, value)? {
                Left::Nothing => removed += 1,
                Left::Element => {}
                Left::Member(score) => {
                    scores.insert(score);
                }
            }
            Ok(())
        })?;
        if self.kind == Kind::Sorted && removed > 0 {
            self.remove_scores(rows, &scores)?;
        }
        Ok(removed_in_bulk + removed)
    }

    fn remove_one(&self, rows: &mut dyn Rows, prefix: usize, row: Vec<u8>, value: Bytes) -> Result<Left, RowError> {
        let field = element_of(&row, prefix).1;
        let is_open = (self.open)(self.kind, field);
        let member = |score: f64| match self.kind {
            Kind::Sorted => Left::Member(score_row(self.key, score, field)),
            _ => Left::Element,
        };
        // Nearly all elements are one value without increments; such a cell need not be decoded.
        if let Some((dot, value_at)) = plain_at(&value)? {
            if !is_open || !self.stamp.saw(dot) {
                return Ok(member(plain_score(&value[value_at..])));
            }
            let id = if self.kind == Kind::Stream { field.to_vec() } else { Vec::new() };
            rows.replace(row, Some(&value), None);
            if self.kind == Kind::Stream {
                gone(rows, self.key, &id)?;
            }
            return Ok(Left::Nothing);
        }
        let mut score = Cell::decode(value.clone())?.score();
        if !is_open {
            return Ok(member(score.unwrap_or_default()));
        }
        let at = Address { key: self.key.clone(), kind: self.kind, field: Bytes::copy_from_slice(field) };
        let resets = self.resets.of(&at);
        change_cell(rows, &at, row, Some(value), |cell| {
            let gone = cell.remove(self.stamp, &resets);
            score = cell.score();
            gone
        })?;
        Ok(score.map_or(Left::Nothing, |score| match self.kind {
            Kind::Sorted => Left::Member(score_row(self.key, score, &at.field)),
            _ => Left::Element,
        }))
    }

    /// Removes a sorted set's rows from the index by score, except those in `left`. The rows are visited in index
    /// order: looking up each member's row would cost one search per member.
    fn remove_scores(&self, rows: &mut dyn Rows, left: &HashSet<Vec<u8>>) -> Result<(), RowError> {
        let (from, to) = score_span(self.key);
        each_row(rows, &from, &to, &mut |rows, row, value| {
            if !left.contains(&row) {
                rows.replace(row, Some(&value), None);
            }
            Ok(())
        })
    }
}

/// The remains of an element after a deletion.
enum Left {
    Nothing,
    /// A field, or a member of a set.
    Element,
    /// A member of a sorted set, with its row in the index by score.
    Member(Vec<u8>),
}

/// A callback for one row, which it may change.
type Visit<'a> = dyn FnMut(&mut dyn Rows, Vec<u8>, Bytes) -> Result<(), RowError> + 'a;

/// Visits a span of rows. Rows cannot change while they are scanned, so they are read in batches.
fn each_row(rows: &mut dyn Rows, from: &[u8], to: &[u8], visit: &mut Visit<'_>) -> Result<(), RowError> {
    let (mut from, mut some) = (from.to_vec(), Vec::new());
    loop {
        rows.scan(&from, to, &mut |row, value| {
            some.push((row.to_vec(), value.clone()));
            some.len() < ROWS_AT_ONCE
        })?;
        let Some((last, _)) = some.last() else { return Ok(()) };
        from.clone_from(last);
        from.push(0);
        let is_last = some.len() < ROWS_AT_ONCE;
        some.drain(..).try_for_each(|(row, value)| visit(rows, row, value))?;
        if is_last {
            return Ok(());
        }
    }
}

const ROWS_AT_ONCE: usize = 1024;
const UNSORTED_LOOKUPS_MAX: u32 = 4;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use lc_core::{Dot, Hlc, ReplicaId, VersionVector};

    use crate::row::{element_row, head_row, score_prefix};
    use crate::{Added, Address, Cell, ElementReset, Head, Kind, Number, Op, RowError, RowKind, Rows, Stamp, apply_op};

    /// Rows in a map, with the number of writes to each.
    #[derive(Default)]
    struct Counting {
        rows: BTreeMap<Vec<u8>, Bytes>,
        writes: BTreeMap<Vec<u8>, u32>,
    }

    impl Rows for Counting {
        fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
            Ok(self.rows.get(row).cloned())
        }

        fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
            let mut span = self.rows.range(from.to_vec()..to.to_vec());
            let _ = span.all(|(row, value)| visit(row, value));
            Ok(())
        }

        fn replace(&mut self, row: Vec<u8>, old: Option<&Bytes>, new: Option<Bytes>) {
            assert_eq!(self.rows.get(&row), old);
            *self.writes.entry(row.clone()).or_default() += 1;
            match new {
                Some(value) => self.rows.insert(row, value),
                None => self.rows.remove(&row),
            };
        }

        fn touched(&mut self, _key: Option<&[u8]>) {}
    }

    fn put(rows: &mut Counting, replica: u16, seq: u64) {
        let deps = VersionVector::new();
        let stamp = Stamp { dot: Dot::new(ReplicaId(replica), seq), hlc: Hlc(seq), deps: &deps };
        let at = Address { key: "key".into(), kind: Kind::Sorted, field: format!("{replica} {seq}").into() };
        let value = Bytes::copy_from_slice(&(seq as f64).to_le_bytes());
        apply_op(rows, &stamp, &Op::Put { at, value, expires_ms: None, resets: Vec::new() }).unwrap();
    }

    #[test]
    fn a_deletion_writes_every_row_once_and_leaves_what_it_did_not_see() {
        let mut rows = Counting::default();
        (1..=3000).for_each(|seq| put(&mut rows, 1, seq));
        (1..=5).for_each(|seq| put(&mut rows, 2, seq));
        rows.writes.clear();
        let seen = [(ReplicaId(2), 2)].into_iter().collect();
        let stamp = Stamp { dot: Dot::new(ReplicaId(1), 3001), hlc: Hlc(9), deps: &seen };
        apply_op(&mut rows, &stamp, &Op::Delete { key: "key".into(), resets: Vec::new() }).unwrap();
        assert!(rows.writes.values().all(|&writes| writes == 1));
        assert_eq!(rows.writes.len(), 1 + 2 * 3002, "the head, and of each element its row and its score's");
        let head = Head::decode(rows.rows[&head_row(b"key")].clone()).unwrap();
        let scores = rows.rows.keys().filter(|row| row.starts_with(&score_prefix(b"key"))).count();
        let elements = rows.rows.keys().filter(|row| RowKind::of(row) == RowKind::Element).count();
        assert_eq!((head.length(Kind::Sorted), scores, elements), (3, 3, 3));
    }

    /// Writes elements with concurrent values and increments, so that no single write has seen all of them.
    fn some_elements(rows: &mut Counting, next: &mut dyn FnMut(u64) -> u64) {
        for seq in 1..40 {
            let replica = ReplicaId(1 + next(3) as u16);
            let deps: VersionVector = (1..4).map(|other| (ReplicaId(other), next(seq))).collect();
            let stamp = Stamp { dot: Dot::new(replica, seq), hlc: Hlc(seq), deps: &deps };
            let kind = if next(2) == 0 { Kind::Hash } else { Kind::Sorted };
            let at = Address { key: "key".into(), kind, field: format!("{}", next(6)).into() };
            let value = Bytes::copy_from_slice(&(next(9) as f64).to_le_bytes());
            let added = Added { before_seq: 0, before: Number::ZERO, after: Number::Int(1 + next(5) as i64) };
            let op = match next(3) {
                0 => Op::Add { at, added },
                _ => Op::Put { at, value, expires_ms: None, resets: Vec::new() },
            };
            apply_op(rows, &stamp, &op).unwrap();
        }
    }

    #[test]
    fn deleting_a_key_is_what_removing_each_of_its_elements_is() {
        let mut state = 7_u64;
        let mut next = |below: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % below
        };
        for _ in 0..500 {
            let mut rows = Counting::default();
            some_elements(&mut rows, &mut next);
            let mut resets = Vec::new();
            let mut removals = Vec::new();
            for (kind, field) in (0..12).map(|at| ([Kind::Hash, Kind::Sorted][at % 2], format!("{}", at / 2))) {
                let Some(cell) = rows.rows.get(&element_row(b"key", kind, field.as_bytes())) else { continue };
                let at = Address { key: "key".into(), kind, field: field.into() };
                let mut seen = Cell::decode(cell.clone()).unwrap().resets();
                seen.retain(|_| next(4) > 0);
                resets.extend(seen.iter().map(|&reset| ElementReset { at: at.clone(), reset }));
                removals.push(Op::Remove { at, resets: seen });
            }
            let deps: VersionVector = (1..4).map(|other| (ReplicaId(other), next(45))).collect();
            let stamp = Stamp { dot: Dot::new(ReplicaId(1), 41), hlc: Hlc(41), deps: &deps };
            let mut one_by_one = Counting { rows: rows.rows.clone(), ..Counting::default() };
            removals.iter().for_each(|op| apply_op(&mut one_by_one, &stamp, op).unwrap());
            apply_op(&mut rows, &stamp, &Op::Delete { key: "key".into(), resets }).unwrap();
            assert_eq!(rows.rows, one_by_one.rows);
        }
    }
}
