//! Work on all rows of a table under a lock: new indexes, rewrites and validation.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_sql_txn::{Direction, KeyRange, LockWait, Partition, Scan, Snapshot, StorageId, Transaction};
use lc_sql_types::{Error, Result, Type, Value, bail, error};

use super::copies::require_placement;
use super::exclusion::Exclusion;
use super::foreign_key::Link;
use super::key::{EntryKey, encode_prefix, row_id};
use super::partitions::immovable;
use super::rules::{IndexRules, bind};
use super::task::{Work, in_partitions};
use super::writer::{encode, has_more_than};
use super::{Reader, RowId, check_interrupts_at, fetch, readable, router, stale, violation};
use crate::context::Context;
use crate::expr::Clause;
use crate::schema::{Column, ColumnId, Constraint, ConstraintKind, Index, Table};
use crate::state::IndexProgress;

/// The entries of a new index are sorted in batches of up to this size. Storage takes sorted keys faster, and only
/// the unique keys of later batches must be looked up.
const BATCH_BYTES_MAX: usize = 64 << 20;

/// New storage has no older versions, so it must not get rows that the transaction's snapshot does not show.
fn require_unchanged(txn: &Transaction, table: &Table, partition: Partition) -> Result<()> {
    if txn.is_outdated(table.storage.in_partition(partition))? {
        bail!(SERIALIZATION_FAILURE, "could not serialize access due to concurrent update of table \"{}\"", table.name);
    }
    Ok(())
}

/// Does work in a readable partition. True if it has found what it looks for.
pub(super) fn perform(
    cx: &mut Context,
    table: &Table,
    partition: Partition,
    work: &Work,
    is_task: bool,
) -> Result<bool> {
    // Tasks and repairs run in sessions that have all rights. A client's own `ALTER TABLE` keeps the client's.
    match cx.session.is_internal() || matches!(work, Work::BuildIndex(_) | Work::CompareKeys(_) | Work::FindMisplaced) {
        true => crate::stored::as_owner(cx, table, |cx| dispatch(cx, table, partition, work, is_task)),
        false => dispatch(cx, table, partition, work, is_task),
    }
}

fn dispatch(cx: &mut Context, table: &Table, partition: Partition, work: &Work, is_task: bool) -> Result<bool> {
    if let Work::BuildIndex(index) | Work::CompareKeys(index) = work
        && is_task
        && !IndexRules::bind(cx, table, index)?.is_usable
    {
        return Err(error!(FEATURE_NOT_SUPPORTED, "index \"{}\" cannot be built during an upgrade", index.name)
            .with_hint("Retry when all nodes have the same release."));
    }
    match work {
        Work::BuildIndex(index) => fill_index(cx, table, partition, index)?,
        Work::CompareKeys(index) => compare_keys(cx, table, index)?,
        Work::Rewrite { into, changes } => copy_rows(cx, (table, into), partition, changes, is_task, &mut Err)?,
        Work::Redo { into, changes } => {
            let mut has_skipped = false;
            let mut skip = |error: Error| match &error.state.code()[..2] {
                "22" | "23" => {
                    has_skipped = true;
                    Ok(())
                }
                _ => Err(error),
            };
            return copy_rows(cx, (table, into), partition, changes, is_task, &mut skip).map(|()| has_skipped);
        }
        Work::NotNull(columns) => check_not_null(cx, table, partition, columns)?,
        Work::Validate(constraint) => check_constraint(cx, table, partition, constraint)?,
        Work::FindLabel { ty, region } => return find_label(cx, table, partition, *ty, *region),
        Work::FindRow => return super::rewrites::has_row(cx, table, partition),
        Work::FindMisplaced => return find_misplaced(cx, table, partition),
    }
    Ok(false)
}

fn everywhere(cx: &mut Context, table: &Table, work: &Work) -> Result<()> {
    in_partitions(cx, table, table.partitions, work).map(drop)
}

pub(super) fn for_each_row(
    cx: &mut Context,
    table: &Table,
    partition: Partition,
    columns: &[ColumnId],
    mut visit: impl FnMut(&mut Context, RowId, &[Value]) -> Result<()>,
) -> Result<()> {
    let needed: Vec<_> = table.columns.iter().map(|column| columns.contains(&column.id)).collect();
    let (mut reader, mut row) = (Reader::new(&Arc::new(table.clone()), &needed), vec![Value::Null; needed.len()]);
    reader.within(partition.into());
    reader.scan(&Snapshot::latest());
    for count in 0.. {
        let Some(id) = reader.next(cx.txn, &mut row)? else { break };
        check_interrupts_at(cx, count)?;
        visit(cx, id, &row)?;
    }
    Ok(())
}

