//! Tests of zones: how nodes name them, and tables that need several.

use lc_core::{Level, NodeId};

use super::Catalogue;
use super::testing::{alter, apply, claim, create, three_regions};
use crate::{Change, NodeClaim, Refused, encode_command};

fn in_zone(node: u16, region: &str, zone: &str) -> Change {
    Change::RegisterNode(NodeClaim { zone: Some(zone.to_owned()), ..claim(node, region) })
}

/// Oslo has three nodes in two zones; nobody has named the zones of the other regions.
fn catalogue() -> Catalogue {
    let mut catalogue = three_regions();
    for (node, zone) in [(2, "a"), (4, "b"), (5, "b")] {
        apply(&mut catalogue, 20, in_zone(node, "oslo", zone)).expect("a zone");
    }
    catalogue
}

fn zones(catalogue: &Catalogue) -> Vec<String> {
    catalogue.topology().region("oslo").expect("there").zones.clone()
}

#[test]
fn a_region_has_the_zones_that_its_nodes_name() {
    let mut catalogue = catalogue();
    assert_eq!(zones(&catalogue), ["a", "b"]);
    assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue.clone()));
    apply(&mut catalogue, 21, in_zone(5, "oslo", "")).expect("a zone of its own");
    assert_eq!(zones(&catalogue), ["a", "b", "node 5"]);
    apply(&mut catalogue, 22, Change::RegisterNode(claim(5, "oslo"))).expect("no claim about the zone");
    assert_eq!(zones(&catalogue).len(), 3, "the known zone stays");
}

#[test]
fn a_table_cannot_ask_for_more_zones_than_any_region_has() {
    let mut catalogue = catalogue();
    let refused = apply(&mut catalogue, 21, create("orders", &[("ack", "zones(3)")])).expect_err("there are two");
    let why = refused.to_string();
    assert!(why.contains("oslo has 2 zones (a, b)") && why.contains("zones(2)"), "{why}");
    apply(&mut catalogue, 22, create("orders", &[("ack", "zones(2)")])).expect("oslo has them");
}

#[test]
fn the_last_node_of_a_zone_stays_while_a_table_needs_the_zone() {
    let mut catalogue = catalogue();
    apply(&mut catalogue, 21, create("orders", &[("ack", "zones(2)")])).expect("oslo has two");
    apply(&mut catalogue, 22, Change::RemoveNode { node: NodeId(5) }).expect("node 4 is in that zone, too");
    let refused = apply(&mut catalogue, 23, Change::RemoveNode { node: NodeId(4) }).expect_err("the last one");
    assert!(matches!(&refused, Refused::ZoneInTheWay { node: 4, table, .. } if table == "orders"), "{refused:?}");
}

/// The removal was accepted as long as any other region had enough zones, and then the node's region refused the table's writes.
#[test]
fn a_zone_stays_while_its_region_needs_it_though_another_region_has_enough() {
    let mut catalogue = catalogue();
    apply(&mut catalogue, 21, in_zone(3, "kyiv", "a")).expect("a zone");
    apply(&mut catalogue, 22, in_zone(6, "kyiv", "b")).expect("a zone");
    apply(&mut catalogue, 23, create("orders", &[("ack", "zones(2)")])).expect("both have two");
    let without_b = || Change::RemoveNode { node: NodeId(6) };
    assert!(apply(&mut catalogue.clone(), 24, without_b()).is_ok(), "members of earlier releases accept it");
    let nodes = catalogue.active_nodes().map(|node| node.id).collect();
    apply(&mut catalogue, 25, Change::Level { level: Level::FAILOVER.0, nodes }).expect("all can read it");
    let why = apply(&mut catalogue, 26, without_b()).expect_err("kyiv needs it").to_string();
    assert!(
        why.contains("\"orders\"") && why.contains("would have") && why.contains("change the table first"),
        "{why}"
    );
    apply(&mut catalogue, 27, alter("orders", &[("ack", "local")], None)).expect("no zones");
    apply(&mut catalogue, 28, without_b()).expect("no table needs them any more");
}

#[test]
fn members_of_earlier_releases_are_told_that_a_zone_is_new() {
    let first_byte = |change| encode_command(&super::testing::command(20, change))[0];
    assert_eq!(first_byte(Change::RegisterNode(claim(2, "oslo"))), 1);
    assert_eq!(first_byte(in_zone(2, "oslo", "a")), 6);
    assert_eq!(first_byte(create("orders", &[("ack", "zones(2)")])), 6);
}
