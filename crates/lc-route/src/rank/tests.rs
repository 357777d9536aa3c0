use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use proptest::prelude::{any, prop_assert, prop_assert_eq, proptest};
use serde_json::{Value, json};

use crate::{Error, Health, Location, Reason, Request, RouteMap, ServiceHealth, rank};

const PARIS: Option<Location> = Some(Location { latitude: 48.9, longitude: 2.4 });

fn map(service: Value) -> RouteMap {
    let map = json!({
        "regions": {
            "eu": {"location": {"latitude": 53.3, "longitude": -6.3}, "jurisdictions": ["EU"]},
            "us": {"location": {"latitude": 38.9, "longitude": -77.0}},
            "ap": {"location": {"latitude": 35.7, "longitude": 139.7}},
        },
        "services": {"shop": service},
        "tables": {
            "default": {},
            "users": {"writers": "home(segment(2))", "primaries": {"us": "us", "ap": "us", "eu": "eu"}},
            "private": {"regions": ["eu"], "hash_tags": true},
        },
        "latencies": {"203.0.0.0/16": {"us": 9, "eu": 40}},
    });
    serde_json::from_value(map).expect("a map")
}

fn set_health(map: &mut RouteMap, region: &str, health: Health) {
    map.regions.get_mut(region).expect("a region").health = health;
}

fn from_paris() -> Request<'static> {
    Request { service: Some("shop"), location: PARIS, ..Request::default() }
}

fn order<'a>(map: &'a RouteMap, request: Request<'_>) -> Vec<&'a str> {
    rank(map, &request).expect("ranked").choices.iter().map(|choice| choice.region).collect()
}

/// The first choices of 2,000 client networks.
fn firsts<'a>(map: &'a RouteMap, request: Request<'_>) -> Vec<&'a str> {
    let address = |number: u32| Some(IpAddr::from(Ipv4Addr::from_bits(number << 8)));
    (0..2000).map(|number| order(map, Request { address: address(number), ..request })[0]).collect()
}

fn assert_percent(firsts: &[&str], region: &str, expected: usize) {
    let percent = firsts.iter().filter(|first| **first == region).count() * 100 / firsts.len();
    assert!(percent.abs_diff(expected) <= 3, "{region} has {percent}%, expected {expected}%");
}

#[test]
fn each_policy_gives_its_order() {
    let request = Request { address: "203.0.113.9".parse().ok(), country: Some("fr"), ..from_paris() };
    assert_eq!(order(&map(json!({})), request), ["eu", "us", "ap"]);
    assert_eq!(order(&map(json!({"policy": "latency"})), request), ["us", "eu", "ap"]);
    assert_eq!(order(&map(json!({"policy": "latency"})), from_paris()), ["eu", "us", "ap"]);
    assert_eq!(order(&map(json!({"policy": "failover", "order": ["us", "ap"]})), request), ["us", "ap", "eu"]);
    assert_eq!(order(&map(json!({"rules": [{"from": "FR", "region": "ap"}]})), request), ["ap", "eu", "us"]);
    assert_eq!(order(&map(json!({"rules": [{"from": "203.0.113.0/28", "region": "us"}]})), request)[0], "us");
    assert_eq!(order(&map(json!({})), Request { near: Some("us"), ..Request::default() }), ["us", "eu", "ap"]);
    assert_eq!(order(&map(json!({})), Request { rtt_ms: &[("ap", 1.0)], ..request })[0], "ap");
}

#[test]
fn weights_divide_clients_and_an_unknown_location_uses_them() {
    let weights = json!({"eu": 60, "us": 30, "ap": 10});
    let (weighted, nearest) =
        (map(json!({"policy": "weighted", "weights": weights})), map(json!({"weights": weights})));
    let chosen = firsts(&weighted, from_paris());
    assert_percent(&chosen, "eu", 60);
    assert_percent(&chosen, "ap", 10);
    assert_eq!(firsts(&nearest, Request { location: None, ..from_paris() }), chosen);
}

#[test]
fn raising_a_weight_only_adds_clients() {
    let (low, high) = (map(json!({"weights": {"eu": 5}})), map(json!({"weights": {"eu": 25}})));
    let (before, after) = (firsts(&low, from_paris()), firsts(&high, from_paris()));
    assert_percent(&before, "eu", 5);
    assert_percent(&after, "eu", 25);
    assert!(before.iter().zip(&after).all(|(before, after)| *before != "eu" || *after == "eu"));
}

#[test]
fn the_clients_of_a_failed_region_are_split_by_lost_to() {
    let mut map = map(json!({"lost_to": {"eu": {"us": 70, "ap": 30}}}));
    assert_percent(&firsts(&map, from_paris()), "eu", 100);
    set_health(&mut map, "eu", Health::Down);
    assert_percent(&firsts(&map, from_paris()), "ap", 30);
}

