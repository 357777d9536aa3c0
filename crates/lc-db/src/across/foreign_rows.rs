//! Copies of another shard's rows. A grant has all rows of a small key. Of a large one, the coordinator fetches those
//! that a run has lacked, and runs the commands again.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

use bytes::Bytes;
use lc_core::wire::{put_bytes, varint_of};
use lc_core::{Dot, Hlc, ReplicaId};
use lc_crdt::{
    BulkRows, Cell, Head, Kind, RowError, RowKind, RowRange, Rows, Sibling, Stamp, element_prefix, expiry_of, head_of,
    head_row,
};
use lc_policy::{KeyClass, mark_of, record_key};

use crate::request_id::tombstone_key;
use crate::view::text_of;
use crate::{Error, View};

/// A request for the first or the last rows of a range.
#[derive(Clone, PartialEq, Debug)]
pub struct Wanted {
    pub(super) from: Bytes,
    pub(super) to: Bytes,
    pub(super) is_down: bool,
    pub(super) rows_max: u64,
}

/// All rows of a range, without their dots.
#[derive(Clone, PartialEq, Debug)]
pub struct Page {
    pub(super) from: Bytes,
    pub(super) to: Bytes,
    pub(super) rows: Vec<(Bytes, Bytes)>,
}

type Visit<'a> = dyn FnMut(&[u8], &Bytes) -> bool + 'a;

/// The head of a key, the stored reply to `id`, and both ends of its elements and indexes.
pub(super) fn first_pages(view: &View<'_>, key: &[u8], id: Option<&[u8]>) -> Result<Vec<Page>, Error> {
    let mut pages = read_pages(view, key, &[Wanted::row(&head_row(key))])?;
    if let Some(mark) = id.map(|id| mark_of(key, id)) {
        let stored = Wanted::row(&head_row(&mark));
        if view.exists(&tombstone_key(view.tables(), &mark))? {
            // Tombstones stay in their shard. An empty reply has the same meaning.
            let mut erased = Vec::new();
            Cell { siblings: vec![undated(Bytes::new())], counts: Vec::new() }.encode(&mut erased);
            pages.push(Page { rows: vec![(stored.from.clone(), erased.into())], from: stored.from, to: stored.to });
        } else {
            pages.extend(read_pages(view, key, &[stored])?);
        }
    }
    let has_elements = view.stored_head(key)?.is_some_and(|head| head.has_elements());
    for (from, to) in SECTIONS.map(|tag| section(tag, key)) {
        if !has_elements {
            pages.push(Page { from, to, rows: Vec::new() });
            continue;
        }
        let mut wanted = Wanted { from, to, is_down: false, rows_max: FIRST_ROWS };
        let first = read_page(view, &wanted, &mut { FIRST_BYTES }, false)?;
        if first.to != wanted.to {
            (wanted.from, wanted.is_down, wanted.rows_max) = (first.to.clone(), true, LAST_ROWS);
            pages.push(read_page(view, &wanted, &mut { FIRST_BYTES }, false)?);
        }
        pages.push(first);
    }
    Ok(pages)
}

/// As many of the wanted rows of a key as fit into one reply, and at least one.
pub(super) fn read_pages(view: &View<'_>, key: &[u8], wanted: &[Wanted]) -> Result<Vec<Page>, Error> {
    let (mut pages, mut bytes_left) = (Vec::new(), REPLY_BYTES);
    for wanted in wanted {
        let is_of_key = key_of(&wanted.from).is_some_and(|other| record_key(other) == key);
        if !is_of_key || wanted.from >= wanted.to || wanted.to > end_of(&wanted.from) {
            return Err(Error::caller("another shard has asked for rows of a key that it has not locked"));
        }
        let page = read_page(view, wanted, &mut bytes_left, pages.is_empty())?;
        bytes_left = bytes_left.saturating_sub(page.from.len() + page.to.len());
        pages.push(page);
        if bytes_left == 0 {
            break;
        }
    }
    Ok(pages)
}

