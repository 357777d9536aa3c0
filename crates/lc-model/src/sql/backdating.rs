//! Serializable writers that commit although their reads are outdated, within one partition of three rows.
//!
//! Each transaction chooses what it reads and writes. Sets of rows and of transactions are bit masks.

use super::{Mistake, Rules};
use crate::explorer::{Model, Step};
use crate::protocol::print_of;

const TRANSACTIONS_MAX: usize = 4;
const ROWS: usize = 3;

pub(super) struct Backdating {
    pub rules: Rules,
    pub transactions: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct State {
    /// In the order of their snapshots.
    transactions: [Transaction; TRANSACTIONS_MAX],
    begun: usize,
    ended: u8,
    committed: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Transaction {
    /// The transactions that had committed at its snapshot.
    follows: u8,
    /// These include its writes.
    reads: u8,
    writes: u8,
    /// The number of writers that had committed at its place in the serial order.
    placed: u32,
    is_backdated: bool,
}

impl State {
    fn members(&self, set: u8) -> impl Iterator<Item = &Transaction> {
        self.transactions.iter().enumerate().filter(move |(number, _)| set >> number & 1 == 1).map(|(_, it)| it)
    }

    fn writers_in(&self, set: u8) -> u32 {
        self.members(set).filter(|it| it.writes != 0).count() as u32
    }

    fn begin(mut self) -> State {
        self.transactions[self.begun].follows = self.committed;
        self.begun += 1;
        self
    }

    /// Whether the committed transactions beyond `done` have a serial order that agrees with real time.
    fn has_serial_order(&self, done: u8) -> bool {
        let can_be_next = |me: &usize| {
            let Transaction { follows, reads, .. } = self.transactions[*me];
            (self.committed & !done) >> me & 1 == 1
                && follows & !done == 0
                && self.members(done & !follows).all(|earlier| earlier.writes & reads == 0)
        };
        done == self.committed || (0..self.begun).filter(can_be_next).any(|me| self.has_serial_order(done | 1 << me))
    }
}

impl Backdating {
    fn commit(&self, mut state: State, me: usize, reads: u8, writes: u8) -> State {
        let follows = state.transactions[me].follows;
        let (snapshot, concurrent) = (state.writers_in(follows), state.committed & !follows);
        let any = |test: &dyn Fn(&Transaction) -> bool| state.members(concurrent).any(test);
        let has_missed_backdated = any(&|it| it.is_backdated && it.placed < snapshot && it.writes & reads != 0);
        let is_backdated = writes != 0 && any(&|it| it.writes & reads != 0);
        // Two backdated writers can have the same place, so the reads of any writer count as of its commit.
        let is_later = |it: &Transaction| it.writes != 0 || it.placed > snapshot;
        let fails = |is_wrong: bool, unless| is_wrong && !self.rules.makes(unless);
        let is_refused = match is_backdated {
            false => fails(has_missed_backdated, Mistake::ReaderMissesBackdated),
            true => {
                any(&|it| it.writes & writes != 0)
                    || fails(has_missed_backdated, Mistake::BackdatedMissesBackdated)
                    || fails(any(&|it| is_later(it) && it.reads & writes != 0), Mistake::BackdatedPastReaders)
            }
        };
        let placed = if writes == 0 || is_backdated { snapshot } else { state.writers_in(state.committed) + 1 };
        state.ended |= 1 << me;
        state.transactions[me] = Transaction::default();
        if !is_refused {
            state.committed |= 1 << me;
            state.transactions[me] = Transaction { follows, reads, writes, placed, is_backdated };
        }
        state
    }
}

impl Model for Backdating {
    type State = State;

    fn steps(&self, state: &State, found: &mut impl FnMut(Step, State)) {
        if state.begun < self.transactions.min(TRANSACTIONS_MAX) {
            found(Step { event: "take a snapshot", region: state.begun, with: None }, state.begin());
        }
        for me in (0..state.begun).filter(|me| state.ended >> me & 1 == 0) {
            for reads in 1..1 << ROWS {
                for writes in (0..ROWS).map(|row| 1 << row).filter(|row| reads & row != 0).chain([0]) {
                    let step = Step { event: "commit writes * 8 + reads", region: me, with: Some(writes << 3 | reads) };
                    found(step, self.commit(*state, me, reads, writes));
                }
            }
        }
    }

    fn print(&self, state: &State) -> u64 {
        print_of(state)
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        (!state.has_serial_order(0)).then_some("the transactions are not strictly serializable")
    }

    fn stuck(&self, _: &State) -> Option<String> {
        None
    }
}
