//! Replies above the size that the reply cache keeps. They may hold the only copy of popped elements, so the primary keeps
//! them until the sender reports that they have arrived.
//!
//! A reply that exceeds a link's frames travels in parts. The sender asks for each further part when it has the previous
//! one, so replication and heartbeats never queue behind more than one.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::NodeId;
use lc_repl::Time;

use super::primary::PAYLOAD_BYTES_MAX;
use crate::Label;
use crate::member::failover::heartbeats::Delays;
use crate::wire::{self, Forwarding, ReplyPart};

/// The sending node, its process, and the number of its request.
pub(super) type RequestId = (NodeId, u64, u64);

#[derive(Default)]
pub(super) struct LargeReplies(BTreeMap<RequestId, Kept>);

struct Kept {
    /// Counted from the execution of the write, before the frame exists.
    bytes: usize,
    reply: Option<Encoded>,
    next_send: Time,
    pause: Time,
    until: Time,
}

struct Encoded {
    frame: Bytes,
    label: Label,
    /// This process.
    process: u64,
    /// The bytes that the sender has reported to have.
    received: usize,
}

/// The next frame to send for a large reply: all of it, or a part.
pub(super) struct Piece {
    pub frame: Bytes,
    pub label: Label,
}

/// The parts of one reply that have reached its sender.
#[derive(Default)]
pub(super) struct Assembly {
    process: u64,
    bytes: Vec<u8>,
}

/// What a sender does after a part.
#[derive(PartialEq, Debug)]
pub(super) enum Assembled {
    /// It asks for the part at this offset.
    Lacks(u64),
    /// It handles this frame.
    Whole(Bytes),
}

impl Encoded {
    fn piece(&self, id: u64) -> Piece {
        let label = self.label.clone();
        if self.frame.len() <= WHOLE_BYTES_MAX {
            return Piece { frame: self.frame.clone(), label };
        }
        let end = self.frame.len().min(self.received + PART_BYTES);
        let part = ReplyPart {
            process: self.process,
            offset: self.received as u64,
            bytes: self.frame.slice(self.received..end),
            is_last: end == self.frame.len(),
        };
        Piece { frame: wire::encode_forwarding(&Forwarding::ReplyPart { id, part }), label }
    }
}

impl Assembly {
    /// Adds a part, unless it has arrived before. After a failover or a restart, the reply begins again.
    pub(super) fn add(&mut self, part: &ReplyPart) -> Assembled {
        if part.process != self.process {
            *self = Assembly { process: part.process, bytes: Vec::new() };
        }
        if part.offset == self.bytes.len() as u64 {
            self.bytes.extend_from_slice(&part.bytes);
            if part.is_last {
                return Assembled::Whole(std::mem::take(&mut self.bytes).into());
            }
        }
        Assembled::Lacks(self.bytes.len() as u64)
    }
}

impl LargeReplies {
    /// A write with a larger reply than this must not be executed yet. One reply may exceed the budget, and does not
    /// count towards it, so that it holds up no smaller ones.
    pub(super) fn free_bytes(&self) -> usize {
        let sizes = || self.0.values().map(|kept| kept.bytes);
        let within: usize = sizes().filter(|bytes| *bytes <= BYTES_MAX).sum();
        let is_spent = within > BYTES_MAX / 2 || sizes().any(|bytes| bytes > BYTES_MAX);
        if is_spent { BYTES_MAX.saturating_sub(within) } else { usize::MAX }
    }

    /// Sets memory aside for the reply to a write that was just executed.
    pub(super) fn reserve(&mut self, now: Time, request: RequestId, bytes: usize) {
        let until = now + delivery_timeout(bytes as u64) + KEPT_BEYOND;
        self.0.insert(request, Kept { bytes, reply: None, next_send: now, pause: first_pause(bytes), until });
    }

    /// Keeps the frame of a reply that is being sent. `None` if nothing was reserved for it.
    pub(super) fn keep(
        &mut self,
        now: Time,
        request: RequestId,
        (process, label): (u64, &Label),
        frame: &Bytes,
    ) -> Option<Piece> {
        let kept = self.0.get_mut(&request)?;
        kept.next_send = now + kept.pause;
        let reply = kept.reply.insert(Encoded { frame: frame.clone(), label: label.clone(), process, received: 0 });
        Some(reply.piece(request.2))
    }

    /// The part that begins at `offset`, unless the sender has asked for it before: then its retries bring it again.
    pub(super) fn next_part(&mut self, now: Time, request: RequestId, offset: u64) -> Option<Piece> {
        let (kept, offset) = (self.0.get_mut(&request)?, usize::try_from(offset).ok()?);
        let reply = kept.reply.as_mut().filter(|reply| reply.received < offset && offset < reply.frame.len())?;
        reply.received = offset;
        kept.pause = first_pause(kept.bytes);
        kept.next_send = now + kept.pause;
        kept.until = now + delivery_timeout(kept.bytes as u64) + KEPT_BEYOND;
        Some(reply.piece(request.2))
    }

