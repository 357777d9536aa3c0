//! The ops of a long write, encoded before its sequence number is known.

use std::ops::Range;

use bytes::Bytes;
use lc_core::Dot;
use lc_core::wire::put_varint;
use lc_crdt::{Op, Reset};

/// The bytes of ops, of which the commit has to change few or none.
pub(super) struct EncodedOps {
    /// The op count and the ops.
    pub bytes: Bytes,
    /// The index and the bytes of each op that refers to an earlier op of the entry, and of each clear.
    unfinished: Vec<(usize, Range<usize>)>,
}

impl EncodedOps {
    /// Encodes the ops of a write that ran under the dot `tentative`.
    pub(super) fn of(ops: &mut [Op], tentative: Dot) -> EncodedOps {
        let (mut bytes, mut unfinished) = (Vec::new(), Vec::new());
        put_varint(&mut bytes, ops.len() as u64);
        for (index, op) in ops.iter_mut().enumerate() {
            let (start, mut is_unfinished) = (bytes.len(), matches!(op, Op::Clear { .. }));
            op.encode(&mut bytes);
            each_own_seq(op, tentative, |_| is_unfinished = true);
            if is_unfinished {
                unfinished.push((index, start..bytes.len()));
            }
        }
        EncodedOps { bytes: bytes.into(), unfinished }
    }

    /// Whether the commit takes the bytes as they are.
    pub(super) fn is_final(&self) -> bool {
        self.unfinished.is_empty()
    }

    /// Gives the ops their final sequence number.
    pub(super) fn renumber(&self, ops: &mut [Op], tentative: Dot, seq: u64) {
        for (index, _) in &self.unfinished {
            each_own_seq(&mut ops[*index], tentative, |own| *own = seq);
        }
    }

    /// Appends the bytes of the ops, after they were renumbered and their clears completed.
    pub(super) fn finish(&self, ops: &[Op], out: &mut Vec<u8>) {
        let mut copied = 0;
        for (index, range) in &self.unfinished {
            out.extend_from_slice(&self.bytes[copied..range.start]);
            ops[*index].encode(out);
            copied = range.end;
        }
        out.extend_from_slice(&self.bytes[copied..]);
    }
}

/// Visits the sequence numbers by which an op refers to earlier ops of the same entry.
fn each_own_seq(op: &mut Op, tentative: Dot, mut visit: impl FnMut(&mut u64)) {
    let mut of_reset = |reset: &mut Reset| {
        if Dot::new(reset.replica, reset.seq) == tentative {
            visit(&mut reset.seq);
        }
    };
    match op {
        Op::Put { resets, .. } | Op::Collapse { resets, .. } | Op::Remove { resets, .. } => {
            resets.iter_mut().for_each(of_reset);
        }
        Op::Delete { resets, .. } | Op::Clear { resets } => {
            resets.iter_mut().for_each(|cell| of_reset(&mut cell.reset))
        }
        Op::Add { added, .. } if added.before_seq == tentative.seq => visit(&mut added.before_seq),
        Op::PutOver { over, .. } => {
            over.iter_mut().filter(|dot| **dot == tentative).for_each(|dot| visit(&mut dot.seq));
        }
        _ => {}
    }
}
