//! The keys that long writes have locked against other local writes.
//!
//! A long write locks a key when it first uses it, because a script need not declare its keys. It runs without the
//! member, so the table has a lock of its own. A long write never waits while it holds keys, so there are no deadlocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_crdt::{Address, Op};
use parking_lot::Mutex;

use super::key_set::{EntryKeys, KeySet, Keys, database_bit};
use crate::unsynced::key_hash;

/// Clones share their state.
#[derive(Clone, Default)]
pub(super) struct WriteLocks(Arc<Mutex<BTreeMap<u64, Holder>>>);

/// One long write.
#[derive(Default)]
struct Holder {
    locked: KeySet,
    /// The keys that local writes have changed since its snapshot.
    changed: KeySet,
    /// The same for each write of many keys.
    changed_in_bulk: Vec<Arc<ManyKeys>>,
    /// The counters that they have incremented, with their latest totals.
    incremented: BTreeMap<Address, lc_crdt::Number>,
    has_too_many_increments: bool,
    /// Whether another node has changed a locked key whose primary this node is.
    is_overtaken: bool,
}

/// The changes of a write.
#[derive(Clone, Copy)]
pub(in crate::member) enum Changes<'a> {
    Few(&'a [Op]),
    Many(&'a Arc<ManyKeys>),
}

/// A summary of ops on many keys. It is made without the member, because each pass over the ops takes milliseconds.
pub(in crate::member) struct ManyKeys {
    /// Sorted.
    hashes: Vec<u64>,
    /// One bit for each database of the keys.
    databases: u16,
    /// The ops for which the key is not enough: clears, locks of transactions, and increments.
    special: Vec<Op>,
    has_too_many_increments: bool,
}

impl ManyKeys {
    pub(super) fn of(ops: &[Op], keys: &EntryKeys) -> ManyKeys {
        let is_increment = |op: &Op| matches!(op, Op::Add { .. });
        let has_too_many_increments = ops.iter().filter(|op| is_increment(op)).count() > INCREMENTED_MAX;
        let is_special = |op: &&Op| {
            matches!(op, Op::Clear { .. }) || locked_by(op).is_some() || is_increment(op) && !has_too_many_increments
        };
        ManyKeys {
            hashes: keys.hashes.clone(),
            databases: ops.iter().filter_map(Op::key).fold(0, |all, key| all | database_bit(key)),
            special: ops.iter().filter(is_special).cloned().collect(),
            has_too_many_increments,
        }
    }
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
        if own.has_changed(keys) { Locked::Outdated } else { Locked::Unchanged }
    }

    pub(super) fn is_locked(&self, key: &[u8]) -> bool {
        self.0.lock().values().any(|holder| holder.locked.has_any(Keys::One(key)))
    }

    pub(super) fn overlaps(&self, keys: &KeySet) -> bool {
        self.0.lock().values().any(|holder| holder.locked.overlaps(keys))
    }

    /// Whether no long write but `own` has locked a key that a write changes. If so, the others record the changes.
    pub(super) fn admit(&self, own: Option<u64>, changes: Changes<'_>) -> bool {
        let mut holders = self.0.lock();
        let mut others: Vec<&mut Holder> =
            holders.iter_mut().filter(|(id, _)| Some(**id) != own).map(|(_, holder)| holder).collect();
        if others.iter().any(|holder| holder.has_locked_any(changes)) {
            return false;
        }
        others.iter_mut().for_each(|holder| holder.record(changes));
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
        Op::Put { at, .. } if !at.field.is_empty() && lc_policy::is_locks(&at.key) => Some(Keys::One(&at.field[1..])),
        _ => None,
    }
}

impl Holder {
    fn has_locked_any(&self, changes: Changes<'_>) -> bool {
        match changes {
            Changes::Few(ops) => written_by(ops).any(|keys| self.locked.has_any(keys)),
            Changes::Many(many) => {
                self.locked.whole_databases() & many.databases != 0
                    || self.locked.has_any_hash(&many.hashes)
                    || self.has_locked_any(Changes::Few(&many.special))
            }
        }
    }

    fn has_changed(&self, keys: Keys<'_>) -> bool {
        let is_in = |many: &Arc<ManyKeys>| match keys {
            Keys::One(key) => many.hashes.binary_search(&key_hash(key)).is_ok(),
            Keys::Databases(databases) => many.databases & databases != 0,
        };
        self.changed.has_any(keys) || self.changed_in_bulk.iter().any(is_in)
    }

    fn record_keys(&mut self, keys: Keys<'_>) {
        self.changed.insert(if self.changed.hashes().len() < CHANGED_MAX { keys } else { Keys::ALL });
    }

    fn record(&mut self, changes: Changes<'_>) {
        match changes {
            Changes::Few(ops) => {
                written_by(ops).for_each(|keys| self.record_keys(keys));
                self.record_increments(ops);
            }
            Changes::Many(many) => {
                match self.changed_in_bulk.iter().map(|many| many.hashes.len()).sum::<usize>() < CHANGED_MAX {
                    true => self.changed_in_bulk.push(many.clone()),
                    false => self.record_keys(Keys::ALL),
                }
                self.has_too_many_increments |= many.has_too_many_increments;
                self.record(Changes::Few(&many.special));
            }
        }
    }

    fn record_increments(&mut self, ops: &[Op]) {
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

/// Beyond this many keys (4 MiB) of small writes, or of writes of many keys, all keys count as changed.
const CHANGED_MAX: usize = 400_000;
const INCREMENTED_MAX: usize = 16_384;
const ADDRESS_BYTES_MAX: usize = 512;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lc_crdt::Op;

    use super::super::key_set::{EntryKeys, KeySet, Keys};
    use super::{Changes, Locked, ManyKeys, WriteLocks};

    #[test]
    fn a_write_of_many_keys_respects_the_locks_of_others_and_outdates_their_snapshots() {
        let ops = ["a", "b", "c"].map(|key| Op::Delete { key: key.into(), resets: Vec::new() });
        let many = Arc::new(ManyKeys::of(&ops, &EntryKeys::of(&ops)));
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
            assert_eq!(locks.admit(Some(1), Changes::Many(&many)), is_admitted);
            assert_eq!(locks.lock(2, Keys::One(b"c")) == Locked::Outdated, is_admitted);
            assert!(locks.lock(2, Keys::One(b"y")) == Locked::Unchanged);
            assert_eq!(locks.lock(2, Keys::ALL) == Locked::Outdated, is_admitted);
        }
    }
}
