//! Bulk removal gives the same rows as removing one by one. In the test cluster, the first and third member remove in
//! bulk from two rows on, and the second never does.

use std::sync::Arc;

use lc_core::Level;
use lc_db::{Error, Reply, Run};
use lc_env::{Random, SeededRandom};
use lc_member::Write;
use lc_policy::Tables;

use crate::fixtures::placed_table;
use crate::repair::cluster::Cluster;

fn restricted_tables() -> Arc<Tables> {
    let restricted = placed_table("eu", 1, &["region-0", "region-1"]);
    Arc::new(Tables::new(1, vec![restricted]).at_level(Level::NEWEST))
}

fn plain_cluster() -> Cluster {
    Cluster::under(3, Arc::new(Tables::default().at_level(Level::NEWEST)))
}

/// Runs commands as one write. With `fails`, the write is undone.
fn run(cluster: &mut Cluster, at: usize, lines: &[String], fails: bool) -> Result<Reply, Error> {
    let wall_ms = cluster.wall_ms();
    let mut all = |txn: &mut lc_db::Txn<'_>| {
        for line in lines {
            let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            let Some(Run::Write(run)) = lc_db::find(words[0]).map(|command| command.run) else { panic!("{line}") };
            run(txn, &words[1..])?;
        }
        if fails { Err(Error::WrongType) } else { Ok(Reply::OK) }
    };
    cluster.members[at].run_write(Write::immediate(wall_ms, 1), &mut all).result()
}

fn random_command(random: &SeededRandom, table: &str) -> String {
    let (key, field) = (random.u64() % 2, random.u64() % 12);
    match random.u64() % 60 {
        0..6 => format!("HSET {table}h{key} {field} a f{field} b"),
        6..10 => format!("HINCRBY {table}h{key} n{field} 3"),
        10..16 => format!("ZADD {table}z{key} {} m{field} 1 n{field}", random.u64() % 9),
        16..19 => format!("ZINCRBY {table}z{key} 2 m{field}"),
        19..24 => format!("SADD {table}s{key} {field} a{field}"),
        24..31 => format!("RPUSH {table}l{key} a b c"),
        31..38 => format!("XADD {table}x{key} * f {field}"),
        38..41 => format!("SET {table}k{field} v EX 1000"),
        41..44 => format!("INCR {table}c{field}"),
        44..46 => format!("LTRIM {table}l{key} {} -{}", field % 5, field % 3 + 1),
        46..48 => format!("XTRIM {table}x{key} MAXLEN {}", field % 3),
        48..50 => format!("HDEL {table}h{key} {field} n{field}"),
        50..52 => format!("EXPIRE {table}{}{key} 500", ["h", "z", "l"][field as usize % 3]),
        52 if field < 4 => "FLUSHALL".to_owned(),
        53 => format!("SET {table}s{key} string"),
        _ => format!("DEL {table}{}{key}", ["h", "z", "s", "l", "x"][field as usize % 5]),
    }
}

fn churn(cluster: &mut Cluster, seed: u64, tables: &[&str]) {
    let random = SeededRandom::new(seed);
    cluster.pass(500);
    cluster.pass_with(4000, |cluster| {
        for _ in 0..3 {
            let table = tables[random.u64() as usize % tables.len()];
            let lines: Vec<String> = (0..=random.u64() % 3).map(|_| random_command(&random, table)).collect();
            // Commands on a key of the wrong type or in the wrong region fail, which undoes their write, too.
            drop(run(cluster, random.u64() as usize % 3, &lines, random.u64().is_multiple_of(8)));
        }
        match random.u64() % 150 {
            0 => cluster.cut(0, 1),
            1..4 => cluster.heal(),
            4 => cluster.restart(0, |_| {}),
            5..25 => cluster.alter_alive(random.u64() as usize % 3, |_| {}),
            _ => {}
        }
    });
    cluster.heal();
    cluster.pass(5000);
    for member in &cluster.members {
        let counters = member.counters();
        assert_eq!((counters.alarms, counters.recounts_differed), (0, 0), "seed {seed}");
    }
}

