//! One loss: as it happened, and as the ledger keeps it.

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use lc_core::{Dot, Hlc, ReplicaId};
use lc_crdt::{Address, Kind, Sibling};

/// A write that lost to another which did not know of it.
#[derive(Clone, Copy, Debug)]
pub struct Loss<'a> {
    /// The table whose rule chose the winner.
    pub table: &'a str,
    /// The cell.
    pub at: &'a Address,
    /// The value that readers do not see.
    pub loser: &'a Sibling,
    /// The value that readers see instead, or the leading one if several were merged.
    pub winner: &'a Sibling,
    /// `lww`, `max`, `min`, `union`, `json` or `collapse`; at most [`RULE_BYTES_MAX`] bytes.
    pub rule: &'static str,
}

/// The id of a loss: the write, and a hash of the cell. Every region gives the same loss the same id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct LossId {
    /// The write that lost.
    pub dot: Dot,
    /// 32 bits of the hash of the cell's address.
    pub address: u32,
}

impl fmt::Display for LossId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{:08x}", self.dot.replica.0, self.dot.seq, self.address)
    }
}

/// A text that names no loss.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("invalid conflict id; expected an id such as 3-1042-9f3a77c1")]
pub struct NotALossId;

impl FromStr for LossId {
    type Err = NotALossId;

    /// Takes only what `to_string` gives, so that a loss has one name.
    fn from_str(text: &str) -> Result<LossId, NotALossId> {
        let mut parts = text.split('-');
        let mut next = || parts.next().ok_or(NotALossId);
        let replica = next()?.parse().map_err(|_| NotALossId)?;
        let seq = next()?.parse().map_err(|_| NotALossId)?;
        let address = u32::from_str_radix(next()?, 16).map_err(|_| NotALossId)?;
        let id = LossId { dot: Dot::new(ReplicaId(replica), seq), address };
        if id.to_string() == text { Ok(id) } else { Err(NotALossId) }
    }
}

/// A position in one node's ledger; it means nothing to another node's.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Cursor(pub(super) u64);

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A text that is no cursor.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("invalid conflict ledger cursor; expected a number returned by a previous listing")]
pub struct NotACursor;

impl FromStr for Cursor {
    type Err = NotACursor;

    fn from_str(text: &str) -> Result<Cursor, NotACursor> {
        let number = text.parse().map_err(|_| NotACursor)?;
        let cursor = Cursor(number);
        // The largest number would have none after it.
        if number < u64::MAX && cursor.to_string() == text { Ok(cursor) } else { Err(NotACursor) }
    }
}

/// A value as the ledger keeps it, and the write it came from.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeptValue {
    /// The write.
    pub dot: Dot,
    /// When the write was executed.
    pub hlc: Hlc,
    /// The whole value, if it was kept; 8 bytes for a score, empty for a set member.
    pub value: Option<Bytes>,
    /// The part that was kept: the whole value, or its beginning. To be shown, not put back.
    pub shown: Bytes,
    /// Bytes of the whole value.
    pub value_bytes: usize,
    /// When the key was to end according to this write, Unix ms; `None`: never. Strings only.
    pub expires_ms: Option<u64>,
}

impl KeptValue {
    fn of(sibling: &Sibling) -> KeptValue {
        KeptValue {
            dot: sibling.dot,
            hlc: sibling.hlc,
            value: Some(sibling.value.clone()),
            shown: sibling.value.clone(),
            value_bytes: sibling.value.len(),
            expires_ms: sibling.expires_ms,
        }
    }

    fn cut_to(&mut self, bytes: usize) {
        if bytes < self.value_bytes {
            self.value = None;
            self.shown.truncate(bytes);
        }
    }
}

/// A loss in the ledger.
#[derive(Clone, PartialEq, Debug)]
pub struct LossRecord {
    /// Its id.
    pub id: LossId,
    /// A cursor to list the losses that were noted after this one.
    pub cursor: Cursor,
    /// The table whose rule chose the winner.
    pub table: String,
    /// The key.
    pub key: Bytes,
    /// The type of the value that lost.
    pub kind: Kind,
    /// Field or member; empty for a string.
    pub field: Bytes,
    /// The value that lost. It is whole, so that it can be put back, unless it exceeds the table's limit.
    pub loser: KeptValue,
    /// The value that won when this node noticed; its first [`PREVIEW_BYTES_MAX`] bytes. Regions that learn of three or
    /// more concurrent writes in different orders may name different winners here.
    pub winner: KeptValue,
    /// The rule that chose the winner.
    pub rule: String,
    /// How much later the winner's clock was, ms; negative if a rule other than time chose the winner.
    pub clock_gap_ms: i64,
    /// When this node noted it: not before either write, nor before a loss that it noted earlier.
    pub noted_hlc: Hlc,
}

impl LossRecord {
    /// A loss with both values whole.
    pub(super) fn new(id: LossId, cursor: Cursor, noted_hlc: Hlc, loss: &Loss<'_>) -> LossRecord {
        assert!(loss.rule.len() <= RULE_BYTES_MAX, "rules have short names");
        LossRecord {
            id,
            cursor,
            table: loss.table.to_owned(),
            key: loss.at.key.clone(),
            kind: loss.at.kind,
            field: loss.at.field.clone(),
            loser: KeptValue::of(loss.loser),
            winner: KeptValue::of(loss.winner),
            rule: loss.rule.to_owned(),
            clock_gap_ms: gap_ms(loss.loser.hlc, loss.winner.hlc),
            noted_hlc,
        }
    }

    /// The bytes that count towards a table's bound: those of its texts, and a round number for the rest of its rows.
    pub fn bytes(&self) -> u64 {
        self.bytes_without_values() + (self.loser.shown.len() + self.winner.shown.len()) as u64
    }

    /// The record with as much of both values as is worth keeping and fits `bytes_max`; `None` if not even its names fit.
    pub(super) fn within(mut self, bytes_max: u64) -> Option<LossRecord> {
        let whole = self.loser.value_bytes;
        let previews = (whole.min(PREVIEW_BYTES_MAX), self.winner.value_bytes.min(PREVIEW_BYTES_MAX));
        // The loser's value is the promise; the winner's only helps the reader of a list.
        let choices = [(whole, previews.1), (whole, 0), previews, (0, 0)];
        let space = bytes_max.checked_sub(self.bytes_without_values())?;
        let (loser, winner) = choices.into_iter().find(|(loser, winner)| (loser + winner) as u64 <= space)?;
        self.loser.cut_to(loser);
        self.winner.cut_to(winner);
        Some(self)
    }

    fn bytes_without_values(&self) -> u64 {
        // The table's name stands in two of the rows.
        (ROWS_BYTES + 2 * self.table.len() + self.key.len() + self.field.len()) as u64
    }
}

/// How much later `winner` is than `loser`, ms.
pub(super) fn gap_ms(loser: Hlc, winner: Hlc) -> i64 {
    // Milliseconds have 48 bits.
    winner.ms() as i64 - loser.ms() as i64
}

/// Longest name of a rule.
pub const RULE_BYTES_MAX: usize = 32;
/// Bytes kept of a winner's value, and of a loser's that is too large to be kept whole.
pub const PREVIEW_BYTES_MAX: usize = 4 * 1024;
/// Bytes that the rows of a loss have beside its texts, rule included: at most 239, mostly about 150.
const ROWS_BYTES: usize = 240;
