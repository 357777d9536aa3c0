//! The `writers=any` keys that an uncommitted transaction has written.
//!
//! A failover discards such a transaction in all its tables, so replies that show these keys wait for its commit. That is
//! not enough for writes: no failover discards a later write of such a key, which would keep whatever it has copied. A
//! write is therefore undone and waits in the lock queue, unless its ops are independent of the uncommitted data.
//!
//! The rows of a SQL partition do not show such a transaction either, so its writes are stored and sent in the same list.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::wire::Malformed;
use lc_core::{Dot, Level, NodeId};
use lc_crdt::{Address, Entry, Kind, Op};
use lc_db::{Error, KeyUses};
use lc_journal::Position;
use lc_policy::{KeyClass, Tables, Writers, sql_database};

use super::dependency::under_present_tables;
use super::touched::Touched;
use super::uncommitted::Uncommitted;
use super::{CommitState, Commits, Dependency};
use crate::Settings;
use crate::member::Member;
use crate::member::storage::records::Records;
use crate::unsynced::key_hash;

#[derive(Default)]
pub(super) struct Unguarded {
    /// By the hashes of the keys, and of the elements that were added or changed.
    pub writes: Uncommitted,
    /// The last writes to SQL partitions under the anchor of another one. Only their histories wait for these.
    pub of_partitions: Uncommitted,
    /// The reason why the last write was refused.
    refusal: Option<AwaitedWrites>,
    /// Whether the store may have [`WRITES_ROW`].
    has_row: bool,
}

/// The uncommitted writes that a refused write has to wait for.
pub(in crate::member) struct AwaitedWrites {
    dependency: Dependency,
    /// The hashes of the keys that this node's own transactions have written. Further ones must let the write go first.
    pub own_keys: BTreeSet<u64>,
}

impl Unguarded {
    pub(super) fn is_empty(&self) -> bool {
        self.writes.is_empty() && self.of_partitions.is_empty()
    }

    fn encode(&self, is_chosen: impl Fn(&str) -> bool, writes_max: usize) -> Vec<u8> {
        [&self.writes, &self.of_partitions].map(|writes| writes.encode(&is_chosen, writes_max)).concat()
    }

    /// The last uncommitted writes of the touched keys: the key's hash, the table whose rule commits the write, and its dot.
    pub(super) fn writes_to<'a>(&'a self, touched: &'a Touched) -> Vec<(Option<u64>, &'a Arc<str>, Dot)> {
        if self.writes.is_empty() {
            return Vec::new();
        }
        let all = self.writes.tables().filter(|_| touched.is_all).map(|table| (table, None));
        let listed = touched.keys.iter().filter(|_| !touched.is_all).map(|(table, key)| (table.name.as_str(), *key));
        let mut found = Vec::new();
        for (table, key) in all.chain(listed) {
            found.extend(self.writes.last_writes(table, key).map(|(ruled_by, dot)| (key, ruled_by, dot)));
        }
        found
    }
}

impl Commits {
    /// Records the `writers=any` keys and SQL partitions of an applied entry, if it is a transaction over several primaries.
    pub(super) fn note_unguarded(&mut self, tables: &Tables, entry: &Entry) {
        let Some((anchor, _)) = entry.anchor().and_then(|anchor| self.guards.get_key_value(anchor)) else {
            return;
        };
        let Unguarded { writes, of_partitions, .. } = &mut self.unguarded;
        for ops in lc_crdt::key_runs(&entry.ops) {
            let Some(key) = ops[0].key().filter(|_| !matches!(ops, [Op::Answered { .. }])) else { continue };
            let table = tables.of_key(key);
            if sql_database(&table.name).is_some() && table.name != **anchor {
                of_partitions.changed_all((&table.name.as_str().into(), anchor), entry.dot);
            }
            if table.policy.writers != Writers::Any || KeyClass::of(key).is_global() {
                continue;
            }
            let name: Arc<str> = table.name.as_str().into();
            let elements = ops.iter().filter_map(written_element).map(element_hash);
            for hash in elements.chain([key_hash(key)]) {
                writes.changed((&name, anchor), hash, entry.dot);
            }
        }
    }

