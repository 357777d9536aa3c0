//! Keys whose contents this node does not know, because some of their rows are unreadable. They are not absent.
//! Commands on them are refused until another region has sent their records.
//!
//! Keys are missing as a whole, except for SQL maps (maps.rs). The list has ranges in the order in which records are sent:
//!
//! ```text
//! m 0 "missing"  ->  1  count varint  span...
//! ```

mod maps;

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::Span;
use lc_core::wire::{Malformed, Reader, put_varint};
use lc_crdt::{
    Head, Kind, Op, PLACE_BYTES_MAX, RowError, element_prefix, expiry_of, expiry_row, hash_span, head_of, key_of_row,
    key_of_span, key_span, past, place_of, score_prefix,
};
use lc_policy::SqlKey;
use lc_store::{Gap, Store};

pub(crate) use maps::{element_span, headless_maps, marker_span};

/// Ranges of missing keys and elements, in order; no two of them touch. A clone is cheap.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Missing {
    spans: Arc<[Span]>,
    /// The keys of the ranges that lie within one key.
    keys: Arc<[Vec<u8>]>,
    /// Whether there are ranges of hashes too, whose keys are unknown.
    has_unknown_keys: bool,
}

/// The keys that were missing when a snapshot was taken, and the error for reading them.
pub(crate) struct MissingRows {
    pub keys: Missing,
    pub error: RowError,
}

impl MissingRows {
    pub(crate) fn check_row(&self, row: &[u8]) -> Result<(), RowError> {
        if !self.keys.is_empty() && self.keys.has_row(row) { Err(self.error.clone()) } else { Ok(()) }
    }

    pub(crate) fn check_scan(&self, from: &[u8], to: &[u8]) -> Result<(), RowError> {
        if !self.keys.is_empty() && self.keys.hides(from..to) { Err(self.error.clone()) } else { Ok(()) }
    }
}

impl Missing {
    pub(crate) fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    pub(crate) fn spans(&self) -> &[Span] {
        &self.spans
    }

    /// Adds ranges; they may overlap.
    pub(crate) fn add(&mut self, more: impl IntoIterator<Item = Span>) {
        let mut spans: Vec<Span> = self.spans.iter().cloned().chain(more).collect();
        spans.sort();
        spans.dedup_by(|next, before| {
            let touches = before.to.is_empty() || next.from <= before.to;
            if touches && !before.to.is_empty() && (next.to.is_empty() || next.to > before.to) {
                before.to = std::mem::take(&mut next.to);
            }
            touches
        });
        maps::join_closest(&mut spans, BYTES_MAX);
        let (mut keys, mut hash_ranges, mut rest) = (Vec::new(), 0, spans.as_slice());
        while let Some((span, later)) = rest.split_first() {
            rest = later;
            let Some(key) = key_of_span(span).or_else(|| maps::map_of(span)) else {
                hash_ranges += 1;
                continue;
            };
            let of_key = key_span(&key);
            rest = &rest[rest.partition_point(|span| of_key.contains_all(span))..];
            keys.push(key);
        }
        *self = match keys.len() + hash_ranges > KEYS_MAX {
            true => Missing { spans: [Span::all()].into(), keys: Arc::default(), has_unknown_keys: true },
            false => Missing { spans: spans.into(), keys: keys.into(), has_unknown_keys: hash_ranges > 0 },
        };
    }

    /// The keys that are missing at least in part, if all of them are known.
    pub(crate) fn keys(&self) -> Option<&[Vec<u8>]> {
        (!self.has_unknown_keys).then_some(&*self.keys)
    }

    /// The maps of which only some elements are missing.
    pub(crate) fn partial_maps(&self) -> Vec<Vec<u8>> {
        self.keys.iter().filter(|key| !self.has_whole(key)).cloned().collect()
    }

    /// Whether rows of a SQL database's partition may be missing.
    pub(crate) fn touches_sql_table(&self, table: &str) -> bool {
        let is_of_table = |key: &Vec<u8>| SqlKey::parse(key).is_some_and(|(name, _)| name == table.as_bytes());
        self.keys().is_none_or(|keys| keys.iter().any(is_of_table))
    }

