//! Size-tiered compaction: merges neighbouring runs, and rewrites runs that have an older data key.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::run::{Run, RunInfo};
use super::scan::Scan;
use super::{Shared, failed};
use crate::Error;

/// What the compaction threads know of each other.
#[derive(Default)]
pub(super) struct Schedule {
    /// The runs that are being merged.
    pub busy: Vec<u64>,
    /// The runs of a merge that met corruption. They are left alone until the store is rebuilt.
    pub damaged: Vec<u64>,
    pub is_closing: bool,
}

impl Shared {
    /// The loop of a compaction thread. There are two, so that a long merge does not hold up those of new runs.
    pub(super) fn compact_until_closed(&self) {
        loop {
            let outcome = self.compact_once();
            let mut schedule = self.schedule.lock();
            if schedule.is_closing {
                return;
            }
            match outcome {
                Ok(true) => {}
                Ok(false) => _ = self.wake.wait_for(&mut schedule, IDLE),
                Err(_) => _ = self.wake.wait_while_for(&mut schedule, |schedule| !schedule.is_closing, RETRY),
            }
        }
    }

    /// Returns whether there was work.
    fn compact_once(&self) -> Result<bool, Error> {
        let Some(_merging) = self.merging.try_read().filter(|_| !self.is_interrupted()) else { return Ok(false) };
        let space = self.disk.free_space().map_err(failed("measure the free space"))?;
        let (runs, chosen) = {
            let mut schedule = self.schedule.lock();
            let runs = self.runs();
            let is_free = |number| !schedule.busy.contains(&number) && !schedule.damaged.contains(&number);
            let infos: Vec<_> = runs.iter().map(|run| is_free(run.info.number).then_some(run.info)).collect();
            // The journal needs space meanwhile.
            let Some(chosen) = choose(&infos, self.keys.current(), space / 4 * 3) else { return Ok(false) };
            schedule.busy.extend(runs[chosen.clone()].iter().map(|run| run.info.number));
            (runs, chosen)
        };
        let inputs = &runs[chosen.clone()];
        let outcome = self.merge(inputs, chosen.end == runs.len(), true);
        let numbers: Vec<u64> = inputs.iter().map(|run| run.info.number).collect();
        let mut schedule = self.schedule.lock();
        schedule.busy.retain(|number| !numbers.contains(number));
        if matches!(outcome, Err(Error::Corrupt { .. })) {
            schedule.damaged.extend(numbers);
            self.suspicions.fetch_add(1, Ordering::Relaxed);
        }
        outcome.map(|()| true)
    }

    /// Replaces neighbouring runs by one. Tombstones are dropped if the inputs include the oldest run.
    pub(super) fn merge(&self, inputs: &[Arc<Run>], has_oldest: bool, may_stop: bool) -> Result<(), Error> {
        let merged = self.write_run(true, &mut |sink| {
            for row in Scan::new(inputs, b"", None, false, None) {
                if may_stop && self.is_interrupted() {
                    return Err(Error::Passing { doing: "compact rows", why: "interrupted".to_owned() });
                }
                let (key, value) = row?;
                if value.is_some() || !has_oldest {
                    sink(&key, value.as_deref())?;
                }
            }
            Ok(())
        })?;
        self.replace(inputs, merged)
    }

    /// Runs `work` while no background merge runs. Merges that are under way are cancelled.
    pub(super) fn without_compaction<T>(&self, work: impl FnOnce() -> T) -> T {
        self.interruptions.fetch_add(1, Ordering::Relaxed);
        let _alone = self.merging.write();
        self.interruptions.fetch_sub(1, Ordering::Relaxed);
        work()
    }

    /// Every read pays for each run, so a commit waits for a merge that has fallen far behind.
    pub(super) fn wait_for_compaction(&self) {
        for _ in 0..COMMIT_WAITS_MAX {
            if self.runs().len() < RUNS_MAX || self.schedule.lock().busy.is_empty() {
                return;
            }
            lc_env::pause(COMMIT_WAIT);
        }
    }

