use std::collections::BTreeMap;
use std::sync::Arc;

use lc_core::{Level, NodeId};
use lc_policy::{Homes, Policy, Table, Tables};

use super::{Keyless, Scope};
use crate::testing::{Replica, words};
use crate::{Error, Reply, commands};

/// Consensus tables by name and home. A replica of the tests is the primary of oslo.
fn homed(tables: &[(&str, &str)]) -> Tables {
    let table = |&(name, home): &(&str, &str)| {
        let policy = Policy::from_words([("writers", format!("consensus({home})").as_str())]).expect("valid");
        Table { name: name.to_owned(), version: 1, policy, placement_version: 0, target: None }
    };
    let nodes = [("oslo", 0), ("rome", 2), ("bern", 3)].map(|(region, id)| (region.to_owned(), NodeId(id)));
    let homes = Homes { nodes: BTreeMap::from(nodes), ..Homes::default() };
    Tables::new(1, tables.iter().map(table).collect()).at_level(Level::NEWEST).with_homes(homes)
}

fn oslo(tables: &[(&str, &str)]) -> Replica {
    let mut oslo = Replica::new(0).under(Arc::new(homed(tables)));
    oslo.regions = 3;
    oslo
}

fn run_all(replica: &mut Replica, lines: &[&str]) -> String {
    lines.iter().fold(String::new(), |_, line| replica.run(line))
}

#[test]
fn a_listing_covers_only_the_tables_that_its_pattern_can_match() {
    let tables = homed(&[("default", "oslo"), ("jobs", "rome"), ("journal", "rome"), ("db1", "bern")]);
    for (line, expected) in [
        ("KEYS *", "default jobs journal"),
        ("DBSIZE", "default jobs journal"),
        ("KEYS job*", "default jobs"),
        ("KEYS jobs:*", "jobs"),
        ("KEYS cache:*", "default"),
        ("KEYS db*", "default"),
        ("SCAN 0 MATCH jobs:* MATCH db1:a*", "db1"),
        ("SCAN 0 COUNT 5", "default jobs journal"),
    ] {
        let words = words(line);
        let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        let command = commands::find(words[0]).expect("a command");
        let Some(Keyless::Listing(scope)) = Keyless::of(command, &words[1..]) else { panic!("{line}") };
        let mut names: Vec<&str> = scope.tables(&tables).map(|table| table.name.as_str()).collect();
        names.sort_unstable();
        assert_eq!(names.join(" "), expected, "{line}");
    }
    assert_eq!(Scope::AllDatabases.tables(&tables).count(), 4);
}

#[test]
fn a_listing_asks_each_primary_once_and_then_runs_here() {
    let mut oslo = oslo(&[("default", "rome"), ("jobs", "rome"), ("orders", "bern")]);
    let answer = || Ok(Some(Reply::Array(Vec::new())));
    for (line, reply) in [("KEYS *", "[]"), ("DBSIZE", "0"), ("RANDOMKEY", "nil"), ("SCAN 0", "[0 []]")] {
        oslo.forwarded = vec![answer(), Err(Error::Later), answer(), Err(Error::Later)];
        assert!(oslo.run(line).starts_with("LATER") && oslo.run(line).starts_with("LATER"), "{line}");
        assert_eq!(oslo.run(line), reply);
        assert!(oslo.forwarded.is_empty(), "{line}");
    }
    oslo.forwarded = vec![Err(Error::NoHome("unreachable".to_owned()))];
    assert!(oslo.run("KEYS *").starts_with("NOHOME"));
    oslo.forwarded = vec![Err(Error::Later)];
    assert_eq!(oslo.run("WITH READ eventual KEYS *"), "[]");
}

#[test]
fn a_script_uses_undeclared_keys_of_the_tables_that_share_its_primary_and_dials() {
    let mut oslo = oslo(&[("default", "oslo"), ("jobs", "oslo"), ("orders", "rome")]);
    let script = |key: &str, declared: &str| format!("EVAL \"return redis.call('INCR', '{key}')\" {declared}");
    for (key, declared) in [("a", "0"), ("jobs:1", "0"), ("b", "1 jobs:2")] {
        oslo.promised = None;
        assert_eq!(oslo.run(&script(key, declared)), "1", "{key}");
        assert!(oslo.promised.is_some(), "the write of {key} waits for a majority");
    }
    assert!(oslo.run(&script("orders:1", "0")).contains("declare one of that table's keys"));
    assert_eq!([(); 2].map(|()| oslo.run(&format!("WITH ID r {}", script("a", "0")))), ["2", "2"]);
}

#[test]
fn a_flush_in_a_transaction_or_script_is_one_entry_at_the_primary() {
    for flush in [
        &["MULTI", "FLUSHDB", "SET c 1", "EXEC"][..],
        &["MULTI", "FLUSHALL", "SET c 1", "EXEC"],
        &["EVAL \"redis.call('FLUSHALL') redis.call('SET', 'c', 1)\" 0"],
    ] {
        let mut oslo = oslo(&[("default", "oslo"), ("jobs", "oslo")]);
        oslo.run("MSET a 1 jobs:1 1");
        oslo.promised = None;
        run_all(&mut oslo, flush);
        assert!(oslo.promised.is_some() && oslo.journal.len() == 2, "{flush:?}");
        assert_eq!(oslo.run("WITH READ eventual KEYS *"), "[c]", "{flush:?}");
    }
}

#[test]
fn a_single_server_flushes_with_one_op() {
    for flush in [&["FLUSHALL"][..], &["FLUSHDB"], &["MULTI", "FLUSHALL", "EXEC"]] {
        let tables = homed(&[("default", "oslo")]);
        let homes = Homes { is_single_node: true, ..tables.homes().clone() };
        let mut oslo = Replica::new(0).under(Arc::new(tables.with_homes(homes)));
        oslo.run("MSET a 1 b 2");
        run_all(&mut oslo, flush);
        assert!(matches!(oslo.journal[1].ops[..], [lc_crdt::Op::Clear { .. }]), "{flush:?}");
    }
}

#[test]
fn a_flush_over_several_primaries_is_refused_with_its_whole_transaction() {
    let mut oslo = oslo(&[("default", "oslo"), ("orders", "rome")]);
    oslo.run("SET a 1");
    assert!(run_all(&mut oslo, &["MULTI", "FLUSHDB", "SET c 1", "EXEC"]).starts_with("CROSSHOME"));
    for call in ["'FLUSHDB'", "'DBSIZE'", "'KEYS', '*'"] {
        assert!(oslo.run(&format!("EVAL \"return redis.call({call})\" 0")).starts_with("CROSSHOME"), "{call}");
    }
    assert_eq!(oslo.run("EVAL \"return redis.call('KEYS', 'a*')\" 0"), "[a]");
    assert_eq!(oslo.journal.len(), 1);
}