    /// Whether an op changes something that is missing.
    #[inline]
    pub(crate) fn has_target_of(&self, op: &Op) -> bool {
        !self.is_empty()
            && match maps::element_place(op) {
                Some(place) => self.contains(&place),
                None => op.key().map_or(matches!(op, Op::Clear { .. }), |key| self.has(key)),
            }
    }

    /// Whether a key is missing with its head and all its elements.
    pub(crate) fn has_whole(&self, key: &[u8]) -> bool {
        !self.is_empty() && self.contains(&place_of(key, Kind::String, b""))
    }

    /// Whether any part of a key is missing.
    pub(crate) fn has(&self, key: &[u8]) -> bool {
        !self.is_empty() && self.touches(&key_span(key))
    }

    /// Whether any key of a range is missing.
    pub(crate) fn touches(&self, span: &Span) -> bool {
        self.first_ending_after(&span.from).is_some_and(|other| other.meet(span).is_some())
    }

    fn contains(&self, place: &[u8]) -> bool {
        self.first_ending_after(place).is_some_and(|span| span.contains(place))
    }

    fn first_ending_after(&self, place: &[u8]) -> Option<&Span> {
        self.spans.get(self.spans.partition_point(|span| !span.ends_after(place)))
    }

    /// Whether the value of a row is unknown.
    pub(crate) fn has_row(&self, row: &[u8]) -> bool {
        !self.is_empty()
            && match maps::element_of_row(row) {
                Some((key, name)) => self.contains(&place_of(key, Kind::Map, name)),
                None => key_of_any(row).is_some_and(|key| self.has_whole(key)),
            }
    }

    /// Whether a scan of these rows would skip missing keys as if they were absent. A scan over several kinds of rows
    /// only sums up the rows that are here, so nothing is hidden from it.
    pub(crate) fn hides(&self, rows: Range<&[u8]>) -> bool {
        if self.is_empty() {
            return false;
        }
        match (rows.start.first(), rows.end.first()) {
            (Some(b'h'), Some(b'h')) => self.touches(&heads(rows.start, Some(rows.end))),
            (Some(b'h'), Some(b'i')) if rows.end.len() == 1 => self.touches(&heads(rows.start, None)),
            (Some(start @ (b'e' | b'z')), Some(end)) if start == end => match maps::element_of_row(rows.start) {
                Some((key, _)) => self.touches(&maps::span_of_rows(key, rows.start, Some(rows.end))),
                None => key_of_any(rows.start).is_some_and(|key| self.has(key)),
            },
            _ => false,
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        put_varint(&mut out, self.spans.len() as u64);
        self.spans.iter().for_each(|span| span.encode(&mut out));
        out.into()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Missing, Malformed> {
        let mut reader = Reader::new(bytes);
        reader.version(VERSION, "version of missing ranges")?;
        let count = reader.varint("count of missing ranges")?;
        let spans = (0..count).map(|_| Span::decode(&mut reader, PLACE_BYTES_MAX)).collect::<Result<Vec<_>, _>>()?;
        reader.end("missing ranges")?;
        let mut missing = Missing::default();
        missing.add(spans);
        Ok(missing)
    }

    /// The keys and elements that may have had a row in one of the gaps, which are in order.
    /// The [`headless_maps`] lose only their elements in the gaps.
    pub(crate) fn of(store: &dyn Store, gaps: &[Gap], headless: &[Vec<u8>]) -> Result<Missing, lc_store::Error> {
        let mut spans = lost_heads(gaps);
        for map in headless.iter().map(|key| key_span(key)) {
            let around: Vec<Span> = spans.extract_if(.., |span| span.contains_all(&map)).collect();
            spans.extend(around.iter().flat_map(|span| span.without(&map)));
        }
        // The neighbours of a gap do not show which element rows were in it, but a key's head shows which rows the key has.
        let others: Vec<&Gap> = gaps.iter().filter(|gap| is_of_others(gap)).collect();
        spans.extend(headless.iter().flat_map(|key| maps::spans_in_gaps(key, &others)));
        if !others.is_empty() {
            for row in heads_between(store, gaps) {
                let (row, value) = row?;
                let key = head_of(&row);
                match Head::decode(value) {
                    Ok(head) if head.length(Kind::Map) > 0 => spans.extend(maps::spans_in_gaps(key, &others)),
                    Ok(head) if !may_have_had(key, &head, &others) => {}
                    _ => spans.push(key_span(key)),
                }
            }
        }
        let mut missing = Missing::default();
        missing.add(spans);
        Ok(missing)
    }
}

/// The range that becomes missing if a row in a gap is dropped. A head is never dropped unnoticed: its key is missing
/// already, or it is a placeholder.
pub(super) fn span_lost_with(row: &[u8], gap: &Gap) -> Option<Span> {
    match maps::element_of_row(row) {
        Some((key, _)) => Some(maps::span_of_rows(key, &gap.from, gap.to.as_deref())),
        None if row.starts_with(b"h") => None,
        None => key_of_any(row).map(key_span),
    }
}

/// The ranges of keys whose heads may have been in the gaps.
fn lost_heads(gaps: &[Gap]) -> Vec<Span> {
    let of_heads = gaps.iter().filter(|gap| gap.touches(b"h", Some(b"i")));
    of_heads.map(|gap| heads(&gap.from, gap.to.as_deref().filter(|to| to.first() == Some(&b'h')))).collect()
}

fn is_of_others(gap: &Gap) -> bool {
    gap.touches(b"e", Some(b"f")) || gap.touches(b"x", Some(b"y")) || gap.touches(b"z", Some(b"{"))
}

/// All heads that can be read.
fn heads_between<'a>(
    store: &'a dyn Store,
    gaps: &[Gap],
) -> impl Iterator<Item = Result<lc_store::Row, lc_store::Error>> + 'a {
    clipped(gaps, b"h", Some(b"i")).into_iter().flat_map(|(from, to)| store.look(&from, to.as_deref(), false))
}

