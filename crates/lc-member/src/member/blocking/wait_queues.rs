//! The member's entry points to the wait queues of blocked clients: see `waiters.rs`.

use lc_crdt::{Kind, Op, StoredHead};
use lc_policy::{Primary, Tables};
use lc_repl::Time;

use super::waiters::Waiters;
use crate::member::reads::requests::{Delivered, Settled, Ticket};
use crate::member::storage::records::Records;
use crate::member::{Exchange, Member};
use crate::unsynced::key_hash;

impl Waiters {
    /// Holds back the elements that another node's entry adds, and forgets those that it pops.
    pub(crate) fn note_fresh(&mut self, tables: &Tables, now: Time, ops: &[Op]) {
        if !self.listens(now) {
            return;
        }
        for op in ops {
            let (Op::Put { at, .. } | Op::Remove { at, .. }) = op else { continue };
            if !matches!(at.kind, Kind::List | Kind::Sorted) || tables.primary(&at.key) != Ok(Primary::Anybody) {
                continue;
            }
            let (key, element) = (key_hash(&at.key), key_hash(&at.field));
            match op {
                Op::Put { .. } => self.fresh.came(now, key, element),
                _ => _ = self.fresh.forget(key, element),
            }
        }
    }
}

impl Exchange {
    /// Wakes the clients whose turn has come.
    pub(crate) fn call_waiters(&mut self) {
        for ticket in self.waiters.take_called() {
            if self.forwarding.wake(ticket) {
                // Serving it may take a round trip to its node.
                self.waiters.wakers.forget(ticket);
            } else {
                self.requests.settle(ticket, Settled::Here(Delivered::default()));
            }
        }
    }

    /// Releases the held-back elements that are due.
    pub(crate) fn tick_wait_queues(&mut self, records: &mut Records, now: Time) {
        let waiters = &mut self.waiters;
        for key in records.take_heard() {
            match key {
                Some(key) => waiters.changed(key),
                None => waiters.call_all(),
            }
        }
        waiters.tick(now);
        records.listens = waiters.listens(now);
        self.call_waiters();
    }
}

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
        self.exchange.call_waiters();
        (ticket, runs_again)
    }

    /// Removes a client from the wait queues.
    pub fn leave_wait_queue(&mut self, ticket: Ticket) {
        let waiters = &mut self.exchange.waiters;
        waiters.wakers.begin(None, Some(ticket));
        waiters.leave(ticket);
        waiters.wakers.end();
        self.exchange.call_waiters();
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
}
