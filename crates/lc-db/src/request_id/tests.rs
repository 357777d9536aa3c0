use bytes::Bytes;
use lc_core::Level;

use crate::erasure::{hash_of, may_show_erased};
use crate::testing::{Replica, placed, show, words};
use crate::{ForwardedWrite, RecordAccess, Reply};

/// Runs a write with the id `r`, forwarded for a client that may not read every key.
fn forward(replica: &mut Replica, lines: &[&str]) -> String {
    let commands: Vec<Vec<Bytes>> =
        lines.iter().map(|line| words(line).into_iter().map(Bytes::from).collect()).collect();
    let write = ForwardedWrite {
        commands: commands.into(),
        is_transaction: lines.len() > 1,
        id: Some(Bytes::from_static(b"r")),
        is_limited: true,
        ..ForwardedWrite::default()
    };
    show(&replica.write(&mut |txn| write.answer(txn, None, None)).unwrap_or_else(Reply::Error))
}

fn transact(replica: &mut Replica, lines: &[&str]) -> String {
    for line in lines {
        replica.run(line);
    }
    replica.run("EXEC")
}

const SCRIPT: &str = "redis.call('INCR', KEYS[1]) return redis.call('GET', 'secret')";

#[test]
fn a_limited_client_gets_only_the_reply_to_its_own_request() {
    let confined = format!("db:eval \"0\\nbob\\nuser=+@all ~k\" \"{SCRIPT}\" 1 k");
    for (first, other) in [
        (format!("EVAL \"{SCRIPT}\" 1 k"), "INCR k"),
        (format!("EVAL \"{SCRIPT}\" 1 k"), confined.as_str()),
        ("SET k v GET".to_owned(), "SET k v"),
        ("HINCRBY k salary 1".to_owned(), "HINCRBY k visits 1"),
        ("HSET k address x".to_owned(), "HSET k plan x"),
    ] {
        let mut paris = Replica::new(1);
        paris.run("SET secret 4111");
        let reply = paris.run(&format!("WITH ID r {first}"));
        assert!(forward(&mut paris, &[other]).starts_with("NOPERM a write with this ID"), "{other}");
        assert_eq!((forward(&mut paris, &[&first]), paris.journal.len()), (reply.clone(), 2), "{first}");
        assert_eq!(paris.run(&format!("WITH ID r {other}")), reply, "a client that may read every key");
    }
}

#[test]
fn a_retry_is_recognized_in_each_form_that_it_can_take() {
    let by_name = format!("EVALSHA {} 1 k", lc_script::library::sha1_of(SCRIPT.as_bytes()));
    let audited = format!("db:eval \"0\\nann\\nuser=+@all ~* &*\" \"{SCRIPT}\" 1 k");
    for (first, retry) in [
        (format!("EVAL \"{SCRIPT}\" 1 k"), by_name.as_str()),
        (format!("EVAL \"{SCRIPT}\" 1 k"), audited.as_str()),
        ("SET k noon".to_owned(), "SET k one-o-clock"),
        ("BLPOP jobs 30".to_owned(), "BLPOP jobs 1"),
    ] {
        let mut paris = Replica::new(1);
        paris.run("RPUSH jobs a b");
        let reply = paris.run(&format!("WITH ID r {first}"));
        assert_eq!((forward(&mut paris, &[retry]), paris.journal.len()), (reply, 2), "{retry}");
    }
}

#[test]
fn a_region_that_lacks_a_table_is_limited() {
    let mut oslo = Replica::new(1).in_region("oslo");
    oslo.run("SET cards:1 4111");
    let script = "redis.call('INCR', KEYS[1]) return redis.call('GET', KEYS[2])";
    assert_eq!(oslo.run(&format!("WITH ID r EVAL \"{script}\" 2 n cards:1")), "4111");
    oslo.tables = placed(&[("cards", "rome")]);
    assert!(oslo.run("WITH ID r INCR n").starts_with("NOPERM"));
}

#[test]
fn an_earlier_release_can_read_the_stored_reply() {
    let mut paris = Replica::new(1).at_level(Level::CONSENSUS);
    paris.run("WITH ID r INCR n");
    let mut encoded = Vec::new();
    Reply::Int(1).encode(&mut encoded);
    assert_eq!(paris.reply(&[b"WITH", b"RAWKEYS", b"GET", b"n\0id\0r"]), Reply::Bulk(encoded.into()));
    assert_eq!(forward(&mut paris, &["INCR n"]), "1");
    assert!(transact(&mut paris, &["WITH ID t MULTI", "INCR n"]).contains("format level 14"));
}

