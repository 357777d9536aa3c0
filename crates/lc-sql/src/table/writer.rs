//! Inserts, updates and deletes rows together with their index entries.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_sql_txn::{
    Direction, Isolation, KeyRange, LockMode, LockName, LockWait, Partition, Partitions, Scan, Snapshot, StorageId,
    Transaction,
};
use lc_sql_types::{Result, Value, bail, encode_row, error, identical};

use super::bulk::Bulk;
use super::copies::require_placement;
use super::exclusion::{self, Exclusion};
use super::foreign_key::Links;
use super::key::EntryKey;
use super::partitions::is_within;
use super::routed::Leaf;
use super::scanned_keys::ScannedIndex;
use super::unique::UniqueKey;
use super::{
    RowId, Rules, batched, checks, enter, erasure, fetch, is_wide, locked_schema, request_rerun, require_readable,
    require_same_table, rerunnable, router, row_lock, row_storage, rules, stale, update_mode, violation,
};
use crate::access;
use crate::context::Context;
use crate::expr::Router;
use crate::schema::{ColumnId, Index, IndexPhase, Oid, Schema, Table};
use crate::state::{Attempt, Check, CheckKind, Queue, Removal, Target, Use};

/// The columns that a statement sets to a new result of `gen_random_uuid()` in every row.
#[derive(Clone, Default)]
pub(crate) struct Random {
    pub inserted: Vec<ColumnId>,
    pub updated: Vec<ColumnId>,
}

/// The indexes whose violation is a conflict for `ON CONFLICT`.
#[derive(Clone)]
pub(crate) enum Arbiters {
    /// Also those that only a partition has.
    All,
    /// By their positions.
    Named(Vec<usize>),
}

/// Changes one table for one statement. The caller has locked the rows that it updates or deletes.
pub(crate) struct Writer {
    pub(super) table: Arc<Table>,
    /// Read after the table was locked, so it has all foreign keys that refer to the table.
    pub(super) schema: Arc<Schema>,
    pub(super) links: Links,
    /// The checks and cascades that wait for the end of the statement.
    pub(super) queue: Queue,
    pub(super) bulk: Bulk,
    pub random: Random,
    /// Set if the statement notes the rows that it reads in order to change them as those of a target.
    pub target: Option<Target>,
    /// Whether restores must leave out the rows that it deletes.
    pub erases: bool,
    /// Its updates may not move a row to another leaf.
    pub is_upsert: bool,
    /// Set if the table has or is a partition, unless the writer of an ancestor has routed the rows.
    pub(super) router: Option<Arc<Router>>,
    pub(super) leaves: BTreeMap<Oid, Leaf>,
    /// That ancestor.
    pub(super) named: Option<Oid>,
    /// The partitions in which the table is locked.
    entered: Partitions,
    pub(super) rules: Arc<Rules>,
    /// The columns that an update names, if the table has triggers or partitions.
    pub(super) assigned: Vec<ColumnId>,
    key: EntryKey,
    old_key: EntryKey,
    encoded: Vec<u8>,
}

impl Writer {
    /// In a database without regions, the caller must have locked the table, and then read the context's schema.
    pub fn new(cx: &mut Context, table: &Arc<Table>) -> Result<Self> {
        let schema = cx.schema.clone();
        let latest = schema.table(table.oid).filter(|latest| {
            latest.indexes.len() >= table.indexes.len()
                && !latest.indexes.iter().map(|it| it.phase).eq(table.indexes.iter().map(|it| it.phase))
        });
        Self::in_schema(cx, schema.clone(), latest.unwrap_or(table))
    }

    pub(super) fn in_schema(cx: &mut Context, schema: Arc<Schema>, table: &Arc<Table>) -> Result<Self> {
        Ok(Self { router: router(cx, &schema, table)?, ..Self::unrouted(cx, schema, table)? })
    }

