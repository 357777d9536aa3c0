//! `lightcone route`: declares services, and shows where clients are routed.

mod latencies;
pub(crate) mod options;
mod records;
mod text;

use std::collections::BTreeMap;

use lc_route::{Policy, RouteMap, Rule, Service};
use serde_json::Value;

use crate::Error;
use crate::client::endpoint::{Body, NodeEndpoint};
use crate::client::http::segment;
use crate::output::terminal;
use options::{ExplainOptions, RouteAction, RouteOptions, ServiceOptions};

/// Sends the request and prints the response.
pub async fn run(options: RouteOptions) -> Result<(), Error> {
    let (node, bold) = (NodeEndpoint::open(&options.endpoint)?, terminal::bold());
    let path = |service: &str| format!("/v1/services/{}", segment(service));
    let changed = |body: Body, text: String| (body.in_cluster(text), body);
    let (text, body) = match options.action {
        RouteAction::Create { service, settings } => {
            let declared = lc_api::to_json(&with_settings(Service::default(), settings));
            let body = node.ask("PUT", &format!("{}?create", path(&service)), Some(&declared), &[]).await?;
            warn(&body.parse()?);
            changed(body, format!("created service {service}\n"))
        }
        RouteAction::Alter { service, settings, remove, clear } => {
            let before: Service = node.ask("GET", &path(&service), None, &[]).await?.parse()?;
            let after = with_settings(without(before.clone(), &remove, &clear)?, settings);
            let body = node.ask("PATCH", &path(&service), Some(&difference(&before, &after)), &[]).await?;
            warn(&after);
            changed(
                body,
                format!("service {service} {}\n", if before == after { "is unchanged" } else { "was changed" }),
            )
        }
        RouteAction::Delete { service } => {
            changed(node.ask("DELETE", &path(&service), None, &[]).await?, format!("deleted service {service}\n"))
        }
        RouteAction::List => {
            let body = node.ask("GET", "/v1/routes", None, &[]).await?;
            (text::list(&body.parse()?, bold), body)
        }
        RouteAction::Show { service } => {
            let body = node.ask("GET", &path(&service), None, &[]).await?;
            let map: RouteMap = node.ask("GET", "/v1/routes", None, &[]).await?.parse()?;
            (text::service(&service, &body.parse()?, &map, bold), body)
        }
        RouteAction::Explain(explain) => {
            let body = node.ask("GET", &explain_path(explain)?, None, &[]).await?;
            (text::explanation(&body.parse()?, bold), body)
        }
        RouteAction::Check { service, if_isolated } => {
            let service = service.map(|name| format!("&service={}", segment(&name))).unwrap_or_default();
            let path = format!("/health?for=traffic&if_isolated={if_isolated}{service}");
            ("this node should get traffic\n".to_owned(), node.ask("GET", &path, None, &[]).await?)
        }
        RouteAction::Record { action } => records::run(&node, action, bold).await?,
        RouteAction::Latencies { import, clear } => {
            return latencies::run(&node, import.as_deref(), clear, options.endpoint.json).await;
        }
    };
    terminal::print(&if options.endpoint.json { format!("{}\n", body.text) } else { text })
}

fn warn(service: &Service) {
    if let Some(warning) = service.warning() {
        eprintln!("warning: {warning}");
    }
}

fn with_settings(mut service: Service, settings: ServiceOptions) -> Service {
    let name = settings.name.map(|name| name.trim_end_matches('.').to_ascii_lowercase());
    service.dns_name = name.or(service.dns_name);
    service.probe = settings.probe.or(service.probe);
    service.lag_ms_max = settings.max_lag.unwrap_or(service.lag_ms_max);
    service.ttl_s = settings.ttl.unwrap_or(service.ttl_s);
    service.policy = settings.policy.unwrap_or(service.policy);
    if !settings.order.is_empty() || service.policy != Policy::Failover {
        service.order = settings.order;
    }
    if !settings.within.is_empty() {
        service.within = settings.within;
    }
    if !settings.rule.is_empty() {
        service.rules = settings.rule.into_iter().map(|(from, region)| Rule { from, region }).collect();
    }
    service.endpoints.extend(by_region(settings.endpoint));
    service.gateways.extend(by_region(settings.gateway));
    service.weights.extend(settings.weight);
    service.lost_to.extend(settings.lost_to.into_iter().map(|(region, shares)| (region, shares.into_iter().collect())));
    service
}

fn by_region<T>(pairs: Vec<(String, T)>) -> BTreeMap<String, Vec<T>> {
    let mut grouped: BTreeMap<String, Vec<T>> = BTreeMap::new();
    pairs.into_iter().for_each(|(region, value)| grouped.entry(region).or_default().push(value));
    grouped
}

/// The service without these regions and settings.
fn without(mut service: Service, regions: &[String], settings: &[String]) -> Result<Service, Error> {
    for region in regions {
        if service.named_regions().all(|named| named != region) {
            return Err(Error::Usage(format!("--remove {region}: the service does not name this region")));
        }
        if service.endpoints.remove(region).is_some() && service.endpoints.is_empty() {
            return Err(Error::Usage(format!(
                "--remove {region}: it has the last endpoint; delete the service instead"
            )));
        }
        service.gateways.remove(region);
        service.weights.remove(region);
        service.order.retain(|other| other != region);
        service.rules.retain(|rule| rule.region != *region);
        service.lost_to.retain(|from, shares| from != region && !shares.contains_key(region));
    }
    for setting in settings {
        match setting.as_str() {
            "name" => service.dns_name = None,
            "endpoint" => service.endpoints.clear(),
            "gateway" => service.gateways.clear(),
            "weight" => service.weights.clear(),
            "within" => service.within.clear(),
            "rule" => service.rules.clear(),
            "lost-to" => service.lost_to.clear(),
            "probe" => service.probe = None,
            other => return Err(Error::Usage(format!("--clear {other}: unknown setting"))),
        }
    }
    Ok(service)
}

/// The settings that differ, so that a concurrent change of other settings survives.
fn difference(before: &Service, after: &Service) -> Value {
    let (before, mut after) = (lc_api::to_json(before), lc_api::to_json(after));
    if let Some(settings) = after.as_object_mut() {
        settings.retain(|name, value| before[name] != *value);
    }
    after
}

fn explain_path(options: ExplainOptions) -> Result<String, Error> {
    let location = match options.location {
        Some(name) if name.starts_with(char::is_alphabetic) => {
            let place = lc_plan::Place::of_region(&name)?;
            Some(format!("{},{}", place.latitude, place.longitude))
        }
        coordinates => coordinates,
    };
    let parameters = [
        ("service", options.service),
        ("from", options.from.map(|address| address.to_string())),
        ("location", location),
        ("country", options.country),
        ("key", options.key),
        ("write", Some(options.write.to_string())),
        ("affinity", options.affinity),
        ("down", options.down),
    ];
    let given = parameters.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", segment(&value?))));
    Ok(format!("/v1/routes/explain?{}", given.collect::<Vec<_>>().join("&")))
}
