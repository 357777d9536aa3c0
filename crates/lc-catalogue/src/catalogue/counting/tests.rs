use lc_core::{Level, NodeId};
use lc_policy::{Absence, Cause, CountStep, Move, PrimaryStep};

use crate::catalogue::failovers::tests::{cluster, fence, order, prepared, primary, taken};
use crate::catalogue::testing::{apply, claim, create};
use crate::{Catalogue, Change, Promotion, Refused};

const TWO: [(u16, &str); 2] = [(1, "kyiv"), (2, "oslo")];
const THREE: [(u16, &str); 3] = [(1, "kyiv"), (2, "oslo"), (3, "rome")];

/// A cluster with the table `t`, whose primary is node 1.
fn with_table(nodes: &[(u16, &str)], ack: &str, failover: &str) -> Catalogue {
    let mut catalogue = cluster(nodes);
    let nodes = catalogue.active_nodes().map(|node| node.id).collect();
    apply(&mut catalogue, 12, Change::Level { level: Level::SAFE_DEFAULTS.0, nodes }).expect("never refused");
    prepared(&mut catalogue, 20, &create("t", &[("writers", "home(kyiv)"), ("ack", ack), ("failover", failover)]));
    catalogue
}

fn try_step(catalogue: &mut Catalogue, step: PrimaryStep) -> Result<bool, Refused> {
    let changed = apply(catalogue, 30, Change::Primary(step))?.changed;
    assert_eq!(Catalogue::restore(&catalogue.snapshot()).as_ref(), Ok(&*catalogue));
    Ok(changed)
}

fn step(catalogue: &mut Catalogue, step: CountStep) -> bool {
    try_step(catalogue, PrimaryStep::Count(step)).expect("not refused")
}

fn since(catalogue: &Catalogue, node: u16) -> u64 {
    catalogue.uncounted(NodeId(node)).expect("it does not count").since
}

fn begin_return(catalogue: &mut Catalogue, node: u16) -> u64 {
    assert!(step(catalogue, CountStep::BeginReturn { node, since: since(catalogue, node) }));
    since(catalogue, node)
}

fn suspend(catalogue: &mut Catalogue, node: u16, by: u16) -> bool {
    step(catalogue, CountStep::Suspend { node, by, version: catalogue.version() })
}

fn begin_handover(catalogue: &mut Catalogue, from: u16, to: u16) -> bool {
    let moves = vec![Move { table: "t".to_owned(), to, cause: Cause::Stop }];
    try_step(catalogue, PrimaryStep::BeginHandover { from, moves }).expect("never refused")
}

fn leave_behind(catalogue: &mut Catalogue, node: u16, by: u16) -> Result<bool, Refused> {
    try_step(catalogue, PrimaryStep::Count(CountStep::LeaveBehind { nodes: [node].into(), by }))
}

#[test]
fn a_new_node_counts_once_every_primary_has_confirmed_its_present_return() {
    let mut catalogue = with_table(&THREE, "majority", "auto");
    prepared(&mut catalogue, 21, &create("u", &[("writers", "home(oslo)")]));
    apply(&mut catalogue, 22, Change::RegisterNode(claim(4, "lima"))).expect("an id that is free");
    assert!(!catalogue.has_vote(NodeId(4)) && catalogue.topology().without_joining().region("lima").is_none());
    assert!(!begin_handover(&mut catalogue, 1, 4));
    let first = begin_return(&mut catalogue, 4);
    assert!(step(&mut catalogue, CountStep::Confirm { node: 4, by: 1, since: first }));
    assert!(suspend(&mut catalogue, 4, 2) && catalogue.tables().homes().is_joining(NodeId(4)));
    let second = begin_return(&mut catalogue, 4);
    assert!(!step(&mut catalogue, CountStep::Confirm { node: 4, by: 1, since: first }));
    assert!(step(&mut catalogue, CountStep::Confirm { node: 4, by: 2, since: second }));
    assert_eq!(catalogue.tables().homes().confirmers[&NodeId(4)], [NodeId(1)].into());
    assert!(step(&mut catalogue, CountStep::Confirm { node: 4, by: 1, since: second }));
    assert!(catalogue.uncounted(NodeId(4)).is_none() && catalogue.topology().without_joining().regions.len() == 4);
}

