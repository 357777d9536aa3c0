//! The uncommitted writes on which a reply depends.

use std::cell::RefCell;
use std::sync::Arc;

use lc_core::{Dot, Fault, VersionVector};
use lc_crdt::{Entry, Op};
use lc_db::{AckRequirement, Error};
use lc_policy::{DiscardedRange, Tables, Writers};
use parking_lot::Mutex;

use super::Commits;
use super::touched::{ObservedRows, Touched};
use crate::member::Member;

/// Writes that were not known to be committed when a command saw them.
#[derive(Clone, Default)]
pub struct Dependency {
    /// For each table and replica the last such write.
    pub(super) writes: Vec<(Arc<str>, Dot)>,
    /// The tables at that moment. A failover that they do not show may have discarded the writes.
    tables: Option<Arc<Tables>>,
    /// True if the rows still contained writes that were known to be discarded.
    is_discarded: bool,
}

/// Whether a failover can still discard a write, as far as this node knows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CommitState {
    /// It has the copies that its table's `ack` requires.
    Committed,
    /// It is not known to have these copies.
    Pending,
    /// A failover has discarded it.
    Discarded,
}

impl Dependency {
    /// True if there is nothing to wait for.
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty() && !self.is_discarded
    }

    /// Adds the writes that the same command saw later.
    pub(crate) fn merge(&mut self, later: Dependency) {
        later.writes.iter().for_each(|(table, dot)| self.add(table, *dot));
        self.tables = self.tables.take().or(later.tables);
        self.is_discarded |= later.is_discarded;
    }

    pub(super) fn add(&mut self, table: &Arc<str>, dot: Dot) {
        match self.writes.iter_mut().find(|(other, last)| other == table && last.replica == dot.replica) {
            Some((_, last)) => last.seq = last.seq.max(dot.seq),
            None => self.writes.push((table.clone(), dot)),
        }
    }

    /// Whether a command's outcome says something about the records. A refusal for lack of a lease, for example, does
    /// not.
    pub(crate) fn applies_to<T>(outcome: &Result<T, Error>) -> bool {
        outcome.as_ref().err().is_none_or(|error| matches!(error.fault(), Fault::Caller | Fault::Conflict))
    }
}

impl Commits {
    pub(super) fn is_reached(&self, tables: &Tables, table: &str, dot: Dot) -> bool {
        dot.seq <= self.reached(tables, table, dot.replica)
    }

    /// The state of any node's write to a table. In a table that is not guarded, a write is never pending.
    pub(crate) fn commit_state(&self, tables: &Tables, table: &str, dot: Dot) -> CommitState {
        if discards(tables, table).iter().any(|range| range.has(dot)) {
            return CommitState::Discarded;
        }
        if self.is_reached(tables, table, dot) { CommitState::Committed } else { CommitState::Pending }
    }

    /// The dependency of a notification about an entry.
    pub(crate) fn dependency_on_entry(&self, tables: &Arc<Tables>, entry: &Entry) -> Dependency {
        let mut dependency = Dependency::default();
        let guard = |table: &str| self.guards.get_key_value(table).map(|(table, _)| table);
        for key in entry.ops.iter().filter_map(Op::key).filter(|_| !self.guards.is_empty()) {
            if let Some(table) = entry.anchor().and_then(guard).or_else(|| guard(&tables.of_key(key).name)) {
                dependency.add(table, entry.dot);
            }
        }
        // A large entry's notifications follow its last slice, and a failover may have come first.
        let is_discarded =
            |(table, dot): &(Arc<str>, Dot)| self.commit_state(tables, table, *dot) == CommitState::Discarded;
        dependency.is_discarded = dependency.writes.iter().any(is_discarded);
        under_present_tables(tables, dependency)
    }

    /// An empty record of the keys that a command reads.
    pub(crate) fn new_touched(&self) -> Touched {
        Touched { includes_unguarded: self.has_unguarded_writes(), ..Touched::default() }
    }

