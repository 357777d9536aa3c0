//! The links between the shards of a region, and the polls from which nodes get their hints.

use std::time::Duration;

use bytes::Bytes;
use lc_member::shard_messages::{self, Envelope, Hint, NEIGHBOUR, Topic};
use lc_member::{Frame, Outgoing, wire};

use super::Cluster;
use crate::cluster::network::{Weather, arrivals};
use crate::cluster::{Links, Nodes, ms};
use crate::scenarios::failover::control::FAR;
use crate::scenarios::failover::{Event, FailoverScenario};

impl Cluster {
    /// Schedules the arrival of a shard's frames for its neighbours.
    pub(super) fn transmit(&mut self, number: usize) {
        let frames = self.shards[number].sharded.as_mut().map(|it| std::mem::take(&mut it.outbox));
        for (from, frame) in frames.unwrap_or_default() {
            let target = usize::from(Envelope::next_shard(&frame).expect("a frame for a neighbour"));
            let Some(index) = self.neighbour(from, target) else { continue };
            let (one_way, percent) = (Duration::from_micros(200), self.unreliable_percent);
            let weather = Weather { one_way, jitter: one_way, lost_percent: percent, doubled_percent: percent };
            // This copy arrives when its transaction or move is long over.
            let late = self.rng.chance(percent).then(|| self.rng.between(ms(100), ms(8000)));
            for delay in arrivals(&self.rng, &weather).into_iter().chain(late) {
                self.shards[target].sim.after(delay, Event::Neighbour { index, frame: frame.clone() });
            }
        }
    }

    /// The first running node of a shard that can be reached from the region of node `from`.
    fn neighbour(&self, from: usize, number: usize) -> Option<usize> {
        let shard = &self.shards[number];
        let running = shard.sim.layout.nodes_beside(from).find(|index| shard.machine(*index).member.is_some());
        running.filter(|_| self.now >= self.cut_until[shard.sim.layout.region_of(from)])
    }

    /// Some nodes renew their hints, from nodes whose own catalogues may be outdated.
    pub(super) fn poll(&mut self) {
        let (count, nodes) = (self.shards.len(), self.shards[0].places.len());
        for (number, index) in (0..count).flat_map(|number| (0..nodes).map(move |index| (number, index))) {
            if !self.rng.chance(POLL_PERCENT) {
                continue;
            }
            let hints = (0..count).filter(|other| *other != number).filter_map(|other| {
                let (shard, near) = (&self.shards[other], self.neighbour(index, other));
                let tables = &shard.machine(near.unwrap_or_else(|| shard.any())).tables;
                let slots = tables.shard()?.slots.clone();
                Some((other as u16, Hint { slots, level: Some(tables.level()), is_nearby: near.is_some() }))
            });
            let hints = hints.collect();
            if let Some((member, _)) = self.shards[number].member(index) {
                shard_messages::set_hints(member, hints);
            }
        }
    }
}

impl FailoverScenario {
    /// Takes the frames for other shards out of those that a member sends, and checks the labels of the others.
    pub(in crate::scenarios::failover) fn take_shard_frames(&mut self, from: usize, frames: &mut Vec<Outgoing>) {
        let Some(sharded) = &mut self.sharded else { return };
        sharded.outbox.extend(frames.extract_if(.., |it| it.to == NEIGHBOUR).map(|it| (from, it.frame)));
        for Outgoing { to, frame, .. } in frames.iter().filter(|it| Envelope::next_shard(&it.frame).is_some()) {
            let is_outside = !self.holders_of(FAR).contains(&(usize::from(to.0) - 1));
            if is_outside && String::from_utf8_lossy(frame).contains(&format!("{FAR}:region-0:{{")) {
                self.sim.violation("placement", format!("{from} sends a key of {FAR} to {to}: {frame:?}"));
            }
        }
    }

    /// A frame from another shard arrives. It waits while the node is blocked.
    pub(in crate::scenarios::failover) fn on_neighbour_frame(&mut self, index: usize, frame: Bytes) {
        if self.places[index].block.is_some() {
            return self.sim.after(ms(100), Event::Neighbour { index, frame });
        }
        let Ok(Frame::Shard(mut envelope)) = wire::decode(frame.clone()) else {
            return self.sim.violation("frames", format!("{index} cannot decode {frame:?}"));
        };
        if let Some(bug) = self.sharded.as_ref().and_then(|sharded| sharded.bug) {
            bug.falsify(&mut envelope.message);
        }
        let (from, message) = (envelope.from, &envelope.message);
        let body = match (message.topic, lc_db::across::Message::decode_all(message.body.clone())) {
            (Topic::Transactions, Ok(decoded)) => format!("{decoded:?}"),
            _ => format!("{} bytes of a move", message.body.len()),
        };
        self.sim.note(format_args!("{index} gets from {from:?} for {:?}: {body}", message.to));
        let (clocks, mut out) = (self.clocks(index), Vec::new());
        let Some((member, _)) = self.member(index) else { return };
        if let Err(error) = member.decoded_frame(clocks, NEIGHBOUR, (Frame::Shard(envelope), frame.len()), &mut out) {
            self.sim.violation("frames", format!("{from:?} to {index}: {error}"));
        }
        self.follow_up(index, out);
    }
}

/// In each step: about twice a second, as in a node.
const POLL_PERCENT: f64 = 12.0;
