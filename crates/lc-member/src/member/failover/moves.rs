//! Both primaries' parts in a direct move. The catalogue has named the new primary already.
//!
//! ```text
//! previous primary: sees the move and stops -> its last entry is durable -> sends that entry's number, and records it
//! new primary:      sees the move and waits -> has the number and the entry -> executes writes
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_core::{NodeId, ReplicaId, VersionVector};
use lc_policy::{Moving, PrimaryStep, Table, Tables};
use lc_repl::{PeerView, Replicator, Time};

use super::handovers::view_of;
use super::promotion::FailoverState;
use crate::member::Member;
use crate::member::slices::batches;
use crate::wire::{self, Forwarding};
use crate::{Outgoing, Readiness, Settings};

/// The unfinished moves in which this node takes part.
#[derive(Debug, Default)]
pub(crate) struct Moves {
    /// This node's last entries for each move away from it, by the version at which the move began.
    released: BTreeMap<u64, VersionVector>,
    resend_at: Time,
    /// The last entries of previous primaries, by the move's version and that node.
    received: BTreeMap<(u64, u16), Received>,
}

#[derive(Debug)]
struct Received {
    last: VersionVector,
    has_begun: bool,
}

impl FailoverState {
    /// False while the previous primary of a key may have writes that this node lacks.
    pub(crate) fn has_previous_writes(&self, settings: &Settings, tables: &Tables, key: &[u8]) -> bool {
        let (moving, received) = (&tables.homes().moving, &self.moves.received);
        let has_begun = |moving: &Moving| {
            moving.to == Some(settings.node.0)
                && received.get(&(moving.version, moving.from)).is_some_and(|it| it.has_begun)
        };
        moving.is_empty() || moving.get(&tables.of_key(key).name).is_none_or(has_begun)
    }

    fn durable_releases<'a>(
        &'a self,
        replicator: &'a Replicator<batches::Received>,
    ) -> impl Iterator<Item = (u64, &'a VersionVector)> {
        let released = self.moves.released.iter().map(|(version, last)| (*version, last));
        released.filter(|(_, last)| replicator.durable().covers_all(last))
    }

    /// Handles the last entries of a previous primary. They may arrive before this node's catalogue shows the move.
    pub(crate) fn on_released(&mut self, from: NodeId, version: u64, last: VersionVector) {
        let received = &mut self.moves.received;
        if received.len() < RECEIVED_MAX {
            received.entry((version, from.0)).or_insert(Received { last, has_begun: false });
        }
    }

    fn begin_as_new_primary(&mut self, tables: &Tables, replicator: &Replicator<batches::Received>) {
        let mut received = std::mem::take(&mut self.moves.received);
        let moving = &tables.homes().moving;
        received.retain(|&(version, from), _| {
            version > tables.version || moving.values().any(|it| (it.version, it.from) == (version, from))
        });
        for (&(version, from), received) in &mut received {
            // A fence may have reported fewer entries, and the failover would discard the rest.
            received.has_begun |= version <= tables.version
                && !self.is_fenced(tables, NodeId(from))
                && replicator.applied().covers_all(&received.last);
        }
        self.moves.received = received;
    }
}

impl Member {
    /// The tables that have moved away from this node, until the catalogue has its last entry.
    pub fn released_tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        let own = self.tables.homes().moving.iter().filter(|(_, moving)| moving.from == self.settings.node.0);
        own.filter_map(|(table, _)| self.tables.named(table))
    }

    /// The latest entries of a node that this node knows of.
    pub fn known_entries_of(&self, node: NodeId) -> VersionVector {
        let mut known = self.replicator.applied().clone();
        view_of(&self.replicator, node).into_iter().for_each(|view| known.merge(&view.have));
        known.iter().filter(|(replica, _)| replica.node() == node).collect()
    }

    /// True if writes would pause only briefly in a move: `from` can name its last entry, and `to` is healthy and has
    /// `entries`.
    pub fn can_move(&self, now: Time, (from, to): (NodeId, NodeId), entries: &VersionVector) -> bool {
        let me = self.settings.node;
        let readiness = |node| if node == me { Some(self.readiness()) } else { self.readiness_of(now, node) };
        let has_lease =
            |node| if node == me { self.failover.holds_lease() } else { self.failover.leases.lock().asks(now, node) };
        let has_entries =
            |view: PeerView| view.placement >= self.tables.placement_version() && view.have.covers_all(entries);
        readiness(from).is_some_and(|it| matches!(it, Readiness::Ready | Readiness::DiskLow | Readiness::ClockApart))
            && readiness(to) == Some(Readiness::Ready)
            && has_lease(from)
            && has_lease(to)
            && if to == me { self.has_applied(entries) } else { view_of(&self.replicator, to).is_some_and(has_entries) }
    }

    /// The steps that record this node's last entries.
    pub(super) fn release_steps(&self) -> impl Iterator<Item = PrimaryStep> {
        let is_final = |(version, last): &(u64, &VersionVector)| {
            let leaves = |table: &str| self.tables.homes().moving.get(table).is_some_and(|it| it.version == *version);
            self.may_record_last(last.get(self.me), leaves)
        };
        self.failover.durable_releases(&self.replicator).filter(is_final).map(|(version, last)| PrimaryStep::Release {
            from: self.settings.node.0,
            version,
            last: last.iter().map(|(replica, seq)| (replica.0, seq)).collect(),
        })
    }

    /// Advances both sides. Call with each tick.
    pub(super) fn tick_moves(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        let moves = &self.failover.moves;
        if self.tables.homes().moving.is_empty() && moves.released.is_empty() && moves.received.is_empty() {
            return;
        }
        self.note_last_entries();
        self.failover.begin_as_new_primary(&self.tables, &self.replicator);
        if now < self.failover.moves.resend_at {
            return;
        }
        let before = out.len();
        for (version, last) in self.failover.durable_releases(&self.replicator) {
            let is_own = |moving: &&Moving| (moving.version, moving.from) == (version, self.settings.node.0);
            let mut targets: Vec<u16> =
                self.tables.homes().moving.values().filter(is_own).filter_map(|it| it.to).collect();
            targets.dedup();
            let frame = wire::encode_forwarding(&Forwarding::Released { version, last: last.clone() });
            out.extend(targets.into_iter().map(|to| Outgoing::metadata(NodeId(to), frame.clone())));
        }
        if out.len() > before {
            self.failover.moves.resend_at = now + RESEND_EVERY;
        }
    }

    fn note_last_entries(&mut self) {
        let me = self.settings.node;
        let own = self.tables.homes().moving.values().filter(|moving| moving.from == me.0);
        let versions: Vec<u64> = own.map(|moving| moving.version).collect();
        self.failover.moves.released.retain(|version, _| versions.contains(version));
        // A node that has lost its data does not know its last entry.
        if self.health.is_unconfirmed() || self.health.complete().is_err() {
            return;
        }
        for version in versions {
            // Earlier incarnations of this node may have written to the tables too.
            let is_own = |(replica, _): &(ReplicaId, u64)| replica.node() == me;
            let last = || self.replicator.applied().iter().filter(is_own).collect();
            self.failover.moves.released.entry(version).or_insert_with(last);
        }
    }
}

const RESEND_EVERY: Time = Time::from_millis(100);
/// As many as a catalogue can have tables.
const RECEIVED_MAX: usize = 1000;
