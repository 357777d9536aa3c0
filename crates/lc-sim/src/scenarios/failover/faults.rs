//! Faults: partitions, slow links, broken disks, power losses, killed and stopped processes. Most of them strike a primary.

use std::time::Duration;

use super::control::{FAR, NEAR, primary_in};
use super::place::DiskFault;
use super::workload::About;
use super::{BUSY, Event, FailoverScenario};
use crate::cluster::{ClusterEvent, EventLoop, Faults, Phase, ms};

impl Faults for FailoverScenario {
    fn on_fault(&mut self) {
        if self.sql.as_ref().is_some_and(|sql| sql.skips_fault(&self.sim.rng))
            || self.sharded.as_ref().is_some_and(|it| !self.sim.rng.chance(it.faults_percent))
        {
            return;
        }
        if self.blocks && self.sim.rng.chance(if self.transactions.is_some() { 20.0 } else { 60.0 }) {
            self.block(if self.sim.rng.chance(50.0) { self.a_home() } else { self.any() });
        }
        if self.transactions.is_some() && self.sim.rng.chance(15.0) {
            self.spoil_clock(self.a_home());
        }
        // Most further faults would only keep a failback from completing.
        if self.failback.is_some() && self.sim.rng.chance(85.0) {
            return;
        }
        let is_first = self.report.faults == 0;
        if self.failback.is_none() && self.sim.now < BUSY / 2 && self.sim.rng.chance(if is_first { 40.0 } else { 10.0 })
        {
            self.report.faults += 1;
            return self.begin_failback(self.a_table());
        }
        let first = if self.sim.rng.chance(60.0) { self.a_home() } else { self.any() };
        let lasts = self.sim.rng.between(ms(100), ms(7000));
        self.strike(first, lasts);
        if self.sim.rng.chance(25.0) {
            // The region that alone has the last writes may be lost with their home.
            let second = self.any();
            self.strike(second, lasts);
        }
    }

    fn boot(&mut self, index: usize) {
        let outcome = self.places[index].start(self.bug);
        self.started(index, outcome);
    }

    fn synced(&mut self, index: usize, outcome: Result<(), lc_member::Error>, _is_excused: bool) {
        if let Err(error) = outcome {
            self.on_disk_error(index, &error);
        }
    }

    fn disk_hangs(&self, index: usize) -> bool {
        self.places[index].disk_fault == Some(DiskFault::Hangs)
    }
}

impl FailoverScenario {
    pub(super) fn any(&self) -> usize {
        self.sim.rng.below(self.places.len() as u64) as usize
    }

