//! The position of a cell among all cells of a replica, as bytes that sort: by the hash of its key, then by key, the
//! head first, then elements by kind and by the hash of their field. Rows are scanned in this order, so a [`Span`] of
//! positions is a range of records that can be sent, compared and covered on its own. A collection that is too large
//! for one message is split into several ranges.
//!
//! ```text
//! hash32(key)  key, with 0 as 0 255  0 0  kind  [hash32(field) field]
//! hash32(key)  key, with 0 as 0 255  0 0  kind  field                      (of an ordered kind)
//! ```

use bytes::Bytes;
use lc_core::Span;

use crate::row::{hash32, put_name};
use crate::{Address, Kind};

/// Longest position: a key of nothing but zeros, doubled, and the longest field.
pub const PLACE_BYTES_MAX: usize = 2 * lc_core::limits::KEY_BYTES_MAX + lc_core::limits::FIELD_BYTES_MAX + 16;

/// The position of a cell. A key's string, counter and expiry are at the position of its head.
pub fn place_of(key: &[u8], kind: Kind, field: &[u8]) -> Vec<u8> {
    let mut place = key_place(key, 6 + field.len());
    place.push(kind as u8);
    if kind != Kind::String {
        put_name(kind, field, &mut place);
    }
    place
}

/// The position of an address.
pub fn place_at(at: &Address) -> Vec<u8> {
    place_of(&at.key, at.kind, &at.field)
}

/// The address of the cell at a position; `None`: the bytes are not the position of a cell.
pub fn address_of(place: &[u8]) -> Option<Address> {
    let (_, key, rest) = key_of_place(place);
    let (&tag, hash_and_field) = rest.split_first()?;
    let kind = Kind::from_tag(tag).ok()?;
    let field = match kind {
        Kind::String => &[],
        kind if kind.is_ordered() => hash_and_field,
        _ => hash_and_field.get(4..)?,
    };
    Some(Address { key: key.into(), kind, field: Bytes::copy_from_slice(field) })
}

/// The range of a single cell.
pub fn cell_span(at: &Address) -> Span {
    let from = place_at(at);
    let mut to = from.clone();
    to.push(0);
    Span::new(from, to)
}

/// The range of all cells of a key.
pub fn key_span(key: &[u8]) -> Span {
    let from = key_place(key, 0);
    let mut to = from.clone();
    *to.last_mut().expect("a key's place ends in a zero") = 1;
    Span::new(from, to)
}

/// The key of a range that [`key_span`] has made; `None`: it is another one.
pub fn key_of_span(span: &Span) -> Option<Vec<u8>> {
    let (_, key, _) = key_of_place(&span.from);
    (key_span(&key) == *span).then_some(key)
}

/// The range of all keys whose hash is at least `from` and, if `to` is given, below `to`.
pub fn hash_span(from: u32, to: Option<u32>) -> Span {
    let place = |hash: u32| Bytes::copy_from_slice(&hash.to_be_bytes());
    Span { from: if from == 0 { Bytes::new() } else { place(from) }, to: to.map_or_else(Bytes::new, place) }
}

/// Splits a position into the key's hash, the key, and the rest. In a truncated position the key ends where the bytes
/// end.
pub(crate) fn key_of_place(place: &[u8]) -> (u32, Vec<u8>, &[u8]) {
    let mut hash = [0; 4];
    let known = place.len().min(4);
    hash[..known].copy_from_slice(&place[..known]);
    let (mut key, mut at) = (Vec::new(), known);
    while let Some(&byte) = place.get(at) {
        match (byte, place.get(at + 1)) {
            (0, Some(255)) => at += 1,
            (0, _) => return (u32::from_be_bytes(hash), key, place.get(at + 2..).unwrap_or_default()),
            _ => {}
        }
        key.push(byte);
        at += 1;
    }
    (u32::from_be_bytes(hash), key, &[])
}

/// The hash at the beginning of a position, or after the tag of a head row.
pub(crate) fn hash32_of(bytes: &[u8]) -> u32 {
    bytes.get(..4).and_then(|bytes| bytes.try_into().ok()).map_or(0, u32::from_be_bytes)
}

fn key_place(key: &[u8], space: usize) -> Vec<u8> {
    let mut place = Vec::with_capacity(key.len() + 6 + space);
    place.extend_from_slice(&hash32(key));
    for &byte in key {
        place.push(byte);
        if byte == 0 {
            place.push(255);
        }
    }
    place.extend_from_slice(&[0, 0]);
    place
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::{address_of, hash_span, key_of_place, key_span, place_of};
    use crate::{Address, Kind, head_row};

    #[test]
    fn places_sort_as_head_rows_do_and_a_key_is_one_range() {
        let mut keys: Vec<&[u8]> = vec![b"", b"\0", b"\0\0", b"\0\xff", b"a", b"a\0", b"a\0b", b"ab", b"\xff"];
        keys.sort_by_key(|key| head_row(key));
        let place = |key: &[u8]| place_of(key, Kind::String, b"");
        assert!(keys.windows(2).all(|pair| place(pair[0]) < place(pair[1])));
        for (at, key) in keys.iter().enumerate() {
            let span = key_span(key);
            assert!(span.contains(&place(key)) && span.contains(&place_of(key, Kind::Sorted, &[255; 40])));
            assert!(keys.iter().enumerate().all(|(other, key)| other == at || !span.contains(&place(key))));
            assert_eq!(key_of_place(&place_of(key, Kind::Hash, b"f")).1, *key);
            for (kind, field) in [(Kind::String, ""), (Kind::Set, ""), (Kind::Sorted, "\0f"), (Kind::List, "\0f")] {
                let at = Address { key: Bytes::copy_from_slice(key), kind, field: field.into() };
                assert_eq!(address_of(&super::place_at(&at)), Some(at));
            }
        }
    }

    #[test]
    fn a_range_of_hashes_holds_its_keys() {
        let hash = u32::from_be_bytes(place_of(b"k", Kind::String, b"")[..4].try_into().unwrap());
        assert!(hash_span(hash, Some(hash + 1)).contains(&place_of(b"k", Kind::Set, b"x")));
        assert!(!hash_span(hash + 1, None).contains(&place_of(b"k", Kind::String, b"")));
        assert!(hash_span(0, None).contains(&place_of(b"k", Kind::String, b"")));
    }
}
