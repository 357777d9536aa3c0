//! Deletion of a key with all its elements: one pass over the elements, and one write of the head.

use std::collections::HashSet;
use std::ops::Range;

use bytes::Bytes;

use crate::apply::{StoredHead, change_cell};
use crate::bulk::{self, Collection, RowRange};
use crate::cell::{plain_at, plain_score};
use crate::late::gone;
use crate::resets::Resets;
use crate::row::{element_of, element_prefix, head_of, head_span, past, score_row, score_span};
use crate::{Address, Cell, Head, Kind, Op, RowError, Rows, Sibling, Stamp};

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
            *removed = Elements { stamp, key, kind, length, resets, open }.remove(rows, all_rows(key, kind))?;
        }
    }
    stored.change(rows, key, |head| {
        for (length, removed) in head.lengths.iter_mut().zip(removed) {
            // The length can be too small only after a disk kept just one of the two rows; see `Head::count`.
            *length = length.saturating_sub(removed);
        }
        if open(Kind::String, b"") { delete_string(head, stamp, key, resets) } else { Vec::new() }
    });
    Ok(())
}

/// Removes the string, the counter and the expiry that a write saw. Returns the values, if there were several.
pub(crate) fn delete_string(head: &mut Head, stamp: &Stamp<'_>, key: &Bytes, resets: &Resets<'_>) -> Vec<Sibling> {
    head.forget_expiry(stamp);
    head.string.remove(stamp, &resets.of(&Address::string(key.clone())))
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
    let removed = elements.remove(rows, named_rows(key, kind, names))?;
    stored.change(rows, key, |head| subtract(head, kind, removed));
    Ok(())
}

/// Subtracts removed elements from the length in a key's head.
pub(crate) fn shorten(rows: &mut dyn Rows, key: &[u8], kind: Kind, removed: u64) -> Result<(), RowError> {
    StoredHead::read(rows, key)?.change(rows, key, |head| subtract(head, kind, removed));
    Ok(())
}

fn subtract(head: &mut Head, kind: Kind, removed: u64) -> Vec<Sibling> {
    let length = &mut head.lengths[kind as usize - 1];
    *length = length.saturating_sub(removed);
    Vec::new()
}

/// The rows of the elements of one kind that an op may remove.
pub(crate) fn removed_range(op: &Op, of_kind: Kind) -> Option<RowRange> {
    match op {
        Op::Delete { key, .. } => Some(all_rows(key, of_kind)),
        Op::RemoveSpan { key, kind, from, to } if *kind == of_kind => Some(named_rows(key, of_kind, from..to)),
        _ => None,
    }
}

fn all_rows(key: &[u8], kind: Kind) -> RowRange {
    let prefix = element_prefix(key, kind);
    let end = past(&prefix);
    prefix..end
}

fn named_rows(key: &[u8], kind: Kind, names: Range<&Bytes>) -> RowRange {
    let prefix = element_prefix(key, kind);
    [&prefix, names.start.as_ref()].concat()..[&prefix, names.end.as_ref()].concat()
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

/// The elements of one kind under a key.
pub(crate) struct Elements<'a> {
    pub stamp: &'a Stamp<'a>,
    pub key: &'a Bytes,
    pub kind: Kind,
    pub length: u64,
    pub resets: &'a Resets<'a>,
    pub open: &'a dyn Fn(Kind, &[u8]) -> bool,
}

impl Elements<'_> {
    /// Whether an element is one value without increments, which the write removes.
    pub(crate) fn is_seen(&self, field: &[u8], value: &[u8]) -> bool {
        matches!(plain_at(value), Ok(Some((dot, _))) if self.stamp.saw(dot)) && (self.open)(self.kind, field)
    }

    /// Applies the deletion to these rows and to their index rows. Returns how many elements are gone.
    pub(crate) fn remove_these(&self, rows: &mut dyn Rows, found: Vec<(Vec<u8>, Bytes)>) -> Result<u64, RowError> {
        let (prefix, mut removed) = (element_prefix(self.key, self.kind).len(), 0);
        for (row, value) in found {
            let field = element_of(&row, prefix).1;
            if self.kind == Kind::Sorted
                && self.is_seen(field, &value)
                && let Some((_, value_at)) = plain_at(&value)?
            {
                rows.replace(score_row(self.key, plain_score(&value[value_at..]), field), Some(&Bytes::new()), None);
            }
            removed += u64::from(matches!(self.remove_one(rows, prefix, row, value)?, Left::Nothing));
        }
        Ok(removed)
    }

    /// Removes the elements of a range that the write saw. Returns how many are gone.
    fn remove(&self, rows: &mut dyn Rows, range: RowRange) -> Result<u64, RowError> {
        let prefix = element_prefix(self.key, self.kind);
        let collection = Collection { key: self.key, kind: self.kind, length: self.length, rows: range };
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
