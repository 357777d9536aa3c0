//! Writes left behind by nodes that were removed from the cluster.
//!
//! A failed region may have had the only complete copy of its last writes, or of another region's. The other regions
//! have these writes without the parts that their placements exclude, and a region that needs such a part waits for it.
//! No region will ever have more once every other node has reported, under the placements since the removal, that it
//! lacks the write or has no other part of it. Then every node applies the incomplete write, and the writes that depend
//! on it can follow.
//!
//! The same holds for the lost disk of a reinitialized node. But a backup may have more, so that node applies an
//! incomplete write only if its operator says so, and the others only after it.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Dot, Level, NodeId, ReplicaId, VersionVector};
use lc_crdt::Entry;
use lc_journal::{Journal, Position};
use lc_policy::Tables;
use lc_repl::{Replicator, Time, Told};

use crate::identity::SEQ_SKIP;
use crate::member::slices::batches::Received;
use crate::member::{Health, Member};
use crate::placement::{self, Alone};
use crate::settings::{Peer, Settings};

/// The incomplete writes of removed nodes.
#[derive(Debug, Default)]
pub(crate) struct Departed {
    /// Writes that arrived incomplete, from senders that have no other parts under the current placements.
    partly: BTreeMap<Dot, Partly>,
    /// The total size of these writes in bytes.
    bytes: usize,
    /// This node reports its placement version once the journal is durable up to here. Before that, it might report a
    /// write as missing that it has.
    told_after: Position,
    /// When nodes or placements changed last.
    changed: Option<Time>,
    /// Since when all other nodes have been reachable.
    together: Option<Time>,
    /// Whether a node has been reinitialized, in a cluster whose nodes all know this rule.
    has_new_disk: bool,
}

#[derive(Debug)]
struct Partly {
    from: BTreeSet<NodeId>,
    /// The write with the parts that all of these senders have together.
    entry: Entry,
    bytes: usize,
}

impl Departed {
    /// Whether the only whole copy of a write may have been lost with a node or its disk.
    pub(crate) fn may_have_lost_parts(&self, settings: &Settings) -> bool {
        self.has_new_disk || !settings.left.is_empty()
    }

    fn note(&mut self, from: NodeId, entry: &Entry, bytes: usize) {
        let new = || Partly { from: BTreeSet::new(), entry: entry.clone(), bytes: 0 };
        let partly = self.partly.entry(entry.dot).or_insert_with(new);
        if !partly.from.insert(from) {
            return;
        }
        placement::unite(&mut partly.entry, entry);
        partly.bytes += bytes;
        self.bytes += bytes;
        while self.bytes > PARTLY_BYTES_MAX && self.partly.len() > 1 {
            let last = self.partly.pop_last().map_or(0, |(_, partly)| partly.bytes);
            self.bytes -= last;
        }
    }

    /// Forgets writes that have been applied, in dot order, to free memory for the writes that are still awaited.
    fn forget(&mut self, applied: &VersionVector) {
        while let Some(first) = self.partly.first_entry().filter(|first| applied.covers(*first.key())) {
            self.bytes -= first.remove().bytes;
        }
    }

    /// Whether an operator has accepted the loss of the parts that this write lacks.
    fn may_give_up(&self, settings: &Settings, replicator: &Replicator<Received>, partly: &Partly) -> bool {
        let origin = partly.entry.dot.replica;
        let is_replaced = || replicator.peers().any(|(node, it)| node == origin.node() && it.replica > Some(origin));
        settings.gives_up_lost_writes
            || !settings.left.is_empty() && (origin.node() != settings.node || !self.has_new_disk)
            || partly.from.contains(&origin.node()) && is_replaced()
    }

    /// Whether this node may report its placement version.
    pub(crate) fn knows_what_it_has(&self, journal: &Journal) -> bool {
        journal.durable() >= self.told_after
    }
}

/// The first write of this node's lost data directory that it lacks.
fn first_loss(member: &Member) -> Option<Dot> {
    if member.tables.level() < Level::APPLICATIONS {
        return None;
    }
    let (applied, mut elsewhere) = (member.replicator.applied(), VersionVector::new());
    member.replicator.peers().for_each(|(_, peer)| elsewhere.merge(&peer.have));
    let is_earlier = |replica: ReplicaId| replica.node() == member.settings.node && replica < member.me;
    let (replica, _) = elsewhere.iter().find(|&(replica, seq)| is_earlier(replica) && seq > applied.get(replica))?;
    Some(Dot::new(replica, applied.get(replica) + 1))
}

impl Settings {
    /// Whether this region holds all tables of every other region, except for tables that only that region has.
    fn can_refill_everybody(&self, tables: &std::sync::Arc<Tables>) -> bool {
        let Settings { region: here, peers, .. } = self;
        let regions = || self.regions();
        peers.iter().all(|peer| Alone::of(tables, &peer.region, regions()).can_refill_others(here, &peer.region))
    }
}

