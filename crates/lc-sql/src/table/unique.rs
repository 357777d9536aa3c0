//! Finds and reserves the keys of unique indexes, in one partition or across all of a table's.

use lc_sql_txn::{
    Direction, KeyRange, LockMode, LockName, LockWait, Partition, Partitions, Scan, Snapshot, StorageId, Transaction,
};
use lc_sql_types::{Result, Type, error};

use super::attempt::catch_up;
use super::key::row_id;
use super::partitions::{is_within, restriction};
use super::{RowId, is_local, readable, row_storage};
use crate::access;
use crate::context::Context;
use crate::schema::{ColumnId, Index, Schema, Table};
use crate::state::Use;

/// A key that a row in `partition` is to have.
pub(super) struct UniqueKey<'a> {
    pub table: &'a Table,
    pub index: &'a Index,
    pub key: &'a [u8],
    pub partition: Partition,
    /// Other partitions may have the key.
    pub is_wide: bool,
}

/// Whether other partitions may have a new key, given the columns whose values come from `gen_random_uuid()`.
pub(crate) fn is_wide(table: &Table, index: &Index, random: &[ColumnId]) -> bool {
    index.unique
        && table.partitions.len() > 1
        && !table.is_key_local(index)
        && !index.keys.iter().filter_map(|key| key.column()).any(|column| random.contains(&column))
}

/// Where the keys are locked that must be unique in all partitions of a table.
pub(crate) fn key_partition(schema: &Schema, table: &Table) -> Option<Partition> {
    schema.regions().map_or(Some(Partition::MAIN), |regions| regions.innermost(table.partitions))
}

/// Whether the index may have keys that were never locked in the [`key_partition`].
pub(crate) fn may_be_random(index: &Index) -> bool {
    index.keys.iter().any(|key| key.ty == Type::UUID && key.column().is_some())
}

/// The latest rows of the local replicas. Separate reads of several partitions could miss a row that moves.
fn latest_in(txn: &Transaction, partitions: Partitions) -> Result<Snapshot> {
    if partitions.len() > 1 { txn.current_in(partitions) } else { Ok(Snapshot::latest()) }
}

/// The row that has a key of an index that is unique at all times.
pub(super) fn find_entry(
    txn: &Transaction,
    snapshot: &Snapshot,
    index: StorageId,
    partitions: Partitions,
    key: &[u8],
) -> Result<Option<RowId>> {
    let entry = partitions.iter().find_map(|it| txn.get(snapshot, index.in_partition(it), key).transpose());
    entry.map(|id| row_id(&id?)).transpose()
}

/// Like [`find_entry`], for the latest rows. A hit in the `likely` partition reads no other.
pub(super) fn find_latest(
    txn: &Transaction,
    index: StorageId,
    partitions: Partitions,
    likely: Partition,
    key: &[u8],
) -> Result<Option<RowId>> {
    if partitions.len() > 1
        && let Some(id) = find_entry(txn, &Snapshot::latest(), index, partitions & likely, key)?
    {
        return Ok(Some(id));
    }
    find_entry(txn, &latest_in(txn, partitions)?, index, partitions, key)
}

