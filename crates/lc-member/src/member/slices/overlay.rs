//! The rows of a long write: its own tentative changes over a snapshot. Using a key locks it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use lc_crdt::{BulkRows, RowError, RowKind, RowRange, Rows, Stamp, key_of_row};
use lc_policy::{KeyClass, Tables};
use lc_store::{RowTable, Snapshot, TableOptions};

use super::key_set::{KeySet, Keys};
use super::write_locks::{Locked, WriteLocks};
use crate::member::commit::touched::Touched;
use crate::member::storage::missing::MissingRows;
use crate::member::storage::records::Records;
use crate::member::storage::records::locked_keys::LockedKeys;
use crate::member::storage::remote_rows::row_error;

pub(super) struct Overlay {
    table: RowTable<Snapshot>,
    options: TableOptions,
    /// The keys whose rows were incomplete when the snapshot was taken.
    incomplete: LockedKeys,
    missing: MissingRows,
    /// The lock table and this write's number in it; `None` for a command that only reads.
    locks: Option<(WriteLocks, u64)>,
    /// Every key that the write has used, whether it got the lock or not.
    used: RefCell<KeySet>,
    tables: Arc<Tables>,
    may_have_locks: bool,
    /// The keys that it has read, whose writes must be committed before its reply leaves.
    pub observed: RefCell<Touched>,
    /// Whether a scope is declared, so that accesses lock nothing.
    has_scope: bool,
    /// The heads that the write has written and not removed.
    heads: BTreeMap<Vec<u8>, Bytes>,
    /// Set once the write has used a key that a local write has changed since the snapshot.
    pub is_outdated: Cell<bool>,
    /// Set once it has used a key that another write has. All further reads fail.
    pub must_wait: Cell<bool>,
}

impl Overlay {
    /// `used` must be locked already.
    pub(super) fn new(
        (snapshot, records): (Snapshot, &Records),
        hash_seed: u64,
        locks: Option<(WriteLocks, u64)>,
        used: KeySet,
    ) -> Overlay {
        let options = TableOptions { cache_bytes: CACHE_BYTES, hash_seed };
        Overlay {
            table: RowTable::new(Arc::new(snapshot), &options),
            options,
            incomplete: records.locked.clone(),
            missing: records.missing_rows(),
            tables: records.tables.clone(),
            may_have_locks: records.may_have_locks,
            observed: RefCell::default(),
            locks,
            used: RefCell::new(used),
            has_scope: false,
            heads: BTreeMap::new(),
            is_outdated: Cell::new(false),
            must_wait: Cell::new(false),
        }
    }

    pub(super) fn take_used(&mut self) -> KeySet {
        self.used.take()
    }

    pub(super) fn locked_databases(&self) -> u16 {
        self.used.borrow().whole_databases()
    }

    pub(super) fn take_heads(&mut self) -> BTreeMap<Vec<u8>, Bytes> {
        std::mem::take(&mut self.heads)
    }

    /// Drops all tentative changes, and starts from the heads that the earlier parts of the write have written.
    pub(super) fn restart(&mut self, heads: &BTreeMap<Vec<u8>, Bytes>) {
        self.table = RowTable::new(self.table.store().clone(), &self.options);
        self.heads = heads.clone();
        self.heads.iter().for_each(|(row, value)| self.table.put(row, Some(value.clone())));
    }

    fn visit(
        &self,
        from: &[u8],
        to: &[u8],
        down: bool,
        visit: &mut dyn FnMut(&[u8], &Bytes) -> bool,
    ) -> Result<(), RowError> {
        self.observed.borrow_mut().scan(from);
        self.access(Keys::of_scan(from))?;
        self.missing.check_scan(from, to)?;
        self.table.visit(from, to, down, visit).map_err(row_error)
    }

    fn lock(&self, keys: Keys<'_>) {
        if !self.used.borrow_mut().insert(keys) {
            return;
        }
        match self.locks.as_ref().map(|(locks, id)| locks.lock(*id, keys)) {
            // The write runs on, so that its next attempt can lock all its keys from the start.
            Some(Locked::Outdated) => self.is_outdated.set(true),
            Some(Locked::Taken) => self.must_wait.set(true),
            Some(Locked::Unchanged) | None => {}
        }
    }

    fn access(&self, keys: Option<Keys<'_>>) -> Result<(), RowError> {
        if let Some(keys) = keys {
            let is_incomplete = self.incomplete.has_any(keys);
            // All transactions of a table write its record of locks. The lock table handles them by the keys that they
            // name.
            let is_shared = matches!(keys, Keys::One(key) if KeyClass::test(key, |class| class == KeyClass::Locks));
            if is_incomplete || !(self.has_scope || is_shared) {
                self.lock(keys);
            }
            self.must_wait.set(self.must_wait.get() || is_incomplete);
        }
        if self.must_wait.get() { Err(RowError::Locked) } else { Ok(()) }
    }
}

impl Rows for Overlay {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        self.observed.borrow_mut().row(&self.tables, row);
        self.access(key_of_row(row).map(Keys::One))?;
        self.missing.check_row(row)?;
        self.table.get(row).map_err(row_error)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.visit(from, to, false, visit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.visit(from, to, true, visit)
    }

    fn replace(&mut self, row: Vec<u8>, old: Option<&Bytes>, new: Option<Bytes>) {
        match &new {
            Some(value) if old.is_none() => self.table.insert(&row, value),
            _ => self.table.put(&row, new.clone()),
        }
        match new {
            _ if RowKind::of(&row) != RowKind::Head => {}
            Some(value) => drop(self.heads.insert(row, value)),
            None => drop(self.heads.remove(&row)),
        }
    }

    fn may_have_locks(&self) -> bool {
        self.may_have_locks
    }

    fn bulk(&mut self) -> Option<&mut dyn BulkRows> {
        self.table.can_add_layer().then_some(self)
    }

    fn declare_scope(&mut self, databases: Option<u16>) {
        self.has_scope = databases.is_some();
        databases.into_iter().for_each(|databases| self.lock(Keys::Databases(databases)));
    }

    fn touched(&mut self, _key: Option<&[u8]>) {}
}

impl BulkRows for Overlay {
    fn rows_min(&self) -> u64 {
        crate::BULK_REMOVAL_ROWS_MIN
    }

    /// A write has seen everything in its own snapshot.
    fn unseen_rows(&self, _stamp: &Stamp<'_>, _range: &RowRange) -> Option<BTreeSet<Vec<u8>>> {
        Some(BTreeSet::new())
    }

    fn remove_ranges(&mut self, ranges: Vec<RowRange>) {
        self.table.remove_ranges(ranges.into_iter().map(|range| range.start.into()..range.end.into()).collect());
    }

    fn remove_all(&mut self, ranges: Vec<RowRange>) -> Result<(), RowError> {
        self.heads.clear();
        self.remove_ranges(ranges);
        Ok(())
    }
}

/// For rows that a command reads several times.
const CACHE_BYTES: usize = 4 << 20;
