//! A cursor's position within an entry, within a page of a snapshot, and within a large key.
//!
//! Nodes order concurrent entries differently, so a consumer that moves can be within one entry of each replica.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::limits::{FIELD_BYTES_MAX, REPLICAS_MAX};
use lc_core::wire::{Malformed, Reader, put_bytes, put_varint};
use lc_core::{Dot, ReplicaId};
use lc_crdt::Kind;

use super::cursor::Mode;
use super::{Cursor, lowered};

/// What a consumer has beyond its cursor's whole entries and key hashes. Without it, events are only repeated.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Progress {
    /// For each replica, the first op whose change has not been delivered.
    changes: BTreeMap<ReplicaId, OpNumber>,
    /// For each replica, the first op whose records have not all been delivered. Records lag behind changes.
    records: BTreeMap<ReplicaId, (OpNumber, Option<Rest>)>,
    /// Among the keys with the hash of [`Mode::Snapshot`], the rank of the first that has not been delivered whole.
    snapshot: (u64, Option<Rest>),
}

/// An entry's sequence number, and an op's index among those on the table.
type OpNumber = (u64, u32);

/// The reason for a record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Source {
    /// The op of an entry with this index.
    Op(Dot, u32),
    /// A key in a snapshot. A cursor must not reveal a key, so a second hash ranks the keys with the same hash.
    Key { hash: u32, rank: u64 },
}

/// The elements of a large key or range that did not fit into its earlier records.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Rest {
    pub kind: Kind,
    /// The first element's position in a list or a stream, or else the hash of its name.
    pub from: Bytes,
    /// The position after the range; `None` for the end of the key.
    pub to: Option<Bytes>,
}

/// A step of a cursor.
#[derive(Debug)]
pub(super) enum Advance {
    /// The change of this op has been delivered.
    Change(Dot, u32),
    /// The records of this source have been delivered, except for the rest.
    Records(Source, Option<Rest>),
    /// All events of this entry have been delivered.
    Entry(Dot),
    Mode(Mode),
}

impl Source {
    pub(super) fn of_key(hash: u32, key: &[u8]) -> Source {
        Source::Key { hash, rank: xxhash_rust::xxh3::xxh3_64_with_seed(key, 1) >> 1 }
    }
}

impl Cursor {
    pub(super) fn advance(&mut self, advance: &Advance) {
        let Progress { changes, records, snapshot } = &mut self.progress;
        match advance {
            Advance::Change(dot, index) => {
                changes.insert(dot.replica, (dot.seq, index + 1));
            }
            Advance::Records(Source::Op(dot, index), rest) => {
                records.insert(dot.replica, ((dot.seq, index + u32::from(rest.is_none())), rest.clone()));
            }
            Advance::Records(Source::Key { hash, rank }, rest) => {
                (self.mode, *snapshot) = (Mode::Snapshot(*hash), (rank + u64::from(rest.is_none()), rest.clone()));
            }
            Advance::Entry(dot) => {
                self.passed.raise(dot.replica, dot.seq);
                changes.retain(|replica, (seq, _)| *seq > self.passed.get(*replica));
                records.retain(|replica, ((seq, _), _)| *seq > self.passed.get(*replica));
            }
            Advance::Mode(mode) => {
                (self.mode, *snapshot) = (*mode, (0, None));
                self.snapshot_slots.take_if(|_| matches!(mode, Mode::SnapshotDue | Mode::Records));
            }
        }
    }

    /// Makes the entries above each replica's limit count as not delivered.
    pub(super) fn lower(&mut self, limit: impl Fn(ReplicaId) -> u64) {
        self.passed = lowered(&self.passed, &limit);
        self.progress.records.retain(|replica, ((seq, _), _)| *seq <= limit(*replica));
        for (replica, next) in &mut self.progress.changes {
            *next = (*next).min((limit(*replica), u32::MAX));
        }
    }

