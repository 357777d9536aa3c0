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
use super::routed::ColumnOrder;
use super::writer::encode;
use super::{RowId, row_storage, rules};
use crate::context::Context;
use crate::schema::{
    Action, ColumnId, ForeignKey, Index, IndexKey, KeySource, Object, Oid, Schema, Table, encoding, with_sources,
};

/// What a restore must change in a backup's maps.
#[derive(Default, Debug)]
pub struct RowErasure {
    /// In the order in which they are applied.
    pub edits: Vec<MapEdit>,
    /// The number of rows that they remove.
    pub rows: u64,
}

/// The new state of a row, of one of its index entries, or of a descriptor.
#[derive(Debug)]
pub struct MapEdit {
    /// The map.
    pub storage: StorageId,
    /// The key in it.
    pub key: Vec<u8>,
    /// `None` removes the key.
    pub value: Option<Vec<u8>>,
    /// The map and the key of the row.
    pub row: (StorageId, Vec<u8>),
}

/// A row is known by its id, and by its primary key, which survives rewrites and moves. The key's table and columns are
/// known both by their names and by their ids, so that a table which was renamed or created again is found too.
pub(super) fn names(schema: &Schema, table: &Table, id: RowId, row: &[Value]) -> Vec<Vec<u8>> {
    let mut names = names_in(schema, table, id, row);
    // A row can move to any partition of the same root, and keeps the number in its id.
    if let Some(root) = schema.with_ancestors(table.oid).skip(1).last() {
        names.extend(names_in(schema, root, Partition::MAIN.row(id), &ColumnOrder::new(table, root).convert(row)));
    }
    names
}

fn names_in(schema: &Schema, table: &Table, id: RowId, row: &[Value]) -> Vec<Vec<u8>> {
    let grant_id = table.grant_id.to_be_bytes();
    let mut names = vec![[b"r", &grant_id[..], &table.created_ms.to_be_bytes(), &id.to_be_bytes()].concat()];
    let mut columns: Vec<_> = table.key_columns().collect();
    if columns.is_empty() {
        return names;
    }
    columns.sort_unstable();
    let namespace = schema.namespace(table.namespace).map_or("", |it| &it.name);
    let words = [namespace, &table.name].into_iter().chain(columns.iter().map(|id| &*table.column(*id).name));
    let words: Vec<u8> = words.flat_map(|word| word.bytes().chain([0])).chain([0]).collect();
    let ids: Vec<u8> = columns.iter().flat_map(|id| u32::from(*id).to_be_bytes()).chain([0xff; 4]).collect();
    let key = key_of(&values_of(table, &columns, row));
    names.extend([[b"n", &words[..], &key].concat(), [b"i", &grant_id[..], &ids, &key].concat()]);
    names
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
    while let Some((table, removed)) = parents.pop() {
        for (child, _, key) in schema.references_to_rows(table.oid).filter(|_| !removed.is_empty()) {
            let parent = schema.table(key.parent).unwrap_or(table);
            let order = ColumnOrder::new(table, parent);
            let keys = removed.iter().map(|row| values_of(parent, &key.parent_columns, &order.convert(row)));
            let keys = keys.filter(|values| !values.iter().any(Value::is_null)).map(|values| key_of(&values)).collect();
            let remaining = remaining_parents(maps, (parent, key), changes.get(&parent.oid))?;
            let changed = changes.entry(child.oid).or_default();
            parents.push((child, follow(cx, maps, (parent, key, child), (&keys, &remaining), changed)?));
        }
    }
    let mut erasure = RowErasure::default();
    for (table, changed) in schema.tables().filter_map(|table| Some((table, changes.get(&table.oid)?))) {
        erasure.rows += changed.values().filter(|row| row.is_none()).count() as u64;
        add_edits(cx, maps, table, changed, &mut erasure.edits)?;
    }
    let changed = changes.iter().filter(|(_, rows)| !rows.is_empty()).map(|(oid, _)| *oid);
    for view in materialized_from(&schema, changed.collect()) {
        unpopulate(cx, maps, view, &mut erasure.edits)?;
    }
    Ok(erasure)
}

/// The materialized views that may have copied rows of these tables.
fn materialized_from(schema: &Schema, mut tables: BTreeSet<Oid>) -> Vec<&Arc<Table>> {
    let mut found = Vec::new();
    loop {
        let has_copies = |table: &&Arc<Table>| {
            let sources = table.materialized.iter().flat_map(|it| &it.view.sources);
            let mut read = sources.flat_map(|source| with_sources(schema, source.relation));
            !tables.contains(&table.oid) && read.any(|oid| tables.contains(&oid))
        };
        let Some(view) = schema.tables().find(has_copies) else { return found };
        tables.insert(view.oid);
        found.push(view);
    }
}

/// Has the effect of `REFRESH MATERIALIZED VIEW ... WITH NO DATA`.
fn unpopulate(cx: &mut Context, maps: &dyn StoredMaps, view: &Arc<Table>, edits: &mut Vec<MapEdit>) -> Result<()> {
    let mut removed = BTreeMap::new();
    for_each_stored(maps, view, view.partitions, |id, _| {
        removed.insert(id, None);
        Ok(())
    })?;
    add_edits(cx, maps, view, &removed, edits)?;
    let mut empty = Table::clone(view);
    empty.materialized.iter_mut().for_each(|it| it.is_populated = false);
    let (storage, key) = (StorageId::SCHEMA, view.oid.to_be_bytes().to_vec());
    let value = Some(encoding::encode(&Object::Table(empty.into())));
    edits.push(MapEdit { storage, key: key.clone(), value, row: (storage, key) });
    Ok(())
}

