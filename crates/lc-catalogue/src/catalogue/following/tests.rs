use lc_core::{Level, NodeId};
use lc_policy::{Dial, Keys, Policy, Primary};

use super::Founding;
use crate::catalogue::testing::{alter, apply, claim, create, drop, genesis};
use crate::{Catalogue, Change, Outcome};

fn founded(regions: &[&str], founding: Option<Founding>) -> Catalogue {
    let mut change = genesis((1..).zip(regions).map(|(id, region)| claim(id, region)).collect());
    if let Change::Genesis { founding: field, .. } = &mut change {
        *field = founding;
    }
    let mut catalogue = Catalogue::default();
    apply(&mut catalogue, 10, change).expect("founded");
    catalogue
}

fn consistent(regions: &[&str]) -> Catalogue {
    founded(regions, Some(Founding::default()))
}

fn dials(catalogue: &Catalogue, table: &str) -> String {
    let policy = catalogue.history(table).and_then(|table| table.policy()).expect("declared");
    assert_eq!(Catalogue::restore(&catalogue.snapshot()).as_ref(), Ok(catalogue));
    [Dial::Writers, Dial::Ack, Dial::Read, Dial::Failback, Dial::Durability].map(|dial| policy.setting(dial)).join(" ")
}

fn join(catalogue: &mut Catalogue, id: u16, region: &str) {
    apply(catalogue, 20, Change::RegisterNode(claim(id, region))).expect("a free id");
}

fn upgrade(catalogue: &mut Catalogue) {
    let nodes = catalogue.nodes().map(|node| node.id).collect();
    apply(catalogue, 15, Change::Level { level: Level::SAFE_DEFAULTS.0, nodes }).expect("raised");
}

/// Makes a change that needs every node, each of which reports `seq` as its last entry.
fn prepared(catalogue: &mut Catalogue, change: Change, seq: u64) {
    let change = Box::new(change);
    let answer = apply(catalogue, 30 + seq, Change::Prepare { change: change.clone() }).expect("prepared");
    let Outcome::Prepared { version } = answer.outcome else { panic!("{answer:?}") };
    for node in catalogue.active_nodes().map(|node| node.id).collect::<Vec<_>>() {
        apply(catalogue, 31, Change::Ready { node, version, decided: Some((node.0, seq)) }).expect("ready");
    }
    apply(catalogue, 32 + seq, Change::Prepared { version, change }).expect("carried out");
}

#[test]
fn a_cluster_of_three_regions_begins_with_majority_commits_in_its_first_region() {
    assert_eq!(dials(&consistent(&["paris", "oslo", "kyiv"]), "default"), "consensus(paris) majority strong auto auto");
    for founding in [None, Some(Founding { keys: Keys::ActiveActive, is_restored: false })] {
        let catalogue = founded(&["paris", "oslo", "kyiv"], founding);
        assert_eq!(catalogue.history("default").and_then(|it| it.policy()), Some(&Policy::default()));
    }
}

#[test]
fn the_step_that_admits_a_second_node_gives_the_first_one_the_keys() {
    let mut catalogue = consistent(&["paris"]);
    apply(&mut catalogue, 11, create("jobs", &[("durability", "auto")])).expect("created");
    apply(&mut catalogue, 12, create("carts", &[])).expect("created");
    assert_eq!(dials(&catalogue, "default"), "any local session manual auto");
    join(&mut catalogue, 2, "kyiv");
    for key in ["lock", "jobs:1"] {
        assert_eq!(catalogue.tables().primary(key.as_bytes()), Ok(Primary::Node(NodeId(1), "paris")));
    }
    assert_eq!(dials(&catalogue, "jobs"), "home(paris) local strong auto auto");
    assert_eq!(dials(&catalogue, "carts"), "any local session manual manual");
    apply(&mut catalogue, 21, create("late", &[("durability", "auto")])).expect_err("two nodes would execute writes");
}

#[test]
fn an_upgrade_changes_only_the_unchosen_tables_of_a_single_server() {
    let mut single = founded(&["paris"], None);
    apply(&mut single, 11, create("carts", &[("merge", "siblings")])).expect("created");
    upgrade(&mut single);
    join(&mut single, 2, "kyiv");
    assert_eq!(dials(&single, "default"), "home(paris) local strong auto auto");
    assert_eq!(dials(&single, "carts"), "any local session manual manual");

    let mut cluster = founded(&["paris", "oslo"], None);
    upgrade(&mut cluster);
    join(&mut cluster, 3, "kyiv");
    assert_eq!(dials(&cluster, "default"), "any local session manual manual");
}

#[test]
fn regions_can_leave_until_one_is_left() {
    let mut catalogue = consistent(&["paris", "oslo", "kyiv"]);
    for region in ["kyiv", "paris"] {
        apply(&mut catalogue, 40, Change::RemoveRegion { region: region.to_owned() }).expect("not in the way");
    }
    assert_eq!(dials(&catalogue, "default"), "home(oslo) local strong auto auto");
}

#[test]
fn a_table_takes_keys_from_a_primary_only_through_a_preparation() {
    let mut catalogue = consistent(&["paris", "oslo"]);
    let table = create("jobs", &[("writers", "home(paris)")]);
    apply(&mut catalogue, 20, table.clone()).expect_err("default may have a temporary primary");
    prepared(&mut catalogue, table, 1);
}

#[test]
fn a_dropped_table_first_moves_to_the_primary_of_default_and_leaves_it_its_floor() {
    let mut catalogue = consistent(&["paris", "oslo", "kyiv"]);
    prepared(&mut catalogue, create("carts", &[("merge", "lww")]), 3);
    let change = catalogue.move_before_drop("carts").expect("it has other writers");
    prepared(&mut catalogue, change, 7);
    assert_eq!(catalogue.move_before_drop("carts"), None);
    apply(&mut catalogue, 50, drop("carts", None)).expect("dropped");
    let floors = catalogue.tables().homes().floors.clone();
    assert_eq!(floors.keys().collect::<Vec<_>>(), ["default"]);
    assert_eq!(floors["default"].iter().map(|(_, seq)| seq).collect::<Vec<_>>(), [7, 7, 7]);
}

#[test]
fn a_table_that_cannot_be_dropped_is_not_moved() {
    let mut catalogue = consistent(&["paris", "oslo", "kyiv"]);
    prepared(&mut catalogue, create("eu", &[("writers", "home(oslo)"), ("placement", "oslo,paris")]), 1);
    assert_eq!(catalogue.move_before_drop("eu"), None, "its keys would leave their placement");
    prepared(&mut catalogue, create("locks", &[("writers", "home(oslo)")]), 2);
    prepared(&mut catalogue, alter("default", &[("writers", "any")], None), 3);
    assert_eq!(catalogue.move_before_drop("locks"), None, "its keys would lose their primary");
}
