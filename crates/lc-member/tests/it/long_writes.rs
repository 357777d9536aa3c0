//! Writes that run on a snapshot, and entries that are applied in slices. The budgets are tiny, so that a dozen
//! elements are a large collection. The second member of each cluster does everything at once, and is the reference.

use std::sync::Arc;

use lc_core::Level;
use lc_db::{Bounds, Error, Notices, Reply, Run, Txn};
use lc_env::{Random, SeededRandom};
use lc_member::{Attempts, LongWrite, Member, Settings, SliceSettings, Wait, Write, Written};
use lc_policy::Tables;

use crate::repair::cluster::Cluster;

pub fn cluster(members: usize) -> Cluster {
    Cluster::with_settings(
        members,
        Arc::new(Tables::default().at_level(Level::NEWEST)),
        |at, settings: &mut Settings| {
            settings.slices = (at != 1).then_some(SliceSettings { write_budget: 90, entry_rows_max: 6, slice_rows: 3 });
        },
    )
}

/// Runs commands that are separated by semicolons as one write.
pub fn run(txn: &mut Txn<'_>, lines: &str) -> Result<Reply, Error> {
    if !lines.contains(';') {
        txn.bound(Bounds { copy_entry_bytes: 160, ..Bounds::default() });
        txn.run_alone();
    }
    let mut replies = Vec::new();
    for line in lines.split(';') {
        let words: Vec<&[u8]> = line.split_whitespace().map(str::as_bytes).collect();
        replies.push(match lc_db::find(words[0]).map(|command| command.run) {
            Some(Run::Write(run)) => run(txn, &words[1..])?,
            Some(Run::Read(run)) => run(&txn.view(), &words[1..])?,
            _ => panic!("{line}"),
        });
    }
    Ok(Reply::Array(replies))
}

pub fn write(cluster: &mut Cluster, at: usize, lines: &str) -> Result<Reply, Error> {
    let wall_ms = cluster.wall_ms();
    cluster.members[at].run_write(Write::immediate(wall_ms, 1), &mut |txn| run(txn, lines)).result()
}

pub fn read(cluster: &Cluster, at: usize, line: &str) -> Result<Reply, Error> {
    let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    cluster.members[at].read(cluster.wall_ms(), 1, &[], &mut |view| lc_db::read_command(&words, view)).0
}

pub fn is_locked<T>(outcome: Result<T, Error>) -> bool {
    outcome.is_err_and(|error| error.is_locked())
}

pub fn numbers(count: u64) -> String {
    (0..count).map(|number| format!(" {number}")).collect()
}

/// A client's write, which takes the same steps as on a node, one at a time.
pub struct Client {
    lines: String,
    attempts: Attempts,
    long: Option<(Box<LongWrite>, bool)>,
}

impl Client {
    pub fn new(lines: &str) -> Client {
        Client { lines: lines.to_owned(), attempts: Attempts::default(), long: None }
    }

    /// Returns the outcome once there is one.
    pub fn step(&mut self, cluster: &mut Cluster, at: usize) -> Option<Result<Reply, Error>> {
        let (now, wall_ms, member) = (cluster.now(), cluster.wall_ms(), &mut cluster.members[at]);
        let run = &mut |txn: &mut Txn<'_>| run(txn, &self.lines);
        let written = match self.long.take() {
            None => member.run_write(Write::deferrable(wall_ms, 1, &mut self.attempts), run),
            Some((mut write, false)) => {
                write.run(run);
                return self.goes_on(write, true);
            }
            Some((mut write, true)) if write.has_next_part() => {
                let continues = member.commit_part(now, &mut write);
                return self.goes_on(write, !continues);
            }
            Some((mut write, true)) => {
                let written = member.finish_long_write(wall_ms, &mut write);
                self.attempts = write.take_attempts();
                written
            }
        };
        match written {
            Written::Long(write) => self.goes_on(write, false),
            Written::Wait(_) => None,
            done => Some(done.result()),
        }
    }

    fn goes_on(&mut self, write: Box<LongWrite>, has_run: bool) -> Option<Result<Reply, Error>> {
        self.long = Some((write, has_run));
        None
    }

    /// A client whose write has run on its snapshot, and is not committed yet.
    fn running(cluster: &mut Cluster, lines: &str) -> Client {
        let mut client = Client::new(lines);
        (0..2).for_each(|_| assert_eq!(client.step(cluster, 0), None));
        assert!(matches!(client.long, Some((_, true))), "{lines} is long");
        client
    }

