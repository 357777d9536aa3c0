//! One node of a world of placements: a member when it is alive, its disk always.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use lc_core::{Dot, VersionVector};
use lc_crdt::Op;
use lc_env::MemoryDisk;
use lc_journal::Position;
use lc_member::Settings;
use lc_policy::Tables;

use super::PlacementBug;
use super::kept::KeptRows;
use super::plan::{RESTRICTED, tells};
use crate::cluster::Machine;
use crate::layout::Layout;
use crate::rng::Rng;
use crate::settings::{node, settings};

pub(super) struct Place {
    /// The name of its region.
    pub name: String,
    pub machine: Machine,
    pub store: KeptRows,
    /// Which of the plan's versions the machine's tables are.
    pub known: usize,
    /// For each table that this region must not have any more: the entries that may be in its journal, because they came before that was known here.
    pub before: BTreeMap<&'static str, VersionVector>,
    /// The last preparation that the region was ready for.
    pub ready: u64,
    rows_removed: u64,
    incomplete: u64,
    disk: MemoryDisk,
    skew_ms: i64,
    index: usize,
    bodies: (Position, BTreeMap<Dot, usize>),
    /// Entries that came as records and were never in the journal.
    taken_over: VersionVector,
    /// Tables that came here while the world ran: the journal does not have all parts of older entries.
    given: BTreeSet<&'static str>,
}

impl Place {
    pub(super) fn new(rng: &Rng, forgetful: bool, index: usize, layout: Layout, tables: &Arc<Tables>) -> Place {
        let journal_retain_bytes = if forgetful { 4096 << rng.below(4) } else { 4 << 30 };
        let disk = lc_member::DiskBounds { journal_retain_bytes, ..lc_member::DiskBounds::default() };
        let mut place = Place {
            name: layout.region_name_of(index),
            machine: Machine::new(Settings { disk, ..settings(rng, index, layout) }),
            store: KeptRows::default(),
            known: 0,
            before: BTreeMap::new(),
            ready: 0,
            rows_removed: 0,
            incomplete: 0,
            disk: MemoryDisk::new(),
            skew_ms: rng.below(400) as i64 - 200,
            index,
            bodies: (Position::default(), BTreeMap::new()),
            taken_over: VersionVector::new(),
            given: BTreeSet::new(),
        };
        place.learn(0, tables, None);
        place
    }

    /// The region hears of a version of the catalogue.
    pub(super) fn learn(&mut self, known: usize, tables: &Arc<Tables>, bug: Option<PlacementBug>) {
        let applied = self.machine.member.as_ref().map(|member| member.snapshot().applied).unwrap_or_default();
        for table in RESTRICTED {
            if receives(tables, &self.name, table) {
                self.before.remove(table);
                if !holds(tables, &self.name, table) {
                    self.given.insert(table);
                }
                continue;
            }
            self.before.entry(table).or_insert_with(|| applied.clone());
            if bug == Some(PlacementBug::RowsStay) {
                self.store.keep();
            }
        }
        self.known = known;
        self.machine.set_tables(tables.clone(), tables.clone());
    }

    /// The region hears that another one is not part of the cluster any more.
    pub(super) fn part_from(&mut self, region: usize) {
        self.machine.part_from(node(region));
    }

    pub(super) fn knows_of_a_loss(&self) -> bool {
        !self.machine.settings.left.is_empty()
    }

    pub(super) fn holds(&self, table: &str) -> bool {
        holds(&self.machine.tables, &self.name, table)
    }

    /// Whether a table's bytes may be here.
    pub(super) fn receives(&self, table: &str) -> bool {
        receives(&self.machine.tables, &self.name, table)
    }

    /// Whether the region was given this key's table as records.
    pub(super) fn was_given(&self, key: &[u8]) -> bool {
        self.given.iter().any(|table| tells(key, table))
    }

