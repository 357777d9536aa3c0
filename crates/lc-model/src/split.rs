//! The split of a shard: rules S1 to S7 of README.md.
//!
//! Nodes 0 and 1 keep the lower slot, and node 2 takes the upper one. Sets of nodes and of writes are bit masks.

mod mistake;

use crate::explorer::{Model, Seen, Step, explore};
use crate::protocol::{Parameters, print_of};
pub use mistake::Mistake;

/// For `--help`.
pub const HELP: &str = "\
PARAMETERS of --model split:
  writes=2  attempts=1  restarts=1";

const NODES: usize = 3;
const ALL_NODES: u8 = (1 << NODES) - 1;
const WRITES_MAX: u8 = 8;

struct Split(Option<Mistake>);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct State {
    nodes: [Node; NODES],
    catalogue: Catalogue,
    /// The writes to the upper slot.
    upper: u8,
    /// The writes that a divided node executed.
    late: u8,
    acknowledged: u8,
    /// One report on its way to the catalogue, with its node and attempt. Others can overtake it.
    delayed: Option<(usize, u8, Report)>,
    /// How often each event may still happen.
    writes: u8,
    attempts: u8,
    restarts: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Catalogue {
    attempt: u8,
    phase: Phase,
    stopped: u8,
    /// The writes that the stopped nodes have reported.
    cut: u8,
    confirmed: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Phase {
    #[default]
    Idle,
    Pending,
    Committed,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Node {
    /// The node's durable copy of the catalogue.
    view: Catalogue,
    /// Whether the node has moved to the Raft group of its half.
    is_divided: bool,
    /// Only with a mistake: the node writes although its catalogue shows a split.
    ignores_pause: bool,
    own: u8,
    applied: u8,
    durable: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Report {
    Stopped(u8),
    Confirmed,
}

/// A step of one node; `None` if the rules do not allow it now.
type Action = fn(&Split, State, usize) -> Option<State>;

const ACTIONS: [(&str, Action); 10] = [
    ("write the lower slot", |_, state, node| state.write(node, false)),
    ("write the upper slot", |_, state, node| state.write(node, true)),
    ("sync", |_, state, node| Some(state.sync(node))),
    ("learn the catalogue", |_, state, node| state.learn(node)),
    ("report", |model, state, node| Some(model.deliver(state, model.report(state, node)?))),
    ("send a slow report", |model, state, node| {
        let delayed = Some(model.report(state, node)?);
        (state.delayed.is_none() && state.attempts > 0).then_some(State { delayed, ..state })
    }),
    ("the slow report arrives", |model, state, node| {
        let report = state.delayed.filter(|(from, ..)| *from == node)?;
        Some(model.deliver(State { delayed: None, ..state }, report))
    }),
    ("divide", Split::divide),
    ("restart", Split::restart),
    ("resume after a timeout", |model, mut state, node| {
        state.nodes[node].ignores_pause = true;
        model.makes(Mistake::ResumeOnTimeout).then_some(state)
    }),
];

impl Model for Split {
    type State = State;

    fn steps(&self, state: &State, found: &mut impl FnMut(Step, State)) {
        for (region, (event, action)) in (0..NODES).flat_map(|node| ACTIONS.map(|action| (node, action))) {
            action(self, *state, region).into_iter().for_each(|next| found(Step { event, region, with: None }, next));
        }
        for (region, from) in (0..NODES).flat_map(|to| (0..NODES).map(move |from| (to, from))) {
            let step = Step { event: "receive an entry", region, with: Some(from as u8) };
            let entries = (0..WRITES_MAX).filter_map(|write| self.receive(*state, (region, from), 1 << write));
            entries.for_each(|next| found(step, next));
        }
        for (event, next) in [("begin", state.begin()), ("call off", self.call_off(*state))] {
            next.into_iter().for_each(|next| found(Step { event, region: 0, with: None }, next));
        }
    }

    fn print(&self, state: &State) -> u64 {
        print_of(state)
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        if !state.nodes.iter().any(|node| node.is_divided) {
            return None;
        }
        if state.nodes.iter().any(|node| !node.is_divided && node.accepts_writes()) {
            return Some("a slot has two owners: the whole shard and one of its halves");
        }
        (0..NODES).find_map(|index| {
            let (node, owned) = (&state.nodes[index], if leaves(index) { state.upper } else { !state.upper });
            if state.acknowledged & !state.late & owned & !node.durable != 0 {
                return Some("a node lacks an acknowledged write from before the split");
            }
            (node.applied & state.late & !owned != 0).then_some("a node has applied a write of the other shard")
        })
    }

    fn stuck(&self, state: &State) -> Option<String> {
        let mut state = self.call_off(*state).filter(|_| state.catalogue.phase == Phase::Pending).unwrap_or(*state);
        for node in 0..NODES {
            state = state.learn(node).unwrap_or(state);
            state = self.divide(state, node).unwrap_or(state);
        }
        let paused = state.nodes.iter().position(|node| !node.accepts_writes());
        paused.map(|node| format!("node {node} never accepts writes again"))
    }
}

fn leaves(node: usize) -> bool {
    node == NODES - 1
}

impl Node {
    fn accepts_writes(&self) -> bool {
        self.is_divided || self.view.phase == Phase::Idle || self.ignores_pause
    }

    fn knows_cut(&self) -> bool {
        !self.is_divided && self.view.phase != Phase::Idle && self.view.stopped == ALL_NODES
    }
}

impl State {
    fn write(mut self, index: usize, is_upper: bool) -> Option<State> {
        self.writes = self.writes.checked_sub(1)?;
        let (write, node) = (1 << self.writes, &mut self.nodes[index]);
        if !node.accepts_writes() || node.is_divided && is_upper != leaves(index) {
            return None;
        }
        (node.own, node.applied) = (node.own | write, node.applied | write);
        self.late |= if node.is_divided { write } else { 0 };
        self.upper |= if is_upper { write } else { 0 };
        Some(self)
    }

    fn sync(mut self, index: usize) -> State {
        let node = &mut self.nodes[index];
        node.durable = node.applied;
        self.acknowledged |= node.durable & node.own;
        self
    }

    /// The old Raft group works only while most nodes are still in it.
    fn has_old_group(&self) -> bool {
        self.nodes.iter().filter(|node| !node.is_divided).count() > NODES / 2
    }

    fn learn(mut self, index: usize) -> Option<State> {
        // A node acts only on the complete cut, so the single reports are left out of its state.
        let Catalogue { attempt, phase, stopped, cut, .. } = self.catalogue;
        let (stopped, cut) = if stopped == ALL_NODES { (stopped, cut) } else { (0, 0) };
        self.nodes[index].view = Catalogue { attempt, phase, stopped, cut, confirmed: 0 };
        (self.has_old_group() && !self.nodes[index].is_divided).then_some(self)
    }

    fn begin(mut self) -> Option<State> {
        self.attempts = self.attempts.checked_sub(1).filter(|_| self.catalogue.phase == Phase::Idle)?;
        self.catalogue = Catalogue { attempt: self.catalogue.attempt + 1, phase: Phase::Pending, ..Default::default() };
        Some(self)
    }
}

impl Split {
    fn makes(&self, mistake: Mistake) -> bool {
        self.0 == Some(mistake)
    }

    /// The report that a node may send now.
    fn report(&self, state: State, index: usize) -> Option<(usize, u8, Report)> {
        let node = Some(state.nodes[index]).filter(|node| node.view.phase == Phase::Pending && !node.is_divided)?;
        let has_stopped = state.catalogue.stopped & 1 << index != 0;
        let report = if node.knows_cut() || has_stopped && self.makes(Mistake::ConfirmBeforeAllStopped) {
            let has_cut = node.applied == node.view.cut || self.makes(Mistake::ConfirmWithoutEntries);
            let is_durable = node.durable == node.applied || self.makes(Mistake::ConfirmBeforeSync);
            (has_cut && is_durable).then_some(Report::Confirmed)
        } else {
            (node.applied & node.own & !node.durable == 0).then_some(Report::Stopped(node.durable))
        };
        Some((index, node.view.attempt, report?))
    }

    fn deliver(&self, mut state: State, (index, attempt, report): (usize, u8, Report)) -> State {
        let catalogue = &mut state.catalogue;
        let counts = attempt == catalogue.attempt || self.makes(Mistake::StaleReportCounts);
        match report {
            _ if !counts || catalogue.phase != Phase::Pending => return state,
            Report::Stopped(_) if catalogue.stopped & 1 << index != 0 => {}
            Report::Stopped(writes) => {
                catalogue.stopped |= 1 << index;
                catalogue.cut |= writes;
            }
            Report::Confirmed => catalogue.confirmed |= 1 << index,
        }
        let needed = if self.makes(Mistake::MajorityConfirms) { NODES / 2 + 1 } else { NODES };
        if catalogue.confirmed.count_ones() as usize >= needed {
            catalogue.phase = Phase::Committed;
        }
        state
    }

    fn call_off(&self, mut state: State) -> Option<State> {
        let Catalogue { attempt, phase, .. } = state.catalogue;
        state.catalogue = Catalogue { attempt, ..Catalogue::default() };
        (phase == Phase::Pending || phase == Phase::Committed && self.makes(Mistake::CallOffAfterCommit))
            .then_some(state)
    }

    fn divide(&self, mut state: State, index: usize) -> Option<State> {
        let view = state.nodes[index].view;
        let has_told = |other: &Node| other.is_divided && other.view.attempt == view.attempt;
        let is_told =
            view.phase == Phase::Pending && !self.makes(Mistake::NoNotice) && state.nodes.iter().any(has_told);
        state.nodes[index].is_divided = true;
        (view.phase == Phase::Committed || is_told).then_some(state)
    }

    fn restart(&self, mut state: State, index: usize) -> Option<State> {
        state.restarts = state.restarts.checked_sub(1)?;
        let node = &mut state.nodes[index];
        node.applied = node.durable;
        node.ignores_pause = self.makes(Mistake::RestartForgetsPause);
        Some(state)
    }

    fn receive(&self, mut state: State, (to, from): (usize, usize), write: u8) -> Option<State> {
        let (receiver, sender) = (state.nodes[to], state.nodes[from]);
        let is_linked = leaves(to) == leaves(from) || !receiver.is_divided && !sender.is_divided;
        let is_beyond = receiver.knows_cut() && receiver.view.cut & write == 0;
        let accepts = !is_beyond || self.makes(Mistake::EntriesBeyondCut);
        state.nodes[to].applied |= write;
        (is_linked && accepts && sender.durable & write != 0).then_some(state)
    }
}

fn search(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
    let mut parameters = Parameters::parse(words)?;
    let start = State {
        writes: parameters.number("writes", 2)?,
        attempts: parameters.number("attempts", 1)?,
        restarts: parameters.number("restarts", 1)?,
        ..State::default()
    };
    if start.writes > WRITES_MAX {
        return Err(format!("writes is at most {WRITES_MAX}"));
    }
    Ok(explore(&Split(mistake), &start, parameters.into_bounds()?))
}