/// The keys that `SET DEFAULT` may refer to, with their partitions.
fn remaining_parents(
    maps: &dyn StoredMaps,
    (parent, key): (&Table, &ForeignKey),
    changed: Option<&BTreeMap<RowId, Option<Vec<Value>>>>,
) -> Result<BTreeMap<Vec<u8>, Partition>> {
    let mut remaining = BTreeMap::new();
    if key.on_delete == Action::SetDefault {
        for_each_stored(maps, parent, parent.partitions, |id, row| {
            if changed.and_then(|it| it.get(&id)).is_none_or(Option::is_some) {
                remaining.insert(key_of(&values_of(parent, &key.parent_columns, row)), Partition::of_row(id));
            }
            Ok(())
        })?;
    }
    Ok(remaining)
}

/// Changes the children of the `erased` keys as `ON DELETE` says, or else removes them. Returns the removed rows.
fn follow(
    cx: &mut Context,
    maps: &dyn StoredMaps,
    (parent, key, child): (&Table, &ForeignKey, &Arc<Table>),
    (erased, remaining): (&BTreeSet<Vec<u8>>, &BTreeMap<Vec<u8>, Partition>),
    changed: &mut BTreeMap<RowId, Option<Vec<Value>>>,
) -> Result<Vec<Vec<Value>>> {
    let parent_of = |cx: &mut Context, row: &[Value]| {
        let pairs = key.columns.iter().zip(&key.parent_columns);
        let cast = pairs
            .map(|(&own, &its)| row[child.position(own)].clone().cast(child.column(own).ty, parent.column(its).ty, cx));
        cast.collect::<Result<Vec<_>>>().ok().map(|values| key_of(&values))
    };
    let mut removed = Vec::new();
    for_each_stored(maps, child, child.partitions, |id, stored| {
        let Some(row) = changed.get(&id).map_or(Some(&*stored), Option::as_deref) else { return Ok(()) };
        if parent_of(cx, row).is_some_and(|it| erased.contains(&it)) {
            let partition = Partition::of_row(id);
            let kept = without_parent(cx, child, key, row)?.filter(|new| {
                // Not every node that has the row has the other partitions.
                let found = parent_of(cx, new).and_then(|it| remaining.get(&it));
                let has_parent = found.is_some_and(|it| [partition, Partition::GLOBAL].contains(it));
                (has_parent || needs_no_parent(child, key, new))
                    && child.partition_of_row(new) == Ok(partition)
                    && keeps_other_keys(&cx.schema, child, key, (row, new))
            });
            removed.extend(kept.is_none().then(|| row.to_vec()));
            changed.insert(id, kept);
        }
        Ok(())
    })?;
    Ok(removed)
}

fn needs_no_parent(table: &Table, key: &ForeignKey, row: &[Value]) -> bool {
    let mut values = key.columns.iter().map(|id| &row[table.position(*id)]);
    if key.match_full { values.all(Value::is_null) } else { values.any(Value::is_null) }
}

/// Whether a changed row satisfies the unique indexes and the other foreign keys, whatever the other rows are.
fn keeps_other_keys(schema: &Schema, table: &Table, key: &ForeignKey, (old, new): (&[Value], &[Value])) -> bool {
    let differ =
        |columns: &[ColumnId]| key_of(&values_of(table, columns, old)) != key_of(&values_of(table, columns, new));
    let stays_unique = |index: &Index| {
        let is_null = |key: &IndexKey| key.column().is_some_and(|id| new[table.position(id)].is_null());
        let is_changed = |key: &IndexKey| match &key.source {
            KeySource::Column(id) => differ(&[*id]),
            KeySource::Expression(expression) => differ(&expression.columns),
        };
        !index.nulls_not_distinct && index.keys.iter().any(is_null)
            || !index.keys.iter().any(is_changed) && index.predicate.iter().all(|it| !differ(&it.columns))
    };
    let keeps_parent =
        |other: &ForeignKey| other == key || !differ(&other.columns) || needs_no_parent(table, other, new);
    table.indexes.iter().filter(|index| index.is_constraining()).all(stays_unique)
        && table.foreign_keys().all(|(_, other)| keeps_parent(other))
        && schema.with_ancestors(table.oid).all(|above| {
            let referenced =
                schema.references_to(above.oid).flat_map(|(_, _, other)| other.parent_columns.iter().copied());
            let fixed = referenced.chain(above.partitioning.iter().flat_map(|it| it.columns()));
            !differ(&Vec::from_iter(fixed.map(|id| table.id_of(above, id))))
        })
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
        row: (row_storage(table, id), id.to_be_bytes().into()),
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
            edits.extend(key.all().map(|key| edit(storage, key, Some(id.to_be_bytes().into()), id)));
        }
    }
    for (&id, row) in changed {
        let value = row.as_ref().map(|row| encode(table, row, &mut Vec::new()).to_vec());
        edits.push(edit(row_storage(table, id), &id.to_be_bytes(), value, id));
    }
    Ok(())
}