    pub(super) fn unrouted(cx: &mut Context, mut schema: Arc<Schema>, table: &Arc<Table>) -> Result<Self> {
        let (rules, mut table) = (rules(cx, table)?, table.clone());
        if stale::must_invalidate(&table, &rules) {
            stale::invalidate_all(cx, &mut schema, &mut table, &rules)?;
        }
        let entered = if schema.regions().is_none() { table.partitions } else { Partitions::NONE };
        access::note(cx, &table, entered, Use::Write);
        Ok(Self {
            table,
            entered,
            schema,
            rules,
            assigned: Vec::new(),
            links: Links::default(),
            queue: Queue::default(),
            bulk: Bulk::No,
            random: Random::default(),
            target: None,
            erases: false,
            is_upsert: false,
            router: None,
            leaves: BTreeMap::new(),
            named: None,
            key: EntryKey::default(),
            old_key: EntryKey::default(),
            encoded: Vec::new(),
        })
    }

    pub fn insert(&mut self, cx: &mut Context, row: &mut [Value]) -> Result<RowId> {
        match self.routing() {
            Some(router) => self.insert_routed(cx, &router, row),
            None => self.insert_as(cx, row, None),
        }
    }

    /// A row that comes from another leaf keeps the number in its `former` id, so that `ERASE` finds its old versions.
    pub(super) fn insert_as(&mut self, cx: &mut Context, row: &mut [Value], former: Option<RowId>) -> Result<RowId> {
        let partition = self.place(cx, row, former)?;
        let id = partition.row(former.map_or_else(|| cx.txn.next_row_id(), Ok)?);
        let row_bytes = encode(&self.table, row, &mut self.encoded).len();
        self.make_space(cx, row_bytes)?;
        cx.txn.put(row_storage(&self.table, id), &id.to_be_bytes(), &self.encoded)?;
        for at in 0..self.table.indexes.len() {
            let index = &self.table.indexes[at];
            if index.is_invalid && !index.is_constraining() {
                continue;
            }
            self.key.set(cx, index, &self.rules.indexes[at], id, row)?;
            self.add_entry(cx, at, id, row, is_wide(&self.table, index, &self.random.inserted))?;
        }
        self.check_parents(cx, id, None, row)?;
        self.count_insert(cx, row_bytes)?;
        self.after_row(cx, Partition::of_row(id), None, Some(row))?;
        Ok(id)
    }

    /// Runs some inserts of a statement that cannot run again as a whole, with one batch of locks.
    pub fn in_batch(
        &mut self,
        cx: &mut Context,
        mut insert: impl FnMut(&mut Context, &mut Writer) -> Result<()>,
    ) -> Result<()> {
        loop {
            cx.session.attempt = Attempt::default();
            let (start, queued) = (cx.txn.refreshed(&cx.snapshot), self.queue.len());
            let before = (self.table.clone(), self.schema.clone(), self.bulk.clone());
            if rerunnable(cx, |cx| batched(cx, |cx| insert(cx, self)))?.is_some() {
                return Ok(());
            }
            cx.txn.undo_statement(&start)?;
            (self.table, self.schema, self.bulk) = before;
            (self.links, self.leaves) = Default::default();
            self.queue.truncate(queued);
            let latest = locked_schema(cx)?;
            self.schema
                .with_partitions(self.table.oid)
                .iter()
                .try_for_each(|it| require_same_table(&self.schema, &latest, it.oid))?;
            cx.check_interrupts()?;
        }
    }

