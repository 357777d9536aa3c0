//! Ack waiters: writes whose clients wait until nodes in several regions or zones have them.
//!
//! The write is done and sent like any other, and only its reply waits. Preparing it everywhere first, as in two-phase commit, would need
//! another node to commit or abort it when its coordinator fails.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Dot, NodeId, ReplicaId, VersionVector};
use lc_db::{AckRequirement, Among, is_among};
use lc_policy::{Ack, Copies, DiscardedRange, Tables};
use lc_repl::{Input, PeerView, Replicator, Time};

use super::Member;
use super::commit::Dependency;
use super::reads::requests::{Delivered, Requests, Settled, Ticket};
use super::slices::batches::Received;
use crate::{Peer, Settings};

/// Writes that wait, grouped by the copies they need, and in each group in the order in which they were executed.
#[derive(Default)]
pub(super) struct AckWaiters {
    pub(super) by_need: BTreeMap<Need, Vec<AckWaiter>>,
}

/// The copies, the regions that count, and how the need follows the nodes that count.
pub(super) type Need = (Copies, Among, Counted);

/// The nodes that are copies of a write.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Counted {
    /// Any node, for keys without a home.
    Any,
    /// The nodes that are not joining.
    Filled,
    /// The same nodes, in a majority of their regions.
    Majority,
    /// The same nodes, in all their regions.
    All,
    /// Every node that counts must have the write.
    InSync,
}

fn need_of(required: &AckRequirement) -> Need {
    let counted = match required.ack {
        Ack::InSync => Counted::InSync,
        _ if !required.has_home => Counted::Any,
        Ack::Majority | Ack::Leases => Counted::Majority,
        Ack::All => Counted::All,
        Ack::Local | Ack::Zones(_) | Ack::Regions(_) => Counted::Filled,
    };
    (required.copies, required.among.clone(), counted)
}

pub(super) struct AckWaiter {
    pub(super) ticket: Ticket,
    pub(super) dot: Dot,
    ack_requirement: AckRequirement,
    /// The reply waits for this too, once the write has its copies.
    dependency: Dependency,
    since: Time,
    deadline: Time,
}

impl AckWaiters {
    /// Extends the timeout of every waiting write.
    pub(super) fn delay(&mut self, by: Time) {
        self.by_need.values_mut().flatten().for_each(|hold| hold.deadline += by);
    }

    /// Settles waiting writes that turn out not to count. Other regions pass over them, and would seem to have them.
    pub(super) fn fail_discarded(&mut self, tables: &Tables, me: ReplicaId, requests: &mut Requests) {
        let discards = tables.homes().discards.values().flatten();
        let own: Vec<DiscardedRange> = discards.filter(|discard| discard.replica == me).copied().collect();
        let mut by_need = std::mem::take(&mut self.by_need);
        for hold in by_need.values_mut().flat_map(|holds| {
            // A write does not say which table it is on, so one on another table may be called unknown, too.
            holds.extract_if(.., |hold| own.iter().any(|discard| discard.has(hold.dot)))
        }) {
            let error = "the primary failed over before another node had the write: the write may have been discarded";
            requests.settle(hold.ticket, Settled::Failed(lc_db::Error::Unknown(error.to_owned())));
        }
        by_need.retain(|_, holds| !holds.is_empty());
        self.by_need = by_need;
    }

    /// Placements have changed: a region that lost a table does not count any more. A write that waits does not say which tables it is on, so a write to
    /// another table may count a region too few.
    pub(super) fn reevaluate_holds(&mut self, settings: &Settings, tables: &Tables, next: &Tables) {
        let moved = next.restricted().iter().filter(|table| {
            let before = tables.named_or_enclosing(&table.name);
            before.policy.placement != table.policy.placement
        });
        let moved: Vec<_> = moved.cloned().collect();
        if moved.is_empty() {
            return;
        }
        let peers = settings.peers.iter().map(|peer| &peer.region);
        let regions: BTreeSet<String> = peers.chain([&settings.region]).cloned().collect();
        for ((need, among, counted), mut holds) in std::mem::take(&mut self.by_need) {
            let stays =
                |region: &&String| is_among(&among, region) && moved.iter().all(|table| table.is_held_in(region));
            let among: Among = Some(regions.iter().filter(stays).cloned().collect());
            holds.iter_mut().for_each(|hold| hold.ack_requirement.among = among.clone());
            self.by_need.entry((need, among, counted)).or_default().extend(holds);
        }
        self.by_need.values_mut().for_each(|holds| holds.sort_by_key(|hold| hold.dot.seq));
    }
}

impl Settings {
    /// The zone of a peer in this region; `None` for this node's own zone, an unknown one, and other regions.
    fn other_zone_of(&self, node: NodeId) -> Option<&str> {
        let peer = self.peers.iter().find(|peer| peer.node == node)?;
        let zone = peer.zone.as_deref().filter(|_| peer.region == self.region)?;
        (zone != self.zone).then_some(zone)
    }

