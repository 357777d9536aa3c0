//! The end of a run: no more faults, no more clients; everything must become equal within bounded time.

use std::time::Duration;

use super::faults::Ending;
use super::{Event, ReplicationScenario};
use crate::cluster::{ClusterEvent, EventLoop, Phase, Settling, ms};

impl ReplicationScenario {
    /// Ends all faults, and lets all regions learn of the newest tables.
    pub(super) fn heal(&mut self) {
        self.sim.network.calm();
        self.change_policy_at_last();
        let version = self.plan.versions.len() - 1;
        self.sim.phase = Phase::Settling;
        self.part_from_lost();
        for region in 0..self.regions.len() {
            self.regions[region].repair();
            self.on_clock_right(region);
            self.regions[region].slow_until = Duration::ZERO;
            if self.regions[region].given_up {
                self.end(region, Duration::from_millis(1), Ending::Kill);
            }
            self.sim.plan(Duration::from_millis(1), ClusterEvent::Start { index: region });
            self.sim.after(Duration::from_millis(2), Event::Tables { region, version });
        }
    }

    pub(super) fn settle(&mut self) {
        self.sim.phase = Phase::Settling;
        if !self.run_until(SETTLE_MAX, |run| run.is_settled() && !run.expiry_pending()) {
            let what = format!("not settled {} s after all faults ended: {}", SETTLE_MAX.as_secs(), self.node_states());
            self.sim.violation("convergence", what);
        }
    }

    /// Clients go on for a while in a world where nothing is wrong.
    pub(super) fn live_calmly(&mut self) {
        self.sim.phase = Phase::Calm;
        self.leave_lost_sessions();
        self.calm_since = self.sim.now;
        let quiet = self.roamers.is_empty();
        self.advance_to(self.sim.now + if quiet { ms(500) } else { CALM });
    }

    fn is_settled(&self) -> bool {
        // A member that has stopped with a failure is restarted soon, which disconnects it once more.
        let has_failed = self.living().any(|region| region.given_up);
        let is_informed = self.all_have_last_tables() && self.all_know_of_loss();
        !has_failed && is_informed && self.are_all_linked() && !self.is_transferring() && self.converged().is_some()
    }

    /// Whether a key may still end, which changes the world once more: checks must wait for that.
    fn expiry_pending(&self) -> bool {
        self.sim.now < self.options.busy + EXPIRIES_DONE
    }
}

const SETTLE_MAX: Duration = Duration::from_secs(120);
const CALM: Duration = Duration::from_secs(4);
/// The longest expiry that clients choose is 5.1 s, clocks are at most 0.4 s apart, and looks are 0.1 s apart.
const EXPIRIES_DONE: Duration = Duration::from_secs(7);
