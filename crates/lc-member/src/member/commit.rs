//! The commit point: no reply, notification or message depends on a write that a failover could discard.
//!
//! This applies to *guarded* tables: those with a home and an `ack` above `local`. It also applies to the `writers=any`
//! keys that a transaction over several primaries has written (unguarded.rs).
//!
//! ```text
//! an entry is applied ──► its keys are uncommitted (uncommitted.rs)
//! a command runs      ──► the keys that it reads are recorded (touched.rs) ──► a Dependency (dependency.rs)
//! copies are counted  ──► the commit points advance (points.rs) ──► whatever waited for them is released (waiting.rs)
//! ```
//!
//! Keys are recorded where rows are read, so a command needs no code of its own for this. With `ack=leases` a write is
//! committed only when every holder of a read lease has it (read_leases.rs). docs/internals/commit-point.md has the
//! reasons.

mod dependency;
mod points;
mod read_leases;
mod reports;
pub(crate) mod touched;
mod uncommitted;
mod unguarded;
mod waiting;

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_core::{Dot, NodeId, ReplicaId};
use lc_crdt::{Entry, Op};
use lc_db::{LockMode, View};
use lc_policy::{Ack, Copies, Homes, KeyClass, Placement, Table, Tables, Writers};
use lc_repl::Time;

use super::{Member, Outgoing, versions};
use crate::Settings;
use crate::unsynced::key_hash;
use crate::wire::CommitRule;
use dependency::under_present_tables;
use points::Points;
use read_leases::ReadLeases;
use reports::Reports;
use uncommitted::Uncommitted;
use unguarded::Unguarded;
use waiting::Waiting;

pub use dependency::{CommitState, Dependency};
pub(super) use unguarded::{AwaitedWrites, UNCOMMITTED};

/// The commit points that this node knows, and everything that waits for them.
pub(super) struct Commits {
    guards: BTreeMap<Arc<str>, Guard>,
    /// Tables with equal rules share their commit points.
    points: BTreeMap<CommitRule, Points>,
    uncommitted: Uncommitted,
    unguarded: Unguarded,
    waiting: Waiting,
    leases: ReadLeases,
    reports: Reports,
}

/// The commit rule of one guarded table.
struct Guard {
    rule: CommitRule,
    /// How long a reply waits for a commit.
    timeout: Time,
    /// True if the table no longer has `ack=leases`. Its rule stays until the read leases have expired.
    is_outdated: bool,
}

impl Commits {
    /// `random` distinguishes this process from earlier processes of the node.
    pub(super) fn of_process(random: u64) -> Commits {
        Commits {
            guards: BTreeMap::new(),
            points: BTreeMap::new(),
            uncommitted: Uncommitted::default(),
            unguarded: Unguarded::default(),
            waiting: Waiting::default(),
            leases: ReadLeases::of_process(random),
            reports: Reports::default(),
        }
    }

    /// True if no table is guarded and nothing waits.
    pub(super) fn is_idle(&self) -> bool {
        self.guards.is_empty() && self.waiting.is_empty() && self.uncommitted.is_empty() && self.unguarded.is_empty()
    }

    /// Whether a reply waits for a commit.
    pub(super) fn has_waiting_replies(&self) -> bool {
        self.waiting.has_replies()
    }

    /// Extends the timeout of every waiting reply.
    pub(super) fn delay(&mut self, by: Time) {
        self.waiting.delay(by);
    }

    /// Whether no reply depends on a write of this table that a failover could discard.
    pub(super) fn is_guarded(&self, table: &str) -> bool {
        self.guards.contains_key(table)
    }

    fn is_in_sync(&self, table: &str) -> bool {
        self.guards.get(table).is_some_and(|guard| guard.rule.is_in_sync)
    }

    fn has_leases(&self, table: &str) -> bool {
        self.guards.get(table).is_some_and(|guard| guard.rule.has_leases)
    }

    /// The sequence number up to which every write of `replica` to a table is committed or discarded.
    pub(super) fn reached(&self, tables: &Tables, table: &str, replica: ReplicaId) -> u64 {
        let Some(guard) = self.guards.get(table) else { return u64::MAX };
        let Some(points) = self.points.get(&guard.rule) else { return 0 };
        let mut reached = points.certain.get(replica);
        if !guard.rule.has_leases || self.leases.knows_holders() {
            let floor = tables.homes().floors.get(table).map_or(0, |floor| floor.get(replica));
            reached = reached.max(points.counted.get(replica).min(floor));
        }
        for range in tables.homes().discards.get(table).into_iter().flatten() {
            if range.replica == replica && reached >= range.after {
                reached = reached.max(range.upto);
            }
        }
        reached
    }

