//! A member whose records are across a network. It must not wait for them, and must end with the same rows as its peer.

use std::sync::Arc;

use lc_core::Level;
use lc_crdt::head_row;
use lc_env::{Random, SeededRandom};
use lc_member::{Attempts, RepairState, Settings, SliceSettings, Wait, Write, Written};
use lc_policy::Tables;
use lc_store::DelayedBackend;

use crate::long_writes::{random_write, run};
use crate::repair::cluster::{Cluster, alter};

fn cluster() -> Cluster {
    Cluster::with_settings(2, Arc::new(Tables::default().at_level(Level::NEWEST)), |_, settings: &mut Settings| {
        settings.slices = Some(SliceSettings { entry_rows_max: 6, slice_rows: 3, ..SliceSettings::default() });
    })
}

/// Runs a write as a connection does, but drops a long one. Returns what it has to wait for.
fn wait_of(cluster: &mut Cluster, at: usize, lines: &str) -> Option<Wait> {
    let (wall_ms, member) = (cluster.wall_ms(), &mut cluster.members[at]);
    match member.run_write(Write::deferrable(wall_ms, 1, &mut Attempts::default()), &mut |txn| run(txn, lines)) {
        Written::Wait(wait) => return Some(wait),
        Written::Long(write) => member.end_long_write(&write),
        Written::Done(..) => {}
    }
    None
}

/// False if the write has to be repeated.
fn try_write(cluster: &mut Cluster, at: usize, lines: &str) -> bool {
    wait_of(cluster, at, lines).is_none()
}

#[test]
fn concurrent_writes_converge_while_fetches_finish_at_random() {
    let mut cold_writes = 0;
    for seed in 0..4 {
        let (random, mut cluster) = (SeededRandom::new(seed), cluster());
        for _ in 0..8 {
            let backend = cluster.restart_remote(0);
            for _ in 0..30 {
                let wait = wait_of(&mut cluster, random.u64() as usize % 2, &random_write(&random));
                cold_writes += if let Some(Wait::BucketRows(fetches)) = wait { fetches.len() } else { 0 };
                cluster.pass(10);
                if random.u64().is_multiple_of(3) {
                    backend.finish_loads();
                }
            }
            for _ in 0..100 {
                cluster.pass_with(100, |_| backend.finish_loads());
                if cluster.is_settled() && cluster.members.iter().all(|member| !member.is_digest_pending()) {
                    break;
                }
            }
            assert!(cluster.is_settled(), "seed {seed}");
            assert_eq!(cluster.members[0].blocking_fetches(), 0, "seed {seed}");
        }
    }
    assert!(cold_writes > 20, "{cold_writes}");
}

#[test]
fn during_an_outage_only_the_keys_that_are_not_in_memory_wait() {
    let mut cluster = cluster();
    assert!(try_write(&mut cluster, 1, "SET warm 1;SET cold 1;SET ends 1 PX 2500"));
    cluster.pass(1500);
    let backend = cluster.restart_remote(0);
    assert_eq!(cluster.get(0, "warm").unwrap(), "1");
    cluster.pass(500);
    assert!(try_write(&mut cluster, 1, "INCR cold") && try_write(&mut cluster, 1, "INCR warm"));
    cluster.pass(3000);
    assert_eq!(cluster.members[0].snapshot().applied, cluster.members[1].snapshot().applied);
    assert!(try_write(&mut cluster, 0, "INCR warm") && !try_write(&mut cluster, 0, "INCR cold"));
    assert_eq!((cluster.get(0, "warm").unwrap(), cluster.members[0].blocking_fetches()), ("3".to_owned(), 0));
    cluster.pass_with(1000, |_| backend.finish_loads());
    assert_eq!(cluster.get(0, "cold").unwrap(), "2");
    assert!(cluster.is_settled());
}

/// Two members with keys of all kinds, in many pages of the range cache. The first has none of them in memory.
fn cold_cluster(before_restart: impl FnOnce(&mut Cluster)) -> (Cluster, DelayedBackend) {
    let (mut cluster, value) = (cluster(), "v".repeat(200));
    for n in 0..300 {
        let lines = format!("SET s{n} {value};HSET h{n} a {value} b 1;ZADD z{n} 1 {value};XADD x{n} * a {value}");
        assert!(try_write(&mut cluster, 1, &lines));
    }
    cluster.pass_until("both are equal", |cluster| cluster.is_settled() && !cluster.members[0].has_backlog());
    before_restart(&mut cluster);
    let backend = cluster.restart_remote(0);
    cluster.pass(500);
    (cluster, backend)
}

fn pass_until(cluster: &mut Cluster, backend: &DelayedBackend, is_done: impl Fn(&Cluster) -> bool) {
    for _ in 0..1000 {
        if is_done(cluster) {
            return;
        }
        cluster.pass_with(100, |_| backend.finish_loads());
    }
    panic!("it did not end");
}

#[test]
fn finding_the_size_of_a_removal_does_not_wait_for_rows() {
    let mut cluster = Cluster::with_settings(2, Arc::new(Tables::default().at_level(Level::NEWEST)), |_, settings| {
        settings.slices = Some(SliceSettings::default());
    });
    let push = format!("RPUSH list{}", format!(" {}", "v".repeat(50)).repeat(1000));
    (0..24).for_each(|_| assert!(try_write(&mut cluster, 1, &push)));
    let is_done = |cluster: &Cluster| cluster.members.iter().all(|it| !it.is_digest_pending()) && cluster.is_settled();
    cluster.pass_until("both are equal", is_done);
    for removal in ["LTRIM list 0 11999", "FLUSHALL"] {
        let (backend, wall_ms) = (cluster.restart_remote(0), cluster.wall_ms());
        cluster.pass(500);
        cluster.members[1].run_write(Write::immediate(wall_ms, 1), &mut |txn| run(txn, removal)).result().unwrap();
        pass_until(&mut cluster, &backend, is_done);
        assert_eq!(cluster.members[0].blocking_fetches(), 0, "{removal}");
    }
}

#[test]
fn a_flush_of_another_region_does_not_wait_for_rows() {
    let (mut cluster, backend) = cold_cluster(|_| {});
    let wall_ms = cluster.wall_ms();
    cluster.members[1].run_write(Write::immediate(wall_ms, 1), &mut |txn| run(txn, "FLUSHALL")).result().unwrap();
    assert!(try_write(&mut cluster, 1, "HSET h7 c 1"));
    pass_until(&mut cluster, &backend, |cluster| {
        cluster.members.iter().all(|member| !member.is_digest_pending()) && cluster.is_settled()
    });
    assert_eq!((cluster.members[0].snapshot().keys, cluster.members[0].blocking_fetches()), (1, 0));
}

#[test]
fn a_state_transfer_does_not_wait_for_rows() {
    let keys = || (0..300).step_by(7).flat_map(|n| ["s", "h", "z", "x"].map(|kind| format!("{kind}{n}")));
    let (mut cluster, backend) = cold_cluster(|cluster| {
        cluster.alter_alive(0, |store| keys().for_each(|key| alter(store, head_row(key.as_bytes()), |_| None)));
    });
    cluster.begin_repair(0, 1);
    pass_until(&mut cluster, &backend, |cluster| !cluster.members[0].repair().unwrap().is_under_way());
    let repair = cluster.members[0].repair().unwrap();
    assert!(matches!(repair.state, RepairState::Done(_)), "{repair:?}");
    assert_eq!((repair.replaced.records, cluster.members[0].blocking_fetches()), (keys().count() as u64, 0));
}
