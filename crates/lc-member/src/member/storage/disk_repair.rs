//! Automatic repair of unreadable rows: a scan finds the damage, the store is rebuilt from the readable rows, and the
//! lost records are fetched from another region. All other keys are served meanwhile.
//!
//! ```text
//! healthy -> scan all rows -> flush -> rebuild -> healthy, with keys missing -> state transfer of these -> healthy
//! ```
//!
//! Keys whose rows could not be read are *missing*, not absent ([`crate::member::storage::missing`]). The list of
//! missing keys is flushed together with the rows as of the moment when entries stop being applied to those keys. So a
//! crash between any two steps leaves the correct rows of this replica, except for the missing keys.
//!
//! Table files that could not be opened at startup have been set aside ([`crate::open_records`]). The repair then
//! starts with the flush, and deletes these files once nothing is missing.

use std::sync::Arc;

use lc_core::{NodeId, ReplicaId, Span};
use lc_crdt::{Entry, Op, RowError, Rows, key_span};
use lc_journal::{Damage, Held, Position};
use lc_repl::Time;
use lc_store::FlushJob;
use lc_store::{Gap, Store};
use parking_lot::Mutex;

use super::map_lengths::{MapLengths, put_placeholders};
use super::missing::{Missing, element_span, span_lost_with};
use super::records::{Records, Standing};
use super::salvage::{Lost, Notes, Plan, Sums, keys_of_lost, look, lost_at_opening, rebuild};
use crate::Settings;
use crate::ledger::Ledger;
use crate::log::unreadable_upto;
use crate::member::Member;
use crate::member::failover::rollback::past_discarded;
use crate::member::state_transfer::ranges::{Purpose, Ranges};
use crate::member::state_transfer::{StateTransfer, adopted_bytes};
use crate::placement::Alone;
use crate::watches::Change;

/// A member's state of disk repair.
#[derive(Default)]
pub(crate) struct DiskRepair {
    stage: Stage,
    /// The number of failed reads, and of suspicions, that a scan has followed up.
    seen: u64,
    suspected: u64,
    /// Whether reads have failed since the store was last intact.
    has_failed: bool,
    /// How many failed reads `met_corruption` has reported.
    noted: u64,
    outcome: Arc<Mutex<Option<Outcome>>>,
    lost: Lost,
    /// Gaps found at startup, until the store is rebuilt. Readable rows in them may be older than the lost ones.
    known: Vec<Gap>,
    /// The store's checkpoint once the current flush has succeeded.
    flushed: Standing,
    /// The list of missing keys in that flush.
    flushed_missing: Missing,
    now: Time,
    again_at: Time,
    trouble: Option<String>,
    /// Since when no node can supply the missing records.
    without_source_since: Option<Time>,
    /// How many keys the rebuilt store lacks.
    keys_missing: u64,
    /// `Records::misses` when the transfer of the missing records began.
    misses: u64,
    /// Whether a flush has failed on unreadable rows in a removed range, and no scan has located them yet.
    pub(super) blocks_flush: bool,
    /// Files that could not be opened and were set aside, with their sizes.
    aside: Vec<(String, u64)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Stage {
    #[default]
    Healthy,
    /// All rows are to be scanned.
    Look,
    Looking,
    /// The list of missing keys is to be written with everything else.
    Flush,
    Flushing,
    Rebuild,
    Rebuilding,
    /// Files that were set aside are being deleted.
    Dropping,
}

/// The outcome of a repair job.
enum Outcome {
    Looked(Result<Lost, lc_store::Error>),
    Rebuilt(Result<Sums, lc_store::Error>),
    Dropped(Result<(), lc_store::Error>),
}

impl DiskRepair {
    /// The rebuild skips the gaps, so it would also drop the rows that the next flush writes into them.
    pub(super) fn list_unflushed_rows(&self, records: &mut Records) {
        if !matches!(self.stage, Stage::Flush | Stage::Flushing | Stage::Rebuild) {
            return;
        }
        let mut spans = Vec::new();
        for gap in &self.lost.gaps {
            let unlisted = records.table.unflushed_in(gap).filter(|row| !records.missing.has_row(row));
            spans.extend(unlisted.filter_map(|row| span_lost_with(row, gap)));
        }
        if !spans.is_empty() {
            records.miss(spans);
        }
    }

