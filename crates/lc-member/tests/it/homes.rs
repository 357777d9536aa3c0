//! A table with a home: the primary executes its writes, and the other nodes forward them to it, once each.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::{Level, NodeId, ReplicaId};
use lc_db::{AckRequirement, Error, Forwardable, ForwardedWrite, Reply};
use lc_member::{Settled, Ticket};
use lc_policy::{Ack, Copies, DiscardedRange, Homes, Policy, Preparing, Table, Tables};

use crate::cluster::Cluster;
use crate::fixtures::{read_key, region_nodes};

pub const HOME: usize = 0;
pub const AFAR: usize = 1;

pub fn table(writers: &str) -> Table {
    let policy = Policy { writers: writers.parse().unwrap(), ..Policy::default() };
    Table { name: "orders".to_owned(), version: 1, policy, placement_version: 0, target: None }
}

pub fn tables(version: u64, writers: &str, floor: &[(u16, u64)]) -> Tables {
    let floor = floor.iter().map(|&(replica, seq)| (ReplicaId(replica), seq)).collect();
    let floors = BTreeMap::from([("orders".to_owned(), floor)]);
    let homes = Homes { nodes: region_nodes(3), floors, ..Homes::default() };
    Tables::new(version, vec![table(writers)]).at_level(Level::NEWEST).with_homes(homes)
}

pub fn three_regions() -> Cluster {
    Cluster::running(3, tables(2, "home(region-0)", &[]), 300)
}

pub fn forwarded(line: &str) -> ForwardedWrite {
    let words = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    ForwardedWrite { commands: vec![words].into(), ..ForwardedWrite::default() }
}

pub fn ask(cluster: &mut Cluster, from: usize, write: ForwardedWrite) -> Option<Ticket> {
    let (now, mut out) = (cluster.now(from), Vec::new());
    let ticket = cluster.members[from].forward_write(now, Forwardable { write, wait_ms: 2000 }, &mut out);
    cluster.send(from, out);
    Some(ticket)
}

/// The reply to a write that another node executes, after at most this long.
pub fn reply(cluster: &mut Cluster, from: usize, write: ForwardedWrite, ms: u64) -> Result<(Reply, usize), Error> {
    let ticket = ask(cluster, from, write).expect("another node is the primary");
    for _ in 0..ms / 10 {
        cluster.pass(10);
        if let Some((settled, outcome)) = cluster.members[from].take_settled().pop() {
            assert_eq!(settled, ticket);
            match outcome {
                Settled::Answered(reply, delivered) => return Ok((reply, delivered.copies)),
                Settled::Failed(error) => return Err(error),
                _ => panic!("a write that was passed on is answered"),
            }
        }
    }
    panic!("no answer after {ms} ms");
}

#[test]
fn one_node_executes_writes_and_the_others_forward_them() {
    let mut cluster = three_regions();
    let refused = cluster.set(AFAR, "orders:1", "x").expect_err("another node is the primary");
    assert!(refused.contains("the primary in region-0"), "{refused}");
    assert!(ask(&mut cluster, HOME, forwarded("INCR orders:1")).is_some(), "it settles at once, to run here");
    assert!(matches!(cluster.members[HOME].take_settled().as_slice(), [(_, Settled::Here(_))]));
    for count in 1..=3 {
        assert_eq!(reply(&mut cluster, AFAR, forwarded("INCR orders:1"), 200), Ok((Reply::Int(count), 1)));
    }
    cluster.pass(100);
    assert_eq!(cluster.get(AFAR, "orders:1").as_deref(), Some("3"));
    let wrong = reply(&mut cluster, AFAR, forwarded("INCR orders:1 2"), 200).map(|(reply, _)| reply);
    assert!(matches!(wrong, Ok(Reply::Error(Error::Arity(_)))), "{wrong:?}");
    // Other tables are written everywhere, as before.
    cluster.set(AFAR, "plain", "x").unwrap();
}

