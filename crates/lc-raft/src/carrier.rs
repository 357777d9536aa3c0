//! The transport to the other members.

use bytes::Bytes;

/// Carries frames to other members. Frames may be lost, delayed, duplicated or reordered. They must not be altered or attributed to another sender; the
/// links' certificates guarantee that.
pub trait Carrier: Send + Sync + 'static {
    /// Sends `frame`, at most 9 MiB, or drops it. Must not block and must not call back into the group.
    fn send(&self, to: u16, frame: Bytes);

    /// False while frames for `to` are known to be dropped. Must not block and must not call back into the group.
    fn reaches(&self, _to: u16) -> bool {
        true
    }
}
