//! Concurrent writes converge on a value that their clients wanted.

use lc_core::Level;
use lc_db::Reply;
use lc_db::testing::{Replica, settle};
use proptest::collection::{btree_map, vec};
use proptest::prelude::{any, proptest};
use proptest::sample::select;
use serde_json::{Value, json};

/// Three regions that have all applied these commands.
fn regions(before: &[&str]) -> [Replica; 3] {
    let mut regions = [1, 2, 3].map(Replica::new);
    before.iter().for_each(|line| run(&mut regions[0], line));
    settle(&mut regions.each_mut());
    regions
}

fn run(replica: &mut Replica, line: &str) {
    let reply = replica.reply(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    assert!(!matches!(reply, Reply::Error(_)), "{line}: {reply:?}");
}

fn document(replica: &mut Replica) -> Value {
    match replica.reply(&[b"JSON.GET", b"k"]) {
        Reply::Bulk(text) => serde_json::from_slice(&text).unwrap(),
        _ => Value::Null,
    }
}

/// The commands that create a key of each type, and one that changes a part of it.
const TYPES: [(&[&str], &str); 14] = [
    (&["SET k 5"], "INCR k"),
    (&["SET k text"], "APPEND k more"),
    (&["SET k text"], "SETBIT k 3 1"),
    (&["PFADD k a"], "PFADD k b"),
    (&["HSET k a 1"], "HSET k b 2 c 3"),
    (&["HSET k a 1"], "HINCRBY k a 2"),
    (&["SADD k a"], "SADD k b"),
    (&["ZADD k 1 a"], "ZINCRBY k 1 a"),
    (&["GEOADD k 2 48 paris"], "GEOADD k 12 41 rome"),
    (&["RPUSH k a"], "RPUSH k b"),
    (&["RPUSH k a"], "LSET k 0 b"),
    (&["XADD k * a 1", "XGROUP CREATE k g 0"], "XREADGROUP GROUP g c STREAMS k >"),
    (&["XADD k * a 1"], "XADD k * b 2"),
    (&[r#"JSON.SET k $ {"a":1}"#], "JSON.NUMINCRBY k $.a 1"),
];

/// A key with an expiry in 100 s, and the command that changes it.
fn expiring(kind: usize) -> ([Replica; 3], &'static str) {
    let (creation, change) = TYPES[kind];
    (regions(&[creation, &["EXPIRE k 100"]].concat()), change)
}

#[test]
fn a_concurrent_choice_of_expiry_wins_against_a_partial_write() {
    // APPEND writes the whole string, with its expiry.
    for kind in (0..TYPES.len()).filter(|kind| !TYPES[*kind].1.starts_with("APPEND")) {
        for (choice, ttl) in [("EXPIRE k 10", "10"), ("PERSIST k", "-1"), ("SET k new", "-1")] {
            let (mut regions, change) = expiring(kind);
            run(&mut regions[0], choice);
            run(&mut regions[1], change);
            settle(&mut regions.each_mut());
            assert_eq!(regions[2].run("TTL k"), ttl, "{choice} || {change}");
        }
    }
}

#[test]
fn a_key_that_is_created_after_its_expiry_does_not_inherit_it() {
    let (mut regions, change) = expiring(0);
    run(&mut regions[0], change);
    regions.iter_mut().for_each(|region| region.now_ms += 101_000);
    run(&mut regions[1], "INCR k");
    settle(&mut regions.each_mut());
    assert_eq!([regions[2].run("INCRBY k 0"), regions[2].run("TTL k")], ["2", "-1"]);
}

#[test]
fn entries_of_level_14_keep_their_meaning() {
    let mut regions = [1, 2].map(|id| Replica::new(id).at_level(Level::LIFECYCLE));
    run(&mut regions[0], r#"JSON.SET k $ {"l":[{"a":1,"b":2},10]}"#);
    run(&mut regions[0], "EXPIRE k 100");
    settle(&mut regions.each_mut());
    run(&mut regions[0], "DEL k");
    run(&mut regions[1], "JSON.SET k $.l[0].a 3");
    run(&mut regions[1], "JSON.NUMINCRBY k $.l[1] 1");
    let mut upgraded = Replica::new(3);
    settle(&mut regions.each_mut());
    regions.iter().for_each(|region| upgraded.pull(region));
    assert_eq!((document(&mut upgraded), upgraded.run("TTL k")), (json!({"l": [{"a": 3}, 1]}), "-1".to_owned()));
}

const ELEMENTS: &str = r#"JSON.SET k $ {"l":[{"id":1,"n":10,"tags":[{"a":1,"b":2}]},20,[30,31]]}"#;

/// Whether an element of [`ELEMENTS`] has all that it was written with.
fn is_whole(element: &Value) -> bool {
    let is_from = |value: &Value, min| value.as_i64().is_some_and(|number| number >= min);
    match element {
        Value::Object(_) => {
            let has_tags = element["tags"].as_array().is_some_and(|tags| tags.iter().all(|tag| tag["b"] == 2));
            element["id"] == 1 && is_from(&element["n"], 10) && has_tags
        }
        Value::Array(numbers) => numbers.len() >= 2 && numbers.iter().all(|number| is_from(number, 30)),
        number => is_from(number, 20),
    }
}

proptest! {
    #[test]
    fn a_key_that_always_had_an_expiry_keeps_one(
        kind in 0..TYPES.len(),
        deletion in select(&["DEL k", "FLUSHALL", "RENAME k other", "EXPIRE k 0"][..]),
        steps in vec((1..3_usize, any::<bool>()), 1..6),
    ) {
        let (mut regions, change) = expiring(kind);
        let [first, second, third] = &mut regions;
        for (writer, is_seen) in steps {
            let writer = if writer == 1 { &mut *second } else { &mut *third };
            if is_seen {
                first.pull(writer);
            }
            run(writer, change);
        }
        run(first, deletion);
        settle(&mut regions.each_mut());
        for region in &mut regions {
            assert!(["100", "-2"].contains(&region.run("TTL k").as_str()), "{deletion} || {change}");
        }
    }

    #[test]
    fn patches_of_different_leaves_commute(
        before in select(vec![&[][..], &["JSON.SET k $ {}"], &[r#"JSON.SET k $ {"o0":5,"o1":[1]}"#]]),
        leaves in btree_map((vec(0..2_u8, 0..4), 0..4_u8), (0..3_usize, any::<bool>()), 1..12),
    ) {
        let (mut regions, mut serial) = (regions(before), regions(before));
        for (number, ((objects, leaf), (writer, is_array))) in leaves.into_iter().enumerate() {
            let value = json!({format!("leaf{leaf}"): if is_array { json!([number, {"a": 1}]) } else { json!(number) }});
            let patch = objects.iter().fold(value, |inner, name| json!({format!("o{name}"): inner}));
            run(&mut regions[writer], &format!("JSON.MERGE k $ {patch}"));
            run(&mut serial[0], &format!("JSON.MERGE k $ {patch}"));
        }
        settle(&mut regions.each_mut());
        regions.iter_mut().for_each(|region| assert_eq!(document(region), document(&mut serial[0])));
    }

    #[test]
    fn patches_that_replace_one_element_commute(index in 0..3, writers in vec(0..3_usize, 2..6), is_patched in any::<bool>()) {
        let (path, first) = (format!("$.l[{index}]"), r#"JSON.SET k $ {"l":[1,[2],null]}"#);
        let (patch, reset) = (format!(r#"JSON.MERGE k {path} {{"old":1}}"#), format!("JSON.SET k {path} 7"));
        let before = if is_patched { &[first, &patch, &reset][..] } else { &[first] };
        let (mut regions, mut serial) = (regions(before), regions(before));
        for (number, writer) in writers.into_iter().enumerate() {
            let line = format!(r#"JSON.MERGE k {path} {{"m{number}":1,"inner":{{"m{number}":[2]}}}}"#);
            run(&mut regions[writer], &line);
            run(&mut serial[0], &line);
        }
        settle(&mut regions.each_mut());
        regions.iter_mut().for_each(|region| assert_eq!(document(region), document(&mut serial[0])));
    }

    #[test]
    fn an_element_survives_whole_or_not_at_all(
        removals in vec(select(&[
            "JSON.DEL k $.l[0]", "JSON.DEL k $.l[-1]", "JSON.ARRPOP k $.l 1", "JSON.ARRTRIM k $.l 1 1",
            "JSON.DEL k $.l[0].tags[0]", "JSON.CLEAR k $.l", "JSON.DEL k $.l", "DEL k",
        ][..]), 1..3),
        changes in vec((1..3_usize, select(&[
            "JSON.NUMINCRBY k $.l[0].n 1", "JSON.SET k $.l[0].tags[0].a 5", r#"JSON.MERGE k $.l[0] {"new":{"a":1}}"#,
            "JSON.NUMINCRBY k $.l[1] 1", "JSON.SET k $.l[1] 25", "JSON.ARRAPPEND k $.l[2] 32", "JSON.NUMINCRBY k $.l[2][0] 1",
        ][..])), 1..6),
    ) {
        let mut regions = regions(&[ELEMENTS]);
        removals.iter().for_each(|line| drop(regions[0].run(line)));
        changes.iter().for_each(|(writer, line)| run(&mut regions[*writer], line));
        settle(&mut regions.each_mut());
        let merged = document(&mut regions[0]);
        let elements = merged["l"].as_array().unwrap();
        assert!(elements.iter().all(is_whole), "{merged}");
        assert_eq!(regions[1].run("JSON.ARRLEN k .l"), elements.len().to_string());
    }
}