    /// How many zones of this region these nodes are in, this node's own zone among them.
    pub(super) fn zone_count_of(&self, nodes: &[NodeId]) -> usize {
        1 + nodes.iter().filter_map(|&node| self.other_zone_of(node)).collect::<BTreeSet<_>>().len()
    }

    /// The copies that `ack` means for a table with a home while nodes are joining. `None` if it means the usual ones.
    pub(super) fn copies_among_filled(&self, tables: &Tables, ack: Ack, among: &Among) -> Option<Copies> {
        let homes = tables.homes();
        if !matches!(ack, Ack::Majority | Ack::Leases | Ack::All)
            || !homes.uncounted.keys().any(|it| homes.is_joining(*it))
        {
            return None;
        }
        let nodes = self.peers.iter().map(|peer| (peer.node, &peer.region)).chain([(self.node, &self.region)]);
        let filled = nodes.filter(|(node, region)| !homes.is_joining(*node) && is_among(among, region));
        Some(Copies::Regions(ack.needed(filled.map(|(_, region)| region).collect::<BTreeSet<_>>().len())))
    }

    /// How many regions, or zones of this region, these nodes are in.
    fn copy_count(&self, tables: &Tables, need: Copies, holders: &[NodeId]) -> usize {
        match need {
            Copies::Regions(_) => self.region_count_of(tables, holders),
            Copies::Zones(_) => self.zone_count_of(holders),
        }
    }
}

impl Member {
    /// Makes the last write wait for copies in several regions or zones. Its ticket settles once they have reported that they have the write durably, or with an error
    /// when the time is up. The write itself stays, whatever becomes of the ticket.
    pub fn hold(&mut self, now: Time, dot: Dot, ack_requirement: AckRequirement) -> Ticket {
        self.hold_then(now, (dot, ack_requirement), Dependency::default())
    }

    /// Like [`Member::hold`], but the ticket settles only when a dependency is committed as well.
    pub(super) fn hold_then(
        &mut self,
        now: Time,
        (dot, ack_requirement): (Dot, AckRequirement),
        dependency: Dependency,
    ) -> Ticket {
        let ticket = self.exchange.requests.ticket();
        let deadline = now + Time::from_millis(ack_requirement.timeout_ms);
        let need = need_of(&ack_requirement);
        // No peer will report anything if this node is the only copy.
        let is_met = self.held_by(&need) == u64::MAX;
        let hold = AckWaiter { ticket, dot, ack_requirement, dependency, since: now, deadline };
        self.exchange.ack_waiters.by_need.entry(need).or_default().push(hold);
        self.replicate(now, Input::Hurry { seq: dot.seq }, &mut Vec::new());
        if is_met {
            self.release_holds(now);
        }
        ticket
    }

    /// Whether there are as many copies of this node's last write as promised.
    pub(crate) fn has_copies(&self, ack_requirement: &AckRequirement) -> bool {
        self.held_by(&need_of(ack_requirement)) >= self.write_path.last_seq
    }

    /// The number of reachable nodes that have these writes on disk, among those whose region `counts`.
    pub fn replica_count(&self, writes: &VersionVector, counts: &dyn Fn(&str) -> bool) -> Result<usize, lc_db::Error> {
        // Other nodes pass over a discarded write, and would seem to have it.
        let mut discards = self.tables.homes().discards.values().flatten();
        if discards.any(|discard| discard.has(Dot::new(discard.replica, writes.get(discard.replica)))) {
            return Err(lc_db::Error::Unknown("a failover may have discarded a write of this connection".to_owned()));
        }
        let has_writes = |(node, view): &(NodeId, PeerView)| {
            let is_excluded = self.tables.homes().excludes(self.settings.node, *node);
            view.up
                && !is_excluded
                && counts(self.region_of(*node))
                && is_whole_at(&self.tables, view)
                && view.have.covers_all(writes)
        };
        Ok(self.replicator.peers().filter(has_writes).count())
    }

    /// Settles every write that enough regions have, after a peer has reported what it has.
    pub(super) fn release_holds(&mut self, now: Time) {
        let mut by_need = std::mem::take(&mut self.exchange.ack_waiters.by_need);
        for (whole_need @ (need, among, _), holds) in &mut by_need {
            let reached = self.held_by(whole_need);
            let ready = holds.iter().take_while(|hold| hold.dot.seq <= reached).count();
            for hold in holds.drain(..ready) {
                let regions = holders(&self.settings, &self.tables, &self.replicator, hold.dot, *need, among);
                let waited = now.saturating_sub(hold.since);
                let copies = self.settings.copy_count(&self.tables, *need, &regions);
                let delivered = Delivered { regions, copies, waited, ..Delivered::default() };
                self.acknowledge(now, hold.ticket, hold.dependency, delivered);
            }
        }
        by_need.retain(|_, holds| !holds.is_empty());
        self.exchange.ack_waiters.by_need = by_need;
    }