    /// Whether any `writers=any` key has a write of an uncommitted transaction.
    pub(in crate::member) fn has_unguarded_writes(&self) -> bool {
        !self.unguarded.writes.is_empty()
    }

    fn is_listed(&self, tables: &Tables, key: &[u8], hash: u64) -> bool {
        self.unguarded.writes.last_writes(&tables.of_key(key).name, Some(hash)).next().is_some()
    }

    /// Whether this key is such a key.
    pub(in crate::member) fn has_unguarded_write(&self, tables: &Tables, key: &[u8]) -> bool {
        self.has_unguarded_writes() && self.is_listed(tables, key, key_hash(key))
    }

    /// The hashes of the keys whose uncommitted data cannot have got into the ops.
    fn independent_keys(&self, tables: &Tables, ops: &[Op], uses: &KeyUses) -> BTreeSet<u64> {
        let popped: BTreeSet<u64> = hashes(&uses.popped).collect();
        let deleted: BTreeSet<u64> = hashes(&uses.deleted).collect();
        let is_dependent = |op: &&Op| match op {
            // A reset names the total of the increments that it has seen.
            Op::Put { resets, .. } | Op::Remove { resets, .. } if !resets.is_empty() => true,
            // A key that seems empty or expired gets this op too, which would remove whatever a rollback brings back.
            Op::Delete { key, resets } => !resets.is_empty() || !deleted.contains(&key_hash(key)),
            Op::PutOver { .. } | Op::Collapse { .. } => true,
            Op::Remove { at, .. } => {
                popped.contains(&key_hash(&at.key)) && self.is_listed(tables, &at.key, element_hash(at))
            }
            Op::RemoveSpan { key, .. } => popped.contains(&key_hash(key)),
            _ => false,
        };
        let of_ops = ops.iter().filter(is_dependent).filter_map(Op::key).map(|key| key_hash(key));
        let dependent: BTreeSet<u64> = of_ops.chain(hashes(&uses.read)).collect();
        hashes(&uses.blind).chain(hashes(&uses.popped)).filter(|hash| !dependent.contains(hash)).collect()
    }

    /// Takes the reason of the last refusal by [`Member::check_sources`].
    pub(in crate::member) fn take_awaited_writes(&mut self) -> Option<AwaitedWrites> {
        self.unguarded.refusal.take()
    }

    /// The list of uncommitted writes that goes with records for a peer, which does not get their entries.
    pub(in crate::member) fn unguarded_writes_for(&self, settings: &Settings, tables: &Tables, peer: NodeId) -> Bytes {
        let is_received =
            |name: &str| tables.named(name).is_some_and(|it| it.receives(settings.region_of(tables, peer)));
        let can_list = tables.level() >= Level::LIFECYCLE;
        self.unguarded.encode(|table| can_list && is_received(table), SENT_WRITES_MAX).into()
    }

    /// Adds the list that has come with a peer's records.
    pub(in crate::member) fn note_unguarded_writes(&mut self, list: Bytes) -> Result<(), Malformed> {
        let Unguarded { writes, of_partitions, .. } = &mut self.unguarded;
        let added = writes.add_encoded(list);
        writes.move_to(of_partitions, |table| sql_database(table).is_some());
        added
    }

    /// Adds the list of uncommitted writes to the next flush, for a node that restarts.
    pub(in crate::member) fn store_unguarded(&mut self, tables: &Tables, records: &mut Records) {
        let unguarded = &mut self.unguarded;
        if unguarded.is_empty() && !unguarded.has_row || tables.level() < Level::LIFECYCLE {
            return;
        }
        unguarded.has_row = !unguarded.is_empty();
        let row = [&[VERSION][..], &unguarded.encode(|_| true, STORED_WRITES_MAX)].concat();
        records.table.put(Bytes::from_static(WRITES_ROW), unguarded.has_row.then(|| row.into()));
    }
}

