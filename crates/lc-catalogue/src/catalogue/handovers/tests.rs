use lc_core::{Level, NodeId, ReplicaId};
use lc_policy::{Cause, Move, Primary, PrimaryStep, Report};

use crate::catalogue::failovers::tests::{cluster, fence, order, prepared, primary, taken};
use crate::catalogue::testing::{alter, apply, claim, create};
use crate::{Catalogue, Change, NodeClaim};

const THREE: [(u16, &str); 3] = [(1, "kyiv"), (2, "oslo"), (3, "rome")];
const SIX: [(u16, &str); 6] = [(1, "kyiv"), (2, "oslo"), (3, "rome"), (4, "kyiv"), (5, "oslo"), (6, "rome")];

fn raised(mut catalogue: Catalogue) -> Catalogue {
    let nodes = catalogue.active_nodes().map(|node| node.id).collect();
    apply(&mut catalogue, 12, Change::Level { level: Level::HANDOVER.0, nodes }).expect("never refused");
    catalogue
}

/// A cluster with the table `t`, which fails over automatically.
fn with_table(nodes: &[(u16, &str)], writers: &str, ack: &str) -> Catalogue {
    let mut catalogue = raised(cluster(nodes));
    prepared(&mut catalogue, 20, &create("t", &[("writers", writers), ("failover", "auto"), ("ack", ack)]));
    catalogue
}

fn step(catalogue: &mut Catalogue, step: PrimaryStep) -> bool {
    let changed = apply(catalogue, 30, Change::Primary(step)).expect("never refused").changed;
    assert_eq!(Catalogue::restore(&catalogue.snapshot()).as_ref(), Ok(&*catalogue));
    changed
}

fn begin(catalogue: &mut Catalogue, from: u16, to: u16, cause: Cause) -> bool {
    step(catalogue, PrimaryStep::BeginHandover { from, moves: vec![Move { table: "t".to_owned(), to, cause }] })
}

fn hand_over(catalogue: &mut Catalogue, from: u16, to: u16, cause: Cause) {
    assert!(begin(catalogue, from, to, cause));
    let version = catalogue.version();
    assert!(step(catalogue, PrimaryStep::FinishHandover { from, version, last: (from, 77) }));
}

fn report(catalogue: &Catalogue, node: u16, excluded: &[u16]) -> Report {
    let known = catalogue.peers_of(NodeId(node)).map(|peer| peer.id.0).collect();
    let excluded = excluded.iter().copied().collect();
    Report { node, version: catalogue.version(), known, excluded, last: (node, 40), can_write: true }
}

fn send_report(catalogue: &mut Catalogue, node: u16, excluded: &[u16]) {
    let report = report(catalogue, node, excluded);
    step(catalogue, PrimaryStep::Report(report));
}

/// Whether the table fails over once these nodes have fenced node 2 at entry `last`.
fn fails_over(catalogue: &Catalogue, fencing: &[u16], last: u64) -> Option<u16> {
    let mut catalogue = catalogue.clone();
    fencing.iter().for_each(|node| assert!(fence(&mut catalogue, *node, 2, 0, last)));
    let tables = taken(&mut catalogue, order(2, 0)).expect("never refused");
    (!tables.is_empty()).then(|| primary(&catalogue, "t:oslo:1").0)
}

fn temporary(catalogue: &Catalogue) -> Vec<(String, u16, bool)> {
    catalogue.tables().homes().temporary.iter().map(|it| (it.home.clone(), it.node.0, it.returns)).collect()
}

#[test]
fn a_majority_of_nodes_fails_over_in_one_or_two_regions() {
    let two_by_two = with_table(&[(1, "kyiv"), (2, "oslo"), (3, "kyiv"), (4, "oslo")], "home(oslo)", "regions(2)");
    assert_eq!(fails_over(&two_by_two, &[1, 3], 40), None, "oslo may hold the lease by itself");
    assert_eq!(fails_over(&two_by_two, &[1, 3, 4], 40), Some(4));
    let one_by_three = with_table(&[(2, "oslo"), (3, "oslo"), (4, "oslo")], "home(oslo)", "local");
    assert_eq!(fails_over(&one_by_three, &[3], 40), None);
    assert_eq!(fails_over(&one_by_three, &[3, 4], 40), Some(3));
}