    /// Returns the row's id, which changes if the row moves to another partition.
    pub fn update(&mut self, cx: &mut Context, old_id: RowId, old: &[Value], new: &mut [Value]) -> Result<RowId> {
        if let Some(router) = self.routing() {
            return self.update_routed(cx, &router, (old_id, old), new);
        }
        let (from, to, mut id) = (Partition::of_row(old_id), self.place(cx, new, Some(old_id))?, old_id);
        self.enter(cx, from)?;
        // The caller knows no generated values, and an upsert locks its row before it has any new values.
        if update_mode(&self.table, old, new) == LockMode::FOR_UPDATE {
            row_lock::acquire(cx.txn, &self.schema, &self.table, id, LockMode::FOR_UPDATE, LockWait::Wait)?;
        }
        self.table.note_lost_key(cx.txn, (row_storage(&self.table, id), id), old, (from == to).then_some(new))?;
        if from != to {
            cx.txn.remove(row_storage(&self.table, id), &id.to_be_bytes())?;
            id = to.row(cx.txn.next_row_id()?);
        }
        let encoded = super::row_version::encode_updated(cx, &self.table, new, &mut self.encoded)?;
        cx.txn.put(row_storage(&self.table, id), &id.to_be_bytes(), encoded)?;
        for at in 0..self.table.indexes.len() {
            let (index, rules) = (&self.table.indexes[at], &self.rules.indexes[at]);
            if index.is_invalid && !index.is_constraining() {
                continue;
            }
            let is_same = |id| identical(&old[self.table.position(id)], &new[self.table.position(id)]);
            if index.is_inverted() && from == to && index.columns().all(is_same) {
                continue;
            }
            self.old_key.set(cx, index, rules, old_id, old)?;
            self.key.set(cx, index, rules, id, new)?;
            if self.key != self.old_key || from != to {
                self.key.leave_differences(&mut self.old_key);
                if !index.is_invalid {
                    remove_entry(cx.txn, index, old_id, &self.old_key)?;
                }
                // A key that only moves with its row is never free, so no other partition can have it.
                let is_wide = self.key != self.old_key && is_wide(&self.table, index, &self.random.updated);
                self.add_entry(cx, at, id, new, is_wide)?;
            }
        }
        self.queue_children(cx, (from, old), Some((to, new)), self.table.oid)?;
        self.check_parents(cx, id, (from == to).then_some(old), new)?;
        self.after_row(cx, to, Some(old), Some(new)).map(|()| id)
    }

    pub fn delete(&mut self, cx: &mut Context, id: RowId, old: &[Value]) -> Result<()> {
        match self.routing() {
            Some(router) => self.delete_routed(cx, &router, id, old),
            None => self.remove(cx, id, old, None),
        }
    }

    /// Deletes a row that an update takes to another leaf.
    pub(super) fn move_out(&mut self, cx: &mut Context, id: RowId, old: &[Value], new: &[Value]) -> Result<()> {
        self.enter(cx, Partition::of_row(id))?;
        row_lock::acquire(cx.txn, &self.schema, &self.table, id, LockMode::FOR_UPDATE, LockWait::Wait)?;
        self.remove(cx, id, old, Some(new))
    }

    fn remove(&mut self, cx: &mut Context, id: RowId, old: &[Value], moved: Option<&[Value]>) -> Result<()> {
        let partition = Partition::of_row(id);
        self.enter(cx, partition)?;
        self.table.note_lost_key(cx.txn, (row_storage(&self.table, id), id), old, None)?;
        if self.erases && moved.is_none() {
            cx.session.has_erased = true;
            let names = erasure::names(&self.schema, &self.table, id, old);
            names.iter().try_for_each(|name| cx.txn.put(StorageId::ERASED.in_partition(partition), name, &[]))?;
        }
        cx.txn.remove(row_storage(&self.table, id), &id.to_be_bytes())?;
        for (index, rules) in self.table.indexes.iter().zip(&self.rules.indexes).filter(|(index, _)| !index.is_invalid)
        {
            self.old_key.set(cx, index, rules, id, old)?;
            remove_entry(cx.txn, index, id, &self.old_key)?;
        }
        self.queue_children(
            cx,
            (partition, old),
            moved.map(|new| (partition, new)),
            self.named.unwrap_or(self.table.oid),
        )?;
        self.after_row(cx, partition, Some(old), None)
    }

