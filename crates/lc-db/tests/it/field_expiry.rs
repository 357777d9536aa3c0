//! Hash fields that expire, before and after their rows are removed.

use lc_db::testing::{Replica, merging, settle};
use lc_db::{Removable, Reply};

fn expect(replica: &mut Replica, lines: &[(&str, &str)]) {
    for (line, reply) in lines {
        assert_eq!(replica.run(line), *reply, "{line}");
    }
}

fn remove_due(replica: &mut Replica, is_final: bool) {
    let removable = Removable { until_ms: replica.now_ms, is_final: &|_, _| is_final };
    let removed =
        lc_db::RecordAccess::write(replica, &mut |txn| txn.remove_due_fields(b"h", &removable, 100).map(Reply::count));
    removed.expect("removing fields cannot be refused");
}

#[test]
fn an_expired_field_is_gone_for_every_command() {
    let mut replica = Replica::new(1);
    expect(&mut replica, &[("HSET h stays 1", "1"), ("HSETEX h PX 10 FIELDS 3 f 5 g 5 i 5", "1")]);
    replica.now_ms += 10;
    let lines = [
        ("HGET h f", "nil"),
        ("HMGET h f stays", "[nil 1]"),
        ("HLEN h", "1"),
        ("HKEYS h", "[stays]"),
        ("HSCAN h 0 NOVALUES", "[0 [stays]]"),
        ("HRANDFIELD h 9", "[stays]"),
        ("HTTL h FIELDS 1 f", "[-2]"),
        ("HPERSIST h FIELDS 1 f", "[-2]"),
        ("HDEL h f", "0"),
        ("HINCRBY h f 1", "1"),
        ("HSET h g 1", "1"),
        ("HSETEX h KEEPTTL FIELDS 1 i 1", "1"),
        ("HTTL h FIELDS 3 f g i", "[-1 -1 -1]"),
    ];
    expect(&mut replica, &lines);
}

#[test]
fn a_hash_ends_with_its_last_field_and_leaves_no_rows() {
    let mut replica = Replica::new(1);
    for key in ["h", "other"] {
        replica.run(&format!("HSETEX {key} PX 10 FIELDS 2 f 1 g 2"));
        replica.run(&format!("EXPIRE {key} 100"));
    }
    replica.now_ms += 10;
    let lines = [("EXISTS h", "0"), ("KEYS *", "[]"), ("SADD other m", "1"), ("TTL other", "-1"), ("DEL other", "1")];
    expect(&mut replica, &lines);
    remove_due(&mut replica, false);
    assert!(!replica.rows.is_empty(), "another region may still renew the fields");
    remove_due(&mut replica, true);
    assert!(replica.rows.is_empty());
}

#[test]
fn increments_and_copies_keep_the_expiry_and_hset_removes_it() {
    for key in ["typed", "lww:h"] {
        let mut replica = Replica::new(1).under(merging(&[("lww", "lww")]));
        replica.run(&format!("HSETEX {key} EX 100 FIELDS 2 f 1 g 1"));
        replica.run(&format!("HINCRBY {key} f 1"));
        replica.run(&format!("HSET {key} g 2"));
        replica.run(&format!("RENAME {key} h"));
        expect(&mut replica, &[("HTTL h FIELDS 2 f g", "[100 -1]"), ("TTL h", "-1"), ("PERSIST h", "0")]);
        replica.now_ms += 100_000;
        remove_due(&mut replica, true);
        assert_eq!((replica.run("HKEYS h").as_str(), replica.rows.len()), ("[g]", 2));
    }
}

#[test]
fn a_field_that_is_created_again_does_not_inherit_a_concurrent_expiry() {
    let (mut a, mut b) = (Replica::new(1), Replica::new(2));
    a.run("HSET h f 1 g 1");
    b.pull(&a);
    a.run("HDEL h f");
    b.run("HEXPIRE h 100 FIELDS 1 f");
    settle(&mut [&mut a, &mut b]);
    expect(&mut a, &[("HINCRBY h f 1", "1"), ("HTTL h FIELDS 1 f", "[-1]")]);
}

#[test]
fn the_earlier_of_two_concurrent_times_removes_nothing() {
    let (mut a, mut b) = (Replica::new(1), Replica::new(2));
    a.run("HSET h f 1");
    b.pull(&a);
    a.run("HEXPIRE h 1 FIELDS 1 f");
    b.run("HEXPIRE h 2 FIELDS 1 f");
    settle(&mut [&mut a, &mut b]);
    a.now_ms += 1000;
    remove_due(&mut a, true);
    assert_eq!(a.run("HGET h f"), "1");
    a.now_ms += 1000;
    remove_due(&mut a, true);
    assert!(a.rows.is_empty());
}
