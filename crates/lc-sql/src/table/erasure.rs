//! The names under which `ERASE` lists a row, and the removal of listed rows from a backup.
//!
//! The removal depends only on the backup and the lists, so all restored nodes compute the same rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_sql_txn::{Partition, StorageId, StoredMaps};
use lc_sql_types::{KeyOrder, Result, Value, encode_key};

use super::foreign_key::values_of;
use super::key::{EntryKey, row_id};
use super::reader::for_each_stored;
use super::writer::encode;
use super::{RowId, row_storage, rules};
use crate::context::Context;
use crate::schema::{Action, ForeignKey, Oid, Schema, Table};

/// What a restore must change in a backup's maps.
#[derive(Default, Debug)]
pub struct RowErasure {
    /// In the order in which they are applied.
    pub edits: Vec<MapEdit>,
    /// The number of rows that they remove.
    pub rows: u64,
}

/// The new state of a row or of one of its index entries.
#[derive(Debug)]
pub struct MapEdit {
    /// The map.
    pub storage: StorageId,
    /// The key in it.
    pub key: Vec<u8>,
    /// `None` removes the key.
    pub value: Option<Vec<u8>>,
    /// The map and the key of the row.
    pub row: (StorageId, [u8; 8]),
}

/// A row is known by its primary key, which survives rewrites and moves, or else by its id. Its table is known both by
/// its name and by its id in grants, so that a table which was renamed or created again is found too.
pub(super) fn names(schema: &Schema, table: &Table, id: RowId, row: &[Value]) -> [Vec<u8>; 2] {
    let namespace = schema.namespace(table.namespace).map_or("", |it| &it.name);
    let mut columns: Vec<_> = table.key_columns().collect();
    columns.sort_unstable();
    let key = if columns.is_empty() { id.to_be_bytes().into() } else { key_of(&values_of(table, &columns, row)) };
    let by_name = [b"n", namespace.as_bytes(), b"\0", table.name.as_bytes(), b"\0", &key].concat();
    [by_name, [b"i", &table.grant_id.to_be_bytes()[..], &key].concat()]
}

fn key_of(values: &[Value]) -> Vec<u8> {
    let mut key = Vec::new();
    values.iter().for_each(|value| encode_key(value, KeyOrder { descending: false, nulls_first: false }, &mut key));
    key
}

/// The rows that differ from the backup's: removed, or with new values.
type Changes = BTreeMap<Oid, BTreeMap<RowId, Option<Vec<Value>>>>;

/// Leaves out the rows with a listed name, and keeps foreign keys valid. The context has the backup's schema.
pub(crate) fn leave_out_erased(
    cx: &mut Context,
    maps: &dyn StoredMaps,
    is_listed: &dyn Fn(&[u8]) -> bool,
) -> Result<RowErasure> {
    let (schema, mut changes, mut parents) = (cx.schema.clone(), Changes::new(), Vec::new());
    for table in schema.tables() {
        let mut removed = Vec::new();
        for_each_stored(maps, table, table.partitions, |id, row| {
            if names(&schema, table, id, row).iter().any(|name| is_listed(name)) {
                changes.entry(table.oid).or_default().insert(id, None);
                removed.push(row.to_vec());
            }
            Ok(())
        })?;
        parents.push((table, removed));
    }
    while let Some((parent, removed)) = parents.pop() {
        for (child, _, key) in schema.references_to(parent.oid).filter(|_| !removed.is_empty()) {
            let keys = removed.iter().map(|row| values_of(parent, &key.parent_columns, row));
            let keys = keys.filter(|values| !values.iter().any(Value::is_null)).map(|values| key_of(&values)).collect();
            let changed = changes.entry(child.oid).or_default();
            parents.push((child, follow(cx, maps, (parent, key, child), &keys, changed)?));
        }
    }
    let mut erasure = RowErasure::default();
    for (table, changed) in schema.tables().filter_map(|table| Some((table, changes.get(&table.oid)?))) {
        erasure.rows += changed.values().filter(|row| row.is_none()).count() as u64;
        add_edits(cx, maps, table, changed, &mut erasure.edits)?;
    }
    Ok(erasure)
}

