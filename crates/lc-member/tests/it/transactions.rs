//! Transactions over several primaries. Region 0 is the home of `bank:region-0:*`, and so on; `stock` has its home in region 1.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Level, ReplicaId};
use lc_db::{Error, ForwardedWrite, Reply};
use lc_member::{Settled, SliceSettings, Ticket};
use lc_policy::{DiscardedRange, Homes, KeyClass, Policy, Table, Tables};

use crate::cluster::Cluster;
use crate::fixtures::{flush_rows, read_key, region_nodes, table_with};
use crate::homes::{ask, forwarded, reply};

pub const ANN: &str = "bank:region-0:ann";
pub const BOB: &str = "bank:region-1:bob";
pub const EVE: &str = "bank:region-2:eve";

pub fn tables(version: u64, stock_home: &str, homes: Homes) -> Tables {
    let table = |name: &str, home: &str| table_with(name, 1, &[("writers", format!("consensus({home})").as_str())]);
    let failed_over = if homes.discards.is_empty() { 0 } else { version };
    let tables = Tables::new(version, vec![table("bank", "segment(2)"), table("stock", stock_home)]);
    tables.at_level(Level::NEWEST).placed_since(failed_over).with_homes(Homes { nodes: region_nodes(3), ..homes })
}

/// The tables after region 2 has replaced the primary of `bank` in region `failed`, whose entries count up to `last`.
pub fn after_failover(failed: u16, last: u64) -> Tables {
    let (replica, bank) = (ReplicaId(failed + 1), || "bank".to_owned());
    let heirs = BTreeMap::from([(format!("region-{failed}"), "region-2".to_owned())]);
    let homes = Homes {
        heirs: BTreeMap::from([(bank(), heirs)]),
        floors: BTreeMap::from([(bank(), [(replica, last)].into_iter().collect())]),
        discards: BTreeMap::from([(bank(), vec![DiscardedRange { replica, after: last, upto: 1 << 40 }])]),
        ..Homes::default()
    };
    tables(3, "region-1", homes)
}

pub fn in_five_regions(tables: Tables) -> Tables {
    let homes = Homes { nodes: region_nodes(5), ..tables.homes().clone() };
    tables.with_homes(homes)
}

pub fn three_regions() -> Cluster {
    Cluster::running(3, tables(2, "region-1", Homes::default()), 500)
}

pub fn transaction(lines: &[&str]) -> ForwardedWrite {
    let commands = lines.iter().map(|line| forwarded(line).commands[0].clone()).collect::<Vec<_>>().into();
    ForwardedWrite { commands, is_transaction: true, ..ForwardedWrite::default() }
}

pub fn transfer(from: &str, to: &str) -> ForwardedWrite {
    transaction(&[&format!("DECR {from}"), &format!("INCR {to}")])
}

fn balance(cluster: &Cluster, index: usize, key: &str) -> i64 {
    cluster.get(index, key).map_or(0, |value| value.parse().unwrap())
}

fn ints(numbers: &[i64]) -> Reply {
    Reply::Array(numbers.iter().copied().map(Reply::Int).collect())
}

fn locked_keys(cluster: &Cluster, index: usize) -> u64 {
    cluster.members[index].transaction_counters().locked_keys
}

pub fn answers(cluster: &mut Cluster, index: usize) -> Vec<(Ticket, Reply)> {
    let answer = |(ticket, settled)| match settled {
        Settled::Answered(reply, _) => (ticket, reply),
        Settled::Failed(error) => (ticket, Reply::Error(error)),
        _ => panic!("the request is not answered"),
    };
    cluster.members[index].take_settled().into_iter().map(answer).collect()
}

/// Asserts that the regions are equal and store these many keys, and no lock.
pub fn assert_clean(cluster: &mut Cluster, keys: u64) {
    cluster.pass(1500);
    assert!(cluster.is_settled());
    for member in &cluster.members {
        let counters = member.transaction_counters();
        assert_eq!((counters.locked_keys, counters.waiting, member.snapshot().keys), (0, 0, keys));
        member.each_row(&mut |row, _| assert_ne!(KeyClass::of(row), KeyClass::Locks)).unwrap();
    }
}

/// Starts a transaction in region 0, and runs until region 1 has granted its lock.
pub fn lock_at_region_1(cluster: &mut Cluster, write: ForwardedWrite) {
    ask(cluster, 0, write);
    cluster.pass(30);
    assert!(locked_keys(cluster, 1) > 0);
}

