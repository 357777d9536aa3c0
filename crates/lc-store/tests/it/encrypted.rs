//! The encrypted store with many blocks, and under crashes, a full disk, corruption and a new key.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_env::encryption::{header_of_file, key_of};
use lc_env::{Disk, MemoryDisk, Random, SeededRandom};
use lc_keys::{Keyring, Secret};
use lc_store::{EncryptedStore, Error, Gap, Row, RowChange, Store, survey};

pub struct Directory {
    disk: MemoryDisk,
    keys: Arc<Keyring>,
}

impl Directory {
    pub fn new() -> Directory {
        Directory { disk: MemoryDisk::new(), keys: Arc::new(Keyring::new(Secret::random())) }
    }

    pub fn open(&self) -> EncryptedStore {
        EncryptedStore::open(Arc::new(self.disk.reopen()), self.keys.clone(), 1 << 20, b"m\0").unwrap()
    }

    fn files(&self) -> Vec<(String, Vec<u8>)> {
        let disk = self.disk.reopen();
        disk.list().unwrap().into_iter().filter_map(|name| Some((name.clone(), disk.read(&name).ok()?))).collect()
    }
}

fn key(number: u64) -> Bytes {
    format!("private:{number:08}").into()
}

fn commit(store: &EncryptedStore, numbers: std::ops::Range<u64>, value: Option<&str>) -> Result<(), Error> {
    let rows: Vec<RowChange> = numbers.map(|number| (key(number), value.map(|it| it.repeat(20).into()))).collect();
    store.commit(&mut rows.iter())
}

fn rows(store: &EncryptedStore) -> Vec<Row> {
    store.scan(b"", None).map(Result::unwrap).collect()
}

#[test]
fn many_blocks_and_runs_behave_like_an_ordered_map() {
    let (directory, random, mut model) = (Directory::new(), SeededRandom::new(1), BTreeMap::new());
    let store = directory.open();
    for round in 0..20 {
        let value = |length: u64| (length > 100).then(|| Bytes::from(vec![round; length as usize]));
        let batch: BTreeMap<_, _> = (0..1500).map(|_| (key(random.u64() % 8000), value(random.u64() % 600))).collect();
        let (frozen, before) = (store.freeze().unwrap(), model.clone());
        store.commit(&mut batch.clone().into_iter().collect::<Vec<_>>().iter()).unwrap();
        for (key, value) in batch {
            match value {
                Some(value) => model.insert(key, value),
                None => model.remove(&key),
            };
        }
        for _ in 0..20 {
            let start = random.u64() % 8000;
            let (from, to) = (key(start), key(start + random.u64() % 200));
            assert_eq!(store.get(&from).unwrap().as_ref(), model.get(&from));
            assert_eq!(frozen.get(&from).unwrap().as_ref(), before.get(&from));
            let expected = || model.range(from.clone()..to.clone()).map(|(key, value)| (key.clone(), value.clone()));
            assert!(store.scan(&from, Some(&to)).map(Result::unwrap).eq(expected()));
            assert!(store.scan_back(&from, Some(&to)).map(Result::unwrap).eq(expected().rev()));
        }
    }
    drop(store);
    assert!(rows(&directory.open()).into_iter().eq(model));
}

#[test]
fn a_commit_is_whole_or_absent_after_a_power_failure_at_any_sync() {
    for syncs in 0..40 {
        let directory = Directory::new();
        let store = directory.open();
        directory.disk.fail_power_after(syncs);
        let done = (0..8).take_while(|round| commit(&store, 0..50 * (round + 1), Some(&round.to_string())).is_ok());
        let done = done.count();
        drop(store);
        directory.disk.crash(|_, unsynced| unsynced / 2);
        let found = rows(&directory.open());
        assert!(found.len() == 50 * done || found.len() == 50 * (done + 1), "{} rows after {done}", found.len());
        assert!(found.iter().all(|(_, value)| *value == found[0].1));
    }
}

#[test]
fn a_full_disk_loses_nothing_and_removed_rows_give_their_space_back() {
    let directory = Directory::new();
    let store = directory.open();
    commit(&store, 0..1000, Some("old")).unwrap();
    directory.disk.set_full(true);
    assert!(matches!(commit(&store, 0..200, None), Err(Error::Full { .. })));
    directory.disk.set_full(false);
    assert_eq!(rows(&store).len(), 1000);
    commit(&store, 0..200, None).unwrap();
    assert_eq!(store.reclaim(100).unwrap(), None);
    assert!(store.reclaim(1 << 20).unwrap() > Some(0));
    assert_eq!(store.scan_with_tombstones(b"", None, false).count(), 800);
}

#[test]
fn no_file_shows_a_row_and_all_files_move_to_a_new_key() {
    let directory = Directory::new();
    let store = directory.open();
    commit(&store, 0..100, Some("private")).unwrap();
    assert!(directory.files().iter().all(|(_, bytes)| !bytes.windows(7).any(|part| part == b"private")));
    directory.keys.add(Secret::random());
    let is_rotated = || directory.files().iter().all(|(_, bytes)| header_of_file(bytes).map(key_of) == Some(2));
    assert!((0..6000).any(|_| {
        lc_env::pause(Duration::from_millis(10));
        is_rotated()
    }));
    assert_eq!(rows(&store).len(), 100);
}

#[test]
fn a_corrupt_block_loses_only_its_rows() {
    let directory = Directory::new();
    commit(&directory.open(), 0..5000, Some("value")).unwrap();
    directory.disk.corrupt("0000000001.run", 100_000, 1);
    let store = directory.open();
    let unreadable = (0..5000).filter(|number| store.get(&key(*number)).is_err()).count();
    assert!((1..50).contains(&unreadable) && store.corrupt_reads() == unreadable as u64);
    let readable = Gap::between(&survey(&store).unwrap());
    store.rebuild(Box::new(readable.iter().flat_map(|(from, to)| store.look(from, to.as_deref(), false)))).unwrap();
    assert_eq!(rows(&store).len(), 5000 - unreadable);
}

#[test]
fn the_noted_rows_survive_a_corrupt_manifest() {
    let directory = Directory::new();
    let note = (Bytes::from_static(b"m\0note"), Bytes::from_static(b"kept"));
    directory.open().commit(&mut [(note.0.clone(), Some(note.1.clone())), (key(1), Some(key(1)))].iter()).unwrap();
    directory.disk.corrupt("manifest", 30, 1);
    let store = directory.open();
    assert_eq!((store.aside().lost, rows(&store)), (Some(vec![note]), Vec::new()));
    drop(store);
    directory.disk.corrupt("manifest", 30, 1);
    assert_eq!(rows(&directory.open()).len(), 2, "opening has removed nothing");
}
