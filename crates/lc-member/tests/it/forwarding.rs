//! Forwarded writes under delays, partitions and failbacks: at most once, in order, and no element for a client that is gone.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::{Level, ReplicaId};
use lc_db::{Error, Forwardable, ForwardedWrite, Reply};
use lc_member::{Redaction, Ticket, Write};
use lc_policy::{DiscardedRange, Homes, Placement, Policy, Table, Tables};

use crate::cluster::Cluster;
use crate::homes::{AFAR, HOME, ask, forwarded, reply, table, tables, three_regions};
use crate::transactions::answers;

const THIRD: usize = 2;

fn words(words: &[&str]) -> ForwardedWrite {
    let words = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    ForwardedWrite { commands: vec![words].into(), ..ForwardedWrite::default() }
}

/// Runs a write on the primary itself.
fn run_at(cluster: &mut Cluster, primary: usize, write: &ForwardedWrite) -> Result<Reply, Error> {
    let wall_ms = cluster.true_ms();
    cluster.members[primary].run_write(Write::immediate(wall_ms, 1), &mut |txn| write.answer(txn, None, None)).result()
}

fn read(cluster: &Cluster, index: usize, line: &str) -> Reply {
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    let outcome = cluster.members[index].read(cluster.true_ms(), 1, &[], &mut |view| lc_db::read_command(&words, view));
    outcome.0.unwrap()
}

fn replies(cluster: &mut Cluster, index: usize) -> Vec<Reply> {
    let mut answers = answers(cluster, index);
    answers.sort_by_key(|(ticket, _)| *ticket);
    answers.into_iter().map(|(_, reply)| reply).collect()
}

fn ask_after(cluster: &mut Cluster, previous: Ticket, line: &str) -> Option<Ticket> {
    let write = Forwardable { write: forwarded(line), wait_ms: 2000 };
    let (now, mut out) = (cluster.now(AFAR), Vec::new());
    let ticket = cluster.members[AFAR].forward_after(now, write, previous, &mut out);
    cluster.send(AFAR, out);
    ticket
}

fn popped(element: &str) -> Reply {
    Reply::Array(vec![Reply::bulk(b"orders:q"), Reply::bulk(element.as_bytes())])
}

/// Holds up a write, lets the third region execute it after a failover, fails back, and then delivers the first attempt.
fn delay_across_a_failback(cluster: &mut Cluster, line: &str, meanwhile: &str) -> Vec<Reply> {
    cluster.intercepted = Some(Vec::new());
    ask(cluster, AFAR, forwarded(line));
    let delayed = cluster.intercepted.take().unwrap().remove(0);
    cluster.cut_off = Some(HOME);
    cluster.adopt(tables(3, "home(region-2)", &[]));
    cluster.pass(1000);
    let replies = replies(cluster, AFAR);
    cluster.cut_off = None;
    cluster.pass(3000);
    cluster.adopt(tables(4, "home(region-0)", &[]));
    run_at(cluster, HOME, &forwarded(meanwhile)).unwrap();
    cluster.deliver(delayed);
    cluster.pass(500);
    replies
}

#[test]
fn a_write_that_arrives_after_a_failback_is_not_executed_again() {
    let mut cluster = three_regions();
    assert_eq!(delay_across_a_failback(&mut cluster, "INCR orders:n", "SET orders:other x"), [Reply::Int(1)]);
    assert_eq!(cluster.get(HOME, "orders:n").as_deref(), Some("1"));
}

#[test]
fn a_delayed_write_that_changed_nothing_at_the_other_primary_is_not_executed_either() {
    let mut cluster = three_regions();
    assert_eq!(delay_across_a_failback(&mut cluster, "LPOP orders:q", "RPUSH orders:q job"), [Reply::Nil]);
    assert_eq!(read(&cluster, HOME, "LLEN orders:q"), Reply::Int(1));
}

#[test]
fn a_copy_of_a_write_that_reaches_the_next_process_is_not_executed() {
    let mut cluster = three_regions();
    cluster.intercepted = Some(Vec::new());
    ask(&mut cluster, AFAR, forwarded("INCR orders:n"));
    let delayed = cluster.intercepted.take().unwrap().remove(0);
    cluster.pass(1000);
    assert_eq!(replies(&mut cluster, AFAR), [Reply::Int(1)], "the retry is executed");
    cluster.restart(HOME);
    cluster.adopt(tables(2, "home(region-0)", &[]));
    cluster.pass(1000);
    cluster.deliver(delayed);
    cluster.pass(500);
    assert_eq!(cluster.get(HOME, "orders:n").as_deref(), Some("1"));
}

