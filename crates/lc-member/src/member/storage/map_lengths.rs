//! Corrects the heads of the maps that lose elements when the store is rebuilt. Nothing records how many elements a
//! corrupt block had, so the rebuild counts the others.
//!
//! Entries keep changing these maps meanwhile. Their heads therefore stay in the unflushed rows, where they hide the
//! corrected ones, and get the same correction when the rebuild has ended.
//!
//! A map whose head is unreadable gets a placeholder: a head with an arbitrary length, which is corrected in the same way.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_crdt::{Head, Kind, RowKind, Rows, head_row, key_of_row};
use lc_store::{Error, Row, Store};

use super::missing::marker_span;
use super::records::{PLACEHOLDERS_ROW, Records};

/// The maps that are missing in part, by their keys.
#[derive(Clone, Debug, Default)]
pub(crate) struct MapLengths {
    maps: BTreeMap<Vec<u8>, Length>,
}

#[derive(Clone, Debug, Default)]
struct Length {
    /// The length in the old store's head.
    before: u64,
    /// The elements in the rebuilt store.
    kept: u64,
}

impl MapLengths {
    /// Copies the heads of these maps into the unflushed rows. No flush may run until [`MapLengths::correct`].
    pub(crate) fn begin(records: &mut Records, keys: Vec<Vec<u8>>) -> Result<MapLengths, Error> {
        for row in keys.iter().map(|key| head_row(key)) {
            let head = records.table.get(&row)?;
            records.table.put(row, head);
        }
        Ok(MapLengths { maps: keys.into_iter().map(|key| (key, Length::default())).collect() })
    }

    /// Reads the lengths in the old store, and returns the rows of the heads in order. A placeholder lies in a gap, so
    /// only a lookup finds it.
    pub(crate) fn read_heads(&mut self, store: &dyn Store) -> Result<Vec<Bytes>, Error> {
        let mut rows = Vec::new();
        for (key, length) in &mut self.maps {
            let row = Bytes::from(head_row(key));
            length.before = store.get(&row)?.as_ref().map_or(0, length_in);
            rows.push(row);
        }
        rows.sort();
        Ok(rows)
    }

    /// Counts a row if it is an element of these maps. Returns false for their old heads, which are not copied.
    pub(crate) fn keep(&mut self, row: &[u8]) -> bool {
        let Some(length) = key_of_row(row).and_then(|key| self.maps.get_mut(key)) else { return true };
        let is_element = RowKind::of(row) == RowKind::Element;
        length.kept += u64::from(is_element);
        is_element
    }

    /// A head for the rebuilt store. All elements come before the first head.
    pub(crate) fn counted_head(&self, row: Bytes) -> Option<Row> {
        let head = head_with(self.maps.get(key_of_row(&row)?)?.kept)?;
        Some((row, head))
    }

    /// Corrects the unflushed heads, once the digest is based on the rebuilt store.
    pub(crate) fn correct(&self, records: &mut Records) -> Result<(), Error> {
        for (key, &Length { before, kept }) in &self.maps {
            let row = head_row(key);
            // The digest has the stored correction already, and must not get it twice.
            records.digest.replace(&row, head_with(kept).as_deref(), head_with(before).as_deref());
            let old = records.table.get(&row)?;
            let length = (old.as_ref().map_or(0, length_in) + kept).saturating_sub(before);
            records.replace(row, old.as_ref(), head_with(length));
        }
        // The rebuilt store lacks this row, so it exists only if a head was lost since the last flush.
        records.has_placeholders = records.has_placeholders && records.table.get(PLACEHOLDERS_ROW)?.is_some();
        Ok(())
    }
}

/// Replaces the unreadable heads of maps, and lists the maps as missing in part. The digest is wrong until the rebuild.
pub(super) fn put_placeholders(records: &mut Records, keys: &[Vec<u8>]) {
    records.miss(keys.iter().map(|key| marker_span(key)));
    for key in keys.iter().filter(|key| !records.missing.has_whole(key)) {
        records.table.put(head_row(key), head_with(PLACEHOLDER_LENGTH));
        records.table.put(PLACEHOLDERS_ROW, Some(Bytes::from_static(&[1])));
        records.has_placeholders = true;
    }
}

/// Whether a map's length is that of a placeholder, which entries may have changed.
pub(crate) fn is_placeholder(length: u64) -> bool {
    length > PLACEHOLDER_LENGTH / 2
}

/// So large that no removals bring it near a real length.
const PLACEHOLDER_LENGTH: u64 = 1 << 48;

fn length_in(head: &Bytes) -> u64 {
    Head::decode_shared(head).map_or(0, |head| head.length(Kind::Map))
}

/// An empty map has no head.
fn head_with(length: u64) -> Option<Bytes> {
    let lengths = Kind::COLLECTIONS.map(|kind| if kind == Kind::Map { length } else { 0 });
    let mut bytes = Vec::new();
    Head { lengths, ..Head::default() }.encode(&mut bytes);
    (length > 0).then(|| bytes.into())
}
