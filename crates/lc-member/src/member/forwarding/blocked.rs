//! Forwarded blocking commands, which wait at the primary for an element.
//!
//! ```text
//! waiting ── an element arrives ──► offered ── the sender confirms ──► executed
//!    │                                 │
//!    └── timeout or cancel ──► nil ◄───┘ no confirmation in time
//! ```
//!
//! A popped element exists only in the reply, and the primary cannot see whether the client or its node is still
//! connected. So the primary reserves the element, and asks the sender to confirm before it pops. That costs one more
//! round trip, but only for commands that had to block.

use std::collections::VecDeque;

use lc_db::{Again, Error, ForwardedWrite, Reply};
use lc_repl::Time;

use super::primary::{Executed, Origin};
use crate::Outgoing;
use crate::member::slices::long_write::Attempts;
use crate::member::{Member, Ticket};
use crate::wire::{Forwarding, Intent, WriteRequest};

#[derive(Default)]
pub(super) struct Blocked(VecDeque<Command>);

struct Command {
    origin: Origin,
    request: WriteRequest,
    /// Set if an earlier primary got the request first.
    again: Option<Again>,
    /// The command's entry in the wait queue.
    ticket: Ticket,
    /// When the command times out and returns nil.
    until: Time,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Asleep,
    /// One of its keys has changed.
    Woken,
    /// An element is reserved for it until this time.
    Offered(Time),
    Confirmed,
    Cancelled,
}

/// The result of a blocked command's turn.
enum Step {
    Stays,
    Done(Executed),
    /// It pops many elements on a snapshot, or waits for a locked key, like any other request.
    ContinuesLong,
}

impl Blocked {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// False if the ticket is not one of these commands.
    pub(super) fn wake(&mut self, ticket: Ticket) -> bool {
        let Some(command) = self.0.iter_mut().find(|command| command.ticket == ticket) else { return false };
        if command.state == State::Asleep {
            command.state = State::Woken;
        }
        true
    }
}

impl Member {
    /// Adds a command that found no element to the wait queue, for at most `wait`.
    pub(super) fn block(
        &mut self,
        now: Time,
        origin: Origin,
        (request, again): (&WriteRequest, Option<Again>),
        wait: Time,
    ) {
        let (ticket, _) = self.join_wait_queue(now, None, &queued_keys(&request.write), request.write.takes());
        // Run the command once more, because an element may have arrived before it was queued.
        let command =
            Command { origin, request: request.clone(), again, ticket, until: now + wait, state: State::Woken };
        self.exchange.forwarding.primary.blocked.0.push_back(command);
    }

    /// Handles a retry of an accepted request, which may be blocked here.
    pub(super) fn on_blocked_again(
        &mut self,
        (now, wall_ms): (Time, u64),
        origin: Origin,
        request: &WriteRequest,
        out: &mut Vec<Outgoing>,
    ) {
        let is_excluded = self
            .settings
            .check_receiver(&self.tables, origin.route.node, &request.write.sample_keys(&self.tables))
            .is_err();
        let blocked = &mut self.exchange.forwarding.primary.blocked.0;
        let Some(command) = blocked.iter_mut().find(|command| command.origin.request_id() == origin.request_id())
        else {
            return;
        };
        command.origin = origin;
        command.state = match (request.intent, command.state) {
            _ if is_excluded => State::Woken,
            (Intent::Cancel, _) => State::Cancelled,
            (Intent::Confirm, State::Offered(_)) => State::Confirmed,
            _ => return,
        };
        self.serve_blocked(now, wall_ms, out);
    }

    /// Advances the commands that were woken, confirmed or cancelled, or that have timed out.
    pub(super) fn serve_blocked(&mut self, now: Time, wall_ms: u64, out: &mut Vec<Outgoing>) {
        let is_due = |command: &Command| match command.state {
            State::Asleep => now >= command.until,
            State::Offered(until) => now >= until,
            State::Woken | State::Confirmed | State::Cancelled => true,
        };
        // One at a time, so that the others can be woken meanwhile. The count keeps commands that wake each other from looping.
        for _ in 0..self.exchange.forwarding.primary.blocked.0.len() {
            let blocked = &mut self.exchange.forwarding.primary.blocked.0;
            let Some(mut command) = blocked.iter().position(is_due).and_then(|at| blocked.remove(at)) else { break };
            match self.try_blocked((now, wall_ms), &mut command, out) {
                Ok(Step::Stays) => {
                    self.exchange.forwarding.primary.blocked.0.push_back(command);
                    continue;
                }
                Ok(Step::Done(executed)) => self.exchange.forwarding.primary.finish(command.origin, executed),
                Ok(Step::ContinuesLong) => {}
                Err(why) => self.exchange.forwarding.primary.refuse(
                    &self.settings,
                    &self.tables,
                    &command.origin,
                    &command.request,
                    &why.to_string(),
                    out,
                ),
            }
            self.leave_wait_queue(command.ticket);
        }
        self.send_outcomes(out);
    }

