//! One committed write: its dot, its stamp, its dependencies and its ops. An entry is applied as a whole or not at all.

use std::ops::Range;

use bytes::Bytes;
use lc_core::wire::{Malformed, Reader, put_varint, varint_of};
use lc_core::{Dot, Hlc, ReplicaId, VersionVector, limits};

use crate::{Note, Op};

/// A write or a transaction, as it stands in every journal.
#[derive(Clone, PartialEq, Debug)]
pub struct Entry {
    /// Its identity.
    pub dot: Dot,
    /// The origin's sequence before this one: `dot.seq - 1`, or lower over a gap left by a crash.
    pub prev_seq: u64,
    /// When it was committed.
    pub hlc: Hlc,
    /// The entries that the origin had applied; its own earlier entries are implied and not named.
    pub deps: VersionVector,
    /// Its changes, in order.
    pub ops: Vec<Op>,
}

/// The part of an entry that merging depends on.
#[derive(Clone, Copy, Debug)]
pub struct Stamp<'a> {
    /// Its identity.
    pub dot: Dot,
    /// When it was committed.
    pub hlc: Hlc,
    /// The entries that the origin had applied.
    pub deps: &'a VersionVector,
}

impl Stamp<'_> {
    /// Whether the write saw `dot`, or is a later op of the same entry.
    pub fn saw(&self, dot: Dot) -> bool {
        if dot.replica == self.dot.replica { dot.seq <= self.dot.seq } else { self.deps.covers(dot) }
    }
}