#[test]
fn replicas_that_remove_in_bulk_have_the_same_rows_as_one_that_does_not() {
    for seed in 0..12 {
        let mut cluster = plain_cluster();
        churn(&mut cluster, seed, &[""]);
        assert!(cluster.is_settled(), "seed {seed}");
        // The stored rows include the indexes by expiry and by score, which no digest covers.
        let rows = [0, 1, 2].map(|at| cluster.stored_rows(at, b"ehxz"));
        assert!(rows[0] == rows[1] && rows[2] == rows[1] && !rows[1].is_empty(), "seed {seed}");
        cluster.restart(2, |_| {});
        assert!(cluster.is_settled(), "seed {seed}: the stored digest");
    }
}

#[test]
fn digests_of_restricted_tables_stay_comparable() {
    for seed in 0..6 {
        let mut cluster = Cluster::under(3, restricted_tables());
        churn(&mut cluster, seed, &["", "eu:"]);
        assert_eq!(cluster.stored_rows(0, b"ehxz"), cluster.stored_rows(1, b"ehxz"), "seed {seed}");
    }
}

/// The third member gets a placement that excludes it. Its expiry job and a client both try deletions meanwhile.
#[test]
fn refused_deletions_do_not_keep_records_outside_their_placement() {
    let mut cluster = plain_cluster();
    let mut lines: Vec<String> = (0..40_000).map(|number| format!("SADD big {number}")).collect();
    lines.extend(["SADD eu:large a b c", "PEXPIRE eu:large 3000"].map(String::from));
    run(&mut cluster, 2, &lines, false).unwrap();
    cluster.pass(2980);
    cluster.members.iter_mut().for_each(|member| member.set_tables(restricted_tables()));
    cluster.pass_with(3000, |cluster| assert!(run(cluster, 2, &["DEL big".to_owned()], true).is_err()));
    assert!(cluster.members[2].placement_settled().is_some());
    assert_eq!(cluster.stored_rows(2, b"eh").len(), 40_001);
    assert!(cluster.members.iter().all(|member| member.counters().alarms == 0));
}

/// The deletion is concurrent with a write to the same key, and lands in the middle of a scrub.
#[test]
fn a_large_deletion_changes_few_rows_and_keeps_a_concurrent_write() {
    for (fill, other) in [("HSET big N v", "HSET big new v"), ("ZADD big N mN", "ZADD big 1 new")] {
        let mut cluster = plain_cluster();
        let lines: Vec<String> = (0..10_000).map(|number| fill.replace('N', &number.to_string())).collect();
        run(&mut cluster, 0, &lines, false).unwrap();
        cluster.pass(1000);
        (0..3).for_each(|at| cluster.alter_alive(at, |_| {}));
        run(&mut cluster, 2, &[other.to_owned()], false).unwrap();
        run(&mut cluster, 0, &["DEL big".to_owned()], false).unwrap();
        assert!(cluster.members[0].dirty_bytes() < 1000, "{}", cluster.members[0].dirty_bytes());
        cluster.pass_with(8000, |cluster| assert!(cluster.members[2].dirty_bytes() < 2000));
        assert!(cluster.is_settled());
        for at in 0..3 {
            assert_eq!(cluster.stored_rows(at, b"eh").len(), 2, "the head and the concurrent element");
            let counters = cluster.members[at].counters();
            assert_eq!((counters.recounts, counters.alarms), (1, 0), "a wrong sum would cause a second scrub");
        }
    }
}

#[test]
fn an_increment_in_a_collection_that_had_none_is_deleted_with_it() {
    let mut cluster = plain_cluster();
    let lines: Vec<String> = (0..10_000).map(|number| format!("HSET big {number} 1")).collect();
    run(&mut cluster, 0, &lines, false).unwrap();
    cluster.pass(1000);
    run(&mut cluster, 2, &["HINCRBY big 7 1".to_owned()], false).unwrap();
    cluster.pass(500);
    run(&mut cluster, 0, &["DEL big".to_owned()], false).unwrap();
    cluster.pass(3000);
    assert_eq!(cluster.stored_rows(1, b"eh"), []);
}

#[test]
fn removing_all_keys_aborts_a_transaction_that_watches_one() {
    let mut cluster = plain_cluster();
    cluster.pass(100);
    (0..10).for_each(|number| cluster.set(0, &format!("key{number}"), "value"));
    let wall_ms = cluster.wall_ms();
    let watched = ["key1", "absent"].map(|key| [(key.into(), cluster.members[0].watch(wall_ms, key.as_bytes()))]);
    run(&mut cluster, 0, &["FLUSHALL".to_owned()], false).unwrap();
    assert_eq!(watched.map(|watched| cluster.members[0].is_unchanged(wall_ms, &watched)), [false, true]);
}
