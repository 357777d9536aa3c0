use lc_core::{Dot, Level, NodeId, ReplicaId};
use lc_policy::PrimaryStep;

use crate::catalogue::failovers::tests::{cluster, fence, order, prepared, primary, taken};
use crate::catalogue::testing::{alter, apply, create};
use crate::{Catalogue, Change, FencedAt, Outcome, Promotion, Refused};

/// Five regions; `orders` and `stock` have their home in kyiv, which is node 1.
fn five() -> Catalogue {
    five_with_ack("local")
}

fn five_with_ack(ack: &str) -> Catalogue {
    let mut catalogue = cluster(&[(1, "kyiv"), (2, "oslo"), (3, "rome"), (4, "bern"), (5, "riga")]);
    let nodes = (1..=5).map(NodeId).collect();
    apply(&mut catalogue, 12, Change::Level { level: Level::CONSENSUS.0, nodes }).expect("never refused");
    for table in ["orders", "stock"] {
        prepared(&mut catalogue, 20, &create(table, &[("writers", "home(kyiv)"), ("failover", "auto"), ("ack", ack)]));
    }
    catalogue
}

fn move_to(catalogue: &mut Catalogue, tables: &[&str], region: &str) -> Result<u64, Refused> {
    let writers = format!("home({region})");
    let changes = tables.iter().map(|table| alter(table, &[("writers", &writers)], None)).collect();
    apply(catalogue, 30, Change::MoveHomes { changes }).map(|answer| answer.version)
}

fn release(catalogue: &mut Catalogue, version: u64, last: u64) -> bool {
    let step = PrimaryStep::Release { from: 1, version, last: vec![(1, last)] };
    apply(catalogue, 40, Change::Primary(step)).expect("never refused").changed
}

fn floor_of_kyiv(catalogue: &Catalogue) -> u64 {
    catalogue.tables().floor(b"orders:1").expect("a floor").get(ReplicaId(1))
}

fn is_moving(catalogue: &Catalogue) -> bool {
    catalogue.tables().homes().moving.contains_key("orders")
}

#[test]
fn tables_move_together_and_get_their_floor_afterwards() {
    let mut catalogue = five();
    let version = move_to(&mut catalogue, &["orders", "stock"], "oslo").expect("a direct move");
    assert_eq!(["orders:1", "stock:1"].map(|key| primary(&catalogue, key).0), [2, 2]);
    assert!(catalogue.tables().homes().replaceable.contains(&NodeId(1)), "it may still be writing");
    assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue.clone()));
    assert!(matches!(move_to(&mut catalogue, &["orders"], "rome"), Err(Refused::NotPrepared { .. })));
    assert!(!release(&mut catalogue, version - 1, 70), "of an earlier move");
    assert!(release(&mut catalogue, version, 77) && !release(&mut catalogue, version, 78));
    assert_eq!((floor_of_kyiv(&catalogue), is_moving(&catalogue)), (77, false));
    assert!(catalogue.tables().homes().discards.is_empty());
}

#[test]
fn a_move_that_needs_a_preparation_changes_nothing() {
    let mut catalogue = five();
    let before = catalogue.clone();
    let orders = alter("orders", &[("writers", "home(oslo)")], None);
    for dials in
        [&[("writers", "home(hash)")][..], &[("writers", "home(oslo)"), ("ack", "all")], &[("wait_ms", "1000")]]
    {
        let changes = vec![orders.clone(), alter("stock", dials, None)];
        assert!(matches!(apply(&mut catalogue, 30, Change::MoveHomes { changes }), Err(Refused::NotPrepared { .. })));
        assert_eq!(catalogue, before);
    }
    fence(&mut catalogue, 3, 1, 0, 40);
    assert!(move_to(&mut catalogue, &["orders"], "oslo").is_err(), "its primary may be about to be replaced");
}

#[test]
fn a_failover_of_the_previous_primary_waits_for_the_new_one() {
    let mut catalogue = five();
    let version = move_to(&mut catalogue, &["orders", "stock"], "oslo").expect("a direct move");
    assert!([3, 4, 5].into_iter().all(|node| fence(&mut catalogue, node, 1, 0, 40)));
    assert_eq!(taken(&mut catalogue, order(1, 0)), Ok(vec![]), "oslo may have begun after entry 44");
    fence(&mut catalogue, 2, 1, 0, 44);
    assert_eq!(taken(&mut catalogue, order(1, 0)).map(|tables| tables.len()), Ok(2));
    assert_eq!((primary(&catalogue, "orders:1").0, floor_of_kyiv(&catalogue), is_moving(&catalogue)), (2, 44, false));
    assert!(catalogue.tables().is_discarded(b"orders:1", Dot::new(ReplicaId(1), 45)));
    assert!(!release(&mut catalogue, version, 50), "too late");
}

