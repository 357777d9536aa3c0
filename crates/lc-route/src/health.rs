//! Routing health: what a node says about itself, and what it concludes about every region.
//!
//! - A node is *reachable* if the observer hears it, or hears a node that does. So one cut link takes no region out.
//! - A node is *isolated* if it hears fewer than half of the regions, its own included. With two regions, silence
//!   therefore degrades neither.
//! - The *routing lag* counts only origins that at least half of the regions hear. So one dead region does not make
//!   the others look stale.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{FULL_WEIGHT, Health, NodeRoute, RegionRoute, Service, ServiceHealth};

/// The reason for a region of which no node is reachable.
const UNREACHABLE: &str = "unreachable";

/// What a node tells its peers about itself.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The node's id.
    pub node: u16,
    /// The peers that the node hears directly.
    pub hears: BTreeSet<u16>,
    /// For each peer that it reaches only through other nodes, those nodes in order. No path is empty.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub paths: BTreeMap<u16, Vec<u16>>,
    /// The node's health, without regard to its lag or to a drain.
    pub health: Health,
    /// Why the node is not healthy.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub why: String,
    /// The routing lag. `None` if it is unknown.
    pub lag_ms: Option<u64>,
    /// The Redis listener.
    pub resp: Option<String>,
    /// The HTTP listener.
    pub http: Option<String>,
    /// The services whose probes fail or have failed recently.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub probes: BTreeMap<String, Probed>,
    /// The node's name server, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dns: Option<ServedZone>,
}

/// What a name server answers from.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ServedZone {
    /// The zone's name, in lower case and without a final dot.
    pub zone: String,
    /// The version of the catalogue whose records it serves.
    pub version: u64,
}

/// The result of one node's probes of one service.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Probed {
    /// The endpoints that fail.
    pub failing: Vec<SocketAddr>,
    /// The highest weight of an endpoint.
    pub weight: u32,
}

/// What a node measures about one peer.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Peer {
    /// The peer's region.
    pub region: String,
    /// Whether a message from the peer arrived recently.
    pub is_heard: bool,
    /// Whether the peer runs a release that sends no reports.
    pub is_old: bool,
    /// The age of the oldest write of the peer that may be missing here.
    pub staleness_ms: Option<u64>,
}

/// One node's view of the health of all nodes.
#[derive(Debug, Default)]
pub struct Observer {
    region: String,
    own: Report,
    peers: BTreeMap<u16, Peer>,
    reports: BTreeMap<u16, Report>,
    /// When each origin was last left out of the lag, while this node was not isolated.
    absent_at: BTreeMap<u16, Duration>,
    is_isolated: bool,
    was_connected: bool,
    recovers_until: Duration,
}

impl Observer {
    /// Stores a report that arrived from `sender`. A relayed report counts only if its node is not heard directly.
    pub fn receive(&mut self, sender: u16, report: Report) {
        let is_relayed = self.peers.get(&report.node).is_some_and(|peer| !peer.is_heard);
        if sender == report.node || is_relayed {
            self.reports.insert(report.node, report);
        }
    }

    /// Takes the latest measurements. `own` has the node's id, addresses, probes and local faults.
    pub fn observe(&mut self, now: Duration, region: &str, own: Report, peers: BTreeMap<u16, Peer>) {
        let hears = peers.iter().filter(|(_, peer)| peer.is_heard).map(|(id, _)| *id).collect();
        region.clone_into(&mut self.region);
        (self.own, self.peers) = (Report { hears, ..own }, peers);
        self.reports.retain(|id, _| self.peers.contains_key(id));
        let unheard = self.peers.keys().filter(|id| !self.own.hears.contains(id));
        self.own.paths = unheard.filter_map(|id| Some((*id, self.shortest_path(*id)?))).collect();
        self.is_isolated = !self.are_half(self.own.hears.iter().chain([&self.own.node]));
        if self.is_isolated && self.was_connected {
            self.recovers_until = now + RECOVERY;
        }
        self.was_connected |= !self.is_isolated && !self.own.hears.is_empty();
        if self.own.health == Health::Healthy && (self.is_isolated || now < self.recovers_until) {
            let why = if self.is_isolated { "isolated from most regions" } else { "was isolated a moment ago" };
            (self.own.health, self.own.why) = (Health::Degraded, why.to_owned());
        }
        self.own.lag_ms = if self.is_isolated { None } else { self.measure_lag(now) };
        // A node that returns may have restarted, so it is down until it reports again.
        let lost: Vec<u16> = self.reports.keys().copied().filter(|id| !self.is_reachable(*id)).collect();
        for (_, report) in self.reports.iter_mut().filter(|(id, _)| lost.contains(id)) {
            (report.health, report.why, report.lag_ms) = (Health::Down, STARTING.to_owned(), None);
            report.hears.clear();
            report.paths.clear();
        }
    }

