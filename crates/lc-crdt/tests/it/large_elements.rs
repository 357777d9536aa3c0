//! A stranded write is stored as one element, which can be larger than any client's value.

use bytes::Bytes;
use lc_core::wire::Reader;
use lc_core::{Dot, Hlc, ReplicaId, limits};
use lc_crdt::{Address, Cell, Kind, Op, Sibling};

#[test]
fn an_element_that_holds_a_write_of_the_largest_value_can_be_read_back() {
    let value = Bytes::from(vec![7; limits::VALUE_BYTES_MAX + 100]);
    let at = Address { key: Bytes::from_static(b"list"), kind: Kind::Hash, field: Bytes::from_static(b"1-1") };
    let (op, mut bytes) = (Op::Put { at, value: value.clone(), expires_ms: None, resets: Vec::new() }, Vec::new());
    op.encode(&mut bytes);
    assert!(Op::decode(&mut Reader::new(bytes.into())).is_ok_and(|decoded| decoded == op));

    let listed_by = |replica| {
        let dot = Dot::new(ReplicaId(replica), 1);
        Sibling {
            dot,
            hlc: Hlc(1),
            value: value.clone(),
            expires_ms: None,
            expiry_replaced: false,
            former: Box::default(),
        }
    };
    let (cell, mut bytes) = (Cell { siblings: vec![listed_by(1), listed_by(2)], counts: Vec::new() }, Vec::new());
    cell.encode(&mut bytes);
    assert!(Cell::decode(bytes.into()).is_ok_and(|decoded| decoded == cell));
}
