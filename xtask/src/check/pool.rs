//! Runs jobs side by side, as many as the processor has time for.
//!
//! Most tests wait, but some compute, and a node that gets no processor time for a second loses its lease. A fixed number
//! of jobs is therefore too few on one machine and too many on another. The pool starts a job while a core has time left.

use std::num::NonZero;
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// The jobs for each core that may run however idle the machine is.
const JOBS_PER_CORE_MAX: usize = 4;
/// A further job starts only while less than this share of the processor time is in use. The rest is for bursts.
const BUSY_MAX: f64 = 0.7;
/// The time over which the load is measured. A job needs about this long to start its servers.
const SAMPLE: Duration = Duration::from_secs(2);

/// Runs `work` for each item, starting in order.
pub(super) fn run<T: Send>(items: Vec<T>, work: impl Fn(T) + Sync) {
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    let (ended, endings) = mpsc::sync_channel(items.len());
    std::thread::scope(|scope| {
        let (mut running, mut since) = (0, Usage::now());
        for item in items {
            loop {
                running -= endings.try_iter().count();
                if may_start(running, cores, Usage::now().busy_since(&since)) {
                    break;
                }
                if since.at.elapsed() >= SAMPLE {
                    since = Usage::now();
                }
                running -= usize::from(endings.recv_timeout(SAMPLE).is_ok());
            }
            (running, since) = (running + 1, Usage::now());
            let (ending, work) = (Ending(ended.clone()), &work);
            scope.spawn(move || {
                let _ending = ending;
                work(item);
            });
        }
    });
}

/// `busy` is `None` while the load since the last start is unknown.
fn may_start(running: usize, cores: usize, busy: Option<f64>) -> bool {
    running <= cores || (running < cores * JOBS_PER_CORE_MAX && busy.is_some_and(|busy| busy < BUSY_MAX))
}

/// Reports the end of a job, also after a panic.
struct Ending(mpsc::SyncSender<()>);

impl Drop for Ending {
    fn drop(&mut self) {
        let _ = self.0.send(());
    }
}

/// The machine's processor time so far, in clock ticks.
struct Usage {
    at: Instant,
    busy: u64,
    total: u64,
}

impl Usage {
    fn now() -> Usage {
        let (busy, total) = ticks(&std::fs::read_to_string("/proc/stat").unwrap_or_default());
        Usage { at: Instant::now(), busy, total }
    }

    fn busy_since(&self, earlier: &Usage) -> Option<f64> {
        let is_known = self.at - earlier.at >= SAMPLE && self.total > earlier.total;
        is_known.then(|| self.busy.saturating_sub(earlier.busy) as f64 / (self.total - earlier.total) as f64)
    }
}

/// The busy and the total ticks in `/proc/stat`. Processes of low priority yield to tests, so their time counts as idle.
fn ticks(stat: &str) -> (u64, u64) {
    let numbers: Vec<u64> = stat.split_whitespace().skip(1).take(8).map_while(|word| word.parse().ok()).collect();
    let [user, low_priority, system, idle, disk_wait, interrupts, soft_interrupts, stolen] = numbers[..] else {
        return (0, 0);
    };
    let busy = user + system + interrupts + soft_interrupts + stolen;
    (busy, busy + low_priority + idle + disk_wait)
}

#[cfg(test)]
mod tests {
    use std::sync::{Barrier, Mutex};

    use super::{may_start, run, ticks};

    #[test]
    fn every_job_runs_once_and_beside_another() {
        let (pair, done) = (Barrier::new(2), Mutex::new(0));
        run((1..=100).collect(), |number: u32| {
            if number <= 2 {
                pair.wait();
            }
            *done.lock().expect("no panic") += number;
        });
        assert_eq!(done.into_inner().expect("no panic"), 5050);
    }

    #[test]
    fn further_jobs_start_only_on_a_machine_that_is_known_to_have_time() {
        assert!(may_start(2, 2, None) && may_start(2, 2, Some(1.0)));
        assert!(may_start(3, 2, Some(0.5)) && !may_start(3, 2, Some(0.9)) && !may_start(3, 2, None));
        assert!(!may_start(8, 2, Some(0.0)));
    }

    #[test]
    fn time_at_a_low_priority_counts_as_idle() {
        assert_eq!(ticks("cpu  10 500 5 80 3 1 1 0 0 0\ncpu0 1 2 3"), (17, 600));
        assert_eq!(ticks(""), (0, 0));
    }
}
