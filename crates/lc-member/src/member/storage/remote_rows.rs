//! Records in a bucket: keeps the member from waiting for the network. docs/internals/object-storage.md has the rules.

use std::cell::Cell;
use std::collections::VecDeque;

use bytes::Bytes;
use lc_crdt::{
    DeletionSlice, Entry, Kind, Op, RowError, Rows, SlicedDeletion, Stamp, apply_op, element_prefix, element_row,
    forget_row, head_row, keys_slice,
};
use lc_policy::{Tables, Writers};
use lc_store::{RowFetch, prefetching, without_waiting};

use super::records::{Lost, Records};
use crate::member::Member;
use crate::member::conflicts::note_loss;

/// Unused while the records are local.
#[derive(Default)]
pub(crate) struct RemoteRows {
    ticks: u64,
    /// Losses that wait for rows of the conflict ledger. No flush begins meanwhile, so a restart finds them again.
    losses: VecDeque<Lost>,
    /// The store's count of finished fetches at the last tick.
    fetches: u64,
    /// Its count of blocking fetches at the first tick. Those of the start have delayed no client.
    blocking_at_start: Option<u64>,
}

impl RemoteRows {
    pub(crate) fn has_losses(&self) -> bool {
        !self.losses.is_empty()
    }
}

impl Member {
    /// Starts fetching the heads of these keys, all at once.
    pub fn fetch_heads<K: AsRef<[u8]>>(&self, keys: &[K]) -> Vec<RowFetch> {
        if !self.records.is_remote {
            return Vec::new();
        }
        let heads = keys.iter().take(PREFETCHED_MAX).map(|key| head_row(key.as_ref()));
        prefetching(|| heads.for_each(|head| drop(self.records.table.get(&head))))
    }

    /// Starts fetching this node's rows for a quorum read.
    pub fn fetch_quorum_rows(&self, keys: &[Bytes]) -> Vec<RowFetch> {
        without_waiting(|| self.records.quorum_rows(&self.settings, &self.tables, keys).is_ok()).1
    }

    /// How often the member has waited for the network since its first tick.
    pub fn blocking_fetches(&self) -> u64 {
        let all = self.records.table.store().remote_stats().unwrap_or_default().blocking_fetches;
        all - self.upkeep.remote.blocking_at_start.unwrap_or(all)
    }

    /// Resumes the work that has waited for rows.
    pub(crate) fn tick_remote_rows(&mut self) {
        let Some(stats) = self.records.table.store().remote_stats() else { return };
        self.upkeep.remote.blocking_at_start.get_or_insert(stats.blocking_fetches);
        if std::mem::replace(&mut self.upkeep.remote.fetches, stats.fetches) != stats.fetches {
            self.wake_parked_requests();
        }
        self.upkeep.remote.ticks += 1;
        if self.records.may_have_locks || self.is_transferring() || self.upkeep.remote.ticks.is_multiple_of(PIN_TICKS) {
            self.records.are_pinned_rows_cold(&self.tables);
        }
        self.note_remote_losses();
    }

    /// Adds losses to the conflict ledger, in order, as far as its rows are in memory.
    pub(crate) fn note_remote_losses(&mut self) {
        let losses = &mut self.upkeep.remote.losses;
        losses.extend(self.records.lost.drain(..));
        while let Some(lost) = losses.front() {
            let note = || note_loss(&mut self.records, &self.settings.region, &mut self.ledger, lost);
            let (noted, fetches) = lc_store::without_waiting_if(losses.len() <= LOSSES_MAX, note);
            match noted {
                Err(_) if !fetches.is_empty() => return,
                Err(error) => self.health.fail(format!("conflict ledger: {error}")),
                Ok(is_new) => self.counters.conflicts += u64::from(is_new),
            }
            losses.pop_front();
        }
    }
}

impl Records {
    /// Whether an entry needs rows that are not in memory. Starts fetching them.
    pub(crate) fn is_entry_cold(&self, entry: &Entry) -> bool {
        self.is_remote && !self.prefetch_ops(entry.ops.iter().map(|op| (entry, op))).is_empty()
    }

