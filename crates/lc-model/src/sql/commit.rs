//! The commit over two partitions. A transaction changes a row of the participant, and so does a *rival* that runs there.

use super::{Fate, Mistake, Rules};
use crate::explorer::{Model, Step};
use crate::protocol::print_of;

pub(super) struct Commit(pub Rules);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct State {
    phase: Phase,
    entry: Fate,
    is_acknowledged: bool,
    /// Whether the term in which the coordinator has locked the attempt's id is over.
    has_lost_anchor: bool,
    /// Whether another node is the anchor's primary. The coordinator may not know.
    is_replaced: bool,
    /// Whether the coordinator's replica has the rival's write, and whether the transaction has read it.
    has_rival: bool,
    saw_rival: bool,
    is_prepare_in_flight: bool,
    /// A release on its way, or the grant of rule 6: whether the participant needs the entry first.
    release: Option<bool>,
    participant: Participant,
    /// Set once the rival has committed: whether it has read the transaction's write.
    rival: Option<bool>,
    faults: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Phase {
    #[default]
    Begun,
    Granted {
        follows_rival: bool,
    },
    Executed,
    Preparing,
    Prepared,
    Written,
    Ended,
}

/// The present primary of the row's partition.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Participant {
    is_locked: bool,
    record: Record,
    has_entry: bool,
    knows_commit: bool,
    /// Whether one of its committed entries follows the transaction's. Every later primary then has that too.
    has_built_on_entry: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Record {
    #[default]
    Absent,
    Pending,
    Committed,
    Removing {
        follows_entry: bool,
    },
}

/// `None` if the rules do not allow the step now.
type Action = fn(Rules, State) -> Option<State>;

const COORDINATOR: usize = 0;
const PARTICIPANT: usize = 1;

const ACTIONS: [(&str, usize, Action); 14] = [
    ("continue the transaction", COORDINATOR, proceed),
    ("apply the rival's entry", COORDINATOR, |_, state| Some(State { has_rival: state.rival.is_some(), ..state })),
    ("commit the entry", COORDINATOR, |_, state| {
        (state.entry == Fate::Pending && !state.is_replaced).then_some(State { entry: Fate::Committed, ..state })
    }),
    ("answer the client", COORDINATOR, |rules, state| {
        let is_finished = match state.participant.record {
            Record::Absent => true,
            Record::Removing { .. } => rules.makes(Mistake::ReplyBeforeRemovalCommits),
            Record::Pending | Record::Committed => rules.makes(Mistake::ReplyBeforeRelease),
        };
        (state.entry == Fate::Committed && is_finished).then_some(State { is_acknowledged: true, ..state })
    }),
    ("learn of the failover", COORDINATOR, |_, state| state.is_replaced.then(|| state.discard())),
    ("grant the attempt's lock", COORDINATOR, recover),
    ("prepare", PARTICIPANT, |rules, mut state| {
        let is_requested = std::mem::take(&mut state.is_prepare_in_flight);
        if state.participant.is_locked || rules.makes(Mistake::PrepareInLaterTerm) {
            (state.participant.record, state.participant.is_locked) = (Record::Pending, true);
        }
        is_requested.then_some(state)
    }),
    ("commit its entries", PARTICIPANT, |_, state| Some(State { participant: state.participant.commit(), ..state })),
    ("apply the entry", PARTICIPANT, |_, mut state| {
        state.participant.has_entry = true;
        matches!(state.entry, Fate::Pending | Fate::Committed).then_some(state)
    }),
    ("learn of the commit", PARTICIPANT, |rules, mut state| {
        state.participant.knows_commit = state.participant.has_entry;
        (state.entry == Fate::Committed || rules.makes(Mistake::NoAnchor)).then_some(state)
    }),
    ("roll back", PARTICIPANT, |rules, mut state| {
        state.participant.has_entry = false;
        (state.entry == Fate::Discarded && !rules.makes(Mistake::NoAnchor)).then_some(state)
    }),
    ("release", PARTICIPANT, |_, mut state| {
        let (needs_entry, participant) = (state.release.take()?, &mut state.participant);
        participant.is_locked = false;
        if participant.is_prepared() {
            participant.record = Record::Removing { follows_entry: participant.has_entry };
        }
        (participant.has_entry || !needs_entry).then_some(state)
    }),
    ("notice that the link has closed", PARTICIPANT, |rules, mut state| {
        state.participant.is_locked &=
            state.participant.is_prepared() && !rules.makes(Mistake::PreparedLocksEndWithLink);
        (state.phase == Phase::Ended).then_some(state)
    }),
    ("run the rival", PARTICIPANT, |rules, state| {
        let rival = Some(state.participant.read(rules.makes(Mistake::LockedReadSkipsAnchored))?);
        let mut participant = state.participant.commit();
        participant.has_built_on_entry |= participant.has_entry;
        (state.rival.is_none() && !participant.is_locked).then_some(State { rival, participant, ..state })
    }),
];

const FAULTS: [(&str, usize, Action); 7] = [
    ("time out or restart", COORDINATOR, |rules, state| {
        let aborts = state.entry == Fate::Unwritten || rules.makes(Mistake::UnknownOutcomeAborts);
        Some(State { phase: Phase::Ended, release: aborts.then_some(false), ..state })
    }),
    ("lose a release", COORDINATOR, |_, state| Some(State { release: None, ..state })),
    ("fail over", COORDINATOR, |_, state| {
        let has_lost_anchor = matches!(state.phase, Phase::Preparing | Phase::Prepared | Phase::Written);
        Some(State { is_replaced: true, has_lost_anchor, ..state })
    }),
    ("become the primary again", COORDINATOR, |_, state| {
        state.is_replaced.then_some(State { is_replaced: false, ..state.discard() })
    }),
    ("an earlier primary grants the attempt's lock", COORDINATOR, |rules, state| {
        let answers = state.participant.is_prepared() && rules.makes(Mistake::RecoveryWithoutLease);
        answers.then_some(State { release: Some(false), ..state })
    }),
    ("fail over, and keep its entries", PARTICIPANT, |rules, state| {
        Some(State { participant: state.participant.commit().successor(rules), ..state })
    }),
    ("fail over, and discard its entries", PARTICIPANT, |rules, state| {
        Some(State { participant: state.participant.successor(rules), ..state })
    }),
];

/// The coordinator's next step.
fn proceed(rules: Rules, mut state: State) -> Option<State> {
    state.phase = match (state.phase, state.participant.record) {
        (Phase::Begun, _) => {
            state.participant.is_locked = true;
            Phase::Granted { follows_rival: state.rival.is_some() && !rules.makes(Mistake::NoCatchUp) }
        }
        (Phase::Granted { follows_rival }, _) if state.has_rival || !follows_rival => {
            state.saw_rival = state.has_rival;
            Phase::Executed
        }
        (Phase::Executed, _) => {
            (state.is_prepare_in_flight, state.has_lost_anchor) = (true, state.is_replaced);
            Phase::Preparing
        }
        (Phase::Preparing, Record::Committed) => Phase::Prepared,
        (Phase::Preparing, Record::Pending) if rules.makes(Mistake::PrepareNotCommitted) => Phase::Prepared,
        (Phase::Preparing, Record::Absent) if !state.is_prepare_in_flight => Phase::Ended,
        (Phase::Prepared, _)
            if state.has_lost_anchor && !state.is_replaced && !rules.makes(Mistake::WriteInLaterTerm) =>
        {
            state.release = Some(false);
            Phase::Ended
        }
        (Phase::Prepared, _) => {
            state.entry = Fate::Pending;
            Phase::Written
        }
        (Phase::Written, _) if state.entry == Fate::Committed => {
            state.release = Some(!rules.makes(Mistake::ReleaseBeforeApply));
            Phase::Ended
        }
        (Phase::Written, _) if state.entry == Fate::Discarded => Phase::Ended,
        _ => return None,
    };
    Some(state)
}

/// Rule 6, at the anchor's present primary. It grants no lock while the fate of one of its entries is open.
fn recover(rules: Rules, state: State) -> Option<State> {
    let is_free = state.phase == Phase::Ended || state.has_lost_anchor || rules.makes(Mistake::AttemptNotLocked);
    let is_settled = state.entry != Fate::Pending || state.is_replaced;
    let asks = state.participant.is_prepared() && !rules.makes(Mistake::NoRecovery);
    let release = Some(state.entry == Fate::Committed && !rules.makes(Mistake::RecoveryWithoutCatchUp));
    (asks && is_free && is_settled).then_some(State { release, ..state })
}

impl State {
    pub(super) fn new(faults: u8) -> State {
        State { faults, ..State::default() }
    }

