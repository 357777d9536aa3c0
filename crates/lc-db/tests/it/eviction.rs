//! A deletion in a cache table leaves no fragment of a value, in any order of delivery.

use std::sync::Arc;

use lc_core::Level;
use lc_crdt::{KeyRows, join};
use lc_db::testing::{Replica, settle};
use lc_db::{RecordAccess, Reply};
use lc_policy::{Policy, Table, Tables};

fn tables(level: Level) -> Arc<Tables> {
    let policy = Policy::from_words([("cache", "lru(1MB)")]).unwrap();
    let table = Table { name: "c".to_owned(), version: 1, policy, placement_version: 0, target: None };
    Arc::new(Tables::new(1, vec![table]).at_level(level))
}

fn replicas(level: Level) -> [Replica; 2] {
    [1, 2].map(|id| Replica::new(id).under(tables(level)))
}

#[test]
fn a_concurrent_change_is_hidden_by_entries_and_by_a_join_alike() {
    for (create, change) in [
        ("HSET c:k a 1 b 2", "HSET c:k c 3"),
        ("SET c:k 100", "INCR c:k"),
        ("RPUSH c:k a b", "RPUSH c:k c"),
        ("PFADD c:k a", "PFADD c:k b"),
    ] {
        let [mut paris, mut tokyo] = replicas(Level::NEWEST);
        paris.run(create);
        tokyo.pull(&paris);
        // The other region's clock is behind.
        paris.now_ms += 400;
        assert_eq!([paris.run("DEL c:k"), paris.run("DEL c:k")], ["1", "0"]);
        tokyo.run(change);
        tokyo.run("EXPIRE c:k 1000");
        let rows = [&paris, &tokyo].map(|it| KeyRows::read(&it.rows, b"c:k", usize::MAX).unwrap());
        let joined = join(b"c:k", &[(&paris.vector, &rows[0]), (&tokyo.vector, &rows[1])]).unwrap();
        assert!(!lc_db::View::new(&joined, tokyo.now_ms, 0).exists(b"c:k").unwrap(), "{change}");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!(paris.rows.digest(), tokyo.rows.digest());
        assert_eq!([paris.run("EXISTS c:k"), tokyo.run("EXISTS c:k")], ["0", "0"], "{change}");
        assert_eq!([tokyo.run("INCR c:k"), tokyo.run("TTL c:k")], ["1", "-1"]);
    }
}

#[test]
fn only_a_value_without_a_base_leaves_a_tombstone_which_is_cleared_without_an_event() {
    for (created_at, deleted_at, create, has_marker) in [
        (Level::CONSENSUS, Level::NEWEST, "SADD c:k a", true),
        (Level::CONSENSUS, Level::NEWEST, "SET c:k 1", false),
        (Level::NEWEST, Level::NEWEST, "SADD c:k a", false),
        (Level::CONSENSUS, Level::CONSENSUS, "SADD c:k a", false),
    ] {
        let [mut paris, _] = replicas(created_at);
        paris.run(create);
        paris = paris.under(tables(deleted_at));
        paris.run("DEL c:k");
        assert_eq!(!paris.rows.is_empty(), has_marker);
        paris.now_ms += 1000;
        paris.write(&mut |txn| txn.remove_due(b"c:k").map(|()| Reply::OK)).unwrap();
        assert!(paris.rows.is_empty());
        assert!(paris.journal[2..].iter().flat_map(|entry| &entry.ops).all(lc_db::is_bookkeeping));
    }
}
