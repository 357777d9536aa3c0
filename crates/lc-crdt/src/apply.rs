//! Carries out an entry's ops on rows, and keeps the derived rows (lengths, indexes) true.

use bytes::Bytes;
use lc_core::Dot;

use crate::deletion::{delete, keys, remove_span};
use crate::resets::Resets;
use crate::row::{element_row, expiry_row, head_row, score_row};
use crate::{
    Added, Address, Cell, Entry, Head, Kind, Meeting, Op, PlainString, Reset, RowError, Rows, Sibling, Stamp, WriteName,
};
use crate::{bulk, document, late};

/// Applies a whole entry. Its dependencies must have been applied. Applying it again over a later state, followed by
/// all later entries, ends in that state again (recovery relies on it).
pub fn apply(rows: &mut dyn Rows, entry: &Entry) -> Result<(), RowError> {
    let stamp = entry.stamp();
    entry.ops.iter().try_for_each(|op| apply_op(rows, &stamp, op))
}

/// Applies one op of an entry.
pub fn apply_op(rows: &mut dyn Rows, stamp: &Stamp<'_>, op: &Op) -> Result<(), RowError> {
    // `Op::key` is `None` for a withheld op too, but here `None` means every key.
    if !matches!(op, Op::Withheld { .. } | Op::Answered { .. } | Op::Anchor { .. } | Op::Note(_)) {
        rows.touched(op.key().map(AsRef::as_ref));
    }
    match op {
        Op::Withheld { .. } | Op::Answered { .. } | Op::Anchor { .. } | Op::Note(_) => Ok(()),
        Op::Collapse { at, value, expires_ms, resets } => {
            StoredHead::read(rows, &at.key)?.collapse(rows, stamp, at, value, *expires_ms, resets);
            Ok(())
        }
        Op::Put { at, value, expires_ms, resets } if at.kind == Kind::String => {
            if expires_ms.is_none()
                && resets.is_empty()
                && let Some(plain) = PlainString::read(rows, stamp, &at.key)?
            {
                plain.put(rows, stamp, value);
                return Ok(());
            }
            change_head(rows, &at.key, |head| put_string(head, stamp, value, *expires_ms, resets))
        }
        Op::Put { at, value, resets, .. } if at.kind == Kind::Json => document::put(rows, stamp, at, value, resets),
        Op::Put { at, value, resets, .. } => {
            change_element(rows, at, None, |cell| cell.put(stamp, value.clone(), None, resets))
        }
        Op::PutOver { at, value, expires_ms, over, former } => {
            StoredHead::read(rows, &at.key)?.put_over(rows, stamp, at, value, *expires_ms, (over, former));
            Ok(())
        }
        Op::Add { at, added } if at.kind == Kind::Json => document::add(rows, stamp, at, added),
        Op::Add { at, added } => add(rows, stamp, at, added),
        Op::Remove { at, resets } => change_element(rows, at, None, |cell| cell.remove(stamp, resets)),
        Op::RemoveSpan { key, kind, from, to } => remove_span(rows, stamp, (key, *kind), from..to, &|_, _| true),
        Op::Delete { key, resets } => delete(rows, stamp, key, &Resets::new(resets), &|_, _| true),
        Op::Expire { key, at_ms } => change_head(rows, key, |head| {
            head.expire(stamp, *at_ms);
            Vec::new()
        }),
        Op::Clear { resets } => {
            bulk::remove_keys(rows, stamp, &Resets::new(resets))?;
            let keys = keys(rows, 0, &|_| true)?;
            // After a bulk removal few keys are left, and sorting the resets of all others would take long.
            let left: std::collections::HashSet<&Bytes> = keys.iter().collect();
            let resets: Vec<_> = resets.iter().filter(|cell| left.contains(&cell.at.key)).cloned().collect();
            let resets = Resets::new(&resets);
            keys.iter().try_for_each(|key| delete(rows, stamp, key, &resets, &|_, _| true))
        }
    }
}

