//! The cost of a scan depends on the rows that exist. It is counted in rows and tombstones that the store yields.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use lc_store::{ChangeIter, Error, FjallOptions, FjallStore, RowChange, RowIter, RowTable, Store, TableOptions};

struct Counting {
    store: FjallStore,
    yielded: AtomicU64,
    _dir: tempfile::TempDir,
}

impl Store for Counting {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.store.get(key)
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        self.store.scan(from, to)
    }

    fn scan_back(&self, from: &[u8], to: Option<&[u8]>) -> RowIter<'_> {
        self.store.scan_back(from, to)
    }

    fn scan_with_tombstones(&self, from: &[u8], to: Option<&[u8]>, down: bool) -> ChangeIter<'_> {
        let rows = self.store.scan_with_tombstones(from, to, down);
        Box::new(rows.inspect(|_| _ = self.yielded.fetch_add(1, Ordering::Relaxed)))
    }

    fn commit(&self, rows: &mut dyn Iterator<Item = &RowChange>) -> Result<(), Error> {
        self.store.commit(rows)
    }

    fn approximate_bytes(&self) -> u64 {
        self.store.approximate_bytes()
    }
}

/// A table whose store has `ROWS` rows.
fn filled() -> RowTable<Counting> {
    let dir = tempfile::tempdir().unwrap();
    let store = FjallStore::open(dir.path(), &FjallOptions::default()).unwrap();
    let store = Arc::new(Counting { store, yielded: AtomicU64::new(0), _dir: dir });
    let mut table = RowTable::new(store, &TableOptions::default());
    (0..ROWS).for_each(|number| table.insert(&key(number), b"value"));
    flush(&mut table);
    table
}

fn key(number: u32) -> Vec<u8> {
    [&b"e"[..], &number.to_be_bytes()].concat()
}

fn flush(table: &mut RowTable<Counting>) {
    let job = table.begin_flush(Vec::new()).unwrap();
    table.finish_flush(job.run()).unwrap();
}

/// The rows that a scan finds, up to `wanted`, and its cost.
fn scan(table: &RowTable<Counting>, down: bool, wanted: u32) -> (u32, u64) {
    let mut found = 0;
    let mut count = |_: &[u8], _: &Bytes| {
        found += 1;
        found < wanted
    };
    table.visit(b"e", b"f", down, &mut count).unwrap();
    (found, table.store().yielded.swap(0, Ordering::Relaxed))
}

#[test]
fn removed_rows_between_the_remaining_ones_are_passed_once() {
    for down in [false, true] {
        let mut table = filled();
        (0..ROWS).filter(|number| number % 1000 != 500).for_each(|number| table.put(key(number), None));
        flush(&mut table);
        let (found, cost) = scan(&table, down, u32::MAX);
        assert!(found == 20 && cost >= u64::from(ROWS), "the store has to show its tombstones: {found}, {cost}");
        for round in 0..3 {
            let (found, cost) = scan(&table, down, u32::MAX);
            assert!(found == 20 + round * 20 && cost < 30 * u64::from(found), "round {round}: {found}, {cost}");
            (0..20).for_each(|number| table.insert(&key(number * 1000 + 100 + round * 100), b"value"));
            flush(&mut table);
        }
    }
}

#[test]
fn a_small_range_that_is_scanned_often_is_not_read_from_the_store() {
    let mut table = filled();
    let row = |number: u8| [&b"quota"[..], &[number]].concat();
    let scan = |table: &RowTable<Counting>| {
        let values: Vec<Bytes> = table.scan(&row(0), Some(&row(9))).map(|row| row.unwrap().1).collect();
        (values.concat(), table.store().yielded.swap(0, Ordering::Relaxed))
    };
    (0..3).for_each(|number| table.insert(&row(number), b"a"));
    flush(&mut table);
    assert_eq!([scan(&table).1, scan(&table).1, scan(&table).1], [3, 3, 0]);
    table.put(row(0), None);
    table.put(row(1), Some(Bytes::from_static(b"b")));
    assert_eq!(scan(&table), (b"ba".to_vec(), 0));
    flush(&mut table);
    assert_eq!(scan(&table).0, b"ba");
}

#[test]
fn a_limited_scan_stops_within_removed_rows_and_the_rest_is_passed_in_steps() {
    for down in [false, true] {
        let mut table = filled();
        (0..ROWS).filter(|number| *number != ROWS / 2).for_each(|number| table.put(key(number), None));
        flush(&mut table);
        let cost = |table: &RowTable<Counting>| table.store().yielded.swap(0, Ordering::Relaxed);
        let mut left = 1000;
        let stopped_at = table.visit_within(b"e"..b"f", down, &mut left, &mut |_, _| panic!("too far")).unwrap();
        assert!(stopped_at.is_some() && left == 0 && cost(&table) < 1010);
        while table.has_unfinished_gap() {
            table.extend_gaps(1000);
            assert!(cost(&table) < 1010);
        }
        let (found, cost) = scan(&table, down, u32::MAX);
        assert!(found == 1 && cost < 30, "{found}, {cost}");
    }
}

#[test]
fn a_queue_in_the_store_costs_the_same_for_each_element() {
    let mut table = filled();
    for number in 0..ROWS {
        let (found, cost) = scan(&table, false, 1);
        assert!(found == 1 && cost < 20, "element {number}: {found}, {cost}");
        table.put(key(number), None);
        table.insert(&key(ROWS + number), b"value");
        if number % 6000 == 5999 {
            flush(&mut table);
        }
    }
}

#[test]
fn a_removed_range_is_never_passed() {
    let mut table = filled();
    table.remove_ranges(vec![Bytes::from("e")..Bytes::from("f")]);
    assert_eq!(scan(&table, false, 1), (0, 0));
    table.insert(&key(ROWS / 2), b"value");
    flush(&mut table);
    table.store().yielded.store(0, Ordering::Relaxed);
    let (found, cost) = scan(&table, false, u32::MAX);
    assert!(found == 1 && cost < 30, "{found}, {cost}");
}

#[test]
fn rows_that_come_and_go_between_two_flushes_leave_nothing() {
    let mut table = filled();
    for number in ROWS..2 * ROWS {
        table.insert(&key(number), b"value");
        table.put(key(number), None);
    }
    assert_eq!(table.dirty_bytes(), 0);
}

const ROWS: u32 = 20_000;
