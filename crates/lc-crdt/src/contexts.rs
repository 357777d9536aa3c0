//! Version vectors of single ranges of records, where they are ahead of the replica's own vector.
//!
//! Records from a state transfer carry the version vector that they stand for. Until the replica's own vector covers
//! it, that vector is kept as the range's context. An entry that the context covers has had its effect in the range
//! already, or was replaced there; applying it again would bring back deleted values.
//!
//! Contexts are kept as rows beside the records, so that both are written in the same batch:
//!
//! ```text
//! m 0 "context" place   ->  1  round varint  to bytes  vector  owed vector
//! ```
//!
//! A range is *torn* if a crash lost records on which a write of this replica was based: the write is in the journal,
//! but the records that it saw are not in the rows. Until they are installed again, the rows match no replica with this
//! vector. So the range must not be sent, nor be called equal to another replica's. The writes are kept until then:
//!
//! ```text
//! m 0 "torn" sequence u64 be  ->  entry
//! ```

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Dot, Span, VersionVector};

use crate::outside::replace_within;
use crate::place::{PLACE_BYTES_MAX, key_span};
use crate::{Entry, Incoming, Op, RowError, Rows};

/// Ranges and their contexts, in memory as in the rows. They do not overlap.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Contexts {
    pieces: BTreeMap<Bytes, Piece>,
    /// Writes that saw records lost in a crash, by their sequence.
    torn: BTreeMap<u64, Entry>,
    round: u64,
}

#[derive(Clone, PartialEq, Debug)]
struct Piece {
    to: Bytes,
    vector: VersionVector,
    /// The entries that writes in this range saw and a crash lost; empty: the range is not torn.
    owed: VersionVector,
    /// The catch-up that installed the range. A catch-up that starts over does not count the ranges of earlier ones as
    /// done.
    round: u64,
}

impl Contexts {
    /// Reads the contexts from the rows.
    pub fn open(rows: &dyn Rows) -> Result<Contexts, RowError> {
        let mut contexts = Contexts::default();
        each_row(rows, CONTEXT_ROW, &mut |place, bytes| {
            let piece = Piece::decode(bytes)?;
            contexts.round = contexts.round.max(piece.round);
            contexts.pieces.insert(place, piece);
            Ok(())
        })?;
        each_row(rows, TORN_ROW, &mut |_, bytes| {
            let entry = Entry::decode(bytes)?;
            contexts.torn.insert(entry.dot.seq, entry);
            Ok(())
        })?;
        Ok(contexts)
    }

    /// Whether there are no contexts, so that the replica's own vector holds for all records.
    pub fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    /// The number of ranges with a context.
    pub fn len(&self) -> usize {
        self.pieces.len()
    }

    /// The number of the current or last catch-up.
    pub fn round(&self) -> u64 {
        self.round
    }

    /// Begins a catch-up: ranges of earlier ones keep their contexts, but are not done.
    pub fn begin(&mut self, round: u64) {
        self.round = self.round.max(round);
    }

    /// Whether an entry's effect on the cell at `place` is in the rows already, or was replaced.
    pub fn covers(&self, place: &[u8], dot: Dot) -> bool {
        self.at(place).is_some_and(|(_, piece)| piece.vector.covers(dot))
    }

    /// Whether any range's context covers an entry.
    pub fn cover_somewhere(&self, dot: Dot) -> bool {
        self.pieces.values().any(|piece| piece.vector.covers(dot))
    }

    /// The entries covered throughout all `spans`: a write there may claim to have seen them. For all records, it is
    /// the vector that the replica may report as applied once everything is installed. `applied` is covered everywhere.
    pub fn least(&self, spans: &[Span], applied: &VersionVector) -> VersionVector {
        let mut least: Option<VersionVector> = None;
        for span in spans {
            self.walk(span, |_, piece| {
                let mut vector = applied.clone();
                piece.into_iter().for_each(|piece| vector.merge(&piece.vector));
                least = Some(least.take().map_or(vector.clone(), |least| meet(&least, &vector)));
            });
        }
        let mut least = least.unwrap_or_default();
        least.merge(applied);
        least
    }

    /// The entries covered anywhere in a range. A sender must have all of them if its records are to replace the local
    /// ones, and a reader of the range may have seen them.
    pub fn most(&self, span: &Span, applied: &VersionVector) -> VersionVector {
        let mut most = applied.clone();
        self.walk(span, |_, piece| {
            if let Some(piece) = piece {
                most.merge(&piece.vector);
            }
        });
        most
    }