    /// The part of a command's dependency that its reply waits for. This node's entries after `before` are the
    /// command's own: they wait for the `ack` of the request instead, unless holders of read leases must have them.
    /// A request that `asks_for_copies` also waits for every node that may take over a table with `ack=in-sync`.
    pub(crate) fn without_own_writes(
        &self,
        mut dependency: Dependency,
        before: Dot,
        asks_for_copies: bool,
    ) -> Dependency {
        let is_own = |dot: &Dot| dot.replica == before.replica && dot.seq > before.seq;
        dependency
            .writes
            .retain(|(table, dot)| !is_own(dot) || self.has_leases(table) || asks_for_copies && self.is_in_sync(table));
        dependency
    }
}

impl Member {
    /// The state of any node's write to a table. In a table that is not guarded, a write is never pending.
    pub fn commit_state(&self, table: &str, dot: Dot) -> CommitState {
        self.commits.commit_state(&self.tables, table, dot)
    }

    /// The state of the writes of a dependency: discarded if one may be, and committed once all are.
    pub fn state_of(&self, dependency: &Dependency) -> CommitState {
        let is_discarded = |(table, dot): &(Arc<str>, Dot)| {
            let Some(then) = dependency.tables.as_ref().filter(|then| !Arc::ptr_eq(then, &self.tables)) else {
                return false;
            };
            // The dot stands for the replica's earlier writes too.
            let may_have = |range: &&DiscardedRange| range.replica == dot.replica && dot.seq > range.after;
            discards(&self.tables, table).iter().filter(may_have).any(|range| !discards(then, table).contains(range))
        };
        if dependency.is_discarded || dependency.writes.iter().any(is_discarded) {
            return CommitState::Discarded;
        }
        match dependency.writes.iter().all(|(table, dot)| self.commits.is_reached(&self.tables, table, *dot)) {
            true => CommitState::Committed,
            false => CommitState::Pending,
        }
    }

    /// The uncommitted writes that the rows of these keys include; no keys stand for all.
    pub fn dependency_on(&self, keys: &[&[u8]]) -> Dependency {
        if self.is_all_committed() {
            Dependency::default()
        } else {
            self.dependency_of(&self.commits.new_touched().with(&self.tables, keys))
        }
    }

    /// Each replica's last write in the rows that a failover could discard, as far as this node knows. With `ack=local`
    /// that is any write of a table's primary.
    pub fn last_uncommitted_writes(&self) -> VersionVector {
        let has_home = self.tables.iter().filter(|table| table.policy.writers != Writers::Any);
        let unguarded = has_home.filter(|table| !self.commits.is_guarded(&table.name));
        let pending = self.dependency_on(&[]).writes.into_iter().map(|(_, dot)| dot);
        let partitions = &self.commits.unguarded.of_partitions;
        let of_anchors = partitions.tables().flat_map(|table| partitions.last_writes(table, None)).map(|(_, dot)| dot);
        let mut last = VersionVector::new();
        for dot in unguarded.flat_map(|table| self.last_writes_to(&table.name)).chain(pending).chain(of_anchors) {
            last.raise(dot.replica, dot.seq);
        }
        last
    }

    /// Like [`Member::dependency_on`], for a read on a snapshot, which may also use other keys of the same tables.
    pub(crate) fn dependency_on_tables(&self, keys: &[&[u8]]) -> Dependency {
        self.dependency_of(&self.commits.new_touched().with(&self.tables, keys).whole_tables())
    }

    /// True if the rows contain no write that is uncommitted or discarded.
    fn is_all_committed(&self) -> bool {
        self.commits.guards.is_empty()
            || self.commits.uncommitted.is_empty()
                && !self.commits.has_unguarded_writes()
                && self.state_transfer.is_even()
                && self.has_rolled_back()
    }