    /// Whether an op's change has been delivered. Its entry must not be a passed one.
    pub(super) fn has_change(&self, dot: Dot, index: u32) -> bool {
        self.progress.changes.get(&dot.replica).is_some_and(|next| (dot.seq, index) < *next)
    }

    /// Whether all records of a source have been delivered. An op's entry must not be a passed one.
    pub(super) fn has_records_of(&self, source: Source) -> bool {
        self.next_source(source).is_some_and(|(next, _)| source < next)
    }

    /// What is left of a source, if only some of its records have been delivered.
    pub(super) fn rest_of(&self, source: Source) -> Option<Rest> {
        self.next_source(source).filter(|(next, _)| source == *next)?.1.cloned()
    }

    /// The first unfinished source of the same replica, or of the snapshot.
    fn next_source(&self, like: Source) -> Option<(Source, Option<&Rest>)> {
        match (like, self.mode) {
            (Source::Op(dot, _), _) => {
                let ((seq, index), rest) = self.progress.records.get(&dot.replica)?;
                Some((Source::Op(Dot::new(dot.replica, *seq), *index), rest.as_ref()))
            }
            (Source::Key { .. }, Mode::Snapshot(hash)) => {
                let (rank, rest) = &self.progress.snapshot;
                Some((Source::Key { hash, rank: *rank }, rest.as_ref()))
            }
            (Source::Key { .. }, _) => None,
        }
    }
}

impl Progress {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, self.changes.len() as u64);
        for (replica, op) in &self.changes {
            put_op(out, *replica, *op);
        }
        put_varint(out, self.records.len() as u64);
        for (replica, (op, rest)) in &self.records {
            put_op(out, *replica, *op);
            put_rest(out, rest.as_ref());
        }
        put_varint(out, self.snapshot.0);
        put_rest(out, self.snapshot.1.as_ref());
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<Progress, Malformed> {
        let mut progress = Progress::default();
        for _ in 0..reader.bounded(REPLICAS_MAX as u64, "changes")? {
            let (replica, op) = read_op(reader)?;
            progress.changes.insert(replica, op);
        }
        for _ in 0..reader.bounded(REPLICAS_MAX as u64, "records")? {
            let (replica, op) = read_op(reader)?;
            progress.records.insert(replica, (op, read_rest(reader)?));
        }
        progress.snapshot = (reader.varint("rank")?, read_rest(reader)?);
        Ok(progress)
    }
}

fn put_op(out: &mut Vec<u8>, replica: ReplicaId, (seq, index): OpNumber) {
    for number in [u64::from(replica.0), seq, u64::from(index)] {
        put_varint(out, number);
    }
}

fn read_op(reader: &mut Reader) -> Result<(ReplicaId, OpNumber), Malformed> {
    let replica = ReplicaId(reader.bounded(u64::from(u16::MAX), "replica")? as u16);
    Ok((replica, (reader.varint("sequence number")?, reader.bounded(u64::from(u32::MAX), "index")? as u32)))
}

fn put_rest(out: &mut Vec<u8>, rest: Option<&Rest>) {
    let Some(Rest { kind, from, to }) = rest else { return out.push(NO_REST) };
    out.push(*kind as u8);
    put_bytes(out, from);
    put_bytes(out, to.as_deref().unwrap_or_default());
}

fn read_rest(reader: &mut Reader) -> Result<Option<Rest>, Malformed> {
    let kind = match reader.byte("kind")? {
        NO_REST => return Ok(None),
        tag => Kind::from_tag(tag)?,
    };
    let (from, to) = (reader.bytes(FIELD_BYTES_MAX, "position")?, reader.bytes(FIELD_BYTES_MAX + 1, "position")?);
    Ok(Some(Rest { kind, from, to: Some(to).filter(|to| !to.is_empty()) }))
}

/// The tag of a string, which is never split.
const NO_REST: u8 = 0;
