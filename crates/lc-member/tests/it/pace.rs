//! Members that get only the ticks that they ask for.

use std::time::Duration;

use lc_core::Level;
use lc_member::{Frame, Pace, wire};
use lc_policy::{Homes, Tables};

use crate::cluster::{Blocker, Cluster};
use crate::fixtures::{node, region_nodes, table_with};

const PRIMARY: usize = 0;

fn idle(count: usize, max_offset_ms: u64) -> Cluster {
    let mut cluster = Cluster::with_offset(count, max_offset_ms);
    cluster.paces = Some(vec![(Pace::Busy, Duration::ZERO); count]);
    cluster.pass(3000);
    cluster
}

/// Three idle members, of which one is a primary with automatic failover.
fn with_leases() -> Cluster {
    let mut cluster = idle(3, 60_000);
    let table = table_with("orders", 1, &[("writers", "home(region-0)"), ("failover", "auto")]);
    let homes = Homes { nodes: region_nodes(3), replaceable: [node(PRIMARY)].into(), ..Homes::default() };
    cluster.adopt(Tables::new(2, vec![table]).at_level(Level::NEWEST).with_homes(homes));
    cluster.pass(3000);
    cluster
}

fn paces(cluster: &Cluster) -> Vec<Pace> {
    cluster.paces.iter().flatten().map(|(pace, _)| *pace).collect()
}

#[test]
fn a_member_without_peers_sleeps_unless_its_clock_would_stop() {
    let pace_with = |max_offset_ms| paces(&idle(1, max_offset_ms))[0];
    assert_eq!([60_000, 999, 199].map(pace_with), [Pace::Asleep, Pace::Resting, Pace::Watchful]);
}

#[test]
fn a_sleeping_member_wakes_in_time_to_remove_an_expired_key() {
    let mut cluster = idle(1, 60_000);
    let end_ms = cluster.true_ms() + 20_130;
    cluster.set_until(0, "short", "lived", end_ms).unwrap();
    cluster.pass(10_000);
    assert_eq!(paces(&cluster), [Pace::Asleep]);
    cluster.pass(10_120);
    assert_eq!((paces(&cluster)[0], cluster.members[0].counters().keys_expired), (Pace::Watchful, 0));
    cluster.pass(100);
    assert_eq!(cluster.members[0].counters().keys_expired, 1);
    cluster.pass(1000);
    assert_eq!(paces(&cluster), [Pace::Asleep]);
}

#[test]
fn resting_members_keep_their_leases_and_stay_as_fresh_as_busy_ones() {
    let (mut resting, mut busy) = (with_leases(), with_leases());
    busy.paces = None;
    let staleness = |cluster: &Cluster| cluster.members[1].staleness_of(cluster.now(1), node(PRIMARY)).unwrap();
    for _ in 0..300 {
        resting.pass(10);
        busy.pass(10);
        assert_eq!(paces(&resting), [Pace::Resting; 3]);
        assert_eq!(resting.members[PRIMARY].lease(), Some(true));
        assert_eq!(staleness(&resting), staleness(&busy));
    }
}

#[test]
fn a_late_tick_does_not_make_the_next_one_skip_its_heartbeats() {
    let mut cluster = with_leases();
    let (now, wall_ms) = (cluster.now(PRIMARY), cluster.true_ms());
    for after_ms in [107, 200] {
        let mut out = Vec::new();
        cluster.members[PRIMARY].tick(now + Duration::from_millis(after_ms), wall_ms + after_ms, &mut out);
        let frames: Vec<Frame> = out.into_iter().map(|outgoing| wire::decode(outgoing.frame).unwrap()).collect();
        assert_eq!(frames.iter().filter(|frame| matches!(frame, Frame::Lease(_))).count(), 2);
        assert_eq!(frames.iter().filter(|frame| matches!(frame, Frame::Control(_))).count(), 2);
    }
}

#[test]
fn resting_members_fence_a_lost_primary_as_soon_as_busy_ones() {
    let fenced_after_ms = |mut cluster: Cluster, lost_after_ms| {
        cluster.pass(lost_after_ms);
        cluster.cut_off = Some(PRIMARY);
        let has_fenced = |_: &u64| {
            cluster.pass(10);
            let now = cluster.now(1);
            !cluster.members[1].failover_steps(now).is_empty()
        };
        (10..2000).step_by(10).find(has_fenced).expect("the primary is fenced")
    };
    for lost_after_ms in [0, 30, 90] {
        let mut busy = with_leases();
        busy.paces = None;
        assert_eq!(fenced_after_ms(with_leases(), lost_after_ms), fenced_after_ms(busy, lost_after_ms));
    }
}

#[test]
fn a_silent_peer_and_a_fault_end_the_rest() {
    let mut cluster = idle(3, 60_000);
    cluster.partition = Some((0, 1));
    cluster.pass(400);
    assert_eq!(paces(&cluster), [Pace::Watchful, Pace::Watchful, Pace::Resting]);
    cluster.partition = None;
    cluster.members[2].wait_with_writes(Some("it is being tested".to_owned()));
    cluster.pass(400);
    assert_eq!(paces(&cluster), [Pace::Resting, Pace::Resting, Pace::Watchful]);
}

#[test]
fn a_resting_member_counts_as_blocked_only_once_its_tick_is_late() {
    let mut cluster = with_leases();
    let (heartbeats, ticked_at, mut out) = (cluster.members[PRIMARY].heartbeats(), cluster.now(PRIMARY), Vec::new());
    let interval = heartbeats.stand_in(ticked_at + Duration::from_millis(150), true, &mut out);
    assert_eq!((interval, out.len()), (Duration::from_millis(50), 0), "a lease needs a recent time");
    cluster.blocked.insert(PRIMARY, Blocker::Script);
    cluster.pass(3000);
    assert_eq!(cluster.members[PRIMARY].lease(), Some(true));
}
