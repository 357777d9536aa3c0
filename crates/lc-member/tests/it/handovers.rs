//! The steps that a primary proposes: handovers, failback, and the exclusion of failed peers. The tests play the catalogue.

use std::collections::BTreeMap;

use lc_core::{Level, NodeId};
use lc_db::AckRequirement;
use lc_member::Settled;
use lc_policy::{
    Ack, Cause, Copies, Excluded, Handover, Homes, Move, PrimaryStep, Tables, TemporaryPrimary, Witnesses,
};

use crate::cluster::Cluster;
use crate::fixtures::{region_nodes, table_with};

const PRIMARY: usize = 0;

/// Gives every member a catalogue in which node 1 is the primary of `orders`.
fn adopt(cluster: &mut Cluster, version: u64, homes: Homes) {
    let table = table_with("orders", 1, &[("writers", "home(region-0)"), ("failover", "auto")]);
    let tables = Tables::new(version, vec![table])
        .at_level(Level::NEWEST)
        .with_homes(Homes { nodes: region_nodes(cluster.members.len()), ..homes });
    cluster.adopt(tables);
}

fn started(count: usize, homes: Homes) -> Cluster {
    let mut cluster = Cluster::of(count);
    adopt(&mut cluster, 2, homes);
    cluster.pass(500);
    cluster
}

fn steps(cluster: &mut Cluster) -> Vec<PrimaryStep> {
    let now = cluster.now(PRIMARY);
    cluster.members[PRIMARY].primary_steps(now)
}

/// Lets time pass until the primary proposes a step of a handover; returns the step and the ms that have passed.
fn next_handover_step(cluster: &mut Cluster) -> (PrimaryStep, u64) {
    for passed in (0..60_000).step_by(100) {
        if let Some(step) = steps(cluster).into_iter().find(|step| !matches!(step, PrimaryStep::Report(_))) {
            return (step, passed);
        }
        cluster.pass(100);
    }
    panic!("no step within a minute");
}

fn handing_over(version: u64, cause: Cause, homes: Homes) -> Homes {
    let moves = vec![Move { table: "orders".to_owned(), to: 2, cause }];
    Homes { handovers: BTreeMap::from([(NodeId(1), Handover { version, moves })]), ..homes }
}

#[test]
fn a_handover_finishes_only_once_the_successor_has_the_last_write() {
    let mut cluster = started(3, Homes::default());
    cluster.members[PRIMARY].begin_stop();
    assert!(matches!(next_handover_step(&mut cluster).0, PrimaryStep::BeginHandover { .. }));
    cluster.set(PRIMARY, "orders:1", "x").unwrap();
    adopt(&mut cluster, 3, handing_over(3, Cause::Stop, Homes::default()));
    cluster.set(PRIMARY, "orders:1", "y").expect_err("the table is being handed over");
    let last = (1, cluster.members[PRIMARY].last_dot().seq);
    assert_eq!(next_handover_step(&mut cluster).0, PrimaryStep::FinishHandover { from: 1, version: 3, last });
    assert_eq!(cluster.get(1, "orders:1").as_deref(), Some("x"));
}

#[test]
fn a_drained_primary_hands_over_to_a_node_that_is_not_drained() {
    let mut cluster = started(3, Homes::default());
    cluster.members[1].set_draining(true);
    cluster.pass(500);
    cluster.members[PRIMARY].set_draining(true);
    let PrimaryStep::BeginHandover { moves, .. } = next_handover_step(&mut cluster).0 else { panic!("no handover") };
    assert_eq!(moves.iter().map(|step| (step.to, step.cause)).collect::<Vec<_>>(), [(3, Cause::Stop)]);
}

#[test]
fn nodes_that_stop_together_begin_no_handover() {
    let mut cluster = started(3, Homes::default());
    cluster.members.iter_mut().for_each(lc_member::Member::begin_stop);
    for _ in 0..100 {
        assert!(steps(&mut cluster).iter().all(|step| matches!(step, PrimaryStep::Report(_))));
        cluster.pass(10);
    }
    assert!(!cluster.members[PRIMARY].has_tables_to_hand_over(cluster.now(PRIMARY)));
}

#[test]
fn failback_waits_for_a_stable_node_and_twice_as_long_after_each_attempt() {
    let temporary = TemporaryPrimary {
        table: "orders".to_owned(),
        home: "region-1".to_owned(),
        home_node: NodeId(2),
        region: "region-0".to_owned(),
        node: NodeId(1),
        after_stop: false,
        returns: true,
    };
    let homes = || Homes { temporary: vec![temporary.clone()], ..Homes::default() };
    let mut cluster = started(3, homes());
    cluster.pass(8000);
    cluster.restart(1);
    adopt(&mut cluster, 2, homes());
    let (step, waited) = next_handover_step(&mut cluster);
    assert!(matches!(step, PrimaryStep::BeginHandover { .. }) && (10_000..12_000).contains(&waited), "{waited}");
    // The node fails again before it has the last write.
    cluster.unlink(1);
    cluster.set(PRIMARY, "orders:1", "x").unwrap();
    adopt(&mut cluster, 3, handing_over(3, Cause::Failback, homes()));
    assert_eq!(next_handover_step(&mut cluster).0, PrimaryStep::CancelHandover { from: 1, version: 3 });
    adopt(&mut cluster, 4, homes());
    cluster.link(1);
    let (_, waited) = next_handover_step(&mut cluster);
    assert!((20_000..22_000).contains(&waited), "{waited}");
}

#[test]
fn a_primary_excludes_a_failed_peer_unless_it_is_cut_off_itself() {
    for (failed, expected) in [(3, vec![4]), (PRIMARY, vec![])] {
        let mut cluster = started(5, Homes::default());
        cluster.unlink(failed);
        cluster.pass(1500);
        let [PrimaryStep::Report(report)] = &steps(&mut cluster)[..] else { panic!("one report") };
        assert_eq!(report.excluded.iter().copied().collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_copy_on_an_excluded_peer_acknowledges_nothing() {
    let excluded = BTreeMap::from([(2, Excluded { since: 2, last: None })]);
    let witnesses = BTreeMap::from([(NodeId(1), Witnesses { excluded, ..Witnesses::default() })]);
    let mut cluster = started(3, Homes { witnesses, ..Homes::default() });
    cluster.unlink(2);
    cluster.set(PRIMARY, "orders:1", "x").unwrap();
    let ack_requirement = AckRequirement {
        ack: Ack::Regions(2),
        copies: Copies::Regions(2),
        timeout_ms: 500,
        among: None,
        has_id: false,
        has_home: true,
    };
    cluster.hold(PRIMARY, ack_requirement);
    cluster.pass(600);
    assert_eq!(cluster.get(1, "orders:1").as_deref(), Some("x"));
    assert!(matches!(cluster.members[PRIMARY].take_settled()[..], [(_, Settled::NotHeld(..))]));
}