#[test]
fn joining_nodes_neither_block_a_failover_nor_replace_the_fence_of_a_copy() {
    let mut catalogue = with_table(&THREE, "majority", "auto");
    for (node, region) in [(4, "lima"), (5, "oslo"), (6, "baku")] {
        apply(&mut catalogue, 22, Change::RegisterNode(claim(node, region))).expect("an id that is free");
    }
    let mut without_rome = catalogue.clone();
    for node in [2, 4, 5, 6] {
        fence(&mut without_rome, node, 1, 0, 40);
    }
    assert_eq!(taken(&mut without_rome, order(1, 0)), Ok(vec![]));
    for (node, last) in [(2, 40), (3, 41), (4, 42)] {
        fence(&mut catalogue, node, 1, 0, last);
    }
    assert_eq!(taken(&mut catalogue, order(1, 0)), Ok(vec!["t".to_owned()]));
    assert_eq!(primary(&catalogue, "t:1").0, 3);
}

#[test]
fn after_a_failover_every_primary_confirms_again() {
    let mut catalogue = with_table(&THREE, "majority", "auto");
    prepared(&mut catalogue, 21, &create("u", &[("writers", "home(oslo)")]));
    apply(&mut catalogue, 22, Change::RegisterNode(claim(4, "lima"))).expect("an id that is free");
    let since = begin_return(&mut catalogue, 4);
    assert!(step(&mut catalogue, CountStep::Confirm { node: 4, by: 2, since }));
    assert!(fence(&mut catalogue, 2, 1, 0, 41) && fence(&mut catalogue, 3, 1, 0, 40));
    assert_eq!(taken(&mut catalogue, order(1, 0)), Ok(vec!["t".to_owned()]));
    assert_eq!(catalogue.tables().homes().confirmers[&NodeId(4)], [NodeId(2)].into());
}

#[test]
fn one_of_two_nodes_stops_counting_and_voting_only_after_its_handover() {
    let mut catalogue = with_table(&TWO, "in-sync", "manual");
    assert!(!step(&mut catalogue, CountStep::Stop { node: 1 }));
    assert!(begin_handover(&mut catalogue, 1, 2));
    let finish = PrimaryStep::FinishHandover { from: 1, version: catalogue.version(), last: (1, 77) };
    assert_eq!(try_step(&mut catalogue, finish), Ok(true));
    assert!(step(&mut catalogue, CountStep::Stop { node: 1 }) && !catalogue.has_vote(NodeId(1)));
    assert!(!begin_handover(&mut catalogue, 2, 1));
    let why = leave_behind(&mut catalogue, 2, 1).expect_err("node 2 has committed alone").to_string();
    assert!(why.contains("node 1 in kyiv may lack commits"), "{why}");
    let mut after = catalogue.clone();
    apply(&mut after, 40, Change::RemoveNode { node: NodeId(2) }).expect("the catalogue allows it");
    assert_eq!(catalogue.incomplete_heir(&after).map(|(table, heir)| (table, heir.id.0)), Some(("t", 1)));
}

#[test]
fn the_survivor_of_two_takes_over_once_an_operator_has_left_the_primary_behind() {
    let mut catalogue = with_table(&TWO, "in-sync", "manual");
    prepared(&mut catalogue, 21, &create("lossy", &[("writers", "home(kyiv)")]));
    assert!(fence(&mut catalogue, 2, 1, 0, 40));
    assert_eq!(taken(&mut catalogue, order(1, 0)), Ok(vec![]));
    assert_eq!(leave_behind(&mut catalogue, 1, 2), Ok(true));
    assert_eq!(leave_behind(&mut catalogue, 1, 2), Ok(false));
    assert_eq!(taken(&mut catalogue, order(1, 0)), Ok(vec!["t".to_owned()]));
    assert_eq!((primary(&catalogue, "t:1").0, primary(&catalogue, "lossy:1").0), (2, 1));
    assert_eq!(catalogue.uncounted(NodeId(1)).map(|it| it.reason), Some(Absence::LeftBehind));
}

#[test]
fn a_suspended_or_reinitialized_node_takes_over_only_if_the_loss_is_accepted() {
    let mut catalogue = with_table(&THREE, "in-sync", "auto");
    assert!(suspend(&mut catalogue, 2, 1) && catalogue.has_vote(NodeId(2)));
    apply(&mut catalogue, 31, Change::RenewNode { node: NodeId(3), replaces: 0 }).expect("an active node");
    assert!(fence(&mut catalogue, 2, 1, 0, 40) && fence(&mut catalogue, 3, 1, 0, 0));
    assert_eq!(taken(&mut catalogue, order(1, 0)), Ok(vec![]));
    let forced = Promotion { table: Some("t".to_owned()), accept_loss: true, ..order(1, 0) };
    assert_eq!(taken(&mut catalogue, forced), Ok(vec!["t".to_owned()]));
}

#[test]
fn a_primary_that_is_being_replaced_suspends_nobody() {
    let mut catalogue = with_table(&THREE, "in-sync", "auto");
    assert!(fence(&mut catalogue, 3, 1, 0, 40));
    assert!(!suspend(&mut catalogue, 2, 1));
}
