//! Outages that writes must survive. Each begins in a healthy cluster and lasts until the clients are answered, so
//! healing cannot hide a failover that never happens.

use super::FailoverScenario;
use super::control::FAR;
use super::place::DiskFault;
use super::settling::RECOVER_MAX;
use crate::cluster::ms;

/// A single failure at the primary of a table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Outage {
    Disk(DiskFault),
    /// One region cannot reach the primary's region, and reaches all others.
    Partition,
}

impl FailoverScenario {
    /// Runs one outage in half of the worlds; returns whether the cluster is settled afterwards.
    pub(super) fn survive_outage(&mut self) -> bool {
        let outage = match self.sim.rng.below(8) {
            0 => Outage::Partition,
            number @ 1..4 => Outage::Disk(DiskFault::ALL[number as usize - 1]),
            _ => return true,
        };
        let Some(primary) = self.primary_of(FAR) else { return true };
        self.sim.note(format_args!("outage at {primary}: {outage:?}"));
        self.report.outages += 1;
        let lasts = RECOVER_MAX + ms(1000);
        let (checker, clients): (_, Vec<usize>) = match outage {
            Outage::Disk(fault) => {
                self.break_disk(primary, fault, lasts);
                ("disk outage", (0..self.places.len()).filter(|&node| node != primary).collect())
            }
            Outage::Partition => {
                let apart = self.in_another_region(primary);
                self.partition_regions(primary, apart, lasts);
                ("partition outage", vec![apart])
            }
        };
        // The first writes may come before the failure has any effect.
        let resumed = self.write_until_answered(&clients, checker) && self.write_until_answered(&clients, checker);
        self.heal();
        resumed && self.recover() && self.settle()
    }
}
