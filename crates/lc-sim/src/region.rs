//! One region: a member when it is alive, its disk always.

use std::sync::Arc;
use std::time::Duration;

use lc_core::{NodeId, VersionVector};
use lc_crdt::Merge;
use lc_env::Disk;
use lc_journal::Position;
use lc_member::Settings;
use lc_policy::{Table, Tables};
use lc_store::{FlushJob, Store};

use crate::Bug;
use crate::bug;
use crate::cluster::{Archive, Machine};
use crate::disk::SimDisk;
use crate::mistaken_disk::MistakenDisk;
use crate::rng::Rng;
use crate::store::SimStore;

/// The fault of a wall clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WallClock {
    Right,
    /// Hours ahead or behind, since some moment.
    Off {
        by_ms: i64,
        since: Duration,
    },
    /// The clock shows the time of some moment.
    Frozen {
        at: Duration,
    },
}

pub(crate) struct Region {
    pub node: NodeId,
    pub machine: Machine,
    pub disk: SimDisk,
    pub store: SimStore,
    /// Rows on their way to the store, and the position of the journal that must be durable before they may be there.
    pub flush: Option<(FlushJob<dyn Store>, Position)>,
    /// Until then every operation of its disk takes long.
    pub slow_until: Duration,
    /// Whether the member takes no writes any more, and its restart is under way.
    pub given_up: bool,
    /// How often disk and store had failed when the member started.
    pub failures_at_start: u64,
    /// How far its wall clock is always off, ms; may be negative.
    pub skew_ms: i64,
    /// The wall clock's fault, beside that.
    pub wall: WallClock,
    /// The monotonic clock, which no other region shares: the world's time at its start, the time that it showed then, and how much it is
    /// fast, in parts in a million.
    pub monotonic: (Duration, Duration, i64),
    pub old_disk: Option<(SimDisk, SimStore, Archive)>,
    /// Whether the region has got records by state transfer at some time.
    pub filled: bool,
    /// Every entry that was ever durable here: a crash cannot take it away.
    pub durable: VersionVector,
}

impl Region {
    pub(crate) fn new(settings: Settings, skew_ms: i64, disk_seed: u64) -> Region {
        Region {
            durable: VersionVector::new(),
            node: settings.node,
            machine: Machine::new(settings),
            disk: SimDisk::new(disk_seed),
            store: SimStore::default(),
            flush: None,
            slow_until: Duration::ZERO,
            given_up: false,
            failures_at_start: 0,
            skew_ms,
            wall: WallClock::Right,
            monotonic: (Duration::ZERO, Duration::ZERO, 0),
            old_disk: None,
            filled: false,
        }
    }

    /// Starts the member from its disk.
    pub(crate) fn start(&mut self, bug: Option<Bug>) -> Result<(), lc_member::Error> {
        self.machine.begin_life();
        (self.given_up, self.flush) = (false, None);
        // A machine sets its clock when it starts.
        self.wall = WallClock::Right;
        self.failures_at_start = self.failures();
        self.disk = self.disk.reopen();
        if let Some(bug) = bug {
            bug::falsify_journal(bug, &self.disk, self.machine.life);
            bug::forget_rows(bug, &self.store);
        }
        let disk: Arc<dyn Disk> = match bug {
            Some(bug) => Arc::new(MistakenDisk { disk: self.disk.clone(), bug }),
            None => Arc::new(self.disk.clone()),
        };
        self.machine.in_use = match bug {
            Some(Bug::PolicyForgottenAtStart) if self.machine.life > 1 => Arc::default(),
            _ => misread(self.node, &self.machine.tables, bug),
        };
        self.machine.open(disk, Arc::new(self.store.clone()))?;
        self.note_durable();
        Ok(())
    }

    /// Goes by these tables from now on, also after a restart.
    pub(crate) fn set_tables(&mut self, tables: Arc<Tables>, bug: Option<Bug>) {
        let in_use = misread(self.node, &tables, bug);
        self.machine.set_tables(tables, in_use);
    }

    /// The vector of entries that came as records instead.
    pub(crate) fn adopted(&self) -> VersionVector {
        self.machine.member.as_ref().map(|member| member.adopted().clone()).unwrap_or_default()
    }

    /// Remembers the durable entries, for the time when the member is down.
    pub(crate) fn note_durable(&mut self) {
        if let Some(member) = &self.machine.member {
            self.durable.merge(&member.snapshot().durable);
        }
    }

    /// At the first crash keeps a copy of the disk, at the next puts it in place of the disk, as a restored backup would.
    pub(crate) fn swap_old_disk(&mut self, rng: &Rng) {
        match self.old_disk.take() {
            Some((disk, store, archive)) => (self.disk, self.store, self.machine.archive) = (disk, store, archive),
            None => self.old_disk = Some((self.disk.copy(rng.u64()), self.store.copy(), self.machine.archive.clone())),
        }
    }

    /// Ends the faults of disk and store, and gives back all bytes as they were written.
    pub(crate) fn repair(&mut self) {
        self.disk.repair();
        self.store.repair();
    }

    /// How often disk and store have failed a caller.
    pub(crate) fn failures(&self) -> u64 {
        self.disk.failures() + self.store.failures()
    }

    /// Sets the monotonic clock, as a machine does that starts.
    pub(crate) fn set_monotonic(&mut self, now: Duration, shows: Duration, fast_ppm: i64) {
        self.monotonic = (now, shows, fast_ppm);
    }

    /// The position of the journal up to which the store has everything.
    pub(crate) fn flushed(&self) -> u64 {
        let Some(member) = &self.machine.member else { return 0 };
        member.appended().0 - member.journal_view().unflushed_bytes
    }

    /// The time that the monotonic clock shows.
    pub(crate) fn time(&self, now: Duration) -> Duration {
        let (since, shown, fast_ppm) = self.monotonic;
        let passed = now.saturating_sub(since).as_nanos() as u64;
        let gained = passed as i64 / 1_000 * fast_ppm / 1_000;
        shown + Duration::from_nanos(passed.saturating_add_signed(gained))
    }

    /// The time that the wall clock shows.
    pub(crate) fn wall_ms(&self, now: Duration) -> u64 {
        match self.wall {
            WallClock::Right => self.right_ms(now),
            WallClock::Off { by_ms, .. } => self.right_ms(now).saturating_add_signed(by_ms),
            WallClock::Frozen { at } => self.right_ms(at),
        }
    }

    /// The time that the wall clocks of the region's clients show, which have no fault.
    pub(crate) fn right_ms(&self, now: Duration) -> u64 {
        (EPOCH_MS + now.as_millis() as u64).saturating_add_signed(self.skew_ms)
    }
}

/// The tables as a seeded bug lets this region understand them.
fn misread(node: NodeId, tables: &Arc<Tables>, bug: Option<Bug>) -> Arc<Tables> {
    let changed = |table: &Arc<Table>| {
        let mut table = (**table).clone();
        match bug {
            Some(Bug::RuleMixedUp) if node == NodeId(1) && table.policy.merge == Merge::Max => {
                table.policy.merge = Merge::Min;
            }
            Some(Bug::LedgerKeepsLittle) => table.policy.ledger_bytes_max = 2000,
            _ => {}
        }
        table
    };
    match bug {
        Some(Bug::RuleMixedUp | Bug::LedgerKeepsLittle) => {
            let misread = Tables::new(tables.version, tables.iter().map(changed).collect());
            Arc::new(misread.at_level(tables.level()))
        }
        _ => tables.clone(),
    }
}

/// When simulated worlds begin: 2026-01-01.
pub(crate) const EPOCH_MS: u64 = 1_767_225_600_000;
