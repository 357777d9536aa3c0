//! The keys that an exporter has yet to send: those that its scan has not reached, and those that have changed since.
//!
//! Changes are recorded where rows are written, so no kind of write can be missed.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::NodeId;
use lc_crdt::{
    Cell, Head, Kind, RowError, RowKind, Rows, element_of, element_prefix, head_of, head_row, head_span, key_of_row,
};
use lc_db::portable::{Cursor, is_portable};
use lc_policy::{SlotMove, SlotSet, Table, Tables, slot_of};

use super::slot_index::hash_of;
use crate::member::storage::records::Records;

/// The part of a key that the target lacks.
pub(super) enum Unsent {
    /// All of it from this cursor on.
    Whole(Cursor),
    /// These cells. That of [`Kind::String`] stands for the head.
    Cells(BTreeSet<(Kind, Bytes)>),
}

pub(crate) struct ChangedKeys {
    slots: SlotSet,
    /// The tables that this node exports.
    tables: BTreeSet<String>,
    /// The first head that the scan has not reached; `None` once it is complete.
    pub(super) unscanned: Option<Vec<u8>>,
    changed: BTreeMap<Bytes, Unsent>,
    /// About the memory of `changed`. Above [`BYTES_MAX`] nothing more is recorded, and the move fails.
    pub(super) bytes: usize,
}

impl ChangedKeys {
    /// `None` if the node exports nothing. A table's exporter is the first node in a region that stores it.
    pub(super) fn of(running: &SlotMove, tables: &Tables, node: NodeId) -> Option<ChangedKeys> {
        let exporter =
            |table: &Table| running.nodes.iter().find(|(_, region)| table.is_held_in(region)).map(|it| *it.0);
        let own = tables.iter().filter(|table| exporter(table) == Some(node.0));
        let tables: BTreeSet<String> = own.map(|table| table.name.clone()).collect();
        let (slots, unscanned) = (running.slots.clone(), Some(head_span(0).0));
        (!tables.is_empty()).then(|| ChangedKeys { slots, tables, unscanned, changed: BTreeMap::new(), bytes: 0 })
    }

    pub(super) fn is_exported(&self, tables: &Tables, key: &[u8]) -> bool {
        slot_of(key).is_some_and(|slot| self.slots.contains(slot))
            && is_portable(key)
            && self.tables.contains(&tables.of_key(key).name)
    }

    /// Records the change of a row.
    #[cold]
    pub(crate) fn row_changed(&mut self, tables: &Tables, row: &[u8], old: Option<&Bytes>, new: Option<&Bytes>) {
        let Some(key) = key_of_row(row).filter(|key| self.was_scanned(tables, key)) else { return };
        let cell = if RowKind::of(row) == RowKind::Head {
            // No op removes only the string of a key, and nothing is sent of an evicted one.
            (shape_of(old) == shape_of(new)).then(|| (Kind::String, Bytes::new()))
        } else {
            let prefix = element_prefix(key, Kind::Hash).len();
            Kind::from_tag(row[prefix - 1]).ok().map(|kind| (kind, Bytes::copy_from_slice(element_of(row, prefix).1)))
        };
        self.add(key, cell);
    }

    /// Records the removal of one key's rows from `first` on.
    pub(crate) fn range_removed(&mut self, tables: &Tables, first: &[u8]) {
        // The range may begin before the byte that names the kind.
        if let Some(key) = key_of_row(&[first, &[0]].concat()).filter(|key| self.was_scanned(tables, key)) {
            self.add(key, None);
        }
    }

    pub(super) fn take(&mut self) -> BTreeMap<Bytes, Unsent> {
        self.bytes = 0;
        std::mem::take(&mut self.changed)
    }

    fn was_scanned(&self, tables: &Tables, key: &[u8]) -> bool {
        self.is_exported(tables, key) && self.unscanned.as_ref().is_none_or(|next| head_row(key) < *next)
    }

