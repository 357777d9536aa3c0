//! A table leaves a primary that keeps another table with the same `placement` and `ack`. The primary's last entry may
//! have changed both, so the catalogue must not record it before a majority has it. The tests play the catalogue.

use lc_core::{Level, NodeId};
use lc_policy::{Cause, Handover, Homes, Move, Moving, Preparing, PrimaryStep, Table, Tables};

use crate::cluster::Cluster;
use crate::fixtures::{region_nodes, table_with};

const OLD: usize = 0;
const NEW: usize = 1;

fn table(name: &str, home: usize, ack: &str) -> Table {
    let writers = format!("home(region-{home})");
    table_with(name, 1, &[("writers", writers.as_str()), ("failover", "auto"), ("ack", ack)])
}

fn tables(version: u64, orders_home: usize, stock_ack: &str, homes: Homes) -> Tables {
    let both = vec![table("orders", orders_home, "majority"), table("stock", OLD, stock_ack)];
    Tables::new(version, both).at_level(Level::NEWEST).with_homes(Homes { nodes: region_nodes(5), ..homes })
}

/// Asserts that a step waits until a majority has the old primary's last entry, unless `stock` has another `ack`.
fn assert_waits(leaving: impl Fn(&str) -> Tables, is_proposed: impl Fn(&mut Cluster) -> bool) {
    for (stock_ack, waits) in [("majority", true), ("all", false)] {
        let mut cluster = Cluster::running(5, tables(2, OLD, stock_ack, Homes::default()), 1500);
        cluster.isolated = vec![2, 3, 4];
        cluster.set(OLD, "orders:1", "last").unwrap();
        cluster.adopt(leaving(stock_ack));
        is_proposed(&mut cluster);
        cluster.pass(300);
        assert_eq!(is_proposed(&mut cluster), !waits, "with ack={stock_ack}");
        cluster.isolated.clear();
        cluster.pass(1500);
        assert!(is_proposed(&mut cluster));
    }
}

fn steps(cluster: &mut Cluster) -> Vec<PrimaryStep> {
    let now = cluster.now(OLD);
    cluster.members[OLD].primary_steps(now)
}

#[test]
fn a_direct_move_is_recorded_after_the_commit_but_the_new_primary_begins_before() {
    let moving = Moving { version: 3, from: 1, to: Some(2), witnesses: [2].into() };
    let homes = || Homes { moving: [("orders".to_owned(), moving.clone())].into(), ..Homes::default() };
    assert_waits(
        |ack| tables(3, NEW, ack, homes()),
        |cluster| {
            cluster.pass(50);
            cluster.set(NEW, "orders:1", "next").unwrap();
            steps(cluster).iter().any(|step| matches!(step, PrimaryStep::Release { .. }))
        },
    );
}

#[test]
fn a_handover_finishes_after_the_commit() {
    let handover =
        Handover { version: 3, moves: vec![Move { table: "orders".to_owned(), to: 2, cause: Cause::Fault }] };
    let homes = || Homes { handovers: [(NodeId(1), handover.clone())].into(), ..Homes::default() };
    assert_waits(
        |ack| tables(3, OLD, ack, homes()),
        |cluster| steps(cluster).iter().any(|step| matches!(step, PrimaryStep::FinishHandover { .. })),
    );
}

#[test]
fn a_prepared_move_is_ready_after_the_commit() {
    let preparing = || Preparing {
        version: 3,
        table: table("orders", NEW, "majority"),
        placement_changes: false,
        primary_changes: true,
    };
    assert_waits(
        |ack| tables(3, OLD, ack, Homes::default()).while_preparing(Some(preparing())),
        |cluster| cluster.members[OLD].executed_before(3).is_some(),
    );
}
