//! The quorums of leases and of fencing.
//!
//! A primary holds its lease with half of all votes, its own included. A failover needs more than half, without the primary's. So the two quorums always
//! share a node, and that node fences the primary only after its grant has expired.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::NodeId;

use crate::REGIONS_FOR_FAILOVER;

/// The votes of a cluster's nodes. With three regions or more, all regions have equal weight and a region's nodes share it, so the loss of any one region leaves a
/// majority. With fewer regions each node has one vote.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Votes {
    votes: Vec<(NodeId, u64)>,
    total: u64,
    regions: usize,
}

impl Votes {
    /// The votes of these nodes, each given with its region.
    pub fn of<'a>(nodes: impl IntoIterator<Item = (NodeId, &'a str)>) -> Votes {
        let mut regions: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
        for (node, region) in nodes {
            regions.entry(region).or_default().push(node);
        }
        // Every region's size divides this product. Different sizes of 127 nodes in all give less than 2^48.
        let sizes: BTreeSet<u64> = regions.values().map(|nodes| nodes.len() as u64).collect();
        let per_region: u64 = sizes.iter().product();
        let mut votes = Vec::new();
        for nodes in regions.values() {
            let each = if regions.len() < REGIONS_FOR_FAILOVER { 1 } else { per_region / nodes.len() as u64 };
            votes.extend(nodes.iter().map(|node| (*node, each)));
        }
        Votes { total: votes.iter().map(|(_, votes)| votes).sum(), votes, regions: regions.len() }
    }

    /// True if the nodes that satisfy `counts` have more than half of all votes.
    pub fn is_majority(&self, counts: impl Fn(NodeId) -> bool) -> bool {
        self.sum(counts) * 2 > self.total
    }

    /// True if the nodes that satisfy `grants` give `primary` its lease.
    pub fn is_lease_quorum(&self, primary: NodeId, grants: impl Fn(NodeId) -> bool) -> bool {
        let others = self.sum(|node| node != primary && grants(node));
        // An operator can remove one of two regions without a majority, so a node that is cut off from all others must not trust its own half.
        let is_isolated = others == 0 && self.regions > 1;
        !is_isolated && (others + self.sum(|node| node == primary)) * 2 >= self.total
    }

    fn sum(&self, counts: impl Fn(NodeId) -> bool) -> u64 {
        self.votes.iter().filter(|(node, _)| counts(*node)).map(|(_, votes)| votes).sum()
    }
}

#[cfg(test)]
mod tests {
    use lc_core::NodeId;

    use super::Votes;

    const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

    /// Nodes numbered from 0, with their regions.
    fn nodes(sizes: &[usize]) -> Vec<(NodeId, &'static str)> {
        let regions = sizes.iter().zip(NAMES).flat_map(|(size, name)| std::iter::repeat_n(name, *size));
        (0..).map(NodeId).zip(regions).collect()
    }

    /// Every layout of up to five regions with up to three nodes each, and up to eight nodes in all.
    fn layouts() -> Vec<Vec<usize>> {
        let digits = |code: usize| (0..5).map(|place| code >> (2 * place) & 3).collect::<Vec<_>>();
        let is_canonical = |sizes: &Vec<usize>| sizes.is_sorted_by(|a, b| a >= b);
        let all = (1..1 << 10).map(digits).filter(is_canonical).filter(|sizes| sizes.iter().sum::<usize>() <= 8);
        all.map(|sizes| sizes.into_iter().filter(|size| *size > 0).collect()).collect()
    }

    fn within(set: u32) -> impl Fn(NodeId) -> bool {
        move |node| set >> node.0 & 1 == 1
    }

    #[test]
    fn every_lease_quorum_shares_a_node_with_every_fencing_quorum_of_either_release() {
        for sizes in layouts() {
            let nodes = nodes(&sizes);
            let votes = Votes::of(nodes.clone());
            for (primary, _) in &nodes {
                for granting in (0..1 << nodes.len()).filter(|set| votes.is_lease_quorum(*primary, within(*set))) {
                    let others = |node: NodeId| node != *primary && !within(granting)(node);
                    assert!(!votes.is_majority(others), "{sizes:?}: {primary} with {granting:b}");
                    // Below level 12 a failover needs every node of most regions.
                    let is_whole = |name: &&&str| nodes.iter().all(|(node, region)| region != *name || others(*node));
                    assert!(NAMES[..sizes.len()].iter().filter(is_whole).count() <= sizes.len() / 2, "{sizes:?}");
                }
            }
        }
    }

    #[test]
    fn no_single_failure_blocks_a_cluster_of_three_nodes_or_more() {
        for sizes in layouts().into_iter().filter(|sizes| sizes.iter().sum::<usize>() >= 3) {
            let nodes = nodes(&sizes);
            let votes = Votes::of(nodes.clone());
            for (failed, region) in &nodes {
                assert!(votes.is_majority(|node| node != *failed), "{sizes:?}");
                let elsewhere = |node: NodeId| nodes[usize::from(node.0)].1 != *region;
                assert!(sizes.len() < 3 || votes.is_majority(elsewhere), "{sizes:?} without region {region}");
            }
        }
    }

    #[test]
    fn one_of_two_equal_regions_keeps_its_lease_unless_it_is_a_single_node() {
        assert!(Votes::of(nodes(&[2, 2])).is_lease_quorum(NodeId(0), within(0b10)));
        assert!(!Votes::of(nodes(&[1, 1])).is_lease_quorum(NodeId(0), within(0)));
        assert!(Votes::of(nodes(&[1])).is_lease_quorum(NodeId(0), within(0)));
    }
}