    /// This node's report.
    pub fn own(&self) -> &Report {
        &self.own
    }

    /// Whether this node hears fewer than half of the regions.
    pub fn is_isolated(&self) -> bool {
        self.is_isolated
    }

    /// The nodes with a name server by their latest reports, each with whether it is reachable.
    pub fn name_servers(&self) -> impl Iterator<Item = (u16, &ServedZone, bool)> {
        let reports = [&self.own].into_iter().chain(self.reports.values());
        reports.filter_map(|report| Some((report.node, report.dns.as_ref()?, self.is_reachable(report.node))))
    }

    /// The reports to pass on to `peer`: those of the nodes that this node hears and `peer` does not.
    pub fn relayed_to(&self, peer: u16) -> impl Iterator<Item = &Report> {
        let lacks = move |id: &&u16| **id != peer && self.reports.get(&peer).is_some_and(|it| !it.hears.contains(id));
        self.own.hears.iter().filter(lacks).filter_map(|id| self.reports.get(id))
    }

    /// Fills in the health, lag, nodes and services of a region. `route.drained` must be set.
    pub fn judge(&self, name: &str, route: &mut RegionRoute, services: &BTreeMap<String, Service>) {
        let peers = self.peers.iter().filter(|(_, peer)| peer.region == name).map(|(id, _)| *id);
        let ids: BTreeSet<u16> = peers.chain((self.region == name).then_some(self.own.node)).collect();
        let best = |lag_ms_max: u64| {
            let nodes = ids.iter().map(|id| self.health_of(*id, lag_ms_max));
            let best = nodes.min_by_key(|(health, _)| *health).unwrap_or((Health::Down, UNREACHABLE.to_owned()));
            if route.drained && best.0 < Health::Down { (Health::Draining, "drained".to_owned()) } else { best }
        };
        let healths: Vec<Health> = ids.iter().map(|id| self.health_of(*id, LAG_MS_MAX).0).collect();
        let best_node = healths.iter().copied().min().filter(|health| *health < Health::Down);
        let nodes = ids.iter().zip(&healths).map(|(id, health)| {
            let (resp, http) = self.report_of(*id).map(|it| (it.resp.clone(), it.http.clone())).unwrap_or_default();
            let dns_zone = self.report_of(*id).and_then(|it| it.dns.as_ref()).map(|dns| dns.zone.clone());
            NodeRoute { id: *id, up: Some(*health) == best_node, resp, http, dns_zone }
        });
        let nodes: Vec<NodeRoute> = nodes.collect();
        let working: Vec<&Report> = nodes.iter().filter(|it| it.up).filter_map(|it| self.report_of(it.id)).collect();
        let of_service = |(service, declared): (&String, &Service)| {
            let (health, why) = best(declared.lag_ms_max);
            let endpoints = declared.endpoints.get(name).map(Vec::as_slice).unwrap_or_default();
            (
                service.clone(),
                with_probes(ServiceHealth { health, why, ..<_>::default() }, service, endpoints, &working),
            )
        };
        let services = services.iter().filter(|(_, service)| service.runs_in(name)).map(of_service).collect();
        let (health, why) = best(LAG_MS_MAX);
        let lag_ms = working.iter().filter_map(|report| report.lag_ms).max();
        (route.health, route.why, route.lag_ms, route.nodes, route.services) = (health, why, lag_ms, nodes, services);
    }

