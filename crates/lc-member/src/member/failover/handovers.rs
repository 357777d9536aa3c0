//! A primary's side of handovers: before an orderly stop, in a drain, when it cannot write, and to return a table to its home.
//!
//! ```text
//! begin -> the catalogue shows the handover, so no more writes are executed here -> the next primaries have the last entry -> finish
//!                                                       └──── they do not get it in time -> cancel
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_core::{Level, NodeId};
use lc_policy::{Ack, Cause, Handover, Move, PrimaryStep, Table, Tables, TemporaryPrimary};
use lc_repl::{PeerView, Replicator, Time};

use super::promotion::FailoverState;
use crate::member::Member;
use crate::member::slices::batches::Received;
use crate::{Peer, Readiness, Settings};

/// The handover in progress, and the history that keeps tables from moving back and forth.
#[derive(Debug, Default)]
pub(crate) struct Handovers {
    running: Option<Running>,
    /// The last own entry at two recent times, the earlier time first. A peer that has the earlier entry has caught up.
    marks: [(Time, u64); 2],
    /// For each peer, the number of recent failbacks to it that were begun, and the time of the last one.
    attempts: BTreeMap<NodeId, (u32, Time)>,
}

#[derive(Clone, Copy, Debug)]
struct Running {
    version: u64,
    since: Time,
    /// No later own entry has changed the tables.
    last: u64,
}

impl Handovers {
    fn attempts_to(&self, now: Time, node: NodeId) -> u32 {
        let recent = self.attempts.get(&node).filter(|(_, at)| now.saturating_sub(*at) < ATTEMPTS_KEPT_FOR);
        recent.map_or(0, |(count, _)| *count)
    }
}

impl FailoverState {
    /// The healthy peers that may become a table's primary. A table with manual failover moves only in an orderly
    /// stop or in a drain. In a stop it stays within its region, unless it has `ack=in-sync`.
    fn successors<'a>(
        &'a self,
        settings: &'a Settings,
        tables: &'a Tables,
        now: Time,
        table: &'a Table,
        cause: Cause,
    ) -> impl Iterator<Item = &'a Peer> {
        let follows_stop = table.policy.ack == Ack::InSync && cause == Cause::Stop;
        let is_auto = table.policy.failover.is_auto() || self.health.is_draining() || follows_stop;
        settings.peers.iter().filter(move |peer| {
            let is_allowed = match peer.region == settings.region {
                // A neighbour is drained too, even if it has not announced that yet.
                true => (is_auto || cause == Cause::Stop) && !self.health.is_draining(),
                false => {
                    let homes = tables.homes();
                    is_auto
                        && table.is_held_in(&peer.region)
                        && homes.may_become_primary(&table.name, &table.policy, &peer.region, peer.node)
                }
            };
            is_allowed
                && tables.homes().counts(peer.node, table.policy.ack)
                && self.leases.lock().ready_for(now, peer.node).is_some()
        })
    }
}

impl Member {
    /// The steps that the catalogue should record about this node. Call often; a step is returned until the catalogue shows it.
    pub fn primary_steps(&mut self, now: Time) -> Vec<PrimaryStep> {
        self.note_time(now);
        if self.tables.level() < Level::HANDOVER {
            return Vec::new();
        }
        let (last, marks) = (self.write_path.last_seq, &mut self.failover.handovers.marks);
        if now.saturating_sub(marks[1].0) >= CAUGHT_UP_WITHIN {
            *marks = [marks[1], (now, last)];
        }
        let tables = self.tables.clone();
        let handover = match tables.homes().handovers.get(&self.settings.node) {
            Some(handover) => self.continue_handover(now, handover),
            None => self.begin_handover(now),
        };
        let counting = self.count_steps(now).into_iter().map(PrimaryStep::Count);
        self.release_steps().chain(handover).chain(counting).chain(self.report(now).map(PrimaryStep::Report)).collect()
    }

    /// True while a node that is stopping should wait: a handover is in progress, or a peer could take one of its tables.
    pub fn has_tables_to_hand_over(&self, now: Time) -> bool {
        let can_move = |table: &Arc<Table>| {
            self.failover.successors(&self.settings, &self.tables, now, table, Cause::Stop).next().is_some()
        };
        self.tables.level() >= Level::HANDOVER
            && !self.readiness().is_disk_down()
            && self.failover.leases.lock().hears_majority(now, |_| true)
            && (self.tables.homes().handovers.contains_key(&self.settings.node)
                || self.released_tables().next().is_some()
                || self.primary_tables().any(can_move))
    }

