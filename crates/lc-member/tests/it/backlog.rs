//! The order in which the backlog applies entries, and deletions that cannot use the log of recent writes.

use bytes::Bytes;
use lc_db::{Notices, Reply, Txn};
use lc_member::{Member, RepairState};
use lc_store::Store;

use crate::long_writes::{Client, cluster, is_locked, numbers, read, run, write};
use crate::repair::cluster::{Cluster, alter};

/// The member that uses no slices, and so can write anything at once.
const WRITER: usize = 1;
const RECEIVER: usize = 2;

fn converge(cluster: &mut Cluster) {
    cluster.pass(1000);
    cluster.pass_until("the backlogs are empty", |cluster| !cluster.members.iter().any(Member::has_backlog));
    cluster.pass(2000);
    let rows = [0, 1, 2].map(|at| cluster.stored_rows(at, b"ehxz"));
    assert!(cluster.is_settled() && rows[0] == rows[1] && rows[2] == rows[1]);
}

/// Writes in a partition, and returns once the receiver has begun to apply the writer's entry.
fn write_concurrently(cluster: &mut Cluster, of_receiver: &str, of_writer: &str) {
    (0..2).for_each(|other| cluster.cut(other, RECEIVER));
    write(cluster, RECEIVER, of_receiver).unwrap();
    write(cluster, WRITER, of_writer).unwrap();
    cluster.pass(500);
    cluster.heal();
    while !cluster.members[RECEIVER].has_backlog() {
        cluster.pass(10);
    }
}

#[test]
fn a_large_entry_overtakes_a_long_removal_unless_it_has_the_same_key() {
    let mut cluster = cluster(3);
    write(&mut cluster, WRITER, &format!("SADD big{}", numbers(100))).unwrap();
    converge(&mut cluster);
    let unseen: String = (0..2100).map(|number| format!(" new{number}")).collect();
    write_concurrently(&mut cluster, &format!("SADD big{unseen}"), "DEL big");
    write(&mut cluster, WRITER, "SADD big 7; SET both 1").unwrap();
    write(&mut cluster, WRITER, &format!("RPUSH other{}", numbers(30))).unwrap();
    write(&mut cluster, WRITER, "LPOP other").unwrap();
    cluster.pass(500);
    assert_eq!(read(&cluster, RECEIVER, "LLEN other"), Ok(Reply::Int(29)));
    assert!(is_locked(read(&cluster, RECEIVER, "SCARD big")) && is_locked(read(&cluster, RECEIVER, "GET both")));
    converge(&mut cluster);
    assert_eq!(read(&cluster, RECEIVER, "SCARD big"), Ok(Reply::Int(2101)));
}

#[test]
fn a_large_collection_is_removed_in_bulk_during_a_repair() {
    let mut cluster = cluster(3);
    write(&mut cluster, WRITER, &format!("RPUSH big{}", numbers(1200))).unwrap();
    write(&mut cluster, WRITER, &format!("SADD lost{}", numbers(2000))).unwrap();
    converge(&mut cluster);
    cluster.restart(RECEIVER, |store| {
        let is_lost = |row: &Bytes| lc_crdt::key_of_row(row) == Some(b"lost");
        let rows: Vec<_> = store.scan(b"a", None).map(|row| row.unwrap().0).filter(is_lost).collect();
        rows.into_iter().for_each(|row| alter(store, row.to_vec(), |_| None));
    });
    cluster.pass(500);
    cluster.begin_repair(RECEIVER, WRITER);
    while read(&cluster, RECEIVER, "EXISTS lost") != Ok(Reply::Int(1)) {
        cluster.pass(10);
    }
    // The middle of a list cannot be counted at once.
    write(&mut cluster, WRITER, "LTRIM big 0 599").unwrap();
    write(&mut cluster, WRITER, "DEL big").unwrap();
    // Row by row, this would take 400 slices.
    cluster.pass(800);
    assert_eq!(read(&cluster, RECEIVER, "EXISTS big"), Ok(Reply::Int(0)));
    let is_repaired =
        |cluster: &Cluster| matches!(cluster.members[RECEIVER].repair().unwrap().state, RepairState::Done(_));
    assert!(!is_repaired(&cluster));
    // Installing the one response takes longer than a repair waits for a silent source.
    for _ in 0..100 {
        cluster.pass(if is_repaired(&cluster) { 0 } else { 1000 });
    }
    converge(&mut cluster);
}

#[test]
fn large_keys_and_large_entries_do_not_wait_for_the_end_of_a_flushall() {
    let mut cluster = cluster(3);
    write(&mut cluster, WRITER, &format!("MSET{}", numbers(3000))).unwrap();
    (0..4).for_each(|key| drop(write(&mut cluster, WRITER, &format!("SADD big{key}{}", numbers(60))).unwrap()));
    converge(&mut cluster);
    write_concurrently(&mut cluster, &format!("SADD unseen{}", numbers(20)), "FLUSHALL");
    write(&mut cluster, WRITER, &format!("RPUSH new{}", numbers(60))).unwrap();
    let reads = ["LLEN new", "SCARD big0", "SCARD big1", "SCARD big2", "SCARD big3"];
    cluster.pass_with(2000, |cluster| reads.iter().for_each(|line| drop(read(cluster, RECEIVER, line))));
    assert_eq!(reads.map(|line| read(&cluster, RECEIVER, line)), [60, 0, 0, 0, 0].map(|count| Ok(Reply::Int(count))));
    assert!(is_locked(read(&cluster, RECEIVER, "KEYS *")), "the walk has not ended");
    write(&mut cluster, RECEIVER, &format!("SADD big0{}", numbers(60))).unwrap();
    converge(&mut cluster);
    assert_eq!((read(&cluster, 0, "SCARD big0"), cluster.members[0].key_count()), (Ok(Reply::Int(60)), 3));
}

