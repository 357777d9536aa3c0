//! Many transactions on the same keys. A round trip takes 40 ms of simulated time.

use lc_core::Level;
use lc_db::{Error, ForwardedWrite, Reply};
use lc_policy::Homes;

use crate::cluster::Cluster;
use crate::homes::{ask, forwarded};
use crate::transactions::{ANN, BOB, EVE, answers, assert_clean, tables, three_regions, transaction};

fn on_all_three() -> ForwardedWrite {
    transaction(&[&format!("INCR {ANN}"), &format!("INCR {BOB}"), &format!("INCR {EVE}")])
}

/// The commits in 4 s, after 4 s in which the queues fill. Each client sends its next transaction as soon as it can.
fn commits_of(cluster: &mut Cluster, clients: usize) -> usize {
    let mut commits = 0;
    for step in 0..800 {
        if step < clients {
            ask(cluster, step % 3, on_all_three());
        }
        cluster.pass(10);
        for index in 0..3 {
            for (_, reply) in answers(cluster, index) {
                assert!(matches!(reply, Reply::Array(_) | Reply::Error(Error::NoHome(_))), "{reply:?}");
                commits += usize::from(step >= 400 && matches!(reply, Reply::Array(_)));
                ask(cluster, index, on_all_three());
            }
        }
    }
    commits
}

#[test]
fn more_clients_never_lower_the_rate_by_more_than_a_fifth() {
    let rates = [1, 3, 12, 120].map(|clients| commits_of(&mut three_regions(), clients));
    for (index, rate) in rates.iter().enumerate() {
        assert!(*rate > 20 && rates[..index].iter().all(|fewer| 5 * rate >= 4 * fewer), "{rates:?}");
    }
}

#[test]
fn an_overloaded_queue_sheds_transactions_serves_a_plain_write_and_leaves_no_lock() {
    let mut cluster = three_regions();
    (0..120).for_each(|client| _ = ask(&mut cluster, client % 2, on_all_three()));
    cluster.pass(100);
    ask(&mut cluster, 2, forwarded(&format!("INCR {BOB}")));
    cluster.pass(4800);
    let replies = [answers(&mut cluster, 0), answers(&mut cluster, 1)].concat();
    let commits = replies.iter().filter(|(_, reply)| matches!(reply, Reply::Array(_))).count();
    assert!(replies.len() == 120 && commits < 120, "{commits} of {}", replies.len());
    assert!(matches!(answers(&mut cluster, 2)[..], [(_, Reply::Int(_))]));
    assert_clean(&mut cluster, 3);
    assert_eq!(cluster.get(0, ANN), Some(commits.to_string()));
}

/// The retries of two transactions, of which the one that starts `lead_ms` later counts as older.
fn retries_of_a_pair(level: Level, lead_ms: u64) -> u64 {
    let mut cluster = Cluster::running(3, tables(2, "region-1", Homes::default()).at_level(level), 500);
    cluster.skew_ms[0] = -200;
    cluster.pass(10);
    ask(&mut cluster, 1, on_all_three());
    cluster.pass(lead_ms);
    ask(&mut cluster, 0, on_all_three());
    cluster.pass(1000);
    assert!((0..2).all(|index| matches!(answers(&mut cluster, index)[..], [(_, Reply::Array(_))])), "{level:?}");
    assert_clean(&mut cluster, 3);
    cluster.members[1].transaction_counters().retries
}

#[test]
fn transactions_that_lock_in_opposite_orders_commit_at_both_format_levels() {
    for level in [Level::CONSENSUS, Level::LIFECYCLE] {
        let retries = [0, 10, 20].map(|lead_ms| retries_of_a_pair(level, lead_ms));
        assert_ne!(retries, [0; 3], "no pair has conflicted at {level:?}");
    }
}
