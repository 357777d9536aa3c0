//! Applies an entry cell by cell, only where its effect is missing.

use std::ops::Range;

use bytes::Bytes;
use lc_core::{Dot, Span};

use crate::apply::{apply, apply_op};
use crate::deletion::{delete, keys, remove_span};
use crate::head::write_head;
use crate::place::{key_of_place, key_span, place_at, place_of};
use crate::resets::Resets;
use crate::row::head_row;
use crate::{Contexts, Entry, Head, Kind, Op, RowError, Rows, Stamp};

/// Applies an entry that arrived by journal, except to cells whose context covers it: there its effect is in the rows
/// already, or was replaced. The entry's dependencies must have been applied.
pub fn apply_outside(rows: &mut dyn Rows, entry: &Entry, contexts: &Contexts) -> Result<(), RowError> {
    if !contexts.cover_somewhere(entry.dot) {
        return apply(rows, entry);
    }
    apply_within(rows, entry, &Span::all(), &|place| !contexts.covers(place, entry.dot))
}

/// Applies one op of an entry like [`apply_outside`], for callers that leave out some of its ops.
pub fn apply_op_outside(rows: &mut dyn Rows, entry: &Entry, op: &Op, contexts: &Contexts) -> Result<(), RowError> {
    if !contexts.cover_somewhere(entry.dot) {
        return apply_op(rows, &entry.stamp(), op);
    }
    let open = |place: &[u8]| !contexts.covers(place, entry.dot);
    Within { stamp: entry.stamp(), span: &Span::all(), open: &open }.apply(rows, op)
}

/// Applies an entry only to the `open` cells of a range.
pub(crate) fn apply_within(
    rows: &mut dyn Rows,
    entry: &Entry,
    span: &Span,
    open: &dyn Fn(&[u8]) -> bool,
) -> Result<(), RowError> {
    let within = Within { stamp: entry.stamp(), span, open };
    // A long write has many ops on one key, which most ranges do not contain.
    let may_meet = |ops: &&[Op]| ops.len() == 1 || ops[0].key().is_none_or(|key| key_span(key).meet(span).is_some());
    crate::key_runs(&entry.ops).filter(may_meet).flatten().try_for_each(|op| within.apply(rows, op))
}

/// Removes from the cells of a range the values of other replicas that a write of this replica had replaced. Own values
/// stay, so this may be done at any time after the write.
pub(crate) fn replace_within(
    rows: &mut dyn Rows,
    entry: &Entry,
    span: &Span,
    settles: &dyn Fn(&[u8]) -> bool,
) -> Result<(), RowError> {
    // With sequence 0 the stamp covers only the entry's dependencies, so this replica's own values stay.
    let stamp = Stamp { dot: Dot::new(entry.dot.replica, 0), ..entry.stamp() };
    let within = Within { stamp, span, open: &|place| settles(&key_of_place(place).1) };
    entry.ops.iter().try_for_each(|op| within.replace(rows, op))
}

struct Within<'a> {
    stamp: Stamp<'a>,
    span: &'a Span,
    open: &'a dyn Fn(&[u8]) -> bool,
}

impl Within<'_> {
    fn apply(&self, rows: &mut dyn Rows, op: &Op) -> Result<(), RowError> {
        match op {
            Op::Put { at, .. }
            | Op::PutOver { at, .. }
            | Op::Collapse { at, .. }
            | Op::Add { at, .. }
            | Op::Remove { at, .. } => self.apply_at(rows, &place_at(at), op),
            Op::Expire { key, .. } => self.apply_at(rows, &place_of(key, Kind::String, b""), op),
            Op::RemoveSpan { key, kind, from, to } => self.remove_span(rows, (key, *kind), from..to),
            Op::Delete { key, resets } => self.delete(rows, key, &Resets::new(resets)),
            Op::Clear { resets } => self.clear(rows, &Resets::new(resets)),
            Op::Withheld { .. } | Op::Answered { .. } | Op::Anchor { .. } | Op::Note(_) => Ok(()),
        }
    }

    fn replace(&self, rows: &mut dyn Rows, op: &Op) -> Result<(), RowError> {
        match op {
            Op::Put { at, resets, .. } | Op::Collapse { at, resets, .. } if at.kind == Kind::String => self
                .replace_head(rows, &at.key, |head| {
                    head.forget_expiry(&self.stamp);
                    head.string.remove(&self.stamp, resets);
                }),
            Op::Put { at, resets, .. } | Op::Collapse { at, resets, .. } => {
                let resets = resets.clone();
                self.apply_at(rows, &place_at(at), &Op::Remove { at: at.clone(), resets })
            }
            Op::PutOver { at, over, .. } => self.replace_head(rows, &at.key, |head| {
                head.forget_expiry(&self.stamp);
                head.string.siblings.retain(|sibling| !(over.contains(&sibling.dot) && self.stamp.saw(sibling.dot)));
            }),
            Op::Expire { key, at_ms } => self.replace_head(rows, key, |head| {
                head.expire(&self.stamp, *at_ms);
                head.expiry.retain(|choice| choice.dot != self.stamp.dot);
            }),
            Op::Remove { .. } | Op::RemoveSpan { .. } | Op::Delete { .. } | Op::Clear { .. } => self.apply(rows, op),
            Op::Add { .. } | Op::Withheld { .. } | Op::Answered { .. } | Op::Anchor { .. } | Op::Note(_) => Ok(()),
        }
    }

    fn replace_head(&self, rows: &mut dyn Rows, key: &Bytes, change: impl FnOnce(&mut Head)) -> Result<(), RowError> {
        let Some(old) = rows.get(&head_row(key))?.filter(|_| self.touches(&place_of(key, Kind::String, b""))) else {
            return Ok(());
        };
        let before = Head::decode(old.clone())?;
        let mut head = before.clone();
        change(&mut head);
        if write_head(rows, key, Some(&old), before.due_ms(), &head) {
            rows.touched(Some(key));
        }
        Ok(())
    }

    fn touches(&self, place: &[u8]) -> bool {
        self.span.contains(place) && (self.open)(place)
    }

    fn apply_at(&self, rows: &mut dyn Rows, place: &[u8], op: &Op) -> Result<(), RowError> {
        if self.touches(place) { apply_op(rows, &self.stamp, op) } else { Ok(()) }
    }

    fn remove_span(
        &self,
        rows: &mut dyn Rows,
        (key, kind): (&Bytes, Kind),
        names: Range<&Bytes>,
    ) -> Result<(), RowError> {
        if self.span.meet(&key_span(key)).is_none() {
            return Ok(());
        }
        rows.touched(Some(key));
        let open = |kind: Kind, field: &[u8]| self.touches(&place_of(key, kind, field));
        remove_span(rows, &self.stamp, (key, kind), names, &open)
    }

    /// Deletes a key, cell by cell.
    fn delete(&self, rows: &mut dyn Rows, key: &Bytes, resets: &Resets<'_>) -> Result<(), RowError> {
        if self.span.meet(&key_span(key)).is_none() {
            return Ok(());
        }
        rows.touched(Some(key));
        delete(rows, &self.stamp, key, resets, &|kind, field| self.touches(&place_of(key, kind, field)))
    }

    fn clear(&self, rows: &mut dyn Rows, resets: &Resets<'_>) -> Result<(), RowError> {
        let first = key_of_place(&self.span.from).0;
        let keys = keys(rows, first, &|key| self.span.ends_after(&key_span(key).from))?;
        keys.iter().try_for_each(|key| self.delete(rows, key, resets))
    }
}
