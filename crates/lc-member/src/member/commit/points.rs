//! Commit points: for each rule and replica, the last entry that has enough copies.
//!
//! An entry's origin counts the copies, and reports its commit point. Another node cannot always do that itself: the
//! origin may have excluded a peer in a catalogue that this node does not have yet, and a failover does not wait for an
//! excluded peer. So a count of another node's entries is certain only in these cases:
//!
//! - The cluster is too small for exclusions, and every node counts as a copy.
//! - Every node has the entry.
//! - No failover can discard the entry any more: it is below a table's floor, or its origin has a new incarnation.

use std::collections::BTreeMap;

use lc_core::{Dot, Level, NodeId, ReplicaId, VersionVector};
use lc_db::is_among;
use lc_policy::{Copies, Tables};
use lc_repl::Replicator;

use super::Commits;
use crate::Settings;
use crate::member::Member;
use crate::member::ack_waiters::is_whole_at;
use crate::member::slices::batches::Received;
use crate::wire::CommitRule;

/// The commit points under one rule. They never decrease.
#[derive(Default)]
pub(super) struct Points {
    /// These entries are committed.
    pub certain: VersionVector,
    /// These entries have enough copies by this node's count.
    pub counted: VersionVector,
}

/// A node of the cluster, and its durable entries.
struct Holder<'a> {
    node: NodeId,
    region: &'a str,
    zone: Option<&'a str>,
    have: VersionVector,
}

impl Settings {
    /// True if this node may rely on its own count of other nodes' entries. Below level 13 no node reports its commit
    /// points.
    pub(super) fn can_count_for_others(&self, tables: &Tables) -> bool {
        self.peers.len() < PEERS_FOR_EXCLUSION && tables.homes().uncounted.is_empty()
            || tables.level() < Level::CONSENSUS
    }
}

impl Commits {
    /// Whether an entry of this node has so many copies that no failover of a table can discard it any more. Unlike a
    /// commit, this does not wait for read leases.
    pub(crate) fn outlasts_failover(&self, tables: &Tables, me: ReplicaId, table: &str, seq: u64) -> bool {
        let points = self.guards.get(table).and_then(|guard| self.points.get(&guard.rule));
        self.is_reached(tables, table, Dot::new(me, seq)) || points.is_some_and(|points| seq <= points.counted.get(me))
    }
}

impl Member {
    /// Advances the commit points by the vectors that this node knows.
    pub(super) fn count_copies(&mut self) {
        let mut all = std::mem::take(&mut self.commits.points);
        let (holders, mut replicas) =
            (holders_of_entries(&self.settings, &self.tables, &self.replicator), VersionVector::new());
        holders.iter().for_each(|holder| replicas.merge(&holder.have));
        for (rule, points) in &mut all {
            for (replica, last) in replicas.iter() {
                if points.certain.get(replica) < last {
                    let (certain, counted) = self.count(rule, replica, &holders);
                    points.certain.raise(replica, certain.min(last));
                    points.counted.raise(replica, counted.min(last));
                }
            }
        }
        self.commits.points = all;
    }

