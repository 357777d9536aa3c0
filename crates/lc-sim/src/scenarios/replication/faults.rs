//! Cuts, crashes, broken disks, and starts after all of them.

use std::time::Duration;

use super::{Event, ReplicationScenario};
use crate::Bug;
use crate::checkers;
use crate::cluster::{ClusterEvent, EventLoop, Faults, Phase, ms};
use crate::faults::{self, Fault, FaultKind};
use crate::store::Commit;

/// How a member ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Ending {
    /// With its machine, by a power loss.
    Power,
    /// By itself: its unsynced writes stay in the page cache.
    Kill,
}

impl Faults for ReplicationScenario {
    fn on_fault(&mut self) {
        let Some(fault) = faults::random(&self.sim.rng, &self.options.faults, self.regions.len()) else { return };
        *self.report.faults.entry(fault.kind.name()).or_default() += 1;
        self.sim.note(format_args!("{fault:?}"));
        let Fault { kind, region, other, lasts } = fault;
        match kind {
            FaultKind::Cut => {
                self.sim.cut(region, other, lasts);
                if self.sim.rng.chance(70.0) {
                    self.sim.cut(other, region, lasts);
                }
            }
            FaultKind::Isolate => self.isolate(region, lasts),
            FaultKind::Stall => {
                let all = self.sim.rng.chance(60.0);
                for to in (0..self.regions.len()).filter(|&to| all || to == other) {
                    self.sim.network.stall(region, to, self.sim.now, self.sim.now + lasts);
                }
            }
            FaultKind::PowerLoss => self.end(region, lasts, Ending::Power),
            FaultKind::Kill => self.end(region, lasts / 4, Ending::Kill),
            FaultKind::Blackout => {
                for region in 0..self.regions.len() {
                    self.end(region, self.sim.rng.between(ms(50), lasts), Ending::Power);
                }
            }
            FaultKind::Clock => self.spoil_clock(region, lasts),
            _ => self.break_disk(kind, region, lasts),
        }
    }

    fn boot(&mut self, index: usize) {
        let bug = self.options.bug;
        let region = &mut self.regions[index];
        let hours = self.sim.rng.below(1000) * 3600;
        region.set_monotonic(self.sim.now, Duration::from_secs(hours), self.sim.rng.below(101) as i64 - 50);
        // A start may be the moment of the next crash.
        let interrupted = self.sim.is_busy() && region.machine.life > 0 && self.sim.rng.chance(10.0);
        region.disk.stop_after(interrupted.then(|| self.sim.rng.below(12)));
        let started = region.start(bug);
        region.disk.stop_after(None);
        self.started_last = index;
        match started {
            Ok(()) => {
                let life = region.machine.life;
                let damaged =
                    region.machine.member.as_ref().is_some_and(|member| member.health().journal_damage().is_some());
                self.report.corrupt_starts += u64::from(damaged);
                self.started(index, Ok(()));
                self.end_soon(index, life);
                let unlike = checkers::altered_entry(&self.regions[index], &self.history);
                self.sim.violations(unlike);
            }
            Err(error) => self.start_failed(index, &error),
        }
    }

    fn synced(&mut self, index: usize, outcome: Result<(), lc_member::Error>, is_excused: bool) {
        if let Err(error) = outcome {
            self.sim.note(format_args!("{index} does not sync: {error}"));
            if !is_excused {
                self.sim.violation("disk", format!("region {index}: {error}"));
            }
        }
        self.regions[index].note_durable();
    }

    fn sync_takes(&self, index: usize) -> Duration {
        self.disk_takes(index, ms(30))
    }

    fn disk_failures(&self, index: usize) -> u64 {
        self.regions[index].disk.failures()
    }
}

impl ReplicationScenario {
    fn break_disk(&mut self, kind: FaultKind, index: usize, lasts: Duration) {
        let (rng, region) = (&self.sim.rng, &mut self.regions[index]);
        match kind {
            FaultKind::SlowDisk => region.slow_until = self.sim.now + lasts,
            FaultKind::SyncFails => {
                // A device that is about to fail is slow at first, so that more writes wait for the sync that fails.
                region.slow_until = self.sim.now + rng.between(ms(0), ms(1500));
                region.disk.fail_sync_after(rng.below(3));
            }
            FaultKind::FullDisk => {
                region.disk.leave_space(rng.below(1 << rng.below(18)));
                if rng.chance(50.0) {
                    region.store.set_commit(Commit::Full);
                }
            }
            FaultKind::Unreadable => (0..=rng.below(6)).for_each(|_| region.disk.spoil_block()),
            FaultKind::Rot => (0..=rng.below(6)).for_each(|_| region.disk.corrupt_bit(region.flushed())),
            FaultKind::StoreFails if rng.chance(50.0) => region.store.spoil(1 + rng.below(60), rng.u64()),
            FaultKind::StoreFails => region.store.set_commit(Commit::Fails { made: rng.chance(50.0) }),
            _ => {}
        }
        self.sim.after(lasts, Event::Repair { region: index });
    }

