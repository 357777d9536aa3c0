//! Large frames of entries, which are decoded without the member and handed to it in batches.

use bytes::Bytes;
use lc_core::NodeId;
use lc_crdt::{Entry, Op};
use lc_policy::Tables;
use lc_repl::{Input, Time};

use super::SliceSettings;
use super::key_set::{EntryKeys, sample_ops};
use crate::member::Member;
use crate::{FrameError, Outgoing, Outlines, wire};

/// Consecutive entries of one frame.
pub struct EntryBatch {
    entries: Vec<Received>,
    urgent: bool,
    is_summarized: bool,
}

/// Another node's entry.
pub(crate) struct Received {
    pub entry: Entry,
    pub bytes: Bytes,
    /// Set if the entry has many keys, and they were examined without the member.
    pub summary: Option<Box<Summary>>,
    /// Set if the entry is large, and its keys were collected without the member.
    pub keys: Option<Box<EntryKeys>>,
}

/// What the member needs to know of an entry with many keys, so that it does not go through them.
pub(crate) struct Summary {
    /// The entry with one op for each table and primary, by this version of the tables.
    sample: Entry,
    tables_version: u64,
}

impl Received {
    #[inline]
    fn decode(bytes: Bytes) -> Result<Received, FrameError> {
        Ok(Received { entry: Entry::decode(bytes.clone())?, bytes, summary: None, keys: None })
    }

    /// Replaces the entry by another form of it.
    pub(in crate::member) fn replace(&mut self, (entry, bytes): (Entry, Bytes)) {
        *self = Received { entry, bytes, summary: None, keys: None };
    }

    /// Ops that include one for each table and primary.
    pub(in crate::member) fn samples(&self) -> &[Op] {
        &self.summary.as_ref().map_or(&self.entry, |summary| &summary.sample).ops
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
                batches.push(EntryBatch {
                    entries: Vec::with_capacity(left.min(BATCH_OPS)),
                    urgent,
                    is_summarized: false,
                });
                ops = 0;
            }
            (ops, left) = (ops + received.entry.ops.len(), left - 1);
            batches.last_mut()?.entries.push(received);
        }
        Some(batches)
    }

    /// Does the work on large entries that needs no member. Without this call, [`Member::entries`] does it.
    pub fn summarize(&mut self, tables: &Tables, outlines: &Outlines, slices: SliceSettings) {
        if std::mem::replace(&mut self.is_summarized, true) {
            return;
        }
        for Received { entry, bytes, summary, keys } in &mut self.entries {
            if entry.ops.len() as u64 > slices.entry_rows_max {
                *keys = Some(Box::new(EntryKeys::of(&entry.ops)));
            }
            if slices.has_many_keys(&entry.ops)
                && let Ok((header, encoded_ops)) = Entry::decode_header(bytes.clone())
            {
                // This node may pass the entry on.
                outlines.prepare(&encoded_ops, tables);
                let sample = Entry { ops: sample_ops(&entry.ops, tables), ..header };
                *summary = Some(Box::new(Summary { sample, tables_version: tables.version }));
            }
        }
    }

    pub(in crate::member) fn decode(entries: Vec<Bytes>, urgent: bool) -> Result<EntryBatch, FrameError> {
        let mut decoded = Vec::with_capacity(entries.len());
        for bytes in entries {
            decoded.push(Received::decode(bytes)?);
        }
        Ok(EntryBatch { entries: decoded, urgent, is_summarized: false })
    }
}

impl Member {
    /// Like [`Member::frame`], for decoded entries.
    pub fn entries(&mut self, now: Time, wall_ms: u64, peer: NodeId, mut batch: EntryBatch, out: &mut Vec<Outgoing>) {
        if self.broken || self.settings.left.contains(&peer) {
            return;
        }
        if let Some(slices) = self.settings.slices {
            batch.summarize(&self.tables, &self.outlines, slices);
        }
        let arrivals = self.arrivals(peer, (now, wall_ms), batch.entries);
        self.replicate(now, Input::Entries { peer, arrivals, urgent: batch.urgent }, out);
        self.advance_all(now, out);
        self.advance_transactions(now, out);
    }

    /// Removes the ops that this region must not have, that belong to another shard, or that a failover has
    /// discarded.
    pub(in crate::member) fn remove_unwanted_ops(&self, received: &mut Received) {
        let filters = [Member::as_held_here, Member::without_foreign_ops, Member::as_it_counts];
        let shows_none = |summary: &Summary| {
            summary.tables_version == self.tables.version
                && filters.iter().all(|filter| filter(self, &summary.sample).is_none())
        };
        if received.summary.as_deref().is_some_and(shows_none) {
            return;
        }
        received.summary = None;
        for filter in filters {
            if let Some(filtered) = filter(self, &received.entry) {
                received.replace(filtered);
            }
        }
    }

    pub(in crate::member) fn refuses_all_entries(&self) -> bool {
        self.upkeep.room.is_used_up() || self.must_peers_wait_for_flush()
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