    /// Starts fetching the rows of these ops. Returns no fetch if they are all in memory.
    pub(crate) fn prefetch_ops<'a>(&self, ops: impl Iterator<Item = (&'a Entry, &'a Op)>) -> Vec<RowFetch> {
        prefetching(|| ops.for_each(|(entry, op)| self.read_for(&entry.stamp(), op)))
    }

    /// Whether an op, or the next slice of its `deletion`, needs rows that are not in memory. Starts fetching them.
    pub(crate) fn is_op_cold(
        &self,
        stamp: &Stamp<'_>,
        op: &Op,
        deletion: Option<&SlicedDeletion>,
        rows_max: u64,
    ) -> bool {
        let slice = DeletionSlice { stamp, op, open: &|_, _| true, rows_max };
        let read = || match deletion {
            Some(deletion) => drop(deletion.read_ahead(&mut DryRun::of(self), &slice)),
            None => self.read_for(stamp, op),
        };
        !without_waiting(read).1.is_empty()
    }

    /// Whether a clear's next keys are not in memory. Starts fetching them.
    pub(crate) fn are_keys_cold(&self, from: &[u8], count: u64) -> bool {
        !without_waiting(|| drop(keys_slice(&DryRun::of(self), from, count))).1.is_empty()
    }

    /// Whether removing these rows needs others that are not in memory. Starts fetching them.
    pub(crate) fn is_removal_cold(&self, rows: &[(Bytes, Bytes)]) -> bool {
        let remove = |(row, value): &(Bytes, Bytes)| drop(forget_row(&mut DryRun::of(self), row, value));
        self.is_remote && !without_waiting(|| rows.iter().for_each(remove)).1.is_empty()
    }

    /// Reads the rows that applying an op will read. The real run reports any error.
    fn read_for(&self, stamp: &Stamp<'_>, op: &Op) {
        if let Some(key) = op.key() {
            drop(self.table.get(&head_row(key)));
        }
        match op {
            Op::Put { at, .. } | Op::Add { at, .. } | Op::Remove { at, .. } if at.kind != Kind::Stream => {
                if at.kind != Kind::String {
                    drop(self.table.get(&element_row(&at.key, at.kind, &at.field)));
                    lc_db::json::read_ahead(&DryRun::of(self), op);
                }
            }
            // Measuring a clear fetches its rows. A dry run could read more than the cache holds, and evict those for ever.
            Op::Clear { .. } => {}
            _ => drop(apply_op(&mut DryRun::of(self), stamp, op)),
        }
    }

    /// Reads the rows that the member needs where it cannot try again: its own metadata, and the locks of transactions.
    /// Their ranges stay in the store's cache for as long as they are read often.
    pub(crate) fn read_pinned_rows(&self, tables: &Tables) {
        if !self.is_remote {
            return;
        }
        let store = self.table.store();
        let read = |from: &[u8], to: &[u8]| store.scan_with_tombstones(from, Some(to), false).for_each(drop);
        read(b"m\0", b"m\x01");
        for table in tables.iter().filter(|table| table.policy.writers != Writers::Any) {
            let (head, first) = (head_row(&table.locks_key()), element_prefix(&table.locks_key(), Kind::Hash));
            read(&head, &[&head[..], b"\0"].concat());
            // A field's hash has four bytes, and the name of a lock begins with a low byte.
            read(&first, &[&first[..], &[u8::MAX; 5]].concat());
        }
    }

    /// Whether [`Records::read_pinned_rows`] would have to wait. Starts fetching its rows.
    pub(crate) fn are_pinned_rows_cold(&self, tables: &Tables) -> bool {
        self.is_remote && !without_waiting(|| self.read_pinned_rows(tables)).1.is_empty()
    }
}

/// Rows that ignore changes, and allow a limited number of reads.
struct DryRun<'a> {
    records: &'a Records,
    rows_left: Cell<u64>,
}

impl DryRun<'_> {
    fn of(records: &Records) -> DryRun<'_> {
        DryRun { records, rows_left: Cell::new(DRY_RUN_ROWS) }
    }

    fn count(&self) -> Result<(), RowError> {
        self.rows_left.set(self.rows_left.get().checked_sub(1).ok_or(RowError::OverBudget)?);
        Ok(())
    }

    fn visit(&self, from: &[u8], to: &[u8], down: bool, visit: &mut Visit<'_>) -> Result<(), RowError> {
        let mut counted = |row: &[u8], value: &Bytes| self.count().is_ok() && visit(row, value);
        self.records.table.visit(from, to, down, &mut counted).map_err(row_error)?;
        self.count()
    }
}

type Visit<'a> = dyn FnMut(&[u8], &Bytes) -> bool + 'a;

impl Rows for DryRun<'_> {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        self.count()?;
        self.records.table.get(row).map_err(row_error)
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut Visit<'_>) -> Result<(), RowError> {
        self.visit(from, to, false, visit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: &mut Visit<'_>) -> Result<(), RowError> {
        self.visit(from, to, true, visit)
    }

    fn replace(&mut self, _row: Vec<u8>, _old: Option<&Bytes>, _new: Option<Bytes>) {}

    fn touched(&mut self, _key: Option<&[u8]>) {}
}

/// The error that a command gets for an error of the store.
pub(crate) fn row_error(error: lc_store::Error) -> RowError {
    match error {
        lc_store::Error::Cold => RowError::Cold,
        lc_store::Error::Unreachable => RowError::Unreachable,
        error => RowError::Corrupt(error.to_string()),
    }
}

/// About a second.
const PIN_TICKS: u64 = 100;
/// The keys or ops that one prefetch covers.
pub(crate) const PREFETCHED_MAX: usize = 256;
/// Above the default size of an entry that is applied whole.
const DRY_RUN_ROWS: u64 = 5000;
/// Beyond this many waiting losses, the member waits for the ledger's rows.
const LOSSES_MAX: usize = 4096;