#[test]
fn a_long_write_does_not_wait_for_the_end_of_a_flushall() {
    let mut cluster = cluster(3);
    write(&mut cluster, WRITER, &format!("MSET{}; SADD big{}", numbers(3000), numbers(60))).unwrap();
    converge(&mut cluster);
    write_concurrently(&mut cluster, &format!("SADD unseen{}", numbers(20)), "FLUSHALL");
    // The write is over its budget before it meets a large old key and a new one.
    let mut client = Client::new(&format!("SADD first{}; SADD big 1; SET last 1", numbers(60)));
    let outcome = (0..100).find_map(|_| {
        cluster.pass(10);
        client.step(&mut cluster, RECEIVER)
    });
    assert_eq!(outcome, Some(Ok(Reply::Array(vec![Reply::Int(60), Reply::Int(1), Reply::OK]))));
    cluster.pass(1000);
    assert_eq!(read(&cluster, RECEIVER, "SCARD big"), Ok(Reply::Int(1)));
    assert!(is_locked(read(&cluster, RECEIVER, "KEYS *")), "the walk has not ended");
    converge(&mut cluster);
}

/// The scrub, the walk over placements and the counts of keys and of expiry times all begin after a restart.
#[test]
fn background_passes_step_over_removed_rows_in_several_ticks() {
    let mut cluster = Cluster::with_settings(2, Default::default(), |_, settings| settings.dirty_bytes_max = 1 << 30);
    let lines = |line: &str| (0..10_000).map(|key| line.replace('#', &key.to_string())).collect::<Vec<_>>().join(";");
    write(&mut cluster, WRITER, &(lines("SET k# v EX 1000") + ";SET last v EX 2000")).unwrap();
    cluster.pass(100);
    drop(cluster.stored_rows(WRITER, b"h"));
    write(&mut cluster, WRITER, &lines("DEL k#")).unwrap();
    write(&mut cluster, WRITER, "SET short v PX 3000").unwrap();
    cluster.pass(100);
    // The journal's replay leaves tombstones over the stored rows.
    cluster.crash(WRITER);
    let mut ticks = 0;
    cluster.pass_with(10_000, |cluster| ticks += u32::from(cluster.members[WRITER].counters().recounts == 0));
    let counters = cluster.members[WRITER].counters();
    assert!(ticks > 0, "the scrub has passed all rows in its first step");
    assert_eq!((counters.recounts, counters.recounts_differed, counters.keys_expired), (1, 0, 1));
    assert_eq!(cluster.members[WRITER].key_count(), 1);
}

#[test]
fn many_deletions_that_arrive_together_are_applied_in_slices() {
    let mut cluster = cluster(3);
    (0..8).for_each(|key| drop(write(&mut cluster, WRITER, &format!("SADD s{key} a b c d")).unwrap()));
    converge(&mut cluster);
    (0..8).for_each(|key| drop(write(&mut cluster, WRITER, &format!("DEL s{key}")).unwrap()));
    let mut was_locked = false;
    cluster.pass_with(1000, |cluster| was_locked |= is_locked(read(cluster, RECEIVER, "EXISTS s7")));
    assert!(was_locked);
    converge(&mut cluster);
}

#[test]
fn large_values_count_against_the_budget_and_are_deleted_in_slices() {
    let (mut cluster, value) = (cluster(3), "v".repeat(20 << 10));
    write(&mut cluster, WRITER, &format!("RPUSH big {value} {value} {value}")).unwrap();
    converge(&mut cluster);
    let (wall_ms, scan) = (cluster.wall_ms(), &mut |txn: &mut Txn<'_>| run(txn, "LREM big 0 absent"));
    let outcome = cluster.members[0].dry_run(wall_ms, scan);
    assert!(outcome.is_err_and(|error| error.is_over_budget()));
    write(&mut cluster, WRITER, "DEL big").unwrap();
    let mut was_sliced = false;
    cluster.pass_with(1000, |cluster| was_sliced |= cluster.members[RECEIVER].has_backlog());
    assert!(was_sliced);
    converge(&mut cluster);
}

#[test]
fn large_values_are_replaced_in_slices_by_one_entry_or_by_many() {
    let short: Vec<String> = (0..6).map(|key| format!("SET {key} short")).collect();
    for writes in [vec![short.join(";")], short] {
        let mut cluster = cluster(3);
        cluster.members[RECEIVER].set_notices(Notices::parse("E$").unwrap());
        (0..6)
            .for_each(|key| drop(write(&mut cluster, WRITER, &format!("SET {key} {}", "v".repeat(20 << 10))).unwrap()));
        converge(&mut cluster);
        cluster.members[RECEIVER].take_notices();
        writes.iter().for_each(|lines| drop(write(&mut cluster, WRITER, lines).unwrap()));
        let mut was_locked = false;
        cluster.pass_with(1000, |cluster| was_locked |= is_locked(read(cluster, RECEIVER, "GET 5")));
        assert!(was_locked);
        assert_eq!(cluster.members[RECEIVER].take_notices().0.len(), 6);
        converge(&mut cluster);
    }
}
