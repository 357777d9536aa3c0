use lc_core::{Level, NodeId};

use crate::catalogue::Catalogue;
use crate::catalogue::testing::{alter, apply, arrived, arrived_at, claim, create, three_regions};
use crate::{Change, decode_command, encode_command};

/// The table `carts` is moving from oslo to kyiv as well, where the nodes 3 and 4 are.
fn moving() -> Catalogue {
    let mut catalogue = three_regions();
    let nodes = [1, 2, 3].map(NodeId).to_vec();
    apply(&mut catalogue, 11, Change::Level { level: Level::ZONES.0, nodes }).expect("never refused");
    apply(&mut catalogue, 12, Change::RegisterNode(claim(4, "kyiv"))).expect("an id that is free");
    apply(&mut catalogue, 20, create("carts", &[("placement", "oslo")])).expect("new");
    apply(&mut catalogue, 21, alter("carts", &[("placement", "kyiv,oslo")], None)).expect("begun");
    catalogue
}

fn since(catalogue: &Catalogue) -> u64 {
    catalogue.tables().named("carts").expect("declared").placement_version
}

fn is_held_in_kyiv(catalogue: &Catalogue) -> bool {
    catalogue.tables().may_hold("kyiv", b"carts:1")
}

/// Reports that the records of `carts` are at this node; returns whether that was news.
fn arrive(catalogue: &mut Catalogue, node: u16) -> bool {
    let version = since(catalogue);
    apply(catalogue, 30, arrived_at(node, "carts", "kyiv", version)).expect("told quietly").changed
}

/// A client of kyiv asked the second node, and was told that records do not exist which were still on their way there.
#[test]
fn a_region_holds_a_table_once_all_its_nodes_have_the_records() {
    let mut catalogue = moving();
    let version = since(&catalogue);
    assert!(arrive(&mut catalogue, 3) && !arrive(&mut catalogue, 3), "told twice");
    assert!(catalogue.has_arrived("carts", NodeId(3)) && !catalogue.has_arrived("carts", NodeId(4)));
    assert!(!is_held_in_kyiv(&catalogue));
    assert_eq!(since(&catalogue), version, "a new version would interrupt the transfer to the other node");
    assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue.clone()));
    assert!(arrive(&mut catalogue, 4));
    assert!(is_held_in_kyiv(&catalogue) && !catalogue.has_arrived("carts", NodeId(3)), "nobody waits any more");
}

#[test]
fn a_node_speaks_for_its_own_region_and_earlier_releases_for_all_nodes() {
    let mut catalogue = moving();
    for stranger in [1, 9] {
        assert!(!arrive(&mut catalogue, stranger), "node {stranger} is not in kyiv");
    }
    let version = since(&catalogue);
    apply(&mut catalogue, 31, arrived("carts", "kyiv", version)).expect("as before");
    assert!(is_held_in_kyiv(&catalogue));
}

#[test]
fn nodes_that_are_removed_or_have_never_started_hold_no_region_back() {
    let mut catalogue = moving();
    assert!(arrive(&mut catalogue, 3));
    apply(&mut catalogue, 31, Change::RemoveNode { node: NodeId(4) }).expect("another one is left");
    assert!(is_held_in_kyiv(&catalogue));
    let mut catalogue = moving();
    apply(&mut catalogue, 31, Change::RemoveNode { node: NodeId(4) }).expect("another one is left");
    assert!(!is_held_in_kyiv(&catalogue), "node 3 has told nothing");
    let mut invited = claim(5, "kyiv");
    invited.instance = None;
    apply(&mut catalogue, 32, Change::RegisterNode(invited)).expect("an id that is free");
    assert!(arrive(&mut catalogue, 3) && is_held_in_kyiv(&catalogue));
}

#[test]
fn a_report_is_discarded_once_the_node_is_reinitialized_or_the_table_goes_elsewhere() {
    let mut catalogue = moving();
    assert!(arrive(&mut catalogue, 3));
    apply(&mut catalogue, 31, Change::RenewNode { node: NodeId(3), replaces: 0 }).expect("its disk is lost");
    assert!(arrive(&mut catalogue, 4) && !is_held_in_kyiv(&catalogue), "node 3 has nothing again");
    apply(&mut catalogue, 32, alter("carts", &[("placement", "oslo,paris")], None)).expect("another target");
    assert!(!catalogue.has_arrived("carts", NodeId(4)));
    apply(&mut catalogue, 33, alter("carts", &[("placement", "kyiv,oslo")], None)).expect("the first one again");
    assert!(arrive(&mut catalogue, 3) && !is_held_in_kyiv(&catalogue), "node 4 had to remove its copies");
}

#[test]
fn the_report_of_a_node_is_a_command_of_format_6() {
    let told = crate::Command { at_ms: 9, actor: "ann".to_owned(), change: arrived_at(3, "carts", "kyiv", 7) };
    let json = r#"{"at_ms":9,"actor":"ann","change":{"Arrived":{"table":"carts","region":"kyiv","node":3,"placement_version":7}}}"#;
    assert_eq!(encode_command(&told), [&[6], json.as_bytes()].concat());
    assert_eq!(decode_command(&encode_command(&told)), Ok(told));
}

#[test]
fn a_snapshot_with_a_report_that_nobody_waits_for_is_refused() {
    let mut catalogue = moving();
    assert!(arrive(&mut catalogue, 3));
    let json = String::from_utf8(catalogue.snapshot()[1..].to_vec()).expect("JSON");
    for (from, to) in [(r#""carts":[3]"#, r#""carts":[1]"#), (r#""carts":[3]"#, r#""carts":[]"#)] {
        let changed = json.replacen(from, to, 1);
        assert_ne!(changed, json);
        assert!(Catalogue::restore(&[&[6], changed.as_bytes()].concat()).is_err(), "{to}");
    }
}