    /// Starts from the damage that opening the store found. Keys that may lack rows are missing from now on.
    pub(crate) fn open(records: &mut Records) -> Result<DiskRepair, lc_store::Error> {
        let store = records.table.store().clone();
        let mut repairing =
            DiskRepair { aside: store.aside().files, keys_missing: keys_of_lost(&*store), ..DiskRepair::default() };
        if let Some(lost) = lost_at_opening(&*store)? {
            lost.mark(records);
            repairing.known.clone_from(&store.aside().gaps);
            (repairing.lost, repairing.stage, repairing.has_failed) = (lost, Stage::Flush, true);
        }
        Ok(repairing)
    }

    /// Whether records are missing, and no node could supply them during all of `period`.
    pub(crate) fn has_lacked_source(&self, now: Time, period: Time) -> bool {
        self.without_source_since.is_some_and(|since| now.saturating_sub(since) >= period)
    }

    /// How many gaps among the rows were found when the store was opened.
    pub(crate) fn gaps_at_opening(&self) -> u64 {
        self.lost.gaps.len() as u64
    }

    /// The number of files that were set aside, and their size.
    pub(crate) fn put_aside(&self) -> (u64, u64) {
        (self.aside.len() as u64, self.aside.iter().map(|(_, bytes)| bytes).sum())
    }

    /// Whether a read has failed because of corruption since the last call.
    pub(crate) fn met_corruption(&mut self, records: &Records) -> bool {
        let failed = records.table.store().corrupt_reads();
        let met = failed > self.noted;
        self.noted = failed;
        met
    }

    /// Whether the store is about to be rebuilt, so that no state transfer may run.
    pub(crate) fn is_rebuilding(&self) -> bool {
        match self.stage {
            Stage::Healthy | Stage::Dropping => false,
            // A state transfer may run until the next attempt, because the repair may be waiting for it to end.
            Stage::Look => self.now >= self.again_at,
            _ => true,
        }
    }

    pub(crate) fn wants_flush(&self) -> bool {
        self.stage == Stage::Flush
    }

    /// Records the start of a flush of all dirty rows.
    pub(crate) fn on_flush_begin(&mut self, records: &Records, standing: &Standing) {
        match self.stage {
            Stage::Flush => self.stage = Stage::Flushing,
            Stage::Flushing | Stage::Rebuild => {}
            _ => return,
        }
        self.flushed = standing.clone();
        self.flushed_missing = records.missing.clone();
    }

    /// Whether the current job is a repair job rather than a flush.
    pub(crate) fn has_worked(&self) -> bool {
        matches!(self.stage, Stage::Looking | Stage::Rebuilding | Stage::Dropping)
    }

    /// Retries from this step after a delay. No error means that the disk had no space.
    fn retry(&mut self, stage: Stage, error: Option<&lc_store::Error>) {
        self.stage = stage;
        self.again_at = self.now + AGAIN_AFTER;
        self.trouble =
            Some(error.map_or_else(
                || "the disk has no space for a second copy of the records".to_owned(),
                ToString::to_string,
            ));
    }

    /// Remembers which records are missing when a transfer begins, so that it does not count later losses as repaired.
    pub(crate) fn count_misses(&mut self, records: &Records) {
        self.misses = records.misses;
    }
}

/// Disk repair as operators see it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DiskRepairView {
    /// A description of the current step.
    pub doing: &'static str,
    /// Ranges of missing keys.
    pub ranges: usize,
    /// Keys that were lost there; 0 until the store was rebuilt without them.
    pub keys: u64,
    /// The problem that blocks the repair, if any.
    pub trouble: Option<String>,
}

