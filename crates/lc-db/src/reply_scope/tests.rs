use bytes::Bytes;
use lc_core::Level;
use lc_crdt::Op;
use lc_policy::mark_of_question;

use super::reply_key;
use crate::testing::{Replica, placed, show, words};
use crate::{ForwardedWrite, RecordAccess, Work};

const TABLES: [(&str, &str); 3] = [("papers", "oslo,rome"), ("scans", "oslo"), ("bills", "kyiv,oslo")];

fn oslo() -> Replica {
    let mut oslo = Replica::new(1).under(placed(&TABLES)).in_region("oslo");
    oslo.run("MSET open:1 public papers:1 SECRET scans:1 SECRET bills:1 SECRET");
    oslo
}

fn command(line: &str) -> Vec<Bytes> {
    words(line).into_iter().map(Bytes::from).collect()
}

/// Runs a forwarded transaction; returns its reply and the reply that the entry stores.
fn forward(replica: &mut Replica, lines: &[&str]) -> (String, Bytes) {
    let commands = lines.iter().map(|line| command(line)).collect();
    let write = ForwardedWrite { commands: Vec::into(commands), is_transaction: true, ..ForwardedWrite::default() };
    let mark = mark_of_question(write.keys()[0], 7, 1);
    let reply = replica.write(&mut |txn| write.answer(txn, Some(&mark), None)).expect("a reply");
    let last = replica.journal.last().and_then(|entry| entry.ops.last());
    let Some(Op::Answered { reply: stored, .. }) = last else { panic!("no stored reply: {last:?}") };
    (show(&reply), stored.clone())
}

#[test]
fn a_reply_is_stored_beside_the_most_restricted_key() {
    let tables = placed(&TABLES);
    let chosen = |keys: &[&'static str]| {
        let keys: Vec<&[u8]> = keys.iter().map(|key| key.as_bytes()).collect();
        reply_key(&tables, &keys).map(|key| String::from_utf8_lossy(key).into_owned())
    };
    assert_eq!(chosen(&["open:1", "open:2"]).as_deref(), Some("open:1"));
    assert_eq!(chosen(&["open:1", "papers:1", "papers:2"]).as_deref(), Some("papers:1"));
    assert_eq!(chosen(&["papers:1", "bills:1", "scans:1", "open:1"]).as_deref(), Some("scans:1"));
    assert_eq!(chosen(&["scans:1", "papers:1"]).as_deref(), Some("scans:1"));
    assert_eq!(chosen(&["papers:1", "bills:1"]), None);
}

#[test]
fn beside_an_earlier_release_only_the_first_key_may_hold_a_reply() {
    let tables = (*placed(&TABLES)).clone().at_level(Level::TALLIES);
    assert_eq!(reply_key(&tables, &[b"open:1", b"papers:1"]), None);
    assert_eq!(reply_key(&tables, &[b"papers:1", b"open:1"]), Some(b"papers:1".as_slice()));
}

#[test]
fn a_retry_finds_its_reply_after_placements_have_changed() {
    let mut oslo = oslo();
    let request = "WITH ID r EVAL \"redis.call('INCR', KEYS[1]) return redis.call('GET', KEYS[2])\" 2 open:n papers:1";
    assert_eq!(oslo.run(request), "SECRET");
    let note = oslo.journal.last().and_then(|entry| entry.ops.last()?.key()).expect("a stored reply");
    assert!(note.starts_with(b"papers:1"), "{note:?}");
    for tables in [placed(&[("open", "oslo")]), placed(&[("papers", "everywhere")])] {
        oslo.tables = tables;
        assert_eq!([oslo.run(request), oslo.run("GET open:n")], ["SECRET", "1"]);
    }
}

#[test]
fn a_write_with_an_id_is_refused_if_no_key_may_hold_its_reply() {
    let mut oslo = oslo();
    let refused =
        oslo.run("WITH ID a EVAL \"redis.call('DEL', KEYS[1]) return redis.call('GET', KEYS[2])\" 2 papers:1 bills:1");
    assert!(refused.contains("the write was not applied"), "{refused}");
    assert_eq!(oslo.run("EXISTS papers:1"), "1");
    assert_eq!(oslo.run("WITH ID b MSET papers:1 x bills:1 y"), "OK", "this reply reveals nothing");
}

#[test]
fn a_forwarded_write_without_a_key_for_its_reply_is_recorded_without_the_reply() {
    let (reply, stored) = forward(&mut oslo(), &["SET papers:2 x", "GET bills:1"]);
    assert_eq!((reply.as_str(), stored.len()), ("[OK SECRET]", 0));
}

#[test]
fn a_forwarded_write_lists_no_keys_of_more_restricted_tables() {
    let mut oslo = oslo();
    let script = "EVAL \"return redis.call('KEYS', '*s:1')\" 1 open:1";
    let (reply, _) = forward(&mut oslo, &["SET open:1 x", "KEYS *", "SCAN 0", "RANDOMKEY", script]);
    assert_eq!(reply, "[OK [open:1] [0 [open:1]] open:1 []]");
    assert_eq!(forward(&mut oslo, &["SET papers:1 x", "KEYS *s:1"]).0, "[OK [papers:1]]");
}

#[test]
fn a_forwarded_read_lists_no_keys_of_more_restricted_tables() {
    let work = Work(vec![command("EVAL_RO \"return redis.call('KEYS', '*')\" 1 open:1")].into());
    let reply = oslo().read(&[], &mut |view| work.run(view)).expect("a reply");
    assert_eq!(show(&reply), "[open:1]");
}
