//! The strongest `ack` and `failover` that a cluster allows a table with a home. SQL databases and key tables with
//! `durability=auto` both get their dials from here.
//!
//! The catalogue applies this rule itself when nodes leave, so every node must compute the same result: a change of the
//! rule needs a new format level.

use crate::{Ack, Failover, Policy, REGIONS_FOR_FAILOVER, Region, Topology, Writers};

/// What the acknowledged writes of a table survive, from the least to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Strength {
    /// Only the primary has a write when it is acknowledged.
    OneNode,
    /// A second node has each write, but only an operator can make it the primary.
    TwoNodes,
    /// Another node has each write, and takes over by itself.
    Zone,
    /// A majority of regions has each write, and one of them takes over by itself.
    Region,
}

impl Policy {
    /// What these dials make a write survive.
    pub fn strength(&self) -> Strength {
        match (self.consensus, self.ack) {
            (true, _) => Strength::Region,
            (_, Ack::Local) => Strength::OneNode,
            _ if self.failover.is_auto() => Strength::Zone,
            _ => Strength::TwoNodes,
        }
    }

    /// The same table with the strongest `ack`, `failover` and kind of writers that its home and placement allow. Nodes
    /// that have never had the data do not count. It keeps its read leases, and its preferred successors that store it.
    #[must_use]
    pub fn strongest(&self, topology: &Topology) -> Policy {
        let topology = topology.without_joining();
        let nodes = |region: &Region| region.nodes.max(region.zone_count());
        let (ack, consensus, is_auto) = match self.regions(&topology)[..] {
            _ if self.writers == Writers::Any => (Ack::Local, false, false),
            [_, _, _, ..] if self.ack == Ack::Leases => (Ack::Leases, true, true),
            [_, _, _, ..] => (Ack::Majority, true, true),
            [only] if only.zone_count() >= REGIONS_FOR_FAILOVER => (Ack::Zones(2), false, true),
            ref few if topology.lacks_in_sync || few.iter().copied().map(nodes).sum::<usize>() < 2 => {
                (Ack::Local, false, false)
            }
            _ => (Ack::InSync, false, topology.allows_failover()),
        };
        let successors = self.failover.successors().iter().filter(|region| self.placement.holds(region));
        let failover = if is_auto { Failover::Auto(successors.cloned().collect()) } else { Failover::Manual };
        Policy { consensus, ack, failover, ..self.clone() }
    }

    /// Whether a table that follows its cluster should change from `old` to these, its [strongest](Policy::strongest) dials.
    /// At the same strength, another `ack` fits the nodes better: two zones of the home do not include a second region.
    pub fn improves_on(&self, old: &Policy) -> bool {
        let fits_better = self.strength() == old.strength() && !self.consensus && self.ack != old.ack;
        self.strength() > old.strength() || fits_better
    }
}
