//! Records that several regions have written concurrently, copied to a shard whose nodes have the same ids.

use lc_core::ReplicaId;
use lc_core::wire::Reader;
use lc_crdt::{Address, Kind};

use super::{Cursor, Piece, read, read_cell};
use crate::quotas::Holder;
use crate::testing::{Replica, merging, settle};
use crate::{RecordAccess, Reply, View};

fn shard(regions: [&'static str; 2]) -> [Replica; 2] {
    std::array::from_fn(|at| {
        let replica = Replica::new(at as u16 + 1).in_region(regions[at]).under(merging(&[("all", "siblings")]));
        let holder = |other: usize| Holder {
            replica: ReplicaId(other as u16 + 1),
            region: regions[other].to_owned(),
            is_local: other == at,
            rtt_ms: Some(1),
            is_read_only: false,
        };
        replica.quotas.set_holders(vec![holder(0), holder(1)]);
        replica
    })
}

/// Paris and Tokyo, after they have run their commands concurrently.
fn source(commands: [&str; 2]) -> [Replica; 2] {
    let mut nodes = shard(["paris", "tokyo"]);
    for (node, commands) in nodes.iter_mut().zip(commands) {
        for line in commands.split_terminator("; ") {
            assert!(!node.run(line).starts_with("ERR"), "{line}");
        }
    }
    settle(&mut nodes.each_mut());
    nodes
}

fn view(node: &Replica) -> View<'_> {
    View::new(&node.rows, 0, 0).with_quotas(Some(&node.quotas))
}

fn write(node: &mut Replica, piece: &Piece) {
    let mut bytes = Vec::new();
    piece.encode(&mut bytes);
    let piece = Piece::decode(&mut Reader::new(bytes.into())).unwrap();
    node.write(&mut |txn| txn.write_portable(&piece).map(|()| Reply::OK)).unwrap();
}

/// Tokyo and Paris, where the copy has replaced a counter.
fn copy(from: &Replica, key: &str, bytes_max: usize) -> [Replica; 2] {
    let (mut nodes, mut next) = (shard(["tokyo", "paris"]), Some(Cursor::default()));
    nodes[0].run(&format!("INCR {key}"));
    while let Some(cursor) = next {
        let (piece, rest) = read(&view(from), key.as_bytes(), cursor, bytes_max).unwrap();
        write(&mut nodes[0], &piece);
        next = rest;
    }
    settle(&mut nodes.each_mut());
    nodes
}

#[test]
fn every_type_reads_the_same_in_pieces_of_any_size() {
    for (writes, reads) in [
        (["", ""], "EXISTS k"),
        (["SET k a", "SET k b PX 9000"], "GET k"),
        (["INCRBY k 5; PEXPIRE k 9000", "INCRBYFLOAT k 0.5"], "GET k; INCRBYFLOAT k 1"),
        (["HSET k a 1 b 2; HPEXPIRE k 9000 FIELDS 2 a b", "HINCRBY k a 4; HSET k b 3"], "HPEXPIRETIME k FIELDS 2 a b"),
        (["HSET k a 1 b 2; PEXPIRE k 9000", "HINCRBY k a 4"], "HGETALL k"),
        (["SADD k a b", "SADD k b c"], "SMEMBERS k"),
        (["ZADD k 1 a 2 b", "ZINCRBY k 5 a"], "ZRANGE k 0 -1 WITHSCORES"),
        (["RPUSH k a b; LINSERT k AFTER a c", "LPUSH k d"], "LRANGE k 0 -1"),
        (["SETBIT k 3 1", "SETBIT k 9 1"], "BITCOUNT k; SETBIT k 9 0; BITCOUNT k"),
        (["PFADD k a b c d e f g h", "PFADD k h i j k l m n o"], "PFCOUNT k"),
        (["XADD k 1 a b; XADD k 7 c d; XDEL k 7", "XADD k 3 e f; XDEL k 3"], "XRANGE k - +; XADD k 5 g h"),
        (["JSON.SET k $ [1,[2]]; JSON.NUMINCRBY k $[0] 4; JSON.ARRAPPEND k $[1] 3", ""], "JSON.GET k"),
        (["SET k a", "SADD k b"], "TYPE k"),
    ] {
        for bytes_max in [1, 1 << 20] {
            let [mut from, _] = source(writes);
            let [_, mut to] = copy(&from, "k", bytes_max);
            for line in reads.split("; ").chain(["PEXPIRETIME k"]) {
                assert_eq!(to.run(line), from.run(line), "{writes:?}: {line}");
            }
        }
    }
}

