//! Which node stands in which region and zone.

use std::collections::BTreeSet;

use lc_policy::Copies;

use crate::rng::Rng;
use crate::settings::region_name;

/// Every region of a world has as many nodes. The first nodes stand in one region each, and so do the second ones, so that a node has the same number
/// however many neighbours it has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Layout {
    pub regions: usize,
    pub nodes_per_region: usize,
    /// How many zones each region has.
    pub zones: usize,
}

impl Layout {
    /// The layout of a seed's world. `nodes_per_region`: as somebody asked for.
    pub(crate) fn drawn(seed: u64, regions: usize, nodes_per_region: Option<usize>) -> Layout {
        // Drawn apart, so that worlds with one node in each region are the same whatever is drawn here.
        let rng = Rng::new(seed ^ APART);
        let few = if rng.chance(NEIGHBOURS_PERCENT) { 2 } else { 1 };
        let nodes_per_region = nodes_per_region.unwrap_or(few).max(1);
        let shared = nodes_per_region > 1 && rng.chance(SHARED_ZONE_PERCENT);
        let zones = if shared { 1 + rng.below(nodes_per_region as u64 - 1) as usize } else { nodes_per_region };
        Layout { regions, nodes_per_region, zones }
    }

    pub(crate) fn node_count(self) -> usize {
        self.regions * self.nodes_per_region
    }

    /// The number of a node's region.
    pub(crate) fn region_of(self, node: usize) -> usize {
        node % self.regions
    }

    pub(crate) fn region_name_of(self, node: usize) -> String {
        region_name(self.region_of(node))
    }

    /// The number of a node's zone within its region.
    pub(crate) fn zone_of(self, node: usize) -> usize {
        node / self.regions % self.zones
    }

    /// Zones have the same names in all regions, as those of many clouds do.
    pub(crate) fn zone_name_of(self, node: usize) -> String {
        format!("zone-{}", self.zone_of(node))
    }

    /// All nodes of a node's region, itself among them.
    pub(crate) fn nodes_beside(self, node: usize) -> impl Iterator<Item = usize> {
        (self.region_of(node)..self.node_count()).step_by(self.regions)
    }

    /// How many regions, or zones of the region of `primary`, these nodes are in: whatever `need` counts.
    pub(crate) fn places_of(self, primary: usize, nodes: impl Iterator<Item = usize>, need: Copies) -> usize {
        let place = |node: usize| match need {
            Copies::Regions(_) => Some(self.region_of(node)),
            Copies::Zones(_) => self.are_neighbours(node, primary).then(|| self.zone_of(node)),
        };
        nodes.filter_map(place).collect::<BTreeSet<usize>>().len()
    }

    pub(crate) fn are_neighbours(self, one: usize, other: usize) -> bool {
        self.region_of(one) == self.region_of(other)
    }
}

/// With this number the seeds that tests and pages name for something special have one node in each region.
const APART: u64 = 0x7a6f_6fb8;
/// Worlds with two nodes in each region.
const NEIGHBOURS_PERCENT: f64 = 15.0;
/// Among those, worlds in which some nodes of a region share a zone.
const SHARED_ZONE_PERCENT: f64 = 25.0;

#[cfg(test)]
mod tests {
    use super::Layout;
    use lc_policy::Copies;

    #[test]
    fn first_nodes_keep_their_numbers_whatever_stands_beside_them() {
        let layout = Layout { regions: 3, nodes_per_region: 3, zones: 2 };
        assert_eq!([0, 1, 2, 3, 8].map(|node| layout.region_of(node)), [0, 1, 2, 0, 2]);
        assert_eq!(layout.nodes_beside(4).collect::<Vec<_>>(), [1, 4, 7]);
        assert_eq!([1, 4, 7].map(|node| layout.zone_of(node)), [0, 1, 0]);
    }

    #[test]
    fn zones_are_counted_in_one_region_and_each_once() {
        let layout = Layout { regions: 3, nodes_per_region: 3, zones: 2 };
        let places = |nodes: &[usize], need| layout.places_of(1, nodes.iter().copied(), need);
        assert_eq!([&[1, 7][..], &[1, 3], &[1, 4]].map(|nodes| places(nodes, Copies::Zones(2))), [1, 1, 2]);
        assert_eq!([&[1, 7][..], &[1, 3], &[1, 4]].map(|nodes| places(nodes, Copies::Regions(2))), [1, 2, 1]);
    }
}
