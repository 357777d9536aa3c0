use std::sync::Arc;

use lc_core::Level;
use lc_policy::{Policy, Table, Tables};

use crate::testing::{Replica, settle};
use crate::{Error, Reply};

/// Runs a script with these keys and arguments, and shows its reply.
fn eval(replica: &mut Replica, script: &str, keys: &str, arguments: &str) -> String {
    let count = keys.split_whitespace().count();
    replica.run(&format!("EVAL \"{script}\" {count} {keys} {arguments}"))
}

#[test]
fn a_script_is_one_write_and_other_regions_get_what_it_did() {
    let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
    let script =
        "redis.call('SET', KEYS[1], ARGV[1]) redis.call('INCRBY', KEYS[2], 5) return redis.call('GET', KEYS[2])";
    assert_eq!(eval(&mut paris, script, "a n", "x"), "5");
    assert_eq!(paris.journal.len(), 1);
    settle(&mut [&mut paris, &mut tokyo]);
    assert_eq!((tokyo.run("GET a"), tokyo.run("GET n")), ("x".into(), "5".into()));
}

#[test]
fn a_lock_is_released_by_its_owner_only() {
    let mut paris = Replica::new(1);
    let release = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";
    paris.run("SET lock mine NX PX 5000");
    assert_eq!(eval(&mut paris, release, "lock", "other"), "0");
    assert_eq!(eval(&mut paris, release, "lock", "mine"), "1");
    assert_eq!(paris.run("EXISTS lock"), "0");
}

#[test]
fn an_error_that_is_not_caught_undoes_everything() {
    let mut paris = Replica::new(1);
    paris.run("SET s text");
    let failing = "redis.call('SET', KEYS[1], 1) return redis.call('INCR', KEYS[2])";
    assert_eq!(eval(&mut paris, failing, "a s", ""), "ERR value is not an integer or out of range");
    assert_eq!((paris.run("EXISTS a"), paris.journal.len()), ("0".into(), 1));
    // An error that is an answer undoes nothing.
    let answering = "redis.call('SET', KEYS[1], 1) return redis.pcall('INCR', KEYS[2])";
    assert_eq!(eval(&mut paris, answering, "a s", ""), "ERR value is not an integer or out of range");
    assert_eq!(paris.run("EXISTS a"), "1");
    assert_eq!(eval(&mut paris, "return redis.error_reply('MINE not now')", "", ""), "MINE not now");
    assert!(eval(&mut paris, "redis.call('SET', KEYS[1], 2) while true do end", "a", "").contains("after 5000 ms"));
    assert_eq!(paris.run("GET a"), "1");
}

#[test]
fn replies_are_those_of_the_older_protocol() {
    let mut paris = Replica::new(1);
    paris.run("HSET h f v g w");
    paris.run("ZADD z 1.5 m");
    assert_eq!(eval(&mut paris, "return redis.call('HGETALL', KEYS[1])", "h", ""), "[f v g w]");
    assert_eq!(eval(&mut paris, "return redis.call('ZRANGE', KEYS[1], 0, -1, 'WITHSCORES')", "z", ""), "[m 1.5]");
    assert_eq!(eval(&mut paris, "return redis.call('GET', 'none') == false", "", ""), "1");
    assert_eq!(eval(&mut paris, "return redis.call('TIME')", "", ""), "[1000 0]");
    assert_eq!(eval(&mut paris, "return type(redis.call('TYPE', KEYS[1]).ok)", "h", ""), "string");
}

#[test]
fn a_script_may_not_call_everything() {
    let mut paris = Replica::new(1);
    for (script, refusal) in [
        ("redis.call('MULTI')", "ERR This Redis command is not allowed from script: multi"),
        ("redis.call('EVAL', 'return 1', 0)", "ERR This Redis command is not allowed from script: eval"),
        ("redis.call('ROLE')", "ERR This Redis command is not allowed from script: role"),
        ("redis.call('GET')", "ERR Wrong number of args calling Redis command from script"),
        ("return (", "ERR Error compiling script (new function): user_script:1:"),
    ] {
        let reply = eval(&mut paris, script, "", "");
        assert!(reply.starts_with(refusal), "{script}: {reply}");
    }
    assert!(eval(&mut paris, "redis.call('FOO')", "", "").starts_with("ERR unknown command 'FOO'"));
    assert_eq!(paris.run("EVAL \"return 1\" 2 a"), "ERR Number of keys can't be greater than number of args");
    assert_eq!(paris.run("EVAL \"return 1\" -1"), "ERR Number of keys can't be negative");
    assert_eq!(paris.run("EVAL \"return 1\" x"), "ERR value is not an integer or out of range");
}