#[test]
fn a_write_that_two_zones_acknowledged_survives_with_the_region() {
    let mut catalogue = raised(cluster(&[(1, "kyiv"), (2, "oslo"), (3, "rome"), (4, "oslo"), (5, "oslo")]));
    for (id, zone) in [(2, "a"), (4, "a"), (5, "b")] {
        let claim = NodeClaim { zone: Some(zone.to_owned()), ..claim(id, "oslo") };
        apply(&mut catalogue, 13, Change::RegisterNode(claim)).expect("its zone");
    }
    prepared(&mut catalogue, 20, &create("t", &[("writers", "home(oslo)"), ("failover", "auto"), ("ack", "zones(2)")]));
    assert_eq!(fails_over(&catalogue, &[1, 3, 4], 40), None, "the second copy is on node 5");
    assert_eq!(fails_over(&catalogue, &[1, 3, 5], 40), Some(5));
}

#[test]
fn the_quorums_of_the_earlier_release_apply_until_the_level_rises() {
    let mut catalogue = cluster(&SIX);
    prepared(&mut catalogue, 20, &create("t", &[("writers", "home(oslo)"), ("failover", "auto")]));
    assert_eq!(fails_over(&catalogue, &[1, 3, 5, 6], 40), None, "node 4 may grant an old primary its lease");
    assert!(!begin(&mut catalogue, 2, 1, Cause::Stop));
    assert_eq!(fails_over(&raised(catalogue), &[1, 3, 5, 6], 40), Some(5));
    let mut small = cluster(&[(2, "oslo"), (3, "oslo"), (4, "oslo")]);
    let change = Box::new(create("t", &[("writers", "home(oslo)"), ("failover", "auto")]));
    assert!(apply(&mut small, 20, Change::Prepare { change }).is_err());
}

#[test]
fn a_failed_node_that_may_hold_the_only_other_copy_blocks_a_failover_until_the_primary_has_excluded_it() {
    let mut catalogue = with_table(&SIX, "home(oslo)", "regions(2)");
    assert_eq!(fails_over(&catalogue, &[1, 3, 5, 6], 40), None);
    let before = report(&catalogue, 2, &[4]);
    step(&mut catalogue, PrimaryStep::Report(before.clone()));
    assert!(!step(&mut catalogue, PrimaryStep::Report(before)), "a repeated report confirms nothing");
    assert_eq!(fails_over(&catalogue, &[1, 3, 5, 6], 40), None, "the primary may not have seen the exclusion");
    send_report(&mut catalogue, 2, &[4]);
    assert_eq!(fails_over(&catalogue, &[1, 3, 5, 6], 39), None, "node 4 may have acknowledged entry 40");
    assert_eq!(fails_over(&catalogue, &[1, 3, 5, 6], 40), Some(5));
    assert_eq!(fails_over(&catalogue, &[1, 3, 6], 40), Some(1), "the whole home region has failed too");
    send_report(&mut catalogue, 2, &[]);
    assert_eq!(fails_over(&catalogue, &[1, 3, 5, 6], 40), None, "node 4 counts again");
}

#[test]
fn any_node_of_a_successor_region_can_take_over() {
    let mut catalogue = with_table(&SIX, "home(oslo)", "local");
    apply(&mut catalogue, 21, alter("t", &[("failover", "auto(kyiv)")], None)).expect("valid");
    (0..2).for_each(|_| send_report(&mut catalogue, 2, &[1]));
    assert_eq!(fails_over(&catalogue, &[3, 4, 6], 40), Some(4));
}

#[test]
fn a_node_that_cannot_write_fences_but_is_no_successor() {
    let mut catalogue = with_table(&THREE, "home(oslo)", "local");
    assert_eq!(fails_over(&catalogue, &[1, 3], 40), Some(1));
    let full = Report { can_write: false, ..report(&catalogue, 1, &[]) };
    step(&mut catalogue, PrimaryStep::Report(full));
    assert_eq!(fails_over(&catalogue, &[1, 3], 40), Some(3));
}

#[test]
fn a_new_node_helps_to_fence_only_a_primary_that_knows_it() {
    let mut catalogue = with_table(&[(1, "kyiv"), (2, "oslo"), (3, "kyiv"), (4, "oslo")], "home(oslo)", "local");
    apply(&mut catalogue, 25, Change::RegisterNode(claim(5, "kyiv"))).expect("a free id");
    assert_eq!(fails_over(&catalogue, &[1, 3, 5], 40), None, "oslo has two of the four votes that it knows");
    send_report(&mut catalogue, 2, &[]);
    assert_eq!(fails_over(&catalogue, &[1, 3, 5], 40), Some(1));
}

#[test]
fn failover_becomes_manual_when_only_two_nodes_are_left() {
    let mut catalogue = with_table(&[(2, "oslo"), (3, "oslo"), (4, "oslo")], "home(oslo)", "local");
    apply(&mut catalogue, 25, Change::RemoveNode { node: NodeId(4) }).expect("two are left");
    assert!(!catalogue.tables().named("t").expect("declared").policy.failover.is_auto());
}

