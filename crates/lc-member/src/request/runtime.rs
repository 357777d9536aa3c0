//! How a request reaches its member: through a node's lock and threads, or directly in the simulator.

use std::ops::Deref;

use lc_db::Error;
use lc_repl::Time;

use crate::{LongWrite, Member, Outgoing, Ticket, Written};

/// The member and the clocks, as one connection has them. The defaults suit a single thread.
pub trait Runtime {
    /// A ticket whose outcome will be delivered. Dropping it may lock the member, so no `run` below may drop one.
    type Ticket;

    /// The monotonic time.
    fn now(&self) -> Time;

    /// Unix milliseconds, and a random seed.
    fn moment(&self) -> (u64, u64);

    /// The member, shared with other readers.
    fn member(&self) -> impl Deref<Target = Member>;

    /// Changes the member, and sends the frames. The ticket that `run` returns is registered before it can settle.
    fn exclusive<R>(
        &mut self,
        run: impl FnOnce(&mut Member, Time, &mut Vec<Outgoing>) -> (R, Option<Ticket>),
    ) -> (R, Option<Self::Ticket>);

    /// The same for a write of the client with this place in the wait queue. Unless it may overtake them, it fails with
    /// [`Error::JournalFull`] while earlier writers wait for space.
    fn commit<R>(
        &mut self,
        (_place, _may_overtake): (Option<Ticket>, bool),
        run: impl FnOnce(&mut Member, Time) -> (Result<R, Error>, Option<Ticket>),
    ) -> (Result<R, Error>, Option<Self::Ticket>) {
        self.exclusive(|member, now, _| run(member, now))
    }

    /// Whether a write that has failed with [`Error::JournalFull`] waits, instead of being refused.
    fn queues_for_journal(&mut self, has_time_left: bool) -> bool {
        has_time_left
    }

    /// Runs work that takes milliseconds or more, without delaying other connections.
    fn blocking<R>(&mut self, run: impl FnOnce(&mut Self) -> R) -> R {
        run(self)
    }

    /// Begins an attempt of a write. The simulator lets time pass before a retry, and before a snapshot is used.
    #[inline]
    fn begin_write(&mut self, _is_retry: bool, begin: impl FnOnce(&mut Self) -> Written) -> Written {
        begin(self)
    }

    /// Commits the part of a long write that has just run, unless it is the last one. True if another part has to run.
    fn commit_part(&mut self, write: &mut LongWrite) -> bool {
        write.has_next_part() && self.exclusive(|member, now, _| (member.commit_part(now, write), None)).0
    }

    /// Unlocks the keys of a long write.
    fn end_long_write(&mut self, write: &LongWrite) {
        self.exclusive(|member, _, _| (member.end_long_write(write), None));
    }
}