/// Applies an entry, except to missing keys, whose replacement records will include it. During the transfer of those
/// records the entry is applied to missing keys too, as in a manual repair: records sent before the entry lack it, and
/// records sent after it overwrite its effect. A key or an element that cannot be read is missing from now on.
pub(crate) fn apply_readable(records: &mut Records, ranges: &Ranges, entry: &Entry) -> Result<(), RowError> {
    apply_ops_readable(records, ranges, entry, &entry.ops)
}

/// Like [`apply_readable`], for some of the entry's ops.
pub(crate) fn apply_ops_readable(
    records: &mut Records,
    ranges: &Ranges,
    entry: &Entry,
    ops: &[Op],
) -> Result<(), RowError> {
    ops.iter()
        .try_for_each(|op| change_readable(records, ranges, op, |rows| ranges.apply_op(rows, entry, op)).map(drop))
}

/// Like [`apply_readable`], for one op or a slice of it, which `change` applies. `None` if its key is missing.
#[inline]
pub(crate) fn change_readable<T>(
    records: &mut Records,
    ranges: &Ranges,
    op: &Op,
    change: impl FnOnce(&mut dyn Rows) -> Result<T, RowError>,
) -> Result<Option<T>, RowError> {
    let is_missing = records.missing.has_target_of(op);
    if is_missing && !is_applied_to_missing(records, ranges, op) {
        records.touched(op.key().map(AsRef::as_ref));
        op.key().into_iter().for_each(|key| records.watches.changed(key, Change::Noticeable));
        if matches!(op, Op::Clear { .. }) {
            // This node cannot tell which missing keys the clear removes, so all keys become missing. Few records
            // are left to fetch after a clear.
            records.miss([Span::all()]);
        } else if let Some(key) = deleted_partial_map(records, op) {
            records.miss([key_span(key)]);
        }
        return Ok(None);
    }
    let (failed_before, digest_before) = (records.table.store().corrupt_reads(), records.digest);
    records.filling = is_missing;
    let outcome = change(records);
    records.filling = false;
    if outcome.is_ok() || records.table.store().corrupt_reads() == failed_before {
        return outcome.map(Some);
    }
    match (op.key(), element_span(op)) {
        // If the element has changed, it is the head that could not be read.
        (Some(key), Some(_)) if records.digest != digest_before => put_placeholders(records, &[key.to_vec()]),
        (_, Some(element)) => records.miss([element]),
        (key, None) => records.miss([key.map_or_else(Span::all, |key| key_span(key))]),
    }
    Ok(None)
}

/// Whether [`apply_readable`] applies an op although its key is missing.
pub(crate) fn is_applied_to_missing(records: &Records, ranges: &Ranges, op: &Op) -> bool {
    // After a rollback all rows are readable, and deleting a map is faster than replacing it.
    records.missing.has_target_of(op)
        && (applies_all_ops(records, ranges) || records.rolled_back && deleted_partial_map(records, op).is_some())
}

/// Whether every op is applied, also to missing keys. No transfer would bring its effect on a table that only this node
/// stores, whose rows a rollback leaves in place.
fn applies_all_ops(records: &Records, ranges: &Ranges) -> bool {
    is_fetching_missing(ranges) || records.rolled_back && ranges.has_tables_alone()
}

pub(crate) fn is_fetching_missing(ranges: &Ranges) -> bool {
    ranges.progress().is_some_and(|(purpose, _)| matches!(purpose, Purpose::RepairDisk(_)))
}

/// Whether [`apply_readable`] deletes no key for a clear, and has all records fetched instead.
pub(crate) fn clear_marks_all_missing(records: &Records, ranges: &Ranges) -> bool {
    !records.missing.is_empty() && !applies_all_ops(records, ranges)
}

/// The key of an op on missing elements that also changes the rest of their map.
fn deleted_partial_map<'a>(records: &Records, op: &'a Op) -> Option<&'a [u8]> {
    let (Op::Delete { key, .. } | Op::RemoveSpan { key, .. }) = op else { return None };
    (!records.missing.has_whole(key)).then_some(key.as_ref())
}

