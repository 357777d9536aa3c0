//! Decision records: the changes of another shard's key, from the coordinator's entry until that shard has committed them.
//!
//! They are fields of the anchor table's hash of locks, so they share its placement and failover, and no flush deletes them.

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::{Cell, Kind, RowError};

use super::{Changes, wire};
use crate::locks::DECISION;
use crate::{AttemptId, Error, Txn, View};

/// The outcome of an attempt for one key.
#[derive(Clone, PartialEq, Debug)]
pub struct Decision {
    /// The attempt.
    pub attempt: AttemptId,
    /// The key of the other shard.
    pub key: Bytes,
    /// The primary of this key delivers the record.
    pub anchor: Bytes,
    /// The changes.
    pub changes: Changes,
}

impl Decision {
    /// The other shard's key, if this field of a hash of locks has a decision.
    pub fn key_in(field: &[u8]) -> Option<&[u8]> {
        field.strip_prefix(&[DECISION])?.get(2 * size_of::<u64>()..)
    }
}

impl View<'_> {
    /// A decision in a table's hash of locks, with the entry that wrote it.
    pub fn decision(&self, locks_key: &[u8], attempt: AttemptId, key: &[u8]) -> Result<Option<(Decision, Dot)>, Error> {
        self.element(locks_key, Kind::Hash, &field_of(attempt, key))?.as_ref().and_then(read).transpose()
    }

    /// All decisions in that hash.
    pub fn decisions(&self, locks_key: &[u8]) -> Result<Vec<Decision>, Error> {
        let mut found = Vec::new();
        self.each_element(locks_key, Kind::Hash, 0, &mut |_, field, cell| {
            if field.first() == Some(&DECISION) {
                found.extend(read(&cell));
            }
            true
        })?;
        found.into_iter().map(|found| Ok(found?.0)).collect()
    }
}

impl Txn<'_> {
    pub(crate) fn store_decision(&mut self, locks_key: &[u8], decision: &Decision) -> Result<(), Error> {
        let field = field_of(decision.attempt, &decision.key);
        self.put_element(locks_key, Kind::Hash, &field, &wire::encoded(decision)).map(drop)
    }

    /// Deletes a decision.
    pub fn forget_decision(&mut self, locks_key: &[u8], attempt: AttemptId, key: &[u8]) -> Result<(), Error> {
        self.remove_element(locks_key, Kind::Hash, &field_of(attempt, key)).map(drop)
    }
}

fn read(cell: &Cell) -> Option<Result<(Decision, Dot), Error>> {
    let stored = cell.winner()?;
    Some(wire::decoded(stored.value.clone()).map(|it| (it, stored.dot)).map_err(|why| RowError::from(why).into()))
}

fn field_of(attempt: AttemptId, key: &[u8]) -> Vec<u8> {
    [&[DECISION][..], &attempt.process.to_le_bytes(), &attempt.number.to_le_bytes(), key].concat()
}