    /// Settles writes whose time is up with an error.
    pub(super) fn expire_holds(&mut self, now: Time) {
        // The node for which a write has waited may have stopped counting.
        self.release_holds(now);
        let mut by_need = std::mem::take(&mut self.exchange.ack_waiters.by_need);
        for holds in by_need.values_mut() {
            let (late, left): (Vec<_>, Vec<_>) =
                std::mem::take(holds).into_iter().partition(|hold| hold.deadline <= now);
            *holds = left;
            for hold in late {
                let holders = holders(
                    &self.settings,
                    &self.tables,
                    &self.replicator,
                    hold.dot,
                    hold.ack_requirement.copies,
                    &hold.ack_requirement.among,
                );
                let have = self.settings.copy_count(&self.tables, hold.ack_requirement.copies, &holders);
                let waited = now.saturating_sub(hold.since);
                let error = lc_db::Error::NoAck {
                    have: have as u16,
                    need: hold.ack_requirement.copies.count() as u16,
                    ack: hold.ack_requirement.ack.to_string().into(),
                    waited_ms: waited.as_millis() as u32,
                };
                let delivered = Delivered { regions: holders, copies: have, waited, ..Delivered::default() };
                self.exchange.requests.settle(hold.ticket, Settled::NotHeld(error, delivered));
            }
        }
        by_need.retain(|_, holds| !holds.is_empty());
        self.exchange.ack_waiters.by_need = by_need;
    }

    /// The highest sequence number of this replica of which there are as many copies as needed, its own included.
    fn held_by(&self, &(need, ref among, counted): &Need) -> u64 {
        let (settings, homes) = (&self.settings, self.tables.homes());
        let views = || self.replicator.peers().filter(|(_, view)| is_whole_at(&self.tables, view));
        // A region outside of `among` hears of the write, but gets none of its contents.
        let awaited = settings.peers.iter().filter(|peer| {
            counted != Counted::Any
                && homes.awaits(peer.node, counted == Counted::InSync)
                && is_among(among, &peer.region)
        });
        let last_at = |peer: &Peer| views().find(|(node, _)| *node == peer.node).map_or(0, |it| it.1.have.get(self.me));
        let at_awaited = awaited.map(last_at).min().unwrap_or(u64::MAX);
        let need = match counted {
            Counted::InSync => return at_awaited,
            Counted::Majority => settings.copies_among_filled(&self.tables, Ack::Majority, among).unwrap_or(need),
            Counted::All => settings.copies_among_filled(&self.tables, Ack::All, among).unwrap_or(need),
            Counted::Any | Counted::Filled => need,
        };
        // A failover does not wait for an excluded or joining node, so a copy there would not survive it.
        let is_copy =
            |node: NodeId| !homes.excludes(settings.node, node) && (counted == Counted::Any || !homes.is_joining(node));
        let own_place = if let Copies::Regions(_) = need { settings.region.as_str() } else { settings.zone.as_str() };
        let mut by_place: BTreeMap<&str, u64> =
            is_copy(settings.node).then_some((own_place, u64::MAX)).into_iter().collect();
        for (node, view) in views().filter(|(node, _)| is_copy(*node) && is_among(among, self.region_of(*node))) {
            let place = match need {
                Copies::Regions(_) => Some(self.region_of(node)),
                Copies::Zones(_) => settings.other_zone_of(node),
            };
            let Some(place) = place else { continue };
            let reached = by_place.entry(place).or_default();
            *reached = (*reached).max(view.have.get(self.me));
        }
        let mut reached: Vec<u64> = by_place.into_values().collect();
        reached.sort_unstable_by(|a, b| b.cmp(a));
        reached.get(need.count().saturating_sub(1)).copied().unwrap_or(0).min(at_awaited)
    }
}

/// Whether a peer has all of each write that its vector covers: it goes by no placement that is unknown here.
pub(crate) fn is_whole_at(tables: &Tables, view: &PeerView) -> bool {
    view.placement <= tables.version
}

/// Nodes that have a write durably, this one first. Where zones are needed, only those of this region count.
fn holders(
    settings: &Settings,
    tables: &Tables,
    replicator: &Replicator<Received>,
    dot: Dot,
    need: Copies,
    among: &Among,
) -> Vec<NodeId> {
    let is_near = |node: NodeId| matches!(need, Copies::Regions(_)) || settings.other_zone_of(node).is_some();
    let is_excluded = |node: NodeId| tables.homes().excludes(settings.node, node);
    let counts =
        |node: NodeId| is_among(among, settings.region_of(tables, node)) && is_near(node) && !is_excluded(node);
    let holds = |(node, view): &(NodeId, PeerView)| view.have.covers(dot) && counts(*node) && is_whole_at(tables, view);
    let others = replicator.peers().filter(holds).map(|(node, _)| node);
    std::iter::once(settings.node).chain(others).collect()
}
