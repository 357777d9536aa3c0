//! Sets the jurisdictions of regions, and completes the dials of partitions and of tables with a jurisdiction.

use std::collections::BTreeSet;

use lc_api::residency::{NewJurisdictions, RegionJurisdictions};
use lc_catalogue::Change;
use lc_core::Level;
use lc_policy::{Failover, Home, Placement, Policy, PolicyChange, Residency, Topology, Writers};

use super::Refusal;
use crate::Node;

impl Node {
    /// Replaces a region's jurisdictions. If the future is dropped, the change may still be made.
    pub async fn set_jurisdictions(&self, region: &str, new: NewJurisdictions) -> Result<RegionJurisdictions, Refusal> {
        let jurisdictions: BTreeSet<String> = new.jurisdictions.iter().map(|name| name.to_ascii_lowercase()).collect();
        self.reaches_level(Level::CONSENSUS).await;
        let change = Change::SetJurisdictions { region: region.to_owned(), jurisdictions: jurisdictions.clone() };
        self.preview(&change)?;
        self.propose(change).await?;
        Ok(RegionJurisdictions { region: region.to_owned(), jurisdictions: jurisdictions.into_iter().collect() })
    }
}

/// Gives a change that sets `within` and no placement the regions of `current` that are in the jurisdiction.
pub(super) fn add_placement(dials: &mut PolicyChange, current: &Placement, topology: &Topology) {
    if let (Some(Some(within)), None) = (&dials.residency.within, &dials.placement) {
        dials.placement = topology.placement_within(within, current);
    }
}

/// The dials that a new partition takes from its parent. Regions outside `placement` cannot be its home or successors.
pub(super) fn inherited(parent: &Policy, placement: &Placement, topology: &Topology) -> Policy {
    let first = topology.regions.iter().find(|region| placement.holds(&region.name));
    let writers = match (&parent.writers, first) {
        (Writers::Home(Home::Hash(_)), _) => Writers::Home(Home::Hash(Vec::new())),
        (Writers::Home(Home::Region(home)), Some(first)) if !placement.holds(home) => {
            Writers::Home(Home::Region(first.name.clone()))
        }
        (writers, _) => writers.clone(),
    };
    let failover = match &parent.failover {
        Failover::Auto(successors) => {
            Failover::Auto(successors.iter().filter(|it| placement.holds(it)).cloned().collect())
        }
        Failover::Manual => Failover::Manual,
    };
    let residency = Residency { is_partitioned: false, ..parent.residency.clone() };
    Policy { writers, failover, residency, placement: placement.clone(), ..parent.clone() }
}