impl StateTransfer {
    /// Whether all of this node's local metadata is known without reading the store.
    fn knows_own_notes(&self) -> bool {
        self.is_even() && !self.ranges.has_doubts() && self.ranges.progress().is_none()
    }

    fn own_notes(&self, records: &Records) -> Notes {
        let adopted = &self.adopted;
        Notes { adopted: (!adopted.is_empty()).then(|| adopted_bytes(adopted)), missing: records.missing.clone() }
    }
}

impl Member {
    /// The disk repair in progress; `None` if all records can be read.
    pub fn disk_repair_view(&self) -> Option<DiskRepairView> {
        let doing = match self.upkeep.disk_repair.stage {
            // Records that are missing after a rollback are not a disk fault.
            Stage::Healthy | Stage::Dropping if self.records.missing.is_empty() || self.records.rolled_back => {
                return None;
            }
            Stage::Healthy | Stage::Dropping => "fetching the lost records from another region",
            Stage::Look | Stage::Looking => "scanning for unreadable records",
            Stage::Flush | Stage::Flushing => "flushing records from memory",
            Stage::Rebuild | Stage::Rebuilding => "rebuilding the record store from its readable records",
        };
        let (ranges, keys) = (self.records.missing.spans().len(), self.upkeep.disk_repair.keys_missing);
        Some(DiskRepairView { doing, ranges, keys, trouble: self.upkeep.disk_repair.trouble.clone() })
    }

    /// Files of the record store that could not be opened and were set aside, with their sizes. They are deleted once
    /// nothing is missing.
    pub fn put_aside(&self) -> &[(String, u64)] {
        &self.upkeep.disk_repair.aside
    }

    /// Starts a disk repair if any read has failed, including a client's.
    pub(crate) fn check_for_corruption(&mut self, now: Time) {
        let repair = &mut self.upkeep.disk_repair;
        repair.now = now;
        self.records.alone = self.settings.peers.is_empty();
        let store = self.records.table.store();
        let (failed, suspicions) = (store.corrupt_reads(), store.suspicions());
        let met = failed > repair.seen || suspicions > repair.suspected || self.records.has_placeholders;
        if repair.stage != Stage::Healthy || !met || now < repair.again_at || self.health.writable().is_err() {
            return;
        }
        repair.stage = Stage::Look;
        self.counters.alarms += u64::from(failed > repair.seen);
        self.report_corruption();
    }

    /// Starts a disk repair at once, or restarts it, because no flush can succeed before the damage is located.
    pub(crate) fn scan_for_corruption(&mut self) {
        let repair = &mut self.upkeep.disk_repair;
        self.counters.alarms += u64::from(repair.stage == Stage::Healthy);
        (repair.stage, repair.again_at, repair.blocks_flush) = (Stage::Look, repair.now, true);
        self.report_corruption();
    }

