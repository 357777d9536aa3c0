//! The records of a SQL database that can outlast a deleted row's values. docs/formats/sql-storage.md describes them.

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::{Cell, Kind, RowError, Rows, element_prefix, element_row, past};
use lc_db::{Error, Txn};
use lc_policy::SqlKey;

use crate::Member;

/// A kind of such records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SqlRemains {
    /// The stored replies of forwarded commits, which may have rows.
    Receipts,
    /// The markers of dropped maps.
    Garbage,
    /// The locks of prepared transactions, whose names have key values.
    Locks,
    /// The blocks of a large commit. Until their fold, the maps still have the rows that it has deleted.
    Overlay,
}

/// The names of some records, each with its write, and the name at which the next page begins.
type Page = (Vec<(Bytes, Dot)>, Option<Bytes>);

impl SqlRemains {
    /// Their map in a partition's table.
    pub fn key(self, table: &str) -> Vec<u8> {
        let map = match self {
            SqlRemains::Receipts | SqlRemains::Garbage => SqlKey::Map(1),
            SqlRemains::Locks => SqlKey::Map(2),
            SqlRemains::Overlay => SqlKey::OVERLAY,
        };
        map.in_table(table)
    }

    /// The next records in that map. The first page begins at the empty name.
    pub fn page(self, member: &Member, key: &[u8], from: &[u8]) -> Result<Page, Error> {
        let (prefix, bytes_min): (&[u8], _) = match self {
            SqlRemains::Receipts => (b"c", RECEIPT_AT + 1),
            SqlRemains::Garbage => (b"g", 0),
            SqlRemains::Locks | SqlRemains::Overlay => (b"", 0),
        };
        let (name_at, mut cells) = (element_prefix(key, Kind::Map).len(), Vec::new());
        let [from, all] = [from.max(prefix), prefix].map(|name| element_row(key, Kind::Map, name));
        member.records.scan(&from, &past(&all), &mut |row, cell| {
            cells.push((Bytes::copy_from_slice(&row[name_at..]), cell.clone()));
            cells.len() <= PAGE_RECORDS
        })?;
        let (next, mut found) = (cells.get(PAGE_RECORDS).map(|(name, _)| name.clone()), Vec::new());
        for (name, cell) in cells.into_iter().take(PAGE_RECORDS) {
            let cell = Cell::decode(cell).map_err(RowError::from)?;
            found.extend(cell.winner().filter(|it| it.value.len() >= bytes_min).map(|it| (name, it.dot)));
        }
        Ok((found, next))
    }

    /// Empties a receipt. Its commit stays known, and so is never repeated.
    pub fn redact_receipt(txn: &mut Txn<'_>, key: &[u8], name: &[u8]) -> Result<(), Error> {
        let cell = txn.view().element_unchecked(key, Kind::Map, name)?;
        let kept = cell.as_ref().and_then(|cell| cell.winner()?.value.get(..RECEIPT_AT));
        kept.map_or(Ok(()), |kept| txn.change_map(key, [(name, Some(kept))].into_iter()))
    }
}

/// After the version, the time, the fence and the commit's number.
const RECEIPT_AT: usize = 25;
const PAGE_RECORDS: usize = 256;
