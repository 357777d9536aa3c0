//! The entry points of reads and writes, and long writes, which must not block the node's other clients.
//!
//! ```text
//! run under the lock ── over budget ──► undo, and run on a snapshot ──► append the entry ──► apply it in slices
//!                                       writers of its keys wait                             readers wait, too
//! ```
//!
//! A large entry of another node takes only the last two steps. `docs/internals/long-writes.md` gives the reasons.
//!
//! Start at [`Member::run_write`], then read `long_write.rs` and `backlog.rs`.

mod backlog;
mod backlog_limits;
pub(crate) mod batches;
mod clearing;
mod encoded_ops;
pub(crate) mod jobs;
pub(crate) mod key_set;
pub(crate) mod long_write;
mod overlay;
pub(crate) mod reads;
mod schedule;
mod write_locks;
pub(crate) mod writes;

use bytes::Bytes;
use lc_crdt::Op;
use lc_policy::{KeyClass, Primary, Tables};
use parking_lot::Mutex;

use super::Member;
use super::split::is_at_cut;
use super::storage::records::Records;
use crate::Settings;
use backlog::Backlog;
pub(super) use backlog_limits::Delayed;
use backlog_limits::Delays;
use jobs::LongJob;
use write_locks::WriteLocks;

/// How much work may be done in one hold of the member.
#[derive(Clone, Copy, Debug)]
pub struct SliceSettings {
    /// The work after which a write is repeated on a snapshot. A scanned row, a lookup or a change counts 3. A
    /// removed row that a scan steps over counts 6, and so does each KiB that is read.
    pub write_budget: u32,
    /// An entry of another node that changes more rows than this is applied in slices.
    pub entry_rows_max: u64,
    /// The rows that one slice changes.
    pub slice_rows: u64,
}

impl Default for SliceSettings {
    /// About 10 ms, 10 ms and 0.5 ms.
    fn default() -> SliceSettings {
        SliceSettings { write_budget: 32_000, entry_rows_max: 4096, slice_rows: 128 }
    }
}

impl SliceSettings {
    /// The cells that a slice of a state transfer installs. A tick installs two slices.
    pub(super) fn transfer_cells(&self) -> usize {
        (self.entry_rows_max as usize / 4).max(1)
    }
}

/// A member's long writes, and the entries that it applies in slices.
#[derive(Default)]
pub(super) struct Slices {
    backlog: Backlog,
    delays: Delays,
    locks: WriteLocks,
    /// The long writes that have begun and not ended, and how many of them take locks.
    running: usize,
    locking: usize,
    last_id: u64,
    /// Long writes without a local client, until the node takes them. A job is not `Sync`, and the member has to be.
    jobs: Mutex<Vec<LongJob>>,
    /// How often keys were unlocked, and the count at the last [`Member::take_unlocked`].
    unlocks: u64,
    unlocks_taken: u64,
}

impl Slices {
    /// Makes the commands that wait for a locked key run again.
    pub(super) fn note_unlock(&mut self) {
        self.unlocks += 1;
    }

    /// Changes whenever keys are unlocked.
    pub(super) fn unlock_count(&self) -> u64 {
        self.unlocks
    }

    /// Refuses a local write of keys that another long write than `own` has locked. Otherwise the long writes learn
    /// that their snapshots of these keys are outdated.
    pub(super) fn check_write_locks(&self, own: Option<u64>, ops: &[Op]) -> Result<(), lc_db::Error> {
        match self.locking == 0 || self.locks.admit(own, ops) {
            true => Ok(()),
            false => Err(lc_crdt::RowError::Locked.into()),
        }
    }

    /// Makes long writes repeat if another node's entry changes their keys although this node is the primary, as a
    /// transaction over several primaries does.
    pub(super) fn overtake_long_writes(&self, settings: &Settings, tables: &Tables, ops: &[Op]) {
        if self.locking == 0 {
            return;
        }
        let is_mine = |key: &&Bytes| {
            KeyClass::of(key).is_user_data()
                && matches!(tables.primary(key), Ok(Primary::Node(node, _)) if node == settings.node)
        };
        let keys = key_set::first_of_each_key(ops).filter_map(Op::key);
        keys.filter(is_mine).for_each(|key| self.locks.overtake(key));
    }

    /// Whether a long write has locked this key against local writes.
    pub(super) fn is_write_locked(&self, key: &[u8]) -> bool {
        self.locking > 0 && self.locks.is_locked(key)
    }
}

impl Records {
    /// Whether any of these keys cannot be read until a long write or a large entry has been applied.
    pub(super) fn are_locked<K: AsRef<[u8]>>(&self, keys: &[K]) -> bool {
        let locked = &self.locked;
        !locked.is_empty() && keys.iter().any(|key| locked.has_any(key_set::Keys::One(key.as_ref())))
    }
}

impl Member {
    /// Whether keys were unlocked since the last call. Commands that have met a locked key should run again then.
    pub fn take_unlocked(&mut self) -> bool {
        std::mem::replace(&mut self.slices.unlocks_taken, self.slices.unlocks) != self.slices.unlocks
    }

    /// Whether any key is locked, or may become locked.
    pub fn has_locked_keys(&self) -> bool {
        self.slices.running > 0
            || !self.records.locked.is_empty()
            || is_at_cut(&self.tables, &self.replicator)
            || self.tables.slot_moves().frozen().is_some()
    }

    /// Whether [`Member::tick_slices`] has work.
    pub(super) fn has_slice_ticks(&self) -> bool {
        self.has_locked_keys() || self.records.table.has_unfinished_gap()
    }

    /// Whether [`Member::apply_slice`], [`Member::continue_transfer`], [`Member::take_long_jobs`] or
    /// [`crate::Outlines::compute_requested`] has work.
    pub fn has_slices(&self) -> bool {
        self.has_backlog()
            || self.has_transfer_slice()
            || !self.slices.jobs.lock().is_empty()
            || self.outlines.has_request()
    }

    /// Makes the requests that wait for locked keys or for a bucket run again.
    pub(super) fn wake_parked_requests(&mut self) {
        self.slices.unlocks += u64::from(self.exchange.forwarding.has_long_requests());
    }

    /// Call with each tick, after the expiry watermark is set.
    pub(super) fn tick_slices(&mut self) {
        if let Some(slices) = self.settings.slices {
            lc_store::without_waiting_if(self.records.is_remote, || {
                self.records.table.extend_gaps(slices.entry_rows_max)
            });
        }
        // Peers must not remove expired keys while a long write runs. It goes by the time at which it began, and a key
        // that it writes in several parts looks expired until the last one.
        if self.slices.locking > 0 {
            self.replicator.suspend_ended();
        }
    }
}
