//! Client calls: executes their commands, resumes those that wait, and releases their replies.

use std::time::Duration;

use lc_core::Dot;
use lc_db::{Error, Reply, Session};
use lc_member::{Member, Settled, Ticket};

use super::call::Call;
use super::client::{Client, Mistake};
use super::{EventLoop, Links, Scenario};

/// How far a member's own writes had come before a command ran.
#[derive(Clone, Copy)]
pub(crate) struct Commits {
    pub count: u64,
    pub last: Dot,
}

impl Commits {
    pub(super) fn of(member: &Member) -> Commits {
        Commits { count: member.counters().entries_decided, last: member.last_dot() }
    }
}

/// Runs the calls of a scenario's clients, as a node's connections do.
pub(crate) trait Calls: Scenario {
    /// Starts a call.
    fn submit(&mut self, index: usize, call: Call<Self::About>) {
        self.carry_on(index, call);
        self.serve(index);
        self.sync_soon(index);
    }

    /// Runs a step of a call's session on the member; `None` if the node is down.
    fn with_client<T>(
        &mut self,
        index: usize,
        call: &mut Call<Self::About>,
        run: impl FnOnce(&mut Session, &mut Client<'_>) -> T,
    ) -> Option<T> {
        let (outcome, out, before) = {
            let ((now, wall_ms), mistake) = (self.clocks(index), self.mistake());
            let (regions, seed) = (self.harness().layout.regions, self.harness().rng.u64());
            let machine = self.machine_mut(index);
            let member = machine.member.as_mut()?;
            let before = Commits::of(member);
            let mut out = Vec::new();
            let mut client = Client {
                member,
                request: &mut call.request,
                waits: &mut call.waits,
                out: &mut out,
                tables: machine.in_use.clone(),
                settings: &machine.settings,
                regions,
                now,
                wall_ms,
                seed,
                mistake: &mistake,
            };
            (run(&mut call.session, &mut client), out, before)
        };
        self.note_commits(index, call, before);
        self.send(index, out);
        Some(outcome)
    }

    /// Executes commands until one has to wait or all are done.
    fn carry_on(&mut self, index: usize, mut call: Call<Self::About>) {
        while !call.is_done() {
            let words = call.steps[call.replies.len()].clone();
            let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
            let reply = self.with_client(index, &mut call, |session, client| {
                client.waits.long.is_waiting = false;
                let reply = session.execute(&words, client);
                client.waits.long.executed(client.member, reply != Reply::Error(Error::Later));
                reply
            });
            match reply.unwrap_or(Reply::Error(Error::Later)) {
                Reply::Error(Error::Later) if call.waits.settle_early(&mut call.request) => continue,
                Reply::Error(Error::Later) => {
                    if call.session.can_forward_ahead() {
                        self.forward_ahead(index, &mut call);
                    }
                    break;
                }
                reply => call.replies.push(reply),
            }
            self.executed(&mut call);
        }
        let sim = self.harness_mut();
        if call.is_done() {
            sim.note(format_args!("{index} {} -> {:?}", call.shown(), call.replies));
        }
        sim.calls[index].push(call);
    }

    /// Resumes the calls whose waits have ended, then sends all replies that may be sent. Must follow each call into a
    /// member.
    fn serve(&mut self, index: usize) {
        while let Some((member, _)) = self.member(index) {
            let settled = member.take_settled();
            if settled.is_empty() {
                break;
            }
            for (ticket, settled) in settled {
                resume(self, index, ticket, settled);
            }
            self.sync_soon(index);
        }
        answer_ready(self, index);
        self.served(index);
    }

    /// Executes blocked commands again whose timeout has passed.
    fn expire_blocked(&mut self, index: usize) {
        let (now, _) = self.clocks(index);
        for mut call in take(self, index, |call| call.waits.has_timed_out(now)) {
            call.waits.unblock();
            self.carry_on(index, call);
        }
    }

    /// Retries the writes that found the journal full, now that more of it is durable.
    fn retry_writes(&mut self, index: usize) {
        for call in take(self, index, |call| call.request.journal_wait_left(Duration::ZERO).is_some()) {
            self.carry_on(index, call);
        }
    }

    /// Executes the commands again that have met a locked key, or have taken a snapshot.
    fn retry_long_commands(&mut self, index: usize) {
        for call in take(self, index, |call| call.waits.long.is_waiting) {
            self.carry_on(index, call);
        }
        self.serve(index);
        self.sync_soon(index);
    }

    /// Closes a call's connection.
    fn close(&mut self, index: usize, call: &mut Call<Self::About>) {
        if let Some((member, _)) = self.member(index) {
            call.waits.close(member);
        }
    }

    /// The node that serves this node's clients: a neighbour, once the node is permanently lost.
    fn serving(&self, index: usize) -> usize {
        let neighbour = || self.harness().layout.nodes_beside(index).find(|&other| !self.machine(other).lost);
        if self.machine(index).lost { neighbour().unwrap_or(index) } else { index }
    }
}

impl<S: Scenario> Calls for S {}

fn resume<S: Scenario>(scenario: &mut S, index: usize, ticket: Ticket, settled: Settled) {
    let waits =
        |call: &Call<S::About>| call.request.asks(ticket) || call.request.holds(ticket) || call.waits.expects(ticket);
    let calls = &mut scenario.harness_mut().calls[index];
    let Some(at) = calls.iter().position(waits) else { return };
    let mut call = calls.remove(at);
    if call.request.holds(ticket) {
        call.refused = call.request.held(settled).err();
    } else if let Some(step) = call.waits.holds.remove(&ticket) {
        call.request.held(settled).unwrap_or_else(|error| call.replies[step] = Reply::Error(error));
    } else if call.waits.ahead.contains(&ticket) {
        call.waits.early.insert(ticket, settled);
    } else {
        match call.waits.is_blocked_on(ticket) {
            true => call.waits.unblock(),
            false => call.request.settled(scenario.mistake().settled(settled)),
        }
        return scenario.carry_on(index, call);
    }
    calls.push(call);
}

/// Answers the calls whose writes are durable and have enough acknowledgements.
fn answer_ready(scenario: &mut impl Scenario, index: usize) {
    let Some(upto) = scenario.answers_upto(index) else { return };
    let ready =
        take(scenario, index, |call| call.is_done() && call.waits.holds.is_empty() && call.request.may_leave(upto));
    for call in ready {
        for error in call.errors() {
            *scenario.harness_mut().refused.entry(error.code()).or_default() += 1;
        }
        scenario.answer(index, call);
    }
}

/// Removes the matching calls from a node's list.
fn take<S: Scenario>(
    scenario: &mut S,
    index: usize,
    matches: impl FnMut(&mut Call<S::About>) -> bool,
) -> Vec<Call<S::About>> {
    scenario.harness_mut().calls[index].extract_if(.., matches).collect()
}
