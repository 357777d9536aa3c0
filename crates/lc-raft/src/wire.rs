//! Matches requests with their answers.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::wire::{Reader, put_varint};
use lc_env::Random;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::Carrier;
use crate::frame::{Answer, Frame, Request};

/// Sends frames, and delivers each answer to its requester.
pub(crate) struct Wire {
    carrier: Arc<dyn Carrier>,
    /// The number of the group.
    group: u64,
    /// The number of the group's last beginning; 0: the group was never reinitialized.
    beginning: u64,
    calls: Mutex<Calls>,
}

/// A frame from a peer, by where it belongs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Heard {
    /// The frame without its marks.
    Own(Bytes),
    /// The sender's group was reinitialized at another time than this one.
    OtherBeginning,
    /// The frame is for another group of the sender.
    OtherGroup,
}

struct Calls {
    next: u64,
    open: BTreeMap<u64, Open>,
}

struct Open {
    peer: u16,
    answers: mpsc::Sender<Answer>,
}

impl Wire {
    pub(crate) fn new(carrier: Arc<dyn Carrier>, random: &dyn Random, group: u64, beginning: u64) -> Wire {
        // Ids start at a random number, so that an answer to a request from before a restart is not mistaken for a new one.
        let next = random.u64() >> 1;
        Wire { carrier, group, beginning, calls: Mutex::new(Calls { next, open: BTreeMap::new() }) }
    }

    pub(crate) fn reaches(&self, to: u16) -> bool {
        self.carrier.reaches(to)
    }

    pub(crate) fn send(&self, to: u16, frame: &Frame) {
        let frame = frame.encode();
        if (self.group, self.beginning) == (0, 0) {
            return self.carrier.send(to, frame);
        }
        let mut marked = Vec::with_capacity(2 * MARK_BYTES + 1 + frame.len());
        if self.group != 0 {
            marked.push(GROUP_FRAME);
            put_varint(&mut marked, self.group);
        }
        if self.beginning != 0 {
            marked.push(REINITIALIZE_FRAME);
            marked.extend_from_slice(&self.beginning.to_le_bytes());
        }
        marked.extend_from_slice(&frame);
        self.carrier.send(to, marked.into());
    }

    /// Finds out where a frame belongs, and takes its marks off.
    pub(crate) fn heard(&self, frame: Bytes) -> Heard {
        let Some(frame) = self.of_group(frame) else { return Heard::OtherGroup };
        let marked = frame.first() == Some(&REINITIALIZE_FRAME) && frame.len() > MARK_BYTES;
        let own = if self.beginning == 0 {
            (!marked).then_some(frame)
        } else {
            (marked && frame[1..MARK_BYTES] == self.beginning.to_le_bytes()).then(|| frame.slice(MARK_BYTES..))
        };
        own.map_or(Heard::OtherBeginning, Heard::Own)
    }

    /// The frame without the mark of this group. Group 0 has none, so that releases which know one group read its frames.
    fn of_group(&self, frame: Bytes) -> Option<Bytes> {
        if frame.first() != Some(&GROUP_FRAME) {
            return (self.group == 0).then_some(frame);
        }
        let mut reader = Reader::new(frame.slice(1..));
        let group = reader.varint("group").ok()?;
        (group == self.group && group != 0).then(|| reader.rest())
    }

    /// Registers a request to `peer` under a new id, with capacity for `answers` answers; further answers are dropped as if lost.
    pub(crate) fn call(self: &Arc<Wire>, peer: u16, answers: usize) -> Call {
        let (sender, receiver) = mpsc::channel(answers);
        let mut calls = self.calls.lock();
        let name = calls.next;
        calls.next = name.wrapping_add(1);
        calls.open.insert(name, Open { peer, answers: sender });
        Call { wire: Arc::clone(self), peer, name, answers: receiver }
    }

    /// Delivers an answer. An answer that matches no request to that peer is dropped.
    pub(crate) fn answered(&self, from: u16, name: u64, answer: Answer) {
        if let Some(open) = self.calls.lock().open.get(&name).filter(|open| open.peer == from) {
            let _ = open.answers.try_send(answer);
        }
    }
}

