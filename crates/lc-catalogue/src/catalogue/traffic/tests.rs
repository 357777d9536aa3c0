use lc_core::{Level, NodeId};
use serde_json::{Value, json};

use crate::catalogue::testing::{apply, three_regions};
use crate::{CanaryState, Catalogue, Change};

fn cluster() -> Catalogue {
    let mut catalogue = three_regions();
    let nodes = [1, 2, 3].map(NodeId).into();
    apply(&mut catalogue, 20, Change::Level { level: Level::CONSENSUS.0, nodes }).expect("raised");
    catalogue
}

/// Whether the change changed the catalogue, or the refusal. The result must survive a snapshot.
fn change(catalogue: &mut Catalogue, change: Value) -> Result<bool, String> {
    let answer = apply(catalogue, 1000, Change::Traffic(serde_json::from_value(change).expect("a change")));
    assert_eq!(Catalogue::restore(&catalogue.snapshot()).as_ref(), Ok(&*catalogue));
    answer.map(|answer| answer.changed).map_err(|refused| refused.to_string())
}

fn drain(region: &str) -> Value {
    json!({"Drain": {"region": region, "earlier": {"commands": {"total": 7, "failed": 0}, "durations": {"100": 7}}}})
}

#[test]
fn routing_waits_for_the_level_that_has_it() {
    assert!(change(&mut three_regions(), drain("oslo")).is_err_and(|why| why.contains("every node")));
}

#[test]
fn a_service_is_replaced_only_by_a_proposer_that_has_seen_it() {
    let put = |service: Value, old: Value| json!({"PutService": {"name": "shop", "service": service, "replaces": old}});
    let (mut catalogue, first, second) = (cluster(), json!({"ttl_s": 5}), json!({"ttl_s": 6}));
    assert_eq!(change(&mut catalogue, put(first.clone(), Value::Null)), Ok(true));
    assert_eq!(change(&mut catalogue, put(first.clone(), Value::Null)), Ok(false));
    assert!(change(&mut catalogue, put(second.clone(), Value::Null)).is_err_and(|why| why.contains("exists")));
    assert!(change(&mut catalogue, put(second.clone(), json!({}))).is_err_and(|why| why.contains("retry")));
    assert_eq!(change(&mut catalogue, put(second, first)), Ok(true));
}

#[test]
fn a_service_cannot_take_the_dns_name_of_a_region() {
    let put = |name: &str| json!({"PutService": {"name": "shop", "service": {"dns_name": name}, "replaces": null}});
    assert!(change(&mut cluster(), put("oslo.geo.test")).is_err_and(|why| why.contains("reserved for that region")));
    assert_eq!(change(&mut cluster(), put("shop.oslo.geo.test")), Ok(true));
}

#[test]
fn the_last_undrained_region_cannot_be_drained_and_a_removed_one_is_forgotten() {
    let mut catalogue = cluster();
    assert_eq!(["oslo", "oslo", "kyiv"].map(|it| change(&mut catalogue, drain(it))), [Ok(true), Ok(false), Ok(true)]);
    assert!(change(&mut catalogue, drain("paris")).is_err_and(|why| why.contains("last undrained region")));
    apply(&mut catalogue, 2000, Change::RemoveRegion { region: "oslo".to_owned() }).expect("removed");
    assert_eq!(catalogue.traffic().drains.keys().collect::<Vec<_>>(), ["kyiv"]);
}