    fn add(&mut self, key: &[u8], cell: Option<(Kind, Bytes)>) {
        if self.bytes > BYTES_MAX {
            return;
        }
        let unsent = self.changed.entry(Bytes::copy_from_slice(key)).or_insert_with(|| {
            self.bytes += key.len() + KEY_OVERHEAD_BYTES;
            Unsent::Cells(BTreeSet::new())
        });
        match (unsent, cell) {
            (Unsent::Cells(cells), Some(cell)) => {
                let bytes = cell.1.len() + CELL_OVERHEAD_BYTES;
                self.bytes += if cells.insert(cell) { bytes } else { 0 };
            }
            (unsent, _) => *unsent = Unsent::Whole(Cursor::default()),
        }
    }
}

/// Whether a key has a string; `None` if it has no value to send.
fn shape_of(head: Option<&Bytes>) -> Option<bool> {
    if Cell::is_plain_row(head?) {
        return Some(true);
    }
    let head = Head::decode(head?.clone()).ok().filter(|head| head.exists() && !head.is_evicted())?;
    Some(!head.string.is_empty())
}

/// One tick's part of a search for the keys of some slots: the wanted keys, and the row at which to continue.
pub(super) fn next_keys(
    records: &Records,
    (slots, from): (&SlotSet, &[u8]),
    is_wanted: impl Fn(&[u8]) -> bool,
) -> Result<(Vec<Bytes>, Option<Vec<u8>>), RowError> {
    let Some(index) = &records.slot_index else { return scan_keys(records, from, is_wanted) };
    let Some(hashes) = index.hashes(slots, hash_of(from), LOOKUPS_MAX) else {
        return Ok((Vec::new(), Some(from.to_vec())));
    };
    let (mut keys, mut next) = (Vec::new(), None);
    let (scanned, fetches) = lc_store::without_waiting(|| {
        let look_up = |hash: &u32| {
            let (start, end) = (head_span(*hash).0, hash.checked_add(1).map(|next| head_span(next).0));
            let scanned = records.scan(from.max(&start), end.as_ref().unwrap_or(&head_span(0).1), &mut |row, _| {
                keys.extend(Some(head_of(row)).filter(|key| is_wanted(key)).map(Bytes::copy_from_slice));
                true
            });
            next = end.filter(|_| hashes.len() == LOOKUPS_MAX);
            scanned
        };
        // All are tried, so that the rows of a bucket are fetched together.
        hashes.iter().map(look_up).fold(Ok(()), Result::and)
    });
    if fetches.is_empty() { scanned.map(|()| (keys, next)) } else { Err(RowError::Cold) }
}

/// Like [`next_keys`], by a scan of all heads.
fn scan_keys(
    records: &Records,
    from: &[u8],
    is_wanted: impl Fn(&[u8]) -> bool,
) -> Result<(Vec<Bytes>, Option<Vec<u8>>), RowError> {
    let (mut keys, mut cost, mut next) = (Vec::new(), 0, None);
    let (scanned, fetches) = lc_store::without_waiting(|| {
        records.scan_briefly(from, &head_span(0).1, &mut |row, head| {
            if cost >= SCANNED_MAX {
                next = Some(row.to_vec());
                return false;
            }
            cost += 1 + lc_crdt::size_cost(head);
            if is_wanted(head_of(row)) {
                cost += WANTED_COST + row.len() as u64 / 64;
                keys.push(Bytes::copy_from_slice(head_of(row)));
            }
            true
        })
    });
    if fetches.is_empty() { Ok((keys, next.or(scanned?))) } else { Err(RowError::Cold) }
}

pub(super) const BYTES_MAX: usize = 256 << 20;
/// Most of it is the first node of the key's set of cells.
const KEY_OVERHEAD_BYTES: usize = 512;
const CELL_OVERHEAD_BYTES: usize = 64;
/// One tick scans 8,192 other keys or 1,024 wanted ones, in a few milliseconds.
const SCANNED_MAX: u64 = 8192;
const WANTED_COST: u64 = 7;
const LOOKUPS_MAX: usize = 512;
