//! Reports changed and expired keys to the clients that cache them.

use std::sync::Arc;

use bytes::Bytes;
use lc_crdt::{RowKind, expiry_of, expiry_row, key_of_row};
use lc_db::Tracker;
use lc_policy::Tables;

use super::{Records, life_of};
use crate::Member;

/// Exists only while a client uses `CLIENT TRACKING`.
pub(crate) struct Tracking {
    tracker: Arc<Tracker>,
    /// The first row of the expiry index that has not been reported.
    next_expiry: Vec<u8>,
}

impl Tracking {
    #[cold]
    pub(super) fn row_changed(&self, row: &[u8], old: Option<&Bytes>, new: Option<&Bytes>) {
        let is_absent = || RowKind::of(row) == RowKind::Head && !life_of(old).0 && !life_of(new).0;
        if let Some(key) = key_of_row(row).filter(|_| old != new && !is_absent()) {
            self.tracker.changed(key);
        }
    }
}

impl Member {
    /// Reports all changes to this tracker from now on; `None` stops that.
    pub fn set_tracker(&mut self, wall_ms: u64, tracker: Option<Arc<Tracker>>) {
        let next_expiry = expiry_row(self.clocks.right(wall_ms), b"");
        self.records.tracking = tracker.map(|tracker| Tracking { tracker, next_expiry });
    }

    /// The tracker that changes are reported to.
    pub fn tracker(&self) -> Option<&Arc<Tracker>> {
        self.records.tracking.as_ref().map(|tracking| &tracking.tracker)
    }
}

impl Records {
    /// Tells tracking clients to drop their caches.
    pub(super) fn invalidate_all(&self) {
        self.tracking.iter().for_each(|tracking| tracking.tracker.all_changed());
    }

    /// A table's merge rule, placement or read level can change what a read returns without changing any row. Keys
    /// whose slots have left change in another shard from now on.
    pub(super) fn invalidate_if_changed(&self, tables: &Tables) {
        if self.tracking.is_some() && (!self.tables.iter().eq(tables.iter()) || self.tables.shard() != tables.shard()) {
            self.invalidate_all();
        }
    }

    /// Invalidates the keys that have expired since the last call. Their rows may be removed much later, because
    /// that waits for other regions.
    pub(crate) fn invalidate_expired(&mut self, now_ms: u64) {
        let Some(Tracking { tracker, next_expiry }) = &mut self.tracking else { return };
        let end = expiry_row(now_ms.saturating_add(1), b"");
        if end <= *next_expiry {
            if expiry_of(next_expiry).0 > now_ms.saturating_add(SET_BACK_MS) {
                // The clock was set back, so expired keys exist again.
                tracker.all_changed();
                *next_expiry = end;
            }
            return;
        }
        let (mut left, mut stopped_at) = (EXPIRIES_PER_TICK, None);
        let mut report = |row: &[u8], _: &Bytes| {
            tracker.changed(expiry_of(row).1);
            left -= 1;
            stopped_at = (left == 0).then(|| row.to_vec());
            left > 0
        };
        let scan = || self.table.visit_within(&next_expiry[..]..&end[..], false, &mut { DEAD_ROWS }, &mut report);
        let (scanned, fetches) = lc_store::without_waiting_if(self.is_remote, scan);
        if !fetches.is_empty() && now_ms < expiry_of(next_expiry).0.saturating_add(FETCH_MS_MAX) {
            return;
        }
        *next_expiry = match scanned {
            Ok(edge) => stopped_at.or(edge.map(|edge| edge.to_vec())).unwrap_or(end),
            Err(_) => {
                tracker.all_changed();
                end
            }
        };
    }
}

/// About two milliseconds of work.
const EXPIRIES_PER_TICK: usize = 4096;
const DEAD_ROWS: u64 = 16_384;
/// An invalidation waits this long for a bucket. Then all keys are invalidated instead.
const FETCH_MS_MAX: u64 = 500;
/// The member's time may be slightly ahead of its next tick without a change of the clock.
const SET_BACK_MS: u64 = 2000;
