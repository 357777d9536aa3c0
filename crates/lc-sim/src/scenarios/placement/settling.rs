//! The end of a run: faults and clients stop, and the cluster must converge in bounded time.

use std::time::Duration;

use super::place::Place;
use super::plan::shown;
use super::{Event, PlacementScenario};
use crate::cluster::{ClusterEvent, Phase, Settling, ms};

impl PlacementScenario {
    /// Ends all faults, and lets all regions learn of the newest tables.
    pub(super) fn heal(&mut self) {
        self.sim.phase = Phase::Settling;
        self.sim.network.calm();
        let version = self.plan.versions.len() - 1;
        for region in 0..self.places.len() {
            self.sim.plan(ms(1), ClusterEvent::Start { index: region });
            let late = self.sim.rng.between(ms(2), ms(2000));
            self.sim.after(late, Event::Learn { region, version });
        }
    }

    /// All members end in the middle of the calm and start again.
    pub(super) fn start_all_again(&mut self) {
        for index in 0..self.places.len() {
            self.crash(index, ms(100));
        }
    }

    /// Returns whether the cluster converged in time.
    pub(super) fn settle(&mut self) -> bool {
        if self.run_until(SETTLE_MAX, Self::is_settled) {
            return self.compare_digests();
        }
        let what = format!("not settled {} s after all faults ended: {}", SETTLE_MAX.as_secs(), self.standings());
        self.sim.violation("progress", what);
        false
    }

    /// Every two nodes of a converged cluster must compare digests, or a difference in their rows would go unnoticed.
    fn compare_digests(&mut self) -> bool {
        self.compared.clear();
        let count = self.living().count();
        let pairs = count * (count - 1);
        if self.run_until(COMPARE_MAX, |run| run.compared.len() == pairs && run.is_settled()) {
            return true;
        }
        let what = format!("{} of {pairs} are compared at rest: {}", self.compared.len(), self.standings());
        self.sim.violation("digests", what);
        false
    }

    /// The regions that are not lost.
    pub(super) fn living(&self) -> impl Iterator<Item = &Place> {
        self.places.iter().filter(|place| !place.machine.lost)
    }

    fn is_settled(&self) -> bool {
        let last = self.plan.versions.len() - 1;
        self.plan.is_settled() && self.living().all(|place| place.known == last) && self.converged().is_some()
    }

    fn standings(&self) -> String {
        format!("{}; {}", self.node_states(), shown(self.plan.last()))
    }
}

const SETTLE_MAX: Duration = Duration::from_secs(90);
const COMPARE_MAX: Duration = Duration::from_secs(20);