impl Health {
    /// Serves no client until this write is applied.
    pub(super) fn report_lost_write(&mut self, settings: &Settings, tables: &Tables, dot: Dot) {
        let held = tables.restricted().iter().filter(|table| table.is_held_in(&settings.region));
        let names = Vec::from_iter(held.map(|table| table.name.as_str())).join(", ");
        let why = format!(
            "it lacks writes to restricted tables ({names}) that no other node has. If there is a newer backup of this \
             node, stop it, run `lightcone restore` and reinitialize it again. To go on without those writes, start it \
             once with --give-up-lost-writes"
        );
        self.lost_writes = Some((dot, why));
    }
}

impl Member {
    /// Nodes left or placements changed, so all reports about incomplete writes are outdated. Waiting entries are
    /// dropped, because the failed node itself may have sent them, and no other region could rely on that. A region
    /// that has such an entry durably sends it again.
    pub(crate) fn departed_changed(&mut self) {
        let (told_after, has_new_disk) =
            (self.write_path.journal.appended(), self.state_transfer.departed.has_new_disk);
        self.state_transfer.departed = Departed { told_after, has_new_disk, ..Departed::default() };
        if !self.settings.left.is_empty() {
            self.replicator.retain_waiting(|_| false);
        }
    }

    /// Records whether all other nodes are reachable, and forgets writes that have been applied. Call often.
    pub(crate) fn look_at_departed(&mut self) {
        self.state_transfer.departed.forget(self.replicator.applied());
        self.health.lost_writes.take_if(|(dot, _)| self.replicator.applied().covers(*dot));
        // It takes seconds to learn whether such writes are lost. Until then, clients must not see the rows without them.
        let may_lack = self.incarnation() > 0 && !self.tables.restricted().is_empty();
        self.health.awaits_own_writes =
            may_lack && first_loss(self).is_some() && self.settings.has_something_alone(&self.tables);
        let is_new = |replica: ReplicaId| replica.incarnation() > 0;
        if !self.state_transfer.departed.has_new_disk && !self.tables.restricted().is_empty() {
            let mut replicas = self.replicator.peers().filter_map(|(_, peer)| peer.replica).chain([self.me]);
            self.state_transfer.departed.has_new_disk =
                self.tables.level() >= Level::APPLICATIONS && replicas.any(is_new);
        }
        self.state_transfer.departed.together = is_everybody_there(&self.settings, &self.replicator)
            .then(|| self.state_transfer.departed.together.unwrap_or(self.state_transfer.now));
    }

    /// Completes a write that arrived without parts that this region needs. Returns the whole write, assembled from
    /// several regions, or the remaining parts if no node has more. `None` if some node may have more.
    pub(crate) fn all_there_is(&mut self, from: NodeId, entry: &Entry, bytes: usize) -> Option<Entry> {
        let (dot, region) = (entry.dot, &self.settings.region);
        if !self.state_transfer.departed.may_have_lost_parts(&self.settings) {
            return None;
        }
        if !placement::is_all_there_is(entry, &self.tables, region) {
            self.replicator.ask_everybody(dot.replica);
            return None;
        }
        if self.replicator.applied().covers(dot) {
            return Some(entry.clone());
        }
        self.state_transfer.departed.note(from, entry, bytes);
        let partly = self.state_transfer.departed.partly.get(&dot)?;
        let whole = !placement::lacks_for(&partly.entry, &self.tables, region);
        if !whole && !self.is_all_that_is_left(dot, partly) {
            self.replicator.ask_everybody(dot.replica);
            return None;
        }
        if !whole && !self.state_transfer.departed.may_give_up(&self.settings, &self.replicator, partly) {
            if self.incarnation() > 0 {
                self.health.report_lost_write(&self.settings, &self.tables, dot);
            }
            self.replicator.ask_everybody(dot.replica);
            return None;
        }
        self.counters.entries_incomplete += u64::from(!whole);
        Some(partly.entry.clone())
    }

    /// The first write of this node's lost data directory that it lacks, unless its operator has given those up.
    pub(super) fn first_unaccepted_loss(&self) -> Option<Dot> {
        first_loss(self).filter(|_| !self.settings.gives_up_lost_writes)
    }

    /// Whether every other node has reported that it has no other part of a write.
    fn is_all_that_is_left(&self, dot: Dot, partly: &Partly) -> bool {
        let (region, placed) = (&self.settings.region, self.tables.placement_version());
        let has_no_more = |peer: &Peer| match self.replicator.told_of(peer.node, dot, placed) {
            Some(Told::Lacks) => true,
            Some(Told::HasRecords) => placement::is_without(&partly.entry, &self.tables, &peer.region, region),
            Some(Told::Has) => partly.from.contains(&peer.node),
            None => false,
        };
        // An unreachable peer may have received the whole entry after it last reported it missing.
        let lasts = |since: Time| self.state_transfer.now.saturating_sub(since) >= KNOWN_WITHIN;
        self.state_transfer.departed.together.is_some_and(lasts) && self.settings.peers.iter().all(has_no_more)
    }

