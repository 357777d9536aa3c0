//! The wait queues of blocked clients, and whose turn it is.
//!
//! ```text
//! queued ── a key changes, and no client is awake for it ──► woken ── pops, or leaves ──► the next client is woken
//!    ▲                                                          │
//!    └────────────────── finds nothing ─────────────────────────┘
//! ```
//!
//! A wakeup is only a hint: the client's command runs again and may find nothing. So keys are identified by their hashes alone.

use std::collections::{HashMap, VecDeque};

use lc_repl::Time;

use crate::Ticket;

mod fresh;
mod wakers;

use fresh::Fresh;
use wakers::Wakers;

#[derive(Default)]
pub(crate) struct Waiters {
    /// The wait queue of each key, in order of arrival.
    lines: HashMap<u64, VecDeque<Ticket>>,
    /// For each key, the clients that pop nothing: readers of streams. All of them are woken.
    readers: HashMap<u64, Vec<Ticket>>,
    waiting: HashMap<Ticket, Waiter>,
    pub(crate) fresh: Fresh,
    pub(crate) wakers: Wakers,
    /// Tickets that were woken since the last call of `take_called`.
    called: Vec<Ticket>,
    /// Until this time, changes from other regions are tracked even if no client is blocked.
    listens_until: Time,
}

#[derive(Default)]
struct Waiter {
    keys: Vec<u64>,
    /// Whether it is this client's turn.
    is_called: bool,
    /// Whether one element is reserved for it while the clients behind it proceed. It stays woken meanwhile.
    has_reserved: bool,
    /// Whether a key has changed since its command last ran.
    has_news: bool,
    /// The key whose elements the client had to leave to other clients on its last turn.
    yields_at: Option<u64>,
}

impl Waiters {
    /// Appends a client to the wait queues of these keys. A client that is already queued has found nothing: it keeps
    /// its position, and passes the turn on. Returns whether the command must run again at once.
    pub(crate) fn enter(&mut self, now: Time, ticket: Ticket, keys: &[u64], takes: bool) -> bool {
        self.listens_until = now + LISTENS_FOR;
        if let Some(waiter) = self.waiting.get_mut(&ticket) {
            let has_news = waiter.has_news;
            (waiter.is_called, waiter.has_reserved) = (has_news, false);
            if !has_news {
                self.wakers.forget(ticket);
            }
            if takes && !has_news {
                self.call_yielding(ticket);
            }
            return has_news;
        }
        for &key in keys.iter().filter(|_| !takes) {
            self.readers.entry(key).or_default().push(ticket);
        }
        for &key in keys.iter().filter(|_| takes) {
            let line = self.lines.entry(key).or_default();
            // A key may be named twice.
            if !line.contains(&ticket) {
                line.push_back(ticket);
            }
        }
        self.waiting.insert(ticket, Waiter { keys: keys.to_vec(), ..Waiter::default() });
        true
    }

    /// Whether a client whose command is about to run may pop an element. `from` is the first of its keys that has
    /// elements, with their number. No client ahead of it may be awake, and the key must have more elements than are
    /// held back.
    pub(crate) fn begin(&mut self, ticket: Option<Ticket>, from: Option<(u64, u64)>) -> bool {
        let yields = from.filter(|(key, length)| {
            let before = self.lines.get(key).into_iter().flatten().take_while(|other| Some(**other) != ticket);
            let mut called = before.filter_map(|other| self.waiting.get(other)).filter(|waiter| waiter.is_called);
            let reserved = called.try_fold(0, |count, waiter| waiter.has_reserved.then_some(count + 1));
            reserved.is_none_or(|reserved| *length <= self.fresh.count(*key) + reserved)
        });
        if let Some(waiter) = ticket.and_then(|ticket| self.waiting.get_mut(&ticket)) {
            (waiter.has_news, waiter.yields_at) = (false, yields.map(|(key, _)| key));
        }
        yields.is_none()
    }

    /// Reserves one element for a client until it enters again or leaves, and passes the turn to the next client.
    pub(crate) fn reserve(&mut self, ticket: Ticket) {
        let Some(waiter) = self.waiting.get_mut(&ticket) else { return };
        (waiter.is_called, waiter.has_reserved) = (true, true);
        waiter.keys.clone().into_iter().for_each(|key| self.call_first(key));
    }

