//! Clients that wait for an element of a key, and whose turn it is.
//!
//! ```text
//! in line ── a key changes, and nobody is called for it ──► called ── takes, or leaves ──► the next one is called
//!    ▲                                                          │
//!    └────────────────── finds nothing ─────────────────────────┘
//! ```
//!
//! A call is only a hint: the client's command runs again and may find nothing. So keys are told apart by their hashes alone.

use std::collections::{HashMap, VecDeque};

use lc_repl::Time;

use crate::Ticket;

mod fresh;

use fresh::Fresh;

#[derive(Default)]
pub(crate) struct Waiters {
    /// For each key the clients that wait for it, the first one first.
    lines: HashMap<u64, VecDeque<Ticket>>,
    /// For each key the clients that take nothing away: readers of streams. All of them are called.
    readers: HashMap<u64, Vec<Ticket>>,
    waiting: HashMap<Ticket, Waiter>,
    pub(crate) fresh: Fresh,
    /// Tickets whose turn has come since they were last asked for.
    called: Vec<Ticket>,
    /// Until then changes of other regions are noted, though nobody may wait at the moment.
    listens_until: Time,
}

#[derive(Default)]
struct Waiter {
    keys: Vec<u64>,
    /// Whether it is this client's turn.
    is_called: bool,
    /// Whether one element is set aside for it, while the clients behind it go on. It stays called meanwhile.
    has_reserved: bool,
    /// Whether a key has changed since its command last ran.
    has_news: bool,
    /// The key whose elements the client had to leave to others when its command was last to run.
    yields_at: Option<u64>,
}

impl Waiters {
    /// Puts a client at the end of the lines for these keys. One that is there already keeps its place, and lets the others go on: its command has found nothing.
    /// Returns whether the command is to run again at once.
    pub(crate) fn enter(&mut self, now: Time, ticket: Ticket, keys: &[u64], takes: bool) -> bool {
        self.listens_until = now + LISTENS_FOR;
        if let Some(waiter) = self.waiting.get_mut(&ticket) {
            let has_news = waiter.has_news;
            (waiter.is_called, waiter.has_reserved) = (has_news, false);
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

    /// The client's command is about to run: whether it may take an element now. `from` is the first of its keys that has elements, with their number. Nobody
    /// before the client may have been called, and the key must have more elements than those that are held back.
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

    /// Sets one element aside for a client until it enters again or leaves, and passes the turn to the next one.
    pub(crate) fn reserve(&mut self, ticket: Ticket) {
        let Some(waiter) = self.waiting.get_mut(&ticket) else { return };
        (waiter.is_called, waiter.has_reserved) = (true, true);
        waiter.keys.clone().into_iter().for_each(|key| self.call_first(key));
    }

    /// A client sleeps again. The next one that has yielded behind it has not looked at its other keys yet, and nothing else would wake it for them.
    fn call_yielding(&mut self, ticket: Ticket) {
        let waiter = &self.waiting[&ticket];
        let next = waiter.keys.iter().filter(|key| Some(**key) != waiter.yields_at).filter_map(|key| {
            let behind = self.lines.get(key)?.iter().rev().take_while(|other| **other != ticket);
            behind.filter(|other| self.waiting[other].yields_at == Some(*key)).last().copied()
        });
        next.collect::<Vec<_>>().into_iter().for_each(|next| self.call(next));
    }

    /// A client got what it waited for, or waits no longer. If it was its turn, that passes to the next one.
    pub(crate) fn leave(&mut self, ticket: Ticket) {
        let Some(waiter) = self.waiting.remove(&ticket) else { return };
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

    fn call_first(&mut self, key: u64) {
        let has_reserved = |ticket: &Ticket| self.waiting.get(ticket).is_some_and(|waiter| waiter.has_reserved);
        let first = self.lines.get(&key).and_then(|line| line.iter().copied().find(|ticket| !has_reserved(ticket)));
        first.into_iter().for_each(|first| self.call(first));
    }

    fn call(&mut self, ticket: Ticket) {
        let Some(waiter) = self.waiting.get_mut(&ticket) else { return };
        waiter.has_news = true;
        if !std::mem::replace(&mut waiter.is_called, true) {
            self.called.push(ticket);
        }
    }

    /// Whether changes of other regions have to be told.
    pub(crate) fn listens(&self, now: Time) -> bool {
        !self.waiting.is_empty() || now < self.listens_until
    }

    /// Calls the clients for whose keys something came a while ago.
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

/// Workers that are busy come back within this.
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
    fn the_first_in_line_is_called_and_the_next_once_it_has_left() {
        let mut waiters = line(&[1, 2, 3]);
        waiters.changed(7);
        waiters.changed(7);
        waiters.changed(9);
        assert_eq!(waiters.take_called(), [Ticket(1)]);
        assert!(waiters.begin(Some(Ticket(1)), Some((7, 1))) && !waiters.begin(None, Some((7, 1))));
        assert!(!waiters.begin(Some(Ticket(2)), Some((7, 1))) && waiters.begin(None, Some((9, 1))));
        waiters.leave(Ticket(1));
        assert_eq!(waiters.take_called(), [Ticket(2)]);
        // It finds nothing, keeps its place, and is called again before the third one.
        waiters.begin(Some(Ticket(2)), None);
        assert!(!waiters.enter(START, Ticket(2), &[7, 8], true));
        waiters.changed(8);
        assert_eq!((waiters.take_called(), waiters.count()), (vec![Ticket(2)], 2));
    }

    #[test]
    fn all_readers_are_called() {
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
    fn what_comes_from_another_region_is_given_out_a_little_later() {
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