/// Runs until region 0 has written its first entry.
fn until_executed(cluster: &mut Cluster) {
    for _ in 0..100 {
        cluster.pass(10);
        if cluster.members[0].transaction_counters().executed > 0 {
            return;
        }
    }
    panic!("the transaction is not executed");
}

#[test]
fn a_transfer_commits_from_every_region_and_leaves_no_lock() {
    let mut cluster = three_regions();
    for (from, count) in (0..3).zip(1..) {
        assert_eq!(reply(&mut cluster, from, transfer(ANN, BOB), 400).map(|it| it.0), Ok(ints(&[-count, count])));
    }
    let read = reply(&mut cluster, 2, transaction(&[&format!("MGET {ANN} {BOB}")]), 400).map(|it| it.0);
    assert_eq!(read, Ok(Reply::Array(vec![Reply::Array(vec![Reply::bulk(b"-3"), Reply::bulk(b"3")])])));
    assert_clean(&mut cluster, 2);
}

#[test]
fn a_transaction_with_too_many_keys_is_refused_only_if_they_have_several_primaries() {
    let mut cluster = three_regions();
    let mut count = |last: &str| {
        let line = format!("EXISTS{} {last}", format!(" {ANN}").repeat(4096));
        reply(&mut cluster, 2, transaction(&[&line]), 400).map(|it| it.0).map_err(|error| error.to_string())
    };
    assert_eq!(count(ANN), Ok(ints(&[0])));
    assert!(count(BOB).is_err_and(|why| why.contains("at most 4096 keys, and this one names 4097")));
    assert_clean(&mut cluster, 0);
}

#[test]
fn a_barrier_waits_for_the_transactions_that_have_locked_keys_of_its_tables() {
    let mut cluster = three_regions();
    lock_at_region_1(&mut cluster, transfer(ANN, BOB));
    ask(&mut cluster, 1, ForwardedWrite { stand_ins: vec![Bytes::from_static(b"bank:region-1")], ..transaction(&[]) });
    let is_answered = (0..100).any(|_| {
        cluster.pass(10);
        !answers(&mut cluster, 1).is_empty()
    });
    assert!(is_answered);
    assert_eq!(balance(&cluster, 1, BOB), 1);
}

#[test]
fn a_transfer_at_its_coordinator_takes_two_round_trips() {
    // A round trip takes 40 ms, and each sync 10 ms.
    assert_eq!(reply(&mut three_regions(), 0, transfer(ANN, BOB), 110).map(|it| it.0), Ok(ints(&[-1, 1])));
}

#[test]
fn conflicting_transfers_all_commit_and_no_region_shows_half_of_one() {
    let (mut cluster, keys, mut open) = (three_regions(), [ANN, BOB, EVE], 0);
    for round in 0..4 {
        for from in 0..3 {
            let (one, two, three) = (keys[from], keys[(from + 1 + round % 2) % 3], keys[(from + 2 - round % 2) % 3]);
            let wide = transaction(&[&format!("DECRBY {one} 2"), &format!("INCR {two}"), &format!("INCR {three}")]);
            ask(&mut cluster, from, if round < 2 { transfer(one, two) } else { wide });
            open += 1;
        }
    }
    for _ in 0..450 {
        cluster.pass(10);
        for index in 0..3 {
            assert_eq!(keys.iter().map(|key| balance(&cluster, index, key)).sum::<i64>(), 0);
            for (_, reply) in answers(&mut cluster, index) {
                assert!(matches!(reply, Reply::Array(_)), "{reply:?}");
                open -= 1;
            }
        }
    }
    assert_eq!(open, 0);
    assert!(cluster.members.iter().any(|member| member.transaction_counters().retries > 0), "some of them conflicted");
    assert_clean(&mut cluster, 3);
}

#[test]
fn writes_and_strong_reads_of_a_locked_key_wait_for_the_transaction() {
    let mut cluster = three_regions();
    lock_at_region_1(&mut cluster, transfer(ANN, BOB));
    assert!(cluster.set(1, BOB, "7").is_err_and(|error| error.contains("a transaction has locked")));
    let read = ask(&mut cluster, 1, transaction(&[&format!("GET {BOB}")])).unwrap();
    let write = ask(&mut cluster, 1, forwarded(&format!("INCRBY {BOB} 10"))).unwrap();
    cluster.pass(500);
    let expected = [(read, Reply::Array(vec![Reply::bulk(b"1")])), (write, Reply::Int(11))];
    assert_eq!(answers(&mut cluster, 1), expected);
    assert_eq!(cluster.members[1].transaction_counters().lock_waits, 2);
}