#[test]
fn a_stored_reply_is_not_reported_as_redacted_while_its_primary_cannot_write() {
    let mut cluster = three_regions();
    let (key, mut stored) = (lc_policy::mark_of(b"orders:n", b"id"), Vec::new());
    Reply::bulk(b"secret").encode(&mut stored);
    let wall_ms = cluster.true_ms();
    let store = &mut |txn: &mut lc_db::Txn<'_>| txn.set_string(&key, &stored, lc_db::Expiry::Keep).map(|()| Reply::OK);
    cluster.members[HOME].run_write(Write::immediate(wall_ms, 1), store).result().unwrap();
    cluster.pass(300);
    // The new primary lacks writes of the old one.
    cluster.adopt(tables(3, "home(region-2)", &[(1, 1000)]));
    let redact =
        |cluster: &mut Cluster| [HOME, THIRD].map(|at| cluster.members[at].redact_reply(wall_ms, &key).unwrap());
    assert_eq!(redact(&mut cluster), [Redaction::ByAnotherNode, Redaction::NotYet]);
    assert!(cluster.members[AFAR].reply_to_redact(&key, &|_| true).unwrap().is_some());
    cluster.adopt(tables(4, "home(region-2)", &[]));
    cluster.pass(300);
    assert_eq!(redact(&mut cluster), [Redaction::ByAnotherNode, Redaction::Done]);
    cluster.pass(300);
    assert_eq!(cluster.members[AFAR].reply_to_redact(&key, &|_| true), Ok(None));
}

#[test]
fn a_sender_whose_catalogue_is_behind_can_still_write() {
    let mut cluster = three_regions();
    let altered = Table { version: 2, ..table("home(region-0)") };
    let homes = tables(2, "home(region-0)", &[]).homes().clone();
    cluster.members[HOME].set_tables(Tables::new(9, vec![altered]).at_level(Level::NEWEST).with_homes(homes).into());
    assert_eq!(reply(&mut cluster, AFAR, forwarded("INCR orders:n"), 500), Ok((Reply::Int(1), 1)));
}

#[test]
fn pipelined_writes_are_executed_in_order_whichever_are_lost() {
    for lost in 0..8 {
        let mut cluster = three_regions();
        cluster.intercepted = Some(Vec::new());
        let mut previous = ask(&mut cluster, AFAR, forwarded("RPUSH orders:q 1")).unwrap();
        for number in 2..=3 {
            previous = ask_after(&mut cluster, previous, &format!("RPUSH orders:q {number}")).unwrap();
        }
        let frames = cluster.intercepted.take().unwrap();
        assert_eq!(frames.len(), 3, "all are sent before the first reply");
        let arrive = frames.into_iter().enumerate().filter(|(at, _)| lost & 1 << at == 0);
        arrive.rev().for_each(|(_, frame)| cluster.deliver(frame));
        cluster.pass(1500);
        assert_eq!(replies(&mut cluster, AFAR), [1, 2, 3].map(Reply::Int), "lost: {lost:03b}");
    }
}

#[test]
fn a_request_that_wrote_nothing_does_not_see_the_later_writes_of_its_pipeline_after_a_failover() {
    let mut cluster = three_regions();
    let mut previous = ask(&mut cluster, AFAR, forwarded("LPOP orders:q")).unwrap();
    for line in ["RPUSHX orders:q early", "RPUSH orders:q job"] {
        previous = ask_after(&mut cluster, previous, line).unwrap();
    }
    cluster.pass(10);
    cluster.cut_off = Some(AFAR);
    cluster.pass(50);
    cluster.unlink(HOME);
    assert_eq!(read(&cluster, THIRD, "LLEN orders:q"), Reply::Int(1), "the write survives, and all replies are lost");
    cluster.pass(500);
    cluster.adopt(tables(3, "home(region-2)", &[]));
    cluster.pass(1500);
    assert_eq!(replies(&mut cluster, AFAR), [Reply::Nil, Reply::Int(0), Reply::Int(1)]);
    assert_eq!(read(&cluster, THIRD, "LRANGE orders:q 0 -1"), Reply::Array(vec![Reply::bulk("job")]));
}

