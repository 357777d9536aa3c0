//! A member's part in a backup: rows as a flush left them, then the journal from there to one moment.
//!
//! The store's rows stand at one position of the journal, and say which. A copy of them and the entries after that position give the member's state at
//! the last of these entries, as a restart after a crash does. So nothing has to stand still for a backup.

use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Hlc, Level, VersionVector};
use lc_crdt::{RowKind, past};
use lc_journal::{Position, ReadJob};
use lc_store::Frozen;

use super::Member;
use super::storage::records::Records;
use super::storage::records::Standing;
use crate::Error;
use crate::backup::put_row;
use crate::log::begins_after;

/// A member's records at one position of its journal.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct BackupMoment {
    /// The vector that was applied.
    pub vector: VersionVector,
    /// Everything before this position in the journal was applied.
    pub position: Position,
    /// The digest of heads and elements.
    pub digest: u128,
    /// Keys that existed.
    pub keys: u64,
    /// Highest stamp given or seen.
    pub hlc: Hlc,
    /// See [`Member::last_uncommitted_writes`]; known only for the current moment, and from level 14 on.
    pub uncommitted: VersionVector,
}

/// Whether a backup wants a flush that nothing else needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum FlushWish {
    #[default]
    No,
    Asked,
    /// The flush has begun; this many had succeeded by then.
    Begun(u64),
}

impl FlushWish {
    pub(super) fn begins(&mut self, succeeded: u64) {
        if *self == FlushWish::Asked {
            *self = FlushWish::Begun(succeeded);
        }
    }
}

fn moment_of(
    Standing { applied, position, digest, keys, hlc, .. }: Standing,
    uncommitted: VersionVector,
) -> BackupMoment {
    BackupMoment { vector: applied, position, digest: digest.0, keys, hlc, uncommitted }
}

impl Member {
    /// Makes the next flush begin soon, however few rows it has. Rows that change without an entry are then no older in the store than in memory.
    pub fn ask_flush(&mut self) {
        self.upkeep.flushes.wish = FlushWish::Asked;
    }

    /// Whether the flush that was asked for has succeeded.
    pub fn is_flushed_as_asked(&self) -> bool {
        match self.upkeep.flushes.wish {
            FlushWish::No => true,
            FlushWish::Asked => false,
            FlushWish::Begun(succeeded) => self.counters.flushes > succeeded,
        }
    }

    /// The rows as the last flush left them, and the moment at which they stand.
    pub fn freeze(&self) -> Result<(Arc<dyn Frozen>, BackupMoment), Error> {
        let frozen = self.records.table.store().freeze()?;
        let moment = moment_of(Records::standing_of(frozen.as_ref())?, VersionVector::new());
        Ok((frozen, moment))
    }

    /// The current moment. Its records are durable once the journal is, up to `position`.
    pub fn backup_moment(&self) -> BackupMoment {
        let has_level = self.tables.level() >= Level::LIFECYCLE;
        moment_of(self.standing(), if has_level { self.last_uncommitted_writes() } else { VersionVector::new() })
    }

    /// The catalogue's version that determines which rows are here; `None` while rows that must not be here are still looked for.
    pub fn placement_settled(&self) -> Option<u64> {
        (self.records.shares.walk_from().is_none() && !self.has_foreign_rows()).then(|| self.tables.placement_version())
    }

    /// Whether a state transfer is unfinished or keys are missing, so that the vector does not describe the rows.
    pub fn is_being_filled(&self) -> Result<bool, Error> {
        for rows in TRANSFER_ROWS {
            let end = past(rows);
            if let Some(row) = self.records.table.scan(rows, Some(&end)).next() {
                row?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// A job that reads durable entries from a position on without holding the member.
    pub fn prepare_backup_read(&self, from: Position, max_bytes: usize) -> Result<ReadJob, Error> {
        Ok(self.write_path.journal.prepare_read(from, max_bytes)?)
    }

    /// A position in the journal from which on it has every entry that `vector` does not cover; `None` if some of these are not kept any more, or
    /// the vector is of another history.
    pub fn journal_after(&self, vector: &VersionVector) -> Option<Position> {
        let applied = self.replicator.applied();
        let kept = vector.covers_all(&begins_after(&self.write_path.journal, &self.state_transfer.adopted));
        if !kept || !applied.covers_all(vector) {
            return None;
        }
        let new = applied.iter().filter(|&(replica, seq)| seq > vector.get(replica));
        let places = new.map(|(replica, _)| self.write_path.journal.seek(replica.0, vector.get(replica) + 1));
        Some(places.min().unwrap_or(self.write_path.journal.appended()))
    }
}

/// Records of the rows above `after`, about `max_bytes` of them but at least one if there is any. Rows that a node keeps for itself are left out, but for
/// the conflict ledger. Empty at the end.
pub fn frozen_rows(frozen: &dyn Frozen, after: &[u8], max_bytes: usize) -> Result<Vec<u8>, Error> {
    let mut out = Vec::new();
    frozen.scan(after, &mut |key: Bytes, value: Bytes| {
        if is_copied(&key) {
            put_row(&mut out, &key, &value);
        }
        out.len() < max_bytes
    })?;
    Ok(out)
}

/// Whether a row belongs into a backup.
pub(super) fn is_copied(row: &[u8]) -> bool {
    RowKind::of(row) != RowKind::Other || is_ledger(row)
}

pub(super) fn is_ledger(row: &[u8]) -> bool {
    row.first() == Some(&LEDGER)
}

/// Notes of an unfinished state transfer, of ranges that are ahead of the vector, and of missing keys.
pub(super) const TRANSFER_ROWS: [&[u8]; 4] = [b"m\0catch-up", b"m\0context", b"m\0doubt", b"m\0missing"];
/// The first byte of the conflict ledger's rows.
const LEDGER: u8 = b'l';