#[test]
fn transactions_do_not_starve_a_script_that_uses_their_key_without_declaring_it() {
    let mut cluster = three_regions();
    lock_at_region_1(&mut cluster, transfer(ANN, BOB));
    let script = forwarded(&format!("EVAL return(redis.call('incr','{BOB}')) 1 bank:region-1:other"));
    let ticket = ask(&mut cluster, 2, script).unwrap();
    cluster.pass(30);
    assert_eq!(cluster.members[1].transaction_counters().waiting, 1);
    (0..20).for_each(|_| _ = ask(&mut cluster, 0, transfer(ANN, BOB)));
    cluster.pass(500);
    assert_eq!(answers(&mut cluster, 2), [(ticket, Reply::Int(2))], "it runs right after the first transfer");
}

#[test]
fn a_failover_of_the_coordinator_discards_its_entry_in_every_table() {
    let mut cluster = Cluster::of(5);
    cluster.adopt(in_five_regions(tables(2, "region-1", Homes::default())));
    cluster.set(2, "cart", "full").unwrap();
    cluster.pass(500);
    lock_at_region_1(&mut cluster, transaction(&[&format!("DECR {ANN}"), "DECR stock:apple", "DEL cart"]));
    until_executed(&mut cluster);
    // Only the participant gets the entry, and the failover does not learn of it.
    let on_the_way = cluster.take_frames();
    on_the_way.into_iter().filter(|(_, to, _)| *to == 1).for_each(|frame| cluster.deliver(frame));
    cluster.cut_off = Some(0);
    cluster.pass(30);
    assert_eq!((balance(&cluster, 1, "stock:apple"), locked_keys(&cluster, 1)), (-1, 1));
    let failed_over = Arc::new(in_five_regions(after_failover(0, 0)));
    cluster.members[1..].iter_mut().for_each(|member| member.set_tables(failed_over.clone()));
    assert_eq!(reply(&mut cluster, 2, forwarded("INCR stock:apple"), 5000).map(|it| it.0), Ok(Reply::Int(1)));
    cluster.members[0].set_tables(failed_over);
    cluster.cut_off = None;
    cluster.pass(3000);
    assert_clean(&mut cluster, 2);
    assert_eq!((cluster.get(0, "cart").as_deref(), cluster.get(0, ANN)), (Some("full"), None));
}

/// The same tables in five regions, but `stock` has its home in region 0 and another `ack` than `bank`.
fn with_weaker_stock(tables: Tables) -> Arc<Tables> {
    let policy = Policy::from_words([("writers", "home(region-0)"), ("failover", "auto"), ("ack", "regions(2)")]);
    let stock = Table { policy: policy.unwrap(), ..Table::clone(tables.named("stock").unwrap()) };
    let both = Tables::new(tables.version, vec![Table::clone(tables.named("bank").unwrap()), stock]);
    let both = both.at_level(Level::NEWEST).placed_since(tables.placement_version());
    Arc::new(in_five_regions(both.with_homes(tables.homes().clone())))
}

fn five_regions_with_weaker_stock() -> Cluster {
    Cluster::running(5, with_weaker_stock(tables(2, "region-1", Homes::default())), 500)
}

#[test]
fn a_failover_of_one_of_two_tables_with_one_primary_does_not_split_a_transaction() {
    // The first key is the anchor.
    for (from, to) in [(ANN, "stock:apple"), ("stock:apple", ANN)] {
        let mut cluster = five_regions_with_weaker_stock();
        ask(&mut cluster, 3, transfer(from, to));
        assert!((0..100).any(|_| {
            cluster.pass(10);
            balance(&cluster, 0, to) == 1
        }));
        cluster.take_frames();
        cluster.cut_off = Some(0);
        cluster.pass(1200);
        // With three fences `bank` fails over, and `stock` waits for a fourth.
        let failed_over = with_weaker_stock(after_failover(0, cluster.members[0].last_dot().seq - 1));
        cluster.adopt(failed_over.clone());
        cluster.cut_off = None;
        cluster.pass(5000);
        assert!(cluster.is_settled());
        assert_eq!((balance(&cluster, 1, from), balance(&cluster, 1, to)), (-1, 1), "from {from}");
    }
}

