//! Reads a table's ops from the journal, without the member. A large entry is decoded a slice at a time.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader};
use lc_core::{Dot, Fault, ReplicaId, VersionVector};
use lc_crdt::{Entry, Op};
use lc_journal::{Journal, Position, ReadJob};
use lc_policy::Tables;
use lc_repl::Replicator;

use super::records::Part;
use super::{Change, FeedError, Step, is_in_feed};
use crate::Member;
use crate::member::slices::batches::Received;

/// A feed's place in one node's journal.
#[derive(Default)]
pub(super) struct JournalReader {
    /// Where the next read begins.
    position: Position,
    job: Option<ReadJob>,
    tables: Option<Arc<Tables>>,
    /// Entries that were read and not decoded.
    payloads: VecDeque<Bytes>,
    open: Option<OpenEntry>,
    /// Decoded ops, in the journal's order.
    pub slices: VecDeque<Slice>,
}

/// Consecutive ops of one entry on the table. An entry without such ops has one empty slice.
pub(super) struct Slice {
    /// The entry, with only the ops that have no key.
    pub entry: Arc<Entry>,
    pub ops: Vec<TableOp>,
    pub is_last: bool,
}

/// What an op means for a feed.
pub(super) struct TableOp {
    /// Its number among the entry's ops on the table.
    pub index: u32,
    /// `None` for a flush.
    pub key: Option<Bytes>,
    pub change: Option<Box<Change>>,
    /// The part of the key that may have changed.
    pub part: Option<Part>,
}

/// An entry whose ops are being decoded.
struct OpenEntry {
    entry: Arc<Entry>,
    reader: Reader,
    ops_left: u64,
    documents: lc_db::json::Assembly,
    /// The number of its ops on the table so far.
    index: u32,
}

impl JournalReader {
    /// A reader that begins before every entry that `passed` does not cover.
    pub(super) fn after(replicator: &Replicator<Received>, journal: &Journal, passed: &VersionVector) -> JournalReader {
        let ahead = replicator.applied().iter().filter(|&(replica, seq)| seq > passed.get(replica));
        let position = ahead.map(|(replica, _)| journal.seek(replica.0, passed.get(replica) + 1)).min();
        JournalReader { position: position.unwrap_or(journal.appended()), ..JournalReader::default() }
    }

    /// Whether every entry before a position has been taken.
    pub(super) fn has_passed(&self, position: Position) -> bool {
        self.position >= position && self.payloads.is_empty() && self.open.is_none() && self.slices.is_empty()
    }

    /// Prepares [`JournalReader::read`]. The caller has checked that it needs no truncated entry.
    pub(super) fn prepare(&mut self, member: &Member) -> Step {
        let journal = &member.write_path.journal;
        self.tables = Some(member.tables.clone());
        if self.open.is_some() || !self.payloads.is_empty() {
            return Step::Read;
        }
        self.position = self.position.max(journal.first());
        if self.position >= journal.durable() {
            return Step::Idle;
        }
        match journal.prepare_read(self.position, READ_BYTES) {
            Ok(job) => {
                self.job = Some(job);
                Step::Read
            }
            Err(error) => Step::Waiting(error.to_string()),
        }
    }

    /// Decodes the next ops on a table, in entries that `passed` does not cover.
    pub(super) fn read(&mut self, table: &str, passed: &VersionVector) -> Result<(), FeedError> {
        self.run_job(passed)?;
        let Some(tables) = self.tables.take() else { return Ok(()) };
        self.decode(&|key| is_in_feed(&tables, table, key)).map_err(|_| FeedError::expired(CORRUPT))
    }

    /// The next entries that `passed` does not cover, for a caller that decodes them itself.
    pub(super) fn read_entries(&mut self, passed: &VersionVector) -> Result<VecDeque<Bytes>, FeedError> {
        self.run_job(passed).map(|()| std::mem::take(&mut self.payloads))
    }

    fn run_job(&mut self, passed: &VersionVector) -> Result<(), FeedError> {
        if let Some(job) = self.job.take() {
            let read = job.run(|record| {
                if !passed.covers(Dot::new(ReplicaId(record.replica), record.seq)) {
                    self.payloads.push_back(record.payload);
                }
                ControlFlow::Continue(())
            });
            self.position = read.map_err(|error| match error.fault() {
                Fault::Stop => FeedError::expired(CORRUPT),
                _ => lc_db::Error::Unavailable(error.to_string()).into(),
            })?;
        }
        Ok(())
    }

    fn decode(&mut self, is_wanted: &dyn Fn(&[u8]) -> bool) -> Result<(), Malformed> {
        let mut space = OPS_MAX;
        while space > 0 {
            let mut open = match self.open.take() {
                Some(open) => open,
                None => match self.payloads.pop_front() {
                    Some(payload) => OpenEntry::of(&payload, is_wanted)?,
                    None => break,
                },
            };
            let ops = open.next_ops(space, is_wanted)?;
            space -= ops.len();
            self.slices.push_back(Slice { entry: open.entry.clone(), ops, is_last: open.ops_left == 0 });
            self.open = Some(open).filter(|open| open.ops_left > 0);
        }
        Ok(())
    }
}

impl OpenEntry {
    fn of(payload: &Bytes, is_wanted: &dyn Fn(&[u8]) -> bool) -> Result<OpenEntry, Malformed> {
        let mut has_wanted = false;
        let entry = Entry::decode_where(payload.clone(), |key| {
            has_wanted = has_wanted || is_wanted(key);
            false
        })?;
        let mut reader = Reader::new(Entry::decode_header(payload.clone())?.1);
        let ops_left =
            if has_wanted && !entry.is_slot_move() || has_flush(&entry) { reader.varint("ops")? } else { 0 };
        Ok(OpenEntry { entry: Arc::new(entry), reader, ops_left, documents: Default::default(), index: 0 })
    }

    fn next_ops(&mut self, count_max: usize, is_wanted: &dyn Fn(&[u8]) -> bool) -> Result<Vec<TableOp>, Malformed> {
        let mut ops = Vec::new();
        while self.ops_left > 0 && ops.len() < count_max {
            let mut op = Op::decode(&mut self.reader)?;
            self.ops_left -= 1;
            // Other regions have other ops on other tables, so these must not count towards a change's id.
            if op.key().map_or(matches!(op, Op::Clear { .. }), |key| is_wanted(key)) {
                self.documents.complete(&mut op);
                let change = Change::of(&self.entry, self.index, &op);
                ops.push(TableOp { index: self.index, key: op.key().cloned(), change, part: Part::changed_by(&op) });
                self.index += 1;
            }
        }
        Ok(ops)
    }
}

/// The tables whose ops this node's copy of an entry lacks.
pub(super) fn withheld(entry: &Entry) -> impl Iterator<Item = &str> {
    entry.ops.iter().filter_map(|op| match op {
        Op::Withheld { table, .. } => std::str::from_utf8(table).ok(),
        _ => None,
    })
}

pub(super) fn has_flush(entry: &Entry) -> bool {
    entry.ops.iter().any(|op| matches!(op, Op::Clear { .. }))
}

/// A read takes at least one entry, however large it is.
const READ_BYTES: usize = 256 << 10;
const OPS_MAX: usize = 512;
pub(super) const CORRUPT: &str = "the journal is corrupt where it has later changes";
