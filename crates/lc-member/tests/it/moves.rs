//! Direct moves: the new primary begins once it has the previous one's last entry. The tests play the catalogue.

use std::sync::Arc;

use lc_core::{Level, NodeId};
use lc_db::Reply;
use lc_member::{FailoverStep, Settled};
use lc_policy::{Homes, Moving, PrimaryStep, Tables};

use crate::cluster::Cluster;
use crate::fixtures::table_with;
use crate::homes::{ask, forwarded};

const OLD: usize = 0;
const NEW: usize = 1;
const THIRD: usize = 2;

fn tables(version: u64, home: usize, is_moving: bool) -> Arc<Tables> {
    let writers = format!("home(region-{home})");
    let table = table_with("orders", version, &[("writers", writers.as_str()), ("failover", "auto")]);
    let moving = Moving { version, from: 1, to: Some(2), witnesses: [2].into() };
    let homes = Homes {
        nodes: (0..3).map(|index| (format!("region-{index}"), NodeId(index + 1))).collect(),
        moving: is_moving.then(|| ("orders".to_owned(), moving)).into_iter().collect(),
        replaceable: [NodeId(1), NodeId(2)].into(),
        ..Homes::default()
    };
    Arc::new(Tables::new(version, vec![table]).at_level(Level::NEWEST).with_homes(homes))
}

fn started() -> Cluster {
    Cluster::running(3, tables(2, OLD, false), 1500)
}

fn learn_move(cluster: &mut Cluster, index: usize) {
    cluster.members[index].set_tables(tables(3, NEW, true));
}

#[test]
fn the_new_primary_begins_after_the_last_write_of_the_previous_one_without_the_catalogue() {
    let mut cluster = started();
    learn_move(&mut cluster, NEW);
    cluster.pass(500);
    cluster.set(NEW, "orders:1", "early").expect_err("the previous primary has not learned of the move");
    cluster.set(OLD, "orders:1", "last").unwrap();
    learn_move(&mut cluster, OLD);
    cluster.set(OLD, "orders:1", "late").expect_err("it has stopped");
    cluster.pass(40);
    assert_eq!(cluster.get(NEW, "orders:1").as_deref(), Some("last"));
    cluster.set(NEW, "orders:1", "next").unwrap();
    let (now, last) = (cluster.now(OLD), vec![(1, cluster.members[OLD].last_dot().seq)]);
    assert!(cluster.members[OLD].primary_steps(now).contains(&PrimaryStep::Release { from: 1, version: 3, last }));
}

#[test]
fn a_write_that_reaches_the_new_primary_early_is_not_refused() {
    let mut cluster = started();
    learn_move(&mut cluster, THIRD);
    ask(&mut cluster, THIRD, forwarded("INCR orders:n"));
    cluster.pass(30);
    cluster.intercepted = Some(Vec::new());
    for index in [NEW, OLD] {
        cluster.pass(50);
        learn_move(&mut cluster, index);
    }
    cluster.pass(100);
    assert!(matches!(cluster.members[THIRD].take_settled()[..], [(_, Settled::Answered(Reply::Int(1), _))]));
    assert_eq!(cluster.intercepted, Some(Vec::new()), "it was sent once");
}

#[test]
fn a_new_primary_that_has_fenced_the_previous_one_waits_for_the_catalogue() {
    let mut cluster = started();
    learn_move(&mut cluster, NEW);
    cluster.cut_off = Some(OLD);
    cluster.pass(1200);
    let now = cluster.now(NEW);
    assert!(matches!(cluster.members[NEW].failover_steps(now)[..], [FailoverStep::Fence { .. }]));
    cluster.cut_off = None;
    learn_move(&mut cluster, OLD);
    cluster.pass(300);
    cluster.set(NEW, "orders:1", "x").expect_err("its fence may have reported fewer entries");
}

#[test]
fn a_fence_that_no_majority_will_join_is_lifted_although_the_link_stays_cut() {
    let mut cluster = started();
    cluster.partition = Some((OLD, NEW));
    cluster.pass(300);
    cluster.cut_off = Some(OLD);
    cluster.pass(750);
    cluster.cut_off = None;
    let mut steps_after = |ms| {
        cluster.pass(ms);
        let now = cluster.now(NEW);
        cluster.members[NEW].failover_steps(now)
    };
    assert!(matches!(steps_after(500)[..], [FailoverStep::Fence { .. }]));
    assert!(steps_after(2100).contains(&FailoverStep::Reopen { of: NodeId(1), round: 0 }));
}

#[test]
fn a_fence_of_a_primary_that_is_back_is_reported_only_if_the_round_could_not_end_otherwise() {
    for (level, is_reported) in [(Level::NEWEST, false), (Level::HANDOVER, true)] {
        let mut cluster = Cluster::running(3, Tables::clone(&tables(2, OLD, false)).at_level(level), 1500);
        cluster.cut_off = Some(OLD);
        cluster.pass(1200);
        cluster.cut_off = None;
        cluster.pass(400);
        let now = cluster.now(NEW);
        let steps = cluster.members[NEW].failover_steps(now);
        assert_eq!(steps.iter().any(|step| matches!(step, FailoverStep::Fence { .. })), is_reported, "{steps:?}");
    }
}

#[test]
fn a_key_is_as_stale_as_its_previous_primary_until_the_move_is_complete() {
    let mut cluster = started();
    cluster.cut_off = Some(OLD);
    [NEW, THIRD].into_iter().for_each(|index| learn_move(&mut cluster, index));
    cluster.pass(700);
    let staleness = |cluster: &Cluster| cluster.members[THIRD].staleness_of_keys(cluster.now(THIRD), &["orders:1"]);
    assert!(staleness(&cluster).unwrap().as_millis() >= 700);
    [NEW, THIRD].into_iter().for_each(|index| cluster.members[index].set_tables(tables(4, NEW, false)));
    cluster.pass(300);
    assert!(staleness(&cluster).unwrap().as_millis() < 300);
}
