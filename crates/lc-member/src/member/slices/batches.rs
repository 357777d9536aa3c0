//! Large frames of entries, which are decoded without the member and handed to it in batches.

use bytes::Bytes;
use lc_core::NodeId;
use lc_crdt::Entry;
use lc_repl::{Input, Time};

use crate::member::Member;
use crate::{FrameError, Outgoing, wire};

/// Consecutive entries of one frame.
pub struct EntryBatch {
    entries: Vec<(Entry, Bytes)>,
    urgent: bool,
}

impl EntryBatch {
    /// Splits a frame into batches that take a few milliseconds each. `None` for any other frame than well-formed
    /// entries, which goes to [`Member::frame`].
    pub fn split(frame: &Bytes) -> Option<Vec<EntryBatch>> {
        let Ok(wire::Frame::Entries { entries, urgent }) = wire::decode(frame.clone()) else { return None };
        let (mut batches, mut ops) = (Vec::<EntryBatch>::new(), BATCH_OPS);
        for decoded in EntryBatch::decode(entries, urgent).ok()?.entries {
            if ops >= BATCH_OPS {
                batches.push(EntryBatch { entries: Vec::new(), urgent });
                ops = 0;
            }
            ops += decoded.0.ops.len();
            batches.last_mut()?.entries.push(decoded);
        }
        Some(batches)
    }

    pub(in crate::member) fn decode(entries: Vec<Bytes>, urgent: bool) -> Result<EntryBatch, FrameError> {
        let mut decoded = Vec::with_capacity(entries.len());
        for bytes in entries {
            decoded.push((Entry::decode(bytes.clone())?, bytes));
        }
        Ok(EntryBatch { entries: decoded, urgent })
    }
}

impl Member {
    /// Like [`Member::frame`], for decoded entries.
    pub fn entries(&mut self, now: Time, wall_ms: u64, peer: NodeId, batch: EntryBatch, out: &mut Vec<Outgoing>) {
        if self.broken || self.settings.left.contains(&peer) {
            return;
        }
        let arrivals = self.arrivals(peer, wall_ms, batch.entries);
        self.replicate(now, Input::Entries { peer, arrivals, urgent: batch.urgent }, out);
        self.advance_all(now, out);
        self.advance_transactions(now, out);
    }

    /// Applies the next batch of the entries whose dependencies have arrived.
    pub(in crate::member) fn apply_ready_entries(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        if self.replicator.has_ready() && !self.state_transfer.takes_no_entries() && self.health.writable().is_ok() {
            self.replicate(now, Input::Deliver, out);
        }
    }
}

const BATCH_OPS: usize = 1024;
