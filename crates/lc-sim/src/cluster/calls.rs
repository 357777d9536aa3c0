//! Client calls: executes their commands, resumes those that wait, and releases their replies.

use lc_core::Dot;
use lc_db::{Error, Reply, Session, ShardRoute};
use lc_member::{Member, Settled, Ticket, Wait};

use super::call::Call;
use super::client::{Client, Mistake};
use super::waits::SimulatedRuntime;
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
            let waits = &mut call.waits;
            let mut client = Client {
                runtime: SimulatedRuntime { member, waits, out: &mut out, now, wall_ms, seed },
                request: &mut call.request,
                tables: machine.in_use.clone(),
                settings: &machine.settings,
                regions,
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
            let step =
                self.with_client(index, &mut call, |session, client| client.step(|it| execute(session, &words, it)));
            let Some((reply, hold)) = step.flatten() else {
                if end_wait(self, &mut call) {
                    continue;
                }
                if call.session.can_forward_ahead() && !call.session.has_looked_ahead() {
                    self.forward_ahead(index, &mut call);
                }
                break;
            };
            // The next command of the connection runs while this reply waits for its acknowledgements.
            call.waits.holds.extend(hold.map(|ticket| (ticket, call.replies.len())));
            call.replies.push(reply);
            self.executed(&mut call);
            if let Some(ticket) = hold {
                end_hold::<Self>(&mut call, ticket);
            }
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
        retry(self, index, |wait| matches!(wait, Wait::Element { until: Some(until), .. } if *until <= now));
    }

    /// Retries the writes that found the journal full, now that more of it is durable.
    fn retry_writes(&mut self, index: usize) {
        retry(self, index, |wait| matches!(wait, Wait::JournalSpace(_)));
    }

    /// Executes the commands again that have met a locked key, or have taken a snapshot.
    fn retry_long_commands(&mut self, index: usize) {
        retry(self, index, |wait| matches!(wait, Wait::LockedKey | Wait::Snapshot));
        self.serve(index);
        self.sync_soon(index);
    }

    /// Closes a call's connection.
    fn close(&mut self, index: usize, call: &mut Call<Self::About>) {
        if let Some((member, _)) = self.member(index) {
            call.waits.close(member, call.request.place());
        }
    }

    /// The node that serves this node's clients: a neighbour, once the node is permanently lost.
    fn serving(&self, index: usize) -> usize {
        let neighbour = || self.harness().layout.nodes_beside(index).find(|&other| !self.machine(other).lost);
        if self.machine(index).lost { neighbour().unwrap_or(index) } else { index }
    }
}

impl<S: Scenario> Calls for S {}

/// Executes a command. One that a node would forward to another shard is refused instead.
fn execute(session: &mut Session, words: &[&[u8]], client: &mut Client<'_>) -> Reply {
    loop {
        let answer = match session.execute_or_route(None, words, client).map_err(|route| *route) {
            Ok(reply) => return reply,
            // It only waits for the connection's forwarded commands.
            Err(ShardRoute::Divided(request)) if request.keys.is_empty() => Reply::Array(Vec::new()),
            Err(_) => Reply::Error(Error::NoHome("a simulated node forwards no command to another shard".to_owned())),
        };
        if let Some(reply) = session.accept_reply(answer) {
            return reply;
        }
    }
}

/// Delivers a ticket's outcome to its call.
fn resume<S: Scenario>(scenario: &mut S, index: usize, ticket: Ticket, settled: Settled) {
    let calls = &mut scenario.harness_mut().calls[index];
    let Some(at) = calls.iter().position(|call| call.waits.tickets.contains_key(&ticket)) else { return };
    let mut call = calls.remove(at);
    call.waits.tickets.insert(ticket, Some(settled));
    if end_wait(scenario, &mut call) {
        return scenario.carry_on(index, call);
    }
    end_hold::<S>(&mut call, ticket);
    scenario.harness_mut().calls[index].push(call);
}

/// True if the ticket that the call's command waits for has settled. The command must be executed again then.
fn end_wait<S: Scenario>(scenario: &S, call: &mut Call<S::About>) -> bool {
    match call.waits.command {
        Some(Wait::Peer(ticket)) => {
            let Some(settled) = call.waits.take_outcome(ticket) else { return false };
            call.request.settled(scenario.mistake().settled(settled));
            true
        }
        Some(Wait::Element { ticket, .. }) => call.waits.take_outcome(ticket).is_some(),
        // Syncs and ticks end these.
        None | Some(Wait::JournalSpace(_) | Wait::LockedKey | Wait::Snapshot) => false,
        Some(Wait::BucketRows(_) | Wait::Shard | Wait::Pause { .. } | Wait::WokenClients | Wait::Replicas { .. }) => {
            unreachable!("a simulated node has no bucket, no other shard and no Redis listener")
        }
    }
}

/// Releases the reply that waits for this ticket, if it has settled.
fn end_hold<S: Scenario>(call: &mut Call<S::About>, ticket: Ticket) {
    if let Some(&step) = call.waits.holds.get(&ticket)
        && let Some(settled) = call.waits.take_outcome(ticket)
    {
        call.waits.holds.remove(&ticket);
        call.request.held(settled).unwrap_or_else(|error| S::unacknowledged(call, step, error));
    }
}

/// Executes the commands again whose wait is over.
fn retry(scenario: &mut impl Scenario, index: usize, is_over: impl Fn(&Wait) -> bool) {
    for call in take(scenario, index, |call| call.waits.command.as_ref().is_some_and(&is_over)) {
        scenario.carry_on(index, call);
    }
}

/// Answers the calls whose writes are durable and have enough acknowledgements.
fn answer_ready(scenario: &mut impl Scenario, index: usize) {
    let Some(upto) = scenario.answers_upto(index) else { return };
    let ready = take(scenario, index, |call| call.is_done() && call.may_leave(upto));
    for call in ready {
        for error in call.errors() {
            scenario.harness_mut().count_refusal(error.code());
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
