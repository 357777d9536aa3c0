//! Reclaiming the space of removed rows, as a full disk needs it: without another change, and without a restart.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use bytes::Bytes;
use lc_env::{Random, SeededRandom};
use lc_store::{FjallOptions, FjallStore, RowChange, Store};

const ROWS: u32 = 4_000;
const VALUE_BYTES: usize = 4096;

fn open(dir: &Path) -> FjallStore {
    FjallStore::open(dir, &FjallOptions { cache_bytes: 1 << 20, open_files_max: 16 }).unwrap()
}

fn key(number: u32) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

/// A store with rows that cannot be compressed, written in two commits.
fn filled(dir: &Path) -> FjallStore {
    let (store, random) = (open(dir), SeededRandom::new(7));
    for half in [0..ROWS / 2, ROWS / 2..ROWS] {
        let row = |number| {
            let value: Vec<u8> = (0..VALUE_BYTES / 8).flat_map(|_| random.u64().to_le_bytes()).collect();
            (key(number), Some(Bytes::from(value)))
        };
        let rows: Vec<RowChange> = half.map(row).collect();
        store.commit(&mut rows.iter()).unwrap();
    }
    store
}

fn remove(store: &FjallStore, numbers: impl Iterator<Item = u32>) {
    let rows: Vec<RowChange> = numbers.map(|number| (key(number), None)).collect();
    store.commit(&mut rows.iter()).unwrap();
}

/// The space that the disk gives a directory: the engine's own journal is a file of 64 MiB without a byte in it.
fn bytes_below(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir).unwrap().map(Result::unwrap);
    entries
        .map(
            |entry| {
                if entry.path().is_dir() {
                    bytes_below(&entry.path())
                } else {
                    entry.metadata().unwrap().blocks() * 512
                }
            },
        )
        .sum()
}

fn numbers(store: &FjallStore) -> Vec<u32> {
    let rows = store.scan(&[], None).map(|row| row.unwrap().0);
    rows.map(|key| u32::from_be_bytes(key.as_ref().try_into().unwrap())).collect()
}

#[test]
fn what_was_removed_gives_its_space_back_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let store = filled(dir.path());
    let full = bytes_below(dir.path());
    assert!(full > u64::from(ROWS) * VALUE_BYTES as u64);
    remove(&store, (0..ROWS).filter(|number| number % 10 > 0));
    assert!(bytes_below(dir.path()) > full * 9 / 10, "removing alone gives nothing back");

    assert_eq!(store.reclaim(100 << 10).unwrap(), None);
    let Some(bytes) = store.reclaim(100 << 20).unwrap() else { panic!("it has to reclaim space") };
    assert!(bytes > full * 8 / 10 && bytes_below(dir.path()) < full / 5, "{bytes} of {full}");
    assert_eq!(store.reclaim(100 << 20).unwrap(), Some(0));
    let left: Vec<u32> = (0..ROWS).step_by(10).collect();
    assert_eq!(numbers(&store), left);
    drop(store);
    assert_eq!(numbers(&open(dir.path())), left);
}

#[test]
fn a_store_of_which_everything_was_removed_takes_hardly_any_space() {
    let dir = tempfile::tempdir().unwrap();
    let store = filled(dir.path());
    remove(&store, 0..ROWS);
    store.reclaim(1 << 20).unwrap();
    assert!(bytes_below(dir.path()) < 1 << 20, "{}", bytes_below(dir.path()));
    assert_eq!(numbers(&store), [0u32; 0]);
    remove(&store, 7..8);
    store.commit(&mut [(key(7), Some(Bytes::from_static(b"again")))].iter()).unwrap();
    assert_eq!(numbers(&store), [7]);
}

#[test]
fn what_was_frozen_stays_readable() {
    let dir = tempfile::tempdir().unwrap();
    let store = filled(dir.path());
    let frozen = store.freeze().unwrap();
    remove(&store, 0..ROWS);
    store.reclaim(100 << 20).unwrap();
    let mut count = 0;
    frozen
        .scan(&[], &mut |_, _| {
            count += 1;
            true
        })
        .unwrap();
    assert_eq!((count, frozen.get(&key(5)).unwrap().map(|value| value.len())), (ROWS, Some(VALUE_BYTES)));
    drop(frozen);
    store.reclaim(100 << 20).unwrap();
    assert!(bytes_below(dir.path()) < 1 << 20, "{}", bytes_below(dir.path()));
}
