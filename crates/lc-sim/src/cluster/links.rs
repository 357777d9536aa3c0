//! Frames in flight, connections, and network partitions.

use std::time::Duration;

use bytes::Bytes;
use lc_member::Outgoing;
use xxhash_rust::xxh3::xxh3_128;

use super::{Calls, ClusterEvent, EventLoop, Harness, Scenario, network};
use crate::settings::node;

/// A frame that has been sent and has not arrived yet.
#[derive(Clone)]
pub(crate) struct InFlight {
    pub from: usize,
    pub to: usize,
    /// If set, the frame is dropped unless the receiver is still in this life.
    pub life: Option<u64>,
    pub frame: Bytes,
}

/// Carries frames between a scenario's members.
pub(crate) trait Links: Scenario {
    /// Sends the frames that a member has returned. A frame for a broken link is dropped.
    fn send(&mut self, from: usize, mut frames: Vec<Outgoing>) {
        self.before_send(from, &mut frames);
        for Outgoing { to, frame, .. } in frames {
            let (to, network) = (usize::from(to.0) - 1, &self.harness().network);
            if network.is_up(from, to) && !network.is_cut(from, to) {
                self.on_send(from, to, frame);
            }
        }
    }

    /// Schedules a frame's arrival, `extra` later than the link needs. The link may lose or duplicate the frame.
    fn transmit(&mut self, frame: InFlight, extra: Duration) {
        let sim = self.harness_mut();
        let stalled = sim.network.held_up(frame.from, frame.to, sim.now);
        let queued = sim.network.narrow.send(frame.from, frame.to, &frame.frame, sim.now);
        for delay in network::arrivals(&sim.rng, &sim.network.weather(frame.from, frame.to)) {
            sim.plan(delay + stalled + queued + extra, ClusterEvent::Frame(frame.clone()));
        }
    }

    /// Adds a frame's hash to the trace, and transmits it to whichever process runs on the receiver when it arrives.
    fn trace_and_transmit(&mut self, from: usize, to: usize, frame: Bytes) {
        self.harness_mut().note(format_args!("{from} => {to} {} bytes {:032x}", frame.len(), xxh3_128(&frame)));
        self.transmit(InFlight { from, to, life: None, frame }, Duration::ZERO);
    }

    /// Delivers a frame, unless its link is partitioned or its receiver is down.
    fn arrive(&mut self, InFlight { from, to, life, frame }: InFlight) {
        let machine = self.machine(to);
        if self.harness().network.is_cut(from, to) || !machine.is_running(life.unwrap_or(machine.life)) {
            return;
        }
        let out = self.on_frame(from, to, frame);
        self.follow_up(to, out);
    }

    /// Hands a frame to a member, which must accept it; returns the frames that the member sends in response.
    fn receive(&mut self, from: usize, to: usize, frame: Bytes) -> Vec<Outgoing> {
        let ((now, wall_ms), mut out) = (self.clocks(to), Vec::new());
        if let Some(member) = &mut self.machine_mut(to).member
            && let Err(error) = member.frame(now, wall_ms, node(from), frame, &mut out)
        {
            self.harness_mut().violation("frames", format!("{from} to {to}: {error}"));
        }
        out
    }

    /// Does what a node does after each call into its member: sends frames, answers clients, and begins a sync.
    fn follow_up(&mut self, index: usize, frames: Vec<Outgoing>) {
        self.send(index, frames);
        self.serve(index);
        self.sync_soon(index);
    }

    /// Connects every two running nodes that can reach each other and are not connected.
    fn connect_all(&mut self) {
        let count = self.harness().layout.node_count();
        for a in 0..count {
            for b in a + 1..count {
                let are_running = self.machine(a).member.is_some() && self.machine(b).member.is_some();
                let network = &self.harness().network;
                if are_running && !network.is_up(a, b) && network.connectable(a, b) {
                    connect(self, a, b);
                }
            }
        }
    }

    /// Ends a connection, unless a newer one has replaced it.
    fn disconnect(&mut self, a: usize, b: usize, connection: u64) {
        let sim = self.harness_mut();
        if !sim.network.is_up(a, b) || sim.network.connection(a, b) != connection {
            return;
        }
        sim.network.set_up(a, b, false);
        sim.note(format_args!("{a} and {b} part"));
        for (index, other) in [(a, b), (b, a)] {
            if let Some((member, now)) = self.member(index) {
                member.link_down(now, node(other));
            }
        }
    }
}

impl<S: Scenario> Links for S {}

fn connect(scenario: &mut impl Scenario, a: usize, b: usize) {
    let sim = scenario.harness_mut();
    sim.network.set_up(a, b, true);
    sim.note(format_args!("{a} and {b} connect"));
    let rtt = sim.network.weather(a, b).one_way * 2;
    for (index, other) in [(a, b), (b, a)] {
        let mut out = Vec::new();
        if let Some((member, now)) = scenario.member(index) {
            member.link_up(now, node(other), rtt, &mut out);
        }
        scenario.send(index, out);
        scenario.serve(index);
    }
}

impl<Event, About> Harness<Event, About> {
    /// Drops all frames in one direction for some time.
    pub(crate) fn cut(&mut self, from: usize, to: usize, lasts: Duration) {
        self.note(format_args!("{from} cut from {to} for {lasts:?}"));
        self.network.set_cut(from, to, true);
        self.plan(lasts, ClusterEvent::Heal { from, to });
        self.notice_down(from, to);
    }

    /// Drops all frames in both directions for some time.
    pub(crate) fn partition(&mut self, a: usize, b: usize, lasts: Duration) {
        self.cut(a, b, lasts);
        self.cut(b, a, lasts);
    }

    /// A node has crashed: its peers notice that after a while, and it starts again after `lasts`.
    pub(crate) fn restart_after(&mut self, index: usize, lasts: Duration) {
        for other in (0..self.layout.node_count()).filter(|&other| other != index) {
            self.notice_down(index, other);
        }
        self.plan(lasts, ClusterEvent::Start { index });
    }

    fn notice_down(&mut self, a: usize, b: usize) {
        let connection = self.network.connection(a, b);
        self.plan_within(self.timing.detection, ClusterEvent::Down { a, b, connection });
    }
}
