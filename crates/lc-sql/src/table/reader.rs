//! Reads the rows of a table, directly or through an index.

use std::sync::Arc;

use lc_sql_txn::{Direction, KeyRange, Scan, Snapshot, StorageId, Transaction};
use lc_sql_types::{Result, Value, bail, decode_row};

use super::RowId;
use super::key::{encode_prefix, row_id};
use crate::schema::{Index, Table};

/// A restartable cursor that decodes only the needed columns.
pub(crate) struct Reader {
    table: Arc<Table>,
    /// The id and position of each needed column.
    wanted: Vec<(u32, usize)>,
    source: Source,
    snapshot: Snapshot,
    key: Vec<u8>,
}

enum Source {
    Finished,
    Rows(Scan),
    Entries(Scan),
    /// The entry of `Reader::key` in a unique index.
    Entry(StorageId),
}

impl Reader {
    pub fn new(table: &Arc<Table>, needed: &[bool]) -> Self {
        let wanted = all_columns(table).filter(|(_, position)| needed[*position]).collect();
        Self { table: table.clone(), wanted, source: Source::Finished, snapshot: Snapshot::latest(), key: Vec::new() }
    }

    /// Starts to read all rows, in the order of their ids.
    pub fn scan(&mut self, snapshot: &Snapshot) {
        self.source = Source::Rows(Scan::new(snapshot, self.table.storage, KeyRange::all(), Direction::Forward));
    }

    /// Starts to read the rows in a range of an index.
    pub fn scan_index(&mut self, snapshot: &Snapshot, index: &Index, range: KeyRange, direction: Direction) {
        self.snapshot = snapshot.clone();
        self.source = Source::Entries(Scan::new(snapshot, index.storage, range, direction));
    }

    /// Starts to read the rows whose first keys are not distinct from `equal`.
    pub fn lookup(&mut self, snapshot: &Snapshot, index: &Index, equal: &[Value]) {
        self.key.clear();
        encode_prefix(index, equal, &mut self.key);
        if index.unique && !index.deferrable && equal.len() == index.keys.len() && !equal.iter().any(Value::is_null) {
            self.snapshot = snapshot.clone();
            self.source = Source::Entry(index.storage);
        } else {
            self.scan_index(snapshot, index, KeyRange::prefix(&self.key), Direction::Forward);
        }
    }

    /// Sets the needed columns of `row` to those of the next row.
    pub fn next(&mut self, txn: &Transaction, row: &mut [Value]) -> Result<Option<RowId>> {
        let id = match &mut self.source {
            Source::Finished => None,
            Source::Rows(scan) => {
                let Some((key, stored)) = scan.next(txn)? else { return Ok(None) };
                decode(&self.table, stored, &self.wanted, row)?;
                return row_id(key).map(Some);
            }
            Source::Entries(scan) => scan.next(txn)?.map(|(_, id)| row_id(id)),
            Source::Entry(storage) => {
                let entry = txn.get(&self.snapshot, *storage, &self.key)?;
                self.source = Source::Finished;
                entry.map(|id| row_id(&id))
            }
        };
        let Some(id) = id.transpose()? else { return Ok(None) };
        if !self.wanted.is_empty() {
            let Some(stored) = txn.get(&self.snapshot, self.table.storage, &id.to_be_bytes())? else {
                bail!(INDEX_CORRUPTED, "an index of table \"{}\" refers to a missing row", self.table.name);
            };
            decode(&self.table, &stored, &self.wanted, row)?;
        }
        Ok(Some(id))
    }
}

/// Reads a complete row.
pub(crate) fn fetch(txn: &Transaction, snapshot: &Snapshot, table: &Table, id: RowId) -> Result<Option<Vec<Value>>> {
    let Some(stored) = txn.get(snapshot, table.storage, &id.to_be_bytes())? else { return Ok(None) };
    let mut row = vec![Value::Null; table.columns.len()];
    decode(table, &stored, &all_columns(table).collect::<Vec<_>>(), &mut row)?;
    Ok(Some(row))
}

fn all_columns(table: &Table) -> impl Iterator<Item = (u32, usize)> {
    table.columns.iter().map(|column| u32::from(column.id)).zip(0..)
}

fn decode(table: &Table, stored: &[u8], wanted: &[(u32, usize)], row: &mut [Value]) -> Result<()> {
    for &(_, position) in wanted {
        row[position] = table.columns[position].missing.clone();
    }
    decode_row(stored, wanted, row)
}