    pub(super) fn on_repair(&mut self, index: usize) {
        self.sim.note(format_args!("{index} is repaired"));
        self.regions[index].repair();
    }

    /// Cuts off one node, or its whole region where that has several.
    fn isolate(&mut self, index: usize, lasts: Duration) {
        let whole = self.sim.layout.nodes_per_region > 1 && self.sim.rng.chance(50.0);
        let layout = self.sim.layout;
        let inside = |node: usize| node == index || whole && layout.are_neighbours(node, index);
        for one in (0..self.regions.len()).filter(|&one| inside(one)) {
            for other in (0..self.regions.len()).filter(|&other| !inside(other)) {
                self.sim.partition(one, other, lasts);
            }
        }
    }

    /// Adds the counters of a member that ends to the report.
    pub(super) fn count_life(&mut self, index: usize) {
        let Some(member) = &self.regions[index].machine.member else { return };
        let counters = member.snapshot().counters;
        self.report.truncations += counters.truncations;
        self.report.catch_ups += counters.catch_ups;
        self.report.repairs += counters.repairs;
        self.report.merges += counters.merges;
        self.history.merged |= counters.merges > 0;
    }

    /// A member ends and is started again later.
    pub(super) fn end(&mut self, index: usize, lasts: Duration, ending: Ending) {
        self.count_life(index);
        let region = &mut self.regions[index];
        if region.machine.member.is_none() {
            return;
        }
        // A disk job that was under way has come to some point of it.
        let durable = region.machine.member.take().map(|member| member.durable()).unwrap_or_default();
        if let Some(job) = region.machine.sync_job.take()
            && self.sim.rng.chance(70.0)
        {
            region.disk.stop_after(Some(self.sim.rng.below(8)));
            drop(job.run());
        }
        if let Some((job, position)) = region.flush.take()
            && position <= durable
            && self.sim.rng.chance(50.0)
        {
            if self.options.bug == Some(Bug::CommitTorn) {
                region.store.set_commit(Commit::Half);
            }
            drop(job.run());
            region.store.set_commit(Commit::Made);
        }
        self.end_machine(index, ending);
        if self.options.bug == Some(Bug::OldDisk) {
            self.regions[index].swap_old_disk(&self.sim.rng);
        }
        self.drop_calls(index);
        self.history.counters_told.retain(|(region, _), _| *region != index);
        self.sim.restart_after(index, lasts);
    }

    fn end_machine(&mut self, index: usize, ending: Ending) {
        let disk = &self.regions[index].disk;
        self.sim.note(format_args!("{index} ends by {ending:?}"));
        // Nothing but a power cycle helps a file system that is read-only.
        if ending == Ending::Power || disk.is_read_only() {
            self.report.power_losses += 1;
            disk.power_loss();
        } else {
            self.report.kills += 1;
            disk.kill();
        }
    }

    /// Notices a member that gave up. An operator restarts it, which is the only way out.
    pub(super) fn look_after(&mut self, index: usize) {
        let region = &mut self.regions[index];
        let Some(member) = region.machine.member.as_ref().filter(|_| !region.given_up) else { return };
        let Err(why) = member.health().writable() else { return };
        region.given_up = true;
        self.report.given_up += 1;
        let life = region.machine.life;
        self.sim.note(format_args!("{index} gives up: {why}"));
        if region.failures() == region.failures_at_start {
            self.sim.violation("health", format!("region {index}: {why}"));
        }
        // A file system that went read-only may show itself only later.
        if self.sim.phase != Phase::Calm {
            self.sim.after(self.sim.rng.between(ms(1), ms(4000)), Event::Restart { region: index, life });
        }
    }

    /// Now and then a member ends soon after a start, or while rows are on their way to the store.
    pub(super) fn end_soon(&mut self, index: usize, life: u64) {
        if self.sim.is_busy() && self.options.faults.has(FaultKind::PowerLoss) && self.sim.rng.chance(8.0) {
            self.sim.after(
                self.sim.rng.between(ms(0), ms(100 << self.sim.rng.below(4))),
                Event::Restart { region: index, life },
            );
        }
    }

    pub(super) fn on_restart(&mut self, index: usize, life: u64) {
        if self.regions[index].machine.life == life && self.regions[index].machine.member.is_some() {
            let ending = if self.sim.rng.chance(50.0) { Ending::Power } else { Ending::Kill };
            self.end(index, self.sim.rng.between(ms(1), ms(500)), ending);
        }
    }

    /// A start may only fail because of a disk that failed.
    fn start_failed(&mut self, index: usize, error: &lc_member::Error) {
        self.sim.note(format_args!("{index} does not start: {error}"));
        self.report.failed_starts += 1;
        let region = &self.regions[index];
        if region.failures() == region.failures_at_start {
            let what = format!("region {index}: {error}");
            self.sim.violation("start", what);
            return;
        }
        let ending = if self.sim.rng.chance(50.0) { Ending::Power } else { Ending::Kill };
        self.end_machine(index, ending);
        self.sim.plan(self.sim.rng.between(ms(10), ms(1000)), ClusterEvent::Start { index });
    }
}