/// With `needs_one`, the first row may exceed `bytes_left`.
fn read_page(view: &View<'_>, wanted: &Wanted, bytes_left: &mut usize, needs_one: bool) -> Result<Page, Error> {
    let Wanted { from, to, is_down, rows_max } = wanted;
    let mut page = Page { from: from.clone(), to: to.clone(), rows: Vec::new() };
    let visit = &mut |row: &[u8], value: &Bytes| {
        let bytes = row.len() + value.len();
        let fits = (page.rows.len() as u64) < *rows_max && bytes <= *bytes_left || needs_one && page.rows.is_empty();
        match (fits, is_down) {
            (true, _) => {
                *bytes_left = bytes_left.saturating_sub(bytes);
                page.rows.push((Bytes::copy_from_slice(row), value.clone()));
            }
            (false, false) => page.to = Bytes::copy_from_slice(row),
            (false, true) => page.from = after(row),
        }
        fits
    };
    match (RowKind::of(from), is_down) {
        // A scan of heads would count as a read of all keys.
        (RowKind::Head, _) => _ = view.rows().get(from)?.map(|value| visit(from, &value)),
        (_, false) => view.rows().scan(from, to, visit)?,
        (_, true) => view.rows().scan_back(from, to, visit)?,
    }
    for (row, value) in &mut page.rows {
        *value = without_dots(row, value.clone())?;
    }
    Ok(page)
}

/// Dots mean nothing in another shard. Counters become their sums, and all values get the sequence number 0, which every
/// write has seen.
fn without_dots(row: &[u8], value: Bytes) -> Result<Bytes, RowError> {
    let strip = |cell: &mut Cell, is_score: bool| {
        if !cell.counts.is_empty() {
            let score = cell.score().filter(|_| is_score).map(|it| Bytes::copy_from_slice(&it.to_le_bytes()));
            let value = score.or_else(|| cell.visible().map(text_of)).unwrap_or_default();
            let sum = Sibling { value, ..cell.winner().cloned().unwrap_or_else(|| undated(Bytes::new())) };
            *cell = Cell { siblings: vec![sum], counts: Vec::new() };
        }
        cell.siblings.iter_mut().zip(0..).for_each(|(sibling, at)| sibling.dot = Dot::new(ReplicaId(at), 0));
    };
    let mut out = Vec::new();
    match RowKind::of(row) {
        RowKind::Head => {
            let mut head = Head::decode(value)?;
            let (expires_ms, is_counter) = (head.expires_ms(), !head.string.counts.is_empty());
            strip(&mut head.string, false);
            if let Some(sum) = head.string.siblings.first_mut().filter(|_| is_counter) {
                (sum.expires_ms, sum.expiry_replaced) = (expires_ms, false);
            }
            head.expiry.iter_mut().for_each(|choice| choice.dot = Dot::new(ReplicaId(0), 0));
            head.encode(&mut out);
        }
        RowKind::Element => {
            let mut cell = Cell::decode(value)?;
            strip(&mut cell, key_of(row).is_some_and(|key| row.starts_with(&element_prefix(key, Kind::Sorted))));
            cell.encode(&mut out);
        }
        RowKind::Index | RowKind::Other => return Ok(value),
    }
    Ok(out.into())
}

fn undated(value: Bytes) -> Sibling {
    Sibling {
        dot: Dot::new(ReplicaId(0), 0),
        hlc: Hlc(0),
        value,
        expires_ms: None,
        expiry_replaced: false,
        former: Box::default(),
    }
}

impl Wanted {
    /// One row, and the gap after it. The name of a new element depends on the time, and so differs in the next run.
    fn row(row: &[u8]) -> Wanted {
        Wanted { from: Bytes::copy_from_slice(row), to: end_of(row), is_down: false, rows_max: 1 }
    }
}

/// The rows that an attempt has fetched.
#[derive(Clone, Default)]
pub(crate) struct Copies {
    rows: BTreeMap<Bytes, Bytes>,
    /// The ends of the ranges whose rows are all here, by their starts. No two of them touch.
    known: BTreeMap<Bytes, Bytes>,
    bytes: usize,
}

impl Copies {
    pub(super) fn add(&mut self, Page { from, to, rows }: Page) -> Result<(), Error> {
        for (row, value) in rows {
            let bytes = row.len() + value.len() + 2 * size_of::<Bytes>();
            self.bytes += if self.rows.insert(row, value).is_none() { bytes } else { 0 };
        }
        self.cover(from, to);
        if self.bytes > BYTES_MAX {
            return Err(Error::TooLarge { what: "data read from other shards", bytes: self.bytes, max: BYTES_MAX });
        }
        Ok(())
    }