impl Member {
    /// Refuses the ops of an observed write if they may contain data of an uncommitted transaction. Otherwise the reply no
    /// longer depends on the keys from which the write has popped, because a failed reply would lose committed elements.
    pub(in crate::member) fn check_sources(&mut self, ops: &[Op], uses: &KeyUses) -> Result<(), Error> {
        let Some(mut observed) = self.records.observed.take() else { return Ok(()) };
        let (touched, independent) = (observed.get_mut(), self.commits.independent_keys(&self.tables, ops, uses));
        let outcome = self.check_sources_among(ops, touched, &independent);
        let popped: BTreeSet<u64> = hashes(&uses.popped).filter(|hash| independent.contains(hash)).collect();
        touched.keys.retain(|(table, key)| {
            table.policy.writers != Writers::Any || !key.is_some_and(|key| popped.contains(&key))
        });
        self.records.observed = Some(observed);
        outcome
    }

    /// Refuses ops that were computed from the touched keys, unless those are committed or `independent`.
    pub(in crate::member) fn check_sources_among(
        &mut self,
        ops: &[Op],
        touched: &Touched,
        independent: &BTreeSet<u64>,
    ) -> Result<(), Error> {
        let (mut dependency, mut own_keys) = (Dependency::default(), BTreeSet::new());
        for (key, ruled_by, dot) in self.commits.unguarded.writes_to(touched) {
            // A failover that discards an entry also discards its origin's later entries with the same anchor.
            let shares_fate = dot.replica == self.me
                && matches!(ops.first(), Some(Op::Anchor { table }) if &table[..] == ruled_by.as_bytes());
            let is_final = self.commits.is_reached(&self.tables, ruled_by, dot) && self.has_rolled_back();
            if !shares_fate && !is_final && !key.is_some_and(|key| independent.contains(&key)) {
                dependency.add(ruled_by, dot);
                own_keys.extend(key.filter(|_| dot.replica == self.me));
            }
        }
        if dependency.is_empty() {
            return Ok(());
        }
        let dependency = under_present_tables(&self.tables, dependency);
        self.commits.unguarded.refusal = Some(AwaitedWrites { dependency, own_keys });
        Err(Error::NoHome(UNCOMMITTED.to_owned()))
    }

    /// Whether these writes are committed, or rolled back.
    pub(in crate::member) fn are_final(&self, awaited: &AwaitedWrites) -> bool {
        self.state_of(&awaited.dependency) != CommitState::Pending && self.has_rolled_back()
    }

    /// Finds the writes again after a restart. The entries from `flushed` on came after the last flush.
    pub(in crate::member) fn restore_unguarded(&mut self, flushed: Position) {
        // Disk repair reports a row that cannot be read, and so does the first peer that needs a corrupt entry.
        if let Ok(Some(row)) = self.records.table.get(WRITES_ROW) {
            self.commits.unguarded.has_row = true;
            if row.first() == Some(&VERSION) {
                let _ = self.commits.note_unguarded_writes(row.slice(1..));
            }
        }
        let mut from = flushed;
        while !self.commits.guards.is_empty() && from < self.write_path.journal.durable() {
            let mut entries = Vec::new();
            let read = self.write_path.journal.read(from, CHUNK_BYTES, |record| {
                entries.extend(Entry::decode(record.payload).ok().filter(|entry| entry.anchor().is_some()));
                ControlFlow::Continue(())
            });
            entries.iter().for_each(|entry| self.commits.note_unguarded(&self.tables, entry));
            match read {
                Ok(next) if next > from => from = next,
                _ => break,
            }
        }
    }
}

fn hashes(keys: &[Bytes]) -> impl Iterator<Item = u64> {
    keys.iter().map(|key| key_hash(key))
}

fn written_element(op: &Op) -> Option<&Address> {
    match op {
        Op::Put { at, .. } | Op::PutOver { at, .. } | Op::Collapse { at, .. } | Op::Add { at, .. } => {
            (at.kind != Kind::String).then_some(at)
        }
        _ => None,
    }
}

fn element_hash(at: &Address) -> u64 {
    key_hash(&at.key) ^ key_hash(&at.field).rotate_left(1)
}

pub(in crate::member) const UNCOMMITTED: &str = "a transaction that has written one of the keys is not known to be committed; the command was \
    not executed, retry";
/// The uncommitted writes of `writers=any` keys at the last flush.
const WRITES_ROW: &[u8] = b"m\0uncommitted";
const VERSION: u8 = 2;
const CHUNK_BYTES: usize = 1 << 20;
/// A listed write takes about 12 bytes.
const STORED_WRITES_MAX: usize = 65_536;
const SENT_WRITES_MAX: usize = 4096;