#[test]
fn a_canary_takes_each_step_once_and_rolls_back_to_zero() {
    let mut catalogue = cluster();
    let plan = json!({"steps": [5, 25, 100], "step_ms": 1000, "requests_min": 1});
    let end = |version, failure: Value| json!({"EndStep": {"region": "oslo", "version": version, "failure": failure}});
    change(&mut catalogue, drain("oslo")).expect("drained");
    change(&mut catalogue, json!({"StartCanary": {"region": "oslo", "plan": plan, "earlier": {}}})).expect("started");
    let (first, traffic) = (catalogue.version(), catalogue.traffic());
    assert_eq!((traffic.weight("oslo"), traffic.drains.len(), traffic.canaries["oslo"].earlier.count()), (5, 0, 7));
    assert_eq!([(); 2].map(|()| change(&mut catalogue, end(first, Value::Null))), [Ok(true), Ok(false)]);
    assert_eq!(catalogue.traffic().weight("oslo"), 25);
    assert_eq!(change(&mut catalogue, end(first + 1, json!("slow"))), Ok(true));
    assert_eq!(change(&mut catalogue, end(first + 1, Value::Null)), Ok(false));
    let traffic = catalogue.traffic();
    assert_eq!((traffic.weight("oslo"), &traffic.canaries["oslo"].state), (0, &CanaryState::RolledBack("slow".into())));
}

fn upgraded() -> Catalogue {
    let mut catalogue = three_regions();
    let nodes = [1, 2, 3].map(NodeId).into();
    apply(&mut catalogue, 20, Change::Level { level: Level::LIFECYCLE.0, nodes }).expect("raised");
    catalogue
}

fn record(name: &str, kind: &str, value: &str, expires_ms: Option<u64>) -> Value {
    json!({"AddRecord": {"name": name, "type": kind, "value": value, "expires_ms": expires_ms}})
}

#[test]
fn records_and_probe_urls_wait_for_the_level_that_has_them() {
    let service = json!({"endpoints": {"oslo": ["192.0.2.1:443"]}, "probe": "https://shop.test/"});
    for new in [record("a.test", "TXT", "x", None), json!({"PutService": {"name": "shop", "service": service}})] {
        assert!(change(&mut cluster(), new.clone()).is_err_and(|why| why.contains("every node")));
        assert_eq!(change(&mut upgraded(), new), Ok(true));
    }
}

#[test]
fn an_alias_excludes_routed_names_and_other_records() {
    let put = |name: &str| json!({"PutService": {"name": "shop", "service": {"dns_name": name}}});
    let mut catalogue = upgraded();
    assert_eq!(change(&mut catalogue, record("www.test", "CNAME", "shop.test", None)), Ok(true));
    assert!(change(&mut catalogue, put("www.test")).is_err_and(|why| why.contains("has a CNAME")));
    let back = change(&mut catalogue, record("shop.test", "CNAME", "www.test", None));
    assert!(back.is_err_and(|why| why.contains("loop")));
    assert_eq!(change(&mut catalogue, put("shop.test")), Ok(true));
    for (name, kind, why) in [
        ("shop.test", "CNAME", "name of service"),
        ("oslo.shop.test", "CNAME", "reserved"),
        ("www.test", "CNAME", "only record"),
        ("www.test", "TXT", "only record"),
    ] {
        assert!(change(&mut catalogue, record(name, kind, "b.test", None)).is_err_and(|it| it.contains(why)), "{name}");
    }
    assert_eq!(change(&mut catalogue, record("www.test", "CNAME", "shop.test", None)), Ok(false));
    assert_eq!(change(&mut catalogue, record("shop.test", "TXT", "x", None)), Ok(true));
}

#[test]
fn challenges_expire_one_by_one_and_never_affect_permanent_records() {
    let mut catalogue = upgraded();
    for (value, expires_ms) in
        [("kept", None), ("kept", Some(5)), ("old", Some(1000)), ("new", Some(5)), ("new", Some(1001))]
    {
        change(&mut catalogue, record("a.test", "TXT", value, expires_ms)).expect("added");
    }
    assert_eq!(change(&mut catalogue, json!({"RemoveChallenge": {"name": "a.test", "value": "kept"}})), Ok(false));
    assert_eq!(change(&mut catalogue, json!("ExpireRecords")), Ok(true));
    assert_eq!(catalogue.traffic().records.iter().map(|it| it.value.as_str()).collect::<Vec<_>>(), ["kept", "new"]);
    let added = (0..60).filter(|n| change(&mut catalogue, record("a.test", "TXT", &n.to_string(), Some(5))).is_ok());
    assert_eq!(added.count(), 49);
    assert_eq!(change(&mut catalogue, record("a.test", "TXT", "another", None)), Ok(true));
}
