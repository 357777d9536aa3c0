//! A state transfer installs records in slices, whichever side has many of them.

use std::sync::Arc;

use bytes::Bytes;
use lc_crdt::{Head, Kind, head_row};
use lc_db::Expiry;
use lc_member::{RepairState, SliceSettings};
use lc_store::{MemoryStore, Store};

use crate::fixtures::read_key;
use crate::repair::cluster::{Cluster, alter};

const SENDER: usize = 0;
const RECEIVER: usize = 1;
const ELEMENTS: u64 = 2000;
/// A step of the cluster installs up to three slices of 16 cells.
const CELLS_PER_STEP_MAX: u64 = 100;

/// Two equal members with a large set.
fn filled() -> Cluster {
    let mut cluster = Cluster::with_settings(2, Arc::default(), |_, settings| {
        settings.slices = Some(SliceSettings { entry_rows_max: 64, slice_rows: 8, ..SliceSettings::default() });
    });
    cluster.pass(500);
    cluster.set(SENDER, "other", "1");
    for number in 0..ELEMENTS {
        cluster.write(SENDER, &mut |txn| txn.put_element(b"big", Kind::Set, &number.to_be_bytes(), b"").map(drop));
    }
    cluster.pass_until("both are equal", Cluster::is_settled);
    cluster
}

fn length(cluster: &Cluster) -> u64 {
    read_key(&cluster.members[RECEIVER], cluster.wall_ms(), "big", |view, key| view.length(key, Kind::Set))
}

fn remove_set(store: &MemoryStore) {
    let is_of_set = |row: &Bytes| lc_crdt::key_of_row(row) == Some(b"big");
    let rows: Vec<Bytes> = store.scan(b"a", None).map(|row| row.unwrap().0).filter(is_of_set).collect();
    rows.into_iter().for_each(|row| alter(store, row.to_vec(), |_| None));
}

/// Repairs the receiver, and calls `between` after each step.
fn repair(cluster: &mut Cluster, mut between: impl FnMut(&mut Cluster)) {
    cluster.pass(500);
    cluster.begin_repair(RECEIVER, SENDER);
    for _ in 0..600 {
        cluster.pass_with(100, &mut between);
        if matches!(cluster.members[RECEIVER].repair().unwrap().state, RepairState::Done(_)) {
            return;
        }
    }
    panic!("{:?}", cluster.members[RECEIVER].repair());
}

#[test]
fn a_large_set_arrives_and_disappears_in_slices() {
    for (lacks_set, expected) in [(RECEIVER, ELEMENTS), (SENDER, 0)] {
        let mut cluster = filled();
        cluster.restart(lacks_set, remove_set);
        let mut before = length(&cluster);
        repair(&mut cluster, |cluster| {
            let now = length(cluster);
            assert!(now.abs_diff(before) <= CELLS_PER_STEP_MAX, "from {before} to {now} elements in one step");
            before = now;
        });
        assert_eq!(length(&cluster), expected);
    }
}

/// A node without work ticks five times less often, which would slow its scan and its responses down.
#[test]
fn the_source_has_work() {
    let mut cluster = filled();
    cluster.restart(RECEIVER, remove_set);
    repair(&mut cluster, |cluster| {
        assert!(cluster.members[SENDER].has_work() || !(1..ELEMENTS).contains(&length(cluster)));
    });
}

#[test]
fn replication_continues_while_a_transfer_waits_for_a_long_removal() {
    let mut cluster = filled();
    cluster.write(SENDER, &mut |txn| txn.delete(b"big").map(drop));
    cluster.begin_repair(RECEIVER, SENDER);
    cluster.pass(800);
    cluster
        .write(SENDER, &mut |txn| (0..100).try_for_each(|n| txn.put_element(b"new", Kind::Set, &[n], b"").map(drop)));
    cluster.set(SENDER, "other", "2");
    cluster.pass(100);
    assert!(cluster.members[RECEIVER].has_backlog());
    assert_eq!(cluster.get(RECEIVER, "other").as_deref(), Some("2"));
    cluster.pass_until("both are equal", Cluster::is_settled);
}

#[test]
fn writes_between_two_slices_are_kept() {
    let (mut cluster, mut added) = (filled(), 0);
    cluster.restart(RECEIVER, remove_set);
    repair(&mut cluster, |cluster| {
        if (1..ELEMENTS).contains(&length(cluster)) && added < 50 {
            added += 1;
            cluster.write(added as usize % 2, &mut |txn| {
                txn.put_element(b"big", Kind::Set, &(ELEMENTS + added).to_be_bytes(), b"")?;
                txn.set_string(b"other", &added.to_be_bytes(), Expiry::Never)
            });
        }
    });
    cluster.pass_until("both are equal", Cluster::is_settled);
    assert_eq!((added, length(&cluster)), (50, ELEMENTS + 50));
}

#[test]
fn a_wrong_length_is_corrected_although_the_set_takes_several_slices() {
    let mut cluster = filled();
    let lengthen = |row: Vec<u8>| {
        let (mut head, mut bytes) = (Head::decode(row.into()).unwrap(), Vec::new());
        head.lengths.iter_mut().for_each(|length| *length *= 2);
        head.encode(&mut bytes);
        Some(bytes)
    };
    cluster.restart(RECEIVER, |store| alter(store, head_row(b"big"), lengthen));
    assert_eq!(length(&cluster), 2 * ELEMENTS);
    repair(&mut cluster, |_| {});
    assert_eq!(length(&cluster), ELEMENTS);
}
