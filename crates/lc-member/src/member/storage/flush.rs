//! Flushes: changed rows go to the store in jobs that run without holding the member.

use lc_core::Fault;
use lc_journal::Position;
use lc_repl::Time;
use lc_store::{FlushDone, FlushJob, Flushed, Store};

use super::records::Standing;
use crate::Error;
use crate::member::Member;
use crate::member::backup::FlushWish;
use crate::member::slices::Delayed;

/// The current flush, and the requested one.
#[derive(Default)]
pub(crate) struct Flushes {
    under_way: bool,
    /// When the last flush began that freed rows of a bulk removal.
    freed_at: Option<Time>,
    /// The flush that a backup needs before it begins.
    pub(crate) wish: FlushWish,
}

impl Member {
    /// Returns dirty rows to write to the store without holding the member, and the position up to which the journal
    /// must be durable first. The store must never contain a write that the journal may lose.
    pub fn begin_flush(&mut self, even_if_small: bool) -> Option<(FlushJob<dyn Store>, Position)> {
        let again = self.records.table.flushes_again();
        let enough = if even_if_small { 1 } else { self.settings.dirty_bytes_max };
        let wanted = self.records.table.dirty_bytes() >= enough
            || self.rows_want_flush()
            || self.passes.retention.wants_flush(self.write_path.journal.appended(), &self.settings.disk)
            || self.passes.retention.lacks(self.write_path.journal.current_key_since())
            || self.state_transfer.wants_flush()
            || self.foreign_rows.wants_flush()
            || self.upkeep.disk_repair.wants_flush()
            || self.upkeep.flushes.wish == FlushWish::Asked;
        // A restart must not begin from rows with half of an entry applied. The journal has the whole entry.
        if self.upkeep.flushes.under_way || self.health.writable().is_err() {
            return None;
        }
        if let Some(job) = self.begin_disk_repair_job() {
            self.upkeep.flushes.under_way = true;
            return Some((job, self.passes.retention.flushing));
        }
        // A repeated flush has only rows from before the backlog.
        let waits = self.backlog_delays(Delayed::Flush, wanted && !again) || self.upkeep.disk_repair.blocks_flush;
        if !(again || wanted) || waits || !again && self.upkeep.remote.has_losses() {
            return None;
        }
        self.upkeep.disk_repair.list_unflushed_rows(&mut self.records);
        self.commits.store_unguarded(&self.tables, &mut self.records);
        let standing = self.standing();
        let job = self.records.table.begin_flush(standing.clone())?;
        if !again {
            self.upkeep.flushes.wish.begins(self.counters.flushes);
            self.passes.retention.flushing = standing.position;
            self.state_transfer.flush_begins();
            self.foreign_rows.flush_begins();
            if self.records.is_digest_pending() {
                self.upkeep.flushes.freed_at = Some(self.failover.last_time());
            } else {
                // Disk repair needs the exact digest of the stored rows, so it waits for the next flush otherwise.
                self.upkeep.disk_repair.on_flush_begin(&self.records, &standing);
            }
        }
        self.upkeep.flushes.under_way = true;
        Some((job, self.passes.retention.flushing))
    }

    /// Handles the outcome of a flush job. If the disk is full (`Fault::Unavailable`), the rows stay in memory and
    /// [`Member::begin_flush`] returns them again; any other error is final. The returned value takes a while to drop,
    /// so drop it without holding the member.
    pub fn finish_flush(&mut self, done: FlushDone) -> Result<Flushed, Error> {
        self.upkeep.flushes.under_way = false;
        if done.has_met_corruption() {
            self.scan_for_corruption();
            return Ok(self.records.table.abandon_flush(done));
        }
        match self.records.table.finish_flush(done) {
            Ok(flushed) if self.upkeep.disk_repair.has_worked() => {
                self.advance_disk_repair()?;
                Ok(flushed)
            }
            Ok(flushed) => {
                self.records.settle_digests(&flushed.sums);
                self.counters.flushes += 1;
                self.passes.retention.flush_succeeded();
                self.state_transfer.flush_succeeded();
                self.foreign_rows.flush_succeeded();
                self.upkeep.space.note_flush_error(None);
                self.advance_disk_repair()?;
                Ok(flushed)
            }
            Err(error) => {
                let error = Error::from(error);
                match error.fault() {
                    Fault::Unavailable => self.upkeep.space.note_flush_error(Some(&error)),
                    _ => self.health.fail(error.to_string()),
                }
                Err(error)
            }
        }
    }

    /// Whether a flush can succeed without an operator's help.
    pub(crate) fn can_flush(&self) -> bool {
        self.health.writable().is_ok()
            && !self.records.table.flushes_again()
            && !self.upkeep.disk_repair.is_rebuilding()
    }

    /// Whether the row table needs a flush for another reason than its size.
    fn rows_want_flush(&self) -> bool {
        let table = &self.records.table;
        let has_rested = |at: Time| self.failover.last_time().abs_diff(at) >= FREE_EVERY;
        let frees_rows = self.records.is_digest_pending() && self.upkeep.flushes.freed_at.is_none_or(has_rested);
        frees_rows || table.has_many_layers() || table.dirty_changes() >= DIRTY_CHANGES_MAX
    }

    /// Whether the rows reflect exactly the applied entries, and no repair depends on their digest.
    pub(crate) fn has_exact_rows(&self) -> bool {
        let is_repairing = self.upkeep.disk_repair.is_rebuilding() || !self.records.missing.is_empty();
        self.state_transfer.is_even() && !self.state_transfer.ranges.has_doubts() && !is_repairing
    }

    pub(crate) fn standing(&self) -> Standing {
        Standing {
            applied: self.state_transfer.standing(self.replicator.applied()),
            position: self.write_path.journal.appended(),
            digest: self.records.digest,
            keys: self.records.keys,
            hlc: self.write_path.clock.last(),
            databases: self.records.stored_counts().filter(|_| self.tables.level() >= lc_core::Level::CONSENSUS),
        }
    }
}

/// Bulk removals cause at most one flush in this time.
const FREE_EVERY: Time = Time::from_secs(1);
/// A restart repeats the row changes since the last flush. This many take a few seconds.
const DIRTY_CHANGES_MAX: u64 = 1_500_000;