    /// Computes the generated columns ahead of the change, for conditions that read them.
    pub fn generate(&self, cx: &mut Context, row: &mut [Value]) -> Result<()> {
        self.rules.generate(cx, row)
    }

    /// Triggers implement foreign keys in PostgreSQL, so whatever turns triggers off also turns these off.
    fn skips_foreign_keys(&self, cx: &Context) -> bool {
        self.table.skips_foreign_keys || cx.session.settings.is_replica
    }

    /// Completes a new row, and locks the table in the row's partition. `former` is the row's previous version.
    fn place(&mut self, cx: &mut Context, row: &mut [Value], former: Option<RowId>) -> Result<Partition> {
        self.rules.complete(cx, &self.table, row)?;
        self.router.iter().try_for_each(|router| router.check(cx, row))?;
        let partition = self.table.partition_of_row(row)?;
        let own = former.map_or(Partitions::NONE, |id| Partition::of_row(id).into());
        require_placement(cx, &self.table, partition, cx.session.reads.rows().besides(self.target) | own)?;
        self.enter(cx, partition)?;
        Ok(partition)
    }

    fn enter(&mut self, cx: &mut Context, partition: Partition) -> Result<()> {
        if !self.entered.contains(partition) {
            require_readable(cx, &self.table, partition.into())?;
            self.named
                .iter()
                .try_for_each(|oid| enter(cx, &self.schema, *oid, partition, LockMode::RowExclusive).map(drop))?;
            self.schema = enter(cx, &self.schema, self.table.oid, partition, LockMode::RowExclusive)?;
            access::note(cx, &self.table, partition.into(), Use::Write);
            self.entered.insert(partition);
        }
        Ok(())
    }

    /// Runs the checks and cascades of the statement, after all of its own changes.
    pub fn finish(&mut self, cx: &mut Context) -> Result<()> {
        checks::end_statement(cx, std::mem::take(&mut self.queue))
    }

    /// The row with which `row` conflicts in one of the `arbiters`. Without a conflict, the
    /// keys stay locked, so that an insert succeeds. Only `for_update` locks the row and returns its values.
    pub fn find_conflict(
        &mut self,
        cx: &mut Context,
        row: &mut [Value],
        arbiters: &Arbiters,
        snapshot: &Snapshot,
        for_update: bool,
    ) -> Result<Option<(RowId, Vec<Value>)>> {
        if let Some(router) = self.routing() {
            return self.find_routed_conflict(cx, &router, row, (arbiters, snapshot, for_update));
        }
        let partition = self.place(cx, row, None)?;
        for (at, index) in self.table.indexes.iter().enumerate().filter(|(at, index)| arbiters.include(*at, index)) {
            if index.deferrable {
                let message =
                    "ON CONFLICT does not support deferrable unique constraints/exclusion constraints as arbiters";
                return Err(error!(OBJECT_NOT_IN_PREREQUISITE_STATE, "{message}").with_constraint(&index.name));
            }
            self.key.set(cx, index, &self.rules.indexes[at], 0, row)?;
            if self.key.excluding().is_some() {
                exclusion::lock(cx.txn, index, partition, &self.key)?;
                let constraint = Exclusion { table: &self.table, index, rules: &self.rules.indexes[at] };
                if constraint.find_conflict(cx, &self.key, (partition.row(0), row))?.is_some() {
                    return Ok(Some((0, Vec::new())));
                }
            }
            let Some(key) = self.key.unique() else { continue };
            let is_wide = is_wide(&self.table, index, &self.random.inserted);
            let (table, rules) = (&self.table, &self.rules.indexes[at]);
            let owner = match index.is_invalid {
                true => ScannedIndex { table, index, rules }.find_owner(cx, partition, key, for_update)?,
                false => UniqueKey { table, index, key, partition, is_wide }.find_owner(cx, for_update)?,
            };
            let Some(id) = owner else { continue };
            let (storage, key) = (row_storage(&self.table, id), id.to_be_bytes());
            if cx.txn.isolation() != Isolation::ReadCommitted && !cx.txn.is_new(storage) {
                // This fails for a row that the snapshot does not see.
                cx.txn.has_changed(snapshot, storage, &key)?;
            }
            if !for_update {
                return Ok(Some((id, Vec::new())));
            }
            // The statement's inserts into new storage may have left the write buffer.
            if cx.txn.has_written(snapshot, storage, &key)?
                || cx.txn.is_new(storage) && cx.txn.get(snapshot, storage, &key)?.is_none()
            {
                bail!(CARDINALITY_VIOLATION, "ON CONFLICT DO UPDATE command cannot affect row a second time");
            }
            // The row can be gone only if its lock is still in the batch.
            let row = fetch(cx.txn, &Snapshot::latest(), &self.table, id)?;
            return Ok(Some((id, row.ok_or_else(|| request_rerun(cx))?)));
        }
        Ok(None)
    }

