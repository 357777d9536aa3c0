//! Scrubbing: when all rows are hashed again, how fast, and what happens with the result.

use lc_repl::{Time, is_due};

use super::records::Records;
use super::scrub_pass::{LAST_ROW, ScrubPass};
use crate::{Counters, Health, Settings};

/// A member's state of scrubbing.
#[derive(Default)]
pub(crate) struct Scrub {
    begun: Option<Time>,
    stepped: Time,
    why: Why,
}

/// The reason for a scrub.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
enum Why {
    /// The periodic scrub, in small steps.
    #[default]
    Routine,
    /// The last scrub found a different digest. Writes may have replaced the corrupt rows meanwhile.
    Again,
    /// A repair replaced records. The old records may have differed from those that the digest was computed from.
    Repair,
}

impl Scrub {
    /// Whether a repair or a suspicion of corruption is waiting for the current scrub.
    pub(crate) fn has_work(&self) -> bool {
        self.why != Why::Routine
    }

    /// Starts a scrub at once and at full speed. The repair that requests it ends with it.
    pub(crate) fn restart_after_repair(&mut self, records: &mut Records) {
        (records.scrub_pass, self.why) = (None, Why::Repair);
    }

    /// Hashes some rows, if it is time. Returns the outcome of a repair that ends with this step.
    pub(crate) fn step(
        &mut self,
        now: Time,
        settings: &Settings,
        records: &mut Records,
        health: &mut Health,
        counters: &mut Counters,
    ) -> Option<Result<(), String>> {
        let (per_second, routine) = (settings.disk.recount_rows_per_second, self.why == Why::Routine);
        if routine && (per_second == 0 || !is_due(self.stepped, now, STEP_EVERY)) {
            return None;
        }
        self.stepped = now;
        let mut pass = records.scrub_pass.take().or_else(|| {
            let begins = !routine || self.begun.is_none_or(|begun| now.saturating_sub(begun) >= EVERY);
            begins.then(ScrubPass::begin).inspect(|_| self.begun = Some(now))
        })?;
        let rows = if routine { (per_second / STEPS_PER_SECOND).max(1) } else { ROWS_AT_ONCE };
        let Some(is_complete) = hash_rows(records, &mut pass, rows) else {
            // The store reports unreadable rows. A later scrub scans them again.
            let ends_repair = std::mem::take(&mut self.why) == Why::Repair;
            return ends_repair.then(|| Err("some rows of this node cannot be read".to_owned()));
        };
        if !is_complete {
            records.scrub_pass = Some(pass);
            return None;
        }
        let (why, differs) = (std::mem::take(&mut self.why), pass.sums() != (records.digest, records.keys));
        counters.recounts += 1;
        self.begun = Some(now);
        if differs && why == Why::Routine {
            // Cached rows may be intact while their copy on disk is corrupt.
            records.table.forget_clean();
            self.why = Why::Again;
        } else if differs {
            // With the digest of the actual rows, peers notice the corrupt ones.
            records.scrubbed(&settings.region, pass.sums());
            counters.recounts_differed += 1;
            counters.alarms += u64::from(why == Why::Again && health.note_corruption(CORRUPT.to_owned()));
        }
        (why == Why::Repair).then(|| health.forget_corruption()).map(Ok)
    }
}

/// Hashes up to `left` more rows. Returns whether the pass is complete; `None`: some rows cannot be read.
fn hash_rows(records: &Records, pass: &mut ScrubPass, mut left: u64) -> Option<bool> {
    let (from, mut size) = (pass.place().to_vec(), 0);
    let mut add = |row: &[u8], value: &bytes::Bytes| {
        pass.add(row, value);
        size += lc_crdt::size_cost(value);
        left = if size < SIZE_AT_ONCE { left - 1 } else { 0 };
        left > 0
    };
    let (scanned, fetches) = lc_store::without_waiting(|| records.scan_briefly(&from, LAST_ROW, &mut add));
    if !fetches.is_empty() {
        return Some(false);
    }
    let Some(next) = scanned.ok()? else { return Some(left > 0 && !records.is_digest_pending()) };
    pass.skip_to(next);
    Some(false)
}

const CORRUPT: &str = "some records on this node's disk are corrupt; `diverged` lists the differences from other \
    regions, and `lightcone repair` replaces the records with another region's copy";
/// The pause between two scrubs.
const EVERY: Time = Time::from_secs(3600);
const STEP_EVERY: Time = Time::from_millis(100);
const STEPS_PER_SECOND: u64 = 10;
/// Rows that one step of a scrub after a repair hashes: a few milliseconds.
const ROWS_AT_ONCE: u64 = 1500;
/// Any step ends after large values of this many KiB.
const SIZE_AT_ONCE: u64 = 4096;
