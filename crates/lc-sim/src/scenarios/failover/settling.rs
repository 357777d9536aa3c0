//! After the last fault: every table has a home that accepts writes, and then all regions come to rest, in bounded time.

use std::time::Duration;

use lc_core::VersionVector;

use super::control::{FAR, NEAR};
use super::{Event, FailoverScenario};
use crate::cluster::{Settling, ms};

impl FailoverScenario {
    /// In every region clients write to both tables until they are answered; returns whether all are in time.
    pub(super) fn recover(&mut self) -> bool {
        let all: Vec<usize> = (0..self.places.len()).collect();
        self.write_until_answered(&all, "recovery")
    }

    /// A client of each of these nodes retries a write to each table there; returns whether all are answered in time.
    pub(super) fn write_until_answered(&mut self, nodes: &[usize], checker: &'static str) -> bool {
        let first = self.writes.len();
        for &region in nodes {
            for table in [NEAR, FAR] {
                if !self.holders_of(table).contains(&region) {
                    continue;
                }
                let write = self.new_write(table, Some(region));
                self.sim.after(self.sim.rng.between(ms(1), ms(100)), Event::Repeat { region, write });
            }
        }
        if self.run_until(RECOVER_MAX, |run| run.writes[first..].iter().all(|write| write.acknowledged.is_some())) {
            return true;
        }
        let waits = |write: &&super::Write| write.acknowledged.is_none();
        let waiting: Vec<&str> = self.writes[first..].iter().filter(waits).map(|write| write.key.as_str()).collect();
        let what = format!(
            "after {} s clients still wait for writes of {waiting:?}: {}",
            RECOVER_MAX.as_secs(),
            self.standings()
        );
        self.sim.violation(checker, what);
        false
    }

    /// Returns whether the cluster converges in time, and then stays unchanged for a while.
    pub(super) fn settle(&mut self) -> bool {
        let (mut quiet, mut last) = (0, None);
        let is_settled = self.run_until(SETTLE_MAX, |run| {
            let vector = run.settled();
            quiet = if vector.is_some() && vector == last { quiet + 1 } else { 0 };
            last = vector;
            quiet >= QUIET_LOOKS
        });
        if !is_settled {
            let what = format!("not settled {} s after writes resumed: {}", SETTLE_MAX.as_secs(), self.standings());
            self.sim.violation("progress", what);
        }
        is_settled
    }

    /// The vector that all nodes have, if nothing is in progress.
    pub(super) fn settled(&self) -> Option<VersionVector> {
        let last = self.control.versions.len() - 1;
        let is_informed = self.places.iter().all(|place| place.known == last);
        self.converged().filter(|_| self.control.is_settled() && is_informed && !self.is_transferring())
    }

    pub(super) fn standings(&self) -> String {
        format!("{}; {}", self.node_states(), self.control.shown())
    }
}

/// How long clients may wait for primaries after the last fault: a failed primary's lease expires, and the fences and
/// the promotion are recorded and arrive late.
pub(super) const RECOVER_MAX: Duration = Duration::from_secs(25);
const SETTLE_MAX: Duration = Duration::from_secs(60);
const QUIET_LOOKS: u32 = 3;
