//! The limits on unflushed rows. The further flushes fall behind, the more sources of changes are held back.

use crate::Settings;
use crate::member::Member;

/// Sizes of the unflushed rows, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct DirtyLimits {
    /// Above this, bulk writers are slowed down and long writes pause.
    pub slow_writers: usize,
    /// Above this, the replies of all writes wait.
    pub stop_writers: usize,
    /// Above this, the entries and records of other nodes wait too.
    stop_peers: usize,
}

impl DirtyLimits {
    /// The limits of a node that begins a flush at `dirty_bytes_max`.
    pub fn of(dirty_bytes_max: usize) -> DirtyLimits {
        DirtyLimits {
            slow_writers: (dirty_bytes_max / 2).saturating_mul(3),
            stop_writers: dirty_bytes_max.saturating_mul(2),
            stop_peers: dirty_bytes_max.saturating_mul(3),
        }
    }
}

impl Settings {
    fn dirty_limits(&self) -> DirtyLimits {
        DirtyLimits::of(self.dirty_bytes_max)
    }
}

impl Member {
    pub(crate) fn is_flush_behind(&self) -> bool {
        self.dirty_bytes() > self.settings.dirty_limits().slow_writers
    }

    pub(crate) fn must_writers_wait_for_flush(&self) -> bool {
        self.dirty_bytes() > self.settings.dirty_limits().stop_writers
    }

    /// Whether the entries, records and bundles of other nodes have to wait for a flush. They do not wait while a
    /// disk repair prevents flushes, because the repair may need them.
    pub(crate) fn must_peers_wait_for_flush(&self) -> bool {
        self.must_peers_wait_after(0)
    }

    /// The same, once entries of this encoded size have been applied too.
    pub(crate) fn must_peers_wait_after(&self, entry_bytes: usize) -> bool {
        self.dirty_bytes() + entry_bytes * ROW_BYTES_PER_ENTRY_BYTE
            > self.settings.dirty_limits().stop_peers.max(STOP_PEERS_BYTES_MIN)
            && !self.upkeep.disk_repair.is_rebuilding()
            && !self.upkeep.disk_repair.blocks_flush
    }
}

/// For short elements. Long values make fewer.
const ROW_BYTES_PER_ENTRY_BYTE: usize = 8;
/// The simulator flushes after every change, and must not wait for each of these flushes.
const STOP_PEERS_BYTES_MIN: usize = 1 << 20;
