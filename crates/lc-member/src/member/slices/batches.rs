//! Large frames of entries, which are decoded without the member and handed to it in batches.

use bytes::Bytes;
use lc_core::NodeId;
use lc_crdt::{Entry, Op};
use lc_policy::Tables;
use lc_repl::{Input, Time};

use super::key_set::{EntryKeys, sample_ops};
use crate::member::Member;
use crate::member::failover::rollback::as_it_counts;
use crate::member::split::without_foreign_ops;
use crate::{FrameError, Outgoing, Outlines, wire};

/// Consecutive entries of one frame.
pub struct EntryBatch {
    entries: Vec<Received>,
    urgent: bool,
}

/// Another node's entry.
pub(crate) struct Received {
    pub entry: Entry,
    pub bytes: Bytes,
    /// Set if the entry is large.
    pub(super) summary: Option<Box<Summary>>,
}

/// The keys of a large entry, which are collected without the member.
pub(super) struct Summary {
    samples: Vec<Op>,
    pub keys: EntryKeys,
}

impl Received {
    #[inline]
    fn decode(bytes: Bytes) -> Result<Received, FrameError> {
        let entry = Entry::decode(bytes.clone())?;
        let summary = (entry.ops.len() > UNSUMMARIZED_OPS_MAX)
            .then(|| Box::new(Summary { samples: sample_ops(&entry.ops), keys: EntryKeys::of(&entry.ops) }));
        Ok(Received { entry, bytes, summary })
    }

    /// Replaces the entry by another form of it.
    pub(in crate::member) fn replace(&mut self, (entry, bytes): (Entry, Bytes)) {
        *self = Received { entry, bytes, summary: None };
    }

    /// Ops that include one for each key.
    pub(in crate::member) fn samples(&self) -> &[Op] {
        self.summary.as_ref().map_or(&self.entry.ops, |summary| &summary.samples)
    }
}

impl EntryBatch {
    /// Splits a frame into batches that take a few milliseconds each. `None` for any other frame than well-formed
    /// entries, which goes to [`Member::frame`].
    pub fn split(frame: &Bytes) -> Option<Vec<EntryBatch>> {
        let Ok(wire::Frame::Entries { entries, urgent }) = wire::decode(frame.clone()) else { return None };
        let (mut batches, mut ops, mut left) = (Vec::<EntryBatch>::new(), 0, entries.len());
        for bytes in entries {
            let received = Received::decode(bytes).ok()?;
            if batches.is_empty() || ops + received.entry.ops.len() > BATCH_OPS {
                batches.push(EntryBatch { entries: Vec::with_capacity(left.min(BATCH_OPS)), urgent });
                ops = 0;
            }
            (ops, left) = (ops + received.entry.ops.len(), left - 1);
            batches.last_mut()?.entries.push(received);
        }
        Some(batches)
    }

    /// Computes the outlines of large entries without the member, because this node may pass them on.
    pub fn prepare_outlines(&self, tables: &Tables, outlines: &Outlines) {
        let large = self.entries.iter().filter(|received| received.summary.is_some());
        for (_, encoded_ops) in large.flat_map(|received| Entry::decode_header(received.bytes.clone())) {
            outlines.prepare(&encoded_ops, tables);
        }
    }

    pub(in crate::member) fn decode(entries: Vec<Bytes>, urgent: bool) -> Result<EntryBatch, FrameError> {
        let mut decoded = Vec::with_capacity(entries.len());
        for bytes in entries {
            decoded.push(Received::decode(bytes)?);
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
        let arrivals = self.arrivals(peer, (now, wall_ms), batch.entries);
        self.replicate(now, Input::Entries { peer, arrivals, urgent: batch.urgent }, out);
        self.advance_all(now, out);
        self.advance_transactions(now, out);
    }

    /// Removes the ops that this region must not have, that belong to another shard, or that a failover has
    /// discarded.
    pub(in crate::member) fn remove_unwanted_ops(&self, received: &mut Received) {
        let as_held_here = |tables: &Tables, entry: &Entry| self.settings.as_held_here(tables, entry);
        for filter in [&as_held_here as &dyn Fn(&Tables, &Entry) -> _, &without_foreign_ops, &as_it_counts] {
            if let Some(filtered) = filter(&self.tables, &received.entry) {
                received.replace(filtered);
            }
        }
    }

    pub(in crate::member) fn refuses_all_entries(&self) -> bool {
        self.upkeep.space.is_used_up() || self.must_peers_wait_for_flush()
    }

    /// Records every dropped entry of a batch, because the first ones may be duplicates that need no resend.
    pub(in crate::member) fn note_dropped(&mut self, now: Time, sender: NodeId, entries: impl Iterator<Item = Entry>) {
        for entry in entries {
            if self.knows(entry.dot.replica.node()) {
                self.replicator.note_backpressure(now, sender, entry.dot, entry.prev_seq);
            }
        }
    }

    /// Asks for the entries that this node had no capacity for, once it has.
    pub(in crate::member) fn request_dropped_entries(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        if self.replicator.has_dropped()
            && !self.refuses_all_entries()
            && self.backlog_wants_entries()
            && self.write_path.journal.pending_bytes() <= self.settings.journal.pending_bytes_max / 2
        {
            self.replicate(now, Input::Resume, out);
        }
    }

    /// Applies the next batch of the entries whose dependencies have arrived.
    pub(in crate::member) fn apply_ready_entries(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        let must_wait = || self.state_transfer.takes_no_entries() || self.must_peers_wait_for_flush();
        if self.replicator.has_ready() && !must_wait() && self.health.writable().is_ok() {
            self.replicate(now, Input::Deliver, out);
        }
    }
}

/// Only a batch of one entry has more.
const BATCH_OPS: usize = 512;
const UNSUMMARIZED_OPS_MAX: usize = 4096;
