//! Bitmaps and HyperLogLog values: their results against models, with compactions and several regions.

use std::collections::BTreeSet;

use lc_core::Level;
use lc_db::testing::{Replica, merging, settle};
use lc_db::{Reply, command_of_patch, is_bookkeeping};
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, any, proptest};

fn bytes_of(replica: &mut Replica, key: &str) -> Vec<u8> {
    match replica.reply(&[b"GET", key.as_bytes()]) {
        Reply::Bulk(bytes) => bytes.to_vec(),
        _ => Vec::new(),
    }
}

fn set_bit(model: &mut Vec<u8>, offset: usize, value: bool) -> bool {
    model.resize(model.len().max(offset / 8 + 1), 0);
    let (byte, mask) = (&mut model[offset / 8], 0x80 >> (offset % 8));
    let old = *byte & mask != 0;
    *byte = if value { *byte | mask } else { *byte & !mask };
    old
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    /// Each region writes bits of its own, which share bytes and blocks with those of the others.
    #[test]
    fn concurrent_compactions_lose_no_bit_and_revive_none(
        steps in vec((0..3usize, 1340..1400usize, any::<bool>(), 0..100u8), 600),
    ) {
        let (mut regions, mut model) = ([1, 2, 3].map(Replica::new), Vec::new());
        for (at, index, value, chance) in steps {
            let old = set_bit(&mut model, 3 * index + at, value);
            let reply = regions[at].run(&format!("SETBIT b {} {}", 3 * index + at, u8::from(value)));
            assert_eq!(reply, u8::from(old).to_string());
            if chance == 0 {
                settle(&mut regions.each_mut());
            }
        }
        settle(&mut regions.each_mut());
        assert_eq!(bytes_of(&mut regions[0], "b"), model);
        assert!(regions[0].rows.len() < 70, "two logs and a head");
    }
}

#[test]
fn a_large_value_leaves_the_head_and_keeps_its_bytes_and_expiry() {
    let (mut a, mut b) = (Replica::new(1), Replica::new(2));
    let mut model: Vec<u8> = (0..20_000u32).map(|at| if at < 18_000 { (at * 7) as u8 } else { 0 }).collect();
    a.reply(&[b"SET", b"b", &model, b"EX", b"100"]);
    b.pull(&a);
    for (replica, offset) in [(&mut a, 13), (&mut b, 14)] {
        assert!(set_bit(&mut model, offset, false));
        assert_eq!(replica.run(&format!("SETBIT b {offset} 0")), "1");
    }
    settle(&mut [&mut a, &mut b]);
    assert_eq!(bytes_of(&mut a, "b"), model);
    assert_eq!(a.run("TTL b"), "100");
    assert!(a.rows.len() > 36, "a row for each block");
}

#[test]
fn string_commands_see_and_replace_the_bits() {
    let mut replica = Replica::new(1);
    for (line, reply) in [
        ("SET n 10", "OK"),
        ("SETBIT n 15 1", "0"),
        ("INCR n", "12"),
        ("GET n", "12"),
        ("SETBIT n 15 1", "0"),
        ("APPEND n x", "3"),
        ("SETBIT n 31 0", "0"),
        ("STRLEN n", "4"),
        ("RENAME n m", "OK"),
        ("GETRANGE m 0 2", "13x"),
        ("SETBIT fresh 1 1", "0"),
        ("SET fresh v IFCONTEXT -", "nil"),
    ] {
        assert_eq!(replica.run(line), reply, "{line}");
    }
    let before = replica.run("CONTEXT fresh");
    replica.run("SETBIT fresh 2 1");
    assert_eq!(replica.run(&format!("SET fresh v IFCONTEXT {before}")), "nil");
    let now = replica.run("CONTEXT fresh");
    assert_eq!(replica.run(&format!("RESOLVE fresh {now} A")), "1");
    assert_eq!(replica.run("GET fresh"), "A");
}

#[test]
fn writes_that_cannot_be_merged_or_stored_are_refused_and_change_nothing() {
    let mut replica = Replica::new(1).under(merging(&[("max", "max")]));
    let mut old = Replica::new(2).at_level(Level(Level::CONSENSUS.0 - 1));
    for line in ["SETBIT max:b 1 1", "PFADD max:p a"] {
        assert!(replica.run(line).contains("merge=max"), "{line}");
        assert!(old.run(line).contains("once every node"), "{line}");
    }
    assert!(replica.run("SETBIT b 67108864 1").starts_with("TOOLARGE"));
    assert!(replica.run("BITFIELD b SET u8 0 1 SET u8 67108860 1").starts_with("TOOLARGE"));
    assert!(replica.rows.is_empty() && old.rows.is_empty());
    replica.run("SET text hello");
    assert!(replica.run("PFADD text a").starts_with("WRONGTYPE Key is not a valid HyperLogLog"));
    replica.reply(&[b"SET", b"short", b"HYLL\x01\0\0\0\0\0\0\0\0\0\0\x80\x7f"]);
    assert!(replica.run("PFCOUNT short").starts_with("INVALIDOBJ"));
}

fn add(replica: &mut Replica, key: &str, elements: impl Iterator<Item = u32>) {
    for some in elements.map(|it| it.to_string()).collect::<Vec<_>>().chunks(100) {
        replica.run(&format!("PFADD {key} {}", some.join(" ")));
    }
}

#[test]
fn concurrent_additions_give_the_registers_of_the_union() {
    let [mut a, mut b, mut alone] = [1, 2, 3].map(Replica::new);
    add(&mut a, "p", 0..6000);
    add(&mut b, "p", 4000..10_000);
    add(&mut alone, "p", 0..10_000);
    settle(&mut [&mut a, &mut b]);
    let dense = bytes_of(&mut alone, "p");
    assert_eq!((bytes_of(&mut a, "p"), dense.len()), (dense.clone(), 12_304));
    let count = a.run("PFCOUNT p");
    assert!((9800..10_200).contains(&count.parse::<i32>().unwrap()), "{count}");
    a.reply(&[b"SET", b"copy", &dense]);
    assert_eq!((a.run("PFADD copy 17"), a.run("PFCOUNT copy")), ("0".to_owned(), count));
}

#[test]
fn the_commands_for_stranded_patches_repeat_their_effect() {
    let (mut source, mut target) = (Replica::new(1), Replica::new(2));
    add(&mut source, "p", 0..4000);
    for offset in 0..40 {
        source.run(&format!("BITFIELD b SET u5 {} {offset} SET u1 9000 0", 3 * offset));
    }
    let ops = source.journal.iter().flat_map(|entry| &entry.ops).filter(|op| !is_bookkeeping(op));
    let mut names = BTreeSet::new();
    for words in ops.map(|op| command_of_patch(op).expect("a patch")) {
        target.reply(&words.iter().map(AsRef::as_ref).collect::<Vec<_>>());
        names.insert(words[0].clone());
    }
    assert_eq!(names.len(), 2);
    for key in ["p", "b"] {
        assert_eq!(bytes_of(&mut target, key), bytes_of(&mut source, key), "{key}");
    }
}
