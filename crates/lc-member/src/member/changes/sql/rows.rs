//! Reads a SQL database's maps as they are now, with the entry that has written each element.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::{Cell, Kind, RowError, Rows, element_prefix, element_row, past};
use lc_policy::SqlKey;

use super::super::Held;
use super::super::batch::Item;
use super::SqlRow;
use super::overlays::Overlay;
use super::writes::STATE;
use crate::Member;
use crate::member::storage::records::Records;

/// The descriptors by their keys, and the last entry that has changed one.
pub(super) fn schema(records: &Records, table: &str) -> Result<(BTreeMap<Bytes, Bytes>, Option<Dot>), RowError> {
    let (prefix, mut cells) = (element_prefix(&SqlKey::SCHEMA.in_table(table), Kind::Map), Vec::new());
    records.scan(&prefix, &past(&prefix), &mut |row, cell| {
        cells.push((Bytes::copy_from_slice(&row[prefix.len()..]), cell.clone()));
        true
    })?;
    let mut descriptors = BTreeMap::new();
    for (key, cell) in cells {
        descriptors.extend(written(cell)?.map(|(_, value)| (key, value)));
    }
    let marker = records.get(&element_row(&SqlKey::Map(STATE).in_table(table), Kind::Map, LAST_DDL))?;
    Ok((descriptors, marker.map(written).transpose()?.flatten().map(|(dot, _)| dot)))
}

/// The entry that has last committed or ended an overlay of a partition, and whether the overlay remains.
pub(super) fn overlay_state(records: &Records, table: &str) -> Result<Option<(Dot, bool)>, RowError> {
    let cell = records.get(&element_row(&SqlKey::OVERLAY_STATE.in_table(table), Kind::Map, OVERLAY))?;
    let Some((dot, record)) = cell.map(written).transpose()?.flatten() else { return Ok(None) };
    Ok(Some((dot, Overlay::decode(0, record)?.is_some())))
}

/// The next rows of a map from an id on, and the id up to which they are complete.
pub(super) fn page(records: &Records, key: &[u8], from: u64) -> Result<(Vec<(Dot, SqlRow)>, u64), RowError> {
    let (prefix, from) = (element_prefix(key, Kind::Map), element_row(key, Kind::Map, &from.to_be_bytes()));
    let id_of = |row: &[u8]| row.strip_prefix(&prefix[..])?.first_chunk().copied().map(u64::from_be_bytes);
    let (mut cells, mut bytes, mut next) = (Vec::new(), 0, None);
    let edge = records.scan_within(&from..&past(&prefix), false, &mut { DEAD_ROWS_MAX }, &mut |row, cell| {
        if cells.len() >= ROWS_MAX || bytes >= PAGE_BYTES {
            next = id_of(row);
            return false;
        }
        bytes += cell.len();
        cells.extend(id_of(row).map(|id| (id, cell.clone())));
        true
    })?;
    let last = next.or_else(|| id_of(&edge?)).map_or(u64::MAX, |next| next.saturating_sub(1));
    let mut rows = Vec::new();
    for (id, cell) in cells.into_iter().filter(|(id, _)| *id <= last) {
        rows.extend(written(cell)?.map(|(dot, stored)| (dot, SqlRow { id, stored })));
    }
    Ok((rows, last))
}

/// Holds items back until all writes to a map, as it is now, are durable and committed.
pub(super) fn held(member: &Member, table: String, map: SqlKey, items: Vec<Item>) -> Held {
    let applied = member.last_writes_to(&table).into_iter().map(|dot| (dot.replica, dot.seq)).collect();
    let dependency = member.dependency_on(&[&map.in_table(&table)]);
    Held { table, items, applied, position: member.appended(), dependency }
}

fn written(cell: Bytes) -> Result<Option<(Dot, Bytes)>, RowError> {
    Ok(Cell::decode(cell)?.winner().map(|winner| (winner.dot, winner.value.clone())))
}

/// The record that each change of the schema writes.
const LAST_DDL: &[u8] = b"d";
const OVERLAY: &[u8] = b"o";
const ROWS_MAX: usize = 2048;
const DEAD_ROWS_MAX: u64 = 8192;
/// A page has at least one row, however large it is.
const PAGE_BYTES: usize = 256 << 10;
