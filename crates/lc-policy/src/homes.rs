//! The primaries of home regions, as the data path sees them, and their failover.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::{Dot, NodeId, ReplicaId, VersionVector};

use crate::{
    DEFAULT_TABLE, Handover, Home, Moving, Policy, RemoteCutoff, TemporaryPrimary, Uncounted, Witnesses, Writers,
    parent_of,
};

/// The primaries of home regions, and the entries at which they start.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Homes {
    /// The primary of each region.
    pub nodes: BTreeMap<String, NodeId>,
    /// Whether the cluster has exactly one node.
    pub is_single_node: bool,
    /// For a table and a region: the primary that replaced the region's first one.
    pub seats: BTreeMap<String, BTreeMap<String, NodeId>>,
    /// For tables whose keys name their home: the regions that replace others, which have failed or left the cluster.
    pub heirs: BTreeMap<String, BTreeMap<String, String>>,
    /// For tables with homes: a primary must have applied what its predecessors committed. Where every region accepts writes again, late writes are merged.
    pub floors: BTreeMap<String, VersionVector>,
    /// For each table, the writes that former primaries committed after a failover.
    pub discards: BTreeMap<String, Vec<DiscardedRange>>,
    /// For each table how many of its first `discards` are from before it had hash tags, and so do not concern tagged keys.
    pub untagged_discards: BTreeMap<String, usize>,
    /// Where the late writes of remote nodes begin, oldest first.
    pub remote_cutoffs: Vec<RemoteCutoff>,
    /// For each consensus table the last entries from before it became one, which may have been acknowledged by fewer regions.
    pub before_consensus: BTreeMap<String, VersionVector>,
    /// Nodes whose place another one takes by itself when they are lost.
    pub replaceable: BTreeSet<NodeId>,
    /// The incarnation of each node that was restored or renewed. Other nodes have incarnation 0.
    pub incarnations: BTreeMap<NodeId, u16>,
    /// For nodes that were or may be about to be replaced.
    pub rounds: BTreeMap<NodeId, Round>,
    /// The handovers in progress, by the present primary.
    pub handovers: BTreeMap<NodeId, Handover>,
    /// The tables whose previous primary may still be executing writes, and whose floors lack its last entry.
    pub moving: BTreeMap<String, Moving>,
    /// The latest report of each node.
    pub witnesses: BTreeMap<NodeId, Witnesses>,
    /// The nodes that do not count as copies.
    pub uncounted: BTreeMap<NodeId, Uncounted>,
    /// For each of these nodes, the primaries that have yet to confirm its return.
    pub confirmers: BTreeMap<NodeId, BTreeSet<NodeId>>,
    /// The nodes that stand in for the usual primary of a home, by table and home.
    pub temporary: Vec<TemporaryPrimary>,
    /// For tables whose `writers` dial names a temporary primary's region: the regions that it named before.
    pub declared: BTreeMap<String, Vec<String>>,
    /// Restored tables that have no primary yet, each with the condition that it waits for, in words.
    pub waiting: BTreeMap<String, String>,
    /// Whether the waiting tables refuse reads too, because the backups are from different moments.
    pub hides_waiting: bool,
    /// Restored writes that some node lacks, each with the reason for which such a node refuses its clients.
    pub unmerged: Vec<(VersionVector, String)>,
    /// When this shard was restored, Unix ms; 0 for never. Its catalogue has counted versions from the start since.
    pub restored_ms: u64,
}

/// Writes that are discarded, because the primary that committed them had been replaced.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DiscardedRange {
    /// The replica that executed them.
    pub replica: ReplicaId,
    /// Its last write that counts.
    pub after: u64,
    /// The last one that does not. A node that hears of its loss passes over the rest.
    pub upto: u64,
}

impl DiscardedRange {
    /// Whether a write is one of these.
    pub fn has(&self, dot: Dot) -> bool {
        dot.replica == self.replica && (self.after + 1..=self.upto).contains(&dot.seq)
    }
}

