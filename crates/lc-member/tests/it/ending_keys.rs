//! How many keys have an end is known at all times: for `INFO`, which dashboards read.

use std::sync::Arc;
use std::time::Duration;

use lc_core::NodeId;
use lc_db::{Error, Expiry, Reply, Txn};
use lc_env::MemoryDisk;
use lc_member::{Member, Settings, Write};
use lc_store::MemoryStore;

use crate::fixtures::{WALL_MS, execute, flush_rows, sync_journal};

fn opened(disk: &MemoryDisk, store: &MemoryStore) -> Member {
    Member::open(Settings::new("test", NodeId(1), "here"), Arc::new(disk.clone()), Arc::new(store.clone())).unwrap()
}

#[test]
fn keys_with_an_end_are_counted_through_writes_a_refusal_and_a_restart() {
    let (disk, store) = (MemoryDisk::new(), MemoryStore::new());
    let mut member = opened(&disk, &store);
    assert_eq!(member.expiries_by_database(WALL_MS).map(|all| all[0]), Some((0, 0)));
    execute(&mut member, WALL_MS, |txn| {
        txn.set_string(b"a", b"1", Expiry::At(WALL_MS + 1_000))?;
        txn.set_string(b"b", b"1", Expiry::At(WALL_MS + 3_000))?;
        txn.set_string(b"c", b"1", Expiry::Never)
    })
    .unwrap();
    assert_eq!(member.expiries_by_database(WALL_MS).map(|all| all[0]), Some((2, 2_000)));
    let refused = execute(&mut member, WALL_MS, |txn| {
        txn.set_string(b"d", b"1", Expiry::At(WALL_MS + 9_000))?;
        Err::<(), _>(Error::Syntax)
    });
    assert_eq!(
        (refused, member.expiries_by_database(WALL_MS).map(|all| all[0])),
        (Err(Error::Syntax), Some((2, 2_000)))
    );
    execute(&mut member, WALL_MS, |txn| txn.delete(b"a").map(drop)).unwrap();
    assert_eq!(member.expiries_by_database(WALL_MS).map(|all| all[0]), Some((1, 3_000)));
    execute(&mut member, WALL_MS, |txn| txn.expire(b"c", Some(WALL_MS + 5_000))).unwrap();
    assert_eq!(member.expiries_by_database(WALL_MS).map(|all| all[0]), Some((2, 4_000)));

    assert!(sync_journal(&mut member, Duration::ZERO, &mut Vec::new()), "something was written");
    assert!(flush_rows(&mut member, true), "rows have changed");
    drop(member);
    assert_eq!(opened(&disk.reopen(), &store).expiries_by_database(WALL_MS).map(|all| all[0]), Some((2, 4_000)));
}

#[test]
fn a_store_without_counts_is_counted_while_its_keys_change() {
    let (disk, store) = (MemoryDisk::new(), MemoryStore::new());
    let mut member = opened(&disk, &store);
    let set_all = |txn: &mut Txn<'_>, prefix: &str, count: usize| {
        (0..count).try_for_each(|number| txn.set_string(format!("{prefix}{number}").as_bytes(), b"1", Expiry::Never))
    };
    let fill = &mut |txn: &mut Txn<'_>| set_all(txn, "db1:", 9000).and(set_all(txn, "", 10)).map(|()| Reply::OK);
    member.run_write(Write::immediate(WALL_MS, 1), fill).result().unwrap();
    assert!(sync_journal(&mut member, Duration::ZERO, &mut Vec::new()), "something was written");
    assert!(flush_rows(&mut member, true), "rows have changed");
    drop(member);

    // At the first format level, the checkpoint has no counts.
    let mut member = opened(&disk.reopen(), &store);
    member.tick(Duration::ZERO, WALL_MS, &mut Vec::new());
    assert_eq!(member.keys_by_database(), None);
    let change = &mut |txn: &mut Txn<'_>| {
        (0..100).try_for_each(|number| txn.delete(format!("db1:{number}").as_bytes()).map(drop))?;
        set_all(txn, "db2:", 50).map(|()| Reply::OK)
    };
    member.run_write(Write::immediate(WALL_MS, 1), change).result().unwrap();
    assert_eq!(
        member.read(WALL_MS, 1, &[], &mut |view| Ok(Reply::Int(view.key_count(1)? as i64))).0,
        Ok(Reply::Int(8900))
    );
    (1..5).for_each(|second| member.tick(Duration::from_secs(second), WALL_MS, &mut Vec::new()));
    assert_eq!(member.keys_by_database().map(|keys| keys[..4].to_vec()), Some(vec![10, 8900, 50, 0]));
}
