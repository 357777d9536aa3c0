//! The keys that long writes have locked against other local writes.
//!
//! A long write locks a key when it first uses it, because a script need not declare its keys. It runs without the
//! member, so the table has a lock of its own. A long write never waits while it holds keys, so there are no deadlocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_crdt::{Address, Op};
use lc_policy::KeyClass;
use parking_lot::Mutex;

use super::key_set::{KeySet, Keys};

/// Clones share their state.
#[derive(Clone, Default)]
pub(super) struct WriteLocks(Arc<Mutex<BTreeMap<u64, Holder>>>);

/// One long write.
#[derive(Default)]
struct Holder {
    locked: KeySet,
    /// The keys that local writes have changed since its snapshot.
    changed: KeySet,
    /// The counters that they have incremented, with their latest totals.
    incremented: BTreeMap<Address, lc_crdt::Number>,
    has_too_many_increments: bool,
    /// Whether another node has changed a locked key whose primary this node is.
    is_overtaken: bool,
}

/// The outcome of locking keys.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Locked {
    /// The snapshot of the keys is current, and stays so.
    Unchanged,
    /// They are locked now, but a local write has changed them since the snapshot.
    Outdated,
    /// Another long write has them.
    Taken,
}

impl WriteLocks {
    /// Adds a long write that starts with these keys locked. False, and nothing is added, if another one has any of
    /// them.
    pub(super) fn begin(&self, id: u64, keys: &KeySet) -> bool {
        let mut holders = self.0.lock();
        let is_free = holders.values().all(|holder| !holder.locked.overlaps(keys));
        if is_free {
            holders.insert(id, Holder { locked: keys.clone(), ..Holder::default() });
        }
        is_free
    }

    pub(super) fn end(&self, id: u64) {
        self.0.lock().remove(&id);
    }

    pub(super) fn lock(&self, id: u64, keys: Keys<'_>) -> Locked {
        let mut holders = self.0.lock();
        if holders.iter().any(|(other, holder)| *other != id && holder.locked.has_any(keys)) {
            return Locked::Taken;
        }
        let Some(own) = holders.get_mut(&id) else { return Locked::Taken };
        own.locked.insert(keys);
        if own.changed.has_any(keys) { Locked::Outdated } else { Locked::Unchanged }
    }

    pub(super) fn is_locked(&self, key: &[u8]) -> bool {
        self.0.lock().values().any(|holder| holder.locked.has_any(Keys::One(key)))
    }

    pub(super) fn overlaps(&self, keys: &KeySet) -> bool {
        self.0.lock().values().any(|holder| holder.locked.overlaps(keys))
    }

    /// Whether no long write but `own` has locked a key that a write changes. If so, the others record the changes.
    pub(super) fn admit(&self, own: Option<u64>, ops: &[Op]) -> bool {
        let mut holders = self.0.lock();
        let mut others: Vec<&mut Holder> =
            holders.iter_mut().filter(|(id, _)| Some(**id) != own).map(|(_, holder)| holder).collect();
        if others.iter().any(|holder| written_by(ops).any(|keys| holder.locked.has_any(keys))) {
            return false;
        }
        others.iter_mut().for_each(|holder| holder.record(ops));
        true
    }

    /// Records that another node has changed a key whose primary this node is. No write may be concurrent with that.
    pub(super) fn overtake(&self, key: &[u8]) {
        for holder in self.0.lock().values_mut() {
            holder.is_overtaken |= holder.locked.has_any(Keys::One(key));
            holder.record_keys(Keys::One(key));
        }
    }

    pub(super) fn is_overtaken(&self, id: u64) -> bool {
        self.0.lock().get(&id).is_some_and(|own| own.is_overtaken)
    }

    /// Takes the counters that local writes have incremented since a long write's snapshot; `None` if there were too
    /// many.
    pub(super) fn take_incremented(&self, id: u64) -> Option<BTreeMap<Address, lc_crdt::Number>> {
        let mut holders = self.0.lock();
        let own = holders.get_mut(&id).filter(|own| !own.has_too_many_increments)?;
        Some(std::mem::take(&mut own.incremented))
    }
}

/// The keys that ops change, and those that they lock for a transaction over several primaries.
fn written_by(ops: &[Op]) -> impl Iterator<Item = Keys<'_>> {
    Keys::of_ops(ops).chain(ops.iter().filter_map(locked_by))
}

fn locked_by(op: &Op) -> Option<Keys<'_>> {
    match op {
        // The name of a lock is a byte for its scope, and the key.
        Op::Put { at, .. } if !at.field.is_empty() && KeyClass::test(&at.key, |class| class == KeyClass::Locks) => {
            Some(Keys::One(&at.field[1..]))
        }
        _ => None,
    }
}

impl Holder {
    fn record_keys(&mut self, keys: Keys<'_>) {
        self.changed.insert(if self.changed.hashes().len() < CHANGED_MAX { keys } else { Keys::ALL });
    }

    fn record(&mut self, ops: &[Op]) {
        written_by(ops).for_each(|keys| self.record_keys(keys));
        for op in ops {
            let Op::Add { at, added } = op else { continue };
            // An address takes up to 48 KiB, so long ones count as too many.
            let fits = self.incremented.len() < INCREMENTED_MAX && at.key.len() + at.field.len() <= ADDRESS_BYTES_MAX;
            self.has_too_many_increments |= !fits;
            if !self.has_too_many_increments {
                self.incremented.insert(at.clone(), added.after);
            }
        }
    }
}

/// Beyond this many keys (4 MiB), all keys count as changed.
const CHANGED_MAX: usize = 400_000;
const INCREMENTED_MAX: usize = 16_384;
const ADDRESS_BYTES_MAX: usize = 512;

#[cfg(test)]
mod tests {
    use lc_crdt::Op;

    use super::super::key_set::{KeySet, Keys};
    use super::{Locked, WriteLocks};

    #[test]
    fn a_write_respects_the_locks_of_others_and_outdates_their_snapshots() {
        let ops = ["a", "b", "c"].map(|key| Op::Delete { key: key.into(), resets: Vec::new() });
        let cases = [
            (Keys::One(b"b"), false),
            (Keys::Databases(1), false),
            (Keys::One(b"x"), true),
            (Keys::Databases(2), true),
        ];
        for (taken, is_admitted) in cases {
            let locks = WriteLocks::default();
            assert!(locks.begin(1, &KeySet::default()) && locks.begin(2, &KeySet::default()));
            assert!(locks.lock(2, taken) == Locked::Unchanged);
            assert_eq!(locks.admit(Some(1), &ops), is_admitted);
            assert_eq!(locks.lock(2, Keys::One(b"c")) == Locked::Outdated, is_admitted);
            assert!(locks.lock(2, Keys::One(b"y")) == Locked::Unchanged);
            assert_eq!(locks.lock(2, Keys::ALL) == Locked::Outdated, is_admitted);
        }
    }
}