#[test]
fn a_reply_without_a_write_is_not_final_before_the_earlier_write_of_its_pipeline() {
    let mut cluster = three_regions();
    cluster.partition = Some((HOME, THIRD));
    let write = ForwardedWrite { ack: Some(lc_policy::Ack::Regions(3)), ..forwarded("SET orders:a x") };
    let first = ask(&mut cluster, AFAR, write).unwrap();
    ask_after(&mut cluster, first, "LPOP orders:q").unwrap();
    cluster.pass(100);
    assert_eq!(replies(&mut cluster, AFAR), [], "a failover could make the write run again, after the pop");
    cluster.partition = None;
    cluster.pass(1800);
    assert_eq!(replies(&mut cluster, AFAR), [Reply::OK, Reply::Nil]);
}

#[test]
fn a_write_for_another_primary_is_not_sent_ahead() {
    let mut cluster = three_regions();
    cluster.adopt(tables(3, "home(segment(2))", &[]));
    let first = ask(&mut cluster, AFAR, forwarded("SET orders:region-0:data x")).unwrap();
    assert!(ask_after(&mut cluster, first, "SET orders:region-2:flag x").is_none());
}

#[test]
fn blocked_commands_get_their_elements_together() {
    let mut cluster = three_regions();
    for _ in 0..5 {
        ask(&mut cluster, AFAR, forwarded("BLPOP orders:q 1"));
    }
    cluster.pass(100);
    run_at(&mut cluster, HOME, &forwarded("RPUSH orders:q a b c d")).unwrap();
    cluster.pass(150);
    assert_eq!(replies(&mut cluster, AFAR), ["a", "b", "c", "d"].map(popped), "one confirmation each, side by side");
    cluster.pass(1000);
    assert_eq!(replies(&mut cluster, AFAR), [Reply::NilArray]);
}

#[test]
fn nothing_is_popped_for_a_client_that_is_gone() {
    let ways_to_go: [fn(&mut Cluster, Ticket); 3] = [
        |cluster, _| cluster.cut_off = Some(AFAR),
        |cluster, ticket| cluster.members[AFAR].forget_request(ticket),
        |cluster, ticket| {
            let (now, mut out) = (cluster.now(AFAR), Vec::new());
            cluster.members[AFAR].cancel_blocked(now, ticket, &mut out);
            cluster.send(AFAR, out);
        },
    ];
    for (way, go) in ways_to_go.into_iter().enumerate() {
        for line in ["BLPOP orders:q 1", "BLMOVE orders:q orders:taken LEFT LEFT 1"] {
            let mut cluster = three_regions();
            let ticket = ask(&mut cluster, AFAR, forwarded(line)).unwrap();
            cluster.pass(100);
            ask(&mut cluster, THIRD, forwarded("BLPOP orders:q 1"));
            cluster.pass(50);
            go(&mut cluster, ticket);
            run_at(&mut cluster, HOME, &forwarded("RPUSH orders:q job")).unwrap();
            cluster.pass(800);
            assert_eq!(replies(&mut cluster, THIRD), [popped("job")], "{line}, way {way}: the next client gets it");
        }
    }
}

#[test]
fn a_wait_that_is_renewed_just_before_its_node_stops_pops_nothing() {
    let mut cluster = three_regions();
    ask(&mut cluster, AFAR, ForwardedWrite { has_waited: true, ..forwarded("BLPOP orders:q 1") });
    cluster.cut_off = Some(AFAR);
    run_at(&mut cluster, HOME, &forwarded("RPUSH orders:q job")).unwrap();
    cluster.pass(1500);
    assert_eq!(read(&cluster, HOME, "LLEN orders:q"), Reply::Int(1));
}

fn fill_with_megabytes(cluster: &mut Cluster, count: usize) {
    let element = "x".repeat(1 << 20);
    for _ in 0..count {
        run_at(cluster, HOME, &words(&["RPUSH", "orders:q", &element])).unwrap();
        cluster.pass(50);
    }
}

