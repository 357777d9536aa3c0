//! The part of a journal that is also stored elsewhere. Corruption there does not prevent a start.

use std::collections::BTreeMap;
use std::fmt;

use crate::Position;

/// Records that the journal's owner has durably in another place, so that it can do without them here. None by default.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Held {
    /// All records before this position, where a record ends. The position must have been durable.
    pub before: Position,
    /// For each replica the highest sequence number among these records, or a higher one.
    pub upto: BTreeMap<u16, u64>,
}

/// Bytes of held records that are not what was written, or cannot be read. [`crate::Journal::read`] fails there.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Damage {
    /// The segment's file.
    pub file: String,
    /// Where the damage begins, in bytes of the file.
    pub offset: u64,
    /// How many bytes there are up to the next whole record; 0 if only the segment's header is broken.
    pub bytes: u64,
}

impl fmt::Display for Damage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Damage { file, offset, bytes } = self;
        match bytes {
            0 => write!(out, "journal segment {file}: its header is corrupt"),
            _ => write!(out, "journal segment {file}: {bytes} bytes at offset {offset} are corrupt"),
        }
    }
}
