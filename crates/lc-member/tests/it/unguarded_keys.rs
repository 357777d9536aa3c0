//! Nothing of a transaction is visible before its commit, not even in its `writers=any` keys. Other keys do not wait.

use std::sync::Arc;

use lc_db::{Error, Reply};
use lc_member::Settled;
use lc_policy::Homes;

use crate::cluster::Cluster;
use crate::commit_point::{read, waits, write};
use crate::fixtures::flush_rows;
use crate::homes::{ask, forwarded, reply};
use crate::transactions::{ANN, after_failover, in_five_regions, tables, transaction};

/// Region 0 has executed a checkout, and has been isolated since just before. Also returns its last committed entry.
fn with_uncommitted_checkout() -> (Cluster, u64) {
    let mut cluster = Cluster::with(3, |settings| settings.tables = Arc::new(tables(2, "region-1", Homes::default())));
    for line in ["SET cart full", "SET note old", "SET other 1", "SET visit 1", "RPUSH orders paid", "SADD tags a b"] {
        write(&mut cluster, 0, line).reply.unwrap();
    }
    // With an expiry, the removal of the last member deletes the key.
    write(&mut cluster, 0, "EXPIRE tags 1000").reply.unwrap();
    cluster.pass(500);
    cluster.lost = Some(0);
    let last = cluster.members[0].last_dot().seq;
    let payment = format!("DECR {ANN}");
    ask(
        &mut cluster,
        0,
        transaction(&[
            &payment,
            "DEL cart",
            "APPEND note +new",
            "RPUSH orders unpaid",
            "PEXPIRE visit 50",
            "SREM tags a",
        ]),
    );
    cluster.pass(20);
    assert_eq!(cluster.get(0, "cart"), None);
    (cluster, last)
}

fn is_refused(cluster: &mut Cluster, line: &str) -> bool {
    let before = cluster.members[0].last_dot();
    matches!(write(cluster, 0, line).reply, Err(Error::NoHome(_))) && cluster.members[0].last_dot() == before
}

#[test]
fn only_the_keys_that_the_transaction_wrote_wait_until_it_is_committed() {
    let (mut cluster, _) = with_uncommitted_checkout();
    assert_eq!(["cart", "orders", "other"].map(|key| waits(&mut cluster, 0, key)), [true, true, false]);
    assert!(write(&mut cluster, 0, "APPEND other 1").hold.is_none());
    cluster.lost = None;
    cluster.pass(1500);
    assert!(!waits(&mut cluster, 0, "cart") && !is_refused(&mut cluster, "APPEND note !"));
}

#[test]
fn a_write_runs_only_if_it_copies_nothing_of_the_transaction() {
    let (mut cluster, _) = with_uncommitted_checkout();
    let script = "EVAL redis.call('set','other',redis.call('get','note')) 0";
    for line in ["APPEND note !", "COPY note copy", "LMOVE orders packed RIGHT LEFT", "SETNX cart new", script] {
        assert!(is_refused(&mut cluster, line), "{line}");
    }
    let pop = write(&mut cluster, 0, "LPOP orders");
    assert_eq!((pop.reply, pop.hold), (Ok(Reply::bulk(b"paid")), None), "a failed reply would lose this order");
    assert!(is_refused(&mut cluster, "LPOP orders"));
    let push = write(&mut cluster, 0, "RPUSH orders next");
    assert!(push.reply.is_ok() && push.hold.is_some(), "the length shows the transaction");
}

#[test]
fn a_key_that_is_empty_or_expired_only_because_of_the_transaction_is_not_deleted() {
    let (mut cluster, _) = with_uncommitted_checkout();
    cluster.pass(100);
    for line in ["SREM tags b", "SPOP tags", "RPUSH visit again"] {
        assert!(is_refused(&mut cluster, line), "{line}");
    }
    assert_eq!(write(&mut cluster, 0, "DEL tags").reply, Ok(Reply::Int(1)));
}

#[test]
fn a_waiting_write_runs_after_the_commit_or_times_out_without_an_effect() {
    let (mut cluster, _) = with_uncommitted_checkout();
    let ticket = ask(&mut cluster, 0, forwarded("APPEND note !")).unwrap();
    cluster.pass(2200);
    let is_refusal = |settled: &Settled| matches!(settled, Settled::Answered(Reply::Error(Error::NoHome(_)), _));
    assert!(cluster.members[0].take_settled().iter().any(|(other, settled)| *other == ticket && is_refusal(settled)));
    cluster.lost = None;
    assert_eq!(reply(&mut cluster, 0, forwarded("APPEND note ?"), 2000).map(|it| it.0), Ok(Reply::Int(8)));
}

