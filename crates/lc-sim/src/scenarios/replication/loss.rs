//! A machine is lost for good. Its clients go on at a neighbour, and after a while the cluster goes on without it.

use std::collections::BTreeSet;

use lc_core::{Dot, VersionVector};

use super::faults::Ending;
use super::{Event, ReplicationScenario};
use crate::cluster::client::seen_by;
use crate::cluster::ms;
use crate::faults::FaultKind;
use crate::history::Removal;
use crate::region::Region;
use crate::rng::Rng;

impl ReplicationScenario {
    /// Plans the loss in some of the worlds in which the region has another node.
    pub(super) fn plan_loss(&mut self) {
        // Where journals forget, the end does not tell which writes are lost.
        let forgets = self.regions.iter().any(|region| region.machine.settings.disk.journal_truncate);
        let rng = Rng::new(self.report.seed ^ 0x1057);
        let has_neighbours = self.sim.layout.nodes_per_region > 1;
        if has_neighbours && !forgets && self.options.faults.has(FaultKind::Loss) && rng.chance(LOSS_PERCENT) {
            let region = rng.below(self.regions.len() as u64) as usize;
            let busy = self.options.busy;
            self.sim.after(rng.between(busy / 8, busy * 3 / 4), Event::Fade { region });
        }
    }

    /// The machine's last writes reach its neighbours, and often no other region.
    pub(super) fn fade(&mut self, index: usize) {
        let (lasts, layout) = (self.sim.rng.between(ms(20), ms(2000)), self.sim.layout);
        for other in (0..self.regions.len()).filter(|&other| !layout.are_neighbours(index, other)) {
            if self.sim.rng.chance(80.0) {
                self.sim.partition(index, other, lasts);
            }
        }
        self.sim.after(lasts, Event::Die { region: index });
    }

    pub(super) fn die(&mut self, index: usize) {
        if !self.sim.is_busy() {
            return;
        }
        self.sim.note(format_args!("{index} is lost for good"));
        *self.report.faults.entry(FaultKind::Loss.name()).or_default() += 1;
        self.end(index, ms(0), Ending::Power);
        self.regions[index].machine.lost = true;
        self.sim.after(self.sim.rng.between(ms(100), ms(5000)), Event::Leave { region: index });
    }

    /// An operator takes the lost machine out of the cluster; each node hears of that in its own time.
    pub(super) fn leave(&mut self, index: usize) {
        for region in (0..self.regions.len()).filter(|&region| region != index) {
            self.sim.after(self.sim.rng.between(ms(1), ms(3000)), Event::Part { region });
        }
    }

    pub(super) fn on_part(&mut self, index: usize) {
        let Some(lost) = self.regions.iter().find(|region| region.machine.lost).map(|region| region.node) else {
            return;
        };
        if !self.hears_of_changes(index) {
            return self.sim.after(self.sim.rng.between(ms(50), ms(800)), Event::Part { region: index });
        }
        self.sim.note(format_args!("{index} hears that node {} is gone", lost.0));
        if self.history.removal.is_none() {
            let replicated = self.durable_on_survivors();
            self.history.removal = Some(Removal { node: lost, replicated, adopted: VersionVector::new() });
        }
        self.regions[index].machine.part_from(lost);
    }

    fn durable_on_survivors(&self) -> VersionVector {
        let mut durable = VersionVector::new();
        for region in self.living() {
            durable.merge(&region.durable);
            if let Some(member) = &region.machine.member {
                durable.merge(&member.snapshot().durable);
            }
        }
        durable
    }

    /// Lets every node hear soon of a machine that was lost.
    pub(super) fn part_from_lost(&mut self) {
        if let Some(lost) = self.regions.iter().position(|region| region.machine.lost) {
            for region in (0..self.regions.len()).filter(|&region| region != lost) {
                self.sim.after(ms(2), Event::Part { region });
            }
        }
    }

    pub(super) fn all_know_of_loss(&self) -> bool {
        let lost = self.regions.iter().find(|region| region.machine.lost);
        lost.is_none_or(|lost| self.living().all(|region| region.machine.settings.left.contains(&lost.node)))
    }

    /// The nodes that are not lost.
    pub(super) fn living(&self) -> impl Iterator<Item = &Region> {
        self.regions.iter().filter(|region| !region.machine.lost)
    }

    /// Sessions that have seen a lost write are reset: every node would refuse them for ever.
    pub(super) fn leave_lost_sessions(&mut self) {
        let applied = self.living().find_map(|region| Some(region.machine.member.as_ref()?.snapshot().applied));
        let Some(applied) = applied.filter(|_| self.regions.iter().any(|region| region.machine.lost)) else { return };
        for roamer in &mut self.roamers {
            if roamer.token.as_deref().and_then(seen_by).is_some_and(|seen| !applied.covers_all(&seen)) {
                roamer.lost(None);
                roamer.reset();
            }
        }
    }

    /// Takes a lost machine out of the world, and out of its history what only that machine had.
    pub(super) fn leave_out_lost(&mut self) {
        let Some(at) = self.regions.iter().position(|region| region.machine.lost) else { return };
        let lost = self.regions.remove(at).node;
        let (mut left, mut adopted) = (BTreeSet::<Dot>::new(), VersionVector::new());
        for region in &self.regions {
            left.extend(region.machine.entries().unwrap_or_default().iter().map(|entry| entry.dot));
            adopted.merge(&region.adopted());
        }
        let is_gone = |dot: &&Dot| dot.replica.node() == lost && !left.contains(dot) && !adopted.covers(**dot);
        self.history.lose(self.history.entries.keys().filter(is_gone).copied().collect());
    }
}

const LOSS_PERCENT: f64 = 70.0;