#[test]
fn a_script_that_only_reads_says_so() {
    let mut paris = Replica::new(1);
    paris.run("SET a 1");
    assert_eq!(paris.run("EVAL_RO \"return redis.call('GET', KEYS[1])\" 1 a"), "1");
    let refusal = "ERR Write commands are not allowed from read-only scripts.";
    assert_eq!(paris.run("EVAL_RO \"return redis.call('SET', KEYS[1], 2)\" 1 a"), refusal);
    assert_eq!(paris.run("GET a"), "1");
}

#[test]
fn within_a_transaction_a_script_is_a_part_of_it() {
    let mut paris = Replica::new(1);
    for line in ["MULTI", "SET a 1", "EVAL \"return redis.call('INCR', KEYS[1])\" 1 a", "EVAL \"return 3\" 0"] {
        paris.run(line);
    }
    assert_eq!((paris.run("EXEC"), paris.journal.len()), ("[OK 2 3]".into(), 1));
}

#[test]
fn keys_of_tables_with_dials_of_their_own_are_named() {
    let table = |name: &str, dials: &[(&str, &str)]| Table {
        name: name.to_owned(),
        version: 1,
        policy: Policy::from_words(dials.iter().copied()).expect("dials of a test"),
        placement_version: 0,
        target: None,
    };
    let tables = Tables::new(1, vec![table("carts", &[("merge", "siblings")]), table("plain", &[])]);
    let mut paris = Replica::new(1).under(Arc::new(tables.at_level(Level::NEWEST)));
    assert_eq!(eval(&mut paris, "return redis.call('SET', 'plain:1', 1)", "", ""), "OK");
    assert_eq!(eval(&mut paris, "return redis.call('SET', KEYS[1] .. 'x', 1)", "carts:1", ""), "OK");
    let refusal = eval(&mut paris, "return redis.call('SET', 'carts:1', 1)", "plain:1", "");
    assert_eq!(
        refusal,
        "ERR the script accesses carts:1 in table carts, which has its own dials; declare one of that table's keys in KEYS"
    );
}

#[test]
fn a_failed_part_of_a_command_ends_the_script_whatever_it_catches() {
    let mut paris = Replica::new(1);
    paris.crowded = 1;
    assert_eq!(paris.reply(&[b"EVAL", b"return 1", b"0"]), Reply::Error(Error::Later), "it runs again later");
    assert_eq!(paris.run("EVAL \"return 1\" 0"), "1");
}

#[test]
fn a_number_beyond_64_bits_is_what_redis_makes_of_it() {
    let mut paris = Replica::new(1);
    for (number, whole) in
        [("3.99", "3"), ("-3.99", "-3"), ("2^63", "-9223372036854775808"), ("-1e300", "-9223372036854775808")]
    {
        assert_eq!(paris.run(&format!("EVAL \"return {number}\" 0")), whole);
    }
}

#[test]
fn a_script_is_stopped_once_it_has_written_more_than_an_entry_holds() {
    let mut paris = Replica::new(1);
    for command in ["SET", "PUBLISH"] {
        let script = format!("local s = ('x'):rep(1e6) for i = 1, 20 do redis.pcall('{command}', 'k' .. i, s) end");
        let reply = eval(&mut paris, &script, "", "");
        assert!(reply.contains("transaction") && paris.rows.is_empty(), "{reply}");
    }
}

#[test]
fn a_script_selects_a_database_for_itself_alone() {
    let mut paris = Replica::new(1);
    let script =
        "redis.call('SELECT', 2) redis.call('SET', 'a', 1) return {redis.call('PING'), redis.call('ECHO', 'x')}";
    assert_eq!(eval(&mut paris, script, "", ""), "[PONG x]");
    assert_eq!(paris.run("MGET a db2:a"), "[nil 1]");
}

#[test]
fn a_script_that_declares_no_writes_is_held_to_it() {
    let mut paris = Replica::new(1);
    let reply = paris.reply(&[b"EVAL", b"#!lua flags=no-writes\nreturn redis.call('SET', 'a', 1)", b"0"]);
    assert_eq!(crate::testing::show(&reply), "ERR Write commands are not allowed from read-only scripts.");
}