#[test]
fn tables_that_fail_over_separately_are_written_only_by_a_coordinator_and_read_without_one() {
    let mut cluster = five_regions_with_weaker_stock();
    let (now, keys) = (cluster.now(0), [ANN.as_bytes(), b"stock:apple"]);
    assert!(matches!(cluster.members[0].check_is_primary(now, &keys), Err(Error::NoHome(_))));
    assert_eq!(reply(&mut cluster, 0, transfer(ANN, "stock:apple"), 400).map(|it| it.0), Ok(ints(&[-1, 1])));
    cluster.pass(200);
    let read = reply(&mut cluster, 3, transaction(&[&format!("EXISTS {ANN} stock:apple")]), 60).map(|it| it.0);
    assert_eq!((read, cluster.members[0].transaction_counters().executed), (Ok(ints(&[2])), 1));
    let refused = reply(&mut cluster, 0, forwarded(&format!("BLMOVE {ANN} stock:list LEFT LEFT 1")), 10);
    assert!(matches!(&refused, Err(Error::CrossHome(why)) if why.contains("non-blocking form")), "{refused:?}");
}

#[test]
fn locks_are_not_counted_as_keys() {
    let mut cluster = three_regions();
    lock_at_region_1(&mut cluster, transfer(ANN, BOB));
    assert_eq!(cluster.members[1].key_count(), 0);
}

#[test]
fn a_record_that_is_fetched_after_a_failover_is_unavailable_and_not_corrupt() {
    let mut cluster = three_regions();
    cluster.cut_off = Some(0);
    cluster.set(0, ANN, "1").unwrap();
    cluster.adopt(after_failover(0, 0));
    cluster.pass(50);
    let read = |cluster: &Cluster| {
        let (outcome, _) =
            cluster.members[0].read(0, 1, &[], &mut |view| view.string(ANN.as_bytes()).map(|_| Reply::OK));
        outcome.map_err(|error| error.code())
    };
    assert_eq!(read(&cluster), Err("UNAVAILABLE"));
    assert!(flush_rows(&mut cluster.members[0], true));
    cluster.restart(0);
    assert_eq!(read(&cluster), Err("UNAVAILABLE"));
}

#[test]
fn a_lock_outlives_a_silent_coordinator_until_a_failover_replaces_it() {
    let mut cluster = three_regions();
    lock_at_region_1(&mut cluster, transfer(ANN, BOB));
    cluster.cut_off = Some(0);
    let refused = reply(&mut cluster, 2, forwarded(&format!("INCR {BOB}")), 6000).map(|it| it.0);
    assert!(
        matches!(&refused, Ok(Reply::Error(Error::NoHome(why))) if why.contains("did not get its locks")),
        "{refused:?}"
    );
    let failed_over = Arc::new(after_failover(0, 0));
    cluster.members[1..].iter_mut().for_each(|member| member.set_tables(failed_over.clone()));
    assert_eq!(reply(&mut cluster, 2, forwarded(&format!("INCR {BOB}")), 500).map(|it| it.0), Ok(Reply::Int(1)));
    assert_eq!(cluster.members[1].transaction_counters().orphans_released, 1);
}

#[test]
fn a_locked_key_is_as_stale_as_its_coordinator() {
    let mut cluster = three_regions();
    lock_at_region_1(&mut cluster, transfer(ANN, BOB));
    cluster.cut_off = Some(0);
    cluster.pass(1500);
    let is_fresh =
        |key| cluster.members[2].staleness_of_keys(cluster.now(2), &[key]).is_some_and(|age| age.as_secs() < 1);
    assert!(!is_fresh(BOB) && is_fresh("bank:region-1:other"));
}

#[test]
fn a_lock_is_found_among_many_keys() {
    let mut cluster = three_regions();
    lock_at_region_1(&mut cluster, transfer(ANN, BOB));
    cluster.cut_off = Some(0);
    cluster.pass(1500);
    let others: Vec<String> = (0..10_000).map(|number| format!("bank:region-1:{number}")).collect();
    for (last, is_locked) in [("bank:region-1:other", false), (BOB, true)] {
        let keys: Vec<&[u8]> = others.iter().map(String::as_bytes).chain([last.as_bytes()]).collect();
        let now = cluster.now(1);
        assert_eq!(cluster.members[1].check_is_primary(now, &keys).is_err(), is_locked);

        let deleted = reply(&mut cluster, 2, forwarded(&format!("DEL {} {last}", others.join(" "))), 6000);
        match deleted.map(|it| it.0) {
            Ok(Reply::Error(Error::NoHome(why))) => assert!(is_locked && why.contains("did not get its locks")),
            reply => assert_eq!((reply, is_locked), (Ok(Reply::Int(0)), false)),
        }
    }
}

