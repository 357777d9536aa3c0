//! Foreign keys from the child's side: finding and locking a row's parent.
//!
//! A child locks its parent's index key in shared mode, in the child's partition. Removing that key needs the exclusive
//! lock in every partition that may have children. So the remover sees every child that was checked against the key,
//! and a parent that the child's replica has still exists. Before the key, the child locks the parent's row, which
//! makes it wait for a `FOR UPDATE`.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use lc_sql_txn::{Isolation, LockMode, LockName, LockWait, Partition, Partitions, StorageId};
use lc_sql_types::{Cast, Coercion, Collation, Error, Result, Type, Value, bail, can_cast, error};

use super::attempt::{catch_up, enclosing};
use super::key::encode_prefix;
use super::partitions::restriction;
use super::row_lock::key_share_partition;
use super::unique::{find_entry, find_latest};
use super::{RowId, is_local, locked_schema, readable, router, row_count, violation};
use crate::access;
use crate::context::Context;
use crate::schema::{ColumnId, Constraint, ConstraintKind, ForeignKey, Index, Oid, Schema, Table};
use crate::state::{Attempt, Use};

/// After this many locks on keys, a statement whose locks cannot spill tries to lock the parent table instead.
const KEY_LOCKS_MAX: usize = 50_000;

/// The foreign keys that a statement has used.
#[derive(Default)]
pub(super) struct Links(BTreeMap<Oid, Option<Link>>);

/// A foreign key with its two tables.
#[derive(Clone)]
pub(super) struct Link {
    pub schema: Arc<Schema>,
    pub child: Arc<Table>,
    pub parent: Arc<Table>,
    /// The table that the constraint names, of which `parent` may be a leaf.
    referenced: Arc<Table>,
    pub oid: Oid,
    pub name: String,
    pub key: ForeignKey,
    /// The referenced index, and its position among the parent's indexes.
    pub index: StorageId,
    index_position: usize,
    /// From each child column to the type of its parent column, if the values differ.
    pub casts: Vec<Option<Cast>>,
    key_locks: usize,
    /// The partitions in which both tables are locked, and those in which the parent's lock is exclusive.
    entered: Partitions,
    owned: Partitions,
    is_validation: bool,
}

/// True if a column of type `child` can refer to one of type `parent`.
pub(crate) fn can_refer(child: Type, parent: Type) -> bool {
    have_same_values(child, parent) || !child.is_array() && can_cast(child, parent, Coercion::Implicit)
}

fn have_same_values(a: Type, b: Type) -> bool {
    let is_float = |ty| matches!(ty, Type::FLOAT4 | Type::FLOAT8);
    a == b || a.is_integer() && b.is_integer() || is_float(a) && is_float(b)
}

pub(super) fn values_of(table: &Table, columns: &[ColumnId], row: &[Value]) -> Vec<Value> {
    columns.iter().map(|column| row[table.position(*column)].clone()).collect()
}

/// For each leading key of an index that is one of `columns`, its position among them.
pub(super) fn leading_keys(index: &Index, columns: &[ColumnId]) -> impl Iterator<Item = usize> {
    index.keys.iter().map_while(|key| columns.iter().position(|column| key.column() == Some(*column)))
}

impl Links {
    /// Locks both tables in the partition of a new or changed child.
    pub fn open_child(&mut self, cx: &mut Context, constraint: Oid, child: Partition) -> Result<Option<&mut Link>> {
        self.open(cx, constraint, |_| LockMode::RowExclusive, |_| child.into())
    }

    /// Locks both tables in the partitions of some children. None if the constraint was dropped.
    pub fn open(
        &mut self,
        cx: &mut Context,
        constraint: Oid,
        child_mode: impl Fn(&ForeignKey) -> LockMode,
        partitions: impl Fn(&Link) -> Partitions,
    ) -> Result<Option<&mut Link>> {
        let cached = match self.0.entry(constraint) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Link::open(cx, constraint)?),
        };
        while let Some(link) = cached
            && let Some(partition) = (partitions(link) - link.entered).first()
        {
            for (table, mode) in [(link.child.oid, child_mode(&link.key)), (link.parent.oid, LockMode::RowShare)] {
                cx.txn.lock_in(partition, LockName::Object(table), mode, LockWait::Wait)?;
            }
            link.entered.insert(partition);
            if !Arc::ptr_eq(&link.schema, &locked_schema(cx)?) {
                *cached = Link::open(cx, constraint)?.map(|new| Link { entered: link.entered, ..new });
            }
        }
        Ok(cached.as_mut())
    }
}

