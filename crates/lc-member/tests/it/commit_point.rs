//! No reply depends on a write that a failover could discard, and a reply waits only for the keys that it touched.

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_core::{Level, ReplicaId};
use lc_db::{Error, ForwardedWrite, Notices, ReadRequirement, Reply, Work, read_command};
use lc_member::{CommitState, Request, Settled, Step, Ticket};
use lc_policy::{DiscardedRange, Excluded, Homes, Tables, Witnesses};

use crate::cluster::Cluster;
use crate::fixtures::{node, region_nodes, table_with};
use crate::homes::{ask, forwarded};
use crate::request::{At, request};

pub const PRIMARY: usize = 0;

/// The table `t` with its home in a region. The default table is plain.
pub fn tables(version: u64, (regions, home): (usize, usize), ack: &str, homes: Homes) -> Arc<Tables> {
    let table = table_with("t", version, &[("writers", &*format!("consensus(region-{home})")), ("ack", ack)]);
    let failed_over = if homes.discards.is_empty() { 0 } else { version };
    let tables = Tables::new(version, vec![table]).at_level(Level::NEWEST).placed_since(failed_over);
    Arc::new(tables.with_homes(Homes { nodes: region_nodes(regions), ..homes }))
}

pub fn cluster_of(regions: usize, ack: &str) -> Cluster {
    Cluster::running(regions, tables(2, (regions, PRIMARY), ack, Homes::default()), 1500)
}

/// The first primary has failed, and its entries after `last` are discarded.
pub fn failed_over(last: u64) -> Homes {
    let range = DiscardedRange { replica: ReplicaId(1), after: last, upto: 1 << 40 };
    let floor = [(ReplicaId(1), last)].into_iter().collect();
    Homes { floors: [("t".into(), floor)].into(), discards: [("t".into(), vec![range])].into(), ..Homes::default() }
}

/// A command's reply, and the ticket that it waits for.
pub struct Call {
    pub reply: Result<Reply, Error>,
    pub hold: Option<Ticket>,
}