    /// Counts the incomplete writes of removed nodes when a state transfer replaces them. The transferred records lack
    /// the tables that only this region stores.
    pub(crate) fn count_departed(&mut self, adopted: &[(ReplicaId, u64)]) {
        if !self.settings.has_something_alone(&self.tables) {
            return;
        }
        for (replica, seq) in adopted.iter().filter(|(replica, _)| self.settings.left.contains(&replica.node())) {
            // Sequence numbers that a crash skipped were never written.
            self.counters.entries_incomplete += (seq - self.replicator.applied().get(*replica)) % SEQ_SKIP;
        }
    }

    /// Stops waiting for a removed node's writes that arrived only partly, as records: some ranges include writes that
    /// no journal has, or a crash lost records on which local writes depend. The writes count as applied from now on,
    /// and the other regions fetch records from here. Two regions that do this at once must not seem to have the same
    /// writes, so each raises the vector to its own sequence number, which no other node will ever use.
    pub(crate) fn close_departed(&mut self, now: Time) {
        let changed = *self.state_transfer.departed.changed.get_or_insert(now);
        if self.settings.left.is_empty() || self.state_transfer.is_even() || now.saturating_sub(changed) < KNOWN_WITHIN
        {
            return;
        }
        let (ranges, applied) = (&self.state_transfer.ranges, self.replicator.applied());
        let owed = ranges.owed();
        let mut begun = owed.clone();
        if ranges.progress().is_none() {
            begun.merge(&ranges.seen(applied));
        }
        let is_left = |&(replica, seq): &(ReplicaId, u64)| {
            seq > applied.get(replica)
                && self.settings.left.contains(&replica.node())
                && is_nowhere_else(&self.settings, &self.tables, &self.replicator, replica)
        };
        let begun: Vec<(ReplicaId, u64)> = begun.iter().filter(is_left).collect();
        if begun.is_empty() || !self.settings.can_refill_everybody(&self.tables) {
            return;
        }
        let mut applied = applied.clone();
        let own = |seq: u64| own_seq_after(self.settings.node, seq);
        begun.into_iter().for_each(|(replica, seq)| applied.raise(replica, own(seq)));
        if !owed.is_empty() {
            // No region can restore the records that the crash lost.
            self.state_transfer.ranges.interrupted(&self.records);
            self.leave_to_journal(&applied);
        }
        self.caught(applied);
    }

    /// Stops waiting for removed nodes' writes that only a remote node has, in the way of [`Member::close_departed`].
    /// Returns false if another node may have some of them, or could not fetch its records from here.
    pub(crate) fn skip_departed(&mut self, lost: &VersionVector) -> bool {
        let lasts = |since: Time| self.state_transfer.now.saturating_sub(since) >= KNOWN_WITHIN;
        let may_skip = self.state_transfer.departed.together.is_some_and(lasts)
            && lost.iter().all(|(replica, _)| is_nowhere_else(&self.settings, &self.tables, &self.replicator, replica))
            && self.settings.can_refill_everybody(&self.tables);
        if may_skip {
            let mut applied = self.replicator.applied().clone();
            lost.iter().for_each(|(replica, seq)| applied.raise(replica, own_seq_after(self.settings.node, seq)));
            self.caught(applied);
        }
        may_skip
    }
}

/// A sequence number above `seq` that no other node chooses. Nodes up to 63 take their id as the remainder modulo 64,
/// and the others share the remainder 0.
fn own_seq_after(node: NodeId, seq: u64) -> u64 {
    let (id, short_ids) = (u64::from(node.0), u64::from(NodeId::SHORT_MAX) + 1);
    let (step, remainder) =
        if id < short_ids { (short_ids, id) } else { (short_ids * (u64::from(NodeId::MAX) + 1), short_ids * id) };
    (seq / step + 1) * step + remainder
}

/// Within this time every reachable node has learned of a change and reported its entries. Without restricted
/// placements, nothing else shows which nodes know of a removal.
const KNOWN_WITHIN: Time = Time::from_secs(5);
/// Bytes of incomplete writes that are remembered. The latest writes are forgotten first, and sent again.
const PARTLY_BYTES_MAX: usize = 16 << 20;

pub(crate) fn is_everybody_there(settings: &Settings, replicator: &Replicator<Received>) -> bool {
    settings.peers.iter().all(|peer| replicator.is_up(peer.node))
}

/// Whether every other node is reachable, and has reported since the removal that it has no more of a replica's
/// writes than this node.
fn is_nowhere_else(
    settings: &Settings,
    tables: &Tables,
    replicator: &Replicator<Received>,
    replica: ReplicaId,
) -> bool {
    let next = Dot::new(replica, replicator.applied().get(replica) + 1);
    let placed = tables.placement_version();
    let lacks = |node: NodeId| replicator.told_of(node, next, placed) == Some(Told::Lacks);
    is_everybody_there(settings, replicator) && settings.peers.iter().all(|peer| lacks(peer.node))
}