/// The ranges of rows between gaps, as far as they lie in `from..to`.
pub(crate) fn clipped(gaps: &[Gap], from: &[u8], to: Option<&[u8]>) -> Vec<(Bytes, Option<Bytes>)> {
    let clip = |(start, end): (Bytes, Option<Bytes>)| {
        let start = start.max(Bytes::copy_from_slice(from));
        let end = match (end, to) {
            (None, to) => to.map(Bytes::copy_from_slice),
            (end, None) => end,
            (Some(end), Some(to)) => Some(end.min(Bytes::copy_from_slice(to))),
        };
        end.as_ref().is_none_or(|end| start < *end).then_some((start, end))
    };
    Gap::between(gaps).into_iter().filter_map(clip).collect()
}

/// Whether a key may have had rows in gaps, besides its head.
fn may_have_had(key: &[u8], head: &Head, gaps: &[&Gap]) -> bool {
    let touched = |from: &[u8], to: &[u8]| gaps.iter().any(|gap| gap.touches(from, Some(to)));
    let with_prefix = |prefix: Vec<u8>| touched(&prefix, &past(&prefix));
    let expiry = head.due_ms().map(|due_ms| expiry_row(due_ms, key));
    let index = (head.length(Kind::Sorted) > 0).then(|| score_prefix(key));
    let of_kinds = Kind::COLLECTIONS.into_iter().filter(|&kind| head.length(kind) > 0);
    of_kinds.map(|kind| element_prefix(key, kind)).any(with_prefix)
        || expiry.is_some_and(|row| touched(&row, &[row.as_slice(), &[0]].concat()))
        || index.is_some_and(|prefix| touched(&prefix, &[prefix.as_slice(), &[0xff; 9]].concat()))
}