    /// Adds `self.key` to the index at position `at`. With `is_wide`, other partitions may have it.
    fn add_entry(&mut self, cx: &mut Context, at: usize, id: RowId, row: &[Value], is_wide: bool) -> Result<()> {
        let (table, index, partition) = (&*self.table, &self.table.indexes[at], Partition::of_row(id));
        if index.phase == IndexPhase::DeleteOnly {
            return Ok(());
        } else if index.is_invalid && self.key.unique().is_some() {
            return self.queue.push(&cx.session.engine, Check { constraint: index.oid, kind: CheckKind::NewKey(id) });
        } else if index.is_invalid {
            return if self.key.excluding().is_some() { Err(exclusion::unchecked(index)) } else { Ok(()) };
        } else if self.key.excluding().is_some() {
            exclusion::lock(cx.txn, index, partition, &self.key)?;
            // Until a deferred check, rows may overlap, and hide a conflict from the search.
            match table.constraint_of(index.oid).filter(|_| index.deferrable) {
                Some(constraint) => self
                    .queue
                    .push(&cx.session.engine, Check { constraint: constraint.oid, kind: CheckKind::Unique(id) })?,
                None => Exclusion { table, index, rules: &self.rules.indexes[at] }.check(cx, &self.key, (id, row))?,
            }
        }
        match (self.key.unique().map(|key| UniqueKey { table, index, key, partition, is_wide }), &mut self.bulk) {
            (None, _) => {}
            (Some(UniqueKey { key, .. }), Bulk::Active { greatest }) if *key > *greatest[at] => {
                key.clone_into(&mut greatest[at])
            }
            (Some(unique), _) if index.deferrable => {
                unique.lock(cx)?;
                if unique.has_duplicate(cx, id)?
                    && let Some(constraint) = table.constraint_of(index.oid)
                {
                    self.queue
                        .push(&cx.session.engine, Check { constraint: constraint.oid, kind: CheckKind::Unique(id) })?;
                }
            }
            (Some(unique), _) => {
                if !unique.reserve(cx)? {
                    unique.check_serializable(cx)?;
                    return Err(violation::unique(cx, table, index, &self.rules.indexes[at], row)?);
                }
            }
        }
        self.key.all().try_for_each(|key| cx.txn.put(index.storage.in_partition(partition), key, &id.to_be_bytes()))
    }

    /// Most parents exist already, and locking them at once keeps the queue short. Other rows are checked later.
    fn check_parents(&mut self, cx: &mut Context, id: RowId, old: Option<&[Value]>, new: &[Value]) -> Result<()> {
        let partition = Partition::of_row(id);
        for (constraint, key) in self.table.foreign_keys() {
            let mut positions = key.columns.iter().map(|column| self.table.position(*column));
            if positions.all(|at| old.map_or(new[at].is_null(), |old| old[at] == new[at]))
                || self.skips_foreign_keys(cx)
            {
                continue;
            }
            if let Some(link) = self.links.open_child(cx, constraint.oid, partition)?
                && !link.has_parent(cx, partition, new, LockWait::NoWait)?
            {
                self.queue
                    .push(&cx.session.engine, Check { constraint: constraint.oid, kind: CheckKind::Child(id) })?;
            }
        }
        Ok(())
    }

