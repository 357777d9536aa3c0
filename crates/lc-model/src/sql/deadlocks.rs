//! The search for deadlocks across primaries. Session `n` holds a lock in partition `n`, and wants the other one's.
//!
//! Each primary searches on its own, and ends only the waits in its own partition.

use super::{Mistake, Rules};
use crate::explorer::{Model, Step};
use crate::protocol::print_of;

pub(super) struct Deadlocks(pub Rules);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct State {
    sessions: [Session; 2],
    /// By the session whose wait it can end.
    searches: [Search; 2],
    waits_begun: u8,
    /// The pairs of waits that have existed at the same time, by their ids.
    cycles: u64,
    has_false_victim: bool,
    faults: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Session {
    #[default]
    Running,
    /// A later wait has a greater id.
    Waiting(u8),
    Committed,
    Aborted,
}

/// The waits of both sessions in the first and the second look, as far as they have been asked for.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Search {
    seen: [[u8; 2]; 2],
    answers: usize,
}

fn pair([a, b]: [u8; 2]) -> u64 {
    1 << (a * 8 + b)
}

impl State {
    /// Ids fit into three bits.
    pub(super) fn new(faults: u8) -> State {
        State { faults: faults.min(5), ..State::default() }
    }

    fn request(mut self, me: usize) -> Option<State> {
        self.sessions[me] = match (self.sessions[me], self.sessions[1 - me]) {
            (Session::Running | Session::Waiting(_), Session::Committed | Session::Aborted) => Session::Committed,
            (Session::Running, _) => {
                self.waits_begun += 1;
                Session::Waiting(self.waits_begun)
            }
            _ => return None,
        };
        if let [Session::Waiting(a), Session::Waiting(b)] = self.sessions {
            self.cycles |= pair([a, b]);
        }
        Some(self)
    }

    /// After a lock timeout inside a savepoint, the session keeps its first lock.
    fn give_up(mut self, me: usize) -> Option<State> {
        let Session::Waiting(_) = self.sessions[me] else { return None };
        (self.faults, self.sessions[me]) = (self.faults.checked_sub(1)?, Session::Running);
        Some(self)
    }
}

impl Deadlocks {
    /// Asks the next partition for its wait, or acts on the answers.
    fn search(&self, mut state: State, me: usize) -> Option<State> {
        let (Search { seen, answers }, looks) = (state.searches[me], 2 - usize::from(self.0.makes(Mistake::OneLook)));
        if answers < 2 * looks {
            let search = &mut state.searches[me];
            match state.sessions[answers % 2] {
                Session::Waiting(id) => (search.seen[answers / 2][answers % 2], search.answers) = (id, answers + 1),
                _ if answers == 0 => return None,
                _ => *search = Search::default(),
            }
            return Some(state);
        }
        let waits = seen[looks - 1];
        let is_confirmed = waits == seen[0] || self.0.makes(Mistake::WaitIdsNotCompared);
        let is_victim = waits[me] > waits[1 - me] || self.0.makes(Mistake::EveryWaiterAborts);
        if is_confirmed && is_victim && state.sessions[me] == Session::Waiting(waits[me]) {
            state.sessions[me] = Session::Aborted;
            state.has_false_victim |= state.cycles & pair(waits) == 0;
        }
        state.searches[me] = Search::default();
        Some(state)
    }

    /// Whether a search that begins now ends a wait.
    fn finds_victim(&self, state: &State, me: usize) -> bool {
        let fresh = State { searches: Default::default(), ..*state };
        let mut later = std::iter::successors(Some(fresh), |state| self.search(*state, me)).take(6);
        !self.0.makes(Mistake::NoDeadlockSearch) && later.any(|state| state.sessions[me] == Session::Aborted)
    }
}

impl Model for Deadlocks {
    type State = State;

    fn steps(&self, state: &State, found: &mut impl FnMut(Step, State)) {
        for me in 0..2 {
            let search = self.search(*state, me).filter(|_| !self.0.makes(Mistake::NoDeadlockSearch));
            for (event, next) in [("request", state.request(me)), ("time out", state.give_up(me)), ("search", search)] {
                next.into_iter().for_each(|next| found(Step { event, region: me, with: None }, next));
            }
        }
    }

    fn print(&self, state: &State) -> u64 {
        print_of(state)
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        if state.has_false_victim {
            return Some("a transaction fails without a deadlock");
        }
        let is_one_cycle = state.cycles.count_ones() == 1;
        (is_one_cycle && state.sessions == [Session::Aborted; 2]).then_some("one deadlock fails both transactions")
    }

    fn stuck(&self, state: &State) -> Option<String> {
        let is_deadlocked = matches!(state.sessions, [Session::Waiting(_), Session::Waiting(_)]);
        (is_deadlocked && !(0..2).any(|me| self.finds_victim(state, me))).then(|| "a deadlock never ends".to_owned())
    }
}
