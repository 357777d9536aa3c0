//! Frames between nodes, as seeded bugs and small state transfer limits alter them.

use bytes::Bytes;
use lc_member::{Frame, Outgoing, wire};
use lc_repl::ranges::RangeMessage;

use super::ReplicationScenario;
use crate::bug::{self, Arrival};
use crate::cluster::{Frames, Links};

impl Frames for ReplicationScenario {
    fn on_send(&mut self, from: usize, to: usize, frame: Bytes) {
        let frame = match self.answer_bytes {
            Some(bytes_max) => ask_for_less(frame, bytes_max),
            None => frame,
        };
        let frame = match self.options.bug {
            Some(bug) => {
                self.heartbeats.extend(bug::heartbeat_time_of(&frame).map(|sent_ns| ((from, to), sent_ns)));
                let frame = self.said.pass(bug, (from, to), frame);
                bug.change_sent(from, frame)
            }
            None => frame,
        };
        let turned = self.options.bug.is_some_and(|bug| bug.turns_back(&frame));
        let (from, to) = if turned { (to, from) } else { (from, to) };
        self.trace_and_transmit(from, to, frame);
    }

    fn on_frame(&mut self, from: usize, to: usize, frame: Bytes) -> Vec<Outgoing> {
        if self.sim.layout.nodes_per_region > 1 {
            self.history.silences.note_frame(self.regions[from].node, self.sim.layout.region_of(from), self.sim.now);
        }
        let Some(member) = &self.regions[to].machine.member else { return Vec::new() };
        let frame = match self.options.bug {
            Some(bug) => {
                let sender = self.regions[from].machine.member.as_ref();
                let arrival = Arrival {
                    receiver: member.last_dot(),
                    heartbeat: self.heartbeats.get(&(to, from)).copied(),
                    wall_ms: self.regions[to].wall_ms(self.sim.now),
                    question: self.said.question(to, from),
                    sender_applied: sender.map(|sender| sender.snapshot().applied).unwrap_or_default(),
                };
                bug.change_arrived(frame, &arrival)
            }
            None => frame,
        };
        let committed = member.counters().entries_decided;
        let out = self.receive(from, to, frame);
        // The frame may be a forwarded write, which the member has now executed.
        self.note_executed(to, committed);
        out
    }
}

/// Lowers the size of the answer that a question asks for, so that answers end in the middle of ranges although there are few records.
fn ask_for_less(frame: Bytes, bytes_max: u32) -> Bytes {
    match wire::decode(frame.clone()) {
        Ok(Frame::Ranges(RangeMessage::Ask(mut ask))) => {
            ask.bytes_max = ask.bytes_max.min(bytes_max);
            wire::encode_ranges(&RangeMessage::Ask(ask))
        }
        _ => frame,
    }
}