#[test]
fn a_handover_discards_nothing_and_a_stopped_node_gets_its_keys_back() {
    for writers in ["home(oslo)", "home(segment(2))", "home(hash(kyiv, oslo, rome))"] {
        for (nodes, to) in [(&THREE[..], 1), (&SIX[..], 5)] {
            let mut catalogue = with_table(nodes, writers, "local");
            hand_over(&mut catalogue, 2, to, Cause::Stop);
            let tables = catalogue.tables();
            assert_eq!(tables.floor(b"t:1").expect("a floor").get(ReplicaId(2)), 77);
            assert!(tables.homes().discards.is_empty() && !tables.homes().replaceable.contains(&NodeId(2)));
            assert_eq!(temporary(&catalogue), [("oslo".to_owned(), to, true)], "{writers}");
            hand_over(&mut catalogue, to, 2, Cause::Failback);
            assert_eq!(temporary(&catalogue), []);
            assert_eq!(catalogue.tables().named("t").expect("declared").policy.writers.to_string(), writers);
            assert!(catalogue.primaries.stopped.is_empty() && catalogue.primaries.declared.is_empty());
        }
    }
}

#[test]
fn a_change_that_does_not_name_the_home_keeps_a_primary_temporary() {
    let mut catalogue = with_table(&THREE, "home(oslo)", "local");
    hand_over(&mut catalogue, 2, 1, Cause::Stop);
    prepared(&mut catalogue, 40, &alter("t", &[("hash_tags", "on")], None));
    assert_eq!(temporary(&catalogue), [("oslo".to_owned(), 1, true)]);
}

#[test]
fn keys_return_to_their_own_homes_after_two_handovers() {
    for writers in ["home(segment(2))", "home(hash(kyiv, oslo, rome))"] {
        let mut catalogue = with_table(&THREE, writers, "local");
        hand_over(&mut catalogue, 2, 1, Cause::Stop);
        hand_over(&mut catalogue, 1, 3, Cause::Fault);
        assert_eq!(temporary(&catalogue), [("kyiv".to_owned(), 3, false), ("oslo".to_owned(), 3, true)]);
        hand_over(&mut catalogue, 3, 2, Cause::Failback);
        assert_eq!(temporary(&catalogue), [("kyiv".to_owned(), 3, false)]);
    }
}

#[test]
fn a_handover_stops_writes_until_it_is_cancelled_or_a_failover_ends_it() {
    let mut catalogue = with_table(&THREE, "home(oslo)", "local");
    assert!(!begin(&mut catalogue, 1, 3, Cause::Stop), "node 1 is not the primary");
    assert!(begin(&mut catalogue, 2, 1, Cause::Stop));
    let version = catalogue.version();
    assert_eq!(catalogue.tables().primary(b"t:1"), Ok(Primary::Changing));
    let finish = PrimaryStep::FinishHandover { from: 2, version, last: (2, 77) };
    let mut cancelled = catalogue.clone();
    assert!(step(&mut cancelled, PrimaryStep::CancelHandover { from: 2, version }));
    assert!(!step(&mut cancelled, finish.clone()) && primary(&cancelled, "t:1").0 == 2);
    assert!(fence(&mut catalogue, 1, 2, 0, 40) && fence(&mut catalogue, 3, 2, 0, 41));
    taken(&mut catalogue, order(2, 0)).expect("it has failed");
    assert!(!step(&mut catalogue, finish) && primary(&catalogue, "t:1").0 == 3);
}

#[test]
fn after_a_failover_a_table_returns_by_its_dial_or_stays_by_an_operators_word() {
    let mut catalogue = with_table(&THREE, "home(oslo)", "local");
    assert!(fence(&mut catalogue, 1, 2, 0, 40) && fence(&mut catalogue, 3, 2, 0, 40));
    taken(&mut catalogue, order(2, 0)).expect("it has failed");
    assert_eq!(temporary(&catalogue), [("oslo".to_owned(), 1, false)]);
    apply(&mut catalogue, 70, alter("t", &[("failback", "auto")], None)).expect("valid");
    assert_eq!(temporary(&catalogue), [("oslo".to_owned(), 1, true)]);
    let mut removed = catalogue.clone();
    apply(&mut removed, 71, Change::RemoveRegion { region: "oslo".to_owned() }).expect("two are left");
    assert!(removed.primaries.declared.is_empty());
    prepared(&mut catalogue, 71, &alter("t", &[("writers", "home(kyiv)")], None));
    assert_eq!((temporary(&catalogue), primary(&catalogue, "t:1").0), (vec![], 1));
}
