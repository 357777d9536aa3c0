use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::{Dot, Hlc, ReplicaId, VersionVector};

use super::{DeletionSlice, SlicedDeletion};
use crate::deletion::{delete, remove_span};
use crate::resets::Resets;
use crate::{
    Added, Address, BulkRows, ElementReset, Kind, Number, Op, RowError, RowRange, Rows, Stamp, apply_op, element_row,
};

/// Rows that count their uses. Like a node during a state transfer, they have no log of recent writes.
#[derive(Clone, Default)]
struct Counting {
    rows: BTreeMap<Vec<u8>, Bytes>,
    has_bulk: bool,
    bytes_read: Cell<usize>,
    changes: usize,
    bulk_removals: usize,
}

impl Rows for Counting {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, RowError> {
        Ok(self.rows.get(row).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        let _ = self.rows.range(from.to_vec()..to.to_vec()).all(|(row, value)| {
            self.bytes_read.set(self.bytes_read.get() + row.len() + value.len());
            visit(row, value)
        });
        Ok(())
    }

    fn scan_back(&self, from: &[u8], to: &[u8], visit: &mut dyn FnMut(&[u8], &Bytes) -> bool) -> Result<(), RowError> {
        let _ = self.rows.range(from.to_vec()..to.to_vec()).rev().all(|(row, value)| visit(row, value));
        Ok(())
    }

    fn replace(&mut self, row: Vec<u8>, old: Option<&Bytes>, new: Option<Bytes>) {
        assert_eq!(self.rows.get(&row), old);
        self.changes += 1;
        match new {
            Some(value) => self.rows.insert(row, value),
            None => self.rows.remove(&row),
        };
    }

    fn bulk(&mut self) -> Option<&mut dyn BulkRows> {
        self.has_bulk.then_some(self)
    }

    fn touched(&mut self, _key: Option<&[u8]>) {}
}

impl BulkRows for Counting {
    fn rows_min(&self) -> u64 {
        2
    }

    fn unseen_rows(&self, _stamp: &Stamp<'_>, _range: &RowRange) -> Option<BTreeSet<Vec<u8>>> {
        None
    }

    fn remove_ranges(&mut self, ranges: Vec<RowRange>) {
        self.bulk_removals += 1;
        self.rows.retain(|row, _| !ranges.iter().any(|range| range.contains(row)));
    }

    fn remove_all(&mut self, _ranges: Vec<RowRange>) -> Result<(), RowError> {
        unreachable!("no test has a clear")
    }
}

const KEY: Bytes = Bytes::from_static(b"key");

fn stamp(replica: u16, seq: u64, deps: &VersionVector) -> Stamp<'_> {
    Stamp { dot: Dot::new(ReplicaId(replica), seq), hlc: Hlc(seq), deps }
}

fn name(number: u64) -> Bytes {
    u128::from(number).to_be_bytes().to_vec().into()
}

fn put(kind: Kind, number: u64, value: Bytes) -> Op {
    Op::Put { at: Address { key: KEY, kind, field: name(number) }, value, expires_ms: None, resets: Vec::new() }
}

/// The work of all slices, and the most that one of them did.
struct Work {
    changes: usize,
    bulk_removals: usize,
    changes_max: usize,
    bytes_read_max: usize,
}

/// Applies an op in slices, and checks that the rows are those of applying it at once.
fn apply_in_slices(before: &Counting, slice: &DeletionSlice<'_>) -> Work {
    let mut whole = Counting { rows: before.rows.clone(), ..Counting::default() };
    match slice.op {
        Op::Delete { key, resets } => delete(&mut whole, slice.stamp, key, &Resets::new(resets), slice.open),
        Op::RemoveSpan { key, kind, from, to } => {
            remove_span(&mut whole, slice.stamp, (key, *kind), from..to, slice.open)
        }
        op => panic!("{op:?}"),
    }
    .unwrap();
    let mut rows = Counting { rows: before.rows.clone(), has_bulk: before.has_bulk, ..Counting::default() };
    let (mut deletion, mut is_done) = (SlicedDeletion::default(), false);
    let mut work = Work { changes: 0, bulk_removals: 0, changes_max: 0, bytes_read_max: 0 };
    while !is_done {
        is_done = deletion.advance(&mut rows, slice).unwrap();
        work.changes_max = work.changes_max.max(rows.changes - work.changes);
        work.bytes_read_max = work.bytes_read_max.max(rows.bytes_read.take());
        (work.changes, work.bulk_removals) = (rows.changes, rows.bulk_removals);
    }
    assert!(rows.rows == whole.rows, "{:?}", slice.op);
    work
}