/// Fills the empty storage of an index by this node's rules, and records their versions.
pub(crate) fn build_index(cx: &mut Context, table: &Table, index: &mut Index) -> Result<()> {
    if record_versions(cx, table, index)? {
        return fill_and_compare(cx, table, index);
    }
    // Without versions, other nodes would take the entries for their own. They serve only to find duplicates.
    if index.unique {
        fill_and_compare(cx, table, index)?;
    }
    stale::invalidate(cx.txn, index)
}

/// Says that the index has entries by this node's rules. False if the format level does not allow that.
pub(crate) fn record_versions(cx: &mut Context, table: &Table, index: &mut Index) -> Result<bool> {
    let rule_sets = IndexRules::bind(cx, table, index)?.rule_sets;
    (index.is_invalid, index.versions) = (false, Vec::new());
    let format = cx.txn.format()?;
    let in_force = rule_sets.iter().filter(|rules| format >= stale::format_of(**rules));
    index.versions.extend(in_force.map(|rules| (rules.name().to_owned(), rules.version())));
    Ok(stale::is_usable(index, &rule_sets))
}

/// Builds the index at a position of a locked table again, in new storage.
pub(crate) fn rebuild_index(cx: &mut Context, table: &mut Table, at: usize) -> Result<()> {
    let mut index = table.indexes[at].clone();
    cx.txn.drop_storage(std::mem::replace(&mut index.storage, cx.txn.create_storage()?))?;
    build_index(cx, table, &mut index)?;
    table.indexes[at] = index;
    Ok(())
}

fn fill_and_compare(cx: &mut Context, table: &Table, index: &Index) -> Result<()> {
    everywhere(cx, table, &Work::BuildIndex(index.clone()))
        .and_then(|()| require_unique_across_partitions(cx, table, index))
}

/// Fails if two partitions of a filled index have the same unique key.
pub(crate) fn require_unique_across_partitions(cx: &mut Context, table: &Table, index: &Index) -> Result<()> {
    if !index.unique || table.is_key_local(index) {
        return Ok(());
    }
    let local = readable(cx, table.partitions)?;
    let places = local.iter().take(1).chain((table.partitions - local).iter()).collect();
    in_partitions(cx, table, places, &Work::CompareKeys(index.clone())).map(drop)
}

/// Merges the readable partitions of a new unique index, and fails if two have the same key.
fn compare_keys(cx: &mut Context, table: &Table, index: &Index) -> Result<()> {
    let (partitions, rules) = (readable(cx, table.partitions)?, IndexRules::bind(cx, table, index)?);
    cx.txn.catch_up(partitions)?;
    let snapshot = cx.txn.current_in(partitions)?;
    let scan = |it| Scan::new(&snapshot, index.storage.in_partition(it), KeyRange::all(), Direction::Forward);
    let (mut scans, mut heads): (Vec<_>, _) = (partitions.iter().map(scan).collect(), BTreeMap::new());
    let mut due: Vec<_> = (0..scans.len()).collect();
    let suffix = if index.deferrable { size_of::<RowId>() } else { 0 };
    for count in 0.. {
        check_interrupts_at(cx, count)?;
        let Some(at) = due.pop().or_else(|| Some(heads.pop_first()?.1)) else { break };
        let Some((key, id)) = scans[at].next(cx.txn)? else { continue };
        if let Some(other) = heads.insert(key[..key.len() - suffix].to_vec(), at) {
            // Only the row tells whether the key has a NULL, and may therefore be repeated.
            let (id, mut key) = (row_id(id)?, EntryKey::default());
            let row =
                fetch(cx.txn, &snapshot, table, id)?.ok_or_else(|| Error::internal("an indexed row is missing"))?;
            key.set(cx, index, &rules, id, &row)?;
            if key.unique().is_some() {
                return Err(duplicate(cx, table, index, &rules, id)?);
            }
            due.push(other);
        }
    }
    Ok(())
}