    pub(super) fn has(&self, request: RequestId) -> bool {
        self.0.contains_key(&request)
    }

    /// The frame for a retry, unless the last copy may still be on its way. The pause doubles, so that copies do not fill a slow link.
    pub(super) fn resend(&mut self, now: Time, request: RequestId) -> Option<Piece> {
        let kept = self.0.get_mut(&request).filter(|kept| now >= kept.next_send)?;
        kept.pause *= 2;
        kept.next_send = now + kept.pause;
        Some(kept.reply.as_ref()?.piece(request.2))
    }

    pub(super) fn release(&mut self, request: RequestId) {
        self.0.remove(&request);
    }

    pub(super) fn delay(&mut self, delays: &Delays) {
        self.0.iter_mut().for_each(|((sender, ..), kept)| kept.until += delays.with([*sender]));
    }

    pub(super) fn expire(&mut self, now: Time) {
        self.0.retain(|_, kept| now < kept.until);
    }
}

/// How long a frame takes on a link of 4 MB/s. No copy of it is sent before that.
pub(super) fn transfer_time(bytes: usize) -> Time {
    Time::from_micros(bytes as u64 / 4)
}

fn first_pause(reply_bytes: usize) -> Time {
    transfer_time(if reply_bytes > WHOLE_BYTES_MAX { PART_BYTES } else { reply_bytes })
}

/// How much longer than usual a sender waits for a large frame: enough for a link of 2 Mbit/s.
pub(super) fn delivery_timeout(bytes: u64) -> Time {
    Time::from_micros(bytes.min(crate::MAX_FRAME_BYTES as u64) * 4)
}

/// Covers the usual timeouts of a sender.
const KEPT_BEYOND: Time = Time::from_secs(10);
const BYTES_MAX: usize = 64 << 20;
/// Holds every reply for a sender that takes no parts, with its envelope.
const WHOLE_BYTES_MAX: usize = PAYLOAD_BYTES_MAX + (64 << 10);
/// Each part costs a round trip.
const PART_BYTES: usize = 8 << 20;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::NodeId;
    use lc_repl::Time;

    use super::{Assembled, Assembly, BYTES_MAX, LargeReplies, PART_BYTES, Piece, RequestId};
    use crate::Label;
    use crate::wire::{self, Forwarding, Frame, ReplyPart};

    const REQUEST: RequestId = (NodeId(2), 5, 9);

    fn part_of(piece: Option<Piece>) -> ReplyPart {
        match wire::decode(piece.expect("a piece").frame) {
            Ok(Frame::Forwarding(Forwarding::ReplyPart { id: 9, part })) => part,
            _ => panic!("a part of the request's reply"),
        }
    }

    #[test]
    fn a_reply_arrives_whole_although_parts_and_requests_for_them_are_lost_or_repeated() {
        let frame: Bytes = [vec![1; PART_BYTES], vec![2; PART_BYTES], vec![3; 7]].concat().into();
        let (mut large, mut assembly, at) = (LargeReplies::default(), Assembly::default(), Time::from_secs);
        let (second, third) = (PART_BYTES as u64, 2 * PART_BYTES as u64);
        large.reserve(at(0), REQUEST, frame.len());
        let first = part_of(large.keep(at(0), REQUEST, (7, &Label::Metadata), &frame));
        assert_eq!(assembly.add(&ReplyPart { process: 6, ..first.clone() }), Assembled::Lacks(second));
        assert_eq!(assembly.add(&first), Assembled::Lacks(second), "another process begins again");
        assert!(large.resend(at(1), REQUEST).is_none(), "the part may still be on its way");
        assert_eq!(assembly.add(&part_of(large.resend(at(5), REQUEST))), Assembled::Lacks(second));
        assert!(large.next_part(at(5), REQUEST, second).is_some() && large.next_part(at(5), REQUEST, second).is_none());
        assert_eq!(assembly.add(&part_of(large.resend(at(10), REQUEST))), Assembled::Lacks(third));
        assert!(large.next_part(at(10), REQUEST, u64::MAX).is_none());
        assert!(assembly.add(&part_of(large.next_part(at(10), REQUEST, third))) == Assembled::Whole(frame));
    }

    #[test]
    fn one_reply_may_exceed_the_budget_and_leaves_it_to_the_others() {
        let mut large = LargeReplies::default();
        assert!(large.free_bytes() > 10 * BYTES_MAX);
        large.reserve(Time::ZERO, REQUEST, 10 * BYTES_MAX);
        assert_eq!(large.free_bytes(), BYTES_MAX);
        large.reserve(Time::ZERO, (NodeId(2), 5, 10), BYTES_MAX - 1);
        assert_eq!(large.free_bytes(), 1);
    }
}
