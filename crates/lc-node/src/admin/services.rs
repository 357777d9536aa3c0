//! Services, explanations of routes, the health check for load balancers, and latency reports.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use lc_api::routing::{Choice, Excluded, Explanation, LatencyReport, RequestReport};
use lc_catalogue::{Change, TrafficChange};
use lc_route::{Health, Latencies, Network, Request, RouteMap, Service, rank};
use serde_json::{Map, Value};

use super::{Refusal, RefusalKind};
use crate::Node;

/// What a request does with the present declaration of a service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Declaration {
    /// There must be none.
    Create,
    /// It is replaced, if there is one.
    Replace,
    /// It must exist, and keeps the settings that the request leaves out.
    Alter,
}

impl Node {
    /// The declaration of a service.
    pub fn service(&self, name: &str) -> Result<Service, Refusal> {
        let service = self.control_plane.catalogue().traffic().services.get(name).cloned();
        service.ok_or_else(|| lc_route::Error::UnknownService(name.to_owned()).into())
    }

    /// Declares or changes a service. If the future is dropped, the change may still be made.
    pub async fn declare_service(
        &self,
        name: &str,
        settings: Map<String, Value>,
        declaration: Declaration,
    ) -> Result<Service, Refusal> {
        let replaces = match declaration {
            Declaration::Create => self.service(name).map_or(Ok(None), |_| {
                let why = format!("service {name:?} already exists; change it with `lightcone route alter`");
                Err(Refusal::new(RefusalKind::Exists, why))
            })?,
            Declaration::Replace => self.service(name).ok(),
            Declaration::Alter => Some(self.service(name)?),
        };
        let base = replaces.clone().filter(|_| declaration == Declaration::Alter).unwrap_or_default();
        let mut merged = lc_api::to_json(&base);
        for (setting, value) in settings {
            let unknown = || Refusal::invalid(format!("a service has no setting {setting:?}"));
            *merged.get_mut(&setting).ok_or_else(unknown)? = value;
        }
        let service: Service =
            serde_json::from_value(merged).map_err(|error| Refusal::invalid(format!("service {name:?}: {error}")))?;
        let (boxed, replaces) = (Box::new(service.clone()), replaces.map(Box::new));
        self.change_traffic(TrafficChange::PutService { name: name.to_owned(), service: boxed, replaces }).await?;
        Ok(service)
    }

    /// Removes a service, and returns its last declaration. If the future is dropped, it may still be removed.
    pub async fn delete_service(&self, name: &str) -> Result<Service, Refusal> {
        let service = self.service(name)?;
        self.change_traffic(TrafficChange::DeleteService { name: name.to_owned() }).await?;
        Ok(service)
    }

    /// Ranks the regions for a request, as if the regions in `down` had failed.
    pub fn explain_route(&self, request: &Request<'_>, down: &[&str]) -> Result<Explanation, Refusal> {
        let mut map = self.current_routes();
        request.affinity.iter().chain(down).try_for_each(|region| check_region(&map, region))?;
        for (_, region) in map.regions.iter_mut().filter(|(name, _)| down.contains(&name.as_str())) {
            (region.health, region.why) = (Health::Down, "assumed to have failed".to_owned());
            region.services.clear();
        }
        let locator = self.routing.locator.lock().clone();
        let (location, country) = locator.zip(request.address).map(|(locate, ip)| locate(ip)).unwrap_or_default();
        let (location, country) = (request.location.or(location), request.country.or(country.as_deref()));
        let ranking = rank(&map, &Request { location, country, ..*request })?;
        let choices = ranking.choices.iter().map(|choice| Choice {
            region: choice.region.to_owned(),
            health: choice.health.to_string(),
            why: map.regions[choice.region].health_of(request.service).1.to_owned(),
            reason: choice.reason.to_string(),
            weight: (choice.share * 100.0).round() as u32,
            endpoints: map.endpoints(request.service, choice.region).iter().map(ToString::to_string).collect(),
        });
        let excluded = ranking.excluded.iter();
        Ok(Explanation {
            location: location.map(|at| [at.latitude, at.longitude]),
            country: country.map(str::to_owned),
            choices: choices.collect(),
            excluded: excluded
                .map(|(it, why)| Excluded { region: (*it).to_owned(), reason: why.to_string() })
                .collect(),
        })
    }

    /// Whether a load balancer should send the traffic of a service to this node: its region is among the best, and
    /// the node is among the best of its region. An isolated node cannot know that, and fails unless `if_isolated`.
    pub fn accepts_traffic(&self, service: Option<&str>, if_isolated: bool) -> Result<(), Refusal> {
        let (map, here) = (self.route_map(), &self.config.region);
        let ranking = rank(&map, &Request { service, ..Request::default() })?;
        let refused = |why: String| Err(Refusal::unavailable(format!("{here} should get no traffic: {why}")));
        if let Some((_, why)) = ranking.excluded.iter().find(|(region, _)| region == here) {
            return refused(why.to_string());
        }
        let Some(region) = map.regions.get(here) else { return refused("the cluster is not initialized".to_owned()) };
        let (health, why) = region.health_of(service);
        if map.isolated && !if_isolated {
            return refused("it is isolated from most regions".to_owned());
        }
        if !ranking.best().any(|choice| choice.region == here) {
            return refused(if why.is_empty() {
                "its weight is 0".to_owned()
            } else {
                format!("it is {health} ({why})")
            });
        }
        if region.nodes.iter().any(|node| node.id == self.config.node_id && node.up) {
            return Ok(());
        }
        let why = self.routing_trouble().unwrap_or_else(|| "it lags behind the region's other nodes".to_owned());
        Err(Refusal::unavailable(format!("this node should get no traffic: {why}")))
    }

