//! The lists of the descriptors that commits have changed.

use std::collections::BTreeSet;

use lc_sql_txn::{At, Change, Format, Partition, SchemaCommit, Snapshot, Storage, StorageId, Write};

use crate::World;

const STATE: StorageId = StorageId(1);

impl World {
    fn define(&self, keys: impl IntoIterator<Item = u32>) -> Option<SchemaCommit> {
        let session = self.session(1);
        keys.into_iter().for_each(|key| session.put(StorageId::SCHEMA, &key.to_be_bytes(), b"descriptor").unwrap());
        session.commit(None).unwrap();
        session.schema_commit(&Snapshot::latest()).unwrap()
    }

    fn changes(&self, one: Option<SchemaCommit>, other: Option<SchemaCommit>) -> Option<BTreeSet<u32>> {
        let keys = self.session(2).schema_changes(one.unwrap(), other.unwrap()).unwrap()?;
        Some(keys.iter().map(|key| u32::from_be_bytes(key[..].try_into().unwrap())).collect())
    }

    fn record(&self, key: &[u8]) -> Vec<u8> {
        self.storage.clone().get(At::Committed, STATE, key).unwrap().unwrap().to_vec()
    }

    fn set_record(&self, key: &[u8], value: &[u8]) {
        let mut storage = self.storage.clone();
        let term = storage.term(Partition::MAIN).unwrap();
        storage.write(term, Write::Commit(&[Change { storage: STATE, key, value: Some(value) }])).unwrap();
    }
}

#[test]
fn a_list_is_stored_from_level_16_on() {
    let world = World::new();
    world.storage.set_format(Format::Level15);
    assert_eq!((world.define([1]), world.record(b"d")), (None, vec![1]));
    world.storage.set_format(Format::Level16);
    world.define([2]);
    let first = world.record(b"d");
    world.define([4, 3]);
    let second = world.record(b"d");
    assert_eq!((first.len(), &second[..9]), (17, &b"\x01\0\0\0\0\0\0\0\x01"[..]));
    let list = [&second[..], &first[9..], &b"\0\x04\0\0\0\x03\0\x04\0\0\0\x04"[..]].concat();
    assert_eq!(world.record(b"l\0\0\0\0\0\0\0\x01"), list);
}

#[test]
fn concurrent_commits_are_all_listed() {
    let world = World::new();
    let first = world.define([0]);
    std::thread::scope(|scope| {
        for keys in [1..60, 60..120, 120..180, 180..240] {
            scope.spawn(|| keys.for_each(|key| _ = world.define([key])));
        }
    });
    let last = world.define([240]);
    assert_eq!(world.changes(first, last), Some((1..=240).collect()));
    assert_eq!(world.changes(last, first), Some((1..=240).collect()));
}

#[test]
fn the_changes_are_unknown_wherever_the_chain_is_broken() {
    let world = World::new();
    let (kept, record) = (world.define([1]), world.record(b"d"));
    let discarded = world.define([2]);
    world.set_record(b"d", &record);
    let (replacement, next) = (world.define([3]), world.define([4]));
    assert_eq!(world.changes(kept, next), Some([3, 4].into()));
    for other in [kept, replacement, next] {
        assert_eq!(world.changes(discarded, other), None, "a failover has discarded a commit");
    }

    world.set_record(b"d", &[1]);
    let unlisted = [5, 6, 7, 8, 9].map(|key| world.define([key]))[4];
    assert_eq!(world.changes(next, unlisted), None, "an older writer has left no list");

    let large = world.define(0..3000);
    assert_eq!(world.changes(unlisted, large), None, "a large commit has no list");

    let later = Vec::from_iter((0..300).map(|key| world.define([key])));
    assert_eq!(world.changes(large, later[1]), None, "the lists have been overwritten");
    assert_eq!(world.changes(later[297], later[299]), Some([298, 299].into()));
}
