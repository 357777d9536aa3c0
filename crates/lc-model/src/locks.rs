//! The commit point, and transactions over several primaries: rules T1 to T7 of README.md.
//!
//! Three nodes hold two keys, `x` and `y`, each in a table of its own. The failover model shows that a failover keeps
//! every committed entry, and that a replaced primary has no lease. This model assumes both. A failover may keep any
//! further entries, and any node may have applied the discarded ones, as in a cluster of five regions or more.

mod coordinator;
mod faults;
mod invariants;
mod mistake;
mod node;
mod participant;
mod state;

use crate::explorer::{Model, Seen, Step, explore};
use crate::protocol::{Parameters, print_of};
pub use mistake::Mistake;
use node::Node;
use state::{Budget, KEYS, NODES, Phase, State};

/// For `--help`.
pub const HELP: &str = "\
PARAMETERS of --model locks:
  requests=XY,y  up to four concurrent requests. X and Y write a key, x and y read it; the first letter is the anchor
  attempts=1     attempts of each transaction
  wait_die=0     1: the rule for conflicts below format level 14, instead of wound-wait
How often faults may happen:
  failovers=1  moves=0  timeouts=0 (or restarts of a coordinator)  duplicates=0 (of lock requests)";

/// The requests of the clients, and the rules by which nodes handle them.
struct Locks {
    requests: Vec<Request>,
    attempts_max: usize,
    is_wait_die: bool,
    mistake: Option<Mistake>,
}

/// A transaction. It reads all of its keys, and appends its own number to those that it writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Request {
    anchor: usize,
    reads: [bool; KEYS],
    writes: [bool; KEYS],
}

impl Request {
    fn parse(text: &str) -> Result<Request, String> {
        if !["x", "y", "xy", "yx"].contains(&text.to_lowercase().as_str()) {
            return Err(format!("{text:?} is no request; write one such as X, y or Xy"));
        }
        Ok(Request {
            anchor: usize::from(text.starts_with(['y', 'Y'])),
            reads: [text.contains(['x', 'X']), text.contains(['y', 'Y'])],
            writes: [text.contains('X'), text.contains('Y')],
        })
    }

    /// The key that the request locks, if it has two.
    fn locked_key(self) -> Option<usize> {
        Some(1 - self.anchor).filter(|key| self.reads[*key])
    }
}

/// A step of a node on behalf of a request or an attempt; `None` if the rules do not allow it now.
type Action = fn(&Node<'_>, usize) -> Option<State>;

const REQUEST_ACTIONS: [(&str, Action); 2] =
    [("start request", coordinator::start), ("answer request", coordinator::answer)];

const ATTEMPT_ACTIONS: [(&str, Action); 9] = [
    ("lock for attempt", participant::lock),
    ("grant to attempt", participant::grant),
    ("execute attempt", coordinator::execute),
    ("abort attempt", coordinator::abort),
    ("refuse the younger attempt", participant::refuse),
    ("release orphan of attempt", coordinator::release_orphan),
    ("unlock attempt", participant::unlock),
    ("unlock after the commit of attempt", participant::unlock_committed),
    ("unlock without the coordinator of attempt", participant::unlock_alone),
];

impl Locks {
    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    /// The steps of the protocol on one node.
    fn steps_of(&self, state: &State, id: usize, found: &mut impl FnMut(Step, State)) {
        let nodes = Node::in_every_view(self, state, id);
        let of_requests = REQUEST_ACTIONS.iter().map(|action| (action, self.requests.len()));
        let of_attempts = ATTEMPT_ACTIONS.iter().map(|action| (action, state.attempts.len()));
        for (&(event, action), count) in of_requests.chain(of_attempts) {
            for number in 0..count {
                let step = Step { event, region: id, with: Some(number as u8) };
                node::earliest(&nodes, |node| action(node, number)).for_each(|next| found(step, next));
            }
        }
        let step = Step { event: "finish the move", region: id, with: None };
        faults::finish_move(state, id).into_iter().for_each(|next| found(step, next));
    }
}

impl Model for Locks {
    type State = State;

    fn steps(&self, state: &State, found: &mut impl FnMut(Step, State)) {
        (0..NODES).for_each(|id| self.steps_of(state, id, found));
        faults::steps(self, state, found);
    }

    fn print(&self, state: &State) -> u64 {
        print_of(state)
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        invariants::violation(self, state)
    }

    /// Every run is finite, so it is enough to look at the states in which no node can do anything.
    fn stuck(&self, state: &State) -> Option<String> {
        let is_running = |attempt: &state::Attempt| attempt.phase != Phase::Ended && state.is_up(attempt.coordinator);
        let has_lock = state.attempts.iter().any(|attempt| state.has_lock(attempt.id));
        if !has_lock && !state.attempts.iter().any(is_running) {
            return None;
        }
        let mut can_step = false;
        for id in (0..NODES).filter(|id| state.is_up(*id as u8)) {
            if !can_step {
                self.steps_of(state, id, &mut |_, _| can_step = true);
            }
        }
        (!can_step).then(|| "a lock is never released, or a transaction never ends".to_owned())
    }
}

fn search(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
    let mut parameters = Parameters::parse(words)?;
    let requests = parameters.text("requests").unwrap_or("XY,y").split(',').map(Request::parse);
    let requests: Vec<Request> = requests.collect::<Result<_, _>>()?;
    if requests.len() > state::REQUESTS_MAX {
        return Err(format!("the model supports at most {} requests", state::REQUESTS_MAX));
    }
    let budget = Budget {
        failovers: parameters.number("failovers", 1)?,
        moves: parameters.number("moves", 0)?,
        timeouts: parameters.number("timeouts", 0)?,
        duplicates: parameters.number("duplicates", 0)?,
    };
    let is_wait_die = parameters.number("wait_die", 0u8)? > 0;
    let model = Locks { requests, attempts_max: parameters.number("attempts", 1)?, is_wait_die, mistake };
    Ok(explore(&model, &State::new(budget), parameters.into_bounds()?))
}

#[cfg(test)]
mod tests {
    use super::{Mistake, Request, search};

    #[test]
    fn both_rules_for_conflicts_prevent_a_deadlock() {
        for rule in ["wait_die=0", "wait_die=1"] {
            let words = ["requests=XY,YX", "failovers=0", "attempts=2", rule];
            let seen = search(&words, None).expect("valid parameters");
            assert!(seen.is_all && seen.flaw.is_none(), "{rule}: {seen:?}");
            assert!(search(&words, Some(Mistake::AlwaysWaits)).is_ok_and(|seen| seen.flaw.is_some()), "{rule}");
        }
    }

    #[test]
    fn the_first_letter_of_a_request_is_its_anchor() {
        assert_eq!(Request::parse("yX"), Ok(Request { anchor: 1, reads: [true, true], writes: [true, false] }));
    }

    #[test]
    fn unknown_parameters_and_requests_are_refused() {
        for word in ["requests=XX", "requests=", "requests=x,x,x,x,x", "failovers=-1", "regions=3", "moves"] {
            assert!(search(&[word], None).is_err(), "{word}");
        }
    }
}