#[test]
fn concurrent_strings_stay_siblings() {
    let [mut from, _] = source(["SET all:k first", "SET all:k second"]);
    let [mut to, _] = copy(&from, "all:k", 1 << 20);
    assert_eq!(to.run("GET all:k"), from.run("GET all:k"));
    assert!(["first", "second"].iter().all(|value| to.run("SIBLINGS all:k").contains(value)));
}

#[test]
fn a_consumer_group_neither_repeats_nor_skips_an_entry_after_two_moves() {
    const READ: &str = "XREADGROUP GROUP g me STREAMS k >";
    let [from, _] = source([&format!("XADD k 5 a b; XGROUP CREATE k g 0; {READ}; XADD k 6 c d"), "XADD k 2 e f"]);
    let [_, mut paris] = copy(&copy(&from, "k", 1)[1], "k", 1);
    assert_eq!(paris.run(READ), "[[k [[2-0 [e f]] [6-0 [c d]]]]]");
    assert_eq!(paris.run("XPENDING k g"), "[3 2-0 6-0 [[me 3]]]");
}

#[test]
fn quota_shares_stay_in_their_regions() {
    let [from, _] = source(["QUOTA.CREATE k 10; QUOTA.RESERVE k 3", ""]);
    let [mut tokyo, mut paris] = copy(&copy(&from, "k", 1)[0], "k", 1);
    assert!(paris.run("QUOTA.RESERVE k 3").contains("has 2 of the 7"));
    assert_eq!(tokyo.run("QUOTA.RESERVE k 5"), "2");
}

#[test]
fn a_changed_field_keeps_its_expiry_and_a_removed_one_disappears() {
    let [mut from, _] = source(["HSET k a 1 b 2; HPEXPIRE k 9000 FIELDS 1 a", ""]);
    let [mut to, _] = copy(&from, "k", 1);
    for (line, field) in [("HINCRBY k a 1", "a"), ("HDEL k b", "b")] {
        from.run(line);
        let at = Address { key: "k".into(), kind: Kind::Hash, field: field.into() };
        write(&mut to, &read_cell(&view(&from), &at).unwrap().unwrap());
    }
    for line in ["HGETALL k", "HPEXPIRETIME k FIELDS 1 a"] {
        assert_eq!(to.run(line), from.run(line));
    }
}

#[test]
fn a_context_names_the_same_values_after_two_moves() {
    for writes in [
        ["SET k a", ""],
        ["SET k a", "SET k b"],
        ["INCR k", "INCR k"],
        ["SET k 1; INCR k", "INCR k"],
        ["SETBIT k 1 1; SETBIT k 90000 1", "SETBIT k 2 1"],
        ["SET k a; SETBIT k 20 1", "SETBIT k 21 1"],
        ["PFADD k a b", "PFADD k c"],
    ] {
        let [mut from, _] = source(writes);
        let context = from.run("CONTEXT k");
        let [between, _] = copy(&from, "k", 1);
        let [mut to, mut other] = copy(&between, "k", 1);
        assert_eq!(to.run("CONTEXT k"), context, "{writes:?}");
        assert_eq!(other.run(&format!("SET k new IFCONTEXT {context}")), "OK", "{writes:?}");
    }
}