    /// Starts the member from its disk.
    pub(super) fn start(&mut self, bug: Option<PlacementBug>) -> Result<(), lc_member::Error> {
        self.machine.begin_life();
        self.disk = self.disk.reopen();
        self.machine.in_use = match bug {
            Some(PlacementBug::CatalogueForgottenAtStart) if self.machine.life > 1 => Arc::default(),
            _ => self.machine.tables.clone(),
        };
        self.machine.open(Arc::new(self.disk.clone()), Arc::new(self.store.clone()))?;
        // Entries that the crash took come again, and by then it is known which parts may not be kept.
        let applied = self.machine.member.as_ref().map(|member| member.snapshot().applied).unwrap_or_default();
        for before in self.before.values_mut() {
            *before = before.iter().map(|(replica, seq)| (replica, seq.min(applied.get(replica)))).collect();
        }
        Ok(())
    }

    /// The machine loses power; returns whether there was a member.
    pub(super) fn crash(&mut self, rng: &Rng) -> bool {
        self.look_at_bodies();
        let Some(member) = self.machine.member.take() else { return false };
        self.rows_removed += member.counters().rows_removed_elsewhere;
        self.incomplete += member.counters().entries_incomplete;
        if let Some(job) = self.machine.sync_job.take() {
            self.disk.fail_next_sync();
            drop(job.run());
        }
        match rng.chance(50.0) {
            true => self.disk.crash(|_, unsynced| rng.below(unsynced + 1)),
            false => self.disk.crash_scattered(|_, _| rng.chance(50.0)),
        }
        true
    }

    pub(super) fn time(&self, now: Duration) -> Duration {
        now + Duration::from_secs(1000 * self.index as u64 + 77 * self.machine.life)
    }

    pub(super) fn wall_ms(&self, now: Duration) -> u64 {
        (EPOCH_MS + now.as_millis() as u64).saturating_add_signed(self.skew_ms)
    }

    /// Rows that a narrower placement removed, since the world began.
    pub(super) fn rows_removed_in_all(&self) -> u64 {
        self.rows_removed + self.machine.member.as_ref().map_or(0, |member| member.counters().rows_removed_elsewhere)
    }

    /// Writes of a lost region that were taken here without parts that no region had any more, since the world began.
    pub(super) fn incomplete_in_all(&self) -> u64 {
        self.incomplete + self.machine.member.as_ref().map_or(0, |member| member.counters().entries_incomplete)
    }

    /// How many ops of an entry the journal durably has, or had when the region was lost; all of them if the entry came as records.
    pub(super) fn ops_of(&mut self, dot: Dot) -> Option<usize> {
        self.look_at_bodies();
        let ops = |&ops: &usize| if self.given.is_empty() { ops } else { usize::MAX };
        self.bodies.1.get(&dot).map(ops).or_else(|| self.took_over(dot).then_some(usize::MAX))
    }

    /// Whether the region has only records in place of this entry, as of the last look at its journal.
    pub(super) fn took_over(&self, dot: Dot) -> bool {
        self.taken_over.covers(dot) && !self.bodies.1.contains_key(&dot)
    }

    /// Every entry that the journal durably has.
    pub(super) fn dots(&mut self) -> BTreeSet<Dot> {
        self.look_at_bodies();
        self.bodies.1.keys().copied().collect()
    }

    fn look_at_bodies(&mut self) {
        let Some(member) = &self.machine.member else { return };
        let (adopted, durable) = (member.adopted(), member.snapshot().durable);
        self.taken_over = adopted.iter().map(|(replica, seq)| (replica, seq.min(durable.get(replica)))).collect();
        if member.durable() == self.bodies.0 {
            return;
        }
        let entries = self.machine.entries().unwrap_or_default();
        let ops = |ops: &[Op]| ops.iter().filter(|op| !matches!(op, Op::Withheld { .. })).count();
        self.bodies = (member.durable(), entries.iter().map(|entry| (entry.dot, ops(&entry.ops))).collect());
    }
}

/// Whether a region may be sent a table's records.
pub(super) fn receives(tables: &Tables, region: &str, table: &str) -> bool {
    tables.named(table).is_none_or(|table| table.receives(region))
}

/// Whether a region has a table's records, or will have them once it is declared, and answers for them.
pub(super) fn holds(tables: &Tables, region: &str, table: &str) -> bool {
    tables.named(table).is_none_or(|table| table.policy.placement.holds(region))
}

/// When these worlds begin: 2026-01-01.
const EPOCH_MS: u64 = 1_767_225_600_000;
