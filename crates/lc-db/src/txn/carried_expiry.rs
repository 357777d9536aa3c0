//! Writes the [`CarriedExpiry`] of a key, so that a write which survives a concurrent deletion still expires.

use bytes::Bytes;
use lc_core::Level;
use lc_crdt::{CarriedExpiry, Head, Kind, Op, StoredHead};
use lc_policy::{KeyClass, Writers};

use super::Txn;
use crate::Error;

impl Txn<'_> {
    /// Remembers a key that is about to be changed or was just deleted, if it had an expiry with this head.
    #[inline]
    pub(super) fn note_expiry(&mut self, key: &[u8], head: &Head) {
        if head.expires_ms().is_some() && self.may_race_with_deletion(key) {
            self.expiring_key = Some(Bytes::copy_from_slice(key));
        }
    }

    /// Records an op, and the expiry after it if it writes a part of the remembered key.
    #[cold]
    pub(super) fn record_with_expiry(&mut self, op: Op) -> Result<(), Error> {
        let key = self.expiring_key.take_if(|key| is_partial_write_of(&op, key));
        self.push_op(op)?;
        let Some(key) = key else { return Ok(()) };
        let stored = StoredHead::read(self.rows, &key)?;
        let carried = CarriedExpiry(stored.head.expires_ms());
        let is_stated = stored.head.expiry.iter().any(|it| it.dot == self.stamp.dot && it.carried() == Some(carried));
        // The last entry of a copy sets the expiry of its hidden key.
        if is_stated || stored.head.is_hidden() {
            return Ok(());
        }
        self.emit(Op::Expire { key, at_ms: carried.encode() })
    }

    /// A primary orders all writes of its keys, and in a cache table the deletion hides such a write.
    fn may_race_with_deletion(&self, key: &[u8]) -> bool {
        self.level >= Level::APPLICATIONS
            && self.catalogue.is_none_or(|tables| tables.of_key(key).policy.writers == Writers::Any)
            && KeyClass::of(key).is_client_data()
            && !self.uses_eviction_markers(key)
    }
}

/// A string's value has its own expiry, and the expiry of a field does not keep its key.
fn is_partial_write_of(op: &Op, key: &[u8]) -> bool {
    match op {
        Op::Put { at, .. } => !matches!(at.kind, Kind::String | Kind::FieldExpiry) && at.key == key,
        Op::Add { at, .. } => at.key == key,
        _ => false,
    }
}