impl Link {
    /// Takes no lock.
    pub fn open(cx: &mut Context, oid: Oid) -> Result<Option<Self>> {
        Self::in_schema(&locked_schema(cx)?, oid)
    }

    /// For a check that locks no parents: the constraint already protects the keys that it finds.
    pub fn for_validation(cx: &mut Context, oid: Oid) -> Result<Self> {
        cx.session.attempt = Attempt::default();
        let link = Self::in_schema(&cx.schema, oid)?.ok_or_else(|| Error::internal("a foreign key is missing"))?;
        Ok(Self { is_validation: true, ..link })
    }

    fn in_schema(schema: &Arc<Schema>, oid: Oid) -> Result<Option<Self>> {
        let Some((child, Constraint { kind: ConstraintKind::ForeignKey(key), name, .. })) = schema.constraint(oid)
        else {
            return Ok(None);
        };
        let Some(parent) = schema.table(key.parent) else { return Ok(None) };
        let casts = key.columns.iter().zip(&key.parent_columns).map(|(from, to)| {
            let (from, to) = (child.column(*from).ty, parent.column(*to).ty);
            if have_same_values(from, to) { None } else { Cast::find(from, to).filter(|cast| !cast.is_noop()) }
        });
        let index = parent.indexes.iter().position(|index| index.oid == key.parent_index);
        let index = index.ok_or_else(|| Error::internal("the index of a foreign key is missing"))?;
        Ok(Some(Self {
            schema: schema.clone(),
            child: child.clone(),
            parent: parent.clone(),
            referenced: parent.clone(),
            oid,
            name: name.clone(),
            key: key.clone(),
            index: parent.indexes[index].storage,
            index_position: index,
            entered: Partitions::default(),
            owned: Partitions::default(),
            casts: casts.collect(),
            key_locks: 0,
            is_validation: false,
        }))
    }

    /// For a partitioned parent: the link to the leaf that would have a key, which it locks in `place`.
    pub fn to_leaf(&self, cx: &mut Context, place: Partition, values: &[Value]) -> Result<Option<Link>> {
        let (root, mut row) = (&self.parent, vec![Value::Null; self.parent.columns.len()]);
        self.key.parent_columns.iter().zip(values).for_each(|(id, value)| row[root.position(*id)].clone_from(value));
        let Some(router) = router(cx, &self.schema, root)? else { return Ok(None) };
        let Some(oid) = router.find(cx, &row)?.map(|leaf| leaf.oid) else { return Ok(None) };
        let mut schema = self.schema.clone();
        if !self.is_validation {
            cx.txn.lock_in(place, LockName::Object(oid), LockMode::RowShare, LockWait::Wait)?;
            schema = locked_schema(cx)?;
        }
        let Some(leaf) = schema.table(oid).cloned() else { return Ok(None) };
        let own = schema.part_in(&leaf, (root.oid, self.key.parent_index));
        let index_position = leaf.indexes.iter().position(|index| Some(index.oid) == own);
        let index_position = index_position.ok_or_else(|| Error::internal("a partition lacks a referenced index"))?;
        let (Index { oid: parent_index, storage: index, .. }, mut key) =
            (&leaf.indexes[index_position], self.key.clone());
        key.parent_columns.iter_mut().for_each(|id| *id = leaf.id_of(root, *id));
        (key.parent, key.parent_index) = (oid, *parent_index);
        Ok(Some(Link { schema, index: *index, index_position, key, parent: leaf, ..self.clone() }))
    }

    /// The collation by which the parent's index compares one of the key's columns.
    pub fn collation(&self, at: usize) -> Collation {
        let mut keys = self.parent.indexes[self.index_position].keys.iter();
        keys.find(|key| key.column() == Some(self.key.parent_columns[at]))
            .map(|key| key.order.for_equality())
            .unwrap_or_default()
    }

