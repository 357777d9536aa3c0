//! A large transaction sets a row and its index entry to 1 through an overlay with a block for each. A small one then
//! sets both to 2. Two sessions fold, one reads a snapshot, and one reads the latest version in two steps.

use super::{Mistake, Rules};
use crate::explorer::{Model, Step};
use crate::protocol::print_of;

pub(super) struct Overlays(pub Rules);

/// The row, and its index entry.
const KEYS: usize = 2;

#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct State {
    committed: Maps,
    /// The maps after each entry that is applied but not committed.
    pending: Vec<Maps>,
    large: Phase,
    small: Phase,
    /// For each session that folds, the block that it has read.
    folding: [Option<usize>; 2],
    snapshot: Option<Maps>,
    /// A read of the latest row: what was committed when it began, and the result of its first step.
    read: Option<(u8, Option<u8>)>,
    has_stale_read: bool,
    has_failed_over: bool,
    faults: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Maps {
    values: [u8; KEYS],
    blocks: [bool; KEYS],
    is_overlay_committed: bool,
    /// The value of the last commit.
    expected: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Phase {
    #[default]
    New,
    /// It has the locks.
    Running,
    Written,
    Ended,
}

/// A step for one key or session; `None` if the rules do not allow it now.
type Action = fn(Rules, State, usize) -> Option<State>;

const ACTIONS: [(&str, Action); 13] = [
    ("stage a block", |_, mut state, key| {
        let may_stage = matches!(state.large, Phase::New | Phase::Running) && state.small == Phase::New;
        state.large = Phase::Running;
        (may_stage && !state.applied().blocks[key]).then(|| state.write(|maps| maps.blocks[key] = true))
    }),
    ("commit the overlay", |_, mut state, _| {
        let is_staged = std::mem::replace(&mut state.large, Phase::Written) == Phase::Running;
        (is_staged && state.committed.blocks == [true; KEYS])
            .then(|| state.write(|maps| (maps.is_overlay_committed, maps.expected) = (true, 1)))
    }),
    ("lock for the small transaction", |_, mut state, _| {
        let is_free = matches!(state.large, Phase::New | Phase::Ended);
        (is_free && std::mem::replace(&mut state.small, Phase::Running) == Phase::New).then_some(state)
    }),
    ("write the small transaction", |rules, mut state, _| {
        let is_folded = !state.committed.is_overlay_committed || state.committed.blocks == [false; KEYS];
        let may_write = std::mem::replace(&mut state.small, Phase::Ended) == Phase::Running;
        (may_write && (is_folded || rules.makes(Mistake::WriterSkipsFold)))
            .then(|| state.write(|maps| (maps.values, maps.expected) = ([2; KEYS], 2)))
    }),
    ("read the row's block to fold it", |rules, state, session| state.begin_fold(rules, session, 0)),
    ("read the index's block to fold it", |rules, state, session| state.begin_fold(rules, session, 1)),
    ("fold", |rules, mut state, session| {
        let key = state.folding[session].take()?;
        if let Some(snapshot) = state.snapshot.as_mut().filter(|_| rules.makes(Mistake::FoldWithoutImages)) {
            snapshot.values[key] = 1;
        }
        Some(state.write(|maps| (maps.values[key], maps.blocks[key]) = (1, false)))
    }),
    ("end the overlay", |rules, state, _| {
        let is_folded = state.committed.blocks == [false; KEYS] || rules.makes(Mistake::OverlayEndsEarly);
        (is_folded && state.may_fold(rules)).then(|| state.write(|maps| maps.is_overlay_committed = false))
    }),
    ("remove an abandoned block", |rules, state, key| {
        let is_abandoned = !state.committed.is_overlay_committed || rules.makes(Mistake::CommittedBlocksRemoved);
        (is_abandoned && state.large == Phase::Ended && state.applied().blocks[key])
            .then(|| state.write(|maps| maps.blocks[key] = false))
    }),
    ("commit an entry", |_, mut state, _| {
        state.committed = (!state.pending.is_empty()).then(|| state.pending.remove(0))?;
        if state.large == Phase::Written && state.committed.is_overlay_committed {
            state.large = Phase::Ended;
        }
        Some(state)
    }),
    // Committing some entries first covers the failovers that keep them.
    ("fail over", |_, state, _| {
        let end = |phase| if phase == Phase::New { phase } else { Phase::Ended };
        let (large, small, faults) = (end(state.large), end(state.small), state.faults.checked_sub(1)?);
        Some(State { pending: Vec::new(), large, small, folding: [None; 2], has_failed_over: true, faults, ..state })
    }),
    ("take a snapshot", |_, mut state, _| state.snapshot.replace(state.committed).is_none().then_some(state)),
    ("read the latest row", |rules, mut state, _| {
        let (maps, is_map_first) = (state.committed, rules.makes(Mistake::MapReadBeforeOverlay));
        let (of_map, of_overlay) = (Some(maps.values[0]), maps.overlay_value(0));
        let Some((at_start, first)) = state.read.take() else {
            return Some(State {
                read: Some((maps.expected, if is_map_first { of_map } else { of_overlay })),
                ..state
            });
        };
        let found = if is_map_first { of_overlay.or(first) } else { first.or(of_map) };
        Some(State { has_stale_read: found < Some(at_start), ..state })
    }),
];

impl Maps {
    fn overlay_value(&self, key: usize) -> Option<u8> {
        (self.is_overlay_committed && self.blocks[key]).then_some(1)
    }

    fn visible(&self, rules: Rules) -> [u8; KEYS] {
        let is_read = |key: &usize| *key == 0 || !rules.makes(Mistake::IndexWithoutOverlay);
        std::array::from_fn(|key| {
            Some(key).filter(is_read).and_then(|key| self.overlay_value(key)).unwrap_or(self.values[key])
        })
    }
}

impl State {
    pub(super) fn new(faults: u8) -> State {
        State { faults, ..State::default() }
    }

    fn applied(&self) -> Maps {
        *self.pending.last().unwrap_or(&self.committed)
    }

    fn write(mut self, change: impl FnOnce(&mut Maps)) -> State {
        let mut maps = self.applied();
        change(&mut maps);
        self.pending.push(maps);
        self
    }

    fn may_fold(&self, rules: Rules) -> bool {
        self.committed.is_overlay_committed
            && self.applied().is_overlay_committed
            && (self.folding == [None; 2] || rules.makes(Mistake::FoldNotLocked))
            && !(self.has_failed_over && rules.makes(Mistake::FoldNotContinued))
    }

    fn begin_fold(mut self, rules: Rules, session: usize, key: usize) -> Option<State> {
        let may_fold = self.may_fold(rules) && self.applied().blocks[key];
        (may_fold && self.folding[session].replace(key).is_none()).then_some(self)
    }
}

impl Model for Overlays {
    type State = State;

    fn steps(&self, state: &State, found: &mut impl FnMut(Step, State)) {
        for (region, (event, action)) in (0..KEYS).flat_map(|number| ACTIONS.map(|action| (number, action))) {
            let step = Step { event, region, with: None };
            action(self.0, state.clone(), region).into_iter().for_each(|next| found(step, next));
        }
    }

    fn print(&self, state: &State) -> u64 {
        print_of(state)
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        let [row, entry] = state.committed.visible(self.0);
        match () {
            () if row.min(entry) < state.committed.expected && state.committed.expected == 2 => {
                Some("an overlay or its fold has replaced a later write")
            }
            () if row != entry => Some("an index and its table disagree"),
            () if row != state.committed.expected => Some("a committed write is lost"),
            () if state.snapshot.is_some_and(|maps| maps.visible(self.0) != [maps.expected; KEYS]) => {
                Some("an old snapshot sees a folded row")
            }
            () => state.has_stale_read.then_some("a read has missed a committed write"),
        }
    }

    /// Without further faults or clients, the primary ends the overlay and removes all blocks.
    fn stuck(&self, state: &State) -> Option<String> {
        let mut state = state.clone();
        let background = || (0..KEYS).flat_map(|number| ACTIONS[4..10].iter().map(move |(_, action)| (number, action)));
        while let Some(next) = background().find_map(|(number, action)| action(self.0, state.clone(), number)) {
            state = next;
        }
        let Maps { blocks, is_overlay_committed, .. } = state.committed;
        let is_left = is_overlay_committed || blocks != [false; KEYS];
        (is_left && state.large == Phase::Ended).then(|| "an overlay stays".to_owned())
    }
}
