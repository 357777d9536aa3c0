//! Which erased keys a replay of the log still has.

use std::sync::Arc;

use bytes::Bytes;
use lc_api::erasures::ErasureList;
use lc_backup::erasures::exported;
use lc_backup::{Checkpoint, Definitions, Erased, Replay};
use lc_core::{Dot, Hlc, Level, ReplicaId};
use lc_crdt::{Address, Entry, Kind, Op};
use lc_db::erasure::{ErasedKeys, hash_of};
use lc_policy::erasure_list_key;
use lc_store::MemoryStore;

use crate::plans::{from, tables};

fn put(at: Address, value: &[u8]) -> Op {
    Op::Put { at, value: Bytes::copy_from_slice(value), expires_ms: None, resets: Vec::new() }
}

/// Ann and Bob are written at 10. Ann is erased at 20, and written again at 30.
fn restored_to(before_ms: u64) -> Erased {
    let user = |key: &'static str| put(Address::string(key.into()), b"value");
    let listed = |field: &[u8], value: &[u8]| {
        let (key, field) = (erasure_list_key("users").into(), Bytes::copy_from_slice(field));
        put(Address { key, kind: Kind::Hash, field }, value)
    };
    let (id, at, hash) = (7u64.to_be_bytes(), 20u64.to_be_bytes(), hash_of(b"users:ann"));
    let deletion = Op::Delete { key: "users:ann".into(), resets: Vec::new() };
    let erasure = vec![listed(&id, &[&at[..], &hash].concat()), deletion, listed(&[&id[..], &[0, 1]].concat(), &at)];
    let definitions = Definitions { tables: tables(&[("users", &[])]), level: Level::NEWEST.0, ..Default::default() };
    let mut replay = Replay::new(Arc::new(MemoryStore::default()), &from("rome"), &definitions.tables).unwrap();
    replay.stop_at(Some(before_ms), &definitions).unwrap();
    replay.snapshot_end(&Checkpoint::default()).unwrap();
    for (ops, seq) in
        [vec![user("users:ann"), user("users:bob")], erasure, vec![user("users:ann")]].into_iter().zip(1..)
    {
        let (dot, hlc, mut bytes) = (Dot::new(ReplicaId(1), seq), Hlc::from_ms(10 * seq), Vec::new());
        Entry { dot, prev_seq: seq - 1, hlc, deps: Default::default(), ops }.encode(&mut bytes);
        replay.entry(bytes.into()).unwrap();
    }
    replay.segment_end(&Checkpoint::default()).unwrap();
    let keys =
        ErasedKeys { id: 7, table: "users".to_owned(), requested_ms: 20, deleted_ms: Some(20), hashes: vec![hash] };
    let list = ErasureList { erased: vec![exported(&keys)], ..ErasureList::default() };
    replay.apply_erasures(&list, &definitions.tables.in_force(), true).unwrap()
}

#[test]
fn a_key_is_left_out_before_its_erasure_and_the_restored_cluster_lists_it() {
    let erased = restored_to(15);
    assert!(erased.keys.covers(b"users:ann") && !erased.keys.covers(b"users:bob"));
    assert_eq!((erased.records, erased.needs_copy, erased.unfinished.len()), (1, true, 1));
}

#[test]
fn a_key_that_was_written_again_stays() {
    let erased = restored_to(35);
    assert!(erased.keys.is_empty() && erased.unfinished.is_empty());
    assert!(erased.needs_copy, "the store's files have the old value");
}
