//! Simulated regions with links between them and clients that wait for answers: the same in every world. A world adds its events, faults, workloads and checkers.

mod archive;
pub(crate) mod call;
pub(crate) mod client;
mod machine;
pub(crate) mod network;
pub(crate) mod schedule;
pub(crate) mod waits;

pub(crate) use archive::Archive;
pub(crate) use machine::Machine;

use std::fmt::Arguments;
use std::time::Duration;

use lc_db::{Error, Reply};
use lc_journal::Position;
use lc_member::{Member, Outgoing, Settled, Ticket};

use crate::clients::Words;
use crate::cluster::call::Call;
use crate::cluster::client::Mistake;
use crate::cluster::network::Network;
use crate::settings::node;

/// A world's regions. The required methods give access to its parts; the provided ones are how every cluster behaves.
pub(crate) trait Cluster {
    /// The purpose of a call, and whatever else a world notes of it beside commands and replies.
    type About;

    fn region_count(&self) -> usize;
    fn network(&mut self) -> &mut Network;
    /// The region's machine, and the time that its monotonic clock shows.
    fn machine(&mut self, region: usize) -> (&mut Machine, Duration);
    /// Calls that are not answered yet, the oldest first.
    fn calls(&mut self, region: usize) -> &mut Vec<Call<Self::About>>;
    /// The mistake that is seeded into this world.
    fn mistake(&self) -> &dyn Mistake;
    /// Adds a line to the trace.
    fn note(&mut self, line: Arguments<'_>);
    /// Puts frames on their way.
    fn send(&mut self, from: usize, frames: Vec<Outgoing>);
    /// Plans the end of the sync that was just begun.
    fn sync_ends_later(&mut self, region: usize, life: u64);
    /// A sync has ended. `is_excused`: the disk has failed meanwhile.
    fn synced(&mut self, region: usize, outcome: Result<(), lc_member::Error>, is_excused: bool);
    /// Runs one command of a call; [`Error::Later`]: it has to wait, or the region is down.
    fn execute(&mut self, region: usize, call: &mut Call<Self::About>, words: &Words) -> Reply;
    /// Answers a call whose replies may leave.
    fn answer(&mut self, region: usize, call: Call<Self::About>);

    /// How often the region's disk has failed.
    fn disk_failures(&mut self, _region: usize) -> u64 {
        0
    }

    /// Up to which position replies may leave; `None`: the region is down.
    fn answers_upto(&mut self, region: usize) -> Option<Position> {
        self.member(region).map(|(member, _)| member.durable())
    }

    /// A command of a call was answered.
    fn executed(&mut self, _call: &mut Call<Self::About>) {}

    /// A command of a call waits for its primary, so the commands behind it may be forwarded too.
    fn forward_ahead(&mut self, _region: usize, _call: &mut Call<Self::About>) {}

    /// All that a member has settled was taken up.
    fn served(&mut self, _region: usize) {}

    /// The member, if it is alive, and the time that its monotonic clock shows.
    fn member(&mut self, region: usize) -> Option<(&mut Member, Duration)> {
        let (machine, now) = self.machine(region);
        machine.member.as_mut().map(|member| (member, now))
    }

    /// Begins a sync if the member wants one and none is under way.
    fn sync_soon(&mut self, region: usize) {
        let (machine, _) = self.machine(region);
        let Some(member) = machine.member.as_mut().filter(|_| machine.sync_job.is_none()) else { return };
        machine.sync_job = member.begin_sync();
        if machine.sync_job.is_some() {
            let life = machine.life;
            self.sync_ends_later(region, life);
        }
    }

    /// Ends a sync that was begun in this life of the machine.
    fn on_sync_done(&mut self, region: usize, life: u64) {
        let failures = self.disk_failures(region);
        let (machine, now) = self.machine(region);
        if machine.life != life {
            return;
        }
        let (Some(member), Some(job)) = (&mut machine.member, machine.sync_job.take()) else { return };
        let mut out = Vec::new();
        let outcome = member.finish_sync(now, job.run(), &mut out).map(drop);
        let is_excused = self.disk_failures(region) > failures;
        self.synced(region, outcome, is_excused);
        self.send(region, out);
        self.try_writes_again(region);
        self.serve(region);
        self.sync_soon(region);
    }

    /// Executes commands until one has to wait or all are done.
    fn carry_on(&mut self, region: usize, mut call: Call<Self::About>) {
        while !call.is_done() {
            let words = call.steps[call.replies.len()].clone();
            match self.execute(region, &mut call, &words) {
                Reply::Error(Error::Later) if call.waits.settle_early(&mut call.request) => continue,
                Reply::Error(Error::Later) => {
                    if call.session.can_forward_ahead() {
                        self.forward_ahead(region, &mut call);
                    }
                    break;
                }
                reply => call.replies.push(reply),
            }
            self.executed(&mut call);
        }
        if call.is_done() {
            self.note(format_args!("{region} {} -> {:?}", call.shown(), call.replies));
        }
        self.calls(region).push(call);
    }

    /// Takes up the outcomes that a member has settled, then answers all calls that can be answered. To be called after each call into a member.
    fn serve(&mut self, region: usize) {
        while let Some((member, _)) = self.member(region) {
            let settled = member.take_settled();
            if settled.is_empty() {
                break;
            }
            for (ticket, settled) in settled {
                self.on_settled(region, ticket, settled);
            }
            self.sync_soon(region);
        }
        self.answer_ready(region);
        self.served(region);
    }

    fn on_settled(&mut self, region: usize, ticket: Ticket, settled: Settled) {
        let waits = |call: &Call<Self::About>| {
            call.request.asks(ticket) || call.request.holds(ticket) || call.waits.expects(ticket)
        };
        let Some(at) = self.calls(region).iter().position(waits) else { return };
        let mut call = self.calls(region).remove(at);
        if call.request.holds(ticket) {
            call.refused = call.request.held(settled).err();
        } else if let Some(step) = call.waits.holds.remove(&ticket) {
            call.request.held(settled).unwrap_or_else(|error| call.replies[step] = Reply::Error(error));
        } else if call.waits.ahead.contains(&ticket) {
            call.waits.early.insert(ticket, settled);
        } else {
            match call.waits.is_blocked_on(ticket) {
                true => call.waits.unblock(),
                false => call.request.settled(self.mistake().settled(settled)),
            }
            return self.carry_on(region, call);
        }
        self.calls(region).push(call);
    }

    /// Executes blocked commands again whose timeout has passed.
    fn expire_blocked(&mut self, region: usize) {
        let (_, now) = self.machine(region);
        let expired: Vec<_> = self.calls(region).extract_if(.., |call| call.waits.has_timed_out(now)).collect();
        for mut call in expired {
            call.waits.unblock();
            self.carry_on(region, call);
        }
    }

    /// Ends a call's connection.
    fn close(&mut self, region: usize, call: &mut Call<Self::About>) {
        if let Some((member, _)) = self.member(region) {
            call.waits.close(member);
        }
    }

    /// Answers clients whose replies have become durable and whose writes enough regions hold.
    fn answer_ready(&mut self, region: usize) {
        let Some(upto) = self.answers_upto(region) else { return };
        let ready = |call: &mut Call<Self::About>| {
            call.is_done() && call.waits.holds.is_empty() && call.request.may_leave(upto)
        };
        let ready: Vec<_> = self.calls(region).extract_if(.., ready).collect();
        ready.into_iter().for_each(|call| self.answer(region, call));
    }

    /// Executes writes again for which the journal had no room: more of it has become durable.
    fn try_writes_again(&mut self, region: usize) {
        let full = |call: &mut Call<Self::About>| call.request.journal_wait_left(Duration::ZERO).is_some();
        let waiting: Vec<_> = self.calls(region).extract_if(.., full).collect();
        waiting.into_iter().for_each(|call| self.carry_on(region, call));
    }

    /// Connects every two regions that can reach each other and are not connected.
    fn connect_all(&mut self) {
        for a in 0..self.region_count() {
            for b in a + 1..self.region_count() {
                let alive = self.member(a).is_some() && self.member(b).is_some();
                if alive && !self.network().is_up(a, b) && self.network().connectable(a, b) {
                    self.connect(a, b);
                }
            }
        }
    }

    fn connect(&mut self, a: usize, b: usize) {
        self.network().set_up(a, b, true);
        self.note(format_args!("{a} and {b} connect"));
        let rtt = self.network().weather(a, b).one_way * 2;
        for (region, other) in [(a, b), (b, a)] {
            let mut out = Vec::new();
            if let Some((member, now)) = self.member(region) {
                member.link_up(now, node(other), rtt, &mut out);
            }
            self.send(region, out);
            self.serve(region);
        }
    }

    /// Ends a connection, unless it has been replaced by a newer one.
    fn part(&mut self, a: usize, b: usize, connection: u64) {
        if !self.network().is_up(a, b) || self.network().connection(a, b) != connection {
            return;
        }
        self.network().set_up(a, b, false);
        self.note(format_args!("{a} and {b} part"));
        for (region, other) in [(a, b), (b, a)] {
            if let Some((member, now)) = self.member(region) {
                member.link_down(now, node(other));
            }
        }
    }
}
