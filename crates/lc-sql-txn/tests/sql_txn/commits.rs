//! Isolation, failovers and sequences.

use lc_sql_txn::{
    CommitId, Direction, Isolation, KeyRange, PrimaryFault, Scan, Sequence, SequenceState, StorageId, Transaction,
};

use crate::{World, code, drain, row_count, snapshot};

/// Commits a serializable transaction that depends on all rows.
fn write_after_scan(session: &Transaction, map: StorageId, key: &[u8]) {
    session.set_isolation(Isolation::Serializable);
    row_count(session, &snapshot(session), map);
    session.put(map, key, b"1").and_then(|()| session.commit(None)).unwrap();
}

#[test]
fn a_report_commits_beside_a_writer_that_has_not_read_its_result() {
    let world = World::new();
    let (report, writer) = (world.session(1), world.session(2));
    let reports = writer.create_storage().unwrap();
    writer.commit(None).unwrap();
    report.set_isolation(Isolation::Serializable);
    assert_eq!(row_count(&report, &snapshot(&report), world.map), 0);
    write_after_scan(&writer, world.map, b"a");
    assert_eq!(code(report.put(reports, b"sum", b"0").and_then(|()| report.commit(None))), "ok");
}

#[test]
fn each_level_refuses_its_anomalies() {
    let levels = [
        (Isolation::ReadCommitted, 1, "ok", "ok"),
        (Isolation::RepeatableRead, 0, "40001", "ok"),
        (Isolation::Serializable, 0, "40001", "40001"),
    ];
    for (level, rows_seen, on_same_row, on_phantom) in levels {
        let world = World::new();
        let (session, other) = (world.session(1), world.session(2));
        session.set_isolation(level);
        let first = snapshot(&session);
        write_after_scan(&other, world.map, b"a");
        assert_eq!(row_count(&session, &snapshot(&session), world.map), rows_seen);
        assert_eq!(code(session.has_changed(&first, world.map, b"a").map(|it| assert!(it))), on_same_row);
        assert_eq!(session.has_changed(&first, world.map, b"b"), Ok(false));
        session.put(world.map, b"b", b"1").unwrap();
        assert_eq!(code(session.commit(None)), on_phantom);
    }
}

#[test]
fn a_row_that_was_only_checked_for_changes_counts_as_read() {
    let world = World::new();
    let (session, other) = (world.session(1), world.session(2));
    session.set_isolation(Isolation::Serializable);
    assert_eq!(session.has_changed(&snapshot(&session), world.map, b"a"), Ok(false));
    write_after_scan(&other, world.map, b"a");
    assert_eq!(code(session.put(world.map, b"b", b"1").and_then(|()| session.commit(None))), "40001");
}

#[test]
fn no_transaction_outlives_its_term() {
    let world = World::new();
    let session = world.session(1);
    session.put(world.map, b"a", b"1").unwrap();
    world.storage.fail_over();
    assert_eq!((code(session.commit(None)), session.take_primary_fault()), ("40001", Some(PrimaryFault::Lost)));
    session.put(world.map, b"b", b"1").and_then(|()| session.commit(None)).unwrap();
    assert_eq!(row_count(&session, &snapshot(&session), world.map), 1);
}

#[test]
fn the_reported_outcome_of_a_commit_is_final() {
    let (world, id) = (World::new(), |number| CommitId { session: 7, number });
    let session = world.session(1);
    let commit = |number| session.put(world.map, b"a", b"1").and_then(|()| session.commit(Some((id(number), b"done"))));
    commit(1).unwrap();
    world.storage.fail_over();
    assert_eq!(world.session(2).outcome(id(2)), Ok(Some((1, "done".into()))));
    world.storage.fail_over();
    assert_eq!([code(commit(2)), code(commit(3))], ["40001", "ok"]);
}

#[test]
fn the_stored_records_have_the_documented_form() {
    let world = World::new();
    let (session, reader) = (world.session(1), world.session(2));
    let _keeps_the_map = snapshot(&reader);
    session.set_sequence(world.map, SequenceState { value: -2, is_called: false }).unwrap();
    session.drop_storage(world.map).unwrap();
    session.commit(Some((CommitId { session: 7, number: 9 }, b"ok"))).unwrap();
    let expected: [(&[u8], &[u8]); 5] = [
        (b"c\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x07", b"\x01\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x09ok"),
        (b"g\0\0\0\0\0\0\0\x10", b"\x01"),
        (b"i\0\0\0\0\0\0\0\x01", b"\x01\0\0\0\0\0\0\x01\x10\x01"),
        (b"m\0\0\0\0\0\0\0\x10", b"\x01\0\0\0\0\0\0\0\x04\xff\xff\xff\xff\xff\xff\xff\xfe"),
        (b"s\0\0\0\0\0\0\0\x10", b"\x01\xff\xff\xff\xff\xff\xff\xff\xfe\0"),
    ];
    let stored = drain(&session, Scan::new(&snapshot(&session), StorageId(1), KeyRange::all(), Direction::Forward));
    assert_eq!(stored, expected.map(|(key, value)| (key.to_vec(), value.to_vec())));
}

#[test]
fn no_value_or_id_is_given_twice() {
    let (world, sequence) = (World::new(), Sequence { start: 1, increment: 3, min: 1, max: i64::MAX, cycles: false });
    let next = || {
        let session = world.session(1);
        (session.next_value(world.map, &sequence).unwrap().unwrap(), session.next_row_id().unwrap())
    };
    assert!((0..1000).all(|at| next() == (1 + 3 * at, 1 + at as u64)));
    world.storage.fail_over();
    assert!(matches!(next(), (3001..3500, 1001..)));
}

#[test]
fn a_sequence_ends_or_cycles_at_its_bound() {
    let world = World::new();
    let session = world.session(1);
    for (cycles, third) in [(false, None), (true, Some(5))] {
        let sequence = Sequence { start: 0, increment: -2, min: i64::MIN, max: 5, cycles };
        session.set_sequence(world.map, SequenceState { value: i64::MIN + 3, is_called: false }).unwrap();
        let values = [(); 3].map(|()| session.next_value(world.map, &sequence).unwrap());
        assert_eq!(values, [Some(i64::MIN + 3), Some(i64::MIN + 1), third]);
    }
}