    /// The first part of a range in which the covered entries are the same throughout, and these entries. The part is
    /// either torn as a whole or not at all.
    pub fn even(&self, span: &Span, applied: &VersionVector) -> (Span, VersionVector) {
        let mut first: Option<(Span, VersionVector, bool)> = None;
        let mut ended = false;
        self.walk(span, |part, piece| {
            let (mut vector, mut torn) = (applied.clone(), false);
            if let Some(piece) = piece {
                vector.merge(&piece.vector);
                torn = !piece.owed.is_empty();
            }
            match &mut first {
                None => first = Some((part.clone(), vector, torn)),
                Some((whole, covered, of_first)) if !ended && (&*covered, *of_first) == (&vector, torn) => {
                    whole.to = part.to.clone();
                }
                Some(_) => ended = true,
            }
        });
        first.map_or_else(|| (span.clone(), applied.clone()), |(span, covered, _)| (span, covered))
    }

    /// The parts of `span` that the current catch-up has not done yet.
    pub fn left(&self, span: &Span) -> Vec<Span> {
        let mut left: Vec<Span> = Vec::new();
        self.walk(span, |part, piece| {
            if piece.is_some_and(|piece| piece.round == self.round) {
                return;
            }
            match left.last_mut() {
                Some(last) if last.to == part.from => last.to = part.to.clone(),
                _ => left.push(part.clone()),
            }
        });
        left
    }

    /// Adds `vector` to the context of a range. Neighbours with the same context become one row. A torn part is
    /// repaired if the vector covers the entries that the crash lost.
    pub fn cover(&mut self, rows: &mut dyn Rows, span: &Span, vector: &VersionVector) -> Result<(), RowError> {
        let mut parts = Vec::new();
        self.walk(span, |part, piece| {
            let mut new = Piece { to: part.to.clone(), vector: vector.clone(), ..Piece::of(self.round) };
            if let Some(piece) = piece {
                new.vector.merge(&piece.vector);
                if !vector.covers_all(&piece.owed) {
                    (new.owed, new.round) = (piece.owed.clone(), 0);
                }
            }
            parts.push((part.from.clone(), new));
        });
        self.cut(rows, span)?;
        for (from, piece) in parts {
            self.set(rows, from, piece)?;
        }
        self.unite(rows, span)?;
        if !self.torn.is_empty() && self.pieces.values().all(|piece| piece.owed.is_empty()) {
            let torn = std::mem::take(&mut self.torn);
            torn.keys().try_for_each(|seq| put_row(rows, torn_row(*seq), None))?;
        }
        Ok(())
    }

    /// Called after a crash: marks ranges as torn that this entry touched, if the entries that it saw there are
    /// missing. Call it for every entry committed here that the journal has beyond the rows, in their order. `applied` is
    /// the replica's vector before the entry.
    pub fn tear(&mut self, rows: &mut dyn Rows, entry: &Entry, applied: &VersionVector) -> Result<(), RowError> {
        let of_others = entry.deps.iter().filter(|(replica, _)| *replica != entry.dot.replica);
        let beyond: VersionVector = of_others.filter(|(replica, seq)| applied.get(*replica) < *seq).collect();
        let mut tears = false;
        for op in entry.ops.iter().filter(|op| !matches!(op, Op::Withheld { .. } | Op::Anchor { .. } | Op::Note(_))) {
            let span = op.key().map_or_else(Span::all, |key| key_span(key));
            let mut parts = Vec::new();
            self.walk(&span, |part, piece| {
                let mut torn = piece.cloned().unwrap_or_else(|| Piece::of(0));
                if !torn.vector.covers_all(&beyond) {
                    torn.owed.merge(&beyond);
                    parts.push((part.clone(), Piece { to: part.to.clone(), round: 0, ..torn }));
                }
            });
            tears |= !parts.is_empty();
            for (part, piece) in parts {
                self.cut(rows, &part)?;
                self.set(rows, part.from, piece)?;
            }
        }
        if tears {
            let mut bytes = Vec::new();
            entry.encode(&mut bytes);
            put_row(rows, torn_row(entry.dot.seq), Some(bytes.into()))?;
            self.torn.insert(entry.dot.seq, entry.clone());
        }
        Ok(())
    }

    /// Called after a merge and before [`Contexts::cover`]: the records that a crash had lost are back, so the writes
    /// that replaced them are applied to them again.
    pub fn repair(&self, rows: &mut dyn Rows, incoming: &Incoming<'_>) -> Result<(), RowError> {
        self.torn.values().try_for_each(|entry| replace_within(rows, entry, incoming.span, incoming.settles))
    }