    fn finish(mut self, cluster: &mut Cluster) -> Result<Reply, Error> {
        for _ in 0..1000 {
            match self.step(cluster, 0) {
                Some(outcome) => return outcome,
                None => cluster.pass(10),
            }
        }
        panic!("{} does not end", self.lines)
    }
}

fn random_command(random: &SeededRandom) -> String {
    let [key, other, field] = [3, 3, 14].map(|below| random.u64() % below);
    let kind = ["h", "z", "s", "l"][random.u64() as usize % 4];
    let many =
        |word: &str| (0..field).map(|number| word.replace('#', &(number + other).to_string())).collect::<String>();
    match random.u64() % 26 {
        0..2 => format!("HSET h{key} a 1{}", many(" f# #")),
        2..4 => format!("ZADD z{key} 1 a{}", many(" # m#")),
        4..6 => format!("SADD s{key} a{}", many(" #")),
        6..8 => format!("RPUSH l{key} a{}", many(" #")),
        8..10 => format!("HINCRBY h{key} f{other} 3"),
        10 => format!("ZINCRBY z{key} 2 m{other}"),
        11..14 => format!("INCRBY c{key} {field}"),
        14 | 15 => format!("COPY {kind}{key} {kind}{other} REPLACE"),
        16 => format!("RENAME {kind}{key} {kind}{other}"),
        17 => format!("SUNIONSTORE s{key} s{other} s0"),
        18 => format!("ZUNIONSTORE z{key} 2 z{other} z0 AGGREGATE MAX"),
        19 => format!("ZREMRANGEBYRANK z{key} {other} {field}"),
        20 => format!("LTRIM l{key} {field} -{}", other + 1),
        21 => format!("LINSERT l{key} BEFORE {field} i{other}"),
        22 => format!("LREM l{key} 0 {field}"),
        23 if field < 4 => "FLUSHALL".to_owned(),
        23 => format!("SET c{key} {field}"),
        _ => format!("DEL {kind}{key} c{other}"),
    }
}

pub fn random_write(random: &SeededRandom) -> String {
    let count = if random.u64().is_multiple_of(3) { 2 + random.u64() % 5 } else { 1 };
    (0..count).map(|_| random_command(random)).collect::<Vec<_>>().join(";")
}

fn reads_of_all_keys() -> impl Iterator<Item = String> {
    let reads = ["HGETALL h#", "ZRANGE z# 0 -1 WITHSCORES", "SMEMBERS s#", "LRANGE l# 0 -1", "GET c#"];
    reads.into_iter().flat_map(|read| (0..3).map(move |key| read.replace('#', &key.to_string())))
}

/// Whatever overlaps, replies and reads are those of the same writes run one after another, in the order of their
/// commits.
#[test]
fn overlapping_writes_are_serializable_and_no_read_shows_a_part_of_one() {
    let (mut long_commits, mut locked_reads) = (0, 0);
    for seed in 0..8 {
        let (random, mut sliced, mut serial) = (SeededRandom::new(seed), cluster(1), cluster(1));
        let mut clients: Vec<Client> = (0..4).map(|_| Client::new(&random_write(&random))).collect();
        for _ in 0..1200 {
            let client = &mut clients[random.u64() as usize % 4];
            let (before, was_long) = (sliced.members[0].last_dot(), client.long.is_some());
            if let Some(outcome) = client.step(&mut sliced, 0) {
                // A long write that changes nothing has its place at its snapshot.
                if !was_long || sliced.members[0].last_dot() != before {
                    assert_eq!(outcome, write(&mut serial, 0, &client.lines), "seed {seed}: {}", client.lines);
                    long_commits += u32::from(was_long);
                }
                *client = Client::new(&random_write(&random));
            }
            if random.u64().is_multiple_of(2) {
                sliced.pass(10);
            }
            let line = reads_of_all_keys().nth(random.u64() as usize % 15).unwrap();
            match read(&sliced, 0, &line) {
                Err(error) if error.is_locked() => locked_reads += 1,
                outcome => assert_eq!(outcome, read(&serial, 0, &line), "seed {seed}: {line}"),
            }
        }
    }
    assert!(long_commits > 200 && locked_reads > 200, "{long_commits} long writes, {locked_reads} locked reads");
}

