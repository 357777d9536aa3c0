//! Moves traffic between regions: drains, weights and canaries.

use std::sync::Arc;

use lc_api::routing::{Canaries, CanaryStatus, DrainStatus, NewCanary, RegionWeight, Weight};
use lc_catalogue::{Canary, CanaryPlan, CanaryState, Catalogue, TrafficChange};
use lc_core::NodeId;
use lc_policy::Table;
use lc_route::{Health, Requests, RouteMap};

use super::services::check_region;
use super::{Refusal, RefusalKind};
use crate::Node;
use crate::routing::Load;

impl Node {
    /// Drains a region or ends its drain. If the future is dropped, the change may still be made.
    pub async fn set_drained(self: &Arc<Node>, name: &str, is_drained: bool) -> Result<DrainStatus, Refusal> {
        let region = name.to_owned();
        let change = match is_drained {
            true => TrafficChange::Drain { region, earlier: self.requests_of(name).await },
            false => TrafficChange::Undrain { region },
        };
        self.change_traffic(change).await?;
        self.drain_status(name).await
    }

    /// The progress of a region's drain. Safe to cancel.
    pub async fn drain_status(self: &Arc<Node>, region: &str) -> Result<DrainStatus, Refusal> {
        let map = self.route_map();
        check_region(&map, region)?;
        // The loads come first: a region that was idle then has no later writes.
        let loads = self.loads().await.into_iter().filter(|load| load.region == region);
        let loads: Option<Vec<Load>> = loads.map(|load| load.body).collect();
        let rpo = self.rpo(Some(region), false).await?;
        let (rpo, catalogue) = (rpo.regions.first(), self.control_plane.catalogue());
        let drain = catalogue.traffic().drains.get(region);
        let mut status = DrainStatus {
            region: region.to_owned(),
            drained: drain.is_some(),
            dns_wait_ms: drain.map_or(0, |drain| drain.dns_expires_ms.saturating_sub(self.right_ms())),
            primaries: primaries_in(&catalogue, region),
            connections: loads.as_ref().map(|loads| loads.iter().map(|load| load.connections).sum()),
            in_use: loads.as_ref().map(|loads| loads.iter().any(|load| !load.is_idle)),
            unreplicated_writes: rpo.filter(|rpo| rpo.known).and_then(|rpo| rpo.writes),
            warnings: self.consequences_of_stop(&catalogue, &map, region),
            ..DrainStatus::default()
        };
        let has_left = status.drained && status.dns_wait_ms == 0 && status.in_use == Some(false);
        status.complete = has_left && status.primaries.is_empty() && status.unreplicated_writes == Some(0);
        status.safe_to_stop = status.complete && status.warnings.is_empty();
        Ok(status)
    }

    /// Sets a region's weight, and aborts its canary. If the future is dropped, the change may still be made.
    pub async fn set_weight(&self, region: &str, weight: Weight) -> Result<RegionWeight, Refusal> {
        self.change_traffic(TrafficChange::Weight { region: region.to_owned(), weight: weight.weight }).await?;
        Ok(RegionWeight { weight: weight.weight })
    }

    /// Starts a canary. If the future is dropped, it may still start.
    pub async fn start_canary(&self, region: &str, canary: NewCanary) -> Result<CanaryStatus, Refusal> {
        let NewCanary { steps, step_ms, requests_min } = canary;
        let (plan, earlier) = (CanaryPlan { steps, step_ms, requests_min }, self.requests_of(region).await);
        self.change_traffic(TrafficChange::StartCanary { region: region.to_owned(), plan, earlier }).await?;
        let catalogue = self.control_plane.catalogue();
        let canary = catalogue.traffic().canaries.get(region);
        let late = || Refusal::new(RefusalKind::Unknown, "the canary has started, but this node does not show it yet");
        canary.map(|canary| canary_status(&catalogue, region, canary, None)).ok_or_else(late)
    }

    /// The running or last canary of each region. Safe to cancel.
    pub async fn canaries(&self) -> Canaries {
        let requests = self.loads().await.into_iter().find_map(|load| load.body?.canary_requests);
        let catalogue = self.control_plane.catalogue();
        let canaries = catalogue.traffic().canaries.iter();
        Canaries { canaries: canaries.map(|(region, it)| canary_status(&catalogue, region, it, requests)).collect() }
    }

