//! A member that one long operation blocks keeps its lease and grants leases. One that is stuck loses its lease.

use lc_core::{Level, NodeId};
use lc_db::{AckRequirement, Error, Reply};
use lc_member::{FailoverStep, Settled};
use lc_policy::{Ack, Copies, Homes, Tables};

use crate::cluster::{Blocker, Cluster};
use crate::fixtures::{region_nodes, table_with};
use crate::homes::{AFAR, HOME, ask, forwarded};

const THIRD: usize = 2;

fn started(level: Level) -> Cluster {
    let table = table_with("orders", 1, &[("writers", "home(region-0)"), ("failover", "auto")]);
    let homes = Homes { nodes: region_nodes(3), replaceable: [NodeId(1)].into(), ..Homes::default() };
    Cluster::running(3, Tables::new(2, vec![table]).at_level(level).with_homes(homes), 1500)
}

fn has_fenced(cluster: &mut Cluster, index: usize) -> bool {
    let now = cluster.now(index);
    cluster.members[index].failover_steps(now).iter().any(|step| matches!(step, FailoverStep::Fence { .. }))
}

/// The ms until a peer fences the primary. Checks that the primary's lease has ended by then.
fn fenced_after(cluster: &mut Cluster, ms_max: u64) -> Option<u64> {
    let fenced = (0..ms_max).step_by(10).find(|_| {
        cluster.pass(10);
        has_fenced(cluster, AFAR) || has_fenced(cluster, THIRD)
    });
    assert_eq!(cluster.members[HOME].lease(), Some(fenced.is_none()));
    fenced
}

#[test]
fn a_primary_keeps_its_lease_during_a_script_or_a_long_command() {
    for (level, blocker, ms) in [
        (Level::NEWEST, Blocker::Script, 70_000),
        (Level::NEWEST, Blocker::Command, 20_000),
        (Level::FAILOVER, Blocker::Script, 5000),
    ] {
        let mut cluster = started(level);
        cluster.blocked.insert(HOME, blocker);
        assert_eq!(fenced_after(&mut cluster, ms), None, "{blocker:?}");
        assert_eq!(cluster.set(HOME, "orders:1", "x"), Ok(()));
        cluster.blocked.clear();
        assert_eq!(fenced_after(&mut cluster, 2000), None);
        assert!(cluster.is_settled());
    }
}

#[test]
fn a_primary_that_is_stuck_or_loops_over_rows_loses_its_lease() {
    for (blocker, expected) in [(Blocker::Stuck, 3800..4400), (Blocker::Command, 60_800..61_400)] {
        let mut cluster = started(Level::NEWEST);
        cluster.blocked.insert(HOME, blocker);
        let fenced = fenced_after(&mut cluster, 62_000);
        assert!(fenced.is_some_and(|ms| expected.contains(&ms)), "{blocker:?}: {fenced:?}");
    }
}

#[test]
fn a_long_write_is_refused_at_its_end_if_the_lease_has_expired_meanwhile() {
    let mut cluster = started(Level::NEWEST);
    cluster.blocked.insert(HOME, Blocker::Script);
    cluster.cut_off = Some(HOME);
    assert!(fenced_after(&mut cluster, 1500).is_some());
    // The member itself has not been told the time since the script began.
    assert!(cluster.set(HOME, "orders:1", "x").is_err());
    assert_eq!(cluster.get(HOME, "orders:1"), None);
}

#[test]
fn blocked_peers_grant_the_lease_and_fence_nobody_afterwards() {
    let mut cluster = started(Level::NEWEST);
    cluster.blocked.extend([(AFAR, Blocker::Script), (THIRD, Blocker::Command)]);
    assert_eq!(fenced_after(&mut cluster, 8000), None);
    cluster.blocked.clear();
    assert_eq!(fenced_after(&mut cluster, 2000), None);
}

#[test]
fn a_blocked_peer_promises_nothing_to_a_node_that_it_has_fenced() {
    let mut cluster = started(Level::NEWEST);
    cluster.cut_off = Some(HOME);
    while !(has_fenced(&mut cluster, AFAR) && has_fenced(&mut cluster, THIRD)) {
        cluster.pass(10);
    }
    cluster.blocked.extend([(AFAR, Blocker::Script), (THIRD, Blocker::Script)]);
    cluster.cut_off = None;
    cluster.pass(3000);
    assert_eq!(cluster.members[HOME].lease(), Some(false));
}

#[test]
fn a_forwarded_write_waits_for_a_blocked_primary_or_sender_and_runs_once() {
    for blocked in [HOME, AFAR] {
        let mut cluster = started(Level::NEWEST);
        cluster.blocked.insert(blocked, Blocker::Script);
        ask(&mut cluster, AFAR, forwarded("INCR orders:n"));
        cluster.pass(30_000);
        assert!(cluster.waiting_requests() <= 2, "{} copies", cluster.waiting_requests());
        cluster.blocked.clear();
        cluster.pass(300);
        let settled = cluster.members[AFAR].take_settled();
        assert!(matches!(settled.as_slice(), [(_, Settled::Answered(Reply::Int(1), _))]), "{blocked}");
        assert_eq!(cluster.get(THIRD, "orders:n").as_deref(), Some("1"));
    }
}

#[test]
fn a_forwarded_write_to_a_stuck_primary_times_out() {
    let mut cluster = started(Level::NEWEST);
    cluster.blocked.insert(HOME, Blocker::Stuck);
    ask(&mut cluster, AFAR, forwarded("INCR orders:n"));
    cluster.pass(11_000);
    assert!(matches!(cluster.members[AFAR].take_settled().as_slice(), [(_, Settled::Failed(Error::Unknown(_)))]));
}

#[test]
fn the_time_of_a_long_write_does_not_count_towards_its_ack_timeout() {
    let mut cluster = started(Level::NEWEST);
    let ack_requirement = AckRequirement {
        ack: Ack::Regions(2),
        copies: Copies::Regions(2),
        timeout_ms: 1000,
        among: None,
        has_id: false,
        has_home: true,
    };
    let began = cluster.now(HOME);
    cluster.blocked.insert(HOME, Blocker::Script);
    cluster.pass(5000);
    cluster.set(HOME, "orders:1", "x").unwrap();
    let dot = cluster.members[HOME].last_dot();
    cluster.members[HOME].hold(began, dot, ack_requirement);
    cluster.blocked.clear();
    cluster.pass(300);
    assert!(matches!(cluster.members[HOME].take_settled().as_slice(), [(_, Settled::Held(_))]));
}