#[test]
fn replicas_that_work_in_slices_have_the_same_rows_as_one_that_does_not() {
    for seed in 0..8 {
        let (random, mut cluster) = (SeededRandom::new(seed), cluster(3));
        let mut clients: Vec<Client> = (0..6).map(|_| Client::new(&random_write(&random))).collect();
        let mut backlogs = 0;
        cluster.pass(500);
        cluster.pass_with(5000, |cluster| {
            let at = random.u64() as usize % clients.len();
            if clients[at].step(cluster, at % 3).is_some() {
                clients[at] = Client::new(&random_write(&random));
            }
            backlogs += u32::from(cluster.members[2].has_backlog());
            match random.u64() % 150 {
                0 => cluster.cut(0, 1),
                1..4 => cluster.heal(),
                4 => {
                    cluster.crash(0);
                    clients.iter_mut().step_by(3).for_each(|client| *client = Client::new("DEL c0"));
                }
                5..25 => cluster.alter_alive(random.u64() as usize % 3, |_| {}),
                _ => {}
            }
        });
        for (at, client) in clients.iter_mut().enumerate() {
            while client.long.is_some() {
                client.step(&mut cluster, at % 3);
            }
        }
        cluster.heal();
        cluster.pass(3000);
        cluster.pass_until("the backlogs are empty", |cluster| !cluster.members.iter().any(Member::has_backlog));
        cluster.pass(2000);
        let rows = [0, 1, 2].map(|at| cluster.stored_rows(at, b"ehxz"));
        assert!(cluster.is_settled() && rows[0] == rows[1] && rows[2] == rows[1], "seed {seed}");
        assert!(backlogs > 20 && cluster.members.iter().all(|member| member.counters().alarms == 0), "seed {seed}");
    }
}

fn with_large_set(members: usize) -> Cluster {
    let mut cluster = cluster(members);
    write(&mut cluster, 0, &format!("SADD big{}", numbers(60))).unwrap();
    cluster.pass(1000);
    cluster
}

/// A list with one element, behind 59 that are still tombstones in every member's row table.
fn with_removed_elements() -> Cluster {
    let mut cluster = cluster(3);
    write(&mut cluster, 0, &format!("RPUSH big{}", numbers(60))).unwrap();
    cluster.pass(1000);
    (0..3).for_each(|at| drop(cluster.stored_rows(at, b"e")));
    (1..60).for_each(|_| drop(write(&mut cluster, 1, "LPOP big").unwrap()));
    cluster.pass(1000);
    cluster
}

/// Executes a write, unless it exceeds its budget.
fn is_long(cluster: &mut Cluster, line: &str) -> bool {
    let wall_ms = cluster.wall_ms();
    let outcome = cluster.members[0].dry_run(wall_ms, &mut |txn| run(txn, line));
    outcome.and_then(|_| write(cluster, 0, line)).is_err_and(|error| error.is_over_budget())
}

#[test]
fn removed_rows_count_against_the_budget_until_a_scan_has_passed_them() {
    let mut cluster = with_removed_elements();
    assert!(is_long(&mut cluster, "LINDEX big 0"));
    cluster.pass(200);
    assert!(!is_long(&mut cluster, "LINDEX big 0"));
}

#[test]
fn only_a_deferrable_write_gets_a_snapshot_and_no_write_passes_its_locks() {
    let mut cluster = with_large_set(1);
    let (wall_ms, member, mut attempts) = (cluster.wall_ms(), &mut cluster.members[0], Attempts::default());
    let copy = &mut |txn: &mut Txn<'_>| run(txn, "SUNIONSTORE copy big");
    let others = || [Write::bounded(wall_ms, 1), Write::immediate(wall_ms, 1)];
    for write in others() {
        assert!(matches!(member.run_write(write, copy), Written::Done(Ok(_), Some(_))));
    }
    let Written::Long(mut long) = member.run_write(Write::deferrable(wall_ms, 1, &mut attempts), copy) else {
        panic!("the copy exceeds the budget")
    };
    long.run(copy);
    for write in others() {
        assert!(matches!(member.run_write(write, copy), Written::Wait(Wait::LockedKey)));
    }
    assert!(attempts.is_long() && member.finish_long_write(wall_ms, &mut long).result().is_ok());
}

#[test]
fn written_values_count_against_the_budget() {
    let mut cluster = cluster(2);
    for (command, number) in ["SET string", "HSET hash field", "RPUSH list", "XADD stream * field"].into_iter().zip(1..)
    {
        let [short, long] = [1000, 10_000].map(|bytes| format!("{command} {}", "x".repeat(bytes)));
        assert!(!is_long(&mut cluster, &short) && is_long(&mut cluster, &long), "{command}");
        assert_eq!(cluster.members[0].last_dot().seq, number, "only the short one is written");
    }
}