    /// Repairs all torn ranges, if every lost entry has arrived again by journal: the writes that had replaced the lost
    /// records replace them again. Returns false if some of the entries are not `applied` yet.
    pub fn repair_applied(&mut self, rows: &mut dyn Rows, applied: &VersionVector) -> Result<bool, RowError> {
        if !applied.covers_all(&self.owed(&Span::all())) {
            return Ok(false);
        }
        for span in self.torn_in(&Span::all()) {
            self.torn.values().try_for_each(|entry| replace_within(rows, entry, &span, &|_| true))?;
            self.cover(rows, &span, applied)?;
        }
        Ok(true)
    }

    /// Whether any part of a range is torn.
    pub fn is_torn(&self, span: &Span) -> bool {
        let mut torn = false;
        self.walk(span, |_, piece| torn |= piece.is_some_and(|piece| !piece.owed.is_empty()));
        torn
    }

    /// The torn parts of a range, in order.
    pub fn torn_in(&self, span: &Span) -> Vec<Span> {
        let mut torn = Vec::new();
        self.walk(span, |part, piece| {
            if piece.is_some_and(|piece| !piece.owed.is_empty()) {
                torn.push(part.clone());
            }
        });
        torn
    }

    /// The ranges whose context has entries beyond `vector`.
    pub fn beyond<'a>(&'a self, vector: &'a VersionVector) -> impl Iterator<Item = Span> + 'a {
        let more = self.pieces.iter().filter(|(_, piece)| !vector.covers_all(&piece.vector));
        more.map(|(from, piece)| Span { from: from.clone(), to: piece.to.clone() })
    }

    /// The entries that a sender must have, so that its records of a range can be merged with the local ones: those
    /// that writes here saw and a crash lost. Empty if no part of the range is torn.
    pub fn owed(&self, span: &Span) -> VersionVector {
        let mut owed = VersionVector::new();
        self.walk(span, |_, piece| piece.into_iter().for_each(|piece| owed.merge(&piece.owed)));
        owed
    }

    /// Removes contexts that the replica's own vector covers; after a catch-up that is all of them. Torn ranges keep
    /// theirs.
    pub fn settle(&mut self, rows: &mut dyn Rows, applied: &VersionVector) -> Result<(), RowError> {
        let covered =
            self.pieces.iter().filter(|(_, piece)| piece.owed.is_empty() && applied.covers_all(&piece.vector));
        let gone: Vec<Bytes> = covered.map(|(from, _)| from.clone()).collect();
        gone.iter().try_for_each(|from| self.remove(rows, from))
    }

    fn at(&self, place: &[u8]) -> Option<(&Bytes, &Piece)> {
        let upto = (Bound::Unbounded, Bound::Included(place));
        let (from, piece) = self.pieces.range::<[u8], _>(upto).next_back()?;
        if piece.to.is_empty() || place < piece.to.as_ref() { Some((from, piece)) } else { None }
    }

    /// Visits the parts of a range in order, with the context of each.
    fn walk(&self, span: &Span, mut visit: impl FnMut(&Span, Option<&Piece>)) {
        let mut from = span.from.clone();
        let first = self.at(&span.from).map_or_else(|| span.from.clone(), |(from, _)| from.clone());
        for (start, piece) in self.pieces.range(first..) {
            if !span.ends_after(start) {
                break;
            }
            let whole = Span { from: start.clone(), to: piece.to.clone() };
            let Some(part) = whole.meet(span) else { continue };
            if from < part.from {
                visit(&Span { from, to: part.from.clone() }, None);
            }
            visit(&part, Some(piece));
            if part.to.is_empty() || part.to == span.to {
                return;
            }
            from = part.to;
        }
        visit(&Span { from, to: span.to.clone() }, None);
    }

    /// Splits pieces at both ends of a range.
    fn cut(&mut self, rows: &mut dyn Rows, span: &Span) -> Result<(), RowError> {
        self.cut_at(rows, &span.from)?;
        if span.to.is_empty() { Ok(()) } else { self.cut_at(rows, &span.to) }
    }

    /// Splits the piece that contains `place`, so that a piece begins there.
    fn cut_at(&mut self, rows: &mut dyn Rows, place: &Bytes) -> Result<(), RowError> {
        let Some((from, piece)) = self.at(place).filter(|(from, _)| *from != place) else { return Ok(()) };
        let (from, mut before) = (from.clone(), piece.clone());
        let after = before.clone();
        before.to = place.clone();
        self.set(rows, from, before)?;
        self.set(rows, place.clone(), after)
    }

