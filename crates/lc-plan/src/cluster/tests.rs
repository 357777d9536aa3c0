use serde_json::json;

use super::{Answers, Cluster};
use crate::{Plan, forecast};

/// Two looks at a node in us-east, two seconds apart.
fn cluster(place: &serde_json::Value) -> Cluster {
    let status = |us_east: u64, eu_west: u64| {
        json!({
            "region": "us-east", "node_id": 1, "applied": { "r1": us_east, "r32770": eu_west },
            "counters": { "entries_decided": 1000, "entry_bytes_decided": 300_000, "syncs": 5 },
            "peers": [
                { "node_id": 2, "region": "eu-west", "up": true, "rtt_ms": 90.5, "staleness_ms": 130, "sent_raw_bytes": 1000, "sent_compressed_bytes": 400 },
                { "node_id": 3, "region": "eu-west", "up": false, "rtt_ms": 95.0, "staleness_ms": null, "sent_raw_bytes": 0, "sent_compressed_bytes": 0 },
            ],
        })
        .to_string()
    };
    let region = |name: &str, state: &str| json!({ "name": name, "latitude": place, "longitude": place, "jurisdictions": [], "nodes": [{ "state": state }] });
    let regions =
        json!({ "regions": [region("us-east", "active"), region("eu-west", "active"), region("gone", "left")] });
    let tables = json!({ "tables": [
        { "name": "default", "policy": {} },
        { "name": "orders", "policy": { "writers": "home(eu-west)", "ack": "regions(2)", "failover": "auto" } },
    ] });
    let (before, after) = (status(100, 50), status(300, 60));
    Cluster::of(Answers {
        before: &before,
        after: &after,
        between_s: 2.0,
        regions: &regions.to_string(),
        tables: &tables.to_string(),
    })
    .expect("right answers")
}

#[test]
fn the_ttl_of_the_clusters_name_servers_counts_unless_the_plan_has_one() {
    let cluster = Cluster { dns_ttl_s: Some(30), ..cluster(&json!(null)) };
    let recovery_s = |figures: &str| {
        let text = format!(
            "[figures]\nwarm_up_s = 0\n{figures}\n[regions.us-east]\nusers = 10\n[regions.eu-west]\nusers = 10\n"
        );
        let plan = Plan { cluster: Some(cluster.clone()), ..Plan::parse(&text).expect("a valid plan") };
        let forecast = forecast(&plan);
        let ttl = forecast.figures.iter().find(|figure| figure.setting == "dns_ttl_s").expect("listed");
        (forecast.tables[0].failover.phases.last().map(|phase| phase.most_s), ttl.source)
    };
    assert_eq!(recovery_s(""), (Some(30.0), "the cluster"));
    assert_eq!(recovery_s("dns_ttl_s = 5"), (Some(5.0), "the plan"));
    let own = Plan::parse(&cluster.plan_text().expect("known regions")).expect("a valid plan");
    assert_eq!(own.figures.dns_ttl_s, Some(30.0));
}

#[test]
fn two_looks_at_a_node_tell_what_every_region_writes() {
    let cluster = cluster(&json!(null));
    // us-east: (300 - 100) / 2 s; eu-west: replica r32770 is incarnation 512 of node 2, (60 - 50) / 2 s.
    assert_eq!((cluster.writes_per_s["us-east"], cluster.writes_per_s["eu-west"]), (100.0, 5.0));
    assert_eq!((cluster.rtt_ms("eu-west", "us-east"), cluster.rtt_ms("eu-west", "oslo")), (Some(90.5), None));
    // 300,000 / 1,000 bytes; 1 - 400 / 1,000 saved.
    assert_eq!((cluster.entry_bytes, cluster.compression_percent), (Some(300.0), Some(60.0)));
    assert_eq!(cluster.regions.len(), 2, "a region that every node left is none");
}

#[test]
fn its_plan_can_be_read_and_measurements_replace_the_reference_figures() {
    let cluster = cluster(&json!(null));
    let plan = Plan::parse(&cluster.plan_text().expect("known regions")).expect("its own plan");
    assert_eq!(plan.regions[0].requests_per_s, 1000.0);
    let forecast = forecast(&Plan { cluster: Some(cluster), ..plan });
    assert_eq!((forecast.round_trips[0].ms, forecast.round_trips[0].source), (90.5, crate::Source::Cluster));
    let row = |about: &str| {
        let row = forecast.comparisons.iter().find(|row| row.about == about).expect(about);
        (row.forecast.clone(), row.measured.clone())
    };
    assert_eq!(row("round trip us-east - eu-west").1, "90 ms");
    assert_eq!(row("lag us-east - eu-west").1, "at most 130 ms");
    assert_eq!(row("cross-region bytes per write"), ("540".to_owned(), "300".to_owned()));
    assert_eq!(row("dials of orders").1, "the same");
}

#[test]
fn a_large_collection_is_not_taken_for_the_size_of_a_write() {
    let mut cluster = cluster(&json!(null));
    cluster.sizes.insert("orders".to_owned(), (2, 6_000_000));
    let text = cluster.plan_text().expect("known regions");
    assert!(text.contains("records = 20000\nvalue_bytes = 300\n"), "{text}");
    cluster.sizes.insert("orders".to_owned(), (2, 2000));
    assert!(cluster.plan_text().expect("known regions").contains("records = 2\nvalue_bytes = 1000\n"));
}

#[test]
fn a_region_elsewhere_keeps_its_coordinates() {
    let text = cluster(&json!(10.5)).plan_text().expect("coordinates");
    assert!(text.contains("[regions.us-east]\nrequests_per_s = 1000\nlatitude = 10.5\nlongitude = 10.5\n"), "{text}");
}

#[test]
fn something_that_is_no_node_is_told_to_be_none() {
    let answers = Answers { before: "{}", after: "{}", between_s: 1.0, regions: "{}", tables: "{}" };
    let error = Cluster::of(answers).expect_err("no node").to_string();
    assert!(error.starts_with("unexpected response from the node (missing field"), "{error}");
}