    /// The table that a fault or a move concerns.
    pub(super) fn a_table(&self) -> &'static str {
        if let Some(sql) = &self.sql
            && self.sim.rng.chance(80.0)
        {
            return sql.tables[self.sim.rng.below(sql.tables.len() as u64) as usize];
        }
        if self.sim.rng.chance(50.0) { NEAR } else { FAR }
    }

    /// The home region of one of the tables, by the latest version of the catalogue.
    fn a_home(&self) -> usize {
        self.primary_of(self.a_table()).unwrap_or_else(|| self.any())
    }

    /// The primary of a table by the latest version of the catalogue.
    pub(super) fn primary_of(&self, table: &str) -> Option<usize> {
        primary_in(self.control.last(), table)
    }

    /// The nodes that store a table.
    pub(super) fn holders_of(&self, table: &str) -> Vec<usize> {
        let table = self.control.last().named(table).expect("a table of this scenario");
        (0..self.places.len()).filter(|index| table.is_held_in(&self.sim.layout.region_name_of(*index))).collect()
    }

    /// A node's wall clock jumps by up to 8 s, in either direction, and jumps back later.
    fn spoil_clock(&mut self, index: usize) {
        if self.places.iter().all(|place| place.jump_ms == 0) {
            self.places[index].jump_ms = self.sim.rng.below(16_000) as i64 - 8000;
            self.sim.note(format_args!("the clock of {index} jumps by {} ms", self.places[index].jump_ms));
            self.sim.after(self.sim.rng.between(ms(100), ms(7000)), Event::ClockRight { region: index });
        }
    }

    /// A random node outside the region of this one.
    pub(super) fn in_another_region(&self, index: usize) -> usize {
        let is_apart = |other: &usize| self.sim.layout.region_of(*other) != self.sim.layout.region_of(index);
        let others: Vec<usize> = (0..self.places.len()).filter(is_apart).collect();
        others[self.sim.rng.below(others.len() as u64) as usize]
    }

    pub(super) fn strike(&mut self, region: usize, lasts: Duration) {
        self.report.faults += 1;
        let other = (region + 1 + self.sim.rng.below(self.places.len() as u64 - 1) as usize) % self.places.len();
        match self.sim.rng.below(16) {
            0 => self.sim.partition(region, other, lasts),
            1 => self.sim.cut(region, other, lasts),
            2 => self.stall(region, lasts),
            3..6 => {
                // Now and then only what the region sends, or only what it is sent, is lost.
                let ways = self.sim.rng.below(5);
                for other in (0..self.places.len()).filter(|&other| other != region) {
                    if ways != 0 {
                        self.sim.cut(region, other, lasts);
                    }
                    if ways != 1 {
                        self.sim.cut(other, region, lasts);
                    }
                }
            }
            6 => self.partition_regions(region, self.in_another_region(region), lasts),
            7 => self.delay_link(other, region, lasts * 2),
            8 => {
                self.delay_link(other, region, lasts * 2);
                self.delay_link(region, other, lasts * 2);
            }
            9 | 10 => self.break_disk(region, DiskFault::ALL[self.sim.rng.below(3) as usize], lasts),
            11 | 12 => self.begin_stop(region, lasts),
            _ => self.crash(region, lasts),
        }
    }

    /// Partitions the regions of two nodes from each other, and from no other region.
    pub(super) fn partition_regions(&mut self, a: usize, b: usize, lasts: Duration) {
        let layout = self.sim.layout;
        for one in layout.nodes_beside(a) {
            layout.nodes_beside(b).for_each(|other| self.sim.partition(one, other, lasts));
        }
    }

    /// One direction of a link delivers nothing for a while, and everything afterwards. The link stays up.
    pub(super) fn delay_link(&mut self, from: usize, to: usize, lasts: Duration) {
        self.sim.note(format_args!("{from} is slow towards {to} for {lasts:?}"));
        self.sim.network.stall(from, to, self.sim.now, self.sim.now + lasts);
    }

    pub(super) fn break_disk(&mut self, index: usize, fault: DiskFault, lasts: Duration) {
        if self.places[index].disk_fault.is_some() || self.places[index].machine.member.is_none() {
            return;
        }
        self.sim.note(format_args!("{index} has a disk fault for {lasts:?}: {fault:?}"));
        self.report.disk_faults += 1;
        self.places[index].break_disk(fault);
        self.sim.after(lasts, Event::Repair { region: index });
    }

    /// Repairs a disk. A node restarts if its disk has failed, and must resume by itself after any other fault.
    pub(super) fn repair_disk(&mut self, index: usize) {
        let Some(fault) = self.places[index].disk_fault else { return };
        self.sim.note(format_args!("{index} has a working disk again"));
        if fault == DiskFault::Fails {
            self.crash(index, self.sim.rng.between(ms(20), ms(500)));
        }
        self.places[index].repair_disk();
    }

    /// Only a disk with a fault may return errors.
    pub(super) fn on_disk_error(&mut self, index: usize, error: &lc_member::Error) {
        match self.places[index].disk_fault {
            Some(_) => self.sim.note(format_args!("{index} cannot write: {error}")),
            None => self.sim.violation("disk", format!("{index}: {error}")),
        }
    }

    /// All frames of a region are late.
    fn stall(&mut self, region: usize, lasts: Duration) {
        self.sim.note(format_args!("{region} is slow for {lasts:?}"));
        for other in (0..self.places.len()).filter(|&other| other != region) {
            self.sim.network.stall(region, other, self.sim.now, self.sim.now + lasts);
        }
    }

    pub(super) fn crash(&mut self, index: usize, lasts: Duration) {
        self.check_alarms(index);
        self.note_executed(index);
        if self.places[index].machine.member.is_none() {
            return;
        }
        let by_power = self.sim.rng.chance(60.0);
        self.places[index].end(&self.sim.rng, by_power);
        self.sim.note(format_args!("{index} ends, by power: {by_power}"));
        for call in std::mem::take(&mut self.sim.calls[index]) {
            match call.about {
                About::Write(write) => self.think_again(write),
                About::Pop(worker) => self.on_worker_lost(worker),
                _ => {}
            }
        }
        self.sim.restart_after(index, lasts);
    }

    /// Ends all faults.
    pub(super) fn heal(&mut self) {
        self.sim.phase = Phase::Settling;
        self.sim.network.calm();
        self.sim.note(format_args!("all is healed"));
        for region in 0..self.places.len() {
            self.repair_disk(region);
            self.sim.plan(ms(1), ClusterEvent::Start { index: region });
        }
    }
}