    /// The `new` row is still a row of the table `within`. For a reference to any other, it is gone.
    fn queue_children(
        &mut self,
        cx: &mut Context,
        (from, old): (Partition, &[Value]),
        new: Option<(Partition, &[Value])>,
        within: Oid,
    ) -> Result<()> {
        for (child, constraint, key) in self.schema.references_to_rows(self.table.oid) {
            let ancestor = self.schema.table(key.parent).filter(|it| it.oid != self.table.oid);
            let position =
                |id: &ColumnId| ancestor.map_or_else(|| self.table.position(*id), |it| self.table.position_of(it, *id));
            let mut positions = key.parent_columns.iter().map(position);
            if child.is_partitioned() || positions.clone().any(|at| old[at].is_null()) || self.skips_foreign_keys(cx) {
                continue;
            }
            let new = new.filter(|_| self.schema.with_ancestors(within).any(|it| it.oid == key.parent));
            let kept_in = new.filter(|(_, new)| positions.all(|at| identical(&old[at], &new[at]))).map(|(to, _)| to);
            if kept_in.is_some_and(|to| is_within(&self.schema, from, to)) {
                continue;
            }
            let values = |row: &[Value]| key.parent_columns.iter().map(|id| row[position(id)].clone()).collect();
            let removal =
                Removal { old: values(old), new: new.map(|(_, new)| values(new)), from, kept_in, erases: self.erases };
            if self.schema.regions().is_some() {
                // The locks join this batch, so that a check that finds no children needs no other one.
                self.links.open_removal(cx, constraint.oid, &removal)?;
            }
            self.queue
                .push(&cx.session.engine, Check { constraint: constraint.oid, kind: CheckKind::Parent(removal) })?;
        }
        Ok(())
    }
}

impl Arbiters {
    fn include(&self, position: usize, index: &Index) -> bool {
        match self {
            Arbiters::All => index.is_constraining() && index.is_ready(),
            Arbiters::Named(positions) => positions.contains(&position),
        }
    }
}

pub(super) fn encode<'a>(table: &Table, row: &[Value], buffer: &'a mut Vec<u8>) -> &'a [u8] {
    buffer.clear();
    encode_row(table.columns.iter().map(|column| u32::from(column.id)).zip(row), buffer);
    buffer
}

fn remove_entry(txn: &Transaction, index: &Index, id: RowId, key: &EntryKey) -> Result<()> {
    let storage = index.storage.in_partition(Partition::of_row(id));
    if let Some(unique) = key.unique() {
        txn.lock(LockName::key(storage, unique), LockMode::Exclusive, LockWait::Wait)?;
        // Until the index is ready, the entry may be that of a duplicate.
        if !index.is_ready()
            && txn.get(&Snapshot::latest(), storage, &key.bytes)?.is_none_or(|owner| owner[..] != id.to_be_bytes())
        {
            return Ok(());
        }
    }
    exclusion::lock(txn, index, Partition::of_row(id), key)?;
    key.all().try_for_each(|key| txn.remove(storage, key))
}

/// True if more than `count` of the latest keys have a prefix.
pub(super) fn has_more_than(txn: &Transaction, storage: StorageId, prefix: &[u8], count: usize) -> Result<bool> {
    let mut scan = Scan::new(&Snapshot::latest(), storage, KeyRange::prefix(prefix), Direction::Forward);
    for _ in 0..=count {
        if scan.next(txn)?.is_none() {
            return Ok(false);
        }
    }
    Ok(true)
}