    fn discard(self) -> State {
        State { entry: if self.entry == Fate::Pending { Fate::Discarded } else { self.entry }, ..self }
    }
}

impl Participant {
    fn is_prepared(self) -> bool {
        matches!(self.record, Record::Pending | Record::Committed)
    }

    /// Whether a read shows the transaction's write; `None` while it waits by rule 7.
    fn read(self, skips_entry: bool) -> Option<bool> {
        (!self.has_entry || self.knows_commit || skips_entry).then_some(self.knows_commit)
    }

    fn commit(mut self) -> Participant {
        self.has_built_on_entry |= self.record == Record::Removing { follows_entry: true };
        Participant { record: if self.is_prepared() { Record::Committed } else { Record::Absent }, ..self }
    }

    /// A new primary that has only the committed entries.
    fn successor(self, rules: Rules) -> Participant {
        let has_record = matches!(self.record, Record::Committed | Record::Removing { .. });
        Participant {
            is_locked: has_record && !rules.makes(Mistake::PreparedLocksForgotten),
            record: if has_record { Record::Committed } else { Record::Absent },
            has_entry: self.has_built_on_entry,
            knows_commit: false,
            ..self
        }
    }
}

impl Model for Commit {
    type State = State;

    fn steps(&self, state: &State, found: &mut impl FnMut(Step, State)) {
        let mut take = |actions: &[(&'static str, usize, Action)], state| {
            for &(event, region, action) in actions {
                action(self.0, state).into_iter().for_each(|next| found(Step { event, region, with: None }, next));
            }
        };
        take(&ACTIONS, *state);
        if let Some(faults) = state.faults.checked_sub(1) {
            take(&FAULTS, State { faults, ..*state });
        }
    }

    fn print(&self, state: &State) -> u64 {
        print_of(state)
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        let snapshot = state.participant.read(self.0.makes(Mistake::SnapshotSkipsAnchored));
        match state.entry {
            Fate::Committed if state.rival == Some(false) && !state.saw_rival => Some("an update is lost"),
            _ if state.is_acknowledged && snapshot == Some(false) => {
                Some("a strong snapshot misses an acknowledged commit")
            }
            Fate::Discarded if snapshot == Some(true) || state.rival == Some(true) => {
                Some("a part of a discarded transaction is visible")
            }
            _ => None,
        }
    }

    fn stuck(&self, state: &State) -> Option<String> {
        let is_final = ACTIONS.iter().all(|(.., action)| action(self.0, *state).is_none_or(|next| next == *state));
        let is_clean = !state.participant.is_locked && state.participant.record == Record::Absent;
        (is_final && !(is_clean && state.rival.is_some())).then(|| "a lock or a record stays".to_owned())
    }
}