fn fill_index(cx: &mut Context, table: &Table, partition: Partition, index: &Index) -> Result<()> {
    require_unchanged(cx.txn, table, partition)?;
    let storage = index.storage.in_partition(partition);
    let batch_bytes = BATCH_BYTES_MAX.min(cx.session.memory().free_bytes() / 2);
    let rules = IndexRules::bind(cx, table, index)?;
    let mut batch =
        Batch { table, index, storage, rules: &rules, keys: Vec::new(), entries: Vec::new(), greatest: Vec::new() };
    let (mut key, mut memory) = (EntryKey::default(), cx.reserve());
    let mut progress = IndexProgress::new(
        table,
        index,
        "building index: scanning table",
        cx.txn.count(table.storage.in_partition(partition))?,
    );
    for_each_row(cx, table, partition, &index.columns().collect::<Vec<_>>(), |cx, id, row| {
        if progress.rows_done.is_multiple_of(4096) {
            cx.session.show_progress(&progress);
        }
        progress.rows_done += 1;
        key.set(cx, index, &rules, id, row)?;
        for bytes in key.all() {
            memory.grow(bytes.len() + size_of::<RowId>() + size_of::<Entry>())?;
            batch.push(bytes, key.unique().is_some(), id);
        }
        if batch.keys.len() + size_of_val(&batch.entries[..]) >= batch_bytes {
            batch.write(cx)?;
            memory = cx.reserve();
        }
        Ok(())
    })?;
    batch.write(cx)?;
    if index.exclusion.is_empty() {
        return Ok(());
    }
    for_each_row(cx, table, partition, &index.columns().collect::<Vec<_>>(), |cx, id, row| {
        key.set(cx, index, &rules, id, row)?;
        Exclusion { table, index, rules: &rules }.check(cx, &key, (id, row))
    })
}

struct Batch<'a> {
    table: &'a Table,
    index: &'a Index,
    storage: StorageId,
    rules: &'a IndexRules,
    /// Each is followed by its row id.
    keys: Vec<u8>,
    entries: Vec<Entry>,
    /// The greatest unique key written so far. A key above it cannot be a duplicate.
    greatest: Vec<u8>,
}

struct Entry {
    /// The key's first bytes, which settle most comparisons.
    prefix: u128,
    start: u32,
    end: usize,
    is_unique: bool,
}

impl Batch<'_> {
    fn push(&mut self, key: &[u8], is_unique: bool, id: RowId) {
        let (mut prefix, start) = ([0; size_of::<u128>()], self.keys.len() as u32);
        prefix.iter_mut().zip(key).for_each(|(to, from)| *to = *from);
        self.keys.extend(key);
        let prefix = u128::from_be_bytes(prefix);
        self.entries.push(Entry { prefix, start, end: self.keys.len(), is_unique });
        self.keys.extend(id.to_be_bytes());
    }

    fn write(&mut self, cx: &mut Context) -> Result<()> {
        let key_of = |entry: &Entry| &self.keys[entry.start as usize..entry.end];
        self.entries.sort_unstable_by(|a, b| a.prefix.cmp(&b.prefix).then_with(|| key_of(a).cmp(key_of(b))));
        let suffix = if self.index.deferrable { size_of::<RowId>() } else { 0 };
        for (entry, count) in self.entries.iter().zip(0..) {
            check_interrupts_at(cx, count)?;
            let (key, id) = (key_of(entry), &self.keys[entry.end..][..size_of::<RowId>()]);
            let unique = if entry.is_unique { &key[..key.len() - suffix] } else { &[] };
            if *unique > *self.greatest {
                unique.clone_into(&mut self.greatest);
            } else if !unique.is_empty() && self.contains(cx, unique)? {
                return Err(duplicate(cx, self.table, self.index, self.rules, row_id(id)?)?);
            }
            cx.txn.put(self.storage, key, id)?;
        }
        self.keys.clear();
        self.entries.clear();
        Ok(())
    }

    fn contains(&self, cx: &Context, unique: &[u8]) -> Result<bool> {
        if self.index.deferrable {
            has_more_than(cx.txn, self.storage, unique, 0)
        } else {
            Ok(cx.txn.get(&Snapshot::latest(), self.storage, unique)?.is_some())
        }
    }
}

pub(super) fn duplicate(
    cx: &mut Context,
    table: &Table,
    index: &Index,
    rules: &IndexRules,
    id: RowId,
) -> Result<Error> {
    let mut error = error!(UNIQUE_VIOLATION, "could not create unique index \"{}\"", index.name);
    // Beside an online build, a writer may have deleted the row.
    if let Some(row) = fetch(cx.txn, &Snapshot::latest(), table, id)? {
        error = error.with_detail(format!("{} is duplicated.", violation::index_key(cx, table, index, rules, &row)?));
    }
    Ok(violation::in_table(cx, table, error.with_constraint(&index.name)))
}

