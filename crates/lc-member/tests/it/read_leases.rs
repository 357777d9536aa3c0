//! With `ack=leases` every node serves strong reads locally, and never misses a committed write.

use lc_db::{Error, Reply, read_command};
use lc_member::{CommitState, Settled};
use lc_policy::Homes;

use crate::cluster::Cluster;
use crate::commit_point::{Call, PRIMARY, call, cluster_of, failed_over, outcome, tables, write};

const HOLDER: usize = 2;

fn strong_read(cluster: &mut Cluster, at: usize, key: &str) -> Call {
    let key = key.as_bytes();
    call(cluster, at, |request, runtime| {
        request.read_latest(runtime, &[key], None, &mut |view| read_command(&[b"GET", key], view))
    })
}

fn has_lease(cluster: &mut Cluster, at: usize) -> bool {
    !matches!(strong_read(cluster, at, "t:k").reply, Err(Error::NoHome(_)))
}

/// Writes on a primary while the holder is cut off, and checks that the write commits only after the holder's lease has ended.
fn commits_after_the_lease(cluster: &mut Cluster, primary: usize) {
    assert!(has_lease(cluster, HOLDER));
    assert_eq!(write(cluster, primary, "SET t:k new").reply, Ok(Reply::OK));
    let dot = cluster.members[primary].last_dot();
    for _ in 0..150 {
        cluster.pass(10);
        if cluster.members[primary].commit_state("t", dot) == CommitState::Committed {
            return assert!(!has_lease(cluster, HOLDER), "the holder would serve the old value");
        }
    }
    panic!("the write was not committed");
}

#[test]
fn every_node_reads_a_committed_write_without_waiting() {
    for regions in [3, 5] {
        let mut cluster = cluster_of(regions, "leases");
        let call = write(&mut cluster, PRIMARY, "SET t:k 1");
        assert!(matches!(outcome(&mut cluster, PRIMARY, call.hold, 100), Some(Settled::Held(_))));
        cluster.pass(20);
        for at in 0..regions {
            let call = strong_read(&mut cluster, at, "t:k");
            assert_eq!((call.reply, call.hold), (Ok(Reply::bulk(b"1")), None));
        }
    }
    assert!(!has_lease(&mut cluster_of(3, "majority"), HOLDER));
}

#[test]
fn a_holder_does_not_show_a_write_that_another_holder_lacks() {
    let mut cluster = cluster_of(3, "leases");
    cluster.cut_off = Some(HOLDER);
    write(&mut cluster, PRIMARY, "SET t:k 1");
    cluster.pass(200);
    assert_eq!(strong_read(&mut cluster, HOLDER, "t:k").reply, Ok(Reply::Nil));
    assert!(strong_read(&mut cluster, PRIMARY, "t:k").hold.is_some());
    assert!(strong_read(&mut cluster, 1, "t:other").hold.is_none());
    let call = strong_read(&mut cluster, 1, "t:k");
    assert!(matches!(outcome(&mut cluster, 1, call.hold, 1200), Some(Settled::Here(_))));
    assert!(!has_lease(&mut cluster, HOLDER));
}

#[test]
fn a_silent_holder_delays_writes_once_and_regains_its_lease_after_catching_up() {
    let mut cluster = cluster_of(3, "leases");
    cluster.cut_off = Some(HOLDER);
    commits_after_the_lease(&mut cluster, PRIMARY);
    let call = write(&mut cluster, PRIMARY, "SET t:k newer");
    assert!(matches!(outcome(&mut cluster, PRIMARY, call.hold, 200), Some(Settled::Held(_))));
    cluster.cut_off = None;
    let served = (0..300).find_map(|_| {
        cluster.pass(10);
        strong_read(&mut cluster, HOLDER, "t:k").reply.ok()
    });
    assert_eq!(served, Some(Reply::bulk(b"newer")));
}

#[test]
fn a_new_primary_waits_out_the_leases_of_the_previous_one() {
    let mut cluster = cluster_of(3, "leases");
    cluster.cut_off = Some(HOLDER);
    let next = tables(3, (3, 1), "leases", failed_over(0));
    cluster.members[..HOLDER].iter_mut().for_each(|member| member.set_tables(next.clone()));
    commits_after_the_lease(&mut cluster, 1);
}

#[test]
fn a_restarted_primary_waits_out_the_leases_of_its_previous_process() {
    let mut cluster = cluster_of(3, "leases");
    cluster.lost = Some(HOLDER);
    cluster.restart(PRIMARY);
    cluster.members[PRIMARY].set_tables(tables(2, (3, PRIMARY), "leases", Homes::default()));
    cluster.pass(400);
    commits_after_the_lease(&mut cluster, PRIMARY);
}

#[test]
fn leases_are_honoured_after_the_table_has_given_them_up() {
    let mut cluster = cluster_of(3, "leases");
    cluster.cut_off = Some(HOLDER);
    let next = tables(3, (3, PRIMARY), "majority", Homes::default());
    cluster.members[..HOLDER].iter_mut().for_each(|member| member.set_tables(next.clone()));
    commits_after_the_lease(&mut cluster, PRIMARY);
}

#[test]
fn a_primary_without_its_own_lease_grants_none() {
    let mut cluster = cluster_of(5, "leases");
    cluster.isolated = vec![1, 3, 4];
    cluster.pass(2100);
    assert!(!has_lease(&mut cluster, HOLDER) && !has_lease(&mut cluster, PRIMARY));
}