    fn is_interrupted(&self) -> bool {
        self.interruptions.load(Ordering::Relaxed) > 0
    }
}

/// The runs to merge next. `runs` are ordered from the newest to the oldest; `None` stands for an unavailable one.
fn choose(runs: &[Option<RunInfo>], current_key: u32, spare_bytes: u64) -> Option<Range<usize>> {
    let (mut chosen, mut bytes, mut tombstones, mut start) = (None, 0, 0, 0);
    for (at, run) in runs.iter().enumerate() {
        let Some(run) = run else {
            (bytes, tombstones, start) = (0, 0, at + 1);
            continue;
        };
        // A run is rewritten once the newer ones have reached its size, or have removed many of its rows.
        let is_outgrown = at - start + 1 >= MERGED_RUNS_MIN && run.bytes() <= bytes;
        let is_oldest = at + 1 == runs.len();
        let has_garbage = is_oldest && tombstones > 0 && tombstones >= run.entries / GARBAGE_PART;
        (bytes, tombstones) = (bytes + run.bytes(), tombstones + run.tombstones);
        let is_crowded = at - start + 1 == CROWDED_RUNS && chosen.is_none();
        if (is_outgrown || has_garbage || is_crowded) && bytes <= spare_bytes {
            chosen = Some(start..at + 1);
        }
    }
    let is_stale =
        |run: &Option<RunInfo>| run.is_some_and(|run| run.key() != current_key && run.bytes() <= spare_bytes);
    chosen.or_else(|| runs.iter().position(is_stale).map(|at| at..at + 1))
}

const MERGED_RUNS_MIN: usize = 4;
/// This many neighbours are merged whatever their sizes.
const CROWDED_RUNS: usize = 16;
const GARBAGE_PART: u64 = 4;
const RUNS_MAX: usize = 32;
const COMMIT_WAIT: Duration = Duration::from_millis(5);
/// Ten seconds.
const COMMIT_WAITS_MAX: u32 = 2000;
/// Commits wake the threads, but a new data key does not.
const IDLE: Duration = Duration::from_millis(500);
const RETRY: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::super::block::Place;
    use super::{RunInfo, choose};

    fn run(bytes: u64, tombstones: u64) -> Option<RunInfo> {
        let mut header = [0; 16];
        header[0] = 1;
        Some(RunInfo { number: 0, header, root: Place { offset: bytes, bytes: 0 }, entries: bytes, tombstones })
    }

    #[test]
    fn equal_commits_leave_few_runs_and_rewrite_each_row_a_few_times() {
        let (mut runs, mut written, mut runs_max) = (Vec::new(), 0, 0);
        for _ in 0..10_000 {
            runs.insert(0, run(1, 0));
            while let Some(chosen) = choose(&runs, 1, u64::MAX) {
                let bytes = runs.drain(chosen.clone()).flatten().map(|run| run.bytes()).sum();
                runs.insert(chosen.start, run(bytes, 0));
                written += bytes;
            }
            runs_max = runs_max.max(runs.len());
        }
        assert!(runs_max <= 14 && written <= 10 * 10_000, "{runs_max} runs, {written} bytes");
    }

    #[test]
    fn removals_and_a_new_key_cause_a_merge_only_if_it_fits_and_its_runs_are_available() {
        assert_eq!(choose(&[run(30, 30), run(100, 0)], 1, 1000), Some(0..2));
        assert_eq!(choose(&[run(30, 30), run(100, 0)], 1, 100), None);
        assert_eq!(choose(&[run(30, 30), None, run(100, 0)], 1, 1000), None);
        assert_eq!(choose(&[None, run(100, 0)], 2, 1000), Some(1..2));
        assert_eq!(choose(&[None, run(100, 0)], 2, 99), None);
    }
}