    fn try_blocked(
        &mut self,
        (now, wall_ms): (Time, u64),
        command: &mut Command,
        out: &mut Vec<Outgoing>,
    ) -> Result<Step, Error> {
        let (request, sender) = (&command.request, command.origin.route.node);
        let (keys, takes) = (queued_keys(&request.write), request.write.takes());
        self.settings.check_receiver(&self.tables, sender, &request.write.sample_keys(&self.tables))?;
        // A sender of an earlier release cannot confirm, so only its link shows whether it is still connected.
        let can_confirm = request.target.is_some();
        let is_silent = !can_confirm && !self.has_live_link(now, sender);
        let mut nil = Executed::without_write(Reply::NilArray);
        if is_silent || matches!(command.state, State::Offered(_) | State::Cancelled) {
            return Ok(Step::Done(nil));
        }
        self.check_is_primary(now, &keys)?;
        let is_confirmed = command.state == State::Confirmed;
        if self.is_free(Some(command.ticket), &keys) || !takes {
            if is_confirmed || !can_confirm {
                let (again, attempts) = (command.again.as_ref(), Attempts::locking(&keys));
                let outcome =
                    self.execute_or_continue_later((now, wall_ms), &command.origin, (request, again), attempts);
                let Some(executed) = outcome.transpose()? else { return Ok(Step::ContinuesLong) };
                if request.write.waits(&executed.reply).is_none() {
                    return Ok(Step::Done(executed));
                }
            } else if self.would_return(wall_ms, request) {
                self.offer(now, command, out);
                return Ok(Step::Stays);
            }
        }
        if now >= command.until {
            // The keys may be empty only because of an uncommitted pop.
            nil.ticket = self.wait_for_commit(now, self.dependency_on(&keys));
            return Ok(Step::Done(nil));
        }
        let (_, has_news) = self.join_wait_queue(now, Some(command.ticket), &keys, takes);
        command.state = if has_news { State::Woken } else { State::Asleep };
        Ok(Step::Stays)
    }

    /// Whether the command would return an element or an error now. It is run and rolled back.
    fn would_return(&mut self, wall_ms: u64, request: &WriteRequest) -> bool {
        // A command that exceeds the budget has found many elements.
        let reply = self.dry_run(wall_ms, &mut |txn| request.write.answer(txn, None, None));
        !reply.is_ok_and(|reply| request.write.waits(&reply).is_some())
    }

    fn offer(&mut self, now: Time, command: &mut Command, out: &mut Vec<Outgoing>) {
        let route = command.origin.route;
        let rtt = route.via.map_or(self.replicator.rtt(route.node).unwrap_or_default(), |_| RELAYED_RTT);
        command.state = State::Offered(now + rtt * 2 + CONFIRMATION_MARGIN);
        route.send_message(&self.settings, &self.tables, &Forwarding::Available { id: command.origin.id }, out);
        self.exchange.waiters.reserve(command.ticket);
        self.exchange.call_waiters();
    }
}

/// The keys in whose wait queues a command stands.
fn queued_keys(write: &ForwardedWrite) -> Vec<&[u8]> {
    write.keys().into_iter().take(QUEUED_KEYS_MAX).collect()
}

/// A command with more keys exceeds the write budget, so it needs no wakeup: its sender repeats it until it succeeds.
const QUEUED_KEYS_MAX: usize = 12_000;

/// An element is reserved for two round trips plus this margin.
const CONFIRMATION_MARGIN: Time = Time::from_millis(200);
/// The primary does not measure the round trip through a relay. This is enough for two intercontinental links.
const RELAYED_RTT: Time = Time::from_millis(500);
