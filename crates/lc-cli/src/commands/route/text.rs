//! Services, routing health and explanations as text.

use lc_api::routing::Explanation;
use lc_route::{FULL_WEIGHT, RouteMap, Service};

use crate::output::shown::{UNKNOWN, printable};
use crate::output::text_table::TextTable;

pub(super) fn list(map: &RouteMap, bold: bool) -> String {
    let mut regions = TextTable::new(["region", "health", "lag", "weight"]);
    for (name, region) in &map.regions {
        let lag = region.lag_ms.map_or(UNKNOWN.to_owned(), |ms| format!("{ms} ms"));
        regions.row([name.clone(), health(region.health, &region.why), lag, region.weight.to_string()]);
    }
    let mut services = TextTable::new(["service", "policy", "name", "healthy in"]);
    for (name, service) in &map.services {
        let healthy = map.regions.iter().filter(|(region, state)| {
            let is_permitted = service.runs_in(region) && service.permits(region, &state.jurisdictions);
            is_permitted && state.health_of(Some(name)).0 == lc_route::Health::Healthy
        });
        let healthy = joined(healthy.map(|(region, _)| region));
        services.row([name.clone(), service.policy.to_string(), joined(&service.dns_name), healthy]);
    }
    let none = "no services; `lightcone route create` declares one\n";
    let services = if map.services.is_empty() { none.to_owned() } else { services.text(bold) };
    let note =
        if map.isolated { "\nthis node is isolated, so regions that it shows as down may be healthy\n" } else { "" };
    format!("{}\n{services}{note}", regions.text(bold))
}

pub(super) fn service(name: &str, service: &Service, map: &RouteMap, bold: bool) -> String {
    let lost_to = service.lost_to.iter().map(|(region, shares)| {
        format!("{region} to {}", shares.iter().map(|(to, it)| format!("{to} {it}%")).collect::<Vec<_>>().join(" and "))
    });
    let gateways = service.gateways.iter().flat_map(|(region, all)| all.iter().map(move |it| format!("{region}={it}")));
    let settings = [
        ("service", name.to_owned()),
        ("name", joined(&service.dns_name)),
        ("policy", service.policy.to_string()),
        ("order", joined(&service.order)),
        ("within", joined(&service.within)),
        ("rules", joined(service.rules.iter().map(|rule| format!("{}={}", rule.from, rule.region)))),
        ("lost to", joined(lost_to)),
        ("gateways", joined(gateways)),
        ("probe", joined(&service.probe)),
        ("max lag", format!("{} ms", service.lag_ms_max)),
        ("ttl", format!("{} s", service.ttl_s)),
    ];
    let lines = settings.iter().filter(|(_, value)| value != "-");
    let lines: Vec<String> = lines.map(|(name, value)| format!("{name:<9} {}\n", printable(value))).collect();
    let mut regions = TextTable::new(["region", "health", "weight", "endpoints"]);
    for (region, state) in &map.regions {
        if !service.runs_in(region) || !service.permits(region, &state.jurisdictions) {
            continue;
        }
        let probed = state.services.get(name).cloned().unwrap_or_default();
        let endpoints = service.endpoints.get(region).cloned().unwrap_or_else(|| map.endpoints(None, region));
        let endpoints =
            endpoints.iter().map(|it| format!("{it}{}", if probed.failing.contains(it) { " (failing)" } else { "" }));
        let declared = service.weights.get(region).copied().unwrap_or(FULL_WEIGHT);
        let weight = (declared * state.weight * probed.weight).div_ceil(FULL_WEIGHT * FULL_WEIGHT);
        regions.row([region.clone(), health(probed.health, &probed.why), weight.to_string(), joined(endpoints)]);
    }
    format!("{}\n{}", lines.concat(), regions.text(bold))
}

pub(super) fn explanation(explanation: &Explanation, bold: bool) -> String {
    let mut table = TextTable::new(["rank", "region", "health", "reason", "endpoints"]);
    for (choice, rank) in explanation.choices.iter().zip(1..) {
        let (state, reason) = (health(&choice.health, &choice.why), printable(&choice.reason));
        table.row([format!("{rank}"), choice.region.clone(), state, reason, joined(&choice.endpoints)]);
    }
    for excluded in &explanation.excluded {
        table.row(["-", &excluded.region, "forbidden", &printable(&excluded.reason), "-"]);
    }
    let location = explanation.location.map_or(UNKNOWN.to_owned(), |[north, east]| format!("{north:.1}, {east:.1}"));
    let country = explanation.country.as_ref().map(|code| format!(" ({})", printable(code))).unwrap_or_default();
    let note = if explanation.choices.is_empty() { "\nno region may serve this request\n" } else { "" };
    format!("client location: {location}{country}\n\n{}{note}", table.text(bold))
}

fn health(health: impl std::fmt::Display, why: &str) -> String {
    if why.is_empty() { health.to_string() } else { format!("{health} ({})", printable(why)) }
}

fn joined(items: impl IntoIterator<Item = impl ToString>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if items.is_empty() { "-".to_owned() } else { items.join(", ") }
}