#[test]
fn a_restarted_coordinator_releases_the_locks_of_its_earlier_process() {
    let mut cluster = three_regions();
    lock_at_region_1(&mut cluster, transfer(ANN, BOB));
    cluster.restart(0);
    cluster.members[0].set_tables(Arc::new(tables(2, "region-1", Homes::default())));
    assert_eq!(reply(&mut cluster, 2, forwarded(&format!("INCR {BOB}")), 2000).map(|it| it.0), Ok(Reply::Int(1)));
    assert_clean(&mut cluster, 1);
}

#[test]
fn the_successor_of_a_participant_honours_its_locks() {
    let mut cluster = three_regions();
    lock_at_region_1(&mut cluster, transfer(ANN, BOB));
    until_executed(&mut cluster);
    // Region 2 has the lock entry. The coordinator's entry is delayed.
    (cluster.lost, cluster.cut_off) = (Some(1), Some(0));
    cluster.take_frames();
    cluster.adopt(after_failover(1, 1));
    let write = ask(&mut cluster, 2, forwarded(&format!("INCRBY {BOB} 10"))).unwrap();
    cluster.pass(500);
    assert_eq!((answers(&mut cluster, 2), balance(&cluster, 2, BOB)), (vec![], 0));
    cluster.cut_off = None;
    cluster.pass(2500);
    assert_eq!(answers(&mut cluster, 2), [(write, Reply::Int(11))]);
}

#[test]
fn a_successor_executes_its_own_clients_retry_itself_so_that_no_lock_can_fail_it() {
    let mut cluster = three_regions();
    cluster.cut_off = Some(1);
    let ticket = ask(&mut cluster, 2, forwarded(&format!("INCR {BOB}"))).unwrap();
    cluster.pass(1200);
    cluster.adopt(after_failover(1, 0));
    cluster.pass(500);
    assert_eq!(answers(&mut cluster, 2), [(ticket, Reply::Int(1))]);
}

#[test]
fn a_lock_request_that_arrives_after_its_attempt_leaves_no_lock() {
    let mut cluster = three_regions();
    cluster.intercepted = Some(Vec::new());
    ask(&mut cluster, 0, transfer(ANN, BOB));
    let late = cluster.intercepted.take().unwrap().remove(0);
    cluster.restart(0);
    cluster.members[0].set_tables(Arc::new(tables(2, "region-1", Homes::default())));
    cluster.deliver(late);
    cluster.pass(30);
    assert_eq!(locked_keys(&cluster, 1), 1);
    assert_clean(&mut cluster, 0);
}

#[test]
fn a_watched_key_of_another_primary_aborts_the_transaction_if_it_changed() {
    let mut cluster = three_regions();
    let key = Bytes::from_static(BOB.as_bytes());
    let watched = vec![(key, read_key(&cluster.members[0], 0, BOB, |view, key| view.key_state(key)))];
    let seen = cluster.members[0].session_vector(&Default::default()).0;
    let write = ForwardedWrite { watched, seen, ..transaction(&[&format!("INCR {ANN}")]) };
    assert_eq!(reply(&mut cluster, 0, write.clone(), 400).map(|it| it.0), Ok(ints(&[1])));
    cluster.pass(100);
    cluster.set(1, BOB, "5").unwrap();
    assert_eq!(reply(&mut cluster, 0, write, 400).map(|it| it.0), Ok(Reply::NilArray));
    assert_clean(&mut cluster, 2);
}

#[test]
fn undeclared_keys_and_blocking_commands_are_refused_and_leave_no_lock() {
    let mut cluster = three_regions();
    let script = forwarded(&format!("EVAL redis.call('incr',KEYS[2]);redis.call('get','{EVE}') 2 {ANN} {BOB}"));
    let refused = reply(&mut cluster, 0, script, 400);
    assert!(
        matches!(&refused, Ok((Reply::Error(error), _)) if error.line().contains("declare every key")),
        "{refused:?}"
    );
    let refused = reply(&mut cluster, 0, forwarded(&format!("BLMOVE {ANN} {BOB} LEFT LEFT 1")), 10);
    assert!(matches!(&refused, Err(Error::CrossHome(why)) if why.contains("non-blocking form")), "{refused:?}");
    assert_clean(&mut cluster, 0);
}