    /// A client blocks again. The next client that yielded to it has not checked its other keys yet, and nothing else
    /// would wake it for them.
    fn call_yielding(&mut self, ticket: Ticket) {
        let waiter = &self.waiting[&ticket];
        let next = waiter.keys.iter().filter(|key| Some(**key) != waiter.yields_at).filter_map(|key| {
            let behind = self.lines.get(key)?.iter().rev().take_while(|other| **other != ticket);
            behind.filter(|other| self.waiting[other].yields_at == Some(*key)).last().copied()
        });
        next.collect::<Vec<_>>().into_iter().for_each(|next| self.call(next));
    }

    /// Removes a client that got its element or stopped waiting. If it was its turn, the turn passes to the next client.
    pub(crate) fn leave(&mut self, ticket: Ticket) {
        let Some(waiter) = self.waiting.remove(&ticket) else { return };
        self.wakers.forget(ticket);
        for key in waiter.keys {
            if let Some(readers) = self.readers.get_mut(&key) {
                readers.retain(|other| *other != ticket);
                if readers.is_empty() {
                    self.readers.remove(&key);
                }
            }
            if let Some(line) = self.lines.get_mut(&key) {
                line.retain(|other| *other != ticket);
                if line.is_empty() {
                    self.lines.remove(&key);
                }
            }
            if waiter.is_called {
                self.call_first(key);
            }
        }
    }

    /// A write has changed a key.
    pub(crate) fn changed(&mut self, key: u64) {
        if self.waiting.is_empty() {
            return;
        }
        for reader in self.readers.get(&key).cloned().unwrap_or_default() {
            self.call(reader);
        }
        self.call_first(key);
    }

    /// Wakes every client, in order of arrival.
    pub(crate) fn call_all(&mut self) {
        let mut tickets: Vec<Ticket> = self.waiting.keys().copied().collect();
        tickets.sort_unstable();
        tickets.into_iter().for_each(|ticket| self.call(ticket));
    }

    fn call_first(&mut self, key: u64) {
        let has_reserved = |ticket: &Ticket| self.waiting.get(ticket).is_some_and(|waiter| waiter.has_reserved);
        let first = self.lines.get(&key).and_then(|line| line.iter().copied().find(|ticket| !has_reserved(ticket)));
        first.into_iter().for_each(|first| self.call(first));
    }

    fn call(&mut self, ticket: Ticket) {
        let Some(waiter) = self.waiting.get_mut(&ticket) else { return };
        waiter.has_news = true;
        if !std::mem::replace(&mut waiter.is_called, true) {
            self.wakers.woken(ticket);
            self.called.push(ticket);
        }
    }

    /// Whether changes from other regions must be reported.
    pub(crate) fn listens(&self, now: Time) -> bool {
        !self.waiting.is_empty() || now < self.listens_until
    }

    /// Wakes the clients of keys whose held-back elements are due.
    pub(crate) fn tick(&mut self, now: Time) {
        while let Some(key) = self.fresh.next_due(now) {
            self.changed(key);
        }
    }

    /// Takes the tickets whose turn has come.
    pub(crate) fn take_called(&mut self) -> Vec<Ticket> {
        std::mem::take(&mut self.called)
    }

    pub(crate) fn count(&self) -> usize {
        self.waiting.len()
    }
}

/// Busy workers block again within this time.
const LISTENS_FOR: Time = Time::from_secs(60);

#[cfg(test)]
mod tests {
    use super::{Ticket, Time, Waiters};

    const START: Time = Time::from_secs(1);

    fn line(tickets: &[u64]) -> Waiters {
        let mut waiters = Waiters::default();
        for &ticket in tickets {
            assert!(waiters.enter(START, Ticket(ticket), &[7, 8], true), "a newcomer looks once more");
        }
        waiters
    }

