//! Visits the cells of a range in order.

use bytes::Bytes;
use lc_core::Span;

use crate::place::{hash32_of, key_of_place, key_span, place_of};
use crate::row::{element_of, element_prefix, head_of, past};
use crate::{Head, Kind, Lengths, RowError, Rows};

/// One visited cell.
pub(super) struct Seen<'a> {
    pub key: &'a [u8],
    pub kind: Kind,
    pub field: &'a [u8],
    /// The encoded cell of an element; for a head, the string and the expiry, without lengths.
    pub bytes: &'a Bytes,
    /// The cell is a plain string, and its key has no other cells.
    pub alone: bool,
}

impl Seen<'_> {
    pub(super) fn place(&self) -> Vec<u8> {
        place_of(self.key, self.kind, self.field)
    }
}

/// A callback for one cell; true continues the walk.
type Visit<'a> = dyn FnMut(Seen<'_>) -> Result<bool, RowError> + 'a;

/// Visits the cells of a range in order until `visit` returns false. Returns the position of the first cell that was
/// not taken. Reads at most `space` cells, but at least one.
pub(super) fn walk(
    rows: &dyn Rows,
    span: &Span,
    wanted: &dyn Fn(&[u8]) -> bool,
    space: &mut usize,
    visit: &mut Visit<'_>,
) -> Result<Option<Bytes>, RowError> {
    let (mut outcome, mut begun) = (Ok(None), false);
    visit_heads(rows, &span.from, span, &mut |row, bytes| {
        let key = head_of(row);
        if *space == 0 && begun {
            outcome = Ok(Some(key_span(key).from.max(span.from.clone())));
            return false;
        }
        begun = true;
        *space = space.saturating_sub(1);
        if wanted(key) {
            outcome = walk_key(rows, span, row, bytes, space, visit);
        }
        matches!(outcome, Ok(None))
    })?;
    outcome
}

fn walk_key(
    rows: &dyn Rows,
    span: &Span,
    row: &[u8],
    bytes: &Bytes,
    space: &mut usize,
    visit: &mut Visit<'_>,
) -> Result<Option<Bytes>, RowError> {
    let key = head_of(row);
    let head = match Head::plain(bytes)? {
        Some(_) => None,
        None => Some(Head::decode(bytes.clone())?),
    };
    let cell = head.as_ref().and_then(head_cell);
    if let Some(cell) = if head.is_none() { Some(bytes) } else { cell.as_ref() }
        && holds_head(span, row)
        && !visit(Seen { key, kind: Kind::String, field: b"", bytes: cell, alone: head.is_none() })?
    {
        return Ok(Some(place_of(key, Kind::String, b"").into()));
    }
    let Some(head) = head else { return Ok(None) };
    for kind in Kind::COLLECTIONS.into_iter().filter(|&kind| head.length(kind) > 0) {
        let mut stopped = None;
        let mut outcome = Ok(true);
        scan_elements(rows, span, key, kind, &mut |place, field, bytes| {
            let full = std::mem::replace(space, space.saturating_sub(1)) == 0 && place > span.from.as_ref();
            if !full {
                outcome = visit(Seen { key, kind, field, bytes, alone: false });
            }
            if full || !matches!(outcome, Ok(true)) {
                stopped = Some(Bytes::copy_from_slice(place));
            }
            stopped.is_none()
        })?;
        outcome?;
        if stopped.is_some() {
            return Ok(stopped);
        }
    }
    Ok(None)
}

/// A callback for one element: its position, its field, its cell; true continues the scan.
type VisitElement<'a> = dyn FnMut(&[u8], &[u8], &Bytes) -> bool + 'a;

/// Visits the elements of one kind of a key that are in the range.
pub(crate) fn scan_elements(
    rows: &dyn Rows,
    span: &Span,
    key: &[u8],
    kind: Kind,
    visit: &mut VisitElement<'_>,
) -> Result<(), RowError> {
    let prefix = element_prefix(key, kind);
    let mut start = prefix.clone();
    if key_span(key).contains(&span.from) {
        // If the range begins inside a large key, start at that element, not at the first.
        match key_of_place(&span.from).2.split_first() {
            Some((&at, rest)) if at == kind as u8 => start.extend_from_slice(rest),
            Some((&at, _)) if at > kind as u8 => return Ok(()),
            _ => {}
        }
    }
    rows.scan(&start, &past(&prefix), &mut |row, bytes| {
        let field = element_of(row, prefix.len()).1;
        let place = place_of(key, kind, field);
        span.ends_after(&place) && visit(&place, field, bytes)
    })
}