    /// Whether a child row refers to a key.
    pub fn refers_to(&self, cx: &Context, row: &[Value], parent: &[Value]) -> Result<bool> {
        let values = self.parent_values(cx, row)?;
        Ok(values.iter().zip(parent).enumerate().all(|(at, (a, b))| self.collation(at).equals(a, b)))
    }

    /// True if a child row needs no parent, or if its parent exists and is now locked.
    pub fn has_parent(&mut self, cx: &mut Context, child: Partition, row: &[Value], wait: LockWait) -> Result<bool> {
        let values = self.parent_values(cx, row)?;
        if values.iter().any(Value::is_null) {
            return Ok(!self.key.match_full || values.iter().all(Value::is_null));
        } else if self.parent.is_partitioned() {
            return self
                .to_leaf(cx, child, &values)?
                .map_or(Ok(false), |mut leaf| leaf.has_parent(cx, child, row, wait));
        }
        let (txn, key) = (cx.txn, self.parent_key(&values));
        // A child repeats its parent's key, so it must be within the parent's placement.
        let partitions = enclosing(cx, &self.schema, child, self.parent_partitions(&values))?;
        access::note(cx, &self.parent, partitions, Use::Read);
        let find = || find_latest(txn, self.index, partitions, child, &key);
        // A missing key is not locked: that would wait for its uncommitted insert, or block a later one.
        let mut parent = find()?;
        if parent.is_some() && !self.is_validation && !self.owned.contains(child) {
            // Only a request that waits can join the batch for another primary.
            let mut wait_in =
                |partition| is_local(cx, partition).map(|is_local| if is_local { wait } else { LockWait::Wait });
            while let Some(id) = parent {
                let place = key_share_partition(&self.parent, id, child);
                let row = LockName::key(self.parent.storage.in_partition(place), &id.to_be_bytes());
                let entry = LockName::key(self.index.in_partition(child), &key);
                if txn.has_all_lock_modes()? && !txn.lock(row, LockMode::FOR_KEY_SHARE, wait_in(place)?)?
                    || !txn.lock(entry, LockMode::Share, wait_in(child)?)?
                {
                    return Ok(false);
                } else if std::mem::replace(&mut parent, find()?) == parent {
                    break;
                }
            }
            self.count_lock(cx, child, partitions)?;
        }
        Ok(parent.is_some() && self.agrees_with_snapshot(cx, partitions, &key, parent)?)
    }

    fn count_lock(&mut self, cx: &Context, child: Partition, parents: Partitions) -> Result<()> {
        self.key_locks += 1;
        if self.key_locks.is_multiple_of(KEY_LOCKS_MAX)
            && !cx.txn.can_spill()?
            && row_count(cx.txn, self.index, parents)? > KEY_LOCKS_MAX as u64
            && cx.txn.lock_in(child, LockName::Object(self.parent.oid), LockMode::Exclusive, LockWait::NoWait)?
        {
            self.owned.insert(child);
        }
        Ok(())
    }

    /// A transaction with one snapshot can only refer to a parent that it sees. False if that snapshot lacks the
    /// `latest` owner of a key, and 40001 if it has an earlier one.
    fn agrees_with_snapshot(
        &self,
        cx: &Context,
        partitions: Partitions,
        key: &[u8],
        latest: Option<RowId>,
    ) -> Result<bool> {
        let txn = cx.txn;
        if txn.isolation() == Isolation::ReadCommitted
            || self.is_validation
            || txn.is_new(self.index)
            || !(partitions - cx.snapshot.partitions()).is_empty()
        {
            return Ok(true);
        }
        let snapshot = txn.refreshed(&cx.snapshot);
        match find_entry(txn, &snapshot, self.index, partitions, key)? {
            seen if seen == latest => Ok(true),
            Some(_) => bail!(SERIALIZATION_FAILURE, "could not serialize access due to concurrent delete"),
            // This fails if the index may be younger than the snapshot.
            None => txn.has_changed(&snapshot, StorageId::SCHEMA, &self.parent.oid.to_be_bytes()).map(|_| false),
        }
    }