    #[test]
    fn the_first_client_is_woken_and_the_next_once_it_has_left() {
        let mut waiters = line(&[1, 2, 3]);
        waiters.changed(7);
        waiters.changed(7);
        waiters.changed(9);
        assert_eq!(waiters.take_called(), [Ticket(1)]);
        assert!(waiters.begin(Some(Ticket(1)), Some((7, 1))) && !waiters.begin(None, Some((7, 1))));
        assert!(!waiters.begin(Some(Ticket(2)), Some((7, 1))) && waiters.begin(None, Some((9, 1))));
        waiters.leave(Ticket(1));
        assert_eq!(waiters.take_called(), [Ticket(2)]);
        // It finds nothing, keeps its position, and is woken again before the third client.
        waiters.begin(Some(Ticket(2)), None);
        assert!(!waiters.enter(START, Ticket(2), &[7, 8], true));
        waiters.changed(8);
        assert_eq!((waiters.take_called(), waiters.count()), (vec![Ticket(2)], 2));
    }

    #[test]
    fn all_readers_are_woken() {
        let mut waiters = line(&[1, 2]);
        (3..5).for_each(|ticket| assert!(waiters.enter(START, Ticket(ticket), &[7], false)));
        waiters.changed(7);
        assert_eq!(waiters.take_called(), [Ticket(3), Ticket(4), Ticket(1)]);
        waiters.leave(Ticket(3));
        assert_eq!((waiters.take_called(), waiters.readers.len()), (vec![], 1));
    }

    #[test]
    fn a_change_while_a_command_runs_is_not_missed() {
        let mut waiters = line(&[1]);
        waiters.begin(Some(Ticket(1)), None);
        waiters.changed(7);
        assert!(waiters.enter(START, Ticket(1), &[7, 8], true));
        waiters.begin(Some(Ticket(1)), None);
        assert!(!waiters.enter(START, Ticket(1), &[7, 8], true) && waiters.begin(None, Some((7, 1))));
    }

    #[test]
    fn a_client_that_gives_up_leaves_nothing_behind() {
        let mut waiters = line(&[1, 2]);
        waiters.leave(Ticket(1));
        assert_eq!(waiters.take_called(), []);
        waiters.changed(7);
        waiters.leave(Ticket(2));
        assert_eq!((waiters.take_called(), waiters.count(), waiters.lines.len()), (vec![Ticket(2)], 0, 0));
        assert!(waiters.begin(None, Some((7, 1))));
    }

    #[test]
    fn an_element_from_another_region_is_delivered_a_little_later() {
        let mut waiters = line(&[1]);
        waiters.fresh.came(START, 7, 1);
        waiters.tick(START + Time::from_millis(49));
        assert!(waiters.called.is_empty() && !waiters.begin(None, Some((7, 1))) && !waiters.fresh.is_empty());
        waiters.tick(START + Time::from_millis(50));
        assert_eq!((waiters.take_called(), !waiters.fresh.is_empty()), (vec![Ticket(1)], false));
        assert!(waiters.listens(START));
        waiters.leave(Ticket(1));
        assert!(waiters.listens(START) && !waiters.listens(START + Time::from_secs(60)));
    }

    #[test]
    fn each_element_is_held_back_for_its_own_time_and_older_ones_are_not() {
        let (mut waiters, at) = (line(&[]), |ms| START + Time::from_millis(ms));
        waiters.fresh.came(at(0), 7, 1);
        waiters.fresh.came(at(40), 7, 2);
        waiters.tick(at(50));
        assert!(waiters.begin(None, Some((7, 2))) && !waiters.begin(None, Some((7, 1))));
        // The other region has popped its element, so the one that is left was pushed here.
        waiters.fresh.forget(7, 2);
        assert!(waiters.begin(None, Some((7, 1))));
    }

    #[test]
    fn a_client_that_yielded_at_one_key_gets_to_look_at_its_others() {
        let mut waiters = line(&[1, 2]);
        waiters.changed(7);
        // Key 9 has had an element all along.
        waiters.enter(START, Ticket(3), &[7, 9], true);
        assert!(!waiters.begin(Some(Ticket(3)), Some((7, 1))) && !waiters.enter(START, Ticket(3), &[7, 9], true));
        waiters.leave(Ticket(1));
        assert!(waiters.begin(Some(Ticket(2)), None) && !waiters.enter(START, Ticket(2), &[7, 8], true));
        assert_eq!(waiters.take_called(), [Ticket(1), Ticket(2), Ticket(3)]);
    }
}
