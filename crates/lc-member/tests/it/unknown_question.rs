//! A later release may ask a region for more than records and commands. A region that does not know the kind of a question must refuse it: the records
//! that the question may name as well are no answer to it.

use bytes::Bytes;
use lc_core::NodeId;
use lc_member::Frame;
use lc_member::wire::{self, Answer};
use lc_repl::Time;

use crate::fixtures::{open_empty, with_one_peer};

/// A question for the records of `cart:1`, as the other region's node sends it, with more Protocol Buffers at its end.
fn question(more: &[u8]) -> Bytes {
    let question = [b"\x08\x07\x12\x06cart:1", more].concat();
    Bytes::from([&[1, 0x22, question.len() as u8], question.as_slice()].concat())
}

#[test]
fn a_question_of_an_unknown_kind_is_refused_and_not_taken_for_another_one() {
    let mut member = open_empty(with_one_peer());
    let mut answer = |frame: Bytes| {
        let mut out = Vec::new();
        member.frame(Time::ZERO, 0, NodeId(2), frame, &mut out).unwrap();
        match wire::decode(out.pop().expect("an answer").frame) {
            Ok(Frame::Answer { id: 7, answer }) => answer,
            other => panic!("{other:?}"),
        }
    };
    assert!(matches!(answer(question(b"")), Answer::Rows { .. }));
    let refused = answer(question(b"\x38\x09"));
    assert_eq!(refused, Answer::Refused { why: "it does not support requests of kind 9".to_owned() });
}
