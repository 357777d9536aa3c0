//! The move of a slot between two shards: rules M1 to M9 of docs/internals/slot-moves.md.
//!
//! Nodes 0 and 1 are the source, and 2 and 3 the target; 0 exports, and 2 imports. The slot's record is the set of its
//! writes, as a bit mask. A batch replaces the target's record.

mod catalogue;
mod mistake;

use crate::explorer::{Model, Seen, Step, explore};
use crate::protocol::{Parameters, print_of};
use catalogue::{Phase, Record};
pub use mistake::Mistake;

/// For `--help`.
pub const HELP: &str = "\
PARAMETERS of --model slot-moves:
  writes=2  restarts=1  losses=1";

const SOURCE: usize = 0;
const TARGET: usize = 1;
const EXPORTER: usize = 0;
const IMPORTER: usize = 2;

struct SlotMove(Option<Mistake>);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct State {
    catalogues: [Record; 2],
    nodes: [Node; 4],
    acknowledged: u8,
    /// The exporter's memory: whether the record has changed since its last batch, and the last receipt.
    has_changes: bool,
    stored: u8,
    /// The last batch, and a delayed copy of the one before it.
    batches: [Version; 2],
    /// The last batch that the importer's process has written.
    written: u8,
    /// How often each event may still happen.
    writes: u8,
    restarts: u8,
    losses: u8,
}

/// The slot's record, and in the target the batch that has brought it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Version {
    batch: u8,
    writes: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct Node {
    /// The node's durable copy of the catalogue.
    view: Record,
    applied: Version,
    durable: Version,
    has_restarted: bool,
    is_lost: bool,
    /// Only with a mistake.
    ignores_pause: bool,
}

/// A step of one node; `None` if the rules do not allow it now.
type Action = (&'static str, fn(&SlotMove, State, usize) -> Option<State>);

/// The steps by which every move comes to its end.
const PROGRESS: [Action; 5] = [
    ("abort", SlotMove::abort),
    ("learn the catalogue", |_, state, node| Some(state.learn(node))),
    ("tell the other shard", SlotMove::tell),
    ("delete the copy", SlotMove::delete),
    ("report", SlotMove::report),
];

const OTHERS: [Action; 10] = [
    ("write", SlotMove::write),
    ("sync and replicate", |_, state, node| state.replicate(node)),
    ("send a batch", |_, state, node| state.export(node)),
    ("import the batch", |model, state, node| model.import(state, node, 0)),
    ("import a delayed batch", |model, state, node| model.import(state, node, 1)),
    ("send a receipt", SlotMove::send_receipt),
    ("restart", SlotMove::restart),
    ("continue without the other node", SlotMove::lose_majority),
    ("resume after a timeout", |model, mut state, node| {
        state.nodes[node].ignores_pause = true;
        model.makes(Mistake::ResumeOnTimeout).then_some(state)
    }),
    ("sync", |_, mut state, node| {
        state.nodes[node].durable = state.nodes[node].applied;
        Some(state)
    }),
];

impl Model for SlotMove {
    type State = State;

    fn steps(&self, state: &State, found: &mut impl FnMut(Step, State)) {
        for region in state.live(0..4) {
            for (event, action) in PROGRESS.into_iter().chain(OTHERS) {
                action(self, *state, region)
                    .into_iter()
                    .for_each(|next| found(Step { event, region, with: None }, next));
            }
        }
    }

    fn print(&self, state: &State) -> u64 {
        print_of(state)
    }

    fn violation(&self, state: &State) -> Option<&'static str> {
        let target = || state.live(2..4).map(|node| state.nodes[node]);
        let serving = || target().filter(|node| node.view.is_committed());
        let held_from = if self.makes(Mistake::ReadsContinue) { Phase::Committed } else { Phase::Confirming };
        if serving().count() > 0 && state.live(0..2).any(|node| state.nodes[node].serves_before(held_from)) {
            return Some("both shards serve the slot");
        }
        if serving().any(|node| state.acknowledged & !(node.applied.writes & node.durable.writes) != 0) {
            return Some("the target serves the slot without an acknowledged write");
        }
        if state.catalogues[SOURCE].phase == Phase::Deleting && serving().count() < target().count() {
            return Some("the source deletes its copy, and the target could still forget the commit");
        }
        let has_ended = state.catalogues[TARGET].phase == Phase::Ended && !state.catalogues[TARGET].is_committed();
        (has_ended && target().any(|node| node.applied.writes != 0)).then_some("an aborted move has left a copy")
    }

    fn stuck(&self, state: &State) -> Option<String> {
        let (mut state, mut before) = (*state, None);
        while before.replace(state) != Some(state) {
            for node in state.live(0..4) {
                state = PROGRESS.iter().fold(state, |state, (_, action)| action(self, state, node).unwrap_or(state));
            }
        }
        let [source, target] = state.catalogues;
        let has_ended = source.phase == Phase::Ended && matches!(target.phase, Phase::Idle | Phase::Ended);
        (!has_ended || source.is_committed() != target.is_committed())
            .then(|| "the move does not end with exactly one owner".to_owned())
    }
}

impl Node {
    /// Whether a node of the source serves the commands that are held from this phase on.
    fn serves_before(&self, phase: Phase) -> bool {
        !self.view.is_committed() && (self.view.phase < phase || self.view.phase == Phase::Ended || self.ignores_pause)
    }
}

impl State {
    fn live(self, nodes: std::ops::Range<usize>) -> impl Iterator<Item = usize> {
        nodes.filter(move |node| !self.nodes[*node].is_lost)
    }

