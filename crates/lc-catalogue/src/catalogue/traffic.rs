//! Applies changes of services, weights, drains, canaries, latencies and DNS records.

mod records;

use lc_route::{FULL_WEIGHT, LATENCIES_MAX, Latencies, Requests, Service};

use super::{Catalogue, Done};
use crate::traffic::{Canary, CanaryPlan, CanaryState, Drain, Traffic, TrafficChange};
use crate::{Command, Outcome, Refused, Region, limits, names};

impl Catalogue {
    /// Services, weights, drains, canaries and latencies.
    pub fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    pub(super) fn change_traffic(&mut self, command: &Command, change: &TrafficChange) -> Result<Done, Refused> {
        if self.level() < change.level() {
            return Err(conflict(
                "this change of the routing needs every node to run a release that supports it".to_owned(),
            ));
        }
        let mut after = self.traffic.clone();
        match change {
            TrafficChange::PutService { name, service, replaces } => {
                self.check_service(name, service, replaces.as_deref())?;
                records::check_service_name(&after.records, service)?;
                after.services.insert(name.clone(), (**service).clone());
            }
            TrafficChange::DeleteService { name } => drop(after.services.remove(name)),
            TrafficChange::Drain { region, earlier } => {
                self.check_drain(region)?;
                abort_canary(&mut after, region);
                let dns_expires_ms = command.at_ms.saturating_add(after.ttl_ms(region));
                after.drains.entry(region.clone()).or_insert(Drain { dns_expires_ms, earlier: earlier.clone() });
            }
            TrafficChange::Undrain { region } => drop(after.drains.remove(self.known_region(region)?)),
            TrafficChange::Weight { region, weight } => {
                if *weight > FULL_WEIGHT {
                    return Err(Refused::bounds("weight", weight, "weights are 0 to 100"));
                }
                abort_canary(&mut after, self.known_region(region)?);
                after.weights.insert(region.clone(), *weight);
            }
            TrafficChange::StartCanary { region, plan, earlier } => {
                self.start_canary(&mut after, region, plan, earlier)?;
            }
            TrafficChange::EndStep { region, version, failure } => {
                self.end_step(&mut after, region, *version, failure.as_deref());
            }
            TrafficChange::Latencies(latencies) => self.add_latencies(&mut after, latencies)?,
            TrafficChange::ClearLatencies => after.latencies.clear(),
            TrafficChange::AddRecord(record) => self.add_record(&mut after.records, record)?,
            TrafficChange::RemoveRecords { name, kind, value } => after.records.retain(|it| {
                it.name != *name || it.kind != *kind || value.as_ref().is_some_and(|value| it.value != *value)
            }),
            TrafficChange::RemoveChallenge { name, value } => {
                after.records.retain(|it| it.name != *name || it.value != *value || it.expires_ms.is_none());
            }
            TrafficChange::ExpireRecords => {
                after.records.retain(|it| it.expires_ms.is_none_or(|ms| ms > command.at_ms))
            }
            TrafficChange::ReplaceRecords(records) => after.records.clone_from(records),
        }
        after.weights.retain(|_, weight| *weight < FULL_WEIGHT);
        let changed = after != self.traffic;
        self.change_setup(|catalogue| catalogue.traffic = after);
        Ok(Done { changed, outcome: Outcome::Noted })
    }

