//! The validation locks of serializable transactions, over two partitions with one row each.
//!
//! A commit is one step here, as commit.rs justifies. Sets of partitions and of transactions are bit masks.

use super::{Mistake, Rules};
use crate::explorer::{Model, Step};
use crate::protocol::{Parameters, print_of};

const REQUESTS_MAX: usize = 5;
const PARTITIONS: [usize; 2] = [0, 1];
const BOTH: u8 = 0b11;

pub(super) struct Validation {
    rules: Rules,
    requests: Vec<Request>,
    global: Option<usize>,
}

/// It reads each row that it writes.
#[derive(Clone, Copy, Default)]
struct Request {
    reads: u8,
    writes: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct State {
    transactions: [Transaction; REQUESTS_MAX],
    /// The writers of each row so far.
    rows: [u8; 2],
    committed: u8,
    faults: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Transaction {
    phase: Phase,
    /// The partitions that it has read or checked in this phase.
    visited: u8,
    locked: u8,
    has_lost_lock: bool,
    snapshot: [u8; 2],
    /// The transactions that had committed when it began.
    follows: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Phase {
    #[default]
    Reading,
    Validating,
    Ended,
}

impl State {
    pub(super) fn new(faults: u8) -> State {
        State { faults, ..State::default() }
    }

    fn abort(mut self, me: usize) -> State {
        self.transactions[me] = Transaction { phase: Phase::Ended, ..Transaction::default() };
        self
    }

    fn fail_over(mut self, partition: usize) -> Option<State> {
        self.faults = self.faults.checked_sub(1)?;
        for transaction in &mut self.transactions {
            transaction.has_lost_lock |= has(transaction.locked, partition);
            transaction.locked &= !(1 << partition);
        }
        Some(self)
    }
}

impl Validation {
    pub(super) fn parse(rules: Rules, parameters: &mut Parameters) -> Result<Validation, String> {
        let text = parameters.text("requests").unwrap_or("aB,Ab");
        let set = |word: &str| u8::from(word.contains('A')) | u8::from(word.contains('B')) << 1;
        let request = |word: &str| Request { reads: set(&word.to_uppercase()), writes: set(word) };
        let requests: Vec<Request> = text.split(',').map(request).collect();
        if requests.len() > REQUESTS_MAX || text.contains(|letter| !"aAbB,".contains(letter)) {
            return Err(format!("requests needs at most {REQUESTS_MAX} words of the letters a, A, b and B"));
        }
        Ok(Validation { rules, requests, global: parameters.number("global", false)?.then_some(1) })
    }

    fn takes_lock(&self, me: usize, phase: Phase, partition: usize) -> bool {
        let Request { reads, writes } = self.requests[me];
        match phase {
            Phase::Reading => reads == BOTH && !self.rules.makes(Mistake::SnapshotNotLocked),
            _ if reads == BOTH => has(writes, partition) || !self.rules.makes(Mistake::ReadPartitionsNotLocked),
            _ => !self.rules.makes(Mistake::LocalWriterNotLocked),
        }
    }

    fn shares(&self, state: &State, me: usize, partition: usize) -> bool {
        let Request { reads, writes } = self.requests[me];
        let is_reader = state.transactions[me].phase == Phase::Reading || !has(writes, partition);
        match self.global == Some(partition) {
            true => is_reader || reads != BOTH && self.rules.makes(Mistake::GlobalWriterShares),
            false => reads != BOTH,
        }
    }

    /// Locks a partition, and reads or checks its row as of the grant.
    fn visit(&self, mut state: State, me: usize, partition: usize) -> Option<State> {
        let mut transaction = state.transactions[me];
        let left = self.requests[me].reads & !transaction.visited;
        let takes_lock = self.takes_lock(me, transaction.phase, partition);
        let is_next = left.trailing_zeros() as usize == partition || self.rules.makes(Mistake::AnyLockOrder);
        let blocks = |other: usize| {
            has(state.transactions[other].locked, partition)
                && !(self.shares(&state, me, partition) && self.shares(&state, other, partition))
        };
        if !has(left, partition) || takes_lock && (!is_next || (0..self.requests.len()).any(blocks)) {
            return None;
        }
        let is_checked = has(self.requests[me].writes, partition) || !self.rules.makes(Mistake::ReadsNotChecked);
        match transaction.phase {
            Phase::Reading => transaction.snapshot[partition] = state.rows[partition],
            Phase::Validating if transaction.snapshot[partition] == state.rows[partition] || !is_checked => {}
            Phase::Validating => return Some(state.abort(me)),
            Phase::Ended => return None,
        }
        if transaction.phase == Phase::Reading && transaction.visited == 0 {
            transaction.follows = state.committed;
        }
        transaction.visited |= 1 << partition;
        transaction.locked |= u8::from(takes_lock) << partition;
        state.transactions[me] = transaction;
        // Within one partition, the check and the write are one step.
        if self.requests[me].reads == BOTH { Some(state) } else { self.finish_phase(state, me) }
    }

    fn finish_phase(&self, mut state: State, me: usize) -> Option<State> {
        let (transaction, Request { reads, writes }) = (state.transactions[me], self.requests[me]);
        let (mistake, phase) = match transaction.phase {
            _ if transaction.visited != reads => return None,
            Phase::Reading if writes != 0 => (Mistake::SnapshotNotConfirmed, Phase::Validating),
            Phase::Reading => (Mistake::SnapshotNotConfirmed, Phase::Ended),
            Phase::Validating => (Mistake::ValidationNotPrepared, Phase::Ended),
            Phase::Ended => return None,
        };
        if transaction.has_lost_lock && !self.rules.makes(mistake) {
            return Some(state.abort(me));
        }
        state.transactions[me] = Transaction { phase, visited: 0, locked: 0, has_lost_lock: false, ..transaction };
        if phase == Phase::Ended {
            state.committed |= 1 << me;
            PARTITIONS.into_iter().filter(|&it| has(writes, it)).for_each(|it| state.rows[it] |= 1 << me);
        }
        Some(state)
    }

    /// Whether the committed transactions beyond `done` have a serial order that agrees with real time.
    fn has_serial_order(&self, state: &State, done: u8) -> bool {
        let can_be_next = |me: usize| {
            let Transaction { snapshot, follows, .. } = state.transactions[me];
            let agrees = |it: usize| !has(self.requests[me].reads, it) || snapshot[it] == state.rows[it] & done;
            has(state.committed & !done, me) && follows & !done == 0 && PARTITIONS.into_iter().all(agrees)
        };
        done == state.committed
            || (0..self.requests.len()).any(|me| can_be_next(me) && self.has_serial_order(state, done | 1 << me))
    }
}

impl Model for Validation {
    type State = State;

    fn steps(&self, state: &State, found: &mut impl FnMut(Step, State)) {
        let mut take = |event, region, with, next: Option<State>| {
            next.into_iter().for_each(|next| found(Step { event, region, with }, next));
        };
        for me in 0..self.requests.len() {
            PARTITIONS.into_iter().for_each(|it| take("visit", me, Some(it as u8), self.visit(*state, me, it)));
            take("finish the snapshot or the commit", me, None, self.finish_phase(*state, me));
        }
        PARTITIONS.into_iter().for_each(|it| take("fail over", it, None, state.fail_over(it)));
    }

    fn print(&self, state: &State) -> u64 {
        print_of(state)
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        (!self.has_serial_order(state, 0)).then_some("the transactions are not strictly serializable")
    }

    fn stuck(&self, state: &State) -> Option<String> {
        let mut waits = state.transactions.iter().any(|it| it.locked != 0);
        self.steps(&State { faults: 0, ..*state }, &mut |_, _| waits = false);
        waits.then(|| "the transactions wait for each other".to_owned())
    }
}

fn has(set: u8, member: usize) -> bool {
    set >> member & 1 == 1
}
