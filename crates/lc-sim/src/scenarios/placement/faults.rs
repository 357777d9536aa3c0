//! Faults: network partitions and power losses. `loss.rs` has the permanent loss of a node.

use std::time::Duration;

use super::PlacementScenario;
use crate::cluster::{EventLoop, Faults, ms};

impl Faults for PlacementScenario {
    fn on_fault(&mut self) {
        self.fail();
    }

    fn boot(&mut self, index: usize) {
        let outcome = self.places[index].start(self.bug);
        self.started(index, outcome);
    }

    fn synced(&mut self, index: usize, outcome: Result<(), lc_member::Error>, _is_excused: bool) {
        // Disks of these worlds fail only together with their machine.
        if let Err(error) = outcome {
            self.sim.violation("disk", format!("{index}: {error}"));
        }
    }
}

impl PlacementScenario {
    /// Begins a fault, for a while.
    pub(super) fn fail(&mut self) {
        self.report.faults += 1;
        let count = self.places.len() as u64;
        let (region, lasts) = (self.sim.rng.below(count) as usize, self.sim.rng.between(ms(200), ms(5000)));
        let other = (region + 1 + self.sim.rng.below(count - 1) as usize) % count as usize;
        match self.sim.rng.below(10) {
            0..4 => {
                self.sim.partition(region, other, lasts);
            }
            4 => self.sim.cut(region, other, lasts),
            5..7 => {
                for other in (0..self.places.len()).filter(|&other| other != region) {
                    self.sim.partition(region, other, lasts);
                }
            }
            _ => self.crash(region, lasts),
        }
    }

    pub(super) fn crash(&mut self, index: usize, lasts: Duration) {
        self.check_alarms(index);
        if !self.places[index].crash(&self.sim.rng) {
            return;
        }
        self.sim.note(format_args!("{index} crashes"));
        self.sim.calls[index].clear();
        self.sim.restart_after(index, lasts);
    }
}
