use std::sync::Arc;

use bytes::Bytes;
use lc_core::Level;
use lc_core::wire::Reader;
use lc_policy::{Policy, Table, Tables};

use super::{Crossing, RemoteFetch};
use crate::testing::{Replica, settle, words};
use crate::{ConsistencyOverride, Error, RecordAccess, Reply};

fn tables(global_fields: &str) -> Arc<Tables> {
    let table = |name: &str, dials: &[(&str, &str)]| {
        let policy = Policy::from_words(dials.iter().copied()).expect("valid");
        Table { name: name.to_owned(), version: 1, policy, placement_version: 1, target: None }
    };
    let tables = vec![
        table("users", &[("partitioned", "on")]),
        table("users:eu", &[("placement", "paris"), ("global_fields", global_fields)]),
        table("open", &[("placement", "paris"), ("outside", "forward")]),
    ];
    Arc::new(Tables::new(1, tables).at_level(Level::NEWEST))
}

fn fetch(lines: &[&str]) -> RemoteFetch {
    let commands = lines.iter().map(|line| words(line).into_iter().map(Bytes::from).collect()).collect();
    RemoteFetch { commands, ..RemoteFetch::default() }
}

fn replica(id: u16, region: &'static str, global_fields: &str) -> Replica {
    Replica::new(id).under(tables(global_fields)).in_region(region)
}

/// Repairs the copies of these keys and records that Paris has finished. Returns how many copies were stale.
fn reconcile(paris: &mut Replica, keys: &[&str]) -> usize {
    let (table, mut stale) = (paris.tables.of_key(b"users:eu:").clone(), 0);
    let outcome = paris.write(&mut |txn| {
        for key in keys {
            stale += usize::from(txn.view().has_stale_copy(&table, key.as_bytes())?);
            txn.repair_global_copy(&table, key.as_bytes())?;
        }
        txn.finish_global_copies(&table, "paris").map(|()| Reply::OK)
    });
    assert_eq!(outcome, Ok(Reply::OK));
    stale
}

#[test]
fn only_global_data_crosses_unless_the_table_forwards() {
    let check = |lines: &[&str]| fetch(lines).check(&tables("plan"), "ohio").map_err(|error| error.line());
    for line in ["HGET users:eu:1 plan", "HSET users:eu:1 plan a", "DEL users:eu:1 other", "TTL users:eu:0f-3a"] {
        assert_eq!(check(&[line]), Ok(Crossing::Global), "{line}");
    }
    assert_eq!(check(&["HGET users:eu:1 plan", "GET open:1"]), Ok(Crossing::Restricted));
    for (lines, rule) in [
        (&["HSET users:eu:1 plan a SECRET SECRET"][..], "global_fields=plan"),
        (&["HMGET users:eu:1 plan SECRET"], "global_fields=plan"),
        (&["HLEN users:eu:1"], "global_fields=plan"),
        (&["RENAME users:eu:1 open:1"], "global_fields=plan"),
        (&["HGET users:eu:SECRET plan"], "key_names=opaque"),
        (&["EVAL x 1 open:1"], "never forwarded"),
        (&["BLPOP open:1 0"], "never forwarded"),
        (&["GET open:1", "KEYS *"], "never forwarded"),
    ] {
        let error = check(lines).expect_err(lines[0]);
        assert!(error.starts_with("ELSEWHERE") && error.contains(rule) && !error.contains("SECRET"), "{error}");
    }
}

#[test]
fn a_request_is_read_as_it_was_written() {
    let overrides = ConsistencyOverride { ack: "majority".parse().ok(), read: "quorum(2)".parse().ok() };
    let sent = RemoteFetch { is_transaction: true, overrides, id: Some("7".into()), ..fetch(&["GET a", "SET b \"\""]) };
    let mut bytes = Vec::new();
    sent.encode(&mut bytes);
    assert!(RemoteFetch::decode(&mut Reader::new(Bytes::copy_from_slice(&bytes[..bytes.len() - 1]))).is_err());
    assert_eq!(RemoteFetch::decode(&mut Reader::new(bytes.into())), Ok(sent));
}

#[test]
fn every_write_keeps_the_copy_equal_to_the_record() {
    let mut paris = replica(1, "paris", "plan,visits");
    for line in [
        "HSET users:eu:1 plan a name Ann",
        "HINCRBY users:eu:1 visits 2",
        "HINCRBYFLOAT users:eu:1 visits 0.5",
        "EXPIRE users:eu:1 100",
        "COPY users:eu:1 users:eu:2",
        "HDEL users:eu:1 plan visits",
        "PERSIST users:eu:1",
        "RENAME users:eu:2 users:eu:1",
        "SET users:eu:1 text EX 50",
        "EVAL \"redis.call('DEL', KEYS[1]) return redis.call('HSET', KEYS[1], 'plan', 'b')\" 1 users:eu:1",
        "HDEL users:eu:1 plan",
        "RPUSH users:eu:2 a",
        "LPOP users:eu:2",
    ] {
        let reply = paris.run(line);
        assert!(!reply.contains("ERR") && !reply.contains("WRONGTYPE"), "{line}: {reply}");
        assert_eq!(reconcile(&mut paris, &["users:eu:1", "users:eu:2"]), 0, "{line}");
    }
}

#[test]
fn concurrent_writes_merge_in_the_copy_as_in_the_record() {
    let (mut one, mut two) = (replica(1, "paris", "plan,visits"), replica(2, "paris", "plan,visits"));
    for lines in [
        ["HINCRBY users:eu:1 visits 2", "HINCRBY users:eu:1 visits 3"],
        ["HSET users:eu:1 plan a", "HSET users:eu:1 plan b"],
        ["HSET users:eu:1 visits 10", "HINCRBY users:eu:1 visits 1"],
        ["DEL users:eu:1", "HSET users:eu:1 name Ann"],
    ] {
        one.run(lines[0]);
        two.run(lines[1]);
        settle(&mut [&mut one, &mut two]);
        assert_eq!(reconcile(&mut one, &["users:eu:1"]), 0, "{lines:?}");
    }
}

#[test]
fn a_field_that_is_not_copied_yet_is_fetched_and_never_nil() {
    let (mut paris, mut ohio) = (replica(1, "paris", "plan"), replica(2, "ohio", "plan,visits"));
    paris.run("HSET users:eu:1 plan a visits 7");
    reconcile(&mut paris, &[]);
    ohio.pull(&paris);
    assert_eq!(ohio.reply(&[b"HGET", b"users:eu:1", b"plan"]), Reply::bulk("a"));
    ohio.forwarded = vec![Ok(Some(Reply::Int(1))), Err(Error::Later)];
    assert!(ohio.run("HEXISTS users:eu:1 visits").starts_with("LATER"));
    assert_eq!(ohio.run("HEXISTS users:eu:1 visits"), "1");
    paris.tables = tables("plan,visits");
    assert_eq!(reconcile(&mut paris, &["users:eu:1"]), 1);
    ohio.pull(&paris);
    assert_eq!(ohio.reply(&[b"HGET", b"users:eu:1", b"visits"]), Reply::bulk("7"));
}

#[test]
fn a_partitioned_table_refuses_writes_outside_its_partitions() {
    let mut paris = replica(1, "paris", "none");
    for line in ["SET users:SECRET:1 a", "HSET users:1 a b", "MSET users:eu:1 a users:br:1 b"] {
        let reply = paris.run(line);
        assert!(reply.contains("partitioned=on") && !reply.contains("SECRET"), "{reply}");
    }
    assert!(paris.journal.is_empty());
}