    /// Fails if this node lags by more than `tolerance_ms` while another healthy region does not.
    pub fn check_routing_lag(&self, tolerance_ms: u64) -> Result<(), Refusal> {
        let (map, lag_ms) = (self.current_routes(), self.routing_health().1);
        let is_within = |lag_ms: Option<u64>| lag_ms.is_some_and(|ms| ms <= tolerance_ms);
        let mut others = map.regions.iter().filter(|(name, _)| **name != self.config.region);
        if is_within(lag_ms)
            || !others.any(|(_, it)| it.health == Health::Healthy && it.weight > 0 && is_within(it.lag_ms))
        {
            return Ok(());
        }
        let lag = lag_ms.map_or("unknown".to_owned(), |ms| format!("{ms} ms"));
        Err(Refusal::unavailable(format!("this node's lag is {lag}, and the tolerance is {tolerance_ms} ms")))
    }

    /// Takes the round trips that a client has measured. Their medians reach the route map within a few seconds.
    pub fn report_latencies(&self, report: &LatencyReport, caller: Option<IpAddr>) -> Result<(), Refusal> {
        let network = match &report.network {
            Some(text) => text.parse().map(Network::of_client).or_else(|_| text.parse::<Network>())?,
            None => Network::of_client(caller.ok_or_else(|| Refusal::invalid("network: required"))?),
        };
        let network =
            Network::new(network.address(), network.prefix().min(Network::of_client(network.address()).prefix()));
        let map = self.route_map();
        for (region, rtt_ms) in &report.rtt_ms {
            check_region(&map, region)?;
            if !(0.0..=RTT_MS_MAX).contains(rtt_ms) {
                return Err(Refusal::invalid(format!(
                    "rtt_ms of {region} is {rtt_ms}: must be from 0 to {RTT_MS_MAX}"
                )));
            }
        }
        let mut samples = self.routing.latencies.lock();
        if report.rtt_ms.iter().all(|(region, rtt_ms)| samples.add(network, region, rtt_ms.round() as u32)) {
            return Ok(());
        }
        Err(Refusal::unavailable("too many networks have reported latencies to this node; retry in 5 s"))
    }

    /// Stores round trips as they are; `None` removes all. If the future is dropped, that may still happen.
    pub async fn set_latencies(&self, latencies: Option<Latencies>) -> Result<(), Refusal> {
        self.change_traffic(latencies.map_or(TrafficChange::ClearLatencies, TrafficChange::Latencies)).await
    }

    /// Counts an application's requests in this region, for canaries.
    pub fn report_requests(&self, report: &RequestReport) {
        let mut counts = self.routing.usage.application.lock();
        counts.total += u64::from(report.succeeded) + u64::from(report.failed);
        counts.failed += u64::from(report.failed);
    }

    /// Changes the catalogue. When this returns, this node's route map shows the change.
    pub(crate) async fn change_traffic(&self, change: TrafficChange) -> Result<(), Refusal> {
        if !self.reaches_level(change.level()).await {
            return Err(Refusal::unavailable(
                "this change of the routing needs every node to run a release that supports it",
            ));
        }
        self.change_catalogue(Change::Traffic(change)).await?;
        self.refresh_routes();
        Ok(())
    }
}

/// Writes the medians of reported round trips to the catalogue, until the node stops.
pub(crate) async fn store_latencies(node: Arc<Node>) {
    let mut has_warned = false;
    while !node.is_stopping() {
        node.next_tick(STORE_EVERY).await;
        let catalogue = node.control_plane.catalogue();
        let changes = node.routing.latencies.lock().take_changes(&catalogue.traffic().latencies);
        // Known networks go separately, so that they stay current when there is no space for new ones.
        let (known, new): (Latencies, Latencies) =
            changes.into_iter().partition(|(network, _)| catalogue.traffic().latencies.contains_key(network));
        for changes in [known, new].into_iter().filter(|changes| !changes.is_empty()) {
            if let Err(refusal) = node.set_latencies(Some(changes)).await
                && !std::mem::replace(&mut has_warned, true)
            {
                tracing::warn!(%refusal, "dropped reported latencies; this is logged only once");
            }
        }
    }
}

pub(super) fn check_region(map: &RouteMap, region: &str) -> Result<(), Refusal> {
    if map.regions.contains_key(region) {
        return Ok(());
    }
    let known: Vec<&str> = map.regions.keys().map(String::as_str).collect();
    Err(Refusal::not_found(format!("region {region:?} does not exist; regions: {}", known.join(", "))))
}

impl From<lc_route::Error> for Refusal {
    fn from(error: lc_route::Error) -> Refusal {
        let is_missing = matches!(error, lc_route::Error::UnknownService(_));
        Refusal::new(if is_missing { RefusalKind::NotFound } else { RefusalKind::Invalid }, error.to_string())
    }
}

const STORE_EVERY: Duration = Duration::from_secs(5);
const RTT_MS_MAX: f64 = 60_000.0;
