//! Keeps the journal for consumers that will resume. A cluster without consumers keeps nothing for them.

use bytes::Bytes;
use lc_core::Level;

use super::sql::Departures;
use crate::Member;
use crate::member::storage::records::Records;

/// When the cluster last had a consumer.
#[derive(Debug, Default)]
pub(in crate::member) struct FeedRetention {
    /// Unix ms, 0 for never; `None` until the stored time has been read.
    used_ms: Option<u64>,
    /// The time in [`USED_ROW`].
    stored_ms: u64,
    pub(super) departures: Departures,
}

impl Member {
    /// Records that some node of the cluster has a consumer now.
    pub fn note_feed_use(&mut self, wall_ms: u64) {
        let (now_ms, feeds) = (self.clocks.right(wall_ms), &mut self.passes.retention.feeds);
        feeds.used_ms = Some(now_ms);
        if now_ms.abs_diff(feeds.stored_ms) >= STORE_EVERY_MS && self.tables.level() >= Level::CONSENSUS {
            feeds.stored_ms = now_ms;
            self.records.table.put(Bytes::from_static(USED_ROW), Some(Bytes::copy_from_slice(&now_ms.to_le_bytes())));
        }
    }
}

/// When a member's shard last had a consumer, Unix ms; 0 for never.
pub fn last_use_ms(member: &Member) -> u64 {
    member.passes.retention.feeds.used_ms.unwrap_or(0)
}

impl FeedRetention {
    /// Whether the journal is kept for consumers.
    pub(in crate::member) fn has_recent_consumer(&mut self, records: &Records, now_ms: u64, retain_ms: u64) -> bool {
        let used_ms = *self.used_ms.get_or_insert_with(|| {
            let stored = records.table.get(USED_ROW).ok().flatten();
            stored
                .and_then(|bytes| bytes.first_chunk().copied())
                .map_or(0, |ms| u64::from_le_bytes(ms) + STORE_EVERY_MS)
        });
        used_ms > 0 && now_ms.saturating_sub(used_ms) < retain_ms
    }
}

/// Lets a restarted node keep its journal before it hears from a consumer.
const USED_ROW: &[u8] = b"m\0changes";
const STORE_EVERY_MS: u64 = 60_000;