    /// Records the keys of guarded tables that an applied entry has changed. `samples` has an op for each key.
    pub(super) fn note_uncommitted(&mut self, tables: &Tables, me: ReplicaId, entry: &Entry, samples: &[Op]) {
        if self.guards.is_empty() || entry.is_slot_move() {
            return;
        }
        self.note_unguarded(tables, entry);
        let (commits, mut previous) = (self, None);
        for key in samples.iter().filter(|op| !matches!(op, Op::Answered { .. })).filter_map(Op::key) {
            if previous.replace(key) == Some(key) || KeyClass::test(key, KeyClass::survives_failover) {
                continue;
            }
            let table = tables.of_key(key);
            let Some((table, guard)) = commits.guards.get_key_value(table.name.as_str()) else { continue };
            // A transaction over several primaries is committed or discarded as a write to its anchor table.
            let anchor = entry.anchor().and_then(|anchor| commits.guards.get_key_value(anchor));
            let names = (table, anchor.map_or(table, |(anchor, _)| anchor));
            commits.uncommitted.changed(names, key_hash(key), entry.dot);
            if guard.rule.has_leases && entry.dot.replica != me {
                commits.reports.unacknowledged.insert(entry.dot.replica.node());
            }
        }
    }
}

impl Guard {
    /// `None` if the table is not guarded. `regions` is the number of regions in the cluster.
    fn of(table: &Table, regions: usize, settings: &Settings, tables: &Tables) -> Option<Guard> {
        let policy = &table.policy;
        let (regions, among) = match &policy.placement {
            Placement::Everywhere => (regions, None),
            Placement::Regions(names) => (names.len(), Some(names.as_slice().into())),
        };
        let is_guarded = policy.writers != Writers::Any && policy.ack.copies(regions) > Copies::ONE;
        let copies = settings.copies_among_filled(tables, policy.ack, &among).unwrap_or(policy.ack.copies(regions));
        let rule =
            CommitRule { copies, among, has_leases: policy.ack == Ack::Leases, is_in_sync: policy.ack == Ack::InSync };
        let leases = if rule.has_leases { read_leases::PROMISE } else { Time::ZERO };
        let timeout = Time::from_millis(policy.ack_timeout_ms) + leases;
        is_guarded.then_some(Guard { rule, timeout, is_outdated: false })
    }
}

impl Member {
    /// Updates the guarded tables after the tables or the nodes have changed. `before` are the previous tables.
    pub(super) fn update_guards(&mut self, before: &Tables) {
        let nodes: Vec<NodeId> = self.settings.peers.iter().map(|peer| peer.node).chain([self.settings.node]).collect();
        let (regions, tables) = (self.settings.region_count_of(&self.tables, &nodes), self.tables.clone());
        let guard = |table: &Arc<Table>| {
            Some((Arc::from(table.name.as_str()), Guard::of(table, regions, &self.settings, &tables)?))
        };
        let mut guards: BTreeMap<Arc<str>, Guard> = tables.iter().filter_map(guard).collect();
        // A remote node receives only entries that no failover can discard.
        guards.retain(|_, _| self.settings.as_remote(&self.tables).is_none());
        let commits = &mut self.commits;
        let is_new = |name: &&Arc<str>| {
            let is_held = |tables: &Tables| tables.named(name).is_some_and(|it| it.is_held_in(&self.settings.region));
            !commits.guards.contains_key(*name) || is_held(&tables) && !is_held(before)
        };
        let new: Vec<Arc<str>> = guards.keys().filter(is_new).cloned().collect();
        let has_other_leases = |name: &Arc<str>| {
            let dials = |tables: &Tables| tables.named(name).map(|table| table.version);
            dials(before) != dials(&tables) || !has_same_primaries(before.homes(), tables.homes())
        };
        let leased = guards.iter().chain(&commits.guards).filter(|(_, guard)| guard.rule.has_leases);
        if leased.map(|(name, _)| name).any(has_other_leases) {
            commits.leases.forget_holders();
        }
        for (name, old) in std::mem::take(&mut commits.guards) {
            let is_leased = guards.get(&name).is_some_and(|guard| guard.rule.has_leases);
            if old.rule.has_leases && !is_leased && !commits.leases.knows_holders() {
                guards.insert(name, Guard { is_outdated: true, ..old });
            }
        }
        commits.points.retain(|rule, _| guards.values().any(|guard| guard.rule == *rule));
        guards.values().for_each(|guard| _ = commits.points.entry(guard.rule.clone()).or_default());
        commits.guards = guards;
        commits.waiting.checks_all = true;
        new.iter().for_each(|table| self.assume_uncommitted(table));
    }

    /// Records have arrived without their entries, so any key of a guarded table may have an uncommitted write.
    pub(super) fn note_records_without_entries(&mut self) {
        let tables: Vec<Arc<str>> = self.commits.guards.keys().cloned().collect();
        tables.iter().for_each(|table| self.assume_uncommitted(table));
    }