impl Entry {
    /// The entry's stamp, for merging.
    pub fn stamp(&self) -> Stamp<'_> {
        Stamp { dot: self.dot, hlc: self.hlc, deps: &self.deps }
    }

    /// The table of its [`Op::Anchor`], if it is a transaction over several primaries.
    pub fn anchor(&self) -> Option<&str> {
        match self.ops.first()? {
            Op::Anchor { table } => std::str::from_utf8(table).ok(),
            _ => None,
        }
    }

    /// Its notes.
    pub fn notes(&self) -> impl Iterator<Item = Note> + '_ {
        self.ops.iter().filter_map(|op| if let Op::Note(note) = op { Some(*note) } else { None })
    }

    /// Whether it imports or deletes the records of moving slots. Its anchor is no table, so no failover discards it.
    pub fn is_slot_move(&self) -> bool {
        Entry::is_marked_as_slot_move(&self.ops)
    }

    /// [`Entry::is_slot_move`] of an entry with these ops.
    #[inline]
    pub fn is_marked_as_slot_move(ops: &[Op]) -> bool {
        matches!(ops.first(), Some(Op::Anchor { table }) if table.is_empty())
    }

    /// The time that clocks and restores go by: its timestamp, unless it has a [`Note::Imported`].
    #[inline]
    pub fn time(&self) -> Hlc {
        match self.ops.first() {
            Some(Op::Note(Note::Imported { at_ms })) => Hlc::from_ms(*at_ms),
            _ => self.hlc,
        }
    }

    /// Appends its bytes, `docs/formats/entry.md`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.encode_header(out);
        Entry::encode_ops(&self.ops, out);
    }

    /// Appends the bytes that precede those of [`Entry::encode_ops`].
    pub fn encode_header(&self, out: &mut Vec<u8>) {
        EntryHeader { dot: self.dot, prev_seq: self.prev_seq, hlc: self.hlc, deps: &self.deps }.encode(out);
    }

    /// Appends the rest of an entry with these ops.
    pub fn encode_ops(ops: &[Op], out: &mut Vec<u8>) {
        put_varint(out, ops.len() as u64);
        for op in ops {
            op.encode(out);
        }
    }

    /// Reads the output of [`Entry::encode`]. Every bound is checked, and bytes left over are an error.
    pub fn decode(bytes: Bytes) -> Result<Entry, Malformed> {
        // The vector of a large entry would be copied many times as it grows.
        let reserved_max = bytes.len() / 8;
        Entry::decode_keeping(bytes, reserved_max, |_, _| true)
    }

    /// Like [`Entry::decode`], without the ops that have the same key as the op before. For callers that need only the
    /// keys: the ops of a long write take tens of megabytes.
    pub fn decode_outline(bytes: Bytes) -> Result<Entry, Malformed> {
        Entry::decode_keeping(bytes, 64, |kept, op| !kept.last().is_some_and(|last| last.has_key_of(op)))
    }

    /// Like [`Entry::decode`], without the ops on keys that are not wanted.
    pub fn decode_where(bytes: Bytes, mut is_wanted: impl FnMut(&[u8]) -> bool) -> Result<Entry, Malformed> {
        Entry::decode_keeping(bytes, 64, |_, op| op.key().is_none_or(|key| is_wanted(key)))
    }

    #[inline]
    fn decode_keeping(
        bytes: Bytes,
        reserved_max: usize,
        mut keeps: impl FnMut(&[Op], &Op) -> bool,
    ) -> Result<Entry, Malformed> {
        let (mut entry, encoded_ops) = Entry::decode_header(bytes)?;
        // Most entries have one op, and a vector would start with space for four.
        entry
            .ops
            .reserve_exact(varint_of(&encoded_ops, "ops").map_or(0, |(count, _)| reserved_max.min(count as usize)));
        Entry::visit_ops(encoded_ops, |op, _| {
            if keeps(&entry.ops, &op) {
                entry.ops.push(op);
            }
            Ok(())
        })?;
        Ok(entry)
    }

    /// Reads the output of [`Entry::encode_header`]. Returns an entry without ops, and the remaining bytes.
    #[inline]
    pub fn decode_header(bytes: Bytes) -> Result<(Entry, Bytes), Malformed> {
        let mut reader = Reader::new(bytes);
        let (dot, prev_seq, hlc) = decode_start(&mut reader)?;
        let deps = VersionVector::decode(&mut reader)?;
        Ok((Entry { dot, prev_seq, hlc, deps, ops: Vec::new() }, reader.rest()))
    }

    /// Reads the output of [`Entry::encode_ops`], and passes on each op with its position in these bytes.
    #[inline]
    pub fn visit_ops(
        encoded_ops: Bytes,
        mut visit: impl FnMut(Op, Range<usize>) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        let (length, mut reader) = (encoded_ops.len(), Reader::new(encoded_ops));
        for _ in 0..reader.bounded(limits::ENTRY_BYTES_MAX as u64, "ops")? {
            let start = length - reader.remaining();
            let op = Op::decode(&mut reader)?;
            visit(op, start..length - reader.remaining())?;
        }
        reader.end("entry")
    }

    /// The timestamp of an encoded entry. Its ops are not read.
    pub fn decode_hlc(bytes: Bytes) -> Result<Hlc, Malformed> {
        decode_start(&mut Reader::new(bytes)).map(|(_, _, hlc)| hlc)
    }
}

/// Reads an entry's dot, the sequence number of its predecessor, and its timestamp.
#[inline]
fn decode_start(reader: &mut Reader) -> Result<(Dot, u64, Hlc), Malformed> {
    reader.version(ENTRY_VERSION, "entry version")?;
    let replica = ReplicaId(reader.bounded(u64::from(u16::MAX), "replica")? as u16);
    let seq = reader.varint("sequence")?;
    let gap = reader.varint("sequence gap")?;
    let prev_seq =
        seq.checked_sub(1).and_then(|below| below.checked_sub(gap)).ok_or(Malformed::OutOfBounds("sequence gap"))?;
    let hlc = Hlc(reader.fixed_u64("hlc")?);
    Ok((Dot::new(replica, seq), prev_seq, hlc))
}

struct EntryHeader<'a> {
    dot: Dot,
    prev_seq: u64,
    hlc: Hlc,
    deps: &'a VersionVector,
}

impl EntryHeader<'_> {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(ENTRY_VERSION);
        put_varint(out, u64::from(self.dot.replica.0));
        put_varint(out, self.dot.seq);
        put_varint(out, self.dot.seq - 1 - self.prev_seq);
        out.extend_from_slice(&self.hlc.0.to_le_bytes());
        self.deps.encode(out);
    }
}

/// The first byte of every entry.
const ENTRY_VERSION: u8 = 1;
