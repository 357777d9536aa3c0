//! Reads the rows of a table, directly or through an index.

use std::sync::Arc;

use lc_sql_txn::{Direction, KeyRange, Partition, Partitions, Scan, Snapshot, StorageId, StoredMaps, Transaction};
use lc_sql_types::{Result, Value, bail, decode_row};

use super::key::{decode_entry, encode_prefix, row_id};
use super::unique::find_entry;
use super::{RowId, row_storage};
use crate::schema::{Index, Table};

/// A restartable cursor that decodes only the needed columns.
pub(crate) struct Reader {
    table: Arc<Table>,
    /// The id and position of each needed column.
    wanted: Vec<(u32, usize)>,
    partitions: Partitions,
    source: Source,
    snapshot: Snapshot,
    key: Vec<u8>,
}

enum Source {
    Finished,
    /// With the partitions that follow.
    Rows(Scan, Partitions),
    Entries(Scan),
    Merged(Merge),
    /// The entry of `Reader::key` in a unique index.
    Entry(StorageId),
    Row(RowId),
}

/// The entries of an index in several partitions, in the order of their keys.
struct Merge {
    direction: Direction,
    heads: Vec<Head>,
}

struct Head {
    scan: Scan,
    key: Vec<u8>,
    /// `None` if the entry was returned, or the scan has ended.
    id: Option<RowId>,
}

impl Merge {
    fn next(&mut self, txn: &Transaction) -> Result<Option<(&[u8], RowId)>> {
        for head in self.heads.iter_mut().filter(|head| head.id.is_none()) {
            if let Some((key, id)) = head.scan.next(txn)? {
                key.clone_into(&mut head.key);
                head.id = Some(row_id(id)?);
            }
        }
        self.heads.retain(|head| head.id.is_some());
        let first = match self.direction {
            Direction::Forward => self.heads.iter_mut().min_by(|a, b| a.key.cmp(&b.key)),
            Direction::Backward => self.heads.iter_mut().max_by(|a, b| a.key.cmp(&b.key)),
        };
        Ok(first.and_then(|head| Some((&head.key[..], head.id.take()?))))
    }
}

impl Reader {
    pub fn new(table: &Arc<Table>, needed: &[bool]) -> Self {
        let wanted = all_columns(table).filter(|(_, position)| needed[*position]).collect();
        let (partitions, snapshot) = (table.partitions, Snapshot::latest());
        Self { table: table.clone(), wanted, partitions, source: Source::Finished, snapshot, key: Vec::new() }
    }

    /// Limits the later scans and lookups to some of the table's partitions.
    pub fn within(&mut self, partitions: Partitions) {
        self.partitions = partitions;
    }

    /// Starts to read all rows, in the order of their ids.
    pub fn scan(&mut self, snapshot: &Snapshot) {
        self.snapshot = snapshot.clone();
        self.scan_rows(self.partitions);
    }

    /// Starts to read the rows of one partition, from this id on.
    pub fn scan_from(&mut self, snapshot: &Snapshot, first: RowId) {
        let range = KeyRange { start: first.to_be_bytes().into(), end: None };
        let scan = Scan::new(snapshot, super::row_storage(&self.table, first), range, Direction::Forward);
        (self.snapshot, self.source) = (snapshot.clone(), Source::Rows(scan, Partitions::NONE));
    }

    fn scan_rows(&mut self, partitions: Partitions) {
        self.source = partitions.first().map_or(Source::Finished, |first| {
            let storage = self.table.storage.in_partition(first);
            let scan = Scan::new(&self.snapshot, storage, KeyRange::all(), Direction::Forward);
            Source::Rows(scan, partitions - first)
        });
    }

    /// Starts to read a row that exists.
    pub fn scan_row(&mut self, snapshot: &Snapshot, id: RowId) {
        (self.snapshot, self.source) = (snapshot.clone(), Source::Row(id));
    }

    pub fn partitions(&self) -> Partitions {
        self.partitions
    }