    /// The next step of the repair that needs exclusive use of the store, as a job that runs like a flush.
    pub(crate) fn begin_disk_repair_job(&mut self) -> Option<FlushJob<dyn Store>> {
        let repair = &mut self.upkeep.disk_repair;
        if repair.now < repair.again_at {
            return None;
        }
        let outcome = repair.outcome.clone();
        match repair.stage {
            Stage::Look => {
                let store = self.records.table.store();
                let (failed, suspicions) = (store.corrupt_reads(), store.suspicions());
                let known = repair.known.clone();
                let work = move |store: &dyn Store| *outcome.lock() = Some(Outcome::Looked(look(store, &known)));
                let job = self.records.table.begin_work(0, Box::new(work))?;
                repair.has_failed |= failed > repair.seen || self.records.has_placeholders;
                (repair.seen, repair.suspected, repair.stage) = (failed, suspicions, Stage::Looking);
                Some(job)
            }
            Stage::Rebuild => {
                let maps = match MapLengths::begin(&mut self.records, repair.flushed_missing.partial_maps()) {
                    Ok(maps) => maps,
                    Err(error) => {
                        self.upkeep.disk_repair.retry(Stage::Look, Some(&error));
                        return None;
                    }
                };
                let plan = Plan {
                    lost: repair.lost.clone(),
                    missing: repair.flushed_missing.clone(),
                    maps,
                    standing: repair.flushed.clone(),
                    // During a state transfer only a part of the ledger can be lost, at startup. The rest of it is copied then.
                    notes: (repair.lost.own && self.state_transfer.knows_own_notes())
                        .then(|| self.state_transfer.own_notes(&self.records)),
                };
                let bytes = usize::try_from(self.records.table.store().approximate_bytes()).unwrap_or(usize::MAX);
                let work = move |store: &dyn Store| *outcome.lock() = Some(Outcome::Rebuilt(rebuild(store, &plan)));
                let job = self.records.table.begin_work(bytes, Box::new(work))?;
                self.upkeep.disk_repair.stage = Stage::Rebuilding;
                Some(job)
            }
            Stage::Healthy if !repair.aside.is_empty() && self.records.missing.is_empty() => {
                let work = move |store: &dyn Store| *outcome.lock() = Some(Outcome::Dropped(store.drop_aside()));
                let job = self.records.table.begin_work(0, Box::new(work))?;
                repair.stage = Stage::Dropping;
                Some(job)
            }
            _ => None,
        }
    }

    /// Advances to the next step after a successful job or flush.
    pub(crate) fn advance_disk_repair(&mut self) -> Result<(), crate::Error> {
        let outcome = self.upkeep.disk_repair.outcome.lock().take();
        match (self.upkeep.disk_repair.stage, outcome) {
            (Stage::Looking, Some(Outcome::Looked(Ok(lost)))) => self.looked(lost),
            (Stage::Looking, Some(Outcome::Looked(Err(error)))) => {
                self.upkeep.disk_repair.retry(Stage::Look, Some(&error))
            }
            (Stage::Looking, _) => self.upkeep.disk_repair.retry(Stage::Look, None),
            (Stage::Flushing, _) => self.upkeep.disk_repair.stage = Stage::Rebuild,
            (Stage::Rebuilding, Some(Outcome::Rebuilt(Ok(sums)))) => return self.rebuilt(&sums),
            // More rows have become unreadable since the scan.
            (Stage::Rebuilding, Some(Outcome::Rebuilt(Err(error @ lc_store::Error::Corrupt { .. })))) => {
                self.upkeep.disk_repair.retry(Stage::Look, Some(&error));
            }
            (Stage::Rebuilding, Some(Outcome::Rebuilt(Err(error @ lc_store::Error::Engine { .. })))) => {
                // The store's rows are unknown until it is reopened.
                self.health.fail(format!("record store: {error}"));
                return Err(error.into());
            }
            (Stage::Rebuilding, Some(Outcome::Rebuilt(Err(error)))) => {
                self.upkeep.disk_repair.retry(Stage::Rebuild, Some(&error))
            }
            (Stage::Rebuilding, _) => self.upkeep.disk_repair.retry(Stage::Rebuild, None),
            (Stage::Dropping, outcome) => {
                self.upkeep.disk_repair.stage = Stage::Healthy;
                match outcome {
                    Some(Outcome::Dropped(Ok(()))) => self.upkeep.disk_repair.aside.clear(),
                    _ => self.upkeep.disk_repair.again_at = self.upkeep.disk_repair.now + LOOK_AGAIN_AFTER,
                }
            }
            _ => {}
        }
        self.report_corruption();
        Ok(())
    }