    /// Unites adjacent pieces with the same context, in and around a range.
    fn unite(&mut self, rows: &mut dyn Rows, span: &Span) -> Result<(), RowError> {
        let before = (Bound::Unbounded, Bound::Excluded(span.from.clone()));
        let mut last =
            self.pieces.range(before).next_back().map_or_else(|| span.from.clone(), |(from, _)| from.clone());
        let touching = self.pieces.range((Bound::Excluded(last.clone()), Bound::Unbounded));
        let touching = touching.take_while(|(from, _)| span.to.is_empty() || **from <= span.to);
        let starts: Vec<Bytes> = touching.map(|(from, _)| from.clone()).collect();
        for from in starts {
            let (Some(one), Some(next)) = (self.pieces.get(&last), self.pieces.get(&from)) else {
                last = from;
                continue;
            };
            if one.to == from && one.says_what(next) {
                let united = Piece { to: next.to.clone(), ..one.clone() };
                self.remove(rows, &from)?;
                self.set(rows, last.clone(), united)?;
            } else {
                last = from;
            }
        }
        Ok(())
    }

    fn set(&mut self, rows: &mut dyn Rows, from: Bytes, piece: Piece) -> Result<(), RowError> {
        put_row(rows, context_row(&from), Some(piece.encode()))?;
        self.pieces.insert(from, piece);
        Ok(())
    }

    fn remove(&mut self, rows: &mut dyn Rows, from: &Bytes) -> Result<(), RowError> {
        put_row(rows, context_row(from), None)?;
        self.pieces.remove(from);
        Ok(())
    }
}

impl Piece {
    /// A piece without covered entries.
    fn of(round: u64) -> Piece {
        Piece { to: Bytes::new(), vector: VersionVector::new(), owed: VersionVector::new(), round }
    }

    fn says_what(&self, other: &Piece) -> bool {
        (&self.vector, &self.owed, self.round) == (&other.vector, &other.owed, other.round)
    }

    fn encode(&self) -> Bytes {
        let mut out = vec![CONTEXT_VERSION];
        put_varint(&mut out, self.round);
        put_bytes(&mut out, &self.to);
        self.vector.encode(&mut out);
        self.owed.encode(&mut out);
        out.into()
    }

    fn decode(bytes: Bytes) -> Result<Piece, Malformed> {
        let mut reader = Reader::new(bytes);
        reader.version(CONTEXT_VERSION, "context version")?;
        let round = reader.varint("round of a context")?;
        let to = reader.bytes(PLACE_BYTES_MAX, "end of a context")?;
        let vector = VersionVector::decode(&mut reader)?;
        let owed = VersionVector::decode(&mut reader)?;
        reader.end("context")?;
        Ok(Piece { to, vector, owed, round })
    }
}

/// The entries that both vectors cover.
fn meet(one: &VersionVector, other: &VersionVector) -> VersionVector {
    one.iter().map(|(replica, seq)| (replica, seq.min(other.get(replica)))).collect()
}

fn context_row(place: &[u8]) -> Vec<u8> {
    [CONTEXT_ROW, place].concat()
}

fn torn_row(seq: u64) -> Vec<u8> {
    [TORN_ROW, &seq.to_be_bytes()].concat()
}

fn put_row(rows: &mut dyn Rows, row: Vec<u8>, new: Option<Bytes>) -> Result<(), RowError> {
    let old = rows.get(&row)?;
    if old != new {
        rows.replace(row, old.as_ref(), new);
    }
    Ok(())
}

/// Visits the rows whose keys begin with a name: the rest of each key, and the row's bytes.
fn each_row(
    rows: &dyn Rows,
    name: &[u8],
    visit: &mut dyn FnMut(Bytes, Bytes) -> Result<(), Malformed>,
) -> Result<(), RowError> {
    let mut outcome = Ok(());
    rows.scan(name, &crate::past(name), &mut |row, bytes| {
        outcome = visit(Bytes::copy_from_slice(&row[name.len()..]), bytes.clone());
        outcome.is_ok()
    })?;
    Ok(outcome?)
}

const TORN_ROW: &[u8] = b"m\0torn";
const CONTEXT_ROW: &[u8] = b"m\0context";
const CONTEXT_VERSION: u8 = 1;

#[cfg(test)]
mod tests;