    /// True if this node has answered every forwarded write, and every reachable peer has all its entries.
    pub fn is_drained(&self, now: Time) -> bool {
        let has_all = |(node, view): (NodeId, PeerView)| {
            let takes_entries =
                self.failover.leases.lock().readiness_of(now, node).is_some_and(|it| !it.is_disk_down());
            !view.up || !takes_entries || view.have.get(self.me) >= self.write_path.last_seq
        };
        !self.exchange.forwarding.waits_for_journal() && self.replicator.peers().all(has_all)
    }

    /// The tables of which this node is a primary.
    pub fn primary_tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        let (homes, settings) = (self.tables.homes(), &self.settings);
        self.tables.iter().filter(|table| homes.is_primary(&table.name, &table.policy, &settings.region, settings.node))
    }

    /// Whether the catalogue may record `seq` as this node's last entry for the tables that leave it. They keep that
    /// entry from then on, so no failover must be able to discard it in a table that they used to fail over with.
    pub(crate) fn may_record_last(&self, seq: u64, leaves: impl Fn(&str) -> bool) -> bool {
        let (leaving, staying): (Vec<_>, Vec<_>) =
            self.primary_tables().chain(self.released_tables()).partition(|table| leaves(&table.name));
        let is_companion = |table: &Table| leaving.iter().any(|other| other.policy.fails_over_with(&table.policy));
        staying.iter().all(|table| {
            self.commits.outlasts_failover(&self.tables, self.me, &table.name, seq) || !is_companion(table)
        })
    }

    fn begin_handover(&mut self, now: Time) -> Option<PrimaryStep> {
        self.failover.handovers.running = None;
        let has_lasted = self.failover.health.faulty_for(now).is_some_and(|lasted| lasted >= FAULT_LASTS);
        let mut moves = match self.readiness() {
            Readiness::Stopping if self.failover.health.stopping_for(now) >= Some(STOP_ANNOUNCED_WITHIN) => {
                self.moves_away(now, Cause::Stop)
            }
            Readiness::Busy if self.failover.health.is_draining() => self.moves_away(now, Cause::Stop),
            Readiness::DiskLow | Readiness::ClockApart if has_lasted => self.moves_away(now, Cause::Fault),
            Readiness::Ready | Readiness::DiskLow | Readiness::ClockApart => {
                self.tables.homes().temporary.iter().filter_map(|temporary| self.failback(now, temporary)).collect()
            }
            _ => Vec::new(),
        };
        moves.truncate(MOVES_MAX);
        (!moves.is_empty()).then_some(PrimaryStep::BeginHandover { from: self.settings.node.0, moves })
    }

    fn continue_handover(&mut self, now: Time, handover: &Handover) -> Option<PrimaryStep> {
        let (from, version) = (self.settings.node.0, handover.version);
        let targets = || handover.moves.iter().map(|step| NodeId(step.to));
        let Running { since, last, .. } = match self.failover.handovers.running {
            Some(running) if running.version == version => running,
            _ => {
                let handovers = &mut self.failover.handovers;
                let returned =
                    handover.moves.iter().filter(|step| step.cause == Cause::Failback).map(|step| NodeId(step.to));
                let counted = returned.map(|node| (node, (handovers.attempts_to(now, node) + 1, now)));
                let counted: Vec<_> = counted.collect();
                handovers.attempts.extend(counted);
                *handovers.running.insert(Running { version, since: now, last: self.write_path.last_seq })
            }
        };
        // Earlier incarnations of this node may have written to the tables too.
        let has_all = |view: PeerView| {
            let mut own = self.replicator.applied().iter().filter(|(replica, _)| replica.node() == self.settings.node);
            own.all(|(replica, seq)| view.have.get(replica) >= if replica == self.me { last } else { seq })
        };
        let can_begin = |node: NodeId| {
            self.failover.leases.lock().ready_for(now, node).is_some()
                && view_of(&self.replicator, node).is_some_and(has_all)
        };
        // A node that has lost its data does not know its last entry.
        let knows_last = !self.health.is_unconfirmed() && self.health.complete().is_ok();
        let leaves = |table: &str| handover.moves.iter().any(|step| step.table == table);
        let is_final = self.replicator.durable().get(self.me) >= last && self.may_record_last(last, leaves);
        if knows_last && is_final && targets().all(can_begin) {
            return Some(PrimaryStep::FinishHandover { from, version, last: (self.me.0, last) });
        }
        (now.saturating_sub(since) >= CANCEL_AFTER).then_some(PrimaryStep::CancelHandover { from, version })
    }

    /// A move to the best successor for each table that has one.
    fn moves_away(&self, now: Time, cause: Cause) -> Vec<Move> {
        let views: BTreeMap<NodeId, PeerView> = self.replicator.peers().collect();
        let step = |table: &Arc<Table>| {
            let is_home = |peer: &Peer| {
                let mut temporary = self.tables.homes().temporary.iter();
                temporary.any(|it| it.node == self.settings.node && it.home_node == peer.node && it.table == table.name)
            };
            let rank = |peer: &&Peer| {
                let named = table.policy.failover.successors();
                let named = named.iter().position(|name| *name == peer.region).unwrap_or(named.len());
                let rtt = views.get(&peer.node).map(|view| view.rtt);
                (!is_home(peer), peer.region != self.settings.region, named, rtt, peer.node)
            };
            let is_current = |peer: &&Peer| views.get(&peer.node).is_some_and(|view| self.has_caught_up(view, table));
            let best = self
                .failover
                .successors(&self.settings, &self.tables, now, table, cause)
                .filter(is_current)
                .min_by_key(rank)?;
            Some(Move { table: table.name.clone(), to: best.node.0, cause })
        };
        self.primary_tables().filter_map(step).collect()
    }

    /// The move that returns the keys of a home, once the node there has been healthy for long enough.
    fn failback(&self, now: Time, temporary: &TemporaryPrimary) -> Option<Move> {
        if temporary.node != self.settings.node || !temporary.returns {
            return None;
        }
        let (homes, table) = (self.tables.homes(), self.tables.named(&temporary.table)?);
        let is_free = temporary.home == temporary.region
            || homes.may_become_primary(&table.name, &table.policy, &temporary.home, temporary.home_node);
        let to = if is_free { temporary.home_node } else { homes.node_in(&table.name, &temporary.home)?.1 };
        let attempts = self.failover.handovers.attempts_to(now, to);
        let wait = match temporary.after_stop {
            // Restarts are planned, so only a long series of them counts as flapping.
            true => STABLE_AFTER_STOP * 2u32.pow(attempts.saturating_sub(PLANNED_ATTEMPTS).min(DOUBLINGS_MAX)),
            false => STABLE_AFTER_FAILURE * 2u32.pow(attempts.min(DOUBLINGS_MAX)),
        };
        let is_stable = self.failover.leases.lock().ready_for(now, to).is_some_and(|ready| ready >= wait);
        let is_planned = self.tables.preparing().is_some_and(|preparing| preparing.table.name == table.name);
        let is_due = is_stable
            && !is_planned
            && homes.counts(to, table.policy.ack)
            && !self.failover.is_fenced(&self.tables, to)
            && self.has_caught_up(&view_of(&self.replicator, to)?, table);
        is_due.then(|| Move { table: table.name.clone(), to: to.0, cause: Cause::Failback })
    }

    /// True if a peer lags so little that writes would pause only briefly in a handover.
    fn has_caught_up(&self, view: &PeerView, table: &Table) -> bool {
        let has = |(replica, seq): (lc_core::ReplicaId, u64)| {
            view.have.get(replica) >= seq || self.settings.left.contains(&replica.node())
        };
        view.up
            && view.placement >= self.tables.placement_version()
            && view.have.get(self.me) >= self.failover.handovers.marks[0].1
            && self.tables.homes().floors.get(&table.name).is_none_or(|floor| floor.iter().all(has))
    }

    /// True if a message or a lease heartbeat of a peer has arrived within `limit` plus a round trip.
    pub fn was_heard_within(&self, now: Time, node: NodeId, limit: Time) -> bool {
        view_of(&self.replicator, node).filter(|view| view.up).is_some_and(|view| {
            let silences = [view.heard_at.map(|at| now.saturating_sub(at)), self.silent_for(now, node)];
            silences.into_iter().flatten().any(|silence| silence < limit + view.rtt)
        })
    }
}

