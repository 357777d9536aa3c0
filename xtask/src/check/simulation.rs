//! The step `sim`. The short and the long form always use the same seeds, so that a run that fails does so again.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::failure::{Failure, While};
use crate::form::Form;
use crate::job::Job;
use crate::tally::Tally;
use crate::{process, sim};

/// The simulator's arguments, one run each.
const SHORT: &[&str] = &[
    "--seeds 70",
    "--placement --seeds 25",
    "--sql --seeds 4",
    "--shards --regions 3 --nodes-per-region 1 --seeds 4",
    "--homes --seeds 30",
];

const LONG: &[&str] = &[
    "--seeds 200",
    "--placement --seeds 60",
    "--homes --from 401 --seeds 250",
    "--slices --seeds 60",
    "--placement --slices --seeds 20",
    "--failover --slices --seeds 20",
    "--transactions --slices --seeds 20",
    "--sql --slices --seeds 20",
    "--sql --seeds 40",
    "--shards --seeds 30",
    "--shards --slices --regions 3 --seeds 10",
    "--quotas --seeds 100",
    "--regions 20 --nodes-per-region 1 --seeds 1",
];

pub(super) fn jobs(form: Form) -> Result<Vec<Job>, Failure> {
    let days = SystemTime::now().duration_since(UNIX_EPOCH).during("read the clock")?.as_secs() / 86_400;
    let new = ["--seeds 100", "--placement --seeds 30"].map(|run| format!("{run} --from {}", days * 1000));
    let runs = match form {
        Form::Short => SHORT,
        Form::Long => LONG,
        Form::Soak => &new.each_ref().map(String::as_str),
    };
    Ok(runs.iter().map(ToString::to_string).map(|run| Job::new(run.clone(), move || simulate(&run))).collect())
}

/// One verdict for all seeds; each that failed counts, and prints its seed.
fn simulate(arguments: &str) -> Result<Tally, Failure> {
    let (status, lines) = process::run_remembering(sim::simulator().args(arguments.split(' ')))?;
    let failed = lines.iter().rev().find_map(|line| line.strip_prefix("failed ")?.trim().parse::<u64>().ok());
    let Some(failed) = failed else {
        return Err(Failure::new(format!(
            "the simulator exited with {status} without reporting how many seeds failed"
        )));
    };
    if failed == 0 {
        process::succeeded(status, "the simulator")?;
    }
    Ok(Tally { passed: u64::from(failed == 0), failed, skipped: 0, ..Tally::default() })
}