    fn known_region<'a>(&self, name: &'a str) -> Result<&'a str, Refused> {
        if self.regions.contains_key(name) {
            return Ok(name);
        }
        Err(Refused::NoSuchRegion { region: names::shown(name), known: self.regions.keys().cloned().collect() })
    }

    fn check_service(&self, name: &str, service: &Service, replaces: Option<&Service>) -> Result<(), Refused> {
        names::check_place("service name", name)?;
        let (services, present) = (&self.traffic.services, self.traffic.services.get(name));
        if present != replaces && present != Some(service) {
            let why = if replaces.is_none() { "already exists" } else { "was changed at the same time; retry" };
            return Err(conflict(format!("service {name:?} {why}")));
        }
        let bytes = serde_json::to_vec(service).map_or(usize::MAX, |json| json.len());
        if bytes > limits::SERVICE_BYTES_MAX || present.is_none() && services.len() >= limits::SERVICES_MAX {
            let right = format!("{} services of {} bytes each fit", limits::SERVICES_MAX, limits::SERVICE_BYTES_MAX);
            return Err(Refused::Full { what: format!("service {name:?}"), right });
        }
        // A service may go on naming a region that has been removed.
        let is_new = |region: &&String| present.is_none_or(|it| it.named_regions().all(|named| named != *region));
        service.named_regions().filter(is_new).try_for_each(|region| self.known_region(region).map(drop))?;
        let invalid = |why: String| Refused::Routing { why: format!("service {name:?}: {why}"), is_conflict: false };
        service.validate().map_err(|error| invalid(error.to_string()))?;
        let is_known = |place: &String| {
            present.is_some_and(|present| present.within.contains(place))
                || self.regions().any(|region| region.name == *place || region.jurisdictions.contains(place))
        };
        if let Some(place) = service.within.iter().find(|place| !is_known(place)) {
            return Err(invalid(format!("{:?} is neither a region nor a jurisdiction", names::shown(place))));
        }
        if !self.regions().any(|region| serves(service, region)) {
            return Err(invalid("no region with an endpoint is within the permitted places".to_owned()));
        }
        let new_name = service.dns_name.as_ref().filter(|_| present.is_none_or(|it| it.dns_name != service.dns_name));
        let first_label = new_name.and_then(|name| name.split('.').next());
        if let Some(region) = first_label.filter(|label| self.regions.contains_key(*label)) {
            return Err(invalid(format!("DNS names that begin with \"{region}.\" are reserved for that region")));
        }
        let has_name = |other: &Service| other.dns_name.is_some() && other.dns_name == service.dns_name;
        match services.iter().find(|(other, declared)| *other != name && has_name(declared)) {
            Some((other, _)) => Err(conflict(format!("service {other:?} already has this DNS name"))),
            None => Ok(()),
        }
    }

    /// Refuses to drain the last region that holds a table or runs a service.
    fn check_drain(&self, name: &str) -> Result<(), Refused> {
        let region = &self.regions[self.known_region(name)?];
        if self.traffic.drains.contains_key(name) {
            return Ok(());
        }
        let others = || self.regions().filter(|it| it.name != name && !self.traffic.drains.contains_key(&it.name));
        let last = |what: String| conflict(format!("cannot drain {name}: it is the last undrained region that {what}"));
        for table in self.tables().iter() {
            if table.is_held_in(name) && !others().any(|other| table.is_held_in(&other.name)) {
                return Err(last(format!("holds table {:?}; add or undrain another region first", table.name)));
            }
        }
        for (service, declared) in &self.traffic.services {
            if serves(declared, region) && !others().any(|other| serves(declared, other)) {
                return Err(last(format!("runs service {service:?}; add or undrain another region first")));
            }
        }
        Ok(())
    }

    fn start_canary(
        &self,
        after: &mut Traffic,
        region: &str,
        plan: &CanaryPlan,
        earlier: &Requests,
    ) -> Result<(), Refused> {
        self.known_region(region)?;
        let steps = &plan.steps;
        if steps.is_empty() || !steps.is_sorted_by(|a, b| a < b) || steps.iter().any(|it| !(1..=100).contains(it)) {
            let shown = names::shown(&format!("{steps:?}"));
            return Err(Refused::bounds("steps", shown, "they must be rising weights from 1 to 100"));
        }
        if !(1000..=86_400_000).contains(&plan.step_ms) {
            return Err(Refused::bounds("step_ms", plan.step_ms, "a step lasts from 1 s to 1 day"));
        }
        if plan.requests_min == 0 {
            return Err(Refused::bounds("requests_min", 0, "a step needs at least 1 request"));
        }
        match after.canaries.iter().find(|(_, canary)| canary.state == CanaryState::Running) {
            Some((running, canary)) if running == region && canary.plan == *plan => return Ok(()),
            Some((running, _)) => return Err(conflict(format!("a canary is already running in {running}"))),
            None if self.regions.len() == 1 => return Err(conflict("a canary needs a second region".to_owned())),
            None => {}
        }
        let before_drain = after.drains.remove(region).map(|drain| drain.earlier).filter(|it| it.count() > 0);
        let earlier = before_drain.unwrap_or_else(|| earlier.clone());
        let canary =
            Canary { plan: plan.clone(), version: self.version + 1, step: 0, state: CanaryState::Running, earlier };
        after.canaries.insert(region.to_owned(), canary);
        after.weights.insert(region.to_owned(), steps[0]);
        Ok(())
    }

    fn end_step(&self, after: &mut Traffic, region: &str, version: u64, failure: Option<&str>) {
        let is_current = |canary: &&mut Canary| canary.version == version && canary.state == CanaryState::Running;
        let Some(canary) = after.canaries.get_mut(region).filter(is_current) else { return };
        match (failure, canary.plan.steps.get(canary.step.saturating_add(1))) {
            (Some(why), _) => {
                canary.state = CanaryState::RolledBack(why.chars().take(limits::NOTE_BYTES_MAX).collect());
                after.weights.insert(region.to_owned(), 0);
            }
            (None, Some(weight)) => {
                after.weights.insert(region.to_owned(), *weight);
                (canary.step, canary.version) = (canary.step + 1, self.version + 1);
            }
            (None, None) => canary.state = CanaryState::Promoted,
        }
    }

    fn add_latencies(&self, after: &mut Traffic, latencies: &Latencies) -> Result<(), Refused> {
        for (network, regions) in latencies {
            if network.prefix() > lc_route::Network::of_client(network.address()).prefix() {
                return Err(Refused::bounds("network", network, "the smallest network is a /24, or a /48 in IPv6"));
            }
            for (region, rtt_ms) in regions {
                after.latencies.entry(*network).or_default().insert(self.known_region(region)?.to_owned(), *rtt_ms);
            }
        }
        if after.latencies.values().map(|regions| regions.len()).sum::<usize>() > LATENCIES_MAX {
            let right = format!("{} round trips fit; import larger networks, or clear them", LATENCIES_MAX);
            return Err(Refused::Full { what: "more latencies".to_owned(), right });
        }
        Ok(())
    }
}

fn serves(service: &Service, region: &Region) -> bool {
    service.runs_in(&region.name) && service.permits(&region.name, &region.jurisdictions)
}

fn abort_canary(traffic: &mut Traffic, region: &str) {
    if let Some(canary) = traffic.canaries.get_mut(region).filter(|canary| canary.state == CanaryState::Running) {
        canary.state = CanaryState::Aborted;
    }
}

fn conflict(why: String) -> Refused {
    Refused::Routing { why, is_conflict: true }
}

#[cfg(test)]
mod tests;
