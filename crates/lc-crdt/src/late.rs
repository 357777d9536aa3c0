//! Entries of streams that came here after later ones. A reader who goes on from the last entry that it was given must still get them, so a replica notes
//! behind which entry each one came.
//!
//! ```text
//! t  len key 0 id             -> place      place: the last id at that time (16 bytes), a number that counts those behind it (4 bytes, from 1)
//! t  len key 1 place id       -> (empty)
//! ```
//!
//! These rows are the replica's own: another one got the same entries in another order.

use bytes::Bytes;
use lc_core::wire::put_varint;

use crate::row::{element_of, element_prefix, element_row, past};
use crate::slicing::scan_slice;
use crate::{Cell, Kind, RowError, RowRange, Rows};

/// The name, among the cells of [`Kind::Group`], under which the last id of a stream is kept whose last entry was removed.
pub const LAST_ID: &[u8] = b"m";

/// The highest id that a stream has or had; empty if there was none.
pub fn last_id(rows: &dyn Rows, key: &[u8]) -> Result<Vec<u8>, RowError> {
    let prefix = element_prefix(key, Kind::Stream);
    let mut last = Vec::new();
    rows.scan_back(&prefix, &past(&prefix), &mut |row, _| {
        last = element_of(row, prefix.len()).1.to_vec();
        false
    })?;
    // A cell that cannot be decoded must not stop the state transfer that is about to replace it.
    let removed = rows.get(&element_row(key, Kind::Group, LAST_ID))?.and_then(|row| Cell::decode(row).ok());
    // Several regions may note an id at once. The highest one counts, not the newest.
    Ok(removed.unwrap_or_default().siblings.iter().map(|sibling| sibling.value.to_vec()).fold(last, Ord::max))
}

/// Notes an entry that was just inserted, if later ones were there before. Removed ones count, because a reader may have been given them.
pub(crate) fn came(rows: &mut dyn Rows, key: &[u8], id: &[u8]) -> Result<(), RowError> {
    let last = last_id(rows, key)?;
    if last.as_slice() <= id {
        return Ok(());
    }
    let behind = note(key, 1, &last);
    let mut number = 0;
    rows.scan_back(&behind, &[behind.as_slice(), &[0xff; 5]].concat(), &mut |row, _| {
        number = row
            .get(behind.len()..behind.len() + 4)
            .and_then(|bytes| bytes.try_into().ok())
            .map_or(0, u32::from_be_bytes);
        false
    })?;
    let place = [last.as_slice(), &(number + 1).to_be_bytes()].concat();
    rows.replace(note(key, 1, &[place.as_slice(), id].concat()), None, Some(Bytes::new()));
    rows.replace(note(key, 0, id), None, Some(place.into()));
    Ok(())
}

/// Forgets the note of an entry that was removed.
pub(crate) fn gone(rows: &mut dyn Rows, key: &[u8], id: &[u8]) -> Result<(), RowError> {
    let row = note(key, 0, id);
    if let Some(place) = rows.get(&row)? {
        rows.replace(note(key, 1, &[place.as_ref(), id].concat()), Some(&Bytes::new()), None);
        rows.replace(row, Some(&place), None);
    }
    Ok(())
}

/// How the notes are removed when a range of entries is removed in bulk.
pub(crate) enum NoteRemoval {
    /// One by one. These are the ids of the late entries in the range.
    Only(Vec<Vec<u8>>),
    /// In bulk. These are the ids of the late entries outside the range.
    AllBut(Vec<Vec<u8>>),
}

/// `None` if there are many late entries both in the range and outside it.
pub(crate) fn plan_removal(rows: &dyn Rows, key: &[u8], entries: &RowRange) -> Result<Option<NoteRemoval>, RowError> {
    let (prefix, first, end) = (element_prefix(key, Kind::Stream), note(key, 0, b""), note(key, 1, b""));
    let edge = |row: &[u8]| row.strip_prefix(prefix.as_slice()).map_or_else(|| end.clone(), |id| note(key, 0, id));
    let ids_in = |notes: RowRange| -> Result<Option<Vec<Vec<u8>>>, RowError> {
        let mut ids = Vec::new();
        let next = scan_slice(rows, &notes, NOTES_AT_ONCE, &mut |row, _| ids.push(row[first.len()..].to_vec()))?;
        Ok(next.is_none().then_some(ids))
    };
    if let Some(inside) = ids_in(edge(&entries.start)..edge(&entries.end))? {
        return Ok(Some(NoteRemoval::Only(inside)));
    }
    let (before, after) = (ids_in(first.clone()..edge(&entries.start))?, ids_in(edge(&entries.end)..end.clone())?);
    Ok(before.zip(after).map(|(before, after)| NoteRemoval::AllBut([before, after].concat())))
}

/// The rows of all notes of a stream.
pub(crate) fn all_notes(key: &[u8]) -> RowRange {
    note(key, 0, b"")..note(key, 2, b"")
}

/// The rows that note an entry; none unless it came late.
pub(crate) fn notes_of(rows: &dyn Rows, key: &[u8], id: &[u8]) -> Result<Vec<(Vec<u8>, Bytes)>, RowError> {
    let Some(place) = place_of_late(rows, key, id)? else { return Ok(Vec::new()) };
    Ok(vec![(note(key, 1, &[place.as_ref(), id].concat()), Bytes::new()), (note(key, 0, id), place)])
}

/// The late entry that came last.
pub fn last_late(rows: &dyn Rows, key: &[u8]) -> Result<Option<Late>, RowError> {
    let (begin, mut found) = (note(key, 1, b""), None);
    rows.scan_back(&begin, &note(key, 2, b""), &mut |row, _| {
        found = Late::of(&row[begin.len()..]);
        false
    })?;
    Ok(found)
}

/// Where an entry stands in the order of arrival, if it came late.
pub fn place_of_late(rows: &dyn Rows, key: &[u8], id: &[u8]) -> Result<Option<Bytes>, RowError> {
    rows.get(&note(key, 0, id))
}

/// Up to `count` late entries behind a place or an id, in the order in which they came.
pub fn late_behind(rows: &dyn Rows, key: &[u8], behind: &[u8], count: usize) -> Result<Vec<Late>, RowError> {
    let (begin, mut found) = (note(key, 1, b"").len(), Vec::new());
    rows.scan(&note(key, 1, behind), &note(key, 2, b""), &mut |row, _| {
        found.extend(Late::of(&row[begin..]).filter(|late| late.place != behind));
        found.len() < count
    })?;
    Ok(found)
}

/// An entry that came after a later one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Late {
    /// Where it stands in the order of arrival. It begins with the id behind which the entry came.
    pub place: [u8; PLACE_BYTES],
    /// The entry's id.
    pub id: [u8; ID_BYTES],
}

impl Late {
    fn of(note: &[u8]) -> Option<Late> {
        let (place, id) = note.split_first_chunk()?;
        Some(Late { place: *place, id: id.try_into().ok()? })
    }
}

fn note(key: &[u8], kind: u8, rest: &[u8]) -> Vec<u8> {
    let mut row = vec![b't'];
    put_varint(&mut row, key.len() as u64);
    row.extend_from_slice(key);
    row.push(kind);
    row.extend_from_slice(rest);
    row
}

/// So many notes are removed or written back in about 10 ms.
const NOTES_AT_ONCE: u64 = 1024;
const ID_BYTES: usize = 16;
const PLACE_BYTES: usize = ID_BYTES + 4;