impl UniqueKey<'_> {
    /// Locks the key for an insert. False if a row has it.
    pub fn reserve(&self, cx: &mut Context) -> Result<bool> {
        if !self.is_wide
            && is_local(cx, self.partition)?
            && cx.txn.lock(self.name(self.partition), LockMode::Exclusive, LockWait::NoWait)?
        {
            return Ok(self.find(cx)?.is_none());
        }
        Ok(self.find_owner(cx, false)?.is_none())
    }

    /// The row that has the key. Only a free key is locked, so that the row's children are not blocked.
    pub fn find_owner(&self, cx: &mut Context, lock_row: bool) -> Result<Option<RowId>> {
        if !self.is_wide && is_local(cx, self.partition)? {
            cx.txn.wait_for_writer(self.name(self.partition))?;
        }
        let mut owner = self.find(cx)?;
        loop {
            cx.check_interrupts()?;
            match owner {
                None => self.lock(cx)?,
                Some(id) if lock_row => {
                    let row = LockName::key(row_storage(self.table, id), &id.to_be_bytes());
                    cx.txn.lock(row, LockMode::FOR_NO_KEY_UPDATE, LockWait::Wait)?;
                }
                Some(id) => self.await_removal(cx, id)?,
            }
            if std::mem::replace(&mut owner, self.find(cx)?) == owner {
                return Ok(owner);
            }
        }
    }

    /// Keeps others from inserting the key, and makes the local replicas show all earlier inserts.
    pub fn lock(&self, cx: &mut Context) -> Result<()> {
        if self.is_wide {
            let shared = self.require_checkable(cx)?;
            cx.txn.lock(self.name(shared), LockMode::Exclusive, LockWait::Wait)?;
            if !may_be_random(self.index) {
                return Ok(());
            }
            catch_up(cx, self.table.partitions)?;
        }
        cx.txn.lock(self.name(self.partition), LockMode::Exclusive, LockWait::Wait).map(drop)
    }

    /// Whether a row other than `own` has the locked key of a deferrable index.
    pub fn has_duplicate(&self, cx: &mut Context, own: RowId) -> Result<bool> {
        let mut other = self.find_other(cx, own)?;
        while let Some(id) = other {
            cx.check_interrupts()?;
            self.await_removal(cx, id)?;
            other = self.find_other(cx, own)?;
            if other == Some(id) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Call this before reporting a duplicate. It fails with 40001 if a retry may choose another key.
    pub fn check_serializable(&self, cx: &Context) -> Result<()> {
        let maps: Vec<_> = self.table.indexes.iter().map(|index| index.storage).chain([self.table.storage]).collect();
        cx.txn.check_duplicate(&maps, self.index.storage, &KeyRange::prefix(self.key))
    }

    fn find(&self, cx: &mut Context) -> Result<Option<RowId>> {
        find_latest(cx.txn, self.index.storage, self.searched(cx)?, self.partition, self.key)
    }

    fn find_other(&self, cx: &mut Context, own: RowId) -> Result<Option<RowId>> {
        let partitions = self.searched(cx)?;
        let snapshot = latest_in(cx.txn, partitions)?;
        for storage in partitions.iter().map(|it| self.index.storage.in_partition(it)) {
            let mut scan = Scan::new(&snapshot, storage, KeyRange::prefix(self.key), Direction::Forward);
            while let Some((_, id)) = scan.next(cx.txn)? {
                if id != own.to_be_bytes() {
                    return row_id(id).map(Some);
                }
            }
        }
        Ok(None)
    }

    fn searched(&self, cx: &mut Context) -> Result<Partitions> {
        if !self.is_wide {
            return Ok(self.partition.into());
        }
        readable(cx, self.table.partitions).inspect(|all| access::note(cx, self.table, *all, Use::Read))
    }

    /// Waits for a transaction that removes a row's key. A request to another primary joins the batch.
    fn await_removal(&self, cx: &mut Context, owner: RowId) -> Result<()> {
        let partition = Partition::of_row(owner);
        if is_local(cx, partition)? {
            cx.txn.wait_for_writer(self.name(partition))
        } else {
            cx.txn.lock(self.name(partition), LockMode::Share, LockWait::Wait).map(drop)
        }
    }

    fn name(&self, partition: Partition) -> LockName {
        LockName::key(self.index.storage.in_partition(partition), self.key)
    }

    /// Returns the [`key_partition`].
    fn require_checkable(&self, cx: &mut Context) -> Result<Partition> {
        let (all, chosen) = (self.table.partitions, key_partition(&cx.schema, self.table));
        let excluding = |among: Partitions, inner| among.iter().find(|it| !is_within(&cx.schema, inner, *it));
        let obstacle = match chosen {
            // The catalogue may restrict more than the definitions.
            Some(chosen) => excluding(self.partition.into(), chosen),
            None => excluding(all, self.partition),
        };
        let restricted = match (chosen, (all - self.searched(cx)?).first().or(obstacle)) {
            (Some(chosen), None) => return Ok(chosen),
            (_, restricted) => restricted.unwrap_or(self.partition),
        };
        access::note(cx, self.table, restricted.into(), Use::Refused);
        let (name, rule) = (&self.index.name, restriction(&cx.schema, restricted));
        Err(error!(INSUFFICIENT_PRIVILEGE, "cannot check unique constraint \"{name}\" across regions: {rule}")
            .with_constraint(name)
            .with_hint("Let gen_random_uuid() make the value, or add the region column to the constraint."))
    }
}