/// A peer that lags by less than one to two times this has caught up.
const CAUGHT_UP_WITHIN: Time = Time::from_secs(1);
/// Peers that stop at the same moment announce it within a heartbeat interval and a one-way delay.
pub(super) const STOP_ANNOUNCED_WITHIN: Time = Time::from_millis(300);
/// A compaction can take the disk's free space for a moment.
const FAULT_LASTS: Time = Time::from_secs(2);
/// Writes wait during a handover, by default for 2 s in tables with manual failover.
const CANCEL_AFTER: Time = Time::from_secs(2);
const STABLE_AFTER_STOP: Time = Time::from_secs(1);
const STABLE_AFTER_FAILURE: Time = Time::from_secs(10);
const PLANNED_ATTEMPTS: u32 = 8;
/// After a failure the longest wait is about 11 minutes.
const DOUBLINGS_MAX: u32 = 6;
const ATTEMPTS_KEPT_FOR: Time = Time::from_secs(3600);
/// As many as a catalogue can have tables; a command of 128 KiB holds them with the longest names.
const MOVES_MAX: usize = 1000;

pub(super) fn view_of(replicator: &Replicator<Received>, node: NodeId) -> Option<PeerView> {
    replicator.peers().find(|(peer, _)| *peer == node).map(|(_, view)| view)
}