#[test]
fn a_sort_pattern_reads_no_key_of_another_primary_and_waits_for_locks() {
    let mut cluster = three_regions();
    let sort = |pattern: &str| transaction(&[&format!("SORT_RO bank:region-1:names BY nosort GET {pattern}")]);
    reply(&mut cluster, 2, forwarded("RPUSH bank:region-1:names bob"), 400).unwrap();
    let refused = reply(&mut cluster, 2, sort("bank:region-0:*"), 400).map(|it| it.0);
    assert!(matches!(&refused, Ok(Reply::Array(all)) if matches!(all[..], [Reply::Error(Error::CrossHome(_))])));
    lock_at_region_1(&mut cluster, transfer(ANN, BOB));
    let read = reply(&mut cluster, 2, sort("bank:region-1:*"), 600).map(|it| it.0);
    assert_eq!(read, Ok(Reply::Array(vec![Reply::Array(vec![Reply::bulk(b"1")])])));
}

#[test]
fn a_node_that_knows_that_it_has_no_majority_refuses_at_once() {
    let mut cluster = three_regions();
    cluster.cut_off = Some(0);
    cluster.pass(2200);
    for write in [forwarded(&format!("INCR {ANN}")), forwarded(&format!("INCR {BOB}")), transfer(ANN, BOB)] {
        assert!(matches!(reply(&mut cluster, 0, write, 10), Err(Error::NoHome(_))));
    }
    ask(&mut cluster, 1, forwarded(&format!("INCR {ANN}")));
    cluster.pass(1000);
    assert_eq!(answers(&mut cluster, 1), [], "the majority waits for the failover");
}

#[test]
fn a_transaction_waits_while_the_writers_of_one_of_its_tables_change() {
    let (mut cluster, before) = (three_regions(), tables(3, "region-1", Homes::default()));
    let table =
        Table { name: "carts".to_owned(), policy: Policy::default(), ..Table::clone(before.named("stock").unwrap()) };
    let preparing = lc_policy::Preparing { version: 3, table, placement_changes: false, primary_changes: true };
    cluster.adopt(before.while_preparing(Some(preparing)));
    ask(&mut cluster, 2, transfer("carts:ann", "carts:bob"));
    let spanning = ask(&mut cluster, 0, transaction(&[&format!("DECR {ANN}"), &format!("INCR {BOB}"), "INCR carts:n"]));
    cluster.pass(6000);
    cluster.adopt(tables(4, "region-1", Homes::default()));
    cluster.pass(500);
    assert!(matches!(cluster.members[2].take_settled()[..], [(_, Settled::Here(_))]));
    assert_eq!(answers(&mut cluster, 0), [(spanning.unwrap(), ints(&[-1, 1, 1]))]);
}

#[test]
fn a_pop_that_a_failover_discards_is_not_counted_as_a_second_one() {
    let mut cluster = three_regions();
    reply(&mut cluster, 1, forwarded(&format!("RPUSH {ANN} one two")), 400).unwrap();
    cluster.cut_off = Some(0);
    // From the next level on, no node gets entries before it knows of the failover.
    let failed_over = Arc::new(after_failover(0, cluster.members[0].last_dot().seq).at_level(Level::CONSENSUS));
    assert_eq!(crate::commit_point::write(&mut cluster, 0, &format!("LPOP {ANN}")).reply, Ok(Reply::bulk(b"one")));
    cluster.members[1..].iter_mut().for_each(|member| member.set_tables(failed_over.clone()));
    assert_eq!(reply(&mut cluster, 1, forwarded(&format!("LPOP {ANN}")), 2000).map(|it| it.0), Ok(Reply::bulk(b"one")));
    // The old primary gets the second pop before it learns of the failover.
    cluster.cut_off = None;
    cluster.pass(2000);
    assert!(cluster.members[0].snapshot().applied.get(ReplicaId(3)) > 0);
    assert!(cluster.members.iter().all(|member| member.popped_twice().is_empty()));
}

/// On a snapshot it would not see a lock that is granted meanwhile, and would overwrite it.
#[test]
fn a_lock_request_beyond_the_write_budget_does_not_run_on_a_snapshot() {
    let slices = SliceSettings { write_budget: 1, ..SliceSettings::default() };
    let mut cluster = Cluster::with(3, |settings| settings.slices = Some(slices));
    cluster.adopt(tables(2, "region-1", Homes::default()));
    cluster.pass(500);
    let before = cluster.members[1].last_dot();
    lock_at_region_1(&mut cluster, transfer(ANN, BOB));
    assert!(cluster.members[1].take_long_jobs().is_empty());
    assert_ne!(cluster.members[1].last_dot(), before);
}
