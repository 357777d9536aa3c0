//! A wall clock that goes wrong, and the writes that a region may still commit by it.

use std::time::Duration;

use lc_crdt::Entry;

use super::ReplicationScenario;
use crate::cluster::ms;
use crate::region::{EPOCH_MS, WallClock};

impl ReplicationScenario {
    /// The world's bad clock goes wrong for a while, but only if its member can notice. A member that has never heard most of the others
    /// cannot know that its clock is wrong, and the others would refuse its stamps for as many hours as the clock is off.
    pub(super) fn spoil_clock(&mut self, index: usize, lasts: Duration) {
        let index = *self.bad_clock.get_or_insert(index);
        let others = self.regions.len() - 1;
        let region = &mut self.regions[index];
        let heard = region.machine.member.as_ref().map_or(0, |member| member.snapshot().clocks.len());
        if heard * 2 <= others + 1 || region.wall != WallClock::Right {
            return;
        }
        let hours = 1 + self.sim.rng.below(1 << self.sim.rng.below(8)) as i64;
        let by_ms = hours * HOUR_MS + self.sim.rng.below(HOUR_MS as u64) as i64;
        region.wall = match self.sim.rng.below(3) {
            0 => WallClock::Off { by_ms, since: self.sim.now },
            1 => WallClock::Off { by_ms: -by_ms, since: self.sim.now },
            _ => WallClock::Frozen { at: self.sim.now },
        };
        self.sim.note(format_args!("the clock of {index} is {:?}", region.wall));
        self.sim.after(lasts, super::Event::ClockRight { region: index });
    }

    pub(super) fn on_clock_right(&mut self, index: usize) {
        self.regions[index].wall = WallClock::Right;
    }

    /// No write has a timestamp far ahead of simulated time, and a region whose clock is hours off commits nothing once it has
    /// looked at the clock.
    pub(super) fn check_clock(&mut self, index: usize, entry: &Entry) {
        let ahead_ms = entry.hlc.ms().saturating_sub(EPOCH_MS + self.sim.now.as_millis() as u64);
        if ahead_ms > AHEAD_MS_MAX {
            self.sim.violation("clocks", format!("region {index} stamped {} {ahead_ms} ms ahead", entry.dot));
        }
        if let WallClock::Off { by_ms, since } = self.regions[index].wall
            && self.sim.now > since + LOOKS_WITHIN
        {
            self.sim.violation(
                "clocks",
                format!("region {index} committed {} although its clock is {by_ms} ms off", entry.dot),
            );
        }
    }
}

const HOUR_MS: i64 = 3_600_000;
/// A clock 0.2 s ahead, followed 0.5 s further before the next tick judges it; a peer's stamps, 0.5 s ahead of that.
const AHEAD_MS_MAX: u64 = 1500;
/// Members that execute writes tick every 10 ms.
const LOOKS_WITHIN: Duration = ms(50);
