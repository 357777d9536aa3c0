//! Frames on their way between regions.

use std::time::Duration;

use bytes::Bytes;
use lc_member::{Frame, Outgoing, wire};

use super::{Event, FailoverScenario};
use crate::cluster::Cluster;
use crate::cluster::network;
use crate::settings::node;

impl FailoverScenario {
    /// Puts frames on their way, with the faults of the network.
    pub(super) fn post(&mut self, from: usize, frames: Vec<Outgoing>) {
        for Outgoing { to, frame, .. } in frames {
            let to = usize::from(to.0) - 1;
            if !self.network.is_up(from, to) || self.network.is_cut(from, to) {
                continue;
            }
            let (weather, held_up) = (self.network.weather(from, to), self.network.held_up(from, to, self.now));
            let is_transfer = !self.transfer_delay.is_zero() && self.busy && carries_records(&frame);
            let held_up = held_up
                + if is_transfer { self.rng.between(Duration::ZERO, self.transfer_delay) } else { Duration::ZERO };
            let life = self.places[to].machine.life;
            if let Some(delayed) = self.delayed_frames(from, to) {
                delayed.push(Event::Frame { from, to, life, frame });
                continue;
            }
            for delay in network::arrivals(&self.rng, &weather) {
                self.after(delay + held_up, Event::Frame { from, to, life, frame: frame.clone() });
            }
        }
    }

    /// `life`: that of the receiver when the frame was sent. No connection outlives a process, so a write that was passed on does not reach the next one.
    pub(super) fn on_frame(&mut self, from: usize, (to, life): (usize, u64), frame: Bytes) {
        if self.network.is_cut(from, to) || self.places[to].machine.life != life {
            return;
        }
        let place = &mut self.places[to];
        let (now, wall_ms) = (place.time(self.now), place.wall_ms(self.now));
        let Some(member) = &mut place.machine.member else { return };
        let frame = self.bug.and_then(|bug| bug.falsified(&frame, member, &place.machine.in_use)).unwrap_or(frame);
        self.queues.delivering = Some(frame.clone());
        let mut out = Vec::new();
        if let Err(error) = member.frame(now, wall_ms, node(from), frame, &mut out) {
            self.violation("frames", format!("{from} to {to}: {error}"));
        }
        self.send(to, out);
        self.queues.delivering = None;
        self.serve(to);
        self.sync_soon(to);
    }
}

fn carries_records(frame: &Bytes) -> bool {
    matches!(wire::decode(frame.clone()), Ok(Frame::Ranges(_)))
}