/// Whether `orders` and `stock` discard this entry of kyiv.
fn discard(catalogue: &Catalogue, seq: u64) -> [bool; 2] {
    ["orders:1", "stock:1"].map(|key| catalogue.tables().is_discarded(key.as_bytes(), Dot::new(ReplicaId(1), seq)))
}

#[test]
fn a_table_that_stays_fails_over_together_with_one_that_is_moving() {
    let mut catalogue = five_with_ack("majority");
    move_to(&mut catalogue, &["orders"], "oslo").expect("a direct move");
    assert!([3, 4, 5].into_iter().all(|node| fence(&mut catalogue, node, 1, 0, 40)));
    assert_eq!(taken(&mut catalogue, order(1, 0)), Ok(vec![]), "entry 44 may have changed both tables");
    assert!(!catalogue.tables().homes().rounds[&NodeId(1)].is_enough);
    let by_operator = taken(&mut catalogue, Promotion { table: Some("stock".to_owned()), ..order(1, 0) });
    assert!(by_operator.is_err_and(|refused| refused.to_string().contains("changed table orders")));
    fence(&mut catalogue, 2, 1, 0, 44);
    assert_eq!(taken(&mut catalogue, order(1, 0)).map(|tables| tables.len()), Ok(2));
    assert_eq!([44, 45].map(|seq| discard(&catalogue, seq)), [[false; 2], [true; 2]]);
}

#[test]
fn the_failover_of_one_table_discards_the_same_entries_in_its_companions() {
    for (ack, accept_loss, is_companion) in
        [("majority", false, true), ("majority", true, false), ("local", false, false)]
    {
        let mut catalogue = five_with_ack(ack);
        assert!([3, 4, 5].into_iter().all(|node| fence(&mut catalogue, node, 1, 0, 40)));
        let order = Promotion { table: Some("orders".to_owned()), accept_loss, ..order(1, 0) };
        assert_eq!(taken(&mut catalogue, order), Ok(vec!["orders".to_owned()]));
        assert_eq!([40, 41].map(|seq| discard(&catalogue, seq)), [[false; 2], [true, is_companion]]);
        assert_eq!(primary(&catalogue, "stock:1").0, 1);
    }
}

#[test]
fn the_successor_of_the_new_primary_waits_for_the_previous_one() {
    let mut catalogue = five();
    move_to(&mut catalogue, &["orders"], "oslo").expect("a direct move");
    assert!([3, 4, 5].into_iter().all(|node| fence(&mut catalogue, node, 2, 0, 30)));
    assert_eq!(taken(&mut catalogue, order(2, 0)), Ok(vec!["orders".to_owned()]));
    let moving = catalogue.tables().homes().moving["orders"].clone();
    assert_eq!((moving.from, moving.to, Vec::from_iter(moving.witnesses)), (1, None, vec![3, 4, 5]));
    assert!([3, 4, 5].into_iter().all(|node| fence(&mut catalogue, node, 1, 0, 40)));
    assert!(taken(&mut catalogue, order(1, 0)).is_ok() && !is_moving(&catalogue));
    assert_eq!((primary(&catalogue, "orders:1").0, floor_of_kyiv(&catalogue)), (3, 40));
}

#[test]
fn the_first_round_can_end_before_any_fence_is_recorded() {
    let mut catalogue = five();
    let mut reopen = || apply(&mut catalogue, 50, Change::Reopen { of: NodeId(1), round: 0 }).expect("never refused");
    assert!(reopen().changed && !reopen().changed);
    assert_eq!(catalogue.tables().homes().round_of(NodeId(1)), 1);
}

#[test]
fn the_last_fence_of_the_live_nodes_promotes_the_successor() {
    let mut catalogue = five();
    let mut fence = |node: u16| {
        let has = FencedAt { last: (1, u64::from(node)), version: catalogue.version() };
        let change = Change::Fence { node: NodeId(node), of: NodeId(1), round: 0, has, live: vec![2, 3, 4, 5] };
        apply(&mut catalogue, 50, change).expect("never refused").outcome
    };
    assert!([2, 3, 4].into_iter().all(|node| fence(node) == Outcome::Round { round: 0 }), "riga may have more");
    assert!(matches!(fence(5), Outcome::Promoted { tables } if tables.len() == 2));
    assert_eq!(primary(&catalogue, "orders:1").0, 5);
}