/// The range of all keys whose heads lie between two rows. The rows may be of other kinds; without `to` the range is open.
fn heads(from: &[u8], to: Option<&[u8]>) -> Span {
    let hash = |row: &[u8]| {
        let mut bytes = [0; 4];
        let rest = row.get(1..).unwrap_or_default();
        let known = rest.len().min(4);
        bytes[..known].copy_from_slice(&rest[..known]);
        u32::from_be_bytes(bytes)
    };
    let from = if from.first() == Some(&b'h') { hash(from) } else { 0 };
    // A key before the end may have the same hash as the key at the end.
    hash_span(from, to.and_then(|to| hash(to).checked_add(1)))
}

/// The key that a row belongs to, derived rows too.
pub(crate) fn key_of_any(row: &[u8]) -> Option<&[u8]> {
    match row.first()? {
        b'h' => Some(head_of(row)),
        b'x' => Some(expiry_of(row).1),
        b'z' => {
            let (length, used) = lc_core::wire::varint_of(row.get(1..)?, "key length").ok()?;
            row.get(1 + used..)?.get(..usize::try_from(length).ok()?)
        }
        _ => key_of_row(row),
    }
}

const VERSION: u8 = 1;
/// With more keys and ranges of keys than this, all records are fetched.
const KEYS_MAX: usize = 20_000;
/// About 100,000 ranges of elements. Beyond that, the elements between some of them are fetched too.
const BYTES_MAX: usize = 8 << 20;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::Span;
    use lc_crdt::{Kind, element_row, hash_span, head_row, head_span, key_span};
    use lc_store::{Gap, MemoryStore};

    use super::Missing;

    fn missing(spans: &[Span]) -> Missing {
        let mut missing = Missing::default();
        missing.add(spans.iter().cloned());
        missing
    }

    #[test]
    fn adjacent_ranges_merge_and_survive_encoding() {
        let all = missing(&[Span::new("d", "f"), Span::new("a", "b"), Span::new("b", "c"), Span::new("e", "g")]);
        assert_eq!(all.spans(), [Span::new("a", "c"), Span::new("d", "g")]);
        assert_eq!(
            missing(&[Span::new("b", ""), Span::new("c", "d"), Span::new("a", "b")]).spans(),
            [Span::new("a", "")]
        );
        assert_eq!(Missing::decode(all.encode()).unwrap(), all);
        assert!(Missing::decode(Bytes::from_static(&[1, 1, 0])).is_err());
    }

    #[test]
    fn rows_of_a_missing_key_are_missing_and_its_neighbours_are_not() {
        let of_key = missing(&[key_span(b"key")]);
        assert!(of_key.has(b"key") && !of_key.has(b"ke") && !of_key.has(b"key2"));
        assert!(of_key.has_row(&head_row(b"key")) && of_key.has_row(&element_row(b"key", Kind::Hash, b"f")));
        assert!(!of_key.has_row(&head_row(b"other")) && !of_key.has_row(b"m\0standing"));
        let (from, to) = head_span(0);
        assert!(of_key.hides(&from..&to) && !missing(&[]).hides(&from..&to));
        assert!(!of_key.hides(b"h".as_slice()..&[0xff]), "who walks over everything sums up what is here");
    }

    #[test]
    fn a_gap_among_heads_loses_a_hash_range_and_a_gap_among_elements_loses_their_keys() {
        let store = MemoryStore::new();
        let gap = |from: Vec<u8>, to: Option<Vec<u8>>| Gap { from: from.into(), to: to.map(Bytes::from) };
        let heads = gap([b"h".as_slice(), &[1, 2, 3, 4, 9]].concat(), Some([b"h".as_slice(), &[1, 2, 3, 7]].concat()));
        let found = Missing::of(&store, &[heads], &[]).unwrap();
        assert_eq!(found.spans(), [hash_span(0x0102_0304, Some(0x0102_0308))]);
        let all = Missing::of(&store, &[gap(Vec::new(), None)], &[]).unwrap();
        assert_eq!(all.spans(), [Span::all()]);
    }
}
