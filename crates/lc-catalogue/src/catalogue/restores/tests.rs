use std::collections::BTreeMap;

use lc_core::{Level, NodeId};
use lc_policy::Primary;

use super::{Restore, RestoredTable};
use crate::catalogue::testing::{apply, claim, create};
use crate::{Catalogue, Change, ClusterId, FencedAt, NodeClaim, Secret};

fn table(name: &str, dials: &[(&str, &str)]) -> RestoredTable {
    let Change::CreateTable { name, policy, .. } = create(name, dials) else { panic!("a declaration") };
    RestoredTable { name, policy, heirs: BTreeMap::new() }
}

/// A cluster whose only node, in oslo, was restored with these tables.
fn restored(tables: Vec<RestoredTable>) -> Catalogue {
    let mut catalogue = Catalogue::default();
    let (cluster, cluster_id, session_key) = ("shop".to_owned(), ClusterId([9; 16]), Secret::new([1; 32]));
    let nodes = vec![NodeClaim { instance: Some(1), ..claim(1, "oslo") }];
    apply(&mut catalogue, 1, Change::Genesis { cluster, cluster_id, session_key, nodes }).expect("a new cluster");
    let restore = Change::Restore(Restore { incarnations: vec![(1, 1), (2, 5)], tables, ..Restore::default() });
    assert!(apply(&mut catalogue, 2, restore.clone()).expect("valid").changed);
    assert!(!apply(&mut catalogue, 3, restore).expect("a retry").changed);
    assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue.clone()));
    catalogue
}

fn join(catalogue: &mut Catalogue, node: u16, region: &str) {
    let claim = NodeClaim { instance: Some(node.into()), ..claim(node, region) };
    apply(catalogue, 10, Change::RegisterNode(claim)).expect("a free id");
}

fn primary(catalogue: &Catalogue, key: &str) -> Option<u16> {
    match catalogue.tables().primary(key.as_bytes()) {
        Ok(Primary::Node(node, _)) => Some(node.0),
        _ => None,
    }
}

#[test]
fn a_placement_holds_before_its_regions_have_joined() {
    let mut catalogue = restored(vec![table("papers", &[("placement", "kyiv")])]);
    assert_eq!(catalogue.level(), Level::CONSENSUS);
    assert!(!catalogue.tables().may_receive("oslo", b"papers:1"));
    assert_eq!(catalogue.tables_to_restore_in("kyiv"), ["papers"]);
    assert!(catalogue.tables_to_restore_in("paris").is_empty());
    join(&mut catalogue, 2, "kyiv");
    assert!(catalogue.tables().may_hold("kyiv", b"papers:1") && !catalogue.is_waiting("papers"));
    assert!(catalogue.tables_to_restore_in("kyiv").is_empty(), "a second node copies from the first");
}

#[test]
fn a_joining_node_reuses_no_replica_of_the_old_cluster() {
    let mut catalogue = restored(Vec::new());
    join(&mut catalogue, 2, "kyiv");
    join(&mut catalogue, 3, "paris");
    assert_eq!([2, 3].map(|id| catalogue.node(NodeId(id)).expect("joined").incarnation), [5, 1]);
}

#[test]
fn fences_from_before_a_nodes_registration_do_not_count() {
    let mut catalogue = restored(Vec::new());
    apply(&mut catalogue, 5, Change::RegisterNode(NodeClaim { instance: None, ..claim(2, "kyiv") })).expect("free");
    let (node, of, has) = (NodeId(1), NodeId(2), FencedAt { last: (2, 70), version: 3 });
    assert!(apply(&mut catalogue, 6, Change::Fence { node, of, round: 0, has, live: Vec::new() }).expect("ok").changed);
    join(&mut catalogue, 2, "kyiv");
    assert!(!catalogue.is_being_fenced(of));
}

#[test]
fn a_consensus_table_has_no_primary_until_three_regions_are_there() {
    let tables = vec![
        table("accounts", &[("writers", "consensus(oslo)")]),
        table("orders", &[("writers", "home(oslo)"), ("failover", "auto")]),
    ];
    let mut catalogue = restored(tables);
    join(&mut catalogue, 2, "kyiv");
    assert_eq!((primary(&catalogue, "accounts:1"), primary(&catalogue, "orders:1")), (None, Some(1)));
    join(&mut catalogue, 3, "paris");
    assert_eq!(primary(&catalogue, "accounts:1"), Some(1));
}

#[test]
fn a_region_takes_the_place_of_one_of_the_old_cluster() {
    let tables = vec![
        table("papers", &[("placement", "kyiv"), ("writers", "home(kyiv)")]),
        table("users", &[("writers", "home(segment(2))")]),
    ];
    let mut catalogue = restored(tables);
    join(&mut catalogue, 2, "paris");
    let replaces = Some(("kyiv".to_owned(), "paris".to_owned()));
    apply(&mut catalogue, 20, Change::Restore(Restore { replaces, ..Restore::default() })).expect("valid");
    assert_eq!((primary(&catalogue, "papers:1"), primary(&catalogue, "users:kyiv:1")), (Some(2), Some(2)));
    assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue));
}

#[test]
fn a_region_that_will_not_return_can_be_removed() {
    let tables =
        vec![table("orders", &[("writers", "home(kyiv)")]), table("accounts", &[("writers", "consensus(oslo)")])];
    let mut catalogue = restored(tables);
    assert_eq!(primary(&catalogue, "orders:1"), None);
    assert!(apply(&mut catalogue, 20, Change::RemoveRegion { region: "rome".to_owned() }).is_err());
    apply(&mut catalogue, 21, Change::RemoveRegion { region: "kyiv".to_owned() }).expect("a table waits for it");
    assert_eq!((primary(&catalogue, "orders:1"), primary(&catalogue, "accounts:1")), (Some(1), None));
    assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue));
}