#[test]
fn slices_give_the_rows_of_the_whole_deletion() {
    let mut state = 7_u64;
    let mut next = |below: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % below
    };
    let kinds = [Kind::Hash, Kind::Sorted, Kind::List, Kind::Stream];
    let mut bulk_removals = 0;
    for round in 0..600 {
        let mut rows = Counting { has_bulk: round % 3 > 0, ..Counting::default() };
        for seq in 1..80 {
            let deps: VersionVector = (1..4).map(|other| (ReplicaId(other), next(seq))).collect();
            let (kind, number) = (kinds[next(4) as usize], next(16));
            let value = Bytes::copy_from_slice(&(next(9) as f64).to_le_bytes());
            let added = Added { before_seq: 0, before: Number::ZERO, after: Number::Int(1 + next(5) as i64) };
            let op = match next(12) {
                0 => Op::Put { at: Address::string(KEY), value, expires_ms: Some(seq), resets: Vec::new() },
                1..4 if !kind.is_ordered() => Op::Add { at: Address { key: KEY, kind, field: name(number) }, added },
                _ => put(kind, number, value),
            };
            apply_op(&mut rows, &stamp(1 + next(3) as u16, seq, &deps), &op).unwrap();
        }
        let mut resets = Vec::new();
        for (kind, number) in (0..32).map(|at| (kinds[at as usize % 2], at / 2)).filter(|_| next(4) > 0) {
            let cell = rows.rows.get(&element_row(&KEY, kind, &name(number))).cloned().map(crate::Cell::decode);
            let at = Address { key: KEY, kind, field: name(number) };
            let seen = cell.map_or(Vec::new(), |cell| cell.unwrap().resets());
            resets.extend(seen.into_iter().map(|reset| ElementReset { at: at.clone(), reset }));
        }
        let op = match next(3) {
            0 => Op::RemoveSpan {
                key: KEY,
                kind: kinds[2 + next(2) as usize],
                from: name(next(6)),
                to: name(6 + next(12)),
            },
            _ => Op::Delete { key: KEY, resets },
        };
        let deps: VersionVector = (1..4).map(|other| (ReplicaId(other), 40 + next(60))).collect();
        let closed = (next(4) == 0).then(|| next(3) as u8);
        let open = |_, field: &[u8]| closed != Some(field.last().map_or(0, |byte| byte % 3));
        let slice = DeletionSlice { stamp: &stamp(1, 81, &deps), op: &op, open: &open, rows_max: 1 + next(3) };
        bulk_removals += apply_in_slices(&rows, &slice).bulk_removals;
    }
    assert!(bulk_removals > 400, "{bulk_removals}");
}

/// A collection in which the second replica has written every element for which `is_of_second` holds, after the first
/// has written the others.
fn collection(kind: Kind, length: u64, value: &Bytes, is_of_second: impl Fn(u64) -> bool) -> Counting {
    let mut rows = Counting { has_bulk: true, ..Counting::default() };
    for replica in [1, 2] {
        for number in (0..length).filter(|number| is_of_second(*number) == (replica == 2)) {
            apply_op(&mut rows, &stamp(replica, 1 + number, &VersionVector::new()), &put(kind, number, value.clone()))
                .unwrap();
        }
    }
    rows
}

fn work_of(rows: &Counting, op: &Op, deps: &VersionVector) -> Work {
    apply_in_slices(rows, &DeletionSlice { stamp: &stamp(1, 1 << 20, deps), op, open: &|_, _| true, rows_max: 16 })
}

#[test]
fn few_unseen_rows_are_written_back_and_many_are_passed_in_slices() {
    let (delete, value) = (Op::Delete { key: KEY, resets: Vec::new() }, Bytes::from_static(&[0; 8]));
    let work =
        work_of(&collection(Kind::Sorted, 6000, &value, |number| number % 600 == 0), &delete, &VersionVector::new());
    assert_eq!((work.bulk_removals, work.changes), (1, 21), "ten members with their index rows, and the head");
    let work =
        work_of(&collection(Kind::Sorted, 6000, &value, |number| number % 2 == 0), &delete, &VersionVector::new());
    assert!(work.bulk_removals == 0 && work.changes_max <= 33 && work.bytes_read_max < 10_000);
}

#[test]
fn a_slice_reads_few_large_values() {
    let rows = collection(Kind::List, 200, &vec![0; 64 << 10].into(), |_| false);
    let work = work_of(&rows, &Op::Delete { key: KEY, resets: Vec::new() }, &VersionVector::new());
    assert!(work.bytes_read_max < 200 << 10, "{}", work.bytes_read_max);
}

#[test]
fn the_notes_of_many_late_entries_are_removed_in_bulk_or_in_slices() {
    let rows = collection(Kind::Stream, 8000, &Bytes::new(), |number| number % 2 == 0);
    let all: VersionVector = [(ReplicaId(2), u64::MAX)].into_iter().collect();
    for (removed, bulk_removals) in [(10, 1), (4000, 0), (7990, 1), (8000, 1)] {
        let work =
            work_of(&rows, &Op::RemoveSpan { key: KEY, kind: Kind::Stream, from: name(0), to: name(removed) }, &all);
        assert!(work.bulk_removals == bulk_removals && work.changes_max < 40, "{removed}: {}", work.changes_max);
    }
}
