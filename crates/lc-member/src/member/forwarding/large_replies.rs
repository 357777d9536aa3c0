//! Replies above the size that the reply cache keeps. They may hold the only copy of popped elements, so the primary keeps
//! them until the sender reports that they have arrived.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_core::NodeId;
use lc_repl::Time;

use crate::member::failover::heartbeats::Delays;

/// The sending node, its process, and the number of its request.
pub(super) type RequestId = (NodeId, u64, u64);

#[derive(Default)]
pub(super) struct LargeReplies(BTreeMap<RequestId, Kept>);

struct Kept {
    /// Counted from the execution of the write, before the frame exists.
    bytes: usize,
    frame: Option<Bytes>,
    next_send: Time,
    pause: Time,
    until: Time,
}

impl LargeReplies {
    /// A write with a larger reply than this must not be executed yet.
    pub(super) fn free_bytes(&self) -> usize {
        BYTES_MAX.saturating_sub(self.0.values().map(|kept| kept.bytes).sum())
    }

    /// Sets memory aside for the reply to a write that was just executed.
    pub(super) fn reserve(&mut self, now: Time, request: RequestId, bytes: usize) {
        let until = now + delivery_timeout(bytes as u64) + KEPT_BEYOND;
        self.0.insert(request, Kept { bytes, frame: None, next_send: now, pause: transfer_time(bytes), until });
    }

    /// Keeps the frame of a reply that is being sent. False if nothing was reserved for it.
    pub(super) fn keep(&mut self, now: Time, request: RequestId, frame: &Bytes) -> bool {
        let Some(kept) = self.0.get_mut(&request) else { return false };
        (kept.frame, kept.next_send) = (Some(frame.clone()), now + kept.pause);
        true
    }

    pub(super) fn has(&self, request: RequestId) -> bool {
        self.0.contains_key(&request)
    }

    /// The frame for a retry, unless the last copy may still be on its way. The pause doubles, so that copies do not fill a slow link.
    pub(super) fn resend(&mut self, now: Time, request: RequestId) -> Option<Bytes> {
        let kept = self.0.get_mut(&request).filter(|kept| now >= kept.next_send)?;
        kept.pause *= 2;
        kept.next_send = now + kept.pause;
        kept.frame.clone()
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

/// How much longer than usual a sender waits for a large frame: enough for a link of 2 Mbit/s.
pub(super) fn delivery_timeout(bytes: u64) -> Time {
    Time::from_micros(bytes.min(crate::MAX_FRAME_BYTES as u64) * 4)
}

/// Covers the usual timeouts of a sender.
const KEPT_BEYOND: Time = Time::from_secs(10);
const BYTES_MAX: usize = 64 << 20;