#[test]
fn an_answer_waits_for_the_copies_that_were_asked_for() {
    let mut cluster = three_regions();
    let write = ForwardedWrite { ack: Some(Ack::Regions(2)), ..forwarded("SET orders:1 x") };
    assert_eq!(reply(&mut cluster, AFAR, write, 400), Ok((Reply::OK, 2)));
}

#[test]
fn a_write_that_is_discarded_is_never_acknowledged_and_the_next_ones_come_behind_it() {
    let mut cluster = three_regions();
    cluster.cut_off = Some(HOME);
    cluster.set(HOME, "orders:1", "x").unwrap();
    let ack_requirement = AckRequirement {
        ack: Ack::Regions(2),
        copies: Copies::Regions(2),
        timeout_ms: 9000,
        among: None,
        has_id: false,
        has_home: true,
    };
    let ticket = cluster.hold(HOME, ack_requirement);
    let discard = DiscardedRange { replica: ReplicaId(1), after: 0, upto: 1000 };
    let next = tables(3, "home(region-1)", &[]);
    let discards = BTreeMap::from([("orders".to_owned(), vec![discard])]);
    let homes = Homes { discards, ..next.homes().clone() };
    cluster.adopt(next.with_homes(homes));
    let settled = cluster.members[HOME].take_settled();
    assert!(matches!(settled.as_slice(), [(held, Settled::Failed(Error::Unknown(_)))] if *held == ticket));
    cluster.set(HOME, "plain", "x").unwrap();
    assert_eq!(cluster.members[HOME].last_dot().seq, 1001);
}

#[test]
fn a_request_that_comes_twice_is_executed_once() {
    let mut cluster = three_regions();
    assert_eq!(reply(&mut cluster, AFAR, forwarded("INCR orders:1"), 200), Ok((Reply::Int(1), 1)));
    // The way back is cut after the write was executed, and comes back before the client gives up.
    let ticket = ask(&mut cluster, AFAR, forwarded("INCR orders:1")).expect("passed on");
    cluster.pass(20);
    cluster.cut_off = Some(AFAR);
    cluster.pass(700);
    cluster.cut_off = None;
    cluster.pass(600);
    let settled = cluster.members[AFAR].take_settled();
    assert!(matches!(settled.as_slice(), [(answered, Settled::Answered(Reply::Int(2), _))] if *answered == ticket));
    assert_eq!(cluster.get(HOME, "orders:1").as_deref(), Some("2"));
}

/// A write that the home has carried out, and another region has, when the home is lost; the asking one has heard nothing.
fn answer_lost_with_its_home(cluster: &mut Cluster) -> Ticket {
    let ticket = ask(cluster, AFAR, forwarded("INCR orders:1")).expect("passed on");
    cluster.pass(10);
    cluster.cut_off = Some(AFAR);
    cluster.pass(50);
    cluster.unlink(HOME);
    assert_eq!((cluster.get(2, "orders:1").as_deref(), cluster.get(AFAR, "orders:1")), (Some("1"), None));
    ticket
}

#[test]
fn the_next_home_gives_the_reply_that_was_lost() {
    let mut cluster = three_regions();
    let ticket = answer_lost_with_its_home(&mut cluster);
    cluster.pass(500);
    cluster.adopt(tables(3, "home(region-2)", &[]));
    cluster.pass(500);
    let settled = cluster.members[AFAR].take_settled();
    assert!(matches!(settled.as_slice(), [(answered, Settled::Answered(Reply::Int(1), _))] if *answered == ticket));
    assert_eq!(cluster.get(AFAR, "orders:1").as_deref(), Some("1"));
    assert_eq!(reply(&mut cluster, AFAR, forwarded("INCR orders:1"), 200), Ok((Reply::Int(2), 1)));
}

#[test]
fn the_next_home_carries_out_what_the_lost_one_has_not() {
    let mut cluster = three_regions();
    let ticket = ask(&mut cluster, AFAR, forwarded("INCR orders:1")).expect("passed on");
    cluster.unlink(HOME);
    cluster.pass(500);
    cluster.adopt(tables(3, "home(region-2)", &[]));
    cluster.pass(500);
    let settled = cluster.members[AFAR].take_settled();
    assert!(matches!(settled.as_slice(), [(answered, Settled::Answered(Reply::Int(1), _))] if *answered == ticket));
}

