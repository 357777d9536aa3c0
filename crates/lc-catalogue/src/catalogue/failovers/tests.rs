use lc_core::{Dot, Level, NodeId, ReplicaId};
use lc_policy::Primary;

use super::DISCARDED_SEQS;
use crate::catalogue::testing::{alter, apply, claim, create, genesis};
use crate::{Catalogue, Change, FencedAt, NodeClaim, Outcome, Promotion, Refused};

/// Nodes 1, 2 and 3 in kyiv, oslo and rome, and 4 beside the second one; all of them support failover.
pub(in crate::catalogue) fn cluster(nodes: &[(u16, &str)]) -> Catalogue {
    let mut catalogue = Catalogue::default();
    let claims: Vec<NodeClaim> = nodes.iter().map(|(id, region)| claim(*id, region)).collect();
    apply(&mut catalogue, 10, genesis(claims)).expect("a beginning");
    let nodes = nodes.iter().map(|(id, _)| NodeId(*id)).collect();
    apply(&mut catalogue, 11, Change::Level { level: Level::FAILOVER.0, nodes }).expect("never refused");
    catalogue
}

const THREE: [(u16, &str); 3] = [(1, "kyiv"), (2, "oslo"), (3, "rome")];

/// Performs a change of primary; each node's last entry is ten times its id.
pub(in crate::catalogue) fn prepared(catalogue: &mut Catalogue, at_ms: u64, change: &Change) {
    let change = Box::new(change.clone());
    let prepare = Change::Prepare { change: change.clone() };
    let Outcome::Prepared { version } = apply(catalogue, at_ms, prepare).expect("it can be kept").outcome else {
        panic!("a preparation")
    };
    for node in catalogue.active_nodes().map(|node| node.id).collect::<Vec<_>>() {
        let ready = Change::Ready { node, version, decided: Some((node.0, 10 * u64::from(node.0))) };
        apply(catalogue, at_ms, ready).expect("never refused");
    }
    apply(catalogue, at_ms, Change::Prepared { version, change }).expect("everybody is ready");
}

pub(in crate::catalogue) fn fence(catalogue: &mut Catalogue, node: u16, of: u16, round: u64, last: u64) -> bool {
    let has = FencedAt { last: (of, last), version: catalogue.version() };
    let (node, of) = (NodeId(node), NodeId(of));
    apply(catalogue, 50, Change::Fence { node, of, round, has, live: Vec::new() }).expect("never refused").changed
}

pub(in crate::catalogue) fn order(of: u16, round: u64) -> Promotion {
    Promotion { of: NodeId(of), round, table: None, to: None, accept_loss: false }
}

pub(in crate::catalogue) fn taken(catalogue: &mut Catalogue, order: Promotion) -> Result<Vec<String>, Refused> {
    match apply(catalogue, 60, Change::Promotion(order))?.outcome {
        Outcome::Promoted { tables } => Ok(tables),
        other => panic!("{other:?}"),
    }
}