#[test]
fn another_region_passes_the_removed_rows_of_a_small_key_in_slices() {
    let mut cluster = with_removed_elements();
    write(&mut cluster, 1, "DEL big").unwrap();
    let mut was_sliced = false;
    cluster.pass_with(1000, |cluster| was_sliced |= cluster.members[2].has_backlog());
    assert!(was_sliced);
    (0..3).for_each(|at| assert_eq!(cluster.stored_rows(at, b"eh"), []));
}

#[test]
fn a_long_write_locks_only_its_own_keys() {
    let mut cluster = with_large_set(3);
    let mut client = Client::running(&mut cluster, "SUNIONSTORE copy big");
    assert!(is_locked(write(&mut cluster, 0, "SADD big new")) && is_locked(write(&mut cluster, 0, "FLUSHALL")));
    assert_eq!(read(&cluster, 0, "SCARD copy"), Ok(Reply::Int(0)), "readers see the old state until the commit");
    write(&mut cluster, 0, "SET other 1").unwrap();
    assert!(client.step(&mut cluster, 0).is_some());
    cluster.pass(50);
    for at in [0, 2] {
        assert!(is_locked(read(&cluster, at, "SCARD copy")) && is_locked(read(&cluster, at, "KEYS *")));
        assert!(is_locked(write(&mut cluster, at, "SADD copy new")));
        assert!(cluster.members[at].snapshot().digest_pending && cluster.members[at].begin_flush(true).is_none());
        write(&mut cluster, at, "SADD big new").unwrap();
    }
    write(&mut cluster, 1, "SREM copy 59").unwrap();
    write(&mut cluster, 1, "SET other 2").unwrap();
    cluster.pass(50);
    assert!(cluster.members[2].has_backlog());
    assert_eq!(cluster.get(2, "other").as_deref(), Some("2"), "an entry on other keys overtakes the backlog");
    cluster.pass(1000);
    (0..3).for_each(|at| assert_eq!(read(&cluster, at, "SCARD copy"), Ok(Reply::Int(59))));
}

#[test]
fn a_write_of_another_region_during_a_long_write_is_concurrent_with_it() {
    let mut cluster = with_large_set(2);
    let client = Client::running(&mut cluster, "RENAME big renamed");
    write(&mut cluster, 1, "SADD big concurrent").unwrap();
    cluster.pass(200);
    client.finish(&mut cluster).unwrap();
    cluster.pass(2000);
    for at in 0..2 {
        assert_eq!(read(&cluster, at, "SMEMBERS big"), Ok(Reply::Set(vec![Reply::bulk(b"concurrent")])));
        assert_eq!(read(&cluster, at, "SCARD renamed"), Ok(Reply::Int(60)));
    }
}

#[test]
fn no_region_takes_a_slow_copy_for_an_expired_key() {
    let mut cluster = with_large_set(2);
    cluster.pass(30_000);
    let mut client = Client::running(&mut cluster, "COPY big copy");
    (0..3).for_each(|_| assert_eq!(client.step(&mut cluster, 0), None));
    cluster.pass(5000);
    assert!(is_locked(read(&cluster, 0, "EXISTS copy")));
    assert_eq!(read(&cluster, 1, "EXISTS copy"), Ok(Reply::Int(0)));
    client.finish(&mut cluster).unwrap();
    cluster.set_for(0, "short", "lived", 100);
    cluster.pass(3000);
    (0..2).for_each(|at| assert_eq!(read(&cluster, at, "SCARD copy"), Ok(Reply::Int(60))));
    assert_eq!(cluster.members[0].counters().keys_expired, 1, "other keys are removed again afterwards");
}

#[test]
fn a_crash_during_the_slices_keeps_the_whole_entry_and_one_between_parts_keeps_the_source() {
    let mut cluster = with_large_set(2);
    assert!(Client::running(&mut cluster, "SUNIONSTORE copy big").step(&mut cluster, 0).is_some());
    cluster.pass(50);
    assert!(cluster.members[0].has_backlog());
    cluster.crash(0);
    assert_eq!(read(&cluster, 0, "SCARD copy"), Ok(Reply::Int(60)));
    cluster.pass(500);
    let mut client = Client::running(&mut cluster, "RENAME big renamed");
    (0..3).for_each(|_| assert_eq!(client.step(&mut cluster, 0), None));
    cluster.pass(200);
    cluster.crash(0);
    cluster.pass(30_000);
    for at in 0..2 {
        assert_eq!(read(&cluster, at, "SCARD big"), Ok(Reply::Int(60)));
        assert_eq!(cluster.stored_rows(at, b"h").len(), 2, "the hidden key is removed");
    }
}