#[test]
fn a_region_that_takes_the_place_of_the_home_it_had_asked_knows_what_that_has_done() {
    let mut cluster = three_regions();
    let ticket = answer_lost_with_its_home(&mut cluster);
    cluster.pass(500);
    let last = cluster.members[HOME].last_dot();
    cluster.adopt(tables(3, "home(region-1)", &[(last.replica.0, last.seq)]));
    cluster.pass(3000);
    let settled = cluster.members[AFAR].take_settled();
    let [(here, Settled::Here(delivered))] = settled.as_slice() else { panic!("this node is the primary now") };
    assert_eq!(*here, ticket);
    let known = delivered.again.as_ref().expect("it had asked").reply.clone();
    assert!(known.is_some_and(|reply| !reply.is_empty()));
}

#[test]
fn a_home_that_restarts_knows_what_it_has_answered() {
    let mut cluster = three_regions();
    // Its journal has to reach back beyond the question.
    cluster.set(HOME, "plain", "x").unwrap();
    cluster.pass(3000);
    let ticket = ask(&mut cluster, AFAR, forwarded("INCR orders:1")).expect("passed on");
    cluster.pass(10);
    cluster.cut_off = Some(AFAR);
    cluster.pass(50);
    assert_eq!(cluster.get(HOME, "orders:1").as_deref(), Some("1"));
    cluster.restart(HOME);
    cluster.adopt(tables(3, "home(region-0)", &[]));
    cluster.pass(1500);
    let settled = cluster.members[AFAR].take_settled();
    assert!(matches!(settled.as_slice(), [(answered, Settled::Answered(Reply::Int(1), _))] if *answered == ticket));
    assert_eq!(cluster.get(HOME, "orders:1").as_deref(), Some("1"));
}

#[test]
fn a_fenced_node_s_entries_are_not_applied_even_if_they_came_before_the_fence() {
    let mut cluster = three_regions();
    let policy = Policy { failover: "auto".parse().unwrap(), ..table("home(region-0)").policy };
    let tables = tables(3, "home(region-0)", &[]);
    let homes = Homes { replaceable: [NodeId(1)].into(), ..tables.homes().clone() };
    let orders = Table { policy, ..table("home(region-0)") };
    cluster.adopt(Tables::new(3, vec![orders]).at_level(Level::NEWEST).with_homes(homes));
    cluster.pass(1500);
    // The third region has the home's write, and not the write that it depends on.
    cluster.unlink(2);
    cluster.set(AFAR, "plain", "x").unwrap();
    cluster.pass(100);
    cluster.set(HOME, "orders:1", "x").unwrap();
    cluster.link(2);
    cluster.cut_off = Some(AFAR);
    cluster.pass(100);
    let waiting = cluster.members[2].snapshot().inbox_bytes;
    assert!(waiting > 0, "the home's write has not come");
    cluster.lost = Some(HOME);
    cluster.pass(1500);
    cluster.cut_off = None;
    cluster.pass(4000);
    assert_eq!(cluster.get(2, "plain").as_deref(), Some("x"), "the write that it depends on arrives now");
    assert_eq!(cluster.get(2, "orders:1"), None);
}

#[test]
fn a_home_that_cannot_be_reached_is_said_and_whether_anything_was_done() {
    let mut cluster = three_regions();
    cluster.unlink(HOME);
    let nothing_done = reply(&mut cluster, AFAR, forwarded("INCR orders:1"), 3000).expect_err("no link");
    assert!(matches!(&nothing_done, Error::NoHome(why) if why.contains("was not executed")), "{nothing_done}");
    cluster.link(HOME);
    cluster.pass(300);
    let ticket = ask(&mut cluster, AFAR, forwarded("INCR orders:1")).expect("passed on");
    cluster.unlink(HOME);
    cluster.pass(5000);
    let settled = cluster.members[AFAR].take_settled();
    assert!(matches!(settled.as_slice(), [(lost, Settled::Failed(Error::Unknown(_)))] if *lost == ticket));
}