/// Applies puts and removals of one map's elements like [`apply_op`], but changes the head only once.
pub fn apply_to_map(rows: &mut dyn Rows, stamp: &Stamp<'_>, key: &[u8], ops: &[Op]) -> Result<(), RowError> {
    rows.touched(Some(key));
    let stored = StoredHead::read(rows, key)?;
    let mut counted = stored.head.clone();
    let mut scanned = if ops.len() >= LOAD_OPS_MIN { scan_targets(rows, key, ops)? } else { Vec::new() }.into_iter();
    for op in ops {
        let (at, resets) = target_of(op);
        let row = element_row(key, Kind::Map, &at.field);
        let old = scanned.next().map_or_else(|| rows.get(&row), Ok)?;
        let (before, after) = change_cell(rows, at, row, old, |cell| match op {
            Op::Put { value, .. } => cell.put(stamp, value.clone(), None, resets),
            _ => cell.remove(stamp, resets),
        })?;
        counted.count(Kind::Map, before, after);
    }
    if counted.lengths != stored.head.lengths {
        stored.change(rows, key, |head| {
            *head = counted;
            Vec::new()
        });
    }
    Ok(())
}

fn target_of(op: &Op) -> (&Address, &[Reset]) {
    let (Op::Put { at, resets, .. } | Op::Remove { at, resets }) = op else { unreachable!("no op on an element") };
    (at, resets)
}

/// The present cells of the first ops, for as long as these name ascending elements with few others between them.
/// Loads and large updates do.
fn scan_targets(rows: &dyn Rows, key: &[u8], ops: &[Op]) -> Result<Vec<Option<Bytes>>, RowError> {
    let name = |at: usize| &target_of(&ops[at]).0.field[..];
    if !(1..ops.len()).all(|at| name(at - 1) < name(at)) {
        return Ok(Vec::new());
    }
    let [from, mut to] = [0, ops.len() - 1].map(|at| element_row(key, Kind::Map, name(at)));
    to.push(0);
    let (prefix, mut cells, mut others) = (from.len() - name(0).len(), Vec::with_capacity(ops.len()), 0);
    let is_dense = |cells: &Vec<_>, others| others <= cells.len() + 2;
    let stopped_at = rows.scan_within(&from..&to, false, &mut (ops.len() as u64), &mut |row, cell| {
        while name(cells.len()) < &row[prefix..] {
            cells.push(None);
        }
        if name(cells.len()) == &row[prefix..] {
            cells.push(Some(cell.clone()))
        } else {
            others += 1
        }
        is_dense(&cells, others)
    })?;
    if stopped_at.is_none() && is_dense(&cells, others) {
        cells.resize(ops.len(), None);
    }
    Ok(cells)
}

/// From this many ops on, one scan costs less than a lookup for each.
const LOAD_OPS_MIN: usize = 16;

/// A key's head row, read once to execute a write and apply it.
#[derive(Clone, Debug)]
pub struct StoredHead {
    row: Vec<u8>,
    bytes: Option<Bytes>,
    /// The decoded head; empty if there is no row.
    pub head: Head,
}

impl StoredHead {
    /// Reads the head row of a key.
    pub fn read(rows: &dyn Rows, key: &[u8]) -> Result<StoredHead, RowError> {
        let row = head_row(key);
        let bytes = rows.get(&row)?;
        let head = bytes.as_ref().map(Head::decode_shared).transpose()?.unwrap_or_default();
        Ok(StoredHead { row, bytes, head })
    }

    /// Whether the row exists.
    pub fn is_stored(&self) -> bool {
        self.bytes.is_some()
    }