    /// The uncommitted writes that the rows of the touched keys include.
    pub(crate) fn dependency_of(&self, touched: &Touched) -> Dependency {
        let mut dependency = Dependency::default();
        if self.is_all_committed() {
            return dependency;
        }
        let guards = &self.commits.guards;
        let all = guards.keys().filter(|_| touched.is_all).map(|table| (table, None));
        let listed = touched.keys.iter().filter(|_| !touched.is_all);
        let listed = listed.filter_map(|(table, key)| Some((guards.get_key_value(table.name.as_str())?.0, *key)));
        let (is_even, has_rolled_back) = (self.state_transfer.is_even(), self.has_rolled_back());
        for (table, key) in all.chain(listed) {
            self.commits.uncommitted.last_writes(table, key).for_each(|(table, dot)| dependency.add(table, dot));
            if !is_even {
                // A state transfer brings rows before their entries.
                self.last_writes_to(table).into_iter().for_each(|dot| dependency.add(table, dot));
            }
            dependency.is_discarded |= !has_rolled_back;
        }
        for (_, table, dot) in self.commits.unguarded.writes_to(touched) {
            dependency.add(table, dot);
            dependency.is_discarded |= !has_rolled_back;
        }
        dependency.writes.retain(|(table, dot)| !self.commits.is_reached(&self.tables, table, *dot));
        under_present_tables(&self.tables, dependency)
    }

    /// The records, wrapped so that they note the keys that a read uses. `None`: all writes are committed.
    #[inline]
    pub(crate) fn observed_rows(&self, keys: &[&[u8]]) -> Option<ObservedRows<'_>> {
        if self.is_all_committed() {
            return None;
        }
        let declared = Touched { is_all: false, ..self.commits.new_touched().with(&self.tables, keys) };
        Some(ObservedRows { records: &self.records, touched: RefCell::new(declared) })
    }

    /// Runs a command that has the member to itself, and records the keys that it reads.
    pub(crate) fn observe<T>(&mut self, run: impl FnOnce(&mut Member) -> T) -> (T, Touched) {
        if !self.tables.has_primaries() {
            return (run(self), Touched::default());
        }
        self.records.observed = Some(Mutex::new(self.commits.new_touched()));
        let outcome = run(self);
        (outcome, self.records.observed.take().map(Mutex::into_inner).unwrap_or_default())
    }

    /// Whether a request asks for more copies than the commit rules of its keys, and this node's last entry lacks them.
    pub(crate) fn lacks_copies(&self, keys: &[&[u8]], ack_requirement: &AckRequirement) -> bool {
        let guard = |key: &[u8]| self.commits.guards.get(self.tables.of_key(key).name.as_str());
        keys.iter().any(|key| guard(key).is_none_or(|guard| guard.rule.copies < ack_requirement.copies))
            && !self.has_copies(ack_requirement)
    }

    /// The entries that another node must apply before its rows of the touched keys are as new as they are here.
    pub(crate) fn last_writes_of(&self, touched: &Touched) -> VersionVector {
        let applied = self.replicator.applied();
        if touched.is_all {
            return applied.clone();
        }
        let mut vector = VersionVector::new();
        for (table, key) in &touched.keys {
            key.iter().for_each(|key| self.exchange.recently.add_last_write(*key, &mut vector));
            // This node may have got the writes of earlier primaries by a state transfer.
            for (replica, seq) in self.tables.homes().floors.get(&table.name).into_iter().flat_map(VersionVector::iter)
            {
                vector.raise(replica, seq.min(applied.get(replica)));
            }
        }
        vector
    }
}

fn discards<'a>(tables: &'a Tables, table: &str) -> &'a [DiscardedRange] {
    tables.homes().discards.get(table).map_or(&[], Vec::as_slice)
}

pub(super) fn under_present_tables(tables: &Arc<Tables>, dependency: Dependency) -> Dependency {
    Dependency { tables: (!dependency.is_empty()).then(|| tables.clone()), ..dependency }
}