    pub(crate) fn row_count(&self) -> usize {
        self.rows.len()
    }

    fn cover(&mut self, mut from: Bytes, mut to: Bytes) {
        while let Some((start, end)) = self.range_from(&to).filter(|(_, end)| *end >= from) {
            self.known.remove(&start);
            (from, to) = (from.min(start), to.max(end));
        }
        self.known.insert(from, to);
    }

    /// The last known range that starts at or before a row.
    fn range_from(&self, row: &[u8]) -> Option<(Bytes, Bytes)> {
        let mut earlier = self.known.range::<[u8], _>((Unbounded, Included(row)));
        earlier.next_back().map(|(start, end)| (start.clone(), end.clone()))
    }

    /// Visits the known rows at one end of a range. Returns the rest of the range if `visit` wants more.
    fn scan(&self, from: Bytes, to: Bytes, is_down: bool, visit: &mut Visit<'_>) -> Option<Wanted> {
        let first = if is_down { &to } else { &from };
        let known = self.range_from(first).filter(|(_, end)| end >= first);
        let (start, end) = known.unwrap_or((first.clone(), first.clone()));
        let (start, end) = (start.max(from.clone()), end.min(to.clone()));
        let mut rows = self.rows.range::<Bytes, _>(&start..&end);
        let (wants_more, from, to) = match is_down {
            true => (rows.rev().all(|(row, value)| visit(row, value)), from, start),
            false => (rows.all(|(row, value)| visit(row, value)), end, to),
        };
        // The number of round trips grows with the logarithm of the rows.
        let rows_max = FIRST_ROWS.max(4 * self.rows.len() as u64);
        (wants_more && from < to).then_some(Wanted { from, to, is_down, rows_max })
    }
}

/// This shard's rows, and the copies in place of other shards' keys.
pub(crate) struct Overlay<'a> {
    pub own: &'a mut dyn Rows,
    pub grants: &'a BTreeMap<Bytes, Hlc>,
    pub copies: Copies,
    pub missing: RefCell<BTreeMap<Bytes, Vec<Wanted>>>,
}

impl Overlay<'_> {
    fn is_foreign(&self, key: Option<&[u8]>) -> bool {
        key.is_some_and(|key| self.grants.contains_key(record_key(key)))
    }

    /// Records a lack of rows, and returns true. A global copy begins empty instead, because its shard maintains it.
    fn lacks(&self, wanted: Wanted) -> bool {
        let key = key_of(&wanted.from).filter(|key| KeyClass::of(key) != KeyClass::GlobalCopy);
        let Some(key) = key.map(|key| Bytes::copy_from_slice(record_key(key))) else { return false };
        let mut missing = self.missing.borrow_mut();
        let of_key = missing.entry(key).or_default();
        if of_key.len() * (wanted.from.len() + wanted.to.len()) < REQUEST_BYTES {
            of_key.push(wanted);
        }
        true
    }

    fn scan_copies(&self, from: &[u8], to: &[u8], is_down: bool, visit: &mut Visit<'_>) -> Result<(), RowError> {
        let (from, to) = (Bytes::copy_from_slice(from), end_of(from).min(Bytes::copy_from_slice(to)));
        let rest = if from < to { self.copies.scan(from, to, is_down, visit) } else { None };
        if rest.is_some_and(|rest| self.lacks(rest)) { Err(RowError::Locked) } else { Ok(()) }
    }
}