#[test]
fn nothing_is_left_of_a_discarded_transaction() {
    let (mut cluster, last) = with_uncommitted_checkout();
    assert!(is_refused(&mut cluster, "APPEND note !"));
    // The key `visit` has expired by now, but only according to the transaction.
    cluster.pass(3000);
    cluster.adopt(after_failover(0, last));
    let cart = read(&mut cluster, 0, &["EXISTS", "cart"]);
    assert!(cart.hold.is_some() || cart.reply.is_err(), "the discarded deletion is visible: {:?}", cart.reply);
    assert!(!waits(&mut cluster, 0, "other"));
    cluster.lost = None;
    cluster.pass(3000);
    assert!(cluster.is_settled() && !waits(&mut cluster, 0, "cart"));
    assert_eq!(["cart", "note", "visit"].map(|key| cluster.get(0, key).unwrap_or_default()), ["full", "old", "1"]);
}

#[test]
fn a_restarted_node_still_knows_the_keys() {
    for is_flushed in [false, true] {
        let (mut cluster, _) = with_uncommitted_checkout();
        if is_flushed {
            assert!(flush_rows(&mut cluster.members[0], true));
        }
        cluster.restart(0);
        cluster.pass(100);
        assert_eq!(["cart", "other"].map(|key| waits(&mut cluster, 0, key)), [true, false], "{is_flushed}");
    }
}

#[test]
fn a_returning_primary_gets_no_later_write_before_it_knows_of_the_failover() {
    let (mut cluster, last) = with_uncommitted_checkout();
    cluster.unlink(0);
    let tables = Arc::new(after_failover(0, last));
    cluster.members[1].set_tables(tables.clone());
    write(&mut cluster, 1, "SET other 2").reply.unwrap();
    cluster.lost = None;
    cluster.link(0);
    let values = |cluster: &mut Cluster| {
        cluster.pass(3000);
        [0, 2].map(|index| cluster.get(index, "other").unwrap())
    };
    assert_eq!(values(&mut cluster), ["1", "1"], "region 2 could pass the write on");
    cluster.members[2].set_tables(tables.clone());
    assert_eq!(values(&mut cluster), ["1", "2"]);
    cluster.members[0].set_tables(tables);
    assert_eq!(values(&mut cluster), ["2", "2"]);
}

/// Five regions. Region 0 has executed a checkout and reaches only region 1, which has begun to fetch its records without
/// the entries. Also returns the last committed entry of region 0.
fn with_transferred_checkout() -> (Cluster, u64) {
    let tables = Arc::new(in_five_regions(tables(2, "region-0", Homes::default())));
    let mut cluster = Cluster::with(5, |settings| settings.tables = tables.clone());
    cluster.unlink(1);
    let frames = cluster.take_frames().into_iter().filter(|(from, to, _)| *from != 1 && *to != 1);
    frames.for_each(|frame| cluster.deliver(frame));
    cluster.pass(500);
    // An empty node fetches records if there are more entries than this.
    (0..4100).for_each(|number| cluster.set(0, &format!("key{}", number % 10), "1").unwrap());
    cluster.set(0, "cart", "full").unwrap();
    cluster.pass(1000);
    cluster.isolated = vec![2, 3, 4];
    let last = cluster.members[0].last_dot().seq;
    ask(&mut cluster, 0, transaction(&[&format!("DECR {ANN}"), "SET cart empty"]));
    cluster.link(1);
    cluster.pass(2000);
    assert_eq!(cluster.get(1, "cart").as_deref(), Some("empty"));
    (cluster, last)
}

#[test]
fn a_state_transfer_tells_which_keys_wait() {
    let (mut cluster, _) = with_transferred_checkout();
    let waiting = |cluster: &mut Cluster| ["cart", "key1"].map(|key| waits(cluster, 1, key));
    assert_eq!(waiting(&mut cluster), [true, false]);
    cluster.pass_with_flushes(500);
    assert_eq!(cluster.members[1].snapshot().counters.catch_ups, 1);
    cluster.restart(1);
    assert_eq!(waiting(&mut cluster), [true, false]);
    cluster.isolated.clear();
    cluster.pass_with_flushes(5000);
    assert_eq!(waiting(&mut cluster), [false, false]);
}

#[test]
fn a_failover_during_a_state_transfer_discards_the_transferred_transaction() {
    let (mut cluster, last) = with_transferred_checkout();
    assert!(cluster.members[1].is_transferring());
    cluster.adopt(in_five_regions(after_failover(0, last)));
    cluster.pass(100);
    cluster.isolated.clear();
    cluster.pass_with_flushes(20_000);
    assert_eq!(cluster.get(1, "cart").as_deref(), Some("full"));
    assert!(cluster.is_settled());
}

#[test]
fn a_stream_of_transactions_does_not_starve_a_write_at_their_coordinator() {
    let mut cluster = crate::transactions::three_regions();
    let (mut ticket, mut is_answered) = (None, false);
    for step in 0..40 {
        ask(&mut cluster, 0, transaction(&[&format!("DECR {ANN}"), "APPEND note x"]));
        if step == 10 {
            ticket = ask(&mut cluster, 0, forwarded("APPEND note y"));
        }
        cluster.pass(10);
        for (other, settled) in cluster.members[0].take_settled() {
            assert!(matches!(settled, Settled::Answered(Reply::Array(_) | Reply::Int(_), _)));
            is_answered |= Some(other) == ticket;
        }
    }
    assert!(is_answered);
}