/// Copies the rows to new storage, and sets the columns at some positions to expressions over the old row.
/// Rows that stay in their partition keep their ids, so the indexes of other columns stay valid.
pub(crate) fn rewrite(cx: &mut Context, old: &Table, table: &mut Table, changes: &[(usize, String)]) -> Result<()> {
    table.storage = cx.txn.create_storage()?;
    table.columns.iter_mut().for_each(|column| column.missing = Value::Null);
    let changes = Vec::from_iter(changes.iter().map(|(at, sql)| (table.columns[*at].id, sql.clone())));
    everywhere(cx, old, &Work::Rewrite { into: table.clone(), changes: changes.clone() })?;
    super::rewrites::record(cx, old, table, changes)?;
    cx.txn.drop_storage(old.storage)
}

/// A task moves no row to another partition, where its client could read it.
fn copy_rows(
    cx: &mut Context,
    (old, table): (&Table, &Table),
    partition: Partition,
    changes: &[(ColumnId, String)],
    is_task: bool,
    on_bad_value: &mut dyn FnMut(Error) -> Result<()>,
) -> Result<()> {
    require_unchanged(cx.txn, old, partition)?;
    let bound = changes.iter().map(|(id, sql)| {
        let Column { ty, typmod, .. } = *table.column(*id);
        Ok((table.position(*id), bind(cx, sql, Some(old), Clause::Using, Some((ty, typmod)))?))
    });
    let (changes, mut new, mut buffer) = (&bound.collect::<Result<Vec<_>>>()?, Vec::new(), Vec::new());
    for_each_row(cx, old, partition, &old.columns.iter().map(|column| column.id).collect::<Vec<_>>(), |cx, id, row| {
        row.clone_into(&mut new);
        for (position, value) in changes {
            match value.eval(cx, row) {
                Ok(value) => new[*position] = value,
                Err(error) => return on_bad_value(error),
            }
            if table.columns[*position].not_null && new[*position].is_null() {
                return on_bad_value(contains_null(cx, table, &table.columns[*position]));
            }
        }
        let target = table.partition_of_row(&new)?;
        if is_task && target != partition {
            return Err(immovable(&cx.schema, table, partition));
        }
        require_placement(cx, table, target, cx.session.reads.rows().all() | partition)?;
        let id = if target == partition { id } else { target.row(cx.txn.next_row_id()?) };
        cx.txn.put(table.storage.in_partition(target), &id.to_be_bytes(), encode(table, &new, &mut buffer))
    })
}

/// Copies the rows and index entries to new storage as they are.
pub(super) fn move_to_new_storage(cx: &Context, table: &mut Table) -> Result<()> {
    let (txn, partitions) = (cx.txn, table.partitions);
    super::rewrites::record(cx, &table.clone(), table, Vec::new())?;
    partitions.iter().try_for_each(|partition| require_unchanged(txn, table, partition))?;
    // Dropping comes first, so that the writes to the old storage no longer count towards the commit's limit.
    table.storages_mut().try_for_each(|storage| txn.drop_storage(*storage))?;
    for storage in table.storages_mut() {
        let old = std::mem::replace(storage, txn.create_storage()?);
        for partition in partitions.iter() {
            let mut scan =
                Scan::new(&Snapshot::latest(), old.in_partition(partition), KeyRange::all(), Direction::Forward);
            while let Some((key, value)) = scan.next(txn)? {
                txn.put(storage.in_partition(partition), key, value)?;
            }
        }
    }
    Ok(())
}

/// Whether a row has a region's label in a column or array of the enum `ty`.
pub(crate) fn has_label(cx: &mut Context, table: &Table, ty: Type, region: Partition) -> Result<bool> {
    in_partitions(cx, table, table.partitions, &Work::FindLabel { ty, region })
}

fn find_label(cx: &mut Context, table: &Table, partition: Partition, ty: Type, region: Partition) -> Result<bool> {
    let may_have = |it: &&Column| it.ty.base() == ty && (partition == region || table.region_column() != Some(it.id));
    let columns: Vec<_> = table.columns.iter().filter(may_have).map(|column| column.id).collect();
    let (label, mut is_found) = (Value::from(i64::from(region.0)), false);
    let has = |value: &Value| value.as_array().map_or(std::slice::from_ref(value), |it| &it.items).contains(&label);
    if !columns.is_empty() {
        for_each_row(cx, table, partition, &columns, |_, _, row| {
            is_found |= columns.iter().any(|id| has(&row[table.position(*id)]));
            Ok(())
        })?;
    }
    Ok(is_found)
}

/// Whether a leaf has a row outside the bounds that it has in the context's schema.
pub(crate) fn has_misplaced_row(cx: &mut Context, leaf: &Table) -> Result<bool> {
    in_partitions(cx, leaf, leaf.partitions, &Work::FindMisplaced)
}