    fn looked(&mut self, lost: Lost) {
        self.upkeep.disk_repair.trouble = None;
        self.upkeep.disk_repair.blocks_flush = false;
        if lost.gaps.is_empty() && !self.upkeep.disk_repair.has_failed {
            // Something other than unreadable rows had stopped the engine.
            self.upkeep.disk_repair.stage = Stage::Healthy;
            self.upkeep.disk_repair.again_at = self.upkeep.disk_repair.now + SUSPICION_AFTER;
            return;
        }
        if lost.own && !self.state_transfer.knows_own_notes() {
            // The repair waits for the end of the state transfer.
            self.upkeep.disk_repair.stage = Stage::Look;
            self.upkeep.disk_repair.again_at = self.upkeep.disk_repair.now + LOOK_AGAIN_AFTER;
            self.upkeep.disk_repair.trouble = Some(STUCK.to_owned());
            return;
        }
        self.counters.unreadable_stretches += lost.gaps.len() as u64;
        lost.mark(&mut self.records);
        // The keys with rows in the gaps are listed as missing in the same flush that skips the gaps.
        self.records.table.set_unreadable(lost.gaps.clone());
        self.upkeep.disk_repair.lost = lost;
        self.upkeep.disk_repair.stage = Stage::Flush;
    }

    fn rebuilt(&mut self, sums: &Sums) -> Result<(), crate::Error> {
        let was = (self.upkeep.disk_repair.flushed.digest, self.upkeep.disk_repair.flushed.keys);
        self.upkeep.disk_repair.keys_missing += was.1.saturating_sub(sums.keys);
        let region = self.settings.region.clone();
        self.records.rebuilt(&region, was, (sums.digest, sums.keys));
        sums.maps.correct(&mut self.records)?;
        if self.upkeep.disk_repair.lost.own {
            // The rebuilt store lacks a part of the conflict ledger, or all of it.
            self.ledger = Ledger::open(&self.records.table)?;
        }
        self.counters.rebuilds += 1;
        let store = self.records.table.store();
        (self.upkeep.disk_repair.seen, self.upkeep.disk_repair.suspected) = (store.corrupt_reads(), store.suspicions());
        self.upkeep.disk_repair.has_failed = false;
        self.upkeep.disk_repair.lost = Lost::default();
        self.upkeep.disk_repair.known.clear();
        self.records.table.set_unreadable(Vec::new());
        self.upkeep.disk_repair.stage = Stage::Healthy;
        self.upkeep.disk_repair.again_at = self.upkeep.disk_repair.now + AGAIN_AFTER;
        self.report_corruption();
        Ok(())
    }

    /// Starts fetching the missing records from another region; returns whether there are any.
    pub(crate) fn fetch_missing(&mut self, now: Time) -> bool {
        let awaits_scan = self.upkeep.disk_repair.stage == Stage::Look || self.records.has_placeholders;
        let since = self.upkeep.disk_repair.without_source_since.take();
        if self.records.missing.is_empty() || self.upkeep.disk_repair.is_rebuilding() || awaits_scan {
            return !self.records.missing.is_empty();
        }
        let sources = self.sources_of_missing();
        self.upkeep.disk_repair.trouble = sources.is_empty().then(|| why_nobody(&self.settings));
        self.upkeep.disk_repair.without_source_since = sources.is_empty().then(|| since.unwrap_or(now));
        if !sources.is_empty() {
            self.upkeep.disk_repair.misses = self.records.misses;
            self.begin_filling(now, Purpose::RepairDisk(self.records.missing.spans().to_vec()), sources);
        }
        self.report_corruption();
        true
    }

    /// The reachable nodes that can supply the missing records.
    pub(crate) fn sources_of_missing(&self) -> Vec<NodeId> {
        let peers = self.replicator.sources();
        // Where the missing keys are known, a region with their tables is enough.
        let keys = self.records.missing.keys().filter(|_| !self.tables.restricted().is_empty());
        let sources = match keys.filter(|keys| !keys.is_empty()) {
            // A rollback without the journal, as after a restore, cannot tell the keys. The rows of the tables that only
            // this region stores are readable and stay, because no failover has replaced their primary.
            None if self.records.rolled_back && self.settings.has_something_alone(&self.tables) => {
                let here = &self.settings.region;
                let alone = Alone::of(&self.tables, here, self.settings.regions());
                peers.into_iter().filter(|&node| alone.can_refill_others(self.region_of(node), here)).collect()
            }
            None => self.settings.holders_of_all(&self.tables, &peers),
            Some(keys) => {
                let has = |node: &NodeId| keys.iter().all(|key| self.tables.may_hold(self.region_of(*node), key));
                peers.into_iter().filter(has).collect()
            }
        };
        past_discarded(&self.tables, &self.replicator, sources)
    }