impl Rows for Overlay<'_> {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        if !self.is_foreign(key_of(row)) {
            return self.own.get(row);
        }
        if self.copies.range_from(row).is_none_or(|(_, end)| end <= row) {
            // The run continues as if there were no such row, so that one round trip fetches all that it lacks.
            self.lacks(Wanted::row(row));
        }
        if self.charge(1) { Ok(self.copies.rows.get(row).cloned()) } else { Err(RowError::OverBudget) }
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut Visit<'_>) -> Result<(), RowError> {
        if self.is_foreign(key_of(from)) {
            self.scan_copies(from, to, false, visit)
        } else {
            self.own.scan(from, to, visit)
        }
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: &mut Visit<'_>) -> Result<(), RowError> {
        if self.is_foreign(key_of(from)) {
            self.scan_copies(from, to, true, visit)
        } else {
            self.own.scan_back(from, to, visit)
        }
    }

    fn replace(&mut self, row: Vec<u8>, old: Option<&Bytes>, new: Option<Bytes>) {
        if !self.is_foreign(key_of(&row)) {
            return self.own.replace(row, old, new);
        }
        let row = Bytes::from(row);
        self.copies.cover(row.clone(), after(&row));
        match new {
            Some(value) => self.copies.rows.insert(row, value),
            None => self.copies.rows.remove(&row),
        };
    }

    fn may_have_increments(&self, key: &[u8], kind: Kind) -> bool {
        let is_counted = |(_, cell): (&Bytes, &Bytes)| !Cell::is_plain_row(cell);
        let (from, to) = section(b'e', key);
        match self.is_foreign(Some(key)) {
            true => self.copies.rows.range(from..to).any(is_counted),
            false => self.own.may_have_increments(key, kind),
        }
    }

    fn may_have_locks(&self) -> bool {
        self.own.may_have_locks()
    }

    fn bulk(&mut self) -> Option<&mut dyn BulkRows> {
        Some(self)
    }

    fn has_budget(&self) -> bool {
        self.own.has_budget()
    }

    fn charge(&self, lookups: u32) -> bool {
        self.own.charge(lookups)
    }

    fn touched(&mut self, key: Option<&[u8]>) {
        if !self.is_foreign(key) {
            self.own.touched(key);
        }
    }
}

/// Deletes a large key of another shard without fetching it.
impl BulkRows for Overlay<'_> {
    fn rows_min(&self) -> u64 {
        FIRST_ROWS
    }

    fn unseen_rows(&self, _stamp: &Stamp<'_>, range: &RowRange) -> Option<BTreeSet<Vec<u8>>> {
        self.is_foreign(key_of(&range.start)).then(BTreeSet::new)
    }

    fn remove_ranges(&mut self, ranges: Vec<RowRange>) {
        for RowRange { start, end } in ranges {
            let rows = self.copies.rows.range::<[u8], _>((Included(&start[..]), Excluded(&end[..])));
            let rows: Vec<Bytes> = rows.map(|(row, _)| row.clone()).collect();
            rows.iter().for_each(|row| _ = self.copies.rows.remove(row));
            self.copies.cover(start.into(), end.into());
        }
    }

    fn remove_all(&mut self, _ranges: Vec<RowRange>) -> Result<(), RowError> {
        unreachable!("unseen_rows allows only ranges of one key")
    }
}

/// The key of a row, or of the start of a scan.
fn key_of(row: &[u8]) -> Option<&[u8]> {
    match row.first()? {
        b'h' => Some(head_of(row)),
        b'x' => Some(expiry_of(row).1),
        tag if SECTIONS.contains(tag) => {
            let (length, used) = varint_of(&row[1..], "key length").ok()?;
            row[1 + used..].get(..usize::try_from(length).ok()?)
        }
        _ => None,
    }
}

/// The range of a key's rows with this first byte. No kind and no score sorts as high as its end.
fn section(tag: u8, key: &[u8]) -> (Bytes, Bytes) {
    let mut from = vec![tag];
    put_bytes(&mut from, key);
    let to = [&from[..], &[0xff; 8]].concat();
    (from.into(), to.into())
}

/// The end of a row's section.
fn end_of(row: &[u8]) -> Bytes {
    key_of(row).filter(|_| SECTIONS.contains(&row[0])).map_or_else(|| after(row), |key| section(row[0], key).1)
}

fn after(row: &[u8]) -> Bytes {
    [row, &[0]].concat().into()
}

/// Elements, the index by score, and the order of late stream entries.
const SECTIONS: [u8; 3] = *b"ezt";
/// Copying more rows takes longer than a round trip within a region.
const FIRST_ROWS: u64 = 256;
const LAST_ROWS: u64 = 16;
const FIRST_BYTES: usize = 32 << 10;
const REQUEST_BYTES: usize = 512 << 10;
const REPLY_BYTES: usize = 2 << 20;
/// For each attempt.
const BYTES_MAX: usize = 32 << 20;