fn find_misplaced(cx: &mut Context, leaf: &Table, partition: Partition) -> Result<bool> {
    let (schema, mut is_found) = (cx.schema.clone(), false);
    let router = router(cx, &schema, leaf)?.ok_or_else(|| Error::internal("a partition has no parent"))?;
    let columns = schema
        .with_ancestors(leaf.oid)
        .flat_map(|table| table.partitioning.iter().flat_map(|it| it.columns()).map(|id| leaf.id_of(table, id)));
    for_each_row(cx, leaf, partition, &Vec::from_iter(columns), |cx, _, row| {
        is_found = is_found || !router.admits(cx, row)?;
        Ok(())
    })?;
    Ok(is_found)
}

/// Fails if a row has NULL in one of the columns.
pub(crate) fn validate_not_null(cx: &mut Context, table: &Table, columns: &[ColumnId]) -> Result<()> {
    if columns.is_empty() { Ok(()) } else { everywhere(cx, table, &Work::NotNull(columns.to_vec())) }
}

fn check_not_null(cx: &mut Context, table: &Table, partition: Partition, columns: &[ColumnId]) -> Result<()> {
    if let [id] = *columns
        && let Some(index) =
            table.indexes.iter().find(|it| it.predicate.is_none() && it.is_ordered() && it.keys[0].column() == Some(id))
        && index.has_current_entries()
    {
        let mut null = Vec::new();
        encode_prefix(index, [&Value::Null], &mut null);
        let has_null = has_more_than(cx.txn, index.storage.in_partition(partition), &null, 0)?;
        return if has_null { Err(contains_null(cx, table, table.column(id))) } else { Ok(()) };
    }
    for_each_row(cx, table, partition, columns, |cx, _, row| {
        match columns.iter().find(|id| row[table.position(**id)].is_null()) {
            Some(id) => Err(contains_null(cx, table, table.column(*id))),
            None => Ok(()),
        }
    })
}

fn contains_null(cx: &Context, table: &Table, column: &Column) -> Error {
    let error =
        error!(NOT_NULL_VIOLATION, "column \"{}\" of relation \"{}\" contains null values", column.name, table.name);
    violation::in_table(cx, table, error.with_column(&column.name))
}

/// Fails if a row violates a stored check or foreign key. The parent table must be locked exclusively too.
pub(crate) fn validate_constraint(cx: &mut Context, table: &Table, constraint: &Constraint) -> Result<()> {
    if constraint.index().is_some() { Ok(()) } else { everywhere(cx, table, &Work::Validate(constraint.clone())) }
}

fn check_constraint(cx: &mut Context, table: &Table, partition: Partition, constraint: &Constraint) -> Result<()> {
    match &constraint.kind {
        ConstraintKind::Check(expression) => {
            let check = bind(cx, &expression.sql, Some(table), Clause::Check, None)?;
            for_each_row(cx, table, partition, &expression.columns, |cx, _, row| {
                if !matches!(check.eval(cx, row)?, Value::Bool(false)) {
                    return Ok(());
                }
                let (name, relation) = (&constraint.name, &table.name);
                let error = error!(
                    CHECK_VIOLATION,
                    "check constraint \"{name}\" of relation \"{relation}\" is violated by some row"
                );
                Err(violation::in_table(cx, table, error.with_constraint(name)))
            })
        }
        ConstraintKind::ForeignKey(key) => {
            if let Some(parent) = cx.schema.table(key.parent).filter(|_| cx.schema.regions().is_some()).cloned() {
                cx.txn.catch_up(readable(cx, parent.partitions)?)?;
            }
            let mut link = Link::for_validation(cx, constraint.oid)?;
            for_each_row(cx, table, partition, &key.columns, |cx, id, row| {
                if link.has_parent(cx, partition, row, LockWait::Wait)? {
                    return Ok(());
                }
                // Writers continue, so the row may have left its parent since the scan read it.
                let mut latest = fetch(cx.txn, &Snapshot::latest(), table, id)?;
                while let Some(row) = latest {
                    let outcome = link.require_parent(cx, partition, &row);
                    latest = fetch(cx.txn, &Snapshot::latest(), table, id)?;
                    if outcome.is_ok() || latest.as_ref() == Some(&row) {
                        return outcome;
                    }
                }
                Ok(())
            })
        }
        ConstraintKind::PrimaryKey { .. } | ConstraintKind::Unique { .. } | ConstraintKind::Exclusion { .. } => Ok(()),
    }
}