    /// The regions that still have weight 0 after the rollback of a canary and are not drained, each with the reason.
    pub fn rollbacks(&self) -> Vec<(String, String)> {
        let catalogue = self.control_plane.catalogue();
        let traffic = catalogue.traffic();
        let is_waiting = |region: &str| traffic.weight(region) == 0 && !traffic.drains.contains_key(region);
        let rollback = |(region, canary): (&String, &Canary)| match &canary.state {
            CanaryState::RolledBack(why) if is_waiting(region) => Some((region.clone(), why.clone())),
            _ => None,
        };
        traffic.canaries.iter().filter_map(rollback).collect()
    }

    /// The requests of a region since its nodes started.
    async fn requests_of(&self, region: &str) -> Requests {
        let mut sum = Requests::default();
        for load in self.loads().await.into_iter().filter(|load| load.region == region).filter_map(|load| load.body) {
            sum.add_between(&Requests::default(), &load.requests);
        }
        sum
    }

    /// What would stop working if `region` stopped, in addition to the regions that are down.
    fn consequences_of_stop(&self, catalogue: &Catalogue, map: &RouteMap, region: &str) -> Vec<String> {
        let remains = |name: &str| name != region && map.regions.get(name).is_some_and(|it| it.health != Health::Down);
        let (topology, mut warnings) = (catalogue.topology(), Vec::new());
        for table in catalogue.tables().iter().filter(|table| table.is_held_in(region)) {
            let holders = map.regions.keys().filter(|name| remains(name) && table.is_held_in(name)).count();
            let needed = match table.policy.ack {
                lc_policy::Ack::InSync => 1,
                ack => ack.copies(table.policy.region_count(&topology)).regions(),
            };
            if holders < needed {
                warnings.push(format!(
                    "table {} needs {needed} regions for a write, and {holders} would remain",
                    table.name
                ));
            } else if let lc_policy::Read::Quorum(needed) = table.policy.read
                && holders < usize::from(needed)
            {
                warnings.push(format!(
                    "table {} needs {needed} regions for a read, and {holders} would remain",
                    table.name
                ));
            }
        }
        let voters = self.control_plane.status().voters;
        let remaining =
            voters.iter().filter(|voter| catalogue.node(NodeId(**voter)).is_some_and(|it| remains(&it.region)));
        if remaining.count() * 2 <= voters.len() {
            warnings.push("the catalogue would lose its majority, which failovers and changes need".to_owned());
        }
        warnings
    }
}

/// The tables of which a node of `region` is a primary, or has not finished moving.
fn primaries_in(catalogue: &Catalogue, region: &str) -> Vec<String> {
    let tables = catalogue.tables();
    let homes = tables.homes();
    let is_here = |table: &Table| {
        catalogue.active_nodes().filter(|node| node.region == region).any(|node| {
            homes.is_primary(&table.name, &table.policy, region, node.id)
                || homes.moving.get(&table.name).is_some_and(|moving| moving.from == node.id.0)
        })
    };
    tables.iter().filter(|table| is_here(table)).map(|table| table.name.clone()).collect()
}

fn canary_status(catalogue: &Catalogue, region: &str, canary: &Canary, requests: Option<u64>) -> CanaryStatus {
    let (state, why) = match &canary.state {
        CanaryState::Running => ("running", ""),
        CanaryState::Promoted => ("promoted", ""),
        CanaryState::RolledBack(why) => ("rolled back", why.as_str()),
        CanaryState::Aborted => ("aborted", ""),
    };
    CanaryStatus {
        region: region.to_owned(),
        state: state.to_owned(),
        why: why.to_owned(),
        weight: catalogue.traffic().weight(region),
        step: canary.step + 1,
        steps: canary.plan.steps.clone(),
        step_ms: canary.plan.step_ms,
        requests_min: canary.plan.requests_min,
        requests: requests.filter(|_| canary.state == CanaryState::Running),
    }
}
