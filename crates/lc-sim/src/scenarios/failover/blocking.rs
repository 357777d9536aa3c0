//! A long script, or a stuck thread, holds a member's lock. The member gets no ticks, frames, commands or catalogue
//! changes meanwhile, and only its heartbeats continue. A paused process sends no heartbeats either.

use std::time::Duration;

use bytes::Bytes;

use super::{FailoverScenario, TransactionBug};
use crate::cluster::Links;
use crate::settings::node;

/// The operation that blocks a node.
pub(super) struct Block {
    until: Duration,
    is_stuck: bool,
    is_paused: bool,
    /// The frames that have arrived, with their senders.
    backlog: Vec<(usize, Bytes)>,
}

impl FailoverScenario {
    pub(super) fn block(&mut self, index: usize) {
        let (lasts, is_stuck) = (self.sim.rng.between(Duration::ZERO, BLOCKED_MAX), self.sim.rng.chance(25.0));
        let is_paused = self.transactions.is_some() && self.sim.rng.chance(70.0);
        let stops_clock = is_paused && self.transaction_bug() == Some(TransactionBug::PauseStopsClock);
        let place = &mut self.places[index];
        if place.machine.member.is_some() && place.block.is_none() {
            place.block = Some(Block { until: self.sim.now + lasts, is_stuck, is_paused, backlog: Vec::new() });
            place.clock_stops.extend(stops_clock.then(|| self.sim.now..self.sim.now + lasts));
            self.report.blocks += 1;
            self.sim.note(format_args!("{index} is blocked for {lasts:?}, stuck: {is_stuck}"));
            if is_paused {
                self.sim.note(format_args!("{index} is paused"));
            }
        }
    }

    /// Does the work of the heartbeat thread, or ends the block. Returns false if the member can have its tick.
    pub(super) fn stand_in(&mut self, index: usize) -> bool {
        let place = &mut self.places[index];
        if let Some(ended) = place.block.take_if(|block| block.until <= self.sim.now || !self.sim.is_busy()) {
            if ended.is_paused && self.sim.is_busy() {
                // The clients' threads may wake up first.
                self.read_latest_appends(index);
                (0..2).for_each(|_| self.on_transaction_request(index));
            }
            for (from, frame) in ended.backlog {
                let out = self.deliver(from, index, frame);
                self.follow_up(index, out);
            }
            return false;
        }
        let (Some(block), Some(member)) = (&place.block, &place.machine.member) else { return false };
        if block.is_paused {
            return true;
        }
        let mut out = Vec::new();
        member.heartbeats().stand_in(place.time(self.sim.now), !block.is_stuck, &mut out);
        self.send(index, out);
        true
    }

    /// Returns the frame if its receiver is not blocked.
    pub(super) fn unless_blocked(&mut self, from: usize, to: usize, frame: Bytes) -> Option<Bytes> {
        let place = &mut self.places[to];
        let now = place.time(self.sim.now);
        let (Some(block), Some(member)) = (&mut place.block, &place.machine.member) else { return Some(frame) };
        if block.is_paused || !member.heartbeats().receive(now, node(from), &frame) {
            block.backlog.push((from, frame));
        }
        None
    }
}

/// Long enough for a stuck primary to be replaced.
const BLOCKED_MAX: Duration = Duration::from_secs(7);