#[test]
fn a_transaction_with_an_id_is_executed_once_wherever_it_is_retried() {
    let mut paris = Replica::new(1);
    let on_multi = ["WITH ID r MULTI", "INCR a", "PING", "INCRBY b 5"];
    let on_command = ["MULTI", "INCR a", "PING", "WITH ID r INCRBY b 5"];
    for lines in [on_multi, on_multi, on_command] {
        assert_eq!(transact(&mut paris, &lines), "[1 PONG 5]");
    }
    assert_eq!((forward(&mut paris, &["INCR a", "INCRBY b 5"]), paris.journal.len()), ("[1 5]".to_owned(), 1));
    assert!(forward(&mut paris, &["INCR a", "GET c"]).starts_with("NOPERM"));
    assert!(transact(&mut paris, &["WITH ID r MULTI", "INCR a"]).contains("with other commands"));
    assert_eq!(transact(&mut paris, &["MULTI", "INCR a"]), "[2]", "the next transaction has no id");
}

#[test]
fn a_transaction_that_a_watched_key_has_stopped_may_be_tried_again() {
    let mut paris = Replica::new(1);
    assert_eq!(transact(&mut paris, &["WATCH a", "SET a 1", "WITH ID r MULTI", "INCR a"]), "nil");
    assert_eq!(transact(&mut paris, &["WATCH a", "WITH ID r MULTI", "INCR a"]), "[2]");
}

#[test]
fn a_transaction_whose_id_cannot_be_kept_is_not_executed() {
    let mut paris = Replica::new(1);
    assert!(transact(&mut paris, &["WITH ID a MULTI", "WITH ID b INCR n"]).starts_with("EXECABORT"));
    assert!(transact(&mut paris, &["WITH ID a MULTI", "INCR n", "PUBLISH news n"]).contains("PUBLISH"));
    assert_eq!((paris.run("EXEC"), paris.journal.len()), ("ERR EXEC without MULTI".to_owned(), 0));
}

#[test]
fn an_id_that_would_name_another_internal_key_is_refused() {
    let mut paris = Replica::new(1);
    for id in [b"locks\0".as_slice(), b"a\0stranded\0", b"global\0", b"id\0a", b"\x010123456789abcdef"] {
        assert!(show(&paris.reply(&[b"WITH", b"ID", id, b"INCR", b"n"])).contains("reserved"), "{id:?}");
    }
    assert_eq!(paris.reply(&[b"WITH", b"ID", b"\0\xff\0", b"INCR", b"n"]), Reply::Int(1));
}

#[test]
fn a_stored_reply_knows_the_keys_that_it_may_show() {
    let declared = "EVAL \"redis.call('INCR', KEYS[1]) return redis.call('GET', KEYS[2])\" 2 n secret";
    let undeclared = format!("EVAL \"{SCRIPT}\" 1 n");
    for (level, commands, expected) in [
        (Level::LIFECYCLE, vec!["INCR n", "GET secret"], [true, false]),
        (Level::LIFECYCLE, vec![declared], [true, false]),
        (Level::LIFECYCLE, vec!["MSET n 1 secret 2"], [false, false]),
        (Level::LIFECYCLE, vec![undeclared.as_str()], [true, true]),
        (Level::LIFECYCLE, vec!["INCR n", "KEYS s*"], [true, true]),
        (Level::CONSENSUS, vec![declared], [true, true]),
        (Level::CONSENSUS, vec!["INCR n"], [false, false]),
    ] {
        let mut paris = Replica::new(1).at_level(level);
        paris.run("SET secret 4111");
        forward(&mut paris, &commands);
        let Reply::Bulk(stored) = paris.reply(&[b"WITH", b"RAWKEYS", b"GET", b"n\0id\0r"]) else {
            panic!("{commands:?} has stored no reply");
        };
        let may_show = |key: &str| may_show_erased(stored.clone(), &|hash| *hash == hash_of(key.as_bytes()));
        assert_eq!(["secret", "other"].map(may_show), expected, "{commands:?}");
    }
}

#[test]
fn a_reply_with_undeclared_keys_is_withheld_after_a_change_of_placement() {
    let mut oslo = Replica::new(1).in_region("oslo");
    oslo.run("SET cards:1 4111");
    let request = "WITH ID r EVAL \"redis.call('INCR', KEYS[1]) return redis.call('GET', 'cards:1')\" 1 n";
    assert_eq!(oslo.run(request), "4111");
    oslo.tables = placed(&[("cards", "rome")]);
    assert!(oslo.run(request).starts_with("NOPERM"));
}

#[test]
fn a_limited_client_gets_no_text_that_an_earlier_release_has_stored() {
    let mut paris = Replica::new(1).at_level(Level::CONSENSUS);
    paris.run("SET secret 4111");
    paris.run(&format!("WITH ID r EVAL \"{SCRIPT}\" 1 n"));
    paris.run("WITH ID r INCR m");
    for level in [Level::CONSENSUS, Level::LIFECYCLE] {
        paris = paris.at_level(level);
        assert!(forward(&mut paris, &["INCR n"]).starts_with("NOPERM"));
        assert_eq!(forward(&mut paris, &["INCR m"]), "1");
    }
}
