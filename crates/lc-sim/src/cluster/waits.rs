//! The waits of one simulated connection, and its way to the member. A node has both in `lc-node/src/request/connection/`.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;

use lc_journal::Position;
use lc_member::{LongWrite, Member, Outgoing, Runtime, Settled, Ticket, Wait, Written};

#[derive(Default)]
pub(crate) struct Waits {
    /// Why the current command has to be executed again.
    pub command: Option<Wait>,
    /// The journal position that the replies wait for.
    pub durable: Option<Position>,
    /// Replies that wait for acknowledgements, each with the index of its command.
    pub holds: BTreeMap<Ticket, usize>,
    /// The connection's tickets, with the outcomes that have arrived and were not needed yet.
    pub tickets: BTreeMap<Ticket, Option<Settled>>,
    /// The first snapshot of a long write. It is used a tick later, so that other events come in between.
    snapshot: Option<Box<LongWrite>>,
    is_long_write: bool,
}

impl Waits {
    /// Takes a ticket's outcome if that has arrived.
    pub(crate) fn take_outcome(&mut self, ticket: Ticket) -> Option<Settled> {
        self.tickets.get(&ticket)?.as_ref()?;
        self.tickets.remove(&ticket)?
    }

    /// Call after each execution. A snapshot ends unless the next execution is certain to use it.
    pub(crate) fn executed(&mut self, member: &mut Member) {
        if let Some(write) = self.snapshot.take_if(|_| !matches!(self.command, Some(Wait::Snapshot))) {
            member.end_long_write(&write);
        }
        self.is_long_write &= self.command.is_some();
    }

    /// Releases everything, as a node does when a connection ends.
    pub(crate) fn close(&mut self, member: &mut Member, place: Option<Ticket>) {
        std::mem::take(&mut self.tickets).into_keys().for_each(|ticket| member.forget_request(ticket));
        place.into_iter().for_each(|place| member.leave_wait_queue(place));
        self.command = None;
        self.executed(member);
    }
}

/// A member during one execution of a command.
pub(crate) struct SimulatedRuntime<'a> {
    pub member: &'a mut Member,
    pub waits: &'a mut Waits,
    pub out: &'a mut Vec<Outgoing>,
    pub now: Duration,
    pub wall_ms: u64,
    pub seed: u64,
}

impl Runtime for SimulatedRuntime<'_> {
    type Ticket = Ticket;

    fn now(&self) -> Duration {
        self.now
    }

    fn moment(&self) -> (u64, u64) {
        (self.wall_ms, self.seed)
    }

    fn member(&self) -> impl Deref<Target = Member> {
        &*self.member
    }

    fn exclusive<R>(
        &mut self,
        run: impl FnOnce(&mut Member, Duration, &mut Vec<Outgoing>) -> (R, Option<Ticket>),
    ) -> (R, Option<Ticket>) {
        let (outcome, ticket) = run(self.member, self.now, self.out);
        self.waits.tickets.extend(ticket.map(|ticket| (ticket, None)));
        (outcome, ticket)
    }

    fn begin_write(&mut self, is_retry: bool, begin: impl FnOnce(&mut Self) -> Written) -> Written {
        // Nothing else runs until the next tick, so a retry before it would fail again.
        if is_retry {
            return Written::Wait(Wait::Snapshot);
        }
        match self.waits.snapshot.take().map_or_else(|| begin(self), Written::Long) {
            Written::Long(write) if !self.waits.is_long_write => {
                (self.waits.snapshot, self.waits.is_long_write) = (Some(write), true);
                Written::Wait(Wait::Snapshot)
            }
            written => written,
        }
    }
}