    /// Treats the last entry of each of a table's writers as if it had changed all keys.
    fn assume_uncommitted(&mut self, table: &Arc<str>) {
        for dot in self.last_writes_to(table) {
            self.commits.uncommitted.changed_all((table, table), dot);
        }
        // A transaction over several primaries keeps its locks until its coordinator's entry is committed.
        let view = View::new(&self.records, 0, 0).under(&self.tables);
        let locks = self.tables.named(table).and_then(|table| view.locks_of(table).ok()).unwrap_or_default();
        for (key, lock) in locks.iter().filter(|(_, lock)| lock.mode == LockMode::Exclusive) {
            for holder in lock.holders.iter().filter(|holder| holder.foreign.is_none()) {
                let replica = self.tables.homes().replica_of(holder.attempt.node);
                let last = Dot::new(replica, self.replicator.applied().get(replica));
                self.commits.uncommitted.changed((table, &holder.anchor.as_str().into()), key_hash(key), last);
            }
        }
    }

    /// For each present or earlier primary of a table, its last entry that the rows here may include.
    pub(super) fn last_writes_to(&self, name: &str) -> Vec<Dot> {
        let Some(table) = self.tables.named(name).filter(|table| table.is_held_in(&self.settings.region)) else {
            return Vec::new();
        };
        let homes = self.tables.homes();
        let is_writer = |replica: ReplicaId| {
            homes.is_primary(name, &table.policy, self.region_of(replica.node()), replica.node())
                || homes.moving.get(name).is_some_and(|moving| moving.from == replica.node().0)
                || homes.discards.get(name).is_some_and(|ranges| ranges.iter().any(|range| range.replica == replica))
        };
        let last = |(replica, seq): (ReplicaId, u64)| match is_writer(replica) {
            true => Dot::new(replica, seq),
            false => Dot::new(replica, seq.min(homes.floors.get(name).map_or(0, |floor| floor.get(replica)))),
        };
        self.shown().iter().map(last).filter(|dot| dot.seq > 0).collect()
    }

    /// Advances the commit points, and releases whatever has waited for them. Runs after every message, sync and tick.
    pub(super) fn advance_commits(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        if self.commits.is_idle() {
            return versions::advance(self);
        }
        // The previous primary of an unfinished move may still grant read leases.
        if self.tables.homes().moving.keys().any(|table| self.commits.has_leases(table)) {
            self.commits.leases.forget_holders();
        }
        let has_waited_out = self.commits.leases.tick(now, self.write_path.last_seq);
        if has_waited_out && self.commits.guards.values().any(|guard| guard.is_outdated) {
            self.update_guards(&self.tables.clone());
        }
        self.count_copies();
        let mut uncommitted = std::mem::take(&mut self.commits.uncommitted);
        let mut unguarded = std::mem::take(&mut self.commits.unguarded);
        let (mut has_own, mut has_own_leased) = (false, false);
        // Only this record tells which unguarded keys still show a discarded write.
        let of_anchors = self.has_rolled_back().then_some([&mut unguarded.writes, &mut unguarded.of_partitions]);
        for writes in [&mut uncommitted].into_iter().chain(of_anchors.into_iter().flatten()) {
            writes.remove_committed(
                |table, replica| self.commits.reached(&self.tables, table, replica),
                |table, replica| {
                    has_own |= replica == self.me;
                    has_own_leased |= replica == self.me && self.commits.has_leases(table);
                },
            );
        }
        (self.commits.uncommitted, self.commits.unguarded) = (uncommitted, unguarded);
        versions::advance(self);
        // The report goes first, so that the receiver of a forwarded reply can read its key without waiting.
        self.send_commit_reports(
            now,
            has_own_leased || has_own && !self.settings.can_count_for_others(&self.tables),
            out,
        );
        self.release_waiting(now);
    }
}

/// The writes behind the locks and decision records of a key's primary, on which no other reply depends. An entry that
/// this node `has_written` just now follows those of earlier primaries, so it need not wait for the table's other homes.
pub(super) fn dependency_on_locks(member: &Member, key: &[u8], has_written: bool) -> Dependency {
    let mut dependency = if has_written { Dependency::default() } else { member.dependency_on_tables(&[key]) };
    dependency.add(&member.tables.of_key(key).name.as_str().into(), member.last_dot());
    under_present_tables(&member.tables, dependency)
}

/// The last writes in the rows of a SQL partition that may be uncommitted, each with the table whose rule commits it.
pub(super) fn inherited_writes(member: &Member, table: &str) -> Vec<(Arc<str>, Dot)> {
    let of_primaries = member.last_writes_to(table).into_iter().map(|dot| (table.into(), dot));
    let of_anchors = member.commits.unguarded.of_partitions.last_writes(table, None);
    of_primaries.chain(of_anchors.map(|(anchor, dot)| (anchor.clone(), dot))).collect()
}

/// Whether the catalogue's changes concern only the health of nodes, and leave every key with its primary.
fn has_same_primaries(before: &Homes, after: &Homes) -> bool {
    let placed = |homes: &Homes| Homes {
        witnesses: BTreeMap::new(),
        rounds: BTreeMap::new(),
        uncounted: BTreeMap::new(),
        confirmers: BTreeMap::new(),
        ..homes.clone()
    };
    placed(before) == placed(after)
}