/// One attempt to replace a primary.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Round {
    /// Grows with each attempt.
    pub number: u64,
    /// Whether an operator has asked for it.
    pub is_asked: bool,
    /// Nodes that take none of its writes until the round is over.
    pub fenced: BTreeSet<NodeId>,
    /// Whether these are enough for another node to take the place, for some table.
    pub is_enough: bool,
}

impl Homes {
    /// The replica as which a node writes now. It may not have written anything yet.
    pub fn replica_of(&self, node: NodeId) -> ReplicaId {
        ReplicaId::new(node, self.incarnations.get(&node).copied().unwrap_or(0))
    }

    /// A table's primary in a region.
    pub fn node_in<'a>(&'a self, table: &str, region: &str) -> Option<(&'a str, NodeId)> {
        let (region, first) = self.nodes.get_key_value(region)?;
        let seat = self.seats.get(table).and_then(|seats| seats.get(region));
        Some((region, *seat.unwrap_or(first)))
    }

    /// True if `node`, which is in `region`, is the primary of some keys of a table.
    pub fn is_primary(&self, table: &str, policy: &Policy, region: &str, node: NodeId) -> bool {
        self.has_keys(table, policy, region) && self.node_in(table, region).is_some_and(|(_, primary)| primary == node)
    }

    /// True if `node`, which is in `region`, can take keys of a table from another region. A region has one primary for each table.
    pub fn may_become_primary(&self, table: &str, policy: &Policy, region: &str, node: NodeId) -> bool {
        !self.has_keys(table, policy, region) || self.is_primary(table, policy, region, node)
    }

    /// True if a region executes the writes of some keys of a table.
    fn has_keys(&self, table: &str, policy: &Policy, region: &str) -> bool {
        match &policy.writers {
            Writers::Home(Home::Segment(_)) => {
                let has_own_or_inherited = |heirs: &BTreeMap<String, String>| {
                    !heirs.contains_key(region) || heirs.values().any(|heir| heir == region)
                };
                policy.placement.holds(region) && self.heirs.get(table).is_none_or(has_own_or_inherited)
            }
            Writers::Home(home) => home.named().iter().any(|name| name == region),
            _ => false,
        }
    }

    /// True if `node` is handing a table over, and so executes none of its writes.
    pub fn is_handing_over(&self, node: NodeId, table: &str) -> bool {
        self.handovers.get(&node).is_some_and(|handover| handover.moves.iter().any(|step| step.table == table))
    }

    /// True if `primary` must not count the lease grants and acknowledgements of `peer`.
    pub fn excludes(&self, primary: NodeId, peer: NodeId) -> bool {
        self.witnesses.get(&primary).is_some_and(|witnesses| witnesses.excluded.contains_key(&peer.0))
    }

    /// Whether a table has had a failover, or may list late writes of remote nodes.
    pub fn may_have_stranded(&self, table: &str) -> bool {
        let concerns =
            |name: &str| name == table || parent_of(table) == Some(name) || [name, table].contains(&DEFAULT_TABLE);
        self.discards.contains_key(table) || self.remote_cutoffs.iter().any(|cutoff| concerns(&cutoff.table))
    }

    /// The number of the round in which a node may be replaced.
    pub fn round_of(&self, node: NodeId) -> u64 {
        self.rounds.get(&node).map_or(0, |round| round.number)
    }
}

#[cfg(test)]
mod tests {
    use lc_core::{Dot, ReplicaId};

    use super::DiscardedRange;

    #[test]
    fn writes_between_the_loss_of_the_place_and_its_return_are_discarded() {
        let discard = DiscardedRange { replica: ReplicaId(2), after: 5, upto: 9 };
        assert_eq!([5, 6, 9, 10].map(|seq| discard.has(Dot::new(ReplicaId(2), seq))), [false, true, true, false]);
        assert!(!discard.has(Dot::new(ReplicaId(3), 7)), "another node's");
    }
}