/// Executes an operation that completes at once.
pub fn call(
    cluster: &mut Cluster,
    at: usize,
    operation: impl FnOnce(&mut Request, &mut At<'_>) -> Result<Reply, Error>,
) -> Call {
    let (now, wall_ms, mut request) = (cluster.now(at), cluster.true_ms(), request());
    let outcome = operation(&mut request, &mut At(&mut cluster.members[at], now, wall_ms));
    let Step::Done { result, hold, .. } = request.finish(outcome) else { panic!("the operation waits") };
    Call { reply: result, hold }
}

pub fn write(cluster: &mut Cluster, at: usize, line: &str) -> Call {
    call(cluster, at, |request, runtime| {
        request.write(runtime, &[], &mut |txn| forwarded(line).answer(txn, None, None)).map(Option::unwrap)
    })
}

pub fn read(cluster: &mut Cluster, at: usize, words: &[&str]) -> Call {
    let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
    // No key is declared, so only the rows that the command reads can make it wait.
    call(cluster, at, |request, runtime| request.read(runtime, &[], &mut |view| read_command(&words, view)))
}

pub fn waits(cluster: &mut Cluster, at: usize, key: &str) -> bool {
    read(cluster, at, &["EXISTS", key]).hold.is_some()
}

/// How a ticket settles within this time; `None`: it does not.
pub fn outcome(cluster: &mut Cluster, at: usize, ticket: Option<Ticket>, ms: u64) -> Option<Settled> {
    let ticket = ticket.expect("the reply waits");
    (0..ms / 10).find_map(|_| {
        cluster.pass(10);
        cluster.members[at].take_settled().into_iter().find(|(other, _)| *other == ticket).map(|(_, settled)| settled)
    })
}

/// `t:set` has lost its only member, and `t:text` has become a string, in writes that no other node has.
fn with_uncommitted_writes() -> Cluster {
    let mut cluster = cluster_of(3, "majority");
    write(&mut cluster, PRIMARY, "SADD t:set a");
    write(&mut cluster, PRIMARY, "SET t:quiet 1");
    cluster.pass(200);
    cluster.cut_off = Some(PRIMARY);
    write(&mut cluster, PRIMARY, "SREM t:set a");
    write(&mut cluster, PRIMARY, "SET t:text x");
    cluster.pass(20);
    cluster
}

#[test]
fn only_commands_that_touch_an_uncommitted_key_wait() {
    let mut cluster = with_uncommitted_writes();
    let script = |key| ["EVAL_RO", "return redis.call('exists', ARGV[1])", "1", "t:quiet", key];
    for (words, expected) in [
        (&["SCARD", "t:set"][..], true),
        (&["LLEN", "t:text"], true),
        (&["MGET", "t:quiet", "t:text"], true),
        (&["KEYS", "*"], true),
        (&script("t:set"), true),
        (&script("t:quiet"), false),
        (&["MGET", "t:quiet", "t:none", "plain"], false),
    ] {
        assert_eq!(read(&mut cluster, PRIMARY, words).hold.is_some(), expected, "{words:?}");
    }
    for (line, expected) in [
        ("SREM t:set a", true),
        ("SETNX t:text y", true),
        ("LPUSH t:text y", true),
        ("SETNX t:quiet 2", false),
        ("LPUSH t:quiet 2", false),
        ("SET plain 1", false),
    ] {
        assert_eq!(write(&mut cluster, PRIMARY, line).hold.is_some(), expected, "{line}");
    }
}

#[test]
fn a_reply_is_released_by_the_commit_and_fails_after_the_timeout() {
    let mut cluster = with_uncommitted_writes();
    let call = write(&mut cluster, PRIMARY, "SREM t:set a");
    assert_eq!(call.reply, Ok(Reply::Int(0)));
    assert!(outcome(&mut cluster, PRIMARY, call.hold, 1900).is_none());
    let Some(Settled::Failed(Error::NoHome(why))) = outcome(&mut cluster, PRIMARY, call.hold, 200) else { panic!() };
    assert!(why.starts_with("table t: the reply depends on a write of region-0"), "{why}");
    let call = read(&mut cluster, PRIMARY, &["GET", "t:text"]);
    cluster.cut_off = None;
    assert!(matches!(outcome(&mut cluster, PRIMARY, call.hold, 1900), Some(Settled::Here(_))));
    assert!(!waits(&mut cluster, PRIMARY, "t:text"));
}

#[test]
fn a_reply_and_a_notification_fail_when_their_write_is_discarded() {
    let mut cluster = with_uncommitted_writes();
    cluster.members[PRIMARY].set_notices(Notices::parse("KEA").unwrap());
    write(&mut cluster, PRIMARY, "SET t:told 1");
    let (dot, call) = (cluster.members[PRIMARY].last_dot(), read(&mut cluster, PRIMARY, &["SCARD", "t:set"]));
    assert_eq!(cluster.members[PRIMARY].commit_state("t", dot), CommitState::Pending);
    // The other nodes skip the discarded entries, and so acknowledge them before the old primary knows of the failover.
    let next = tables(3, (3, 1), "majority", failed_over(2));
    cluster.members[1..].iter_mut().for_each(|member| member.set_tables(next.clone()));
    cluster.cut_off = None;
    assert!(outcome(&mut cluster, PRIMARY, call.hold, 1500).is_none());
    assert!(cluster.members[1].snapshot().applied.covers(dot));
    cluster.members[PRIMARY].set_tables(next);
    let Some(Settled::Failed(Error::NoHome(why))) = outcome(&mut cluster, PRIMARY, call.hold, 20) else { panic!() };
    assert!(why.contains("a failover has discarded"), "{why}");
    assert_eq!(cluster.members[PRIMARY].commit_state("t", dot), CommitState::Discarded);
    assert!(cluster.members[PRIMARY].take_notices().0.iter().all(|message| message.payload != "t:told"));
}

#[test]
fn a_notification_waits_for_its_own_write_only() {
    let mut cluster = with_uncommitted_writes();
    cluster.members[PRIMARY].set_notices(Notices::parse("E$").unwrap());
    write(&mut cluster, PRIMARY, "SET t:a 1");
    write(&mut cluster, PRIMARY, "SET plain 1");
    write(&mut cluster, PRIMARY, "SET t:b 1");
    let told = |cluster: &mut Cluster| {
        cluster.pass(300);
        cluster.members[PRIMARY].take_notices().0.into_iter().map(|message| message.payload).collect::<Vec<_>>()
    };
    assert_eq!(told(&mut cluster), ["plain"]);
    cluster.link(PRIMARY);
    assert_eq!(told(&mut cluster), ["t:a", "t:b"]);
}

#[test]
fn a_restarted_primary_does_not_take_its_last_writes_for_committed() {
    let mut cluster = with_uncommitted_writes();
    cluster.restart(PRIMARY);
    cluster.cut_off = Some(PRIMARY);
    cluster.members[PRIMARY].set_tables(tables(2, (3, PRIMARY), "majority", Homes::default()));
    assert!(waits(&mut cluster, PRIMARY, "t:set") && !waits(&mut cluster, PRIMARY, "plain"));
    cluster.link(PRIMARY);
    cluster.pass(1500);
    assert!(!waits(&mut cluster, PRIMARY, "t:set"));
}

#[test]
fn with_three_nodes_a_followers_own_copy_commits_a_write() {
    let mut cluster = cluster_of(3, "majority");
    write(&mut cluster, PRIMARY, "SET t:k 1");
    cluster.pass(10);
    cluster.cut_off = Some(1);
    cluster.pass(30);
    let call = read(&mut cluster, 1, &["GET", "t:k"]);
    assert_eq!((call.reply, call.hold), (Ok(Reply::bulk(b"1")), None));
}

/// Five regions. The primary's last write has reached region-1 alone, and the primary is cut off.
fn with_one_copy() -> Cluster {
    let mut cluster = cluster_of(5, "majority");
    cluster.isolated = vec![2, 3, 4];
    write(&mut cluster, PRIMARY, "SET t:k 1");
    cluster.pass(100);
    cluster.cut_off = Some(PRIMARY);
    assert_eq!(cluster.get(1, "t:k").as_deref(), Some("1"));
    cluster
}

#[test]
fn a_new_primary_waits_until_enough_regions_have_the_writes_that_it_inherited() {
    let mut cluster = with_one_copy();
    assert!(waits(&mut cluster, 1, "t:k"), "as a follower");
    let next = tables(3, (5, 1), "majority", failed_over(1));
    cluster.members[1..].iter_mut().for_each(|member| member.set_tables(next.clone()));
    cluster.pass(100);
    let call = read(&mut cluster, 1, &["GET", "t:k"]);
    cluster.isolated = vec![3, 4];
    assert!(matches!(outcome(&mut cluster, 1, call.hold, 1900), Some(Settled::Here(_))));
}

#[test]
fn followers_do_not_count_copies_that_the_primary_has_excluded_without_their_knowledge() {
    let mut cluster = cluster_of(5, "majority");
    let excluded = [2, 3].map(|id| (id, Excluded { since: 3, last: Some((1, 0)) })).into();
    let witnesses = BTreeMap::from([(node(PRIMARY), Witnesses { excluded, ..Witnesses::default() })]);
    cluster.members[PRIMARY].set_tables(tables(3, (5, PRIMARY), "majority", Homes { witnesses, ..Homes::default() }));
    cluster.isolated = vec![3, 4];
    write(&mut cluster, PRIMARY, "SET t:k 1");
    cluster.pass(500);
    assert_eq!([1, 2].map(|at| cluster.get(at, "t:k").is_some() && waits(&mut cluster, at, "t:k")), [true; 2]);
}

#[test]
fn a_commit_point_reaches_a_follower_that_has_no_link_to_the_primary() {
    let mut cluster = cluster_of(5, "majority");
    (cluster.partition, cluster.lost) = (Some((PRIMARY, 1)), Some(4));
    write(&mut cluster, PRIMARY, "SET t:k 1");
    cluster.pass(2000);
    assert!(cluster.get(1, "t:k").is_some() && !waits(&mut cluster, 1, "t:k"));
}

#[test]
fn answers_to_other_nodes_wait_too() {
    let mut cluster = cluster_of(5, "majority");
    cluster.isolated = vec![2, 3, 4];
    write(&mut cluster, PRIMARY, "SET t:k 1");
    let get = Some(Work(forwarded("GET t:k").commands));
    let quorum = ReadRequirement {
        quorum: Some(2),
        keys: vec!["t:k".into()].into(),
        work: get,
        wait_ms: 300,
        ..Default::default()
    };
    let ticket = cluster.require(1, quorum);
    assert!(matches!(outcome(&mut cluster, 1, ticket, 400), Some(Settled::Failed(Error::NoQuorum { .. }))));
    let ticket = ask(&mut cluster, 1, forwarded("SETNX t:k 2"));
    assert!(outcome(&mut cluster, 1, ticket, 300).is_none());
    cluster.isolated.clear();
    assert!(matches!(outcome(&mut cluster, 1, ticket, 1600), Some(Settled::Answered(Reply::Int(0), _))));
}

#[test]
fn a_quorum_read_of_a_large_collection_waits_for_the_writes_of_the_quorum() {
    let mut cluster = cluster_of(3, "local");
    let members: String = (0..300).map(|number| format!(" {number:030000}")).collect();
    write(&mut cluster, PRIMARY, &format!("SADD t:big{members}"));
    cluster.pass(500);
    let quorum =
        ReadRequirement { quorum: Some(3), keys: vec!["t:big".into()].into(), wait_ms: 300, ..Default::default() };
    write(&mut cluster, PRIMARY, "SADD t:big last");
    let ticket = cluster.require(1, quorum);
    let Some(Settled::Here(delivered)) = outcome(&mut cluster, 1, ticket, 300) else { panic!("rows were merged") };
    assert_eq!((delivered.copies, delivered.wan_bytes < 1000), (3, true));
    assert_eq!(read(&mut cluster, 1, &["SCARD", "t:big"]).reply, Ok(Reply::Int(301)));
}

#[test]
fn with_any_ack_a_forwarded_write_that_changes_nothing_names_the_write_that_it_saw() {
    let mut cluster = crate::homes::three_regions();
    cluster.set(PRIMARY, "orders:1", "x").unwrap();
    let dot = cluster.members[PRIMARY].last_dot();
    cluster.set(PRIMARY, "orders:2", "x").unwrap();
    let watched = ForwardedWrite { watched: vec![("orders:1".into(), 0)], ..forwarded("SET orders:3 y") };
    for write in [forwarded("SETNX orders:1 y"), forwarded("LPUSH orders:1 y"), watched] {
        let ticket = ask(&mut cluster, 1, write);
        let Some(Settled::Answered(_, delivered)) = outcome(&mut cluster, 1, ticket, 200) else { panic!() };
        assert_eq!(delivered.seen.get(dot.replica), dot.seq);
    }
}