    /// The last entry of a replica that is certainly committed, and the last one that has enough copies.
    fn count(&self, rule: &CommitRule, replica: ReplicaId, holders: &[Holder<'_>]) -> (u64, u64) {
        let (homes, origin) = (self.tables.homes(), replica.node());
        let outlives_leases = !rule.has_leases || self.commits.leases.knows_holders();
        let Some(home) = holders.iter().find(|holder| holder.node == origin).map(|holder| holder.region) else {
            // The node was removed, so its entries are final.
            return (if outlives_leases { u64::MAX } else { 0 }, u64::MAX);
        };
        let is_own = replica == self.me;
        let is_final = !is_own && (origin == self.settings.node || replica < homes.replica_of(origin));
        let last_at = |holder: &Holder<'_>| match holder.node {
            // A node sends only entries that are durable there.
            node if node == origin && !is_own && !is_final => u64::MAX,
            // The fence's report may lack entries that a state transfer has brought since.
            node if node == self.settings.node && !is_final && self.failover.is_fenced(&self.tables, origin) => 0,
            _ => holder.have.get(replica),
        };
        let holders = || holders.iter().filter(|holder| is_among(&rule.among, holder.region));
        let counts = |node: NodeId| is_final || !homes.excludes(origin, node) && !homes.is_joining(node);
        let counting = || holders().filter(|holder| counts(holder.node));
        let is_awaited =
            |node: NodeId| homes.awaits(node, rule.is_in_sync) || rule.is_in_sync && node == self.settings.node;
        let at_awaited = holders().filter(|holder| is_awaited(holder.node)).map(last_at).min().unwrap_or(u64::MAX);
        let in_regions = |count| reached_in(count, counting().map(|holder| (holder.region, last_at(holder))));
        let (as_required, counted) = match rule.copies {
            _ if rule.is_in_sync => (u64::MAX, u64::MAX),
            Copies::Regions(count) => (in_regions(count), in_regions(count)),
            Copies::Zones(count) => {
                let at_home = counting().filter(|holder| holder.region == home);
                let in_zones = reached_in(count, at_home.filter_map(|holder| Some((holder.zone?, last_at(holder)))));
                // A copy in another region survives whatever copies in other zones survive.
                (in_zones, in_zones.max(in_regions(2)))
            }
        };
        let (as_required, counted) = (as_required.min(at_awaited), counted.min(at_awaited));
        let everywhere = holders().map(last_at).min().unwrap_or(0).min(counted);
        let certain = match (is_own, rule.has_leases) {
            (true, true) => as_required.min(self.commits.reached_by_lease_holders(&self.settings, rule)),
            _ if is_final && outlives_leases => counted,
            (_, false) if self.settings.can_count_for_others(&self.tables) => counted,
            (true, false) => as_required,
            (false, _) => 0,
        };
        (certain.max(everywhere), counted)
    }
}

/// The last entry that `count` different places have.
fn reached_in<'a>(count: usize, copies: impl Iterator<Item = (&'a str, u64)>) -> u64 {
    let mut copies: Vec<(&str, u64)> = copies.collect();
    copies.sort_unstable_by(|a, b| b.cmp(a));
    copies.dedup_by_key(|(place, _)| *place);
    copies.sort_unstable_by_key(|(_, last)| std::cmp::Reverse(*last));
    copies.get(count.saturating_sub(1)).map_or(0, |(_, last)| *last)
}

/// A primary with fewer peers excludes none of them.
const PEERS_FOR_EXCLUSION: usize = 3;

fn holders_of_entries<'a>(
    settings: &'a Settings,
    tables: &'a Tables,
    replicator: &'a Replicator<Received>,
) -> Vec<Holder<'a>> {
    // A peer that knows of a later failover skips the discarded entries, and would seem to have them.
    let views = replicator.peers().filter(|(_, view)| is_whole_at(tables, view));
    let mut vectors: BTreeMap<NodeId, VersionVector> = views.map(|(node, view)| (node, view.have)).collect();
    let (node, zone, have) = (settings.node, Some(settings.zone.as_str()), replicator.durable().clone());
    let peers = settings.peers.iter().map(|peer| Holder {
        node: peer.node,
        region: &peer.region,
        zone: peer.zone.as_deref(),
        have: vectors.remove(&peer.node).unwrap_or_default(),
    });
    peers.chain([Holder { node, region: &settings.region, zone, have }]).collect()
}

#[cfg(test)]
mod tests {
    use super::reached_in;

    #[test]
    fn a_place_counts_once_and_with_its_best_copy() {
        let copies = [("a", 9), ("b", 2), ("a", 8), ("c", 3), ("b", 5)];
        assert_eq!([1, 2, 3, 4].map(|count| reached_in(count, copies.into_iter())), [9, 5, 3, 0]);
    }
}
