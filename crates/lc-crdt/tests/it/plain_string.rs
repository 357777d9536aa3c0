//! The short path of a plain write leaves the same rows as the general one.

use bytes::Bytes;
use lc_core::{Dot, Hlc, ReplicaId, VersionVector};
use lc_crdt::{Address, Kind, Op, PlainString, Stamp, StoredHead, apply_op};

use crate::world::MapRows;

const KEY: Bytes = Bytes::from_static(b"key");

fn put(at: Address, value: &'static str, expires_ms: Option<u64>) -> Op {
    Op::Put { at, value: value.into(), expires_ms, resets: Vec::new() }
}

#[test]
fn the_short_path_equals_the_general_one_and_takes_only_keys_that_it_replaces_whole() {
    let field = Address { key: KEY, kind: Kind::Hash, field: "field".into() };
    let earlier_writes = [
        (None, true),
        (Some(put(Address::string(KEY), "plain", None)), true),
        (Some(put(Address::string(KEY), "expires", Some(9))), false),
        (Some(put(field, "element", None)), false),
    ];
    let (first, none) = (Dot::new(ReplicaId(1), 7), VersionVector::new());
    for (earlier, is_plain) in earlier_writes {
        for (has_seen, replica, seq) in [(true, 2, 127), (true, 300, 128), (true, 2, 1 << 40), (false, 2, 1)] {
            let mut short = MapRows::default();
            if let Some(op) = &earlier {
                apply_op(&mut short, &Stamp { dot: first, hlc: Hlc(1), deps: &none }, op).unwrap();
            }
            let mut general = short.clone();
            let deps = has_seen.then_some((first.replica, first.seq)).into_iter().collect();
            let stamp = Stamp { dot: Dot::new(ReplicaId(replica), seq), hlc: Hlc(2), deps: &deps };
            let takes_key = PlainString::read(&short, &stamp, &KEY).unwrap().is_some();
            assert_eq!(takes_key, is_plain && (has_seen || earlier.is_none()), "{earlier:?}");

            let op = put(Address::string(KEY), "new", None);
            apply_op(&mut short, &stamp, &op).unwrap();
            StoredHead::read(&general, &KEY).unwrap().apply(&mut general, &stamp, &op).unwrap();
            assert_eq!(short.0, general.0, "{earlier:?}");
        }
    }
}
