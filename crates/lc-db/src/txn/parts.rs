//! A write that needs several entries: a large collection that is copied.
//!
//! An entry has a limit, so the elements are spread over several entries. The first one gives the destination an end in the past, so that every
//! replica hides the key; the last one sets the right end and thereby shows all elements at once. If the node stops in between, the hidden key is
//! removed like any other key that has ended.
//!
//! A part may read the heads that earlier parts have written, but none of their elements or deletions: a write that runs on
//! a snapshot does not keep those.

use bytes::Bytes;
use lc_crdt::{HIDDEN_FOR_MS, Kind, Op, Stamp};

use super::{Txn, address};
use crate::Error;
use crate::lists::{End, at_end};

/// Where a write in parts goes on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Part {
    /// With the elements whose hash is at least this.
    From(u32),
    /// With the last entry.
    Last,
}

/// The progress of a write that may need several entries.
#[derive(Default)]
pub(super) struct Parts {
    /// Whether the command is the only one of its write.
    alone: bool,
    /// The part that this entry holds; `None`: the first.
    at: Option<Part>,
    next: Option<Part>,
}

impl Txn<'_> {
    /// Goes on with a write whose earlier parts have entries already.
    pub fn resume(mut self, at: Option<Part>) -> Self {
        self.parts.at = at;
        self
    }

    /// Allows the command to take several entries: it is the only one of its write.
    pub fn run_alone(&mut self) {
        self.parts.alone = true;
    }

    /// The commands that follow are a single write together, with one entry.
    pub(crate) fn run_together(&mut self) {
        self.parts.alone = false;
    }

    /// The part that the next entry has to hold; `None`: the write is complete.
    pub fn next_part(&self) -> Option<Part> {
        self.parts.next
    }

    pub(crate) fn part(&self) -> Option<Part> {
        self.parts.at
    }

    /// The most elements or keys that one entry of this write should change. Other clients wait while an entry is
    /// appended, and no flush can begin while it is applied, so the entries of a write in parts are small.
    pub(crate) fn part_length_max(&self) -> usize {
        if self.parts.alone { PART_LENGTH_MAX } else { usize::MAX }
    }

    /// Ends this entry; the same command runs again for the next one. Refused within a transaction, which is one entry.
    pub(crate) fn go_on_with(&mut self, next: Part) -> Result<(), Error> {
        if !self.parts.alone {
            return Err(Error::caller(
                "the value is too large for one entry, and a transaction is one entry; send the command outside the \
                    transaction",
            ));
        }
        self.parts.next = Some(next);
        Ok(())
    }

    /// Empties the key and hides from readers what the next parts put there.
    pub(crate) fn hide(&mut self, key: &[u8]) -> Result<(), Error> {
        self.delete(key)?;
        let Stamp { hlc, .. } = self.stamp;
        self.emit(Op::Expire { key: Bytes::copy_from_slice(key), at_ms: Some(hlc.ms().saturating_sub(HIDDEN_FOR_MS)) })
    }

    /// Puts a copied element under a key that was emptied or hidden before. The value is as in [`Op::Put`].
    pub(crate) fn put_copied(&mut self, key: &[u8], kind: Kind, field: &[u8], value: Bytes) -> Result<(), Error> {
        self.emit(Op::Put { at: address(key, kind, field), value, expires_ms: None, resets: Vec::new() })
    }

    /// Like [`Txn::put_copied`], at the right end of a list. An ordinary push would show a hidden key that is still empty.
    pub(crate) fn push_copied(&mut self, key: &[u8], value: Bytes) -> Result<(), Error> {
        let place = at_end(End::Right, self.stamp.hlc, self.stamp.dot, self.ops.len());
        self.put_copied(key, Kind::List, &place, value)
    }

    /// Shows a key that was hidden, and sets its end.
    pub(crate) fn show(&mut self, key: &[u8], expires_ms: Option<u64>) -> Result<(), Error> {
        self.emit(Op::Expire { key: Bytes::copy_from_slice(key), at_ms: expires_ms })
    }

    /// About how many bytes the increments under a key add to the entry that deletes the key.
    pub(crate) fn deletion_bytes(&self, key: &[u8]) -> Result<usize, Error> {
        let mut resets = Vec::new();
        self.collect_resets(key, &mut resets)?;
        Ok(resets.iter().map(|reset| reset.at.key.len() + reset.at.field.len() + RESET_BYTES).sum())
    }
}

/// More than a reset takes beside its address.
const RESET_BYTES: usize = 64;
const PART_LENGTH_MAX: usize = 8192;