    /// Applies an op on this key, without reading the head row again. The row must not have changed since it was read.
    pub fn apply(self, rows: &mut dyn Rows, stamp: &Stamp<'_>, op: &Op) -> Result<(), RowError> {
        match op {
            Op::Put { at, value, expires_ms, resets } if at.kind == Kind::String => {
                rows.touched(Some(&at.key));
                self.change(rows, &at.key, |head| put_string(head, stamp, value, *expires_ms, resets));
                Ok(())
            }
            Op::Collapse { at, value, expires_ms, resets } => {
                rows.touched(Some(&at.key));
                self.collapse(rows, stamp, at, value, *expires_ms, resets);
                Ok(())
            }
            Op::PutOver { at, value, expires_ms, over, former } => {
                rows.touched(Some(&at.key));
                self.put_over(rows, stamp, at, value, *expires_ms, (over, former));
                Ok(())
            }
            Op::Add { at, added } if at.kind == Kind::String => {
                rows.touched(Some(&at.key));
                self.change(rows, &at.key, |head| {
                    head.string.add(stamp, added);
                    Vec::new()
                });
                Ok(())
            }
            Op::Put { at, value, resets, .. } => {
                rows.touched(Some(&at.key));
                change_element(rows, at, Some(self), |cell| cell.put(stamp, value.clone(), None, resets))
            }
            Op::Remove { at, resets } => {
                rows.touched(Some(&at.key));
                change_element(rows, at, Some(self), |cell| cell.remove(stamp, resets))
            }
            other => apply_op(rows, stamp, other),
        }
    }

    fn collapse(
        self,
        rows: &mut dyn Rows,
        stamp: &Stamp<'_>,
        at: &Address,
        value: &Bytes,
        expires_ms: Option<u64>,
        resets: &[Reset],
    ) {
        let mut gone = Vec::new();
        self.change(rows, &at.key, |head| {
            gone = put_string(head, stamp, value, expires_ms, resets);
            Vec::new()
        });
        if !gone.is_empty() {
            rows.met(at, Meeting::Collapsed { gone: &gone, kept: value });
        }
    }

    fn put_over(
        self,
        rows: &mut dyn Rows,
        stamp: &Stamp<'_>,
        at: &Address,
        value: &Bytes,
        expires_ms: Option<u64>,
        (over, former): (&[Dot], &[WriteName]),
    ) {
        let mut gone = Vec::new();
        self.change(rows, &at.key, |head| {
            head.forget_expiry(stamp);
            gone = head.string.put_over(stamp, value.clone(), expires_ms, over, former);
            Vec::new()
        });
        if !gone.is_empty() {
            rows.met(at, Meeting::Replaced { gone: &gone, named: true });
        }
    }

    /// Changes the head. `change` returns the values that it replaced, if there were several.
    pub(crate) fn change(mut self, rows: &mut dyn Rows, key: &[u8], change: impl FnOnce(&mut Head) -> Vec<Sibling>) {
        let due_before = self.head.due_ms();
        let gone = change(&mut self.head);
        if !gone.is_empty() {
            let at = Address::string(Bytes::copy_from_slice(key));
            rows.met(&at, Meeting::Replaced { gone: &gone, named: false });
        }
        let standing = &self.head.string.siblings;
        if standing.len() > 1 {
            rows.met(&Address::string(Bytes::copy_from_slice(key)), Meeting::Standing(standing));
        }
        move_due(rows, key, due_before, self.head.due_ms());
        let old = self.bytes.as_ref();
        let new = if self.head.is_empty() { None } else { Some(encoded(|out| self.head.encode(out), old)) };
        if old != new.as_ref() {
            rows.replace(self.row, old, new);
        }
    }
}

fn put_string(
    head: &mut Head,
    stamp: &Stamp<'_>,
    value: &Bytes,
    expires_ms: Option<u64>,
    resets: &[Reset],
) -> Vec<Sibling> {
    head.forget_expiry(stamp);
    head.string.put(stamp, value.clone(), expires_ms, resets)
}

pub(crate) fn add(rows: &mut dyn Rows, stamp: &Stamp<'_>, at: &Address, added: &Added) -> Result<(), RowError> {
    match at.kind {
        Kind::String => change_head(rows, &at.key, |head| {
            head.string.add(stamp, added);
            Vec::new()
        }),
        _ => change_element(rows, at, None, |cell| {
            cell.add(stamp, added);
            Vec::new()
        }),
    }
}