    /// The missing records of these ranges have arrived. More may be missing by now.
    pub(crate) fn finish_disk_repair(&mut self, spans: &[Span], bytes: u64) {
        self.counters.mended_bytes += bytes;
        let more = self.records.misses != self.upkeep.disk_repair.misses;
        let whole = !more && self.records.missing.spans().iter().all(|span| spans.binary_search(span).is_ok());
        if !whole || self.records.has_placeholders || self.upkeep.disk_repair.stage != Stage::Healthy {
            return;
        }
        self.records.miss_nothing();
        self.counters.disk_repairs += 1;
        self.counters.mended_keys += std::mem::take(&mut self.upkeep.disk_repair.keys_missing);
        self.health.forget_corruption();
    }

    /// Parts of the journal were unreadable at startup. The rows include the entries of these parts, so nothing is
    /// lost. Peers get a state transfer instead of any entries that may have been there.
    pub(crate) fn begin_with_damage(&mut self, damage: &[Damage], held: &Held) {
        let Some(first) = damage.first() else { return };
        self.counters.journal_read_errors += damage.len() as u64;
        self.counters.alarms += u64::from(self.health.damage(first.to_string()));
        held.upto.iter().for_each(|(&replica, &seq)| self.state_transfer.adopted.raise(ReplicaId(replica), seq));
    }

    /// A part of the journal is unreadable. This node reports to its peers that it has no entries up to the end of that
    /// part, so they fetch them from another region or use state transfer instead of waiting forever. A restart clears
    /// this.
    pub(crate) fn pass_over_damage(&mut self, now: Time, at: Position) {
        let upto = unreadable_upto(&self.write_path.journal, at, self.replicator.applied());
        let more: Vec<(ReplicaId, u64)> =
            upto.iter().filter(|&(replica, seq)| seq > self.state_transfer.adopted.get(replica)).collect();
        if more.is_empty() {
            return;
        }
        more.into_iter().for_each(|(replica, seq)| self.state_transfer.adopted.raise(replica, seq));
        self.report_journal(now);
    }

    /// Reports unreadable records, and the progress of their repair, to operators.
    fn report_corruption(&mut self) {
        let Some(view) = self.disk_repair_view() else {
            self.health.forget_corruption();
            return;
        };
        let lost = match view.keys {
            0 => String::new(),
            keys => format!(" ({keys} keys in {} ranges)", view.ranges),
        };
        let trouble = view.trouble.map(|why| format!(": {why}")).unwrap_or_default();
        let _ = self
            .health
            .note_corruption(format!("some records on this node's disk cannot be read{lost}; {}{trouble}", view.doing));
    }
}

const AGAIN_AFTER: Time = Time::from_secs(10);
const LOOK_AGAIN_AFTER: Time = Time::from_secs(60);
/// The pause after a scan that found all rows readable: such scans should be rare.
const SUSPICION_AFTER: Time = Time::from_secs(600);
const STUCK: &str = "this node's local metadata became unreadable during a state transfer; start the node with an \
    empty data directory and reinitialize it with `lightcone region reinitialize-node`";
const ALONE: &str = "no other region has them; the node serves the remaining records, and the lost records can only be \
    restored from a backup";

fn why_nobody(settings: &Settings) -> String {
    let alone = settings.peers.is_empty();
    if alone { ALONE.to_owned() } else { "no reachable region stores all of this region's tables".to_owned() }
}