#[test]
fn a_watched_key_that_has_changed_at_home_stops_the_transaction() {
    let mut cluster = three_regions();
    cluster.set(HOME, "orders:1", "5").unwrap();
    cluster.pass(100);
    let key = Bytes::from_static(b"orders:1");
    let state = read_key(&cluster.members[AFAR], cluster.true_ms(), str::from_utf8(&key).unwrap(), |view, key| {
        view.key_state(key)
    });
    let (watched, seen) = (vec![(key, state)], cluster.members[AFAR].session_vector(&Default::default()).0);
    let write = ForwardedWrite { is_transaction: true, watched, seen, ..forwarded("INCR orders:1") };
    let counted = Reply::Array(vec![Reply::Int(6)]);
    assert_eq!(reply(&mut cluster, AFAR, write.clone(), 200), Ok((counted, 1)));
    assert_eq!(reply(&mut cluster, AFAR, write, 200), Ok((Reply::NilArray, 0)), "it has changed since");
}

#[test]
fn a_node_that_has_seen_no_write_notices_that_its_watched_key_was_set_and_deleted() {
    let mut cluster = three_regions();
    let absent = read_key(&cluster.members[AFAR], cluster.true_ms(), "orders:1", |view, key| view.key_state(key));
    for command in ["SET orders:1 begun", "DEL orders:1"] {
        reply(&mut cluster, AFAR, forwarded(command), 200).unwrap();
    }
    let watched = vec![(Bytes::from_static(b"orders:1"), absent)];
    let write = ForwardedWrite { is_transaction: true, watched, ..forwarded("INCR orders:2") };
    assert_eq!(reply(&mut cluster, AFAR, write, 200), Ok((Reply::NilArray, 0)));
}

#[test]
fn the_next_home_begins_with_everything_that_was_executed_before() {
    let mut cluster = three_regions();
    // The next home does not receive the last write for a while.
    cluster.cut_off = Some(AFAR);
    cluster.set(HOME, "orders:1", "5").unwrap();
    let preparing =
        Preparing { version: 3, table: table("home(region-1)"), placement_changes: false, primary_changes: true };
    cluster.adopt(tables(3, "home(region-0)", &[]).while_preparing(Some(preparing)));
    assert!(cluster.set(HOME, "orders:1", "6").expect_err("it moves").contains("retry shortly"));
    let last = cluster.members[HOME].executed_before(3).expect("durable");
    assert_eq!(cluster.members[HOME].is_ready_for(), Some(3));
    cluster.adopt(tables(4, "home(region-1)", &[(last.replica.0, last.seq)]));
    cluster.pass(100);
    assert!(cluster.set(AFAR, "orders:1", "7").is_err(), "the write would execute on outdated records");
    cluster.cut_off = None;
    cluster.pass(3000);
    assert_eq!(cluster.get(AFAR, "orders:1").as_deref(), Some("5"));
    cluster.set(AFAR, "orders:1", "7").unwrap();
    assert!(cluster.set(HOME, "orders:1", "8").is_err());
    cluster.pass(200);
    assert_eq!(cluster.get(HOME, "orders:1").as_deref(), Some("7"));
    assert!(cluster.is_settled());
}

#[test]
fn a_reply_waits_until_the_asking_node_shows_the_write() {
    let mut cluster = three_regions();
    // The home's next entry depends on one that has to come around a cut.
    cluster.cut_off = Some(AFAR);
    cluster.set(2, "plain", "x").unwrap();
    cluster.pass(100);
    (cluster.cut_off, cluster.lost) = (None, Some(2));
    assert_eq!(reply(&mut cluster, AFAR, forwarded("SET orders:1 x"), 2000), Ok((Reply::OK, 1)));
    assert_eq!(cluster.get(AFAR, "orders:1").as_deref(), Some("x"));
}
