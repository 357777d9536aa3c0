//! The tickets that one simulated connection waits for beside that of its current command: pipelined writes, earlier
//! replies that need acknowledgements, and its place in a wait queue. A node keeps the same state in `lc_node::Connection`.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use lc_member::{Member, Request, Settled, Ticket};

use super::slices::LongCommand;

#[derive(Default)]
pub(crate) struct Waits {
    /// Writes that were forwarded before their turn, in order.
    pub ahead: VecDeque<Ticket>,
    /// Outcomes of those writes that arrived before their turn.
    pub early: BTreeMap<Ticket, Settled>,
    /// Replies that wait for acknowledgements, each with the index of its command.
    pub holds: BTreeMap<Ticket, usize>,
    pub line: Option<Line>,
    pub long: LongCommand,
}

/// A client's place among those that block on a key.
pub(crate) struct Line {
    pub ticket: Ticket,
    /// False while the client's command runs, or waits for another node.
    pub is_blocked: bool,
    /// The command's timeout, by the node's monotonic clock.
    pub until: Option<Duration>,
}

impl Waits {
    /// True if the outcome of this ticket belongs to this connection.
    pub(crate) fn expects(&self, ticket: Ticket) -> bool {
        self.ahead.contains(&ticket) || self.holds.contains_key(&ticket) || self.is_blocked_on(ticket)
    }

    pub(crate) fn is_blocked_on(&self, ticket: Ticket) -> bool {
        self.line.as_ref().is_some_and(|line| line.is_blocked && line.ticket == ticket)
    }

    pub(crate) fn has_timed_out(&self, now: Duration) -> bool {
        self.line.as_ref().is_some_and(|line| line.is_blocked && line.until.is_some_and(|until| until <= now))
    }

    pub(crate) fn unblock(&mut self) {
        self.line.iter_mut().for_each(|line| line.is_blocked = false);
    }

    /// Gives the current command its outcome if that has arrived already. True: the command can be executed again.
    pub(crate) fn settle_early(&mut self, request: &mut Request) -> bool {
        let ticket = self.early.keys().copied().find(|ticket| request.asks(*ticket));
        ticket.and_then(|ticket| self.early.remove(&ticket)).map(|settled| request.settled(settled)).is_some()
    }

    pub(crate) fn leave_wait_queue(&mut self, member: &mut Member) {
        if let Some(line) = self.line.take() {
            member.leave_wait_queue(line.ticket);
        }
    }

    /// Releases everything, as a node does when a connection ends.
    pub(crate) fn close(&mut self, member: &mut Member) {
        self.ahead.drain(..).for_each(|ticket| member.forget_request(ticket));
        self.leave_wait_queue(member);
        self.long.executed(member, true);
    }
}