    fn health_of(&self, id: u16, lag_ms_max: u64) -> (Health, String) {
        match self.report_of(id) {
            _ if !self.is_reachable(id) => (Health::Down, UNREACHABLE.to_owned()),
            None if self.peers.get(&id).is_some_and(|peer| peer.is_old) => (Health::Healthy, String::new()),
            None => (Health::Down, STARTING.to_owned()),
            Some(report) if report.health == Health::Healthy && report.lag_ms > Some(lag_ms_max) => {
                (Health::Degraded, format!("lags by more than {lag_ms_max} ms"))
            }
            Some(report) => (report.health, report.why.clone()),
        }
    }

    fn measure_lag(&mut self, now: Duration) -> Option<u64> {
        let mut lag_ms = Some(0);
        let mut absent_at = std::mem::take(&mut self.absent_at);
        absent_at.retain(|id, _| self.peers.contains_key(id));
        for (id, peer) in &self.peers {
            if !self.is_reachable(*id) || !self.are_half(self.listeners_of(*id).chain([id])) {
                absent_at.insert(*id, now);
                continue;
            }
            // The writes that an origin made while it was absent count only from its return.
            let returned_ms = absent_at.get(id).map(|at| now.saturating_sub(*at).as_millis() as u64);
            let staleness_ms = [peer.staleness_ms, returned_ms].into_iter().flatten().min();
            lag_ms = lag_ms.zip(staleness_ms).map(|(worst, ms)| ms.max(worst));
        }
        self.absent_at = absent_at;
        lag_ms
    }

    /// The nodes between this one and a peer that it does not hear, from the reports of the peers that it hears.
    fn shortest_path(&self, target: u16) -> Option<Vec<u16>> {
        let through = |first: &u16| {
            let report = self.reports.get(first)?;
            let rest = if report.hears.contains(&target) { &[][..] } else { &report.paths.get(&target)?[..] };
            // A shortest path has only one node that this node hears. So outdated paths to a failed node do not spread.
            let is_detour = rest.iter().any(|id| *id == self.own.node || self.own.hears.contains(id));
            (!is_detour).then(|| [&[*first], rest].concat())
        };
        self.own.hears.iter().filter_map(through).min_by_key(Vec::len)
    }

    fn report_of(&self, id: u16) -> Option<&Report> {
        if id == self.own.node { Some(&self.own) } else { self.reports.get(&id) }
    }

    /// This node and the peers that it hears, as far as they hear `id`.
    fn listeners_of(&self, id: u16) -> impl Iterator<Item = &u16> {
        let heard = self.own.hears.iter().chain([&self.own.node]);
        heard.filter(move |other| self.report_of(**other).is_some_and(|report| report.hears.contains(&id)))
    }

    /// Whether this node hears a node, directly or through a peer.
    pub fn is_reachable(&self, id: u16) -> bool {
        id == self.own.node || self.listeners_of(id).next().is_some()
    }

    /// Whether these nodes are in at least half of the regions.
    fn are_half<'a>(&self, nodes: impl Iterator<Item = &'a u16>) -> bool {
        let region_of = |id: &u16| self.peers.get(id).map_or(&self.region, |peer| &peer.region);
        let all: BTreeSet<&String> = self.peers.keys().map(region_of).chain([&self.region]).collect();
        nodes.map(region_of).collect::<BTreeSet<_>>().len() * 2 >= all.len()
    }
}

/// An endpoint fails if every working node of its region says so.
fn with_probes(mut state: ServiceHealth, service: &str, endpoints: &[SocketAddr], nodes: &[&Report]) -> ServiceHealth {
    let results = || nodes.iter().map(|report| report.probes.get(service));
    let fails = |endpoint: &&SocketAddr| results().all(|it| it.is_some_and(|it| it.failing.contains(endpoint)));
    state.failing = endpoints.iter().filter(|_| !nodes.is_empty()).filter(fails).copied().collect();
    if !endpoints.is_empty() && state.failing.len() == endpoints.len() {
        (state.health, state.why) = (Health::Down, "every endpoint fails its probe".to_owned());
    } else {
        state.weight = results().map(|it| it.map_or(FULL_WEIGHT, |it| it.weight)).max().unwrap_or(FULL_WEIGHT);
    }
    state
}

const STARTING: &str = "has not reported its health yet";
/// The lag limit of the database itself, and the default of services.
pub(crate) const LAG_MS_MAX: u64 = 5000;
/// Keeps a flapping link from moving traffic back and forth.
const RECOVERY: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests;
