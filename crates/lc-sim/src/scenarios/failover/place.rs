//! One region of a world of lost homes: a member when it is alive, its disk always.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use lc_env::Disk;
use lc_policy::Tables;
use lc_store::MemoryStore;

use super::FailoverBug;
use crate::cluster::Machine;
use crate::disk::SimDisk;
use crate::layout::Layout;
use crate::rng::Rng;
use crate::settings::settings;

/// A way in which a disk stops taking writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum DiskFault {
    /// The next sync returns an error. The node must be restarted.
    Fails,
    /// Syncs and flushes do not return.
    Hangs,
    Full,
}

impl DiskFault {
    pub(super) const ALL: [DiskFault; 3] = [DiskFault::Fails, DiskFault::Hangs, DiskFault::Full];
}

pub(super) struct Place {
    pub machine: Machine,
    /// Which version of the catalogue the region knows. The control plane's log keeps it through every crash.
    pub known: usize,
    /// No step is proposed before this time: the answer to the last one is awaited.
    pub proposes_from: Duration,
    /// Whether the member held its lease when it was last looked at.
    pub lease: Option<bool>,
    pub disk_fault: Option<DiskFault>,
    /// True once a stopping node has closed its clients' connections.
    pub is_closed: bool,
    pub block: Option<super::blocking::Block>,
    /// The times during which a seeded bug stops the monotonic clock.
    pub clock_stops: Vec<Range<Duration>>,
    /// How far a fault has set the wall clock off.
    pub jump_ms: i64,
    disk: SimDisk,
    store: MemoryStore,
    skew_ms: i64,
    /// How much the monotonic clock is fast, in parts in a million.
    fast_ppm: i64,
    index: usize,
}

impl Place {
    pub(super) fn new(
        rng: &Rng,
        index: usize,
        layout: Layout,
        tables: &Arc<Tables>,
        bug: Option<FailoverBug>,
    ) -> Place {
        let mut place = Place {
            machine: Machine::new(settings(rng, index, layout)),
            known: 0,
            proposes_from: Duration::ZERO,
            lease: None,
            disk_fault: None,
            is_closed: false,
            block: None,
            clock_stops: Vec::new(),
            jump_ms: 0,
            disk: SimDisk::new(rng.u64()),
            store: MemoryStore::default(),
            skew_ms: rng.below(400) as i64 - 200,
            // Leases hold as long as two clocks differ by less than 1 %.
            fast_ppm: rng.below(9_000) as i64 - 4_500,
            index,
        };
        let in_use = bug.map_or_else(|| tables.clone(), |bug| bug.misread(index, tables));
        place.machine.set_tables(tables.clone(), in_use);
        place
    }

    /// The region hears of a version of the catalogue.
    pub(super) fn learn(
        &mut self,
        known: usize,
        tables: &Arc<Tables>,
        bug: Option<FailoverBug>,
    ) -> Result<(), lc_member::Error> {
        self.known = known;
        let in_use = bug.map_or_else(|| tables.clone(), |bug| bug.misread(self.index, tables));
        self.machine.set_tables(tables.clone(), in_use);
        self.machine.member.as_mut().map_or(Ok(()), |member| member.raise_level(tables.level()))
    }

    pub(super) fn break_disk(&mut self, fault: DiskFault) {
        self.disk_fault = Some(fault);
        match fault {
            DiskFault::Fails => self.disk.fail_sync_after(0),
            DiskFault::Full => self.disk.leave_space(0),
            DiskFault::Hangs => {}
        }
    }

    pub(super) fn repair_disk(&mut self) {
        self.disk_fault = None;
        self.disk.repair();
    }

    /// Starts the member from its disk.
    pub(super) fn start(&mut self, bug: Option<FailoverBug>) -> Result<(), lc_member::Error> {
        self.machine.begin_life();
        self.is_closed = false;
        self.repair_disk();
        self.disk = self.disk.reopen();
        if bug == Some(FailoverBug::FenceForgottenAtStart) {
            // There may be none.
            let _ = self.disk.remove("seals");
        }
        self.machine.open(Arc::new(self.disk.clone()), Arc::new(self.store.clone()))?;
        let level = self.machine.tables.level();
        self.machine.member.as_mut().map_or(Ok(()), |member| member.raise_level(level))
    }

    /// The machine loses power, or only the process ends, perhaps in the middle of a sync.
    pub(super) fn end(&mut self, rng: &Rng, by_power: bool) {
        (self.machine.member, self.block) = (None, None);
        if let Some(job) = self.machine.sync_job.take()
            && rng.chance(70.0)
        {
            self.disk.stop_after(Some(rng.below(8)));
            drop(job.run());
        }
        // A file system that failed stays read-only until the machine restarts.
        match by_power || self.disk.is_read_only() {
            true => self.disk.power_loss(),
            false => self.disk.kill(),
        }
        self.disk.stop_after(None);
    }

    /// The time that the monotonic clock shows.
    pub(super) fn time(&self, now: Duration) -> Duration {
        let stopped = self.clock_stops.iter().map(|stop| now.min(stop.end).saturating_sub(stop.start));
        let now = now.saturating_sub(stopped.sum());
        let gained = now.as_nanos() as i64 / 1_000_000 * self.fast_ppm;
        let shown = Duration::from_nanos((now.as_nanos() as u64).saturating_add_signed(gained));
        shown + Duration::from_secs(1000 * self.index as u64 + 77 * self.machine.life)
    }

    pub(super) fn wall_ms(&self, now: Duration) -> u64 {
        (EPOCH_MS + now.as_millis() as u64).saturating_add_signed(self.skew_ms + self.jump_ms)
    }
}

/// When these worlds begin: 2026-01-01.
const EPOCH_MS: u64 = 1_767_225_600_000;
