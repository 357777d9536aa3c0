//! A replica without capacity drops the entries that arrive, and asks their sender to resend them once it has capacity.
//!
//! The request is sent once. If it is lost, or the sender's release does not know it, the stream's timeout resends them.

use std::ops::Range;

use lc_core::{Dot, NodeId};

use super::Replicator;
use super::step::Output;
use crate::Time;
use crate::message::Message;

/// The dropped entries of one origin.
#[derive(Debug)]
pub(super) struct Dropped {
    sender: NodeId,
    /// While the applied sequence is in this range, the next entry is a dropped one.
    after: Range<u64>,
}

impl<P> Replicator<P> {
    /// Records that an entry arrived while this replica had no capacity for it, as on a full disk.
    pub fn note_backpressure(&mut self, now: Time, sender: NodeId, dot: Dot, prev_seq: u64) {
        if let Some(gap) = self.gaps.get_mut(&dot.replica) {
            gap.note_refusal(now);
        }
        let dropped = self.dropped.entry(dot.replica).or_insert(Dropped { sender, after: prev_seq..dot.seq });
        dropped.after = dropped.after.start.min(prev_seq)..dropped.after.end.max(dot.seq);
        // A relay's stream ends unless it is renewed.
        if dropped.sender != dot.replica.node() {
            dropped.sender = sender;
        }
    }

    /// Assumes that the entries which relays were asked for have been dropped. A node drops those of a fenced primary until it
    /// learns of the failover, and the new primary's writes get no copy here before they have arrived.
    pub(super) fn request_relayed_again(&mut self) {
        for (&origin, gap) in &self.gaps {
            if let Some((sender, _)) = gap.asked {
                let applied = self.applied.get(origin);
                self.dropped.entry(origin).or_insert(Dropped { sender, after: applied..applied + 1 });
            }
        }
    }

    /// Whether dropped entries wait for [`Input::Resume`](super::Input::Resume).
    pub fn has_dropped(&self) -> bool {
        self.dropped.iter().any(|(origin, dropped)| self.applied.get(*origin) >= dropped.after.start)
    }

    pub(super) fn request_dropped(&mut self, out: &mut Vec<Output<P>>) {
        self.dropped.retain(|&origin, dropped| {
            let after = self.applied.get(origin);
            if dropped.after.contains(&after) {
                out.push(Output::Send { to: dropped.sender, message: Message::Resend { origin, after } });
            }
            // Earlier entries are still in the inbox, or on their way.
            after < dropped.after.start
        });
    }
}
