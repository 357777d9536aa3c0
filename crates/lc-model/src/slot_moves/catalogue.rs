//! The two catalogues of a move, and the steps that change them.

use super::{Mistake, SOURCE, SlotMove, State, TARGET};

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct Record {
    pub phase: Phase,
    /// The nodes that have completed the phase.
    pub reported: u8,
    /// The writes that the stopped nodes have reported.
    pub cut: u8,
    /// Whether the move is committed.
    pub outcome: Option<bool>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(super) enum Phase {
    #[default]
    Idle,
    Opening,
    Offering,
    Importing,
    Copying,
    Stopping,
    Confirming,
    InDoubt,
    Committed,
    Retaining,
    Deleting,
    Ended,
}

impl Record {
    pub(super) fn is_committed(self) -> bool {
        self.outcome == Some(true)
    }

    fn entering(self, phase: Phase) -> Record {
        Record { phase, reported: 0, ..self }
    }

    fn with_outcome(self, is_committed: bool) -> Record {
        let after_abort = if self.phase == Phase::Importing { Phase::Deleting } else { Phase::Ended };
        let phase = if is_committed { Phase::Committed } else { after_abort };
        Record { phase, outcome: Some(is_committed), ..Record::default() }
    }
}

impl SlotMove {
    pub(super) fn abort(&self, mut state: State, node: usize) -> Option<State> {
        let ours = &mut state.catalogues[node / 2];
        let may_abort = match ours.phase {
            Phase::Opening | Phase::Offering | Phase::Copying | Phase::Stopping | Phase::Confirming => true,
            Phase::Importing => self.makes(Mistake::TargetAborts),
            Phase::Committed => self.makes(Mistake::AbortAfterCommit),
            Phase::Idle | Phase::InDoubt | Phase::Retaining | Phase::Deleting | Phase::Ended => false,
        };
        *ours = ours.with_outcome(false);
        may_abort.then_some(state)
    }

    pub(super) fn report(&self, mut state: State, node: usize) -> Option<State> {
        let (shard, mut ours) = (node / 2, state.catalogues[node / 2]);
        if state.nodes[node].view.phase != ours.phase
            || ours.reported & 1 << node != 0
            || !self.has_completed(&state, node)
        {
            return None;
        }
        ours.reported |= 1 << node;
        ours.cut |= if ours.phase == Phase::Stopping { state.nodes[node].applied.writes } else { 0 };
        let is_complete = state.live(2 * shard..2 * shard + 2).all(|node| ours.reported & 1 << node != 0)
            || ours.phase == Phase::Stopping && self.makes(Mistake::OneNodeStops)
            || ours.phase == Phase::Confirming && self.makes(Mistake::OneNodeConfirms)
            || ours.phase == Phase::Deleting && self.makes(Mistake::OneNodeDeletes);
        state.catalogues[shard] = match ours.phase {
            _ if !is_complete => ours,
            Phase::Opening => ours.entering(Phase::Importing),
            Phase::Copying => ours.entering(Phase::Stopping),
            Phase::Stopping => ours.entering(Phase::Confirming),
            Phase::Confirming => ours.with_outcome(true),
            Phase::Committed if shard == SOURCE && self.makes(Mistake::DeleteAtOnce) => ours.entering(Phase::Deleting),
            Phase::Committed if shard == SOURCE => ours.entering(Phase::Retaining),
            _ => ours.entering(Phase::Ended),
        };
        Some(state)
    }

    /// The other shard's catalogue hears a node's copy of the record, however old that is.
    pub(super) fn tell(&self, mut state: State, node: usize) -> Option<State> {
        let (theirs, ours) = (state.nodes[node].view, &mut state.catalogues[1 - node / 2]);
        *ours = match (ours.phase, theirs.phase) {
            (_, Phase::Ended) if self.makes(Mistake::EndedShardIsSilent) => return None,
            (Phase::Idle, Phase::Offering) => ours.entering(Phase::Opening),
            (Phase::Idle, _) => return None,
            (Phase::Offering, Phase::Importing) => ours.entering(Phase::Copying),
            (Phase::Retaining, Phase::Ended) => ours.entering(Phase::Deleting),
            _ if ours.outcome.is_some() => return None,
            (Phase::InDoubt, phase) if phase != Phase::Ended && !self.makes(Mistake::DoubtEndsEarly) => return None,
            (_, Phase::InDoubt) => ours.with_outcome(false),
            _ => ours.with_outcome(theirs.outcome?),
        };
        Some(state)
    }

    /// A node's copy becomes its shard's catalogue.
    pub(super) fn lose_majority(&self, mut state: State, node: usize) -> Option<State> {
        state.losses = state.losses.checked_sub(1)?;
        state.nodes[node ^ 1].is_lost = true;
        let view = state.nodes[node].view;
        state.catalogues[node / 2] = match view.phase {
            Phase::Confirming if !self.makes(Mistake::SourceTrustsItsCopy) => view.entering(Phase::InDoubt),
            Phase::Opening if !self.makes(Mistake::TargetTrustsItsCopy) => view.entering(Phase::Importing),
            _ if node / 2 == TARGET || view.outcome.is_some() || view.phase == Phase::InDoubt => view,
            // The removal of the lost node aborts the move.
            _ => view.with_outcome(false),
        };
        Some(state.learn(node))
    }
}