/// Changes the children of the removed `keys` as `ON DELETE` says, or else removes them. Returns the removed rows.
fn follow(
    cx: &mut Context,
    maps: &dyn StoredMaps,
    (parent, key, child): (&Table, &ForeignKey, &Arc<Table>),
    keys: &BTreeSet<Vec<u8>>,
    changed: &mut BTreeMap<RowId, Option<Vec<Value>>>,
) -> Result<Vec<Vec<Value>>> {
    let mut removed = Vec::new();
    for_each_stored(maps, child, child.partitions, |id, stored| {
        let Some(row) = changed.get(&id).map_or(Some(&*stored), Option::as_deref) else { return Ok(()) };
        let pairs = key.columns.iter().zip(&key.parent_columns);
        let cast = pairs
            .map(|(&own, &its)| row[child.position(own)].clone().cast(child.column(own).ty, parent.column(its).ty, cx));
        if cast.collect::<Result<Vec<_>>>().is_ok_and(|values| keys.contains(&key_of(&values))) {
            let kept = without_parent(cx, child, key, row)?
                .filter(|it| child.partition_of_row(it) == Ok(Partition::of_row(id)));
            removed.extend(kept.is_none().then(|| row.to_vec()));
            changed.insert(id, kept);
        }
        Ok(())
    })?;
    Ok(removed)
}

/// The row after `SET NULL` or `SET DEFAULT`, if the key has such an action and the row's constraints allow it.
fn without_parent(cx: &mut Context, table: &Arc<Table>, key: &ForeignKey, row: &[Value]) -> Result<Option<Vec<Value>>> {
    if !matches!(key.on_delete, Action::SetNull | Action::SetDefault) {
        return Ok(None);
    }
    let (rules, mut row) = (rules(cx, table)?, row.to_vec());
    for position in key.columns.iter().map(|id| table.position(*id)) {
        let default = rules.defaults[position].as_ref().filter(|_| key.on_delete == Action::SetDefault);
        row[position] = default.and_then(|default| default.eval(cx, &[]).ok()).unwrap_or(Value::Null);
    }
    Ok(rules.complete(cx, table, &mut row).ok().map(|()| row))
}

/// Old index entries are found by their row ids, because this release may compute other keys than their writer.
fn add_edits(
    cx: &mut Context,
    maps: &dyn StoredMaps,
    table: &Arc<Table>,
    changed: &BTreeMap<RowId, Option<Vec<Value>>>,
    edits: &mut Vec<MapEdit>,
) -> Result<()> {
    let edit = |storage, key: &[u8], value, id: RowId| MapEdit {
        storage,
        key: key.to_vec(),
        value,
        row: (row_storage(table, id), id.to_be_bytes()),
    };
    for (at, index) in table.indexes.iter().enumerate().filter(|(_, index)| !index.is_invalid && !changed.is_empty()) {
        for storage in table.partitions.iter().map(|partition| index.storage.in_partition(partition)) {
            maps.for_each(storage, &mut |key, id| {
                let id = row_id(id)?;
                edits.extend(changed.contains_key(&id).then(|| edit(storage, key, None, id)));
                Ok(())
            })?;
        }
        for (id, row) in changed.iter().filter_map(|(id, row)| Some((*id, row.as_ref()?))) {
            let (rules, mut key) = (rules(cx, table)?, EntryKey::default());
            key.set(cx, index, &rules.indexes[at], id, row)?;
            let storage = index.storage.in_partition(Partition::of_row(id));
            edits.extend((!key.bytes.is_empty()).then(|| edit(storage, &key.bytes, Some(id.to_be_bytes().into()), id)));
        }
    }
    for (&id, row) in changed {
        let value = row.as_ref().map(|row| encode(table, row, &mut Vec::new()).to_vec());
        edits.push(edit(row_storage(table, id), &id.to_be_bytes(), value, id));
    }
    Ok(())
}