#[test]
fn a_write_prefers_the_primary_and_then_the_affinity_region() {
    let mut map = map(json!({}));
    let write = Request { key: Some(b"users:ap:1"), write: true, affinity: Some("ap"), ..from_paris() };
    assert_eq!(order(&map, write), ["us", "ap", "eu"]);
    assert_eq!(order(&map, Request { write: false, ..write }), ["ap", "eu", "us"]);
    map.regions.get_mut("ap").expect("a region").weight = 0;
    set_health(&mut map, "us", Health::Draining);
    let ranking = rank(&map, &write).expect("ranked");
    assert_eq!(order(&map, write), ["eu", "ap", "us"]);
    assert_eq!(ranking.choices[1].reason, Reason::Shed);
    assert_eq!(ranking.best().map(|choice| choice.region).collect::<Vec<_>>(), ["eu"]);
}

#[test]
fn an_unknown_service_is_an_error() {
    let request = Request { service: Some("shpo"), ..Request::default() };
    assert_eq!(rank(&map(json!({})), &request), Err(Error::UnknownService("shpo".to_owned())));
}

proptest! {
    #[test]
    fn forbidden_regions_are_never_chosen_and_health_comes_first(
        states in any::<[(u8, u8); 3]>(), policy in 0..4usize, client in any::<u32>(), flags in any::<[bool; 4]>(),
    ) {
        let [within, private, located, write] = flags;
        let policy = ["nearest", "latency", "weighted", "failover"][policy];
        let mut map = map(json!({
            "policy": policy,
            "within": if within { json!(["eu", "us"]) } else { json!([]) },
            "lost_to": {"eu": {"ap": 100}},
            "rules": [{"from": "0.0.0.0/1", "region": "ap"}],
        }));
        let healths = [Health::Healthy, Health::Degraded, Health::Draining, Health::Down];
        for (region, (health, weight)) in map.regions.values_mut().zip(states) {
            (region.health, region.weight) = (healths[usize::from(health % 4)], u32::from(weight % 5) * 25);
        }
        let request = Request {
            address: Some(Ipv4Addr::from_bits(client).into()),
            location: PARIS.filter(|_| located),
            key: Some(if private { b"{private}:1".as_slice() } else { b"users:us:1" }),
            affinity: Some("ap"),
            write,
            ..from_paris()
        };
        let ranking = rank(&map, &request).expect("ranked");
        let chosen: BTreeMap<&str, Health> = ranking.choices.iter().map(|it| (it.region, it.health)).collect();
        let permitted: &[&str] = if private { &["eu"] } else if within { &["eu", "us"] } else { &["ap", "eu", "us"] };
        prop_assert_eq!(chosen.into_keys().collect::<Vec<_>>(), permitted);
        prop_assert!(ranking.choices.is_sorted_by_key(|choice| choice.health));
        prop_assert!(ranking.best().next().is_some());
        let copy: RouteMap = serde_json::from_value(json!(map)).expect("its own JSON");
        prop_assert_eq!(rank(&copy, &request).expect("ranked"), ranking);
    }
}

#[test]
fn a_dead_region_ranks_below_living_ones_whose_probes_fail() {
    let mut map = map(json!({"lost_to": {"eu": {"ap": 100}}}));
    for region in map.regions.values_mut() {
        region.services.insert("shop".to_owned(), ServiceHealth { health: Health::Down, ..ServiceHealth::default() });
    }
    assert_eq!(order(&map, from_paris()), ["eu", "us", "ap"]);
    set_health(&mut map, "eu", Health::Down);
    assert_eq!(order(&map, Request { affinity: Some("eu"), ..from_paris() }), ["ap", "us", "eu"]);
    set_health(&mut map, "ap", Health::Draining);
    assert_eq!(order(&map, from_paris()), ["us", "ap", "eu"]);
    assert_eq!(rank(&map, &from_paris()).expect("ranked").best().count(), 1);
}

#[test]
fn a_request_at_the_observer_follows_its_measured_links() {
    let mut map = RouteMap { region: "ap".to_owned(), ..map(json!({})) };
    let at = |region| Request { service: Some("shop"), near: Some(region), ..Request::default() };
    let measure = |map: &mut RouteMap, eu, us| {
        for (region, ms) in [("eu", eu), ("us", us)] {
            map.regions.get_mut(region).expect("a region").rtt_ms = Some(ms);
        }
    };
    measure(&mut map, 234, 164);
    assert_eq!(order(&map, at("ap")), ["ap", "us", "eu"]);
    assert_eq!(order(&map, at("us")), ["us", "eu", "ap"]);
    assert_eq!(order(&map, Request { location: PARIS, ..at("ap") }), ["eu", "us", "ap"]);
    measure(&mut map, 2, 1);
    assert_eq!(order(&map, at("ap")), ["ap", "eu", "us"]);
}
