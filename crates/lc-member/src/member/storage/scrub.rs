//! Scrubbing: when all rows are hashed again, how fast, and what happens with the result.

use lc_crdt::Digest;
use lc_repl::Time;

use super::scrub_pass::{LAST_ROW, ScrubPass};
use crate::member::Member;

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

impl Member {
    /// Hashes some rows, if it is time.
    pub(crate) fn tick_scrub(&mut self, now: Time) {
        let per_second = self.settings.disk.recount_rows_per_second;
        let routine = self.upkeep.scrub.why == Why::Routine;
        let waits = routine && (per_second == 0 || now.saturating_sub(self.upkeep.scrub.stepped) < STEP_EVERY);
        if self.broken || waits {
            return;
        }
        self.upkeep.scrub.stepped = now;
        if self.records.scrub_pass.is_none() {
            let due = self.upkeep.scrub.begun.is_none_or(|begun| now.saturating_sub(begun) >= EVERY);
            if routine && !due {
                return;
            }
            self.upkeep.scrub.begun = Some(now);
            self.records.scrub_pass = Some(ScrubPass::begin());
        }
        let rows = if routine { (per_second / STEPS_PER_SECOND).max(1) } else { ROWS_AT_ONCE };
        if let Some(sums) = self.scrub_some(rows) {
            self.scrubbed(now, sums);
        }
    }

    /// Whether a repair is waiting for the current scrub.
    pub(crate) fn scrubs_at_once(&self) -> bool {
        self.upkeep.scrub.why != Why::Routine
    }

    /// Starts a scrub at once and at full speed. The repair that requests it ends with it.
    pub(crate) fn scrub_after_repair(&mut self) {
        self.records.scrub_pass = None;
        self.upkeep.scrub.why = Why::Repair;
    }

    /// Hashes some more rows; returns the digest and key count once all rows are hashed.
    fn scrub_some(&mut self, rows: u64) -> Option<(Digest, u64)> {
        let mut recount = self.records.scrub_pass.take()?;
        let (from, mut left, mut size) = (recount.place().to_vec(), rows, 0);
        let mut add = |row: &[u8], value: &bytes::Bytes| {
            recount.add(row, value);
            size += lc_crdt::size_cost(value);
            left = if size < SIZE_AT_ONCE { left - 1 } else { 0 };
            left > 0
        };
        let (scanned, fetches) = lc_store::without_waiting(|| self.records.scan_briefly(&from, LAST_ROW, &mut add));
        if scanned.is_err() && fetches.is_empty() {
            // The store reports unreadable rows. A later scrub scans them again.
            if std::mem::take(&mut self.upkeep.scrub.why) == Why::Repair {
                self.end_repair(Err("some rows of this node cannot be read".to_owned()));
            }
            return None;
        }
        if let Ok(Some(next)) = scanned
            && fetches.is_empty()
        {
            recount.skip_to(next);
            left = 0;
        }
        if left == 0 || !fetches.is_empty() || self.records.is_digest_pending() {
            self.records.scrub_pass = Some(recount);
            return None;
        }
        Some(recount.sums())
    }

    fn scrubbed(&mut self, now: Time, sums: (Digest, u64)) {
        let same = sums == (self.records.digest, self.records.keys);
        self.counters.recounts += 1;
        let why = std::mem::take(&mut self.upkeep.scrub.why);
        self.upkeep.scrub.begun = Some(now);
        match (why, same) {
            (Why::Routine, false) => {
                // Cached rows may be intact while their copy on disk is corrupt.
                self.records.table.forget_clean();
                self.upkeep.scrub.why = Why::Again;
            }
            (Why::Again, false) => {
                self.adopt_sums(sums);
                self.counters.recounts_differed += 1;
                self.counters.alarms += u64::from(self.health.rot(CORRUPT.to_owned()));
            }
            (Why::Repair, _) => {
                if !same {
                    self.counters.recounts_differed += 1;
                    self.adopt_sums(sums);
                }
                self.health.forget_corruption();
                self.end_repair(Ok(()));
            }
            (Why::Routine | Why::Again, true) => {}
        }
    }

    /// Adopts the digest of the actual rows, so that peers notice the corrupt ones.
    fn adopt_sums(&mut self, sums: (Digest, u64)) {
        let region = self.settings.region.clone();
        self.records.scrubbed(&region, sums);
    }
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
