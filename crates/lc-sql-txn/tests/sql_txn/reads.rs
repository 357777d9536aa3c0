//! Snapshots, savepoints and new maps.

use std::collections::BTreeMap;

use lc_sql_txn::{Direction, KeyRange, Scan, Snapshot, Storage, StorageId, Transaction};

use crate::{World, code, drain, row_count, snapshot, with_spill};

#[test]
fn every_snapshot_shows_what_a_copy_of_the_map_shows() {
    let world = World::new();
    compare_with_copies(&world, &world.session(1));
}

#[test]
fn the_same_holds_with_files_and_overlays() {
    for memory_bytes in [300, 2000, 8000] {
        let world = World::new();
        compare_with_copies(&world, &with_spill(world.session(1), memory_bytes));
    }
}

fn compare_with_copies(world: &World, session: &Transaction) {
    let mut state = 1u64;
    let mut below = |bound: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as usize % bound
    };
    let mut model = BTreeMap::new();
    let (mut snapshots, mut savepoints) = (Vec::new(), Vec::new());
    for step in 0..6000u32 {
        let key = below(300).to_string().into_bytes();
        match below(100) {
            0 => {
                (snapshots, savepoints) = Default::default();
                session.commit(None).unwrap();
            }
            99 if below(4) == 0 => _ = world.session(2).maintain(),
            1..4 => savepoints.push((session.savepoint(), model.clone(), snapshots.len())),
            4 if !savepoints.is_empty() => {
                savepoints.truncate(1 + below(savepoints.len()));
                let (savepoint, then, count) = savepoints.last().unwrap();
                session.rollback_to(*savepoint);
                model.clone_from(then);
                snapshots.truncate(*count);
            }
            5..12 => snapshots.push((snapshot(session), model.clone())),
            12..25 if !snapshots.is_empty() => {
                let (snapshot, then) = &snapshots[below(snapshots.len())];
                assert_eq!(session.get(snapshot, world.map, &key).unwrap().map(Vec::from).as_ref(), then.get(&key));
                let range = KeyRange { start: key, end: Some(below(100).to_string().into_bytes()) };
                let mut expected: Vec<_> = then.clone().into_iter().collect();
                expected.retain(|(key, _)| *key >= range.start && Some(key) < range.end.as_ref());
                for direction in [Direction::Forward, Direction::Backward] {
                    assert_eq!(drain(session, Scan::new(snapshot, world.map, range.clone(), direction)), expected);
                    expected.reverse();
                }
            }
            25..50 => {
                session.remove(world.map, &key).unwrap();
                model.remove(&key);
            }
            _ => {
                session.put(world.map, &key, &step.to_be_bytes()).unwrap();
                model.insert(key, step.to_be_bytes().to_vec());
            }
        }
    }
}

/// Writes 20 MiB.
fn load(session: &Transaction, map: StorageId) -> lc_sql_types::Result<()> {
    (0..ROWS).try_for_each(|row| session.put(map, &row.to_be_bytes(), &[7; 64 << 10]))
}

#[test]
fn only_a_map_from_after_the_last_savepoint_takes_any_amount() {
    let world = World::new();
    let session = world.session(1);
    assert_eq!(code(load(&session, world.map)), "54000");
    session.rollback();

    let (map, savepoint) = (session.create_storage().unwrap(), session.savepoint());
    assert_eq!(code(load(&session, map)), "54000");
    session.rollback_to(savepoint);
    session.release(savepoint);

    let before = snapshot(&session);
    load(&session, map).unwrap();
    assert_eq!([&before, &Snapshot::latest()].map(|at| row_count(&session, at, map)), [0, ROWS]);
    assert_eq!(code(session.undo_statement(&before)), "40001");
    session.commit(None).unwrap();
    world.storage.fail_over();
    session.next_oid().and_then(|_| session.commit(None)).unwrap();
    assert_eq!(row_count(&session, &snapshot(&session), map), ROWS);
}

#[test]
fn an_abandoned_map_is_deleted_by_this_primary_or_the_next() {
    for fails_over in [false, true] {
        let mut world = World::new();
        let session = world.session(1);
        let map = session.create_storage().unwrap();
        load(&session, map).unwrap();
        assert!(world.storage.count(map).unwrap() > 0);
        if fails_over {
            world.storage.fail_over();
            world.session(2).next_oid().unwrap();
        } else {
            session.rollback();
        }
        assert_eq!(world.storage.count(map).unwrap(), 0);
    }
}

#[test]
fn a_dropped_map_stays_until_its_last_reader_ends() {
    let mut world = World::new();
    let (writer, reader) = (world.session(1), world.session(2));
    writer.put(world.map, b"a", b"1").and_then(|()| writer.commit(None)).unwrap();
    let before = snapshot(&reader);
    writer.drop_storage(world.map).and_then(|()| writer.commit(None)).unwrap();
    assert_eq!(row_count(&reader, &before, world.map), 1);
    drop(before);
    writer.rollback();
    assert_eq!(world.storage.count(world.map).unwrap(), 0);
}

#[test]
fn the_schema_version_follows_the_visible_descriptors() {
    let world = World::new();
    let session = world.session(1);
    let version = || session.schema_version(&Snapshot::latest()).unwrap();
    let (first, savepoint) = (version(), session.savepoint());
    session.put(StorageId::SCHEMA, b"a", b"1").unwrap();
    let undone = version();
    session.rollback_to(savepoint);
    session.put(world.map, b"a", b"1").and_then(|()| session.commit(None)).unwrap();
    assert_eq!(version(), first);
    session.put(StorageId::SCHEMA, b"a", b"2").unwrap();
    assert!(undone != first && version() != first && version() != undone);
    session.commit(None).unwrap();
    assert!(version().committed > first.committed && version().own == 0);
}

const ROWS: usize = 320;
