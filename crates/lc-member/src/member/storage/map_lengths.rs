//! Corrects the heads of the maps that lose elements when the store is rebuilt. Nothing records how many elements a
//! corrupt block had, so the rebuild counts the others.
//!
//! Entries keep changing these maps meanwhile. Their heads therefore stay in the unflushed rows, where they hide the
//! corrected ones, and get the same correction when the rebuild has ended.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_crdt::{Head, Kind, RowKind, Rows, head_row, key_of_row};
use lc_store::{Error, Row};

use super::records::Records;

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

    /// The row that the rebuilt store gets in place of this one. All elements come before the first head.
    pub(crate) fn rewrite(&mut self, (row, value): Row) -> Option<Row> {
        let Some(length) = key_of_row(&row).and_then(|key| self.maps.get_mut(key)) else { return Some((row, value)) };
        if RowKind::of(&row) == RowKind::Element {
            length.kept += 1;
            return Some((row, value));
        }
        length.before = length_in(&value);
        Some((row, head_with(length.kept)?))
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
        Ok(())
    }
}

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
