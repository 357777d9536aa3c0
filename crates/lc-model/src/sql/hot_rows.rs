//! Three transactions of any kind pass one lock on. A fourth entry arrives with another partition as its anchor.
//!
//! Sets of transactions are bit masks. The number of an entry is the set of the entries up to it.

use super::{Fate, Mistake, Rules};
use crate::explorer::{Model, Step};
use crate::protocol::print_of;

pub(super) struct HotRows(pub Rules);

const HOLDERS: usize = 3;
const FOREIGN: usize = HOLDERS;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct State {
    transactions: [Transaction; HOLDERS + 1],
    /// The number that the lock has for its next shared holder, and for its next exclusive one.
    carried: [u8; 2],
    faults: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Transaction {
    kind: Kind,
    is_exclusive: bool,
    phase: Phase,
    entry: Fate,
    /// The entries that were applied before its own.
    follows: u8,
    /// The entries that it reads.
    seen: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Kind {
    #[default]
    ReadCommitted,
    Strict,
    /// Its entry has another partition as its anchor.
    Spanning,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Phase {
    #[default]
    New,
    Granted,
    Executed,
    /// Its client has a result, without a write.
    Answered,
    Ended,
}

/// A step of one transaction; `None` if the rules do not allow it now.
type Action = fn(Rules, State, usize) -> Option<State>;

const ACTIONS: [(&str, Action); 11] = [
    ("lock shared", |rules, state, me| state.lock(rules, me, false)),
    ("lock exclusive", |rules, state, me| state.lock(rules, me, true)),
    ("read at READ COMMITTED", |rules, state, me| state.read(rules, me, Kind::ReadCommitted)),
    ("read at a stricter level", |rules, state, me| state.read(rules, me, Kind::Strict)),
    ("read, and use another partition", |rules, state, me| state.read(rules, me, Kind::Spanning)),
    ("write", |_, state, me| state.write(me)),
    ("answer without a write", |rules, mut state, me| {
        let Transaction { phase, seen, .. } = state.transactions[me];
        state.transactions[me].phase = Phase::Answered;
        let is_confirmed = seen & !state.with(Fate::Committed) == 0 || rules.makes(Mistake::ResultBeforeCommit);
        (phase == Phase::Executed && is_confirmed).then_some(state)
    }),
    ("lose the client", |_, mut state, me| {
        let phase = std::mem::replace(&mut state.transactions[me].phase, Phase::Ended);
        (phase == Phase::Granted).then_some(state)
    }),
    ("commit", |_, mut state, me| {
        let Transaction { entry, kind, follows, .. } = state.transactions[me];
        let is_next = kind == Kind::Spanning || follows & state.with(Fate::Pending) & !state.anchored() == 0;
        state.transactions[me].entry = Fate::Committed;
        (entry == Fate::Pending && is_next).then_some(state)
    }),
    ("the partition fails over", |rules, mut state, me| {
        state.faults = state.faults.checked_sub(1).filter(|_| me == 0)?;
        for transaction in &mut state.transactions {
            if transaction.entry == Fate::Pending && transaction.kind != Kind::Spanning {
                transaction.entry = Fate::Discarded;
            } else if transaction.is_running() && !rules.makes(Mistake::HolderSurvivesFailover) {
                transaction.phase = Phase::Ended;
            }
        }
        Some(state)
    }),
    // This node may learn of that failover only after further commits.
    ("the anchor fails over", |_, mut state, me| {
        state.faults = state.faults.checked_sub(1)?;
        let entry = std::mem::replace(&mut state.transactions[me].entry, Fate::Discarded);
        (entry == Fate::Pending && state.transactions[me].kind == Kind::Spanning).then_some(state)
    }),
];

impl Transaction {
    fn is_running(&self) -> bool {
        matches!(self.phase, Phase::Granted | Phase::Executed)
    }

    fn holds_lock(&self, rules: Rules) -> bool {
        match self.kind {
            Kind::ReadCommitted if rules.makes(Mistake::PassBeforeApply) => self.phase == Phase::Granted,
            Kind::ReadCommitted => self.is_running(),
            Kind::Strict | Kind::Spanning => self.is_running() || self.entry == Fate::Pending,
        }
    }
}

impl State {
    pub(super) fn new(faults: u8) -> State {
        let mut state = State { faults, ..State::default() };
        (state.transactions[FOREIGN].kind, state.transactions[FOREIGN].phase) = (Kind::Spanning, Phase::Executed);
        state
    }

    fn set(&self, has: impl Fn(&Transaction) -> bool) -> u8 {
        self.transactions.iter().rfold(0, |set, transaction| set << 1 | u8::from(has(transaction)))
    }

    fn with(&self, fate: Fate) -> u8 {
        self.set(|it| it.entry == fate)
    }

    fn anchored(&self) -> u8 {
        self.set(|it| it.kind == Kind::Spanning)
    }

    /// The earlier holders whose mode conflicts. Transactions get the lock in the order of their numbers.
    fn rivals(&self, me: usize) -> u8 {
        self.set(|it| it.is_exclusive || self.transactions[me].is_exclusive) & ((1 << me) - 1)
    }

    fn lock(mut self, rules: Rules, me: usize, is_exclusive: bool) -> Option<State> {
        self.transactions.iter().position(|it| it.phase == Phase::New).filter(|&next| next == me)?;
        let seen = match rules.0 {
            Some(Mistake::NumberNotCarried) => 0,
            Some(Mistake::SharedLockCarriesNothing) => self.carried[0],
            Some(Mistake::NumberCarriedOnce) => std::mem::take(&mut self.carried[usize::from(is_exclusive)]),
            _ => self.carried[usize::from(is_exclusive)],
        };
        self.transactions[me] = Transaction { phase: Phase::Granted, is_exclusive, seen, ..Transaction::default() };
        (self.rivals(me) & self.set(|it| it.holds_lock(rules)) == 0).then_some(self)
    }

    fn read(mut self, rules: Rules, me: usize, kind: Kind) -> Option<State> {
        let transaction = self.transactions[me];
        let ahead = transaction.seen & self.with(Fate::Pending);
        let may_read = match kind {
            Kind::ReadCommitted => ahead & self.anchored() == 0 || rules.makes(Mistake::AnchoredEntryPassed),
            Kind::Strict => ahead == 0 || rules.makes(Mistake::StrictHolderDoesNotWait),
            Kind::Spanning => ahead == 0 || rules.makes(Mistake::SpanningHolderDoesNotWait),
        };
        let seen = self.with(Fate::Committed) | if kind == Kind::Strict { 0 } else { ahead };
        self.transactions[me] = Transaction { phase: Phase::Executed, kind, seen, ..transaction };
        (transaction.phase == Phase::Granted && may_read).then_some(self)
    }

    fn write(mut self, me: usize) -> Option<State> {
        let (transaction, follows) = (self.transactions[me], self.with(Fate::Pending));
        self.transactions[me] = Transaction { phase: Phase::Ended, entry: Fate::Pending, follows, ..transaction };
        if transaction.kind == Kind::ReadCommitted {
            self.carried[usize::from(!transaction.is_exclusive)..].fill(follows | 1 << me);
        }
        (transaction.phase == Phase::Executed).then_some(self)
    }
}

impl Model for HotRows {
    type State = State;

    fn steps(&self, state: &State, found: &mut impl FnMut(Step, State)) {
        for (region, (event, action)) in (0..=FOREIGN).flat_map(|me| ACTIONS.map(|action| (me, action))) {
            let step = Step { event, region, with: None };
            action(self.0, *state, region).into_iter().for_each(|next| found(step, next));
        }
    }

    fn print(&self, state: &State) -> u64 {
        // Without this, most states would differ only in the past of ended transactions.
        let (mut state, pending) = (*state, state.with(Fate::Pending));
        state.carried = state.carried.map(|number| number & pending);
        for it in &mut state.transactions {
            it.follows &= if it.entry == Fate::Pending { pending } else { 0 };
            if it.phase == Phase::Ended && matches!(it.entry, Fate::Unwritten | Fate::Discarded) {
                *it = Transaction { phase: it.phase, entry: it.entry, ..Transaction::default() };
            } else if it.phase == Phase::Answered || it.entry == Fate::Committed {
                it.kind = Kind::default();
            }
        }
        print_of(&state)
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        (0..HOLDERS).find_map(|me| match state.transactions[me] {
            it if it.entry != Fate::Committed && it.phase != Phase::Answered => None,
            it if it.seen & state.with(Fate::Discarded) != 0 => Some("a result depends on a discarded write"),
            it if state.rivals(me) & state.with(Fate::Committed) & !it.seen != 0 => {
                Some("a holder has missed the write of an earlier one")
            }
            _ => None,
        })
    }

    /// Every wait is for a pending entry, and nothing keeps one from its commit.
    fn stuck(&self, _: &State) -> Option<String> {
        None
    }
}
