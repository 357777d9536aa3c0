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
    /// Another zone of the home region has each write, and takes over by itself.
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

    /// The most that the table's writes could survive with its home and placement. Regions that have not joined do not count.
    pub fn strength_max(&self, topology: &Topology) -> Strength {
        match self.regions(topology)[..] {
            _ if self.writers == Writers::Any => Strength::OneNode,
            [] => Strength::OneNode,
            [only] => of_one_region(only),
            [_, _] => Strength::TwoNodes,
            _ => Strength::Region,
        }
    }

    /// The same table with the `ack`, `failover` and kind of writers that give this strength. It keeps its read leases,
    /// and those of its preferred successors that store it.
    #[must_use]
    pub fn with_strength(&self, strength: Strength, topology: &Topology) -> Policy {
        let ack = match strength {
            Strength::OneNode => Ack::Local,
            Strength::TwoNodes if self.regions(topology).len() > 1 => Ack::Majority,
            Strength::TwoNodes | Strength::Zone => Ack::Zones(2),
            Strength::Region if self.ack == Ack::Leases => Ack::Leases,
            Strength::Region => Ack::Majority,
        };
        let successors = self.failover.successors().iter().filter(|region| self.placement.holds(region));
        let failover =
            if strength >= Strength::Zone { Failover::Auto(successors.cloned().collect()) } else { Failover::Manual };
        Policy { consensus: strength == Strength::Region, ack, failover, ..self.clone() }
    }

    /// The same table with the strongest dials that the cluster allows it by default.
    #[must_use]
    pub fn strongest(&self, topology: &Topology) -> Policy {
        let strength = match self.strength_max(topology) {
            // A second node could not take over, and the primary would stop without it.
            Strength::TwoNodes => Strength::OneNode,
            strength => strength,
        };
        self.with_strength(strength, topology)
    }
}

fn of_one_region(region: &Region) -> Strength {
    match region.zone_count() {
        REGIONS_FOR_FAILOVER.. => Strength::Zone,
        2 => Strength::TwoNodes,
        _ => Strength::OneNode,
    }
}