    /// Starts to read the rows in a range of an index.
    pub fn scan_index(&mut self, snapshot: &Snapshot, index: &Index, range: KeyRange, direction: Direction) {
        self.snapshot = snapshot.clone();
        let scan = |partition, range| Scan::new(snapshot, index.storage.in_partition(partition), range, direction);
        self.source = match self.partitions.only() {
            Some(only) => Source::Entries(scan(only, range)),
            None => {
                let head = |partition| Head { scan: scan(partition, range.clone()), key: Vec::new(), id: None };
                Source::Merged(Merge { direction, heads: self.partitions.iter().map(head).collect() })
            }
        };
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
        self.next_through(txn, row, None)
    }

    /// Like [`Reader::next`]. If the first keys of the index have all needed columns, `covering` has their positions.
    #[inline]
    pub fn next_through(
        &mut self,
        txn: &Transaction,
        row: &mut [Value],
        covering: Option<(&Index, &[usize])>,
    ) -> Result<Option<RowId>> {
        let entry = match &mut self.source {
            Source::Finished => None,
            Source::Rows(scan, rest) => {
                let Some((key, stored)) = scan.next(txn)? else {
                    let rest = *rest;
                    self.scan_rows(rest);
                    return self.next_through(txn, row, covering);
                };
                decode(&self.table, stored, &self.wanted, row)?;
                return row_id(key).map(Some);
            }
            Source::Entries(scan) => scan.next(txn)?.map(|(key, id)| row_id(id).map(|id| (key, id))).transpose()?,
            Source::Merged(merge) => merge.next(txn)?,
            &mut Source::Row(id) => {
                self.source = Source::Finished;
                Some((&[][..], id))
            }
            &mut Source::Entry(index) => {
                self.source = Source::Finished;
                find_entry(txn, &self.snapshot, index, self.partitions, &self.key)?.map(|id| (&self.key[..], id))
            }
        };
        let Some((entry, id)) = entry else { return Ok(None) };
        if let Some((index, places)) = covering {
            decode_entry(index, entry, places, row)?;
        } else if !self.wanted.is_empty() {
            let Some(stored) = txn.get(&self.snapshot, row_storage(&self.table, id), &id.to_be_bytes())? else {
                bail!(INDEX_CORRUPTED, "an index of table \"{}\" refers to a missing row", self.table.name);
            };
            decode(&self.table, &stored, &self.wanted, row)?;
        }
        Ok(Some(id))
    }
}

/// The candidate whose local replica has a unique key. The replica may be outdated, so this is a hint.
pub(crate) fn likely_partition(
    txn: &Transaction,
    index: &Index,
    candidates: Partitions,
    values: &[Value],
) -> Result<Option<Partition>> {
    let mut key = Vec::new();
    encode_prefix(index, values, &mut key);
    Ok(find_entry(txn, &Snapshot::latest(), index.storage, candidates, &key)?.map(Partition::of_row))
}

/// Reads a complete row.
pub(crate) fn fetch(txn: &Transaction, snapshot: &Snapshot, table: &Table, id: RowId) -> Result<Option<Vec<Value>>> {
    let stored = txn.get(snapshot, row_storage(table, id), &id.to_be_bytes())?;
    stored.map(|stored| decode_complete(table, &stored)).transpose()
}

pub(crate) fn decode_complete(table: &Table, stored: &[u8]) -> Result<Vec<Value>> {
    let mut row = vec![Value::Null; table.columns.len()];
    decode(table, stored, &all_columns(table).collect::<Vec<_>>(), &mut row).map(|()| row)
}

/// Visits the complete rows that a backup has in some partitions.
pub(super) fn for_each_stored(
    maps: &dyn StoredMaps,
    table: &Table,
    partitions: Partitions,
    mut visit: impl FnMut(RowId, &mut [Value]) -> Result<()>,
) -> Result<()> {
    let (wanted, mut row) = (all_columns(table).collect::<Vec<_>>(), vec![Value::Null; table.columns.len()]);
    partitions.iter().try_for_each(|partition| {
        maps.for_each(table.storage.in_partition(partition), &mut |key, stored| {
            decode(table, stored, &wanted, &mut row)?;
            visit(row_id(key)?, &mut row)
        })
    })
}

fn all_columns(table: &Table) -> impl Iterator<Item = (u32, usize)> {
    table.columns.iter().map(|column| u32::from(column.id)).zip(0..)
}

fn decode(table: &Table, stored: &[u8], wanted: &[(u32, usize)], row: &mut [Value]) -> Result<()> {
    decode_row(stored, wanted, row, &|position| table.columns[position].missing.clone())
}