#[test]
fn flushall_locks_nothing_while_it_scans_and_removes_what_was_written_meanwhile() {
    let mut cluster = cluster(2);
    (0..60).for_each(|number| drop(write(&mut cluster, 0, &format!("INCR n{number}")).unwrap()));
    cluster.pass(500);
    let mut client = Client::running(&mut cluster, "FLUSHALL");
    write(&mut cluster, 0, "INCR n7; INCR new; HINCRBY hash field 1; SET plain 1").unwrap();
    assert!(client.step(&mut cluster, 0).is_some(), "it is not repeated");
    cluster.pass(2000);
    (0..2).for_each(|at| assert_eq!(cluster.stored_rows(at, b"eh"), []));
}

#[test]
fn flushdb_locks_its_database_and_spares_a_first_key_of_another_one() {
    let mut cluster = cluster(1);
    let fill = |cluster: &mut Cluster| write(cluster, 0, &format!("MSET{}", numbers(120))).unwrap();
    fill(&mut cluster);
    // The argument is any key of database 0. The write has its snapshot, and has not locked anything yet.
    let mut client = Client::new("db:flush 0");
    assert_eq!(client.step(&mut cluster, 0), None);
    write(&mut cluster, 0, "SET db1:first 1").unwrap();
    client.finish(&mut cluster).unwrap();
    cluster.pass(1000);
    assert_eq!(read(&cluster, 0, "KEYS db1:*"), Ok(Reply::Array(vec![Reply::bulk(b"db1:first")])));
    fill(&mut cluster);
    let mut client = Client::running(&mut cluster, "db:flush 0");
    assert!(is_locked(write(&mut cluster, 0, "SET new 1")));
    assert_eq!(client.step(&mut cluster, 0), None);
    cluster.pass(1000);
    assert!((0..60).all(|key| is_locked(read(&cluster, 0, &format!("GET {}", 2 * key)))), "between two parts");
    write(&mut cluster, 0, "INCR db1:first").unwrap();
    client.finish(&mut cluster).unwrap();
    cluster.pass(1000);
    assert_eq!((cluster.members[0].key_count(), cluster.get(0, "db1:first")), (1, Some("2".to_owned())));
}

#[test]
fn a_transaction_is_aborted_by_a_write_that_is_committed_and_not_applied_yet() {
    let mut cluster = with_large_set(1);
    let wall_ms = cluster.wall_ms();
    let watched = [("last".into(), cluster.members[0].watch(wall_ms, b"last"))];
    let mut client = Client::running(&mut cluster, "SUNIONSTORE copy big; SET last 1");
    assert!(cluster.members[0].is_unchanged(wall_ms, &watched));
    assert!(client.step(&mut cluster, 0).is_some());
    assert!(!cluster.members[0].is_unchanged(wall_ms, &watched));
}

#[test]
fn an_expired_hash_is_searched_for_increments_without_the_member() {
    let mut cluster = cluster(1);
    write(&mut cluster, 0, &format!("HSET big{}; HINCRBY big 4 1; PEXPIRE big 100", numbers(120))).unwrap();
    cluster.pass(1000);
    let [mut job] = cluster.members[0].take_long_jobs().try_into().ok().expect("one job");
    job.run();
    let moment = (cluster.now(), cluster.wall_ms());
    drop(cluster.members[0].finish_long_job(moment, job, &mut Vec::new()));
    cluster.pass(2000);
    assert_eq!((cluster.stored_rows(0, b"ehx"), cluster.members[0].counters().keys_expired), (Vec::new(), 1));
}