    pub fn require_parent(&mut self, cx: &mut Context, child: Partition, row: &[Value]) -> Result<()> {
        if self.has_parent(cx, child, row, LockWait::Wait)? {
            return Ok(());
        }
        let values = self.parent_values(cx, row)?;
        if self.parent.is_partitioned() {
            let leaf = self.to_leaf(cx, child, &values)?;
            return match leaf {
                Some(mut leaf) => leaf.require_parent(cx, child, row),
                None => Err(self.missing_parent(cx, row)),
            };
        }
        let all = self.parent_partitions(&values);
        let permitted = enclosing(cx, &self.schema, child, all)?;
        if !self.is_validation {
            catch_up(cx, permitted)?;
            if self.has_parent(cx, child, row, LockWait::Wait)? {
                return Ok(());
            } else if !values.iter().any(Value::is_null) {
                self.agrees_with_snapshot(cx, permitted, &self.parent_key(&values), None)?;
            }
        }
        let error = self.missing_parent(cx, row);
        let Some(restricted) = (all - permitted).first() else { return Err(error) };
        Err(match self.locate_parent(cx, child, &values)? {
            Some(parent) if !permitted.contains(parent) => self.misplaced(parent),
            _ => error.with_hint(format!("Some rows cannot be referenced: {}.", restriction(&self.schema, restricted))),
        })
    }

    /// The readable partition that has a parent key.
    pub fn locate_parent(&self, cx: &mut Context, likely: Partition, values: &[Value]) -> Result<Option<Partition>> {
        if self.parent.is_partitioned() {
            return self.to_leaf(cx, likely, values)?.map_or(Ok(None), |leaf| leaf.locate_parent(cx, likely, values));
        }
        let partitions = readable(cx, self.parent_partitions(values))?;
        Ok(find_latest(cx.txn, self.index, partitions, likely, &self.parent_key(values))?.map(Partition::of_row))
    }

    fn parent_partitions(&self, values: &[Value]) -> Partitions {
        match self.key.parent_columns.iter().position(|column| Some(*column) == self.parent.region_column()) {
            Some(at) => self.parent.partition_of(&values[at]).into_iter().collect(),
            None => self.parent.partitions,
        }
    }

    pub fn misplaced(&self, parent: Partition) -> Error {
        let (child, rule) = (&self.child.name, restriction(&self.schema, parent));
        error!(INSUFFICIENT_PRIVILEGE, "a row of table \"{child}\" would be outside its parent's placement: {rule}")
            .with_constraint(&self.name)
            .with_hint("Put the referencing row into one of those regions.")
    }

    fn missing_parent(&self, cx: &Context, row: &[Value]) -> Error {
        let values = values_of(&self.child, &self.key.columns, row);
        let detail = if values.iter().any(Value::is_null) {
            "MATCH FULL does not allow mixing of null and nonnull key values.".to_owned()
        } else {
            let key = violation::column_key(cx, &self.child, &self.key.columns, &values);
            format!("{key} is not present in table \"{}\".", self.referenced.name)
        };
        let (child, name) = (&self.child.name, &self.name);
        let error = error!(
            FOREIGN_KEY_VIOLATION,
            "insert or update on table \"{child}\" violates foreign key constraint \"{name}\""
        );
        violation::in_table(cx, &self.child, error.with_constraint(name).with_detail(detail))
    }

    /// The values that the parent of a child row must have.
    pub fn parent_values(&self, cx: &Context, row: &[Value]) -> Result<Vec<Value>> {
        let mut values = values_of(&self.child, &self.key.columns, row);
        for (value, cast) in values.iter_mut().zip(&self.casts) {
            if let Some(cast) = cast {
                *value = cast.apply(std::mem::take(value), cx)?;
            }
        }
        Ok(values)
    }

    pub fn parent_key(&self, values: &[Value]) -> Vec<u8> {
        let (index, mut key) = (&self.parent.indexes[self.index_position], Vec::new());
        encode_prefix(index, leading_keys(index, &self.key.parent_columns).map(|at| &values[at]), &mut key);
        key
    }
}
