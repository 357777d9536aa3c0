//! The member's entry points to the wait queues of blocked clients: see `waiters.rs`.

use lc_crdt::{Kind, Op, StoredHead};
use lc_policy::Primary;
use lc_repl::Time;

use crate::member::Member;
use crate::member::reads::requests::{Delivered, Settled, Ticket};
use crate::unsynced::key_hash;

impl Member {
    /// Whether a command may pop an element of these keys now. `ticket` is the client's entry in the wait queue, if it has one.
    pub fn is_free(&mut self, ticket: Option<Ticket>, keys: &[&[u8]]) -> bool {
        let from = keys.iter().find_map(|key| {
            // The command itself reports a row that cannot be read.
            let head = StoredHead::read(&self.records, key).ok()?.head;
            let length = head.length(Kind::List) + head.length(Kind::Sorted);
            (length > 0).then(|| (key_hash(key), length))
        });
        self.exchange.waiters.begin(ticket, from)
    }

    /// Holds back the elements that another node's entry adds, and forgets those that it pops.
    pub(crate) fn note_fresh(&mut self, now: Time, ops: &[Op]) {
        let waiters = &mut self.exchange.waiters;
        if !waiters.listens(now) {
            return;
        }
        for op in ops {
            let (Op::Put { at, .. } | Op::Remove { at, .. }) = op else { continue };
            if !matches!(at.kind, Kind::List | Kind::Sorted) || self.tables.primary(&at.key) != Ok(Primary::Anybody) {
                continue;
            }
            let (key, element) = (key_hash(&at.key), key_hash(&at.field));
            match op {
                Op::Put { .. } => waiters.fresh.came(now, key, element),
                _ => _ = waiters.fresh.forget(key, element),
            }
        }
    }

    /// Adds a client to the wait queues of these keys, or keeps its position if it has a `ticket`. Returns true if its
    /// command must run again at once. Otherwise the ticket settles on the client's turn, or on any change of a key if
    /// the command pops nothing.
    pub fn join_wait_queue(
        &mut self,
        now: Time,
        ticket: Option<Ticket>,
        keys: &[&[u8]],
        takes: bool,
    ) -> (Ticket, bool) {
        self.records.listens = true;
        let ticket = ticket.unwrap_or_else(|| self.exchange.requests.ticket());
        let hashes: Vec<u64> = keys.iter().map(|key| key_hash(key)).collect();
        let runs_again = self.exchange.waiters.enter(now, ticket, &hashes, takes);
        self.call_waiters();
        (ticket, runs_again)
    }

    /// Removes a client from the wait queues.
    pub fn leave_wait_queue(&mut self, ticket: Ticket) {
        let waiters = &mut self.exchange.waiters;
        waiters.wakers.begin(None, Some(ticket));
        waiters.leave(ticket);
        waiters.wakers.end();
        self.call_waiters();
    }

    /// To be called before a connection's write. `ticket` is its entry in the wait queue, if it has one.
    #[inline]
    pub fn begin_waking(&mut self, connection: u64, ticket: Option<Ticket>) {
        self.exchange.waiters.wakers.begin(Some(connection), ticket);
    }

    /// To be called after that write. Returns whether it has woken a blocked client.
    #[inline]
    pub fn end_waking(&mut self) -> bool {
        self.exchange.waiters.wakers.end()
    }

    /// Whether a connection's writes have woken clients of this node whose commands have yet to run.
    pub fn has_woken(&self, connection: u64) -> bool {
        self.exchange.waiters.wakers.has_woken(connection)
    }

    /// The number of blocked clients.
    pub fn waiting_clients(&self) -> usize {
        self.exchange.waiters.count()
    }

    /// Wakes the clients whose turn has come.
    pub(crate) fn call_waiters(&mut self) {
        for ticket in self.exchange.waiters.take_called() {
            if self.exchange.forwarding.wake(ticket) {
                // Serving it may take a round trip to its node.
                self.exchange.waiters.wakers.forget(ticket);
            } else {
                self.exchange.requests.settle(ticket, Settled::Here(Delivered::default()));
            }
        }
    }

    /// Releases the held-back elements that are due.
    pub(crate) fn tick_wait_queues(&mut self, now: Time) {
        let waiters = &mut self.exchange.waiters;
        for key in self.records.take_heard() {
            match key {
                Some(key) => waiters.changed(key),
                None => waiters.call_all(),
            }
        }
        waiters.tick(now);
        self.records.listens = waiters.listens(now);
        self.call_waiters();
    }
}
