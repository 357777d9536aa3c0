//! Ranges of the elements of a SQL map. A map is a whole table or index, so it is the one kind of key that can be missing
//! in part. It has no derived rows, and its head only counts the elements that are stored here.

use std::cmp::Reverse;

use lc_core::Span;
use lc_crdt::{Kind, Op, RowKind, address_of, element_prefix, key_of_row, key_span, past, place_at, place_of};
use lc_store::{Error, Gap, Store};

use super::{Missing, clipped, lost_heads};

/// The range that is lost with an op on one element of a map; `None` for any other op. It ends at the next name of the
/// same length, so that the ranges of consecutive rows touch.
pub(crate) fn element_span(op: &Op) -> Option<Span> {
    let from = element_place(op)?;
    let to = past(&from);
    Some(Span::new(from, to))
}

/// The smallest range that lists a map as missing in part: that of the empty name.
pub(crate) fn marker_span(key: &[u8]) -> Span {
    Span::new(place_of(key, Kind::Map, b""), place_of(key, Kind::Map, &[0]))
}

/// The maps that have readable elements, and whose heads may have been in the gaps.
pub(crate) fn headless_maps(store: &dyn Store, gaps: &[Gap]) -> Result<Vec<Vec<u8>>, Error> {
    let (mut lost, mut keys) = (Missing::default(), Vec::<Vec<u8>>::new());
    lost.add(lost_heads(gaps));
    if lost.is_empty() {
        return Ok(keys);
    }
    let ranges = clipped(gaps, b"e", Some(b"f"));
    for row in ranges.into_iter().flat_map(|(from, to)| store.look(&from, to.as_deref(), false)) {
        let (row, _) = row?;
        if let Some((key, _)) = element_of_row(&row)
            && keys.last().is_none_or(|last| last.as_slice() != key)
        {
            keys.push(key.to_vec());
        }
    }
    keys.retain(|key| lost.has_whole(key));
    Ok(keys)
}

/// The elements of a map that lie in gaps.
pub(super) fn spans_in_gaps(key: &[u8], gaps: &[&Gap]) -> Vec<Span> {
    let prefix = element_prefix(key, Kind::Map);
    let within = gaps.iter().filter(|gap| gap.touches(&prefix, Some(&past(&prefix))));
    within.map(|gap| span_of_rows(key, &gap.from, gap.to.as_deref())).collect()
}

pub(super) fn element_place(op: &Op) -> Option<Vec<u8>> {
    match op {
        Op::Put { at, .. } | Op::Remove { at, .. } if at.kind == Kind::Map => Some(place_at(at)),
        _ => None,
    }
}

/// The map and the name of an element's row.
pub(super) fn element_of_row(row: &[u8]) -> Option<(&[u8], &[u8])> {
    let key = key_of_row(row).filter(|_| RowKind::of(row) == RowKind::Element)?;
    Some((key, row.strip_prefix(element_prefix(key, Kind::Map).as_slice())?))
}

/// The elements of a map within a range of rows that overlaps it.
pub(super) fn span_of_rows(key: &[u8], from: &[u8], to: Option<&[u8]>) -> Span {
    let (prefix, first) = (element_prefix(key, Kind::Map), place_of(key, Kind::Map, b""));
    let place = |row: &[u8]| Some(place_of(key, Kind::Map, row.strip_prefix(prefix.as_slice())?));
    let to = to.and_then(place).unwrap_or_else(|| past(&first));
    Span::new(place(from).unwrap_or(first), to)
}

/// The map of a range that has only elements.
pub(super) fn map_of(span: &Span) -> Option<Vec<u8>> {
    let at = address_of(&span.from).filter(|at| at.kind == Kind::Map)?;
    key_span(&at.key).contains_all(span).then(|| at.key.into())
}

/// Joins ranges of the same map until all fit into `bytes_max`, beginning with those that are closest to each other.
pub(super) fn join_closest(spans: &mut Vec<Span>, bytes_max: usize) {
    let mut bytes: usize = spans.iter().map(|span| span.from.len() + span.to.len()).sum();
    if bytes <= bytes_max {
        return;
    }
    let edges = |at: usize| (&spans[at - 1].to, &spans[at].from);
    let is_of_one_map = |&at: &usize| map_of(&Span::new(spans[at - 1].from.clone(), spans[at].to.clone())).is_some();
    let mut candidates: Vec<usize> = (1..spans.len()).filter(is_of_one_map).collect();
    candidates.sort_by_cached_key(|&at| {
        let (end, start) = edges(at);
        Reverse(end.iter().zip(start).take_while(|(one, other)| one == other).count())
    });
    let mut joins_previous = vec![false; spans.len()];
    for at in candidates {
        if bytes > bytes_max {
            let (end, start) = edges(at);
            bytes -= end.len() + start.len();
            joins_previous[at] = true;
        }
    }
    for (span, joins) in std::mem::take(spans).into_iter().zip(joins_previous) {
        match spans.last_mut() {
            Some(previous) if joins => previous.to = span.to,
            _ => spans.push(span),
        }
    }
}

#[cfg(test)]
mod tests {
    use lc_core::Span;
    use lc_crdt::{Address, Kind, Op, element_row, hash_span, head_row, key_span};
    use lc_policy::SqlKey;

    use super::super::Missing;
    use super::{element_span, join_closest};

    fn map(id: u64) -> Vec<u8> {
        SqlKey::Map(id).in_table("sql@shop")
    }

    fn missing(elements: &[(u64, u32)]) -> Missing {
        let span = |&(id, name): &(u64, u32)| {
            let at = Address { key: map(id).into(), kind: Kind::Map, field: name.to_be_bytes().to_vec().into() };
            element_span(&Op::Remove { at, resets: Vec::new() })
        };
        let mut missing = Missing::default();
        missing.add(elements.iter().filter_map(span));
        missing
    }

    #[test]
    fn missing_elements_hide_neither_their_neighbours_nor_the_head() {
        let mut missing = missing(&[(16, 254), (16, 255)]);
        let row = |name: u32| element_row(&map(16), Kind::Map, &name.to_be_bytes());
        assert_eq!([253, 254, 255, 256].map(|name| missing.has_row(&row(name))), [false, true, true, false]);
        assert!(missing.hides(&row(0)..&row(255)) && !missing.hides(&row(0)..&row(254)));
        assert!(missing.has(&map(16)) && !missing.has_row(&head_row(&map(16))));
        assert_eq!((missing.spans().len(), missing.partial_maps()), (1, vec![map(16)]));
        assert!(missing.touches_sql_table("sql@shop") && !missing.touches_sql_table("sql@shop:1"));
        missing.add([key_span(&map(16)), hash_span(0, Some(1))]);
        assert!(missing.has_row(&row(0)) && missing.partial_maps().is_empty());
        assert!(missing.touches_sql_table("sql@shop:1"));
    }

    #[test]
    fn the_closest_ranges_are_joined_first_and_those_of_two_maps_never() {
        let all = missing(&[(16, 1), (16, 70_000), (16, 70_005)]).spans().to_vec();
        let mut joined = all.clone();
        join_closest(&mut joined, 4 * all[0].from.len());
        assert_eq!(joined, [all[0].clone(), Span::new(all[1].from.clone(), all[2].to.clone())]);
        let mut joined = missing(&[(16, 1), (16, 9), (17, 1), (17, 9)]).spans().to_vec();
        join_closest(&mut joined, 0);
        assert_eq!(joined.len(), 2);
    }
}
