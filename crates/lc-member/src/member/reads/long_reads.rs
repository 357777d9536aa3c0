//! Reads of many rows, which run on a snapshot so that they do not hold the member.

use std::sync::Arc;

use bytes::Bytes;
use lc_crdt::{RowError, Rows};
use lc_db::{Beyond, Reply, View};
use lc_policy::Tables;

use crate::Settings;
use crate::member::Member;
use crate::member::slices::key_set::Keys;
use crate::member::storage::missing::MissingRows;
use crate::member::storage::records::Records;
use crate::member::storage::records::locked_keys::LockedKeys;
use crate::member::storage::remote_rows::row_error;

/// The state that a read needs, as it was at one moment.
pub struct LongRead {
    rows: SnapshotRows,
    tables: Arc<Tables>,
    now_ms: u64,
    seed: u64,
    beyond: Option<Beyond>,
}

impl LongRead {
    /// Runs the read.
    pub fn run(self, run: &mut dyn FnMut(&View<'_>) -> Result<Reply, lc_db::Error>) -> Result<Reply, lc_db::Error> {
        run(&View::new(&self.rows, self.now_ms, self.seed).under(&self.tables).ahead(self.beyond))
    }
}

impl Records {
    /// Whether reading all elements of these keys would hold the member for too long.
    pub(crate) fn has_many_elements<K: AsRef<[u8]>>(&self, settings: &Settings, keys: &[K]) -> bool {
        let view = View::new(self, 0, 0);
        let heads = keys.iter().filter_map(|key| view.stored_head(key.as_ref()).ok().flatten());
        let elements = heads.map(|head| head.lengths.iter().sum::<u64>());
        let is_above = |max: u64| keys.len() as u64 > max || elements.sum::<u64>() > max;
        settings.slices.is_some_and(|slices| is_above(slices.entry_rows_max))
    }
}

impl Member {
    /// Whether a key has too many elements for one step.
    pub(crate) fn is_large(&self, key: &[u8]) -> bool {
        self.records.has_many_elements(&self.settings, &[key])
    }

    /// Takes a snapshot for a read of these keys. `None`: too many snapshots wait for a flush.
    pub(crate) fn long_read(&mut self, (wall_ms, seed): (u64, u64), keys: &[&[u8]]) -> Option<LongRead> {
        if !self.records.table.can_add_layer() {
            return None;
        }
        let (snapshot, locked) = (self.records.table.snapshot().ok()?, self.records.locked.clone());
        let rows = SnapshotRows {
            snapshot,
            locked,
            missing: self.records.missing_rows(),
            keys: self.records.keys_by_database(),
        };
        let (now_ms, beyond) = (self.clocks.right(wall_ms), self.beyond(keys));
        Some(LongRead { rows, tables: self.tables.clone(), now_ms, seed, beyond })
    }
}

struct SnapshotRows {
    snapshot: lc_store::Snapshot,
    locked: LockedKeys,
    missing: MissingRows,
    keys: Option<[u64; 16]>,
}

impl SnapshotRows {
    fn check_unlocked(&self, keys: Option<Keys<'_>>) -> Result<(), RowError> {
        if keys.is_some_and(|keys| self.locked.has_any(keys)) { Err(RowError::Locked) } else { Ok(()) }
    }
}

impl Rows for SnapshotRows {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        self.check_unlocked(lc_crdt::key_of_row(row).map(Keys::One))?;
        self.missing.check_row(row)?;
        self.snapshot.get(row).map_err(row_error)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.check_unlocked(Keys::of_scan(from))?;
        self.missing.check_scan(from, to)?;
        self.snapshot.visit(from, to, false, visit).map_err(row_error)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        self.check_unlocked(Keys::of_scan(from))?;
        self.missing.check_scan(from, to)?;
        self.snapshot.visit(from, to, true, visit).map_err(row_error)
    }

    fn key_counts(&self) -> Option<[u64; 16]> {
        self.keys.filter(|_| self.locked.is_empty())
    }

    fn replace(&mut self, _row: Vec<u8>, _old: Option<&Bytes>, _new: Option<Bytes>) {
        unreachable!("a view holds its rows by shared reference")
    }

    fn touched(&mut self, _key: Option<&[u8]>) {}
}
