//! Writes the [`EvictionMarker`]s of cache tables, so that a deletion and a concurrent write leave no readable fragment.

use bytes::Bytes;
use lc_core::Level;
use lc_crdt::{Address, EvictionMarker, Head, Kind, Op, StoredHead, apply_op};
use lc_policy::{Cache, KeyClass, Writers};

use super::Txn;
use crate::Error;

impl Txn<'_> {
    /// Like [`Txn::delete`]. In a cache table it leaves a tombstone if concurrent changes would not be hidden otherwise.
    pub fn evict(&mut self, key: &[u8]) -> Result<bool, Error> {
        if !self.uses_eviction_markers(key) {
            return self.delete(key);
        }
        let head = self.view().stored_head(key)?;
        let Some(head) = head.filter(|head| !head.is_only_eviction_marker()) else { return Ok(false) };
        let existed = self.delete(key)?;
        if self.needs_tombstone(key, &head) {
            self.emit_eviction_marker(key, EvictionMarker::Set)?;
        }
        Ok(existed)
    }

    /// Deletes a key that a command replaces with its result. An empty result leaves it deleted, as `DEL` does.
    pub(crate) fn clear_destination(&mut self, key: &[u8], is_result_empty: bool) -> Result<bool, Error> {
        if is_result_empty { self.evict(key) } else { self.delete(key) }
    }

    pub(super) fn emit_eviction_marker(&mut self, key: &[u8], marker: EvictionMarker) -> Result<(), Error> {
        self.emit(Op::Expire { key: Bytes::copy_from_slice(key), at_ms: marker.encode() })
    }

    /// Whether an op adds to a cached value without carrying all of it.
    #[inline]
    pub(super) fn may_need_marker(&self, op: &Op) -> bool {
        match op {
            Op::Put { at, .. } if matches!(at.kind, Kind::String | Kind::FieldExpiry) => false,
            Op::Put { at, .. } | Op::Add { at, .. } => self.uses_eviction_markers(&at.key) && !self.continues_run(at),
            _ => false,
        }
    }

    /// Whether the previous op has put an element into the same collection, which then has any marker that it needs.
    fn continues_run(&self, next: &Address) -> bool {
        matches!(next.kind, Kind::Hash | Kind::Set | Kind::Sorted | Kind::List | Kind::Json)
            && matches!(self.ops.last(), Some(Op::Put { at, .. }) if at.kind == next.kind && at.key == next.key)
    }

    /// Emits such an op, and a marker if it is the entry's first on the value.
    pub(super) fn emit_with_marker(&mut self, op: Op) -> Result<(), Error> {
        let key = op.key().cloned().unwrap_or_default();
        let before = StoredHead::read(self.rows, &key)?.head;
        apply_op(self.rows, &self.stamp, &op)?;
        self.record(op)?;
        if !before.exists() {
            self.emit_eviction_marker(&key, EvictionMarker::Base)?;
        } else if is_tracked(&before) && !before.is_marked_by(self.stamp.dot) {
            self.emit_eviction_marker(&key, EvictionMarker::Partial)?;
        }
        Ok(())
    }

    fn needs_tombstone(&self, key: &[u8], head: &Head) -> bool {
        // A global copy has no base, but receives the tombstone of its record.
        let has_global_copy = self.tables.is_some_and(|tables| tables.of_key(key).has_global_copy(key));
        head.has_tombstone()
            || head.exists() && !is_tracked(head)
            || head.has_elements() && has_global_copy
            || !self.merge_of(key).keeps_types()
    }

    /// A primary orders all writes of its keys, so tables with a home need no markers.
    pub(super) fn uses_eviction_markers(&self, key: &[u8]) -> bool {
        let tables = self.catalogue.filter(|tables| tables.has_caches() && self.level >= Level::LIFECYCLE);
        let policy = tables.map(|tables| &tables.of_key(key).policy);
        policy.is_some_and(|policy| policy.cache != Cache::Off && policy.writers == Writers::Any)
            && KeyClass::of(key).is_evicted()
    }
}

/// False for a value that was created before its table was a cache. No later write may give it a base, because a
/// concurrent deletion would not remove that.
fn is_tracked(head: &Head) -> bool {
    head.has_base() || head.orphaned_writes().next().is_some()
}