fn change_head(
    rows: &mut dyn Rows,
    key: &[u8],
    change: impl FnOnce(&mut Head) -> Vec<Sibling>,
) -> Result<(), RowError> {
    StoredHead::read(rows, key)?.change(rows, key, change);
    Ok(())
}

fn move_due(rows: &mut dyn Rows, key: &[u8], before: Option<u64>, after: Option<u64>) {
    if before == after {
        return;
    }
    if let Some(due) = before {
        rows.replace(expiry_row(due, key), Some(&Bytes::new()), None);
    }
    if let Some(due) = after {
        rows.replace(expiry_row(due, key), None, Some(Bytes::new()));
    }
}

/// `stored` is the key's head, if the caller has read it already.
pub(crate) fn change_element(
    rows: &mut dyn Rows,
    at: &Address,
    stored: Option<StoredHead>,
    change: impl FnOnce(&mut Cell) -> Vec<Sibling>,
) -> Result<(), RowError> {
    let row = element_row(&at.key, at.kind, &at.field);
    let old = rows.get(&row)?;
    let (before, after) = change_cell(rows, at, row, old, change)?;
    if !before && !after {
        rows.removed_again(at);
    }
    if before == after {
        return Ok(());
    }
    let stored = match stored {
        Some(stored) => stored,
        None => StoredHead::read(rows, &at.key)?,
    };
    stored.change(rows, &at.key, |head| {
        head.count(at.kind, before, after);
        Vec::new()
    });
    Ok(())
}

/// Changes an element whose row was just read, but not the head that counts it. Returns whether the element existed
/// before, and whether it exists afterwards.
pub(crate) fn change_cell(
    rows: &mut dyn Rows,
    at: &Address,
    row: Vec<u8>,
    old: Option<Bytes>,
    change: impl FnOnce(&mut Cell) -> Vec<Sibling>,
) -> Result<(bool, bool), RowError> {
    let mut cell = old.clone().map(Cell::decode).transpose()?.unwrap_or_default();
    let score_before = if at.kind == Kind::Sorted { cell.score() } else { None };
    let gone = change(&mut cell);
    if !gone.is_empty() {
        rows.met(at, Meeting::Replaced { gone: &gone, named: false });
    }
    if cell.siblings.len() > 1 {
        rows.met(at, Meeting::Standing(&cell.siblings));
    }
    if at.kind == Kind::Sorted {
        move_score(rows, at, score_before, cell.score());
    }
    let (before, after) = (old.is_some(), !cell.is_empty());
    let new = if after { Some(encoded(|out| cell.encode(out), old.as_ref())) } else { None };
    if old != new {
        rows.replace(row, old.as_ref(), new);
    }
    if at.kind == Kind::Stream {
        match (before, after) {
            (false, true) => late::came(rows, &at.key, &at.field)?,
            (true, false) => late::gone(rows, &at.key, &at.field)?,
            _ => {}
        }
    }
    Ok((before, after))
}

fn move_score(rows: &mut dyn Rows, at: &Address, before: Option<f64>, after: Option<f64>) {
    if before.map(f64::to_bits) == after.map(f64::to_bits) {
        return;
    }
    if let Some(score) = before {
        rows.replace(score_row(&at.key, score, &at.field), Some(&Bytes::new()), None);
    }
    if let Some(score) = after {
        rows.replace(score_row(&at.key, score, &at.field), None, Some(Bytes::new()));
    }
}

fn encoded(encode: impl FnOnce(&mut Vec<u8>), old: Option<&Bytes>) -> Bytes {
    // The old row's size is a good guess for the new one's. The row table copies the row, so spare capacity is free.
    let mut out = Vec::with_capacity(old.map_or(256, |bytes| bytes.len() + 16));
    encode(&mut out);
    Bytes::from(out)
}