/// Some keys of a range.
pub(crate) struct Heads {
    /// Head rows and their values.
    pub heads: Vec<(Bytes, Bytes)>,
    /// Further keys may follow.
    pub more: bool,
}

/// Reads a batch of the head rows in a range, for callers that change rows between batches.
pub(crate) fn heads_from(rows: &dyn Rows, from: &[u8], span: &Span) -> Result<Heads, RowError> {
    let (mut heads, mut bytes_left, mut more) = (Vec::new(), HEAD_BYTES_AT_ONCE, false);
    visit_heads(rows, from, span, &mut |row, bytes| {
        heads.push((Bytes::copy_from_slice(row), bytes.clone()));
        bytes_left = bytes_left.saturating_sub(row.len() + bytes.len());
        more = bytes_left == 0 || heads.len() == HEADS_AT_ONCE;
        !more
    })?;
    Ok(Heads { heads, more })
}

/// Visits the head rows of the keys that have a cell in the range, starting at a position.
fn visit_heads(
    rows: &dyn Rows,
    from: &[u8],
    span: &Span,
    visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
) -> Result<(), RowError> {
    let (hash, key, _) = key_of_place(from);
    let (mut start, end) = crate::row::head_span(hash);
    start.extend_from_slice(&key);
    rows.scan(&start, &end, &mut |row, bytes| {
        let hashed = row.get(1..).unwrap_or_default();
        // The start position may be just after this key.
        begins_within(span, head_of(row), hashed) && (!ends_behind(from, head_of(row), hashed) || visit(row, bytes))
    })
}

/// Whether a key begins before the range ends. `hashed` begins with the key's hash, which nearly always suffices.
fn begins_within(span: &Span, key: &[u8], hashed: &[u8]) -> bool {
    span.to.is_empty() || hash_is_less(hashed, &span.to) || span.ends_after(&key_span(key).from)
}

/// Whether a key's last position is at or after `place`.
pub(super) fn ends_behind(place: &[u8], key: &[u8], hashed: &[u8]) -> bool {
    hash_is_less(place, hashed) || key_span(key).ends_after(place)
}

/// Whether the key of this head row has any position in the range.
pub(crate) fn meets(span: &Span, row: &[u8]) -> bool {
    let hashed = row.get(1..).unwrap_or_default();
    ends_behind(&span.from, head_of(row), hashed) && begins_within(span, head_of(row), hashed)
}

/// Whether the head's own cell is in the range.
pub(crate) fn holds_head(span: &Span, row: &[u8]) -> bool {
    let hashed = row.get(1..).unwrap_or_default();
    let inside = |hashed| (span.from.is_empty() || hash_is_less(&span.from, hashed)) && hash_is_less(hashed, &span.to);
    inside(hashed) || span.contains(&place_of(head_of(row), Kind::String, b""))
}

/// Whether the hash of `one` is complete and lower than that of `other`, so that every position with this hash is
/// lower.
fn hash_is_less(one: &[u8], other: &[u8]) -> bool {
    one.first_chunk::<4>().zip(other.first_chunk::<4>()).is_some_and(|(one, other)| one < other)
}

/// The head without its lengths, which count other cells; `None` if the rest is empty.
fn head_cell(head: &Head) -> Option<Bytes> {
    let head = Head { lengths: Lengths::default(), ..head.clone() };
    let mut out = Vec::new();
    head.encode(&mut out);
    (!head.is_empty()).then(|| out.into())
}

pub(super) fn row_hash(row: &[u8]) -> u32 {
    hash32_of(row.get(1..).unwrap_or_default())
}

const HEADS_AT_ONCE: usize = 1024;
const HEAD_BYTES_AT_ONCE: usize = 128 << 10;