pub(in crate::catalogue) fn primary(catalogue: &Catalogue, key: &str) -> (u16, String) {
    match catalogue.tables().primary(key.as_bytes()).expect("a home") {
        Primary::Node(node, region) => (node.0, region.to_owned()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_region_with_the_most_takes_the_place_of_a_lost_home() {
    let mut catalogue = cluster(&THREE);
    prepared(&mut catalogue, 20, &create("orders", &[("writers", "home(oslo)"), ("failover", "auto")]));
    prepared(&mut catalogue, 21, &create("users", &[("writers", "home(segment(2))"), ("failover", "auto")]));
    prepared(&mut catalogue, 22, &create("stays", &[("writers", "home(oslo)")]));
    assert!(fence(&mut catalogue, 1, 2, 0, 40));
    assert_eq!(taken(&mut catalogue, order(2, 0)), Ok(vec![]), "one of three regions has agreed");
    assert!(!fence(&mut catalogue, 1, 2, 0, 41), "a fence is final");
    assert!(!fence(&mut catalogue, 3, 2, 1, 44), "of another round");
    assert!(fence(&mut catalogue, 3, 2, 0, 44));
    assert!(catalogue.tables().homes().rounds[&NodeId(2)].is_enough);
    let before = catalogue.tables().placement_version();
    assert_eq!(taken(&mut catalogue, order(2, 0)), Ok(vec!["orders".to_owned(), "users".to_owned()]));
    assert_eq!(taken(&mut catalogue, order(2, 0)), Ok(vec![]), "a lost answer");
    for key in ["orders:1", "users:oslo:1"] {
        assert_eq!(primary(&catalogue, key), (3, "rome".to_owned()), "{key}");
    }
    assert_eq!(primary(&catalogue, "stays:1"), (2, "oslo".to_owned()), "it waits for an operator");
    let tables = catalogue.tables();
    assert!(tables.placement_version() > before, "records of those who know of it and of others are not compared");
    assert_eq!(tables.floor(b"orders:1").expect("one").get(ReplicaId(2)), 44, "lower than what oslo had reported");
    let discard = |tables: &lc_policy::Tables, seq| tables.is_discarded(b"orders:1", Dot::new(ReplicaId(2), seq));
    assert!(
        !discard(&tables, 44) && discard(&tables, 45) && !tables.is_discarded(b"stays:1", Dot::new(ReplicaId(2), 45))
    );
    assert_eq!(
        (tables.homes().round_of(NodeId(2)), Catalogue::restore(&catalogue.snapshot())),
        (1, Ok(catalogue.clone()))
    );
    // Given back, oslo's next writes count.
    prepared(&mut catalogue, 70, &alter("orders", &[("writers", "home(oslo)")], None));
    assert_eq!(primary(&catalogue, "orders:1"), (2, "oslo".to_owned()));
    let tables = catalogue.tables();
    assert!(
        !discard(&tables, 44) && discard(&tables, 45) && !discard(&tables, 45 + DISCARDED_SEQS),
        "oslo goes on behind them"
    );
}

#[test]
fn the_writes_of_a_node_that_gets_its_place_back_count_again() {
    let mut catalogue = cluster(&THREE);
    prepared(&mut catalogue, 20, &create("orders", &[("writers", "home(oslo)"), ("failover", "auto(rome, oslo)")]));
    let early = catalogue.version();
    [1, 3].into_iter().for_each(|node| assert!(fence(&mut catalogue, node, 2, 0, 40)));
    assert_eq!(taken(&mut catalogue, order(2, 0)), Ok(vec!["orders".to_owned()]));
    // Oslo is back when rome fails. With an old copy of the catalogue it might still use discarded sequence numbers.
    let has = FencedAt { last: (3, 9), version: early };
    let unaware = Change::Fence { node: NodeId(2), of: NodeId(3), round: 0, has, live: Vec::new() };
    assert!(!apply(&mut catalogue, 61, unaware).expect("never refused").changed);
    let version = catalogue.version();
    let aware =
        Change::Fence { node: NodeId(2), of: NodeId(3), round: 0, has: FencedAt { version, ..has }, live: Vec::new() };
    assert!(apply(&mut catalogue, 62, aware).expect("never refused").changed && fence(&mut catalogue, 1, 3, 0, 9));
    assert_eq!(taken(&mut catalogue, order(3, 0)), Ok(vec!["orders".to_owned()]));
    assert_eq!(primary(&catalogue, "orders:1"), (2, "oslo".to_owned()));
    let tables = catalogue.tables();
    let discard = |replica, seq| tables.is_discarded(b"orders:1", Dot::new(ReplicaId(replica), seq));
    assert_eq!(
        [40, 41, 40 + DISCARDED_SEQS, 41 + DISCARDED_SEQS].map(|seq| discard(2, seq)),
        [false, true, true, false]
    );
    assert!(!discard(3, 9) && discard(3, 10));
}

/// When oslo is the primary again, its sequence numbers continue after the discarded ones.
#[test]
fn a_second_loss_discards_what_comes_behind_the_first() {
    let mut catalogue = cluster(&THREE);
    prepared(&mut catalogue, 20, &create("orders", &[("writers", "home(oslo)"), ("failover", "auto(rome, oslo)")]));
    [1, 3].into_iter().for_each(|node| assert!(fence(&mut catalogue, node, 2, 0, 40)));
    taken(&mut catalogue, order(2, 0)).expect("it is lost");
    [1, 2].into_iter().for_each(|node| assert!(fence(&mut catalogue, node, 3, 0, 9)));
    taken(&mut catalogue, order(3, 0)).expect("rome is, too");
    // Nobody has heard of a write that oslo has committed since.
    [1, 3].into_iter().for_each(|node| assert!(fence(&mut catalogue, node, 2, 1, 40)));
    taken(&mut catalogue, order(2, 1)).expect("it is lost again");
    let unheard = Dot::new(ReplicaId(2), 41 + DISCARDED_SEQS);
    assert!(catalogue.tables().is_discarded(b"orders:1", unheard));
}

#[test]
fn a_neighbour_keeps_the_decision_in_the_region() {
    let mut catalogue = cluster(&[(1, "kyiv"), (2, "oslo"), (3, "rome"), (4, "oslo")]);
    let dials = [("writers", "home(oslo)"), ("failover", "auto(kyiv)"), ("ack", "zones(2)")];
    let node = |id: u16| Change::RegisterNode(NodeClaim { zone: Some(format!("z{id}")), ..claim(id, "oslo") });
    [2, 4].into_iter().for_each(|id| drop(apply(&mut catalogue, 12, node(id)).expect("its zone")));
    prepared(&mut catalogue, 20, &create("orders", &dials));
    for node in [1, 3, 4] {
        assert!(fence(&mut catalogue, node, 2, 0, 40));
    }
    assert_eq!(taken(&mut catalogue, order(2, 0)), Ok(vec!["orders".to_owned()]));
    assert_eq!(primary(&catalogue, "orders:1"), (4, "oslo".to_owned()));
    // With the whole region gone, its successor becomes the home once the zone requirement is waived.
    for node in [1, 3] {
        assert!(fence(&mut catalogue, node, 4, 0, 9));
    }
    assert_eq!(taken(&mut catalogue, order(4, 0)), Ok(vec!["orders".to_owned()]));
    assert_eq!(primary(&catalogue, "orders:1"), (1, "kyiv".to_owned()));
}

#[test]
fn nothing_is_lost_that_other_regions_had_acknowledged() {
    let five = [(1, "kyiv"), (2, "oslo"), (3, "rome"), (4, "lima"), (5, "bonn")];
    let mut catalogue = cluster(&five);
    let dials = [("writers", "home(oslo)"), ("failover", "auto"), ("ack", "regions(2)")];
    prepared(&mut catalogue, 20, &create("orders", &dials));
    for node in [1, 3, 4] {
        assert!(fence(&mut catalogue, node, 2, 0, 40));
    }
    assert_eq!(taken(&mut catalogue, order(2, 0)), Ok(vec![]), "the second copy may be in bonn");
    let asked = |accept_loss| Promotion { table: Some("orders".to_owned()), accept_loss, ..order(2, 0) };
    let refused = taken(&mut catalogue, asked(false)).expect_err("too few").to_string();
    assert!(refused.contains("ack=regions(2)") && refused.contains("missing: node 5 in bonn"), "{refused}");
    let to = |to: &str| Promotion { to: Some(to.to_owned()), ..asked(true) };
    let refused = taken(&mut catalogue, to("bonn")).expect_err("it has not fenced").to_string();
    assert!(refused.contains("bonn cannot become the home"), "{refused}");
    assert_eq!(taken(&mut catalogue, to("lima")), Ok(vec!["orders".to_owned()]));
    assert_eq!(primary(&catalogue, "orders:1"), (4, "lima".to_owned()));
}

#[test]
fn a_round_that_ends_discards_its_fences() {
    let mut catalogue = cluster(&THREE);
    prepared(&mut catalogue, 20, &create("orders", &[("writers", "home(oslo)"), ("failover", "auto")]));
    assert!(fence(&mut catalogue, 1, 2, 0, 40));
    assert!(apply(&mut catalogue, 51, Change::Reopen { of: NodeId(2), round: 0 }).expect("never refused").changed);
    assert!(!apply(&mut catalogue, 52, Change::Reopen { of: NodeId(2), round: 0 }).expect("never refused").changed);
    assert!(!fence(&mut catalogue, 3, 2, 0, 44), "it comes too late");
    assert!(fence(&mut catalogue, 3, 2, 1, 44));
    assert_eq!(taken(&mut catalogue, order(2, 1)), Ok(vec![]), "the first fence no longer counts");
    apply(&mut catalogue, 53, Change::Depose { of: NodeId(2) }).expect("it is there");
    assert!(catalogue.tables().homes().rounds[&NodeId(2)].is_asked);
}

#[test]
fn two_regions_cannot_replace_a_home_by_themselves() {
    let mut catalogue = cluster(&THREE);
    prepared(&mut catalogue, 20, &create("orders", &[("writers", "home(oslo)"), ("failover", "auto(rome, kyiv)")]));
    apply(&mut catalogue, 21, Change::RemoveRegion { region: "rome".to_owned() }).expect("two are left");
    let failover =
        |catalogue: &Catalogue| catalogue.tables().named("orders").expect("declared").policy.failover.to_string();
    assert_eq!(failover(&catalogue), "manual");
    let refused =
        apply(&mut catalogue, 22, alter("orders", &[("failover", "auto")], None)).expect_err("two").to_string();
    assert!(refused.contains("the cluster has two regions") && refused.contains("failover=manual"), "{refused}");
}

#[test]
fn a_planned_move_that_a_take_over_meets_starts_again() {
    let mut catalogue = cluster(&THREE);
    prepared(&mut catalogue, 20, &create("orders", &[("writers", "home(oslo)"), ("failover", "auto")]));
    let change = Box::new(alter("orders", &[("writers", "home(kyiv)")], None));
    apply(&mut catalogue, 30, Change::Prepare { change: change.clone() }).expect("it can be kept");
    let version = catalogue.version();
    assert!(fence(&mut catalogue, 1, 2, 0, 25) && fence(&mut catalogue, 3, 2, 0, 20));
    assert_eq!(taken(&mut catalogue, order(2, 0)), Ok(vec!["orders".to_owned()]));
    assert_eq!(primary(&catalogue, "orders:1"), (1, "kyiv".to_owned()), "nothing holds it up");
    // The operator's node may know that all nodes are ready, but not know of the failover.
    apply(&mut catalogue, 61, Change::Prepared { version, change }).expect("it is there already");
    assert_eq!(primary(&catalogue, "orders:1"), (1, "kyiv".to_owned()));
}
