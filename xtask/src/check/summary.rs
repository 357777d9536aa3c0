//! The table and the verdict at the end of a check.

use std::time::Duration;

use super::step::{Schedule, Step};
use crate::failure::Failure;
use crate::tally::Tally;

/// One run of one step.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Outcome {
    pub step: &'static str,
    /// The sum of its jobs' times.
    pub took: Duration,
    pub tally: Tally,
}

impl Outcome {
    pub fn passed(&self) -> bool {
        self.tally.failed == 0
    }

    pub fn verdict(&self) -> &'static str {
        if self.passed() { "passed" } else { "failed" }
    }
}

/// Prints the last outcome of each step. The check has passed only if every step has run, and none has failed.
pub(super) fn print(
    steps: &[&Step],
    outcomes: &[Outcome],
    took: Duration,
    commit: Option<&str>,
) -> Result<(), Failure> {
    println!("\n{:<16} {:>8} {:>8} {:>8} {:>8}", "step", "seconds", "passed", "failed", "skipped");
    let (mut total, mut not_run, mut notes) = (Tally::default(), Vec::new(), Vec::new());
    for step in steps {
        let runs: Vec<&Outcome> = outcomes.iter().filter(|outcome| outcome.step == step.name).collect();
        let Some((Outcome { took, tally, .. }, earlier)) = runs.split_last() else {
            not_run.push(step.name);
            continue;
        };
        let mark = match step.schedule {
            Schedule::Alone => "",
            Schedule::Pool => " *",
            Schedule::Background => " **",
        };
        let (name, seconds) = (format!("{}{mark}", step.name), took.as_secs_f64());
        println!("{name:<16} {seconds:>8.0} {:>8} {:>8} {:>8}", tally.passed, tally.failed, tally.skipped);
        total = total.and(tally);
        // What the step printed may be thousands of lines further up.
        notes.extend(tally.failures.iter().map(|failure| format!("{}: {failure}", step.name)));
        if earlier.iter().any(|outcome| !outcome.passed()) {
            notes.push(format!("{}: an earlier run with the same inputs failed", step.name));
        }
    }
    println!("* the sum of its jobs, which run beside others; ** runs beside others at the lowest priority\n");
    notes.iter().for_each(|note| println!("{note}"));
    commit.iter().for_each(|commit| println!("commit {commit}"));
    println!(
        "this run took {:.1} minutes and {} processor seconds\n\n{} passed, {} failed",
        took.as_secs_f64() / 60.0,
        processor_seconds().map_or("unknown".to_owned(), |seconds| seconds.to_string()),
        total.passed,
        total.failed
    );
    match (total.failed, not_run.join(", ")) {
        (0, not_run) if not_run.is_empty() => Ok(()),
        (0, not_run) => Err(Failure::new(format!("not run yet: {not_run}; continue with `check --long --resume`"))),
        (failed, not_run) if not_run.is_empty() => Err(Failure::new(format!("{failed} failed"))),
        (failed, not_run) => Err(Failure::new(format!("{failed} failed; not run: {not_run}"))),
    }
}

/// The user and system time of all processes that this one has waited for.
fn processor_seconds() -> Option<u64> {
    const TICKS_PER_SECOND: u64 = 100;
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let ticks = stat.rsplit_once(") ")?.1.split(' ').skip(13).take(2).map(|field| field.parse::<u64>().ok());
    Some(ticks.sum::<Option<u64>>()? / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::{Duration, Outcome, Tally, print};
    use crate::check::steps::named;

    #[test]
    fn the_check_passes_only_if_the_last_run_of_every_step_has_passed() {
        let steps = ["sim", "model"].map(|name| named(name).expect("a step"));
        let passes = |runs: &[(&'static str, Tally)]| {
            let outcome = |(step, tally)| Outcome { step, took: Duration::ZERO, tally };
            print(&steps, &runs.iter().cloned().map(outcome).collect::<Vec<_>>(), Duration::ZERO, None).is_ok()
        };
        assert!(passes(&[("sim", Tally::passed(1)), ("model", Tally::passed(1))]));
        assert!(!passes(&[("sim", Tally::passed(1))]));
        assert!(!passes(&[("sim", Tally::passed(1)), ("model", Tally::passed(1)), ("sim", Tally::failure())]));
    }
}
