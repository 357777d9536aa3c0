//! An operator who keeps moving the slots that clients use, and the nodes' proposals for those moves.

use lc_catalogue::Change;
use lc_core::Slot;
use lc_policy::{MovePhase, MoveStep, SlotMove, SlotSet, Tables};

use super::{Cluster, TAGS};
use crate::cluster::{Nodes, ms};
use crate::scenarios::failover::{Event, FailoverScenario};

impl Cluster {
    /// Sometimes requests a move. A few requests come while another move runs.
    pub(super) fn begin_move(&mut self) {
        let is_running = self.shards.iter().any(|shard| shard.control.last().slot_moves().running.is_some());
        if !self.rng.chance(self.moves_percent) || is_running && self.rng.chance(97.0) {
            return;
        }
        let tags = [self.rng.below(TAGS), self.rng.below(TAGS)].map(|tag| tag.to_string());
        let (Some(source), count) = (self.owner_of(&tags[0]), self.shards.len()) else { return };
        let to = ((source + 1 + self.rng.below(count as u64 - 1) as usize) % count) as u16;
        let owned = tags.iter().filter(|tag| self.owner_of(tag) == Some(source));
        let slots: SlotSet = owned.map(|tag| Slot::of(tag.as_bytes()).number()).collect();
        self.in_shard(source, |shard| {
            let asked = shard.any();
            let id = shard.control.last().slot_moves().next_id(shard.clocks(asked).1);
            let change = Change::SlotMove(MoveStep::Begin { id, to, slots, pause_ms_max: SlotMove::PAUSE_MS_DEFAULT });
            match shard.reaches_most(asked).then(|| shard.control.apply(shard.sim.now, &change)) {
                Some(Ok(true)) => shard.spread(&change),
                outcome => shard.sim.note(format_args!("the move of slots does not begin: {outcome:?}")),
            }
        });
    }

    /// The shard whose catalogue has the slot of a key. There is none until a target has learnt of its commit.
    pub(super) fn owner_of(&self, key: &str) -> Option<usize> {
        self.shards.iter().position(|shard| shard.control.last().shard().is_some_and(|it| it.owns(key.as_bytes())))
    }
}

impl FailoverScenario {
    /// Proposes a member's step of a move. It does so again and again, so steps arrive late and twice.
    pub(in crate::scenarios::failover) fn propose_move_step(&mut self, index: usize) {
        let Some(sharded) = self.sharded.as_ref().filter(|_| self.sim.rng.chance(30.0)) else { return };
        let machine = self.machine(index);
        let Some(step) = machine.member.as_ref().and_then(lc_member::slot_moves::proposal) else { return };
        let steps = sharded.bug.map_or_else(|| vec![step.clone()], |bug| bug.steps(&step, &machine.tables));
        for change in steps.into_iter().map(Change::SlotMove).map(Box::new) {
            let delay = self.sim.rng.between(ms(2), ms(if self.sim.rng.chance(5.0) { 8000 } else { 60 }));
            self.sim.after(delay, Event::Propose { region: index, change });
        }
    }

    /// Counts the move that the last change has ended. Phases are short, so some faults are aimed at their beginnings.
    pub(in crate::scenarios::failover) fn follow_move(&mut self) {
        let [.., before, after] = self.control.versions.as_slice() else { return };
        let phase = |tables: &Tables| tables.slot_moves().running.as_ref().map(|it| it.phase);
        let Some(running) = before.slot_moves().running.as_ref().filter(|_| phase(before) != phase(after)) else {
            return;
        };
        let (latest, phase) = (after.slot_moves().latest().map(|it| it.outcome.clone()), phase(after));
        self.sim.note(format_args!("the move of slots {} is in phase {phase:?}: {latest:?}", running.slots));
        if phase.is_none() && running.is_source {
            self.report.slot_moves += u64::from(running.is_committed());
            self.report.aborted_moves += u64::from(!running.is_committed());
        }
        if phase == Some(MovePhase::Stopping) {
            self.disturb_pause(running.id);
        }
        if self.sim.is_busy() && phase >= Some(MovePhase::Copying) && self.sim.rng.chance(6.0) {
            self.strike(self.any(), self.sim.rng.between(ms(50), ms(4000)));
        }
    }

    /// Sometimes one node learns late that a move has paused its slots, or an abort races with the commit.
    fn disturb_pause(&mut self, id: u64) {
        let (index, rng) = (self.any(), &self.sim.rng);
        if let Some(sharded) = self.sharded.as_mut().filter(|_| rng.chance(40.0)) {
            sharded.lagging = (index, self.sim.now + rng.between(ms(500), ms(2000)));
        }
        if rng.chance(30.0) {
            let change = Box::new(Change::SlotMove(MoveStep::Abort { id, why: "cancelled".to_owned() }));
            let delay = rng.between(ms(1), ms(500));
            self.sim.after(delay, Event::Propose { region: index, change });
        }
    }
}
