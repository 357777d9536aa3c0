//! Frames between nodes: slow state transfers, frames that are held back across a failback, and seeded bugs.

use std::time::Duration;

use bytes::Bytes;
use lc_member::{Frame, Outgoing, wire};

use super::FailoverScenario;
use crate::cluster::{Frames, InFlight, Links};

impl Frames for FailoverScenario {
    fn before_send(&mut self, from: usize, frames: &mut Vec<Outgoing>) {
        self.note_executed(from);
        self.take_shard_frames(from, frames);
    }

    fn on_send(&mut self, from: usize, to: usize, frame: Bytes) {
        let is_transfer = !self.transfer_delay.is_zero() && self.sim.is_busy() && carries_records(&frame);
        let extra =
            if is_transfer { self.sim.rng.between(Duration::ZERO, self.transfer_delay) } else { Duration::ZERO };
        // No connection outlives a process, so a forwarded write never reaches the receiver's next process.
        let frame = InFlight { from, to, life: Some(self.places[to].machine.life), frame };
        match self.delayed_frames(from, to) {
            Some(delayed) => delayed.push(frame),
            None => self.transmit(frame, extra),
        }
    }

    fn on_frame(&mut self, from: usize, to: usize, frame: Bytes) -> Vec<Outgoing> {
        self.unless_blocked(from, to, frame).map_or_else(Vec::new, |frame| self.deliver(from, to, frame))
    }
}

impl FailoverScenario {
    pub(super) fn deliver(&mut self, from: usize, to: usize, frame: Bytes) -> Vec<Outgoing> {
        let frame = self.transaction_bug().and_then(|bug| bug.falsified(&frame)).unwrap_or(frame);
        let machine = &mut self.places[to].machine;
        let Some(member) = &mut machine.member else { return Vec::new() };
        let frame = self.bug.and_then(|bug| bug.falsified(&frame, member, &machine.in_use)).unwrap_or(frame);
        self.queues.delivering = Some(frame.clone());
        let out = self.receive(from, to, frame);
        self.note_executed(to);
        self.queues.delivering = None;
        out
    }
}

fn carries_records(frame: &Bytes) -> bool {
    matches!(wire::decode(frame.clone()), Ok(Frame::Ranges(_)))
}
