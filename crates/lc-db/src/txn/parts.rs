//! A write that needs several entries: a large collection that is copied.
//!
//! An entry has a limit, so the elements are spread over several entries. The first one gives the destination an end in the past, so that every
//! replica hides the key; the last one sets the right end and thereby shows all elements at once. If the node stops in between, the hidden key is
//! removed like any other key that has ended.
//!
//! Another write must neither add to a hidden key, because its elements would be removed with an interrupted copy, nor delete
//! the parts that have arrived, because the remaining ones would be shown alone. So it is refused while the copy may be
//! running on another node, and deletes the key first otherwise.
//!
//! A part may read the heads that earlier parts have written, but none of their elements or deletions: a write that runs on
//! a snapshot does not keep those.

use bytes::Bytes;
use lc_core::Level;
use lc_crdt::{Address, HIDDEN_FOR_MS, Head, Kind, Op, Stamp};
use lc_policy::{KeyClass, Writers};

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

/// Identifies an entry as a part of a copy, which must not be replayed without the other parts.
///
/// It is stored as the removal of a list element whose name has one byte. No such element exists, so it changes no row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CopyMarker {
    /// More entries follow.
    Unfinished = 0,
    /// This entry shows the destination.
    Last = 1,
}

impl CopyMarker {
    /// `None` for any other op. The op's key is the destination.
    pub fn of(op: &Op) -> Option<CopyMarker> {
        let Op::Remove { at, .. } = op else { return None };
        CopyMarker::at(at)
    }

    /// The marker that a removal at this address is, if any.
    pub fn at(at: &Address) -> Option<CopyMarker> {
        [CopyMarker::Unfinished, CopyMarker::Last]
            .into_iter()
            .find(|marker| at.kind == Kind::List && at.field[..] == [*marker as u8])
    }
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
    #[inline]
    pub fn resume(mut self, at: Option<Part>) -> Self {
        self.parts.at = at;
        self
    }

    /// Allows the command to take several entries: it is the only one of its write.
    pub fn run_alone(&mut self) {
        self.parts.alone = true;
    }

    /// Whether the command is a write of its own, and not part of a transaction or script.
    pub(crate) fn runs_alone(&self) -> bool {
        self.parts.alone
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

    /// Makes this entry the first of several that replace a key.
    pub(crate) fn begin_copy(&mut self, key: &[u8]) -> Result<(), Error> {
        if self.tables.is_some_and(|tables| tables.of_key(key).policy.consensus) && self.view().exists(key)? {
            return Err(Error::caller(NO_REPLACEMENT));
        }
        self.go_on_with(Part::From(0))?;
        self.hide(key)
    }

    /// Empties the key and hides from readers what the next parts put there.
    pub(crate) fn hide(&mut self, key: &[u8]) -> Result<(), Error> {
        self.delete(key)?;
        self.mark_copy(key, CopyMarker::Unfinished)?;
        let Stamp { hlc, .. } = self.stamp;
        self.emit(Op::Expire { key: Bytes::copy_from_slice(key), at_ms: Some(hlc.ms().saturating_sub(HIDDEN_FOR_MS)) })
    }

    /// Marks this entry as a part of a copy, unless an earlier release would report the marker as a change.
    pub(crate) fn mark_copy(&mut self, key: &[u8], marker: CopyMarker) -> Result<(), Error> {
        if self.level < Level::CONSENSUS {
            return Ok(());
        }
        self.emit(Op::Remove { at: address(key, Kind::List, &[marker as u8]), resets: Vec::new() })
    }

    /// Whether this is a later part of the copy that has hidden the key.
    pub(super) fn is_copying_to(&self, head: &Head) -> bool {
        self.parts.at.is_some() && head.is_hidden()
    }

    /// Refuses a write to a key that another node may still be copying to.
    pub(super) fn check_no_copy_arrives(&self, key: &[u8], head: &Head) -> Result<(), Error> {
        self.arriving_since_ms(key, head).map_or(Ok(()), |_| Err(arriving()))
    }

    /// The same for a deletion. It is allowed after a while, so that a node that stays down does not block the key.
    pub(super) fn check_may_discard(&self, key: &[u8], head: &Head) -> Result<(), Error> {
        match self.arriving_since_ms(key, head) {
            Some(since_ms) if self.now_ms < since_ms + DISCARD_AFTER_MINUTES * 60_000 => Err(arriving()),
            _ => Ok(()),
        }
    }

    /// When another node began a copy to this key that it may yet complete.
    fn arriving_since_ms(&self, key: &[u8], head: &Head) -> Option<u64> {
        // A concurrent SET makes a hidden key visible. A global copy only follows its record.
        if !head.is_hidden() || !head.expired(self.now_ms) || !KeyClass::of(key).is_client_data() {
            return None;
        }
        // A running copy locks its keys on its own node and at their primary, so a write there meets only interrupted ones.
        let has_primary = self.catalogue.is_some_and(|tables| tables.of_key(key).policy.writers != Writers::Any);
        let of_others = head.key_expiry().filter(|hide| hide.dot.replica.node() != self.stamp.dot.replica.node());
        of_others.map(|hide| hide.hlc.ms()).max().filter(|_| !has_primary)
    }

    /// Puts a copied element under a key that was emptied or hidden before. The value is as in [`Op::Put`].
    pub(crate) fn put_copied(&mut self, key: &[u8], kind: Kind, field: &[u8], value: Bytes) -> Result<(), Error> {
        self.emit(Op::Put { at: address(key, kind, field), value, expires_ms: None, resets: Vec::new() })
    }

    /// Like [`Txn::put_copied`], at the right end of a list.
    pub(crate) fn push_copied(&mut self, key: &[u8], value: Bytes) -> Result<(), Error> {
        let place = at_end(End::Right, self.stamp.hlc, self.stamp.dot, self.ops.len());
        self.put_copied(key, Kind::List, &place, value)
    }

    /// Shows a key that was hidden, and sets its end.
    pub(crate) fn show(&mut self, key: &[u8], expires_ms: Option<u64>) -> Result<(), Error> {
        self.emit(Op::Expire { key: Bytes::copy_from_slice(key), at_ms: expires_ms })?;
        self.mark_copy(key, CopyMarker::Last)
    }

    /// About how many bytes the increments under a key add to the entry that deletes the key.
    pub(crate) fn deletion_bytes(&self, key: &[u8]) -> Result<usize, Error> {
        let mut resets = Vec::new();
        self.collect_resets(key, &self.view().stored_head(key)?.unwrap_or_default(), &mut resets)?;
        Ok(resets.iter().map(|reset| reset.at.key.len() + reset.at.field.len() + RESET_BYTES).sum())
    }
}

fn arriving() -> Error {
    Error::Unavailable(format!(
        "a large COPY or RENAME from another node is still writing one of these keys; nothing was changed, retry. If that \
         node stays down, DEL frees the key after {DISCARD_AFTER_MINUTES} minutes"
    ))
}

/// The first entry deletes the destination, so a failover before the last one would leave half a write.
const NO_REPLACEMENT: &str = "the value is too large for one entry, so it cannot replace a key of a consensus table \
    atomically; delete the destination first";
/// Much longer than the largest copy takes.
const DISCARD_AFTER_MINUTES: u64 = 10;
/// More than a reset takes beside its address.
const RESET_BYTES: usize = 64;
const PART_LENGTH_MAX: usize = 8192;