    fn learn(mut self, node: usize) -> State {
        // A node acts only on complete phases, so the single reports are left out of its state.
        let record = self.catalogues[node / 2];
        let cut = if record.phase == Phase::Confirming { record.cut } else { 0 };
        self.nodes[node].view = Record { reported: 0, cut, ..record };
        self
    }

    /// A node of the source applies writes, durably.
    fn apply(mut self, index: usize, writes: u8) -> State {
        let node = &mut self.nodes[index];
        self.has_changes |= index == EXPORTER && writes & !node.applied.writes != 0;
        node.applied.writes |= writes;
        node.durable = node.applied;
        self
    }

    fn replicate(mut self, from: usize) -> Option<State> {
        let version = self.nodes[from].applied;
        if from < IMPORTER {
            return (self.catalogues[SOURCE].outcome.is_none()).then(|| self.apply(from ^ 1, version.writes));
        }
        (self.nodes[from].durable, self.nodes[3].applied, self.nodes[3].durable) = (version, version, version);
        (from == IMPORTER).then_some(self)
    }

    fn export(mut self, index: usize) -> Option<State> {
        let (node, last) = (self.nodes[index], self.batches[0]);
        let is_copying = (Phase::Copying..=Phase::Confirming).contains(&node.view.phase) && !node.has_restarted;
        let is_due = std::mem::take(&mut self.has_changes) && self.written == last.batch;
        self.batches = [Version { batch: last.batch + 1, writes: node.applied.writes }, last];
        (index == EXPORTER && is_copying && is_due).then_some(self)
    }
}

impl SlotMove {
    fn makes(&self, mistake: Mistake) -> bool {
        self.0 == Some(mistake)
    }

    fn write(&self, mut state: State, node: usize) -> Option<State> {
        let held_from = if self.makes(Mistake::WritesAfterStop) { Phase::Confirming } else { Phase::Stopping };
        state.writes = state.writes.checked_sub(1)?;
        state.acknowledged |= 1 << state.writes;
        (node < IMPORTER && state.nodes[node].serves_before(held_from)).then(|| state.apply(node, 1 << state.writes))
    }

    fn import(&self, mut state: State, index: usize, which: usize) -> Option<State> {
        let (node, batch) = (&mut state.nodes[index], state.batches[which]);
        let is_next = batch.batch == state.written + 1 || self.makes(Mistake::BatchesInAnyOrder) && batch.batch > 0;
        let is_open = node.view.phase == Phase::Importing
            || self.makes(Mistake::ImportsAfterAbort) && node.view.phase == Phase::Deleting;
        (node.applied, state.written) = (batch, batch.batch);
        (index == IMPORTER && is_next && is_open && !node.has_restarted).then_some(state)
    }

    fn send_receipt(&self, mut state: State, index: usize) -> Option<State> {
        let holders = if self.makes(Mistake::ReceiptOfOneNode) { 2..3 } else { 2..4 };
        state.stored = state.live(holders).map(|node| state.nodes[node].durable.batch).min()?.max(state.stored);
        (index == IMPORTER && !state.nodes[index].has_restarted).then_some(state)
    }

    /// A node's deletion also reaches its peer, after the node's earlier entries.
    fn delete(&self, mut state: State, index: usize) -> Option<State> {
        let seen = state.nodes[index].applied.batch;
        for node in state.nodes[IMPORTER..].iter_mut().filter(|node| index == IMPORTER || node.applied.batch == seen) {
            (node.applied.writes, node.durable.writes) = (0, 0);
        }
        (index >= IMPORTER && state.nodes[index].view.phase == Phase::Deleting).then_some(state)
    }

    /// Whether a node may report the end of the phase that it knows.
    fn has_completed(&self, state: &State, index: usize) -> bool {
        let node = state.nodes[index];
        let has_sent = !state.has_changes || self.makes(Mistake::ConfirmWithUnsentChanges);
        let is_stored = state.stored == state.batches[0].batch || self.makes(Mistake::ConfirmWithoutReceipt);
        let has_cut = node.view.cut & !node.applied.writes == 0 || self.makes(Mistake::ConfirmWithoutEntries);
        match node.view.phase {
            Phase::Opening | Phase::Copying | Phase::Stopping | Phase::Committed => true,
            Phase::Confirming => has_cut && !node.has_restarted && (index != EXPORTER || has_sent && is_stored),
            Phase::Deleting => index < IMPORTER || node.applied.writes == 0,
            Phase::Idle | Phase::Offering | Phase::Importing | Phase::InDoubt | Phase::Retaining | Phase::Ended => {
                false
            }
        }
    }

    fn restart(&self, mut state: State, index: usize) -> Option<State> {
        state.restarts = state.restarts.checked_sub(1).filter(|_| matches!(index, EXPORTER | IMPORTER))?;
        let mistake = if index == EXPORTER { Mistake::ExporterResumes } else { Mistake::ImporterResumes };
        let node = &mut state.nodes[index];
        (node.applied, node.has_restarted) = (node.durable, !self.makes(mistake));
        state.has_changes &= index != EXPORTER;
        state.written = if index == IMPORTER { 0 } else { state.written };
        (node.view.phase > Phase::Opening).then_some(state)
    }
}

fn search(words: &[&str], mistake: Option<Mistake>) -> Result<Seen, String> {
    let mut parameters = Parameters::parse(words)?;
    let start = State {
        catalogues: [Record { phase: Phase::Offering, ..Record::default() }, Record::default()],
        writes: parameters.number("writes", 2)?,
        restarts: parameters.number("restarts", 1)?,
        losses: parameters.number("losses", 1)?,
        ..State::default()
    };
    if start.writes > 8 {
        return Err("writes is at most 8".to_owned());
    }
    Ok(explore(&SlotMove(mistake), &start.learn(0).learn(1), parameters.into_bounds()?))
}