#[test]
fn a_write_whose_reply_cannot_be_sent_has_no_effect() {
    let mut cluster = three_regions();
    fill_with_megabytes(&mut cluster, 14);
    let take_all = "local all = redis.call('LRANGE', KEYS[1], 0, -1) redis.call('DEL', KEYS[1]) return all";
    let outcome = reply(&mut cluster, AFAR, words(&["EVAL", take_all, "1", "orders:q"]), 500);
    assert!(matches!(outcome, Ok((Reply::Error(Error::TooLarge { what: "reply to a forwarded write", .. }), _))));
    assert_eq!(read(&cluster, HOME, "LLEN orders:q"), Reply::Int(14));
    let element = "x".repeat(7 << 20);
    let too_large = reply(&mut cluster, AFAR, words(&["MSET", "orders:a", &element, "orders:b", &element]), 10);
    assert!(matches!(too_large, Err(Error::TooLarge { .. })));
}

#[test]
fn a_large_reply_that_is_lost_is_sent_again() {
    let mut cluster = three_regions();
    fill_with_megabytes(&mut cluster, 1);
    ask(&mut cluster, AFAR, forwarded("LPOP orders:q"));
    cluster.pass(10);
    cluster.cut_off = Some(AFAR);
    cluster.pass(200);
    assert_eq!(read(&cluster, HOME, "LLEN orders:q"), Reply::Int(0));
    cluster.cut_off = None;
    cluster.pass(3500);
    assert!(matches!(replies(&mut cluster, AFAR).as_slice(), [Reply::Bulk(element)] if element.len() == 1 << 20));
}

#[test]
fn a_third_region_relays_around_a_partition() {
    let mut cluster = three_regions();
    cluster.partition = Some((HOME, AFAR));
    // The first one is sent before the partition is noticed.
    for count in 1..=3 {
        assert_eq!(reply(&mut cluster, AFAR, forwarded("INCR orders:n"), 3000), Ok((Reply::Int(count), 1)));
    }
    ask(&mut cluster, AFAR, forwarded("BLPOP orders:q 1"));
    cluster.pass(200);
    run_at(&mut cluster, HOME, &forwarded("RPUSH orders:q job")).unwrap();
    cluster.pass(2500);
    assert_eq!(replies(&mut cluster, AFAR), [popped("job")]);
}

#[test]
fn a_region_outside_the_placement_does_not_relay() {
    let mut cluster = three_regions();
    let placement = Placement::Regions(vec!["region-0".to_owned(), "region-1".to_owned()]);
    let orders = table("home(region-0)");
    let orders = Table { policy: Policy { placement, ..orders.policy.clone() }, placement_version: 3, ..orders };
    let homes = tables(3, "home(region-0)", &[]).homes().clone();
    cluster.adopt(Tables::new(3, vec![orders]).at_level(Level::NEWEST).with_homes(homes));
    cluster.partition = Some((HOME, AFAR));
    cluster.pass(1000);
    assert!(matches!(reply(&mut cluster, AFAR, forwarded("INCR orders:n"), 3000), Err(Error::NoHome(_))));
}

#[test]
fn a_primary_that_lacks_a_record_runs_no_part_of_a_transaction() {
    let mut cluster = three_regions();
    run_at(&mut cluster, HOME, &forwarded("MSET orders:ann 10 orders:bob 0")).unwrap();
    cluster.pass(200);
    // A write that only the primary has is discarded by a failover, and the table returns before the record does.
    cluster.cut_off = Some(HOME);
    run_at(&mut cluster, HOME, &forwarded("SET orders:bob 500")).unwrap();
    cluster.pass(20);
    let back = tables(4, "home(region-0)", &[]);
    let discards =
        BTreeMap::from([("orders".to_owned(), vec![DiscardedRange { replica: ReplicaId(1), after: 1, upto: 1000 }])]);
    let homes = Homes { discards, ..back.homes().clone() };
    cluster.adopt(back.with_homes(homes));
    let commands =
        ["DECR orders:ann", "INCR orders:bob"].map(|line| forwarded(line).commands[0].clone()).to_vec().into();
    let transfer = ForwardedWrite { commands, is_transaction: true, ..ForwardedWrite::default() };
    let script = "redis.call('DECR', KEYS[1]) return redis.pcall('INCR', 'orders:bob')";
    for write in [&transfer, &words(&["EVAL", script, "1", "orders:ann"])] {
        assert!(run_at(&mut cluster, HOME, write).is_err());
        assert_eq!(cluster.get(HOME, "orders:ann").as_deref(), Some("10"));
    }
    cluster.cut_off = None;
    let done = reply(&mut cluster, AFAR, transfer, 4000).map(|(reply, _)| reply);
    assert_eq!(done, Ok(Reply::Array(vec![Reply::Int(9), Reply::Int(1)])), "it waits for the record");
}
