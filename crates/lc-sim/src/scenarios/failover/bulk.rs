//! A burst of large writes over narrow links. It must be replicated, and cost no primary its lease.

use std::time::Duration;

use super::control::{FAR, key};
use super::workload::About;
use super::{FailoverBug, FailoverScenario};
use crate::clients::words;
use crate::cluster::Settling;

impl FailoverScenario {
    /// Limits the bandwidth of every link between two regions.
    pub(super) fn narrow_links(&mut self) {
        let (layout, narrow) = (self.sim.layout, &mut self.sim.network.narrow);
        narrow.is_strictly_ordered = self.bug == Some(FailoverBug::ReportsWaitForData);
        for from in 0..layout.node_count() {
            for to in (0..layout.node_count()).filter(|&to| to != from && !layout.are_neighbours(from, to)) {
                narrow.limit(from, to, BYTES_PER_SECOND_MIN << self.sim.rng.below(2));
            }
        }
    }

    /// Writes the burst at the primary of a healthy cluster.
    pub(super) fn survive_bulk(&mut self) {
        let Some(primary) = self.primary_of(FAR) else { return };
        let value = "v".repeat(VALUE_BYTES_MIN << self.sim.rng.below(5));
        self.sim.note(format_args!("{primary} takes a burst of values with {} bytes", value.len()));
        let (fences, written) = (self.report.fences, self.executed.len());
        let count = BURST_BYTES / value.len();
        for number in 0..count {
            self.begin(primary, vec![words(&format!("SET {}-{number} {value}", key(FAR, "bulk", 0)))], About::Any);
        }
        let is_replicated = self.run_until(REPLICATED_WITHIN, |run| run.settled().is_some());
        if self.report.fences > fences {
            self.sim.violation("bulk", format!("a burst of writes at {primary} has caused a failover"));
        } else if !is_replicated || self.executed.len() < written + count {
            let what = format!("a burst of writes at {primary} is not replicated: {}", self.standings());
            self.sim.violation("bulk", what);
        }
    }
}

const BYTES_PER_SECOND_MIN: u32 = 128 << 10;
/// The largest value takes a link up to two seconds.
const VALUE_BYTES_MIN: usize = 16 << 10;
const BURST_BYTES: usize = 1 << 20;
/// The slowest link needs 8 s, and the smallest window a round trip for each value.
const REPLICATED_WITHIN: Duration = Duration::from_secs(60);