/// The third member has many writes that the `FLUSHALL` has not seen, so it cannot remove the keys in bulk.
#[test]
fn flushall_after_a_partition_unlocks_each_key_that_a_command_needs() {
    let mut cluster = cluster(3);
    (0..150).for_each(|number| drop(write(&mut cluster, 0, &format!("INCRBY old{number} 5")).unwrap()));
    write(&mut cluster, 0, &format!("SADD big{}", numbers(60))).unwrap();
    cluster.pass(1000);
    (0..2).for_each(|other| cluster.cut(other, 2));
    (0..20).for_each(|number| drop(write(&mut cluster, 2, &format!("INCR old{number}; SADD big n{number}")).unwrap()));
    write(&mut cluster, 1, "FLUSHALL").unwrap();
    cluster.pass(500);
    cluster.heal();
    while !cluster.members[2].has_backlog() {
        cluster.pass(10);
    }
    for (key, expected) in [("old3", 2), ("old100", 1), ("new", 1)] {
        let increment = format!("INCR {key}");
        assert!(is_locked(write(&mut cluster, 2, &increment)));
        cluster.pass(10);
        assert_eq!(write(&mut cluster, 2, &increment), Ok(Reply::Array(vec![Reply::Int(expected)])), "{key}");
    }
    write(&mut cluster, 1, "INCRBY old101 7").unwrap();
    cluster.pass(100);
    assert_eq!(read(&cluster, 2, "GET old101"), Ok(Reply::bulk(b"7")), "another region's entry overtakes the clear");
    assert!(cluster.members[2].has_backlog() && is_locked(read(&cluster, 2, "KEYS *")));
    cluster.pass_until("the backlogs are empty", |cluster| !cluster.members.iter().any(Member::has_backlog));
    cluster.pass(2000);
    let rows = [0, 1, 2].map(|at| cluster.stored_rows(at, b"ehxz"));
    assert!(cluster.is_settled() && rows[0] == rows[1] && rows[2] == rows[1]);
    assert_eq!((read(&cluster, 2, "SCARD big"), cluster.members[2].key_count()), (Ok(Reply::Int(20)), 24));
}

#[test]
fn a_long_write_fails_if_the_tables_keep_changing() {
    let mut cluster = with_large_set(1);
    let mut client = Client::new("SUNIONSTORE copy big");
    let outcome = (1..100).find_map(|version| {
        let tables = Arc::new(Tables::new(version, Vec::new()).at_level(Level::NEWEST));
        cluster.members[0].set_tables(tables);
        client.step(&mut cluster, 0)
    });
    assert!(matches!(outcome, Some(Err(Error::Unavailable(_)))), "{outcome:?}");
    assert_eq!(read(&cluster, 0, "EXISTS copy"), Ok(Reply::Int(0)));
    write(&mut cluster, 0, "SADD big unlocked").unwrap();
}

#[test]
fn a_write_of_many_keys_is_announced_slice_by_slice_and_each_key_once() {
    let mut cluster = cluster(3);
    cluster.members.iter_mut().for_each(|member| member.set_notices(Notices::parse("Eh").unwrap()));
    let keys: Vec<String> = (0..40).map(|number| format!("h{number}")).collect();
    let lines: Vec<String> = keys.iter().map(|key| format!("HSET {key} a 1 b 2")).collect();
    assert!(Client::running(&mut cluster, &lines.join(";")).step(&mut cluster, 0).is_some());

    let mut announced = vec![Vec::new(); 3];
    for _ in 0..300 {
        cluster.pass(10);
        for (member, batches) in cluster.members.iter_mut().zip(&mut announced) {
            let batch: Vec<_> = member.take_notices().0.into_iter().map(|message| message.payload).collect();
            batches.extend((!batch.is_empty()).then_some(batch));
        }
    }
    announced.iter().for_each(|batches| assert_eq!(batches.concat(), keys));
    // The second member uses no slices.
    assert_eq!(announced.iter().map(|batches| batches.len() > 1).collect::<Vec<_>>(), [true, false, true]);
}

#[test]
fn the_markers_of_a_copy_are_not_counted_as_duplicate_pops() {
    let mut cluster = Cluster::under(2, Arc::new(Tables::default().at_level(Level::NEWEST)));
    let mut write_on = |members: &[usize], line: &str| {
        let wall_ms = cluster.wall_ms();
        for &at in members {
            cluster.members[at].run_write(Write::immediate(wall_ms, 1), &mut |txn| run(txn, line)).result().unwrap();
        }
        cluster.pass(1000);
        cluster.members[1].popped_twice().values().map(|popped| popped.elements).sum::<u64>()
    };
    write_on(&[0], "RPUSH source a b c d e f g h i j k l m n o p");
    assert_eq!(write_on(&[0], "COPY source copy"), 0);
    assert_eq!(write_on(&[0, 1], "LPOP copy"), 1);
}