/// A request that stays registered until this is dropped.
pub(crate) struct Call {
    wire: Arc<Wire>,
    peer: u16,
    name: u64,
    answers: mpsc::Receiver<Answer>,
}

impl Call {
    pub(crate) fn send(&self, request: Request) {
        self.wire.send(self.peer, &Frame::Request(self.name, request));
    }

    /// The next answer. Waits for ever if none comes, so the caller needs a timeout.
    pub(crate) async fn answer(&mut self) -> Answer {
        match self.answers.recv().await {
            Some(answer) => answer,
            None => std::future::pending().await,
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.wire.calls.lock().open.remove(&self.name);
    }
}

/// Precedes each frame of a group that was reinitialized, with the number of its beginning. Releases that do not know such groups drop the frame.
const REINITIALIZE_FRAME: u8 = 14;
const MARK_BYTES: usize = 9;
/// Precedes each frame of a group other than 0, with the group's number.
const GROUP_FRAME: u8 = 17;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use lc_env::SeededRandom;
    use parking_lot::Mutex;

    use super::{Heard, Wire};
    use crate::Carrier;
    use crate::frame::{Answer, Frame, Verdict};

    struct Nowhere;

    impl Carrier for Nowhere {
        fn send(&self, _to: u16, _frame: Bytes) {}
    }

    #[tokio::test]
    async fn only_the_peer_that_was_asked_can_answer_and_only_once() {
        let wire = Arc::new(Wire::new(Arc::new(Nowhere), &SeededRandom::new(1), 0, 0));
        let mut call = wire.call(2, 1);
        let answer = |byte| Answer::Verdict(Verdict::Done(Bytes::from(vec![byte])));
        wire.answered(3, call.name, answer(3));
        wire.answered(2, call.name.wrapping_add(1), answer(4));
        wire.answered(2, call.name, answer(5));
        wire.answered(2, call.name, answer(5));
        assert_eq!(call.answer().await, answer(5));
        assert!(call.answers.try_recv().is_err());
        drop(call);
        assert!(wire.calls.lock().open.is_empty());
    }

    #[test]
    fn groups_of_different_beginnings_do_not_hear_each_other() {
        let wire = |beginning| Wire::new(Arc::new(Nowhere), &SeededRandom::new(1), 0, beginning);
        let frame = Bytes::from_static(&[9, 6, 1]);
        let marked = |beginning: u64| Bytes::from([&[14][..], &beginning.to_le_bytes(), &frame].concat());
        assert_eq!(wire(0).heard(frame.clone()), Heard::Own(frame.clone()));
        assert_eq!(wire(7).heard(marked(7)), Heard::Own(frame.clone()));
        for (beginning, other) in [(0, marked(7)), (7, marked(8)), (7, frame.clone()), (7, Bytes::new())] {
            assert_eq!(wire(beginning).heard(other), Heard::OtherBeginning);
        }
    }

    /// Keeps the last frame that was sent.
    #[derive(Default)]
    struct Last(Mutex<Bytes>);

    impl Carrier for Last {
        fn send(&self, _to: u16, frame: Bytes) {
            *self.0.lock() = frame;
        }
    }

    #[test]
    fn several_groups_share_a_link_and_group_0_is_written_as_if_it_were_the_only_one() {
        let sent = Frame::Answer(5, Answer::Transfer(true));
        for group in [0, 1, 300] {
            for beginning in [0, 7] {
                let last = Arc::new(Last::default());
                let wire = |group| Wire::new(last.clone(), &SeededRandom::new(1), group, beginning);
                wire(group).send(2, &sent);
                let frame = last.0.lock().clone();
                assert_eq!(wire(group).heard(frame.clone()), Heard::Own(sent.encode()));
                assert_eq!(wire(2).heard(frame.clone()), Heard::OtherGroup);
                assert_eq!(group == 0 && beginning == 0, frame == sent.encode());
            }
        }
        let wire = Wire::new(Arc::new(Nowhere), &SeededRandom::new(1), 0, 0);
        assert_eq!(wire.heard(Bytes::from_static(&[17])), Heard::OtherGroup, "cut short");
    }
}
